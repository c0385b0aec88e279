/* Confirms that a host is off. With a fence agent of Debian's fence-agents (or any with its interface): key=value lines
 * on stdin, exit status. It switches the host off, then asks for the status until it is off (exit 2); a host that is
 * off already counts. Or by time: a host's watchdog resets it when it gets no keepalives (a device "watchdog", which
 * runs no program). There is exactly one callback. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "lib/cluster/host/fence_limits.h"
#include "proto/model.pb-c.h"

/* Time-out of a device: for each run of its agent, and for the time after `off` in which the status is requested
 * again. It exceeds the agents' own time-outs, and the six requests of fence_redfish's `off` at 20 s each. */
#define FENCE_TIMEOUT_DEFAULT_S 180
/* How long a level has for `off` before the next one begins beside it; longer if it is known to answer. */
#define FENCE_NEXT_LEVEL_MS 10000
#define FENCE_RESPONSIVE_LEVEL_MS 60000
/* The device that stands for the host's own watchdog: it agrees DEADLINE_WATCHDOG_FENCE_MS after it has begun. Alone in
 * its level, it begins with the run. */
#define FENCE_WATCHDOG "watchdog"
/* The device that is the disks of the host's pools: they refuse its writes. */
#define FENCE_DISKS "fence_pool"

/* Borrowed during the call only. host: its name, used as plug/port unless the device's params set one. watchdog: what
 * the host's agent has last reported about it (Host.watchdog); without one a device "watchdog" fails. */
struct fence_target {
	const char *host, *watchdog;
	Gantry__FenceDevice *const *devices;
	size_t n_devices;
	/* For `off`: the first level that has just answered a query, counted from 1; 0: none. It begins at once. */
	uint32_t responsive_level;
	bool prefers_devices; /* for `off`: a watchdog confirms only when all other levels have failed */
	/* For fence_verify_host_is_off(): a device has failed its test, and may report "off" for a host that is on. So
	 * the levels before the one that does get FENCE_RESPONSIVE_LEVEL_MS to contradict it. */
	bool doubts_off;
	/* For fence_verify_host_is_off(), or NULL: this level reports the host as on. It may cancel the run. */
	void (*on_reply)(void *data, uint32_t level);
};

struct fence_run;
/* rc 0: the host is confirmed off, `confirmation` says how ("fence_ipmilan fenced it in 1.9 s");
 * confirmed_by: FENCE_METHOD_TIME if one of the devices that had to agree was a watchdog, so the confirmation holds
 * only for a host whose self-fence was on. Otherwise err says what failed. */
typedef void (*fence_cb)(void *data, int rc, Gantry__FenceMethod confirmed_by, const char *confirmation,
			 const struct err *err);
/* Tries the devices by level: all of a level must agree. The next level begins after a failure, or when one takes long.
 * Secrets never reach a log or an error text. Fails at once with -ENODEV if there is no device. cb gets -EHOSTUNREACH
 * if no level has succeeded, and -ECANCELED if it is cancelled. */
int fence_power_off_host(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			 struct fence_run **ret, struct err *err);
/* Asks all levels at once whether the host is off already, and switches nothing. Fails like fence_power_off_host(), but
 * with -EBUSY if a level reports the host as on. */
int fence_verify_host_is_off(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			     struct fence_run **ret, struct err *err);
/* Switches the host on with all levels, of which one has to succeed. Fails like fence_power_off_host(). */
int fence_power_on_host(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			struct fence_run **ret, struct err *err);
/* Only asks for the status; the first device that answers counts: confirmation is "on" or "off". Fails like
 * fence_power_off_host(). */
int fence_query_host_power(uv_loop_t *loop, const struct fence_target *target, fence_cb cb, void *data,
			   struct fence_run **ret, struct err *err);
void fence_cancel(
	struct fence_run *run); /* cb is called with -ECANCELED, from within this call; its agents are killed */
