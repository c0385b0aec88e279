/* Runs Xen's hotplug scripts for a domain's plugs (hotplug_devs.h) as xl does, one at a time, and without blocking. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Removes the plugs that are not wanted, then adds the new ones. Returns false if there is nothing to do. Otherwise
 * the work is a call of the domain: see domain_call_new_async() for job and cb.
 *
 * If a script cannot add its device, it is told to remove it, the other new plugs are dropped, and cb gets the reason:
 * an error that does not pass. A failure to remove a device is only logged. */
bool domain_hotplug_run_scripts(struct domain *d, enum job_kind job, storage_cb cb);
