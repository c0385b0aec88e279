/* Workers: what their disks know, an operator who promotes and demotes hosts, and the checkers of the rules in
 * docs/internals/workers.md. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/base/deadlines.h"
#include "lib/pb/pb.h"

#define HOST(x) GANTRY__HOST_STATE__HOST_STATE_##x
#define LEASE_US (DEADLINE_LEASE_MS * UINT64_C(1010)) /* on a clock that is slow */
#define AWAITED_US 10000000
#define LISTED_US 2500000   /* after its last message, at most */
#define PROVEN_US 10000000  /* a decision may be so old when it is committed */
#define STALLED_US 20000000 /* and so much older if it waits for two writes of a stalled disk */
#define POLL_US 20000

struct sim_workers {
	struct {
		uint64_t members;   /* on its disk, a bit a host */
		uint64_t heard_us;  /* by any member */
		uint64_t role_us;   /* when it took its present role */
		uint64_t closed_us; /* a member saw its connection closed */
		const struct sim_host *closed_at;
		uint64_t stepped_us; /* when its clusterd last ran */
		uint64_t dead_us, online_us;
		uint64_t unproven_us; /* when a leader might last have had no answer from its agent */
	} of[SIM_HOSTS_MAX + 1];
	uint64_t epoch_us;   /* when the present epoch began */
	uint64_t stalled_us; /* when a member's disk was last stalled */
};

void workers_new(struct sim *s)
{
	s->workers = mem_alloc(sizeof(*s->workers));
	for (unsigned i = 1; i <= s->o.hosts; i++)
		for (unsigned k = 1; k <= s->o.hosts; k++)
			s->workers->of[i].members |= (uint64_t)!s->host[k].worker << k;
}

void workers_free(struct sim *s)
{
	free(s->workers);
}

Gantry__Host *sim_host_entry(const struct sim_host *h)
{
	Gantry__Host *host = PB_NEW(Gantry__Host, gantry__host__init);
	char address[32];

	snprintf(address, sizeof(address), "192.0.2.%u", h->id);
	host->node_id = h->id;
	host->worker = h->worker;
	pb_set_string(&host->name, h->name);
	pb_set_string(&host->address, address);
	pb_string_append(&host->links, &host->n_links, address);
	snprintf(address, sizeof(address), "198.51.100.%u", h->id);
	pb_string_append(&host->links, &host->n_links, address);
	return host;
}

void worker_begin(struct sim *s, struct sim_host *h)
{
	Gantry__Host *members[SIM_HOSTS_MAX];
	size_t n = 0;

	for (unsigned i = 1; i <= s->o.hosts; i++) {
		if (!(s->workers->of[h->id].members >> i & 1))
			continue;
		members[n] = sim_host_entry(&s->host[i]);
		members[n++]->worker = false;
	}
	check_member_began(s, h);
	sim_trace(s, "%s: clusterd begins as a worker", h->name);
	node_start_as_worker(host_node(h), h->id, members, n, sim_clock_ms(s, h));
	while (n)
		gantry__host__free_unpacked(members[--n], NULL);
}

void worker_save_members(struct sim *s, struct sim_host *h)
{
	const Gantry__ClusterModel *m = node_model(host_node(h))->state;
	uint64_t *members = &s->workers->of[h->id].members;

	*members = 0;
	for (size_t i = 0; i < m->n_hosts; i++)
		*members |= (uint64_t)(!m->hosts[i]->worker && !m->hosts[i]->given_up) << m->hosts[i]->node_id;
}

/* ---- changes of the role ---------------------------------------------------------------------- */

static void restart_in_new_role(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	if (!h->worker && !host_node(h)) {
		group_set_corosync_running(s, h, true);
		group_changed(s, 100000 + sim_random(sim_rng(s, RNG_HOST, h->id), 1000000));
	}
	host_clusterd_start(s, h);
}

static void on_role_change(struct sim *s, struct sim_host *h, uint64_t worker, void *p)
{
	const Gantry__Host *own = model_host(node_model(host_node(h)), h->name);

	if (!worker && (own->worker || own->demoting)) {
		sim_schedule(s, 500000, h, LIFE_CLUSTERD, on_role_change, worker, NULL, NULL);
		return;
	}
	worker_save_members(s, h);
	host_clusterd_stop(s, h);
	h->worker = worker;
	s->workers->of[h->id].role_us = s->now_us;
	disk_lose_log(host_disk(h));
	if (worker) {
		group_stop_corosync(s, h);
		group_changed(s, 0);
		sim_schedule(s, sim_random(sim_rng(s, RNG_HOST, h->id), 1000000), h, LIFE_POWER, restart_in_new_role, 0,
			     NULL, NULL);
	} else {
		restart_in_new_role(s, h, 0, NULL);
	}
}

void worker_change_role(struct sim *s, struct sim_host *h, bool worker)
{
	sim_schedule(
		s,
		sim_random(sim_rng(s, RNG_HOST, h->id), sim_chance(sim_rng(s, RNG_HOST, h->id), 0.5) ? 1000 : 1000000),
		h, LIFE_CLUSTERD, on_role_change, worker, NULL, NULL);
}

struct sim_host *worker_forward_request(struct sim *s, struct sim_host *h)
{
	uint32_t member;

	if (!host_clusterd_is_responsive(h))
		return NULL;
	if (!node_is_worker(host_node(h)))
		return h;
	member = node_upstream_member(host_node(h));
	h = member ? &s->host[member] : NULL;
	return h && host_clusterd_is_responsive(h) && !node_is_worker(host_node(h)) ? h : NULL;
}

/* An operator who does not wait for one change before the next. */
static void request_random_role_change(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	struct sim_rng turn = sim_rng_split(sim_rng(s, RNG_ROLES, 0)), *rng = &turn;
	struct sim_host *at = &s->host[1 + sim_random(rng, s->o.hosts)], *h = &s->host[1 + sim_random(rng, s->o.hosts)];
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostRole role = GANTRY__CMD_HOST_ROLE__INIT;
	struct node_event e = {.type = NODE_EVENT_PROPOSE, .u.propose = {.command = &command, .patient = true}};

	if (s->quiet)
		return;
	sim_schedule(s, sim_random(rng, sim_chance(rng, 0.3) ? 500000 : 30000000), NULL, LIFE_POWER,
		     request_random_role_change, 0, NULL, NULL);
	at = worker_forward_request(s, at);
	if (!at)
		return;
	role.name = h->name;
	role.worker = sim_chance(rng, 0.9) ? !h->worker : h->worker;
	command.body_case = GANTRY__COMMAND__BODY_HOST_ROLE;
	command.host_role = &role;
	e.now_ms = sim_clock_ms(s, at);
	e.wall_ms = sim_wall_ms(s, at);
	sim_trace(s, "the operator wants %s to be a %s", h->name, role.worker ? "worker" : "member");
	node_step(host_node(at), &e);
}

/* Whoever leads. */
static bool is_agent_heard(const struct sim *s, const struct sim_host *worker)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (!s->host[i].worker && host_node(&s->host[i]) &&
		    (!host_clusterd_is_responsive(&s->host[i]) || !sim_hosts_can_talk(s, &s->host[i], worker)))
			return false;
	return agent_keeps_domains(s, worker);
}

static void poll_hosts(struct sim *s, struct sim_host *none, uint64_t arg, void *p)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		if (!s->host[i].worker || !is_agent_heard(s, &s->host[i]))
			s->workers->of[i].unproven_us = s->now_us;
		if (!s->host[i].worker && disk_is_stalled(host_disk(&s->host[i])))
			s->workers->stalled_us = s->now_us;
	}
	sim_schedule(s, POLL_US, NULL, LIFE_POWER, poll_hosts, 0, NULL, NULL);
}

void workers_begin(struct sim *s)
{
	if (s->o.workers || s->o.roles)
		poll_hosts(s, NULL, 0, NULL);
	if (s->o.roles)
		request_random_role_change(s, NULL, 0, NULL);
}

/* ---- checkers ------------------------------------------------------------------------------------ */

void worker_record_step(struct sim *s, const struct sim_host *h)
{
	if (host_clusterd_is_responsive(h))
		s->workers->of[h->id].stepped_us = s->now_us;
}

void worker_record_contact(struct sim *s, const struct sim_host *worker)
{
	s->workers->of[worker->id].heard_us = s->now_us;
}

bool worker_can_know_member(const struct sim *s, const struct sim_host *worker, const struct sim_host *member)
{
	const struct sim_workers *w = s->workers;

	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (i != worker->id && w->of[worker->id].members >> i & 1 && host_clusterd_is_responsive(&s->host[i]) &&
		    net_reaches(s, worker, &s->host[i]) && net_reaches(s, &s->host[i], worker))
			return true;
	return w->of[member->id].role_us <= w->of[worker->id].heard_us;
}

void worker_record_disconnect(struct sim *s, const struct sim_host *member, const struct sim_host *worker)
{
	const struct node *node = host_node(member);

	/* Only the member that it has followed until now has to tell the others. */
	if (host_node(worker) || !node || !node_is_caught_up(node) ||
	    s->now_us - s->workers->of[worker->id].heard_us > DEADLINE_MEMBER_SILENT_MS * 1000)
		return;
	s->workers->of[worker->id].closed_us = s->now_us;
	s->workers->of[worker->id].closed_at = member;
}

/* A worker that says "quorate" has all that was committed a lease ago, and its leader has run since. */
void check_lease(struct sim *s, const struct sim_host *h)
{
	struct clog_status st;

	if (!h->worker)
		return;
	node_clog_status(host_node(h), &st);
	if (host_apply_lag_us(s, h) > LEASE_US)
		sim_violation(s, "worker-lease", "%s has a lease, and lacks a command of %lu ms ago", h->name,
			      host_apply_lag_us(s, h) / 1000);
	if (st.leader && s->workers->of[st.leader].stepped_us &&
	    s->now_us > s->workers->of[st.leader].stepped_us + LEASE_US)
		sim_violation(s, "worker-lease", "%s has a lease, and its leader %s has not run for %lu ms", h->name,
			      s->host[st.leader].name, (s->now_us - s->workers->of[st.leader].stepped_us) / 1000);
}

void check_worker_goals(struct sim *s, const struct sim_host *h)
{
	const Gantry__Host *own = h->worker ? model_host(node_model(host_node(h)), h->name) : NULL;

	if (own && (own->state == HOST(LOST) || own->state == HOST(FENCING)))
		sim_violation(s, "worker-lease", "%s gives its agent goals while it is taken for lost", h->name);
}

static void check_lost(struct sim *s, const struct sim_host *h)
{
	const struct sim_workers *w = s->workers;
	const struct sim_host *member = w->of[h->id].closed_at;
	uint64_t closed_us = w->of[h->id].closed_us, heard_us = w->of[h->id].heard_us;
	uint64_t unproven_us = w->of[h->id].unproven_us;

	if (s->now_us - unproven_us > PROVEN_US + (w->stalled_us >= unproven_us ? STALLED_US : 0))
		sim_violation(s, "worker-lost", "%s is lost although its agent keeps its domains", h->name);
	if (heard_us + LISTED_US < w->epoch_us && w->of[h->id].online_us < w->epoch_us &&
	    s->now_us - w->epoch_us < AWAITED_US)
		sim_violation(s, "worker-lost", "%s is lost %lu ms after the epoch began", h->name,
			      (s->now_us - w->epoch_us) / 1000);
	if (member && heard_us <= closed_us && w->epoch_us < closed_us && s->now_us - closed_us < AWAITED_US &&
	    s->now_us - closed_us > LISTED_US && member->healthy_us && member->healthy_us < closed_us)
		sim_violation(s, "worker-lost", "%s is lost %lu ms after its clusterd has ended", h->name,
			      (s->now_us - closed_us) / 1000);
}

static void check_state_change(struct sim *s, const Gantry__CmdHostState *c, bool of_now)
{
	const struct sim_host *h = sim_host_by_name(s, c->name);
	uint64_t *dead_us = &s->workers->of[h->id].dead_us;

	if (c->state == HOST(LOST) && of_now)
		check_lost(s, h);
	/* A host that has just been demoted may still be in the leader's view. */
	if (c->state == HOST(ONLINE) && !s->o.roles && *dead_us && !h->powered && h->off_us < *dead_us)
		sim_violation(s, "worker-lost", "%s is online again, and has had no power since its death", h->name);
	if (c->state == HOST(ONLINE))
		s->workers->of[h->id].online_us = s->now_us;
	*dead_us = c->state == HOST(DEAD) ? s->now_us : 0;
}

void check_workers(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *cmd, bool of_now)
{
	const struct model model = {.state = (Gantry__ClusterModel *)m};

	if (cmd->body_case == GANTRY__COMMAND__BODY_EPOCH_START)
		s->workers->epoch_us = s->now_us;
	if (cmd->body_case == GANTRY__COMMAND__BODY_HOST_STATE && model_host(&model, cmd->host_state->name)->worker)
		check_state_change(s, cmd->host_state, of_now);
	if (cmd->body_case != GANTRY__COMMAND__BODY_HOST_ROLE && cmd->body_case != GANTRY__COMMAND__BODY_HOST_DEMOTE)
		return;
	/* The members write their corosync.conf. */
	for (size_t i = 0; i < m->n_hosts; i++)
		s->host[m->hosts[i]->node_id].out_of_ring = m->hosts[i]->worker;
	group_changed(s, sim_random(sim_rng(s, RNG_RING, 0), 500000));
}
