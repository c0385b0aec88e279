/* The UEFI variable stores of domains. Agents create them at the first start (agent/daemon/domain_firmware.c). They are
 * deleted like saved images when the domain is undefined, or where its first volume was before a move. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/images/images_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"

static void queue_nvram_file_deletion(struct model_apply *a, const Gantry__Domain *d, const char *pool,
				      const char *name, const char *host)
{
	const Gantry__Pool *p = model_pool(a->m, pool);
	bool shared = p && p->shared;
	_cleanup_free_ char *path = *pool ? str_printf("%s/%s", pool, name) : str_printf(PATH_UEFI "/%s", name);
	_cleanup_free_ char *place = shared ? str_dup(path) : str_printf("%s:%s", host, path);
	Gantry__SavedImage *store;

	/* A domain that never ran has none. */
	if ((model_str_empty(d->last_host) && !d->n_former_nvram) || (*pool && !p) ||
	    (!shared && !model_host(a->m, host)))
		return;
	if (model_saved_image_by_name(a->m, place) || a->s->n_images >= LIMIT_IMAGES)
		return;
	store = PB_NEW(Gantry__SavedImage, gantry__saved_image__init);
	pb_set_string(&store->place, place);
	pb_set_string(&store->pool, pool);
	pb_set_string(&store->name, *pool ? name : "");
	pb_set_string(&store->path, *pool ? "" : path);
	pb_set_string(&store->host, host);
	pb_set_string(&store->domain_uuid, d->spec->uuid);
	pb_set_string(&store->domain_name, d->spec->name);
	pb_set_bytes(&store->tpm_key, d->spec->tpm_key.data, d->spec->tpm_key.len);
	store->firmware = true;
	/* Distinguishes it from that of a later domain with the same uuid. */
	store->task_id = a->index;
	store->state = GANTRY__IMAGE_STATE__IMAGE_STATE_REMOVING;
	model__saved_image_insert(a, store);
	model__mark_host_dirty(a);
}

void model__delete_nvram_in_pool(struct model_apply *a, const Gantry__Domain *d, const char *pool, const char *host)
{
	_cleanup_free_ char *name = str_printf("%s" FIRMWARE_STORE_END, d->spec->uuid);

	if (firmware_has_nvram_store(d->spec))
		queue_nvram_file_deletion(a, d, pool, name, host);
}

/* Returns a host that reaches the files beside the first volume of `spec`, when that is in `pool`. */
static const char *nvram_host(const struct model *m, const Gantry__Domain *d, const Gantry__DomainSpec *spec,
			      const char *pool)
{
	const Gantry__Disk *disk = firmware_find_disk_in_nvram_pool(spec);
	const Gantry__Volume *v = disk ? model_volume(m, pool, disk->volume) : NULL;

	return v && !model_pool(m, pool)->shared ? v->host : d->last_host;
}

static void add_former_nvram(Gantry__Domain *d, const char *pool, const char *host)
{
	Gantry__NvramLocation *location;

	for (size_t i = 0; i < d->n_former_nvram; i++)
		if (model_str_equal(d->former_nvram[i]->pool, pool) && model_str_equal(d->former_nvram[i]->host, host))
			return;
	location = PB_NEW(Gantry__NvramLocation, gantry__nvram_location__init);
	pb_set_string(&location->pool, pool);
	pb_set_string(&location->host, host);
	PB_APPEND(d, former_nvram, location);
}

void model__remember_nvram_location(struct model_apply *a, Gantry__Domain *d)
{
	const char *pool = firmware_nvram_pool_name(d->spec);

	if (*pool)
		add_former_nvram(d, pool, nvram_host(a->m, d, d->spec, pool));
}

void model__delete_snapshot_nvram(struct model_apply *a, const Gantry__Snapshot *s, const char *pool)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, s->domain_uuid);
	_cleanup_free_ char *name = firmware_nvram_snapshot_name(s->domain_uuid, s->tag);

	if (!d || !*pool)
		return;
	queue_nvram_file_deletion(a, d, pool, name, nvram_host(a->m, d, s->spec, pool));
	for (size_t i = 0; i < d->n_former_nvram; i++)
		if (model_str_equal(d->former_nvram[i]->pool, pool))
			queue_nvram_file_deletion(a, d, pool, name, d->former_nvram[i]->host);
}

void model__delete_domain_nvram(struct model_apply *a, const Gantry__Domain *d)
{
	const char *pool = firmware_nvram_pool_name(d->spec);

	model__delete_nvram_in_pool(a, d, pool, nvram_host(a->m, d, d->spec, pool));
	for (size_t i = 0; i < d->n_former_nvram; i++)
		model__delete_nvram_in_pool(a, d, d->former_nvram[i]->pool, d->former_nvram[i]->host);
}

bool model__is_nvram_being_deleted(const struct model_apply *a, const Gantry__Domain *d, const char *pool)
{
	for (size_t i = 0; i < a->s->n_images; i++)
		if (model__is_domain_nvram_file(a->s->images[i], d->spec->uuid) &&
		    model_str_equal(a->s->images[i]->pool, pool))
			return true;
	return false;
}

void model__cancel_nvram_deletion(struct model_apply *a, Gantry__Domain *d)
{
	for (size_t i = a->s->n_images; i-- > 0;) {
		if (!model__is_domain_nvram_file(a->s->images[i], d->spec->uuid))
			continue;
		add_former_nvram(d, a->s->images[i]->pool, a->s->images[i]->host);
		PB_REMOVE(a->s, images, i);
	}
}

void model__tpm_key_reuse(const struct model *m, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < m->state->n_images; i++) {
		const Gantry__SavedImage *image = m->state->images[i];

		if (image->tpm_key.len && model_str_equal(image->domain_uuid, spec->uuid))
			pb_set_bytes(&spec->tpm_key, image->tpm_key.data, image->tpm_key.len);
	}
}

int model__tpm_check(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	const char *pool = firmware_nvram_pool_name(spec), *was = self ? firmware_nvram_pool_name(self->spec) : "";

	if (!spec->tpm)
		return 0;
	if (!spec->tpm_key.len)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': the cluster does not have the key of its TPM: restore the domain "
				     "from a backup",
				     spec->name);
	if (!*pool)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s': the state of its TPM is kept beside its first volume, and no disk is "
			"a volume of a pool: use one (POOL/VOLUME), or set tpm = 0",
			spec->name);
	if (!*was || !self->spec->tpm || model_str_empty(self->last_host) || self->nvram == NVRAM(RESET))
		return 0;
	if (pool_is_replicated(model_pool(a->m, was)) &&
	    !model_str_equal(firmware_find_disk_in_nvram_pool(spec)->volume,
			     firmware_find_disk_in_nvram_pool(self->spec)->volume))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' would lose its TPM, whose state is in volume '%s/%s': keep that as its first disk",
			spec->name, was, firmware_find_disk_in_nvram_pool(self->spec)->volume);
	if (!model_str_equal(pool, was))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' would lose its TPM, whose state is in pool '%s': keep a volume of that "
			"pool as its first disk; 'clusterctl vol move' moves both",
			spec->name, was);
	const Gantry__Volume *now = model_volume(a->m, was, firmware_find_disk_in_nvram_pool(self->spec)->volume),
			     *next = model_volume(a->m, pool, firmware_find_disk_in_nvram_pool(spec)->volume);
	if (now && next && !model_pool(a->m, was)->shared && !model_str_equal(now->host, next->host))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' would lose its TPM, whose state is in pool '%s' of %s: keep a volume of "
			"that host as its first disk",
			spec->name, was, now->host);
	return 0;
}
