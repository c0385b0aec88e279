#include "lib/cluster/backup_plan.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/units.h"
#include "lib/cluster/wall_time.h"
#include "lib/base/buf.h"
#include "lib/base/utc.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define DAY_S 86400
#define DAY_MINUTES 1440
#define WEEK_DAYS 7
#define THURSDAY 4 /* 1970-01-01 */
#define MONDAY 1
#define KEEP_MAX 100000

static const char *const weekdays[WEEK_DAYS] = {"sun", "mon", "tue", "wed", "thu", "fri", "sat"};

/* ---- which domains ------------------------------------------------------------ */

bool backup_plan_covers_domain(const Gantry__BackupPlan *plan, const Gantry__Domain *d)
{
	if (derived_is_test_domain(d))
		return false;
	return derived_selectors_match_domain((const char *const *)plan->who, plan->n_who, d->spec->name,
					      (const char *const *)d->labels, d->n_labels);
}

/* ---- when ------------------------------------------------------------------------ */

static bool backup_plan_runs_on_day(const Gantry__BackupPlan *plan, int64_t day)
{
	uint32_t weekday = (uint32_t)((day + THURSDAY) % WEEK_DAYS);

	for (size_t i = 0; i < plan->n_weekdays; i++)
		if (plan->weekdays[i] == weekday)
			return true;
	return !plan->n_weekdays;
}

static int32_t utc_offset_at(utc_offset_fn zone, int64_t time_s)
{
	return zone ? zone(time_s) : 0;
}

/* Returns the last run of a local day at or before now_s, or 0. As in RFC 5545 (3.3.5), a local time that occurs twice
 * means the first occurrence, and one that is skipped has the offset from before the gap. */
static int64_t last_run_of_day_s(const Gantry__BackupPlan *plan, int64_t day, int64_t now_s, utc_offset_fn zone)
{
	int32_t before = utc_offset_at(zone, (day - 1) * DAY_S), after = utc_offset_at(zone, (day + 2) * DAY_S);
	int64_t last_s = 0;

	for (size_t i = 0; i < plan->n_at_minutes; i++) {
		int64_t local_s = day * DAY_S + (int64_t)plan->at_minutes[i] * 60, at_s = local_s - before;

		if (before != after && zone(at_s) != before && zone(local_s - after) == after)
			at_s = local_s - after;
		if (at_s <= now_s && at_s > last_s)
			last_s = at_s;
	}
	return last_s;
}

uint64_t backup_plan_last_due_ms(const Gantry__BackupPlan *plan, uint64_t now_ms, utc_offset_fn zone)
{
	int64_t now_s = (int64_t)(now_ms / 1000), today = (now_s + utc_offset_at(zone, now_s)) / DAY_S, last_s = 0;

	for (int64_t day = today; !last_s && day >= 0 && day >= today - WEEK_DAYS; day--)
		if (backup_plan_runs_on_day(plan, day))
			last_s = last_run_of_day_s(plan, day, now_s, zone);
	return (uint64_t)last_s * 1000;
}

uint64_t backup_plans_max_interval_ms(Gantry__BackupPlan *const *plans, size_t n, const Gantry__Domain *d)
{
	uint8_t runs[WEEK_DAYS * DAY_MINUTES] = {0};
	const uint8_t *end = runs + sizeof(runs), *first, *last, *next;
	ptrdiff_t gap;

	for (size_t i = 0; i < n; i++) {
		if (!backup_plan_covers_domain(plans[i], d))
			continue;
		for (size_t day = 0; day < WEEK_DAYS; day++)
			for (size_t k = 0;
			     backup_plan_runs_on_day(plans[i], (int64_t)day) && k < plans[i]->n_at_minutes; k++)
				runs[day * DAY_MINUTES + plans[i]->at_minutes[k] % DAY_MINUTES] = 1;
	}
	first = last = memchr(runs, 1, sizeof(runs));
	if (!first)
		return 0;
	for (gap = 0; (next = memchr(last + 1, 1, (size_t)(end - last - 1))); last = next)
		gap = next - last > gap ? next - last : gap;
	/* From the last run of a week to the first one of the next. */
	if (end - last + (first - runs) > gap)
		gap = end - last + (first - runs);
	return (uint64_t)gap * 60000;
}

/* Each number is below `end` and higher than the one before it. */
static bool is_schedule_sorted_and_in_range(const uint32_t *numbers, size_t n, uint32_t end)
{
	for (size_t i = 0; i < n; i++)
		if (numbers[i] >= end || (i && numbers[i] <= numbers[i - 1]))
			return false;
	return true;
}

int backup_plan_check(const Gantry__BackupPlan *plan, struct err *err)
{
	const Gantry__BackupKeep *k = plan->keep;

	if (!plan->n_who)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "it names no domains: use --for web1,@tier=db or "
				      "--for @all");
	if (plan->n_who > LIMIT_DOMAINS)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "it names more than %d domains", LIMIT_DOMAINS);
	for (size_t i = 0; i < plan->n_who; i++)
		if (!*plan->who[i] || strcmp(plan->who[i], "@") == 0 || strlen(plan->who[i]) > LIMIT_NAME_CHARS + 1)
			return err_set_status(err, EINVAL, STATUS(BAD_DATA),
					      "'%.60s' is neither a domain name nor a label", plan->who[i]);
	if (!plan->n_at_minutes || plan->n_at_minutes > LIMIT_BACKUP_TIMES ||
	    !is_schedule_sorted_and_in_range(plan->at_minutes, plan->n_at_minutes, DAY_MINUTES))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "its times must be 1 to %d different times of a day, in order",
				      LIMIT_BACKUP_TIMES);
	if (!is_schedule_sorted_and_in_range(plan->weekdays, plan->n_weekdays, WEEK_DAYS))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "its days must be different days of a week, in "
				      "order");
	if (k && !k->last && !k->hourly && !k->daily && !k->weekly && !k->monthly && !k->yearly)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "it keeps no backups");
	return 0;
}

/* ---- what is kept ------------------------------------------------------------------- */

/* Returns a number that is the same for all days of a month (or of a year). */
static uint64_t day_to_month_or_year_index(uint64_t day, bool year_only)
{
	struct utc_date date = utc_date_of_day(day);

	return year_only ? date.year : date.year * UINT64_C(12) + date.month;
}

enum period { LAST, HOUR, DAY, WEEK, MONTH, YEAR, PERIODS };

static uint64_t backup_retention_period_of(enum period p, uint64_t time_ms, utc_offset_fn zone)
{
	int64_t local = (int64_t)(time_ms / 1000) + utc_offset_at(zone, (int64_t)(time_ms / 1000));
	uint64_t local_s = local > 0 ? (uint64_t)local : 0;

	switch (p) {
	case HOUR:
		return local_s / 3600;
	case DAY:
		return local_s / DAY_S;
	case WEEK:
		return (local_s / DAY_S + THURSDAY - MONDAY) / WEEK_DAYS;
	case MONTH:
	case YEAR:
		return day_to_month_or_year_index(local_s / DAY_S, p == YEAR);
	default:
		return time_ms;
	}
}

int backup_entry_compare(const void *a, const void *b)
{
	const struct backup_entry *x = a, *y = b;

	if (x->sequence != y->sequence)
		return x->sequence > y->sequence ? -1 : 1;
	return x->time_ms > y->time_ms ? -1 : x->time_ms < y->time_ms;
}

void backup_plan_mark_retained(const Gantry__BackupKeep *keep, struct backup_entry *list, size_t n, utc_offset_fn zone)
{
	_cleanup_free_ uint64_t *seen = mem_alloc((n + 1) * sizeof(*seen));
	const uint32_t most[PERIODS] = {
		keep ? keep->last : 0,	 keep ? keep->hourly : 0,  keep ? keep->daily : 0,
		keep ? keep->weekly : 0, keep ? keep->monthly : 0, keep ? keep->yearly : 0,
	};

	for (size_t i = 0; i < n; i++)
		list[i].retained = !keep || i == 0;
	for (enum period p = LAST; p < PERIODS; p++) {
		uint64_t oldest = UINT64_MAX;
		uint32_t found = 0;

		for (size_t i = 0; i < n && found < most[p]; i++) {
			uint64_t period = backup_retention_period_of(p, list[i].time_ms, zone);
			bool counts = !list[i].damaged;

			/* After a wrong clock the periods are not in order. */
			for (size_t k = found; counts && period >= oldest && k-- > 0;)
				counts = seen[k] != period;
			list[i].retained |= counts || list[i].damaged;
			if (!counts)
				continue;
			seen[found++] = period;
			oldest = period < oldest ? period : oldest;
		}
	}
}

void backup_plan_apply_retention(const Gantry__BackupPlan *plan, struct backup_entry *list, size_t n, uint64_t now_ms,
				 utc_offset_fn zone)
{
	backup_plan_mark_retained(plan ? plan->keep : NULL, list, n, zone);
	for (size_t i = 0; plan && i < n; i++)
		list[i].retained |= list[i].time_ms < wall_time_or_never(plan->prunes_since_ms, now_ms);
}

bool backup_plan_prunes_younger_than(const Gantry__BackupPlan *plan, uint32_t days)
{
	/* Any day at which the plan has run for long enough. */
	uint64_t now_ms = (uint64_t)LIMIT_LOCK_DAYS * DAY_S * 2000, since_ms = now_ms - days * (DAY_S * UINT64_C(1000));
	_cleanup_free_ struct backup_entry *list = mem_alloc((days + 1) * (plan->n_at_minutes + 1) * sizeof(*list));
	size_t n = 0;

	for (uint64_t t = now_ms; (t = backup_plan_last_due_ms(plan, t, NULL)) > since_ms; t--)
		list[n++].time_ms = t;
	backup_plan_mark_retained(plan->keep, list, n, NULL);
	for (size_t i = 0; i < n; i++)
		if (!list[i].retained)
			return true;
	return false;
}

/* ---- as text ------------------------------------------------------------------------------ */

#define KEEP(field)                                                                                                    \
	{                                                                                                              \
#field, offsetof(Gantry__BackupKeep, field)                                                            \
	}
static const struct {
	const char *name;
	size_t at;
} keeps[] = {KEEP(last), KEEP(hourly), KEEP(daily), KEEP(weekly), KEEP(monthly), KEEP(yearly)};

static uint32_t *backup_retention_keep_count_ptr(Gantry__BackupKeep *k, const char *name, size_t len)
{
	for (size_t i = 0; i < ARRAY_SIZE(keeps); i++)
		if (strlen(keeps[i].name) == len && strncmp(keeps[i].name, name, len) == 0)
			return (uint32_t *)((char *)k + keeps[i].at);
	return NULL;
}

int backup_retention_parse(const char *text, Gantry__BackupKeep **ret, struct err *err)
{
	Gantry__BackupKeep *k = PB_NEW(Gantry__BackupKeep, gantry__backup_keep__init);
	_cleanup_free_ char *copy = str_dup(text);
	char *rest = copy, *item;
	int rc = 0;

	while (rc == 0 && (item = strsep(&rest, ","))) {
		size_t len = strcspn(item, "=");
		uint32_t *field = backup_retention_keep_count_ptr(k, item, len);
		uint64_t number = 0;

		if (!field || !item[len])
			rc = err_set_status(err, EINVAL, STATUS(USAGE),
					    "'%.60s' is not a valid retention: use last=N, hourly=N, daily=N, "
					    "weekly=N, monthly=N, yearly=N, separated by commas",
					    item);
		else
			rc = units_parse_number("keep", item + len + 1, 1, KEEP_MAX, &number, err);
		if (rc == 0)
			*field = (uint32_t)number;
	}
	if (rc < 0)
		gantry__backup_keep__free_unpacked(k, NULL);
	else
		*ret = k;
	return rc;
}

char *backup_retention_to_string(const Gantry__BackupKeep *keep)
{
	struct buf out = {0};
	char *text;

	for (size_t i = 0; keep && i < ARRAY_SIZE(keeps); i++) {
		uint32_t n = *(const uint32_t *)((const char *)keep + keeps[i].at);

		if (n)
			buf_printf(&out, "%s%s=%u", out.len ? "," : "", keeps[i].name, n);
	}
	text = str_dup(keep ? buf_str(&out) : "all");
	buf_free(&out);
	return text;
}

static int compare_schedule_times_or_days(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

/* Reads a list of words, at most `most`, with one(). */
static int parse_backup_schedule_list(const char *text, size_t most,
				      int (*one)(const char *item, uint32_t *ret, struct err *err), uint32_t **ret,
				      size_t *ret_n, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(text);
	uint32_t *numbers = mem_alloc(most * sizeof(*numbers));
	char *rest = copy, *item;
	size_t n = 0;
	int rc = 0;

	while (rc == 0 && (item = strsep(&rest, ","))) {
		if (n == most)
			rc = err_set_status(err, EINVAL, STATUS(USAGE), "'%.60s': at most %zu are possible", text,
					    most);
		else
			rc = one(item, &numbers[n++], err);
	}
	if (rc < 0) {
		free(numbers);
		return rc;
	}
	qsort(numbers, n, sizeof(*numbers), compare_schedule_times_or_days);
	*ret = numbers;
	*ret_n = n;
	return 0;
}

static int parse_backup_time_of_day(const char *item, uint32_t *ret, struct err *err)
{
	unsigned hour, minute;
	int end = 0;

	if (sscanf(item, "%2u:%2u%n", &hour, &minute, &end) != 2 || item[end] || hour > 23 || minute > 59)
		return err_set_status(err, EINVAL, STATUS(USAGE), "'%.60s' is not a time of day such as 02:00", item);
	*ret = hour * 60 + minute;
	return 0;
}

static int parse_backup_weekday(const char *item, uint32_t *ret, struct err *err)
{
	for (uint32_t i = 0; i < WEEK_DAYS; i++) {
		if (strcmp(item, weekdays[i]) != 0)
			continue;
		*ret = i;
		return 0;
	}
	return err_set_status(err, EINVAL, STATUS(USAGE),
			      "'%.60s' is not a day of the week: use mon, tue, wed, thu, fri, sat, sun", item);
}

int backup_times_parse(const char *text, uint32_t **ret, size_t *ret_n, struct err *err)
{
	return parse_backup_schedule_list(text, LIMIT_BACKUP_TIMES, parse_backup_time_of_day, ret, ret_n, err);
}

int backup_weekdays_parse(const char *text, uint32_t **ret, size_t *ret_n, struct err *err)
{
	return parse_backup_schedule_list(text, WEEK_DAYS, parse_backup_weekday, ret, ret_n, err);
}

char *backup_times_to_string(const Gantry__BackupPlan *plan)
{
	struct buf out = {0};
	char *text;

	for (size_t i = 0; i < plan->n_at_minutes; i++)
		buf_printf(&out, "%s%02u:%02u", i ? "," : "", plan->at_minutes[i] / 60, plan->at_minutes[i] % 60);
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

char *backup_weekdays_to_string(const Gantry__BackupPlan *plan)
{
	struct buf out = {0};
	char *text;

	for (size_t i = 0; i < plan->n_weekdays; i++)
		buf_printf(&out, "%s%s", i ? "," : "", weekdays[plan->weekdays[i] % WEEK_DAYS]);
	text = str_dup(out.len ? buf_str(&out) : "");
	buf_free(&out);
	return text;
}

char *backup_schedule_to_string(const Gantry__BackupPlan *plan)
{
	_cleanup_free_ char *times = backup_times_to_string(plan), *days = backup_weekdays_to_string(plan);

	return str_printf("%s%s%s", times, *days ? " on " : "", days);
}
