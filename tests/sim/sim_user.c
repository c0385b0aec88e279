/* Users and operators: each asks for one thing at a time, of any host, and asks again elsewhere with the same request
 * id when the answer is lost. The first of them makes the cluster. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/cluster/settings.h"
#include "lib/pb/pb.h"

#define POOL "vms"
#define SET_UP_US 600000000ull
#define ABREAST 64 /* commands under way during the set-up */
#define TRIES 12   /* of one wish; then its outcome stays unknown */
#define SPARES 6   /* volumes that come and go */

#define GOAL(x) GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x

struct user {
	struct sim *s;
	char client[16];
	uint64_t seq;
	unsigned tries;
	Gantry__Command *command; /* the wish, until it is answered */
	struct sim_host *at;	  /* who was asked; NULL: nobody now */
	unsigned turn;
	struct sim_rng rng, timing; /* for the command of this turn; for pauses and the host to ask */
};

struct sim_users {
	struct user *list;
	size_t n;
	bool stopped;
	unsigned next_domain, next_note;
	/* the set-up */
	size_t under_way, failed;
	char why[300];
};

/* ---- asking ----------------------------------------------------------------------- */

static void choose_next_command(struct sim *s, struct sim_host *none, uint64_t which, void *p);
static void submit_request(struct sim *s, struct user *u);

static void schedule_user(struct user *u, sim_fn fn, uint64_t min_ms, uint64_t max_ms)
{
	sim_schedule(u->s, sim_random_between(&u->timing, min_ms * 1000, max_ms * 1000), NULL, LIFE_POWER, fn,
		     (uint64_t)(u - u->s->users->list), NULL, NULL);
}

static void finish_request(struct user *u)
{
	if (u->command)
		gantry__command__free_unpacked(u->command, NULL);
	u->command = NULL;
	u->at = NULL;
	u->tries = 0;
}

static void on_retry(struct sim *s, struct sim_host *none, uint64_t which, void *p)
{
	struct user *u = &s->users->list[which];

	if (u->command && !u->at)
		submit_request(s, u);
}

static void retry_request(struct sim *s, struct user *u)
{
	u->at = NULL;
	if (++u->tries > TRIES) {
		finish_request(u);
		schedule_user(u, choose_next_command, 1000, 2000);
		return;
	}
	s->r->retries++;
	schedule_user(u, on_retry, 100, 3100);
}

static void on_reply(void *data, const Gantry__CommandResult *result)
{
	struct user *u = data;
	struct sim *s = u->s;

	if (!u->command || !u->at)
		return;
	sim_trace(s, "%s is answered by %s: %d %s", u->client, u->at->name, result->status, result->text);
	switch (result->status) {
	case GANTRY__STATUS__STATUS_OK:
		check_acknowledged(s, u->client, u->seq, result->log_index);
		if (node_model(host_node(u->at))->state->applied_index < result->log_index)
			sim_violation(s, "order", "%s answers a command that it has not applied", u->at->name);
		break;
	case GANTRY__STATUS__STATUS_RETRY:
	case GANTRY__STATUS__STATUS_NO_QUORUM:
	case GANTRY__STATUS__STATUS_UNAVAILABLE:
		/* A refusal by the model is an answer; one without a place in the log may have been done or not. */
		if (!result->log_index) {
			retry_request(s, u);
			return;
		}
		break;
	default:
		break;
	}
	finish_request(u);
	schedule_user(u, choose_next_command, 500, 4500);
}

static struct sim_host *random_host(struct sim *s, struct user *u)
{
	for (unsigned i = 0; i < 4; i++) {
		struct sim_host *h = worker_forward_request(s, &s->host[1 + sim_random(&u->timing, s->o.hosts)]);

		if (h)
			return h;
	}
	return NULL;
}

/* Without a quorum the operator's word is also that no other host ran longer than the one where he says it
 * (docs/internals/log.md). */
static bool may_confirm_fence(const struct sim *s, const struct sim_host *h)
{
	for (unsigned i = 1; i <= s->o.hosts; i++)
		if (disk_is_ahead(host_disk(&s->host[i]), host_disk(h)))
			return false;
	return true;
}

static void submit_request(struct sim *s, struct user *u)
{
	struct node_event e = {.type = NODE_EVENT_PROPOSE};
	struct sim_host *h = random_host(s, u);

	if (!h || (u->command->body_case == GANTRY__COMMAND__BODY_FENCE_CONFIRM && !node_is_caught_up(host_node(h)) &&
		   !may_confirm_fence(s, h))) {
		retry_request(s, u);
		return;
	}
	u->at = h;
	e.now_ms = sim_clock_ms(s, h);
	e.wall_ms = sim_wall_ms(s, h);
	e.u.propose.command = u->command;
	e.u.propose.patient = true;
	e.u.propose.cb = on_reply;
	e.u.propose.data = u;
	node_step(host_node(h), &e);
}

void users_host_gone(struct sim *s, struct sim_host *h)
{
	for (size_t i = 0; i < s->users->n; i++)
		if (s->users->list[i].at == h)
			retry_request(s, &s->users->list[i]);
	bursts_end(s, h);
}

/* ---- wishes ----------------------------------------------------------------------------- */

/* c may be NULL. */
static Gantry__Command *set_request_id(struct user *u, Gantry__Command *c)
{
	if (!c)
		return NULL;
	pb_set_string(&c->client, u->client);
	c->seq = ++u->seq;
	return c;
}

static Gantry__Command *new_command(struct user *u, Gantry__Command__BodyCase body)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = body;
	return set_request_id(u, c);
}

static Gantry__Command *make_note_command(struct sim *s, struct user *u)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_EVENT_RECORD);
	char text[64];

	c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
	snprintf(text, sizeof(text), "note %u", ++s->users->next_note);
	pb_set_string(&c->event_record->subject, "cluster");
	pb_set_string(&c->event_record->kind, "user-note");
	pb_set_string(&c->event_record->text, text);
	return c;
}

static Gantry__Command *new_volume(struct user *u, const char *pool, const char *kind, unsigned no, const char *host,
				   const char *of)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_VOLUME_CREATE);
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	c->volume_create = PB_NEW(Gantry__CmdVolumeCreate, gantry__cmd_volume_create__init);
	c->volume_create->volume = v;
	pb_set_string(&v->pool, pool);
	v->name = str_printf("%s%u", kind, no);
	pb_set_string(&v->host, host);
	pb_set_string(&v->copy_of, of);
	v->size_bytes = 1u << 30;
	return c;
}

/* A new one of any host, perhaps a copy, or one of these less. */
static Gantry__Command *random_volume_command(struct sim *s, struct user *u, const Gantry__ClusterModel *m)
{
	const Gantry__Volume *old = NULL;
	size_t n = 0;

	for (size_t i = 0; i < m->n_volumes; i++)
		if (strncmp(m->volumes[i]->name, "spare", 5) == 0 && sim_random(&u->rng, ++n) == 0)
			old = m->volumes[i];
	if (!old || (n < SPARES && sim_chance(&u->rng, 0.5)))
		return new_volume(u, POOL, "spare", ++s->users->next_note,
				  s->host[1 + sim_random(&u->rng, s->o.hosts)].name,
				  !old || u->seq % 3 ? NULL : old->name);
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_VOLUME_DELETE);
	c->volume_delete = PB_NEW(Gantry__CmdVolumeDelete, gantry__cmd_volume_delete__init);
	pb_set_string(&c->volume_delete->pool, old->pool);
	pb_set_string(&c->volume_delete->name, old->name);
	return c;
}

static Gantry__Command *make_goal_command(struct user *u, const Gantry__Domain *d, Gantry__DomainGoalState goal,
					  const char *how)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_DOMAIN_GOAL);

	c->domain_goal = PB_NEW(Gantry__CmdDomainGoal, gantry__cmd_domain_goal__init);
	pb_set_string(&c->domain_goal->domain, d->spec->name);
	c->domain_goal->goal = goal;
	pb_set_string(&c->domain_goal->how, how);
	return c;
}

static Gantry__Command *make_start_command(struct user *u, const Gantry__Domain *d)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_DOMAIN_START);

	c->domain_start = PB_NEW(Gantry__CmdDomainStart, gantry__cmd_domain_start__init);
	pb_set_string(&c->domain_start->domain, d->spec->name);
	return c;
}

static Gantry__Command *make_migrate_command(struct sim *s, struct user *u, const Gantry__Domain *d)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_MIGRATE_START);
	uint64_t token[4];

	c->migrate_start = PB_NEW(Gantry__CmdMigrateStart, gantry__cmd_migrate_start__init);
	for (size_t i = 0; i < 4; i++)
		token[i] = sim_random(&u->rng, UINT64_MAX);
	pb_set_string(&c->migrate_start->domain, d->spec->name);
	pb_set_string(&c->migrate_start->destination, s->host[1 + sim_random(&u->rng, s->o.hosts)].name);
	/* The planner's choice, now and then. */
	if (token[0] % 4 == 0)
		pb_set_string(&c->migrate_start->destination, "");
	pb_set_bytes(&c->migrate_start->token, token, sizeof(token));
	return c;
}

static Gantry__Command *make_cancel_command(struct user *u, const Gantry__ClusterModel *m)
{
	Gantry__Command *c;

	for (size_t i = m->n_tasks; i-- > 0;) {
		if (m->tasks[i]->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING ||
		    m->tasks[i]->kind != GANTRY__TASK_KIND__TASK_KIND_MIGRATE)
			continue;
		c = new_command(u, GANTRY__COMMAND__BODY_TASK_CANCEL);
		c->task_cancel = PB_NEW(Gantry__CmdTaskCancel, gantry__cmd_task_cancel__init);
		c->task_cancel->task_id = m->tasks[i]->id;
		return c;
	}
	return NULL;
}

/* An operator goes and looks: he confirms only what is off. */
static Gantry__Command *make_fence_confirm_command(struct sim *s, struct user *u, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; i < m->n_hosts; i++) {
		const struct sim_host *h = sim_host_by_name(s, m->hosts[i]->name);
		Gantry__Command *c;

		if (!h || h->powered || m->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			continue;
		c = new_command(u, GANTRY__COMMAND__BODY_FENCE_CONFIRM);
		c->fence_confirm = PB_NEW(Gantry__CmdFenceConfirm, gantry__cmd_fence_confirm__init);
		pb_set_string(&c->fence_confirm->host, h->name);
		return c;
	}
	return NULL;
}

static Gantry__Command *make_policy_command(struct user *u, const char *domain, bool leased)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_HA_SET);

	c->ha_set = PB_NEW(Gantry__CmdHaSet, gantry__cmd_ha_set__init);
	pb_set_string(&c->ha_set->domain, domain);
	c->ha_set->policy = sim_random_policy(&u->rng, leased);
	return c;
}

static Gantry__Command *make_ha_arm_command(struct user *u, bool armed)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_HA_ARM);

	c->ha_arm = PB_NEW(Gantry__CmdHaArm, gantry__cmd_ha_arm__init);
	c->ha_arm->armed = armed;
	c->ha_arm->for_ms = armed ? 0 : 5000 + sim_random(&u->rng, 40000);
	return c;
}

static Gantry__Command *make_fence_command(struct sim *s, struct user *u)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_FENCE_RUN);

	c->fence_run = PB_NEW(Gantry__CmdFenceRun, gantry__cmd_fence_run__init);
	pb_set_string(&c->fence_run->host, s->host[1 + sim_random(&u->rng, s->o.hosts)].name);
	return c;
}

static Gantry__Command *make_host_mode_command(struct user *u, const char *host, Gantry__HostMode mode)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_HOST_MODE);

	c->host_mode = PB_NEW(Gantry__CmdHostMode, gantry__cmd_host_mode__init);
	c->host_mode->mode = mode;
	pb_set_string(&c->host_mode->host, host);
	return c;
}

static Gantry__Command *random_ha_command(struct sim *s, struct user *u, const Gantry__ClusterModel *m)
{
	const Gantry__Domain *d = m->domains[sim_random(&u->rng, m->n_domains)];
	uint64_t kind = sim_random(&u->rng, 20);

	if (kind == 0 && s->o.hosts > 2)
		return make_fence_command(s, u);
	if (kind < 3)
		return make_ha_arm_command(u, false);
	if (kind < 5)
		return make_ha_arm_command(u, true);
	if (kind < 8)
		return make_host_mode_command(u, s->host[1 + sim_random(&u->rng, s->o.hosts)].name,
					      kind < 7 ? MODE(CORDONED) : MODE(ACTIVE));
	if (s->o.defaults)
		return NULL;
	return make_policy_command(u, d->spec->name, d->spec->n_disks && !strcmp(d->spec->disks[0]->pool, POOL));
}

static Gantry__Command *random_domain_command(struct sim *s, struct user *u, const Gantry__Domain *d)
{
	uint64_t kind = sim_random(&u->rng, 100);

	if (!*d->host && d->state != DOM(WAITING))
		return make_start_command(u, d);
	if (d->state == DOM(PAUSED) && d->goal == GOAL(PAUSED))
		return make_goal_command(u, d, GOAL(RUNNING), "");
	if (kind < 60)
		return make_migrate_command(s, u, d);
	if (kind < 75)
		return make_goal_command(u, d, GOAL(STOPPED), kind < 68 ? "shutdown" : "destroy");
	if (kind < 85)
		return make_goal_command(u, d, GOAL(PAUSED), "");
	return NULL;
}

/* The number of draws in a turn depends on the cluster's state. It must not affect the following turns. */
static void next_turn(struct sim *s, struct user *u)
{
	u->turn++;
	u->rng = sim_rng_split(sim_rng(s, RNG_USER, (unsigned)(u - s->users->list)));
	u->timing = sim_rng_split(&u->rng);
}

static void choose_next_command(struct sim *s, struct sim_host *none, uint64_t which, void *p)
{
	struct user *u = &s->users->list[which];
	struct sim_host *h = random_host(s, u);
	const Gantry__ClusterModel *m = h ? node_model(host_node(h))->state : NULL;
	uint64_t kind;

	if (s->users->stopped || u->command)
		return;
	next_turn(s, u);
	kind = sim_random(&u->rng, 100);
	sim_trace(s, "%s: turn %u, choice %lu", u->client, u->turn, kind);
	if (s->o.conditions && !s->o.defaults && m &&
	    !settings_find_in_model(m, GANTRY__SETTING_KEY__SETTING_EVACUATE_AFTER))
		u->command = sim_evacuation_setting_command(new_command(u, GANTRY__COMMAND__BODY__NOT_SET));
	else if (which == USER_OF_REPLICAS)
		u->command = m ? set_request_id(u, sim_random_replica_command(s, &u->rng, m)) : NULL;
	else if ((s->o.drains && which == 0) || which == USER_OF_BACKUPS)
		u->command = m ? set_request_id(u, which ? sim_random_backup_command(s, &u->rng, m)
							 : maintenance_random_command(s, &u->rng, m))
			       : NULL;
	else if (s->o.balance && which == s->o.drains) /* beside the operator of the drains, if there is one */
		u->command = m && m->n_domains ? sim_random_rule_command(s, &u->rng, m,
									 new_command(u, GANTRY__COMMAND__BODY__NOT_SET))
					       : NULL;
	else if (m && m->n_domains && kind < 70)
		u->command = random_domain_command(s, u, m->domains[sim_random(&u->rng, m->n_domains)]);
	else if (m && m->n_domains && kind < 73)
		u->command = random_ha_command(s, u, m);
	else if (m && kind < 75)
		u->command = make_cancel_command(u, m);
	else if (m && kind < 80)
		u->command = make_fence_confirm_command(s, u, m);
	else if (m && m->n_domains && kind < 83)
		qemu_stop_random_guest(s, &u->rng, m);
	else if (m && s->o.volumes && kind < 92)
		u->command = random_volume_command(s, u, m);
	else if (m && s->o.volumes)
		u->command = sim_random_clone_command(&u->rng, m, ++s->users->next_note,
						      new_command(u, GANTRY__COMMAND__BODY__NOT_SET));
	else
		u->command = make_note_command(s, u);
	if (u->command)
		submit_request(s, u);
	else
		schedule_user(u, choose_next_command, 200, 2200);
}

/* ---- the set-up ----------------------------------------------------------------------------- */

static void on_setup_reply(void *data, const Gantry__CommandResult *result)
{
	struct sim *s = data;

	s->users->under_way--;
	if (result->status == GANTRY__STATUS__STATUS_OK)
		return;
	s->users->failed++;
	snprintf(s->users->why, sizeof(s->users->why), "%d %s", result->status, result->text);
}

/* Takes the command over; waits while too many are under way. */
static void submit_setup_command(struct sim *s, Gantry__Command *c)
{
	struct sim_host *h = &s->host[1];
	struct node_event e = {.type = NODE_EVENT_PROPOSE, .now_ms = sim_clock_ms(s, h), .wall_ms = sim_wall_ms(s, h)};

	e.u.propose.command = c;
	e.u.propose.patient = true;
	e.u.propose.cb = on_setup_reply;
	e.u.propose.data = s;
	s->users->under_way++;
	node_step(host_node(h), &e);
	gantry__command__free_unpacked(c, NULL);
	while (s->users->under_way >= ABREAST && !s->r->violation[0] && s->now_us < SET_UP_US)
		sim_run_until(s, s->now_us + 1000);
}

static bool await_setup_commands(struct sim *s, const char *what)
{
	while (s->users->under_way && !s->r->violation[0] && s->now_us < SET_UP_US)
		sim_run_until(s, s->now_us + 1000);
	if (s->users->under_way || s->users->failed)
		sim_violation(s, "set-up", "%s: %zu commands without answer, %zu failed: %s", what, s->users->under_way,
			      s->users->failed, s->users->why);
	return !s->r->violation[0];
}

static bool wait_for(struct sim *s, const char *what, bool (*there)(struct sim *s, const Gantry__ClusterModel *m))
{
	while (!s->r->violation[0] && s->now_us < SET_UP_US) {
		if (there(s, node_model(host_node(&s->host[1]))->state))
			return true;
		sim_run_until(s, s->now_us + 100000);
	}
	sim_violation(s, "set-up", "waited in vain: %s", what);
	return false;
}

static bool are_all_voters(struct sim *s, const Gantry__ClusterModel *m)
{
	size_t there = 0, members = 0;

	for (size_t i = 0; i < m->n_hosts; i++) {
		there += m->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && m->hosts[i]->agent_connected;
		members += !m->hosts[i]->worker;
	}
	return there == m->n_hosts && m->n_voters == members;
}

static bool are_all_ready(struct sim *s, const Gantry__ClusterModel *m)
{
	size_t there = 0;

	for (size_t i = 0; i < m->n_volumes; i++)
		there += m->volumes[i]->state == GANTRY__VOLUME_STATE__VOLUME_STATE_READY;
	return there == m->n_volumes;
}

/* Whose start has failed on two hosts is started again, as a user would. */
static bool are_all_running(struct sim *s, const Gantry__ClusterModel *m)
{
	const Gantry__Domain *failed = NULL;
	size_t there = 0;

	for (size_t i = 0; i < m->n_domains; i++) {
		there += m->domains[i]->state == DOM(RUNNING);
		if (m->domains[i]->state == DOM(FAILED))
			failed = m->domains[i];
	}
	if (failed && !s->users->under_way)
		submit_setup_command(s, make_start_command(&s->users->list[0], failed));
	return there == s->o.domains;
}

static bool make_cluster(struct sim *s, struct user *u)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_CLUSTER_INIT);

	host_power_on(s, &s->host[1]);
	sim_run_until(s, 1000000);
	c->cluster_init = PB_NEW(Gantry__CmdClusterInit, gantry__cmd_cluster_init__init);
	pb_set_string(&c->cluster_init->name, "sim");
	pb_set_string(&c->cluster_init->uuid, "00000000-0000-0000-0000-000000000000");
	c->cluster_init->host = sim_host_entry(&s->host[1]);
	submit_setup_command(s, c);
	return await_setup_commands(s, "cluster init");
}

static bool join_hosts(struct sim *s, struct user *u)
{
	for (unsigned i = 2; i <= s->o.hosts; i++) {
		Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_HOST_ADMIT);
		c->host_admit = PB_NEW(Gantry__CmdHostAdmit, gantry__cmd_host_admit__init);
		c->host_admit->host = sim_host_entry(&s->host[i]);
		submit_setup_command(s, c);
	}
	if (!await_setup_commands(s, "letting the hosts in"))
		return false;
	for (unsigned i = 2; i <= s->o.hosts; i++)
		host_power_on(s, &s->host[i]);
	return wait_for(s, "every host is online and votes", are_all_voters);
}

static void configure_fencing(struct sim *s, struct user *u, const char *host)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_FENCE_SET);
	const struct sim_host *h = sim_host_by_name(s, host);
	Gantry__FenceDevice *device;

	c->fence_set = PB_NEW(Gantry__CmdFenceSet, gantry__cmd_fence_set__init);
	pb_set_string(&c->fence_set->host, host);
	if (host_has_power_control(h)) {
		device = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
		pb_set_string(&device->agent, "fence_sim");
		device->level = 1;
		PB_APPEND(c->fence_set, devices, device);
	}
	if (host_has_watchdog(h)) {
		device = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
		pb_set_string(&device->agent, MODEL_WATCHDOG_DEVICE);
		device->level = 2;
		PB_APPEND(c->fence_set, devices, device);
	}
	submit_setup_command(s, c);
}

/* One domain in four has none: no lease stands behind the cluster's word there. */
static bool has_volume(const struct sim *s, unsigned i)
{
	return i % 4 && !sim_domain_has_local_disk(s, i);
}

/* Adds the volume KIND<no>. */
static void add_disk(Gantry__DomainSpec *spec, const char *vdev, const char *pool, const char *kind, unsigned no)
{
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&disk->vdev, vdev);
	pb_set_string(&disk->pool, pool);
	disk->volume = str_printf("%s%u", kind, no);
	PB_APPEND(spec, disks, disk);
}

static void make_domain(struct sim *s, struct user *u, unsigned i, bool start)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_DOMAIN_CREATE);
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	char text[48];

	c->domain_create = PB_NEW(Gantry__CmdDomainCreate, gantry__cmd_domain_create__init);
	c->domain_create->spec = spec;
	c->domain_create->start = start;
	snprintf(text, sizeof(text), "web%u", i);
	pb_set_string(&spec->name, text);
	snprintf(text, sizeof(text), "%08x-0000-0000-0000-000000000000", i);
	pb_set_string(&spec->uuid, text);
	spec->memory_bytes = spec->max_memory_bytes = sim_domain_bytes(s, i);
	spec->vcpus = spec->max_vcpus = 1;
	pb_set_string(&spec->accel, "tcg");
	if (has_volume(s, i))
		add_disk(spec, "xvda", POOL, "vol", i);
	if (sim_domain_has_replicas(s, i))
		add_disk(spec, "xvdb", SIM_REPLICAS_POOL, "pair", i);
	if (sim_domain_has_local_disk(s, i))
		add_disk(spec, "xvda", SIM_LOCAL_POOL, "local", i);
	submit_setup_command(s, c);
}

static bool set_policies(struct sim *s, struct user *u)
{
	for (unsigned i = 1; i <= s->o.domains; i++) {
		char name[16];

		snprintf(name, sizeof(name), "web%u", i);
		submit_setup_command(s, make_policy_command(u, name, has_volume(s, i)));
	}
	return await_setup_commands(s, "policies");
}

static void make_pool(struct sim *s, struct user *u)
{
	Gantry__Command *c = new_command(u, GANTRY__COMMAND__BODY_POOL_CREATE);

	c->pool_create = PB_NEW(Gantry__CmdPoolCreate, gantry__cmd_pool_create__init);
	c->pool_create->pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	pb_set_string(&c->pool_create->pool->name, POOL);
	c->pool_create->pool->type = GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	pb_set_string(&c->pool_create->pool->target, "nfs://192.0.2.254/vms");
	submit_setup_command(s, c);
	if (s->o.replicas) {
		submit_setup_command(s, sim_local_pool_command(SIM_REPLICAS_POOL, 2,
							       new_command(u, GANTRY__COMMAND__BODY__NOT_SET)));
		if (!s->o.defaults)
			submit_setup_command(
				s, sim_replica_timeout_command(new_command(u, GANTRY__COMMAND__BODY__NOT_SET)));
	}
	if (s->o.async_replicas)
		submit_setup_command(
			s, sim_local_pool_command(SIM_LOCAL_POOL, 0, new_command(u, GANTRY__COMMAND__BODY__NOT_SET)));
}

/* The volumes are made by these hosts in turn. */
static bool make_domains(struct sim *s, struct user *u, unsigned hosts, bool start)
{
	for (unsigned i = 1; i <= s->o.domains; i++) {
		if (has_volume(s, i))
			submit_setup_command(s, new_volume(u, POOL, "vol", i, s->host[1 + i % hosts].name, NULL));
		if (sim_domain_has_replicas(s, i))
			submit_setup_command(
				s, new_volume(u, SIM_REPLICAS_POOL, "pair", i, s->host[1 + i % hosts].name, NULL));
		if (sim_domain_has_local_disk(s, i))
			submit_setup_command(
				s, new_volume(u, SIM_LOCAL_POOL, "local", i, s->host[1 + (i - 1) % hosts].name, NULL));
	}
	if (!await_setup_commands(s, "volumes") || !wait_for(s, "every volume is ready", are_all_ready))
		return false;
	for (unsigned i = 1; i <= s->o.domains; i++)
		make_domain(s, u, i, start);
	return await_setup_commands(s, "domains") && (sim_is_scripted(s) || s->o.defaults || set_policies(s, u));
}

static bool start_domains(struct sim *s, struct user *u)
{
	const Gantry__ClusterModel *m = node_model(host_node(&s->host[1]))->state;

	if (s->o.replicas) /* the secondary replicas are made after the first */
		sim_run_until(s, s->now_us + 2000000);
	for (size_t i = 0; i < m->n_domains; i++) {
		Gantry__Command *c = make_start_command(u, m->domains[i]);

		/* A script must know where they are: web1 on host1, web2 on host2, and so on in turn. */
		if (sim_is_scripted(s))
			pb_set_string(
				&c->domain_start->host,
				s->host[1 + (atoi(c->domain_start->domain + strlen("web")) - 1) % s->o.hosts].name);
		submit_setup_command(s, c);
	}
	return await_setup_commands(s, "starts");
}

/* Each local disk is replicated to the next host. */
static bool replicate_domains(struct sim *s, struct user *u)
{
	const Gantry__ClusterModel *m = node_model(host_node(&s->host[1]))->state;

	for (size_t i = 0; i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];

		if (d->spec->n_disks && !strcmp(d->spec->disks[0]->pool, SIM_LOCAL_POOL))
			submit_setup_command(s,
					     sim_replication_command(
						     d, s->host[1 + sim_host_by_name(s, d->host)->id % s->o.hosts].name,
						     new_command(u, GANTRY__COMMAND__BODY__NOT_SET)));
	}
	return await_setup_commands(s, "replication");
}

bool users_set_up(struct sim *s)
{
	struct user *u = &s->users->list[0];
	bool first = users_create_before_join(s), start_later = first || sim_is_scripted(s);

	if (!make_cluster(s, u))
		return false;
	if (first) {
		make_pool(s, u);
		/* Until its clusterd and its agent know of each other for good. */
		sim_run_until(s, s->now_us + 2000000);
		if (!await_setup_commands(s, "pool") || !wait_for(s, "host1 is online", are_all_voters) ||
		    !make_domains(s, u, 1, false))
			return false;
	}
	if (!join_hosts(s, u))
		return false;
	for (unsigned i = 1; i <= s->o.hosts; i++)
		configure_fencing(s, u, s->host[i].name);
	if (!first)
		make_pool(s, u);
	if (!s->o.defaults && !sim_is_scripted(s) && s->o.seed % 3)
		submit_setup_command(s, sim_short_grace_command(new_command(u, GANTRY__COMMAND__BODY__NOT_SET)));
	if (!await_setup_commands(s, "fences and pool"))
		return false;
	return (first || make_domains(s, u, s->o.hosts, !start_later)) && (!start_later || start_domains(s, u)) &&
	       wait_for(s, "every domain runs", are_all_running) && (!s->o.async_replicas || replicate_domains(s, u));
}

/* ---- the run ---------------------------------------------------------------------------------------- */

void users_new(struct sim *s)
{
	size_t n = s->o.replicas || s->o.async_replicas ? USER_OF_REPLICAS + 1 : USER_OF_BACKUPS + s->o.backups;

	s->users = mem_alloc(sizeof(*s->users));
	s->users->list = mem_alloc(n * sizeof(*s->users->list));
	s->users->n = n;
	for (size_t i = 0; i < n; i++) {
		s->users->list[i].s = s;
		next_turn(s, &s->users->list[i]);
		snprintf(s->users->list[i].client, sizeof(s->users->list[i].client), "user%u", (unsigned char)i);
	}
}

void users_begin(struct sim *s)
{
	for (size_t i = 0; i < s->users->n; i++)
		if (i != USER_OF_BACKUPS || s->o.backups)
			schedule_user(&s->users->list[i], choose_next_command, 0, 2000);
}

void users_stop(struct sim *s)
{
	s->users->stopped = true;
}

void users_check(struct sim *s)
{
	for (size_t i = 0; i < s->users->n; i++)
		if (s->users->list[i].command)
			sim_violation(s, "liveness", "%s still waits for an answer to request %lu",
				      s->users->list[i].client, s->users->list[i].seq);
}

void users_free(struct sim *s)
{
	for (size_t i = 0; i < s->users->n; i++)
		finish_request(&s->users->list[i]);
	bursts_end(s, NULL);
	free(s->users->list);
	free(s->users);
}
