/* Determines how many concurrent migrations drain (or refill) a host fastest. It starts with the normal limit
 * (SETTING_MIGRATION_CONCURRENT) and doubles it as long as that moves more memory per second. If the network or the
 * processors are saturated, twice as many migrations take twice as long.
 *
 * The throughput is estimated from each completed migration: N concurrent ones move N times its bytes in its time. The
 * figures come from the tasks in the model, so the next leader has them, too; only the newest count, because the load
 * changes. A limit set by an administrator is kept. */
#include "lib/cluster/migration.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/manager_internal.h"

#define KNOWN_MS 1800000
#define GAIN_PERCENT 110 /* less is noise, and guests are paused longer if more share the link */

struct migration_rate {
	unsigned moves;
	uint64_t bytes, took_ms;
};

static struct migration_rate measure_migration_rate(const struct manager *mgr, const struct model *m, const char *host,
						    unsigned at_once)
{
	struct migration_rate pace = {0};

	for (size_t i = 0; i < m->state->n_tasks; i++) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->state != TASK(DONE) || task->at_once != at_once || !task->figures ||
		    !task->figures->total_ms || task->ended_ms + KNOWN_MS < mgr->wall_ms ||
		    !(model_str_equal(task->source, host) || model_str_equal(task->destination, host)))
			continue;
		pace.moves++;
		pace.bytes += task->figures->transferred_bytes;
		pace.took_ms += task->figures->total_ms;
	}
	return pace;
}

/* Compares a, with at_once migrations, to b, with twice as many. */
static bool is_doubled_concurrency_faster(const struct migration_rate *a, const struct migration_rate *b)
{
	return 2.0 * (double)b->bytes / (double)b->took_ms * 100 >=
	       (double)a->bytes / (double)a->took_ms * GAIN_PERCENT;
}

unsigned manager__migration_concurrency(const struct manager *mgr, const struct model *m, const char *host)
{
	unsigned at_once = model_max_parallel_migrations(m->state);
	struct migration_rate now, next;

	if (SETTING(m->state, MIGRATION_CONCURRENT))
		return at_once;
	now = measure_migration_rate(mgr, m, host, at_once);
	/* Enough must have ended to have run concurrently. */
	while (now.moves >= at_once && 2 * at_once <= MIGRATION_DRAIN_MAX) {
		next = measure_migration_rate(mgr, m, host, 2 * at_once);
		if (next.moves >= 2 * at_once && !is_doubled_concurrency_faster(&now, &next))
			break;
		at_once *= 2;
		now = next;
	}
	return at_once;
}
