/* Processor time and memory of a leader as the cluster has more hosts, each with 20 domains: the real model, manager,
 * planner and goals, without a log and a network.
 *     scale_load HOSTS      prints one line "NAME VALUE" for each figure */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <sys/resource.h>
#include <time.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/manager/whatif.h"
#include "lib/base/limits.h"
#include "tests/unit/large_cluster.h"

#define DOMAINS_PER_HOST 20
#define ROUNDS 5000
#define WARM_ROUNDS 1000 /* they fill the lists of tasks and events */
#define STARTS 200
#define STRIDE 7919 /* a prime: successive rounds are about domains that are far apart, and reach all of them */

static double cpu_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static Gantry__Domain *domain_of(struct large *l, size_t round)
{
	return l->f.m.state->domains[round * STRIDE % l->f.m.state->n_domains];
}

static void reach(struct large *l, const Gantry__Domain *d, Gantry__DomainGoalState goal, Gantry__DomainState state)
{
	Gantry__CmdDomainGoal c = GANTRY__CMD_DOMAIN_GOAL__INIT;

	c.domain = d->spec->name;
	c.goal = goal;
	c.how = (char *)(goal == GOAL(STOPPED) ? "destroy" : "");
	LARGE_COMMIT(l, DOMAIN_GOAL, domain_goal, &c);
	large_report(l, d, state);
}

static void migrate(struct large *l, const Gantry__Domain *d, char *to)
{
	static uint8_t token[32];
	Gantry__CmdMigrateStart start = GANTRY__CMD_MIGRATE_START__INIT;
	Gantry__CmdMigrateCommit commit = GANTRY__CMD_MIGRATE_COMMIT__INIT;
	Gantry__CmdTaskDone done = GANTRY__CMD_TASK_DONE__INIT;

	start.domain = d->spec->name;
	start.destination = to;
	start.token = (ProtobufCBinaryData){sizeof(token), token};
	LARGE_COMMIT(l, MIGRATE_START, migrate_start, &start);
	done.task_id = commit.task_id = d->task_id;
	commit.generation = d->generation + 1;
	LARGE_COMMIT(l, MIGRATE_COMMIT, migrate_commit, &commit);
	LARGE_COMMIT(l, TASK_DONE, task_done, &done);
}

/* Returns the microseconds per command. In each round a domain is paused, goes on, and migrates to the empty host and
 * back. */
static double apply(struct large *l, size_t rounds)
{
	const Gantry__ClusterModel *s = l->f.m.state;
	uint64_t first = l->f.index;
	double began = cpu_us();

	for (size_t i = 0; i < rounds; i++) {
		const Gantry__Domain *d = domain_of(l, first + i);
		char *home = model_host(&l->f.m, d->host)->name;

		reach(l, d, GOAL(PAUSED), DOM(PAUSED));
		reach(l, d, GOAL(RUNNING), DOM(RUNNING));
		migrate(l, d, s->hosts[s->n_hosts - 1]->name);
		migrate(l, d, home);
	}
	assert_int_equal(l->n_proposed, 0);
	return (cpu_us() - began) / (double)(l->f.index - first);
}

/* Returns the microseconds for stopping a domain and starting it on the best host. */
static double restart(struct large *l)
{
	double began = cpu_us();

	for (size_t i = 0; i < STARTS; i++) {
		const Gantry__Domain *d = domain_of(l, i);
		Gantry__CmdDomainStart start = GANTRY__CMD_DOMAIN_START__INIT;

		reach(l, d, GOAL(STOPPED), DOM(STOPPED));
		start.domain = d->spec->name;
		LARGE_COMMIT(l, DOMAIN_START, domain_start, &start);
		large_settle(l);
		large_report(l, d, DOM(RUNNING));
	}
	return (cpu_us() - began) / STARTS;
}

/* Gives the manager what each host measures. */
static void give_loads(struct large *l)
{
	const Gantry__ClusterModel *s = l->f.m.state;
	Gantry__HostSoft **hosts = mem_alloc(s->n_hosts * sizeof(*hosts));

	for (size_t i = 0; i < s->n_hosts; i++) {
		hosts[i] = PB_NEW(Gantry__HostSoft, gantry__host_soft__init);
		hosts[i]->node_id = s->hosts[i]->node_id;
	}
	for (size_t i = 0; i < s->n_domains; i++) {
		Gantry__DomainReport *r = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);

		pb_set_string(&r->uuid, s->domains[i]->spec->uuid);
		r->load_1m_permille = r->load_10m_permille = 100 + i % 400 + (i % 8 == 1 ? 1000 : 0);
		PB_APPEND(hosts[model_host(&l->f.m, s->domains[i]->host)->node_id - 1], domains, r);
	}
	large_step(l, (struct manager_event){.type = MANAGER_EVENT_LOADS,
					     .u.loads = {(const Gantry__HostSoft *const *)hosts, s->n_hosts}});
	for (size_t i = 0; i < s->n_hosts; i++)
		gantry__host_soft__free_unpacked(hosts[i], NULL);
	free(hosts);
}

static double plan_drain(struct large *l)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *planned = NULL;
	double began = cpu_us(), took;

	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN;
	request.name = l->f.m.state->hosts[LARGE_FULL_HOST]->name;
	assert_int_equal(explain_placement_query(&l->f.m, &(struct explain_by){0}, &request, &planned, NULL), 0);
	took = cpu_us() - began;
	assert_int_equal(planned->n_steps, 2 * DOMAINS_PER_HOST);
	assert_int_equal(planned->n_blocked, 0);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	return took;
}

/* The check before a roll over all hosts, a tenth of them at a time. */
static double check_roll(struct large *l)
{
	Gantry__CmdRollStart c = GANTRY__CMD_ROLL_START__INIT;
	struct buf stays = {0};
	double began = cpu_us();

	c.at_once = (uint32_t)l->f.m.state->n_hosts / 10;
	assert_true(manager_precheck_rolling_maint(&l->f.m, &c, &stays));
	return cpu_us() - began;
}

/* Makes a planner and checks the largest reserve. */
static double check_reserve(struct large *l)
{
	struct planner *p;
	double took;

	assert_int_equal(fixture_set(&l->f, "reserve-hosts", "3"), 0);
	took = -cpu_us();
	p = planner_new(&l->f.m);
	assert_int_equal(sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0), 0);
	planner_free(p);
	took += cpu_us();
	assert_int_equal(fixture_set(&l->f, "reserve-hosts", "1"), 0);
	return took;
}

static double plan_balance(struct large *l, const char *policy)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	struct explain_by by = {.loads = l->mgr->loads, .wall_ms = l->now_ms + 3600000};
	Gantry__CtlPlanned *planned = NULL;
	double took;

	assert_int_equal(fixture_set(&l->f, "balance", policy), 0);
	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_BALANCE;
	took = -cpu_us();
	assert_int_equal(explain_placement_query(&l->f.m, &by, &request, &planned, NULL), 0);
	took += cpu_us();
	assert_true(planned->n_steps > 0);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	assert_int_equal(fixture_set(&l->f, "balance", "rules"), 0);
	return took;
}

/* It copies the whole model, so it needs the most memory. */
static double what_if(struct large *l)
{
	Gantry__CtlPlan *plan = NULL;
	double began = cpu_us();

	assert_int_equal(whatif_fail_hosts(&l->f.m, &l->f.m.state->hosts[LARGE_FULL_HOST]->name, 1, &plan, NULL), 0);
	assert_int_equal(plan->n_moves, 2 * DOMAINS_PER_HOST);
	gantry__ctl_plan__free_unpacked(plan, NULL);
	return cpu_us() - began;
}

/* From the loss of the membership until each domain has its next host, without the time of the fence device. */
static double fail_over(struct large *l)
{
	const Gantry__ClusterModel *s = l->f.m.state;
	double began = cpu_us(), took;
	size_t starting = 0;

	large_fail(l, LARGE_FULL_HOST);
	took = cpu_us() - began;
	for (size_t i = 0; i < s->n_domains; i++)
		starting += s->domains[i]->state == DOM(STARTING);
	assert_int_equal(starting, 2 * DOMAINS_PER_HOST);
	return took;
}

static double snapshot(struct large *l)
{
	struct buf packed = {0}, faults = {0};
	double began = cpu_us();

	assert_int_equal(model_check_invariants(&l->f.m, &faults), 0);
	model_serialize(&l->f.m, &packed);
	buf_free(&packed);
	return cpu_us() - began;
}

int main(int argc, char **argv)
{
	size_t hosts = argc == 2 ? strtoul(argv[1], NULL, 10) : 0;
	struct rusage usage;
	struct large l;

	if (hosts < 8 || hosts > LIMIT_HOSTS) {
		fprintf(stderr, "Usage: scale_load HOSTS (8 to %d)\n", LIMIT_HOSTS);
		return 64;
	}
	/* Otherwise a failed assertion outside a test says nothing. */
	setenv("CMOCKA_TEST_ABORT", "1", 1);
	large_start(&l, hosts, hosts * DOMAINS_PER_HOST);
	fixture_ok(&l.f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'across': 'rack', 'soft': true, "
			 "'who': ['vm00001', 'vm00005', 'vm00009']}}}");
	apply(&l, WARM_ROUNDS);
	printf("apply_us %.3f\n", apply(&l, ROUNDS));
	give_loads(&l);
	printf("plan_drain_ms %.3f\n", plan_drain(&l) / 1000);
	printf("roll_check_ms %.3f\n", check_roll(&l) / 1000);
	printf("reserve_of_3_ms %.3f\n", check_reserve(&l) / 1000);
	printf("plan_even_ms %.3f\n", plan_balance(&l, "even") / 1000);
	printf("plan_pack_ms %.3f\n", plan_balance(&l, "pack") / 1000);
	printf("what_if_ms %.3f\n", what_if(&l) / 1000);
	printf("failover_ms %.3f\n", fail_over(&l) / 1000);
	for (size_t i = 0; i < l.f.m.state->n_domains; i++)
		if (l.f.m.state->domains[i]->state == DOM(STARTING))
			large_report(&l, l.f.m.state->domains[i], DOM(RUNNING));
	printf("restart_us %.3f\n", restart(&l));
	printf("snapshot_ms %.3f\n", snapshot(&l) / 1000);
	getrusage(RUSAGE_SELF, &usage);
	printf("member_mib %.1f\n", (double)usage.ru_maxrss / 1024);
	large_end(&l);
	return 0;
}
