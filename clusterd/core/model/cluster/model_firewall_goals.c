/* Derives the firewall's part of an agent's goals. A domain finds its sets and groups by looking up its name and its
 * labels, so the work grows with the number of domains plus that of the rules, and not with their product. */
#include <stdlib.h>

#include "lib/cluster/firewall.h"
#include "clusterd/core/model/cluster/cluster_internal.h"

/* Names and labels of the rule sets, each with the position of a set or a group; sorted by the word. */
struct words {
	struct word {
		char *text;
		size_t at;
	} * list;
	size_t n;
};

static void add_word(struct words *w, char *text, size_t at)
{
	w->list = mem_realloc(w->list, mem_room(w->n + 1) * sizeof(*w->list));
	w->list[w->n++] = (struct word){text, at};
}

static int by_text(const void *a, const void *b)
{
	return strcmp(((const struct word *)a)->text, ((const struct word *)b)->text);
}

static void sort_words(struct words *w)
{
	if (w->n)
		qsort(w->list, w->n, sizeof(*w->list), by_text);
}

/* Both sets and groups have their positions below this. */
#define POSITIONS (LIMIT_FIREWALL_SETS > LIMIT_FIREWALL_GROUPS ? LIMIT_FIREWALL_SETS : LIMIT_FIREWALL_GROUPS)

static void mark_word(const struct words *w, const char *text, bool marks[POSITIONS])
{
	size_t low = 0, high = w->n;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (strcmp(w->list[mid].text, text) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	for (; low < w->n && model_is(w->list[low].text, text); low++)
		marks[w->list[low].at] = true;
}

/* Marks the positions of all words for which firewall_names() is true. */
static void mark_domain(const struct words *w, const Gantry__Domain *d, bool marks[POSITIONS])
{
	char word[LIMIT_NAME_CHARS + 2] = "@";

	mark_word(w, "@all", marks);
	if (*d->spec->name != '@')
		mark_word(w, d->spec->name, marks);
	for (size_t i = 0; i < d->n_labels; i++) {
		size_t len = strnlen(d->labels[i], LIMIT_NAME_CHARS);

		*(char *)mempcpy(word + 1, d->labels[i], len) = '\0';
		mark_word(w, word, marks);
		for (char *sign; (sign = strrchr(word, '='));) {
			*sign = '\0';
			mark_word(w, word, marks);
		}
	}
}

/* ---- the host's domains and their sets ------------------------------------------ */

/* FirewallDomain.sets gets positions in the model for now. */
static void add_domain(Gantry__FirewallGoals *g, const struct words *who, const Gantry__Domain *d, size_t n_sets)
{
	Gantry__FirewallDomain *domain = PB_NEW(Gantry__FirewallDomain, gantry__firewall_domain__init);
	bool uses[POSITIONS] = {0};

	domain->uuid = d->spec->uuid;
	mark_domain(who, d, uses);
	for (uint32_t i = 0; i < n_sets; i++)
		if (uses[i])
			pb_u32_append(&domain->sets, &domain->n_sets, i);
	PB_APPEND(g, domains, domain);
}

static void add_domains(const struct model *m, const Gantry__AgentGoals *goals, Gantry__FirewallGoals *g)
{
	size_t n_sets = m->state->n_firewall_sets;
	struct words who = {0};

	for (size_t i = 0; i < n_sets; i++)
		for (size_t k = 0; k < m->state->firewall_sets[i]->n_who; k++)
			add_word(&who, m->state->firewall_sets[i]->who[k], i);
	sort_words(&who);
	for (size_t i = 0; i < goals->n_domains; i++)
		add_domain(g, &who, model_domain_by_uuid(m, goals->domains[i]->spec->uuid), n_sets);
	/* The source of a migration keeps the tap of its QEMU for a while after COMMIT. */
	for (size_t i = 0; i < goals->n_migrations; i++) {
		const Gantry__Domain *d = model_domain_by_uuid(m, goals->migrations[i]->spec->uuid);

		if (!model_is(d->host, goals->host))
			add_domain(g, &who, d, n_sets);
	}
	free(who.list);
}

static void add_sets(const Gantry__ClusterModel *s, Gantry__FirewallGoals *g)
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

static void add_address(struct buf *list, const uint8_t *address, size_t size)
{
	for (size_t at = 0; at < list->len; at += size)
		if (memcmp(list->data + at, address, size) == 0)
			return;
	buf_append(list, address, size);
}

static void add_cards(struct addresses *own, const Gantry__DomainSpec *spec)
{
	uint8_t address[FIREWALL_IP_BYTES];

	for (size_t i = 0; spec && i < spec->n_nics; i++) {
		if (firewall_mac_parse(spec->nics[i]->mac, address))
			add_address(&own->macs, address, FIREWALL_MAC_BYTES);
		for (const char *list = spec->nics[i]->ip; firewall_ip_next(&list, address);)
			add_address(&own->ips, address, FIREWALL_IP_BYTES);
	}
}

/* Returns each peer that names domains once. */
static struct words peers_in_use(const Gantry__ClusterModel *s)
{
	struct words peers = {0};
	size_t n = 0;

	for (size_t i = 0; i < s->n_firewall_sets; i++)
		for (size_t k = 0; s->firewall_sets[i]->n_who && k < s->firewall_sets[i]->n_rules; k++)
			if (firewall_is_domains(s->firewall_sets[i]->rules[k]->peer))
				add_word(&peers, s->firewall_sets[i]->rules[k]->peer, 0);
	sort_words(&peers);
	for (size_t i = 0; i < peers.n; i++) {
		if (n && model_is(peers.list[n - 1].text, peers.list[i].text))
			continue;
		peers.list[n] = (struct word){peers.list[i].text, n};
		n++;
	}
	peers.n = n;
	return peers;
}

/* Returns the number of addresses that it has added. */
static size_t join_groups(const struct words *peers, const Gantry__Domain *d, struct addresses *groups)
{
	struct addresses own = {0};
	bool is_in[POSITIONS] = {0};
	size_t n = 0;

	mark_domain(peers, d, is_in);
	if (!memchr(is_in, true, peers->n))
		return 0;
	add_cards(&own, d->spec);
	add_cards(&own, d->change);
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

static void add_groups(const Gantry__ClusterModel *s, Gantry__FirewallGoals *g)
{
	struct addresses groups[LIMIT_FIREWALL_GROUPS] = {0};
	struct words peers = peers_in_use(s);
	size_t members = 0;

	/* The agent rejects groups beyond the limit, and reports it. More of them would only make the goals too large.
	 */
	for (size_t i = 0; peers.n && i < s->n_domains && members <= LIMIT_FIREWALL_MEMBERS; i++)
		members += join_groups(&peers, s->domains[i], groups);
	for (size_t i = 0; i < peers.n; i++) {
		Gantry__FirewallGroup *group = PB_NEW(Gantry__FirewallGroup, gantry__firewall_group__init);

		group->peer = peers.list[i].text;
		group->macs = (ProtobufCBinaryData){groups[i].macs.len, groups[i].macs.data};
		group->ips = (ProtobufCBinaryData){groups[i].ips.len, groups[i].ips.data};
		PB_APPEND(g, groups, group);
	}
	free(peers.list);
}

void model__goals_of_firewall(const struct model *m, Gantry__AgentGoals *goals)
{
	if (!m->state->n_firewall_sets)
		return;
	goals->firewall = PB_NEW(Gantry__FirewallGoals, gantry__firewall_goals__init);
	add_domains(m, goals, goals->firewall);
	add_sets(m->state, goals->firewall);
	add_groups(m->state, goals->firewall);
}

void model__goals_of_firewall_free(Gantry__FirewallGoals *view)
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
