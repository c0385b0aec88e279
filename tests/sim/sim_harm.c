/* The invariant `harm`: Gantry stops a guest only if a user has asked for that, or if a fault leaves no other way to
 * let it run elsewhere. The oracle knows the faults (sim_outage.c) and the users' commands, and ignores the reasons
 * that Gantry gives. docs/internals/simulation.md lists what it excuses. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/model.h"
#include "tests/sim/sim_agent_internal.h"
#include "tests/sim/sim_outage.h"

constexpr uint64_t ISOLATED_US = 10 * SECOND;

/* Each `until_us` says how long a request was in force: 0 never, NEVER still. It covers the guests of that time for the
 * rest of their lives, because an agent may carry it out much later. */
struct stop_request {
	char domain[32];
	uint64_t until_us;
	uint64_t preempted_generation;
	uint64_t isolation_until_us; /* of the policy that stops it without a quorum */
};

struct sim_harm {
	struct stop_request *stops;
	size_t n_stops;
	struct {
		uint64_t drain_until_us; /* of a drain that may stop guests */
		bool fence_requested;
	} host[SIM_HOSTS_MAX + 1];
	bool roll_may_stop;
};

void harm_new(struct sim *s)
{
	s->harm = mem_alloc(sizeof(*s->harm));
	outages_new(s);
}

void harm_free(struct sim *s)
{
	outages_free(s);
	free(s->harm->stops);
	free(s->harm);
}

/* ---- what users have asked for ---- */

static struct stop_request *stop_request_of(struct sim *s, const char *domain)
{
	struct sim_harm *harm = s->harm;
	struct stop_request *r;

	for (size_t i = 0; i < harm->n_stops; i++)
		if (!strcmp(harm->stops[i].domain, domain))
			return &harm->stops[i];
	harm->stops = mem_realloc(harm->stops, (harm->n_stops + 1) * sizeof(*harm->stops));
	r = &harm->stops[harm->n_stops++];
	*r = (struct stop_request){};
	snprintf(r->domain, sizeof(r->domain), "%s", domain);
	return r;
}

static uint64_t *stop_requested_until(struct sim *s, const char *domain)
{
	return &stop_request_of(s, domain)->until_us;
}

static void set_in_force(const struct sim *s, uint64_t *until_us, bool in_force)
{
	if (in_force)
		*until_us = NEVER;
	else if (*until_us == NEVER)
		*until_us = s->now_us;
}

static bool drain_may_stop_guests(const Gantry__CmdHostMode *c)
{
	const Gantry__HostDrain *d = c->drain;

	if (d && d->move_only)
		return false;
	return c->until_boot || (d && (d->may_stop || d->no_move || d->no_save || d->shutdown_s || d->save_s));
}

static void note_user_command(struct sim *s, const Gantry__Command *cmd)
{
	struct sim_harm *harm = s->harm;

	switch (cmd->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_GOAL:
		set_in_force(s, stop_requested_until(s, cmd->domain_goal->domain),
			     cmd->domain_goal->goal == GOAL(STOPPED));
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_START:
		set_in_force(s, stop_requested_until(s, cmd->domain_start->domain), false);
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_SAVE:
		set_in_force(s, stop_requested_until(s, cmd->domain_save->domain), true);
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_UNDEFINE:
		set_in_force(s, stop_requested_until(s, cmd->domain_undefine->domain), true);
		break;
	case GANTRY__COMMAND__BODY_HA_SET:
		if (cmd->ha_set->policy)
			set_in_force(s, &stop_request_of(s, cmd->ha_set->domain)->isolation_until_us,
				     cmd->ha_set->policy->isolation == GANTRY__ISOLATION__ISOLATION_STOP);
		break;
	case GANTRY__COMMAND__BODY_FENCE_RUN:
		harm->host[sim_host_by_name(s, cmd->fence_run->host)->id].fence_requested = true;
		break;
	case GANTRY__COMMAND__BODY_HOST_MODE:
		set_in_force(s, &harm->host[sim_host_by_name(s, cmd->host_mode->host)->id].drain_until_us,
			     drain_may_stop_guests(cmd->host_mode));
		break;
	case GANTRY__COMMAND__BODY_ROLL_START:
		harm->roll_may_stop = cmd->roll_start->may_stop;
		break;
	default:
		break;
	}
}

/* The policy `preemptible` asks for the stop whenever a more important domain waits. */
static void note_eviction(struct sim *s, const struct model *m, const Gantry__Domain *victim)
{
	for (size_t i = 0; victim->policy->preemptible && i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (d->state == STATE(WAITING) && d->policy->priority > victim->policy->priority)
			stop_request_of(s, victim->spec->name)->preempted_generation = victim->generation;
	}
}

void harm_note_command(struct sim *s, const struct model *m, const Gantry__Command *cmd)
{
	outages_read_configuration(s, m->state);
	if (*cmd->client)
		note_user_command(s, cmd);
	else if (cmd->body_case == GANTRY__COMMAND__BODY_DOMAIN_EVICT)
		note_eviction(s, m, model_domain(m, cmd->domain_evict->uuid));
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (h->mode != GANTRY__HOST_MODE__HOST_MODE_DRAINING || h->drain->by_roll)
			set_in_force(s, &s->harm->host[h->node_id].drain_until_us,
				     h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING && s->harm->roll_may_stop);
	}
}

/* ---- verdicts ---- */

static bool does_isolation_stop(struct sim *s, const struct sim_vm *vm)
{
	return s->now_us - vm->q.host->quorum_heard_us > ISOLATED_US &&
	       stop_request_of(s, vm->q.name)->isolation_until_us >= vm->booted_us;
}

static bool is_stop_requested(struct sim *s, const struct sim_vm *vm)
{
	return *stop_requested_until(s, vm->q.name) >= vm->booted_us || does_isolation_stop(s, vm) ||
	       stop_request_of(s, vm->q.name)->preempted_generation == vm->q.generation ||
	       s->harm->host[vm->q.host->id].drain_until_us >= vm->q.started_us;
}

/* The guest cannot continue here, or an assumption is broken. */
static bool is_guest_lost(const struct sim *s, const struct sim_vm *vm)
{
	bool hung = vm->replies_from_us && s->now_us < vm->replies_from_us + SECOND;

	return vm->q.host->lied_about || hung || vm->missing ||
	       (vm->shape.n_volumes && outage_since(s, vm->q.host, OUTAGE_POOL, vm->q.started_us));
}

/* Its writes wait for a quorum, which only the end of its host gives it. */
static bool is_guest_blocked(const struct sim *s, const struct sim_vm *vm, bool by_fence)
{
	const struct sim_host *h = vm->q.host;
	const struct sim_domain *d = domain_of_vm(h->agent, vm->q.serial);

	return d && replicas_block_writes(d) &&
	       (by_fence || outage_since(s, h, OUTAGE_SILENT, s->now_us - DEADLINE_WATCHDOG_MS * MS));
}

static bool is_stop_harmful(struct sim *s, const struct sim_vm *vm, bool by_fence)
{
	return vm_has_guest(s, vm) && !is_stop_requested(s, vm) && !is_guest_lost(s, vm) &&
	       !is_guest_blocked(s, vm, by_fence);
}

void check_guest_stop_harm(struct sim *s, const struct sim_vm *vm, const char *how)
{
	const struct sim_host *h = vm->q.host;

	if (is_stop_harmful(s, vm, false) && !outage_since(s, h, OUTAGE_MINORITY, s->now_us))
		sim_violation(
			s, "harm", "%s is %s on %s, although nobody asked for that, and %s", vm->q.name, how, h->name,
			outage_since(s, h, OUTAGE_SILENT, s->now_us) ? "no other host can start it because of that"
								     : "the host is healthy");
}

/* Returns what is wrong with it, or NULL. */
static const char *judge_power_off(struct sim *s, const struct sim_host *h, enum power_off_cause cause,
				   uint64_t ordered_us)
{
	switch (cause) {
	case POWER_OFF_REQUESTED_FENCE:
		return s->harm->host[h->id].fence_requested ? NULL : "is switched off, although nobody asked for that";
	case POWER_OFF_FENCE:
	case POWER_OFF_LATE_FENCE:
		if (!outage_since(s, h, OUTAGE_SILENT, ordered_us))
			return "is fenced, although it is healthy";
		return outage_add_fence(s, h) || cause == POWER_OFF_LATE_FENCE
			       ? NULL
			       : "is fenced, although the fence of another host was enough";
	case POWER_OFF_WATCHDOG:
		return outage_since(s, h, OUTAGE_UNFED, s->now_us) ||
				       outage_since(s, h, OUTAGE_MINORITY, s->now_us - DEADLINE_WATCHDOG_MS * MS)
			       ? NULL
			       : "is reset by its watchdog, although no rival quorum can exist";
	case POWER_OFF_REBOOT:
		return "is rebooted, although nobody allowed to stop its guests";
	}
	return NULL;
}

void check_power_off_harm(struct sim *s, const struct sim_host *h, enum power_off_cause cause, uint64_t ordered_us)
{
	const char *wrong = judge_power_off(s, h, cause, ordered_us);

	for (struct sim_qemu *q = qemu_first(h); q && wrong; q = q->next)
		if (is_stop_harmful(s, vm_from_qemu(q), cause == POWER_OFF_FENCE || cause == POWER_OFF_LATE_FENCE))
			sim_violation(s, "harm", "%s %s: that ends %s", h->name, wrong, q->name);
}
