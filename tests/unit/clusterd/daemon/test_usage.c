/* The usage history: its file, how two hosts complete each other's, what users see, and a disk that fails. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/view/usage_view.h"
#include "clusterd/daemon/usage/usage_store.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define DAY 86400
#define T0 (20000ull * DAY)

static struct err err;

static struct usage_db *new_db(void)
{
	struct usage_db *db;

	assert_int_equal(usage_db_open(":memory:", &db, &err), 0);
	return db;
}

static int add(struct usage_db *db, uint64_t object, uint64_t time_s, uint64_t ms, uint64_t cpu_ms, struct err *e)
{
	struct usage_reading before = {.at_ms = 1}, now = {.at_ms = 1 + ms, .value[USAGE_CPU_MS] = cpu_ms};
	struct usage used = usage_counters_delta(&before, &now);
	Gantry__UsageSample *sample = usage_sample_new(object, time_s, &used);
	int rc = usage_db_add(db, &sample, 1, e);

	gantry__usage_sample__free_unpacked(sample, NULL);
	return rc;
}

/* Adds a sample of half a CPU for each step. */
static void run(struct usage_db *db, uint64_t object, uint64_t from_s, uint64_t to_s)
{
	for (uint64_t time_s = from_s; time_s < to_s; time_s += USAGE_STEP_S)
		assert_int_equal(add(db, object, time_s, 10000, 5000, &err), 0);
}

/* Compares one list of a history as users get it with JSON, from its end. */
static void expect(struct usage_db *db, uint64_t object, uint64_t last_s, uint64_t now_s, const char *key,
		   const char *end)
{
	Gantry__CtlUsage *reply = PB_NEW(Gantry__CtlUsage, gantry__ctl_usage__init);

	assert_int_equal(usage_db_history(db, object, last_s, now_s, reply, &err), 0);
	json_t *json = usage_view_history_json(reply);
	_cleanup_free_ char *text = json_dumps(json_object_get(json, key), JSON_COMPACT | JSON_REAL_PRECISION(15));

	assert_true(strlen(text) >= strlen(end));
	assert_string_equal(text + strlen(text) - strlen(end), end);
	json_decref(json);
	gantry__ctl_usage__free_unpacked(reply, NULL);
}

static uint64_t measured_s(struct usage_db *db, uint64_t object, uint64_t last_s, uint64_t now_s)
{
	Gantry__CtlUsage *reply = PB_NEW(Gantry__CtlUsage, gantry__ctl_usage__init);
	uint64_t ms;

	PB_APPEND(reply, samples, usage_sample_new(object, 0, &(struct usage){0}));
	assert_int_equal(usage_db_totals(db, last_s, now_s, reply, &err), 0);
	ms = reply->samples[0]->sums[USAGE_MEASURED_MS];
	gantry__ctl_usage__free_unpacked(reply, NULL);
	return ms / 1000;
}

static void test_usage_samples_merge_across_migration_and_gaps_stay_empty(void **state)
{
	struct usage_db *db = new_db();

	add(db, 1, T0, 10000, 1000, &err);
	add(db, 1, T0 + 10, 4000, 4000, &err);
	add(db, 1, T0 + 10, 6000, 0, &err);
	add(db, 1, T0 + 30, 10000, 25, &err);
	run(db, 2, T0, T0 + 40);
	expect(db, 1, 45, T0 + 45, "cpu_percent", "[10,40,null,0.25]");
	expect(db, 1, 45, T0 + 45, "cpu_peak_percent", "[10,100,null,0.3]");
	expect(db, 1, 45, T0 + 45, "disk_read_latency_ms", "[null,null,null,null]");
	expect(db, 1, 45, T0 + 45, "disk_reads_per_s", "[0,0,null,0]");
	for (size_t i = 1; i < USAGE_TIERS; i++) {
		expect(db, 1, usage_tiers[i].kept_s, T0 + 45, "cpu_percent", "null,16.75]");
		expect(db, 1, usage_tiers[i].kept_s, T0 + 45, "cpu_peak_percent", "null,100]");
		expect(db, 1, usage_tiers[i].kept_s, T0 + 45, "measured_s", "null,30]");
	}
	usage_db_close(db);
}

static void test_resource_usage_metrics_are_computed_from_counter_deltas(void **state)
{
	struct usage_reading before = {.at_ms = 1000, .value[USAGE_SENT_BYTES] = 1 << 30};
	struct usage_reading now = {11000, {0, 2, 3, 1, 500, 40, 50, 60, 70, 80, 90, 20000, 45000}};
	static const char *const figures[] = {"[10]", "[2]", "[5]", "[5]",    "[3145728]", "[1048576]", "[6]",
					      "[7]",  "[8]", "[9]", "[0.25]", "[0.5]",	   "[4]",	"[0]"};
	struct usage used = usage_counters_delta(&before, &now);
	Gantry__UsageSample *sample = usage_sample_new(1, T0, &used);
	struct usage_db *db = new_db();

	assert_int_equal(usage_db_add(db, &sample, 1, &err), 0);
	for (size_t i = 0; usage_figures[i].key; i++)
		expect(db, 1, 15, T0 + 15, usage_figures[i].key, figures[i]);
	gantry__usage_sample__free_unpacked(sample, NULL);
	usage_db_close(db);
}

static void test_usage_totals_count_each_second_once(void **state)
{
	struct usage_db *db = new_db();
	uint64_t now_s = T0 + 3600 + 130;

	run(db, 5, T0 - 7200, now_s);
	run(db, 3, T0, T0 + 50);
	assert_int_equal(measured_s(db, 5, 3600, now_s), 3600);
	assert_int_equal(measured_s(db, 5, 2 * 3600 + 10, now_s), 2 * 3600 + 10);
	assert_int_equal(measured_s(db, 5, USAGE_KEPT_S, now_s), 3 * 3600 + 130);
	assert_int_equal(measured_s(db, 3, DAY, now_s), 50);
	assert_int_equal(measured_s(db, 4, DAY, now_s), 0);
	usage_db_close(db);
}

static void test_old_usage_samples_expire_but_not_on_clock_jump(void **state)
{
	struct usage_db *db = new_db();

	run(db, 1, T0, T0 + 3700);
	assert_int_equal(usage_db_expire_and_commit(db, T0 + 3700, &err), 0);
	expect(db, 1, 30, T0 + 120, "cpu_percent", "[null,50]");
	assert_int_equal(usage_db_expire_and_commit(db, T0 + 4000 * DAY, &err), 0);
	expect(db, 1, 30, T0 + 120, "cpu_percent", "[null,50]");
	assert_int_equal(measured_s(db, 1, DAY, T0 + 3700), 3700);
	usage_db_close(db);
}

/* Returns the number of samples that were copied, and in *most that of the largest answer. */
static size_t pull(struct usage_db *to, struct usage_db *from, size_t *most)
{
	size_t copied = 0;

	for (size_t i = 0; i < USAGE_TIERS; i++) {
		for (uint64_t last_s = T0 + DAY; last_s != 0;) {
			Gantry__CtlUsagePull *request = PB_NEW(Gantry__CtlUsagePull, gantry__ctl_usage_pull__init);
			Gantry__CtlUsagePulled *got = PB_NEW(Gantry__CtlUsagePulled, gantry__ctl_usage_pulled__init);

			request->step_s = usage_tiers[i].step_s;
			request->last_s = last_s;
			assert_int_equal(usage_db_list_interval_digests(to, request, &err), 0);
			assert_int_equal(usage_db_get_differing_samples(from, request, got, &err), 0);
			assert_int_equal(usage_db_merge(to, request->step_s, got->samples, got->n_samples, &err), 0);
			copied += got->n_samples;
			*most = got->n_samples > *most ? got->n_samples : *most;
			last_s = got->last_s;
			gantry__ctl_usage_pull__free_unpacked(request, NULL);
			gantry__ctl_usage_pulled__free_unpacked(got, NULL);
		}
	}
	return copied;
}

/* Both know the first ten minutes. Then each hears only of its own domain. */
static void test_usage_history_merges_after_partition(void **state)
{
	struct usage_db *hosts[] = {new_db(), new_db()};
	size_t most = 0;

	for (size_t i = 0; i < 2; i++) {
		run(hosts[i], 1, T0, T0 + 600);
		run(hosts[i], 2, T0, T0 + 600);
	}
	assert_int_equal(pull(hosts[0], hosts[1], &most), 0);
	for (size_t i = 0; i < 2; i++)
		run(hosts[i], 1 + i, T0 + 600, T0 + 900);
	assert_int_not_equal(pull(hosts[0], hosts[1], &most), 0);
	assert_int_not_equal(pull(hosts[1], hosts[0], &most), 0);
	assert_int_equal(pull(hosts[0], hosts[1], &most) + pull(hosts[1], hosts[0], &most), 0);
	for (size_t i = 0; i < 4; i++) {
		expect(hosts[i / 2], 1 + i % 2, 60, T0 + 910, "measured_s", "[10,10,10,10,10]");
		expect(hosts[i / 2], 1 + i % 2, USAGE_KEPT_S, T0 + 910, "measured_s", "null,900]");
	}
	usage_db_close(hosts[0]);
	usage_db_close(hosts[1]);
}

static void test_new_host_fetches_usage_history_in_pages(void **state)
{
	struct usage_db *old = new_db(), *joined = new_db();
	size_t most = 0;

	for (uint64_t object = 1; object <= 20; object++)
		run(old, object, T0, T0 + 1200);
	assert_int_equal(pull(joined, old, &most), 20 * (120 + 10 + 2 + 1 + 1));
	assert_in_range(most, LIMIT_USAGE_MESSAGE, LIMIT_USAGE_MESSAGE + 20);
	assert_int_equal(pull(joined, old, &most), 0);
	usage_db_close(old);
	usage_db_close(joined);
}

static void test_reused_uuid_does_not_inherit_usage_history(void **state)
{
	assert_int_not_equal(usage_series_id_of_domain("u", 1), usage_series_id_of_domain("u", 2));
	assert_int_not_equal(usage_series_id_of_host("one", "hostA"), usage_series_id_of_host("other", "hostA"));
}

/* ---- the store */

struct disk {
	char directory[32], *path, *aside;
	struct usage_store *store;
	uint64_t time_s, measured_s;
	int rc;
};

static int add_job(void *data, struct usage_db *db, uint64_t now_s, struct err *e)
{
	int rc = 0;

	for (uint64_t object = 1; rc == 0 && object <= 200; object++)
		rc = add(db, object, ((struct disk *)data)->time_s, 10000, 1, e);
	return rc;
}

static int read_job(void *data, struct usage_db *db, uint64_t now_s, struct err *e)
{
	((struct disk *)data)->measured_s = measured_s(db, 1, DAY, now_s);
	return 0;
}

static void on_done(void *data, int rc, const struct err *e)
{
	((struct disk *)data)->rc = rc;
}

static int job(struct disk *d, enum usage_job_kind kind)
{
	assert_true(usage_store_queue_job(
		d->store, &(struct usage_job){kind, kind == USAGE_JOB_READ ? read_job : add_job, on_done, d}));
	uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	return d->rc;
}

static uint64_t stored_s(struct disk *d)
{
	assert_int_equal(job(d, USAGE_JOB_READ), 0);
	return d->measured_s;
}

static void on_closed(void *data)
{
	usage_store_free(TAKE_PTR(((struct disk *)data)->store));
}

static void stop(struct disk *d)
{
	usage_store_close(d->store, on_closed, d);
	uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	assert_null(d->store);
}

static void start(struct disk *d, uint64_t free_bytes)
{
	d->store = usage_store_new(uv_default_loop(), d->path, free_bytes);
}

static int set_up(void **state)
{
	struct disk *d = *state = mem_alloc(sizeof(*d));

	assert_non_null(mkdtemp(strcpy(d->directory, "/tmp/test_usage.XXXXXX")));
	d->path = str_printf("%s/usage.db", d->directory);
	d->aside = str_printf("%s.damaged", d->path);
	d->time_s = (uint64_t)time(NULL) - 60;
	start(d, 0);
	return job(d, USAGE_JOB_ADD);
}

static int tear_down(void **state)
{
	struct disk *d = *state;

	stop(d);
	unlink(d->path);
	unlink(d->aside);
	assert_int_equal(rmdir(d->directory), 0);
	free(d->path);
	free(d->aside);
	free(d);
	return 0;
}

static void test_usage_history_persists_and_is_root_only(void **state)
{
	struct disk *d = *state;
	struct stat st;

	stop(d);
	start(d, 0);
	assert_int_equal(stored_s(d), 10);
	assert_int_equal(stat(d->path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
}

static void test_corrupt_usage_database_is_recreated(void **state)
{
	struct disk *d = *state;
	char garbage[4096];

	memset(garbage, 'x', sizeof(garbage));
	/* The header, and the first page of a table. */
	for (off_t page = 0; page < 2; page++) {
		stop(d);
		int fd = open(d->path, O_WRONLY);

		assert_int_equal(pwrite(fd, garbage, sizeof(garbage), page * 4096), sizeof(garbage));
		close(fd);
		start(d, 0);
		assert_int_equal(job(d, USAGE_JOB_ADD), -EBADMSG);
		assert_non_null(strstr(usage_store_error(d->store), d->aside));
		assert_int_equal(usage_store_data_loss_count(d->store), 1);
		assert_int_equal(job(d, USAGE_JOB_ADD), 0);
		assert_string_equal(usage_store_error(d->store), "");
		assert_int_equal(stored_s(d), 10);
	}
}

static void test_usage_history_leaves_last_disk_space_to_cluster_log(void **state)
{
	struct disk *d = *state;

	stop(d);
	start(d, UINT64_MAX);
	assert_int_equal(job(d, USAGE_JOB_ADD), -ENOSPC);
	assert_int_equal(stored_s(d), 10);
	assert_non_null(strstr(usage_store_error(d->store), "free some space"));
	assert_int_equal(usage_store_data_loss_count(d->store), 1);
}

static void test_usage_recording_resumes_after_write_error(void **state)
{
	struct disk *d = *state;
	struct rlimit before;
	int rc;

	stop(d);
	start(d, 0);
	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &before);
	setrlimit(RLIMIT_FSIZE, &(struct rlimit){8192, before.rlim_max});
	rc = job(d, USAGE_JOB_MERGE);
	setrlimit(RLIMIT_FSIZE, &before);
	assert_int_equal(rc, -EIO);
	assert_int_equal(job(d, USAGE_JOB_MERGE), 0);
	assert_int_equal(stored_s(d), 20);
}

static void test_usage_queries_are_limited_and_do_not_block_samples(void **state)
{
	struct disk *d = *state;
	const struct usage_job query = {USAGE_JOB_READ, read_job, on_done, d};

	for (size_t i = 0; i < LIMIT_USAGE_QUERIES; i++)
		assert_true(usage_store_queue_job(d->store, &query));
	assert_false(usage_store_queue_job(d->store, &query));
	assert_int_equal(job(d, USAGE_JOB_ADD), 0);
	assert_int_equal(stored_s(d), 20);
}

int main(void)
{
#define ON_DISK(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_usage_samples_merge_across_migration_and_gaps_stay_empty),
		cmocka_unit_test(test_resource_usage_metrics_are_computed_from_counter_deltas),
		cmocka_unit_test(test_usage_totals_count_each_second_once),
		cmocka_unit_test(test_old_usage_samples_expire_but_not_on_clock_jump),
		cmocka_unit_test(test_usage_history_merges_after_partition),
		cmocka_unit_test(test_new_host_fetches_usage_history_in_pages),
		cmocka_unit_test(test_reused_uuid_does_not_inherit_usage_history),
		ON_DISK(test_usage_history_persists_and_is_root_only),
		ON_DISK(test_corrupt_usage_database_is_recreated),
		ON_DISK(test_usage_history_leaves_last_disk_space_to_cluster_log),
		ON_DISK(test_usage_recording_resumes_after_write_error),
		ON_DISK(test_usage_queries_are_limited_and_do_not_block_samples),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
