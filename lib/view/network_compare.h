/* Finds problems of a network by comparing the hosts' reports about it (`net check`). Pure. */
#pragma once

#include "lib/view/cluster_verify.h"
#include "proto/agent.pb-c.h"

struct network_reply {
	const Gantry__Host *host;
	const Gantry__NetworkFacts *facts; /* NULL: the host did not answer */
	const char *no_reply;		   /* the reason */
};

/* Whether the NIC is in the network. NULL: the hosts' default bridges. */
bool network_is_used_by_nic(const Gantry__Network *network, const Gantry__Nic *nic);
/* s has the domains. */
void network_check_across_hosts(const Gantry__ClusterModel *s, const Gantry__Network *network,
				const struct network_reply *replies, size_t n, struct findings *out);
