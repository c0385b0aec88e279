/* Two gantry-replica that are killed, frozen, cut off from each other and without space. */
#include <sys/resource.h>

#include "lib/base/spawn.h"
#include "lib/sandbox/sandbox.h"
#include "tests/unit/storage/replica/replica_pair.h"

#define SIZE (48u << 20)
#define BLOCK 4096

static int set_up(void **state)
{
	pki_set_up(state);
	network_start();
	return 0;
}

/* Both sides are equal, and the guest is on hostA. */
static int begin(void **state)
{
	side_files(&a, SIZE);
	side_files(&b, SIZE);
	side_start(&a);
	side_start(&b);
	serve(&b, &a);
	lead(&a, &b);
	wait_state(&a, STATE(EQUAL));
	return 0;
}

static int end(void **state)
{
	side_end(&a, SIGKILL);
	side_end(&b, SIGKILL);
	return 0;
}

/* The former content must not hide that nothing arrives. */
static void test_all_write_types_reach_both_replicas(void **state)
{
	const char *qemu_io[] = {"qemu-io",
				 "-f",
				 "raw",
				 "-d",
				 "unmap",
				 "-c",
				 "write -P 0x61 0 8M",
				 "-c",
				 "write -f -P 0x62 1M 64k",
				 "-c",
				 "write -z 2M 1M",
				 "-c",
				 "discard 4M 1M",
				 "-c",
				 "flush",
				 "-c",
				 "read -P 0x62 1M 64k",
				 "-c",
				 "read -P 0 2M 1M",
				 "-c",
				 "read -P 0x61 7M 1M",
				 NULL,
				 NULL};
	char *uri = str_printf("nbd+unix:///?socket=%s", a.disk);
	char block[BLOCK];
	struct nbd_handle *nbd = guest(&b);

	qemu_io[ARRAY_SIZE(qemu_io) - 2] = uri;
	assert_int_equal(run_program(qemu_io), 0);
	free(uri);
	assert_same_images();
	/* A QEMU that waits for a migration can read there. */
	assert_int_equal(nbd_pread(nbd, block, BLOCK, 1 << 20, 0), 0);
	assert_int_equal(block[0], 'b');
	nbd_close(nbd);
	/* After an order to end, nothing is left to compare. */
	side_end(&a, 0);
	side_start(&a);
	lead(&a, &b);
	wait_state(&a, STATE(EQUAL));
	assert_same_images();
}

/* The requests arrive in pieces that end anywhere, and the answers are more than the socket takes at once. */
static void test_replica_handles_pipelined_requests(void **state)
{
	enum { BYTES = 4 << 20, READ_BYTES = 1 << 20 };
	char *written = mem_alloc(BYTES), *read = mem_alloc(BYTES);
	struct nbd_handle *nbd = guest(&a);

	for (size_t i = 0; i < BYTES; i++)
		written[i] = (char)(i % 251);
	for (size_t at = 0, len, n = 0; at < BYTES; at += len) {
		len = (n++ % 4 + 1) * BLOCK;
		len = len < BYTES - at ? len : BYTES - at;
		assert_true(nbd_aio_pwrite(nbd, written + at, len, at, NBD_NULL_COMPLETION, 0) > 0);
	}
	while (nbd_aio_in_flight(nbd))
		assert_int_equal(nbd_poll(nbd, 60000), 1);
	for (size_t at = 0; at < BYTES; at += READ_BYTES)
		assert_true(nbd_aio_pread(nbd, read + at, READ_BYTES, at, NBD_NULL_COMPLETION, 0) > 0);
	while (nbd_aio_in_flight(nbd))
		assert_int_equal(nbd_poll(nbd, 60000), 1);
	assert_int_equal(memcmp(read, written, BYTES), 0);
	assert_same_images();
	nbd_close(nbd);
	free(written);
	free(read);
}

static void test_killed_secondary_resyncs_after_restart(void **state)
{
	static char block[BLOCK] = "written alone";
	struct nbd_handle *nbd = guest(&a);
	int64_t write;

	guest_write(nbd, 'x', BLOCK, 0);
	side_end(&b, SIGKILL);
	write = guest_begin(nbd, block, BLOCK, 5 << 20);
	wait_state(&a, STATE(LOST));
	assert_true(a.report->needs_old && a.report->reason[0]);
	assert_true(guest_waits(nbd, write, 1));
	permit(&a);
	assert_false(guest_waits(nbd, write, WAIT_S));
	wait_state(&a, STATE(ALONE));
	assert_int_equal(nbd_flush(nbd, 0), 0);
	side_start(&b);
	serve(&b, &a);
	wait_state(&a, STATE(EQUAL));
	assert_same_images();
	nbd_close(nbd);
}

static void test_frozen_secondary_stalls_writes_then_resyncs(void **state)
{
	static char block[BLOCK] = "waits for the other side";
	struct nbd_handle *nbd = guest(&a);
	int64_t write;
	double began = seconds();

	kill(b.pid, SIGSTOP);
	write = guest_begin(nbd, block, BLOCK, 5 << 20);
	wait_state(&a, STATE(LOST));
	assert_true(seconds() - began < 15);
	assert_true(guest_waits(nbd, write, 1));
	kill(b.pid, SIGCONT);
	/* Without an order of the agent. */
	assert_false(guest_waits(nbd, write, WAIT_S));
	wait_state(&a, STATE(EQUAL));
	assert_int_equal(nbd_flush(nbd, 0), 0);
	assert_same_images();
	nbd_close(nbd);
}

static void test_replicas_resync_after_network_partition(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	int port = atomic_exchange(&network.to_port, 0);

	wait_state(&a, STATE(LOST));
	permit(&a);
	for (unsigned i = 0; i < 20; i++)
		guest_write(nbd, 'a' + (char)i, BLOCK, (uint64_t)i * (2 << 20));
	atomic_store(&network.to_port, port);
	for (unsigned i = 0; i < 200; i++)
		guest_write(nbd, 'A' + (char)(i % 20), BLOCK, (uint64_t)(i % 20) * (2 << 20) + BLOCK);
	wait_state(&a, STATE(EQUAL));
	assert_same_images();
	nbd_close(nbd);
}

/* Every part of the volume changes, but only a hundredth of its blocks. */
static void test_resync_sends_only_differing_blocks(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	int port;

	for (uint64_t at = 0; at < SIZE; at += 1 << 20)
		guest_write(nbd, 'x', 1 << 20, at);
	port = atomic_exchange(&network.to_port, 0);
	wait_state(&a, STATE(LOST));
	permit(&a);
	for (uint64_t at = 0; at < SIZE; at += 100 * BLOCK)
		guest_write(nbd, 'y', BLOCK, at);
	guest_write(nbd, 'z', 2 * BLOCK, SIZE - 2 * BLOCK);
	atomic_store(&network.bytes, 0);
	atomic_store(&network.to_port, port);
	wait_state(&a, STATE(EQUAL));
	assert_in_range(atomic_load(&network.bytes), SIZE / 100, SIZE * 3 / 100);
	assert_same_images();
	nbd_close(nbd);
}

/* Changes a block behind the back of gantry-replica. */
static void overwrite_image(const struct side *s, char letter, off_t offset)
{
	int fd = open(s->image, O_WRONLY | O_DSYNC | O_CLOEXEC);
	char block[BLOCK];

	memset(block, letter, BLOCK);
	assert_int_equal(pwrite(fd, block, BLOCK, offset), BLOCK);
	close(fd);
}

/* Both maps say that nothing differs, but about other replicas. */
static void test_dirty_bitmap_of_other_replica_pair_is_ignored(void **state)
{
	struct nbd_handle *nbd = guest(&a);

	guest_write(nbd, 'x', BLOCK, 5 << 20);
	nbd_close(nbd);
	side_end(&a, 0);
	side_end(&b, 0);
	overwrite_image(&b, 'o', 5 << 20);
	a.pair = b.pair = 2;
	side_start(&a);
	side_start(&b);
	assert_int_equal(a.report->pair, 2);
	serve(&b, &a);
	lead(&a, &b);
	wait_state(&a, STATE(EQUAL));
	assert_same_images();
}

/* As the user of its sandbox, because root may lack CAP_SYS_RESOURCE in a container. */
static void set_file_limit(const struct side *s, rlim_t bytes)
{
	const struct spawn_user user = {SANDBOX_UID_FIRST + (uid_t)s->pid, SANDBOX_UID_FIRST + (gid_t)s->pid};
	char pid[32], limit[48];
	const struct spawn_options options = {.argv = (const char *[]){"prlimit", pid, limit, NULL},
					      .user = geteuid() == 0 ? &user : NULL};

	snprintf(pid, sizeof(pid), "--pid=%d", (int)s->pid);
	snprintf(limit, sizeof(limit), "--fsize=%llu:", (unsigned long long)bytes);
	assert_int_equal(spawn_run(&options, NULL), 0);
}

/* Its replica cannot grow any more, as on a full disk. */
static void test_enospc_on_secondary_replica_stalls_writes_then_resyncs(void **state)
{
	static char block[BLOCK] = "does not fit";
	struct nbd_handle *nbd = guest(&a);
	int64_t write;

	set_file_limit(&b, 8 << 20);
	write = guest_begin(nbd, block, BLOCK, 20 << 20);
	wait_state(&a, STATE(LOST));
	wait_reason(&a, "cannot write to its replica");
	assert_true(guest_waits(nbd, write, 1));
	permit(&a);
	assert_false(guest_waits(nbd, write, WAIT_S));
	set_file_limit(&b, RLIM_INFINITY);
	wait_state(&a, STATE(EQUAL));
	assert_same_images();
	nbd_close(nbd);
}

/* The log says that only the other side has the volume. */
static void permit_diskless(struct side *s, struct side *other)
{
	s->settings.diskless = true;
	lead(s, other);
}

/* The guest's own disk is full. Its write is complete once the log says that the other replica is the only one. */
static void test_write_error_on_primary_continues_on_secondary(void **state)
{
	static char block[BLOCK] = "does not fit";
	struct nbd_handle *nbd = guest(&a), *there = guest(&b);
	char found[BLOCK];
	int64_t write;

	set_file_limit(&a, 8 << 20);
	write = guest_begin(nbd, block, BLOCK, 20 << 20);
	wait_state(&a, STATE(DISKLESS));
	assert_non_null(strstr(a.report->disk_error, "cannot write"));
	assert_false(a.report->lost);
	assert_true(guest_waits(nbd, write, 1));
	permit_diskless(&a, &b);
	assert_false(guest_waits(nbd, write, WAIT_S));
	guest_write(nbd, 'y', BLOCK, 0);
	assert_int_equal(nbd_pread(nbd, found, BLOCK, 20 << 20, 0), 0);
	assert_string_equal(found, block);
	assert_int_equal(nbd_pread(there, found, BLOCK, 0, 0), 0);
	assert_int_equal(found[0], 'y');
	nbd_close(nbd);
	nbd_close(there);
	/* The disk works again. Its map lacks what it has missed, so the log gives the replica a new number. */
	side_end(&a, SIGKILL);
	a.settings.diskless = false;
	a.replica++;
	side_start(&a);
	serve(&a, &b);
	lead(&b, &a);
	wait_state(&b, STATE(EQUAL));
	assert_same_images();
}

/* An old secondary cannot take over, so the guest gets the error, and may try again. */
static void test_write_error_on_standalone_primary_fails_write(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	char block[BLOCK] = "does not fit";
	int port = atomic_exchange(&network.to_port, 0);

	wait_state(&a, STATE(LOST));
	permit(&a);
	set_file_limit(&a, 8 << 20);
	assert_int_equal(nbd_pwrite(nbd, block, BLOCK, 20 << 20, 0), -1);
	while (!a.report->disk_error[0])
		agent_read(&a, 100);
	set_file_limit(&a, RLIM_INFINITY);
	guest_write(nbd, 'y', BLOCK, 20 << 20);
	atomic_store(&network.to_port, port);
	wait_state(&a, STATE(EQUAL));
	/* The agent would take an old error for one of a later comparison, and make the primary diskless. */
	assert_string_equal(a.report->disk_error, "");
	assert_same_images();
	nbd_close(nbd);
}

/* Each write is on one side or on both when the process is killed; its map says where to look. */
static void test_killed_primary_resyncs_from_dirty_bitmap(void **state)
{
	static char blocks[16][BLOCK];

	for (unsigned round = 0; round < 5; round++) {
		struct nbd_handle *nbd = guest(&a);

		for (unsigned i = 0; i < 16; i++) {
			memset(blocks[i], 'a' + (int)(i + round), BLOCK);
			guest_begin(nbd, blocks[i], BLOCK, (uint64_t)i * (3 << 20) + round * BLOCK);
		}
		usleep(round * 300);
		side_end(&a, SIGKILL);
		nbd_close(nbd);
		side_start(&a);
		lead(&a, &b);
		wait_state(&a, STATE(EQUAL));
		assert_same_images();
	}
}

/* The domain goes on with the other replica, and the former host returns later. */
static void test_old_primary_resyncs_after_failover(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	char block[BLOCK];

	guest_write(nbd, 'x', BLOCK, 0);
	side_end(&a, SIGKILL);
	nbd_close(nbd);
	permit(&b);
	nbd = guest(&b);
	assert_int_equal(nbd_pread(nbd, block, BLOCK, 0, 0), 0);
	assert_int_equal(block[0], 'x');
	guest_write(nbd, 'y', BLOCK, 9 << 20);
	side_start(&a);
	serve(&a, &b);
	lead(&b, &a);
	wait_state(&b, STATE(EQUAL));
	assert_same_images();
	nbd_close(nbd);
}

/* Its host hangs until the domain runs elsewhere. What its guest still writes must not get anywhere. */
static void test_frozen_old_primary_cannot_write_after_failover(void **state)
{
	static char block[BLOCK] = "of the former guest";
	struct nbd_handle *nbd = guest(&a), *there = guest(&b);
	char now[BLOCK];
	int64_t write;

	guest_write(nbd, 'x', BLOCK, 0);
	kill(a.pid, SIGSTOP);
	write = guest_begin(nbd, block, BLOCK, 0);
	permit(&b);
	guest_write(there, 'y', BLOCK, 0);
	kill(a.pid, SIGCONT);
	assert_true(guest_waits(nbd, write, 3));
	wait_state(&a, STATE(LOST));
	nbd_close(nbd);
	serve(&a, &b);
	lead(&b, &a);
	wait_state(&b, STATE(EQUAL));
	assert_int_equal(nbd_pread(there, now, BLOCK, 0, 0), 0);
	assert_int_equal(now[0], 'y');
	assert_same_images();
	nbd_close(there);
}

/* A part of the image cannot be read any more. */
static void test_read_error_on_primary_falls_back_to_secondary(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	char block[BLOCK];

	guest_write(nbd, 'x', BLOCK, 20 << 20);
	assert_int_equal(truncate(a.image, 8 << 20), 0);
	assert_int_equal(nbd_pread(nbd, block, BLOCK, 20 << 20, 0), 0);
	assert_int_equal(block[0], 'x');
	while (!a.report->disk_error[0])
		agent_read(&a, 100);
	nbd_close(nbd);
}

/* A migration: both processes change their roles, and nothing has to be sent. */
static void test_replica_role_swap_needs_no_resync(void **state)
{
	struct nbd_handle *nbd = guest(&a), *there = guest(&b);
	double began;

	guest_write(nbd, 'x', BLOCK, 0);
	nbd_close(nbd);
	began = seconds();
	serve(&a, &b);
	lead(&b, &a);
	guest_write(there, 'y', BLOCK, 0);
	assert_int_equal(nbd_flush(there, 0), 0);
	print_message("the guest wrote %.0f ms after the change of roles began\n", (seconds() - began) * 1000);
	wait_state(&b, STATE(EQUAL));
	assert_same_images();
	nbd_close(there);
}

/* Only the host that the log names gets at the replica. */
static void test_replica_rejects_unauthorized_hosts(void **state)
{
	struct side other = {.host = "hostC"};

	serve(&b, &other);
	wait_state(&a, STATE(LOST));
	wait_reason(&a, "is served to host hostC");
	lead(&a, &other);
	wait_reason(&a, "'hostC' was expected");
}

/* ---- the superblock ---- */

/* Writes until the side's image has a new generation. */
static void write_new_generation(struct side *s, char letter)
{
	struct nbd_handle *nbd = guest(&a);
	uint64_t before;

	agent_read(s, 0);
	before = s->report->generation;
	guest_write(nbd, letter, BLOCK, 5 << 20);
	nbd_close(nbd);
	while (s->report->generation == before)
		agent_read(s, 100);
}

static void copy_file(const char *from, const char *to)
{
	assert_int_equal(run_program((const char *[]){"cp", from, to, NULL}), 0);
}

static void assert_image_is_refused(struct side *s, const char *why)
{
	side_start(s);
	assert_int_equal(s->report->state, STATE(FAILED));
	assert_true(s->report->lost);
	assert_non_null(strstr(s->report->disk_error, why));
	side_end(s, SIGKILL);
}

/* The map is one witness, the cluster's log the other. */
static void test_rolled_back_or_replaced_image_is_refused(void **state)
{
	_cleanup_free_ char *copy = str_printf("%s/copy", b.directory);
	uint64_t generation;

	copy_file(b.image, copy);
	write_new_generation(&b, 'x'); /* the copy may have this generation, which was not reported yet */
	write_new_generation(&b, 'y');
	generation = b.report->generation;
	side_end(&b, 0);
	copy_file(copy, b.image);
	assert_image_is_refused(&b, "rolled back");
	assert_int_equal(unlink(b.map), 0);
	b.generation = generation;
	assert_image_is_refused(&b, "rolled back");
	assert_int_equal(truncate(b.image, 0) | truncate(b.image, (off_t)sync_replica_image_bytes(SIZE)), 0);
	assert_image_is_refused(&b, "replaced");
}

static void test_new_client_does_not_read_image_that_was_just_overwritten(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	char block[4096];

	guest_write(nbd, 'x', sizeof(block), 0);
	assert_int_equal(nbd_flush(nbd, 0), 0);
	usleep(1200000); /* the superblock has the write */
	assert_int_equal(truncate(a.image, 0) | truncate(a.image, (off_t)sync_replica_image_bytes(SIZE)), 0);
	struct nbd_handle *next = guest(&a);
	assert_true(guest_waits(next, nbd_aio_pread(next, block, sizeof(block), 0, NBD_NULL_COMPLETION, 0), 0.3));
	wait_state(&a, STATE(DISKLESS));
	nbd_close(next);
	nbd_close(nbd);
}

/* As after the rollback of a whole host. The log's generation lags by minutes, so only the primary knows. */
static void test_secondary_rolled_back_with_its_map_is_refused(void **state)
{
	_cleanup_free_ char *image = str_printf("%s/image.old", b.directory),
			    *map = str_printf("%s/map.old", b.directory);

	copy_file(b.image, image);
	copy_file(b.map, map);
	write_new_generation(&b, 'x');
	write_new_generation(&b, 'y');
	write_new_generation(&b, 'z'); /* the primary asks once a second */
	side_end(&b, 0);
	wait_state(&a, STATE(LOST));
	copy_file(image, b.image);
	copy_file(map, b.map);
	side_start(&b);
	serve(&b, &a);
	wait_reason(&a, "rolled back");
	while (access(b.control, F_OK) == 0)
		agent_read(&a, 100);
	side_end(&b, SIGKILL);
	assert_image_is_refused(&b, "rolled back");
}

/* Earlier versions had neither a superblock nor this format of the map. */
static void test_image_without_superblock_keeps_its_data_if_no_generation_is_known(void **state)
{
	struct nbd_handle *nbd = guest(&a);
	char block[BLOCK];

	guest_write(nbd, 'x', BLOCK, SIZE - BLOCK);
	nbd_close(nbd);
	for (struct side *s = &a; s; s = s == &a ? &b : NULL) {
		side_end(s, 0);
		assert_int_equal(truncate(s->image, SIZE) | truncate(s->image, (off_t)sync_replica_image_bytes(SIZE)),
				 0);
		assert_int_equal(atomic_file_write(s->map, "Gantry replica map 1\n", 21, 0600, NULL), 0);
		side_start(s);
	}
	serve(&b, &a);
	lead(&a, &b);
	wait_state(&a, STATE(EQUAL));
	nbd = guest(&a);
	assert_int_equal(nbd_pread(nbd, block, BLOCK, SIZE - BLOCK, 0), 0);
	assert_int_equal(block[0], 'x');
	assert_same_images();
	nbd_close(nbd);
}

/* ---- verification ---- */

/* Returns the bytes that differ. nbd: a guest that writes all the time, or NULL. */
static uint64_t verify(bool repair, struct nbd_handle *nbd)
{
	static char blocks[2][BLOCK] = {"one", "another"};
	double until = seconds() + WAIT_S;

	a.settings.verify_task++;
	a.settings.repair = repair;
	lead(&a, &b);
	while (a.report->verify_task != a.settings.verify_task || a.report->unverified_bytes) {
		assert_true(seconds() < until);
		for (uint64_t at = BLOCK; nbd && at < SIZE; at += 1 << 20)
			guest_begin(nbd, blocks[rand() % 2], BLOCK, at);
		while (nbd && nbd_aio_in_flight(nbd))
			assert_int_equal(nbd_poll(nbd, WAIT_S * 1000), 1);
		agent_read(&a, nbd ? 0 : 100);
	}
	return a.report->differing_bytes;
}

static void test_verification_finds_exactly_the_rotten_blocks_while_guest_writes(void **state)
{
	struct nbd_handle *nbd = guest(&a);

	assert_int_equal(verify(false, nbd), 0);
	overwrite_image(&b, 'r', 7 << 20);
	overwrite_image(&a, 'r', SIZE - BLOCK);
	assert_int_equal(verify(false, nbd), 2 * BLOCK);
	assert_false(are_images_equal());
	assert_int_equal(verify(true, nbd), 2 * BLOCK);
	assert_same_images();
	nbd_close(nbd);
}

static void test_verification_of_equal_replicas_sends_less_than_a_hundredth(void **state)
{
	struct nbd_handle *nbd = guest(&a);

	for (uint64_t at = 0; at < SIZE; at += 1 << 20)
		guest_write(nbd, 'x', 1 << 20, at);
	nbd_close(nbd);
	atomic_store(&network.bytes, 0);
	assert_int_equal(verify(false, NULL), 0);
	assert_in_range(atomic_load(&network.bytes), 1, SIZE / 100);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(test_all_write_types_reach_both_replicas),
		TEST(test_replica_handles_pipelined_requests),
		TEST(test_killed_secondary_resyncs_after_restart),
		TEST(test_frozen_secondary_stalls_writes_then_resyncs),
		TEST(test_replicas_resync_after_network_partition),
		TEST(test_resync_sends_only_differing_blocks),
		TEST(test_dirty_bitmap_of_other_replica_pair_is_ignored),
		TEST(test_enospc_on_secondary_replica_stalls_writes_then_resyncs),
		TEST(test_write_error_on_primary_continues_on_secondary),
		TEST(test_write_error_on_standalone_primary_fails_write),
		TEST(test_killed_primary_resyncs_from_dirty_bitmap),
		TEST(test_frozen_old_primary_cannot_write_after_failover),
		TEST(test_read_error_on_primary_falls_back_to_secondary),
		TEST(test_old_primary_resyncs_after_failover),
		TEST(test_replica_role_swap_needs_no_resync),
		TEST(test_replica_rejects_unauthorized_hosts),
		TEST(test_rolled_back_or_replaced_image_is_refused),
		TEST(test_new_client_does_not_read_image_that_was_just_overwritten),
		TEST(test_secondary_rolled_back_with_its_map_is_refused),
		TEST(test_image_without_superblock_keeps_its_data_if_no_generation_is_known),
		TEST(test_verification_finds_exactly_the_rotten_blocks_while_guest_writes),
		TEST(test_verification_of_equal_replicas_sends_less_than_a_hundredth),
	};

	signal(SIGPIPE, SIG_IGN);
	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, set_up, pki_tear_down);
}
