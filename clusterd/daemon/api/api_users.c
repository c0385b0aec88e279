/* Tells users who they are, and sets passwords and creates tokens for clients of the HTTPS API, which cannot calculate
 * hashes. Passwords are hashed in the thread pool, one at a time, so that the log always finds a free thread.
 *
 * Users change their own password and create their own tokens only in a login session and with their current password.
 * Otherwise a stolen token or an unattended browser would give access for good. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "clusterd/core/model/access/access_view.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/login_limit.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/rpc/password.h"
#include "lib/pb/pb.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x
/* For the limit on guessing, all sessions of a user count as one address. */
#define ORIGIN_FORMAT "sessions of %.50s"

/* A request that waits for the thread, or is in it. */
struct api_hashing {
	struct api_hashing *next;
	uv_work_t work;
	struct api_request *request;
	Gantry__CtlMessage *requested;
	char *known; /* the hash that the current password must match; NULL: none is needed */
	char *hash;  /* of the new password */
	int rc;
	struct err err;
};

/* ---- questions */

static void on_who_am_i(struct api_client *client, uint64_t id)
{
	const struct model *model = client->api->ops.model(client->api->data);
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	message.body_case = BODY(ME);
	message.me = access_view_own_rights(model, client->user, api__wall_ms());
	pb_set_string(&message.me->token, access_find_token(model, client->token)->name);
	message.me->must_enroll = access_session_lacks_factor(model, access_find_token(model, client->token));
	api__send(client, id, &message);
	gantry__ctl_me__free_unpacked(message.me, NULL);
}

static void on_initial_setup_status_request(struct api_client *client, uint64_t id)
{
	const Gantry__Access *access = client->api->ops.model(client->api->data)->state->access;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlSetup setup = GANTRY__CTL_SETUP__INIT;

	setup.has_users = access && access->n_users > 0;
	message.body_case = BODY(SETUP);
	message.setup = &setup;
	api__send(client, id, &message);
}

/* ---- commands */

static void propose_user_create_or_update(struct api_request *r, const char *name, const char *hash, bool is_new)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdUserSet set = GANTRY__CMD_USER_SET__INIT;

	set.name = (char *)name;
	set.password_hash = (char *)hash;
	set.is_new = is_new;
	command.body_case = GANTRY__COMMAND__BODY_USER_SET;
	command.user_set = &set;
	api__propose(r, &command);
}

void api__send_token(struct api_request *r, const Gantry__CommandResult *result)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlTokenMade made = GANTRY__CTL_TOKEN_MADE__INIT;

	if (!r->client)
		return;
	if (result->dry_run || result->replayed || result->key_reused) {
		api__send_command_result(r, result);
		return;
	}
	if (result->status != STATUS(OK)) {
		api__send_error(r->client, r->id, result->status, "%s", result->text);
		return;
	}
	made.name = r->name;
	made.token = r->secret;
	message.body_case = BODY(TOKEN_MADE);
	message.token_made = &made;
	api__send_with_secrets(r->client, r->id, &message);
}

static void add_api_token(struct api_request *r, const char *name, const char *user, uint32_t days)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdTokenCreate add = GANTRY__CMD_TOKEN_CREATE__INIT;
	Gantry__Token token = GANTRY__TOKEN__INIT;
	char secret[CREDENTIAL_HEX + 1], hash[CREDENTIAL_HEX + 1];
	struct err err = {0};

	if (credential_generate(secret, &err) < 0) {
		api__end_request_with_status(r, STATUS(FAILED), err.text);
		return;
	}
	credential_hash(secret, hash);
	token.name = r->name = str_dup(name);
	token.user = (char *)user;
	token.hash = hash;
	add.token = &token;
	add.valid_ms = (days ? days : CREDENTIAL_DAYS) * CREDENTIAL_DAY_MS;
	command.body_case = GANTRY__COMMAND__BODY_TOKEN_CREATE;
	command.token_create = &add;
	r->secret = str_dup(secret);
	r->then = api__send_token;
	api__propose(r, &command);
}

static void add_own_api_token(struct api_request *r, const Gantry__CtlOwnToken *requested)
{
	const Gantry__Access *access = r->api->ops.model(r->api->data)->state->access;
	_cleanup_free_ char *name = str_printf("%s.%s", r->user, requested->name);
	uint64_t now_ms = api__wall_ms();
	struct err err = {0};
	size_t n = 0;

	for (size_t i = 0; i < access->n_tokens; i++) {
		const Gantry__Token *t = access->tokens[i];

		n += !t->session && t->expires_ms > now_ms && strcmp(t->user, r->user) == 0;
	}
	if (n < LIMIT_OWN_TOKENS) {
		add_api_token(r, name, r->user, requested->days);
		return;
	}
	err_set(&err, ENOSPC, "you have %d tokens already, which is the limit: revoke one", LIMIT_OWN_TOKENS);
	api__end_request_with_status(r, STATUS(CONSTRAINT), err.text);
}

/* Proposes the command for a request that has passed all checks. hash: of its new password; NULL: it has none. */
static void propose_user_command(struct api_request *r, const Gantry__CtlMessage *m, const char *hash)
{
	if (m->body_case == BODY(USER_ADD))
		propose_user_create_or_update(r, m->user_add->name,
					      hash		 ? hash
					      : m->user_add->pam ? CREDENTIAL_BY_PAM
								 : "",
					      true);
	else if (m->body_case == BODY(PASSWORD_SET))
		propose_user_create_or_update(r, m->password_set->name, hash ? hash : CREDENTIAL_BY_PAM, false);
	else if (m->body_case == BODY(OWN_PASSWORD))
		propose_user_create_or_update(r, r->user, hash, false);
	else if (m->body_case == BODY(TOKEN_MAKE))
		add_api_token(r, m->token_make->name, m->token_make->user, m->token_make->days);
	else
		add_own_api_token(r, m->own_token);
}

/* ---- passwords */

/* Returns the password with which the user confirms the request, or NULL if it needs none. */
static char *current_password_of_request(const Gantry__CtlMessage *m)
{
	if (m->body_case == BODY(OWN_PASSWORD))
		return m->own_password->password;
	return m->body_case == BODY(OWN_TOKEN) ? m->own_token->password : NULL;
}

/* Returns the password that the request sets, or NULL. */
static char *new_password_of_request(const Gantry__CtlMessage *m)
{
	if (m->body_case == BODY(USER_ADD) && *m->user_add->password)
		return m->user_add->password;
	if (m->body_case == BODY(PASSWORD_SET) && (*m->password_set->password || !m->password_set->pam))
		return m->password_set->password;
	return m->body_case == BODY(OWN_PASSWORD) ? m->own_password->new_password : NULL;
}

static void wipe_password(char *password)
{
	if (password)
		explicit_bzero(password, strlen(password));
}

static void verify_and_hash_password_work(uv_work_t *work)
{
	struct api_hashing *h = work->data;

	if (h->known && !password_matches_hash(current_password_of_request(h->requested), h->known))
		h->rc = err_set_status(&h->err, EACCES, STATUS(PERMISSION), "your current password is wrong");
	else if (new_password_of_request(h->requested))
		h->rc = password_hash(new_password_of_request(h->requested), &h->hash, &h->err);
}

/* The token or the right may have ended while the request waited. */
static int recheck_user_access(const struct api *api, const Gantry__CtlMessage *m, struct err *err)
{
	const struct model *model = api->ops.model(api->data);
	char hash[CREDENTIAL_HEX + 1];
	const Gantry__User *user;

	if (api->closing)
		return err_set_status(err, EAGAIN, STATUS(UNAVAILABLE), "clusterd is shutting down");
	if (!*m->credential)
		return 0; /* root */
	credential_hash(m->credential, hash);
	user = access_user_by_token(model, hash, api__wall_ms());
	if (!user)
		return err_set_status(err, EPERM, STATUS(PERMISSION), "your login or token has ended meanwhile");
	return access_check_query(model, user, m, err);
}

static void finish_account_request(struct api_hashing *h)
{
	struct api_request *r = h->request;
	char origin[LOGIN_ORIGIN_CHARS];

	if (h->known && h->rc == -EACCES) {
		log_warning("user '%.60s' has entered a wrong password in a session", r->user);
	} else if (h->known) {
		snprintf(origin, sizeof(origin), ORIGIN_FORMAT, r->user);
		login_limit_clear_failures(r->api->login_limit, origin, r->user);
	}
	if (h->rc == 0)
		h->rc = recheck_user_access(r->api, h->requested, &h->err);
	if (h->rc < 0 && err_exit_status(&h->err, h->rc) == STATUS(PERMISSION))
		api__audit_request_as_actor(r->api, r->by, h->requested, STATUS(PERMISSION), h->err.text);
	if (h->rc < 0)
		api__end_request_with_status(r, err_exit_status(&h->err, h->rc), h->err.text);
	else
		propose_user_command(r, h->requested, h->hash);
}

static void on_password_hashed(uv_work_t *work, int status)
{
	struct api_hashing *h = work->data;
	struct api *api = h->request->api;

	api->hashing = h->next;
	if (api->hashing)
		uv_queue_work(api->loop, &api->hashing->work, verify_and_hash_password_work, on_password_hashed);
	finish_account_request(h);
	wipe_password(current_password_of_request(h->requested));
	wipe_password(new_password_of_request(h->requested));
	gantry__ctl_message__free_unpacked(h->requested, NULL);
	free(h->known);
	free(h->hash);
	free(h);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void queue_password_hash(struct api_request *r, const Gantry__CtlMessage *m)
{
	struct api_hashing *h = mem_alloc(sizeof(*h)), **end = &r->api->hashing;

	h->work.data = h;
	h->request = r;
	h->requested = pb_clone(m);
	h->known = current_password_of_request(m) ? str_dup(r->client->user->password_hash) : NULL;
	while (*end)
		end = &(*end)->next;
	*end = h;
	r->api->pending++;
	if (r->api->hashing == h)
		uv_queue_work(r->api->loop, &h->work, verify_and_hash_password_work, on_password_hashed);
}

/* ---- checks; the model has those of the letters of names, and of the numbers of users and tokens */

static int check_user_or_token_name(const char *name, const char *of, struct err *err)
{
	if (!*name || strlen(name) > LIMIT_NAME_CHARS)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "the name of the %s must have 1 to %d characters",
				      of, LIMIT_NAME_CHARS);
	return 0;
}

static int check_user_fields(const char *name, const char *password, bool pam, struct err *err)
{
	if (pam && *password)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "use only one of 'password' and 'pam'");
	return check_user_or_token_name(name, "user", err);
}

static int check_token_fields(const char *name, uint32_t days, uint32_t max_days, struct err *err)
{
	if (days > max_days)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "this token can be valid for at most %u days",
				      max_days);
	return check_user_or_token_name(name, "token", err);
}

static int check_account_request_fields(const Gantry__CtlMessage *m, struct err *err)
{
	int rc = new_password_of_request(m) ? password_check_length(new_password_of_request(m), err) : 0;

	if (rc == 0 && current_password_of_request(m) && strlen(current_password_of_request(m)) > LIMIT_PASSWORD_BYTES)
		rc = password_check_length(current_password_of_request(m), err);
	if (rc < 0)
		return rc;
	switch (m->body_case) {
	case BODY(USER_ADD):
		return check_user_fields(m->user_add->name, m->user_add->password, m->user_add->pam, err);
	case BODY(PASSWORD_SET):
		return check_user_fields(m->password_set->name, m->password_set->password, m->password_set->pam, err);
	case BODY(TOKEN_MAKE):
		rc = check_user_or_token_name(m->token_make->user, "user", err);
		return rc < 0 ? rc
			      : check_token_fields(m->token_make->name, m->token_make->days, LIMIT_TOKEN_DAYS, err);
	case BODY(OWN_TOKEN):
		return check_token_fields(m->own_token->name, m->own_token->days, LIMIT_OWN_TOKEN_DAYS, err);
	default:
		return 0;
	}
}

/* Counts the request as a wrong guess until the password has been checked. */
static int check_own_account_request(struct api_client *client, struct err *err)
{
	const Gantry__User *user = client->user;
	char origin[LOGIN_ORIGIN_CHARS];

	if (!credential_is_password_hash(user->password_hash))
		return err_set_status(err, EACCES, STATUS(PERMISSION),
				      "the cluster stores no password for user '%s': ask an administrator "
				      "('clusterctl user passwd', 'clusterctl token create')",
				      user->name);
	if (!client->session)
		return err_set_status(err, EACCES, STATUS(PERMISSION),
				      "a token is not enough for this: log in with your password");
	snprintf(origin, sizeof(origin), ORIGIN_FORMAT, user->name);
	if (!login_limit_admit_attempt(client->api->login_limit, origin, user->name, uv_now(client->api->loop)))
		return err_set_status(err, EAGAIN, STATUS(RETRY), "too many wrong passwords: wait a minute");
	return 0;
}

static int check_password_queue_limit(const struct api_client *client, struct err *err)
{
	size_t n = 0;

	for (const struct api_hashing *h = client->api->hashing; h; h = h->next)
		n += client->user && h->request->user && strcmp(h->request->user, client->user->name) == 0;
	if (n >= LIMIT_API_PASSWORDS)
		return err_set_status(err, EAGAIN, STATUS(RETRY),
				      "%d of your requests with passwords are under way: wait for their answers",
				      LIMIT_API_PASSWORDS);
	return 0;
}

static void on_account_change_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	bool hashes = current_password_of_request(m) || new_password_of_request(m);
	struct api_request *r;
	struct err err = {0};
	int rc = check_account_request_fields(m, &err);

	if (rc == 0 && hashes)
		rc = check_password_queue_limit(client, &err);
	if (rc == 0 && current_password_of_request(m))
		rc = check_own_account_request(client, &err);
	if (rc < 0) {
		if (err.status == STATUS(PERMISSION))
			api__audit_request(client, STATUS(PERMISSION), err.text);
		api__send_error(client, m->id, (Gantry__Status)err.status, "%s", err.text);
		return;
	}
	r = api__request_new(client, m->id);
	if (!r)
		return;
	r->user = client->user ? str_dup(client->user->name) : NULL;
	if (hashes)
		queue_password_hash(r, m);
	else
		propose_user_command(r, m, NULL);
}

bool api__on_users_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	if (!client->user && (m->body_case == BODY(WHO_AM_I) || current_password_of_request(m))) {
		api__send_error(client, m->id, STATUS(USAGE), "root is not a user of the cluster: send a user's token");
		return true;
	}
	switch (m->body_case) {
	case BODY(WHO_AM_I):
		on_who_am_i(client, m->id);
		return true;
	case BODY(SETUP_REQUEST):
		on_initial_setup_status_request(client, m->id);
		return true;
	case BODY(USER_ADD):
	case BODY(PASSWORD_SET):
	case BODY(TOKEN_MAKE):
	case BODY(OWN_PASSWORD):
	case BODY(OWN_TOKEN):
		on_account_change_request(client, m);
		return true;
	default:
		return false;
	}
}
