#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "clusterd/daemon/audit/audit_db_internal.h"
#include "clusterd/daemon/audit/audit_entry.h"
#include "lib/base/utc.h"
#include "lib/pb/pb.h"

#define PAGE_BYTES 4096
#define CHAIN_ID_BYTES 6 /* JavaScript's numbers have 53 bits */

/* All columns beside `entry` and `head` repeat fields of these messages. Other hosts only get entries that are on the
 * disk, so that a power failure never takes one back. Entries have no secrets, so free pages need not be erased.
 * With an exclusive lock SQLite maps no file, for which a failed or read-only disk would be a signal. */
static const char schema[] =
	"PRAGMA page_size=4096; PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;"
	"PRAGMA secure_delete=FAST;"
	"CREATE TABLE IF NOT EXISTS entries(chain INTEGER NOT NULL, number INTEGER NOT NULL, time_ms INTEGER NOT NULL, "
	"log_index INTEGER NOT NULL, entry BLOB NOT NULL, UNIQUE(chain, number));"
	"CREATE INDEX IF NOT EXISTS by_time ON entries(time_ms, log_index, chain, number);"
	"CREATE TABLE IF NOT EXISTS heads(chain INTEGER PRIMARY KEY, own INTEGER NOT NULL, head BLOB NOT NULL);"
	"CREATE TABLE IF NOT EXISTS waiting(time_ms INTEGER NOT NULL, log_index INTEGER NOT NULL, entry BLOB NOT NULL, "
	"UNIQUE(time_ms, log_index));";

/* ---- statements */

static void check_sqlite_result(struct audit_db *db, int sql_rc)
{
	if (sql_rc != SQLITE_OK && sql_rc != SQLITE_ROW && sql_rc != SQLITE_DONE && !db->rc)
		db->rc = err_set(&db->err, sql_rc == SQLITE_FULL ? ENOSPC : EIO, "%s: %s", db->path,
				 sqlite3_errmsg(db->sql));
}

/* Returns the first error since the last call. */
static int audit_db_take_error(struct audit_db *db, struct err *err)
{
	int rc = db->rc;

	if (rc < 0 && err)
		*err = db->err;
	db->rc = 0;
	return rc;
}

static sqlite3_stmt *cached_audit_statement(struct audit_db *db, const char *sql)
{
	sqlite3_stmt *s = NULL;

	for (size_t i = 0; i < db->n_statements; i++)
		if (db->statements[i].sql == sql)
			return db->statements[i].s;
	check_sqlite_result(db, sqlite3_prepare_v3(db->sql, sql, -1, SQLITE_PREPARE_PERSISTENT, &s, NULL));
	if (!s)
		return NULL;
	db->statements = mem_realloc(db->statements, (db->n_statements + 1) * sizeof(*db->statements));
	db->statements[db->n_statements++] = (struct audit_statement){.sql = sql, .s = s};
	return s;
}

sqlite3_stmt *audit_db__prepare_statement(struct audit_db *db, const char *sql, const uint64_t *numbers, size_t n)
{
	sqlite3_stmt *s = db->rc ? NULL : cached_audit_statement(db, sql);

	for (size_t i = 0; s && i < n; i++)
		sqlite3_bind_int64(s, (int)i + 1, (sqlite3_int64)numbers[i]);
	return s;
}

/* Returns whether there is another row. s may be NULL. */
static bool audit_db_next_row(struct audit_db *db, sqlite3_stmt *s)
{
	int rc = s && !db->rc ? sqlite3_step(s) : SQLITE_DONE;

	check_sqlite_result(db, rc);
	return rc == SQLITE_ROW;
}

uint64_t audit_db__exec_statement(struct audit_db *db, sqlite3_stmt *s)
{
	uint64_t value = audit_db_next_row(db, s) ? (uint64_t)sqlite3_column_int64(s, 0) : 0;

	sqlite3_reset(s);
	return value;
}

/* Executes a statement whose last parameter gets the bytes. */
static void run_sql_with_blob(struct audit_db *db, sqlite3_stmt *s, const void *bytes, size_t len)
{
	if (s)
		sqlite3_bind_blob(s, sqlite3_bind_parameter_count(s), bytes, (int)len, SQLITE_STATIC);
	audit_db__exec_statement(db, s);
}

static void run_sql_with_message(struct audit_db *db, sqlite3_stmt *s, const void *message)
{
	struct buf packed = {0};

	pb_pack(message, &packed);
	run_sql_with_blob(db, s, packed.data, packed.len);
	buf_free(&packed);
}

static void sha256_hex(const void *bytes, size_t len, char ret[HASH_CHARS])
{
	uint8_t digest[SHA256_DIGEST_LENGTH];

	credential_bytes_to_hex(SHA256(bytes, len, digest), sizeof(digest), ret);
}

static void hash_of_audit_entry(const Gantry__AuditEntry *e, char ret[HASH_CHARS])
{
	struct buf packed = {0};

	pb_pack(e, &packed);
	sha256_hex(packed.data, packed.len, ret);
	buf_free(&packed);
}

static void *unpack_audit_column(const ProtobufCMessageDescriptor *d, sqlite3_stmt *s, int column)
{
	const uint8_t *bytes = sqlite3_column_blob(s, column);

	return bytes ? pb_unpack(d, (size_t)sqlite3_column_bytes(s, column), bytes) : NULL;
}

/* Returns the entry in this column, and its hash unless ret_hash is NULL. NULL: it cannot be read. Owner: caller. */
static Gantry__AuditEntry *audit_db_entry_from_column(sqlite3_stmt *s, int column, char ret_hash[HASH_CHARS])
{
	const void *bytes = sqlite3_column_blob(s, column);

	if (ret_hash)
		sha256_hex(bytes ? bytes : "", (size_t)sqlite3_column_bytes(s, column), ret_hash);
	return unpack_audit_column(&gantry__audit_entry__descriptor, s, column);
}

/* Appends a text to a list, unless that has LIMIT_AUDIT_LOG_FAULTS. */
__attribute__((format(printf, 3, 4))) static void append_unique_audit_finding(char ***list, size_t *n, const char *fmt,
									      ...)
{
	char text[2 * ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	if (*n < LIMIT_AUDIT_LOG_FAULTS && !pb_strings_contain(*list, *n, text))
		pb_string_append(list, n, text);
}

/* ---- transactions */

static void begin_audit_transaction(struct audit_db *db)
{
	db->fresh = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	check_sqlite_result(db, sqlite3_exec(db->sql, "BEGIN IMMEDIATE", NULL, NULL, NULL));
}

/* A host whose replicated log finds the disk full leaves the cluster, so this file must not take the last capacity. */
static void check_audit_free_space(struct audit_db *db)
{
	struct statvfs fs;

	if (!db->rc && statvfs(db->path, &fs) == 0 && (uint64_t)fs.f_bfree * fs.f_frsize < LIMIT_AUDIT_LOG_FREE_BYTES)
		db->rc = err_set(&db->err, ENOSPC, "%s: its disk is nearly full", db->path);
}

/* A series of entries of one chain writes its head only once. */
static void write_audit_chain_head(struct audit_db *db)
{
	if (!db->head)
		return;
	run_sql_with_message(
		db, PREPARE(db, "INSERT OR REPLACE INTO heads VALUES(?, ?, ?)", db->head->chain, db->head_is_own),
		db->head);
	gantry__audit_head__free_unpacked(TAKE_PTR(db->head), NULL);
}

static int commit_audit_transaction(struct audit_db *db, struct err *err)
{
	write_audit_chain_head(db);
	if (!db->rc)
		check_sqlite_result(db, sqlite3_exec(db->sql, "COMMIT", NULL, NULL, NULL));
	if (db->rc)
		sqlite3_exec(db->sql, "ROLLBACK", NULL, NULL, NULL);
	for (size_t i = 0; !db->rc && db->appended && i < db->fresh->n_entries; i++) {
		char hash[HASH_CHARS];

		hash_of_audit_entry(db->fresh->entries[i], hash);
		db->appended(db->data, db->fresh->entries[i], hash);
	}
	gantry__audit_page__free_unpacked(TAKE_PTR(db->fresh), NULL);
	return audit_db_take_error(db, err);
}

int audit_db_open(const char *path, const char *host, audit_db_appended_cb appended, void *data, struct audit_db **ret,
		  struct err *err)
{
	_cleanup_free_ char *most = str_printf("PRAGMA max_page_count=%llu", LIMIT_AUDIT_LOG_BYTES / PAGE_BYTES);
	/* SQLite would let everybody read it. */
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), rc;
	struct audit_db *db = mem_alloc(sizeof(*db));

	if (fd >= 0)
		close(fd);
	*db = (struct audit_db){.path = str_dup(path), .host = str_dup(host), .appended = appended, .data = data};
	check_sqlite_result(db, sqlite3_open_v2(path, &db->sql, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL));
	if (!db->rc)
		check_sqlite_result(db, sqlite3_exec(db->sql, schema, NULL, NULL, NULL));
	if (!db->rc)
		check_sqlite_result(db, sqlite3_exec(db->sql, most, NULL, NULL, NULL));
	rc = audit_db_take_error(db, err);
	if (rc < 0)
		audit_db_close(db);
	else
		*ret = db;
	return rc;
}

bool audit_db_is_read_only(const struct audit_db *db)
{
	return sqlite3_db_readonly(db->sql, "main") == 1;
}

void audit_db_close(struct audit_db *db)
{
	if (!db)
		return;
	for (size_t i = 0; i < db->n_statements; i++)
		sqlite3_finalize(db->statements[i].s);
	free(db->statements);
	sqlite3_close(db->sql);
	free(db->path);
	free(db->host);
	free(db);
}

/* ---- chains */

/* Returns the head that the statement selects; one with number 0 if there is none. Owner: caller. */
static Gantry__AuditHead *read_audit_chain_head(struct audit_db *db, sqlite3_stmt *s)
{
	Gantry__AuditHead *head =
		audit_db_next_row(db, s) ? unpack_audit_column(&gantry__audit_head__descriptor, s, 0) : NULL;

	sqlite3_reset(s);
	return head ? head : PB_NEW(Gantry__AuditHead, gantry__audit_head__init);
}

static Gantry__AuditHead *find_audit_chain_head(struct audit_db *db, uint64_t chain)
{
	if (db->head && db->head->chain == chain)
		return pb_clone(db->head);
	return read_audit_chain_head(db, PREPARE(db, "SELECT head FROM heads WHERE chain = ?", chain));
}

static Gantry__AuditHead *own_audit_chain_head(struct audit_db *db)
{
	if (db->head && db->head_is_own)
		return pb_clone(db->head);
	write_audit_chain_head(db);
	return read_audit_chain_head(db, PREPARE(db, "SELECT head FROM heads WHERE own = ?", 1));
}

static void read_audit_chain_heads(struct audit_db *db, Gantry__AuditHead ***ret, size_t *ret_n)
{
	sqlite3_stmt *s = audit_db__prepare_statement(db, "SELECT head FROM heads ORDER BY chain", NULL, 0);

	while (audit_db_next_row(db, s)) {
		Gantry__AuditHead *head = unpack_audit_column(&gantry__audit_head__descriptor, s, 0);

		if (head)
			pb_array_insert(ret, ret_n, *ret_n, head);
	}
	sqlite3_reset(s);
}

int audit_db_chain_heads(struct audit_db *db, Gantry__AuditFetch *ret, uint64_t *ret_waiting, struct err *err)
{
	read_audit_chain_heads(db, &ret->heads, &ret->n_heads);
	*ret_waiting = audit_db__exec_statement(
		db, audit_db__prepare_statement(db, "SELECT min(log_index) FROM waiting", NULL, 0));
	return audit_db_take_error(db, err);
}

/* Stores a packed entry as the head of its chain. */
static void store_audit_entry(struct audit_db *db, const Gantry__AuditEntry *e, const void *bytes, size_t len, bool own)
{
	Gantry__AuditHead head = GANTRY__AUDIT_HEAD__INIT;
	char hash[HASH_CHARS];

	sha256_hex(bytes, len, hash);
	head.chain = e->chain;
	head.writer = e->writer;
	head.number = e->number;
	head.hash = hash;
	head.time_ms = e->time_ms;
	run_sql_with_blob(db,
			  PREPARE(db, "INSERT OR REPLACE INTO entries VALUES(?, ?, ?, ?, ?)", e->chain, e->number,
				  e->time_ms, e->log_index),
			  bytes, len);
	if (db->head && db->head->chain != e->chain)
		write_audit_chain_head(db);
	gantry__audit_head__free_unpacked(db->head, NULL);
	db->head = pb_clone(&head);
	db->head_is_own = own;
	if (e->log_index)
		audit_db__exec_statement(db, PREPARE(db, "DELETE FROM waiting WHERE time_ms = ? AND log_index = ?",
						     e->time_ms, e->log_index));
}

static void end_own_audit_chain(struct audit_db *db)
{
	write_audit_chain_head(db);
	audit_db__exec_statement(db, PREPARE(db, "UPDATE heads SET own = ?", 0));
}

static void append_audit_entry(struct audit_db *db, const Gantry__AuditEntry *entry)
{
	Gantry__AuditHead *head = own_audit_chain_head(db);
	Gantry__AuditEntry *e = pb_clone(entry);
	struct buf packed = {0};

	e->number = 1;
	if (strcmp(head->writer, db->host) == 0) {
		e->chain = head->chain;
		e->number = head->number + 1;
		pb_set_string(&e->previous, head->hash);
	} else {
		end_own_audit_chain(db);
		if (getrandom(&e->chain, sizeof(e->chain), 0) != sizeof(e->chain) && !db->rc)
			db->rc = err_set(&db->err, EIO, "no random numbers for a new chain: %s", strerror(errno));
		e->chain >>= 8 * (sizeof(e->chain) - CHAIN_ID_BYTES);
	}
	pb_set_string(&e->writer, db->host);
	pb_pack(e, &packed);
	store_audit_entry(db, e, packed.data, packed.len, true);
	PB_APPEND(db->fresh, entries, e);
	buf_free(&packed);
	gantry__audit_head__free_unpacked(head, NULL);
}

/* The time tells commands apart whose index was used again after a restore of the cluster. */
static bool is_command_in_audit_db(struct audit_db *db, const Gantry__AuditEntry *e)
{
	return audit_db__exec_statement(
		db, PREPARE(db, "SELECT 1 FROM entries WHERE time_ms = ? AND log_index = ?", e->time_ms, e->log_index));
}

int audit_db_add(struct audit_db *db, Gantry__AuditEntry *const *entries, size_t n, struct err *err)
{
	begin_audit_transaction(db);
	check_audit_free_space(db);
	for (size_t i = 0; i < n; i++) {
		const Gantry__AuditEntry *e = entries[i];

		if (e->log_index && is_command_in_audit_db(db, e))
			continue;
		if (e->log_index && strcmp(e->by->host, db->host) != 0)
			run_sql_with_message(
				db,
				PREPARE(db, "INSERT OR IGNORE INTO waiting VALUES(?, ?, ?)", e->time_ms, e->log_index),
				e);
		else
			append_audit_entry(db, e);
	}
	return commit_audit_transaction(db, err);
}

int audit_db_append_pending_commands(struct audit_db *db, uint64_t overdue, char *const *replied, size_t n,
				     struct err *err)
{
	Gantry__AuditPage *waiting = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	sqlite3_stmt *s;

	begin_audit_transaction(db);
	s = PREPARE(db, "SELECT entry FROM waiting ORDER BY log_index LIMIT ?", LIMIT_AUDIT_LOG_QUEUE);
	while (audit_db_next_row(db, s)) {
		Gantry__AuditEntry *e = audit_db_entry_from_column(s, 0, NULL);

		if (e && e->by && (e->log_index <= overdue || !pb_strings_contain(replied, n, e->by->host)))
			PB_APPEND(waiting, entries, e);
		else
			gantry__audit_entry__free_unpacked(e, NULL);
	}
	sqlite3_reset(s);
	if (waiting->n_entries)
		check_audit_free_space(db);
	for (size_t i = 0; i < waiting->n_entries; i++)
		append_audit_entry(db, waiting->entries[i]);
	gantry__audit_page__free_unpacked(waiting, NULL);
	return commit_audit_transaction(db, err);
}

/* The newest expired entry of a chain stays. Its age shows that the ones before it were not removed too early. */
int audit_db_expire(struct audit_db *db, uint64_t now_ms, struct err *err)
{
	Gantry__AuditFetch *all = PB_NEW(Gantry__AuditFetch, gantry__audit_fetch__init);
	uint64_t keep_ms = LIMIT_AUDIT_LOG_DAYS * DAY_MS;

	begin_audit_transaction(db);
	read_audit_chain_heads(db, &all->heads, &all->n_heads);
	for (size_t i = 0; now_ms > keep_ms && i < all->n_heads; i++) {
		const Gantry__AuditHead *h = all->heads[i];
		uint64_t young = audit_db__exec_statement(
			db, PREPARE(db, "SELECT number FROM entries WHERE chain = ? AND +time_ms >= ? ORDER BY number",
				    h->chain, now_ms - keep_ms));

		audit_db__exec_statement(db, PREPARE(db, "DELETE FROM entries WHERE chain = ? AND number < ?", h->chain,
						     young ? young - 1 : h->number));
	}
	gantry__audit_fetch__free_unpacked(all, NULL);
	return commit_audit_transaction(db, err);
}

/* ---- copies between hosts */

/* Returns whether this file has another entry at the place of that head. */
static bool has_audit_chain_diverged(struct audit_db *db, const Gantry__AuditHead *head)
{
	sqlite3_stmt *s =
		PREPARE(db, "SELECT entry FROM entries WHERE chain = ? AND number = ?", head->chain, head->number);
	char hash[HASH_CHARS];
	bool found = audit_db_next_row(db, s);

	if (found)
		gantry__audit_entry__free_unpacked(audit_db_entry_from_column(s, 0, hash), NULL);
	sqlite3_reset(s);
	return found && strcmp(hash, head->hash) != 0;
}

static void export_audit_entry(Gantry__AuditFetched *ret, struct buf *packed)
{
	ret->entries =
		mem_realloc(ret->entries, mem_round_up_array_capacity(ret->n_entries + 1) * sizeof(*ret->entries));
	ret->entries[ret->n_entries++] = (ProtobufCBinaryData){.data = packed->data, .len = packed->len};
	*packed = (struct buf){0};
}

/* Gives an entry only after the next one, or the head, has confirmed its hash. */
static void export_audit_chain(struct audit_db *db, const Gantry__AuditHead *head, uint64_t after, size_t *bytes,
			       Gantry__AuditFetched *ret)
{
	sqlite3_stmt *s = PREPARE(db, "SELECT entry FROM entries WHERE chain = ? AND number > ? ORDER BY number",
				  head->chain, after);
	char held_hash[HASH_CHARS] = "", hash[HASH_CHARS];
	struct buf held = {0};
	bool linked = true;

	while (linked && !ret->more && audit_db_next_row(db, s)) {
		Gantry__AuditEntry *e = audit_db_entry_from_column(s, 0, hash);

		linked = e && (!held.len || strcmp(e->previous, held_hash) == 0);
		gantry__audit_entry__free_unpacked(e, NULL);
		if (!linked)
			break;
		*bytes += held.len;
		if (held.len)
			export_audit_entry(ret, &held);
		ret->more = *bytes >= LIMIT_API_PAGE_BYTES;
		buf_append(&held, sqlite3_column_blob(s, 0), (size_t)sqlite3_column_bytes(s, 0));
		memcpy(held_hash, hash, sizeof(hash));
	}
	if (held.len && !ret->more && strcmp(held_hash, head->hash) == 0) {
		*bytes += held.len;
		export_audit_entry(ret, &held);
	}
	buf_free(&held);
	sqlite3_reset(s);
}

int audit_db_export_missing_entries(struct audit_db *db, const Gantry__AuditFetch *request, Gantry__AuditFetched *ret,
				    struct err *err)
{
	size_t bytes = 0;

	read_audit_chain_heads(db, &ret->heads, &ret->n_heads);
	for (size_t i = ret->n_heads; request->own_only && i > 0; i--)
		if (strcmp(ret->heads[i - 1]->writer, db->host) != 0)
			PB_REMOVE(ret, heads, i - 1);
	for (size_t i = 0; i < ret->n_heads && !ret->more; i++) {
		const Gantry__AuditHead *theirs = NULL;

		for (size_t k = 0; k < request->n_heads; k++)
			if (request->heads[k]->chain == ret->heads[i]->chain)
				theirs = request->heads[k];
		if (!theirs || (theirs->number < ret->heads[i]->number && !has_audit_chain_diverged(db, theirs)))
			export_audit_chain(db, ret->heads[i], theirs ? theirs->number : 0, &bytes, ret);
	}
	return audit_db_take_error(db, err);
}

/* Another host cannot know more of this host's chain than this host, unless a file was changed or replaced. Appending
 * to that chain would make entries that the others refuse. So this host begins a new one, and notes the reason. */
static void restart_own_chain_if_diverged(struct audit_db *db, const char *from, const Gantry__AuditFetched *given,
					  uint64_t now_ms)
{
	Gantry__AuditHead *own = own_audit_chain_head(db);

	for (size_t i = 0; own->number && i < given->n_heads; i++) {
		const Gantry__AuditHead *theirs = given->heads[i];
		bool other = theirs->chain == own->chain && has_audit_chain_diverged(db, theirs);

		if (!other && (theirs->chain != own->chain || theirs->number <= own->number))
			continue;
		_cleanup_free_ char *text =
			other ? str_printf("%s has another entry %" PRIu64 " of %s: one of the two files was changed",
					   from, theirs->number, db->host)
			      : str_printf("the file of %s was cut off after entry %" PRIu64 "; %s has %" PRIu64
					   " entries of it",
					   db->host, own->number, from, theirs->number);
		Gantry__AuditEntry *note = audit_entry_new(NULL, "audit_damage", now_ms);

		audit_entry_set_outcome(note, STATUS(FAILED), text);
		end_own_audit_chain(db);
		append_audit_entry(db, note);
		gantry__audit_entry__free_unpacked(note, NULL);
		break;
	}
	gantry__audit_head__free_unpacked(own, NULL);
}

int audit_db_restart_chain_if_diverged(struct audit_db *db, const char *from, const Gantry__AuditFetch *request,
				       uint64_t now_ms, struct err *err)
{
	begin_audit_transaction(db);
	restart_own_chain_if_diverged(
		db, from, &(Gantry__AuditFetched){.heads = request->heads, .n_heads = request->n_heads}, now_ms);
	return commit_audit_transaction(db, err);
}

/* Returns false if the entry does not continue its chain. */
static bool import_audit_entry(struct audit_db *db, const ProtobufCBinaryData *packed, uint64_t now_ms)
{
	Gantry__AuditEntry *e = pb_unpack(&gantry__audit_entry__descriptor, packed->len, packed->data);
	Gantry__AuditHead *head;
	bool known, follows, begins;

	if (!e)
		return false;
	head = find_audit_chain_head(db, e->chain);
	known = e->number <= head->number;
	follows = e->number == head->number + 1 && strcmp(e->previous, head->hash) == 0;
	/* The other host has deleted what is between. */
	begins = e->number > head->number + 1 && audit_db__is_valid_chain_start(e, now_ms);
	if (begins)
		audit_db__exec_statement(db, PREPARE(db, "DELETE FROM entries WHERE chain = ?", e->chain));
	if (follows || begins)
		store_audit_entry(db, e, packed->data, packed->len, false);
	gantry__audit_head__free_unpacked(head, NULL);
	gantry__audit_entry__free_unpacked(e, NULL);
	return known || follows || begins;
}

static bool is_audit_chain_of(struct audit_db *db, const char *host, uint64_t chain, const char *writer)
{
	Gantry__AuditHead *known = find_audit_chain_head(db, chain);
	bool own = strcmp(writer, host) == 0 && (!known->number || strcmp(known->writer, host) == 0);

	gantry__audit_head__free_unpacked(known, NULL);
	return own;
}

int audit_db_import_from_worker(struct audit_db *db, const char *from, Gantry__AuditFetched *given, uint64_t now_ms,
				struct err *err)
{
	bool own = true;
	int rc;

	begin_audit_transaction(db);
	for (size_t i = 0; own && i < given->n_heads; i++)
		own = is_audit_chain_of(db, from, given->heads[i]->chain, given->heads[i]->writer);
	for (size_t i = 0; own && i < given->n_entries; i++) {
		Gantry__AuditEntry *e =
			pb_unpack(&gantry__audit_entry__descriptor, given->entries[i].len, given->entries[i].data);

		own = !e || is_audit_chain_of(db, from, e->chain, e->writer);
		gantry__audit_entry__free_unpacked(e, NULL);
	}
	rc = commit_audit_transaction(db, err);
	if (rc == 0 && !own)
		return err_set(err, EACCES, "it is a worker, and has sent entries of another host");
	return rc ?: audit_db_import(db, from, given, now_ms, err);
}

int audit_db_import(struct audit_db *db, const char *from, Gantry__AuditFetched *given, uint64_t now_ms,
		    struct err *err)
{
	begin_audit_transaction(db);
	if (given->n_entries)
		check_audit_free_space(db);
	restart_own_chain_if_diverged(db, from, given, now_ms);
	given->more = given->more && given->n_entries;
	for (size_t i = 0; i < given->n_entries; i++)
		if (!import_audit_entry(db, &given->entries[i], now_ms))
			given->more = false;
	for (size_t i = 0; !given->more && !db->rc && i < given->n_heads; i++) {
		const Gantry__AuditHead *theirs = given->heads[i];
		Gantry__AuditHead *ours = find_audit_chain_head(db, theirs->chain);

		if (ours->number < theirs->number || has_audit_chain_diverged(db, theirs))
			append_unique_audit_finding(&given->faults, &given->n_faults,
						    "%s and %s do not have the same entries of %.64s (chain %" PRIu64
						    "): one of the two files was changed",
						    db->host, from, theirs->writer, theirs->chain);
		gantry__audit_head__free_unpacked(ours, NULL);
	}
	return commit_audit_transaction(db, err);
}

/* ---- Queries of the audit log, and the check of its chains. */

#define DEFAULT_LIMIT 100
#define KEY_PARTS 4 /* time_ms, log_index, chain, number */

/* ---- queries */

static bool parse_audit_page_key(const char *text, uint64_t ret[KEY_PARTS])
{
	for (size_t i = 0; i < KEY_PARTS; i++)
		if (!str_parse_number(&text, &ret[i]) || ret[i] > INT64_MAX ||
		    *text++ != (i < KEY_PARTS - 1 ? '-' : '\0'))
			return false;
	return true;
}

static bool audit_entry_matches_query(const Gantry__AuditQuery *q, const Gantry__AuditEntry *e)
{
	return (!*q->user || (e->by && strcmp(e->by->user, q->user) == 0)) &&
	       (!*q->object || strcmp(e->object, q->object) == 0) &&
	       strncmp(e->action, q->action, strlen(q->action)) == 0 && (!q->outcome || e->outcome == q->outcome);
}

/* Several hosts may have recorded a command. It is shown once, unless they disagree about it. */
static bool is_same_audited_command(const Gantry__AuditEntry *a, const Gantry__AuditEntry *b)
{
	return a->log_index && a->log_index == b->log_index && a->time_ms == b->time_ms && a->by && b->by &&
	       pb_equal(a->by, b->by) && strcmp(a->action, b->action) == 0 && strcmp(a->object, b->object) == 0 &&
	       strcmp(a->details, b->details) == 0 && a->outcome == b->outcome;
}

/* Adds a note that the audit log has made about itself to a list. */
static void list_internal_audit_entry(char ***list, size_t *n, const Gantry__AuditEntry *e)
{
	_cleanup_free_ char *time = utc_to_string(e->time_ms);

	append_unique_audit_finding(list, n, "%s noted at %s: %s", e->writer, time, e->reason);
}

/* The key limits the beginning of the range, and only one time its end, so that SQLite seeks to the key. */
static sqlite3_stmt *select_audit_range(struct audit_db *db, const Gantry__AuditQuery *q, const uint64_t *after)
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
	if (*q->after && !parse_audit_page_key(q->after, key))
		return err_set_status(err, EINVAL, STATUS(USAGE), "'after' must be the 'next' of the page before");
	s = select_audit_range(db, q, *q->after ? key : NULL);
	while (audit_db_next_row(db, s)) {
		Gantry__AuditEntry *e = audit_db_entry_from_column(s, KEY_PARTS, NULL);
		bool again = e && before && is_same_audited_command(e, before);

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
			append_unique_audit_finding(&ret->missing, &ret->n_missing,
						    "%s has entries that cannot be read; see 'clusterctl audit verify'",
						    db->host);
		else if (!e->by)
			list_internal_audit_entry(&ret->missing, &ret->n_missing, e);
		if (e && !again && audit_entry_matches_query(q, e)) {
			bytes += (size_t)sqlite3_column_bytes(s, KEY_PARTS);
			PB_APPEND(ret, entries, pb_clone(e));
		}
	}
	gantry__audit_entry__free_unpacked(before, NULL);
	sqlite3_reset(s);
	return audit_db_take_error(db, err);
}

/* ---- verifying */

struct check {
	struct audit_db *db;
	const Gantry__AuditVerify *request;
	uint64_t now_ms;
	Gantry__AuditVerified *ret;
	bool has_hash;
};

static void report_audit_integrity_fault(struct check *c, const Gantry__AuditHead *head, uint64_t from, uint64_t to,
					 const char *what)
{
	_cleanup_free_ char *which = from == to ? str_printf("entry %" PRIu64, from)
						: str_printf("entries %" PRIu64 " to %" PRIu64, from, to);

	append_unique_audit_finding(&c->ret->faults, &c->ret->n_faults, "on %s: %s of %.64s (chain %" PRIu64 ") %s %s",
				    c->db->host, which, head->writer, head->chain, from == to ? "was" : "were", what);
}

/* Queries rely on the columns, which no hash covers. */
static bool audit_entry_matches_row(const Gantry__AuditEntry *e, const Gantry__AuditHead *head, sqlite3_stmt *s)
{
	return e && e->chain == head->chain && e->number == (uint64_t)sqlite3_column_int64(s, 0) &&
	       e->time_ms == (uint64_t)sqlite3_column_int64(s, 1) &&
	       e->log_index == (uint64_t)sqlite3_column_int64(s, 2);
}

static void verify_audit_chain(struct check *c, const Gantry__AuditHead *head)
{
	sqlite3_stmt *s = PREPARE(
		c->db, "SELECT number, time_ms, log_index, entry FROM entries WHERE chain = ? ORDER BY 1", head->chain);
	char last_hash[HASH_CHARS] = "", hash[HASH_CHARS];
	uint64_t last = 0;

	while (audit_db_next_row(c->db, s)) {
		Gantry__AuditEntry *e = audit_db_entry_from_column(s, 3, hash);
		uint64_t number = (uint64_t)sqlite3_column_int64(s, 0);

		if (!audit_entry_matches_row(e, head, s))
			report_audit_integrity_fault(c, head, number, number, "changed");
		else if (number > last + 1 && (last || !audit_db__is_valid_chain_start(e, c->now_ms)))
			report_audit_integrity_fault(c, head, last + 1, number - 1, "removed");
		else if (last && strcmp(e->previous, last_hash) != 0)
			report_audit_integrity_fault(c, head, last, last, "changed");
		if (e && !e->by && e->time_ms >= c->request->since_ms)
			list_internal_audit_entry(&c->ret->faults, &c->ret->n_faults, e);
		c->has_hash |= strcmp(hash, c->request->hash) == 0;
		c->ret->entries++;
		last = number;
		memcpy(last_hash, hash, sizeof(hash));
		gantry__audit_entry__free_unpacked(e, NULL);
	}
	sqlite3_reset(s);
	if (last < head->number)
		report_audit_integrity_fault(c, head, last + 1, head->number, "removed");
	else if (last > head->number)
		report_audit_integrity_fault(c, head, head->number + 1, last, "added");
	else if (strcmp(last_hash, head->hash) != 0)
		report_audit_integrity_fault(c, head, last, last, "changed");
}

/* A damaged index could hide entries from queries. */
static void check_audit_db_integrity(struct check *c)
{
	struct audit_db *db = c->db;
	sqlite3_stmt *s = audit_db__prepare_statement(db, "PRAGMA integrity_check(1)", NULL, 0);
	const char *text = audit_db_next_row(db, s) ? (const char *)sqlite3_column_text(s, 0) : NULL;
	int moved = 0;

	if (text && strcmp(text, "ok") != 0)
		append_unique_audit_finding(&c->ret->faults, &c->ret->n_faults, "on %s: %s is corrupt", db->host,
					    db->path);
	sqlite3_reset(s);
	if (sqlite3_file_control(db->sql, "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK && moved)
		append_unique_audit_finding(&c->ret->faults, &c->ret->n_faults,
					    "on %s: %s was deleted or replaced while in use", db->host, db->path);
}

int audit_db_verify(struct audit_db *db, const Gantry__AuditVerify *request, uint64_t now_ms,
		    Gantry__AuditVerified *ret, struct err *err)
{
	struct check c = {.db = db, .request = request, .now_ms = now_ms, .ret = ret};

	sqlite3_db_release_memory(db->sql); /* read the file, not the cache */
	check_audit_db_integrity(&c);
	read_audit_chain_heads(db, &ret->chains, &ret->n_chains);
	for (size_t i = 0; i < ret->n_chains && !db->rc; i++)
		verify_audit_chain(&c, ret->chains[i]);
	if (audit_db__exec_statement(db, audit_db__prepare_statement(db, "SELECT count(*) FROM entries", NULL, 0)) >
	    ret->entries)
		append_unique_audit_finding(&ret->faults, &ret->n_faults, "on %s: some entries belong to no chain",
					    db->host);
	if (*request->hash && !c.has_hash)
		append_unique_audit_finding(
			&ret->faults, &ret->n_faults,
			"no entry has this hash: it was changed or removed, or it is older than %d days",
			LIMIT_AUDIT_LOG_DAYS);
	return audit_db_take_error(db, err);
}
