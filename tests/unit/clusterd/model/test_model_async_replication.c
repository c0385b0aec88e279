/* The asynchronous replica of a domain: who sends and receives it, and when the domain starts from it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/manager/whatif.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define ROLE(x) (1u << GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_##x)
#define UUID "00000000-0000-4000-8000-000000000001"
#define MINUTE 60000
#define PLACE(host, generation)                                                                                        \
	"{'domain_place': {'uuid': '" UUID "', 'host': '" host "', 'generation': " #generation "}}"
#define REPLICATION_SET(fields) "{'replication_set': {'domain': 'db1', " fields "}}"
#define REPLICATION_PROMOTE "{'replication_promote': {'domain': 'db1'}}"

static Gantry__Domain *db1(struct fixture *f)
{
	return model_domain(&f->m, "db1");
}

static const char *disk_host(struct fixture *f)
{
	return model_volume(&f->m, "ssd", "db1")->host;
}

/* Applies what the report asks for, and returns the number of these commands. */
static size_t report(struct fixture *f, const char *host, const Gantry__AgentReport *r)
{
	Gantry__Command **commands;
	size_t n;

	model_commands_from_agent_report(&f->m, host, r, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(fixture_apply(f, commands[i]), 0);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	return n;
}

/* The host does its work on volumes; returns it as "+db1 -data". error: NULL if it succeeds. */
static const char *work(struct fixture *f, const char *host, const char *error)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, f->index);
	static char done[100];

	done[0] = '\0';
	for (size_t i = 0; i < goals->n_volumes; i++) {
		const Gantry__Volume *v = goals->volumes[i]->volume;
		Gantry__VolumeReport one = GANTRY__VOLUME_REPORT__INIT;
		Gantry__AgentReport r = GANTRY__AGENT_REPORT__INIT;

		snprintf(done + strlen(done), sizeof(done) - strlen(done), "%s%s%s%s", i ? " " : "",
			 v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING ? "-" : "+", v->name,
			 v->half ? "(half)" : "");
		assert_int_equal(v->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
		one.pool = v->pool;
		one.name = v->name;
		one.task_id = v->task_id;
		one.size_bytes = v->new_size_bytes ?: v->size_bytes;
		one.ok = !error;
		one.reason = (char *)(error ?: "");
		r.volumes = &(Gantry__VolumeReport *){&one};
		r.n_volumes = 1;
		assert_int_equal(report(f, host, &r), 1);
	}
	gantry__agent_goals__free_unpacked(goals, NULL);
	return done;
}

static unsigned roles(struct fixture *f, const char *host)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, f->index);
	unsigned all = 0;

	for (size_t i = 0; i < goals->n_replications; i++)
		all |= 1u << goals->replications[i]->role;
	gantry__agent_goals__free_unpacked(goals, NULL);
	return all;
}

/* The domain's host reports a round of this moment. Returns whether that was news. */
static bool round_of(struct fixture *f, uint64_t id, const char *error)
{
	Gantry__CmdReplicationReport round = GANTRY__CMD_REPLICATION_REPORT__INIT;
	Gantry__DomainReport domain = GANTRY__DOMAIN_REPORT__INIT;
	Gantry__AgentReport r = GANTRY__AGENT_REPORT__INIT;
	_cleanup_free_ char *host = str_dup(db1(f)->host);

	round.epoch = id;
	round.time_ms = error ? 0 : f->time_ms;
	round.reason = (char *)(error ?: "");
	domain.uuid = (char *)UUID;
	domain.generation = db1(f)->generation;
	domain.state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	domain.replication_round = &round;
	r.domains = &(Gantry__DomainReport *){&domain};
	r.n_domains = 1;
	return report(f, host, &r) > 0;
}

static void runs(struct fixture *f)
{
	fixture_okf(f, "{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': %u, 'state': 'running'}}",
		    db1(f)->host, (unsigned)db1(f)->generation);
}

static void becomes(struct fixture *f, const char *host, const char *state)
{
	bool online = strcmp(state, "online") == 0;

	fixture_okf(f,
		    "{'host_state': {'name': '%s', 'state': '%s', 'incarnation': %u, 'reason': 'r', 'confirmation': "
		    "'off'}}",
		    host, state, (unsigned)model_host(&f->m, host)->incarnation + online);
	if (online)
		fixture_okf(
			f,
			"{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': 'tcg', "
			"'agent_connected': true}}}",
			host);
}

static void dies(struct fixture *f, const char *host)
{
	becomes(f, host, "lost");
	becomes(f, host, "fencing");
	becomes(f, host, "dead");
}

static bool has_event(struct fixture *f, const char *kind, const char *expected)
{
	for (size_t i = 0; i < f->m.state->n_events; i++)
		if (strcmp(f->m.state->events[i]->kind, kind) == 0 && strstr(f->m.state->events[i]->text, expected))
			return true;
	return false;
}

/* db1 runs on hostA, with the disk ssd/db1. */
static int start(void **state)
{
	struct fixture *f = *state = mem_alloc(sizeof(*f));

	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'ssd', 'type': 'dir', 'target': '/srv/vm'}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'ssd', 'name': 'db1', 'format': 'qcow2', 'size_bytes': "
		      "1048576, 'host': 'hostA'}}}");
	work(f, "hostA", NULL);
	fixture_ok(f, "{'domain_create': {'start': true, 'spec': {'name': 'db1', 'uuid': '" UUID
		      "', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'ssd', 'volume': "
		      "'db1'}]}}}");
	fixture_ok(f, PLACE("hostA", 1));
	runs(f);
	f->time_ms += 60 * MINUTE;
	return 0;
}

/* It has a complete replica of this moment on hostC, and may lose 10 minutes. */
static int start_replicated(void **state)
{
	struct fixture *f = (start(state), *state);

	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 300, 'rpo_s': 600"));
	assert_int_equal(roles(f, "hostA") | roles(f, "hostC"), 0);
	assert_string_equal(work(f, "hostC", NULL), "+db1");
	assert_int_equal(roles(f, "hostA"), ROLE(SEND));
	assert_int_equal(roles(f, "hostB"), 0);
	assert_int_equal(roles(f, "hostC"), ROLE(RECEIVE));
	assert_true(round_of(f, db1(f)->replica->id, NULL));
	assert_false(round_of(f, db1(f)->replica->id, NULL));
	return 0;
}

static int end(void **state)
{
	fixture_end(*state);
	free(*state);
	return 0;
}

static void test_invalid_replication_settings_are_rejected(void **state)
{
	struct fixture *f = *state;

	fixture_refused(f, STATUS(CONSTRAINT), "choose another host",
			REPLICATION_SET("'host': 'hostA', 'every_s': 60"));
	fixture_refused(f, STATUS(NO_SUCH), "no host", REPLICATION_SET("'host': 'hostX', 'every_s': 60"));
	fixture_refused(f, STATUS(BAD_DATA), "from 5 s", REPLICATION_SET("'host': 'hostC'"));
	fixture_refused(f, STATUS(BAD_DATA), "longer than",
			REPLICATION_SET("'host': 'hostC', 'every_s': 60, 'rpo_s': 60"));
	fixture_refused(f, STATUS(NO_SUCH), "no asynchronous replica", REPLICATION_PROMOTE);
	fixture_ok(f,
		   "{'pool_create': {'pool': {'name': 'nas', 'type': 'dir', 'target': '/srv/nas', 'shared': true}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'nas', 'name': 'log', 'format': 'qcow2', 'size_bytes': "
		      "1048576, 'host': 'hostA'}}}");
	work(f, "hostA", NULL);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '00000000-0000-4000-8000-000000000002', "
		      "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'nas', 'volume': "
		      "'log'}]}}}");
	fixture_refused(f, STATUS(CONSTRAINT), "all hosts share",
			"{'replication_set': {'domain': 'web', 'host': 'hostC', 'every_s': 60}}");
}

static void test_failover_uses_replica_within_rpo_and_reverses_replication(void **state)
{
	struct fixture *f = *state;
	uint64_t id = db1(f)->replica->id;

	f->time_ms += 10 * MINUTE;
	dies(f, "hostA");
	/* It has written nothing since. */
	f->time_ms += 60 * MINUTE;
	fixture_refused(f, STATUS(CONSTRAINT), "only on hostA", PLACE("hostB", 2));
	fixture_ok(f, PLACE("hostC", 2));
	assert_true(has_event(f, "replica-promoted", "in the last 10 min"));
	assert_string_equal(disk_host(f), "hostC");
	assert_int_equal(roles(f, "hostC"), ROLE(FINISH));
	runs(f);
	assert_int_equal(roles(f, "hostC"), 0);
	becomes(f, "hostA", "online");
	assert_int_equal(roles(f, "hostC"), ROLE(SEND));
	assert_int_equal(roles(f, "hostA"), ROLE(RECEIVE));
	assert_false(round_of(f, id, NULL));
	/* The stale disks never start. */
	dies(f, "hostC");
	fixture_refused(f, STATUS(CONSTRAINT), "is not complete", PLACE("hostA", 3));
	fixture_refused(f, STATUS(CONSTRAINT), "is not complete", REPLICATION_PROMOTE);
}

static void test_replica_older_than_rpo_requires_manual_promotion(void **state)
{
	struct fixture *f = *state;

	f->time_ms += 10 * MINUTE + 1;
	assert_true(round_of(f, db1(f)->replica->id, "no route"));
	assert_false(round_of(f, db1(f)->replica->id, "no route"));
	becomes(f, "hostA", "lost");
	fixture_refused(f, STATUS(CONSTRAINT), "confirmed dead", REPLICATION_PROMOTE);
	becomes(f, "hostA", "fencing");
	becomes(f, "hostA", "dead");
	fixture_refused(f, STATUS(CONSTRAINT), "more than --rpo 10m: wait for hostA", PLACE("hostC", 2));
	fixture_ok(f, REPLICATION_PROMOTE);
	assert_true(has_event(f, "replica-promoted", "an administrator"));
	fixture_ok(f, PLACE("hostC", 2));
}

static void test_lossy_failover_happens_only_if_allowed_and_needed(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 300"));
	dies(f, "hostA");
	fixture_refused(f, STATUS(CONSTRAINT), "no --rpo", PLACE("hostC", 2));
	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 300, 'rpo_s': 600"));
	becomes(f, "hostA", "online");
	fixture_refused(f, STATUS(CONSTRAINT), "confirmed dead", PLACE("hostC", 2));
	fixture_ok(f, PLACE("hostA", 2));
	assert_string_equal(disk_host(f), "hostA");
	assert_true(db1(f)->replica->time_ms != 0);
}

static void test_last_replica_is_not_deleted_implicitly(void **state)
{
	json_t *json = fixture_json("{\"host_remove\": {\"name\": \"hostA\", \"node_id\": 1, \"lost\": true}}");
	Gantry__Command *removal = fixture_message(json, &gantry__command__descriptor);
	struct err err = {0};
	struct fixture *f = *state;

	dies(f, "hostA");
	fixture_ok(f, "{'domain_goal': {'domain': 'db1', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "all that is left", "{'replication_delete': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "all that is left", "{'domain_undefine': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "all that is left", REPLICATION_SET("'host': 'hostB', 'every_s': 60"));
	/* Only tried: the log would take the host's vote in any case. */
	assert_true(model_dry_run(&f->m, removal, &err) < 0);
	assert_non_null(strstr(err.text, "all that is left"));
	gantry__command__free_unpacked(removal, NULL);
	json_decref(json);
	fixture_ok(f, REPLICATION_PROMOTE);
	fixture_ok(f, "{'host_remove': {'name': 'hostA', 'node_id': 1, 'lost': true}}");
	assert_null(db1(f)->replica);
	assert_int_equal(f->m.state->n_former_replicas, 0);
	assert_string_equal(disk_host(f), "hostC");
	assert_int_equal(roles(f, "hostC"), ROLE(FINISH));
}

static void test_async_replica_is_recreated_after_volume_resize_or_target_change(void **state)
{
	struct fixture *f = *state;
	uint64_t id = db1(f)->replica->id;

	fixture_ok(f, "{'volume_resize': {'pool': 'ssd', 'name': 'db1', 'size_bytes': 2097152}}");
	work(f, "hostA", NULL);
	assert_true(round_of(f, id, NULL));
	assert_true(db1(f)->replica->id != id && db1(f)->replica->time_ms == 0);
	assert_string_equal(work(f, "hostC", NULL), "-db1");
	assert_string_equal(work(f, "hostC", NULL), "+db1");
	fixture_ok(f, REPLICATION_SET("'host': 'hostB', 'every_s': 60"));
	assert_string_equal(work(f, "hostC", NULL), "-db1");
	/* Nobody knows whether hostB has made the volume, or has another file of that name. */
	fixture_ok(f, "{'replication_delete': {'domain': 'db1'}}");
	assert_string_equal(work(f, "hostB", NULL), "-db1(half)");
}

static void test_replication_never_deletes_preexisting_file(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 60"));
	work(f, "hostC", "it exists");
	assert_true(has_event(f, "replica-failed", "it exists"));
	assert_int_equal(roles(f, "hostA") | roles(f, "hostC"), 0);
	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 60"));
	assert_string_equal(work(f, "hostC", "it exists"), "+db1");
	fixture_ok(f, "{'replication_delete': {'domain': 'db1'}}");
	assert_string_equal(work(f, "hostC", NULL), "");
}

/* Returns whether the plan for this failure, so many minutes from now, has the words in a note or reason. */
static bool predicts(struct fixture *f, const char *host, unsigned minutes, const char *expected)
{
	Gantry__CtlPlan *plan;
	bool found = false;

	assert_int_equal(whatif_fail_hosts_at_time(&f->m, f->time_ms + minutes * MINUTE, &(char *){(char *)host}, 1,
						   &plan, NULL),
			 0);
	for (size_t i = 0; i < plan->n_notes; i++)
		found |= strstr(plan->notes[i], expected) != NULL;
	for (size_t i = 0; i < plan->n_moves; i++)
		found |= strstr(plan->moves[i]->reason, expected) != NULL;
	gantry__ctl_plan__free_unpacked(plan, NULL);
	return found;
}

static void test_what_if_reports_replica_age(void **state)
{
	assert_true(predicts(*state, "hostA", 9, "db1 would start from its replica on hostC and lose the last 9 min"));
	assert_false(predicts(*state, "hostA", 11, "would start"));
	assert_true(predicts(*state, "hostA", 11, "lacks the last 11 min"));
	assert_true(predicts(*state, "hostC", 0, "left of db1 (on hostA)"));
	assert_false(predicts(*state, "hostB", 0, "db1"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_invalid_replication_settings_are_rejected, start, end),
		cmocka_unit_test_setup_teardown(test_failover_uses_replica_within_rpo_and_reverses_replication,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_replica_older_than_rpo_requires_manual_promotion, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_lossy_failover_happens_only_if_allowed_and_needed,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_last_replica_is_not_deleted_implicitly, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_async_replica_is_recreated_after_volume_resize_or_target_change,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_replication_never_deletes_preexisting_file, start, end),
		cmocka_unit_test_setup_teardown(test_what_if_reports_replica_age, start_replicated, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
