/* Users who may only read metrics get all of them, and nothing else of the model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/view/metrics_text.h"
#include "clusterd/daemon/api/model_page.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

/* What a program could ask for to learn more. */
static Gantry__CtlModel *send_probe_requests(const struct fixture *f, const struct soft_state *soft, bool metrics)
{
	Gantry__ModelKind kinds[GANTRY__MODEL_KIND__MODEL_KIND_EVENT];
	Gantry__CtlModelRequest r = GANTRY__CTL_MODEL_REQUEST__INIT;

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		kinds[i] = (Gantry__ModelKind)(i + 1);
	r.kinds = kinds;
	r.n_kinds = ARRAY_SIZE(kinds);
	r.events = r.host_facts = r.access = true;
	r.metrics = metrics;
	return model_build_paginated_reply(&f->m, soft, &r, NULL);
}

static void start(struct fixture *f, struct soft_state *soft)
{
	Gantry__HostSoft reported = GANTRY__HOST_SOFT__INIT;
	Gantry__PoolReport pool = GANTRY__POOL_REPORT__INIT, *pools = &pool;
	struct buf packed = {0};

	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/hidden-target', 'shared': "
		      "true}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'disk', 'format': 'raw', 'size_bytes': "
		      "1048576, 'host': 'hostA'}}}");
	fixture_ok(f, "{'fence_set': {'host': 'hostB', 'devices': [{'agent': 'fence_ipmilan', 'params': [{'key': "
		      "'login', 'value': 'hidden-login'}]}]}}");
	fixture_ok(f, "{'user_set': {'name': 'hidden-user', 'is_new': true}}");
	fixture_ok(f, "{'domain_create': {'start': true, 'spec': {'name': 'web1', 'uuid': "
		      "'11111111-1111-4111-8111-111111111111', 'memory_bytes': 134217728, 'max_memory_bytes': "
		      "134217728, 'vcpus': 1, 'max_vcpus': 1, 'cmdline': 'hidden-words'}}}");
	f->m.state->domains[0]->objective = GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_MET;
	f->m.state->domains[0]->restore_test = PB_NEW(Gantry__RestoreTest, gantry__restore_test__init);
	f->m.state->domains[0]->restore_test->good_ms = f->m.state->domains[0]->restore_test->took_ms = 9;
	pb_set_string(&f->m.state->domains[0]->restore_test->reason, "hidden-reason");
	reported.node_id = 1;
	reported.memory_free_bytes = 4096;
	pool.name = (char *)"vms";
	pool.ok = pool.checked = true;
	pool.free_bytes = 7;
	pool.target = (char *)"/hidden-target";
	reported.pools = &pools;
	reported.n_pools = 1;
	pb_pack(&reported, &packed);
	assert_true(soft_state_store_host_report(soft, 1, packed.data, packed.len, 0, 0));
	buf_free(&packed);
}

static void test_metrics_role_gets_no_other_cluster_state(void **state)
{
	static const char *const hidden[] = {"hidden-", "10.79.0.", "fence_", "it has joined", "tcg"};
	struct soft_state soft = {0};
	struct buf all = {0}, reduced = {0}, packed = {0};
	Gantry__CtlModel *whole, *numbers;
	struct fixture f;

	start(&f, &soft);
	whole = send_probe_requests(&f, &soft, false);
	numbers = send_probe_requests(&f, &soft, true);
	metrics_render_prometheus(whole, &all);
	metrics_render_prometheus(numbers, &reduced);
	assert_string_equal(buf_str(&all), buf_str(&reduced));
	pb_pack(numbers, &packed);
	for (size_t i = 0; i < ARRAY_SIZE(hidden); i++)
		if (memmem(packed.data, packed.len, hidden[i], strlen(hidden[i])))
			fail_msg("'%s' is told", hidden[i]);
	gantry__ctl_model__free_unpacked(whole, NULL);
	gantry__ctl_model__free_unpacked(numbers, NULL);
	buf_free(&all);
	buf_free(&reduced);
	buf_free(&packed);
	soft_state_free(&soft);
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {cmocka_unit_test(test_metrics_role_gets_no_other_cluster_state)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
