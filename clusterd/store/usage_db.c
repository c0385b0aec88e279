#include "clusterd/store/usage_db.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/sha.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define SAMPLE_DELAY_S 4 /* after the end of a step, until its samples have arrived */

/* The columns of enum usage_sum between its first and its last. */
#define MIDDLE_SUMS(F)                                                                                                 \
	F(cpus)                                                                                                        \
	F(memory_mib)                                                                                                  \
	F(memory_used_mib)                                                                                             \
	F(cpu_ms)                                                                                                      \
	F(received_bytes) F(sent_bytes) F(read_bytes) F(written_bytes) F(reads) F(writes) F(read_us) F(write_us)
#define NAMED(column) #column ", "
#define PLACEHOLDER(column) "?, "
#define ADDED(column) #column " = " #column " + excluded." #column ", "
#define TAKEN(column) "excluded." #column ", "
#define SUMS "measured_ms, " MIDDLE_SUMS(NAMED) "cpu_peak"
#define INSERT                                                                                                         \
	"INSERT INTO usage(step, time, object, " SUMS                                                                  \
	") VALUES(?, ?, ?, ?, " MIDDLE_SUMS(PLACEHOLDER) "?) ON CONFLICT DO UPDATE SET "
#define SELECT "SELECT usage.time, object, " SUMS " FROM "

enum statement {
	SQL_ADD,
	SQL_MERGE,
	SQL_CHANGED,
	SQL_DIGEST,
	SQL_STEPS,
	SQL_STEP,
	SQL_HISTORY,
	SQL_EXPIRED,
	SQL_DELETE_ROWS,
	SQL_DELETE_STEPS,
	SQL_COUNT
};

/* clang-format off */
static const char *const statement_text[SQL_COUNT] = {
	[SQL_ADD] = INSERT "measured_ms = measured_ms + excluded.measured_ms, " MIDDLE_SUMS(ADDED)
		"cpu_peak = max(cpu_peak, excluded.cpu_peak)",
	[SQL_MERGE] = INSERT "(" SUMS ") = (excluded.measured_ms, " MIDDLE_SUMS(TAKEN) "excluded.cpu_peak) "
		"WHERE excluded.measured_ms > measured_ms",
	[SQL_CHANGED] = "INSERT OR REPLACE INTO steps(step, time, digest) VALUES(?1, ?2, NULL)",
	/* The masks keep the sum within 63 bits. */
	[SQL_DIGEST] = "UPDATE steps SET digest = (SELECT sum(((object & 0xfffff) + 1) * (measured_ms & 0x3ffffff)) "
		"FROM usage WHERE usage.step = steps.step AND usage.time = steps.time) "
		"WHERE step = ?1 AND digest IS NULL",
	[SQL_STEPS] = "SELECT time, digest FROM steps WHERE step = ?1 AND time BETWEEN ?2 AND ?3 ORDER BY time DESC",
	[SQL_STEP] = SELECT "usage WHERE step = ?1 AND time = ?2",
	[SQL_HISTORY] = SELECT "steps CROSS JOIN usage ON usage.step = steps.step AND usage.time = steps.time "
		"AND object = ?4 WHERE steps.step = ?1 AND steps.time BETWEEN ?2 AND ?3 ORDER BY steps.time",
	/* Returns the newest step before ?2 that is not among the newest ?3. */
	[SQL_EXPIRED] = "SELECT time FROM (SELECT time FROM steps WHERE step = ?1 ORDER BY time DESC "
		"LIMIT -1 OFFSET ?3) WHERE time < ?2 ORDER BY time DESC LIMIT 1",
	[SQL_DELETE_ROWS] = "DELETE FROM usage WHERE step = ?1 AND time <= ?2",
	[SQL_DELETE_STEPS] = "DELETE FROM steps WHERE step = ?1 AND time <= ?2",
};

/* With an exclusive lock SQLite maps no file, for which a full disk would be a signal. With synchronous NORMAL only
 * checkpoints call fsync. */
static const char schema[] =
	"PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; "
	"PRAGMA journal_size_limit = 8388608; PRAGMA cache_size = -4096; PRAGMA cell_size_check = ON; "
	"CREATE TABLE IF NOT EXISTS usage(step, time, object, " SUMS ", PRIMARY KEY(step, time, object)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS steps(step, time, digest, PRIMARY KEY(step, time)) WITHOUT ROWID";
/* clang-format on */

struct usage_db {
	sqlite3 *sql;
	sqlite3_stmt *statements[SQL_COUNT];
};

/* ---- objects */

/* Takes ownership of text. */
static uint64_t hash_usage_series_id(char *text)
{
	uint8_t hash[SHA256_DIGEST_LENGTH];
	uint64_t object = 0;

	SHA256((const uint8_t *)text, strlen(text), hash);
	free(text);
	for (size_t i = 0; i < sizeof(object); i++)
		object = object << 8 | hash[i];
	return object >> 1; /* SQLite's integers have a sign */
}

uint64_t usage_series_id_of_domain(const char *uuid, uint64_t created_ms)
{
	return hash_usage_series_id(str_printf("domain %s %" PRIu64, uuid, created_ms));
}

uint64_t usage_series_id_of_host(const char *cluster_uuid, const char *name)
{
	return hash_usage_series_id(str_printf("host %s %s", cluster_uuid, name));
}

/* ---- SQLite */

/* Returns 0 for SQLite's results that are no errors. Our statements are valid, so SQLITE_ERROR and SQLITE_CONSTRAINT
 * mean that the file's tables are not ours. */
static int check_sqlite_result(int sql_rc, struct err *err)
{
	switch (sql_rc & 0xff) {
	case SQLITE_OK:
	case SQLITE_ROW:
	case SQLITE_DONE:
		return 0;
	case SQLITE_CORRUPT:
	case SQLITE_NOTADB:
	case SQLITE_ERROR:
	case SQLITE_CONSTRAINT:
		return err_set(err, EBADMSG, "%s", sqlite3_errstr(sql_rc));
	default:
		return err_set(err, (sql_rc & 0xff) == SQLITE_FULL ? ENOSPC : EIO, "%s", sqlite3_errstr(sql_rc));
	}
}

static sqlite3_stmt *bind_sql_statement(struct usage_db *db, enum statement which, const uint64_t *values, size_t n)
{
	sqlite3_stmt *s = db->statements[which];

	for (size_t i = 0; i < n; i++)
		sqlite3_bind_int64(s, (int)i + 1, values[i] > INT64_MAX ? INT64_MAX : (int64_t)values[i]);
	return s;
}

#define BIND(db, which, ...)                                                                                           \
	bind_sql_statement(db, which, (uint64_t[]){__VA_ARGS__}, ARRAY_SIZE(((uint64_t[]){__VA_ARGS__})))

/* Ends a statement. Returns the error of its last step. */
static int finish_sql_statement(sqlite3_stmt *s, struct err *err)
{
	return check_sqlite_result(sqlite3_reset(s), err);
}

/* Runs a statement that writes, within the open transaction. */
static int exec_usage_db_write(struct usage_db *db, sqlite3_stmt *s, struct err *err)
{
	int rc = sqlite3_get_autocommit(db->sql)
			 ? check_sqlite_result(sqlite3_exec(db->sql, "BEGIN", NULL, NULL, NULL), err)
			 : 0;

	if (rc < 0)
		return rc;
	sqlite3_step(s);
	return finish_sql_statement(s, err);
}

static uint64_t sql_column_int(sqlite3_stmt *s, size_t i)
{
	int64_t value = sqlite3_column_int64(s, (int)i);

	return value < 0 ? 0 : (uint64_t)value;
}

/* These read a row of SELECT. */
static struct usage usage_counters_from_sql_row(sqlite3_stmt *s)
{
	struct usage u;

	for (size_t i = 0; i < USAGE_SUMS; i++)
		u.sum[i] = sql_column_int(s, 2 + i);
	return u;
}

static Gantry__UsageSample *usage_sample_from_sql_row(sqlite3_stmt *s)
{
	struct usage u = usage_counters_from_sql_row(s);

	return usage_sample_new(sql_column_int(s, 1), sql_column_int(s, 0), &u);
}

int usage_db_open(const char *path, struct usage_db **ret, struct err *err)
{
	struct usage_db *db = mem_alloc(sizeof(*db));
	int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
	int rc = check_sqlite_result(sqlite3_open_v2(path, &db->sql, flags, NULL), err);

	/* SQLite creates it readable for all. Its write-ahead log gets the same mode. */
	(void)chmod(path, 0600);
	if (rc == 0)
		rc = check_sqlite_result(sqlite3_exec(db->sql, schema, NULL, NULL, NULL), err);
	for (size_t i = 0; rc == 0 && i < SQL_COUNT; i++)
		rc = check_sqlite_result(sqlite3_prepare_v2(db->sql, statement_text[i], -1, &db->statements[i], NULL),
					 err);
	if (rc < 0) {
		usage_db_close(db);
		return rc;
	}
	*ret = db;
	return 0;
}

void usage_db_close(struct usage_db *db)
{
	if (!db)
		return;
	for (size_t i = 0; i < SQL_COUNT; i++)
		sqlite3_finalize(db->statements[i]);
	sqlite3_close(db->sql);
	free(db);
}

/* ---- writing */

static uint64_t earlier_usage_interval_start(uint32_t step_s, uint64_t time_s, uint64_t back_s)
{
	return time_s > back_s ? (time_s - back_s) / step_s * step_s : 0;
}

/* Steps stay as long as the tier has space for them, so that a clock that jumps ahead does not empty the history. */
static int expire_usage_samples(struct usage_db *db, const struct usage_tier *tier, uint64_t now_s, struct err *err)
{
	sqlite3_stmt *s =
		BIND(db, SQL_EXPIRED, tier->step_s, earlier_usage_interval_start(tier->step_s, now_s, tier->kept_s),
		     tier->kept_s / tier->step_s);
	bool found = sqlite3_step(s) == SQLITE_ROW;
	uint64_t time_s = found ? sql_column_int(s, 0) : 0;
	int rc = finish_sql_statement(s, err);

	if (rc == 0 && found)
		rc = exec_usage_db_write(db, BIND(db, SQL_DELETE_ROWS, tier->step_s, time_s), err);
	if (rc == 0 && found)
		rc = exec_usage_db_write(db, BIND(db, SQL_DELETE_STEPS, tier->step_s, time_s), err);
	return rc;
}

int usage_db_expire_and_commit(struct usage_db *db, uint64_t now_s, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < USAGE_TIERS; i++)
		rc = expire_usage_samples(db, &usage_tiers[i], now_s, err);
	if (rc < 0 || sqlite3_get_autocommit(db->sql))
		return rc;
	return check_sqlite_result(sqlite3_exec(db->sql, "COMMIT", NULL, NULL, NULL), err);
}

static int write_usage_samples_to_tier(struct usage_db *db, enum statement how, uint32_t step_s,
				       Gantry__UsageSample *const *samples, size_t n, struct err *err)
{
	uint64_t changed_s = UINT64_MAX;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		uint64_t time_s = earlier_usage_interval_start(step_s, samples[i]->time_s, 0);
		uint64_t row[3 + USAGE_SUMS] = {step_s, time_s, samples[i]->object};
		struct usage u = usage_counters_from_sample(samples[i]);

		memcpy(row + 3, u.sum, sizeof(u.sum));
		rc = exec_usage_db_write(db, bind_sql_statement(db, how, row, ARRAY_SIZE(row)), err);
		if (rc == 0 && time_s != changed_s)
			rc = exec_usage_db_write(db, BIND(db, SQL_CHANGED, step_s, time_s), err);
		changed_s = time_s;
	}
	return rc;
}

int usage_db_add(struct usage_db *db, Gantry__UsageSample *const *samples, size_t n, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < USAGE_TIERS; i++)
		rc = write_usage_samples_to_tier(db, SQL_ADD, usage_tiers[i].step_s, samples, n, err);
	return rc;
}

int usage_db_merge(struct usage_db *db, uint32_t step_s, Gantry__UsageSample *const *samples, size_t n, struct err *err)
{
	return write_usage_samples_to_tier(db, SQL_MERGE, step_s, samples, n, err);
}

/* ---- questions of users */

/* The range ends with the step that has the newest measurements of all hosts. */
static void set_usage_time_range(Gantry__CtlUsage *reply, uint64_t last_s, uint64_t now_s)
{
	reply->step_s = usage_history_tier_for_age(last_s)->step_s;
	reply->last_s = earlier_usage_interval_start(reply->step_s, now_s, USAGE_STEP_S + SAMPLE_DELAY_S);
	reply->first_s = earlier_usage_interval_start(reply->step_s, now_s, last_s);
	if (reply->first_s > reply->last_s)
		reply->first_s = reply->last_s;
}

int usage_db_history(struct usage_db *db, uint64_t object, uint64_t last_s, uint64_t now_s, Gantry__CtlUsage *reply,
		     struct err *err)
{
	sqlite3_stmt *s;

	set_usage_time_range(reply, last_s, now_s);
	s = BIND(db, SQL_HISTORY, reply->step_s, reply->first_s, reply->last_s, object);
	while (sqlite3_step(s) == SQLITE_ROW)
		PB_APPEND(reply, samples, usage_sample_from_sql_row(s));
	return finish_sql_statement(s, err);
}

static int compare_samples_by_series_id(const void *x, const void *y)
{
	const Gantry__UsageSample *const *a = x, *const *b = y;

	return ((*a)->object > (*b)->object) - ((*a)->object < (*b)->object);
}

/* The rows of a step are sorted like the samples. */
static int add_usage_interval_to_totals(struct usage_db *db, uint32_t step_s, uint64_t time_s,
					const Gantry__CtlUsage *reply, struct usage *totals, struct err *err)
{
	sqlite3_stmt *s = BIND(db, SQL_STEP, step_s, time_s);

	for (size_t i = 0; i < reply->n_samples && sqlite3_step(s) == SQLITE_ROW;) {
		uint64_t object = sql_column_int(s, 1);

		while (i < reply->n_samples && reply->samples[i]->object < object)
			i++;
		if (i < reply->n_samples && reply->samples[i]->object == object) {
			struct usage u = usage_counters_from_sql_row(s);

			usage_accumulate_counters(&totals[i], &u);
		}
	}
	return finish_sql_statement(s, err);
}

int usage_db_totals(struct usage_db *db, uint64_t last_s, uint64_t now_s, Gantry__CtlUsage *reply, struct err *err)
{
	_cleanup_free_ struct usage *totals = mem_alloc((reply->n_samples + 1) * sizeof(*totals));
	int rc = 0;

	set_usage_time_range(reply, last_s, now_s);
	if (reply->n_samples > 0)
		qsort(reply->samples, reply->n_samples, sizeof(*reply->samples), compare_samples_by_series_id);
	/* Reads the longest step that starts at each time. */
	for (uint64_t time_s = reply->first_s; rc == 0 && time_s <= now_s;) {
		size_t tier = USAGE_TIERS - 1;

		while (time_s % usage_tiers[tier].step_s != 0)
			tier--;
		rc = add_usage_interval_to_totals(db, usage_tiers[tier].step_s, time_s, reply, totals, err);
		time_s += usage_tiers[tier].step_s;
	}
	for (size_t i = 0; i < reply->n_samples; i++)
		usage_sample_set_counters(reply->samples[i], &totals[i]);
	return rc;
}

/* ---- comparing two hosts */

int usage_db_list_interval_digests(struct usage_db *db, Gantry__CtlUsagePull *pull, struct err *err)
{
	int rc = exec_usage_db_write(db, BIND(db, SQL_DIGEST, pull->step_s), err);
	struct buf times = {0}, digests = {0};
	sqlite3_stmt *s;

	if (rc < 0)
		return rc;
	s = BIND(db, SQL_STEPS, pull->step_s, pull->first_s, pull->last_s);
	while (sqlite3_step(s) == SQLITE_ROW) {
		buf_append(&times, &(uint64_t){sql_column_int(s, 0)}, sizeof(uint64_t));
		buf_append(&digests, &(uint64_t){sql_column_int(s, 1)}, sizeof(uint64_t));
	}
	pull->times_s = (uint64_t *)times.data;
	pull->digests = (uint64_t *)digests.data;
	pull->n_times_s = pull->n_digests = times.len / sizeof(uint64_t);
	return finish_sql_statement(s, err);
}

static int copy_usage_interval_samples(struct usage_db *db, uint32_t step_s, uint64_t time_s,
				       Gantry__CtlUsagePulled *reply, struct err *err)
{
	sqlite3_stmt *s = BIND(db, SQL_STEP, step_s, time_s);

	for (size_t n = 0; n < LIMIT_USAGE_STEP && sqlite3_step(s) == SQLITE_ROW; n++)
		PB_APPEND(reply, samples, usage_sample_from_sql_row(s));
	return finish_sql_statement(s, err);
}

int usage_db_get_differing_samples(struct usage_db *db, const Gantry__CtlUsagePull *pull, Gantry__CtlUsagePulled *reply,
				   struct err *err)
{
	size_t n = pull->n_times_s < pull->n_digests ? pull->n_times_s : pull->n_digests, k = 0;
	Gantry__CtlUsagePull own = {.step_s = pull->step_s, .first_s = pull->first_s, .last_s = pull->last_s};
	int rc = usage_db_list_interval_digests(db, &own, err);

	for (size_t i = 0; rc == 0 && i < own.n_times_s; i++) {
		while (k < n && pull->times_s[k] > own.times_s[i])
			k++;
		if (k < n && pull->times_s[k] == own.times_s[i] && pull->digests[k] == own.digests[i])
			continue;
		if (reply->n_samples >= LIMIT_USAGE_MESSAGE) {
			reply->last_s = own.times_s[i];
			break;
		}
		rc = copy_usage_interval_samples(db, pull->step_s, own.times_s[i], reply, err);
	}
	free(own.times_s);
	free(own.digests);
	return rc;
}
