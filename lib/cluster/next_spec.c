#include "lib/cluster/next_spec.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/guest/domain_memory.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pb.h"

const ProtobufCFieldDescriptor *next_spec_field_by_name(const char *name)
{
	return protobuf_c_message_descriptor_get_field_by_name(&gantry__domain_spec__descriptor, name);
}

bool next_spec_same_nic_but_ip_and_rate(const Gantry__Nic *a, const Gantry__Nic *b)
{
	Gantry__Nic one = *a;

	one.ip = b->ip;
	one.rate_bytes_per_interval = b->rate_bytes_per_interval;
	one.rate_interval_us = b->rate_interval_us;
	return pb_equal(&one, b);
}

static bool same_nics_ignoring_ip_and_rate(const Gantry__DomainSpec *a, const Gantry__DomainSpec *b)
{
	bool same = a->n_nics == b->n_nics;

	for (size_t i = 0; same && i < a->n_nics; i++)
		same = next_spec_same_nic_but_ip_and_rate(a->nics[i], b->nics[i]);
	return same;
}

bool next_spec_same_disk_but_io_limits(const Gantry__Disk *a, const Gantry__Disk *b)
{
	Gantry__Disk one = *a;

	one.limits = b->limits;
	return pb_equal(&one, b);
}

static bool same_disks_ignoring_io_limits(const Gantry__DomainSpec *a, const Gantry__DomainSpec *b)
{
	bool same = a->n_disks == b->n_disks;

	for (size_t i = 0; same && i < a->n_disks; i++)
		same = next_spec_same_disk_but_io_limits(a->disks[i], b->disks[i]);
	return same;
}

bool next_spec_is_metadata_change(const ProtobufCFieldDescriptor *f, const Gantry__DomainSpec *spec,
				  const Gantry__DomainSpec *next)
{
	static const char *const metadata_fields[] = {
		"name",	 "autostart", "on_host_stop",  "nomigrate",   "tpm_key",
		"notes", "protected", "no_clock_sync", "live_update", "imported_uefi_vars"};

	for (size_t i = 0; i < sizeof(metadata_fields) / sizeof(metadata_fields[0]); i++)
		if (!strcmp(f->name, metadata_fields[i]))
			return true;
	if (!strcmp(f->name, "disks"))
		return same_disks_ignoring_io_limits(spec, next);
	return !strcmp(f->name, "nics") && same_nics_ignoring_ip_and_rate(spec, next);
}

void next_spec_copy_metadata(Gantry__DomainSpec *spec, const Gantry__DomainSpec *of)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;
	Gantry__DomainSpec *other = pb_clone(of);

	for (unsigned i = 0; i < kind->n_fields; i++)
		if (next_spec_is_metadata_change(&kind->fields[i], spec, other))
			pb_field_swap(spec, other, &kind->fields[i]);
	spec->cpu_weight = of->cpu_weight;
	spec->cap_percent = of->cap_percent;
	gantry__domain_spec__free_unpacked(other, NULL);
}

void next_spec_clear_auto_values(Gantry__DomainSpec *spec)
{
	spec->spare_vcpu = spec->xenstore_port = false;
	spec->nic_queues = 0;
	pb_set_string(&spec->vm_genid, NULL);
	spec->device_ports = 0;
	device_clear_domain_assignments(spec);
}

Gantry__DomainSpec *next_spec_of_domain(const Gantry__Domain *d)
{
	Gantry__DomainSpec *spec = pb_clone(d->spec), *next = d->next_spec ? pb_clone(d->next_spec) : NULL;

	next_spec_clear_auto_values(spec);
	for (size_t i = 0; next && i < d->n_pending; i++) {
		const ProtobufCFieldDescriptor *f = next_spec_field_by_name(d->pending[i]);

		if (f)
			pb_field_swap(spec, next, f);
	}
	if (next)
		gantry__domain_spec__free_unpacked(next, NULL);
	return spec;
}

bool next_spec_is_larger(const Gantry__DomainSpec *next, const Gantry__DomainSpec *spec)
{
	return next->memory_bytes > spec->memory_bytes || domain_memory_max(next) > domain_memory_max(spec) ||
	       next->vcpus > spec->vcpus || next->huge_pages != spec->huge_pages;
}

size_t next_spec_find_nic(const Gantry__DomainSpec *spec, const char *name)
{
	char *end;
	unsigned long number = strtoul(name, &end, 10);
	bool is_number = isdigit((unsigned char)*name) && !*end;
	size_t i = 0;

	while (i < spec->n_nics && strcasecmp(spec->nics[i]->mac, name) != 0 &&
	       !(is_number && (spec->nics[i]->number ?: i + 1) == number + 1))
		i++;
	return i;
}

uint32_t next_spec_number_nics(Gantry__DomainSpec *spec)
{
	uint32_t free_number = 1;

	for (size_t i = 0; i < spec->n_nics; i++)
		if (!spec->nics[i]->number)
			spec->nics[i]->number = (uint32_t)i + 1;
	for (size_t i = 0; i < spec->n_nics; i++) {
		if (spec->nics[i]->number != free_number)
			continue;
		free_number++;
		i = (size_t)-1;
	}
	return free_number;
}

/* ---- merging */

/* Copies to `target` the fields that differ between two other messages of its kind. skipped: names, then NULL. */
static void merge_fields(void *target, const void *was, const void *now, const char *const *skipped)
{
	ProtobufCMessage *copy = pb_clone(now);

	for (unsigned i = 0; i < copy->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &copy->descriptor->fields[i];
		const char *const *name = skipped;

		while (*name && strcmp(*name, f->name) != 0)
			name++;
		if (!*name && !pb_field_equal(was, now, f))
			pb_field_swap(target, copy, f);
	}
	protobuf_c_message_free_unpacked(copy, NULL);
}

/* An edit may have given the disk another vdev, or the drive another medium. */
static bool is_same_disk(const Gantry__Disk *a, const Gantry__Disk *b)
{
	if (a->cdrom && b->cdrom && !strcmp(a->vdev, b->vdev))
		return true;
	return !a->empty && !strcmp(a->pool, b->pool) && !strcmp(a->volume, b->volume) && !strcmp(a->path, b->path);
}

/* was: NULL if the disk was attached. now: NULL if it was detached. */
static void merge_disk(Gantry__DomainSpec *target, const Gantry__Disk *was, const Gantry__Disk *now)
{
	for (size_t i = target->n_disks; i-- > 0;) {
		Gantry__Disk *disk = target->disks[i];

		if (!is_same_disk(disk, was ?: now))
			continue;
		if (!was || !now)
			PB_REMOVE(target, disks, i);
		else if (!pb_equal(was, now)) /* a medium is replaced as a whole */
			merge_fields(disk, now->cdrom ? disk : was, now, (const char *[]){"vdev", NULL});
	}
	if (!was)
		PB_APPEND(target, disks, pb_clone(now));
}

static void merge_nics(Gantry__DomainSpec *target, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now)
{
	for (size_t i = target->n_nics; i-- > 0;) {
		size_t before = next_spec_find_nic(was, target->nics[i]->mac);
		size_t after = next_spec_find_nic(now, target->nics[i]->mac);

		if (before < was->n_nics && after < now->n_nics) {
			merge_fields(target->nics[i], was->nics[before], now->nics[after],
				     (const char *[]){"number", NULL});
		} else if (before < was->n_nics || after < now->n_nics) {
			next_spec_number_nics(target);
			PB_REMOVE(target, nics, i);
		}
	}
	for (size_t i = 0; i < now->n_nics; i++) {
		if (next_spec_find_nic(was, now->nics[i]->mac) < was->n_nics)
			continue;
		Gantry__Nic *attached = pb_clone(now->nics[i]);
		attached->number = next_spec_number_nics(target);
		PB_APPEND(target, nics, attached);
	}
}

/* A change appends or removes at most one device. */
static void merge_devices(char ***target, size_t *n, char *const *was, size_t n_was, char *const *now, size_t n_now)
{
	size_t gone = 0;

	/* A name that is listed twice stands for two devices, but an edit may have added this very one. */
	if (n_now > n_was &&
	    (pb_strings_contain(was, n_was, now[n_was]) || !pb_strings_contain(*target, *n, now[n_was])))
		pb_string_append(target, n, now[n_was]);
	while (gone < n_now && gone < n_was && !strcmp(was[gone], now[gone]))
		gone++;
	for (size_t i = *n; n_now < n_was && i-- > 0;) {
		if (strcmp((*target)[i], was[gone]) != 0)
			continue;
		free((*target)[i]);
		pb_array_remove(target, n, i);
		return;
	}
}

void next_spec_merge(Gantry__DomainSpec *target, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now)
{
	if (!target)
		return;
	merge_fields(target, was, now, (const char *[]){"disks", "nics", "pci", "usb", "held", NULL});
	for (size_t i = 0; i < was->n_disks; i++)
		merge_disk(target, was->disks[i], derived_disk_by_vdev(now, was->disks[i]->vdev));
	for (size_t i = 0; i < now->n_disks; i++)
		if (!derived_disk_by_vdev(was, now->disks[i]->vdev))
			merge_disk(target, NULL, now->disks[i]);
	merge_nics(target, was, now);
	merge_devices(&target->pci, &target->n_pci, was->pci, was->n_pci, now->pci, now->n_pci);
	merge_devices(&target->usb, &target->n_usb, was->usb, was->n_usb, now->usb, now->n_usb);
}

Gantry__DomainSpec *next_spec_after_revert(const Gantry__Domain *d, const Gantry__Snapshot *s)
{
	Gantry__DomainSpec *spec = pb_clone(*s->image ? s->spec : d->spec);

	next_spec_copy_metadata(spec, d->spec);
	/* What the TPM has sealed opens only with the keys of that time. */
	if (firmware_has_nvram_store(spec)) {
		spec->secure_boot = s->spec->secure_boot;
		spec->enroll_keys = s->spec->enroll_keys;
	}
	return spec;
}
