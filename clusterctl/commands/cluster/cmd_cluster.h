/* Creates a cluster's first host, or adds one; also used by `cluster restore`. */
#pragma once

#include "clusterctl/ctl_client.h"
#include "clusterctl/hosts/host_setup.h"

/* Reads the host's options, and --token-timeout in ms. -EPERM: the user is not root; -EINVAL: an option is invalid.
 * Also fails like host_setup_read_options(). Owner of what is in *ret: caller, host_setup_clear(). */
int cluster_read_bootstrap_options(struct invocation *inv, struct host_setup *ret);
/* Fails with -EEXIST if a clusterd runs here as a member, because its files are in use. force: the user wants to
 * replace them, so the error is -EBUSY and says how to stop it. */
int cluster_check_host_not_joined(struct invocation *inv, struct ctl_client *c, bool force);
/* Starts the services of a configured host, waits until it is online, and prints the result. -ETIMEDOUT: it does not
 * come online; -EINTR: Ctrl-C. Also fails like host_services_start(). */
int cluster_bring_host_online(struct invocation *inv, struct ctl_client *c, const char *name);
