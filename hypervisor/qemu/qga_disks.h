/* Reads from a guest agent's list of file systems (guest-get-fsinfo) whether one disk is mounted. Pure. The guest may
 * be broken or hostile: invalid answers are ignored, and texts for people are limited in length and have no control
 * characters. The protocol: QEMU, qga/qapi-schema.json, GuestFilesystemInfo. Disks are identified by their serial,
 * which is the vdev. */
#pragma once

#include <stddef.h>

enum qga_disk {
	QGA_DISK_PENDING, /* the line is not the answer */
	QGA_DISK_UNKNOWN, /* the agent does not support or allow it */
	QGA_DISK_FREE,	  /* none of its file systems is on the disk */
	QGA_DISK_MOUNTED,
};
/* Parses the guest agent's list of file systems. line: without its end. *ret_where: for QGA_DISK_MOUNTED the mount
 * points, "/srv, /var/lib"; owner: caller. */
enum qga_disk qga_disk_parse_mounts(const char *line, size_t len, const char *serial, char **ret_where);
#define QGA_DISK_QUERY "{\"execute\":\"guest-get-fsinfo\"}\n"
