/* Devices of the hosts in the model and the planner, and what QEMU and the agent get of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/domain_diff.h"
#include "lib/cluster/device_kind.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/manager/whatif.h"
#include "clusterd/core/model/access/access.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "tests/unit/model_fixture.h"

#define UUID "aaaaaaaa-0000-4000-8000-00000000000"
#define NIC(address, group) "{'address': '0000:" address "', 'id': '10de:2204', 'group': '" group "'}"
#define SOUND "{'address': '0000:03:00.1', 'id': '10de:1aef', 'group': '1'}"
#define FUNCTION(n) "{'address': '0000:08:10." n "', 'id': '8086:1520', 'group': '2" n "', 'nic': 'eno2'}"
#define PARTS "{'kind': 'mdev', 'address': '0000:03:00.0', 'id': '10de:2204', 'mdev_type': 'half', 'instances': 2}"
#define GPU "'pci': ['gpu']"

static void has(struct fixture *f, const char *host, const char *devices)
{
	fixture_okf(f,
		    "{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': 'tcg', "
		    "'qemu_version': '7.2', 'agent_connected': true, 'facts': {'devices': [%s]}}}}",
		    host, devices);
}

/* hostA has two graphics cards, the first with sound; hostB has one; hostC needs its own. */
static int setup(void **state)
{
	struct fixture *f = *state = mem_alloc(sizeof(*f));

	fixture_start(f);
	fixture_three_hosts(f);
	has(f, "hostA", NIC("03:00.0", "1") "," SOUND "," NIC("04:00.0", "2") "," FUNCTION("0"));
	has(f, "hostB", NIC("03:00.0", "1") "," PARTS);
	has(f, "hostC",
	    "{'address': '0000:03:00.0', 'id': '10de:2204', 'group': '1', 'obstacle': 'it is the console'}");
	fixture_ok(f, "{'device_mapping_create': {'device': {'name': 'gpu', 'match': 'pci:10de:2204'}}}");
	return 0;
}

static int teardown(void **state)
{
	fixture_end(*state);
	free(*state);
	return 0;
}

/* Returns the command that creates and starts domain dN. Valid until the next call. */
static const char *creation(int n, const char *host, const char *more)
{
	static char text[600];

	snprintf(text, sizeof(text),
		 "{'proposer': 2, 'domain_create': {'spec': {'name': 'd%d', 'uuid': '" UUID "%d', 'memory_bytes': "
		 "134217728, 'vcpus': 1, %s}, 'start': true, 'host': '%s'}}",
		 n, n, more, host);
	return text;
}

static const Gantry__Domain *run(struct fixture *f, int n, const char *host, const char *more)
{
	fixture_ok(f, creation(n, host, more));
	fixture_okf(f, "{'domain_place': {'uuid': '" UUID "%d', 'host': '%s', 'generation': 1}}", n, host);
	fixture_okf(f, "{'domain_report': {'uuid': '" UUID "%d', 'host': '%s', 'generation': 1, 'state': 'running'}}",
		    n, host);
	return f->m.state->domains[f->m.state->n_domains - 1];
}

static void refused(struct fixture *f, const char *expected, const char *command)
{
	fixture_refused(f, STATUS(CONSTRAINT), expected, command);
}

static void test_pci_and_usb_specs_are_parsed_like_xl(void **state)
{
	static const char *const rows[][3] = {
		{"pci", "3:0.1", "0000:03:00.1"},
		{"pci", "0000:0A:00", "0000:0a:00.*"},
		{"pci", "03:00.0@7,permissive=1", "0000:03:00.0"},
		{"pci", "bdf=10000:03:00.*,seize=1", "10000:03:00.*"},
		{"pci", "gpu", "gpu"},
		{"pci", "03:20.0"},
		{"pci", "03:00.8"},
		{"pci", "../03:00.0"},
		{"pci", "seize=1"},
		{"pci", ""},
		{"usb", "hostbus=1, hostaddr=0x10,controller=0,port=1", "hostbus=1,hostaddr=16"},
		{"usb", "46D:c52b", "046d:c52b"},
		{"usb", "hostbus=1"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__DeviceKind kind = *rows[i][0] == 'p' ? DEVICE(PCI) : DEVICE(USB);
		char item[DEVICE_TEXT_BYTES];
		const char *ignored;

		assert_int_equal(device_passthrough_parse(kind, rows[i][1], item, &ignored, NULL) == 0,
				 rows[i][2] != NULL);
		if (!rows[i][2])
			continue;
		assert_string_equal(item, rows[i][2]);
		assert_true(device_passthrough_is_valid(kind, item));
	}
}

static void test_device_mapping_assigns_whole_iommu_group(void **state)
{
	struct fixture *f = *state;
	const Gantry__Domain *d = run(f, 1, "hostA", GPU);

	assert_int_equal(d->spec->held[0]->n_addresses, 2);
	assert_string_equal(run(f, 2, "hostA", GPU)->spec->held[0]->addresses[0], "0000:04:00.0");
	refused(f, "no free device 'gpu'", creation(3, "hostA", GPU));
	refused(f, "domain 'd1' has it", creation(3, "hostA", "'pci': ['0000:03:00.1']"));
	refused(f, "it is the console", creation(3, "hostC", GPU));
	refused(f, "no further device", creation(3, "hostB", "'pci': ['gpu', 'gpu']"));
	fixture_ok(f, "{'domain_goal': {'domain': 'd1', 'goal': 'stopped', 'how': 'destroy'}}");
	refused(f, "no free device 'gpu'", creation(3, "hostA", GPU));
	fixture_ok(f, "{'domain_report': {'uuid': '" UUID "1', 'host': 'hostA', 'generation': 1, 'state': 'stopped'}}");
	assert_int_equal(d->spec->n_held, 0);
	assert_int_equal(run(f, 3, "hostA", "'pci': ['0000:03:00.0', '0000:03:00.1']")->spec->n_held, 2);
}

static void test_domain_with_pci_device_reports_no_free_pages(void **state)
{
	assert_false(run(*state, 1, "hostA", GPU)->run->free_page_reporting);
}

static void test_overlapping_device_mappings_are_both_satisfied(void **state)
{
	fixture_ok(
		*state,
		"{'device_mapping_create': {'device': {'name': 'first', 'match': 'pci:10de:2204,address=03:00.0'}}}");
	assert_string_equal(run(*state, 1, "hostA", "'pci': ['gpu', 'first']")->spec->held[0]->addresses[0],
			    "0000:04:00.0");
}

static void test_pci_address_pins_domain_to_one_host(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, creation(1, "", "'pci': ['0000:03:00.*']"));
	assert_string_equal(model_domain(&f->m, "d1")->spec->device_host, "hostB");
	refused(f, "belongs to hostB", "{'domain_place': {'uuid': '" UUID "1', 'host': 'hostA', 'generation': 1}}");
}

static void test_invalid_passthrough_config_is_rejected(void **state)
{
	struct fixture *f = *state;

	refused(f, "has no device 'tpu'", creation(1, "", "'pci': ['tpu']"));
	refused(f, "belongs in pci", creation(1, "", "'usb': ['gpu']"));
	refused(f, "must be equal", creation(1, "", GPU ", 'max_memory_bytes': 268435456"));
	fixture_refused(f, STATUS(BAD_DATA), "pci: ", creation(1, "", "'pci': ['../../x']"));
	fixture_refused(f, STATUS(BAD_DATA),
			"must be pci:", "{'device_mapping_create': {'device': {'name': 'x', 'match': 'mdev:../x'}}}");
	run(f, 1, "hostA", GPU);
	refused(f, "must be equal", "{'domain_change': {'domain': 'd1', 'memory_bytes': 67108864}}");
	refused(f, "must be equal", "{'domain_change': {'domain': 'd1', 'max_memory_bytes': 268435456}}");
	refused(f, "which cannot migrate", "{'migrate_start': {'domain': 'd1', 'destination': 'hostB'}}");
	refused(f, "cannot be saved", "{'domain_save': {'domain': 'd1', 'path': '/x'}}");
	refused(f, "cannot be saved", "{'snapshot_create': {'domain': 'd1', 'name': 's', 'memory': true}}");
	refused(f, "is attached to domain 'd1'", "{'device_mapping_delete': {'name': 'gpu'}}");
}

static void test_mediated_devices_are_counted_and_exclude_parent_device(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, "{'device_mapping_create': {'device': {'name': 'vgpu', 'match': 'mdev:half'}}}");
	run(f, 1, "hostB", "'pci': ['vgpu']");
	refused(f, "no free device 'gpu'", creation(2, "hostB", GPU));
	run(f, 2, "hostB", "'pci': ['vgpu']");
	refused(f, "no free device 'vgpu'", creation(3, "", "'pci': ['vgpu']"));
}

static void test_nic_in_sriov_network_is_virtual_function(void **state)
{
	struct fixture *f = *state;
	const Gantry__Domain *d = run(f, 1, "hostA", "'nics': []");
	Gantry__DomainSpec *have = pb_clone(d->spec);
	struct domain_diff diff;

	fixture_ok(f,
		   "{'network_create': {'network': {'name': 'fast', 'type': 'sriov', 'bridge': 'eno2', 'vlan': 42}}}");
	refused(f, "ip= of a vif has no effect",
		"{'domain_change': {'domain': 'd1', 'attach_nic': {'mac': '00:16:3e:00:00:01', 'bridge': 'fast', 'ip': "
		"'10.0.0.1'}}}");
	fixture_ok(f,
		   "{'domain_change': {'domain': 'd1', 'attach_nic': {'mac': '00:16:3e:00:00:01', 'bridge': 'fast'}}}");
	assert_int_equal(device_assigned_to_nic(d->change, "00:16:3e:00:00:01")->vlan, 42);
	refused(f, "no free virtual function for network 'fast'",
		creation(2, "", "'nics': [{'mac': '00:16:3e:00:00:02', 'bridge': 'fast'}]"));
	/* The agent neither creates nor removes a tap for it. */
	diff = domain_diff_find_first(have, d->change);
	assert_int_equal(diff.op, DIFF_HOSTDEV_ATTACH);
	domain_diff_apply(have, d->change, &diff);
	assert_int_equal(domain_diff_find_first(have, d->change).op, DIFF_NONE);
	diff = domain_diff_find_first(have, d->spec);
	assert_int_equal(diff.op, DIFF_HOSTDEV_DETACH);
	domain_diff_apply(have, d->spec, &diff);
	assert_int_equal(domain_diff_find_first(have, d->spec).op, DIFF_NONE);
	gantry__domain_spec__free_unpacked(have, NULL);
}

static void test_hotplugged_pci_device_is_reserved_and_gets_slot(void **state)
{
	struct fixture *f = *state;
	const Gantry__Domain *d = run(f, 1, "hostA", "'pci': ['0000:04:00.0']");
	struct qemu_steps steps = {0};

	fixture_ok(f, "{'domain_change': {'domain': 'd1', 'attach_pci': 'gpu'}}");
	refused(f, "no free device 'gpu'", creation(2, "hostA", GPU));
	assert_int_equal(qemu_plug_plan_attach_hostdev(d->change, 1, &steps, NULL), 0);
	assert_int_equal(steps.n, 2);
	assert_string_equal(json_string_value(json_object_get(steps.v[1].args, "addr")), "1.0");
	assert_string_equal(json_string_value(json_object_get(steps.v[1].args, "sysfsdev")),
			    "/sys/bus/pci/devices/0000:03:00.0");
	qemu_steps_clear(&steps);
	fixture_okf(f, "{'domain_changed': {'task_id': %d, 'host': 'hostA', 'reason': 'no'}}", (int)d->task_id);
	run(f, 2, "hostA", GPU);
}

static void test_failover_and_drain_plans_account_for_free_passthrough_devices(void **state)
{
	struct fixture *f = *state;
	Gantry__CtlPlanned *planned = PB_NEW(Gantry__CtlPlanned, gantry__ctl_planned__init);
	struct planner *planner;
	Gantry__CtlPlan *plan;

	run(f, 1, "hostA", GPU);
	run(f, 2, "hostA", GPU);
	assert_int_equal(whatif_fail_hosts(&f->m, (char *[]){"hostA"}, 1, &plan, NULL), 0);
	assert_int_equal(plan->n_moves, 2);
	assert_string_equal(plan->moves[0]->to, "hostB");
	assert_string_equal(plan->moves[1]->to, "");
	gantry__ctl_plan__free_unpacked(plan, NULL);

	fixture_ok(f, "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {'may_stop': true}}}");
	planner = planner_new(&f->m);
	manager_drain_predict(&f->m, planner, &(struct planner_loads){0}, model_host(&f->m, "hostA"), planned);
	assert_string_equal(planned->steps[0]->action, "restart");
	assert_string_equal(planned->steps[0]->to, "hostB");
	assert_string_equal(planned->steps[1]->action, "shutdown");
	assert_non_null(strstr(planned->steps[1]->reason, "hostB: needs 1 of 'gpu', 0 of 1 are free"));
	gantry__ctl_planned__free_unpacked(planned, NULL);
	planner_free(planner);
}

static void test_rules_and_ha_reserve_account_for_passthrough_devices(void **state)
{
	struct fixture *f = *state;
	struct planner *planner;
	struct buf why = {0};

	assert_int_equal(fixture_set(f, "reserve-hosts", "1"), 0);
	run(f, 1, "hostA", GPU);
	fixture_ok(f, creation(2, "", GPU));
	fixture_ok(f, "{'domain_goal': {'domain': 'd2', 'goal': 'stopped', 'how': 'destroy'}}");
	planner = planner_new(&f->m);
	assert_true(planner_breaks_failover_reserve(planner, model_domain(&f->m, "d2"), "hostA", &why));
	planner_free(planner);
	fixture_ok(f, "{'rule_create': {'rule': {'name': 'r', 'kind': 'apart', 'who': ['d1', 'd2']}}}");
	planner = planner_new(&f->m);
	assert_string_equal(
		planner_choose_host(planner, model_domain(&f->m, "d2"), &(struct planner_request){0}, NULL)->name,
		"hostB");
	planner_free(planner);
	buf_free(&why);
}

/* Returns whether the administrator of d1 may give it these fields. */
static bool may_edit(struct fixture *f, const char *fields)
{
	_cleanup_free_ char *text =
		str_printf("{'domain_edit': {'domain': 'd1', 'spec': {'uuid': '" UUID "1', %s}}}", fields);

	for (char *c = strchr(text, '\''); c; c = strchr(c, '\''))
		*c = '"';
	json_t *json = fixture_json(text);
	Gantry__Command *command = fixture_message(json, &gantry__command__descriptor);
	int rc = access_check_command(&f->m, access_find_user(&f->m, "otto"), command, &(struct err){0});

	json_decref(json);
	gantry__command__free_unpacked(command, NULL);
	return rc == 0;
}

static void test_unauthorized_user_cannot_claim_host_device(void **state)
{
	struct fixture *f = *state;
	const char *forged = "'held': [{'item': 'x', 'addresses': ['0000:04:00.0']}], 'device_ports': 99";

	run(f, 1, "hostA", "'pci': ['gpu', '0000:08:10.0']");
	fixture_ok(f, "{'user_set': {'name': 'otto', 'is_new': true}}");
	fixture_ok(f, "{'grant_set': {'user': 'otto', 'domain': 'd1', 'grant': {'role': 'admin'}}}");
	assert_true(may_edit(f, "'pci': ['gpu', '0000:08:10.0'], 'device_host': 'hostA'"));
	assert_false(may_edit(f, "'pci': ['gpu', 'gpu']"));
	assert_false(may_edit(f, "'device_host': 'hostB'"));
	fixture_ok(f, "{'grant_set': {'user': 'otto', 'grant': {'role': 'admin', 'device': 'gpu'}}}");
	assert_true(may_edit(f, "'pci': ['gpu', 'gpu']"));
	assert_false(may_edit(f, "'pci': ['0000:04:00.0']"));
	assert_false(may_edit(f, "'usb': ['hostbus=1,hostaddr=2']"));
	/* Only the cluster says what a domain holds. */
	assert_int_equal(run(f, 2, "hostA", forged)->spec->n_held, 0);
	fixture_okf(f, "{'domain_edit': {'domain': 'd2', 'seen': {}, 'spec': {%s}}}", forged);
	assert_int_equal(model_domain(&f->m, "d2")->spec->n_held + model_domain(&f->m, "d2")->n_pending, 0);
	assert_int_equal(model_domain(&f->m, "d2")->spec->device_ports, 0);
}

static void change_d1(struct fixture *f, const char *what)
{
	fixture_okf(f, "{'domain_change': {'domain': 'd1', %s}}", what);
	fixture_okf(f, "{'domain_changed': {'task_id': %d, 'host': 'hostA', 'ok': true}}", (int)f->result->task_id);
}

static void expect_restart_refused_on_host_b(struct fixture *f)
{
	fixture_ok(f, "{'domain_report': {'uuid': '" UUID "1', 'host': 'hostA', 'generation': 1, 'state': 'crashed'}}");
	refused(f, "belongs to hostA", "{'domain_place': {'uuid': '" UUID "1', 'host': 'hostB', 'generation': 2}}");
}

static void test_pending_address_keeps_its_host_when_last_one_is_detached(void **state)
{
	run(*state, 1, "hostA", "'pci': ['0000:04:00.0']");
	fixture_ok(*state, "{'domain_edit': {'domain': 'd1', 'seen': {'pci': ['0000:04:00.0']}, 'spec': {'pci': "
			   "['0000:03:00.0']}}}");
	change_d1(*state, "'detach_pci': '0000:04:00.0'");
	expect_restart_refused_on_host_b(*state);
}

static void test_attached_address_keeps_its_host_when_edit_removes_the_others(void **state)
{
	run(*state, 1, "hostA", "'pci': ['0000:04:00.0']");
	fixture_ok(*state, "{'domain_edit': {'domain': 'd1', 'seen': {'pci': ['0000:04:00.0']}, 'spec': {}}}");
	change_d1(*state, "'attach_pci': '0000:03:00.0'");
	expect_restart_refused_on_host_b(*state);
}

static void test_address_is_not_attached_while_edit_names_another_host(void **state)
{
	run(*state, 1, "hostA", "'pci': ['0000:04:00.0']");
	fixture_ok(*state, "{'domain_edit': {'domain': 'd1', 'seen': {'device_host': 'hostA'}, 'spec': {'device_host': "
			   "'hostB'}}}");
	refused(*state, "a device of hostB", "{'domain_change': {'domain': 'd1', 'attach_pci': '0000:03:00.0'}}");
	change_d1(*state, "'attach_pci': 'gpu'");
	assert_string_equal(model_domain(&((struct fixture *)*state)->m, "d1")->next_spec->device_host, "hostB");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pci_and_usb_specs_are_parsed_like_xl),
		TEST(test_device_mapping_assigns_whole_iommu_group),
		TEST(test_domain_with_pci_device_reports_no_free_pages),
		TEST(test_overlapping_device_mappings_are_both_satisfied),
		TEST(test_pci_address_pins_domain_to_one_host),
		TEST(test_invalid_passthrough_config_is_rejected),
		TEST(test_mediated_devices_are_counted_and_exclude_parent_device),
		TEST(test_nic_in_sriov_network_is_virtual_function),
		TEST(test_hotplugged_pci_device_is_reserved_and_gets_slot),
		TEST(test_failover_and_drain_plans_account_for_free_passthrough_devices),
		TEST(test_rules_and_ha_reserve_account_for_passthrough_devices),
		TEST(test_unauthorized_user_cannot_claim_host_device),
		TEST(test_pending_address_keeps_its_host_when_last_one_is_detached),
		TEST(test_attached_address_keeps_its_host_when_edit_removes_the_others),
		TEST(test_address_is_not_attached_while_edit_names_another_host),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
