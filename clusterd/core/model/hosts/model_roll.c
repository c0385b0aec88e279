/* Rolling maintenance of one host after another, or of several at the same time (in hand). This file has the state,
 * which survives a change of the leader, and the steps. The leader decides when a step is complete
 * (clusterd/core/manager/manager_roll.c).
 *
 *   DRAIN --> WORK --> REBOOT --> HEALTH --> RETURN --> DRAIN of the next hosts ... DONE
 *                \---- no reboot requested ---^
 *
 * With live updates the hosts stay active, and DRAIN only selects them:
 *
 *   WORK --> HEALTH --> UPDATE --> WORK of the next hosts ... DONE
 *
 * Hosts in hand take each step together. If the roll is paused while they are being drained, they become active again,
 * so that guests have all of the capacity. Later they are empty and remain in maintenance.
 *
 * Only the leader begins REBOOT, after its checks; that also holds after a pause. The roll only ends modes that it has
 * set (HostDrain.by_roll). It pauses at a host that has another one, and `resume` takes that host over. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/migrations/live_update.h"
#include "lib/cluster/derived.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/cluster/sync_replica.h"

#define STEP(x) GANTRY__ROLL_STEP__ROLL_STEP_##x
#define VERB(x) GANTRY__ROLL_VERB__ROLL_VERB_##x

bool model_rolling_maint_is_active(const struct model *m)
{
	const Gantry__Roll *roll = m->state->roll;

	return roll && roll->step != STEP(DONE) && roll->step != STEP(ABORTED);
}

Gantry__Host *model_rolling_maint_host(const struct model *m, size_t i)
{
	const Gantry__Roll *roll = m->state->roll;

	return model_rolling_maint_is_active(m) && i < derived_maintenance_batch_size(roll)
		       ? model_host(m, roll->hosts[roll->at + i])
		       : NULL;
}

/* Returns the host's position among those in hand, or LIMIT_HOSTS. */
static size_t host_index_in_maintenance_batch(const struct model *m, const char *host)
{
	size_t i = 0, n = model_rolling_maint_is_active(m) ? derived_maintenance_batch_size(m->state->roll) : 0;

	while (i < n && !model_str_equal(m->state->roll->hosts[m->state->roll->at + i], host))
		i++;
	return i < n && model_host(m, host) ? i : LIMIT_HOSTS;
}

bool model_rolling_maint_host_rebooted(const struct model *m, size_t i)
{
	const Gantry__Roll *roll = m->state->roll;
	const Gantry__Host *h = model_rolling_maint_host(m, i);

	return !h || i >= roll->n_boots || !model_str_equal(h->boot, roll->boots[i]);
}

bool model_rolling_maint_is_rebooting(const struct model *m, const Gantry__Host *h)
{
	size_t i = host_index_in_maintenance_batch(m, h->name);

	return i < LIMIT_HOSTS && m->state->roll->step == STEP(REBOOT) && !m->state->roll->paused &&
	       !model_rolling_maint_host_rebooted(m, i);
}

bool model_rolling_maint_is_returning(const struct model *m, const char *host)
{
	return host_index_in_maintenance_batch(m, host) < LIMIT_HOSTS && m->state->roll->step == STEP(RETURN);
}

Gantry__Domain *model_rolling_maint_failed_return(const struct model *m, const Gantry__Task *task)
{
	const uint64_t first = m->state->roll->first_task_id;

	if (!first || task->id < first || task->kind != KIND(MIGRATE) || task->state != TASK(FAILED) || task->by ||
	    !model_rolling_maint_is_returning(m, task->destination))
		return NULL;
	Gantry__Domain *d = model_domain_by_uuid(m, task->domain_uuid);

	return d && model_str_equal(d->host, task->source) && d->goal != GOAL(STOPPED) &&
			       d->generation + 1 == task->generation
		       ? d
		       : NULL;
}

const char *model_rolling_maint_host_names(const Gantry__Roll *roll, char *buf, size_t size)
{
	size_t length = 0;

	buf[0] = '\0';
	for (size_t i = 0; i < derived_maintenance_batch_size(roll) && length < size; i++)
		length +=
			(size_t)snprintf(buf + length, size - length, "%s%s", i ? ", " : "", roll->hosts[roll->at + i]);
	return buf;
}

/* Returns whether the administrator's steps have ended on the host. */
static bool is_host_maintenance_work_done(const Gantry__Roll *roll, const char *host)
{
	return pb_strings_contain(roll->worked, roll->n_worked, host) ||
	       pb_strings_contain(roll->failed, roll->n_failed, host);
}

static void set_rolling_maint_host_mode(struct model_apply *a, const Gantry__Host *h, Gantry__HostMode mode,
					const char *reason)
{
	Gantry__CmdHostMode c = GANTRY__CMD_HOST_MODE__INIT;
	Gantry__HostDrain how = GANTRY__HOST_DRAIN__INIT;

	how.move_only = !a->s->roll->may_stop;
	c.host = h->name;
	c.mode = mode;
	c.reason = (char *)reason;
	c.drain = mode == MODE(DRAINING) ? &how : NULL;
	model__host_mode(a, &c);
}

/* ---- the steps ------------------------------------------------------------------------------ */

static void clear_host_name_list(char ***names, size_t *n)
{
	while (*n)
		free((*names)[--*n]);
}

static void drain_host_for_roll(struct model_apply *a, const Gantry__Host *h)
{
	const Gantry__Roll *roll = a->s->roll;

	set_rolling_maint_host_mode(a, h, MODE(DRAINING), *roll->reason ? roll->reason : "rolling maintenance");
}

static void begin_host_maintenance_step(struct model_apply *a, Gantry__RollStep step, const Gantry__Host *h)
{
	if (step == STEP(DRAIN) && h->mode == MODE(ACTIVE))
		drain_host_for_roll(a, h);
	if (step == STEP(RETURN) && model_is_host_held_by_roll(h))
		set_rolling_maint_host_mode(a, h, MODE(ACTIVE), "it is maintained");
}

static void enter_rolling_maintenance_step(struct model_apply *a, Gantry__RollStep step)
{
	Gantry__Roll *roll = a->s->roll;

	/* Hosts may have been removed since the roll began. */
	while (step == STEP(DRAIN) && roll->at < roll->n_hosts && !model_host(a->m, roll->hosts[roll->at]))
		roll->at++;
	roll->step = roll->at < roll->n_hosts ? step : STEP(DONE);
	roll->step_index = a->index;
	clear_host_name_list(&roll->failed, &roll->n_failed);
	if (roll->step == STEP(DONE)) {
		model__log_event(a, INFO, "cluster", a->s->cluster_name, "roll-done",
				 "rolling maintenance has finished: %zu host%s %s", roll->n_hosts,
				 roll->n_hosts == 1 ? "" : "s",
				 roll->n_hosts == 1 ? "was maintained" : "were maintained");
		return;
	}
	/* When a step is repeated, hosts that had completed it do not repeat it. */
	if (step == STEP(DRAIN)) {
		clear_host_name_list(&roll->worked, &roll->n_worked);
		clear_host_name_list(&roll->boots, &roll->n_boots);
	}
	if (roll->live_update) {
		roll->step = step == STEP(DRAIN) ? STEP(WORK) : step;
		roll->first_task_id = a->s->next_task_id;
		return;
	}
	if (step == STEP(RETURN) && model_feature_level(a->m) >= LEVEL_1_1)
		roll->first_task_id = a->s->next_task_id;
	for (size_t i = 0; i < derived_maintenance_batch_size(roll); i++) {
		const Gantry__Host *h = model_rolling_maint_host(a->m, i);

		if (step == STEP(REBOOT) && roll->n_boots == i)
			pb_string_append(&roll->boots, &roll->n_boots, h ? h->boot : "");
		if (h)
			begin_host_maintenance_step(a, step, h);
	}
}

/* One event per host, however many domains it has. */
static void note_domains_not_updated(struct model_apply *a, const Gantry__Host *h)
{
	struct buf names = {0};

	MODEL_EACH_ON (i, a->m, h->name) {
		if (!live_update_is_due_in_roll(a->s->roll, a->s->domains[i]))
			continue;
		buf_printf(&names, "%s%s", names.len ? ", " : "", a->s->domains[i]->spec->name);
		a->s->roll->not_updated++;
	}
	if (names.len)
		model__log_event(a, WARNING, "host", h->name, "roll-not-updated",
				 "not all domains got the installed QEMU ('clusterctl live-update DOMAIN' tries again, "
				 "or says why): %s",
				 buf_str(&names));
	buf_free(&names);
}

int model__roll_step(struct model_apply *a, const Gantry__CmdRollStep *c)
{
	Gantry__Roll *roll = a->s->roll;
	Gantry__RollStep last = roll && roll->live_update ? STEP(UPDATE) : STEP(RETURN);

	if (!model_rolling_maint_is_active(a->m) || roll->paused || roll->step_index != c->step_index)
		return model__refuse(a, STATUS(RETRY),
				     "the rolling maintenance has ended, or continued with another step");
	if (c->next != last && (c->next < STEP(DRAIN) || c->next > STEP(HEALTH)))
		return model__refuse(a, STATUS(BAD_DATA), "a roll has no such step (%d)", c->next);
	if (roll->step == last && c->next == STEP(DRAIN)) {
		for (size_t i = 0; roll->live_update && i < derived_maintenance_batch_size(roll); i++)
			if (model_rolling_maint_host(a->m, i))
				note_domains_not_updated(a, model_rolling_maint_host(a->m, i));
		roll->at += (uint32_t)derived_maintenance_batch_size(roll);
		roll->in_hand = c->in_hand;
	}
	enter_rolling_maintenance_step(a, c->next);
	return 0;
}

int model__roll_report(struct model_apply *a, const Gantry__CmdRollReport *c)
{
	Gantry__Roll *roll = a->s->roll;

	if (host_index_in_maintenance_batch(a->m, c->host) == LIMIT_HOSTS ||
	    !(roll->step == STEP(WORK) || (roll->step == STEP(REBOOT) && !c->ok)) ||
	    roll->step_index != c->step_index ||
	    (roll->step == STEP(WORK) && is_host_maintenance_work_done(roll, c->host)) ||
	    pb_strings_contain(roll->failed, roll->n_failed, c->host))
		return model__refuse(a, STATUS(RETRY), "host '%s': no roll waits for its maintenance steps", c->host);
	if (!c->ok) {
		pb_string_append(&roll->failed, &roll->n_failed, c->host);
		roll->paused = true;
		pb_set_string(&roll->why_paused, c->text);
		model__log_event(a, ERROR, "host", c->host, "roll-paused",
				 "rolling maintenance is paused, and %s %s: %s", c->host,
				 roll->live_update ? "updates no domain" : "stays in maintenance", c->text);
		return 0;
	}
	model__log_event(a, INFO, "host", c->host, "host-maintained", "%s", c->text);
	pb_string_append(&roll->worked, &roll->n_worked, c->host);
	return 0;
}

/* ---- start ------------------------------------------------------------------------------------ */

static int check_rolling_maintenance_host(struct model_apply *a, const char *name)
{
	const Gantry__Host *h = model_host(a->m, name);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", name);
	if (h->mode != MODE(ACTIVE))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is %s: 'clusterctl host %s %s' first, or leave it out with --hosts",
				     name, model_host_mode_string(h), model_host_mode_exit_cli_verb(h), name);
	return 0;
}

/* Refuses if a host is missing already, because another one could be too many. */
static int check_no_host_missing(struct model_apply *a)
{
	for (size_t i = 0; i < a->s->n_hosts; i++) {
		const Gantry__Host *h = a->s->hosts[i];

		if (h->state != HOST(ONLINE) && h->mode == MODE(ACTIVE))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "host '%s' is %s: bring it back first, or put it into maintenance: "
					     "'clusterctl host drain %s'",
					     h->name, model_host_state_string(h->state), h->name);
	}
	return 0;
}

static int check_rolling_maintenance_start(struct model_apply *a, const Gantry__CmdRollStart *c)
{
	const Gantry__Task *selftest = model_selftest_task(a->m);
	int rc = 0;

	if (model_rolling_maint_is_active(a->m))
		return model__refuse(
			a, STATUS(EXISTS),
			"rolling maintenance is in progress already: see 'clusterctl cluster roll status'");
	if (selftest)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"a self-test is in progress: wait until it has finished ('clusterctl task watch %llu')",
			(unsigned long long)selftest->id);
	if (c->live_update && (c->reboot || c->may_stop))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"a roll with live updates drains no host: leave out --reboot and --may-stop, or --live-update");
	if (c->at_once > LIMIT_HOSTS || c->in_hand > LIMIT_HOSTS)
		return model__refuse(a, STATUS(BAD_DATA), "a cluster has at most %d hosts", LIMIT_HOSTS);
	for (size_t i = 0; !rc && i < c->n_hosts; i++) {
		for (size_t k = 0; k < i; k++)
			if (model_str_equal(c->hosts[i], c->hosts[k]))
				return model__refuse(a, STATUS(BAD_DATA), "host '%s' is named twice", c->hosts[i]);
		rc = check_rolling_maintenance_host(a, c->hosts[i]);
	}
	for (size_t i = 0; !rc && !c->n_hosts && i < a->s->n_hosts; i++)
		rc = check_rolling_maintenance_host(a, a->s->hosts[i]->name);
	return rc ? rc : check_no_host_missing(a);
}

int model__roll_start(struct model_apply *a, const Gantry__CmdRollStart *c)
{
	char how[48] = "one after the other";
	int rc = check_rolling_maintenance_start(a, c);
	Gantry__Roll *roll;

	if (rc || c->dry_run)
		return rc;
	if (a->s->roll)
		gantry__roll__free_unpacked(a->s->roll, NULL);
	roll = a->s->roll = PB_NEW(Gantry__Roll, gantry__roll__init);
	for (size_t i = 0; i < c->n_hosts; i++)
		pb_string_append(&roll->hosts, &roll->n_hosts, c->hosts[i]);
	for (size_t i = 0; !c->n_hosts && i < a->s->n_hosts; i++)
		pb_string_append(&roll->hosts, &roll->n_hosts, a->s->hosts[i]->name);
	roll->reboot = c->reboot;
	roll->at_once = c->at_once;
	roll->in_hand = c->in_hand;
	roll->may_stop = c->may_stop;
	roll->live_update = c->live_update;
	pb_set_string(&roll->reason, c->reason);
	if (c->at_once > 1)
		snprintf(how, sizeof(how), "up to %u at the same time", c->at_once);
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "roll-started",
			 "%zu host%s will be maintained, %s%s%s", roll->n_hosts, roll->n_hosts == 1 ? "" : "s", how,
			 *c->reason ? ": " : "", c->reason);
	enter_rolling_maintenance_step(a, STEP(DRAIN));
	return 0;
}

/* ---- pause, resume, abort ----------------------------------------------------------------------- */

static void cancel_maintenance_batch_drain(struct model_apply *a, const char *reason)
{
	for (size_t i = 0; a->s->roll->step == STEP(DRAIN) && i < derived_maintenance_batch_size(a->s->roll); i++) {
		const Gantry__Host *h = model_rolling_maint_host(a->m, i);

		if (h && model_is_host_held_by_roll(h))
			set_rolling_maint_host_mode(a, h, MODE(ACTIVE), reason);
	}
}

static void pause_rolling_maintenance(struct model_apply *a, const char *reason)
{
	Gantry__Roll *roll = a->s->roll;
	char names[ROLL_NAMES_MAX];

	if (roll->paused)
		return;
	cancel_maintenance_batch_drain(a, "rolling maintenance is paused");
	roll->paused = true;
	pb_set_string(&roll->why_paused, *reason ? reason : "an administrator has paused it");
	model__log_event(a, WARNING, "cluster", a->s->cluster_name, "roll-paused",
			 "rolling maintenance is paused at %s: %s; 'clusterctl cluster roll resume' continues it",
			 model_rolling_maint_host_names(roll, names, sizeof(names)), roll->why_paused);
}

static bool is_any_batch_host_in_maintenance(const struct model *m)
{
	for (size_t i = 0; i < derived_maintenance_batch_size(m->state->roll); i++)
		if (model_rolling_maint_host(m, i) && model_rolling_maint_host(m, i)->mode == MODE(MAINTENANCE))
			return true;
	return false;
}

/* Takes the hosts in hand over, whatever has happened to them during the pause. Returns the step to continue with. */
static Gantry__RollStep take_over_maintenance_batch(struct model_apply *a)
{
	Gantry__RollStep step = a->s->roll->step;

	for (size_t i = 0; i < derived_maintenance_batch_size(a->s->roll); i++) {
		const Gantry__Host *h = model_rolling_maint_host(a->m, i);

		if (h && !model_is_host_in_standby(h) && !(h->mode == MODE(DRAINING) && h->drain->going_down))
			drain_host_for_roll(a, h);
		if (!h || h->mode != MODE(MAINTENANCE))
			step = STEP(DRAIN);
		else if (step == STEP(REBOOT) && !model_rolling_maint_host_rebooted(a->m, i))
			step = STEP(WORK);
	}
	return step;
}

static void repeat_failed_returns(struct model_apply *a)
{
	for (size_t i = 0; i < a->s->n_tasks; i++) {
		Gantry__Domain *d = model_rolling_maint_failed_return(a->m, a->s->tasks[i]);

		if (!d || model_domain_migration(a->m, d))
			continue;
		pb_set_string(&d->home, a->s->tasks[i]->destination);
		model__index_domain_changed(a->m, d);
	}
	if (model_feature_level(a->m) >= LEVEL_1_1)
		a->s->roll->first_task_id = a->s->next_task_id;
}

static void resume_rolling_maintenance(struct model_apply *a)
{
	Gantry__Roll *roll = a->s->roll;
	char names[ROLL_NAMES_MAX];

	if (!roll->paused)
		return;
	roll->paused = false;
	pb_set_string(&roll->why_paused, NULL);
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "roll-resumed",
			 "rolling maintenance continues with %s",
			 model_rolling_maint_host_names(roll, names, sizeof(names)));
	if (roll->step == STEP(RETURN)) {
		repeat_failed_returns(a);
		return;
	}
	const Gantry__RollStep step = roll->live_update ? roll->step : take_over_maintenance_batch(a);

	/* Scripts that are still running continue. */
	if (step != roll->step || step != STEP(WORK) || roll->n_failed ||
	    roll->n_worked >= derived_maintenance_batch_size(roll))
		enter_rolling_maintenance_step(a, step);
}

static void abort_rolling_maintenance(struct model_apply *a, const char *reason)
{
	Gantry__Roll *roll = a->s->roll;
	char names[ROLL_NAMES_MAX];
	bool left;

	cancel_maintenance_batch_drain(a, "rolling maintenance was aborted");
	left = is_any_batch_host_in_maintenance(a->m);
	model_rolling_maint_host_names(roll, names, sizeof(names));
	roll->step = STEP(ABORTED);
	roll->paused = false;
	if (left)
		model__log_event(a, WARNING, "cluster", a->s->cluster_name, "roll-aborted",
				 "rolling maintenance was aborted%s%s; %s stay%s in maintenance until 'clusterctl host "
				 "return %s'",
				 *reason ? ": " : "", reason, names, roll->in_hand > 1 ? "" : "s",
				 roll->in_hand > 1 ? "HOST" : names);
	else
		model__log_event(a, WARNING, "cluster", a->s->cluster_name, "roll-aborted",
				 "rolling maintenance was aborted%s%s", *reason ? ": " : "", reason);
}

int model__roll_control(struct model_apply *a, const Gantry__CmdRollControl *c)
{
	if (!model_rolling_maint_is_active(a->m))
		return model__refuse(a, STATUS(NO_SUCH),
				     "no rolling maintenance is in progress: 'clusterctl cluster roll' starts it");
	if (c->step_index && c->step_index != a->s->roll->step_index)
		return model__refuse(a, STATUS(RETRY),
				     "the rolling maintenance has ended, or continued with another step");
	switch (c->verb) {
	case VERB(PAUSE):
		pause_rolling_maintenance(a, c->reason);
		return 0;
	case VERB(RESUME):
		resume_rolling_maintenance(a);
		return 0;
	case VERB(ABORT):
		abort_rolling_maintenance(a, c->reason);
		return 0;
	default:
		return model__refuse(a, STATUS(BAD_DATA), "a roll cannot do this (%d)", c->verb);
	}
}

/* ---- steps on the host --------------------------------------------------------------------------------- */

static size_t limit_steps(size_t n)
{
	return n < LIMIT_MAINTENANCE_STEPS ? n : LIMIT_MAINTENANCE_STEPS;
}

void model__set_maintenance_steps(Gantry__Host *h, const Gantry__Host *reported)
{
	pb_set_string_array(&h->maintenance_steps, &h->n_maintenance_steps, reported->maintenance_steps,
			    limit_steps(reported->n_maintenance_steps));
	pb_set_string_array(&h->unexecutable_steps, &h->n_unexecutable_steps, reported->unexecutable_steps,
			    limit_steps(reported->n_unexecutable_steps));
}

Gantry__MaintenanceGoal *model__build_host_maintenance_goal(const struct model *m, const char *host)
{
	const Gantry__Roll *roll = m->state->roll;
	size_t i = host_index_in_maintenance_batch(m, host);
	Gantry__MaintenanceGoal *goal;

	if (i == LIMIT_HOSTS || pb_strings_contain(roll->failed, roll->n_failed, host) ||
	    (roll->step == STEP(WORK) ? is_host_maintenance_work_done(roll, host)
				      : !model_rolling_maint_is_rebooting(m, model_host(m, host))))
		return NULL;
	/* The leader's pause would come too late. */
	if (roll->step == STEP(REBOOT) &&
	    (sync_replica_find_served_volume(m->state, host) || model_host_has_domains(m, model_host(m, host))))
		return NULL;
	goal = PB_NEW(Gantry__MaintenanceGoal, gantry__maintenance_goal__init);
	goal->id = roll->step_index;
	if (roll->step == STEP(REBOOT))
		goal->reboot = roll->boots[i];
	return goal;
}

Gantry__CmdRollReport *model__build_maintenance_result_cmd(const struct model *m, const char *host,
							   const Gantry__MaintenanceReport *reported)
{
	Gantry__MaintenanceGoal *goal = reported ? model__build_host_maintenance_goal(m, host) : NULL;
	bool ours = goal && goal->id == reported->id && (!*goal->reboot || !reported->ok);
	Gantry__CmdRollReport *c;

	free(goal);
	if (!ours)
		return NULL;
	c = PB_NEW(Gantry__CmdRollReport, gantry__cmd_roll_report__init);
	pb_set_string(&c->host, host);
	c->step_index = reported->id;
	c->ok = reported->ok;
	pb_set_string(&c->text, reported->text);
	return c;
}
