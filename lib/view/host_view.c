#include "lib/view/host_view.h"

#include <string.h>

#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/base/buf.h"
#include "lib/pb/pbjson.h"
#include "lib/cluster/sync_replica.h"

bool host_view_is_corosync_member(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	for (size_t i = 0; i < m->n_members; i++)
		if (m->members[i] == h->node_id)
			return true;
	return false;
}

bool host_view_is_voter(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	for (size_t i = 0; i < m->model->n_voters; i++)
		if (m->model->voters[i] == h->node_id)
			return true;
	return false;
}

/* A host that joins as a member gets its vote when it comes online. */
static bool is_host_becoming_voter(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return derived_is_corosync_member(h) && h->state != GANTRY__HOST_STATE__HOST_STATE_JOINING &&
	       m->model->n_voters && !host_view_is_voter(m, h);
}

const char *host_view_cluster_role_name(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->worker ? "worker" : h->demoting ? "demoting" : is_host_becoming_voter(m, h) ? "promoting" : "member";
}

bool host_view_is_missing_from_corosync(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	/* Without members in the answer, nothing is known about them. Of a worker only the model knows. */
	bool here =
		m->n_members == 0 || h->worker || is_host_becoming_voter(m, h) || host_view_is_corosync_member(m, h);

	return !here && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE &&
	       h->mode != GANTRY__HOST_MODE__HOST_MODE_ASLEEP;
}

#define WATCHDOG "watchdog" /* FENCE_WATCHDOG of fencing/fence_agent.h */
#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x

static uint32_t count_domains_on_host(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	uint32_t n = 0;

	for (size_t i = 0; i < m->model->n_domains; i++)
		n += strcmp(m->model->domains[i]->host, h->name) == 0;
	return n;
}

bool host_view_is_down_for_maintenance(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->mode == MODE(MAINTENANCE) && h->state == GANTRY__HOST_STATE__HOST_STATE_LOST &&
	       !count_domains_on_host(m, h);
}

/* A host that is not online shows its state instead of its mode, unless it is off on purpose. */
static bool show_host_mode_instead_of_state(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->mode == MODE(ASLEEP) || host_view_is_down_for_maintenance(m, h) ||
	       (h->mode != MODE(ACTIVE) && h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE);
}

const char *host_view_state_name(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	if (host_view_is_missing_from_corosync(m, h))
		return "awaited";
	return show_host_mode_instead_of_state(m, h) ? pbjson_enum_to_string(&gantry__host_mode__descriptor, h->mode)
						     : pbjson_enum_to_string(&gantry__host_state__descriptor, h->state);
}

const char *host_view_state_reason(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	if (host_view_is_missing_from_corosync(m, h))
		return "it is not reachable: it is off, disconnected, still booting, or its clusterd does not work";
	if (show_host_mode_instead_of_state(m, h))
		return h->mode_reason;
	return h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE ? "" : h->state_reason;
}

char *host_view_state_with_drain_count(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	uint32_t left;

	if (host_view_is_missing_from_corosync(m, h) || !show_host_mode_instead_of_state(m, h) ||
	    h->mode != MODE(DRAINING) || !h->drain)
		return str_dup(host_view_state_name(m, h));
	left = count_domains_on_host(m, h);
	return str_printf("draining %u of %u", h->drain->domains > left ? h->drain->domains - left : 0,
			  h->drain->domains > left ? h->drain->domains : left);
}

/* Half of the voters are enough once the others are confirmed off. */
static bool is_host_needed_for_quorum(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	size_t others = 0;

	for (size_t i = 0; i < m->model->n_voters; i++)
		for (size_t j = 0; j < m->n_members; j++)
			others += m->model->voters[i] == m->members[j] && m->members[j] != h->node_id;
	return !h->worker && m->n_members != 0 && 2 * others < m->model->n_voters;
}

/* Returns the reason, followed by the names of the host's conditions. Owner: caller. */
static char *add_host_conditions(const Gantry__Host *h, const char *reason)
{
	struct buf text = {0};
	char *all;

	buf_printf(&text, "%s", reason);
	for (size_t i = 0; i < h->n_conditions; i++)
		buf_printf(&text, "%s%s", text.len ? "; " : "", condition_kind_of(h->conditions[i]->type)->name);
	if (h->probing && h->agent_connected &&
	    !condition_find(h->conditions, h->n_conditions, CONDITION(HOST_QEMU_UNUSABLE)))
		buf_printf(&text, "%sQEMU is being probed", text.len ? "; " : "");
	all = str_dup(buf_str(&text));
	buf_free(&text);
	return all;
}

char *host_view_long_state_reason(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	const char *reason = host_view_state_reason(m, h);

	if (h->mode == MODE(ASLEEP))
		return str_printf("%s%s%s",
				  h->waking ? "it is being switched on"
					    : "switched off to save power; switched on automatically when needed",
				  reason[0] ? ": " : "", reason);
	if (host_view_is_missing_from_corosync(m, h) || !show_host_mode_instead_of_state(m, h) ||
	    h->mode != MODE(MAINTENANCE))
		return add_host_conditions(h, reason);
	return str_printf("%s%s%s",
			  host_view_is_down_for_maintenance(m, h) ? "off or booting, without domains"
			  : count_domains_on_host(m, h)		  ? "a domain was started there with --force"
			  : sync_replica_find_served_volume(m->model, h->name)
				  ? "drained, but it has the only replica of a running domain's disk"
			  : is_host_needed_for_quorum(m, h)
				  ? "drained, but the cluster would lose its quorum without it"
				  : "safe to switch off",
			  reason[0] ? ": " : "", reason);
}

size_t host_view_count_watchdogs(const Gantry__Host *h)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_fence; i++)
		n += strcmp(h->fence[i]->agent, WATCHDOG) == 0;
	return n;
}

bool host_view_can_be_fenced(const Gantry__Host *h)
{
	return h->n_fence > (*h->watchdog ? 0 : host_view_count_watchdogs(h));
}
