/* Finds problems of a pool by comparing the hosts' reports about it (`pool check`). Pure. */
#pragma once

#include "lib/view/cluster_verify.h"
#include "proto/agent.pb-c.h"

struct pool_reply {
	const char *host;
	const Gantry__PoolReport *report; /* with facts if it is ok; NULL: the host did not answer */
	const char *no_reply;		  /* the reason */
};

/* s has the pools and volumes. */
void pool_check_across_hosts(const Gantry__ClusterModel *s, const Gantry__Pool *pool, const struct pool_reply *replies,
			     size_t n, struct findings *out);
