/* clusterd and workers: their file, what members give them, and their connections. */
#include "clusterd/daemon/usage/usage_sync.h"
#include "lib/rpc/host_keys.h"
#include "tests/unit/clusterd_api_fixture.h"

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/corosync/corosync_key.h"
#include "clusterd/daemon/member_links.h"
#include "clusterd/daemon/worker_config.h"
#include "lib/base/cleanup.h"

static void test_corrupt_worker_config_file_is_rejected(void **state)
{
	static const char *const texts[] = {"",
					    "node 4\n",
					    "member 1 hostA 10.0.0.1\n",
					    "node 4\nmember 1 hostA\n",
					    "node 4\nmember 1 hostA ,\n",
					    "node 4\nmember 0 hostA 10.0.0.1\n",
					    "node 4 5\nmember 1 hostA 10.0.0.1\n"};
	struct worker_file f;
	struct err err = {0};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(worker_config_parse(texts[i], &f, &err), -EINVAL);
		worker_config_free(&f);
	}
	assert_non_null(strstr(err.text, "line 1"));
}

static Gantry__CtlJoined *join_worker(struct client *c)
{
	Gantry__CtlToken token = GANTRY__CTL_TOKEN__INIT;
	Gantry__CtlJoin join = GANTRY__CTL_JOIN__INIT;
	struct buf csr = {0}, key = {0};

	open_unix(c);
	REQUEST(c, 1, TOKEN, token, &token);
	assert_int_equal(pki_generate_key_and_csr("hostZ", &csr, &key, NULL), 0);
	join.token = next_reply(c)->token_is->token;
	join.name = (char *)"hostZ";
	join.address = (char *)"10.0.0.9";
	join.worker = true;
	join.level = LEVEL_NEWEST;
	join.certificate_request = (ProtobufCBinaryData){.data = csr.data, .len = csr.len};
	REQUEST(c, 2, JOIN, join, &join);
	buf_free(&csr);
	buf_free(&key);
	assert_int_equal(next_reply(c)->body_case, GANTRY__CTL_MESSAGE__BODY_JOINED);
	return c->replies[1]->joined;
}

static void test_joining_worker_gets_member_list_but_no_keys(void **state)
{
	Gantry__CtlMemberFiles files = GANTRY__CTL_MEMBER_FILES__INIT;
	Gantry__CtlBackup backup = GANTRY__CTL_BACKUP__INIT;
	Gantry__CtlCaKey key = GANTRY__CTL_CA_KEY__INIT;
	struct client local, c;
	const Gantry__CtlJoined *joined = join_worker(&local);
	struct worker_file f;

	assert_int_equal(joined->authkey.len, 0);
	assert_string_equal(joined->corosync_conf, "");
	assert_int_equal(worker_config_parse(joined->worker_file, &f, NULL), 0);
	assert_int_equal(f.node_id, 2);
	assert_int_equal(f.n_members, 1);
	assert_string_equal(f.members[0]->address, "10.0.0.1");
	worker_config_free(&f);
	open_tls(&c, w.host_z);
	REQUEST(&c, 1, CA_KEY, ca_key, &key);
	EXPECT_ERROR(&c, PERMISSION, "is a worker");
	REQUEST(&c, 2, BACKUP, backup, &backup);
	EXPECT_ERROR(&c, PERMISSION, "is a worker");
	REQUEST(&c, 3, MEMBER_FILES, member_files, &files);
	EXPECT_ERROR(&c, PERMISSION, "is a worker");
	REQUEST(&local, 3, MEMBER_FILES, member_files, &files);
	EXPECT_ERROR(&local, UNAVAILABLE, "no member");
	/* It is promoted. */
	model_host(&w.model, "hostZ")->worker = false;
	REQUEST(&c, 4, MEMBER_FILES, member_files, &files);
	joined = next_reply(&c)->joined;
	assert_int_equal(joined->authkey.len, 9);
	assert_non_null(strstr(joined->corosync_conf, "10.0.0.9"));
	drop_client(&c);
	drop_client(&local);
}

static void test_worker_does_not_refer_root_of_a_member_to_a_member(void **state)
{
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	struct client local, c;

	join_worker(&local);
	model_host(&w.model, "hostZ")->worker = false;
	open_tls(&c, w.host_z);
	w.api->config.worker = true;
	REQUEST(&c, 1, REPOSITORY_REQUEST, repository_request, &request);
	EXPECT_ERROR(&c, PERMISSION, "leave out --host");
	REQUEST(&local, 3, REPOSITORY_REQUEST, repository_request, &request);
	EXPECT_ERROR(&local, PERMISSION, "run this on a member");
	drop_client(&c);
	drop_client(&local);
}

static void test_worker_cannot_impersonate_another_host(void **state)
{
	Gantry__CtlLink link = GANTRY__CTL_LINK__INIT;
	struct client local, c;

	join_worker(&local);
	open_tls(&c, w.host_z);
	REQUEST(&c, 1, LINK, link, &link);
	EXPECT_ERROR(&c, RETRY, "no part in the log");
	link.worker = 1;
	REQUEST(&c, 2, LINK, link, &link);
	EXPECT_ERROR(&c, PERMISSION, "replaced");
	drop_client(&c);
	drop_client(&local);
}

/* Returns the reply to an empty request with this body; it belongs to the client. */
static const Gantry__CtlMessage *send_empty_request(struct client *c, const ProtobufCFieldDescriptor *f, bool forwarded)
{
	const ProtobufCMessageDescriptor *type = f->descriptor;
	_cleanup_free_ void *body = mem_alloc(type->sizeof_message);
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;

	protobuf_c_message_init(type, body);
	memcpy((char *)&m + f->offset, &body, sizeof(body));
	m.body_case = f->id;
	m.forwarded = forwarded;
	send_to_api(c, 1, &m);
	return next_reply(c);
}

static void test_each_request_with_only_a_workers_certificate_is_denied(void **state)
{
	/* A worker needs the first two. The others need no token from a local user, either. */
	static char *const open[] = {"link",	     "membership_check", "login",	   "setup_request",
				     "console_data", "console_close",	 "domain_act_more"};
	const ProtobufCMessageDescriptor *all = &gantry__ctl_message__descriptor;
	struct client local, c;

	join_worker(&local);
	for (unsigned i = 0; i < 2 * all->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &all->fields[i / 2];
		const Gantry__CtlMessage *reply;
		bool forwarded = i % 2;

		if (!(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) ||
		    pb_strings_contain(open, forwarded ? ARRAY_SIZE(open) : 2, f->name))
			continue;
		open_tls(&c, w.host_z);
		reply = send_empty_request(&c, f, forwarded);
		if (forwarded && reply->body_case == GANTRY__CTL_MESSAGE__BODY_ENDPOINTS)
			assert_int_equal(reply->endpoints->n_members, 0); /* only the CA, as before a login */
		else if (reply->body_case != GANTRY__CTL_MESSAGE__BODY_ERROR ||
			 reply->error->status != STATUS(PERMISSION))
			fail_msg("%s is not denied", f->name);
		drop_client(&c);
	}
	drop_client(&local);
}

static void write_host_keys(void)
{
	struct buf text = {0};

	host_keys_render(w.model.state, &text);
	assert_int_equal(atomic_file_write(w.host_a->host_keys_path, text.data, text.len, 0644, NULL), 0);
	buf_free(&text);
}

static void set_key_of_host(const char *host, const struct tls_context *tls)
{
	char fingerprint[TLS_FINGERPRINT_HEX + 1];

	pki_key_fingerprint(SSL_CTX_get0_certificate(tls->ctx), fingerprint);
	pb_set_string(&model_host(&w.model, host)->key_fingerprint, fingerprint);
	write_host_keys();
}

static void test_key_of_replaced_member_is_refused_and_its_connection_ends(void **state)
{
	Gantry__CtlToken token = GANTRY__CTL_TOKEN__INIT;
	struct client local, c;

	join_worker(&local);
	assert_int_equal(strlen(model_host(&w.model, "hostZ")->key_fingerprint), TLS_FINGERPRINT_HEX);
	model_host(&w.model, "hostZ")->worker = false;
	set_key_of_host("hostZ", w.host_z);
	open_tls(&c, w.host_z);
	REQUEST(&c, 1, TOKEN, token, &token);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_TOKEN_IS);
	set_key_of_host("hostZ", w.host_a);
	UNTIL(c.closed);
	drop_client(&c);
	open_tls(&c, w.host_z);
	REQUEST(&c, 1, TOKEN, token, &token);
	EXPECT_ERROR(&c, PERMISSION, "any more");
	drop_client(&c);
	drop_client(&local);
}

static int check_key_of_host_z(bool accepts_unlisted)
{
	struct tls_context tls = {.host_keys_path = w.host_a->host_keys_path,
				  .accepts_unlisted_keys = accepts_unlisted};
	struct host_key *key = host_key_new(&tls, "hostZ", SSL_CTX_get0_certificate(w.host_z->ctx));
	int rc;

	write_host_keys();
	rc = host_key_check(key, NULL);
	host_key_free(key);
	return rc;
}

static void test_host_that_seeks_members_accepts_unknown_keys_but_no_revoked_ones(void **state)
{
	struct client local;

	assert_int_equal(check_key_of_host_z(false), -EKEYREVOKED);
	assert_int_equal(check_key_of_host_z(true), 0);
	join_worker(&local);
	drop_client(&local);
	set_key_of_host("hostZ", w.host_z);
	model_host(&w.model, "hostZ")->given_up = true;
	assert_int_equal(check_key_of_host_z(true), -EKEYREVOKED);
	model_host(&w.model, "hostZ")->given_up = false;
	assert_int_equal(check_key_of_host_z(false), 0);
	join_worker(&local); /* again, with a new key */
	drop_client(&local);
	assert_int_equal(check_key_of_host_z(true), -EKEYREVOKED);
}

static void test_worker_cannot_add_usage_of_others(void **state)
{
	Gantry__UsageSamples *batch = PB_NEW(Gantry__UsageSamples, gantry__usage_samples__init);
	uint64_t own = usage_series_id_of_host(UUID, "hostZ");

	PB_APPEND(batch, samples, usage_sample_new(usage_series_id_of_host(UUID, "hostA"), 0, &(struct usage){0}));
	PB_APPEND(batch, samples, usage_sample_new(own, 0, &(struct usage){0}));
	usage_sync_drop_foreign_samples(&w.model, "hostZ", batch);
	assert_int_equal(batch->n_samples, 1);
	assert_int_equal(batch->samples[0]->object, own);
	gantry__usage_samples__free_unpacked(batch, NULL);
}

static void test_rotated_corosync_key_goes_only_to_present_members(void **state)
{
	Gantry__CtlCorosyncKeyRequest request = GANTRY__CTL_COROSYNC_KEY_REQUEST__INIT;
	struct corosync_key key;
	struct client local, c;
	Gantry__Host *z;

	join_worker(&local);
	z = model_host(&w.model, "hostZ");
	assert_int_equal(corosync_key_generate(w.model.state, 1, &key, NULL), 0);
	assert_int_equal(atomic_file_write(w.path[P_AUTHKEY], key.bytes, key.len, 0400, NULL), 0);
	open_tls(&c, w.host_z);
	/* This host has the key, but its model is from before the demotion. */
	z->worker = false;
	pb_set_string(&z->key_fingerprint, NULL);
	REQUEST(&c, 1, COROSYNC_KEY_REQUEST, corosync_key_request, &request);
	EXPECT_ERROR(&c, PERMISSION, "only members");
	w.model.state->corosync_key = PB_NEW(Gantry__CorosyncKey, gantry__corosync_key__init);
	w.model.state->corosync_key->generation = 1;
	z->worker = true;
	REQUEST(&c, 2, COROSYNC_KEY_REQUEST, corosync_key_request, &request);
	EXPECT_ERROR(&c, PERMISSION, "only members");
	z->worker = false;
	REQUEST(&c, 3, COROSYNC_KEY_REQUEST, corosync_key_request, &request);
	assert_int_equal(next_reply(&c)->corosync_key->installed.len, key.len);
	pb_set_string(&z->key_fingerprint, "that of a replacement");
	REQUEST(&c, 4, COROSYNC_KEY_REQUEST, corosync_key_request, &request);
	EXPECT_ERROR(&c, PERMISSION, "only members");
	drop_client(&c);
	drop_client(&local);
}

/* ---- many connections */

#define MANY (LIMIT_RPC_CLIENTS + 20)

static struct {
	struct member_links *links;
	uint32_t taken, up, closed, lost, frames;
	bool gone;
} many;

static void take_link(void *data, uint32_t node_id, bool worker, struct rpc_conn *conn)
{
	assert_true(worker);
	member_links_accept(many.links, ++many.taken, conn);
}

static void on_link(void *data, uint32_t node_id, bool up, bool closed)
{
	many.up += up;
	many.closed += !up && closed;
	many.lost += !up && !closed;
}

static void on_gone(void *data)
{
	many.gone = true;
}

static void greet(struct rpc_conn *conn, void *data)
{
	Gantry__CtlLink link = GANTRY__CTL_LINK__INIT;

	link.worker = 2;
	REQUEST(&(struct client){.conn = conn}, 1, LINK, link, &link);
}

static void count_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	many.frames += frame->kind == FRAME_LOG;
}

static void test_worker_connections_are_exempt_from_client_limit(void **state)
{
	static const struct rpc_callbacks worker = {.on_open = greet, .on_frame = count_frame};
	static const struct member_links_callbacks callbacks = {.on_link = on_link};
	struct rpc_conn *conns[MANY];
	struct client local;

	join_worker(&local);
	drop_client(&local);
	many.links = member_links_new(&w.loop, &callbacks, NULL);
	w.api->ops.take_link = take_link;
	for (uint32_t i = 0; i < MANY; i++) {
		assert_int_equal(rpc_connect_tls(&w.loop, "127.0.0.1", api_port(w.api), w.host_z, NULL, 5000,
						 1u << FRAME_CTL | 1u << FRAME_LOG, &worker, NULL, &conns[i], NULL),
				 0);
		UNTIL(many.up == i + 1);
	}
	for (uint32_t i = 0; i < 2 * MANY; i++)
		member_links_send(many.links, 1 + i % MANY, (const uint8_t *)"x", 1, true);
	UNTIL(many.frames >= MANY);
	/* A worker closes, a worker refuses, and the member drops one, which is not reported. */
	member_links_disconnect_host(many.links, 3);
	rpc_conn_close(conns[0], NULL);
	rpc_conn_abort(conns[1], "enough");
	UNTIL(many.closed >= 2);
	member_links_close(many.links, on_gone, NULL);
	UNTIL(many.gone);
	assert_int_equal(many.frames, MANY);
	assert_int_equal(many.closed, 2);
	assert_int_equal(many.lost, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
		cmocka_unit_test(test_corrupt_worker_config_file_is_rejected),
		T(test_joining_worker_gets_member_list_but_no_keys),
		T(test_worker_does_not_refer_root_of_a_member_to_a_member),
		T(test_worker_cannot_impersonate_another_host),
		T(test_each_request_with_only_a_workers_certificate_is_denied),
		T(test_key_of_replaced_member_is_refused_and_its_connection_ends),
		T(test_host_that_seeks_members_accepts_unknown_keys_but_no_revoked_ones),
		T(test_worker_cannot_add_usage_of_others),
		T(test_rotated_corosync_key_goes_only_to_present_members),
		T(test_worker_connections_are_exempt_from_client_limit),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
