/* The leader's manager on the three hosts of model_fixture.h, and on node 4 if a test adds it. */
#pragma once

#include "clusterd/core/manager/manager.h"
#include "tests/unit/model_fixture.h"

/* Lets a new leader decide for so many seconds, and applies what it proposes. `agents`, unless NULL, is called after
 * each second. absent: the node that is no member; 0: none. */
static inline void run_manager(struct fixture *f, unsigned seconds, void (*agents)(struct fixture *f), uint32_t absent)
{
	static const uint32_t nodes[] = {1, 2, 3, 4};
	uint32_t members[4];
	struct manager *mgr = manager_new();
	struct manager_event e = {.type = MANAGER_EVENT_MEMBERS, .epoch = f->epoch};

	e.u.members.nodes = e.u.members.seen = nodes;
	e.u.members.n_nodes = e.u.members.n_seen = model_host_by_node_id(&f->m, 4) ? 4 : 3;
	for (size_t i = 0; i < e.u.members.n_nodes; i++)
		if (nodes[i] != absent)
			members[e.u.members.n_members++] = nodes[i];
	e.u.members.members = e.u.members.synced = members;
	e.u.members.n_synced = e.u.members.n_members;
	for (unsigned s = 0; s <= seconds; s++) {
		const struct manager_action *actions;
		Gantry__Command *commands[64];
		size_t n;

		e.now_ms = 1000000 + s * 1000;
		e.wall_ms = f->time_ms += 1000;
		manager_step(mgr, &f->m, &e, &actions, &n);
		assert_in_range(n, 0, 64);
		for (size_t i = 0; i < n; i++)
			commands[i] = pb_clone(actions[i].command);
		e.type = MANAGER_EVENT_TICK;
		for (size_t i = 0; i < n; i++) {
			commands[i]->time_ms = f->time_ms;
			if (fixture_apply(f, commands[i]))
				e.type = MANAGER_EVENT_REFUSED;
			gantry__command__free_unpacked(commands[i], NULL);
		}
		if (agents)
			agents(f);
	}
	manager_free(mgr);
}

static inline void lead_with_agents(struct fixture *f, unsigned seconds, void (*agents)(struct fixture *f))
{
	run_manager(f, seconds, agents, 0);
}

static inline void lead_without(struct fixture *f, unsigned seconds, uint32_t absent)
{
	run_manager(f, seconds, NULL, absent);
}

static inline void lead(struct fixture *f, unsigned seconds)
{
	run_manager(f, seconds, NULL, 0);
}
