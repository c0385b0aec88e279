/* Notifications: when the leader tells what, and how the model keeps it until it is delivered. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/notify_target.h"
#include "clusterd/core/manager/notices.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define MINUTE 60
#define UUID "00000000-0000-4000-8000-%012d"

struct world {
	struct fixture f;
	struct notices *leader;
	Gantry__Findings *found; /* by `cluster verify` */
	bool verify_fails;
	unsigned reported; /* notices since the last expect() */
	Gantry__Notice *last;
};

static int setup(void **state)
{
	struct world *w = *state = mem_alloc(sizeof(*w));

	fixture_start(&w->f);
	fixture_three_hosts(&w->f);
	fixture_ok(&w->f, "{'notify_target_create': {'target': {'name': 'ops', 'url': "
			  "'https://chat.example.org/hooks/secret'}}}");
	w->leader = notices_new();
	w->found = PB_NEW(Gantry__Findings, gantry__findings__init);
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;

	notices_free(w->leader);
	gantry__findings__free_unpacked(w->found, NULL);
	gantry__notice__free_unpacked(w->last, NULL);
	fixture_end(&w->f);
	free(w);
	return 0;
}

static int queue(struct world *w, Gantry__CmdNotifyQueue *body)
{
	Gantry__Command c = GANTRY__COMMAND__INIT;

	c.body_case = GANTRY__COMMAND__BODY_NOTIFY_QUEUE;
	c.notify_queue = body;
	return fixture_apply(&w->f, &c);
}

/* Does what notify_controller.c does, once a second. */
static void pass(struct world *w, unsigned seconds)
{
	while (seconds--) {
		uint64_t now = w->f.time_ms += 1000;
		Gantry__CmdNotifyQueue *c = notices_next_due_notification(w->leader, &w->f.m, now);

		if (c) {
			assert_int_equal(queue(w, c), 0);
			/* Another leader may have decided the same. */
			assert_int_equal(queue(w, c), STATUS(RETRY));
			assert_true(pb_strings_are_utf8(c->notice));
			gantry__notice__free_unpacked(w->last, NULL);
			w->last = pb_clone(c->notice);
			w->reported++;
			gantry__cmd_notify_queue__free_unpacked(c, NULL);
		}
		if (notices_is_health_check_due(w->leader, &w->f.m, now))
			notices_on_health_check_result(w->leader, &w->f.m, w->verify_fails ? NULL : w->found, now, now);
	}
}

/* Exactly one notice comes in this time, with this title; NULL: none comes. */
static void expect(struct world *w, unsigned seconds, const char *title)
{
	w->reported = 0;
	pass(w, seconds);
	if (w->reported != (title != NULL))
		fail_msg("%u notices; the last one: %s", w->reported, w->last ? w->last->title : "");
	if (title)
		assert_string_equal(w->last->title, title);
}

static void assert_notice_has(const struct world *w, const char *expected)
{
	if (!strstr(w->last->text, expected))
		fail_msg("'%s' is not in:\n%s", expected, w->last->text);
}

static void new_leader(struct world *w)
{
	notices_free(w->leader);
	w->leader = notices_new();
}

static void finds(struct world *w, Gantry__EventSeverity severity, const char *kind, const char *subject,
		  const char *text)
{
	Gantry__Finding f = GANTRY__FINDING__INIT;

	f.severity = severity;
	f.kind = (char *)kind;
	f.subject = (char *)subject;
	f.text = (char *)text;
	f.remedy = (char *)"repair it";
	PB_APPEND(w->found, findings, pb_clone(&f));
}

static void finds_nothing(struct world *w)
{
	while (w->found->n_findings)
		PB_REMOVE(w->found, findings, 0);
}

static void runs(struct world *w, int i, const char *host, int generation)
{
	fixture_okf(&w->f, "{'domain_place': {'uuid': '" UUID "', 'host': '%s', 'generation': %d}}", i, host,
		    generation);
	fixture_okf(&w->f,
		    "{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': %d, 'state': 'running'}}", i,
		    host, generation);
}

/* Domain i is called webI and runs on hostA. */
static void create(struct world *w, int i, bool ha)
{
	fixture_okf(&w->f,
		    "{'domain_create': {'start': true, 'no_ha': %s, 'spec': {'name': 'web%d', 'uuid': '" UUID "', "
		    "'memory_bytes': 16777216, 'max_memory_bytes': 16777216, 'vcpus': 1, 'max_vcpus': 1}}}",
		    ha ? "false" : "true", i, i);
	runs(w, i, "hostA", 1);
}

static void host_is(struct world *w, const char *host, const char *state)
{
	fixture_okf(&w->f,
		    "{'host_state': {'name': '%s', 'state': '%s', 'incarnation': %d, 'confirmation': 'ipmi: off'}}",
		    host, state, strcmp(state, "online") == 0 ? 2 : 1);
}

static void dies(struct world *w, const char *host)
{
	host_is(w, host, "lost");
	host_is(w, host, "fencing");
	host_is(w, host, "dead");
}

static void note(struct world *w, const char *kind, const char *text)
{
	fixture_okf(&w->f,
		    "{'event_record': {'severity': 'error', 'subject': 'domain web1', 'kind': '%s', 'text': '%s'}}",
		    kind, text);
}

/* Events of n different objects. */
static void noise(struct world *w, int n, const char *subject)
{
	for (int i = 0; i < n; i++)
		fixture_okf(&w->f, "{'event_record': {'subject': '%s%d', 'kind': 'other', 'text': 'noise'}}", subject,
			    i);
}

/* ---- incidents */

static void test_host_failure_sends_one_notification_with_failover_results(void **state)
{
	struct world *w = *state;

	create(w, 1, true);
	create(w, 2, false);
	host_is(w, "hostA", "lost");
	host_is(w, "hostA", "fencing");
	finds(w, ERROR, "host-not-online", "host hostA", "dead");
	expect(w, 70, NULL); /* as with a watchdog */
	host_is(w, "hostA", "dead");
	new_leader(w);
	expect(w, 5, NULL);
	runs(w, 1, "hostB", 2);
	expect(w, 3, "hostA was lost: 1 domain does not run, 1 domain runs again");
	assert_int_equal(w->last->severity, ERROR);
	assert_notice_has(w, "- hostA was lost at 00:00:01 UTC. It was fenced after 1 min 10 s (ipmi: off).\n");
	assert_notice_has(w, "Domains that DO NOT RUN:\n- web2 is stopped: ");
	assert_notice_has(w, "Domains that run again:\n- web1 on hostB, after 1 min 15 s\n");
	assert_notice_has(w, "- ERROR host hostA: dead. Remedy: repair it\n");
	new_leader(w);
	expect(w, 60 * MINUTE, NULL);
	host_is(w, "hostA", "online");
	finds_nothing(w);
	expect(w, 60 * MINUTE, "host hostA: dead");
	assert_true(w->last->resolved && w->last->severity == ERROR);
}

static void test_ongoing_incident_and_its_end_are_both_notified(void **state)
{
	struct world *w = *state;

	create(w, 1, true);
	host_is(w, "hostA", "lost");
	note(w, "fence-failed", "no answer");
	expect(w, 2 * MINUTE + 3, "hostA was lost, not fenced");
	assert_notice_has(w, "NOT FENCED, so its domains (1) cannot restart");
	assert_notice_has(w, "no answer");
	assert_notice_has(w, "The incident is not over");
	expect(w, 60 * MINUTE, NULL);
	host_is(w, "hostA", "fencing");
	host_is(w, "hostA", "dead");
	expect(w, 33, "hostA was lost: 1 domain does not run");
	assert_notice_has(w, "web1 is waiting for a host");
	expect(w, 60 * MINUTE, NULL);
	runs(w, 1, "hostB", 2);
	expect(w, 3, "hostA was lost: 1 domain runs again");
	assert_null(w->f.m.state->notify->incident);
}

static void test_simultaneous_host_failures_share_one_notification(void **state)
{
	struct world *w = *state;

	w->verify_fails = true;
	host_is(w, "hostB", "lost");
	dies(w, "hostA");
	expect(w, 10, NULL);
	host_is(w, "hostB", "online");
	expect(w, 3, "2 hosts were lost: no domain was affected");
	assert_notice_has(w, "hostB was lost at 00:00:01 UTC. It was online again after 10.0 s.");
}

static void test_powering_off_host_in_maintenance_sends_no_alert(void **state)
{
	struct world *w = *state;

	model_host(&w->f.m, "hostC")->mode = GANTRY__HOST_MODE__HOST_MODE_CORDONED;
	model_host(&w->f.m, "hostC")->mode_until_boot = true;
	host_is(w, "hostC", "lost");
	expect(w, 10 * MINUTE, NULL);
}

static void test_incident_summary_survives_event_log_overflow(void **state)
{
	struct world *w = *state;

	model_host(&w->f.m, "hostA")->cpus = model_host(&w->f.m, "hostB")->cpus = 64;
	for (int i = 1; i <= 200; i++)
		create(w, i, true);
	dies(w, "hostA");
	for (int i = 1; i <= 200; i++)
		runs(w, i, "hostB", 2);
	noise(w, LIMIT_EVENTS_KEPT, "host other");
	expect(w, 3, "hostA was lost: 200 domains run again");
	assert_notice_has(w, " more\n");
}

/* ---- findings */

static void test_flapping_alert_is_sent_once(void **state)
{
	struct world *w = *state;

	finds(w, WARNING, "pool-full", "pool vms", "1 GiB is free");
	expect(w, 40, NULL);
	finds_nothing(w);
	expect(w, 10 * MINUTE, NULL);
	finds(w, WARNING, "pool-full", "pool vms", "2 GiB are free");
	expect(w, 2 * MINUTE, "pool vms: 2 GiB are free");
	assert_true(!w->last->resolved && w->last->severity == WARNING);
	for (int i = 0; i < 5; i++) {
		finds_nothing(w);
		expect(w, 4 * MINUTE, NULL);
		finds(w, WARNING, "pool-full", "pool vms", "3 GiB are free");
		expect(w, 4 * MINUTE, NULL);
	}
	finds_nothing(w);
	w->verify_fails = true;
	expect(w, 60 * MINUTE, NULL);
	w->verify_fails = false;
	expect(w, 60 * MINUTE, "pool vms: 2 GiB are free");
	assert_true(w->last->resolved);
}

static void test_second_alert_of_same_kind_and_subject_is_sent(void **state)
{
	struct world *w = *state;

	finds(w, ERROR, "pool-lost", "host hostA", "no pool a");
	expect(w, 10 * MINUTE, "host hostA: no pool a");
	finds(w, ERROR, "pool-lost", "host hostA", "no pool b");
	expect(w, 10 * MINUTE, "host hostA: no pool a; no pool b");
}

static void test_alert_flood_of_one_kind_hides_no_other_alert(void **state)
{
	struct world *w = *state;

	for (int i = 0; i < 500; i++) {
		_cleanup_free_ char *subject = str_printf("domain web%d", i);

		finds(w, WARNING, "one-replica", subject, "it has one copy");
	}
	finds(w, ERROR, "failed", "domain db", "failed:\r\nBcc: x \xc3");
	expect(w, 10 * MINUTE, "domain db: failed:  Bcc: x ? (and 21 more)");
	assert_notice_has(w, "others: there are more findings of the same kind");
	assert_int_equal(w->f.m.state->notify->n_reported, LIMIT_NOTIFY_OF_KIND + 2);
}

/* ---- events */

static void test_failure_events_are_batched_into_one_notification(void **state)
{
	struct world *w = *state;

	note(w, "migration-failed", "its user has seen that");
	expect(w, 10 * MINUTE, NULL);
	note(w, "backup-failed", "no capacity");
	expect(w, MINUTE + 2, "domain web1: no capacity");
	for (int i = 0; i < 20; i++) {
		note(w, "domain-crashed", "it has crashed");
		expect(w, MINUTE, NULL);
	}
	expect(w, 60 * MINUTE, "domain web1: it has crashed");
	assert_notice_has(w, "it has crashed (20 times since ");
	note(w, "backup-failed", "in a storm of events");
	noise(w, LIMIT_EVENTS_KEPT / 2, "host other");
	expect(w, 1, "domain web1: in a storm of events");
	note(w, "backup-failed", "in a storm of its own");
	for (int i = 0; i < LIMIT_SUBJECT_EVENTS / 2; i++)
		note(w, "other", (char[]){(char)('a' + i % 3), '\0'});
	expect(w, MINUTE + 2, "domain web1: in a storm of its own");
}

static void test_repeating_event_does_not_postpone_its_notice(void **state)
{
	struct world *w = *state;

	for (int i = 0; i < 5; i++) {
		note(w, "fence-failed", "no answer");
		expect(w, 10, NULL);
	}
	note(w, "fence-failed", "no answer");
	expect(w, 12, "domain web1: no answer");
	assert_notice_has(w, "no answer (6 times since ");
}

/* ---- the outbox */

static void put(struct world *w, const char *severity)
{
	fixture_okf(&w->f, "{'notify_queue': {'notice': {'id': %d, 'severity': '%s'}}}",
		    (int)w->f.m.state->notify->last_id + 1, severity);
}

static void test_notification_is_kept_until_delivered_to_all_targets(void **state)
{
	struct world *w = *state;
	const Gantry__ClusterModel *s = w->f.m.state;

	put(w, "error");
	fixture_ok(&w->f,
		   "{'notify_target_create': {'target': {'name': 'boss', 'url': 'http://x', 'errors_only': true, "
		   "'progress': {'dropped': 7}}}}");
	put(w, "warning");
	put(w, "error");
	assert_int_equal(notify_target_next_unsent_notice(s, notify_target_find(s, "boss"))->id, 3);
	assert_int_equal(notify_target_find(s, "boss")->progress->dropped, 0);
	fixture_ok(&w->f, "{'notify_sent': {'target': 'ops', 'id': 1, 'reason': 'refused'}}");
	fixture_ok(&w->f,
		   "{'notify_target_create': {'target': {'name': 'ops', 'url': 'http://y:81/z'}, 'change': true}}");
	const Gantry__NotifyTarget *ops = notify_target_find(s, "ops");
	assert_string_equal(ops->server, "http://y:81");
	assert_true(ops->progress->failing_ms && ops->progress->waiting == 3);
	for (int id = 1; id <= 3; id++) {
		assert_int_equal(notify_target_next_unsent_notice(s, ops)->id, id);
		fixture_okf(&w->f, "{'notify_sent': {'target': 'ops', 'id': %d}}", id);
	}
	fixture_refused(&w->f, STATUS(RETRY), "outdated",
			"{'notify_sent': {'target': 'ops', 'id': 3, 'reason': 'late'}}");
	assert_true(!ops->progress->failing_ms && !notify_target_next_unsent_notice(s, ops) &&
		    s->notify->n_outbox == 1);
	fixture_ok(&w->f, "{'notify_target_delete': {'name': 'boss'}}");
	assert_int_equal(s->notify->n_outbox, 0);
	for (int i = 0; i < LIMIT_NOTIFY_OUTBOX + 2; i++)
		put(w, "error");
	assert_true(ops->progress->dropped == 2 && ops->progress->waiting == LIMIT_NOTIFY_OUTBOX);
	assert_int_equal(notify_target_next_unsent_notice(s, ops)->id, 6);
}

static void test_delivery_skips_and_counts_earlier_refused_notifications(void **state)
{
	struct world *w = *state;
	const Gantry__ClusterModel *s = w->f.m.state;
	const Gantry__NotifyTarget *ops = notify_target_find(s, "ops");

	for (int i = 0; i < 4; i++)
		put(w, "error");
	fixture_ok(&w->f, "{'notify_sent': {'target': 'ops', 'id': 2, 'reason': 'HTTP 400'}}");
	assert_true(ops->progress->waiting == 4 && !ops->progress->refused);
	assert_int_equal(notify_target_unsent_notice_after(s, ops, 2)->id, 3);
	fixture_ok(&w->f, "{'notify_sent': {'target': 'ops', 'id': 3}}");
	assert_true(ops->progress->waiting == 1 && ops->progress->refused == 2 && !ops->progress->failing_ms);
	assert_string_equal(s->events[s->n_events - 1]->kind, "notify-refused");
}

static void test_notification_targets_are_validated_and_limited(void **state)
{
	struct world *w = *state;

	fixture_refused(&w->f, STATUS(EXISTS), "notify set",
			"{'notify_target_create': {'target': {'name': 'ops', 'url': 'http://x'}}}");
	fixture_refused(&w->f, STATUS(BAD_DATA), "a name",
			"{'notify_target_create': {'target': {'name': 'a b', 'url': 'http://x'}}}");
	fixture_refused(&w->f, STATUS(BAD_DATA), "a URL",
			"{'notify_target_create': {'target': {'name': 'a', 'url': 'file:///x'}}}");
	fixture_refused(&w->f, STATUS(NO_SUCH), "notify list", "{'notify_target_delete': {'name': 'zz'}}");
	for (int i = 1; i < LIMIT_NOTIFY_TARGETS; i++)
		fixture_okf(&w->f, "{'notify_target_create': {'target': {'name': 't%d', 'url': 'http://x'}}}", i);
	fixture_refused(&w->f, STATUS(CONSTRAINT), "limit",
			"{'notify_target_create': {'target': {'name': 'a', 'url': 'http://x'}}}");
}

static void test_no_notifications_are_queued_without_targets(void **state)
{
	struct world *w = *state;

	create(w, 1, true);
	host_is(w, "hostA", "lost");
	fixture_ok(&w->f, "{'notify_target_delete': {'name': 'ops'}}");
	host_is(w, "hostA", "fencing");
	host_is(w, "hostA", "dead");
	assert_null(w->f.m.state->notify->incident);
	expect(w, 10 * MINUTE, NULL);
}

static void test_notifications_back_off_and_one_host_sends_without_quorum(void **state)
{
	static const uint32_t members[] = {4, 2};

	assert_int_equal(notices_backoff_ms(1), 2000);
	assert_int_equal(notices_backoff_ms(3), 8000);
	assert_int_equal(notices_backoff_ms(100000), 300000);
	assert_true(notices_is_quorum_loss_reporter(2, members, 2, NOTICES_ALONE_MS));
	assert_false(notices_is_quorum_loss_reporter(2, members, 2, NOTICES_ALONE_MS - 1));
	assert_false(notices_is_quorum_loss_reporter(4, members, 2, NOTICES_ALONE_MS));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_host_failure_sends_one_notification_with_failover_results),
		TEST(test_ongoing_incident_and_its_end_are_both_notified),
		TEST(test_simultaneous_host_failures_share_one_notification),
		TEST(test_powering_off_host_in_maintenance_sends_no_alert),
		TEST(test_incident_summary_survives_event_log_overflow),
		TEST(test_flapping_alert_is_sent_once),
		TEST(test_repeating_event_does_not_postpone_its_notice),
		TEST(test_second_alert_of_same_kind_and_subject_is_sent),
		TEST(test_alert_flood_of_one_kind_hides_no_other_alert),
		TEST(test_failure_events_are_batched_into_one_notification),
		TEST(test_notification_is_kept_until_delivered_to_all_targets),
		TEST(test_delivery_skips_and_counts_earlier_refused_notifications),
		TEST(test_notification_targets_are_validated_and_limited),
		TEST(test_no_notifications_are_queued_without_targets),
		cmocka_unit_test(test_notifications_back_off_and_one_host_sends_without_quorum),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
