#include "clusterd/core/manager/whatif.h"
#include "clusterd/core/model/domains/placement.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/async_replica.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/reason.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"

#define OUTCOME(x) GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_##x
#define MAX_NAMES_SHOWN 5
#define STEPS_MAX 200
#define STEP_MS 700000 /* between two steps: longer than every pause */

/* A copy of the model on which the future is simulated. */
struct simulation {
	const struct model *before;
	struct model m;
	struct manager *mgr;
	uint64_t now_ms;
	char **why; /* the leader's last reason for each domain's host, by position in `before`; NULL: not started */
};

static void apply_whatif_command(struct simulation *f, Gantry__Command *c)
{
	Gantry__CommandResult *result = NULL;
	struct buf packed = {0};
	struct err err = {0};

	c->time_ms = f->now_ms;
	pb_pack(c, &packed);
	if (model_apply(&f->m, f->m.state->applied_index + 1, f->m.state->applied_epoch, packed.data, packed.len,
			&result, &err) == 0)
		gantry__command_result__free_unpacked(result, NULL);
	buf_free(&packed);
}

/* Keeps the reason, because a running domain has none in the model. */
static void record_whatif_placement(struct simulation *f, const Gantry__CmdDomainPlace *c)
{
	const Gantry__Domain *d = model_domain_by_uuid(f->before, c->uuid);

	if (d)
		str_set(&f->why[model_domain_array_index(f->before, d->id)], c->reason);
}

static void simulate_host_state_change(struct simulation *f, const Gantry__Host *h, Gantry__HostState state)
{
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdHostState s = GANTRY__CMD_HOST_STATE__INIT;

	s.name = h->name;
	s.state = state;
	s.incarnation = h->incarnation;
	s.reason = s.confirmation = (char *)"what if it died";
	c.body_case = GANTRY__COMMAND__BODY_HOST_STATE;
	c.host_state = &s;
	apply_whatif_command(f, &c);
}

static void simulate_domain_report(struct simulation *f, const Gantry__Domain *d, Gantry__DomainState state)
{
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainReport r = GANTRY__CMD_DOMAIN_REPORT__INIT;

	r.uuid = d->spec->uuid;
	r.generation = d->generation;
	r.host = d->host;
	r.state = state;
	r.ready = state == DOM(RUNNING);
	c.body_case = GANTRY__COMMAND__BODY_DOMAIN_REPORT;
	c.domain_report = &r;
	apply_whatif_command(f, &c);
}

/* Ends a guest whose memory was still on the failed host. */
static void simulate_post_copy_loss(struct simulation *f, const Gantry__Task *task)
{
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdMigrateGuestLost l = GANTRY__CMD_MIGRATE_GUEST_LOST__INIT;

	l.task_id = task->id;
	l.host = task->destination;
	l.reason = task->source_lost;
	c.body_case = GANTRY__COMMAND__BODY_MIGRATE_GUEST_LOST;
	c.migrate_guest_lost = &l;
	apply_whatif_command(f, &c);
}

/* Simulates agents that reach their goals immediately. */
static void simulate_agents(struct simulation *f)
{
	for (size_t i = 0; i < f->m.state->n_tasks; i++)
		if (f->m.state->tasks[i]->state == TASK(RUNNING) && !model_str_empty(f->m.state->tasks[i]->source_lost))
			simulate_post_copy_loss(f, f->m.state->tasks[i]);
	for (size_t i = 0; i < f->m.state->n_domains; i++) {
		const Gantry__Domain *d = f->m.state->domains[i];

		if (*d->host && d->state == DOM(STARTING))
			simulate_domain_report(f, d, DOM(RUNNING));
		else if (*d->host && d->state == DOM(STOPPING))
			simulate_domain_report(f, d, DOM(STOPPED));
	}
}

/* Returns true if anything was decided. */
static bool step_whatif_manager(struct simulation *f, enum manager_event_type type, const uint32_t *members, size_t n)
{
	struct manager_event event = {
		.type = type, .now_ms = f->now_ms, .wall_ms = f->now_ms, .epoch = f->m.state->applied_epoch};
	const struct manager_action *actions;
	Gantry__Command **commands;
	size_t count, n_commands = 0;

	if (type == MANAGER_EVENT_MEMBERS) {
		event.u.members.members = event.u.members.synced = event.u.members.nodes = members;
		event.u.members.n_members = event.u.members.n_synced = event.u.members.n_nodes = n;
	}
	manager_step(f->mgr, &f->m, &event, &actions, &count);
	commands = count ? mem_alloc(count * sizeof(*commands)) : NULL;
	for (size_t i = 0; i < count; i++)
		if (actions[i].type == MANAGER_ACTION_PROPOSE &&
		    actions[i].command->body_case != GANTRY__COMMAND__BODY_HOST_STATE)
			commands[n_commands++] = pb_clone(actions[i].command);
	for (size_t i = 0; i < n_commands; i++) {
		if (commands[i]->body_case == GANTRY__COMMAND__BODY_DOMAIN_PLACE)
			record_whatif_placement(f, commands[i]->domain_place);
		apply_whatif_command(f, commands[i]);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	simulate_agents(f);
	f->now_ms += STEP_MS;
	return n_commands;
}

static size_t surviving_hosts(const struct model *m, char *const *failed, size_t n, uint32_t *ret)
{
	size_t count = 0;

	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->state == HOST(ONLINE) &&
		    !pb_strings_contain(failed, n, m->state->hosts[i]->name))
			ret[count++] = m->state->hosts[i]->node_id;
	return count;
}

/* The hosts of asynchronous replicas measure what the wall clocks estimate. */
static void simulate_replica_checks(struct simulation *f, uint64_t wall_ms)
{
	MODEL_EACH (i, f->before, MODEL_SET_REPLICATED) {
		const Gantry__Domain *was = f->before->state->domains[i],
				     *is = model_domain_by_uuid(&f->m, was->spec->uuid);

		if (was->replica && is && is->replica && is->replica->epoch != was->replica->epoch) {
			is->replica->checked_epoch = is->replica->epoch;
			is->replica->loss_ms = async_replica_lag_ms(was, wall_ms) ?: 1;
		}
	}
}

static void run_failover_simulation(struct simulation *f, uint64_t wall_ms, char *const *failed, size_t n)
{
	uint32_t members[LIMIT_HOSTS];
	size_t n_members = surviving_hosts(&f->m, failed, n, members);

	for (size_t i = 0; i < f->m.state->n_hosts; i++) {
		const Gantry__Host *h = f->m.state->hosts[i];

		if (!pb_strings_contain(failed, n, h->name))
			continue;
		simulate_host_state_change(f, h, HOST(LOST));
		simulate_host_state_change(f, h, HOST(FENCING));
		simulate_host_state_change(f, h, HOST(DEAD));
	}
	simulate_replica_checks(f, wall_ms);
	if (!n_members)
		return;
	step_whatif_manager(f, MANAGER_EVENT_MEMBERS, members, n_members);
	for (unsigned i = 0; i < STEPS_MAX && step_whatif_manager(f, MANAGER_EVENT_TICK, NULL, 0); i++)
		;
}

/* ---- the answer -------------------------------------------------------------------- */

/* Returns whether no remaining host could run it, however much capacity there was. */
static bool has_no_eligible_host(const struct simulation *f, const Gantry__Domain *d)
{
	char text[256];

	for (size_t i = 0; i < f->m.state->n_hosts; i++)
		if (!placement_incompatibility(&f->m, f->m.state->hosts[i], d->spec, text, sizeof(text)))
			return false;
	return true;
}

/* Returns what has become of a domain. NULL: the cluster has removed it, as that of a failed test or arrival. */
static Gantry__Domain *domain_after_simulated_failover(const struct simulation *f, const Gantry__Domain *was)
{
	size_t at = model_domain_array_index(&f->m, was->id);

	return at < f->m.state->n_domains ? f->m.state->domains[at] : NULL;
}

static void add_predicted_failovers(const struct model *before, const struct simulation *f, Gantry__CtlPlan *plan)
{
	for (size_t i = 0; i < before->state->n_domains; i++) {
		const Gantry__Domain *was = before->state->domains[i];
		Gantry__Domain *is = domain_after_simulated_failover(f, was);
		Gantry__PlanMove *move;

		/* Domains that are being stopped end in any case, perhaps only when their host is confirmed dead. */
		if (!is || !*was->host || was->goal == GOAL(STOPPED) ||
		    (is->generation == was->generation && model_str_equal(is->host, was->host)))
			continue;
		move = PB_NEW(Gantry__PlanMove, gantry__plan_move__init);
		pb_set_string(&move->domain, was->spec->name);
		pb_set_string(&move->from, was->host);
		pb_set_string(&move->to, is->host);
		reason_render_into_object(is);
		pb_set_string(&move->reason, *is->host && f->why[i] ? f->why[i] : is->reason);
		move->priority = was->policy->priority;
		if (!*is->host && is->ha && has_no_eligible_host(f, is))
			move->outcome = OUTCOME(BOUND);
		PB_APPEND(plan, moves, move);
	}
}

/* Without a quorum the remaining hosts start nothing, and some end their HA domains after a while. */
static void predict_self_fenced_domains(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan *plan)
{
	for (size_t i = plan->n_moves; i-- > 0;) {
		const Gantry__Domain *d = model_domain(m, plan->moves[i]->domain);

		if (!d || !d->ha)
			continue;
		/* Domains that would have had to free capacity. */
		if (!pb_strings_contain(failed, n, d->host)) {
			PB_REMOVE(plan, moves, i);
			continue;
		}
		plan->moves[i]->outcome = OUTCOME(NO_QUORUM);
		pb_set_string(&plan->moves[i]->to, NULL);
		pb_set_string(&plan->moves[i]->reason, "no quorum is left to start it");
	}
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Host *h = *d->host ? model_host(m, d->host) : NULL;
		Gantry__PlanMove *move;
		char reason[LIMIT_NAME_CHARS + 64];

		if (!h || pb_strings_contain(failed, n, h->name) || !model_stops_on_quorum_loss(m, d, false))
			continue;
		snprintf(reason, sizeof(reason), "%s loses the quorum, and stops the domain after %d s", h->name,
			 DEADLINE_KILL_MS / 1000);
		move = PB_NEW(Gantry__PlanMove, gantry__plan_move__init);
		move->outcome = OUTCOME(NO_QUORUM);
		move->priority = d->policy->priority;
		pb_set_string(&move->domain, d->spec->name);
		pb_set_string(&move->from, d->host);
		pb_set_string(&move->reason, reason);
		PB_APPEND(plan, moves, move);
	}
}

static void predict_unfenced_domains(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan *plan)
{
	for (size_t i = 0; i < plan->n_moves; i++) {
		Gantry__PlanMove *move = plan->moves[i];
		const Gantry__Host *h = pb_strings_contain(failed, n, move->from) ? model_host(m, move->from) : NULL;

		if (!h || !*move->to ||
		    !condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_UNAVAILABLE)))
			continue;
		move->outcome = OUTCOME(UNFENCED);
		pb_set_string(&move->to, NULL);
		pb_set_string(&move->reason, "its host's fence devices fail: it stays down until an administrator "
					     "confirms that the host is off");
	}
}

static void add_whatif_note(Gantry__CtlPlan *plan, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	pb_string_append(&plan->notes, &plan->n_notes, text);
}

static void add_whatif_fencing_notes(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan *plan)
{
	size_t lost = 0, others = 0;

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		bool fails = pb_strings_contain(failed, n, h->name);

		others += h->state == HOST(ONLINE);
		lost += fails && h->state == HOST(ONLINE);
		if (fails && h->state == HOST(ONLINE) && !h->n_fence)
			add_whatif_note(plan,
					"%s has no fence device: its domains stay down until an administrator confirms "
					"that it is off",
					h->name);
		if (fails && condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_INEFFECTIVE)))
			add_whatif_note(
				plan,
				"%s stayed up when its fence device was tested: its domains could run twice, and "
				"damage their disks",
				h->name);
	}
	/* The observing host is not one of the others. */
	if (lost && others > 2 && lost * 100 > (others - 1) * SETTING(m->state, FENCE_SHARE))
		add_whatif_note(
			plan,
			"so many hosts at once are not fenced (more than %u %% of the others): an administrator has to "
			"confirm that they are off",
			(unsigned)SETTING(m->state, FENCE_SHARE));
	if (model_is_ha_disarmed(m))
		add_whatif_note(plan, "HA is disarmed: none of this happens until it is armed again");
}

static void add_whatif_quorum_notes(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan *plan)
{
	size_t left = 0, voters = m->state->n_voters;
	char text[160];

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		left += h->state == HOST(ONLINE) && !pb_strings_contain(failed, n, h->name) &&
			model_is_voter(m->state, h->node_id);
	}
	plan->quorate = left * 2 > voters;
	snprintf(text, sizeof(text), "%zu of %zu voters are left%s", left, voters,
		 plan->quorate ? ""
		 : derived_can_half_continue(left, voters)
			 ? ": half of them continue alone only once the others are confirmed dead"
			 : ": no quorum, nothing is started until more are back");
	pb_set_string(&plan->quorum_text, text);
	if (!plan->quorate && !derived_can_half_continue(left, voters))
		predict_self_fenced_domains(m, failed, n, plan);
}

static const char *find_unknown_host_name(const struct model *m, char *const *failed, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!model_host(m, failed[i]))
			return failed[i];
	return NULL;
}

static void add_whatif_data_loss_warnings(const struct model *m, const struct simulation *f, uint64_t wall_ms,
					  Gantry__CtlPlan *plan)
{
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *was = m->state->domains[i], *is = domain_after_simulated_failover(f, was);

		if (!was->replica || !is || !is->replica || !model_str_equal(was->replica->host, is->replica->from))
			continue;
		_cleanup_free_ char *lost = units_format_ms(async_replica_lag_ms(was, wall_ms));
		add_whatif_note(plan, "%s would start from its replica on %s and lose the last %s", was->spec->name,
				was->replica->host, lost);
	}
}

/* Returns the one host that would still have the domain's disks, if it is one of two now; or NULL. */
static const char *sole_surviving_replica_host(const struct model *m, const Gantry__Domain *d, char *const *failed,
					       size_t n)
{
	const char *first = d->replica ? d->replica->from : NULL, *second = d->replica ? d->replica->host : NULL;

	if (d->replica)
		return pb_strings_contain(failed, n, second) && !pb_strings_contain(failed, n, first) ? first : NULL;
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && model_volume_has_two_replicas(v) &&
		    pb_strings_contain(failed, n, v->host) != pb_strings_contain(failed, n, v->replica->host))
			return pb_strings_contain(failed, n, v->host) ? v->replica->host : v->host;
	}
	return NULL;
}

static void add_whatif_redundancy_warnings(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan *plan)
{
	struct buf names = {0};
	size_t count = 0;

	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		const char *host = sole_surviving_replica_host(m, d, failed, n);

		if (host && count++ < MAX_NAMES_SHOWN)
			buf_printf(&names, "%s%s (on %s)", names.len ? ", " : "", d->spec->name, host);
	}
	if (count > MAX_NAMES_SHOWN)
		buf_printf(&names, " and %zu more", count - MAX_NAMES_SHOWN);
	if (count)
		add_whatif_note(plan, "one replica of the disks would be left of %s", buf_str(&names));
	buf_free(&names);
	for (size_t i = 0; i < n; i++) {
		_cleanup_free_ char *needed = model_describe_diskless_user(m, failed[i]);

		if (needed)
			add_whatif_note(plan, "%s", needed);
	}
}

/* The answer has to fit into a frame. */
static void truncate_whatif_reply(Gantry__CtlPlan *plan)
{
	size_t bytes = 0, n = 0;

	while (n < plan->n_moves && bytes < LIMIT_API_ITEM_BYTES)
		bytes += protobuf_c_message_get_packed_size(&plan->moves[n++]->base);
	if (n < plan->n_moves)
		add_whatif_note(plan, "%zu more domains are affected, and are not listed", plan->n_moves - n);
	while (plan->n_moves > n)
		PB_REMOVE(plan, moves, plan->n_moves - 1);
}

int whatif_fail_hosts(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan **ret, struct err *err)
{
	return whatif_fail_hosts_at_time(m, 0, failed, n, ret, err);
}

int whatif_fail_hosts_at_time(const struct model *m, uint64_t wall_ms, char *const *failed, size_t n,
			      Gantry__CtlPlan **ret, struct err *err)
{
	const char *nobody = find_unknown_host_name(m, failed, n);
	struct simulation f = {.m = {.state = NULL}};
	Gantry__CtlPlan *plan;

	if (nobody)
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", nobody);
	plan = PB_NEW(Gantry__CtlPlan, gantry__ctl_plan__init);
	f.before = m;
	model_copy(m, &f.m);
	f.mgr = manager_new();
	f.why = mem_alloc((m->state->n_domains + 1) * sizeof(*f.why));
	f.now_ms = STEP_MS;
	for (size_t i = 0; i < m->state->n_domains; i++) {
		if (f.now_ms < m->state->domains[i]->state_since_ms)
			f.now_ms = m->state->domains[i]->state_since_ms;
		/* The pause after crashes and the start order only delay a restart. The manager forgets its timers
		 * between two steps, so here they would prevent it. */
		f.m.state->domains[i]->restart_failures = 0;
		f.m.state->domains[i]->policy->order = 0;
	}
	f.now_ms += STEP_MS;
	/* Simulates with automatic action on; the answer mentions that it is off. */
	if (f.m.state->ha)
		f.m.state->ha->disarmed = false;
	run_failover_simulation(&f, wall_ms, failed, n);
	add_predicted_failovers(m, &f, plan);
	predict_unfenced_domains(m, failed, n, plan);
	add_whatif_fencing_notes(m, failed, n, plan);
	add_whatif_quorum_notes(m, failed, n, plan);
	add_whatif_data_loss_warnings(m, &f, wall_ms, plan);
	add_whatif_redundancy_warnings(m, failed, n, plan);
	truncate_whatif_reply(plan);
	for (size_t i = 0; i < m->state->n_domains; i++)
		free(f.why[i]);
	free(f.why);
	manager_free(f.mgr);
	model_free(&f.m);
	*ret = plan;
	return 0;
}
