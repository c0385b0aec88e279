/* A sync between two repositories in directories. tests/lab/backup/test_backup_program.py has the rest. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/pb/pb.h"
#include "storage/backup/disk_index.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/verbs.h"
#include "storage/backup/repo_internal.h"
#include "tests/unit/temp_dir.h"

#define DOMAIN "11111111-2222-4333-8444-555555555555"

[[gnu::nonstring]] static uint8_t key[REPO_KEY_BYTES] = "a key of thirty-two bytes, or so";
static struct err err;

/* Nobody watches this job. */
void job_report_backup_progress(const Gantry__BackupStep *step)
{
}

bool job_backup_is_cancelled(void)
{
	return false;
}

uint64_t job_backup_throttled_until_ns(void)
{
	return 0;
}

struct site {
	char directory[64], url[80];
	Gantry__Repository address;
	struct repo *repo;
};

static void open_site(struct site *s)
{
	temp_dir_make(s->directory, sizeof(s->directory));
	snprintf(s->url, sizeof(s->url), "dir:%s", s->directory);
	gantry__repository__init(&s->address);
	s->address.url = s->url;
	s->address.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	assert_int_equal(repo_open(&s->address, true, &s->repo, &err), 0);
}

static void close_site(struct site *s)
{
	repo_close(s->repo);
	temp_dir_remove(s->directory);
}

/* The same disk each time. Returns the name of its only chunk in the copy. */
static struct chunk_name back_up_and_sync(struct site *near, struct site *far, uint64_t time_ms)
{
	Gantry__Backup *b = PB_NEW(Gantry__Backup, gantry__backup__init);
	Gantry__BackupStep last = GANTRY__BACKUP_STEP__INIT;
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	struct disk_index *index = disk_index_new_for_backup(near->repo, 1);
	struct chunk_name name;
	uint64_t stored = 0;

	pb_set_string(&b->domain_uuid, DOMAIN);
	b->time_ms = time_ms;
	PB_APPEND(b, disks, PB_NEW(Gantry__BackupDisk, gantry__backup_disk__init));
	b->disks[0]->size_bytes = 1;
	assert_int_equal(repo_session_begin(near->repo, "test", &err), 0);
	assert_int_equal(repo_put_chunk(near->repo, "x", 1, &name, &stored, &err), 0);
	disk_index_set_chunk_name(index, 0, &name);
	assert_int_equal(disk_index_write_to_repo(index, near->repo, b->disks[0], &stored, &err), 0);
	assert_int_equal(repo_publish_backup(near->repo, b, &err), 0);
	disk_index_free(index);
	gantry__backup__free_unpacked(b, NULL);

	job.repository = &near->address;
	job.into = &far->address;
	assert_int_equal(backup_sync_repositories(&job, near->repo, &last, &err), 0);
	assert_int_equal(repo_session_end(near->repo, &err), 0);
	assert_int_equal(repo_read_manifest(far->repo, DOMAIN, time_ms, &b, &err), 0);
	assert_int_equal(disk_index_open_from_backup(far->repo, b->disks[0], &index, &err), 0);
	assert_int_equal(disk_index_get_chunk_name(index, far->repo, 0, &name, &err), 0);
	disk_index_free(index);
	gantry__backup__free_unpacked(b, NULL);
	return name;
}

/* Another length of the periods has the effect of the next period, without a clock. */
static void set_lock_days(struct site *s, uint32_t days)
{
	s->repo->mark->lock_days = days;
	repo_crypt_key_check_value(key, s->repo->mark, s->repo->mark->key_check.data);
	assert_int_equal(repo__renew_header_object_lock(s->repo, &err), 0);
}

/* Their locks would end before that of the new copy. */
static void test_sync_reuses_no_chunks_of_another_lock_period(void **state)
{
	struct chunk_name first, second, third;
	struct site near, far;

	open_site(&near);
	open_site(&far);
	set_lock_days(&far, 3000);
	first = back_up_and_sync(&near, &far, 1000);
	second = back_up_and_sync(&near, &far, 2000);
	assert_memory_equal(&first, &second, sizeof(first));
	set_lock_days(&far, 30);
	third = back_up_and_sync(&near, &far, 3000);
	assert_memory_not_equal(&second, &third, sizeof(first));
	close_site(&near);
	close_site(&far);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sync_reuses_no_chunks_of_another_lock_period),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
