/* Which events are counted, which stay distinct, and which are dropped. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

static struct fixture f;
static uint64_t now_ms;
static size_t n_before;

static int setup(void **state)
{
	fixture_start(&f);
	fixture_three_hosts(&f);
	now_ms = f.m.state->events[f.m.state->n_events - 1]->time_ms;
	n_before = f.m.state->n_events;
	return 0;
}

static int teardown(void **state)
{
	fixture_end(&f);
	return 0;
}

/* One event a second. more: further fields of the command. */
static void note(const char *subject, const char *kind, const char *text, const char *more)
{
	_cleanup_free_ char *command =
		str_printf("{%s'time_ms': %llu, 'event_record': {'subject': '%s', 'kind': '%s', 'text': '%s'}}", more,
			   (unsigned long long)(now_ms += 1000), subject, kind, text);

	fixture_ok(&f, command);
}

/* Each letter is an event of web1. */
static void notes(const char *kind, const char *letters, const char *more)
{
	for (; *letters; letters++)
		note("domain web1", kind, (char[]){*letters, '\0'}, more);
}

/* The texts of the new events, each with its count. */
static void assert_history(const char *wanted)
{
	struct buf text = {0};

	for (size_t i = n_before; i < f.m.state->n_events; i++)
		buf_printf(&text, "%s%.0u", f.m.state->events[i]->text, f.m.state->events[i]->count);
	assert_string_equal(buf_str(&text), wanted);
	buf_free(&text);
}

static void test_repeated_event_is_counted_with_first_and_last_time(void **state)
{
	uint64_t first_id = f.m.state->next_event_id + 1, first_ms = now_ms + 2000;
	const Gantry__Event *e;

	notes("note", "aaa", "");
	note("domain web2", "note", "a", "");
	notes("note", "a", "");
	assert_history("aaa3");
	e = f.m.state->events[n_before + 2];
	assert_true(e->first_id == first_id && e->id == first_id + 3);
	assert_true(e->first_time_ms == first_ms && e->time_ms == now_ms);
}

static void test_alternating_events_are_counted_and_the_newest_comes_last(void **state)
{
	for (int i = 0; i < 1500; i++)
		notes("note", "ab", "");
	notes("note", "a", "");
	assert_history("abb1499a1500");
}

static void test_second_occurrences_and_longer_sequences_stay_distinct(void **state)
{
	notes("note", "abablfdolfdolfdo", "");
	assert_history("abablfdolfdolfdo");
}

static void test_migrations_and_requests_of_users_are_not_counted(void **state)
{
	notes("migration-failed", "ababab", "");
	notes("note", "ccc", "'by': {'user': 'root'}, ");
	assert_history("abababccc");
}

static void test_event_after_a_quiet_hour_is_new(void **state)
{
	notes("note", "aa", "");
	now_ms += 3600000;
	notes("note", "a", "");
	assert_history("aaa");
}

static void test_flapping_object_displaces_only_its_own_events(void **state)
{
	for (int i = 0; i < LIMIT_EVENTS_KEPT; i++)
		notes("note", "abc", "");
	assert_int_equal(f.m.state->n_events, n_before + LIMIT_SUBJECT_EVENTS);
	assert_int_equal(f.m.state->events[0]->id, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static const char *newest_text(void)
{
	return f.m.state->events[f.m.state->n_events - 1]->text;
}

static void test_grant_names_its_scope(void **state)
{
	static const char *const rows[][2] = {
		{"'user': 'otto', 'grant': {'role': 'admin'}", "user otto has the role admin on the whole cluster"},
		{"'user': 'otto', 'grant': {'role': 'admin', 'label': 'tier=web'}",
		 "user otto has the role admin on domains with the label tier=web"},
		{"'group': 'ops', 'domain': 'vm1', 'grant': {'role': 'viewer'}",
		 "group ops has the role viewer on domain vm1; its members get it at their next login"},
		{"'group': 'ops', 'domain': 'vm1', 'grant': {'role': 'viewer'}, 'take': true",
		 "group ops no longer has the role viewer on domain vm1"},
	};

	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_ok(&f, "{'user_set': {'name': 'otto', 'is_new': true}}");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		fixture_okf(&f, "{'grant_set': {%s}}", rows[i][0]);
		assert_string_equal(f.result->text, rows[i][1]);
		assert_string_equal(newest_text(), rows[i][1]);
	}
}

static void test_logout_is_not_logged_as_revoked_token(void **state)
{
	fixture_ok(&f, "{'user_set': {'name': 'otto', 'is_new': true}}");
	fixture_okf(&f,
		    "{'token_create': {'token': {'name': 's', 'user': 'otto', 'session': true, 'hash': '%064d'}, "
		    "'valid_ms': 50000}}",
		    1);
	fixture_ok(&f, "{'token_delete': {'name': 's'}}");
	assert_string_equal(newest_text(), "user otto was added");
}

static void test_edit_is_logged_with_the_keys_that_users_write(void **state)
{
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_ok(&f, "{'domain_edit': {'domain': 'vm1', 'seen': {'memory_bytes': 1073741824}, 'spec': "
		       "{'memory_bytes': 536870912}}}");
	assert_string_equal(newest_text(), "vm1 is changed: at its next start: memory");
}

static void test_delete_of_running_domain_recommends_shutdown(void **state)
{
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_refused(&f, STATUS(CONSTRAINT), "'clusterctl shutdown vm1'", "{'domain_undefine': {'domain': 'vm1'}}");
}

/* Returns the command that follows from a report of hostD's agent. Owner: caller. */
static Gantry__Command *host_report(uint64_t goals_index)
{
	Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
	Gantry__Host host = GANTRY__HOST__INIT;
	_cleanup_free_ Gantry__Command **commands = NULL;
	size_t n;

	host.memory_bytes = 1 << 30;
	report.host = &host;
	report.goals_index = goals_index;
	model_commands_from_agent_report(&f.m, "hostD", &report, &commands, &n);
	assert_int_equal(n, 1);
	return commands[0];
}

static void test_join_logs_no_warning_when_reports_cross_the_host_going_online(void **state)
{
	Gantry__Command *reports[3];

	fixture_ok(&f, "{'host_add': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4'}}}");
	reports[0] = host_report(1);
	fixture_ok(&f, "{'host_state': {'name': 'hostD', 'state': 'online', 'incarnation': 1}}");
	reports[1] = host_report(1);
	reports[2] = host_report(model_host(&f.m, "hostD")->online_index);
	for (size_t i = 0; i < ARRAY_SIZE(reports); i++) {
		assert_int_equal(fixture_apply(&f, reports[i]), 0);
		gantry__command__free_unpacked(reports[i], NULL);
	}
	assert_true(model_host(&f.m, "hostD")->agent_connected);
	for (size_t i = n_before; i < f.m.state->n_events; i++)
		assert_string_not_equal(f.m.state->events[i]->kind, "agent-disconnected");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_repeated_event_is_counted_with_first_and_last_time),
		TEST(test_alternating_events_are_counted_and_the_newest_comes_last),
		TEST(test_second_occurrences_and_longer_sequences_stay_distinct),
		TEST(test_migrations_and_requests_of_users_are_not_counted),
		TEST(test_event_after_a_quiet_hour_is_new),
		TEST(test_flapping_object_displaces_only_its_own_events),
		TEST(test_grant_names_its_scope),
		TEST(test_logout_is_not_logged_as_revoked_token),
		TEST(test_edit_is_logged_with_the_keys_that_users_write),
		TEST(test_delete_of_running_domain_recommends_shutdown),
		TEST(test_join_logs_no_warning_when_reports_cross_the_host_going_online),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
