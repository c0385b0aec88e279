/* The commands for users, roles and tokens. */
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_internal.h"

#define HASH_CHARS 64 /* SHA-256 */

Gantry__Access *access__made(struct model_apply *a)
{
	if (!a->s->access)
		a->s->access = PB_NEW(Gantry__Access, gantry__access__init);
	return a->s->access;
}

static const Gantry__Access *access_now(const struct model_apply *a)
{
	static const Gantry__Access none = GANTRY__ACCESS__INIT;

	return a->s->access ? a->s->access : &none;
}

static Gantry__User *user_named(struct model_apply *a, const char *name)
{
	return (Gantry__User *)access_user(a->m, name);
}

int access__no_user(struct model_apply *a, const char *name)
{
	return model__refuse(a, STATUS(NO_SUCH), "no user '%s'; see 'clusterctl user list'", name);
}

static void note(struct model_apply *a, const char *user, const char *kind, const char *text)
{
	model__event(a, INFO, "user", user, kind, "user %s %s", user, text);
}

/* sessions: only tokens of logins. */
static void end_tokens(struct model_apply *a, const char *user, bool sessions)
{
	Gantry__Access *access = a->s->access;

	for (size_t i = access->n_tokens; i-- > 0;)
		if (model_is(access->tokens[i]->user, user) && (access->tokens[i]->session || !sessions))
			PB_REMOVE(access, tokens, i);
}

/* ---- users ------------------------------------------------------------------- */

static int add_user(struct model_apply *a, const Gantry__CmdUserSet *c)
{
	Gantry__Access *access;
	Gantry__User *u;
	size_t at = 0;

	if (!model__name_ok(c->name))
		return model__refuse(a, STATUS(BAD_DATA), "'%s' cannot be the name of a user", c->name);
	if (access_now(a)->n_users >= LIMIT_USERS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "user '%s': the cluster has %d users already, which is the limit", c->name,
				     LIMIT_USERS);
	u = PB_NEW(Gantry__User, gantry__user__init);
	pb_set_string(&u->name, c->name);
	pb_set_string(&u->password_hash, c->password_hash);
	access = access__made(a);
	while (at < access->n_users && strcmp(access->users[at]->name, c->name) < 0)
		at++;
	PB_INSERT(access, users, at, u);
	note(a, c->name, "user-added", "was added");
	return 0;
}

int model__user_set(struct model_apply *a, const Gantry__CmdUserSet *c)
{
	Gantry__User *u = user_named(a, c->name);

	if (c->is_new && u)
		return model__refuse(a, STATUS(EXISTS), "user '%s' is there already", c->name);
	if (c->is_new)
		return add_user(a, c);
	if (!u)
		return access__no_user(a, c->name);
	if (access__check_local(a, u, "a password"))
		return a->result->status;
	pb_set_string(&u->password_hash, c->password_hash);
	end_tokens(a, c->name, true);
	note(a, c->name, "user-password", "has another password; who was logged in as that user is not any more");
	return 0;
}

int model__user_delete(struct model_apply *a, const Gantry__CmdUserDelete *c)
{
	Gantry__Access *access = a->s->access;
	const Gantry__User *u = user_named(a, c->name);

	if (!u)
		return access__no_user(a, c->name);
	end_tokens(a, c->name, false);
	for (size_t i = access->n_users; i-- > 0;)
		if (access->users[i] == u)
			PB_REMOVE(access, users, i);
	note(a, c->name, "user-deleted", "was deleted, with all tokens");
	return 0;
}

/* ---- roles ------------------------------------------------------------------- */

int model__role_add(struct model_apply *a, const Gantry__CmdRoleAdd *c)
{
	const Gantry__Role *r = c->role;

	if (!r || !model__name_ok(r->name) || !r->n_rights)
		return model__refuse(a, STATUS(BAD_DATA), "a role needs a name and at least one right");
	for (size_t i = 0; i < r->n_rights; i++)
		if (right_of_word(r->rights[i]) == RIGHT_NONE)
			return model__refuse(a, STATUS(BAD_DATA), "role '%s': there is no right '%s'", r->name,
					     r->rights[i]);
	if (access_role(a->m, r->name))
		return model__refuse(a, STATUS(EXISTS), "role '%s' is there already", r->name);
	if (access_now(a)->n_roles >= LIMIT_USERS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "role '%s': the cluster has %d roles already, which is the limit", r->name,
				     LIMIT_USERS);
	PB_APPEND(access__made(a), roles, pb_clone(r));
	model__event(a, INFO, "role", r->name, "role-added", "role %s was added", r->name);
	return 0;
}

static const Gantry__User *user_with(const Gantry__Access *access, const char *role)
{
	for (size_t i = 0; i < access->n_users; i++)
		for (size_t k = 0; k < access->users[i]->n_grants; k++)
			if (model_is(access->users[i]->grants[k]->role, role))
				return access->users[i];
	return NULL;
}

int model__role_delete(struct model_apply *a, const Gantry__CmdRoleDelete *c)
{
	Gantry__Access *access = a->s->access;
	const Gantry__User *u = user_with(access_now(a), c->name);

	for (size_t i = 0; access && i < access->n_roles; i++) {
		if (!model_is(access->roles[i]->name, c->name))
			continue;
		for (size_t k = 0; k < access->n_group_grants; k++)
			if (model_is(access->group_grants[k]->role, c->name))
				return model__refuse(
					a, STATUS(CONSTRAINT),
					"role '%s': group '%s' has it: 'clusterctl revoke --group' takes it away",
					c->name, access->group_grants[k]->group);
		if (u)
			return model__refuse(a, STATUS(CONSTRAINT),
					     "role '%s': user '%s' has it: 'clusterctl revoke' takes it away", c->name,
					     u->name);
		PB_REMOVE(access, roles, i);
		model__event(a, INFO, "role", c->name, "role-deleted", "role %s was deleted", c->name);
		return 0;
	}
	return model__refuse(a, STATUS(NO_SUCH),
			     access_role(a->m, c->name) ? "role '%s' is there always" : "no role '%s'", c->name);
}

static int check_grant(struct model_apply *a, const Gantry__CmdGrantSet *c)
{
	const Gantry__Grant *g = c->grant;

	if ((*c->group && *c->user) || (g && *g->group))
		return model__refuse(a, STATUS(BAD_DATA), "a role is granted either to a 'user' or to a 'group'");
	if (!*c->group && !user_named(a, c->user))
		return access__no_user(a, c->user);
	if (!g || !access_role(a->m, g->role))
		return model__refuse(a, STATUS(NO_SUCH), "no role '%s'; see 'clusterctl role list'", g ? g->role : "");
	if (!!*c->domain + !!*g->pool + !!*g->label + !!*g->network + !!*g->device > 1 || *g->domain_uuid)
		return model__refuse(a, STATUS(BAD_DATA), "a role is granted on one thing at a time");
	if (*c->domain && !c->take && !model_domain(a->m, c->domain))
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (*g->pool && !c->take && !model_pool(a->m, g->pool))
		return model__refuse(a, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", g->pool);
	if (*g->network && !c->take && !model_network(a->m, g->network))
		return model__refuse(a, STATUS(NO_SUCH), "no network '%s'; see 'clusterctl net list'", g->network);
	if (*g->device && !c->take && !device_named(a->s, g->device))
		return model__refuse(a, STATUS(NO_SUCH), "no device '%s'; see 'clusterctl device list'", g->device);
	return 0;
}

int model__grant_set(struct model_apply *a, const Gantry__CmdGrantSet *c)
{
	const Gantry__Domain *d = *c->domain ? model_domain(a->m, c->domain) : NULL;
	int rc = check_grant(a, c);
	Gantry__User *u;
	Gantry__Grant *g;
	size_t i = 0;

	if (rc)
		return rc;
	u = user_named(a, c->user);
	g = pb_clone(c->grant);
	/* A role on a deleted domain is revoked by the domain's uuid. */
	pb_set_string(&g->domain_uuid, d ? d->spec->uuid : c->domain);
	if (*c->group)
		return access__group_grant_set(a, c, g);
	while (i < u->n_grants && !pb_equal(u->grants[i], g))
		i++;
	if (!c->take && i == u->n_grants && i < LIMIT_GRANTS) {
		PB_APPEND(u, grants, g);
		model__event(a, INFO, "user", u->name, "role-granted", "user %s has the role %s", u->name, g->role);
		return 0;
	}
	gantry__grant__free_unpacked(g, NULL);
	if (!c->take && i < u->n_grants)
		return 0;
	if (i == u->n_grants)
		return model__refuse(a, c->take ? STATUS(NO_SUCH) : STATUS(CONSTRAINT),
				     c->take ? "user '%s' does not have the role '%s' there"
					     : "user '%s' has too many roles for '%s'",
				     u->name, c->grant->role);
	PB_REMOVE(u, grants, i);
	model__event(a, INFO, "user", u->name, "role-revoked", "user %s no longer has the role %s", u->name,
		     c->grant->role);
	return 0;
}

/* ---- tokens ------------------------------------------------------------------ */

/* Removes expired tokens, and the oldest sessions of a user who has too many. */
static void make_room(struct model_apply *a, const char *user)
{
	Gantry__Access *access = access__made(a);
	size_t sessions = 1;

	for (size_t i = access->n_tokens; i-- > 0;) {
		const Gantry__Token *t = access->tokens[i];

		sessions += t->session && model_is(t->user, user);
		if (t->expires_ms <= a->cmd->time_ms ||
		    (t->session && model_is(t->user, user) && sessions > LIMIT_SESSIONS))
			PB_REMOVE(access, tokens, i);
	}
}

static int check_token(struct model_apply *a, const Gantry__CmdTokenAdd *c)
{
	const Gantry__Access *access = access_now(a);
	const Gantry__Token *t = c->token;
	size_t valid = 0;

	if (!t || !model__name_ok(t->name) || strlen(t->hash) != HASH_CHARS || !c->valid_ms)
		return model__refuse(a, STATUS(BAD_DATA), "a token needs a name, a hash and a time");
	if (!user_named(a, t->user))
		return access__no_user(a, t->user);
	if (t->session ? access__check_factor(a, c) : access__check_local(a, user_named(a, t->user), "API tokens"))
		return a->result->status;
	for (size_t i = 0; i < access->n_tokens; i++) {
		if (access->tokens[i]->expires_ms <= a->cmd->time_ms)
			continue;
		valid++;
		if (model_is(access->tokens[i]->name, t->name))
			return model__refuse(a, STATUS(EXISTS), "token '%s' is there already", t->name);
	}
	if (valid >= LIMIT_TOKENS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "token '%s': there are %d tokens already, which is the limit", t->name,
				     LIMIT_TOKENS);
	return 0;
}

int model__token_add(struct model_apply *a, const Gantry__CmdTokenAdd *c)
{
	int rc = check_token(a, c);
	Gantry__Token *t;

	if (rc)
		return rc;
	access__use_factor(a, c);
	make_room(a, c->token->user);
	t = pb_clone(c->token);
	t->created_ms = a->cmd->time_ms;
	t->expires_ms = a->cmd->time_ms + c->valid_ms;
	PB_APPEND(a->s->access, tokens, t);
	if (!t->session)
		model__event(a, INFO, "user", t->user, "token-added", "user %s has the token %s", t->user, t->name);
	return 0;
}

int model__token_delete(struct model_apply *a, const Gantry__CmdTokenDelete *c)
{
	Gantry__Access *access = a->s->access;

	for (size_t i = 0; access && i < access->n_tokens; i++) {
		const Gantry__Token *t = access->tokens[i];

		if (!model_is(t->name, c->name))
			continue;
		model__event(a, INFO, "user", t->user, "token-deleted", "the token %s of user %s is void", t->name,
			     t->user);
		PB_REMOVE(access, tokens, i);
		return 0;
	}
	return model__refuse(a, STATUS(NO_SUCH), "no token '%s'; see 'clusterctl token list'", c->name);
}
