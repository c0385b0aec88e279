/* The VM generation ID (docs/admin/guest-time.md). It has to change whenever a guest may live through a time again that
 * it, or a copy of it, has lived through before. All such commands only discard the ID; the next run gets a new one. */
#include "clusterd/core/model/domains/domains_internal.h"
#include "lib/base/uuid.h"
#include "lib/cluster/guest/run_record.h"

#define OLDEST_MACHINE 209 /* as by qemu_release(): the device is from QEMU 2.9, and needs its fw_cfg */

/* One step of SplitMix64 (Steele, Lea and Flood, 2014). */
static uint64_t mix_into_hash(uint64_t hash, uint64_t value)
{
	hash += value + 0x9e3779b97f4a7c15u;
	hash = (hash ^ hash >> 30) * 0xbf58476d1ce4e5b9u;
	hash = (hash ^ hash >> 27) * 0x94d049bb133111ebu;
	return hash ^ hash >> 31;
}

/* The model has no random numbers, and the ID is no secret. It is unique because no two commands have the same index
 * and time, even if the cluster was restored from a backup. */
static void generate_vm_genid(const struct model_apply *a, Gantry__DomainSpec *spec)
{
	uint64_t halves[2] = {mix_into_hash(a->index, 0), mix_into_hash(a->cmd->time_ms, 1)};
	char text[UUID_CHARS + 1];
	uint8_t bytes[16];

	for (const char *p = spec->uuid; *p; p++) {
		halves[0] = mix_into_hash(halves[0], halves[1] + (uint8_t)*p);
		halves[1] = mix_into_hash(halves[1], halves[0]);
	}
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(halves[i / 8] >> i % 8 * 8);
	uuid_make(bytes, text);
	pb_set_string(&spec->vm_genid, text);
}

static bool boots_with_vm_genid(const Gantry__Domain *d)
{
	const char *version = strrchr(d->run->machine, '-');
	unsigned release = version ? qemu_release(version + 1) : 0;

	return !d->spec->no_vm_genid && !d->spec->no_acpi && (!release || release >= OLDEST_MACHINE);
}

void model__vm_genid_assign(struct model_apply *a, Gantry__Domain *d, bool boots)
{
	if (boots ? !boots_with_vm_genid(d) : !*d->run->vm_genid)
		return;
	if (!*d->spec->vm_genid)
		generate_vm_genid(a, d->spec);
	pb_set_string(&d->run->vm_genid, d->spec->vm_genid);
}

void model__vm_genid_discard(Gantry__Domain *d)
{
	pb_set_string(&d->spec->vm_genid, NULL);
}

void model__vm_genid_discard_if_taken(const struct model *m, Gantry__Domain *d)
{
	for (size_t i = 0; *d->spec->vm_genid && i < m->state->n_domains; i++)
		if (m->state->domains[i] != d &&
		    model_str_equal(m->state->domains[i]->spec->vm_genid, d->spec->vm_genid))
			model__vm_genid_discard(d);
}

void model__mark_backups_outdated(const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->n_backups; i++)
		d->backups[i]->at_rest = false;
}

void model__on_disks_rolled_back(struct model_apply *a, Gantry__Domain *d)
{
	model__mark_backups_outdated(d);
	model__vm_genid_discard(d);
	/* A failover promotes the replica while the domain gets its host, and its run. */
	if (d->run)
		model__vm_genid_assign(a, d, false);
	/* They may be from before its TPM first ran. */
	d->has_tpm_state = false;
}
