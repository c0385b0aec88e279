/* The connection between the two hosts of a volume: TLS with the cluster's certificates. The primary sends requests,
 * and the secondary answers them. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "proto/replica.pb-c.h"
#include "storage/replica/disk.h"

#define LINK_SILENT_S 5 /* a secondary that does not even answer this question is lost */
#define LINK_STUCK_S 20 /* the same for one that does not complete a request */

struct link;
/* Creates the link to the other replica. All arguments belong to the caller and live longer. */
struct link *replica_link_new(uv_loop_t *loop, struct image *image, struct disk *disk, struct core *core);
/* Enlarges this side to a logical size, unless it has that; a primary has the secondary follow. -ENOSPC: the image is
 * too small. Ends the process if the image cannot be written. */
int replica_link_grow(struct link *l, uint64_t size, struct err *err);
/* Become a primary, or the secondary, and end what was before. */
void replica_link_connect(struct link *l, const Gantry__ReplicaConnect *order);
/* Becomes the secondary and listens for the primary. Fails like tls_context_load() or rpc_listen_tls(). */
int replica_link_listen(struct link *l, const Gantry__ReplicaServe *order, struct err *err);
void replica_link_close(struct link *l); /* is neither */
/* Sends a request to the secondary. */
void replica_link_send_to_secondary(struct link *l, struct request *r);
/* A request of the primary is done. */
void replica_link_reply_to_primary(struct link *l, struct request *r);
void replica_link_tick(struct link *l); /* once a second */

const char *replica_link_down_reason(const struct link *l); /* why there is no other side; "" if nothing is known */
/* Returns the port that the secondary listens on, or 0. Cannot fail. */
int replica_link_listen_port(const struct link *l);
