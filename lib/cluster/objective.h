/* Recovery objectives: how much work a loss may cost, how long a restore may take, and what would violate them. Pure.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"
#include "lib/base/time_zone.h"

/* The range of RPO and RTO. */
#define OBJECTIVE_S_MIN 60
#define OBJECTIVE_S_MAX (366 * 86400)
/* A restore test is aborted after twice the RTO, but not before this time. */
#define OBJECTIVE_RESTORE_TEST_MS_MIN 600000

/* The strictest of the objectives for a domain. */
struct objective_terms {
	uint64_t rpo_ms, rto_ms;
	uint64_t since_ms; /* when the first of them was made */
};

/* One reason why the domain's recovery objective would not be met. Its strings are on the heap. */
struct objective_breach {
	Gantry__EventSeverity severity; /* error: the next loss breaks it; warning: nobody knows, or soon */
	const char *kind;		/* machine-readable, stable */
	char *text, *remedy;
};
#define OBJECTIVE_BREACHES 4

/* Returns whether the recovery objective is for this domain: by name, label or "@all". */
bool objective_rpo_rto_covers_domain(const Gantry__Objective *p, const Gantry__Domain *d);
/* Returns false if the domain has no objective, or if it writes to no disk. */
bool objective_effective_rpo_rto(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct objective_terms *ret);
/* Returns the last moment at or before now_ms at which its restores begin. */
uint64_t objective_restore_test_last_due_ms(const Gantry__Objective *p, uint64_t now_ms, utc_offset_fn zone);
/* Returns these moments: "03:00,15:00". Owner: caller. */
char *objective_format_restore_test_times(const Gantry__Objective *p);
/* Checks a recovery objective. -EINVAL: its RPO or RTO is not between a minute and a year, or backup_plan_check()
 * refuses its plan. */
int objective_validate_rpo_rto(const Gantry__Objective *p, struct err *err);

/* Returns the record with the newest backup of the domain, or NULL if it has none. */
const Gantry__BackupRecord *objective_newest_backup(const Gantry__Domain *d);
/* Returns the number of breaches; 0: the objectives for the domain are met, or there are none. */
size_t objective_find_rpo_rto_breaches(const Gantry__ClusterModel *s, const Gantry__Domain *d, uint64_t now_ms,
				       struct objective_breach ret[OBJECTIVE_BREACHES]);
void objective_free_rpo_rto_breaches(struct objective_breach *list, size_t n);
