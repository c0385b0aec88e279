/* Domains that boot a kernel of the host, and its command line. In Xen's guests disks have the name of their vdev, and
 * the console is hvc0; on QEMU the disks are vda, vdb, ... in their order, and the console is ttyS0. */
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/spec/spec.h"
#include "lib/spec/vdev.h"

#define SPEC_CONSOLE "console=ttyS0"
#define VIRTIO_LETTERS 26 /* disks beyond vdz keep Xen's name */

static bool is_hvm_domain(const Gantry__DomainSpec *spec)
{
	return spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
}

bool spec_is_direct_kernel_boot(const Gantry__DomainSpec *spec)
{
	static const char *const loaders[] = {"pv-grub", "pvgrub", "grub-x86_64-xen", "grub-i386-xen",
					      "grub-i386-xen_pvh"};
	const char *slash = strrchr(spec->kernel, '/'), *file = slash ? slash + 1 : spec->kernel;

	if (spec->kernel[0] == '\0' || (!is_hvm_domain(spec) && spec->bootloader[0] != '\0'))
		return false;
	for (size_t i = 0; !is_hvm_domain(spec) && i < ARRAY_SIZE(loaders); i++)
		if (strncmp(file, loaders[i], strlen(loaders[i])) == 0)
			return false;
	return true;
}

bool spec_has_bootloader(const Gantry__DomainSpec *spec)
{
	return !is_hvm_domain(spec) && (*spec->bootloader || *spec->kernel) && !spec_is_direct_kernel_boot(spec);
}

/* Returns the place of a disk among the virtio disks, which gives its name in the guest. CD-ROM drives do not count. */
static size_t virtio_disk_index(const Gantry__DomainSpec *spec, const struct vdev *wanted)
{
	struct vdev vdev;
	size_t before = 0;

	for (size_t i = 0; i < spec->n_disks; i++)
		if (!spec->disks[i]->cdrom && vdev_parse(spec->disks[i]->vdev, &vdev) == 0)
			before += vdev_compare_disk_order(&vdev, wanted) < 0;
	return before;
}

/* Finds the disk of a device name: the disk with this name, or the one that has it as a partition. Under
 * Xen, Linux also calls hda and sda xvda. */
static bool find_disk_by_guest_dev_name(const Gantry__DomainSpec *spec, const char *name, size_t *ret_place,
					uint32_t *ret_partition)
{
	struct vdev wanted, have;

	if (vdev_parse(name, &wanted) < 0 || name[0] == 'd' || (name[0] >= '0' && name[0] <= '9'))
		return false;
	for (int pass = 0; pass < (wanted.family == VDEV_XVD ? 4 : 2); pass++) {
		const bool exact = pass % 2 == 0, any_family = pass >= 2;

		for (size_t i = 0; i < spec->n_disks; i++) {
			if (spec->disks[i]->cdrom || vdev_parse(spec->disks[i]->vdev, &have) < 0 ||
			    have.disk != wanted.disk || (!any_family && have.family != wanted.family) ||
			    have.partition != (exact ? wanted.partition : 0))
				continue;
			*ret_place = virtio_disk_index(spec, &have);
			/* A vdev such as xvda1 is a whole disk to the guest, without a partition table. */
			*ret_partition = exact ? 0 : wanted.partition;
			return *ret_place < VIRTIO_LETTERS;
		}
	}
	return false;
}

/* Appends a word of the command line, translated for the guest. */
static void translate_xen_cmdline_arg(const Gantry__DomainSpec *spec, const char *arg, size_t len, struct buf *out)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)len, arg);
	const char *key = strncmp(text, "root=", strlen("root=")) == 0 ? "root=/dev/" : "resume=/dev/";
	uint32_t partition;
	size_t place;

	if (strncmp(text, key, strlen(key)) == 0 &&
	    find_disk_by_guest_dev_name(spec, text + strlen(key), &place, &partition)) {
		buf_printf(out, "%svd%c", key, (char)('a' + place));
		if (partition != 0)
			buf_printf(out, "%u", partition);
	} else if (strcmp(text, "console=hvc0") == 0 || strcmp(text, "console=xvc0") == 0) {
		buf_printf(out, "%s", SPEC_CONSOLE);
	} else {
		buf_append(out, arg, len);
	}
}

char *spec_guest_kernel_cmdline(const Gantry__DomainSpec *spec)
{
	struct buf out = {0};
	const char *p = spec->cmdline;

	if (is_hvm_domain(spec))
		return str_dup(spec->cmdline);
	while (*p != '\0') {
		size_t blank = strspn(p, " \t"), arg = strcspn(p + blank, " \t");
		buf_append(&out, p, blank);
		translate_xen_cmdline_arg(spec, p + blank, arg, &out);
		p += blank + arg;
	}
	/* On Xen a guest without a display uses its console by default. */
	if (spec->n_displays == 0 && !strstr(spec->cmdline, "console="))
		buf_printf(&out, "%s%s", out.len > 0 ? " " : "", SPEC_CONSOLE);
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}
