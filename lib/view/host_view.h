/* The state of hosts as shown to users: the model's state, and what is known beyond it. Pure. */
#pragma once

#include "proto/ctl.pb-c.h"

/* Returns whether the host is in the group of the host that answers. Workers never are. */
bool host_view_is_corosync_member(const Gantry__CtlModel *m, const Gantry__Host *h);
bool host_view_is_voter(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Returns "member" or "worker", or on the way between them "promoting" or "demoting". */
const char *host_view_cluster_role_name(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Returns whether the model says online, but the member is missing from the group of the host that answers: it is
 * off, disconnected, still booting, or its clusterd does not work. */
bool host_view_is_missing_from_corosync(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Returns whether the host left the cluster in maintenance, without domains; it is not fenced. */
bool host_view_is_down_for_maintenance(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Returns "online", "awaited", "lost"...; for an online host its mode, if it has one: "cordoned", "draining",
 * "maintenance". */
const char *host_view_state_name(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Returns the reason for this state; borrowed. */
const char *host_view_state_reason(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Like host_view_state_name(), with the progress of a drain: "draining 3 of 11". Owner: caller. */
char *host_view_state_with_drain_count(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Like host_view_state_reason(), with its conditions, or a note whether a host in maintenance can be switched off.
 * Owner: caller. */
char *host_view_long_state_reason(const Gantry__CtlModel *m, const Gantry__Host *h);
/* Returns how many of its fence devices are watchdogs. */
size_t host_view_count_watchdogs(const Gantry__Host *h);
/* Returns whether a device or its watchdog can confirm that the host is off. */
bool host_view_can_be_fenced(const Gantry__Host *h);
