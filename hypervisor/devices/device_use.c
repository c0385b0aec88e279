/* Finds the devices that the host itself needs. Whoever got one of them would stop the host, or read and write its
 * disks and its network. sysfs has each disk and interface below all devices that lead to it, so a controller is in use
 * if anything behind it is. */
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include "hypervisor/devices/devices_internal.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"

#define MOUNTS_BYTES (16u << 20)

static char *sysfs_real_path(const struct device_tree *t, const char *directory, const char *name)
{
	_cleanup_free_ char *link = sysfs__path(t, "%s/%s", directory, name);

	return realpath(link, NULL);
}

static void mark_device_used_by_host(const struct device_tree *t, struct host_uses *uses, const char *directory,
				     const char *name, const char *what, const char *called)
{
	_cleanup_free_ char *path = sysfs_real_path(t, directory, name), *why = str_printf("%s %s", what, called);

	if (!path)
		return;
	pb_string_append(&uses->paths.v, &uses->paths.n, path);
	pb_string_append(&uses->whys.v, &uses->whys.n, why);
}

static void find_nics_used_by_host(const struct device_tree *t, struct host_uses *uses)
{
	_cleanup_names_ struct names all = sysfs__list(t, "/sys/class/net");

	for (size_t i = 0; i < all.n; i++)
		if (sysfs__exists(t, "/sys/class/net/%s/device", all.v[i]) &&
		    (strtoul(sysfs__read(t, "/sys/class/net/%s/flags", all.v[i]).text, NULL, 16) & IFF_UP ||
		     sysfs__exists(t, "/sys/class/net/%s/master", all.v[i])))
			mark_device_used_by_host(t, uses, "/sys/class/net", all.v[i], "the host uses its interface",
						 all.v[i]);
}

/* The usual file systems list their disks, also those that are mounted where the agent does not see it. */
static bool disk_has_mounted_fs(const struct device_tree *t, const char *name)
{
	_cleanup_names_ struct names btrfs = sysfs__list(t, "/sys/fs/btrfs");

	for (size_t i = 0; i < btrfs.n; i++)
		if (sysfs__exists(t, "/sys/fs/btrfs/%s/devices/%s", btrfs.v[i], name))
			return true;
	return sysfs__exists(t, "/sys/fs/ext4/%s", name) || sysfs__exists(t, "/sys/fs/xfs/%s", name);
}

/* mounts: /proc/self/mountinfo and /proc/swaps. */
static bool is_disk_used_by_host(const struct device_tree *t, const char *name, const char *mounts, bool exclusive)
{
	_cleanup_names_ struct names holders = sysfs__list(t, "/sys/class/block/%s/holders", name);
	_cleanup_free_ char *number = str_printf(" %s /", sysfs__read(t, "/sys/class/block/%s/dev", name).text);
	_cleanup_free_ char *source = str_printf("/dev/%s ", name), *node = sysfs__path(t, "/dev/%s", name);
	_cleanup_close_ int fd = -1;

	if (holders.n || (number[1] != ' ' && strstr(mounts, number)) || strstr(mounts, source) ||
	    disk_has_mounted_fs(t, name))
		return true;
	if (!exclusive)
		return false;
	fd = open(node, O_RDONLY | O_EXCL | O_NONBLOCK | O_CLOEXEC);
	return fd < 0 && errno == EBUSY;
}

/* An NVMe disk that may have several paths is below no controller: nvme0n1 is reached through nvme0c3n1. */
static void mark_nvme_paths_used_by_host(const struct device_tree *t, struct host_uses *uses, const struct names *all,
					 const char *name)
{
	unsigned subsystem, disk, other_subsystem, other_disk;

	for (size_t i = 0; sscanf(name, "nvme%un%u", &subsystem, &disk) == 2 && i < all->n; i++)
		if (sscanf(all->v[i], "nvme%uc%*un%u", &other_subsystem, &other_disk) == 2 &&
		    other_subsystem == subsystem && other_disk == disk)
			mark_device_used_by_host(t, uses, "/sys/class/block", all->v[i], "the host uses its disk",
						 name);
}

static void find_disks_used_by_host(const struct device_tree *t, struct host_uses *uses, bool exclusive)
{
	_cleanup_names_ struct names all = sysfs__list(t, "/sys/class/block");
	_cleanup_free_ char *mountinfo = sysfs__path(t, "/proc/self/mountinfo"), *swaps = sysfs__path(t, "/proc/swaps");
	struct buf mounts = {0};

	atomic_file_read(mountinfo, MOUNTS_BYTES, &mounts, NULL);
	atomic_file_read(swaps, MOUNTS_BYTES, &mounts, NULL);
	for (size_t i = 0; i < all.n; i++) {
		_cleanup_free_ char *path = sysfs_real_path(t, "/sys/class/block", all.v[i]);

		/* Logical volumes and the like hold the disks below them; iSCSI disks are behind an interface. */
		if (!path || strstr(path, "/devices/virtual/block/") || strstr(path, "/devices/platform/host") ||
		    !is_disk_used_by_host(t, all.v[i], buf_str(&mounts), exclusive))
			continue;
		mark_device_used_by_host(t, uses, "/sys/class/block", all.v[i], "the host uses its disk", all.v[i]);
		mark_nvme_paths_used_by_host(t, uses, &all, all.v[i]);
	}
	buf_free(&mounts);
}

struct host_uses host_uses__find_busy_devices(const struct device_tree *t, bool exclusive)
{
	_cleanup_names_ struct names watchdogs = sysfs__list(t, "/sys/class/watchdog");
	_cleanup_names_ struct names taken = sysfs__list(t, PATH_DEVICES);
	struct host_uses uses = {0};

	find_nics_used_by_host(t, &uses);
	find_disks_used_by_host(t, &uses, exclusive);
	for (size_t i = 0; i < watchdogs.n; i++)
		mark_device_used_by_host(t, &uses, "/sys/class/watchdog", watchdogs.v[i], "it is the host's",
					 watchdogs.v[i]);
	/* The controller of a USB device that a domain has. */
	for (size_t i = 0; i < taken.n; i++)
		mark_device_used_by_host(t, &uses, USB_DEVICES, taken.v[i], "a domain has its USB device", taken.v[i]);
	return uses;
}

const char *host_uses__device_busy_reason(const struct device_tree *t, const struct host_uses *uses, const char *bus,
					  const char *address)
{
	_cleanup_free_ char *path = sysfs_real_path(t, bus, address);

	for (size_t i = 0; path && i < uses->paths.n; i++)
		if (!strncmp(uses->paths.v[i], path, strlen(path)) && uses->paths.v[i][strlen(path)] == '/')
			return uses->whys.v[i];
	return NULL;
}

void host_uses__free_busy_devices(struct host_uses *uses)
{
	name_list_free(&uses->paths);
	name_list_free(&uses->whys);
}
