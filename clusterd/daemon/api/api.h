/* The API: CtlMessage requests over the unix socket (users of this host) and over TLS (hosts of the cluster; a peer
 * without a certificate may only join, or renew one). It uses the cluster only through api_ops, so that tests can
 * replace it. Each answer has the id of its request. Errors say what failed, why, and what to do. Limits:
 * LIMIT_RPC_CLIENTS; for each client, LIMIT_API_REQUESTS without an answer and LIMIT_API_WATCHES. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "clusterd/core/member/proposals.h"
#include "clusterd/core/model/model.h"
#include "clusterd/daemon/soft_state.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"
#include "lib/rpc/tls.h"

struct api;
struct audit_log;
struct audit_peers;
struct rpc_conn;
struct usage_store;

struct api_ops {
	const struct model *(*model)(void *data);
	const struct soft_state *(*soft)(void *data);
	/* See cluster_node_subscribe_host_reports(). Optional. */
	bool (*want_soft)(void *data);
	/* Returns whether this host is a worker; *ret: see node_upstream_member(). Optional. */
	bool (*member)(void *data, uint32_t *ret);
	bool (*is_current)(void *data);
	/* See cluster_node_ring(). */
	size_t (*ring)(void *data, uint32_t *ret);
	/* Owner: caller. */
	Gantry__CtlStatus *(*status)(void *data);
	/* See cluster_node_propose(). */
	void (*propose)(void *data, Gantry__Command *command, proposal_cb cb, void *cb_data);
	/* node_is_host_expelled() */
	bool (*place_of)(void *data, const Gantry__CtlMembershipCheck *request, struct buf *why);
	/* node_is_host_demoted() */
	bool (*demoted)(void *data, const Gantry__CtlMembershipCheck *request);
	/* node_upstream_candidate_at() */
	const Gantry__Host *(*known_member)(void *data, size_t i);
	/* See cluster_node_recover_quorum(). */
	void (*recover)(void *data, char *const *hosts, size_t n, proposal_cb cb, void *cb_data);
	/* See member_links_accept(), which takes ownership of the connection. */
	void (*take_link)(void *data, uint32_t node_id, bool worker, struct rpc_conn *conn);
	/* See usage_sync_missing_data_reason(). */
	char *(*usage_note)(void *data);
	/* See whatif_fail_hosts(). The caller frees *ret. */
	int (*what_if)(void *data, char *const *failed, size_t n, Gantry__CtlPlan **ret, struct err *err);
};

/* The files that joining needs, and the addresses of agents. */
struct api_config {
	const char *host; /* name of this host */
	bool worker;	  /* this host is one */
	bool no_kvm;	  /* virtual machines on this host do without */
	struct usage_store *usage;
	const char *agent_socket;
	int agent_port, port; /* of the other hosts' agents and clusterds */
	const char *ca_cert, *ca_key, *console_cert;
	const char *corosync_conf, *corosync_authkey;
	const char *transfers;	   /* directory for the files of uploads and exports */
	uint64_t transfer_idle_ms; /* LIMIT_TRANSFER_IDLE_MS; tests have less */

	struct audit_log *audit; /* NULL: nothing is recorded */
	struct audit_peers *audit_peers;
	const char *tokens; /* file with the hashes of the join tokens that this host has created */
	uid_t httpd_uid;    /* user of gantry-httpd, which may have more connections and reports its users' addresses */
};

/* The strings in config must stay valid until the API is closed. */
struct api *api_new(uv_loop_t *loop, const struct api_config *config, const struct api_ops *ops, void *data);
/* Listens for local clients. Fails like rpc_listen_unix(), or with the errno of chmod(2). */
int api_listen_unix(struct api *api, const char *path, struct err *err);
/* Listens for remote clients and hosts. On success it takes ownership of tls, which also serves for connections to
 * other hosts. Fails like rpc_listen_tls(). */
int api_listen_tls(struct api *api, const char *address, int port, struct tls_context *tls, struct err *err);
/* After api_listen_tls(). Fails like rpc_listener_set_addresses(). */
int api_set_tls_addresses(struct api *api, const char *addresses, struct err *err);
/* Returns the port of the TLS listener, or 0. Cannot fail. */
int api_port(const struct api *api);
/* Call these after a change, so that watches report it to their clients. */
void api_model_changed(struct api *api);
void api_host_reports_changed(struct api *api);
/* Adds the progress of this host's imports, which `soft` borrows. */
void api_import_progress(const struct api *api, Gantry__HostSoft *soft);
/* Closes listeners and clients, frees the API later, and then calls on_closed once. */
void api_close(struct api *api, void (*on_closed)(void *data), void *data);
