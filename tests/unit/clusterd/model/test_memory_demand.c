/* Memory counts as it can be used: QEMU's overhead, maxmem until the balloon has obeyed, and pending edits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/sched/sched.h"
#include "tests/unit/model_fixture.h"

#define GIB(n) ((uint64_t)(n) << 30)
#define VM1 "00000000-0000-4000-8000-000000000001"
#define MAXMEM_6G ", 'max_memory_bytes': 6442450944"
#define CREATE_ON_A(bytes)                                                                                             \
	"{'domain_create': {'start': true, 'host': 'hostA', 'spec': {'name': 'new', 'vcpus': 1, "                      \
	"'memory_bytes': " #bytes ", 'uuid': '00000000-0000-4000-8000-000000000099'}}}"
#define CONSTRAINT GANTRY__STATUS__STATUS_CONSTRAINT

static struct fixture f;

static int start(void **state)
{
	fixture_start(&f);
	fixture_three_hosts(&f);
	return 0;
}

static int end(void **state)
{
	fixture_end(&f);
	return 0;
}

static uint64_t allocated(const char *host)
{
	uint64_t memory;

	model_host_allocation(&f.m, host, &memory, NULL);
	return memory;
}

static void report_balloon(uint64_t bytes)
{
	fixture_okf(&f,
		    "{'domain_report': {'uuid': '" VM1 "', 'host': 'hostA', 'generation': 1, 'state': 'running', "
		    "'balloon_bytes': %llu}}",
		    (unsigned long long)bytes);
}

static void count_overhead(const char *host)
{
	fixture_okf(&f,
		    "{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, "
		    "'agent_connected': true, 'counts_overhead': true}}}",
		    host);
}

static size_t uncovered_domains(void)
{
	struct planner *p = planner_new(&f.m);

	assert_int_equal(planner_get_snapshot(p)->reserve_hosts, 1);
	size_t n = sched_check_failover_reserve(planner_get_scheduler(p), NULL, 0);
	planner_free(p);
	return n;
}

static void edit_memory_of_vm1(uint64_t bytes)
{
	Gantry__CmdDomainEdit edit = GANTRY__CMD_DOMAIN_EDIT__INIT;
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__DomainSpec seen = *model_domain(&f.m, "vm1")->spec, spec = seen;

	spec.memory_bytes = spec.max_memory_bytes = bytes;
	edit.domain = (char *)"vm1";
	edit.seen = &seen;
	edit.spec = &spec;
	c.body_case = GANTRY__COMMAND__BODY_DOMAIN_EDIT;
	c.domain_edit = &edit;
	assert_int_equal(fixture_apply(&f, &c), 0);
}

static void test_maxmem_counts_until_the_balloon_has_obeyed(void **state)
{
	fixture_running_domain(&f, 1, 1, "hostA", MAXMEM_6G);
	assert_int_equal(allocated("hostA"), GIB(6));
	report_balloon(GIB(2));
	fixture_refused(&f, CONSTRAINT, "needs 4096 MiB, 2048 of 8192 MiB are free", CREATE_ON_A(4294967296));
	report_balloon(GIB(1));
	assert_int_equal(allocated("hostA"), GIB(1));
	report_balloon(0);
	assert_int_equal(allocated("hostA"), GIB(1));
	fixture_ok(&f, "{'migrate_start': {'domain': 'vm1', 'destination': 'hostB'}}");
	assert_int_equal(allocated("hostB"), GIB(1));
	report_balloon(GIB(6));
	assert_int_equal(allocated("hostA") + allocated("hostB"), GIB(12));
}

static void test_start_needs_maxmem_again(void **state)
{
	fixture_running_domain(&f, 1, 1, "hostA", MAXMEM_6G);
	report_balloon(GIB(1));
	fixture_running_domain(&f, 2, 4, "hostA", "");
	fixture_ok(&f, "{'domain_report': {'uuid': '" VM1 "', 'host': 'hostA', 'generation': 1, 'state': 'stopped', "
		       "'guest_shutdown': true}}");
	assert_int_equal(allocated("hostA"), GIB(4));
	fixture_refused(&f, CONSTRAINT, "needs 6144 MiB (its maxmem)",
			"{'domain_start': {'domain': 'vm1', 'host': 'hostA'}}");
}

static void test_overhead_counts_on_hosts_that_report_it(void **state)
{
	fixture_running_domain(&f, 1, 4, "hostA", "");
	fixture_running_domain(&f, 2, 4, "hostB", "");
	count_overhead("hostA");
	assert_int_equal(allocated("hostA"), GIB(4) + ((96 + 32) << 20));
	assert_int_equal(allocated("hostB"), GIB(4));
	fixture_refused(&f, CONSTRAINT, "needs 4224 MiB (with QEMU's overhead), 3968 of", CREATE_ON_A(4294967296));
	fixture_refused(&f, CONSTRAINT, "needs 4224 MiB",
			"{'migrate_start': {'domain': 'vm2', 'destination': 'hostA'}}");
}

static void test_reserve_counts_overhead(void **state)
{
	fixture_running_domain(&f, 1, 4, "hostA", "");
	fixture_running_domain(&f, 2, 4, "hostB", "");
	fixture_running_domain(&f, 3, 4, "hostC", "");
	count_overhead("hostA");
	assert_int_equal(uncovered_domains(), 0);
	count_overhead("hostB");
	assert_int_equal(uncovered_domains(), 1);
}

static void test_reserve_counts_the_size_of_the_next_start(void **state)
{
	fixture_running_domain(&f, 1, 1, "hostA", MAXMEM_6G);
	fixture_running_domain(&f, 2, 3, "hostB", "");
	fixture_running_domain(&f, 3, 3, "hostC", "");
	report_balloon(GIB(1));
	assert_int_equal(uncovered_domains(), 1);
	edit_memory_of_vm1(GIB(5));
	assert_int_equal(uncovered_domains(), 0);
}

static void test_upgraded_host_that_is_overfull_keeps_its_domains(void **state)
{
	f.m.state->format = LEVEL_1_0;
	fixture_running_domain(&f, 1, 1, "hostA", MAXMEM_6G);
	fixture_running_domain(&f, 2, 1, "hostA", MAXMEM_6G);
	assert_int_equal(allocated("hostA"), GIB(2));
	fixture_okf(&f, "{'feature_level_raise': {'level': %d}}", LEVEL_1_1);
	assert_int_equal(allocated("hostA"), GIB(12));
	assert_string_equal(model_domain(&f.m, "vm1")->host, "hostA");
	assert_string_equal(model_domain(&f.m, "vm2")->evicted, "");
}

static void test_domain_without_capacity_falls_back_to_its_former_size(void **state)
{
	fixture_running_domain(&f, 1, 2, "hostA", "");
	fixture_running_domain(&f, 2, 3, "hostB", "");
	edit_memory_of_vm1(GIB(7));
	fixture_ok(&f, "{'domain_report': {'uuid': '" VM1 "', 'host': 'hostA', 'generation': 1, 'state': 'crashed', "
		       "'host_fault': true, 'reason': 'gone'}}");
	const Gantry__Domain *d = model_domain(&f.m, "vm1");

	fixture_ok(&f, "{'domain_wait': {'uuid': '" VM1 "', 'generation': 1, 'reason': 'others first', 'held': true}}");
	assert_int_equal(d->spec->memory_bytes, GIB(7));
	fixture_ok(&f, "{'domain_wait': {'uuid': '" VM1 "', 'generation': 1, 'reason': 'no room'}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" VM1 "', 'host': 'hostB', 'generation': 2}}");
	assert_int_equal(allocated("hostB"), GIB(5));
	assert_int_equal(d->n_pending, 2);
	assert_int_equal(d->next_spec->memory_bytes, GIB(7));
}

static void test_restart_without_capacity_for_maxmem_boots_with_its_memory(void **state)
{
	fixture_running_domain(&f, 1, 1, "hostA", MAXMEM_6G);
	fixture_running_domain(&f, 2, 7, "hostB", "");
	fixture_ok(&f, "{'domain_report': {'uuid': '" VM1 "', 'host': 'hostA', 'generation': 1, 'state': 'crashed', "
		       "'host_fault': true, 'reason': 'gone'}}");
	fixture_ok(&f, "{'domain_wait': {'uuid': '" VM1 "', 'generation': 1, 'reason': 'no room'}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '" VM1 "', 'host': 'hostB', 'generation': 2}}");
	assert_int_equal(allocated("hostB"), GIB(8));
	assert_int_equal(model_domain(&f.m, "vm1")->next_spec->max_memory_bytes, GIB(6));
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, start, end)
	const struct CMUnitTest tests[] = {
		T(test_maxmem_counts_until_the_balloon_has_obeyed),
		T(test_start_needs_maxmem_again),
		T(test_overhead_counts_on_hosts_that_report_it),
		T(test_reserve_counts_overhead),
		T(test_reserve_counts_the_size_of_the_next_start),
		T(test_upgraded_host_that_is_overfull_keeps_its_domains),
		T(test_domain_without_capacity_falls_back_to_its_former_size),
		T(test_restart_without_capacity_for_maxmem_boots_with_its_memory),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
