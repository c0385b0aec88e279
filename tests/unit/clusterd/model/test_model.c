/* General rules of the model: order, exactly-once, versions, snapshots, voters, limits. scenarios/ tests the effects of
 * commands. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

static int setup(void **state)
{
	struct fixture *f = mem_alloc(sizeof(*f));

	fixture_start(f);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	fixture_end(*state);
	free(*state);
	return 0;
}

static void test_commands_are_rejected_before_cluster_init(void **state)
{
	fixture_refused(*state, 105, "no cluster yet", "{'domain_start': {'domain': 'web1'}}");
	fixture_refused(*state, 65, "node id",
			"{'cluster_init': {'name': 'x', 'uuid': 'u', 'host': {'name': 'hostA'}}}");
	fixture_refused(*state, 65, "needs a name",
			"{'cluster_init': {'name': '', 'uuid': 'u', 'host': {'name': 'hostA'}}}");
}

static void test_command_from_older_leader_epoch_is_rejected(void **state)
{
	struct fixture *f = *state;

	fixture_three_hosts(f);
	f->epoch = 7;
	fixture_refused(f, 75, "decided in epoch 6",
			"{'epoch': 6, 'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(
		f,
		"{'epoch': 7, 'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1, 'reason': 'gone'}}");
	assert_int_equal(f->m.state->applied_epoch, 7);
}

static void test_stale_or_out_of_order_host_state_transition_is_rejected(void **state)
{
	struct fixture *f = *state;

	fixture_three_hosts(f);
	fixture_refused(f, 75, "incarnation 0", "{'host_state': {'name': 'hostB', 'state': 'lost'}}");
	fixture_refused(f, 75, "cannot become",
			"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'x'}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_refused(f, 75, "cannot become",
			"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'x'}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_refused(f, 65, "without a fence confirmation",
			"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1}}");
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'online', 'incarnation': 2}}");
	fixture_refused(
		f, 75, "cannot become",
		"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'too late'}}");
}

static void test_retried_request_is_applied_once(void **state)
{
	struct fixture *f = *state;
	Gantry__CommandResult *first;

	fixture_three_hosts(f);
	fixture_ok(f,
		   "{'client': 'c1', 'seq': 4, 'pool_create': {'pool': {'name': 'p', 'type': 'dir', 'target': '/p'}}}");
	first = pb_clone(f->result);
	/* The second time it would be refused as taken. */
	fixture_ok(f,
		   "{'client': 'c1', 'seq': 4, 'pool_create': {'pool': {'name': 'p', 'type': 'dir', 'target': '/p'}}}");
	assert_true(pb_equal(first, f->result));
	assert_int_equal(f->m.state->n_pools, 1);
	fixture_refused(f, 108, "exists", "{'pool_create': {'pool': {'name': 'p', 'type': 'dir', 'target': '/p'}}}");
	gantry__command_result__free_unpacked(first, NULL);
}

/* All domains may be on one host, and their goals are one message. */
static void test_total_cloud_init_user_data_is_limited(void **state)
{
	struct fixture *f = *state;
	const size_t size = LIMIT_CLOUD_INIT_BYTES / 2;
	char *data = mem_alloc(size + 1);

	memset(data, '#', size);
	fixture_three_hosts(f);
	for (unsigned i = 0; i <= LIMIT_USER_DATA_BYTES / size; i++) {
		char *text = str_printf("{'domain_create': {'spec': {'name': 'd%u', 'uuid': "
					"'00000000-0000-4000-8000-%012u', 'memory_bytes': 67108864, 'vcpus': 1, "
					"'cloud_init': {'instance_id': 'i', 'hostname': 'd', 'user_data': '%s'}}}}",
					i, i, data);
		if (i < LIMIT_USER_DATA_BYTES / size)
			fixture_ok(f, text);
		else
			fixture_refused(f, 113, "--forget", text);
		free(text);
	}
	free(data);
}

static void note_of(struct fixture *f, const char *client, int seq)
{
	char *text = str_printf("{'client': '%s', 'seq': %d, 'event_record': {'severity': 'info', 'subject': 'host x', "
				"'kind': 'note'}}",
				client, seq);

	fixture_ok(f, text);
	free(text);
}

/* A repeat makes none. */
static bool makes_an_event(struct fixture *f, const char *client, int seq)
{
	uint64_t before = f->m.state->next_event_id;

	note_of(f, client, seq);
	return f->m.state->next_event_id > before;
}

/* What an earlier one left behind fills the memory: a client that asks for several things at once keeps them all. */
static void test_request_dedup_cache_evicts_stale_clients_first(void **state)
{
	struct fixture *f = *state;

	fixture_three_hosts(f);
	for (int i = 1; i <= 2 * LIMIT_REQUESTS_KEPT; i++)
		note_of(f, "earlier", i);
	for (int i = 1; i <= LIMIT_REQUESTS_KEPT / 2; i++)
		note_of(f, "now", i);
	for (int i = 1; i <= LIMIT_REQUESTS_KEPT / 2; i++)
		assert_false(makes_an_event(f, "now", i));
	assert_false(makes_an_event(f, "earlier", 2 * LIMIT_REQUESTS_KEPT));
	assert_int_equal(f->m.state->n_requests, LIMIT_REQUESTS_KEPT);
}

static void test_busy_clients_do_not_evict_dedup_entry_of_slow_client(void **state)
{
	struct fixture *f = *state;
	struct buf packed = {0};
	struct err err = {0};

	fixture_three_hosts(f);
	note_of(f, "slow", 1);
	for (int i = 1; i <= 3 * LIMIT_REQUESTS_KEPT; i++) {
		char name[16];

		snprintf(name, sizeof(name), "busy%d", i % 8);
		note_of(f, name, i);
	}
	assert_int_equal(f->m.state->n_requests, LIMIT_REQUESTS_KEPT);
	/* A new client takes none of the only ones either. */
	note_of(f, "another", 1);
	/* The same after a snapshot, where the index is made anew. */
	model_serialize(&f->m, &packed);
	assert_int_equal(model_load_snapshot(&f->m, packed.data, packed.len, &err), 0);
	buf_free(&packed);
	note_of(f, "a third", 1);
	assert_int_equal(f->m.state->n_requests, LIMIT_REQUESTS_KEPT);
	assert_false(makes_an_event(f, "slow", 1));
	assert_false(makes_an_event(f, "another", 1));
	assert_false(makes_an_event(f, "a third", 1));
	assert_false(makes_an_event(f, "busy1", 3 * LIMIT_REQUESTS_KEPT - 7));
	assert_true(makes_an_event(f, "busy1", 1));
	/* Of more clients than that the oldest go. */
	for (int i = 0; i < LIMIT_REQUESTS_KEPT; i++) {
		char name[16];

		snprintf(name, sizeof(name), "one%d", i);
		note_of(f, name, 1);
	}
	assert_false(makes_an_event(f, "one0", 1));
	assert_true(makes_an_event(f, "slow", 1));
}

static Gantry__Command *command_of(const char *text)
{
	char *copy = str_dup(text);
	Gantry__Command *c;
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	c = fixture_message(json, &gantry__command__descriptor);
	json_decref(json);
	free(copy);
	return c;
}

static void test_only_membership_commands_change_voters(void **state)
{
	static const struct {
		const char *json;
		bool names;
	} table[] = {
		{"{'client': 'a', 'seq': 1, 'host_add': {'host': {'name': 'hostD', 'node_id': 4, 'address': "
		 "'10.0.0.4'}}}",
		 true},
		{"{'host_remove': {'name': 'hostC', 'node_id': 3}}", true},
		{"{'host_remove': {'name': 'hostX', 'node_id': 9}}", false},
		{"{'cluster_init': {'name': 'x', 'host': {'name': 'hostA', 'node_id': 1}}}", false},
		{"{'client': 'a', 'seq': 300, 'time_ms': 1700000000000, 'event_record': {'kind': 'k', 'text': "
		 "'host_add'}}",
		 false},
		{"{'pool_create': {'pool': {'name': 'p', 'type': 'dir', 'target': '/p'}}}", false},
	};
	static const uint32_t old[] = {1, 2, 3};
	static const char damaged[] = "bÿÿÿÿ"; /* a host_add longer than what there is */

	for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
		Gantry__Command *c = command_of(table[i].json);
		struct buf packed = {0};
		uint32_t *voters = NULL;
		size_t n = 0;

		pb_pack(c, &packed);
		assert_int_equal(model_voters_after_command(packed.data, packed.len, old, 3, &voters, &n),
				 table[i].names);
		for (size_t cut = 0; cut < packed.len; cut++) {
			uint8_t *part = mem_dup(packed.data, cut + 1);
			uint32_t *ids = NULL;

			model_voters_after_command(part, cut, old, 3, &ids, &n);
			free(ids);
			free(part);
		}
		free(voters);
		buf_free(&packed);
		gantry__command__free_unpacked(c, NULL);
	}
	assert_false(model_voters_after_command((const uint8_t *)damaged, sizeof(damaged) - 1, old, 3, NULL, NULL));
}

static void apply_raw(struct fixture *f, const void *data, size_t len, int rc)
{
	Gantry__CommandResult *result = NULL;
	struct buf before = {0}, after = {0};
	struct err err = {0};

	model_serialize(&f->m, &before);
	assert_int_equal(model_apply(&f->m, f->index + 1, f->epoch, data, len, &result, &err), rc);
	if (rc) {
		assert_null(result);
		assert_non_null(strstr(err.text, "install the cluster's release"));
		model_serialize(&f->m, &after);
		assert_int_equal(before.len, after.len);
		assert_memory_equal(before.data, after.data, before.len);
		buf_free(&after);
	} else {
		f->index++;
		assert_int_equal(result->status, GANTRY__STATUS__STATUS_BAD_DATA);
		gantry__command_result__free_unpacked(result, NULL);
	}
	buf_free(&before);
}

static void test_command_from_newer_release_halts_state_machine(void **state)
{
	struct fixture *f = *state;
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdEpochStart start = GANTRY__CMD_EPOCH_START__INIT;
	/* version 1, and a body of number 99 that no version knows yet */
	static const uint8_t unknown_body[] = {0x08, 0x01, 0x9a, 0x06, 0x02, 0x08, 0x01};
	struct buf packed = {0};

	fixture_three_hosts(f);
	c.version = LEVEL_NEWEST + 1;
	c.body_case = GANTRY__COMMAND__BODY_EPOCH_START;
	c.epoch_start = &start;
	pb_pack(&c, &packed);
	apply_raw(f, packed.data, packed.len, -ENOTSUP);
	apply_raw(f, unknown_body, sizeof(unknown_body), -ENOTSUP);
	/* What nobody can read, and what says nothing, is a refusal: the same on every host. */
	apply_raw(f, "\xff\xff\xff", 3, 0);
	apply_raw(f, "\x08\x01", 2, 0);
	buf_free(&packed);
}

static void test_state_snapshot_from_newer_release_is_rejected(void **state)
{
	struct fixture *f = *state;
	struct model other;
	struct buf packed = {0};
	struct err err = {0};

	fixture_three_hosts(f);
	f->m.state->format = LEVEL_NEWEST + 1;
	model_serialize(&f->m, &packed);
	f->m.state->format = LEVEL_NEWEST;
	model_init(&other);
	assert_int_equal(model_load_snapshot(&other, packed.data, packed.len, &err), -ENOTSUP);
	assert_int_equal(other.state->n_hosts, 0);
	assert_int_equal(model_load_snapshot(&other, (const uint8_t *)"\xff\xff", 2, &err), -EBADMSG);
	model_free(&other);
	buf_free(&packed);
}

/* ---- voters -------------------------------------------------------------------- */

static void voters_after(struct fixture *f, const char *text, const uint32_t *old, size_t n_old, const char *expected)
{
	char *copy = str_dup(text), got[64] = "unchanged";
	struct buf packed = {0};
	uint32_t *voters = NULL;
	size_t n = 0, at = 0;
	json_t *json;
	Gantry__Command *c;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	c = fixture_message(json, &gantry__command__descriptor);
	pb_pack(c, &packed);
	if (model_voters_after_command(packed.data, packed.len, old, n_old, &voters, &n))
		for (size_t i = 0; i < n; i++)
			at += (size_t)snprintf(got + at, sizeof(got) - at, "%s%u", i ? " " : "", voters[i]);
	assert_string_equal(got, expected);
	free(voters);
	buf_free(&packed);
	gantry__command__free_unpacked(c, NULL);
	json_decref(json);
	free(copy);
}

static void test_voter_set_follows_host_add_and_remove(void **state)
{
	static const uint32_t two[] = {2, 5}, one[] = {2};
	struct fixture *f = *state;

	voters_after(f, "{'cluster_init': {'name': 'x', 'uuid': 'u', 'host': {'node_id': 9}}}", NULL, 0, "9");
	voters_after(f, "{'cluster_init': {'name': 'x', 'uuid': 'u', 'host': {'node_id': 9}}}", two, 2, "unchanged");
	voters_after(f, "{'host_add': {'host': {'node_id': 3}}}", two, 2, "2 3 5");
	voters_after(f, "{'host_add': {'host': {'node_id': 5}}}", two, 2, "unchanged");
	voters_after(f, "{'host_add': {'host': {'node_id': 5}}}", NULL, 0, "unchanged");
	voters_after(f, "{'host_admit': {'host': {'node_id': 3}}}", two, 2, "unchanged");
	voters_after(f, "{'host_remove': {'name': 'x', 'node_id': 5}}", two, 2, "2");
	voters_after(f, "{'host_remove': {'name': 'x', 'node_id': 2}}", one, 1, "unchanged");
	voters_after(f, "{'pool_delete': {'name': 'x'}}", two, 2, "unchanged");
}

/* The log has counted a removal by the time the model refuses it: both must name the same voters. */
static void test_state_and_log_agree_on_voters_after_rejected_removal(void **state)
{
	struct fixture *f = *state;
	Gantry__Command c = GANTRY__COMMAND__INIT;
	Gantry__CmdHostRemove remove = GANTRY__CMD_HOST_REMOVE__INIT;
	struct err err = {0};

	fixture_three_hosts(f);
	assert_int_equal(f->m.state->n_voters, 3);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web1', 'uuid': '00000000-0000-4000-8000-000000000001', "
		      "'memory_bytes': 67108864, 'vcpus': 1}, 'start': true}}");
	fixture_ok(
		f,
		"{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000001', 'host': 'hostC', 'generation': 1}}");
	c.version = LEVEL_NEWEST;
	c.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	c.host_remove = &remove;
	remove.name = "hostC";
	remove.node_id = 3;
	/* Who asks first is told, and nothing has happened. */
	assert_true(model_dry_run(&f->m, &c, &err) < 0);
	assert_int_equal(err.status, 113);
	assert_non_null(strstr(err.text, "web1"));
	assert_int_equal(f->m.state->n_voters, 3);
	assert_int_equal(fixture_apply(f, &c), 113);
	assert_int_equal(f->m.state->n_voters, 2);
	assert_non_null(model_host(&f->m, "hostC"));
	/* And the leader heals it: a member that does not vote is added again. */
	fixture_ok(f, "{'host_add': {'host': {'node_id': 3, 'name': 'hostC', 'address': '10.79.0.3'}}}");
	assert_int_equal(f->m.state->n_voters, 3);
	assert_int_equal(f->m.state->n_hosts, 3);
}

/* ---- look-ups and limits ---------------------------------------------------------- */

static void test_cluster_state_finds_domains_by_name_or_id_and_sums_host_allocation(void **state)
{
	struct fixture *f = *state;
	uint64_t memory;
	uint32_t vcpus;

	fixture_three_hosts(f);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'a', 'uuid': '00000000-0000-4000-8000-000000000001', "
		      "'memory_bytes': 67108864, 'vcpus': 2}}}");
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'b', 'uuid': '00000000-0000-4000-8000-000000000002', "
		      "'memory_bytes': 67108864, 'vcpus': 3}, 'start': true}}");
	assert_int_equal(model_domain(&f->m, "1")->id, 1);
	assert_int_equal(model_domain(&f->m, "2")->id, 2);
	assert_int_equal(model_domain(&f->m, "a")->id, 1);
	assert_int_equal(model_domain(&f->m, "00000000-0000-4000-8000-000000000002")->id, 2);
	assert_null(model_domain(&f->m, ""));
	assert_null(model_domain(&f->m, "1x"));
	assert_null(model_domain(&f->m, "3"));
	assert_int_equal(model_host_by_node_id(&f->m, 2)->node_id, 2);
	assert_null(model_host(&f->m, "hostZ"));
	fixture_ok(
		f,
		"{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000002', 'host': 'hostA', 'generation': 1}}");
	fixture_ok(f, "{'domain_report': {'uuid': '00000000-0000-4000-8000-000000000002', 'host': 'hostA', "
		      "'generation': 1, 'state': 'running'}}");
	fixture_ok(f, "{'migrate_start': {'domain': 'b', 'destination': 'hostC'}}");
	/* A migration allocates capacity on both sides. */
	for (int i = 0; i < 3; i++) {
		model_host_allocation(&f->m, i == 0 ? "hostA" : i == 1 ? "hostB" : "hostC", &memory, &vcpus);
		assert_int_equal(memory, i == 1 ? 0 : 67108864);
		assert_int_equal(vcpus, i == 1 ? 0 : 3);
	}
}

static void test_event_task_and_request_histories_are_bounded(void **state)
{
	struct fixture *f = *state;

	fixture_three_hosts(f);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'a', 'uuid': '00000000-0000-4000-8000-000000000001', "
		      "'memory_bytes': 67108864, 'vcpus': 2}}}");
	for (int i = 0; i < LIMIT_EVENTS_KEPT + 10; i++) {
		char *text = str_printf("{'client': 'c', 'seq': %d, 'event_record': {'severity': 'info', 'subject': "
					"'host x%d', 'kind': 'note', 'text': 'n'}}",
					i, i);

		fixture_ok(f, text);
		free(text);
	}
	for (int i = 0; i < LIMIT_TASKS_KEPT + 10; i++)
		fixture_ok(f, "{'domain_goal': {'domain': 'a', 'goal': 'stopped', 'how': 'destroy'}}");
	assert_int_equal(f->m.state->n_events, LIMIT_EVENTS_KEPT);
	assert_int_equal(f->m.state->n_requests, LIMIT_REQUESTS_KEPT);
	assert_true(f->m.state->n_tasks <= LIMIT_TASKS_KEPT + 1);
	assert_int_equal(f->m.state->tasks[f->m.state->n_tasks - 1]->id, LIMIT_TASKS_KEPT + 10);
}

static void test_fence_password_stays_out_of_event_log(void **state)
{
	struct fixture *f = *state;

	fixture_three_hosts(f);
	fixture_ok(f, "{'fence_set': {'host': 'hostA', 'devices': [{'agent': 'fence_b', 'level': 2}, {'agent': "
		      "'fence_a', 'level': 1, 'params': [{'key': 'password', 'value': 'hunter2', 'secret': true}]}]}}");
	assert_string_equal(model_host(&f->m, "hostA")->fence[0]->agent, "fence_a");
	assert_string_equal(model_host(&f->m, "hostA")->fence[0]->params[0]->value, "hunter2");
	for (size_t i = 0; i < f->m.state->n_events; i++)
		assert_null(strstr(f->m.state->events[i]->text, "hunter2"));
	fixture_refused(f, 65, "not the name of a fence agent",
			"{'fence_set': {'host': 'hostA', 'devices': [{'agent': '../bin/sh'}]}}");
}

#define WEB1 "00000000-0000-4000-8000-000000000001"

/* The host's agent tells how much of the pool is free; returns how many commands follow, and applies them. */
static size_t pool_has_free(struct fixture *f, const char *host, uint64_t free_bytes)
{
	Gantry__PoolReport pool = GANTRY__POOL_REPORT__INIT, *pools[] = {&pool};
	Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
	Gantry__Command **commands = NULL;
	size_t n;

	pool.name = "fast";
	pool.ok = pool.checked = true;
	pool.capacity_bytes = 1000;
	pool.free_bytes = free_bytes;
	report.host = pb_clone(model_host(&f->m, host));
	pb_set_string_array(&report.host->full_pools, &report.host->n_full_pools, NULL, 0); /* the cluster's word */
	report.pools = pools;
	report.n_pools = 1;
	model_commands_from_agent_report(&f->m, host, &report, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(fixture_apply(f, commands[i]), 0);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	gantry__host__free_unpacked(report.host, NULL);
	return n;
}

static size_t events_of(const struct fixture *f, const char *kind)
{
	size_t n = 0;

	for (size_t i = 0; i < f->m.state->n_events; i++)
		n += !strcmp(f->m.state->events[i]->kind, kind);
	return n;
}

static void test_pool_full_event_is_emitted_once(void **state)
{
	struct fixture *f = *state;

	fixture_three_hosts(f);
	fixture_ok(f,
		   "{'pool_create': {'pool': {'name': 'fast', 'type': 'nfs', 'target': 'nfs://192.0.2.1/x', 'shared': "
		   "true}}}");
	pool_has_free(f, "hostB", 100);
	assert_int_equal(events_of(f, "pool-full"), 0);
	assert_int_equal(pool_has_free(f, "hostB", 99), 1);
	assert_int_equal(pool_has_free(f, "hostB", 98), 0);
	pool_has_free(f, "hostC", 98);
	assert_int_equal(events_of(f, "pool-full"), 1);
	/* A little capacity is not worth a word. */
	assert_int_equal(pool_has_free(f, "hostB", 110), 0);
	assert_int_equal(pool_has_free(f, "hostB", 130), 1);
	assert_int_equal(events_of(f, "pool-has-space"), 0);
	pool_has_free(f, "hostC", 130);
	assert_int_equal(events_of(f, "pool-has-space"), 1);
}

static void test_host_keeps_accelerator_while_restarted_agent_probes_qemu(void **state)
{
	Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
	Gantry__Command **commands = NULL;
	struct fixture *f = *state;
	size_t n;

	fixture_three_hosts(f);
	fixture_ok(f,
		   "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 8589934592, 'agent_connected': true}}}");
	report.host = pb_clone(model_host(&f->m, "hostB"));
	assert_string_equal(report.host->accel, "tcg");
	assert_string_equal(report.host->qemu_version, "7.2");
	pb_set_string(&report.host->accel, "");
	pb_set_string(&report.host->qemu_version, "");
	model_commands_from_agent_report(&f->m, "hostB", &report, &commands, &n);
	assert_int_equal(n, 0);
	free(commands);
	gantry__host__free_unpacked(report.host, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
		T(test_commands_are_rejected_before_cluster_init),
		T(test_command_from_older_leader_epoch_is_rejected),
		T(test_stale_or_out_of_order_host_state_transition_is_rejected),
		T(test_total_cloud_init_user_data_is_limited),
		T(test_retried_request_is_applied_once),
		T(test_request_dedup_cache_evicts_stale_clients_first),
		T(test_busy_clients_do_not_evict_dedup_entry_of_slow_client),
		T(test_only_membership_commands_change_voters),
		T(test_command_from_newer_release_halts_state_machine),
		T(test_state_snapshot_from_newer_release_is_rejected),
		T(test_voter_set_follows_host_add_and_remove),
		T(test_state_and_log_agree_on_voters_after_rejected_removal),
		T(test_cluster_state_finds_domains_by_name_or_id_and_sums_host_allocation),
		T(test_event_task_and_request_histories_are_bounded),
		T(test_fence_password_stays_out_of_event_log),
		T(test_pool_full_event_is_emitted_once),
		T(test_host_keeps_accelerator_while_restarted_agent_probes_qemu),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
