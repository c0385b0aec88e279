/* Returns a source QEMU from a migration that was aborted, in whatever state it is: in precopy, paused at
 * pre-switchover, waiting for the destination, with QMP blocked by a stalled stream, or completed (postmigrate). Call
 * it only after ABORT is decided, because it resumes the guest. The steps: qemu_migration_abort_step(). If QMP does not
 * answer: yank on the out-of-band session; if there is none (it was not negotiated before the block, as after a restart
 * of the agent), the stream's socket is taken from QEMU by pidfd_getfd and shut down. Then the jobs that copy disks
 * end. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "hypervisor/qemu/qemu_process.h"

/* Followed by a channel's number: QEMU's copy of the agent's end of that channel. */
#define ENGINE_FD_KEEP "gantry-migration-keep"
/* Followed by a disk's name: the job that copies it to the destination, and the node to which the job writes. */
#define ENGINE_DISK_JOB "away-"

struct rescue;
typedef void (*rescue_cb)(void *data, int rc, const struct err *err);

/* What the agent knows about the migration. */
struct rollback_facts {
	bool keep_paused; /* the guest was paused before the migration began and stays so */
	bool continued;	  /* migrate-continue was sent */
	bool post_copy;	  /* it is known to have begun; QMP does not block then, and the stream is left alone */
};

/* qemu must live until cb, or source_recovery_cancel_rollback(). cb: called once, from the loop; -ETIMEDOUT if QEMU
 * has replied for 30 s without resuming, or was silent for LIMIT_ROLLBACK_SILENT_MS; -ESRCH if QEMU has died. */
struct rescue *source_recovery_roll_back_migration(uv_loop_t *loop, struct qemu_process *qemu,
						   struct rollback_facts facts, rescue_cb cb, void *data);
/* No callback comes after this. NULL is allowed. */
void source_recovery_cancel_rollback(struct rescue *r);
