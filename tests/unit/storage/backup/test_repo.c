/* A repository in a directory: what is stored comes back, and nothing else is taken for it. */
#include <errno.h>
#include <pthread.h>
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
#include "storage/backup/disk_index.h"
#include "storage/backup/repo_internal.h"
#include "lib/pb/pb.h"
#include "tests/unit/temp_dir.h"

#define DOMAIN "11111111-2222-4333-8444-555555555555"
#define CHUNK (1u << 20)

static char directory[64], url[80];
[[gnu::nonstring]] static uint8_t key[REPO_KEY_BYTES] = "a key of thirty-two bytes, or so";
static struct err err;

static int make_directory(void **state)
{
	temp_dir_make(directory, sizeof(directory));
	snprintf(url, sizeof(url), "dir:%s", directory);
	return 0;
}

static int remove_directory(void **state)
{
	temp_dir_remove(directory);
	return 0;
}

static Gantry__Repository address(void)
{
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;

	r.name = (char *)"nas";
	r.url = url;
	r.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	return r;
}

static struct repo *open_repo(void)
{
	Gantry__Repository r = address();
	struct repo *repo;

	if (repo_open(&r, true, &repo, &err) < 0)
		fail_msg("%s", err.text);
	return repo;
}

static struct repo *begin_run(void)
{
	struct repo *repo = open_repo();

	assert_int_equal(repo_session_begin(repo, "test", &err), 0);
	return repo;
}

static void end_run(struct repo *repo)
{
	assert_int_equal(repo_session_end(repo, &err), 0);
	repo_close(repo);
}

static char *file_path(const char *name)
{
	return str_printf("%s/%s", directory, name);
}

static char *chunk_file(const struct chunk_name *name)
{
	char path[REPO_PATH_CHARS];

	repo__chunk_path(name, path);
	return file_path(path);
}

/* Random enough not to be compressed, and the same for the same seed. */
static uint8_t *content(uint64_t seed, size_t len)
{
	uint8_t *data = malloc(len);

	for (size_t i = 0; i < len; i++) {
		seed = seed * 6364136223846793005ull + 1442695040888963407ull;
		data[i] = (uint8_t)(seed >> 56);
	}
	return data;
}

static void check_chunk(struct repo *repo, const void *data, size_t len)
{
	uint8_t *got = malloc(CHUNK);
	struct chunk_name name;
	uint64_t stored = 0;

	assert_int_equal(repo_put_chunk(repo, data, len, &name, &stored, &err), 0);
	assert_int_equal(repo_get_chunk(repo, &name, got, len, &err), 0);
	assert_memory_equal(got, data, len);
	free(got);
}

static void test_backup_chunks_round_trip(void **state)
{
	struct repo *repo = begin_run();
	uint8_t *data = content(1, CHUNK);

	check_chunk(repo, data, CHUNK);
	check_chunk(repo, data, CHUNK - 512);
	check_chunk(repo, data, 512);
	memset(data, 'a', CHUNK); /* compressible */
	check_chunk(repo, data, CHUNK);
	memset(data, 0, CHUNK);
	check_chunk(repo, data, CHUNK);
	data[CHUNK - 1] = 1;
	check_chunk(repo, data, CHUNK);
	free(data);
	end_run(repo);
}

static void test_identical_chunks_are_deduplicated(void **state)
{
	uint8_t *data = content(1, CHUNK);
	struct chunk_name first, again;
	uint64_t stored = 0;

	for (int i = 0; i < 2; i++) {
		struct repo *repo = begin_run();

		assert_int_equal(repo_put_chunk(repo, data, CHUNK, i == 0 ? &first : &again, &stored, &err), 0);
		assert_in_range(stored, CHUNK, CHUNK + 1024);
		assert_int_equal(repo_put_chunk(repo, data, CHUNK, &again, &stored, &err), 0);
		assert_in_range(stored, CHUNK, CHUNK + 1024);
		end_run(repo);
	}
	assert_memory_equal(&first, &again, sizeof(first));
	free(data);
}

static void test_zero_chunks_are_not_stored(void **state)
{
	struct repo *repo = begin_run();
	uint8_t *data = calloc(1, CHUNK);
	struct chunk_name name;
	uint64_t stored = 0;
	char *chunks = file_path("chunks");

	assert_int_equal(repo_put_chunk(repo, data, CHUNK, &name, &stored, &err), 0);
	assert_true(chunk_name_is_zero(&name));
	assert_int_equal(stored, 0);
	assert_int_equal(access(chunks, F_OK), -1);
	free(chunks);
	free(data);
	end_run(repo);
}

static void test_missing_or_foreign_repository_is_rejected(void **state)
{
	Gantry__Repository r = address();
	struct repo *repo;
	char *mark = file_path("gantry-repository");

	/* An empty mount point stays empty. */
	assert_int_equal(repo_open(&r, false, &repo, &err), -ENOENT);
	/* One that is known is somewhere else: an empty one in its place would hide that. */
	r.id = "00000000-0000-4000-8000-000000000001";
	assert_int_equal(repo_open(&r, true, &repo, &err), -ENOENT);
	r.id = "";
	assert_non_null(strstr(err.text, "repository 'nas': there is no repository at"));
	assert_int_equal(access(mark, F_OK), -1);
	repo = open_repo();
	r.id = strdup(repo_get_header(repo)->id);
	repo_close(repo);
	assert_int_equal(repo_open(&r, false, &repo, &err), 0);
	repo_close(repo);
	r.id[0] ^= 1;
	assert_int_equal(repo_open(&r, true, &repo, &err), -EMEDIUMTYPE);
	r.id[0] ^= 1;
	key[0] ^= 1;
	assert_int_equal(repo_open(&r, true, &repo, &err), -EKEYREJECTED);
	key[0] ^= 1;
	r.key.len--;
	assert_int_equal(repo_open(&r, true, &repo, &err), -EINVAL);
	free(r.id);
	r = address();
	r.url = (char *)"ftp://x/y";
	assert_int_equal(repo_open(&r, true, &repo, &err), -EINVAL);
	free(mark);
}

/* Changes one byte of a file, or (at < 0) removes the last one. */
static void damage(const char *file, long at)
{
	FILE *f = fopen(file, "r+");
	int byte;

	assert_non_null(f);
	if (at >= 0) {
		fseek(f, at, SEEK_SET);
		byte = fgetc(f);
		fseek(f, at, SEEK_SET);
		fputc(byte ^ 1, f);
	} else {
		fseek(f, 0, SEEK_END);
		assert_int_equal(ftruncate(fileno(f), ftell(f) - 1), 0);
	}
	fclose(f);
}

static void test_corrupt_and_swapped_chunks_are_rejected(void **state)
{
	struct repo *repo = begin_run();
	uint8_t *data = content(1, CHUNK), *got = malloc(CHUNK);
	struct chunk_name a, b;
	uint64_t stored = 0;

	assert_int_equal(repo_put_chunk(repo, data, 4096, &a, &stored, &err), 0);
	assert_int_equal(repo_put_chunk(repo, data + 4096, 4096, &b, &stored, &err), 0);
	char *file_a = chunk_file(&a), *file_b = chunk_file(&b);
	for (long at = 0; at < 4096; at += 64) {
		damage(file_a, at);
		assert_int_equal(repo_get_chunk(repo, &a, got, 4096, &err), -EBADMSG);
		damage(file_a, at);
	}
	assert_int_equal(repo_get_chunk(repo, &a, got, 4096, &err), 0);
	assert_int_equal(repo_get_chunk(repo, &a, got, 4095, &err), -EBADMSG);
	assert_int_equal(repo_get_chunk(repo, &a, got, 4097, &err), -EBADMSG);
	assert_int_equal(rename(file_b, file_a), 0);
	assert_int_equal(repo_get_chunk(repo, &a, got, 4096, &err), -EBADMSG);
	assert_int_equal(repo_get_chunk(repo, &b, got, 4096, &err), -ENOENT);
	assert_int_equal(truncate(file_a, 10), 0);
	assert_int_equal(repo_get_chunk(repo, &a, got, 4096, &err), -EBADMSG);
	free(file_a);
	free(file_b);
	free(data);
	free(got);
	end_run(repo);
}

/* ---- backups ---- */

static Gantry__Backup *new_backup(uint64_t time_ms)
{
	Gantry__Backup *b = PB_NEW(Gantry__Backup, gantry__backup__init);

	pb_set_string(&b->domain_uuid, DOMAIN);
	pb_set_string(&b->domain_name, "web1");
	b->time_ms = time_ms;
	return b;
}

static void publish(struct repo *repo, uint64_t time_ms, int expected)
{
	Gantry__Backup *b = new_backup(time_ms);

	assert_int_equal(repo_publish_backup(repo, b, &err), expected);
	gantry__backup__free_unpacked(b, NULL);
}

struct seen {
	int n, damaged;
	uint64_t last_ms;
};

static int see(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b, const struct err *why)
{
	struct seen *s = data;

	assert_string_equal(domain_uuid, DOMAIN);
	assert_true(time_ms > s->last_ms);
	s->last_ms = time_ms;
	s->n++;
	if (b)
		assert_string_equal(b->domain_name, "web1");
	else
		s->damaged++;
	assert_true(b || strstr(why->text, "damaged"));
	return 0;
}

static struct seen list(struct repo *repo, const char *domain_uuid)
{
	struct seen s = {0};

	assert_int_equal(repo_list_backups(repo, domain_uuid, see, &s, &err), 0);
	return s;
}

static void test_backups_are_listed_and_deleted(void **state)
{
	struct repo *repo = begin_run();
	char *file = file_path("backups/" DOMAIN "/1700000002000"), *foreign = file_path("backups/README");
	Gantry__Backup *b;

	assert_int_equal(list(repo, NULL).n, 0);
	for (uint64_t i = 1; i <= 3; i++)
		publish(repo, 1700000000000 + i * 1000, 0);
	publish(repo, 1700000001000, -EEXIST);
	assert_int_equal(list(repo, NULL).n, 3);
	assert_int_equal(list(repo, DOMAIN).n, 3);
	assert_int_equal(list(repo, "11111111-2222-4333-8444-555555555556").n, 0);
	assert_int_equal(repo_list_backups(repo, "../x", see, NULL, &err), -EINVAL);
	assert_int_equal(repo_read_manifest(repo, DOMAIN, 1700000001000, &b, &err), 0);
	assert_int_equal(b->time_ms, 1700000001000);
	gantry__backup__free_unpacked(b, NULL);
	damage(file, 30);
	fclose(fopen(foreign, "w"));
	assert_int_equal(list(repo, NULL).n, 3);
	assert_int_equal(list(repo, NULL).damaged, 1);
	assert_int_equal(repo_delete_backup(repo, DOMAIN, 1700000002000, &err), 0);
	assert_int_equal(repo_delete_backup(repo, DOMAIN, 1700000002000, &err), -ENOENT);
	assert_non_null(strstr(err.text, "does not have this backup"));
	assert_int_equal(repo_read_manifest(repo, DOMAIN, 1700000002000, &b, &err), -ENOENT);
	assert_int_equal(list(repo, NULL).n, 2);
	free(file);
	free(foreign);
	end_run(repo);
}

static void test_backup_disk_index_round_trips(void **state)
{
	struct repo *repo = begin_run();
	Gantry__BackupDisk disk = GANTRY__BACKUP_DISK__INIT;
	struct chunk_name name = {.bytes = {1, 2, 3}}, got;
	struct disk_index *ix;
	uint64_t stored = 0;

	disk.vdev = (char *)"xvda";
	disk.size_bytes = (50ull << 30) + 512; /* the last part of the list has one chunk of 512 bytes */
	disk.index.data = NULL;
	ix = disk_index_new_for_backup(repo, disk.size_bytes);
	assert_int_equal(disk_index_chunk_count(ix), 51201);
	disk_index_set_chunk_name(ix, 0, &name);
	disk_index_set_chunk_name(ix, 51200, &name);
	assert_int_equal(disk_index_write_to_repo(ix, repo, &disk, &stored, &err), 0);
	assert_in_range(stored, 1, 1000);
	disk_index_free(ix);
	assert_int_equal(disk.index.len, 7 * REPO_NAME_BYTES);
	assert_int_equal(disk_index_open_from_backup(repo, &disk, &ix, &err), 0);
	for (uint64_t i = 0; i < 51201; i += 100) {
		assert_int_equal(disk_index_get_chunk_name(ix, repo, i, &got, &err), 0);
		assert_int_equal(chunk_name_is_zero(&got), i != 0 && i != 51200);
	}
	assert_memory_equal(&got, &name, sizeof(got));
	disk_index_free(ix);
	disk.size_bytes <<= 20;
	assert_int_equal(disk_index_open_from_backup(repo, &disk, &ix, &err), -EBADMSG);
	free(disk.index.data);
	end_run(repo);
}

/* ---- runs ---- */

static void test_expired_repository_session_cannot_commit_backup(void **state)
{
	struct repo *repo = begin_run(), *other;
	char *token = str_printf("%s/runs/%s", directory, repo->run->id);

	assert_int_equal(repo_clone_handle(repo, &other, &err), 0);
	assert_int_equal(repo_session_renew(other, &err), 0);
	assert_int_equal(unlink(token), 0);
	assert_int_equal(repo_session_renew(repo, &err), -ESTALE);
	assert_int_equal(repo_session_renew(other, &err), -ESTALE);
	publish(repo, 1700000001000, -ESTALE);
	assert_int_equal(list(repo, NULL).n, 0);
	assert_int_equal(access(token, F_OK), -1);
	free(token);
	repo_close(other);
	end_run(repo);
}

static void *put_many(void *data)
{
	struct repo *repo = data;
	struct chunk_name name;
	uint64_t stored = 0;

	for (uint32_t i = 1; i <= 100; i++)
		if (repo_put_chunk(repo, &i, sizeof(i), &name, &stored, NULL) < 0 || repo_session_renew(repo, NULL) < 0)
			return repo;
	return NULL;
}

static void test_threads_share_one_backup_session(void **state)
{
	struct repo *repo = begin_run(), *other[4];
	pthread_t threads[4];
	void *failed;
	char **chunks;
	size_t n;

	for (int i = 0; i < 4; i++) {
		assert_int_equal(repo_clone_handle(repo, &other[i], &err), 0);
		assert_int_equal(pthread_create(&threads[i], NULL, put_many, other[i]), 0);
	}
	for (int i = 0; i < 4; i++) {
		assert_int_equal(pthread_join(threads[i], &failed), 0);
		assert_null(failed);
		repo_close(other[i]);
	}
	assert_int_equal(repo__list_objects(repo, "chunks", &chunks, &n, &err), 0);
	assert_int_equal(n, 100);
	repo__free_object_list(chunks, n);
	end_run(repo);
}

static void put_avoid(struct repo *repo, const struct chunk_name *name)
{
	Gantry__RepositoryAvoid list = GANTRY__REPOSITORY_AVOID__INIT;

	list.names = (ProtobufCBinaryData){.data = (uint8_t *)name->bytes, .len = REPO_NAME_BYTES};
	assert_int_equal(repo__put_encrypted_protobuf(repo, "avoid/gc", &list, &err), 0);
}

static void test_chunks_pending_gc_are_stored_under_new_name(void **state)
{
	struct chunk_name first, second, third;
	struct repo *repo = begin_run();
	uint64_t stored = 0;

	assert_int_equal(repo_put_chunk(repo, "x", 1, &first, &stored, &err), 0);
	assert_true(repo_can_reuse_chunk(repo, &first));
	put_avoid(repo, &first);
	end_run(repo);

	repo = begin_run();
	assert_false(repo_can_reuse_chunk(repo, &first));
	stored = 0;
	assert_int_equal(repo_put_chunk(repo, "x", 1, &second, &stored, &err), 0);
	assert_true(stored > 0);
	assert_memory_not_equal(&first, &second, sizeof(first));
	assert_true(repo_can_reuse_chunk(repo, &second));
	end_run(repo);

	repo = begin_run();
	stored = 0;
	assert_int_equal(repo_put_chunk(repo, "x", 1, &third, &stored, &err), 0);
	assert_int_equal(stored, 0);
	assert_memory_equal(&second, &third, sizeof(third));
	end_run(repo);
}

static void test_corrupt_backup_chunks_are_rewritten_by_next_backup(void **state)
{
	struct repo *repo = begin_run();
	struct chunk_name name, again;
	uint64_t stored = 0;
	char got, *file;

	assert_int_equal(repo_put_chunk(repo, "x", 1, &name, &stored, &err), 0);
	file = chunk_file(&name);
	damage(file, 30);
	assert_int_equal(repo_record_damaged_chunks(repo, &name, 1, &err), 0);
	end_run(repo);
	repo = begin_run();
	assert_false(repo_can_reuse_chunk(repo, &name));
	for (int i = 0; i < 2; i++) {
		stored = 0;
		assert_int_equal(repo_put_chunk(repo, "x", 1, &again, &stored, &err), 0);
		assert_int_equal(stored > 0, i == 0);
	}
	assert_memory_equal(&name, &again, sizeof(name));
	assert_int_equal(repo_get_chunk(repo, &name, &got, 1, &err), 0);
	assert_int_equal(got, 'x');
	free(file);
	end_run(repo);
}

/* A verification can take days. */
static void test_damage_is_recorded_while_its_reader_still_runs(void **state)
{
	struct repo *repo = begin_run(), *reader = open_repo();
	struct chunk_name name;
	uint64_t stored = 0;
	char got, *file;

	assert_int_equal(repo_put_chunk(repo, "x", 1, &name, &stored, &err), 0);
	end_run(repo);
	file = chunk_file(&name);
	damage(file, 30);
	assert_int_equal(repo_session_begin_unregistered(reader, "verify", &err), 0);
	assert_int_equal(repo_get_chunk(reader, &name, &got, 1, &err), -EBADMSG);
	assert_int_equal(repo_session_renew(reader, &err), 0);
	repo = begin_run();
	assert_false(repo_can_reuse_chunk(repo, &name));
	free(file);
	end_run(repo);
	end_run(reader);
}

/* ---- GCs ---- */

/* A backup of a disk with one chunk of len bytes. */
static void back_up(struct repo *repo, uint64_t time_ms, const void *data, size_t len, struct chunk_name *ret)
{
	Gantry__Backup *b = new_backup(time_ms);
	Gantry__BackupDisk *disk = PB_NEW(Gantry__BackupDisk, gantry__backup_disk__init);
	struct disk_index *ix = disk_index_new_for_backup(repo, len);
	uint64_t stored = 0;

	disk->size_bytes = len;
	PB_APPEND(b, disks, disk);
	assert_int_equal(repo_put_chunk(repo, data, len, ret, &stored, &err), 0);
	disk_index_set_chunk_name(ix, 0, ret);
	assert_int_equal(disk_index_write_to_repo(ix, repo, disk, &stored, &err), 0);
	disk_index_free(ix);
	assert_int_equal(repo_publish_backup(repo, b, &err), 0);
	gantry__backup__free_unpacked(b, NULL);
}

static void run_gc(struct repo *repo, int expected, uint64_t expected_freed, uint64_t expected_waiting)
{
	uint64_t freed, waiting;

	assert_int_equal(repo_gc(repo, &freed, &waiting, &err), expected);
	assert_int_equal(freed > 0, expected_freed > 0);
	assert_int_equal(waiting, expected_waiting);
}

static void test_gc_frees_unreferenced_chunks(void **state)
{
	struct repo *repo = begin_run();
	struct chunk_name a, b;
	char got;

	back_up(repo, 1700000001000, "a", 1, &a);
	back_up(repo, 1700000002000, "b", 1, &b);
	end_run(repo);
	repo = open_repo();
	run_gc(repo, 0, 0, 0);
	assert_int_equal(repo_delete_backup(repo, DOMAIN, 1700000001000, &err), 0);
	run_gc(repo, 0, 1, 0);
	assert_int_equal(repo_get_chunk(repo, &a, &got, 1, &err), -ENOENT);
	assert_int_equal(repo_get_chunk(repo, &b, &got, 1, &err), 0);
	run_gc(repo, 0, 0, 0);
	repo_close(repo);
}

/* A restore goes on although the backup is deleted, even if it began after the GC had listed its chunks. */
static void test_gc_waits_for_running_restore(void **state)
{
	struct repo *writer = begin_run(), *reader = open_repo(), *repo = open_repo();
	struct chunk_name name;
	uint64_t stored = 0;
	char got;

	assert_int_equal(repo_put_chunk(writer, "a", 1, &name, &stored, &err), 0);
	run_gc(repo, 0, 0, 1);
	back_up(writer, 1700000001000, "a", 1, &name);
	end_run(writer);
	assert_int_equal(repo_session_begin_read(reader, "restore", &err), 0);
	assert_int_equal(repo_delete_backup(repo, DOMAIN, 1700000001000, &err), 0);
	run_gc(repo, 0, 0, 2);
	assert_int_equal(repo_get_chunk(reader, &name, &got, 1, &err), 0);
	end_run(reader);
	run_gc(repo, 0, 1, 0);
	assert_int_equal(repo_get_chunk(repo, &name, &got, 1, &err), -ENOENT);
	repo_close(repo);
}

static void test_gc_deletes_nothing_while_a_backup_is_corrupt(void **state)
{
	struct repo *repo = begin_run();
	char *file = file_path("backups/" DOMAIN "/1700000002000"), got;
	struct chunk_name a, b;

	back_up(repo, 1700000001000, "a", 1, &a);
	back_up(repo, 1700000002000, "b", 1, &b);
	end_run(repo);
	repo = open_repo();
	damage(file, 30);
	assert_int_equal(repo_delete_backup(repo, DOMAIN, 1700000001000, &err), 0);
	run_gc(repo, -EBADMSG, 0, 0);
	assert_non_null(strstr(err.text, "delete this backup"));
	assert_int_equal(repo_get_chunk(repo, &a, &got, 1, &err), 0);
	assert_int_equal(repo_delete_backup(repo, DOMAIN, 1700000002000, &err), 0);
	run_gc(repo, 0, 1, 0);
	free(file);
	repo_close(repo);
}

static size_t lists_in(const char *name)
{
	struct repo *repo = open_repo();
	char **list;
	size_t n;

	assert_int_equal(repo__list_objects(repo, name, &list, &n, &err), 0);
	repo__free_object_list(list, n);
	repo_close(repo);
	return n;
}

/* The next backup with the same content repairs the old one, too. */
static void test_next_backup_repairs_missing_chunks(void **state)
{
	struct repo *repo = begin_run();
	struct chunk_name name, again;
	char *file, got;

	back_up(repo, 1700000001000, "a", 1, &name);
	end_run(repo);
	file = chunk_file(&name);
	assert_int_equal(unlink(file), 0);
	repo = open_repo();
	for (int i = 0; i < 2; i++) { /* it is listed once */
		run_gc(repo, -EBADMSG, 0, 0);
		assert_non_null(strstr(err.text, "1 chunks of backups are missing"));
		assert_int_equal(lists_in("avoid"), 1);
	}
	repo_close(repo);
	repo = begin_run();
	assert_false(repo_can_reuse_chunk(repo, &name));
	back_up(repo, 1700000002000, "a", 1, &again);
	assert_memory_equal(&name, &again, sizeof(name));
	assert_int_equal(repo_get_chunk(repo, &name, &got, 1, &err), 0);
	run_gc(repo, 0, 0, 0);
	assert_int_equal(lists_in("avoid"), 0);
	free(file);
	end_run(repo);
}

/* ---- keys; they differ in their first byte */

static int open_with_key(char first, struct repo **ret)
{
	Gantry__Repository r = address();
	struct repo *repo = NULL;
	int rc;

	key[0] = (uint8_t)first;
	rc = repo_open(&r, false, ret ?: &repo, &err);
	key[0] = 'a';
	repo_close(repo);
	return rc;
}

static int add_key(char old, char new)
{
	Gantry__Repository r = address();
	uint8_t next[REPO_KEY_BYTES];
	int rc;

	memcpy(next, key, sizeof(next));
	next[0] = (uint8_t) new;
	key[0] = (uint8_t)old;
	rc = repo_add_key(&r, &(ProtobufCBinaryData){.data = next, .len = sizeof(next)}, &err);
	key[0] = 'a';
	return rc;
}

/* Begins a run, and stores the chunk "marker". */
static struct repo *write_with_key(char first, struct chunk_name *ret)
{
	struct repo *repo = NULL;
	uint64_t stored = 0;

	assert_int_equal(open_with_key(first, &repo), 0);
	assert_int_equal(repo_session_begin(repo, "test", &err), 0);
	assert_int_equal(repo_put_chunk(repo, "marker", 7, ret, &stored, &err), 0);
	return repo;
}

static void test_new_key_reads_everything_and_old_key_nothing_newer(void **state)
{
	struct repo *old = open_repo(), *newest;
	struct chunk_name names[3];
	char got[7];

	end_run(write_with_key('a', &names[0]));
	assert_int_equal(add_key('a', 'b'), 0);
	end_run(write_with_key('b', &names[1]));
	assert_int_equal(add_key('b', 'c'), 0);
	newest = write_with_key('c', &names[2]);
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		assert_int_equal(repo_get_chunk(newest, &names[i], got, sizeof(got), &err), 0);
		assert_string_equal(got, "marker");
		assert_int_equal(repo_get_chunk(old, &names[i], got, sizeof(got), &err), i ? -EBADMSG : 0);
	}
	assert_false(repo_can_reuse_backup(newest, &(Gantry__Backup){.key_generation = 1}));
	assert_true(repo_can_reuse_backup(newest, &(Gantry__Backup){.key_generation = 2}));
	assert_int_equal(open_with_key('a', NULL), -EKEYREVOKED);
	assert_int_equal(open_with_key('b', NULL), -EKEYREVOKED);
	assert_int_equal(open_with_key('x', NULL), -EKEYREJECTED);
	assert_int_equal(add_key('c', 'a'), -EINVAL);
	end_run(newest);
	repo_close(old);
}

static void test_only_the_first_used_successor_of_a_key_counts(void **state)
{
	struct chunk_name name;

	repo_close(open_repo());
	assert_int_equal(add_key('a', 'b'), 0);
	assert_int_equal(add_key('a', 'c'), 0);
	end_run(write_with_key('a', &name));
	end_run(write_with_key('c', &name));
	assert_int_equal(open_with_key('b', NULL), -EKEYREVOKED);
	assert_int_equal(add_key('a', 'd'), -EKEYREVOKED);
	assert_int_equal(add_key('a', 'c'), 0);
	assert_int_equal(add_key('b', 'c'), 0);
}

static void test_running_backup_survives_key_change(void **state)
{
	struct repo *old = begin_run(), *new, *thread;
	Gantry__Backup b = GANTRY__BACKUP__INIT;
	struct chunk_name name;

	assert_int_equal(add_key('a', 'b'), 0);
	new = write_with_key('b', &name);
	assert_int_equal(repo_clone_handle(old, &thread, &err), 0);
	check_chunk(thread, "later", 6);
	b.domain_uuid = (char *)DOMAIN;
	b.domain_name = (char *)"web1";
	b.time_ms = 1000;
	assert_int_equal(repo_publish_backup(old, &b, &err), 0);
	assert_int_equal(list(new, NULL).n - list(new, NULL).damaged, 1);
	repo_close(thread);
	end_run(old);
	end_run(new);
}

static void test_gc_with_replaced_key_spares_what_it_cannot_read(void **state)
{
	struct repo *old = open_repo(), *new;
	uint64_t freed, waiting;
	struct chunk_name name;

	assert_int_equal(add_key('a', 'b'), 0);
	new = write_with_key('b', &name);
	assert_int_equal(repo_gc(old, &freed, &waiting, &err), -EKEYREVOKED);
	assert_int_equal(repo_session_renew(new, &err), 0);
	assert_int_equal(repo__check_chunk(new, &name, &err), 0);
	repo_close(old);
	end_run(new);
}

static void test_lost_list_of_keys_has_a_copy(void **state)
{
	char *keys = file_path("keys");

	repo_close(open_repo());
	assert_int_equal(add_key('a', 'b'), 0);
	temp_dir_remove(keys);
	assert_int_equal(open_with_key('b', NULL), 0);
	free(keys);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, make_directory, remove_directory)
	const struct CMUnitTest tests[] = {
		TEST(test_backup_chunks_round_trip),
		TEST(test_identical_chunks_are_deduplicated),
		TEST(test_zero_chunks_are_not_stored),
		TEST(test_missing_or_foreign_repository_is_rejected),
		TEST(test_corrupt_and_swapped_chunks_are_rejected),
		TEST(test_backups_are_listed_and_deleted),
		TEST(test_backup_disk_index_round_trips),
		TEST(test_expired_repository_session_cannot_commit_backup),
		TEST(test_threads_share_one_backup_session),
		TEST(test_chunks_pending_gc_are_stored_under_new_name),
		TEST(test_corrupt_backup_chunks_are_rewritten_by_next_backup),
		TEST(test_damage_is_recorded_while_its_reader_still_runs),
		TEST(test_gc_frees_unreferenced_chunks),
		TEST(test_gc_waits_for_running_restore),
		TEST(test_gc_deletes_nothing_while_a_backup_is_corrupt),
		TEST(test_next_backup_repairs_missing_chunks),
		TEST(test_new_key_reads_everything_and_old_key_nothing_newer),
		TEST(test_only_the_first_used_successor_of_a_key_counts),
		TEST(test_running_backup_survives_key_change),
		TEST(test_gc_with_replaced_key_spares_what_it_cannot_read),
		TEST(test_lost_list_of_keys_has_a_copy),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
