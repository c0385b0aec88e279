/* Determines who has sent a request, and records it in the audit log. */
#include <arpa/inet.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/audit/audit_entry.h"
#include "clusterd/daemon/audit/audit_log.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/pb/pb.h"

#define WAY(x) GANTRY__WAY__WAY_##x
#define MAPPED "::ffff:"

/* ---- who */

const char *api__https_client_address(const struct api_client *client, const Gantry__CtlMessage *m)
{
	bool login = m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN;
	const char *address = login ? m->login->address : m->address;
	struct in6_addr bytes;

	if ((!login && !*m->credential) ||
	    (client->remote ? !api__forwarding_worker(client, m)
			    : client->unprivileged && client->uid != client->api->config.httpd_uid))
		return NULL;
	/* A socket for IPv6 reports its IPv4 clients in this form. */
	if (strncmp(address, MAPPED, strlen(MAPPED)) == 0 && strchr(address, '.'))
		address += strlen(MAPPED);
	return inet_pton(AF_INET, address, &bytes) == 1 || inet_pton(AF_INET6, address, &bytes) == 1 ? address : NULL;
}

static char *direct_client_address(const struct api_client *client)
{
	const char *peer = rpc_conn_remote_cert_hostname(client->conn), *label = rpc_conn_remote_address(client->conn);
	const char *port = strrchr(label, ':');

	if (!client->remote)
		return client->unprivileged ? str_printf("uid %u", (unsigned)client->uid) : str_dup("");
	return peer ? str_dup(peer) : str_printf("%.*s", port ? (int)(port - label) : 0, label);
}

Gantry__Actor *api__request_actor(const struct api_client *client)
{
	const Gantry__CtlMessage *m = client->message;
	const struct model *model = client->api->ops.model(client->api->data);
	const Gantry__Task *import = client->import_task ? model_task(model, client->import_task) : NULL;

	if (import && import->by)
		return pb_clone(import->by);
	Gantry__Actor *by = PB_NEW(Gantry__Actor, gantry__actor__init);
	bool trusted = !client->unprivileged && (!client->remote || rpc_conn_remote_cert_hostname(client->conn));
	const char *https = api__https_client_address(client, m);
	_cleanup_free_ char *own = direct_client_address(client);
	const Gantry__Token *token = NULL;

	if (*m->credential) {
		char hash[CREDENTIAL_HEX + 1];

		credential_hash(m->credential, hash);
		token = access_find_token(model, hash);
	} else if (trusted && m->body_case != GANTRY__CTL_MESSAGE__BODY_LOGIN) {
		pb_set_string(&by->user, "root");
	}
	if (token && m->body_case != GANTRY__CTL_MESSAGE__BODY_LOGIN) {
		pb_set_string(&by->user, token->user);
		pb_set_string(&by->token, token->name);
	}
	by->via = !https || m->relayed				 ? WAY(CLI)
		  : !*m->credential || (token && token->session) ? WAY(CONSOLE)
								 : WAY(API);
	by->address = https && client->remote ? str_printf("%s via %s", https, own) : str_dup(https ?: own);
	pb_set_string(&by->host, client->api->config.host);
	return by;
}

void api__set_command_actor(const struct api_request *r, Gantry__Command *command)
{
	command->by = r->by;
	command->object = audit_entry_command_target(r->api->ops.model(r->api->data), command);
}

/* ---- recording */

static void record_audit_entry(struct api *api, Gantry__AuditEntry *e, Gantry__Status status, const char *why)
{
	audit_entry_set_outcome(e, status, why);
	if (api->config.audit)
		audit_log_add(api->config.audit, e);
	else
		gantry__audit_entry__free_unpacked(e, NULL);
}

void api__audit_request_as_actor(struct api *api, const Gantry__Actor *by, const Gantry__CtlMessage *m,
				 Gantry__Status status, const char *why)
{
	Gantry__AuditEntry *e = audit_entry_of_request(api__model(api), by, m, clock_wall_ms());

	/* Strangers do not get to write texts into the log. */
	if (!*by->user) {
		pb_set_string(&e->object, NULL);
		pb_set_string(&e->details, NULL);
	}
	record_audit_entry(api, e, status, why);
}

void api__audit_request(struct api_client *client, Gantry__Status status, const char *why)
{
	Gantry__Actor *by = api__request_actor(client);

	api__audit_request_as_actor(client->api, by, client->message, status, why);
	gantry__actor__free_unpacked(by, NULL);
}

void api__audit_action(struct api_client *client, const char *action, const char *object, Gantry__Status status,
		       const char *why)
{
	Gantry__AuditEntry *e = audit_entry_new(NULL, action, clock_wall_ms());

	e->by = api__request_actor(client);
	pb_set_string(&e->object, object);
	record_audit_entry(client->api, e, status, why);
}

void api__audit_authorization_result(struct api_client *client, const struct err *refusal)
{
	struct access_object on;

	if (!refusal && !client->message->dry_run && audit_entry_is_required(client->message))
		api__audit_request(client, STATUS(OK), "");
	/* The web console keeps asking about the cluster, also for users who may only see some domains. */
	else if (refusal && access_right_for_query(client->message, &on) != RIGHT_VIEW)
		api__audit_request(client, STATUS(PERMISSION), refusal->text);
}

void api__audit_unlogged_command(struct api_request *r, const Gantry__CommandResult *result)
{
	Gantry__Command *command;
	Gantry__AuditEntry *e;

	/* Clients repeat a command after RETRY. */
	if (result->log_index || result->status == STATUS(RETRY) || !r->command.len || r->dry_run)
		return;
	command = gantry__command__unpack(NULL, r->command.len, r->command.data);
	if (!command)
		return;
	command->time_ms = clock_wall_ms();
	e = audit_entry_of_command(command);
	audit_entry_add_details(e, command);
	record_audit_entry(r->api, e, result->status, result->text);
	gantry__command__free_unpacked(command, NULL);
}

void api__audit_refused_login(struct api *api, const Gantry__Actor *from, const char *user, const char *why)
{
	Gantry__AuditEntry *e = audit_entry_new(from, "login", clock_wall_ms());
	bool unknown = user && !access_find_user(api__model(api), user);

	if (user)
		pb_set_string(&e->by->user, unknown ? NULL : user);
	record_audit_entry(api, e, STATUS(PERMISSION), unknown ? "there is no such user" : why);
}
