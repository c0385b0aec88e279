/* Devices as people and programs see them. The model must have the hosts with their facts, and the domains. Pure. */
#pragma once

#include <jansson.h>

#include "proto/model.pb-c.h"

/* Returns a device of a host, with `names`, those of the cluster that stand for it, and `domains`, which have it or its
 * IOMMU group. Owner: caller. */
json_t *device_view_host_device_json(const Gantry__ClusterModel *s, const Gantry__Host *h,
				     const Gantry__HostDevice *device);
/* Returns a device of the cluster with `devices`: all that it stands for, as above; `availability`: how many
 * are free on each host, for users; `attached_to`: the domains that name it. Owner: caller. */
json_t *device_view_mapping_json(const Gantry__ClusterModel *s, const Gantry__Device *device);
