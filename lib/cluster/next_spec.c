#include "lib/cluster/next_spec.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/device_kind.h"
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

static bool same_disk_source(const Gantry__Disk *a, const Gantry__Disk *b)
{
	return !strcmp(a->pool, b->pool) && !strcmp(a->volume, b->volume) && !strcmp(a->path, b->path);
}

/* now: NULL if the disk was detached. */
static void follow_disk_change(Gantry__DomainSpec *next, const Gantry__Disk *was, const Gantry__Disk *now)
{
	if (was->empty || (now && pb_equal(was, now)))
		return;
	for (size_t i = next->n_disks; i-- > 0;) {
		Gantry__Disk *changed = NULL;

		if (!same_disk_source(next->disks[i], was))
			continue;
		if (now) {
			changed = pb_clone(now);
			pb_set_string(&changed->vdev, next->disks[i]->vdev);
		}
		PB_REMOVE(next, disks, i);
		if (changed)
			PB_INSERT(next, disks, i, changed);
	}
}

static void follow_device_detach(char ***next, size_t *n_next, char *const *was, size_t n_was, char *const *now,
				 size_t n_now)
{
	size_t gone = 0;

	while (gone < n_now && gone < n_was && !strcmp(was[gone], now[gone]))
		gone++;
	for (size_t i = *n_next; n_now < n_was && i-- > 0;) {
		if (strcmp((*next)[i], was[gone]) != 0)
			continue;
		free((*next)[i]);
		pb_array_remove(next, n_next, i);
		return;
	}
}

void next_spec_follow_hotplug(Gantry__DomainSpec *next, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now)
{
	for (size_t i = next->n_nics; i-- > 0;)
		if (next_spec_find_nic(was, next->nics[i]->mac) < was->n_nics &&
		    next_spec_find_nic(now, next->nics[i]->mac) == now->n_nics)
			PB_REMOVE(next, nics, i);
	for (size_t i = 0; i < was->n_disks; i++)
		follow_disk_change(next, was->disks[i], derived_disk_by_vdev(now, was->disks[i]->vdev));
	follow_device_detach(&next->pci, &next->n_pci, was->pci, was->n_pci, now->pci, now->n_pci);
	follow_device_detach(&next->usb, &next->n_usb, was->usb, was->n_usb, now->usb, now->n_usb);
}

Gantry__DomainSpec *next_spec_after_revert(const Gantry__Domain *d, const Gantry__Snapshot *s)
{
	Gantry__DomainSpec *spec = pb_clone(*s->image ? s->spec : d->spec);

	next_spec_copy_metadata(spec, d->spec);
	spec->cpu_weight = d->spec->cpu_weight;
	spec->cap_percent = d->spec->cap_percent;
	/* What the TPM has sealed opens only with the keys of that time. */
	if (firmware_has_nvram_store(spec)) {
		spec->secure_boot = s->spec->secure_boot;
		spec->enroll_keys = s->spec->enroll_keys;
	}
	return spec;
}
