#include "lib/cluster/staleness.h"

#include <string.h>

#include "lib/base/utc.h"
#include "lib/cluster/async_replica.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/wall_time.h"

#define DAY_MS 86400000ull

static char *stale_backup_message(const Gantry__BackupPlan *plan, const Gantry__Domain *d, uint64_t now_ms)
{
	uint64_t since = plan->created_ms > d->created_ms ? plan->created_ms : d->created_ms, good = 0;
	const char *why = "";

	if (!backup_plan_covers_domain(plan, d) || !derived_first_writable_disk(d->spec))
		return NULL;
	for (size_t i = 0; i < d->n_backups; i++) {
		const Gantry__BackupRecord *r = d->backups[i];

		if (strcmp(r->repository, plan->repository) != 0 || strcmp(r->plan, plan->name) != 0)
			continue;
		if (r->at_rest)
			return NULL;
		good = r->good_ms;
		why = r->reason;
	}
	if (good > wall_time_or_never(since, now_ms))
		since = good;
	if (now_ms < since || now_ms - since <= MISSED_RUNS_MAX * DAY_MS * (plan->n_weekdays ? 7 : 1))
		return NULL;
	_cleanup_free_ char *time = utc_to_string(since);
	return str_printf("plan %s has made no backup since %s%s%s", plan->name, time, *why ? ": " : "", why);
}

static char *stale_replica_message(const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__AsyncReplica *r = d->replica;
	uint64_t limit_s = r->rpo_s ?: (MISSED_RUNS_MAX + 1ull) * r->every_s, lag_ms = async_replica_lag_ms(d, now_ms);
	bool runs = *d->host && !d->disks_only;
	/* After a start the first round is on its way, after an end the measurement. */
	bool settles = now_ms - d->state_since_ms < ASYNC_REPLICA_SKEW_MS && (!runs || r->time_ms < d->state_since_ms);

	if (!r->time_ms || (!*r->reason && (settles || lag_ms <= limit_s * 1000)))
		return NULL;
	if (*r->reason)
		return str_printf("the last round to its replica on %s has failed: %s", r->host, r->reason);
	if (lag_ms == ASYNC_REPLICA_UNKNOWN)
		return str_printf("the age of its replica on %s is unknown%s", r->host,
				  runs ? ": it is dated in the future" : "");
	_cleanup_free_ char *limit = units_format_seconds(limit_s);
	return str_printf("its replica on %s lacks more than the last %s", r->host, limit);
}

char *staleness_message(const Gantry__ClusterModel *m, const Gantry__Domain *d, Gantry__ConditionType type,
			uint64_t now_ms)
{
	char *message = NULL;

	if (type == CONDITION(ASYNC_REPLICA_STALE))
		return d->replica ? stale_replica_message(d, now_ms) : NULL;
	for (size_t i = 0; !message && i < m->n_plans; i++)
		message = stale_backup_message(m->plans[i], d, now_ms);
	return message;
}
