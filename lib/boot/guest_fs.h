/* Reads files of ext2, ext3 and ext4. Only for use in the sandbox. Paths may begin with a device of GRUB, which is
 * ignored, and with /boot even if the file system is mounted there. */
#pragma once

#include "lib/base/buf.h"
#include "lib/boot/boot_image.h"

struct guest_fs;

struct guest_file {
	struct guest_fs *fs;
	uint32_t inode;
	uint64_t size;
};

/* Returns the file system at this offset in bytes, or NULL. Owner: caller. */
struct guest_fs *guest_fs_open(const struct boot_image *disk, uint64_t offset);
/* Lets later reads see what the journal has committed. Nothing is written. At most once. */
void guest_fs_replay_journal(struct guest_fs *fs);
void guest_fs_close(struct guest_fs *fs);
/* Finds a regular file, through symbolic links. Returns false if there is none. */
bool guest_fs_find(struct guest_fs *fs, const char *path, struct guest_file *ret);
/* The function of a `struct boot_image` for a guest_file. -ENOEXEC: the file system is damaged. */
int guest_fs_read(void *file, void *buffer, size_t len, uint64_t offset, struct err *err);
/* Appends the whole file. Fails like guest_fs_read(). */
int guest_fs_append(struct guest_file *file, struct buf *ret, struct err *err);
/* The functions of a `struct boot_files` for a guest_fs. */
char *guest_fs_read_text(void *fs, const char *path);
char *guest_fs_list(void *fs, const char *directory);
