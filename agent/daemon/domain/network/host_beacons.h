/* Beacon probing, as in vSphere: an uplink with a carrier may still lead nowhere, for example if its switch port lacks
 * the VLAN. So each member broadcasts a frame (l2_probe.h) in the guests' networks every few seconds, and all hosts
 * listen. The leader decides whether silence is a fault. Overlays and Open vSwitch are left out. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/network/link_table.h"

/* Chooses the bridges: those with a working uplink that the goals name. Needs goals. */
void host_beacons_follow_links(struct host *h, const struct link_table *links);
/* Sends and receives, if that is due. Call it in each pass. */
void host_beacons_exchange(struct host *h);
/* Returns whether no other host has been heard there for some seconds. */
bool host_beacons_is_bridge_silent(const struct host *h, const char *bridge);
/* Adds Host.silent_networks. */
void host_beacons_report(const struct host *h, Gantry__Host *report);
