/* Carries a machine's UEFI variables and TPM over. They are copied into the firmware store of its domain
 * (lib/cluster/firmware_store.h), which the source writes into the pool of the first disk. The source's own are only
 * read.
 */
#pragma once

#include "clusterctl/import/takeover/source.h"

/* Reads what machine_set_firmware_location() has noted, for a machine whose disks are planned. What cannot be carried
 * becomes a loss. Only errors of the connection (-ENOTCONN, -EINTR) are errors. */
int firmware_import_plan(struct source *s, struct machine *m);
/* Returns whether the plan carries anything. */
bool firmware_import_is_needed(const struct machine *m);
/* Reads them again, and replaces the store of the domain with this UUID, which must not have its disks yet. -ENOENT:
 * OVMF or a file at the source is missing; -ENOTSUP, -EBADMSG, -EFBIG: the variables or the TPM's state cannot be
 * converted. Also fails like source_ssh_command(). */
int firmware_import_run(struct source *s, const struct machine *m, const char *uuid);
/* Deletes that store if it exists. The cluster does not, because the domain loses its disks before it is undefined.
 * Fails like source_ssh_command(). */
int firmware_import_delete_state(struct source *s, const struct machine *m, const char *uuid);
