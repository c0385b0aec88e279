#include <stdio.h>

#include "clusterd/core/model/cluster/certificates.h"
#include "clusterd/core/model/hosts/cpu_conditions.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/host_network_health.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/host/fence_limits.h"
#include "lib/spec/host_component.h"

/* ---- voters --------------------------------------------------------------- */

static bool add_host_to_voters(const uint32_t *old, size_t n_old, uint32_t node, uint32_t **ret, size_t *ret_n)
{
	size_t n = 0, i = 0;
	uint32_t *voters;

	for (size_t k = 0; k < n_old; k++)
		if (old[k] == node)
			return false;
	voters = mem_alloc((n_old + 1) * sizeof(*voters));
	while (i < n_old && old[i] < node)
		voters[n++] = old[i++];
	voters[n++] = node;
	while (i < n_old)
		voters[n++] = old[i++];
	*ret = voters;
	*ret_n = n;
	return true;
}

static bool remove_host_from_voters(const uint32_t *old, size_t n_old, uint32_t node, uint32_t **ret, size_t *ret_n)
{
	uint32_t *voters;
	size_t n = 0;
	bool found = false;

	for (size_t i = 0; i < n_old; i++)
		found |= old[i] == node;
	/* Without voters a cluster could never decide again. */
	if (!found || n_old == 1)
		return false;
	voters = mem_alloc(n_old * sizeof(*voters));
	for (size_t i = 0; i < n_old; i++)
		if (old[i] != node)
			voters[n++] = old[i];
	*ret = voters;
	*ret_n = n;
	return true;
}

static bool read_varint(const uint8_t **p, const uint8_t *end, uint64_t *ret)
{
	*ret = 0;
	for (unsigned shift = 0; *p < end && shift < 64; shift += 7) {
		uint8_t byte = *(*p)++;

		*ret |= (uint64_t)(byte & 0x7f) << shift;
		if (!(byte & 0x80))
			return true;
	}
	return false;
}

/* Returns false for most commands without unpacking them, because each host checks each entry of the log. Reads
 * Protobuf's wire format: a tag (field << 3 | type), then a varint, 8 bytes, a length and as many bytes, or 4 bytes. If
 * in doubt it returns true. */
static bool command_may_change_voters(const uint8_t *p, size_t len)
{
	const uint8_t *end = p + len;
	uint64_t tag, value;

	while (p < end) {
		if (!read_varint(&p, end, &tag))
			return true;
		switch (tag >> 3) {
		case GANTRY__COMMAND__BODY_EPOCH_START:
		case GANTRY__COMMAND__BODY_CLUSTER_INIT:
		case GANTRY__COMMAND__BODY_HOST_ADD:
		case GANTRY__COMMAND__BODY_HOST_REMOVE:
		case GANTRY__COMMAND__BODY_HOST_DEMOTE:
			return true;
		default:
			break;
		}
		if ((tag & 7) != 0 && (tag & 7) != 2)
			return true;
		if (!read_varint(&p, end, &value))
			return true;
		if ((tag & 7) == 2) {
			if (value > (uint64_t)(end - p))
				return true;
			p += value;
		}
	}
	return false;
}

bool model_voters_after_command(const uint8_t *command, size_t len, const uint32_t *old, size_t n_old, uint32_t **ret,
				size_t *ret_n)
{
	Gantry__Command *c =
		command_may_change_voters(command, len) ? gantry__command__unpack(NULL, len, command) : NULL;
	bool changed = false;

	if (!c)
		return false;
	if (c->body_case == GANTRY__COMMAND__BODY_CLUSTER_INIT) {
		/* Only the first one counts; a second one must not replace the voters. */
		if (!n_old && c->cluster_init->host && c->cluster_init->host->node_id)
			changed = add_host_to_voters(old, n_old, c->cluster_init->host->node_id, ret, ret_n);
	} else if (c->body_case == GANTRY__COMMAND__BODY_HOST_ADD) {
		if (n_old && c->host_add->host && c->host_add->host->node_id)
			changed = add_host_to_voters(old, n_old, c->host_add->host->node_id, ret, ret_n);
	} else if (c->body_case == GANTRY__COMMAND__BODY_HOST_REMOVE) {
		changed = remove_host_from_voters(old, n_old, c->host_remove->node_id, ret, ret_n);
	} else if (c->body_case == GANTRY__COMMAND__BODY_HOST_DEMOTE) {
		changed = remove_host_from_voters(old, n_old, c->host_demote->node_id, ret, ret_n);
	} else if (c->body_case == GANTRY__COMMAND__BODY_EPOCH_START && c->epoch_start->n_voters) {
		*ret = mem_dup(c->epoch_start->voters, c->epoch_start->n_voters * sizeof(**ret));
		*ret_n = c->epoch_start->n_voters;
		changed = true;
	}
	gantry__command__free_unpacked(c, NULL);
	return changed;
}

uint32_t model_next_node_id(const struct model *m)
{
	uint32_t highest = m->state->removed_node_id;

	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->node_id > highest)
			highest = m->state->hosts[i]->node_id;
	return highest + 1;
}

/* ---- cluster and epochs ---------------------------------------------------- */

static void insert_host_into_model(struct model_apply *a, const Gantry__Host *given)
{
	Gantry__Host *h = pb_clone(given);
	size_t i = 0;

	/* These fields are set by the cluster only. */
	h->state = HOST(JOINING);
	h->state_since_ms = a->cmd->time_ms;
	h->incarnation = 0;
	gantry__host_certificates__free_unpacked(h->certificates, NULL);
	h->certificates = NULL;
	h->agent_connected = h->fence_requested = h->demoting = false;
	h->mode = GANTRY__HOST_MODE__HOST_MODE_ACTIVE;
	if (h->drain)
		gantry__host_drain__free_unpacked(h->drain, NULL);
	h->drain = NULL;
	while (h->n_link_faults)
		PB_REMOVE(h, link_faults, h->n_link_faults - 1);
	h->unguarded = model_is_ha_disarmed(a->m);
	pb_set_string(&h->confirmation, NULL);
	KEEP_HOST_WHY(h, WHY(a, HOST_NOT_SEEN));
	while (i < a->s->n_hosts && a->s->hosts[i]->node_id < h->node_id)
		i++;
	PB_INSERT(a->s, hosts, i, h);
	model__invalidate_host_allocs(a->m);
	model__index_invalidate(a->m);
}

static int validate_new_host(struct model_apply *a, const Gantry__Host *h)
{
	const Gantry__Host *other;
	struct err err = {0};

	if (!h || !h->node_id || !model__name_ok(h->name) || model_str_empty(h->address))
		return model__refuse(a, STATUS(BAD_DATA), "a host needs a node id, a name and an address");
	if (a->s->n_hosts >= LIMIT_HOSTS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s': the cluster has %d hosts already, which is the limit", h->name,
				     LIMIT_HOSTS);
	if (!h->worker && model__is_at_corosync_host_limit(a))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"host '%s': the cluster has %d members already, which is the limit: join with --worker",
			h->name, LIMIT_MEMBERS);
	if (h->n_fence > LIMIT_FENCE_DEVICES)
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': more than %d fence devices", h->name,
				     LIMIT_FENCE_DEVICES);
	other = model_host_by_node_id(a->m, h->node_id);
	if (other)
		return model__refuse(a, STATUS(EXISTS), "host '%s': node id %u is already used by '%s'", h->name,
				     h->node_id, other->name);
	/* Logs, certificates and fence histories identify hosts by their node id. */
	if (h->node_id <= a->s->removed_node_id)
		return model__refuse(a, STATUS(EXISTS),
				     "host '%s': node id %u belonged to a removed host, and cannot be reused", h->name,
				     h->node_id);
	if (model_host(a->m, h->name))
		return model__refuse(a, STATUS(EXISTS),
				     "host '%s' is a member already: remove it first, or choose another name", h->name);
	for (size_t i = 0; i < a->s->n_hosts; i++)
		if (model_str_equal(a->s->hosts[i]->address, h->address))
			return model__refuse(a, STATUS(EXISTS), "host '%s': address %s is already used by '%s'",
					     h->name, h->address, a->s->hosts[i]->name);
	if (model_check_links_of_new_host(a->m, h, &err) < 0)
		return model__refuse(a, err.status, "%s", err.text);
	return 0;
}

int model__cluster_init(struct model_apply *a, const Gantry__CmdClusterInit *c)
{
	int rc;

	if (a->s->n_hosts)
		return model__refuse(a, STATUS(EXISTS), "this host is in cluster '%s' already", a->s->cluster_name);
	if (!model__name_ok(c->name) || model_str_empty(c->uuid))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a cluster needs a name (letters, digits, . _ - + : @) and a uuid");
	rc = validate_new_host(a, c->host);
	if (rc)
		return rc;
	if (c->host->worker)
		return model__refuse(a, STATUS(BAD_DATA), "the first host of a cluster cannot be a worker");
	/* A new cluster starts at the level of the program that creates it. */
	if (a->cmd->version > LEVEL_OLDEST)
		a->s->format = a->cmd->version;
	pb_set_string(&a->s->cluster_name, c->name);
	pb_set_string(&a->s->cluster_uuid, c->uuid);
	pb_set_bytes(&a->s->mask_key, c->mask_key.data, c->mask_key.len);
	insert_host_into_model(a, c->host);
	pb_set_string(&a->result->uuid, c->uuid);
	model__log_event(a, INFO, "cluster", c->name, "cluster-created", "cluster %s was created on %s", c->name,
			 c->host->name);
	return 0;
}

int model__feature_level_raise(struct model_apply *a, const Gantry__CmdFeatureLevelRaise *c)
{
	uint32_t was = model_feature_level(a->m);

	if (c->level <= was)
		return model__refuse(a, STATUS(EXISTS), "the cluster is at level %u (%s) already", was,
				     feature_level_first_release(was));
	a->s->format = c->level;
	model__invalidate_host_allocs(a->m);
	for (size_t i = 0; i < a->s->n_hosts; i++)
		a->s->hosts[i]->level =
			c->level; /* Each host supports the level, otherwise it would not have been raised. */
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "level-raised",
			 "every host has %s: its features can be used now, and no host can be downgraded to %s",
			 feature_level_first_release(c->level), feature_level_first_release(was));
	return 0;
}

/* ---- members --------------------------------------------------------------- */

int model__host_admit(struct model_apply *a, const Gantry__CmdHostAdmit *c)
{
	Gantry__Host *h = c->host && *c->host->key_fingerprint ? model_host(a->m, c->host->name) : NULL;
	int rc;

	/* A host that repeats an interrupted join has made another key. */
	if (h && h->node_id == c->host->node_id && h->state == HOST(JOINING) &&
	    model_str_equal(h->address, c->host->address)) {
		certificates_revoke_host_key(a->s, h);
		pb_set_string(&h->key_fingerprint, c->host->key_fingerprint);
		model__log_event(a, INFO, "host", h->name, "host-admitted-again", "%s has repeated its request to join",
				 h->name);
		return 0;
	}
	rc = validate_new_host(a, c->host);
	if (rc)
		return rc;
	insert_host_into_model(a, c->host);
	model__log_event(a, INFO, "host", c->host->name, "host-admitted", "%s (%s) is joining the cluster%s",
			 c->host->name, c->host->address, c->host->worker ? " as a worker" : "");
	return 0;
}

int model__host_add(struct model_apply *a, const Gantry__CmdHostAdd *c)
{
	const Gantry__Host *h = c->host ? model_host_by_node_id(a->m, c->host->node_id) : NULL;
	int rc;

	if (h && !model_str_equal(h->name, c->host->name))
		return model__refuse(a, STATUS(EXISTS), "host '%s': node id %u is already used by '%s'", c->host->name,
				     h->node_id, h->name);
	if (!h) {
		rc = validate_new_host(a, c->host);
		if (rc)
			return rc;
		insert_host_into_model(a, c->host);
	}
	if (model_is_voter(a->s, c->host->node_id))
		return 0;
	model__log_event(a, INFO, "host", c->host->name, "host-added",
			 "%s is a member now, and has a vote in the quorum", c->host->name);
	return 0;
}

/* ---- states ---------------------------------------------------------------- */

/* The possible transitions. DEAD only follows FENCING, because it needs a confirmation. */
static bool is_valid_host_transition(Gantry__HostState from, Gantry__HostState to)
{
	switch (to) {
	case HOST(ONLINE):
		return from != HOST(ONLINE);
	case HOST(LOST):
		return from == HOST(ONLINE) || from == HOST(UNKNOWN);
	case HOST(FENCING):
		return from == HOST(LOST);
	case HOST(DEAD):
		return from == HOST(FENCING);
	default:
		return false;
	}
}

/* A host that was switched off to save power does not become LOST first. */
static bool is_host_entering_standby(const Gantry__Host *h, Gantry__HostState to)
{
	return model_is_host_in_standby(h) && h->state == HOST(ONLINE) && to == HOST(DEAD);
}

static void host_set_state(struct model_apply *a, Gantry__Host *h, Gantry__HostState to, const char *reason)
{
	model__incident_host_changed(a, h, to);
	h->state = to;
	h->state_index = h->worker || h->demoting ? a->index : 0;
	h->state_since_ms = a->cmd->time_ms;
	KEEP_HOST_WHY(h, WHY_TEXT(a, reason));
}

/* Releases everything that the host used in the same command that records the fence confirmation. */
void model__host_died(struct model_apply *a, Gantry__Host *h, Gantry__ReasonCode code, const char *confirmation)
{
	const struct why *why = model__reason_new(
		a, NULL, code, (const char *const[]){h->name, code == REASON(HOST_DEAD) ? confirmation : NULL, NULL});

	model__note_end_of_boot(a, h);
	host_set_state(a, h, HOST(DEAD), confirmation);
	pb_set_string(&h->confirmation, confirmation);
	h->agent_connected = h->fence_requested = false;
	pb_set_string_array(&h->lost_pools, &h->n_lost_pools, NULL, 0);
	pb_set_string_array(&h->lost_networks, &h->n_lost_networks, NULL, 0);
	pb_set_string_array(&h->dead_uplinks, &h->n_dead_uplinks, NULL, 0);
	pb_set_string_array(&h->silent_networks, &h->n_silent_networks, NULL, 0);
	pb_set_string_array(&h->full_pools, &h->n_full_pools, NULL, 0);
	model__clear_link_faults(a, h);
	if (model_is_host_in_standby(h))
		model__log_event(a, INFO, "host", h->name, "host-asleep",
				 "%s is switched off to save power, and on again when it is needed: %s", h->name,
				 confirmation);
	else
		model__log_event(a, WARNING, "host", h->name, "host-dead", "%s is confirmed dead: %s", h->name,
				 confirmation);
	/* The host may still run. dlm has given its locks away, and dlm and LVM need a reboot to recover. */
	if (model__is_host_disk_fenced(h))
		model__cordon_until_reboot(a, h, "it was fenced from its storage, and has lost its locks there");
	model__tasks_host_died(a, h->name);
	MODEL_EACH_ON (i, a->m, h->name)
		if (i || !MUTANT(failover_forgets_domain))
			model__domain_host_died(a, a->s->domains[i], why);
}

static void set_host_online(struct model_apply *a, Gantry__Host *h, const char *reason)
{
	Gantry__HostState from = h->state;

	model__on_host_woken(a, h);
	h->incarnation++;
	h->online_index = a->index;
	h->fence_requested = h->power_on_due = false;
	h->confirmed_by = 0;
	h->leftovers = 0;
	host_set_state(a, h, HOST(ONLINE), reason);
	model__log_event(a, INFO, "host", h->name, "host-online", "%s is online%s", h->name,
			 from == HOST(JOINING) ? "" : " again");
	model__begin_due_probation(a, h);
	model__autostart_host_domains(a, h);
}

int model__host_state(struct model_apply *a, const Gantry__CmdHostState *c)
{
	Gantry__Host *h = model_host(a->m, c->name);
	uint64_t expected;

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'", c->name);
	if (!is_valid_host_transition(h->state, c->state) && !is_host_entering_standby(h, c->state))
		return model__refuse(a, STATUS(RETRY), "host '%s' is %s and cannot become %s from there", h->name,
				     model_host_state_string(h->state), model_host_state_string(c->state));
	/* Refuses decisions about an earlier incarnation of the host. */
	expected = c->state == HOST(ONLINE) ? h->incarnation + 1 : h->incarnation;
	if (c->incarnation != expected)
		return model__refuse(a, STATUS(RETRY),
				     "host '%s': the decision is for incarnation %llu instead of %llu", h->name,
				     (unsigned long long)c->incarnation, (unsigned long long)expected);
	if (c->state == HOST(DEAD) && model_str_empty(c->confirmation))
		return model__refuse(a, STATUS(BAD_DATA), "host '%s' cannot be dead without a fence confirmation",
				     h->name);
	switch (c->state) {
	case HOST(ONLINE):
		set_host_online(a, h, c->reason);
		break;
	case HOST(LOST):
		host_set_state(a, h, HOST(LOST), c->reason);
		/* No epoch ends with a worker. */
		h->in_step = h->in_step && !h->worker;
		model__cancel_host_autostarts(a, h);
		model__log_event(a, WARNING, "host", h->name, "host-lost", "%s is lost: %s", h->name, c->reason);
		break;
	case HOST(FENCING):
		host_set_state(a, h, HOST(FENCING), c->reason);
		model__log_event(a, WARNING, "host", h->name, "host-fencing", "%s is being fenced: %s", h->name,
				 c->reason);
		break;
	default:
		h->confirmed_by = c->confirmed_by;
		model__host_died(a, h, REASON(HOST_DEAD), c->confirmation);
		break;
	}
	return 0;
}

int model__fence_confirm(struct model_apply *a, const Gantry__CmdFenceConfirm *c)
{
	Gantry__Host *h = model_host(a->m, c->host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->host);
	/* Without a quorum this confirmation let half of the voters continue, and has been applied. */
	if (h->state == HOST(DEAD))
		return 0;
	if (h->state != HOST(LOST) && h->state != HOST(FENCING))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is %s: only a lost host can be confirmed to be off", h->name,
				     model_host_state_string(h->state));
	/* The host has returned since the confirmation was sent. */
	if (h->in_step || h->node_id == a->cmd->proposer)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is not off: it is a member of the cluster again; to fence it: "
				     "'clusterctl fence run %s'",
				     h->name, h->name);
	h->power_on_due = false;
	model__host_died(a, h, REASON(HOST_CONFIRMED_OFF), "an administrator has confirmed that it is off");
	return 0;
}

/* Returns whether another host has reported the shared pool as full. Only the first and the last report cause an
 * event. */
static bool is_pool_full_on_other_host(const struct model_apply *a, const Gantry__Host *h, const char *pool)
{
	const Gantry__Pool *p = model_pool(a->m, pool);

	for (size_t i = 0; p && p->shared && i < a->s->n_hosts; i++)
		if (a->s->hosts[i] != h &&
		    pb_strings_contain(a->s->hosts[i]->full_pools, a->s->hosts[i]->n_full_pools, pool))
			return true;
	return false;
}

static void update_host_full_pools(struct model_apply *a, Gantry__Host *h, const Gantry__Host *reported)
{
	for (size_t i = 0; i < reported->n_full_pools; i++)
		if (model_pool(a->m, reported->full_pools[i]) &&
		    !pb_strings_contain(h->full_pools, h->n_full_pools, reported->full_pools[i]) &&
		    !is_pool_full_on_other_host(a, h, reported->full_pools[i]))
			model__log_event(a, WARNING, "pool", reported->full_pools[i], "pool-full",
					 "%s reports less than 10 %% free space in pool %s: guests are paused when it "
					 "is full; delete volumes, or enlarge it",
					 h->name, reported->full_pools[i]);
	for (size_t i = 0; i < h->n_full_pools; i++)
		if (model_pool(a->m, h->full_pools[i]) &&
		    !pb_strings_contain(reported->full_pools, reported->n_full_pools, h->full_pools[i]) &&
		    !is_pool_full_on_other_host(a, h, h->full_pools[i]))
			model__log_event(a, INFO, "pool", h->full_pools[i], "pool-has-space",
					 "pool %s has free space again", h->full_pools[i]);
	pb_set_string_array(&h->full_pools, &h->n_full_pools, reported->full_pools, reported->n_full_pools);
}

/* A host that is being probed reports nothing of QEMU, and the model keeps what it had (host_qemu.h). */
static void update_host_qemu(Gantry__Host *h, const Gantry__Host *reported)
{
	uint32_t missing = host_qemu_missing_components(reported);

	h->probing = reported->probing;
	if (*reported->accel)
		pb_set_string(&h->accel, reported->accel);
	if (!*reported->qemu_version)
		return;
	pb_set_string(&h->qemu_version, reported->qemu_version);
	pb_set_string_array(&h->missing_components, &h->n_missing_components, NULL, 0);
	for (enum host_component c = 0; c < N_COMPONENTS; c++)
		if (missing >> c & 1)
			pb_string_append(&h->missing_components, &h->n_missing_components,
					 host_component_info(c)->name);
}

/* Conditions that the agent has not examined since its start are not reported, and stay as they are. */
static void update_host_conditions(struct model_apply *a, Gantry__Host *h, const Gantry__Host *reported)
{
	for (size_t i = 0; i < reported->n_conditions; i++) {
		const Gantry__Condition *c = reported->conditions[i];

		if (condition_is_valid_host_report(c) && !condition_find(reported->conditions, i, c->type))
			model__condition_set(a, h->name, &h->conditions, &h->n_conditions, c->type, c->message);
	}
}

int model__host_condition(struct model_apply *a, const Gantry__CmdHostCondition *c)
{
	Gantry__Host *h = model_host(a->m, c->host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%.60s'", c->host);
	if (!c->condition || !condition_is_valid_host_report(c->condition))
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': that is no condition of a host", h->name);
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, c->condition->type, c->condition->message);
	return 0;
}

int model__host_info(struct model_apply *a, const Gantry__CmdHostInfo *c)
{
	Gantry__Host *h = c->host ? model_host(a->m, c->host->name) : NULL;
	bool cpu_changes;

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'", c->host ? c->host->name : "");
	cpu_changes = c->host->facts || (*c->host->accel && !model_str_equal(h->accel, c->host->accel));
	if (h->agent_connected != c->host->agent_connected)
		model__log_event(a, c->host->agent_connected ? INFO : WARNING, "host", h->name,
				 c->host->agent_connected ? "agent-connected" : "agent-disconnected",
				 c->host->agent_connected
					 ? "the agent of %s is connected"
					 : "%s accepts no new domains: its clusterd or gantry-agent is not connected",
				 h->name);
	/* Another host may have to delete saved images now. */
	if (h->agent_connected != c->host->agent_connected && a->s->n_images)
		model__mark_host_dirty(a);
	h->agent_connected = c->host->agent_connected;
	/* Without its agent, clusterd does not know the host's figures: keeps the previous ones. */
	if (!c->host->memory_bytes)
		return 0;
	h->memory_bytes = c->host->memory_bytes;
	if (h->counts_overhead != c->host->counts_overhead)
		model__invalidate_host_allocs(a->m);
	h->counts_overhead = c->host->counts_overhead;
	h->huge_2m_bytes = c->host->huge_2m_bytes;
	h->huge_1g_bytes = c->host->huge_1g_bytes;
	h->cpus = c->host->cpus;
	update_host_qemu(h, c->host);
	update_host_conditions(a, h, c->host);
	pb_set_string(&h->agent_version, c->host->agent_version);
	pb_set_string(&h->default_bridge, c->host->default_bridge);
	if (!model_str_equal(h->migration_address, c->host->migration_address) ||
	    !model_str_equal(h->watchdog, c->host->watchdog) || h->runs_dlm != c->host->runs_dlm)
		model__mark_host_dirty(a);
	pb_set_string(&h->watchdog, c->host->watchdog);
	pb_set_string(&h->migration_address, c->host->migration_address);
	if (c->host->facts) {
		gantry__host_facts__free_unpacked(h->facts, NULL);
		h->facts = pb_clone(c->host->facts);
		while (h->facts->n_devices > LIMIT_HOST_DEVICES)
			PB_REMOVE(h->facts, devices, h->facts->n_devices - 1);
	}
	if (cpu_changes)
		model__update_cpu_conditions(a, h);
	h->level = c->host->level;
	h->runs_dlm = c->host->runs_dlm;
	model__set_maintenance_steps(h, c->host);
	update_host_full_pools(a, h, c->host);
	model__on_host_booted(a, h, c->host->boot);
	pb_set_string_array(&h->lost_pools, &h->n_lost_pools, c->host->lost_pools, c->host->n_lost_pools);
	model__update_lost_pools_condition(a, h);
	model__network_health_update(a, h, c->host);
	if (c->host->leftovers && c->host->leftovers != h->leftovers)
		model__log_event(a, WARNING, "host", h->name, "host-leftovers",
				 "%s still runs %u stale QEMU instance%s: it accepts no new domains until its agent "
				 "has stopped them",
				 h->name, c->host->leftovers, c->host->leftovers == 1 ? "" : "s");
	h->leftovers = c->host->leftovers;
	if (!c->host->unguarded && !model_is_ha_disarmed(a->m) &&
	    (model_feature_level(a->m) < LEVEL_1_1 || !a->s->ha || c->host->goals_index >= a->s->ha->armed_index))
		h->unguarded = false;
	return 0;
}

int model__fence_set(struct model_apply *a, const Gantry__CmdFenceSet *c)
{
	Gantry__Host *h = model_host(a->m, c->host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->host);
	if (model__is_host_disk_fenced(h))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is only fenced from its storage, and may still run: its fence devices "
				     "can be changed when it is back",
				     h->name);
	if (c->n_devices > LIMIT_FENCE_DEVICES)
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': at most %d fence devices", h->name,
				     LIMIT_FENCE_DEVICES);
	for (size_t i = 0; i < c->n_devices; i++) {
		const char *agent = c->devices[i]->agent;

		if (!model_str_equal(agent, MODEL_WATCHDOG_DEVICE) &&
		    (strncmp(agent, "fence_", 6) != 0 || !model__name_ok(agent)))
			return model__refuse(a, STATUS(BAD_DATA),
					     "host '%s': '%s' is not the name of a fence agent (fence_... or watchdog)",
					     h->name, agent);
		if (model_str_equal(agent, MODEL_WATCHDOG_DEVICE) && model_str_empty(h->watchdog))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "host '%s': its agent has no watchdog: name one in its host.yaml "
					     "('watchdog: /dev/watchdog') and restart gantry-agent there",
					     h->name);
		if (c->devices[i]->timeout_s > FENCE_TIMEOUT_MAX_S && model_feature_level(a->m) >= LEVEL_1_1)
			return model__refuse(a, STATUS(BAD_DATA), "host '%s': the timeout of %s can be at most %d s",
					     h->name, agent, FENCE_TIMEOUT_MAX_S);
		int rc = model__check_disk_fence(a, h, c->devices[i]);
		if (rc != 0)
			return rc;
	}
	int rc = model__check_disk_fence_kept(a, h, c);
	if (rc != 0)
		return rc;
	bool had_watchdog = model_count_watchdog_levels(h);
	while (h->n_fence)
		PB_REMOVE(h, fence, h->n_fence - 1);
	/* Sorted by level; devices of one level keep their order (all of them must succeed). */
	for (size_t i = 0; i < c->n_devices; i++) {
		size_t at = h->n_fence;

		while (at && h->fence[at - 1]->level > c->devices[i]->level)
			at--;
		PB_INSERT(h, fence, at, (Gantry__FenceDevice *)pb_clone(c->devices[i]));
	}
	if (!had_watchdog)
		model__await_self_fence_goal(a, h);
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_FENCE_INEFFECTIVE), "");
	model__set_fence_conditions(a, h, "", false);
	/* Parameters may be secret, so events contain only the agents. */
	model__log_event(a, INFO, "host", h->name, "fence-set", "%s has %zu fence device%s%s%s", h->name, h->n_fence,
			 h->n_fence == 1 ? "" : "s", h->n_fence ? ", first " : "",
			 h->n_fence ? h->fence[0]->agent : "");
	return 0;
}
