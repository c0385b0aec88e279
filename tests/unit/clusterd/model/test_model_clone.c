/* Templates and clones: their backing volumes, the resulting domains, and refusals before anything is created. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/reason.h"
#include "clusterctl/name_range.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define VOL(x) GANTRY__VOLUME_STATE__VOLUME_STATE_##x
#define CLONE(x) GANTRY__CLONE_STATE__CLONE_STATE_##x
#define TASK(x) GANTRY__TASK_STATE__TASK_STATE_##x

#define SPEC(name, n, memory)                                                                                          \
	"{'name': '" name "', 'uuid': '00000000-0000-4000-8000-0000000000" n "', 'memory_bytes': " memory              \
	", 'vcpus': 1}"
#define GIB "1073741824"

/* The answer to what a host has in hand with this volume. */
static void report_result(struct fixture *f, const char *name, bool ok)
{
	const Gantry__Volume *v = model_volume(&f->m, "vms", name);
	_cleanup_free_ char *text = str_printf(
		"{'volume_report': {'pool': 'vms', 'name': '%s', 'host': '%s', 'task_id': %llu, 'ok': %s, 'reason': "
		"'%s'}}",
		name, v->host, (unsigned long long)v->task_id, ok ? "true" : "false", ok ? "" : "no capacity");

	fixture_ok(f, text);
}

static void run_on(struct fixture *f, const char *name, const char *host, const char *state)
{
	const Gantry__Domain *d = model_domain(&f->m, name);
	_cleanup_free_ char *uuid = str_dup(d->spec->uuid);
	_cleanup_free_ char *place = str_printf("{'domain_place': {'uuid': '%s', 'host': '%s', 'generation': %llu}}",
						uuid, host, (unsigned long long)d->generation + 1);

	fixture_ok(f, place);
	_cleanup_free_ char *report =
		str_printf("{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': %llu, 'state': '%s'}}", uuid,
			   host, (unsigned long long)d->generation, state);
	fixture_ok(f, report);
}

/* A pool on NFS, and in it a template called debian, with a disk. */
static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.79.0.254/pool'}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'old', 'format': 'raw', 'size_bytes': "
		      "1048576, 'host': 'hostB'}}}");
	report_result(f, "old", true);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'old', 'uuid': '00000000-0000-4000-8000-000000000001', "
		      "'memory_bytes': " GIB ", 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'old', "
		      "'format': 'raw'}]}}}");
	fixture_ok(f, "{'template_create': {'domain': 'old', 'name': 'debian'}}");
}

static void test_clone_task_creates_and_starts_linked_clones(void **state)
{
	static const char *const names[] = {"web1", "web2", "web3"};
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'start': true, 'clones': [" SPEC(
			       "web1", "11", GIB) ", " SPEC("web2", "12", GIB) ", " SPEC("web3", "13", GIB) "]}}");
	Gantry__Task *task = model_task(&f.m, f.result->task_id);
	assert_int_equal(task->n_clones, 3);
	for (size_t i = 0; i < 3; i++) {
		const Gantry__Volume *v = model_volume(&f.m, "vms", names[i]);

		assert_string_equal(v->stands_on, "old");
		assert_int_equal(v->stands_on_format, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
		assert_int_equal(v->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
		assert_int_equal(v->size_bytes, 1048576);
		/* They share the work. */
		assert_string_not_equal(v->host, model_volume(&f.m, "vms", names[(i + 1) % 3])->host);
		assert_int_equal(model_domain(&f.m, names[i])->spec->disks[0]->format, v->format);
	}
	fixture_refused(&f, STATUS(RETRY), "being created", "{'domain_start': {'domain': 'web1'}}");
	for (size_t i = 0; i < 3; i++) {
		report_result(&f, names[i], true);
		assert_int_equal(model_domain(&f.m, names[i])->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING);
		run_on(&f, names[i], i ? "hostB" : "hostC", "running");
		assert_int_equal(task->state, i < 2 ? TASK(RUNNING) : TASK(DONE));
	}
	assert_string_equal(task->clones[0]->host, "hostC");
	assert_int_equal(task->clones[2]->state, CLONE(DONE));
	fixture_end(&f);
}

static void test_clone_starts_after_its_resize_and_is_removed_if_that_fails(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f,
		   "{'domain_clone': {'source': 'debian', 'start': true, 'options': [{'disk_bytes': 4194304}, "
		   "{'disk_bytes': 4194304}], 'clones': [" SPEC("web1", "11", GIB) ", " SPEC("web2", "12", GIB) "]}}");
	report_result(&f, "web1", true);
	report_result(&f, "web2", true);
	assert_int_equal(model_domain(&f.m, "web1")->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	report_result(&f, "web1", true);
	assert_int_equal(model_volume(&f.m, "vms", "web1")->size_bytes, 4194304);
	assert_int_equal(model_domain(&f.m, "web1")->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING);
	report_result(&f, "web2", false);
	assert_null(model_domain(&f.m, "web2"));
	assert_int_equal(model_volume(&f.m, "vms", "web2")->state, VOL(DELETING));
	fixture_end(&f);
}

static void test_removed_clone_does_not_block_clone_task(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	Gantry__Task *task = model_task(&f.m, f.result->task_id);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web1'}}");
	assert_int_equal(task->state, TASK(FAILED));
	reason_render_into_object(task);
	assert_non_null(strstr(task->reason, "deleted meanwhile"));
	fixture_end(&f);
}

static void test_partially_created_clone_is_removed(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'data', 'format': 'qcow2', 'size_bytes': "
		       "1048576, 'host': 'hostB'}}}");
	report_result(&f, "data", true);
	fixture_ok(&f, "{'domain_change': {'domain': 'debian', 'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', "
		       "'volume': 'data', 'format': 'qcow2'}}}");
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) ", " SPEC(
			       "web2", "12", GIB) "]}}");
	Gantry__Task *task = model_task(&f.m, f.result->task_id);
	report_result(&f, "web1", true);
	report_result(&f, "web1-xvdb", false);
	assert_null(model_domain(&f.m, "web1"));
	assert_int_equal(model_volume(&f.m, "vms", "web1")->state, VOL(DELETING));
	report_result(&f, "web1", true);
	assert_null(model_volume(&f.m, "vms", "web1"));
	assert_int_equal(task->state, TASK(RUNNING));
	report_result(&f, "web2-xvdb", true);
	report_result(&f, "web2", true);
	assert_int_equal(task->state, TASK(FAILED));
	reason_render_into_object(task);
	assert_string_equal(
		task->reason,
		"hostA failed to create the volume: no capacity; 1 of 2 clones failed, the first one is web1");
	assert_int_equal(model_domain(&f.m, "web2")->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	fixture_end(&f);
}

static void test_clone_fails_without_waiting_for_the_remains_of_its_volume(void **state)
{
	struct buf faults = {0};
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'data', 'format': 'qcow2', 'size_bytes': "
		       "1048576, 'host': 'hostB'}}}");
	report_result(&f, "data", true);
	fixture_ok(&f, "{'domain_change': {'domain': 'debian', 'attach_disk': {'vdev': 'xvdb', 'pool': 'vms', "
		       "'volume': 'data', 'format': 'qcow2'}}}");
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	const Gantry__Task *task = model_task(&f.m, f.result->task_id);
	const Gantry__Volume *v = model_volume(&f.m, "vms", "web1");

	fixture_okf(&f,
		    "{'volume_report': {'pool': 'vms', 'name': 'web1', 'host': '%s', 'task_id': %u, 'partial': true}}",
		    v->host, (unsigned)v->task_id);
	if (model_check_invariants(&f.m, &faults))
		fail_msg("%s", buf_str(&faults));
	report_result(&f, "web1-xvdb", false);
	assert_null(model_domain(&f.m, "web1"));
	assert_int_equal(task->state, TASK(FAILED));
	assert_int_equal(model_volume(&f.m, "vms", "web1")->state, VOL(DELETING));
	report_result(&f, "web1", true);
	assert_null(model_volume(&f.m, "vms", "web1"));
	fixture_end(&f);
}

static size_t count_events(const struct fixture *f, const char *kind, Gantry__EventSeverity severity)
{
	size_t n = 0;

	for (size_t i = 0; i < f->m.state->n_events; i++)
		n += f->m.state->events[i]->severity == severity &&
		     (!kind || !strcmp(f->m.state->events[i]->kind, kind));
	return n;
}

/* One is whole by then; one's maker stops, and the other's was quicker. */
static void test_cancelled_clone_task_removes_unfinished_clones(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) ", " SPEC(
			       "web2", "12", GIB) ", " SPEC("web3", "13", GIB) "]}}");
	Gantry__Task *task = model_task(&f.m, f.result->task_id);
	_cleanup_free_ char *cancel = str_printf("{'task_cancel': {'task_id': %llu}}", (unsigned long long)task->id);
	report_result(&f, "web1", true);
	fixture_ok(&f, cancel);
	assert_false(model_volume(&f.m, "vms", "web1")->give_up);
	assert_true(model_volume(&f.m, "vms", "web2")->give_up);
	assert_int_equal(task->state, TASK(RUNNING));
	report_result(&f, "web2", false);
	assert_null(model_domain(&f.m, "web2"));
	assert_null(model_volume(&f.m, "vms", "web2"));
	report_result(&f, "web3", true);
	assert_null(model_domain(&f.m, "web3"));
	assert_int_equal(model_volume(&f.m, "vms", "web3")->state, VOL(DELETING));
	assert_int_equal(task->state, GANTRY__TASK_STATE__TASK_STATE_CANCELLED);
	reason_render_into_object(task);
	assert_string_equal(task->reason, "it was cancelled; 2 of 3 clones failed, the first one is web2");
	assert_int_equal(count_events(&f, "clone-cancelled", GANTRY__EVENT_SEVERITY__EVENT_INFO), 2);
	assert_int_equal(count_events(&f, "volume-cancelled", GANTRY__EVENT_SEVERITY__EVENT_INFO), 1);
	assert_int_equal(count_events(&f, NULL, GANTRY__EVENT_SEVERITY__EVENT_ERROR), 0);
	assert_int_equal(model_domain(&f.m, "web1")->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
	fixture_end(&f);
}

static void test_cloning_continues_on_another_host_after_failure(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	Gantry__Task *task = model_task(&f.m, f.result->task_id);
	const Gantry__Volume *v = model_volume(&f.m, "vms", "web1");
	assert_string_equal(v->host, "hostA");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	_cleanup_free_ char *text =
		str_printf("{'volume_take_over': {'pool': 'vms', 'name': 'web1', 'task_id': %llu, 'host': 'hostB'}}",
			   (unsigned long long)v->task_id);
	fixture_ok(&f, text);
	report_result(&f, "web1", true);
	assert_int_equal(task->state, TASK(DONE));
	fixture_end(&f);
}

static void test_template_with_linked_clones_is_immutable(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "is a template", "{'domain_start': {'domain': 'debian'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "is a template",
			"{'snapshot_create': {'domain': 'debian', 'name': 'one'}}");
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'new', 'type': 'nfs', 'target': 'nfs://10.79.0.254/new'}}}");
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	report_result(&f, "web1", true);
	fixture_refused(&f, STATUS(CONSTRAINT), "has linked clones (web1)",
			"{'domain_undefine': {'domain': 'debian'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "depend on it: web1",
			"{'volume_resize': {'pool': 'vms', 'name': 'old', 'more_bytes': 1048576}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "depend on it: web1",
			"{'volume_move': {'pool': 'vms', 'name': 'old', 'to': 'new'}}");
	/* Also when it is nobody's disk any more. */
	fixture_ok(&f, "{'domain_change': {'domain': 'debian', 'detach_disk': 'xvda'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "depend on it: web1",
			"{'volume_delete': {'pool': 'vms', 'name': 'old'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "depend on it: web1",
			"{'domain_create': {'spec': {'name': 'bad', 'uuid': '00000000-0000-4000-8000-000000000099', "
			"'memory_bytes': " GIB ", 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': "
			"'old', 'format': 'raw'}]}}}");
	/* One that moves has all of it afterwards. */
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'web1', 'to': 'new'}}");
	const Gantry__Volume *moved = model_volume(&f.m, "new", "web1");
	assert_string_equal(moved->stands_on, "");
	_cleanup_free_ char *made = str_printf(
		"{'volume_report': {'pool': 'new', 'name': 'web1', 'host': '%s', 'task_id': %llu, 'ok': true}}",
		moved->host, (unsigned long long)moved->task_id);
	fixture_ok(&f, made);
	report_result(&f, "web1", true);
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'old'}}");
	fixture_end(&f);
}

/* A device that another stands on can only be opened by a QEMU that begins. */
static void test_linked_clones_work_in_lvm_but_cannot_be_hotplugged(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'san', 'type': 'lvm_shared', 'target': '/dev/san'}}}");
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'old', 'to': 'san'}}");
	const Gantry__Volume *moved = model_volume(&f.m, "san", "old");
	_cleanup_free_ char *made = str_printf(
		"{'volume_report': {'pool': 'san', 'name': 'old', 'host': '%s', 'task_id': %llu, 'ok': true}}",
		moved->host, (unsigned long long)moved->task_id);
	fixture_ok(&f, made);
	report_result(&f, "old", true);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	assert_string_equal(model_volume(&f.m, "san", "web1")->stands_on, "old");
	fixture_ok(&f, "{'domain_create': {'spec': " SPEC("runs", "12", GIB) "}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'runs'}}");
	run_on(&f, "runs", "hostA", "running");
	fixture_refused(&f, STATUS(CONSTRAINT), "cannot be hot-plugged",
			"{'domain_change': {'domain': 'runs', 'attach_disk': {'vdev': 'xvdb', 'pool': 'san', 'volume': "
			"'web1'}}}");
	fixture_end(&f);
}

static void test_invalid_clone_request_creates_nothing(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_create': {'spec': " SPEC("web2", "02", GIB) "}}");
	fixture_refused(&f, STATUS(EXISTS), "'web2' exists already",
			"{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) ", " SPEC(
				"web2", "12", GIB) "]}}");
	fixture_refused(&f, STATUS(BAD_DATA), "the same name",
			"{'domain_clone': {'source': 'debian', 'clones': [" SPEC("web1", "11", GIB) ", " SPEC(
				"web1", "12", GIB) "]}}");
	/* Each host has 8 GiB: one of 5 finds capacity on each of them, and no fourth one. */
	fixture_refused(
		&f, STATUS(CONSTRAINT), "3 of 4 clones of 'debian' fit on the hosts",
		"{'domain_clone': {'source': 'debian', 'start': true, 'clones': [" SPEC(
			"web3", "13",
			"5368709120") ", " SPEC("web4", "14",
						"5368709120") ", " SPEC("web5", "15",
									"5368709120") ", " SPEC("web6", "16",
												"5368709120") "]}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'web2'}}");
	fixture_refused(&f, STATUS(RETRY), "being started",
			"{'domain_clone': {'source': 'web2', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	run_on(&f, "web2", "hostA", "running");
	fixture_refused(&f, STATUS(CONSTRAINT), "shut it down first",
			"{'domain_clone': {'source': 'web2', 'clones': [" SPEC("web1", "11", GIB) "]}}");
	fixture_end(&f);
}

static void test_full_clones_do_not_depend_on_template(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'full': true, 'clones': [" SPEC("web1", "11", GIB) "]}}");
	assert_string_equal(model_volume(&f.m, "vms", "web1")->copy_of, "old");
	assert_string_equal(model_volume(&f.m, "vms", "web1")->stands_on, "");
	report_result(&f, "web1", true);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'debian'}}");
	fixture_ok(&f, "{'domain_clone': {'source': 'web1', 'clones': [" SPEC("web2", "12", GIB) "]}}");
	assert_string_equal(model_volume(&f.m, "vms", "web2")->copy_of, "web1");
	fixture_end(&f);
}

static void test_numeric_ranges_in_clone_names_are_expanded(void **state)
{
	static const struct {
		const char *text, *first, *last;
		size_t n; /* 0: refused */
	} rows[] = {
		{"web", "web", "web", 1},
		{"web[1-20]", "web1", "web20", 20},
		{"w[08-11]-x", "w08-x", "w11-x", 4},
		{"w[3-1]", NULL, NULL, 0},
		{"w[1-]", NULL, NULL, 0},
		{"w[1-900000000]", NULL, NULL, 0},
		{"w[1-2][1-2]", NULL, NULL, 0},
		{"w[", NULL, NULL, 0},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct err err = {0};
		char **names;
		size_t n;
		int rc = name_range_expand(rows[i].text, &names, &n, &err);

		assert_int_equal(rc < 0, rows[i].n == 0);
		assert_int_equal(n, rows[i].n);
		if (n) {
			assert_string_equal(names[0], rows[i].first);
			assert_string_equal(names[n - 1], rows[i].last);
		}
		pb_set_string_array(&names, &n, NULL, 0);
	}
}

/* ---- DOMAIN_CREATE with new volumes */

#define CREATE(pool, volume, more)                                                                                     \
	"{'domain_create': {'start': true, " more "'new_volumes': [{'pool': '" pool "', " volume "}], 'spec': {"       \
	"'name': 'new', 'uuid': '00000000-0000-4000-8000-000000000021', 'memory_bytes': " GIB ", 'vcpus': 1, "         \
	"'disks': [{'vdev': 'xvda', 'pool': '" pool "', 'volume': 'new', 'format': 'qcow2'}]}}}"
#define COPY(bytes) "'name': 'new', 'copy_of': 'old', 'size_bytes': " bytes

static void test_domain_starts_on_wanted_host_with_grown_copy_of_image(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, CREATE("vms", COPY("4194304"), "'host': 'hostC', "));
	const Gantry__Task *task = model_task(&f.m, f.result->task_id);
	assert_non_null(strstr(task->notes[0], "nobody can log in"));
	report_result(&f, "new", true);
	assert_null(model_domain_task(&f.m, model_domain(&f.m, "new")));
	report_result(&f, "new", true);
	assert_string_equal(model_domain_task(&f.m, model_domain(&f.m, "new"))->destination, "hostC");
	run_on(&f, "new", "hostC", "running");
	assert_int_equal(task->state, TASK(DONE));
	assert_int_equal(model_volume(&f.m, "vms", "new")->size_bytes, 4194304);
	assert_int_equal(model_volume(&f.m, "vms", "old")->size_bytes, 1048576);
	fixture_end(&f);
}

static void test_failed_or_refused_creation_leaves_only_image(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "at least 1 MiB", CREATE("vms", COPY("512"), ""));
	fixture_refused(&f, STATUS(BAD_DATA), "each writable disk", CREATE("vms", "'name': 'other'", ""));
	fixture_refused(&f, STATUS(BAD_DATA), "empty, or a copy",
			CREATE("vms", "'name': 'new', 'file': {'path': '/proc/9/fd/3'}", ""));
	fixture_ok(&f, CREATE("vms", COPY("0"), ""));
	const Gantry__Task *task = model_task(&f.m, f.result->task_id);
	report_result(&f, "new", false);
	assert_int_equal(task->state, TASK(FAILED));
	assert_null(model_domain(&f.m, "new"));
	assert_int_equal(f.m.state->n_volumes, 1);
	fixture_end(&f);
}

static void test_local_disk_of_new_domain_avoids_cordoned_host(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'own', 'type': 'dir', 'target': '/srv/vm'}}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_ok(&f, CREATE("own", "'name': 'new', 'size_bytes': 512", ""));
	assert_string_equal(model_volume(&f.m, "own", "new")->host, "hostC");
	fixture_end(&f);
}

#define INSTALL_ON(host)                                                                                               \
	"{'domain_create': {'host': '" host "', 'new_volumes': [{'pool': 'vms', 'name': 'new', 'size_bytes': 512}], "  \
	"'spec': {'name': 'new', 'uuid': '00000000-0000-4000-8000-000000000021', 'memory_bytes': " GIB ", "            \
	"'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'new', 'format': 'qcow2'}, "                  \
	"{'vdev': 'hdc', 'pool': 'vms', 'volume': 'cd', 'format': 'raw', 'cdrom': true, 'readonly': true}]}}}"

static void test_local_disk_of_new_domain_is_on_host_of_its_iso(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/srv/vm'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'cd', 'format': 'raw', 'size_bytes': "
		       "1048576, 'host': 'hostB'}}}");
	report_result(&f, "cd", true);
	fixture_refused(&f, STATUS(CONSTRAINT), "vms/cd is on hostB", INSTALL_ON("hostC"));
	fixture_ok(&f, INSTALL_ON(""));
	assert_string_equal(model_volume(&f.m, "vms", "new")->host, "hostB");
	fixture_end(&f);
}

/* Begins a full clone `c` of a domain with two disks. Its first volume is complete. */
static const Gantry__Task *start_clone_of_two_disks(struct fixture *f)
{
	const Gantry__Task *task;

	start(f);
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'data', 'size_bytes': 1048576, 'host': "
		      "'hostB'}}}");
	report_result(f, "data", true);
	assert_int_equal(fixture_edit_second_disk(f, "debian", "vms", "data"), 0);
	fixture_ok(f, "{'domain_clone': {'source': 'debian', 'full': true, 'clones': [" SPEC("c", "02", GIB) "]}}");
	task = model_task(&f->m, f->result->task_id);
	report_result(f, "c", true);
	return task;
}

static void test_clone_that_lacks_a_volume_fails_while_its_other_one_is_moved(void **state)
{
	struct fixture f;
	const Gantry__Task *task = start_clone_of_two_disks(&f);

	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'other', 'type': 'nfs', 'target': 'nfs://10.0.0.9/b'}}}");
	fixture_ok(&f, "{'volume_move': {'pool': 'vms', 'name': 'c', 'to': 'other'}}");
	report_result(&f, "c-xvdb", false);
	assert_int_equal(task->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	fixture_end(&f);
}

static void test_failed_clone_keeps_volume_that_is_being_copied(void **state)
{
	struct fixture f;

	start_clone_of_two_disks(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'k', 'host': 'hostB', 'copy_of': 'c'}}}");
	report_result(&f, "c-xvdb", false);
	assert_null(model_domain(&f.m, "c"));
	assert_int_equal(model_volume(&f.m, "vms", "c")->state, GANTRY__VOLUME_STATE__VOLUME_STATE_READY);
	fixture_end(&f);
}

static void test_backing_volume_cannot_be_forgotten_during_its_export(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'data', 'size_bytes': 1048576, 'host': "
		       "'hostB'}}}");
	report_result(&f, "data", true);
	assert_int_equal(fixture_edit_second_disk(&f, "debian", "vms", "data"), 0);
	fixture_ok(&f, "{'domain_clone': {'source': 'debian', 'clones': [" SPEC("c", "02", GIB) "]}}");
	report_result(&f, "c", true);
	report_result(&f, "c-xvdb", true);
	assert_int_equal(fixture_edit_second_disk(&f, "debian", NULL, NULL), 0);
	fixture_ok(&f, "{'volume_export': {'pool': 'vms', 'name': 'data', 'host': 'hostB', 'file': {'path': '/srv/a', "
		       "'format': 'raw'}}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "is a backing volume",
			"{'volume_delete': {'pool': 'vms', 'name': 'data', 'forget': true}}");
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_starts_on_wanted_host_with_grown_copy_of_image),
		cmocka_unit_test(test_failed_or_refused_creation_leaves_only_image),
		cmocka_unit_test(test_local_disk_of_new_domain_avoids_cordoned_host),
		cmocka_unit_test(test_local_disk_of_new_domain_is_on_host_of_its_iso),
		cmocka_unit_test(test_clone_task_creates_and_starts_linked_clones),
		cmocka_unit_test(test_clone_starts_after_its_resize_and_is_removed_if_that_fails),
		cmocka_unit_test(test_removed_clone_does_not_block_clone_task),
		cmocka_unit_test(test_partially_created_clone_is_removed),
		cmocka_unit_test(test_clone_fails_without_waiting_for_the_remains_of_its_volume),
		cmocka_unit_test(test_cancelled_clone_task_removes_unfinished_clones),
		cmocka_unit_test(test_cloning_continues_on_another_host_after_failure),
		cmocka_unit_test(test_template_with_linked_clones_is_immutable),
		cmocka_unit_test(test_linked_clones_work_in_lvm_but_cannot_be_hotplugged),
		cmocka_unit_test(test_invalid_clone_request_creates_nothing),
		cmocka_unit_test(test_full_clones_do_not_depend_on_template),
		cmocka_unit_test(test_numeric_ranges_in_clone_names_are_expanded),
		cmocka_unit_test(test_clone_that_lacks_a_volume_fails_while_its_other_one_is_moved),
		cmocka_unit_test(test_failed_clone_keeps_volume_that_is_being_copied),
		cmocka_unit_test(test_backing_volume_cannot_be_forgotten_during_its_export),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
