/* A pool in a real Ceph cluster: GANTRY_TEST_CEPH=rbd:POOL@MONITOR names it, GANTRY_TEST_CEPH_KEY the file with the
 * keyring of the user `gantry`. Without them nothing is tested. tests/lab/storage/test_ceph.py runs this. The pool
 * has to be empty. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "storage/driver.h"
#include "storage/drivers/ceph.h"
#include "storage/lease.h"
#include "storage/pool_fs.h"
#include "storage/pool_stream.h"

#define UUID "01234567-89ab-cdef-0123-456789abcdef"
#define KEY_IS "key = "

static Gantry__Pool pool = GANTRY__POOL__INIT;
static struct pool_fs *fs, *other;
static struct err err;

#define OK(call)                                                                                                       \
	do {                                                                                                           \
		int rc_ = (call);                                                                                      \
		if (rc_ != 0)                                                                                          \
			fail_msg("%s: %d: %s", #call, rc_, err.text);                                                  \
	} while (0)

static int open_pool(void **state)
{
	static char key[64];
	struct buf text = {0};
	const char *at;

	OK(atomic_file_read(getenv("GANTRY_TEST_CEPH_KEY"), 4096, &text, &err));
	at = strstr(buf_str(&text), KEY_IS);
	assert_non_null(at);
	snprintf(key, sizeof(key), "%.*s", (int)strcspn(at + strlen(KEY_IS), "\n"), at + strlen(KEY_IS));
	buf_free(&text);
	pool.name = (char *)"test";
	pool.type = GANTRY__POOL_TYPE__POOL_TYPE_CEPH;
	pool.target = getenv("GANTRY_TEST_CEPH");
	pool.ceph_user = (char *)"gantry";
	pool.ceph_key = key;
	pool.shared = true;
	OK(pool_fs_open(&pool, &fs, &err));
	OK(pool_fs_open(&pool, &other, &err));
	return 0;
}

static int close_pool(void **state)
{
	pool_fs_close(fs);
	pool_fs_close(other);
	return pool_fs_clean_up_host(&pool, &err);
}

static void test_ceph_metadata_records_support_file_operations(void **state)
{
	struct buf b = {0};
	char **names;
	uint64_t size;
	size_t n;

	assert_int_equal(pool_fs_create_file(fs, "t/u/a", "one", 3, &err), -ENOENT);
	OK(pool_fs_mkdir(fs, "t/u", &err));
	assert_int_equal(pool_fs_mkdir(fs, "t/u", &err), -EEXIST);
	OK(pool_fs_create_file(fs, "t/u/a", "one", 3, &err));
	assert_int_equal(pool_fs_create_file(fs, "t/u/a", "two", 3, &err), -EEXIST);
	assert_int_equal(pool_fs_overwrite(fs, "t/u/b", "two", 3, &err), -ENOENT);
	OK(pool_fs_overwrite(fs, "t/u/a", "two", 3, &err));
	OK(pool_fs_read(other, "t/u/a", 10, &b, &err));
	assert_string_equal(buf_str(&b), "two");
	assert_int_equal(pool_fs_read(other, "t/u/b", 10, &b, &err), -ENOENT);
	OK(pool_fs_file_exists(fs, "t/u/a", &size, &err));
	assert_int_equal(size, 3);
	OK(pool_fs_create_file(fs, "t/u/b", "x", 1, &err));
	OK(pool_fs_list(other, "t/u", &names, &n, &err));
	assert_int_equal(n, 2);
	assert_string_equal(names[1], "b");
	pool_fs_free_list(names, n);
	assert_int_equal(pool_fs_list(fs, "t/none", &names, &n, &err), -ENOENT);
	assert_int_equal(pool_fs_rmdir(fs, "t/u", &err), -ENOTEMPTY);
	OK(pool_fs_remove_file(fs, "t/u/a", &err));
	assert_int_equal(pool_fs_remove_file(fs, "t/u/a", &err), -ENOENT);
	OK(pool_fs_remove_file(fs, "t/u/b", &err));
	OK(pool_fs_rmdir(fs, "t/u", &err));
	assert_int_equal(pool_fs_rmdir(fs, "t/u", &err), -ENOENT);
	buf_free(&b);
}

/* More records than one answer has. */
static void test_large_ceph_directory_is_listed_completely(void **state)
{
	enum { MANY = 150 }; /* the lab's Ceph answers with 100 */
	char name[32], **names;
	size_t n;

	OK(pool_fs_mkdir(fs, "many", &err));
	for (int i = 0; i < MANY; i++) {
		snprintf(name, sizeof(name), "many/%d", i);
		OK(pool_fs_create_file(fs, name, "x", 1, &err));
	}
	OK(pool_fs_list(fs, "many", &names, &n, &err));
	assert_int_equal(n, MANY);
	for (size_t i = 0; i < n; i++) {
		snprintf(name, sizeof(name), "many/%s", names[i]);
		OK(pool_fs_remove_file(fs, name, &err));
	}
	pool_fs_free_list(names, n);
	OK(pool_fs_rmdir(fs, "many", &err));
}

static void test_uefi_variable_file_is_stored_in_ceph(void **state)
{
	static char data[540672];
	struct buf b = {0};

	memset(data, 'x', sizeof(data));
	OK(pool_fs_create_file(fs, "a.uefi.new", data, sizeof(data), &err));
	assert_int_equal(pool_fs_create_file(fs, "a.uefi.new", data, sizeof(data), &err), -EEXIST);
	OK(pool_fs_rename(fs, "a.uefi.new", "a.uefi", &err));
	OK(pool_fs_read(other, "a.uefi", sizeof(data), &b, &err));
	assert_int_equal(b.len, sizeof(data));
	assert_memory_equal(b.data, data, sizeof(data));
	buf_free(&b);
	OK(pool_fs_remove_file(fs, "a.uefi", &err));
	assert_int_equal(pool_fs_file_exists(fs, "a.uefi", NULL, &err), -ENOENT);
}

static void test_large_file_is_streamed_to_and_from_ceph(void **state)
{
	enum { PART = 1000000, PARTS = 20 };
	char *data = malloc(PART), *got = malloc(PART);
	struct pool_stream *s;
	uint64_t size;

	OK(pool_stream_create_file(fs, "i.part", &s, &err));
	for (int i = 0; i < PARTS; i++) {
		memset(data, 'a' + i, PART);
		OK(pool_stream_write(s, data, PART, &err));
	}
	OK(pool_stream_fsync(s, &err));
	pool_stream_close(s);
	OK(pool_fs_rename(fs, "i.part", "i", &err));
	OK(pool_fs_file_exists(fs, "i", &size, &err));
	assert_int_equal(size, PART * PARTS);
	OK(pool_stream_open_file(other, "i", &s, &err));
	for (int i = 0; i < PARTS; i++) {
		assert_int_equal(pool_stream_read(s, got, PART, &err), PART);
		memset(data, 'a' + i, PART);
		assert_memory_equal(data, got, PART);
	}
	assert_int_equal(pool_stream_read(s, got, PART, &err), 0);
	pool_stream_close(s);
	OK(pool_fs_remove_file(fs, "i", &err));
	free(data);
	free(got);
}

static void test_rbd_clone_reads_from_its_parent(void **state)
{
	const struct volume_ops *volumes = fs->driver->volumes;
	uint64_t task = 0;
	struct buf b = {0};

	OK(pool_fs_create_file(fs, "base.raw", "content", 7, &err));
	OK(volumes->create(fs, "clone.raw" VOLUME_HALF, 0, 5, &err));
	OK(volumes->clone(fs, "base.raw", "clone.raw" VOLUME_HALF, &err));
	assert_int_equal(volumes->create(fs, "clone.raw" VOLUME_HALF, 0, 5, &err), -EEXIST);
	OK(volumes->publish(fs, "clone.raw" VOLUME_HALF, "clone.raw", 5, &err));
	OK(volumes->maker(other, "clone.raw", &task, &err));
	assert_int_equal(task, 5);
	OK(volumes->forget_maker(other, "clone.raw", 5, &err));
	OK(volumes->maker(fs, "clone.raw", &task, &err));
	assert_int_equal(task, 0);
	OK(pool_fs_read(other, "clone.raw", 10, &b, &err));
	assert_string_equal(buf_str(&b), "content");
	buf_free(&b);
	OK(volumes->remove(fs, "clone.raw", &err));
	OK(volumes->remove(fs, "base.raw", &err));
	assert_int_equal(volumes->remove(fs, "base.raw", &err), -ENOENT);
}

static struct volume_lock lock_of(struct lease_id *id, const char *host, uint64_t generation)
{
	*id = (struct lease_id){
		.volume = "disk", .host = host, .domain_uuid = UUID, .domain_name = "web1", .generation = generation};
	return (struct volume_lock){.id = id, .file = "disk.raw"};
}

/* A client of hostA writes. Once hostA is confirmed dead and hostB has the lease, Ceph refuses the client. */
static void test_ceph_rejects_client_of_fenced_host(void **state)
{
	const struct lease_break brk = {.host = "hostA", .generation = 1, .confirmation = "off"};
	const struct volume_locks *locks = fs->driver->locks;
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	struct lease_id a_id, b_id;
	struct volume_lock a = lock_of(&a_id, "hostA", 1), b = lock_of(&b_id, "hostB", 2);
	struct pool_stream *writer;
	struct pool_fs *client, *again;
	time_t began;

	OK(pool_fs_open(&pool, &client, &err));
	OK(pool_stream_create_file(client, "disk.raw", &writer, &err));
	OK(pool_stream_write(writer, "one", 3, &err));
	OK(locks->take(fs, &a, &err));
	OK(locks->renew(fs, &a, &err));
	assert_int_equal(locks->take(other, &b, &err), -EBUSY);
	OK(pool_stream_write(writer, "two", 3, &err));
	OK(pool_stream_fsync(writer, &err));
	OK(locks->release(other, &b, &err));
	b.brk = &brk;
	began = time(NULL);
	OK(locks->take(other, &b, &err));
	assert_true(time(NULL) - began < 10);
	assert_int_not_equal(pool_stream_write(writer, "bad", 3, &err) | pool_stream_fsync(writer, &err), 0);
	assert_int_equal(locks->renew(fs, &a, &err), -ESTALE);
	pool_stream_close(writer);
	pool_fs_close(client);

	/* The new owner writes at once. */
	OK(pool_fs_open(&pool, &again, &err));
	began = time(NULL);
	OK(pool_fs_read(again, "disk.raw", 10, &(struct buf){0}, &err));
	OK(again->driver->volumes->publish(again, "disk.raw", "disk2.raw", 7, &err));
	OK(again->driver->volumes->publish(again, "disk2.raw", "disk.raw", 7, &err));
	assert_true(time(NULL) - began < 10);
	pool_fs_close(again);
	volume.name = (char *)"disk";
	assert_int_equal(locks->remove(fs, &volume, &err), -EBUSY);
	OK(locks->release(other, &b, &err));
	OK(locks->remove(fs, &volume, &err));
	OK(fs->driver->volumes->remove(fs, "disk.raw", &err));
}

/* The watch of a QEMU outlasts it by 30 s, so the lease of its successor may find only that one. */
static void test_new_client_is_recorded_although_an_earlier_one_was(void **state)
{
	struct lease_id id = {.volume = "again", .host = "hostA", .domain_uuid = UUID, .generation = 1};
	struct volume_lock lock = {.id = &id, .file = "again.raw", .new_clients = true};
	struct pool_stream *earlier;
	rbd_image_t image;
	char **records;
	size_t n;

	OK(pool_stream_create_file(other, lock.file, &earlier, &err));
	OK(fs->driver->locks->take(fs, &lock, &err));
	OK(ceph__open_image((struct ceph *)fs, lock.file, true, &image, &err));
	OK(fs->driver->locks->renew(fs, &lock, &err));
	OK(pool_fs_list(fs, ".gantry-clients", &records, &n, &err));
	assert_int_equal(n, 2);
	pool_fs_free_list(records, n);
	((struct ceph *)fs)->lib->rbd_close(image);
	pool_stream_close(earlier);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_ceph_metadata_records_support_file_operations),
		cmocka_unit_test(test_large_ceph_directory_is_listed_completely),
		cmocka_unit_test(test_uefi_variable_file_is_stored_in_ceph),
		cmocka_unit_test(test_large_file_is_streamed_to_and_from_ceph),
		cmocka_unit_test(test_rbd_clone_reads_from_its_parent),
		cmocka_unit_test(test_ceph_rejects_client_of_fenced_host),
		cmocka_unit_test(test_new_client_is_recorded_although_an_earlier_one_was),
	};

	if (!getenv("GANTRY_TEST_CEPH"))
		return 77; /* skipped */
	return cmocka_run_group_tests(tests, open_pool, close_pool);
}
