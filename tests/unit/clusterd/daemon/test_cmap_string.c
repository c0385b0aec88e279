/* The real cmap_get_string() of libcmap, with a stand-in for the requests that it sends to corosync. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "clusterd/daemon/corosync/cmap_string.h"

static const char stored[] = "10.79.0.2";

cs_error_t cmap_get(cmap_handle_t handle, const char *key, void *value, size_t *len, cmap_value_types_t *type)
{
	*len = sizeof(stored);
	*type = CMAP_VALUETYPE_STRING;
	if (value)
		memcpy(value, stored, sizeof(stored));
	return mock_type(cs_error_t);
}

static void test_long_value_is_truncated(void **state)
{
	char value[6];

	will_return_count(cmap_get, CS_OK, 2);
	assert_int_equal(cmap_string_read(0, "nodelist.node.1.ring0_addr", value, sizeof(value)), CS_OK);
	assert_string_equal(value, "10.79");
}

static void test_key_that_is_deleted_during_the_read_is_an_error(void **state)
{
	char value[16] = "former";

	will_return(cmap_get, CS_OK);
	will_return(cmap_get, CS_ERR_NOT_EXIST);
	assert_int_equal(cmap_string_read(0, "nodelist.node.1.ring0_addr", value, sizeof(value)), CS_ERR_NOT_EXIST);
	assert_string_equal(value, "former");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_long_value_is_truncated),
		cmocka_unit_test(test_key_that_is_deleted_during_the_read_is_an_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
