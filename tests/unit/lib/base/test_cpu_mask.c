/* Sets of CPUs in xl's notation, for any host and for a given one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/cpu_mask.h"

/* Two nodes of four processors; the last one of the second is off. */
static void make_host(struct cpu_host *host, struct cpu_mask nodes[2])
{
	*host = (struct cpu_host){.nodes = nodes, .n_nodes = 2};
	memset(nodes, 0, 2 * sizeof(*nodes));
	for (unsigned i = 0; i < 8; i++) {
		cpu_mask_set(&nodes[i / 4], i);
		if (i != 7)
			cpu_mask_set(&host->online, i);
	}
}

static void test_cpu_list_is_resolved_against_host_topology(void **state)
{
	static const struct {
		const char *text, *want; /* the processors' digits, or the beginning of what is wrong */
	} rows[] = {
		{"all", "0123456"},
		{"0-3,^2", "013"},
		{"^2,0-3", "0123"},
		{"node:1", "456"},
		{"nodes:0-1,^node:0,1", "1456"},
		{" 1 , 3 ", "13"},
		{"6-9", "6"},
		{"all,^all", "!'^all' selects no CPU"},
		{"8-9", "!the host has none"},
		{"7", "!the host has none"},
		{"node:5", "!the list selects no CPU"},
		{"", "!the list selects no CPU"},
		{"^0", "!the list selects no CPU"},
		{"0-1,^0-1", "!the list selects no CPU"},
		{"3-1", "!not of the form"},
		{"1-", "!not of the form"},
		{"1 2", "!not of the form"},
		{"nodex:1", "!not of the form"},
		{"99999", "!not of the form"},
	};
	struct cpu_mask nodes[2];
	struct cpu_host host;

	make_host(&host, nodes);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct cpu_mask mask = {0};
		char got[128] = "";
		const char *mistake = cpu_mask_parse(rows[i].text, &host, &mask);

		if (mistake)
			snprintf(got, sizeof(got), "!%s", mistake);
		for (unsigned cpu = 0; !mistake && cpu < LIMIT_HOST_CPUS; cpu++)
			if (cpu_mask_has(&mask, cpu))
				snprintf(got + strlen(got), sizeof(got) - strlen(got), "%u", cpu);
		if (mistake ? strncmp(got, rows[i].want, strlen(rows[i].want)) != 0 : strcmp(got, rows[i].want) != 0)
			fail_msg("'%s' came to %s, not to %s", rows[i].text, got, rows[i].want);
	}
}

static void test_cpu_list_is_parsed_without_host_topology(void **state)
{
	struct cpu_mask mask;

	assert_null(cpu_mask_parse("node:7", NULL, NULL));
	assert_null(cpu_mask_parse("8-9", NULL, &mask));
	assert_true(cpu_mask_has(&mask, 9) && !cpu_mask_has(&mask, 10));
	assert_null(cpu_mask_parse("60000", NULL, NULL));
	assert_non_null(cpu_mask_parse("2,^2", NULL, &mask));
	assert_true(cpu_mask_has(&mask, 9)); /* untouched */
}

static void test_each_vcpu_gets_its_own_affinity_entry(void **state)
{
	char *texts[] = {"1", "2-3"};

	assert_string_equal(cpu_mask_text_of_vcpu(NULL, 0, 0), "all");
	assert_string_equal(cpu_mask_text_of_vcpu(texts, 1, 5), "1");
	assert_string_equal(cpu_mask_text_of_vcpu(texts, 2, 1), "2-3");
	assert_string_equal(cpu_mask_text_of_vcpu(texts, 2, 2), "all");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_cpu_list_is_resolved_against_host_topology),
		cmocka_unit_test(test_cpu_list_is_parsed_without_host_topology),
		cmocka_unit_test(test_each_vcpu_gets_its_own_affinity_entry),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
