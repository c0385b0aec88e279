/* The guests' firewall on one host (docs/internals/firewall.md): loads the program, attaches it to the taps, and writes
 * its tables. Synchronous: system calls only. Needs root and Linux 5.17. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "hypervisor/network/firewall/flow_log.h"
#include "proto/agent.pb-c.h"
#include "proto/migration.pb-c.h"

/* A NIC of a domain. One whose tap does not exist is ignored. */
struct filter_port {
	const char *ifname; /* the tap */
	const char *uuid;
	const char *mac;
	const char *ip;	  /* Nic.ip */
	uint32_t gateway; /* the IPv4 address at which its network has DHCP and DNS, in host byte order; 0: none */
};

struct port_filter;

/* Loads the program. If one of these taps still has an earlier one, the new one continues its connections. No tap
 * changes until port_filter_set_rules(). Fails with the errno of bpf(2) or mmap(2). Owner: caller. */
int port_filter_load_bpf(const struct filter_port *ports, size_t n, struct port_filter **ret, struct err *err);
/* The programs stay at their taps, with their rules. */
void port_filter_free(struct port_filter *f);
/* Removes the programs from these taps, whichever process has attached them. */
void port_filter_detach_from_taps(const struct filter_port *ports, size_t n);

/* Sets the IP addresses, subnets and MAC addresses that guests can neither reach nor use, from the next
 * port_filter_set_rules() on. Ignores other texts. */
void port_filter_set_infrastructure(struct port_filter *f, char *const *addresses, size_t n);
/* Replaces the rules of all taps, atomically for passing frames, and attaches the program to new taps. Only the tables
 * that change are written. If the goals are invalid (-EINVAL) or too large (-E2BIG), the old rules stay. Collect the
 * flows first: those of taps that are no longer listed are lost. goals: NULL if the cluster has no rule set. Also fails
 * like port_filter_reattach_bpf(). */
int port_filter_set_rules(struct port_filter *f, const Gantry__FirewallGoals *goals, const struct filter_port *ports,
			  size_t n, struct err *err);
/* Attaches the program again wherever somebody has removed it, and then sets *ret_mended. -EBUSY: another filter has
 * its place on a tap. Also fails like bpf_tc_attach(). */
int port_filter_reattach_bpf(struct port_filter *f, bool *ret_mended, struct err *err);

/* Moves the counters and flows from the kernel into the log. now_ms: wall clock. */
void port_filter_collect_flows(struct port_filter *f, struct flow_log *log, uint64_t now_ms);

/* Returns the open connections of these taps, at most `most`; MigrationConnection.nic is the position in `taps`.
 * Owner: caller. */
Gantry__MigrationConnections *port_filter_export_conntrack(struct port_filter *f, char *const *taps, size_t n,
							   size_t most);
/* Adds connections from another host, and skips invalid ones. The rules judge each at its next packet. */
void port_filter_import_conntrack(struct port_filter *f, char *const *taps, size_t n,
				  const Gantry__MigrationConnections *list);
