/* Admission control. Usage is never stored: it is summed from the project's objects, each with the most that it can
 * come to have without another command of a user. So starts, failovers and hosts' reports need no check. */
#include <errno.h>
#include <stdckdint.h>

#include "clusterd/core/model/domains/clone_options.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"

#define SECTOR_BYTES 512

static uint64_t larger(uint64_t x, uint64_t y)
{
	return x > y ? x : y;
}

static void add_amount(struct quota_amounts *sum, enum quota_resource r, uint64_t amount)
{
	if (ckd_add(&sum->of[r], sum->of[r], amount))
		sum->of[r] = UINT64_MAX;
}

/* Adds by how much `after` is more than `before`. */
static void add_growth(struct quota_amounts *sum, enum quota_resource r, uint64_t before, uint64_t after)
{
	add_amount(sum, r, after > before ? after - before : 0);
}

static uint64_t round_up_to_sector(uint64_t bytes)
{
	return bytes > INT64_MAX ? bytes : (bytes + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES;
}

/* ---- usage */

/* spec may be NULL. */
static void raise_to_spec(struct quota_amounts *most, const Gantry__DomainSpec *spec)
{
	if (!spec)
		return;
	most->of[QUOTA_DOMAINS] = 1;
	most->of[QUOTA_VCPUS] = larger(most->of[QUOTA_VCPUS], larger(spec->vcpus, spec->max_vcpus));
	most->of[QUOTA_MEMORY] = larger(most->of[QUOTA_MEMORY], larger(spec->memory_bytes, spec->max_memory_bytes));
	if (spec->cloud_init)
		most->of[QUOTA_USER_DATA] = larger(most->of[QUOTA_USER_DATA], strlen(spec->cloud_init->user_data));
}

/* Returns the specification that a revert to this snapshot installs, or NULL. d may be NULL. */
static const Gantry__DomainSpec *spec_of_revert(const struct model *m, const Gantry__Domain *d, const char *snapshot)
{
	const Gantry__Snapshot *s = d ? model_snapshot(m, d, snapshot) : NULL;

	return s && *s->image ? s->spec : NULL;
}

static struct quota_amounts usage_of_domain(const struct model *m, const Gantry__Domain *d)
{
	struct quota_amounts most = {0};
	const Gantry__Task *task = model_domain_task(m, d);

	raise_to_spec(&most, d->spec);
	raise_to_spec(&most, d->change);
	raise_to_spec(&most, d->next_spec);
	if (task && task->kind == KIND(SNAPSHOT_REVERT))
		raise_to_spec(&most, spec_of_revert(m, d, task->snapshot));
	most.of[QUOTA_BACKUPS] = model__count_backups(d) + (task && task->kind == KIND(BACKUP) && !task->disks_done);
	return most;
}

static void add_domain_usage(struct quota_amounts *sum, const struct model *m, const Gantry__Domain *d)
{
	const struct quota_amounts own = usage_of_domain(m, d);

	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++)
		add_amount(sum, r, own.of[r]);
}

static uint64_t charged_volume_bytes(const Gantry__Volume *v)
{
	return round_up_to_sector(
		larger(larger(v->size_bytes, v->grow_to_bytes), larger(v->new_size_bytes, v->max_size_bytes)));
}

static void add_volume_usage(struct quota_amounts *sum, uint64_t bytes)
{
	add_amount(sum, QUOTA_VOLUMES, 1);
	add_amount(sum, QUOTA_STORAGE, round_up_to_sector(bytes));
}

/* Adds the project's snapshots and saved images. uuid: only those of this domain; NULL: all. */
static void add_snapshot_usage(struct quota_amounts *sum, const Gantry__ClusterModel *s, uint32_t project_id,
			       const char *uuid)
{
	for (size_t i = 0; i < s->n_snapshots; i++)
		if (s->snapshots[i]->project_id == project_id &&
		    (!uuid || model_str_equal(s->snapshots[i]->domain_uuid, uuid)))
			add_amount(sum, QUOTA_SNAPSHOTS, 1);
	for (size_t i = 0; i < s->n_images; i++) {
		const Gantry__SavedImage *image = s->images[i];

		if (image->project_id != project_id || image->firmware ||
		    (uuid && !model_str_equal(image->domain_uuid, uuid)))
			continue;
		add_amount(sum, QUOTA_SNAPSHOTS, !*image->snapshot);
		add_amount(sum, QUOTA_STORAGE, larger(image->memory_bytes, image->size_bytes));
	}
}

struct quota_amounts model_project_usage(const struct model *m, uint32_t project_id)
{
	const struct project_objects own = model_project_objects(m, project_id);
	struct quota_amounts sum = {0};

	for (size_t i = 0; i < own.n_domains; i++)
		if (own.domains[i]->project_id == project_id)
			add_domain_usage(&sum, m, own.domains[i]);
	for (size_t i = 0; i < own.n_volumes; i++)
		if (own.volumes[i]->project_id == project_id)
			add_volume_usage(&sum, charged_volume_bytes(own.volumes[i]));
	for (size_t i = 0; i < m->state->n_deleted_domains; i++)
		if (m->state->deleted_domains[i]->project_id == project_id)
			add_amount(&sum, QUOTA_BACKUPS, model__count_backups(m->state->deleted_domains[i]));
	add_snapshot_usage(&sum, m->state, project_id, NULL);
	return sum;
}

static int refuse_over_quota(const Gantry__Project *p, enum quota_resource r, uint64_t used, uint64_t more,
			     struct err *err)
{
	_cleanup_free_ char *used_text = quota_format_amount(r, used), *more_text = quota_format_amount(r, more),
			    *limit_text = quota_format_amount(r, quota_limit(p, r));

	return err_set_status(
		err, EDQUOT, STATUS(CONSTRAINT),
		"project %s would exceed its quota for %s: it uses %s of %s, and this needs %s more; free "
		"some, or ask for a higher quota ('clusterctl project set %s --%s')",
		p->name, quota_resource_name(r), used_text, limit_text, more_text, p->name, quota_resource_name(r));
}

int model_check_quotas(const struct model *m, uint32_t project_id, const struct quota_amounts *more, struct err *err)
{
	const Gantry__Project *p = project_by_id(m->state, project_id);
	struct quota_amounts used = {0};

	if (!p || memcmp(more, &used, sizeof(used)) == 0)
		return 0;
	used = model_project_usage(m, project_id);
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++) {
		uint64_t limit = quota_limit(p, r);

		if (limit != QUOTA_UNLIMITED && more->of[r] > larger(limit, used.of[r]) - used.of[r])
			return refuse_over_quota(p, r, used.of[r], more->of[r], err);
	}
	return 0;
}

/* Returns the size of a new volume as its request states it; an ISO image states it with its checksum. 0: unknown. */
static uint64_t declared_volume_bytes(const Gantry__Volume *v)
{
	return round_up_to_sector(larger(v->size_bytes, v->file ? v->sha256_bytes : 0));
}

void model__reserve_volume_quota(const struct model *m, Gantry__Volume *v)
{
	const Gantry__Project *p = v->file || v->backup ? project_by_id(m->state, v->project_id) : NULL;
	uint64_t limit = p ? quota_limit(p, QUOTA_STORAGE) : QUOTA_UNLIMITED;

	v->max_size_bytes = 0;
	if (limit == QUOTA_UNLIMITED)
		return;
	v->max_size_bytes = declared_volume_bytes(v);
	/* Admission has seen to it that a sector is left. */
	if (!v->max_size_bytes)
		v->max_size_bytes =
			(limit - model_project_usage(m, p->id).of[QUOTA_STORAGE]) / SECTOR_BYTES * SECTOR_BYTES;
}

/* ---- what a command adds at most. It has not been validated yet. */

struct demand {
	const struct model *m;
	uint32_t project_id;
	const Gantry__Domain *domain; /* the command's object or source; NULL: none */
	struct quota_amounts more;
	bool crosses_projects; /* it builds on an object of another project */
};

static void demand_source(struct demand *x, uint32_t project_id)
{
	x->crosses_projects |= project_id && project_id != x->project_id;
}

/* d: the domain that gets the specification; NULL: a new one. */
static void demand_spec(struct demand *x, const Gantry__Domain *d, const Gantry__DomainSpec *spec)
{
	struct quota_amounts before = d ? usage_of_domain(x->m, d) : (struct quota_amounts){0}, after = before;
	const Gantry__Domain *former = spec && !d ? model_domain_of_backups(x->m, spec->uuid) : NULL;

	raise_to_spec(&after, spec);
	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++)
		add_growth(&x->more, r, before.of[r], after.of[r]);
	if (former)
		demand_source(x, former->project_id);
}

/* grows_to: the size of a copy, if that is larger than its source. */
static void demand_volume(struct demand *x, const Gantry__Volume *v, uint64_t grows_to)
{
	const Gantry__Volume *source =
		v ? model_volume(x->m, *v->copy_from ? v->copy_from : v->pool, v->copy_of) : NULL;

	if (source)
		demand_source(x, source->project_id);
	if (v && source)
		add_volume_usage(&x->more, larger(source->size_bytes, grows_to));
	else if (v)
		add_volume_usage(&x->more, declared_volume_bytes(v) ?: 1);
}

static void demand_domain(struct demand *x, const Gantry__CmdDomainCreate *c)
{
	demand_spec(x, NULL, c->spec);
	for (size_t i = 0; i < c->n_new_volumes; i++)
		demand_volume(x, c->new_volumes[i], c->new_volumes[i]->size_bytes);
}

static void demand_resize(struct demand *x, const Gantry__CmdVolumeResize *c)
{
	const Gantry__Volume *v = model_volume(x->m, c->pool, c->name);

	if (v)
		add_growth(&x->more, QUOTA_STORAGE, charged_volume_bytes(v),
			   round_up_to_sector(c->more_bytes ? v->size_bytes + c->more_bytes : c->size_bytes));
}

static void demand_disk_copies(struct demand *x, bool copies)
{
	for (size_t i = 0; copies && x->domain && i < x->domain->spec->n_disks; i++) {
		const Gantry__Disk *disk = x->domain->spec->disks[i];
		const Gantry__Volume *v = model_volume(x->m, disk->pool, disk->volume);

		if (v && !disk->readonly && !disk->cdrom)
			add_volume_usage(&x->more, v->size_bytes);
	}
}

static void demand_clones(struct demand *x, const Gantry__CmdDomainClone *c)
{
	const Gantry__Disk *disk = x->domain ? clone_resized_disk(x->domain->spec) : NULL;
	const Gantry__Volume *v = disk ? model_volume(x->m, disk->pool, disk->volume) : NULL;

	for (size_t i = 0; i < c->n_clones; i++) {
		demand_spec(x, NULL, c->clones[i]);
		demand_disk_copies(x, true);
		if (v)
			add_growth(&x->more, QUOTA_STORAGE, round_up_to_sector(v->size_bytes),
				   round_up_to_sector(clone_options_at(c, i)->disk_bytes));
	}
}

static void demand_change(struct demand *x, const Gantry__CmdDomainChange *c)
{
	if (x->domain && c->what_case == GANTRY__CMD_DOMAIN_CHANGE__WHAT_MAX_MEMORY_BYTES)
		demand_spec(x, x->domain, &(Gantry__DomainSpec){.max_memory_bytes = c->max_memory_bytes});
}

static void demand_snapshot(struct demand *x, bool memory)
{
	add_amount(&x->more, QUOTA_SNAPSHOTS, 1);
	if (x->domain && memory)
		add_amount(&x->more, QUOTA_STORAGE,
			   larger(x->domain->spec->memory_bytes, x->domain->spec->max_memory_bytes));
}

static void demand_restore(struct demand *x, const Gantry__CmdBackupRestore *c)
{
	/* For a running domain it only lets a live restore skip damage. */
	if (x->domain && *x->domain->host)
		return;
	if (!c->in_place)
		demand_spec(x, NULL, c->spec);
	for (size_t i = 0; i < c->n_volumes; i++)
		add_volume_usage(&x->more, c->volumes[i]->size_bytes);
}

/* clang-format off */
#define NOTHING (void)0
/*	    body                field               what it adds; `c` is the command's message */
#define DEMANDS(ROW) \
	ROW(VOLUME_CREATE,      volume_create,      demand_volume(x, c->volume, 0)) \
	ROW(VOLUME_ADOPT,       volume_adopt,       add_volume_usage(&x->more, 1)) \
	ROW(VOLUME_RESIZE,      volume_resize,      demand_resize(x, c)) \
	ROW(DOMAIN_CREATE,      domain_create,      demand_domain(x, c)) \
	ROW(TEMPLATE_CREATE,    template_create,    demand_spec(x, NULL, c->spec)) \
	ROW(DOMAIN_CLONE,       domain_clone,       demand_clones(x, c)) \
	ROW(DOMAIN_EDIT,        domain_edit,        demand_spec(x, x->domain, c->spec)) \
	ROW(DOMAIN_CHANGE,      domain_change,      demand_change(x, c)) \
	ROW(MIGRATE_START,      migrate_start,      demand_disk_copies(x, c->options && *c->options->storage)) \
	ROW(DOMAIN_SAVE,        domain_save,        demand_snapshot(x, true)) \
	ROW(DOMAIN_RESTORE,     domain_restore, \
	    demand_spec(x, c->spec ? model_domain_by_uuid(x->m, c->spec->uuid) : NULL, c->spec)) \
	ROW(SNAPSHOT_CREATE,    snapshot_create,    demand_snapshot(x, c->memory)) \
	ROW(SNAPSHOT_REVERT,    snapshot_revert, \
	    demand_spec(x, x->domain, spec_of_revert(x->m, x->domain, c->name))) \
	ROW(BACKUP_CREATE,      backup_create,      add_amount(&x->more, QUOTA_BACKUPS, 1)) \
	ROW(BACKUP_RESTORE,     backup_restore,     demand_restore(x, c)) \
	ROW(IMPORT_START,       import_start,       NOTHING) \
	ROW(VOLUME_DELETE,      volume_delete,      NOTHING) \
	ROW(VOLUME_VERIFY,      volume_verify,      NOTHING) \
	ROW(VOLUME_EXPORT,      volume_export,      NOTHING) \
	ROW(HA_SET,             ha_set,             NOTHING) \
	ROW(DOMAIN_RESET_NVRAM, domain_reset_nvram, NOTHING) \
	ROW(DOMAIN_UNDEFINE,    domain_undefine,    NOTHING) \
	ROW(DOMAIN_START,       domain_start,       NOTHING) \
	ROW(DOMAIN_GOAL,        domain_goal,        NOTHING) \
	ROW(DOMAIN_NEXT_HOST,   domain_next_host,   NOTHING) \
	ROW(DOMAIN_RENAME,      domain_rename,      NOTHING) \
	ROW(DOMAIN_PIN,         domain_pin,         NOTHING) \
	ROW(DOMAIN_SCHED,       domain_sched,       NOTHING) \
	ROW(XENSTORE_DATA_SET,  xenstore_data_set,  NOTHING) \
	ROW(LIVE_UPDATE_START,  live_update_start,  NOTHING) \
	ROW(TASK_CANCEL,        task_cancel,        NOTHING) \
	ROW(SAVED_IMAGE_DELETE, saved_image_delete, NOTHING) \
	ROW(SNAPSHOT_DELETE,    snapshot_delete,    NOTHING)
/* clang-format on */

#define LABEL(BODY, ...) case GANTRY__COMMAND__BODY_##BODY:
#define CASE(BODY, field, adds)                                                                                        \
	case GANTRY__COMMAND__BODY_##BODY: {                                                                           \
		[[maybe_unused]] typeof(command->field) c = command->field;                                            \
		adds;                                                                                                  \
		break;                                                                                                 \
	}

bool model_quotas_cover_command(const Gantry__Command *command)
{
	switch (command->body_case) {
		DEMANDS(LABEL)
		return true;
	default:
		return false;
	}
}

static void demand_of_command(struct demand *x, const Gantry__Command *command)
{
	switch (command->body_case) {
		DEMANDS(CASE)
	default:
		break;
	}
}

int model__admit_to_project(struct model_apply *a)
{
	struct demand x = {.m = a->m};
	struct access_object on = {0};
	struct err err;

	/* Only the leader's commands have an epoch. */
	if (!a->s->last_project_id || a->cmd->epoch || !model_quotas_cover_command(a->cmd))
		return 0;
	access_right_for_command(a->cmd, &on);
	x.project_id = a->project_id = model_project_of_request(a->m, &on);
	if (a->cmd->project_id && (a->cmd->project_id != x.project_id || !project_by_id(a->s, x.project_id)))
		return model__refuse(a, STATUS(NO_SUCH),
				     "the object of this request has just been deleted, or has left its project");
	x.domain = model_domain(a->m, on.source ?: on.domain);
	if (x.domain)
		demand_source(&x, x.domain->project_id);
	demand_of_command(&x, a->cmd);
	if (x.crosses_projects)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "the original, or the UUID, belongs to another project: create it there, and move "
				     "it with 'clusterctl project assign'");
	if (model_check_quotas(a->m, x.project_id, &x.more, &err) < 0)
		return model__refuse(a, STATUS(CONSTRAINT), "%s", err.text);
	return 0;
}

int model__check_assignment_quotas(struct model_apply *a, const struct project_objects *moved)
{
	struct quota_amounts more = {0};
	struct err err;

	for (size_t i = 0; i < moved->n_domains; i++) {
		add_domain_usage(&more, a->m, moved->domains[i]);
		add_snapshot_usage(&more, a->s, moved->domains[i]->project_id, moved->domains[i]->spec->uuid);
	}
	for (size_t i = 0; i < moved->n_volumes; i++)
		add_volume_usage(&more, charged_volume_bytes(moved->volumes[i]));
	if (model_check_quotas(a->m, moved->project_id, &more, &err) < 0)
		return model__refuse(a, STATUS(CONSTRAINT), "%s", err.text);
	return 0;
}
