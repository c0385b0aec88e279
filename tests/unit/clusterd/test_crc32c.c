/* Logs that were written with ISA-L's checksum stay readable. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <isa-l/crc.h>

#include "clusterd/store/crc32c.h"

static void test_crc_equals_that_of_isal_for_any_length_and_alignment(void **state)
{
	uint8_t data[100];

	for (size_t i = 0; i < sizeof(data); i++)
		data[i] = (uint8_t)(i * 37);
	for (int len = 0; len < 90; len++)
		assert_int_equal(crc32c_update(~7u, data + len % 7, (size_t)len),
				 crc32_iscsi(data + len % 7, len, ~7u));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_crc_equals_that_of_isal_for_any_length_and_alignment),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
