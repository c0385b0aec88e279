/* Exchanges a password for a token. Only one password of each origin is checked at a time, so that nobody can delay
 * the logins of others for long. Failures are limited (login_limit.h). */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/login_limit.h"
#include "clusterd/daemon/auth/pam_check.h"
#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/credential.h"
#include "lib/rpc/password.h"
#include "lib/pb/pb.h"

/* A failed login is answered after this time, no matter whether PAM or a hash refused it or the user does not exist.
 * This is longer than any of these checks takes, except with a slow directory server, which still reveals whether a
 * user exists. */
#define REFUSAL_MS 3000
/* Checked for users without a password hash, so that an unknown name delays other logins as long as a wrong password
 * does. */
#define DUMMY_PASSWORD_HASH "$y$j9T$F5Jx5fExrKuPp53xLKQ..1$"

struct api_login {
	struct api_login *next;
	struct api *api;
	uv_work_t work;
	uv_timer_t refusal; /* until a refusal may be sent */
	struct api_request *request;
	char *user, *password, *hash;
	Gantry__CtlLogin *requested; /* without the password */
	char origin[LOGIN_ORIGIN_CHARS];
	struct pam_check pam;
	bool by_pam, checking, checked, ok;
};

/* Runs in the thread pool, because hashing takes some hundredths of a second by design. */
static void check_password(uv_work_t *work)
{
	struct api_login *l = work->data;

	l->ok = password_matches_hash(l->password, *l->hash ? l->hash : DUMMY_PASSWORD_HASH) && *l->hash;
}

/* The password is right. The login still counts as failed until the second factor is right, too. */
static void check_2fa_and_begin_session(struct api_login *l)
{
	Gantry__FactorUse use = GANTRY__FACTOR_USE__INIT;
	struct err err = {0};
	int rc = api__check_second_factor(l->api, l->requested, &use, &err);

	if (rc == 0) {
		/* The model may still refuse a code, and nothing must then show that it was right. */
		if (*use.name)
			l->request->origin = str_dup(l->origin);
		else
			login_limit_clear_failures(l->api->login_limit, l->origin, l->user);
		api__begin_login_session(l->request, l->user, l->hash, *use.name ? &use : NULL);
		return;
	}
	if (rc == -ENOKEY) {
		l->request->then = api__request_second_factor;
		l->request->name = str_dup(l->user);
	} else {
		log_warning("a login as '%.60s' with the right password was refused: %s", l->user, err.text);
		api__audit_refused_login(l->api, l->request->by, l->user, err.text);
	}
	if (rc == -EKEYREJECTED)
		api__count_wrong_code(l->request, l->user, err.text);
	else
		api__end_request_with_status(l->request, STATUS(PERMISSION), err.text);
}

static void on_login_timer_closed(uv_handle_t *timer)
{
	struct api_login *l = timer->data, **at = &l->api->logins;
	struct api *api = l->api;

	while (*at != l)
		at = &(*at)->next;
	*at = l->next;
	free(l->user);
	free(l->hash);
	gantry__ctl_login__free_unpacked(l->requested, NULL);
	free(l);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void send_login_result(struct api_login *l)
{
	if (l->ok && !l->api->closing)
		check_2fa_and_begin_session(l);
	else
		api__end_request_with_status(l->request, STATUS(PERMISSION), "the user or the password is wrong");
	uv_close((uv_handle_t *)&l->refusal, on_login_timer_closed);
}

static void start_next_queued_login(struct api *api);

/* The client only learns that the login has failed, and the time of the answer does not reveal the reason. why: for
 * the log. */
static void finish_login(struct api_login *l, const char *why)
{
	l->checked = true;
	l->checking = false;
	explicit_bzero(l->password, strlen(l->password));
	free(l->password);
	if (!l->ok)
		log_warning("a login as '%.60s' was refused%s%s", l->user, *why ? ": " : "", why);
	if (!l->ok)
		api__audit_refused_login(l->api, l->request->by, l->user, *why ? why : "the password is wrong");
	start_next_queued_login(l->api);
	if (l->ok || l->api->closing || !uv_is_active((uv_handle_t *)&l->refusal))
		send_login_result(l);
}

static void on_login_refusal_timer(uv_timer_t *timer)
{
	struct api_login *l = timer->data;

	if (l->checked)
		send_login_result(l);
}

static void on_password_checked(uv_work_t *work, int status)
{
	finish_login(work->data, "");
}

static void on_pam_result(void *data, bool ok, const char *text)
{
	struct api_login *l = data;

	/* Only groups with a role get into the log of commands. */
	for (const char *end; ok && (end = strchr(text, '\n')); text = end + 1) {
		_cleanup_free_ char *group = str_printf(ACCESS_PAM_GROUP "%.*s", (int)(end - text), text);

		if (!l->api->closing && access_group_has_role(api__model(l->api), group))
			pb_string_append(&l->request->pam_groups, &l->request->n_pam_groups, group);
	}
	l->ok = ok;
	finish_login(l, ok ? "" : text);
}

static void begin_password_check(struct api_login *l)
{
	struct err err = {0};

	l->checking = true;
	if (!l->by_pam)
		uv_queue_work(l->api->loop, &l->work, check_password, on_password_checked);
	else if (pam_check_start(l->api->loop, &l->pam, l->user, l->password, on_pam_result, l, &err) < 0)
		finish_login(l, err.text);
}

static bool is_login_running_from_address(const struct api *api, const char *origin)
{
	for (const struct api_login *l = api->logins; l; l = l->next)
		if (l->checking && strcmp(l->origin, origin) == 0)
			return true;
	return false;
}

/* Checks the oldest waiting login whose origin has no other check running. */
static void start_next_queued_login(struct api *api)
{
	struct api_login *next = NULL;
	unsigned n = 0;

	for (struct api_login *l = api->logins; l; l = l->next) {
		n += l->checking;
		if (!l->checking && !l->checked && !is_login_running_from_address(api, l->origin))
			next = l;
	}
	if (next && n < LIMIT_API_LOGINS && !api->closing)
		begin_password_check(next);
}

void api__logins_close(struct api *api)
{
	for (struct api_login *l = api->logins; l; l = l->next)
		if (l->checking && l->by_pam)
			pam_check_cancel(&l->pam);
		else if (!l->checking && !l->checked)
			finish_login(l, "clusterd is shutting down");
		else if (l->checked && uv_is_active((uv_handle_t *)&l->refusal))
			send_login_result(l);
}

/* Returns the origin of a login: the address that a trusted client reports, or otherwise the user of this host. */
static void login_source_address(const struct api_client *client, const char *address, char ret[LOGIN_ORIGIN_CHARS])
{
	/* A worker could name another address with each guess. */
	if (client->remote && client->unprivileged)
		snprintf(ret, LOGIN_ORIGIN_CHARS, "%s", rpc_conn_remote_cert_hostname(client->conn));
	else if ((client->unprivileged && client->uid != client->api->config.httpd_uid) ||
		 !ip_prefix_of_client(address, ret))
		snprintf(ret, LOGIN_ORIGIN_CHARS, "user %u of this host", (unsigned)client->uid);
}

static void refuse_rate_limited_login(struct api_client *client, uint64_t id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlError error = GANTRY__CTL_ERROR__INIT;

	error.status = STATUS(RETRY);
	error.too_many = true;
	error.text = (char *)"too many logins from here have failed: wait a minute";
	message.body_case = GANTRY__CTL_MESSAGE__BODY_ERROR;
	message.error = &error;
	api__send(client, id, &message);
}

void api__on_login(struct api_client *client, uint64_t id, const Gantry__CtlLogin *login)
{
	struct api *api = client->api;
	const Gantry__User *user = access_find_user(api->ops.model(api->data), login->user);
	char origin[LOGIN_ORIGIN_CHARS];
	struct api_request *r;
	struct api_login *l;
	unsigned n = 0;

	login_source_address(client, login->address, origin);
	if (login->oidc) {
		api__on_oidc_login(client, id, login->oidc, origin);
		return;
	}
	for (l = api->logins; l; l = l->next)
		n++;
	if (n >= LIMIT_API_LOGINS_WAITING) {
		api__send_error(client, id, STATUS(RETRY), "too many logins are in progress: try again in a moment");
		return;
	}
	if (!login_limit_admit_attempt(api->login_limit, origin, login->user, uv_now(api->loop))) {
		refuse_rate_limited_login(client, id);
		return;
	}
	r = api__request_new(client, id);
	if (!r)
		return;
	r->then = api__send_login_session;
	l = mem_alloc(sizeof(*l));
	l->work.data = l->refusal.data = l;
	l->api = api;
	l->request = r;
	l->user = str_dup(login->user);
	l->password = str_dup(login->password);
	l->requested = pb_clone(login);
	explicit_bzero(l->requested->password, strlen(l->requested->password));
	l->hash = str_dup(user && !*user->oidc_subject ? user->password_hash : "");
	l->by_pam = strcmp(l->hash, CREDENTIAL_BY_PAM) == 0;
	memcpy(l->origin, origin, sizeof(l->origin));
	l->next = api->logins;
	api->logins = l;
	api->pending++;
	uv_timer_init(api->loop, &l->refusal);
	uv_timer_start(&l->refusal, on_login_refusal_timer, REFUSAL_MS, 0);
	start_next_queued_login(api);
}
