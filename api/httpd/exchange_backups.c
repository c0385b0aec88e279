/* Requests about backups. They are in repositories, which answer clusterd in several steps; a domain may have some in
 * more than one. */
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "lib/view/view_find.h"
#include "lib/view/view_json.h"
#include "api/httpd/exchange_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/backup_restore.h"

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x
#define REPOSITORY_MS 300000 /* it may be far away, and has to be mounted */

bool exchange__is_about_backups(const struct route *r)
{
	return strcmp(r->target, "repository_ask") == 0 || strcmp(r->target, "repository_add") == 0;
}

static Gantry__CtlRepositoryAsk *new_question(struct exchange *x, Gantry__BackupVerb verb)
{
	if (x->question)
		gantry__ctl_message__free_unpacked(x->question, NULL);
	x->question = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->question->body_case = GANTRY__CTL_MESSAGE__BODY_REPOSITORY_ASK;
	x->question->repository_ask = PB_NEW(Gantry__CtlRepositoryAsk, gantry__ctl_repository_ask__init);
	x->question->repository_ask->verb = verb;
	return x->question->repository_ask;
}

/* ---- lists ------------------------------------------------------------------------ */

static void add_repository(json_t *found, const char *name)
{
	json_t *one;
	size_t i;

	json_array_foreach (found, i, one)
		if (strcmp(json_string_value(json_object_get(one, "repository")), name) == 0)
			return;
	json_array_append_new(found, json_pack("{s:s, s:s, s:[]}", "repository", name, "error", "", "backups"));
}

static void ask_next(struct exchange *x)
{
	const json_t *one = json_array_get(x->found, x->asked);
	Gantry__CtlRepositoryAsk *ask;

	if (!one) {
		exchange__answer_json(x, 200, json_incref(x->found));
		return;
	}
	ask = new_question(x, VERB(LIST));
	pb_set_string(&ask->repository, json_string_value(json_object_get(one, "repository")));
	pb_set_string(&ask->domain, x->match.names[0]);
	exchange__wait(x);
	exchange__send_question(x);
}

/* A user who may only see this domain learns of the repositories from the domain. */
static void ask_all(struct exchange *x)
{
	const Gantry__Domain *d = view_domain(x->model, x->match.names[0]);
	const Gantry__ClusterModel *m = x->model->model;
	struct err err;

	if (!d) {
		err_set(&err, ENOENT, "no domain '%.60s'; see 'clusterctl list'", x->match.names[0]);
		exchange__answer_problem(x, STATUS(NO_SUCH), false, err.text);
		return;
	}
	for (size_t i = 0; i < m->n_repositories; i++)
		add_repository(x->found, m->repositories[i]->name);
	for (size_t i = 0; i < d->n_backups; i++)
		add_repository(x->found, d->backups[i]->repository);
	ask_next(x);
}

/* Labels decide who may do what, so restoring them needs more rights than the rest. */
static bool leaves_out_labels(struct exchange *x, const Gantry__CtlError *error)
{
	Gantry__CmdBackupRestore *c = x->warnings ? x->question->propose->command->backup_restore : NULL;

	if (!c || !c->n_labels || error->status != STATUS(PERMISSION))
		return false;
	pb_strings_set(&c->labels, &c->n_labels, NULL, 0);
	json_array_append_new(x->warnings, json_string("its labels are not restored: that needs the right 'cluster'"));
	exchange__send_question(x);
	return true;
}

bool exchange__take_error(struct exchange *x, const Gantry__CtlError *error)
{
	json_t *one = json_array_get(x->found, x->asked);

	if (leaves_out_labels(x, error))
		return true;
	/* A repository that cannot be read hides no other one. */
	if (x->match.n_names != 1 || !x->model || error->status != STATUS(FAILED))
		return false;
	json_object_set_new(one, "error", json_string(error->text));
	x->asked++;
	ask_next(x);
	return true;
}

static void on_listed(struct exchange *x, const Gantry__BackupStep *step)
{
	json_t *one = json_array_get(x->found, x->asked), *list = x->model ? json_object_get(one, "backups") : x->found;
	const char *repository = x->question->repository_ask->repository;

	if (step->backup)
		json_array_append_new(
			list, view_backup_json(step->backup, repository, step->n_damage ? step->damage[0] : NULL));
	if (!step->ended)
		return;
	if (!x->model) {
		exchange__answer_json(x, 200, json_incref(x->found));
		return;
	}
	x->asked++;
	ask_next(x);
}

/* ---- verifying, which can take hours ---------------------------------------------------- */

static void on_verified(struct exchange *x, const Gantry__BackupStep *step)
{
	struct buf part = {0};
	json_t *json;

	for (size_t i = 0; i < step->n_damage; i++)
		json_array_append_new(x->found, json_string(step->damage[i]));
	json = step->ended ? json_pack("{s:O}", "damage", x->found)
			   : json_pack("{s:I, s:I}", "done_bytes", (json_int_t)step->done_bytes, "total_bytes",
				       (json_int_t)step->total_bytes);
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);

	json_decref(json);
	buf_printf(&part, "%sdata: %s\n\n", step->ended ? "event: end\n" : "", text);
	x->begun = true;
	x->callbacks.on_part(x->data, part.data, part.len);
	buf_free(&part);
	if (!step->ended)
		return;
	x->callbacks.on_end(x->data);
	exchange_drop(x);
}

/* ---- restoring ------------------------------------------------------------------------ */

static bool restores(const struct route *r)
{
	return strstr(r->path, "/restore") != NULL;
}

/* The texts are borrowed from the client's request. */
static int read_wish(const struct exchange *x, struct restore_wish *wish, struct err *err)
{
	const char *as = "", *pool = "";
	json_error_t why;
	int start = 0, live = 0;

	if (x->body && json_unpack_ex(x->body, &why, 0, "{s?s, s?s, s?b, s?b !}", "as", &as, "pool", &pool, "start",
				      &start, "live", &live))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "a restore takes 'as', 'pool', 'start' and 'live' (both true or false): %s",
				      why.text);
	*wish = (struct restore_wish){.as = *as ? as : NULL, .pool = *pool ? pool : NULL, .start = start, .live = live};
	return 0;
}

/* Only root on a host gets a backup with its passwords. A screen must not be open to everybody without its own. */
static void close_screens(struct exchange *x, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_displays; i++) {
		if (!*spec->displays[i]->vnc_listen)
			continue;
		pb_set_string(&spec->displays[i]->vnc_listen, NULL);
		json_array_append_new(
			x->warnings,
			json_string("its VNC password is not restored: set 'vnclisten' and 'vncpasswd' again "
				    "with 'clusterctl edit'; until then its screen can only be reached over "
				    "the console, and from its host"));
	}
}

static void restore(struct exchange *x)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	Gantry__Command *command = PB_NEW(Gantry__Command, gantry__command__init);
	struct restore_wish wish;
	struct err err = {0};
	uint8_t random[64];
	int rc = read_wish(x, &wish, &err);

	wish.repository = x->next->repository_ask->repository;
	if (rc == 0 && getrandom(random, sizeof(random), 0) != sizeof(random))
		rc = err_set(&err, EIO, "the host has no random numbers");
	if (rc == 0)
		rc = backup_restore_plan(x->model->model, x->backup, &wish, random, &command->backup_restore, &err);
	if (rc == 0) {
		command->body_case = GANTRY__COMMAND__BODY_BACKUP_RESTORE;
		x->warnings = json_array();
		close_screens(x, command->backup_restore->spec);
	}
	m->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	m->propose->command = command;
	gantry__ctl_message__free_unpacked(x->question, NULL);
	x->question = m;
	if (rc < 0)
		exchange__answer_problem(x, (Gantry__Status)err.status, false, err.text);
	else
		exchange__send_question(x);
}

/* The names of the new volumes must be free. */
static void on_shown(struct exchange *x, const Gantry__BackupStep *step)
{
	if (!step->backup) {
		exchange__answer_problem(x, STATUS(NO_SUCH), false, "there is no such backup");
		return;
	}
	x->backup = pb_clone(step->backup);
	x->next = x->question;
	exchange__ask_model(x, KIND(DOMAIN) | KIND(VOLUME), restore);
	exchange__send_question(x);
}

/* ---- all of them ------------------------------------------------------------------------- */

/* The repository was opened or created. */
static void add_it(struct exchange *x, const Gantry__BackupStep *step)
{
	Gantry__Repository *r = x->next->propose->command->repository_add->repository;

	if (step->mark) {
		pb_set_string(&r->id, step->mark->id);
		r->lock_days = step->mark->lock_days;
	}
	exchange__send_next(x);
}

void exchange__on_backup_step(struct exchange *x, const Gantry__BackupStep *step)
{
	Gantry__BackupVerb verb = x->question->repository_ask->verb;

	if (!x->is_stream)
		exchange__wait(x);
	if (verb == VERB(LIST))
		on_listed(x, step);
	else if (verb == VERB(VERIFY))
		on_verified(x, step);
	else if (step->ended && verb == VERB(SHOW))
		on_shown(x, step);
	else if (step->ended && verb == VERB(PROBE))
		add_it(x, step);
	else if (step->ended)
		exchange__answer_json(x, 200,
				      json_pack("{s:s}", "text",
						"the backup is deleted; the next sweep of the repository frees its "
						"room"));
}

int exchange__ask_backups(struct exchange *x, struct err *err)
{
	const Gantry__Repository *added;
	bool is_restore = restores(x->match.route);
	struct restore_wish wish;
	int rc = is_restore ? read_wish(x, &wish, err) : 0;

	if (rc == 0)
		rc = route_message(&x->match, is_restore ? NULL : x->body, &x->question, err);
	if (rc < 0)
		return rc;
	x->answer_ms = REPOSITORY_MS;
	x->found = json_array();
	if (x->question->body_case == GANTRY__CTL_MESSAGE__BODY_REPOSITORY_ASK) {
		x->is_stream = x->question->repository_ask->verb == VERB(VERIFY);
		if (*x->question->repository_ask->domain && x->match.n_names == 1) {
			gantry__ctl_message__free_unpacked(x->question, NULL);
			exchange__ask_model(x, KIND(DOMAIN), ask_all);
		}
		return 0;
	}
	added = x->question->propose->command->repository_add->repository;
	if (!added)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "the body needs a 'repository' with 'name', 'url' and 'key'");
	x->next = x->question;
	x->question = NULL;
	new_question(x, VERB(PROBE))->probe = pb_clone(added);
	return 0;
}
