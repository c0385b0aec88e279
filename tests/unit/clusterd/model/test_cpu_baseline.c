/* The CPUs of guests on real generations of hosts, alone and mixed. The models are those of the installed QEMU, which
 * also has to accept the result. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>

#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "hypervisor/qemu/qemu_facts.h"
#include "lib/base/cleanup.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/guest/run_record.h"
#include "tests/unit/model_fixture.h"
#include "tests/unit/real_cpus.h"

#define QEMU "qemu-system-x86_64"
#define UUID "00000000-0000-4000-8000-000000000001"
#define TIB (UINT64_C(1) << 40)
#define MIGRATE(host, more) "{'migrate_start': {'domain': 'web1', 'destination': '" host "'" more "}}"

static Gantry__HostFacts *installed;
static uv_loop_t loop;

static void on_facts(void *data, int rc, Gantry__HostFacts *facts, const struct err *err)
{
	installed = facts;
}

static int probe_installed_qemu(void **state)
{
	struct err err;

	uv_loop_init(&loop);
	if (qemu_facts_probe_capabilities(&loop, QEMU, &(struct accel_info){.accel = "tcg"}, on_facts, NULL, &err) == 0)
		uv_run(&loop, UV_RUN_DEFAULT);
	return !installed;
}

static int free_facts(void **state)
{
	gantry__host_facts__free_unpacked(installed, NULL);
	return uv_loop_close(&loop);
}

static struct cpu_features features_named(const char *names)
{
	_cleanup_free_ char *copy = str_dup(names);
	struct cpu_features set = {0};
	char *rest;

	for (char *name = strtok_r(copy, " ", &rest); name; name = strtok_r(NULL, " ", &rest))
		if (!cpu_features_add(&set, name))
			fail_msg("there is no feature %s", name);
	return set;
}

/* Returns the facts of a host with this CPU, without the features in `lacks`. */
static Gantry__HostFacts *facts_of(enum generation g, const char *lacks)
{
	Gantry__HostFacts *facts = pb_clone(installed);

	pb_set_string(&facts->cpu->vendor, real_cpus[g].vendor);
	pb_set_string(&facts->cpu->name, real_cpus[g].name);
	cpu_features_pack(cpu_features_difference(features_named(real_cpus[g].features), features_named(lacks)),
			  &facts->cpu->features);
	facts->cpu->phys_bits = real_cpus[g].phys_bits;
	facts->cpu->tsc_khz = real_cpus[g].tsc_khz;
	facts->cpu->tsc_scaling = real_cpus[g].tsc_scaling;
	return facts;
}

/* Takes the facts over. */
static void report(struct fixture *f, const char *host, Gantry__HostFacts *facts)
{
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdHostInfo info = GANTRY__CMD_HOST_INFO__INIT;
	Gantry__Host h = GANTRY__HOST__INIT;

	h.name = (char *)host;
	h.agent_connected = true;
	h.memory_bytes = UINT64_C(8) << 30;
	h.cpus = 4;
	h.accel = "kvm";
	h.qemu_version = "7.2.22";
	h.facts = facts;
	info.host = &h;
	c.body_case = GANTRY__COMMAND__BODY_HOST_INFO;
	c.host_info = &info;
	assert_int_equal(fixture_apply(f, &c), 0);
	gantry__host_facts__free_unpacked(facts, NULL);
}

static void cluster_of(struct fixture *f, enum generation a, enum generation b, enum generation c)
{
	fixture_start(f);
	fixture_three_hosts(f);
	report(f, "hostA", facts_of(a, ""));
	report(f, "hostB", facts_of(b, ""));
	report(f, "hostC", facts_of(c, ""));
}

static Gantry__Domain *web1(struct fixture *f)
{
	return (Gantry__Domain *)model_domain(&f->m, "web1");
}

static void report_state(struct fixture *f, const char *state)
{
	_cleanup_free_ char *text =
		str_printf("{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': %llu, "
			   "'state': '%s'}}",
			   web1(f)->host, (unsigned long long)web1(f)->generation, state);

	fixture_ok(f, text);
}

static const Gantry__GuestCpu *place(struct fixture *f, const char *host)
{
	_cleanup_free_ char *text =
		str_printf("{'domain_place': {'uuid': '" UUID "', 'host': '%s', 'generation': %llu}}", host,
			   (unsigned long long)web1(f)->generation + 1);

	fixture_ok(f, text);
	return web1(f)->run->cpu;
}

static void define(struct fixture *f, const char *more)
{
	_cleanup_free_ char *text = str_printf("{'domain_create': {'spec': {'name': 'web1', 'uuid': '" UUID
					       "', 'type': 'hvm', 'memory_bytes': 1073741824, 'vcpus': 1%s}}}",
					       more);

	fixture_ok(f, text);
}

static const Gantry__GuestCpu *start(struct fixture *f, const char *host)
{
	fixture_ok(f, "{'domain_start': {'domain': 'web1'}}");
	place(f, host);
	report_state(f, "running");
	return web1(f)->run->cpu;
}

static const Gantry__GuestCpu *boot(struct fixture *f, const char *more, const char *host)
{
	define(f, more);
	return start(f, host);
}

static void stop(struct fixture *f)
{
	fixture_ok(f, "{'domain_goal': {'domain': 'web1', 'goal': 'stopped', 'how': 'destroy'}}");
	report_state(f, "stopped");
}

static void save(struct fixture *f)
{
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'nfs', 'type': 'dir', 'target': '/mnt/vm', 'shared': true}}}");
	fixture_ok(f, "{'domain_save': {'domain': 'web1', 'pool': 'nfs'}}");
	_cleanup_free_ char *text = str_printf("{'image_report': {'task_id': %llu, 'host': '%s', 'ok': true}}",
					       (unsigned long long)web1(f)->task_id, web1(f)->host);

	fixture_ok(f, text);
	report_state(f, "stopped");
}

static bool has(const Gantry__GuestCpu *cpu, const char *feature)
{
	return cpu_features_count(
		cpu_features_intersection(cpu_features_unpack(cpu->features), features_named(feature)));
}

static bool host_has(enum generation g, const char *feature)
{
	return cpu_features_has(features_named(real_cpus[g].features), feature);
}

/* Returns the worst result of the check "cpu" of a migration, and its text. */
static int check_cpu(struct fixture *f, const char *host, char text[static 512])
{
	struct migration_findings found = {0};
	int result = -1;

	migration_check_cluster_state(&f->m, web1(f), host, NULL, &found);
	for (size_t i = 0; i < found.n; i++) {
		if (strcmp(found.v[i].check, "cpu") != 0 || (int)found.v[i].result <= result)
			continue;
		snprintf(text, 512, "%s", found.v[i].text);
		result = (int)found.v[i].result;
	}
	return result;
}

static void assert_check(struct fixture *f, const char *host, Gantry__CheckResult result, const char *part)
{
	char text[512] = "";

	if (check_cpu(f, host, text) != (int)result || !strstr(text, part))
		fail_msg("%s: expected '%s', got '%s'", host, part, text);
}

#define FITS(f, host) assert_check(f, host, GANTRY__CHECK_RESULT__CHECK_OK, "")
#define WARNS(f, host, part) assert_check(f, host, GANTRY__CHECK_RESULT__CHECK_WARNING, part)
#define REFUSES(f, host, part) assert_check(f, host, GANTRY__CHECK_RESULT__CHECK_FAILED, part)

/* ---- the baseline ---- */

static void check_pair(enum generation a, enum generation b)
{
	static const char *const mitigations[] = {"spec-ctrl", "stibp",	   "ssbd",	"md-clear",
						  "ibpb",      "amd-ssbd", "virt-ssbd", "amd-stibp"};
	static const char *const not_vulnerable[] = {"rdctl-no", "ibrs-all", "mds-no", "pschange-mc-no"};
	bool same = !strcmp(real_cpus[a].vendor, real_cpus[b].vendor), intel = a < NAPLES;
	enum generation other = same ? b : a, oldest = other < a ? other : a;
	const Gantry__GuestCpu *cpu;
	struct fixture f;

	cluster_of(&f, a, b, b);
	cpu = boot(&f, "", "hostA");
	if (cpu->level != real_cpus[oldest].level ||
	    strncmp(cpu->model, real_cpus[oldest].model, strlen(real_cpus[oldest].model)) != 0)
		fail_msg("%s and %s give %s,%s of level %u", real_cpus[a].name, real_cpus[b].name, cpu->model,
			 cpu->flags, cpu->level);
	assert_false(has(cpu, "hle rtm taa-no tsx-ctrl mpx vmx svm npt vmx-ept invtsc sgx"));
	for (size_t i = 0; i < ARRAY_SIZE(mitigations); i++)
		assert_int_equal(has(cpu, mitigations[i]),
				 host_has(a, mitigations[i]) && host_has(other, mitigations[i]));
	for (size_t i = 0; i < ARRAY_SIZE(not_vulnerable); i++)
		assert_int_equal(has(cpu, not_vulnerable[i]),
				 intel && host_has(a, not_vulnerable[i]) && host_has(other, not_vulnerable[i]));
	if (same)
		assert_int_not_equal(check_cpu(&f, "hostB", (char[512]){0}), GANTRY__CHECK_RESULT__CHECK_FAILED);
	else
		REFUSES(&f, "hostB", "vendor");
	fixture_end(&f);
}

static void test_each_pair_of_generations_keeps_level_and_mitigations_without_tsx(void **state)
{
	for (enum generation a = 0; a < GENERATIONS; a++)
		for (enum generation b = 0; b < GENERATIONS; b++)
			check_pair(a, b);
}

static void test_one_missing_flag_costs_no_generation(void **state)
{
	const Gantry__GuestCpu *cpu;
	struct fixture f;

	cluster_of(&f, SKX, SKX, SKX);
	report(&f, "hostC", facts_of(SKX, "vme pse36"));
	cpu = boot(&f, "", "hostA");
	assert_int_equal(cpu->level, 4);
	assert_non_null(strstr(cpu->model, "Skylake-Server"));
	assert_non_null(strstr(cpu->flags, "-pse36"));
	fixture_end(&f);
}

static void test_baseline_uses_only_models_that_each_qemu_knows(void **state)
{
	Gantry__HostFacts *older = facts_of(ICX, "");
	const Gantry__GuestCpu *cpu;
	struct fixture f;

	for (size_t i = older->n_cpu_models; i-- > 0;)
		if (!strncmp(older->cpu_models[i]->name, "Icelake", 7))
			PB_REMOVE(older, cpu_models, i);
	cluster_of(&f, ICX, ICX, ICX);
	boot(&f, "", "hostA");
	report(&f, "hostC", older);
	REFUSES(&f, "hostC", "its QEMU does not know the CPU model Icelake-Server");
	stop(&f);
	cpu = start(&f, "hostA");
	assert_null(strstr(cpu->model, "Icelake"));
	assert_true(has(cpu, "avx512vbmi2"));
	FITS(&f, "hostC");
	fixture_end(&f);
}

static void test_view_names_the_host_that_limits_the_baseline(void **state)
{
	Gantry__CtlCpuBaselineIs *view;
	struct fixture f;

	cluster_of(&f, HSW, HSW, ROME);
	report(&f, "hostB", facts_of(HSW, "popcnt md-clear"));
	view = cpu_baseline_describe(&f.m);
	assert_int_equal(view->n_baselines, 2);
	assert_string_equal(view->baselines[0]->hosts[0]->missing, "");
	assert_string_equal(view->baselines[0]->hosts[1]->missing, "md-clear popcnt");
	assert_int_equal(view->baselines[0]->level, 1);
	assert_non_null(strstr(view->baselines[0]->warnings[0], "below x86-64-v2"));
	assert_string_equal(view->baselines[1]->vendor, "AuthenticAMD");
	assert_int_equal(view->baselines[1]->n_warnings, 0);
	gantry__ctl_cpu_baseline_is__free_unpacked(view, NULL);
	assert_int_equal(model_host(&f.m, "hostB")->conditions[0]->type, CONDITION(HOST_CPU_BELOW_V2));
	assert_int_equal(model_host(&f.m, "hostA")->n_conditions, 0);
	fixture_end(&f);
}

/* ---- requests ---- */

static void test_host_cpu_is_expanded_at_boot_and_kept_by_its_image(void **state)
{
	Gantry__GuestCpu *booted;
	struct fixture f;

	cluster_of(&f, SKX, HSW, SNB);
	booted = pb_clone(boot(&f, ", 'cpu_model': 'host,migratable=on'", "hostB"));
	assert_non_null(strstr(booted->model, "Haswell"));
	assert_null(strstr(booted->flags, "migratable"));
	assert_false(has(booted, "vmx invtsc"));
	FITS(&f, "hostA");
	REFUSES(&f, "hostC", "avx2");
	save(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "hostC: its CPU lacks",
			"{'domain_restore': {'image': 'web1', 'host': 'hostC'}}");
	fixture_ok(&f, "{'domain_restore': {'image': 'web1', 'host': 'hostA'}}");
	assert_true(pb_equal(place(&f, "hostA"), booted));
	gantry__guest_cpu__free_unpacked(booted, NULL);
	fixture_end(&f);
}

static void test_model_with_flags_is_checked_in_placement(void **state)
{
	const Gantry__GuestCpu *cpu;
	struct fixture f;

	cluster_of(&f, SKX, SKX, HSW);
	report(&f, "hostB", facts_of(SKX, "md-clear pku"));
	define(&f, ", 'cpu_model': 'Skylake-Server-noTSX-IBRS,+md_clear,pku=off,l3-cache=off'");
	fixture_refused(&f, STATUS(CONSTRAINT), "hostB: its CPU lacks md-clear, which gantry_cpu asks for",
			"{'domain_start': {'domain': 'web1', 'host': 'hostB'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "avx512", "{'domain_start': {'domain': 'web1', 'host': 'hostC'}}");
	cpu = start(&f, "hostA");
	assert_string_equal(cpu->model, "Skylake-Server-v3");
	assert_string_equal(cpu->flags, "+md-clear,-pku,l3-cache=off");
	REFUSES(&f, "hostB", "its CPU lacks md-clear;");
	fixture_end(&f);
}

static void test_nested_virtualization_is_given_on_request(void **state)
{
	const Gantry__GuestCpu *cpu;
	struct fixture f;

	cluster_of(&f, SKX, HSW, SKX);
	report(&f, "hostC", facts_of(SKX, "vmx vmx-ept"));
	define(&f, ", 'nested_hvm': true");
	fixture_refused(&f, STATUS(CONSTRAINT), "no nested virtualization",
			"{'domain_start': {'domain': 'web1', 'host': 'hostC'}}");
	cpu = start(&f, "hostA");
	assert_true(has(cpu, "vmx") && has(cpu, "vmx-ept"));
	assert_false(has(cpu, "vmx-tsc-scaling"));
	REFUSES(&f, "hostC", "no nested virtualization");
	assert_int_not_equal(check_cpu(&f, "hostB", (char[512]){0}), GANTRY__CHECK_RESULT__CHECK_FAILED);
	fixture_end(&f);
	cluster_of(&f, ROME, ROME, ROME);
	assert_true(has(boot(&f, ", 'nested_hvm': true", "hostA"), "svm"));
	REFUSES(&f, "hostB", "guests of its own");
	fixture_end(&f);
}

static void test_tsc_frequency_blocks_only_guests_that_rely_on_it(void **state)
{
	struct fixture f;

	cluster_of(&f, HSW, SNB, SKX);
	boot(&f, ", 'cpu_model': 'SandyBridge'", "hostA");
	WARNS(&f, "hostB", "2600 MHz");
	FITS(&f, "hostC");
	fixture_end(&f);
	cluster_of(&f, HSW, SNB, SKX);
	_cleanup_free_ char *option =
		guest_cpu_to_qemu_option(boot(&f, ", 'cpu_model': 'SandyBridge,+invtsc'", "hostA"), true);

	assert_string_equal(option, "SandyBridge-v1,vendor=GenuineIntel,host-phys-bits=on,host-phys-bits-limit=46,"
				    "tsc-frequency=2500000000,+invtsc,enforce");
	REFUSES(&f, "hostB", "cannot be scaled to the guest's 2500000 kHz");
	FITS(&f, "hostC");
	fixture_end(&f);
}

static void test_address_width_is_the_least_of_hosts_unless_memory_needs_more(void **state)
{
	Gantry__HostFacts *narrow = facts_of(HSW, "");
	struct fixture f;

	narrow->cpu->phys_bits = 39;
	cluster_of(&f, HSW, HSW, HSW);
	assert_int_equal(boot(&f, "", "hostA")->phys_bits, 46);
	report(&f, "hostC", pb_clone(narrow));
	REFUSES(&f, "hostC", "39 bits");
	stop(&f);
	assert_int_equal(start(&f, "hostA")->phys_bits, 39);
	fixture_end(&f);
	cluster_of(&f, HSW, HSW, HSW);
	report(&f, "hostC", narrow);
	f.m.state->hosts[0]->memory_bytes = UINT64_C(1) << 40;
	define(&f, ", 'max_memory_bytes': 1099511627776");
	fixture_refused(&f, STATUS(CONSTRAINT), "39 bits of physical address, the domain's maxmem needs 42",
			"{'domain_start': {'domain': 'web1', 'host': 'hostC'}}");
	assert_int_equal(start(&f, "hostA")->phys_bits, 42);
	fixture_end(&f);
}

static void test_other_vendor_needs_force(void **state)
{
	struct fixture f;

	cluster_of(&f, SKX, ROME, ROME);
	boot(&f, "", "hostA");
	fixture_refused(&f, STATUS(CONSTRAINT), "its CPU lacks", MIGRATE("hostB", ", 'options': {'any_vendor': true}"));
	fixture_end(&f);
	cluster_of(&f, SKX, ROME, ROME);
	boot(&f, ", 'cpu_model': 'Nehalem'", "hostA");
	fixture_refused(&f, STATUS(CONSTRAINT), "--any-vendor", MIGRATE("hostB", ""));
	fixture_refused(&f, STATUS(CONSTRAINT), "vendor", MIGRATE("hostB", ", 'options': {'to_cordoned': true}"));
	fixture_refused(&f, STATUS(CONSTRAINT), "vendor", MIGRATE("", ""));
	fixture_ok(&f, MIGRATE("hostB", ", 'options': {'any_vendor': true}"));
	fixture_end(&f);
	cluster_of(&f, SKX, ROME, ROME);
	boot(&f, ", 'cpu_model': 'Nehalem'", "hostA");
	save(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "vendor", "{'domain_restore': {'image': 'web1', 'host': 'hostB'}}");
	fixture_ok(&f, "{'domain_restore': {'image': 'web1', 'host': 'hostB', 'any_vendor': true}}");
	assert_string_equal(place(&f, "hostB")->vendor, "GenuineIntel");
	fixture_end(&f);
}

/* ---- pinning, and conditions ---- */

static bool is_unmatched(struct fixture *f)
{
	return condition_find(web1(f)->conditions, web1(f)->n_conditions, CONDITION(DOMAIN_CPU_UNMATCHED));
}

static void test_guest_that_cannot_leave_its_host_has_a_condition(void **state)
{
	struct fixture f;

	cluster_of(&f, SKX, SKX, SKX);
	boot(&f, "", "hostA");
	report(&f, "hostB", facts_of(SKX, "pku"));
	assert_false(is_unmatched(&f));
	report(&f, "hostC", facts_of(ROME, ""));
	assert_true(is_unmatched(&f));
	assert_non_null(strstr(web1(&f)->conditions[0]->message, "hostB: its CPU lacks pku"));
	report(&f, "hostC", facts_of(CLX, ""));
	assert_false(is_unmatched(&f));
	fixture_ok(&f, "{'host_remove': {'name': 'hostC', 'node_id': 3}}");
	assert_true(is_unmatched(&f));
	stop(&f);
	assert_false(is_unmatched(&f));
	start(&f, "hostA");
	assert_false(is_unmatched(&f));
	fixture_end(&f);
	cluster_of(&f, SKX, HSW, HSW);
	boot(&f, ", 'cpu_model': 'host'", "hostA");
	assert_true(is_unmatched(&f));
	fixture_end(&f);
}

static void test_pinned_baseline_does_not_follow_the_hosts(void **state)
{
	Gantry__CtlCpuBaselineIs *view;
	Gantry__GuestCpu *before;
	struct fixture f;

	cluster_of(&f, SKX, CLX, ROME);
	before = pb_clone(boot(&f, "", "hostA"));
	view = cpu_baseline_describe(&f.m);
	assert_int_equal(fixture_set(&f, "cpu-baseline", view->baselines[0]->pin), 0);
	gantry__ctl_cpu_baseline_is__free_unpacked(view, NULL);
	report(&f, "hostB", facts_of(CLX, "pku"));
	assert_int_equal(model_host(&f.m, "hostB")->conditions[0]->type, CONDITION(HOST_CPU_BELOW_BASELINE));
	assert_int_equal(model_host(&f.m, "hostC")->n_conditions, 0);
	stop(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "its CPU lacks pku, which the setting cpu-baseline asks for",
			"{'domain_start': {'domain': 'web1', 'host': 'hostB'}}");
	assert_true(pb_equal(start(&f, "hostA"), before));
	assert_int_equal(fixture_set(&f, "cpu-baseline", "Haswell-v4"), STATUS(CONSTRAINT));
	assert_non_null(strstr(f.result->text, "hostC"));
	assert_int_equal(fixture_set(&f, "cpu-baseline", "GenuineIntel:Haswel"), STATUS(CONSTRAINT));
	assert_int_equal(fixture_set(&f, "cpu-baseline", "GenuineIntel:Haswell-v4"), 0);
	assert_int_equal(model_host(&f.m, "hostB")->n_conditions, 0);
	view = cpu_baseline_describe(&f.m);
	assert_non_null(strstr(view->baselines[0]->warnings[0], "md-clear"));
	gantry__ctl_cpu_baseline_is__free_unpacked(view, NULL);
	gantry__guest_cpu__free_unpacked(before, NULL);
	fixture_end(&f);
}

static void test_host_below_the_pin_accepts_guests_that_booted_with_less(void **state)
{
	struct fixture f;

	cluster_of(&f, SKX, SKX, SKX);
	assert_int_equal(fixture_set(&f, "cpu-baseline", "Haswell-v4"), 0);
	boot(&f, "", "hostA");
	assert_int_equal(fixture_set(&f, "cpu-baseline", "Skylake-Server-v4"), 0);
	report(&f, "hostB", facts_of(SKX, "pku"));
	report(&f, "hostC", facts_of(SKX, "pku"));
	FITS(&f, "hostB");
	save(&f);
	fixture_ok(&f, "{'domain_restore': {'image': 'web1', 'host': 'hostB'}}");
	place(&f, "hostB");
	report_state(&f, "running");
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, MIGRATE("", ""));
	fixture_end(&f);
}

static void test_cpu_of_a_foreign_record_cannot_add_options(void **state)
{
	struct fixture f;
	struct err err;

	cluster_of(&f, SKX, SKX, SKX);
	boot(&f, ", 'nested_hvm': true", "hostA");
	assert_int_equal(run_record_check(web1(&f)->run, web1(&f)->spec, &err), 0);
	pb_set_string(&web1(&f)->run->cpu->vendor, "GenuineI,vmx");
	assert_int_equal(run_record_check(web1(&f)->run, web1(&f)->spec, &err), -EINVAL);
	pb_set_string(&web1(&f)->run->cpu->vendor, "");
	pb_set_string(&web1(&f)->run->cpu->flags, "+aes -kernel /etc/shadow");
	assert_int_equal(run_record_check(web1(&f)->run, web1(&f)->spec, &err), -EINVAL);
	fixture_end(&f);
}

/* ---- with the installed QEMU ---- */

/* Collects the features that QEMU's vCPU has, or would have if the emulator could. */
static void on_qemu_ended(void *data, const struct subprocess_result *result)
{
	struct cpu_features *seen = data;

	if (result->rc || result->exit_status)
		fail_msg("QEMU fails: %s",
			 result->err_out + (strlen(result->err_out) > 300 ? strlen(result->err_out) - 300 : 0));
	for (const char *line = result->out; *line; line = strchrnul(line, '\n') + 1) {
		json_t *reply = json_loadb(line, strcspn(line, "\n"), 0, NULL), *name;
		size_t i;

		if (json_is_true(json_object_get(reply, "return")))
			cpu_features_add(seen, json_string_value(json_object_get(reply, "id")));
		json_array_foreach (json_object_get(reply, "return"), i, name)
			cpu_features_add(seen, json_string_value(name));
		json_decref(reply);
	}
}

static struct cpu_features run_qemu(const Gantry__GuestCpu *cpu, bool kvm, uint64_t memory_bytes)
{
	_cleanup_free_ char *option = guest_cpu_to_qemu_option(cpu, kvm),
			    *ram = str_printf("memory-backend-ram,id=ram,reserve=off,size=%llu",
					      (unsigned long long)memory_bytes);
	const char *const argv[] = {QEMU,      "-M",	      "q35,memory-backend=ram",
				    "-object", ram,	      "-accel",
				    "tcg",     "-cpu",	      option,
				    "-S",      "-nodefaults", "-display",
				    "none",    "-qmp",	      "stdio",
				    NULL};
	struct buf names = {0}, commands = {0};
	struct cpu_features seen = {0};
	struct err err;
	char *rest;

	*strstr(option, ",enforce") = '\0';
	cpu_features_format(cpu_features_union(cpu_features_unpack(cpu->features),
					       cpu_features_union(features_named(ICE_LAKE CASCADE_LAKE ZEN_3 "monitor"),
								  cpu_features_of_kind(CPU_FEATURES_NESTED))),
			    " ", SIZE_MAX, &names);
	buf_printf(&names, " unavailable-features");
	buf_printf(&commands, "{\"execute\":\"qmp_capabilities\"}\n");
	for (char *name = strtok_r((char *)buf_str(&names), " ", &rest); name; name = strtok_r(NULL, " ", &rest))
		buf_printf(&commands,
			   "{\"execute\":\"qom-get\",\"id\":\"%s\",\"arguments\":{\"path\":\"/machine/unattached/"
			   "device[0]\",\"property\":\"%s\"}}\n",
			   name, name);
	buf_printf(&commands, "{\"execute\":\"quit\"}\n");
	assert_int_equal(subprocess_run(&loop,
					&(struct subprocess_options){.argv = argv, .stdin_text = buf_str(&commands)},
					on_qemu_ended, &seen, NULL, &err),
			 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	buf_free(&names);
	buf_free(&commands);
	return seen;
}

static void test_qemu_gives_exactly_the_recorded_features(void **state)
{
	for (unsigned i = 0; i < 2 * GENERATIONS; i++) {
		struct cpu_features wanted, seen;
		const Gantry__GuestCpu *cpu;
		struct buf differences = {0};
		struct fixture f;

		cluster_of(&f, i / 2, i / 2, i / 2);
		cpu = boot(&f, i % 2 ? ", 'nested_hvm': true, 'cpu_model': 'host'" : "", "hostA");
		/* The emulator accepts these, and drops them without a word. */
		wanted = cpu_features_difference(cpu_features_unpack(cpu->features), features_named(KVM_PARAVIRT));
		seen = run_qemu(cpu, i % 2, 64 << 20);
		cpu_features_format(cpu_features_difference(seen, wanted), " +", SIZE_MAX, &differences);
		cpu_features_format(cpu_features_difference(wanted, seen), " -", SIZE_MAX, &differences);
		if (differences.len)
			fail_msg("%s,%s:%s", cpu->model, cpu->flags, buf_str(&differences));
		fixture_end(&f);
	}
}

static void test_qemu_accepts_the_address_width_of_large_domains(void **state)
{
	static const uint64_t sizes[] = {TIB / 2 - (30ull << 30), TIB - (40ull << 30), TIB, 2 * TIB - (40ull << 30)};

	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		Gantry__GuestCpu cpu = GANTRY__GUEST_CPU__INIT;

		cpu.model = "EPYC-v1";
		cpu.phys_bits = guest_cpu_phys_bits_for_spec(&(Gantry__DomainSpec){.memory_bytes = sizes[i]});
		run_qemu(&cpu, false, sizes[i]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_each_pair_of_generations_keeps_level_and_mitigations_without_tsx),
		cmocka_unit_test(test_one_missing_flag_costs_no_generation),
		cmocka_unit_test(test_baseline_uses_only_models_that_each_qemu_knows),
		cmocka_unit_test(test_view_names_the_host_that_limits_the_baseline),
		cmocka_unit_test(test_host_cpu_is_expanded_at_boot_and_kept_by_its_image),
		cmocka_unit_test(test_model_with_flags_is_checked_in_placement),
		cmocka_unit_test(test_nested_virtualization_is_given_on_request),
		cmocka_unit_test(test_tsc_frequency_blocks_only_guests_that_rely_on_it),
		cmocka_unit_test(test_address_width_is_the_least_of_hosts_unless_memory_needs_more),
		cmocka_unit_test(test_other_vendor_needs_force),
		cmocka_unit_test(test_guest_that_cannot_leave_its_host_has_a_condition),
		cmocka_unit_test(test_pinned_baseline_does_not_follow_the_hosts),
		cmocka_unit_test(test_host_below_the_pin_accepts_guests_that_booted_with_less),
		cmocka_unit_test(test_cpu_of_a_foreign_record_cannot_add_options),
		cmocka_unit_test(test_qemu_gives_exactly_the_recorded_features),
		cmocka_unit_test(test_qemu_accepts_the_address_width_of_large_domains),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, probe_installed_qemu, free_facts);
}
