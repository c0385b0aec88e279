/* The second factors of users. clusterd verifies codes and signatures before it proposes these commands
 * (clusterd/daemon/api/api_factors.c). The model decides which use comes first, so a code works once in the whole
 * cluster.
 */
#include <string.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_internal.h"

static Gantry__SecondFactor *factor_named(const Gantry__User *u, const char *name)
{
	for (size_t i = 0; i < u->n_factors; i++)
		if (model_is(u->factors[i]->name, name))
			return u->factors[i];
	return NULL;
}

/* Keys that do not count their signatures always say 0. Their challenge protects them from replays. */
bool access_factor_is_fresh(const Gantry__SecondFactor *factor, uint64_t counter)
{
	return counter > factor->counter || (factor->key_id.len > 0 && counter == 0 && factor->counter == 0);
}

int access__check_factor(struct model_apply *a, const Gantry__CmdTokenAdd *c)
{
	const Gantry__User *u = access_user(a->m, c->token->user);
	const Gantry__SecondFactor *f = c->factor ? factor_named(u, c->factor->name) : NULL;

	if (!f && (u->n_factors > 0 || c->factor))
		return model__refuse(a, STATUS(PERMISSION),
				     "the second factors of user '%s' have changed: log in again", u->name);
	if (f && !access_factor_is_fresh(f, c->factor->counter))
		return model__refuse(a, STATUS(PERMISSION),
				     "this second factor was just used for another login: try again");
	return 0;
}

void access__use_factor(struct model_apply *a, const Gantry__CmdTokenAdd *c)
{
	if (c->token->session && c->factor)
		factor_named(access_user(a->m, c->token->user), c->factor->name)->counter = c->factor->counter;
}

static void end_sessions(struct model_apply *a, const char *user, const char *except)
{
	Gantry__Access *access = a->s->access;

	for (size_t i = access->n_tokens; i-- > 0;) {
		const Gantry__Token *t = access->tokens[i];

		if (t->session && model_is(t->user, user) && strcmp(t->name, except) != 0)
			PB_REMOVE(access, tokens, i);
	}
}

static bool is_whole(const Gantry__SecondFactor *f)
{
	if (*f->totp_secret)
		return strlen(f->totp_secret) <= LIMIT_TOTP_SECRET_CHARS && !f->key_id.len && !f->public_key.len &&
		       !*f->origin;
	return f->key_id.len > 0 && f->key_id.len <= LIMIT_KEY_BYTES && f->public_key.len > 0 &&
	       f->public_key.len <= LIMIT_KEY_BYTES && *f->origin && strlen(f->origin) <= LIMIT_ORIGIN_CHARS;
}

/* With the same secret under two names, each code would work twice. */
static bool is_same(const Gantry__SecondFactor *f, const Gantry__SecondFactor *other)
{
	return *f->totp_secret ? model_is(f->totp_secret, other->totp_secret)
			       : pb_same_bytes(&f->key_id, &other->key_id);
}

static int check_factor(struct model_apply *a, const Gantry__User *u, const Gantry__SecondFactor *f)
{
	if (!f || !is_whole(f))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a second factor needs a secret for one-time codes, or a key");
	if (!model__name_ok(f->name) || strlen(f->name) > LIMIT_FACTOR_NAME_CHARS)
		return model__refuse(a, STATUS(BAD_DATA),
				     "the name of a second factor has 1 to %d letters, digits, '.', '_' or '-'",
				     LIMIT_FACTOR_NAME_CHARS);
	for (size_t i = 0; i < u->n_factors; i++)
		if (model_is(u->factors[i]->name, f->name) || is_same(f, u->factors[i]))
			return model__refuse(a, STATUS(EXISTS), "user '%s' has the second factor '%s' already", u->name,
					     u->factors[i]->name);
	if (u->n_factors >= LIMIT_FACTORS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "user '%s' has %d second factors already, which is the limit: delete one", u->name,
				     LIMIT_FACTORS);
	return access__check_local(a, u, "second factors");
}

int model__factor_add(struct model_apply *a, const Gantry__CmdFactorAdd *c)
{
	Gantry__User *u = (Gantry__User *)access_user(a->m, c->user);
	int rc = u ? check_factor(a, u, c->factor) : access__no_user(a, c->user);
	Gantry__SecondFactor *f;

	if (rc)
		return rc;
	f = pb_clone(c->factor);
	f->created_ms = a->cmd->time_ms;
	PB_APPEND(u, factors, f);
	end_sessions(a, u->name, c->session);
	model__event(a, INFO, "user", u->name, "factor-added", "user %s has the second factor %s", u->name, f->name);
	return 0;
}

int model__factor_delete(struct model_apply *a, const Gantry__CmdFactorDelete *c)
{
	Gantry__User *u = (Gantry__User *)access_user(a->m, c->user);

	if (!u)
		return access__no_user(a, c->user);
	if (*c->name && !factor_named(u, c->name))
		return model__refuse(a, STATUS(NO_SUCH),
				     "user '%s' has no second factor '%.64s'; see 'clusterctl mfa list'", u->name,
				     c->name);
	for (size_t i = u->n_factors; i-- > 0;) {
		if (*c->name && !model_is(u->factors[i]->name, c->name))
			continue;
		model__event(a, INFO, "user", u->name, "factor-deleted", "user %s no longer has the second factor %s",
			     u->name, u->factors[i]->name);
		PB_REMOVE(u, factors, i);
	}
	if (!*c->name)
		end_sessions(a, u->name, "");
	return 0;
}
