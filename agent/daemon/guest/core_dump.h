/* A guest's memory as an ELF core, for gdb, crash and the like. QEMU writes it to a file descriptor, and the guest is
 * paused meanwhile. One at a time for each domain. The directory (host.yaml: core_directory) holds core_limit_mib at
 * most, and leaves a twentieth of its disk free: a core that does not fit is not written, so that older ones are kept.
 */
#pragma once

#include "agent/daemon/domain/domain.h"

/* rc: 0, or why the core is incomplete: its file has to be removed. Not called from within core_dump_write(). */
typedef void (*core_file_cb)(void *data, int rc, const struct err *err);

/* Creates a file. ret_path: the path of a file that is kept (owner: caller); NULL: the file has no name and disappears
 * when it is closed. -EFBIG: the guest's memory exceeds the limit for core files; -ENOSPC: the core would not fit;
 * otherwise the errno of mkdir(2) or open(2). */
int core_dump_create_file(const struct domain *d, int *ret_fd, char **ret_path, struct err *err);
/* Writes the core. fd may be closed as soon as this returns. The domain is `pending` until cb. -EBUSY: a core is being
 * written already; -ENOTCONN: QEMU has no QMP session. Also fails like qmp_send_fd(). */
int core_dump_write(struct domain *d, int fd, core_file_cb cb, void *data, struct err *err);
bool core_dump_is_in_progress(const struct domain *d);
/* QEMU has ended, or its connection is lost. */
void core_dump_on_qemu_lost(struct domain *d, const char *why);
