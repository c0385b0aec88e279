/* Finds out on which cluster links other hosts answer, for those who have no connection that could tell. It opens a TCP
 * connection on each link and resets it at once; a refusal is an answer, too. It probes only the hosts that it is asked
 * about, and only when it is asked, so it needs no list of hosts and no timer. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct link_monitor;

/* port: one that the hosts' firewalls let through. */
struct link_monitor *link_monitor_new(uv_loop_t *loop, int port);
/* Returns a bit for each link on which this host did not answer the last probe, and probes again if that is due. links:
 * Host.links. n_hosts: of the cluster; a host is probed every second, and less often beyond 33 hosts. */
uint32_t link_monitor_dead_links(struct link_monitor *m, uint32_t node_id, char *const *links, size_t n_links,
				 size_t n_hosts);
/* m may be NULL. The loop has to run once more afterwards. */
void link_monitor_free(struct link_monitor *m);
