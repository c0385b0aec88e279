/* Lets a member without a quorum find the newest corosync.conf among the others (docs/internals/links.md). It belongs
 * to the link controller. */
#pragma once

#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/corosync_conf.h"

struct nodelist_fetcher;

/* It counts as a job of the controller until it is closed. Owner: caller. */
struct nodelist_fetcher *nodelist_fetcher_new(struct controller *controller);
/* Asks the other nodes of this host's `file` for their nodes, except those that have yet to reply. */
void nodelist_fetcher_request(struct nodelist_fetcher *f, const struct corosync_nodes *file);
/* Returns the newest nodes in any reply so far if they are newer than `file` and differ from it, else NULL. They
 * include this host. Borrowed until the next reply. */
const struct corosync_nodes *nodelist_fetcher_update_for(const struct nodelist_fetcher *f,
							 const struct corosync_nodes *file);
/* Forgets the replies. */
void nodelist_fetcher_reset(struct nodelist_fetcher *f);
/* Cancels the requests. The caller frees it with free() when the controller is closed. */
void nodelist_fetcher_close(struct nodelist_fetcher *f);
