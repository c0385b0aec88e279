/* What the model makes of an agent's probe: stale facts, conditions, missing components, emulation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/cluster/condition.h"
#include "clusterd/core/manager/manager.h"
#include "tests/unit/model_fixture.h"

#define UUID "00000000-0000-4000-8000-000000000001"
#define PROBED "'accel': 'tcg', 'qemu_version': '7.2.22'"
#define FACTS "'facts': {'machines': 'pc-q35-7.2'}"
#define CREATE(more, host)                                                                                             \
	"{'domain_create': {'spec': {'name': 'vm', 'uuid': '" UUID "', 'type': 'hvm', 'memory_bytes': 1073741824, "    \
	"'vcpus': 1" more "}, 'start': true, 'host': '" host "'}}"
#define PLACE(host) "{'domain_place': {'uuid': '" UUID "', 'host': '" host "', 'generation': 1}}"

static int setup(void **state)
{
	struct fixture *f = mem_alloc(sizeof(*f));

	fixture_start(f);
	fixture_three_hosts(f);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	fixture_end(*state);
	free(*state);
	return 0;
}

/* Applies what follows from a report of hostB with these fields. Returns the number of commands. */
static size_t report(struct fixture *f, const char *fields)
{
	char *text = str_printf("{'host': {'memory_bytes': 8589934592, 'cpus': 4, %s}}", fields);
	Gantry__AgentReport *r;
	Gantry__Command **commands;
	json_t *json;
	size_t n;

	for (char *p = text; *p; p++)
		*p = *p == '\'' ? '"' : *p;
	json = fixture_json(text);
	r = fixture_message(json, &gantry__agent_report__descriptor);
	model_commands_from_agent_report(&f->m, "hostB", r, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(fixture_apply(f, commands[i]), 0);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	gantry__agent_report__free_unpacked(r, NULL);
	json_decref(json);
	free(text);
	return n;
}

/* The same report again must change nothing, or the host would fill the log. */
static const Gantry__Host *report_twice(struct fixture *f, const char *fields)
{
	report(f, fields);
	assert_int_equal(report(f, fields), 0);
	return model_host(&f->m, "hostB");
}

static void test_host_gets_no_domain_until_facts_of_its_boot_arrive(void **state)
{
	struct fixture *f = *state;
	const Gantry__Host *h = report_twice(f, "'boot': 'one', " PROBED ", " FACTS);

	assert_false(h->probing);
	assert_true(report_twice(f, "'boot': 'two', 'probing': true")->probing);
	assert_string_equal(h->accel, "tcg");
	assert_non_null(h->facts);
	fixture_ok(f, CREATE("", "hostB"));
	fixture_refused(f, STATUS(CONSTRAINT), "still probing QEMU", PLACE("hostB"));
	assert_true(report_twice(f, "'boot': 'two', " PROBED)->probing);
	assert_false(report_twice(f, "'boot': 'two', " PROBED ", " FACTS)->probing);
	fixture_ok(f, PLACE("hostB"));
}

static void test_facts_survive_agent_restart_but_not_boot(void **state)
{
	report_twice(*state, "'boot': 'one', " PROBED ", " FACTS);
	assert_false(report_twice(*state, "'boot': 'one', " PROBED)->probing);
	assert_true(report_twice(*state, "'boot': 'two', " PROBED)->probing);
}

static void test_condition_stays_until_agent_reports_it_resolved(void **state)
{
	struct fixture *f = *state;
	const Gantry__Host *h = report_twice(
		f, "'probing': true, 'conditions': [{'type': 'host_qemu_unusable', 'message': 'no libfdt'}]");

	assert_int_equal(h->n_conditions, 1);
	fixture_refused(f, STATUS(CONSTRAINT), "its QEMU is unusable: no libfdt", CREATE("", "hostB"));
	assert_int_equal(report_twice(f, "'probing': true")->n_conditions, 1);
	assert_int_equal(report_twice(f, "'conditions': [{'type': 'host_qemu_unusable'}]")->n_conditions, 0);
}

static void test_invalid_conditions_and_components_of_host_are_ignored(void **state)
{
	char *too_long = str_printf("'conditions': [{'type': 'host_qemu_unusable', 'message': '%*s'}]",
				    CONDITION_MESSAGE_CHARS + 1, "x");
	const Gantry__Host *h =
		report_twice(*state, PROBED ", 'missing_components': ['swtpm', 'x', 'swtpm'], "
					    "'conditions': [{'type': 'replica_damaged', 'message': 'x'}, "
					    "{'type': 'host_kvm_unavailable', 'message': 'a\\nb'}]");

	assert_int_equal(h->n_conditions, 0);
	assert_int_equal(h->n_missing_components, 1);
	fixture_okf(*state, "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 1, %s}}}", too_long);
	assert_int_equal(h->n_conditions, 0);
	free(too_long);
}

static void test_host_without_component_gets_no_domain_that_needs_it(void **state)
{
	struct fixture *f = *state;

	report_twice(f, PROBED ", 'missing_components': ['qxl', 'ovmf']");
	fixture_refused(f, STATUS(CONSTRAINT), "package qemu-system-modules-spice", CREATE(", 'vga': 'qxl'", "hostB"));
	fixture_refused(f, STATUS(CONSTRAINT), "package ovmf", CREATE(", 'firmware': 'uefi'", "hostB"));
	report_twice(f, PROBED ", 'missing_components': ['ovmf']");
	fixture_ok(f, CREATE(", 'vga': 'qxl'", "hostB"));
}

static void test_start_on_host_that_fell_back_to_emulation_warns(void **state)
{
	struct fixture *f = *state;
	const Gantry__Task *task;

	report_twice(f, PROBED ", 'conditions': [{'type': 'host_kvm_unavailable', 'message': 'no /dev/kvm'}]");
	fixture_ok(f, CREATE("", "hostB"));
	fixture_ok(f, PLACE("hostB"));
	task = f->m.state->tasks[f->m.state->n_tasks - 1];
	assert_int_equal(task->n_notes, 1);
	assert_string_equal(task->notes[0], "hostB has no KVM, so vm is emulated and many times slower");
}

static void test_start_in_cluster_that_requested_emulation_does_not_warn(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, CREATE("", "hostB"));
	fixture_ok(f, PLACE("hostB"));
	assert_int_equal(f->m.state->tasks[f->m.state->n_tasks - 1]->n_notes, 0);
}

/* Returns whether a new leader places the waiting domain on this host. */
static bool is_placed_on(const struct fixture *f, const char *host)
{
	static const uint32_t all[] = {1, 2, 3};
	struct manager_event event = {MANAGER_EVENT_MEMBERS, .now_ms = 1000, .epoch = 1,
				      .u.members = {.members = all, .n_members = 3, .synced = all, .n_synced = 3}};
	struct manager *mgr = manager_new();
	const struct manager_action *actions;
	bool placed = false;
	size_t n;

	manager_step(mgr, &f->m, &event, &actions, &n);
	for (size_t i = 0; i < n; i++)
		placed |= actions[i].command && actions[i].command->body_case == GANTRY__COMMAND__BODY_DOMAIN_PLACE &&
			  strcmp(actions[i].command->domain_place->host, host) == 0;
	manager_free(mgr);
	return placed;
}

static void test_start_waits_for_probe_of_kvm_host_instead_of_emulating(void **state)
{
	struct fixture *f = *state;
	Gantry__Host *h = model_host(&f->m, "hostB");

	fixture_ok(f, CREATE("", ""));
	h->probing = true;
	assert_true(is_placed_on(f, "hostA"));
	pb_set_string(&h->accel, "kvm");
	assert_false(is_placed_on(f, "hostA") || is_placed_on(f, "hostB") || is_placed_on(f, "hostC"));
	h->probing = false;
	assert_true(is_placed_on(f, "hostB"));
}

static void test_host_cpu_needs_kvm_without_changing_the_accelerator_setting(void **state)
{
	struct fixture *f = *state;

	fixture_refused(f, STATUS(CONSTRAINT), "requires KVM", CREATE(", 'cpu_model': 'host'", ""));
	pb_set_string(&model_host(&f->m, "hostB")->accel, "kvm");
	fixture_ok(f, CREATE(", 'cpu_model': 'host'", ""));
	assert_true(is_placed_on(f, "hostB"));
	assert_string_equal(model_domain(&f->m, "vm")->spec->accel, "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_host_gets_no_domain_until_facts_of_its_boot_arrive),
		TEST(test_facts_survive_agent_restart_but_not_boot),
		TEST(test_condition_stays_until_agent_reports_it_resolved),
		TEST(test_invalid_conditions_and_components_of_host_are_ignored),
		TEST(test_host_without_component_gets_no_domain_that_needs_it),
		TEST(test_start_on_host_that_fell_back_to_emulation_warns),
		TEST(test_start_in_cluster_that_requested_emulation_does_not_warn),
		TEST(test_start_waits_for_probe_of_kvm_host_instead_of_emulating),
		TEST(test_host_cpu_needs_kvm_without_changing_the_accelerator_setting),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
