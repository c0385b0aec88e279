/* Connections to a host with several addresses. Loopback addresses stand for the links, and a socket filter that drops
 * every packet for a dead switch. */
#include <linux/filter.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "lib/rpc/address_list.h"
#include "lib/rpc/link_monitor.h"
#include "lib/rpc/link_watch.h"
#include "lib/rpc/rpc_call.h"
#include "lib/rpc/rpc_internal.h"
#include "lib/rpc/tcp_connect.h"
#include "tests/unit/pki_fixture.h"
#include "tests/unit/rpc_fixture.h"

#define LINK0 "127.0.0.2"
#define LINK1 "127.0.0.3"
#define BOTH LINK0 "," LINK1
#define ABSENT "192.0.2.77" /* no host has it */

static struct fixture *listening_on(const char *addresses)
{
	struct fixture *f = fixture_new();

	assert_int_equal(rpc_listen_tls(&f->loop, addresses, 0, pki.a, true, FIXTURE_KINDS, fixture_on_accept, f,
					&f->listener, NULL),
			 0);
	return f;
}

/* Applies to all sockets that have this address now. */
static void set_link_dead(const char *address, bool dead)
{
	struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
	const struct sock_fprog program = {.len = 1, .filter = &drop};

	for (int fd = 0; fd < 256; fd++) {
		struct sockaddr_storage own = {0};
		socklen_t len = sizeof(own);
		char ip[INET6_ADDRSTRLEN] = "";

		if (getsockname(fd, (struct sockaddr *)&own, &len) == 0 &&
		    uv_ip_name((struct sockaddr *)&own, ip, sizeof(ip)) == 0 && strcmp(ip, address) == 0)
			setsockopt(fd, SOL_SOCKET, dead ? SO_ATTACH_FILTER : SO_DETACH_FILTER, &program,
				   sizeof(program));
	}
}

static void connect_to(struct fixture *f, struct end *e, const char *addresses)
{
	*e = (struct end){.f = f};
	assert_int_equal(rpc_connect_tls(&f->loop, addresses, rpc_listener_port(f->listener), pki.b, NULL,
					 FIXTURE_DEADLINE_MS / 2, FIXTURE_KINDS, &fixture_callbacks, e, &e->conn, NULL),
			 0);
	RUN_UNTIL(f, e->opens || e->closes);
}

static void assert_connected_at(const struct end *e, const char *address)
{
	if (!e->conn)
		fail_msg("no connection at %s: %s", address, e->err.text);
	assert_memory_equal(rpc_conn_remote_address(e->conn), address, strlen(address));
}

static void disconnect(struct fixture *f, struct end *e)
{
	if (e->conn)
		rpc_conn_abort(e->conn, NULL);
	RUN_UNTIL(f, e->closes);
	buf_free(&e->got);
}

static void test_address_list_omits_unused_links_and_repetitions(void **state)
{
	char *links[] = {"10.0.0.1", "", "fd00::1", "10.0.0.11"}, *list = address_list_new("10.0.0.1", links, 4);

	assert_string_equal(list, "10.0.0.1,fd00::1,10.0.0.11");
	assert_true(address_list_contains(list, "fd00::1"));
	assert_false(address_list_contains(list, "10.0.0."));
	free(list);
}

static void test_connection_takes_first_link_that_works(void **state)
{
	struct fixture *f = listening_on(BOTH);
	struct end c;

	connect_to(f, &c, BOTH);
	assert_connected_at(&c, LINK0);
	disconnect(f, &c);
	connect_to(f, &c, "127.0.0.9,nonsense," LINK1);
	assert_connected_at(&c, LINK1);
	disconnect(f, &c);
	set_link_dead(LINK0, true);
	connect_to(f, &c, BOTH);
	assert_connected_at(&c, LINK1);
	disconnect(f, &c);
	fixture_free(f);
}

/* A recovery takes silence as a sign that a host is off. */
static void test_dead_link_does_not_hide_refusal_on_another(void **state)
{
	struct fixture *f = listening_on(LINK0);
	struct end c;

	set_link_dead(LINK0, true);
	connect_to(f, &c, BOTH);
	assert_int_equal(c.rc, -ECONNREFUSED);
	assert_int_equal(tcp_connect_blocking(LINK1 "," LINK0, rpc_listener_port(f->listener), 5000), -ECONNREFUSED);
	assert_int_equal(tcp_connect_blocking(LINK0, rpc_listener_port(f->listener), 50), -ETIMEDOUT);
	assert_true(tcp_probe_blocking("127.0.0.1", LINK1, rpc_listener_port(f->listener), 5000));
	assert_false(tcp_probe_blocking("127.0.0.1", LINK0, rpc_listener_port(f->listener), 50));
	assert_false(tcp_probe_blocking("203.0.113.9", LINK1, rpc_listener_port(f->listener), 5000));
	fixture_free(f);
}

static void test_connection_ends_when_its_link_dies_whether_busy_or_idle(void **state)
{
	for (int busy = 0; busy < 2; busy++) {
		struct fixture *f = listening_on(BOTH);
		struct end c;

		connect_to(f, &c, BOTH);
		RUN_UNTIL(f, f->accepted[0].opens);
		set_link_dead(LINK0, true);
		if (busy)
			assert_int_equal(rpc_send(c.conn, FRAME_DATA, "x", 1), 0);
		RUN_UNTIL(f, c.closes);
		assert_int_equal(c.rc, -ENOLINK);
		assert_non_null(strstr(c.err.text, "the host answers at " LINK1));
		fixture_free(f);
	}
}

static void store_call_result(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	*(int *)data = rc;
}

static void test_only_idempotent_call_is_repeated_on_the_next_link(void **state)
{
	static const Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	for (int idempotent = 0; idempotent < 2; idempotent++) {
		struct fixture *f = listening_on(BOTH);
		const struct rpc_call_options options = {.address = BOTH,
							 .port = rpc_listener_port(f->listener),
							 .tls = pki.b,
							 .connect_ms = FIXTURE_DEADLINE_MS,
							 .timeout_ms = FIXTURE_DEADLINE_MS,
							 .idempotent = idempotent};
		int rc = 1;

		rpc_call(&f->loop, &options, &message, store_call_result, &rc);
		RUN_UNTIL(f, f->accepted[0].frames);
		set_link_dead(LINK0, true);
		RUN_UNTIL(f, rc != 1 || (f->n_accepted > 1 && f->accepted[f->n_accepted - 1].frames));
		if (rc == 1)
			rpc_send_message(f->accepted[f->n_accepted - 1].conn, FRAME_CTL, &message.base);
		RUN_UNTIL(f, rc != 1);
		assert_int_equal(rc, idempotent ? 0 : -ENOLINK);
		fixture_free(f);
	}
}

static void test_connection_survives_short_failure_of_all_links(void **state)
{
	struct fixture *f = listening_on(BOTH);
	struct end c;
	uv_os_fd_t fd;

	connect_to(f, &c, BOTH);
	RUN_UNTIL(f, f->accepted[0].opens);
	set_link_dead(LINK0, true);
	set_link_dead(LINK1, true);
	assert_int_equal(rpc_send(c.conn, FRAME_DATA, "x", 1), 0);
	assert_int_equal(uv_fileno(&c.conn->handle, &fd), 0);
	RUN_UNTIL(f, tcp_is_stalled(fd));
	fixture_run_ms(f, 1500);
	set_link_dead(LINK0, false);
	set_link_dead(LINK1, false);
	RUN_UNTIL(f, f->accepted[0].frames || c.closes);
	assert_connected_at(&c, LINK0);
	disconnect(f, &c);
	fixture_free(f);
}

static void test_peer_that_does_not_read_is_no_dead_link(void **state)
{
	static const char block[1 << 16];
	struct fixture *f = listening_on(BOTH);
	struct end c;

	f->model.pause_at_open = f->model.keep_nothing = true;
	connect_to(f, &c, BOTH);
	for (int i = 0; i < 256; i++)
		assert_int_equal(rpc_send(c.conn, FRAME_DATA, block, sizeof(block)), 0);
	fixture_run_ms(f, 2000);
	assert_connected_at(&c, LINK0);
	assert_true(rpc_conn_queued_bytes(c.conn) > 0);
	disconnect(f, &c);
	fixture_free(f);
}

static void test_listener_follows_addresses_and_keeps_connections(void **state)
{
	struct fixture *f = listening_on(ABSENT "," LINK0);
	struct err err = {0};
	struct end old, c;

	connect_to(f, &old, LINK0);
	assert_int_equal(rpc_listener_set_addresses(f->listener, ABSENT "," LINK1, &err), -EADDRNOTAVAIL);
	assert_non_null(strstr(err.text, ABSENT));
	connect_to(f, &c, LINK0);
	assert_int_equal(c.rc, -ECONNREFUSED);
	connect_to(f, &c, LINK1);
	assert_connected_at(&c, LINK1);
	assert_int_equal(rpc_send(old.conn, FRAME_DATA, "x", 1), 0);
	RUN_UNTIL(f, f->accepted[0].frames);
	disconnect(f, &c);
	disconnect(f, &old);
	fixture_free(f);
}

static void test_ipv6_link_replaces_ipv4_link(void **state)
{
	struct fixture *f = listening_on(LINK0 ",::1");
	struct end c;

	connect_to(f, &c, LINK0 ",::1");
	set_link_dead(LINK0, true);
	RUN_UNTIL(f, c.closes);
	assert_int_equal(c.rc, -ENOLINK);
	connect_to(f, &c, LINK0 ",::1");
	assert_connected_at(&c, "[::1]");
	disconnect(f, &c);
	fixture_free(f);
}

static void await_dead_links(struct fixture *f, struct link_monitor *m, uint32_t expected)
{
	char *links[] = {LINK0, "", LINK1, "127.0.0.9"};

	for (int i = 0; link_monitor_dead_links(m, 1, links, 4, 3) != expected; i++) {
		assert_true(i < FIXTURE_DEADLINE_MS / 50);
		fixture_run_ms(f, 50);
	}
}

static void test_monitor_finds_link_dead_and_back(void **state)
{
	struct fixture *f = listening_on(BOTH);
	struct link_monitor *m = link_monitor_new(&f->loop, rpc_listener_port(f->listener));

	set_link_dead(LINK1, true);
	await_dead_links(f, m, 1u << 2);
	set_link_dead(LINK1, false);
	await_dead_links(f, m, 0);
	link_monitor_free(m);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_address_list_omits_unused_links_and_repetitions),
		cmocka_unit_test(test_connection_takes_first_link_that_works),
		cmocka_unit_test(test_dead_link_does_not_hide_refusal_on_another),
		cmocka_unit_test(test_connection_ends_when_its_link_dies_whether_busy_or_idle),
		cmocka_unit_test(test_only_idempotent_call_is_repeated_on_the_next_link),
		cmocka_unit_test(test_connection_survives_short_failure_of_all_links),
		cmocka_unit_test(test_peer_that_does_not_read_is_no_dead_link),
		cmocka_unit_test(test_listener_follows_addresses_and_keeps_connections),
		cmocka_unit_test(test_ipv6_link_replaces_ipv4_link),
		cmocka_unit_test(test_monitor_finds_link_dead_and_back),
	};

	return cmocka_run_group_tests(tests, pki_set_up, pki_tear_down);
}
