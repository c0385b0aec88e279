/* Two probes on the loopback interface that test each other, with open and closed ports. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/path_probe.h"

#define UDP_PORT 9 /* nobody needs to have it */

struct side {
	struct path_probe_result result;
	int ended;
};

static void on_end(void *data, const struct path_probe_result *result)
{
	struct side *side = data;

	side->result = *result;
	side->ended++;
}

/* On a port that the kernel chooses. */
static int bind_anywhere(int family, int *ret_port)
{
	struct sockaddr_in6 at = {.sin6_family = (sa_family_t)family};
	socklen_t len = sizeof(at);
	int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&at, len), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &len), 0);
	*ret_port = ntohs(at.sin6_port); /* at the same place for IPv4 */
	return fd;
}

static void run(int family, const char *peer)
{
	struct path_probe_options options = {.peer = peer, .udp_port = UDP_PORT, .secret = 7, .timeout_ms = 500};
	_cleanup_close_ int open = bind_anywhere(family, &options.tcp_ports[0]);
	_cleanup_close_ int shut = bind_anywhere(family, &options.tcp_ports[1]);
	struct side sides[2] = {0};
	struct err err = {0};
	uv_loop_t loop;

	assert_int_equal(listen(open, 4), 0);
	uv_loop_init(&loop);
	for (int i = 0; i < 2; i++) {
		int rc = path_probe_start_network_test(&loop, &options, on_end, &sides[i], &err);
		if (rc == -EPERM)
			skip();
		assert_int_equal(rc, 0);
	}
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	for (int i = 0; i < 2; i++) {
		const struct path_probe_result *r = &sides[i].result;
		assert_int_equal(sides[i].ended, 1);
		assert_true(r->heard && r->heard_full);
		assert_true(r->tcp_open[0]);
		assert_false(r->tcp_open[1]);
	}
	assert_true(path_probe_local_mtu(peer) > 1500);
}

static void test_path_probe_finds_open_and_blocked_ports(void **state)
{
	run(AF_INET, "127.0.0.1");
}

static void test_path_probe_works_over_ipv6(void **state)
{
	if (access("/proc/net/if_inet6", F_OK) < 0)
		skip();
	run(AF_INET6, "::1");
}

/* Returns each datagram that the socket has to the same port of its sender, and how many there were. */
static int echo_datagrams(int fd, uint16_t port)
{
	static uint8_t datagram[UINT16_MAX];
	struct sockaddr_in from;
	socklen_t len = sizeof(from);
	int count = 0;

	for (ssize_t n; (n = recvfrom(fd, datagram, sizeof(datagram), 0, (struct sockaddr *)&from, &len)) > 0;
	     count++) {
		from.sin_port = htons(port);
		assert_int_equal(sendto(fd, datagram, (size_t)n, 0, (struct sockaddr *)&from, len), n);
	}
	return count;
}

static void stop_loop(uv_timer_t *timer)
{
	uv_stop(timer->loop);
}

/* The peer has an address of its own, so that the probe does not hear itself. */
static void test_path_probe_still_sends_after_it_has_heard_a_late_peer(void **state)
{
	struct path_probe_options options = {.peer = "127.0.0.2", .secret = 7, .timeout_ms = 60000};
	_cleanup_close_ int tcp = bind_anywhere(AF_INET, &options.tcp_ports[0]);
	_cleanup_close_ int peer = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_in at;
	socklen_t len = sizeof(at);
	struct side side = {0};
	uv_timer_t late;
	uv_loop_t loop;
	int rc;

	assert_int_equal(listen(tcp, 4), 0);
	options.tcp_ports[1] = options.tcp_ports[0];
	uv_ip4_addr(options.peer, 0, &at);
	assert_int_equal(bind(peer, (struct sockaddr *)&at, len), 0);
	assert_int_equal(getsockname(peer, (struct sockaddr *)&at, &len), 0);
	options.udp_port = ntohs(at.sin_port);
	uv_loop_init(&loop);
	rc = path_probe_start_network_test(&loop, &options, on_end, &side, NULL);
	if (rc == -EPERM)
		skip();
	assert_int_equal(rc, 0);
	uv_timer_init(&loop, &late);
	uv_timer_start(&late, stop_loop, 600, 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	uv_close((uv_handle_t *)&late, NULL);

	assert_true(echo_datagrams(peer, ntohs(at.sin_port)) > 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_true(side.result.heard && side.result.heard_full);
	assert_true(echo_datagrams(peer, ntohs(at.sin_port)) > 0);
}

static void test_path_probe_rejects_invalid_peer_address(void **state)
{
	struct path_probe_options options = {.peer = "hostB"};
	struct err err = {0};

	assert_int_equal(path_probe_start_network_test(NULL, &options, on_end, NULL, &err), -EINVAL);
	assert_int_equal(path_probe_local_mtu("hostB"), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_path_probe_finds_open_and_blocked_ports),
		cmocka_unit_test(test_path_probe_works_over_ipv6),
		cmocka_unit_test(test_path_probe_still_sends_after_it_has_heard_a_late_peer),
		cmocka_unit_test(test_path_probe_rejects_invalid_peer_address),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
