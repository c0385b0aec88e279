/* Cluster links: the networks that connect the hosts, numbered as in corosync's knet (docs/internals/links.md). Link 0
 * always exists, and is the host's `address`. All members have the same links; a worker may lack some. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

enum link_state {
	LINK_STATE_UNKNOWN,    /* the host is not online */
	LINK_STATE_CONNECTING, /* the link was added or changed a moment ago */
	LINK_STATE_UP,
	LINK_STATE_DOWN,
};

/* Returns the host's address on a link, or NULL if it has none. */
const char *cluster_link_address(const Gantry__Host *h, unsigned link);
/* Returns the link on which the host has this address, in any notation, or -1. */
int cluster_link_find_address(const Gantry__Host *h, const char *address);
/* -EINVAL: this is no IP address at which other hosts could reach the host. */
int cluster_link_check_address(const char *host, const char *address, struct err *err);
/* Returns a member, which stands for the links of all of them, or NULL. except: not the host of this name, or NULL. */
const Gantry__Host *cluster_link_any_member(const Gantry__ClusterModel *s, const char *except);
/* Returns the number of the host's links. */
unsigned cluster_link_count(const Gantry__Host *h);
/* Returns what the host has reported about a link that does not work, or NULL. */
const Gantry__LinkFault *cluster_link_fault(const Gantry__Host *h, unsigned link);
/* Returns the state of a host's link. A member that reaches nobody there is to blame, and not the hosts that miss it.
 * For LINK_STATE_DOWN it appends the reason to `why`, which may be NULL: "reaches no member". */
enum link_state cluster_link_state(const Gantry__ClusterModel *s, const Gantry__Host *h, unsigned link,
				   struct buf *why);
/* Returns "unknown", "connecting", "up" or "down". */
const char *cluster_link_state_name(enum link_state state);
