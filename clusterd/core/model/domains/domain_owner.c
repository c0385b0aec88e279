/* The owner of a domain: the only function that changes a domain's state, owner and generation, and the tasks that
 * start a domain. */
#include <assert.h>
#include <stdlib.h>

#include "clusterd/core/model/hosts/cpu_conditions.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/firmware_store.h"

#define TO(x) (1u << DOM(x))

/* The possible next states of each state. A domain that stays in a state may get a new owner, generation or reason. */
static const unsigned may_move[] = {
	[DOM(STOPPED)] = TO(WAITING),
	[DOM(STARTING)] = TO(STARTING) | TO(RUNNING) | TO(PAUSED) | TO(STOPPING) | TO(STOPPED) | TO(CRASHED) |
			  TO(FAILED) | TO(WAITING),
	[DOM(RUNNING)] = TO(RUNNING) | TO(STARTING) | TO(PAUSED) | TO(STOPPING) | TO(STOPPED) | TO(CRASHED) |
			 TO(FAILED) | TO(WAITING),
	[DOM(PAUSED)] = TO(PAUSED) | TO(STARTING) | TO(RUNNING) | TO(STOPPING) | TO(STOPPED) | TO(CRASHED) |
			TO(FAILED) | TO(WAITING),
	[DOM(STOPPING)] = TO(STOPPING) | TO(STOPPED) | TO(CRASHED) | TO(FAILED) | TO(WAITING),
	[DOM(CRASHED)] = TO(WAITING) | TO(STOPPED),
	[DOM(FAILED)] = TO(WAITING) | TO(STARTING) | TO(STOPPED),
	[DOM(WAITING)] = TO(WAITING) | TO(STARTING) | TO(STOPPED) | TO(FAILED),
};
/* The states in which a domain has an owner. */
#define OWNED (TO(STARTING) | TO(RUNNING) | TO(PAUSED) | TO(STOPPING))

static void resolve_qemu_conditions(struct model_apply *a, Gantry__Domain *d)
{
	for (size_t i = d->n_conditions; i-- > 0;) {
		Gantry__ConditionType type = d->conditions[i]->type;

		if (condition_kind_of(type)->of_qemu)
			model__condition_set(a, d->spec->name, &d->conditions, &d->n_conditions, type, "");
	}
}

void model__forget_down_state(Gantry__Domain *d)
{
	gantry__down_state__free_unpacked(TAKE_PTR(d->before_disk_task), NULL);
	d->ended_by_host = d->autostart_deferred = false;
}

static void restore_down_state(struct model_apply *a, Gantry__Domain *d)
{
	Gantry__DownState *before = TAKE_PTR(d->before_disk_task);

	d->state = before->state;
	KEEP_WHY(d, WHY_OF(a, before));
	d->state_since_ms = before->state_since_ms;
	pb_set_string(&d->last_host, before->last_host);
	d->ended_by_host = before->ended_by_host;
	d->quarantined = before->quarantined;
	a->autostarts_due |= d->autostart_deferred;
	gantry__down_state__free_unpacked(before, NULL);
}

void model__set_domain_state(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to, const char *host,
			     uint64_t generation, const struct why *why)
{
	bool owned = OWNED & (1u << to), new_owner = *host && !model_str_equal(host, d->host);
	bool new_generation = generation != d->generation;

	assert(may_move[d->state] & (1u << to));
	assert(owned == (*host != '\0'));
	assert(generation == d->generation || (generation == d->generation + 1 && *host));
	assert(!new_owner || generation == d->generation + 1);
	model__replica_on_domain_transition(a, d, to, host);
	if (!model_str_equal(host, d->host) && !d->disks_only) {
		model__remove_host_allocation(a->m, d->host, d, true);
		model__add_host_allocation(a->m, host, d, true);
	}
	if (!owned || to == DOM(STARTING))
		model__set_ballooned(a->m, d, false);
	if (owned || to == DOM(STOPPED))
		gantry__domain_spec__free_unpacked(TAKE_PTR(d->former_size), NULL);
	if (d->state == DOM(STARTING) && (to == DOM(RUNNING) || to == DOM(PAUSED)))
		model__forget_void_leases(a, d);
	if (to != d->state)
		d->state_since_ms = a->cmd->time_ms;
	d->state = to;
	if (new_generation) {
		d->owned_index = a->index;
		model__replicas_make_primary(a, d->spec, host, generation);
	}
	/* After a migration it is still the same guest. */
	if (to != DOM(RUNNING) && to != DOM(PAUSED)) {
		d->ready = false;
	} else {
		d->nvram = firmware_has_nvram_store(d->spec) ? NVRAM(REQUIRED) : NVRAM(UNUSED);
		d->has_tpm_state = d->spec->tpm;
		pb_set_bytes(&d->spec->imported_uefi_vars, NULL, 0);
	}
	d->restarting = false;
	d->start_held &= owned && !new_generation;
	d->stall_cause = GANTRY__STALL_CAUSE__STALL_CAUSE_NONE;
	d->generation = generation;
	KEEP_WHY(d, why);
	if (owned)
		pb_set_string(&d->last_host, host);
	else if (d->before_disk_task && to != DOM(WAITING))
		restore_down_state(a, d);
	/* Last, because `host` may point to this text. */
	pb_set_string(&d->host, host);
	model__index_domain_changed(a->m, d);
	if (new_generation || !owned || to == DOM(STARTING))
		resolve_qemu_conditions(a, d);
	if (new_generation)
		model__update_domain_cpu_condition(a, d);
}

void model__domain_request_placement(struct model_apply *a, Gantry__Domain *d)
{
	d->goal = GOAL(RUNNING);
	d->restart_failures = 0;
	d->start_failures = 0;
	d->quarantined = false;
	model__forget_down_state(d);
	model__reset_vm_host_crash_count(d);
	pb_set_string(&d->failed_on, NULL);
	pb_set_string(&d->crashed_on, NULL);
	pb_set_string(&d->stop_how, NULL);
	model__set_domain_state(a, d, DOM(WAITING), "", d->generation, NULL);
}

void model__domain_request_disk_placement(struct model_apply *a, Gantry__Domain *d)
{
	Gantry__DownState *before = NULL;

	if (d->state != DOM(STOPPED) || d->ended_by_host || d->quarantined) {
		before = PB_NEW(Gantry__DownState, gantry__down_state__init);
		before->state = d->state;
		KEEP_WHY(before, WHY_OF(a, d));
		before->state_since_ms = d->state_since_ms;
		pb_set_string(&before->last_host, d->last_host);
		before->ended_by_host = d->ended_by_host;
		before->quarantined = d->quarantined;
	}
	model__domain_request_placement(a, d);
	d->before_disk_task = before;
}

Gantry__Task *model__domain_begin_start(struct model_apply *a, Gantry__Domain *d, Gantry__TaskKind kind,
					const char *wanted)
{
	Gantry__Task *task = model__task_new(a, kind, d);

	pb_set_string(&task->destination, wanted);
	a->result->task_id = task->id;
	model__domain_request_placement(a, d);
	return task;
}

bool model__is_unplaced_autostart(const Gantry__Domain *d, const Gantry__Task *task)
{
	return task && task->with_host && !*d->host;
}

void model__cancel_domain_autostart(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task, const struct why *why)
{
	model__task_end(a, task, TASK(CANCELLED), why);
	d->goal = GOAL(STOPPED);
	d->ended_by_host = true;
	model__set_domain_state(a, d, DOM(STOPPED), "", d->generation, why);
}

int model__refuse_if_half_reverted(struct model_apply *a, const Gantry__Domain *d)
{
	if (model_str_empty(d->half_reverted))
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s': its disks are only partly reverted to snapshot '%s': 'clusterctl snapshot "
			     "revert %s %s' finishes that",
			     d->spec->name, d->half_reverted, d->spec->name, d->half_reverted);
}

int model__refuse_if_template(struct model_apply *a, const Gantry__Domain *d)
{
	return d->is_template ? model__refuse(a, STATUS(CONSTRAINT),
					      "'%s' is a template, and cannot be started or changed: 'clusterctl clone "
					      "%s NAME' creates a domain from it",
					      d->spec->name, d->spec->name)
			      : 0;
}

void model__reset_vm_host_crash_count(Gantry__Domain *d)
{
	while (d->n_deaths)
		free(d->deaths[--d->n_deaths]);
	free(d->deaths);
	d->deaths = NULL;
}

void model__raise_generation_to_floor(struct model_apply *a, Gantry__Domain *d)
{
	if (*d->host || d->arriving || d->generation >= a->s->generation_floor)
		return;
	d->generation = a->s->generation_floor;
	model__invalidate_disk_leases(a, d, d->spec);
	/* Every host with a lease of a lower generation is dead, so the new owner may break the lease. */
	if (model_str_empty(d->previous_host) || model_str_empty(d->previous_confirmation)) {
		for (size_t i = 0; i < a->s->n_hosts; i++)
			if (a->s->hosts[i]->given_up)
				pb_set_string(&d->previous_host, a->s->hosts[i]->name);
		pb_set_string(&d->previous_confirmation, RECOVERY_CONFIRMATION);
	}
}
