/* Judges the hosts' clocks and networks, ends their probation, and evacuates degraded hosts (host_health.h).
 *
 * A domain only moves to a host that lacks one of its present host's faults and has no other one. So a fault that all
 * hosts have moves nothing. The hold time starts again with a new leader; the tasks in the model tell it where a domain
 * came from. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "lib/cluster/wall_time.h"

#define CLOCK_SKEW_MAX_MS 10000			 /* a host's report of its clock can arrive some seconds late */
#define CLOCK_HOLD_MS (DEADLINE_LOADS_MS + 2000) /* two successive reports */
#define RETURN_HOLDS 10				 /* hold times before a domain may go back to the host that it fled */
#define AGAIN_MS 10000				 /* after no destination was found */
#define SILENCE_HOLD_MS 4000			 /* a host that has just become ready has not been heard yet */

/* An empty message resolves the condition. */
static void propose_host_condition(struct manager *mgr, const Gantry__Host *h, Gantry__ConditionType type,
				   const char *message)
{
	const char *name = condition_kind_of(type)->name;
	Gantry__Command *c;

	if (!manager__may_propose(mgr, name, h->name, *message != '\0'))
		return;
	c = manager__propose(mgr, "%s: %s%s", h->name, *message ? message : name, *message ? "" : " has ended");
	c->body_case = GANTRY__COMMAND__BODY_HOST_CONDITION;
	c->host_condition = PB_NEW(Gantry__CmdHostCondition, gantry__cmd_host_condition__init);
	c->host_condition->condition = PB_NEW(Gantry__Condition, gantry__condition__init);
	c->host_condition->condition->type = type;
	pb_set_string(&c->host_condition->condition->message, message);
	pb_set_string(&c->host_condition->host, h->name);
}

/* ---- clocks ------------------------------------------------------------------------ */

/* Compares with the leader's clock. Returns false if the host does not report its own. */
static bool get_clock_offset(const struct manager *mgr, const struct model *m, size_t i, const Gantry__Host **ret_host,
			     int64_t *ret_ms)
{
	const Gantry__HostSoft *soft = mgr->loads.hosts[i];

	*ret_host = model_host_by_node_id(m, soft->node_id);
	*ret_ms = (int64_t)(soft->clock_ms - soft->heard_ms);
	return soft->clock_ms && *ret_host && manager__is_host_in_membership(mgr, *ret_host);
}

static int compare_clock_offsets(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

/* The median counts as correct, because the leader's clock may be wrong. Returns false if most hosts disagree with it:
 * then nobody can tell which clock is right. */
static bool find_majority_clock(const struct manager *mgr, const struct model *m, int64_t *ret_ms)
{
	_cleanup_free_ int64_t *offsets = mem_alloc((mgr->loads.n + 1) * sizeof(*offsets));
	const Gantry__Host *h;
	size_t n = 0, agreeing = 0;

	for (size_t i = 0; i < mgr->loads.n; i++)
		n += get_clock_offset(mgr, m, i, &h, &offsets[n]);
	qsort(offsets, n, sizeof(*offsets), compare_clock_offsets);
	*ret_ms = offsets[n / 2];
	for (size_t i = 0; i < n; i++)
		agreeing += llabs(offsets[i] - *ret_ms) < CLOCK_SKEW_MAX_MS;
	return 2 * agreeing > n;
}

static void judge_clock(struct manager *mgr, const Gantry__Host *h, bool has_majority, int64_t ahead_ms)
{
	bool was = condition_find(h->conditions, h->n_conditions, CONDITION(HOST_CLOCK_DIFFERS));
	bool is = !has_majority || llabs(ahead_ms) >= (was ? CLOCK_SKEW_MAX_MS / 2 : CLOCK_SKEW_MAX_MS);
	_cleanup_free_ char *amount = NULL, *message = NULL;

	if (is == was || (is && mgr->now_ms - manager__state_entered_at_ms(mgr, "skew", h->name, 0) < CLOCK_HOLD_MS))
		return;
	amount = units_format_ms((uint64_t)llabs(ahead_ms));
	message = has_majority ? str_printf("its clock is %s %s those of the other hosts", amount,
					    ahead_ms < 0 ? "behind" : "ahead of")
			       : str_dup("the clocks of the hosts differ, and no majority agrees on the time");
	propose_host_condition(mgr, h, CONDITION(HOST_CLOCK_DIFFERS), is ? message : "");
}

void manager__compare_clocks(struct manager *mgr, const struct model *m)
{
	int64_t right_ms, offset_ms;
	bool has_majority = find_majority_clock(mgr, m, &right_ms);
	const Gantry__Host *h;

	for (size_t i = 0; i < mgr->loads.n; i++)
		if (get_clock_offset(mgr, m, i, &h, &offset_ms))
			judge_clock(mgr, h, has_majority, offset_ms - right_ms);
}

/* ---- networks ---------------------------------------------------------------------- */

/* Returns whether another host sends beacons in the network. */
static bool has_other_sender(const struct manager *mgr, const struct model *m, const Gantry__Host *h,
			     const char *network)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *other = m->state->hosts[i];

		if (other != h && !other->worker && manager__is_host_ready(mgr, other) &&
		    (model_network(m, network) || pb_strings_contain(other->bridges, other->n_bridges, network)) &&
		    !pb_strings_contain(other->lost_networks, other->n_lost_networks, network) &&
		    !pb_strings_contain(other->dead_uplinks, other->n_dead_uplinks, network))
			return true;
	}
	return false;
}

/* The networks and bridges that NICs name; borrowed. */
struct used_networks {
	char **names;
	size_t n;
	bool known;
};

static bool is_network_used(const struct model *m, struct used_networks *used, const char *network)
{
	for (size_t i = 0; !used->known && i < m->state->n_domains; i++) {
		const Gantry__DomainSpec *spec = m->state->domains[i]->spec;

		for (size_t k = 0; k < spec->n_nics; k++)
			if (!pb_strings_contain(used->names, used->n, spec->nics[k]->bridge))
				pb_array_insert(&used->names, &used->n, used->n, spec->nics[k]->bridge);
	}
	used->known = true;
	return pb_strings_contain(used->names, used->n, network);
}

/* The default bridge has two names, and is listed once. */
static void describe_silent_networks(const struct manager *mgr, const struct model *m, const Gantry__Host *h,
				     struct used_networks *used, struct buf *ret)
{
	bool has_default = false;

	for (size_t i = 0; i < h->n_silent_networks; i++) {
		const char *network = h->silent_networks[i], *name = *network ? network : h->default_bridge;
		bool is_default = model_str_equal(name, h->default_bridge);

		if ((is_default && has_default) || !has_other_sender(mgr, m, h, network) ||
		    !is_network_used(m, used, network))
			continue;
		has_default |= is_default;
		buf_printf(ret, "%s%s", ret->len ? ", " : "it hears no other host in network ", name);
	}
}

void manager__judge_silent_networks(struct manager *mgr, const struct model *m)
{
	struct used_networks used = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		const Gantry__Condition *was =
			condition_find(h->conditions, h->n_conditions, CONDITION(HOST_NETWORK_CUT_OFF));
		char message[CONDITION_MESSAGE_CHARS + 1];
		struct buf text = {0};

		if (!was && !h->n_silent_networks)
			continue;
		describe_silent_networks(mgr, m, h, &used, &text);
		condition_clean_message(buf_str(&text), message);
		buf_free(&text);
		if (!model_str_equal(was ? was->message : "", message) &&
		    (was || mgr->now_ms - manager__state_entered_at_ms(mgr, "silent", h->name, 0) >= SILENCE_HOLD_MS))
			propose_host_condition(mgr, h, CONDITION(HOST_NETWORK_CUT_OFF), message);
	}
	free(used.names);
}

/* ---- probation --------------------------------------------------------------------- */

/* By the clock or, if that is wrong, under this leader. */
static bool has_served_probation(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	uint64_t length_ms = host_health_probation_ms(m, h),
		 began_ms = h->failed_ms > h->state_since_ms ? h->failed_ms : h->state_since_ms;

	if (!length_ms || h->state != HOST(ONLINE))
		return !length_ms;
	return mgr->now_ms - manager__state_entered_at_ms(mgr, "on-probation", h->name, began_ms) >= length_ms ||
	       mgr->wall_ms >= began_ms + length_ms;
}

void manager__end_probations(struct manager *mgr, const struct model *m)
{
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (host_health_is_on_probation(m->state->hosts[i]) && has_served_probation(mgr, m, m->state->hosts[i]))
			propose_host_condition(mgr, m->state->hosts[i], CONDITION(HOST_PROBATION), "");
}

/* ---- evacuation -------------------------------------------------------------------- */

struct evacuation {
	const struct manager *mgr;
	const Gantry__Domain *domain; /* that the fault harms; its group moves along */
	const Gantry__Host *source;
	uint64_t hold_ms;
};

/* Returns why an earlier evacuation speaks against the host, or NULL. */
static const char *find_recent_evacuation(const struct evacuation *e, const struct model *m, const Gantry__Domain *d,
					  const Gantry__Host *h)
{
	for (size_t i = m->state->n_tasks; i-- > 0;) {
		const Gantry__Task *task = m->state->tasks[i];
		bool done = task->state == TASK(DONE);

		if (task->evacuation && model_str_equal(task->domain_uuid, d->spec->uuid) &&
		    model_str_equal(done ? task->source : task->destination, h->name) &&
		    !wall_time_is_due(task->ended_ms, done ? RETURN_HOLDS * e->hold_ms : e->hold_ms, e->mgr->wall_ms))
			return done ? "it has just been evacuated from there"
				    : "a migration to this host has just failed";
	}
	return NULL;
}

static const char *evacuation_obstacle(const void *data, const struct model *m, const Gantry__Domain *d,
				       const Gantry__Host *h, char *buf, size_t size)
{
	const struct evacuation *e = data;

	if (!host_health_has_fault(e->source, e->domain->spec, h))
		return "it has the same fault";
	if (placement_unreachable_pool(m, e->source, d->spec))
		return "it cannot migrate while its host does not reach its pool";
	return manager__migration_obstacle(m, d, h, 0, buf, size)
		       ?: MUTANT(evacuation_returns) ? NULL
						     : find_recent_evacuation(e, m, d, h);
}

static void report_domain_stays(struct manager *mgr, const struct evacuation *e, const char *fault, const char *why)
{
	const Gantry__Domain *d = e->domain;
	char text[ERR_TEXT_MAX];

	if (!manager__may_repeat_decision(mgr, "note evacuation", d->spec->uuid, ~d->generation, NOTE_AGAIN_MS))
		return;
	snprintf(text, sizeof(text), "%s cannot leave %s, which is degraded (%s): %s", d->spec->name, d->host, fault,
		 why);
	manager__log_event(mgr, WARNING, "domain", d->spec->name, "evacuation-blocked", text);
}

/* Returns the number of migrations that it has proposed. */
static unsigned evacuate_domain(struct manager *mgr, const struct model *m, const struct evacuation *e)
{
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;
	const struct planner_request request = {
		.with_group = true, .keeps_reserve = true, .constraint = evacuation_obstacle, .constraint_data = e};
	char fault[HOST_HEALTH_CHARS], text[HOST_HEALTH_CHARS + LIMIT_NAME_CHARS + 16];
	struct buf why = {0};
	const Gantry__Host *to = planner_choose_migration_host(manager__get_planner(mgr, m), e->domain, request, &why);

	host_health_find_fault(e->source, e->domain->spec, to, fault);
	if (!to)
		report_domain_stays(mgr, e, fault, buf_str(&why));
	buf_free(&why);
	snprintf(text, sizeof(text), "%s is degraded: %s", e->source->name, fault);
	how.evacuation = true;
	how.why = text;
	return to ? manager__propose_group_migration(mgr, m, e->domain, to, &how, 253, text) : 0;
}

static bool has_healthier_host(const struct manager *mgr, const struct model *m, const Gantry__Host *source)
{
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (host_health_has_fault(source, NULL, m->state->hosts[i]) &&
		    manager__is_host_ready(mgr, m->state->hosts[i]))
			return true;
	return false;
}

/* The time is measured for each domain, so one that a user has just forced onto the host also stays that long. */
static void evacuate_host(struct manager *mgr, const struct model *m, const Gantry__Host *h, uint64_t hold_ms)
{
	unsigned moves = manager__count_host_migrations(m, h->name), most = model_max_parallel_migrations(m->state);

	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!host_health_calls_for_evacuation(h, d->spec) || derived_is_test_domain(d) ||
		    (manager__domain_waited_ms(mgr, d, "degraded") < hold_ms && !MUTANT(evacuation_without_hold)))
			continue;
		/* A guest cannot migrate while its writes hang. */
		if (moves <= most && manager__can_request_migration(m, d) &&
		    !placement_unreachable_pool(m, h, d->spec) &&
		    !planner_is_domain_moving(manager__get_planner(mgr, m), d) &&
		    manager__may_repeat_decision(mgr, "retry evacuation", d->spec->uuid, d->generation, AGAIN_MS))
			moves += evacuate_domain(mgr, m, &(struct evacuation){mgr, d, h, hold_ms});
	}
}

void manager__evacuate_degraded_hosts(struct manager *mgr, const struct model *m)
{
	uint64_t hold_ms = SETTING(m->state, EVACUATE_AFTER) * 1000;

	for (size_t i = 0; hold_ms && !manager__is_ha_disarmed(m) && i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (host_health_calls_for_evacuation(h, NULL) && h->mode != MODE(DRAINING) &&
		    manager__is_host_ready(mgr, h) && has_healthier_host(mgr, m, h))
			evacuate_host(mgr, m, h, hold_ms);
	}
}
