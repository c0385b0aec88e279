/* Logins at the OpenID provider, and questions about it. A separate process talks to it (oidc_client.h), and only when
 * a client asks. These logins have limits of their own, so a provider that hangs does not delay local users. */
#include <jansson.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/json_text.h"
#include "clusterd/daemon/auth/oidc_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"

#define GROUPS_LOGGED_CHARS 400

/* One process. It is remembered for LIMIT_OIDC_STARTS_MS, to limit how many are started. */
struct api_oidc_run {
	struct api_oidc_run *next;
	struct api_request *request;
	struct subprocess *process; /* NULL: it has ended */
	Gantry__OidcJob *job;
	char *origin;
	uint64_t began_ms;
};

/* ---- answers */

static void send_oidc_error(struct api_request *r, const Gantry__CommandResult *result)
{
	if (r->client && result->status != STATUS(OK))
		api__send_error(r->client, r->id, result->status, "%s", result->text);
}

/* Sends the message if the client is still there, and ends the request. */
static void send_oidc_reply(struct api_request *r, Gantry__CtlMessage *message)
{
	if (r->client)
		api__send_with_secrets(r->client, r->id, message);
	api__end_request_with_status(r, STATUS(OK), "");
}

static void send_oidc_provider(struct api_client *client, uint64_t id, uint32_t keys)
{
	const Gantry__Access *access = api__model(client->api)->state->access;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlOidcIs is = GANTRY__CTL_OIDC_IS__INIT;

	if (access) {
		is.provider = access->oidc;
		is.group_grants = access->group_grants;
		is.n_group_grants = access->n_group_grants;
	}
	is.keys = keys;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_OIDC_IS;
	message.oidc_is = &is;
	api__send(client, id, &message);
}

static void send_oidc_login_offer(struct api_request *r, const Gantry__OidcJob *job, const json_t *output)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlOidcOffer offer = GANTRY__CTL_OIDC_OFFER__INIT;

	if (job->provider)
		offer.label = job->provider->label;
	if (output) {
		offer.url = (char *)get_json_string_field(output, "url");
		offer.state = (char *)get_json_string_field(output, "state");
		offer.ticket = job->login->ticket;
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_OIDC_OFFER;
	message.oidc_offer = &offer;
	send_oidc_reply(r, &message);
}

/* r->secret: the subject; r->name: the user's name. The model has the user now, unless there is no role. */
static void on_oidc_user_committed(struct api_request *r, const Gantry__CommandResult *result)
{
	const Gantry__User *user = access_find_oidc_user(api__model(r->api), r->secret);
	struct api_request *session;

	if (result->status != STATUS(OK)) {
		/* The command was in the replicated log, so the model has refused it. */
		if (result->log_index)
			api__audit_refused_login(r->api, r->by, NULL, result->text);
		send_oidc_error(r, result);
	} else if (!user) {
		_cleanup_free_ char *why = str_printf("user '%s' is in no group that has a role here", r->name);

		api__audit_refused_login(r->api, r->by, NULL, why);
		if (r->client)
			api__send_error(r->client, r->id, STATUS(PERMISSION), "%s: ask an administrator", why);
	} else if (r->client && (session = api__request_new_as_actor(r->client, r->id, r->by))) {
		session->oidc_mfa = r->oidc_mfa;
		api__begin_login_session(session, user->name, "", NULL);
	}
}

/* Returns the user that this is, or is about to become; otherwise NULL. The provider's name for a person may be that of
 * somebody else here. */
static const char *existing_or_new_oidc_user_name(const struct model *m, const Gantry__CmdOidcUserAdmit *c)
{
	const Gantry__User *known = access_find_oidc_user(m, c->subject);

	if (known)
		return known->name;
	return c->n_groups > 0 && !access_find_user(m, c->name) ? c->name : NULL;
}

/* Only groups with a role get into the log of commands. */
static void propose_oidc_user(struct api_request *r, const Gantry__OidcJob *job, const json_t *output)
{
	Gantry__CmdOidcUserAdmit *user = PB_NEW(Gantry__CmdOidcUserAdmit, gantry__cmd_oidc_user_admit__init);
	Gantry__Command command = GANTRY__COMMAND__INIT;
	const json_t *groups = json_object_get(output, "groups"), *one;
	size_t i;

	pb_set_string(&user->issuer, job->provider->issuer);
	pb_set_string(&user->subject, get_json_string_field(output, "subject"));
	pb_set_string(&user->name, get_json_string_field(output, "name"));
	json_array_foreach (groups, i, one) {
		const char *group = json_string_value(one) ?: "";

		if (access_group_has_role(api__model(r->api), group) &&
		    !pb_strings_contain(user->groups, user->n_groups, group))
			pb_string_append(&user->groups, &user->n_groups, group);
	}
	if (user->n_groups == 0) {
		_cleanup_free_ char *text = json_dumps(groups, JSON_ENSURE_ASCII);

		log_warning("no group of '%s' has a role; the OpenID provider has sent %.*s", user->name,
			    GROUPS_LOGGED_CHARS, text ?: "none");
	}
	pb_set_string(&r->by->user, existing_or_new_oidc_user_name(api__model(r->api), user));
	r->secret = str_dup(user->subject);
	r->name = str_dup(user->name);
	r->oidc_mfa = json_is_true(json_object_get(output, "mfa"));
	r->then = on_oidc_user_committed;
	command.body_case = GANTRY__COMMAND__BODY_OIDC_USER_ADMIT;
	command.oidc_user_admit = user;
	api__propose(r, &command);
	gantry__cmd_oidc_user_admit__free_unpacked(user, NULL);
}

static void refuse_oidc_request(struct api_request *r, const Gantry__OidcJob *job, const json_t *output)
{
	bool refused = json_integer_value(json_object_get(output, "status")) == STATUS(PERMISSION);
	const char *text = get_json_string_field(output, "error");
	/* The provider's own words follow the colon, and may quote the code. Only the client gets them. */
	const char *end = refused && job->login ? strstr(text, ": ") : NULL;
	_cleanup_free_ char *why = str_printf("%.*s", (int)(end ? (size_t)(end - text) : strlen(text)), text);

	log_warning("%s", why);
	if (refused && job->login)
		api__audit_refused_login(r->api, r->by, NULL, why);
	api__end_request_with_status(r, refused ? STATUS(PERMISSION) : STATUS(UNAVAILABLE), text);
}

static void handle_oidc_helper_output(struct api_request *r, const Gantry__OidcJob *job, const json_t *output)
{
	if (json_object_get(output, "error")) {
		refuse_oidc_request(r, job, output);
	} else if (!job->login) {
		if (r->client)
			send_oidc_provider(r->client, r->id,
					   (uint32_t)json_integer_value(json_object_get(output, "keys")));
		api__end_request_with_status(r, STATUS(OK), "");
	} else if (*job->login->code) {
		propose_oidc_user(r, job, output);
	} else {
		send_oidc_login_offer(r, job, output);
	}
}

/* ---- processes */

/* Forgets ended processes that began before this time. */
static void prune_finished_oidc_helpers(struct api *api, uint64_t before_ms)
{
	for (struct api_oidc_run **at = &api->oidc_runs, *run; (run = *at);) {
		if (run->process || run->began_ms >= before_ms) {
			at = &run->next;
			continue;
		}
		*at = run->next;
		free(run->origin);
		free(run);
	}
}

static void on_oidc_helper_exit(void *data, const struct subprocess_result *result)
{
	struct api_oidc_run *run = data;
	struct api *api = run->request->api;
	struct err err = {0};
	json_t *output = subprocess_check_exit(result, "the request to the OpenID provider", &err) == 0
				 ? json_loads(result->out, 0, NULL)
				 : NULL;

	if (output && !api->closing)
		handle_oidc_helper_output(run->request, run->job, output);
	else
		api__end_request_with_status(run->request, STATUS(UNAVAILABLE),
					     *err.text ? err.text : "the login has failed: try again");
	json_decref(output);
	gantry__oidc_job__free_unpacked(run->job, NULL);
	run->process = NULL;
	if (api->closing)
		prune_finished_oidc_helpers(api, UINT64_MAX);
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__oidc_close(struct api *api)
{
	prune_finished_oidc_helpers(api, UINT64_MAX);
	for (struct api_oidc_run *run = api->oidc_runs; run; run = run->next)
		subprocess_cancel(run->process);
}

static bool can_start_oidc_helper(struct api *api, const char *origin)
{
	unsigned starts = 0, runs = 0, own_starts = 0, own_runs = 0;
	uint64_t now_ms = uv_now(api->loop);

	prune_finished_oidc_helpers(api, now_ms > LIMIT_OIDC_STARTS_MS ? now_ms - LIMIT_OIDC_STARTS_MS : 0);
	for (const struct api_oidc_run *run = api->oidc_runs; run; run = run->next) {
		bool own = strcmp(run->origin, origin) == 0;

		starts++;
		own_starts += own;
		runs += run->process != NULL;
		own_runs += own && run->process;
	}
	return starts < LIMIT_OIDC_STARTS && runs < LIMIT_OIDC_RUNS && own_starts < LIMIT_OIDC_ORIGIN_STARTS &&
	       own_runs < LIMIT_OIDC_ORIGIN_RUNS;
}

static void start_oidc_helper(struct api_request *r, const Gantry__OidcJob *job, const char *origin)
{
	/* This is the running program, even if a package has replaced the file. */
	static const char *const argv[] = {"/proc/self/exe", OIDC_CLIENT_ARGUMENT, NULL};
	struct subprocess_options options = {
		.argv = argv, .output_bytes = LIMIT_OIDC_REPLY_BYTES, .timeout_ms = LIMIT_OIDC_RUN_MS};
	struct api *api = r->api;
	struct api_oidc_run *run;
	struct buf packed = {0};
	struct err err = {0};

	if (!job->provider) {
		api__end_request_with_status(r, STATUS(NO_SUCH),
					     "the cluster has no OpenID provider; 'clusterctl oidc set' gives it one");
		return;
	}
	if (!can_start_oidc_helper(api, origin)) {
		api__end_request_with_status(r, STATUS(RETRY),
					     "too many logins at the OpenID provider: try again in a moment");
		return;
	}
	pb_pack(job, &packed);
	options.stdin_text = (const char *)packed.data;
	options.stdin_bytes = packed.len;
	run = mem_alloc(sizeof(*run));
	if (subprocess_run(api->loop, &options, on_oidc_helper_exit, run, &run->process, &err) == 0) {
		run->request = r;
		run->job = pb_clone(job);
		run->origin = str_dup(origin);
		run->began_ms = uv_now(api->loop);
		run->next = api->oidc_runs;
		api->oidc_runs = run;
		api->pending++;
	} else {
		api__end_request_with_status(r, STATUS(FAILED), err.text);
		free(run);
	}
	buf_free(&packed);
}

/* ---- requests */

void api__on_oidc_login(struct api_client *client, uint64_t id, const Gantry__OidcLogin *requested, const char *origin)
{
	struct api_request *r = api__request_new(client, id);
	Gantry__OidcJob job = GANTRY__OIDC_JOB__INIT;
	Gantry__OidcLogin login = *requested;
	char ticket[CREDENTIAL_HEX + 1];
	struct err err = {0};

	if (!r)
		return;
	r->then = send_oidc_error;
	job.provider = (Gantry__OidcProvider *)access_oidc_provider(api__model(client->api));
	job.login = &login;
	if (!*login.code)
		login.ticket = ticket;
	if (!*login.code && !*login.redirect_uri)
		send_oidc_login_offer(r, &job, NULL);
	else if (!*login.code && credential_generate(ticket, &err) < 0)
		api__end_request_with_status(r, STATUS(FAILED), err.text);
	else if (strncmp(login.redirect_uri, "https://", strlen("https://")) != 0 ||
		 strlen(login.redirect_uri) > LIMIT_PATH_CHARS || strlen(login.ticket) != CREDENTIAL_HEX ||
		 strlen(login.code) > LIMIT_HTTPD_LOGIN_BYTES)
		api__end_request_with_status(r, STATUS(BAD_DATA),
					     "a login needs a 'redirect_uri' with https, and a 'code' its 'ticket'");
	else
		start_oidc_helper(r, &job, origin);
}

void api__on_oidc_request(struct api_client *client, uint64_t id, const Gantry__CtlOidcRequest *request)
{
	Gantry__OidcJob job = GANTRY__OIDC_JOB__INIT;
	struct api_request *r;

	if (!request->test) {
		send_oidc_provider(client, id, 0);
		return;
	}
	r = api__request_new(client, id);
	if (!r)
		return;
	r->then = send_oidc_error;
	job.provider = (Gantry__OidcProvider *)access_oidc_provider(api__model(client->api));
	start_oidc_helper(r, &job, "administrators");
}
