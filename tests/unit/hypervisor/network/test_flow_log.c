/* What a host keeps of the firewall's flows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "hypervisor/network/firewall/flow_log.h"

#define HOUR_MS (LIMIT_FIREWALL_SEEN_S * 1000)

static struct flow_log flows;
static Gantry__FirewallFacts *facts;
static Gantry__FirewallRequest request;

static void add(const char *uuid, uint16_t port, uint32_t peer, enum filter_verdict verdict, uint64_t now_ms)
{
	const struct filter_flow_key key = {.verdict = verdict, .is_ip = true, .port = port, .peer = {{peer}}};

	flow_log_track_domain(&flows, uuid, now_ms);
	flow_log_add(&flows, uuid, &key, 1, now_ms);
}

static void query_flow_log(uint64_t now_ms)
{
	Gantry__FirewallFacts *before = facts;

	flow_log_trim(&flows, now_ms);
	facts = flow_log_query(&flows, &request, now_ms);
	gantry__firewall_facts__free_unpacked(before, NULL);
}

static int begin(void **state)
{
	flow_log_free(&flows);
	gantry__firewall_request__init(&request);
	request.flows = true;
	return 0;
}

static void test_flow_log_keeps_entries_for_an_hour(void **state)
{
	add("a", 80, 1, FILTER_ALLOWED, 1000);
	add("a", 22, 1, FILTER_REFUSED, 1000);
	add("a", 22, 1, FILTER_REFUSED, 2000);
	query_flow_log(HOUR_MS);
	assert_int_equal(facts->domains[0]->n_flows, 2);
	query_flow_log(HOUR_MS + 1000);
	assert_int_equal(facts->domains[0]->n_flows, 1);
	assert_int_equal(facts->domains[0]->flows[0]->count, 2);
	assert_false(facts->domains[0]->incomplete);
	query_flow_log(HOUR_MS + 2000);
	assert_int_equal(facts->n_domains, 0);
}

static void test_flow_log_keeps_flows_of_quiet_port_when_another_port_floods(void **state)
{
	unsigned quiet = 0;

	add("a", 873, 1, FILTER_ALLOWED, 1000);
	for (uint32_t peer = 0; peer < 3 * LIMIT_FIREWALL_FLOWS; peer++)
		add("a", 443, peer, FILTER_ALLOWED, 2000 + peer);
	query_flow_log(9000);
	assert_int_equal(facts->domains[0]->n_flows, LIMIT_FIREWALL_FLOWS);
	assert_true(facts->domains[0]->incomplete);
	for (size_t i = 0; i < LIMIT_FIREWALL_FLOWS; i++) {
		const Gantry__FirewallFlow *flow = facts->domains[0]->flows[i];

		quiet += flow->port == 873;
		assert_true(flow->port == 873 || flow->last_ms > 2000 + 2 * LIMIT_FIREWALL_FLOWS);
	}
	assert_int_equal(quiet, 1);
}

static void test_flow_log_is_filtered_and_paginated(void **state)
{
	size_t domains = 0, pages = 0;
	char uuid[8], *wanted = "07";

	for (int i = 0; i < 20; i++) {
		snprintf(uuid, sizeof(uuid), "%02d", i * 7 % 20);
		for (uint16_t port = 0; port < 1000; port++)
			add(uuid, port, 1, port == 0 ? FILTER_REFUSED : FILTER_ALLOWED, 1000);
	}
	do {
		query_flow_log(1000);
		domains += facts->n_domains;
		pages++;
		request.after = facts->last;
	} while (request.after[0] != '\0');
	assert_true(domains == 20 && pages == 3);
	request.uuids = &wanted;
	request.n_uuids = 1;
	request.refused_only = true;
	query_flow_log(1000);
	assert_true(facts->n_domains == 1 && facts->domains[0]->n_flows == 1);
	assert_string_equal(facts->domains[0]->uuid, wanted);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_flow_log_keeps_entries_for_an_hour, begin),
		cmocka_unit_test_setup(test_flow_log_keeps_flows_of_quiet_port_when_another_port_floods, begin),
		cmocka_unit_test_setup(test_flow_log_is_filtered_and_paginated, begin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
