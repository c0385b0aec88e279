/* host empty: evacuates a host before it shuts down. The leader does this (cmd_host_drain.c). Only in a cluster with
 * hosts of release 0.1, whose leaders cannot, this program does it as release 0.1 did: it migrates what can migrate,
 * and then saves or shuts down the rest in reverse start order. It decides again from each state of the model, so that
 * it gets along with what others do in the meantime. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/feature_level.h"
#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/hosts/cmd_host_drain.h"
#include "clusterctl/commands/migration/cmd_migrate.h"
#include "clusterctl/commands/hosts/empty_plan.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"

#define TIME_DEFAULT_S 60
#define SAVE_TIME_DEFAULT_S 300
#define TIME_MAX_S 3600
#define LOOK_EVERY_MS 500
#define END_TIME_MS 30000 /* time for killed QEMUs to end */
#define SAVES_AT_ONCE 4	  /* all write to the same disk */

struct rest {
	char uuid[40];
	struct empty_domain is;
};

struct emptying {
	struct invocation *inv;
	const char *host;
	struct empty_limits limits;
	bool save;
	struct rest *list; /* domains that were already asked to stop */
	size_t n;
};

/* Domains without an order stop first: nothing waits for them when they start. */
static unsigned order_of(const Gantry__Domain *d)
{
	return d->policy && d->policy->order != 0 ? d->policy->order : UINT_MAX;
}

static struct rest *rest_of(struct emptying *e, const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < e->n; i++)
		if (strcmp(e->list[i].uuid, d->spec->uuid) == 0)
			return &e->list[i];
	e->list = mem_realloc(e->list, (e->n + 1) * sizeof(*e->list));
	struct rest *r = &e->list[e->n++];
	*r = (struct rest){.is = {.since_ms = ctl_now_ms()}};
	snprintf(r->uuid, sizeof(r->uuid), "%s", d->spec->uuid);
	r->is.may_save = e->save && derived_host_stop(m->model, d->spec) != GANTRY__HOST_STOP__HOST_STOP_SHUTDOWN;
	return r;
}

/* ---- actions */

/* Returns 0, or a refusal by the cluster in *ret; other errors end the command. */
static int propose(struct emptying *e, ProtobufCMessage *body, struct err *ret)
{
	struct err err = {0};
	int rc = ctl_propose(e->inv->client, body, NULL, &err);

	*ret = (struct err){0};
	if (rc == -EREMOTEIO && err.status != STATUS(NO_QUORUM)) {
		*ret = err;
		return 0;
	}
	if (rc < 0)
		e->inv->err = err;
	return rc;
}

static int stop(struct emptying *e, const Gantry__Domain *d, struct rest *r, enum empty_step step)
{
	Gantry__CmdDomainGoal body = GANTRY__CMD_DOMAIN_GOAL__INIT;
	struct err refused;

	body.domain = d->spec->uuid;
	body.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
	body.how = (char *)(step == EMPTY_DESTROY ? "destroy" : "shutdown");
	body.host_stops = true;
	int rc = propose(e, &body.base, &refused);
	/* The domain is busy with another task; the next round tries again. */
	if (rc < 0 || refused.status != 0)
		return rc;
	fprintf(stderr, "%s is %s\n", d->spec->name,
		step == EMPTY_DESTROY	   ? "killed: it did not shut down in time"
		: r->is.step == EMPTY_SAVE ? "being shut down, because saving it failed; see 'clusterctl events'"
					   : "being shut down");
	r->is.step = step;
	r->is.since_ms = ctl_now_ms();
	return 0;
}

/* The image goes to the pool of the domain's first volume. A domain without volumes can only run on this host, so its
 * image can stay there too. */
static void choose_place(const Gantry__Domain *d, bool other_name, char **path, char **name)
{
	_cleanup_free_ char *suffix = other_name ? str_printf("-%lld", (long long)time(NULL)) : str_dup("");
	bool pool = false;

	for (size_t i = 0; i < d->spec->n_disks; i++)
		pool |= d->spec->disks[i]->pool[0] != '\0';
	*path = pool ? NULL : str_printf(PATH_STATE "/saved-%s%s", d->spec->name, suffix);
	*name = pool ? str_printf("%s%s", d->spec->name, suffix) : NULL;
}

static int save(struct emptying *e, const Gantry__Domain *d, struct rest *r)
{
	Gantry__CmdDomainSave body = GANTRY__CMD_DOMAIN_SAVE__INIT;
	struct err refused = {.status = STATUS(EXISTS)};
	int rc = 0;

	body.domain = d->spec->uuid;
	body.host_stops = true;
	for (int attempt = 0; rc == 0 && refused.status == STATUS(EXISTS) && attempt < 2; attempt++) {
		_cleanup_free_ char *path = NULL, *name = NULL;
		choose_place(d, attempt > 0, &path, &name);
		body.path = path ? path : (char *)"";
		body.name = name ? name : (char *)"";
		rc = propose(e, &body.base, &refused);
	}
	if (rc < 0)
		return rc;
	if (refused.status == 0) {
		fprintf(stderr, "%s is being saved\n", d->spec->name);
		r->is.step = EMPTY_SAVE;
		r->is.since_ms = ctl_now_ms();
	} else if (refused.status != STATUS(RETRY) || ctl_now_ms() - r->is.since_ms >= e->limits.shutdown_ms) {
		fprintf(stderr, "%s cannot be saved: %s\n", d->spec->name, refused.text);
		r->is.may_save = false;
	}
	return 0;
}

/* ---- the remaining domains */

static void see(const Gantry__CtlModel *m, const Gantry__Domain *d, struct rest *r)
{
	r->is.saved = r->is.saving = false;
	for (size_t i = 0; i < m->model->n_tasks; i++)
		if (m->model->tasks[i]->id == d->task_id &&
		    m->model->tasks[i]->kind == GANTRY__TASK_KIND__TASK_KIND_SAVE)
			r->is.saving = true;
	r->is.saved = r->is.saving && d->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
	/* Another command is already saving it. */
	if (r->is.saving && r->is.step == EMPTY_NONE) {
		r->is.step = EMPTY_SAVE;
		r->is.since_ms = ctl_now_ms();
	}
}

static int tend(struct emptying *e, const Gantry__Domain *d, struct rest *r, unsigned *saving)
{
	enum empty_step next = empty_plan_next(&r->is, &e->limits, *saving, ctl_now_ms());
	int rc = 0;

	if (next == EMPTY_STUCK)
		return err_set(&e->inv->err, ETIMEDOUT, "%s does not stop on %s; see 'clusterctl list'", d->spec->name,
			       e->host);
	if (next != r->is.step)
		rc = next == EMPTY_SAVE ? save(e, d, r) : stop(e, d, r, next);
	*saving += r->is.step == EMPTY_SAVE;
	return rc;
}

/* Takes the next step for the domains of the highest order. *ret_left: domains remain */
static int look(struct emptying *e, bool *ret_left)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model(e->inv, &m);
	unsigned order = 0, saving = 0;

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < m->model->n_domains; i++)
		if (strcmp(m->model->domains[i]->host, e->host) == 0 && order_of(m->model->domains[i]) > order)
			order = order_of(m->model->domains[i]);
	for (size_t i = 0; rc == 0 && i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		if (strcmp(d->host, e->host) != 0 || order_of(d) != order)
			continue;
		struct rest *r = rest_of(e, m, d);
		see(m, d, r);
		rc = tend(e, d, r, &saving);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	*ret_left = order != 0;
	return rc;
}

static int stop_all(struct emptying *e)
{
	bool left = true;
	int rc = look(e, &left);

	while (rc == 0 && left) {
		rc = ctl_pause(e->inv->client, LOOK_EVERY_MS, &e->inv->err);
		if (rc == 0)
			rc = look(e, &left);
	}
	free(e->list);
	return rc;
}

/* ---- the command */

static bool shall_move(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	return derived_host_stop(m->model, d->spec) == GANTRY__HOST_STOP__HOST_STOP_MIGRATE;
}

static int read_time(struct invocation *inv, const char *option, uint64_t default_s, uint64_t *ret_ms)
{
	const char *text = invocation_option(inv, option);
	_cleanup_free_ char *what = str_printf("--%s", option);
	uint64_t seconds = default_s;
	int rc = text ? units_parse_seconds(what, text, 1, TIME_MAX_S, &seconds, &inv->err) : 0;

	if (rc == 0)
		*ret_ms = seconds * 1000;
	return rc;
}

static void print_step(const struct emptying *e, const struct rest *r, const Gantry__Domain *d, bool moves)
{
	const char *step = r->is.may_save ? "saved" : "shut down";

	if (e->inv->format == OUTPUT_JSON || e->inv->format == OUTPUT_YAML)
		output_object(e->inv->format,
			      json_pack("{s:s, s:s, s:s}", "domain", d->spec->name, "source", e->host, "fate", step),
			      &e->inv->err);
	else if (e->inv->format == OUTPUT_TABLE)
		printf("%s would be %s%s\n", d->spec->name, step, moves ? ", because it cannot migrate" : "");
}

/* Shows what would happen to each domain. */
static int predict(struct emptying *e, const Gantry__CtlModel *m, const Gantry__MigrationOptions *options,
		   bool may_move)
{
	int worst = 0, rc = 0;

	for (size_t i = 0; rc >= 0 && i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		if (strcmp(d->host, e->host) != 0)
			continue;
		bool moves = may_move && shall_move(m, d);
		rc = moves ? migrate_check_run(e->inv, d->spec->name, "", options) : 0;
		worst = worst ? worst : rc;
		if (rc >= 0 && (rc > 0 || !moves))
			print_step(e, rest_of(e, m, d), d, moves);
	}
	free(e->list);
	return rc < 0 ? rc : worst;
}

static int empty(struct emptying *e, const Gantry__MigrationOptions *options, bool may_move)
{
	int rc = 0;

	if (may_move)
		rc = migrate_all_run(e->inv, e->host, "", options, shall_move);
	if (rc == -EINTR || rc == -ENOENT)
		return rc;
	/* The prediction has listed the domains that stay. */
	e->inv->err = (struct err){0};
	rc = stop_all(e);
	if (rc == 0 && e->inv->format == OUTPUT_TABLE)
		printf("%s is drained\n", e->host);
	return rc;
}

static int let_the_leader(struct emptying *e, const Gantry__CtlModel *m, bool may_move, bool until_boot)
{
	Gantry__HostDrain how = GANTRY__HOST_DRAIN__INIT;

	how.no_move = !may_move;
	how.no_save = !e->save;
	how.boots = invocation_option(e->inv, "switch-on") != NULL;
	how.shutdown_s = (uint32_t)(e->limits.shutdown_ms / 1000);
	how.save_s = (uint32_t)(e->limits.save_ms / 1000);
	int rc = host_drain_predict(e->inv, m, e->host, &how);
	return rc < 0 ? rc
		      : host_drain_run(e->inv, e->host, &how, until_boot ? "it is shutting down" : NULL, until_boot);
}

int cmd_host_empty(struct invocation *inv)
{
	struct emptying e = {.inv = inv, .limits = {.destroy_ms = END_TIME_MS, .saves = SAVES_AT_ONCE}};
	Gantry__MigrationOptions options = GANTRY__MIGRATION_OPTIONS__INIT;
	bool shutdown = invocation_option(inv, "shutdown") != NULL, stay = invocation_option(inv, "stay") != NULL;
	_cleanup_free_ char *host = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = read_time(inv, "time", TIME_DEFAULT_S, &e.limits.shutdown_ms);

	if (rc == 0)
		rc = read_time(inv, "save-time", SAVE_TIME_DEFAULT_S, &e.limits.save_ms);
	if (rc == 0)
		rc = cmd_model(inv, &m);
	if (rc < 0)
		return rc;
	e.host = host = str_dup(strcmp(inv->args[0], ".") == 0 ? m->host : inv->args[0]);
	e.save = !shutdown;
	if (!view_host(m, host))
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				    host);
	else if (invocation_option(inv, "dry-run"))
		rc = predict(&e, m, &options, !shutdown && !stay);
	else if (m->model->format < LEVEL_0_2)
		rc = empty(&e, &options, !shutdown && !stay);
	else /* With --stay its domains stay assigned to it, because the host is expected to return, possibly together
		with the whole cluster. */
		rc = let_the_leader(&e, m, !shutdown && !stay, stay || invocation_option(inv, "reboot"));
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
