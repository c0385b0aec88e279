/* Second factors: adds and deletes them, and checks them at a login whose password is right. */
#include <errno.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/totp.h"
#include "clusterd/daemon/auth/webauthn.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* ---- challenges */

static int new_webauthn_challenge(struct api *api, const char *user, char **field, struct err *err)
{
	struct api_factor_user *u = api__second_factor_state(api, user);
	int rc = credential_generate(u->challenge, err);

	u->challenge_ms = uv_now(api->loop);
	if (rc == 0)
		pb_set_string(field, u->challenge);
	return rc;
}

/* Returns the user's challenge only once; "" if there is none. Owner: caller. */
static char *take_webauthn_challenge(struct api *api, const char *user)
{
	struct api_factor_user *u = api__second_factor_state(api, user);
	char *challenge = str_dup(uv_now(api->loop) - u->challenge_ms < LIMIT_KEY_CHALLENGE_MS ? u->challenge : "");

	*u->challenge = '\0';
	return challenge;
}

static Gantry__FactorShown *second_factor_to_api_message(const Gantry__SecondFactor *f)
{
	Gantry__FactorShown *s = PB_NEW(Gantry__FactorShown, gantry__factor_shown__init);

	pb_set_string(&s->name, f->name);
	pb_set_string(&s->kind, *f->totp_secret ? "totp" : "webauthn");
	s->created_ms = f->created_ms;
	if (*f->totp_secret)
		return s;
	pb_set_string(&s->origin, f->origin);
	s->rp_id = webauthn_rp_id(f->origin);
	s->key_id = mem_alloc(2 * f->key_id.len + 1);
	credential_bytes_to_hex(f->key_id.data, f->key_id.len, s->key_id);
	return s;
}

/* ---- logins */

void api__request_second_factor(struct api_request *r, const Gantry__CommandResult *result)
{
	const Gantry__User *user = access_find_user(api__model(r->api), r->name);
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct err err = {0};

	if (!r->client)
		return;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_FACTOR_NEEDED;
	message.factor_needed = PB_NEW(Gantry__CtlFactorNeeded, gantry__ctl_factor_needed__init);
	pb_set_string(&message.factor_needed->detail, result->text);
	for (size_t i = 0; i < user->n_factors; i++)
		PB_APPEND(message.factor_needed, factors, second_factor_to_api_message(user->factors[i]));
	if (new_webauthn_challenge(r->api, user->name, &message.factor_needed->challenge, &err) == 0)
		api__send(r->client, r->id, &message);
	else
		api__send_error(r->client, r->id, STATUS(FAILED), "%s", err.text);
	gantry__ctl_factor_needed__free_unpacked(message.factor_needed, NULL);
}

static void on_wrong_code_counted(struct api_request *r, const Gantry__CommandResult *result)
{
	bool counted = result->status == STATUS(OK);

	if (r->client)
		api__send_error(r->client, r->id, counted ? STATUS(PERMISSION) : result->status, "%s",
				counted ? r->secret : result->text);
}

/* The client learns nothing about a code that the cluster has not counted. The command has no actor, because the audit
 * log has the refused login. */
void api__count_wrong_code(struct api_request *r, const char *user, const char *why)
{
	Gantry__CmdSecondFactorFail body = GANTRY__CMD_SECOND_FACTOR_FAIL__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	body.user = (char *)user;
	command.body_case = GANTRY__COMMAND__BODY_SECOND_FACTOR_FAIL;
	command.second_factor_fail = &body;
	r->secret = str_dup(why);
	r->then = on_wrong_code_counted;
	r->api->ops.propose(r->api->data, &command, api__on_proposal_result, r);
}

static int check_totp_code(const Gantry__User *user, const char *code, Gantry__FactorUse *use, struct err *err)
{
	bool used = false;

	if (access_check_code_pause(user, api__wall_ms(), err) < 0)
		return -EACCES;
	for (size_t i = 0; i < user->n_factors; i++) {
		use->name = user->factors[i]->name;
		use->counter = totp_match_code(user->factors[i]->totp_secret, code, api__wall_ms());
		if (use->counter > 0 && access_is_2fa_counter_fresh(user->factors[i], use->counter))
			return 0;
		used |= use->counter > 0;
	}
	return err_set(err, EKEYREJECTED,
		       used ? "this code was used already: wait for the next one" : "the code is wrong");
}

static int check_webauthn_key(struct api *api, const Gantry__User *user, const Gantry__KeyResponse *key,
			      Gantry__FactorUse *use, struct err *err)
{
	_cleanup_free_ char *challenge = take_webauthn_challenge(api, user->name);

	for (size_t i = 0; i < user->n_factors; i++) {
		const Gantry__SecondFactor *f = user->factors[i];
		uint32_t counter;

		if (f->key_id.len == 0 || !pb_bytes_equal(&f->key_id, &key->id))
			continue;
		if (webauthn_verify(api__model(api), key, challenge, f, &counter, err) < 0)
			return -EACCES;
		if (!access_is_2fa_counter_fresh(f, counter))
			return err_set(
				err, EACCES,
				"the security key '%s' is refused: its counter went back, so there may be a copy of it",
				f->name);
		use->name = f->name;
		use->counter = counter;
		return 0;
	}
	return err_set(err, EACCES, "this is not a security key of user '%s'", user->name);
}

int api__check_second_factor(struct api *api, const Gantry__CtlLogin *login, Gantry__FactorUse *use, struct err *err)
{
	const Gantry__User *user = access_find_user(api__model(api), login->user);

	if (!user || user->n_factors == 0)
		return 0;
	if (login->key)
		return check_webauthn_key(api, user, login->key, use, err);
	if (*login->code)
		return check_totp_code(user, login->code, use, err);
	return err_set(err, ENOKEY, "a second factor is needed: repeat the login with 'code' or 'key'");
}

/* ---- a user's factors */

static void list_second_factors(struct api_client *client, uint64_t id, const Gantry__User *user)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_FACTORS_ARE;
	message.factors_are = PB_NEW(Gantry__CtlFactorsAre, gantry__ctl_factors_are__init);
	pb_set_string(&message.factors_are->user, user->name);
	message.factors_are->oidc = *user->oidc_subject;
	for (size_t i = 0; i < user->n_factors; i++)
		PB_APPEND(message.factors_are, factors, second_factor_to_api_message(user->factors[i]));
	api__send(client, id, &message);
	gantry__ctl_factors_are__free_unpacked(message.factors_are, NULL);
}

static int offer_webauthn_registration(struct api *api, const char *user, const char *page,
				       Gantry__CtlFactorOffer *offer, struct err *err)
{
	_cleanup_free_ char *origin = webauthn_origin(api__model(api), page);

	if (!origin)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "security keys do not work with an IP address: open the console by a DNS name");
	offer->rp_id = webauthn_rp_id(origin);
	return new_webauthn_challenge(api, user, &offer->challenge, err);
}

static int offer_second_factor_enrollment(struct api_client *client, uint64_t id, const char *user,
					  const Gantry__CtlFactors *c, struct err *err)
{
	Gantry__CtlFactorOffer *body = PB_NEW(Gantry__CtlFactorOffer, gantry__ctl_factor_offer__init);
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	int rc = *c->origin ? offer_webauthn_registration(client->api, user, c->origin, body, err)
			    : totp_new_enrollment(api__model(client->api)->state->cluster_name, user, body, err);

	message.body_case = GANTRY__CTL_MESSAGE__BODY_FACTOR_OFFER;
	message.factor_offer = body;
	if (rc == 0)
		api__send_with_secrets(client, id, &message);
	gantry__ctl_factor_offer__free_unpacked(body, NULL);
	return rc;
}

static void propose_second_factor_command(struct api_client *client, uint64_t id, Gantry__Command *command)
{
	struct api_request *r = api__request_new(client, id);

	if (r)
		api__propose(r, command);
}

/* The code shows that the app has the secret, so that users cannot lock themselves out. */
static int register_totp(const Gantry__CtlFactors *c, Gantry__SecondFactor *f, struct err *err)
{
	if (!totp_secret_ok(c->totp_secret))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "a second factor needs 'key', or 'totp_secret' with at least 128 bits in base32");
	pb_set_string(&f->totp_secret, c->totp_secret);
	f->counter = totp_match_code(c->totp_secret, c->code, api__wall_ms());
	if (f->counter == 0)
		return err_set_status(
			err, EINVAL, STATUS(BAD_DATA),
			"the code is wrong: try the next one, and compare the clocks of the device and the host");
	return 0;
}

static int add_second_factor(struct api_client *client, uint64_t id, char *user, const Gantry__CtlFactors *c,
			     struct err *err)
{
	const struct model *m = api__model(client->api);
	_cleanup_free_ char *challenge = c->key ? take_webauthn_challenge(client->api, user) : NULL;
	Gantry__CmdSecondFactorCreate body = GANTRY__CMD_SECOND_FACTOR_CREATE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	int rc;

	body.user = user;
	if (client->user)
		body.session = access_find_token(m, client->token)->name;
	body.factor = PB_NEW(Gantry__SecondFactor, gantry__second_factor__init);
	pb_set_string(&body.factor->name, c->name);
	rc = c->key ? webauthn_register(m, c->key, challenge, body.factor, err) : register_totp(c, body.factor, err);
	command.body_case = GANTRY__COMMAND__BODY_SECOND_FACTOR_CREATE;
	command.second_factor_create = &body;
	if (rc == 0)
		propose_second_factor_command(client, id, &command);
	gantry__second_factor__free_unpacked(body.factor, NULL);
	return rc;
}

static void delete_second_factors(struct api_client *client, uint64_t id, char *user, char *name)
{
	Gantry__CmdSecondFactorDelete body = GANTRY__CMD_SECOND_FACTOR_DELETE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	body.user = user;
	body.name = name;
	command.body_case = GANTRY__COMMAND__BODY_SECOND_FACTOR_DELETE;
	command.second_factor_delete = &body;
	propose_second_factor_command(client, id, &command);
}

/* Neither a stolen API token nor a browser that was left open is enough to change the own factors. */
static int check_second_factor_request(struct api_client *client, const Gantry__User *user, const Gantry__CtlFactors *c,
				       struct err *err)
{
	const Gantry__Token *token = client->user ? access_find_token(api__model(client->api), client->token) : NULL;

	if (!user)
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no user '%.*s'; see 'clusterctl user list'",
				      LIMIT_NAME_CHARS, c->user);
	if (strlen(c->name) > LIMIT_FACTOR_NAME_CHARS)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "the name of a second factor has at most %d characters", LIMIT_FACTOR_NAME_CHARS);
	if (!*c->user && c->verb != GANTRY__FACTOR_VERB__FACTOR_VERB_LIST &&
	    (!token->session || token->created_ms + LIMIT_FACTOR_SESSION_MS < api__wall_ms()))
		return err_set_status(
			err, EACCES, STATUS(PERMISSION),
			"you can change your second factors only within %d minutes after a login: log in again",
			LIMIT_FACTOR_SESSION_MS / 60000);
	return 0;
}

void api__on_second_factor_request(struct api_client *client, uint64_t id, const Gantry__CtlFactors *c)
{
	const Gantry__User *user = *c->user ? access_find_user(api__model(client->api), c->user) : client->user;
	struct err err = {0};
	int rc = check_second_factor_request(client, user, c, &err);

	if (rc == 0 && c->verb == GANTRY__FACTOR_VERB__FACTOR_VERB_OFFER)
		rc = offer_second_factor_enrollment(client, id, user->name, c, &err);
	else if (rc == 0 && c->verb == GANTRY__FACTOR_VERB__FACTOR_VERB_ADD)
		rc = add_second_factor(client, id, user->name, c, &err);
	else if (rc == 0 && c->verb == GANTRY__FACTOR_VERB__FACTOR_VERB_DELETE)
		delete_second_factors(client, id, user->name, c->name);
	else if (rc == 0)
		list_second_factors(client, id, user);
	if (rc < 0 && err_exit_status(&err, rc) == STATUS(PERMISSION))
		api__audit_request(client, STATUS(PERMISSION), err.text);
	if (rc < 0)
		api__send_error(client, id, (Gantry__Status)err_exit_status(&err, rc), "%s", err.text);
}
