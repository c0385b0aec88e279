/* Promises: how much work a loss may cost, how long a restore may take, and what would break them. Pure: local time is
 * UTC plus zone_s. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Both times of a promise. */
#define PROMISE_S_MIN 60
#define PROMISE_S_MAX (366 * 86400)
/* A proof that takes longer than promised is given up after this time, or twice the promised one. */
#define PROMISE_PROOF_MS_MIN 600000

/* The strictest of the promises for a domain. */
struct promise_terms {
	uint64_t lose_ms, back_in_ms;
	uint64_t since_ms; /* when the first of them was made */
};

/* One reason why the domain's promise would not be kept. Its strings are on the heap. */
struct promise_breach {
	Gantry__EventSeverity severity; /* error: the next loss breaks it; warning: nobody knows, or soon */
	const char *kind;		/* machine-readable, stable */
	char *text, *remedy;
};
#define PROMISE_BREACHES 4

/* Returns whether the promise is for this domain: by name, label or "@all". */
bool promise_has(const Gantry__Promise *p, const Gantry__Domain *d);
/* Returns false if nothing is promised for the domain, or if it writes to no disk. */
bool promise_terms(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct promise_terms *ret);
/* Returns the last moment at or before now_ms at which its restores begin. */
uint64_t promise_moment(const Gantry__Promise *p, uint64_t now_ms, int32_t zone_s);
/* Returns these moments: "03:00,15:00". Owner: caller. */
char *promise_times_text(const Gantry__Promise *p);
int promise_check(const Gantry__Promise *p, struct err *err);

/* Returns the record with the newest backup of the domain, or NULL if it has none. */
const Gantry__BackupRecord *promise_newest_backup(const Gantry__Domain *d);
/* Returns the number of breaches; 0: the promises for the domain are kept, or there are none. */
size_t promise_breaches(const Gantry__ClusterModel *s, const Gantry__Domain *d, uint64_t now_ms,
			struct promise_breach ret[PROMISE_BREACHES]);
void promise_breaches_free(struct promise_breach *list, size_t n);
