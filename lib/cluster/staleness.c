#include "lib/cluster/staleness.h"

#include <string.h>

#include "lib/base/utc.h"
#include "lib/cluster/async_replica.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/wall_time.h"

#define DAY_MS 86400000ull

/* Returns why periodic work is overdue ("since TIME: REASON"), or NULL. begun_ms: since when it is expected; good_ms:
 * its last success, or 0. */
static char *overdue_text(uint64_t begun_ms, uint64_t good_ms, uint64_t interval_ms, const char *reason,
			  uint64_t now_ms)
{
	uint64_t since = wall_time_latest(begun_ms, good_ms, now_ms);
	_cleanup_free_ char *time = NULL;

	if (wall_time_is_future(good_ms, now_ms))
		return str_dup("for an unknown time, because the last one is dated in the future");
	if (!since)
		return str_dup("yet, and its beginning is dated in the future");
	if (now_ms < since || now_ms - since <= MISSED_RUNS_MAX * interval_ms)
		return NULL;
	time = utc_to_string(since);
	return str_printf("since %s%s%s", time, *reason ? ": " : "", reason);
}

static char *stale_backup_message(const Gantry__BackupPlan *plan, const Gantry__Domain *d, uint64_t now_ms)
{
	static const Gantry__BackupRecord none = GANTRY__BACKUP_RECORD__INIT;
	const Gantry__BackupRecord *r = &none;
	uint64_t begun_ms = wall_time_latest(plan->created_ms, d->created_ms, now_ms);
	_cleanup_free_ char *text = NULL;

	if (!backup_plan_covers_domain(plan, d) || !derived_first_writable_disk(d->spec))
		return NULL;
	for (size_t i = 0; i < d->n_backups; i++)
		if (strcmp(d->backups[i]->repository, plan->repository) == 0 &&
		    strcmp(d->backups[i]->plan, plan->name) == 0)
			r = d->backups[i];
	if (!r->at_rest)
		text = overdue_text(wall_time_latest(begun_ms, d->plan_joined_ms, now_ms), r->good_ms,
				    DAY_MS * (plan->n_weekdays ? 7 : 1), r->reason, now_ms);
	return text ? str_printf("plan %s has made no backup %s", plan->name, text) : NULL;
}

char *staleness_sync_message(const Gantry__Repository *r, uint64_t now_ms)
{
	const Gantry__RepositorySync *sync = r->sync;
	_cleanup_free_ char *text =
		sync ? overdue_text(sync->since_ms, sync->good_ms, sync->every_s * 1000ull, sync->reason, now_ms)
		     : NULL;

	return text ? str_printf("it has had no complete sync to %s %s", sync->into, text) : NULL;
}

static char *stale_replica_message(const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__AsyncReplica *r = d->replica;
	uint64_t limit_s = r->rpo_s ?: (MISSED_RUNS_MAX + 1ull) * r->every_s, lag_ms = async_replica_lag_ms(d, now_ms);
	bool runs = *d->host && !d->disks_only;
	/* After a start the first round is on its way, after an end the measurement. */
	bool settles = now_ms - d->state_since_ms < ASYNC_REPLICA_SKEW_MS && (!runs || r->time_ms < d->state_since_ms);

	if (*r->reason)
		return str_printf("the last replication to %s has failed: %s", r->host, r->reason);
	if (r->time_ms && !runs && async_replica_find_missing_disk(d))
		return str_printf("its replica on %s lacks the disk %s", r->host,
				  async_replica_find_missing_disk(d)->vdev);
	if (!r->time_ms || settles || lag_ms <= limit_s * 1000)
		return NULL;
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
