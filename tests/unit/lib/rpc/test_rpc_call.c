/* rpc_call(): each way in which a call can end. */
#include "lib/rpc/rpc_call.h"
#include "tests/unit/pki_fixture.h"
#include "tests/unit/rpc_fixture.h"

#define REQUEST_ID 7

static struct rpc_call_options options;
static int callbacks, result;

static void on_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	callbacks++;
	result = rc;
	assert_true(rc == 0 ? reply->id == REQUEST_ID : !reply && err->text[0]);
}

static struct fixture *server(struct end behaviour)
{
	struct fixture *f = fixture_new();

	f->model = behaviour;
	assert_int_equal(rpc_listen_tls(&f->loop, "127.0.0.1", 0, pki.a, true, FIXTURE_KINDS, fixture_on_accept, f,
					&f->listener, NULL),
			 0);
	options = (struct rpc_call_options){.address = "127.0.0.1",
					    .port = rpc_listener_port(f->listener),
					    .host = "hostA",
					    .tls = pki.b,
					    .connect_ms = 2 * FIXTURE_DEADLINE_MS,
					    .timeout_ms = 2 * FIXTURE_DEADLINE_MS};
	callbacks = 0;
	return f;
}

static struct rpc_call *start(struct fixture *f)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;

	request.id = REQUEST_ID;
	return rpc_call(&f->loop, &options, &request, on_reply, NULL);
}

static int finish(struct fixture *f)
{
	assert_int_equal(callbacks, 0);
	RUN_UNTIL(f, callbacks);
	fixture_free(f);
	assert_int_equal(callbacks, 1);
	return result;
}

static void test_rpc_reply_is_delivered_once(void **state)
{
	struct fixture *f = server((struct end){.echo = true});

	start(f);
	assert_int_equal(finish(f), 0);
}

static void test_rpc_call_to_hung_server_times_out(void **state)
{
	struct fixture *f = server((struct end){.pause_at_open = true});

	options.timeout_ms = 200;
	start(f);
	assert_int_equal(finish(f), -ETIMEDOUT);
}

static void test_rpc_call_succeeds_if_server_hangs_after_replying(void **state)
{
	struct fixture *f = server((struct end){.echo = true, .pause_each_frame = true});

	start(f);
	assert_int_equal(finish(f), 0);
}

static void test_rpc_call_fails_if_server_closes_without_reply(void **state)
{
	struct fixture *f = server((struct end){.close_at_frame = true});

	start(f);
	assert_int_equal(finish(f), -ENODATA);
}

static void test_rpc_call_fails_if_server_refuses_it(void **state)
{
	struct fixture *f = server((struct end){.close_at_frame = true, .refuse_with = "busy"});

	start(f);
	assert_int_equal(finish(f), -ECONNREFUSED);
}

static void test_rpc_call_fails_on_malformed_reply(void **state)
{
	struct fixture *f = server((struct end){0});

	start(f);
	RUN_UNTIL(f, f->accepted[0].frames);
	rpc_send(f->accepted[0].conn, FRAME_CTL, "\xff", 1);
	assert_int_equal(finish(f), -EBADMSG);
}

static void test_rpc_call_rejects_server_with_wrong_host_name(void **state)
{
	struct fixture *f = server((struct end){.echo = true});

	options.host = "hostC";
	start(f);
	assert_true(finish(f) < 0);
}

static void test_immediate_rpc_connect_failure_is_reported_asynchronously(void **state)
{
	struct fixture *f = server((struct end){0});

	options.port = 0;
	rpc_call_cancel(start(f));
	assert_int_equal(finish(f), -EINVAL);
}

static void test_rpc_call_can_be_cancelled_while_connecting(void **state)
{
	struct fixture *f = server((struct end){.echo = true});

	rpc_call_cancel(start(f));
	assert_int_equal(finish(f), -ECANCELED);
}

static void test_pending_rpc_call_can_be_cancelled_twice(void **state)
{
	struct fixture *f = server((struct end){0});
	struct rpc_call *call = start(f);

	RUN_UNTIL(f, f->accepted[0].frames);
	rpc_call_cancel(call);
	rpc_call_cancel(call);
	assert_int_equal(finish(f), -ECANCELED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_rpc_reply_is_delivered_once),
		cmocka_unit_test(test_rpc_call_to_hung_server_times_out),
		cmocka_unit_test(test_rpc_call_succeeds_if_server_hangs_after_replying),
		cmocka_unit_test(test_rpc_call_fails_if_server_closes_without_reply),
		cmocka_unit_test(test_rpc_call_fails_if_server_refuses_it),
		cmocka_unit_test(test_rpc_call_fails_on_malformed_reply),
		cmocka_unit_test(test_rpc_call_rejects_server_with_wrong_host_name),
		cmocka_unit_test(test_immediate_rpc_connect_failure_is_reported_asynchronously),
		cmocka_unit_test(test_rpc_call_can_be_cancelled_while_connecting),
		cmocka_unit_test(test_pending_rpc_call_can_be_cancelled_twice),
	};

	return cmocka_run_group_tests(tests, pki_set_up, pki_tear_down);
}
