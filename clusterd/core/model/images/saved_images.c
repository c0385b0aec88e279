/* The saved images of the cluster: look-up, owners, deletion. */
#include "clusterd/core/model/images/images_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"

Gantry__SavedImage *model_saved_image_by_name(const struct model *m, const char *place)
{
	for (size_t i = 0; i < m->state->n_images; i++)
		if (model_str_equal(m->state->images[i]->place, place))
			return m->state->images[i];
	return NULL;
}

Gantry__SavedImage *model_saved_image_of_domain(const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->state->n_images; i++) {
		Gantry__SavedImage *image = m->state->images[i];

		if (model_str_equal(image->domain_uuid, d->spec->uuid) && image->state == IMAGE(READY) &&
		    !image->domain_stays)
			return image;
	}
	return NULL;
}

Gantry__SavedImage *model__saved_image_being_written(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);
	Gantry__SavedImage *image = task ? model_saved_image_by_name(m, task->volume) : NULL;

	return image && image->task_id == task->id && image->state == IMAGE(WRITING) ? image : NULL;
}

Gantry__SavedImage *model__saved_image_of_restore_task(const struct model *m, const Gantry__Task *task)
{
	return model_task_traits(task)->reads_image ? model_saved_image_by_name(m, task->volume) : NULL;
}

Gantry__SavedImage *model_saved_image_to_restore(const struct model *m, const Gantry__Domain *d)
{
	Gantry__SavedImage *image = model__saved_image_of_restore_task(m, model_domain_task(m, d));

	return image && (image->state == IMAGE(READY) || (*d->host && image->used_generation == d->generation)) ? image
														: NULL;
}

bool model__saved_image_in_shared_pool(const struct model *m, const Gantry__SavedImage *image)
{
	const Gantry__Pool *p = *image->pool ? model_pool(m, image->pool) : NULL;

	return p && p->shared;
}

/* Returns the host that deletes the file: the one that wrote it or, in a shared pool, any other that can. */
static const char *choose_host_to_delete_image(const struct model *m, const Gantry__SavedImage *image)
{
	if (!model__saved_image_in_shared_pool(m, image) || model_is_host_ready(model_host(m, image->host)))
		return image->host;
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (model_is_host_ready(m->state->hosts[i]))
			return m->state->hosts[i]->name;
	return "";
}

void model__queue_saved_image_deletion(struct model_apply *a, Gantry__SavedImage *image)
{
	image->state = IMAGE(REMOVING);
	model__mark_host_dirty(a);
}

void model__mark_saved_images_used(struct model_apply *a, const Gantry__Domain *d)
{
	for (size_t i = 0; i < a->s->n_images; i++) {
		Gantry__SavedImage *image = a->s->images[i];

		if (model_str_equal(image->domain_uuid, d->spec->uuid) && image->state == IMAGE(READY) &&
		    !image->disks_safe)
			image->state = IMAGE(USED);
	}
}

bool model__is_domain_nvram_file(const Gantry__SavedImage *image, const char *uuid)
{
	_cleanup_free_ char *name = str_printf("%s" FIRMWARE_STORE_END, uuid);

	return image->firmware && model_str_equal(image->domain_uuid, uuid) &&
	       (!*image->pool || model_str_equal(image->name, name));
}

bool model__is_nvram_kept_for_saved_image(const struct model *m, const Gantry__SavedImage *store)
{
	if (!model__is_domain_nvram_file(store, store->domain_uuid) || model_domain_by_uuid(m, store->domain_uuid))
		return false;
	for (size_t i = 0; i < m->state->n_images; i++)
		if (model_str_equal(m->state->images[i]->domain_uuid, store->domain_uuid) &&
		    m->state->images[i]->state != GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING)
			return true;
	return false;
}

bool model__host_must_delete_saved_image(const struct model *m, const Gantry__SavedImage *image, const char *host)
{
	return image->state == IMAGE(REMOVING) && model_str_equal(choose_host_to_delete_image(m, image), host) &&
	       !model__is_nvram_kept_for_saved_image(m, image);
}

int model__refuse_if_image_of_snapshot(struct model_apply *a, const Gantry__SavedImage *image, const char *verb)
{
	if (model_str_empty(image->snapshot))
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "image '%s' belongs to snapshot '%s' of domain '%s': 'clusterctl snapshot %s %s %s'",
			     image->place, image->snapshot, image->domain_name, verb, image->domain_name,
			     image->snapshot);
}

void model__saved_image_insert(struct model_apply *a, Gantry__SavedImage *image)
{
	size_t at = 0;

	while (at < a->s->n_images && strcmp(a->s->images[at]->place, image->place) < 0)
		at++;
	PB_INSERT(a->s, images, at, image);
}

void model__saved_image_unregister(struct model_apply *a, const Gantry__SavedImage *image)
{
	for (size_t i = 0; i < a->s->n_images; i++) {
		if (a->s->images[i] == image) {
			PB_REMOVE(a->s, images, i);
			return;
		}
	}
}

void model__delete_saved_image_by_name(struct model_apply *a, const char *place)
{
	Gantry__SavedImage *image = model_saved_image_by_name(a->m, place);

	if (!image)
		return;
	model__queue_saved_image_deletion(a, image);
	/* The host was removed, so it cannot delete the file. */
	if (!model__saved_image_in_shared_pool(a->m, image) && !model_host(a->m, image->host))
		model__saved_image_unregister(a, image);
}
