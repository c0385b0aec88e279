/* A guest keeps the hardware of its boot, and the checks use that, whatever its host has by now. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/limits.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/guest/run_record.h"
#include "tests/unit/model_fixture.h"

#define UUID "00000000-0000-4000-8000-000000000001"
#define GIB (1ull << 30)

static void set_host(struct fixture *f, const char *name, const char *accel, const char *qemu)
{
	fixture_okf(
		f,
		"{'host_info': {'host': {'name': '%s', 'agent_connected': true, 'memory_bytes': 8589934592, 'cpus': "
		"4, 'accel': '%s', 'qemu_version': '%s', 'facts': {'machines': 'pc-q35-7.2 %s q35'}}}}",
		name, accel, qemu, *qemu == '7' ? "pc" : "pc-q35-10.0");
}

static void start_cluster(struct fixture *f, const char *accel, const char *qemu)
{
	fixture_start(f);
	fixture_three_hosts(f);
	for (size_t i = 0; i < f->m.state->n_hosts; i++)
		set_host(f, f->m.state->hosts[i]->name, accel, qemu);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://192.0.2.9/a', "
		      "'shared': true}}}");
}

static void report(struct fixture *f, const Gantry__Domain *d, const char *state, const char *more)
{
	fixture_okf(f, "{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': %llu, 'state': '%s'%s}}",
		    d->host, (unsigned long long)d->generation, state, more);
}

static void place(struct fixture *f, const Gantry__Domain *d, const char *host)
{
	fixture_okf(f, "{'domain_place': {'uuid': '" UUID "', 'host': '%s', 'generation': %llu}}", host,
		    (unsigned long long)d->generation + 1);
}

static Gantry__Domain *boot_on_host_a(struct fixture *f, const char *more)
{
	Gantry__Domain *d;

	fixture_okf(f,
		    "{'domain_create': {'start': true, 'spec': {'name': 'web1', 'uuid': '" UUID
		    "', 'memory_bytes': 1073741824, 'vcpus': 1%s}}}",
		    more);
	d = model_domain(&f->m, "web1");
	place(f, d, "hostA");
	report(f, d, "running", "");
	return d;
}

static void save(struct fixture *f, const Gantry__Domain *d)
{
	fixture_ok(f, "{'domain_save': {'domain': 'web1', 'pool': 'vms'}}");
	fixture_okf(f, "{'image_report': {'task_id': %llu, 'host': 'hostA', 'ok': true, 'size_bytes': 99}}",
		    (unsigned long long)d->task_id);
	report(f, d, "stopped", "");
	assert_null(d->run);
}

#define MIGRATE_TO(host) "{'migrate_start': {'domain': 'web1', 'destination': '" host "'}}"
#define RESTORE_ON(host) "{'domain_restore': {'image': 'web1', 'host': '" host "'}}"

static void test_emulated_guest_stays_emulated_when_its_host_gets_kvm(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "tcg", "7.2.22");
	d = boot_on_host_a(&f, "");
	set_host(&f, "hostA", "kvm", "7.2.22");
	save(&f, d);
	fixture_ok(&f, RESTORE_ON("hostA"));
	place(&f, d, "hostA");
	assert_string_equal(d->run->accel, "tcg");
	fixture_end(&f);
}

static void test_kvm_guest_needs_kvm_after_its_host_has_lost_it(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "kvm", "7.2.22");
	d = boot_on_host_a(&f, "");
	set_host(&f, "hostA", "tcg", "7.2.22");
	set_host(&f, "hostB", "tcg", "7.2.22");
	fixture_refused(&f, STATUS(CONSTRAINT), "the guest runs with KVM", MIGRATE_TO("hostB"));
	save(&f, d);
	fixture_refused(&f, STATUS(CONSTRAINT), "the guest runs with KVM", RESTORE_ON("hostA"));
	fixture_ok(&f, RESTORE_ON("hostC"));
	fixture_end(&f);
}

static void test_image_has_version_of_guests_qemu_not_of_installed_one(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "tcg", "7.2.22");
	d = boot_on_host_a(&f, "");
	set_host(&f, "hostA", "tcg", "10.0.2");
	save(&f, d);
	assert_string_equal(f.m.state->images[0]->run->qemu_version, "7.2.22");
	fixture_ok(&f, RESTORE_ON("hostA"));
	place(&f, d, "hostA");
	assert_int_equal(d->run->ram_bytes, GIB - 8192);
	assert_string_equal(d->run->qemu_version, "10.0.2");
	fixture_end(&f);
}

static void test_free_page_reporting_is_default_except_with_huge_pages(void **state)
{
	static const char *const specs[] = {"", ", 'no_free_page_reporting': true", ", 'huge_pages': '2m'"};

	for (size_t i = 0; i < sizeof(specs) / sizeof(*specs); i++) {
		Gantry__Domain *d;
		struct fixture f;
		struct err err;

		start_cluster(&f, "kvm", "7.2.22");
		f.m.state->hosts[0]->huge_2m_bytes = GIB;
		d = boot_on_host_a(&f, specs[i]);
		assert_int_equal(d->run->free_page_reporting, i == 0);
		d->run->free_page_reporting = true;
		assert_int_equal(run_record_check(d->run, d->spec, &err) < 0, d->spec->huge_pages != 0);
		fixture_end(&f);
	}
}

static void test_machine_alias_keeps_version_of_boot(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "kvm", "10.0.2");
	set_host(&f, "hostB", "kvm", "7.2.22");
	d = boot_on_host_a(&f, ", 'machine': 'q35'");
	assert_string_equal(d->run->machine, "pc-q35-10.0");
	fixture_refused(&f, STATUS(CONSTRAINT), "does not know the guest's machine type pc-q35-10.0",
			MIGRATE_TO("hostB"));
	fixture_ok(&f, MIGRATE_TO("hostC"));
	fixture_end(&f);
}

static void test_domain_does_not_boot_on_host_without_its_machine_type(void **state)
{
	struct fixture f;

	start_cluster(&f, "kvm", "10.0.2");
	set_host(&f, "hostB", "kvm", "7.2.22");
	report(&f, boot_on_host_a(&f, ", 'machine': 'pc-q35-10.0'"), "stopped", ", 'guest_shutdown': true");
	fixture_refused(&f, STATUS(CONSTRAINT), "does not know the guest's machine type",
			"{'domain_start': {'domain': 'web1', 'host': 'hostB'}}");
	fixture_end(&f);
}

static void test_emulated_ram_size_suits_oldest_qemu_of_cluster(void **state)
{
	struct fixture f;

	start_cluster(&f, "tcg", "10.0.2");
	set_host(&f, "hostB", "tcg", "7.2.22");
	assert_int_equal(boot_on_host_a(&f, "")->run->ram_bytes, GIB - 8192);
	fixture_ok(&f, MIGRATE_TO("hostB"));
	fixture_end(&f);

	start_cluster(&f, "tcg", "10.0.2");
	assert_int_equal(boot_on_host_a(&f, "")->run->ram_bytes, GIB);
	set_host(&f, "hostB", "tcg", "7.2.22");
	fixture_refused(&f, STATUS(CONSTRAINT), "cannot safely emulate", MIGRATE_TO("hostB"));
	/* Its host was downgraded, and has restarted it. */
	report(&f, model_domain(&f.m, "web1"), "running", ", 'qemu_version': '7.2.22'");
	fixture_refused(&f, STATUS(CONSTRAINT), "would lose writes", MIGRATE_TO("hostC"));
	fixture_end(&f);
}

static void test_agent_reports_only_conditions_of_qemu_and_restart_ends_them(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "kvm", "7.2.22");
	d = boot_on_host_a(&f, "");
	report(&f, d, "running",
	       ", 'conditions': [{'type': 'domain_share_lost', 'message': 'x'}, "
	       "{'type': 'backup_stale', 'message': 'x'}, {'type': 'qemu_outdated', 'message': 'a\\tb'}]");
	assert_int_equal(d->n_conditions, 1);
	assert_int_equal(d->conditions[0]->type, CONDITION(DOMAIN_SHARE_LOST));
	report(&f, d, "starting", "");
	assert_int_equal(d->n_conditions, 0);
	fixture_end(&f);
}

static void test_outdated_qemu_is_condition_until_guest_ends(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "kvm", "7.2.22");
	d = boot_on_host_a(&f, "");
	report(&f, d, "running", ", 'conditions': [{'type': 'qemu_outdated', 'message': 'replaced'}]");
	/* An agent that has just started does not know. */
	report(&f, d, "running", "");
	assert_non_null(condition_find(d->conditions, d->n_conditions, CONDITION(QEMU_OUTDATED)));
	report(&f, d, "stopped", ", 'guest_shutdown': true");
	assert_int_equal(d->n_conditions, 0);
	fixture_end(&f);
}

static void test_image_without_run_record_restores_with_hardware_of_its_writer(void **state)
{
	Gantry__SavedImage *image;
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "tcg", "7.2.22");
	d = boot_on_host_a(&f, "");
	save(&f, d);
	image = f.m.state->images[0];
	gantry__run_record__free_unpacked(image->run, NULL);
	image->run = NULL;
	pb_set_string(&image->accel, "tcg");
	pb_set_string(&image->qemu_version, "7.2.22");
	pb_set_string(&image->cpu_model, "Westmere-v1");
	set_host(&f, "hostB", "kvm", "10.0.2");
	fixture_ok(&f, RESTORE_ON("hostB"));
	place(&f, d, "hostB");
	assert_string_equal(d->run->accel, "tcg");
	assert_string_equal(d->run->cpu->model, "Westmere-v1");
	assert_int_equal(d->run->ram_bytes, GIB - 8192);
	fixture_end(&f);
}

static void test_unknown_file_without_run_record_restores_with_cpu_of_its_header(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "tcg", "7.2.22");
	d = boot_on_host_a(&f, "");
	fixture_ok(&f, "{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}");
	report(&f, d, "stopped", "");
	fixture_ok(&f, "{'domain_restore': {'image': 'vms/copy', 'force': true, 'found': {'place': 'vms/copy', 'pool': "
		       "'vms', 'name': 'copy', 'domain_uuid': '" UUID "', 'accel': 'tcg', 'qemu_version': '7.2.22'}, "
		       "'spec': {'name': 'web1', 'uuid': '" UUID "', 'cpu_model': 'Westmere-v1'}}}");
	place(&f, d, "hostB");
	assert_string_equal(d->run->cpu->model, "Westmere-v1");
	assert_string_equal(d->spec->cpu_model, "");
	fixture_end(&f);
}

static void test_only_quick_reboots_of_bootloader_guest_count_as_failures(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	start_cluster(&f, "kvm", "7.2.22");
	d = boot_on_host_a(&f, ", 'type': 'pv', 'bootloader': 'pygrub'");
	for (unsigned i = 0; i <= 2 * d->policy->restarts; i++) {
		f.time_ms += LIMIT_BOOT_STEADY_MS;
		report(&f, d, "stopped", ", 'guest_reboot': true");
		assert_int_equal(d->restart_failures, 0);
		place(&f, d, "hostA");
		report(&f, d, "running", "");
	}
	report(&f, d, "stopped", ", 'guest_reboot': true");
	assert_int_equal(d->restart_failures, 1);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_quick_reboots_of_bootloader_guest_count_as_failures),
		cmocka_unit_test(test_emulated_guest_stays_emulated_when_its_host_gets_kvm),
		cmocka_unit_test(test_kvm_guest_needs_kvm_after_its_host_has_lost_it),
		cmocka_unit_test(test_image_has_version_of_guests_qemu_not_of_installed_one),
		cmocka_unit_test(test_free_page_reporting_is_default_except_with_huge_pages),
		cmocka_unit_test(test_machine_alias_keeps_version_of_boot),
		cmocka_unit_test(test_domain_does_not_boot_on_host_without_its_machine_type),
		cmocka_unit_test(test_emulated_ram_size_suits_oldest_qemu_of_cluster),
		cmocka_unit_test(test_agent_reports_only_conditions_of_qemu_and_restart_ends_them),
		cmocka_unit_test(test_outdated_qemu_is_condition_until_guest_ends),
		cmocka_unit_test(test_image_without_run_record_restores_with_hardware_of_its_writer),
		cmocka_unit_test(test_unknown_file_without_run_record_restores_with_cpu_of_its_header),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
