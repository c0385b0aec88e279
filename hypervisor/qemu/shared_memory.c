#include "hypervisor/qemu/shared_memory.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "hypervisor/qemu/qemu_args.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define SHARED_MEMORY_FILE "gantry-ram" /* also in agent/apparmor/profile_text.c */

/* A memfd gets transparent huge pages only by a setting of the whole host, which is off by default. A tmpfs has an
 * option of its own; this one is attached nowhere. */
static int create_in_private_tmpfs(uint64_t bytes)
{
	_cleanup_free_ char *size = str_printf("%" PRIu64, bytes + QEMU_MEMORY_ALIGNMENT);
	_cleanup_close_ int context = fsopen("tmpfs", FSOPEN_CLOEXEC), root = -1;
	int fd;

	if (context < 0 || fsconfig(context, FSCONFIG_SET_STRING, "size", size, 0) < 0)
		return -errno;
	(void)fsconfig(context, FSCONFIG_SET_STRING, "huge", "advise", 0); /* the kernel may lack them */
	if (fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) < 0 ||
	    (root = fsmount(context, FSMOUNT_CLOEXEC, MOUNT_ATTR_NOEXEC | MOUNT_ATTR_NOSUID)) < 0)
		return -errno;
	fd = openat(root, SHARED_MEMORY_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	return fd < 0 ? -errno : fd;
}

static int create_in_huge_pages(uint64_t page_bytes)
{
	unsigned page_size = (unsigned)__builtin_ctzll(page_bytes) << MAP_HUGE_SHIFT;
	int fd = memfd_create(SHARED_MEMORY_FILE, MFD_CLOEXEC | MFD_HUGETLB | page_size);

	return fd < 0 ? -errno : fd;
}

int shared_memory_create(uint64_t bytes, uint64_t huge_page_bytes, struct shared_memory_id *ret, struct err *err)
{
	_cleanup_close_ int fd =
		huge_page_bytes ? create_in_huge_pages(huge_page_bytes) : create_in_private_tmpfs(bytes);
	struct stat st;

	if (fd < 0 || ftruncate(fd, (off_t)bytes) < 0 || fstat(fd, &st) < 0) {
		int error = fd < 0 ? -fd : errno;

		return err_set(err, error, "its shared memory cannot be created: %s", strerror(error));
	}
	*ret = (struct shared_memory_id){st.st_dev, st.st_ino};
	return TAKE_FD(fd);
}

/* QEMU is not trusted with the descriptor: nothing here opens the file, or waits for a server. */
int shared_memory_open(pid_t qemu, struct shared_memory_id id, struct err *err)
{
	_cleanup_free_ char *path = str_printf("/proc/%d/fd/%d", (int)qemu, QEMU_MEMORY_FD);
	_cleanup_close_ int fd = open(path, O_PATH | O_CLOEXEC);
	struct statx st;

	if (fd < 0 || statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
		return err_set(err, errno, "its shared memory at %s: %s", path, strerror(errno));
	if (makedev(st.stx_dev_major, st.stx_dev_minor) != id.device || st.stx_ino != id.inode)
		return err_set(err, ESTALE, "%s is not the memory with which its QEMU was started", path);
	return TAKE_FD(fd);
}
