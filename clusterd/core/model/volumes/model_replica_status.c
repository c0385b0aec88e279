/* What follows from the hosts' reports on their images of a replicated volume: recovery from a failed disk, growth, and
 * verification.
 *
 * A failed primary leaves the volume to the secondary, if that is current: at once if the volume is not in use,
 * otherwise it goes on diskless until its domain has migrated or stopped. A lost secondary is rebuilt once the primary
 * has shown that it works. In all other cases nothing is overwritten until a disk is back, or a user promotes a
 * replica. */
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volume_event.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/sync_replica.h"
#include "lib/cluster/units.h"

enum transition { STAY, REINSTATE_SECONDARY, GO_DISKLESS, SWAP_ROLES, REBUILD_SECONDARY, COMMIT_GROWTH, ABORT_GROWTH };

const Gantry__Domain *model_replicated_volume_user(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (*d->host &&
		    (derived_disk_of_volume(d->spec, v) || (d->change && derived_disk_of_volume(d->change, v))))
			return d;
	}
	return NULL;
}

char *model_describe_diskless_user(const struct model *m, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		const Gantry__Volume *v = m->state->volumes[i];
		bool served = v->replica && sync_replica_set(v)->diskless && model_str_equal(v->replica->host, host);
		const Gantry__Domain *d = served ? model_replicated_volume_user(m, v) : NULL;

		if (d)
			return str_printf("%s would lose its disk without %s, as the replica of '%s/%s' on %s has "
					  "failed: let the domain migrate to %s, or stop it",
					  d->spec->name, host, v->pool, v->name, v->host, host);
	}
	return NULL;
}

static bool is_secondary_ready(const struct model *m, const Gantry__Volume *v)
{
	return v->replica && model_is_host_ready(model_host(m, v->replica->host)) &&
	       !*sync_replica_set(v)->secondary->fault;
}

static enum transition next_recovery_transition(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__ReplicaSet *set = sync_replica_set(v);

	if (!v->replica)
		return STAY;
	if (!*set->primary->fault)
		return set->secondary->lost && v->replica->state == SECONDARY(OLD) && !v->replica->intact &&
				       model_is_host_ready(model_host(m, v->host))
			       ? REBUILD_SECONDARY
			       : STAY;
	if (!set->diskless && !is_secondary_ready(m, v))
		return STAY;
	if (v->replica->state != SECONDARY(CURRENT))
		return v->replica->intact || MUTANT(stale_replica_stands_in) ? REINSTATE_SECONDARY : STAY;
	if (v->state == VOL(READY) && !model_replicated_volume_user(m, v))
		return SWAP_ROLES;
	return set->diskless ? STAY : GO_DISKLESS;
}

static Gantry__Task *running_growth_task(const struct model *m, const Gantry__Volume *v)
{
	Gantry__Task *task = model_task(m, sync_replica_set(v)->growth_task);

	return task && task->state == TASK(RUNNING) ? task : NULL;
}

/* A secondary that is old or away grows when it catches up. */
static enum transition next_growth_transition(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__ReplicaSet *set = sync_replica_set(v);

	if (!set->growth_task)
		return STAY;
	if (!running_growth_task(m, v) || *set->primary->fault || model_host(m, v->host)->state != HOST(ONLINE))
		return ABORT_GROWTH;
	if (sync_replica_secondary_is_usable(v) && is_secondary_ready(m, v) &&
	    set->secondary->reserved_task != set->growth_task)
		return STAY;
	return set->primary->reserved_task == set->growth_task ? COMMIT_GROWTH : STAY;
}

static enum transition next_transition(const struct model *m, const Gantry__Volume *v)
{
	return next_recovery_transition(m, v) ?: next_growth_transition(m, v);
}

static void abort_growth(struct model_apply *a, Gantry__Volume *v, const char *host, const char *reason)
{
	const struct why *why = WHY(a, REPLICA_NO_SPACE, v->pool, v->name, host, reason);
	Gantry__Task *task = running_growth_task(a->m, v);

	v->replica_set->growth_task = 0;
	if (task && task->kind == KIND(VOLUME_RESIZE))
		model__fail_resize_or_export(a, v, why);
	else if (task)
		model__disk_task_abort(a, task, TASK(FAILED), why);
}

/* The new pair ends the primary's process, which may still take the secondary for equal. */
static void rebuild_secondary(struct model_apply *a, Gantry__Volume *v)
{
	v->replica->id = model__new_replica_id(a, v, v->replica->host);
	v->replica->partial = true;
	model__replica_status_reset(a, v->replica_set->secondary);
	model__set_secondary_state(a, v, SECONDARY(OLD), "it is being rebuilt");
	LOG_VOLUME_EVENT(a, INFO, v, "replica-rebuilding", "the replica of %s/%s on %s is rebuilt from %s", v->pool,
			 v->name, v->replica->host, v->host);
}

static void apply_transition(struct model_apply *a, Gantry__Volume *v, enum transition transition)
{
	Gantry__ReplicaSet *set = v->replica_set;

	switch (transition) {
	case GO_DISKLESS:
	case REINSTATE_SECONDARY:
		set->diskless = transition == GO_DISKLESS;
		model__set_secondary_state(a, v, SECONDARY(CURRENT), NULL);
		break;
	case SWAP_ROLES:
		model__swap_replica_roles(a, v);
		break;
	case REBUILD_SECONDARY:
		rebuild_secondary(a, v);
		break;
	case COMMIT_GROWTH:
		set->capacity_bytes = set->growth_bytes;
		set->growth_task = 0;
		break;
	default:
		abort_growth(a, v, v->host, *set->primary->fault ? set->primary->fault : "it is not online");
	}
}

/* ---- verification ---------------------------------------------------------------------------- */

static int find_replicated_volume(struct model_apply *a, const char *pool, const char *name, Gantry__Volume **ret)
{
	*ret = model_volume(a->m, pool, name);
	if (model__volume_check_ready(a, *ret, pool, name))
		return (int)a->result->status;
	if (!pool_is_replicated(model_pool(a->m, pool)))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' has no replicas: its pool was created without --replicas", pool,
				     name);
	return 0;
}

static bool can_verify(const struct model *m, const Gantry__Volume *v)
{
	return model_volume_has_two_replicas(v) && model_is_host_ready(model_host(m, v->host));
}

int model__volume_verify(struct model_apply *a, const Gantry__CmdVolumeVerify *c)
{
	Gantry__Volume *v;
	Gantry__Task *task;
	int rc = find_replicated_volume(a, c->pool, c->name, &v);

	if (rc)
		return rc;
	if (sync_replica_set(v)->verify_task)
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s' is being verified by task %llu: wait for it, or cancel it",
				     v->pool, v->name, (unsigned long long)v->replica_set->verify_task);
	if (!can_verify(a->m, v))
		return model__refuse(
			a, STATUS(RETRY),
			"volume '%s/%s' does not have two current replicas online; see 'clusterctl vol list'", v->pool,
			v->name);
	task = model__task_new(a, KIND(VOLUME_VERIFY), NULL);
	task->volume = str_printf("%s/%s", v->pool, v->name);
	pb_set_string(&task->destination, v->host);
	model__replica_set(v)->verify_task = a->result->task_id = task->id;
	v->replica_set->repair = c->repair;
	return 0;
}

static Gantry__Volume *find_verified_volume(const struct model *m, const Gantry__Task *task)
{
	for (size_t i = 0; i < m->state->n_volumes; i++)
		if (sync_replica_set(m->state->volumes[i])->verify_task == task->id)
			return m->state->volumes[i];
	return NULL;
}

/* One that a fault has interrupted stays due. Its begin counts, because a scheduled one has that time from the leader's
 * clock: by the reporting host's, it might be due again at once. */
void model__volume_verify_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	Gantry__Volume *v = find_verified_volume(a->m, task);

	if (!v)
		return;
	v->replica_set->verify_task = 0;
	if (can_verify(a->m, v))
		v->replica_set->verified_ms = task->created_ms;
	model__mark_host_dirty(a);
}

void model__volume_verify_host_died(struct model_apply *a, Gantry__Task *task, const char *host)
{
	const Gantry__Volume *v = find_verified_volume(a->m, task);

	if (v && model_str_equal(v->host, host))
		model__task_end(a, task, TASK(FAILED), WHY(a, HOST_DIED));
}

int model__volume_verify_cancel(struct model_apply *a, Gantry__Task *task)
{
	model__task_end(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
	return 0;
}

static void finish_verification(struct model_apply *a, Gantry__Volume *v, uint64_t differing_bytes)
{
	Gantry__Task *task = model_task(a->m, v->replica_set->verify_task);
	_cleanup_free_ char *size = units_format_bytes(differing_bytes);
	_cleanup_free_ char *text =
		str_printf("its replicas on %s and %s differ in %s", v->host, v->replica->host, size);
	bool damaged = differing_bytes && !v->replica_set->repair;
	const struct why *why = damaged ? WHY(a, REPLICAS_DIFFER, task->volume, size, v->host, v->replica->host)
				: differing_bytes ? WHY(a, REPLICAS_REPAIRED, size, v->host, v->replica->host)
						  : NULL;

	model__volume_condition_set(a, v, CONDITION(REPLICA_DAMAGED), damaged ? text : "");
	if (!damaged)
		model__log_event(a, why ? WARNING : INFO, "volume", task->volume,
				 why ? "replica-repaired" : "replica-verified", "%s: %s", task->volume,
				 why ? why->text : "its replicas are equal");
	model__task_end(a, task, damaged ? TASK(FAILED) : TASK(DONE), why);
}

/* ---- reports --------------------------------------------------------------------------------- */

/* Returns the volume if the report is about the image that the host has to have. */
static Gantry__Volume *find_reported_volume(const struct model *m, const char *host, const Gantry__CmdReplicaStatus *c)
{
	Gantry__Volume *v = model_volume(m, c->pool, c->volume);
	const Gantry__ReplicaStatus *s =
		v && pool_is_replicated(model_pool(m, v->pool)) ? sync_replica_status(v, host) : NULL;

	return s && c->status && s->id == c->status->id && v->state != VOL(CREATING) && v->state != VOL(DELETING)
		       ? v
		       : NULL;
}

/* The image of a diskless primary is old, even if it works again. */
static bool reports_other_fault(const Gantry__Volume *v, const Gantry__ReplicaStatus *s,
				const Gantry__CmdReplicaStatus *c)
{
	return !(sync_replica_set(v)->diskless && s == sync_replica_set(v)->primary) &&
	       !model_str_equal(s->fault, c->status->fault);
}

static bool reports_reservation(const Gantry__Volume *v, const Gantry__ReplicaStatus *s,
				const Gantry__CmdReplicaStatus *c)
{
	uint64_t task = sync_replica_set(v)->growth_task;

	return task && c->status->reserved_task == task && s->reserved_task != task;
}

static bool reports_verification(const Gantry__Volume *v, const Gantry__ReplicaStatus *s,
				 const Gantry__CmdReplicaStatus *c)
{
	return c->verify_task && c->verify_task == sync_replica_set(v)->verify_task &&
	       s == sync_replica_set(v)->primary;
}

bool model__replica_status_is_due(const struct model *m, const char *host, const Gantry__CmdReplicaStatus *c)
{
	const Gantry__Volume *v = find_reported_volume(m, host, c);
	const Gantry__ReplicaStatus *s = v ? sync_replica_status(v, host) : NULL;

	return v && (c->status->generation > s->generation || reports_other_fault(v, s, c) ||
		     reports_reservation(v, s, c) || reports_verification(v, s, c) || next_transition(m, v));
}

int model__replica_status(struct model_apply *a, const Gantry__CmdReplicaStatus *c)
{
	Gantry__Volume *v = find_reported_volume(a->m, c->host, c);
	Gantry__ReplicaStatus *s;

	if (!v)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s has another replica of it by now, or none",
				     c->pool, c->volume, c->host);
	s = model_str_equal(v->host, c->host) ? model__replica_set(v)->primary : model__replica_set(v)->secondary;
	if (c->status->generation > s->generation)
		s->generation = c->status->generation;
	if (reports_other_fault(v, s, c)) {
		pb_set_string(&s->fault, c->status->fault);
		s->lost = *s->fault && c->status->lost;
		a->migrations_changed = true;
		model__replicas_changed(a, v);
		if (*s->fault && s == v->replica_set->secondary)
			model__abort_migrations_to_secondary(a, v);
	}
	if (reports_reservation(v, s, c)) {
		s->reserved_task = c->status->reserved_task;
		if (*c->reserve_error)
			abort_growth(a, v, c->host, c->reserve_error);
	}
	if (reports_verification(v, s, c))
		finish_verification(a, v, c->differing_bytes);
	for (enum transition next; (next = next_transition(a->m, v));)
		apply_transition(a, v, next);
	return 0;
}

/* ---- promotion by a user --------------------------------------------------------------------- */

static int check_volume_promote(struct model_apply *a, const Gantry__Volume *v, const Gantry__CmdVolumePromote *c)
{
	const Gantry__Domain *d = model_replicated_volume_user(a->m, v);
	const Gantry__ReplicaStatus *s = sync_replica_status(v, c->host);
	bool primary = model_str_equal(v->host, c->host);

	if (!s || (!primary && v->replica->partial))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': '%s' has no complete replica of it; see 'clusterctl vol list'",
				     v->pool, v->name, c->host);
	if (d)
		return model__refuse(a, STATUS(CONSTRAINT), "volume '%s/%s' is in use by domain '%s': stop that first",
				     v->pool, v->name, d->spec->name);
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (derived_disk_of_volume(a->s->domains[i]->spec, v) &&
		    model_saved_image_of_domain(a->m, a->s->domains[i]))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "volume '%s/%s': the saved memory of domain '%s' would not match it: "
					     "'clusterctl image delete' discards that",
					     v->pool, v->name, a->s->domains[i]->spec->name);
	if (!model_is_host_ready(model_host(a->m, c->host)))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s is not online: start it", v->pool, v->name,
				     c->host);
	if (c->force)
		return model__volume_check_no_copy_or_overlay(a, v);
	return model__refuse(a, STATUS(NEEDS_FORCE),
			     "volume '%s/%s' would get the content of its replica on %s (%s)%s%s: --yes confirms that",
			     v->pool, v->name, c->host,
			     *s->fault						  ? s->fault
			     : primary || v->replica->state == SECONDARY(CURRENT) ? "current"
										  : "old, so recent writes are lost",
			     v->replica ? ", which overwrites the one on " : "",
			     !v->replica ? ""
			     : primary	 ? v->replica->host
					 : v->host);
}

int model__volume_promote(struct model_apply *a, const Gantry__CmdVolumePromote *c)
{
	Gantry__Volume *v;
	int rc = find_replicated_volume(a, c->pool, c->name, &v) ?: check_volume_promote(a, v, c);

	if (rc)
		return rc;
	model__on_replica_promoted(a, v, c->host);
	if (!model_str_equal(v->host, c->host))
		model__swap_replica_roles(a, v);
	model__replica_set(v)->diskless = false;
	/* One without a known fault still has to prove that it is the replica. */
	if (*v->replica_set->primary->fault)
		model__replica_status_reset(a, v->replica_set->primary);
	if (v->replica && v->replica->state != SECONDARY(NEW)) {
		v->replica->id = model__new_replica_id(a, v, v->replica->host);
		model__set_secondary_state(a, v, SECONDARY(OLD), "the other one was promoted");
	}
	model__volume_condition_set(a, v, CONDITION(REPLICA_DAMAGED), "");
	model__replicas_changed(a, v);
	LOG_VOLUME_EVENT(a, WARNING, v, "replica-old-used",
			 "%s/%s has the content of its replica on %s now, as an administrator has decided", v->pool,
			 v->name, v->host);
	return 0;
}
