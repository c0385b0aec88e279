/* The results of changes that users have sent with an idempotency key. A refused command has changed nothing, so it is
 * not recorded, and may be sent again. Beyond LIMIT_IDEMPOTENCY_RECORDS the user who has the most loses the oldest.
 *
 * Unlike the request IDs of model_requests.c, keys are chosen by users, belong to them, and outlive a program's run. */
#pragma once

#include "clusterd/core/model/model.h"

/* Returns the answer to a request with a key that has been used: the first result, or a refusal if that was another
 * request's. Returns NULL if the key is new, or NULL. Owner: caller. */
Gantry__CommandResult *idempotency_replay(const struct model *m, const Gantry__IdempotencyKey *key);
/* Records the result of a command if it has a key and has succeeded. */
void idempotency_record(struct model *m, const Gantry__Command *command, const Gantry__CommandResult *result);
/* Deletes the user's records, which a later user of this name must not get. */
void idempotency_forget_user(struct model *m, const char *user);
