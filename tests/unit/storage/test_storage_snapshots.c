/* Snapshots in the volumes of a stopped domain with the real qemu-img: all volumes or none, and repeatable after any
 * interruption. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"
#include "storage/qcow2_header.h"
#include "storage/storage_async.h"
#include "tests/unit/temp_dir.h"

#define TAG "gantry-7-before"

struct reply {
	unsigned calls;
	int rc;
	char text[ERR_TEXT_MAX];
};

static uv_loop_t loop;
static char directory[64];
static struct storage *storage;
static Gantry__Pool *pool;
static Gantry__DomainSpec *spec;

static void wait_calls(const unsigned *calls)
{
	for (unsigned turns = 0; *calls == 0 && turns < 60000; turns++) {
		uv_run(&loop, UV_RUN_NOWAIT);
		usleep(1000);
	}
	assert_int_equal(*calls, 1);
}

static void on_end(void *data, const struct subprocess_result *result)
{
	struct reply *a = data;

	a->calls++;
	a->rc = result->rc < 0 ? result->rc : result->exit_status;
	snprintf(a->text, sizeof(a->text), "%s", result->out);
}

static struct reply program(const char *const *argv)
{
	struct reply a = {0};
	struct err err;

	assert_int_equal(subprocess_run(&loop, &(struct subprocess_options){.argv = argv}, on_end, &a, NULL, &err), 0);
	wait_calls(&a.calls);
	return a;
}

static char *path_of(const char *volume)
{
	return str_printf("%s/%s.qcow2", directory, volume);
}

/* What the guest would read at the begin of the disk. */
static bool reads(const char *volume, const char *pattern)
{
	char *path = path_of(volume), *command = str_printf("read -P %s 0 64k", pattern);
	struct reply a = program((const char *const[]){"qemu-io", "-f", "qcow2", "-c", command, path, NULL});

	free(path);
	free(command);
	return !strstr(a.text, "verification failed") && strstr(a.text, "read 65536");
}

static void writes(const char *volume, const char *pattern)
{
	char *path = path_of(volume), *command = str_printf("write -P %s 0 64k", pattern);

	assert_int_equal(program((const char *const[]){"qemu-io", "-f", "qcow2", "-c", command, path, NULL}).rc, 0);
	free(path);
	free(command);
}

/* How many snapshots it has. */
static unsigned count(const char *volume)
{
	char *path = path_of(volume);
	struct reply a = program((const char *const[]){"qemu-img", "snapshot", "-l", path, NULL});
	unsigned n = 0;

	for (const char *p = a.text; (p = strstr(p, "gantry-")); p++)
		n++;
	free(path);
	return n;
}

static void add_disk(const char *volume, Gantry__DiskFormat format)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	char *path = path_of(volume);

	pb_set_string(&disk->pool, "vms");
	pb_set_string(&disk->volume, volume);
	disk->format = format;
	PB_APPEND(spec, disks, disk);
	if (format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2)
		assert_int_equal(
			program((const char *const[]){"qemu-img", "create", "-q", "-f", "qcow2", path, "1M", NULL}).rc,
			0);
	free(path);
}

static int setup(void **state)
{
	temp_dir_make(directory, sizeof(directory));
	uv_loop_init(&loop);
	pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	pb_set_string(&pool->name, "vms");
	pb_set_string(&pool->target, directory);
	storage_new(&loop, "hostA", &storage);
	storage_set_pools(storage, &pool, 1);
	spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&spec->name, "web");
	return 0;
}

static int teardown(void **state)
{
	storage_free(storage);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	gantry__pool__free_unpacked(pool, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	temp_dir_remove(directory);
	return 0;
}

static void on_done(void *data, int rc, const struct err *err)
{
	struct reply *a = data;

	a->calls++;
	a->rc = rc;
	snprintf(a->text, sizeof(a->text), "%s", err ? err->text : "");
}

static struct reply snapshot(enum storage_snapshot_op op, const char *tag, bool cancel)
{
	struct storage_snapshot *s;
	struct reply a = {0};
	struct err err;

	a.rc = storage_snapshot_start_offline_op(storage, spec, NULL, 0, op, tag, on_done, &a, &s, &err);
	if (a.rc < 0)
		return a;
	if (cancel)
		storage_snapshot_cancel(s);
	wait_calls(&a.calls);
	return a;
}

static void test_offline_snapshot_reverts_all_disks(void **state)
{
	add_disk("one", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	add_disk("old", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	add_disk("two", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	writes("one", "1");
	writes("two", "2");
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_TAKE, TAG, false).rc, 0);
	writes("one", "3");
	writes("two", "4");
	assert_true(reads("one", "3") && !reads("one", "1"));
	/* As often as somebody likes. */
	for (int i = 0; i < 2; i++) {
		assert_int_equal(snapshot(STORAGE_SNAPSHOT_APPLY, TAG, false).rc, 0);
		assert_true(reads("one", "1") && reads("two", "2"));
		writes("two", "5");
	}
	/* Taken again, it is the newer one, and the only one. */
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_TAKE, TAG, false).rc, 0);
	assert_int_equal(count("one") + count("two"), 2);
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_APPLY, TAG, false).rc, 0);
	assert_true(reads("two", "5"));
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_DROP, TAG, false).rc, 0);
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_DROP, TAG, false).rc, 0);
	assert_int_equal(count("one") + count("two"), 0);
}

static void test_revert_changes_nothing_if_one_disk_lacks_snapshot(void **state)
{
	struct reply a;

	add_disk("one", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	writes("one", "1");
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_TAKE, TAG, false).rc, 0);
	writes("one", "3");
	add_disk("two", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	a = snapshot(STORAGE_SNAPSHOT_APPLY, TAG, false);
	assert_int_equal(a.rc, -ENOENT);
	assert_non_null(strstr(a.text, "volume 'vms/two'"));
	assert_true(reads("one", "3"));
	/* Nor is the begin of a tag a tag. */
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_APPLY, "gantry-7", false).rc, -ENOENT);
}

static void test_interrupted_offline_snapshot_can_be_retried(void **state)
{
	add_disk("one", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	writes("one", "1");
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_TAKE, TAG, true).rc, -ECANCELED);
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_TAKE, TAG, false).rc, 0);
	assert_int_equal(count("one"), 1);
	spec->disks[0]->readonly = true;
	assert_int_equal(snapshot(STORAGE_SNAPSHOT_APPLY, TAG, false).rc, -ENODATA);
}

/* A device that is shorter than its image would be read as zeros: so its end has to be known. */
static void test_qcow2_end_offset_matches_qemu_img(void **state)
{
	char *path = path_of("one");
	const char *const check[] = {"qemu-img", "check", path, NULL};
	uint64_t end = 0, larger = 0;
	int fd;

	add_disk("one", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	fd = open(path, O_RDONLY);
	assert_true(qcow2_find_end_offset(fd, &end));
	assert_int_equal(end, strtoull(strstr(program(check).text, "offset: ") + 8, NULL, 10));
	program((const char *const[]){"qemu-io", "-c", "write 512k 256k", path, NULL});
	assert_true(qcow2_find_end_offset(fd, &larger));
	assert_int_equal(larger, strtoull(strstr(program(check).text, "offset: ") + 8, NULL, 10));
	assert_true(larger > end);
	close(fd);
	free(path);
	fd = open("/dev/zero", O_RDONLY);
	assert_false(qcow2_find_end_offset(fd, &end));
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_offline_snapshot_reverts_all_disks, setup, teardown),
		cmocka_unit_test_setup_teardown(test_revert_changes_nothing_if_one_disk_lacks_snapshot, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_interrupted_offline_snapshot_can_be_retried, setup, teardown),
		cmocka_unit_test_setup_teardown(test_qcow2_end_offset_matches_qemu_img, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
