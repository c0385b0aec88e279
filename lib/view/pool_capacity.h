/* Returns the maximum total size of a pool's volumes; qcow2 volumes grow only as their guests write. */
#pragma once

#include <stdint.h>

#include "proto/model.pb-c.h"

uint64_t pool_provisioned_bytes(const Gantry__ClusterModel *m, const char *pool);
