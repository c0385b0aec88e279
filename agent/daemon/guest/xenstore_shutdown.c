/* Carries out a request in XenStore's control/shutdown that the guest has not taken itself. The guest can write that
 * key, too, so the request does only what the guest could do anyway: it is asked to shut down or to restart, and the
 * domain's on_poweroff or on_reboot applies. */
#include <string.h>

#include "agent/daemon/domain/domain_logs.h"
#include "agent/daemon/domain/domain_xenstore.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/guest/guest_exit.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

static void poll_xenstore_shutdown(struct domain *d)
{
	_cleanup_free_ char *request =
		d->life.actual == ACTUAL_RUNNING && domain_qmp(d) ? domain_xenstore_pop_shutdown_request(d) : NULL;

	if (!request)
		return;
	if (!strcmp(request, "poweroff") || !strcmp(request, "halt"))
		domain_qmp_execute(d, "system_powerdown", NULL, domain_log_qmp_failure);
	else if (!strcmp(request, "reboot"))
		guest_request_reboot(d, NULL);
	else
		log_guest(d, info,
			  "domain %s: control/shutdown is ignored: only poweroff, halt and reboot are supported",
			  d->name);
}

const struct domain_part store_shutdown_part = {.reconcile = poll_xenstore_shutdown};
