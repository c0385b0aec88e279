/* The commands for users, roles, tokens, second factors and the OpenID provider. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/core/model/idempotency.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/project/quota.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/wall_time.h"

#define HASH_CHARS 64 /* SHA-256 */

/* Call it only after all checks, because it changes the state. */
static Gantry__Access *ensure_access_control_state(struct model_apply *a)
{
	if (!a->s->access)
		a->s->access = PB_NEW(Gantry__Access, gantry__access__init);
	return a->s->access;
}

static const Gantry__Access *get_access_control_state(const struct model_apply *a)
{
	static const Gantry__Access none = GANTRY__ACCESS__INIT;

	return a->s->access ? a->s->access : &none;
}

static Gantry__User *find_user_by_name(struct model_apply *a, const char *name)
{
	return (Gantry__User *)access_find_user(a->m, name);
}

/* Returns the refusal. */
static int refuse_unknown_user(struct model_apply *a, const char *name)
{
	return model__refuse(a, STATUS(NO_SUCH), "no user '%s'; see 'clusterctl user list'", name);
}

static void log_access_event(struct model_apply *a, const char *user, const char *kind, const char *text)
{
	model__log_event(a, INFO, "user", user, kind, "user %s %s", user, text);
}

/* sessions: only tokens of logins. */
static void revoke_user_tokens(struct model_apply *a, const char *user, bool sessions)
{
	Gantry__Access *access = a->s->access;

	for (size_t i = access->n_tokens; i-- > 0;)
		if (model_str_equal(access->tokens[i]->user, user) && (access->tokens[i]->session || !sessions))
			PB_REMOVE(access, tokens, i);
}

/* Replaces the user's copies of the groups' grants. A group counts only for the kind of login that it belongs to. */
static void copy_group_grants(const Gantry__Access *access, Gantry__User *u, char *const *groups, size_t n)
{
	bool by_pam = model_str_equal(u->password_hash, CREDENTIAL_BY_PAM);

	for (size_t i = u->n_grants; i-- > 0;)
		if (*u->grants[i]->group)
			PB_REMOVE(u, grants, i);
	for (size_t i = 0; i < access->n_group_grants; i++) {
		const char *group = access->group_grants[i]->group;
		bool of_pam = strncmp(group, ACCESS_PAM_GROUP, strlen(ACCESS_PAM_GROUP)) == 0;

		if (of_pam == by_pam && pb_strings_contain(groups, n, group))
			PB_APPEND(u, grants, pb_clone(access->group_grants[i]));
	}
}

/* ---- users ------------------------------------------------------------------- */

static int add_user(struct model_apply *a, const Gantry__CmdUserSet *c)
{
	Gantry__Access *access;
	Gantry__User *u;
	size_t at = 0;

	if (!model__name_ok(c->name))
		return model__refuse(a, STATUS(BAD_DATA), "'%s' cannot be the name of a user", c->name);
	if (get_access_control_state(a)->n_users >= LIMIT_USERS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "user '%s': the cluster has %d users already, which is the limit", c->name,
				     LIMIT_USERS);
	u = PB_NEW(Gantry__User, gantry__user__init);
	pb_set_string(&u->name, c->name);
	pb_set_string(&u->password_hash, c->password_hash);
	access = ensure_access_control_state(a);
	while (at < access->n_users && strcmp(access->users[at]->name, c->name) < 0)
		at++;
	PB_INSERT(access, users, at, u);
	log_access_event(a, c->name, "user-added", "was added");
	return 0;
}

static int refuse_if_oidc_user(struct model_apply *a, const Gantry__User *u, const char *what);

int model__user_set(struct model_apply *a, const Gantry__CmdUserSet *c)
{
	Gantry__User *u = find_user_by_name(a, c->name);

	if (c->is_new && u)
		return model__refuse(a, STATUS(EXISTS), "user '%s' exists already", c->name);
	if (c->is_new)
		return add_user(a, c);
	if (!u)
		return refuse_unknown_user(a, c->name);
	if (refuse_if_oidc_user(a, u, "a password"))
		return a->result->status;
	pb_set_string(&u->password_hash, c->password_hash);
	copy_group_grants(a->s->access, u, NULL, 0);
	u->code_failures = 0;
	revoke_user_tokens(a, c->name, true);
	log_access_event(a, c->name, "user-password", "has a new password, and was logged out of all sessions");
	return 0;
}

int model__user_delete(struct model_apply *a, const Gantry__CmdUserDelete *c)
{
	Gantry__Access *access = a->s->access;
	const Gantry__User *u = find_user_by_name(a, c->name);

	if (!u)
		return refuse_unknown_user(a, c->name);
	revoke_user_tokens(a, c->name, false);
	for (size_t i = access->n_users; i-- > 0;)
		if (access->users[i] == u)
			PB_REMOVE(access, users, i);
	idempotency_forget_user(a->m, c->name);
	log_access_event(a, c->name, "user-deleted", "was deleted, with all tokens");
	return 0;
}

/* ---- roles ------------------------------------------------------------------- */

int model__role_create(struct model_apply *a, const Gantry__CmdRoleCreate *c)
{
	const Gantry__Role *r = c->role;

	if (!r || !model__name_ok(r->name) || !r->n_rights)
		return model__refuse(a, STATUS(BAD_DATA), "a role needs a name and at least one right");
	for (size_t i = 0; i < r->n_rights; i++)
		if (right_from_string(r->rights[i]) == RIGHT_NONE)
			return model__refuse(a, STATUS(BAD_DATA), "role '%s': there is no right '%s'", r->name,
					     r->rights[i]);
	if (access_role_rights(a->m, r->name))
		return model__refuse(a, STATUS(EXISTS), "role '%s' exists already", r->name);
	if (get_access_control_state(a)->n_roles >= LIMIT_USERS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "role '%s': the cluster has %d roles already, which is the limit", r->name,
				     LIMIT_USERS);
	PB_APPEND(ensure_access_control_state(a), roles, pb_clone(r));
	model__log_event(a, INFO, "role", r->name, "role-added", "role %s was added", r->name);
	return 0;
}

static const Gantry__User *find_user_with_role(const Gantry__Access *access, const char *role)
{
	for (size_t i = 0; i < access->n_users; i++)
		for (size_t k = 0; k < access->users[i]->n_grants; k++)
			if (model_str_equal(access->users[i]->grants[k]->role, role))
				return access->users[i];
	return NULL;
}

int model__role_delete(struct model_apply *a, const Gantry__CmdRoleDelete *c)
{
	Gantry__Access *access = a->s->access;
	const Gantry__User *u = find_user_with_role(get_access_control_state(a), c->name);

	for (size_t i = 0; access && i < access->n_roles; i++) {
		if (!model_str_equal(access->roles[i]->name, c->name))
			continue;
		for (size_t k = 0; k < access->n_group_grants; k++)
			if (model_str_equal(access->group_grants[k]->role, c->name))
				return model__refuse(a, STATUS(CONSTRAINT),
						     "role '%s' is still granted to group '%s': revoke it first "
						     "('clusterctl revoke --group')",
						     c->name, access->group_grants[k]->group);
		if (u)
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"role '%s' is still granted to user '%s': revoke it first ('clusterctl revoke')",
				c->name, u->name);
		PB_REMOVE(access, roles, i);
		model__log_event(a, INFO, "role", c->name, "role-deleted", "role %s was deleted", c->name);
		return 0;
	}
	return model__refuse(a, STATUS(NO_SUCH),
			     access_role_rights(a->m, c->name) ? "role '%s' is built in, and cannot be deleted"
							       : "no role '%s'; see 'clusterctl role list'",
			     c->name);
}

static int check_role_grant(struct model_apply *a, const Gantry__CmdGrantSet *c)
{
	const Gantry__Grant *g = c->grant;

	if ((*c->group && *c->user) || (g && *g->group))
		return model__refuse(a, STATUS(BAD_DATA), "a role is granted either to a 'user' or to a 'group'");
	if (!*c->group && !find_user_by_name(a, c->user))
		return refuse_unknown_user(a, c->user);
	if (!g || !access_role_rights(a->m, g->role))
		return model__refuse(a, STATUS(NO_SUCH), "no role '%s'; see 'clusterctl role list'", g ? g->role : "");
	if (!!*c->domain + !!*g->pool + !!*g->label + !!*g->network + !!*g->device + !!*c->project > 1 ||
	    *g->domain_uuid || g->project_id)
		return model__refuse(
			a, STATUS(BAD_DATA),
			"a role is granted on one thing at a time: a domain, label, project, pool, network or device");
	if (*c->domain && !c->take && !model_domain(a->m, c->domain))
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (*c->project && !project_by_name(a->s, c->project))
		return model__refuse(a, STATUS(NO_SUCH), "no project '%s'; see 'clusterctl project list'", c->project);
	if (*g->pool && !c->take && !model_pool(a->m, g->pool))
		return model__refuse(a, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", g->pool);
	if (*g->network && !c->take && !model_network(a->m, g->network))
		return model__refuse(a, STATUS(NO_SUCH), "no network '%s'; see 'clusterctl net list'", g->network);
	if (*g->device && !c->take && !device_find_mapping_by_name(a->s, g->device))
		return model__refuse(a, STATUS(NO_SUCH), "no device '%s'; see 'clusterctl device list'", g->device);
	return 0;
}

/* Returns what the role is granted on: "pool vms". Owner: caller. */
static char *grant_scope_to_string(const struct model *m, const Gantry__CmdGrantSet *c)
{
	const Gantry__Domain *d = *c->domain ? model_domain(m, c->domain) : NULL;
	const char *const scopes[][2] = {
		{"domain", d ? d->spec->name : c->domain},
		{"project", c->project},
		{"pool", c->grant->pool},
		{"network", c->grant->network},
		{"device", c->grant->device},
		{"domains with the label", c->grant->label},
	};

	for (size_t i = 0; i < ARRAY_SIZE(scopes); i++)
		if (*scopes[i][1])
			return str_printf("%s %s", scopes[i][0], scopes[i][1]);
	return str_dup("the whole cluster");
}

/* Answers the command, and logs an event if it has changed something. */
static void report_grant(struct model_apply *a, const Gantry__CmdGrantSet *c, bool changed)
{
	const char *kind = *c->group ? "group" : "user", *name = *c->group ? c->group : c->user;
	_cleanup_free_ char *scope = grant_scope_to_string(a->m, c);
	_cleanup_free_ char *text = str_printf("%s %s %s the role %s on %s%s", kind, name,
					       c->take ? "no longer has" : "has", c->grant->role, scope,
					       *c->group && !c->take ? "; its members get it at their next login" : "");

	if (changed)
		model__log_event(a, INFO, kind, name, c->take ? "role-revoked" : "role-granted", "%s", text);
	pb_set_string(&a->result->text, text);
}

static int set_oidc_group_grant(struct model_apply *a, const Gantry__CmdGrantSet *c, Gantry__Grant *g);

int model__grant_set(struct model_apply *a, const Gantry__CmdGrantSet *c)
{
	const Gantry__Domain *d = *c->domain ? model_domain(a->m, c->domain) : NULL;
	int rc = check_role_grant(a, c);
	Gantry__User *u;
	Gantry__Grant *g;
	size_t i = 0;

	if (rc)
		return rc;
	u = find_user_by_name(a, c->user);
	g = pb_clone(c->grant);
	/* A role on a deleted domain is revoked by the domain's uuid. */
	pb_set_string(&g->domain_uuid, d ? d->spec->uuid : c->domain);
	if (*c->project)
		g->project_id = project_by_name(a->s, c->project)->id;
	if (*c->group)
		return set_oidc_group_grant(a, c, g);
	while (i < u->n_grants && !pb_equal(u->grants[i], g))
		i++;
	if (!c->take && i == u->n_grants && i < LIMIT_GRANTS) {
		PB_APPEND(u, grants, g);
		report_grant(a, c, true);
		return 0;
	}
	gantry__grant__free_unpacked(g, NULL);
	if (!c->take && i < u->n_grants) {
		report_grant(a, c, false);
		return 0;
	}
	if (i == u->n_grants)
		return model__refuse(
			a, c->take ? STATUS(NO_SUCH) : STATUS(CONSTRAINT),
			c->take ? "user '%s' does not have the role '%s' with this scope; see 'clusterctl user list'"
				: "user '%s' has too many roles to get '%s': revoke one first",
			u->name, c->grant->role);
	PB_REMOVE(u, grants, i);
	report_grant(a, c, true);
	return 0;
}

static bool is_grant_scope_deleted(const struct model *m, const Gantry__Grant *g)
{
	return (*g->pool && !model_pool(m, g->pool)) || (*g->network && !model_network(m, g->network)) ||
	       (*g->device && !device_find_mapping_by_name(m->state, g->device));
}

static void prune_grant_list(struct model_apply *a, const char *user, Gantry__Grant ***grants, size_t *n)
{
	for (size_t i = *n; i-- > 0;) {
		Gantry__Grant *g = (*grants)[i];

		if (!is_grant_scope_deleted(a->m, g))
			continue;
		/* Users have copies of the roles of their groups. */
		if (!user || !*g->group)
			model__log_event(a, INFO, user ? "user" : "group", user ?: g->group, "role-revoked",
					 "%s no longer has the role %s on %s%s%s, which was deleted", user ?: g->group,
					 g->role, g->pool, g->network, g->device);
		gantry__grant__free_unpacked(g, NULL);
		pb_array_remove(grants, n, i);
	}
}

void model__prune_grants(struct model_apply *a)
{
	Gantry__Access *access = a->s->access;

	if (!access || !model__may_have_deleted_config(a))
		return;
	for (size_t i = 0; i < access->n_users; i++)
		prune_grant_list(a, access->users[i]->name, &access->users[i]->grants, &access->users[i]->n_grants);
	prune_grant_list(a, NULL, &access->group_grants, &access->n_group_grants);
}

/* ---- tokens ------------------------------------------------------------------ */

/* Removes expired sessions, and the oldest ones of a user who has too many. Expired API tokens stay until their name or
 * place is needed, because the proposer's clock may be ahead. */
static void prune_auth_tokens(struct model_apply *a, const Gantry__Token *added)
{
	Gantry__Access *access = ensure_access_control_state(a);
	bool is_full = access->n_tokens >= LIMIT_TOKENS;
	const char *user = added->user;
	size_t sessions = 1;

	for (size_t i = access->n_tokens; i-- > 0;) {
		const Gantry__Token *t = access->tokens[i];
		bool may_go = t->session || is_full || model_str_equal(t->name, added->name);

		sessions += t->session && model_str_equal(t->user, user);
		if ((may_go && t->expires_ms <= a->cmd->time_ms) ||
		    (t->session && model_str_equal(t->user, user) && sessions > LIMIT_SESSIONS))
			PB_REMOVE(access, tokens, i);
	}
}

static bool changes_credentials(const Gantry__Command *c)
{
	switch (c->body_case) {
	case GANTRY__COMMAND__BODY_TOKEN_CREATE:
		return c->token_create->token && !c->token_create->token->session;
	case GANTRY__COMMAND__BODY_USER_SET:
	case GANTRY__COMMAND__BODY_SECOND_FACTOR_CREATE:
	case GANTRY__COMMAND__BODY_SECOND_FACTOR_DELETE:
		return true;
	default:
		return false;
	}
}

int model__refuse_revoked_actor(struct model_apply *a)
{
	const Gantry__Access *access = get_access_control_state(a);
	const Gantry__Actor *by = a->cmd->by;

	if (!by || !*by->token || !changes_credentials(a->cmd))
		return 0;
	for (size_t i = 0; i < access->n_tokens; i++)
		if (model_str_equal(access->tokens[i]->name, by->token) &&
		    model_str_equal(access->tokens[i]->user, by->user))
			return 0;
	return model__refuse(a, STATUS(PERMISSION), "your login or token has ended meanwhile");
}

static int check_login_second_factor_fresh(struct model_apply *a, const Gantry__CmdTokenCreate *c);

static int check_new_auth_token(struct model_apply *a, const Gantry__CmdTokenCreate *c)
{
	const Gantry__Access *access = get_access_control_state(a);
	const Gantry__Token *t = c->token;
	size_t valid = 0;

	if (!t || !model__name_ok(t->name) || strlen(t->hash) != HASH_CHARS || !c->valid_ms)
		return model__refuse(a, STATUS(BAD_DATA), "a token needs a name, a hash and a time");
	if (!find_user_by_name(a, t->user))
		return refuse_unknown_user(a, t->user);
	if (*c->password_hash && !model_str_equal(c->password_hash, find_user_by_name(a, t->user)->password_hash))
		return model__refuse(a, STATUS(PERMISSION), "the password of user '%s' has changed: log in again",
				     t->user);
	if (t->session ? check_login_second_factor_fresh(a, c)
		       : refuse_if_oidc_user(a, find_user_by_name(a, t->user), "API tokens"))
		return a->result->status;
	for (size_t i = 0; i < access->n_tokens; i++) {
		if (access->tokens[i]->expires_ms <= a->cmd->time_ms)
			continue;
		valid++;
		if (model_str_equal(access->tokens[i]->name, t->name))
			return model__refuse(a, STATUS(EXISTS), "token '%s' exists already", t->name);
	}
	if (valid >= LIMIT_TOKENS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "token '%s': there are %d tokens already, which is the limit", t->name,
				     LIMIT_TOKENS);
	return 0;
}

static void record_second_factor_use(struct model_apply *a, const Gantry__CmdTokenCreate *c);

int model__token_create(struct model_apply *a, const Gantry__CmdTokenCreate *c)
{
	int rc = check_new_auth_token(a, c);
	Gantry__Token *t;

	if (rc)
		return rc;
	record_second_factor_use(a, c);
	prune_auth_tokens(a, c->token);
	if (c->token->session &&
	    model_str_equal(find_user_by_name(a, c->token->user)->password_hash, CREDENTIAL_BY_PAM))
		copy_group_grants(a->s->access, find_user_by_name(a, c->token->user), c->pam_groups, c->n_pam_groups);
	t = pb_clone(c->token);
	t->created_ms = a->cmd->time_ms;
	t->expires_ms = a->cmd->time_ms + c->valid_ms;
	PB_APPEND(a->s->access, tokens, t);
	if (!t->session)
		model__log_event(a, INFO, "user", t->user, "token-added", "user %s has a new API token, %s", t->user,
				 t->name);
	return 0;
}

int model__token_delete(struct model_apply *a, const Gantry__CmdTokenDelete *c)
{
	Gantry__Access *access = a->s->access;

	for (size_t i = 0; access && i < access->n_tokens; i++) {
		const Gantry__Token *t = access->tokens[i];

		if (!model_str_equal(t->name, c->name))
			continue;
		/* Logins and logouts are only in the audit log. */
		if (!t->session)
			model__log_event(a, INFO, "user", t->user, "token-deleted",
					 "API token %s of user %s was revoked", t->name, t->user);
		PB_REMOVE(access, tokens, i);
		return 0;
	}
	return model__refuse(a, STATUS(NO_SUCH), "no token '%s'; see 'clusterctl token list'", c->name);
}

/* ---- The second factors of users. clusterd verifies codes and signatures before it proposes these commands
 * (clusterd/daemon/api/api_factors.c). The model decides which use comes first, so a code works once in the whole
 * cluster.
 */

static Gantry__SecondFactor *find_second_factor(const Gantry__User *u, const char *name)
{
	for (size_t i = 0; i < u->n_factors; i++)
		if (model_str_equal(u->factors[i]->name, name))
			return u->factors[i];
	return NULL;
}

/* Keys that do not count their signatures always say 0. Their challenge protects them from replays. */
bool access_is_2fa_counter_fresh(const Gantry__SecondFactor *factor, uint64_t counter)
{
	return counter > factor->counter || (factor->key_id.len > 0 && counter == 0 && factor->counter == 0);
}

/* A code has only six digits, so the limits for each address are not enough. */
int access_check_code_pause(const Gantry__User *u, uint64_t now_ms, struct err *err)
{
	uint64_t end_ms = wall_time_or_never(u->code_failed_ms, now_ms), pause_ms = LIMIT_TOTP_PAUSE_MS;

	if (u->code_failures < LIMIT_TOTP_FAILURES)
		return 0;
	for (uint32_t n = LIMIT_TOTP_FAILURES; n < u->code_failures && pause_ms < LIMIT_TOTP_PAUSE_MAX_MS; n++)
		pause_ms *= 2;
	end_ms += pause_ms < LIMIT_TOTP_PAUSE_MAX_MS ? pause_ms : LIMIT_TOTP_PAUSE_MAX_MS;
	if (now_ms >= end_ms)
		return 0;
	return err_set(err, EACCES, "too many wrong codes: wait %u s, or ask an administrator for a new password",
		       (unsigned)((end_ms - now_ms + 999) / 1000));
}

/* Right and wrong codes get the same refusal, so guesses on many hosts at once reveal no more than those on one. */
static int refuse_code_during_pause(struct model_apply *a, const Gantry__User *u)
{
	struct err err = {0};

	return access_check_code_pause(u, a->cmd->time_ms, &err) < 0
		       ? model__refuse(a, STATUS(PERMISSION), "%s", err.text)
		       : 0;
}

int model__second_factor_fail(struct model_apply *a, const Gantry__CmdSecondFactorFail *c)
{
	Gantry__User *u = find_user_by_name(a, c->user);
	int rc = u ? refuse_code_during_pause(a, u) : refuse_unknown_user(a, c->user);

	if (rc)
		return rc;
	u->code_failed_ms = a->cmd->time_ms;
	if (++u->code_failures == LIMIT_TOTP_FAILURES)
		model__log_event(a, WARNING, "user", u->name, "wrong-codes",
				 "user %s has sent %d wrong one-time codes with the right password: if that was "
				 "somebody else, change the password",
				 u->name, LIMIT_TOTP_FAILURES);
	return 0;
}

enum { REQUIRE_MFA_OFF, REQUIRE_MFA_LOCAL, REQUIRE_MFA_ALL };

/* A user's first factor ends the other sessions, so each session of a user with factors has shown one. */
bool access_session_lacks_factor(const struct model *m, const Gantry__Token *token)
{
	uint64_t required = SETTING(m->state, REQUIRE_MFA);
	const Gantry__User *u =
		required != REQUIRE_MFA_OFF && token && token->session ? access_find_user(m, token->user) : NULL;

	return u && (*u->oidc_subject ? required == REQUIRE_MFA_ALL && !token->oidc_mfa : !u->n_factors);
}

void model__end_sessions_without_factor(struct model_apply *a)
{
	for (size_t i = get_access_control_state(a)->n_tokens; i-- > 0;)
		if (access_session_lacks_factor(a->m, a->s->access->tokens[i]))
			PB_REMOVE(a->s->access, tokens, i);
}

/* Refuses the session of a user with second factors, unless one of them is used for the first time. */
static int check_login_second_factor_fresh(struct model_apply *a, const Gantry__CmdTokenCreate *c)
{
	const Gantry__User *u = access_find_user(a->m, c->token->user);
	const Gantry__SecondFactor *f = c->factor ? find_second_factor(u, c->factor->name) : NULL;

	if (!f && (u->n_factors > 0 || c->factor))
		return model__refuse(a, STATUS(PERMISSION),
				     "the second factors of user '%s' have changed: log in again", u->name);
	if (*u->oidc_subject && access_session_lacks_factor(a->m, c->token))
		return model__refuse(a, STATUS(PERMISSION),
				     "the cluster requires a second factor, and the OpenID provider has confirmed none "
				     "(claim 'amr'): log in there with one");
	if (f && *f->totp_secret && refuse_code_during_pause(a, u))
		return a->result->status;
	if (f && !access_is_2fa_counter_fresh(f, c->factor->counter))
		return model__refuse(a, STATUS(PERMISSION),
				     "this second factor was just used for another login: try again");
	return 0;
}

/* Stores the counter of the factor that check_login_second_factor_fresh() has accepted, if there is one. */
static void record_second_factor_use(struct model_apply *a, const Gantry__CmdTokenCreate *c)
{
	Gantry__User *u = find_user_by_name(a, c->token->user);

	if (!c->token->session || !c->factor)
		return;
	find_second_factor(u, c->factor->name)->counter = c->factor->counter;
	u->code_failures = 0;
}

static void end_user_sessions(struct model_apply *a, const char *user, const char *except)
{
	Gantry__Access *access = a->s->access;

	for (size_t i = access->n_tokens; i-- > 0;) {
		const Gantry__Token *t = access->tokens[i];

		if (t->session && model_str_equal(t->user, user) && strcmp(t->name, except) != 0)
			PB_REMOVE(access, tokens, i);
	}
}

static bool is_second_factor_complete(const Gantry__SecondFactor *f)
{
	if (*f->totp_secret)
		return strlen(f->totp_secret) <= LIMIT_TOTP_SECRET_CHARS && !f->key_id.len && !f->public_key.len &&
		       !*f->origin;
	return f->key_id.len > 0 && f->key_id.len <= LIMIT_KEY_BYTES && f->public_key.len > 0 &&
	       f->public_key.len <= LIMIT_KEY_BYTES && *f->origin && strlen(f->origin) <= LIMIT_ORIGIN_CHARS;
}

/* With the same secret under two names, each code would work twice. */
static bool is_same_second_factor(const Gantry__SecondFactor *f, const Gantry__SecondFactor *other)
{
	return *f->totp_secret ? model_str_equal(f->totp_secret, other->totp_secret)
			       : pb_bytes_equal(&f->key_id, &other->key_id);
}

static int check_new_second_factor(struct model_apply *a, const Gantry__User *u, const Gantry__SecondFactor *f)
{
	if (!f || !is_second_factor_complete(f))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a second factor needs a secret for one-time codes, or a key");
	if (!model__name_ok(f->name) || strlen(f->name) > LIMIT_FACTOR_NAME_CHARS)
		return model__refuse(a, STATUS(BAD_DATA),
				     "the name of a second factor has 1 to %d letters, digits, '.', '_' or '-'",
				     LIMIT_FACTOR_NAME_CHARS);
	for (size_t i = 0; i < u->n_factors; i++)
		if (model_str_equal(u->factors[i]->name, f->name) || is_same_second_factor(f, u->factors[i]))
			return model__refuse(a, STATUS(EXISTS), "user '%s' has the second factor '%s' already", u->name,
					     u->factors[i]->name);
	if (u->n_factors >= LIMIT_FACTORS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "user '%s' has %d second factors already, which is the limit: delete one", u->name,
				     LIMIT_FACTORS);
	return refuse_if_oidc_user(a, u, "second factors");
}

int model__second_factor_create(struct model_apply *a, const Gantry__CmdSecondFactorCreate *c)
{
	Gantry__User *u = (Gantry__User *)access_find_user(a->m, c->user);
	int rc = u ? check_new_second_factor(a, u, c->factor) : refuse_unknown_user(a, c->user);
	Gantry__SecondFactor *f;

	if (rc)
		return rc;
	f = pb_clone(c->factor);
	f->created_ms = a->cmd->time_ms;
	PB_APPEND(u, factors, f);
	end_user_sessions(a, u->name, c->session);
	model__log_event(a, INFO, "user", u->name, "factor-added", "user %s has a new second factor, %s", u->name,
			 f->name);
	return 0;
}

int model__second_factor_delete(struct model_apply *a, const Gantry__CmdSecondFactorDelete *c)
{
	Gantry__User *u = (Gantry__User *)access_find_user(a->m, c->user);

	if (!u)
		return refuse_unknown_user(a, c->user);
	if (*c->name && !find_second_factor(u, c->name))
		return model__refuse(a, STATUS(NO_SUCH),
				     "user '%s' has no second factor '%.64s'; see 'clusterctl mfa list'", u->name,
				     c->name);
	for (size_t i = u->n_factors; i-- > 0;) {
		if (*c->name && !model_str_equal(u->factors[i]->name, c->name))
			continue;
		model__log_event(a, INFO, "user", u->name, "factor-deleted",
				 "user %s no longer has the second factor %s", u->name, u->factors[i]->name);
		PB_REMOVE(u, factors, i);
	}
	if (!u->n_factors)
		u->code_failures = 0;
	if (!*c->name || (!u->n_factors && SETTING(a->s, REQUIRE_MFA) != REQUIRE_MFA_OFF))
		end_user_sessions(a, u->name, "");
	return 0;
}

/* ---- The OpenID provider, the roles of its groups, and its users. Such a user exists from the first login on, and
 * only with a role. Each login replaces the user's copies of the groups' grants. */

#define HTTPS "https://"

const Gantry__OidcProvider *access_oidc_provider(const struct model *m)
{
	return m->state->access ? m->state->access->oidc : NULL;
}

const Gantry__User *access_find_oidc_user(const struct model *m, const char *subject)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && *subject && i < access->n_users; i++)
		if (model_str_equal(access->users[i]->oidc_subject, subject))
			return access->users[i];
	return NULL;
}

bool access_group_has_role(const struct model *m, const char *group)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && i < access->n_group_grants; i++)
		if (model_str_equal(access->group_grants[i]->group, group))
			return true;
	return false;
}

/* Refuses what would let a user of the OpenID provider in without the provider. what: "a password". */
static int refuse_if_oidc_user(struct model_apply *a, const Gantry__User *u, const char *what)
{
	if (!*u->oidc_subject)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "user '%s' logs in at the OpenID provider and cannot have %s here: use a local user "
			     "('clusterctl user create')",
			     u->name, what);
}

/* Returns whether the text is short enough and has no control characters. */
static bool is_valid_oidc_string(const char *text)
{
	for (const char *p = text; *p; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			return false;
	return strlen(text) <= LIMIT_OIDC_NAME_CHARS;
}

static void delete_user(struct model_apply *a, const Gantry__User *u)
{
	Gantry__CmdUserDelete c = GANTRY__CMD_USER_DELETE__INIT;

	c.name = str_dup(u->name);
	model__user_delete(a, &c);
	free(c.name);
}

/* ---- the provider */

/* A subject only means something at its own provider. */
static void delete_oidc_users(struct model_apply *a)
{
	for (size_t i = a->s->access->n_users; i-- > 0;)
		if (*a->s->access->users[i]->oidc_subject)
			delete_user(a, a->s->access->users[i]);
}

static int check_oidc_provider(struct model_apply *a, const Gantry__OidcProvider *p)
{
	if (!p || strncmp(p->issuer, HTTPS, strlen(HTTPS)) != 0 || strchr("/", p->issuer[strlen(HTTPS)]) ||
	    strpbrk(p->issuer, " ?#@") || !is_valid_oidc_string(p->issuer))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"the issuer must be a URL like https://login.example.com/realms/main, without a query");
	if (!*p->client_id)
		return model__refuse(a, STATUS(BAD_DATA), "the client ID is missing: the provider shows it");
	if (!is_valid_oidc_string(p->client_id) || !is_valid_oidc_string(p->client_secret) ||
	    !is_valid_oidc_string(p->label) || !is_valid_oidc_string(p->scopes) ||
	    !is_valid_oidc_string(p->user_claim) || !is_valid_oidc_string(p->groups_claim))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"client ID, secret, label, scopes and claims have at most %d characters each, on one line",
			LIMIT_OIDC_NAME_CHARS);
	if (p->ca.len > LIMIT_OIDC_CA_BYTES ||
	    (p->ca.len > 0 && (!memmem(p->ca.data, p->ca.len, "BEGIN CERTIFICATE", 17) ||
			       memmem(p->ca.data, p->ca.len, "PRIVATE KEY", 11))))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"the provider's CA must be certificates in PEM format, at most %u KiB, without a key",
			LIMIT_OIDC_CA_BYTES >> 10);
	return 0;
}

static void set_oidc_default(char **field, const char *text)
{
	if (!**field)
		pb_set_string(field, text);
}

int model__oidc_set(struct model_apply *a, const Gantry__CmdOidcSet *c)
{
	int rc = check_oidc_provider(a, c->provider);
	Gantry__Access *access;

	if (rc)
		return rc;
	access = ensure_access_control_state(a);
	if (access->oidc && !model_str_equal(access->oidc->issuer, c->provider->issuer))
		delete_oidc_users(a);
	gantry__oidc_provider__free_unpacked(access->oidc, NULL);
	access->oidc = pb_clone(c->provider);
	set_oidc_default(&access->oidc->label, "single sign-on");
	set_oidc_default(&access->oidc->scopes, "profile");
	set_oidc_default(&access->oidc->user_claim, "preferred_username");
	set_oidc_default(&access->oidc->groups_claim, "groups");
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "oidc-set", "the OpenID provider was set to %s",
			 access->oidc->issuer);
	return 0;
}

int model__oidc_delete(struct model_apply *a, const Gantry__CmdOidcDelete *c)
{
	if (!access_oidc_provider(a->m))
		return model__refuse(a, STATUS(NO_SUCH), "the cluster has no OpenID provider");
	delete_oidc_users(a);
	gantry__oidc_provider__free_unpacked(a->s->access->oidc, NULL);
	a->s->access->oidc = NULL;
	model__log_event(a, INFO, "cluster", a->s->cluster_name, "oidc-removed", "the OpenID provider was removed");
	return 0;
}

/* ---- groups */

static void revoke_oidc_group_grant(struct model_apply *a, size_t at)
{
	Gantry__Access *access = a->s->access;
	const Gantry__Grant *g = access->group_grants[at];

	for (size_t i = 0; i < access->n_users; i++)
		for (size_t k = access->users[i]->n_grants; k-- > 0;)
			if (pb_equal(access->users[i]->grants[k], g))
				PB_REMOVE(access->users[i], grants, k);
	PB_REMOVE(access, group_grants, at);
}

/* Gives c->group the checked grant, or takes it away. Takes ownership of g. */
static int set_oidc_group_grant(struct model_apply *a, const Gantry__CmdGrantSet *c, Gantry__Grant *g)
{
	size_t n = a->s->access ? a->s->access->n_group_grants : 0, at = 0;
	int rc = 0;

	pb_set_string(&g->group, c->group);
	while (at < n && !pb_equal(a->s->access->group_grants[at], g))
		at++;
	if (!is_valid_oidc_string(c->group)) {
		rc = model__refuse(a, STATUS(BAD_DATA), "the name of a group has at most %d characters, on one line",
				   LIMIT_OIDC_NAME_CHARS);
	} else if (at < n) {
		if (c->take)
			revoke_oidc_group_grant(a, at);
		report_grant(a, c, c->take);
	} else if (c->take) {
		rc = model__refuse(
			a, STATUS(NO_SUCH),
			"group '%s' does not have the role '%s' with this scope; see 'clusterctl group list'", c->group,
			g->role);
	} else if (n >= LIMIT_GRANTS) {
		rc = model__refuse(a, STATUS(CONSTRAINT), "the groups have %d roles already, which is the limit",
				   LIMIT_GRANTS);
	} else {
		PB_APPEND(ensure_access_control_state(a), group_grants, pb_clone(g));
		report_grant(a, c, true);
	}
	gantry__grant__free_unpacked(g, NULL);
	return rc;
}

/* ---- users */

/* Never takes over a user of the same name: at many providers, users can choose their names. */
static int add_oidc_user(struct model_apply *a, const Gantry__CmdOidcUserAdmit *c)
{
	Gantry__CmdUserSet add = GANTRY__CMD_USER_SET__INIT;
	int rc;

	if (access_find_user(a->m, c->name))
		return model__refuse(a, STATUS(PERMISSION),
				     "user '%s' exists already with another identity: an administrator has to delete "
				     "that user first",
				     c->name);
	add.name = c->name;
	add.is_new = true;
	rc = model__user_set(a, &add);
	if (!rc)
		pb_set_string(&((Gantry__User *)access_find_user(a->m, c->name))->oidc_subject, c->subject);
	return rc;
}

int model__oidc_user_admit(struct model_apply *a, const Gantry__CmdOidcUserAdmit *c)
{
	const Gantry__Access *access = a->s->access;
	bool has_role = false;
	Gantry__User *u;

	if (!access_oidc_provider(a->m) || !model_str_equal(access->oidc->issuer, c->issuer))
		return model__refuse(a, STATUS(PERMISSION), "the OpenID provider has changed: log in again");
	if (!*c->subject || !is_valid_oidc_string(c->subject))
		return model__refuse(a, STATUS(PERMISSION), "the OpenID provider has sent an invalid subject");
	for (size_t i = 0; i < c->n_groups; i++)
		has_role |= access_group_has_role(a->m, c->groups[i]);
	if (has_role && !access_find_oidc_user(a->m, c->subject) && add_oidc_user(a, c))
		return a->result->status;
	u = (Gantry__User *)access_find_oidc_user(a->m, c->subject);
	if (!u)
		return 0;
	copy_group_grants(access, u, c->groups, c->n_groups);
	if (u->n_grants == 0)
		delete_user(a, u);
	return 0;
}
