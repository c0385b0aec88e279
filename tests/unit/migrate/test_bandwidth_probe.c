/* Measuring the bandwidth between two hosts, with real TLS on the loopback interface. */
#include <errno.h>
#include <signal.h>

#include "lib/base/limits.h"
#include "migrate/bandwidth_probe.h"
#include "proto/migration.pb-c.h"
#include "tests/unit/pki_fixture.h"

#define KINDS (1u << FRAME_MIGRATION | 1u << FRAME_DATA)

struct way {
	uv_loop_t loop;
	struct rpc_listener *listener;
	bool deaf; /* the other side closes at the first message */
	int calls, rc;
	uint64_t bytes_per_s, took_ms;
	struct err err;
};

static void on_first(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct way *w = data;

	assert_int_equal(frame->kind, FRAME_MIGRATION);
	if (w->deaf)
		rpc_conn_close(conn, "not today");
	else
		bandwidth_probe_receive(&w->loop, conn);
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
}

static void on_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = on_first, .on_close = on_close};

	rpc_conn_set_callbacks(conn, &callbacks, data);
}

static void on_measured(void *data, int rc, uint64_t bytes_per_s, const struct err *err)
{
	struct way *w = data;

	w->calls++;
	w->rc = rc;
	w->bytes_per_s = bytes_per_s;
	if (rc < 0)
		w->err = *err;
	rpc_listener_close(w->listener);
}

static void measure(struct way *w, const char *host)
{
	uint64_t began;

	uv_loop_init(&w->loop);
	assert_int_equal(
		rpc_listen_tls(&w->loop, "127.0.0.1", 0, pki.b, true, KINDS, on_accept, w, &w->listener, &w->err), 0);
	began = uv_hrtime();
	assert_int_equal(bandwidth_probe_start(&w->loop, pki.a, host, "127.0.0.1", rpc_listener_port(w->listener),
					       on_measured, w, &w->err),
			 0);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	w->took_ms = (uv_hrtime() - began) / 1000000;
	assert_int_equal(uv_loop_close(&w->loop), 0);
	assert_int_equal(w->calls, 1);
}

static void test_bandwidth_probe_measures_link(void **state)
{
	struct way w = {0};

	measure(&w, "hostB");
	assert_int_equal(w.rc, 0);
	/* Loopback under any sanitizer, and not what memory alone could do. */
	assert_in_range(w.bytes_per_s, 5 << 20, 20ull << 30);
	assert_in_range(w.took_ms, BANDWIDTH_PROBE_MS, 3000);
}

static void test_bandwidth_probe_reports_refusal_by_peer_host(void **state)
{
	struct way w = {.deaf = true};

	measure(&w, "hostB");
	assert_true(w.rc < 0);
	assert_non_null(strstr(w.err.text, "not today"));
}

static void test_bandwidth_probe_verifies_peer_host(void **state)
{
	struct way w = {0};

	measure(&w, "hostC");
	assert_true(w.rc < 0);
	assert_int_equal(w.bytes_per_s, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_bandwidth_probe_measures_link),
		cmocka_unit_test(test_bandwidth_probe_reports_refusal_by_peer_host),
		cmocka_unit_test(test_bandwidth_probe_verifies_peer_host),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, pki_set_up, pki_tear_down);
}
