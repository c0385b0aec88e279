/* Idempotency keys in the model, which sees the duplicates that several hosts have proposed at once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/idempotency.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

#define CREATE(user, request, n)                                                                                       \
	"{'idempotency': {'user': '" user "', 'key_hash': 'k', 'request_hash': '" request "'}, 'domain_create': "      \
	"{'spec': {'name': 'web', 'uuid': '00000000-0000-4000-8000-00000000000" n "', 'vcpus': 1, "                    \
	"'memory_bytes': 1073741824}}}"

static void test_duplicate_in_log_gets_first_result(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, CREATE("anna", "r", "1"));
	assert_false(f.result->replayed);
	fixture_ok(&f, CREATE("anna", "r", "2"));
	assert_true(f.result->replayed);
	assert_string_equal(f.result->created[0]->uuid, "00000000-0000-4000-8000-000000000001");
	fixture_refused(&f, STATUS(BAD_DATA), "another request", CREATE("anna", "other", "3"));
	fixture_refused(&f, STATUS(EXISTS), "exists already", CREATE("otto", "r", "4"));
	fixture_ok(&f, "{'domain_undefine': {'domain': 'web'}}");
	fixture_ok(&f, CREATE("otto", "r", "4"));
	assert_false(f.result->replayed);
	fixture_end(&f);
}

static void test_busy_user_displaces_only_own_keys(void **state)
{
	const Gantry__CommandResult done = GANTRY__COMMAND_RESULT__INIT;
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, CREATE("anna", "r", "1"));
	for (unsigned i = 0; i <= LIMIT_IDEMPOTENCY_RECORDS; i++) {
		_cleanup_free_ char *hash = str_printf("%u", i);
		Gantry__IdempotencyKey key = {.user = (char *)"otto", .key_hash = hash, .request_hash = hash};

		idempotency_record(&f.m, &(Gantry__Command){.idempotency = &key}, &done);
	}
	assert_int_equal(f.m.state->idempotency[1]->n_records, LIMIT_IDEMPOTENCY_RECORDS - 1);
	assert_string_equal(f.m.state->idempotency[1]->records[0]->key_hash, "2");
	fixture_ok(&f, CREATE("anna", "r", "2"));
	assert_true(f.result->replayed);
	fixture_end(&f);
}

static void test_keys_are_deleted_with_their_user(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'user_set': {'name': 'anna', 'is_new': true}}");
	fixture_ok(&f, CREATE("anna", "r", "1"));
	fixture_ok(&f, "{'user_delete': {'name': 'anna'}}");
	fixture_refused(&f, STATUS(EXISTS), "exists already", CREATE("anna", "r", "2"));
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_duplicate_in_log_gets_first_result),
		cmocka_unit_test(test_busy_user_displaces_only_own_keys),
		cmocka_unit_test(test_keys_are_deleted_with_their_user),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
