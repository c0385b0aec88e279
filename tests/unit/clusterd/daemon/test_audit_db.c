/* The file of the audit log: copies between hosts, what verifying finds, expiry and pages. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <cmocka.h>

#include "clusterd/daemon/audit/audit_db_internal.h"
#include "clusterd/daemon/audit/audit_entry.h"
#include "lib/pb/pb.h"
#include "tests/unit/temp_dir.h"

#define NOW (1000 * DAY_MS)
enum { A, B, C, HOSTS };

static const char *const names[HOSTS] = {"hostA", "hostB", "hostC"};
static struct audit_db *dbs[HOSTS];
static char directory[64];
static struct buf output;

static int set_up(void **state)
{
	temp_dir_make(directory, sizeof(directory));
	for (int i = 0; i < HOSTS; i++) {
		_cleanup_free_ char *path = str_printf("%s/%s", directory, names[i]);

		assert_int_equal(audit_db_open(path, names[i], NULL, NULL, &dbs[i], NULL), 0);
		sqlite3_exec(dbs[i]->sql, "PRAGMA synchronous=OFF", NULL, NULL, NULL);
	}
	return 0;
}

static int tear_down(void **state)
{
	for (int i = 0; i < HOSTS; i++)
		audit_db_close(dbs[i]);
	temp_dir_remove(directory);
	buf_free(&output);
	return 0;
}

/* Host `at` adds what host `received` has received. */
static void add_from(int at, int received, const char *user, const char *action, uint64_t time_ms, uint64_t log_index)
{
	Gantry__Actor by = GANTRY__ACTOR__INIT;
	Gantry__AuditEntry *e;

	by.user = (char *)user;
	by.host = (char *)names[received];
	e = audit_entry_new(&by, action, time_ms);
	e->log_index = log_index;
	assert_int_equal(audit_db_add(dbs[at], &e, 1, NULL), 0);
	gantry__audit_entry__free_unpacked(e, NULL);
}

/* Adds an entry for each letter, a millisecond apart. */
static void add(int at, const char *letters, uint64_t time_ms)
{
	for (; *letters; letters++)
		add_from(at, at, "anna", (char[]){*letters, 0}, time_ms++, 0);
}

static const char *joined(char *const *texts, size_t n)
{
	output.len = 0;
	for (size_t i = 0; i < n; i++)
		buf_printf(&output, "%s\n", texts[i]);
	return buf_str(&output);
}

/* Returns the faults. */
static const char *fetch(int to, int from)
{
	for (bool more = true; more;) {
		Gantry__AuditFetch *requested = PB_NEW(Gantry__AuditFetch, gantry__audit_fetch__init);
		Gantry__AuditFetched *given = PB_NEW(Gantry__AuditFetched, gantry__audit_fetched__init);
		uint64_t waiting;

		assert_int_equal(audit_db_chain_heads(dbs[to], requested, &waiting, NULL), 0);
		assert_int_equal(audit_db_export_missing_entries(dbs[from], requested, given, NULL), 0);
		assert_true(protobuf_c_message_get_packed_size(&given->base) < LIMIT_FRAME_BYTES / 2);
		assert_int_equal(audit_db_import(dbs[to], names[from], given, NOW, NULL), 0);
		more = given->more;
		joined(given->faults, given->n_faults);
		gantry__audit_fetch__free_unpacked(requested, NULL);
		gantry__audit_fetched__free_unpacked(given, NULL);
	}
	return buf_str(&output);
}

static const char *faults_with(int at, const char *hash)
{
	Gantry__AuditVerified *found = PB_NEW(Gantry__AuditVerified, gantry__audit_verified__init);
	Gantry__AuditVerify requested = GANTRY__AUDIT_VERIFY__INIT;

	requested.hash = (char *)hash;
	assert_int_equal(audit_db_verify(dbs[at], &requested, NOW, found, NULL), 0);
	joined(found->faults, found->n_faults);
	gantry__audit_verified__free_unpacked(found, NULL);
	return buf_str(&output);
}
#define FAULTS(at) faults_with(at, "")

/* Returns the actions of all pages, with '|' between the pages. */
static const char *pages(int at, Gantry__AuditQuery query)
{
	_cleanup_free_ char *next = str_dup("");

	output.len = 0;
	do {
		Gantry__AuditPage *page = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);

		query.after = next;
		assert_int_equal(audit_db_query(dbs[at], &query, page, NULL), 0);
		for (size_t i = 0; i < page->n_entries; i++)
			buf_printf(&output, "%s", page->entries[i]->action);
		buf_printf(&output, "%s", *page->next ? "|" : "");
		str_set(&next, page->next);
		gantry__audit_page__free_unpacked(page, NULL);
	} while (*next);
	return buf_str(&output);
}
#define UP GANTRY__AUDIT_ORDER__AUDIT_ORDER_ASC
#define PAGES(at, settings)                                                                                            \
	({                                                                                                             \
		Gantry__AuditQuery q = GANTRY__AUDIT_QUERY__INIT;                                                      \
		settings;                                                                                              \
		pages(at, q);                                                                                          \
	})
#define ALL(at) PAGES(at, q.order = UP)

static void tamper(int at, const char *sql)
{
	assert_int_equal(sqlite3_exec(dbs[at]->sql, sql, NULL, NULL, NULL), SQLITE_OK);
}
#define RENAME(number) "UPDATE entries SET entry = CAST(replace(entry, 'anna', 'otto') AS BLOB) WHERE number = " #number

#define HAS(text, part)                                                                                                \
	do {                                                                                                           \
		const char *text_ = (text);                                                                            \
		if (!strstr(text_, part))                                                                              \
			fail_msg("'%s' lacks '%s'", text_, part);                                                      \
	} while (0)

static void test_audit_log_is_readable_only_by_root(void **state)
{
	struct stat st;

	assert_int_equal(stat(dbs[A]->path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
}

static void test_audit_entries_of_lost_host_are_fetched_from_peer(void **state)
{
	add(A, "ab", NOW);
	add(B, "c", NOW + 5);
	assert_string_equal(fetch(B, A), "");
	assert_string_equal(fetch(C, B), "");
	assert_string_equal(ALL(C), "abc");
	assert_string_equal(FAULTS(C), "");
}

static void test_long_audit_log_is_replicated_in_pages(void **state)
{
	char action[2000] = "";

	memset(action, 'x', sizeof(action) - 1);
	for (int i = 0; i < 1200; i++)
		add_from(A, A, "anna", action, NOW, 0);
	add(A, "z", NOW + 1);
	assert_string_equal(fetch(B, A), "");
	assert_string_equal(FAULTS(B), "");
	assert_string_equal(PAGES(B, q.action = "z"), "z");
	HAS(PAGES(B, q.limit = LIMIT_AUDIT_LOG_PAGE), "x|x");
}

static void test_any_audit_log_tampering_is_detected(void **state)
{
	static const char *const changes[][2] = {
		{RENAME(2), "entry 2 of hostA"},
		{RENAME(4), "entry 4 of hostA"},
		{"UPDATE entries SET entry = x'ff' WHERE number = 3", "entry 3 of hostA"},
		{"UPDATE entries SET time_ms = 1 WHERE number = 3", "was changed"},
		{"DELETE FROM entries WHERE number = 2", "was removed"},
		{"DELETE FROM entries WHERE number < 3", "entries 1 to 2"},
		{"DELETE FROM entries WHERE number > 2", "entries 3 to 4"},
		{"DELETE FROM entries", "entries 1 to 4"},
		{"DELETE FROM heads", "belong to no chain"},
	};

	add(A, "abcd", NOW);
	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		assert_string_equal(FAULTS(A), "");
		tamper(A, "BEGIN");
		tamper(A, changes[i][0]);
		HAS(FAULTS(A), changes[i][1]);
		tamper(A, "ROLLBACK");
	}
}

static void test_tampered_audit_entry_is_not_replicated(void **state)
{
	add(A, "abcd", NOW);
	assert_string_equal(fetch(C, A), "");
	tamper(A, RENAME(3));
	HAS(fetch(B, A), "hostB and hostA do not have the same entries of hostA");
	assert_string_equal(ALL(B), "ab");
	assert_string_equal(fetch(B, C), "");
	assert_string_equal(PAGES(B, q.user = "anna"), "dcba");
}

/* Root puts an older copy of the file back: all hashes in it are right. */
static void cut_off_after_two(void)
{
	add(A, "ab", NOW - 10);
	tamper(A, "CREATE TEMP TABLE old AS SELECT * FROM heads");
	add(A, "cd", NOW - 8);
	assert_string_equal(fetch(B, A), "");
	tamper(A, "DELETE FROM entries WHERE number > 2; REPLACE INTO heads SELECT * FROM old");
	assert_string_equal(FAULTS(A), "");
}

static void test_truncated_audit_log_is_detected_and_refilled(void **state)
{
	cut_off_after_two();
	assert_string_equal(fetch(A, B), "");
	HAS(FAULTS(A), "the file of hostA was cut off after entry 2; hostB has 4");
	add(A, "e", NOW + 1);
	assert_string_equal(fetch(B, A), "");
	assert_string_equal(ALL(B), "abcdaudit_damagee");
	assert_string_equal(ALL(A), "abcdaudit_damagee");
}

static void test_worker_serves_and_verifies_only_its_own_audit_chains(void **state)
{
	Gantry__AuditFetch *requested = PB_NEW(Gantry__AuditFetch, gantry__audit_fetch__init);
	Gantry__AuditFetched *given = PB_NEW(Gantry__AuditFetched, gantry__audit_fetched__init);
	uint64_t waiting;

	cut_off_after_two();
	add(C, "x", NOW - 1);
	fetch(A, C); /* while it was a member */
	assert_int_equal(audit_db_chain_heads(dbs[B], requested, &waiting, NULL), 0);
	requested->own_only = true;
	assert_int_equal(audit_db_restart_chain_if_diverged(dbs[A], names[B], requested, NOW, NULL), 0);
	assert_int_equal(audit_db_export_missing_entries(dbs[A], requested, given, NULL), 0);
	assert_int_equal(audit_db_import_from_worker(dbs[B], names[A], given, NOW, NULL), 0);
	assert_string_equal(ALL(B), "abcdaudit_damage");
	gantry__audit_fetch__free_unpacked(requested, NULL);
	gantry__audit_fetched__free_unpacked(given, NULL);
}

static void test_worker_cannot_add_to_the_audit_chain_of_another_host(void **state)
{
	Gantry__AuditFetched *given = PB_NEW(Gantry__AuditFetched, gantry__audit_fetched__init);
	Gantry__AuditFetch all = GANTRY__AUDIT_FETCH__INIT;

	add(C, "x", NOW - 1);
	assert_int_equal(audit_db_export_missing_entries(dbs[C], &all, given, NULL), 0);
	PB_REMOVE(given, heads, 0);
	assert_int_equal(audit_db_import_from_worker(dbs[B], names[A], given, NOW, NULL), -EACCES);
	assert_string_equal(ALL(B), "");
	gantry__audit_fetched__free_unpacked(given, NULL);
}

static void test_rewritten_audit_chain_is_detected(void **state)
{
	cut_off_after_two();
	add(A, "xyz", NOW - 8);
	HAS(fetch(B, A), "do not have the same entries of hostA");
	HAS(fetch(A, B), "do not have the same entries of hostA");
	add(A, "e", NOW + 1);
	fetch(B, A);
	assert_string_equal(ALL(B), "abcdaudit_damagee");
}

static void test_externally_saved_hash_detects_wiped_audit_log(void **state)
{
	Gantry__AuditFetch *now = PB_NEW(Gantry__AuditFetch, gantry__audit_fetch__init);
	uint64_t waiting;

	add(A, "ab", NOW);
	assert_int_equal(audit_db_chain_heads(dbs[A], now, &waiting, NULL), 0);
	add(A, "c", NOW + 2);
	assert_string_equal(faults_with(A, now->heads[0]->hash), "");
	tamper(A, "DELETE FROM entries; DELETE FROM heads");
	HAS(faults_with(A, now->heads[0]->hash), "no entry has this hash");
	gantry__audit_fetch__free_unpacked(now, NULL);
}

static void test_audit_entries_expire_after_a_year(void **state)
{
	add(A, "a", NOW - 400 * DAY_MS);
	assert_string_equal(fetch(B, A), "");
	add(A, "bcd", NOW - 370 * DAY_MS);
	add(A, "ef", NOW - 365 * DAY_MS);
	assert_int_equal(audit_db_expire(dbs[A], NOW, NULL), 0);
	assert_string_equal(ALL(A), "def");
	for (int host = B; host <= C; host++) {
		assert_string_equal(fetch(host, A), "");
		assert_string_equal(ALL(host), "def");
		assert_string_equal(FAULTS(host), "");
	}
	tamper(A, "DELETE FROM entries WHERE number = 4");
	HAS(FAULTS(A), "entries 1 to 4");
}

static void test_command_is_audited_once_even_if_its_host_died(void **state)
{
	add_from(A, A, "anna", "a", NOW, 7);
	add_from(A, A, "anna", "a", NOW, 7); /* applied again after a restart */
	for (int host = B; host <= C; host++) {
		add_from(host, A, "anna", "a", NOW, 7);
		add_from(host, A, "anna", "b", NOW, 8);
		assert_string_equal(fetch(host, A), "");
		assert_int_equal(audit_db_append_pending_commands(dbs[host], 7, (char *[]){"hostA"}, 1, NULL), 0);
		assert_string_equal(ALL(host), "a");
	}
	assert_int_equal(audit_db_append_pending_commands(dbs[B], 0, NULL, 0, NULL), 0);
	assert_int_equal(audit_db_append_pending_commands(dbs[C], 8, (char *[]){"hostA"}, 1, NULL), 0);
	add(C, "c", NOW + 1);
	assert_string_equal(fetch(B, C), "");
	assert_int_equal(audit_db__exec_statement(
				 dbs[B], audit_db__prepare_statement(dbs[B], "SELECT count(*) FROM entries", NULL, 0)),
			 4);
	assert_string_equal(PAGES(B, q.limit = 1), "c|b|a");
	assert_string_equal(PAGES(B, q.limit = 1; q.order = UP), "a|b|c");
}

static void test_forged_duplicate_does_not_hide_audit_entry(void **state)
{
	add_from(A, A, "anna", "a", NOW, 7);
	add_from(B, B, "otto", "a", NOW, 7);
	assert_string_equal(fetch(A, B), "");
	assert_string_equal(ALL(A), "aa");
}

static void test_audit_query_filters_and_paginates(void **state)
{
	Gantry__AuditQuery query = GANTRY__AUDIT_QUERY__INIT;
	Gantry__AuditPage page = GANTRY__AUDIT_PAGE__INIT;

	add(A, "abcd", NOW);
	add_from(A, A, "otto", "e", NOW + 3, 0);
	assert_string_equal(PAGES(A, q.limit = 2), "ed|cb|a");
	assert_string_equal(PAGES(A, q.limit = 2; q.order = UP; q.since_ms = NOW + 1), "bc|de");
	assert_string_equal(PAGES(A, q.limit = 1; q.since_ms = NOW + 1; q.until_ms = NOW + 3), "c|b");
	assert_string_equal(PAGES(A, q.user = "otto"), "e");
	assert_string_equal(PAGES(A, q.outcome = GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_REFUSED), "");
	for (char **bad = (char *[]){"x", "1-2-3", "1-2-3-4-", "1-2-3-9223372036854775808", NULL}; *bad; bad++) {
		query.after = *bad;
		assert_int_equal(audit_db_query(dbs[A], &query, &page, NULL), -EINVAL);
	}
}

/* If the disk fails or becomes read-only, a write to a mapped file is no error, but SIGBUS. */
static void test_audit_log_maps_no_file(void **state)
{
	FILE *maps = fopen("/proc/self/maps", "re");
	char line[512];

	assert_non_null(maps);
	add(A, "a", NOW);
	while (fgets(line, sizeof(line), maps))
		if (strstr(line, directory))
			fail_msg("mapped: %s", line);
	fclose(maps);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_audit_log_is_readable_only_by_root),
		TEST(test_audit_log_maps_no_file),
		TEST(test_audit_entries_of_lost_host_are_fetched_from_peer),
		TEST(test_long_audit_log_is_replicated_in_pages),
		TEST(test_any_audit_log_tampering_is_detected),
		TEST(test_tampered_audit_entry_is_not_replicated),
		TEST(test_truncated_audit_log_is_detected_and_refilled),
		TEST(test_worker_serves_and_verifies_only_its_own_audit_chains),
		TEST(test_worker_cannot_add_to_the_audit_chain_of_another_host),
		TEST(test_rewritten_audit_chain_is_detected),
		TEST(test_externally_saved_hash_detects_wiped_audit_log),
		TEST(test_audit_entries_expire_after_a_year),
		TEST(test_command_is_audited_once_even_if_its_host_died),
		TEST(test_forged_duplicate_does_not_hide_audit_entry),
		TEST(test_audit_query_filters_and_paginates),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
