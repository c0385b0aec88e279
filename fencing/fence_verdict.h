/* What the status queries of all fence devices of a host amount to. Pure. A zeroed struct has no failures. */
#pragma once

#include "lib/cluster/condition.h"
#include "proto/command.pb-c.h"

struct fence_verdict {
	uint32_t failed; /* a bit for each position in Host.fence */
	char failure[CONDITION_MESSAGE_CHARS + 1];
};

/* Returns why the answer "on" or "off" of a device shows that it is not this host's, or NULL. */
const char *fence_status_contradiction(const Gantry__Host *h, const Gantry__FenceDevice *d, const char *status);
void fence_verdict_add_failure(struct fence_verdict *v, size_t position, const char *why);
/* Returns the command that records it, which refers to v and h. */
Gantry__CmdFenceReport fence_verdict_to_report(struct fence_verdict *v, const Gantry__ClusterModel *m,
					       const Gantry__Host *h);
/* Returns a number that changes with the host's devices. */
uint64_t fence_devices_hash(const Gantry__Host *h);
/* Returns whether the model has a failure of the host's devices. */
bool fence_has_recorded_failure(const Gantry__Host *h);
