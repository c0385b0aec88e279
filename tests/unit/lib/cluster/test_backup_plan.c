/* When a plan of backups runs, and what it keeps. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/backup_plan.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define HOUR UINT64_C(3600000)
#define DAY (24 * HOUR)
/* Tuesday, 2026-12-22, 00:00 UTC */
#define TUESDAY (UINT64_C(1797897600) * 1000)

static void test_backup_schedule_computes_run_times(void **state)
{
	static const struct {
		const char *at, *on;
		uint64_t now_ms;
		const char *zone;
		uint64_t moment_ms;
	} rows[] = {
		{"02:00", NULL, TUESDAY + 2 * HOUR - 1, "UTC", TUESDAY - 22 * HOUR},
		{"02:00", NULL, TUESDAY + 2 * HOUR, "UTC", TUESDAY + 2 * HOUR},
		{"02:00", NULL, TUESDAY + 23 * HOUR, "UTC", TUESDAY + 2 * HOUR},
		{"14:30,02:00", NULL, TUESDAY + 15 * HOUR, "UTC", TUESDAY + 14 * HOUR + HOUR / 2},
		/* In Berlin it is 02:00 an hour before. In New York it is still Monday. */
		{"02:00", NULL, TUESDAY + HOUR, "Europe/Berlin", TUESDAY + HOUR},
		{"02:00", "mon", TUESDAY + HOUR, "America/New_York", TUESDAY - 17 * HOUR},
		{"02:00", "sat,sun", TUESDAY + 12 * HOUR, "UTC", TUESDAY - 2 * DAY + 2 * HOUR},
		{"02:00", "tue", TUESDAY + HOUR, "UTC", TUESDAY - 7 * DAY + 2 * HOUR},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__BackupPlan p = GANTRY__BACKUP_PLAN__INIT;
		uint64_t moment;
		struct err err;

		assert_int_equal(backup_times_parse(rows[i].at, &p.at_minutes, &p.n_at_minutes, &err), 0);
		if (rows[i].on)
			assert_int_equal(backup_weekdays_parse(rows[i].on, &p.weekdays, &p.n_weekdays, &err), 0);
		time_zone_select(rows[i].zone);
		moment = backup_plan_last_due_ms(&p, rows[i].now_ms, time_zone_utc_offset_s);
		if (moment != rows[i].moment_ms)
			fail_msg("row %zu: %lld ms off", i, (long long)(moment - rows[i].moment_ms));
		free(p.at_minutes);
		free(p.weekdays);
	}
}

/* Backups every `step_ms`, the newest one at `last_ms`. Returns the ages of those that are kept, in steps. */
static char *kept(const char *rules, uint64_t last_ms, uint64_t step_ms, size_t n)
{
	_cleanup_free_ struct backup_entry *list = mem_alloc(n * sizeof(*list));
	Gantry__BackupKeep *keep = NULL;
	struct buf out = {0};
	struct err err;
	char *text;

	if (rules && backup_retention_parse(rules, &keep, &err) < 0)
		fail_msg("%s", err.text);
	for (size_t i = 0; i < n; i++)
		list[i].time_ms = last_ms - i * step_ms;
	backup_plan_mark_retained(keep, list, n, NULL);
	for (size_t i = 0; i < n; i++)
		if (list[i].retained)
			buf_printf(&out, "%s%zu", out.len ? " " : "", i);
	text = str_dup(buf_str(&out));
	buf_free(&out);
	if (keep)
		gantry__backup_keep__free_unpacked(keep, NULL);
	return text;
}

static void test_retention_policy_selects_backups_to_keep(void **state)
{
	static const struct {
		const char *rules;
		uint64_t last_ms, step_ms;
		size_t n;
		const char *kept;
	} rows[] = {
		{NULL, TUESDAY, DAY, 4, "0 1 2 3"},
		{"last=2", TUESDAY, DAY, 4, "0 1"},
		{"daily=3", TUESDAY + 2 * HOUR, DAY, 10, "0 1 2"},
		/* Four a day: the newest one of each day, and of today that of 18:00. */
		{"daily=2", TUESDAY + 18 * HOUR, 6 * HOUR, 12, "0 4"},
		{"hourly=2,daily=2", TUESDAY + 18 * HOUR, 6 * HOUR, 12, "0 1 4"},
		/* Weeks end on Sunday, which was two days ago. */
		{"weekly=3", TUESDAY, DAY, 30, "0 2 9"},
		/* The 22nd: the last day of November is 22 days ago, that of October 52. */
		{"monthly=3", TUESDAY, DAY, 100, "0 22 52"},
		{"yearly=2", TUESDAY, DAY, 500, "0 356"},
		{"daily=2,monthly=2", TUESDAY, DAY, 100, "0 1 22"},
		/* A day without a backup does not count. */
		{"daily=3", TUESDAY, 10 * DAY, 5, "0 1 2"},
		{"weekly=1", TUESDAY, DAY, 1, "0"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = kept(rows[i].rules, rows[i].last_ms, rows[i].step_ms, rows[i].n);

		if (strcmp(text, rows[i].kept) != 0)
			fail_msg("%s keeps %s instead of %s", rows[i].rules, text, rows[i].kept);
	}
}

static void test_schedule_and_retention_syntax_is_parsed(void **state)
{
	static const char *const bad_keeps[] = {"", "daily", "daily=0", "daily=x", "dayly=1", "daily=1,"},
				 *const bad_times[] = {"", "2", "24:00", "02:60", "02:00,", "02:00x"},
				 *const bad_days[] = {"", "monday", "mon,"};
	Gantry__BackupPlan p = GANTRY__BACKUP_PLAN__INIT;
	struct err err;

	for (size_t i = 0; i < ARRAY_SIZE(bad_keeps); i++)
		assert_int_equal(backup_retention_parse(bad_keeps[i], &p.keep, &err), -EINVAL);
	for (size_t i = 0; i < ARRAY_SIZE(bad_times); i++)
		assert_int_equal(backup_times_parse(bad_times[i], &p.at_minutes, &p.n_at_minutes, &err), -EINVAL);
	for (size_t i = 0; i < ARRAY_SIZE(bad_days); i++)
		assert_int_equal(backup_weekdays_parse(bad_days[i], &p.weekdays, &p.n_weekdays, &err), -EINVAL);
	assert_int_equal(backup_retention_parse("weekly=8,daily=14", &p.keep, &err), 0);
	assert_int_equal(backup_times_parse("14:30,02:00", &p.at_minutes, &p.n_at_minutes, &err), 0);
	assert_int_equal(backup_weekdays_parse("sun,sat", &p.weekdays, &p.n_weekdays, &err), 0);
	_cleanup_free_ char *keep = backup_retention_to_string(p.keep), *when = backup_schedule_to_string(&p);
	assert_string_equal(keep, "daily=14,weekly=8");
	assert_string_equal(when, "02:00,14:30 on sun,sat");
	gantry__backup_keep__free_unpacked(p.keep, NULL);
	free(p.at_minutes);
	free(p.weekdays);
}

static void test_backup_plan_selects_domains_by_name_and_label(void **state)
{
	char *labels[] = {(char *)"tier=db", (char *)"tierless=1"}, *who[1];
	Gantry__Domain d = GANTRY__DOMAIN__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__BackupPlan p = GANTRY__BACKUP_PLAN__INIT;
	static const struct {
		const char *who;
		bool named;
	} rows[] = {{"web1", true},  {"web", false},  {"@all", true},	  {"@tier=db", true},
		    {"@tier", true}, {"@tie", false}, {"@tier=d", false}, {"@", false}};

	spec.name = (char *)"web1";
	d.spec = &spec;
	d.labels = labels;
	d.n_labels = ARRAY_SIZE(labels);
	p.who = who;
	p.n_who = 1;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		who[0] = (char *)rows[i].who;
		if (backup_plan_covers_domain(&p, &d) != rows[i].named)
			fail_msg("%s", rows[i].who);
	}
}

static void test_longest_gap_between_scheduled_backups_is_computed(void **state)
{
	static const struct {
		const char *at[2], *on[2]; /* of two plans */
		uint64_t hours;
	} rows[] = {
		{{"02:00"}, {0}, 24},
		{{"02:00,08:00"}, {0}, 18},
		{{"02:00", "14:00"}, {0}, 12},
		{{"02:00"}, {"mon"}, 168},
		{{"02:00"}, {"mon,tue,wed,thu,fri"}, 72},
		{{"02:00", "12:00"}, {"mon,tue,wed,thu,fri", "sat,sun"}, 34},
		{{0}, {0}, 0},
	};
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__Domain d = GANTRY__DOMAIN__INIT;
	char *who = (char *)"@all";

	d.spec = &spec;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__BackupPlan plans[2] = {GANTRY__BACKUP_PLAN__INIT, GANTRY__BACKUP_PLAN__INIT},
				   *list[2] = {&plans[0], &plans[1]};
		struct err err;
		size_t n = 0;

		for (; n < 2 && rows[i].at[n]; n++) {
			Gantry__BackupPlan *p = list[n];

			p->who = &who;
			p->n_who = 1;
			assert_int_equal(backup_times_parse(rows[i].at[n], &p->at_minutes, &p->n_at_minutes, &err), 0);
			if (rows[i].on[n])
				assert_int_equal(
					backup_weekdays_parse(rows[i].on[n], &p->weekdays, &p->n_weekdays, &err), 0);
		}
		if (backup_plans_max_interval_ms(list, n, &d) != rows[i].hours * HOUR)
			fail_msg("row %zu: %llu h", i,
				 (unsigned long long)(backup_plans_max_interval_ms(list, n, &d) / HOUR));
		for (size_t k = 0; k < n; k++) {
			free(plans[k].at_minutes);
			free(plans[k].weekdays);
		}
	}
}

static void test_retention_is_checked_against_object_lock_period(void **state)
{
	uint32_t at[] = {120, 840}, sunday = 0;
	static const struct {
		const char *keep;
		size_t times;
		bool weekly, deletes;
	} rows[] = {
		{"daily=29", 1, false, true},	{"daily=31", 1, false, false}, {"daily=31", 2, false, true},
		{"last=62", 2, false, false},	{"last=31", 2, false, true},   {"weekly=5", 1, true, false},
		{"weekly=5", 1, false, true},	{"monthly=12", 1, true, true}, {"daily=10,last=31", 1, false, false},
		{"hourly=31", 1, false, false},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__BackupPlan p = GANTRY__BACKUP_PLAN__INIT;

		p.at_minutes = at;
		p.n_at_minutes = rows[i].times;
		p.weekdays = &sunday;
		p.n_weekdays = rows[i].weekly;
		assert_int_equal(backup_retention_parse(rows[i].keep, &p.keep, NULL), 0);
		if (backup_plan_prunes_younger_than(&p, 30) != rows[i].deletes ||
		    backup_plan_prunes_younger_than(&p, 0))
			fail_msg("%s", rows[i].keep);
		gantry__backup_keep__free_unpacked(p.keep, NULL);
	}
}

/* Santiago changes its clocks at midnight, Lord Howe by half an hour. */
static void test_daily_plan_runs_once_a_day_across_daylight_saving(void **state)
{
	static const char *const zones[] = {"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe"};
	static uint32_t minutes[] = {0, 135, 22 * 60, 23 * 60 + 30};

	for (size_t i = 0; i < ARRAY_SIZE(zones) * ARRAY_SIZE(minutes); i++) {
		Gantry__BackupPlan p = GANTRY__BACKUP_PLAN__INIT;
		unsigned runs = 0, shifted = 0;
		uint64_t last;

		time_zone_select(zones[i / ARRAY_SIZE(minutes)]);
		p.at_minutes = &minutes[i % ARRAY_SIZE(minutes)];
		p.n_at_minutes = 1;
		last = backup_plan_last_due_ms(&p, TUESDAY - 365 * DAY, time_zone_utc_offset_s);
		for (uint64_t now = TUESDAY - 365 * DAY; now <= TUESDAY; now += HOUR / 4) {
			uint64_t due = backup_plan_last_due_ms(&p, now, time_zone_utc_offset_s);

			if (due == last)
				continue;
			assert_int_equal(due, now);
			assert_in_range(due - last, 23 * HOUR, 25 * HOUR);
			shifted += due - last != DAY;
			runs++;
			last = due;
		}
		assert_int_equal(runs, 365);
		assert_int_equal(shifted, 2);
	}
}

static void test_misdated_backup_takes_one_retention_slot(void **state)
{
	const Gantry__BackupKeep keep = {.yearly = 3};
	struct backup_entry list[] = {
		{1, TUESDAY - 365 * DAY}, {2, TUESDAY}, {3, TUESDAY + 30 * DAY}, {4, TUESDAY + DAY}};

	qsort(list, ARRAY_SIZE(list), sizeof(*list), backup_entry_compare);
	backup_plan_mark_retained(&keep, list, ARRAY_SIZE(list), NULL);
	assert_int_equal(list[0].sequence, 4);
	for (size_t i = 0; i < ARRAY_SIZE(list); i++)
		assert_int_equal(list[i].retained, list[i].sequence != 2);
}

static void test_damaged_backup_does_not_displace_good_one(void **state)
{
	const Gantry__BackupKeep keep = {.last = 1};
	struct backup_entry list[] = {{4, 4 * DAY, true}, {3, 3 * DAY}, {2, 2 * DAY, true}, {1, DAY}};

	backup_plan_mark_retained(&keep, list, ARRAY_SIZE(list), NULL);
	for (size_t i = 0; i < ARRAY_SIZE(list); i++)
		assert_int_equal(list[i].retained, i < 2);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_schedule_computes_run_times),
		cmocka_unit_test(test_retention_policy_selects_backups_to_keep),
		cmocka_unit_test(test_schedule_and_retention_syntax_is_parsed),
		cmocka_unit_test(test_backup_plan_selects_domains_by_name_and_label),
		cmocka_unit_test(test_longest_gap_between_scheduled_backups_is_computed),
		cmocka_unit_test(test_retention_is_checked_against_object_lock_period),
		cmocka_unit_test(test_daily_plan_runs_once_a_day_across_daylight_saving),
		cmocka_unit_test(test_misdated_backup_takes_one_retention_slot),
		cmocka_unit_test(test_damaged_backup_does_not_displace_good_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
