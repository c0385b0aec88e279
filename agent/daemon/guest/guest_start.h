/* The steps around the moment in which a guest starts, or resumes, in a new QEMU. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Before the guest runs: passwords, which QEMU does not migrate; consoles, I/O limits and balloon, except for a
 * destination QEMU, whose guest waits. */
void guest_start_prepare(struct domain *d);
/* Takes a command for each disk, so a destination QEMU gets them before its guest is paused. */
void guest_start_set_io_limits(struct domain *d);
/* Announces a migrated or restored guest on the network, and queries its VNC server. Call it after the guest has
 * started to run, or is paused as requested. */
void guest_start_on_running(struct domain *d);
/* Finds the address of its display, for the reports. */
void guest_start_query_vnc_address(struct domain *d);
