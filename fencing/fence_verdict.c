#include "fencing/fence_verdict.h"

#include <stdio.h>
#include <string.h>

#include "fencing/fence_agent.h"
#include "lib/base/buf.h"
#include "lib/base/fnv.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

static_assert(LIMIT_FENCE_DEVICES <= 32, "fence_verdict.failed has a bit for each device");

const char *fence_status_contradiction(const Gantry__Host *h, const Gantry__FenceDevice *d, const char *status)
{
	/* A missing key on the disks has a condition of its own. */
	if (strcmp(status, "off") != 0 || h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE || !h->agent_connected ||
	    h->mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP || strcmp(d->agent, FENCE_DISKS) == 0)
		return NULL;
	return "a fence device reports the host as off although it runs: check its address or plug";
}

void fence_verdict_add_failure(struct fence_verdict *v, size_t position, const char *why)
{
	size_t len = strlen(v->failure);

	v->failed |= UINT32_C(1) << position;
	snprintf(v->failure + len, sizeof(v->failure) - len, "%s%s", len ? "; " : "", why);
}

static bool can_level_fence(const struct fence_verdict *v, const Gantry__Host *h, uint32_t level, bool watchdog_counts)
{
	for (size_t i = 0; i < h->n_fence; i++)
		if (h->fence[i]->level == level &&
		    (strcmp(h->fence[i]->agent, FENCE_WATCHDOG) == 0 ? !watchdog_counts : v->failed >> i & 1))
			return false;
	return true;
}

Gantry__CmdFenceReport fence_verdict_to_report(struct fence_verdict *v, const Gantry__ClusterModel *m,
					       const Gantry__Host *h)
{
	/* A watchdog cannot break the tie of two voters. */
	bool watchdog_counts = *h->watchdog && (h->worker || m->n_voters != 2);
	Gantry__CmdFenceReport report = GANTRY__CMD_FENCE_REPORT__INIT;

	report.host = h->name;
	report.failure = v->failure;
	report.unavailable = v->failed != 0;
	for (size_t i = 0; i < h->n_fence; i++)
		report.unavailable &= !can_level_fence(v, h, h->fence[i]->level, watchdog_counts);
	return report;
}

uint64_t fence_devices_hash(const Gantry__Host *h)
{
	Gantry__CmdFenceSet devices = GANTRY__CMD_FENCE_SET__INIT;
	struct buf packed = {0};
	uint64_t hash;

	devices.devices = h->fence;
	devices.n_devices = h->n_fence;
	pb_pack(&devices, &packed);
	hash = fnv_add_bytes(FNV_BASIS, packed.data, packed.len);
	if (packed.len)
		explicit_bzero(packed.data, packed.len);
	buf_free(&packed);
	return hash;
}

bool fence_has_recorded_failure(const Gantry__Host *h)
{
	return condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_DEVICE_FAILING)) ||
	       condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_UNAVAILABLE));
}
