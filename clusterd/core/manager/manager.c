/* The leader's decisions. Each step examines hosts (lost, returning, to be fenced), then migrations (to be aborted),
 * then domains (to be started). A proposal is not repeated until the model has changed there, the proposal was refused,
 * or some time has passed. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/migrations/peers.h"

#define PENDING_KEPT_MS 600000
#define PRUNE_EVERY_MS 60000 /* not after each command, because it examines all entries */
#define REFUSED_PAUSE_MS 500

struct manager *manager_new(void)
{
	return mem_alloc(sizeof(struct manager));
}

static void free_manager_step_state(struct manager *mgr)
{
	for (size_t i = 0; i < mgr->n_commands; i++)
		gantry__command__free_unpacked(mgr->commands[i], NULL);
	for (size_t i = 0; i < mgr->n_texts; i++)
		free(mgr->texts[i]);
	mgr->n_actions = mgr->n_commands = mgr->n_texts = mgr->n_preemptibles = mgr->n_awaited = 0;
	free(mgr->preemptibles);
	free(mgr->first_preemptible);
	free(mgr->first);
	mgr->planner_is_current = false;
	mgr->plain_planner = planner_free(mgr->plain_planner);
	mgr->storm = STORM_UNKNOWN;
	mgr->preemptibles = NULL;
	mgr->first_preemptible = NULL;
	mgr->first = NULL;
}

static void clear_host_loads(struct manager *mgr)
{
	for (size_t i = 0; i < mgr->loads.n; i++)
		gantry__host_soft__free_unpacked((Gantry__HostSoft *)mgr->loads.hosts[i], NULL);
	free((void *)mgr->loads.hosts);
	mgr->loads = (struct planner_loads){0};
}

static void free_pending_decision(struct pending *p)
{
	free(p->name);
	free(p);
}

void manager_free(struct manager *mgr)
{
	if (!mgr)
		return;
	free_manager_step_state(mgr);
	planner_free(mgr->planner);
	clear_host_loads(mgr);
	free(mgr->watched);
	free(mgr->members);
	free(mgr->nodes);
	free(mgr->answering);
	free(mgr->seen);
	free(mgr->returning);
	free(mgr->synced);
	HASH_TABLE_EACH (e, &mgr->pending)
		free_pending_decision(e->item);
	hash_table_free(&mgr->pending);
	free(mgr->fences);
	free(mgr->actions);
	free(mgr->commands);
	free(mgr->texts);
	free(mgr);
}

/* Removes expired entries; otherwise those of deleted objects would accumulate. */
static void prune_pending_decisions(struct manager *mgr)
{
	struct hash_table kept = {0};

	if (mgr->now_ms < mgr->prune_ms)
		return;
	mgr->prune_ms = mgr->now_ms + PRUNE_EVERY_MS;
	hash_table_reserve(&kept, mgr->pending.n);
	HASH_TABLE_EACH (e, &mgr->pending) {
		struct pending *p = e->item;

		if (p->again_ms > mgr->now_ms || mgr->now_ms - p->again_ms < PENDING_KEPT_MS)
			hash_table_add(&kept, e->hash)->item = p;
		else
			free_pending_decision(p);
	}
	hash_table_free(&mgr->pending);
	mgr->pending = kept;
}

/* ---- what is kept between steps (docs/internals/model.md) -------------------- */

/* Returns false if no decision about the host can be due. */
static bool host_may_need_ha_decision(const struct manager *mgr, const Gantry__Host *h)
{
	return h->state != HOST(ONLINE) || h->mode != MODE(ACTIVE) || h->waking || h->n_lost_pools ||
	       !manager__contains_node_id(mgr->members, mgr->n_members, h->node_id);
}

static void update_hosts_needing_decisions(struct manager *mgr, const struct model *m)
{
	if (mgr->layout && mgr->layout == model_layout_version(m))
		return;
	mgr->layout = model_layout_version(m);
	mgr->planner = planner_free(mgr->planner);
	mgr->watched = mem_realloc(mgr->watched, m->state->n_hosts * sizeof(*mgr->watched));
	mgr->n_watched = 0;
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (host_may_need_ha_decision(mgr, m->state->hosts[i]))
			mgr->watched[mgr->n_watched++] = m->state->hosts[i];
}

bool manager_cache_is_valid(struct manager *mgr, const struct model *m)
{
	struct planner *fresh;
	size_t n = 0;
	bool right = true;

	update_hosts_needing_decisions(mgr, m);
	for (size_t i = 0; right && i < m->state->n_hosts; i++)
		if (host_may_need_ha_decision(mgr, m->state->hosts[i]))
			right = n < mgr->n_watched && mgr->watched[n++] == m->state->hosts[i];
	if (!right || !mgr->planner)
		return right;
	manager__update_planner(mgr, m);
	fresh = manager__new_planner(mgr, m);
	right = planner_equals(mgr->planner, fresh);
	planner_free(fresh);
	return right;
}

/* ---- migrations ------------------------------------------------------------ */

static void propose_migration_abort(struct manager *mgr, const Gantry__Task *j, bool cancelled, const char *reason)
{
	char id[24];
	Gantry__Command *c;

	snprintf(id, sizeof(id), "%" PRIu64, j->id);
	if (!manager__may_propose(mgr, "task", id, cancelled))
		return;
	c = manager__propose(mgr, "task %" PRIu64 " is aborted: %s", j->id, reason);
	c->body_case = GANTRY__COMMAND__BODY_MIGRATE_ABORT;
	c->migrate_abort = PB_NEW(Gantry__CmdMigrateAbort, gantry__cmd_migrate_abort__init);
	c->migrate_abort->task_id = j->id;
	c->migrate_abort->retry_id = j->retry_id;
	c->migrate_abort->cancelled = cancelled;
	pb_set_string(&c->migrate_abort->reason, reason);
}

/* Explains a cancelled migration. A user, the end of a drain or the beginning of another one can request it
 * (host_mode.c). */
static void describe_migration_cancel(const struct model *m, const Gantry__Task *j, char *buf, size_t size)
{
	const Gantry__Host *source = model_host(m, j->source), *destination = model_host(m, j->destination);

	if (j->drain && source && source->mode != GANTRY__HOST_MODE__HOST_MODE_DRAINING)
		snprintf(buf, size, "%s is not being drained any more", source->name);
	else if (destination && destination->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING)
		snprintf(buf, size, "its destination %s is being drained", destination->name);
	else
		snprintf(buf, size, "cancelled by the user");
}

/* The model has checked the destination at the start, but a migration may wait and copy for long. */
static void abort_migration_to_degraded_host(struct manager *mgr, const struct model *m, const Gantry__Task *j,
					     const Gantry__Host *source, const Gantry__Host *destination)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, j->domain_uuid);
	char fault[HOST_HEALTH_CHARS], reason[HOST_HEALTH_CHARS + 2 * LIMIT_NAME_CHARS];

	if (!d || j->remote || (j->options && j->options->to_cordoned) || MUTANT(degraded_destination) ||
	    !host_health_find_fault(destination, d->spec, source, fault))
		return;
	snprintf(reason, sizeof(reason), "the destination %s is degraded: %s", destination->name, fault);
	propose_migration_abort(mgr, j, false, reason);
}

/* A migration may wait in the queue for long. Until its hosts are at work, it has to pass the checks again whenever
 * hosts or rules have changed. The planner has approved the leader's own moves, in whose course a rule may be broken.
 */
static void recheck_unbegun_migration(struct manager *mgr, const struct model *m, const Gantry__Task *j,
				      const Gantry__Host *destination)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, j->domain_uuid);
	struct buf why = {0};
	struct pending *passed;

	if (!d || j->remote || j->stage > STAGE(PRE_MIGRATION))
		return;
	passed = manager__get_pending_decision(mgr, "recheck", d->spec->uuid);
	if (passed->state == mgr->layout)
		return;
	if (!migration_check_again(m, d, j, &why) && j->by && !*j->balance_reason && !j->options->to_cordoned)
		planner_rule_forbids_host(manager__get_planner(mgr, m), d, destination, &why);
	if (why.len)
		propose_migration_abort(mgr, j, false, buf_str(&why));
	else
		passed->state = mgr->layout;
	buf_free(&why);
}

static void decide_migration_abort(struct manager *mgr, const struct model *m, const Gantry__Task *j)
{
	const Gantry__Host *source, *destination;
	char reason[2 * LIMIT_NAME_CHARS];
	bool source_ok, destination_ok;

	if (j->kind != KIND(MIGRATE) || j->state != TASK(RUNNING) || j->committed || peer_migration_in_doubt(j))
		return;
	if (j->cancel_requested) {
		describe_migration_cancel(m, j, reason, sizeof(reason));
		propose_migration_abort(mgr, j, true, reason);
		return;
	}
	source = model_host(m, j->source);
	destination = model_host(m, j->destination);
	/* Each cluster watches its own host. */
	source_ok = (source && source->state == HOST(ONLINE)) || (j->remote && j->remote->incoming);
	destination_ok = (destination && destination->state == HOST(ONLINE)) || (j->remote && !j->remote->incoming);
	if (source_ok && destination_ok) {
		abort_migration_to_degraded_host(mgr, m, j, source, destination);
		recheck_unbegun_migration(mgr, m, j, destination);
		return;
	}
	if (!destination_ok)
		snprintf(reason, sizeof(reason), "the destination %s is %s", j->destination,
			 destination ? model_host_state_string(destination->state) : "removed");
	else
		snprintf(reason, sizeof(reason), "the source %s is %s", j->source,
			 source ? model_host_state_string(source->state) : "removed");
	propose_migration_abort(mgr, j, false, reason);
}

/* ---- automatic action ------------------------------------------------------- */

/* Switches automatic action on again after its time: by the leader's clock or, if that is wrong, after the requested
 * duration under this leader. */
static void rearm_ha_if_due(struct manager *mgr, const struct model *m)
{
	const Gantry__HaState *ha = m->state->ha;
	Gantry__Command *c;

	if (!model_is_ha_disarmed(m))
		return;
	if (mgr->wall_ms < ha->until_ms &&
	    mgr->now_ms - manager__state_entered_at_ms(mgr, "disarmed", "cluster", ha->until_ms) < ha->for_ms)
		return;
	if (!manager__may_propose(mgr, "arm", "cluster", ha->until_ms))
		return;
	c = manager__propose(mgr, "HA is armed again: the timeout has expired");
	c->body_case = GANTRY__COMMAND__BODY_HA_ARM;
	c->ha_arm = PB_NEW(Gantry__CmdHaArm, gantry__cmd_ha_arm__init);
	c->ha_arm->armed = true;
	pb_set_string(&c->ha_arm->reason, "the timeout of 'ha disarm' has expired");
}

/* ---- the step -------------------------------------------------------------- */

static void copy_node_ids(uint32_t **ids, size_t *n, const uint32_t *from, size_t n_from)
{
	free(*ids);
	*ids = mem_dup(from, n_from * sizeof(*from));
	*n = n_from;
	qsort(*ids, *n, sizeof(**ids), manager__compare_node_ids);
}

static void update_manager_membership(struct manager *mgr, const struct manager_event *event)
{
	copy_node_ids(&mgr->members, &mgr->n_members, event->u.members.members, event->u.members.n_members);
	copy_node_ids(&mgr->synced, &mgr->n_synced, event->u.members.synced, event->u.members.n_synced);
	copy_node_ids(&mgr->seen, &mgr->n_seen, event->u.members.seen, event->u.members.n_seen);
	copy_node_ids(&mgr->nodes, &mgr->n_nodes, event->u.members.nodes, event->u.members.n_nodes);
	copy_node_ids(&mgr->answering, &mgr->n_answering, event->u.members.answering, event->u.members.n_answering);
	mgr->patience_until_ms = event->u.members.patience_until_ms;
	mgr->formed_ms = event->u.members.formed_ms;
	mgr->boot_until_ms = event->u.members.boot_until_ms;
	mgr->n_returning = event->u.members.n_returning;
	free(mgr->returning);
	mgr->returning = mem_dup(event->u.members.returning, mgr->n_returning * sizeof(*mgr->returning));
	mgr->layout = 0;
}

static void update_host_loads(struct manager *mgr, const struct planner_loads *loads)
{
	const Gantry__HostSoft **hosts = mem_alloc((loads->n + 1) * sizeof(*hosts));

	clear_host_loads(mgr);
	mgr->planner = planner_free(mgr->planner);
	for (size_t i = 0; i < loads->n; i++)
		hosts[i] = pb_clone(loads->hosts[i]);
	mgr->loads = (struct planner_loads){.hosts = hosts, .n = loads->n};
}

/* Drains and the balance belong here: they may only use the capacity that the waiting domains have left in this step.
 */
static void decide_capacity_dependent_work(struct manager *mgr, const struct model *m, enum manager_event_type event)
{
	mgr->postponed = event == MANAGER_EVENT_MODEL && mgr->now_ms < mgr->rest_until_ms;
	if (mgr->postponed)
		return;
	manager__place_waiting_domains(mgr, m);
	manager__decide_drains(mgr, m);
	manager__advance_rolling_maint(mgr, m);
	/* One per plan and second. */
	if (event == MANAGER_EVENT_TICK) {
		manager__compare_clocks(mgr, m);
		manager__judge_silent_networks(mgr, m);
		manager__end_probations(mgr, m);
		manager__evacuate_degraded_hosts(mgr, m);
		manager__decide_backups(mgr, m);
		manager__decide_backup_objectives(mgr, m);
		manager__maintain_replicas(mgr, m);
	}
	if (event == MANAGER_EVENT_LOADS)
		manager__decide_balance(mgr, m);
	manager__decide_host_power(mgr, m, event == MANAGER_EVENT_LOADS);
}

uint64_t manager_next_deadline_ms(const struct manager *mgr)
{
	return mgr->postponed ? mgr->rest_until_ms : UINT64_MAX;
}

void manager_step(struct manager *mgr, const struct model *m, const struct manager_event *event,
		  const struct manager_action **ret, size_t *ret_n)
{
	free_manager_step_state(mgr);
	mgr->now_ms = event->now_ms;
	mgr->began_ms = mgr->began_ms ?: event->now_ms;
	mgr->wall_ms = event->wall_ms;
	mgr->deaf_ms = event->deaf_ms;
	mgr->zone = event->zone;
	prune_pending_decisions(mgr);
	mgr->epoch = event->epoch;
	if (event->type == MANAGER_EVENT_MEMBERS)
		update_manager_membership(mgr, event);
	if (event->type == MANAGER_EVENT_LOADS)
		update_host_loads(mgr, &event->u.loads);
	if (event->type == MANAGER_EVENT_FENCED)
		manager__on_fence_result(mgr, m, event);
	if (event->type == MANAGER_EVENT_REFUSED)
		HASH_TABLE_EACH (entry, &mgr->pending) {
			struct pending *p = entry->item;

			if (strncmp(p->kind, "retry", 5) != 0 && strncmp(p->kind, "note", 4) != 0 &&
			    p->again_ms > mgr->now_ms + REFUSED_PAUSE_MS)
				p->again_ms = mgr->now_ms + REFUSED_PAUSE_MS;
		}
	/* Without members no host is lost yet. And the model must have a command of this epoch; otherwise the previous
	 * leader's last commands may not be applied yet. */
	if (mgr->n_members && m->state->applied_epoch == mgr->epoch) {
		update_hosts_needing_decisions(mgr, m);
		rearm_ha_if_due(mgr, m);
		manager__decide_host_states(mgr, m);
		MODEL_EACH (i, m, MODEL_SET_MIGRATIONS)
			decide_migration_abort(mgr, m, m->state->tasks[i]);
		if (!event->awaits_rosters) {
			manager__assign_volume_hosts(mgr, m);
			manager__assign_gateways(mgr, m);
			decide_capacity_dependent_work(mgr, m, event->type);
		}
	}
	*ret = mgr->actions;
	*ret_n = mgr->n_actions;
}
