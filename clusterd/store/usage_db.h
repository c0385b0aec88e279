/* The file of the usage history, in SQLite: for each tier (lib/cluster/usage.h), step and object one row of sums. Rows
 * are sorted by time, so that new samples touch few pages. See docs/internals/usage.md.
 *
 * All functions block, and only one thread may use the file at a time. Changes are visible at once, and written by
 * usage_db_expire_and_commit(). Errors of all functions: -EBADMSG if the file is damaged, -ENOSPC, -EIO; close it after
 * any of them. */
#pragma once

#include "lib/cluster/usage.h"
#include "lib/base/err.h"

struct usage_db;

/* Return the number under which the history keeps an object. It is the same on all hosts. A new domain with the UUID
 * of a deleted one has another number, and users cannot find a UUID that has the number of another's domain. */
uint64_t usage_series_id_of_domain(const char *uuid, uint64_t created_ms);
uint64_t usage_series_id_of_host(const char *cluster_uuid, const char *name);

/* Opens the file, and creates it if it does not exist. Owner of *ret: caller. */
int usage_db_open(const char *path, struct usage_db **ret, struct err *err);
/* Drops what is not committed. NULL is allowed. */
void usage_db_close(struct usage_db *db);
/* Deletes the steps that are too old, and writes all changes. A crash of the host may still undo them. */
int usage_db_expire_and_commit(struct usage_db *db, uint64_t now_s, struct err *err);

/* Adds new measurements to all tiers. */
int usage_db_add(struct usage_db *db, Gantry__UsageSample *const *samples, size_t n, struct err *err);
/* Takes samples of another host's tier. Each replaces this host's row if it has more measured time. */
int usage_db_merge(struct usage_db *db, uint32_t step_s, Gantry__UsageSample *const *samples, size_t n,
		   struct err *err);

/* Fills an empty answer with the history of an object in the last seconds. */
int usage_db_history(struct usage_db *db, uint64_t object, uint64_t last_s, uint64_t now_s, Gantry__CtlUsage *reply,
		     struct err *err);
/* Gives each sample of the answer, which has an object, its sums for the last seconds. Sorts them by object. */
int usage_db_totals(struct usage_db *db, uint64_t last_s, uint64_t now_s, Gantry__CtlUsage *reply, struct err *err);

/* Adds the digests of this host's steps to a request that has its tier and range. */
int usage_db_list_interval_digests(struct usage_db *db, Gantry__CtlUsagePull *pull, struct err *err);
/* Fills an empty answer to another host's request. */
int usage_db_get_differing_samples(struct usage_db *db, const Gantry__CtlUsagePull *pull, Gantry__CtlUsagePulled *reply,
				   struct err *err);
