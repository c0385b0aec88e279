/* The keys of this host on the disks that fence hosts (fencing/fence_pool, docs/admin/fencing.md): the cluster names
 * the pools in its goals, and a disk without a host's key refuses that host's writes.
 *
 * A missing key was removed, or the disk has forgotten it. It is registered again only while the cluster keeps this
 * host as a member, and has done so all the time since the key was missed, for longer than a host that is cut off needs
 * to notice. And only when no QEMU is left here that belongs to another host by now: it could write again.
 *
 * A reservation must not outlast the last fence device that uses the disk, because nobody would register any more. So
 * each host clears the disk of every other iSCSI pool, once after its agent starts and after each such change, and
 * repeats this until it succeeds. A host that has just returned may have stale goals, so it first waits as long as for
 * a registration. If it needs a key, it registers one by the rule above. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Reconciles the reservation keys of the fencing disks with the goals. Called once per pass. */
void fence_keys_update_scsi_reservations(struct agent *a);
/* Marks the pool as unusable while its disk refuses this host's writes. The pool's own probe only reads. */
void fence_keys_amend_pool_report(const struct agent *a, Gantry__PoolReport *report);
/* Returns whether a disk has shown that the others have fenced this host since it lost the quorum. */
bool fence_keys_is_host_fenced(const struct agent *a);
