/* The queue of migrations. A host takes part in a limited number at once (SETTING_MIGRATION_CONCURRENT; more while the
 * leader drains it, Task.at_once). A further one is a running task in STAGE_NONE: no agent knows it, but its capacity
 * on the destination is reserved. A command that ends a migration or changes the limits also starts the next ones, so
 * no leader has to remember them.
 *
 * The oldest migration whose two hosts are free starts first. One that waits for its source does not block others to
 * its destination, so a long drain does not delay a single migration. The users of one project get half of a host's
 * slots. */
#include <stdio.h>

#include "clusterd/core/model/access/access_projects.h"
#include "lib/cluster/migration.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"

struct load {
	unsigned moves, waiting;
	unsigned most; /* the limit; migrations that have waited longer may start as well as the drain's next one */
};

static bool is_migration_active(const Gantry__Task *task)
{
	return task->kind == KIND(MIGRATE) && task->state == TASK(RUNNING) && task->stage != STAGE(NONE);
}

unsigned model_max_parallel_migrations(const Gantry__ClusterModel *s)
{
	return (unsigned)SETTING(s, MIGRATION_CONCURRENT) ?: MIGRATION_CONCURRENT_DEFAULT;
}

/* The last entry is for hosts that were removed, and those of other clusters. */
static struct load *host_migration_counters(const struct model *m, struct load *loads, const char *host)
{
	return &loads[model_host_array_index(m, host)];
}

static void begin_migration(struct model_apply *a, Gantry__Task *task)
{
	const char *own = a->m->own_host;

	task->stage = STAGE(PRE_MIGRATION);
	KEEP_WHY(task, NULL);
	model__end_migration_replica_wait(a, task);
	/* The command that ended another migration may not concern the hosts of this one. */
	if (own && (model_str_equal(own, task->source) || model_str_equal(own, task->destination)))
		model__mark_host_dirty(a);
	model__log_event(a, INFO, "domain", task->domain_name, "migration-started",
			 "task %llu migrates %s from %s to %s", (unsigned long long)task->id, task->domain_name,
			 task->source, task->destination);
}

static void set_migration_queued_reason(struct model_apply *a, Gantry__Task *task, const char *busy, struct load *load)
{
	bool is_new = !task->why && model_str_empty(task->reason);
	const char *moves = NUMBER(a, load->moves);
	const struct why *why = load->waiting ? WHY(a, HOST_BUSY_BEHIND, busy, moves, NUMBER(a, load->waiting))
					      : WHY(a, HOST_BUSY, busy, moves);

	load->waiting++;
	KEEP_WHY(task, why);
	if (is_new)
		model__log_event(a, INFO, "domain", task->domain_name, "migration-waits",
				 "task %llu, migration of %s from %s to %s, %s", (unsigned long long)task->id,
				 task->domain_name, task->source, task->destination, why->text);
}

static void count_active_migration(const Gantry__Task *task, struct load *load)
{
	load->moves++;
	load->most = load->most > task->at_once ? load->most : task->at_once;
}

/* A limit set by an administrator applies to all. */
static bool is_at_migration_limit(const Gantry__ClusterModel *s, const Gantry__Task *task, const struct load *load)
{
	return load->moves >= model_max_parallel_migrations(s) &&
	       (SETTING(s, MIGRATION_CONCURRENT) || (load->moves >= task->at_once && load->moves >= load->most));
}

/* The active migrations that use a project's share. */
struct charged {
	Gantry__Task **tasks;
	size_t n_tasks;
};

static bool is_project_share_used(const struct model *m, const struct charged *active, uint32_t project_id,
				  const char *host)
{
	unsigned n = 0;

	for (size_t i = 0; i < active->n_tasks; i++)
		n += active->tasks[i]->project_id == project_id &&
		     (model_str_equal(active->tasks[i]->source, host) ||
		      model_str_equal(active->tasks[i]->destination, host));
	return n && n >= model_max_parallel_migrations(m->state) / 2;
}

static bool waits_for_project(const struct model *m, const struct charged *active, const Gantry__Task *task)
{
	const Gantry__Host *source = model_host(m, task->source);
	uint32_t id = access_charged_project_of_migration(m, task);

	/* A drain that has no migration of its own left waits for this one. */
	if (!id || (source && source->drain && !model_find_drain_migration(m, task->source)))
		return false;
	return is_project_share_used(m, active, id, task->source) ||
	       is_project_share_used(m, active, id, task->destination);
}

static void occupy_migration_slots(const struct model *m, Gantry__Task *task, struct load *loads,
				   struct charged *active)
{
	count_active_migration(task, host_migration_counters(m, loads, task->source));
	count_active_migration(task, host_migration_counters(m, loads, task->destination));
	if (access_charged_project_of_migration(m, task))
		PB_APPEND(active, tasks, task);
}

void model__start_queued_migrations(struct model_apply *a)
{
	_cleanup_free_ struct load *loads = mem_alloc((a->s->n_hosts + 1) * sizeof(*loads));
	struct charged active = {0};

	MODEL_EACH (i, a->m, MODEL_SET_MIGRATIONS)
		if (is_migration_active(a->s->tasks[i]))
			occupy_migration_slots(a->m, a->s->tasks[i], loads, &active);
	MODEL_EACH (i, a->m, MODEL_SET_MIGRATIONS) {
		Gantry__Task *task = a->s->tasks[i];
		struct load *source, *destination;

		if (!model__migration_is_queued(task) || !model__are_target_disks_ready(a->m, task) ||
		    peer_migration_offer_is_pending(task) || !model__are_replicas_on_target(a, task))
			continue;
		source = host_migration_counters(a->m, loads, task->source);
		destination = host_migration_counters(a->m, loads, task->destination);
		if (waits_for_project(a->m, &active, task)) {
			KEEP_WHY(task, WHY_TEXT(a, "queued: its project uses its share of a host's migrations"));
		} else if (is_at_migration_limit(a->s, task, source)) {
			set_migration_queued_reason(a, task, task->source, source);
		} else if (is_at_migration_limit(a->s, task, destination)) {
			set_migration_queued_reason(a, task, task->destination, destination);
		} else {
			begin_migration(a, task);
			occupy_migration_slots(a->m, task, loads, &active);
		}
	}
	free(active.tasks);
}

/* Concurrent migrations share the host's limit equally. */
uint64_t model__migration_bandwidth_share(const struct model *m, const Gantry__Task *task)
{
	uint64_t host = SETTING(m->state, MIGRATION_BANDWIDTH),
		 own = task->options ? task->options->bandwidth_bytes_per_s : 0;
	uint64_t senders = !is_migration_active(task), share; /* a migration that has not begun counts, too */

	if (!host)
		return own;
	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		const Gantry__Task *other = m->state->tasks[i];

		senders += is_migration_active(other) && (!other->committed || other->post_copy) &&
			   model_str_equal(other->source, task->source);
	}
	share = host / (senders ? senders : 1);
	return own && own < share ? own : share;
}
