/* Tests the network between two hosts in both directions, including full-size packets. Both hosts run a probe at the
 * same time. Each sends datagrams to a UDP port of the other, short ones and ones as long as its interface's MTU,
 * without fragmentation, and connects to TCP ports that something has to listen on. It receives datagrams with a raw
 * socket, which is behind the firewall like the port itself (after netfilter's input hook), and does not disturb the
 * program that uses the port. Needs CAP_NET_RAW. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"

#define PATH_PROBE_TCP 2

struct path_probe_options {
	const char *peer; /* the peer's IP */
	int udp_port, tcp_ports[PATH_PROBE_TCP];
	uint64_t secret; /* number that both know, to recognize each other's datagrams */
	uint32_t timeout_ms;
};

struct path_probe_result {
	bool heard, heard_full;	       /* received a datagram of the peer; received a full-size one */
	bool tcp_open[PATH_PROBE_TCP]; /* as in options.tcp_ports */
};

typedef void (*path_probe_cb)(void *data, const struct path_probe_result *result);

/* Starts a probe. Either fails at once (-EINVAL: the peer is no IP address; the errno of socket(2) or connect(2)), or
 * calls cb exactly once: when everything has succeeded, or after the timeout. */
int path_probe_start_network_test(uv_loop_t *loop, const struct path_probe_options *options, path_probe_cb cb,
				  void *data, struct err *err);
/* Returns the MTU of this host towards the peer, in bytes including the IP header; 0: not known. */
uint32_t path_probe_local_mtu(const char *peer);
