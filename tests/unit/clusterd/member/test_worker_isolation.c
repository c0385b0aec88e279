/* What a worker can say and learn over its connection to a member. The tests enumerate the schema, so a new command or
 * secret is covered, or makes them fail. host1 is the member, host2 and host3 are workers. */
#include "tests/unit/node_world.h"

#include "lib/base/credential.h"
#include "lib/pb/pbjson.h"
#include "lib/pb/secrets.h"

#define MARK "5ec4e75ec4e7" /* in each secret */
#define HEX32 "00112233445566778899" MARK
#define HEX64 HEX32 HEX32
#define PUBLIC_HEX32 "00000000000000000000000000000001"
#define WEB_UUID "00000000-0000-4000-8000-000000000001"

static struct buf received[NODES_MAX + 1], last_goals[NODES_MAX + 1];
static unsigned disconnects[NODES_MAX + 1];

static void record_traffic(struct member *m, const struct node_action *a)
{
	if (a->type == NODE_ACTION_WORKER_SEND)
		buf_append(&received[a->u.send.to], a->u.send.data, a->u.send.len);
	if (a->type == NODE_ACTION_WORKER_CLOSE)
		disconnects[a->u.send.to]++;
	if (a->type == NODE_ACTION_GOALS) {
		last_goals[m->id].len = 0;
		pb_pack(a->u.goals, &last_goals[m->id]);
	}
}

static bool contains(const struct buf *b, const char *text)
{
	return b->len && memmem(b->data, b->len, text, strlen(text));
}

static Gantry__ClusterModel *state_of(uint32_t id)
{
	return node_model(w.m[id].node)->state;
}

static void mark_binary_secret(const struct secret *s, void *data)
{
	if (s->field->type == PROTOBUF_C_TYPE_BYTES)
		pb_set_bytes(s->slot, HEX32, strlen(HEX32));
}

/* The text is JSON with single quotes. */
static Gantry__Command *parse_command(const char *text)
{
	_cleanup_free_ char *quoted = str_printf("{%s}", text);
	ProtobufCMessage *c = NULL;
	struct err err = {0};
	json_t *json;

	for (char *p = quoted; (p = strchr(p, '\''));)
		*p = '"';
	json = json_loads(quoted, 0, NULL);
	if (!json || pbjson_to_message(json, &gantry__command__descriptor, &c, &err) < 0)
		fail_msg("%s: %s", text, err.text);
	json_decref(json);
	secrets_for_each(c, mark_binary_secret, NULL);
	return (Gantry__Command *)c;
}

static void must(const char *text)
{
	propose(&w.m[1], parse_command(text));
	if (w.status != STATUS(OK))
		fail_msg("%s: %s", text, w.text);
}

static void connect_agent(uint32_t id)
{
	Gantry__AgentReport *report = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);

	report->goals_index = state_of(id)->applied_index;
	report->host = new_host(id);
	report->host->memory_bytes = 8ull << 30;
	report->host->cpus = 4;
	pb_set_string(&report->host->accel, "tcg");
	give(&w.m[id], (struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
	give(&w.m[id], (struct node_event){.type = NODE_EVENT_REPORT, .u.report.report = report});
	settle();
}

static int set_up(void **state)
{
	make_cluster(1);
	pb_set_bytes(&state_of(1)->mask_key, HEX32, strlen(HEX32));
	w.observe = record_traffic;
	add_worker();
	add_worker();
	return 0;
}

static int tear_down(void **state)
{
	end();
	for (size_t i = 0; i <= NODES_MAX; i++) {
		buf_free(&received[i]);
		buf_free(&last_goals[i]);
	}
	return 0;
}

static void start_web_on_host3(void)
{
	connect_agent(3);
	must("'domain_create': {'start': true, 'host': 'host3', 'spec': {'name': 'web', 'uuid': '" WEB_UUID "', "
	     "'memory_bytes': 1073741824, 'max_memory_bytes': 1073741824, 'vcpus': 1, 'max_vcpus': 1, "
	     "'tpm_key': 'AAAA', 'displays': [{'vnc': true, 'vnc_password': '" MARK "'}], 'cloud_init': {"
	     "'instance_id': 'i', 'hostname': 'web', 'password_hash': '$6$" MARK "', 'user_data': '#!/bin/sh " MARK
	     "'}}}");
	pass_time(1000);
	assert_string_equal(state_of(1)->domains[0]->host, "host3");
}

static void migrate_web_to_host1(void)
{
	start_web_on_host3();
	connect_agent(1);
	must("'domain_report': {'uuid': '" WEB_UUID "', 'generation': 1, 'host': 'host3', 'state': 'running'}");
	must("'migrate_start': {'domain': 'web', 'destination': 'host1', 'token': 'AAAA'}");
}

/* ---- commands */

/* Returns the command with this body. Its fields name the host, the domain web, and its migration. */
static Gantry__Command *command_about(const ProtobufCFieldDescriptor *body, uint32_t host)
{
	const ProtobufCMessageDescriptor *type = body->descriptor;
	const Gantry__Domain *web = state_of(1)->domains[0];
	Gantry__Command *c = command(body->id);
	char *m = mem_alloc(type->sizeof_message);

	protobuf_c_message_init(type, m);
	memcpy((char *)c + body->offset, &m, sizeof(m));
	for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
		void *at = m + f->offset;

		if (f->label == PROTOBUF_C_LABEL_REPEATED || (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
			continue;
		if (f->descriptor == &gantry__host__descriptor)
			*(Gantry__Host **)at = new_host(host);
		else if (f->type == PROTOBUF_C_TYPE_STRING)
			pb_set_string(at, strstr("uuid domain", f->name) ? WEB_UUID : w.m[host].host);
		else if (f->descriptor == &gantry__domain_state__descriptor)
			*(Gantry__DomainState *)at = GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED;
		else if (f->type == PROTOBUF_C_TYPE_UINT64 && strstr("task_id generation", f->name))
			*(uint64_t *)at = *f->name == 't' ? web->task_id : web->generation;
	}
	return c;
}

static void send_as_host2(const Gantry__WorkerMessage *m)
{
	struct buf packed = {0};

	pb_pack(m, &packed);
	post(2, 1, NODE_EVENT_WORKER_MESSAGE, packed.data, packed.len);
	buf_free(&packed);
	settle();
}

/* Bypasses the checks of host2's own clusterd. Frees the command. */
static bool gets_into_log(Gantry__Command *c)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerPropose body = GANTRY__WORKER_PROPOSE__INIT;
	uint64_t before = state_of(1)->applied_index;
	struct buf packed = {0};

	c->proposer = 2;
	pb_pack(c, &packed);
	body.command = (ProtobufCBinaryData){.data = packed.data, .len = packed.len};
	body.pong_ms = w.now_ms;
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_PROPOSE;
	m.propose = &body;
	send_as_host2(&m);
	buf_free(&packed);
	gantry__command__free_unpacked(c, NULL);
	return state_of(1)->applied_index > before;
}

static void pack_what_is_not_of_host2(struct buf *out)
{
	Gantry__ClusterModel s = *state_of(1);
	Gantry__Host *others[] = {s.hosts[0], s.hosts[2]};

	s.hosts = others;
	s.n_hosts = ARRAY_SIZE(others);
	s.applied_index = 0;
	out->len = 0;
	pb_pack(&s, out);
}

static void test_no_command_of_a_worker_changes_other_hosts_domains_or_tasks(void **state)
{
	const ProtobufCMessageDescriptor *all = &gantry__command__descriptor;
	struct buf before = {0}, after = {0};
	unsigned taken = 0;

	migrate_web_to_host1();
	pack_what_is_not_of_host2(&before);
	for (const ProtobufCFieldDescriptor *f = all->fields; f < all->fields + all->n_fields; f++) {
		if (!(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
			continue;
		/* That one is always about its proposer. */
		if (gets_into_log(command_about(f, 3)) && f->id != GANTRY__COMMAND__BODY_HOST_CERTIFICATES)
			fail_msg("%s about another host is in the log", f->name);
		taken += gets_into_log(command_about(f, 2));
		pack_what_is_not_of_host2(&after);
		if (after.len != before.len || memcmp(after.data, before.data, after.len) != 0)
			fail_msg("%s has changed what is not the worker's", f->name);
	}
	assert_int_equal(taken, 21);
	buf_free(&before);
	buf_free(&after);
}

#define OWN_NOTE "'event_record': {'subject': 'host host2', 'kind': 'note'}, "

static void test_worker_cannot_forge_actor_client_or_time(void **state)
{
	assert_false(gets_into_log(parse_command(OWN_NOTE "'by': {'user': 'anna', 'host': 'host2'}")));
	assert_false(gets_into_log(parse_command(OWN_NOTE "'by': {'user': 'root', 'host': 'host1'}")));
	assert_false(gets_into_log(parse_command(OWN_NOTE "'client': 'host22/x', 'seq': 1")));
	assert_true(gets_into_log(parse_command(
		OWN_NOTE "'by': {'user': 'root', 'host': 'host2'}, 'client': 'host2/x', 'seq': 1, 'time_ms': 5")));
	assert_int_equal(state_of(1)->events[state_of(1)->n_events - 1]->time_ms, 1000000 + w.now_ms);
}

static void test_worker_cannot_end_an_administrators_cordon(void **state)
{
	const char *drain = "'host_mode': {'host': 'host2', 'mode': 'draining', 'until_boot': true}";
	const char *activate = "'host_mode': {'host': 'host2', 'mode': 'active'}";

	assert_true(gets_into_log(parse_command(drain)) && gets_into_log(parse_command(activate)));
	must("'host_mode': {'host': 'host2', 'mode': 'cordoned'}");
	assert_true(gets_into_log(parse_command(drain)));
	assert_false(gets_into_log(parse_command(activate)));
}

#define OWN_INFO(fields) "'host_info': {'host': {'name': 'host2', 'memory_bytes': 1073741824, " fields "}}"

/* All hosts close that address to their guests. */
static void test_worker_cannot_report_a_subnet_as_its_address(void **state)
{
	assert_true(gets_into_log(parse_command(OWN_INFO("'migration_address': 'fd00::2'"))));
	assert_false(gets_into_log(parse_command(OWN_INFO("'migration_address': '0.0.0.0/0'"))));
}

static void test_worker_cannot_log_events_of_invented_pools(void **state)
{
	uint64_t next = state_of(1)->next_event_id;

	assert_true(gets_into_log(parse_command(OWN_INFO("'full_pools': ['a']"))));
	assert_true(gets_into_log(parse_command(OWN_INFO("'full_pools': ['b']"))));
	assert_int_equal(state_of(1)->next_event_id, next);
}

static bool gets_into_log_repeated(const char *before, const char *item, size_t n, const char *after)
{
	struct buf text = {0};
	bool taken;

	buf_printf(&text, "%s", before);
	while (n--)
		buf_printf(&text, "%s", item);
	buf_printf(&text, "%s", after);
	taken = gets_into_log(parse_command(buf_str(&text)));
	buf_free(&text);
	return taken;
}

static void test_texts_lists_and_size_of_a_workers_report_are_bounded(void **state)
{
	static const struct {
		const char *before, *item, *after;
		size_t taken, refused;
	} cases[] = {
		{"'host_info': {'host': {'name': 'host2', 'qemu_version': '", "x", "'}}", 4000, 20000},
		{"'host_info': {'host': {'name': 'host2', 'facts': {'cpu': {'features': '", "AAAA", "'}}}}", 100, 9000},
		{"'host_info': {'host': {'name': 'host2', 'full_pools': [", "'a', ", "'a']}}", LIMIT_POOLS, 3000},
		{"'host_info': {'host': {'name': 'host2', 'facts': {'devices': [", "{'product': '" HEX64 "'}, ",
		 "{}]}}}", LIMIT_HOST_DEVICES - 1, 3000},
		{"'domain_report': {'host': 'host2', 'reason': '", "x", "'}", 8000, 20000},
		{"'domain_report': {'host': 'host2', 'away_cdroms': [", "'" HEX64 "', ", "'a']}", 64, 1000},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_true(gets_into_log_repeated(cases[i].before, cases[i].item, cases[i].taken, cases[i].after));
		assert_false(gets_into_log_repeated(cases[i].before, cases[i].item, cases[i].refused, cases[i].after));
	}
}

/* ---- secrets */

static void test_worker_cannot_get_the_mask_of_a_guessed_password(void **state)
{
	assert_false(gets_into_log(
		parse_command(OWN_INFO("'fence': [{'params': [{'secret': true, 'value': 'a guess'}]}]"))));
}

static const char *const commands_with_secrets[] = {
	"'user_set': {'name': 'anna', 'is_new': true, 'password_hash': '$y$" MARK "'}",
	"'user_set': {'name': 'bert', 'is_new': true, 'password_hash': '" CREDENTIAL_BY_PAM "'}",
	"'token_create': {'valid_ms': 1000000, 'token': {'name': 't', 'user': 'anna', 'hash': '" HEX64 "'}}",
	"'second_factor_create': {'user': 'anna', 'factor': {'name': 'a', 'totp_secret': 'A" MARK "'}}",
	"'second_factor_create': {'user': 'anna', 'factor': {'name': 'b', 'totp_secret': 'B" MARK "'}}",
	"'oidc_set': {'provider': {'issuer': 'https://example.org', 'client_id': 'c', 'client_secret': '" MARK "'}}",
	"'fence_set': {'host': 'host2', 'devices': [{'agent': 'fence_x', 'level': 1, 'params': [{'key': 'password', "
	"'secret': true, 'value': '" MARK "'}]}]}",
	"'notify_target_create': {'target': {'name': 'mail', 'to': ['a@example.org'], 'server': 'smtp://example.org', "
	"'user': 'u', 'password': '" MARK "'}}",
	"'notify_target_create': {'target': {'name': 'hook', 'url': 'https://example.org:1/" MARK
	"', 'signing_key': '" MARK "', 'header': 'Key: " MARK "'}}",
	"'repository_create': {'repository': {'name': 's3', 'url': 's3://example.org/bucket', 'id': '" WEB_UUID
	"', 'key': 'AAAA', 'access_key': 'a', 'secret_key': '" MARK "'}}",
	"'pool_create': {'pool': {'name': 'rbd', 'type': 'ceph', 'shared': true, 'target': 'rbd:vms@192.0.2.9', "
	"'ceph_user': 'u', 'ceph_key': 'AQAAAA" HEX32 "=='}}",
	"'pool_create': {'pool': {'name': 'san', 'type': 'lvm_shared', 'shared': true, 'target': '/dev/san', 'lun': "
	"'iscsi://192.0.2.9/iqn.2020-01.org.example:a/1', 'chap_user': 'u', 'chap_secret': 'A" MARK
	"', 'chap_mutual_user': 'v', 'chap_mutual_secret': 'B" MARK "'}}",
	"'peer_cluster_create': {'name': 'far', 'addresses': ['192.0.2.8'], 'token': '" PUBLIC_HEX32 PUBLIC_HEX32
	"." HEX64 "'}",
	"'peer_cluster_allow': {'name': 'far', 'pools': ['rbd'], 'secret_hash': '" HEX64 "'}",
};

static bool type_contains(const ProtobufCMessageDescriptor *outer, const ProtobufCMessageDescriptor *inner)
{
	for (unsigned i = 0; i < outer->n_fields; i++)
		if (outer->fields[i].type == PROTOBUF_C_TYPE_MESSAGE && outer->fields[i].descriptor != outer &&
		    type_contains(outer->fields[i].descriptor, inner))
			return true;
	return outer == inner;
}

static void list_marked_secret(const struct secret *s, void *data)
{
	if (memmem(s->value.data, s->value.len, MARK, strlen(MARK)))
		buf_printf(data, "<%s.%s>", s->of->short_name, s->field->name);
}

static void assert_state_has_each_secret_field(void)
{
	struct buf found = {0};

	buf_printf(&found, "<SavedImage.tpm_key>"); /* only a copy of a domain's */
	secrets_for_each(state_of(1), list_marked_secret, &found);
	for (const struct secret_field *s = secret_fields; s->of; s++) {
		_cleanup_free_ char *name = str_printf("<%s.%s>", s->of->short_name, s->field);

		if (type_contains(&gantry__cluster_model__descriptor, s->of) && !contains(&found, name))
			fail_msg("add a command with %s to commands_with_secrets", name);
	}
	buf_free(&found);
}

/* The hashes are compared every ten commands. */
static void assert_worker_has_not_diverged(uint32_t id)
{
	for (int i = 0; i < 12; i++)
		note(&w.m[1], "n");
	pass_time(3000);
	assert_int_equal(state_of(id)->applied_index, state_of(1)->applied_index);
	assert_int_equal(w.m[id].states, 1);
}

static void test_no_secret_is_in_a_workers_entries_or_snapshot(void **state)
{
	migrate_web_to_host1();
	for (size_t i = 0; i < ARRAY_SIZE(commands_with_secrets); i++)
		must(commands_with_secrets[i]);
	assert_state_has_each_secret_field();
	pass_time(11000); /* until the member takes a new snapshot */
	add_worker();
	for (uint32_t id = 2; id <= 4; id += 2) {
		assert_worker_has_not_diverged(id);
		assert_true(contains(&received[id], "anna"));
		assert_false(contains(&received[id], MARK));
	}
}

static void test_worker_refuses_a_command_whose_secret_is_invalid(void **state)
{
	w.m[3].is_cut = true; /* it gets the entry later */
	pass_time(2500);
	propose(&w.m[1], parse_command("'notify_target_create': {'target': {'name': 'mail', 'to': ['a@example.org'], "
				       "'server': 'smtp://example.org', 'user': 'u', 'password': 'two\\nlines'}}"));
	assert_int_equal(w.status, STATUS(BAD_DATA));
	w.m[3].is_cut = false;
	assert_worker_has_not_diverged(2);
	assert_worker_has_not_diverged(3);
}

static void add_mask_to_request(const struct secret *s, void *data)
{
	Gantry__WorkerSecret *wanted = PB_NEW(Gantry__WorkerSecret, gantry__worker_secret__init);

	pb_set_bytes(&wanted->mask, s->value.data, s->value.len);
	PB_APPEND((Gantry__WorkerSecrets *)data, secrets, wanted);
}

static void test_only_the_host_of_a_domain_gets_its_secrets(void **state)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__AgentGoals *goals;

	connect_agent(2);
	migrate_web_to_host1();
	goals = gantry__agent_goals__unpack(NULL, last_goals[3].len, last_goals[3].data);
	assert_true(pb_equal(goals->domains[0]->spec, state_of(1)->domains[0]->spec));
	assert_memory_equal(goals->migrations[0]->task->token.data, HEX32, strlen(HEX32));
	/* All hosts attach to all pools. */
	for (size_t i = 0; i < ARRAY_SIZE(commands_with_secrets); i++)
		if (!strstr(commands_with_secrets[i], "'pool"))
			must(commands_with_secrets[i]);
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_SECRETS;
	m.secrets = PB_NEW(Gantry__WorkerSecrets, gantry__worker_secrets__init);
	assert_true(secrets_for_each(state_of(2), add_mask_to_request, m.secrets) > 15);
	send_as_host2(&m);
	assert_false(contains(&received[2], MARK));
	gantry__worker_secrets__free_unpacked(m.secrets, NULL);
	gantry__agent_goals__free_unpacked(goals, NULL);
}

static void test_agent_gets_no_quorum_while_its_goals_lack_a_secret(void **state)
{
	for (size_t i = 0; i < ARRAY_SIZE(commands_with_secrets); i++)
		must(commands_with_secrets[i]);
	w.m[2].is_cut = true; /* its request is lost */
	give(&w.m[2], (struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
	settle();
	assert_int_equal(w.m[2].quorate + w.m[2].goals, 0);
	w.m[2].is_cut = false;
	pass_time(1500);
	assert_true(w.m[2].quorate && contains(&last_goals[2], "AQAAAA" HEX32));
}

/* Connects as host2, and returns how many of these messages the member takes at once, up to 20,000. */
static unsigned count_admitted_messages(size_t len)
{
	_cleanup_free_ uint8_t *zeros = mem_alloc(len);
	const unsigned before = disconnects[2];
	unsigned n = 0;

	give(&w.m[1], (struct node_event){.type = NODE_EVENT_WORKER_LINK, .u.link = {.node_id = 2, .up = true}});
	for (; n < 20000; n++) {
		give(&w.m[1], (struct node_event){.type = NODE_EVENT_WORKER_MESSAGE,
						  .u.message = {.sender = 2, .data = zeros, .len = len}});
		if (disconnects[2] != before)
			break;
	}
	return n;
}

static void test_rate_limit_of_a_worker_outlives_its_connection_and_spares_others(void **state)
{
	assert_in_range(count_admitted_messages(1), 14000, 15000);
	assert_int_equal(count_admitted_messages(1), 0);
	start_web_on_host3();
	assert_int_equal(disconnects[3], 0);
	pass_time(30000);
	assert_true(node_is_caught_up(w.m[2].node));
	assert_in_range(count_admitted_messages(1u << 20), 28, 30);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
		T(test_no_command_of_a_worker_changes_other_hosts_domains_or_tasks),
		T(test_worker_cannot_forge_actor_client_or_time),
		T(test_worker_cannot_end_an_administrators_cordon),
		T(test_worker_cannot_report_a_subnet_as_its_address),
		T(test_worker_cannot_log_events_of_invented_pools),
		T(test_texts_lists_and_size_of_a_workers_report_are_bounded),
		T(test_rate_limit_of_a_worker_outlives_its_connection_and_spares_others),
		T(test_worker_cannot_get_the_mask_of_a_guessed_password),
		T(test_no_secret_is_in_a_workers_entries_or_snapshot),
		T(test_worker_refuses_a_command_whose_secret_is_invalid),
		T(test_only_the_host_of_a_domain_gets_its_secrets),
		T(test_agent_gets_no_quorum_while_its_goals_lack_a_secret),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
