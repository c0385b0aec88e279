/* Limits the resources of users other than root until they have sent a valid token, and ends what they have open
 * when the token or the right ends. One timer checks all these connections; it runs only while there are any. */
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/api/checks/checks.h"
#include "lib/base/limits.h"

#define SESSION_RECHECK_MS 500

static void set_api_client_limits(struct api_client *client)
{
	bool unauthenticated = client->unprivileged && !*client->token;

	client->since_ms = uv_now(client->api->loop);
	rpc_conn_set_size_limits(client->conn, unauthenticated ? LIMIT_RPC_ANONYMOUS_FRAME_BYTES : LIMIT_FRAME_BYTES,
				 unauthenticated ? LIMIT_RPC_ANONYMOUS_QUEUE_BYTES : LIMIT_RPC_QUEUE_BYTES);
}

/* ---- the end of a token ------------------------------------------------------------ */

static const char *token_invalid_reason(const struct model *m, const struct api_client *client)
{
	if (!access_find_user(m, client->name))
		return "your user was deleted";
	if (access_find_token(m, client->token))
		return client->session ? "your session has expired: log in again" : "your token has expired";
	return client->session ? "you were logged out, or your password was changed: log in again"
			       : "your token was deleted";
}

/* Ends what the client has open, and sends it the reason. Proposals are still answered, so that users who delete
 * their own token get the result. So is a request that waits for the leader. */
static void end_client_session(struct api_client *client, const char *why)
{
	api__console_end(client, why);
	api__watches_end(client, why);
	api__agent_query_deny(client->guest_command, why);
	api__agent_query_deny(client->image, why);
	api__slow_requests_deny(client, why);
	api__repository_recheck_query(client->repository, NULL, why);
	api__firewall_cancel_query(client->firewall);
	*client->token = '\0';
	set_api_client_limits(client);
	if (client->n_requests || client->read_wait.parked.packed.len)
		return;
	client->closing = true;
	rpc_conn_close(client->conn, why);
}

/* The token is still valid: ends what the user no longer has the right for. */
static void recheck_client_rights(const struct model *m, struct api_client *client, const Gantry__User *user)
{
	static const char why[] = "your right to do this was revoked";
	const Gantry__DomainAct *act = api__guest_command_of_query(client->guest_command);
	const char *console = api__console_domain(client);

	api__repository_recheck_query(client->repository, user, why);
	/* If the domain was deleted, its console ends by itself. */
	if (console && model_domain(m, console) &&
	    access_check(m, user, RIGHT_CONSOLE, &(struct access_object){.domain = console}, NULL) < 0)
		api__console_end(client, why);
	if (act && model_domain(m, act->domain) &&
	    access_check(m, user, access_right_for_guest_action(act), &(struct access_object){.domain = act->domain},
			 NULL) < 0)
		api__agent_query_deny(client->guest_command, why);
}

static void recheck_client_session(struct api_client *client)
{
	const struct model *m = client->api->ops.model(client->api->data);
	uint64_t now_ms = api__wall_ms();
	const Gantry__User *user;

	if (!*client->token) {
		if (client->unprivileged && !client->forward &&
		    uv_now(client->api->loop) - client->since_ms > LIMIT_API_UNAUTHENTICATED_MS) {
			client->closing = true;
			rpc_conn_close(client->conn, "no valid token was shown in time");
		}
		return;
	}
	if (client->reviewed == m->state->applied_index && now_ms < client->expires_ms)
		return;
	client->reviewed = m->state->applied_index;
	user = access_user_by_token(m, client->token, now_ms);
	if (user)
		recheck_client_rights(m, client, user);
	else
		end_client_session(client, token_invalid_reason(m, client));
}

static void on_session_recheck_timer(uv_timer_t *timer)
{
	struct api *api = timer->data;
	bool any = false;

	for (struct api_client *c = api->clients; c; c = c->next) {
		any |= c->unprivileged || *c->token;
		if (!c->closing)
			recheck_client_session(c);
	}
	if (!any)
		uv_timer_stop(timer);
}

static void schedule_session_recheck(struct api *api)
{
	if (!api->closing && !uv_is_active((uv_handle_t *)&api->review))
		uv_timer_start(&api->review, on_session_recheck_timer, SESSION_RECHECK_MS, SESSION_RECHECK_MS);
}

void api__set_client_token(struct api_client *client, const char *hash)
{
	const struct model *m = client->api->ops.model(client->api->data);
	const Gantry__Token *token = access_find_token(m, hash);

	if (strcmp(client->token, hash) == 0)
		return;
	strcpy(client->token, hash);
	str_set(&client->name, token->user);
	client->session = token->session;
	client->expires_ms = token->expires_ms;
	client->reviewed = 0; /* what it has open was permitted for another token */
	set_api_client_limits(client);
	schedule_session_recheck(client->api);
}

/* ---- limits of connections */

/* Counts the connections of a user of this host; others: those of all users except gantry-httpd. */
static unsigned count_unix_user_connections(const struct api *api, uid_t uid, bool others)
{
	unsigned n = 0;

	for (const struct api_client *c = api->clients; c; c = c->next)
		if (c->unprivileged && !c->remote && !c->refusal)
			n += others ? c->uid != api->config.httpd_uid : c->uid == uid;
	return n;
}

void api__limit_unprivileged_client(struct api_client *client)
{
	const struct api *api = client->api;

	if (!client->unprivileged)
		return;
	set_api_client_limits(client);
	schedule_session_recheck(client->api);
	if (client->uid == api->config.httpd_uid) {
		if (count_unix_user_connections(api, client->uid, false) > LIMIT_API_HTTPD)
			client->refusal = "gantry-httpd has too many connections to clusterd: try again";
	} else if (count_unix_user_connections(api, client->uid, false) > LIMIT_API_USER) {
		client->refusal = "you have too many connections to clusterd: close some";
	} else if (count_unix_user_connections(api, 0, true) > LIMIT_API_USERS) {
		client->refusal = "too many users of this host are connected to clusterd: try again";
	}
}

/* The clients of workers must not use up the connections that the other hosts need. */
void api__limit_worker_client(struct api_client *client)
{
	const char *name = rpc_conn_remote_cert_hostname(client->conn);
	const Gantry__Host *peer = name ? model_host(api__model(client->api), name) : NULL;
	unsigned n = 0;

	client->since_ms = uv_now(client->api->loop);
	if (!peer || !peer->worker)
		return;
	for (const struct api_client *c = client->api->clients; c; c = c->next)
		n += strcmp(rpc_conn_remote_cert_hostname(c->conn) ?: "", name) == 0;
	if (n > LIMIT_API_WORKER)
		client->refusal = "this worker has too many connections to clusterd: try again";
	client->unprivileged = true;
	rpc_conn_release_client_slot(client->conn);
	schedule_session_recheck(client->api);
}

/* Over HTTPS all users share the connections of gantry-httpd, and a stream or a clusterctl occupies one. */
bool api__refuse_excess_stream(struct api_client *client, const Gantry__CtlMessage *m)
{
	const struct api *api = client->api;
	unsigned n = 0;

	if (client->relayed)
		return false;
	if (!m->relayed && m->body_case != GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_WATCH_TASK)
		return false;
	for (const struct api_client *c = api->clients; c; c = c->next)
		n += c != client && (c->relayed || c->console || c->guest_command || c->n_watches) && c->name &&
		     strcmp(c->name, client->user->name) == 0;
	if (n < LIMIT_USER_CONNECTIONS || access_check(api->ops.model(api->data), client->user, RIGHT_CLUSTER,
						       &(struct access_object){0}, NULL) == 0) {
		client->relayed = m->relayed;
		return false;
	}
	api__send_error(
		client, m->id, STATUS(RETRY),
		"you have %d commands, consoles and event streams open on host '%s', which is the limit: close some",
		LIMIT_USER_CONNECTIONS, api->config.host);
	if (m->relayed) {
		client->closing = true;
		rpc_conn_close(client->conn, NULL);
	}
	return true;
}
