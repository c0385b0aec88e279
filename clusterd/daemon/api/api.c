#include "clusterd/daemon/api/api.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterd/daemon/api/api_import.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/api/checks/checks.h"
#include "clusterd/daemon/auth/login_limit.h"
#include "clusterd/daemon/request_queue.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc_call.h"

static void handle_api_request(struct api_client *client, Gantry__CtlMessage *m);

/* ---- A worker follows the reports of the other hosts only while its clients need them (soft_state.h). So the first
 * such request waits a moment, until the member has sent them. */

static bool request_needs_host_reports(const struct api_client *client, const Gantry__CtlMessage *m)
{
	/* Such a request is refused or passed on. */
	if ((client->unprivileged && !*m->credential) || api__is_request_for_member(client, m))
		return false;
	return m->body_case == GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_OVERVIEW_REQUEST ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_PLAN_REQUEST;
}

/* Returns true, and takes ownership of the request, if it has to wait for them. */
static bool defer_until_host_reports_arrive(struct api_client *client, Gantry__CtlMessage *m, const struct frame *frame)
{
	if (!request_needs_host_reports(client, m) || api__subscribe_host_reports(client->api) ||
	    client->n_held == LIMIT_API_REQUESTS)
		return false;
	if (!client->held)
		client->held = mem_alloc(LIMIT_API_REQUESTS * sizeof(*client->held));
	client->held[client->n_held++] = request_park(m, frame);
	return true;
}

/* Handles the client's held requests if the reports have arrived. */
static void resume_deferred_requests(struct api_client *client)
{
	if (!client->n_held || !api__subscribe_host_reports(client->api))
		return;
	while (client->n_held && !client->closing) {
		Gantry__CtlMessage *m = request_unpack_parked(&client->held[0]);

		buf_free(&client->held[0].packed);
		memmove(client->held, client->held + 1, --client->n_held * sizeof(*client->held));
		handle_api_request(client, m);
	}
}

static void free_deferred_requests(struct api_client *client)
{
	while (client->n_held)
		buf_free(&client->held[--client->n_held].packed);
	free(client->held);
	buf_free(&client->read_wait.parked.packed);
}

/* ---- clients */

#define FORMER_HOST "this certificate belongs to a host that is not a member of the cluster (any more)"

/* Returns why the peer may not send this request, or NULL if it may. Local clients are checked by api__authorize(). */
static const char *remote_request_denial_reason(struct api_client *client, const Gantry__CtlMessage *m)
{
	const struct model *model = client->api->ops.model(client->api->data);
	const char *peer;

	if (!client->remote)
		return NULL;
	peer = rpc_conn_remote_cert_hostname(client->conn);
	/* Removed hosts send this to find out that they were removed. */
	if (peer && m->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP_CHECK)
		return NULL;
	if (rpc_conn_has_revoked_key(client->conn))
		return m->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP_CHECK ? NULL : FORMER_HOST;
	if (!peer)
		return m->body_case == GANTRY__CTL_MESSAGE__BODY_JOIN ||
				       m->body_case == GANTRY__CTL_MESSAGE__BODY_PEER_CALL ||
				       m->body_case == GANTRY__CTL_MESSAGE__BODY_CERTIFICATE_RENEW ||
				       m->body_case == GANTRY__CTL_MESSAGE__BODY_HOST_CHECK
			       ? NULL
			       : "without the certificate of a cluster host only joining is allowed: run this on a "
				 "host of the cluster";
	if (model->state->n_hosts && !model_host(model, peer))
		return FORMER_HOST;
	return NULL;
}

static void deny_api_request(struct api_client *client, const char *why)
{
	/* Hosts send these by themselves, also before the others know them. */
	if (client->message->body_case != GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCH &&
	    client->message->body_case != GANTRY__CTL_MESSAGE__BODY_USAGE_PULL &&
	    client->message->body_case != GANTRY__CTL_MESSAGE__BODY_CA_KEY &&
	    client->message->body_case != GANTRY__CTL_MESSAGE__BODY_LINK)
		api__audit_request(client, STATUS(PERMISSION), why);
	api__send_error(client, client->message->id, STATUS(PERMISSION), "%s", why);
}

static void dispatch_console_request(struct api_client *client, Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN)
		api__on_console_open(client, m->id, m->console_open);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA)
		api__on_console_data(client, m->console_data);
	else
		api__on_console_close(client);
}

/* Handles requests that an agent, another program or a thread answers. */
static void dispatch_api_query(struct api_client *client, Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_IMAGE_READ)
		api__on_saved_image_read(client, m->id, m->image_read);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST &&
		 m->repository_request->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_CHANGE_KEY)
		api__on_repository_key_change(client, m->id, m->repository_request);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST)
		api__on_repository_request(client, m->id, m->repository_request);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_NOTIFY_TEST)
		api__on_notify_test(client, m->id, m->notify_test);
	else
		api__on_usage_request(client, m);
}

static void on_cluster_join_request(struct api_client *client, Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_JOIN)
		api__on_join(client, m->id, m->join);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_TOKEN)
		api__on_join_token_request(client, m->id);
	else
		api__on_join_precheck(client, m->id, m->host_check);
}

/* Handles requests for disaster recovery. */
static void on_disaster_recovery_request(struct api_client *client, Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP_CHECK)
		api__on_membership_check(client, m->id, m->membership_check);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_RECOVER)
		api__on_quorum_recovery(client, m->id, m->recover);
	else
		api__on_cluster_backup(client, m->id, m->backup);
}

static void dispatch_guest_command(struct api_client *client, Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT)
		api__on_guest_command(client, m->id, m->domain_act);
	else
		api__on_guest_command_next_part(client);
}

static void dispatch_other_api_request(struct api_client *client, Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_FACTORS)
		api__on_second_factor_request(client, m->id, m->factors);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PEER_ALLOW_TOKEN)
		api__on_peer_cluster_allow(client, m->id, m->peer_allow_token);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_OVERVIEW_REQUEST)
		api__on_overview(client, m->id);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PEER_CALL)
		api__on_peer_cluster_request(client, m->id, m->peer_call);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CHECK_POOL ||
		 m->body_case == GANTRY__CTL_MESSAGE__BODY_CHECK_NETWORK)
		api__on_host_comparison(client, m);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CLUSTER_EXPORT)
		api__on_cluster_export(client, m->id, m->cluster_export);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CLUSTER_FILE_COMPARE ||
		 m->body_case == GANTRY__CTL_MESSAGE__BODY_CLUSTER_FILE_APPLY)
		api__on_cluster_file(client, m);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_HOST_LIVE_UPDATE)
		api__on_host_live_update(client, m->id, m->host_live_update);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_BALANCE_APPLY)
		api__on_balance_apply(client, m->id, m->balance_apply);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_OIDC_REQUEST)
		api__on_oidc_request(client, m->id, m->oidc_request);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBER_FILES)
		api__on_corosync_files_request(client, m->id);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_LINK_PROBE)
		api__on_link_probe(client, m->id, m->link_probe);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_BUG_REPORT ||
		 m->body_case == GANTRY__CTL_MESSAGE__BODY_HOST_FILES)
		api__on_bug_report(client, m);
	else if (!api__on_firewall(client, m) && !api__on_certificate_request(client, m))
		api__send_error(client, m->id, STATUS(USAGE),
				"clusterd %s does not support this request: clusterctl may be of a newer release",
				GANTRY_VERSION);
}

static void on_propose_command_request(struct api_client *client, uint64_t id, Gantry__Command *command)
{
	struct api_request *r = api__prepare_proposal(client, id, NULL, command);

	if (!r)
		return;
	api__bind_cmd_to_volume_transfer(r, command);
	if (command->body_case == GANTRY__COMMAND__BODY_LINK_SET && !command->link_set->force)
		api__probe_and_propose_link_set(r, command);
	else if (command->body_case == GANTRY__COMMAND__BODY_IMPORT_START)
		api__propose_import(r, command);
	else
		api__probe_and_propose(r, command);
}

static void dispatch_api_request(struct api_client *client, Gantry__CtlMessage *m)
{
	switch (m->body_case) {
	case GANTRY__CTL_MESSAGE__BODY_PROPOSE:
		on_propose_command_request(client, m->id, m->propose->command);
		break;
	case GANTRY__CTL_MESSAGE__BODY_LOGIN:
		api__on_login(client, m->id, m->login);
		break;
	case GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST:
		api__on_cluster_status(client, m->id);
		break;
	case GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST:
		api__on_cluster_state_request(client, m->id, m->model_request);
		break;
	case GANTRY__CTL_MESSAGE__BODY_WATCH_TASK:
		api__on_watch_task(client, m->id, m->watch_task->task_id);
		break;
	case GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS:
		api__on_watch_events(client, m->id, m->watch_events);
		break;
	case GANTRY__CTL_MESSAGE__BODY_JOIN:
	case GANTRY__CTL_MESSAGE__BODY_HOST_CHECK:
	case GANTRY__CTL_MESSAGE__BODY_TOKEN:
		on_cluster_join_request(client, m);
		break;
	case GANTRY__CTL_MESSAGE__BODY_CA_KEY:
		api__on_ca_key_request(client, m->id);
		break;
	case GANTRY__CTL_MESSAGE__BODY_WHAT_IF:
		api__on_simulate_host_failure(client, m->id, m->what_if);
		break;
	case GANTRY__CTL_MESSAGE__BODY_PLAN_REQUEST:
		api__on_plan_placement_request(client, m->id, m->plan_request);
		break;
	case GANTRY__CTL_MESSAGE__BODY_FENCE_TEST:
		api__on_fence_test(client, m->id, m->fence_test);
		break;
	case GANTRY__CTL_MESSAGE__BODY_HOST_POWER_ON:
		api__on_host_power_on(client, m->id, m->host_power_on);
		break;
	case GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECK:
		api__on_migrate_check(client, m->id, m->migrate_check);
		break;
	case GANTRY__CTL_MESSAGE__BODY_CPU_BASELINE:
		api__on_cpu_baseline(client, m->id);
		break;
	case GANTRY__CTL_MESSAGE__BODY_IMAGE_READ:
	case GANTRY__CTL_MESSAGE__BODY_USAGE_REQUEST:
	case GANTRY__CTL_MESSAGE__BODY_USAGE_PULL:
	case GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST:
	case GANTRY__CTL_MESSAGE__BODY_NOTIFY_TEST:
		dispatch_api_query(client, m);
		break;
	case GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT:
	case GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT_MORE:
		dispatch_guest_command(client, m);
		break;
	case GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP_CHECK:
	case GANTRY__CTL_MESSAGE__BODY_RECOVER:
	case GANTRY__CTL_MESSAGE__BODY_BACKUP:
		on_disaster_recovery_request(client, m);
		break;
	case GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN:
	case GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA:
	case GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE:
		dispatch_console_request(client, m);
		break;
	default:
		dispatch_other_api_request(client, m);
	}
}

/* Frees the client and cancels its requests. */
static void api_client_free(struct api_client *client)
{
	struct api_client **at = &client->api->clients;

	client->closing = true;
	api__console_client_gone(client);
	api__agent_query_cancel(client->image);
	api__agent_query_cancel(client->guest_command);
	api__repository_cancel_query(client->repository);
	api__notify_test_cancel(client->notify_test);
	api__firewall_cancel_query(client->firewall);
	api__fence_tests_client_gone(client);
	api__migrate_checks_client_gone(client);
	api__volume_transfers_client_gone(client);
	api__usage_client_gone(client);
	api__cancel_client_forwarding(client);
	free_deferred_requests(client);
	request_queue_drop_client(client->api->queue, client);
	api__join_precheck_client_gone(client);
	for (struct api_request *r = client->requests; r; r = r->next) {
		r->client = NULL;
		if (r->cancel)
			r->cancel(r->cancel_data);
	}
	while (*at != client)
		at = &(*at)->next;
	*at = client->next;
	api__watches_free(client);
	api__free_cluster_backup(client);
	api__cancel_repository_key_change(client);
	free(client->name);
	free(client);
}

/* Hands the connection over to the log, as another host's clusterd has requested. */
static void on_member_link_request(struct api_client *client, uint64_t id, const Gantry__CtlLink *link)
{
	struct api *api = client->api;
	struct rpc_conn *conn = client->conn;
	const Gantry__Host *host = api__identify_connecting_host(client, id, link);

	if (!host)
		return;
	api_client_free(client);
	api->ops.take_link(api->data, host->node_id, link->worker != 0, conn);
}

static void on_request_scheduled(void *data, Gantry__CtlMessage *m, const struct frame *frame, bool has_waited)
{
	struct api_client *client = data;

	if (has_waited)
		rpc_conn_pause_reading(client->conn, false);
	if (client->closing)
		gantry__ctl_message__free_unpacked(m, NULL);
	else if (remote_request_denial_reason(client, m) ||
		 (!api__defer_until_caught_up(client, m, frame, handle_api_request) &&
		  !defer_until_host_reports_arrive(client, m, frame)))
		handle_api_request(client, m);
}

static void on_api_client_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct api_client *client = data;
	Gantry__CtlMessage *m = frame->kind == FRAME_CTL
					? pb_unpack(&gantry__ctl_message__descriptor, frame->len, frame->payload)
					: NULL;

	if (client->closing) {
		if (m)
			gantry__ctl_message__free_unpacked(m, NULL);
		return;
	}
	if (!m) {
		client->closing = true;
		rpc_conn_close(conn, "clusterd cannot read this request, or a text in it is not UTF-8");
		return;
	}
	if (request_queue_submit(client->api->queue, client, m, frame))
		rpc_conn_pause_reading(conn, true);
}

static void authorize_and_dispatch_request(struct api_client *client, Gantry__CtlMessage *m)
{
	if (api__refuse_member_only_request(client, m))
		return;
	if (api__is_request_for_member(client, m))
		api__forward_to_member(client, m);
	else if (api__authorize(client, m) && !api__return_request_to_worker(client, m) &&
		 !api__on_audit_query(client, m) && !api__on_users_request(client, m) &&
		 !api__on_upload_or_download(client, m))
		dispatch_api_request(client, m);
}

static void handle_api_request(struct api_client *client, Gantry__CtlMessage *m)
{
	const char *why = remote_request_denial_reason(client, m);

	if (!why && m->body_case == GANTRY__CTL_MESSAGE__BODY_LINK) {
		on_member_link_request(client, m->id, m->link);
	} else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_COROSYNC_KEY_REQUEST && client->remote &&
		   rpc_conn_remote_cert_hostname(client->conn)) {
		api__on_corosync_key_request(client, m->id, m->corosync_key_request);
	} else {
		client->message = m;
		api__classify_remote_client(client, m);
		if (why)
			deny_api_request(client, why);
		else
			authorize_and_dispatch_request(client, m);
		client->message = NULL;
	}
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_api_client_open(struct rpc_conn *conn, void *data)
{
	struct api_client *client = data;

	api__limit_worker_client(client);
	if (client->refusal)
		rpc_conn_abort(conn, client->refusal);
}

static void on_api_client_writable(struct rpc_conn *conn, void *data)
{
	api__on_console_client_writable(data);
	api__on_repo_client_writable(data);
	api__on_bug_report_client_writable(data);
	api__on_forwarded_client_writable(data);
}

static void on_api_client_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct api_client *client = data;
	struct api *api = client->api;

	/* Hosts probe their links with connections that they reset before the handshake. */
	if (rc < 0 && client->remote && (rc != -ECONNRESET || rpc_conn_remote_cert_hostname(conn)))
		log_info("client %s: %s", rpc_conn_remote_address(conn), err->text);
	api_client_free(client);
	api__finish_close_if_idle(api);
}

static void accept_api_client(struct api *api, struct rpc_conn *conn, bool remote)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_api_client_open,
						       .on_frame = on_api_client_frame,
						       .on_close = on_api_client_close,
						       .on_drain = on_api_client_writable};
	struct api_client *client = mem_alloc(sizeof(*client));

	client->api = api;
	client->conn = conn;
	client->remote = remote;
	client->uid = rpc_conn_remote_uid(conn);
	client->unprivileged = !remote && client->uid != 0 && client->uid != geteuid();
	client->next = api->clients;
	api->clients = client;
	rpc_conn_set_callbacks(conn, &callbacks, client);
	api__limit_unprivileged_client(client);
	if (api->closing)
		client->refusal = "clusterd is shutting down";
	client->closing = client->refusal != NULL;
}

static void on_api_accept_unix(struct rpc_conn *conn, void *data)
{
	accept_api_client(data, conn, false);
}

static void on_api_accept_tls(struct rpc_conn *conn, void *data)
{
	accept_api_client(data, conn, true);
}

/* ---- beginning and end */

struct api *api_new(uv_loop_t *loop, const struct api_config *config, const struct api_ops *ops, void *data)
{
	struct api *api = mem_alloc(sizeof(*api));
	struct err err = {0};

	api->loop = loop;
	api->config = *config;
	api->ops = *ops;
	api->data = data;
	api->queue = request_queue_new(loop, on_request_scheduled);
	uv_timer_init(loop, &api->timer);
	uv_timer_init(loop, &api->review);
	api->timer.data = api->review.data = api;
	api->login_limit = mem_alloc(sizeof(*api->login_limit));
	api__volume_transfers_init(api);
	if (join_tokens_load(&api->tokens, config->tokens, &err) < 0)
		log_warning("join tokens that were given out are not valid any more: %s", err.text);
	return api;
}

int api_listen_unix(struct api *api, const char *path, struct err *err)
{
	int rc = rpc_listen_unix(api->loop, path, 1u << FRAME_CTL, on_api_accept_unix, api, &api->unix_listener, err);

	/* All users may connect. Those other than root need a token (api_access.c), as over HTTPS. */
	if (rc == 0 && chmod(path, 0666) < 0)
		rc = err_set(err, errno, "%s: %s", path, strerror(errno));
	return rc;
}

int api_listen_tls(struct api *api, const char *address, int port, struct tls_context *tls, struct err *err)
{
	int rc = rpc_listen_tls(api->loop, address, port, tls, false, 1u << FRAME_CTL | 1u << FRAME_LOG,
				on_api_accept_tls, api, &api->tls_listener, err);

	if (rc == 0) {
		api->tls = tls;
		tls->admits_revoked_clients = true;
		if (!api->config.worker)
			api__fetch_ca_key(api);
	}
	return rc;
}

int api_set_tls_addresses(struct api *api, const char *addresses, struct err *err)
{
	return rpc_listener_set_addresses(api->tls_listener, addresses, err);
}

int api_port(const struct api *api)
{
	return api->tls_listener ? rpc_listener_port(api->tls_listener) : 0;
}

void api_model_changed(struct api *api)
{
	api__volume_transfers_poll(api);
	api__imports_poll(api);
	for (struct api_client *c = api->clients; c; c = c->next)
		api__watches_update(c);
}

void api_host_reports_changed(struct api *api)
{
	api__imports_poll(api);
	for (struct api_client *c = api->clients; c; c = c->next) {
		resume_deferred_requests(c);
		api__watches_update(c);
	}
}

void api_close(struct api *api, void (*on_closed)(void *data), void *data)
{
	api->closing = true;
	api->on_closed = on_closed;
	api->closed_data = data;
	uv_timer_stop(&api->timer);
	rpc_call_cancel(api->key_call);
	if (api->unix_listener)
		rpc_listener_close(api->unix_listener);
	if (api->tls_listener)
		rpc_listener_close(api->tls_listener);
	api__fence_tests_close(api);
	api__migrate_checks_close(api);
	api__imports_close(api);
	api__volume_transfers_close(api);
	api__logins_close(api);
	api__oidc_close(api);
	for (size_t i = 0; i < API_REDACTED_BACKUPS; i++)
		gantry__backup__free_unpacked(TAKE_PTR(api->redacted_backups[i]), NULL);
	for (struct api_client *c = api->clients; c; c = c->next) {
		if (c->closing)
			continue;
		c->closing = true;
		rpc_conn_close(c->conn, "clusterd is shutting down");
	}
	api__finish_close_if_idle(api);
}
