/* Makes members workers and workers members. A user only states the wish. The leader changes the voters, one at a time
 * (node_leader.c), and the host changes its mode when it sees its new role (docs/internals/workers.md). */
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "clusterd/core/model/hosts/hosts_internal.h"

bool model__is_at_corosync_host_limit(const struct model_apply *a)
{
	size_t members = 0;

	for (size_t i = 0; i < a->s->n_hosts; i++)
		members += !a->s->hosts[i]->worker && !a->s->hosts[i]->given_up;
	return members >= LIMIT_MEMBERS;
}

int model__check_ca_key_is_shared(struct model_apply *a, const Gantry__Host *h)
{
	if (!certificates_is_rotating(a->s) || h->worker || h->state != HOST(ONLINE))
		return 0;
	for (size_t i = 0; i < a->s->n_hosts; i++)
		if (a->s->hosts[i] != h && !a->s->hosts[i]->worker && certificates_host_can_sign(a->s, a->s->hosts[i]))
			return 0;
	return model__refuse(a, STATUS(RETRY),
			     "host '%s' may be the only one with the key of the new CA: wait for the rotation "
			     "('clusterctl cert list')",
			     h->name);
}

static bool has_other_online_voter(const struct model_apply *a, const Gantry__Host *h)
{
	for (size_t i = 0; i < a->s->n_voters; i++) {
		const Gantry__Host *other = model_host_by_node_id(a->m, a->s->voters[i]);

		if (other && other != h && !other->demoting && other->state == HOST(ONLINE))
			return true;
	}
	return false;
}

static int request_host_demotion(struct model_apply *a, Gantry__Host *h)
{
	if (h->worker || h->demoting)
		return 0;
	if (!has_other_online_voter(a, h))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is the last member that is online: promote a worker first ('clusterctl "
				     "host promote')",
				     h->name);
	/* dlm needs corosync, and the other hosts would fence one that leaves with its locks. */
	for (size_t i = 0; i < a->s->n_pools; i++)
		if (pool_kind_needs_corosync(a->s->pools[i]) && model_is_voter(a->s, h->node_id))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"host '%s' needs corosync for the locks of pool '%s' (dlm), which workers cannot "
				"use: remove that pool first, or add it again with the locks of sanlock",
				h->name, a->s->pools[i]->name);
	/* dlm has a host fenced whose dlm_controld loses corosync, even if it holds no lock. */
	if (h->runs_dlm && h->state == HOST(ONLINE))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' runs dlm_controld, and would be fenced when it leaves corosync: stop "
				     "it there first ('systemctl disable --now dlm')",
				     h->name);
	h->demoting = true;
	h->state_index = a->index;
	model__log_event(a, INFO, "host", h->name, "host-demoting", "%s is being demoted to a worker", h->name);
	return 0;
}

static int promote_worker_to_member(struct model_apply *a, Gantry__Host *h)
{
	struct err err = {0};

	if (!h->worker && !h->demoting)
		return 0;
	if (h->worker && model__is_at_corosync_host_limit(a))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s': the cluster has %d members already, which is the limit: demote one "
				     "first ('clusterctl host demote')",
				     h->name, LIMIT_MEMBERS);
	/* Corosync would count its vote from now on. */
	if (h->worker && h->state != HOST(ONLINE))
		return model__refuse(a, STATUS(CONSTRAINT), "host '%s' is %s: only an online worker can be promoted",
				     h->name, model_host_state_string(h->state));
	if (h->worker &&
	    (model_check_member_has_all_links(a->m, h, &err) < 0 || model_check_corosync_can_change(a->m, &err) < 0))
		return model__refuse(a, err.status, "%s", err.text);
	/* Their reports may be from before its demotion. */
	for (size_t i = 0; h->worker && i < a->s->n_hosts; i++)
		a->s->hosts[i]->n_corosync_nodes = 0;
	h->worker = h->demoting = false;
	model__log_event(a, INFO, "host", h->name, "host-promoted",
			 "%s is being promoted to a member, and votes once it is synchronized", h->name);
	return 0;
}

int model__host_role(struct model_apply *a, const Gantry__CmdHostRole *c)
{
	Gantry__Host *h = model_host(a->m, c->name);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->name);
	if (h->given_up)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' was excluded by a recovery: it has to join again", h->name);
	return c->worker ? request_host_demotion(a, h) : promote_worker_to_member(a, h);
}

int model__check_may_leave_corosync(struct model_apply *a, const Gantry__Host *h)
{
	if (!a->s->corosync_key || !a->s->corosync_key->activating || !derived_is_corosync_member(h) ||
	    h->state != HOST(ONLINE) ||
	    condition_find(h->conditions, h->n_conditions, CONDITION(HOST_KEY_ROTATION_STALLED)))
		return 0;
	return model__refuse(
		a, STATUS(RETRY),
		"host '%s' stays a member until corosync has loaded its new key: try again in a few seconds", h->name);
}

int model__host_demote(struct model_apply *a, const Gantry__CmdHostDemote *c)
{
	Gantry__Host *h = model_host_by_node_id(a->m, c->node_id);
	int rc;

	if (!h || !h->demoting)
		return model__refuse(a, STATUS(RETRY), "node %u is not being demoted", c->node_id);
	/* The host deletes its log when it is a worker. Until a later entry is committed, the other voters may not know
	 * that they can do without it. */
	if (model_is_voter(a->s, h->node_id) && !MUTANT(demoted_in_one_step))
		return 0;
	/* It was off when the demotion was accepted, or has started dlm since. */
	if (h->runs_dlm)
		return model__refuse(a, STATUS(RETRY), "host '%s' runs dlm_controld, and stays in corosync", h->name);
	rc = model__check_may_leave_corosync(a, h) ?: model__check_ca_key_is_shared(a, h);
	if (rc)
		return rc;
	h->demoting = false;
	h->worker = true;
	a->clones_changed = true; /* its imports end */
	model__member_left(a, h);
	model__log_event(a, INFO, "host", h->name, "host-demoted", "%s is a worker now, and has no vote in the quorum",
			 h->name);
	return 0;
}
