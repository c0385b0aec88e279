/* A domain moves back and forth between two real models. Their hosts follow the agent's real table (reconcile.h) with
 * goals that may be old. A seed decides the order of all steps: messages between the clusters and reports of hosts are
 * lost, repeated and late; hosts die and reboot; engines fail; users and leaders interfere.
 *
 * After each step: at most one guest runs, it runs on the newest content of its disk, and that content exists. When the
 * faults end, one cluster runs the domain and the other has nothing of it. Each planted bug must break one of these. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/core/reconcile.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/unit/peer_world.h"

#define SEEDS 60
#define SEEDS_FOR_A_BUG 1000
#define STEPS 2000
#define HOSTS 3
#define IN_TRANSIT 12

enum mutant mutant_chosen = MUTANT_COUNT;

static const char *const host_names[HOSTS] = {"hostA", "hostB", "hostC"};

struct host {
	bool off;
	Gantry__AgentGoals *goals; /* NULL: none since it has booted */
	enum actual_state guest;
	uint64_t generation, ended_generation;
	/* Its part in a migration. */
	uint64_t task_id;
	bool failed, confirmed, activated;
};

struct cluster {
	struct fixture f;
	struct host hosts[HOSTS];
	uint64_t content; /* of its volume: the number of the last write that it has */
};

/* A command that waits for a log, or a request that waits for the other cluster. */
struct message {
	struct cluster *to;
	Gantry__Command *command;
	Gantry__PeerRequest *request;
	uint64_t task_id; /* of the cluster that asks */
};

struct world {
	uint64_t random;
	struct cluster clusters[2];
	struct message messages[IN_TRANSIT];
	uint64_t writes;
	bool calm;	    /* no more faults */
	const char *broken; /* the first rule that was broken */
};

/* How often the seeds have reached what the test is about. */
static struct {
	unsigned arrived, taken, aborted_in_doubt, lost_in_doubt;
} seen;

static unsigned draw(struct world *w, unsigned limit)
{
	w->random = w->random * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(w->random >> 33) % limit;
}

static bool by_chance(struct world *w, unsigned one_in)
{
	return !w->calm && draw(w, one_in) == 0;
}

static struct cluster *other(struct world *w, const struct cluster *c)
{
	return &w->clusters[c == &w->clusters[0]];
}

static void require(struct world *w, bool holds, const char *rule)
{
	if (!holds && !w->broken)
		w->broken = rule;
}

/* Applies a command that may be refused. */
__attribute__((format(printf, 2, 3))) static void attempt(struct cluster *c, const char *format, ...)
{
	char text[512];
	va_list args;
	json_t *json;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	for (char *p = text; (p = strchr(p, '\''));)
		*p = '"';
	json = fixture_json(text);
	fixture_apply_json(&c->f, json);
	json_decref(json);
}

/* ---- messages ---------------------------------------------------------------------------- */

static void drop(struct message *m)
{
	gantry__command__free_unpacked(m->command, NULL);
	gantry__peer_request__free_unpacked(m->request, NULL);
	*m = (struct message){0};
}

static void deliver(struct world *w, const struct message *m);

/* Takes ownership. A message that is kept for later replaces another one, which is lost. */
static void post(struct world *w, struct message m)
{
	struct message *place = &w->messages[draw(w, IN_TRANSIT)];

	if (!by_chance(w, 4))
		deliver(w, &m);
	if (by_chance(w, 2)) {
		drop(place);
		*place = m;
	} else {
		drop(&m);
	}
}

/* Takes ownership of the answer. */
static void post_reply(struct world *w, struct cluster *to, uint64_t task_id, Gantry__PeerVerb verb,
		       Gantry__PeerReply *reply)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = GANTRY__COMMAND__BODY_PEER_REPLY;
	c->peer_reply = PB_NEW(Gantry__CmdPeerReply, gantry__cmd_peer_reply__init);
	c->peer_reply->task_id = task_id;
	c->peer_reply->verb = verb;
	c->peer_reply->reply = reply;
	post(w, (struct message){.to = to, .command = c});
}

static void deliver(struct world *w, const struct message *m)
{
	const Gantry__Task *task;
	Gantry__PeerReply *reply;

	if (m->command) {
		task = m->command->body_case == GANTRY__COMMAND__BODY_PEER_REPLY
			       ? model_task(&m->to->f.m, m->command->peer_reply->task_id)
			       : NULL;
		if (peer_migration_in_doubt(task)) {
			seen.arrived += m->command->peer_reply->reply->state == PEER_STATE(ARRIVED);
			seen.taken += m->command->peer_reply->reply->state == PEER_STATE(TAKEN);
			seen.aborted_in_doubt += m->command->peer_reply->reply->state == PEER_STATE(ABORTED);
			seen.lost_in_doubt += !*model_domain(&m->to->f.m, WEB1)->host;
		}
		fixture_apply(&m->to->f, m->command);
		return;
	}
	reply = peer_take(&m->to->f, m->request);
	/* The host has lost its quorum after it had proposed the request. */
	if (by_chance(w, 12))
		reply->state = by_chance(w, 2) ? PEER_STATE(REFUSED) : PEER_STATE(UNREACHABLE);
	post_reply(w, other(w, m->to), m->task_id, m->request->verb, reply);
}

static void deliver_late(struct world *w, size_t i)
{
	struct message m = w->messages[i];

	w->messages[i] = (struct message){0};
	if (m.to)
		post(w, m);
}

/* ---- a host ---------------------------------------------------------------------------------- */

static const Gantry__MigrationGoal *migration_of(const struct host *h)
{
	return h->goals && h->goals->n_migrations ? h->goals->migrations[0] : NULL;
}

static void reconcile(struct host *h)
{
	struct reconcile_input in = {.goal = h->goals->n_domains ? h->goals->domains[0] : NULL,
				     .migration = migration_of(h),
				     .actual = h->guest,
				     .actual_generation = h->generation};
	enum reconcile_op op;

	/* What is left of an earlier migration is undone first. */
	if (in.migration && in.migration->task->id != h->task_id && h->guest != ACTUAL_RUNNING)
		in.migration = h->guest == ACTUAL_ABSENT ? in.migration : NULL;
	in.failed_this_generation = in.goal && in.goal->generation == h->ended_generation;
	op = reconcile_choose_domain_op(&in).op;
	if (op == OP_START)
		h->generation = in.goal->generation;
	if (op == OP_KILL && in.goal)
		h->ended_generation = h->generation;
	h->activated |= op == OP_ACTIVATE;
	if (op == OP_KILL)
		h->guest = ACTUAL_ABSENT;
	else if (op == OP_START || op == OP_ACTIVATE || op == OP_SETTLE_ABORT)
		h->guest = ACTUAL_RUNNING;
}

/* Returns the host of the other cluster that waits for this source, or NULL. */
static struct host *destination_of(struct world *w, struct cluster *c, const Gantry__Task *task)
{
	struct host *h = &other(w, c)->hosts[model_host_array_index(&other(w, c)->f.m, task->remote->host)];

	return migration_of(h) && h->task_id == task->remote->task_id && migration_of(h)->task->id == h->task_id &&
			       !h->failed
		       ? h
		       : NULL;
}

/* One step of both engines. */
static void copy(struct world *w, struct cluster *c, struct host *h, const Gantry__Task *task)
{
	struct host *to = destination_of(w, c, task);

	if (!to) {
		h->failed = !draw(w, 8);
	} else if (h->guest == ACTUAL_OUTGOING && to->guest == ACTUAL_ABSENT) {
		to->guest = ACTUAL_INCOMING;
		to->generation = task->generation;
	} else if (h->guest == ACTUAL_OUTGOING && to->guest == ACTUAL_INCOMING) {
		h->guest = ACTUAL_OUTGOING_HELD;
		other(w, c)->content = c->content;
		to->guest = ACTUAL_COMPLETE;
	} else {
		h->confirmed = h->guest == ACTUAL_OUTGOING_HELD && to->guest == ACTUAL_COMPLETE;
		h->failed = !h->confirmed && !draw(w, 8);
	}
}

static void migrate(struct world *w, struct cluster *c, struct host *h)
{
	const Gantry__MigrationGoal *g = migration_of(h);

	if (g && g->task->id != h->task_id && (h->guest == ACTUAL_RUNNING || h->guest == ACTUAL_ABSENT)) {
		h->task_id = g->task->id;
		h->confirmed = h->activated = false;
		h->failed = g->incoming ? g->task->stage >= STAGE(PRE_COPY) : h->guest != ACTUAL_RUNNING;
		if (!g->incoming && !h->failed)
			h->guest = ACTUAL_OUTGOING;
	} else if (g && g->task->id == h->task_id && g->incoming) {
		/* migration_rule_destination_is_lost() */
		h->failed |= h->guest == ACTUAL_ABSENT && g->task->stage >= STAGE(PRE_COPY);
	} else if (g && g->task->id == h->task_id && !h->failed && !h->confirmed) {
		copy(w, c, h, g->task);
	}
}

static void add_states(const struct host *h, Gantry__AgentReport *r)
{
	const Gantry__DomainGoal *goal = h->goals->n_domains ? h->goals->domains[0] : NULL;
	const Gantry__MigrationGoal *g = migration_of(h);

	if (goal && (h->guest != ACTUAL_ABSENT || h->ended_generation == goal->generation)) {
		Gantry__DomainReport *d = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);

		pb_set_string(&d->uuid, WEB1);
		d->generation = h->guest == ACTUAL_ABSENT ? goal->generation : h->generation;
		d->state = h->guest == ACTUAL_ABSENT	 ? DOM(CRASHED)
			   : h->guest == ACTUAL_COMPLETE ? DOM(PAUSED)
							 : DOM(RUNNING);
		PB_APPEND(r, domains, d);
	}
	if (g && g->task->id == h->task_id) {
		Gantry__MigrationReport *m = PB_NEW(Gantry__MigrationReport, gantry__migration_report__init);

		m->task_id = h->task_id;
		m->incoming = g->incoming;
		m->failed = h->failed;
		m->ready_to_commit = h->guest == ACTUAL_COMPLETE;
		m->running = h->activated;
		m->stage = h->confirmed ? STAGE(COMMITMENT) : STAGE(PRE_MIGRATION);
		PB_APPEND(r, migrations, m);
	}
}

static void report(struct world *w, struct cluster *c, size_t n)
{
	const struct host *h = &c->hosts[n];
	Gantry__AgentReport *r = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);
	Gantry__Command **commands;
	size_t count;

	r->goals_index = h->goals->index;
	add_states(h, r);
	for (size_t i = 0; i < h->goals->n_volumes; i++) {
		Gantry__VolumeReport *v = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);

		pb_set_string(&v->pool, "vms");
		pb_set_string(&v->name, "web1");
		v->task_id = h->goals->volumes[i]->volume->task_id;
		v->ok = true;
		PB_APPEND(r, volumes, v);
	}
	model_commands_from_agent_report(&c->f.m, host_names[n], r, &commands, &count);
	for (size_t i = 0; i < count; i++)
		post(w, (struct message){.to = c, .command = commands[i]});
	free(commands);
	gantry__agent_report__free_unpacked(r, NULL);
}

static void run_host(struct world *w, struct cluster *c, size_t n)
{
	struct host *h = &c->hosts[n];

	if (h->off)
		return;
	if (!h->goals || !by_chance(w, 3)) {
		gantry__agent_goals__free_unpacked(h->goals, NULL);
		h->goals = model_build_agent_goals(&c->f.m, host_names[n], 1, c->f.index);
	}
	reconcile(h);
	migrate(w, c, h);
	if (h->guest == ACTUAL_RUNNING || h->guest == ACTUAL_OUTGOING) {
		require(w, c->content == w->writes, "a guest runs on an old disk");
		c->content = ++w->writes;
	}
	report(w, c, n);
}

static void power_off(struct host *h)
{
	gantry__agent_goals__free_unpacked(h->goals, NULL);
	*h = (struct host){.off = true};
}

static void power_on(struct cluster *c, size_t n)
{
	const Gantry__Host *h = model_host(&c->f.m, host_names[n]);

	c->hosts[n].off = false;
	if (h->state == HOST(ONLINE))
		return;
	fixture_okf(&c->f, "{'host_state': {'name': '%s', 'state': 'online', 'incarnation': %llu}}", h->name,
		    (unsigned long long)h->incarnation + 1);
	fixture_okf(&c->f,
		    "{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': 'tcg', "
		    "'qemu_version': '7.2', 'agent_connected': true}}}",
		    h->name);
}

/* ---- the leader, users, faults ------------------------------------------------------------------ */

static void lead(struct world *w, struct cluster *c)
{
	const struct model *m = &c->f.m;
	const Gantry__Domain *d = model_domain(m, WEB1);
	const Gantry__Task *task = d ? model_domain_migration(m, d) : NULL;

	if (task && task->cancel_requested)
		attempt(c, "{'migrate_abort': {'task_id': %llu, 'cancelled': true}}", (unsigned long long)task->id);
	else if (d && model_domain_needs_placement(d))
		attempt(c, "{'domain_place': {'uuid': '" WEB1 "', 'host': '%s', 'generation': %llu}}",
			host_names[draw(w, HOSTS)], (unsigned long long)d->generation + 1);
	for (size_t i = 0; i < m->state->n_tasks; i++)
		if (peer_next_migration_request_type(m, m->state->tasks[i]) != PEER_VERB(CHECK))
			post(w, (struct message){.to = other(w, c),
						 .request = peer_next_migration_request(m, m->state->tasks[i]),
						 .task_id = m->state->tasks[i]->id});
}

static void use(struct world *w, struct cluster *c)
{
	const Gantry__Domain *d = model_domain(&c->f.m, WEB1);

	attempt(c, "{'domain_start': {'domain': 'web1'}}");
	/* A source keeps its volume if the guest did not continue at the destination. */
	if (!d)
		attempt(c, "{'volume_delete': {'pool': 'vms', 'name': 'web1'}}");
	else if (!w->calm)
		attempt(c,
			"{'migrate_start': {'domain': 'web1', 'destination': '%s', 'options': {'cluster': 'other'}}}",
			host_names[draw(w, HOSTS)]);
}

static void disturb(struct world *w, struct cluster *c, size_t n)
{
	const Gantry__Domain *d = model_domain(&c->f.m, WEB1);
	unsigned long long task = d ? d->task_id : 0, incarnation = model_host(&c->f.m, host_names[n])->incarnation;
	struct host *h = &c->hosts[n];

	switch (draw(w, 8)) {
	case 0:
		power_off(h);
		break;
	case 1:
		power_off(h);
		attempt(c, "{'host_state': {'name': '%s', 'state': 'lost', 'incarnation': %llu}}", host_names[n],
			incarnation);
		attempt(c, "{'fence_confirm': {'host': '%s'}}", host_names[n]);
		break;
	case 2: /* QEMU crashes */
		h->ended_generation = h->guest == ACTUAL_ABSENT ? h->ended_generation : h->generation;
		h->guest = ACTUAL_ABSENT;
		h->failed = true;
		break;
	case 3: /* the connection breaks, or the agent restarts */
		h->failed |= h->guest != ACTUAL_COMPLETE;
		break;
	case 4:
		attempt(c, "{'task_cancel': {'task_id': %llu}}", task);
		break;
	case 5:
		attempt(c, "{'migrate_abort': {'task_id': %llu}}", task);
		break;
	case 6:
		attempt(c, "{'migrate_commit': {'task_id': %llu, 'generation': 0}}", task);
		break;
	default:
		attempt(c, "{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}");
	}
}

/* ---- a run ---------------------------------------------------------------------------------------- */

static unsigned guests(const struct cluster *c)
{
	unsigned n = 0;

	for (size_t i = 0; i < HOSTS; i++)
		n += c->hosts[i].guest == ACTUAL_RUNNING || c->hosts[i].guest == ACTUAL_OUTGOING;
	return n;
}

static void check(struct world *w)
{
	bool kept = false;

	require(w, !guests(&w->clusters[0]) || !guests(&w->clusters[1]), "both clusters run the guest");
	for (size_t i = 0; i < 2; i++) {
		struct cluster *c = &w->clusters[i];
		const Gantry__Volume *v = model_volume(&c->f.m, "vms", "web1");
		struct buf faults = {0};

		kept |= v && v->state == VOL(READY) && c->content == w->writes && model_domain(&c->f.m, WEB1);
		require(w, !model_check_invariants(&c->f.m, &faults), "a model is inconsistent");
		buf_free(&faults);
	}
	require(w, kept, "no cluster has the domain with its newest disk");
}

static void step(struct world *w)
{
	struct cluster *c = &w->clusters[draw(w, 2)];
	unsigned what = draw(w, 20), n = draw(w, HOSTS);

	c->f.time_ms += LIMIT_RESTART_STEADY_MS;
	if (by_chance(w, 25))
		disturb(w, c, n);
	else if (what < 11)
		run_host(w, c, n);
	else if (what < 14)
		lead(w, c);
	else if (what < 17)
		deliver_late(w, draw(w, IN_TRANSIT));
	else if (what < 18)
		use(w, c);
	else
		power_on(c, n);
	check(w);
}

static bool is_at_rest(const struct cluster *with, const struct cluster *without)
{
	const Gantry__Domain *d = model_domain(&with->f.m, WEB1);

	for (size_t i = 0; i < HOSTS; i++)
		if (without->hosts[i].guest != ACTUAL_ABSENT)
			return false;
	return d && !d->task_id && guests(with) == 1 && !without->f.m.state->n_domains &&
	       !without->f.m.state->n_volumes;
}

/* Returns the rule that the seed breaks, or NULL. */
static const char *run(uint64_t seed)
{
	struct world w = {.random = seed};
	struct cluster *north = &w.clusters[0], *south = &w.clusters[1];

	peer_cluster_start(&north->f, 'a');
	peer_cluster_start(&south->f, 'b');
	peer_domain_create(&north->f);
	for (unsigned i = 0; i < STEPS && !w.broken; i++)
		step(&w);
	w.calm = true;
	for (unsigned i = 0; !w.broken && !is_at_rest(north, south) && !is_at_rest(south, north); i++) {
		step(&w);
		require(&w, i < STEPS, "the clusters do not come to rest");
	}
	for (size_t i = 0; i < IN_TRANSIT; i++)
		drop(&w.messages[i]);
	for (size_t i = 0; i < 2; i++) {
		for (size_t n = 0; n < HOSTS; n++)
			power_off(&w.clusters[i].hosts[n]);
		fixture_end(&w.clusters[i].f);
	}
	return w.broken;
}

static void test_random_faults_never_run_domain_in_both_clusters(void **state)
{
	const char *more = getenv("GANTRY_TEST_SEEDS");
	unsigned seeds = more ? (unsigned)atoi(more) : SEEDS;

	for (unsigned seed = 1; seed <= seeds; seed++) {
		const char *broken = run(seed);

		if (broken)
			fail_msg("seed %u: %s", seed, broken);
	}
	print_message("answers in doubt: %u arrived, %u taken, %u aborted; %u after the guest was lost\n", seen.arrived,
		      seen.taken, seen.aborted_in_doubt, seen.lost_in_doubt);
	assert_true(seen.arrived && seen.taken && seen.aborted_in_doubt && seen.lost_in_doubt);
}

static void test_cross_cluster_migration_simulation_detects_each_injected_bug(void **state)
{
#define BUG(name, description) {MUTANT_##name, #name},
	static const struct {
		enum mutant mutant;
		const char *name;
	} bugs[] = {PEER_MUTANT_LIST(BUG)};

	for (size_t i = 0; i < ARRAY_SIZE(bugs); i++) {
		const char *broken = NULL;
		unsigned seed = 0;

		mutant_chosen = bugs[i].mutant;
		while (!broken && seed < SEEDS_FOR_A_BUG)
			broken = run(++seed);
		mutant_chosen = MUTANT_COUNT;
		if (!broken)
			fail_msg("%s is not found", bugs[i].name);
		print_message("%s, seed %u: %s\n", bugs[i].name, seed, broken);
	}
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_random_faults_never_run_domain_in_both_clusters),
		cmocka_unit_test(test_cross_cluster_migration_simulation_detects_each_injected_bug),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
