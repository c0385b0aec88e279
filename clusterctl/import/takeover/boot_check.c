#include "clusterctl/import/takeover/boot_check.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "clusterctl/import/takeover/disk_location.h"
#include "lib/base/cleanup_fd.h"
#include "lib/boot/bootloader.h"
#include "lib/cluster/firmware_store.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/spec.h"

#define REMOTE_SLOWDOWN 10 /* each chunk is a command at the source */

struct source_disk {
	struct source *s;
	const json_t *planned;
};

static struct source_disk find_source_disk(struct source *s, const struct machine *m, const Gantry__Disk *disk)
{
	size_t planned = 0;

	for (size_t i = 0; m->spec->disks[i] != disk; i++)
		planned += !m->spec->disks[i]->cdrom;
	return (struct source_disk){s, json_array_get(m->disks, planned)};
}

static int read_source_disk(void *data, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	const struct source_disk *disk = data;

	return disk_location_read_block(disk->s, disk->planned, buffer, len, offset / len);
}

static int read_host_file(void *path, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || pread(fd, buffer, len, (off_t)offset) < 0)
		return err_set(err, errno, "cannot read %s: %s", (const char *)path, strerror(errno));
	return 0;
}

static bool needs_virtio_1(const Gantry__DomainSpec *spec)
{
	return spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM && (!*spec->machine || strstr(spec->machine, "q35"));
}

static int check_paravirtual_disk(struct source *s, const struct machine *m, size_t i)
{
	struct source_disk disk = find_source_disk(s, m, m->spec->disks[i]);
	struct boot_request request = BOOT_REQUEST_OF_SPEC(m->spec);
	struct boot_result result = {0};

	request.only_check = true;
	request.only_fstab = !spec_has_bootloader(m->spec) || i != boot_disk_for_bootloader(m->spec);
	request.options = request.only_fstab ? "" : request.options;
	request.needs_virtio_1 = needs_virtio_1(m->spec);
	request.timeout_ms *= REMOTE_SLOWDOWN;
	int rc = bootloader_read(&(struct boot_image){read_source_disk, &disk}, &request, &result, s->err);
	boot_result_free(&result);
	return rc < 0 ? err_prefix(s->err, rc, "%s", m->spec->disks[i]->vdev) : 0;
}

/* A BIOS tries only the first disk. */
static int check_boot_sector(struct source *s, const struct machine *m)
{
	const Gantry__DomainSpec *spec = m->spec;
	const bool uefi = firmware_has_nvram_store(spec);

	if (!uefi && !strchr(spec->boot_order, 'c'))
		return err_set(s->err, ENOEXEC,
			       "its boot order has no disk, and CD-ROMs do not come along: add a disk");
	for (size_t i = 0; i < spec->n_disks; i++) {
		if (uefi ? spec->disks[i]->cdrom : spec->disks[i] != boot_disk_of_spec(spec))
			continue;
		struct source_disk disk = find_source_disk(s, m, spec->disks[i]);
		bool boots;
		int rc = boot_image_check_boot_sector(&(struct boot_image){read_source_disk, &disk}, uefi, &boots,
						      s->err);
		if (rc < 0 || boots)
			return rc;
	}
	return err_set(s->err, ENOEXEC, "%s has no %s: install a boot loader on it", boot_disk_of_spec(spec)->vdev,
		       uefi ? "partition table" : "boot sector");
}

static int check_boot(struct source *s, const struct machine *m)
{
	const Gantry__DomainSpec *spec = m->spec;
	const char *order = spec->boot_order + strspn(spec->boot_order, boot_disk_of_spec(spec) ? "d" : "cd");

	if (spec_is_direct_kernel_boot(spec))
		return boot_image_check_kernel(&(struct boot_image){read_host_file, spec->kernel}, spec->kernel,
					       needs_virtio_1(spec), s->err);
	if (!spec_has_bootloader(spec) && *order == 'n' && spec->n_nics > 0)
		return 0;
	if (!boot_disk_of_spec(spec))
		return err_set(s->err, ENOEXEC, "it has no disk, and CD-ROMs do not come along");
	return spec_has_bootloader(spec) ? 0 : check_boot_sector(s, m);
}

int boot_check_machine(struct source *s, struct machine *m)
{
	int rc = check_boot(s, m);

	for (size_t i = 0; rc == 0 && m->spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM && i < m->spec->n_disks;
	     i++)
		if (!m->spec->disks[i]->cdrom)
			rc = check_paravirtual_disk(s, m, i);
	if (rc == 0 || rc == -ENOTCONN || rc == -EINTR)
		return rc;
	machine_block_takeover(m, "%s: %s (if a rehearsal boots, pass --no-boot-check)",
			       rc == -ENOEXEC ? "it would not boot here" : "cannot tell whether it boots",
			       s->err->text);
	*s->err = (struct err){0};
	return 0;
}
