#include "lib/boot/boot_search.h"

#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/boot/boot_menu.h"
#include "lib/boot/guest_drivers.h"

#define CPIO_ALIGNMENT 4

/* *space: the bytes that are left for files. */
static int find_boot_file(struct guest_fs *fs, const char *path, uint64_t *space, struct guest_file *ret,
			  struct err *err)
{
	if (!guest_fs_find(fs, path, ret))
		return err_set(err, ENOEXEC,
			       "%.200s does not exist: choose another entry with bootloader_args = \"--entry=N\"",
			       path);
	if (ret->size > *space)
		return err_set(
			err, ENOEXEC,
			"%.200s is too large: kernel and initrd must fit into the domain's memory, and into %u MiB",
			path, LIMIT_BOOT_FILES_BYTES >> 20);
	*space -= ret->size;
	return 0;
}

static int load_entry(struct guest_fs *fs, const struct boot_entry *entry, const struct boot_request *request,
		      struct boot_result *ret, struct err *err)
{
	_cleanup_free_ char *args = boot_option_value(request->options, "--args", request->args);
	uint64_t space = request->max_bytes;
	struct guest_file file;
	char *rest;
	int rc = find_boot_file(fs, entry->kernel, &space, &file, err);

	rc = rc
		     ?: boot_image_check_kernel(&(struct boot_image){guest_fs_read, &file}, entry->kernel,
						request->needs_virtio_1, err);
	if (rc == 0 && !request->only_check)
		rc = guest_fs_append(&file, &ret->kernel, err);
	for (char *path = strtok_r(entry->initrds, " \t", &rest); rc == 0 && path;
	     path = strtok_r(NULL, " \t", &rest)) {
		while (ret->initrd.len % CPIO_ALIGNMENT != 0)
			buf_append(&ret->initrd, "", 1);
		rc = find_boot_file(fs, path, &space, &file, err) ?: guest_fs_append(&file, &ret->initrd, err);
	}
	if (rc == 0 && request->only_check) {
		rc = guest_drivers_check_virtio(fs, entry->kernel, &ret->initrd, err);
		ret->initrd.len = 0;
	}
	buf_printf(&ret->cmdline, "%s%s%s", entry->args, *entry->args && *args ? " " : "", args);
	if (rc == 0 && ret->cmdline.len > LIMIT_KERNEL_CMDLINE_CHARS)
		return err_set(err, ENOEXEC, "the command line of %.200s has more than %d characters: shorten it",
			       entry->kernel, LIMIT_KERNEL_CMDLINE_CHARS);
	return rc;
}

/* kernel: "" for that of the menu. -ENOENT: this is not the file system to boot from. */
static int search_file_system(struct guest_fs *fs, const char *kernel, const struct boot_request *request,
			      struct boot_result *ret, struct err *err)
{
	_cleanup_free_ char *wanted = boot_option_value(request->options, "--entry", "");
	struct boot_entry entry = {0};
	int rc = 0;

	if (!*kernel)
		rc = boot_menu_choose(&(struct boot_files){guest_fs_read_text, guest_fs_list, fs}, wanted, &entry, err);
	else if (guest_fs_find(fs, kernel, &(struct guest_file){0}))
		entry = (struct boot_entry){str_dup(kernel),
					    boot_option_value(request->options, "--ramdisk", request->ramdisk),
					    str_dup("")};
	else
		rc = -ENOENT;
	rc = rc ?: load_entry(fs, &entry, request, ret, err);
	boot_entry_clear(&entry);
	return rc;
}

static int search_partitions(const struct boot_image *disk, bool with_journal, const struct boot_request *request,
			     struct boot_result *ret, struct err *err)
{
	_cleanup_free_ char *kernel = boot_option_value(request->options, "--kernel", request->kernel),
			    *offset = boot_option_value(request->options, "--offset", "");
	struct boot_layout layout = {.offsets = {strtoull(offset, NULL, 10)}, .n = 1};
	bool has_file_system = false, found = request->only_fstab;
	int rc = *offset ? 0 : boot_image_read_layout(disk, &layout, err);

	for (size_t i = 0; rc == 0 && i < layout.n && (!found || request->only_check); i++) {
		struct guest_fs *fs = guest_fs_open(disk, layout.offsets[i]);

		has_file_system |= !!fs;
		if (fs && with_journal)
			guest_fs_replay_journal(fs);
		if (fs && !found) {
			rc = search_file_system(fs, kernel, request, ret, err);
			found = rc != -ENOENT;
			rc = found ? rc : 0;
		}
		if (fs && rc == 0 && request->only_check)
			rc = guest_drivers_check_fstab(fs, err);
		guest_fs_close(fs);
	}
	if (rc == 0 && !found && !*kernel) {
		rc = boot_image_check_boot_sector(disk, false, &found, err);
		/* Xen has never run that sector, and an initrd that dracut has made there lacks virtio. */
		if (rc == 0 && found && request->only_check)
			return err_set(err, ENOEXEC,
				       "it has no menu on ext2, ext3 or ext4, so it depends on an untried boot sector, "
				       "and on virtio in its initrd");
	}
	if (rc < 0 || found)
		return rc;
	if (has_file_system && *kernel)
		return err_set(err, ENOEXEC,
			       "it has no file %.200s: with a bootloader, 'kernel' is a path in the guest", kernel);
	return err_set(err, ENOEXEC,
		       "no kernel found: it has no boot sector, and no %s; the disk with /boot must be the first one",
		       has_file_system ? "grub.cfg, menu.lst, extlinux.conf or loader/entries"
				       : "ext2, ext3 or ext4 file system");
}

/* After a crash only the journal may have a new kernel, and a guest that does not boot never replays it. It can be as
 * large as 1 GiB, so a failover reads it only if it has to. That of a running guest changes while it is read. */
int boot_search_disk(const struct boot_image *disk, const struct boot_request *request, struct boot_result *ret,
		     struct err *err)
{
	int rc = search_partitions(disk, false, request, ret, err);

	if (rc != -ENOEXEC || request->only_check)
		return rc;
	ret->kernel.len = ret->initrd.len = ret->cmdline.len = 0;
	return search_partitions(disk, true, request, ret, err);
}
