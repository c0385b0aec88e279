/* Gives each member the whole usage history, outside the log. New samples of this host's agent go to all members as
 * gossip. What a member has missed it pulls from the others: from each one that appears, after a loss in its own file,
 * and regularly. A worker only sends its samples. See docs/internals/usage.md. */
#pragma once

#include "clusterd/daemon/cluster_node.h"
#include "clusterd/daemon/usage/usage_store.h"

#define SOFT_KIND_USAGE 20 /* ClogSoft.kind of UsageSamples */

struct usage_sync;

/* The node and the store must exist until the sync is closed. */
struct usage_sync *usage_sync_new(uv_loop_t *loop, struct cluster_node *node, struct usage_store *store);
/* Stores and sends samples of this host's agent. */
void usage_sync_add_local_samples(struct usage_sync *sync, const Gantry__UsageSamples *samples);
/* Stores another host's gossip of SOFT_KIND_USAGE. */
void usage_sync_on_gossip(struct usage_sync *sync, uint32_t sender, const uint8_t *data, size_t len);
/* Call this when the membership has changed. */
void usage_sync_update_members(struct usage_sync *sync);
/* Returns why this host may lack measurements that others have, or NULL. Owner: caller. */
char *usage_sync_missing_data_reason(const struct usage_sync *sync);
/* Ends the pull, and calls on_closed once. The sync may be freed after that. */
void usage_sync_close(struct usage_sync *sync, void (*on_closed)(void *data), void *data);
void usage_sync_free(struct usage_sync *sync);
/* Returns why this host cannot store measurements, or "". Borrowed. */
const char *usage_sync_store_error(const struct usage_sync *sync);
/* Keeps only a worker's samples of itself, of its domains, and of those that ran on it last. */
void usage_sync_drop_foreign_samples(const struct model *m, const char *host, Gantry__UsageSamples *batch);
