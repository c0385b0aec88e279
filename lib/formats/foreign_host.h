/* Removes the facts of a machine's old host from its specification. File imports, ESXi imports and takeovers all end
 * here. Pure. */
#pragma once

#include "lib/spec/xlcfg_warnings.h"
#include "proto/model.pb-c.h"

/* Replaces the machine type and the CPU model if the cluster's hosts lack them, and drops listen addresses, pinning and
 * the path of a firmware. Each change gives a note that begins with name. cluster: NULL if it is not known. */
void foreign_host_adapt(const char *name, Gantry__DomainSpec *spec, const Gantry__ClusterModel *cluster,
			struct xlcfg_warnings *notes);
