#include "lib/view/pool_capacity.h"

#include <string.h>

uint64_t pool_provisioned_bytes(const Gantry__ClusterModel *m, const char *pool)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < m->n_volumes; i++)
		if (strcmp(m->volumes[i]->pool, pool) == 0)
			bytes += m->volumes[i]->size_bytes;
	return bytes;
}
