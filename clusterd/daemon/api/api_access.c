/* Checks whether a client may send a request. Root of this host and the members of the cluster may do everything.
 * Other users need a token, and their rights decide (clusterd/core/model/access/access.h). If a request of root
 * contains a token, the rights of the token's user apply. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_worker.h"
#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/daemon/api/api_import.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/command_complete.h"
#include "clusterd/daemon/storage_request.h"
#include "lib/base/credential.h"

/* ---- requests */

/* Returns whether the message needs no token: it belongs to a login, or continues something that was permitted
 * before. */
static bool request_needs_no_token(const Gantry__CtlMessage *m)
{
	return m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_SETUP_REQUEST ||
	       (m->body_case == GANTRY__CTL_MESSAGE__BODY_ENDPOINTS_REQUEST && !*m->credential) ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT_MORE;
}

bool api__authentication_needs_newest_state(struct api_client *client, const Gantry__CtlMessage *m)
{
	char hash[CREDENTIAL_HEX + 1];

	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN)
		return true;
	if (!*m->credential || request_needs_no_token(m) || (client->remote && access_worker_may_request(m)) ||
	    api__identify_importer(client, m))
		return false;
	credential_hash(m->credential, hash);
	return !access_find_token(api__model(client->api), hash);
}

static void refuse_unauthenticated(struct api_client *client, const Gantry__CtlMessage *m)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlError error = GANTRY__CTL_ERROR__INIT;

	error.status = STATUS(PERMISSION);
	error.nobody = true;
	error.text = (char *)(*m->credential ? "this token is invalid or has expired: log in again, or ask an "
					       "administrator for a new one ('clusterctl token create')"
					     : "only root can send requests without a token; 'clusterctl token create' "
					       "creates one");
	/* The token may be newer than this host's state. Clients then try the next host. */
	if (*m->credential && !client->api->ops.is_current(client->api->data)) {
		error.status = STATUS(UNAVAILABLE);
		error.text = (char *)"the host has no quorum, and does not know this token: use another host";
	} else if (client->state_may_lag) {
		error.status = STATUS(UNAVAILABLE);
		error.text = (char *)"the host cannot catch up with the leader, and does not know this token: try "
				     "again, or use another host";
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_ERROR;
	message.error = &error;
	api__send(client, m->id, &message);
}

/* A session without the required second factor can add one, or end. */
static int check_session_has_second_factor(const struct model *model, const char *hash, const Gantry__CtlMessage *m,
					   struct err *err)
{
	const Gantry__Command *c = m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE ? m->propose->command : NULL;
	const Gantry__Token *token = access_find_token(model, hash);

	if (!access_session_lacks_factor(model, token) || m->body_case == GANTRY__CTL_MESSAGE__BODY_WHO_AM_I ||
	    (m->body_case == GANTRY__CTL_MESSAGE__BODY_FACTORS && !*m->factors->user) ||
	    (c && c->body_case == GANTRY__COMMAND__BODY_TOKEN_DELETE &&
	     strcmp(c->token_delete->name, token->name) == 0))
		return 0;
	return err_set_status(
		err, EACCES, STATUS(PERMISSION),
		"the cluster requires a second factor, and user '%s' has none: add one in the web console",
		token->user);
}

static bool check_request_rights(struct api_client *client, const struct model *model, Gantry__CtlMessage *m)
{
	Gantry__Command *command = m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE ? m->propose->command : NULL;
	struct err err = {0};
	int rc = client->user && !client->import_task ? check_session_has_second_factor(model, client->token, m, &err)
						      : 0;

	if (rc == 0 && api__replay_request(client, m))
		return false;
	if (rc == 0 && storage_request_complete(model, client->user, m, &err) == 0 &&
	    (!command || command_complete(model, command, &err) == 0) &&
	    access_resolve_project(model, client->user, m, &err) == 0 &&
	    (!client->user || access_check_query(model, client->user, m, &err) == 0))
		return true;
	api__audit_authorization_result(client, &err);
	api__send_error(client, m->id, (Gantry__Status)err.status, "%s", err.text);
	return false;
}

static bool authorize_api_request(struct api_client *client, const struct model *model, Gantry__CtlMessage *m)
{
	char hash[CREDENTIAL_HEX + 1];

	client->user = NULL;
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE && m->propose->command)
		m->propose->command->import_task = 0;
	if (api__identify_importer(client, m))
		return api__admit_importer_request(client, m) && check_request_rights(client, model, m);
	if (request_needs_no_token(m))
		return true;
	if (!*m->credential && !client->unprivileged)
		return check_request_rights(client, model, m);
	if (client->remote && access_worker_may_request(m))
		return true;
	credential_hash(m->credential, hash);
	client->user = access_user_by_token(model, hash, api__wall_ms());
	if (!client->user) {
		api__audit_request(client, STATUS(PERMISSION),
				   *m->credential ? "the token is invalid or has expired" : "no token");
		refuse_unauthenticated(client, m);
		return false;
	}
	api__set_client_token(client, hash);
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PRESENT)
		return false; /* only registers the token */
	return check_request_rights(client, model, m) && !api__refuse_excess_stream(client, m);
}

/* Replaces names of domains by uuids, because another domain may have the name when the request is carried out. */
bool api__authorize(struct api_client *client, Gantry__CtlMessage *m)
{
	const struct model *model = client->api->ops.model(client->api->data);

	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE)
		api__mark_fence_secrets(m->propose->command);
	if (!authorize_api_request(client, model, m) || api__refuse_unsupported_dry_run(client, m))
		return false;
	access_names_to_uuids(model, m);
	api__audit_authorization_result(client, NULL);
	return true;
}
