/* The hosts' addresses on the cluster links, and what the hosts report about these links. Corosync requires that all
 * members have the same links, and one address family on each. */
#include <errno.h>
#include <stdlib.h>

#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/host/node_ids.h"

#define NO_SUCH_HOST "no host '%.60s'; see 'clusterctl host list'"

/* ---- checks */

static bool is_ipv6_address(const char *address)
{
	return strchr(address, ':') != NULL;
}

static int check_link_address(const Gantry__ClusterModel *s, const char *host, const char *address, struct err *err)
{
	if (cluster_link_check_address(host, address, err) < 0)
		return -EINVAL;
	for (size_t i = 0; i < s->n_networks; i++)
		if (ip_prefix_contains(s->networks[i]->subnet, address))
			return err_set_status(err, EINVAL, STATUS(CONSTRAINT),
					      "host %s: %s is in the subnet of the domains' network '%s'", host,
					      address, s->networks[i]->name);
	return 0;
}

static int refuse_address_in_use(const char *host, const char *address, const char *owner, struct err *err)
{
	return err_set_status(err, EEXIST, STATUS(EXISTS), "host %s: address %s is already used by host %s", host,
			      address, owner);
}

static int refuse_address_family(const char *host, const char *address, unsigned link, struct err *err)
{
	return err_set_status(err, EINVAL, STATUS(CONSTRAINT), "host %s: %s does not suit link %u, which uses %s", host,
			      address, link, is_ipv6_address(address) ? "IPv4" : "IPv6");
}

int model_check_corosync_can_change(const struct model *m, struct err *err)
{
	static const Gantry__ConditionType types[] = {CONDITION(HOST_ADDRESS_MISMATCH),
						      CONDITION(HOST_COROSYNC_CONFIG_FAILING)};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		for (size_t k = 0; !h->worker && h->state == HOST(ONLINE) && k < ARRAY_SIZE(types); k++)
			if (condition_find(h->conditions, h->n_conditions, types[k]))
				return err_set_status(err, EBUSY, STATUS(CONSTRAINT),
						      "host %s cannot add a member to its corosync while it has the "
						      "condition %s: see 'clusterctl cluster verify'",
						      h->name, condition_kind_of(types[k])->name);
	}
	return 0;
}

int model_check_ring_has_loaded_host(const struct model *m, const uint32_t *ring, size_t n, const Gantry__Host *added,
				     struct err *err)
{
	for (size_t i = 0; i < n; i++) {
		const Gantry__Host *h = model_host_by_node_id(m, ring[i]);

		if (h && h != added && derived_is_corosync_member(h) &&
		    !node_ids_contain(h->corosync_nodes, h->n_corosync_nodes, added->node_id))
			return err_set_status(err, EAGAIN, STATUS(RETRY),
					      "host %s has not added %s to its corosync yet: ensure that its clusterd "
					      "runs ('clusterctl cluster verify'), and try again",
					      h->name, added->name);
	}
	return 0;
}

int model_check_member_has_all_links(const struct model *m, const Gantry__Host *h, struct err *err)
{
	const Gantry__Host *member = cluster_link_any_member(m->state, h->name);

	for (unsigned link = 1; member && link < LIMIT_LINKS; link++)
		if (cluster_link_address(member, link) && !cluster_link_address(h, link))
			return err_set_status(err, EINVAL, STATUS(CONSTRAINT),
					      "host %s needs an address on link %u, where %s has %s: %s", h->name, link,
					      member->name, cluster_link_address(member, link),
					      h->worker ? "give it one with 'clusterctl host link set'"
							: "name it with --link");
	return 0;
}

static int check_link_of_new_host(const struct model *m, const Gantry__Host *h, unsigned link, struct err *err)
{
	const Gantry__Host *member = cluster_link_any_member(m->state, h->name);
	const char *address = h->links[link];
	int rc = check_link_address(m->state, h->name, address, err);

	if (rc < 0)
		return rc;
	if (cluster_link_find_address(h, address) != (int)link)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "host %s: each link needs its own address, not %s",
				      h->name, address);
	if (member && !cluster_link_address(member, link))
		return err_set_status(err, EINVAL, STATUS(CONSTRAINT),
				      "host %s: the cluster has no link for %s: join without it, and run 'clusterctl "
				      "host link add'",
				      h->name, address);
	if (member && is_ipv6_address(cluster_link_address(member, link)) != is_ipv6_address(address))
		return refuse_address_family(h->name, address, link, err);
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *other = m->state->hosts[i];

		if (!model_str_equal(other->name, h->name) && cluster_link_find_address(other, address) >= 0)
			return refuse_address_in_use(h->name, address, other->name, err);
	}
	return 0;
}

int model_check_links_of_new_host(const struct model *m, const Gantry__Host *h, struct err *err)
{
	int rc = 0;

	if (h->n_links > LIMIT_LINKS)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "host %s: a cluster has at most %d links", h->name,
				      LIMIT_LINKS);
	if (h->n_links && !model_str_equal(h->links[0], h->address))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "host %s: link 0 is not its address", h->name);
	for (unsigned link = 0; rc == 0 && link < h->n_links; link++)
		if (link == 0 || *h->links[link])
			rc = check_link_of_new_host(m, h, link, err);
	return rc < 0 || h->worker ? rc : model_check_member_has_all_links(m, h, err);
}

void model_number_links_of_new_host(const struct model *m, Gantry__Host *h, char *const *further, size_t n)
{
	const Gantry__Host *member = cluster_link_any_member(m->state, h->name);

	pb_set_string_array(&h->links, &h->n_links, &h->address, 1);
	for (size_t i = 0; i < n && h->n_links <= LIMIT_LINKS; i++) {
		while (member && h->n_links < member->n_links && !cluster_link_address(member, (unsigned)h->n_links))
			pb_string_append(&h->links, &h->n_links, "");
		pb_string_append(&h->links, &h->n_links, further[i]);
	}
}

/* ---- faults */

static void remove_link_fault(Gantry__Host *h, unsigned link)
{
	for (size_t i = h->n_link_faults; i-- > 0;)
		if (h->link_faults[i]->link == link)
			PB_REMOVE(h, link_faults, i);
}

/* Takes `fault` over. */
static void set_link_fault(Gantry__Host *h, Gantry__LinkFault *fault)
{
	size_t at = 0;

	remove_link_fault(h, fault->link);
	while (at < h->n_link_faults && h->link_faults[at]->link < fault->link)
		at++;
	PB_INSERT(h, link_faults, at, fault);
}

static void update_link_condition(struct model_apply *a, Gantry__Host *h)
{
	struct buf text = {0};

	for (size_t i = 0; i < h->n_link_faults; i++) {
		unsigned link = h->link_faults[i]->link;
		struct buf why = {0};

		if (cluster_link_state(a->s, h, link, &why) == LINK_STATE_DOWN)
			buf_printf(&text, "%slink %u (%s) %s", text.len ? "; " : "", link,
				   cluster_link_address(h, link), buf_str(&why));
		buf_free(&why);
	}
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_LINK_DOWN), buf_str(&text));
	buf_free(&text);
}

static void update_all_link_conditions(struct model_apply *a)
{
	for (size_t i = 0; i < a->s->n_hosts; i++)
		update_link_condition(a, a->s->hosts[i]);
}

void model__clear_link_faults(struct model_apply *a, Gantry__Host *h)
{
	while (h->n_link_faults)
		PB_REMOVE(h, link_faults, h->n_link_faults - 1);
	update_all_link_conditions(a);
}

static bool is_link_condition(const Gantry__Condition *c)
{
	return condition_is_valid_host_report(c) &&
	       (c->type == CONDITION(HOST_ADDRESS_MISSING) || c->type == CONDITION(HOST_ADDRESS_MISMATCH) ||
		c->type == CONDITION(HOST_COROSYNC_CONFIG_FAILING) || c->type == CONDITION(HOST_DLM_LINK_MISMATCH) ||
		c->type == CONDITION(HOST_KEY_ROTATION_STALLED));
}

int model__link_report(struct model_apply *a, const Gantry__CmdLinkReport *c)
{
	Gantry__Host *h = model_host(a->m, c->host);
	bool valid =
		c->n_faults <= LIMIT_LINKS && c->n_conditions <= LIMIT_LINKS && c->n_corosync_nodes <= LIMIT_MEMBERS;

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), NO_SUCH_HOST, c->host);
	for (size_t i = 0; valid && i < c->n_faults; i++)
		valid = c->faults[i]->n_unreached <= LIMIT_MEMBERS;
	for (size_t i = 0; valid && i < c->n_conditions; i++)
		valid = is_link_condition(c->conditions[i]);
	if (!valid)
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': the report about its links is invalid", h->name);
	free(h->corosync_nodes);
	h->n_corosync_nodes = c->n_corosync_nodes;
	h->corosync_nodes =
		c->n_corosync_nodes ? mem_dup(c->corosync_nodes, c->n_corosync_nodes * sizeof(uint32_t)) : NULL;
	while (h->n_link_faults)
		PB_REMOVE(h, link_faults, h->n_link_faults - 1);
	/* A link may have been removed meanwhile. */
	for (size_t i = 0; i < c->n_faults; i++)
		if (cluster_link_address(h, c->faults[i]->link))
			set_link_fault(h, pb_clone(c->faults[i]));
	for (size_t i = 0; i < c->n_conditions; i++)
		model__condition_set(a, h->name, &h->conditions, &h->n_conditions, c->conditions[i]->type,
				     c->conditions[i]->message);
	if (h->worker)
		update_link_condition(a, h);
	else
		update_all_link_conditions(a);
	return 0;
}

/* ---- changes */

/* The addresses that a command gives hosts on one link. */
struct link_change {
	unsigned link;
	Gantry__LinkAddress *const *addresses;
	size_t n;
};

static const char *find_new_address(const struct link_change *change, const Gantry__Host *h)
{
	for (size_t i = 0; i < change->n; i++)
		if (model_str_equal(change->addresses[i]->host, h->name))
			return change->addresses[i]->address;
	return NULL;
}

/* Compares the new addresses with what a host has after the change. */
static int check_link_change_against_host(const struct link_change *change, const Gantry__Host *h, struct err *err)
{
	const char *given = find_new_address(change, h), *after = given ?: cluster_link_address(h, change->link);

	for (size_t i = 0; i < change->n; i++) {
		const Gantry__LinkAddress *one = change->addresses[i];
		int link = cluster_link_find_address(h, one->address);
		bool own = model_str_equal(one->host, h->name);

		if (own && one->address != given)
			return err_set_status(err, EINVAL, STATUS(BAD_DATA), "host %s is named twice", h->name);
		if ((link >= 0 && link != (int)change->link) ||
		    (!own && after && ip_prefix_contains(after, one->address)))
			return refuse_address_in_use(one->host, one->address, h->name, err);
		if (after && !h->given_up && is_ipv6_address(after) != is_ipv6_address(one->address))
			return refuse_address_family(one->host, one->address, change->link, err);
	}
	return 0;
}

static int check_link_change(struct model_apply *a, const struct link_change *change)
{
	struct err err = {0};
	int rc = 0;

	if (!change->n || change->n > a->s->n_hosts)
		return model__refuse(a, STATUS(BAD_DATA), "name each host once, with its address: HOST=ADDRESS");
	for (size_t i = 0; rc == 0 && i < change->n; i++) {
		if (!model_host(a->m, change->addresses[i]->host))
			return model__refuse(a, STATUS(NO_SUCH), NO_SUCH_HOST, change->addresses[i]->host);
		rc = check_link_address(a->s, change->addresses[i]->host, change->addresses[i]->address, &err);
	}
	for (size_t i = 0; rc == 0 && i < a->s->n_hosts; i++)
		rc = check_link_change_against_host(change, a->s->hosts[i], &err);
	return rc < 0 ? model__refuse(a, err.status, "%s", err.text) : 0;
}

/* address: "" removes the link. */
static void set_link_address(Gantry__Host *h, unsigned link, const char *address)
{
	while (h->n_links <= link)
		pb_string_append(&h->links, &h->n_links, h->n_links ? "" : h->address);
	free(h->links[link]);
	h->links[link] = str_dup(address);
	while (!*h->links[h->n_links - 1])
		free(h->links[--h->n_links]);
	if (link == 0) {
		pb_set_string(&h->previous_address, h->address);
		pb_set_string(&h->address, address);
	}
}

/* Until the host reports again. */
static void mark_link_connecting(Gantry__Host *h, unsigned link)
{
	Gantry__LinkFault *fault = PB_NEW(Gantry__LinkFault, gantry__link_fault__init);

	fault->link = link;
	set_link_fault(h, fault);
}

static void apply_link_change(struct model_apply *a, const struct link_change *change)
{
	for (size_t i = 0; i < change->n; i++) {
		Gantry__Host *h = model_host(a->m, change->addresses[i]->host);
		const char *was = cluster_link_address(h, change->link), *address = change->addresses[i]->address;

		if (was && ip_prefix_contains(was, address))
			continue;
		if (was)
			model__log_event(a, INFO, "host", h->name, "address-changed",
					 "the address of %s on link %u changes from %s to %s", h->name, change->link,
					 was, address);
		set_link_address(h, change->link, address);
		mark_link_connecting(h, change->link);
		/* A reload fails on the members that have not taken their step yet, so none is ready for a new key. */
		if (a->s->corosync_key)
			pb_set_string_array(&a->s->corosync_key->ready, &a->s->corosync_key->n_ready, NULL, 0);
		/* These were about the former addresses. The host reports them again if they still apply. */
		model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_ADDRESS_MISSING), "");
		model__condition_set(a, h->name, &h->conditions, &h->n_conditions,
				     CONDITION(HOST_COROSYNC_CONFIG_FAILING), "");
	}
	update_all_link_conditions(a);
}

int model__link_add(struct model_apply *a, const Gantry__CmdLinkAdd *c)
{
	const Gantry__Host *member = cluster_link_any_member(a->s, NULL);
	struct link_change change = {.link = 1, .addresses = c->addresses, .n = c->n_addresses};
	int rc;

	while (member && cluster_link_address(member, change.link))
		change.link++;
	if (change.link == LIMIT_LINKS)
		return model__refuse(a, STATUS(CONSTRAINT), "the cluster has %d links already, which is the limit",
				     LIMIT_LINKS);
	rc = check_link_change(a, &change);
	if (rc)
		return rc;
	for (size_t i = 0; i < a->s->n_hosts; i++)
		if (derived_is_corosync_member(a->s->hosts[i]) && !find_new_address(&change, a->s->hosts[i]))
			return model__refuse(a, STATUS(BAD_DATA),
					     "every member needs an address on the new link: add %s=ADDRESS",
					     a->s->hosts[i]->name);
	apply_link_change(a, &change);
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "link-added", "cluster link %u was added",
			 change.link);
	return 0;
}

static int check_link_exists(struct model_apply *a, unsigned link)
{
	const Gantry__Host *member = cluster_link_any_member(a->s, NULL);

	if (!member || !cluster_link_address(member, link))
		return model__refuse(a, STATUS(NO_SUCH), "no link %u; see 'clusterctl host link list'", link);
	return 0;
}

int model__link_set(struct model_apply *a, const Gantry__CmdLinkSet *c)
{
	const struct link_change change = {.link = c->link, .addresses = c->addresses, .n = c->n_addresses};
	int rc = check_link_exists(a, c->link);

	if (rc == 0)
		rc = check_link_change(a, &change);
	/* The members would not write it to their files yet, and might lose their only link before they have. */
	if (rc == 0 && a->s->corosync_key && a->s->corosync_key->activating &&
	    cluster_link_count(cluster_link_any_member(a->s, NULL)) == 1)
		rc = model__refuse(
			a, STATUS(RETRY),
			"addresses cannot change while corosync loads a new key: try again in a few seconds, "
			"or see 'clusterctl cluster verify'");
	if (rc == 0)
		apply_link_change(a, &change);
	return rc;
}

static bool has_other_working_link(const Gantry__ClusterModel *s, const Gantry__Host *h, unsigned except)
{
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (link != except && cluster_link_address(h, link) &&
		    cluster_link_state(s, h, link, NULL) == LINK_STATE_UP)
			return true;
	return false;
}

int model__link_remove(struct model_apply *a, const Gantry__CmdLinkRemove *c)
{
	int rc = check_link_exists(a, c->link);

	if (rc)
		return rc;
	if (c->link == 0)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "link 0 cannot be removed, because it has the hosts' main addresses: move it to "
				     "another network with 'clusterctl host link set'");
	for (size_t i = 0; !c->force && i < a->s->n_hosts; i++)
		if (a->s->hosts[i]->state == HOST(ONLINE) && !has_other_working_link(a->s, a->s->hosts[i], c->link))
			return model__refuse(a, STATUS(NEEDS_FORCE),
					     "host %s has no other link that is up, and may be fenced without link %u: "
					     "repair one ('clusterctl host link list'), or use --force",
					     a->s->hosts[i]->name, c->link);
	for (size_t i = 0; i < a->s->n_hosts; i++) {
		set_link_address(a->s->hosts[i], c->link, "");
		remove_link_fault(a->s->hosts[i], c->link);
	}
	update_all_link_conditions(a);
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "link-removed", "cluster link %u was removed",
			 c->link);
	return 0;
}
