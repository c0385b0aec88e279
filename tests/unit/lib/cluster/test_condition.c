/* The kinds of conditions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"

static void test_documentation_lists_exactly_the_conditions(void **state)
{
	const ProtobufCEnumDescriptor *types = &gantry__condition_type__descriptor;
	FILE *f = fopen(CONDITIONS_PAGE, "r");
	char page[16384];
	size_t rows = 0;

	assert_non_null(f);
	page[fread(page, 1, sizeof(page) - 1, f)] = '\0';
	fclose(f);
	for (size_t i = 1; i < types->n_values; i++) {
		const struct condition_kind *kind = condition_kind_of(types->values[i].value);
		_cleanup_free_ char *row = str_printf("\n| `%s` |", kind->name ?: "");

		if (!strstr(page, row))
			fail_msg("docs/admin/conditions.md has no row for %s", types->values[i].name);
	}
	for (const char *at = page; (at = strstr(at, "\n| `")); at++)
		rows++;
	assert_int_equal(rows, types->n_values - 1);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {cmocka_unit_test(test_documentation_lists_exactly_the_conditions)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
