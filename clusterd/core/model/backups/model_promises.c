/* Promises of what a loss may cost (lib/cluster/promise.h). model_proofs.c has the trials of backups that prove them.
 */
#include "lib/cluster/promise.h"
#include "clusterd/core/model/backups/backups_internal.h"

static size_t position(const Gantry__ClusterModel *s, const char *who)
{
	size_t at = 0;

	while (at < s->n_promises && strcmp(s->promises[at]->who, who) < 0)
		at++;
	return at;
}

static bool is_at(const Gantry__ClusterModel *s, size_t at, const char *who)
{
	return at < s->n_promises && model_is(s->promises[at]->who, who);
}

int model__promise_set(struct model_apply *a, const Gantry__CmdPromiseSet *c)
{
	Gantry__Promise *p;
	struct err err = {0};
	size_t at;
	bool old;

	if (!c->promise)
		return model__refuse(a, STATUS(BAD_DATA), "a promise is missing");
	if (promise_check(c->promise, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "promise '%.60s': %s", c->promise->who, err.text);
	at = position(a->s, c->promise->who);
	old = is_at(a->s, at, c->promise->who);
	if (!old && a->s->n_promises >= LIMIT_PROMISES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "promise '%s': there are %d promises already, the most there can be",
				     c->promise->who, LIMIT_PROMISES);
	p = pb_clone(c->promise);
	p->created_ms = old ? a->s->promises[at]->created_ms : a->cmd->time_ms;
	if (old)
		PB_REMOVE(a->s, promises, at);
	PB_INSERT(a->s, promises, at, p);
	model__event(a, INFO, "promise", p->who, "promise-set", "the promise for %s was %s", p->who,
		     old ? "changed" : "added");
	return 0;
}

int model__promise_delete(struct model_apply *a, const Gantry__CmdPromiseDelete *c)
{
	size_t at = position(a->s, c->who);

	if (!is_at(a->s, at, c->who))
		return model__refuse(a, STATUS(NO_SUCH), "no promise '%s'; see 'clusterctl promise'", c->who);
	PB_REMOVE(a->s, promises, at);
	model__event(a, INFO, "promise", c->who, "promise-deleted", "the promise for %s was deleted", c->who);
	return 0;
}

void model__promises_rename(struct model_apply *a, const char *old, const char *name)
{
	size_t at = position(a->s, old), to;
	Gantry__Promise *p;

	if (!is_at(a->s, at, old))
		return;
	p = pb_clone(a->s->promises[at]);
	PB_REMOVE(a->s, promises, at);
	pb_set_string(&p->who, name);
	to = position(a->s, name);
	/* One that was made for a lost domain of this name. */
	if (is_at(a->s, to, name))
		PB_REMOVE(a->s, promises, to);
	PB_INSERT(a->s, promises, to, p);
}

int model__promise_note(struct model_apply *a, const Gantry__CmdPromiseNote *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	bool broken = c->state == GANTRY__PROMISE_STATE__PROMISE_STATE_BROKEN;

	if (!d || d->promise == c->state)
		return model__refuse(a, STATUS(RETRY), "this is known, or the domain is gone");
	if (broken || d->promise == GANTRY__PROMISE_STATE__PROMISE_STATE_BROKEN)
		model__event(a, broken ? ERROR : INFO, "domain", d->spec->name,
			     broken ? "promise-broken" : "promise-kept", "the promise for %s %s%s", d->spec->name,
			     broken ? "would be broken by a loss now: " : "is kept again", broken ? c->text : "");
	d->promise = c->state;
	return 0;
}
