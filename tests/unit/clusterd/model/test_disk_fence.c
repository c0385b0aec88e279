/* Fencing hosts with the disks of their pools: what the model allows, and when the confirmation is complete. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "tests/unit/model_fixture.h"

#define SAN(name, number)                                                                                              \
	"{'pool_create': {'pool': {'name': '" name "', 'type': 'lvm_shared', 'target': '/dev/" name                    \
	"', 'lun': 'iscsi://10.0.0.8/iqn.2020-01.com.example:a/" number "'}}}"
#define UUID "00000000-0000-4000-8000-00000000000"
#define DOMAIN(name, number, disk)                                                                                     \
	"{'domain_create': {'start': true, 'spec': {'name': '" name "', 'uuid': '" UUID number                         \
	"', 'memory_bytes': 67108864, 'vcpus': 1, 'disks': [{'vdev': 'xvda', " disk "}]}}}"
#define PLACED(number) "{'domain_place': {'uuid': '" UUID number "', 'host': 'hostB', 'generation': 1}}"

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, SAN("san", "1"));
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'nfs', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'own', 'type': 'dir', 'target': '/srv'}}}");
}

static void fence(struct fixture *f, const char *pools)
{
	char *text = str_printf("{'fence_set': {'host': 'hostB', 'devices': [{'agent': 'fence_pool', 'level': 1, "
				"'params': [{'key': 'pool', 'value': '%s'}]}]}}",
				pools);

	fixture_ok(f, text);
	free(text);
}

static void test_storage_fencing_requires_san_pool(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "cannot fence a host",
			"{'fence_set': {'host': 'hostB', 'devices': [{'agent': 'fence_pool', 'params': [{'key': "
			"'pool', 'value': 'san,nfs'}]}]}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "needs pool=NAME",
			"{'fence_set': {'host': 'hostB', 'devices': [{'agent': 'fence_pool'}]}}");
	fixture_end(&f);
}

static void assert_elsewhere(struct fixture *f, const char *expected)
{
	char *text = model_find_unfenced_storage(&f->m, "hostB", model_host(&f->m, "hostB")->fence[0]);

	if (expected)
		assert_non_null(text);
	else
		assert_null(text);
	if (expected && !strstr(text, expected))
		fail_msg("'%s' has not '%s'", text, expected);
	free(text);
}

/* One guest with a disk elsewhere, and the confirmation is worth nothing. */
static void test_storage_fencing_counts_only_if_it_covers_all_disks(void **state)
{
	struct fixture f;

	start(&f);
	fence(&f, "san");
	fixture_ok(&f, DOMAIN("web1", "1", "'path': '/dev/sdx', 'readonly': true"));
	fixture_ok(&f, PLACED("1"));
	assert_elsewhere(&f, NULL);
	fixture_ok(&f, DOMAIN("web2", "2", "'path': '/dev/sdx'"));
	assert_elsewhere(&f, NULL);
	fixture_ok(&f, PLACED("2"));
	assert_elsewhere(&f, "web2 writes to /dev/sdx");
	fixture_end(&f);
}

static void test_agents_receive_list_of_pools_used_for_scsi_fencing(void **state)
{
	Gantry__AgentGoals *goals;
	struct fixture f;

	start(&f);
	fence(&f, "san");
	goals = model_build_agent_goals(&f.m, "hostC", 1, 1);
	assert_int_equal(goals->n_disk_fences, 1);
	assert_string_equal(goals->disk_fences[0], "san");
	assert_false(goals->disk_reserved);
	gantry__agent_goals__free_unpacked(goals, NULL);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "fences host hostB", "{'pool_delete': {'name': 'san'}}");
	fixture_ok(&f, SAN("san2", "2"));
	fence(&f, "san2,san");
	goals = model_build_agent_goals(&f.m, "hostC", 1, 1);
	assert_int_equal(goals->n_disk_fences, 2);
	gantry__agent_goals__free_unpacked(goals, NULL);
	fixture_ok(&f, "{'fence_set': {'host': 'hostB'}}");
	goals = model_build_agent_goals(&f.m, "hostC", 1, 1);
	assert_int_equal(goals->n_disk_fences, 0);
	gantry__agent_goals__free_unpacked(goals, NULL);
	fixture_ok(&f, "{'pool_delete': {'name': 'san'}}");
	fixture_end(&f);
}

/* Its guests would write again. */
static void test_storage_fence_device_cannot_be_removed_while_host_is_fenced(void **state)
{
	struct fixture f;

	start(&f);
	fence(&f, "san");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "is being fenced", "{'fence_set': {'host': 'hostB'}}");
	fixture_ok(&f, SAN("san2", "2"));
	fence(&f, "san2,san");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off', "
		       "'confirmed_by': 'disks'}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "may still run", "{'fence_set': {'host': 'hostB'}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'online', 'incarnation': 2}}");
	fixture_ok(&f, "{'fence_set': {'host': 'hostB'}}");
	fixture_end(&f);
}

static void report_boot(struct fixture *f, const char *boot)
{
	char *text = str_printf("{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 1, 'boot': '%s'}}}", boot);

	fixture_ok(f, text);
	free(text);
}

/* Without a boot it has lost its locks, whatever it thinks. */
static void test_storage_fenced_host_gets_no_domains_until_reboot(void **state)
{
	const Gantry__Host *h;
	struct fixture f;

	start(&f);
	h = model_host(&f.m, "hostB");
	report_boot(&f, "one");
	fence(&f, "san");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off', "
		       "'confirmed_by': 'disks'}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'online', 'incarnation': 2}}");
	report_boot(&f, "one");
	assert_int_equal(h->mode, GANTRY__HOST_MODE__HOST_MODE_CORDONED);
	assert_non_null(strstr(h->mode_reason, "lost its locks"));
	report_boot(&f, "two");
	assert_int_equal(h->mode, GANTRY__HOST_MODE__HOST_MODE_ACTIVE);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_storage_fencing_requires_san_pool),
		cmocka_unit_test(test_storage_fencing_counts_only_if_it_covers_all_disks),
		cmocka_unit_test(test_agents_receive_list_of_pools_used_for_scsi_fencing),
		cmocka_unit_test(test_storage_fence_device_cannot_be_removed_while_host_is_fenced),
		cmocka_unit_test(test_storage_fenced_host_gets_no_domains_until_reboot),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
