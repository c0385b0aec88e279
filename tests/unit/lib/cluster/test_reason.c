/* Reasons: codes in the cluster's state, words for people. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/reason.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define CODE(x) GANTRY__REASON_CODE__REASON_##x
#define ARGS(...)                                                                                                      \
	(const char *const[])                                                                                          \
	{                                                                                                              \
		__VA_ARGS__, NULL                                                                                      \
	}

static void test_reason_codes_format_their_arguments(void **state)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	pb_set_string(&d->reason, "as it was");
	reason_render_into_object(d);
	assert_string_equal(d->reason, "as it was");
	d->why = PB_NEW(Gantry__Reason, gantry__reason__init);
	reason_append_code(d->why, CODE(CRASHED), ARGS("web1", "hostA", "QEMU died"));
	reason_append_code(d->why, CODE(RESTARTED_OFTEN), ARGS("3"));
	reason_append_code(d->why, CODE(TEXT), ARGS("$1 is no argument"));
	reason_render_into_object(d);
	assert_string_equal(d->reason, "web1 crashed on hostA: QEMU died; it was restarted 3 times in a row: find "
				       "the cause, then start it; $1 is no argument");
	gantry__domain__free_unpacked(d, NULL);
}

/* Of one code; the arguments are a, b, c... Owner: caller. */
static char *format_reason(Gantry__ReasonCode code)
{
	char *args[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i"};
	Gantry__Reason why = GANTRY__REASON__INIT;

	why.n_codes = 1;
	why.codes = &code;
	why.n_args = ARRAY_SIZE(args);
	why.args = args;
	return reason_codes_to_message(&why);
}

static void test_every_reason_code_has_message(void **state)
{
	const ProtobufCEnumDescriptor *codes = &gantry__reason_code__descriptor;

	for (unsigned i = 0; i < codes->n_values; i++) {
		_cleanup_free_ char *text = format_reason(codes->values[i].value);

		if (!*text || strchr(text, '$'))
			fail_msg("%s says '%s'", codes->values[i].name, text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_reason_codes_format_their_arguments),
		cmocka_unit_test(test_every_reason_code_has_message),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
