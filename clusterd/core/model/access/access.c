#include "clusterd/core/model/access/access.h"

#include <errno.h>
#include <stdio.h>

#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/next_spec.h"
#include "lib/spec/spec.h"

static const char *const right_names[RIGHTS] = {
	[RIGHT_NONE] = "",	     [RIGHT_METRICS] = "metrics",   [RIGHT_VIEW] = "view",
	[RIGHT_CONSOLE] = "console", [RIGHT_OPERATE] = "operate",   [RIGHT_MIGRATE] = "migrate",
	[RIGHT_CHANGE] = "change",   [RIGHT_SNAPSHOT] = "snapshot", [RIGHT_CREATE] = "create",
	[RIGHT_STORAGE] = "storage", [RIGHT_NETWORK] = "network",   [RIGHT_HOSTS] = "hosts",
	[RIGHT_CLUSTER] = "cluster", [RIGHT_ACCESS] = "access",	    [RIGHT_DEVICES] = "devices",
	[RIGHT_AUDIT] = "audit",     [RIGHT_LIMITS] = "limits",	    [RIGHT_DOWNLOAD] = "download",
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

const char *right_to_string(enum right right)
{
	return right_names[right];
}

enum right right_from_string(const char *name)
{
	for (unsigned i = 1; i < RIGHTS; i++)
		if (model_str_equal(right_names[i], name))
			return (enum right)i;
	return RIGHT_NONE;
}

const char *access_built_in_role(size_t i)
{
	return i < ARRAY_SIZE(built_in) ? built_in[i].name : NULL;
}

unsigned access_role_rights(const struct model *m, const char *name)
{
	const Gantry__Access *access = m->state->access;
	unsigned rights = 0;

	for (size_t i = 0; i < ARRAY_SIZE(built_in); i++)
		if (model_str_equal(built_in[i].name, name))
			return built_in[i].rights;
	for (size_t i = 0; access && i < access->n_roles; i++)
		for (size_t k = 0; model_str_equal(access->roles[i]->name, name) && k < access->roles[i]->n_rights; k++)
			rights |= 1u << right_from_string(access->roles[i]->rights[k]);
	return rights & ~SET(NONE);
}

const Gantry__User *access_find_user(const struct model *m, const char *name)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && i < access->n_users; i++)
		if (model_str_equal(access->users[i]->name, name))
			return access->users[i];
	return NULL;
}

const Gantry__Token *access_find_token(const struct model *m, const char *hash)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && i < access->n_tokens; i++)
		if (model_str_equal(access->tokens[i]->hash, hash))
			return access->tokens[i];
	return NULL;
}

const Gantry__User *access_user_by_token(const struct model *m, const char *hash, uint64_t now_ms)
{
	const Gantry__Token *token = access_find_token(m, hash);

	return token && token->expires_ms > now_ms ? access_find_user(m, token->user) : NULL;
}

/* ---- the scope of a grant -------------------------------------------------- */

static bool is_grant_cluster_wide(const Gantry__Grant *g)
{
	return !*g->domain_uuid && !*g->pool && !*g->label && !*g->network && !*g->device && !g->project_id;
}

/* Returns whether the disk is in the pool. Files and programs of a host belong to the cluster instead. */
static bool is_disk_in_pool(const Gantry__Disk *d, const char *pool)
{
	return (*d->volume ? model_str_equal(d->pool, pool) : !*d->path) && !*d->script;
}

/* Empty drives alone put a domain in no pool. */
static bool are_disks_in_pool(const Gantry__DomainSpec *spec, const char *pool)
{
	bool any = false;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (!is_disk_in_pool(spec->disks[i], pool))
			return false;
		any |= *spec->disks[i]->volume != '\0';
	}
	return any;
}

static bool grant_covers_domain(const Gantry__Grant *g, const Gantry__Domain *d)
{
	return (*g->domain_uuid && model_str_equal(g->domain_uuid, d->spec->uuid)) ||
	       (*g->pool && are_disks_in_pool(d->spec, g->pool)) ||
	       (*g->label && pb_strings_contain(d->labels, d->n_labels, g->label));
}

static bool project_covers_object(const struct model *m, uint32_t id, const struct access_part *p)
{
	uint32_t owner = p->domain ? p->domain->project_id : p->project_id;

	if (owner != id && owner != ACCESS_ANY_PROJECT)
		return false;
	if (p->repository)
		return project_may_use(project_by_id(m->state, id), PROJECT_REPOSITORIES, p->repository);
	if (p->network)
		return project_may_use(project_by_id(m->state, id), PROJECT_NETWORKS, p->network);
	return !p->pool || p->owned || project_may_use(project_by_id(m->state, id), PROJECT_POOLS, p->pool);
}

static bool grant_covers_object(const struct model *m, const Gantry__Grant *g, const struct access_part *p)
{
	if (g->project_id)
		return project_covers_object(m, g->project_id, p);
	if (is_grant_cluster_wide(g))
		return true;
	if (p->domain)
		return grant_covers_domain(g, p->domain);
	if (p->pool)
		return *g->pool && model_str_equal(g->pool, p->pool);
	if (p->network)
		return model_str_equal(g->network, p->network);
	if (p->device)
		return model_str_equal(g->device, p->device);
	return p->made && *g->pool && are_disks_in_pool(p->made, g->pool);
}

unsigned access__rights_on_object(const struct model *m, const Gantry__User *user, unsigned wanted,
				  const struct access_part *p)
{
	/* A role on single objects never gives these, whatever object a request names. */
	const unsigned of_cluster = SET(AUDIT) | SET(DOWNLOAD) | SET(LIMITS) | SET(HOSTS) | SET(CLUSTER) | SET(ACCESS);
	unsigned found = 0;

	for (size_t i = 0; found != wanted && i < user->n_grants; i++)
		if (grant_covers_object(m, user->grants[i], p))
			found |= access_role_rights(m, user->grants[i]->role) & wanted &
				 ~(is_grant_cluster_wide(user->grants[i]) ? 0 : of_cluster);
	return found;
}

static bool access_is_allowed(const struct model *m, const Gantry__User *user, enum right right,
			      const struct access_part *p)
{
	return access__rights_on_object(m, user, 1u << right, p) != 0;
}

/* Returns whether the user must get the answer for an object that does not exist. */
static bool is_hidden(const struct model *m, const Gantry__User *user, enum right right, const struct access_part *p)
{
	return !access_is_allowed(m, user, RIGHT_VIEW, p) && !access_is_allowed(m, user, right, p);
}

bool access_shares_template(const struct model *m, const Gantry__User *user, enum right right, const Gantry__Domain *d)
{
	for (size_t i = 0; d->is_template && i < user->n_grants; i++)
		if (model_is_template_shared_with(d, project_by_id(m->state, user->grants[i]->project_id)) &&
		    access_role_rights(m, user->grants[i]->role) & 1u << right)
			return true;
	return false;
}

/* All projects that are given a pool may read the cluster's ISO images in it. v may be NULL. */
static bool is_shared_iso(const Gantry__Volume *v)
{
	return v && !v->project_id && image_is_iso_name(v->name);
}

/* ---- requests ---------------------------------------------------------------- */

static int access_refuse(const Gantry__User *user, enum right right, const char *kind, const char *name,
			 struct err *err)
{
	return err_set_status(err, EACCES, STATUS(PERMISSION),
			      "user '%s' may not do that: the right '%s' on %s%s%s%s is missing; 'clusterctl grant' "
			      "gives it",
			      user->name, right_to_string(right), kind, *name ? " '" : "", name, *name ? "'" : "");
}

static int check_cluster_access(const struct model *m, const Gantry__User *user, enum right right, struct err *err)
{
	return access_is_allowed(m, user, right, &(struct access_part){0})
		       ? 0
		       : access_refuse(user, right, "the cluster", "", err);
}

static int check_domain_access(const struct model *m, const Gantry__User *user, enum right right, const char *name,
			       struct err *err)
{
	struct access_part p = {.domain = model_domain(m, name)};
	bool shared = p.domain && access_shares_template(m, user, RIGHT_VIEW, p.domain);

	if (shared && right == RIGHT_VIEW)
		return 0;
	if (!p.domain || (!shared && is_hidden(m, user, right, &p)))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", name);
	return access_is_allowed(m, user, right, &p) ? 0
						     : access_refuse(user, right, "domain", p.domain->spec->name, err);
}

/* project_id: the project that uses the pool; 0: none. */
static int check_pool_access(const struct model *m, const Gantry__User *user, enum right right, const char *name,
			     uint32_t project_id, struct err *err)
{
	struct access_part p = {.pool = name, .project_id = ACCESS_ANY_PROJECT};

	if (!model_pool(m, name) || is_hidden(m, user, right, &p))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", name);
	p.project_id = project_id;
	return access_is_allowed(m, user, right, &p) ? 0 : access_refuse(user, right, "pool", name, err);
}

/* The right is needed on the volume's project, or on its whole pool. */
static int check_volume_access(const struct model *m, const Gantry__User *user, enum right right, const char *pool,
			       const char *name, struct err *err)
{
	const Gantry__Volume *v = model_volume(m, pool, name);
	const struct access_part p = {.pool = pool, .project_id = v ? v->project_id : 0, .owned = true};

	if (v && access_is_allowed(m, user, right, &p))
		return 0;
	if (is_hidden(m, user, right, &p) && !is_shared_iso(v) &&
	    !is_hidden(m, user, right, &(struct access_part){.pool = pool, .project_id = ACCESS_ANY_PROJECT}))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'",
				      pool, name);
	return check_pool_access(m, user, right, pool, 0, err);
}

/* project_id 0: the cluster. */
static int check_project_access(const struct model *m, const Gantry__User *user, enum right right, uint32_t project_id,
				struct err *err)
{
	if (access_is_allowed(m, user, right, &(struct access_part){.project_id = project_id}))
		return 0;
	return access_refuse(user, right, project_id ? "project" : "the cluster", project_name(m->state, project_id),
			     err);
}

/* d: the domain of the backups; NULL: one that the cluster does not know. */
static int check_backup_access(const struct model *m, const Gantry__User *user, enum right right,
			       const Gantry__Domain *d, const char *repository, struct err *err)
{
	struct access_part p = {.domain = d};

	if (is_hidden(m, user, right, &p))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no backup of a domain of yours has this uuid");
	if (!access_is_allowed(m, user, right, &p))
		return access_refuse(user, right, d ? "domain" : "the cluster", d ? d->spec->name : "", err);
	p.repository = repository;
	if (access_is_allowed(m, user, right, &p))
		return 0;
	return err_set_status(err, ENOENT, STATUS(NO_SUCH),
			      "the domain's project has no repository '%s': name one of 'clusterctl repo list'",
			      repository);
}

/* Returns the pool of "POOL/NAME". The caller owns it. */
static char *parse_pool_name(const char *volume)
{
	return str_printf("%.*s", (int)strcspn(volume, "/"), volume);
}

/* A task without a domain belongs to its volume. */
static int check_task_access(const struct model *m, const Gantry__User *user, enum right right, uint64_t id,
			     struct err *err)
{
	const Gantry__Task *task = model_task(m, id);
	_cleanup_free_ char *pool = NULL;

	if (!task || !access_user_sees_object(m, user, task))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH),
				      "no task %llu (any more); see 'clusterctl task list'", (unsigned long long)id);
	if (model_domain_by_uuid(m, task->domain_uuid))
		return check_domain_access(m, user, right, task->domain_uuid, err);
	if (access_is_allowed(m, user, right, &(struct access_part){.project_id = task->project_id}))
		return 0;
	if (*task->domain_uuid || !strchr(task->volume, '/'))
		return check_cluster_access(m, user, right, err);
	pool = parse_pool_name(task->volume);
	return check_pool_access(m, user, right, pool, 0, err);
}

/* A saved image belongs to its domain; if that no longer exists, to its project or the cluster. */
static int check_saved_image_access(const struct model *m, const Gantry__User *user, enum right right, const char *name,
				    struct err *err)
{
	const Gantry__SavedImage *image = model_saved_image_by_name(m, name);
	const Gantry__Domain *d = image ? model_domain_by_uuid(m, image->domain_uuid) : model_domain(m, name);
	struct access_part p = {.domain = d, .project_id = image ? image->project_id : 0};

	if (is_hidden(m, user, right, &p))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH),
				      "no image and no saved domain '%s'; see 'clusterctl image list'", name);
	if (access_is_allowed(m, user, right, &p))
		return 0;
	return access_refuse(user, right, d ? "domain" : "the cluster", d ? d->spec->name : "", err);
}

/* A project clones its own domains, and the templates that it is given, within its pools. */
static int check_clone_source_access(const struct model *m, const Gantry__User *user, const struct access_object *on,
				     struct err *err)
{
	const Gantry__Domain *d = model_domain(m, on->source);
	int rc = 0;

	if (!d || !model_is_template_shared_with(d, project_by_id(m->state, on->project_id)))
		rc = check_domain_access(m, user, RIGHT_CREATE, on->source, err);
	for (size_t i = 0; !rc && i < d->spec->n_disks; i++)
		if (*d->spec->disks[i]->pool && derived_is_disk_writable(d->spec->disks[i]))
			rc = check_pool_access(m, user, RIGHT_CREATE, d->spec->disks[i]->pool, on->project_id, err);
	return rc;
}

/* Checks the right on the object itself. */
static int check_permission_on_object(const struct model *m, const Gantry__User *user, enum right right,
				      const struct access_object *on, struct err *err)
{
	if (on->creates && on->project_id)
		return check_project_access(m, user, right, on->project_id, err)
			       ?: on->source ? check_clone_source_access(m, user, on, err)
					     : 0;
	if (!model_str_empty(on->domain))
		return check_domain_access(m, user, right, on->domain, err)
			       ?: on->repository ? check_backup_access(m, user, right, model_domain(m, on->domain),
								       on->repository, err)
						 : 0;
	if (!model_str_empty(on->backups_of))
		return check_backup_access(m, user, right, model_domain_of_backups(m, on->backups_of), on->repository,
					   err);
	if (on->volume)
		return check_volume_access(m, user, right, on->pool, on->volume, err);
	if (!model_str_empty(on->pool))
		return check_pool_access(m, user, right, on->pool, 0, err);
	if (!model_str_empty(on->image))
		return check_saved_image_access(m, user, right, on->image, err);
	if (on->task_id)
		return check_task_access(m, user, right, on->task_id, err);
	if (!on->made)
		return check_cluster_access(m, user, right, err);
	if (access_is_allowed(m, user, right, &(struct access_part){.made = on->made}))
		return 0;
	return access_refuse(user, right, "the cluster, or on the one pool that has all of its disks,", "", err);
}

static int check_new_volume_access(const struct model *m, const Gantry__User *user, const Gantry__Volume *v,
				   uint32_t project_id, struct err *err)
{
	int rc = check_pool_access(m, user, RIGHT_STORAGE, v->pool, project_id, err);

	if (!rc && *v->copy_of)
		rc = check_volume_access(m, user, RIGHT_STORAGE, *v->copy_from ? v->copy_from : v->pool, v->copy_of,
					 err);
	if (!rc && v->backup)
		rc = check_backup_access(m, user, RIGHT_SNAPSHOT, model_domain_of_backups(m, v->backup->domain_uuid),
					 v->backup->repository, err);
	return rc;
}

static int check_domain_volumes_access(const struct model *m, const Gantry__User *user, enum right right,
				       const Gantry__Domain *d, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; !rc && d && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (!disk->cdrom && *disk->volume)
			rc = check_volume_access(m, user, right, disk->pool, disk->volume, err)
				     ?: check_pool_access(m, user, RIGHT_STORAGE, disk->pool, d->project_id, err);
	}
	return rc;
}

static int check_deleted_volume_access(const struct model *m, const Gantry__User *user, const char *place,
				       struct err *err)
{
	_cleanup_free_ char *pool = str_dup(place);
	char *name = pool;

	strsep(&name, "/");
	return check_volume_access(m, user, RIGHT_STORAGE, pool, name ?: "", err);
}

int access_check(const struct model *m, const Gantry__User *user, enum right right, const struct access_object *on,
		 struct err *err)
{
	uint32_t project_id = model_project_of_request(m, on);
	int rc = check_permission_on_object(m, user, right, on, err);

	if (!rc && !model_str_empty(on->pool) && (!on->volume || on->whole_pool))
		rc = check_pool_access(m, user, right, on->pool, on->whole_pool ? 0 : project_id, err);
	if (!rc && !model_str_empty(on->storage))
		rc = check_pool_access(m, user, RIGHT_STORAGE, on->storage, project_id, err);
	for (size_t i = 0; !rc && i < on->n_volumes; i++)
		rc = check_new_volume_access(m, user, on->volumes[i], project_id, err);
	for (size_t i = 0; !rc && i < on->n_deleted_volumes; i++)
		rc = check_deleted_volume_access(m, user, on->deleted_volumes[i], err);
	if (!rc && on->with_volumes && *on->domain)
		rc = check_domain_volumes_access(m, user, right, model_domain(m, on->domain), err);
	if (!rc && on->against_hosts)
		rc = check_cluster_access(m, user, RIGHT_HOSTS, err);
	if (!rc && on->of_cluster)
		rc = check_cluster_access(m, user, RIGHT_CLUSTER, err);
	return rc ? rc : access__check_new_devices(m, user, right, on, err);
}

/* Users may revoke their own tokens. */
static bool is_users_own_api_token(const struct model *m, const Gantry__User *user, const Gantry__Command *command)
{
	const Gantry__Access *access = m->state->access;

	if (command->body_case != GANTRY__COMMAND__BODY_TOKEN_DELETE)
		return false;
	for (size_t i = 0; i < access->n_tokens; i++)
		if (model_str_equal(access->tokens[i]->name, command->token_delete->name))
			return model_str_equal(access->tokens[i]->user, user->name);
	return false;
}

/* what: NULL if the right is not needed. */
static int check_limits_access(const struct model *m, const Gantry__User *user, const char *what, struct err *err)
{
	struct err why;

	if (!what || check_cluster_access(m, user, RIGHT_LIMITS, &why) == 0)
		return 0;
	return err_set_status(err, EACCES, STATUS(PERMISSION), "changing %s: %s", what, why.text);
}

/* A snapshot with memory brings its specification back, which is checked like an edit. */
static int check_revert_access(const struct model *m, const Gantry__User *user, const Gantry__CmdSnapshotRevert *c,
			       struct err *err)
{
	const Gantry__Domain *d = model_domain(m, c->domain);
	const Gantry__Snapshot *s = d ? model_snapshot(m, d, c->name) : NULL;
	Gantry__DomainSpec *spec = s && *s->image ? next_spec_after_revert(d, s) : NULL;
	const struct access_object on = {.domain = c->domain, .like = c->domain, .specs = &spec, .n_specs = 1};
	struct err why;
	int rc;

	if (!spec)
		return 0;
	rc = access__check_new_devices(m, user, RIGHT_CHANGE, &on, &why)
		     ?: check_limits_access(m, user, access__changed_limit(d->spec, spec), &why);
	gantry__domain_spec__free_unpacked(spec, NULL);
	if (rc == 0)
		return 0;
	return err_set_status(err, EACCES, STATUS(PERMISSION),
			      "snapshot '%s' would give domain '%s' something that it no longer has: %s", s->name,
			      d->spec->name, why.text);
}

/* A host has few slots for migrations, which slow ones would keep from all other domains, and from a drain. */
static int check_migration_bandwidth_access(const struct model *m, const Gantry__User *user,
					    const Gantry__MigrationOptions *o, struct err *err)
{
	if (!o || !o->bandwidth_bytes_per_s || access_is_allowed(m, user, RIGHT_MIGRATE, &(struct access_part){0}))
		return 0;
	return check_limits_access(m, user, "the bandwidth of a migration", err);
}

static bool sets_mfa_requirement(const Gantry__CmdClusterSet *c)
{
	for (size_t i = 0; i < c->n_settings; i++)
		if (c->settings[i]->key == GANTRY__SETTING_KEY__SETTING_REQUIRE_MFA)
			return true;
	return false;
}

/* This one setting is about who gets in. */
static bool changes_mfa_requirement(const Gantry__Command *c)
{
	for (size_t i = 0; c->body_case == GANTRY__COMMAND__BODY_CLUSTER_APPLY && i < c->cluster_apply->n_changes; i++)
		if (c->cluster_apply->changes[i]->body_case == GANTRY__CLUSTER_CHANGE__BODY_CLUSTER_SET &&
		    sets_mfa_requirement(c->cluster_apply->changes[i]->cluster_set))
			return true;
	return c->body_case == GANTRY__COMMAND__BODY_CLUSTER_SET && sets_mfa_requirement(c->cluster_set);
}

int access_check_command(const struct model *m, const Gantry__User *user, const Gantry__Command *command,
			 struct err *err)
{
	struct access_object on = {0};
	enum right right = access_right_for_command(command, &on);
	int rc;

	if (right == RIGHT_NONE)
		return err_set_status(err, EACCES, STATUS(PERMISSION), "no user may do that");
	if (changes_mfa_requirement(command) &&
	    access_check(m, user, RIGHT_ACCESS, &(struct access_object){0}, err) < 0)
		return -EACCES;
	if (is_users_own_api_token(m, user, command))
		return 0;
	on.of_cluster |= !model_quotas_cover_command(command) && model_project_of_request(m, &on);
	rc = access_check(m, user, right, &on, err);
	if (!rc && command->body_case == GANTRY__COMMAND__BODY_SNAPSHOT_REVERT)
		rc = check_revert_access(m, user, command->snapshot_revert, err);
	if (!rc && command->body_case == GANTRY__COMMAND__BODY_MIGRATE_START)
		rc = check_migration_bandwidth_access(m, user, command->migrate_start->options, err);
	if (!rc && command->body_case == GANTRY__COMMAND__BODY_IMPORT_START && command->import_start->url)
		rc = check_cluster_access(m, user, RIGHT_DOWNLOAD, err);
	return rc ?: check_limits_access(m, user, access__limit_in_command(m, command, &on), err);
}

/* ---- visibility ----------------------------------------------------------------- */

bool access_user_sees_all_objects(const struct model *m, const Gantry__User *user)
{
	return !user || access_is_allowed(m, user, RIGHT_VIEW, &(struct access_part){0});
}

static bool user_sees_domain(const struct model *m, const Gantry__User *user, const Gantry__Domain *d)
{
	return d && access_is_allowed(m, user, RIGHT_VIEW, &(struct access_part){.domain = d});
}

static bool user_sees_part(const struct model *m, const Gantry__User *user, struct access_part p)
{
	return access_is_allowed(m, user, RIGHT_VIEW, &p);
}

/* project_id: of the object, which counts if its domain no longer exists. */
static bool user_sees_domain_uuid(const struct model *m, const Gantry__User *user, const char *uuid,
				  uint32_t project_id)
{
	return user_sees_part(m, user,
			      (struct access_part){.domain = model_domain_by_uuid(m, uuid), .project_id = project_id});
}

static bool user_sees_pool(const struct model *m, const Gantry__User *user, const char *name)
{
	return *name && access_is_allowed(m, user, RIGHT_VIEW, &(struct access_part){.pool = name});
}

static bool user_sees_volume(const struct model *m, const Gantry__User *user, const char *volume)
{
	_cleanup_free_ char *pool = parse_pool_name(volume);

	return user_sees_pool(m, user, pool);
}

/* The subject of an event is a text such as "domain web1". Another domain may have that name by now. */
static bool user_sees_event(const struct model *m, const Gantry__User *user, const Gantry__Event *e)
{
	if (user_sees_part(m, user, (struct access_part){.project_id = e->project_id}))
		return true;
	if (strncmp(e->subject, "domain ", 7) == 0) {
		const Gantry__Domain *d = model__domain_by_name(m, e->subject + 7);

		return user_sees_domain(m, user, d) && d->id == e->domain_id && d->project_id == e->project_id;
	}
	if (strncmp(e->subject, "pool ", 5) == 0)
		return user_sees_pool(m, user, e->subject + 5);
	return strncmp(e->subject, "volume ", 7) == 0 && user_sees_volume(m, user, e->subject + 7);
}

/* A role outside of projects that permits backups does so in any repository. */
static bool user_uses_all_repositories(const struct model *m, const Gantry__User *user)
{
	for (size_t i = 0; i < user->n_grants; i++) {
		const Gantry__Grant *g = user->grants[i];

		if (!g->project_id && !*g->network && !*g->device && access_role_rights(m, g->role) & SET(SNAPSHOT))
			return true;
	}
	return false;
}

bool access_user_sees_object(const struct model *m, const Gantry__User *user, const void *item)
{
	const ProtobufCMessageDescriptor *kind = ((const ProtobufCMessage *)item)->descriptor;
	struct access_part p = {.project_id = ACCESS_ANY_PROJECT};
	const Gantry__SavedImage *image = item;
	const Gantry__Volume *v = item;
	const Gantry__Task *t = item;

	if (access_user_sees_all_objects(m, user))
		return true;
	if (kind == &gantry__domain__descriptor)
		return user_sees_domain(m, user, item) || access_shares_template(m, user, RIGHT_VIEW, item);
	if (kind == &gantry__saved_image__descriptor)
		return user_sees_domain_uuid(m, user, image->domain_uuid, image->project_id);
	if (kind == &gantry__snapshot__descriptor)
		return user_sees_domain_uuid(m, user, ((const Gantry__Snapshot *)item)->domain_uuid, 0);
	if (kind == &gantry__event__descriptor)
		return user_sees_event(m, user, item);
	if (kind == &gantry__task__descriptor)
		return user_sees_domain_uuid(m, user, t->domain_uuid, t->project_id) ||
		       (!*t->domain_uuid && user_sees_volume(m, user, t->volume));
	if (kind == &gantry__volume__descriptor && !is_shared_iso(v))
		p = (struct access_part){.pool = v->pool, .project_id = v->project_id, .owned = true};
	else if (kind == &gantry__volume__descriptor)
		p.pool = v->pool;
	else if (kind == &gantry__pool__descriptor)
		p.pool = ((const Gantry__Pool *)item)->name;
	else if (kind == &gantry__network__descriptor)
		p.network = ((const Gantry__Network *)item)->name;
	else if (kind == &gantry__repository__descriptor)
		p.repository = ((const Gantry__Repository *)item)->name;
	else if (kind == &gantry__project__descriptor)
		p.project_id = ((const Gantry__Project *)item)->id;
	else
		return false;
	return user_sees_part(m, user, p) || (p.repository && user_uses_all_repositories(m, user));
}

static bool is_domain_hidden_from_user(const struct model *m, const Gantry__User *user, const char *name,
				       const struct buf *command)
{
	const Gantry__Domain *d = model__domain_by_name(m, name);

	return d && !access_user_sees_object(m, user, d) &&
	       (!command->len || !memmem(command->data, command->len, name, strlen(name)));
}

/* Names in texts are in quotes: 'web1'. */
char *access_redact_domain_names(const struct model *m, const Gantry__User *user, const char *text,
				 const struct buf *command)
{
	struct buf out = {0};
	char *shown;

	while (*text) {
		size_t len = strcspn(text, "'");
		_cleanup_free_ char *part = str_printf("%.*s", (int)len, text);

		buf_printf(&out, "%s",
			   *part && is_domain_hidden_from_user(m, user, part, command) ? "(not yours)" : part);
		text += len;
		if (*text)
			buf_append(&out, text++, 1);
	}
	shown = str_dup(buf_str(&out));
	buf_free(&out);
	return shown;
}

/* ---- Devices of a domain need more than the right to change or create it: files, programs and bridges of the hosts
 * need a right on the cluster, a volume on its pool, a network on that network. Devices that the domain already has are
 * not checked again. */

struct spec_access_check {
	const struct model *m;
	const Gantry__User *user;
	enum right right;
	const Gantry__DomainSpec *had; /* the domain's specification at its next start; empty for a new one */
	struct err *err;
	const struct access_object *on;
	uint32_t project_id; /* of the domain */
};

static int check_host_resource_access(const struct spec_access_check *p, const char *what, const char *name)
{
	struct err why = {0};

	if (check_cluster_access(p->m, p->user, RIGHT_CLUSTER, &why) == 0)
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION),
			      "%s '%.200s' belongs to the hosts, not to the cluster: %s", what, name, why.text);
}

/* ---- disks --------------------------------------------------------------------- */

/* Returns whether both have the same place and format. The format matters because a guest can write data that refers to
 * other files when it is read in another format. */
static bool same_disk_source_and_format(const Gantry__Disk *a, const Gantry__Disk *b)
{
	Gantry__Disk one = *a;

	one.vdev = b->vdev;
	one.discard = b->discard;
	one.limits = b->limits;
	one.direct_io_safe = b->direct_io_safe;
	return pb_equal(&one, b);
}

static bool domain_already_had_disk(const struct spec_access_check *p, const Gantry__Disk *disk)
{
	for (size_t k = 0; k < p->had->n_disks; k++)
		if (same_disk_source_and_format(disk, p->had->disks[k]))
			return true;
	return false;
}

static bool request_creates_volume(const struct access_object *on, const Gantry__Disk *disk)
{
	for (size_t i = 0; i < on->n_volumes; i++)
		if (model_str_equal(on->volumes[i]->pool, disk->pool) &&
		    model_str_equal(on->volumes[i]->name, disk->volume))
			return true;
	return false;
}

static int check_disk_access(const struct spec_access_check *p, const Gantry__Disk *disk)
{
	if (domain_already_had_disk(p, disk))
		return 0;
	if (*disk->path || *disk->script)
		return check_host_resource_access(p, *disk->path ? "the file" : "the program",
						  *disk->path ? disk->path : disk->script);
	if (!*disk->pool)
		return 0;
	/* The model lets no project write to a shared image. */
	if (request_creates_volume(p->on, disk) || is_shared_iso(model_volume(p->m, disk->pool, disk->volume)))
		return check_pool_access(p->m, p->user, p->right, disk->pool, p->project_id, p->err);
	return check_volume_access(p->m, p->user, p->right, disk->pool, disk->volume, p->err);
}

/* ---- shared directories ------------------------------------------------------------- */

static int check_shared_directory_access(const struct spec_access_check *p, const Gantry__Share *share)
{
	for (size_t k = 0; k < p->had->n_shares; k++)
		if (pb_equal(share, p->had->shares[k]))
			return 0;
	return check_host_resource_access(p, "the directory", share->path);
}

/* ---- displays ---------------------------------------------------------- */

static bool same_display_port(const Gantry__Display *a, const Gantry__Display *b)
{
	return a->vnc == b->vnc && model_str_equal(a->vnc_listen, b->vnc_listen) && a->vnc_display == b->vnc_display &&
	       a->vnc_unused == b->vnc_unused;
}

/* A TCP port of a host bypasses the rights and the audit log. */
static int check_display_access(const struct spec_access_check *p, const Gantry__Display *display)
{
	for (size_t k = 0; k < p->had->n_displays; k++)
		if (same_display_port(display, p->had->displays[k]))
			return 0;
	return *display->vnc_listen ? check_host_resource_access(p, "the address in vnclisten", display->vnc_listen)
				    : 0;
}

/* ---- NICs -------------------------------------------------------------- */

/* Returns whether both have the same access to the same network. */
static bool nics_have_same_network_access(const Gantry__Nic *a, const Gantry__Nic *b)
{
	Gantry__Nic one = *a;

	one.model = b->model;
	one.ioemu = b->ioemu;
	/* A script may give the MTU to the tap, and so to the bridge. */
	one.mtu = *a->script ? a->mtu : b->mtu;
	one.number = b->number;
	return pb_equal(&one, b);
}

static bool domain_already_had_nic(const struct spec_access_check *p, const Gantry__Nic *nic)
{
	for (size_t k = 0; k < p->had->n_nics; k++)
		if (nics_have_same_network_access(nic, p->had->nics[k]))
			return true;
	return false;
}

/* Checks a name that may be a network of the cluster or a bridge of the host. Users who may not see networks do not
 * learn which ones exist. */
static int check_network_access(const struct spec_access_check *p, const char *name)
{
	const struct access_part network = {.network = name, .project_id = p->project_id};
	bool known = model_network(p->m, name);

	if (access_is_allowed(p->m, p->user, RIGHT_CLUSTER, &(struct access_part){0}) ||
	    (known && access_is_allowed(p->m, p->user, RIGHT_NETWORK, &network)))
		return 0;
	if (!access_is_allowed(p->m, p->user, RIGHT_VIEW, known ? &network : &(struct access_part){0}))
		return err_set_status(p->err, ENOENT, STATUS(NO_SUCH), "no network '%s'; see 'clusterctl net list'",
				      name);
	return known ? access_refuse(p->user, RIGHT_NETWORK, "network", name, p->err)
		     : check_host_resource_access(p, "the bridge", name);
}

/* A NIC without a network is in the default bridge, which the hosts' administrators have configured. */
static int check_default_bridge_access(const struct spec_access_check *p)
{
	if (access_is_allowed(p->m, p->user, RIGHT_NETWORK, &(struct access_part){0}))
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION),
			      "user '%s' lacks the right 'network' for the hosts' default bridge: name a network of "
			      "'clusterctl net list', or omit the NIC (create: --network NAME or none). An "
			      "administrator adds networks with 'clusterctl project set PROJECT --networks'",
			      p->user->name);
}

/* Returns what of a NIC lets its owner get around the firewall, or NULL. The addresses of a NIC count as its
 * domain's in all rules that name domains, so he must not choose those of a router or of another guest. In its own
 * subnets the cluster sees to that; other devices do not have MAC addresses of the kind that it generates. */
static const char *nic_evades_firewall(const struct model *m, const Gantry__Nic *nic)
{
	const Gantry__Network *n = model_network(m, nic->bridge);
	bool used = false, groups = false;

	for (size_t i = 0; i < m->state->n_firewall_sets; i++) {
		const Gantry__FirewallSet *set = m->state->firewall_sets[i];

		used = used || set->n_who;
		for (size_t k = 0; set->n_who && !groups && k < set->n_rules; k++)
			groups = firewall_is_domain_selector(set->rules[k]->peer);
	}
	if (used && n && network_is_sriov(n))
		return "the firewall cannot filter a NIC in an SR-IOV network";
	if (groups && *nic->ip && !(n && *n->subnet))
		return "the firewall trusts the ip= of a NIC in a network without a subnet of the cluster";
	if (groups && *nic->mac && strncmp(nic->mac, SPEC_MAC_PREFIX, strlen(SPEC_MAC_PREFIX)) != 0)
		return "the firewall trusts a NIC's mac=, and this one does not begin with " SPEC_MAC_PREFIX;
	return NULL;
}

static int check_firewall_bypass_right(const struct spec_access_check *p, const Gantry__Nic *nic)
{
	const char *what = nic_evades_firewall(p->m, nic);
	struct err why = {0};

	if (!what || check_cluster_access(p->m, p->user, RIGHT_CLUSTER, &why) == 0)
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION), "%s: %s", what, why.text);
}

static bool domain_already_had_address(const struct spec_access_check *p, const Gantry__Nic *nic, uint32_t address)
{
	/* For a clone, `had` is its source, whose traffic it would take. */
	if (p->right == RIGHT_CREATE)
		return false;
	for (size_t k = 0; k < p->had->n_nics; k++)
		if (model_str_equal(p->had->nics[k]->bridge, nic->bridge) &&
		    nic_address_role(p->had->nics[k], address) != NIC_ADDRESS_NONE)
			return true;
	return false;
}

/* Who shares an address can take the traffic of the domains that have it. The model refuses a primary one. */
static int check_shared_address_access(const struct spec_access_check *p, const Gantry__Nic *nic)
{
	const Gantry__Network *n = model_network(p->m, nic->bridge);
	const char *list = nic->ip;
	uint32_t address;
	char text[16];

	if (!n || !*n->subnet || strlen(list) > LIMIT_NIC_ADDRESSES_CHARS || !nic_next_ipv4(&list))
		return 0;
	while ((address = nic_next_ipv4(&list))) {
		const size_t n_domains = domain_already_had_address(p, nic, address) ? 0 : p->m->state->n_domains;

		for (size_t i = 0; i < n_domains; i++) {
			const struct access_part other = {.domain = p->m->state->domains[i]};

			if (!model_domain_has_ip_address(other.domain, n->name, address) ||
			    access_is_allowed(p->m, p->user, RIGHT_CHANGE, &other))
				continue;
			ipv4_to_string(address, text);
			return access_refuse(p->user, RIGHT_CHANGE, "each domain with the address", text, p->err);
		}
	}
	return 0;
}

static int check_nic_access(const struct spec_access_check *p, const Gantry__Nic *nic)
{
	const struct {
		const char *what, *name;
	} own[] = {{"the program", nic->script},
		   {"the device", nic->gatewaydev},
		   {"the VLAN", nic->vlan},
		   {"the interface", nic->ifname}};
	int rc;

	if (domain_already_had_nic(p, nic))
		return 0;
	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (*own[i].name)
			return check_host_resource_access(p, own[i].what, own[i].name);
	rc = *nic->bridge ? check_network_access(p, nic->bridge) : check_default_bridge_access(p);
	return rc ?: check_shared_address_access(p, nic) ?: check_firewall_bypass_right(p, nic);
}

/* ---- devices of the hosts --------------------------------------------------------- */

/* An address can name anything that a host has, such as a disk with the data of others. */
static int check_device_access(const struct spec_access_check *p, const char *item)
{
	const struct access_part device = {.device = item};

	if (!device_name_is_valid(item))
		return check_host_resource_access(p, "the device", item);
	if (access_is_allowed(p->m, p->user, RIGHT_CLUSTER, &(struct access_part){0}) ||
	    access_is_allowed(p->m, p->user, RIGHT_DEVICES, &device))
		return 0;
	return access_refuse(p->user, RIGHT_DEVICES, "device", item, p->err);
}

static size_t count_device_uses(const Gantry__DomainSpec *spec, const char *item)
{
	size_t n = 0;

	for (size_t i = 0; i < spec->n_pci + spec->n_usb; i++)
		n += model_str_equal(i < spec->n_pci ? spec->pci[i] : spec->usb[i - spec->n_pci], item);
	return n;
}

/* like: the domain that is edited or cloned. Only what it would have at its next start counts, and not for a clone,
 * which would get further devices. The same address on another host is another device. */
static int check_passthrough_access(const struct spec_access_check *p, const Gantry__DomainSpec *spec,
				    const Gantry__Domain *like)
{
	Gantry__DomainSpec *had =
		like && model_str_equal(like->spec->uuid, spec->uuid) ? next_spec_of_domain(like) : NULL;
	int rc = 0;

	if (spec->n_pci + spec->n_usb > LIMIT_DOMAIN_DEVICES)
		rc = err_set_status(p->err, EINVAL, STATUS(BAD_DATA), "a domain can have at most %d devices",
				    LIMIT_DOMAIN_DEVICES);
	for (size_t i = 0; !rc && i < spec->n_pci + spec->n_usb; i++) {
		const char *item = i < spec->n_pci ? spec->pci[i] : spec->usb[i - spec->n_pci];

		if (!had || count_device_uses(had, item) < count_device_uses(spec, item))
			rc = check_device_access(p, item);
	}
	/* An edit changes single fields, so this one may reach addresses that `spec` does not show. */
	if (!rc && had && *spec->device_host && !model_str_equal(had->device_host, spec->device_host))
		rc = check_host_resource_access(p, "the choice of devices on", spec->device_host);
	gantry__domain_spec__free_unpacked(had, NULL);
	return rc;
}

/* ---- specifications --------------------------------------------------------------- */

static bool domain_already_had_spec_value(const struct spec_access_check *p, size_t offset, const char *text)
{
	return model_str_equal(*(char *const *)((const char *)p->had + offset), text);
}

static int check_spec_file_access(const struct spec_access_check *p, const Gantry__DomainSpec *spec)
{
	static const struct {
		const char *what;
		size_t offset;
		bool may_be_name;
	} files[] = {{"the kernel", offsetof(Gantry__DomainSpec, kernel), false},
		     {"the ramdisk", offsetof(Gantry__DomainSpec, ramdisk), false},
		     {"the bootloader", offsetof(Gantry__DomainSpec, bootloader), false},
		     {"the firmware", offsetof(Gantry__DomainSpec, firmware), true},
		     {"the file", offsetof(Gantry__DomainSpec, uefi_vars), false}};
	bool own_store = model_str_equal(p->had->uuid, spec->uefi_vars_of);
	int rc = 0;

	/* Without the bootloader, a path in the guest becomes one on the host. */
	if (*p->had->kernel && spec_has_bootloader(p->had) && !spec_has_bootloader(spec))
		rc = check_host_resource_access(p, "the kernel", p->had->kernel);
	for (size_t i = 0; !rc && i < ARRAY_SIZE(files); i++) {
		const char *text = *(char *const *)((const char *)spec + files[i].offset);

		if (*text && (!files[i].may_be_name || strchr(text, '/')) &&
		    !domain_already_had_spec_value(p, files[i].offset, text))
			rc = check_host_resource_access(p, files[i].what, text);
	}
	if (!rc && *spec->uefi_vars_of && !own_store &&
	    !domain_already_had_spec_value(p, offsetof(Gantry__DomainSpec, uefi_vars_of), spec->uefi_vars_of))
		rc = check_host_resource_access(p, "the UEFI variable store of", spec->uefi_vars_of);
	return rc;
}

/* Saved images of a domain can be used by any domain with its uuid. Those of a deleted domain belong to the cluster. */
static int check_uuid_reuse_access(const struct spec_access_check *p, const char *uuid)
{
	const Gantry__ClusterModel *s = p->m->state;
	struct err why = {0};
	bool saved = false;

	for (size_t i = 0; !saved && i < s->n_images; i++)
		saved = model_str_equal(s->images[i]->domain_uuid, uuid) &&
			!(p->project_id && s->images[i]->project_id == p->project_id) &&
			s->images[i]->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING;
	if (!saved || model_domain_by_uuid(p->m, uuid) || check_cluster_access(p->m, p->user, RIGHT_CLUSTER, &why) == 0)
		return 0;
	return err_set_status(p->err, EACCES, STATUS(PERMISSION),
			      "a deleted domain with the UUID %.36s still has a saved image: choose another UUID: %s",
			      uuid, why.text);
}

int access__check_new_devices(const struct model *m, const Gantry__User *user, enum right right,
			      const struct access_object *on, struct err *err)
{
	const Gantry__Domain *like = model_str_empty(on->like) ? NULL : model_domain(m, on->like);
	static const Gantry__DomainSpec nothing = GANTRY__DOMAIN_SPEC__INIT;
	/* A clone copies the present specification, and an edit changes the next one. */
	Gantry__DomainSpec *had = !like ? NULL : on->source ? pb_clone(like->spec) : next_spec_of_domain(like);
	const struct spec_access_check p = {m, user, right, had ?: &nothing, err, on, model_project_of_request(m, on)};
	int rc = on->disk ? check_disk_access(&p, on->disk) : 0;

	if (!rc && on->nic)
		rc = check_nic_access(&p, on->nic);
	if (!rc && on->device)
		rc = check_device_access(&p, on->device);
	for (size_t i = 0; !rc && i < on->n_specs; i++) {
		const Gantry__DomainSpec *spec = on->specs[i];

		rc = check_uuid_reuse_access(&p, spec->uuid);
		if (!rc)
			rc = check_spec_file_access(&p, spec);
		if (!rc)
			rc = check_passthrough_access(&p, spec, like);
		for (size_t k = 0; !rc && k < spec->n_disks; k++)
			rc = check_disk_access(&p, spec->disks[k]);
		for (size_t k = 0; !rc && k < spec->n_shares; k++)
			rc = check_shared_directory_access(&p, spec->shares[k]);
		for (size_t k = 0; !rc && k < spec->n_displays; k++)
			rc = check_display_access(&p, spec->displays[k]);
		for (size_t k = 0; !rc && k < spec->n_nics; k++)
			rc = check_nic_access(&p, spec->nics[k]);
	}
	gantry__domain_spec__free_unpacked(had, NULL);
	return rc;
}
