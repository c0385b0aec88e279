/* Shared by audit_db.c and its unit test, which inspects the file. */
#pragma once

#include <sqlite3.h>

#include "clusterd/daemon/audit/audit_db.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/credential.h"

#define DAY_MS (24ull * 3600 * 1000)
#define HASH_CHARS (CREDENTIAL_HEX + 1)

struct audit_db {
	sqlite3 *sql;
	struct audit_statement {
		const char *sql;
		sqlite3_stmt *s;
	} * statements; /* kept, because preparing one costs more than running it */
	size_t n_statements;
	char *path, *host;
	audit_db_appended_cb appended;
	void *data;
	Gantry__AuditHead *head; /* of the chain that was extended last, until it is written; or NULL */
	bool head_is_own;
	Gantry__AuditPage *fresh; /* what the running transaction has appended */
	int rc;			  /* its first error; nothing is executed after it */
	struct err err;
};

/* Returns the statement of this string literal, with the numbers bound to ?1, ?2..., or NULL after an error. The caller
 * resets it (sqlite3_reset()) before the same literal is used again; the file owns it. */
sqlite3_stmt *audit_db__prepare_statement(struct audit_db *db, const char *sql, const uint64_t *numbers, size_t n);
#define PREPARE(db, sql, ...)                                                                                          \
	audit_db__prepare_statement(db, sql, (const uint64_t[]){__VA_ARGS__},                                          \
				    sizeof((const uint64_t[]){__VA_ARGS__}) / sizeof(uint64_t))
/* Executes and resets the statement. Returns the first value of its result, or 0. */
uint64_t audit_db__exec_statement(struct audit_db *db, sqlite3_stmt *s);

/* Returns whether the entries before this one may have been deleted. The clocks of the hosts may differ by a day. */
static inline bool audit_db__is_valid_chain_start(const Gantry__AuditEntry *e, uint64_t now_ms)
{
	return e->number == 1 || e->time_ms + (LIMIT_AUDIT_LOG_DAYS - 1) * DAY_MS < now_ms;
}
