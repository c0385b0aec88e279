#include "lib/boot/guest_drivers.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"

struct modules {
	bool virtio_blk, virtio_pci, xen;
	bool unreadable; /* there may be more */
};

/* An initrd is a series of cpio archives, of which the last is usually compressed. Returns the length of the first. */
static size_t scan_first_archive(const uint8_t *data, size_t len, struct modules *found)
{
	struct archive *a = archive_read_new();
	struct archive_entry *entry;

	archive_read_support_filter_all(a);
	archive_read_support_format_cpio(a);
	int status = archive_read_open_memory(a, data, len);
	while (status == ARCHIVE_OK && (status = archive_read_next_header(a, &entry)) == ARCHIVE_OK) {
		found->virtio_pci |= !!strstr(archive_entry_pathname(entry) ?: "", "virtio_pci.ko");
		found->virtio_blk |= !!strstr(archive_entry_pathname(entry) ?: "", "virtio_blk.ko");
		found->xen |= !!strstr(archive_entry_pathname(entry) ?: "", "xen-blkfront.ko");
	}
	found->unreadable |= status != ARCHIVE_EOF;
	if (status == ARCHIVE_EOF && archive_filter_count(a) == 1)
		len = (size_t)archive_filter_bytes(a, 0);
	archive_read_free(a);
	return len;
}

int guest_drivers_check_virtio(struct guest_fs *fs, const char *kernel, const struct buf *initrd, struct err *err)
{
	const char *name = basename(kernel);
	_cleanup_free_ char *path = str_printf("%.*sconfig%s", (int)(name - kernel), kernel, strchrnul(name, '-')),
			    *config = guest_fs_read_text(fs, path);
	struct modules found = {.virtio_blk = config && strstr(config, "CONFIG_VIRTIO_BLK=y"),
				.virtio_pci = !config || !strstr(config, "CONFIG_VIRTIO_PCI=m")};

	if (found.virtio_blk && found.virtio_pci)
		return 0;
	if (config && !found.virtio_blk && !strstr(config, "CONFIG_VIRTIO_BLK=m"))
		return err_set(
			err, ENOEXEC,
			"the kernel %.200s only runs under Xen (it has no virtio_blk): install a standard kernel",
			kernel);
	for (size_t at = 0; at < initrd->len;)
		at += initrd->data[at] ? scan_first_archive(initrd->data + at, initrd->len - at, &found) : 1;
	if ((found.virtio_blk && found.virtio_pci) || found.unreadable || (!config && !found.xen))
		return 0;
	return err_set(err, ENOEXEC,
		       "the initrd of %.200s lacks %s: in the guest, add virtio_pci and virtio_blk to it "
		       "(/etc/initramfs-tools/modules, or dracut --add-drivers)",
		       kernel, found.virtio_blk ? "virtio_pci" : "virtio_blk");
}

/* The kernel's command line names the root, and a guest boots without its swap. */
int guest_drivers_check_fstab(struct guest_fs *fs, struct err *err)
{
	_cleanup_free_ char *text = guest_fs_read_text(fs, "/etc/fstab");

	for (char *rest = text, *line; (line = strsep(&rest, "\n"));) {
		char disk[16], target[128], type[32], options[256] = "";

		if (sscanf(line, " /dev/xvd%15s %127s %31s %255s", disk, target, type, options) >= 3 &&
		    strcmp(target, "/") != 0 && strcmp(type, "swap") != 0 && !strstr(options, "noauto") &&
		    !strstr(options, "nofail"))
			return err_set(err, ENOEXEC,
				       "its /etc/fstab mounts %s from /dev/xvd%s, which has another name here: write "
				       "UUID= instead",
				       target, disk);
	}
	return 0;
}
