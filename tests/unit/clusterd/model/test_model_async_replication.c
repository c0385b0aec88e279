/* The asynchronous replica of a domain: who sends and receives it, and when the domain starts from it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/manager/whatif.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/async_replica.h"
#include "lib/cluster/condition.h"
#include "tests/unit/model_fixture.h"

#define ROLE(x) (1u << GANTRY__REPLICATION_ROLE__REPLICATION_ROLE_##x)
#define UUID "00000000-0000-4000-8000-000000000001"
#define MINUTE 60000
#define PLACE(host, generation)                                                                                        \
	"{'domain_place': {'uuid': '" UUID "', 'host': '" host "', 'generation': " #generation "}}"
#define REPLICATION_SET(fields) "{'replication_set': {'domain': 'db1', " fields "}}"
#define PROMOTE(fields) "{'replication_promote': {'domain': 'db1'" fields "}}"
#define REPLICATION_PROMOTE PROMOTE(", 'force': true")
#define HOST_REMOVE(fields) "{'host_remove': {" fields "}}"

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
static bool round_of(struct fixture *f, uint64_t epoch, const char *error)
{
	Gantry__CmdReplicationReport round = GANTRY__CMD_REPLICATION_REPORT__INIT;
	Gantry__DomainReport domain = GANTRY__DOMAIN_REPORT__INIT;
	Gantry__AgentReport r = GANTRY__AGENT_REPORT__INIT;
	_cleanup_free_ char *host = str_dup(db1(f)->host);

	round.epoch = epoch;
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

/* Reports work that needs no QEMU: the check of the replica, or a last round. Returns whether that was news. */
static bool host_reports(struct fixture *f, const char *host, Gantry__CmdReplicationReport *c)
{
	Gantry__AgentReport r = GANTRY__AGENT_REPORT__INIT;
	_cleanup_free_ char *name = str_dup(host);

	c->uuid = (char *)UUID;
	c->epoch = db1(f)->replica->epoch;
	r.replications = &c;
	r.n_replications = 1;
	return report(f, name, &r) > 0;
}

/* The replica's host finds that its last round is so old (0: it cannot tell), or why its volumes do not have it. */
static bool checked(struct fixture *f, uint64_t age_ms, const char *fault)
{
	Gantry__CmdReplicationReport c = GANTRY__CMD_REPLICATION_REPORT__INIT;

	c.age_ms = age_ms;
	c.reason = (char *)(fault ?: "");
	return host_reports(f, db1(f)->replica->host, &c);
}

static bool final_round(struct fixture *f)
{
	Gantry__CmdReplicationReport c = GANTRY__CMD_REPLICATION_REPORT__INIT;

	c.time_ms = f->time_ms;
	return host_reports(f, db1(f)->replica->from, &c);
}

static void next_round(struct fixture *f)
{
	f->time_ms += 1000;
	checked(f, 0, NULL);
	assert_int_equal(roles(f, db1(f)->host), ROLE(SEND));
	assert_true(round_of(f, db1(f)->replica->epoch, NULL));
}

/* Returns the message of the condition after the leader has looked at the time, or "". */
static const char *condition(struct fixture *f, Gantry__ConditionType type)
{
	const Gantry__Condition *c;

	fixture_ok(f, "{'staleness_check': {}}");
	c = condition_find(db1(f)->conditions, db1(f)->n_conditions, type);
	return c ? c->message : "";
}

static void stops(struct fixture *f, const char *how)
{
	fixture_okf(f, "{'domain_goal': {'domain': 'db1', 'goal': 'stopped', 'how': '%s'}}", how);
	fixture_okf(f, "{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': %u, 'state': 'stopped'}}",
		    db1(f)->host, (unsigned)db1(f)->generation);
	assert_string_equal(db1(f)->host, "");
}

/* Only tries it: the log would take the host's vote in any case. */
static void host_removal_is_refused(struct fixture *f, const char *host, bool lost, const char *expected)
{
	Gantry__CmdHostRemove body = GANTRY__CMD_HOST_REMOVE__INIT;
	Gantry__Command c = GANTRY__COMMAND__INIT;
	struct err err = {0};

	body.name = (char *)host;
	body.node_id = model_host(&f->m, host)->node_id;
	body.lost = lost;
	c.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	c.host_remove = &body;
	assert_true(model_dry_run(&f->m, &c, &err) < 0);
	if (!strstr(err.text, expected))
		fail_msg("'%s' is not in: %s", expected, err.text);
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
	assert_int_equal(roles(f, "hostA"), 0);
	assert_true(checked(f, 0, NULL));
	assert_false(checked(f, 0, NULL));
	assert_int_equal(roles(f, "hostA"), ROLE(SEND));
	assert_int_equal(roles(f, "hostB"), 0);
	assert_int_equal(roles(f, "hostC"), ROLE(RECEIVE));
	assert_true(round_of(f, db1(f)->replica->epoch, NULL));
	assert_false(round_of(f, db1(f)->replica->epoch, NULL));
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
	uint64_t epoch = db1(f)->replica->epoch;
	char genid[40];

	assert_int_equal(snprintf(genid, sizeof(genid), "%s", db1(f)->run->vm_genid), 36);
	f->time_ms += 10 * MINUTE;
	dies(f, "hostA");
	fixture_refused(f, STATUS(CONSTRAINT), "is being checked", PLACE("hostC", 2));
	checked(f, 10 * MINUTE, NULL);
	/* It has written nothing since. */
	f->time_ms += 60 * MINUTE;
	fixture_refused(f, STATUS(CONSTRAINT), "only on hostA", PLACE("hostB", 2));
	fixture_ok(f, PLACE("hostC", 2));
	assert_true(has_event(f, "replica-promoted", "loses the last 10 min"));
	assert_int_equal(strlen(db1(f)->run->vm_genid), 36);
	assert_string_not_equal(db1(f)->run->vm_genid, genid);
	assert_string_equal(disk_host(f), "hostC");
	assert_int_equal(roles(f, "hostC"), ROLE(FINISH));
	runs(f);
	assert_int_equal(roles(f, "hostC"), 0);
	becomes(f, "hostA", "online");
	checked(f, 0, NULL);
	assert_int_equal(roles(f, "hostC"), ROLE(SEND));
	assert_int_equal(roles(f, "hostA"), ROLE(RECEIVE));
	assert_false(round_of(f, epoch, NULL));
	/* The stale disks never start. */
	dies(f, "hostC");
	fixture_refused(f, STATUS(CONSTRAINT), "is not complete", PLACE("hostA", 3));
	fixture_refused(f, STATUS(CONSTRAINT), "is not complete", REPLICATION_PROMOTE);
}

static void test_replica_older_than_rpo_requires_manual_promotion(void **state)
{
	struct fixture *f = *state;

	f->time_ms += 10 * MINUTE + 1;
	assert_true(round_of(f, db1(f)->replica->epoch, "no route"));
	assert_false(round_of(f, db1(f)->replica->epoch, "no route"));
	becomes(f, "hostA", "lost");
	fixture_refused(f, STATUS(CONSTRAINT), "confirmed dead", REPLICATION_PROMOTE);
	becomes(f, "hostA", "fencing");
	becomes(f, "hostA", "dead");
	checked(f, 10 * MINUTE + 1, NULL);
	fixture_refused(f, STATUS(CONSTRAINT), "more than --rpo 10m: wait for hostA", PLACE("hostC", 2));
	fixture_refused(f, STATUS(NEEDS_FORCE), "would lose the last 10 min", PROMOTE(""));
	fixture_ok(f, REPLICATION_PROMOTE);
	assert_true(has_event(f, "replica-promoted", "an administrator"));
	fixture_ok(f, PLACE("hostC", 2));
}

static void test_lossy_failover_happens_only_if_allowed_and_needed(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 300"));
	dies(f, "hostA");
	checked(f, 1000, NULL);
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
	struct fixture *f = *state;

	dies(f, "hostA");
	fixture_ok(f, "{'domain_goal': {'domain': 'db1', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "all that is left", "{'replication_delete': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "all that is left", "{'domain_undefine': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "all that is left", REPLICATION_SET("'host': 'hostB', 'every_s': 60"));
	host_removal_is_refused(f, "hostA", true, "all that is left");
	host_removal_is_refused(f, "hostC", true, "all that is left");
	fixture_ok(f, REPLICATION_PROMOTE);
	host_removal_is_refused(f, "hostA", false, "its former disks");
	fixture_ok(f, HOST_REMOVE("'name': 'hostA', 'node_id': 1, 'lost': true"));
	assert_null(db1(f)->replica);
	assert_int_equal(f->m.state->n_former_replicas, 0);
	assert_string_equal(disk_host(f), "hostC");
	assert_int_equal(roles(f, "hostC"), ROLE(FINISH));
}

static void test_target_change_deletes_former_replica(void **state)
{
	struct fixture *f = *state;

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

static void test_failed_creation_of_replica_is_retried(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 60"));
	work(f, "hostC", "the disk is full");
	assert_string_equal(work(f, "hostC", NULL), "");
	fixture_ok(f, "{'staleness_check': {}}");
	assert_string_equal(work(f, "hostC", NULL), "+db1");
	assert_string_equal(db1(f)->replica->reason, "");
	next_round(f);
}

static void test_partial_replica_is_deleted_before_its_creation_is_retried(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 60"));
	fixture_okf(f,
		    "{'volume_report': {'pool': 'ssd', 'name': 'db1', 'host': 'hostC', 'task_id': %u, 'reason': "
		    "'read-only', 'partial': true}}",
		    (unsigned)db1(f)->replica->volumes[0]->task_id);
	fixture_ok(f, "{'staleness_check': {}}");
	assert_string_equal(work(f, "hostC", NULL), "-db1(half)");
	assert_string_equal(work(f, "hostC", NULL), "+db1");
	next_round(f);
}

static void test_replaced_replica_is_never_used_and_is_rebuilt(void **state)
{
	struct fixture *f = *state;

	dies(f, "hostA");
	assert_true(checked(f, 0, "volume ssd/db1 was replaced"));
	assert_false(checked(f, 0, "volume ssd/db1 was replaced"));
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_MISSING)),
			    "its replica on hostC is lost: volume ssd/db1 was replaced");
	fixture_refused(f, STATUS(CONSTRAINT), "is lost", PLACE("hostC", 2));
	fixture_refused(f, STATUS(CONSTRAINT), "is lost", REPLICATION_PROMOTE);
	/* What is left of it stays until the originals are seen to work. */
	becomes(f, "hostA", "online");
	fixture_ok(f, PLACE("hostA", 2));
	assert_false(checked(f, 0, "volume ssd/db1 was replaced"));
	assert_string_equal(work(f, "hostC", NULL), "");
	runs(f);
	assert_int_equal(roles(f, "hostA"), 0);
	assert_true(checked(f, 0, "volume ssd/db1 was replaced"));
	assert_int_equal(db1(f)->replica->time_ms, 0);
	assert_string_equal(work(f, "hostC", NULL), "-db1");
	assert_string_equal(work(f, "hostC", NULL), "+db1");
	checked(f, 0, NULL);
	assert_string_not_equal(condition(f, CONDITION(ASYNC_REPLICA_MISSING)), "");
	next_round(f);
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_MISSING)), "");
}

static void test_replica_that_is_put_back_is_used_again(void **state)
{
	struct fixture *f = *state;

	dies(f, "hostA");
	checked(f, 0, "it is missing");
	assert_true(checked(f, 1000, NULL));
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_MISSING)), "");
	fixture_ok(f, PLACE("hostC", 2));
}

static void test_round_dated_in_future_does_not_void_rpo(void **state)
{
	struct fixture *f = *state;

	f->time_ms += 60 * MINUTE;
	next_round(f);
	f->time_ms -= 60 * MINUTE;
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_STALE)),
			    "the age of its replica on hostC is unknown: it is dated in the future");
	assert_false(async_replica_can_fail_over(db1(f), f->time_ms));
	/* Now the date looks right. */
	f->time_ms += 60 * MINUTE;
	dies(f, "hostA");
	checked(f, 60 * MINUTE, NULL);
	fixture_refused(f, STATUS(CONSTRAINT), "lacks the last 1 h 0 min, more than --rpo", PLACE("hostC", 2));
}

static void test_replica_of_unknown_age_is_not_promoted_automatically(void **state)
{
	struct fixture *f = *state;

	dies(f, "hostA");
	checked(f, 0, NULL);
	fixture_refused(f, STATUS(CONSTRAINT), "an unknown amount of work", PLACE("hostC", 2));
	fixture_refused(f, STATUS(NEEDS_FORCE), "an unknown amount of work", PROMOTE(""));
}

static void test_loss_of_earlier_end_does_not_count_for_next_run(void **state)
{
	struct fixture *f = *state;

	stops(f, "shutdown");
	checked(f, 1000, NULL);
	final_round(f);
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	fixture_ok(f, PLACE("hostA", 2));
	runs(f);
	dies(f, "hostA");
	checked(f, 20 * MINUTE, NULL);
	assert_int_equal(async_replica_lag_ms(db1(f), 0), 20 * MINUTE);
}

static void test_stale_replica_is_a_condition_until_next_round_or_deletion(void **state)
{
	struct fixture *f = *state;

	f->time_ms += 10 * MINUTE;
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_STALE)), "");
	f->time_ms++;
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_STALE)),
			    "its replica on hostC lacks more than the last 10m");
	assert_true(has_event(f, "async-replica-old", "domain db1"));
	next_round(f);
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_STALE)), "");
	round_of(f, db1(f)->replica->epoch, "no route");
	assert_non_null(strstr(condition(f, CONDITION(ASYNC_REPLICA_STALE)), "has failed: no route"));
	checked(f, 0, "it is missing");
	assert_int_equal(db1(f)->n_conditions, 2);
	fixture_ok(f, "{'replication_delete': {'domain': 'db1'}}");
	assert_int_equal(db1(f)->n_conditions, 0);
}

static void test_shutdown_makes_final_round_and_destroy_does_not(void **state)
{
	struct fixture *f = *state;

	stops(f, "destroy");
	checked(f, 3 * MINUTE, NULL);
	assert_false(roles(f, "hostA") & ROLE(SEND_FINAL));
	assert_false(final_round(f));
	fixture_refused(f, STATUS(NEEDS_FORCE), "would lose the last 3 min", PROMOTE(""));
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	fixture_ok(f, PLACE("hostA", 2));
	runs(f);
	stops(f, "shutdown");
	checked(f, 30 * MINUTE, NULL);
	assert_int_equal(roles(f, "hostA"), ROLE(SEND_FINAL));
	assert_true(final_round(f));
	assert_false(final_round(f));
	f->time_ms += 600 * MINUTE;
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_STALE)), "");
	fixture_refused(f, STATUS(NEEDS_FORCE), "would lose nothing", PROMOTE(""));
}

/* It may have come back with another disk. */
static void test_host_that_has_rebooted_sends_no_final_round(void **state)
{
	struct fixture *f = *state;

	stops(f, "shutdown");
	checked(f, MINUTE, NULL);
	dies(f, "hostA");
	becomes(f, "hostA", "online");
	assert_false(roles(f, "hostA") & ROLE(SEND_FINAL));
}

static void test_replica_of_stopped_domain_is_protected_while_its_host_is_online(void **state)
{
	struct fixture *f = *state;

	stops(f, "destroy");
	fixture_refused(f, STATUS(NEEDS_FORCE), "the replica on hostC may be all",
			"{'domain_undefine': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "the replica on hostC", "{'replication_delete': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "the replica on hostC",
			REPLICATION_SET("'host': 'hostB', 'every_s': 60"));
	fixture_ok(f, REPLICATION_SET("'host': 'hostC', 'every_s': 60"));
	assert_string_equal(work(f, "hostC", NULL), "");
	fixture_ok(f, "{'domain_undefine': {'domain': 'db1', 'force': true}}");
	assert_string_equal(work(f, "hostC", NULL), "-db1");
}

static void test_former_disks_are_protected_until_promoted_replica_has_run(void **state)
{
	struct fixture *f = *state;

	fixture_refused(f, STATUS(CONSTRAINT), "when the domain is stopped", REPLICATION_PROMOTE);
	stops(f, "destroy");
	fixture_ok(f, REPLICATION_PROMOTE);
	assert_string_equal(disk_host(f), "hostC");
	fixture_refused(f, STATUS(NEEDS_FORCE), "its former disks", "{'replication_delete': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "its former disks", "{'domain_undefine': {'domain': 'db1'}}");
	fixture_refused(f, STATUS(NEEDS_FORCE), "returns to the disks on hostA", PROMOTE(", 'undo': true"));
	fixture_ok(f, PROMOTE(", 'undo': true, 'force': true"));
	assert_string_equal(disk_host(f), "hostA");
	assert_string_equal(work(f, "hostA", NULL), "");
	fixture_refused(f, STATUS(CONSTRAINT), "can be undone only", PROMOTE(", 'undo': true, 'force': true"));
}

static void test_resize_keeps_complete_replica(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, "{'volume_resize': {'pool': 'ssd', 'name': 'db1', 'size_bytes': 2097152}}");
	work(f, "hostA", NULL);
	assert_string_equal(work(f, "hostC", NULL), "");
	stops(f, "destroy");
	fixture_ok(f, "{'volume_resize': {'pool': 'ssd', 'name': 'db1', 'size_bytes': 4194304}}");
	work(f, "hostA", NULL);
	assert_int_equal(db1(f)->replica->volumes[0]->size_bytes, 4194304);
	dies(f, "hostA");
	fixture_ok(f, REPLICATION_PROMOTE);
}

/* Gives the stopped db1 the disk POOL/log, or takes it away. */
static void set_second_disk(struct fixture *f, const char *pool)
{
	assert_int_equal(fixture_edit_second_disk(f, "db1", pool, pool ? "log" : NULL), 0);
}

static void stop_and_attach(struct fixture *f, const char *pool)
{
	fixture_okf(f,
		    "{'volume_create': {'volume': {'pool': '%s', 'name': 'log', 'format': 'qcow2', 'size_bytes': "
		    "1048576, 'host': 'hostA'}}}",
		    pool);
	work(f, "hostA", NULL);
	stops(f, "destroy");
	set_second_disk(f, pool);
}

/* It runs on hostA again, whose next report shows that the disks have changed. */
static void restart_with_other_disks(struct fixture *f)
{
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	fixture_okf(f, "{'domain_place': {'uuid': '" UUID "', 'host': 'hostA', 'generation': %u}}",
		    (unsigned)db1(f)->generation + 1);
	runs(f);
	assert_true(round_of(f, 0, NULL));
	assert_false(round_of(f, 0, NULL));
}

static void test_attach_keeps_complete_replica_of_other_disks(void **state)
{
	struct fixture *f = *state;

	stop_and_attach(f, "ssd");
	assert_string_equal(condition(f, CONDITION(ASYNC_REPLICA_STALE)), "its replica on hostC lacks the disk xvdb");
	restart_with_other_disks(f);
	assert_string_equal(work(f, "hostC", NULL), "+log");
	dies(f, "hostA");
	checked(f, 1000, NULL);
	fixture_refused(f, STATUS(CONSTRAINT), "lacks some of them", PLACE("hostC", 3));
	fixture_refused(f, STATUS(NEEDS_FORCE), "the replica lacks the disk xvdb", PROMOTE(""));
	fixture_ok(f, REPLICATION_PROMOTE);
	assert_string_equal(disk_host(f), "hostC");
}

static void test_attaching_shared_disk_keeps_complete_replica(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f,
		   "{'pool_create': {'pool': {'name': 'nas', 'type': 'dir', 'target': '/srv/nas', 'shared': true}}}");
	stop_and_attach(f, "nas");
	restart_with_other_disks(f);
	assert_string_equal(work(f, "hostC", NULL), "");
	assert_non_null(strstr(condition(f, CONDITION(ASYNC_REPLICA_STALE)), "all hosts share"));
}

/* ssd/log has a complete replica, and is then detached from the stopped db1. */
static int start_detached(void **state)
{
	struct fixture *f = (start_replicated(state), *state);

	stop_and_attach(f, "ssd");
	restart_with_other_disks(f);
	work(f, "hostC", NULL);
	next_round(f);
	stops(f, "destroy");
	set_second_disk(f, NULL);
	return 0;
}

static void test_deleting_volume_of_stopped_domains_replica_needs_force(void **state)
{
	struct fixture *f = *state;

	fixture_refused(f, STATUS(NEEDS_FORCE), "the replica on hostC",
			"{'volume_delete': {'pool': 'ssd', 'name': 'log'}}");
	fixture_ok(f, "{'volume_delete': {'pool': 'ssd', 'name': 'log', 'force': true}}");
	assert_string_equal(work(f, "hostA", NULL), "-log");
	assert_string_equal(work(f, "hostC", NULL), "-log");
	fixture_ok(f, REPLICATION_PROMOTE);
}

static void test_replica_of_detached_volume_stays_until_volume_is_deleted(void **state)
{
	struct fixture *f = *state;

	restart_with_other_disks(f);
	assert_true(db1(f)->replica->time_ms != 0);
	next_round(f);
	assert_string_equal(work(f, "hostC", NULL), "");
	fixture_ok(f, "{'volume_delete': {'pool': 'ssd', 'name': 'log'}}");
	work(f, "hostA", NULL);
	assert_string_equal(work(f, "hostC", NULL), "-log");
}

static void test_volume_that_is_attached_again_gets_new_replica(void **state)
{
	struct fixture *f = *state;

	restart_with_other_disks(f);
	stops(f, "destroy");
	set_second_disk(f, "ssd");
	restart_with_other_disks(f);
	assert_string_equal(work(f, "hostC", NULL), "-log");
	assert_string_equal(work(f, "hostC", NULL), "+log");
}

static void test_detached_volume_is_replicated_for_its_next_domain(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, "{'domain_create': {'spec': {'name': 'db2', 'uuid': '00000000-0000-4000-8000-000000000002', "
		      "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'ssd', 'volume': "
		      "'log'}]}}}");
	fixture_ok(f, "{'replication_set': {'domain': 'db2', 'host': 'hostC', 'every_s': 300}}");
	assert_string_equal(work(f, "hostC", NULL), "-log");
	assert_string_equal(work(f, "hostC", NULL), "+log");
}

/* As after a resize to 2 MiB and a revert. The promoted volume then grows to 4 MiB. */
static void promote_larger_replica(struct fixture *f)
{
	stops(f, "destroy");
	db1(f)->replica->volumes[0]->size_bytes = 2097152;
	fixture_ok(f, REPLICATION_PROMOTE);
	assert_int_equal(model_volume(&f->m, "ssd", "db1")->size_bytes, 2097152);
	fixture_ok(f, "{'volume_resize': {'pool': 'ssd', 'name': 'db1', 'size_bytes': 4194304}}");
	work(f, "hostC", NULL);
}

static void test_undone_promotion_restores_volume_size(void **state)
{
	struct fixture *f = *state;

	promote_larger_replica(f);
	fixture_ok(f, PROMOTE(", 'undo': true, 'force': true"));
	assert_int_equal(model_volume(&f->m, "ssd", "db1")->size_bytes, 1048576);
}

static void test_former_disks_grow_once_promoted_replica_runs(void **state)
{
	struct fixture *f = *state;

	promote_larger_replica(f);
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	fixture_ok(f, PLACE("hostC", 2));
	runs(f);
	assert_int_equal(db1(f)->replica->volumes[0]->size_bytes, 4194304);
}

static void test_undone_promotion_outdates_backup_of_stopped_domain(void **state)
{
	struct fixture *f = *state;
	Gantry__BackupRecord *backups = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);

	stops(f, "destroy");
	fixture_ok(f, REPLICATION_PROMOTE);
	backups->at_rest = true;
	PB_APPEND(db1(f), backups, backups);
	fixture_ok(f, PROMOTE(", 'undo': true, 'force': true"));
	assert_false(backups->at_rest);
}

static void test_forgetting_volume_leaves_its_replica(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, "{'volume_delete': {'pool': 'ssd', 'name': 'log', 'forget': true}}");
	assert_true(has_event(f, "replica-left", "ssd/log stays on hostC"));
	assert_int_equal(f->m.state->n_former_replicas, 0);
}

static void test_promotion_and_host_removal_leave_replica_of_detached_volume(void **state)
{
	struct fixture *f = *state;

	dies(f, "hostA");
	fixture_ok(f, REPLICATION_PROMOTE);
	fixture_ok(f, HOST_REMOVE("'name': 'hostA', 'node_id': 1, 'lost': true"));
	assert_string_equal(work(f, "hostC", NULL), "");
	assert_true(has_event(f, "replica-left", "ssd/log stays on hostC"));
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

#define SHARED_POOL "{'pool_create': {'pool': {'name': 'nfs', 'type': 'dir', 'target': '/nas', 'shared': true}}}"

static void test_move_does_not_delete_former_disks_of_promotion(void **state)
{
	static const char move[] = "{'volume_move': {'pool': 'ssd', 'name': 'db1', 'to': 'nfs'}}";
	struct fixture *f = *state;

	fixture_ok(f, SHARED_POOL);
	stops(f, "destroy");
	fixture_ok(f, REPLICATION_PROMOTE);
	fixture_refused(f, STATUS(CONSTRAINT), "would delete its former disks on hostA", move);
	fixture_ok(f, "{'replication_delete': {'domain': 'db1', 'force': true}}");
	fixture_ok(f, move);
}

static void test_promotion_is_not_undone_while_disk_is_exported(void **state)
{
	struct fixture *f = *state;

	stops(f, "destroy");
	fixture_ok(f, REPLICATION_PROMOTE);
	fixture_ok(f, "{'volume_export': {'pool': 'ssd', 'name': 'db1', 'host': 'hostC', 'file': {'path': '/srv/a', "
		      "'format': 'raw'}}}");
	fixture_refused(f, STATUS(RETRY), "a task works on its disks", PROMOTE(", 'undo': true, 'force': true"));
}

static void test_saved_memory_is_not_resumed_after_loss_of_disk(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, SHARED_POOL);
	fixture_ok(f, "{'domain_save': {'domain': 'db1', 'pool': 'nfs'}}");
	fixture_okf(f, "{'image_report': {'task_id': %u, 'host': 'hostA', 'ok': true}}", (unsigned)db1(f)->task_id);
	fixture_ok(f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	assert_int_equal(f->m.state->images[0]->state, GANTRY__IMAGE_STATE__IMAGE_STATE_READY);
	dies(f, "hostA");
	fixture_ok(f, HOST_REMOVE("'name': 'hostA', 'node_id': 1, 'lost': true"));
	assert_int_equal(f->m.state->images[0]->state, GANTRY__IMAGE_STATE__IMAGE_STATE_USED);
}

static void add_volume(struct fixture *f, const char *pool, const char *name, const char *host)
{
	fixture_okf(f,
		    "{'volume_create': {'volume': {'pool': '%s', 'name': '%s', 'format': 'qcow2', 'size_bytes': "
		    "1048576, 'host': '%s'}}}",
		    pool, name, host);
	work(f, host, NULL);
}

/* Migrates db1 to hostB with its disks, up to the switch. Returns the task. */
static unsigned switch_to_disks_on_host_b(struct fixture *f)
{
	unsigned task;

	fixture_ok(f, "{'migrate_start': {'domain': 'db1', 'destination': 'hostB', 'options': {'storage': 'ssd'}}}");
	task = (unsigned)f->result->task_id;
	work(f, "hostB", NULL);
	fixture_okf(f, "{'migrate_commit': {'task_id': %u, 'generation': %u}}", task, (unsigned)db1(f)->generation + 1);
	return task;
}

static void test_storage_migration_gives_namesakes_different_volumes(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, SHARED_POOL);
	add_volume(f, "nfs", "db1", "hostA");
	fixture_ok(f, "{'domain_change': {'domain': 'db1', 'attach_disk': {'vdev': 'xvdb', 'pool': 'nfs', 'volume': "
		      "'db1'}}}");
	fixture_okf(f, "{'domain_changed': {'task_id': %u, 'host': 'hostA', 'ok': true}}", (unsigned)db1(f)->task_id);
	switch_to_disks_on_host_b(f);
	assert_string_equal(db1(f)->spec->disks[0]->volume, "db1.1");
	assert_string_equal(db1(f)->spec->disks[1]->volume, "db1.1.1");
}

static void test_storage_migration_keeps_source_if_destination_dies_after_switch(void **state)
{
	struct fixture *f = *state;

	switch_to_disks_on_host_b(f);
	dies(f, "hostB");
	assert_string_equal(work(f, "hostA", NULL), "");
	assert_true(has_event(f, "volume-remains", "ssd/db1 is kept"));
	fixture_ok(f, "{'volume_delete': {'pool': 'ssd', 'name': 'db1'}}");
}

static void test_local_volume_of_other_host_is_not_hot_plugged(void **state)
{
	struct fixture *f = *state;

	add_volume(f, "ssd", "data", "hostB");
	fixture_refused(f, STATUS(CONSTRAINT), "only on hostB",
			"{'domain_change': {'domain': 'db1', 'attach_disk': {'vdev': 'xvdb', 'pool': 'ssd', 'volume': "
			"'data'}}}");
}

static void check_pending_disk_is_discarded(struct fixture *f, bool lost, const char *expected)
{
	add_volume(f, "ssd", "data", "hostA");
	assert_int_equal(fixture_edit_second_disk(f, "db1", "ssd", "data"), 0);
	fixture_okf(f, "{'task_done': {'task_id': %u}}", switch_to_disks_on_host_b(f));
	work(f, "hostA", NULL);
	if (lost) {
		dies(f, "hostA");
		fixture_ok(f, HOST_REMOVE("'name': 'hostA', 'node_id': 1, 'lost': true"));
	}
	stops(f, "shutdown");
	assert_true(has_event(f, "domain-edited", expected));
	assert_int_equal(db1(f)->spec->n_disks, 1);
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
}

static void test_pending_disk_is_discarded_if_domain_has_left_its_host(void **state)
{
	check_pending_disk_is_discarded(*state, false, "no host would have all its volumes");
}

static void test_pending_disk_is_discarded_if_it_was_lost(void **state)
{
	check_pending_disk_is_discarded(*state, true, "'ssd/data' no longer exists");
}

static void test_disk_can_be_edited_away_while_failover_waits_for_it(void **state)
{
	struct fixture *f = *state;

	stops(f, "shutdown");
	add_volume(f, "ssd", "log", "hostA");
	set_second_disk(f, "ssd");
	fixture_ok(f, "{'domain_start': {'domain': 'db1'}}");
	fixture_ok(f, PLACE("hostA", 2));
	runs(f);
	dies(f, "hostA");
	assert_int_not_equal(db1(f)->task_id, 0);
	set_second_disk(f, NULL);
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
		cmocka_unit_test_setup_teardown(test_target_change_deletes_former_replica, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_replication_never_deletes_preexisting_file, start, end),
		cmocka_unit_test_setup_teardown(test_failed_creation_of_replica_is_retried, start, end),
		cmocka_unit_test_setup_teardown(test_partial_replica_is_deleted_before_its_creation_is_retried, start,
						end),
		cmocka_unit_test_setup_teardown(test_replaced_replica_is_never_used_and_is_rebuilt, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_replica_that_is_put_back_is_used_again, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_round_dated_in_future_does_not_void_rpo, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_replica_of_unknown_age_is_not_promoted_automatically,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_loss_of_earlier_end_does_not_count_for_next_run, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_stale_replica_is_a_condition_until_next_round_or_deletion,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_shutdown_makes_final_round_and_destroy_does_not, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_host_that_has_rebooted_sends_no_final_round, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_replica_of_stopped_domain_is_protected_while_its_host_is_online,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_former_disks_are_protected_until_promoted_replica_has_run,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_resize_keeps_complete_replica, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_attach_keeps_complete_replica_of_other_disks, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_attaching_shared_disk_keeps_complete_replica, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_deleting_volume_of_stopped_domains_replica_needs_force,
						start_detached, end),
		cmocka_unit_test_setup_teardown(test_replica_of_detached_volume_stays_until_volume_is_deleted,
						start_detached, end),
		cmocka_unit_test_setup_teardown(test_volume_that_is_attached_again_gets_new_replica, start_detached,
						end),
		cmocka_unit_test_setup_teardown(test_detached_volume_is_replicated_for_its_next_domain, start_detached,
						end),
		cmocka_unit_test_setup_teardown(test_undone_promotion_restores_volume_size, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_former_disks_grow_once_promoted_replica_runs, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_undone_promotion_outdates_backup_of_stopped_domain,
						start_replicated, end),
		cmocka_unit_test_setup_teardown(test_forgetting_volume_leaves_its_replica, start_detached, end),
		cmocka_unit_test_setup_teardown(test_promotion_and_host_removal_leave_replica_of_detached_volume,
						start_detached, end),
		cmocka_unit_test_setup_teardown(test_what_if_reports_replica_age, start_replicated, end),
		cmocka_unit_test_setup_teardown(test_move_does_not_delete_former_disks_of_promotion, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_promotion_is_not_undone_while_disk_is_exported, start_replicated,
						end),
		cmocka_unit_test_setup_teardown(test_saved_memory_is_not_resumed_after_loss_of_disk, start, end),
		cmocka_unit_test_setup_teardown(test_storage_migration_gives_namesakes_different_volumes, start, end),
		cmocka_unit_test_setup_teardown(test_storage_migration_keeps_source_if_destination_dies_after_switch,
						start, end),
		cmocka_unit_test_setup_teardown(test_local_volume_of_other_host_is_not_hot_plugged, start, end),
		cmocka_unit_test_setup_teardown(test_pending_disk_is_discarded_if_domain_has_left_its_host, start, end),
		cmocka_unit_test_setup_teardown(test_pending_disk_is_discarded_if_it_was_lost, start, end),
		cmocka_unit_test_setup_teardown(test_disk_can_be_edited_away_while_failover_waits_for_it, start, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
