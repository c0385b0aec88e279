/* The file of `cluster backup`, and the state that a cluster is restored with. */
#include <errno.h>
#include <openssl/sha.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterctl/cmd.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/daemon/corosync/corosync_config.h"
#include "lib/base/limits.h"
#include "lib/cluster/settings.h"
#include "lib/rpc/cluster_backup_file.h"
#include "tests/unit/model_fixture.h"

#define UUID "00000000-0000-4000-8000-00000000000"
#define NOW_MS 5000000
#define PASSPHRASE "right horse battery"
#define CREATE(number, no_ha)                                                                                          \
	"{'domain_create': {'start': true, 'no_ha': " no_ha ", 'spec': {'name': 'web" number                           \
	"', 'uuid': '" UUID number "', 'memory_bytes': 1073741824, 'vcpus': 1, 'autostart': true}}}"
#define PLACE(number, host) "{'domain_place': {'uuid': '" UUID number "', 'host': '" host "', 'generation': 1}}"

/* ---- the file */

static void make_file(struct buf *ret)
{
	Gantry__ClusterBackup backup = GANTRY__CLUSTER_BACKUP__INIT;
	struct buf packed = {0};

	backup.release = (char *)"1.0.0";
	backup.host = (char *)"hostA";
	pb_pack(&backup, &packed);
	assert_int_equal(cluster_backup_file_encrypt(&packed, PASSPHRASE, 4, ret, NULL), 0);
	buf_free(&packed);
}

static void test_cluster_backup_file_round_trips(void **state)
{
	Gantry__ClusterBackup *read = NULL;
	struct buf file = {0};
	struct err err = {0};

	make_file(&file);
	assert_int_equal(cluster_backup_file_decrypt(&file, "x", PASSPHRASE, &read, &err), 0);
	assert_string_equal(read->host, "hostA");
	gantry__cluster_backup__free_unpacked(read, NULL);
	buf_free(&file);
}

static void test_modified_cluster_backup_file_is_rejected(void **state)
{
	Gantry__ClusterBackup *read = NULL;
	struct buf file = {0};

	make_file(&file);
	for (size_t i = 0; i < file.len; i++) {
		struct buf cut = {.data = mem_dup(file.data, i ? i : 1), .len = i};
		struct err err = {0};

		file.data[i] ^= 1;
		assert_int_equal(cluster_backup_file_decrypt(&file, "x", PASSPHRASE, &read, &err), -EINVAL);
		file.data[i] ^= 1;
		assert_int_equal(cluster_backup_file_decrypt(&cut, "x", PASSPHRASE, &read, &err), -EINVAL);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
		free(cut.data);
	}
	buf_free(&file);
}

static void test_cluster_backup_is_unreadable_without_its_passphrase(void **state)
{
	Gantry__ClusterBackup *read = NULL;
	struct buf file = {0}, again = {0};
	struct err err = {0};

	make_file(&file);
	make_file(&again);
	assert_null(memmem(file.data, file.len, "hostA", 5));
	assert_memory_not_equal(file.data, again.data, file.len);
	assert_int_equal(cluster_backup_file_decrypt(&file, "x", "wrong horse battery", &read, &err), -EKEYREJECTED);
	assert_non_null(strstr(err.text, "passphrase of x is wrong"));
	assert_int_equal(cluster_backup_file_check_passphrase("short", &err), -EINVAL);
	buf_free(&file);
	buf_free(&again);
}

static void test_forged_cluster_backup_with_right_checksum_is_rejected(void **state)
{
	Gantry__ClusterBackup *read = NULL;
	struct buf file = {0};

	make_file(&file);
	for (size_t i = 0, n = file.len - SHA256_DIGEST_LENGTH; i < n; i++) {
		file.data[i] ^= 1;
		SHA256(file.data, n, file.data + n);
		assert_true(cluster_backup_file_decrypt(&file, "x", PASSPHRASE, &read, NULL) < 0);
		file.data[i] ^= 1;
	}
	buf_free(&file);
}

static void test_unencrypted_cluster_backup_is_refused_with_a_remedy(void **state)
{
	struct buf file = {0};
	struct err err = {0};

	buf_printf(&file, "gantry cluster backup 2%063d\n", 0);
	assert_int_equal(cluster_backup_file_check(&file, "x", &err), -EINVAL);
	assert_non_null(strstr(err.text, "upgrade.md"));
	buf_free(&file);
}

/* ---- the state */

static void make_cluster(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'fence_set': {'host': 'hostA', 'devices': [{'agent': 'fence_lab', 'level': 1}]}}");
	fixture_ok(f, CREATE("1", "false"));
	fixture_ok(f, PLACE("1", "hostA"));
	fixture_ok(f, CREATE("2", "false"));
	fixture_ok(f, PLACE("2", "hostB"));
	fixture_ok(f, CREATE("3", "true"));
	fixture_ok(f, PLACE("3", "hostA"));
	fixture_ok(f, CREATE("4", "false")); /* waits for a host */
}

static void assert_sound(const struct model *m)
{
	struct buf faults = {0};

	if (model_check_invariants(m, &faults))
		fail_msg("%s", buf_str(&faults));
	buf_free(&faults);
}

static void assert_all_stopped(const struct model *m)
{
	assert_int_equal(m->state->n_domains, 4);
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		assert_int_equal(d->state, GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED);
		assert_int_equal(d->goal, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED);
		assert_string_equal(d->host, "");
		assert_int_equal(d->task_id, 0);
		/* Above all that the old hosts may have. */
		assert_true(d->generation >= 1000000);
	}
}

static void test_cluster_is_restored_on_one_of_its_hosts(void **state)
{
	const Gantry__Host *first;
	struct err err = {0};
	struct fixture f;
	uint32_t id = 0;

	make_cluster(&f);
	assert_int_equal(model_restore_cluster(&f.m, "hostA", (char *[]){"10.79.0.9"}, 1, NOW_MS, &id, &err), 0);
	assert_sound(&f.m);
	assert_all_stopped(&f.m);
	first = model_host(&f.m, "hostA");
	assert_int_equal(id, 4);
	assert_int_equal(first->node_id, id);
	assert_string_equal(first->address, "10.79.0.9");
	assert_int_equal(first->n_fence, 1);
	assert_false(first->given_up);
	assert_int_equal(f.m.state->n_hosts, 3);
	assert_true(model_host(&f.m, "hostB")->given_up && model_host(&f.m, "hostC")->given_up);
	assert_int_equal(f.m.state->n_voters, 1);
	assert_int_equal(f.m.state->voters[0], id);
	assert_int_equal(model_last_quorum_recovery(&f.m), NOW_MS);
	/* Its return starts nothing, whatever starts with its host. */
	f.index = f.m.state->applied_index;
	f.epoch = f.m.state->applied_epoch;
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'online', 'incarnation': 1, 'reason': 'here'}}");
	assert_all_stopped(&f.m);
	fixture_end(&f);
}

static void test_members_after_a_second_restore_are_newer_despite_an_earlier_clock(void **state)
{
	struct corosync_nodes first, second;
	struct fixture f;
	uint32_t id;

	make_cluster(&f);
	assert_int_equal(model_restore_cluster(&f.m, "hostA", (char *[]){"10.79.0.9"}, 1, NOW_MS, &id, NULL), 0);
	corosync_config_nodes_of_model(&f.m, &first);
	assert_int_equal(model_restore_cluster(&f.m, "hostB", (char *[]){"10.79.0.8"}, 1, NOW_MS - 1, &id, NULL), 0);
	corosync_config_nodes_of_model(&f.m, &second);
	assert_true(corosync_nodes_are_newer(&second, &first));
	fixture_end(&f);
}

static void test_cluster_restore_on_new_host_requires_unused_address(void **state)
{
	struct err err = {0};
	struct fixture f;
	uint32_t id = 0;

	make_cluster(&f);
	assert_int_equal(model_restore_cluster(&f.m, "hostD", (char *[]){"10.79.0.4"}, 1, NOW_MS, &id, &err), 0);
	assert_sound(&f.m);
	assert_int_equal(f.m.state->n_hosts, 4);
	assert_true(model_host(&f.m, "hostA")->given_up);
	fixture_end(&f);
	make_cluster(&f);
	assert_int_equal(model_restore_cluster(&f.m, "hostD", (char *[]){"10.79.0.2"}, 1, NOW_MS, &id, &err), -EINVAL);
	assert_non_null(strstr(err.text, "address 10.79.0.2 is already used by 'hostB'"));
	fixture_end(&f);
}

static void test_only_host_is_restored_under_its_own_name(void **state)
{
	struct fixture f;
	uint32_t id = 0;

	fixture_start(&f);
	fixture_ok(&f, "{'cluster_init': {'name': 'test', 'uuid': '" UUID
		       "9', 'host': {'node_id': 1, 'name': 'hostA', 'address': '10.79.0.1'}}}");
	assert_int_equal(model_restore_cluster(&f.m, "hostA", (char *[]){"10.79.0.1"}, 1, NOW_MS, &id, NULL), 0);
	assert_int_equal(model_host(&f.m, "hostA")->node_id, id);
	assert_sound(&f.m);
	fixture_end(&f);
}

static void test_state_below_oldest_feature_level_is_rejected(void **state)
{
	struct buf packed = {0};
	struct err err = {0};
	struct fixture f;

	make_cluster(&f);
	f.m.state->format = LEVEL_OLDEST - 1;
	model_serialize(&f.m, &packed);
	f.m.state->format = LEVEL_NEWEST;
	assert_int_equal(model_load_snapshot(&f.m, packed.data, packed.len, &err), -ESTALE);
	assert_int_equal(err.status, STATUS(CONSTRAINT));
	assert_non_null(strstr(err.text, "too old"));
	assert_int_equal(model_feature_level(&f.m), LEVEL_NEWEST);
	buf_free(&packed);
	fixture_end(&f);
}

/* The file is the state in a backup that commit bceb022c wrote in the lab, with other paths for the guest's kernel. Do
 * not regenerate it. */
static void test_cluster_backup_of_earlier_build_is_restored(void **state)
{
	struct buf packed = {0};
	struct err err = {0};
	struct model m;
	uint32_t id = 0;

	model_init(&m);
	assert_int_equal(cmd_read_file(LEVEL_7_STATE, LIMIT_CLUSTER_STATE_BYTES, &packed, &err), 0);
	assert_int_equal(model_load_snapshot(&m, packed.data, packed.len, &err), 0);
	assert_int_equal(model_restore_cluster(&m, "hostA", (char *[]){"10.79.0.9"}, 1, NOW_MS, &id, &err), 0);
	assert_sound(&m);
	assert_int_equal(SETTING(m.state, MIGRATION_CONCURRENT), 4);
	assert_int_equal(SETTING(m.state, ON_HOST_STOP), GANTRY__HOST_STOP__HOST_STOP_SAVE);
	assert_string_equal(model_host(&m, "hostA")->fence[0]->agent, "fence_lab");
	assert_string_equal(model_domain(&m, "web1")->spec->disks[0]->pool, "vms");
	model_free(&m);
	buf_free(&packed);
}

/* ---- unfinished work */

#define SPEC(name, number)                                                                                             \
	"{'name': '" name "', 'uuid': '" UUID number                                                                   \
	"', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'db'}]}"
#define MOVE "{'volume_move': {'pool': 'vms', 'name': 'db', 'to': 'new'}}"
#define REPORT(state) "{'domain_report': {'uuid': '" UUID "1', 'host': 'hostB', 'generation': 1, 'state': '" state "'}}"

static void finish_volume(struct fixture *f, const char *pool, const char *name)
{
	const Gantry__Volume *v = model_volume(&f->m, pool, name);

	fixture_okf(f, "{'volume_report': {'pool': '%s', 'name': '%s', 'host': '%s', 'task_id': %u, 'ok': true}}", pool,
		    name, v->host, (unsigned)v->task_id);
}

static void add_volume(struct fixture *f, const char *name, const char *more)
{
	fixture_okf(f,
		    "{%s'volume_create': {'volume': {'pool': 'vms', 'name': '%s', 'host': 'hostB', 'format': 'qcow2', "
		    "'size_bytes': 1048576}}}",
		    more, name);
	finish_volume(f, "vms", name);
}

static void make_cluster_with_disk(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'new', 'type': 'nfs', 'target': 'nfs://10.0.0.9/new'}}}");
	add_volume(f, "db", "");
	fixture_ok(f, "{'domain_create': {'spec': " SPEC("db", "1") "}}");
}

static void start_db(struct fixture *f)
{
	fixture_ok(f, "{'domain_start': {'domain': 'db'}}");
	fixture_ok(f, PLACE("1", "hostB"));
	fixture_ok(f, REPORT("running"));
}

static void assert_no_storage_work(const struct model *m)
{
	assert_sound(m);
	for (size_t i = 0; i < m->state->n_volumes; i++)
		if (model_volume_is_busy(m->state->volumes[i]))
			fail_msg("%s/%s is to be %s", m->state->volumes[i]->pool, m->state->volumes[i]->name,
				 model_volume_activity_string(m->state->volumes[i]));
}

static void restore_and_expect_no_storage_work(struct fixture *f)
{
	struct err err = {0};
	uint32_t id;

	if (model_restore_cluster(&f->m, "hostA", (char *[]){"10.79.0.1"}, 1, NOW_MS, &id, &err) < 0)
		fail_msg("%s", err.text);
	f->index = f->m.state->applied_index;
	f->epoch = f->m.state->applied_epoch;
	fixture_ok(f, "{'host_state': {'name': 'hostA', 'state': 'online', 'incarnation': 1, 'reason': 'here'}}");
	fixture_ok(f, "{'host_info': {'host': {'name': 'hostA', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': 'tcg', "
		      "'qemu_version': '7.2', 'agent_connected': true}}}");
	assert_no_storage_work(&f->m);
	for (size_t i = 0; i < f->m.state->n_tasks; i++)
		assert_int_not_equal(f->m.state->tasks[i]->state, TASK(RUNNING));
}

static void test_cluster_restore_keeps_the_target_of_a_live_move(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	start_db(&f);
	fixture_ok(&f, MOVE);
	finish_volume(&f, "new", "db");
	restore_and_expect_no_storage_work(&f);
	assert_non_null(model_volume(&f.m, "vms", "db"));
	fixture_end(&f);
}

static void test_cluster_restore_keeps_the_target_of_an_offline_move(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	fixture_ok(&f, MOVE);
	restore_and_expect_no_storage_work(&f);
	fixture_end(&f);
}

static void test_cluster_recover_keeps_the_target_of_a_live_move(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	start_db(&f);
	fixture_ok(&f, MOVE);
	finish_volume(&f, "new", "db");
	fixture_ok(&f, "{'epoch_start': {'epoch': 1, 'leader': 1, 'voters': [1], 'synced': [1], 'recovery_ms': 5}}");
	assert_no_storage_work(&f.m);
	fixture_end(&f);
}

static void test_cluster_restore_does_not_repeat_a_deletion(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	add_volume(&f, "data", "");
	fixture_ok(&f, "{'volume_delete': {'pool': 'vms', 'name': 'data'}}");
	restore_and_expect_no_storage_work(&f);
	fixture_end(&f);
}

static void test_cluster_restore_keeps_the_volumes_of_an_import(void **state)
{
	struct fixture f;
	char more[40];

	make_cluster_with_disk(&f);
	fixture_ok(&f, "{'proposer': 2, 'import_start': {'pool': 'vms', 'name': 'mail'}}");
	snprintf(more, sizeof(more), "'import_task': %u, ", (unsigned)f.result->task_id);
	add_volume(&f, "mail", more);
	restore_and_expect_no_storage_work(&f);
	assert_non_null(model_volume(&f.m, "vms", "mail"));
	fixture_end(&f);
}

static void test_cluster_restore_neither_starts_nor_deletes_a_clone(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	fixture_ok(&f, "{'domain_clone': {'source': 'db', 'start': true, 'clones': [" SPEC("copy", "2") "]}}");
	restore_and_expect_no_storage_work(&f);
	assert_non_null(model_domain(&f.m, "copy"));
	fixture_end(&f);
}

static void test_cluster_backup_made_during_an_export_is_restored(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	fixture_ok(&f, "{'volume_export': {'domain': 'db', 'host': 'hostB', 'file': {'path': '/a', 'format': 'ova'}}}");
	restore_and_expect_no_storage_work(&f);
	assert_non_null(model_volume(&f.m, "vms", "db"));
	fixture_end(&f);
}

static void test_cluster_backup_made_during_a_restore_in_place_is_restored(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'nfs://10.0.0.8/b'}}}");
	fixture_ok(&f, "{'backup_restore': {'in_place': true, 'volumes': [{'pool': 'new', 'name': 'db', 'host': "
		       "'hostB', 'size_bytes': 1048576, 'backup': {'repository': 'nas', 'domain_uuid': '" UUID
		       "1', 'time_ms': 5}}], 'spec': {'name': 'db', 'uuid': '" UUID
		       "1', 'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'new', "
		       "'volume': 'db'}]}}}");
	restore_and_expect_no_storage_work(&f);
	fixture_end(&f);
}

static void test_image_saved_before_a_cluster_restore_needs_force(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	start_db(&f);
	fixture_ok(&f, "{'domain_save': {'domain': 'db'}}");
	fixture_okf(&f, "{'image_report': {'task_id': %u, 'host': 'hostB', 'ok': true}}", (unsigned)f.result->task_id);
	fixture_ok(&f, REPORT("stopped"));
	restore_and_expect_no_storage_work(&f);
	fixture_refused(&f, STATUS(NEEDS_FORCE), "--discard", "{'domain_start': {'domain': 'db'}}");
	fixture_ok(&f, "{'domain_restore': {'image': 'db', 'force': true}}");
	fixture_end(&f);
}

static void test_image_saved_before_a_recovery_needs_force(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	start_db(&f);
	fixture_ok(&f, "{'domain_save': {'domain': 'db'}}");
	fixture_okf(&f, "{'image_report': {'task_id': %u, 'host': 'hostB', 'ok': true}}", (unsigned)f.result->task_id);
	fixture_ok(&f, REPORT("stopped"));
	fixture_okf(&f, "{'epoch_start': {'epoch': 1, 'leader': 2, 'voters': [2], 'synced': [2], 'recovery_ms': %llu}}",
		    (unsigned long long)f.m.state->images[0]->created_ms + 1);
	fixture_refused(&f, STATUS(NEEDS_FORCE), "--discard", "{'domain_start': {'domain': 'db'}}");
	fixture_ok(&f, "{'domain_restore': {'image': 'db', 'force': true}}");
	fixture_end(&f);
}

static void test_cluster_recover_does_not_repeat_a_revert(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	start_db(&f);
	fixture_ok(&f, "{'snapshot_create': {'domain': 'db', 'name': 's'}}");
	fixture_okf(&f, "{'snapshot_report': {'task_id': %u, 'host': 'hostB', 'generation': 1, 'ok': true}}",
		    (unsigned)f.result->task_id);
	fixture_ok(&f, "{'snapshot_revert': {'domain': 'db', 'name': 's', 'force': true}}");
	fixture_ok(&f, REPORT("stopped"));
	fixture_okf(&f, "{'domain_place': {'uuid': '" UUID "1', 'host': 'hostB', 'generation': %u}}",
		    (unsigned)model_domain(&f.m, "db")->generation + 1);
	fixture_ok(&f, "{'epoch_start': {'epoch': 1, 'leader': 1, 'voters': [1], 'synced': [1], 'recovery_ms': 5}}");
	assert_null(model_domain_task(&f.m, model_domain(&f.m, "db")));
	assert_false(model_domain_needs_placement(model_domain(&f.m, "db")));
	assert_sound(&f.m);
	fixture_end(&f);
}

static void test_image_saved_after_a_cluster_restore_survives_a_recovery(void **state)
{
	struct fixture f;

	make_cluster_with_disk(&f);
	f.m.state->restores_ms = mem_dup(&(uint64_t){1}, sizeof(uint64_t));
	f.m.state->n_restores_ms = 1;
	start_db(&f);
	fixture_ok(&f, "{'epoch_start': {'epoch': 1, 'leader': 2, 'voters': [2], 'synced': [2], 'recovery_ms': 5}}");
	fixture_ok(&f, "{'domain_save': {'domain': 'db'}}");
	fixture_okf(&f, "{'image_report': {'task_id': %u, 'host': 'hostB', 'ok': true}}", (unsigned)f.result->task_id);
	fixture_ok(&f, REPORT("stopped"));
	fixture_ok(&f, "{'domain_start': {'domain': 'db'}}");
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_cluster_backup_file_round_trips),
		cmocka_unit_test(test_modified_cluster_backup_file_is_rejected),
		cmocka_unit_test(test_cluster_backup_is_unreadable_without_its_passphrase),
		cmocka_unit_test(test_forged_cluster_backup_with_right_checksum_is_rejected),
		cmocka_unit_test(test_unencrypted_cluster_backup_is_refused_with_a_remedy),
		cmocka_unit_test(test_cluster_is_restored_on_one_of_its_hosts),
		cmocka_unit_test(test_members_after_a_second_restore_are_newer_despite_an_earlier_clock),
		cmocka_unit_test(test_cluster_restore_on_new_host_requires_unused_address),
		cmocka_unit_test(test_only_host_is_restored_under_its_own_name),
		cmocka_unit_test(test_state_below_oldest_feature_level_is_rejected),
		cmocka_unit_test(test_cluster_backup_of_earlier_build_is_restored),
		cmocka_unit_test(test_cluster_restore_keeps_the_target_of_a_live_move),
		cmocka_unit_test(test_cluster_restore_keeps_the_target_of_an_offline_move),
		cmocka_unit_test(test_cluster_recover_keeps_the_target_of_a_live_move),
		cmocka_unit_test(test_cluster_restore_does_not_repeat_a_deletion),
		cmocka_unit_test(test_cluster_restore_keeps_the_volumes_of_an_import),
		cmocka_unit_test(test_cluster_restore_neither_starts_nor_deletes_a_clone),
		cmocka_unit_test(test_cluster_backup_made_during_an_export_is_restored),
		cmocka_unit_test(test_cluster_backup_made_during_a_restore_in_place_is_restored),
		cmocka_unit_test(test_image_saved_before_a_cluster_restore_needs_force),
		cmocka_unit_test(test_image_saved_before_a_recovery_needs_force),
		cmocka_unit_test(test_cluster_recover_does_not_repeat_a_revert),
		cmocka_unit_test(test_image_saved_after_a_cluster_restore_survives_a_recovery),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
