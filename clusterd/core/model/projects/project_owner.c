/* Which project an object belongs to. Backups are not in the model, so a project keeps a record of each deleted domain
 * that has some (ClusterModel.deleted_domains). */
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"

/* Returns n_deleted_domains if there is none. */
static size_t deleted_domain_position(const Gantry__ClusterModel *s, const char *uuid)
{
	size_t at = 0;

	while (at < s->n_deleted_domains && !model_str_equal(s->deleted_domains[at]->spec->uuid, uuid))
		at++;
	return at;
}

Gantry__Domain *model_domain_of_backups_at(const struct model *m, size_t at)
{
	const Gantry__ClusterModel *s = m->state;

	if (at < s->n_domains)
		return s->domains[at];
	return at - s->n_domains < s->n_deleted_domains ? s->deleted_domains[at - s->n_domains] : NULL;
}

Gantry__Domain *model_domain_of_backups(const struct model *m, const char *uuid)
{
	return model_domain_by_uuid(m, uuid)
		       ?: model_domain_of_backups_at(m, m->state->n_domains + deleted_domain_position(m->state, uuid));
}

Gantry__Volume *model_volume_by_path(const struct model *m, const char *path)
{
	const char *slash = strchr(path, '/');
	_cleanup_free_ char *pool = slash ? str_printf("%.*s", (int)(slash - path), path) : NULL;

	return pool ? model_volume(m, pool, slash + 1) : NULL;
}

Gantry__Snapshot *model_snapshot(const struct model *m, const Gantry__Domain *d, const char *name)
{
	for (size_t i = 0; i < m->state->n_snapshots; i++)
		if (model_str_equal(m->state->snapshots[i]->domain_uuid, d->spec->uuid) &&
		    model_str_equal(m->state->snapshots[i]->name, name))
			return m->state->snapshots[i];
	return NULL;
}

uint32_t model_project_of_request(const struct model *m, const struct access_object *on)
{
	const Gantry__SavedImage *image = NULL;
	const Gantry__Volume *v = NULL;
	const Gantry__Domain *d = NULL;
	const Gantry__Task *task = NULL;

	if (on->creates)
		return on->project_id;
	if (!m->state->n_projects)
		return 0;
	if (!model_str_empty(on->domain))
		d = model_domain(m, on->domain);
	else if (!model_str_empty(on->backups_of))
		d = model_domain_of_backups(m, on->backups_of);
	else if (on->volume)
		v = model_volume(m, on->pool, on->volume);
	else if (on->task_id)
		task = model_task(m, on->task_id);
	else if (on->image && !(image = model_saved_image_by_name(m, on->image)))
		d = model_domain(m, on->image);
	if (d || v)
		return d ? d->project_id : v->project_id;
	return image ? image->project_id : task ? task->project_id : 0;
}

static uint32_t project_of_subject(const struct model_apply *a, const char *subject)
{
	const Gantry__Project *p;
	const Gantry__Domain *d;
	const Gantry__Volume *v;

	if (strncmp(subject, "domain ", 7) == 0)
		return (d = model__domain_by_name(a->m, subject + 7)) ? d->project_id : a->project_id;
	if (strncmp(subject, "volume ", 7) == 0)
		return (v = model_volume_by_path(a->m, subject + 7)) ? v->project_id : a->project_id;
	return strncmp(subject, "project ", 8) == 0 && (p = project_by_name(a->s, subject + 8)) ? p->id : 0;
}

void model__set_owner_of_events(const struct model_apply *a, uint64_t first_id)
{
	for (size_t i = a->s->n_events; i-- > 0 && a->s->events[i]->id >= first_id;) {
		Gantry__Event *e = a->s->events[i];
		const Gantry__Domain *d =
			strncmp(e->subject, "domain ", 7) == 0 ? model__domain_by_name(a->m, e->subject + 7) : NULL;

		e->domain_id = d ? d->id : 0;
		if (a->s->n_projects)
			e->project_id = project_of_subject(a, e->subject);
	}
}

bool model_is_template_shared_with(const Gantry__Domain *d, const Gantry__Project *p)
{
	return d->is_template && !d->project_id && project_may_use(p, PROJECT_TEMPLATES, d->spec->name);
}

const Gantry__DomainSpec *model__find_foreign_volume_user(const struct model *m, const Gantry__Volume *v,
							  uint32_t project_id, const char *except)
{
	if (!m->state->n_projects)
		return NULL;
	for (size_t i = model__next_possible_volume_user(m, v->name, 0); i != SIZE_MAX;
	     i = model__next_possible_volume_user(m, v->name, i + 1)) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__DomainSpec *specs[] = {d->spec, d->change, d->next_spec};

		if (d->project_id == project_id || model_str_equal(d->spec->uuid, except))
			continue;
		for (size_t k = 0; k < ARRAY_SIZE(specs); k++)
			if (specs[k] && derived_disk_of_volume(specs[k], v))
				return d->spec;
	}
	for (size_t i = 0; i < m->state->n_snapshots; i++) {
		const Gantry__Snapshot *s = m->state->snapshots[i];
		const Gantry__Disk *disk = s->project_id != project_id ? derived_disk_of_volume(s->spec, v) : NULL;

		/* The cluster's ISO images can be replaced: a revert checks the right to them again. */
		if (disk && (project_id || !disk->cdrom) && !model_str_equal(s->domain_uuid, except))
			return s->spec;
	}
	return NULL;
}

uint64_t model__count_backups(const Gantry__Domain *d)
{
	uint64_t n = 0;

	for (size_t i = 0; i < d->n_backups; i++)
		n += d->backups[i]->kept;
	return n;
}

void model__keep_deleted_domain(struct model_apply *a, const Gantry__Domain *d)
{
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__Domain kept = GANTRY__DOMAIN__INIT;
	size_t n = 0;

	if (!d->project_id || !model__count_backups(d))
		return;
	/* Beyond the limit, the backups of the oldest ones are left to the cluster's administrators. */
	for (size_t i = a->s->n_deleted_domains; i-- > 0;)
		if (a->s->deleted_domains[i]->project_id == d->project_id && ++n >= LIMIT_DOMAINS / LIMIT_PROJECT_SHARE)
			PB_REMOVE(a->s, deleted_domains, i);
	spec.name = d->spec->name;
	spec.uuid = d->spec->uuid;
	kept.spec = &spec;
	kept.project_id = d->project_id;
	kept.backups = d->backups;
	kept.n_backups = d->n_backups;
	/* A restore gets these back without the right 'limits'. */
	kept.policy = d->policy;
	spec.cpu_weight = d->spec->cpu_weight;
	spec.cpus = d->spec->cpus;
	spec.n_cpus = d->spec->n_cpus;
	spec.cpus_soft = d->spec->cpus_soft;
	spec.n_cpus_soft = d->spec->n_cpus_soft;
	PB_APPEND(a->s, deleted_domains, pb_clone(&kept));
}

void model__reclaim_deleted_domain(struct model_apply *a, Gantry__Domain *d)
{
	size_t at = deleted_domain_position(a->s, d->spec->uuid);

	if (at == a->s->n_deleted_domains)
		return;
	for (size_t i = 0; i < a->s->deleted_domains[at]->n_backups; i++) {
		PB_APPEND(d, backups, pb_clone(a->s->deleted_domains[at]->backups[i]));
		d->backups[i]->at_rest = false;
	}
	PB_REMOVE(a->s, deleted_domains, at);
}
