#include "lib/cluster/next_spec.h"

#include <string.h>

#include "lib/cluster/device_kind.h"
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
	static const char *const metadata_fields[] = {"name",	 "autostart", "on_host_stop", "nomigrate",
						      "tpm_key", "notes",     "protected",    "no_clock_sync"};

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
