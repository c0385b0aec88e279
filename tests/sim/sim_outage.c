/* Which hosts have an outage that can justify the end of a guest. It follows from the injected faults and the list of
 * voters alone, never from what a host believes or says. All other hosts are healthy (sim_harm.c). */
#include "tests/sim/sim_outage.h"

#include <stdlib.h>

#include "clusterd/core/member/node.h"
#include "lib/cluster/settings.h"
#include "tests/sim/sim_agent_internal.h"

constexpr uint64_t SAMPLE_US = 250 * MS;

static const struct {
	uint64_t harmless_us; /* the longest one that must cost nothing */
	uint64_t recovery_us; /* so long after its end nobody needs to know that; a shorter pause does not end it */
} kinds[OUTAGE_KINDS] = {
	[OUTAGE_SILENT] = {10 * SECOND, 5 * SECOND},
	[OUTAGE_MINORITY] = {10 * SECOND, 5 * SECOND},
	[OUTAGE_UNFED] = {DEADLINE_WATCHDOG_MS * MS - 2 * SECOND, 1 * SECOND},
	[OUTAGE_POOL] = {180 * SECOND, 15 * SECOND},
};

typedef uint64_t host_set; /* a bit for each host ID */

struct network {
	host_set hosts; /* those that take part */
	host_set links[SIM_HOSTS_MAX + 1];
};

struct outage {
	uint64_t began_us, last_us, length_us;
	uint64_t unnoticed_us; /* until then its end could not be seen */
	uint64_t excuses_until_us;
	bool serious;
};

struct sim_outages {
	host_set voters;
	bool short_grace; /* a user prefers a quick fence: no silence is harmless */
	struct {
		struct outage outage[OUTAGE_KINDS];
		struct network silent_in; /* when it was last silent */
		uint64_t fenced_us;
	} host[SIM_HOSTS_MAX + 1];
};

static host_set only(unsigned id)
{
	return (host_set)1 << id;
}

static unsigned count(host_set set)
{
	return (unsigned)__builtin_popcountll(set);
}

static unsigned lowest(host_set set)
{
	return (unsigned)__builtin_ctzll(set);
}

static host_set voters_of(const Gantry__ClusterModel *m)
{
	host_set set = 0;

	for (size_t i = 0; i < m->n_voters; i++)
		set |= only(m->voters[i]);
	return set;
}

/* Half of the voters are enough: they may break the tie. */
static bool can_be_quorum(unsigned n, host_set voters)
{
	return n && 2 * n >= count(voters);
}

/* ---- the network ---- */

static bool is_up(const struct sim_host *h)
{
	return h->powered && !h->boots && !h->frozen;
}

static bool has_working_agent(const struct sim_host *h)
{
	return is_up(h) && agent_is_running(h) && !h->agent->hung;
}

/* Nothing tells a host on which no daemon answers from one that hangs. */
static bool has_answering_daemon(const struct sim_host *h)
{
	if (!is_up(h))
		return false;
	return host_clusterd_is_responsive(h) || has_working_agent(h) || group_is_corosync_running(h);
}

static struct network observe_network(const struct sim *s)
{
	struct network net = {};

	for (unsigned i = 1; i <= s->o.hosts; i++) {
		if (!has_answering_daemon(&s->host[i]))
			continue;
		for (unsigned k = 1; k < i; k++) {
			if (!(net.hosts & only(k)) || !sim_hosts_can_talk(s, &s->host[i], &s->host[k]))
				continue;
			net.links[i] |= only(k);
			net.links[k] |= only(i);
		}
		net.hosts |= only(i);
	}
	return net;
}

/* Returns how many of these hosts can all see each other (Bron and Kerbosch, 1973, with a pivot). */
static unsigned largest_clique(const struct network *net, host_set among)
{
	unsigned best = 0;

	among &= net->hosts;
	for (host_set left = among ? among & ~net->links[lowest(among)] : 0; left; left &= left - 1) {
		unsigned id = lowest(left), size = 1 + largest_clique(net, among & net->links[id]);

		best = size > best ? size : best;
		among &= ~only(id);
	}
	return best;
}

/* Returns the number of voters that can continue without the host, or 0 if more could with it. */
static unsigned rivals_of(const struct network *net, const struct sim_host *h, host_set voters)
{
	unsigned without;

	/* One member is enough for a worker. */
	if (h->worker)
		return largest_clique(net, voters & ~only(h->id) & ~net->links[h->id]);
	without = largest_clique(net, voters & ~only(h->id));
	return net->hosts & only(h->id) && largest_clique(net, voters & net->links[h->id]) >= without ? 0 : without;
}

/* ---- outages ---- */

/* Returns the hosts that h reaches in its corosync's ring, with itself. */
static host_set ring_of(const struct sim *s, const struct network *net, const struct sim_host *h)
{
	host_set ring = 0;

	for (unsigned i = 1; i <= s->o.hosts && is_up(h); i++)
		if ((i == h->id || net->links[h->id] & only(i)) && group_same_ring(h, &s->host[i]))
			ring |= only(i);
	return ring;
}

/* Returns whether the host is in a ring that can have a quorum; a worker, whether it reaches a member of one. */
static bool has_large_ring(const struct sim *s, const struct network *net, const struct sim_host *h)
{
	host_set voters = s->outages->voters;

	if (!h->worker)
		return can_be_quorum(count(ring_of(s, net, h) & voters), voters);
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (net->links[h->id] & only(i) && host_clusterd_is_responsive(&s->host[i]) &&
		    can_be_quorum(count(ring_of(s, net, &s->host[i]) & voters), voters) &&
		    worker_can_know_member(s, h, &s->host[i]))
			return true;
	return false;
}

/* An agent learns of the pools from a quorum, and its successors know them until the next boot. */
static bool can_use_pool(const struct sim *s, const struct sim_host *h)
{
	return has_working_agent(h) && h->agent->self_fence_goal && host_reaches_pool(s, h);
}

/* The voter's log ends before the host's return from its death. */
static bool may_take_for_dead(const struct sim_host *voter, const struct sim_host *h)
{
	const Gantry__Host *known = host_node(voter) ? model_host(node_model(host_node(voter)), h->name) : NULL;

	return known && known->state == GANTRY__HOST_STATE__HOST_STATE_DEAD;
}

static bool can_vote(const struct sim_host *h)
{
	return host_clusterd_is_responsive(h) && !disk_refuses_writes(host_disk(h)) &&
	       !disk_is_log_incomplete(host_disk(h));
}

/* Half of the voters can promise that they take part in no rival quorum, or a majority can be its own quorum. */
static bool is_backed_by(const struct sim *s, const struct network *net, const struct sim_host *h, host_set voters)
{
	host_set agents = 0, clusterds = 0;

	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const struct sim_host *other = &s->host[i];
		/* A host that has lost its vote since does not read the pool for anybody. */
		bool by_pool = can_use_pool(s, h) && can_use_pool(s, other) && s->outages->voters & only(i);

		agents |= has_working_agent(other) && !may_take_for_dead(other, h) &&
					  (by_pool || sim_hosts_can_talk(s, h, other))
				  ? only(i)
				  : 0;
		clusterds |= can_vote(other) ? only(i) : 0;
	}
	return can_be_quorum(count(agents & voters), voters) ||
	       (clusterds & only(h->id) && 2 * count(clusterds & ring_of(s, net, h) & voters) > count(voters));
}

/* The host may not know the newest voters. */
static bool can_rule_out_rival_quorum(const struct sim *s, const struct network *net, const struct sim_host *h)
{
	host_set known = host_node(h) ? voters_of(node_model(host_node(h))->state) : 0;

	return is_backed_by(s, net, h, s->outages->voters) && (!known || is_backed_by(s, net, h, known));
}

enum sample {
	SAMPLE_OVER,
	SAMPLE_UNNOTICED, /* it is over, but the others cannot see that yet */
	SAMPLE_MINOR,	  /* it counts only together with a serious one */
	SAMPLE_SERIOUS,
};

static void add_sample(struct sim *s, const struct sim_host *h, enum outage_kind kind, enum sample sample)
{
	struct outage *o = &s->outages->host[h->id].outage[kind];
	uint64_t recovery_us = kinds[kind].recovery_us, pause_us = s->now_us - o->last_us;
	bool lasts = o->began_us && s->now_us - o->unnoticed_us <= recovery_us;

	if (sample == SAMPLE_OVER || (sample == SAMPLE_UNNOTICED && !lasts))
		return;
	if (!lasts)
		*o = (struct outage){.began_us = s->now_us, .excuses_until_us = o->excuses_until_us};
	else if (sample != SAMPLE_UNNOTICED)
		o->length_us += pause_us < recovery_us ? pause_us : recovery_us;
	if (sample != SAMPLE_UNNOTICED)
		o->last_us = s->now_us;
	o->unnoticed_us = s->now_us;
	o->serious |= sample == SAMPLE_SERIOUS;
	if (o->serious && (o->length_us > kinds[kind].harmless_us ||
			   (kind == OUTAGE_SILENT && (!h->powered || s->outages->short_grace))))
		o->excuses_until_us = s->now_us + recovery_us;
}

static bool is_heard_through_pool(const struct sim *s, const struct sim_host *h)
{
	for (unsigned i = 1; i <= s->o.hosts && can_use_pool(s, h); i++)
		if (i != h->id && s->outages->voters & only(i) && can_use_pool(s, &s->host[i]))
			return true;
	return false;
}

static enum sample sample_silence(const struct sim *s, const struct network *net, const struct sim_host *h)
{
	host_set voters = s->outages->voters;
	bool spared = s->switch_reboots && !s->outages->short_grace && is_heard_through_pool(s, h);

	if (!h->powered || (!spared && can_be_quorum(rivals_of(net, h, voters), voters)))
		return SAMPLE_SERIOUS;
	if (!h->worker && !group_is_corosync_running(h))
		return SAMPLE_MINOR;
	return has_large_ring(s, net, h) ? SAMPLE_OVER : SAMPLE_UNNOTICED;
}

static void on_sample_timer(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct network net = observe_network(s);
	bool pool_works = false;

	for (unsigned i = 1; i <= s->o.hosts; i++)
		pool_works |= is_up(&s->host[i]) && host_reaches_pool(s, &s->host[i]);
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const struct sim_host *h = &s->host[i];
		enum sample silence = sample_silence(s, &net, h);

		add_sample(s, h, OUTAGE_SILENT, silence);
		if (silence == SAMPLE_SERIOUS)
			s->outages->host[i].silent_in = net;
		if (!host_reaches_pool(s, h))
			add_sample(s, h, OUTAGE_POOL, pool_works ? SAMPLE_SERIOUS : SAMPLE_UNNOTICED);
		if (!host_has_watchdog(h))
			continue;
		if (!can_rule_out_rival_quorum(s, &net, h))
			add_sample(s, h, OUTAGE_MINORITY, SAMPLE_SERIOUS);
		if (!has_working_agent(h))
			add_sample(s, h, OUTAGE_UNFED, SAMPLE_SERIOUS);
	}
	sim_schedule(s, SAMPLE_US, NULL, LIFE_POWER, on_sample_timer, 0, NULL, NULL);
}

bool outage_since(const struct sim *s, const struct sim_host *h, enum outage_kind kind, uint64_t since_us)
{
	uint64_t until_us = s->outages->host[h->id].outage[kind].excuses_until_us;

	return until_us && until_us >= since_us;
}

bool outage_add_fence(struct sim *s, const struct sim_host *h)
{
	struct sim_outages *all = s->outages;
	struct network net = all->host[h->id].silent_in;
	host_set before = net.hosts;

	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (i != h->id && all->host[i].fenced_us > all->host[h->id].outage[OUTAGE_SILENT].began_us)
			net.hosts &= ~only(i);
	all->host[h->id].fenced_us = s->now_us;
	return net.hosts == before || !(net.hosts & only(h->id)) || rivals_of(&net, h, all->voters);
}

void outages_read_configuration(struct sim *s, const Gantry__ClusterModel *m)
{
	s->outages->voters = voters_of(m);
	s->outages->short_grace = settings_find_in_model(m, GANTRY__SETTING_KEY__SETTING_FENCE_GRACE) &&
				  SETTING(m, FENCE_GRACE) * SECOND <= kinds[OUTAGE_SILENT].harmless_us;
}

void outages_new(struct sim *s)
{
	s->outages = mem_alloc(sizeof(*s->outages));
	sim_schedule(s, SAMPLE_US, NULL, LIFE_POWER, on_sample_timer, 0, NULL, NULL);
}

void outages_free(struct sim *s)
{
	free(s->outages);
}
