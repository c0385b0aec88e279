/* Guests that QEMU has paused because of a disk error (werror=stop): the error is reported, and the guest resumed when
 * its storage works again. During such an attempt the domain is still reported as paused; it counts as running after
 * IO_STEADY_MS. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Returns the error with which the guest is paused, or was until a moment ago; NULL: none. Borrowed. */
const char *domain_io_error_message(const struct domain *d);
/* Finds the disk in d->spec for a block node of QEMU (hypervisor/qemu/qemu_args.c); -1: none. */
int domain_io_find_disk_by_block_node(const struct domain *d, const char *node);
/* Describes why a guest waits for capacity on this disk, and what to do. Owner: caller. */
char *domain_io_disk_full_message(const Gantry__Disk *disk, bool can_grow);
/* QEMU's status shows an error without an event. */
void domain_io_record_missed_error(struct domain *d);
/* Whether a paused guest may be resumed now: without an error always; after one only while the pool works, at once when
 * it recovers, and every IO_AGAIN_MS (a full disk counts as working). */
bool domain_io_error_allows_resume(struct domain *d);
/* The guest waits for capacity on its disk, which is being made: `text` says so. It is not resumed before
 * domain_io_allow_resume_now(), which resumes it at once. */
void domain_io_wait_for_space(struct domain *d, const char *text);
void domain_io_allow_resume_now(struct domain *d);
/* QEMU was told to resume the guest. */
void domain_io_on_guest_resumed(struct domain *d);
