/* Live updates in the model, their dry runs, and rolls that use them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/model/goals_sent.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/unit/leader_fixture.h"

#define SHARED ", 'live_update': 'on'"
#define UPDATE(name) "{'live_update_start': {'domain': '" name "'}}"
#define DESTROY(name) "{'domain_goal': {'domain': '" name "', 'goal': 'stopped', 'how': 'destroy'}}"
#define RUNS_NEW "'state': 'running', 'qemu_version': '10.0', 'shared_memory': true"
#define FAILS "'state': 'running', 'live_update_error': 'no luck'"
#define OUTDATED(message) ", 'conditions': [{'type': 'qemu_outdated', 'message': '" message "'}]"
#define STEP(x) GANTRY__ROLL_STEP__ROLL_STEP_##x

static void *parse(char *text, const ProtobufCMessageDescriptor *descriptor)
{
	for (char *p = text; (p = strchr(p, '\''));)
		*p = '"';
	json_t *json = fixture_json(text);
	void *message = fixture_message(json, descriptor);
	json_decref(json);
	free(text);
	return message;
}

static void install(struct fixture *f, const char *host, const char *version, const char *more)
{
	fixture_okf(f,
		    "{'host_info': {'host': {'name': '%s', 'agent_connected': true, 'memory_bytes': 8589934592, "
		    "'cpus': 4, 'accel': 'tcg', 'qemu_version': '%s'%s}}}",
		    host, version, more);
}

static Gantry__Task *task_of(struct fixture *f, const char *name)
{
	return model_domain_task(&f->m, model_domain(&f->m, name));
}

static Gantry__DomainGoal goal_of(struct fixture *f, const char *name)
{
	Gantry__DomainGoal goal;

	model__build_domain_goal(&f->m, model_domain(&f->m, name), &goal);
	return goal;
}

/* Applies a report of the domain's agent. ended: it answers the domain's task. */
static void report(struct fixture *f, const char *name, bool ended, const char *fields)
{
	const Gantry__Domain *d = model_domain(&f->m, name);
	Gantry__AgentReport *r = parse(str_printf("{'domains': [{%s}]}", fields), &gantry__agent_report__descriptor);
	Gantry__Command **commands = NULL;
	size_t n = 0;

	pb_set_string(&r->domains[0]->uuid, d->spec->uuid);
	r->domains[0]->generation = d->generation;
	r->domains[0]->live_update_task = ended ? d->task_id : 0;
	model_commands_from_agent_report(&f->m, d->host, r, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(fixture_apply(f, commands[i]), 0);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	gantry__agent_report__free_unpacked(r, NULL);
}

static const Gantry__Task *begin_update(struct fixture *f, unsigned n)
{
	fixture_running_domain(f, n, 1, "hostA", SHARED);
	fixture_okf(f, UPDATE("vm%u"), n);
	return model_task(&f->m, f->result->task_id);
}

static void cancel(struct fixture *f, const Gantry__Task *task)
{
	fixture_okf(f, "{'task_cancel': {'task_id': %d}}", (int)task->id);
}

static void finish_migration(struct fixture *f, const char *name)
{
	const Gantry__Task *task = task_of(f, name);

	assert_non_null(task);
	fixture_okf(f, "{'migrate_commit': {'task_id': %d, 'generation': %d}}", (int)task->id, (int)task->generation);
	fixture_okf(f, "{'task_done': {'task_id': %d}}", (int)task->id);
}

/* ---- the task */

static void test_update_keeps_host_and_generation_and_records_its_result(void **state)
{
	struct fixture *f = *state;
	const Gantry__Domain *d;
	const Gantry__Task *task;

	fixture_running_domain(f, 1, 1, "hostA", SHARED);
	d = model_domain(&f->m, "vm1");
	report(f, "vm1", false, "'state': 'running'" OUTDATED("old"));
	assert_int_equal(d->n_conditions, 1);
	fixture_ok(f, UPDATE("vm1"));
	task = goal_of(f, "vm1").live_update;
	report(f, "vm1", false, "'state': 'paused'");
	assert_int_equal(d->state, DOM(RUNNING));
	report(f, "vm1", true, RUNS_NEW OUTDATED("") ", 'live_update_figures': {'downtime_ms': 17}");
	assert_int_equal(task->state, TASK(DONE));
	assert_string_equal(task->old_qemu, "7.2");
	assert_string_equal(task->new_qemu, "10.0");
	assert_int_equal(task->figures->downtime_ms, 17);
	assert_int_equal(d->n_conditions, 0);
	assert_int_equal(d->generation, 1);
	assert_null(goal_of(f, "vm1").live_update);
}

static void test_agent_decides_whether_cancel_came_in_time(void **state)
{
	struct fixture *f = *state;
	const Gantry__Task *early = begin_update(f, 1), *late = begin_update(f, 2);

	cancel(f, early);
	cancel(f, late);
	assert_true(goal_of(f, "vm1").live_update->cancel_requested);
	report(f, "vm1", true, FAILS);
	report(f, "vm2", true, RUNS_NEW);
	assert_int_equal(early->state, TASK(CANCELLED));
	assert_int_equal(late->state, TASK(DONE));
}

static void test_only_host_of_domain_ends_its_update(void **state)
{
	struct fixture *f = *state;
	_cleanup_free_ char *forged =
		str_printf("{'live_update_report': {'task_id': %d, 'host': 'hostB'}}", (int)begin_update(f, 1)->id);

	fixture_refused(f, STATUS(RETRY), "no live update that runs on hostB", forged);
}

static void test_end_of_guest_ends_its_update(void **state)
{
	struct fixture *f = *state;
	const Gantry__Task *task = begin_update(f, 1);

	fixture_ok(f, DESTROY("vm1"));
	assert_int_equal(task->state, TASK(CANCELLED));
	task = begin_update(f, 2);
	report(f, "vm2", true, "'state': 'crashed'");
	assert_int_equal(task->state, TASK(FAILED));
	task = begin_update(f, 3);
	report(f, "vm3", false, "'state': 'starting'");
	assert_int_equal(task->state, TASK(FAILED));
	task = begin_update(f, 4);
	model_host(&f->m, "hostA")->in_step = false;
	fixture_ok(f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(f, "{'fence_confirm': {'host': 'hostA'}}");
	assert_int_equal(task->state, TASK(FAILED));
}

static void test_queued_update_reaches_agent_when_another_ends(void **state)
{
	struct fixture *f = *state;
	struct goals_sent sent = {0};

	f->m.own_host = "hostA";
	for (unsigned n = 1; n <= 4; n++)
		begin_update(f, n);
	assert_non_null(goal_of(f, "vm2").live_update);
	assert_null(goal_of(f, "vm3").live_update);
	cancel(f, task_of(f, "vm3"));
	assert_null(task_of(f, "vm3"));
	model_borrowed_goals_free(goals_sent_pack_if_changed(&sent, &f->m, "hostA"));
	fixture_ok(f, DESTROY("vm1"));
	model_borrowed_goals_free(goals_sent_pack_if_changed(&sent, &f->m, "hostA"));
	assert_non_null(goal_of(f, "vm4").live_update);
	assert_true(goals_sent_are_in_sync(&sent, &f->m, "hostA"));
	goals_sent_clear(&sent);
}

static void test_update_excludes_other_tasks(void **state)
{
	struct fixture *f = *state;

	begin_update(f, 1);
	fixture_refused(f, STATUS(RETRY), "getting a live update", UPDATE("vm1"));
	fixture_refused(f, STATUS(RETRY), "getting a live update",
			"{'migrate_start': {'domain': 'vm1', 'destination': 'hostB'}}");
	report(f, "vm1", true, FAILS);
	fixture_ok(f, "{'domain_goal': {'domain': 'vm1', 'goal': 'paused'}}");
	fixture_refused(f, STATUS(RETRY), "being paused", UPDATE("vm1"));
	report(f, "vm1", false, "'state': 'paused'");
	fixture_ok(f, UPDATE("vm1"));
}

/* ---- which domains, and how */

static void test_one_migration_gives_guest_shared_memory(void **state)
{
	struct fixture *f = *state;
	Gantry__AgentGoals *goals;

	fixture_running_domain(f, 1, 1, "hostA", "");
	fixture_running_domain(f, 2, 1, "hostA", ", 'live_update': 'off'");
	fixture_refused(f, STATUS(CONSTRAINT), "gantry_live_update=1", UPDATE("vm1"));
	assert_int_equal(fixture_set(f, "live-update", "on"), 0);
	assert_true(goal_of(f, "vm1").shared_memory);
	assert_false(goal_of(f, "vm2").shared_memory);
	fixture_refused(f, STATUS(CONSTRAINT), "until its next start", UPDATE("vm1"));
	fixture_ok(f, "{'migrate_start': {'domain': 'vm1', 'destination': 'hostB'}}");
	goals = model_borrow_agent_goals(&f->m, "hostB", 1, 1);
	assert_true(goals->migrations[0]->shared_memory);
	model_borrowed_goals_free(goals);
	finish_migration(f, "vm1");
	assert_true(goal_of(f, "vm1").run->shared_memory);
	report(f, "vm1", false, "'state': 'running', 'qemu_version': '7.2', 'shared_memory': false");
	assert_false(goal_of(f, "vm1").run->shared_memory);
}

static void test_refusal_names_what_prevents_update_in_place(void **state)
{
	struct fixture *f = *state;

	fixture_running_domain(f, 1, 1, "hostA", SHARED ", 'nomigrate': true");
	fixture_refused(f, STATUS(CONSTRAINT), "nomigrate", UPDATE("vm1"));
	fixture_running_domain(f, 2, 1, "hostA", SHARED ", 'shares': [{'tag': 'a', 'path': '/srv/a'}]");
	fixture_refused(f, STATUS(CONSTRAINT), "(share=), so only", UPDATE("vm2"));
	fixture_running_domain(f, 3, 1, "hostA", SHARED ", 'nics': [{'mac': '02:00:00:00:00:01', 'ifname': 'web'}]");
	fixture_refused(f, STATUS(CONSTRAINT), "vifname=", UPDATE("vm3"));
	fixture_running_domain(f, 5, 1, "hostA",
			       SHARED ", 'nics': [{'mac': '02:00:00:00:00:02', 'script': 'vif-bridge'}]");
	fixture_refused(f, STATUS(CONSTRAINT), "script=", UPDATE("vm5"));
	fixture_running_domain(f, 4, 1, "hostA", SHARED);
	install(f, "hostA", "7.2", ", 'probing': true");
	fixture_refused(f, STATUS(RETRY), "probing", UPDATE("vm4"));
	install(f, "hostA", "14.0", ", 'facts': {'machines': 'pc-q35-14.0'}");
	fixture_refused(f, STATUS(CONSTRAINT), "machine type", UPDATE("vm4"));
}

/* expected: for each domain of hostA its destination, or else its method. */
static void assert_plan(struct fixture *f, const char *options, const char *expected)
{
	Gantry__CtlPlanRequest *request = parse(str_printf("{'query': 'live_update_host', 'name': 'hostA'%s}", options),
						&gantry__ctl_plan_request__descriptor);
	Gantry__CtlPlanned *plan = NULL;
	struct buf text = {0};

	assert_int_equal(explain_placement_query(&f->m, &(struct explain_by){0}, request, &plan, NULL), 0);
	for (size_t i = 0; i < plan->n_updates; i++) {
		const Gantry__PlanUpdate *u = plan->updates[i];

		buf_printf(&text, " %s",
			   *u->destination ? u->destination
					   : pbjson_enum_to_string(&gantry__update_method__descriptor, u->method));
	}
	assert_string_equal(buf_str(&text) + 1, expected);
	buf_free(&text);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	gantry__ctl_plan_request__free_unpacked(request, NULL);
}

static void test_plan_of_host_skips_current_domains(void **state)
{
	struct fixture *f = *state;

	fixture_running_domain(f, 1, 1, "hostA", SHARED);
	fixture_running_domain(f, 2, 1, "hostA", SHARED);
	report(f, "vm2", false, "'state': 'running'" OUTDATED("replaced"));
	assert_plan(f, "", "current in_place");
	assert_plan(f, ", 'force': true", "in_place in_place");
	install(f, "hostA", "7.2", ", 'probing': true");
	assert_plan(f, "", "busy busy");
}

static void test_fallback_needs_host_with_new_qemu_and_capacity(void **state)
{
	struct fixture *f = *state;

	fixture_running_domain(f, 1, 3, "hostA", "");
	fixture_running_domain(f, 2, 3, "hostA", "");
	fixture_running_domain(f, 3, 4, "hostC", "");
	install(f, "hostA", "10.0", "");
	assert_plan(f, "", "impossible impossible");
	install(f, "hostC", "10.0", "");
	assert_plan(f, "", "hostC impossible");
	assert_plan(f, ", 'in_place': true", "impossible impossible");
}

/* ---- rolls */

static void finish_scripts(struct cluster *c, const char *host)
{
	fixture_okf(&c->f, "{'roll_report': {'host': '%s', 'step_index': %d, 'ok': true}}", host,
		    (int)c->f.m.state->roll->step_index);
	pass_seconds(c, 3);
}

static const Gantry__Roll *roll_host_a(struct cluster *c)
{
	fixture_ok(&c->f, "{'roll_start': {'live_update': true, 'hosts': ['hostA', 'hostB']}}");
	finish_scripts(c, "hostA");
	return c->f.m.state->roll;
}

static void test_roll_updates_in_place_after_probe_without_drain(void **state)
{
	struct cluster *c = *state;
	const Gantry__Roll *roll;

	for (unsigned n = 1; n <= 3; n++)
		fixture_running_domain(&c->f, n, 1, "hostA", SHARED);
	install(&c->f, "hostA", "7.2", ", 'probing': true");
	roll = roll_host_a(c);
	assert_int_equal(roll->step, STEP(HEALTH));
	assert_int_equal(model_host(&c->f.m, "hostA")->mode, MODE(ACTIVE));
	install(&c->f, "hostA", "10.0", "");
	pass_seconds(c, 3);
	assert_null(task_of(&c->f, "vm3"));
	report(&c->f, "vm1", true, RUNS_NEW);
	report(&c->f, "vm2", true, RUNS_NEW);
	pass_seconds(c, 20);
	assert_null(task_of(&c->f, "vm1"));
	assert_int_equal(roll->at, 0);
	report(&c->f, "vm3", true, RUNS_NEW);
	pass_seconds(c, 1);
	finish_scripts(c, "hostB");
	assert_int_equal(roll->step, STEP(DONE));
	assert_int_equal(roll->not_updated, 0);
}

static void test_guest_that_ignores_shutdown_of_ended_drain_pauses_roll(void **state)
{
	struct cluster *c = *state;
	const Gantry__Roll *roll;

	fixture_running_domain(&c->f, 1, 1, "hostA", SHARED);
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'draining'}}");
	fixture_ok(&c->f,
		   "{'domain_goal': {'domain': 'vm1', 'goal': 'stopped', 'how': 'shutdown', 'host_stops': true}}");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'active'}}");
	roll = roll_host_a(c);
	pass_seconds(c, 280);
	assert_false(roll->paused);
	pass_seconds(c, 30);
	assert_non_null(strstr(roll->why_paused, "'clusterctl destroy vm1'"));
}

static void test_failed_update_pauses_roll_and_resume_repeats_it(void **state)
{
	struct cluster *c = *state;
	const Gantry__Roll *roll;

	fixture_running_domain(&c->f, 1, 1, "hostA", SHARED);
	roll = roll_host_a(c);
	report(&c->f, "vm1", true, FAILS);
	pass_seconds(c, 20);
	assert_non_null(strstr(roll->why_paused, "no luck"));
	assert_null(task_of(&c->f, "vm1"));
	fixture_ok(&c->f, "{'roll_control': {'verb': 'resume'}}");
	pass_seconds(c, 2);
	assert_false(roll->paused);
	assert_non_null(goal_of(&c->f, "vm1").live_update);
}

static void test_roll_migrates_other_domains_away_and_back(void **state)
{
	struct cluster *c = *state;
	const Gantry__Roll *roll;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	install(&c->f, "hostA", "10.0", "");
	roll = roll_host_a(c);
	finish_migration(&c->f, "vm1");
	pass_seconds(c, 3);
	assert_int_equal(roll->at, 0);
	finish_migration(&c->f, "vm1");
	pass_seconds(c, 1);
	assert_string_equal(goal_of(&c->f, "vm1").run->qemu_version, "10.0");
	assert_int_equal(roll->at, 1);
	assert_int_equal(roll->not_updated, 0);
}

static void test_roll_counts_domains_that_keep_their_qemu(void **state)
{
	struct cluster *c = *state;
	const Gantry__Roll *roll;

	fixture_running_domain(&c->f, 1, 1, "hostA", ", 'nomigrate': true");
	fixture_running_domain(&c->f, 2, 1, "hostA", "");
	roll = roll_host_a(c);
	fixture_okf(&c->f, "{'migrate_abort': {'task_id': %d}}", (int)task_of(&c->f, "vm2")->id);
	pass_seconds(c, 1);
	assert_int_equal(roll->at, 1);
	assert_int_equal(roll->not_updated, 2);
}

static void test_roll_with_live_updates_needs_no_capacity_and_refuses_reboot(void **state)
{
	Gantry__CmdRollStart start = GANTRY__CMD_ROLL_START__INIT;
	struct fixture *f = *state;

	for (unsigned n = 0; n < 3; n++)
		fixture_running_domain(f, n, 8, f->m.state->hosts[n]->name, SHARED);
	start.live_update = true;
	start.at_once = 3;
	assert_true(manager_precheck_rolling_maint(&f->m, &start, &(struct buf){0}));
	assert_int_equal(start.in_hand, 3);
	fixture_refused(f, STATUS(BAD_DATA), "--reboot", "{'roll_start': {'live_update': true, 'reboot': true}}");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_update_keeps_host_and_generation_and_records_its_result, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_agent_decides_whether_cancel_came_in_time, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_host_of_domain_ends_its_update, setup, teardown),
		cmocka_unit_test_setup_teardown(test_end_of_guest_ends_its_update, setup, teardown),
		cmocka_unit_test_setup_teardown(test_queued_update_reaches_agent_when_another_ends, setup, teardown),
		cmocka_unit_test_setup_teardown(test_update_excludes_other_tasks, setup, teardown),
		cmocka_unit_test_setup_teardown(test_one_migration_gives_guest_shared_memory, setup, teardown),
		cmocka_unit_test_setup_teardown(test_refusal_names_what_prevents_update_in_place, setup, teardown),
		cmocka_unit_test_setup_teardown(test_plan_of_host_skips_current_domains, setup, teardown),
		cmocka_unit_test_setup_teardown(test_fallback_needs_host_with_new_qemu_and_capacity, setup, teardown),
		cmocka_unit_test_setup_teardown(test_roll_updates_in_place_after_probe_without_drain, setup, teardown),
		cmocka_unit_test_setup_teardown(test_guest_that_ignores_shutdown_of_ended_drain_pauses_roll, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_failed_update_pauses_roll_and_resume_repeats_it, setup, teardown),
		cmocka_unit_test_setup_teardown(test_roll_migrates_other_domains_away_and_back, setup, teardown),
		cmocka_unit_test_setup_teardown(test_roll_counts_domains_that_keep_their_qemu, setup, teardown),
		cmocka_unit_test_setup_teardown(test_roll_with_live_updates_needs_no_capacity_and_refuses_reboot, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
