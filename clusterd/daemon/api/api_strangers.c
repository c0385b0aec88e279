/* Limits the resources of users other than root until they have sent a valid token, and ends what they have open
 * when the token or the right ends. One timer checks all these connections; it runs only while there are any. */
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/limits.h"

#define REVIEW_MS 500

static void set_limits(struct api_client *client)
{
	bool stranger = client->stranger && !*client->token;

	client->since_ms = uv_now(client->api->loop);
	rpc_conn_set_limits(client->conn, stranger ? LIMIT_RPC_ANONYMOUS_FRAME_BYTES : LIMIT_FRAME_BYTES,
			    stranger ? LIMIT_RPC_ANONYMOUS_QUEUE_BYTES : LIMIT_RPC_QUEUE_BYTES);
}

/* ---- the end of a token ------------------------------------------------------------ */

static const char *why_over(const struct model *m, const struct api_client *client)
{
	if (!access_user(m, client->name))
		return "your user was deleted";
	if (access_token(m, client->token))
		return client->session ? "your login is over: log in again" : "your token has expired";
	return client->session ? "you were logged out, or your password was changed: log in again"
			       : "your token was deleted";
}

/* Ends what the client has open, and sends it the reason. Proposals are still answered, so that users who delete
 * their own token get the result. */
static void end_token(struct api_client *client, const char *why)
{
	api__console_end(client, why);
	api__watches_end(client, why);
	api__question_end(client->guest_command, why);
	api__question_end(client->image, why);
	api__question_end(client->pool, why);
	api__question_end(client->network, why);
	api__firewall_drop(client->firewall);
	*client->token = '\0';
	set_limits(client);
	if (client->n_requests)
		return;
	client->closing = true;
	rpc_conn_close(client->conn, why);
}

/* The token is still valid: ends what the user no longer has the right for. */
static void review_rights(const struct model *m, struct api_client *client, const Gantry__User *user)
{
	static const char why[] = "your right to do this was taken away";
	const Gantry__DomainAct *act = api__question_act(client->guest_command);
	const char *console = api__console_domain(client);

	/* If the domain was deleted, its console ends by itself. */
	if (console && model_domain(m, console) &&
	    access_check(m, user, RIGHT_CONSOLE, &(struct access_object){.domain = console}, NULL) < 0)
		api__console_end(client, why);
	if (act && model_domain(m, act->domain) &&
	    access_check(m, user, access_right_of_act(act), &(struct access_object){.domain = act->domain}, NULL) < 0)
		api__question_end(client->guest_command, why);
}

static void review(struct api_client *client)
{
	const struct model *m = client->api->ops.model(client->api->data);
	uint64_t now_ms = api__wall_ms();
	const Gantry__User *user;

	if (!*client->token) {
		if (client->stranger && uv_now(client->api->loop) - client->since_ms > LIMIT_API_STRANGER_MS) {
			client->closing = true;
			rpc_conn_close(client->conn, "no valid token was shown in time");
		}
		return;
	}
	if (client->reviewed == m->state->applied_index && now_ms < client->expires_ms)
		return;
	client->reviewed = m->state->applied_index;
	user = access_by_token(m, client->token, now_ms);
	if (user)
		review_rights(m, client, user);
	else
		end_token(client, why_over(m, client));
}

static void on_review(uv_timer_t *timer)
{
	struct api *api = timer->data;
	bool any = false;

	for (struct api_client *c = api->clients; c; c = c->next) {
		any |= c->stranger || *c->token;
		if (!c->closing)
			review(c);
	}
	if (!any)
		uv_timer_stop(timer);
}

static void look_again(struct api *api)
{
	if (!api->closing && !uv_is_active((uv_handle_t *)&api->review))
		uv_timer_start(&api->review, on_review, REVIEW_MS, REVIEW_MS);
}

void api__token_shown(struct api_client *client, const char *hash)
{
	const struct model *m = client->api->ops.model(client->api->data);
	const Gantry__Token *token = access_token(m, hash);

	if (strcmp(client->token, hash) == 0)
		return;
	strcpy(client->token, hash);
	str_set(&client->name, token->user);
	client->session = token->session;
	client->expires_ms = token->expires_ms;
	client->reviewed = m->state->applied_index;
	set_limits(client);
	look_again(client->api);
}

/* ---- limits of connections */

/* Counts the connections of a user of this host; others: those of all users except gantry-httpd. */
static unsigned count(const struct api *api, uid_t uid, bool others)
{
	unsigned n = 0;

	for (const struct api_client *c = api->clients; c; c = c->next)
		if (c->stranger && !c->refusal)
			n += others ? c->uid != api->config.httpd_uid : c->uid == uid;
	return n;
}

void api__admit(struct api_client *client)
{
	const struct api *api = client->api;

	if (!client->stranger)
		return;
	set_limits(client);
	look_again(client->api);
	if (client->uid == api->config.httpd_uid) {
		if (count(api, client->uid, false) > LIMIT_API_HTTPD)
			client->refusal = "gantry-httpd has too many connections to clusterd: try again";
	} else if (count(api, client->uid, false) > LIMIT_API_USER) {
		client->refusal = "you have too many connections to clusterd: close some";
	} else if (count(api, 0, true) > LIMIT_API_USERS) {
		client->refusal = "too many users of this host are connected to clusterd: try again";
	}
}
