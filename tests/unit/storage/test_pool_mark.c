/* The marks of shared pools: an empty mount point is not the pool, and two clusters detect each other. */
#include <dirent.h>

#include "storage/pool_fs.h"
#include "tests/unit/storage_async_fixture.h"

struct outcome {
	bool ok;
	char reason[500], mark[200], cluster[60];
	unsigned calls;
};

static void on_outcome(void *data, const Gantry__PoolReport *report)
{
	struct outcome *s = data;

	s->calls++;
	s->ok = report->ok;
	snprintf(s->reason, sizeof(s->reason), "%s", report->reason);
	snprintf(s->mark, sizeof(s->mark), "%s", report->mark);
	if (report->facts && report->facts->n_clusters)
		snprintf(s->cluster, sizeof(s->cluster), "%s", report->facts->clusters[0]);
}

static void wait_outcome(const struct outcome *s)
{
	for (unsigned turns = 0; s->calls == 0 && turns < 20000; turns++) {
		uv_run(&loop, UV_RUN_NOWAIT);
		usleep(1000);
	}
	assert_int_equal(s->calls, 1);
}

/* The host is one of this cluster, which has this volume in the pool. */
static void join(struct storage *host, const char *uuid, const char *cluster, const char *volume)
{
	Gantry__AgentGoals *goals = PB_NEW(Gantry__AgentGoals, gantry__agent_goals__init);

	pb_set_string(&goals->cluster_uuid, uuid);
	pb_set_string(&goals->cluster_name, cluster);
	if (volume)
		PB_APPEND(goals, known_volumes,
			  volume_new("one", volume, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20));
	storage_set_cluster_info(host, goals);
	gantry__agent_goals__free_unpacked(goals, NULL);
}

static struct outcome try_pool(struct storage *host, const char *share_with)
{
	Gantry__PoolCheck check = GANTRY__POOL_CHECK__INIT;
	struct outcome s = {0};

	check.pool = pools[0];
	check.share_with = (char *)share_with;
	storage_pool_probe(host, &check, on_outcome, &s);
	wait_outcome(&s);
	return s;
}

static int make_volume(struct storage *host, const char *name)
{
	Gantry__Volume *v = volume_new("one", name, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 8 << 20);
	struct reply a = {0};
	int rc = storage_volume_run_op(host, volume_create, v, on_reply, &a, &err);

	rc = rc < 0 ? rc : wait_reply(&a, 60);
	err = a.err;
	gantry__volume__free_unpacked(v, NULL);
	return rc;
}

static int setup_shared(void **state)
{
	setup(state);
	pools[0]->shared = true;
	return 0;
}

static void add_pool(const char *mark)
{
	pb_set_string(&pools[0]->mark, mark);
	storage_set_pools(host_a, pools, 2);
	storage_set_pools(host_b, pools, 2);
}

static unsigned names_in(const char *path)
{
	DIR *dir = opendir(path);
	unsigned n = 0;

	for (const struct dirent *e = readdir(dir); e; e = readdir(dir))
		n += e->d_name[0] != '.' || e->d_name[1] == 'g';
	closedir(dir);
	return n;
}

static void test_empty_mount_point_is_not_mistaken_for_pool(void **state)
{
	char aside[100];
	struct pool_fs *fs = NULL;
	struct outcome s;

	join(host_a, "uuid-1", "lab", NULL);
	s = try_pool(host_a, "");
	assert_true(s.ok);
	assert_string_equal(s.mark, "uuid-1/one");
	add_pool(s.mark);
	assert_int_equal(make_volume(host_a, "web1"), 0);
	/* Its mount is gone. */
	snprintf(aside, sizeof(aside), "%s.aside", pools[0]->target);
	assert_int_equal(rename(pools[0]->target, aside), 0);
	assert_int_equal(mkdir(pools[0]->target, 0755), 0);
	assert_int_equal(pool_fs_open(pools[0], &fs, &err), -ENXIO);
	assert_non_null(strstr(err.text, "pool 'one' is not mounted"));
	assert_int_equal(make_volume(host_a, "web2"), -ENXIO);
	assert_int_equal(names_in(pools[0]->target), 0);
	assert_int_equal(rmdir(pools[0]->target), 0);
	assert_int_equal(rename(aside, pools[0]->target), 0);
	assert_int_equal(make_volume(host_a, "web2"), 0);
}

static const Gantry__PoolReport *report_of(struct storage *host)
{
	Gantry__PoolReport *const *reports;
	size_t n = storage_pool_reports(host, &reports);

	for (size_t i = 0; i < n; i++)
		if (strcmp(reports[i]->name, "one") == 0)
			return reports[i];
	return NULL;
}

static const char *mark_seen_by(struct storage *host)
{
	for (unsigned turns = 0; !report_of(host)->checked && turns < 20000; turns++) {
		uv_run(&loop, UV_RUN_NOWAIT);
		usleep(1000);
	}
	assert_true(report_of(host)->ok);
	return report_of(host)->mark;
}

/* Of a cluster that is older than marks: hostB looks into an empty mount point. */
static void test_pool_ownership_marker_is_written_only_by_host_that_sees_its_volumes(void **state)
{
	Gantry__Pool *here = pools[0], *there = pb_clone(pools[0]);

	assert_int_equal(make_volume(host_a, "web1"), 0);
	pb_set_string(&there->target, pools[1]->target);
	join(host_a, "uuid-1", "lab", "web1");
	join(host_b, "uuid-1", "lab", "web1");
	storage_set_pools(host_b, &there, 1);
	assert_string_equal(mark_seen_by(host_b), "");
	storage_set_pools(host_a, &here, 1);
	assert_string_equal(mark_seen_by(host_a), "uuid-1/one");
	assert_int_equal(names_in(there->target), 0);
	gantry__pool__free_unpacked(there, NULL);
}

static int adopt(bool shared)
{
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 0);
	struct reply a = {0};
	int rc;

	v->adopt = true;
	v->adopt_shared = shared;
	rc = storage_volume_run_op(host_b, volume_adopt, v, on_reply, &a, &err);
	rc = rc < 0 ? rc : wait_reply(&a, 60);
	err = a.err;
	gantry__volume__free_unpacked(v, NULL);
	return rc;
}

static void test_pool_already_used_by_another_cluster_is_detected(void **state)
{
	struct outcome s;

	join(host_a, "uuid-1", "lab", NULL);
	join(host_b, "uuid-2", "office", NULL);
	add_pool(try_pool(host_a, "").mark);
	assert_int_equal(make_volume(host_a, "web1"), 0);
	add_pool("");
	s = try_pool(host_b, "");
	assert_false(s.ok);
	assert_non_null(strstr(s.reason, "cluster 'lab' uses"));
	assert_string_equal(s.cluster, "lab");
	assert_string_equal(s.mark, "");
	s = try_pool(host_b, "lab");
	assert_true(s.ok);
	add_pool(s.mark);
	assert_int_equal(adopt(false), -EBUSY);
	assert_non_null(strstr(err.text, "cluster 'lab' also uses this pool"));
	assert_int_equal(adopt(true), 0);
	memset(&s, 0, sizeof(s));
	assert_int_equal(storage_pool_inspect(host_b, "one", on_outcome, &s, &err), 0);
	wait_outcome(&s);
	assert_string_equal(s.cluster, "lab");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_empty_mount_point_is_not_mistaken_for_pool, setup_shared,
						teardown),
		cmocka_unit_test_setup_teardown(
			test_pool_ownership_marker_is_written_only_by_host_that_sees_its_volumes, setup_shared,
			teardown),
		cmocka_unit_test_setup_teardown(test_pool_already_used_by_another_cluster_is_detected, setup_shared,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
