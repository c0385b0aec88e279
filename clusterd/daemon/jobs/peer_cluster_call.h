/* One request to another cluster. It goes to the peer's addresses in turn, until a host answers. */
#pragma once

#include <uv.h>

#include "proto/model.pb-c.h"

struct peer_call;

/* answer: borrowed; UNREACHABLE with the reason if no host has answered. address: the number of the one that has. */
typedef void (*peer_call_cb)(void *data, const Gantry__PeerReply *reply, size_t address);

/* Begins with the address of this number; the peer must have one. Copies peer and ask. Calls cb exactly once, from the
 * loop; the call is freed afterwards. */
struct peer_call *peer_cluster_call_start(uv_loop_t *loop, const Gantry__Peer *peer, size_t address,
					  const Gantry__PeerRequest *request, peer_call_cb cb, void *data);
/* Stops waiting: cb comes soon. */
void peer_cluster_call_cancel(struct peer_call *call);
