#include <stdlib.h>

#include "clusterd/core/model/migrations/live_update.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/migration.h"
#include "lib/cluster/pool_full.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/hosts/host_network_health.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/pb/level_marks.h"

/* The commands that a report requires. */
struct report_commands {
	const struct model *m;
	const char *host;
	const Gantry__AgentReport *report;
	size_t next; /* the report's next domain; usually in the order of the model */
	Gantry__Command **commands;
	size_t n;
};

static Gantry__Command *add_command_from_agent_report(struct report_commands *f, Gantry__Command__BodyCase body)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = body;
	pb_array_insert(&f->commands, &f->n, f->n, c);
	return c;
}

/* ---- the host ------------------------------------------------------------------ */

static bool is_pool_unavailable(const struct report_commands *f, const Gantry__PoolReport *reported)
{
	const Gantry__Pool *p = model_pool(f->m, reported->name);

	/* The report may refer to an earlier pool of that name. */
	return reported->checked && !reported->ok && p &&
	       (model_str_empty(reported->target) || model_str_equal(reported->target, p->target));
}

static bool is_reported_pool_nearly_full(const struct report_commands *f, const Gantry__Host *h,
					 const Gantry__PoolReport *reported)
{
	return model_pool(f->m, reported->name) &&
	       pool_is_nearly_full(reported, pb_strings_contain(h->full_pools, h->n_full_pools, reported->name));
}

static bool is_pool_health_unchanged(const struct report_commands *f, const Gantry__Host *h)
{
	size_t lost = 0, full = 0;

	for (size_t i = 0; i < f->report->n_pools; i++) {
		const Gantry__PoolReport *reported = f->report->pools[i];
		bool is_lost = is_pool_unavailable(f, reported), is_full = is_reported_pool_nearly_full(f, h, reported);

		if ((is_lost && !pb_strings_contain(h->lost_pools, h->n_lost_pools, reported->name)) ||
		    (is_full && !pb_strings_contain(h->full_pools, h->n_full_pools, reported->name)))
			return false;
		lost += is_lost;
		full += is_full;
	}
	return lost == h->n_lost_pools && full == h->n_full_pools;
}

static void list_unavailable_and_full_pools(const struct report_commands *f, const Gantry__Host *h, Gantry__Host *info)
{
	for (size_t i = 0; i < f->report->n_pools; i++) {
		const Gantry__PoolReport *reported = f->report->pools[i];

		if (is_pool_unavailable(f, reported))
			pb_string_append(&info->lost_pools, &info->n_lost_pools, reported->name);
		if (is_reported_pool_nearly_full(f, h, reported))
			pb_string_append(&info->full_pools, &info->n_full_pools, reported->name);
	}
}

/* Returns whether the agent can receive work. After a host has returned, the QEMUs from before must have ended. */
static bool agent_is_ready(const struct report_commands *f, const Gantry__Host *h)
{
	/* It cannot accept its goals. */
	if (f->report->untaken_index)
		return false;
	/* Its online_index is not set yet. A readiness reported now would be withdrawn, with a warning, once it is. */
	if (h->state == HOST(JOINING) || h->state == HOST(DEAD))
		return h->agent_connected;
	return h->agent_connected || (!f->report->host->leftovers && f->report->goals_index >= h->online_index);
}

static bool is_self_fence_rearmed(const struct report_commands *f, const Gantry__Host *h)
{
	return h->unguarded && !model_is_ha_disarmed(f->m) && f->m->state->ha &&
	       f->report->goals_index >= f->m->state->ha->armed_index;
}

static bool have_host_facts_changed(const Gantry__Host *h, const Gantry__Host *reported)
{
	return reported->facts && (!h->facts || !pb_equal(h->facts, reported->facts));
}

/* The facts may follow the other results of a probe. Until then those in the model are not valid. */
static bool are_host_facts_awaited(const Gantry__Host *h, const Gantry__Host *reported)
{
	return reported->probing ||
	       (!reported->facts && (h->probing || (h->facts && !model_str_equal(h->boot, reported->boot))));
}

static bool is_host_qemu_unchanged(const Gantry__Host *h, const Gantry__Host *reported)
{
	return h->probing == are_host_facts_awaited(h, reported) && !have_host_facts_changed(h, reported) &&
	       (!*reported->accel || model_str_equal(h->accel, reported->accel)) &&
	       (!*reported->qemu_version ||
		(model_str_equal(h->qemu_version, reported->qemu_version) &&
		 host_qemu_missing_components(h) == host_qemu_missing_components(reported)));
}

static bool are_host_conditions_unchanged(const Gantry__Host *h, const Gantry__Host *reported)
{
	for (size_t i = 0; i < reported->n_conditions; i++)
		if (condition_is_valid_host_report(reported->conditions[i]) &&
		    !condition_is_recorded(h->conditions, h->n_conditions, reported->conditions[i]))
			return false;
	return true;
}

static bool are_names_equal(char *const *a, size_t n_a, char *const *b, size_t n_b)
{
	for (size_t i = 0; i < n_a && i < n_b; i++)
		if (!model_str_equal(a[i], b[i]))
			return false;
	return n_a == n_b;
}

static bool are_maintenance_steps_unchanged(const struct model *m, const Gantry__Host *h, const Gantry__Host *reported)
{
	return model_feature_level(m) < LEVEL_1_1 ||
	       (are_names_equal(h->maintenance_steps, h->n_maintenance_steps, reported->maintenance_steps,
				reported->n_maintenance_steps) &&
		are_names_equal(h->unexecutable_steps, h->n_unexecutable_steps, reported->unexecutable_steps,
				reported->n_unexecutable_steps));
}

/* Returns the level that both of the host's daemons support. */
static uint32_t local_feature_level(const struct report_commands *f)
{
	uint32_t agent = f->report->host->level, own = model_max_feature_level(f->m);

	return agent < own ? agent : own;
}

static bool counts_overhead(const struct report_commands *f)
{
	return f->report->host->counts_overhead && model_feature_level(f->m) >= LEVEL_1_1;
}

static void report_host_info(struct report_commands *f)
{
	const Gantry__Host *reported = f->report->host, *h = model_host(f->m, f->host);
	Gantry__Command *c;
	bool ready;

	if (!reported || !h || !reported->memory_bytes)
		return;
	ready = agent_is_ready(f, h);
	if (h->agent_connected == ready && (ready || h->leftovers == reported->leftovers) &&
	    !is_self_fence_rearmed(f, h) && is_pool_health_unchanged(f, h) &&
	    model__network_health_is_current(f->m, h, f->report) && model_str_equal(h->watchdog, reported->watchdog) &&
	    model_str_equal(h->migration_address, reported->migration_address) &&
	    h->memory_bytes == reported->memory_bytes && h->huge_2m_bytes == reported->huge_2m_bytes &&
	    h->huge_1g_bytes == reported->huge_1g_bytes && h->cpus == reported->cpus &&
	    h->counts_overhead == counts_overhead(f) && is_host_qemu_unchanged(h, reported) &&
	    are_host_conditions_unchanged(h, reported) && are_maintenance_steps_unchanged(f->m, h, reported) &&
	    model_str_equal(h->agent_version, reported->agent_version) &&
	    model_str_equal(h->default_bridge, reported->default_bridge) && h->level == local_feature_level(f) &&
	    model_str_equal(h->boot, reported->boot) && !h->boot_in_doubt && h->runs_dlm == reported->runs_dlm)
		return;
	c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_HOST_INFO);
	c->host_info = PB_NEW(Gantry__CmdHostInfo, gantry__cmd_host_info__init);
	c->host_info->host = pb_clone(reported);
	c->host_info->host->agent_connected = ready;
	c->host_info->host->probing = are_host_facts_awaited(h, reported);
	c->host_info->host->level = local_feature_level(f);
	c->host_info->host->counts_overhead = counts_overhead(f);
	if (reported->facts && !have_host_facts_changed(h, reported)) {
		gantry__host_facts__free_unpacked(c->host_info->host->facts, NULL);
		c->host_info->host->facts = NULL;
	}
	if (ready)
		c->host_info->host->leftovers = 0;
	if (model_feature_level(f->m) < LEVEL_1_1)
		model__set_maintenance_steps(c->host_info->host, &(Gantry__Host)GANTRY__HOST__INIT);
	c->host_info->host->unguarded = !is_self_fence_rearmed(f, h) && h->unguarded;
	if (is_self_fence_rearmed(f, h) && model_feature_level(f->m) >= LEVEL_1_1)
		c->host_info->host->goals_index = f->report->goals_index;
	list_unavailable_and_full_pools(f, h, c->host_info->host);
	model__network_health_from_report(f->m, h, f->report, c->host_info->host);
	pb_set_string(&c->host_info->host->name, f->host);
}

/* ---- migrations ------------------------------------------------------------------ */

static const Gantry__DomainReport *find_reported_domain(struct report_commands *f, const char *uuid)
{
	for (size_t i = 0; i < f->report->n_domains; i++) {
		const Gantry__DomainReport *reported = f->report->domains[f->next++ % f->report->n_domains];

		if (model_str_equal(reported->uuid, uuid))
			return reported;
	}
	return NULL;
}

static const Gantry__MigrationReport *find_reported_migration(const struct report_commands *f, uint64_t task_id)
{
	for (size_t i = 0; i < f->report->n_migrations; i++)
		if (f->report->migrations[i]->task_id == task_id)
			return f->report->migrations[i];
	return NULL;
}

static void add_migrate_commit_command(struct report_commands *f, const Gantry__Task *task,
				       const Gantry__MigrationReport *reported)
{
	Gantry__Command *c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_MIGRATE_COMMIT);

	c->migrate_commit = PB_NEW(Gantry__CmdMigrateCommit, gantry__cmd_migrate_commit__init);
	c->migrate_commit->task_id = task->id;
	c->migrate_commit->retry_id = task->retry_id;
	c->migrate_commit->generation = task->generation;
	c->migrate_commit->post_copy = reported->post_copy;
}

static void add_remote_handover_command(struct report_commands *f, const Gantry__Task *task)
{
	Gantry__Command *c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_PEER_DOMAIN_HANDOVER);

	c->peer_domain_handover = PB_NEW(Gantry__CmdPeerDomainHandover, gantry__cmd_peer_domain_handover__init);
	c->peer_domain_handover->task_id = task->id;
}

/* Returns the text, or a default if it is empty, because it becomes a reason and part of longer texts. */
static const char *reason_or_default(const char *reported)
{
	return *reported ? reported : "no reason was given";
}

static void add_migrate_lost_command(struct report_commands *f, const Gantry__Task *task,
				     const Gantry__MigrationReport *reported)
{
	Gantry__Command *c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_MIGRATE_GUEST_LOST);

	c->migrate_guest_lost = PB_NEW(Gantry__CmdMigrateGuestLost, gantry__cmd_migrate_guest_lost__init);
	c->migrate_guest_lost->task_id = task->id;
	pb_set_string(&c->migrate_guest_lost->host, f->host);
	pb_set_string(&c->migrate_guest_lost->reason,
		      *reported->reason ? reported->reason : "the remaining memory cannot be fetched");
}

static void add_migrate_abort_command(struct report_commands *f, const Gantry__Task *task,
				      const Gantry__MigrationReport *reported)
{
	Gantry__Command *c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_MIGRATE_ABORT);
	char *text = reported->peer_reply
			     ? str_dup(reported->reason)
			     : str_printf("%s: %s", f->host,
					  *reported->reason ? reported->reason : "the migration cannot continue");

	c->migrate_abort = PB_NEW(Gantry__CmdMigrateAbort, gantry__cmd_migrate_abort__init);
	c->migrate_abort->task_id = task->id;
	c->migrate_abort->retry_id = task->retry_id;
	c->migrate_abort->connection_lost = reported->connection_lost;
	pb_set_string(&c->migrate_abort->reason, text);
	free(text);
}

static void add_task_stage_command(struct report_commands *f, const Gantry__Task *task,
				   const Gantry__MigrationReport *reported)
{
	Gantry__MigrationStage stage = reported->stage < STAGE(PRE_COPY) ? reported->stage : STAGE(PRE_COPY);
	Gantry__Command *c;

	/* Each stage is reported once and stages only advance; otherwise the log would fill with figures. The stages in
	 * which the guest is paused are too short to report. They count as pre-copy, which the log may have missed, and
	 * which tells a restarted destination that it has lost the guest. */
	if (stage <= task->stage)
		return;
	c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_TASK_STAGE);
	c->task_stage = PB_NEW(Gantry__CmdTaskStage, gantry__cmd_task_stage__init);
	c->task_stage->task_id = task->id;
	c->task_stage->retry_id = task->retry_id;
	c->task_stage->stage = stage;
	pb_set_string(&c->task_stage->host, f->host);
	if (reported->figures)
		c->task_stage->figures = pb_clone(reported->figures);
}

static void add_task_done_command(struct report_commands *f, const Gantry__Task *task,
				  const Gantry__MigrationReport *reported)
{
	Gantry__Command *c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_TASK_DONE);

	c->task_done = PB_NEW(Gantry__CmdTaskDone, gantry__cmd_task_done__init);
	c->task_done->task_id = task->id;
	if (reported && reported->figures)
		c->task_done->figures = pb_clone(reported->figures);
}

static bool is_domain_condition_news(const struct model *m, const Gantry__Domain *d,
				     const Gantry__DomainReport *reported, size_t i)
{
	const Gantry__Condition *c = reported->conditions[i];

	return !condition_is_recorded(d->conditions, d->n_conditions, c) && condition_is_valid_domain_report(c) &&
	       !condition_find(reported->conditions, i, c->type) &&
	       level_marks_highest(level_marks, c, LEVEL_OLDEST) <= model_feature_level(m);
}

static void add_domain_report_command(struct report_commands *f, const Gantry__Domain *d, Gantry__DomainState state,
				      const char *reason, bool host_fault, const Gantry__DomainReport *reported)
{
	Gantry__Command *c = add_command_from_agent_report(f, GANTRY__COMMAND__BODY_DOMAIN_REPORT);
	Gantry__CmdDomainReport *r = PB_NEW(Gantry__CmdDomainReport, gantry__cmd_domain_report__init);

	c->domain_report = r;
	pb_set_string(&r->uuid, d->spec->uuid);
	r->generation = d->generation;
	pb_set_string(&r->host, f->host);
	r->state = state;
	pb_set_string(&r->reason, state == DOM(CRASHED) || state == DOM(FAILED) ? reason_or_default(reason) : reason);
	r->host_fault = host_fault;
	r->guest_shutdown = reported && reported->guest_shutdown;
	r->guest_reboot = reported && reported->guest_reboot;
	r->hung = reported && reported->hung;
	r->ready = reported && reported->ready;
	r->still = reported && reported->still;
	if (reported)
		r->stall_cause = reported->stall_cause;
	r->restarting = reported && reported->restarting;
	for (size_t i = 0; reported && i < reported->n_lost_cdroms; i++)
		pb_string_append(&r->lost_cdroms, &r->n_lost_cdroms, reported->lost_cdroms[i]);
	if (reported)
		pb_set_string_array(&r->away_cdroms, &r->n_away_cdroms, reported->away_cdroms, reported->n_away_cdroms);
	pb_set_string(&r->kept, reported ? reported->kept : NULL);
	pb_set_string(&r->qemu_version, reported ? reported->qemu_version : NULL);
	r->shared_memory = reported && reported->shared_memory;
	if (reported && model_feature_level(f->m) >= LEVEL_1_1)
		r->balloon_bytes = reported->balloon_bytes;
	for (size_t i = 0; reported && i < reported->n_conditions; i++)
		if (is_domain_condition_news(f->m, d, reported, i))
			PB_APPEND(r, conditions, pb_clone(reported->conditions[i]));
}

/* Reports the end of the migration after COMMIT. A report from before the agent saw COMMIT does not count. */
static void report_migration_activation(struct report_commands *f, const Gantry__Domain *d, const Gantry__Task *task,
					const Gantry__MigrationReport *reported)
{
	const Gantry__DomainReport *domain = find_reported_domain(f, d->spec->uuid);
	bool here = domain && domain->generation == d->generation;
	bool runs = here && domain->state == DOM(RUNNING);
	bool paused = here && domain->state == DOM(PAUSED) && d->goal == GOAL(PAUSED);

	if (reported && reported->incoming && (reported->running || (reported->settled && (runs || paused)))) {
		add_task_done_command(f, task, reported);
		return;
	}
	if (f->report->goals_index < task->committed_index)
		return;
	/* Also if the agent has restarted and no longer knows the task. A complete destination that waits for COMMIT is
	 * paused, too. */
	if ((runs || paused) && !(reported && reported->ready_to_commit))
		add_task_done_command(f, task, reported);
	else if (!runs && !paused && (reported ? reported->failed && !reported->ready_to_commit : !here))
		add_domain_report_command(f, d, DOM(CRASHED),
					  reported && *reported->reason
						  ? reported->reason
						  : "its memory was lost after the switchover of a migration",
					  false, NULL);
}

/* With post-copy the guest runs long before it has all of its memory, so the state of the domain does not count
 * here. */
static void report_post_copy_migration(struct report_commands *f, const Gantry__Task *task,
				       const Gantry__MigrationReport *reported)
{
	if (!reported || f->report->goals_index < task->committed_index)
		return;
	if (reported->incoming && reported->running && (reported->complete || MUTANT(post_copy_done_early)))
		add_task_done_command(f, task, reported);
	else if (reported->lost && (reported->incoming || model_str_empty(task->source_lost)))
		add_migrate_lost_command(f, task, reported);
}

static void report_migration_state(struct report_commands *f, const Gantry__Domain *d, const Gantry__Task *task)
{
	const Gantry__MigrationReport *reported = find_reported_migration(f, migration_attempt_id(task));
	bool destination = model_str_equal(task->destination, f->host);

	if (task->committed) {
		if (task->post_copy)
			report_post_copy_migration(f, task, reported);
		else if (destination)
			report_migration_activation(f, d, task, reported);
		return;
	}
	if (!reported || (!destination && !model_str_equal(task->source, f->host)) || peer_migration_in_doubt(task))
		return;
	/* Comes before anything else in the log, because the guest is paused until COMMIT. */
	if (reported->failed)
		add_migrate_abort_command(f, task, reported);
	else if (destination && reported->incoming && reported->ready_to_commit &&
		 model__incoming_migration_may_commit(task))
		add_migrate_commit_command(f, task, reported);
	else if (!destination && task->remote && reported->stage == STAGE(COMMITMENT) && !task->cancel_requested)
		add_remote_handover_command(f, task);
	else
		add_task_stage_command(f, task, reported);
}

/* ---- domains ------------------------------------------------------------------------ */

/* Returns whether a start was cancelled before the agent knew of it: the goals it will receive no longer contain the
 * domain, or contain it as stopped. An agent without goals may have forgotten what runs. */
static bool is_domain_start_cancelled_early(const struct report_commands *f, const Gantry__Domain *d)
{
	return d->state == DOM(STOPPING) && f->report->goals_index && f->report->goals_index < d->owned_index &&
	       f->report->untaken_index >= d->owned_index;
}

/* The owner has seen the goals with the domain and does not run it, although it did or should stop it: the host has
 * restarted. */
static void report_absent_domain(struct report_commands *f, const Gantry__Domain *d)
{
	char *reason;

	if (is_domain_start_cancelled_early(f, d)) {
		add_domain_report_command(f, d, DOM(STOPPED), "it has never begun there", true, NULL);
		return;
	}
	if (!f->report->goals_index || f->report->goals_index < d->owned_index || d->state == DOM(STARTING))
		return;
	reason = str_printf("%s was restarted and the domain is gone", f->host);
	add_domain_report_command(f, d, d->state == DOM(STOPPING) ? DOM(STOPPED) : DOM(CRASHED), reason, true, NULL);
	free(reason);
}

/* Reports ISO images that have become unavailable or available. */
static bool has_iso_availability_changed(const Gantry__Domain *d, const Gantry__DomainReport *reported)
{
	bool moved = reported->n_away_cdroms != d->n_away_cdroms;

	for (size_t i = 0; i < reported->n_away_cdroms; i++)
		moved = moved || !pb_strings_contain(d->away_cdroms, d->n_away_cdroms, reported->away_cdroms[i]);
	return moved && !d->change;
}

static bool has_lost_cdroms(const Gantry__Domain *d, const Gantry__DomainReport *reported)
{
	for (size_t i = 0; i < reported->n_lost_cdroms && !d->change; i++)
		if (model__has_cdrom_medium(d, reported->lost_cdroms[i]))
			return true;
	return false;
}

static void report_active_domain_state(struct report_commands *f, const Gantry__Domain *d,
				       const Gantry__DomainReport *reported, bool migrating)
{
	bool news;

	/* During a migration or a stop the domain pauses and runs as the operation requires. */
	if (d->state == DOM(STOPPING) || (migrating && d->state != DOM(STARTING)))
		return;
	if (reported->state == DOM(STARTING) && d->state == DOM(STARTING) &&
	    (model_str_empty(reported->reason) || model_str_equal(reported->reason, d->reason)))
		return;
	news = reported->state == DOM(RUNNING)
		       ? (reported->ready && !d->ready) || reported->still != d->still ||
				 (reported->still && !model_str_equal(reported->reason, d->reason))
		       : !model_str_equal(reported->reason, d->reason) ||
				 (!model_str_empty(reported->kept) && !model_str_equal(reported->kept, d->kept));
	news = news || reported->stall_cause != d->stall_cause;
	news = news || memory_demand_is_ballooned(f->m, d, reported->balloon_bytes) != d->ballooned;
	for (size_t i = 0; i < reported->n_conditions; i++)
		news = news || is_domain_condition_news(f->m, d, reported, i);
	if (reported->state == d->state && reported->state != DOM(STARTING) && !news && !has_lost_cdroms(d, reported) &&
	    !has_iso_availability_changed(d, reported) &&
	    !model__run_qemu_differs(d, reported->qemu_version, reported->shared_memory))
		return;
	add_domain_report_command(f, d, reported->state, reported->reason, false, reported);
}

static void report_domain_live_change_result(struct report_commands *f, const Gantry__Domain *d,
					     const Gantry__DomainReport *reported)
{
	Gantry__CmdDomainChanged *c;

	if (!reported->change_task || !d->change || reported->change_task != d->task_id)
		return;
	c = PB_NEW(Gantry__CmdDomainChanged, gantry__cmd_domain_changed__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_DOMAIN_CHANGED)->domain_changed = c;
	c->task_id = reported->change_task;
	pb_set_string(&c->host, f->host);
	c->ok = !reported->change_failed;
	pb_set_string(&c->reason, c->ok ? reported->change_reason : reason_or_default(reported->change_reason));
}

static void report_snapshot_result(struct report_commands *f, const Gantry__Domain *d,
				   const Gantry__DomainReport *reported)
{
	Gantry__CmdSnapshotReport *c;
	char *tag;

	if (!reported->snapshot_task || reported->snapshot_task != d->task_id ||
	    !model__pending_snapshot_op(f->m, d, &tag))
		return;
	c = PB_NEW(Gantry__CmdSnapshotReport, gantry__cmd_snapshot_report__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_SNAPSHOT_REPORT)->snapshot_report = c;
	c->task_id = reported->snapshot_task;
	c->generation = reported->generation;
	pb_set_string(&c->host, f->host);
	c->ok = !reported->snapshot_failed;
	pb_set_string(&c->reason, c->ok ? reported->snapshot_reason : reason_or_default(reported->snapshot_reason));
}

static void report_backup_result(struct report_commands *f, const Gantry__Domain *d,
				 const Gantry__DomainReport *reported)
{
	const Gantry__Task *task = reported->backup_task ? model__pending_backup_task(f->m, d) : NULL;
	Gantry__CmdBackupReport *c;

	if (!task || task->id != reported->backup_task)
		return;
	c = PB_NEW(Gantry__CmdBackupReport, gantry__cmd_backup_report__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_BACKUP_REPORT)->backup_report = c;
	c->task_id = task->id;
	c->generation = reported->generation;
	pb_set_string(&c->host, f->host);
	c->ok = reported->backup && model_str_empty(reported->backup_error);
	if (!c->ok) {
		pb_set_string(&c->reason, reason_or_default(reported->backup_error));
		return;
	}
	c->time_ms = reported->backup->time_ms;
	c->sequence = reported->backup->sequence;
	c->read_bytes = reported->backup->read_bytes;
	c->stored_bytes = reported->backup->stored_bytes;
}

/* The state comes first, so that whoever waits for the task finds the conditions of the new QEMU. */
static void report_live_update(struct report_commands *f, const Gantry__Domain *d, const Gantry__DomainReport *reported)
{
	bool ended = reported->live_update_task == d->task_id;
	Gantry__CmdLiveUpdateReport *c;

	report_active_domain_state(f, d, reported, !ended && reported->state != DOM(STARTING));
	if (!ended)
		return;
	c = PB_NEW(Gantry__CmdLiveUpdateReport, gantry__cmd_live_update_report__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_LIVE_UPDATE_REPORT)->live_update_report = c;
	c->task_id = d->task_id;
	pb_set_string(&c->host, f->host);
	pb_set_string(&c->error, reported->live_update_error);
	pb_set_string(&c->qemu_version, reported->qemu_version);
	if (reported->live_update_figures)
		c->figures = pb_clone(reported->live_update_figures);
}

static void report_volume_move(struct report_commands *f, const Gantry__Domain *d, const Gantry__DomainReport *reported)
{
	const Gantry__Task *task = reported->move_task ? model__pending_volume_move(f->m, d) : NULL;
	Gantry__CmdVolumeMoved *c;

	if (!task || task->id != reported->move_task || task->committed != reported->move_switched)
		return;
	c = PB_NEW(Gantry__CmdVolumeMoved, gantry__cmd_volume_moved__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_VOLUME_MOVED)->volume_moved = c;
	c->task_id = task->id;
	c->generation = reported->generation;
	pb_set_string(&c->host, f->host);
	c->ok = !reported->move_failed;
	c->switched = reported->move_switched;
	pb_set_string(&c->reason, c->ok ? reported->move_reason : reason_or_default(reported->move_reason));
}

static void report_guest_restarts(struct report_commands *f, const Gantry__Domain *d,
				  const Gantry__DomainReport *reported)
{
	Gantry__CmdGuestRestarted *c;

	/* 0: no restart, or reported by an agent that was started since, or by another host's. */
	if (!reported->guest_restarts_ms || reported->guest_restarts_ms == d->guest_restarted_ms)
		return;
	c = PB_NEW(Gantry__CmdGuestRestarted, gantry__cmd_guest_restarted__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_GUEST_RESTARTED)->guest_restarted = c;
	pb_set_string(&c->uuid, d->spec->uuid);
	c->generation = d->generation;
	pb_set_string(&c->host, f->host);
	c->restarts = reported->guest_restarts;
	c->at_ms = reported->guest_restarts_ms;
}

static void report_async_replication_result(struct report_commands *f, const Gantry__Domain *d,
					    const Gantry__DomainReport *reported)
{
	Gantry__CmdReplicationReport *c = model__async_replica_report_cmd(f->m, d, reported);

	if (c)
		add_command_from_agent_report(f, GANTRY__COMMAND__BODY_REPLICATION_REPORT)->replication_report = c;
}

static bool has_domain_ended(Gantry__DomainState state)
{
	return state == DOM(STOPPED) || state == DOM(CRASHED) || state == DOM(FAILED);
}

static void report_domain_state(struct report_commands *f, const Gantry__Domain *d, bool migrating)
{
	const Gantry__DomainReport *reported = find_reported_domain(f, d->spec->uuid);

	/* A host that has restarted waits with its start until the migration is decided, which may take long. */
	if (!reported || (reported->state == DOM(STARTING) && peer_migration_in_doubt(model_domain_task(f->m, d)))) {
		const Gantry__Task *task = model_domain_migration(f->m, d);

		if (!task || !task->committed || task->post_copy)
			report_absent_domain(f, d);
		return;
	}
	if (reported->generation < d->generation && has_domain_ended(reported->state) &&
	    is_domain_start_cancelled_early(f, d))
		report_absent_domain(f, d);
	if (reported->generation != d->generation)
		return;
	report_domain_live_change_result(f, d, reported);
	report_snapshot_result(f, d, reported);
	report_backup_result(f, d, reported);
	report_volume_move(f, d, reported);
	report_guest_restarts(f, d, reported);
	report_async_replication_result(f, d, reported);
	switch (reported->state) {
	case DOM(STARTING):
	case DOM(RUNNING):
	case DOM(PAUSED):
		if (live_update_active_task(f->m, d))
			report_live_update(f, d, reported);
		else
			report_active_domain_state(f, d, reported, migrating);
		break;
	case DOM(STOPPED):
	case DOM(CRASHED):
	case DOM(FAILED):
		add_domain_report_command(f, d, reported->state, reported->reason,
					  f->report->self_fenced && d->ha && reported->state != DOM(STOPPED), reported);
		break;
	default:
		break;
	}
}

/* ---- volumes ------------------------------------------------------------------------- */

/* Returns whether the host is working on the volume with this task. v: NULL if only its replica is left. */
static bool is_volume_report_due(const struct report_commands *f, const Gantry__Volume *v,
				 const Gantry__VolumeReport *reported)
{
	if (model__is_pending_replica_task(f->m, reported->pool, reported->name, f->host, reported->task_id))
		return true;
	if (model__find_domain_by_replica_task(f->m, f->host, reported->task_id))
		return true;
	if (!v || model__volume_is_restoring(v))
		return v && v->fill_task == reported->task_id &&
		       model__is_live_restore_report_due(f->m, v, reported->ok);
	return v->task_id == reported->task_id && model_str_equal(v->host, f->host) && model_volume_is_busy(v);
}

static void report_volume_result(struct report_commands *f, const Gantry__VolumeReport *reported)
{
	const Gantry__Volume *v = model_volume(f->m, reported->pool, reported->name);
	Gantry__CmdVolumeReport *r;

	if (reported->progress || !is_volume_report_due(f, v, reported))
		return;
	r = PB_NEW(Gantry__CmdVolumeReport, gantry__cmd_volume_report__init);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_VOLUME_REPORT)->volume_report = r;
	pb_set_string(&r->pool, reported->pool);
	pb_set_string(&r->name, reported->name);
	pb_set_string(&r->host, f->host);
	r->task_id = reported->task_id;
	r->ok = reported->ok;
	pb_set_string(&r->reason, reported->ok ? reported->reason : reason_or_default(reported->reason));
	r->size_bytes = reported->size_bytes;
	r->partial = reported->partial;
	if (v && v->adopt)
		r->format = reported->format;
}

static void report_replica_state(struct report_commands *f, const Gantry__SecondaryReport *reported)
{
	Gantry__CmdSecondaryState *c = model__replica_report_cmd(f->m, f->host, reported);

	if (c)
		add_command_from_agent_report(f, GANTRY__COMMAND__BODY_SECONDARY_STATE)->secondary_state = c;
}

static void report_replica_status(struct report_commands *f, const Gantry__CmdReplicaStatus *reported)
{
	Gantry__CmdReplicaStatus *c = model__replica_status_is_due(f->m, f->host, reported) ? pb_clone(reported) : NULL;

	if (!c)
		return;
	pb_set_string(&c->host, f->host);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_REPLICA_STATUS)->replica_status = c;
}

static void report_async_replica(struct report_commands *f, const Gantry__CmdReplicationReport *reported)
{
	Gantry__CmdReplicationReport *c =
		model__replication_report_is_due(f->m, f->host, reported) ? pb_clone(reported) : NULL;

	if (!c)
		return;
	pb_set_string(&c->host, f->host);
	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_REPLICATION_REPORT)->replication_report = c;
}

static Gantry__CmdPoolDiskReport *add_pool_disk_command(struct report_commands *f, const Gantry__Pool *p)
{
	Gantry__CmdPoolDiskReport *c = PB_NEW(Gantry__CmdPoolDiskReport, gantry__cmd_pool_disk_report__init);

	add_command_from_agent_report(f, GANTRY__COMMAND__BODY_POOL_DISK_REPORT)->pool_disk_report = c;
	pb_set_string(&c->pool, p->name);
	return c;
}

/* The first host that reaches a pool reports what the cluster does not know yet: its mark, locks and disk. */
static void report_pool_identity(struct report_commands *f, const Gantry__PoolReport *reported)
{
	const Gantry__Pool *p = model_pool(f->m, reported->name);
	Gantry__CmdPoolMarkReport *mark = model__build_pool_owner_marker_cmd(f->m, reported);
	Gantry__CmdPoolDiskReport *c;

	if (mark)
		add_command_from_agent_report(f, GANTRY__COMMAND__BODY_POOL_MARK_REPORT)->pool_mark_report = mark;
	if (reported->sanlock && model__is_pool_sanlock_unrecorded(p, reported->target))
		pb_set_string(&add_pool_disk_command(f, p)->sanlock_group, p->target);
	if (!p || model_str_empty(p->lun) || !model_str_empty(p->wwid) || !reported->ok ||
	    model_str_empty(reported->wwid) || !model_str_equal(reported->target, p->target))
		return;
	c = add_pool_disk_command(f, p);
	pb_set_string(&c->lun, p->lun);
	pb_set_string(&c->wwid, reported->wwid);
}

static void report_maintenance_result(struct report_commands *f)
{
	Gantry__CmdRollReport *c = model__build_maintenance_result_cmd(f->m, f->host, f->report->maintenance);

	if (c)
		add_command_from_agent_report(f, GANTRY__COMMAND__BODY_ROLL_REPORT)->roll_report = c;
}

static void report_xenstore_data(struct report_commands *f)
{
	const Gantry__AgentReport *r = f->report;

	for (size_t i = 0; i < r->n_data_reports; i++)
		if (model__xenstore_report_is_due(f->m, r->data_reports[i]))
			add_command_from_agent_report(f, GANTRY__COMMAND__BODY_XENSTORE_DATA_REPORT)
				->xenstore_data_report = pb_clone(r->data_reports[i]);
	for (size_t i = 0; i < r->n_data_requests; i++)
		if (model__xenstore_request_is_due(f->m, r->data_requests[i]))
			add_command_from_agent_report(f, GANTRY__COMMAND__BODY_XENSTORE_DOMAIN_REQUEST)
				->xenstore_domain_request = pb_clone(r->data_requests[i]);
}

void model_commands_from_agent_report(const struct model *m, const char *host, const Gantry__AgentReport *report,
				      Gantry__Command ***ret, size_t *ret_n)
{
	struct report_commands f = {.m = m, .host = host, .report = report};

	model__add_saved_image_report_cmds(m, host, report, &f.commands, &f.n);
	for (size_t i = model__next_domain_for_agent(m, host, 0); i < m->state->n_domains;
	     i = model__next_domain_for_agent(m, host, i + 1)) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_migration(m, d);
		size_t before = f.n;

		/* A queued migration does not affect the domain yet. */
		if (task && model__migration_is_queued(task))
			task = NULL;
		if (task)
			report_migration_state(&f, d, task);
		/* The report on the activation covers the domain, too. */
		if (model_str_equal(d->host, host) && !(task && task->committed && f.n > before))
			report_domain_state(&f, d, task || model__saved_image_being_written(m, d));
	}
	for (size_t i = 0; i < report->n_volumes; i++)
		report_volume_result(&f, report->volumes[i]);
	for (size_t i = 0; i < report->n_replicas; i++)
		report_replica_state(&f, report->replicas[i]);
	for (size_t i = 0; i < report->n_replications; i++)
		report_async_replica(&f, report->replications[i]);
	for (size_t i = 0; i < report->n_replica_statuses; i++)
		report_replica_status(&f, report->replica_statuses[i]);
	for (size_t i = 0; i < report->n_pools; i++)
		report_pool_identity(&f, report->pools[i]);
	report_host_info(&f);
	report_maintenance_result(&f);
	report_xenstore_data(&f);
	*ret = f.commands;
	*ret_n = f.n;
}
