#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/domain_plugs.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/store_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/uuid.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"

#define MARK "/libxl/%u/gantry" /* "DOMID UUID GENERATION HAS_DATA WRITTEN" */
#define DRAW_EVERY_MS 1000
#define AWAIT_MS 10000	/* for the last report of the previous host, which may be dead */
#define LINGER_MS 60000 /* nothing confirms a last report: it is repeated for this long */
#define LOG_EVERY_MS 10000

void store__written(void *data, int rc, const char *answer, size_t len)
{
	struct host *h = data;

	if (rc == 0 || rc == -ENOTCONN || rc == -ENOENT || host_now_ms(h) < h->store->logged_ms + LOG_EVERY_MS)
		return;
	h->store->logged_ms = host_now_ms(h);
	log_warning("XenStore has refused a request: %s", strerror(-rc));
}

void store__write(struct stay *s, const char *key, const char *value)
{
	_cleanup_free_ char *path = str_printf("/local/domain/%u/%s", s->domid, key);

	xs_client_write(s->host->store->client, 0, path, value, strlen(value), store__written, s->host);
}

void store__mark(struct stay *s)
{
	_cleanup_free_ char *path = str_printf(MARK, s->domid);
	_cleanup_free_ char *text = str_printf("%u %s %" PRIu64 " %d %" PRIu64, s->domid, s->uuid, s->generation,
					       s->store.has_data, s->store.written);

	xs_client_write(s->host->store->client, 0, path, text, strlen(text), store__written, s->host);
}

/* ---- stays ---- */

/* The stay that has the domain's folders now, once a pass has found it. This saves each pass a search. */
DOMAIN_PART_DATA(struct stay *, link_of, domain_store)

static void forget(struct domain *d)
{
	if (*link_of(d))
		TAKE_PTR(*link_of(d))->domain = NULL;
}

const struct domain_part domain_store_part = {.size = sizeof(struct stay *), .forget = forget};

static struct stay *stay_find(const struct host *h, const char *uuid)
{
	for (struct stay *s = h->store->stays; s; s = s->next)
		if (!s->removed && !strcmp(s->uuid, uuid))
			return s;
	return NULL;
}

static struct stay *stay_of(const struct domain *d)
{
	return *link_of(d) ? *link_of(d) : stay_find(d->host, d->uuid);
}

static struct stay *stay_new(struct host *h, const char *uuid, uint32_t domid, uint64_t generation)
{
	struct stay *s = mem_alloc(sizeof(*s));

	*s = (struct stay){
		.next = h->store->stays, .host = h, .uuid = str_dup(uuid), .domid = domid, .generation = generation};
	return h->store->stays = s;
}

static void stay_forget_store(struct stay *s)
{
	xs_client_unwatch(s->host->store->client, s->store.watch);
	xen_tree_free(&s->store.tree);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->store.given, NULL);
	s->store = (struct stay_in_store){0};
	s->values_are_new = false;
	s->shutdown_ms = 0;
	buf_free(&s->drawn);
}

static void stay_free(struct stay *s)
{
	stay_forget_store(s);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->latest, NULL);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->report, NULL);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->request, NULL);
	free(s->uuid);
	free(s);
}

/* Returns the generation whose guest continues here, or has just ended here; 0: none. */
static uint64_t predecessor_of(const struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	for (const struct stay *s = d->host->store->stays; s; s = s->next)
		if (s->report && s->generation + 1 == d->life.generation && !strcmp(s->uuid, d->uuid))
			return s->generation;
	if (!d->spec->xenstore_port)
		return 0;
	if (d->life.run.copy)
		return d->life.generation - 1;
	return goal && goal->restore && !goal->restore->domain_stays ? goal->restore->generation : 0;
}

static void stay_begin(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	uint32_t domid;
	uint64_t awaited;

	if (d->life.actual == ACTUAL_ABSENT || d->life.run.end != END_NONE || !d->spec || stay_of(d))
		return;
	/* Only its disks are worked on. */
	if (!d->qemu && goal && (goal->snapshot_work || goal->backup))
		return;
	domid = domain_store_domid(d);
	/* A cluster that was restored from a backup gives some ids a second time. */
	for (const struct stay *s = d->host->store->stays; s; s = s->next)
		if (!s->removed && s->domid == domid)
			return;
	awaited = predecessor_of(d);
	if (domid)
		stay_new(d->host, d->uuid, domid, d->life.generation)->awaited = awaited;
}

/* ---- the tree ---- */

static void put_node(struct host *h, const struct xen_node *node, bool is_new)
{
	if (node->value)
		xs_client_write(h->store->client, 0, node->path, node->value, strlen(node->value), store__written, h);
	else
		xs_client_mkdir(h->store->client, 0, node->path, store__written, h);
	if (is_new && node->permissions)
		xs_client_set_permissions(h->store->client, 0, node->path, node->permissions, store__written, h);
}

struct redraw {
	struct stay *stay;
	const Gantry__DomainSpec *spec;
};

static void on_difference(void *data, const struct xen_node *was, const struct xen_node *is)
{
	const struct redraw *r = data;
	struct stay *s = r->stay;
	bool is_old = s->store.found && !s->store.tree.n; /* its permissions may have been changed on purpose */

	if (!is)
		xs_client_rm(s->host->store->client, 0, was->path, store__written, s->host);
	else if (!was || !store__is_requested(s, r->spec, is->path))
		put_node(s->host, is, !was && !is_old);
}

static void facts_of(const struct stay *s, const struct domain *d, struct xen_facts *f)
{
	memset(f, 0, sizeof(*f));
	f->domid = s->domid;
	f->state = domain_has_qemu(d) ? XEN_CONNECTED : d->life.run.end == END_NONE ? XEN_INITIALISING : XEN_CLOSED;
	f->pid = domain_has_qemu(d) ? qemu_process_pid(d->qemu) : 0;
	f->start_ms = d->running_since_ms;
	for (size_t i = 0; i < d->spec->n_nics && i < LIMIT_DOMAIN_NICS; i++) {
		_cleanup_free_ char *tap = domain_port_name(d, d->spec, i);
		_cleanup_free_ char *scripted = domain_plugs_tap(d, d->spec, i);

		f->nics[i].without_script = !scripted;
		f->nics[i].handle = qemu_args_nic_number(d->spec, i);
		snprintf(f->nics[i].tap, sizeof(f->nics[i].tap), "%s", tap);
		host_bridge_of(d->host, d->spec->nics[i], f->nics[i].bridge);
	}
}

/* Returns whether anything that the tree is derived from has changed. */
static bool has_changed(struct stay *s, const struct domain *d, struct xen_facts *f)
{
	struct buf now = {0};
	bool same;

	s->drawn_ms = host_now_ms(s->host);
	s->drawn_goals = s->host->goals_count;
	s->drawn_actual = d->life.actual;
	facts_of(s, d, f);
	buf_append(&now, f, sizeof(*f));
	f->name = d->life.goal ? d->life.goal->spec->name : d->name;
	f->vnc = d->vnc;
	buf_printf(&now, "%s %s ", f->name, f->vnc ? f->vnc : "");
	pb_pack(d->spec, &now);
	same = now.len == s->drawn.len && !memcmp(now.data, s->drawn.data, now.len);
	buf_free(&s->drawn);
	s->drawn = now;
	return !same;
}

static void draw(struct stay *s, const struct domain *d)
{
	bool first = !s->store.tree.n;
	struct xen_facts facts;
	struct xen_tree tree;

	if (!first && !d->change && s->drawn_goals == s->host->goals_count && s->drawn_actual == d->life.actual &&
	    host_now_ms(s->host) < s->drawn_ms + DRAW_EVERY_MS)
		return;
	if (!has_changed(s, d, &facts))
		return;
	tree = xen_tree_of_domain(d->spec, &facts);
	xen_tree_diff(&s->store.tree, &tree, on_difference, &(struct redraw){s, d->spec});
	xen_tree_free(&s->store.tree);
	s->store.tree = tree;
	s->values_are_new = s->store.seen = false;
	if (!first)
		return;
	store__mark(s);
	xs_client_introduce(s->host->store->client, s->domid, store__written, s->host);
}

static void wipe(struct stay *s)
{
	struct xen_tree roots = xen_tree_roots(s->domid, s->uuid);

	stay_forget_store(s);
	for (size_t i = 0; i < roots.n; i++)
		xs_client_rm(s->host->store->client, 0, roots.nodes[i].path, store__written, s->host);
	xen_tree_free(&roots);
	/* Last, because those who watch @releaseDomain look which domain is gone. */
	xs_client_release(s->host->store->client, s->domid, NULL, NULL);
	s->removed = true;
	if (s->domain)
		forget(s->domain);
	host_wake(s->host);
}

/* The guest must not see its tree without its own part. Until then its requests wait. */
static void attach(struct stay *s, const struct domain *d)
{
	_cleanup_free_ char *run_dir = NULL, *socket = NULL;

	if (!d->spec->xenstore_port || !s->store.has_data || s->store.attached || !domain_qmp(d))
		return;
	run_dir = domain_run_dir(d->uuid);
	socket = str_printf("%s/" QEMU_XENSTORE_SOCKET, run_dir);
	xs_client_attach(s->host->store->client, s->domid, socket, store__written, s->host);
	s->store.attached = true;
}

/* Returns NULL if nothing of the stay's generation is left. */
static const struct domain *domain_of(struct stay *s)
{
	struct domain *d = s->domain ? s->domain : host_find_domain(s->host, s->uuid);

	if (!d)
		return NULL;
	s->domain = d;
	*link_of(d) = s;
	return d->spec && d->life.actual != ACTUAL_ABSENT && d->life.generation == s->generation ? d : NULL;
}

/* d: NULL if nothing of this generation is left. */
static void tend(struct stay *s, const struct domain *d)
{
	bool owned = d && d->life.goal && d->life.goal->generation == s->generation;
	uint64_t now = host_now_ms(s->host);

	if (!s->over_ms && (!d || d->life.actual == ACTUAL_ENDED || (!owned && (s->store.has_data || s->latest)))) {
		s->over_ms = now;
		xs_client_shutdown(s->host->store->client, s->domid, NULL, NULL);
	}
	if (s->store.scanning)
		return;
	if (s->over_ms && !store__data_close(s))
		return;
	/* A start that is tried again has the same generation. */
	if (s->over_ms && (!d || (d->life.actual == ACTUAL_STARTING && owned))) {
		wipe(s);
		return;
	}
	if (!s->host->store->known)
		return;
	draw(s, d);
	if (!owned || s->over_ms)
		return;
	if (!s->await_ms)
		s->await_ms = now + AWAIT_MS;
	store__requests_tend(s, d);
	store__data_tend(s, d);
	attach(s, d);
}

void domain_store_update(struct host *h)
{
	if (!h->goals)
		return;
	for (struct domain *d = h->domains; d && h->store->known; d = d->next)
		stay_begin(d);
	for (struct stay **p = &h->store->stays; *p;) {
		struct stay *s = *p;

		if (!s->removed)
			tend(s, domain_of(s));
		if (s->removed && (!s->report || host_now_ms(h) >= s->over_ms + LINGER_MS)) {
			*p = s->next;
			stay_free(s);
		} else {
			p = &s->next;
		}
	}
	store__data_send(h);
}

/* ---- the connection ---- */

static void searched(struct host *h)
{
	struct xen_tree tree;

	if (--h->store->asked > 0 || !xs_client_is_connected(h->store->client))
		return;
	tree = xen_tree_of_host((uint64_t)h->conf.memory_reserve_mib << 20);
	for (size_t i = 0; i < tree.n; i++)
		put_node(h, &tree.nodes[i], true);
	xen_tree_free(&tree);
	h->store->known = true;
	host_wake(h);
}

/* Takes over a tree from an earlier agent or connection. If its domain has gone meanwhile, the next pass sees that. */
static void on_mark(void *data, int rc, const char *answer, size_t len)
{
	struct host *h = data;
	uint64_t generation, written;
	unsigned domid, has_data;
	char uuid[37];

	if (sscanf(answer, "%u %36s %" SCNu64 " %u %" SCNu64, &domid, uuid, &generation, &has_data, &written) == 5 &&
	    domid && uuid_is(uuid)) {
		struct stay *s = stay_find(h, uuid);

		if (!s)
			s = stay_new(h, uuid, domid, generation);
		if (s->domid == domid && s->generation == generation)
			s->store = (struct stay_in_store){.found = true, .has_data = has_data, .written = written};
	}
	searched(h);
}

static void on_domains(void *data, int rc, const char *names, size_t len)
{
	struct host *h = data;

	for (const char *name = names; name < names + len; name += strlen(name) + 1) {
		_cleanup_free_ char *path = str_printf(MARK, (unsigned)strtoul(name, NULL, 10));

		h->store->asked++;
		xs_client_read(h->store->client, 0, path, on_mark, h);
	}
	searched(h);
}

static void on_connection(void *data, bool connected)
{
	struct host *h = data;

	log_notice(connected ? "XenStore is connected" : "XenStore is lost; the domains continue without it");
	h->store->known = false;
	for (struct stay *s = h->store->stays; s; s = s->next)
		stay_forget_store(s);
	if (!connected)
		return;
	h->store->asked++;
	xs_client_directory(h->store->client, 0, "/libxl", on_domains, h);
}

void domain_store_init(struct host *h)
{
	h->store = mem_alloc(sizeof(*h->store));
	h->store->client = xs_client_new(h->loop, on_connection, h);
}

/* ---- for other parts of the agent ---- */

static void report_data(const struct host *h, Gantry__AgentReport *report, bool old, size_t *bytes)
{
	for (const struct stay *s = h->store->stays; s && *bytes < LIMIT_DATA_REPORT_BYTES; s = s->next) {
		if (!s->report || !(s->report->last || s->report_is_news) ||
		    old != (s->over_ms && host_now_ms(h) >= s->over_ms + AWAIT_MS))
			continue;
		*bytes += gantry__cmd_data_report__get_packed_size(s->report);
		PB_APPEND(report, data_reports, pb_clone(s->report));
	}
}

void domain_store_report(const struct host *h, Gantry__AgentReport *report)
{
	size_t bytes = 0;

	for (const struct stay *s = h->store->stays; s; s = s->next)
		if (s->request && !s->over_ms)
			PB_APPEND(report, data_requests, pb_clone(s->request));
	/* Last reports that are only repeated get the room that is left. */
	report_data(h, report, false, &bytes);
	report_data(h, report, true, &bytes);
}

struct xs_client *domain_store_client(const struct host *h)
{
	return h->store->client;
}

uint32_t domain_store_domid(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_migration_goal(d->host, d->uuid);
	const struct stay *s = stay_of(d);

	if (s && s->generation == d->life.generation)
		return s->domid;
	return d->life.goal ? d->life.goal->domid : migration ? migration->domid : 0;
}

bool domain_store_has_tree(const struct domain *d)
{
	const struct stay *s = stay_of(d);

	return s && s->generation == d->life.generation && s->store.tree.n > 0;
}

char *domain_store_take_shutdown(struct domain *d)
{
	struct stay *s = stay_of(d);

	return s && !s->over_ms ? store__take_shutdown(s) : NULL;
}
