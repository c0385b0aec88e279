#include "clusterd/core/manager/planner_constraints.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/domains/model_run.h"
#include "lib/base/fnv.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/model/domains/device_choice.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/buf.h"
#include "lib/base/hash_table.h"

#define WHY_MAX MIGRATION_FINDING_CHARS
#define ANY_HOST UINT32_MAX

enum verdict { UNKNOWN, FREE, NOT_LIVE, NEVER };

/* Domains with the same constraints. */
struct constraint_class {
	uint64_t mark;	   /* hash_domain_constraints() */
	uint32_t host;	   /* the position of their present host */
	uint32_t alike;	   /* the same for kinds that differ only in their present host */
	size_t first;	   /* the domain that stands for all of them */
	uint8_t *verdicts; /* by host; NULL: all are UNKNOWN */
};
struct planner_constraints {
	const struct model *m;
	struct constraint_class *kinds;
	size_t n;
	uint32_t *kind_of; /* by domain */
};

/* ---- similar domains ----------------------------------------------------------------- */

static uint64_t hash_disk_constraints(const struct model *m, const Gantry__DomainSpec *spec, uint64_t h)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Pool *pool = *disk->pool ? model_pool(m, disk->pool) : NULL;

		if (!disk->empty && (disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW ||
				     disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_VHD))
			h = fnv_add_string(h + disk->format, disk->vdev);
		if (pool)
			h = fnv_add_string(fnv_add_string(h, disk->pool), pool->shared ? "" : disk->volume);
	}
	return h;
}

/* Hashes everything that evaluate_host_constraints() reads of a domain, except its host. */
static uint64_t hash_domain_constraints(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec;
	uint64_t h = FNV_BASIS ^ spec->huge_pages << 2 ^ (uint64_t)(spec->nomigrate || spec->n_shares) << 1;

	h ^= (uint64_t)host_qemu_needed_components(m, spec) << 8;
	h = fnv_add_string(fnv_add_string(fnv_add_string(h, spec->accel), spec->cpu_model), spec->machine);
	h = run_hash(h ^ guest_cpu_phys_bits_for_spec(spec) << 1 ^ spec->nested_hvm, model_domain_run(d));
	if ((!*d->host && model_saved_image_of_domain(m, d)) || devices_needed_by_spec(m, spec))
		h = fnv_add_string(h, spec->uuid);
	for (size_t i = 0; i < spec->n_nics; i++)
		h = fnv_add_string(h, spec->nics[i]->bridge);
	return hash_disk_constraints(m, spec, h);
}

/* Returns the position of the table's kind with this mark and host. If it has none, adds and returns that of the next
 * new kind. */
static size_t find_or_add_constraint_class(const struct planner_constraints *all, struct hash_table *table,
					   uint64_t mark, uint32_t host)
{
	uint32_t hash = (uint32_t)mark + host;

	HASH_TABLE_EACH_MATCH (e, table, hash)
		if (all->kinds[e->position].mark == mark && (host == ANY_HOST || all->kinds[e->position].host == host))
			return e->position;
	hash_table_add(table, hash)->position = all->n;
	return all->n;
}

/* ---- constraints ------------------------------------------------------------------------- */

/* text receives the reason, and has WHY_MAX bytes. */
static enum verdict evaluate_host_constraints(const struct model *m, const Gantry__Domain *d, size_t host, char *text)
{
	const Gantry__SavedImage *image = *d->host ? NULL : model_saved_image_of_domain(m, d);
	struct migration_findings findings; /* not zeroed, because it is large */
	Gantry__Host awake;
	const Gantry__Host *h = placement_host_as_powered_on(m->state->hosts[host], &awake);

	/* The host's own state is part of its mode and applies to all domains. */
	if (placement_host_blocker(h, text, WHY_MAX))
		return FREE;
	if (placement_incompatibility(m, h, d->spec, text, WHY_MAX) ||
	    (image && placement_saved_image_blocker(m, image, h, text, WHY_MAX)))
		return NEVER;
	if (!*d->host || model_str_equal(d->host, h->name))
		return FREE;
	findings.n = 0;
	findings.failed_only = true;
	findings.once_idle = false;
	migration_check_compatible(m, d, h, &findings);
	if (!findings.n)
		return FREE;
	snprintf(text, WHY_MAX, "%s", findings.v[0].text);
	return NOT_LIVE;
}

struct planner_constraints *planner_constraints_new(const struct model *m)
{
	size_t n = m->state->n_domains;
	struct planner_constraints *all = mem_alloc(sizeof(*all));
	struct hash_table by_mark = {0}, by_mark_and_host = {0};

	all->m = m;
	all->kinds = mem_alloc(n * sizeof(*all->kinds));
	all->kind_of = mem_alloc(n * sizeof(*all->kind_of));
	for (size_t i = 0; i < n; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		struct constraint_class kind = {.mark = hash_domain_constraints(m, d),
						.host = (uint32_t)model_host_array_index(m, d->host),
						.first = i};

		all->kind_of[i] = (uint32_t)find_or_add_constraint_class(all, &by_mark_and_host, kind.mark, kind.host);
		if (all->kind_of[i] == all->n) {
			kind.alike = (uint32_t)find_or_add_constraint_class(all, &by_mark, kind.mark, ANY_HOST) + 1;
			all->kinds[all->n++] = kind;
		}
	}
	hash_table_free(&by_mark);
	hash_table_free(&by_mark_and_host);
	return all;
}

uint32_t planner_constraints_domain_class(const struct planner_constraints *all, size_t domain)
{
	return all->kinds[all->kind_of[domain]].alike;
}

bool planner_constraints_forbid_host(struct planner_constraints *all, size_t domain, size_t host, bool runs, char *why,
				     size_t size)
{
	struct constraint_class *k = &all->kinds[all->kind_of[domain]];
	char text[WHY_MAX];

	if (!k->verdicts)
		k->verdicts = mem_alloc(all->m->state->n_hosts);
	if (k->verdicts[host] == UNKNOWN || why)
		k->verdicts[host] =
			(uint8_t)evaluate_host_constraints(all->m, all->m->state->domains[k->first], host, text);
	if (k->verdicts[host] == FREE || (k->verdicts[host] == NOT_LIVE && !runs))
		return false;
	if (why)
		snprintf(why, size, "%s", text);
	return true;
}

struct planner_constraints *planner_constraints_free(struct planner_constraints *all)
{
	if (!all)
		return NULL;
	for (size_t i = 0; i < all->n; i++)
		free(all->kinds[i].verdicts);
	free(all->kinds);
	free(all->kind_of);
	free(all);
	return NULL;
}

/* ---- domains that stay ------------------------------------------------------------------- */

/* Returns whether the domain should not be moved at this hour (UTC). */
static bool is_no_migration_hour(const struct model *m, const struct sched_domain *s, uint64_t wall_ms)
{
	const Gantry__Setting *hours = settings_find_in_model(m->state, GANTRY__SETTING_KEY__SETTING_BALANCE_HOURS);
	uint32_t now = (uint32_t)(wall_ms / 3600000 % 24);
	bool named = false, in = false;

	for (size_t i = 0; hours && i < hours->n_names; i++) {
		uint32_t from = hours->hours[2 * i], to = hours->hours[2 * i + 1];

		if (!sched_rule_selects_domain(s, (const char *const *)&hours->names[i], 1))
			continue;
		named = true;
		in = in || (from < to ? now >= from && now < to : now >= from || now < to);
	}
	return named && !in;
}

bool planner_constraints_is_vm_pinned(const struct model *m, const Gantry__Domain *d, const struct sched_domain *s,
				      uint64_t wall_ms)
{
	const Gantry__Setting *never = settings_find_in_model(m->state, GANTRY__SETTING_KEY__SETTING_BALANCE_NEVER);

	return (d->state != DOM(RUNNING) && d->state != DOM(PAUSED)) || d->spec->nomigrate || d->spec->n_held ||
	       d->spec->n_shares || model_domain_task(m, d) || model__find_restoring_disk(m, d->spec) ||
	       (never && sched_rule_selects_domain(s, (const char *const *)never->names, never->n_names)) ||
	       is_no_migration_hour(m, s, wall_ms);
}
