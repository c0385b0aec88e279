#include "clusterd/core/model/domains/model_delete.h"

#include <stdio.h>

#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/image_location.h"

#define NAMED_VOLUMES_CHARS 100 /* in a message; further volumes are counted */

/* ---- which volumes go with the domain */

static bool spec_has_volume(const Gantry__DomainSpec *spec, const Gantry__Volume *v)
{
	for (size_t i = 0; spec && i < spec->n_disks; i++)
		if (model_str_equal(spec->disks[i]->volume, v->name) && model_str_equal(spec->disks[i]->pool, v->pool))
			return true;
	return false;
}

/* Returns why the volume of this disk outlives the domain, or NULL. It names no other domain, because the user may not
 * see that. */
static const char *why_volume_is_kept(const struct model *m, const Gantry__Domain *d, const Gantry__Disk *disk,
				      const Gantry__Volume *v)
{
	const Gantry__ClusterModel *s = m->state;

	if (disk->cdrom || image_is_iso_name(v->name))
		return "an ISO image";
	if (disk->readonly)
		return "a read-only disk";
	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__Domain *other = s->domains[i];

		if (other != d && (spec_has_volume(other->spec, v) || spec_has_volume(other->next_spec, v) ||
				   spec_has_volume(other->change, v)))
			return "another domain uses it";
	}
	for (size_t i = 0; i < s->n_snapshots; i++)
		if (!model_str_equal(s->snapshots[i]->domain_uuid, d->spec->uuid) &&
		    spec_has_volume(s->snapshots[i]->spec, v))
			return "a snapshot of another domain uses it";
	MODEL_EACH (i, m, MODEL_SET_LINKED)
		if (model_str_equal(s->volumes[i]->stands_on, v->name) && model_str_equal(s->volumes[i]->pool, v->pool))
			return "the backing volume of a clone";
	return NULL;
}

void model_list_volumes_to_delete(const struct model *m, Gantry__CmdDomainUndefine *c)
{
	const Gantry__Domain *d = c->volumes ? model_domain(m, c->domain) : NULL;

	while (c->n_checked_volumes > 0)
		free(c->checked_volumes[--c->n_checked_volumes]);
	free(TAKE_PTR(c->checked_volumes));
	for (size_t i = 0; d && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Volume *v = model_volume(m, disk->pool, disk->volume);
		_cleanup_free_ char *name = str_printf("%s/%s", disk->pool, disk->volume);

		if (v && !why_volume_is_kept(m, d, disk, v))
			pb_string_append(&c->checked_volumes, &c->n_checked_volumes, name);
	}
}

struct volume_list {
	struct listed_volume {
		Gantry__Volume *v;
		char *name;
		const char *reason; /* why it is kept, or "" */
	} * items;
	size_t n;
};

struct deletion {
	const Gantry__Domain *d;
	struct volume_list deleted, kept;
};

static bool is_volume_checked(const Gantry__CmdDomainUndefine *c, const char *name)
{
	for (size_t i = 0; i < c->n_checked_volumes; i++)
		if (model_str_equal(c->checked_volumes[i], name))
			return true;
	return false;
}

static void sort_domain_volumes(const struct model *m, const Gantry__CmdDomainUndefine *c, struct deletion *x)
{
	Gantry__DomainSpec earlier = *x->d->spec; /* the disks before the current one */

	for (earlier.n_disks = 0; earlier.n_disks < x->d->spec->n_disks; earlier.n_disks++) {
		const Gantry__Disk *disk = earlier.disks[earlier.n_disks];
		Gantry__Volume *v = model_volume(m, disk->pool, disk->volume);

		if (!v || spec_has_volume(&earlier, v))
			continue;
		char *name = str_printf("%s/%s", v->pool, v->name);
		const char *reason = why_volume_is_kept(m, x->d, disk, v);
		if (!reason && !(c->volumes && is_volume_checked(c, name)))
			reason = c->volumes ? "its use has changed meanwhile" : "";
		struct volume_list *list = reason ? &x->kept : &x->deleted;
		list->items = mem_realloc(list->items, (list->n + 1) * sizeof(*list->items));
		list->items[list->n++] = (struct listed_volume){v, name, reason ?: ""};
	}
}

static void free_volume_list(struct volume_list *list)
{
	while (list->n > 0)
		free(list->items[--list->n].name);
	free(list->items);
}

/* Appends "volumes vms/a, vms/b.iso (an ISO image)" after `before`, unless there are none. */
static void describe_volume_list(const char *before, const struct volume_list *list, struct buf *text)
{
	size_t end = text->len + NAMED_VOLUMES_CHARS, i;

	if (list->n > 0)
		buf_printf(text, "%svolume%s", before, list->n > 1 ? "s" : "");
	for (i = 0; i < list->n && text->len < end; i++) {
		buf_printf(text, "%s %s", i > 0 ? "," : "", list->items[i].name);
		if (*list->items[i].reason)
			buf_printf(text, " (%s)", list->items[i].reason);
	}
	if (i < list->n)
		buf_printf(text, " and %zu more", list->n - i);
}

/* ---- checks */

static int check_domain_deletable(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(a->m, d);
	char way_on[MODEL_HINT_MAX];

	if (d->spec->protected_)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' is protected against deletion: remove the protection first "
				     "('clusterctl protect %s off')",
				     d->spec->name, d->spec->name);
	if (task)
		return model__refuse_domain_busy(a, d, task);
	task = model__find_backup_restore_task(a->m, d);
	if (task)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s' is being restored: cancel that, which also deletes its volumes "
				     "('clusterctl task cancel %llu')",
				     d->spec->name, (unsigned long long)task->id);
	if (!*d->host && !model_domain_needs_placement(d))
		return model__template_check_no_linked_clones(a, d);
	const char *lost_host = model__lost_host_hint(a, d, way_on);
	return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' is %s: stop it first ('clusterctl %s %s')%s",
			     d->spec->name, model__domain_state_string(d->state),
			     d->state == DOM(RUNNING) ? "shutdown" : "destroy", d->spec->name, lost_host);
}

/* Either the domain goes with all these volumes, or nothing is deleted. */
static int check_volumes_deletable(struct model_apply *a, const struct volume_list *list)
{
	for (size_t i = 0; i < list->n; i++) {
		const Gantry__Volume *v = list->items[i].v;

		if (v->state != VOL(READY))
			return model__refuse(a, STATUS(RETRY), "volume '%s' is being %s by task %llu: wait for it",
					     list->items[i].name, model_volume_activity_string(v),
					     (unsigned long long)v->task_id);
		if (model__volume_check_no_copy_or_overlay(a, v))
			return (int)a->result->status;
		if (!model__volume_choose_host(a->m, v))
			return model__volume_refuse_no_host(a, v);
	}
	return 0;
}

/* Refuses to delete what a new definition would not bring back. */
static int confirm_deletion_losses(struct model_apply *a, const struct deletion *x)
{
	const Gantry__Domain *d = x->d;
	const Gantry__Snapshot *s = NULL;
	struct buf lost = {0};

	for (size_t i = 0; i < a->s->n_snapshots; i++)
		if (model_str_equal(a->s->snapshots[i]->domain_uuid, d->spec->uuid))
			s = a->s->snapshots[i];
	describe_volume_list(" and all data on ", &x->deleted, &lost);
	if (x->deleted.n > 0 && model_saved_image_of_domain(a->m, d))
		buf_printf(&lost, " and its saved memory");
	if (d->spec->tpm && d->nvram == NVRAM(REQUIRED))
		buf_printf(&lost, " and its TPM with the keys of encrypted disks");
	if (s)
		buf_printf(&lost, " and all its snapshots, such as '%s'", s->name);
	_cleanup_free_ char *remedy = str_printf("--yes deletes it%s%s", lost.len ? "," : "", buf_str(&lost));
	if (!model__async_replica_check_delete(a, d, remedy) && lost.len)
		model__refuse(a, STATUS(NEEDS_FORCE), "%s '%s' would lose %s: --yes confirms that",
			      d->is_template ? "template" : "domain", d->spec->name, buf_str(&lost) + strlen(" and "));
	buf_free(&lost);
	return (int)a->result->status;
}

/* ---- the deletion */

/* Names the volumes, and what a new domain with the same ones would not have. */
static void report_deletion(struct model_apply *a, const struct deletion *x, size_t snapshots)
{
	const Gantry__Domain *d = x->d;
	struct buf lost = {0}, text = {0};
	char limited[ERR_TEXT_MAX];

	if (snapshots)
		buf_printf(&lost, ", its snapshots");
	if (d->nvram == NVRAM(REQUIRED))
		buf_printf(&lost, ", its UEFI variables%s", d->spec->tpm ? " and TPM" : "");
	if (d->replica)
		buf_printf(&lost, ", its replica on %s", d->replica->host);
	buf_printf(&text, "%s was deleted", d->spec->name);
	describe_volume_list(" with ", &x->deleted, &text);
	describe_volume_list("; ", &x->kept, &text);
	if (x->kept.n > 0)
		buf_printf(&text, x->kept.n > 1 ? " stay" : " stays");
	if (lost.len)
		buf_printf(&text, ". Lost with it:%s", buf_str(&lost) + 1);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-undefined", "%s", buf_str(&text));
	model__describe_detached_references(a->s, d, &text);
	snprintf(limited, sizeof(limited), "%s", buf_str(&text));
	pb_set_string(&a->result->text, limited);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	for (size_t i = 0; i < x->kept.n; i++) {
		Gantry__KeptVolume *kept = PB_NEW(Gantry__KeptVolume, gantry__kept_volume__init);

		pb_set_string(&kept->name, x->kept.items[i].name);
		pb_set_string(&kept->reason, x->kept.items[i].reason);
		PB_APPEND(a->result, kept_volumes, kept);
	}
	buf_free(&lost);
	buf_free(&text);
}

static void delete_domain_and_volumes(struct model_apply *a, const struct deletion *x)
{
	/* It is useless without the disks, and would keep the UEFI variables. */
	if (x->deleted.n > 0)
		model__discard_domain_saved_state(a, x->d);
	report_deletion(a, x, model__unregister_domain_snapshots(a, x->d));
	model__domain_unregister(a, x->d);
	for (size_t i = 0; i < x->deleted.n; i++) {
		const Gantry__Volume *v = x->deleted.items[i].v;
		Gantry__DeletedVolume *deleted = PB_NEW(Gantry__DeletedVolume, gantry__deleted_volume__init);

		/* The checks have covered all its refusals. */
		model__volume_delete(a, &(Gantry__CmdVolumeDelete){.pool = v->pool, .name = v->name, .force = true});
		pb_set_string(&deleted->name, x->deleted.items[i].name);
		deleted->task = v->task_id;
		PB_APPEND(a->result, deleted_volumes, deleted);
	}
}

int model__domain_undefine(struct model_apply *a, const Gantry__CmdDomainUndefine *c)
{
	struct deletion x = {.d = model_domain(a->m, c->domain)};
	int rc;

	if (!x.d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	sort_domain_volumes(a->m, c, &x);
	rc = check_domain_deletable(a, x.d) ?: check_volumes_deletable(a, &x.deleted);
	if (!rc && !c->force)
		rc = confirm_deletion_losses(a, &x);
	if (!rc)
		delete_domain_and_volumes(a, &x);
	free_volume_list(&x.deleted);
	free_volume_list(&x.kept);
	return rc;
}
