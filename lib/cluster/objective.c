#include "lib/cluster/objective.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/wall_time.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define NIGHT_MINUTE 180	      /* 03:00 */
#define UNTESTED_MS (2 * 86400000ull) /* two nights without a restore test */
#define LATE(ms) ((ms) + (ms) / 10)   /* a backup takes some time itself */

/* Domains and times have the same form as those of a plan of backups. The result borrows from p. */
static Gantry__BackupPlan rpo_objective_as_backup_plan(const Gantry__Objective *p)
{
	static uint32_t night = NIGHT_MINUTE;
	Gantry__BackupPlan plan = GANTRY__BACKUP_PLAN__INIT;

	plan.who = (char **)&p->who;
	plan.n_who = 1;
	plan.at_minutes = p->n_at_minutes ? p->at_minutes : &night;
	plan.n_at_minutes = p->n_at_minutes ? p->n_at_minutes : 1;
	return plan;
}

bool objective_rpo_rto_covers_domain(const Gantry__Objective *p, const Gantry__Domain *d)
{
	const Gantry__BackupPlan plan = rpo_objective_as_backup_plan(p);

	return backup_plan_covers_domain(&plan, d);
}

uint64_t objective_restore_test_last_due_ms(const Gantry__Objective *p, uint64_t now_ms, utc_offset_fn zone)
{
	const Gantry__BackupPlan plan = rpo_objective_as_backup_plan(p);

	return backup_plan_last_due_ms(&plan, now_ms, zone);
}

char *objective_format_restore_test_times(const Gantry__Objective *p)
{
	const Gantry__BackupPlan plan = rpo_objective_as_backup_plan(p);

	return backup_times_to_string(&plan);
}

int objective_validate_rpo_rto(const Gantry__Objective *p, struct err *err)
{
	const Gantry__BackupPlan plan = rpo_objective_as_backup_plan(p);

	if (p->rpo_s < OBJECTIVE_S_MIN || p->rpo_s > OBJECTIVE_S_MAX || p->rto_s < OBJECTIVE_S_MIN ||
	    p->rto_s > OBJECTIVE_S_MAX)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "it needs both times, from a minute to a year: --rpo 24h --rto 15m");
	return backup_plan_check(&plan, err);
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

bool objective_effective_rpo_rto(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct objective_terms *ret)
{
	*ret = (struct objective_terms){UINT64_MAX, UINT64_MAX, UINT64_MAX};
	if (d->is_template || !derived_first_writable_disk(d->spec))
		return false;
	for (size_t i = 0; i < s->n_objectives; i++) {
		const Gantry__Objective *p = s->objectives[i];

		if (!objective_rpo_rto_covers_domain(p, d))
			continue;
		ret->rpo_ms = min_u64(ret->rpo_ms, p->rpo_s * 1000);
		ret->rto_ms = min_u64(ret->rto_ms, p->rto_s * 1000);
		ret->since_ms = min_u64(ret->since_ms, p->created_ms);
	}
	return ret->rpo_ms != UINT64_MAX;
}

const Gantry__BackupRecord *objective_newest_backup(const Gantry__Domain *d)
{
	const Gantry__BackupRecord *newest = NULL;

	for (size_t i = 0; i < d->n_backups; i++) {
		const Gantry__BackupRecord *r = d->backups[i];

		if (r->good_ms &&
		    (!newest || backup_entry_compare(&(struct backup_entry){r->sequence, r->good_ms},
						     &(struct backup_entry){newest->sequence, newest->good_ms}) < 0))
			newest = r;
	}
	return newest;
}

/* ---- breaches ------------------------------------------------------------------- */

struct breaches {
	struct objective_breach *list;
	size_t n;
	const char *name; /* of the domain */
};

static void add_rpo_rto_breach(struct breaches *b, Gantry__EventSeverity severity, const char *kind, char *text,
			       char *remedy)
{
	b->list[b->n++] = (struct objective_breach){severity, kind, text, remedy};
}

/* Checks how much work a loss would cost now. A stopped domain does none. */
static void check_backup_age_against_rpo(struct breaches *b, const Gantry__Domain *d,
					 const struct objective_terms *terms, uint64_t now_ms)
{
	const Gantry__BackupRecord *r = objective_newest_backup(d);
	uint64_t until = *d->host ? now_ms : min_u64(now_ms, d->state_since_ms), from = r ? r->good_ms : d->created_ms;

	if (r && r->at_rest)
		return;
	if (wall_time_is_future(from, now_ms))
		add_rpo_rto_breach(
			b, ERROR, "objective-rpo-unknown",
			str_dup(r ? "the age of its last backup is unknown, because that is dated in the future"
				  : "it has no backup, and its creation is dated in the future"),
			str_printf("correct the hosts' clocks, and run 'clusterctl backup create %s'", b->name));
	if (until < from || until - from <= LATE(terms->rpo_ms))
		return;
	_cleanup_free_ char *lost = units_format_ms(until - from), *most = units_format_ms(terms->rpo_ms);
	add_rpo_rto_breach(
		b, ERROR, "objective-rpo-exceeded",
		str_printf("a loss would cost the work of %s, and its RPO is %s: %s", lost, most,
			   r ? "its last good backup is too old" : "it has no backup"),
		str_printf(
			"run 'clusterctl backup create %s', and see why its last run failed ('clusterctl backup list')",
			b->name));
}

static void check_objective_restore_test(struct breaches *b, const Gantry__Domain *d,
					 const struct objective_terms *terms, uint64_t now_ms)
{
	const Gantry__RestoreTest *p = d->restore_test;
	uint64_t since = wall_time_latest(d->created_ms, terms->since_ms, now_ms);

	if (p && *p->reason) {
		add_rpo_rto_breach(
			b, ERROR, "objective-test-failed",
			str_printf("its last backup could not be restored in a restore test: %s", p->reason),
			str_printf("try it yourself: 'clusterctl restore --backup %s@last --as NAME'", b->name));
		return;
	}
	since = wall_time_latest(since, p ? p->good_ms : 0, now_ms);
	if (!since || (p && wall_time_is_future(p->good_ms, now_ms))) {
		add_rpo_rto_breach(b, WARNING, "objective-untested",
				   str_printf("its %s is dated in the future",
					      p && p->good_ms ? "last restore test" : "objective"),
				   str_dup("correct the hosts' clocks, and wait for the next restore test"));
	} else if (now_ms > since && now_ms - since > UNTESTED_MS) {
		_cleanup_free_ char *age = units_format_ms(now_ms - since);

		add_rpo_rto_breach(
			b, WARNING, "objective-untested", str_printf("no restore of it has succeeded for %s", age),
			str_printf("see 'clusterctl events %s': it needs a backup, and a host with enough capacity "
				   "at night",
				   b->name));
	}
	if (p && p->took_ms > terms->rto_ms) {
		_cleanup_free_ char *took = units_format_ms(p->took_ms), *most = units_format_ms(terms->rto_ms);

		add_rpo_rto_breach(b, ERROR, "objective-rto-exceeded",
				   str_printf("its restore took %s, and its RTO is %s", took, most),
				   str_dup("use a faster repository, pool or network, or raise the RTO"));
	}
}

static void check_backup_plans_meet_rpo(struct breaches *b, const Gantry__ClusterModel *s, const Gantry__Domain *d,
					const struct objective_terms *terms)
{
	uint64_t gap = backup_plans_max_interval_ms(s->plans, s->n_plans, d);

	if (gap && gap <= terms->rpo_ms)
		return;
	_cleanup_free_ char *between = units_format_ms(gap), *most = units_format_ms(terms->rpo_ms);
	add_rpo_rto_breach(b, WARNING, "objective-no-plan",
			   gap ? str_printf("up to %s pass between its backups, and its RPO is %s", between, most)
			       : str_dup("no plan backs it up"),
			   str_dup("let a plan run more often ('clusterctl backup-plan set')"));
}

size_t objective_find_rpo_rto_breaches(const Gantry__ClusterModel *s, const Gantry__Domain *d, uint64_t now_ms,
				       struct objective_breach ret[OBJECTIVE_BREACHES])
{
	struct breaches b = {.list = ret, .name = d->spec->name};
	struct objective_terms terms;

	if (!objective_effective_rpo_rto(s, d, &terms))
		return 0;
	check_backup_age_against_rpo(&b, d, &terms, now_ms);
	check_objective_restore_test(&b, d, &terms, now_ms);
	check_backup_plans_meet_rpo(&b, s, d, &terms);
	return b.n;
}

void objective_free_rpo_rto_breaches(struct objective_breach *list, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		free(list[i].text);
		free(list[i].remedy);
	}
}
