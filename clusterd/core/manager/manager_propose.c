/* The manager's proposals, and the table that keeps it from repeating them too soon. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/manager/manager_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/fnv.h"

#define PROPOSAL_TIMEOUT_MS 10000 /* after which an unanswered proposal is repeated */
#define SINCE_GAP_MS 4000	  /* if the state was not seen for this long, it has changed meanwhile */

static const char *format_decision_text(struct manager *mgr, const char *fmt, va_list args)
{
	char text[ERR_TEXT_MAX];

	vsnprintf(text, sizeof(text), fmt, args);
	mgr->texts = mem_realloc(mgr->texts, (mgr->n_texts + 1) * sizeof(*mgr->texts));
	return mgr->texts[mgr->n_texts++] = str_dup(text);
}

struct manager_action *manager__queue_output_action(struct manager *mgr, enum manager_action_type type,
						    const char *reason)
{
	struct manager_action *a;

	mgr->actions = mem_realloc(mgr->actions, (mgr->n_actions + 1) * sizeof(*mgr->actions));
	a = &mgr->actions[mgr->n_actions++];
	*a = (struct manager_action){.type = type, .reason = reason};
	return a;
}

struct pending *manager__get_pending_decision(struct manager *mgr, const char *kind, const char *name)
{
	/* Called for each waiting domain after each command. Two letters tell most kinds apart. */
	uint32_t hash = hash_string(name) + 31u * (uint8_t)kind[0] + (uint8_t)kind[1];
	struct pending *p;

	HASH_TABLE_EACH_MATCH (e, &mgr->pending, hash) {
		p = e->item;
		if ((p->kind == kind || model_str_equal(p->kind, kind)) && model_str_equal(p->name, name))
			return p;
	}
	p = mem_alloc(sizeof(*p));
	*p = (struct pending){.kind = kind, .name = str_dup(name), .state = PENDING_NONE};
	hash_table_add(&mgr->pending, hash)->item = p;
	return p;
}

bool manager__may_repeat_decision(struct manager *mgr, const char *kind, const char *name, uint64_t state,
				  uint64_t pause_ms)
{
	struct pending *p = manager__get_pending_decision(mgr, kind, name);

	/* Decisions above the limit of a step are made in the next one. */
	if (mgr->n_actions >= LIMIT_MANAGER_ACTIONS || (p->state == state && mgr->now_ms < p->again_ms))
		return false;
	p->state = state;
	p->again_ms = pause_ms < UINT64_MAX - mgr->now_ms ? mgr->now_ms + pause_ms : UINT64_MAX;
	return true;
}

bool manager__may_propose(struct manager *mgr, const char *kind, const char *name, uint64_t state)
{
	return manager__may_repeat_decision(mgr, kind, name, state, PROPOSAL_TIMEOUT_MS);
}

bool manager__may_win_turn(const struct turn *turn, uint64_t last_run_ms)
{
	return !turn->domain || turn->again_ms || last_run_ms < turn->last_run_ms;
}

void manager__offer_turn(struct manager *mgr, struct turn *turn, const Gantry__Domain *d, uint64_t last_run_ms)
{
	_cleanup_free_ char *name = NULL;
	const struct pending *p;
	uint64_t again_ms;

	if (!manager__may_win_turn(turn, last_run_ms))
		return;
	name = str_printf("%s %s", d->spec->uuid, turn->schedule);
	p = manager__get_pending_decision(mgr, turn->kind, name);
	again_ms = p->state == turn->moment ? p->again_ms : 0;
	if (mgr->now_ms < again_ms || (turn->domain && again_ms > turn->again_ms))
		return;
	turn->domain = d;
	turn->pending = p;
	turn->again_ms = again_ms;
	turn->last_run_ms = last_run_ms;
}

const Gantry__Domain *manager__take_turn(struct manager *mgr, const struct turn *turn, uint64_t pause_ms)
{
	if (!turn->domain ||
	    !manager__may_repeat_decision(mgr, turn->kind, turn->pending->name, turn->moment, pause_ms))
		return NULL;
	return turn->domain;
}

Gantry__Command *manager__propose(struct manager *mgr, const char *fmt, ...)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);
	const char *reason;
	va_list args;

	va_start(args, fmt);
	reason = format_decision_text(mgr, fmt, args);
	va_end(args);
	c->epoch = mgr->epoch;
	mgr->commands = mem_realloc(mgr->commands, (mgr->n_commands + 1) * sizeof(*mgr->commands));
	mgr->commands[mgr->n_commands++] = c;
	manager__queue_output_action(mgr, MANAGER_ACTION_PROPOSE, reason)->command = c;
	return c;
}

void manager__log_event(struct manager *mgr, Gantry__EventSeverity severity, const char *subject, const char *name,
			const char *kind, const char *text)
{
	Gantry__Command *c = manager__propose(mgr, "%s: %s", name, text);
	char what[LIMIT_NAME_CHARS + 16];

	snprintf(what, sizeof(what), "%s %s", subject, name);
	c->body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
	c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
	c->event_record->severity = severity;
	pb_set_string(&c->event_record->subject, what);
	pb_set_string(&c->event_record->kind, kind);
	pb_set_string(&c->event_record->text, text);
}

uint64_t manager__state_entered_at_ms(struct manager *mgr, const char *kind, const char *name, uint64_t state)
{
	struct pending *p = manager__get_pending_decision(mgr, kind, name);

	/* again_ms: the last call; since_ms: the beginning of the state. */
	if (p->state != state || mgr->now_ms - p->again_ms > SINCE_GAP_MS) {
		p->state = state;
		p->since_ms = mgr->now_ms;
	}
	p->again_ms = mgr->now_ms;
	return p->since_ms;
}

uint64_t manager__domain_waited_ms(struct manager *mgr, const Gantry__Domain *d, const char *what)
{
	return mgr->now_ms - manager__state_entered_at_ms(mgr, what, d->spec->uuid, d->generation);
}

void manager__evict_domain(struct manager *mgr, const Gantry__Domain *d, const char *reason, const char *lost_pool,
			   bool shutdown)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "evict", d->spec->uuid, d->generation << 1 | shutdown))
		return;
	c = manager__propose(mgr, "%s leaves %s: %s", d->spec->name, d->host, reason);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_EVICT;
	c->domain_evict = PB_NEW(Gantry__CmdDomainEvict, gantry__cmd_domain_evict__init);
	c->domain_evict->generation = d->generation;
	c->domain_evict->shutdown = shutdown;
	pb_set_string(&c->domain_evict->uuid, d->spec->uuid);
	pb_set_string(&c->domain_evict->host, d->host);
	pb_set_string(&c->domain_evict->reason, reason);
	pb_set_string(&c->domain_evict->lost_pool, lost_pool);
}

void manager__propose_wait_reason(struct manager *mgr, const Gantry__Domain *d, const char *reason, bool held)
{
	Gantry__Command *c;

	/* The model has this reason already. A FAILED domain waits for its next try in any case. */
	if (d->state != (d->start_held ? DOM(STARTING) : DOM(WAITING)) || model_str_equal(d->reason, reason))
		return;
	if (!manager__may_propose(mgr, "wait", d->spec->uuid, fnv_add_string(d->generation, reason)))
		return;
	c = manager__propose(mgr, "%s waits: %s", d->spec->name, reason);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_WAIT;
	c->domain_wait = PB_NEW(Gantry__CmdDomainWait, gantry__cmd_domain_wait__init);
	c->domain_wait->generation = d->generation;
	c->domain_wait->held = held;
	pb_set_string(&c->domain_wait->uuid, d->spec->uuid);
	pb_set_string(&c->domain_wait->reason, reason);
}
