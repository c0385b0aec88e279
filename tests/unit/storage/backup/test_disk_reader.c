/* Threads that read a disk of a backup at any place get what was stored there. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "storage/backup/disk_index.h"
#include "storage/backup/name_set.h"
#include "storage/backup/program/disk_reader.h"
#include "tests/unit/temp_dir.h"

#define CHUNKS 41 /* more than the cache holds */
#define SIZE (CHUNKS * chunk_bytes - 1000)
#define READERS 4
#define READS 25

[[gnu::nonstring]] static uint8_t key[32] = "a key of thirty-two bytes, or so";
static char directory[64], url[80];
static struct repo *repo;
static Gantry__BackupDisk disk = GANTRY__BACKUP_DISK__INIT;
static size_t chunk_bytes;
static struct disk_reader *reader;
static struct err err;

/* Each third chunk is a hole. The others have their number in each 8 bytes, and the place in it. */
static uint64_t pattern_at(uint64_t offset)
{
	return offset / chunk_bytes % 3 == 0 ? 0 : offset * 2654435761u + 1;
}

static int store_disk(void **state)
{
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;
	struct disk_index *index;
	uint64_t stored = 0, *data;

	temp_dir_make(directory, sizeof(directory));
	snprintf(url, sizeof(url), "dir:%s", directory);
	r.url = url;
	r.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	if (repo_open(&r, true, &repo, &err) || repo_session_begin(repo, "test", &err))
		fail_msg("%s", err.text);
	chunk_bytes = repo_get_header(repo)->chunk_bytes;
	disk.size_bytes = SIZE;
	index = disk_index_new_for_backup(repo, SIZE);
	data = mem_alloc(chunk_bytes);
	for (uint64_t c = 0; c < CHUNKS; c++) {
		size_t len = c + 1 < CHUNKS ? chunk_bytes : chunk_bytes - 1000;
		struct chunk_name name;

		for (size_t i = 0; i < len / 8; i++)
			data[i] = pattern_at(c * chunk_bytes + i * 8);
		assert_int_equal(repo_put_chunk(repo, data, len, &name, &stored, &err), 0);
		disk_index_set_chunk_name(index, c, &name);
	}
	assert_int_equal(disk_index_write_to_repo(index, repo, &disk, &stored, &err), 0);
	disk_index_free(index);
	free(data);
	return disk_reader_open_backup(repo, &disk, &reader, &err);
}

static int remove_disk(void **state)
{
	disk_reader_close_backup(reader);
	repo_session_end(repo, &err);
	repo_close(repo);
	free(disk.index.data);
	temp_dir_remove(directory);
	return 0;
}

static uint64_t *read_at(uint64_t offset, size_t len)
{
	uint64_t *got = mem_alloc(len);

	assert_int_equal(disk_reader_read_backup(reader, got, len, offset, &err), 0);
	return got;
}

static bool is_right(const uint64_t *got, uint64_t offset, size_t len)
{
	for (size_t i = 0; i < len / 8; i++)
		if (got[i] != pattern_at(offset + i * 8))
			return false;
	return true;
}

/* Returns the number of wrong answers. */
static void *read_anywhere(void *seed)
{
	uint64_t x = (uintptr_t)seed;
	uintptr_t wrong = 0;

	for (int i = 0; i < READS; i++) {
		size_t len = chunk_bytes + chunk_bytes / 2;

		x = x * 6364136223846793005u + 1442695040888963407u;
		uint64_t offset = (x >> 20) % (SIZE - len) / 8 * 8, *got = mem_alloc(len);
		wrong += disk_reader_read_backup(reader, got, len, offset, NULL) != 0 || !is_right(got, offset, len);
		free(got);
	}
	return (void *)wrong;
}

static void test_backup_disk_serves_concurrent_random_reads(void **state)
{
	pthread_t threads[READERS];

	for (uintptr_t i = 0; i < READERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, read_anywhere, (void *)(i + 1)), 0);
	for (int i = 0; i < READERS; i++) {
		void *wrong;

		pthread_join(threads[i], &wrong);
		assert_null(wrong);
	}
}

static void test_backup_disk_reads_sequentially_to_last_byte(void **state)
{
	for (uint64_t offset = 0, len = 3 * chunk_bytes / 4; offset < SIZE; offset += len) {
		size_t part = SIZE - offset < len ? SIZE - offset : len;
		uint64_t *got = read_at(offset, part);

		assert_true(is_right(got, offset, part));
		free(got);
	}
}

static void test_backup_holes_are_detected_without_reading(void **state)
{
	bool zeros = false;

	assert_int_equal(disk_reader_query_zero_extent(reader, 100, &zeros, &err), chunk_bytes - 100);
	assert_true(zeros);
	assert_int_equal(disk_reader_query_zero_extent(reader, (CHUNKS - 1) * chunk_bytes, &zeros, &err),
			 chunk_bytes - 1000);
	assert_false(zeros);
}

/* The chunk is found again when its file is back: nobody has to start anew after an NFS server has. */
static void test_failed_reads_and_prefetches_are_retried(void **state)
{
	char *chunks = str_printf("%s/chunks", directory), *gone = str_printf("%s/gone", directory);
	struct disk_reader *fresh;
	uint64_t got;
	bool zeros;

	assert_int_equal(disk_reader_open_backup(repo, &disk, &fresh, &err), 0);
	assert_true(disk_reader_query_zero_extent(fresh, 0, &zeros, &err) > 0); /* the list of chunks is read */
	assert_int_equal(rename(chunks, gone), 0);
	assert_true(disk_reader_read_backup(fresh, &got, 8, chunk_bytes, &err) < 0);
	/* When this one has failed, so have most prefetches of those between. */
	assert_true(disk_reader_read_backup(fresh, &got, 8, (CHUNKS - 1) * chunk_bytes, &err) < 0);
	assert_int_equal(rename(gone, chunks), 0);
	for (uint64_t offset = 0; offset < SIZE; offset += chunk_bytes) {
		assert_int_equal(disk_reader_read_backup(fresh, &got, 8, offset, &err), 0);
		assert_int_equal(got, pattern_at(offset));
	}
	disk_reader_close_backup(fresh);
	free(chunks);
	free(gone);
}

/* The sanitizers see a fetcher that uses a closed handle. */
static void test_reader_closes_while_chunks_are_prefetched(void **state)
{
	for (int round = 0; round < 40; round++) {
		struct disk_reader *fresh;
		uint64_t got;

		assert_int_equal(disk_reader_open_backup(repo, &disk, &fresh, &err), 0);
		assert_int_equal(disk_reader_read_backup(fresh, &got, 8, chunk_bytes, &err), 0);
		disk_reader_close_backup(fresh);
		assert_int_equal(got, pattern_at(chunk_bytes));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_disk_serves_concurrent_random_reads),
		cmocka_unit_test(test_backup_disk_reads_sequentially_to_last_byte),
		cmocka_unit_test(test_backup_holes_are_detected_without_reading),
		cmocka_unit_test(test_failed_reads_and_prefetches_are_retried),
		cmocka_unit_test(test_reader_closes_while_chunks_are_prefetched),
	};

	return cmocka_run_group_tests(tests, store_disk, remove_disk);
}
