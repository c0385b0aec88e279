/* clusterd's API: tests of fence devices, and predictions of host failures. The fence agent is a script that stores the
 * power state in a file. */
#include <sys/stat.h>

#include "lib/base/cleanup.h"
#include "tests/unit/clusterd_api_fixture.h"
#include "tests/unit/temp_dir.h"

static char directory[64];

static const char agent[] = "#!/bin/sh\n"
			    "D=${0%/*}\n"
			    "while IFS='=' read -r k v; do case $k in action) A=$v;; mood) M=$v;; esac; done\n"
			    "echo $A >>$D/calls\n"
			    "while [ \"held $A\" = \"$M\" ] && [ ! -e $D/go_on ]; do sleep 0.02; done\n"
			    "[ \"$M\" != deaf ] || { echo 'no route' >&2; exit 1; }\n"
			    "case $A in off) [ \"$M\" = stuck ] || : >$D/is_off;; on) rm -f $D/is_off;; esac\n"
			    "[ $A != off ] || [ \"$M\" != stuck ] || exit 1\n"
			    "[ $A = status ] && [ -e $D/is_off ] && exit 2\n"
			    "exit 0\n";

static Gantry__Host *add_host(uint32_t node_id, const char *name)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);

	h->node_id = node_id;
	pb_set_string(&h->name, name);
	h->state = GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	PB_APPEND(w.model.state, hosts, h);
	return h;
}

static void add_device(Gantry__Host *h, const char *name, const char *mood)
{
	Gantry__FenceDevice *d = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
	Gantry__FenceParam *p = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);

	pb_set_string(&d->agent, name);
	d->level = (uint32_t)h->n_fence + 1;
	d->timeout_s = 5;
	pb_set_string(&p->key, "mood");
	pb_set_string(&p->value, mood);
	PB_APPEND(d, params, p);
	PB_APPEND(h, fence, d);
}

static int set_up_fence(void **state)
{
	_cleanup_free_ char *path = NULL, *script = NULL;
	FILE *f;

	set_up(state);
	temp_dir_make(directory, sizeof(directory));
	script = str_printf("%s/fence_test", directory);
	path = str_printf("%s:%s", directory, getenv("PATH"));
	setenv("PATH", path, 1);
	f = fopen(script, "w");
	assert_non_null(f);
	fputs(agent, f);
	fclose(f);
	return chmod(script, 0755);
}

static int tear_down_fence(void **state)
{
	tear_down(state);
	temp_dir_remove(directory);
	return 0;
}

static void assert_calls(const char *expected)
{
	_cleanup_free_ char *path = str_printf("%s/calls", directory);
	char text[256] = "";
	FILE *f = fopen(path, "r");

	if (f) {
		text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
		fclose(f);
	}
	assert_string_equal(text, expected);
}

static void request_fence_test(struct client *c, const char *host, bool really)
{
	Gantry__CtlFenceTest request = GANTRY__CTL_FENCE_TEST__INIT;

	request.host = (char *)host;
	request.really = really;
	REQUEST(c, 9, FENCE_TEST, fence_test, &request);
}

/* "AGENT/LEVEL ACTION ok: TEXT", or "end ok". */
static void expect_step(struct client *c, const char *start)
{
	const Gantry__CtlMessage *a = next_reply(c);
	const Gantry__CtlFenceTested *t = a->fence_tested;
	_cleanup_free_ char *got = NULL;

	if (a->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR)
		fail_msg("%s", a->error->text);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED);
	got = t->ended ? str_printf("end %s", t->ok ? "ok" : "failed")
		       : str_printf("%s/%u %s %s: %s", t->agent, t->level, t->action, t->ok ? "ok" : "failed", t->text);
	if (strncmp(got, start, strlen(start)) != 0)
		fail_msg("'%s' does not begin with '%s'", got, start);
}

static size_t count_notes(const char *part)
{
	size_t n = 0;

	for (size_t i = 0; i < w.model.state->n_events; i++)
		n += !strcmp(w.model.state->events[i]->kind, "fence-test") &&
		     strstr(w.model.state->events[i]->text, part);
	return n;
}

static void test_fence_test_queries_each_device(void **state)
{
	Gantry__Host *h = add_host(2, "hostB");
	struct client c;

	add_device(h, "fence_test", "");
	add_device(h, "fence_test", "deaf");
	add_device(h, "watchdog", "");
	open_unix(&c);
	request_fence_test(&c, "hostB", false);
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "fence_test/2 status failed: the status of hostB cannot be determined: fence_test (level 2): "
			"'status' failed with status 1: no route");
	expect_step(&c, "watchdog/3 status failed: its agent reports no watchdog");
	expect_step(&c, "end failed");
	assert_calls("status\nstatus\n");
	pb_set_string(&h->watchdog, "/dev/watchdog");
	PB_REMOVE(h, fence, 1);
	request_fence_test(&c, "hostB", false);
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "watchdog/3 status ok: its agent feeds /dev/watchdog");
	expect_step(&c, "end ok");
	assert_int_equal(count_notes(""), 0);
	drop_client(&c);
}

static void test_real_fence_test_power_cycles_host(void **state)
{
	Gantry__Host *h = add_host(2, "hostB");
	struct client c;

	add_device(h, "fence_test", "");
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "fence_test/1 off ok: fence_test fenced it in ");
	/* It is switched on when the cluster has dealt with its death, not before. */
	note(&c, 10, "still there");
	assert_int_equal(next_reply(&c)->id, 10);
	assert_calls("status\noff\nstatus\n");
	h->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	expect_step(&c, "fence_test/1 seen ok: the cluster considers it dead");
	expect_step(&c, "fence_test/1 on ok: fence_test switched it on in ");
	expect_step(&c, "end ok");
	assert_calls("status\noff\nstatus\non\nstatus\n");
	assert_int_equal(count_notes("is switched off"), 1);
	assert_int_equal(count_notes("it switched the host off and on again"), 1);
	drop_client(&c);
}

/* A host with two power supplies is off only while both outlets are. */
static void test_real_fence_test_switches_whole_level_off_before_on(void **state)
{
	Gantry__Host *h = add_host(2, "hostB");
	struct client c;

	add_device(h, "fence_test", "");
	add_device(h, "fence_test", "");
	h->fence[1]->level = 1;
	h->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	for (size_t i = 0; i < 7; i++)
		next_reply(&c);
	expect_step(&c, "end ok");
	assert_calls("status\nstatus\noff\nstatus\noff\nstatus\non\nstatus\non\nstatus\n");
	drop_client(&c);
}

static void test_host_is_switched_on_without_quorum_by_any_level(void **state)
{
	Gantry__CtlHostPowerOn request = GANTRY__CTL_HOST_POWER_ON__INIT;
	Gantry__Host *h = add_host(2, "hostB");
	struct client c;

	add_device(h, "watchdog", "");
	request.host = h->name;
	w.no_quorum = true;
	open_unix(&c);
	REQUEST(&c, 9, HOST_POWER_ON, host_power_on, &request);
	EXPECT_ERROR(&c, CONSTRAINT, "power button");
	add_device(h, "fence_test", "deaf");
	add_device(h, "fence_test", "");
	REQUEST(&c, 9, HOST_POWER_ON, host_power_on, &request);
	expect_step(&c, "watchdog/1 on ok: fence_test (level 3) switched it on");
	expect_step(&c, "end ok");
	drop_client(&c);
}

static void test_fence_test_reports_stuck_device_and_powers_on(void **state)
{
	Gantry__Host *h = add_host(2, "hostB");
	struct client c;

	add_device(h, "fence_test", "stuck");
	add_device(h, "fence_test", "");
	h->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "fence_test/1 off failed: hostB is not confirmed off: fence_test (level 1): 'off' failed with "
			"status 1");
	expect_step(&c, "fence_test/1 on ok: ");
	expect_step(&c, "fence_test/2 status ok: on");
	expect_step(&c, "fence_test/2 off ok: ");
	expect_step(&c, "fence_test/2 seen ok: ");
	expect_step(&c, "fence_test/2 on ok: ");
	expect_step(&c, "end failed");
	assert_int_equal(count_notes("level 1, requested on hostA: failed"), 1);
	assert_int_equal(count_notes("level 2, requested on hostA: it switched"), 1);
	drop_client(&c);
}

static void test_fence_test_leaves_powered_off_host_off(void **state)
{
	_cleanup_free_ char *path = str_printf("%s/is_off", directory);
	struct client c;

	add_device(add_host(2, "hostB"), "fence_test", "");
	fclose(fopen(path, "w"));
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	expect_step(&c, "fence_test/1 status failed: the host is already off");
	expect_step(&c, "end failed");
	assert_calls("status\n");
	drop_client(&c);
}

static void add_domain(const char *name, const char *host)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, name);
	pb_set_string(&d->host, host);
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	PB_APPEND(w.model.state, domains, d);
}

static void test_unsafe_or_invalid_fence_test_is_rejected(void **state)
{
	Gantry__Host *a = w.model.state->hosts[0], *b = add_host(2, "hostB"), *d = add_host(4, "hostD"),
		     *e = add_host(5, "hostE");
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);
	struct client c;

	add_host(3, "hostC");
	add_device(a, "fence_test", "");
	add_device(b, "fence_test", "");
	add_device(d, "fence_test", "");
	add_device(e, "fence_test", "");
	add_domain("web1", "hostB");
	add_domain("web2", "hostB");
	task->kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	pb_set_string(&task->destination, "hostD");
	add_domain("db1", "hostC");
	w.model.state->domains[2]->task_id = task->id = 1;
	PB_APPEND(w.model.state, tasks, task);
	e->leftovers = 2;
	open_unix(&c);
	request_fence_test(&c, "hostZ", false);
	EXPECT_ERROR(&c, NO_SUCH, "no host 'hostZ'");
	request_fence_test(&c, "hostC", false);
	EXPECT_ERROR(&c, CONSTRAINT, "host 'hostC' has no fence device");
	request_fence_test(&c, "hostA", true);
	EXPECT_ERROR(&c, CONSTRAINT, "use another host");
	request_fence_test(&c, "hostB", true);
	EXPECT_ERROR(&c, CONSTRAINT, "while it runs domains: web1, web2; move them away");
	request_fence_test(&c, "hostD", true);
	EXPECT_ERROR(&c, CONSTRAINT, "db1 (migrating)");
	/* In post-copy, the source still has a part of the memory. */
	task->committed = task->post_copy = true;
	pb_set_string(&task->source, "hostD");
	pb_set_string(&task->destination, "hostC");
	request_fence_test(&c, "hostD", true);
	EXPECT_ERROR(&c, CONSTRAINT, "db1 (migrating)");
	request_fence_test(&c, "hostE", true);
	EXPECT_ERROR(&c, CONSTRAINT, "2 QEMUs that the cluster does not know");
	w.no_quorum = true;
	request_fence_test(&c, "hostB", true);
	EXPECT_ERROR(&c, NO_QUORUM, "has no quorum");
	w.no_quorum = false;
	assert_calls("");
	/* Only asking is allowed all the same, of one's own host too; once at a time. */
	request_fence_test(&c, "hostA", false);
	request_fence_test(&c, "hostA", false);
	EXPECT_ERROR(&c, RETRY, "under way");
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "end ok");
	drop_client(&c);
}

/* A device with the mood "held ACTION" waits in this action until this is called. */
static void let_go_on(void)
{
	_cleanup_free_ char *path = str_printf("%s/go_on", directory);
	FILE *f = fopen(path, "w");

	assert_non_null(f);
	fclose(f);
}

static bool was_called(void)
{
	_cleanup_free_ char *path = str_printf("%s/calls", directory);

	return access(path, F_OK) == 0;
}

static void test_fence_test_aborts_if_domain_arrives_on_host(void **state)
{
	struct client c;

	add_device(add_host(2, "hostB"), "fence_test", "held status");
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	/* It was let begin, and has not got to switching yet. */
	UNTIL(was_called());
	add_domain("late", "hostB");
	let_go_on();
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "fence_test/1 off failed: host 'hostB' is not switched off while it runs domains: late; "
			"move them away with 'clusterctl host drain hostB', then run 'clusterctl host return "
			"hostB --stay'");
	expect_step(&c, "end failed");
	assert_calls("status\n");
	drop_client(&c);
}

static bool is_off(void)
{
	_cleanup_free_ char *path = str_printf("%s/is_off", directory);

	return access(path, F_OK) == 0;
}

static void test_fence_test_powers_host_on_after_client_disconnect(void **state)
{
	Gantry__Host *h = add_host(2, "hostB");
	struct client c;

	add_device(h, "fence_test", "held on");
	add_device(h, "fence_test", "");
	h->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	expect_step(&c, "fence_test/1 status ok: on");
	expect_step(&c, "fence_test/1 off ok: ");
	assert_true(is_off());
	drop_client(&c);
	let_go_on();
	UNTIL(count_notes("off and on again") == 1);
	assert_false(is_off());
	/* The second device is not begun. */
	for (int i = 0; i < 30; i++) {
		uv_run(&w.loop, UV_RUN_NOWAIT);
		usleep(10000);
	}
	assert_calls("status\noff\nstatus\non\nstatus\n");
}

/* tear_down() sees that nothing is left behind. */
static void test_clusterd_shutdown_during_fence_test_leaks_nothing(void **state)
{
	struct client c;

	add_device(add_host(2, "hostB"), "fence_test", "");
	open_unix(&c);
	request_fence_test(&c, "hostB", true);
	expect_step(&c, "fence_test/1 status ok: on");
	drop_client(&c);
}

static void test_what_if_request_returns_failover_plan(void **state)
{
	char *names[] = {(char *)"hostA", (char *)"hostB"};
	Gantry__CtlWhatIf request = GANTRY__CTL_WHAT_IF__INIT;
	Gantry__CtlMessage *a;
	struct client c;

	open_unix(&c);
	request.failed = names;
	request.n_failed = 2;
	REQUEST(&c, 3, WHAT_IF, what_if, &request);
	a = next_reply(&c);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_PLAN);
	assert_int_equal(a->id, 3);
	assert_string_equal(a->plan->quorum_text, "2 failed, the last is hostB");
	request.n_failed = 0;
	REQUEST(&c, 4, WHAT_IF, what_if, &request);
	EXPECT_ERROR(&c, USAGE, "whose death?");
	w.no_quorum = true;
	REQUEST(&c, 5, WHAT_IF, what_if, &request);
	EXPECT_ERROR(&c, NO_QUORUM, "hostA");
	drop_client(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up_fence, tear_down_fence)
		T(test_fence_test_queries_each_device),
		T(test_real_fence_test_power_cycles_host),
		T(test_real_fence_test_switches_whole_level_off_before_on),
		T(test_host_is_switched_on_without_quorum_by_any_level),
		T(test_fence_test_reports_stuck_device_and_powers_on),
		T(test_fence_test_leaves_powered_off_host_off),
		T(test_unsafe_or_invalid_fence_test_is_rejected),
		T(test_fence_test_aborts_if_domain_arrives_on_host),
		T(test_fence_test_powers_host_on_after_client_disconnect),
		T(test_clusterd_shutdown_during_fence_test_leaks_nothing),
		T(test_what_if_request_returns_failover_plan),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
