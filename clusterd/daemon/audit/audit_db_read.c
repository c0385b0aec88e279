/* Queries of the audit log, and the check of its chains. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "clusterd/daemon/audit/audit_db_internal.h"
#include "lib/base/utc.h"
#include "lib/pb/pb.h"

#define DEFAULT_LIMIT 100
#define KEY_PARTS 4 /* time_ms, log_index, chain, number */

/* ---- queries */

static bool parse_key(const char *text, uint64_t ret[KEY_PARTS])
{
	for (size_t i = 0; i < KEY_PARTS; i++)
		if (!str_take_number(&text, &ret[i]) || ret[i] > INT64_MAX ||
		    *text++ != (i < KEY_PARTS - 1 ? '-' : '\0'))
			return false;
	return true;
}

static bool is_wanted(const Gantry__AuditQuery *q, const Gantry__AuditEntry *e)
{
	return (!*q->user || (e->by && strcmp(e->by->user, q->user) == 0)) &&
	       (!*q->object || strcmp(e->object, q->object) == 0) &&
	       strncmp(e->action, q->action, strlen(q->action)) == 0 && (!q->outcome || e->outcome == q->outcome);
}

/* Several hosts may have recorded a command. It is shown once, unless they disagree about it. */
static bool is_same_command(const Gantry__AuditEntry *a, const Gantry__AuditEntry *b)
{
	return a->log_index && a->log_index == b->log_index && a->time_ms == b->time_ms && a->by && b->by &&
	       pb_equal(a->by, b->by) && strcmp(a->action, b->action) == 0 && strcmp(a->object, b->object) == 0 &&
	       strcmp(a->details, b->details) == 0 && a->outcome == b->outcome;
}

/* Adds a note that the audit log has made about itself to a list. */
static void add_note(char ***list, size_t *n, const Gantry__AuditEntry *e)
{
	_cleanup_free_ char *time = utc_text(e->time_ms);

	audit_db__note(list, n, "%s noted at %s: %s", e->writer, time, e->reason);
}

/* The key limits the beginning of the range, and only one time its end, so that SQLite seeks to the key. */
static sqlite3_stmt *select_range(struct audit_db *db, const Gantry__AuditQuery *q, const uint64_t *after)
{
	uint64_t since = q->since_ms < INT64_MAX ? q->since_ms : INT64_MAX;
	uint64_t until = q->until_ms && q->until_ms < INT64_MAX ? q->until_ms : INT64_MAX;
	bool up = q->order == GANTRY__AUDIT_ORDER__AUDIT_ORDER_ASC;
	const uint64_t first[KEY_PARTS] = {up ? since : until};
	const uint64_t *key = after && (up ? after[0] >= since : after[0] < until) ? after : first;

	return PREPARE(db,
		       up ? "SELECT time_ms, log_index, chain, number, entry FROM entries WHERE "
			    "(time_ms, log_index, chain, number) > (?, ?, ?, ?) AND time_ms < ? ORDER BY 1, 2, 3, 4"
			  : "SELECT time_ms, log_index, chain, number, entry FROM entries WHERE "
			    "(time_ms, log_index, chain, number) < (?, ?, ?, ?) AND time_ms >= ? "
			    "ORDER BY 1 DESC, 2 DESC, 3 DESC, 4 DESC",
		       key[0], key[1], key[2], key[3], up ? until : since);
}

int audit_db_query(struct audit_db *db, const Gantry__AuditQuery *q, Gantry__AuditPage *ret, struct err *err)
{
	size_t limit = q->limit ? q->limit : DEFAULT_LIMIT, seen = 0, bytes = 0;
	Gantry__AuditEntry *before = NULL;
	uint64_t key[KEY_PARTS] = {0};
	sqlite3_stmt *s;

	if (q->limit > LIMIT_AUDIT_LOG_PAGE)
		return err_set_status(err, EINVAL, STATUS(USAGE), "'limit' must be at most %d", LIMIT_AUDIT_LOG_PAGE);
	if (*q->after && !parse_key(q->after, key))
		return err_set_status(err, EINVAL, STATUS(USAGE), "'after' must be the 'next' of the page before");
	s = select_range(db, q, *q->after ? key : NULL);
	while (audit_db__row(db, s)) {
		Gantry__AuditEntry *e = audit_db__entry(s, KEY_PARTS, NULL);
		bool again = e && before && is_same_command(e, before);

		gantry__audit_entry__free_unpacked(before, NULL);
		before = e;
		if (!again &&
		    (ret->n_entries == limit || bytes >= LIMIT_API_PAGE_BYTES || seen >= LIMIT_AUDIT_LOG_SCAN)) {
			ret->next = str_printf("%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%" PRIu64, key[0], key[1], key[2],
					       key[3]);
			break;
		}
		seen++;
		for (int i = 0; i < KEY_PARTS; i++)
			key[i] = (uint64_t)sqlite3_column_int64(s, i);
		if (!e)
			audit_db__note(&ret->missing, &ret->n_missing,
				       "%s has entries that cannot be read; see 'clusterctl audit verify'", db->host);
		else if (!e->by)
			add_note(&ret->missing, &ret->n_missing, e);
		if (e && !again && is_wanted(q, e)) {
			bytes += (size_t)sqlite3_column_bytes(s, KEY_PARTS);
			PB_APPEND(ret, entries, pb_clone(e));
		}
	}
	gantry__audit_entry__free_unpacked(before, NULL);
	sqlite3_reset(s);
	return audit_db__result(db, err);
}

/* ---- verifying */

struct check {
	struct audit_db *db;
	const Gantry__AuditVerify *asked;
	uint64_t now_ms;
	Gantry__AuditVerified *ret;
	bool has_hash;
};

static void fault(struct check *c, const Gantry__AuditHead *head, uint64_t from, uint64_t to, const char *what)
{
	_cleanup_free_ char *which = from == to ? str_printf("entry %" PRIu64, from)
						: str_printf("entries %" PRIu64 " to %" PRIu64, from, to);

	audit_db__note(&c->ret->faults, &c->ret->n_faults, "on %s: %s of %.64s (chain %" PRIu64 ") %s %s", c->db->host,
		       which, head->writer, head->chain, from == to ? "was" : "were", what);
}

/* Queries rely on the columns, which no hash covers. */
static bool fits_row(const Gantry__AuditEntry *e, const Gantry__AuditHead *head, sqlite3_stmt *s)
{
	return e && e->chain == head->chain && e->number == (uint64_t)sqlite3_column_int64(s, 0) &&
	       e->time_ms == (uint64_t)sqlite3_column_int64(s, 1) &&
	       e->log_index == (uint64_t)sqlite3_column_int64(s, 2);
}

static void check_chain(struct check *c, const Gantry__AuditHead *head)
{
	sqlite3_stmt *s = PREPARE(
		c->db, "SELECT number, time_ms, log_index, entry FROM entries WHERE chain = ? ORDER BY 1", head->chain);
	char last_hash[HASH_CHARS] = "", hash[HASH_CHARS];
	uint64_t last = 0;

	while (audit_db__row(c->db, s)) {
		Gantry__AuditEntry *e = audit_db__entry(s, 3, hash);
		uint64_t number = (uint64_t)sqlite3_column_int64(s, 0);

		if (!fits_row(e, head, s))
			fault(c, head, number, number, "changed");
		else if (number > last + 1 && (last || !audit_db__may_be_first(e, c->now_ms)))
			fault(c, head, last + 1, number - 1, "removed");
		else if (last && strcmp(e->previous, last_hash) != 0)
			fault(c, head, last, last, "changed");
		if (e && !e->by && e->time_ms >= c->asked->since_ms)
			add_note(&c->ret->faults, &c->ret->n_faults, e);
		c->has_hash |= strcmp(hash, c->asked->hash) == 0;
		c->ret->entries++;
		last = number;
		memcpy(last_hash, hash, sizeof(hash));
		gantry__audit_entry__free_unpacked(e, NULL);
	}
	sqlite3_reset(s);
	if (last < head->number)
		fault(c, head, last + 1, head->number, "removed");
	else if (last > head->number)
		fault(c, head, head->number + 1, last, "added");
	else if (strcmp(last_hash, head->hash) != 0)
		fault(c, head, last, last, "changed");
}

/* A damaged index could hide entries from queries. */
static void check_file(struct check *c)
{
	struct audit_db *db = c->db;
	sqlite3_stmt *s = audit_db__prepare(db, "PRAGMA integrity_check(1)", NULL, 0);
	const char *text = audit_db__row(db, s) ? (const char *)sqlite3_column_text(s, 0) : NULL;
	int moved = 0;

	if (text && strcmp(text, "ok") != 0)
		audit_db__note(&c->ret->faults, &c->ret->n_faults, "on %s: %s is corrupt", db->host, db->path);
	sqlite3_reset(s);
	if (sqlite3_file_control(db->sql, "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK && moved)
		audit_db__note(&c->ret->faults, &c->ret->n_faults, "on %s: %s was deleted or replaced while in use",
			       db->host, db->path);
}

int audit_db_verify(struct audit_db *db, const Gantry__AuditVerify *asked, uint64_t now_ms, Gantry__AuditVerified *ret,
		    struct err *err)
{
	struct check c = {.db = db, .asked = asked, .now_ms = now_ms, .ret = ret};

	sqlite3_db_release_memory(db->sql); /* read the file, not the cache */
	check_file(&c);
	audit_db__heads(db, &ret->chains, &ret->n_chains);
	for (size_t i = 0; i < ret->n_chains && !db->rc; i++)
		check_chain(&c, ret->chains[i]);
	if (audit_db__run(db, audit_db__prepare(db, "SELECT count(*) FROM entries", NULL, 0)) > ret->entries)
		audit_db__note(&ret->faults, &ret->n_faults, "on %s: some entries belong to no chain", db->host);
	if (*asked->hash && !c.has_hash)
		audit_db__note(&ret->faults, &ret->n_faults,
			       "no entry has this hash: it was changed or removed, or it is older than %d days",
			       LIMIT_AUDIT_LOG_DAYS);
	return audit_db__result(db, err);
}
