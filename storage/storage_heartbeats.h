/* The heartbeats of hosts without a quorum in a shared pool: one small file for each host, whose content changes while
 * the host keeps its domains (docs/internals/self-fence.md). The rules of storage_async.h apply. */
#pragma once

#include "storage/storage_async.h"

struct storage_heartbeats {
	const char *pool, *cluster_uuid;
	size_t len;	     /* of each file */
	const void *content; /* to write for this host, or NULL */
	char *const *hosts;  /* to read */
	size_t n_hosts;
	/* For each host whose file could be read. What a file lacks, or all of a missing one, reads as zeros. */
	void (*on_read)(void *data, const char *host, const void *content);
	void (*on_done)(void *data, bool written);
	void *data;
};
/* Writes and reads heartbeats in one operation, which copies the request. A failure of the pool only loses heartbeats.
 * -ENOENT: the pool is unknown; -ETIMEDOUT: too many operations wait for it. */
int storage_heartbeats_exchange(struct storage *st, const struct storage_heartbeats *request, struct err *err);
