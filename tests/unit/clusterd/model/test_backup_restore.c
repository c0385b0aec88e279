/* Restores of backups: what a restore creates from a backup (lib/spec/backup_restore.c), and what the model makes of
 * it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/reason.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/volume_name.h"
#include "lib/spec/backup_restore.h"
#include "tests/unit/model_fixture.h"

#define VOL(x) GANTRY__VOLUME_STATE__VOLUME_STATE_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define TASK(x) GANTRY__TASK_STATE__TASK_STATE_##x
#define VM_GENID "8b1e44d0-27c3-4f59-b0aa-6c9d3e5f7201"
#define WEB "00000000-0000-4000-8000-000000000001"

static const uint8_t random_bytes[64] = {7};

/* A cluster that has lost the domain `web`, and its backup. */
struct world {
	struct fixture f;
	Gantry__Backup *backup;
};

static void start(struct world *w)
{
	json_t *json = fixture_json(
		"{\"domain_uuid\": \"" WEB
		"\", \"domain_name\": \"web\", \"time_ms\": 5000, \"labels\": [\"tier=db\"], "
		"\"policy\": {\"priority\": 200, \"restarts\": 1}, \"spec\": {\"name\": \"web\", \"uuid\": \"" WEB
		"\", \"type\": \"hvm\", \"memory_bytes\": 1073741824, \"vcpus\": 1, \"nics\": [{\"mac\": "
		"\"00:16:3e:00:00:01\"}], \"disks\": [{\"vdev\": \"xvda\", \"pool\": \"vms\", \"volume\": \"web\"}, "
		"{\"vdev\": \"xvdb\", \"path\": \"/srv/data.img\"}, {\"vdev\": \"hdc\", \"cdrom\": true, \"readonly\": "
		"true, \"pool\": \"vms\", \"volume\": \"debian.iso\"}]}, \"disks\": [{\"vdev\": \"xvda\", \"pool\": "
		"\"vms\", \"volume\": \"web\", \"format\": \"raw\", \"size_bytes\": 1048576}, {\"vdev\": \"xvdb\", "
		"\"size_bytes\": 2097152}]}");

	w->backup = fixture_message(json, &gantry__backup__descriptor);
	json_decref(json);
	fixture_start(&w->f);
	fixture_three_hosts(&w->f);
	fixture_ok(&w->f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(&w->f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
}

static void end(struct world *w)
{
	gantry__backup__free_unpacked(w->backup, NULL);
	fixture_end(&w->f);
}

/* Plans and proposes the restore. Returns the status. */
static int restore_as(struct world *w, const struct restore_options *options)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);
	struct err err = {0};

	if (backup_restore_build_command(w->f.m.state, w->backup, options, random_bytes, &c->backup_restore, &err) < 0)
		fail_msg("%s", err.text);
	for (size_t i = 0; i < c->backup_restore->n_volumes; i++)
		pb_set_string(&c->backup_restore->volumes[i]->host, "hostA");
	c->body_case = GANTRY__COMMAND__BODY_BACKUP_RESTORE;
	int status = fixture_apply(&w->f, c);
	gantry__command__free_unpacked(c, NULL);
	return status;
}

static int restore(struct world *w, const char *as, bool start)
{
	return restore_as(
		w, &(const struct restore_options){.repository = "nas", .as = as, .pool = "vms", .start = start});
}

/* The answer of the host that restores the volume. */
static void report_reason(struct fixture *f, const char *name, const char *reason)
{
	const Gantry__Volume *v = model_volume(&f->m, "vms", name);
	_cleanup_free_ char *text = str_printf(
		"{'volume_report': {'pool': 'vms', 'name': '%s', 'host': '%s', 'task_id': %llu, 'ok': %s, 'reason': "
		"'%s'}}",
		name, v->host, (unsigned long long)v->task_id, *reason ? "false" : "true", reason);

	fixture_ok(f, text);
}

static void report_result(struct fixture *f, const char *name, bool ok)
{
	report_reason(f, name, ok ? "" : "the backup is damaged");
}

static void test_restore_recreates_deleted_domain_with_its_identity(void **state)
{
	const Gantry__Domain *d;
	Gantry__Task *task;
	struct world w;

	start(&w);
	pb_set_string(&w.backup->spec->vm_genid, VM_GENID);
	assert_int_equal(restore(&w, NULL, false), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	d = model_domain(&w.f.m, "web");
	assert_string_equal(d->spec->uuid, WEB);
	assert_string_equal(d->spec->vm_genid, "");
	assert_string_equal(d->spec->nics[0]->mac, "00:16:3e:00:00:01");
	assert_true(d->ha);
	assert_int_equal(d->policy->priority, 200);
	assert_string_equal(d->labels[0], "tier=db");
	/* A file of a host becomes a volume, and the image that was deleted leaves an empty drive. */
	assert_string_equal(d->spec->disks[1]->volume, "web-xvdb");
	assert_true(d->spec->disks[2]->empty);
	assert_int_equal(model_volume(&w.f.m, "vms", "web-xvdb")->backup->disk, 1);

	fixture_refused(&w.f, STATUS(RETRY), "being created", "{'domain_start': {'domain': 'web'}}");
	fixture_refused(&w.f, STATUS(CONSTRAINT), "in use by task", "{'repository_delete': {'name': 'nas'}}");
	report_result(&w.f, "web", true);
	assert_int_equal(task->state, TASK(RUNNING));
	report_result(&w.f, "web-xvdb", true);
	assert_int_equal(task->state, TASK(DONE));
	assert_int_equal(d->state, DOM(STOPPED));
	end(&w);
}

static void test_restored_domain_knows_its_backups_again(void **state)
{
	struct world w;

	start(&w);
	fixture_ok(&w.f, "{'repository_create': {'repository': {'name': 'usb', 'url': 'dir:/srv/usb'}}}");
	assert_int_equal(restore(&w, NULL, false), 0);
	assert_non_null(model_next_uncounted_backups(&w.f.m, "nas", &(size_t){0}));
	fixture_ok(&w.f, "{'epoch': 1, 'backup_counted': {'uuid': '" WEB "', 'repository': 'usb'}}");
	fixture_ok(&w.f, "{'epoch': 1, 'backup_counted': {'uuid': '" WEB
			 "', 'repository': 'nas', 'good_ms': 5000, 'kept': 1}}");
	assert_int_equal(model_domain(&w.f.m, "web")->n_backups, 1);
	assert_int_equal(model_domain(&w.f.m, "web")->backups[0]->good_ms, 5000);
	end(&w);
}

static void test_restore_under_new_name_gets_new_identity(void **state)
{
	const Gantry__Domain *d;
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, false), 0);
	assert_int_equal(restore(&w, NULL, false), STATUS(RETRY));

	assert_int_equal(restore(&w, "a+b", true), 0);
	d = model_domain(&w.f.m, "a+b");
	assert_string_not_equal(d->spec->uuid, WEB);
	assert_string_not_equal(d->spec->nics[0]->mac, "00:16:3e:00:00:01");
	assert_string_equal(d->spec->disks[0]->volume, "a_b-xvda");
	assert_int_equal(d->n_labels, 0);
	assert_int_equal(d->policy->priority, 100);
	report_result(&w.f, "a_b-xvda", true);
	assert_int_equal(d->state, DOM(STOPPED));
	report_result(&w.f, "a_b-xvdb", true);
	assert_int_equal(d->state, DOM(WAITING));
	end(&w);
}

/* Also the other volume, which could take hours. */
static void test_failed_restore_cleans_up(void **state)
{
	Gantry__Task *task;
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, true), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_result(&w.f, "web", false);
	assert_true(model_volume(&w.f.m, "vms", "web-xvdb")->give_up);
	assert_int_equal(task->state, TASK(RUNNING));
	report_result(&w.f, "web-xvdb", false);
	assert_int_equal(task->state, TASK(FAILED));
	reason_render_into_object(task);
	assert_string_equal(task->reason, "hostA failed to create the volume: the backup is damaged");
	assert_int_equal(w.f.m.state->n_domains, 0);
	assert_int_equal(w.f.m.state->n_volumes, 0);
	end(&w);
}

static void test_cancelled_restore_leaves_nothing(void **state)
{
	_cleanup_free_ char *cancel = NULL;
	Gantry__Task *task;
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, false), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_result(&w.f, "web", true);
	cancel = str_printf("{'task_cancel': {'task_id': %llu}}", (unsigned long long)task->id);
	fixture_ok(&w.f, cancel);
	report_result(&w.f, "web-xvdb", false);
	assert_int_equal(task->state, TASK(CANCELLED));
	assert_int_equal(w.f.m.state->n_domains, 0);
	assert_int_equal(model_volume(&w.f.m, "vms", "web")->state, VOL(DELETING));
	report_result(&w.f, "web", true);
	assert_int_equal(w.f.m.state->n_volumes, 0);
	end(&w);
}

/* Its volumes would stay, and nobody would know them. */
static void test_domain_is_not_undefined_while_it_is_restored(void **state)
{
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, false), 0);
	report_result(&w.f, "web", true);
	fixture_refused(&w.f, STATUS(RETRY), "'clusterctl task cancel", "{'domain_undefine': {'domain': 'web'}}");
	report_result(&w.f, "web-xvdb", true);
	fixture_ok(&w.f, "{'domain_undefine': {'domain': 'web'}}");
	end(&w);
}

static void test_uefi_variables_are_restored_and_deleted_with_domain(void **state)
{
	struct world w;

	start(&w);
	pb_set_string(&w.backup->spec->firmware, "uefi");
	assert_int_equal(restore(&w, NULL, false), 0);
	assert_string_equal(model_volume(&w.f.m, "vms", "web")->firmware_of, WEB);
	assert_string_equal(model_volume(&w.f.m, "vms", "web-xvdb")->firmware_of, "");
	report_result(&w.f, "web", true);
	assert_string_equal(model_volume(&w.f.m, "vms", "web")->firmware_of, "");
	report_result(&w.f, "web-xvdb", false);
	assert_int_equal(w.f.m.state->n_domains, 0);
	assert_int_equal(w.f.m.state->n_images, 1);
	assert_string_equal(w.f.m.state->images[0]->name, WEB ".uefi");
	end(&w);
}

/* The host that restores a disk dies, and so does the leader: the next one continues from the state that it has. */
static void test_restore_continues_after_host_and_leader_failure(void **state)
{
	_cleanup_free_ char *take_over = NULL;
	struct buf snapshot = {0};
	struct err err = {0};
	struct model next;
	struct world w;
	uint64_t task;

	start(&w);
	assert_int_equal(restore(&w, NULL, false), 0);
	task = w.f.result->task_id;
	report_result(&w.f, "web-xvdb", true);
	model_serialize(&w.f.m, &snapshot);
	model_init(&next);
	assert_int_equal(model_load_snapshot(&next, snapshot.data, snapshot.len, &err), 0);
	buf_free(&snapshot);
	model_free(&w.f.m);
	w.f.m = next;

	fixture_ok(&w.f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&w.f, "{'host_state': {'name': 'hostA', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(&w.f, "{'host_state': {'name': 'hostA', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	take_over = str_printf("{'volume_take_over': {'pool': 'vms', 'name': 'web', 'task_id': %llu, 'host': 'hostB'}}",
			       (unsigned long long)model_volume(&w.f.m, "vms", "web")->task_id);
	fixture_ok(&w.f, take_over);
	assert_non_null(model_volume(&w.f.m, "vms", "web")->backup);
	report_result(&w.f, "web", true);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(DONE));
	end(&w);
}

/* ---- live restores */

/* The report of a host that has filled the volume. */
static char *filled(const struct fixture *f, const char *name, const char *host)
{
	return str_printf("{'volume_report': {'pool': 'vms', 'name': '%s', 'host': '%s', 'task_id': %llu, 'ok': true}}",
			  name, host, (unsigned long long)model_volume(&f->m, "vms", name)->fill_task);
}

/* Restores web, which runs on hostA while its two volumes are filled. Returns the task. */
static uint64_t start_live(struct world *w)
{
	uint64_t task;

	start(w);
	assert_int_equal(
		restore_as(w, &(const struct restore_options){.repository = "nas", .pool = "vms", .live = true}), 0);
	task = w->f.result->task_id;
	report_result(&w->f, "web", true);
	report_result(&w->f, "web-xvdb", true);
	assert_int_equal(model_domain(&w->f.m, "web")->state, DOM(WAITING));
	fixture_ok(&w->f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(&w->f,
		   "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 1, 'state': 'running'}}");
	assert_int_equal(model_task(&w->f.m, task)->state, TASK(RUNNING));
	return task;
}

static void destroy_web(struct world *w)
{
	fixture_ok(&w->f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy'}}");
	fixture_okf(&w->f,
		    "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': %u, 'state': 'stopped'}}",
		    (unsigned)model_domain(&w->f.m, "web")->generation);
}

static size_t n_fills(const struct fixture *f, const char *host)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, 1);
	size_t n = goals->n_fills;

	assert_int_equal(goals->n_repositories, n ? 1 : 0);
	gantry__agent_goals__free_unpacked(goals, NULL);
	return n;
}

static void test_live_restore_ends_when_all_volumes_are_complete(void **state)
{
	_cleanup_free_ char *first = NULL, *second = NULL, *elsewhere = NULL;
	struct world w;
	uint64_t task = start_live(&w);

	assert_int_equal(n_fills(&w.f, "hostA"), 2);
	assert_int_equal(n_fills(&w.f, "hostB"), 0);
	assert_int_equal(model_volume(&w.f.m, "vms", "web")->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	assert_true(model_backup_is_in_use(&w.f.m, "nas", WEB, 5000));
	assert_false(model_backup_is_in_use(&w.f.m, "nas", WEB, 5001));
	first = filled(&w.f, "web", "hostA");
	elsewhere = filled(&w.f, "web", "hostB");
	second = filled(&w.f, "web-xvdb", "hostA");
	fixture_refused(&w.f, STATUS(RETRY), "does not fill it", elsewhere);
	fixture_ok(&w.f, first);
	fixture_refused(&w.f, STATUS(RETRY), "does nothing with it", first);
	assert_int_equal(n_fills(&w.f, "hostA"), 1);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(RUNNING));
	fixture_ok(&w.f, second);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(DONE));
	assert_int_equal(n_fills(&w.f, "hostA"), 0);
	assert_false(model_backup_is_in_use(&w.f.m, "nas", WEB, 5000));
	fixture_ok(&w.f, "{'snapshot_create': {'domain': 'web', 'name': 'a'}}");
	end(&w);
}

/* Others would read a disk that lacks something, or a QEMU that does not know the backup would. */
static void test_live_restore_blocks_migration_and_snapshots(void **state)
{
	static const char *const commands[] = {
		"{'migrate_start': {'domain': 'web', 'destination': 'hostB'}}",
		"{'snapshot_create': {'domain': 'web', 'name': 'a'}}",
		"{'domain_save': {'domain': 'web'}}",
		"{'backup_create': {'domain': 'web', 'repository': 'nas'}}",
		"{'volume_resize': {'pool': 'vms', 'name': 'web', 'more_bytes': 1048576}}",
		"{'volume_move': {'pool': 'vms', 'name': 'web', 'to': 'other'}}",
		"{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}",
	};
	static const char *const stopped[] = {
		"{'snapshot_create': {'domain': 'web', 'name': 'a'}}",
		"{'backup_create': {'domain': 'web', 'repository': 'nas'}}",
		"{'volume_export': {'pool': 'vms', 'name': 'web', 'host': 'hostA', 'file': {'path': '/srv/a', "
		"'format': "
		"'raw'}}}",
		"{'volume_create': {'volume': {'pool': 'vms', 'name': 'b', 'host': 'hostA', 'copy_of': 'web'}}}",
		"{'volume_move': {'pool': 'vms', 'name': 'web', 'to': 'other'}}",
		"{'template_create': {'domain': 'web', 'name': 'web'}}",
		"{'domain_clone': {'source': 'web', 'clones': [{'name': 'b', 'uuid': '" WEB "'}]}}",
	};
	_cleanup_free_ char *cancel = NULL;
	struct world w;
	uint64_t task = start_live(&w);

	fixture_ok(&w.f, "{'pool_create': {'pool': {'name': 'other', 'type': 'nfs', 'target': 'nfs://10.0.0.9/b'}}}");
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		fixture_refused(&w.f, STATUS(RETRY), "still being restored", commands[i]);
	cancel = str_printf("{'task_cancel': {'task_id': %llu}}", (unsigned long long)task);
	fixture_refused(&w.f, STATUS(CONSTRAINT), "has the restored disks already", cancel);
	fixture_refused(&w.f, STATUS(CONSTRAINT), "in use by task", "{'repository_delete': {'name': 'nas'}}");

	destroy_web(&w);
	for (size_t i = 0; i < ARRAY_SIZE(stopped); i++)
		fixture_refused(&w.f, STATUS(RETRY), "still being restored", stopped[i]);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(RUNNING));
	fixture_ok(&w.f, "{'domain_start': {'domain': 'web'}}");
	end(&w);
}

static void test_undefining_domain_aborts_live_restore(void **state)
{
	struct world w;
	uint64_t task = start_live(&w);

	destroy_web(&w);
	fixture_ok(&w.f, "{'domain_undefine': {'domain': 'web'}}");
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(FAILED));
	fixture_refused(&w.f, STATUS(RETRY), "only partly restored", "{'repository_delete': {'name': 'nas'}}");
	fixture_ok(&w.f, "{'volume_delete': {'pool': 'vms', 'name': 'web'}}");
	end(&w);
}

static void test_detaching_its_disks_aborts_live_restore(void **state)
{
	struct world w;
	uint64_t task = start_live(&w);
	_cleanup_free_ char *first = filled(&w.f, "web", "hostA");

	fixture_ok(&w.f, first);
	destroy_web(&w);
	fixture_ok(&w.f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(FAILED));
	end(&w);
}

/* Nobody else may say that a volume is to be filled: it would never be complete. */
static void test_live_restore_into_lvm_pool_is_rejected(void **state)
{
	struct world w;

	start(&w);
	fixture_ok(&w.f,
		   "{'pool_create': {'pool': {'name': 'san', 'type': 'lvm', 'target': '/dev/san', 'shared': true}}}");
	assert_int_equal(
		restore_as(&w, &(const struct restore_options){.repository = "nas", .pool = "san", .live = true}),
		STATUS(CONSTRAINT));
	assert_non_null(strstr(w.f.result->text, "--pool"));
	fixture_ok(&w.f,
		   "{'volume_create': {'volume': {'pool': 'vms', 'name': 'b', 'host': 'hostA', 'size_bytes': 512, "
		   "'fill_task': 1}}}");
	assert_int_equal(model_volume(&w.f.m, "vms", "b")->fill_task, 0);
	end(&w);
}

#define SPEC(disks)                                                                                                    \
	"'spec': {'name': 'x', 'uuid': '" WEB "', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [" disks "]}"
#define DISK(vdev, volume) "{'vdev': '" vdev "', 'pool': 'vms', 'volume': '" volume "'}"
#define VOLUME(name, more)                                                                                             \
	"{'pool': 'vms', 'name': '" name "', 'host': 'hostA', 'size_bytes': 512, 'backup': {'repository': 'nas', "     \
	"'domain_uuid': '" WEB "'" more "}}"

static void test_incomplete_restore_request_is_rejected(void **state)
{
	static const struct {
		const char *text, *why;
	} rows[] = {
		{"'volumes': [" VOLUME("a", "") "]", "needs the specification"},
		{SPEC(DISK("xvda", "a")), "0 volumes"},
		{SPEC(DISK("xvda", "a")) ", 'volumes': [" VOLUME("b", "") "]", "not a disk of its own"},
		{SPEC(DISK("xvda", "a") ", " DISK("xvdb", "b")) ", 'volumes': [" VOLUME("a", "") ", " VOLUME("a",
													     "") "]",
		 "not a disk of its own"},
		/* The rights on one backup are not those on another one. */
		{SPEC(DISK("xvda", "a") ", " DISK("xvdb", "b")) ", 'volumes': [" VOLUME("a", "") ", " VOLUME(
			 "b", ", 'time_ms': 7") "]",
		 "not a disk of its own"},
		{SPEC(DISK("xvda", "a")) ", 'labels': ['bad'], 'volumes': [" VOLUME("a", "") "]",
		 "is not a valid label"},
		{SPEC("{'vdev': 'nonsense', 'pool': 'vms', 'volume': 'a'}") ", 'volumes': [" VOLUME("a", "") "]",
		 "nonsense"},
	};
	struct world w;

	start(&w);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = str_printf("{'backup_restore': {%s}}", rows[i].text);

		fixture_refused(&w.f, STATUS(BAD_DATA), rows[i].why, text);
	}
	fixture_refused(&w.f, STATUS(PERMISSION), "only the cluster",
			"{'backup_restore': {'restore_test_of': '" WEB "', " SPEC(DISK("xvda", "a")) "}}");
	assert_int_equal(w.f.m.state->n_tasks, 0);
	end(&w);
}

static void test_live_restore_completes_read_only_disk_before_start(void **state)
{
	struct world w;

	start(&w);
	w.backup->spec->disks[1]->readonly = true;
	assert_int_equal(
		restore_as(&w, &(const struct restore_options){.repository = "nas", .pool = "vms", .live = true}), 0);
	assert_int_equal(model_volume(&w.f.m, "vms", "web-xvdb")->fill_task, 0);
	report_result(&w.f, "web", true);
	assert_int_equal(model_domain(&w.f.m, "web")->state, DOM(STOPPED));
	report_result(&w.f, "web-xvdb", true);
	assert_int_equal(model_domain(&w.f.m, "web")->state, DOM(WAITING));
	end(&w);
}

static void test_failed_restore_deletes_its_read_only_volume(void **state)
{
	struct world w;

	start(&w);
	w.backup->spec->disks[1]->readonly = true;
	assert_int_equal(restore(&w, NULL, false), 0);
	report_result(&w.f, "web-xvdb", true);
	report_result(&w.f, "web", false);
	assert_int_equal(model_volume(&w.f.m, "vms", "web-xvdb")->state, VOL(DELETING));
	end(&w);
}

/* ---- in place */

#define IN_PLACE(...) (&(const struct restore_options){.repository = "nas", __VA_ARGS__})

/* `web` exists, with the volumes `web` and `web-xvdb`. */
static const Gantry__Domain *start_with_domain(struct world *w, const char *firmware)
{
	start(w);
	pb_set_string(&w->backup->spec->firmware, firmware);
	assert_int_equal(restore(w, NULL, false), 0);
	report_result(&w->f, "web", true);
	report_result(&w->f, "web-xvdb", true);
	return model_domain(&w->f.m, "web");
}

static void assert_volumes(const Gantry__Domain *d, const char *first, const char *second)
{
	assert_string_equal(d->spec->disks[0]->volume, first);
	assert_string_equal(d->spec->disks[1]->volume, second);
}

static void test_restore_in_place_switches_all_disks_at_once(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "");
	uint32_t id = d->id;
	Gantry__Task *task;

	w.backup->spec->memory_bytes *= 2;
	pb_set_string(&w.backup->spec->vm_genid, VM_GENID);
	pb_set_string(&d->spec->vm_genid, VM_GENID);
	/* The backup's xvdb was a file, and needs no --pool now. */
	assert_int_equal(restore_as(&w, IN_PLACE()), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_result(&w.f, "web-xvda", true);
	assert_volumes(d, "web", "web-xvdb");
	fixture_refused(&w.f, STATUS(RETRY), "task", "{'domain_start': {'domain': 'web'}}");
	fixture_refused(&w.f, STATUS(RETRY), "task", "{'domain_undefine': {'domain': 'web'}}");
	report_result(&w.f, "web-xvdb-2", true);
	assert_int_equal(task->state, TASK(DONE));
	assert_volumes(d, "web-xvda", "web-xvdb-2");
	assert_int_equal(d->id, id);
	assert_string_equal(d->spec->vm_genid, "");
	assert_int_equal(d->spec->memory_bytes, 1 << 30);
	assert_int_equal(model_volume(&w.f.m, "vms", "web")->state, VOL(READY));
	fixture_ok(&w.f, "{'domain_start': {'domain': 'web'}}");
	assert_int_equal(restore_as(&w, IN_PLACE()), STATUS(CONSTRAINT));
	end(&w);
}

static void test_domain_that_is_still_being_created_cannot_become_template(void **state)
{
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, true), 0);
	fixture_refused(&w.f, STATUS(RETRY), "vms/web", "{'template_create': {'domain': 'web', 'name': 'web'}}");
	end(&w);
}

static void test_restore_in_place_ends_wait_for_host(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "");

	model_domain(&w.f.m, "web")->goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;
	fixture_ok(&w.f, "{'domain_goal': {'domain': 'web', 'goal': 'stopped', 'how': 'destroy', 'host_stops': true}}");
	assert_true(d->ended_by_host);
	assert_int_equal(restore_as(&w, IN_PLACE()), 0);
	assert_false(d->ended_by_host);
	end(&w);
}

#define LOCAL_POOL "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv/local'}}}"
#define EXPORT(name)                                                                                                   \
	"{'volume_export': {'pool': 'vms', 'name': '" name                                                             \
	"', 'host': 'hostA', 'file': {'path': '/srv/a', 'format': 'raw'}}}"
#define CORDON_HOST_A "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}"

static void report_done_in_pool(struct fixture *f, const char *pool, const char *name)
{
	const Gantry__Volume *v = model_volume(&f->m, pool, name);

	fixture_okf(f, "{'volume_report': {'pool': '%s', 'name': '%s', 'host': '%s', 'task_id': %u, 'ok': true}}", pool,
		    name, v->host, (unsigned)v->task_id);
}

/* hostA receives the command. */
static void test_restore_puts_local_volumes_on_host_that_can_run_domain(void **state)
{
	for (int cordoned = 0; cordoned < 2; cordoned++) {
		const struct restore_options options = {.repository = "nas", .pool = "local", .live = true};
		const char *host;
		struct world w;

		start(&w);
		fixture_ok(&w.f, LOCAL_POOL);
		if (cordoned)
			fixture_ok(&w.f, CORDON_HOST_A);
		assert_int_equal(restore_as(&w, &options), 0);
		host = model_volume(&w.f.m, "local", "web")->host;
		assert_int_equal(strcmp(host, "hostA") != 0, cordoned);
		assert_string_equal(model_volume(&w.f.m, "local", "web-xvdb")->host, host);
		end(&w);
	}
}

static void test_restore_in_place_refuses_start_on_cordoned_host_of_local_disks(void **state)
{
	struct world w;

	start(&w);
	fixture_ok(&w.f, LOCAL_POOL);
	assert_int_equal(restore_as(&w, &(const struct restore_options){.repository = "nas", .pool = "local"}), 0);
	report_done_in_pool(&w.f, "local", "web");
	report_done_in_pool(&w.f, "local", "web-xvdb");
	fixture_ok(&w.f, CORDON_HOST_A);
	assert_int_equal(restore_as(&w, IN_PLACE(.start = true)), STATUS(CONSTRAINT));
	assert_non_null(strstr(w.f.result->text, "hostA: it is cordoned"));
	assert_int_equal(restore_as(&w, IN_PLACE()), 0);
	assert_string_equal(model_volume(&w.f.m, "local", "web-xvda")->host, "hostA");
	end(&w);
}

static void test_failed_restore_in_place_deletes_only_new_volumes(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "");
	Gantry__Task *task;

	assert_int_equal(restore_as(&w, IN_PLACE()), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_result(&w.f, "web-xvda", true);
	report_result(&w.f, "web-xvdb-2", false);
	assert_int_equal(task->state, TASK(FAILED));
	assert_int_equal(model_volume(&w.f.m, "vms", "web-xvda")->state, VOL(DELETING));
	report_result(&w.f, "web-xvda", true);
	assert_int_equal(w.f.m.state->n_volumes, 2);
	assert_volumes(d, "web", "web-xvdb");
	fixture_ok(&w.f, "{'domain_start': {'domain': 'web'}}");
	end(&w);
}

/* Nothing uses the first new volume yet, so it can be deleted, and its name taken. */
static void test_restore_renames_volume_once_if_unknown_file_has_its_name(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "");
	Gantry__Task *task;

	assert_int_equal(restore_as(&w, IN_PLACE()), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_reason(&w.f, "web-xvda", VOLUME_NAME_TAKEN);
	assert_null(model_volume(&w.f.m, "vms", "web-xvda"));
	_cleanup_free_ char *name = str_printf("web-xvda-task%llu", (unsigned long long)task->id + 1);
	assert_non_null(model_volume(&w.f.m, "vms", name));
	report_result(&w.f, name, true);
	report_result(&w.f, "web-xvdb-2", true);
	assert_int_equal(task->state, TASK(DONE));
	assert_volumes(d, name, "web-xvdb-2");

	assert_int_equal(restore(&w, "new", false), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_result(&w.f, "new-xvdb", true);
	report_reason(&w.f, "new-xvda", VOLUME_NAME_TAKEN);
	assert_int_equal(task->state, TASK(RUNNING));
	report_reason(&w.f, model_domain(&w.f.m, "new")->spec->disks[0]->volume, VOLUME_NAME_TAKEN);
	assert_int_equal(task->state, TASK(FAILED));
	end(&w);
}

/* The restore would fail, after it has overwritten the firmware store. */
static void test_restore_in_place_reserves_its_complete_volumes(void **state)
{
	static const char *const commands[] = {
		"{'volume_delete': {'pool': 'vms', 'name': 'web-xvdb-2'}}",
		"{'volume_delete': {'pool': 'vms', 'name': 'web-xvdb-2', 'forget': true}}",
		"{'volume_resize': {'pool': 'vms', 'name': 'web-xvdb-2', 'more_bytes': 1048576}}",
		"{'volume_move': {'pool': 'vms', 'name': 'web-xvdb-2', 'to': 'local'}}",
		EXPORT("web-xvdb-2"),
		"{'volume_create': {'volume': {'pool': 'vms', 'name': 'b', 'host': 'hostA', 'copy_of': 'web-xvdb-2'}}}",
		"{'domain_change': {'domain': 'new', 'attach_disk': " DISK("xvdc", "web-xvdb-2") "}}",
	};
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "uefi");

	fixture_ok(&w.f, LOCAL_POOL);
	assert_int_equal(restore(&w, "new", false), 0);
	report_result(&w.f, "new-xvda", true);
	report_result(&w.f, "new-xvdb", true);
	assert_int_equal(restore_as(&w, IN_PLACE(.force = true)), 0);
	report_result(&w.f, "web-xvdb-2", true);
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		fixture_refused(&w.f, STATUS(RETRY), "becomes disk xvdb of domain 'web'", commands[i]);
	report_result(&w.f, "web-xvda", true);
	assert_volumes(d, "web-xvda", "web-xvdb-2");
	fixture_ok(&w.f, commands[2]);
	end(&w);
}

/* As start_with_domain(), with UEFI; xvdb is local/web-xvdb on hostB. */
static const Gantry__Domain *start_with_local_second_disk(struct world *w)
{
	const Gantry__Domain *d = start_with_domain(w, "uefi");

	fixture_ok(&w->f, LOCAL_POOL);
	fixture_ok(&w->f, "{'volume_create': {'volume': {'pool': 'local', 'name': 'web-xvdb', 'size_bytes': 1048576, "
			  "'host': 'hostB'}}}");
	report_done_in_pool(&w->f, "local", "web-xvdb");
	pb_set_string(&d->spec->disks[1]->pool, "local");
	return d;
}

static void fence_host_b(struct fixture *f)
{
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
}

#define REMOVE_HOST_B "{'host_remove': {'name': 'hostB', 'node_id': 2, 'lost': true}}"

static void test_restore_in_place_continues_when_host_of_former_disk_is_removed(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_local_second_disk(&w);
	const Gantry__Task *task;

	fence_host_b(&w.f);
	assert_int_equal(restore_as(&w, IN_PLACE(.force = true)), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	fixture_ok(&w.f, REMOVE_HOST_B);
	report_done_in_pool(&w.f, "local", "web-xvdb-2");
	report_result(&w.f, "web-xvda", true);
	assert_int_equal(task->state, TASK(DONE));
	assert_volumes(d, "web-xvda", "web-xvdb-2");
	assert_null(d->why);
	end(&w);
}

static void test_restore_in_place_spares_firmware_store_if_new_volume_is_lost(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_local_second_disk(&w);
	const Gantry__Task *task;

	assert_int_equal(restore_as(&w, IN_PLACE(.force = true)), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	report_done_in_pool(&w.f, "local", "web-xvdb-2");
	fence_host_b(&w.f);
	fixture_ok(&w.f, REMOVE_HOST_B);
	assert_true(model_volume(&w.f.m, "vms", "web-xvda")->give_up);
	report_result(&w.f, "web-xvda", false);
	assert_int_equal(task->state, TASK(FAILED));
	assert_volumes(d, "web", "web-xvdb");
	end(&w);
}

static void test_restore_of_one_disk_does_not_start_domain_whose_other_disk_is_exported(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "");
	const Gantry__Task *task;

	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .start = true)), 0);
	task = model_task(&w.f.m, w.f.result->task_id);
	fixture_ok(&w.f, EXPORT("web"));
	report_result(&w.f, "web-xvdb-2", true);
	assert_int_equal(task->state, TASK(FAILED));
	assert_non_null(strstr(task->reason, "it was not started"));
	assert_int_equal(d->state, DOM(STOPPED));
	assert_volumes(d, "web", "web-xvdb-2");
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .start = true)), STATUS(RETRY));
	assert_non_null(strstr(w.f.result->text, "'vms/web' is being exported"));
	end(&w);
}

static void test_only_restore_of_all_disks_ends_interrupted_revert(void **state)
{
	struct world w;
	Gantry__Domain *d;

	start(&w);
	w.backup->disks[0]->format = w.backup->disks[1]->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	assert_int_equal(restore(&w, NULL, false), 0);
	report_result(&w.f, "web", true);
	report_result(&w.f, "web-xvdb", true);
	d = model_domain(&w.f.m, "web");
	fixture_ok(&w.f, "{'snapshot_create': {'domain': 'web', 'name': 'a'}}");
	fixture_ok(&w.f, "{'domain_place': {'host': 'hostA', 'uuid': '" WEB "', 'generation': 1}}");
	fixture_okf(&w.f, "{'snapshot_report': {'host': 'hostA', 'generation': 1, 'task_id': %u, 'ok': true}}",
		    (unsigned)d->task_id);
	fixture_ok(&w.f,
		   "{'domain_report': {'state': 'stopped', 'uuid': '" WEB "', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(&w.f, "{'snapshot_revert': {'domain': 'web', 'name': 'a'}}");
	fixture_ok(&w.f, "{'domain_place': {'host': 'hostA', 'uuid': '" WEB "', 'generation': 2}}");
	destroy_web(&w);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .force = true)), STATUS(CONSTRAINT));
	assert_non_null(strstr(w.f.result->text, "only partly reverted"));
	assert_int_equal(restore_as(&w, IN_PLACE(.force = true)), 0);
	report_result(&w.f, "web-xvda", true);
	report_result(&w.f, "web-xvdb-2", true);
	fixture_ok(&w.f, "{'domain_start': {'domain': 'web'}}");
	end(&w);
}

static void test_live_restore_skips_damage_only_of_selected_disks(void **state)
{
	struct world w;
	uint64_t first = start_live(&w);
	_cleanup_free_ char *complete = NULL;

	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .skip_damaged = true)), 0);
	assert_true(model_volume(&w.f.m, "vms", "web-xvdb")->backup->skip_damaged);
	assert_false(model_volume(&w.f.m, "vms", "web")->backup->skip_damaged);
	assert_int_equal(model_task(&w.f.m, first)->state, TASK(RUNNING));
	complete = filled(&w.f, "web-xvdb", "hostA");
	fixture_ok(&w.f, complete);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .skip_damaged = true)), STATUS(CONSTRAINT));
	assert_int_equal(restore_as(&w, IN_PLACE(.skip_damaged = true)), 0);
	assert_int_equal(model_task(&w.f.m, first)->state, TASK(CANCELLED));
	end(&w);
}

static void test_failed_restore_in_place_leaves_live_restore_running(void **state)
{
	struct world w;
	uint64_t live = start_live(&w);

	destroy_web(&w);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb")), 0);
	report_result(&w.f, "web-xvdb-2", false);
	assert_int_equal(model_task(&w.f.m, live)->state, TASK(RUNNING));
	end(&w);
}

static void test_disk_cannot_be_detached_while_its_volume_is_created(void **state)
{
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, true), 0);
	fixture_refused(&w.f, STATUS(RETRY), "is being created",
			"{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	end(&w);
}

static void test_restore_cannot_be_cancelled_after_exchange_of_disks(void **state)
{
	struct world w;
	_cleanup_free_ char *cancel = NULL;

	start_with_domain(&w, "");
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .start = true)), 0);
	cancel = str_printf("{'task_cancel': {'task_id': %llu}}", (unsigned long long)w.f.result->task_id);
	report_result(&w.f, "web-xvdb-2", true);
	fixture_refused(&w.f, STATUS(CONSTRAINT), "has the restored disks already", cancel);
	end(&w);
}

static void test_restore_in_place_overwrites_firmware_store_last_and_with_force(void **state)
{
	struct world w;
	const Gantry__Volume *first;

	start_with_domain(&w, "uefi");
	assert_int_equal(restore_as(&w, IN_PLACE()), STATUS(NEEDS_FORCE));
	assert_int_equal(restore_as(&w, IN_PLACE(.force = true)), 0);
	first = model_volume(&w.f.m, "vms", "web-xvda");
	assert_true(model__volume_awaits_other_disks(&w.f.m, first));
	report_result(&w.f, "web-xvdb-2", true);
	assert_false(model__volume_awaits_other_disks(&w.f.m, first));
	end(&w);
}

static void test_restore_of_second_disk_leaves_firmware_store(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "uefi");

	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb")), 0);
	assert_string_equal(model_volume(&w.f.m, "vms", "web-xvdb-2")->firmware_of, "");
	model_domain(&w.f.m, "web")->has_tpm_state = true;
	report_result(&w.f, "web-xvdb-2", true);
	assert_true(d->has_tpm_state);
	assert_volumes(d, "web", "web-xvdb-2");
	end(&w);
}

static void test_restore_of_one_disk_ends_while_another_is_incomplete(void **state)
{
	struct world w;
	uint64_t task;

	start_live(&w);
	destroy_web(&w);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb")), 0);
	task = w.f.result->task_id;
	report_result(&w.f, "web-xvdb-2", true);
	assert_true(model_volume(&w.f.m, "vms", "web")->fill_task);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(DONE));
	end(&w);
}

static void test_restore_supersedes_live_restore_of_any_disk(void **state)
{
	struct world w;
	uint64_t first = start_live(&w), task;
	_cleanup_free_ char *complete = NULL;

	destroy_web(&w);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .live = true)), 0);
	task = w.f.result->task_id;
	report_result(&w.f, "web-xvdb-2", true);
	fixture_ok(&w.f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 2}}");
	fixture_ok(&w.f,
		   "{'domain_report': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 2, 'state': 'running'}}");
	destroy_web(&w);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(RUNNING));
	complete = filled(&w.f, "web-xvdb-2", "hostA");
	fixture_ok(&w.f, "{'domain_start': {'domain': 'web'}}");
	fixture_ok(&w.f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 3}}");
	fixture_ok(&w.f, complete);
	assert_int_equal(model_task(&w.f.m, task)->state, TASK(DONE));
	assert_int_equal(model_task(&w.f.m, first)->state, TASK(RUNNING));
	destroy_web(&w);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvda")), 0);
	report_result(&w.f, "web-xvda", true);
	assert_int_equal(model_task(&w.f.m, first)->state, TASK(CANCELLED));
	end(&w);
}

/* A bootloader reads the first disk. */
static void test_detached_disk_that_is_restored_alone_returns_to_its_position(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, NULL);

	fixture_ok(&w.f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .pool = "vms")), 0);
	report_result(&w.f, "web-xvdb-2", true);
	assert_volumes(d, "web", "web-xvdb-2");
	fixture_ok(&w.f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvda'}}");
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvda")), 0);
	report_result(&w.f, "web-xvda", true);
	assert_volumes(d, "web-xvda", "web-xvdb-2");
	end(&w);
}

static void test_reattached_disk_keeps_order_that_differs_from_names(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, NULL);
	Gantry__DomainSpec *specs[] = {d->spec, w.backup->spec};

	for (size_t i = 0; i < 2; i++) {
		Gantry__Disk *first = specs[i]->disks[0];

		specs[i]->disks[0] = specs[i]->disks[1];
		specs[i]->disks[1] = first;
	}
	fixture_ok(&w.f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvda'}}");
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvda")), 0);
	report_result(&w.f, "web-xvda", true);
	assert_volumes(d, "web-xvdb", "web-xvda");
	fixture_ok(&w.f, "{'domain_change': {'domain': 'web', 'detach_disk': 'xvdb'}}");
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .pool = "vms")), 0);
	report_result(&w.f, "web-xvdb-2", true);
	assert_volumes(d, "web-xvdb-2", "web-xvda");
	end(&w);
}

/* Or its plan would never back up what it has now. */
static void test_restore_in_place_outdates_backup_of_stopped_domain(void **state)
{
	struct world w;
	Gantry__Domain *d = (Gantry__Domain *)start_with_domain(&w, "");
	Gantry__BackupRecord *r = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);

	pb_set_string(&r->repository, "nas");
	r->at_rest = true;
	PB_APPEND(d, backups, r);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvda")), 0);
	report_result(&w.f, "web-xvda", true);
	assert_false(r->at_rest);
	end(&w);
}

static void test_template_is_restored_in_place_but_not_started(void **state)
{
	struct world w;
	const Gantry__Domain *d = start_with_domain(&w, "");

	fixture_ok(&w.f, "{'template_create': {'domain': 'web', 'name': 'web'}}");
	assert_int_equal(restore_as(&w, IN_PLACE(.start = true)), STATUS(CONSTRAINT));
	assert_int_equal(restore_as(&w, IN_PLACE(.live = true)), STATUS(CONSTRAINT));
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvda")), 0);
	report_result(&w.f, "web-xvda", true);
	assert_volumes(d, "web-xvda", "web-xvdb");
	assert_true(d->is_template);
	end(&w);
}

static void test_domain_with_longest_name_is_restored(void **state)
{
	char name[LIMIT_NAME_CHARS + 1] = "";
	struct world w;

	memset(name, 'x', LIMIT_NAME_CHARS);
	start_with_domain(&w, "");
	assert_int_equal(restore(&w, name, false), 0);
	end(&w);
}

static void test_rules_remember_restored_domain_that_is_deleted_again(void **state)
{
	struct world w;

	start(&w);
	assert_int_equal(restore(&w, NULL, false), 0);
	report_result(&w.f, "web", true);
	report_result(&w.f, "web-xvdb", true);
	fixture_ok(&w.f, "{'firewall_set': {'set': 's', 'who': ['web']}}");
	/* As with any domain that was backed up once, it does not matter that the repository has none now. */
	fixture_ok(&w.f, "{'backup_counted': {'uuid': '" WEB "', 'repository': 'nas'}}");
	assert_int_equal(model_domain(&w.f.m, "web")->n_backups, 0);
	fixture_ok(&w.f, "{'domain_undefine': {'domain': 'web'}}");
	assert_int_equal(w.f.m.state->firewall_sets[0]->n_who, 1);
	end(&w);
}

static void test_live_restore_succeeds_after_one_of_its_disks_was_replaced(void **state)
{
	struct world w;
	uint64_t live = start_live(&w);
	_cleanup_free_ char *complete = filled(&w.f, "web", "hostA");

	destroy_web(&w);
	assert_int_equal(restore_as(&w, IN_PLACE(.disks = "xvdb", .start = true)), 0);
	report_result(&w.f, "web-xvdb-2", true);
	fixture_ok(&w.f, "{'domain_place': {'uuid': '" WEB "', 'host': 'hostA', 'generation': 2}}");
	fixture_ok(&w.f, complete);
	assert_int_equal(model_task(&w.f.m, live)->state, TASK(DONE));
	fixture_refused(&w.f, STATUS(RETRY), "only partly restored", EXPORT("web-xvdb"));
	end(&w);
}

static void test_restored_domain_gets_another_address_if_its_own_is_unavailable(void **state)
{
	/* The first is taken, and the second is outside of the subnet. */
	static const char *const addresses[] = {"10.5.0.9", "10.6.0.9", "10.5.0.10"};

	for (size_t i = 0; i < ARRAY_SIZE(addresses); i++) {
		struct world w;

		start(&w);
		fixture_ok(&w.f,
			   "{'network_create': {'network': {'name': 'lan', 'type': 'nat', 'subnet': '10.5.0.0/24'}}}");
		fixture_running_domain(&w.f, 7, 1, "hostA",
				       ", 'nics': [{'mac': '00:16:3e:00:00:07', 'bridge': 'lan', 'ip': '10.5.0.9'}]");
		pb_set_string(&w.backup->spec->nics[0]->bridge, "lan");
		pb_set_string(&w.backup->spec->nics[0]->ip, addresses[i]);
		assert_int_equal(restore(&w, NULL, false), 0);
		const char *ip = model_domain(&w.f.m, "web")->spec->nics[0]->ip;

		assert_non_null(strstr(ip, "10.5.0."));
		assert_int_equal(model_str_equal(ip, addresses[i]), i == 2);
		assert_int_equal(model_task(&w.f.m, w.f.result->task_id)->n_notes, i < 2);
		end(&w);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_restore_recreates_deleted_domain_with_its_identity),
		cmocka_unit_test(test_restored_domain_knows_its_backups_again),
		cmocka_unit_test(test_restore_under_new_name_gets_new_identity),
		cmocka_unit_test(test_failed_restore_cleans_up),
		cmocka_unit_test(test_cancelled_restore_leaves_nothing),
		cmocka_unit_test(test_domain_is_not_undefined_while_it_is_restored),
		cmocka_unit_test(test_uefi_variables_are_restored_and_deleted_with_domain),
		cmocka_unit_test(test_restore_continues_after_host_and_leader_failure),
		cmocka_unit_test(test_incomplete_restore_request_is_rejected),
		cmocka_unit_test(test_live_restore_ends_when_all_volumes_are_complete),
		cmocka_unit_test(test_live_restore_blocks_migration_and_snapshots),
		cmocka_unit_test(test_undefining_domain_aborts_live_restore),
		cmocka_unit_test(test_detaching_its_disks_aborts_live_restore),
		cmocka_unit_test(test_live_restore_into_lvm_pool_is_rejected),
		cmocka_unit_test(test_live_restore_completes_read_only_disk_before_start),
		cmocka_unit_test(test_failed_restore_deletes_its_read_only_volume),
		cmocka_unit_test(test_restore_in_place_switches_all_disks_at_once),
		cmocka_unit_test(test_domain_that_is_still_being_created_cannot_become_template),
		cmocka_unit_test(test_restore_in_place_ends_wait_for_host),
		cmocka_unit_test(test_restore_puts_local_volumes_on_host_that_can_run_domain),
		cmocka_unit_test(test_restore_in_place_refuses_start_on_cordoned_host_of_local_disks),
		cmocka_unit_test(test_failed_restore_in_place_deletes_only_new_volumes),
		cmocka_unit_test(test_restore_renames_volume_once_if_unknown_file_has_its_name),
		cmocka_unit_test(test_restore_in_place_reserves_its_complete_volumes),
		cmocka_unit_test(test_restore_in_place_continues_when_host_of_former_disk_is_removed),
		cmocka_unit_test(test_restore_in_place_spares_firmware_store_if_new_volume_is_lost),
		cmocka_unit_test(test_restore_of_one_disk_does_not_start_domain_whose_other_disk_is_exported),
		cmocka_unit_test(test_only_restore_of_all_disks_ends_interrupted_revert),
		cmocka_unit_test(test_live_restore_skips_damage_only_of_selected_disks),
		cmocka_unit_test(test_failed_restore_in_place_leaves_live_restore_running),
		cmocka_unit_test(test_disk_cannot_be_detached_while_its_volume_is_created),
		cmocka_unit_test(test_restore_cannot_be_cancelled_after_exchange_of_disks),
		cmocka_unit_test(test_restore_in_place_overwrites_firmware_store_last_and_with_force),
		cmocka_unit_test(test_restore_of_second_disk_leaves_firmware_store),
		cmocka_unit_test(test_restore_of_one_disk_ends_while_another_is_incomplete),
		cmocka_unit_test(test_restore_supersedes_live_restore_of_any_disk),
		cmocka_unit_test(test_detached_disk_that_is_restored_alone_returns_to_its_position),
		cmocka_unit_test(test_reattached_disk_keeps_order_that_differs_from_names),
		cmocka_unit_test(test_restore_in_place_outdates_backup_of_stopped_domain),
		cmocka_unit_test(test_template_is_restored_in_place_but_not_started),
		cmocka_unit_test(test_domain_with_longest_name_is_restored),
		cmocka_unit_test(test_rules_remember_restored_domain_that_is_deleted_again),
		cmocka_unit_test(test_live_restore_succeeds_after_one_of_its_disks_was_replaced),
		cmocka_unit_test(test_restored_domain_gets_another_address_if_its_own_is_unavailable),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
