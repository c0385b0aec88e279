#include "clusterd/core/manager/planner_constraints.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/settings.h"
#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/buf.h"

#define WHY_MAX 256
/* placement_other_memory() only applies to multiples of this. */
#define MEMORY_STEP (256u << 10)

/* Domains with the same constraints. */
struct kind {
	struct sched_constraint *constraints;
	size_t n, max;
};
struct planner_constraints {
	struct kind *kinds;
	size_t n;
};
struct mark {
	uint64_t hash;
	size_t domain;
};

/* ---- similar domains ----------------------------------------------------------------- */

/* FNV-1a, including the end of each text. */
static uint64_t mix(uint64_t h, const char *text)
{
	do
		h = (h ^ (uint8_t)*text) * 0x100000001b3u;
	while (*text++);
	return h ^ h >> 32;
}

static uint64_t mix_disks(const struct model *m, const Gantry__DomainSpec *spec, uint64_t h)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Pool *pool = *disk->pool ? model_pool(m, disk->pool) : NULL;

		if (!disk->empty && (disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW ||
				     disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_VHD))
			h = mix(h + disk->format, disk->vdev);
		if (pool)
			h = mix(mix(h, disk->pool), pool->shared ? "" : disk->volume);
	}
	return h;
}

/* Hashes everything that keep_from() reads of a domain. */
static uint64_t mark_of(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec;
	uint64_t h = 0xcbf29ce484222325u ^ spec->huge_pages << 2 ^ (uint64_t)(spec->nomigrate || spec->n_shares) << 1 ^
		     (spec->memory_bytes % MEMORY_STEP == 0);

	h = mix(mix(mix(mix(h, d->host), spec->accel), spec->cpu_model), spec->machine);
	if ((!*d->host && model_image_saved(m, d)) || devices_needed(m, spec))
		h = mix(h, spec->uuid);
	return mix_disks(m, spec, h);
}

static int compare(const void *a, const void *b)
{
	const struct mark *x = a, *y = b;

	if (x->hash != y->hash)
		return x->hash < y->hash ? -1 : 1;
	return x->domain < y->domain ? -1 : 1;
}

/* ---- constraints ------------------------------------------------------------------------- */

static void add(struct kind *k, size_t host, const char *why, bool live)
{
	/* Often it is the same as for the previous host. */
	if (k->n && k->constraints[k->n - 1].live == live && model_is(k->constraints[k->n - 1].why, why)) {
		k->constraints[k->n - 1].hosts |= UINT64_C(1) << host;
		return;
	}
	if (k->n == k->max) {
		k->max = k->max ? 2 * k->max : 8;
		k->constraints = mem_realloc(k->constraints, k->max * sizeof(*k->constraints));
	}
	k->constraints[k->n++] =
		(struct sched_constraint){.hosts = UINT64_C(1) << host, .why = str_dup(why), .live = live};
}

static void keep_from(const struct model *m, const Gantry__Domain *d, const Gantry__SavedImage *image, size_t host,
		      struct migration_findings *findings, struct kind *k)
{
	Gantry__Host awake;
	const Gantry__Host *h = placement_awake(m->state->hosts[host], &awake);
	char text[WHY_MAX];
	const char *why;

	/* The host's own state is part of its mode and applies to all domains. */
	if (placement_host_hindrance(h, text, sizeof(text)))
		return;
	why = placement_hindrance(m, h, d->spec, text, sizeof(text));
	if (!why && image)
		why = placement_image_obstacle(m, image, d->spec, h, text, sizeof(text));
	if (why) {
		add(k, host, why, false);
		return;
	}
	if (!*d->host || model_is(d->host, h->name))
		return;
	findings->n = 0;
	migration_check_fit(m, d, h, findings);
	if (findings->n)
		add(k, host, findings->v[0].text, true);
}

struct planner_constraints *planner_constraints_find(const struct model *m, struct sched_domain *domains)
{
	size_t n = m->state->n_domains;
	struct planner_constraints *all = mem_alloc(sizeof(*all));
	struct mark *marks = mem_alloc((n + 1) * sizeof(*marks));
	struct migration_findings findings = {.failed_only = true};

	all->kinds = mem_alloc((n + 1) * sizeof(*all->kinds));
	for (size_t i = 0; i < n; i++)
		marks[i] = (struct mark){mark_of(m, m->state->domains[i]), i};
	qsort(marks, n, sizeof(*marks), compare);
	for (size_t i = 0; i < n; i++) {
		const Gantry__Domain *d = m->state->domains[marks[i].domain];
		struct kind *k = &all->kinds[all->n - (all->n > 0)];

		if (!i || marks[i].hash != marks[i - 1].hash) {
			const Gantry__SavedImage *image = *d->host ? NULL : model_image_saved(m, d);

			k = &all->kinds[all->n++];
			for (size_t h = 0; h < m->state->n_hosts; h++)
				keep_from(m, d, image, h, &findings, k);
		}
		domains[marks[i].domain].constraints = k->constraints;
		domains[marks[i].domain].n_constraints = k->n;
	}
	free(marks);
	return all;
}

struct planner_constraints *planner_constraints_free(struct planner_constraints *all)
{
	if (!all)
		return NULL;
	for (size_t i = 0; i < all->n; i++) {
		for (size_t k = 0; k < all->kinds[i].n; k++)
			free((char *)all->kinds[i].constraints[k].why);
		free(all->kinds[i].constraints);
	}
	free(all->kinds);
	free(all);
	return NULL;
}

/* ---- domains that stay ------------------------------------------------------------------- */

/* Returns whether the domain should not be moved at this hour (UTC). */
static bool is_off_hours(const struct model *m, const struct sched_domain *s, uint64_t wall_ms)
{
	const Gantry__Setting *hours = settings_list(m->state, GANTRY__SETTING_KEY__SETTING_BALANCE_HOURS);
	uint32_t now = (uint32_t)(wall_ms / 3600000 % 24);
	bool named = false, in = false;

	for (size_t i = 0; hours && i < hours->n_words; i++) {
		uint32_t from = hours->hours[2 * i], to = hours->hours[2 * i + 1];

		if (!sched_is_named(s, (const char *const *)&hours->words[i], 1))
			continue;
		named = true;
		in = in || (from < to ? now >= from && now < to : now >= from || now < to);
	}
	return named && !in;
}

bool planner_constraints_stays(const struct model *m, const Gantry__Domain *d, const struct sched_domain *s,
			       uint64_t wall_ms)
{
	const Gantry__Setting *never = settings_list(m->state, GANTRY__SETTING_KEY__SETTING_BALANCE_NEVER);

	return (d->state != DOM(RUNNING) && d->state != DOM(PAUSED)) || d->spec->nomigrate || d->spec->n_held ||
	       d->spec->n_shares || model_domain_task(m, d) || model__volume_filling(m, d->spec) ||
	       (never && sched_is_named(s, (const char *const *)never->words, never->n_words)) ||
	       is_off_hours(m, s, wall_ms);
}
