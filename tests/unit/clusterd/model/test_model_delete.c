/* Deleting a domain with its volumes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/domains/model_delete.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define DISK(vdev, name, more) "{'vdev': '" vdev "', 'pool': 'vms', 'volume': '" name "', 'format': 'raw'" more "}"
#define DELETE(more) "{'domain_undefine': {'domain': 'vm1', 'volumes': true, " more "}}"
#define ALL "'checked_volumes': ['vms/a', 'vms/b', 'vms/ro', 'vms/cd.iso', 'vms/other']"

static struct fixture f;

static void define(unsigned n, const char *disks)
{
	fixture_okf(&f,
		    "{'domain_create': {'spec': {'name': 'vm%u', 'uuid': '00000000-0000-4000-8000-00000000000%u', "
		    "'type': 'hvm', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [%s]}}}",
		    n, n, disks);
}

static int set_up(void **state)
{
	static const char *const volumes[] = {"a", "b", "ro", "cd.iso", "other"};

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/srv'}}}");
	for (size_t i = 0; i < ARRAY_SIZE(volumes); i++) {
		fixture_okf(&f,
			    "{'volume_create': {'volume': {'pool': 'vms', 'name': '%s', 'host': 'hostC', "
			    "'size_bytes': 1073741824, 'format': 'raw'}}}",
			    volumes[i]);
		fixture_okf(
			&f,
			"{'volume_report': {'pool': 'vms', 'name': '%s', 'host': 'hostC', 'task_id': %zu, 'ok': true}}",
			volumes[i], i + 1);
	}
	define(1, DISK("xvda", "a", "") "," DISK("xvdb", "b", "") "," DISK("xvde", "ro", ", 'readonly': true") "," DISK(
			  "hdc", "cd.iso", ", 'readonly': true, 'cdrom': true"));
	return 0;
}

static int tear_down(void **state)
{
	fixture_end(&f);
	return 0;
}

static void assert_deleting(const char *expected)
{
	struct buf names = {0};

	for (size_t i = 0; i < f.m.state->n_volumes; i++)
		if (f.m.state->volumes[i]->state == GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING)
			buf_printf(&names, "%s%s", names.len ? " " : "", f.m.state->volumes[i]->name);
	assert_string_equal(buf_str(&names), expected);
	assert_null(model_domain(&f.m, "vm1"));
	buf_free(&names);
}

static void test_only_own_writable_volumes_are_deleted_after_confirmation(void **state)
{
	fixture_refused(&f, STATUS(NEEDS_FORCE), "would lose all data on volumes vms/a, vms/b: --yes", DELETE(ALL));
	fixture_ok(&f, DELETE("'force': true, " ALL));
	assert_string_equal(f.result->text, "vm1 was deleted with volumes vms/a, vms/b; volumes vms/ro (a read-only "
					    "disk), vms/cd.iso (an ISO image) stay");
	assert_int_equal(f.result->deleted_volumes[1]->task, f.result->task_id);
	assert_deleting("a b");
}

static void test_volumes_stay_and_are_named_without_the_option(void **state)
{
	fixture_ok(&f, "{'domain_undefine': {'domain': 'vm1', " ALL "}}");
	assert_non_null(strstr(f.result->text, "vm1 was deleted; volumes vms/a, vms/b, "));
	assert_deleting("");
}

static void test_volume_attached_after_the_check_of_rights_stays(void **state)
{
	fixture_ok(&f, DELETE("'force': true, 'checked_volumes': ['vms/a']"));
	assert_deleting("a");
}

static void test_volume_that_another_domain_gets_at_its_next_start_stays(void **state)
{
	define(2, DISK("xvda", "other", ""));
	Gantry__Domain *other = model_domain(&f.m, "vm2");
	other->next_spec = pb_clone(other->spec);
	pb_set_string(&other->next_spec->disks[0]->volume, "a");
	fixture_ok(&f, DELETE("'force': true, " ALL));
	assert_deleting("b");
}

static void test_backing_volume_stays(void **state)
{
	struct model indexed;

	model_volume(&f.m, "vms", "other")->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	pb_set_string(&model_volume(&f.m, "vms", "other")->stands_on, "b");
	model_copy(&f.m, &indexed);
	model_free(&f.m);
	f.m = indexed;
	fixture_ok(&f, DELETE("'force': true, " ALL));
	assert_deleting("a");
}

static void test_nothing_is_deleted_while_a_volume_is_busy_or_its_host_lost(void **state)
{
	fixture_ok(&f, "{'volume_resize': {'pool': 'vms', 'name': 'b', 'size_bytes': 2147483648}}");
	fixture_refused(&f, STATUS(RETRY), "task 6", DELETE("'force': true, " ALL));
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1, 'reason': 'fire'}}");
	fixture_refused(&f, STATUS(RETRY), "on hostC alone", DELETE("'force': true, " ALL));
}

static void test_checked_volumes_of_a_client_are_replaced(void **state)
{
	Gantry__CmdDomainUndefine *c = PB_NEW(Gantry__CmdDomainUndefine, gantry__cmd_domain_undefine__init);

	pb_set_string(&c->domain, "vm1");
	pb_string_append(&c->checked_volumes, &c->n_checked_volumes, "vms/other");
	c->volumes = true;
	model_list_volumes_to_delete(&f.m, c);
	assert_int_equal(c->n_checked_volumes, 2);
	assert_string_equal(c->checked_volumes[0], "vms/a");
	gantry__cmd_domain_undefine__free_unpacked(c, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_only_own_writable_volumes_are_deleted_after_confirmation, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_volumes_stay_and_are_named_without_the_option, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_volume_attached_after_the_check_of_rights_stays, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_volume_that_another_domain_gets_at_its_next_start_stays, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_backing_volume_stays, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_nothing_is_deleted_while_a_volume_is_busy_or_its_host_lost, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_checked_volumes_of_a_client_are_replaced, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
