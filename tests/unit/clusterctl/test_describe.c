/* Objects as the `show` commands write them for people. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <time.h>

#include "clusterctl/describe.h"
#include "lib/base/cleanup.h"

#define NOW_MS 1772359620000 /* 2026-03-01 10:07 UTC */

static void expect(json_t *object, const char *text)
{
	struct buf out = {0};

	describe_object(&out, object, NOW_MS);
	assert_string_equal(buf_str(&out), text);
	buf_free(&out);
	json_decref(object);
}

static void test_numbers_get_units_and_dates(void **state)
{
	expect(json_pack("{s:i, s:i, s:I, s:I, s:i, s:i}", "size_bytes", 3 << 29, "rate_bytes_per_s", 1536,
			 "created_ms", NOW_MS - 300000ll, "expires_ms", NOW_MS + 259200000ll, "took_ms", 850, "rpo_s",
			 1800),
	       "Size:     1.5 GiB\n"
	       "Rate:     1.5 KiB/s\n"
	       "Created:  2026-03-01 10:02 (5 min ago)\n"
	       "Expires:  2026-03-04 10:07 (in 3 days)\n"
	       "Took:     850 ms\n"
	       "RPO:      30m\n");
}

static void test_empty_fields_are_left_out_but_bad_news_is_not(void **state)
{
	expect(json_pack("{s:s, s:n, s:[], s:{s:i}, s:b, s:i, s:b}", "reason", "", "run", "labels", "figures", "rounds",
			 0, "probing", 0, "node_id", 3, "shared", 0),
	       "Shared:  no\n");
}

static void test_list_of_objects_becomes_a_table(void **state)
{
	expect(json_pack("{s:[{s:s, s:b, s:s}, {s:s, s:b, s:s}], s:[s, s]}", "hosts", "host", "hostA", "ok", 1,
			 "reason", "", "host", "b", "ok", 0, "reason", "", "used_by", "web1", "web2"),
	       "Used by:  web1, web2\n"
	       "Hosts:\n"
	       "  Host   OK\n"
	       "  hostA  yes\n"
	       "  b      no\n");
}

static void test_text_cannot_control_terminal_or_forge_a_field(void **state)
{
	json_t *page = json_pack("{s:s, s:s}", "\a", "\x1b[2J\r\xc2\x9b \xe2\x80\xae ä", "notes", "a\nState: ok");

	describe_add_line(page, "Data", "%s", "x\ny \xff \xc0\x9b \xe2\x80");
	expect(page, "\\x07:   \\x1b[2J\\x0d\\xc2\\x9b \\xe2\\x80\\xae ä\n"
		     "Notes:  a\n"
		     "        State: ok\n"
		     "Data:   x\\x0ay \\xff \\xc0\\x9b \\xe2\\x80\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_numbers_get_units_and_dates),
		cmocka_unit_test(test_empty_fields_are_left_out_but_bad_news_is_not),
		cmocka_unit_test(test_list_of_objects_becomes_a_table),
		cmocka_unit_test(test_text_cannot_control_terminal_or_forge_a_field),
	};

	setenv("TZ", "UTC", 1);
	tzset();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
