/* The specification for a domain's next start: the current one with the pending changes. Pure. */
#pragma once

#include "proto/model.pb-c.h"

/* Returns a field of DomainSpec by its name, or NULL. */
const ProtobufCFieldDescriptor *next_spec_field_by_name(const char *name);
/* Whether two NICs are the same for QEMU. Their limits (ip, rate) may differ: the host enforces them. */
bool next_spec_same_nic_but_ip_and_rate(const Gantry__Nic *a, const Gantry__Nic *b);
/* Whether two disks are the same but for their limits, which can change while the guest runs. */
bool next_spec_same_disk_but_io_limits(const Gantry__Disk *a, const Gantry__Disk *b);
/* Whether the two differ in this field only in ways that do not matter to QEMU. Such changes are possible at any time,
 * also while the domain runs or is saved. */
bool next_spec_is_metadata_change(const ProtobufCFieldDescriptor *f, const Gantry__DomainSpec *spec,
				  const Gantry__DomainSpec *next);
/* Copies these fields from `of` to spec, and the CPU weight and cap, which only the host's scheduler sees. */
void next_spec_copy_metadata(Gantry__DomainSpec *spec, const Gantry__DomainSpec *of);
/* Removes from spec what the cluster has chosen for this run and no user has set. */
void next_spec_clear_auto_values(Gantry__DomainSpec *spec);
/* Returns the specification for d's next start, without those choices. Owner: caller. */
Gantry__DomainSpec *next_spec_of_domain(const Gantry__Domain *d);
/* Whether `next` can need memory or vCPUs that `spec` does not. */
bool next_spec_is_larger(const Gantry__DomainSpec *next, const Gantry__DomainSpec *spec);
/* Returns the position of the NIC with this MAC address or number, which starts at 0; n_nics if there is none. */
size_t next_spec_find_nic(const Gantry__DomainSpec *spec, const char *name);
/* Numbers the NICs, which keep their numbers when others are added or removed. Returns the first free number. */
uint32_t next_spec_number_nics(Gantry__DomainSpec *spec);
/* Repeats the change from `was` to `now` in another specification of the domain, which would otherwise undo it when it
 * takes effect. That keeps its own differences, also within a disk or NIC. target may be NULL. */
void next_spec_merge(Gantry__DomainSpec *target, const Gantry__DomainSpec *was, const Gantry__DomainSpec *now);
/* Returns the specification after a revert. The present name and preferences are kept; the hardware must match the
 * memory. Owner: caller. */
Gantry__DomainSpec *next_spec_after_revert(const Gantry__Domain *d, const Gantry__Snapshot *s);
