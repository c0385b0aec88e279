#include "lib/base/path_probe.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/udp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define SEND_EVERY_MS 100
#define IP_HEAD_MAX 60
#define PACKETS_AT_ONCE 1000
#define LINGER_MS 350 /* after the peer was first heard: it listens only since then, and packets may be lost */

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

struct datagram {
	uint64_t secret;
	uint8_t full;
} __attribute__((packed));

struct path_probe {
	struct path_probe_options options;
	struct path_probe_result result;
	path_probe_cb cb;
	void *data;
	union address peer;
	int raw, udp;
	uint32_t full_bytes; /* 0: not known */
	uint64_t began_ms, first_heard_ms;
	uv_timer_t timer;
	uv_tcp_t tcp[PATH_PROBE_TCP];
	uv_connect_t connects[PATH_PROBE_TCP];
	unsigned handles; /* handles that are not closed yet */
};

static int parse_network_probe_address(const char *ip, int port, union address *ret)
{
	return uv_ip4_addr(ip, port, &ret->v4) == 0 ? 0 : uv_ip6_addr(ip, port, &ret->v6);
}

static socklen_t sockaddr_length(const union address *a)
{
	return a->any.sa_family == AF_INET ? sizeof(a->v4) : sizeof(a->v6);
}

uint32_t path_probe_local_mtu(const char *peer)
{
	union address to;
	int mtu = 0;
	socklen_t len = sizeof(mtu);

	if (parse_network_probe_address(peer, 9, &to) < 0)
		return 0;
	_cleanup_close_ int fd = socket(to.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool v4 = to.any.sa_family == AF_INET;
	if (fd < 0 || connect(fd, &to.any, sockaddr_length(&to)) < 0 ||
	    getsockopt(fd, v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_MTU : IPV6_MTU, &mtu, &len) < 0)
		return 0;
	return mtu > IP_MAXPACKET ? IP_MAXPACKET : (uint32_t)mtu; /* the loopback interface has a larger MTU */
}

/* ---- the end */

static void on_network_probe_handle_closed(uv_handle_t *handle)
{
	struct path_probe *p = handle->data;

	if (--p->handles > 0)
		return;
	close(p->raw);
	close(p->udp);
	p->cb(p->data, &p->result);
	free(p);
}

static void finish_network_probe(struct path_probe *p)
{
	uv_close((uv_handle_t *)&p->timer, on_network_probe_handle_closed);
	for (size_t i = 0; i < PATH_PROBE_TCP; i++)
		uv_close((uv_handle_t *)&p->tcp[i], on_network_probe_handle_closed);
}

/* ---- sending and receiving */

static void on_network_probe_tcp_connect(uv_connect_t *connect, int status)
{
	struct path_probe *p = connect->data;

	p->result.tcp_open[connect - p->connects] = status == 0;
}

static void handle_network_probe_datagram(struct path_probe *p, const uint8_t *packet, size_t n)
{
	/* A raw socket for IPv4 also returns the IP header, one for IPv6 does not. */
	size_t head = p->peer.any.sa_family == AF_INET ? (packet[0] & 15u) * 4u : 0;
	struct datagram received;
	struct udphdr udp;

	if (n < head + sizeof(udp) + sizeof(received))
		return;
	memcpy(&udp, packet + head, sizeof(udp));
	memcpy(&received, packet + head + sizeof(udp), sizeof(received));
	if (ntohs(udp.uh_dport) != p->options.udp_port || received.secret != p->options.secret)
		return;
	if (!p->result.heard)
		p->first_heard_ms = uv_now(p->timer.loop);
	p->result.heard = true;
	p->result.heard_full |= received.full;
}

/* Ignores ICMP errors, which arrive for each packet if the port is closed or a firewall rejects it. */
static void receive_network_probe_datagrams(struct path_probe *p)
{
	uint8_t packet[IP_HEAD_MAX + sizeof(struct udphdr) + sizeof(struct datagram)];

	for (unsigned i = 0; i < PACKETS_AT_ONCE; i++) {
		ssize_t n = recv(p->raw, packet, sizeof(packet), MSG_DONTWAIT);
		if (n < 0 && errno == EAGAIN)
			break;
		if (n > 0)
			handle_network_probe_datagram(p, packet, (size_t)n);
	}
}

static void send_network_probe_datagram(struct path_probe *p, bool full)
{
	size_t len = full ? p->full_bytes : sizeof(struct datagram);
	struct datagram *d = mem_alloc(len);

	d->secret = p->options.secret;
	d->full = full;
	/* Lost packets are what the probe measures. */
	(void)!sendto(p->udp, d, len, MSG_DONTWAIT, &p->peer.any, sockaddr_length(&p->peer));
	free(d);
}

static void on_network_probe_timer(uv_timer_t *timer)
{
	struct path_probe *p = timer->data;
	const struct path_probe_result *r = &p->result;
	uint64_t now = uv_now(timer->loop);
	bool all;

	receive_network_probe_datagrams(p);
	all = r->heard && r->heard_full;
	for (size_t i = 0; i < PATH_PROBE_TCP; i++)
		all &= r->tcp_open[i];
	if (now - p->began_ms >= p->options.timeout_ms || (all && now - p->first_heard_ms >= LINGER_MS)) {
		finish_network_probe(p);
		return;
	}
	send_network_probe_datagram(p, false);
	if (p->full_bytes)
		send_network_probe_datagram(p, true);
}

/* ---- the beginning */

static int open_network_probe_sockets(struct path_probe *p, struct err *err)
{
	bool v4 = p->peer.any.sa_family == AF_INET;
	/* Forbids fragmentation, whatever the kernel knows about the path MTU. */
	int whole = v4 ? IP_PMTUDISC_PROBE : IPV6_PMTUDISC_PROBE;
	union address from = p->peer;

	/* A raw socket has no port. */
	if (v4)
		from.v4.sin_port = 0;
	else
		from.v6.sin6_port = 0;
	p->raw = socket(p->peer.any.sa_family, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_UDP);
	p->udp = socket(p->peer.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (p->raw >= 0 && p->udp >= 0 && connect(p->raw, &from.any, sockaddr_length(&from)) == 0 &&
	    setsockopt(p->udp, v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_MTU_DISCOVER : IPV6_MTU_DISCOVER, &whole,
		       sizeof(whole)) == 0)
		return 0;
	int rc = err_set(err, errno, "cannot test the connection to %s: %s", p->options.peer, strerror(errno));
	if (p->raw >= 0)
		close(p->raw);
	if (p->udp >= 0)
		close(p->udp);
	return rc;
}

static void start_network_probe_io(struct path_probe *p, uv_loop_t *loop)
{
	uv_timer_init(loop, &p->timer);
	p->timer.data = p;
	p->handles = 1 + PATH_PROBE_TCP;
	uv_update_time(loop);
	p->began_ms = uv_now(loop);
	uv_timer_start(&p->timer, on_network_probe_timer, 0, SEND_EVERY_MS);
	for (size_t i = 0; i < PATH_PROBE_TCP; i++) {
		union address to = {0};
		parse_network_probe_address(p->options.peer, p->options.tcp_ports[i], &to);
		uv_tcp_init(loop, &p->tcp[i]);
		p->tcp[i].data = p->connects[i].data = p;
		/* An immediate failure means that the port is closed. */
		uv_tcp_connect(&p->connects[i], &p->tcp[i], &to.any, on_network_probe_tcp_connect);
	}
}

int path_probe_start_network_test(uv_loop_t *loop, const struct path_probe_options *options, path_probe_cb cb,
				  void *data, struct err *err)
{
	struct path_probe *p = mem_alloc(sizeof(*p));
	uint32_t mtu = path_probe_local_mtu(options->peer);
	int rc = parse_network_probe_address(options->peer, options->udp_port, &p->peer);

	p->options = *options;
	p->cb = cb;
	p->data = data;
	if (rc < 0)
		rc = err_set(err, EINVAL, "invalid IP address '%.60s'", options->peer);
	else
		rc = open_network_probe_sockets(p, err);
	if (rc < 0) {
		free(p);
		return rc;
	}
	size_t heads =
		sizeof(struct udphdr) + (p->peer.any.sa_family == AF_INET ? sizeof(struct ip) : sizeof(struct ip6_hdr));
	p->full_bytes = mtu > heads + sizeof(struct datagram) ? mtu - (uint32_t)heads : 0;
	start_network_probe_io(p, loop);
	p->options.peer = NULL; /* the caller's */
	return 0;
}
