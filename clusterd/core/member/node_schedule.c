/* Asks the planner before a command is proposed: for the destination of a migration without one, whether a named
 * destination breaks a rule, and whether a new rule can hold together with the others. The proposing host does it,
 * because applying a command must not depend on the planner of a release. Destinations that were chosen but not applied
 * yet are allocated in the planner, so that a series of such commands does not overfill one host. */
#include "clusterd/core/manager/manager_live_update.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/migrations/live_update.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/guest/domain_memory.h"
#include "lib/cluster/next_spec.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/planner.h"
#include "clusterd/core/member/node_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"

#include <stdio.h>

#define CHANGE(x) GANTRY__CMD_DOMAIN_CHANGE__WHAT_##x

static struct planner *new_planner_with_pending_moves(const struct node *n)
{
	struct planner *p = planner_new(&n->model);

	for (size_t i = 0; i < n->proposals.n; i++) {
		const struct proposal *other = n->proposals.list[i];
		const Gantry__Domain *d = *other->domain ? model_domain(&n->model, other->domain) : NULL;
		const Gantry__Host *to = d ? model_host(&n->model, other->to) : NULL;

		if (to)
			planner_allocate_domain(p, d, to);
	}
	return p;
}

/* Packs the command again after a change. */
static void repack_command(struct proposal *p, Gantry__Command *c)
{
	c->version = command_feature_level(c);
	buf_consume(&p->packed, p->packed.len);
	pb_pack(c, &p->packed);
}

static void record_pending_move(struct proposal *p, const Gantry__Domain *d, const char *destination)
{
	snprintf(p->domain, sizeof(p->domain), "%s", d->spec->uuid);
	snprintf(p->to, sizeof(p->to), "%s", destination);
}

static bool fill_migration_destination(const struct node *n, struct proposal *p, Gantry__Command *c,
				       const Gantry__Domain *d, struct buf *ret_refusal)
{
	struct planner *planner = new_planner_with_pending_moves(n);
	bool found = planner_fill_migration_target(planner, d, c->migrate_start, ret_refusal);

	planner_free(planner);
	if (!found)
		return false;
	repack_command(p, c);
	record_pending_move(p, d, c->migrate_start->destination);
	return true;
}

/* Chooses the destination of a domain that cannot be updated in place. The model decides all other cases. */
static bool fill_live_update_fallback(const struct node *n, struct proposal *p, Gantry__Command *c,
				      struct buf *ret_refusal)
{
	const Gantry__Domain *d = model_domain(&n->model, c->live_update_start->domain);
	char why[ERR_TEXT_MAX];
	struct planner *planner;
	Gantry__PlanUpdate *u;

	if (!d || live_update_check(&n->model, d, why) != STATUS(CONSTRAINT))
		return true;
	planner = new_planner_with_pending_moves(n);
	u = manager_plan_live_update(&n->model, planner, d, FALLBACK_ONE_WAY);
	planner_free(planner);
	if (*u->destination) {
		pb_set_string(&c->live_update_start->destination, u->destination);
		repack_command(p, c);
		record_pending_move(p, d, u->destination);
	} else {
		buf_printf(ret_refusal, "domain '%s' cannot be updated: %s", d->spec->name, u->reason);
	}
	gantry__plan_update__free_unpacked(u, NULL);
	return !ret_refusal->len;
}

/* A domain, existing or new, that a user starts. The leader's own starts (failovers, restarts) do not pass here,
 * because the reserve is for them. */
struct start {
	const char *domain; /* name, UUID or image */
	const Gantry__DomainSpec *spec;
	const char *host;
	bool no_ha, breaks;
	const Gantry__CmdDomainCreate *create;
};

static bool is_start_subject_to_ha_reserve(const Gantry__Command *c, struct start *ret)
{
	const Gantry__CmdDomainCreate *create = c->domain_create;
	const Gantry__CmdDomainStart *start = c->domain_start;
	const Gantry__CmdDomainRestore *restore = c->domain_restore;
	const Gantry__PeerOffer *offer = c->body_case == GANTRY__COMMAND__BODY_PEER_REQUEST && c->peer_request->request
						 ? c->peer_request->request->offer
						 : NULL;

	if (c->body_case == GANTRY__COMMAND__BODY_DOMAIN_CREATE)
		*ret = (struct start){
			"", create->spec, create->host, create->no_ha, create->break_reserve || !create->start, create};
	else if (c->body_case == GANTRY__COMMAND__BODY_DOMAIN_START)
		*ret = (struct start){start->domain, NULL, start->host, false, start->break_reserve};
	else if (c->body_case == GANTRY__COMMAND__BODY_DOMAIN_RESTORE)
		*ret = (struct start){restore->image, restore->spec, restore->host, false, restore->break_reserve};
	else if (offer)
		*ret = (struct start){"", offer->spec, offer->destination, !offer->ha, false};
	else
		return false;
	return !ret->breaks;
}

/* The leader wakes sleeping hosts when the reserve gets short, and a probe of QEMU takes seconds. */
static bool is_host_available_soon(const Gantry__Host *h)
{
	return model_is_host_in_standby(h) ||
	       (model_is_host_ready(h) && h->mode == GANTRY__HOST_MODE__HOST_MODE_ACTIVE &&
		host_qemu_is_being_probed(h));
}

static void assume_hosts_available(struct planner *p, const struct model *m)
{
	struct sched_hosts soon = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++)
		sched_hosts_add_or_remove(&soon, (int)i, is_host_available_soon(m->state->hosts[i]));
	planner_simulate_host_power(p, &soon, true);
}

static bool keeps_failover_reserve(const struct node *n, const struct start *start, struct buf *ret_refusal)
{
	const struct model *m = &n->model;
	const Gantry__SavedImage *image = model_saved_image_by_name(m, start->domain);
	const Gantry__Domain *d = model_domain(m, image ? image->domain_uuid : start->domain);
	Gantry__Domain newcomer = GANTRY__DOMAIN__INIT;
	struct planner *planner;
	struct buf why = {0};
	bool breaks;

	if (!SETTING(m->state, RESERVE_HOSTS) || (!d && !start->spec) || (d && *d->host))
		return true;
	newcomer.spec = (Gantry__DomainSpec *)start->spec;
	newcomer.ha = !start->no_ha;
	if (start->create) {
		newcomer.labels = start->create->labels;
		newcomer.n_labels = start->create->n_labels;
	}
	planner = d ? new_planner_with_pending_moves(n) : planner_new_with_domain(m, &newcomer);
	assume_hosts_available(planner, m);
	breaks = planner_breaks_failover_reserve(planner, d ? d : &newcomer, start->host, &why);
	if (breaks)
		buf_printf(
			ret_refusal,
			"domain '%s' would take the capacity reserved for HA domains: with it, %s. Stop domains, add "
			"memory or a host, or start it with --break-reserve",
			d ? d->spec->name : start->spec->name, buf_str(&why));
	planner_free(planner);
	buf_free(&why);
	return !breaks;
}

/* Returns the domain whose memory or vCPUs the command may raise, unless it breaks the reserve on purpose; or NULL. */
static const char *domain_resized_by_command(const Gantry__Command *c)
{
	switch (c->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_EDIT:
		return c->domain_edit->break_reserve || !c->domain_edit->seen || !c->domain_edit->spec
			       ? NULL
			       : c->domain_edit->domain;
	case GANTRY__COMMAND__BODY_DOMAIN_CHANGE:
		return c->domain_change->break_reserve ? NULL : c->domain_change->domain;
	case GANTRY__COMMAND__BODY_SNAPSHOT_REVERT:
		return c->snapshot_revert->break_reserve ? NULL : c->snapshot_revert->domain;
	default:
		return NULL;
	}
}

/* Gives `size` the memory and vCPUs that such a command sets. Returns false unless the domain runs with more than it
 * has been admitted with. An edit counts as if it applied now, because the guest's next reboot may apply it. */
static bool get_larger_size(const struct model *m, const Gantry__Command *c, const Gantry__Domain *d,
			    Gantry__DomainSpec *size)
{
	const Gantry__CmdDomainChange *change = c->domain_change;
	const Gantry__DomainSpec *was = d->spec, *now;
	bool starts = false;

	if (c->body_case == GANTRY__COMMAND__BODY_DOMAIN_CHANGE) {
		if (change->what_case == CHANGE(MEMORY_BYTES))
			size->memory_bytes = change->memory_bytes;
		else if (change->what_case == CHANGE(MAX_MEMORY_BYTES))
			size->max_memory_bytes = change->max_memory_bytes;
		else if (change->what_case == CHANGE(VCPUS))
			size->vcpus = change->vcpus;
		return *d->host && next_spec_is_larger(size, was);
	}
	if (c->body_case == GANTRY__COMMAND__BODY_DOMAIN_EDIT) {
		was = c->domain_edit->seen;
		now = c->domain_edit->spec;
	} else {
		const Gantry__Snapshot *snapshot = model_snapshot(m, d, c->snapshot_revert->name);

		if (!snapshot)
			return false;
		now = snapshot->spec;
		starts = !*d->host && *snapshot->image;
	}
	size->memory_bytes = now->memory_bytes;
	size->max_memory_bytes = now->max_memory_bytes;
	size->huge_pages = now->huge_pages;
	size->vcpus = now->vcpus;
	return starts || (*d->host && next_spec_is_larger(size, was) && next_spec_is_larger(size, d->spec));
}

static bool growth_keeps_failover_reserve(const struct node *n, const Gantry__Command *c, struct buf *ret_refusal)
{
	const struct model *m = &n->model;
	const Gantry__Domain *d = model_domain(m, domain_resized_by_command(c));
	struct buf why = {0};
	struct err err = {0};

	/* Hosts of release 1.0 do not know break_reserve. */
	if (!d || !SETTING(m->state, RESERVE_HOSTS) || model_feature_level(m) < LEVEL_1_1)
		return true;
	Gantry__DomainSpec size = *d->spec;
	Gantry__Domain grown = *d;

	if (!get_larger_size(m, c, d, &size))
		return true;
	grown.spec = &size;
	if (d->next_spec && domain_memory_max(&size) > domain_memory_max(d->next_spec))
		grown.next_spec = NULL;

	struct planner *planner = new_planner_with_pending_moves(n);
	const char *host = c->body_case == GANTRY__COMMAND__BODY_SNAPSHOT_REVERT ? c->snapshot_revert->host : "";

	assume_hosts_available(planner, m);
	/* If the model refuses the command anyway, its reason is the better one. */
	if (planner_growth_breaks_reserve(planner, &grown, host, &why) && model_dry_run(m, c, &err) == 0)
		buf_printf(ret_refusal,
			   "domain '%s' would take the capacity reserved for HA domains: with that size, %s. Stop "
			   "domains, add memory or a host, or use --break-reserve",
			   d->spec->name, buf_str(&why));
	planner_free(planner);
	buf_free(&why);
	return !ret_refusal->len;
}

/* The planner has already approved what the leader moves, and the moves of `balance apply`. */
static bool is_unforced_user_move_to_host(const Gantry__Command *c, unsigned by)
{
	const Gantry__CmdMigrateStart *start = c->migrate_start;

	return by & BY_USER && *start->destination && !start->balance &&
	       !(start->options && start->options->to_cordoned);
}

static bool satisfies_placement_rules(const struct node *n, struct proposal *p, const Gantry__Domain *d,
				      const char *destination, struct buf *ret_refusal)
{
	const Gantry__Host *to = model_host(&n->model, destination);
	struct planner *planner;
	struct buf why = {0};
	bool breaks;

	if (!to || !n->model.state->n_rules)
		return true;
	planner = new_planner_with_pending_moves(n);
	breaks = planner_rule_forbids_host(planner, d, to, &why);
	if (breaks)
		buf_printf(ret_refusal, "domain '%s' cannot migrate to %s: %s: choose another host, or --force",
			   d->spec->name, to->name, buf_str(&why));
	else if (!p->dry_run && *d->host && !model_str_equal(d->host, to->name))
		record_pending_move(p, d, to->name);
	planner_free(planner);
	buf_free(&why);
	return !breaks;
}

/* Checks each new rule against all rules that exist after the command. */
static bool are_placement_rules_satisfiable(const struct node *n, Gantry__Command *c, struct buf *ret_refusal)
{
	struct model after;
	bool hold = true;

	c->cluster_apply->check = false;
	/* The model will refuse the command. */
	if (model_copy_after_command(&n->model, c, &after, NULL) < 0)
		return true;
	for (size_t i = 0; hold && i < c->cluster_apply->n_changes; i++) {
		const Gantry__ClusterChange *change = c->cluster_apply->changes[i];

		if (change->body_case == GANTRY__CLUSTER_CHANGE__BODY_RULE_CREATE)
			hold = planner_is_rule_satisfiable(&after, change->rule_create->rule, ret_refusal);
	}
	model_free(&after);
	return hold;
}

bool node__command_needs_planner(const Gantry__Command *c, unsigned by)
{
	struct start start;

	return (by & BY_USER && (is_start_subject_to_ha_reserve(c, &start) || domain_resized_by_command(c))) ||
	       (c->body_case == GANTRY__COMMAND__BODY_MIGRATE_START &&
		!(c->migrate_start->options && *c->migrate_start->options->cluster) &&
		(!*c->migrate_start->destination || is_unforced_user_move_to_host(c, by))) ||
	       (c->body_case == GANTRY__COMMAND__BODY_LIVE_UPDATE_START && !c->live_update_start->in_place) ||
	       (c->body_case == GANTRY__COMMAND__BODY_RULE_CREATE && c->rule_create->rule) ||
	       c->body_case == GANTRY__COMMAND__BODY_CLUSTER_APPLY || c->body_case == GANTRY__COMMAND__BODY_ROLL_START;
}

static bool consult_planner_on_command(const struct node *n, struct proposal *p, Gantry__Command *c,
				       struct buf *ret_refusal)
{
	const Gantry__Domain *d;
	struct start start;

	if (is_start_subject_to_ha_reserve(c, &start))
		return keeps_failover_reserve(n, &start, ret_refusal);
	if (domain_resized_by_command(c))
		return growth_keeps_failover_reserve(n, c, ret_refusal);
	if (c->body_case == GANTRY__COMMAND__BODY_RULE_CREATE)
		return planner_is_rule_satisfiable(&n->model, c->rule_create->rule, ret_refusal);
	if (c->body_case == GANTRY__COMMAND__BODY_CLUSTER_APPLY)
		return are_placement_rules_satisfiable(n, c, ret_refusal);
	if (c->body_case == GANTRY__COMMAND__BODY_LIVE_UPDATE_START)
		return fill_live_update_fallback(n, p, c, ret_refusal);
	if (c->body_case == GANTRY__COMMAND__BODY_ROLL_START) {
		if (!manager_precheck_rolling_maint(&n->model, c->roll_start, ret_refusal))
			return false;
		repack_command(p, c);
		return true;
	}
	/* The model refuses unknown domains. */
	d = model_domain(&n->model, c->migrate_start->domain);
	if (d && *c->migrate_start->destination)
		return satisfies_placement_rules(n, p, d, c->migrate_start->destination, ret_refusal);
	return !d || fill_migration_destination(n, p, c, d, ret_refusal);
}

bool node__check_command_placement(struct node *n, struct proposal *p)
{
	struct buf refusal = {0};
	Gantry__Command *c;
	bool goes;

	/* Only once: a repeated proposal is the same request. */
	if (!p->needs_planner)
		return true;
	p->needs_planner = false;
	c = gantry__command__unpack(NULL, p->packed.len, p->packed.data);
	goes = consult_planner_on_command(n, p, c, &refusal);
	if (!goes)
		proposals_refuse(&n->proposals, p, GANTRY__STATUS__STATUS_CONSTRAINT, buf_str(&refusal));
	gantry__command__free_unpacked(c, NULL);
	buf_free(&refusal);
	return goes;
}
