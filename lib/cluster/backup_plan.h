/* Plans of backups: which domains, when, and what is kept. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"
#include "lib/base/time_zone.h"

/* Returns whether the plan names the domain: by name, "@KEY=VALUE", "@KEY" or "@all". A domain that only tries a backup
 * has no plan. */
bool backup_plan_covers_domain(const Gantry__BackupPlan *plan, const Gantry__Domain *d);
/* Returns the last moment at or before now_ms at which the plan runs. */
uint64_t backup_plan_last_due_ms(const Gantry__BackupPlan *plan, uint64_t now_ms, utc_offset_fn zone);
/* Returns the longest time between two runs for the domain, of all plans together; 0: no plan has it. */
uint64_t backup_plans_max_interval_ms(Gantry__BackupPlan *const *plans, size_t n, const Gantry__Domain *d);
/* Checks everything but the name and the repository. -EINVAL: the text names what is invalid. */
int backup_plan_check(const Gantry__BackupPlan *plan, struct err *err);

/* A backup, for ordering and retention. */
struct backup_entry {
	uint64_t sequence, time_ms; /* as in Backup */
	bool damaged, retained;
};
/* For qsort(): the newest first, of backups that one cluster has made of one domain. Cannot fail. */
int backup_entry_compare(const void *a, const void *b);
/* Sets `retained` in a list with the newest backup first. keep NULL: all are kept. Each rule keeps the newest backup of
 * each of the last N hours, days (and so on) that have one; a backup stays as long as any rule keeps it. Damaged
 * backups count for no rule, and stay as long as an older good one would. The newest one always stays. */
void backup_plan_mark_retained(const Gantry__BackupKeep *keep, struct backup_entry *list, size_t n, utc_offset_fn zone);
/* The same with the rules of a plan (NULL: there is none), for the backups that carry its name. Those of an earlier
 * plan of that name, and those from before it got its repository, all stay. */
void backup_plan_apply_retention(const Gantry__BackupPlan *plan, struct backup_entry *list, size_t n, uint64_t now_ms,
				 utc_offset_fn zone);

/* Returns whether the plan would delete a backup of its own that is younger than so many days. */
bool backup_plan_prunes_younger_than(const Gantry__BackupPlan *plan, uint32_t days);

/* Parses a retention policy: "daily=14,weekly=8". -EINVAL: an unknown key or an invalid number. Owner of *ret:
 * caller. */
int backup_retention_parse(const char *text, Gantry__BackupKeep **ret, struct err *err);
/* "all" for NULL. Owner: caller. */
char *backup_retention_to_string(const Gantry__BackupKeep *keep);
/* Converts "02:00" or "02:00,14:30" to minutes of the day, in order. -EINVAL: an invalid item, or too many. Owner of
 * *ret: caller. */
int backup_times_parse(const char *text, uint32_t **ret, size_t *ret_n, struct err *err);
/* Converts "sat,sun" to days of the week, in order. -EINVAL: an invalid item, or too many. Owner of *ret: caller. */
int backup_weekdays_parse(const char *text, uint32_t **ret, size_t *ret_n, struct err *err);
/* "02:00,14:30", and "sat,sun" or "" for every day. Owner: caller. */
char *backup_times_to_string(const Gantry__BackupPlan *plan);
char *backup_weekdays_to_string(const Gantry__BackupPlan *plan);
/* "02:00,14:30 on sat,sun". Owner: caller. */
char *backup_schedule_to_string(const Gantry__BackupPlan *plan);
