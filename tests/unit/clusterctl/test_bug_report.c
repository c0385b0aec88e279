/* The parts of gantry-report that need no cluster: redaction, size limits, and what a hostile host can send. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "clusterctl/report/collector.h"
#include "clusterctl/report/report_archive.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define PEM(edge) "-----" edge " EC PRIVATE KEY-----"

static const struct redactor no_secrets;

static void test_secrets_are_redacted_and_other_text_stays(void **state)
{
	static const char *const rows[][2] = {
		{"right horse", REDACTED},
		{"a right horse battery, a right horse.", "a " REDACTED ", a " REDACTED "."},
		{"right hors, admin", "right hors, admin"},
		{"password=right horse ip=1", "password=" REDACTED " ip=1"},
		{"vncPasswd=abc Token='a b' secret=\"c d\" e",
		 "vncPasswd=" REDACTED " Token=" REDACTED " secret=" REDACTED " e"},
		{"\"x\": \"key=\\\"a b\\\" key=c\",\n\"y\": \"key=\",\n",
		 "\"x\": \"key=" REDACTED " key=" REDACTED "\",\n\"y\": \"key=\",\n"},
		{"Authorization: Bearer abc\nnext", "Authorization: Bearer " REDACTED "\nnext"},
		{"https://u:p@ss@host/a@b?sig=1 why?not", "https://" REDACTED "@host/a@b?" REDACTED " why?not"},
		{"nfs://host/pool?version=4", "nfs://host/pool?version=4"},
		{"a\n" PEM("BEGIN") "\nabc\n" PEM("END") "\nb", "a\n" REDACTED "\nb"},
		{PEM("BEGIN") "\nthe rest of the log", PEM("BEGIN") "\nthe rest of the log"},
		{"\033[2J\r\xc2\x9b\xff\t\xc3\xa4", "?[2J????\t\xc3\xa4"},
		{"", ""},
	};
	char *secrets[] = {"right horse", "horse battery", "admin"};
	struct redactor r;

	redactor_init(&r, secrets, ARRAY_SIZE(secrets));
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		for (size_t pass = 0; pass < 2; pass++) {
			struct buf out = {0};

			redact_text(&r, rows[i][pass], strlen(rows[i][pass]), &out);
			assert_string_equal(buf_str(&out), rows[i][1]);
			buf_free(&out);
		}
	redactor_free(&r);
}

static void assert_file(const Gantry__BugReportFiles *files, const char *name, const char *text, bool has_problem)
{
	for (size_t i = 0; i < files->n_files; i++) {
		const Gantry__BugReportFile *f = files->files[i];
		_cleanup_free_ char *data = str_printf("%.*s", (int)f->data.len, (const char *)f->data.data ?: "");

		if (strcmp(f->name, name) != 0)
			continue;
		assert_string_equal(data, text);
		assert_int_equal(*f->problem != '\0', has_problem);
		return;
	}
	fail_msg("no file %s", name);
}

static void test_large_log_keeps_its_newest_lines_and_displaces_no_small_one(void **state)
{
	struct collector c;

	collector_begin(&c, &no_secrets, 20);
	collector_add_command(&c, "journal", "seq 1000 -1 1", true);
	collector_add_text(&c, "a/small one", "small\n", NULL);
	Gantry__BugReportFiles *files = collector_finish(&c);

	assert_file(files, "a_small_one", "small\n", false);
	assert_file(files, "journal", "998\n999\n1000\n", true);
	gantry__bug_report_files__free_unpacked(files, NULL);
}

static void test_sources_that_fail_are_named(void **state)
{
	struct collector c;

	collector_begin(&c, &no_secrets, 1000);
	collector_add_command(&c, "absent", "no-such-program", false);
	collector_add_command(&c, "failed", "false", false);
	collector_add_command(&c, "trace", "printf new\\n\\040frame\\nold\\n", true);
	collector_add_file(&c, "/dev/zero", 10);
	Gantry__BugReportFiles *files = collector_finish(&c);

	assert_file(files, "absent", "", true);
	assert_file(files, "failed", "", true);
	assert_file(files, "zero", "", true);
	assert_file(files, "trace", "old\nnew\n frame\n", false);
	gantry__bug_report_files__free_unpacked(files, NULL);
}

static void test_rotated_log_includes_its_predecessor(void **state)
{
	char directory[] = "/tmp/gantry-test-XXXXXX";
	_cleanup_free_ char *log = str_printf("%s/qemu.log", mkdtemp(directory)), *older = str_printf("%s.1", log);
	struct collector c;

	assert_int_equal(atomic_file_write(older, "first\nsecond\n", 13, 0600, NULL), 0);
	assert_int_equal(atomic_file_write(log, "third\n", 6, 0600, NULL), 0);
	collector_begin(&c, &no_secrets, 1000);
	collector_add_file(&c, log, 16);
	Gantry__BugReportFiles *files = collector_finish(&c);

	assert_int_equal(unlink(log) | unlink(older) | rmdir(directory), 0);
	assert_file(files, "qemu.log", "second\nthird\n", true);
	gantry__bug_report_files__free_unpacked(files, NULL);
}

static void add_host_file(Gantry__BugReportFiles *files, const char *name, size_t bytes, const char *problem)
{
	Gantry__BugReportFile *f = PB_NEW(Gantry__BugReportFile, gantry__bug_report_file__init);

	pb_set_string(&f->name, name);
	pb_set_string(&f->problem, problem);
	f->data = (ProtobufCBinaryData){.data = mem_alloc(bytes), .len = bytes};
	PB_APPEND(files, files, f);
}

static void test_host_cannot_escape_its_directory_forge_lines_or_overfill_archive(void **state)
{
	Gantry__BugReportFiles *files = PB_NEW(Gantry__BugReportFiles, gantry__bug_report_files__init);
	struct report_archive a;
	struct buf missing = {0};

	add_host_file(files, "x/../../" REPORT_MISSING, 1, "");
	add_host_file(files, "..", 1, "");
	add_host_file(files, "log", 1, "\033c\nhosts/hostA: forged");
	add_host_file(files, "huge", 1 << 20, "");
	while (files->n_files <= LIMIT_BUG_REPORT_HOST_FILES)
		add_host_file(files, REPORT_MISSING, 1, "");
	report_archive_begin(&a, &no_secrets, 1 << 20);
	report_archive_add_files(&a, "hosts/w", files);
	assert_int_equal(report_archive_finish(&a, NULL), 0);
	assert_int_equal(report_archive_read_missing(&a.file, &missing, NULL), 0);
	assert_string_equal(buf_str(&missing),
			    "hosts/w/?: its name is invalid\nhosts/w/?: its name is invalid\nhosts/w/log: ?c\n"
			    "hosts/w/huge: the archive is full: choose fewer hosts, or a shorter time\n"
			    "hosts/w: further files are missing or incomplete\n");
	a.file.len /= 2;
	assert_int_equal(report_archive_read_missing(&a.file, &missing, NULL), -EBADMSG);
	gantry__bug_report_files__free_unpacked(files, NULL);
	buf_free(&a.file);
	buf_free(&missing);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_secrets_are_redacted_and_other_text_stays),
		cmocka_unit_test(test_large_log_keeps_its_newest_lines_and_displaces_no_small_one),
		cmocka_unit_test(test_sources_that_fail_are_named),
		cmocka_unit_test(test_rotated_log_includes_its_predecessor),
		cmocka_unit_test(test_host_cannot_escape_its_directory_forge_lines_or_overfill_archive),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
