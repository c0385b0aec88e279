#include "agent/core/domain_diff.h"

#include <stdio.h>
#include <string.h>

#include "lib/cluster/next_spec.h"
#include "lib/pb/pb.h"

#define NOWHERE ((size_t)-1)

static const Gantry__Disk *find_disk_by_vdev(const Gantry__DomainSpec *spec, const char *vdev)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->vdev, vdev) == 0)
			return spec->disks[i];
	return NULL;
}

static const Gantry__Nic *find_nic_by_mac(const Gantry__DomainSpec *spec, const char *mac)
{
	for (size_t i = 0; i < spec->n_nics; i++)
		if (strcmp(spec->nics[i]->mac, mac) == 0)
			return spec->nics[i];
	return NULL;
}

/* Each of these finds the first difference of its kind. */
static size_t diff_removed_disk(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < have->n_disks; i++) {
		const Gantry__Disk *other = find_disk_by_vdev(want, have->disks[i]->vdev);
		bool drive = have->disks[i]->cdrom && other && other->cdrom;

		if (!drive && (!other || !next_spec_same_disk_but_io_limits(have->disks[i], other)))
			return i;
	}
	return NOWHERE;
}

static size_t diff_added_disk(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < want->n_disks; i++)
		if (!find_disk_by_vdev(have, want->disks[i]->vdev))
			return i;
	return NOWHERE;
}

static size_t diff_cdrom_medium(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < want->n_disks; i++) {
		const Gantry__Disk *other = find_disk_by_vdev(have, want->disks[i]->vdev);

		if (other && other->cdrom && want->disks[i]->cdrom && !pb_equal(other, want->disks[i]))
			return i;
	}
	return NOWHERE;
}

static size_t diff_io_limits(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < want->n_disks; i++) {
		const Gantry__Disk *other = find_disk_by_vdev(have, want->disks[i]->vdev);

		if (other && next_spec_same_disk_but_io_limits(other, want->disks[i]) &&
		    !pb_equal(other, want->disks[i]))
			return i;
	}
	return NOWHERE;
}

/* Ignores the number of the NIC: it only spells out what its position meant before. */
static bool nic_specs_equal(const Gantry__Nic *a, const Gantry__Nic *b)
{
	Gantry__Nic one = *a, other = *b;

	one.number = other.number = 0;
	return next_spec_same_nic_but_ip_and_rate(&one, &other);
}

static size_t diff_removed_nic(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < have->n_nics; i++) {
		const Gantry__Nic *other = find_nic_by_mac(want, have->nics[i]->mac);

		if (!other || !nic_specs_equal(have->nics[i], other))
			return i;
	}
	return NOWHERE;
}

static size_t diff_added_nic(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < want->n_nics; i++)
		if (!find_nic_by_mac(have, want->nics[i]->mac))
			return i;
	return NOWHERE;
}

/* Returns the first device of the host that only `one` has. */
static size_t find_unmatched_hostdev(const Gantry__DomainSpec *one, const Gantry__DomainSpec *other)
{
	for (size_t i = 0; i < one->n_held; i++) {
		size_t k = 0;

		while (k < other->n_held && !pb_equal(one->held[i], other->held[k]))
			k++;
		if (k == other->n_held)
			return i;
	}
	return NOWHERE;
}

static size_t diff_added_hostdev(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	return find_unmatched_hostdev(want, have);
}

static size_t diff_domain_memory(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	return have->memory_bytes != want->memory_bytes ? 0 : NOWHERE;
}

static size_t diff_vcpus(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	return have->vcpus != want->vcpus ? 0 : NOWHERE;
}

static size_t diff_domain_metadata(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	return pb_equal(have, want) ? NOWHERE : 0;
}

/* Removals come before additions, because they free capacity. A NIC that is a device of the host is not left for the
 * rows of NICs. */
static const struct {
	enum domain_diff_op op;
	size_t (*find)(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want);
	const char *format;
} table[] = {
	{DIFF_HOSTDEV_DETACH, find_unmatched_hostdev, "detach device %s"},
	{DIFF_HOSTDEV_ATTACH, diff_added_hostdev, "attach device %s"},
	{DIFF_DISK_DETACH, diff_removed_disk, "detach disk %s"},
	{DIFF_NIC_DETACH, diff_removed_nic, "detach NIC %s"},
	{DIFF_MEDIUM, diff_cdrom_medium, "change the medium in %s"},
	{DIFF_DISK_ATTACH, diff_added_disk, "attach disk %s"},
	{DIFF_NIC_ATTACH, diff_added_nic, "attach NIC %s"},
	{DIFF_MEMORY, diff_domain_memory, "change its memory%s"},
	{DIFF_VCPUS, diff_vcpus, "change its vCPUs%s"},
	{DIFF_LIMITS, diff_io_limits, "change the limits of disk %s"},
	{DIFF_METADATA, diff_domain_metadata, "use its new specification%s"},
};

struct domain_diff domain_diff_find_first(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
		size_t at = table[i].find(have, want);
		if (at != NOWHERE)
			return (struct domain_diff){table[i].op, at};
	}
	return (struct domain_diff){DIFF_NONE, 0};
}

/* The numbers of the remaining NICs may have been written out. */
static void copy_stable_nic_indexes(Gantry__DomainSpec *have, const Gantry__DomainSpec *want)
{
	for (size_t i = 0; i < have->n_nics; i++) {
		const Gantry__Nic *other = find_nic_by_mac(want, have->nics[i]->mac);
		if (other)
			have->nics[i]->number = other->number;
		else if (have->nics[i]->number == 0)
			have->nics[i]->number = (uint32_t)i + 1;
	}
}

static void apply_device_diff_to_spec(Gantry__DomainSpec *have, const Gantry__DomainSpec *want,
				      const struct domain_diff *diff)
{
	bool in = diff->op == DIFF_HOSTDEV_ATTACH;
	const Gantry__HeldDevice *held = (in ? want : have)->held[diff->at];
	const Gantry__Nic *nic = *held->nic ? find_nic_by_mac(in ? want : have, held->item) : NULL;

	if (nic)
		copy_stable_nic_indexes(have, want);
	if (in && nic)
		PB_APPEND(have, nics, pb_clone(nic));
	for (size_t i = have->n_nics; !in && i-- > 0;)
		if (have->nics[i] == nic)
			PB_REMOVE(have, nics, i);
	if (in)
		PB_APPEND(have, held, pb_clone(held));
	else
		PB_REMOVE(have, held, diff->at);
}

void domain_diff_apply(Gantry__DomainSpec *have, const Gantry__DomainSpec *want, const struct domain_diff *diff)
{
	switch (diff->op) {
	case DIFF_HOSTDEV_DETACH:
	case DIFF_HOSTDEV_ATTACH:
		apply_device_diff_to_spec(have, want, diff);
		break;
	case DIFF_DISK_DETACH:
		PB_REMOVE(have, disks, diff->at);
		break;
	case DIFF_NIC_DETACH:
		copy_stable_nic_indexes(have, want);
		PB_REMOVE(have, nics, diff->at);
		break;
	case DIFF_MEDIUM:
	case DIFF_LIMITS:
		for (size_t i = 0; i < have->n_disks; i++) {
			if (strcmp(have->disks[i]->vdev, want->disks[diff->at]->vdev) != 0)
				continue;
			PB_REMOVE(have, disks, i);
			PB_INSERT(have, disks, i, pb_clone(want->disks[diff->at]));
		}
		break;
	case DIFF_DISK_ATTACH:
		PB_APPEND(have, disks, pb_clone(want->disks[diff->at]));
		break;
	case DIFF_NIC_ATTACH:
		copy_stable_nic_indexes(have, want);
		PB_APPEND(have, nics, pb_clone(want->nics[diff->at]));
		break;
	case DIFF_MEMORY:
		have->memory_bytes = want->memory_bytes;
		break;
	case DIFF_VCPUS:
		have->vcpus = want->vcpus;
		break;
	case DIFF_METADATA:
	case DIFF_NONE:
		break;
	}
}

const char *domain_diff_to_string(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want,
				  const struct domain_diff *diff, char *buf, size_t size)
{
	const char *name = "", *format = "do nothing%s";

	if (diff->op == DIFF_DISK_DETACH)
		name = have->disks[diff->at]->vdev;
	else if (diff->op == DIFF_NIC_DETACH)
		name = have->nics[diff->at]->mac;
	else if (diff->op == DIFF_DISK_ATTACH || diff->op == DIFF_MEDIUM || diff->op == DIFF_LIMITS)
		name = want->disks[diff->at]->vdev;
	else if (diff->op == DIFF_NIC_ATTACH)
		name = want->nics[diff->at]->mac;
	else if (diff->op == DIFF_HOSTDEV_DETACH || diff->op == DIFF_HOSTDEV_ATTACH)
		name = (diff->op == DIFF_HOSTDEV_ATTACH ? want : have)->held[diff->at]->item;
	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++)
		if (table[i].op == diff->op)
			format = table[i].format;
	const char *mark = strstr(format, "%s");
	snprintf(buf, size, "%.*s%s%s", (int)(mark - format), format, name, mark + 2);
	return buf;
}
