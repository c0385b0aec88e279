/* corosync.conf on the disk. Corosync does not start with a file that it rejects, so it checks each one before that
 * replaces the old one. All functions block. */
#pragma once

#include <stddef.h>

#include "lib/base/corosync_conf.h"
#include "lib/base/err.h"

/* Reads the nodes of a file. Fails like atomic_file_read(). */
int corosync_file_read_nodes(const char *path, struct corosync_nodes *ret, struct err *err);
/* Lets corosync check a file for this host, together with the key that it names. -EINVAL: corosync rejects it. Also
 * fails like command_run_blocking(). */
int corosync_file_check(const char *path, struct err *err);
/* Creates or replaces the file durably, if corosync accepts the text. Fails like corosync_file_check() or
 * atomic_file_write(). */
int corosync_file_install(const char *path, const void *text, size_t len, struct err *err);
