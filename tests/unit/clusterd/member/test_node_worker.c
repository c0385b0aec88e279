/* Workers and the members that serve them. The simulator (tests/sim) covers faults and races. */
#include "tests/unit/node_world.h"

#include "lib/base/deadlines.h"

#define HOST(x) GANTRY__HOST_STATE__HOST_STATE_##x
#define STATUS_IS(x) assert_int_equal(w.status, GANTRY__STATUS__STATUS_##x)

static Gantry__ClusterModel *state_of(const struct member *m)
{
	return (Gantry__ClusterModel *)node_model(m->node)->state;
}

static const Gantry__Host *host_of(const struct member *m)
{
	return model_host(node_model(w.m[1].node), m->host);
}

static void set_role(uint32_t id, bool worker)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_HOST_ROLE);

	c->host_role = PB_NEW(Gantry__CmdHostRole, gantry__cmd_host_role__init);
	pb_set_string(&c->host_role->name, w.m[id].host);
	c->host_role->worker = worker;
	propose(&w.m[1], c);
}

static void test_worker_is_online_and_submits_commands_without_vote(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	assert_int_equal(host_of(worker)->state, HOST(ONLINE));
	assert_int_equal(state_of(worker)->n_voters, 3);
	assert_true(node_is_quorate(worker->node));
	note(worker, "n");
	STATUS_IS(OK);
	assert_int_equal(state_of(worker)->applied_index, state_of(&w.m[1])->applied_index);
	end();
}

static void test_worker_switches_from_unreachable_member_to_another_within_a_second(void **state)
{
	struct member *worker;
	uint32_t first;

	make_cluster(3);
	worker = add_worker();
	first = node_upstream_member(worker->node);
	w.m[first].is_cut = true;
	pass_time(1000);
	assert_int_not_equal(node_upstream_member(worker->node), first);
	note(worker, "n");
	STATUS_IS(OK);
	/* It continues where it was. */
	assert_int_equal(worker->states, 1);
	end();
}

/* Its file has only host1, which fails after it has sent the state and before the worker's first lease. */
static void test_worker_without_lease_finds_members_in_its_state(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	node_free(worker->node);
	worker->node = node_new(&(struct node_options){.host = worker->host, .act = act, .data = worker});
	node_start_as_worker(worker->node, worker->id, state_of(&w.m[1])->hosts, 1, w.now_ms);
	pass_time(NODE_TICK_MS);
	assert_int_equal(state_of(worker)->n_hosts, 4);
	assert_false(node_is_caught_up(worker->node));
	w.m[1].is_cut = true;
	pass_time(2000);
	assert_in_range(node_upstream_member(worker->node), 2, 3);
	assert_true(node_is_caught_up(worker->node));
	end();
}

static void on_connect(void *data, const struct node_action *a)
{
	if (a->type == NODE_ACTION_WORKER_CONNECT)
		*(uint32_t *)data = *(uint32_t *)data << 4 | a->u.connect->node_id;
}

static void test_workers_of_failed_member_spread_over_other_members(void **state)
{
	unsigned counts[0x100] = {0}; /* by the first and the second choice */

	make_cluster(4);
	for (uint32_t id = 5; id < 1205; id++) {
		uint32_t choices = 0;
		struct node *n = node_new(&(struct node_options){.host = "w", .act = on_connect, .data = &choices});

		node_start_as_worker(n, id, state_of(&w.m[1])->hosts, 4, 1000);
		for (uint64_t ms = 1000; ms <= 1100; ms += 100)
			node_step(n, &(struct node_event){.type = NODE_EVENT_TICK, .now_ms = ms});
		counts[choices]++;
		node_free(n);
	}
	for (uint32_t first = 1; first <= 4; first++)
		for (uint32_t second = 1; second <= 4; second++)
			if (first != second)
				assert_in_range(counts[first << 4 | second], 70, 130);
	end();
}

static void test_worker_lease_expires_before_worker_is_declared_lost(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	worker->is_cut = true;
	for (int i = 0; i < 200 && host_of(worker)->state == HOST(ONLINE); i++)
		pass_time(NODE_TICK_MS);
	assert_int_equal(w.m[1].fences, 1);
	assert_false(node_is_quorate(worker->node));
	assert_state(4, "this worker reaches no member (host1, host2, host3)");
	note(worker, "n");
	pass_time(NODE_HOLD_MS + NODE_TICK_MS);
	STATUS_IS(NO_QUORUM);
	end();
}

/* The two others are a quorum, and still take the leader for present. */
static void test_worker_lease_is_not_renewed_while_leader_is_unresponsive(void **state)
{
	struct member *worker;
	uint64_t since_ms;

	make_cluster(3);
	worker = add_worker();
	w.m[1].is_cut = true;
	pass_time(2000);
	assert_in_range(node_upstream_member(worker->node), 2, 3);
	w.m[1].hung = true;
	w.m[1].in_group = false;
	since_ms = w.now_ms;
	pass_time(3000);
	assert_true(node_is_caught_up(w.m[2].node));
	assert_in_range(worker->lease_ms, 1, since_ms);
	end();
}

static void test_worker_with_lease_but_stale_log_is_not_caught_up(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	worker->gets_no_entries = true;
	note(&w.m[1], "n");
	pass_time(DEADLINE_LEASE_MS + DEADLINE_PING_MS);
	assert_in_range(worker->lease_ms, w.now_ms - 1000, w.now_ms);
	assert_false(node_is_caught_up(worker->node));
	end();
}

static void test_worker_refetches_diverged_state(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	state_of(worker)->hosts[0]->cpus = 99;
	for (int i = 0; i < 12; i++)
		note(&w.m[1], "n");
	pass_time(2000);
	assert_int_equal(worker->states, 2);
	assert_int_not_equal(state_of(worker)->hosts[0]->cpus, 99);
	assert_true(node_is_caught_up(worker->node));
	end();
}

/* As after a recovery: its last entry is of an epoch that the log does not have there. */
static void test_worker_state_with_discarded_log_entries_is_replaced(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	state_of(worker)->applied_epoch--;
	w.m[node_upstream_member(worker->node)].is_cut = true;
	pass_time(2000);
	assert_int_equal(worker->states, 2);
	assert_true(node_is_caught_up(worker->node));
	end();
}

static void give_long_fence_device(uint32_t id, size_t len)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_FENCE_SET);
	Gantry__FenceDevice *d = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
	Gantry__FenceParam *p = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);

	p->value = memset(mem_alloc(len + 1), 'x', len);
	pb_set_string(&d->agent, "fence_x");
	PB_APPEND(d, params, p);
	c->fence_set = PB_NEW(Gantry__CmdFenceSet, gantry__cmd_fence_set__init);
	c->fence_set->host = str_printf("host%u", id);
	PB_APPEND(c->fence_set, devices, d);
	propose(&w.m[1], c);
	STATUS_IS(OK);
}

static void test_worker_receives_large_state_in_chunks(void **state)
{
	const size_t each = 400 << 10, most = 5 << 20;
	struct member *worker;

	make_cluster(1);
	for (uint32_t id = 2; id < 32; id++)
		admit_worker(id);
	for (uint32_t id = 3; id < 32; id++)
		give_long_fence_device(id, each);
	w.most_queued = 0;
	worker = add_worker();
	assert_true(node_is_caught_up(worker->node));
	assert_int_equal(strlen(state_of(worker)->hosts[30]->fence[0]->params[0]->value), each);
	worker->is_cut = true;
	pass_time(2500);
	for (uint32_t id = 3; id < 32; id++)
		give_long_fence_device(id, each + 1);
	worker->is_cut = false;
	pass_time(5000);
	assert_int_equal(state_of(worker)->applied_index, state_of(&w.m[1])->applied_index);
	assert_int_equal(worker->states, 1);
	assert_in_range(w.most_queued, each, most);
	end();
}

/* They fall silent within a second, and the first one is lost before the others. */
static void test_workers_that_are_cut_off_together_are_not_fenced(void **state)
{
	make_cluster(1);
	for (int i = 0; i < 3; i++)
		add_worker();
	w.m[2].is_cut = true;
	pass_time(1000);
	w.m[3].is_cut = w.m[4].is_cut = true;
	pass_time(10000);
	assert_int_equal(host_of(&w.m[2])->state, HOST(LOST));
	assert_int_equal(w.m[1].fences, 0);
	end();
}

/* Begins a new epoch while worker 4 is silent. Its leader cannot know whether the worker has returned. */
static void assert_new_leader_waits_before_it_fences(void)
{
	unsigned before = w.m[1].fences;

	regroup();
	w.m[2].is_cut = w.m[3].is_cut = false;
	pass_time(DEADLINE_WORKER_FINDS_MS - 1000);
	assert_int_equal(w.m[1].fences, before);
	pass_time(3000);
	assert_int_equal(w.m[1].fences, before + 1);
}

static void test_new_leader_waits_before_fencing_unreachable_workers(void **state)
{
	for (int all = 0; all < 2; all++) {
		make_cluster(1);
		for (int i = 0; i < 3; i++)
			add_worker();
		w.m[2].is_cut = w.m[3].is_cut = all;
		w.m[4].is_cut = true;
		pass_time(25000);
		assert_int_equal(host_of(&w.m[4])->state, all ? HOST(LOST) : HOST(FENCING));
		assert_new_leader_waits_before_it_fences();
		end();
	}
}

/* Sends the command as a worker's clusterd would, and returns whether it has got into the log. Frees it. */
static bool forge(struct member *worker, Gantry__Command *c, uint64_t pong_ms)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerPropose body = GANTRY__WORKER_PROPOSE__INIT;
	uint64_t before = state_of(&w.m[1])->applied_index;
	struct buf packed = {0}, message = {0};

	pb_pack(c, &packed);
	body.command = (ProtobufCBinaryData){.data = packed.data, .len = packed.len};
	body.pong_ms = pong_ms;
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_PROPOSE;
	m.propose = &body;
	pb_pack(&m, &message);
	post(worker->id, node_upstream_member(worker->node), NODE_EVENT_WORKER_MESSAGE, message.data, message.len);
	settle();
	buf_free(&packed);
	buf_free(&message);
	gantry__command__free_unpacked(c, NULL);
	return state_of(&w.m[1])->applied_index > before;
}

static Gantry__Command *note_of(uint32_t proposer, uint32_t version)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_EVENT_RECORD);

	c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
	c->event_record->subject = str_printf("host host%u", proposer);
	c->proposer = proposer;
	c->version = version;
	return c;
}

static Gantry__Command *host_info_of(const struct member *proposer, const struct member *about)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_HOST_INFO);

	c->host_info = PB_NEW(Gantry__CmdHostInfo, gantry__cmd_host_info__init);
	c->host_info->host = pb_clone(host_of(about));
	c->proposer = proposer->id;
	return c;
}

static void test_member_rejects_commands_not_allowed_for_workers(void **state)
{
	Gantry__Command *demote = command(GANTRY__COMMAND__BODY_HOST_DEMOTE);
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	demote->host_demote = PB_NEW(Gantry__CmdHostDemote, gantry__cmd_host_demote__init);
	demote->host_demote->node_id = 2;
	demote->proposer = worker->id;
	assert_true(forge(worker, note_of(worker->id, 0), w.now_ms));
	assert_false(forge(worker, demote, w.now_ms));
	assert_true(forge(worker, host_info_of(worker, worker), w.now_ms));
	assert_false(forge(worker, host_info_of(worker, &w.m[2]), w.now_ms));
	assert_false(forge(worker, note_of(2, 0), w.now_ms));
	assert_false(forge(worker, note_of(worker->id, 99), w.now_ms));
	/* It has been on its way for too long. */
	assert_false(forge(worker, note_of(worker->id, 0), w.now_ms - 5000));
	end();
}

static Gantry__Command *host_condition_of(const struct member *proposer, const struct member *about)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_HOST_CONDITION);

	c->host_condition = PB_NEW(Gantry__CmdHostCondition, gantry__cmd_host_condition__init);
	pb_set_string(&c->host_condition->host, about->host);
	c->proposer = proposer->id;
	return c;
}

static void test_worker_cannot_set_a_condition_of_another_host(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	assert_true(forge(worker, host_condition_of(worker, worker), w.now_ms));
	assert_false(forge(worker, host_condition_of(worker, &w.m[2]), w.now_ms));
	end();
}

static void report_agent(uint32_t id, bool runs_dlm)
{
	Gantry__AgentReport *report = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);

	report->goals_index = state_of(&w.m[id])->applied_index;
	report->host = new_host(id);
	report->host->memory_bytes = 1 << 30;
	report->host->runs_dlm = runs_dlm;
	give(&w.m[id], (struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
	give(&w.m[id], (struct node_event){.type = NODE_EVENT_REPORT, .u.report.report = report});
	settle();
}

/* After a boot, clusterd may have the log before the agent has looked for dlm. */
static void test_demotion_waits_for_the_agents_report_on_dlm(void **state)
{
	make_cluster(3);
	set_role(3, true);
	pass_time(3000);
	assert_int_equal(state_of(&w.m[1])->n_voters, 2);
	assert_false(host_of(&w.m[3])->worker);
	report_agent(3, true);
	pass_time(3000);
	assert_false(host_of(&w.m[3])->worker);
	report_agent(3, false);
	pass_time(3000);
	assert_true(host_of(&w.m[3])->worker);
	end();
}

static void test_all_voting_members_but_the_last_can_be_demoted_to_worker(void **state)
{
	make_cluster(3);
	report_agent(2, false);
	report_agent(3, false);
	set_role(2, true);
	set_role(3, true);
	STATUS_IS(OK);
	set_role(1, true);
	STATUS_IS(CONSTRAINT);
	pass_time(3000);
	assert_int_equal(state_of(&w.m[1])->n_voters, 1);
	assert_true(host_of(&w.m[2])->worker && host_of(&w.m[3])->worker);
	assert_int_equal(w.m[1].roles, 0);
	assert_int_equal(w.m[2].roles, 1);
	end();
}

static void test_only_an_online_worker_is_promoted(void **state)
{
	struct member *worker;

	make_cluster(2);
	worker = add_worker();
	add_worker()->is_cut = true;
	pass_time(2 * DEADLINE_WORKER_LOST_MS);
	set_role(4, false);
	STATUS_IS(CONSTRAINT);
	set_role(worker->id, false);
	STATUS_IS(OK);
	assert_int_equal(worker->roles, 1);
	/* It gets its vote when it has the log. */
	pass_time(3000);
	assert_int_equal(state_of(worker)->n_voters, 2);
	assert_int_equal(host_of(worker)->state, HOST(ONLINE));
	end();
}

static void test_dry_runs_do_not_pile_up_while_the_log_is_unavailable(void **state)
{
	struct member *worker;

	make_cluster(3);
	worker = add_worker();
	worker->is_cut = true;
	for (int i = 0; i < 200 && host_of(worker)->state == HOST(ONLINE); i++)
		pass_time(NODE_TICK_MS);
	for (int i = 0; i < 20; i++) {
		Gantry__Command *c = command(GANTRY__COMMAND__BODY_EVENT_RECORD);

		c->event_record = PB_NEW(Gantry__CmdEventRecord, gantry__cmd_event_record__init);
		c->dry_run = true;
		propose(worker, c);
	}
	STATUS_IS(RETRY);
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_worker_is_online_and_submits_commands_without_vote),
		cmocka_unit_test(test_worker_switches_from_unreachable_member_to_another_within_a_second),
		cmocka_unit_test(test_worker_without_lease_finds_members_in_its_state),
		cmocka_unit_test(test_workers_of_failed_member_spread_over_other_members),
		cmocka_unit_test(test_worker_lease_expires_before_worker_is_declared_lost),
		cmocka_unit_test(test_worker_lease_is_not_renewed_while_leader_is_unresponsive),
		cmocka_unit_test(test_worker_with_lease_but_stale_log_is_not_caught_up),
		cmocka_unit_test(test_worker_refetches_diverged_state),
		cmocka_unit_test(test_worker_state_with_discarded_log_entries_is_replaced),
		cmocka_unit_test(test_worker_receives_large_state_in_chunks),
		cmocka_unit_test(test_workers_that_are_cut_off_together_are_not_fenced),
		cmocka_unit_test(test_new_leader_waits_before_fencing_unreachable_workers),
		cmocka_unit_test(test_member_rejects_commands_not_allowed_for_workers),
		cmocka_unit_test(test_worker_cannot_set_a_condition_of_another_host),
		cmocka_unit_test(test_demotion_waits_for_the_agents_report_on_dlm),
		cmocka_unit_test(test_all_voting_members_but_the_last_can_be_demoted_to_worker),
		cmocka_unit_test(test_only_an_online_worker_is_promoted),
		cmocka_unit_test(test_dry_runs_do_not_pile_up_while_the_log_is_unavailable),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
