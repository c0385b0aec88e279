/* The hosts' reports, from a worker's pace to a member's table, and from there to a worker that listens. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "clusterd/daemon/soft_pace.h"
#include "clusterd/daemon/soft_state.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define START_MS 100000

static Gantry__HostSoft *report_new(uint32_t node_id, unsigned domains)
{
	Gantry__HostSoft *soft = PB_NEW(Gantry__HostSoft, gantry__host_soft__init);
	char uuid[40];

	soft->node_id = node_id;
	for (unsigned i = 0; i < domains; i++) {
		Gantry__DomainReport *d = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);

		snprintf(uuid, sizeof(uuid), "%08u-0000-4000-8000-%012u", node_id, i);
		pb_set_string(&d->uuid, uuid);
		pb_set_string(&d->reason,
			      "about as long as the figures of a domain with four vCPUs, and its addresses");
		PB_APPEND(soft, domains, d);
	}
	return soft;
}

/* Returns the bytes that the worker has sent. */
static size_t send_to(struct soft_state *s, struct soft_pace *pace, const Gantry__HostSoft *soft, size_t n_hosts,
		      uint64_t now_ms)
{
	struct buf packed = {0};
	size_t len;

	soft_pace_pack_host_report_if_due(pace, soft, n_hosts, now_ms, &packed);
	len = packed.len;
	if (len)
		assert_true(soft_state_store_host_report(s, soft->node_id, packed.data, len, now_ms, now_ms));
	buf_free(&packed);
	return len;
}

static void test_status_reports_of_thousand_workers_fit_bandwidth_budget(void **state)
{
	static struct soft_pace paces[LIMIT_HOSTS];
	Gantry__HostSoft *reports[LIMIT_HOSTS];
	struct soft_state s = {0};
	size_t bytes = 0;

	for (uint32_t i = 0; i < LIMIT_HOSTS; i++)
		reports[i] = report_new(1 + i * 7 % LIMIT_HOSTS, LIMIT_DOMAINS / LIMIT_HOSTS);
	for (unsigned second = 0; second <= 40; second++) {
		uint64_t now_ms = START_MS + second * 1000;
		size_t sent = 0;

		for (size_t i = 0; i < LIMIT_HOSTS; i++) {
			reports[i]->domains[0]->cpu_time_ns = now_ms;
			sent += send_to(&s, &paces[i], reports[i], LIMIT_HOSTS, now_ms);
		}
		/* All begin at the same time, and then take turns. */
		assert_true(!second || sent < 3 * SOFT_PACE_BYTES_PER_S);
		bytes += second ? sent : 0;
		soft_state_expire_host_reports(&s, now_ms);
		assert_int_equal(s.n, LIMIT_HOSTS);
	}
	assert_in_range(bytes / 40, SOFT_PACE_BYTES_PER_S * 8 / 10, SOFT_PACE_BYTES_PER_S * 11 / 10);
	for (uint32_t i = 0; i < LIMIT_HOSTS; i++) {
		assert_int_equal(soft_state_host_report(&s, i + 1)->node_id, i + 1);
		gantry__host_soft__free_unpacked(reports[i], NULL);
	}
	assert_true(soft_state_expire_host_reports(&s, START_MS + 40000 + 2 * SOFT_STATE_EVERY_MAX_MS +
							       SOFT_STATE_KEPT_MS));
	assert_int_equal(s.n, 0);
	soft_state_free(&s);
}

static void test_status_changes_and_task_progress_bypass_host_report_rate_limit(void **state)
{
	Gantry__MigrationProgress *progress = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);
	Gantry__HostSoft *soft = report_new(15, 20);
	struct soft_state s = {0};
	struct soft_pace pace = {0};

	assert_true(send_to(&s, &pace, soft, LIMIT_HOSTS, START_MS) > 1000);
	assert_true(soft_state_expire_host_reports(&s, START_MS));
	soft->memory_free_bytes = 1;
	assert_int_equal(send_to(&s, &pace, soft, LIMIT_HOSTS, START_MS + 1000), 0);
	assert_false(soft_state_expire_host_reports(&s, START_MS + 1000));
	progress->task_id = 9;
	PB_APPEND(soft, progress, progress);
	assert_in_range(send_to(&s, &pace, soft, LIMIT_HOSTS, START_MS + 1250), 1, 20);
	assert_non_null(soft_state_task_progress(&s, 15, 9));
	assert_int_equal(soft_state_host_report(&s, 15)->n_domains, 20);
	PB_REMOVE(soft, progress, 0);
	assert_in_range(send_to(&s, &pace, soft, LIMIT_HOSTS, START_MS + 1500), 1, 20);
	assert_null(soft_state_task_progress(&s, 15, 9));
	pb_set_string(&soft->domains[3]->vnc, "10.0.0.1:5900");
	send_to(&s, &pace, soft, LIMIT_HOSTS, START_MS + 2500);
	assert_string_equal(soft_state_host_report(&s, 15)->domains[3]->vnc, "10.0.0.1:5900");
	/* In a small cluster each report is sent. */
	pace = (struct soft_pace){0};
	for (uint64_t i = 3; i < 6; i++)
		assert_true(send_to(&s, &pace, soft, 30, START_MS + i * 1000) > 1000);
	gantry__host_soft__free_unpacked(soft, NULL);
	soft_state_free(&s);
}

static void test_age_of_forwarded_host_report_is_not_mistaken_for_clock_skew(void **state)
{
	Gantry__HostSoft *soft = report_new(4, 0);
	struct soft_state member = {0}, worker = {0};
	struct buf packed = {0};

	soft->clock_ms = START_MS;
	send_to(&member, &(struct soft_pace){0}, soft, 4, START_MS);
	soft_state_pack_host_report(&member, 0, START_MS + 9000, &packed);
	assert_true(soft_state_store_host_report(&worker, 4, packed.data, packed.len, 1, START_MS + 9000));
	assert_int_equal(soft_state_host_report(&worker, 4)->clock_ms, soft_state_host_report(&worker, 4)->heard_ms);
	buf_free(&packed);
	gantry__host_soft__free_unpacked(soft, NULL);
	soft_state_free(&member);
	soft_state_free(&worker);
}

static void test_worker_waits_for_full_status_table_on_subscribe(void **state)
{
	struct soft_state s = {0};

	assert_false(soft_state_subscribe_reports(&s, START_MS, 60000));
	assert_false(soft_state_subscribe_reports(&s, START_MS + 10, 60000));
	soft_state_on_all_reports_received(&s);
	assert_true(soft_state_expire_host_reports(&s, START_MS + 20));
	assert_true(soft_state_subscribe_reports(&s, START_MS + 60000, 60000));
	assert_false(soft_state_subscribe_reports(&s, START_MS + 120000, 60000));
	assert_false(soft_state_expire_host_reports(&s, START_MS + 120000 + SOFT_STATE_TABLE_MS - 1));
	assert_true(soft_state_expire_host_reports(&s, START_MS + 120000 + SOFT_STATE_TABLE_MS));
	assert_true(soft_state_subscribe_reports(&s, START_MS + 120000 + SOFT_STATE_TABLE_MS, 60000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_status_reports_of_thousand_workers_fit_bandwidth_budget),
		cmocka_unit_test(test_status_changes_and_task_progress_bypass_host_report_rate_limit),
		cmocka_unit_test(test_age_of_forwarded_host_report_is_not_mistaken_for_clock_skew),
		cmocka_unit_test(test_worker_waits_for_full_status_table_on_subscribe),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
