/* Gives hosts new addresses in the files of this host, which needs no quorum. To clusterd that is an administrator's
 * edit: it keeps it, and reports it until the cluster has the same addresses. */
#pragma once

#include "clusterctl/command.h"
#include "proto/command.pb-c.h"

/* Changes corosync.conf or the worker's file, and host.yaml, and restarts the services. -EINVAL, before anything has
 * changed: an address is invalid, or this host lacks its own; -ENOENT: the files have no such link. Also fails like
 * host_setup_require_root(), hostconf_set_address(), corosync_file_install() or host_services_restart(). */
int host_readdress_offline(struct invocation *inv, const Gantry__CmdLinkSet *change);
