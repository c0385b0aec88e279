/* A cluster that clusterctl reaches over HTTPS: its endpoints in the order in which they are tried, and whom to trust
 * at each (docs/internals/remote.md). ctl_client.h makes the connections. */
#pragma once

#include "lib/rpc/rpc.h"
#include "proto/ctl.pb-c.h"

#define REMOTE_NAME_CHARS 256

struct remote_endpoint {
	char address[REMOTE_NAME_CHARS], server_name[REMOTE_NAME_CHARS];
	int port;
	bool is_url;	  /* the user has named it; at the others only the cluster's CA counts */
	bool is_fallback; /* it is not the first choice */
};

struct remote {
	char *name;			/* of the stored context; NULL: it is not stored */
	Gantry__ClientContext *context; /* NULL: not read yet */
	const char *token;		/* instead of the context's; borrowed */
	const char *host;		/* only this host may answer; borrowed */
	bool no_fallback;		/* only the first URL may answer */
	bool unverified;		/* any certificate is accepted, and no token is sent */
	struct remote_endpoint *endpoints;
	size_t n_endpoints;
	bool announced; /* the user knows of the fallback */
};

/* Chooses by --context (NULL: not given), the environment, or the current context. Returns NULL for this host. Reads no
 * context yet, so that a damaged one hinders only commands that connect. Owner: caller. */
struct remote *remote_select(const char *context, const char *host);
/* NULL is allowed. */
void remote_free(struct remote *r);
/* Returns an empty context. Owner: caller. */
Gantry__ClientContext *remote_new_context(void);
/* Makes the context trust the CAs in a file. -EINVAL: it has none. Also fails like atomic_file_read(). */
int remote_trust_ca_file(Gantry__ClientContext *context, const char *path, struct err *err);
/* Parses [https://]HOST[:PORT][/]. -EINVAL: it is something else. */
int remote_parse_url(const char *url, struct remote_endpoint *ret, struct err *err);
/* Fills r->endpoints. -EACCES: the user is not logged in. Also fails like context_store_load(), remote_trust_ca_file()
 * or remote_parse_url(). */
int remote_list_endpoints(struct remote *r, struct err *err);
/* Fills in all but the timeout; the target borrows from r. Owner of ret->tls: caller. Fails like
 * tls_context_for_https(). */
int remote_get_target(struct remote *r, size_t endpoint, struct rpc_websocket_target *ret, struct err *err);
/* Notes that an endpoint is in use, and stores what it says about the cluster if that is new. */
void remote_on_connected(struct remote *r, size_t endpoint, const Gantry__CtlEndpoints *cluster);
