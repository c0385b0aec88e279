/* Asynchronous replicas of domains, as users see them. Pure. */
#pragma once

#include <jansson.h>

#include "lib/base/buf.h"
#include "proto/ctl.pb-c.h"

/* Returns "replica on hostC: 3 min 5 s old", with what keeps a failover from using it. The domain must have a replica.
 * Owner: caller. */
char *async_replica_view_status_text(const Gantry__Domain *d, uint64_t now_ms);
/* Returns the same for programs. Owner: caller. */
json_t *async_replica_view_status_json(const Gantry__Domain *d, uint64_t now_ms);
/* Appends a line for each domain that has only one replica of its disks left, of either kind, while the host is away.
 */
void async_replica_view_warn_host_loss(const Gantry__CtlModel *m, const char *host, uint64_t now_ms,
				       struct buf *ret_lines);
