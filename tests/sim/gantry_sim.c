/* gantry-sim: runs whole simulated clusters from seeds. docs/internals/simulation.md says what that proves and how to
 * read a trace. */
#include <errno.h>
#include <getopt.h>
#include <jansson.h>
#include <libgen.h>
#include <limits.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"
#include "tests/sim/sim_scenario.h"

#define TAIL_LINES 40
#define POST_COPY 3 /* one migration in so many */

static const char usage[] =
	"Usage: gantry-sim [--seeds A-B | --seed N [--trace | --shrink FILE]] [--vary] [--hosts H] [--domains D] "
	"[--minutes M]\n"
	"                  [--faults PROFILE] [--until-violation] [--json FILE] [--mutant NAME]\n"
	"       gantry-sim --scenario FILE [--seeds A-B | --seed N] [--trace] [--mutant NAME]\n"
	"       gantry-sim --list-mutants\n"
	"Runs the shipped cores of clusterd and of the agent in simulated clusters, with faults drawn from each seed, "
	"and checks\n"
	"at every step what must never happen.\n"
	"  --seeds A-B        these seeds (default 1-20); --seed N only this one\n"
	"  --vary             each seed draws all of the settings below by itself, in any combination\n"
	"  --hosts H          1 to 32 (default 5); --domains D (default 50); --minutes M of faults each (default 10)\n"
	"  --faults PROFILE   calm, rough, hostile (default), or harmless: only faults that must cost no guest\n"
	"  --defaults         no watchdog, no post-copy, and nobody changes a setting or an HA policy\n"
	"  --real-timings     boots of 1 to 10 minutes, guests of up to 1 TiB, and fewer but longer faults\n"
	"  --post-copy N      one migration in N goes over to post-copy (default 3); 0: none\n"
	"  --volumes          users make and delete volumes too: in those seeds another story\n"
	"  --drains           an operator maintains one host after the other: in those seeds another story\n"
	"  --conditions       hosts are degraded again and again, and the leader evacuates them\n"
	"  --balance          rules come and go, and the leader moves domains for them: another story, too\n"
	"  --power            the same, and hosts that are not needed are switched off\n"
	"  --backups          a user backs up and restores domains\n"
	"  --replicas         every second domain has a volume that is on two hosts\n"
	"  --async-replicas   every fourth domain has an asynchronous replica. Both add faults of data disks and\n"
	"                     clocks, and have no effect with --disaster or in upgrades\n"
	"  --workers N        the last N hosts are workers\n"
	"  --roles            hosts are promoted and demoted (not with --disaster)\n"
	"  --disaster         then most hosts are gone for good, a person lets the rest go on, and the others return "
	"with their old logs\n"
	"  --trace            the whole story of the seed\n"
	"  --shrink FILE      minimizes the faults of a seed that fails, and writes them as a scenario\n"
	"  --scenario FILE    runs a script; other options override those in the file\n"
	"  --extra-draw       corosync draws one more random number; faults and users must not change\n"
	"  --until-violation  ends at the first\n"
	"  --mutant NAME      turns on one planted bug; --list-mutants names them\n"
	"Exit status: 0 no violation; 1 violations, or faults that did not happen; 64 usage.\n";

struct totals {
	uint64_t seeds, simulated_ms, violations;
	struct sim_result sum;
	double expected[FAULT_KINDS]; /* by the weights of the profiles */
	json_t *list;
};

#ifdef GANTRY_MUTANTS
enum mutant mutant_chosen = MUTANT_COUNT;
#endif

/* ---- mutants ------------------------------------------------------------------- */

static const struct {
	const char *name, *description;
} mutants[] = {
#define MUTANT_ROW(name, description) {#name, description},
	MUTANT_LIST(MUTANT_ROW)
#undef MUTANT_ROW
};

static void list_mutants(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(mutants); i++)
		printf("%-26s %s\n", mutants[i].name, mutants[i].description);
}

/* This program links the cores as they are shipped, without any planted bug; the one with them stands beside it. */
static int choose_mutant(const char *name, char **argv)
{
	size_t i = 0;

	while (i < ARRAY_SIZE(mutants) && strcmp(mutants[i].name, name))
		i++;
	if (i == ARRAY_SIZE(mutants)) {
		fprintf(stderr, "gantry-sim: no mutant '%s'; see gantry-sim --list-mutants\n", name);
		return 64;
	}
#ifdef GANTRY_MUTANTS
	mutant_chosen = (enum mutant)i;
	printf("mutant %s: %s\n", mutants[i].name, mutants[i].description);
	return 0;
#else
	char self[PATH_MAX], other[PATH_MAX + 32];
	ssize_t len = readlink("/proc/self/exe", self, sizeof(self) - 1);

	if (len > 0) {
		self[len] = '\0';
		snprintf(other, sizeof(other), "%s/gantry-sim-mutant", dirname(self));
		execv(other, argv);
	}
	fprintf(stderr, "gantry-sim: gantry-sim-mutant cannot be run; it is built beside this program\n");
	return 64;
#endif
}

/* ---- one seed --------------------------------------------------------------------- */

/* Small clusters have most of the rare cases, and cost least. */
static void vary_options(struct sim_options *o)
{
	static const unsigned hosts[] = {1, 2, 2, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7, 9};
	static const unsigned minutes[] = {2, 2, 3, 3, 4, 4, 5, 9}; /* hosts sleep in long ones alone */
	static const char *const faults[] = {"hostile", "hostile", "hostile", "rough", "calm", "harmless"};
	struct sim_rng rng = {o->seed};

	o->hosts = hosts[sim_random(&rng, sizeof(hosts) / sizeof(*hosts))];
	o->domains = o->hosts * (1 + (unsigned)sim_random(&rng, 4));
	o->minutes = minutes[sim_random(&rng, sizeof(minutes) / sizeof(*minutes))];
	o->profile = faults_profile(faults[sim_random(&rng, sizeof(faults) / sizeof(*faults))]);
	o->post_copy = (unsigned)sim_random(&rng, POST_COPY + 1);
	o->volumes = sim_random(&rng, 2);
	o->drains = sim_random(&rng, 2);
	o->balance = sim_random(&rng, 2);
	o->power = o->balance && sim_random(&rng, 2);
	o->disaster = sim_random(&rng, 4) == 0;
	o->backups = sim_random(&rng, 2);
	o->replicas = sim_random(&rng, 2);
	o->workers = sim_random(&rng, 4) ? 0 : 1 + (unsigned)sim_random(&rng, 4);
	o->roles = o->workers && sim_random(&rng, 2);
	o->async_replicas = sim_random(&rng, 2);
	o->conditions = sim_random(&rng, 3) == 0;
	o->hosts += o->workers;
	o->defaults = o->seed % 5 < 3;
	o->real_timings = sim_random(&rng, 2);
	o->minutes *= o->real_timings ? 2 : 1;
}

static struct sim_tail *tail_now;
static const struct sim_options *options_now;

static void tail_print(const struct sim_tail *t)
{
	size_t n = t->next < TAIL_LINES ? t->next : TAIL_LINES;

	for (size_t i = t->next - n; i < t->next; i++)
		printf("    %s\n", t->lines[i % SIM_TAIL_LINES]);
}

static void print_options(FILE *f, const struct sim_options *o)
{
	fprintf(f,
		"--seed %lu --hosts %u --domains %u --minutes %u --faults %s --post-copy "
		"%u --workers %u%s%s%s%s%s%s%s%s%s%s%s\n",
		o->seed, o->hosts, o->domains, o->minutes, o->profile->name, o->post_copy, o->workers,
		o->roles ? " --roles" : "", o->conditions ? " --conditions" : "", o->volumes ? " --volumes" : "",
		o->drains ? " --drains" : "",
		o->power     ? " --power"
		: o->balance ? " --balance"
			     : "",
		o->backups ? " --backups" : "", o->replicas ? " --replicas" : "",
		o->async_replicas ? " --async-replicas" : "", o->disaster ? " --disaster" : "",
		o->defaults ? " --defaults" : "", o->real_timings ? " --real-timings" : "");
}

static void print_repro_command(const struct sim_options *o)
{
	if (o->scenario) {
		printf("  see it: add --seed %lu --trace\n", o->seed);
		return;
	}
	printf("  see it: gantry-sim --trace ");
	print_options(stdout, o);
}

/* An assertion of the cores is a checker too. */
static void on_abort(int sig)
{
	printf("seed %lu: VIOLATION: assertion: a core found itself in an impossible state (see the line above)\n",
	       options_now->seed);
	print_repro_command(options_now);
	if (tail_now)
		tail_print(tail_now);
	fflush(stdout);
	_exit(1);
}

/* The end of the story. */
static void print_trace_tail(const struct sim_options *o)
{
	struct sim_options again = *o;
	struct sim_tail *tail = calloc(1, sizeof(*tail));
	struct sim_result r;

	again.trace = true;
	again.tail = tail_now = tail;
	sim_run(&again, &r);
	tail_now = NULL;
	tail_print(tail);
	free(tail);
}

static void run_seed(const struct sim_options *o, struct totals *t)
{
	struct sim_result r;
	uint64_t faults = 0, weights = 0;

	options_now = o;
	sim_run(o, &r);
	t->seeds++;
	t->simulated_ms += r.simulated_ms;
	for (int i = 0; i < FAULT_KINDS; i++) {
		t->sum.faults[i] += r.faults[i];
		faults += o->profile->weight[i] ? r.faults[i] : 0;
		weights += o->profile->weight[i];
	}
	for (int i = 0; i < FAULT_KINDS && !o->scenario; i++)
		t->expected[i] += (double)(faults * o->profile->weight[i]) / (double)weights;
	for (size_t i = 0; i < SIM_COUNTERS; i++)
		((uint64_t *)&t->sum.commands)[i] += ((uint64_t *)&r.commands)[i];
	if (o->trace)
		printf("seed %lu: hash %016lx\n", o->seed, r.hash);
	if (!r.violation[0])
		return;
	printf("seed %lu: VIOLATION: %s\n", o->seed, r.violation);
	print_repro_command(o);
	if (!o->trace)
		print_trace_tail(o);
	fflush(stdout);
	t->violations++;
	json_array_append_new(t->list, json_pack("{s:I,s:s}", "seed", (json_int_t)o->seed, "what", r.violation));
}

/* ---- shrinking ------------------------------------------------------------------------ */

/* In a process of its own: an assertion ends it. The invariant that fails, "" if none. */
static void run_forked(const struct sim_options *o, char *ret, size_t size)
{
	int fds[2];
	ssize_t len;
	pid_t pid;

	*ret = '\0';
	fflush(stdout);
	if (pipe(fds) < 0 || (pid = fork()) < 0)
		return;
	if (!pid) {
		struct sim_result r;

		signal(SIGABRT, SIG_DFL);
		if (!freopen("/dev/null", "w", stderr))
			_exit(1);
		sim_run(o, &r);
		len = write(fds[1], r.violation, strcspn(r.violation, ":"));
		_exit(len < 0);
	}
	close(fds[1]);
	len = read(fds[0], ret, size - 1);
	ret[len > 0 ? len : 0] = '\0';
	close(fds[0]);
	waitpid(pid, &fds[0], 0);
	if (WIFSIGNALED(fds[0]))
		snprintf(ret, size, "assertion");
}

/* Removes up to n faults from this index on, if the same invariant still fails without them. */
static bool remove_faults(struct sim_options o, struct sim_scenario *sc, size_t at, size_t n, const char *invariant)
{
	struct sim_scenario fewer = {.faults = mem_alloc(sc->n_faults * sizeof(*sc->faults))};
	char what[64];

	for (size_t i = 0; i < sc->n_faults; i++)
		if (i < at || i >= at + n)
			fewer.faults[fewer.n_faults++] = sc->faults[i];
	o.scenario = &fewer;
	run_forked(&o, what, sizeof(what));
	if (strcmp(what, invariant) != 0) {
		scenario_free(&fewer);
		return false;
	}
	scenario_free(sc);
	*sc = fewer;
	return true;
}

/* Leaves out ever smaller runs of faults (Zeller's ddmin, without its first half). */
static int minimize_faults(const struct sim_options *o, const char *path)
{
	struct sim_scenario sc = {0};
	char invariant[64];
	FILE *f;

	run_forked(o, invariant, sizeof(invariant));
	if (!*invariant) {
		printf("seed %lu does not fail\n", o->seed);
		return 0;
	}
	sc.n_faults = faults_plan(o, &sc.faults);
	printf("seed %lu fails with '%s'; %zu faults\n", o->seed, invariant, sc.n_faults);
	for (size_t chunk = sc.n_faults; chunk; chunk /= 2) {
		for (size_t at = 0; at < sc.n_faults;)
			at += remove_faults(*o, &sc, at, chunk, invariant) ? 0 : chunk;
		printf("  %zu faults are left\n", sc.n_faults);
	}
	f = fopen(path, "we");
	if (f) {
		fprintf(f, "# Violates '%s'.\noptions ", invariant);
		print_options(f, o);
		scenario_write_faults(f, &sc);
	}
	if (!f || fclose(f))
		fprintf(stderr, "gantry-sim: cannot write %s: %m\n", path);
	else
		printf("see it: gantry-sim --scenario %s --trace\n", path);
	scenario_free(&sc);
	return 1;
}

/* ---- the result -------------------------------------------------------------------------- */

static int write_json(const char *path, const struct totals *t, double per_s)
{
	json_t *faults = json_object(), *root;
	int rc;

	for (int i = 0; i < FAULT_KINDS; i++)
		json_object_set_new(faults, sim_fault_names[i], json_integer((json_int_t)t->sum.faults[i]));
	root = json_pack("{s:I,s:o,s:O,s:f}", "seeds", (json_int_t)t->seeds, "faults", faults, "violations", t->list,
			 "sim_seconds_per_s", per_s);
	rc = json_dump_file(root, path, JSON_INDENT(1));
	json_decref(root);
	return rc;
}

/* A kind that should have come several times over so many faults did not: nothing is proven. */
static bool all_fault_kinds_occurred(const struct totals *t)
{
	bool ok = true;

	for (int i = 0; i < FAULT_KINDS; i++) {
		if (t->sum.faults[i] || t->expected[i] < 12)
			continue;
		printf("the fault %s did not happen: the run proves nothing about it\n", sim_fault_names[i]);
		ok = false;
	}
	return ok;
}

static void print_totals(const struct totals *t, double per_s)
{
	const struct sim_result *r = &t->sum;

	printf("%lu seeds, %.0f simulated s/s: %lu commands, %lu acknowledged to users, %lu asked again, %lu epochs, "
	       "%lu snapshots; %lu starts, %lu failovers, %lu halves alone, %lu fences, %lu migrations (%lu committed, "
	       "%lu of them in post-copy; %lu aborted; %lu for the balance; %lu evacuations), %lu hosts asleep, %lu "
	       "recoveries by "
	       "hand, %lu rounds of replication, %lu promotions\nfaults:",
	       t->seeds, per_s, r->commands, r->acknowledged, r->retries, r->epochs, r->snapshots, r->starts,
	       r->failovers, r->halves, r->fences, r->migrations, r->migrations_done, r->post_copies,
	       r->migrations_aborted, r->balanced, r->evacuated, r->slept, r->recoveries, r->rounds, r->promotions);
	for (int i = 0; i < FAULT_KINDS; i++)
		if (t->expected[i] > 0 || r->faults[i])
			printf(" %s %lu", sim_fault_names[i], r->faults[i]);
	printf("\n%lu violations\n", t->violations);
}

static double now_seconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static int run_seeds(struct sim_options *o, uint64_t from, uint64_t to, bool varies, bool until, const char *json)
{
	struct totals t = {.list = json_array()};
	double began = now_seconds(), per_s;
	bool ok;

	if (o->scenario)
		printf("gantry-sim: a scenario with seeds %lu-%lu\n", from, to);
	else if (varies)
		printf("gantry-sim: seeds %lu-%lu, each with settings of its own\n", from, to);
	else
		printf("gantry-sim: seeds %lu-%lu, %u hosts, %u domains, %u minutes of %s faults each\n", from, to,
		       o->hosts, o->domains, o->minutes, o->profile->name);
	fflush(stdout);
	for (o->seed = from; o->seed <= to && !(until && t.violations); o->seed++) {
		if (varies)
			vary_options(o);
		run_seed(o, &t);
	}
	per_s = (double)t.simulated_ms / 1000 / (now_seconds() - began);
	print_totals(&t, per_s);
	ok = !t.violations && all_fault_kinds_occurred(&t);
	if (json && write_json(json, &t, per_s)) {
		fprintf(stderr, "gantry-sim: %s cannot be written\n", json);
		ok = false;
	}
	json_decref(t.list);
	return ok ? 0 : 1;
}

/* What the command line said. */
struct arguments {
	struct sim_options o;
	uint64_t from, to; /* seeds */
	const char *json, *mutant, *scenario, *shrink_to;
	bool varies, until, list;
};

static bool parse_flag(struct arguments *a, int option)
{
	switch (option) {
	case 't':
		return a->o.trace = true;
	case 'l':
		return a->list = true;
	case 'u':
		return a->until = true;
	case 'v':
		return a->o.volumes = true;
	case 'e':
		return a->o.drains = true;
	case 'G':
		return a->o.conditions = true;
	case 'b':
		return a->o.balance = true;
	case 'w':
		return a->o.balance = a->o.power = true;
	case 'B':
		return a->o.backups = true;
	case 'C':
		return a->o.replicas = true;
	case 'A':
		return a->o.async_replicas = true;
	case 'R':
		return a->o.roles = true;
	case 'D':
		return a->o.disaster = true;
	case 'F':
		return a->o.defaults = true;
	case 'T':
		return a->o.real_timings = true;
	case 'X':
		return a->o.extra_draw = true;
	case 'a':
		return a->varies = true;
	default:
		return false;
	}
}

static bool parse_option(struct arguments *a, int option)
{
	switch (option) {
	case 's':
		return sscanf(optarg, "%lu-%lu", &a->from, &a->to) == 2 && a->to >= a->from;
	case 'n':
		a->from = a->to = strtoull(optarg, NULL, 10);
		return true;
	case 'm':
		a->o.minutes = (unsigned)atoi(optarg);
		return a->o.minutes != 0;
	case 'h':
		a->o.hosts = (unsigned)atoi(optarg);
		return a->o.hosts && a->o.hosts <= SIM_HOSTS_MAX;
	case 'd':
		a->o.domains = (unsigned)atoi(optarg);
		return a->o.domains <= 4000;
	case 'f':
		a->o.profile = faults_profile(optarg);
		return a->o.profile != NULL;
	case 'k':
		a->shrink_to = optarg;
		return true;
	case 'S':
		a->scenario = optarg;
		return true;
	case 'j':
		a->json = optarg;
		return true;
	case 'x':
		a->mutant = optarg;
		return true;
	case 'p':
		a->o.post_copy = (unsigned)atoi(optarg);
		return true;
	case 'W':
		a->o.workers = (unsigned)atoi(optarg);
		return true;
	default:
		return parse_flag(a, option);
	}
}

static bool parse_options(struct arguments *a, int argc, char **argv)
{
	static const struct option options[] = {{"seeds", 1, 0, 's'},
						{"seed", 1, 0, 'n'},
						{"minutes", 1, 0, 'm'},
						{"hosts", 1, 0, 'h'},
						{"domains", 1, 0, 'd'},
						{"faults", 1, 0, 'f'},
						{"trace", 0, 0, 't'},
						{"shrink", 1, 0, 'k'},
						{"scenario", 1, 0, 'S'},
						{"json", 1, 0, 'j'},
						{"mutant", 1, 0, 'x'},
						{"post-copy", 1, 0, 'p'},
						{"volumes", 0, 0, 'v'},
						{"drains", 0, 0, 'e'},
						{"backups", 0, 0, 'B'},
						{"replicas", 0, 0, 'C'},
						{"workers", 1, 0, 'W'},
						{"roles", 0, 0, 'R'},
						{"disaster", 0, 0, 'D'},
						{"list-mutants", 0, 0, 'l'},
						{"until-violation", 0, 0, 'u'},
						{"balance", 0, 0, 'b'},
						{"power", 0, 0, 'w'},
						{"conditions", 0, 0, 'G'},
						{"vary", 0, 0, 'a'},
						{"extra-draw", 0, 0, 'X'},
						{"async-replicas", 0, 0, 'A'},
						{"defaults", 0, 0, 'F'},
						{"real-timings", 0, 0, 'T'},
						{"help", 0, 0, '?'},
						{0}};
	int c;

	optind = 0;
	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1)
		if (!parse_option(a, c))
			return false;
	return optind == argc;
}

/* The command line is read again, because it overrides the file. */
static int load_scenario(struct arguments *a, struct sim_scenario *sc, int argc, char **argv, struct err *err)
{
	int rc = scenario_read(a->scenario, sc, err);

	if (rc < 0)
		return rc;
	a->o.scenario = sc;
	a->o.minutes = a->o.post_copy = 0;
	a->from = a->to = 1;
	if (!sc->options.text || !parse_options(a, (int)sc->options.n_tokens, sc->options.token) ||
	    !parse_options(a, argc, argv))
		return err_set(err, EINVAL, "%s has no valid line 'options'; see gantry-sim --help", a->scenario);
	if (a->varies || a->shrink_to)
		return err_set(err, EINVAL, "--vary and --shrink do not work with a scenario");
	if (sc->last_host > a->o.hosts)
		return err_set(err, EINVAL, "%s names host%u; raise --hosts", a->scenario, sc->last_host);
	return 0;
}

int main(int argc, char **argv)
{
	struct sim_scenario scenario __attribute__((cleanup(scenario_free))) = {0};
	struct arguments a = {.o = {.hosts = 5,
				    .domains = 50,
				    .minutes = 10,
				    .post_copy = POST_COPY,
				    .watchdogs = true,
				    .profile = faults_profile("hostile")},
			      .from = 1,
			      .to = 20};
	struct err err = {0};
	int c;

	if (!parse_options(&a, argc, argv)) {
		fputs(usage, stderr);
		return 64;
	}
	if (a.list) {
		list_mutants();
		return 0;
	}
	if (a.scenario && load_scenario(&a, &scenario, argc, argv, &err) < 0) {
		fprintf(stderr, "gantry-sim: %s\n", err.text);
		return 64;
	}
	if (a.mutant && (c = choose_mutant(a.mutant, argv)))
		return c;
	signal(SIGABRT, on_abort);
	/* Many small blocks and now and then a large one: do not tidy up in between. */
	mallopt(M_MXFAST, 0);
	mallopt(M_TRIM_THRESHOLD, 512 << 20);
	mallopt(M_MMAP_THRESHOLD, 512 << 20);
	a.o.seed = a.from;
	if (a.varies)
		vary_options(&a.o);
	return a.shrink_to ? minimize_faults(&a.o, a.shrink_to)
			   : run_seeds(&a.o, a.from, a.to, a.varies, a.until, a.json);
}
