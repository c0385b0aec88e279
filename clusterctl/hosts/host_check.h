/* Checks whether this host can join or create a cluster. Pure: host_facts.h collects the facts. */
#pragma once

#include <net/if.h>

#include "lib/view/cluster_verify.h"
#include "clusterctl/hosts/host_peer.h"
#include "clusterctl/hosts/host_setup.h"

/* The facts; all fields except the first are zero for a host without problems. */
struct host_facts {
	const struct host_setup *setup; /* the host's configuration to be */
	const char *peer;		/* the host to join, as typed; NULL: none */
	bool peer_is_self;		/* that address belongs to this host itself */
	const struct host_peer *reply;	/* the peer's answer; NULL: not asked */
	/* address */
	bool address_missing, address_loopback; /* no interface has it; only this host can reach it */
	const char *link_missing;		/* an address of --link that no interface has, or NULL */
	/* time */
	bool clock_alone; /* the clock is not synchronized */
	/* KVM */
	bool kvm_missing;	/* no /dev/kvm */
	const char *kvm_module; /* module for this CPU; NULL: it does not support virtualization */
	/* the domains' network */
	bool bridge_alone; /* the bridge has no uplink */
	bool uplink_missing, uplink_has_address;
	char other_bridge[IFNAMSIZ], free_nic[IFNAMSIZ]; /* a better bridge; "": none */
	/* files of a former cluster; --force moves them aside */
	bool left_setup, left_log, left_corosync;
};

/* Appends the findings, errors first. */
void host_check_prerequisites(const struct host_facts *facts, struct findings *out);
