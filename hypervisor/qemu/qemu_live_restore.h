/* Disks that QEMU fills from a backup while the guest runs (live restores). Such a disk begins as an empty qcow2 image.
 * What it lacks is read from an NBD server, and a job of QEMU copies all of it. If the server ends, both the job and
 * the guest's requests wait for the next one. */
#pragma once

#include <jansson.h>

#include "proto/domain.pb-c.h"

/* Where the server has to listen; run_dir: as in struct qemu_args_host. Owner: caller. */
char *qemu_live_restore_socket_path(const char *run_dir, const Gantry__Disk *disk);

/* Arguments of QMP commands. block-stream: never for a disk that is complete, because QEMU 7.2 crashes soon after it.
 */
json_t *qemu_live_restore_stream_args(const Gantry__Disk *disk);
/* blockdev-reopen: writes all of the complete disk to its storage, or fails. */
json_t *qemu_live_restore_flush_args(const Gantry__Disk *disk);
