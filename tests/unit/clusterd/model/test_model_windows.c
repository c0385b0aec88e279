/* Which Hyper-V enlightenments and which VM generation ID a run gets, and that it keeps them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/uuid.h"
#include "lib/spec/hyperv.h"
#include "tests/unit/model_fixture.h"

#define WIN "00000000-0000-4000-8000-000000000001"
#define GENID "8b1e44d0-27c3-4f59-b0aa-6c9d3e5f7201"
#define OLD "hv-relaxed hv-vapic hv-spinlocks hv-vpindex hv-synic hv-time hv-stimer hv-frequencies"
#define ALL OLD " hv-stimer-direct hv-tlbflush hv-ipi hv-runtime hv-reset hv-crash"
#define NONE "hv-spinlocks"

static const Gantry__Domain *win(const struct fixture *f)
{
	return model_domain(&f->m, "win");
}

static void set_host_hyperv(struct fixture *f, const char *host, const char *set)
{
	fixture_okf(f,
		    "{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': 'kvm', "
		    "'qemu_version': '7.2', 'agent_connected': true, 'facts': {'hyperv': '%s'}}}}",
		    host, set);
}

static void start(struct fixture *f, const char *keys)
{
	fixture_start(f);
	fixture_three_hosts(f);
	set_host_hyperv(f, "hostA", ALL);
	set_host_hyperv(f, "hostB", ALL);
	set_host_hyperv(f, "hostC", NONE);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_okf(f,
		    "{'domain_create': {'spec': {'name': 'win', 'uuid': '" WIN
		    "', 'memory_bytes': 1073741824, 'vcpus': 1, 'viridian': true%s}}}",
		    keys);
}

static void report_state(struct fixture *f, const char *state)
{
	fixture_okf(f, "{'domain_report': {'uuid': '" WIN "', 'host': '%s', 'generation': %llu, 'state': '%s'}}",
		    win(f)->host, (unsigned long long)win(f)->generation, state);
}

static void place(struct fixture *f, const char *host)
{
	fixture_okf(f, "{'domain_place': {'uuid': '" WIN "', 'host': '%s', 'generation': %llu}}", host,
		    (unsigned long long)win(f)->generation + 1);
}

static void run(struct fixture *f, const char *host)
{
	fixture_ok(f, "{'domain_start': {'domain': 'win'}}");
	place(f, host);
	report_state(f, "running");
}

static void destroy(struct fixture *f)
{
	fixture_ok(f, "{'domain_goal': {'domain': 'win', 'goal': 'stopped', 'how': 'destroy'}}");
	report_state(f, "stopped");
}

static void save(struct fixture *f)
{
	fixture_ok(f, "{'domain_save': {'domain': 'win', 'pool': 'vms', 'name': 'win'}}");
	fixture_okf(f, "{'image_report': {'task_id': %llu, 'host': '%s', 'ok': true, 'size_bytes': 99}}",
		    (unsigned long long)win(f)->task_id, win(f)->host);
	report_state(f, "stopped");
}

static void test_guest_boots_with_enlightenments_of_all_hosts_and_keeps_them(void **state)
{
	struct fixture f;

	start(&f, "");
	run(&f, "hostA");
	assert_string_equal(win(&f)->run->hyperv, ALL);
	fixture_refused(&f, STATUS(CONSTRAINT), "lacks the guest's Hyper-V enlightenment hv-relaxed",
			"{'migrate_start': {'domain': 'win', 'destination': 'hostC'}}");
	save(&f);
	set_host_hyperv(&f, "hostB", "hv-relaxed hv-vpindex hv-synic hv-stimer hv-ipi");
	fixture_refused(&f, STATUS(CONSTRAINT), "hv-vapic", "{'domain_start': {'domain': 'win', 'host': 'hostB'}}");
	run(&f, "hostA");
	assert_string_equal(win(&f)->run->hyperv, ALL);

	destroy(&f);
	run(&f, "hostA");
	/* hv-stimer needs hv-time. */
	assert_string_equal(win(&f)->run->hyperv, "hv-relaxed hv-vpindex hv-synic hv-ipi");
	destroy(&f);
	run(&f, "hostC");
	assert_string_equal(win(&f)->run->hyperv, "");
	fixture_end(&f);
}

static void test_hv_crash_can_be_left_out(void **state)
{
	struct fixture f;

	start(&f, ", 'no_hv_crash': true");
	run(&f, "hostA");
	assert_true(hyperv_set_has(win(&f)->run->hyperv, "hv-reset"));
	assert_false(hyperv_set_has(win(&f)->run->hyperv, "hv-crash"));
	fixture_end(&f);
}

static void test_image_of_release_0_1_is_restored_with_its_hardware(void **state)
{
	struct fixture f;
	Gantry__SavedImage *image;

	start(&f, "");
	run(&f, "hostA");
	save(&f);
	image = f.m.state->images[0];
	gantry__run_record__free_unpacked(TAKE_PTR(image->run), NULL);
	pb_set_string(&image->accel, "kvm");
	run(&f, "hostB");
	assert_string_equal(win(&f)->run->hyperv, OLD);
	assert_string_equal(win(&f)->run->vm_genid, "");
	destroy(&f);
	run(&f, "hostB");
	assert_true(uuid_is_valid(win(&f)->run->vm_genid));
	fixture_end(&f);
}

static void test_imported_genid_survives_failover_and_is_not_shared(void **state)
{
	struct fixture f;

	start(&f, ", 'vm_genid': '" GENID "'");
	run(&f, "hostA");
	assert_string_equal(win(&f)->run->vm_genid, GENID);
	report_state(&f, "crashed");
	place(&f, "hostB");
	assert_string_equal(win(&f)->run->vm_genid, GENID);
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'copy', 'uuid': '00000000-0000-4000-8000-000000000002', "
		       "'memory_bytes': 1073741824, 'vcpus': 1, 'vm_genid': '" GENID "'}}}");
	assert_string_equal(model_domain(&f.m, "copy")->spec->vm_genid, "");
	fixture_end(&f);
}

static void test_machine_that_cannot_have_genid_gets_none(void **state)
{
	static const char *const keys[] = {", 'no_acpi': true", ", 'no_vm_genid': true",
					   ", 'machine': 'pc-i440fx-2.4'"};
	struct fixture f;

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		start(&f, keys[i]);
		run(&f, "hostA");
		assert_string_equal(win(&f)->run->vm_genid, "");
		fixture_end(&f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_guest_boots_with_enlightenments_of_all_hosts_and_keeps_them),
		cmocka_unit_test(test_hv_crash_can_be_left_out),
		cmocka_unit_test(test_image_of_release_0_1_is_restored_with_its_hardware),
		cmocka_unit_test(test_imported_genid_survives_failover_and_is_not_shared),
		cmocka_unit_test(test_machine_that_cannot_have_genid_gets_none),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
