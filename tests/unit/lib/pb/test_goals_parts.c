/* Goals larger than a frame: the agent gets exactly what clusterd sent, or nothing. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/base/limits.h"
#include "lib/pb/goals_parts.h"
#include "lib/pb/pb.h"

/* With texts of so many bytes. */
static Gantry__AgentGoals *goals_of(size_t bytes, uint64_t index)
{
	Gantry__AgentGoals *goals = PB_NEW(Gantry__AgentGoals, gantry__agent_goals__init);
	char *text = mem_alloc(bytes / 4 + 1);

	memset(text, 'x', bytes / 4);
	goals->index = index;
	for (int i = 0; i < 4; i++) {
		Gantry__DomainGoal *goal = PB_NEW(Gantry__DomainGoal, gantry__domain_goal__init);

		goal->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
		pb_set_string(&goal->spec->cmdline, text);
		PB_APPEND(goals, domains, goal);
	}
	free(text);
	return goals;
}

static void test_large_desired_state_is_split_and_reassembled(void **state)
{
	Gantry__AgentGoals *goals = goals_of(3 * LIMIT_FRAME_BYTES, 7), *got = NULL;
	struct goals_parts parts = {0};
	struct buf packed = {0};
	Gantry__GoalsPart part;
	size_t at = 0, n = 0;
	struct err err;

	pb_pack(goals, &packed);
	while (goals_parts_next_message_fragment(&packed, &at, &part)) {
		assert_null(got);
		assert_true(protobuf_c_message_get_packed_size(&part.base) < LIMIT_FRAME_BYTES);
		assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), 0);
		n++;
	}
	assert_in_range(n, 12, 13);
	assert_non_null(got);
	assert_true(pb_equal(got, goals));
	gantry__agent_goals__free_unpacked(got, NULL);
	gantry__agent_goals__free_unpacked(goals, NULL);
	buf_free(&packed);
}

/* The first half of old goals, then new ones; and a part that is missing. */
static void test_partial_desired_state_is_never_assembled(void **state)
{
	Gantry__AgentGoals *old = goals_of(4 * LIMIT_GOALS_PART_BYTES, 7), *new = goals_of(1000, 8), *got = NULL;
	struct buf old_packed = {0}, new_packed = {0};
	struct goals_parts parts = {0};
	size_t old_at = 0, new_at = 0;
	Gantry__GoalsPart part;
	struct err err;

	pb_pack(old, &old_packed);
	pb_pack(new, &new_packed);
	assert_true(goals_parts_next_message_fragment(&old_packed, &old_at, &part));
	assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), 0);
	assert_null(got);
	assert_true(goals_parts_next_message_fragment(&new_packed, &new_at, &part));
	assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), 0);
	assert_int_equal(got->index, 8);
	gantry__agent_goals__free_unpacked(got, NULL);
	assert_true(goals_parts_next_message_fragment(&old_packed, &old_at, &part));
	assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), -EINVAL);
	assert_null(got);
	/* The first one and the third. */
	old_at = 0;
	assert_true(goals_parts_next_message_fragment(&old_packed, &old_at, &part));
	assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), 0);
	assert_true(goals_parts_next_message_fragment(&old_packed, &old_at, &part));
	assert_true(goals_parts_next_message_fragment(&old_packed, &old_at, &part));
	assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), -EINVAL);
	part.at = 0;
	part.whole_bytes = (uint64_t)LIMIT_GOALS_BYTES + 1;
	assert_int_equal(goals_parts_reassemble_message(&parts, &part, &got, &err), -EINVAL);
	gantry__agent_goals__free_unpacked(old, NULL);
	gantry__agent_goals__free_unpacked(new, NULL);
	buf_free(&old_packed);
	buf_free(&new_packed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_large_desired_state_is_split_and_reassembled),
		cmocka_unit_test(test_partial_desired_state_is_never_assembled),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
