/* One migration of vm1 from host1 to host2 in the world of sim_agent_world.h, and who may die in it. Include cmocka.h
 * before. */
#pragma once

#include "tests/unit/sim_agent_world.h"

static uint64_t task_id;

static struct sim_migration *side(unsigned host)
{
	for (struct sim_migration *m = world->s.host[host].agent->migrations; m; m = m->next)
		if (m->task.id == task_id)
			return m;
	return NULL;
}

static bool is_committed(void)
{
	return model_task(&world->f.m, task_id)->committed;
}
static bool is_over(void)
{
	return model_task(&world->f.m, task_id)->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING;
}

static void migrate(void)
{
	world_do("{'migrate_start': {'domain': 'vm1', 'destination': 'host2'}}");
	task_id = world->f.result->task_id;
}

static void abort_now(void)
{
	world_do("{'migrate_abort': {'task_id': %llu, 'reason': 'the test says so'}}", (unsigned long long)task_id);
}

enum victim {
	SOURCE_AGENT,
	DESTINATION_AGENT,
	SOURCE_QEMU,
	DESTINATION_QEMU,
	SOURCE_HOST,
	DESTINATION_HOST,
	NETWORK,
	STORE,
	VICTIMS
};

static void crash_vm(unsigned host)
{
	struct sim_vm *vm = vm_at(host, 1);

	if (vm)
		vm_kill(&world->s, vm);
}

static void host_is_dead(unsigned host)
{
	world_do("{'host_state': {'name': 'host%u', 'state': 'lost', 'incarnation': 1, 'reason': 'gone'}}", host);
	/* As the manager does. */
	if (!is_over() && !is_committed())
		abort_now();
	world_do("{'host_state': {'name': 'host%u', 'state': 'fencing', 'incarnation': 1}}", host);
	world_do("{'host_state': {'name': 'host%u', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}", host);
}

static void strike(enum victim v)
{
	struct sim *s = &world->s;
	unsigned host = v % 2 ? 2 : 1;

	switch (v) {
	case SOURCE_AGENT:
	case DESTINATION_AGENT:
		agent_stop(s, &s->host[host]);
		world_ms(500);
		agent_start(s, &s->host[host]);
		agent_connected(s, &s->host[host], true);
		world_goals();
		return;
	case SOURCE_QEMU:
	case DESTINATION_QEMU:
		crash_vm(host);
		return;
	case SOURCE_HOST:
	case DESTINATION_HOST:
		host_power_off(s, &s->host[host], "the test");
		world->out_of_quorum[host] = true;
		host_is_dead(host);
		return;
	case NETWORK:
		world->cut[1][2] = true;
		world_ms(12000);
		world->cut[1][2] = false;
		return;
	case STORE:
		world->cut[1][0] = true;
		world_ms(3000);
		world->cut[1][0] = false;
		return;
	default:
		return;
	}
}
