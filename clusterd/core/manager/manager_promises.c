/* Keeps an eye on promises (lib/cluster/promise.h), and lets the backups of their domains be tried at night, one after
 * the other. clusterd/core/model/backups/model_proofs.c has the steps of a trial. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_full.h"
#include "lib/cluster/promise.h"
#include "lib/cluster/reason.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/base/cleanup.h"

#define PROMISE(x) GANTRY__PROMISE_STATE__PROMISE_STATE_##x
#define NOTE_MS 60000
#define NIGHT_MS 18000000 /* trials that could not begin for so long are left out */
#define RETRY_MS 300000	  /* after a refusal, or if there was no room */

/* ---- are they kept? --------------------------------------------------------------- */

static void note(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	struct promise_breach list[PROMISE_BREACHES];
	size_t n = promise_breaches(m->state, d, mgr->wall_ms, list);
	struct promise_terms terms;
	Gantry__PromiseState state = !promise_terms(m->state, d, &terms) ? PROMISE(NONE)
				     : n				 ? PROMISE(BROKEN)
									 : PROMISE(KEPT);
	Gantry__Command *c;

	if (state != d->promise && manager__may_propose(mgr, "promise", d->spec->uuid, state)) {
		c = manager__propose(mgr, "the promise for %s is %s", d->spec->name, n ? "broken" : "kept");
		c->body_case = GANTRY__COMMAND__BODY_PROMISE_NOTE;
		c->promise_note = PB_NEW(Gantry__CmdPromiseNote, gantry__cmd_promise_note__init);
		pb_set_string(&c->promise_note->uuid, d->spec->uuid);
		c->promise_note->state = state;
		pb_set_string(&c->promise_note->text, n ? list[0].text : NULL);
	}
	promise_breaches_free(list, n);
}

/* ---- the trial in progress ---------------------------------------------------------- */

static void end(struct manager *mgr, const Gantry__Domain *d, const char *reason, bool again)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "proof", d->spec->uuid, d->proof->begun_ms))
		return;
	c = manager__propose(mgr, "the backup of %s was tried: %s", d->spec->name, *reason ? reason : "it is ready");
	c->body_case = GANTRY__COMMAND__BODY_PROOF_END;
	c->proof_end = PB_NEW(Gantry__CmdProofEnd, gantry__cmd_proof_end__init);
	pb_set_string(&c->proof_end->uuid, d->spec->uuid);
	c->proof_end->begun_ms = d->proof->begun_ms;
	pb_set_string(&c->proof_end->reason, reason);
	c->proof_end->again = again;
}

/* Returns whether a pool that the domain writes to is nearly full. What a trial restores must not stop other guests. */
static bool is_short_of_space(const struct manager *mgr, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < mgr->loads.n; i++)
		for (size_t k = 0; k < mgr->loads.hosts[i]->n_pools; k++)
			for (size_t n = 0; n < spec->n_disks; n++)
				if (derived_is_written(spec->disks[n]) &&
				    model_is(spec->disks[n]->pool, mgr->loads.hosts[i]->pools[k]->name) &&
				    pool_nearly_full(mgr->loads.hosts[i]->pools[k], false))
					return true;
	return false;
}

/* Returns what needs the room of the trial more, or NULL. */
static const char *more_urgent(const struct manager *mgr, const struct model *m, const Gantry__Domain *restored)
{
	const Gantry__Host *h = restored && *restored->host ? model_host(m, restored->host) : NULL;

	if (h && h->mode != MODE(ACTIVE) && h->mode != MODE(CORDONED))
		return "its host is being drained";
	if (restored && is_short_of_space(mgr, restored->spec))
		return "a pool of its disks is nearly full";
	for (size_t i = 0; i < m->state->n_domains; i++)
		if (m->state->domains[i]->ha && m->state->domains[i]->state == DOM(WAITING))
			return "an HA domain is waiting for a host";
	return NULL;
}

static char *words_of(const char *text, const Gantry__Reason *why)
{
	return why ? reason_words(why, false) : str_dup(text);
}

/* Returns the restore of this trial, or NULL. */
static const Gantry__Task *restore_of(const struct model *m, const Gantry__Domain *d)
{
	char name[LIMIT_NAME_CHARS + 1];

	model_proof_name(d, name);
	for (size_t i = m->state->n_tasks; i-- > 0;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(BACKUP_RESTORE) && model_is(task->domain_name, name))
			return task->created_ms >= d->proof->begun_ms ? task : NULL;
	}
	return NULL;
}

/* Returns why the restored domain will not be ready any more, or NULL. Owner: caller. */
static char *failure(const struct manager *mgr, const struct model *m, const Gantry__Domain *d,
		     const Gantry__Domain *restored)
{
	const Gantry__Task *restore = restore_of(m, d);
	struct promise_terms terms;
	uint64_t limit_ms = promise_terms(m->state, d, &terms) ? 2 * terms.back_in_ms : 0;

	if (restore && restore->state != TASK(RUNNING) && restore->state != TASK(DONE))
		return words_of(restore->reason, restore->why);
	if (restored && !(restore && restore->state == TASK(RUNNING)) && !*restored->host &&
	    !model_domain_wants_place(restored) && !model_domain_task(m, restored)) {
		_cleanup_free_ char *why = words_of(restored->reason, restored->why);

		return str_printf("the restored domain does not run%s%s", *why ? ": " : "", why);
	}
	if (limit_ms < PROMISE_PROOF_MS_MIN)
		limit_ms = PROMISE_PROOF_MS_MIN;
	if (mgr->wall_ms < d->proof->begun_ms + limit_ms)
		return NULL;
	return str_printf("it was not ready after %llu min", (unsigned long long)limit_ms / 60000);
}

static void watch(struct manager *mgr, const struct model *m, const Gantry__Domain *d, const Gantry__Domain *restored)
{
	const char *urgent = more_urgent(mgr, m, restored);
	_cleanup_free_ char *why = NULL;

	if (restored && restored->ready) {
		end(mgr, d, "", false);
	} else if (urgent) {
		end(mgr, d, urgent, true);
	} else {
		why = failure(mgr, m, d, restored);
		if (why)
			end(mgr, d, why, false);
	}
}

static void drop(struct manager *mgr, const Gantry__Domain *restored)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "proof drop", restored->spec->uuid, restored->state))
		return;
	c = manager__propose(mgr, "%s has tried a backup and is deleted", restored->spec->name);
	c->body_case = GANTRY__COMMAND__BODY_PROOF_DROP;
	c->proof_drop = PB_NEW(Gantry__CmdProofDrop, gantry__cmd_proof_drop__init);
	pb_set_string(&c->proof_drop->uuid, restored->spec->uuid);
}

/* ---- the next one ----------------------------------------------------------------------- */

/* The restored domain needs a host like any other, but no room that is kept for failovers. */
static bool has_room(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Domain newcomer = GANTRY__DOMAIN__INIT;
	Gantry__DomainSpec spec = *d->spec;
	struct planner *planner;
	struct buf why = {0};
	bool has;

	/* No rule is for it. */
	spec.name = spec.uuid = (char *)"";
	newcomer.spec = &spec;
	planner = planner_new_with(m, &newcomer);
	has = placement_possible(m, &spec, &(struct placement_ask){0}, &why) &&
	      !planner_breaks_reserve(planner, &newcomer, NULL, &why);
	planner_free(planner);
	buf_free(&why);
	return has;
}

static uint64_t tried_ms(const Gantry__Domain *d)
{
	return d->proof ? d->proof->tried_ms : 0;
}

static bool is_due(struct manager *mgr, const Gantry__Promise *p, const Gantry__Domain *d, uint64_t moment)
{
	const struct pending *tried;

	if (!promise_has(p, d) || d->is_template || (d->proof && d->proof->planned_ms >= moment) ||
	    !promise_newest_backup(d))
		return false;
	tried = manager__pending(mgr, "retry proof", d->spec->uuid);
	return tried->state != moment || mgr->now_ms >= tried->again_ms;
}

/* Begins with the domain whose last trial is the oldest, so that none is always left out when the night is short.
 * Returns false if there was nothing to do. */
static bool begin(struct manager *mgr, const struct model *m, const Gantry__Promise *p)
{
	uint64_t moment = promise_moment(p, mgr->wall_ms, mgr->zone_s);
	const Gantry__Domain *next = NULL;
	Gantry__Command *c;

	if (moment <= p->created_ms || mgr->wall_ms - moment > NIGHT_MS)
		return false;
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if ((!next || tried_ms(d) < tried_ms(next)) && is_due(mgr, p, d, moment))
			next = d;
	}
	if (!next || !manager__may_repeat(mgr, "retry proof", next->spec->uuid, moment, RETRY_MS))
		return false;
	if (!has_room(m, next) || is_short_of_space(mgr, next->spec))
		return true;
	c = manager__propose(mgr, "the last backup of %s is tried, as promised for %s", next->spec->name, p->who);
	c->body_case = GANTRY__COMMAND__BODY_PROOF_BEGIN;
	c->proof_begin = PB_NEW(Gantry__CmdProofBegin, gantry__cmd_proof_begin__init);
	pb_set_string(&c->proof_begin->uuid, next->spec->uuid);
	c->proof_begin->planned_ms = moment;
	return true;
}

void manager__decide_promises(struct manager *mgr, const struct model *m)
{
	const Gantry__Domain *d = model_proven(m), *restored = model_proof_domain(m);

	if (manager__may_repeat(mgr, "retry promises", "", 0, NOTE_MS))
		for (size_t i = 0; i < m->state->n_domains; i++)
			note(mgr, m, m->state->domains[i]);
	if (restored && (!d || !model_is(restored->proof_of, d->spec->uuid)))
		drop(mgr, restored);
	else if (d)
		watch(mgr, m, d, restored);
	else if (!manager__is_off(m) && !more_urgent(mgr, m, NULL))
		for (size_t i = 0; i < m->state->n_promises && !begin(mgr, m, m->state->promises[i]); i++)
			;
}
