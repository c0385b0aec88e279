#include "agent/core/domain_life.h"

#include <assert.h>
#include <stdlib.h>

#include "agent/core/selffence.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"

#define IS(state) (1u << ACTUAL_##state)

static void step(struct domain_life *l, const struct life_host *host, struct life_event e, struct life_todo *todo)
{
	struct life_todo more;

	e.now_ms = host->now_ms;
	e.answers = host->answers;
	e.held = host->held;
	e.disowned = host->knows_goals && !l->goal;
	more = domain_life_step(l, &e);
	assert(todo->n + more.n <= LIFE_TODO_MAX);
	for (unsigned i = 0; i < more.n; i++)
		todo->list[todo->n++] = more.list[i];
}

/* Until the agent has received goals it knows only which domains run: they continue, unless the self-fence ends them. A
 * guest that belongs to another host does not run here, but its memory may still be needed there. */
static struct life_event without_goals(const struct domain_life *l, const struct life_host *host)
{
	bool process = !((1u << l->actual) & (IS(ABSENT) | IS(STOPPING) | IS(ENDED) | IS(SERVING)));

	if (l->actual == ACTUAL_ENDED)
		return (struct life_event){.kind = LIFE_CLEAN};
	if (host->fenced && !MUTANT(new_agent_lets_run) && l->ha && (!l->left || host->guarded) && process)
		return (struct life_event){.kind = LIFE_END,
					   .end = END_CRASHED,
					   .text = "self-fence: no quorum since before the agent's restart"};
	return (struct life_event){0};
}

/* A copy in progress, and a source that has not settled yet, take part in their own task only: a newer one waits until
 * they have ended. */
static bool of_older_task(const struct domain_life *l, const Gantry__MigrationGoal *migration)
{
	bool source = l->actual == ACTUAL_OUTGOING || l->actual == ACTUAL_OUTGOING_HELD;

	return migration && l->run.task_id != migration->task->id &&
	       (source || (l->run.copy && l->actual != ACTUAL_ABSENT));
}

static struct life_event killed(const struct reconcile_input *in, const char *reason, const struct life_host *host,
				char **owned)
{
	struct domain_kill kill = domain_outcome_of_kill(in);

	if (kill.fenced)
		reason = *owned = str_printf("self-fence: host '%s' had no quorum for %d s", host->name,
					     SELFFENCE_KILL_MS / 1000);
	return (struct life_event){.kind = kill.quit ? LIFE_QUIT : LIFE_END, .end = kill.end, .text = reason};
}

static struct life_event wanted(struct domain_life *l, const struct life_host *host, char **owned,
				struct life_todo *todo)
{
	static const enum life_event_kind kinds[] = {
		[OP_NONE] = LIFE_NOTHING,      [OP_START] = LIFE_START,		[OP_PAUSE] = LIFE_PAUSE,
		[OP_UNPAUSE] = LIFE_UNPAUSE,   [OP_SHUTDOWN] = LIFE_SHUTDOWN,	[OP_CLEAN] = LIFE_CLEAN,
		[OP_ACTIVATE] = LIFE_ACTIVATE, [OP_SETTLE_ABORT] = LIFE_SETTLE, [OP_SERVE] = LIFE_SERVE,
	};
	bool ended = l->goal && l->ended.generation == l->goal->generation;
	struct reconcile_input in = {
		.goal = l->goal,
		.migration = host->migration,
		.actual = l->actual,
		.actual_generation = l->generation,
		.fenced = host->fenced,
		.guarded = host->guarded,
	};
	struct reconcile_decision decision;

	if (domain_outcome_image_lost(&in, ended)) {
		step(l, host,
		     (struct life_event){
			     .kind = LIFE_COPY_LOST,
			     .text = "the guest was lost on its new host after the migration was committed"},
		     todo);
		ended = true;
	}
	if (of_older_task(l, host->migration))
		in.migration = NULL;
	in.failed_this_generation = ended;
	decision = reconcile_domain(&in);
	if (decision.op == OP_KILL)
		return killed(&in, decision.reason, host, owned);
	if (decision.op == OP_START && !host->may_start)
		return (struct life_event){0};
	return (struct life_event){.kind = kinds[decision.op]};
}

struct life_todo domain_life_pass(struct domain_life *l, const struct life_host *host)
{
	bool current = l->goal && l->goal->generation == l->generation;
	_cleanup_free_ char *owned = NULL;
	struct life_todo todo = {0};

	if (!host->knows_goals) {
		step(l, host, without_goals(l, host), &todo);
		return todo;
	}
	if (current && l->actual != ACTUAL_ABSENT)
		step(l, host, (struct life_event){.kind = LIFE_POLICY}, &todo);
	step(l, host, wanted(l, host, &owned, &todo), &todo);
	if (l->goal && l->goal->generation == l->generation)
		step(l, host, (struct life_event){.kind = LIFE_LEASE_AGAIN}, &todo);
	if (l->run.leases == LEASES_HELD)
		step(l, host, (struct life_event){.kind = LIFE_DISKS_AWAY}, &todo);
	return todo;
}

/* ---- a new agent ---- */

void domain_life_adopt(struct domain_life *l, enum record_stage stage, bool lives)
{
	static const char *const texts[] = {
		[END_GONE] = "the copy ended while the agent was away",
		[END_RETRY] = "the start was cut short by the end of the agent",
		[END_CRASHED] = "QEMU ended while the agent was away",
	};
	enum domain_end outcome = domain_outcome_unseen(stage);

	l->stage = stage;
	l->run.copy = stage == RECORD_INCOMING || stage == RECORD_COMPLETE;
	l->run.adopted = true;
	l->run.cut_short = stage == RECORD_STARTING;
	l->run.lives = lives;
	l->run.disks_away = true; /* perhaps */
	l->actual = domain_outcome_adopted(stage);
	/* Ends through the ordinary steps, as if the QEMU had just ended. */
	if (!lives)
		domain_life_step(l, &(struct life_event){.kind = LIFE_END, .end = outcome, .text = texts[outcome]});
}

void domain_life_free(struct domain_life *l)
{
	free(l->run.end_reason);
	free(l->ended.reason);
	free(l->error);
}
