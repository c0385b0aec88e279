/* Keeps the agent's knowledge of this host's QEMU current: version, accelerator, facts and missing components.
 *
 * A probe is valid for one boot, and only while QEMU's program, its modules and /dev/kvm stay the same. The result is
 * kept in PATH_RUN, so a restarted agent can start domains at once. No failure is final: a probe that has failed, or
 * has fallen back to emulation, is repeated with a backoff. Both are conditions of the host. */
#pragma once

#include "agent/daemon/domain/domain.h"

enum host_probe_state {
	HOST_PROBE_PENDING, /* there is no result for the installed QEMU yet */
	HOST_PROBE_VALID,   /* host.accel describes it */
	HOST_PROBE_FAILED,  /* host.accel_error says why; the probe is still repeated */
};

/* Called in each pass: looks for changes once a second, and starts a probe that is due. */
void host_probe_update(struct host *h);
/* Looks for changes now, and returns the state. Schedules a pass when that changes. */
enum host_probe_state host_probe_refresh(struct host *h);
/* Returns the state as of the last check. */
enum host_probe_state host_probe_get_state(const struct host *h);
/* Returns the facts of a valid probe, or NULL. Borrowed. ret_serial: differs for each probe. */
const Gantry__HostFacts *host_probe_get_facts(const struct host *h, uint64_t *ret_serial);
/* Sets the fields of a report's host that come from the probe, except the facts. */
void host_probe_report(const struct host *h, Gantry__Host *ret);
