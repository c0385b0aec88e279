/* Cluster links in the model: which addresses are accepted, and who is blamed for a link that is down. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/condition.h"
#include "clusterd/core/model/model_commands.h"
#include "clusterd/core/model/model_trial.h"
#include "tests/unit/model_fixture.h"

#define AT(host, address) "{'host': '" host "', 'address': '" address "'}"
#define ADD(addresses) "{'link_add': {'addresses': [" addresses "]}}"
#define SET(link, addresses) "{'link_set': {'link': " #link ", 'addresses': [" addresses "]}}"
#define REPORT(host, faults) "{'link_report': {'host': '" host "', 'faults': [" faults "]}}"
#define ALL(net) AT("hostA", net "1") "," AT("hostB", net "2") "," AT("hostC", net "3")
#define ADMIT(fields) "{'host_admit': {'host': {'node_id': 4, 'name': 'hostD', 'address': '10.79.0.4', " fields "}}}"

static void start_with_two_links(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_second_link(f);
	assert_int_equal(cluster_link_state(f->m.state, model_host(&f->m, "hostB"), 1, NULL), LINK_STATE_CONNECTING);
	fixture_ok(f, REPORT("hostA", ""));
	fixture_ok(f, REPORT("hostB", ""));
	fixture_ok(f, REPORT("hostC", ""));
}

static const char *link_down_message(struct fixture *f, const char *host)
{
	const Gantry__Host *h = model_host(&f->m, host);
	const Gantry__Condition *c = condition_find(h->conditions, h->n_conditions, CONDITION(HOST_LINK_DOWN));

	return c ? c->message : "";
}

static void test_addresses_that_corosync_cannot_use_are_refused(void **state)
{
	static const struct {
		int status;
		const char *text, *command;
	} rows[] = {
		{STATUS(BAD_DATA), "hostC=ADDRESS", ADD(AT("hostA", "10.83.0.1") "," AT("hostB", "10.83.0.2"))},
		{STATUS(BAD_DATA), "HOST=ADDRESS", ADD("")},
		{STATUS(EXISTS), "already used by host hostA", ADD(ALL("10.82.0."))},
		{STATUS(NO_SUCH), "no host 'hostX'", SET(1, AT("hostX", "10.82.0.9"))},
		{STATUS(NO_SUCH), "no link 2", SET(2, AT("hostA", "10.83.0.1"))},
		{STATUS(NO_SUCH), "no link 99", SET(99, AT("hostA", "10.83.0.1"))},
		{STATUS(BAD_DATA), "not an IP address", SET(1, AT("hostA", "10.82.0.0/24"))},
		{STATUS(BAD_DATA), "not an IP address", SET(1, AT("hostA", ""))},
		{STATUS(BAD_DATA), "cannot reach", SET(1, AT("hostA", "127.0.0.1"))},
		{STATUS(BAD_DATA), "cannot reach", SET(1, ALL("fe80::"))},
		{STATUS(BAD_DATA), "named twice", SET(1, AT("hostA", "10.82.0.8") "," AT("hostA", "10.82.0.9"))},
		{STATUS(EXISTS), "already used by host hostB", SET(1, AT("hostA", "10.82.0.2"))},
		{STATUS(EXISTS), "already used by host", SET(1, AT("hostA", "10.82.0.9") "," AT("hostB", "10.82.0.9"))},
		{STATUS(CONSTRAINT), "uses IPv4", SET(1, AT("hostA", "fd00::1"))},
		{STATUS(CONSTRAINT), "link 0 cannot be removed", "{'link_remove': {}}"},
		{STATUS(CONSTRAINT), "--link", ADMIT("'links': []")},
		{STATUS(CONSTRAINT), "uses IPv4", ADMIT("'links': ['10.79.0.4', 'fd00::4']")},
		{STATUS(EXISTS), "already used by host hostC", ADMIT("'links': ['10.79.0.4', '10.82.0.3']")},
		{STATUS(CONSTRAINT), "no link for", ADMIT("'links': ['10.79.0.4', '10.82.0.4', '10.83.0.4']")},
		{STATUS(CONSTRAINT), "10.82.0.1 of hostA",
		 "{'network_create': {'network': {'name': 'n', 'type': 'nat', 'subnet': '10.82.0.0/24'}}}"},
	};
	struct fixture f;

	start_with_two_links(&f);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		fixture_refused(&f, rows[i].status, rows[i].text, rows[i].command);
	fixture_ok(&f, SET(1, AT("hostA", "10.82.0.2") "," AT("hostB", "10.82.0.1")));
	fixture_ok(&f, SET(0, ALL("fd00::")));
	assert_string_equal(model_host(&f.m, "hostB")->address, "fd00::2");
	assert_string_equal(model_host(&f.m, "hostB")->links[0], "fd00::2");
	fixture_end(&f);
}

static void test_joining_host_skips_the_number_of_a_removed_link(void **state)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
	struct err err = {0};
	struct fixture f;

	start_with_two_links(&f);
	fixture_ok(&f, ADD(ALL("10.83.0.")));
	fixture_ok(&f, "{'link_remove': {'link': 1}}");
	pb_set_string(&h->name, "hostD");
	pb_set_string(&h->address, "10.79.0.4");
	model_number_links_of_new_host(&f.m, h, (char *[]){(char *)"10.83.0.4"}, 1);
	assert_null(cluster_link_address(h, 1));
	assert_string_equal(cluster_link_address(h, 2), "10.83.0.4");
	assert_int_equal(model_check_links_of_new_host(&f.m, h, &err), 0);
	fixture_ok(&f, ADD(ALL("10.84.0.")));
	assert_string_equal(cluster_link_address(model_host(&f.m, "hostA"), 1), "10.84.0.1");
	gantry__host__free_unpacked(h, NULL);
	fixture_end(&f);
}

static void test_only_the_host_that_is_cut_off_is_blamed(void **state)
{
	struct fixture f;

	start_with_two_links(&f);
	fixture_ok(&f, REPORT("hostB", "{'link': 0, 'isolated': true}"));
	fixture_ok(&f, REPORT("hostA", "{'link': 0, 'unreached': [2]}"));
	assert_non_null(strstr(link_down_message(&f, "hostB"), "reaches no member"));
	assert_string_equal(link_down_message(&f, "hostA"), "");
	fixture_refused(&f, STATUS(NEEDS_FORCE), "host hostB has no other link", "{'link_remove': {'link': 1}}");
	/* hostB reaches hostC again, but not hostA. */
	fixture_ok(&f, REPORT("hostB", "{'link': 0, 'unreached': [1]}"));
	assert_non_null(strstr(link_down_message(&f, "hostA"), "does not reach hostB"));
	assert_non_null(strstr(link_down_message(&f, "hostB"), "does not reach hostA"));
	fixture_end(&f);
}

static void test_removing_a_dead_link_resolves_its_condition(void **state)
{
	struct fixture f;

	start_with_two_links(&f);
	fixture_ok(&f, REPORT("hostB", "{'link': 1, 'isolated': true}"));
	assert_string_equal(link_down_message(&f, "hostB"), "link 1 (10.82.0.2) reaches no member");
	fixture_ok(&f, "{'link_remove': {'link': 1}}");
	assert_string_equal(link_down_message(&f, "hostB"), "");
	fixture_ok(&f, REPORT("hostB", "{'link': 1, 'isolated': true}, {'link': 4000000000, 'isolated': true}"));
	assert_string_equal(link_down_message(&f, "hostB"), "");
	fixture_end(&f);
}

#define HEX16 "0123456789abcdef"
#define KEY_STEP(step)                                                                                                 \
	"{'proposer': 1, 'corosync_key_step': {'step': '" step                                                         \
	"', 'generation': 1, 'fingerprint': '" HEX16 HEX16 HEX16 HEX16 "'}}"

static void test_new_address_withdraws_readiness_for_new_corosync_key(void **state)
{
	struct fixture f;

	start_with_two_links(&f);
	fixture_ok(&f, "{'corosync_key_rotate': {}}");
	fixture_ok(&f, KEY_STEP("offer"));
	fixture_ok(&f, KEY_STEP("ready"));
	fixture_ok(&f, SET(1, AT("hostC", "10.82.0.13")));
	fixture_refused(&f, STATUS(RETRY), "another step", KEY_STEP("commit"));
	fixture_ok(&f, KEY_STEP("ready"));
	fixture_ok(&f, KEY_STEP("commit"));
	fixture_end(&f);
}

static void start_with_committed_key(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'corosync_key_rotate': {}}");
	fixture_ok(f, KEY_STEP("offer"));
	fixture_ok(f, KEY_STEP("ready"));
	fixture_ok(f, KEY_STEP("commit"));
}

static void test_demotion_waits_while_corosync_loads_a_key(void **state)
{
	struct fixture f;

	start_with_committed_key(&f);
	fixture_ok(&f, "{'host_role': {'name': 'hostC', 'worker': true}}");
	fixture_ok(&f, "{'host_demote': {'node_id': 3}}");
	fixture_refused(&f, STATUS(RETRY), "new key", "{'host_demote': {'node_id': 3}}");
	fixture_ok(&f, KEY_STEP("activated"));
	fixture_ok(&f, "{'host_demote': {'node_id': 3}}");
	assert_true(model_host(&f.m, "hostC")->worker);
	fixture_end(&f);
}

static void test_online_member_is_not_deleted_while_corosync_loads_a_key(void **state)
{
	json_t *json = fixture_json("{\"host_remove\": {\"name\": \"hostC\", \"node_id\": 3}}");
	Gantry__Command *remove = fixture_message(json, &gantry__command__descriptor);
	Gantry__CommandResult *result;
	struct fixture f;

	start_with_committed_key(&f);
	remove->version = command_feature_level(remove);
	result = model_try_command(&f.m, remove); /* as clusterd does before it proposes a change of the voters */
	assert_int_equal(result->status, STATUS(RETRY));
	assert_non_null(strstr(result->text, "new key"));
	gantry__command_result__free_unpacked(result, NULL);
	gantry__command__free_unpacked(remove, NULL);
	json_decref(json);
	fixture_ok(&f, KEY_STEP("activated"));
	fixture_ok(&f, "{'host_remove': {'name': 'hostC', 'node_id': 3}}");
	fixture_end(&f);
}

static void test_only_link_keeps_its_addresses_while_corosync_loads_a_key(void **state)
{
	struct fixture f;

	start_with_committed_key(&f);
	fixture_refused(&f, STATUS(RETRY), "new key", SET(0, AT("hostC", "10.79.0.13")));
	fixture_ok(&f, KEY_STEP("activated"));
	fixture_ok(&f, SET(0, AT("hostC", "10.79.0.13")));
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_addresses_that_corosync_cannot_use_are_refused),
		cmocka_unit_test(test_joining_host_skips_the_number_of_a_removed_link),
		cmocka_unit_test(test_new_address_withdraws_readiness_for_new_corosync_key),
		cmocka_unit_test(test_demotion_waits_while_corosync_loads_a_key),
		cmocka_unit_test(test_online_member_is_not_deleted_while_corosync_loads_a_key),
		cmocka_unit_test(test_only_link_keeps_its_addresses_while_corosync_loads_a_key),
		cmocka_unit_test(test_only_the_host_that_is_cut_off_is_blamed),
		cmocka_unit_test(test_removing_a_dead_link_resolves_its_condition),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
