/* A member that is lost just after a rotation of corosync's key gets time to return. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/leader_fixture.h"

#define HOST_STATE(x) GANTRY__HOST_STATE__HOST_STATE_##x

static void take_key_step(struct cluster *c, const char *name)
{
	fixture_okf(&c->f,
		    "{'proposer': 1, 'corosync_key_step': {'step': '%s', 'generation': 1, 'fingerprint': '%064d'}}",
		    name, 1);
}

static void commit_new_key(struct cluster *c)
{
	fixture_ok(&c->f, "{'fence_set': {'host': 'hostC', 'devices': [{'agent': 'fence_lab', 'level': 1}]}}");
	fixture_ok(&c->f, "{'corosync_key_rotate': {}}");
	take_key_step(c, "offer");
	take_key_step(c, "ready");
	take_key_step(c, "commit");
}

static void set_members(struct cluster *c, size_t n)
{
	static const uint32_t all[] = {1, 2, 3};

	step(c, (struct manager_event){.type = MANAGER_EVENT_MEMBERS,
				       .u.members = {.members = all, .n_members = n, .synced = all, .n_synced = n}});
}

static Gantry__HostState state_after(struct cluster *c, unsigned seconds)
{
	pass_seconds(c, seconds);
	return model_host(&c->f.m, "hostC")->state;
}

static void test_member_that_returns_after_rotation_is_not_fenced(void **state)
{
	struct cluster *c = *state;

	commit_new_key(c);
	take_key_step(c, "activated");
	pass_seconds(c, 25);
	set_members(c, 2);
	assert_int_equal(state_after(c, 14), HOST_STATE(LOST));
	set_members(c, 3);
	assert_int_equal(state_after(c, 1), HOST_STATE(ONLINE));
}

static void test_stalled_activation_delays_fencing_only_briefly(void **state)
{
	struct cluster *c = *state;

	commit_new_key(c);
	pass_seconds(c, 40);
	set_members(c, 2);
	assert_int_equal(state_after(c, 14), HOST_STATE(LOST));
	assert_int_equal(state_after(c, 2), HOST_STATE(FENCING));
}

static void test_member_lost_long_after_rotation_is_fenced_at_once(void **state)
{
	struct cluster *c = *state;

	commit_new_key(c);
	take_key_step(c, "activated");
	pass_seconds(c, 30);
	set_members(c, 2);
	assert_int_equal(state_after(c, 1), HOST_STATE(FENCING));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_member_that_returns_after_rotation_is_not_fenced),
		TEST(test_stalled_activation_delays_fencing_only_briefly),
		TEST(test_member_lost_long_after_rotation_is_fenced_at_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
