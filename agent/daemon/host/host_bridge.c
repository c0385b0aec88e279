#include "agent/daemon/host/host_bridge.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "hypervisor/network/bridge.h"
#include "lib/pb/pb.h"

#define POLL_MS 5000

void host_bridge_init(struct agent *a)
{
	struct err err = {0};

	if (a->host.conf.uplink[0] != '\0' && bridge_ensure(a->host.conf.bridge, a->host.conf.uplink, &err) < 0)
		log_error("bridge '%s': %s", a->host.conf.bridge, err.text);
	host_bridge_check_uplink(a);
}

void host_bridge_check_uplink(struct agent *a)
{
	uint64_t now = host_now_ms(&a->host);

	if (a->bridge.checked_ms != 0 && now - a->bridge.checked_ms < POLL_MS)
		return;
	a->bridge.checked_ms = now;
	a->bridge.alone = !bridge_has_outside_access(a->host.conf.bridge);
}

void host_bridge_report_no_uplink(const struct agent *a, Gantry__AgentReport *report)
{
	Gantry__HostProblem *problem;
	char text[256];

	if (!a->bridge.alone)
		return;
	problem = PB_NEW(Gantry__HostProblem, gantry__host_problem__init);
	snprintf(text, sizeof(text),
		 "its bridge '%s' has no uplink: domains whose NICs name no other bridge reach only each other",
		 a->host.conf.bridge);
	pb_set_string(&problem->kind, "bridge-alone");
	pb_set_string(&problem->text, text);
	pb_set_string(&problem->remedy,
		      "set 'uplink' to a free NIC in " PATH_HOST_CONFIG
		      ", or 'bridge' to a bridge that has a network; then 'systemctl restart gantry-agent'");
	PB_APPEND(report, problems, problem);
}
