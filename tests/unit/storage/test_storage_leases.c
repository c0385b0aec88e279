/* Taking several leases on the loop, with real directories: owners, and the order of takeovers. */
#include "lib/base/cleanup.h"
#include "tests/unit/storage_async_fixture.h"

static Gantry__DomainSpec *two_disks(void)
{
	Gantry__DomainSpec *s = spec_new();

	spec_add(s, "one", "web1");
	spec_add(s, "two", "data");
	spec_add(s, "one", "iso")->readonly = true; /* no lease: may be read by all */
	return s;
}

static struct storage_lease_set *start_acquire(struct storage *st, const Gantry__DomainSpec *spec, uint64_t generation,
					       struct reply *a)
{
	struct storage_lease_request rq = {.spec = spec, .generation = generation};
	struct storage_lease_set *ls = NULL;

	memset(a, 0, sizeof(*a));
	assert_int_equal(storage_leases_acquire(st, &rq, on_reply, a, &ls, &err), 0);
	assert_int_equal(a->calls, 0);
	return ls;
}

static struct storage_lease_set *take(struct storage *st, const Gantry__DomainSpec *spec, uint64_t generation)
{
	struct storage_lease_set *ls = start_acquire(st, spec, generation, &replies[7]);

	if (wait_reply(&replies[7], 10) < 0)
		fail_msg("%s", replies[7].err.text);
	return ls;
}

static int try_take(struct storage *st, const Gantry__DomainSpec *spec, uint64_t generation)
{
	start_acquire(st, spec, generation, &replies[7]);
	return wait_reply(&replies[7], 10);
}

static void release(struct storage_lease_set *ls)
{
	memset(&replies[6], 0, sizeof(replies[6]));
	storage_leases_release(ls, on_reply, &replies[6]);
	assert_int_equal(wait_reply(&replies[6], 10), 0);
}

static void assert_lease(const char *pool_path, const char *volume, const char *part)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;
	char path[100];
	struct pool_fs *fs;
	struct buf text = {0};

	snprintf(path, sizeof(path), "%s/%s", directory, pool_path);
	pool.name = (char *)"check";
	pool.target = path;
	assert_int_equal(pool_fs_open(&pool, &fs, &err), 0);
	assert_int_equal(lease_describe_for_volume(fs, volume, &text, &err), 0);
	if (!strstr(buf_str(&text), part))
		fail_msg("%s: '%s' instead of '%s'", volume, buf_str(&text), part);
	buf_free(&text);
	pool_fs_close(fs);
}

static void test_leases_are_taken_all_or_none(void **state)
{
	Gantry__DomainSpec *both = two_disks(), *data = spec_new();
	struct storage_lease_set *b, *a;

	spec_add(data, "two", "data");
	pb_set_string(&data->uuid, "another-domain");
	pb_set_string(&data->name, "db1");
	b = take(host_b, data, 1);
	assert_int_equal(try_take(host_a, both, 1), -EBUSY);
	assert_non_null(strstr(replies[7].err.text, "hostB"));
	assert_non_null(strstr(replies[7].err.text, "db1"));
	assert_lease("one", "web1", "free");
	release(b);
	a = take(host_a, both, 2);
	assert_lease("one", "web1", "held by hostA");
	assert_lease("two", "data", "held by hostA");
	assert_int_equal(file_size("one/.gantry/iso"), -1);
	assert_int_equal(delete_volume("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2), -EBUSY);
	release(a);
	assert_lease("one", "web1", "free");
	assert_int_equal(delete_volume("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2), 0);
	assert_int_equal(file_size("one/.gantry/web1"), -1);
	gantry__domain_spec__free_unpacked(both, NULL);
	gantry__domain_spec__free_unpacked(data, NULL);
}

/* Its host died with the lease, and it was undefined: nobody would ever release it. */
static void test_undefined_domain_holds_no_leases(void **state)
{
	Gantry__AgentGoals *goals = PB_NEW(Gantry__AgentGoals, gantry__agent_goals__init);
	Gantry__Volume *v = volume_new("one", "web1", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, 0);
	Gantry__DomainSpec *gone = spec_new(), *next = spec_new();
	struct storage_lease_set *a, *b;

	spec_add(gone, "one", "web1");
	spec_add(next, "one", "web1");
	pb_set_string(&next->uuid, "another-domain");
	a = take(host_a, gone, 3);
	assert_int_equal(try_take(host_b, next, 1), -EBUSY);
	assert_int_equal(delete_volume("one", "web1", v->format), -EBUSY);
	PB_APPEND(v, void_leases, PB_NEW(Gantry__VoidLease, gantry__void_lease__init));
	pb_set_string(&v->void_leases[0]->domain_uuid, gone->uuid);
	v->void_leases[0]->generation = 2;
	PB_APPEND(goals, known_volumes, pb_clone(v));
	storage_set_cluster_info(host_b, goals);
	assert_int_equal(try_take(host_b, next, 1), -EBUSY);
	goals->known_volumes[0]->void_leases[0]->generation = v->void_leases[0]->generation = 3;
	storage_set_cluster_info(host_b, goals);
	b = take(host_b, next, 1);
	assert_lease("one", "web1", "held by hostB");
	release(b);
	storage_leases_abandon(a);
	a = take(host_a, gone, 3);
	assert_int_equal(storage_volume_run_op(host_b, volume_delete, v, on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 20), 0);
	storage_leases_abandon(a);
	gantry__agent_goals__free_unpacked(goals, NULL);
	gantry__volume__free_unpacked(v, NULL);
	gantry__domain_spec__free_unpacked(gone, NULL);
	gantry__domain_spec__free_unpacked(next, NULL);
}

static void test_volume_leases_are_handed_over_for_migration_and_can_be_reclaimed(void **state)
{
	Gantry__DomainSpec *s = two_disks();
	struct storage_lease_set *a = take(host_a, s, 1), *b;

	assert_int_equal(storage_leases_hand_over(a, "hostB", 2, on_reply, &replies[0]), 0);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	assert_lease("two", "data", "handed over by hostA");
	assert_int_equal(storage_leases_reacquire(a, on_reply, &replies[1]), 0);
	assert_int_equal(wait_reply(&replies[1], 5), 0);
	assert_int_equal(try_take(host_b, s, 2), -EBUSY);
	assert_int_equal(storage_leases_hand_over(a, "hostB", 2, on_reply, &replies[2]), 0);
	assert_int_equal(wait_reply(&replies[2], 5), 0);
	b = take(host_b, s, 2);
	assert_int_equal(storage_leases_reacquire(a, on_reply, &replies[3]), 0);
	assert_int_equal(wait_reply(&replies[3], 5), -ESTALE);
	storage_leases_abandon(a);
	assert_lease("two", "data", "held by hostB");
	release(b);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_fenced_host_loses_its_leases_and_notices(void **state)
{
	Gantry__DomainSpec *s = two_disks();
	struct storage_lease_set *a = take(host_a, s, 1), *b = NULL;
	struct storage_lease_request rq = {
		.spec = s, .generation = 2, .break_host = "", .break_generation = 1, .break_confirmation = "fenced"};

	storage_leases_set_lost_callback(a, on_reply, &replies[0]);
	assert_int_equal(storage_leases_acquire(host_b, &rq, on_reply, &replies[1], &b, &err), 0);
	assert_int_equal(wait_reply(&replies[1], 5), -EBUSY);
	rq.break_host = "hostA";
	assert_int_equal(storage_leases_acquire(host_b, &rq, on_reply, &replies[2], &b, &err), 0);
	assert_int_equal(wait_reply(&replies[2], 5), 0);
	/* Its next renewal. */
	assert_int_equal(wait_reply(&replies[0], LEASE_RENEW_MS / 1000 + 3), -ESTALE);
	assert_non_null(strstr(replies[0].err.text, "hostB has generation 2"));
	storage_leases_abandon(a);
	release(b);
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* Disks that come and go while the domain runs: the others' leases are never in doubt. */
static void test_disk_hotplug_keeps_leases_of_other_disks(void **state)
{
	Gantry__DomainSpec *both = two_disks(), *s = two_disks(), *other = two_disks();
	struct storage_lease_set *a, *b;

	PB_REMOVE(s, disks, 1);
	PB_REMOVE(other, disks, 0);
	pb_set_string(&other->uuid, "99999999-89ab-cdef-0123-456789abcdef");
	a = take(host_a, s, 1);
	b = take(host_b, other, 1);
	assert_int_equal(storage_leases_add_disk(a, both->disks[1], on_reply, &replies[0], &err), 0);
	assert_int_equal(replies[0].calls, 0);
	assert_int_equal(wait_reply(&replies[0], 5), -EBUSY);
	assert_lease("one", "web1", "hostA");
	assert_lease("two", "data", "hostB");
	release(b);
	memset(replies, 0, sizeof(replies));
	assert_int_equal(storage_leases_add_disk(a, both->disks[1], on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	assert_lease("two", "data", "hostA");
	/* Taken again, it is still one: the removal below leaves nothing of it. */
	memset(replies, 0, sizeof(replies));
	assert_int_equal(storage_leases_add_disk(a, both->disks[0], on_reply, &replies[0], &err), 0);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	assert_int_equal(storage_leases_remove_disk(a, both->disks[0], on_reply, &replies[1]), 0);
	assert_int_equal(wait_reply(&replies[1], 5), 0);
	assert_int_equal(storage_leases_remove_disk(a, both->disks[0], on_reply, &replies[2]), -ENOENT);
	assert_lease("one", "web1", "free");
	assert_lease("two", "data", "hostA");
	release(a);
	assert_lease("two", "data", "free");
	gantry__domain_spec__free_unpacked(both, NULL);
	gantry__domain_spec__free_unpacked(s, NULL);
	gantry__domain_spec__free_unpacked(other, NULL);
}

static void test_failed_release_of_detached_disk_is_retried(void **state)
{
	Gantry__DomainSpec *s = two_disks();
	struct storage_lease_set *a = take(host_a, s, 1);
	_cleanup_free_ char *records = str_printf("%s/two/.gantry/data", directory);
	_cleanup_free_ char *aside = str_printf("%s.aside", records);

	assert_int_equal(rename(records, aside), 0);
	assert_int_equal(symlink("data", records), 0); /* a loop */
	assert_int_equal(storage_leases_remove_disk(a, s->disks[1], on_reply, &replies[0]), 0);
	assert_true(wait_reply(&replies[0], 5) < 0);
	assert_int_equal(storage_leases_add_disk(a, s->disks[1], on_reply, &replies[1], NULL), 0);
	assert_true(wait_reply(&replies[1], 5) < 0);
	assert_int_equal(unlink(records), 0);
	assert_int_equal(rename(aside, records), 0);
	for (unsigned ms = 0; ms < 2 * LEASE_RENEW_MS; ms++, usleep(1000))
		uv_run(&loop, UV_RUN_NOWAIT);
	assert_lease("two", "data", "free");
	assert_lease("one", "web1", "held by hostA");
	release(a);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_domain_without_volumes_needs_no_lease(void **state)
{
	Gantry__DomainSpec *s = spec_new();
	struct storage_lease_set *a = take(host_a, s, 1);

	assert_int_equal(storage_leases_hand_over(a, "hostB", 2, on_reply, &replies[0]), 0);
	assert_int_equal(replies[0].calls, 0);
	assert_int_equal(wait_reply(&replies[0], 5), 0);
	storage_leases_release(a, on_reply, &replies[1]);
	assert_int_equal(replies[1].calls, 0);
	assert_int_equal(wait_reply(&replies[1], 5), 0);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_cancelled_acquire_leaves_no_lease_held(void **state)
{
	Gantry__DomainSpec *s = two_disks();
	struct storage_lease_set *a = start_acquire(host_a, s, 1, &replies[0]);

	storage_leases_release(a, on_reply, &replies[1]);
	assert_int_equal(wait_reply(&replies[0], 5), -ECANCELED);
	assert_int_equal(replies[1].calls ? replies[1].rc : wait_reply(&replies[1], 5), 0);
	assert_lease("one", "web1", "free");
	assert_lease("two", "data", "free");
	a = start_acquire(host_a, s, 2, &replies[2]);
	storage_leases_abandon(a);
	assert_int_equal(wait_reply(&replies[2], 5), -ECANCELED);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_lease_operations_run_in_request_order(void **state)
{
	Gantry__DomainSpec *s = two_disks();
	struct storage_lease_set *a = take(host_a, s, 1);

	storage_leases_hand_over(a, "hostB", 2, on_reply, &replies[0]);
	storage_leases_reacquire(a, on_reply, &replies[1]);
	storage_leases_release(a, on_reply, &replies[2]);
	assert_int_equal(wait_reply(&replies[2], 5), 0);
	assert_int_equal(replies[0].calls + replies[1].calls, 2);
	assert_int_equal(replies[0].rc | replies[1].rc, 0);
	assert_lease("one", "web1", "free");
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_lease_can_be_released_after_pool_removal(void **state)
{
	Gantry__DomainSpec *s = two_disks();
	struct storage_lease_set *a = take(host_a, s, 1);

	storage_set_pools(host_a, NULL, 0);
	release(a);
	assert_lease("two", "data", "free");
	release(take(host_b, s, 2));
	assert_int_equal(storage_leases_acquire(host_a, &(struct storage_lease_request){.spec = s, .generation = 3},
						on_reply, &replies[1], &a, &err),
			 -ENOENT);
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* Two domains on a server that is away: the second one's answer does not take as long again. */
static void test_unresponsive_pool_times_out_only_once(void **state)
{
	Gantry__Pool *gone = pool_new("gone", "nfs://127.0.0.1:1/pool");
	Gantry__DomainSpec *s = spec_new();
	Gantry__PoolReport *const *reports;
	uint64_t begin;

	gone->type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	pb_set_string(&gone->target, "nfs://127.99.99.99/pool");
	spec_add(s, "gone", "v");
	storage_set_pools(host_a, &gone, 1);
	start_acquire(host_a, s, 1, &replies[0]);
	start_acquire(host_a, s, 1, &replies[1]);
	uv_update_time(&loop);
	begin = uv_now(&loop);
	wait_reply(&replies[1], 30);
	assert_true(uv_now(&loop) - begin < 14000);
	assert_int_equal(replies[0].calls ? replies[0].rc : wait_reply(&replies[0], 5), -ETIMEDOUT);
	assert_int_equal(replies[1].rc, -ETIMEDOUT);
	assert_int_equal(storage_pool_reports(host_a, &reports), 1);
	assert_false(reports[0]->ok);
	gantry__domain_spec__free_unpacked(s, NULL);
	gantry__pool__free_unpacked(gone, NULL);
}

static char order[8];

static int note_work(struct pool_fs *fs, struct storage_op *op)
{
	strcat(order, op->data);
	return 0;
}

static void nothing(struct storage_op *op)
{
}

/* A host with a hundred domains renews their leases all the time; a guest that stands still between two hosts does not
 * wait for that. */
static void test_urgent_storage_operations_overtake_deferrable_ones(void **state)
{
	static const struct {
		const char *name;
		enum storage_turn turn;
	} requests[] = {
		{"a", TURN_CAN_WAIT}, {"b", TURN_CAN_WAIT}, {"c", TURN_IN_ORDER},
		{"d", TURN_CAN_WAIT}, {"e", TURN_CAN_WAIT}, {"f", TURN_HURRIES},
	};
	struct pool_handle *pool;

	order[0] = '\0';
	assert_int_equal(storage__pool_ref(host_a, "one", &pool, &err), 0);
	for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
		struct storage_op *op = storage__op_new(note_work, nothing, (void *)requests[i].name);

		op->turn = requests[i].turn;
		assert_int_equal(storage__enqueue_op(pool, op, &err), 0);
	}
	for (unsigned turns = 0; strlen(order) < 6 && turns < 5000; turns++, usleep(1000))
		uv_run(&loop, UV_RUN_NOWAIT);
	assert_string_equal(order, "abcfde");
	storage__pool_unref(pool);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		ON_LOOP(test_leases_are_taken_all_or_none),
		ON_LOOP(test_undefined_domain_holds_no_leases),
		ON_LOOP(test_volume_leases_are_handed_over_for_migration_and_can_be_reclaimed),
		ON_LOOP(test_fenced_host_loses_its_leases_and_notices),
		ON_LOOP(test_disk_hotplug_keeps_leases_of_other_disks),
		ON_LOOP(test_failed_release_of_detached_disk_is_retried),
		ON_LOOP(test_domain_without_volumes_needs_no_lease),
		ON_LOOP(test_cancelled_acquire_leaves_no_lease_held),
		ON_LOOP(test_lease_operations_run_in_request_order),
		ON_LOOP(test_lease_can_be_released_after_pool_removal),
		ON_LOOP(test_unresponsive_pool_times_out_only_once),
		ON_LOOP(test_urgent_storage_operations_overtake_deferrable_ones),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
