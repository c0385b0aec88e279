/* Recovery objectives with the state of each domain that they are for, for clusterctl, the HTTPS API and its console.
 * Pure. */
#pragma once

#include <jansson.h>

#include "proto/model.pb-c.h"

/* Returns a new reference: {who, rpo_s, rto_s, at, met, domains: [{domain, met, breaches, backup_ms, tested_ms,
 * took_ms, test_running}]}. breaches: texts, none if the recovery objective is met. */
json_t *view_recovery_objective_json(const Gantry__ClusterModel *s, const Gantry__Objective *p, uint64_t now_ms);
