/* host drain, host return. The leader carries them out (clusterd/core/manager/manager_drain.c); this
 * file predicts the result, sends the request and shows the progress. */
#include <errno.h>
#include <stdcountof.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/guest/drain.h"
#include "lib/cluster/units.h"
#include "lib/view/host_view.h"
#include "lib/view/async_replica_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/migration/migrate_options.h"
#include "clusterctl/commands/hosts/cmd_host_drain.h"
#include "clusterctl/commands/hosts/host_shutdown.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/model_watch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/pb/pb.h"

#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x
#define STALLED_POLLS 2 /* the leader may be about to wake a host */
#define RETRY_MS 1000
#define PROGRESS_INTERVAL_MS 5000 /* between the lines of a migration that stays in one round */

/* The model sets going_down. */
static bool may_stop_domains(const Gantry__CmdHostMode *body)
{
	Gantry__HostDrain how = *body->drain;

	how.going_down = body->until_boot;
	return drain_may_stop(&how);
}

/* ---- prediction */

static void print_domain_drain_would_stop(const char *domain, const char *host, bool save, const char *why)
{
	fprintf(stderr, "%s%s%s will be %s%s%s\n", domain, host[0] != '\0' ? " on " : "", host,
		save ? "saved" : "shut down", why[0] != '\0' ? ", because " : "", why);
}

/* Plans a new drain with these options, or (NULL) the host's current or default one. One query covers all domains:
 * checking each like a migration would delay the drain of a large host by minutes. */
static int plan_host_drain(struct invocation *inv, const char *host, Gantry__HostDrain *how, Gantry__CtlPlanned **ret)
{
	Gantry__CtlPlanRequest query = GANTRY__CTL_PLAN_REQUEST__INIT;

	query.query = how ? GANTRY__PLAN_QUERY__PLAN_QUERY_MODE : GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN;
	query.name = (char *)host;
	query.mode = MODE(DRAINING);
	query.drain = how;
	return cmd_query_placement_planner(inv, &query, ret);
}

/* Returns the number of domains that stop. */
static size_t print_domains_drain_would_stop(const Gantry__CtlPlanned *plan, bool name_host)
{
	size_t n = 0;

	for (size_t i = 0; i < plan->n_steps; i++) {
		const Gantry__PlanStep *s = plan->steps[i];

		if (strcmp(s->action, "migrate") == 0)
			continue;
		if (strcmp(s->action, "restart") == 0)
			fprintf(stderr, "%s will be shut down on %s and started on %s, because %s\n", s->domain,
				s->from, s->to, s->reason);
		else
			print_domain_drain_would_stop(s->domain, name_host ? s->from : "",
						      strcmp(s->action, "save") == 0, s->reason);
		n++;
	}
	return n;
}

int host_drain_list_domains_to_stop(struct invocation *inv, const char *host, size_t *ret_n)
{
	Gantry__HostDrain how = GANTRY__HOST_DRAIN__INIT;
	Gantry__CtlPlanned *plan = NULL;

	how.may_stop = true;
	int rc = plan_host_drain(inv, host, &how, &plan);

	if (rc == 0)
		*ret_n += print_domains_drain_would_stop(plan, true);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc;
}

static void warn_drain_leaves_one_replica(const Gantry__CtlModel *m, const char *host)
{
	struct buf lines = {0};

	async_replica_view_warn_host_loss(m, host, (uint64_t)time(NULL) * 1000, &lines);
	fputs(buf_str(&lines), stderr);
	buf_free(&lines);
}

static int fail_host_drain_blocked(struct invocation *inv, const char *host, const Gantry__CtlPlanned *plan,
				   size_t n_others)
{
	const size_t n = plan->n_blocked + n_others;

	for (size_t i = 0; i < plan->n_blocked; i++)
		fprintf(stderr, "%s stays: %s\n", plan->blocked[i]->domain, plan->blocked[i]->why);
	return err_set_status(
		&inv->err, EBUSY, STATUS(FAILED),
		"%zu domain%s cannot leave %s; 'clusterctl host drain %s --may-stop' saves or shuts down such domains",
		n, n == 1 ? "" : "s", host, host);
}

/* Returns what the agents will refuse. The plan has considered all that the cluster's state shows. */
static const char *find_refusal_of_agents(const Gantry__CtlMigrateChecked *checked)
{
	static char *const checks[] = {"files", "network", "devices", "certificate"};

	for (size_t i = 0; checked && i < checked->n_findings; i++)
		if (checked->findings[i]->result == GANTRY__CHECK_RESULT__CHECK_FAILED &&
		    pb_strings_contain(checks, countof(checks), checked->findings[i]->check))
			return checked->findings[i]->text;
	return NULL;
}

static void print_predicted_migration(const Gantry__PlanStep *step, const Gantry__MigrationPrediction *p,
				      const char *why_none)
{
	printf("%s would migrate to %s", step->domain, step->to);
	if (p && p->completes) {
		_cleanup_free_ char *total = units_format_ms(p->total_ms), *downtime = units_format_ms(p->downtime_ms);

		printf(" in %s, downtime %s%s\n", total, downtime, p->post_copy ? ", then post-copy" : "");
	} else if (p) {
		printf(", but fail to converge\n");
	} else {
		printf("; no prediction: %s\n", why_none);
	}
}

/* For a table it also measures the guest and the network, which takes a few seconds. The step is printed even if that
 * fails. Returns 1 if the migration would be refused. */
static int check_planned_migration(struct invocation *inv, const Gantry__PlanStep *step,
				   const Gantry__MigrationOptions *options)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = migrate_request_precheck(inv, step->domain, step->to, options, inv->format == OUTPUT_TABLE, &reply);
	const Gantry__CtlMigrateChecked *checked = rc == 0 ? reply->migrate_checked : NULL;
	const char *refusal = find_refusal_of_agents(checked);
	bool refused = refusal;

	if (rc == -EINTR)
		return rc;
	if (refusal)
		fprintf(stderr, "%s cannot migrate to %s: %s\n", step->domain, step->to, refusal);
	else if (inv->format == OUTPUT_TABLE)
		print_predicted_migration(step, checked ? checked->prediction : NULL,
					  rc < 0 ? inv->err.text : "see 'clusterctl migrate --dry-run'");
	inv->err = (struct err){0};
	gantry__ctl_message__free_unpacked(reply, NULL);
	return refused;
}

static int print_drain_dry_run(struct invocation *inv, const Gantry__CmdHostMode *body, const Gantry__CtlPlanned *plan)
{
	size_t refused = 0;
	int rc = 0;

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		rc = output_print_object(inv->format, pbjson_from_message(&plan->base, true), &inv->err);
	for (size_t i = 0; rc >= 0 && i < plan->n_steps; i++) {
		if (strcmp(plan->steps[i]->action, "migrate") != 0)
			continue;
		rc = check_planned_migration(inv, plan->steps[i], body->drain->migration);
		refused += rc > 0;
	}
	if (rc < 0)
		return rc;
	return !may_stop_domains(body) && plan->n_blocked + refused
		       ? fail_host_drain_blocked(inv, body->host, plan, refused)
		       : 0;
}

/* ---- watching */

/* What was last printed about a migration. */
struct shown_migration {
	uint64_t task_id, elapsed_ms;
	Gantry__MigrationStage stage;
	uint32_t round;
	bool ended;
};

struct shown_migrations {
	struct shown_migration *items;
	size_t n;
};

struct drain {
	struct invocation *inv;
	const char *host;
	const Gantry__CtlModel *before;
	struct shown_migrations *shown;
	Gantry__CtlPlanned **stalled; /* set when only domains are left that cannot migrate and must not stop */
	unsigned *stalled_polls;
	struct host_shutdown *shutdown; /* NULL unless this very host is going down */
};

/* Returns the record of a migration, or NULL if it had ended before this command. */
static struct shown_migration *track_drain_migration(const struct drain *d, const Gantry__CtlTask *now)
{
	struct shown_migrations *shown = d->shown;

	for (size_t i = 0; i < shown->n; i++)
		if (shown->items[i].task_id == now->task->id)
			return &shown->items[i];
	if (now->ended && now->task->id < d->before->model->next_task_id)
		return NULL;
	shown->items = mem_realloc(shown->items, (shown->n + 1) * sizeof(*shown->items));
	shown->items[shown->n] = (struct shown_migration){.task_id = now->task->id};
	return &shown->items[shown->n++];
}

static void print_drain_migration(enum progress_form form, const Gantry__CtlTask *now)
{
	const Gantry__Task *task = now->task;
	_cleanup_free_ char *text = NULL;

	if (form == PROGRESS_JSON) {
		output_print_streamed_object(OUTPUT_JSON, task_progress_to_json(now));
		fflush(stdout);
	} else if (task->state == GANTRY__TASK_STATE__TASK_STATE_DONE) {
		text = task_result_summary_text(now);
		fprintf(stderr, "%s\n", text);
	} else if (now->ended) {
		fprintf(stderr, "%s to %s: %s: %s\n", task->domain_name, task->destination,
			pbjson_enum_to_string(&gantry__task_state__descriptor, task->state), task->reason);
	} else {
		text = task_migration_progress_text(now);
		fprintf(stderr, "%s to %s: %s\n", task->domain_name, task->destination, text);
	}
}

/* Several migrations run at a time, so no line is overwritten. */
static void show_drain_migration(const struct drain *d, const Gantry__CtlModel *m, Gantry__Task *task)
{
	const Gantry__CtlTask now = {.task = task,
				     .progress = view_find_task_progress(m, task),
				     .ended = task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING};
	const struct shown_migration next = {.task_id = task->id,
					     .elapsed_ms = now.progress ? now.progress->elapsed_ms : 0,
					     .stage = task_migration_stage(&now),
					     .round = now.progress ? now.progress->round : 0,
					     .ended = now.ended};
	uint64_t interval_ms = d->inv->progress == PROGRESS_TEXT ? PROGRESS_INTERVAL_MS : 1;
	struct shown_migration *last = track_drain_migration(d, &now);

	if (!last || last->ended)
		return;
	if (next.ended || next.stage != last->stage || next.round != last->round ||
	    next.elapsed_ms >= last->elapsed_ms + interval_ms) {
		*last = next;
		print_drain_migration(d->inv->progress, &now);
	}
}

static bool is_host_drain_stalled(const struct drain *d, const Gantry__Host *h)
{
	Gantry__CtlPlanned *plan = NULL;
	bool stalled = !drain_may_stop(h->drain) && plan_host_drain(d->inv, d->host, NULL, &plan) == 0 &&
		       plan->n_blocked && !plan->n_steps && !*plan->waits;

	*d->stalled_polls = stalled ? *d->stalled_polls + 1 : 0;
	if (*d->stalled_polls >= STALLED_POLLS)
		*d->stalled = TAKE_PTR(plan);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return *d->stalled;
}

static char *host_drain_progress(const void *data, const Gantry__CtlModel *m)
{
	const struct drain *d = data;
	const Gantry__Host *h = view_find_host(m, d->host);
	_cleanup_free_ char *state = h && h->mode == MODE(DRAINING) && !is_host_drain_stalled(d, h)
					     ? host_view_state_with_drain_count(m, h)
					     : NULL;

	if (state && d->shutdown && !host_shutdown_waits_for_cluster(d->shutdown, d->inv, m))
		return NULL;
	for (size_t i = 0; d->inv->progress != PROGRESS_NONE && i < m->model->n_tasks; i++) {
		Gantry__Task *task = m->model->tasks[i];

		if (task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE && strcmp(task->source, d->host) == 0)
			show_drain_migration(d, m, task);
	}
	return state ? str_printf("%s: %s", h->name, state) : NULL;
}

static json_t *drain_result_to_json(const struct drain *d, const Gantry__CtlModel *m)
{
	const Gantry__CtlPlanned *plan = *d->stalled;
	json_t *moved = json_array(), *stay = json_array();

	for (size_t i = 0; i < d->before->model->n_domains; i++) {
		const Gantry__Domain *was = d->before->model->domains[i];
		const Gantry__Domain *now =
			strcmp(was->host, d->host) == 0 ? view_find_domain(m, was->spec->uuid) : NULL;

		if (now && *now->host && strcmp(now->host, d->host) != 0)
			json_array_append_new(
				moved, json_pack("{s:s, s:s}", "domain", now->spec->name, "destination", now->host));
	}
	for (size_t i = 0; plan && i < plan->n_blocked; i++)
		json_array_append_new(stay, json_pack("{s:s, s:s}", "domain", plan->blocked[i]->domain, "reason",
						      plan->blocked[i]->why));
	return json_pack("{s:s, s:o, s:o}", "host", d->host, "moved", moved, "stay", stay);
}

/* A drain does not wait for them: any tenant could hold it up with a slow download. */
static void warn_of_tasks_on_drained_host(const Gantry__ClusterModel *m, const char *host)
{
	for (size_t i = 0; i < m->n_tasks; i++) {
		const Gantry__Task *task = m->tasks[i];

		if (task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING && !task->part_of &&
		    strcmp(task->destination, host) == 0)
			fprintf(stderr,
				"clusterctl: warning: task %llu (%s) still needs %s: wait for it before you switch the "
				"host off\n",
				(unsigned long long)task->id,
				pbjson_enum_to_string(&gantry__task_kind__descriptor, task->kind), host);
	}
}

static int on_host_drain_done(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	const struct drain *d = data;
	const Gantry__Host *h = view_find_host(m, d->host);
	int rc = 0;

	if (d->shutdown && d->shutdown->given_up)
		return err_set_status(&inv->err, ETIMEDOUT, STATUS(TIMEOUT), "the cluster does not drain this host");
	if (!*d->stalled && (!h || h->mode != MODE(MAINTENANCE)))
		return err_set_status(&inv->err, ECANCELED, STATUS(FAILED),
				      "another user has cancelled the drain of %s; see 'clusterctl events'", d->host);
	warn_of_tasks_on_drained_host(m->model, d->host);
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		rc = output_print_object(inv->format, drain_result_to_json(d, m), &inv->err);
	else if (inv->format == OUTPUT_TABLE && !inv->quiet && inv->progress != PROGRESS_JSON)
		printf("%s is %s; no domain starts or restarts there until 'clusterctl host return %s'\n", d->host,
		       *d->stalled ? "still draining" : "drained", d->host);
	return *d->stalled ? fail_host_drain_blocked(inv, d->host, *d->stalled, 0) : rc;
}

static int watch_host_drain(struct invocation *inv, const char *host, const Gantry__CtlModel *before,
			    struct host_shutdown *shutdown)
{
	_cleanup_free_ char *left = str_printf("the drain of %s continues in the background; 'clusterctl host list' "
					       "shows the progress, 'clusterctl host return %s' cancels it",
					       host, host);
	Gantry__CtlPlanned *stalled = NULL;
	struct shown_migrations shown = {0};
	const struct drain d = {.inv = inv,
				.host = host,
				.before = before,
				.shown = &shown,
				.stalled = &stalled,
				.stalled_polls = &(unsigned){0},
				.shutdown = shutdown};
	int rc = model_watch_poll_until_done(
		inv, &(struct model_watch){
			     .data = &d, .progress = host_drain_progress, .over = on_host_drain_done, .left = left});

	gantry__ctl_planned__free_unpacked(stalled, NULL);
	free(shown.items);
	return rc;
}

/* ---- the commands */

static int read_duration_option(struct invocation *inv, const char *option, uint32_t *ret_s)
{
	const char *text = invocation_option(inv, option);
	_cleanup_free_ char *what = str_printf("--%s", option);
	uint64_t seconds = 0;
	int rc = text ? units_parse_seconds(what, text, 1, DRAIN_TIME_S_MAX, &seconds, &inv->err) : 0;

	*ret_s = (uint32_t)seconds;
	return rc;
}

static int read_drain_options(struct invocation *inv, Gantry__HostDrain *how)
{
	how->destination = (char *)(invocation_option(inv, "to") ?: "");
	how->move_only = *how->destination || invocation_option(inv, "migrate-only");
	how->may_stop = invocation_option(inv, "may-stop") != NULL;
	how->no_move = invocation_option(inv, "no-migrate") != NULL;
	how->no_save = invocation_option(inv, "no-save") != NULL;
	how->boots = invocation_option(inv, "switch-on") != NULL;
	if (how->move_only && (how->may_stop || how->no_move || how->no_save))
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"--migrate-only and --to stop no domain: leave out --may-stop, --no-migrate and --no-save");
	if (invocation_option(inv, "force") && !*how->destination)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--force needs a destination: add --to HOST");
	int rc = read_duration_option(inv, "time", &how->shutdown_s)
			 ?: read_duration_option(inv, "save-time", &how->save_s);
	return rc ?: migrate_options_read_common(inv, how->migration, &inv->err);
}

static int run_host_drain(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CmdHostMode *body,
			  struct host_shutdown *shutdown)
{
	bool dry_run = invocation_option(inv, "dry-run");
	Gantry__HostDrain planned = *body->drain;
	Gantry__CtlPlanned *plan = NULL;

	/* The query has no until_boot. */
	planned.may_stop = may_stop_domains(body);
	int rc = plan_host_drain(inv, body->host, &planned, &plan);
	const struct err plan_err = inv->err;

	/* The drain does not depend on its prediction, and a host that is shutting down gets no second chance. */
	if (rc < 0 && (dry_run || rc == -EINTR))
		return rc;
	inv->err = (struct err){0};
	warn_drain_leaves_one_replica(m, body->host);
	if (plan)
		print_domains_drain_would_stop(plan, false);
	rc = dry_run ? print_drain_dry_run(inv, body, plan)
		     : ctl_propose_command(inv->client, &body->base, NULL, &inv->err);
	if (rc == 0 && !plan)
		fprintf(stderr, "clusterctl: warning: the drain has begun, but its result cannot be predicted: %s\n",
			plan_err.text);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc < 0 || dry_run || inv->no_wait ? rc : watch_host_drain(inv, body->host, m, shutdown);
}

static bool has_cluster_failed(const struct invocation *inv, int rc)
{
	const int status = rc < 0 ? err_exit_status(&inv->err, rc) : STATUS(OK);

	return status == STATUS(NO_QUORUM) || status == STATUS(UNAVAILABLE) || status == STATUS(RETRY) ||
	       status == STATUS(TIMEOUT);
}

static int find_and_drain_host(struct invocation *inv, Gantry__CmdHostMode body, struct host_shutdown *shutdown)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Host *h = NULL;
	int rc = cmd_fetch_cluster_state(inv, &m);

	if (shutdown && (rc == 0 || has_cluster_failed(inv, rc)))
		host_shutdown_waits_for_cluster(shutdown, inv, m);
	if (rc < 0)
		return rc;
	if (strcmp(inv->args[0], ".") != 0)
		rc = cmd_find_host(inv, m, &h);
	body.host = h ? h->name : m->host;
	if (shutdown && !m->quorate)
		rc = err_set_status(&inv->err, ENOLCK, STATUS(NO_QUORUM), "this host has no quorum");
	if (rc == 0)
		rc = run_host_drain(inv, m, &body, shutdown);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int drain_host_that_goes_down(struct invocation *inv, const Gantry__CmdHostMode *body)
{
	struct host_shutdown shutdown = host_shutdown_begin();
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	while (rc == 0 && !shutdown.given_up) {
		rc = find_and_drain_host(inv, *body, &shutdown);
		if (!has_cluster_failed(inv, rc))
			return rc;
		rc = ctl_sleep(c, shutdown.given_up ? 0 : RETRY_MS, &inv->err);
		if (rc == 0)
			inv->err = (struct err){0};
	}
	return rc ?: host_shutdown_by_agent(inv, body->drain->shutdown_s);
}

int cmd_host_drain(struct invocation *inv)
{
	Gantry__CmdHostMode body = GANTRY__CMD_HOST_MODE__INIT;
	Gantry__HostDrain how = GANTRY__HOST_DRAIN__INIT;
	Gantry__MigrationOptions migration;
	const bool own = strcmp(inv->args[0], ".") == 0;

	how.migration = &migration;
	if (own)
		invocation_disable_fallback(inv);
	int rc = read_drain_options(inv, &how);

	if (rc < 0)
		return rc;
	body.mode = MODE(DRAINING);
	body.drain = &how;
	body.until_boot = invocation_option(inv, "until-boot") != NULL;
	body.reason = (char *)(invocation_option(inv, "reason") ?: body.until_boot ? "it is shutting down" : "");
	if (own && body.until_boot && !how.move_only && invocation_is_on_host(inv) && !inv->no_wait &&
	    !invocation_option(inv, "dry-run"))
		return drain_host_that_goes_down(inv, &body);
	return find_and_drain_host(inv, body, NULL);
}

int cmd_host_return(struct invocation *inv)
{
	Gantry__CmdHostMode body = GANTRY__CMD_HOST_MODE__INIT;
	bool stay = invocation_option(inv, "stay") != NULL, asleep;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST), &m);

	if (rc < 0)
		return rc;
	const Gantry__Host *h = view_find_host(m, inv->args[0]);
	asleep = h && h->mode == MODE(ASLEEP);
	bool down = h && h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	gantry__ctl_model__free_unpacked(m, NULL);
	_cleanup_free_ char *done =
		str_printf("%s %s", inv->args[0],
			   asleep ? "is powered on and accepts domains when it is up"
			   : down ? "is not online: switch it on, and it accepts domains when it has rejoined"
			   : stay ? "accepts domains again"
				  : "accepts domains again; those that left for its maintenance migrate back");

	body.host = (char *)inv->args[0];
	body.mode = MODE(ACTIVE);
	body.stay = stay;
	return task_run(inv, &body.base, done);
}
