#include "clusterd/store/log_db.h"

#include <errno.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterd/store/crc32c.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"

#define PAGE_BYTES 4096
#define WAL_PAGES 1024 /* after 1,000 pages with their headers SQLite makes a checkpoint and reuses the WAL */

enum statement {
	SQL_BEGIN,
	SQL_COMMIT,
	SQL_ROLLBACK,
	SQL_META_SET,
	SQL_META_GET,
	SQL_TRUNCATE,
	SQL_DELETE_ALL,
	SQL_DELETE_BELOW,
	SQL_INSERT,
	SQL_SNAPSHOT_SET,
	SQL_SNAPSHOT_GET,
	SQL_SNAPSHOT_INDEX,
	SQL_ENTRIES,
	SQL_COUNT
};

static const char *const statement_text[SQL_COUNT] = {
	[SQL_BEGIN] = "BEGIN IMMEDIATE",
	[SQL_COMMIT] = "COMMIT",
	[SQL_ROLLBACK] = "ROLLBACK",
	[SQL_META_SET] = "INSERT INTO meta(key, value) VALUES(?1, ?2) ON CONFLICT(key) DO UPDATE SET value = ?2",
	[SQL_META_GET] = "SELECT value FROM meta WHERE key = ?1",
	[SQL_TRUNCATE] = "DELETE FROM entries WHERE idx >= ?1",
	[SQL_DELETE_ALL] = "DELETE FROM entries",
	[SQL_DELETE_BELOW] = "DELETE FROM entries WHERE idx < ?1",
	[SQL_INSERT] = "INSERT INTO entries(idx, epoch, crc, command, committed) VALUES(?1, ?2, ?3, ?4, ?5)",
	[SQL_SNAPSHOT_SET] =
		"INSERT OR REPLACE INTO snapshot(one, idx, epoch, crc, data, voters) VALUES(1, ?1, ?2, ?3, ?4, ?5)",
	[SQL_SNAPSHOT_GET] = "SELECT idx, epoch, crc, data, voters FROM snapshot WHERE one = 1",
	[SQL_SNAPSHOT_INDEX] = "SELECT idx FROM snapshot WHERE one = 1",
	[SQL_ENTRIES] = "SELECT idx, epoch, crc, command, committed FROM entries ORDER BY idx",
};

static const char schema[] =
	"CREATE TABLE IF NOT EXISTS meta(key TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;CREATE TABLE IF "
	"NOT EXISTS entries(idx INTEGER PRIMARY KEY, epoch INTEGER NOT NULL, crc INTEGER NOT NULL, command BLOB NOT "
	"NULL, committed INTEGER);"
	"CREATE TABLE IF NOT EXISTS snapshot(one INTEGER PRIMARY KEY CHECK (one = 1), idx INTEGER NOT NULL, "
	"epoch INTEGER NOT NULL, crc INTEGER NOT NULL, data BLOB NOT NULL, voters BLOB NOT NULL);";

struct store_db {
	sqlite3 *sql;
	char *path;
	sqlite3_stmt *statements[SQL_COUNT];
	uint64_t accepted_epoch; /* as this process has written it; 0: not yet */
};

static uint32_t log_row_crc32(uint64_t index, uint64_t epoch, const void *data, size_t len)
{
	uint64_t head[2] = {index, epoch};

	return crc32c_update(crc32c_update(0xffffffff, head, sizeof(head)), data, len);
}

static int set_sqlite_error(struct store_db *db, int sql_rc, const char *doing, struct err *err)
{
	int errnum;

	switch (sql_rc & 0xff) {
	case SQLITE_CORRUPT:
	case SQLITE_NOTADB:
		errnum = EBADMSG;
		break;
	case SQLITE_FULL:
		errnum = ENOSPC;
		break;
	case SQLITE_BUSY:
	case SQLITE_LOCKED:
		errnum = EBUSY;
		break;
	case SQLITE_CANTOPEN:
	case SQLITE_READONLY:
	case SQLITE_PERM:
		errnum = EACCES;
		break;
	default:
		errnum = EIO;
	}
	return err_set(err, errnum, "%s: %s: %s", db->path, doing,
		       db->sql ? sqlite3_errmsg(db->sql) : sqlite3_errstr(sql_rc));
}

static int set_corrupt_log_error(struct store_db *db, struct err *err, const char *what)
{
	return err_set(err, EBADMSG, "%s is corrupt: %s", db->path, what);
}

/* Returns a prepared statement (prepared at its first use), or NULL and *ret_rc. */
static sqlite3_stmt *cached_log_db_statement(struct store_db *db, enum statement which, int *ret_rc)
{
	sqlite3_stmt **s = &db->statements[which];

	*ret_rc = SQLITE_OK;
	if (!*s)
		*ret_rc = sqlite3_prepare_v3(db->sql, statement_text[which], -1, SQLITE_PREPARE_PERSISTENT, s, NULL);
	return *ret_rc == SQLITE_OK ? *s : NULL;
}

/* Runs a statement without result rows and with up to two numbers. */
static int exec_sql_with_ints(struct store_db *db, enum statement which, size_t n, uint64_t a, uint64_t b)
{
	int rc;
	sqlite3_stmt *s = cached_log_db_statement(db, which, &rc);

	if (!s)
		return rc;
	if (n > 0)
		sqlite3_bind_int64(s, 1, (sqlite3_int64)a);
	if (n > 1)
		sqlite3_bind_int64(s, 2, (sqlite3_int64)b);
	rc = sqlite3_step(s);
	sqlite3_reset(s);
	return rc == SQLITE_DONE || rc == SQLITE_ROW ? SQLITE_OK : rc;
}

static int set_log_db_metadata(struct store_db *db, const char *key, uint64_t value)
{
	int rc;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_META_SET, &rc);

	if (!s)
		return rc;
	sqlite3_bind_text(s, 1, key, -1, SQLITE_STATIC);
	sqlite3_bind_int64(s, 2, (sqlite3_int64)value);
	rc = sqlite3_step(s);
	sqlite3_reset(s);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* Returns 0 in *ret if the key does not exist. */
static int get_log_db_metadata(struct store_db *db, const char *key, uint64_t *ret)
{
	int rc;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_META_GET, &rc);

	if (!s)
		return rc;
	sqlite3_bind_text(s, 1, key, -1, SQLITE_STATIC);
	rc = sqlite3_step(s);
	if (rc == SQLITE_ROW)
		*ret = (uint64_t)sqlite3_column_int64(s, 0);
	else if (rc == SQLITE_DONE)
		*ret = 0;
	sqlite3_reset(s);
	return rc == SQLITE_ROW || rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int check_log_db_integrity(struct store_db *db, struct err *err)
{
	sqlite3_stmt *s = NULL;
	int rc = sqlite3_prepare_v2(db->sql, "PRAGMA quick_check(1)", -1, &s, NULL);

	if (rc == SQLITE_OK)
		rc = sqlite3_step(s);
	if (rc != SQLITE_ROW) {
		rc = set_sqlite_error(db, rc, "checking it", err);
	} else {
		const char *text = (const char *)sqlite3_column_text(s, 0);

		rc = text && !strcmp(text, "ok")
			     ? 0
			     : set_corrupt_log_error(db, err, text ? text : "no answer of its check");
	}
	sqlite3_finalize(s);
	return rc;
}

static int configure_and_check_log_db(struct store_db *db, struct err *err)
{
	uint64_t format = 0;
	int rc;

	/* EXCLUSIVE before WAL: SQLite needs no shared-memory file, and a second clusterd is refused. */
	rc = sqlite3_exec(db->sql, "PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;",
			  NULL, NULL, NULL);
	if (rc != SQLITE_OK)
		return set_sqlite_error(db, rc, "opening", err);
	rc = check_log_db_integrity(db, err);
	if (rc < 0)
		return rc;
	rc = sqlite3_exec(db->sql, schema, NULL, NULL, NULL);
	if (rc == SQLITE_OK)
		rc = get_log_db_metadata(db, "format", &format);
	if (rc == SQLITE_OK && !format)
		rc = set_log_db_metadata(db, "format", STORE_DB_FORMAT);
	if (rc != SQLITE_OK)
		return set_sqlite_error(db, rc, "preparing its tables", err);
	if (format > STORE_DB_FORMAT)
		return err_set(err, ENOTSUP,
			       "%s has format %" PRIu64
			       ", this clusterd knows up to %d: install the newer clusterd again",
			       db->path, format, STORE_DB_FORMAT);
	return 0;
}

int log_db_open(const char *path, struct store_db **ret, struct err *err)
{
	struct store_db *db = mem_alloc(sizeof(*db));
	int rc;

	db->path = str_dup(path);
	/* NOMUTEX: only one thread at a time uses it. */
	rc = sqlite3_open_v2(path, &db->sql, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, NULL);
	/* SQLite creates it readable for all. Its write-ahead log gets the same mode. */
	(void)chmod(path, 0600);
	if (rc != SQLITE_OK)
		rc = set_sqlite_error(db, rc, "opening", err);
	else
		rc = configure_and_check_log_db(db, err);
	if (rc < 0) {
		log_db_close(db);
		return rc;
	}
	*ret = db;
	return 0;
}

/* SQLite reads a WAL up to the first frame that is not valid, so zeros behind its end do no harm. */
void log_db_preallocate_wal(struct store_db *db)
{
	static const uint8_t zeros[PAGE_BYTES];
	sqlite3_file *wal = NULL;
	sqlite3_int64 size;

	sqlite3_file_control(db->sql, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
	if (!wal || !wal->pMethods || wal->pMethods->xFileSize(wal, &size) != SQLITE_OK)
		return;
	while (size < WAL_PAGES * PAGE_BYTES && wal->pMethods->xWrite(wal, zeros, PAGE_BYTES, size) == SQLITE_OK)
		size += PAGE_BYTES;
	wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL);
}

void log_db_close(struct store_db *db)
{
	if (!db)
		return;
	for (size_t i = 0; i < SQL_COUNT; i++)
		sqlite3_finalize(db->statements[i]);
	sqlite3_close(db->sql);
	free(db->path);
	free(db);
}

static int load_model_snapshot(struct store_db *db, struct clog_disk_state *to, struct buf *data, struct err *err)
{
	int rc, result = 0;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_SNAPSHOT_GET, &rc);
	const void *blob;
	size_t len;

	if (!s)
		return set_sqlite_error(db, rc, "reading the snapshot", err);
	rc = sqlite3_step(s);
	if (rc == SQLITE_ROW) {
		to->snapshot_index = (uint64_t)sqlite3_column_int64(s, 0);
		to->snapshot_epoch = (uint64_t)sqlite3_column_int64(s, 1);
		blob = sqlite3_column_blob(s, 3);
		len = (size_t)sqlite3_column_bytes(s, 3);
		if (log_row_crc32(to->snapshot_index, to->snapshot_epoch, blob, len) !=
		    (uint32_t)sqlite3_column_int64(s, 2))
			result = set_corrupt_log_error(db, err, "the snapshot's checksum is wrong");
		buf_append(data, blob, len);
		len = (size_t)sqlite3_column_bytes(s, 4);
		to->n_voters = len / sizeof(uint32_t);
		if (to->n_voters)
			to->voters = mem_dup(sqlite3_column_blob(s, 4), to->n_voters * sizeof(uint32_t));
		to->voters_index = to->snapshot_index;
	} else if (rc != SQLITE_DONE) {
		result = set_sqlite_error(db, rc, "reading the snapshot", err);
	}
	sqlite3_reset(s);
	return result;
}

static int load_log_entry_row(struct store_db *db, sqlite3_stmt *s, struct clog_disk_state *to, size_t *cap,
			      struct err *err)
{
	uint64_t index = (uint64_t)sqlite3_column_int64(s, 0), epoch = (uint64_t)sqlite3_column_int64(s, 1);
	const void *blob = sqlite3_column_blob(s, 3);
	size_t len = (size_t)sqlite3_column_bytes(s, 3);
	Gantry__LogEntry *e;

	if (log_row_crc32(index, epoch, blob, len) != (uint32_t)sqlite3_column_int64(s, 2))
		return set_corrupt_log_error(db, err, "the checksum of a log entry is wrong");
	if (to->n_entries && to->entries[to->n_entries - 1]->index + 1 != index)
		return set_corrupt_log_error(db, err, "log entries are missing in the middle");
	if (to->n_entries && to->entries[to->n_entries - 1]->epoch > epoch)
		return set_corrupt_log_error(db, err, "the epochs of its log entries go back");
	if (to->n_entries == *cap) {
		*cap = *cap ? 2 * *cap : 256;
		to->entries = mem_realloc(to->entries, *cap * sizeof(*to->entries));
	}
	e = mem_alloc(sizeof(*e));
	gantry__log_entry__init(e);
	e->index = index;
	e->epoch = epoch;
	e->command.len = len;
	e->command.data = len ? mem_dup(blob, len) : NULL;
	to->entries[to->n_entries++] = e;
	if ((uint64_t)sqlite3_column_int64(s, 4) > to->commit_index)
		to->commit_index = (uint64_t)sqlite3_column_int64(s, 4);
	return 0;
}

static int load_log_entries(struct store_db *db, struct clog_disk_state *to, struct err *err)
{
	size_t cap = 0;
	int rc, result = 0;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_ENTRIES, &rc);

	if (!s)
		return set_sqlite_error(db, rc, "reading the log", err);
	while (result == 0 && (rc = sqlite3_step(s)) == SQLITE_ROW)
		result = load_log_entry_row(db, s, to, &cap, err);
	if (result == 0 && rc != SQLITE_DONE)
		result = set_sqlite_error(db, rc, "reading the log", err);
	sqlite3_reset(s);
	return result;
}

/* Checks that the rows are consistent with each other. */
static int check_loaded_log_state(struct store_db *db, const struct clog_disk_state *state, struct err *err)
{
	uint64_t first = state->n_entries ? state->entries[0]->index : state->snapshot_index + 1;
	uint64_t last = first + state->n_entries - 1;

	if (first > state->snapshot_index + 1)
		return set_corrupt_log_error(db, err, "log entries are missing behind the snapshot");
	if (last < state->snapshot_index)
		return set_corrupt_log_error(db, err, "the log ends before the snapshot");
	if (state->commit_index > last)
		return set_corrupt_log_error(db, err, "entries that were committed are missing");
	if (state->n_entries && state->entries[state->n_entries - 1]->epoch > state->accepted_epoch)
		return set_corrupt_log_error(db, err, "the log is of a later epoch than was accepted");
	return 0;
}

int log_db_load(struct store_db *db, struct clog_disk_state *ret, struct buf *ret_snapshot, struct err *err)
{
	struct clog_disk_state state = {0};
	struct buf snapshot = {0};
	int rc = get_log_db_metadata(db, "accepted_epoch", &state.accepted_epoch);

	if (rc == SQLITE_OK)
		rc = get_log_db_metadata(db, "commit_index", &state.commit_index);
	rc = rc == SQLITE_OK ? 0 : set_sqlite_error(db, rc, "reading", err);
	if (rc == 0)
		rc = load_model_snapshot(db, &state, &snapshot, err);
	if (rc == 0)
		rc = load_log_entries(db, &state, err);
	if (rc == 0)
		rc = check_loaded_log_state(db, &state, err);
	if (rc < 0) {
		log_db_loaded_state_free(&state);
		buf_free(&snapshot);
		return rc;
	}
	*ret = state;
	buf_append(ret_snapshot, snapshot.data, snapshot.len);
	buf_free(&snapshot);
	return 0;
}

int log_db_node_id(struct store_db *db, uint32_t *ret, struct err *err)
{
	uint64_t value;
	int rc = get_log_db_metadata(db, "node_id", &value);

	if (rc != SQLITE_OK)
		return set_sqlite_error(db, rc, "reading the node id", err);
	*ret = (uint32_t)value;
	return 0;
}

int log_db_set_node_id(struct store_db *db, uint32_t node_id, struct err *err)
{
	int rc = set_log_db_metadata(db, "node_id", node_id);

	return rc == SQLITE_OK ? 0 : set_sqlite_error(db, rc, "writing the node id", err);
}

int log_db_is_incomplete(struct store_db *db, bool *ret, struct err *err)
{
	uint64_t value;
	int rc = get_log_db_metadata(db, "forgetful", &value);

	if (rc != SQLITE_OK)
		return set_sqlite_error(db, rc, "reading", err);
	*ret = value != 0;
	return 0;
}

int log_db_is_host_expelled(struct store_db *db, bool *ret, struct err *err)
{
	uint64_t value;
	int rc = get_log_db_metadata(db, "out", &value);

	if (rc != SQLITE_OK)
		return set_sqlite_error(db, rc, "reading", err);
	*ret = value != 0;
	return 0;
}

int log_db_set_incomplete(struct store_db *db, struct err *err)
{
	int rc = set_log_db_metadata(db, "forgetful", 1);

	return rc == SQLITE_OK ? 0 : set_sqlite_error(db, rc, "writing", err);
}

static int insert_log_entry(struct store_db *db, const struct store_entry *e, uint64_t committed)
{
	int rc;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_INSERT, &rc);

	if (!s)
		return rc;
	sqlite3_bind_int64(s, 1, (sqlite3_int64)e->index);
	sqlite3_bind_int64(s, 2, (sqlite3_int64)e->epoch);
	sqlite3_bind_int64(s, 3, log_row_crc32(e->index, e->epoch, e->command, e->len));
	sqlite3_bind_blob(s, 4, e->command ? (const void *)e->command : "", (int)e->len, SQLITE_STATIC);
	sqlite3_bind_int64(s, 5, (sqlite3_int64)committed);
	rc = sqlite3_step(s);
	sqlite3_reset(s);
	sqlite3_clear_bindings(s);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int write_model_snapshot_row(struct store_db *db, const struct store_op *op)
{
	const void *data = op->snapshot.data ? (const void *)op->snapshot.data : "";
	const void *voters = op->voters ? (const void *)op->voters : "";
	int rc;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_SNAPSHOT_SET, &rc);

	if (!s)
		return rc;
	sqlite3_bind_int64(s, 1, (sqlite3_int64)op->snapshot_index);
	sqlite3_bind_int64(s, 2, (sqlite3_int64)op->snapshot_epoch);
	sqlite3_bind_int64(s, 3, log_row_crc32(op->snapshot_index, op->snapshot_epoch, data, op->snapshot.len));
	sqlite3_bind_blob(s, 4, data, (int)op->snapshot.len, SQLITE_STATIC);
	sqlite3_bind_blob(s, 5, voters, (int)(op->n_voters * sizeof(uint32_t)), SQLITE_STATIC);
	rc = sqlite3_step(s);
	sqlite3_reset(s);
	sqlite3_clear_bindings(s);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* Writes the model's own snapshot and removes entries that clog does not keep either. Skips it if a newer snapshot has
 * replaced the state. */
static int write_snapshot_and_trim_log(struct store_db *db, const struct store_op *op)
{
	uint64_t there = 0;
	int rc;
	sqlite3_stmt *s = cached_log_db_statement(db, SQL_SNAPSHOT_INDEX, &rc);

	if (!s)
		return rc;
	rc = sqlite3_step(s);
	if (rc == SQLITE_ROW)
		there = (uint64_t)sqlite3_column_int64(s, 0);
	sqlite3_reset(s);
	if (rc != SQLITE_ROW && rc != SQLITE_DONE)
		return rc;
	if (there >= op->snapshot_index)
		return SQLITE_OK;
	rc = write_model_snapshot_row(db, op);
	if (rc == SQLITE_OK && op->snapshot_index > LIMIT_CLOG_KEPT_ENTRIES)
		rc = exec_sql_with_ints(db, SQL_DELETE_BELOW, 1, op->snapshot_index - LIMIT_CLOG_KEPT_ENTRIES + 1, 0);
	return rc;
}

static int write_log_store_op(struct store_db *db, const struct store_op *op)
{
	int rc = SQLITE_OK;

	if (op->own_snapshot)
		return write_snapshot_and_trim_log(db, op);
	if (op->out)
		return set_log_db_metadata(db, "out", 1);
	if (op->adopted)
		rc = set_log_db_metadata(db, "forgetful", 0);
	if (rc == SQLITE_OK && op->replace_all)
		rc = exec_sql_with_ints(db, SQL_DELETE_ALL, 0, 0, 0);
	if (rc == SQLITE_OK && op->truncate_from)
		rc = exec_sql_with_ints(db, SQL_TRUNCATE, 1, op->truncate_from, 0);
	if (rc == SQLITE_OK && op->has_snapshot)
		rc = write_model_snapshot_row(db, op);
	for (size_t i = 0; rc == SQLITE_OK && i < op->n_entries; i++)
		rc = insert_log_entry(db, &op->entries[i], i + 1 == op->n_entries ? op->commit_index : 0);
	return rc;
}

/* Writes the numbers that every batch contains; only those of the last batch matter. */
static int write_log_batch_metadata(struct store_db *db, const struct store_op *op)
{
	int rc = set_log_db_metadata(db, "accepted_epoch", op->accepted_epoch);

	return rc == SQLITE_OK ? set_log_db_metadata(db, "commit_index", op->commit_index) : rc;
}

static bool is_log_write_append_only(const struct store_db *db, const struct store_op *op)
{
	return op->n_entries && !op->truncate_from && !op->replace_all && op->accepted_epoch == db->accepted_epoch;
}

int log_db_write_transaction(struct store_db *db, const struct store_op *list, struct err *err)
{
	const struct store_op *last_batch = NULL;
	bool needs_meta = false;
	int rc = exec_sql_with_ints(db, SQL_BEGIN, 0, 0, 0);

	for (; rc == SQLITE_OK && list; list = list->next) {
		rc = write_log_store_op(db, list);
		if (list->own_snapshot || list->out)
			continue;
		last_batch = list;
		needs_meta = needs_meta || !is_log_write_append_only(db, list);
	}
	if (rc == SQLITE_OK && needs_meta)
		rc = write_log_batch_metadata(db, last_batch);
	if (rc == SQLITE_OK)
		rc = exec_sql_with_ints(db, SQL_COMMIT, 0, 0, 0);
	if (rc == SQLITE_OK && last_batch)
		db->accepted_epoch = last_batch->accepted_epoch;
	if (rc == SQLITE_OK)
		return 0;
	rc = set_sqlite_error(db, rc, "writing the log", err);
	exec_sql_with_ints(db, SQL_ROLLBACK, 0, 0, 0);
	return rc;
}

int log_db_quarantine(const char *path, int64_t unix_time, char **ret_path, struct err *err)
{
	static const char *const tails[] = {"", "-wal", "-shm"};
	char *to = str_printf("%s.corrupt-%" PRId64, path, unix_time);

	for (size_t i = 0; i < ARRAY_SIZE(tails); i++) {
		_cleanup_free_ char *from_part = str_printf("%s%s", path, tails[i]);
		_cleanup_free_ char *to_part = str_printf("%s%s", to, tails[i]);

		if (rename(from_part, to_part) < 0 && errno != ENOENT) {
			int rc = err_set(err, errno, "%s: renaming it to %s: %s", from_part, to_part, strerror(errno));

			free(to);
			return rc;
		}
	}
	*ret_path = to;
	return 0;
}
