/* Begins the session of a user who has logged in, with a password or by OpenID Connect. */
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/login_limit.h"
#include "lib/base/credential.h"
#include "lib/pb/pb.h"

#define SESSION_MS (12ull * 3600 * 1000)

void api__send_login_session(struct api_request *r, const Gantry__CommandResult *result)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlLoggedIn in = GANTRY__CTL_LOGGED_IN__INIT;
	char hash[CREDENTIAL_HEX + 1];

	if (!r->client)
		return;
	if (result->status != STATUS(OK)) {
		api__send_error(r->client, r->id, result->status, "%s", result->text);
		return;
	}
	if (r->origin)
		login_limit_clear_failures(r->api->login_limit, r->origin, r->name);
	credential_hash(r->secret, hash);
	in.must_enroll = access_session_lacks_factor(api__model(r->api), access_find_token(api__model(r->api), hash));
	in.token = r->secret;
	in.user = r->name;
	in.valid_ms = SESSION_MS;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_LOGGED_IN;
	message.logged_in = &in;
	api__send_with_secrets(r->client, r->id, &message);
}

void api__begin_login_session(struct api_request *r, const char *user, const char *password_hash,
			      Gantry__FactorUse *factor)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdTokenCreate add = GANTRY__CMD_TOKEN_CREATE__INIT;
	Gantry__Token token = GANTRY__TOKEN__INIT;
	char secret[CREDENTIAL_HEX + 1], hash[CREDENTIAL_HEX + 1], name[CREDENTIAL_LOGIN_CHARS];
	struct err err = {0};

	r->then = api__send_login_session;
	r->name = str_dup(user);
	if (credential_generate(secret, &err) < 0) {
		api__end_request_with_status(r, STATUS(FAILED), err.text);
		return;
	}
	credential_hash(secret, hash);
	credential_login_token_name(secret, name);
	pb_set_string(&r->by->user, user);
	pb_set_string(&r->by->token, name);
	token.name = name;
	token.user = r->name;
	token.hash = hash;
	token.session = true;
	add.pam_groups = r->pam_groups;
	add.n_pam_groups = r->n_pam_groups;
	token.oidc_mfa = r->oidc_mfa;
	add.token = &token;
	add.valid_ms = SESSION_MS;
	add.factor = factor;
	add.password_hash = (char *)password_hash;
	command.body_case = GANTRY__COMMAND__BODY_TOKEN_CREATE;
	command.token_create = &add;
	r->secret = str_dup(secret);
	api__propose(r, &command);
}
