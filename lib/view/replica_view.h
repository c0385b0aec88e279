/* Where volumes are, and which domains depend on one host because their volumes are current on no other. Pure. */
#pragma once

#include "proto/ctl.pb-c.h"

/* Returns "all", "hostA", "hostA, hostB", or "hostA (hostB: old)". Owner: caller. */
char *replica_view_hosts_text(const Gantry__CtlModel *m, const Gantry__Volume *v);
/* Returns a volume of the domain that should be on two hosts, and is current on one, or NULL. Borrowed. */
const Gantry__Volume *replica_view_find_degraded_volume(const Gantry__CtlModel *m, const Gantry__Domain *d);
/* Explains it: "its disk 'ssd/db1' is current on hostA alone: ...". Owner: caller. */
char *replica_view_degraded_text(const Gantry__Volume *v);
