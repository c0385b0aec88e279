/* The drain of this very host while it shuts down (gantry-domains.service). systemd ends the remaining QEMUs when the
 * command has ended or has taken too long. So the command extends its time while there is progress, and has the agent
 * shut the guests down if the cluster cannot drain the host. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Times are of clock_monotonic_ms(). */
struct host_shutdown {
	uint64_t quorate_ms;  /* when the cluster last had a quorum */
	uint64_t progress_ms; /* when `state` last changed */
	uint64_t state;	      /* a hash of all that changes while drains make progress */
	bool given_up;
};

struct host_shutdown host_shutdown_begin(void);
/* Notes the cluster's state (NULL: clusterd does not answer). Returns false, from then
 * on, if the cluster has had no quorum or has made no progress for too long. */
bool host_shutdown_waits_for_cluster(struct host_shutdown *s, struct invocation *inv, const Gantry__CtlModel *m);
/* Has the agent shut all guests down, and waits for that. shutdown_s: as in HostDrain. -EINTR; -ETIMEDOUT: a QEMU does
 * not exit; -ENOTCONN: the agent does not answer. */
int host_shutdown_by_agent(struct invocation *inv, uint32_t shutdown_s);
