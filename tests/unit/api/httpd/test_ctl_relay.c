/* What a hostile clusterctl can get to clusterd. Its stand-in accepts the token "good". */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <signal.h>
#include <unistd.h>

#include "api/httpd/ctl_relay.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/ctl_send.h"

#define HELLO "{\"endpoints_request\": {}}"

static char *socket_path;
static struct rpc_listener *listener;
static struct ctl_relay *relay;
static Gantry__CtlMessage *arrived;
static bool accepted, replied;

static void on_request(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlEndpoints body = GANTRY__CTL_ENDPOINTS__INIT;

	arrived = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);
	reply.endpoints = &body;
	if (!*arrived->credential || strcmp(arrived->credential, "good") == 0)
		reply.body_case = GANTRY__CTL_MESSAGE__BODY_ENDPOINTS;
	rpc_send_message(conn, FRAME_CTL, &reply.base);
}

static void on_accept(struct rpc_conn *conn, void *data)
{
	rpc_conn_set_callbacks(conn, &(struct rpc_callbacks){.on_frame = on_request}, NULL);
}

static int listen_as_clusterd(void **state)
{
	signal(SIGPIPE, SIG_IGN);
	socket_path = str_printf("/tmp/test-ctl-relay-%d", getpid());
	return rpc_listen_unix(uv_default_loop(), socket_path, 1u << FRAME_CTL, on_accept, NULL, &listener, NULL);
}

static int stop_listening(void **state)
{
	ctl_relay_close(TAKE_PTR(relay));
	rpc_listener_close(listener);
	unlink(socket_path);
	free(socket_path);
	return uv_run(uv_default_loop(), UV_RUN_DEFAULT);
}

static void on_accepted(void *data)
{
	accepted = true;
}

static void on_data(void *data, const void *bytes, size_t len)
{
	replied = true;
}

static void on_end(void *data)
{
	relay = NULL;
}

static bool is_relayed(const char *text)
{
	json_t *json = json_loads(text, 0, NULL);
	struct buf packed = {0}, framed = {0};
	ProtobufCMessage *m;

	assert_int_equal(pbjson_to_message(json, &gantry__ctl_message__descriptor, &m, NULL), 0);
	pb_pack(m, &packed);
	frame_append_to_buffer(&framed, FRAME_CTL, packed.data, packed.len);
	gantry__ctl_message__free_unpacked(TAKE_PTR(arrived), NULL);
	replied = false;
	ctl_relay_receive(relay, framed.data, framed.len);
	while (!replied)
		uv_run(uv_default_loop(), UV_RUN_ONCE);
	protobuf_c_message_free_unpacked(m, NULL);
	json_decref(json);
	buf_free(&packed);
	buf_free(&framed);
	return arrived;
}

static void connect_with(const char *token)
{
	ctl_relay_close(relay);
	accepted = false;
	relay = ctl_relay_begin(uv_default_loop(), socket_path, token, "192.0.2.1",
				&(struct ctl_relay_callbacks){on_accepted, on_data, on_end}, NULL);
	assert_true(is_relayed(HELLO));
	assert_int_equal(accepted, strcmp(token, "good") == 0);
}

static void test_client_cannot_choose_credential_or_address(void **state)
{
	connect_with("good");
	assert_true(is_relayed("{\"token\": {}, \"credential\": \"\", \"address\": \"::1\", \"forwarded\": true}"));
	assert_string_equal(arrived->credential, "good");
	assert_string_equal(arrived->address, "192.0.2.1");
	assert_true(arrived->relayed && !arrived->forwarded);
	connect_with("");
	assert_true(is_relayed("{\"login\": {\"address\": \"::1\"}}"));
	assert_string_equal(arrived->login->address, "192.0.2.1");
}

static void test_host_only_and_unauthenticated_requests_end_the_relay(void **state)
{
	static const char *const rows[][2] = {
		{"good", "link"},  {"good", "membership_check"}, {"good", "corosync_key_request"},
		{"good", "login"}, {"", "status_request"},	 {"bad", "console_data"}};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = str_printf("{\"%s\": {}}", rows[i][1]);

		connect_with(rows[i][0]);
		assert_false(is_relayed(text));
		assert_null(relay);
	}
}

static void test_large_request_needs_a_valid_token(void **state)
{
	_cleanup_free_ char *text = str_printf("{\"endpoints_request\": {}, \"project\": \"%9000s\"}", "");

	connect_with("bad");
	assert_false(is_relayed(text));
	connect_with("good");
	assert_true(is_relayed(text));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_client_cannot_choose_credential_or_address, listen_as_clusterd,
						stop_listening),
		cmocka_unit_test_setup_teardown(test_host_only_and_unauthenticated_requests_end_the_relay,
						listen_as_clusterd, stop_listening),
		cmocka_unit_test_setup_teardown(test_large_request_needs_a_valid_token, listen_as_clusterd,
						stop_listening),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
