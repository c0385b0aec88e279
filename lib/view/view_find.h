/* Finds objects in the cluster's state. All results are borrowed from it; NULL: not found. Pure. */
#pragma once

#include <stddef.h>

#include "proto/ctl.pb-c.h"

const Gantry__Host *view_find_host(const Gantry__CtlModel *m, const char *name);
const Gantry__Host *view_host_by_node_id(const Gantry__CtlModel *m, uint32_t node_id);
const Gantry__HostSoft *view_find_host_status(const Gantry__CtlModel *m, uint32_t node_id);
const Gantry__Pool *view_find_pool(const Gantry__CtlModel *m, const char *name);
const Gantry__Volume *view_find_volume(const Gantry__CtlModel *m, const char *pool, const char *name);
const Gantry__Network *view_find_network(const Gantry__CtlModel *m, const char *name);
/* Finds a domain by name, UUID or ID. */
const Gantry__Domain *view_find_domain(const Gantry__CtlModel *m, const char *name);
/* Finds the report of the domain's own host about its current generation. */
const Gantry__DomainReport *view_find_domain_status(const Gantry__CtlModel *m, const Gantry__Domain *d);
/* Finds the progress that a host reports for the task. m may be NULL. */
Gantry__MigrationProgress *view_find_task_progress(const Gantry__CtlModel *m, const Gantry__Task *task);
/* Finds the image that the domain is saved in and continues from. */
const Gantry__SavedImage *view_find_saved_image(const Gantry__CtlModel *m, const Gantry__Domain *d);
/* Returns "running" and so on; "saved" for a stopped domain with saved memory. */
const char *view_domain_state_name(const Gantry__CtlModel *m, const Gantry__Domain *d);
/* Finds a host's report about this network, but not about an earlier one of the same name. */
const Gantry__NetworkReport *view_find_host_network_status(const Gantry__HostSoft *soft, const Gantry__Network *n);
/* Returns why the network does not work on the host; "": it does; NULL: the host has not reported it. */
const char *view_find_network_fault(const Gantry__CtlModel *m, const Gantry__Host *h, const Gantry__Network *n);
/* Returns a warning if a NIC names no bridge and no host's own bridge has an uplink; otherwise NULL. Owner:
 * caller. */
char *view_bridge_no_uplink_warning(const Gantry__CtlModel *m, const Gantry__DomainSpec *spec);
/* Returns the number of domains on this host. */
size_t view_count_host_domains(const Gantry__CtlModel *m, const char *host);
