/* One suite for every kind of pool, the simulator's pool in memory too. That and a directory always; an NFS export
 * where GANTRY_TEST_NFS=nfs://ADDRESS/EXPORT names one (the lab's: nfs://10.79.0.254/pool; the test works in a
 * directory of its own there, made and removed by it). */
#include <errno.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/lease.h"
#include "storage/pool_fs.h"
#include "storage/driver.h"
#include "storage/pool_stream.h"
#include "storage/pool_work.h"
#include "tests/sim/mem_pool.h"
#include "tests/unit/temp_dir.h"

static char directory[64];
static struct err err;

static int make_directory(void **state)
{
	temp_dir_make(directory, sizeof(directory));
	return 0;
}

static int remove_directory(void **state)
{
	temp_dir_remove(directory);
	return 0;
}

static Gantry__Pool dir_pool(void)
{
	Gantry__Pool p = GANTRY__POOL__INIT;

	p.name = (char *)"fast";
	p.target = directory;
	return p;
}

static Gantry__Pool nfs_pool(const char *target)
{
	Gantry__Pool p = GANTRY__POOL__INIT;

	p.name = (char *)"shared";
	p.type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	p.target = (char *)target;
	return p;
}

static char *content_of(struct pool_fs *fs, const char *name, struct buf *b)
{
	b->len = 0;
	assert_int_equal(pool_fs_read(fs, name, 4096, b, &err), 0);
	return (char *)buf_str(b);
}

static void check_files(struct pool_fs *fs)
{
	struct buf b = {0};
	uint64_t size = 0;

	assert_int_equal(pool_fs_create_file(fs, "t/a", "one", 3, &err), 0);
	assert_int_equal(pool_fs_create_file(fs, "t/a", "two", 3, &err), -EEXIST);
	assert_string_equal(content_of(fs, "t/a", &b), "one");
	assert_int_equal(pool_fs_file_exists(fs, "t/a", &size, &err), 0);
	assert_int_equal(size, 3);
	assert_int_equal(pool_fs_overwrite(fs, "t/a", "six", 3, &err), 0);
	assert_string_equal(content_of(fs, "t/a", &b), "six");
	/* In place: what lies behind stays. */
	assert_int_equal(pool_fs_overwrite(fs, "t/a", "fo", 2, &err), 0);
	assert_string_equal(content_of(fs, "t/a", &b), "fox");
	assert_int_equal(pool_fs_overwrite(fs, "t/a", "six", 3, &err), 0);
	assert_int_equal(pool_fs_fsync_file(fs, "t/a", &err), 0);
	assert_int_equal(pool_fs_fsync_file(fs, "t/none", &err), -ENOENT);
	assert_int_equal(pool_fs_create_file(fs, "t/none/a", "one", 3, &err), -ENOENT);
	assert_int_equal(pool_fs_overwrite(fs, "t/none", "six", 3, &err), -ENOENT);
	assert_int_equal(pool_fs_file_exists(fs, "t/none", &size, &err), -ENOENT);
	assert_non_null(strstr(err.text, "'t/none'"));
	assert_non_null(strstr(err.text, pool_fs_pool_name(fs)));
	b.len = 0;
	assert_int_equal(pool_fs_read(fs, "t/none", 10, &b, &err), -ENOENT);
	assert_int_equal(pool_fs_read(fs, "t/a", 2, &b, &err), -EFBIG);
	assert_int_equal(b.len, 0);
	assert_int_equal(pool_fs_read_head(fs, "t/a", 2, &b, &err), 0);
	assert_string_equal(buf_str(&b), "si");
	assert_int_equal(pool_fs_remove_file(fs, "t/a", &err), 0);
	assert_int_equal(pool_fs_remove_file(fs, "t/a", &err), -ENOENT);
	buf_free(&b);
}

/* More than one read and write of NFS, and every byte in its place. */
static void check_large_file(struct pool_fs *fs)
{
	enum { BYTES = 300000 };
	char *data = malloc(BYTES);
	struct buf b = {0};

	for (int i = 0; i < BYTES; i++)
		data[i] = (char)(i * 7 + i / 251);
	assert_int_equal(pool_fs_create_file(fs, "t/large", data, BYTES, &err), 0);
	assert_int_equal(pool_fs_read(fs, "t/large", BYTES, &b, &err), 0);
	assert_int_equal(b.len, BYTES);
	assert_memory_equal(b.data, data, BYTES);
	assert_int_equal(pool_fs_remove_file(fs, "t/large", &err), 0);
	buf_free(&b);
	free(data);
}

/* A file larger than what one call moves, as saved images are: under one name while it is written, under another when
 * it is whole. */
static void check_stream(struct pool_fs *fs)
{
	enum { PART = 300000, PARTS = 5 };
	uint8_t *data = malloc(PART), *got = malloc(PART * PARTS + 1);
	struct pool_stream *s;
	size_t have = 0;
	ssize_t n;

	assert_int_equal(pool_stream_create_file(fs, "t/../x", &s, &err), -EINVAL);
	assert_int_equal(pool_stream_create_file(fs, "t/i.part", &s, &err), 0);
	for (int i = 0; i < PARTS; i++) {
		for (int k = 0; k < PART; k++)
			data[k] = (uint8_t)(k * 7 + k / 251 + i);
		assert_int_equal(pool_stream_write(s, data, PART, &err), 0);
	}
	assert_int_equal(pool_stream_fsync(s, &err), 0);
	pool_stream_close(s);
	assert_int_equal(pool_stream_create_file(fs, "t/i.part", &s, &err), -EEXIST);
	assert_int_equal(pool_fs_rename(fs, "t/i.part", "t/i", &err), 0);
	assert_int_equal(pool_fs_rename(fs, "t/i.part", "t/i", &err), -ENOENT);
	assert_int_equal(pool_stream_open_file(fs, "t/i.part", &s, &err), -ENOENT);
	assert_non_null(strstr(err.text, "'t/i.part'"));
	assert_int_equal(pool_stream_open_file(fs, "t/i", &s, &err), 0);
	while ((n = pool_stream_read(s, got + have, PART * PARTS + 1 - have, &err)) > 0)
		have += (size_t)n;
	assert_int_equal(n, 0);
	assert_int_equal(have, PART * PARTS);
	for (size_t i = 0; i < have; i++)
		if (got[i] != (uint8_t)(i % PART * 7 + i % PART / 251 + i / PART))
			fail_msg("byte %zu is not what was written", i);
	pool_stream_close(s);
	assert_int_equal(pool_fs_remove_file(fs, "t/i", &err), 0);
	free(data);
	free(got);
}

static void check_directories(struct pool_fs *fs)
{
	char name[32], **names;
	bool seen[120] = {0};
	size_t n;

	assert_int_equal(pool_fs_mkdir(fs, "t/d", &err), 0);
	assert_int_equal(pool_fs_mkdir(fs, "t/d", &err), -EEXIST);
	assert_int_equal(pool_fs_list(fs, "t/none", &names, &n, &err), -ENOENT);
	for (int i = 0; i < 120; i++) {
		snprintf(name, sizeof(name), "t/d/f%d", i);
		assert_int_equal(pool_fs_create_file(fs, name, "", 0, &err), 0);
	}
	assert_int_equal(pool_fs_list(fs, "t/d", &names, &n, &err), 0);
	assert_int_equal(n, 120);
	for (size_t i = 0; i < n; i++) {
		int k = atoi(names[i] + 1);

		assert_true(names[i][0] == 'f' && k >= 0 && k < 120 && !seen[k]);
		seen[k] = true;
	}
	pool_fs_free_list(names, n);
	assert_int_equal(pool_fs_rmdir(fs, "t/d", &err), -ENOTEMPTY);
	for (int i = 0; i < 120; i++) {
		snprintf(name, sizeof(name), "t/d/f%d", i);
		assert_int_equal(pool_fs_remove_file(fs, name, &err), 0);
	}
	assert_int_equal(pool_fs_list(fs, "t/d", &names, &n, &err), 0);
	assert_int_equal(n, 0);
	pool_fs_free_list(names, n);
	assert_int_equal(pool_fs_rmdir(fs, "t/d", &err), 0);
	assert_int_equal(pool_fs_rmdir(fs, "t/d", &err), -ENOENT);
}

/* What one host makes the other sees at once: the lease stands on it. */
static void check_two_hosts(struct pool_fs *a, struct pool_fs *b)
{
	struct buf content = {0};
	char **names;
	size_t n;

	for (int i = 0; i < 20; i++) {
		assert_int_equal(pool_fs_create_file(a, "t/x", "1", 1, &err), 0);
		assert_int_equal(pool_fs_list(b, "t", &names, &n, &err), 0);
		assert_int_equal(n, 1);
		pool_fs_free_list(names, n);
		assert_int_equal(pool_fs_create_file(b, "t/x", "2", 1, &err), -EEXIST);
		assert_int_equal(pool_fs_overwrite(b, "t/x", "3", 1, &err), 0);
		assert_string_equal(content_of(a, "t/x", &content), "3");
		assert_int_equal(pool_fs_remove_file(b, "t/x", &err), 0);
		assert_int_equal(pool_fs_list(a, "t", &names, &n, &err), 0);
		assert_int_equal(n, 0);
		pool_fs_free_list(names, n);
	}
	buf_free(&content);
}

static double ms_since(const struct timespec *t)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)(now.tv_sec - t->tv_sec) * 1e3 + (double)(now.tv_nsec - t->tv_nsec) / 1e6;
}

/* A migration's leases, as its downtime sees them. The figures are printed, for docs/internals/storage.md. */
static void check_lease(struct pool_fs *a, struct pool_fs *b)
{
	struct lease_id id = {
		.volume = "t-disk", .host = "hostA", .domain_uuid = "d-1", .domain_name = "web1", .generation = 1};
	struct timespec t;
	double handed, taken;

	assert_int_equal(lease_acquire_on_volume(a, &id, NULL, &err), 0);
	assert_int_equal(lease_renew_on_volume(a, &id, &err), 0);
	clock_gettime(CLOCK_MONOTONIC, &t);
	assert_int_equal(lease_hand_over_volume(a, &id, "hostB", 2, &err), 0);
	handed = ms_since(&t);
	id.host = "hostC";
	id.generation = 2;
	assert_int_equal(lease_acquire_on_volume(b, &id, NULL, &err), -EBUSY);
	id.host = "hostB";
	clock_gettime(CLOCK_MONOTONIC, &t);
	assert_int_equal(lease_acquire_on_volume(b, &id, NULL, &err), 0);
	taken = ms_since(&t);
	print_message("%s: lease handed over in %.1f ms, taken in %.1f ms\n", pool_fs_pool_name(a), handed, taken);
	assert_int_equal(lease_remove_all_of_volume(a, "t-disk", NULL, &err), -EBUSY);
	assert_int_equal(lease_release_on_volume(b, &id, &err), 0);
	assert_int_equal(lease_remove_all_of_volume(a, "t-disk", NULL, &err), 0);
}

/* What is in it stays. */
static void check_length(struct pool_fs *fs)
{
	struct buf got = {0};
	uint64_t size = 0;

	assert_int_equal(pool_fs_create_file(fs, "t/long", "abc", 3, &err), 0);
	if (fs->ops->extend)
		assert_int_equal(fs->ops->extend(fs, "t/long", 1u << 20, &err), 0);
	assert_int_equal(pool_fs_file_exists(fs, "t/long", &size, &err), 0);
	assert_int_equal(size, fs->ops->extend ? 1u << 20 : 3);
	assert_int_equal(pool_fs_read_head(fs, "t/long", 3, &got, &err), 0);
	assert_memory_equal(got.data, "abc", 3);
	buf_free(&got);
	assert_int_equal(pool_fs_remove_file(fs, "t/long", &err), 0);
}

/* Whoever wrote a file may have it open still. */
static void check_removed_by_another(struct pool_fs *a, struct pool_fs *b)
{
	struct buf got = {0};

	for (int i = 0; i < 2; i++) {
		assert_int_equal(pool_fs_create_file(a, "t/gone", "one", 3, &err), 0);
		assert_int_equal(pool_fs_overwrite(a, "t/gone", "two", 3, &err), 0);
		assert_int_equal(pool_fs_overwrite(b, "t/gone", "six", 3, &err), 0);
		assert_string_equal(content_of(a, "t/gone", &got), "six");
		assert_int_equal(pool_fs_remove_file(b, "t/gone", &err), 0);
		assert_int_equal(i ? pool_fs_overwrite(a, "t/gone", "ten", 3, &err)
				   : pool_fs_read(a, "t/gone", 3, &got, &err),
				 -ENOENT);
	}
	buf_free(&got);
}

/* As one host and another see it. Closes both. */
static void check_all(struct pool_fs *a, struct pool_fs *b)
{
	static const char *const bad[] = {"", "/x", "..", "a/../b", "a//b", "a/", "./a", "../x"};
	uint64_t total = 0, available = 0;

	assert_int_equal(pool_fs_mkdir(a, "t", &err), 0);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_int_equal(pool_fs_create_file(a, bad[i], "x", 1, &err), -EINVAL);
	check_files(a);
	check_length(a);
	check_large_file(a);
	if (a->ops->stream_open)
		check_stream(a);
	check_directories(a);
	check_two_hosts(a, b);
	check_removed_by_another(a, b);
	check_lease(a, b);
	assert_int_equal(pool_fs_get_space(a, &total, &available, &err), 0);
	assert_true(total > 0 && available > 0 && available <= total);
	assert_int_equal(pool_fs_rmdir(a, "t", &err), 0);
	pool_fs_close(a);
	pool_fs_close(b);
}

static struct pool_fs *opened(const Gantry__Pool *pool)
{
	struct pool_fs *fs = NULL;

	if (pool_fs_open(pool, &fs, &err) < 0)
		fail_msg("%s", err.text);
	return fs;
}

static void test_directory_pool_supports_all_file_operations(void **state)
{
	Gantry__Pool pool = dir_pool();

	check_all(opened(&pool), opened(&pool));
}

static struct pool_fs *opened_in_helper(unsigned timeout_s)
{
	Gantry__Pool pool = dir_pool();
	struct pool_fs *fs;

	assert_int_equal(dir_process__open_pool(&pool, timeout_s, &fs, &err), 0);
	fs->driver = pool_driver(&pool);
	fs->pool_name = str_dup(pool.name);
	return fs;
}

static void test_helper_process_supports_all_file_operations(void **state)
{
	check_all(opened_in_helper(60), opened_in_helper(60));
}

static unsigned forks;

static void count_fork(void)
{
	forks++;
}

/* A copy would wait for ever for a lock that another thread held during fork(). */
static void test_helper_process_is_not_a_copy_of_the_caller(void **state)
{
	assert_int_equal(pthread_atfork(count_fork, NULL, NULL), 0);
	pool_fs_close(opened_in_helper(60));
	assert_int_equal(forks, 0);
}

/* Opening a FIFO blocks as a file on a dead mount does. */
static void test_hung_directory_times_out(void **state)
{
	struct pool_fs *fs = opened_in_helper(3);
	struct buf b = {0};
	char path[100];

	snprintf(path, sizeof(path), "%s/hangs", directory);
	assert_int_equal(mkfifo(path, 0600), 0);
	assert_int_equal(pool_fs_read(fs, "hangs", 1, &b, &err), -ETIMEDOUT);
	assert_int_equal(pool_fs_file_exists(fs, "hangs", NULL, &err), -ETIMEDOUT);
	pool_fs_close(fs);
}

static uv_sem_t server_reply;
static size_t work_done;

static void wait_for_server(uv_work_t *work)
{
	uv_sem_wait(&server_reply);
}

static void do_nothing(uv_work_t *work)
{
}

static void count_work(uv_work_t *work, int status)
{
	work_done++;
}

static void test_hung_pool_leaves_threads_for_other_work(void **state)
{
	uv_work_t hung[5 * POOL_WORK_THREADS], other_pool, no_pool;
	uv_loop_t loop;

	uv_loop_init(&loop);
	uv_sem_init(&server_reply, 0);
	for (size_t i = 0; i < ARRAY_SIZE(hung); i++)
		pool_work_queue(&loop, "hung", &hung[i], wait_for_server, count_work);
	pool_work_queue(&loop, "other", &other_pool, do_nothing, count_work);
	uv_queue_work(&loop, &no_pool, do_nothing, count_work);
	while (work_done < 2)
		uv_run(&loop, UV_RUN_ONCE);
	for (size_t i = 0; i < ARRAY_SIZE(hung); i++)
		uv_sem_post(&server_reply);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(work_done, 2 + ARRAY_SIZE(hung));
	assert_int_equal(uv_loop_close(&loop), 0);
}

static struct pool_fs *in_memory(struct mem_files *files)
{
	struct mem_pool *p = mem_alloc(sizeof(*p));

	mem_pool_init(p, str_dup("memory"), files);
	return &p->fs;
}

static void test_in_memory_pool_supports_all_file_operations(void **state)
{
	struct mem_files files = {0};

	check_all(in_memory(&files), in_memory(&files));
	mem_files_clear(&files);
}

static void test_nfs_pool_supports_all_file_operations(void **state)
{
	const char *target = getenv("GANTRY_TEST_NFS");
	Gantry__Pool pool = nfs_pool(target);

	if (!target) {
		print_message("GANTRY_TEST_NFS names no export\n");
		skip();
	}
	check_all(opened(&pool), opened(&pool));
}

/* GANTRY_TEST_NFS_RESTART=SECONDS: somebody else stops and starts the server meanwhile (docs/internals/storage.md). */
static void test_nfs_server_restart_only_delays_io(void **state)
{
	const char *target = getenv("GANTRY_TEST_NFS"), *seconds = getenv("GANTRY_TEST_NFS_RESTART");
	Gantry__Pool pool = nfs_pool(target);
	struct pool_fs *fs;
	struct timespec begin, one;
	double longest = 0;

	if (!target || !seconds)
		skip();
	assert_int_equal(pool_fs_open(&pool, &fs, &err), 0);
	clock_gettime(CLOCK_MONOTONIC, &begin);
	pool_fs_remove_file(fs, "r", NULL); /* of a run that failed */
	assert_int_equal(pool_fs_create_file(fs, "r", "0", 1, &err), 0);
	while (ms_since(&begin) < atof(seconds) * 1e3) {
		clock_gettime(CLOCK_MONOTONIC, &one);
		if (pool_fs_overwrite(fs, "r", "1", 1, &err) < 0)
			fail_msg("after %.0f ms: %s", ms_since(&begin), err.text);
		longest = ms_since(&one) > longest ? ms_since(&one) : longest;
		usleep(20000);
	}
	print_message("the longest write took %.0f ms\n", longest);
	assert_int_equal(pool_fs_remove_file(fs, "r", &err), 0);
	pool_fs_close(fs);
}

static void loopback_up(void)
{
	struct ifreq lo = {.ifr_name = "lo", .ifr_flags = IFF_UP};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	assert_int_equal(ioctl(fd, SIOCSIFFLAGS, &lo), 0);
	close(fd);
}

/* A server that takes the connection and says nothing, and one that is not there at all. */
static void test_dead_nfs_server_times_out(void **state)
{
	struct sockaddr_in at = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK), .sin_port = htons(111)};
	Gantry__Pool pool = nfs_pool("nfs://127.0.0.1/pool");
	struct pool_fs *fs = NULL;
	struct timespec begin;
	int mute;

	/* In a network of its own no portmapper of this machine can answer. */
	if (unshare(CLONE_NEWNET) < 0)
		skip();
	loopback_up();
	mute = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(mute, (struct sockaddr *)&at, sizeof(at)), 0);
	assert_int_equal(listen(mute, 8), 0);
	for (int there = 1; there >= 0; there--) {
		clock_gettime(CLOCK_MONOTONIC, &begin);
		assert_int_equal(pool_fs_open(&pool, &fs, &err), -ETIMEDOUT);
		assert_true(ms_since(&begin) < 11500);
		assert_non_null(strstr(err.text, "127.0.0.1"));
		assert_null(fs);
		if (there)
			close(mute);
	}
}

static void test_pool_open_rejects_invalid_targets(void **state)
{
	static const char *const bad[] = {
		"", "nfs://", "nfs://host", "nfs://host/", "nfs:///pool", "http://host/pool", "nfs://host/p?uid=0"};
	Gantry__Pool pool = dir_pool();
	struct pool_fs *fs = NULL;

	pool.target = (char *)"relative/path";
	assert_int_equal(pool_fs_open(&pool, &fs, &err), -EINVAL);
	pool.target = (char *)"/no/such/directory";
	assert_int_equal(pool_fs_open(&pool, &fs, &err), -ENOENT);
	assert_non_null(strstr(err.text, "pool 'fast'"));
	assert_non_null(strstr(err.text, "/no/such/directory"));
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		pool = nfs_pool(bad[i]);
		assert_int_equal(pool_fs_open(&pool, &fs, &err), -EINVAL);
	}
}

static void test_symlink_out_of_pool_is_not_followed(void **state)
{
	Gantry__Pool pool = dir_pool();
	struct pool_fs *fs;
	struct buf b = {0};
	char link[100];

	assert_int_equal(pool_fs_open(&pool, &fs, &err), 0);
	snprintf(link, sizeof(link), "%s/out", directory);
	assert_int_equal(symlink("/etc", link), 0);
	assert_true(pool_fs_read(fs, "out/passwd", 4096, &b, &err) < 0);
	assert_true(pool_fs_create_file(fs, "out/gantry-was-here", "x", 1, &err) < 0);
	assert_int_equal(access("/etc/gantry-was-here", F_OK), -1);
	assert_int_equal(unlink(link), 0);
	pool_fs_close(fs);
}

static void test_replaced_pool_directory_is_detected(void **state)
{
	Gantry__Pool pool = dir_pool();
	struct pool_fs *fs;
	uint64_t total, available;
	char other[100];

	assert_int_equal(pool_fs_open(&pool, &fs, &err), 0);
	snprintf(other, sizeof(other), "%s.old", directory);
	assert_int_equal(rename(directory, other), 0);
	assert_int_equal(mkdir(directory, 0755), 0);
	assert_int_equal(pool_fs_get_space(fs, &total, &available, &err), -ENXIO);
	assert_int_equal(rmdir(other), 0);
	pool_fs_close(fs);
}

#define WITH_DIRECTORY(f) cmocka_unit_test_setup_teardown(f, make_directory, remove_directory)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_DIRECTORY(test_directory_pool_supports_all_file_operations),
		WITH_DIRECTORY(test_helper_process_supports_all_file_operations),
		WITH_DIRECTORY(test_helper_process_is_not_a_copy_of_the_caller),
		WITH_DIRECTORY(test_hung_directory_times_out),
		cmocka_unit_test(test_hung_pool_leaves_threads_for_other_work),
		cmocka_unit_test(test_in_memory_pool_supports_all_file_operations),
		cmocka_unit_test(test_nfs_pool_supports_all_file_operations),
		cmocka_unit_test(test_nfs_server_restart_only_delays_io),
		WITH_DIRECTORY(test_pool_open_rejects_invalid_targets),
		WITH_DIRECTORY(test_symlink_out_of_pool_is_not_followed),
		WITH_DIRECTORY(test_replaced_pool_directory_is_detected),
		cmocka_unit_test(test_dead_nfs_server_times_out), /* last: it leaves the network namespace */
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
