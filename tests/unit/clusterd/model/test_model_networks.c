/* Addresses of NICs in the cluster's subnets, and what hosts report about their bridges. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/access/access.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"
#include "tests/unit/firewall_world.h"

static int set_up(void **state)
{
	struct fixture *f = *state = mem_alloc(sizeof(*f));

	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'network_create': {'network': {'name': 'lan', 'type': 'nat', 'subnet': '10.5.0.0/29'}}}");
	world_domain(f, 1, "lb1", "lan", "10.5.0.2 10.5.0.6");
	world_domain(f, 2, "lb2", "br0", "");
	return 0;
}

static int tear_down(void **state)
{
	fixture_end(*state);
	free(*state);
	return 0;
}

/* Gives lb2 a NIC in lan. Returns the status. user: only checks the rights of this one. */
static int attach(struct fixture *f, const char *ip, const char *user)
{
	_cleanup_free_ char *text = str_printf(
		"{'domain_change': {'domain': 'lb2', 'attach_nic': {'mac': '00:16:3e:01:00:%02x', 'bridge': 'lan', "
		"'ip': '%s'}}}",
		(unsigned)f->index, ip);
	Gantry__Command *c = world_message(text, &gantry__command__descriptor);
	struct err err = {0};
	int status = !user								   ? fixture_apply(f, c)
		     : access_check_command(&f->m, access_find_user(&f->m, user), c, &err) ? (int)err.status
											   : 0;

	gantry__command__free_unpacked(c, NULL);
	return status;
}

static void test_nics_share_only_secondary_addresses(void **state)
{
	assert_int_equal(attach(*state, "10.5.0.3 10.5.0.2", NULL), STATUS(EXISTS));
	assert_int_equal(attach(*state, "10.5.0.6", NULL), STATUS(EXISTS));
	assert_int_equal(attach(*state, "10.5.0.3 10.5.0.1", NULL), STATUS(CONSTRAINT));
	assert_int_equal(attach(*state, "10.5.0.3 fd00::1", NULL), STATUS(CONSTRAINT));
	assert_int_equal(attach(*state, "10.5.0.3 10.5.0.6", NULL), 0);
}

static void test_cluster_does_not_assign_a_secondary_address(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(attach(f, "10.5.0.3 10.5.0.4", NULL), 0);
	world_domain(f, 3, "web", "lan", "");
	assert_string_equal(model_domain(&f->m, "web")->spec->nics[0]->ip, "10.5.0.5");
}

static void test_clone_does_not_inherit_the_right_to_a_shared_address(void **state)
{
	struct fixture *f = *state;
	Gantry__Command *c =
		world_message("{'domain_clone': {'source': 'lb1', 'clones': [{'name': 'copy', 'nics': "
			      "[{'mac': '00:16:3e:01:00:77', 'bridge': 'lan', 'ip': '10.5.0.3 10.5.0.6'}]}]}}",
			      &gantry__command__descriptor);
	struct err err = {0};

	fixture_ok(f, "{'role_create': {'role': {'name': 'maker', 'rights': ['view', 'create', 'network']}}}");
	fixture_ok(f, "{'user_set': {'name': 'anna', 'is_new': true}}");
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'maker'}}}");
	assert_int_not_equal(access_check_command(&f->m, access_find_user(&f->m, "anna"), c, &err), 0);
	assert_int_equal(err.status, STATUS(PERMISSION));
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'domain': 'lb1'}}");
	assert_int_equal(access_check_command(&f->m, access_find_user(&f->m, "anna"), c, &err), 0);
	gantry__command__free_unpacked(c, NULL);
}

static void test_sharing_an_address_needs_the_right_to_change_its_domains(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, "{'user_set': {'name': 'anna', 'is_new': true}}");
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'domain': 'lb2'}}");
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'admin', 'network': 'lan'}}}");
	assert_int_equal(attach(f, "10.5.0.3 10.5.0.5", "anna"), 0);
	assert_int_equal(attach(f, "10.5.0.3 10.5.0.6", "anna"), STATUS(PERMISSION));
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'domain': 'lb1'}}");
	assert_int_equal(attach(f, "10.5.0.3 10.5.0.6", "anna"), 0);
}

/* Applies the commands for a report of hostB, and returns their number. */
static size_t report(struct fixture *f, int goals_index, const char *lists)
{
	_cleanup_free_ char *text = str_printf("{'goals_index': %d, 'host': {'memory_bytes': 8589934592, 'cpus': 4%s}}",
					       goals_index, lists);
	Gantry__AgentReport *r = world_message(text, &gantry__agent_report__descriptor);
	Gantry__Command **commands;
	size_t n;

	model_commands_from_agent_report(&f->m, "hostB", r, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(fixture_apply(f, commands[i]), 0);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	gantry__agent_report__free_unpacked(r, NULL);
	return n;
}

static void test_dead_uplinks_are_recorded_once_and_survive_agent_restart(void **state)
{
	static const char lists[] = ", 'dead_uplinks': ['br1', '', 'br1', 'a b', 'a-name-of-sixteen']";
	struct fixture *f = *state;
	const Gantry__Host *h = model_host(&f->m, "hostB");

	assert_int_equal(report(f, 99, lists), 1);
	assert_int_equal(report(f, 99, lists), 0);
	assert_int_equal(report(f, 0, ""), 0);
	assert_int_equal(h->n_dead_uplinks, 2);
	assert_string_equal(h->dead_uplinks[0], "");
	assert_string_equal(h->dead_uplinks[1], "br1");
	assert_int_equal(report(f, 99, ""), 1);
	assert_int_equal(h->n_dead_uplinks, 0);
}

static void test_bridges_of_a_host_are_limited_and_in_the_goals_of_the_others(void **state)
{
	struct fixture *f = *state;
	struct buf text = {0};
	Gantry__Command *c;

	buf_printf(&text, "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 8589934592, 'bridges': [''");
	for (int i = 0; i < 2 * LIMIT_BRIDGES; i++)
		buf_printf(&text, ", 'br%d'", i);
	buf_printf(&text, "]}}}");
	c = world_message(buf_str(&text), &gantry__command__descriptor);
	assert_int_equal(fixture_apply(f, c), 0);
	assert_int_equal(model_host(&f->m, "hostB")->n_bridges, LIMIT_BRIDGES + 1);
	for (int own = 0; own < 2; own++) {
		Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, own ? "hostB" : "hostA", 1, f->index);

		assert_int_equal(goals->n_bridges, own ? 0 : LIMIT_BRIDGES + 1);
		gantry__agent_goals__free_unpacked(goals, NULL);
	}
	gantry__command__free_unpacked(c, NULL);
	buf_free(&text);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void test_new_subnet_does_not_cut_off_nics_that_have_its_name(void **state)
{
	struct fixture *f = *state;

	fixture_refused(f, STATUS(CONSTRAINT), "'lb2'",
			"{'network_create': {'network': {'name': 'br0', 'type': 'nat', 'subnet': '10.6.0.0/24'}}}");
	world_domain(f, 3, "restored", "dmz", "10.6.0.9");
	fixture_ok(f, "{'network_create': {'network': {'name': 'dmz', 'type': 'nat', 'subnet': '10.6.0.0/24'}}}");
}

static void test_gateway_learns_the_dhcp_lease_of_a_new_domain(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, "{'network_gateway': {'name': 'lan', 'host': 'hostC'}}");
	f->m.own_host = "hostC";
	f->m.touched = false;
	world_domain(f, 3, "web", "lan", "");
	assert_true(f->m.touched);
}

static void test_other_hosts_learn_a_new_migration_address(void **state)
{
	struct fixture *f = *state;

	report(f, 99, "");
	f->m.own_host = "hostC";
	f->m.touched = false;
	assert_int_equal(report(f, 99, ", 'migration_address': '10.2.0.2'"), 1);
	assert_true(f->m.touched);
}

#define NIC(n, bridge, ip) "{'mac': '00:16:3e:02:00:0" #n "', 'bridge': '" bridge "', 'ip': '" ip "'}"
#define SPEC(n, nics)                                                                                                  \
	"{'name': 'vm" #n "', 'uuid': '00000000-0000-4000-8000-00000000001" #n                                         \
	"', 'memory_bytes': 67108864, 'vcpus': 1, 'nics': [" nics "]}"
#define CREATE(n, nics) "{'domain_create': {'spec': " SPEC(n, nics) "}}"
#define EDIT(domain, seen, nics)                                                                                       \
	"{'domain_edit': {'domain': '" domain "', 'seen': {'nics': [" seen "]}, 'spec': {'nics': [" nics "]}}}"

static void test_pending_edit_and_running_detach_reserve_mac_address(void **state)
{
	struct fixture *f = *state;

	fixture_running_domain(f, 7, 1, "hostA", "");
	fixture_ok(f, EDIT("vm7", "", NIC(1, "br0", "")));
	fixture_refused(f, STATUS(EXISTS), "used by domain 'vm7'", CREATE(1, NIC(1, "br0", "")));
	fixture_running_domain(f, 8, 1, "hostA", ", 'type': 'hvm', 'nics': [" NIC(2, "br0", "") "]");
	fixture_ok(f, "{'domain_change': {'domain': 'vm8', 'detach_nic': '0'}}");
	fixture_refused(f, STATUS(EXISTS), "used by domain 'vm8'", CREATE(1, NIC(2, "br0", "")));
}

static void test_attached_nic_does_not_get_address_of_pending_one(void **state)
{
	struct fixture *f = *state;

	fixture_running_domain(f, 7, 1, "hostA", ", 'type': 'hvm'");
	fixture_ok(f, EDIT("vm7", "", NIC(1, "lan", "10.5.0.3")));
	fixture_refused(f, STATUS(CONSTRAINT), "10.5.0.3 is already used",
			"{'domain_change': {'domain': 'vm7', 'attach_nic': " NIC(2, "lan", "10.5.0.3") "}}");
}

static void test_nic_does_not_keep_address_that_edit_gives_to_another(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, CREATE(1, NIC(1, "lan", "10.5.0.3")));
	Gantry__Command *c = world_message(EDIT("vm1", "", NIC(1, "lan", "") ", " NIC(2, "lan", "10.5.0.3")),
					   &gantry__command__descriptor);
	PB_APPEND(c->domain_edit->seen, nics, pb_clone(model_domain(&f->m, "vm1")->spec->nics[0]));
	assert_int_equal(fixture_apply(f, c), 0);
	assert_string_not_equal(model_domain(&f->m, "vm1")->spec->nics[0]->ip, "10.5.0.3");
	assert_string_not_equal(model_domain(&f->m, "vm1")->spec->nics[0]->ip, "");
	gantry__command__free_unpacked(c, NULL);
}

static void test_clones_of_one_request_do_not_share_primary_address(void **state)
{
	fixture_refused(*state, STATUS(BAD_DATA), "same IP address",
			"{'domain_clone': {'source': 'lb2', 'clones': [" SPEC(1, NIC(1, "lan", "10.5.0.3")) ", " SPEC(
				2, NIC(2, "lan", "10.5.0.3")) "]}}");
}

static void test_new_network_checks_all_addresses_of_joining_nics(void **state)
{
	const char *create = "{'network_create': {'network': {'name': 'new', 'type': 'nat', 'subnet': '10.6.0.0/24'}}}";
	struct fixture *f = *state;

	fixture_ok(f, CREATE(1, NIC(1, "new", "10.6.0.9 10.6.0.1")));
	fixture_refused(f, STATUS(CONSTRAINT), "ip=10.6.0.1 is not an address for guests", create);
	fixture_ok(f, "{'domain_undefine': {'domain': 'vm1'}}");
	fixture_ok(f, CREATE(2, NIC(2, "new", "10.6.0.9")));
	fixture_ok(f, CREATE(3, NIC(3, "new", "10.6.0.9")));
	fixture_refused(f, STATUS(EXISTS), "10.6.0.9 is already used", create);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_nics_share_only_secondary_addresses),
		TEST(test_cluster_does_not_assign_a_secondary_address),
		TEST(test_clone_does_not_inherit_the_right_to_a_shared_address),
		TEST(test_sharing_an_address_needs_the_right_to_change_its_domains),
		TEST(test_gateway_learns_the_dhcp_lease_of_a_new_domain),
		TEST(test_other_hosts_learn_a_new_migration_address),
		TEST(test_dead_uplinks_are_recorded_once_and_survive_agent_restart),
		TEST(test_bridges_of_a_host_are_limited_and_in_the_goals_of_the_others),
		cmocka_unit_test_setup_teardown(test_new_subnet_does_not_cut_off_nics_that_have_its_name, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_pending_edit_and_running_detach_reserve_mac_address, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_attached_nic_does_not_get_address_of_pending_one, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_nic_does_not_keep_address_that_edit_gives_to_another, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_clones_of_one_request_do_not_share_primary_address, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_new_network_checks_all_addresses_of_joining_nics, set_up,
						tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
