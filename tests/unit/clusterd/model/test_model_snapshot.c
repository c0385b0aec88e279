/* Snapshots in the model: when a host gets which task for the disks, refusals before anything changes, and that
 * half-reverted disks are never started, whichever host fails. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/agent.pb-c.h"
#include "tests/unit/model_fixture.h"

#define WORK(x) GANTRY__SNAPSHOT_WORK__SNAPSHOT_WORK_##x
#define SNAP(x) GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define WEB "00000000-0000-4000-8000-000000000001"
#define CREATE "{'snapshot_create': {'domain': 'web', 'name': 'before'}}"
#define CREATE_MEMORY "{'snapshot_create': {'domain': 'web', 'name': 'before', 'memory': true}}"
#define REVERT "{'snapshot_revert': {'domain': 'web', 'name': 'before'}}"

static void volume(struct fixture *f, const char *name, const char *format)
{
	fixture_okf(f,
		    "{'volume_create': {'volume': {'pool': 'vms', 'name': '%s', 'format': '%s', 'size_bytes': 1048576, "
		    "'host': "
		    "'hostA'}}}",
		    name, format);
	fixture_okf(f, "{'volume_report': {'pool': 'vms', 'name': '%s', 'host': 'hostA', 'task_id': %llu, 'ok': true}}",
		    name, (unsigned long long)f->result->task_id);
}

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	volume(f, "web", "qcow2");
	volume(f, "data", "qcow2");
	volume(f, "old", "raw");
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '" WEB
		      "', 'memory_bytes': 1073741824, 'max_memory_bytes': 2147483648, 'vcpus': 1, 'max_vcpus': "
		      "2,'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web', 'format': 'qcow2'}]}}}");
}

static const Gantry__Domain *web(const struct fixture *f)
{
	return model_domain(&f->m, "web");
}

static void place(struct fixture *f, const char *host)
{
	fixture_okf(f, "{'domain_place': {'uuid': '" WEB "', 'host': '%s', 'generation': %llu}}", host,
		    (unsigned long long)web(f)->generation + 1);
}

static void report_from_host(struct fixture *f, const char *state)
{
	fixture_okf(f,
		    "{'domain_report': {'uuid': '" WEB
		    "', 'host': '%s', 'generation': %llu, 'state': '%s', 'reason': 'so it is'}}",
		    web(f)->host, (unsigned long long)web(f)->generation, state);
}

static void run(struct fixture *f, const char *host)
{
	fixture_okf(f, "{'domain_start': {'domain': 'web', 'host': '%s'}}", host);
	place(f, host);
	report_from_host(f, "running");
}

/* What the goals of its host ask for. */
static Gantry__SnapshotWork work(const struct fixture *f, bool *ret_restores)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, web(f)->host, 1, f->index);
	Gantry__SnapshotWork is;

	assert_int_equal(goals->n_domains, 1);
	is = goals->domains[0]->snapshot_work;
	if (ret_restores)
		*ret_restores = goals->domains[0]->restore != NULL;
	if (is) {
		assert_non_null(strstr(goals->domains[0]->snapshot_tag, "before"));
		assert_int_equal(goals->domains[0]->snapshot_task, web(f)->task_id);
	}
	gantry__agent_goals__free_unpacked(goals, NULL);
	return is;
}

static void disks(struct fixture *f, bool done)
{
	fixture_okf(f,
		    "{'snapshot_report': {'task_id': %llu, 'host': '%s', 'generation': %llu, 'ok': %s, 'reason': 'no "
		    "capacity'}}",
		    (unsigned long long)web(f)->task_id, web(f)->host, (unsigned long long)web(f)->generation,
		    done ? "true" : "false");
}

static Gantry__TaskState task_state(const struct fixture *f, uint64_t id)
{
	return model_task(&f->m, id)->state;
}

static void test_snapshot_of_running_domain_is_created_and_deleted(void **state)
{
	struct fixture f;
	uint64_t task;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, CREATE);
	task = f.result->task_id;
	assert_int_equal(work(&f, NULL), WORK(CREATE));
	fixture_refused(&f, STATUS(RETRY), "being snapshotted", "{'domain_change': {'domain': 'web', 'vcpus': 2}}");
	disks(&f, true);
	assert_int_equal(task_state(&f, task), GANTRY__TASK_STATE__TASK_STATE_DONE);
	assert_int_equal(f.m.state->snapshots[0]->state, SNAP(READY));
	assert_int_equal(work(&f, NULL), WORK(NONE));
	assert_int_equal(web(&f)->state, DOM(RUNNING));
	fixture_refused(&f, STATUS(EXISTS), "choose another name", CREATE);
	fixture_refused(&f, STATUS(NEEDS_FORCE), "--force", REVERT);

	fixture_ok(&f, "{'snapshot_delete': {'domain': 'web', 'name': 'before'}}");
	assert_int_equal(work(&f, NULL), WORK(DELETE));
	disks(&f, false);
	assert_int_equal(f.m.state->snapshots[0]->state, SNAP(INCOMPLETE));
	fixture_refused(&f, STATUS(CONSTRAINT), "incomplete (no capacity)", REVERT);
	fixture_ok(&f, "{'snapshot_delete': {'domain': 'web', 'name': 'before'}}");
	disks(&f, true);
	assert_int_equal(f.m.state->n_snapshots, 0);
	fixture_refused(&f, STATUS(NO_SUCH), "no snapshot 'before'", REVERT);
	fixture_end(&f);
}

static void test_host_failure_marks_snapshot_incomplete(void **state)
{
	struct fixture f;
	char *tag;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, CREATE);
	tag = str_dup(f.m.state->snapshots[0]->tag);
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(
		&f,
		"{'host_state': {'name': 'hostA', 'state': 'dead', 'incarnation': 1, 'confirmation': 'fence: off'}}");
	assert_int_equal(f.m.state->snapshots[0]->state, SNAP(INCOMPLETE));
	place(&f, "hostB");
	assert_int_equal(work(&f, NULL), WORK(NONE));
	report_from_host(&f, "running");
	/* What is left of it in the volumes is replaced. */
	fixture_ok(&f, CREATE);
	assert_int_equal(f.m.state->n_snapshots, 1);
	assert_string_equal(f.m.state->snapshots[0]->tag, tag);
	free(tag);
	fixture_end(&f);
}

/* Given to a host for its disks alone: it takes no capacity there, and is stopped afterwards. */
static void test_offline_snapshot_uses_no_capacity_and_leaves_domain_stopped(void **state)
{
	struct fixture f;
	uint64_t task, memory = 1;

	start(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "leave out --memory", CREATE_MEMORY);
	fixture_ok(&f, CREATE);
	task = f.result->task_id;
	place(&f, "hostB");
	assert_int_equal(work(&f, NULL), WORK(CREATE));
	model_host_allocation(&f.m, "hostB", &memory, NULL);
	assert_int_equal(memory, 0);
	disks(&f, true);
	assert_int_equal(web(&f)->state, DOM(STOPPING));
	assert_int_equal(task_state(&f, task), GANTRY__TASK_STATE__TASK_STATE_RUNNING);
	report_from_host(&f, "stopped");
	assert_int_equal(task_state(&f, task), GANTRY__TASK_STATE__TASK_STATE_DONE);
	assert_int_equal(web(&f)->state, DOM(STOPPED));
	assert_int_equal(web(&f)->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED);
	assert_false(web(&f)->disks_only);
	model_host_allocation(&f.m, "hostB", &memory, NULL);
	assert_int_equal(memory, 0);
	fixture_end(&f);
}

static void test_partly_reverted_domain_is_never_started(void **state)
{
	struct fixture f;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, CREATE);
	disks(&f, true);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	/* Nobody has begun: nothing is half done. */
	fixture_ok(&f, REVERT);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	assert_string_equal(web(&f)->half_reverted, "");

	fixture_ok(&f, REVERT);
	place(&f, "hostB");
	assert_int_equal(work(&f, NULL), WORK(REVERT));
	/* Its host dies: another one does all of it again. */
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(
		&f,
		"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'fence: off'}}");
	place(&f, "hostC");
	assert_int_equal(work(&f, NULL), WORK(REVERT));
	/* A user gives up: the disks stay what they are, and are refused. */
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	assert_int_equal(work(&f, NULL), WORK(NONE));
	report_from_host(&f, "stopped");
	assert_string_equal(web(&f)->half_reverted, "before");
	fixture_refused(&f, STATUS(CONSTRAINT), "partly reverted to snapshot 'before'",
			"{'domain_start': {'domain': 'web'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "partly reverted",
			"{'snapshot_create': {'domain': 'web', 'name': 'other'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "partly reverted",
			"{'snapshot_delete': {'domain': 'web', 'name': 'before'}}");
	fixture_refused(
		&f, STATUS(CONSTRAINT), "partly reverted",
		"{'volume_create': {'volume': {'pool': 'vms', 'name': 'copy', 'copy_of': 'web', 'host': 'hostA'}}}");
	fixture_ok(&f, REVERT);
	place(&f, "hostC");
	disks(&f, true);
	report_from_host(&f, "stopped");
	assert_string_equal(web(&f)->half_reverted, "");
	fixture_ok(&f, "{'domain_start': {'domain': 'web'}}");
	fixture_end(&f);
}

/* Its disks do not have the snapshot: nobody can do it, and nothing was changed. */
static void test_failed_snapshot_revert_leaves_domain_startable(void **state)
{
	struct fixture f;
	uint64_t task;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, CREATE);
	disks(&f, true);
	fixture_refused(&f, STATUS(NO_SUCH), "no host 'hostX'",
			"{'snapshot_revert': {'domain': 'web', 'name': 'before', 'force': true, 'host': 'hostX'}}");
	fixture_ok(&f, "{'snapshot_revert': {'domain': 'web', 'name': 'before', 'force': true}}");
	task = f.result->task_id;
	/* It was to be ended, and its host ends with it: that is as good. */
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(
		&f,
		"{'host_state': {'name': 'hostA', 'state': 'dead', 'incarnation': 1, 'confirmation': 'fence: off'}}");
	place(&f, "hostB");
	assert_int_equal(work(&f, NULL), WORK(REVERT));
	assert_string_equal(web(&f)->half_reverted, "before");
	disks(&f, false);
	assert_int_equal(task_state(&f, task), GANTRY__TASK_STATE__TASK_STATE_FAILED);
	assert_string_equal(web(&f)->half_reverted, "");
	report_from_host(&f, "stopped");
	fixture_ok(&f, "{'domain_start': {'domain': 'web'}}");
	fixture_end(&f);
}

static void saved(struct fixture *f)
{
	fixture_okf(f, "{'image_report': {'task_id': %llu, 'host': 'hostA', 'ok': true, 'size_bytes': 99}}",
		    (unsigned long long)web(f)->task_id);
}

static void test_memory_snapshot_owns_its_image_and_restores_hardware(void **state)
{
	struct fixture f;
	bool restores = false;
	uint64_t task;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, CREATE_MEMORY);
	assert_int_equal(work(&f, NULL), WORK(NONE));
	assert_string_equal(f.m.state->images[0]->tag, f.m.state->snapshots[0]->tag);
	saved(&f);
	assert_int_equal(f.m.state->snapshots[0]->state, SNAP(READY));
	assert_int_equal(web(&f)->state, DOM(RUNNING));
	fixture_refused(&f, STATUS(CONSTRAINT), "clusterctl snapshot delete web before",
			"{'saved_image_delete': {'place': 'vms/web-before-5'}}");

	/* It changes, and goes back with all that its memory knows. */
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'vcpus': 2}}");
	fixture_okf(&f, "{'domain_changed': {'task_id': %llu, 'host': 'hostA', 'ok': true}}",
		    (unsigned long long)web(&f)->task_id);
	fixture_ok(&f, "{'domain_rename': {'domain': 'web', 'name': 'shop'}}");
	fixture_ok(&f, "{'domain_rename': {'domain': 'shop', 'name': 'web'}}");
	fixture_ok(&f, "{'snapshot_revert': {'domain': 'web', 'name': 'before', 'force': true}}");
	task = f.result->task_id;
	assert_int_equal(work(&f, NULL), WORK(NONE));
	assert_int_equal(web(&f)->spec->vcpus, 2);
	report_from_host(&f, "stopped");
	assert_int_equal(web(&f)->state, DOM(WAITING));
	assert_int_equal(web(&f)->spec->vcpus, 1);
	place(&f, "hostB");
	assert_int_equal(work(&f, &restores), WORK(REVERT));
	assert_true(restores);
	disks(&f, true);
	assert_int_equal(web(&f)->state, DOM(STARTING));
	assert_int_equal(work(&f, &restores), WORK(NONE));
	assert_true(restores);
	fixture_okf(&f, "{'saved_image_consume': {'task_id': %llu, 'host': 'hostB', 'generation': 2}}",
		    (unsigned long long)task);
	report_from_host(&f, "running");
	assert_int_equal(task_state(&f, task), GANTRY__TASK_STATE__TASK_STATE_DONE);
	/* Kept, for the next time. */
	assert_int_equal(f.m.state->n_images, 1);
	assert_int_not_equal(f.m.state->images[0]->state, GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING);

	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	fixture_ok(&f, REVERT);
	place(&f, "hostC");
	assert_int_equal(work(&f, &restores), WORK(REVERT));
	assert_true(restores);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	fixture_refused(&f, STATUS(NEEDS_FORCE), "would lose all its snapshots, such as",
			"{'domain_undefine': {'domain': 'web'}}");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web', 'force': true}}");
	assert_int_equal(f.m.state->n_snapshots, 0);
	assert_int_equal(f.m.state->images[0]->state, GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING);
	fixture_end(&f);
}

static void test_snapshot_rejects_raw_disk_and_revert_rejects_changed_disk_set(void **state)
{
	static const char attach[] = "{'domain_change': {'domain': 'web', 'attach_disk': {'vdev': 'xvdb', 'pool': "
				     "'vms', 'volume': '%s', 'format': '%s'}}}";
	struct fixture f;

	start(&f);
	fixture_okf(&f, attach, "old", "raw");
	fixture_refused(&f, STATUS(CONSTRAINT), "xvdb (vms/old) is raw", CREATE);
	assert_int_equal(f.m.state->n_snapshots, 0);
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	run(&f, "hostA");
	fixture_ok(&f, CREATE);
	disks(&f, true);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	fixture_okf(&f, attach, "data", "qcow2");
	fixture_refused(&f, STATUS(CONSTRAINT), "got its disk xvdb (vms/data) after snapshot 'before'", REVERT);
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvda'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "does not have the volume vms/web any more", REVERT);
	fixture_refused(&f, STATUS(CONSTRAINT), "has no writable disk",
			"{'snapshot_create': {'domain': 'web', 'name': 'none'}}");
	fixture_end(&f);
}

#define KEY "'tpm_key': '3031323334353637383961626364656630313233343536373839616263646566'"
#define UEFI_WEB "'name': 'web', 'uuid': '" WEB "', 'memory_bytes': 1073741824, 'vcpus': 1, 'firmware': 'uefi'"
#define WITH_TPM(rest) "{'domain_create': {'spec': {" UEFI_WEB ", 'tpm': true, " rest "}}}"
#define FIRST_DISK "'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web', 'format': 'qcow2'}]"

static void test_tpm_stays_usable_across_disk_edit_snapshot_revert_and_redefine(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "key of its TPM", WITH_TPM(FIRST_DISK));
	fixture_refused(&f, STATUS(CONSTRAINT), "no disk is a volume", WITH_TPM(KEY));
	fixture_ok(&f, WITH_TPM(KEY ", " FIRST_DISK));
	run(&f, "hostA");
	fixture_ok(&f, CREATE);
	disks(&f, true);
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");

	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'far', 'type': 'nfs', 'target': 'nfs://10.0.0.9/far'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'far', 'name': 'x', 'size_bytes': 1048576, 'host': "
		       "'hostA'}}}");
	fixture_okf(&f, "{'volume_report': {'pool': 'far', 'name': 'x', 'host': 'hostA', 'task_id': %llu, 'ok': true}}",
		    (unsigned long long)f.result->task_id);
	fixture_refused(&f, STATUS(CONSTRAINT), "would lose its TPM",
			"{'domain_edit': {'domain': 'web', 'seen': {" FIRST_DISK
			"}, 'spec': {'disks': [{'vdev': 'xvda', "
			"'pool': 'far', 'volume': 'x'}]}}}");

	/* Keys that were enrolled later would keep the snapshot's disk locked. */
	fixture_ok(&f, "{'domain_edit': {'domain': 'web', 'seen': {}, 'spec': {'secure_boot': true}}}");
	fixture_ok(&f, REVERT);
	assert_false(web(&f)->spec->secure_boot);
	place(&f, "hostA");
	disks(&f, true);
	report_from_host(&f, "stopped");

	/* A domain that is defined again before its store is deleted keeps it, but not the snapshot's copy. */
	fixture_refused(&f, STATUS(NEEDS_FORCE), "its TPM with the keys of encrypted disks and all its snapshots",
			"{'domain_undefine': {'domain': 'web'}}");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web', 'force': true}}");
	assert_int_equal(f.m.state->n_images, 2);
	fixture_ok(&f, WITH_TPM(FIRST_DISK));
	assert_memory_equal(web(&f)->spec->tpm_key.data, "0123456789abcdef0123456789abcdef", 32);
	assert_int_equal(f.m.state->n_images, 1);
	assert_string_not_equal(f.m.state->images[0]->name, WEB ".uefi");
	fixture_end(&f);
}

static void test_network_of_memory_snapshot_cannot_be_deleted(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'network_create': {'network': {'name': 'lan', 'type': 'nat', 'subnet': '10.5.0.0/24'}}}");
	fixture_ok(&f,
		   "{'domain_change': {'domain': 'web', 'attach_nic': {'mac': '00:16:3e:00:00:01', 'bridge': 'lan'}}}");
	run(&f, "hostA");
	fixture_ok(&f, CREATE_MEMORY);
	saved(&f);
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'detach_nic': '0'}}");
	fixture_okf(&f, "{'domain_changed': {'task_id': %llu, 'host': 'hostA', 'ok': true}}",
		    (unsigned long long)web(&f)->task_id);
	fixture_refused(&f, STATUS(CONSTRAINT), "snapshot delete web before", "{'network_delete': {'name': 'lan'}}");
	fixture_end(&f);
}

/* Runs a command on the disks of the stopped domain. */
static void run_disk_task(struct fixture *f, const char *command, bool succeeds)
{
	fixture_ok(f, command);
	place(f, "hostA");
	disks(f, succeeds);
	report_from_host(f, "stopped");
}

static void test_tasks_on_other_snapshots_leave_domain_half_reverted(void **state)
{
	struct fixture f;

	start(&f);
	run_disk_task(&f, CREATE, true);
	run_disk_task(&f, "{'snapshot_create': {'domain': 'web', 'name': 'other'}}", true);
	fixture_ok(&f, REVERT);
	place(&f, "hostA");
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	run_disk_task(&f, "{'snapshot_revert': {'domain': 'web', 'name': 'other'}}", false);
	assert_string_equal(web(&f)->half_reverted, "before");
	run_disk_task(&f, "{'snapshot_delete': {'domain': 'web', 'name': 'other'}}", false);
	assert_string_equal(web(&f)->half_reverted, "before");
	fixture_end(&f);
}

static void test_failed_second_revert_leaves_domain_half_reverted(void **state)
{
	struct fixture f;

	start(&f);
	run_disk_task(&f, CREATE, true);
	fixture_ok(&f, REVERT);
	place(&f, "hostA");
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	run_disk_task(&f, REVERT, false);
	fixture_refused(&f, STATUS(CONSTRAINT), "partly reverted", "{'domain_start': {'domain': 'web'}}");
	fixture_end(&f);
}

static void test_revert_that_fails_on_its_second_host_leaves_domain_half_reverted(void **state)
{
	struct fixture f;

	start(&f);
	run_disk_task(&f, CREATE, true);
	fixture_ok(&f, REVERT);
	place(&f, "hostB");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(
		&f,
		"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'fence: off'}}");
	place(&f, "hostC");
	disks(&f, false);
	report_from_host(&f, "stopped");
	fixture_refused(&f, STATUS(CONSTRAINT), "partly reverted", "{'domain_start': {'domain': 'web'}}");
	fixture_end(&f);
}

static void test_new_volume_does_not_pass_for_deleted_disk_of_snapshot(void **state)
{
	const char *attach = "{'domain_change': {'domain': 'web', 'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', "
			     "'volume': 'data'}}}";
	struct fixture f;

	start(&f);
	fixture_ok(&f, attach);
	run_disk_task(&f, CREATE, true);
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'data', 'force': true}}");
	fixture_okf(&f,
		    "{'volume_report': {'pool': 'vms', 'name': 'data', 'host': 'hostA', 'task_id': %llu, 'ok': true}}",
		    (unsigned long long)f.result->task_id);
	volume(&f, "data", "raw");
	fixture_ok(&f, attach);
	fixture_refused(&f, STATUS(CONSTRAINT), "one of its volumes was deleted", REVERT);
	fixture_end(&f);
}

static void test_pause_does_not_hide_steady_run(void **state)
{
	struct fixture f;

	start(&f);
	run(&f, "hostA");
	report_from_host(&f, "crashed");
	place(&f, "hostA");
	report_from_host(&f, "running");
	f.time_ms += LIMIT_RESTART_STEADY_MS;
	report_from_host(&f, "paused");
	report_from_host(&f, "running");
	report_from_host(&f, "crashed");
	assert_int_equal(web(&f)->restart_failures, 1);
	fixture_end(&f);
}

static void test_pending_edits_apply_when_saved_memory_is_deleted(void **state)
{
	struct fixture f;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, "{'domain_change': {'domain': 'web', 'max_memory_bytes': 4294967296}}");
	fixture_ok(&f, "{'domain_save': {'domain': 'web'}}");
	fixture_okf(&f, "{'image_report': {'task_id': %llu, 'host': 'hostA', 'ok': true}}",
		    (unsigned long long)web(&f)->task_id);
	report_from_host(&f, "stopped");
	assert_non_null(web(&f)->next_spec);
	fixture_ok(&f, "{'saved_image_delete': {'place': 'vms/web'}}");
	assert_int_equal(web(&f)->spec->max_memory_bytes, 4294967296);
	fixture_end(&f);
}

static void test_uefi_domain_cannot_arrive_paused_with_its_disks(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/local'}}}");
	run(&f, "hostA");
	pb_set_string(&web(&f)->spec->firmware, "uefi");
	fixture_refused(&f, STATUS(CONSTRAINT), "cannot arrive paused",
			"{'migrate_start': {'domain': 'web', 'destination': 'hostB', 'options': {'storage': 'local', "
			"'arrive_paused': true}}}");
	fixture_end(&f);
}

static void test_volume_of_pending_edit_is_reserved(void **state)
{
	static const char *const commands[] = {
		"{'volume_delete': {'pool': 'vms', 'name': 'data'}}",
		"{'volume_delete': {'pool': 'vms', 'name': 'data', 'forget': true}}",
		"{'volume_resize': {'pool': 'vms', 'name': 'data', 'more_bytes': 1048576}}",
		"{'volume_move': {'pool': 'vms', 'name': 'data', 'to': 'other'}}",
		"{'volume_export': {'pool': 'vms', 'name': 'data', 'host': 'hostA', 'file': {'path': '/srv/a', "
		"'format': 'raw'}}}",
		"{'volume_create': {'volume': {'pool': 'vms', 'name': 'b', 'host': 'hostA', 'copy_of': 'data'}}}",
		"{'domain_create': {'spec': {'name': 'db', 'uuid': '00000000-0000-4000-8000-000000000002', "
		"'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': "
		"'data'}]}}}",
	};
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'other', 'type': 'nfs', 'target': 'nfs://10.0.0.9/b'}}}");
	run(&f, "hostA");
	assert_int_equal(fixture_edit_second_disk(&f, "web", "vms", "data"), 0);
	assert_int_equal(web(&f)->spec->n_disks, 1);
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		fixture_refused(&f, STATUS(CONSTRAINT), "domain 'web'", commands[i]);
	fixture_end(&f);
}

static void start_with_snapshot_of_two_disks(struct fixture *f)
{
	start(f);
	assert_int_equal(fixture_edit_second_disk(f, "web", "vms", "data"), 0);
	run_disk_task(f, CREATE, true);
}

static void test_disks_cannot_be_edited_during_revert(void **state)
{
	struct fixture f;

	start_with_snapshot_of_two_disks(&f);
	fixture_ok(&f, REVERT);
	assert_int_equal(fixture_edit_second_disk(&f, "web", NULL, NULL), STATUS(RETRY));
	place(&f, "hostA");
	assert_int_equal(fixture_edit_second_disk(&f, "web", NULL, NULL), STATUS(RETRY));
	fixture_end(&f);
}

static void test_interrupted_revert_is_given_up_with_one_of_its_volumes(void **state)
{
	struct fixture f;

	start_with_snapshot_of_two_disks(&f);
	fixture_ok(&f, REVERT);
	place(&f, "hostA");
	fixture_ok(&f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(&f, "stopped");
	assert_int_equal(fixture_edit_second_disk(&f, "web", NULL, NULL), 0);
	fixture_refused(&f, STATUS(CONSTRAINT), "partly reverted", "{'domain_start': {'domain': 'web'}}");
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'data', 'forget': true}}");
	assert_int_equal(f.m.state->snapshots[0]->state, SNAP(INCOMPLETE));
	run(&f, "hostA");
	fixture_end(&f);
}

/* web has a TPM that has run, and the first disk vms/web. */
static void start_with_tpm(struct fixture *f)
{
	start(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'other', 'type': 'nfs', 'target': 'nfs://10.0.0.9/b'}}}");
	fixture_ok(f, "{'domain_undefine': {'domain': 'web'}}");
	fixture_ok(f, WITH_TPM(KEY ", " FIRST_DISK));
	run(f, "hostA");
}

static void stop(struct fixture *f)
{
	fixture_ok(f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	report_from_host(f, "stopped");
}

static void swap_disks(Gantry__DomainSpec *spec)
{
	Gantry__Disk *first = spec->disks[0];

	spec->disks[0] = spec->disks[1];
	spec->disks[1] = first;
}

static void test_pending_edit_does_not_strand_tpm_after_move(void **state)
{
	struct fixture f;
	unsigned task;

	start_with_tpm(&f);
	assert_int_equal(fixture_edit_second_disk(&f, "web", "vms", "data"), 0);
	swap_disks(web(&f)->next_spec);
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'web', 'to': 'other'}}");
	task = (unsigned)f.result->task_id;
	fixture_okf(&f,
		    "{'volume_report': {'pool': 'other', 'name': 'web', 'host': 'hostA', 'task_id': %u, 'ok': true}}",
		    task);
	fixture_okf(&f, "{'volume_moved': {'task_id': %u, 'host': 'hostA', 'generation': 1, 'ok': true}}", task);
	stop(&f);
	assert_string_equal(web(&f)->spec->disks[0]->pool, "other");
	fixture_end(&f);
}

static void test_pending_edit_of_disks_applies_although_iso_is_missing(void **state)
{
	struct fixture f;

	start(&f);
	run(&f, "hostA");
	assert_int_equal(fixture_edit_second_disk(&f, "web", "vms", "data"), 0);
	Gantry__DomainSpec *specs[] = {web(&f)->spec, web(&f)->next_spec};
	for (size_t i = 0; i < ARRAY_SIZE(specs); i++) {
		Gantry__Disk *drive = pb_clone(specs[i]->disks[0]);

		pb_set_string(&drive->vdev, "hdc");
		pb_set_string(&drive->volume, "lost.iso");
		drive->cdrom = drive->readonly = true;
		PB_APPEND(specs[i], disks, drive);
	}
	stop(&f);
	assert_string_equal(web(&f)->spec->disks[1]->volume, "data");
	fixture_end(&f);
}

static void test_pending_tpm_is_discarded_with_the_disk_for_its_state(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web'}}");
	fixture_ok(&f, "{'domain_create': {'spec': {" UEFI_WEB "}}}");
	run(&f, "hostA");
	fixture_ok(&f, "{'domain_edit': {'domain': 'web', 'seen': {" UEFI_WEB "}, 'spec': {" UEFI_WEB
		       ", 'tpm': true, " KEY ", " FIRST_DISK "}}}");
	pb_set_string(&web(&f)->next_spec->disks[0]->volume, "lost");
	stop(&f);
	assert_int_equal(web(&f)->spec->n_disks, 0);
	assert_false(web(&f)->spec->tpm);
	fixture_end(&f);
}

static void test_move_does_not_leave_firmware_store_of_snapshot_behind(void **state)
{
	struct fixture f;

	start_with_tpm(&f);
	stop(&f);
	run_disk_task(&f, CREATE, true);
	assert_int_equal(fixture_edit_second_disk(&f, "web", "vms", "data"), 0);
	swap_disks(web(&f)->spec);
	fixture_refused(&f, STATUS(CONSTRAINT), "which lacks the volume",
			"{'volume_move': {'pool': 'vms', 'name': 'data', 'to': 'other'}}");
	fixture_end(&f);
}

static void test_first_disk_of_tpm_cannot_change_to_other_host_of_local_pool(void **state)
{
	struct fixture f;

	start_with_tpm(&f);
	stop(&f);
	assert_int_equal(fixture_edit_second_disk(&f, "web", "vms", "data"), 0);
	model_pool(&f.m, "vms")->shared = false;
	pb_set_string(&model_volume(&f.m, "vms", "data")->host, "hostB");
	fixture_refused(&f, STATUS(CONSTRAINT), "in pool 'vms' of hostA",
			"{'domain_change': {'domain': 'web', 'detach_disk': 'xvda'}}");
	fixture_end(&f);
}

static void test_edit_during_revert_with_memory_waits_for_next_start(void **state)
{
	struct fixture f;

	start(&f);
	run(&f, "hostA");
	fixture_ok(&f, CREATE_MEMORY);
	fixture_okf(&f, "{'image_report': {'task_id': %d, 'host': 'hostA', 'ok': true}}", (int)web(&f)->task_id);
	fixture_ok(&f, "{'snapshot_revert': {'domain': 'web', 'name': 'before', 'force': true}}");
	report_from_host(&f, "stopped");
	fixture_ok(&f, "{'domain_edit': {'domain': 'web', 'seen': {'max_vcpus': 2}, 'spec': {'max_vcpus': 4}}}");
	place(&f, "hostA");
	assert_int_equal(web(&f)->spec->max_vcpus, 2);
	/* The next host restores the same memory. */
	report_from_host(&f, "failed");
	place(&f, "hostB");
	assert_int_equal(web(&f)->spec->max_vcpus, 2);
	assert_int_equal(web(&f)->next_spec->max_vcpus, 4);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_tasks_on_other_snapshots_leave_domain_half_reverted),
		cmocka_unit_test(test_new_volume_does_not_pass_for_deleted_disk_of_snapshot),
		cmocka_unit_test(test_pause_does_not_hide_steady_run),
		cmocka_unit_test(test_pending_edits_apply_when_saved_memory_is_deleted),
		cmocka_unit_test(test_uefi_domain_cannot_arrive_paused_with_its_disks),
		cmocka_unit_test(test_snapshot_of_running_domain_is_created_and_deleted),
		cmocka_unit_test(test_host_failure_marks_snapshot_incomplete),
		cmocka_unit_test(test_offline_snapshot_uses_no_capacity_and_leaves_domain_stopped),
		cmocka_unit_test(test_partly_reverted_domain_is_never_started),
		cmocka_unit_test(test_failed_snapshot_revert_leaves_domain_startable),
		cmocka_unit_test(test_memory_snapshot_owns_its_image_and_restores_hardware),
		cmocka_unit_test(test_snapshot_rejects_raw_disk_and_revert_rejects_changed_disk_set),
		cmocka_unit_test(test_tpm_stays_usable_across_disk_edit_snapshot_revert_and_redefine),
		cmocka_unit_test(test_network_of_memory_snapshot_cannot_be_deleted),
		cmocka_unit_test(test_volume_of_pending_edit_is_reserved),
		cmocka_unit_test(test_disks_cannot_be_edited_during_revert),
		cmocka_unit_test(test_interrupted_revert_is_given_up_with_one_of_its_volumes),
		cmocka_unit_test(test_pending_edit_does_not_strand_tpm_after_move),
		cmocka_unit_test(test_pending_edit_of_disks_applies_although_iso_is_missing),
		cmocka_unit_test(test_pending_tpm_is_discarded_with_the_disk_for_its_state),
		cmocka_unit_test(test_failed_second_revert_leaves_domain_half_reverted),
		cmocka_unit_test(test_revert_that_fails_on_its_second_host_leaves_domain_half_reverted),
		cmocka_unit_test(test_move_does_not_leave_firmware_store_of_snapshot_behind),
		cmocka_unit_test(test_first_disk_of_tpm_cannot_change_to_other_host_of_local_pool),
		cmocka_unit_test(test_edit_during_revert_with_memory_waits_for_next_start),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
