/* Promises with the state of each domain that they are for, for clusterctl, the HTTPS API and its console. Pure. */
#pragma once

#include <jansson.h>

#include "proto/model.pb-c.h"

/* Returns a new reference: {who, lose_s, back_in_s, at, kept, domains: [{domain, kept, breaches, backup_ms, proven_ms,
 * took_ms, tried_now}]}. breaches: texts, none if the promise is kept. */
json_t *view_promise_json(const Gantry__ClusterModel *s, const Gantry__Promise *p, uint64_t now_ms);
