#include "lib/rpc/link_monitor.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/hash_table.h"
#include "lib/base/limits.h"
#include "lib/rpc/tcp_connect.h"

#define PERIOD_MS 1000
#define PERIOD_PER_HOST_MS 30
#define TIMEOUT_MS 1500 /* the kernel repeats a SYN after a second, so one lost packet is no dead link */

struct monitored_link {
	char *address;
	struct tcp_connect *probe;
	uint64_t due_ms;
	bool dead;
};

struct link_monitor {
	uv_loop_t *loop;
	int port;
	struct hash_table hosts; /* by node id: LIMIT_LINKS of struct monitored_link */
};

struct link_monitor *link_monitor_new(uv_loop_t *loop, int port)
{
	struct link_monitor *m = mem_alloc(sizeof(*m));

	*m = (struct link_monitor){.loop = loop, .port = port};
	return m;
}

static void on_monitor_probe_result(void *data, int fd, const char *address)
{
	struct monitored_link *l = data;

	l->probe = NULL;
	l->dead = fd < 0 && fd != -ECONNREFUSED && fd != -ECONNRESET;
	if (fd < 0)
		return;
	tcp_reset_on_close(fd);
	close(fd);
}

static void forget_link(struct monitored_link *l)
{
	tcp_connect_cancel(l->probe);
	free(l->address);
	*l = (struct monitored_link){0};
}

uint32_t link_monitor_dead_links(struct link_monitor *m, uint32_t node_id, char *const *links, size_t n_links,
				 size_t n_hosts)
{
	uint64_t period_ms = n_hosts * PERIOD_PER_HOST_MS > PERIOD_MS ? n_hosts * PERIOD_PER_HOST_MS : PERIOD_MS;
	uint64_t now_ms = uv_now(m->loop);
	struct hash_entry *e = hash_table_next_match(&m->hosts, node_id, NULL);
	uint32_t dead = 0;

	if (!e) {
		e = hash_table_add(&m->hosts, node_id);
		e->item = mem_alloc(LIMIT_LINKS * sizeof(struct monitored_link));
	}
	for (size_t i = 0; i < n_links && i < LIMIT_LINKS; i++) {
		struct monitored_link *l = (struct monitored_link *)e->item + i;

		if (!l->address || strcmp(l->address, links[i]) != 0) {
			forget_link(l);
			l->address = str_dup(links[i]);
			/* Spreads the hosts over the period, so that only few probes run at a time. */
			l->due_ms = now_ms + (uint64_t)node_id * PERIOD_PER_HOST_MS % period_ms;
		}
		if (*l->address && !l->probe && now_ms >= l->due_ms) {
			l->due_ms = now_ms + period_ms;
			l->probe =
				tcp_connect_start(m->loop, l->address, m->port, TIMEOUT_MS, on_monitor_probe_result, l);
		}
		dead |= (uint32_t)l->dead << i;
	}
	return dead;
}

void link_monitor_free(struct link_monitor *m)
{
	if (!m)
		return;
	HASH_TABLE_EACH (e, &m->hosts) {
		for (size_t i = 0; i < LIMIT_LINKS; i++)
			forget_link((struct monitored_link *)e->item + i);
		free(e->item);
	}
	hash_table_free(&m->hosts);
	free(m);
}
