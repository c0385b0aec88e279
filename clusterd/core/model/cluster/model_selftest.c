#include "clusterd/core/model/cluster/model_selftest.h"

#include <stdio.h>

#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/uuid.h"
#include "lib/cluster/condition.h"
#include "lib/rpc/selftest_guest.h"
#include "lib/spec/spec.h"

#define DESTROY GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY
#define DOMAINS_NAMED 5 /* in a refusal */

static bool is_step_open(const Gantry__SelftestStep *s)
{
	return s->state == SELFTEST(PENDING) || s->state == SELFTEST(RUNNING);
}

size_t model_selftest_position(const Gantry__Selftest *t)
{
	size_t at = 0;

	while (at < t->n_steps && !is_step_open(t->steps[at]))
		at++;
	return at;
}

const Gantry__SelftestStep *model_selftest_find_step(const Gantry__Selftest *t, Gantry__SelftestAction action)
{
	for (size_t i = 0; i < t->n_steps; i++)
		if (t->steps[i]->action == action)
			return t->steps[i];
	return NULL;
}

const char *model_selftest_disk_pool(const Gantry__Selftest *t, size_t n)
{
	for (size_t i = 0; i < t->n_steps; i++)
		if (t->steps[i]->action == ACTION(CREATE_VOLUME) && t->steps[i]->state == SELFTEST(PASSED) && n-- == 0)
			return t->steps[i]->pool;
	return NULL;
}

const Gantry__Volume *model_selftest_leftover_volume(const struct model *m, const Gantry__Selftest *t)
{
	const Gantry__Volume *found = NULL;

	for (size_t i = 0; i < t->n_steps; i++) {
		const Gantry__SelftestStep *s = t->steps[i];
		const Gantry__Volume *v =
			s->action == ACTION(CREATE_VOLUME) && s->task_id ? model_volume(m, s->pool, t->name) : NULL;

		/* A deletion that has failed has left a reason, and must not hold up the others. */
		if (v && v->state == VOL(READY) && !v->why)
			return v;
		if (v && (!found || v->state == VOL(READY)))
			found = v;
	}
	return found;
}

bool model_selftest_has_fenced(const struct model *m, const Gantry__Host *h)
{
	const Gantry__Task *task = model_selftest_task(m);

	return task && model_str_equal(task->selftest->fenced_host, h->name);
}

/* ---- may a host be switched off? ------------------------------------------------------- */

/* A guest in post-copy needs its source too. */
static bool does_domain_need_host(const struct model *m, const Gantry__Domain *d, const char *host)
{
	const Gantry__Task *move = model_domain_migration(m, d);

	return model_str_equal(d->host, host) || (move && model_str_equal(model_migration_reserved_host(move), host));
}

char *model_describe_power_off_obstacle(const struct model *m, const Gantry__Host *h, bool for_selftest)
{
	_cleanup_free_ char *needed = model_describe_diskless_user(m, h->name);
	struct buf names = {0};
	char *obstacle = NULL;
	size_t n = 0;

	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!(for_selftest && d->selftest) && does_domain_need_host(m, d, h->name) && n++ < DOMAINS_NAMED)
			buf_printf(&names, "%s%s%s", names.len ? ", " : "", d->spec->name,
				   model_str_equal(d->host, h->name) ? "" : " (migrating)");
	}
	if (n > DOMAINS_NAMED)
		buf_printf(&names, " and %zu more", n - DOMAINS_NAMED);
	if (n)
		obstacle = str_printf("host '%s' is not switched off while it runs domains: %s; move them away with "
				      "'clusterctl host drain %s', then run 'clusterctl host return %s --stay'",
				      h->name, buf_str(&names), h->name, h->name);
	else if (needed)
		obstacle = str_printf("host '%s' is not switched off: %s", h->name, needed);
	else if (h->leftovers)
		obstacle = str_printf("host '%s' is not switched off while it runs %u QEMUs that the cluster does not "
				      "know; see 'clusterctl cluster verify'",
				      h->name, h->leftovers);
	buf_free(&names);
	return obstacle;
}

/* One of two members continues when the other one is confirmed off. */
static bool does_quorum_survive_without(const struct model *m, const Gantry__Host *h)
{
	size_t others = 0;

	for (size_t i = 0; i < m->state->n_voters; i++) {
		const Gantry__Host *voter = model_host_by_node_id(m, m->state->voters[i]);

		others += voter != h && model_is_host_ready(voter);
	}
	return !model_is_voter(m->state, h->node_id) || 2 * others > m->state->n_voters ||
	       (others == 1 && m->state->n_voters == 2);
}

/* Runs when the test starts, and again in the command that fences the host. */
static int check_fence_host(struct model_apply *a, const char *name)
{
	const Gantry__Host *h = model_host(a->m, name);
	_cleanup_free_ char *obstacle = NULL;

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'", name);
	if (!model_is_host_ready(h))
		return model__refuse(a, STATUS(CONSTRAINT), "host '%s' is not online; see 'clusterctl host show %s'",
				     name, name);
	if (h->mode != MODE(ACTIVE) && h->mode != MODE(CORDONED))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is %s, and cannot run the test's guest: run 'clusterctl host return %s "
				     "--stay', which leaves it empty",
				     name, model_host_mode_string(h), name);
	if (!model_host_has_power_control(h))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' has no fence device that switches its power: give it one with "
				     "'clusterctl fence set %s AGENT key=value...'",
				     name, name);
	if (model_is_ha_disarmed(a->m))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "no failover can be tested while HA is disarmed: run 'clusterctl ha arm'");
	if (!does_quorum_survive_without(a->m, h))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "host '%s' is not switched off, because the cluster would lose its quorum: the "
				     "other members have to be online ('clusterctl cluster status')",
				     name);
	obstacle = model_describe_power_off_obstacle(a->m, h, true);
	return obstacle ? model__refuse(a, STATUS(CONSTRAINT), "%s", obstacle) : 0;
}

/* ---- the start ------------------------------------------------------------------------- */

static bool is_plan_valid(const Gantry__Selftest *t)
{
	return t && model__name_ok(t->name) && uuid_is_valid(t->uuid) && !*t->fenced_host && t->n_steps &&
	       t->steps[t->n_steps - 1]->action == ACTION(CLEAN_UP) &&
	       t->steps[t->n_steps - 1]->state == SELFTEST(PENDING);
}

int model__selftest_start(struct model_apply *a, const Gantry__CmdSelftestStart *c)
{
	const Gantry__Task *other = model_selftest_task(a->m);
	const Gantry__SelftestStep *start = c->plan ? model_selftest_find_step(c->plan, ACTION(START)) : NULL;
	Gantry__Task *task;

	if (other)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "a self-test is in progress already: see 'clusterctl task watch %llu'",
				     (unsigned long long)other->id);
	if (model_rolling_maint_is_active(a->m))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "rolling maintenance is in progress: wait until it has finished ('clusterctl "
				     "cluster roll status')");
	if (!start || !is_plan_valid(c->plan))
		return model__refuse(a, STATUS(BAD_DATA), "the self-test has no valid plan");
	if (*c->fence_host && check_fence_host(a, c->fence_host))
		return (int)a->result->status;
	if (!*start->host)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "no host accepts the self-test's guest now; see 'clusterctl host list'");
	if (*c->fence_host && !model_selftest_find_step(c->plan, ACTION(FAILOVER)))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "a failover needs '%s' and another host that can run the same guest; "
				     "'clusterctl cluster selftest' shows why hosts are skipped",
				     c->fence_host);
	task = model__task_new(a, KIND(SELFTEST), NULL);
	task->selftest = pb_clone(c->plan);
	pb_set_string(&task->domain_name, c->plan->name);
	a->result->task_id = task->id;
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "selftest-begun",
			 "task %llu: the self-test has begun%s%s", (unsigned long long)task->id,
			 *c->fence_host ? "; it will switch off " : "", c->fence_host);
	return 0;
}

/* ---- the work of the steps ------------------------------------------------------------- */

/* The host that the user has named for the failover may be cordoned. */
static bool is_fence_host(const Gantry__Selftest *t, const char *host)
{
	const Gantry__SelftestStep *failover = model_selftest_find_step(t, ACTION(FAILOVER));

	return failover && model_str_equal(failover->host, host);
}

static int create_test_volume(struct model_apply *a, const Gantry__Selftest *t, const Gantry__SelftestStep *s)
{
	Gantry__Volume v = GANTRY__VOLUME__INIT;

	v.pool = s->pool;
	v.name = t->name;
	v.host = s->host;
	v.size_bytes = (uint64_t)SELFTEST_DISK_MIB << 20;
	v.format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	return model__volume_create(a, &(const Gantry__CmdVolumeCreate){.volume = &v});
}

/* Owner: caller. */
static Gantry__DomainSpec *new_guest_spec(const Gantry__Task *task)
{
	const Gantry__Selftest *t = task->selftest;
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&spec->name, t->name);
	pb_set_string(&spec->uuid, t->uuid);
	pb_set_string(&spec->kernel, t->kernel);
	spec->cmdline = str_printf(SELFTEST_SEED_OPTION "%u", (unsigned)task->id);
	spec->memory_bytes = (uint64_t)SELFTEST_MEMORY_MIB << 20;
	/* A guest that has booted again would pass the check of its memory. */
	spec->on_reboot = spec->on_crash = spec->on_watchdog = DESTROY;
	spec->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_SHUTDOWN;
	for (size_t n = 0; n < SELFTEST_DISKS_MAX && model_selftest_disk_pool(t, n); n++) {
		Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

		disk->vdev = str_printf("xvd%c", (char)('a' + n));
		pb_set_string(&disk->pool, model_selftest_disk_pool(t, n));
		pb_set_string(&disk->volume, t->name);
		PB_APPEND(spec, disks, disk);
	}
	spec_fill_defaults(spec, (const uint8_t[64]){0});
	return spec;
}

static int start_guest(struct model_apply *a, const Gantry__Task *task, const Gantry__SelftestStep *s)
{
	Gantry__CmdDomainCreate c = {.spec = new_guest_spec(task),
				     .start = true,
				     .no_ha = true,
				     .host = s->host,
				     .to_cordoned = is_fence_host(task->selftest, s->host)};
	int rc = model__domain_create(a, &c);

	if (!rc) {
		Gantry__Domain *d = model_domain_by_uuid(a->m, c.spec->uuid);

		d->selftest = true;
		d->policy->priority = 0; /* it preempts no other domain */
		a->result->task_id = d->task_id;
	}
	gantry__domain_spec__free_unpacked(c.spec, NULL);
	return rc;
}

static int request_round(struct model_apply *a, Gantry__Selftest *t, const Gantry__Domain *d, Gantry__SelftestStep *s)
{
	_cleanup_free_ char *value = str_printf("check %u %zu", t->round + 1, d->spec->n_disks);
	int rc = model__xenstore_data_set(a, &(const Gantry__CmdXenstoreDataSet){.domain = t->uuid,
										 .key = (char *)"/" SELFTEST_KEY,
										 .value = value});

	if (!rc) {
		t->round++;
		pb_set_string(&s->host, d->host);
	}
	return rc;
}

static int migrate_guest(struct model_apply *a, const Gantry__Selftest *t, const Gantry__SelftestStep *s,
			 const ProtobufCBinaryData *token)
{
	Gantry__CmdMigrateStart c = GANTRY__CMD_MIGRATE_START__INIT;
	Gantry__MigrationOptions options = GANTRY__MIGRATION_OPTIONS__INIT;

	options.to_cordoned = is_fence_host(t, s->host);
	c.domain = t->uuid;
	c.destination = s->host;
	c.token = *token;
	c.options = &options;
	return model__migrate_start(a, &c);
}

/* Only in this step is the guest an HA domain: otherwise it would count for the capacity that is reserved for them. */
static int fence_host_of_guest(struct model_apply *a, Gantry__Selftest *t, Gantry__Domain *d,
			       const Gantry__SelftestStep *s)
{
	int rc = check_fence_host(a, s->host);

	if (!rc && (!model_str_equal(d->host, s->host) || d->state != DOM(RUNNING)))
		rc = model__refuse(a, STATUS(CONSTRAINT), "the guest no longer runs on %s: run the test again",
				   s->host);
	if (!rc)
		rc = model__fence_run(a, &(const Gantry__CmdFenceRun){.host = s->host, .reason = (char *)"self-test"});
	if (rc)
		return rc;
	d->ha = true;
	t->generation = d->generation;
	pb_set_string(&t->fenced_host, s->host);
	pb_set_string(&t->fenced_boot, model_host(a->m, s->host)->boot);
	return 0;
}

/* Removes the next thing that can be removed now. */
static int clean_up(struct model_apply *a, const Gantry__Selftest *t, const Gantry__Domain *d)
{
	const Gantry__Volume *v = model_selftest_leftover_volume(a->m, t);

	if (d && (*d->host || model_domain_needs_placement(d)))
		return model__domain_goal(a, &(const Gantry__CmdDomainGoal){.domain = t->uuid,
									    .goal = GOAL(STOPPED),
									    .how = (char *)"destroy"});
	if (d && model_domain_task(a->m, d))
		return model__refuse_domain_busy(a, d, model_domain_task(a->m, d));
	if (d) {
		model__unregister_domain_snapshots(a, d);
		model__discard_domain_saved_state(a, d);
		model__domain_unregister(a, d);
		return 0;
	}
	if (!v || v->state != VOL(READY))
		return 0;
	return model__volume_delete(a,
				    &(const Gantry__CmdVolumeDelete){.pool = v->pool, .name = v->name, .force = true});
}

/* Sets a->result->task_id if a task does the work. */
static int begin_step_work(struct model_apply *a, Gantry__Task *task, Gantry__SelftestStep *s,
			   const Gantry__CmdSelftestAdvance *c)
{
	Gantry__Selftest *t = task->selftest;
	Gantry__Domain *d = model_domain_by_uuid(a->m, t->uuid);

	d = d && d->selftest ? d : NULL;
	if (!d && (s->action == ACTION(VERIFY) || s->action == ACTION(MIGRATE) || s->action == ACTION(FAILOVER)))
		return model__refuse(a, STATUS(NO_SUCH), "somebody has deleted the domain %s", t->name);
	switch (s->action) {
	case ACTION(CREATE_VOLUME):
		return create_test_volume(a, t, s);
	case ACTION(START):
		return start_guest(a, task, s);
	case ACTION(VERIFY):
		return request_round(a, t, d, s);
	case ACTION(MIGRATE):
		return migrate_guest(a, t, s, &c->token);
	case ACTION(FAILOVER):
		return fence_host_of_guest(a, t, d, s);
	case ACTION(CLEAN_UP):
		/* With a text the leader only says what the step waits for. */
		return *c->text ? 0 : clean_up(a, t, d);
	default:
		return 0;
	}
}

static int begin_step(struct model_apply *a, Gantry__Task *task, Gantry__SelftestStep *s,
		      const Gantry__CmdSelftestAdvance *c)
{
	int rc;

	if (s->state == SELFTEST(RUNNING) && s->action != ACTION(CLEAN_UP))
		return model__refuse(a, STATUS(RETRY), "this step of the self-test has begun already");
	rc = begin_step_work(a, task, s, c);
	if (rc)
		return rc;
	if (s->state == SELFTEST(PENDING))
		s->begun_ms = a->cmd->time_ms;
	s->state = SELFTEST(RUNNING);
	s->task_id = a->result->task_id;
	if (*c->text)
		pb_set_string(&s->text, c->text);
	return 0;
}

/* ---- the end --------------------------------------------------------------------------- */

/* Returns how many steps it has skipped. */
static size_t skip_to_clean_up(Gantry__Selftest *t)
{
	size_t n = 0;

	for (size_t i = 0; i < t->n_steps; i++) {
		Gantry__SelftestStep *s = t->steps[i];

		if (!is_step_open(s) || s->action == ACTION(CLEAN_UP) ||
		    (s->action == ACTION(POWER_ON) && *t->fenced_host))
			continue;
		s->state = SELFTEST(SKIPPED);
		n++;
	}
	return n;
}

int model__selftest_cancel(struct model_apply *a, Gantry__Task *task)
{
	if (!skip_to_clean_up(task->selftest) && !task->cancel_requested)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "task %llu only cleans up now: wait for it with 'clusterctl task watch %llu'",
				     (unsigned long long)task->id, (unsigned long long)task->id);
	task->cancel_requested = true;
	return 0;
}

static void end_selftest(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__Selftest *t = task->selftest;
	unsigned long long id = task->id;
	const char *cluster = a->s->cluster_name;

	for (size_t i = 0; i < t->n_steps; i++) {
		if (t->steps[i]->state != SELFTEST(FAILED))
			continue;
		model__log_event(a, ERROR, "cluster", cluster, "selftest-failed",
				 "task %llu: the self-test has failed: %s", id, t->steps[i]->text);
		model__task_end(a, task, TASK(FAILED), WHY_TEXT(a, t->steps[i]->text));
		return;
	}
	model__log_event(a, INFO, "cluster", cluster, task->cancel_requested ? "selftest-cancelled" : "selftest-passed",
			 "task %llu: the self-test %s", id, task->cancel_requested ? "was cancelled" : "has passed");
	if (!task->cancel_requested)
		a->s->selftest_passed_ms = a->cmd->time_ms;
	model__task_end(a, task, task->cancel_requested ? TASK(CANCELLED) : TASK(DONE), NULL);
}

/* A fence device that confirms without effect stays a danger after the test. */
static void end_power_on(struct model_apply *a, Gantry__Selftest *t, const Gantry__SelftestStep *s)
{
	Gantry__Host *h = model_host(a->m, t->fenced_host);

	if (model_is_host_ready(h) && s->state != SELFTEST(SKIPPED))
		model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_FENCE_INEFFECTIVE),
				     model_str_equal(h->boot, t->fenced_boot)
					     ? "it kept running after its fence device had confirmed that it is off: a "
					       "failover could damage disks"
					     : "");
	pb_set_string(&t->fenced_host, NULL);
}

/* The test goes on after a failure as long as its guest is intact, to find all faults in one run. */
static void end_step(struct model_apply *a, Gantry__Task *task, Gantry__SelftestStep *s,
		     const Gantry__CmdSelftestAdvance *c)
{
	Gantry__Selftest *t = task->selftest;
	const Gantry__Task *work = model_task(a->m, s->task_id);
	Gantry__Domain *d = model_domain_by_uuid(a->m, t->uuid);

	if (s->state == SELFTEST(RUNNING) && a->cmd->time_ms > s->begun_ms)
		s->took_ms = a->cmd->time_ms - s->begun_ms;
	s->state = c->state;
	pb_set_string(&s->text, c->text);
	if (s->state == SELFTEST(PASSED) && work && work->figures) {
		s->took_ms = work->figures->total_ms;
		s->downtime_ms = work->figures->downtime_ms;
	}
	if (s->action == ACTION(FAILOVER) && s->state == SELFTEST(PASSED))
		s->downtime_ms = s->took_ms;
	if (s->action == ACTION(FAILOVER) && d && d->selftest && *d->host)
		d->ha = false;
	if (s->action == ACTION(POWER_ON))
		end_power_on(a, t, s);
	if (s->state != SELFTEST(PASSED) &&
	    (s->action == ACTION(START) || s->action == ACTION(VERIFY) || s->action == ACTION(FAILOVER)))
		skip_to_clean_up(t);
	if (model_selftest_position(t) == t->n_steps)
		end_selftest(a, task);
}

int model__selftest_advance(struct model_apply *a, const Gantry__CmdSelftestAdvance *c)
{
	Gantry__Task *task = model_selftest_task(a->m);

	if (!task || task->id != c->task_id || c->step != model_selftest_position(task->selftest))
		return model__refuse(a, STATUS(RETRY), "this step of the self-test is over");
	if (c->state == SELFTEST(RUNNING))
		return begin_step(a, task, task->selftest->steps[c->step], c);
	if (c->state != SELFTEST(PASSED) && c->state != SELFTEST(FAILED) && c->state != SELFTEST(SKIPPED))
		return model__refuse(a, STATUS(BAD_DATA), "a step of the self-test cannot end in state %d", c->state);
	end_step(a, task, task->selftest->steps[c->step], c);
	return 0;
}
