/* The configuration of dnsmasq and nftables on the gateway of networks. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/buf.h"
#include "proto/agent.pb-c.h"

/* The kernel modules that the rules of gateway_nft_rules_finish() need. */
#define GATEWAY_NAT_MODULES "nft_chain_nat", "nft_connlimit", "nft_ct", "nft_fib_ipv4", "nft_masq", "nft_numgen"
#define GATEWAY_DIRECTORY                                                                                              \
	"/run/gantry-net" /* GNET.conf, .hosts, .names, .leases, .pid: readable for dnsmasq, which runs as nobody */

/* Returns dnsmasq's configuration, the addresses that it assigns, and their names. Owner: caller. */
char *gateway_dnsmasq_config(const Gantry__Network *n);
char *gateway_format_dhcp_hosts(const Gantry__Network *n, Gantry__NetworkLease *const *leases, size_t n_leases);
char *gateway_format_dns_names(const Gantry__Network *n, Gantry__NetworkLease *const *leases, size_t n_leases);
/* Returns whether a lease of dnsmasq is none of these. dnsmasq keeps an address for an hour after its NIC was removed,
 * and assigns it to no other one. */
bool gateway_dhcp_lease_is_stale(const Gantry__Network *n, Gantry__NetworkLease *const *leases, size_t n_leases,
				 const char *mac, const char *ip);
/* Adds the rules of a network to the content of the table "ip gantry_networks", which gateway_nft_rules_finish()
 * completes. serves: this host is its gateway. */
struct gateway_rules {
	uint32_t connections; /* that the kernel tracks for one domain at most; the caller sets it */
	struct buf nat, forward, untracked, senders, domains;
};
void gateway_nft_rules_add(struct gateway_rules *rules, const Gantry__Network *n, bool serves);
/* Makes the NICs of a domain share one limit of connections. */
void gateway_nft_rules_add_domains(struct gateway_rules *rules, Gantry__NetworkLease *const *leases, size_t n);
/* Returns the text of the nftables chains. NULL: no rules are needed. Owner: caller. */
char *gateway_nft_rules_finish(struct gateway_rules *rules);
