/* What one QEMU may use beyond what all may. A set of grants is a JSON object with the keys "KIND NAME". The value of a
 * new grant is an object with the optional members below; profile_resolve_grants() replaces it by the text of its
 * rules. No function blocks or fails. */
#pragma once

#include <jansson.h>

#define GRANT_READ "read"	/* a file or block device */
#define GRANT_WRITE "write"	/* the same, or a Unix socket */
#define GRANT_UNNAMED "unnamed" /* the files of a directory that were created with O_TMPFILE */
#define GRANT_PROGRAM "program"
#define GRANT_NETWORK "network" /* has no name */
#define GRANT_NFS "nfs"		/* has no name */
#define GRANT_CEPH "ceph"	/* the configuration file of a pool */
#define GRANT_VFIO "vfio"	/* a device in sysfs */
#define GRANT_USB "usb"		/* the number of a bus */
#define GRANT_LIBUSB "libusb"	/* has no name */

#define GRANT_BACKING "backing" /* of a file: an array with the paths of its backing files */
#define GRANT_PROBE "probe"	/* of a file: true if only its qcow2 header names them */

void grants_add(json_t *grants, const char *kind, const char *name);
/* Adds what QEMU needs for a disk. uri: as in struct qemu_args_disk; NULL: nothing. */
void grants_add_uri(json_t *grants, const char *uri, bool writes);
/* Adds what QEMU needs for a QMP command. args may be NULL. fd: is passed with it; -1: none. */
void grants_add_command(json_t *grants, const char *command, const json_t *args, int fd);
/* Sets a member of the new grants of this file, if there are any. Takes the value over. */
void grants_annotate_file(json_t *grants, const char *path, const char *member, json_t *value);
/* Returns the name in a key, borrowed; NULL: the key is of another kind. */
const char *grant_name(const char *key, const char *kind);
/* Returns those of `granted` that are needed, and those that last as long as QEMU: its program and libusb. NULL: all
 * are kept; or some that are needed were never granted, so that QEMU must know a disk by another name than `needed`
 * does. Owner: caller. */
json_t *grants_keep_needed(json_t *granted, json_t *needed);
