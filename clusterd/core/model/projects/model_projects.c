/* The commands that create, change and delete projects, and move objects between them. */
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/spec/spec.h"

static int refuse_unknown_project(struct model_apply *a, const char *name)
{
	return model__refuse(a, STATUS(NO_SUCH), "no project '%.60s'; see 'clusterctl project list'", name);
}

static bool can_be_given(const struct model *m, enum project_list list, const char *name)
{
	const Gantry__Domain *d;

	switch (list) {
	case PROJECT_POOLS:
		return model_pool(m, name);
	case PROJECT_NETWORKS:
		return model_network(m, name);
	case PROJECT_REPOSITORIES:
		return model_backup_repository(m, name);
	default:
		d = model__domain_by_name(m, name);
		return d && d->is_template && !d->project_id;
	}
}

static int check_project_list(struct model_apply *a, const Gantry__Project *p, enum project_list list)
{
	static const char *const nouns[PROJECT_LISTS] = {"pool", "net", "repo", "template"};
	const struct project_names given = project_list(p, list);

	if (*given.n > LIMIT_PROJECT_ITEMS)
		return model__refuse(a, STATUS(BAD_DATA), "project '%s' can be given at most %d %s", p->name,
				     LIMIT_PROJECT_ITEMS, given.key);
	for (size_t i = 0; i < *given.n; i++)
		if (!can_be_given(a->m, list, (*given.names)[i]))
			return model__refuse(
				a, STATUS(NO_SUCH),
				"project '%s': '%.60s' is none of the cluster's own %s; see 'clusterctl %s list'",
				p->name, (*given.names)[i], given.key, nouns[list]);
	return 0;
}

static int check_project_settings(struct model_apply *a, const Gantry__Project *p)
{
	bool seen[QUOTA_RESOURCES] = {0};
	int rc = 0;

	for (size_t i = 0; i < p->n_quotas; i++) {
		enum quota_resource r = quota_resource_by_name(p->quotas[i]->resource);

		if (r == QUOTA_RESOURCES || seen[r] || p->quotas[i]->limit > INT64_MAX)
			return model__refuse(a, STATUS(BAD_DATA),
					     "project '%s': the quota '%.60s' is unknown, repeated or too large; see "
					     "'clusterctl help project set'",
					     p->name, p->quotas[i]->resource);
		seen[r] = true;
	}
	for (enum project_list list = 0; !rc && list < PROJECT_LISTS; list++)
		rc = check_project_list(a, p, list);
	return rc;
}

static void remove_project(Gantry__ClusterModel *s, uint32_t id)
{
	for (size_t i = s->n_projects; i-- > 0;)
		if (s->projects[i]->id == id)
			PB_REMOVE(s, projects, i);
}

int model__project_create(struct model_apply *a, const Gantry__CmdProjectCreate *c)
{
	const Gantry__Project *old = NULL, *namesake;
	Gantry__Project p;
	size_t at = 0;

	if (!c->project || !spec_name_is_valid(c->project->name) || model_str_equal(c->project->name, "none"))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"a project needs a name of at most %d letters, digits and . _ - +, other than 'none'",
			LIMIT_NAME_CHARS);
	p = *c->project;
	namesake = project_by_name(a->s, p.name);
	if (c->change && !(old = p.id ? project_by_id(a->s, p.id) : namesake))
		return refuse_unknown_project(a, p.name);
	if (namesake && namesake != old)
		return model__refuse(a, STATUS(EXISTS), "project '%s' exists already", p.name);
	if (!old && a->s->n_projects >= LIMIT_PROJECTS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "project '%s': the cluster has %d projects already, which is the limit", p.name,
				     LIMIT_PROJECTS);
	if (check_project_settings(a, &p))
		return (int)a->result->status;
	p.id = old ? old->id : ++a->s->last_project_id;
	p.n_usage = 0;
	remove_project(a->s, p.id);
	while (at < a->s->n_projects && strcmp(a->s->projects[at]->name, p.name) < 0)
		at++;
	PB_INSERT(a->s, projects, at, pb_clone(&p));
	model__log_event(a, INFO, "project", p.name, c->change ? "project-changed" : "project-created",
			 "project %s was %s", p.name, c->change ? "changed" : "created");
	return 0;
}

static void remove_project_grants(Gantry__Access *access, uint32_t id)
{
	for (size_t i = 0; i < access->n_users; i++)
		for (size_t k = access->users[i]->n_grants; k-- > 0;)
			if (access->users[i]->grants[k]->project_id == id)
				PB_REMOVE(access->users[i], grants, k);
	for (size_t i = access->n_group_grants; i-- > 0;)
		if (access->group_grants[i]->project_id == id)
			PB_REMOVE(access, group_grants, i);
}

int model__project_delete(struct model_apply *a, const Gantry__CmdProjectDelete *c)
{
	const Gantry__Project *p = project_by_name(a->s, c->name);
	struct quota_amounts used;

	if (!p)
		return refuse_unknown_project(a, c->name);
	used = model_project_usage(a->m, p->id);
	if (used.of[QUOTA_DOMAINS] || used.of[QUOTA_VOLUMES] || used.of[QUOTA_STORAGE])
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"project '%s' still has %s: delete them, or move them with 'clusterctl project assign'",
			p->name,
			used.of[QUOTA_DOMAINS]	 ? "domains"
			: used.of[QUOTA_VOLUMES] ? "volumes"
						 : "saved images");
	if (used.of[QUOTA_BACKUPS] && !c->force)
		return model__refuse(
			a, STATUS(NEEDS_FORCE),
			"project '%s' has backups of deleted domains, which only the cluster's administrators "
			"could use afterwards: 'clusterctl project delete %s --yes' confirms that",
			p->name, p->name);
	if (a->s->access)
		remove_project_grants(a->s->access, p->id);
	remove_project(a->s, p->id);
	model__log_event(a, INFO, "project", c->name, "project-deleted", "project %s was deleted, with the roles on it",
			 c->name);
	return 0;
}

/* ---- moving objects */

/* Adds the volumes that go with a domain: all except those of no project that it only reads. spec may be NULL. */
static void collect_moved_volumes(const struct model *m, const Gantry__DomainSpec *spec, struct project_objects *moved)
{
	for (size_t i = 0; spec && i < spec->n_disks; i++) {
		Gantry__Volume *v = model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume);
		bool skip = !v || (!v->project_id && !derived_is_disk_writable(spec->disks[i]));

		for (size_t k = 0; k < moved->n_volumes; k++)
			skip |= moved->volumes[k] == v;
		if (!skip)
			PB_APPEND(moved, volumes, v);
	}
}

/* Returns a volume that would be joined to v across projects, as its backing volume or its overlay; or NULL. */
static const Gantry__Volume *find_foreign_linked_volume(const struct model *m, const Gantry__Volume *v, uint32_t to)
{
	const Gantry__Volume *backing = model_volume(m, v->pool, v->stands_on);

	if (backing && backing->project_id && backing->project_id != to)
		return backing;
	MODEL_EACH (i, m, MODEL_SET_LINKED) {
		const Gantry__Volume *overlay = m->state->volumes[i];

		if (to && overlay->project_id != to && model_volume(m, overlay->pool, overlay->stands_on) == v)
			return overlay;
	}
	return NULL;
}

static int check_volume_assignment(struct model_apply *a, const Gantry__Volume *v, const struct project_objects *moved)
{
	const Gantry__DomainSpec *user = model__find_foreign_volume_user(
		a->m, v, moved->project_id, moved->n_domains ? moved->domains[0]->spec->uuid : "");
	const Gantry__Volume *linked = find_foreign_linked_volume(a->m, v, moved->project_id);

	if (v->state != VOL(READY) || v->move_task || v->fill_task)
		return model__refuse(a, STATUS(RETRY),
				     "a task works on volume '%s/%s': wait for it ('clusterctl task list')", v->pool,
				     v->name);
	if (user)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is used by domain '%s' or a snapshot of it, which would be in "
				     "another project: assign that domain, or detach the volume",
				     v->pool, v->name, user->name);
	if (linked)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"volumes '%s/%s' and '%s/%s' are a linked clone and its backing volume: 'clusterctl "
			"vol move' to another pool makes the clone independent",
			v->pool, v->name, linked->pool, linked->name);
	return 0;
}

static void assign_domain(struct model_apply *a, Gantry__Domain *d, uint32_t project_id)
{
	d->project_id = project_id;
	for (size_t i = 0; i < a->s->n_snapshots; i++)
		if (model_str_equal(a->s->snapshots[i]->domain_uuid, d->spec->uuid))
			a->s->snapshots[i]->project_id = project_id;
	for (size_t i = 0; i < a->s->n_images; i++)
		if (model_str_equal(a->s->images[i]->domain_uuid, d->spec->uuid))
			a->s->images[i]->project_id = project_id;
}

static int assign_objects(struct model_apply *a, const struct project_objects *moved)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < moved->n_volumes; i++)
		rc = check_volume_assignment(a, moved->volumes[i], moved);
	if (rc || model__check_assignment_quotas(a, moved))
		return (int)a->result->status;
	for (size_t i = 0; i < moved->n_domains; i++)
		assign_domain(a, moved->domains[i], moved->project_id);
	for (size_t i = 0; i < moved->n_volumes; i++)
		moved->volumes[i]->project_id = moved->project_id;
	model__index_invalidate(a->m);
	return 0;
}

int model__project_assign(struct model_apply *a, const Gantry__CmdProjectAssign *c)
{
	const Gantry__Project *p = project_by_name(a->s, c->project);
	Gantry__Domain *d = model_domain(a->m, c->domain);
	Gantry__Volume *v = model_volume_by_path(a->m, c->volume);
	struct project_objects moved = {.project_id = p ? p->id : 0, .domains = &d, .n_domains = d ? 1 : 0};
	const char *name = d ? d->spec->name : c->volume;
	int rc;

	if (!p && *c->project)
		return refuse_unknown_project(a, c->project);
	if (*c->domain && *c->volume)
		return model__refuse(a, STATUS(BAD_DATA), "name a domain or a volume, not both");
	if (!d && !v)
		return model__refuse(a, STATUS(NO_SUCH),
				     "no domain or volume '%s%s'; see 'clusterctl list' and 'vol list'", c->domain,
				     c->volume);
	if ((d ? d->project_id : v->project_id) == moved.project_id)
		return 0;
	if (d && model_domain_task(a->m, d))
		return model__refuse_domain_busy(a, d, model_domain_task(a->m, d));
	if (d) {
		collect_moved_volumes(a->m, d->spec, &moved);
		collect_moved_volumes(a->m, d->next_spec, &moved);
	} else {
		PB_APPEND(&moved, volumes, v);
	}
	rc = assign_objects(a, &moved);
	free(moved.volumes);
	if (!rc)
		model__log_event(a, INFO, d ? "domain" : "volume", name, "project-assigned", "%s belongs to %s%s now",
				 name, p ? "project " : "no project", c->project);
	return rc;
}

/* ---- pruning */

static void prune_project_list(const struct model *m, Gantry__Project *p, enum project_list list)
{
	const struct project_names given = project_list(p, list);

	for (size_t i = *given.n; i-- > 0;) {
		if (can_be_given(m, list, (*given.names)[i]))
			continue;
		free((*given.names)[i]);
		pb_array_remove(given.names, given.n, i);
	}
}

void model__prune_projects(struct model_apply *a)
{
	Gantry__Command__BodyCase body = a->cmd->body_case;
	bool deletes = body == GANTRY__COMMAND__BODY_DOMAIN_UNDEFINE || body == GANTRY__COMMAND__BODY_PROJECT_ASSIGN ||
		       model__may_have_deleted_config(a);

	for (size_t i = 0; deletes && i < a->s->n_projects; i++)
		for (enum project_list list = 0; list < PROJECT_LISTS; list++)
			prune_project_list(a->m, a->s->projects[i], list);
	if (!deletes && body != GANTRY__COMMAND__BODY_BACKUP_COUNTED)
		return;
	for (size_t i = a->s->n_deleted_domains; i-- > 0;)
		if (!model__count_backups(a->s->deleted_domains[i]) ||
		    !project_by_id(a->s, a->s->deleted_domains[i]->project_id))
			PB_REMOVE(a->s, deleted_domains, i);
}
