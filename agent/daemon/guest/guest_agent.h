/* The QEMU guest agent in a domain, over its virtio-serial port (agent.sock in the run directory). It is asked
 * regularly whether it is alive and for the guest's IP addresses, and on occasion whether the guest uses a disk, to
 * freeze its file systems, or to set its clock (agent/core/guest_clock.h); nothing else. Owned by the domain from the
 * first guest_agent_reconcile() to the end of its QEMU. Its output is limited in size (qga_parser.h) and in rate:
 * between two questions no more is read than their answers may have. */
#pragma once

#include "agent/core/guest_watch.h"
#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qga_disks.h"

/* Returns the record of whether the agent answers. */
struct guest_watch *guest_agent_liveness(const struct domain *d);
/* Called once per pass while the domain's guest is here: connects (again), asks. */
void guest_agent_reconcile(struct domain *d, uint32_t hung_s);
/* Called after a lost QMP session is back: events were missed. */
void guest_agent_query_port_open(struct domain *d);
/* Asks which file systems are on the disk with this serial. False: no agent answers. */
bool guest_agent_query_disk_in_use(struct domain *d, const char *serial);
/* Returns the answer to the last question; QGA_DISK_UNKNOWN: none yet. *ret_where: the mount points, until the next
 * question. */
enum qga_disk guest_agent_disk_in_use_result(const struct domain *d, const char **ret_where);
/* Asks the guest to write its caches and freeze its file systems, so that its disks are consistent for the moment of a
 * backup. Nobody can leave them frozen: they are thawed until the guest says that they are, and if this agent dies by
 * guest_thaw.h. */
enum guest_freeze {
	GUEST_FREEZE_NONE, /* no agent answers, or it refuses */
	GUEST_FREEZE_REQUESTED,
	GUEST_FREEZE_DONE,
};
void guest_agent_freeze(struct domain *d);
enum guest_freeze guest_agent_freeze_state(const struct domain *d);
/* Does nothing if they were not frozen. */
void guest_agent_thaw(struct domain *d);
