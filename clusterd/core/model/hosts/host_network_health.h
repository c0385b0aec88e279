/* What a host reports about its side of the guests' networks: Host.bridges, Host.lost_networks, Host.dead_uplinks,
 * Host.interface_addresses and Host.servers. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* Returns whether the model has what the report says. */
bool model__network_health_is_current(const struct model *m, const Gantry__Host *h, const Gantry__AgentReport *report);
/* Puts what the report says into the host of a HOST_INFO. */
void model__network_health_from_report(const struct model *m, const Gantry__Host *h, const Gantry__AgentReport *report,
				       Gantry__Host *info);
/* Applies that part of a HOST_INFO. Invalid names, and those beyond the limits, are left out. */
void model__network_health_update(struct model_apply *a, Gantry__Host *h, const Gantry__Host *reported);
/* Sets AgentGoals.bridges. The model owns the names, the caller the array. */
void model__add_bridges_to_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host);
