#include "agent/daemon/host/host_bridge.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "hypervisor/network/bridge.h"
#include "lib/pb/pb.h"

#define LOOK_EVERY_MS 5000

void host_bridge_init(struct agent *a)
{
	struct err err = {0};

	if (a->host.conf.uplink[0] != '\0' && bridge_ensure(a->host.conf.bridge, a->host.conf.uplink, &err) < 0)
		log_error("bridge '%s': %s", a->host.conf.bridge, err.text);
	host_bridge_look(a);
}

void host_bridge_look(struct agent *a)
{
	uint64_t now = host_now_ms(&a->host);

	if (a->bridge.looked_ms != 0 && now - a->bridge.looked_ms < LOOK_EVERY_MS)
		return;
	a->bridge.looked_ms = now;
	a->bridge.alone = !bridge_leads_out(a->host.conf.bridge);
}

void host_bridge_report(const struct agent *a, Gantry__AgentReport *report)
{
	Gantry__HostTrouble *trouble;
	char text[256];

	if (!a->bridge.alone)
		return;
	trouble = PB_NEW(Gantry__HostTrouble, gantry__host_trouble__init);
	snprintf(text, sizeof(text),
		 "its bridge '%s' has no uplink: domains whose NICs name no other bridge reach only each other",
		 a->host.conf.bridge);
	pb_set_string(&trouble->kind, "bridge-alone");
	pb_set_string(&trouble->text, text);
	pb_set_string(&trouble->remedy,
		      "set 'uplink' to a free network card in " PATH_HOST_CONFIG
		      ", or 'bridge' to a bridge that has a network; then 'systemctl restart gantry-agent'");
	PB_APPEND(report, troubles, trouble);
}
