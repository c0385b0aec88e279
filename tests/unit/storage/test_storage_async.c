/* Pools and volumes on the loop, with real directories and the real qemu-img. */
#include <fcntl.h>

#include "lib/base/subprocess.h"
#include "tests/unit/storage_async_fixture.h"

static int create_volume(const char *pool, const char *name, Gantry__DiskFormat format, uint64_t size_bytes)
{
	Gantry__Volume *v = volume_new(pool, name, format, size_bytes);
	struct reply a = {0};
	int rc = storage_volume_run_op(host_a, volume_create, v, on_reply, &a, &err);

	if (rc == 0) {
		rc = wait_reply(&a, 60);
		err = a.err;
	}
	gantry__volume__free_unpacked(v, NULL);
	return rc;
}

static void put_file(const char *name, const char *content, mode_t mode)
{
	char path[200];
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	f = fopen(path, "w");
	assert_non_null(f);
	fputs(content, f);
	fclose(f);
	chmod(path, mode);
}

static void run_in_directory(const char *script)
{
	char *command = str_printf("cd %s/one && %s", directory, script);

	assert_int_equal(system(command), 0);
	free(command);
}

static void test_volumes_are_made_and_deleted(void **state)
{
	assert_int_equal(create_volume("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20), 0);
	assert_true(file_size("one/web1.qcow2") > 1000);
	assert_int_equal(create_volume("two", "raw1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 1 << 20), 0);
	assert_int_equal(file_size("two/raw1.raw"), 1 << 20);
	assert_int_equal(delete_volume("two", "raw1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW), 0);
	assert_int_equal(file_size("two/raw1.raw"), -1);
	assert_int_equal(delete_volume("two", "raw1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW), 0);
}

static void test_deleting_unfinished_volume_removes_partial_file(void **state)
{
	put_file("one/dropped.raw.copy", "half", 0644);
	assert_int_equal(delete_volume("one", "dropped", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW), 0);
	assert_int_equal(file_size("one/dropped.raw.copy"), -1);
}

static void test_volume_create_does_not_overwrite_existing_file(void **state)
{
	put_file("one/web1.qcow2", "precious", 0644);
	assert_int_equal(create_volume("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20), -EEXIST);
	assert_non_null(strstr(err.text, "web1.qcow2"));
	assert_non_null(strstr(err.text, "vol adopt one/web1"));
	assert_int_equal(file_size("one/web1.qcow2"), 8);
	assert_int_equal(file_size("one/web1.qcow2.copy"), -1);
}

/* Its agent, or its host, ended in the middle: whoever is to make it then does so. */
static void test_interrupted_volume_create_starts_over(void **state)
{
	put_file("one/early.qcow2.copy", "half", 0644);
	assert_int_equal(create_volume("one", "early", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20), 0);
	put_file("one/late.qcow2.copy", "all of it", 0644);
	put_file("one/late.qcow2", "", 0644);
	assert_int_equal(create_volume("one", "late", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20), 0);
	assert_true(file_size("one/early.qcow2") > 1000 && file_size("one/late.qcow2") > 1000);
	assert_int_equal(file_size("one/early.qcow2.copy"), -1);
	assert_int_equal(file_size("one/late.qcow2.copy"), -1);
}

static void test_unfinished_image_that_cannot_be_removed_is_reported_as_partial(void **state)
{
	Gantry__Volume *v = volume_new("one", "stuck", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 4096);

	run_in_directory("mkdir stuck.raw.copy");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), -EISDIR);
	assert_true(v->half);
	gantry__volume__free_unpacked(v, NULL);
}

static int of_task(volume_verb verb, uint64_t task_id)
{
	Gantry__Volume *v = volume_new("one", "told", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20);
	struct reply a = {0};
	int rc;

	v->task_id = task_id;
	rc = storage_volume_run_op(host_a, verb, v, on_reply, &a, &err);
	gantry__volume__free_unpacked(v, NULL);
	return rc == 0 ? wait_reply(&a, 60) : rc;
}

/* Its maker died before he could say so: the same task finds it done, on whichever host, and no other one takes it. */
static void test_volume_create_is_idempotent_only_for_same_task(void **state)
{
	assert_int_equal(of_task(volume_create, 35), 0);
	assert_int_equal(of_task(volume_create, 35), 0);
	assert_int_equal(of_task(volume_create, 36), -EEXIST);
	assert_int_equal(of_task(volume_clear_creator_task, 35), 0);
	assert_int_equal(file_size("one/told.qcow2.made"), -1);
	assert_int_equal(of_task(volume_create, 35), -EEXIST);
	assert_int_equal(of_task(volume_delete, 37), 0);
	assert_int_equal(of_task(volume_create, 38), 0);
	assert_int_equal(of_task(volume_delete, 38), 0);
	assert_int_equal(file_size("one/told.qcow2.made"), -1);
}

/* Its maker's host died, and nobody goes on with it: what that task had named goes, and nothing else. */
static void test_volume_left_by_interrupted_create_is_deleted(void **state)
{
	Gantry__Volume *v = volume_new("one", "told", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20);

	assert_int_equal(of_task(volume_create, 35), 0);
	put_file("one/told.qcow2.copy", "half", 0644);
	v->half = true;
	v->half_of = 34;
	assert_int_equal(storage_volume_run_op(host_a, volume_delete, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), 0);
	assert_int_equal(file_size("one/told.qcow2.copy"), -1);
	assert_true(file_size("one/told.qcow2") > 0);
	v->half_of = 35;
	assert_int_equal(storage_volume_run_op(host_a, volume_delete, v, on_reply, &replies[1], &err), 0);
	assert_int_equal(wait_reply(&replies[1], 20), 0);
	assert_true(file_size("one/told.qcow2") == -1 && file_size("one/told.qcow2.made") == -1);
	gantry__volume__free_unpacked(v, NULL);
}

static int adopt(const char *name, Gantry__Volume **ret)
{
	Gantry__Volume *v = volume_new("one", name, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 0);
	struct reply a = {0};
	int rc = storage_volume_run_op(host_a, volume_adopt, v, on_reply, &a, &err);

	if (rc == 0) {
		rc = wait_reply(&a, 60);
		err = a.err;
	}
	if (ret && rc == 0)
		*ret = v;
	else
		gantry__volume__free_unpacked(v, NULL);
	return rc;
}

static void test_existing_image_is_adopted_as_volume(void **state)
{
	Gantry__Volume *v = NULL;

	run_in_directory("qemu-img create -q -f qcow2 web1.qcow2 64M && touch -d @1000000 web1.qcow2 && sha256sum "
			 "web1.qcow2 > sum && truncate -s 3M data.raw");
	assert_int_equal(adopt("web1", &v), 0);
	assert_int_equal(v->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	assert_int_equal(v->size_bytes, 64 << 20);
	gantry__volume__free_unpacked(v, NULL);
	run_in_directory("sha256sum --quiet -c sum && test $(stat -c %Y web1.qcow2) = 1000000");
	assert_int_equal(adopt("data", &v), 0);
	assert_int_equal(v->format, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	assert_int_equal(v->size_bytes, 3 << 20);
	gantry__volume__free_unpacked(v, NULL);
}

/* Each with what is to be done about it. */
static void test_misnamed_unsupported_or_leased_image_is_not_adopted_as_volume(void **state)
{
	static const struct {
		const char *make, *reason;
		int rc;
	} images[] = {
		{"true", "neither it.qcow2 nor it.raw", -ENOENT},
		{"truncate -s 1M it.raw it.qcow2", "rename the one that is not meant", -EEXIST},
		{"truncate -s 1M it.qcow2", "rename it to it.raw", -EINVAL},
		{"qemu-img create -q -f qcow2 it.raw 1M", "rename it to it.qcow2", -EINVAL},
		{"qemu-img create -q -f vmdk it.raw 1M", "it is a vmdk image", -ENOTSUP},
		{"qemu-img create -q -f qcow2 base 1M && qemu-img create -q -f qcow2 -b base -F qcow2 it.qcow2",
		 "it has a backing file, base", -ENOTSUP},
		{"qemu-img create -q -f qcow2 -o data_file=base it.qcow2 1M", "its data is in another file", -ENOTSUP},
		/* That file is not even opened. */
		{"qemu-img create -q -f qcow2 -o data_file=base it.qcow2 1M && rm base", "its data is in another file",
		 -ENOTSUP},
	};
	struct lease_id id = {.volume = "it",
			      .host = "hostB",
			      .domain_uuid = "00000000-0000-4000-8000-000000000001",
			      .domain_name = "web1",
			      .generation = 1};
	struct pool_fs *fs;

	for (size_t i = 0; i < sizeof(images) / sizeof(*images); i++) {
		run_in_directory("rm -f it.*");
		run_in_directory(images[i].make);
		assert_int_equal(adopt("it", NULL), images[i].rc);
		assert_non_null(strstr(err.text, "volume 'one/it': "));
		assert_non_null(strstr(err.text, images[i].reason));
	}
	run_in_directory("rm -f it.* && truncate -s 1M it.raw");
	assert_int_equal(pool_fs_open(pools[0], &fs, &err), 0);
	assert_int_equal(lease_acquire_on_volume(fs, &id, NULL, &err), 0);
	pool_fs_close(fs);
	assert_int_equal(adopt("it", NULL), -EBUSY);
	assert_non_null(strstr(err.text, "hostB"));
	assert_int_equal(adopt("we+b", NULL), -EINVAL);
}

static void test_full_clone_has_source_size_and_leaves_no_partial_copy(void **state)
{
	Gantry__Volume *v = volume_new("one", "web2", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 4096);
	char content[4097];

	memset(content, 'x', 4096);
	content[4096] = '\0';
	put_file("one/web1.raw", content, 0644);
	put_file("one/web2.raw.copy", "half of one that was cut short", 0644);
	pb_set_string(&v->copy_of, "web1");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), 0);
	assert_int_equal(file_size("one/web2.raw"), 4096);
	assert_int_equal(file_size("one/web2.raw.copy"), -1);
	/* Again: the name is taken. */
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[1], &err), 0);
	assert_int_equal(wait_reply(&replies[1], 20), -EEXIST);
	pb_set_string(&v->name, "web3");
	pb_set_string(&v->copy_of, "web9");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[2], &err), 0);
	assert_int_equal(wait_reply(&replies[2], 20), -ENOENT);
	assert_int_equal(file_size("one/web3.raw.copy"), -1);
	gantry__volume__free_unpacked(v, NULL);
}

static void test_raw_volume_restore_uses_temporary_file_until_complete(void **state)
{
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 4096);

	v->task_id = 7;
	v->backup = PB_NEW(Gantry__BackupPart, gantry__backup_part__init);
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), VOLUME_WAITS);
	assert_int_equal(file_size("one/web1.raw"), -1);
	run_in_directory("test -e web1.raw.copy && yes | head -c 4096 > web1.raw.copy");
	assert_int_equal(storage_volume_run_op(host_a, volume_finalize_creation, v, on_reply, &replies[1], &err), 0);
	assert_int_equal(wait_reply(&replies[1], 20), 0);
	assert_int_equal(file_size("one/web1.raw"), 4096);
	/* The agent died before it could report that. */
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[2], &err), 0);
	assert_int_equal(wait_reply(&replies[2], 20), 0);

	pb_set_string(&v->name, "web2");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[3], &err), 0);
	assert_int_equal(wait_reply(&replies[3], 20), VOLUME_WAITS);
	assert_int_equal(storage_volume_run_op(host_a, volume_discard_partial, v, on_reply, &replies[4], &err), 0);
	assert_int_equal(wait_reply(&replies[4], 20), 0);
	assert_int_equal(file_size("one/web2.raw.copy"), -1);
	gantry__volume__free_unpacked(v, NULL);
}

static void test_cross_pool_clone_reports_progress(void **state)
{
	Gantry__Volume *v = volume_new("two", "web2", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 4 << 20);

	run_in_directory("yes | head -c 4M > web1.raw");
	pb_set_string(&v->copy_of, "web1");
	pb_set_string(&v->copy_from, "one");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), 0);
	assert_int_equal(v->done_bytes, 4 << 20);
	run_in_directory("cmp web1.raw ../two/web2.raw");
	pb_set_string(&v->copy_from, "three");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[1], &err), -ENOENT);
	assert_non_null(strstr(err.text, "pool 'three' is not known"));
	gantry__volume__free_unpacked(v, NULL);
}

static void test_linked_clone_reads_from_backing_volume(void **state)
{
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 1 << 20);

	pb_set_string(&v->stands_on, "base");
	v->stands_on_format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), -ENOENT);
	assert_int_equal(file_size("one/web1.qcow2"), -1);
	run_in_directory("yes | head -c 1M > base.raw");
	assert_int_equal(storage_volume_run_op(host_a, volume_create, v, on_reply, &replies[1], &err), 0);
	assert_int_equal(wait_reply(&replies[1], 20), 0);
	/* What is written goes into the new one only. */
	run_in_directory(
		"qemu-img compare -q web1.qcow2 base.raw && sha256sum base.raw > sum && qemu-io -f qcow2 -c "
		"'write -P 1 0 64k' web1.qcow2 > /dev/null && sha256sum --quiet -c sum && ! qemu-img compare -q "
		"web1.qcow2 base.raw");
	gantry__volume__free_unpacked(v, NULL);
}

/* One of those that fill in the volume. */
static int work_on(Gantry__Volume *v, bool resize)
{
	struct reply a = {0};
	int rc = resize ? storage_volume_run_op(host_a, volume_resize, v, on_reply, &a, &err)
			: storage_volume_run_op(host_a, volume_import_or_export_file, v, on_reply, &a, &err);

	if (rc == 0) {
		rc = wait_reply(&a, 60);
		err = a.err;
	}
	return rc;
}

/* Its host lost its power in the middle, and who had the file open is no more. */
static void test_import_of_vanished_file_leaves_no_volume(void **state)
{
	Gantry__Volume *v = volume_new("one", "late", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 0);

	v->file = PB_NEW(Gantry__ImageFile, gantry__image_file__init);
	pb_set_string(&v->file->path, "/proc/0/fd/3");
	put_file("one/late.qcow2.copy", "half", 0644);
	assert_true(work_on(v, false) < 0);
	assert_non_null(strstr(err.text, "try again"));
	assert_int_equal(file_size("one/late.qcow2.copy"), -1);
	gantry__volume__free_unpacked(v, NULL);
}

static void test_volume_is_resized(void **state)
{
	struct lease_id id = {.volume = "web1",
			      .host = "hostB",
			      .domain_uuid = "00000000-0000-4000-8000-000000000001",
			      .domain_name = "web1",
			      .generation = 1};
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 1 << 20), *found = NULL;
	struct pool_fs *fs;

	run_in_directory("truncate -s 1M web1.raw && qemu-img create -q -f qcow2 web2.qcow2 1M");
	v->new_size_bytes = 3 << 20;
	/* Again: whoever was cut short does so. */
	for (int i = 0; i < 2; i++) {
		assert_int_equal(work_on(v, true), 0);
		assert_int_equal(file_size("one/web1.raw"), 3 << 20);
	}
	v->new_size_bytes = 1ull << 60;
	assert_int_equal(work_on(v, true), -ENOSPC);
	assert_non_null(strstr(err.text, "volume 'one/web1': it needs"));
	v->new_size_bytes = 4 << 20;
	assert_int_equal(pool_fs_open(pools[0], &fs, &err), 0);
	assert_int_equal(lease_acquire_on_volume(fs, &id, NULL, &err), 0);
	pool_fs_close(fs);
	assert_int_equal(work_on(v, true), -EBUSY);
	v->holder_dead = true;
	assert_int_equal(work_on(v, true), 0);
	pb_set_string(&v->name, "web2");
	v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	assert_int_equal(work_on(v, true), 0);
	gantry__volume__free_unpacked(v, NULL);
	assert_int_equal(adopt("web2", &found), 0);
	assert_int_equal(found->size_bytes, 4 << 20);
	gantry__volume__free_unpacked(found, NULL);
}

/* As clusterctl does it: the image is open here. */
static int copy_file(Gantry__Volume *v, const char *name, const char *format)
{
	char path[200];
	int rc;

	snprintf(path, sizeof(path), "%s/one", directory);
	int fd = open(path, O_RDONLY | O_DIRECTORY);
	snprintf(path, sizeof(path), "/proc/%d/fd/%d/%s", (int)getpid(), fd, name);
	if (!v->file)
		v->file = PB_NEW(Gantry__ImageFile, gantry__image_file__init);
	pb_set_string(&v->file->path, path);
	pb_set_string(&v->file->format, format);
	rc = work_on(v, false);
	close(fd);
	return rc;
}

static void test_volume_export_and_import_round_trip(void **state)
{
	static const char *const formats[] = {"qcow2", "vmdk", "vhdx", "vdi", "raw"};
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 4 << 20);

	run_in_directory("seq 999999 | head -c 4M > web1.raw");
	for (size_t i = 0; i < sizeof(formats) / sizeof(*formats); i++) {
		pb_set_string(&v->name, "web1");
		v->state = GANTRY__VOLUME_STATE__VOLUME_STATE_EXPORTING;
		assert_int_equal(copy_file(v, "out", formats[i]), 0);
		assert_int_equal(v->done_bytes, 4 << 20);
		pb_set_string(&v->name, "web2");
		v->state = GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING;
		v->size_bytes = 0;
		assert_int_equal(copy_file(v, "out", strcmp(formats[i], "raw") == 0 ? "raw" : NULL), 0);
		assert_int_equal(v->size_bytes, 4 << 20);
		run_in_directory("cmp web1.raw web2.raw && rm web2.raw");
	}
	/* Its maker died before he could say so, and the file is gone with the program that had it. */
	v->task_id = 35;
	assert_int_equal(copy_file(v, "out", "raw"), 0);
	v->size_bytes = 0;
	assert_int_equal(copy_file(v, "gone", "raw"), 0);
	assert_int_equal(v->size_bytes, 4 << 20);
	gantry__volume__free_unpacked(v, NULL);
}

static void test_images_that_are_not_self_contained_are_not_imported(void **state)
{
	static const struct {
		const char *make, *reason;
	} images[] = {
		{"head -c 1M /dev/zero > in", "--format raw"},
		{"qemu-img create -q -f qcow2 base 1M && qemu-img create -q -f qcow2 -b base -F qcow2 in",
		 "it has a backing file"},
		{"qemu-img create -q -f qcow2 -o data_file=base in 1M", "its data is in another file"},
		{"qemu-img create -q -f vmdk -o subformat=monolithicFlat in 1M", "a vmdk of several files"},
		/* Type 4; a byte of the creator's name makes up for it in the checksum. */
		{"qemu-img create -q -f vpc in 1M && printf '\\4' | dd of=in bs=1 seek=63 conv=notrunc status=none && "
		 "printf p | dd of=in bs=1 seek=28 conv=notrunc status=none",
		 "a differencing VHD"},
		/* Those files are not even opened. */
		{"qemu-img create -q -f qcow2 -o data_file=base in 1M && rm base", "its data is in another file"},
		{"printf '# a\\nversion=1\\nRW 2048 FLAT \"/nowhere\" 0\\n' > in", "a vmdk of several files"},
		{"seq 999999 | head -c 4M > base && qemu-img convert -f raw -O qcow2 base in && truncate -s 2M in",
		 "damaged or incomplete"},
		{"seq 999999 | head -c 4M > base && qemu-img convert -f raw -O vdi base in && truncate -s 2M in",
		 "damaged or incomplete"},
	};
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 0);

	for (size_t i = 0; i < sizeof(images) / sizeof(*images); i++) {
		run_in_directory("rm -f in base");
		run_in_directory(images[i].make);
		assert_true(copy_file(v, "in", NULL) < 0);
		assert_non_null(strstr(err.text, images[i].reason));
		run_in_directory("test -z \"$(ls | grep web1)\"");
	}
	pb_set_string(&v->file->path, "/etc/passwd");
	assert_int_equal(work_on(v, false), -EINVAL);
	gantry__volume__free_unpacked(v, NULL);
}

static int provide(const char *name, const char *like, const char *content, struct reply *a)
{
	assert_int_equal(storage_file_create_if_missing(host_a, &(struct storage_file){"one", name, true}, like,
							content, strlen(content), on_reply, a, &err),
			 0);
	return wait_reply(a, 20);
}

static int put(const char *name, const char *content, struct reply *a)
{
	assert_int_equal(storage_file_put(host_a, &(struct storage_file){"one", name}, content, strlen(content),
					  on_reply, a, &err),
			 0);
	return wait_reply(a, 20);
}

static void test_uefi_variable_file_is_created_once_or_replaced(void **state)
{
	char got[8] = "";

	assert_int_equal(provide("a.uefi", NULL, "first", &replies[0]), 0);
	assert_int_equal(provide("a.uefi", NULL, "again", &replies[1]), 0);
	assert_int_equal(provide("b.uefi", "a.uefi", "empty", &replies[2]), 0);
	assert_int_equal(provide("c.uefi", "x.uefi", "empty", &replies[3]), 0);
	assert_int_equal(put("d.uefi", "first", &replies[4]), 0);
	assert_int_equal(put("d.uefi", "again", &replies[5]), 0);
	for (int i = 0; i < 4; i++) {
		static const char *const want[] = {"first", "first", "empty", "again"};
		char path[128];
		snprintf(path, sizeof(path), "%s/one/%c.uefi", directory, 'a' + i);
		FILE *f = fopen(path, "r");
		assert_non_null(f);
		assert_non_null(fgets(got, sizeof(got), f));
		fclose(f);
		assert_string_equal(got, want[i]);
	}
}

static void test_invalid_volume_create_is_rejected(void **state)
{
	assert_int_equal(create_volume("one", "big", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 1ull << 60), -ENOSPC);
	assert_non_null(strstr(err.text, "pool 'one'"));
	assert_int_equal(file_size("one/big.raw"), -1);
	assert_int_equal(create_volume("none", "v", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 1), -ENOENT);
	assert_non_null(strstr(err.text, "pool 'none'"));
	assert_int_equal(create_volume("one", "../v", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 1), -EINVAL);
	assert_int_equal(create_volume("one", ".hidden", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 1), -EINVAL);
	assert_int_equal(create_volume("one", "v", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW, 0), -EINVAL);
	assert_int_equal(create_volume("one", "v", GANTRY__DISK_FORMAT__DISK_FORMAT_VHD, 1 << 20), -ENOTSUP);
}

static void test_failed_qemu_img_create_reports_error_and_leaves_no_volume(void **state)
{
	char *path = str_dup(getenv("PATH")), *changed = str_printf("%s:%s", directory, path);

	put_file("qemu-img", "#!/bin/sh\necho half > \"$5\"\necho \"the disk is made of cheese\" >&2\nexit 1\n", 0755);
	setenv("PATH", changed, 1);
	assert_int_equal(create_volume("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20), -EIO);
	setenv("PATH", path, 1);
	assert_non_null(strstr(err.text, "made of cheese"));
	assert_non_null(strstr(err.text, "one/web1"));
	assert_int_equal(file_size("one/web1.qcow2"), -1);
	/* One that ends without a word is no reason to say nothing. */
	put_file("qemu-img", "#!/bin/sh\nexit 3\n", 0755);
	setenv("PATH", changed, 1);
	assert_int_equal(create_volume("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20), -EIO);
	setenv("PATH", path, 1);
	assert_string_equal(err.text, "volume 'one/web1': qemu-img failed with status 3 and does not say why");
	free(path);
	free(changed);
}

/* GANTRY_TEST_NFS as in test_pool_fs.c. */
static void test_volumes_are_created_and_deleted_on_nfs(void **state)
{
	Gantry__Pool *nfs = pool_new("nfs", getenv("GANTRY_TEST_NFS"));
	Gantry__DomainSpec *s = spec_new();

	nfs->type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	spec_add(s, "nfs", "async-test");
	if (getenv("GANTRY_TEST_NFS")) {
		storage_set_pools(host_a, &nfs, 1);
		assert_int_equal(create_volume("nfs", "async-test", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20),
				 0);
		assert_int_equal(create_volume("nfs", "async-test", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20),
				 -EEXIST);
		assert_int_equal(storage_activate_volumes(host_a, s, on_reply, &replies[0], &err), 0);
		assert_int_equal(wait_reply(&replies[0], 5), 0);
		assert_int_equal(delete_volume("nfs", "async-test", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2), 0);
		assert_int_equal(storage_activate_volumes(host_a, s, on_reply, &replies[1], &err), 0);
		assert_int_equal(wait_reply(&replies[1], 5), -ENOENT);
	}
	gantry__domain_spec__free_unpacked(s, NULL);
	gantry__pool__free_unpacked(nfs, NULL);
	if (!getenv("GANTRY_TEST_NFS"))
		skip();
}

static void test_volume_maps_to_qemu_path_or_url(void **state)
{
	Gantry__Pool *nfs = pool_new("nfs", "nfs://10.79.0.254/pool/");
	Gantry__Volume *v = volume_new("nfs", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 0);
	Gantry__DomainSpec *s = spec_new();
	Gantry__Disk *d = spec_add(s, "one", "web1");
	char *uri = volume_uri(nfs, v), *expected = str_printf("%s/one/web1.qcow2", directory);

	assert_string_equal(uri, "nfs://10.79.0.254/pool/web1.qcow2");
	free(uri);
	assert_int_equal(storage_disk_uri(host_a, d, &uri, &err), 0);
	assert_string_equal(uri, expected);
	free(uri);
	d->format = GANTRY__DISK_FORMAT__DISK_FORMAT_VHD;
	assert_int_equal(storage_disk_uri(host_a, d, &uri, &err), -ENOTSUP);
	pb_set_string(&d->pool, "none");
	assert_int_equal(storage_disk_uri(host_a, d, &uri, &err), -ENOENT);
	assert_non_null(strstr(err.text, "none"));
	pb_set_string(&d->pool, "");
	pb_set_string(&d->path, "/dev/sdx");
	assert_int_equal(storage_disk_uri(host_a, d, &uri, &err), 0);
	assert_string_equal(uri, "/dev/sdx");
	free(uri);
	free(expected);
	gantry__domain_spec__free_unpacked(s, NULL);
	gantry__volume__free_unpacked(v, NULL);
	gantry__pool__free_unpacked(nfs, NULL);
}

static void test_volume_activation_error_names_missing_file_or_pool(void **state)
{
	Gantry__DomainSpec *s = spec_new();
	Gantry__Disk *second;

	assert_int_equal(storage_activate_volumes(host_a, s, on_reply, &replies[0], &err), 0);
	assert_int_equal(replies[0].calls, 0);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	put_file("one/web1.qcow2", "x", 0644);
	spec_add(s, "one", "web1");
	second = spec_add(s, "two", "data");
	assert_int_equal(storage_activate_volumes(host_a, s, on_reply, &replies[1], &err), 0);
	assert_int_equal(wait_reply(&replies[1], 5), -ENOENT);
	assert_non_null(strstr(replies[1].err.text, "pool 'two'"));
	assert_non_null(strstr(replies[1].err.text, "data.qcow2"));
	put_file("two/data.qcow2", "", 0644);
	assert_int_equal(storage_activate_volumes(host_a, s, on_reply, &replies[2], &err), 0);
	assert_int_equal(wait_reply(&replies[2], 5), 0);
	pb_set_string(&second->pool, "none");
	assert_int_equal(storage_activate_volumes(host_a, s, on_reply, &replies[3], &err), 0);
	assert_int_equal(wait_reply(&replies[3], 5), -ENOENT);
	assert_non_null(strstr(replies[3].err.text, "none"));
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void on_tried(void *data, const Gantry__PoolReport *report)
{
	struct err err = {0};

	on_reply(data, report->ok ? 0 : err_set(&err, EIO, "%s", report->reason), &err);
}

static void test_pool_is_probed_without_being_added(void **state)
{
	Gantry__Pool *there = pool_new("new", directory), *wrong = pool_new("new", "/no/such/directory");
	Gantry__PoolCheck first = GANTRY__POOL_CHECK__INIT, second = GANTRY__POOL_CHECK__INIT;

	first.pool = there;
	second.pool = wrong;
	storage_pool_probe(host_a, &first, on_tried, &replies[0]);
	storage_pool_probe(host_a, &second, on_tried, &replies[1]);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	assert_true(wait_reply(&replies[1], 5) < 0);
	assert_non_null(strstr(replies[1].err.text, "/no/such/directory"));
	assert_null(storage_find_pool(host_a, "new"));
	gantry__pool__free_unpacked(there, NULL);
	gantry__pool__free_unpacked(wrong, NULL);
}

static void on_inspected(void *data, const Gantry__PoolReport *report)
{
	struct err err = {0};

	assert_true(report->ok && report->capacity_bytes > 0);
	/* A file that is none of a volume's is nobody's business. */
	assert_int_equal(report->facts->n_names, 1);
	err_set(&err, EIO, "%s", report->facts->names[0]);
	on_reply(data, 0, &err);
}

static void test_pool_inspection_lists_volume_files(void **state)
{
	struct err err;

	put_file("one/web1.qcow2", "x", 0644);
	put_file("one/readme", "x", 0644);
	assert_int_equal(storage_pool_inspect(host_a, "one", on_inspected, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	assert_string_equal(replies[0].err.text, "web1.qcow2");
	assert_int_equal(storage_pool_inspect(host_a, "none", on_inspected, &replies[1], &err), -ENOENT);
}

static void test_missing_nfs_mount_options_are_detected(void **state)
{
	assert_string_equal(file_facts_missing_mount_opt(
				    "rw,vers=4.2,acregmin=0,acregmax=0,acdirmin=0,acdirmax=0,lookupcache=none"),
			    "");
	assert_string_equal(file_facts_missing_mount_opt("rw,vers=4.2,noac,lookupcache=none"), "");
	assert_string_equal(file_facts_missing_mount_opt("rw,vers=4.2,lookupcache=none"), "actimeo=0");
	assert_string_equal(file_facts_missing_mount_opt("rw,vers=4.2,noac,lookupcache=pos"), "lookupcache=none");
}

static void test_pool_status_is_reported(void **state)
{
	Gantry__Pool *changed[2] = {pools[0], pool_new("two", "/no/such/directory")};
	Gantry__PoolReport *const *reports;
	const Gantry__PoolReport *two;
	size_t n;

	storage_set_pools(host_a, changed, 2);
	assert_string_equal(storage_find_pool(host_a, "two")->target, "/no/such/directory");
	for (int i = 0; i < 200; i++) {
		uv_run(&loop, UV_RUN_NOWAIT);
		usleep(1000);
	}
	n = storage_pool_reports(host_a, &reports);
	assert_int_equal(n, 2);
	two = strcmp(reports[0]->name, "two") == 0 ? reports[0] : reports[1];
	assert_false(two->ok);
	assert_non_null(strstr(two->reason, "/no/such/directory"));
	two = two == reports[0] ? reports[1] : reports[0];
	assert_true(two->ok && two->capacity_bytes > 0 && two->free_bytes > 0);
	assert_string_equal(two->reason, "");
	storage_set_pools(host_a, NULL, 0);
	assert_int_equal(storage_pool_reports(host_a, &reports), 0);
	assert_null(storage_find_pool(host_a, "one"));
	gantry__pool__free_unpacked(changed[1], NULL);
}

static void test_qemu_img_lock_conflict_is_classified_as_retryable(void **state)
{
	struct subprocess_result result = {
		.exit_status = 1,
		.err_out = (char *)"qemu-img: Could not open 'a.raw': Failed to get shared \"write\" lock\n"};

	assert_int_equal(volume_check_qemu_img_result(&result, &err), -EAGAIN);
	result.err_out = (char *)"qemu-img: Could not open 'locked.raw': No such file or directory\n";
	assert_int_equal(volume_check_qemu_img_result(&result, &err), -EIO);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		ON_LOOP(test_volumes_are_made_and_deleted),
		ON_LOOP(test_deleting_unfinished_volume_removes_partial_file),
		ON_LOOP(test_volume_create_does_not_overwrite_existing_file),
		ON_LOOP(test_interrupted_volume_create_starts_over),
		ON_LOOP(test_unfinished_image_that_cannot_be_removed_is_reported_as_partial),
		ON_LOOP(test_volume_create_is_idempotent_only_for_same_task),
		ON_LOOP(test_volume_left_by_interrupted_create_is_deleted),
		ON_LOOP(test_existing_image_is_adopted_as_volume),
		ON_LOOP(test_misnamed_unsupported_or_leased_image_is_not_adopted_as_volume),
		ON_LOOP(test_invalid_volume_create_is_rejected),
		ON_LOOP(test_full_clone_has_source_size_and_leaves_no_partial_copy),
		ON_LOOP(test_raw_volume_restore_uses_temporary_file_until_complete),
		ON_LOOP(test_cross_pool_clone_reports_progress),
		ON_LOOP(test_linked_clone_reads_from_backing_volume),
		ON_LOOP(test_volume_is_resized),
		ON_LOOP(test_import_of_vanished_file_leaves_no_volume),
		ON_LOOP(test_volume_export_and_import_round_trip),
		ON_LOOP(test_images_that_are_not_self_contained_are_not_imported),
		ON_LOOP(test_uefi_variable_file_is_created_once_or_replaced),
		ON_LOOP(test_failed_qemu_img_create_reports_error_and_leaves_no_volume),
		ON_LOOP(test_volumes_are_created_and_deleted_on_nfs),
		ON_LOOP(test_volume_maps_to_qemu_path_or_url),
		ON_LOOP(test_volume_activation_error_names_missing_file_or_pool),
		ON_LOOP(test_pool_is_probed_without_being_added),
		ON_LOOP(test_pool_inspection_lists_volume_files),
		ON_LOOP(test_missing_nfs_mount_options_are_detected),
		ON_LOOP(test_pool_status_is_reported),
		cmocka_unit_test(test_qemu_img_lock_conflict_is_classified_as_retryable),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
