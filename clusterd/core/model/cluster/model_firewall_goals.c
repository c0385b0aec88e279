/* Derives the firewall's part of an agent's goals. A domain finds its sets and groups by looking up its name and its
 * labels, so the work grows with the number of domains plus that of the rules, and not with their product. */
#include <stdlib.h>

#include "lib/cluster/firewall.h"
#include "clusterd/core/model/cluster/cluster_internal.h"

/* Names and labels of the rule sets, each with the position of a set or a group; sorted by the word. */
struct selectors {
	struct selector {
		char *text;
		size_t at;
	} * list;
	size_t n;
};

static void add_firewall_selector(struct selectors *w, char *text, size_t at)
{
	w->list = mem_realloc(w->list, mem_round_up_array_capacity(w->n + 1) * sizeof(*w->list));
	w->list[w->n++] = (struct selector){text, at};
}

static int compare_selectors_by_text(const void *a, const void *b)
{
	return strcmp(((const struct selector *)a)->text, ((const struct selector *)b)->text);
}

static void sort_firewall_selectors(struct selectors *w)
{
	if (w->n)
		qsort(w->list, w->n, sizeof(*w->list), compare_selectors_by_text);
}

/* Both sets and groups have their positions below this. */
#define POSITIONS (LIMIT_FIREWALL_SETS > LIMIT_FIREWALL_GROUPS ? LIMIT_FIREWALL_SETS : LIMIT_FIREWALL_GROUPS)

static void flag_matching_firewall_selector(const struct selectors *w, const char *text, bool marks[POSITIONS])
{
	size_t low = 0, high = w->n;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (strcmp(w->list[mid].text, text) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	for (; low < w->n && model_str_equal(w->list[low].text, text); low++)
		marks[w->list[low].at] = true;
}

/* Marks the positions of all words for which firewall_selector_matches_domain() is true. */
static void flag_selectors_matching_domain(const struct selectors *w, const Gantry__Domain *d, bool marks[POSITIONS])
{
	char selector[LIMIT_NAME_CHARS + 2] = "@";

	flag_matching_firewall_selector(w, "@all", marks);
	if (*d->spec->name != '@')
		flag_matching_firewall_selector(w, d->spec->name, marks);
	for (size_t i = 0; i < d->n_labels; i++) {
		size_t len = strnlen(d->labels[i], LIMIT_NAME_CHARS);

		*(char *)mempcpy(selector + 1, d->labels[i], len) = '\0';
		flag_matching_firewall_selector(w, selector, marks);
		for (char *sign; (sign = strrchr(selector, '='));) {
			*sign = '\0';
			flag_matching_firewall_selector(w, selector, marks);
		}
	}
}

/* ---- the host's domains and their sets ------------------------------------------ */

/* FirewallDomain.sets gets positions in the model for now. */
static void add_firewall_goal_domain(Gantry__FirewallGoals *g, const struct selectors *who, const Gantry__Domain *d,
				     size_t n_sets)
{
	Gantry__FirewallDomain *domain = PB_NEW(Gantry__FirewallDomain, gantry__firewall_domain__init);
	bool uses[POSITIONS] = {0};

	domain->uuid = d->spec->uuid;
	flag_selectors_matching_domain(who, d, uses);
	for (uint32_t i = 0; i < n_sets; i++)
		if (uses[i])
			pb_u32_append(&domain->sets, &domain->n_sets, i);
	PB_APPEND(g, domains, domain);
}

static void add_firewall_goal_domains(const struct model *m, const Gantry__AgentGoals *goals, Gantry__FirewallGoals *g)
{
	size_t n_sets = m->state->n_firewall_sets;
	struct selectors who = {0};

	for (size_t i = 0; i < n_sets; i++)
		for (size_t k = 0; k < m->state->firewall_sets[i]->n_who; k++)
			add_firewall_selector(&who, m->state->firewall_sets[i]->who[k], i);
	sort_firewall_selectors(&who);
	for (size_t i = 0; i < goals->n_domains; i++)
		add_firewall_goal_domain(g, &who, model_domain_by_uuid(m, goals->domains[i]->spec->uuid), n_sets);
	/* The source of a migration keeps the tap of its QEMU for a while after COMMIT. */
	for (size_t i = 0; i < goals->n_migrations; i++) {
		const Gantry__Domain *d = model_domain_by_uuid(m, goals->migrations[i]->spec->uuid);

		if (!model_str_equal(d->host, goals->host))
			add_firewall_goal_domain(g, &who, d, n_sets);
	}
	free(who.list);
}

static void add_firewall_rule_sets(const Gantry__ClusterModel *s, Gantry__FirewallGoals *g)
{
	uint32_t position[LIMIT_FIREWALL_SETS];
	bool used[LIMIT_FIREWALL_SETS] = {0};

	for (size_t i = 0; i < g->n_domains; i++)
		for (size_t k = 0; k < g->domains[i]->n_sets; k++)
			used[g->domains[i]->sets[k]] = true;
	for (size_t i = 0; i < s->n_firewall_sets; i++) {
		position[i] = (uint32_t)g->n_sets;
		if (used[i])
			PB_APPEND(g, sets, s->firewall_sets[i]);
	}
	for (size_t i = 0; i < g->n_domains; i++)
		for (size_t k = 0; k < g->domains[i]->n_sets; k++)
			g->domains[i]->sets[k] = position[g->domains[i]->sets[k]];
}

/* ---- groups -------------------------------------------------------------------- */

struct addresses {
	struct buf macs, ips;
};

static void add_firewall_group_address(struct buf *list, const uint8_t *address, size_t size)
{
	for (size_t at = 0; at < list->len; at += size)
		if (memcmp(list->data + at, address, size) == 0)
			return;
	buf_append(list, address, size);
}

static void collect_spec_macs_and_ips(struct addresses *own, const Gantry__DomainSpec *spec)
{
	uint8_t address[FIREWALL_IP_BYTES];

	for (size_t i = 0; spec && i < spec->n_nics; i++) {
		if (firewall_mac_parse(spec->nics[i]->mac, address))
			add_firewall_group_address(&own->macs, address, FIREWALL_MAC_BYTES);
		for (const char *list = spec->nics[i]->ip; firewall_parse_next_nic_ip(&list, address);)
			add_firewall_group_address(&own->ips, address, FIREWALL_IP_BYTES);
	}
}

/* Returns each peer that names domains once. */
static struct selectors list_firewall_peer_selectors(const Gantry__ClusterModel *s)
{
	struct selectors peers = {0};
	size_t n = 0;

	for (size_t i = 0; i < s->n_firewall_sets; i++)
		for (size_t k = 0; s->firewall_sets[i]->n_who && k < s->firewall_sets[i]->n_rules; k++)
			if (firewall_is_domain_selector(s->firewall_sets[i]->rules[k]->peer))
				add_firewall_selector(&peers, s->firewall_sets[i]->rules[k]->peer, 0);
	sort_firewall_selectors(&peers);
	for (size_t i = 0; i < peers.n; i++) {
		if (n && model_str_equal(peers.list[n - 1].text, peers.list[i].text))
			continue;
		peers.list[n] = (struct selector){peers.list[i].text, n};
		n++;
	}
	peers.n = n;
	return peers;
}

/* Returns the number of addresses that it has added. */
static size_t add_to_firewall_address_groups(const struct selectors *peers, const Gantry__Domain *d,
					     struct addresses *groups)
{
	struct addresses own = {0};
	bool is_in[POSITIONS] = {0};
	size_t n = 0;

	flag_selectors_matching_domain(peers, d, is_in);
	if (!memchr(is_in, true, peers->n))
		return 0;
	collect_spec_macs_and_ips(&own, d->spec);
	collect_spec_macs_and_ips(&own, d->change);
	for (size_t i = 0; i < peers->n; i++) {
		if (!is_in[i])
			continue;
		buf_append(&groups[i].macs, own.macs.data, own.macs.len);
		buf_append(&groups[i].ips, own.ips.data, own.ips.len);
		n += own.macs.len / FIREWALL_MAC_BYTES + own.ips.len / FIREWALL_IP_BYTES;
	}
	buf_free(&own.macs);
	buf_free(&own.ips);
	return n;
}

static void add_firewall_address_groups(const Gantry__ClusterModel *s, Gantry__FirewallGoals *g)
{
	struct addresses groups[LIMIT_FIREWALL_GROUPS] = {0};
	struct selectors peers = list_firewall_peer_selectors(s);
	size_t members = 0;

	/* The agent rejects groups beyond the limit, and reports it. More of them would only make the goals too large.
	 */
	for (size_t i = 0; peers.n && i < s->n_domains && members <= LIMIT_FIREWALL_MEMBERS; i++)
		members += add_to_firewall_address_groups(&peers, s->domains[i], groups);
	for (size_t i = 0; i < peers.n; i++) {
		Gantry__FirewallGroup *group = PB_NEW(Gantry__FirewallGroup, gantry__firewall_group__init);

		group->peer = peers.list[i].text;
		group->macs = (ProtobufCBinaryData){groups[i].macs.len, groups[i].macs.data};
		group->ips = (ProtobufCBinaryData){groups[i].ips.len, groups[i].ips.data};
		PB_APPEND(g, groups, group);
	}
	free(peers.list);
}

void model__build_firewall_goals(const struct model *m, Gantry__AgentGoals *goals)
{
	if (!m->state->n_firewall_sets)
		return;
	goals->firewall = PB_NEW(Gantry__FirewallGoals, gantry__firewall_goals__init);
	add_firewall_goal_domains(m, goals, goals->firewall);
	add_firewall_rule_sets(m->state, goals->firewall);
	add_firewall_address_groups(m->state, goals->firewall);
}

void model__free_firewall_goals(Gantry__FirewallGoals *view)
{
	if (!view)
		return;
	for (size_t i = 0; i < view->n_groups; i++) {
		free(view->groups[i]->macs.data);
		free(view->groups[i]->ips.data);
		free(view->groups[i]);
	}
	for (size_t i = 0; i < view->n_domains; i++) {
		free(view->domains[i]->sets);
		free(view->domains[i]);
	}
	free(view->groups);
	free(view->domains);
	free(view->sets);
	free(view);
}
