/* Notices that the link under a TCP connection has died while another link to the same host works. A stalled connection
 * alone proves nothing: the host may be off, or all links may be down for a moment, and then TCP should keep trying. So
 * the watch connects to the host again, on the connection's own link first. The link is dead if another one wins
 * twice while the connection is still stalled. That takes about 0.7 s, and up to 1.3 s if nothing is being sent. */
#pragma once

#include <uv.h>

struct link_watch;

/* Watches the connected socket fd, which must stay open meanwhile. addresses: those of the other host
 * (lib/rpc/address_list.h), copied; port: one that its firewall lets through. on_dead gets the address that has
 * answered, and is called at most once. The caller frees the watch in any case. */
struct link_watch *link_watch_new(uv_loop_t *loop, int fd, const char *addresses, int port,
				  void (*on_dead)(void *data, const char *other), void *data);
/* w may be NULL. */
void link_watch_free(struct link_watch *w);

/* Makes the kernel probe an idle connection every second, so that tcp_is_stalled() applies to it as well. */
void tcp_probe_when_idle(int fd);
/* Returns whether the peer's kernel owes an answer to a retransmission or to a probe. A peer that only does not read
 * answers these. */
bool tcp_is_stalled(int fd);
