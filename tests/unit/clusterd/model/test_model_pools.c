/* Pools and volumes whose hosts or storage do not return: marks, invalid leases, removals, cancelled moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/reason.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define VOL(x) GANTRY__VOLUME_STATE__VOLUME_STATE_##x
#define TASK(x) GANTRY__TASK_STATE__TASK_STATE_##x
#define FIXTURE_CLUSTER "11111111-2222-4333-8444-555555555555"
#define UUID "00000000-0000-4000-8000-000000000001"
#define NEXT_UUID "00000000-0000-4000-8000-000000000002"
#define WEB1                                                                                                           \
	"{'domain_create': {'spec': {'name': 'web1', 'uuid': '" UUID                                                   \
	"', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web1', "      \
	"'format': 'raw'}]}}}"

static void report_result(struct fixture *f, const char *pool, const char *name, bool ok)
{
	const Gantry__Volume *v = model_volume(&f->m, pool, name);
	_cleanup_free_ char *text = str_printf("{'volume_report': {'pool': '%s', 'name': '%s', 'host': '%s', "
					       "'task_id': %llu, 'ok': %s, 'reason': '%s'}}",
					       pool, name, v->host, (unsigned long long)v->task_id,
					       ok ? "true" : "false", ok ? "" : "no answer");

	fixture_ok(f, text);
}

/* Two pools on NFS; in one of them the disk of web1, which runs on hostB. */
static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.79.0.254/pool'}}}");
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'new', 'type': 'nfs', 'target': 'nfs://10.79.0.253/pool'}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'web1', 'format': 'raw', 'size_bytes': "
		      "1048576, 'host': 'hostB'}}}");
	report_result(f, "vms", "web1", true);
	fixture_ok(f, WEB1);
	fixture_ok(f, "{'domain_start': {'domain': 'web1'}}");
	fixture_ok(f, "{'domain_place': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 1}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 1, 'state': 'running'}}");
}

static void stop(struct fixture *f)
{
	fixture_ok(f, "{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_ok(f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 1, 'state': 'stopped'}}");
}

static const char *first_void_uuid(const Gantry__Volume *v)
{
	return v->n_void_leases ? v->void_leases[0]->domain_uuid : "";
}

static size_t known_to(struct fixture *f, const char *host, const char *void_uuid)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, 1);
	size_t n = goals->n_known_volumes;

	if (n > 0)
		assert_string_equal(first_void_uuid(goals->known_volumes[0]), void_uuid);
	gantry__agent_goals__free_unpacked(goals, NULL);
	return n;
}

static void start_in_marked_pool(struct fixture *f)
{
	start(f);
	fixture_ok(f,
		   "{'pool_mark_report': {'pool': 'vms', 'target': 'nfs://10.79.0.254/pool', 'mark': '" FIXTURE_CLUSTER
		   "/vms'}}");
}

static void start_again_on_host_c(struct fixture *f)
{
	fixture_ok(f, "{'domain_start': {'domain': 'web1'}}");
	fixture_ok(f, "{'domain_place': {'uuid': '" UUID "', 'host': 'hostC', 'generation': 2}}");
}

static void assert_first_run_is_void(struct fixture *f, const char *pool, const char *name)
{
	assert_string_equal(first_void_uuid(model_volume(&f->m, pool, name)), UUID);
	assert_int_equal(model_volume(&f->m, pool, name)->void_leases[0]->generation, 1);
}

static void test_restore_of_deleted_domain_continues_after_its_last_lease(void **state)
{
	struct fixture f;

	start(&f);
	stop(&f);
	fixture_ok(&f, "{'domain_start': {'domain': 'web1'}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 2}}");
	fixture_ok(&f, "{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 2, 'state': 'stopped'}}");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web1'}}");
	fixture_ok(&f, "{'domain_restore': {'image': 'vms/copy', 'force': true, 'found': {'place': 'vms/copy', 'pool': "
		       "'vms', 'name': 'copy', 'domain_uuid': '" UUID "', 'generation': 1}, 'spec': {'name': 'web1', "
		       "'memory_bytes': 1073741824, 'vcpus': 1, "
		       "'uuid': '" UUID "', 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web1'}]}}}");
	assert_int_equal(model_domain(&f.m, "web1")->generation, 2);
	fixture_end(&f);
}

static void test_disk_leases_are_void_once_their_run_has_ended(void **state)
{
	struct fixture f;

	start_in_marked_pool(&f);
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'web1', 'to': 'new'}}");
	report_result(&f, "new", "web1", true);
	assert_int_equal(model_volume(&f.m, "vms", "web1")->n_void_leases, 0);
	stop(&f);
	assert_first_run_is_void(&f, "vms", "web1");
	assert_first_run_is_void(&f, "new", "web1");
	start_again_on_host_c(&f);
	assert_first_run_is_void(&f, "vms", "web1");
	fixture_ok(&f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostC', 'generation': 2, 'state': 'running'}}");
	assert_int_equal(model_volume(&f.m, "vms", "web1")->n_void_leases, 0);
	fixture_end(&f);
}

static void test_lease_is_void_if_host_dies_during_hotplug(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'size_bytes': 9, 'host': 'hostB'}}}");
	report_result(&f, "vms", "a", true);
	fixture_ok(
		&f,
		"{'domain_change': {'domain': 'web1', 'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'a'}}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	assert_first_run_is_void(&f, "vms", "a");
	fixture_end(&f);
}

static void test_next_domain_learns_of_void_leases_even_after_failed_start(void **state)
{
	struct fixture f;

	start_in_marked_pool(&f);
	stop(&f);
	fixture_ok(&f, "{'domain_change': {'domain': 'web1', 'detach_disk': 'xvda'}}");
	fixture_ok(&f,
		   "{'domain_create': {'start': true, 'spec': {'name': 'next', 'uuid': '" NEXT_UUID "', 'vcpus': 1, "
		   "'memory_bytes': 1073741824, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web1'}]}}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" NEXT_UUID "', 'host': 'hostC', 'generation': 1}}");
	assert_int_equal(known_to(&f, "hostC", UUID), 1);
	assert_int_equal(known_to(&f, "hostA", ""), 0);
	fixture_ok(&f,
		   "{'domain_report': {'uuid': '" NEXT_UUID "', 'host': 'hostC', 'generation': 1, 'state': 'failed'}}");
	assert_first_run_is_void(&f, "vms", "web1");
	assert_int_equal(model_volume(&f.m, "vms", "web1")->n_void_leases, 2);
	fixture_end(&f);
}

static void test_disk_leases_of_undefined_domain_are_invalidated(void **state)
{
	struct fixture f;

	start_in_marked_pool(&f);
	assert_int_equal(known_to(&f, "hostC", ""), 0);
	stop(&f);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web1'}}");
	assert_first_run_is_void(&f, "vms", "web1");
	/* One that is made anew by the same uuid goes on behind them. */
	fixture_ok(&f, WEB1);
	assert_int_equal(model_domain(&f.m, "web1")->generation, 1);
	start_again_on_host_c(&f);
	assert_int_equal(known_to(&f, "hostC", UUID), 1);
	fixture_end(&f);
}

static void test_pool_ownership_marker_is_set_once_by_this_cluster(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(known_to(&f, "hostA", ""), 1);
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_RETRY, "mark",
		"{'pool_mark_report': {'pool': 'vms', 'target': 'nfs://10.79.0.254/pool', 'mark': 'other/vms'}}");
	fixture_ok(&f,
		   "{'pool_mark_report': {'pool': 'vms', 'target': 'nfs://10.79.0.254/pool', 'mark': '" FIXTURE_CLUSTER
		   "/vms'}}");
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_RETRY, "mark",
		"{'pool_mark_report': {'pool': 'vms', 'target': 'nfs://10.79.0.254/pool', 'mark': '" FIXTURE_CLUSTER
		"/old'}}");
	assert_int_equal(known_to(&f, "hostA", ""), 0);
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_BAD_DATA, "mark",
		"{'pool_create': {'pool': {'name': 'x', 'type': 'nfs', 'target': 'nfs://a/b', 'mark': 'u/x'}}}");
	fixture_end(&f);
}

static void test_pool_forget_removes_permanently_lost_pool(void **state)
{
	struct fixture f;
	uint64_t task;

	start(&f);
	stop(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "pool forget vms", "{'pool_delete': {'name': 'vms'}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "disk of domain 'web1'",
			"{'pool_delete': {'name': 'vms', 'forget': true}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "disk of domain 'web1'",
			"{'volume_delete': {'pool': 'vms', 'name': 'web1', 'forget': true}}");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web1'}}");
	/* It is being deleted, and the store does not answer. */
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'web1'}}");
	task = f.result->task_id;
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'size_bytes': 9, 'host': 'hostB'}}}");
	report_result(&f, "vms", "a", true);
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'a'}}");
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'a', 'forget': true}}");
	assert_null(model_volume(&f.m, "vms", "a"));
	fixture_ok(&f, "{'pool_delete': {'name': 'vms', 'forget': true}}");
	assert_null(model_volume(&f.m, "vms", "web1"));
	assert_null(model_pool(&f.m, "vms"));
	assert_int_equal(model_task(&f.m, task)->state, TASK(FAILED));
	fixture_end(&f);
}

static void test_cancelled_volume_move_ends_immediately(void **state)
{
	struct fixture f;
	uint64_t task;

	start(&f);
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'web1', 'to': 'new'}}");
	task = f.result->task_id;
	report_result(&f, "new", "web1", true);
	_cleanup_free_ char *cancel = str_printf("{'task_cancel': {'task_id': %llu}}", (unsigned long long)task);
	fixture_ok(&f, cancel);
	assert_int_equal(model_task(&f.m, task)->state, TASK(CANCELLED));
	assert_string_equal(model_domain(&f.m, "web1")->spec->disks[0]->pool, "vms");
	/* What was copied goes when its storage is back. */
	assert_int_equal(model_volume(&f.m, "new", "web1")->state, VOL(DELETING));
	assert_true(model_volume(&f.m, "new", "web1")->unwanted);
	report_result(&f, "new", "web1", true);
	assert_null(model_volume(&f.m, "new", "web1"));
	fixture_end(&f);
}

/* A host loses power for a moment while it makes the copy. What it has written has no name yet: the task's number says
 * that it may be removed. */
static void test_interrupted_volume_move_leaves_no_partial_volume(void **state)
{
	const Gantry__Volume *copy;
	struct fixture f;
	uint64_t task;

	start(&f);
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'web1', 'to': 'new'}}");
	task = f.result->task_id;
	fixture_ok(&f, "{'domain_report': {'uuid': '" UUID "', 'host': 'hostB', 'generation': 1, 'state': 'stopped'}}");
	assert_int_equal(model_task(&f.m, task)->state, TASK(FAILED));
	copy = model_volume(&f.m, "new", "web1");
	assert_int_equal(copy->state, VOL(DELETING));
	assert_true(copy->half);
	assert_int_equal(copy->half_of, task);
	report_result(&f, "new", "web1", true);
	assert_null(model_volume(&f.m, "new", "web1"));
	fixture_end(&f);
}

static void test_partial_target_of_failed_volume_move_is_deleted(void **state)
{
	const Gantry__Volume *copy;
	struct fixture f;
	uint64_t task;

	start(&f);
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'web1', 'to': 'new'}}");
	task = f.result->task_id;
	fixture_okf(
		&f,
		"{'volume_report': {'pool': 'new', 'name': 'web1', 'host': 'hostB', 'task_id': %u, 'partial': true}}",
		(unsigned)task);
	assert_int_equal(model_task(&f.m, task)->state, TASK(FAILED));
	copy = model_volume(&f.m, "new", "web1");
	assert_non_null(copy);
	assert_true(copy->state == VOL(DELETING) && copy->half);
	assert_int_equal(copy->half_of, task);
	report_result(&f, "new", "web1", true);
	assert_null(model_volume(&f.m, "new", "web1"));
	fixture_end(&f);
}

static void test_failed_creation_that_has_left_a_part_is_followed_by_its_deletion(void **state)
{
	const Gantry__Volume *v;
	struct fixture f;
	uint64_t task;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'size_bytes': 9, 'host': 'hostB'}}}");
	task = f.result->task_id;
	_cleanup_free_ char *report = str_printf("{'volume_report': {'pool': 'vms', 'name': 'a', 'host': '%s', "
						 "'task_id': %llu, 'reason': 'read-only', 'partial': true}}",
						 model_volume(&f.m, "vms", "a")->host, (unsigned long long)task);

	fixture_ok(&f, report);
	assert_int_equal(model_task(&f.m, task)->state, TASK(FAILED));
	v = model_volume(&f.m, "vms", "a");
	assert_non_null(v);
	assert_int_equal(v->state, VOL(DELETING));
	assert_true(v->half && v->unwanted);
	assert_int_equal(v->half_of, task);
	report_result(&f, "vms", "a", true);
	assert_null(model_volume(&f.m, "vms", "a"));
	fixture_end(&f);
}

static void expect_reason(const struct fixture *f, const char *text, const char *expected)
{
	Gantry__Volume *shown = pb_clone(model_volume(&f->m, "vms", "a"));

	assert_string_equal(shown->reason, text);
	reason_render_into_object(shown);
	assert_string_equal(shown->reason, expected);
	gantry__volume__free_unpacked(shown, NULL);
}

#define EXPORT_WEB1 "{'volume_export': {'domain': 'web1', 'host': 'hostC', 'file': {'path': '/a', 'format': 'ova'}}}"

static void test_domain_export_holds_all_disks_until_its_host_has_stopped(void **state)
{
	Gantry__AgentGoals *goals;
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "hostB", EXPORT_WEB1);
	stop(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'new', 'name': 'b', 'format': 'raw', 'size_bytes': 512, "
		       "'host': 'hostA'}}}");
	report_result(&f, "new", "b", true);
	fixture_ok(&f, "{'domain_change': {'domain': 'web1', 'attach_disk': {'vdev': 'xvdb', 'pool': 'new', "
		       "'volume': 'b', 'format': 'raw'}}}");
	fixture_ok(&f, EXPORT_WEB1);
	const Gantry__Task *task = model_task(&f.m, f.result->task_id);
	_cleanup_free_ char *cancel = str_printf("{'task_cancel': {'task_id': %llu}}", (unsigned long long)task->id);
	fixture_ok(&f, cancel);
	fixture_refused(&f, STATUS(RETRY), "exported", "{'domain_start': {'domain': 'web1'}}");
	fixture_refused(&f, STATUS(RETRY), "exported",
			"{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_refused(&f, STATUS(RETRY), "exported",
			"{'volume_resize': {'pool': 'new', 'name': 'b', 'size_bytes': 1024}}");
	goals = model_build_agent_goals(&f.m, "hostC", 1, 1);
	assert_int_equal(goals->n_volumes, 1);
	assert_true(goals->volumes[0]->volume->give_up);
	assert_string_equal(goals->volumes[0]->other_disks[0]->volume->name, "b");
	gantry__agent_goals__free_unpacked(goals, NULL);
	report_result(&f, "vms", "web1", false);
	assert_int_equal(task->state, TASK(CANCELLED));
	fixture_ok(&f, EXPORT_WEB1);
	assert_false(model_volume(&f.m, "vms", "web1")->give_up);
	fixture_end(&f);
}

static void test_failed_volume_operation_has_reason_code(void **state)
{
	const char *export = "{'volume_export': {'pool': 'vms', 'name': 'a', 'host': 'hostC', 'file': "
			     "{'path': '/proc/9/fd/3', 'format': 'raw'}}}";
	_cleanup_free_ char *take_over = NULL;
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'size_bytes': 9, 'host': 'hostC'}}}");
	report_result(&f, "vms", "a", true);
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'a'}}");
	report_result(&f, "vms", "a", false);
	expect_reason(&f, "", "hostC failed to delete the volume: no answer");
	fixture_ok(&f, export);
	report_result(&f, "vms", "a", true);
	expect_reason(&f, "", "");
	fixture_ok(&f, export);
	take_over = str_printf("{'volume_take_over': {'pool': 'vms', 'name': 'a', 'host': 'hostB', 'task_id': %llu}}",
			       (unsigned long long)f.result->task_id);
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'dead', 'confirmation': 'off', 'incarnation': 1}}");
	fixture_ok(&f, take_over);
	expect_reason(&f, "", "its host failed: export the volume again");
	fixture_end(&f);
}

#define CEPH "'name': 'ceph', 'type': 'ceph', 'target': 'rbd:vms@10.79.0.254', 'ceph_user': 'gantry'"
#define KEY "'ceph_key': 'AQCn/gdnL0dEJBAAyG3k8B0ZkTmUPO5tPKqk+Q=='"
#define QCOW2 GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2
#define RAW GANTRY__DISK_FORMAT__DISK_FORMAT_RAW

static void test_ceph_pool_needs_its_key(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "--key-file", "{'pool_create': {'pool': {" CEPH "}}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "--key-file",
			"{'pool_create': {'pool': {'name': 'x', 'type': 'nfs', 'target': 'nfs://a/b', " KEY "}}}");
	fixture_ok(&f, "{'pool_create': {'pool': {" CEPH ", " KEY "}}}");
	assert_true(model_pool(&f.m, "ceph")->shared);
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_EXISTS, "pool 'ceph' uses that Ceph pool",
		"{'pool_create': {'pool': {'name': 'x', 'type': 'ceph', 'target': 'rbd:vms@10.79.0.253,10.79.0.254', "
		"'ceph_user': 'other', " KEY "}}}");
	fixture_end(&f);
}

static void test_volumes_in_ceph_are_raw(void **state)
{
	struct fixture f;
	Gantry__Volume *v;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {" CEPH ", " KEY "}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ceph', 'name': 'a', 'format': 'qcow2', 'size_bytes': 9, "
		       "'host': 'hostB'}}}");
	v = model_volume(&f.m, "ceph", "a");
	assert_int_equal(v->format, RAW);
	assert_false(v->copy_of_qcow2);
	report_result(&f, "ceph", "a", true);
	/* A copy is converted. */
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'b', 'format': 'qcow2', 'size_bytes': 9, "
		       "'host': 'hostB'}}}");
	report_result(&f, "vms", "b", true);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'ceph', 'name': 'b', 'copy_of': 'b', 'copy_from': 'vms', "
		       "'host': 'hostB'}}}");
	v = model_volume(&f.m, "ceph", "b");
	assert_int_equal(v->format, RAW);
	assert_true(v->copy_of_qcow2);
	report_result(&f, "ceph", "b", true);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'c', 'copy_of': 'b', 'copy_from': 'ceph', "
		       "'host': 'hostB'}}}");
	v = model_volume(&f.m, "vms", "c");
	assert_int_equal(v->format, RAW);
	assert_false(v->copy_of_qcow2);
	fixture_end(&f);
}

static void test_disk_that_moves_to_ceph_becomes_raw(void **state)
{
	struct fixture f;
	uint64_t task;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {" CEPH ", " KEY "}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'b', 'format': 'qcow2', 'size_bytes': 9, "
		       "'host': 'hostB'}}}");
	report_result(&f, "vms", "b", true);
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'b', 'uuid': '00000000-0000-4000-8000-000000000002', "
		       "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': "
		       "'b'}]}}}");
	assert_int_equal(model_domain(&f.m, "b")->spec->disks[0]->format, QCOW2);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "only qcow2",
			"{'snapshot_create': {'domain': 'web1', 'name': 's'}}");
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'b', 'to': 'ceph'}}");
	task = f.result->task_id;
	report_result(&f, "ceph", "b", true);
	assert_int_equal(model_task(&f.m, task)->state, TASK(DONE));
	assert_string_equal(model_domain(&f.m, "b")->spec->disks[0]->pool, "ceph");
	assert_int_equal(model_domain(&f.m, "b")->spec->disks[0]->format, RAW);
	/* Ceph makes the snapshots. */
	fixture_ok(&f, "{'snapshot_create': {'domain': 'b', 'name': 's'}}");
	fixture_end(&f);
}

static void test_resize_and_move_of_two_disks_of_a_domain_exclude_each_other(void **state)
{
	static const char *const commands[] = {
		"{'volume_resize': {'pool': 'p0', 'name': 'disk', 'more_bytes': 1048576}}",
		"{'volume_move': {'pool': 'p1', 'name': 'disk', 'to': 'p2'}}",
	};

	for (int first = 0; first < 2; first++) {
		struct fixture f;

		fixture_start(&f);
		fixture_three_hosts(&f);
		for (int i = 0; i < 3; i++)
			fixture_okf(&f,
				    "{'pool_create': {'pool': {'name': 'p%d', 'type': 'nfs', 'target': "
				    "'nfs://10.0.0.9/p%d'}}}",
				    i, i);
		for (int i = 0; i < 2; i++) {
			fixture_okf(&f,
				    "{'volume_create': {'volume': {'pool': 'p%d', 'name': 'disk', 'format': 'raw', "
				    "'size_bytes': 1048576, 'host': 'hostA'}}}",
				    i);
			fixture_okf(&f,
				    "{'volume_report': {'pool': 'p%d', 'name': 'disk', 'host': 'hostA', 'task_id': "
				    "%llu, 'ok': true}}",
				    i, (unsigned long long)f.result->task_id);
		}
		fixture_ok(&f,
			   "{'domain_create': {'spec': {'name': 'web', 'uuid': '00000000-0000-4000-8000-000000000001', "
			   "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': ["
			   "{'vdev': 'xvda', 'pool': 'p0', 'volume': 'disk', 'format': 'raw'}, "
			   "{'vdev': 'xvdb', 'pool': 'p1', 'volume': 'disk', 'format': 'raw'}]}}}");
		fixture_ok(&f, commands[first]);
		fixture_refused(&f, STATUS(RETRY), "wait for it", commands[!first]);
		fixture_end(&f);
	}
}

static void test_volumes_of_stopped_domain_keep_a_common_host(void **state)
{
	static const char *const pools[] = {"vms", "local", "local"}, *const hosts[] = {"hostA", "hostB", "hostC"};
	const char *move = "{'volume_move': {'pool': 'vms', 'name': 'd0', 'to': 'local'}}";
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/local'}}}");
	for (int i = 0; i < 3; i++) {
		fixture_okf(&f,
			    "{'volume_create': {'volume': {'pool': '%s', 'name': 'd%d', 'format': 'raw', "
			    "'size_bytes': 1048576, 'host': '%s'}}}",
			    pools[i], i, hosts[i]);
		fixture_okf(
			&f,
			"{'volume_report': {'pool': '%s', 'name': 'd%d', 'host': '%s', 'task_id': %llu, 'ok': true}}",
			pools[i], i, hosts[i], (unsigned long long)f.result->task_id);
	}
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '00000000-0000-4000-8000-000000000001', "
		       "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': ["
		       "{'vdev': 'xvda', 'pool': 'vms', 'volume': 'd0', 'format': 'raw'}, "
		       "{'vdev': 'xvdb', 'pool': 'local', 'volume': 'd1', 'format': 'raw'}]}}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "no host would have all its volumes",
			"{'domain_change': {'domain': 'web', 'attach_disk': "
			"{'vdev': 'xvdc', 'pool': 'local', 'volume': 'd2', 'format': 'raw'}}}");
	model_host(&f.m, "hostB")->agent_connected = false;
	fixture_refused(&f, STATUS(CONSTRAINT), "while hostB is online", move);
	model_host(&f.m, "hostB")->agent_connected = true;
	fixture_ok(&f, move);
	assert_string_equal(model_volume(&f.m, "local", "d0")->host, "hostB");
	fixture_end(&f);
}

static void test_pools_in_one_directory_cannot_have_the_same_volume(void **state)
{
	static const char *const pools[] = {"'type': 'nfs', 'target': 'nfs://10.79.0.254/pool'",
					    "'type': 'nfs4', 'target': 'nfs4://10.79.0.254//pool/'"};

	for (size_t i = 0; i < ARRAY_SIZE(pools); i++) {
		struct fixture f;

		start(&f);
		stop(&f);
		fixture_okf(&f, "{'pool_create': {'pool': {'name': 'alias', %s}}}", pools[i]);
		fixture_refused(&f, STATUS(EXISTS), "same directory",
				"{'volume_adopt': {'pool': 'alias', 'name': 'web1', 'host': 'hostA'}}");
		fixture_refused(&f, STATUS(EXISTS), "same directory",
				"{'volume_move': {'pool': 'vms', 'name': 'web1', 'to': 'alias'}}");
		fixture_ok(&f, "{'volume_adopt': {'pool': 'alias', 'name': 'web2', 'host': 'hostA'}}");
		fixture_ok(&f, "{'volume_adopt': {'pool': 'new', 'name': 'web1', 'host': 'hostA'}}");
		fixture_end(&f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_volumes_of_stopped_domain_keep_a_common_host),
		cmocka_unit_test(test_resize_and_move_of_two_disks_of_a_domain_exclude_each_other),
		cmocka_unit_test(test_restore_of_deleted_domain_continues_after_its_last_lease),
		cmocka_unit_test(test_disk_leases_are_void_once_their_run_has_ended),
		cmocka_unit_test(test_lease_is_void_if_host_dies_during_hotplug),
		cmocka_unit_test(test_next_domain_learns_of_void_leases_even_after_failed_start),
		cmocka_unit_test(test_disk_leases_of_undefined_domain_are_invalidated),
		cmocka_unit_test(test_pool_ownership_marker_is_set_once_by_this_cluster),
		cmocka_unit_test(test_pool_forget_removes_permanently_lost_pool),
		cmocka_unit_test(test_cancelled_volume_move_ends_immediately),
		cmocka_unit_test(test_domain_export_holds_all_disks_until_its_host_has_stopped),
		cmocka_unit_test(test_failed_volume_operation_has_reason_code),
		cmocka_unit_test(test_ceph_pool_needs_its_key),
		cmocka_unit_test(test_pools_in_one_directory_cannot_have_the_same_volume),
		cmocka_unit_test(test_volumes_in_ceph_are_raw),
		cmocka_unit_test(test_disk_that_moves_to_ceph_becomes_raw),
		cmocka_unit_test(test_interrupted_volume_move_leaves_no_partial_volume),
		cmocka_unit_test(test_partial_target_of_failed_volume_move_is_deleted),
		cmocka_unit_test(test_failed_creation_that_has_left_a_part_is_followed_by_its_deletion),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
