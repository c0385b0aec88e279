/* What a message quotes of QEMU's log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "hypervisor/qemu/qemu_log.h"
#include "lib/base/buf.h"

static const char *quote(struct buf *log, bool warnings)
{
	static char text[QEMU_QUOTE_BYTES];

	qemu_log_quote((char *)buf_str(log), warnings, text);
	buf_free(log);
	return text;
}

static void test_helper_error_is_quoted_without_the_command_line(void **state)
{
	struct buf log = {0};

	buf_printf(&log, "virtiofsd: no luck\nstarting qemu -S\n\n");
	buf_printf(&log, "qemu: -chardev socket: info: QEMU waiting for connection on: disconnected:unix:/run/q\n");
	buf_printf(&log, "qemu: the\tsocket is closed\n");
	assert_string_equal(quote(&log, true), "virtiofsd: no luck; qemu: the socket is closed");
}

static void test_warnings_do_not_displace_the_error(void **state)
{
	struct buf log = {0};

	for (int i = 0; i < 40; i++)
		buf_printf(&log, "qemu: warning: the host lacks the feature with the number %d\n", i);
	buf_printf(&log, "qemu: it cannot start\n");
	assert_non_null(strstr(quote(&log, true), "number 39; qemu: it cannot start"));
	buf_printf(&log, "qemu: warning: harmless\n");
	assert_string_equal(quote(&log, false), "");
}

static void test_long_line_keeps_its_reason_and_whole_characters(void **state)
{
	for (int shift = 0; shift < 2; shift++) {
		struct buf log = {0};
		const char *text;

		buf_printf(&log, "qemu: -blockdev %.*s", shift, " ");
		for (int i = 0; i < 500; i++)
			buf_printf(&log, "ä");
		buf_printf(&log, "%.*s: it is locked\nIs another process using it?\n", shift, " ");
		text = quote(&log, true);
		assert_true(strstr(text, "qemu: -blockdev") == text && strlen(text) < QEMU_QUOTE_BYTES);
		assert_non_null(strstr(text, "ä...ä"));
		assert_non_null(strstr(text, ": it is locked; Is another process using it?"));
	}
}

static void test_kvm_report_is_quoted_from_its_beginning(void **state)
{
	struct buf log = {0};

	buf_printf(&log, "qemu: an old complaint\nKVM internal error. Suberror: 1\nextra data[0]: 0x0\n"
			 "emulation failure\nRAX=0 RBX=0\nR8 =0\nES =0000\nCode=00 00\n");
	assert_string_equal(quote(&log, false), "KVM internal error. Suberror: 1; emulation failure");
	buf_printf(&log, "KVM: entry failed, hardware error 0x7\n\nsome\nlines\nof\ngeneral\nadvice\nEAX=0\n");
	assert_string_equal(quote(&log, false), "KVM: entry failed, hardware error 0x7");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_helper_error_is_quoted_without_the_command_line),
		cmocka_unit_test(test_warnings_do_not_displace_the_error),
		cmocka_unit_test(test_long_line_keeps_its_reason_and_whole_characters),
		cmocka_unit_test(test_kvm_report_is_quoted_from_its_beginning),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
