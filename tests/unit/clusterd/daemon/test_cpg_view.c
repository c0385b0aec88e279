/* Deriving views of the group from corosync's callbacks, in the orders that real runs have shown (two descriptors,
 * members first, then the ring). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "clusterd/daemon/corosync/cpg_exits.h"
#include "clusterd/daemon/corosync/cpg_view.h"
#include "lib/base/limits.h"

static char trace[4096];
static uint64_t last_id;

static void on_view(void *data, uint64_t id, const uint32_t *members, size_t n)
{
	size_t at = strlen(trace);

	at += (size_t)snprintf(trace + at, sizeof(trace) - at, "view(");
	for (size_t i = 0; i < n; i++)
		at += (size_t)snprintf(trace + at, sizeof(trace) - at, "%s%u", i ? "," : "", members[i]);
	snprintf(trace + at, sizeof(trace) - at, ") ");
	assert_true(id != 0);
	last_id = id;
}

static void on_message(void *data, uint32_t sender, const uint8_t *message, size_t len)
{
	size_t at = strlen(trace);

	snprintf(trace + at, sizeof(trace) - at, "%u:%.*s ", sender, (int)len, (const char *)message);
}

static const struct cpg_view_sink sink = {.on_view = on_view, .on_message = on_message};

#define MEMBERS(view, nodes_changed, now, ...)                                                                         \
	CHANGE(view, ((struct cpg_view_change){.nodes = nodes_changed}), now, __VA_ARGS__)
#define CHANGE(view, change, now, ...)                                                                                 \
	cpg_view_on_confchg(view, (struct cpg_view_member[]){__VA_ARGS__},                                             \
			    sizeof((struct cpg_view_member[]){__VA_ARGS__}) / sizeof(struct cpg_view_member),          \
			    &(change), now)
#define DELIVER(view, sender, text) cpg_view_on_message(view, sender, (const uint8_t *)(text), strlen(text))
#define EXPECT(text)                                                                                                   \
	do {                                                                                                           \
		assert_string_equal(trace, text);                                                                      \
		trace[0] = '\0';                                                                                       \
	} while (0)

static struct cpg_view *fresh(void)
{
	trace[0] = '\0';
	return cpg_view_new(&sink, NULL);
}

static void test_own_cpg_join_is_delivered_after_ring_id_arrives(void **state)
{
	struct cpg_view *v = fresh();

	MEMBERS(v, false, 0, {1, 100});
	EXPECT("");
	cpg_view_on_ring(v, 1, 4);
	EXPECT("view(1) ");
	/* A process joins: no ring follows. */
	MEMBERS(v, false, 10, {2, 200}, {1, 100});
	EXPECT("view(1,2) ");
	cpg_view_free(v);
}

static void test_cpg_messages_are_held_until_membership_is_delivered(void **state)
{
	struct cpg_view *v = fresh();

	MEMBERS(v, false, 0, {1, 100}, {2, 200}, {3, 300});
	cpg_view_on_ring(v, 1, 4);
	DELIVER(v, 3, "a");
	EXPECT("view(1,2,3) 3:a ");
	/* Node 3 dies. What is delivered between the two callbacks belongs to the new configuration. */
	MEMBERS(v, true, 50, {1, 100}, {2, 200});
	DELIVER(v, 2, "b");
	DELIVER(v, 1, "c");
	EXPECT("");
	cpg_view_on_ring(v, 1, 8);
	EXPECT("view(1,2) 2:b 1:c ");
	DELIVER(v, 2, "d");
	EXPECT("2:d ");
	cpg_view_free(v);
}

static void test_membership_view_id_is_same_on_all_members(void **state)
{
	struct cpg_view *v = fresh();
	uint64_t one, two;

	/* One that was there, and one that joins: other orders of the same facts. */
	MEMBERS(v, false, 0, {1, 100});
	cpg_view_on_ring(v, 1, 4);
	cpg_view_on_ring(v, 1, 8);
	MEMBERS(v, false, 0, {1, 100}, {2, 200});
	one = last_id;
	cpg_view_reset(v);
	MEMBERS(v, false, 0, {2, 200}, {1, 100});
	cpg_view_on_ring(v, 1, 8);
	two = last_id;
	assert_true(one == two);
	/* The same nodes, but one process is another one: another view. */
	MEMBERS(v, false, 0, {2, 201}, {1, 100});
	assert_true(last_id != one);
	/* Or another ring. */
	MEMBERS(v, false, 0, {2, 200}, {1, 100});
	assert_true(last_id == one);
	cpg_view_on_ring(v, 1, 12);
	assert_true(last_id != one);
	cpg_view_free(v);
}

static void test_host_that_reboots_while_a_ring_forms_gets_the_view_of_the_others(void **state)
{
	struct cpg_view *rebooted = fresh(), *stayed = fresh();
	struct cpg_view_member former = {1, 100};
	struct cpg_view_change ends = {.left = &former, .n_left = 1};
	uint64_t expected;

	MEMBERS(rebooted, false, 0, {1, 101});
	cpg_view_on_ring(rebooted, 1, 8);
	MEMBERS(rebooted, true, 0, {1, 101}, {2, 200}, {3, 300});
	cpg_view_on_ring(rebooted, 1, 16);
	expected = last_id;
	MEMBERS(stayed, false, 0, {1, 100}, {3, 300});
	cpg_view_on_ring(stayed, 1, 4);
	MEMBERS(stayed, true, 0, {1, 100}, {1, 101}, {2, 200}, {3, 300});
	CHANGE(stayed, ends, 0, {1, 101}, {2, 200}, {3, 300});
	cpg_view_on_ring(stayed, 1, 16);
	assert_true(last_id == expected);
	cpg_view_free(rebooted);
	cpg_view_free(stayed);
}

/* Found on real corosyncs (tests/lab/cluster/test_corosync_conformance.py): a clusterd comes and goes, and the others
 * would be in the view that they were in before. */
static void test_membership_view_id_is_never_reused(void **state)
{
	struct cpg_view *b = fresh(), *c = fresh();
	struct cpg_view_member a1 = {1, 100}, a2 = {1, 101}, joiner = {3, 300};
	struct cpg_view_change own = {.joined = &joiner, .n_joined = 1}, comes = {.joined = &a1, .n_joined = 1},
			       goes = {.left = &a1, .n_left = 1}, comes_again = {.joined = &a2, .n_joined = 1},
			       goes_again = {.left = &a2, .n_left = 1};
	const struct cpg_view_change *later[] = {&comes, &goes, &comes_again, &goes_again};
	uint64_t seen[5];

	MEMBERS(b, false, 0, {2, 200});
	cpg_view_on_ring(b, 1, 4);
	CHANGE(b, own, 0, {2, 200}, {3, 300});
	seen[0] = last_id;
	CHANGE(c, own, 0, {3, 300}, {2, 200});
	cpg_view_on_ring(c, 1, 4);
	assert_true(last_id == seen[0]);
	for (size_t i = 0; i < 4; i++) {
		struct cpg_view_member all[] = {{2, 200}, {3, 300}, i < 2 ? a1 : a2};

		cpg_view_on_confchg(b, all, 3 - i % 2, later[i], 0);
		seen[i + 1] = last_id;
		cpg_view_on_confchg(c, all, 3 - i % 2, later[i], 0);
		assert_true(last_id == seen[i + 1]);
		for (size_t k = 0; k <= i; k++)
			assert_true(last_id != seen[k]);
	}
	cpg_view_free(b);
	cpg_view_free(c);
}

static void test_corosync_ring_change_alone_creates_new_membership_view(void **state)
{
	struct cpg_view *v = fresh();

	MEMBERS(v, false, 0, {1, 100});
	cpg_view_on_ring(v, 1, 4);
	EXPECT("view(1) ");
	/* A node without our process came or went. */
	cpg_view_on_ring(v, 1, 8);
	EXPECT("view(1) ");
	/* The same again says nothing. */
	cpg_view_on_ring(v, 1, 8);
	EXPECT("");
	cpg_view_free(v);
}

/* A host that slept: alone, then all, and one ring only. */
static void test_two_membership_changes_in_one_ring_give_two_views(void **state)
{
	struct cpg_view *v = fresh();
	uint64_t before;

	MEMBERS(v, false, 0, {1, 100}, {2, 200}, {3, 300});
	cpg_view_on_ring(v, 1, 4);
	before = last_id;
	trace[0] = '\0';
	MEMBERS(v, true, 9000, {3, 300});
	DELIVER(v, 3, "old");
	MEMBERS(v, true, 9000, {1, 100}, {2, 200}, {3, 300});
	EXPECT("view(3) 3:old ");
	DELIVER(v, 1, "new");
	EXPECT("");
	cpg_view_on_ring(v, 1, 12);
	EXPECT("view(1,2,3) 1:new ");
	assert_true(last_id != before);
	cpg_view_free(v);
}

static void test_membership_view_is_delivered_if_ring_id_is_late(void **state)
{
	struct cpg_view *v = fresh();

	MEMBERS(v, false, 0, {1, 100}, {2, 200});
	cpg_view_on_ring(v, 1, 4);
	trace[0] = '\0';
	MEMBERS(v, true, 1000, {1, 100});
	DELIVER(v, 1, "x");
	cpg_view_deliver_if_ring_late(v, 1000 + CPG_VIEW_HOLD_MS - 1);
	EXPECT("");
	assert_true(cpg_view_is_waiting_for_ring(v));
	cpg_view_deliver_if_ring_late(v, 1000 + CPG_VIEW_HOLD_MS);
	EXPECT("view(1) 1:x ");
	assert_false(cpg_view_is_waiting_for_ring(v));
	/* It comes all the same: a new view, with the right id. */
	cpg_view_on_ring(v, 1, 8);
	EXPECT("view(1) ");
	cpg_view_free(v);
}

static void test_held_cpg_messages_are_flushed_at_size_limit(void **state)
{
	struct cpg_view *v = fresh();
	size_t len = 1 << 20, n = 0;
	uint8_t *big = calloc(1, len);

	MEMBERS(v, false, 0, {1, 100});
	cpg_view_on_ring(v, 1, 4);
	MEMBERS(v, true, 0, {1, 100}, {2, 200});
	while (cpg_view_is_waiting_for_ring(v) && n < 100) {
		cpg_view_on_message(v, 2, big, len);
		n++;
		trace[0] = '\0';
	}
	assert_true(n >= LIMIT_CPG_HELD_BYTES / len && n < 100);
	free(big);
	cpg_view_free(v);
}

/* Two processes of one node, as while clusterd is restarted: the node counts once. */
static void test_node_with_two_cpg_processes_counts_once(void **state)
{
	struct cpg_view *v = fresh();

	MEMBERS(v, false, 0, {1, 100}, {2, 200}, {1, 101});
	cpg_view_on_ring(v, 1, 4);
	EXPECT("view(1,2) ");
	cpg_view_free(v);
}

/* As corosync 3.1.7 tells it: the process leaves the group, and 7 ms later a ring without its node is there. */
static void test_clean_corosync_shutdown_is_distinguished_from_host_loss(void **state)
{
	uint32_t ended[LIMIT_MEMBERS];
	const uint32_t all[] = {1, 2, 3}, two[] = {1, 2};
	struct cpg_exits e = {0};

	cpg_exits_record_clean_leave(&e, 3, 1000);
	assert_int_equal(cpg_exits_find_clean_ring_leaves(&e, two, 2, 1007, ended), 1);
	assert_int_equal(ended[0], 3);
	/* Said once. */
	assert_int_equal(cpg_exits_find_clean_ring_leaves(&e, two, 2, 1010, ended), 0);
	/* Its clusterd ended, and much later its host was lost; or the host was lost and nobody left the group before.
	 */
	cpg_exits_record_clean_leave(&e, 3, 2000);
	assert_int_equal(cpg_exits_find_clean_ring_leaves(&e, all, 3, 2005, ended), 0);
	assert_int_equal(cpg_exits_find_clean_ring_leaves(&e, two, 2, 2000 + CPG_EXITS_MS, ended), 0);
	assert_int_equal(cpg_exits_find_clean_ring_leaves(&e, two, 2, 9000, ended), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_own_cpg_join_is_delivered_after_ring_id_arrives),
		cmocka_unit_test(test_cpg_messages_are_held_until_membership_is_delivered),
		cmocka_unit_test(test_membership_view_id_is_same_on_all_members),
		cmocka_unit_test(test_host_that_reboots_while_a_ring_forms_gets_the_view_of_the_others),
		cmocka_unit_test(test_membership_view_id_is_never_reused),
		cmocka_unit_test(test_corosync_ring_change_alone_creates_new_membership_view),
		cmocka_unit_test(test_two_membership_changes_in_one_ring_give_two_views),
		cmocka_unit_test(test_membership_view_is_delivered_if_ring_id_is_late),
		cmocka_unit_test(test_held_cpg_messages_are_flushed_at_size_limit),
		cmocka_unit_test(test_node_with_two_cpg_processes_counts_once),
		cmocka_unit_test(test_clean_corosync_shutdown_is_distinguished_from_host_loss),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
