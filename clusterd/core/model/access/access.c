#include "clusterd/core/model/access/access.h"

#include <errno.h>
#include <stdio.h>

#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "lib/base/cleanup.h"

static const char *const words[RIGHTS] = {
	[RIGHT_NONE] = "",	     [RIGHT_METRICS] = "metrics",   [RIGHT_VIEW] = "view",
	[RIGHT_CONSOLE] = "console", [RIGHT_OPERATE] = "operate",   [RIGHT_MIGRATE] = "migrate",
	[RIGHT_CHANGE] = "change",   [RIGHT_SNAPSHOT] = "snapshot", [RIGHT_CREATE] = "create",
	[RIGHT_STORAGE] = "storage", [RIGHT_NETWORK] = "network",   [RIGHT_HOSTS] = "hosts",
	[RIGHT_CLUSTER] = "cluster", [RIGHT_ACCESS] = "access",	    [RIGHT_DEVICES] = "devices",
	[RIGHT_AUDIT] = "audit",
};

#define SET(right) (1u << RIGHT_##right)
static const struct {
	const char *name;
	unsigned rights;
} built_in[] = {
	{"scraper", SET(METRICS)},
	{"viewer", SET(METRICS) | SET(VIEW)},
	{"auditor", SET(METRICS) | SET(VIEW) | SET(AUDIT)},
	{"operator", SET(METRICS) | SET(VIEW) | SET(CONSOLE) | SET(OPERATE) | SET(MIGRATE) | SET(SNAPSHOT)},
	{"admin", (1u << RIGHTS) - 1 - SET(NONE)},
};

const char *right_word(enum right right)
{
	return words[right];
}

enum right right_of_word(const char *word)
{
	for (unsigned i = 1; i < RIGHTS; i++)
		if (model_is(words[i], word))
			return (enum right)i;
	return RIGHT_NONE;
}

const char *access_built_in(size_t i)
{
	return i < ARRAY_SIZE(built_in) ? built_in[i].name : NULL;
}

unsigned access_role(const struct model *m, const char *name)
{
	const Gantry__Access *access = m->state->access;
	unsigned rights = 0;

	for (size_t i = 0; i < ARRAY_SIZE(built_in); i++)
		if (model_is(built_in[i].name, name))
			return built_in[i].rights;
	for (size_t i = 0; access && i < access->n_roles; i++)
		for (size_t k = 0; model_is(access->roles[i]->name, name) && k < access->roles[i]->n_rights; k++)
			rights |= 1u << right_of_word(access->roles[i]->rights[k]);
	return rights & ~SET(NONE);
}

const Gantry__User *access_user(const struct model *m, const char *name)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && i < access->n_users; i++)
		if (model_is(access->users[i]->name, name))
			return access->users[i];
	return NULL;
}

const Gantry__Token *access_token(const struct model *m, const char *hash)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && i < access->n_tokens; i++)
		if (model_is(access->tokens[i]->hash, hash))
			return access->tokens[i];
	return NULL;
}

const Gantry__User *access_by_token(const struct model *m, const char *hash, uint64_t now_ms)
{
	const Gantry__Token *token = access_token(m, hash);

	return token && token->expires_ms > now_ms ? access_user(m, token->user) : NULL;
}

/* ---- the scope of a grant -------------------------------------------------- */

static bool is_everywhere(const Gantry__Grant *g)
{
	return !*g->domain_uuid && !*g->pool && !*g->label && !*g->network && !*g->device;
}

/* Returns whether the disk is in the pool. Files and programs of a host belong to the cluster instead. */
static bool disk_in(const Gantry__Disk *d, const char *pool)
{
	return (*d->volume ? model_is(d->pool, pool) : !*d->path) && !*d->script;
}

static bool disks_in(const Gantry__DomainSpec *spec, const char *pool)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (!disk_in(spec->disks[i], pool))
			return false;
	return spec->n_disks > 0;
}

static bool covers_domain(const Gantry__Grant *g, const Gantry__Domain *d)
{
	return (*g->domain_uuid && model_is(g->domain_uuid, d->spec->uuid)) ||
	       (*g->pool && disks_in(d->spec, g->pool)) ||
	       (*g->label && pb_string_among(d->labels, d->n_labels, g->label));
}

static bool covers(const Gantry__Grant *g, const struct access_part *p)
{
	if (is_everywhere(g))
		return true;
	if (p->domain)
		return covers_domain(g, p->domain);
	if (p->pool)
		return model_is(g->pool, p->pool);
	if (p->network)
		return model_is(g->network, p->network);
	if (p->device)
		return model_is(g->device, p->device);
	return p->made && *g->pool && disks_in(p->made, g->pool);
}

unsigned access__rights(const struct model *m, const Gantry__User *user, unsigned wanted, const struct access_part *p)
{
	unsigned found = 0;

	for (size_t i = 0; found != wanted && i < user->n_grants; i++)
		if (covers(user->grants[i], p))
			found |= access_role(m, user->grants[i]->role) & wanted;
	return found;
}

bool access__may(const struct model *m, const Gantry__User *user, enum right right, const struct access_part *p)
{
	return access__rights(m, user, 1u << right, p) != 0;
}

/* ---- requests ---------------------------------------------------------------- */

int access__refuse(const Gantry__User *user, enum right right, const char *kind, const char *name, struct err *err)
{
	return err_set_status(err, EACCES, STATUS(PERMISSION),
			      "user '%s' may not do that: the right '%s' on %s%s%s%s is missing; 'clusterctl grant' "
			      "gives it",
			      user->name, right_word(right), kind, *name ? " '" : "", name, *name ? "'" : "");
}

int access__check_cluster(const struct model *m, const Gantry__User *user, enum right right, struct err *err)
{
	return access__may(m, user, right, &(struct access_part){0})
		       ? 0
		       : access__refuse(user, right, "the cluster", "", err);
}

static int check_domain(const struct model *m, const Gantry__User *user, enum right right, const char *name,
			struct err *err)
{
	struct access_part p = {.domain = model_domain(m, name)};

	if (!p.domain || (!access__may(m, user, RIGHT_VIEW, &p) && !access__may(m, user, right, &p)))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", name);
	return access__may(m, user, right, &p) ? 0 : access__refuse(user, right, "domain", p.domain->spec->name, err);
}

int access__check_pool(const struct model *m, const Gantry__User *user, enum right right, const char *name,
		       struct err *err)
{
	struct access_part p = {.pool = name};

	if (!model_pool(m, name) || (!access__may(m, user, RIGHT_VIEW, &p) && !access__may(m, user, right, &p)))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", name);
	return access__may(m, user, right, &p) ? 0 : access__refuse(user, right, "pool", name, err);
}

/* Returns the pool of "POOL/NAME". The caller owns it. */
static char *pool_of(const char *volume)
{
	return str_printf("%.*s", (int)strcspn(volume, "/"), volume);
}

/* A task without a domain belongs to its volume. */
static int check_task(const struct model *m, const Gantry__User *user, enum right right, uint64_t id, struct err *err)
{
	const Gantry__Task *task = model_task(m, id);
	_cleanup_free_ char *pool = NULL;

	if (!task || !access_sees(m, user, task))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH),
				      "no task %llu (any more); see 'clusterctl task list'", (unsigned long long)id);
	if (model_domain_by_uuid(m, task->domain_uuid))
		return check_domain(m, user, right, task->domain_uuid, err);
	if (*task->domain_uuid || !strchr(task->volume, '/'))
		return access__check_cluster(m, user, right, err);
	pool = pool_of(task->volume);
	return access__check_pool(m, user, right, pool, err);
}

/* A saved image belongs to its domain; if that no longer exists, to the cluster. */
static int check_image(const struct model *m, const Gantry__User *user, enum right right, const char *name,
		       struct err *err)
{
	const Gantry__SavedImage *image = model_image_named(m, name);
	const Gantry__Domain *d = image ? model_domain_by_uuid(m, image->domain_uuid) : model_domain(m, name);
	struct access_part p = {.domain = d};

	if (!access__may(m, user, RIGHT_VIEW, &p) && !access__may(m, user, right, &p))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH),
				      "no image and no saved domain '%s'; see 'clusterctl image list'", name);
	if (access__may(m, user, right, &p))
		return 0;
	return access__refuse(user, right, d ? "domain" : "the cluster", d ? d->spec->name : "", err);
}

/* Checks the right on the object itself. */
static int check_right(const struct model *m, const Gantry__User *user, enum right right,
		       const struct access_object *on, struct err *err)
{
	bool has_domain = !model_empty(on->domain), has_pool = !model_empty(on->pool),
	     has_image = !model_empty(on->image);
	int rc = has_domain ? check_domain(m, user, right, on->domain, err) : 0;

	if (!rc && has_pool)
		rc = access__check_pool(m, user, right, on->pool, err);
	if (!rc && has_image)
		rc = check_image(m, user, right, on->image, err);
	if (!rc && on->task_id)
		rc = check_task(m, user, right, on->task_id, err);
	if (!rc && on->made && !access__may(m, user, right, &(struct access_part){.made = on->made}))
		rc = access__refuse(user, right, "the cluster, or on the one pool that has all of its disks,", "", err);
	if (!rc && !has_domain && !has_pool && !has_image && !on->task_id && !on->made)
		rc = access__check_cluster(m, user, right, err);
	return rc;
}

static int check_volume(const struct model *m, const Gantry__User *user, const Gantry__Volume *v, struct err *err)
{
	int rc = access__check_pool(m, user, RIGHT_STORAGE, v->pool, err);

	if (!rc && v->backup &&
	    !access__may(m, user, RIGHT_SNAPSHOT,
			 &(struct access_part){.domain = model_domain_by_uuid(m, v->backup->domain_uuid)}))
		rc = err_set_status(err, ENOENT, STATUS(NO_SUCH), "no backup of a domain of yours has this uuid");
	return rc;
}

int access_check(const struct model *m, const Gantry__User *user, enum right right, const struct access_object *on,
		 struct err *err)
{
	int rc = check_right(m, user, right, on, err);

	if (!rc && !model_empty(on->storage))
		rc = access__check_pool(m, user, RIGHT_STORAGE, on->storage, err);
	for (size_t i = 0; !rc && i < on->n_volumes; i++)
		rc = check_volume(m, user, on->volumes[i], err);
	if (!rc && on->against_hosts)
		rc = access__check_cluster(m, user, RIGHT_HOSTS, err);
	if (!rc && on->of_cluster)
		rc = access__check_cluster(m, user, RIGHT_CLUSTER, err);
	return rc ? rc : access__check_parts(m, user, right, on, err);
}

/* Users may revoke their own tokens. */
static bool is_own_token(const struct model *m, const Gantry__User *user, const Gantry__Command *command)
{
	const Gantry__Access *access = m->state->access;

	if (command->body_case != GANTRY__COMMAND__BODY_TOKEN_DELETE)
		return false;
	for (size_t i = 0; i < access->n_tokens; i++)
		if (model_is(access->tokens[i]->name, command->token_delete->name))
			return model_is(access->tokens[i]->user, user->name);
	return false;
}

int access_check_command(const struct model *m, const Gantry__User *user, const Gantry__Command *command,
			 struct err *err)
{
	struct access_object on = {0};
	enum right right = access_of_command(command, &on);

	if (right == RIGHT_NONE)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "no user may do that");
	if (is_own_token(m, user, command))
		return 0;
	return access_check(m, user, right, &on, err);
}

/* ---- visibility ----------------------------------------------------------------- */

bool access_sees_all(const struct model *m, const Gantry__User *user)
{
	return !user || access__may(m, user, RIGHT_VIEW, &(struct access_part){0});
}

static bool sees_domain(const struct model *m, const Gantry__User *user, const Gantry__Domain *d)
{
	return d && access__may(m, user, RIGHT_VIEW, &(struct access_part){.domain = d});
}

static bool sees_uuid(const struct model *m, const Gantry__User *user, const char *uuid)
{
	return sees_domain(m, user, model_domain_by_uuid(m, uuid));
}

static bool sees_pool(const struct model *m, const Gantry__User *user, const char *name)
{
	return *name && access__may(m, user, RIGHT_VIEW, &(struct access_part){.pool = name});
}

static bool sees_volume(const struct model *m, const Gantry__User *user, const char *volume)
{
	_cleanup_free_ char *pool = pool_of(volume);

	return sees_pool(m, user, pool);
}

/* The subject of an event is a text such as "domain web1". */
static bool sees_subject(const struct model *m, const Gantry__User *user, const char *subject)
{
	if (strncmp(subject, "domain ", 7) == 0)
		return sees_domain(m, user, model__domain_by_name(m, subject + 7));
	if (strncmp(subject, "pool ", 5) == 0)
		return sees_pool(m, user, subject + 5);
	return strncmp(subject, "volume ", 7) == 0 && sees_volume(m, user, subject + 7);
}

bool access_sees(const struct model *m, const Gantry__User *user, const void *item)
{
	const ProtobufCMessageDescriptor *kind = ((const ProtobufCMessage *)item)->descriptor;

	if (access_sees_all(m, user))
		return true;
	if (kind == &gantry__domain__descriptor)
		return sees_domain(m, user, item);
	if (kind == &gantry__pool__descriptor)
		return sees_pool(m, user, ((const Gantry__Pool *)item)->name);
	if (kind == &gantry__volume__descriptor)
		return sees_pool(m, user, ((const Gantry__Volume *)item)->pool);
	if (kind == &gantry__saved_image__descriptor)
		return sees_uuid(m, user, ((const Gantry__SavedImage *)item)->domain_uuid);
	if (kind == &gantry__snapshot__descriptor)
		return sees_uuid(m, user, ((const Gantry__Snapshot *)item)->domain_uuid);
	if (kind == &gantry__event__descriptor)
		return sees_subject(m, user, ((const Gantry__Event *)item)->subject);
	if (kind == &gantry__task__descriptor) {
		const Gantry__Task *t = item;

		return *t->domain_uuid ? sees_uuid(m, user, t->domain_uuid) : sees_volume(m, user, t->volume);
	}
	return false;
}

static bool is_hidden(const struct model *m, const Gantry__User *user, const char *name, const struct buf *command)
{
	const Gantry__Domain *d = model__domain_by_name(m, name);

	return d && !sees_domain(m, user, d) &&
	       (!command->len || !memmem(command->data, command->len, name, strlen(name)));
}

/* Names in texts are in quotes: 'web1'. */
char *access_text(const struct model *m, const Gantry__User *user, const char *text, const struct buf *command)
{
	struct buf out = {0};
	char *shown;

	while (*text) {
		size_t len = strcspn(text, "'");
		_cleanup_free_ char *part = str_printf("%.*s", (int)len, text);

		buf_printf(&out, "%s", *part && is_hidden(m, user, part, command) ? "(not yours)" : part);
		text += len;
		if (*text)
			buf_append(&out, text++, 1);
	}
	shown = str_dup(buf_str(&out));
	buf_free(&out);
	return shown;
}
