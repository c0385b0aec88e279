/* The S3 store against OpenStack Swift, which checks signatures. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "storage/backup/repo.h"
#include "storage/backup/repo_store.h"
#include "storage/backup/store_s3.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/tls.h"
#include "tests/unit/temp_dir.h"

#define CHUNK_BYTES (4u << 20)

static char directory[64], url[100];
static int port, tls_port;
static pid_t server;
static struct err err;

/* Starts the server, on the same port as before, and waits until it answers. */
static void start_server(void)
{
	char number[12];
	int ends[2];

	snprintf(number, sizeof(number), "%d", port);
	assert_int_equal(pipe(ends), 0);
	server = fork();
	if (server == 0) {
		dup2(ends[1], STDOUT_FILENO);
		execl("/usr/bin/python3", "/usr/bin/python3", "-W", "ignore", S3_SERVER, directory, "127.0.0.1", number,
		      NULL);
		_exit(127);
	}
	close(ends[1]);
	FILE *f = fdopen(ends[0], "r");
	if (fscanf(f, "port %d tls %d", &port, &tls_port) != 2)
		fail_msg("%s does not start; 'tools/setup' installs what it needs", S3_SERVER);
	fclose(f);
}

static void kill_server(void)
{
	kill(server, SIGKILL);
	waitpid(server, NULL, 0);
}

static int set_up(void **state)
{
	struct buf certificate = {0}, key = {0};
	char path[100];

	temp_dir_make(directory, sizeof(directory));
	assert_int_equal(pki_generate_ca("127.0.0.1", "11111111-1111-1111-1111-111111111111", &certificate, &key, &err),
			 0);
	buf_append(&certificate, key.data, key.len);
	snprintf(path, sizeof(path), "%s/tls.pem", directory);
	assert_int_equal(atomic_file_write(path, certificate.data, certificate.len, 0600, &err), 0);
	buf_free(&certificate);
	buf_free(&key);
	start_server();
	return 0;
}

static int tear_down(void **state)
{
	kill_server();
	temp_dir_remove(directory);
	return 0;
}

/* bucket: with a prefix, if any. */
static Gantry__Repository repository(const char *bucket)
{
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;

	snprintf(url, sizeof(url), "s3://127.0.0.1:%d/%s", port, bucket);
	r.url = url;
	r.access_key = (char *)"lab:backup";
	r.secret_key = (char *)"lab-secret/+=";
	r.region = (char *)"lab-1";
	r.http = true;
	return r;
}

static struct store *open_store(const char *bucket)
{
	Gantry__Repository r = repository(bucket);
	struct store *s;

	if (store_s3_open_repo(&r, &s, &err) < 0)
		fail_msg("%s", err.text);
	return s;
}

static void put(struct store *s, const char *name, const void *data, size_t len)
{
	if (s->ops->put(s, name, data, len, &err) < 0)
		fail_msg("%s", err.text);
}

static void assert_object(struct store *s, const char *name, const void *data, size_t len)
{
	struct buf b = {0};
	uint64_t size = 1;

	buf_append(&b, "before", 6);
	if (s->ops->get(s, name, len, &b, &err) < 0 || s->ops->exists(s, name, &size, &err) < 0)
		fail_msg("%s", err.text);
	assert_int_equal(size, len);
	assert_int_equal(b.len, 6 + len);
	assert_memory_equal(b.data, "before", 6);
	assert_memory_equal(b.data + 6, data, len);
	buf_free(&b);
}

static void assert_error(int rc, int expected, const char *message)
{
	if (rc != expected || !strstr(err.text, message))
		fail_msg("%d instead of %d, or no '%s' in: %s", rc, expected, message, err.text);
}

static void test_s3_objects_are_written_read_and_deleted(void **state)
{
	struct store *s = open_store("backups/a+b@c=d~/e/");
	uint8_t *chunk = mem_alloc(CHUNK_BYTES);
	struct buf b = {0};
	uint64_t size;

	for (size_t i = 0; i < CHUNK_BYTES; i++)
		chunk[i] = (uint8_t)(i * i >> 8);
	assert_error(s->ops->get(s, "chunks/ab/abcd", CHUNK_BYTES, &b, &err), -ENOENT, "chunks/ab/abcd");
	assert_error(s->ops->exists(s, "chunks/ab/abcd", &size, &err), -ENOENT, "chunks/ab/abcd");
	put(s, "chunks/ab/abcd", chunk, CHUNK_BYTES);
	assert_object(s, "chunks/ab/abcd", chunk, CHUNK_BYTES);
	put(s, "chunks/ab/abcd", "new", 3);
	assert_object(s, "chunks/ab/abcd", "new", 3);
	put(s, "empty", NULL, 0);
	assert_object(s, "empty", "", 0);
	buf_append(&b, "kept", 4);
	assert_error(s->ops->get(s, "chunks/ab/abcd", 2, &b, &err), -EFBIG, "more than 2 bytes");
	assert_int_equal(b.len, 4);
	assert_int_equal(s->ops->remove(s, "chunks/ab/abcd", &err), 0);
	assert_int_equal(s->ops->remove(s, "chunks/ab/abcd", &err), 0);
	assert_int_equal(s->ops->exists(s, "chunks/ab/abcd", &size, &err), -ENOENT);
	s->ops->close(s);
	buf_free(&b);
	free(chunk);
}

static void test_s3_eventually_consistent_listing_is_detected(void **state)
{
	struct store *s = open_store("backups");
	char path[100];

	assert_int_equal(s->ops->list_lag_s, 0);
	s->ops->close(s);
	snprintf(path, sizeof(path), "%s/late", directory);
	assert_int_equal(atomic_file_write(path, "", 0, 0600, &err), 0);
	s = open_store("backups");
	assert_true(s->ops->list_lag_s >= 300);
	s->ops->close(s);
	unlink(path);
}

static int count(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b, const struct err *why)
{
	assert_non_null(b);
	++*(int *)data;
	return 0;
}

static void test_backup_repository_works_on_s3(void **state)
{
	[[gnu::nonstring]] static uint8_t key[32] = "a key of thirty-two bytes, or so", chunk[4096] = "data";
	Gantry__Repository r = repository("backups/cluster-1");
	Gantry__Backup b = GANTRY__BACKUP__INIT;
	uint64_t stored = 0, freed, waiting;
	uint8_t got[sizeof(chunk)];
	struct chunk_name name;
	struct repo *repo;
	int n = 0;

	r.name = (char *)"offsite";
	r.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	b.domain_uuid = (char *)"11111111-2222-4333-8444-555555555555";
	b.time_ms = 1700000000000;
	assert_error(repo_open(&r, false, &repo, &err), -ENOENT, "offsite");
	if (repo_open(&r, true, &repo, &err) < 0 || repo_session_begin(repo, "test", &err) < 0 ||
	    repo_put_chunk(repo, chunk, sizeof(chunk), &name, &stored, &err) < 0 ||
	    repo_publish_backup(repo, &b, &err) < 0 || repo_session_end(repo, &err) < 0 ||
	    repo_list_backups(repo, NULL, count, &n, &err) < 0 ||
	    repo_get_chunk(repo, &name, got, sizeof(got), &err) < 0 || repo_gc(repo, &freed, &waiting, &err) < 0)
		fail_msg("%s", err.text);
	assert_int_equal(n, 1);
	assert_memory_equal(got, chunk, sizeof(chunk));
	assert_int_equal(freed, stored); /* the backup has no disk */
	assert_int_equal(repo_get_chunk(repo, &name, got, sizeof(got), &err), -ENOENT);
	repo_close(repo);
}

#define LISTED 45 /* three pages */

static int add_name(void *data, const char *name, uint64_t size)
{
	bool *seen = data;
	int i = -1;

	if (sscanf(name, "runs/%*[xy]/%d", &i) != 1 || i < 0 || i >= LISTED || seen[i] || size != (uint64_t)i % 3)
		fail_msg("%s with %d bytes", name, (int)size);
	seen[i] = true;
	return 0;
}

static int stop(void *data, const char *name, uint64_t size)
{
	++*(int *)data;
	return -ECANCELED;
}

static void test_s3_objects_are_listed_by_prefix(void **state)
{
	struct store *s = open_store("backups/lists"), *other = open_store("backups");
	bool seen[LISTED] = {false};
	char name[40];
	int calls = 0;

	put(s, "runs-of-others/1", "", 0);
	put(other, "runs/x/1", "", 0);
	for (int i = 0; i < LISTED; i++) {
		snprintf(name, sizeof(name), "runs/%c/%d", i % 2 ? 'x' : 'y', i);
		put(s, name, "ab", (size_t)i % 3);
	}
	assert_int_equal(s->ops->list(s, "runs", add_name, seen, &err), 0);
	for (int i = 0; i < LISTED; i++)
		assert_true(seen[i]);
	assert_int_equal(s->ops->list(s, "runs", stop, &calls, &err), -ECANCELED);
	assert_int_equal(s->ops->list(s, "avoid", stop, &calls, &err), 0);
	assert_int_equal(calls, 1);
	s->ops->close(s);
	other->ops->close(other);
}

static void test_s3_credential_and_bucket_errors_give_hints(void **state)
{
	Gantry__Repository r = repository("backups");
	struct store *s;

	r.secret_key = (char *)"wrong";
	assert_error(store_s3_open_repo(&r, &s, &err), -EACCES, "SignatureDoesNotMatch");
	assert_non_null(strstr(err.text, "check the access key and the secret key"));
	r = repository("backups");
	r.access_key = (char *)"nobody";
	assert_error(store_s3_open_repo(&r, &s, &err), -EACCES, "check the access key and");
	r = repository("backups");
	r.region = (char *)"";
	assert_error(store_s3_open_repo(&r, &s, &err), -EINVAL, "region");
	r = repository("missing");
	assert_error(store_s3_open_repo(&r, &s, &err), -ENXIO, "create the bucket first");
	r = repository("backups");
	r.http = false;
	assert_error(store_s3_open_repo(&r, &s, &err), -EPROTO, "whether the server uses TLS");
	snprintf(url, sizeof(url), "s3://127.0.0.1:%d/backups", tls_port);
	assert_error(store_s3_open_repo(&r, &s, &err), -EPERM, "update-ca-certificates");
	s = open_store("full");
	assert_error(s->ops->put(s, "a", S3_SERVER, strlen(S3_SERVER), &err), 0, "");
	char much[2000] = {0};
	assert_error(s->ops->put(s, "b", much, sizeof(much), &err), -ENOSPC, "quota");
	s->ops->close(s);
}

static double now_s(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

static void *restart_later(void *data)
{
	usleep(300000);
	start_server();
	return NULL;
}

static void test_transient_s3_failures_are_retried(void **state)
{
	struct store *s = open_store("backups/passes");
	pthread_t thread;

	kill(server, SIGUSR1);
	put(s, "busy", "1", 1);
	assert_object(s, "busy", "1", 1);
	kill_server();
	pthread_create(&thread, NULL, restart_later, NULL);
	put(s, "restarted", "1", 1);
	pthread_join(thread, NULL);
	assert_object(s, "restarted", "1", 1);
	s->ops->close(s);
}

static void test_stalled_and_timed_out_s3_requests_are_retried(void **state)
{
	static const char *const faults[] = {"408 Request Timeout", "stall"};
	const struct store_s3_timeouts usual = store_s3_patience;
	_cleanup_free_ char *path = str_printf("%s/fault", directory);

	store_s3_patience.stalled_s = 2;
	store_s3_patience.retry_ms = 2000;
	for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
		struct store *s;

		assert_int_equal(atomic_file_write(path, faults[i], strlen(faults[i]), 0600, &err), 0);
		s = open_store("backups");
		assert_int_equal(access(path, F_OK), -1);
		s->ops->close(s);
	}
	store_s3_patience = usual;
}

static void test_persistent_s3_failures_return_error(void **state)
{
	static const struct store_s3_timeouts little = {.connect_ms = 500, .stalled_s = 1, .retry_ms = 1000};
	const struct store_s3_timeouts usual = store_s3_patience;
	struct store *s = open_store("backups"), *second;
	Gantry__Repository r = repository("backups");
	double begin = now_s();
	char name[40];

	snprintf(name, sizeof(name), "127.0.0.1:%d", port);
	store_s3_patience = little;
	kill(server, SIGSTOP);
	assert_error(s->ops->put(s, "a", "1", 1, &err), -ETIMEDOUT, name);
	store_s3_patience = usual;
	kill(server, SIGCONT);
	put(s, "a", "1", 1);
	kill_server();
	store_s3_patience = little;
	assert_error(s->ops->put(s, "a", "1", 1, &err), -ECONNRESET, name);
	store_s3_patience = usual;
	/* This server may never have existed, so nobody waits for it. */
	assert_error(store_s3_open_repo(&r, &second, &err), -ECONNRESET, name);
	assert_true(now_s() - begin < usual.stalled_s);
	s->ops->close(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_s3_objects_are_written_read_and_deleted),
		cmocka_unit_test(test_s3_objects_are_listed_by_prefix),
		cmocka_unit_test(test_s3_eventually_consistent_listing_is_detected),
		cmocka_unit_test(test_backup_repository_works_on_s3),
		cmocka_unit_test(test_s3_credential_and_bucket_errors_give_hints),
		cmocka_unit_test(test_transient_s3_failures_are_retried),
		cmocka_unit_test(test_stalled_and_timed_out_s3_requests_are_retried),
		cmocka_unit_test(test_persistent_s3_failures_return_error),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
