/* Three hosts and a leader whose proposals are applied at once. Include cmocka.h before. */
#pragma once

#include "clusterd/core/manager/manager.h"
#include "tests/unit/model_fixture.h"

struct cluster {
	struct fixture f;
	struct manager *leader;
	uint64_t now_ms;
};

/* Applies what the leader proposes. A host that it switches on does not boot. */
static inline void step(struct cluster *c, struct manager_event event)
{
	const struct manager_action *actions;
	size_t n;

	event.now_ms = c->now_ms;
	event.wall_ms = c->f.time_ms;
	event.epoch = 1;
	manager_step(c->leader, &c->f.m, &event, &actions, &n);
	for (size_t i = 0; i < n; i++)
		if (actions[i].type != MANAGER_ACTION_SWITCH_ON)
			assert_int_equal(fixture_apply(&c->f, (Gantry__Command *)actions[i].command), 0);
}

static inline void pass_seconds(struct cluster *c, unsigned seconds)
{
	while (seconds--) {
		c->now_ms += 1000;
		c->f.time_ms += 1000;
		step(c, (struct manager_event){.type = MANAGER_EVENT_TICK});
	}
}

static inline int setup(void **state)
{
	static const uint32_t all[] = {1, 2, 3};
	struct cluster *c = *state = mem_alloc(sizeof(*c));

	fixture_start(&c->f);
	fixture_three_hosts(&c->f);
	c->leader = manager_new();
	c->now_ms = 100000;
	step(c, (struct manager_event){.type = MANAGER_EVENT_MEMBERS,
				       .u.members = {.members = all, .n_members = 3, .synced = all, .n_synced = 3}});
	return 0;
}

static inline int teardown(void **state)
{
	struct cluster *c = *state;

	manager_free(c->leader);
	fixture_end(&c->f);
	free(c);
	return 0;
}
