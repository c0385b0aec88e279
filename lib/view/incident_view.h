/* Tells the last failure of hosts, and what has become of their domains. Pure. */
#pragma once

#include "proto/ctl.pb-c.h"

/* Returns NULL if no host has failed yet. Owner: caller. */
Gantry__OverviewIncident *incident_view_build(const Gantry__CtlModel *m);
