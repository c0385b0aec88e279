/* Drains hosts (HostMode DRAINING). Domains are migrated first. Those that cannot be are saved or shut down, in the
 * reverse of their start order, and wait for their host. The drain's tasks in the model show what was tried, so the
 * next leader continues; only the time that a guest was waited for starts again. A domain with devices of its host is
 * shut down, and starts on another host if that has free ones.
 *
 * Domains that a rule keeps together move as a group. When a host is active again, the domains that left it for a drain
 * (Domain.home) return. */
#include <limits.h>
#include <stdio.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/drain.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"

#define WAITING 2		/* queued moves besides those in progress */
#define TRIES 2			/* per destination */
#define SAVES_AT_ONCE 4		/* they share a disk */
#define DESTROY_MS 30000	/* for a QEMU that was destroyed */
#define DEGRADED_HOME_MS 300000 /* how long domains wait for a host that is degraded at its return */
#define STARTING_HOST_MS 120000 /* how long domains wait for the agent of their only destination */
#define STOP(x) GANTRY__HOST_STOP__HOST_STOP_##x

/* ---- destinations ------------------------------------------------------------------ */

/* drain NULL: uses the defaults. */
static bool should_migrate_on_drain(const struct model *m, const Gantry__HostDrain *drain, const Gantry__Domain *d)
{
	if (drain && (drain->no_move || drain->move_only))
		return !drain->no_move;
	return derived_domain_drain_action(m->state, d->spec) == STOP(MIGRATE);
}

struct target_rule {
	unsigned tries; /* excludes hosts that have failed this often in the drain; 0: not a drain */
	bool forced;	/* the host may be cordoned */
	bool alone;	/* without its group */
	bool predicts;	/* judges the domain as it will be after the work that the drain waits for */
};

/* Counts the failed moves of this drain to the destination; NULL: to any. */
static unsigned count_failed_migrations(const struct model *m, const Gantry__Domain *d, const char *destination)
{
	const Gantry__Host *source = model_host(m, d->host);
	unsigned n = 0;

	if (MUTANT(drain_forgets_failures))
		return 0;
	for (size_t i = m->state->n_tasks; i-- > 0 && m->state->tasks[i]->id >= source->drain->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		n += task->kind == KIND(MIGRATE) && task->state != TASK(RUNNING) && task->state != TASK(DONE) &&
		     model_str_equal(task->domain_uuid, d->spec->uuid) &&
		     (!destination || model_str_equal(task->destination, destination));
	}
	return n;
}

/* Returns whether a drain waits for work on the domain, after which it still runs. */
static bool is_domain_busy(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);

	return !manager__can_request_migration(m, d) && d->state != DOM(STOPPING) &&
	       !(task && task->kind == KIND(SAVE));
}

static const char *drain_target_rejection_reason(const void *data, const struct model *m, const Gantry__Domain *d,
						 const Gantry__Host *h, char *buf, size_t size)
{
	const struct target_rule *rule = data;
	const Gantry__HostDrain *drain = model_host(m, d->host)->drain;

	if (rule->tries && count_failed_migrations(m, d, h->name) >= rule->tries)
		return "a migration to this host has failed: see 'clusterctl task list'";
	if (drain && !drain->no_move && !should_migrate_on_drain(m, drain, d))
		return "its setting on_host_stop forbids migration";
	return manager__migration_obstacle(m, d, h,
					   (rule->forced ? OBSTACLE_FORCED : 0) |
						   (rule->predicts && is_domain_busy(m, d) ? OBSTACLE_ONCE_IDLE : 0),
					   buf, size);
}

/* Returns the host (NULL: any) if the domain could move there now; otherwise NULL and the reason. */
static const Gantry__Host *find_migration_target(struct planner *planner, const Gantry__Domain *d, const char *host,
						 struct target_rule rule, struct buf *ret_why)
{
	return planner_choose_migration_host(planner, d,
					     (struct planner_request){.host = host,
								      .keeps_reserve = true,
								      .with_group = !rule.alone,
								      .constraint = drain_target_rejection_reason,
								      .constraint_data = &rule},
					     ret_why);
}

/* Returns the host if the domain can move there, whatever the rules and a cordon demand; otherwise NULL and why. */
static const Gantry__Host *forced_drain_target(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
					       bool predicts, struct buf *ret_why)
{
	const struct target_rule rule = {.tries = TRIES, .forced = true, .predicts = predicts};
	char text[ERR_TEXT_MAX];
	/* The drain stays in effect, so the destination's own drain may have begun long after the command. */
	const char *obstacle = h->drain ? "it is draining or in maintenance itself: choose another host"
					: drain_target_rejection_reason(&rule, m, d, h, text, sizeof(text));

	buf_printf(ret_why, "%s: %s", h->name, obstacle ?: "the drain forces this destination");
	return obstacle ? NULL : h;
}

/* Hosts without failures are preferred. */
static const Gantry__Host *find_drain_destination(struct planner *planner, const Gantry__HostDrain *drain,
						  const Gantry__Domain *d, bool failed, struct target_rule rule,
						  struct buf *ret_why)
{
	const Gantry__Host *h = NULL;

	for (unsigned tries = 1; !h && tries <= (failed ? TRIES : 1); tries++) {
		ret_why->len = 0;
		rule.tries = failed ? tries : 0;
		h = find_migration_target(planner, d, drain ? drain->destination : NULL, rule, ret_why);
	}
	return h;
}

/* Returns the destination of a drained domain and the reason for it, or NULL and why there is none. *ret_alone: its
 * group does not move along. A group that cannot move as one is only split if the alternative is to stop all of it. */
static const Gantry__Host *choose_drain_target(struct planner *planner, const struct model *m, const Gantry__Domain *d,
					       bool predicts, bool *ret_alone, struct buf *ret_why)
{
	const Gantry__HostDrain *drain = model_host(m, d->host)->drain;
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(planner, d);
	const Gantry__Host *h;
	struct target_rule rule = {.predicts = predicts};
	bool failed = false;

	*ret_alone = drain && drain->migration && drain->migration->to_cordoned && model_host(m, drain->destination);
	if (*ret_alone)
		return forced_drain_target(m, d, model_host(m, drain->destination), predicts, ret_why);
	for (size_t i = 0; drain && group[i]; i++)
		failed = failed || count_failed_migrations(m, group[i], NULL);
	h = find_drain_destination(planner, drain, d, failed, rule, ret_why);
	*ret_alone = rule.alone = !h && group[1] && drain && !drain->move_only;
	return *ret_alone ? find_drain_destination(planner, drain, d, failed, rule, ret_why) : h;
}

/* Returns whether the domain has to wait for work on another one of its group. A host that is going down cannot wait.
 */
static bool is_group_busy(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(manager__get_planner(mgr, m), d);

	for (size_t i = 1; group[i] && !model_is_host_going_down(model_host(m, d->host)); i++)
		if (is_domain_busy(m, group[i]))
			return true;
	return false;
}

/* ---- moves ------------------------------------------------------------------------ */

/* Returns the number of migrations. */
static unsigned propose_drain_migration(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					const Gantry__Host *to, bool alone, unsigned at_once, const char *why)
{
	const Gantry__HostDrain *drain = model_host(m, d->host)->drain;
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;
	uint8_t attempt = (uint8_t)count_failed_migrations(m, d, NULL);
	Gantry__MigrationOptions options;

	how.drain = true;
	how.at_once = at_once;
	if (drain->migration) {
		options = *drain->migration;
		how.options = &options;
		/* The network may have lost its trust since the drain began, and the model would refuse each attempt.
		 */
		if (!SETTING(m->state, MIGRATION_TRUSTED))
			options.plane = GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	}
	if (!alone)
		return manager__propose_group_migration(mgr, m, d, to, &how, attempt, why);
	manager__propose_migration(mgr, m, d, to, &how, attempt, why);
	return 1;
}

/* Reports the reason once and whenever it changes. */
static void report_unmovable_domain(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				    const Gantry__Domain *d, const char *why)
{
	char text[ERR_TEXT_MAX];

	if (!manager__may_repeat_decision(mgr, "note stays", d->spec->uuid, h->drain->first_task_id, NOTE_AGAIN_MS))
		return;
	snprintf(text, sizeof(text), "%s cannot migrate away from %s, which is being drained: %s", d->spec->name,
		 h->name, why);
	manager__log_event(mgr, WARNING, "domain", d->spec->name, "drain-stays", text);
}

/* Starts moves; returns true if any is in progress or due. Two more than can run are queued: the next one starts
 * immediately, and none is planned long before it starts. */
static bool migrate_domains_off_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	unsigned moves = manager__count_host_migrations(m, h->name),
		 at_once = manager__migration_concurrency(mgr, m, h->name), most = at_once + WAITING;

	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Host *to;
		struct buf why = {0};
		bool alone;

		if (moves >= most)
			break;
		if (!manager__can_request_migration(m, d) || !should_migrate_on_drain(m, h->drain, d) ||
		    (d->spec->n_held && !h->drain->move_only) ||
		    planner_is_domain_moving(manager__get_planner(mgr, m), d) || is_group_busy(mgr, m, d))
			continue;
		to = choose_drain_target(manager__get_planner(mgr, m), m, d, false, &alone, &why);
		if (to)
			moves += propose_drain_migration(mgr, m, d, to, alone, at_once, buf_str(&why));
		else
			report_unmovable_domain(mgr, m, h, d, buf_str(&why));
		buf_free(&why);
	}
	return moves;
}

/* ---- domains that cannot move ------------------------------------------------------ */

/* Domains without an order start last and no domain waits for them, so they stop first. */
static unsigned domain_shutdown_order(const Gantry__Domain *d)
{
	return d->policy && d->policy->order ? d->policy->order : UINT_MAX;
}

static void propose_domain_stop(struct manager *mgr, const Gantry__Domain *d, const char *how, const char *why)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "stop", d->spec->uuid, d->generation << 1 | model_str_equal(how, "destroy")))
		return;
	c = manager__propose(mgr, "%s on %s: %s (%s)", d->spec->name, d->host, how, why);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_GOAL;
	c->domain_goal = PB_NEW(Gantry__CmdDomainGoal, gantry__cmd_domain_goal__init);
	c->domain_goal->goal = GOAL(STOPPED);
	c->domain_goal->host_stops = true;
	pb_set_string(&c->domain_goal->domain, d->spec->uuid);
	pb_set_string(&c->domain_goal->how, how);
}

/* Chooses the pool of the first volume. A domain without volumes can only run on this host, so its image can be there,
 * too. */
static void choose_saved_image_location(const struct model *m, const Gantry__Domain *d, Gantry__CmdDomainSave *save)
{
	const char *pool = NULL;
	char text[2 * LIMIT_NAME_CHARS + 64];

	for (size_t i = 0; i < d->spec->n_disks && !pool; i++)
		pool = *d->spec->disks[i]->pool ? d->spec->disks[i]->pool : NULL;
	snprintf(text, sizeof(text), pool ? "%s/%s" : "%s:" PATH_STATE "/saved-%s", pool ? pool : d->host,
		 d->spec->name);
	if (model_saved_image_by_name(m, text))
		snprintf(text + strlen(text), sizeof(text) - strlen(text), "-%llu",
			 (unsigned long long)m->state->next_task_id);
	pb_set_string(pool ? &save->name : &save->path, strchr(text, pool ? '/' : ':') + 1);
}

static void propose_domain_save(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "save", d->spec->uuid, d->generation))
		return;
	c = manager__propose(mgr, "%s is saved, as %s is being drained", d->spec->name, d->host);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_SAVE;
	c->domain_save = PB_NEW(Gantry__CmdDomainSave, gantry__cmd_domain_save__init);
	c->domain_save->host_stops = true;
	pb_set_string(&c->domain_save->domain, d->spec->uuid);
	choose_saved_image_location(m, d, c->domain_save);
}

/* Returns false if its policy forbids it or it has failed before. */
static bool may_save_domain(const struct model *m, const Gantry__Host *h, const Gantry__Domain *d)
{
	if ((h->drain && h->drain->no_save) || derived_domain_drain_action(m->state, d->spec) == STOP(SHUTDOWN) ||
	    d->spec->n_held || d->spec->n_shares || m->state->n_images >= LIMIT_IMAGES ||
	    model__find_restoring_disk(m, d->spec))
		return false;
	for (size_t i = m->state->n_tasks; h->drain && i-- > 0 && m->state->tasks[i]->id >= h->drain->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(SAVE) && task->state != TASK(RUNNING) &&
		    model_str_equal(task->domain_uuid, d->spec->uuid))
			return false;
	}
	return true;
}

/* Returns the host on which a domain with devices can start after its shutdown, and reserves the capacity; or NULL. */
static const Gantry__Host *reserve_restart_host(const struct model *m, struct planner *planner, const Gantry__Host *h,
						const Gantry__Domain *d, struct buf *ret_why)
{
	const Gantry__Host *to = NULL;

	if (!d->spec->n_held || !should_migrate_on_drain(m, h->drain, d))
		return NULL;
	if (manager__is_ha_disarmed(m))
		buf_printf(ret_why, "HA is disarmed ('clusterctl ha arm')");
	else
		to = planner_choose_host(planner, d, &(struct planner_request){.keeps_reserve = true}, ret_why);
	if (to)
		planner_allocate_domain(planner, d, to);
	return to;
}

/* Returns true if the domain is shut down to start elsewhere. */
static bool restart_domain_elsewhere(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				     const Gantry__Domain *d)
{
	char reason[LIMIT_NAME_CHARS + 80];
	struct buf why = {0};
	bool can = d->spec->n_held && reserve_restart_host(m, manager__get_planner(mgr, m), h, d, &why);

	buf_free(&why);
	snprintf(reason, sizeof(reason), "%s is being drained, and a domain with devices cannot migrate", h->name);
	if (can && model_str_empty(d->evicted))
		manager__evict_domain(mgr, d, reason, NULL, true);
	return can;
}

static uint64_t drain_waited_ms(struct manager *mgr, const Gantry__Domain *d, const char *what)
{
	return mgr->now_ms - manager__state_entered_at_ms(mgr, what, d->spec->uuid, d->generation);
}

bool manager__is_drain_evicting(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Host *h = d->spec->n_held && !model_str_empty(d->evicted) ? model_host(m, d->host) : NULL;

	return h && h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING && !h->drain->move_only;
}

/* Destroys a domain that takes too long to shut down. */
static void escalate_overdue_save_or_stop(struct manager *mgr, const struct model *m, const Gantry__Host *h,
					  const Gantry__Domain *d)
{
	uint64_t shutdown_ms = (h->drain->shutdown_s ? h->drain->shutdown_s : DRAIN_SHUTDOWN_S_DEFAULT) * 1000ull,
		 save_ms = (h->drain->save_s ? h->drain->save_s : DRAIN_SAVE_S_DEFAULT) * 1000ull;
	const Gantry__Task *task = model_domain_task(m, d);

	if (d->state != DOM(STOPPING) && task && task->kind == KIND(SAVE) &&
	    drain_waited_ms(mgr, d, "drain-save") >= save_ms)
		propose_domain_stop(mgr, d, "shutdown", "saving it takes too long");
	if (manager__is_drain_evicting(m, d) && model_str_equal(d->stop_how, "shutdown") &&
	    drain_waited_ms(mgr, d, "drain-stop") >= shutdown_ms)
		manager__evict_domain(mgr, d, d->evicted, NULL, false);
	/* A user's shutdown may take its time, unless the host cannot wait. */
	if (d->state != DOM(STOPPING) || !(d->ended_by_host || (h->drain->going_down && model_str_empty(d->evicted))))
		return;
	if (model_str_equal(d->stop_how, "shutdown") && drain_waited_ms(mgr, d, "drain-stop") >= shutdown_ms)
		propose_domain_stop(mgr, d, "destroy", "it does not shut down in time");
	else if (model_str_equal(d->stop_how, "destroy") && drain_waited_ms(mgr, d, "drain-end") >= DESTROY_MS &&
		 manager__may_propose(mgr, "stuck", d->spec->uuid, d->generation))
		manager__log_event(mgr, ERROR, "domain", d->spec->name, "drain-stuck",
				   "its QEMU process does not exit, which blocks the drain: see 'journalctl -u "
				   "gantry-agent' on its host");
}

static void stop_domains_left_after_drain(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	unsigned order = 0, saving = 0;

	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_task(m, d);

		if (domain_shutdown_order(d) > order)
			order = domain_shutdown_order(d);
		saving += task && task->kind == KIND(SAVE);
	}
	/* Those that are shutting down already have the first claim to the devices of other hosts. */
	MODEL_EACH_ON (i, m, h->name)
		if (!model_str_empty(m->state->domains[i]->evicted))
			restart_domain_elsewhere(mgr, m, h, m->state->domains[i]);
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];

		if (domain_shutdown_order(d) != order)
			continue;
		if (!manager__can_request_migration(m, d)) {
			escalate_overdue_save_or_stop(mgr, m, h, d);
		} else if (is_group_busy(mgr, m, d) || restart_domain_elsewhere(mgr, m, h, d)) {
			continue;
		} else if (!may_save_domain(m, h, d)) {
			propose_domain_stop(mgr, d, "shutdown", "its host is being drained");
		} else if (saving < SAVES_AT_ONCE) {
			propose_domain_save(mgr, m, d);
			saving++;
		}
	}
}

/* ---- one host ------------------------------------------------------------------------- */

static bool may_drain_wait_for_hosts(const Gantry__Host *h)
{
	return !model_is_host_going_down(h) && !h->drain->no_move;
}

/* Returns whether the agent of a host that could take the domain is starting, and has not taken too long. */
static bool is_destination_starting(struct manager *mgr, const struct model *m, const Gantry__HostDrain *drain,
				    const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *to = m->state->hosts[i];

		if (to->state == HOST(ONLINE) && !model_is_host_cordoned(to) &&
		    (!to->agent_connected || host_qemu_is_being_probed(to)) &&
		    (!*drain->destination || model_str_equal(drain->destination, to->name)) &&
		    manager__would_fit_once_ready(mgr, m, d, to))
			return drain_waited_ms(mgr, d, "drain-destination") < STARTING_HOST_MS;
	}
	return false;
}

/* Returns whether a domain that has no destination will have one soon. Wakes a host for it if necessary. */
static bool await_destination(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	bool waits = false, waking = false;

	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!manager__can_request_migration(m, d) || !should_migrate_on_drain(m, h->drain, d) ||
		    d->spec->nomigrate || d->spec->n_held)
			continue;
		if (is_destination_starting(mgr, m, h->drain, d))
			waits = true;
		else if (!waking && !*h->drain->destination)
			waking = manager__wake_any_host_for_domain(mgr, m, d);
	}
	return waits || waking;
}

/* Returns a missing host. Its domains may need the capacity, or it may return and take domains, so no guest is ended
 * before that is known, unless the drained host must go down in any case. */
static const Gantry__Host *find_offline_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	for (size_t i = 0; i < m->state->n_hosts && may_drain_wait_for_hosts(h); i++) {
		const Gantry__Host *other = m->state->hosts[i];

		if (manager__is_down_for_maintenance(m, other))
			continue;
		if (other->state == HOST(LOST) || other->state == HOST(FENCING) ||
		    (other->state == HOST(ONLINE) && !manager__is_host_in_membership(mgr, other)))
			return other;
	}
	return NULL;
}

static void report_drain_waiting(struct manager *mgr, const Gantry__Host *h, const Gantry__Host *for_whom)
{
	char text[ERR_TEXT_MAX];

	if (!manager__may_repeat_decision(mgr, "note drain", h->name,
					  h->drain->first_task_id ^ for_whom->incarnation << 32, NOTE_AGAIN_MS))
		return;
	snprintf(text, sizeof(text),
		 "the drain of %s stops no domain until %s is back or fenced; if that host is off, run 'clusterctl "
		 "fence confirm %s'",
		 h->name, for_whom->name, for_whom->name);
	manager__log_event(mgr, WARNING, "host", h->name, "drain-waits", text);
}

static void propose_host_maintenance(struct manager *mgr, const Gantry__Host *h)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "mode", h->name, h->drain->first_task_id))
		return;
	c = manager__propose(mgr, "%s is empty", h->name);
	c->body_case = GANTRY__COMMAND__BODY_HOST_MODE;
	c->host_mode = PB_NEW(Gantry__CmdHostMode, gantry__cmd_host_mode__init);
	c->host_mode->mode = GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE;
	pb_set_string(&c->host_mode->host, h->name);
}

static void drain_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	const Gantry__Host *other;

	/* If the host died, its domains started elsewhere, so it is empty, too. */
	if (model_is_host_drained(m, h)) {
		propose_host_maintenance(mgr, h);
		return;
	}
	if (!manager__is_host_ready(mgr, h) || migrate_domains_off_host(mgr, m, h) || h->drain->move_only)
		return;
	other = find_offline_host(mgr, m, h);
	if (other)
		report_drain_waiting(mgr, h, other);
	else if (!may_drain_wait_for_hosts(h) || !await_destination(mgr, m, h))
		stop_domains_left_after_drain(mgr, m, h);
}

bool manager__only_unmovable_vms_left(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				      struct buf *ret_who)
{
	if (manager__count_host_migrations(m, h->name) || !manager__is_host_ready(mgr, h))
		return false;
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		struct buf why = {0};
		bool may, alone;

		may = !manager__can_request_migration(m, d) || is_group_busy(mgr, m, d) ||
		      choose_drain_target(manager__get_planner(mgr, m), m, d, false, &alone, &why);
		if (!may)
			buf_printf(ret_who, "%s%s cannot leave %s: %s", ret_who->len ? "; " : "", d->spec->name,
				   h->name, buf_str(&why));
		buf_free(&why);
		if (may)
			return false;
	}
	return ret_who->len;
}

const Gantry__Host *manager__find_drain_target(struct planner *planner, const struct model *m, const Gantry__Domain *d,
					       const Gantry__Host *hint, struct buf *ret_why)
{
	const struct target_rule rule = {0};
	const Gantry__Host *to = NULL;

	if (manager__is_huge_cluster(m))
		to = (hint ? find_migration_target(planner, d, hint->name, rule, NULL) : NULL)
			     ?: find_migration_target(planner, d, NULL, rule, NULL);
	return to ?: find_migration_target(planner, d, NULL, rule, ret_why);
}

/* ---- predictions ---------------------------------------------------------------------- */

static void add_drain_plan_step(Gantry__CtlPlanned *planned, const char *action, const Gantry__Domain *d,
				const char *to, size_t after, const char *why)
{
	Gantry__PlanStep *step = PB_NEW(Gantry__PlanStep, gantry__plan_step__init);

	pb_set_string(&step->action, action);
	pb_set_string(&step->domain, d->spec->name);
	pb_set_string(&step->from, d->host);
	pb_set_string(&step->to, to);
	pb_set_string(&step->reason, why);
	step->after = (uint32_t)after;
	PB_APPEND(planned, steps, step);
}

static bool drain_plan_has_domain(const Gantry__CtlPlanned *planned, const Gantry__Domain *d)
{
	for (size_t i = 0; i < planned->n_steps; i++)
		if (model_str_equal(planned->steps[i]->domain, d->spec->name))
			return true;
	return false;
}

/* host NULL: where the drain sends it. */
static void predict_drain_migration(const struct model *m, struct planner *planner, const Gantry__Domain *d,
				    const char *host, Gantry__CtlPlanned *planned)
{
	unsigned at_once = model_max_parallel_migrations(m->state);
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(planner, d);
	const Gantry__Task *moving = model_domain_migration(m, d);
	Gantry__PlanBlock *block;
	const Gantry__Host *to;
	struct buf why = {0};
	bool alone = false;

	if (planner_is_domain_moving(planner, d) && drain_plan_has_domain(planned, d))
		return;
	if (!host && moving && !model_str_equal(moving->destination, d->host)) {
		add_drain_plan_step(planned, "migrate", d, moving->destination, 0, "it is already being migrated");
		return;
	}
	to = host ? find_migration_target(planner, d, host, (struct target_rule){.predicts = !moving}, &why)
		  : choose_drain_target(planner, m, d, true, &alone, &why);
	for (size_t i = 0; to && group[i] && !(alone && i); i++) {
		if (i && planner_is_domain_moving(planner, group[i]))
			continue;
		add_drain_plan_step(planned, "migrate", group[i], to->name,
				    planned->n_steps < at_once ? 0 : planned->n_steps - at_once + 1, buf_str(&why));
		planner_allocate_domain(planner, group[i], to);
	}
	if (!to) {
		block = PB_NEW(Gantry__PlanBlock, gantry__plan_block__init);
		pb_set_string(&block->domain, d->spec->name);
		pb_set_string(&block->why, buf_str(&why));
		PB_APPEND(planned, blocked, block);
	}
	buf_free(&why);
}

static void predict_domain_stop_on_drain(const struct model *m, struct planner *planner, const Gantry__Host *h,
					 const Gantry__Domain *d, size_t after, Gantry__CtlPlanned *planned)
{
	struct buf elsewhere = {0};
	const Gantry__Host *to = reserve_restart_host(m, planner, h, d, &elsewhere);
	char why[ERR_TEXT_MAX];

	snprintf(why, sizeof(why), "%s",
		 h->drain && h->drain->no_move ? "it stays with its host" : "its setting on_host_stop requires it");
	for (size_t i = 0; i < planned->n_blocked; i++)
		if (model_str_equal(planned->blocked[i]->domain, d->spec->name))
			snprintf(why, sizeof(why), "it cannot migrate: %s", planned->blocked[i]->why);
	if (elsewhere.len)
		snprintf(why, sizeof(why), "it has a device of its host (%s) and cannot migrate%s%s",
			 d->spec->held[0]->item, to ? "" : ", nor start elsewhere: ", to ? "" : buf_str(&elsewhere));
	add_drain_plan_step(planned,
			    to			       ? "restart"
			    : may_save_domain(m, h, d) ? "save"
						       : "shutdown",
			    d, to ? to->name : "", after, why);
	buf_free(&elsewhere);
}

static bool host_has_busy_domains(const struct model *m, const Gantry__Host *h)
{
	MODEL_EACH_ON (i, m, h->name)
		if (!manager__can_request_migration(m, m->state->domains[i]))
			return true;
	return manager__count_host_migrations(m, h->name);
}

void manager_drain_predict(const struct model *m, struct planner *planner, const Gantry__Host *h,
			   Gantry__CtlPlanned *planned)
{
	unsigned next = UINT_MAX;

	MODEL_EACH_ON (i, m, h->name)
		if (should_migrate_on_drain(m, h->drain, m->state->domains[i]) &&
		    (!m->state->domains[i]->spec->n_held || (h->drain && h->drain->move_only)))
			predict_drain_migration(m, planner, m->state->domains[i], NULL, planned);
	if (h->drain && h->drain->move_only) {
		pb_set_string(&planned->waits,
			      host_has_busy_domains(m, h) ? "tasks of its domains are in progress" : NULL);
		return;
	}
	/* Then the others in the order of stop_domains_left_after_drain(): domains that start last stop first. */
	for (unsigned order = next; next; order = next) {
		size_t after = planned->n_steps;

		next = 0;
		MODEL_EACH_ON (i, m, h->name) {
			const Gantry__Domain *d = m->state->domains[i];

			if (drain_plan_has_domain(planned, d))
				continue;
			if (domain_shutdown_order(d) == order)
				predict_domain_stop_on_drain(m, planner, h, d, after, planned);
			else if (domain_shutdown_order(d) < order && domain_shutdown_order(d) > next)
				next = domain_shutdown_order(d);
		}
	}
}

void manager_predict_host_mode_change(const struct model *m, struct planner *planner, const Gantry__Host *h,
				      Gantry__CtlPlanned *planned)
{
	if (h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING)
		manager_drain_predict(m, planner, h, planned);
	for (size_t i = 0; i < m->state->n_domains && !model_is_host_cordoned(h); i++) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_task(m, d);

		if (task && task->with_host && model_str_equal(task->destination, h->name))
			add_drain_plan_step(planned, "start", d, h->name, 0, "its host is back");
		else if (*d->host && !model_str_equal(d->host, h->name) && !model_str_empty(d->home) &&
			 model_str_equal(d->home, h->name))
			predict_drain_migration(m, planner, d, h->name, planned);
	}
}

/* ---- return to the host ------------------------------------------------------------------- */

static void propose_clear_home_host(struct manager *mgr, const Gantry__Domain *d, const char *why)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "settle", d->spec->uuid, d->generation))
		return;
	c = manager__propose(mgr, "%s stays on %s: %s", d->spec->name, d->host, why);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_CANCEL_RETURN;
	c->domain_cancel_return = PB_NEW(Gantry__CmdDomainCancelReturn, gantry__cmd_domain_cancel_return__init);
	pb_set_string(&c->domain_cancel_return->uuid, d->spec->uuid);
	pb_set_string(&c->domain_cancel_return->reason, why);
}

/* A host that has just booted may still lack a carrier, or the right time. */
static bool waits_for_healthy_home(struct manager *mgr, const Gantry__Domain *d, const Gantry__Host *at,
				   const Gantry__Host *home)
{
	return host_health_has_fault(home, d->spec, at) && drain_waited_ms(mgr, d, "home") < DEGRADED_HOME_MS;
}

/* Returns the number of migrations. */
static unsigned migrate_domain_to_home_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					    const Gantry__Host *home, unsigned at_once)
{
	const Gantry__Host *at = *d->host ? model_host(m, d->host) : NULL;
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;
	struct buf why = {0};
	unsigned moves = 0;

	/* If its present host is being drained, that comes first. */
	if (!at || at == home || at->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING ||
	    !manager__is_host_ready(mgr, at) || !manager__can_request_migration(m, d) ||
	    planner_is_domain_moving(manager__get_planner(mgr, m), d) || is_group_busy(mgr, m, d) ||
	    waits_for_healthy_home(mgr, d, at, home))
		return 0;
	how.at_once = at_once;
	if (find_migration_target(manager__get_planner(mgr, m), d, home->name, (struct target_rule){0}, &why))
		moves = manager__propose_group_migration(mgr, m, d, home, &how, 255,
							 "its host is back from maintenance");
	else
		propose_clear_home_host(mgr, d, buf_str(&why));
	buf_free(&why);
	return moves;
}

static void migrate_domains_to_home_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	unsigned moves = 0, at_once = 0;

	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (model_str_empty(d->home) || !model_str_equal(d->home, h->name))
			continue;
		if (!at_once) {
			at_once = manager__migration_concurrency(mgr, m, h->name);
			moves = manager__count_host_migrations(m, h->name);
		}
		if (moves >= at_once + WAITING)
			return;
		moves += migrate_domain_to_home_host(mgr, m, d, h, at_once);
	}
}

void manager__decide_drains(struct manager *mgr, const struct model *m)
{
	struct sched_hosts homes = {0};
	bool any = false;

	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const char *home = m->state->domains[i]->home;
		size_t at = model_str_empty(home) ? m->state->n_hosts : model_host_array_index(m, home);

		if (at < m->state->n_hosts && !model_is_host_cordoned(m->state->hosts[at])) {
			sched_hosts_add_or_remove(&homes, (int)at, true);
			any = true;
		}
	}
	for (size_t i = 0; i < mgr->n_watched; i++)
		any |= mgr->watched[i]->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING;
	for (size_t i = 0; any && i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING)
			drain_host(mgr, m, h);
		else if (sched_hosts_contains(&homes, (int)i) && manager__is_host_ready(mgr, h) &&
			 !host_qemu_is_being_probed(h))
			migrate_domains_to_home_host(mgr, m, h);
	}
}
