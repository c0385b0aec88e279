/* migrate --all: migrates all domains of a host. It requests all migrations at once, and the cluster runs them in turn,
 * even if this program ends. Then it looks at the host again, because others may have migrated domains to it in the
 * meantime. Each domain is migrated only once, and not back to the host it came from, so that two hosts can be drained
 * at the same time. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "lib/view/task_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/migration/cmd_migrate.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/progress_line.h"
#include "clusterctl/task_watch.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define ROUNDS_MAX 10

struct leaver {
	char *uuid, *name, *from, *to;
	char *reason;	  /* reason why it stays, or NULL */
	char *stage;	  /* last reported progress of its task */
	uint64_t task_id; /* 0: no task could be created */
	bool ended, moved;
	bool incoming; /* still arriving at this host; migrated afterwards */
};

struct drain {
	struct invocation *inv;
	const char *from, *to;
	Gantry__MigrationOptions *options;
	migrate_which_fn which; /* NULL: all domains */
	struct leaver *list;
	size_t n;
	size_t *followed; /* domains of the current round, as indexes of the list */
	struct progress_line line;
};

/* ---- choosing the domains */

static struct leaver *find(struct drain *d, const char *uuid, bool incoming)
{
	for (size_t i = 0; i < d->n; i++)
		if (d->list[i].incoming == incoming && strcmp(d->list[i].uuid, uuid) == 0)
			return &d->list[i];
	return NULL;
}

static struct leaver *add(struct drain *d, const char *uuid, const char *name)
{
	d->list = mem_realloc(d->list, (d->n + 1) * sizeof(*d->list));
	d->list[d->n] = (struct leaver){.uuid = str_dup(uuid), .name = str_dup(name)};
	return &d->list[d->n++];
}

static void stays(struct drain *d, struct leaver *l, const char *reason)
{
	free(l->reason);
	l->reason = str_dup(reason);
	l->ended = true;
	l->moved = false;
	if (d->line.form == PROGRESS_NONE || d->line.form == PROGRESS_JSON)
		return;
	progress_line_break(&d->line);
	fprintf(stderr, "%s stays: %s\n", l->name, reason);
}

static const Gantry__Task *migration_of(const Gantry__CtlModel *m, const Gantry__Domain *domain)
{
	for (size_t i = 0; domain->task_id != 0 && i < m->model->n_tasks; i++)
		if (m->model->tasks[i]->id == domain->task_id &&
		    m->model->tasks[i]->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE)
			return m->model->tasks[i];
	return NULL;
}

/* -EINTR and a cluster that does not answer end the command; a refusal concerns only this domain. */
static int propose(struct drain *d, struct leaver *l, const char *came_from)
{
	Gantry__CmdMigrateStart body = GANTRY__CMD_MIGRATE_START__INIT;
	Gantry__CommandResult *result = NULL;
	struct err err = {0};
	struct ctl_client *c;
	int rc = invocation_client(d->inv, &c);

	body.domain = l->uuid;
	body.destination = (char *)d->to;
	body.options = d->options;
	body.drain = true;
	body.avoid = (char *)came_from;
	if (came_from[0] != '\0' && strcmp(came_from, d->to) == 0) {
		stays(d, l, "it has just arrived from there");
		return 0;
	}
	if (rc == 0)
		rc = ctl_propose(c, &body.base, &result, &err);
	if (rc == -EREMOTEIO && err.status != STATUS(NO_QUORUM)) {
		stays(d, l, err.text);
		return 0;
	}
	if (rc < 0) {
		d->inv->err = err;
		return rc;
	}
	l->task_id = result->task_id;
	gantry__command_result__free_unpacked(result, NULL);
	return 0;
}

static int take_domain(struct drain *d, const Gantry__CtlModel *m, const Gantry__Domain *domain)
{
	const Gantry__Task *task = migration_of(m, domain);
	const struct leaver *came = find(d, domain->spec->uuid, true);
	_cleanup_free_ char *came_from = str_dup(came ? came->from : "");
	struct leaver *known = find(d, domain->spec->uuid, false);

	if (known) {
		if (known->moved)
			stays(d, known, "it was migrated back in the meantime");
		return 0;
	}
	if (d->which && !d->which(m, domain))
		return 0;
	/* The domain is stopping, or has not arrived completely. */
	if (domain->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPING ||
	    (task && strcmp(task->destination, d->from) == 0))
		return 0;
	struct leaver *l = add(d, domain->spec->uuid, domain->spec->name);
	if (!task)
		return propose(d, l, came_from);
	/* The domain is already migrating. */
	l->task_id = task->id;
	return 0;
}

/* Finds new domains to migrate, and waits for those that are still arriving. */
static int look(struct drain *d)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model(d->inv, &m);

	for (size_t i = 0; rc == 0 && i < m->model->n_domains; i++)
		if (strcmp(m->model->domains[i]->host, d->from) == 0)
			rc = take_domain(d, m, m->model->domains[i]);
	for (size_t i = 0; rc == 0 && i < m->model->n_tasks; i++) {
		const Gantry__Task *task = m->model->tasks[i];
		if (task->kind != GANTRY__TASK_KIND__TASK_KIND_MIGRATE ||
		    task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING || strcmp(task->destination, d->from) != 0 ||
		    find(d, task->domain_uuid, true))
			continue;
		struct leaver *l = add(d, task->domain_uuid, task->domain_name);
		l->incoming = true;
		l->from = str_dup(task->source);
		l->task_id = task->id;
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- progress */

static void count(const struct drain *d, size_t *ret_moved, size_t *ret_all)
{
	*ret_moved = *ret_all = 0;
	for (size_t i = 0; i < d->n; i++) {
		*ret_all += !d->list[i].incoming;
		*ret_moved += !d->list[i].incoming && d->list[i].moved;
	}
}

static void show_live(struct drain *d)
{
	struct buf line = {0};
	size_t moved, all;

	count(d, &moved, &all);
	buf_printf(&line, "%zu of %zu migrated", moved, all);
	for (size_t i = 0; i < d->n; i++)
		if (!d->list[i].ended && d->list[i].stage)
			buf_printf(&line, "; %s %s", d->list[i].name, d->list[i].stage);
	progress_line_live(&d->line, buf_str(&line));
	buf_free(&line);
}

static void note_end(struct drain *d, struct leaver *l, const Gantry__Task *task)
{
	if (task->state != GANTRY__TASK_STATE__TASK_STATE_DONE) {
		_cleanup_free_ char *reason =
			str_printf("task %" PRIu64 " %s%s%s", task->id,
				   task->state == GANTRY__TASK_STATE__TASK_STATE_CANCELLED ? "was cancelled" : "failed",
				   task->reason[0] ? ": " : "", task->reason);
		if (!l->incoming)
			stays(d, l, reason);
		return;
	}
	l->moved = true;
	if (l->incoming || d->line.form == PROGRESS_NONE || d->line.form == PROGRESS_JSON)
		return;
	progress_line_break(&d->line);
	fprintf(stderr, "%s is on %s", l->name, task->destination);
	if (task->figures) {
		_cleanup_free_ char *total = units_format_ms(task->figures->total_ms);
		fprintf(stderr, ": %s, downtime %" PRIu64 " ms", total, task->figures->downtime_ms);
	}
	fputc('\n', stderr);
}

static char *short_stage(const Gantry__CtlTask *news)
{
	Gantry__MigrationStage stage = task_stage(news);

	if (stage == GANTRY__MIGRATION_STAGE__STAGE_NONE)
		return NULL;
	if (!news->progress || news->progress->total_bytes == 0)
		return str_dup(task_stage_word(stage));
	_cleanup_free_ char *remaining = units_format_bytes(news->progress->remaining_bytes);
	return str_printf("%s, %s remaining", task_stage_word(stage), remaining);
}

static void on_news(void *data, size_t which, const Gantry__CtlTask *news)
{
	struct drain *d = data;
	struct leaver *l = &d->list[d->followed[which]];
	bool begins = !l->stage;

	free(l->stage);
	l->stage = short_stage(news);
	free(l->to);
	l->to = str_dup(news->task->destination);
	l->ended = news->ended;
	if (d->line.form == PROGRESS_JSON || d->line.form == PROGRESS_ALL)
		progress_line_show(&d->line, news);
	if (news->ended)
		note_end(d, l, news->task);
	else if (begins && l->stage && !d->line.tty && d->line.form == PROGRESS_TEXT)
		fprintf(stderr, "%s migrates to %s\n", l->name, l->to);
	show_live(d);
}

/* ---- running the migrations */

/* Follows all unfinished tasks. */
static int follow(struct drain *d)
{
	uint64_t *ids = mem_alloc((d->n + 1) * sizeof(*ids));
	size_t n = 0;

	d->followed = mem_alloc((d->n + 1) * sizeof(*d->followed));
	for (size_t i = 0; i < d->n; i++)
		if (!d->list[i].ended) {
			d->followed[n] = i;
			ids[n++] = d->list[i].task_id;
		}
	int rc = n ? task_watch(d->inv, ids, n, on_news, d) : 0;
	free(ids);
	free(d->followed);
	return rc;
}

/* The cluster continues the tasks without this program. */
static int say_what_goes_on(struct drain *d, int rc)
{
	struct buf ids = {0};

	for (size_t i = 0; i < d->n; i++)
		if (!d->list[i].ended && !d->list[i].incoming && d->list[i].task_id != 0)
			buf_printf(&ids, " %" PRIu64, d->list[i].task_id);
	progress_line_end(&d->line);
	if (ids.len)
		fprintf(stderr,
			"clusterctl: these tasks continue in the background:%s; to cancel them: clusterctl task "
			"cancel%s\n",
			buf_str(&ids), buf_str(&ids));
	buf_free(&ids);
	return rc == -EINTR ? 130 : rc == -ETIMEDOUT ? (int)STATUS(TIMEOUT) : rc;
}

static json_t *drain_json(const struct drain *d)
{
	json_t *moved = json_array(), *stay = json_array(), *under_way = json_array();

	for (size_t i = 0; i < d->n; i++) {
		const struct leaver *l = &d->list[i];
		if (l->incoming)
			continue;
		if (l->reason)
			json_array_append_new(stay, json_pack("{s:s, s:s}", "domain", l->name, "reason", l->reason));
		else
			json_array_append_new(l->moved ? moved : under_way,
					      json_pack("{s:s, s:s?, s:I}", "domain", l->name, "destination", l->to,
							"task", (json_int_t)l->task_id));
	}
	return json_pack("{s:s, s:o, s:o, s:o}", "host", d->from, "moved", moved, "stay", stay, "under_way", under_way);
}

static int print_summary(struct drain *d)
{
	size_t moved, all, stay = 0;

	count(d, &moved, &all);
	for (size_t i = 0; i < d->n; i++)
		stay += d->list[i].reason != NULL;
	if (d->line.form == PROGRESS_JSON) {
		output_record(OUTPUT_JSON, drain_json(d));
	} else if (d->inv->format == OUTPUT_JSON || d->inv->format == OUTPUT_YAML) {
		output_object(d->inv->format, drain_json(d), &d->inv->err);
	} else if (d->inv->format == OUTPUT_NAME) {
		for (size_t i = 0; i < d->n; i++)
			if (d->list[i].moved && !d->list[i].incoming)
				puts(d->list[i].name);
	} else if (d->inv->no_wait) {
		printf("%zu of %zu domains are migrating; see 'clusterctl task list --running'\n", all - stay, all);
	} else {
		printf("%zu of %zu domains migrated from %s\n", moved, all, d->from);
	}
	if (stay == 0)
		return 0;
	return err_set_status(&d->inv->err, EREMOTEIO, STATUS(FAILED), "%zu domain%s on %s", stay,
			      stay == 1 ? " stays" : "s stay", d->from);
}

static int run(struct drain *d)
{
	size_t known = 0;
	int rc = look(d);

	/* Repeats until no new domains appear. */
	for (unsigned round = 0; rc == 0 && d->n > known && !d->inv->no_wait; round++) {
		if (round == ROUNDS_MAX)
			return err_set_status(
				&d->inv->err, EBUSY, STATUS(FAILED),
				"domains keep arriving at %s; 'clusterctl events' shows who migrates them", d->from);
		known = d->n;
		rc = follow(d);
		if (rc == 0)
			rc = look(d);
	}
	return rc < 0 ? say_what_goes_on(d, rc) : print_summary(d);
}

static int check_hosts(struct invocation *inv, const char *from, const char *to)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model_lists(inv, NEEDS(HOST), &m);

	if (rc < 0)
		return rc;
	const Gantry__Host *h = view_host(m, from);
	if (!h || (to[0] != '\0' && !view_host(m, to)))
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				    h ? to : from);
	else if (strcmp(from, to) == 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--all: source and destination are both %s",
				    from);
	else if (h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
		rc = err_set_status(&inv->err, EHOSTDOWN, STATUS(CONSTRAINT),
				    "%s is not online: its domains cannot migrate; HA domains restart on other hosts "
				    "once it is confirmed off",
				    from);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int check_each(struct invocation *inv, const char *from, const char *to, const Gantry__MigrationOptions *options,
		      migrate_which_fn which)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model(inv, &m), worst = 0;

	for (size_t i = 0; rc >= 0 && i < m->model->n_domains; i++) {
		const Gantry__Domain *domain = m->model->domains[i];
		if (strcmp(domain->host, from) != 0 || (which && !which(m, domain)))
			continue;
		rc = migrate_check_run(inv, domain->spec->name, to, options);
		worst = worst ? worst : rc;
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc < 0 ? rc : worst;
}

int migrate_all_run(struct invocation *inv, const char *from, const char *to, const Gantry__MigrationOptions *options,
		    migrate_which_fn which)
{
	Gantry__MigrationOptions copy = *options;
	struct drain d = {.inv = inv, .from = from, .to = to, .options = &copy, .which = which};
	int rc = check_hosts(inv, from, to);

	if (rc < 0)
		return rc;
	if (invocation_option(inv, "dry-run"))
		return check_each(inv, from, to, options, which);
	progress_line_begin(&d.line, inv);
	d.line.named = true;
	rc = run(&d);
	progress_line_end(&d.line);
	for (size_t i = 0; i < d.n; i++) {
		free(d.list[i].uuid);
		free(d.list[i].name);
		free(d.list[i].from);
		free(d.list[i].to);
		free(d.list[i].reason);
		free(d.list[i].stage);
	}
	free(d.list);
	return rc;
}
