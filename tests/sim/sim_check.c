/* The checkers of the log: what was applied anywhere is the truth, and everybody else must say the same.
 * docs/internals/simulation.md has the list of the invariants and what each one proves. */
#include "lib/cluster/migration.h"
#include "lib/pb/secret_mask.h"
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "lib/cluster/feature_level.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/explain.h"
#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define TABLE_BITS 16
#define LOST UINT64_MAX /* the index of a command that a recovery lost */

/* What stands at an index, by whoever applied it first. */
struct truth {
	uint64_t chain, epoch, request, at_us;
};

struct sim_attempt {
	uint64_t task_id, id;
};

/* Requests of clients that were carried out: open addressing, 0 is free. */
struct done {
	uint64_t request, index;
};

#define LEFT_US 20000000
#define WHOLE_EVERY 50 /* commands; and half as many as there are domains: it is a look at each */

struct sim_checks {
	struct truth *truth;
	size_t n_truth;
	uint64_t last, acknowledged;
	bool recovering; /* a person lets the rest go on: its log may part from the truth, once */
	struct {
		uint64_t applied, chain;
	} host[SIM_HOSTS_MAX + 1];
	struct done *done;
	size_t n_done, cap_done;
	struct sim_attempt *migrations; /* tasks that are neither committed nor ended */
	size_t n_migrations;
	struct sim_attempt *memories; /* tasks that are committed, and whose source still has memory */
	size_t n_memories;
	uint64_t left_us; /* since when work on a volume has been left with a dead host, though another could do it; 0:
			     none is */
};

static uint64_t hash_add(uint64_t h, uint64_t v)
{
	h = (h ^ v) * 0x9E3779B97F4A7C15ull;
	return h ^ h >> 29;
}

static uint64_t hash_add_bytes(uint64_t h, const void *data, size_t len)
{
	const uint8_t *p = data;
	uint64_t chunk;

	for (; len >= sizeof(chunk); p += sizeof(chunk), len -= sizeof(chunk)) {
		memcpy(&chunk, p, sizeof(chunk));
		h = hash_add(h, chunk);
	}
	for (chunk = len; len; len--)
		chunk = chunk << 8 | *p++;
	return hash_add(h, chunk);
}

/* Never 0. */
static uint64_t request_key(const char *client, uint64_t seq)
{
	return hash_add(hash_add_bytes(1, client, strlen(client)), seq) | 1;
}

void checks_new(struct sim *s)
{
	s->checks = mem_alloc(sizeof(*s->checks));
}

void checks_free(struct sim *s)
{
	free(s->checks->truth);
	free(s->checks->done);
	free(s->checks->migrations);
	free(s->checks->memories);
	free(s->checks);
}

void checks_recovering(struct sim *s)
{
	if (!s->recovered_at)
		s->checks->recovering = true;
}

/* What stood from here on is lost, as the person was told. A client may ask for it again. */
static void truncate_history(struct sim *s, const Gantry__ClusterModel *m, uint64_t index)
{
	struct sim_checks *c = s->checks;

	sim_trace(s, "the log goes on from %lu; %lu commands are lost", index, c->last + 1 - index);
	c->recovering = false;
	s->recovered_at = index;
	c->last = index - 1;
	if (c->acknowledged > c->last)
		c->acknowledged = c->last;
	for (size_t i = 0; i < c->cap_done; i++)
		if (c->done[i].request && c->done[i].index >= index)
			c->done[i].index = LOST;
	c->n_migrations = c->n_memories = 0;
	/* A migration between two that are left goes on. */
	c->migrations = mem_realloc(c->migrations, (m->n_tasks + 1) * sizeof(*c->migrations));
	for (size_t i = 0; i < m->n_tasks; i++)
		if (m->tasks[i]->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE && !m->tasks[i]->committed &&
		    m->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			c->migrations[c->n_migrations++] =
				(struct sim_attempt){m->tasks[i]->id, migration_attempt_id(m->tasks[i])};
	check_domains_forget(s, index);
}

void check_member_began(struct sim *s, struct sim_host *h)
{
	const Gantry__ClusterModel *m = node_model(host_node(h))->state;
	struct sim_checks *c = s->checks;

	if (h->given_up)
		return;
	c->host[h->id].applied = m->applied_index;
	c->host[h->id].chain = 0;
	if (!m->applied_index)
		return;
	if (m->applied_index > c->last)
		sim_violation(s, "agreement", "%s begins with a snapshot of command %lu, which nobody has applied",
			      h->name, m->applied_index);
	else
		c->host[h->id].chain = c->truth[m->applied_index].chain;
}

/* ---- once ------------------------------------------------------------------------ */

static struct done *applied_table_slot(struct sim_checks *c, uint64_t request)
{
	size_t i = request >> 7 & (c->cap_done - 1);

	while (c->done[i].request && c->done[i].request != request)
		i = (i + 1) & (c->cap_done - 1);
	return &c->done[i];
}

static void applied_table_grow(struct sim_checks *c)
{
	struct done *old = c->done;
	size_t cap = c->cap_done;

	if (c->n_done * 2 < c->cap_done)
		return;
	c->cap_done = cap ? 2 * cap : 1u << TABLE_BITS;
	c->done = mem_alloc(c->cap_done * sizeof(*c->done));
	for (size_t i = 0; i < cap; i++)
		if (old[i].request)
			*applied_table_slot(c, old[i].request) = old[i];
	free(old);
}

static void check_applied_once(struct sim *s, const Gantry__Command *cmd, uint64_t request, uint64_t index,
			       const Gantry__CommandResult *result)
{
	struct done *d;

	/* A repeated request gives the first answer again. */
	if (result->log_index != index)
		return;
	applied_table_grow(s->checks);
	d = applied_table_slot(s->checks, request);
	if (d->request && d->index != LOST)
		sim_violation(s, "exactly-once", "request %lu of %s was carried out at %lu and again at %lu", cmd->seq,
			      cmd->client, d->index, index);
	s->checks->n_done += !d->request;
	*d = (struct done){request, index};
}

/* ---- what is told apart from the log's own words ---------------------------------------- */

/* The fate of migrations out of the state after a command. */
static void check_migration_outcomes(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *cmd,
				     const Gantry__CommandResult *result)
{
	const struct model model = {.state = (Gantry__ClusterModel *)m};
	struct sim_checks *c = s->checks;

	if (cmd->body_case == GANTRY__COMMAND__BODY_MIGRATE_START && result->log_index == m->applied_index) {
		c->migrations = mem_realloc(c->migrations, (c->n_migrations + 1) * sizeof(*c->migrations));
		c->migrations[c->n_migrations++] = (struct sim_attempt){result->task_id, result->task_id};
		s->r->migrations++;
	}
	for (size_t i = 0; i < c->n_migrations;) {
		const Gantry__Task *task = model_task(&model, c->migrations[i].task_id);

		if (task && migration_attempt_id(task) != c->migrations[i].id) {
			check_aborted(s, c->migrations[i].id, task->domain_uuid, task->generation);
			c->migrations[i].id = migration_attempt_id(task);
		}
		if (task && task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING && !task->committed) {
			i++;
			continue;
		}
		if (task && task->committed && task->post_copy) {
			c->memories = mem_realloc(c->memories, (c->n_memories + 1) * sizeof(*c->memories));
			c->memories[c->n_memories++] = c->migrations[i];
			s->r->post_copies++;
		}
		if (task && task->committed)
			check_committed(s, c->migrations[i].id, task->domain_uuid, task->generation);
		else if (task)
			check_aborted(s, c->migrations[i].id, task->domain_uuid, task->generation);
		c->migrations[i] = c->migrations[--c->n_migrations];
	}
	for (size_t i = 0; i < c->n_memories;) {
		const Gantry__Task *task = model_task(&model, c->memories[i].task_id);

		if (task && task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING) {
			i++;
			continue;
		}
		check_post_copy_ended(s, c->memories[i].id, task && task->state == GANTRY__TASK_STATE__TASK_STATE_DONE);
		c->memories[i] = c->memories[--c->n_memories];
	}
}

/* A drain tries each host twice. */
static void check_drain(struct sim *s, const struct model *m, const Gantry__Task *task)
{
	const Gantry__Host *source = model_host(m, task->source);
	unsigned failed = 0;

	for (size_t i = 0; source && source->drain && i < m->state->n_tasks; i++) {
		const Gantry__Task *old = m->state->tasks[i];

		failed += old->id >= source->drain->first_task_id && old->kind == task->kind &&
			  old->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING &&
			  old->state != GANTRY__TASK_STATE__TASK_STATE_DONE &&
			  strcmp(old->domain_uuid, task->domain_uuid) == 0 &&
			  strcmp(old->destination, task->destination) == 0;
	}
	if (failed >= 2)
		sim_violation(s, "drain", "%s is moved to %s although that has failed %u times", task->domain_name,
			      task->destination, failed);
}

/* No one here forces anything onto a host that is cordoned, drained or maintained. */
static void check_cordon(struct sim *s, const struct model *m, const char *what, const char *host)
{
	const Gantry__Host *h = model_host(m, host);

	if (h && h->mode != GANTRY__HOST_MODE__HOST_MODE_ACTIVE)
		sim_violation(s, "placement", "%s goes to %s, which is cordoned (mode %d)", what, host, h->mode);
}

static bool is_left(const struct model *m)
{
	bool able = false;

	for (size_t i = 0; i < m->state->n_hosts; i++)
		able |= m->state->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE &&
			m->state->hosts[i]->agent_connected && !m->state->hosts[i]->n_lost_pools;
	for (size_t i = 0; able && i < m->state->n_volumes; i++) {
		const Gantry__Volume *v = m->state->volumes[i];
		const Gantry__Host *h;

		if (v->state != GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING &&
		    v->state != GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING)
			continue;
		h = model_host(m, v->host);
		if (!h || h->state == GANTRY__HOST_STATE__HOST_STATE_DEAD)
			return true;
	}
	return false;
}

/* Any host can make and delete the volumes of a shared pool. */
static void check_volumes(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *cmd, bool of_now)
{
	struct sim_checks *c = s->checks;
	const struct model model = {.state = (Gantry__ClusterModel *)m};

	if (!is_left(&model))
		c->left_us = 0;
	else if (!c->left_us || cmd->body_case == GANTRY__COMMAND__BODY_EPOCH_START)
		c->left_us = s->now_us;
	else if (of_now && s->now_us - c->left_us > LEFT_US)
		sim_violation(s, "liveness", "a volume has been in the hands of a dead host for %lu s",
			      (s->now_us - c->left_us) / 1000000);
}

/* A move that nobody asked for. By the clock of the leader, which is all that it has. */
static void check_balance(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *cmd)
{
	uint32_t rest_s = (uint32_t)SETTING(m, BALANCE_REST);

	s->r->balanced++;
	for (size_t i = 0; i < m->n_tasks; i++) {
		const Gantry__Task *task = m->tasks[i];

		if (task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE && task->ended_ms &&
		    strcmp(task->domain_uuid, cmd->migrate_start->domain) == 0 &&
		    cmd->time_ms < task->ended_ms + rest_s * UINT64_C(1000))
			sim_violation(s, "balance", "the leader moves %s by itself, and task %lu has just ended",
				      task->domain_name, task->id);
	}
}

/* What the state itself must never say. */
static void check_model(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *cmd,
			const Gantry__CommandResult *result, bool of_now, uint64_t age_us)
{
	const struct model model = {.state = (Gantry__ClusterModel *)m};
	const Gantry__Task *task;

	if (result->status != GANTRY__STATUS__STATUS_OK || result->log_index != m->applied_index)
		return;
	switch (cmd->body_case) {
	case GANTRY__COMMAND__BODY_HOST_STATE:
	case GANTRY__COMMAND__BODY_FENCE_CONFIRM:
		for (size_t i = 0; i < m->n_domains; i++) {
			const Gantry__Host *owner =
				*m->domains[i]->host ? model_host(&model, m->domains[i]->host) : NULL;

			if (*m->domains[i]->host && (!owner || owner->state == GANTRY__HOST_STATE__HOST_STATE_DEAD))
				sim_violation(s, "liveness", "%s is left with %s, which is dead",
					      m->domains[i]->spec->name, m->domains[i]->host);
		}
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_PLACE:
		if (of_now)
			check_placed(s, sim_host_by_name(s, cmd->domain_place->host), cmd->domain_place, age_us);
		check_cordon(s, &model, cmd->domain_place->uuid, cmd->domain_place->host);
		break;
	case GANTRY__COMMAND__BODY_HOST_MODE:
		if (cmd->host_mode->mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP)
			check_host_standby(s, m, cmd->host_mode->host);
		break;
	case GANTRY__COMMAND__BODY_MIGRATE_START:
		task = model_task(&model, result->task_id);
		if (task)
			check_cordon(s, &model, task->domain_name, task->destination);
		if (task)
			check_migration_health(s, m, task, cmd->time_ms);
		if (cmd->migrate_start->balance)
			check_balance(s, m, cmd);
		if (task && task->drain)
			check_drain(s, &model, task);
		break;
	case GANTRY__COMMAND__BODY_MIGRATE_ABORT:
		task = model_task(&model, cmd->migrate_abort->task_id);
		if (task && task->committed)
			sim_violation(s, "migration-lost", "task %lu is aborted after its COMMIT", task->id);
		break;
	case GANTRY__COMMAND__BODY_MIGRATE_COMMIT:
		task = model_task(&model, cmd->migrate_commit->task_id);
		if (task && model_host(&model, task->destination)->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			sim_violation(s, "migration-lost",
				      "task %lu gives %s to %s, which is lost, although the source has it", task->id,
				      task->domain_name, task->destination);
		break;
	default:
		break;
	}
}

/* cmd: what it may have changed; NULL: all there is. */
static void check_state(struct sim *s, const struct model *m, const Gantry__Command *cmd)
{
	struct buf faults = {0};

	if (cmd ? model_check_changed_invariants(m, cmd, &faults) : model_check_invariants(m, &faults))
		sim_violation(s, "state", "%.400s", buf_str(&faults));
	buf_free(&faults);
}

/* A command that nobody has applied before. */
static uint64_t check_new_command(struct sim *s, struct sim_host *h, const struct node_action *a)
{
	const Gantry__CommandResult *result = a->u.applied.result;
	Gantry__Command *cmd = gantry__command__unpack(NULL, a->u.applied.len, a->u.applied.command);
	struct clog_status st;
	uint64_t request = 0;

	if (!cmd)
		return 0;
	trace_command(s, cmd, result);
	if (cmd->client[0]) {
		request = request_key(cmd->client, cmd->seq);
		check_applied_once(s, cmd, request, a->u.applied.index, result);
	}
	if (result->status == GANTRY__STATUS__STATUS_OK)
		check_migration_outcomes(s, node_model(host_node(h))->state, cmd, result);
	/* What was on its way when a quorum was lost is committed with the next epoch, however much later. */
	node_clog_status(host_node(h), &st);
	check_model(s, node_model(host_node(h))->state, cmd, result, a->u.applied.epoch == st.epoch,
		    sim_command_age_us(s, h, cmd));
	if (!result->status && result->log_index == a->u.applied.index)
		harm_note_command(s, node_model(host_node(h)), cmd);
	if (!result->status)
		check_workers(s, node_model(host_node(h))->state, cmd, a->u.applied.epoch == st.epoch);
	check_rules(s, h, node_model(host_node(h))->state, result->status ? NULL : cmd);
	replicas_check_committed(s, node_model(host_node(h))->state, result->status ? NULL : cmd);
	async_replicas_check_committed(s, node_model(host_node(h))->state, result->status ? NULL : cmd);
	check_state(s, node_model(host_node(h)), a->u.applied.index % (WHOLE_EVERY + s->o.domains / 2) ? cmd : NULL);
	check_volumes(s, node_model(host_node(h))->state, cmd, a->u.applied.epoch == st.epoch);
	if (cmd->body_case == GANTRY__COMMAND__BODY_HOST_STATE &&
	    cmd->host_state->state == GANTRY__HOST_STATE__HOST_STATE_DEAD && !result->status) {
		s->r->failovers++;
		check_declared_dead(s, sim_host_by_name(s, cmd->host_state->name), cmd->host_state->confirmation);
	}
	if (cmd->body_case == GANTRY__COMMAND__BODY_HA_ARM && !cmd->ha_arm->armed && !result->status)
		s->disarmed_us = s->now_us;
	if (cmd->body_case == GANTRY__COMMAND__BODY_EPOCH_START) {
		s->r->epochs++;
		s->r->halves += cmd->epoch_start->n_voters > 0;
	}
	gantry__command__free_unpacked(cmd, NULL);
	return request;
}

/* What a command has changed, the agent must be told, though clusterd does not derive all goals after each. At most
 * one host is looked at after each command, in large clusters after some: what is forgotten stays so for longer. */
void check_goals(struct sim *s, const struct sim_host *h)
{
	uint64_t index = node_model(host_node(h))->state->applied_index,
		 turns = s->o.hosts > 4 ? s->o.hosts * s->o.hosts / 4 : 4;

	if (index % turns == h->id % turns && !node_agent_goals_are_current(host_node(h)))
		sim_violation(s, "goals", "%s: the agent has other goals than the model gives as of command %lu",
			      h->name, index);
	if (index % (1 + s->o.domains / 4) == 0 && !node_manager_cache_is_valid(host_node(h)))
		sim_violation(s, "state", "%s: the manager has other hosts or domains than the model as of command %lu",
			      h->name, index);
	/* It may get a vote now. With the mark it could not use the vote after a power failure. */
	if (!h->worker && node_is_caught_up(host_node(h)) && disk_is_log_incomplete(host_disk(h)))
		sim_violation(s, "lost-log", "%s is synced, but its disk says that its log is lost", h->name);
}

/* ---- agreement ------------------------------------------------------------------------------ */

static void on_snapshot_installed(struct sim *s, struct sim_host *h, uint64_t index)
{
	struct sim_checks *c = s->checks;

	s->r->snapshots++;
	if (index < c->host[h->id].applied && !(h->worker && s->recovered_at))
		sim_violation(s, "agreement", "%s goes back from %lu to a snapshot of %lu", h->name,
			      c->host[h->id].applied, index);
	if (index > c->last)
		sim_violation(s, "agreement", "%s takes over a snapshot of %lu, which nobody has applied", h->name,
			      index);
	else
		c->host[h->id].chain = c->truth[index].chain;
	c->host[h->id].applied = index;
}

/* Leaves out the secrets, because workers get masks of them. */
static uint64_t hash_add_command(const struct sim *s, uint64_t hash, const uint8_t *command, size_t len)
{
	Gantry__Command *c = s->o.workers || s->o.roles ? gantry__command__unpack(NULL, len, command) : NULL;
	struct buf packed = {0};

	if (!c)
		return hash_add_bytes(hash, command, len);
	secret_mask_pack(NULL, c, &packed);
	hash = hash_add_bytes(hash, packed.data, packed.len);
	buf_free(&packed);
	gantry__command__free_unpacked(c, NULL);
	return hash;
}

void check_applied(struct sim *s, struct sim_host *h, const struct node_action *a)
{
	struct sim_checks *c = s->checks;
	uint64_t index = a->u.applied.index, chain = c->host[h->id].chain;

	/* Its log is of the past; that nothing follows from it, sim_disaster.c and the checkers of domains see. */
	if (h->given_up)
		return;
	if (a->u.applied.installed) {
		on_snapshot_installed(s, h, index);
		return;
	}
	if (index != c->host[h->id].applied + 1)
		sim_violation(s, "order", "%s applies %lu after %lu", h->name, index, c->host[h->id].applied);
	chain = hash_add(chain, a->u.applied.epoch);
	chain = hash_add_command(s, chain, a->u.applied.command, a->u.applied.len);
	chain = hash_add(chain, (uint64_t)a->u.applied.result->status << 40 ^ a->u.applied.result->task_id ^
					a->u.applied.result->log_index << 8);
	c->host[h->id].applied = index;
	c->host[h->id].chain = chain;
	if (index >= c->n_truth) {
		c->truth = mem_realloc(c->truth, (index + 4096) * sizeof(*c->truth));
		memset(c->truth + c->n_truth, 0, (index + 4096 - c->n_truth) * sizeof(*c->truth));
		c->n_truth = index + 4096;
	}
	if (c->recovering && index <= c->last && c->truth[index].chain != chain)
		truncate_history(s, node_model(host_node(h))->state, index);
	if (index > c->last) {
		s->log_end = c->last = index;
		c->truth[index] = (struct truth){.chain = chain, .epoch = a->u.applied.epoch, .at_us = s->now_us};
		c->truth[index].request = check_new_command(s, h, a);
		s->r->commands++;
		sim_hash(s, chain);
	} else if (c->truth[index].chain != chain) {
		sim_violation(s, "agreement",
			      "%s applies another command at %lu than a host before it, or with another result",
			      h->name, index);
	}
	/* By whoever was first: the others have the same state, or are found out. */
	model_mark_invariants_checked(node_model(host_node(h)));
}

uint64_t host_apply_lag_us(const struct sim *s, const struct sim_host *h)
{
	const struct sim_checks *c = s->checks;
	uint64_t next = c->host[h->id].applied + 1;

	return next <= c->last ? s->now_us - c->truth[next].at_us : 0;
}

void check_acknowledged(struct sim *s, const char *client, uint64_t seq, uint64_t log_index)
{
	struct sim_checks *c = s->checks;

	s->r->acknowledged++;
	if (log_index > c->last || c->truth[log_index].request != request_key(client, seq))
		sim_violation(s, "durability",
			      "request %lu of %s was acknowledged as command %lu, which is another one", seq, client,
			      log_index);
	if (log_index > c->acknowledged)
		c->acknowledged = log_index;
}

/* ---- the end ------------------------------------------------------------------------------------ */

/* A start that has lost its host goes on as a failover does, and may find no capacity: every host that is left is
 * cordoned, say. So does the backup of a stopped domain. Whether there is none, check_domains_settled() sees. */
static bool waits_for_capacity(const Gantry__ClusterModel *m, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain(&(struct model){.state = (Gantry__ClusterModel *)m}, task->domain_name);
	bool needs_host = task->kind == GANTRY__TASK_KIND__TASK_KIND_START ||
			  task->kind == GANTRY__TASK_KIND__TASK_KIND_RESTORE ||
			  task->kind == GANTRY__TASK_KIND__TASK_KIND_BACKUP;

	return task->kind == GANTRY__TASK_KIND__TASK_KIND_FAILOVER ||
	       (needs_host && d && d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING);
}

/* Clones that start wait as any domain does. */
static bool waits_for_clones(const Gantry__ClusterModel *m, const Gantry__Task *task)
{
	for (size_t i = 0; i < m->n_tasks; i++)
		if (m->tasks[i]->part_of == task->id && m->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING &&
		    waits_for_capacity(m, m->tasks[i]))
			return true;
	return false;
}

/* A live restore whose guest has shut down or crashed continues with the domain's next start. */
static bool waits_for_start(const Gantry__ClusterModel *m, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain(&(struct model){.state = (Gantry__ClusterModel *)m}, task->domain_name);

	for (size_t i = 0; d && i < m->n_volumes; i++)
		if (m->volumes[i]->fill_task == task->id &&
		    m->volumes[i]->state == GANTRY__VOLUME_STATE__VOLUME_STATE_READY)
			return d->generation > 0 && (d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED ||
						     d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED);
	return false;
}

/* Returns NULL if no host is current. */
static const struct model *current_model(const struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const struct node *n = s->host[i].given_up ? NULL : host_node(&s->host[i]);

		if (n && node_is_caught_up(n))
			return node_model(n);
	}
	return NULL;
}

uint64_t check_roll_progress(const struct sim *s)
{
	const struct model *m = current_model(s);
	const Gantry__Roll *roll = m ? m->state->roll : NULL;

	if (roll && !roll->paused && roll->step < GANTRY__ROLL_STEP__ROLL_STEP_DONE)
		return 1 + roll->at * GANTRY__ROLL_STEP__ROLL_STEP_DONE + roll->step;
	return 0;
}

/* A drain that may stop no guest stays with those that have nowhere to go. */
static bool has_only_unmovable_domains(const struct sim *s, const Gantry__Host *h)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *plan = NULL;

	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN;
	request.name = h->name;
	const bool stays =
		explain_placement_query(current_model(s), &(struct explain_by){0}, &request, &plan, NULL) == 0 &&
		plan->n_blocked && !plan->n_steps;

	gantry__ctl_planned__free_unpacked(plan, NULL);
	return stays;
}

size_t count_drain_work_left(const struct sim *s)
{
	const struct model *m = current_model(s);
	size_t left = 0;

	for (size_t i = 0; m && i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (h->mode != GANTRY__HOST_MODE__HOST_MODE_DRAINING)
			continue;
		left++;
		for (size_t k = 0; k < m->state->n_domains; k++)
			left += strcmp(m->state->domains[k]->host, h->name) == 0;
	}
	return left;
}

size_t count_running_migrations(const struct sim *s)
{
	const struct model *m = current_model(s);
	size_t n = 0;

	for (size_t i = 0; m && i < m->state->n_tasks; i++)
		n += m->state->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING &&
		     m->state->tasks[i]->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	return n;
}

bool is_balancing_under_way(const struct sim *s)
{
	const struct model *m = current_model(s);

	for (size_t i = 0; m && i < m->state->n_tasks; i++)
		if (m->state->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING &&
		    *m->state->tasks[i]->balance_reason)
			return true;
	return false;
}

/* Nobody begins one, or lets one go on, after the last fault. */
static void check_roll(struct sim *s, const Gantry__ClusterModel *m)
{
	const Gantry__Roll *roll = m->roll;

	if (roll && !roll->paused && roll->step < GANTRY__ROLL_STEP__ROLL_STEP_DONE)
		sim_violation(s, "liveness", "the roll hangs at %s in step %d", roll->hosts[roll->at], roll->step);
}

static void check_hosts(struct sim *s, const Gantry__ClusterModel *m)
{
	size_t voters = 0;

	for (size_t i = 0; i < m->n_hosts; i++) {
		const Gantry__Host *h = m->hosts[i];

		if (h->given_up)
			continue;
		voters += !h->worker;
		if (h->demoting || (bool)h->worker != sim_host_by_name(s, h->name)->worker)
			sim_violation(s, "liveness", "%s has not changed its role long after the last fault", h->name);
		if (h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE || !h->agent_connected)
			sim_violation(s, "liveness", "%s is not back long after the last fault: %s", h->name,
				      h->state_reason);
		if (h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING && !has_only_unmovable_domains(s, h))
			sim_violation(s, "liveness", "%s is still being drained long after the last fault", h->name);
	}
	if (m->n_voters != voters)
		sim_violation(s, "liveness", "%zu of %zu hosts vote long after the last fault", m->n_voters, voters);
	for (size_t i = 0; i < m->n_tasks; i++)
		if (m->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING &&
		    !waits_for_capacity(m, m->tasks[i]) && !waits_for_clones(m, m->tasks[i]) &&
		    !waits_for_start(m, m->tasks[i]))
			sim_violation(s, "liveness", "task %lu (kind %d, %s) hangs", m->tasks[i]->id, m->tasks[i]->kind,
				      m->tasks[i]->domain_name);
}

/* A worker has masks, and does not know why a command with a secret was refused. */
static void pack_state_as_on_worker(const struct node *n, struct buf *out)
{
	Gantry__ClusterModel *state = pb_clone(node_model(n)->state);

	for (size_t i = 0; i < state->n_requests; i++)
		if (state->requests[i]->result->status != GANTRY__STATUS__STATUS_OK)
			pb_set_string(&state->requests[i]->result->text, NULL);
	if (node_is_worker(n))
		pb_pack(state, out);
	else
		secret_mask_pack(&state->mask_key, state, out);
	gantry__cluster_model__free_unpacked(state, NULL);
}

void check_converged(struct sim *s)
{
	struct sim_checks *c = s->checks;
	const Gantry__ClusterModel *first = NULL;
	struct buf one = {0}, other = {0};

	for (unsigned i = 1; i <= s->o.hosts && !s->r->violation[0]; i++) {
		struct sim_host *h = &s->host[i];
		struct buf text = {0};

		if (h->given_up) {
			/* One that lost its log remembers no cluster. */
			if (host_node(h) && !node_is_stopped(host_node(h)) && !disk_is_log_incomplete(host_disk(h)))
				sim_violation(s, "given-up", "%s was given up, and does not know it", h->name);
			continue;
		}
		if (!host_node(h) || !node_is_caught_up(host_node(h))) {
			if (host_node(h))
				node_state_text(host_node(h), &text);
			sim_violation(s, "liveness", "%s is not synced long after the last fault: %s", h->name,
				      host_node(h) ? buf_str(&text) : "its clusterd does not run");
		}
		buf_free(&text);
		if (s->r->violation[0])
			break;
		if (c->host[i].applied != c->last)
			sim_violation(s, "agreement", "%s ends at %lu, the log at %lu", h->name, c->host[i].applied,
				      c->last);
		if (!first) {
			first = node_model(host_node(h))->state;
			check_state(s, node_model(host_node(h)), NULL);
			pack_state_as_on_worker(host_node(h), &one);
			continue;
		}
		other.len = 0;
		pack_state_as_on_worker(host_node(h), &other);
		if (one.len != other.len || memcmp(one.data, other.data, one.len) != 0)
			sim_violation(s, "agreement", "%s and %s end with different states", s->host[1].name, h->name);
	}
	buf_free(&one);
	buf_free(&other);
	if (!s->r->violation[0] && c->last < c->acknowledged)
		sim_violation(s, "durability", "command %lu was acknowledged, the log ends at %lu", c->acknowledged,
			      c->last);
	if (!s->r->violation[0])
		check_roll(s, first);
	if (!s->r->violation[0])
		check_hosts(s, first);
	if (!s->r->violation[0])
		check_domains_settled(s, first);
	if (!s->r->violation[0])
		replicas_check_converged(s, first);
	if (!s->r->violation[0])
		async_replicas_check_converged(s, first);
}
