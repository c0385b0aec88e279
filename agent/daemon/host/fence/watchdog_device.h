/* A watchdog device, and the thread that feeds it. A keepalive can take seconds if a BMC answers it, and must neither
 * stall the agent's loop nor wait for it. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"

struct watchdog_device;

/* Starts the thread, which opens the device with its first keepalive. armed_file: is created before that, and removed
 * when the device is disarmed. Owner: caller, watchdog_device_stop(). */
struct watchdog_device *watchdog_device_start(const char *path, unsigned timeout_s, const char *armed_file);
/* The device gets keepalives until this time of the boot clock. 0: none. */
void watchdog_device_feed_until(struct watchdog_device *w, uint64_t until_ms);
/* Unless other hosts rely on the device, the end of this process disarms it, however that comes: each keepalive is the
 * magic character. When they begin to, this waits up to a second for another one, so that the device stays armed. */
void watchdog_device_set_relied_on(struct watchdog_device *w, bool relied_on);
/* Returns whether the device is open and armed. Cannot fail. ret_fault: why it is not, or that its keepalives are slow;
 * otherwise "". */
bool watchdog_device_is_armed(struct watchdog_device *w, struct err *ret_fault);
/* Ends the thread and frees w. Unless it is disarmed, the device resets the host after its timeout. */
void watchdog_device_stop(struct watchdog_device *w, bool disarm);
