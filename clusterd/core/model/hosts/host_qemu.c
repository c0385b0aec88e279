#include "clusterd/core/model/hosts/host_qemu.h"

#include <stdio.h>
#include <string.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/firmware_store.h"
#include "lib/spec/host_component.h"

#define NEEDED_IF(needed, component) ((needed) ? 1u << COMPONENT_##component : 0)

static const Gantry__Condition *find_qemu_fault(const Gantry__Host *h)
{
	return condition_find(h->conditions, h->n_conditions, CONDITION(HOST_QEMU_UNUSABLE));
}

const char *host_qemu_blocker(const Gantry__Host *h, char *buf, size_t size)
{
	if (find_qemu_fault(h))
		snprintf(buf, size, "its QEMU is unusable: %s", find_qemu_fault(h)->message);
	else if (h->probing)
		snprintf(buf, size, "its agent is still probing QEMU, after a boot or an upgrade");
	else
		return NULL;
	return buf;
}

bool host_qemu_is_being_probed(const Gantry__Host *h)
{
	return h->probing && !find_qemu_fault(h);
}

static uint32_t components_needed_by_disk(const struct model *m, const Gantry__Disk *disk)
{
	const Gantry__Pool *pool = *disk->pool ? model_pool(m, disk->pool) : NULL;
	const char *place = disk->empty ? "" : pool ? pool->target : disk->path;

	return NEEDED_IF(strncmp(place, "nfs://", 6) == 0, BLOCK_NFS) |
	       NEEDED_IF(strncmp(place, "rbd:", 4) == 0, BLOCK_RBD);
}

uint32_t host_qemu_needed_components(const struct model *m, const Gantry__DomainSpec *spec)
{
	uint32_t needed = NEEDED_IF(model_str_equal(spec->vga, "qxl"), QXL) |
			  NEEDED_IF(model_str_equal(spec->vga, "virtio"), VIRTIO_VGA) |
			  NEEDED_IF(spec->n_usb, USB_HOST) | NEEDED_IF(spec->n_shares, VIRTIOFSD) |
			  NEEDED_IF(spec->tpm, SWTPM) | NEEDED_IF(spec->cloud_init, XORRISO) |
			  NEEDED_IF(firmware_has_nvram_store(spec) && !spec->secure_boot, OVMF) |
			  NEEDED_IF(spec->secure_boot, OVMF_SECURE_BOOT);

	for (size_t i = 0; i < spec->n_disks; i++)
		needed |= components_needed_by_disk(m, spec->disks[i]);
	return needed;
}

uint32_t host_qemu_missing_components(const Gantry__Host *h)
{
	uint32_t missing = 0;

	for (enum host_component c = 0; h->n_missing_components && c < N_COMPONENTS; c++)
		if (pb_strings_contain(h->missing_components, h->n_missing_components, host_component_info(c)->name))
			missing |= 1u << c;
	return missing;
}

const char *host_qemu_component_blocker(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
					char *buf, size_t size)
{
	uint32_t missing = host_qemu_missing_components(h);
	const struct host_component_info *first;

	missing &= missing ? host_qemu_needed_components(m, spec) : 0;
	if (!missing)
		return NULL;
	first = host_component_info((enum host_component)__builtin_ctz(missing));
	snprintf(buf, size, "it lacks %s: install the package %s", first->what, first->package);
	return buf;
}

bool host_qemu_any_has_kvm(const struct model *m)
{
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (model_str_equal(m->state->hosts[i]->accel, "kvm"))
			return true;
	return false;
}

const Gantry__Host *host_qemu_find_kvm_being_probed(const struct model *m)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (model_is_host_ready(h) && h->mode == MODE(ACTIVE) && host_qemu_is_being_probed(h) &&
		    model_str_equal(h->accel, "kvm"))
			return h;
	}
	return NULL;
}

bool host_qemu_emulates_unasked(const Gantry__Host *h, const Gantry__DomainSpec *spec)
{
	return model_str_equal(h->accel, "tcg") && !model_str_equal(spec->accel, "tcg");
}
