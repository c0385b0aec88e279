/* Applies a command: its preconditions, its handler, and what may continue after it. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "clusterd/core/model/idempotency.h"
#include "clusterd/core/model/model_commands.h"
#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "clusterd/core/model/task_kinds.h"
#include "lib/base/cleanup.h"

#define ENTRY(kind, facts, ...) [KIND(kind)] = {__VA_ARGS__},
static const struct task_kind task_kinds[] = {TASK_KINDS(ENTRY)};

static int check_snapshot_level(const struct model *m, uint32_t level, struct err *err)
{
	if (level < LEVEL_OLDEST)
		return err_set_status(
			err, ESTALE, STATUS(CONSTRAINT),
			"the cluster's state is too old: it has level %u, and this program needs at least %u (%s); "
			"load it with the release that wrote it, then upgrade one release at a time",
			level, LEVEL_OLDEST, feature_level_first_release(LEVEL_OLDEST));
	if (level > model_max_feature_level(m))
		return err_set(err, ENOTSUP,
			       "the cluster is at level %u (%s) and this program knows %u (%s): install the cluster's "
			       "release on this host",
			       level, feature_level_first_release(level), model_max_feature_level(m),
			       feature_level_first_release(model_max_feature_level(m)));
	return 0;
}

int model_load_snapshot(struct model *m, const uint8_t *data, size_t len, struct err *err)
{
	Gantry__ClusterModel *s = gantry__cluster_model__unpack(NULL, len, data);
	struct model_index *index;

	if (!s)
		return err_set(err, EBADMSG, "the snapshot of the cluster's state cannot be read (%zu bytes)", len);
	int rc = check_snapshot_level(m, s->format, err);
	if (rc < 0) {
		gantry__cluster_model__free_unpacked(s, NULL);
		return rc;
	}
	index = TAKE_PTR(m->index); /* kept, so that model_layout_version() does not begin again */
	model_free(m);
	m->state = s;
	m->use = model__resource_accounting_new();
	m->index = index ? index : model__index_new();
	model__index_invalidate(m);
	m->touched = m->touched_more = true;
	return 0;
}

/* Records that the proposer is a synced member. The beginning of the epoch names those of that time; others join
 * later. */
static void mark_proposing_host_log_synced(struct model_apply *a)
{
	Gantry__Host *h = model_host_by_node_id(a->m, a->cmd->proposer);

	if (h && !h->in_step)
		h->in_step = true;
}

/* Returns whether the event is about the domain or the volume of the task. */
static bool is_event_about_task(const Gantry__Event *e, const Gantry__Task *task)
{
	const char *name = strchr(e->subject, ' ');

	return name && (model_str_equal(name + 1, task->domain_name) || model_str_equal(name + 1, task->volume));
}

/* Names the user in the tasks and events that the command has created, from these ids on. If a host reports that a task
 * is done, the events about its object belong to the user of the task. */
static void set_actor_on_tasks_and_events(struct model_apply *a, uint64_t first_task, uint64_t first_event)
{
	const Gantry__ClusterModel *s = a->m->state;
	const Gantry__Task *done = a->done_task && !a->cmd->by ? model_task(a->m, a->done_task) : NULL;
	const Gantry__Actor *by = done ? done->by : a->cmd->by;

	if (!by)
		return;
	for (size_t i = s->n_tasks; !done && i > 0 && s->tasks[i - 1]->id >= first_task; i--)
		s->tasks[i - 1]->by = pb_clone(by);
	for (size_t i = s->n_events; i > 0 && s->events[i - 1]->id >= first_event; i--)
		if (!done || is_event_about_task(s->events[i - 1], done))
			s->events[i - 1]->by = pb_clone(by);
}

static int check_and_apply_command(struct model_apply *a)
{
	const Gantry__Command *c = a->cmd;
	const struct command_row *row = command_lookup(c->body_case);
	uint32_t needed = command_feature_level(c);
	uint64_t first_task = a->s->next_task_id, first_event = a->s->next_event_id;
	int rc;

	if (c->epoch && c->epoch < a->epoch && !MUTANT(stale_epoch_obeyed))
		return model__refuse(a, STATUS(RETRY), "decided in epoch %llu, which is over: epoch %llu decides again",
				     (unsigned long long)c->epoch, (unsigned long long)a->epoch);
	/* A restore that replaces the only host has none for a moment. */
	if (!a->s->n_hosts && !a->s->n_restores_ms && c->body_case != GANTRY__COMMAND__BODY_CLUSTER_INIT &&
	    c->body_case != GANTRY__COMMAND__BODY_EPOCH_START)
		return model__refuse(a, STATUS(NO_SUCH),
				     "there is no cluster yet: create one with 'clusterctl cluster init'");
	if (!a->s->n_hosts || c->body_case == GANTRY__COMMAND__BODY_FEATURE_LEVEL_RAISE)
		needed = LEVEL_OLDEST; /* these commands set the level */
	if (needed > model_feature_level(a->m))
		return model__refuse(a, STATUS(CONSTRAINT), "not yet: this needs %s on every host of the cluster",
				     feature_level_first_release(needed));
	if (!row)
		return model__refuse(a, STATUS(BAD_DATA), "a command without a body");
	rc = model__refuse_in_remote_migration(a) ?: model__admit_import_command(a) ?: model__admit_to_project(a);
	rc = rc ?: model__refuse_revoked_actor(a) ?: row->handle(a);
	if (!rc && c->import_task)
		model__import_command_applied(a);
	if (!rc) {
		mark_proposing_host_log_synced(a);
		set_actor_on_tasks_and_events(a, first_task, first_event);
		model__count_repeated_events(a->s, first_event);
		model__update_config_revision(a);
		model__prune_projects(a);
		model__prune_grants(a);
		model__prune_peer_allowlists(a);
	}
	if (!rc && a->arrivals_ended)
		model__prune_failed_incoming_domains(a);
	if (!rc && a->migrations_changed)
		model__start_queued_migrations(a);
	if (!rc && a->clones_changed) {
		model__advance_clones(a);
		model__advance_imports(a);
	}
	if (!rc && a->autostarts_due)
		model__begin_deferred_autostarts(a);
	if (!rc)
		model__set_owner_of_events(a, first_event);
	return rc;
}

/* Is called before and after the command, because a domain that moves concerns both hosts. */
static unsigned command_impact_on_own_host(const struct model_apply *a)
{
	const struct command_row *row = command_lookup(a->cmd->body_case);

	return row ? row->concerns(a) : CONCERNS_HOST | CONCERNS_ALL_GOALS;
}

static void apply_command_tracking_changes(struct model_apply *a)
{
	unsigned concerned = a->m->own_host ? command_impact_on_own_host(a) : 0;
	int rc;

	model__index_track_changes(a->m, true);
	rc = check_and_apply_command(a);
	model__index_track_changes(a->m, false);
	/* A refused command has no effect. */
	if (!rc && !command_keeps_model_layout(a->cmd))
		model__index_layout_changed(a->m);
	if (!a->m->own_host || rc)
		return;
	concerned |= command_impact_on_own_host(a);
	a->m->touched = a->m->touched || concerned & CONCERNS_HOST;
	a->m->touched_more = a->m->touched_more || concerned & CONCERNS_ALL_GOALS || a->migrations_changed;
}

/* The log applies a membership command as soon as it is in the log, even if the model refuses it. The model's voters
 * follow the same rule. */
static void update_voting_hosts(struct model_apply *a, const uint8_t *command, size_t len)
{
	Gantry__ClusterModel *s = a->s;
	uint32_t *voters = NULL;
	size_t n = 0;
	bool changed;

	if (!model_voters_after_command(command, len, s->voters, s->n_voters, &voters, &n))
		return;
	changed = n != s->n_voters || (n && memcmp(voters, s->voters, n * sizeof(*voters)) != 0);
	free(s->voters);
	s->voters = voters;
	s->n_voters = n;
	if (changed)
		model__mark_host_dirty(a);
	for (size_t i = 0; changed && i < s->n_hosts; i++)
		model__await_self_fence_goal(a, s->hosts[i]);
}

static int check_command_supported(const struct model *m, const Gantry__Command *cmd, uint64_t index, struct err *err)
{
	/* protobuf-c keeps an unknown body among the unknown fields. */
	if (cmd->version > model_max_feature_level(m) ||
	    (cmd->body_case == GANTRY__COMMAND__BODY__NOT_SET && cmd->base.n_unknown_fields))
		return err_set(err, ENOTSUP,
			       "log entry %llu is a command of level %u (%s), and this program knows %u (%s): install "
			       "the cluster's release on this host",
			       (unsigned long long)index, cmd->version, feature_level_first_release(cmd->version),
			       model_max_feature_level(m), feature_level_first_release(model_max_feature_level(m)));
	return 0;
}

/* Returns -ENOTRECOVERABLE if the command has made the state inconsistent. Only checks in test builds. */
static int check_model_after_command(const struct model *m, struct err *err)
{
#ifdef GANTRY_CHECK_STATE
	struct buf faults = {0};
	int rc = model_check_invariants(m, &faults)
			 ? err_set(err, ENOTRECOVERABLE, "command %llu left a wrong state: %s",
				   (unsigned long long)m->state->applied_index, buf_str(&faults))
			 : 0;

	buf_free(&faults);
	return rc;
#else
	return 0;
#endif
}

int model_apply_or_refuse(struct model *m, uint64_t index, uint64_t epoch, const uint8_t *command, size_t len,
			  Gantry__Status refusal, Gantry__CommandResult **ret, struct err *err)
{
	static const Gantry__Command no_command = GANTRY__COMMAND__INIT;
	Gantry__Command *cmd = gantry__command__unpack(NULL, len, command);
	const Gantry__CommandResult *first;
	struct why *whys = NULL;
	struct model_apply a = {.m = m,
				.s = m->state,
				.whys = &whys,
				.cmd = cmd ? cmd : &no_command,
				.kinds = task_kinds,
				.index = index,
				.epoch = epoch};
	int rc = cmd ? check_command_supported(m, cmd, index, err) : 0;

	if (rc < 0) {
		gantry__command__free_unpacked(cmd, NULL);
		return rc;
	}
	assert(index > m->state->applied_index && epoch >= m->state->applied_epoch);
	m->state->applied_index = index;
	m->state->applied_epoch = epoch;
	first = model__find_cached_request(m, a.cmd);
	if (first) {
		*ret = pb_clone(first);
	} else if ((*ret = idempotency_replay(m, a.cmd->idempotency))) {
		(*ret)->log_index = index;
	} else {
		a.result = PB_NEW(Gantry__CommandResult, gantry__command_result__init);
		a.result->log_index = index;
		if (!cmd)
			model__refuse(&a, STATUS(BAD_DATA), "a command of %zu bytes that cannot be read", len);
		else if (refusal)
			model__refuse(&a, refusal, "the members have refused this command");
		else
			apply_command_tracking_changes(&a);
		model__cache_request_result(m, a.cmd, a.result);
		idempotency_record(m, a.cmd, a.result);
		*ret = a.result;
	}
	if (cmd) {
		update_voting_hosts(&a, command, len);
		gantry__command__free_unpacked(cmd, NULL);
	}
	model__reasons_free(whys);
	rc = check_model_after_command(m, err);
	if (rc < 0) {
		gantry__command_result__free_unpacked(*ret, NULL);
		*ret = NULL;
	}
	return rc;
}

int model_apply(struct model *m, uint64_t index, uint64_t epoch, const uint8_t *command, size_t len,
		Gantry__CommandResult **ret, struct err *err)
{
	return model_apply_or_refuse(m, index, epoch, command, len, STATUS(OK), ret, err);
}

int model__apply_unlogged_command(struct model *m, const Gantry__Command *command, struct err *err)
{
	Gantry__CommandResult *result = NULL;
	struct buf packed = {0};
	int rc;

	pb_pack(command, &packed);
	rc = model_apply(m, m->state->applied_index + 1, m->state->applied_epoch, packed.data, packed.len, &result,
			 err);
	if (!rc && result->status != STATUS(OK))
		rc = err_set_status(err, EINVAL, (int)result->status, "%s", result->text);
	if (result)
		gantry__command_result__free_unpacked(result, NULL);
	buf_free(&packed);
	return rc;
}

void model_copy(const struct model *m, struct model *ret)
{
	*ret = (struct model){.state = pb_clone(m->state),
			      .max_level = m->max_level,
			      .use = model__resource_accounting_new(),
			      .index = model__index_new()};
}

/* Applies the command to a copy. The caller must free ret with model_free() in any case. */
static int apply_command_to_model_copy(const struct model *m, const Gantry__Command *command, struct model *ret,
				       struct err *err)
{
	model_copy(m, ret);
	return model__apply_unlogged_command(ret, command, err);
}

int model_dry_run(const struct model *m, const Gantry__Command *command, struct err *err)
{
	struct model copy;
	int rc = apply_command_to_model_copy(m, command, &copy, err);

	model_free(&copy);
	return rc;
}

int model_copy_after_command(const struct model *m, const Gantry__Command *command, struct model *ret, struct err *err)
{
	int rc = apply_command_to_model_copy(m, command, ret, err);

	if (rc < 0)
		model_free(ret);
	return rc;
}
