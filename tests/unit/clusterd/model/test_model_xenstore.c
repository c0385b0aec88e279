/* The domains' own parts of XenStore in the model: who wins when an administrator and a host write at the same time,
 * what a former host may still report, and the limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/cluster/domain_data.h"
#include "lib/view/view_json.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

#define WEB "00000000-0000-4000-8000-000000000001"
#define SET(rest) "{'xenstore_data_set': {'domain': 'web', " rest "}}"
#define DATA(generation, rest) "{'uuid': '" WEB "', 'generation': " #generation ", " rest "}"
#define REPORT(generation, rest) "{'xenstore_data_report': " DATA(generation, rest) "}"
#define REQUEST(rest) "{'xenstore_domain_request': " DATA(1, rest) "}"
#define NODE(key, value) "{'key': '" key "', 'value': '" value "'}"

/* The text has ' for ". */
static json_t *parse(const char *text)
{
	_cleanup_free_ char *json = str_dup(text);

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	return fixture_json(json);
}

static void place(struct fixture *f, const char *host, unsigned generation)
{
	_cleanup_free_ char *assign =
		str_printf("{'domain_place': {'uuid': '" WEB "', 'host': '%s', 'generation': %u}}", host, generation);
	_cleanup_free_ char *runs =
		str_printf("{'domain_report': {'uuid': '" WEB "', 'host': '%s', 'generation': %u, 'state': 'running'}}",
			   host, generation);

	fixture_ok(f, assign);
	fixture_ok(f, runs);
}

static void define(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '" WEB "', 'memory_bytes': 1073741824, "
		      "'max_memory_bytes': 2147483648, 'vcpus': 1, 'max_vcpus': 2}}}");
}

static void start(struct fixture *f, const char *host, unsigned generation)
{
	fixture_ok(f, "{'domain_start': {'domain': 'web'}}");
	place(f, host, generation);
}

static void destroy(struct fixture *f)
{
	const Gantry__Domain *d = model_domain(&f->m, "web");
	_cleanup_free_ char *ended =
		str_printf("{'domain_report': {'uuid': '" WEB "', 'host': '%s', 'generation': %u}}", d->host,
			   (unsigned)d->generation);

	fixture_ok(f, "{'domain_goal': {'domain': 'web', 'how': 'destroy'}}");
	fixture_ok(f, ended);
}

/* As `show` has it. */
static void assert_data(struct fixture *f, const char *wanted)
{
	json_t *shown = view_domain_json(NULL, model_domain(&f->m, "web"), false), *expected = parse(wanted);

	if (!json_equal(json_object_get(shown, "data"), expected))
		fail_msg("%s, not %s", json_dumps(json_object_get(shown, "data"), 0), wanted);
	json_decref(shown);
	json_decref(expected);
}

/* Returns whether clusterd proposes what an agent reports in this field. */
static bool is_proposed(struct fixture *f, const char *field, const char *item)
{
	_cleanup_free_ char *text = str_printf("{'%s': [%s]}", field, item);
	json_t *json = parse(text);
	Gantry__AgentReport *report = fixture_message(json, &gantry__agent_report__descriptor);
	Gantry__Command **commands;
	bool found = false;
	size_t n;

	model_commands_from_agent_report(&f->m, "hostA", report, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		found |= commands[i]->body_case == GANTRY__COMMAND__BODY_XENSTORE_DATA_REPORT ||
			 commands[i]->body_case == GANTRY__COMMAND__BODY_XENSTORE_DOMAIN_REQUEST;
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	gantry__agent_report__free_unpacked(report, NULL);
	json_decref(json);
	return found;
}

static void test_xenstore_keys_are_set_and_removed(void **state)
{
	struct fixture f;

	define(&f);
	fixture_ok(&f, SET("'key': 'db/host', 'value': 'a'"));
	fixture_ok(&f, SET("'key': 'db-old', 'value': 'b'"));
	fixture_ok(&f, SET("'key': '/vm-data/role', 'value': 'c'"));
	assert_data(&f, "{'db/host': 'a', 'db-old': 'b', '/vm-data/role': 'c'}");
	fixture_ok(&f, SET("'key': 'db', 'remove': true"));
	assert_data(&f, "{'db-old': 'b', '/vm-data/role': 'c'}");
	fixture_refused(&f, STATUS(NO_SUCH), "has no key 'data/db'", SET("'key': 'db', 'remove': true"));
	fixture_refused(&f, STATUS(BAD_DATA), "only letters", SET("'key': '../name'"));
	fixture_refused(&f, STATUS(BAD_DATA), "is empty", SET("'key': ''"));
	fixture_refused(&f, STATUS(BAD_DATA), "is empty", SET("'key': '//local/domain/0/name'"));
	fixture_refused(&f, STATUS(BAD_DATA), "the host describes", SET("'key': '/memory/target', 'value': '1'"));
	fixture_refused(&f, STATUS(BAD_DATA), "every guest has", SET("'key': '/data', 'remove': true"));
	fixture_end(&f);
}

static int set_long(struct fixture *f, unsigned key, int len)
{
	_cleanup_free_ char *text = str_printf(SET("'key': 'k%u', 'value': '%*s'"), key, len, "");
	json_t *json = parse(text);
	int status = fixture_apply_json(f, json);

	json_decref(json);
	return status;
}

static void test_xenstore_data_size_is_limited(void **state)
{
	struct fixture f;
	unsigned n = 0;

	define(&f);
	assert_int_equal(set_long(&f, 0, LIMIT_DATA_VALUE_BYTES + 1), STATUS(BAD_DATA));
	while (set_long(&f, n, LIMIT_DATA_VALUE_BYTES) == 0)
		n++;
	assert_int_equal(n, LIMIT_DATA_BYTES / LIMIT_DATA_VALUE_BYTES - 1);
	for (n = 0; set_long(&f, n, 1) == 0;)
		n++;
	assert_int_equal(n, LIMIT_DATA_NODES);
	assert_int_equal(f.result->status, STATUS(CONSTRAINT));

	/* Writes that no host confirms do not pile up. */
	fixture_ok(&f, SET("'key': 'k0', 'remove': true"));
	assert_int_equal(set_long(&f, n, 1), 0);
	assert_int_equal(model_domain(&f.m, "web")->data->n_writes, LIMIT_DATA_NODES);

	start(&f, "hostA", 1);
	fixture_refused(&f, STATUS(RETRY), "invalid", REPORT(1, "'data': {'nodes': [" NODE("memory/target", "1") "]}"));
	fixture_refused(&f, STATUS(RETRY), "invalid",
			REPORT(1, "'data': {'nodes': [" NODE("data/b", "") ", " NODE("data/a", "") "]}"));
	fixture_end(&f);
}

static void test_admin_xenstore_write_wins_until_host_acknowledges(void **state)
{
	struct fixture f;

	define(&f);
	start(&f, "hostA", 1);
	assert_false(is_proposed(&f, "data_reports", DATA(1, "'data': {}")));
	fixture_ok(&f, REPORT(1, "'data': {'nodes': [" NODE("data/a", "guest") ", " NODE("data/b/c", "guest") "]}"));
	fixture_ok(&f, SET("'key': 'a', 'value': 'admin'"));
	fixture_ok(&f, SET("'key': 'b', 'remove': true"));
	fixture_ok(&f, REPORT(1, "'data': {'nodes': [" NODE("data/a", "late") ", " NODE("data/b/d", "late") ", " NODE(
					 "data/e", "late") "]}"));
	assert_data(&f, "{'a': 'admin', 'e': 'late'}");

	fixture_ok(&f, REPORT(1, "'data': {'written': 2, 'nodes': [" NODE("data/a", "again") "]}"));
	assert_data(&f, "{'a': 'again'}");
	assert_int_equal(model_domain(&f.m, "web")->data->n_writes, 0);
	assert_false(is_proposed(&f, "data_reports",
				 DATA(1, "'data': {'written': 2, 'nodes': [" NODE("data/a", "again") "]}")));
	assert_true(is_proposed(&f, "data_reports", DATA(1, "'data': {'written': 2}")));
	fixture_refused(&f, STATUS(RETRY), "outdated", REPORT(1, "'data': {'written': 1}"));
	fixture_refused(&f, STATUS(RETRY), "outdated", REPORT(1, "'data': {'written': 3}"));
	fixture_end(&f);
}

static void test_previous_host_may_send_one_final_xenstore_report(void **state)
{
	struct fixture f;

	define(&f);
	start(&f, "hostA", 1);
	destroy(&f);
	assert_false(is_proposed(&f, "data_reports", DATA(1, "'last': true, 'data': {}")));
	start(&f, "hostB", 2);
	/* The new host waits for it. */
	assert_true(is_proposed(&f, "data_reports", DATA(1, "'last': true, 'data': {}")));
	fixture_refused(&f, STATUS(RETRY), "outdated", REPORT(1, "'data': {}"));
	fixture_ok(&f, REPORT(1, "'last': true, 'data': {'nodes': [{'key': 'attr/x', 'binary': '41005cff'}]}"));
	assert_data(&f, "{'/attr/x': 'A\\\\x00\\\\x5c\\\\xff'}");
	assert_int_equal(model_domain(&f.m, "web")->data->closed_generation, 1);
	assert_false(is_proposed(&f, "data_reports", DATA(1, "'last': true, 'data': {}")));

	/* It comes too late once the next host has reported. */
	destroy(&f);
	start(&f, "hostA", 3);
	fixture_ok(&f, REPORT(3, "'data': {}"));
	fixture_refused(&f, STATUS(RETRY), "outdated", REPORT(2, "'last': true, 'data': {}"));
	fixture_end(&f);
}

static void test_xenstore_request_becomes_domain_change(void **state)
{
	struct fixture f;
	const Gantry__Domain *d;

	define(&f);
	start(&f, "hostA", 1);
	d = model_domain(&f.m, "web");
	fixture_ok(&f, REQUEST("'id': 5, 'memory_bytes': 4294967296"));
	assert_null(d->change);
	assert_non_null(strstr(f.m.state->events[f.m.state->n_events - 1]->text, "can have at most 2048 MiB"));
	assert_false(is_proposed(&f, "data_requests", DATA(1, "'id': 5, 'memory_bytes': 4294967296")));
	assert_true(is_proposed(&f, "data_requests", DATA(1, "'id': 6, 'vcpus': 2")));
	fixture_ok(&f, REQUEST("'id': 6, 'vcpus': 2"));
	assert_int_equal(d->change->vcpus, 2);
	/* The next one waits for the task. */
	assert_false(is_proposed(&f, "data_requests", DATA(1, "'id': 7, 'vcpus': 1")));
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_xenstore_keys_are_set_and_removed),
		cmocka_unit_test(test_xenstore_data_size_is_limited),
		cmocka_unit_test(test_admin_xenstore_write_wins_until_host_acknowledges),
		cmocka_unit_test(test_previous_host_may_send_one_final_xenstore_report),
		cmocka_unit_test(test_xenstore_request_becomes_domain_change),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
