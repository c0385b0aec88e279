/* The settings of QEMU's migration stream and the rule for aborting it, which migrations, saves, snapshots and restores
 * share. Pure. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#define QEMU_MIGRATION_UNLIMITED_BYTES_PER_S (UINT64_C(1) << 40) /* QEMU's own default is 128 MiB/s */

/* All migration capabilities that Gantry uses, besides `events`, which is always on. */
enum qemu_capability {
	QEMU_CAP_LATE_BLOCK_ACTIVATE = 1 << 0,	   /* the destination opens its disks for writing at `cont` */
	QEMU_CAP_RETURN_PATH = 1 << 1,		   /* `completed` means that the destination has everything */
	QEMU_CAP_PAUSE_BEFORE_SWITCHOVER = 1 << 2, /* the source waits, paused, while it still has its disks */
	QEMU_CAP_POSTCOPY_RAM = 1 << 3,
	QEMU_CAP_MULTIFD = 1 << 4,
	QEMU_CAP_AUTO_CONVERGE = 1 << 5,
	QEMU_CAP_DIRTY_BITMAPS = 1 << 6, /* for the next backup; a destination accepts them without the capability */
	QEMU_CAP_IGNORE_SHARED = 1 << 7, /* the stream leaves out shared memory */
};

/* Returns the arguments of migrate-set-capabilities that switch on the capabilities in the mask, and all others off.
 * QEMU keeps them from one stream to the next, so send this before every stream. Owner: caller. */
json_t *qemu_migration_capabilities(unsigned mask);

/* Returns the arguments of migrate-continue, which QEMU refuses unless its migration has this status. Owner: caller. */
json_t *qemu_migration_continue_args(const char *status);

/* See docs/internals/decisions/migration-abort.md. */
enum qemu_abort_step {
	QEMU_ABORT_DONE,     /* the migration has ended */
	QEMU_ABORT_CANCEL,   /* migrate_cancel */
	QEMU_ABORT_CONTINUE, /* migrate-continue: QEMU's migration thread may be waiting for it */
	QEMU_ABORT_CUT,	     /* make the stream fail: QEMU is releasing its disks, and then reactivates them */
};

/* Returns the next step in aborting an outgoing stream. status: from query-migrate; NULL if the reply has none.
 * continued: migrate-continue was sent for this stream. The states of post-copy are the caller's concern. */
enum qemu_abort_step qemu_migration_abort_step(const char *status, bool continued);
