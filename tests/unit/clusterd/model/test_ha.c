/* HA settings of users, the goals that follow from them, and predictions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/whatif.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define UUID(n) "00000000-0000-4000-8000-00000000000" #n
#define WEB_UUID "00000000-0000-4000-8000-000000000001"
#define GIB (1ull << 30)

static int apply(struct fixture *f, const char *text)
{
	json_t *json = fixture_json(text);
	int status = fixture_apply_json(f, json);

	json_decref(json);
	return status;
}

static void refused(struct fixture *f, int status, const char *expected, const char *text)
{
	assert_int_equal(apply(f, text), status);
	if (!strstr(f->result->text, expected))
		fail_msg("'%s' is not in: %s", expected, f->result->text);
}

static void add_host(struct fixture *f, unsigned id, const char *name, const char *fence)
{
	char text[512];

	snprintf(text, sizeof(text),
		 id == 1 ? "{\"cluster_init\":{\"name\":\"test\",\"uuid\":\"11111111-2222-4333-8444-555555555555\","
			   "\"host\":{\"node_id\":%u,\"name\":\"%s\",\"address\":\"10.79.0.%u\"}}}"
			 : "{\"host_add\":{\"host\":{\"node_id\":%u,\"name\":\"%s\",\"address\":\"10.79.0.%u\"}}}",
		 id, name, id);
	assert_int_equal(apply(f, text), 0);
	snprintf(text, sizeof(text), "{\"host_state\":{\"name\":\"%s\",\"state\":\"online\",\"incarnation\":1}}", name);
	assert_int_equal(apply(f, text), 0);
	snprintf(text, sizeof(text),
		 "{\"host_info\":{\"host\":{\"name\":\"%s\",\"memory_bytes\":8589934592,\"cpus\":4,\"accel\":\"tcg\","
		 "\"agent_connected\":true}}}",
		 name);
	assert_int_equal(apply(f, text), 0);
	snprintf(text, sizeof(text), "{\"fence_set\":{\"host\":\"%s\",\"devices\":[%s]}}", name, fence);
	assert_int_equal(apply(f, text), 0);
}

static void add_domain(struct fixture *f, unsigned n, const char *name, unsigned gib, const char *host, bool no_ha)
{
	char text[512];

	snprintf(text, sizeof(text),
		 "{\"domain_create\":{\"spec\":{\"name\":\"%s\",\"uuid\":\"00000000-0000-4000-8000-00000000000%u\","
		 "\"memory_bytes\":%llu,\"vcpus\":1},\"start\":true,\"host\":\"%s\",\"no_ha\":%s}}",
		 name, n, gib * GIB, host, no_ha ? "true" : "false");
	assert_int_equal(apply(f, text), 0);
	snprintf(text, sizeof(text),
		 "{\"domain_place\":{\"uuid\":\"00000000-0000-4000-8000-00000000000%u\",\"host\":\"%s\",\"generation\":"
		 "1}}",
		 n, host);
	assert_int_equal(apply(f, text), 0);
	snprintf(text, sizeof(text),
		 "{\"domain_report\":{\"uuid\":\"00000000-0000-4000-8000-00000000000%u\",\"host\":\"%s\","
		 "\"generation\":1,\"state\":\"running\"}}",
		 n, host);
	assert_int_equal(apply(f, text), 0);
}

static void three(struct fixture *f)
{
	fixture_start(f);
	add_host(f, 1, "hostA", "{\"agent\":\"fence_lab\",\"level\":1}");
	add_host(f, 2, "hostB", "{\"agent\":\"fence_lab\",\"level\":1}");
	add_host(f, 3, "hostC", "");
}

/* ---- the self-fence ------------------------------------------------------------- */

/* hostC's agent has a watchdog, and has seen the goals of this index. */
static void report_watchdog(struct fixture *f, uint64_t goals_index)
{
	char text[256];

	snprintf(text, sizeof(text),
		 "{\"host_info\":{\"host\":{\"name\":\"hostC\",\"memory_bytes\":8589934592,\"cpus\":4,"
		 "\"agent_connected\":true,\"watchdog\":\"/dev/watchdog\",\"goals_index\":%llu}}}",
		 (unsigned long long)goals_index);
	assert_int_equal(apply(f, text), 0);
}

static bool goals_use_watchdog(struct fixture *f, const char *host)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, 1);
	bool used = !goals->self_fence || !goals->self_fence->watchdog_unused;

	gantry__agent_goals__free_unpacked(goals, NULL);
	return used;
}

#define WATCHDOG_LEVEL "{\"fence_set\":{\"host\":\"hostC\",\"devices\":[{\"agent\":\"watchdog\",\"level\":1}]}}"

static void test_host_fences_itself_only_if_a_timeout_can_confirm_its_death(void **state)
{
	struct fixture f;

	fixture_start(&f);
	add_host(&f, 1, "hostA", "");
	add_host(&f, 3, "hostC", "");
	add_domain(&f, 1, "web1", 1, "hostC", false);
	report_watchdog(&f, 0);
	fixture_refused(&f, STATUS(BAD_DATA), "at most 3600 s",
			"{'fence_set': {'host': 'hostC', 'devices': [{'agent': 'fence_x', 'timeout_s': 3601}]}}");
	assert_int_equal(apply(&f, WATCHDOG_LEVEL), 0);
	assert_false(goals_use_watchdog(&f, "hostC"));
	assert_false(model_stops_on_quorum_loss(&f.m, model_domain(&f.m, "web1"), false));
	add_host(&f, 2, "hostB", "");
	assert_true(goals_use_watchdog(&f, "hostC"));
	assert_true(model_stops_on_quorum_loss(&f.m, model_domain(&f.m, "web1"), false));
	assert_false(model_stops_on_quorum_loss(&f.m, model_domain(&f.m, "web1"), true));
	assert_int_equal(apply(&f, "{\"fence_set\":{\"host\":\"hostC\"}}"), 0);
	assert_false(goals_use_watchdog(&f, "hostC"));
	assert_false(model_stops_on_quorum_loss(&f.m, model_domain(&f.m, "web1"), false));
	/* A leader of release 1.0 may count a timeout without a warning. */
	f.m.state->format = LEVEL_1_0;
	assert_true(goals_use_watchdog(&f, "hostC"));
	f.m.state->format = LEVEL_1_1;
	assert_int_equal(apply(&f, "{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"isolation\":\"stop\"}}}"), 0);
	assert_true(model_stops_on_quorum_loss(&f.m, model_domain(&f.m, "web1"), true));
	assert_int_equal(apply(&f, "{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"isolation\":\"leave\"}}}"), 0);
	fixture_end(&f);
}

static void test_timeout_counts_only_after_agent_has_seen_its_level_and_the_voters(void **state)
{
	struct fixture f;
	uint64_t seen;

	three(&f);
	report_watchdog(&f, 0);
	assert_int_equal(apply(&f, WATCHDOG_LEVEL), 0);
	assert_true(model_host(&f.m, "hostC")->unguarded);
	seen = f.m.state->applied_index;
	report_watchdog(&f, seen);
	assert_false(model_host(&f.m, "hostC")->unguarded);
	add_host(&f, 4, "hostD", "");
	assert_true(model_host(&f.m, "hostC")->unguarded);
	assert_false(model_host(&f.m, "hostB")->unguarded);
	report_watchdog(&f, seen); /* it was on its way */
	assert_true(model_host(&f.m, "hostC")->unguarded);
	report_watchdog(&f, f.m.state->applied_index);
	assert_false(model_host(&f.m, "hostC")->unguarded);
	fixture_end(&f);
}

/* ---- policies ------------------------------------------------------------------ */

static void test_invalid_ha_policy_is_rejected_with_reason(void **state)
{
	struct fixture f;

	three(&f);
	add_domain(&f, 1, "web1", 1, "hostA", false);
	refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no domain 'web9'",
		"{\"ha_set\":{\"domain\":\"web9\",\"policy\":{}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "priority 256",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"priority\":256}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "order",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"order\":1001}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "restarts",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"restarts\":101}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "at most 86400",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"delay_s\":86401}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "hung after 15 s",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"hung_s\":14}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "address",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"ready_by\":\"port\",\"ready_port\":80}}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "1 to 65535",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"ready_by\":\"port\",\"ready_port\":65536,\"ready_"
		"address\":\"10.80.0.1\"}}}");
	/* It writes nothing that is leased, which release 1.0 requires. */
	f.m.state->format = LEVEL_1_0;
	refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "lease",
		"{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"isolation\":\"leave\"}}}");
	assert_int_equal(model_domain(&f.m, "web1")->policy->priority, 100);
	assert_int_equal(apply(&f, "{\"ha_set\":{\"domain\":\"web1\",\"policy\":{\"priority\":7,\"order\":2}}}"), 0);
	assert_int_equal(model_domain(&f.m, "web1")->policy->priority, 7);
	fixture_end(&f);
}

static void test_disarming_ha_requires_time_limit(void **state)
{
	struct fixture f;

	three(&f);
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "at most 24 hours", "{\"ha_arm\":{\"armed\":false}}");
	refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "at most 24 hours",
		"{\"ha_arm\":{\"armed\":false,\"for_ms\":864000000}}");
	fixture_end(&f);
}

static void test_ha_state_names_user_who_disarmed_it(void **state)
{
	struct fixture f;

	three(&f);
	fixture_ok(&f, "{'by': {'user': 'anna', 'host': 'hostB'}, 'ha_arm': {'for_ms': 60000, 'reason': 'cables'}}");
	assert_string_equal(f.m.state->ha->reason, "cables, by anna on hostB");
	assert_null(strstr(f.m.state->events[f.m.state->n_events - 1]->text, "anna"));
	fixture_end(&f);
}

static const Gantry__DomainGoal *goal_of(const Gantry__AgentGoals *goals, const char *uuid)
{
	for (size_t i = 0; i < goals->n_domains; i++)
		if (!strcmp(goals->domains[i]->spec->uuid, uuid))
			return goals->domains[i];
	return NULL;
}

static void test_agents_receive_evictions_and_ha_disarm_state(void **state)
{
	Gantry__AgentGoals *goals;
	uint64_t life;
	struct fixture f;

	three(&f);
	add_domain(&f, 1, "web1", 1, "hostA", false);
	goals = model_build_agent_goals(&f.m, "hostA", 1, 1);
	assert_true(goal_of(goals, UUID(1))->ha);
	assert_int_equal(goal_of(goals, UUID(1))->policy->priority, 100);
	life = goals->life;
	gantry__agent_goals__free_unpacked(goals, NULL);

	assert_int_equal(apply(&f, "{\"ha_arm\":{\"armed\":false,\"for_ms\":600000}}"), 0);
	goals = model_build_agent_goals(&f.m, "hostA", 1, 1);
	assert_true(goals->disarmed && !goal_of(goals, UUID(1))->ha);
	gantry__agent_goals__free_unpacked(goals, NULL);

	assert_int_equal(apply(&f, "{\"ha_arm\":{\"armed\":true}}"), 0);
	assert_true(model_host(&f.m, "hostA")->unguarded);
	goals = model_build_agent_goals(&f.m, "hostA", 1, 1);
	assert_true(goal_of(goals, UUID(1))->ha && goals->life > life);
	gantry__agent_goals__free_unpacked(goals, NULL);

	refused(&f, GANTRY__STATUS__STATUS_RETRY, "not to be ended",
		"{\"domain_evict\":{\"uuid\":\"" UUID(1) "\",\"host\":\"hostB\",\"generation\":1,\"reason\":\"x\"}}");
	assert_int_equal(apply(&f, "{\"domain_evict\":{\"uuid\":\"" UUID(
					   1) "\",\"host\":\"hostA\",\"generation\":1,\"reason\":\"x\"}}"),
			 0);
	goals = model_build_agent_goals(&f.m, "hostA", 1, 1);
	assert_int_equal(goal_of(goals, UUID(1))->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED);
	assert_string_equal(goal_of(goals, UUID(1))->stop_how, "destroy");
	gantry__agent_goals__free_unpacked(goals, NULL);
	/* The user's own wish goes before. */
	assert_int_equal(apply(&f, "{\"domain_goal\":{\"domain\":\"web1\",\"goal\":\"stopped\",\"how\":\"shutdown\"}}"),
			 0);
	assert_int_equal(apply(&f, "{\"domain_report\":{\"uuid\":\"" UUID(
					   1) "\",\"host\":\"hostA\",\"generation\":1,\"state\":\"stopped\"}}"),
			 0);
	assert_int_equal(model_domain(&f.m, "web1")->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	fixture_end(&f);
}

/* ---- what if --------------------------------------------------------------------- */

static const Gantry__PlanMove *move_of(const Gantry__CtlPlan *plan, const char *domain)
{
	for (size_t i = 0; i < plan->n_moves; i++)
		if (!strcmp(plan->moves[i]->domain, domain))
			return plan->moves[i];
	return NULL;
}

static void test_what_if_predicts_domain_restart_if_post_copy_source_fails(void **state)
{
	char *source[] = {(char *)"hostA"};
	struct err err = {0};
	Gantry__CtlPlan *plan;
	struct fixture f;

	three(&f);
	add_domain(&f, 1, "web", 1, "hostA", false);
	assert_int_equal(apply(&f, "{\"migrate_start\":{\"domain\":\"web\",\"destination\":\"hostB\"}}"), 0);
	assert_int_equal(apply(&f, "{\"migrate_commit\":{\"task_id\":2,\"generation\":2,\"post_copy\":true}}"), 0);
	assert_int_equal(whatif_fail_hosts(&f.m, source, 1, &plan, &err), 0);
	/* It runs on hostB, but not without hostA: started again, wherever. */
	assert_non_null(move_of(plan, "web"));
	assert_string_equal(move_of(plan, "web")->from, "hostB");
	assert_string_not_equal(move_of(plan, "web")->to, "");
	gantry__ctl_plan__free_unpacked(plan, NULL);
	fixture_end(&f);
}

static void test_what_if_shows_moves_and_changes_nothing(void **state)
{
	char *one[] = {(char *)"hostA"}, *two[] = {(char *)"hostA", (char *)"hostC"}, *nobody[] = {(char *)"hostX"};
	struct buf before = {0}, after = {0};
	struct err err = {0};
	Gantry__CtlPlan *plan;
	struct fixture f;

	three(&f);
	add_domain(&f, 1, "big", 5, "hostA", false);
	add_domain(&f, 2, "fill", 4, "hostB", false);
	add_domain(&f, 3, "cheap", 4, "hostC", false);
	add_domain(&f, 4, "alone", 1, "hostA", true);
	assert_int_equal(apply(&f, "{\"ha_set\":{\"domain\":\"cheap\",\"policy\":{\"priority\":5,\"preemptible\":true,"
				   "\"restarts\":3,\"ready_s\":120}}}"),
			 0);
	model_serialize(&f.m, &before);

	assert_int_equal(whatif_fail_hosts(&f.m, one, 1, &plan, &err), 0);
	assert_true(plan->quorate);
	assert_int_equal(plan->n_notes, 0);
	assert_string_equal(move_of(plan, "big")->to, "hostC");
	assert_non_null(strstr(move_of(plan, "big")->reason, "capacity"));
	assert_string_equal(move_of(plan, "cheap")->from, "hostC"); /* is preempted, and fits beside fill */
	assert_string_equal(move_of(plan, "cheap")->to, "hostB");
	assert_string_equal(move_of(plan, "alone")->to, "");
	assert_non_null(strstr(move_of(plan, "alone")->reason, "not HA"));
	assert_null(move_of(plan, "fill"));
	gantry__ctl_plan__free_unpacked(plan, NULL);

	assert_int_equal(whatif_fail_hosts(&f.m, two, 2, &plan, &err), 0);
	assert_false(plan->quorate);
	assert_non_null(strstr(plan->quorum_text, "1 of 3"));
	assert_int_equal(plan->n_notes, 2); /* no fence device; too many at once */
	assert_string_equal(move_of(plan, "big")->to, "");
	/* hostB loses the quorum, and keeps its domain unless that is to be stopped then. */
	assert_null(move_of(plan, "fill"));
	gantry__ctl_plan__free_unpacked(plan, NULL);
	model_domain(&f.m, "fill")->policy->isolation = GANTRY__ISOLATION__ISOLATION_STOP;
	assert_int_equal(whatif_fail_hosts(&f.m, two, 2, &plan, &err), 0);
	model_domain(&f.m, "fill")->policy->isolation = GANTRY__ISOLATION__ISOLATION_DEFAULT;
	assert_string_equal(move_of(plan, "fill")->from, "hostB");
	assert_string_equal(move_of(plan, "fill")->reason, "hostB loses the quorum, and stops the domain after 20 s");
	assert_int_equal(move_of(plan, "fill")->outcome, GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_NO_QUORUM);
	assert_int_equal(plan->n_moves, 4);
	gantry__ctl_plan__free_unpacked(plan, NULL);

	assert_true(whatif_fail_hosts(&f.m, nobody, 1, &plan, &err) < 0);
	assert_non_null(strstr(err.text, "hostX"));
	model_serialize(&f.m, &after);
	assert_int_equal(before.len, after.len);
	assert_memory_equal(before.data, after.data, after.len);
	buf_free(&before);
	buf_free(&after);
	fixture_end(&f);
}

static void crash_on(struct fixture *f, const char *host, unsigned generation)
{
	char text[512];

	snprintf(text, sizeof(text),
		 "{\"domain_report\":{\"uuid\":\"" UUID(
			 1) "\",\"host\":\"%s\",\"generation\":%u,\"state\":\"crashed\"}}",
		 host, generation);
	assert_int_equal(apply(f, text), 0);
	snprintf(text, sizeof(text), "{\"domain_place\":{\"uuid\":\"" UUID(1) "\",\"host\":\"%s\",\"generation\":%u}}",
		 host, generation + 1);
	assert_int_equal(apply(f, text), 0);
}

/* It pauses after each further crash: for some time, not for ever. */
static void test_what_if_places_crashed_domain_in_restart_backoff(void **state)
{
	char *one[] = {(char *)"hostA"};
	struct err err = {0};
	Gantry__CtlPlan *plan;
	struct fixture f;

	three(&f);
	add_domain(&f, 1, "web", 1, "hostA", false);
	crash_on(&f, "hostA", 1);
	crash_on(&f, "hostA", 2);
	assert_int_equal(model_domain(&f.m, "web")->restart_failures, 2);
	assert_int_equal(whatif_fail_hosts(&f.m, one, 1, &plan, &err), 0);
	assert_string_equal(move_of(plan, "web")->to, "hostB");
	gantry__ctl_plan__free_unpacked(plan, NULL);
	fixture_end(&f);
}

/* `db` comes before `web` in the start order, and after it by priority. Both run on hostA, which fails. */
static void check_start_order_does_not_prevent_restart(unsigned db_gib, unsigned delay_s, bool db_restarts)
{
	char *one[] = {(char *)"hostA"};
	struct err err = {0};
	Gantry__CtlPlan *plan;
	struct fixture f;

	three(&f);
	add_domain(&f, 1, "db", db_gib, "hostA", false);
	add_domain(&f, 2, "web", 1, "hostA", false);
	add_domain(&f, 3, "b", 4, "hostB", false);
	add_domain(&f, 4, "c", 4, "hostC", false);
	fixture_okf(
		&f,
		"{'ha_set': {'domain': 'db', 'policy': {'order': 1, 'delay_s': %u, 'priority': 1, 'ready_s': 120}}}",
		delay_s);
	fixture_ok(&f, "{'ha_set': {'domain': 'web', 'policy': {'order': 2, 'priority': 200, 'ready_s': 120}}}");
	assert_int_equal(whatif_fail_hosts(&f.m, one, 1, &plan, &err), 0);
	assert_int_equal(*move_of(plan, "db")->to != '\0', db_restarts);
	assert_string_not_equal(move_of(plan, "web")->to, "");
	gantry__ctl_plan__free_unpacked(plan, NULL);
	fixture_end(&f);
}

static void test_what_if_restarts_domain_whose_predecessor_finds_no_host(void **state)
{
	check_start_order_does_not_prevent_restart(5, 0, false);
}

static void test_what_if_restarts_domain_whose_predecessor_has_a_long_delay(void **state)
{
	check_start_order_does_not_prevent_restart(1, 3600, true);
}

static void test_stop_acknowledges_crash_and_quarantine(void **state)
{
	struct fixture f;
	Gantry__Domain *d;

	three(&f);
	add_domain(&f, 1, "web", 1, "hostA", false);
	d = model_domain(&f.m, "web");
	d->ha = false;
	fixture_ok(&f,
		   "{'domain_report': {'uuid': '" UUID(1) "', 'host': 'hostA', 'generation': 1, 'state': 'crashed'}}");
	assert_int_equal(d->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED);
	d->quarantined = true;
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	assert_int_equal(d->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	assert_false(d->quarantined);
	fixture_end(&f);
}

/* That waits for the confirmation that its host is off, and is nothing that another host's failure does. */
static void test_what_if_skips_destroyed_domain_on_lost_host(void **state)
{
	char *one[] = {(char *)"hostC"};
	struct err err = {0};
	Gantry__CtlPlan *plan;
	struct fixture f;

	three(&f);
	add_host(&f, 4, "hostD", "");
	add_domain(&f, 1, "web", 1, "hostC", false);
	add_domain(&f, 2, "old", 1, "hostB", false);
	assert_int_equal(apply(&f, "{\"host_state\":{\"name\":\"hostB\",\"state\":\"lost\",\"incarnation\":1}}"), 0);
	assert_int_equal(apply(&f, "{\"host_state\":{\"name\":\"hostB\",\"state\":\"fencing\",\"incarnation\":1}}"), 0);
	assert_int_equal(apply(&f, "{\"domain_goal\":{\"domain\":\"old\",\"goal\":\"stopped\",\"how\":\"destroy\"}}"),
			 0);
	assert_int_equal(whatif_fail_hosts(&f.m, one, 1, &plan, &err), 0);
	assert_null(move_of(plan, "old"));
	gantry__ctl_plan__free_unpacked(plan, NULL);
	fixture_end(&f);
}

static void test_guest_gets_post_copy_only_on_request(void **state)
{
	static const struct {
		const char *pages, *requested;
		Gantry__PostCopy wanted;
	} rows[] = {
		{"2m", "auto", GANTRY__POST_COPY__POST_COPY_NEVER},
		{"1g", "auto", GANTRY__POST_COPY__POST_COPY_NEVER},
		{"1g", "allow", GANTRY__POST_COPY__POST_COPY_ALLOW},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct fixture f;
		char text[512];

		three(&f);
		for (size_t k = 0; k < f.m.state->n_hosts; k++) {
			f.m.state->hosts[k]->huge_2m_bytes = f.m.state->hosts[k]->huge_1g_bytes = 4 * GIB;
			pb_set_string(&f.m.state->hosts[k]->accel, "kvm");
		}
		snprintf(text, sizeof(text),
			 "{'domain_create': {'start': true, 'spec': {'name': 'web', 'uuid': '%s', "
			 "'memory_bytes': 1073741824, 'vcpus': 1, 'huge_pages': '%s'}}}",
			 WEB_UUID, rows[i].pages);
		fixture_ok(&f, text);
		fixture_ok(&f, "{'domain_place': {'uuid': '" WEB_UUID "', 'host': 'hostA', 'generation': 1}}");
		fixture_ok(&f, "{'domain_report': {'uuid': '" WEB_UUID "', 'host': 'hostA', 'generation': 1, "
			       "'state': 'running'}}");
		snprintf(text, sizeof(text),
			 "{'migrate_start': {'domain': 'web', 'destination': 'hostB', 'options': {'post_copy': '%s'}}}",
			 rows[i].requested);
		fixture_ok(&f, text);
		assert_int_equal(model_task(&f.m, f.result->task_id)->options->post_copy, rows[i].wanted);
		fixture_end(&f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_invalid_ha_policy_is_rejected_with_reason),
		cmocka_unit_test(test_host_fences_itself_only_if_a_timeout_can_confirm_its_death),
		cmocka_unit_test(test_timeout_counts_only_after_agent_has_seen_its_level_and_the_voters),
		cmocka_unit_test(test_disarming_ha_requires_time_limit),
		cmocka_unit_test(test_ha_state_names_user_who_disarmed_it),
		cmocka_unit_test(test_agents_receive_evictions_and_ha_disarm_state),
		cmocka_unit_test(test_what_if_places_crashed_domain_in_restart_backoff),
		cmocka_unit_test(test_what_if_restarts_domain_whose_predecessor_finds_no_host),
		cmocka_unit_test(test_what_if_restarts_domain_whose_predecessor_has_a_long_delay),
		cmocka_unit_test(test_stop_acknowledges_crash_and_quarantine),
		cmocka_unit_test(test_what_if_skips_destroyed_domain_on_lost_host),
		cmocka_unit_test(test_what_if_predicts_domain_restart_if_post_copy_source_fails),
		cmocka_unit_test(test_guest_gets_post_copy_only_on_request),
		cmocka_unit_test(test_what_if_shows_moves_and_changes_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
