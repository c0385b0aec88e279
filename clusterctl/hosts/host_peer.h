/* Asks a host of the cluster about this host, and tests the network between them. Changes nothing on either. */
#pragma once

#include <netinet/in.h>
#include <stdint.h>

#include "clusterctl/command.h"
#include "clusterctl/hosts/host_setup.h"
#include "lib/base/path_probe.h"
#include "proto/ctl.pb-c.h"

struct host_peer {
	char ip[INET6_ADDRSTRLEN];
	char error[ERR_TEXT_MAX];	/* why it did not answer; "": it answered */
	bool unable;			/* it answers but cannot run the check: see error */
	Gantry__CtlHostChecked *report; /* NULL: no answer */
	int64_t clock_ahead_ms;		/* this host's clock relative to the peer's */
	uint32_t mtu;			/* MTU towards the peer */
	struct path_probe_result here;	/* results of this host's probes */
};

/* Asks the host at inv->args[0] about this host with this setup and token. Errors are -EINVAL for an invalid token or
 * address, -EINTR, and the errors of path_probe_start_network_test(); a peer that does not answer is a fact. Always
 * call host_peer_free(). */
int host_peer_run_prejoin_check(struct invocation *inv, const struct host_setup *setup, const char *token,
				struct host_peer *ret);
void host_peer_free(struct host_peer *peer);
struct ctl_client;
struct tls_context;
/* Connects to that host and verifies it with the token. -EINVAL: the token is malformed. Also fails like
 * tls_context_for_cluster_join() or ctl_client_new(). Owner of *ret and *ret_tls: caller. */
int host_peer_new_join_client(struct invocation *inv, const char *token, struct tls_context **ret_tls,
			      struct ctl_client **ret);
