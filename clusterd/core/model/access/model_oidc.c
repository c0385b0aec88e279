/* The OpenID provider, the roles of its groups, and its users. Such a user exists from the first login on, and only
 * with a role. Each login replaces the user's copies of the groups' grants. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_internal.h"

#define HTTPS "https://"

const Gantry__OidcProvider *access_oidc(const struct model *m)
{
	return m->state->access ? m->state->access->oidc : NULL;
}

const Gantry__User *access_oidc_user(const struct model *m, const char *subject)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && *subject && i < access->n_users; i++)
		if (model_is(access->users[i]->oidc_subject, subject))
			return access->users[i];
	return NULL;
}

bool access_group_has_role(const struct model *m, const char *group)
{
	const Gantry__Access *access = m->state->access;

	for (size_t i = 0; access && i < access->n_group_grants; i++)
		if (model_is(access->group_grants[i]->group, group))
			return true;
	return false;
}

int access__check_local(struct model_apply *a, const Gantry__User *u, const char *what)
{
	if (!*u->oidc_subject)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "user '%s' logs in at the OpenID provider and cannot have %s here: use a local user "
			     "('clusterctl user add')",
			     u->name, what);
}

/* Returns whether the text is short enough and has no control characters. */
static bool is_word(const char *text)
{
	for (const char *p = text; *p; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			return false;
	return strlen(text) <= LIMIT_OIDC_WORD_CHARS;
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
static void delete_its_users(struct model_apply *a)
{
	for (size_t i = a->s->access->n_users; i-- > 0;)
		if (*a->s->access->users[i]->oidc_subject)
			delete_user(a, a->s->access->users[i]);
}

static int check_provider(struct model_apply *a, const Gantry__OidcProvider *p)
{
	if (!p || strncmp(p->issuer, HTTPS, strlen(HTTPS)) != 0 || strchr("/", p->issuer[strlen(HTTPS)]) ||
	    strpbrk(p->issuer, " ?#@") || !is_word(p->issuer))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"the issuer must be a URL like https://login.example.com/realms/main, without a query");
	if (!*p->client_id)
		return model__refuse(a, STATUS(BAD_DATA), "the client ID is missing: the provider shows it");
	if (!is_word(p->client_id) || !is_word(p->client_secret) || !is_word(p->label) || !is_word(p->scopes) ||
	    !is_word(p->user_claim) || !is_word(p->groups_claim))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"client ID, secret, label, scopes and claims have at most %d characters each, on one line",
			LIMIT_OIDC_WORD_CHARS);
	if (p->ca.len > LIMIT_OIDC_CA_BYTES ||
	    (p->ca.len > 0 && (!memmem(p->ca.data, p->ca.len, "BEGIN CERTIFICATE", 17) ||
			       memmem(p->ca.data, p->ca.len, "PRIVATE KEY", 11))))
		return model__refuse(
			a, STATUS(BAD_DATA),
			"the provider's CA must be certificates in PEM format, at most %u KiB, without a key",
			LIMIT_OIDC_CA_BYTES >> 10);
	return 0;
}

static void set_default(char **field, const char *text)
{
	if (!**field)
		pb_set_string(field, text);
}

int model__oidc_set(struct model_apply *a, const Gantry__CmdOidcSet *c)
{
	int rc = check_provider(a, c->provider);
	Gantry__Access *access;

	if (rc)
		return rc;
	access = access__made(a);
	if (access->oidc && !model_is(access->oidc->issuer, c->provider->issuer))
		delete_its_users(a);
	gantry__oidc_provider__free_unpacked(access->oidc, NULL);
	access->oidc = pb_clone(c->provider);
	set_default(&access->oidc->label, "single sign-on");
	set_default(&access->oidc->scopes, "profile");
	set_default(&access->oidc->user_claim, "preferred_username");
	set_default(&access->oidc->groups_claim, "groups");
	model__event(a, INFO, "cluster", a->s->cluster_name, "oidc-set", "the OpenID provider is %s",
		     access->oidc->issuer);
	return 0;
}

int model__oidc_remove(struct model_apply *a, const Gantry__CmdOidcRemove *c)
{
	if (!access_oidc(a->m))
		return model__refuse(a, STATUS(NO_SUCH), "the cluster has no OpenID provider");
	delete_its_users(a);
	gantry__oidc_provider__free_unpacked(a->s->access->oidc, NULL);
	a->s->access->oidc = NULL;
	model__event(a, INFO, "cluster", a->s->cluster_name, "oidc-removed", "the OpenID provider was removed");
	return 0;
}

/* ---- groups */

static void take_away(struct model_apply *a, size_t at)
{
	Gantry__Access *access = a->s->access;
	const Gantry__Grant *g = access->group_grants[at];

	for (size_t i = 0; i < access->n_users; i++)
		for (size_t k = access->users[i]->n_grants; k-- > 0;)
			if (pb_equal(access->users[i]->grants[k], g))
				PB_REMOVE(access->users[i], grants, k);
	model__event(a, INFO, "group", g->group, "role-revoked", "group %s no longer has the role %s", g->group,
		     g->role);
	PB_REMOVE(access, group_grants, at);
}

int access__group_grant_set(struct model_apply *a, const Gantry__CmdGrantSet *c, Gantry__Grant *g)
{
	size_t n = a->s->access ? a->s->access->n_group_grants : 0, at = 0;
	int rc = 0;

	pb_set_string(&g->group, c->group);
	while (at < n && !pb_equal(a->s->access->group_grants[at], g))
		at++;
	if (!is_word(c->group)) {
		rc = model__refuse(a, STATUS(BAD_DATA), "the name of a group has at most %d characters, on one line",
				   LIMIT_OIDC_WORD_CHARS);
	} else if (at < n) {
		if (c->take)
			take_away(a, at);
	} else if (c->take) {
		rc = model__refuse(a, STATUS(NO_SUCH),
				   "group '%s' does not have the role '%s' there; see 'clusterctl oidc show'", c->group,
				   g->role);
	} else if (n >= LIMIT_GRANTS) {
		rc = model__refuse(a, STATUS(CONSTRAINT), "the groups have %d roles already, which is the limit",
				   LIMIT_GRANTS);
	} else {
		PB_APPEND(access__made(a), group_grants, pb_clone(g));
		model__event(a, INFO, "group", g->group, "role-granted", "group %s has the role %s", g->group, g->role);
	}
	gantry__grant__free_unpacked(g, NULL);
	return rc;
}

/* ---- users */

/* Never takes over a user of the same name: at many providers, users can choose their names. */
static int add_user(struct model_apply *a, const Gantry__CmdOidcUser *c)
{
	Gantry__CmdUserSet add = GANTRY__CMD_USER_SET__INIT;
	int rc;

	if (access_user(a->m, c->name))
		return model__refuse(a, STATUS(PERMISSION),
				     "user '%s' is somebody else: an administrator has to delete that user first",
				     c->name);
	add.name = c->name;
	add.is_new = true;
	rc = model__user_set(a, &add);
	if (!rc)
		pb_set_string(&((Gantry__User *)access_user(a->m, c->name))->oidc_subject, c->subject);
	return rc;
}

int model__oidc_user(struct model_apply *a, const Gantry__CmdOidcUser *c)
{
	const Gantry__Access *access = a->s->access;
	bool has_role = false;
	Gantry__User *u;

	if (!access_oidc(a->m) || !model_is(access->oidc->issuer, c->issuer))
		return model__refuse(a, STATUS(PERMISSION), "the OpenID provider has changed: log in again");
	if (!*c->subject || !is_word(c->subject))
		return model__refuse(a, STATUS(PERMISSION), "the OpenID provider has sent an invalid subject");
	for (size_t i = 0; i < c->n_groups; i++)
		has_role |= access_group_has_role(a->m, c->groups[i]);
	if (has_role && !access_oidc_user(a->m, c->subject) && add_user(a, c))
		return a->result->status;
	u = (Gantry__User *)access_oidc_user(a->m, c->subject);
	if (!u)
		return 0;
	for (size_t i = u->n_grants; i-- > 0;)
		if (*u->grants[i]->group)
			PB_REMOVE(u, grants, i);
	for (size_t i = 0; i < access->n_group_grants; i++)
		if (pb_string_among(c->groups, c->n_groups, access->group_grants[i]->group))
			PB_APPEND(u, grants, pb_clone(access->group_grants[i]));
	if (u->n_grants == 0)
		delete_user(a, u);
	return 0;
}
