/* Files and volumes in a pool whose volumes are devices (storage/drivers/device_files.c, volume.c). Here a device is a
 * file of a size. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pb.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/lease.h"
#include "storage/pool_fs.h"
#include "storage/pool_stream.h"
#include "storage/qcow2_header.h"
#include "storage/volume.h"
#include "tests/unit/temp_dir.h"

#define FIRST_BYTES (1 << 20) /* the devices begin smaller than was asked: they have to grow */
#define PART 300000
#define PARTS 12

static char directory[64];
static struct err err;
static unsigned grown, released;
static uint64_t least_bytes; /* of a new device */
static char *old_extents;    /* the file whose data the next new device has */
static bool active_elsewhere;
static struct {
	char name[32];
	uint64_t task, bytes;
} made; /* the last one */

static char *path_of(const char *name)
{
	return str_printf("%s/%s", directory, name);
}

static int set_size(const char *name, uint64_t bytes, int flags)
{
	char *path = path_of(name);
	int fd = open(path, O_RDWR | O_CLOEXEC | flags, 0600), rc = fd < 0 ? -errno : 0;

	free(path);
	if (rc == 0)
		assert_int_equal(ftruncate(fd, (off_t)bytes), 0);
	if (fd >= 0)
		close(fd);
	return rc;
}

static int fake_make(struct pool_fs *fs, const char *name, uint64_t bytes, uint64_t task, struct err *e)
{
	snprintf(made.name, sizeof(made.name), "%s", name);
	made.task = task;
	made.bytes = bytes;
	if (old_extents) {
		char *old = path_of(TAKE_PTR(old_extents)), *path = path_of(name);
		int rc = rename(old, path);

		free(old);
		free(path);
		return rc;
	}
	bytes = bytes < least_bytes ? least_bytes : bytes;
	return set_size(name, bytes < FIRST_BYTES ? bytes : FIRST_BYTES, O_CREAT | O_EXCL);
}

static int fake_maker(struct pool_fs *fs, const char *name, uint64_t *ret_task, struct err *e)
{
	char *path = path_of(name);
	int rc = access(path, F_OK) < 0 ? -errno : 0;

	free(path);
	if (rc == 0)
		*ret_task = strcmp(name, made.name) == 0 ? made.task : 0;
	return rc;
}

static int fake_forget_maker(struct pool_fs *fs, const char *name, uint64_t task, struct err *e)
{
	made.task = made.task == task ? 0 : made.task;
	return 0;
}

static int fake_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *e)
{
	char *path = path_of(name);
	struct stat st;
	int rc = stat(path, &st) < 0 ? -errno : 0;

	free(path);
	if (rc == 0)
		*ret = (uint64_t)st.st_size;
	return rc;
}

static int fake_remove(struct pool_fs *fs, const char *name, struct err *e)
{
	char *path = path_of(name);
	int rc = unlink(path) < 0 ? -errno : 0;

	free(path);
	return rc;
}

static int fake_grow(struct pool_fs *fs, const char *name, uint64_t bytes, struct err *e)
{
	grown++;
	return set_size(name, bytes, 0);
}

static int fake_activate(struct pool_fs *fs, const char *name, enum volume_use use, struct err *e)
{
	return active_elsewhere ? err_set(e, EBUSY, "LVM: locked by other host") : 0;
}

static int fake_rename(struct pool_fs *fs, const char *from, const char *to, uint64_t task, struct err *e)
{
	char *a = path_of(from), *b = path_of(to);
	int rc = rename(a, b);

	free(a);
	free(b);
	snprintf(made.name, sizeof(made.name), "%s", to);
	return rc;
}

static int fake_deactivate(struct pool_fs *fs, const char *name, struct err *e)
{
	released++;
	return 0;
}

static int fake_check_free(struct pool_fs *fs, const Gantry__Volume *volume, struct err *e)
{
	return 0;
}

static void fake_close(struct pool_fs *fs)
{
	free(((struct device_files *)fs)->target);
	free(fs);
}

/* In place of storage/drivers/lvm.c. */
const struct volume_ops lvm__volumes = {
	.create = fake_make,
	.maker = fake_maker,
	.forget_maker = fake_forget_maker,
	.grow = fake_grow,
	.activate = fake_activate,
	.deactivate = fake_deactivate,
	.size = fake_size,
	.publish = fake_rename,
	.remove = fake_remove,
	.address = files__volume_uri,
};
const struct volume_locks lvm__locks = {.check_free = fake_check_free, .remove = fake_check_free};

int lvm__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *e)
{
	struct device_files *f = mem_alloc(sizeof(*f));

	device_files__init(f, directory);
	if (pool->type == GANTRY__POOL_TYPE__POOL_TYPE_LVM)
		assert_int_equal(dir__open_pool(pool, &f->fs.leases, e), 0);
	f->ops.close = fake_close;
	*ret = &f->fs;
	return 0;
}

int lvm__disconnect_pool_lun(const Gantry__Pool *pool, struct err *e)
{
	return 0;
}

static Gantry__Pool san(void)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;

	pool.name = (char *)"san";
	pool.type = GANTRY__POOL_TYPE__POOL_TYPE_LVM_SHARED;
	pool.target = directory;
	return pool;
}

static struct pool_fs *open_pool(void)
{
	const Gantry__Pool pool = san();
	struct pool_fs *fs;

	assert_int_equal(pool_fs_open(&pool, &fs, &err), 0);
	return fs;
}

static int make_directory(void **state)
{
	temp_dir_make(directory, sizeof(directory));
	grown = released = 0;
	return 0;
}

static int remove_directory(void **state)
{
	temp_dir_remove(directory);
	return 0;
}

static void test_small_file_on_block_device_keeps_its_length(void **state)
{
	struct pool_fs *fs = open_pool();
	struct buf b = {0};

	assert_int_equal(pool_fs_create_file(fs, "vm.uefi", "boot order", 10, &err), 0);
	assert_int_equal(pool_fs_read(fs, "vm.uefi", 4096, &b, &err), 0);
	assert_string_equal(buf_str(&b), "boot order");
	assert_int_equal(released, 2);
	buf_free(&b);
	pool_fs_close(fs);
}

static void test_reading_uefi_store_from_block_device_includes_tpm_state(void **state)
{
	struct pool_fs *fs = open_pool();
	char *vars = mem_alloc(FIRMWARE_VARS_BYTES), *path = path_of("vm.uefi");
	struct buf b = {0};

	/* Logical volumes consist of whole extents. */
	least_bytes = 1 << 20;
	assert_int_equal(pool_fs_create_file(fs, "vm.uefi", vars, FIRMWARE_VARS_BYTES, &err), 0);
	least_bytes = 0;
	int fd = open(path, O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, "tpm", 3, FIRMWARE_STORE_BYTES - 3), 3);
	close(fd);
	assert_int_equal(pool_fs_read(fs, "vm.uefi", FIRMWARE_STORE_BYTES, &b, &err), 0);
	assert_int_equal(b.len, FIRMWARE_STORE_BYTES);
	assert_memory_equal(b.data + b.len - 3, "tpm", 3);
	buf_free(&b);
	free(vars);
	free(path);
	pool_fs_close(fs);
}

static void test_new_uefi_store_on_block_device_has_no_tpm_state_of_a_deleted_one(void **state)
{
	struct pool_fs *fs = open_pool();
	char *store = memset(mem_alloc(FIRMWARE_STORE_BYTES), 'x', FIRMWARE_STORE_BYTES);
	struct buf b = {0};

	assert_int_equal(pool_fs_create_file(fs, "deleted.uefi", store, FIRMWARE_STORE_BYTES, &err), 0);
	old_extents = (char *)"deleted.uefi";
	assert_int_equal(pool_fs_create_file(fs, "vm.uefi", store, FIRMWARE_VARS_BYTES, &err), 0);
	assert_int_equal(pool_fs_read(fs, "vm.uefi", FIRMWARE_STORE_BYTES, &b, &err), 0);
	assert_int_equal(b.len, FIRMWARE_STORE_BYTES);
	assert_memory_equal(b.data, store, FIRMWARE_VARS_BYTES);
	assert_true(mem_is_zero(b.data + FIRMWARE_VARS_BYTES, b.len - FIRMWARE_VARS_BYTES));
	buf_free(&b);
	free(store);
	pool_fs_close(fs);
}

static void test_streamed_write_extends_block_device(void **state)
{
	char *data = malloc(PART), *got = malloc(PART * PARTS + 1);
	struct pool_fs *fs = open_pool();
	struct pool_stream *s;
	size_t have = 0;
	ssize_t n;

	for (int i = 0; i < PART; i++)
		data[i] = (char)(i * 7 + i / 251);
	assert_int_equal(pool_stream_create_file(fs, "vm.part", &s, &err), 0);
	for (int i = 0; i < PARTS; i++)
		assert_int_equal(pool_stream_write(s, data, PART, &err), 0);
	assert_int_equal(pool_stream_fsync(s, &err), 0);
	pool_stream_close(s);
	assert_int_equal(grown, 2); /* by twice what there is */
	assert_int_equal(pool_fs_rename(fs, "vm.part", "vm.image", &err), 0);
	assert_int_equal(pool_stream_open_file(fs, "vm.image", &s, &err), 0);
	while ((n = pool_stream_read(s, got + have, PART * PARTS + 1 - have, &err)) > 0)
		have += (size_t)n;
	pool_stream_close(s);
	assert_int_equal(n, 0);
	assert_int_equal(have, PART * PARTS);
	for (int i = 0; i < PARTS; i++)
		assert_memory_equal(got + i * PART, data, PART);
	free(data);
	free(got);
	pool_fs_close(fs);
}

static void test_unsynced_file_on_block_device_is_not_readable(void **state)
{
	struct pool_fs *fs = open_pool();
	struct pool_stream *s;

	assert_int_equal(pool_stream_create_file(fs, "vm.part", &s, &err), 0);
	assert_int_equal(pool_stream_write(s, "half", 4, &err), 0);
	pool_stream_close(s);
	assert_int_equal(pool_stream_open_file(fs, "vm.part", &s, &err), -EBADMSG);
	pool_fs_close(fs);
}

static void on_volume(void *data, int rc, const struct err *e)
{
	*(int *)data = rc;
}

static int run_in(Gantry__PoolType type, volume_verb op, Gantry__Volume *volume)
{
	Gantry__Pool pool = san();
	uv_loop_t loop;
	int rc = 1;

	pool.type = type;
	uv_loop_init(&loop);
	assert_int_equal(op(&loop, &pool, NULL, volume, on_volume, &rc, &err), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return rc;
}

static int run(volume_verb op, Gantry__Volume *volume)
{
	return run_in(GANTRY__POOL_TYPE__POOL_TYPE_LVM_SHARED, op, volume);
}

static Gantry__Volume qcow2(const char *name, uint64_t size_bytes)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;

	volume.name = (char *)name;
	volume.format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	volume.size_bytes = size_bytes;
	return volume;
}

static int of_task(volume_verb op, uint64_t task, bool give_up)
{
	Gantry__Volume volume = qcow2("web1", 1 << 20);

	volume.task_id = task;
	volume.give_up = give_up;
	return run(op, &volume);
}

/* Its maker died before he could say so: the same task finds it done, on whichever host, and no other one takes it. */
static void test_block_volume_create_is_idempotent_only_for_same_task(void **state)
{
	assert_int_equal(of_task(volume_create, 35, false), 0);
	assert_int_equal(released, 0);
	assert_int_equal(of_task(volume_create, 35, false), 0);
	assert_int_equal(released, 1); /* its maker may have had it active */
	assert_int_equal(of_task(volume_create, 36, false), -EEXIST);
	assert_int_equal(of_task(volume_clear_creator_task, 35, false), 0);
	assert_int_equal(of_task(volume_create, 35, false), -EEXIST);
}

/* Its maker's host died, and nobody goes on with it: what that task had named goes, and nothing else. */
static void test_block_volume_left_by_interrupted_create_is_deleted(void **state)
{
	Gantry__Volume half = qcow2("web1", 1 << 20);

	assert_int_equal(of_task(volume_create, 35, false), 0);
	half.half = true;
	half.half_of = 34;
	assert_int_equal(run(volume_delete, &half), 0);
	assert_int_equal(set_size("web1.qcow2", 5, 0), 0);
	half.half_of = 35;
	assert_int_equal(run(volume_delete, &half), 0);
	assert_int_equal(set_size("web1.qcow2", 5, 0), -ENOENT);
}

static void test_cancel_discards_only_unfinished_volume(void **state)
{
	assert_int_equal(set_size("web1.qcow2.copy", 5, O_CREAT), 0);
	assert_int_equal(of_task(volume_create, 35, true), -ECANCELED);
	assert_int_equal(set_size("web1.qcow2.copy", 5, 0), -ENOENT);
	assert_int_equal(of_task(volume_create, 35, false), 0);
	assert_int_equal(of_task(volume_create, 35, true), 0);
}

static void test_linked_clone_on_block_device_has_backing_file(void **state)
{
	Gantry__Volume linked = qcow2("web1", 2 << 20), copy = qcow2("web2", 3 << 20);
	char *base = path_of("base.raw"), *path = path_of("web1.qcow2"), *copied = path_of("web2.qcow2"), *below;
	uint64_t size, snapshots;
	char head[512];
	FILE *f;

	linked.stands_on = (char *)"base";
	linked.stands_on_format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	assert_int_equal(run(volume_create, &linked), -ENOENT);
	assert_int_equal(set_size("base.raw", 3 << 20, O_CREAT), 0);
	assert_int_equal(run(volume_create, &linked), 0);
	below = qcow2_read_backing_file_name(path);
	assert_string_equal(below, base);
	free(below);
	/* The guest of the device below saw all of it. */
	f = fopen(path, "r");
	assert_non_null(f);
	assert_int_equal(fread(head, 1, sizeof(head), f), sizeof(head));
	fclose(f);
	assert_true(qcow2_parse_sizes(head, sizeof(head), &size, &snapshots));
	assert_int_equal(size, 3 << 20);
	/* A copy is whole, and has capacity for that. */
	copy.copy_of = (char *)"web1";
	copy.backing_uris = &base;
	copy.n_backing_uris = 1;
	assert_int_equal(run(volume_create, &copy), 0);
	assert_true(made.bytes > 3 << 20);
	assert_null(qcow2_read_backing_file_name(copied));
	free(base);
	free(path);
	free(copied);
}

/* Its host died, and the domain was undefined: nobody will ever release the lease, which lies on that host. */
static void test_local_lvm_volume_can_be_deleted_after_its_domain_is_undefined(void **state)
{
	const struct lease_id id = {
		.volume = "web1", .host = "hostA", .domain_uuid = "d-1", .domain_name = "web1", .generation = 3};
	Gantry__Volume volume = qcow2("web1", 1 << 20);
	Gantry__Pool pool = san();
	struct pool_fs *fs;

	pool.type = GANTRY__POOL_TYPE__POOL_TYPE_LVM;
	assert_int_equal(run_in(pool.type, volume_create, &volume), 0);
	assert_int_equal(pool_fs_open(&pool, &fs, &err), 0);
	assert_int_equal(lease_acquire_on_volume(fs->leases, &id, NULL, &err), 0);
	pool_fs_close(fs);
	assert_int_equal(run_in(pool.type, volume_delete, &volume), -EBUSY);
	Gantry__VoidLease lease = GANTRY__VOID_LEASE__INIT, *leases = &lease;
	lease.domain_uuid = (char *)"d-1";
	lease.generation = 3;
	volume.void_leases = &leases;
	volume.n_void_leases = 1;
	assert_int_equal(run_in(pool.type, volume_delete, &volume), 0);
}

/* Its domain was just stopped there: the agent tries again. */
static void test_export_of_volume_active_on_another_host_returns_eagain(void **state)
{
	Gantry__ImageFile file = GANTRY__IMAGE_FILE__INIT;
	Gantry__Volume volume = qcow2("web1", 1 << 20);

	file.path = (char *)"/proc/1/fd/1";
	file.format = (char *)"raw";
	volume.file = &file;
	volume.state = GANTRY__VOLUME_STATE__VOLUME_STATE_EXPORTING;
	active_elsewhere = true;
	assert_int_equal(run(volume_import_or_export_file, &volume), -EAGAIN);
	active_elsewhere = false;
}

/* A guest that writes beyond the old end of its image must not lose that to zeros. */
static void test_volume_format_is_taken_from_last_file_extension(void **state)
{
	assert_true(volume_file_has_format("web1.raw", "raw"));
	assert_true(volume_file_has_format("web1.raw.copy", "raw"));
	assert_false(volume_file_has_format("web1.raw.qcow2", "raw"));
	assert_true(volume_file_has_format("web1.raw.qcow2", "qcow2"));
	assert_false(volume_file_has_format(".raw", "raw"));
}

#define WITH_DIRECTORY(f) cmocka_unit_test_setup_teardown(f, make_directory, remove_directory)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_DIRECTORY(test_small_file_on_block_device_keeps_its_length),
		WITH_DIRECTORY(test_reading_uefi_store_from_block_device_includes_tpm_state),
		WITH_DIRECTORY(test_new_uefi_store_on_block_device_has_no_tpm_state_of_a_deleted_one),
		WITH_DIRECTORY(test_streamed_write_extends_block_device),
		WITH_DIRECTORY(test_unsynced_file_on_block_device_is_not_readable),
		WITH_DIRECTORY(test_block_volume_create_is_idempotent_only_for_same_task),
		WITH_DIRECTORY(test_block_volume_left_by_interrupted_create_is_deleted),
		WITH_DIRECTORY(test_cancel_discards_only_unfinished_volume),
		WITH_DIRECTORY(test_linked_clone_on_block_device_has_backing_file),
		WITH_DIRECTORY(test_local_lvm_volume_can_be_deleted_after_its_domain_is_undefined),
		cmocka_unit_test(test_export_of_volume_active_on_another_host_returns_eagain),
		cmocka_unit_test(test_volume_format_is_taken_from_last_file_extension),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
