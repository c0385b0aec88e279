/* A member's part in the rotation of corosync's key (docs/internals/corosync-key.md). It belongs to the link
 * controller, because each reload of corosync.conf also loads the key. */
#pragma once

#include "clusterd/daemon/corosync/corosync_sync.h"
#include "clusterd/daemon/jobs/controller.h"

struct key_rotation;

/* Its requests to other members count as jobs of the controller. Owner: caller. */
struct key_rotation *key_rotation_new(struct controller *controller);
/* Takes the next step, and tells `sync` whether corosync may or must reload. Call it right before each of its rounds.
 * `obstacle` gets what a rotation waits for, or an empty text. Cannot fail. */
void key_rotation_step(struct key_rotation *k, struct corosync_sync *sync, struct err *obstacle);
void key_rotation_cancel_requests(struct key_rotation *k);
void key_rotation_free(struct key_rotation *k);
