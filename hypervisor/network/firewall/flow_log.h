/* What the firewall of this host has seen of each domain: its counters, and its flows of the last hour. Bounded by
 * LIMIT_FIREWALL_FLOWS. Pure; times are those of the wall clock. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "hypervisor/network/firewall/filter_tables.h"
#include "proto/agent.pb-c.h"

/* Begins as zeros. */
struct flow_log {
	struct domain_flows **domains; /* sorted by UUID */
	size_t n;
};

/* Notes that the firewall watches the domain now. A domain is forgotten LIMIT_FIREWALL_SEEN_S after the last call. */
void flow_log_track_domain(struct flow_log *log, const char *uuid, uint64_t now_ms);
void flow_log_add(struct flow_log *log, const char *uuid, const struct filter_flow_key *flow, uint64_t count,
		  uint64_t now_ms);
void flow_log_add_bpf_counter(struct flow_log *log, const char *uuid, const struct filter_counter_key *counter,
			      uint64_t count, uint64_t now_ms);
/* Ends a series of the calls above: merges equal flows, and drops what is too old or too much. The ports with the most
 * flows lose their oldest ones, so that a busy port does not hide a quiet one. */
void flow_log_trim(struct flow_log *log, uint64_t now_ms);
/* Returns one page of the answer. Owner: caller. */
Gantry__FirewallFacts *flow_log_query(const struct flow_log *log, const Gantry__FirewallRequest *request,
				      uint64_t now_ms);
void flow_log_free(struct flow_log *log);
