#include "agent/daemon/domain/domain_xenstore.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_logs.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/xenstore_scan.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/xenstore/wire.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/uuid.h"
#include "lib/cluster/domain_data.h"
#include "lib/pb/pb.h"
#include "lib/spec/xen_tree.h"

/* One generation of a domain in this host's store. It outlasts its `struct domain` by its last report. Times are
 * monotonic. */
struct xs_domain {
	struct xs_domain *next;
	struct host *host;
	struct domain *domain; /* of any generation; NULL: the agent has none, or the stay is removed */
	char *uuid;
	uint32_t domid;
	uint64_t generation;
	uint64_t over_ms; /* when its guest had ceased to run here; 0: it has not */
	bool removed;	  /* the store has nothing of it any more */

	/* What the store has. All of this is forgotten with the connection. */
	struct xs_domain_stored {
		bool found;		   /* the tree was there before the connection */
		struct xen_tree tree;	   /* as it was written */
		bool has_data;		   /* the own part was written */
		uint64_t written;	   /* DomainData.written */
		Gantry__DomainData *given; /* what was written first, while an earlier host may still report; or NULL */
		struct xs_client_watch *watch;
		bool scanning;
		bool armed; /* events of the watch are news */
		bool seen;  /* nothing was written since the last scan began */
		bool attached;
	} store;
	struct buf drawn; /* what store.tree was derived from */
	uint64_t drawn_ms, drawn_goals;
	enum actual_state drawn_actual;

	/* The domain's own part. */
	uint64_t awaited, await_ms; /* the generation whose last report has to come first, until then; 0: none */
	uint64_t scan_ms;	    /* the next scan may begin */
	bool last_scan;		    /* one has begun after over_ms */
	Gantry__DomainData *latest; /* of the last scan; NULL: none */
	uint64_t unsent_ms;	    /* since when `latest` waits to become the report; 0: it does not */
	uint64_t send_ms;	    /* it may become that */
	Gantry__CmdXenstoreDataReport *report;
	bool report_is_news;
	uint64_t report_goals; /* host.goals_count when that was determined */

	/* Writes that request a change. */
	struct store_found values; /* of the last scan, without data */
	bool values_are_new;
	uint64_t shutdown_ms, invalid_ms, request_ms; /* since when; 0: not so */
	Gantry__CmdXenstoreDomainRequest *request;    /* NULL: none is under way */
};

struct host_store {
	struct xs_client *client;
	struct xs_domain *stays;
	bool known;	      /* the store was searched for trees */
	unsigned outstanding; /* requests of that search without an answer */
	uint64_t send_ms;     /* the next report of any domain may be made */
	uint64_t logged_ms;
};

static void reconcile_guest_xenstore_data(struct xs_domain *s, const struct domain *d);
static bool finalize_guest_xenstore_data(struct xs_domain *s);
static void prepare_xenstore_data_reports(struct host *h);
static void reconcile_xenstore_control_keys(struct xs_domain *s, const struct domain *d);
static bool is_requested_xenstore_value(const struct xs_domain *s, const Gantry__DomainSpec *spec, const char *path);
static char *pop_xenstore_shutdown_request(struct xs_domain *s);

#define RECOVERY_KEY "/libxl/%u/gantry" /* "DOMID UUID GENERATION HAS_DATA WRITTEN" */
#define TREE_UPDATE_MS 1000
#define AWAIT_MS 10000	/* for the last report of the previous host, which may be dead */
#define LINGER_MS 60000 /* nothing confirms a last report: it is repeated for this long */
#define LOG_EVERY_MS 10000

/* The callback for writes: it logs failures. data: the host. */
static void on_xenstore_written(void *data, int rc, const char *reply, size_t len)
{
	struct host *h = data;

	if (rc == 0 || rc == -ENOTCONN || rc == -ENOENT || host_now_ms(h) < h->store->logged_ms + LOG_EVERY_MS)
		return;
	h->store->logged_ms = host_now_ms(h);
	log_warning("XenStore has refused a request: %s", strerror(-rc));
}

/* Writes a text below /local/domain/ID. */
static void write_domain_xenstore_key(struct xs_domain *s, const char *key, const char *value)
{
	_cleanup_free_ char *path = str_printf("/local/domain/%u/%s", s->domid, key);

	xs_client_write(s->host->store->client, 0, path, value, strlen(value), on_xenstore_written, s->host);
}

/* Records in the store how far the tree is, for the next agent. */
static void write_xenstore_recovery_key(struct xs_domain *s)
{
	_cleanup_free_ char *path = str_printf(RECOVERY_KEY, s->domid);
	_cleanup_free_ char *text = str_printf("%u %s %" PRIu64 " %d %" PRIu64, s->domid, s->uuid, s->generation,
					       s->store.has_data, s->store.written);

	xs_client_write(s->host->store->client, 0, path, text, strlen(text), on_xenstore_written, s->host);
}

/* ---- stays ---- */

/* The stay that has the domain's directories now, once a pass has found it. This saves each pass a search. */
DOMAIN_PART_DATA(struct xs_domain *, link_of, domain_store)

static void clear_xenstore_state(struct domain *d)
{
	if (*link_of(d))
		TAKE_PTR(*link_of(d))->domain = NULL;
}

static void detach_xenstore_port(struct domain *d)
{
	if (*link_of(d))
		(*link_of(d))->store.attached = false;
}

const struct domain_part domain_store_part = {
	.size = sizeof(struct xs_domain *), .on_qemu_replaced = detach_xenstore_port, .forget = clear_xenstore_state};

static struct xs_domain *xs_domain_find(const struct host *h, const char *uuid)
{
	for (struct xs_domain *s = h->store->stays; s; s = s->next)
		if (!s->removed && !strcmp(s->uuid, uuid))
			return s;
	return NULL;
}

static struct xs_domain *xs_domain_get(const struct domain *d)
{
	return *link_of(d) ? *link_of(d) : xs_domain_find(d->host, d->uuid);
}

/* gantry-xenstored sees only the directory of its own socket, so the guest's port gets a second name there. */
static char *xenstore_port_link_path(const struct xs_domain *s)
{
	return str_printf("%s.%u", getenv("XENSTORED_PATH") ?: XS_SOCKET, s->domid);
}

static struct xs_domain *xs_domain_new(struct host *h, const char *uuid, uint32_t domid, uint64_t generation)
{
	struct xs_domain *s = mem_alloc(sizeof(*s));

	*s = (struct xs_domain){
		.next = h->store->stays, .host = h, .uuid = str_dup(uuid), .domid = domid, .generation = generation};
	return h->store->stays = s;
}

static void xs_domain_reset_cache(struct xs_domain *s)
{
	xs_client_unwatch(s->host->store->client, s->store.watch);
	xen_tree_free_xenstore_nodes(&s->store.tree);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->store.given, NULL);
	s->store = (struct xs_domain_stored){0};
	s->values_are_new = false;
	s->shutdown_ms = 0;
	buf_free(&s->drawn);
}

static void xs_domain_free(struct xs_domain *s)
{
	xs_domain_reset_cache(s);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->latest, NULL);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->report, NULL);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)s->request, NULL);
	free(s->uuid);
	free(s);
}

/* Returns the generation whose guest continues here, or has just ended here; 0: none. */
static uint64_t previous_domain_generation(const struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	for (const struct xs_domain *s = d->host->store->stays; s; s = s->next)
		if (s->report && s->generation + 1 == d->life.generation && !strcmp(s->uuid, d->uuid))
			return s->generation;
	if (!d->spec->xenstore_port)
		return 0;
	if (d->life.run.incoming)
		return d->life.generation - 1;
	return goal && goal->restore && !goal->restore->domain_stays ? goal->restore->generation : 0;
}

static void xs_domain_begin_tracking(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	uint32_t domid;
	uint64_t awaited;

	if (d->life.actual == ACTUAL_ABSENT || d->life.run.end != END_NONE || !d->spec || xs_domain_get(d))
		return;
	/* Only its disks are worked on. */
	if (!d->qemu && goal && (goal->snapshot_work || goal->backup))
		return;
	domid = domain_xenstore_domid(d);
	/* A cluster that was restored from a backup gives some ids a second time. */
	for (const struct xs_domain *s = d->host->store->stays; s; s = s->next)
		if (!s->removed && s->domid == domid)
			return;
	awaited = previous_domain_generation(d);
	if (domid)
		xs_domain_new(d->host, d->uuid, domid, d->life.generation)->awaited = awaited;
}

/* ---- the tree ---- */

static void write_xenstore_node(struct host *h, const struct xen_node *node, bool is_new)
{
	if (node->value)
		xs_client_write(h->store->client, 0, node->path, node->value, strlen(node->value), on_xenstore_written,
				h);
	else
		xs_client_mkdir(h->store->client, 0, node->path, on_xenstore_written, h);
	if (is_new && node->permissions)
		xs_client_set_permissions(h->store->client, 0, node->path, node->permissions, on_xenstore_written, h);
}

struct tree_update {
	struct xs_domain *stay;
	const Gantry__DomainSpec *spec;
};

static void apply_xenstore_node_diff(void *data, const struct xen_node *was, const struct xen_node *is)
{
	const struct tree_update *r = data;
	struct xs_domain *s = r->stay;
	bool is_old = s->store.found && !s->store.tree.n; /* its permissions may have been changed on purpose */

	if (!is)
		xs_client_rm(s->host->store->client, 0, was->path, on_xenstore_written, s->host);
	else if (!was || !is_requested_xenstore_value(s, r->spec, is->path))
		write_xenstore_node(s->host, is, !was && !is_old);
}

static void collect_xenstore_tree_inputs(const struct xs_domain *s, const struct domain *d, struct xen_domain_state *f)
{
	memset(f, 0, sizeof(*f));
	f->domid = s->domid;
	f->state = domain_has_qemu(d) ? XEN_CONNECTED : d->life.run.end == END_NONE ? XEN_INITIALISING : XEN_CLOSED;
	f->pid = domain_has_qemu(d) ? qemu_process_pid(d->qemu) : 0;
	f->start_ms = d->running_since_ms;
	for (size_t i = 0; i < d->spec->n_nics && i < LIMIT_DOMAIN_NICS; i++) {
		_cleanup_free_ char *tap = domain_tap_name(d, d->spec, i);
		_cleanup_free_ char *scripted = hotplug_devs_tap_name(d, d->spec, i);

		f->nics[i].without_script = !scripted;
		f->nics[i].handle = qemu_args_nic_number(d->spec, i);
		snprintf(f->nics[i].tap, sizeof(f->nics[i].tap), "%s", tap);
		host_resolve_bridge(d->host, d->spec->nics[i], f->nics[i].bridge);
	}
}

/* Returns whether anything that the tree is derived from has changed. */
static bool have_xenstore_inputs_changed(struct xs_domain *s, const struct domain *d, struct xen_domain_state *f)
{
	struct buf now = {0};
	bool same;

	s->drawn_ms = host_now_ms(s->host);
	s->drawn_goals = s->host->goals_count;
	s->drawn_actual = d->life.actual;
	collect_xenstore_tree_inputs(s, d, f);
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

static void write_domain_xenstore_tree(struct xs_domain *s, const struct domain *d)
{
	bool first = !s->store.tree.n;
	struct xen_domain_state facts;
	struct xen_tree tree;

	if (!first && !d->change && s->drawn_goals == s->host->goals_count && s->drawn_actual == d->life.actual &&
	    host_now_ms(s->host) < s->drawn_ms + TREE_UPDATE_MS)
		return;
	if (!have_xenstore_inputs_changed(s, d, &facts))
		return;
	tree = xen_tree_build_domain_xenstore(d->spec, &facts);
	xen_tree_diff_xenstore_keys(&s->store.tree, &tree, apply_xenstore_node_diff, &(struct tree_update){s, d->spec});
	xen_tree_free_xenstore_nodes(&s->store.tree);
	s->store.tree = tree;
	s->values_are_new = s->store.seen = false;
	if (!first)
		return;
	write_xenstore_recovery_key(s);
	xs_client_introduce_domain(s->host->store->client, s->domid, on_xenstore_written, s->host);
}

static void remove_domain_xenstore_tree(struct xs_domain *s)
{
	struct xen_tree roots = xen_tree_domain_root_paths(s->domid, s->uuid);
	_cleanup_free_ char *port = xenstore_port_link_path(s);

	xs_domain_reset_cache(s);
	for (size_t i = 0; i < roots.n; i++)
		xs_client_rm(s->host->store->client, 0, roots.nodes[i].path, on_xenstore_written, s->host);
	xen_tree_free_xenstore_nodes(&roots);
	/* Last, because those who watch @releaseDomain look which domain is gone. */
	unlink(port);
	xs_client_release_domain(s->host->store->client, s->domid, NULL, NULL);
	s->removed = true;
	if (s->domain)
		clear_xenstore_state(s->domain);
	host_schedule_reconcile(s->host);
}

/* The guest must not see its tree without its own part. Until then its requests wait. */
static void attach_guest_to_xenstore(struct xs_domain *s, const struct domain *d)
{
	_cleanup_free_ char *run_dir = NULL, *socket = NULL, *port = NULL;

	if (!d->spec->xenstore_port || !s->store.has_data || s->store.attached || !domain_qmp(d))
		return;
	run_dir = domain_run_dir(d->uuid);
	socket = str_printf("%s/" QEMU_XENSTORE_SOCKET, run_dir);
	port = xenstore_port_link_path(s);
	unlink(port);
	if (link(socket, port) < 0) {
		log_guest(d, warning, "domain %s: cannot link its XenStore port to %s: %s", d->name, port,
			  strerror(errno));
		return;
	}
	xs_client_attach_domain(s->host->store->client, s->domid, port, on_xenstore_written, s->host);
	s->store.attached = true;
}

/* Returns NULL if nothing of the stay's generation is left. */
static const struct domain *live_domain_of_xenstore_tree(struct xs_domain *s)
{
	struct domain *d = s->domain ? s->domain : host_find_domain(s->host, s->uuid);

	if (!d)
		return NULL;
	s->domain = d;
	*link_of(d) = s;
	return d->spec && d->life.actual != ACTUAL_ABSENT && d->life.generation == s->generation ? d : NULL;
}

/* d: NULL if nothing of this generation is left. */
static void reconcile_xenstore(struct xs_domain *s, const struct domain *d)
{
	bool owned = d && d->life.goal && d->life.goal->generation == s->generation;
	uint64_t now = host_now_ms(s->host);

	if (!s->over_ms && (!d || d->life.actual == ACTUAL_ENDED || (!owned && (s->store.has_data || s->latest)))) {
		s->over_ms = now;
		xs_client_notify_domain_shutdown(s->host->store->client, s->domid, NULL, NULL);
	}
	if (s->store.scanning)
		return;
	if (s->over_ms && !finalize_guest_xenstore_data(s))
		return;
	/* A start that is tried again has the same generation. */
	if (s->over_ms && (!d || (d->life.actual == ACTUAL_STARTING && owned))) {
		remove_domain_xenstore_tree(s);
		return;
	}
	if (!s->host->store->known)
		return;
	write_domain_xenstore_tree(s, d);
	if (!owned || s->over_ms)
		return;
	if (!s->await_ms)
		s->await_ms = now + AWAIT_MS;
	reconcile_xenstore_control_keys(s, d);
	reconcile_guest_xenstore_data(s, d);
	attach_guest_to_xenstore(s, d);
}

void domain_xenstore_update(struct host *h)
{
	if (!h->goals)
		return;
	for (struct domain *d = h->domains; d && h->store->known; d = d->next)
		xs_domain_begin_tracking(d);
	for (struct xs_domain **p = &h->store->stays; *p;) {
		struct xs_domain *s = *p;

		if (!s->removed)
			reconcile_xenstore(s, live_domain_of_xenstore_tree(s));
		if (s->removed && (!s->report || host_now_ms(h) >= s->over_ms + LINGER_MS)) {
			*p = s->next;
			xs_domain_free(s);
		} else {
			p = &s->next;
		}
	}
	prepare_xenstore_data_reports(h);
}

/* ---- the connection ---- */

static void finish_xenstore_tree_adoption(struct host *h)
{
	struct xen_tree tree;

	if (--h->store->outstanding > 0 || !xs_client_is_connected(h->store->client))
		return;
	tree = xen_tree_build_dom0_xenstore(host_reserved_memory(h));
	for (size_t i = 0; i < tree.n; i++)
		write_xenstore_node(h, &tree.nodes[i], true);
	xen_tree_free_xenstore_nodes(&tree);
	h->store->known = true;
	host_schedule_reconcile(h);
}

/* Takes over a tree from an earlier agent or connection. If its domain has gone meanwhile, the next pass sees that. */
static void on_xenstore_recovery_key_read(void *data, int rc, const char *reply, size_t len)
{
	struct host *h = data;
	uint64_t generation, written;
	unsigned domid, has_data;
	char uuid[37];

	if (sscanf(reply, "%u %36s %" SCNu64 " %u %" SCNu64, &domid, uuid, &generation, &has_data, &written) == 5 &&
	    domid && uuid_is_valid(uuid)) {
		struct xs_domain *s = xs_domain_find(h, uuid);

		if (!s)
			s = xs_domain_new(h, uuid, domid, generation);
		if (s->domid == domid && s->generation == generation)
			s->store = (struct xs_domain_stored){.found = true, .has_data = has_data, .written = written};
	}
	finish_xenstore_tree_adoption(h);
}

static void on_xenstore_domains_listed(void *data, int rc, const char *names, size_t len)
{
	struct host *h = data;

	for (const char *name = names; name < names + len; name += strlen(name) + 1) {
		_cleanup_free_ char *path = str_printf(RECOVERY_KEY, (unsigned)strtoul(name, NULL, 10));

		h->store->outstanding++;
		xs_client_read(h->store->client, 0, path, on_xenstore_recovery_key_read, h);
	}
	finish_xenstore_tree_adoption(h);
}

static void on_xenstore_connection(void *data, bool connected)
{
	struct host *h = data;

	log_notice(connected ? "XenStore is connected" : "XenStore is lost; the domains continue without it");
	h->store->known = false;
	for (struct xs_domain *s = h->store->stays; s; s = s->next)
		xs_domain_reset_cache(s);
	if (!connected)
		return;
	h->store->outstanding++;
	xs_client_list_directory(h->store->client, 0, "/libxl", on_xenstore_domains_listed, h);
}

void domain_xenstore_init(struct host *h)
{
	h->store = mem_alloc(sizeof(*h->store));
	h->store->client = xs_client_new(h->loop, on_xenstore_connection, h);
}

/* ---- for other parts of the agent ---- */

static void report_guest_xenstore_data(const struct host *h, Gantry__AgentReport *report, bool old, size_t *bytes)
{
	for (const struct xs_domain *s = h->store->stays; s && *bytes < LIMIT_DATA_REPORT_BYTES; s = s->next) {
		if (!s->report || !(s->report->last || s->report_is_news) ||
		    old != (s->over_ms && host_now_ms(h) >= s->over_ms + AWAIT_MS))
			continue;
		*bytes += gantry__cmd_xenstore_data_report__get_packed_size(s->report);
		PB_APPEND(report, data_reports, pb_clone(s->report));
	}
}

void domain_xenstore_report(const struct host *h, Gantry__AgentReport *report)
{
	size_t bytes = 0;

	for (const struct xs_domain *s = h->store->stays; s; s = s->next)
		if (s->request && !s->over_ms)
			PB_APPEND(report, data_requests, pb_clone(s->request));
	/* Last reports that are only repeated get the capacity that is left. */
	report_guest_xenstore_data(h, report, false, &bytes);
	report_guest_xenstore_data(h, report, true, &bytes);
}

struct xs_client *domain_xenstore_client(const struct host *h)
{
	return h->store->client;
}

uint32_t domain_xenstore_domid(const struct domain *d)
{
	const struct xs_domain *s = xs_domain_get(d);

	if (s && s->generation == d->life.generation)
		return s->domid;
	return domain_cluster_id(d);
}

bool domain_xenstore_has_tree(const struct domain *d)
{
	const struct xs_domain *s = xs_domain_get(d);

	return s && s->generation == d->life.generation && s->store.tree.n > 0;
}

char *domain_xenstore_pop_shutdown_request(struct domain *d)
{
	struct xs_domain *s = xs_domain_get(d);

	return s && !s->over_ms ? pop_xenstore_shutdown_request(s) : NULL;
}

/* Writes that ask for something: memory/target and cpu/N/availability, which only domain 0 can write, and
 * control/shutdown. A change is made by the cluster, like that of `clusterctl mem-set`. If it is refused, the keys get
 * their real values back. */

#define SHUTDOWN_AFTER_MS 3000	/* time for the guest to take the request itself */
#define INVALID_AFTER_MS 3000	/* time for a script that writes one key after the other */
#define REQUEST_WITHIN_MS 60000 /* the cluster waits while another task works on the domain */

/* Takes the values of a scan. */
static void record_xenstore_control_keys(struct xs_domain *s, const struct store_found *found)
{
	if (!*found->shutdown)
		s->shutdown_ms = 0;
	else if (!s->shutdown_ms)
		s->shutdown_ms = host_now_ms(s->host);
	s->values = *found;
	s->values.data = NULL;
	s->values_are_new = true;
}

/* Empties control/shutdown and returns what it had, if that is due. Owner: caller. */
static char *pop_xenstore_shutdown_request(struct xs_domain *s)
{
	if (!s->shutdown_ms || s->store.scanning || host_now_ms(s->host) < s->shutdown_ms + SHUTDOWN_AFTER_MS)
		return NULL;
	s->shutdown_ms = 0;
	write_domain_xenstore_key(s, "control/shutdown", "");
	return str_dup(s->values.shutdown);
}

/* Returns whether the node's new value is what was requested: the store has it, or an even newer request. */
static bool is_requested_xenstore_value(const struct xs_domain *s, const Gantry__DomainSpec *spec, const char *path)
{
	if (!s->request)
		return false;
	if (strstr(path, "/memory/target"))
		return s->request->memory_bytes == spec->memory_bytes;
	return strstr(path, "/availability") && s->request->vcpus == spec->vcpus;
}

static void restore_xenstore_control_keys(struct xs_domain *s, const Gantry__DomainSpec *spec, bool memory)
{
	_cleanup_free_ char *kib = str_printf("%" PRIu64, spec->memory_bytes >> 10);

	if (memory)
		write_domain_xenstore_key(s, "memory/target", kib);
	for (uint32_t i = 0; !memory && i < spec->max_vcpus; i++) {
		_cleanup_free_ char *key = str_printf("cpu/%u/availability", i);

		write_domain_xenstore_key(s, key, i < spec->vcpus ? "online" : "offline");
	}
	s->values_are_new = s->store.seen = false;
	s->invalid_ms = 0;
}

static void request_memory_vcpu_change(struct xs_domain *s, uint64_t memory_kib, uint32_t vcpus)
{
	s->request = PB_NEW(Gantry__CmdXenstoreDomainRequest, gantry__cmd_xenstore_domain_request__init);
	pb_set_string(&s->request->uuid, s->uuid);
	s->request->generation = s->generation;
	s->request->id = uv_hrtime();
	s->request->memory_bytes = memory_kib << 10;
	s->request->vcpus = vcpus;
	s->request_ms = host_now_ms(s->host);
}

static void finish_memory_vcpu_request(struct xs_domain *s, const struct domain *d)
{
	const Gantry__DomainData *known = d->life.goal->data;
	const Gantry__CmdXenstoreDomainRequest *r = s->request;

	if ((!known || known->request_id != r->id) && host_now_ms(s->host) < s->request_ms + REQUEST_WITHIN_MS)
		return;
	if (r->memory_bytes ? r->memory_bytes == s->values.memory_kib << 10 && r->memory_bytes != d->spec->memory_bytes
			    : r->vcpus == s->values.vcpus && r->vcpus != d->spec->vcpus)
		restore_xenstore_control_keys(s, d->spec, r->memory_bytes != 0);
	gantry__cmd_xenstore_domain_request__free_unpacked(TAKE_PTR(s->request), NULL);
}

static void reconcile_xenstore_control_keys(struct xs_domain *s, const struct domain *d)
{
	const struct store_found *v = &s->values;
	uint64_t now = host_now_ms(s->host);

	if (!s->values_are_new || d->change || d->life.goal->change_task)
		return;
	if (s->request) {
		finish_memory_vcpu_request(s, d);
	} else if (v->memory_kib && v->memory_kib != d->spec->memory_bytes >> 10) {
		request_memory_vcpu_change(s, v->memory_kib, 0);
	} else if (v->vcpus && v->vcpus != d->spec->vcpus) {
		request_memory_vcpu_change(s, 0, v->vcpus);
	} else if (v->memory_kib && v->vcpus) {
		s->invalid_ms = 0;
	} else if (!s->invalid_ms) {
		s->invalid_ms = now;
	} else if (now >= s->invalid_ms + INVALID_AFTER_MS) {
		log_guest(d, warning, "domain %s: a write to XenStore is undone: %s", d->name,
			  v->memory_kib ? "the vCPUs that are online must be the first ones"
					: "memory/target must be a number of KiB");
		restore_xenstore_control_keys(s, d->spec, !v->memory_kib);
	}
}

/* Carries a domain's own part between the host's store and the cluster (lib/cluster/domain_data.h).
 *
 * A guest may write as fast as it likes. Its watch is removed at the first event and set again for the next scan, scans
 * have pauses that grow with their work, and reports are limited for each domain and for the host. */

#define SCAN_PAUSE_MS 100 /* and 1 ms for each request */
/* A report uses up this much time, and more if it is large. Unused time is saved, up to the burst. */
#define SEND_MS 2000
#define SEND_BYTES_PER_MS 4
#define SEND_BURST_MS 10000
#define HOST_SEND_MS 100
#define HOST_SEND_BYTES_PER_MS 4096 /* of all its domains, because each report brings new goals */
#define HOST_SEND_BURST_MS 2000

/* ---- into the store ---- */

static void write_xenstore_data_node(struct xs_domain *s, const Gantry__DataNode *node, bool with_permissions)
{
	_cleanup_free_ char *path = str_printf("/local/domain/%u/%s", s->domid, node->key);
	ProtobufCBinaryData value = domain_data_xs_node_value(node);
	struct xs_client *c = s->host->store->client;

	xs_client_write(c, 0, path, value.data, value.len, on_xenstore_written, s->host);
	if (with_permissions && *node->permissions)
		xs_client_set_permissions(c, 0, path, node->permissions, on_xenstore_written, s->host);
}

static void remove_xenstore_data_node(struct xs_domain *s, const char *key)
{
	_cleanup_free_ char *path = str_printf("/local/domain/%u/%s", s->domid, key);

	xs_client_rm(s->host->store->client, 0, path, on_xenstore_written, s->host);
}

static void write_guest_xenstore_data(struct xs_domain *s, const Gantry__DomainData *known)
{
	/* After a restart of the daemon, the last scan may be newer than what the cluster has. */
	Gantry__DomainData *merged = s->latest ? domain_data_merge_xs_report(known, s->latest) : NULL;
	const Gantry__DomainData *data = merged ? merged : known;

	for (size_t i = 0; data && i < data->n_nodes; i++)
		write_xenstore_data_node(s, data->nodes[i], true);
	if (merged)
		gantry__domain_data__free_unpacked(merged, NULL);
	else if (!s->store.given)
		s->store.given = known ? pb_clone(known) : PB_NEW(Gantry__DomainData, gantry__domain_data__init);
}

static void apply_pending_xenstore_writes(struct xs_domain *s, const Gantry__DomainData *known)
{
	for (size_t i = 0; i < known->n_writes; i++) {
		const Gantry__DataWrite *write = known->writes[i];
		const Gantry__DataNode *node = domain_data_find_xs_key(known, write->key);

		if (write->number <= s->store.written)
			continue;
		if (write->remove)
			remove_xenstore_data_node(s, write->key);
		else if (node)
			write_xenstore_data_node(s, node, false);
	}
}

/* Returns whether the previous host's last report has come after the own part was written. A start does not wait for
 * it, and a guest that continues only for a while. */
static bool has_xenstore_data_from_old_host(const struct xs_domain *s, const Gantry__DomainData *known)
{
	return s->store.given && known && known->generation < s->generation &&
	       known->closed_generation > s->store.given->closed_generation;
}

static void merge_old_host_xenstore_data(struct xs_domain *s, const Gantry__DomainData *known)
{
	const Gantry__DomainData *given = s->store.given;

	for (size_t i = 0; i < given->n_nodes; i++)
		if (!domain_data_find_xs_key(known, given->nodes[i]->key) &&
		    !domain_data_is_guest_xs_dir(given->nodes[i]->key))
			remove_xenstore_data_node(s, given->nodes[i]->key);
	for (size_t i = 0; i < known->n_nodes; i++)
		write_xenstore_data_node(s, known->nodes[i], true);
	/* What was read before would undo that report. */
	protobuf_c_message_free_unpacked((ProtobufCMessage *)TAKE_PTR(s->latest), NULL);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)TAKE_PTR(s->report), NULL);
	s->unsent_ms = 0;
	s->store.given->closed_generation = known->closed_generation;
	s->store.seen = false;
}

/* ---- out of the store ---- */

static void on_xenstore_watch_event(void *data, const char *path)
{
	struct xs_domain *s = data;

	if (!s->store.armed)
		return;
	xs_client_unwatch(s->host->store->client, TAKE_PTR(s->store.watch));
	s->store.armed = s->store.seen = false;
	host_schedule_reconcile(s->host);
}

static void on_xenstore_scan_started(void *data)
{
	struct xs_domain *s = data;

	s->store.armed = s->store.seen = true;
}

static void on_xenstore_scan_done(void *data, struct store_found *found)
{
	struct xs_domain *s = data;
	uint64_t now = host_now_ms(s->host);

	s->store.scanning = false;
	s->scan_ms = now + SCAN_PAUSE_MS + (found ? found->requests : 0);
	host_schedule_reconcile(s->host);
	if (!found && xs_client_is_connected(s->host->store->client) && !s->over_ms) {
		/* Somebody has removed the tree: it is written again. */
		xen_tree_free_xenstore_nodes(&s->store.tree);
		buf_free(&s->drawn);
		s->store.found = s->store.has_data = false;
	}
	if (!found)
		return;
	record_xenstore_control_keys(s, found);
	found->data->written = s->store.written;
	if (s->latest && pb_equal(s->latest, found->data))
		return;
	if (s->latest)
		gantry__domain_data__free_unpacked(s->latest, NULL);
	s->latest = TAKE_PTR(found->data);
	if (!s->unsent_ms)
		s->unsent_ms = now;
}

static void scan_guest_xenstore_data(struct xs_domain *s, uint32_t max_vcpus)
{
	static const struct store_scan_callbacks callbacks = {.begun = on_xenstore_scan_started,
							      .done = on_xenstore_scan_done};
	_cleanup_free_ char *home = str_printf("/local/domain/%u", s->domid);

	s->store.armed = false;
	s->store.scanning = true;
	if (!s->store.watch)
		s->store.watch = xs_client_watch(s->host->store->client, home, on_xenstore_watch_event, s);
	xenstore_scan_domain_keys(s->host->store->client, s->domid, max_vcpus, &callbacks, s);
}

/* Brings the own part into the store, and reads it when it has changed. */
static void reconcile_guest_xenstore_data(struct xs_domain *s, const struct domain *d)
{
	const Gantry__DomainData *known = d->life.goal->data;
	uint64_t now = host_now_ms(s->host), last = domain_data_last_xs_write_seq(known);

	if (!s->store.has_data && s->awaited > (known ? known->closed_generation : 0) && now < s->await_ms)
		return;
	if (!s->store.has_data || s->store.written != last) {
		if (s->store.has_data && s->store.written < last)
			apply_pending_xenstore_writes(s, known);
		else
			write_guest_xenstore_data(s, known);
		s->store.has_data = true;
		s->store.written = last;
		s->store.seen = false;
		write_xenstore_recovery_key(s);
	}
	if (has_xenstore_data_from_old_host(s, known))
		merge_old_host_xenstore_data(s, known);
	/* After either report the cluster takes none of an earlier host. */
	if (known && (known->generation == s->generation || known->closed_generation + 1 == s->generation))
		protobuf_c_message_free_unpacked((ProtobufCMessage *)TAKE_PTR(s->store.given), NULL);
	if (!s->store.seen && now >= s->scan_ms)
		scan_guest_xenstore_data(s, d->spec->max_vcpus);
}

/* ---- to the cluster ---- */

static void make_xenstore_data_report(struct xs_domain *s)
{
	if (!s->report)
		s->report = PB_NEW(Gantry__CmdXenstoreDataReport, gantry__cmd_xenstore_data_report__init);
	else
		gantry__domain_data__free_unpacked(s->report->data, NULL);
	pb_set_string(&s->report->uuid, s->uuid);
	s->report->generation = s->generation;
	s->report->data = pb_clone(s->latest);
	s->report->last = s->over_ms != 0;
	s->report_goals = s->unsent_ms = 0;
}

/* Reads the own part once more, and makes the last report. Returns true when that is done. */
static bool finalize_guest_xenstore_data(struct xs_domain *s)
{
	if (s->host->store->known && s->store.has_data && !s->last_scan) {
		s->last_scan = true;
		scan_guest_xenstore_data(s, 0);
		return false;
	}
	if (s->latest && (!s->report || !s->report->last || s->unsent_ms))
		make_xenstore_data_report(s);
	/* The search for trees may still find this one. */
	return s->host->store->known || !xs_client_is_connected(s->host->store->client);
}

static bool has_unreported_xenstore_data(const struct xs_domain *s, const Gantry__DomainData *data)
{
	const Gantry__DomainGoal *goal = s->domain ? s->domain->life.goal : NULL;

	return goal && !has_xenstore_data_from_old_host(s, goal->data) &&
	       domain_data_xs_report_differs(goal->data, data);
}

/* A token bucket: *at_ms is when the next use is allowed. */
static void consume_rate_limit_token(uint64_t *at_ms, uint64_t now, uint64_t cost_ms, uint64_t burst_ms)
{
	*at_ms = (*at_ms + burst_ms < now ? now - burst_ms : *at_ms) + cost_ms;
}

static void report_next_unsent_xenstore_data(struct host *h)
{
	uint64_t now = host_now_ms(h), bytes = 0;
	struct xs_domain *oldest = NULL;

	for (struct xs_domain *s = h->store->stays; s; s = s->next)
		if (s->unsent_ms && !s->over_ms && now >= s->send_ms && (!oldest || s->unsent_ms < oldest->unsent_ms))
			oldest = s;
	if (!oldest || now < h->store->send_ms)
		return;
	make_xenstore_data_report(oldest);
	host_schedule_reconcile(h);
	if (!has_unreported_xenstore_data(oldest, oldest->latest))
		return;
	for (size_t i = 0; i < h->goals->n_domains; i++)
		bytes += domain_data_xenstore_bytes(h->goals->domains[i]->data);
	consume_rate_limit_token(&oldest->send_ms, now,
				 SEND_MS + domain_data_xenstore_bytes(oldest->latest) / SEND_BYTES_PER_MS,
				 SEND_BURST_MS);
	consume_rate_limit_token(&h->store->send_ms, now, HOST_SEND_MS + bytes / HOST_SEND_BYTES_PER_MS,
				 HOST_SEND_BURST_MS);
}

/* Turns scans into reports, as fast as the limits allow. */
static void prepare_xenstore_data_reports(struct host *h)
{
	report_next_unsent_xenstore_data(h);
	for (struct xs_domain *s = h->store->stays; s; s = s->next) {
		/* A report becomes news if an earlier one was still on its way. */
		if (!s->report || s->report->last || s->report_goals == h->goals_count)
			continue;
		s->report_goals = h->goals_count;
		s->report_is_news = has_unreported_xenstore_data(s, s->report->data);
	}
}
