/* The findings of `pool check` for given answers of the hosts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/view/pool_compare.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define N 3

/* A healthy pool on a SAN with one volume, as three hosts see it. */
struct world {
	Gantry__ClusterModel *s;
	Gantry__Pool *pool;
	Gantry__PoolReport *reports[N];
	struct pool_reply replies[N];
};

static Gantry__Volume *add_volume(struct world *w, const char *name, Gantry__VolumeState state)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, "san");
	pb_set_string(&v->name, name);
	pb_set_string(&v->host, "hostA");
	v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	v->state = state;
	PB_APPEND(w->s, volumes, v);
	return v;
}

static void add_name(Gantry__PoolFacts *facts, const char *name)
{
	pb_string_append(&facts->names, &facts->n_names, name);
}

static int set_up(void **state)
{
	static const char *const hosts[N] = {"hostA", "hostB", "hostC"};
	struct world *w = mem_alloc(sizeof(*w));

	w->s = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	w->pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	pb_set_string(&w->pool->name, "san");
	pb_set_string(&w->pool->target, "/dev/san");
	w->pool->shared = true;
	add_volume(w, "web1", GANTRY__VOLUME_STATE__VOLUME_STATE_READY);
	for (size_t i = 0; i < N; i++) {
		Gantry__PoolReport *r = w->reports[i] = PB_NEW(Gantry__PoolReport, gantry__pool_report__init);
		Gantry__PoolDevice *d = PB_NEW(Gantry__PoolDevice, gantry__pool_device__init);

		r->ok = r->checked = true;
		r->facts = PB_NEW(Gantry__PoolFacts, gantry__pool_facts__init);
		pb_set_string(&r->facts->group_uuid, "uuid");
		pb_set_string(&d->name, "/dev/mapper/x");
		pb_set_string(&d->wwid, "naa.1");
		d->size_bytes = 512 << 20;
		PB_APPEND(r->facts, devices, d);
		r->facts->path_timeout_s = 5;
		add_name(r->facts, "web1.raw");
		w->replies[i] = (struct pool_reply){.host = hosts[i], .report = r};
	}
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	for (size_t i = 0; i < N; i++)
		gantry__pool_report__free_unpacked(w->reports[i], NULL);
	gantry__pool__free_unpacked(w->pool, NULL);
	gantry__cluster_model__free_unpacked(w->s, NULL);
	free(w);
	return 0;
}

/* "KIND SUBJECT; " for each. */
static void expect(struct world *w, const char *want)
{
	struct findings found = {0};
	struct buf got = {0};

	pool_check_across_hosts(w->s, w->pool, w->replies, N, &found);
	for (size_t i = 0; i < found.n; i++) {
		assert_true(strlen(found.list[i].remedy) > 5);
		buf_printf(&got, "%s %s; ", found.list[i].kind, found.list[i].subject);
	}
	assert_string_equal(got.len ? buf_str(&got) : "", want);
	findings_free_health_report(&found);
	buf_free(&got);
}

static void test_pool_check_finds_nothing_in_healthy_pool(void **state)
{
	expect(*state, "");
}

static void test_pool_check_ignores_ceph_size_differences(void **state)
{
	struct world *w = *state;

	w->pool->type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	for (size_t i = 0; i < N; i++)
		gantry__pool_device__free_unpacked(w->reports[i]->facts->devices[--w->reports[i]->facts->n_devices],
						   NULL);
	w->reports[1]->capacity_bytes = 4096;
	expect(w, "other-store host hostB; ");
	w->pool->type = GANTRY__POOL_TYPE__POOL_TYPE_CEPH;
	expect(w, "");
}

static void test_pool_check_reports_host_without_access(void **state)
{
	struct world *w = *state;

	w->replies[0].report = NULL;
	w->replies[0].no_reply = "its agent is away";
	w->reports[1]->ok = false;
	expect(w, "not-asked host hostA; pool-lost host hostB; ");
}

/* Nobody can mend a way to /dev/san. */
static void test_pool_check_names_target_of_unavailable_pool(void **state)
{
	struct world *w = *state;
	struct findings found = {0};

	w->pool->type = GANTRY__POOL_TYPE__POOL_TYPE_LVM_SHARED;
	pb_set_string(&w->pool->lun, "iscsi://10.0.0.8/iqn.2020-01.com.example:a/1");
	w->reports[1]->ok = false;
	pool_check_across_hosts(w->s, w->pool, w->replies, N, &found);
	assert_string_equal(found.list[0].remedy,
			    "repair the connection from hostB to iscsi://10.0.0.8/iqn.2020-01.com.example:a/1");
	findings_free_health_report(&found);
}

static void test_pool_check_reports_lun_or_size_mismatch(void **state)
{
	struct world *w = *state;
	Gantry__PoolDevice *second = w->reports[1]->facts->devices[0];

	second->size_bytes *= 2;
	expect(w, "old-size host hostA; ");
	second->size_bytes /= 4;
	expect(w, "old-size host hostB; ");
	pb_set_string(&second->wwid, "naa.2");
	expect(w, "other-disk host hostB; ");
	pb_set_string(&w->reports[2]->facts->group_uuid, "another");
	expect(w, "other-disk host hostB; other-group host hostC; ");
}

static void test_pool_check_reports_path_lock_and_timeout_problems(void **state)
{
	struct world *w = *state;
	Gantry__PoolFacts *a = w->reports[0]->facts, *b = w->reports[1]->facts, *c = w->reports[2]->facts;

	pb_string_append(&a->lost_portals, &a->n_lost_portals, "10.0.0.1");
	pb_set_string(&w->reports[0]->reason, "portal 10.0.0.1 of the SAN does not answer");
	b->path_timeout_s = 120;
	b->fails_without_path = true;
	pb_set_string(&c->no_locks, "lock space");
	c->devices[0]->single_path = true;
	expect(w, "path-lost host hostA; path-timeout host hostB; no-queueing host hostB; single-path host hostC; "
		  "no-locks host hostC; ");
}

static void test_pool_check_hint_names_right_lock_manager(void **state)
{
	struct world *w = *state;

	pb_set_string(&w->reports[0]->facts->no_locks, "lvmlockd");
	for (int sanlock = 0; sanlock <= 1; sanlock++) {
		struct findings found = {0};

		w->pool->sanlock = sanlock;
		pool_check_across_hosts(w->s, w->pool, w->replies, N, &found);
		assert_int_equal(found.n, 1);
		assert_non_null(strstr(found.list[0].remedy, sanlock ? "now sanlock lvmlockd" : "now dlm lvmlockd"));
		findings_free_health_report(&found);
	}
}

static void test_pool_check_reports_orphaned_volumes(void **state)
{
	struct world *w = *state;
	Gantry__PoolFacts *a = w->reports[0]->facts;

	add_volume(w, "new", GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING);
	add_name(a, "new.raw.copy");
	expect(w, "");
	add_name(a, "web1.raw.copy");
	add_name(a, "old.qcow2");
	expect(w, "half-volume pool san; stray-volume pool san; ");
}

/* Removing them would remove disks that the other cluster's domains use. */
static void test_pool_check_does_not_call_files_of_other_cluster_orphans(void **state)
{
	struct world *w = *state;
	Gantry__PoolFacts *a = w->reports[0]->facts;

	add_name(a, "theirs.raw.copy");
	add_name(a, "theirs.qcow2");
	expect(w, "half-volume pool san; stray-volume pool san; ");
	pb_string_append(&a->clusters, &a->n_clusters, "office");
	expect(w, "");
}

static void test_pool_check_reports_missing_volume(void **state)
{
	struct world *w = *state;

	pb_set_string(&w->reports[1]->facts->names[0], "web2.raw");
	expect(w, "volume-lost volume san/web1; ");
	/* Each host has its own: only the one that made it has to have it. */
	w->pool->shared = false;
	expect(w, "stray-volume pool san; stray-volume pool san; ");
}

static void test_pool_check_reports_missing_nvram(void **state)
{
	struct world *w = *state;
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, "win");
	pb_set_string(&d->spec->uuid, "1234");
	pb_set_string(&d->spec->firmware, "uefi");
	pb_set_string(&disk->pool, "san");
	pb_set_string(&disk->volume, "web1");
	PB_APPEND(d->spec, disks, disk);
	PB_APPEND(w->s, domains, d);
	expect(w, ""); /* it has never run */
	d->nvram = GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED;
	add_name(w->reports[0]->facts, "1234.uefi");
	add_name(w->reports[0]->facts, "1234.7.uefi");
	add_name(w->reports[1]->facts, "1234.uefi");
	expect(w, "nvram-lost domain win; ");
	/* In a local pool only the host of the volume has it. */
	w->pool->shared = false;
	expect(w, "stray-volume pool san; stray-volume pool san; ");
}

static void test_pool_check_knows_replicas(void **state)
{
	struct world *w = *state;
	Gantry__VolumeReplica *secondary = PB_NEW(Gantry__VolumeReplica, gantry__volume_replica__init);
	Gantry__ReplicatedVolume *async = PB_NEW(Gantry__ReplicatedVolume, gantry__replicated_volume__init);
	Gantry__FormerReplica *former = PB_NEW(Gantry__FormerReplica, gantry__former_replica__init);
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	w->pool->shared = false;
	w->s->volumes[0]->replica = secondary;
	pb_set_string(&secondary->host, "hostB");
	expect(w, "stray-volume pool san; ");
	pb_set_string(&former->pool, "san");
	pb_set_string(&former->volume, "web1");
	pb_set_string(&former->host, "hostC");
	PB_APPEND(w->s, former_replicas, former);
	expect(w, "");
	PB_REMOVE(w->s, former_replicas, 0);
	d->replica = PB_NEW(Gantry__AsyncReplica, gantry__async_replica__init);
	pb_set_string(&d->replica->host, "hostC");
	pb_set_string(&async->pool, "san");
	pb_set_string(&async->name, "web1");
	PB_APPEND(d->replica, volumes, async);
	PB_APPEND(w->s, domains, d);
	expect(w, "");

	/* A replica is missed only after its host has created it. */
	for (size_t i = 1; i < N; i++)
		pb_set_string_array(&w->reports[i]->facts->names, &w->reports[i]->facts->n_names, NULL, 0);
	expect(w, "");
	secondary->state = GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT;
	async->made = true;
	expect(w, "replica-lost volume san/web1; replica-lost volume san/web1; ");
}

static void test_pool_check_reports_mount_options_unsafe_for_leases(void **state)
{
	struct world *w = *state;

	pb_set_string(&w->reports[2]->facts->mount_options, "actimeo=0");
	expect(w, "mount-options host hostC; ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_pool_check_finds_nothing_in_healthy_pool, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_ignores_ceph_size_differences, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_host_without_access, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_names_target_of_unavailable_pool, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_lun_or_size_mismatch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_path_lock_and_timeout_problems, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_hint_names_right_lock_manager, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_orphaned_volumes, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_does_not_call_files_of_other_cluster_orphans, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_missing_volume, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_missing_nvram, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_knows_replicas, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_pool_check_reports_mount_options_unsafe_for_leases, set_up,
						tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
