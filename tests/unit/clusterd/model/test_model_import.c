/* An import owns its volumes until its domain exists. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define START "{'proposer': 2, 'import_start': {'pool': 'vms', 'name': 'web'}}"
#define CANCEL "{'task_cancel': {'task_id': 1}}"
#define DEMOTE "{'host_demote': {'node_id': 2}}"
#define EXIT(status) "{'import_report': {'task_id': 1, 'exited': true, 'status': '" status "', 'reason': 'why'}}"
#define CREATE_DOMAIN(task)                                                                                            \
	"{'import_task': " task ", 'domain_create': {'spec': {'name': 'web', 'vcpus': 1, "                             \
	"'uuid': '00000000-0000-4000-8000-000000000001', 'memory_bytes': 1073741824, "                                 \
	"'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'a'}]}}}"

static Gantry__Volume *volume(struct fixture *f, const char *name)
{
	return model_volume(&f->m, "vms", name);
}

static void finish_work(struct fixture *f, const char *name, Gantry__VolumeState work)
{
	assert_int_equal(volume(f, name)->state, work);
	fixture_okf(f,
		    "{'volume_report': {'pool': 'vms', 'name': '%s', 'host': '%s', 'task_id': %u, 'ok': true, "
		    "'size_bytes': 512}}",
		    name, volume(f, name)->host, (unsigned)volume(f, name)->task_id);
}

static void start_cluster(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.79.0.254/pool'}}}");
}

/* Task 1 on hostB has created the volume a, and is creating b. */
static void start(struct fixture *f)
{
	start_cluster(f);
	fixture_ok(f, START);
	for (char name = 'a'; name <= 'b'; name++)
		fixture_okf(
			f,
			"{'import_task': 1, 'volume_create': {'volume': {'pool': 'vms', 'name': '%c', 'host': 'hostB', "
			"'file': {'path': '/proc/9/fd/3'}}}}",
			name);
	finish_work(f, "a", VOL(CREATING));
}

static void end(struct fixture *f, Gantry__TaskState state, size_t volumes)
{
	struct buf faults = {0};

	assert_int_equal(model_task(&f->m, 1)->state, state);
	assert_int_equal(f->m.state->n_volumes, volumes);
	for (size_t i = 0; i < volumes; i++)
		assert_true(f->m.state->volumes[i]->state == VOL(READY) && !f->m.state->volumes[i]->import_task);
	if (model_check_invariants(&f->m, &faults))
		fail_msg("%s", buf_str(&faults));
	fixture_end(f);
}

static void kill_host(struct fixture *f)
{
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
}

static void test_cancelled_import_deletes_volume_that_completes_late(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, CANCEL);
	assert_true(volume(&f, "b")->give_up);
	fixture_refused(&f, STATUS(CONSTRAINT), "can create nothing", CREATE_DOMAIN("1"));
	fixture_ok(&f, EXIT("ok"));
	finish_work(&f, "a", VOL(DELETING));
	finish_work(&f, "b", VOL(CREATING));
	assert_int_equal(model_task(&f.m, 1)->state, TASK(RUNNING));
	finish_work(&f, "b", VOL(DELETING));
	end(&f, TASK(CANCELLED), 0);
}

static void test_other_host_deletes_volumes_of_dead_importer(void **state)
{
	struct fixture f;

	start(&f);
	kill_host(&f);
	fixture_ok(&f, "{'volume_take_over': {'pool': 'vms', 'name': 'b', 'task_id': 3, 'host': 'hostA'}}");
	assert_string_equal(volume(&f, "a")->host, "hostA");
	finish_work(&f, "a", VOL(DELETING));
	finish_work(&f, "b", VOL(DELETING));
	end(&f, TASK(FAILED), 0);
}

static void test_import_fails_without_waiting_for_the_remains_of_its_volume(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f,
		   "{'volume_report': {'pool': 'vms', 'name': 'b', 'host': 'hostB', 'task_id': 3, 'partial': true}}");
	fixture_ok(&f, EXIT("failed"));
	finish_work(&f, "a", VOL(DELETING));
	assert_int_equal(model_task(&f.m, 1)->state, TASK(FAILED));
	finish_work(&f, "b", VOL(DELETING));
	end(&f, TASK(FAILED), 0);
}

static void test_failed_import_spares_volume_that_a_user_has_attached(void **state)
{
	struct fixture f;

	start(&f);
	finish_work(&f, "b", VOL(CREATING));
	fixture_ok(&f, CREATE_DOMAIN("0"));
	fixture_ok(&f, EXIT("bad_data"));
	finish_work(&f, "b", VOL(DELETING));
	end(&f, TASK(FAILED), 1);
}

static void test_import_whose_domain_exists_survives_cancel_and_death(void **state)
{
	struct fixture f;

	start(&f);
	finish_work(&f, "b", VOL(CREATING));
	fixture_ok(&f, CREATE_DOMAIN("1"));
	fixture_refused(&f, STATUS(CONSTRAINT), "cannot be cancelled", CANCEL);
	kill_host(&f);
	end(&f, TASK(DONE), 2);
}

static void test_imports_and_their_steps_are_bounded(void **state)
{
	struct fixture f;

	start(&f);
	for (int i = 1; i < LIMIT_IMPORTS; i++)
		fixture_ok(&f, START);
	fixture_refused(&f, STATUS(RETRY), "which is the limit", START);
	for (int i = 0; i <= LIMIT_IMPORT_STEPS; i++)
		fixture_okf(&f, "{'import_report': {'task_id': 1, 'step': '%d'}}", i);
	assert_string_equal(model_task(&f.m, 1)->import->steps[0], "1");
	fixture_end(&f);
}

static void test_import_ends_when_its_host_cannot_report(void **state)
{
	static const struct {
		Gantry__TaskState state;
		const char *commands[4];
	} rows[] = {
		{TASK(FAILED), {"{'host_remove': {'name': 'hostB', 'node_id': 2}}"}},
		{TASK(FAILED), {"{'host_role': {'name': 'hostB', 'worker': true}}", DEMOTE, DEMOTE}},
		{TASK(CANCELLED), {"{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}", CANCEL}},
	};
	struct fixture f;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		start_cluster(&f);
		fixture_ok(&f, START);
		for (const char *const *command = rows[i].commands; *command; command++)
			fixture_ok(&f, *command);
		end(&f, rows[i].state, 0);
	}
}

static void test_importing_host_is_not_switched_off_to_save_power(void **state)
{
	const char *standby = "{'host_mode': {'host': 'hostB', 'mode': 'asleep'}}";
	struct fixture f;

	start_cluster(&f);
	fixture_ok(&f, START);
	fixture_refused(&f, STATUS(RETRY), "is needed", standby);
	fixture_ok(&f, EXIT("ok"));
	fixture_ok(&f, standby);
	end(&f, TASK(DONE), 0);
}

static void test_volume_from_file_can_be_cancelled(void **state)
{
	struct fixture f;

	start_cluster(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'host': 'hostB', "
		       "'file': {'path': '/proc/9/fd/3'}}}}");
	fixture_ok(&f, CANCEL);
	fixture_ok(&f, "{'volume_report': {'pool': 'vms', 'name': 'a', 'host': 'hostB', 'task_id': 1}}");
	end(&f, TASK(CANCELLED), 0);
}

static void test_cancelled_domain_of_import_is_removed_and_its_image_stays(void **state)
{
	struct fixture f;

	start(&f);
	finish_work(&f, "b", VOL(CREATING));
	fixture_ok(&f, "{'import_task': 1, 'domain_create': {'spec': {'name': 'web', 'vcpus': 1, "
		       "'uuid': '00000000-0000-4000-8000-000000000001', 'memory_bytes': 1073741824, "
		       "'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web'}]}, "
		       "'new_volumes': [{'pool': 'vms', 'name': 'web', 'copy_of': 'a'}]}}");
	fixture_ok(&f, CANCEL);
	finish_work(&f, "web", VOL(CREATING));
	finish_work(&f, "web", VOL(DELETING));
	fixture_ok(&f, EXIT("failed"));
	assert_null(model_domain(&f.m, "web"));
	end(&f, TASK(FAILED), 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_cancelled_domain_of_import_is_removed_and_its_image_stays),
		cmocka_unit_test(test_cancelled_import_deletes_volume_that_completes_late),
		cmocka_unit_test(test_other_host_deletes_volumes_of_dead_importer),
		cmocka_unit_test(test_import_fails_without_waiting_for_the_remains_of_its_volume),
		cmocka_unit_test(test_failed_import_spares_volume_that_a_user_has_attached),
		cmocka_unit_test(test_import_whose_domain_exists_survives_cancel_and_death),
		cmocka_unit_test(test_imports_and_their_steps_are_bounded),
		cmocka_unit_test(test_import_ends_when_its_host_cannot_report),
		cmocka_unit_test(test_importing_host_is_not_switched_off_to_save_power),
		cmocka_unit_test(test_volume_from_file_can_be_cancelled),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
