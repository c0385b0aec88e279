/* Carries out a request in XenStore's control/shutdown that the guest has not taken itself. The guest can write that
 * key, too, so the request does only what the guest could do anyway: it is asked to shut down or to restart, and the
 * domain's on_poweroff or on_reboot applies. */
#include <string.h>

#include "agent/daemon/domain/domain_store.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/guest/domain_last.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

static void tend(struct domain *d)
{
	_cleanup_free_ char *request =
		d->life.actual == ACTUAL_RUNNING && domain_qmp(d) ? domain_store_take_shutdown(d) : NULL;

	if (!request)
		return;
	if (!strcmp(request, "poweroff") || !strcmp(request, "halt"))
		domain_ask(d, "system_powerdown", NULL, domain_minor_done);
	else if (!strcmp(request, "reboot"))
		domain_last_reboot(d, NULL);
	else
		log_info("domain %s: control/shutdown is ignored: only poweroff, halt and reboot are supported",
			 d->name);
}

const struct domain_part store_shutdown_part = {.tend = tend};
