/* Which requests share a connection to clusterd. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "api/httpd/exchange.h"
#include "proto/ctl.pb-c.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

/* Stands for clusterd. */
struct peer {
	uv_loop_t loop;
	char path[64];
	struct rpc_listener *listener;
	struct exchange_upstream upstream;
	struct rpc_conn *newest;
	unsigned accepted, queries;
	enum { REPLIES, SILENT, DIES } mood;
	int status;
};

static void on_request(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;
	Gantry__CtlResult body = GANTRY__CTL_RESULT__INIT;
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;
	struct peer *p = data;

	p->queries++;
	body.result = &result;
	reply.body_case = BODY(RESULT);
	reply.result = &body;
	if (p->mood == REPLIES)
		rpc_send_message(conn, FRAME_CTL, &reply.base);
	else if (p->mood == DIES)
		rpc_conn_close(conn, "clusterd is shutting down");
}

static void on_gone(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
}

static void on_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = on_request, .on_close = on_gone};
	struct peer *p = data;

	p->accepted++;
	p->newest = conn;
	rpc_conn_set_callbacks(conn, &callbacks, p);
}

static void on_reply(void *data, struct exchange_reply *a)
{
	((struct peer *)data)->status = a->status;
}

static struct exchange *begin(struct peer *p, const char *method, const char *path, const char *token)
{
	static const struct exchange_callbacks callbacks = {.on_reply = on_reply};
	const struct exchange_request r = {.method = method,
					   .path = path,
					   .token = token,
					   .address = "",
					   .wait = "",
					   .dry_run = "",
					   .if_match = "",
					   .if_none_match = ""};

	p->status = 0;
	return exchange_begin_api_request(&p->upstream, &r, &callbacks, p);
}

static int run_request(struct peer *p, const char *method, const char *path, const char *token)
{
	begin(p, method, path, token);
	while (!p->status)
		uv_run(&p->loop, UV_RUN_ONCE);
	return p->status;
}

static int start(struct peer *p, const char *token)
{
	return run_request(p, "POST", "domains/web1/start", token);
}

static int setup(void **state)
{
	struct peer *p = mem_alloc(sizeof(*p));
	struct err err = {0};

	snprintf(p->path, sizeof(p->path), "/tmp/test-idle-conns-%d", getpid());
	uv_loop_init(&p->loop);
	p->upstream = (struct exchange_upstream){.loop = &p->loop, .socket = p->path};
	*state = p;
	return rpc_listen_unix(&p->loop, p->path, 1u << FRAME_CTL, on_accept, p, &p->listener, &err);
}

static int teardown(void **state)
{
	struct peer *p = *state;
	int rc;

	idle_conns_close_all(&p->upstream.idle);
	rpc_listener_close(p->listener);
	uv_run(&p->loop, UV_RUN_DEFAULT);
	rc = uv_loop_close(&p->loop);
	unlink(p->path);
	free(p);
	return rc;
}

static void test_pooled_connection_is_reused_only_for_same_token(void **state)
{
	struct peer *p = *state;

	for (int i = 0; i < 3; i++) {
		assert_int_equal(start(p, "anna's"), 200);
		assert_int_equal(start(p, "bob's"), 200);
	}
	assert_int_equal(p->accepted, 2);
	start(p, "");
	start(p, "");
	assert_int_equal(p->accepted, 4);
}

static void test_idle_connection_pool_is_bounded(void **state)
{
	struct peer *p = *state;

	for (int round = 0; round < 2; round++)
		for (char token[] = "a"; *token <= 'a' + 2 * IDLE_CONNS_MAX; ++*token)
			assert_int_equal(start(p, token), 200);
	assert_true(p->accepted > 3 * IDLE_CONNS_MAX);
}

static void test_pooled_connection_is_not_reused_after_cancelled_request(void **state)
{
	struct peer *p = *state;
	struct exchange *x;

	start(p, "t");
	p->mood = SILENT;
	x = begin(p, "POST", "domains/web1/start", "t");
	while (p->queries < 2)
		uv_run(&p->loop, UV_RUN_ONCE);
	exchange_cancel_api_request(x);
	p->mood = REPLIES;
	start(p, "t");
	assert_int_equal(p->accepted, 2);
}

static void test_connection_is_not_reused_after_stateful_request(void **state)
{
	struct peer *p = *state;

	run_request(p, "POST", "domains/web1/reboot", "t");
	start(p, "t");
	assert_int_equal(p->accepted, 2);
}

static void test_get_is_retried_if_pooled_connection_was_closed(void **state)
{
	struct peer *p = *state;

	start(p, "t");
	rpc_conn_close(p->newest, "your token was deleted");
	assert_int_equal(run_request(p, "GET", "me", "t"), 200);
	assert_int_equal(p->accepted, 2);
	assert_int_equal(p->queries, 2);
}

static void test_mutating_request_is_never_retried(void **state)
{
	struct peer *p = *state;

	start(p, "t");
	p->mood = DIES;
	assert_int_equal(start(p, "t"), 503);
	assert_int_equal(p->queries, 2);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_pooled_connection_is_reused_only_for_same_token),
		TEST(test_idle_connection_pool_is_bounded),
		TEST(test_pooled_connection_is_not_reused_after_cancelled_request),
		TEST(test_connection_is_not_reused_after_stateful_request),
		TEST(test_get_is_retried_if_pooled_connection_was_closed),
		TEST(test_mutating_request_is_never_retried),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
