/* What the code expects of the compiler's options, beyond the C standard. */
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

union address {
	sa_family_t family;
	struct sockaddr_in6 v6;
};

/* The second round finds the stack as the first has left it. */
static void test_zero_initializer_clears_whole_union(void **state)
{
	static const uint8_t zeros[sizeof(union address)];
	void *(*volatile fill)(void *, int, size_t) = memset;

	for (volatile int round = 0; round < 2; round++) {
		union address address = {0};

		assert_memory_equal(&address, zeros, sizeof(address));
		fill(&address, 0xff, sizeof(address));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_zero_initializer_clears_whole_union),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
