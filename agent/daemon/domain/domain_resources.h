/* A domain's share of its host: vCPU threads on the processors that its spec names, and a control group with weight,
 * cap and memory limit. They are compared with the goals in force and corrected, so that they are the same after a
 * migration, a failover or a restart of the agent. What a host cannot do is logged once, and the domain runs without
 * it. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* At the agent's start: finds this host's processors, and whether control groups are available. */
void domain_resources_init_host(struct host *h);
/* Before and after the start of the QEMU process: choose its NUMA nodes, and where its memory comes from. */
void domain_resources_set_numa(struct domain *d);
void domain_resources_reset_mempolicy(struct domain *d);
/* Puts the process of a new QEMU into its control group, and then lets it run: vhost's threads and QEMU's memory stay
 * in the group in which they were created. With systemd that happens in a later pass. */
void domain_resources_confine_and_run_qemu(struct domain *d);
/* The same in a live update. The successor joins the group of the domain's QEMU, to which the memory stays charged. */
void domain_resources_confine_and_run_successor(struct domain *d, struct qemu_process *successor);
/* Reports where each vCPU is and how long it ran. */
void domain_resources_report_vcpus(const struct domain *d, Gantry__DomainReport *r);
