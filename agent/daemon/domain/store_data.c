/* Carries a domain's own part between the host's store and the cluster (lib/cluster/domain_data.h).
 *
 * A guest may write as fast as it likes. Its watch is removed at the first event and set again for the next scan, scans
 * have pauses that grow with their work, and reports are limited for each domain and for the host. */
#include <stdlib.h>

#include "agent/daemon/domain/store_internal.h"
#include "lib/cluster/domain_data.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define SCAN_PAUSE_MS 100 /* and 1 ms for each request */
/* A report uses up this much time, and more if it is large. Unused time is saved, up to the burst. */
#define SEND_MS 2000
#define SEND_BYTES_PER_MS 4
#define SEND_BURST_MS 10000
#define HOST_SEND_MS 100
#define HOST_SEND_BYTES_PER_MS 4096 /* of all its domains, because each report brings new goals */
#define HOST_SEND_BURST_MS 2000

/* ---- into the store ---- */

static void put(struct stay *s, const Gantry__DataNode *node, bool with_permissions)
{
	_cleanup_free_ char *path = str_printf("/local/domain/%u/%s", s->domid, node->key);
	ProtobufCBinaryData value = domain_data_value(node);
	struct xs_client *c = s->host->store->client;

	xs_client_write(c, 0, path, value.data, value.len, store__written, s->host);
	if (with_permissions && *node->permissions)
		xs_client_set_permissions(c, 0, path, node->permissions, store__written, s->host);
}

static void rm(struct stay *s, const char *key)
{
	_cleanup_free_ char *path = str_printf("/local/domain/%u/%s", s->domid, key);

	xs_client_rm(s->host->store->client, 0, path, store__written, s->host);
}

static void put_all(struct stay *s, const Gantry__DomainData *known)
{
	/* After a restart of the daemon, the last scan may be newer than what the cluster has. */
	Gantry__DomainData *merged = s->latest ? domain_data_merge(known, s->latest) : NULL;
	const Gantry__DomainData *data = merged ? merged : known;

	for (size_t i = 0; data && i < data->n_nodes; i++)
		put(s, data->nodes[i], true);
	if (merged)
		gantry__domain_data__free_unpacked(merged, NULL);
	else if (!s->store.given)
		s->store.given = known ? pb_clone(known) : PB_NEW(Gantry__DomainData, gantry__domain_data__init);
}

static void put_writes(struct stay *s, const Gantry__DomainData *known)
{
	for (size_t i = 0; i < known->n_writes; i++) {
		const Gantry__DataWrite *write = known->writes[i];
		const Gantry__DataNode *node = domain_data_find(known, write->key);

		if (write->number <= s->store.written)
			continue;
		if (write->remove)
			rm(s, write->key);
		else if (node)
			put(s, node, false);
	}
}

/* Returns whether the previous host's last report has come after the own part was written. A start does not wait for
 * it, and a guest that continues only for a while. */
static bool is_late(const struct stay *s, const Gantry__DomainData *known)
{
	return s->store.given && known && known->generation < s->generation &&
	       known->closed_generation > s->store.given->closed_generation;
}

static void put_late(struct stay *s, const Gantry__DomainData *known)
{
	const Gantry__DomainData *given = s->store.given;

	for (size_t i = 0; i < given->n_nodes; i++)
		if (!domain_data_find(known, given->nodes[i]->key) &&
		    !domain_data_is_guest_folder(given->nodes[i]->key))
			rm(s, given->nodes[i]->key);
	for (size_t i = 0; i < known->n_nodes; i++)
		put(s, known->nodes[i], true);
	/* What was read before would undo that report. */
	protobuf_c_message_free_unpacked((ProtobufCMessage *)TAKE_PTR(s->latest), NULL);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)TAKE_PTR(s->report), NULL);
	s->unsent_ms = 0;
	s->store.given->closed_generation = known->closed_generation;
	s->store.seen = false;
}

/* ---- out of the store ---- */

static void on_event(void *data, const char *path)
{
	struct stay *s = data;

	if (!s->store.armed)
		return;
	xs_client_unwatch(s->host->store->client, TAKE_PTR(s->store.watch));
	s->store.armed = s->store.seen = false;
	host_wake(s->host);
}

static void on_begun(void *data)
{
	struct stay *s = data;

	s->store.armed = s->store.seen = true;
}

static void on_scanned(void *data, struct store_found *found)
{
	struct stay *s = data;
	uint64_t now = host_now_ms(s->host);

	s->store.scanning = false;
	s->scan_ms = now + SCAN_PAUSE_MS + (found ? found->requests : 0);
	host_wake(s->host);
	if (!found && xs_client_is_connected(s->host->store->client) && !s->over_ms) {
		/* Somebody has removed the tree: it is written again. */
		xen_tree_free(&s->store.tree);
		buf_free(&s->drawn);
		s->store.found = s->store.has_data = false;
	}
	if (!found)
		return;
	store__requests_found(s, found);
	found->data->written = s->store.written;
	if (s->latest && pb_equal(s->latest, found->data))
		return;
	if (s->latest)
		gantry__domain_data__free_unpacked(s->latest, NULL);
	s->latest = TAKE_PTR(found->data);
	if (!s->unsent_ms)
		s->unsent_ms = now;
}

static void scan(struct stay *s, uint32_t max_vcpus)
{
	static const struct store_scan_callbacks callbacks = {.begun = on_begun, .done = on_scanned};
	_cleanup_free_ char *home = str_printf("/local/domain/%u", s->domid);

	s->store.armed = false;
	s->store.scanning = true;
	if (!s->store.watch)
		s->store.watch = xs_client_watch(s->host->store->client, home, on_event, s);
	store_scan(s->host->store->client, s->domid, max_vcpus, &callbacks, s);
}

void store__data_tend(struct stay *s, const struct domain *d)
{
	const Gantry__DomainData *known = d->life.goal->data;
	uint64_t now = host_now_ms(s->host), last = domain_data_last_write(known);

	if (!s->store.has_data && s->awaited > (known ? known->closed_generation : 0) && now < s->await_ms)
		return;
	if (!s->store.has_data || s->store.written != last) {
		if (s->store.has_data && s->store.written < last)
			put_writes(s, known);
		else
			put_all(s, known);
		s->store.has_data = true;
		s->store.written = last;
		s->store.seen = false;
		store__mark(s);
	}
	if (is_late(s, known))
		put_late(s, known);
	/* After either report the cluster takes none of an earlier host. */
	if (known && (known->generation == s->generation || known->closed_generation + 1 == s->generation))
		protobuf_c_message_free_unpacked((ProtobufCMessage *)TAKE_PTR(s->store.given), NULL);
	if (!s->store.seen && now >= s->scan_ms)
		scan(s, d->spec->max_vcpus);
}

/* ---- to the cluster ---- */

static void make_report(struct stay *s)
{
	if (!s->report)
		s->report = PB_NEW(Gantry__CmdDataReport, gantry__cmd_data_report__init);
	else
		gantry__domain_data__free_unpacked(s->report->data, NULL);
	pb_set_string(&s->report->uuid, s->uuid);
	s->report->generation = s->generation;
	s->report->data = pb_clone(s->latest);
	s->report->last = s->over_ms != 0;
	s->report_goals = s->unsent_ms = 0;
}

bool store__data_close(struct stay *s)
{
	if (s->host->store->known && s->store.has_data && !s->last_scan) {
		s->last_scan = true;
		scan(s, 0);
		return false;
	}
	if (s->latest && (!s->report || !s->report->last || s->unsent_ms))
		make_report(s);
	/* The search for trees may still find this one. */
	return s->host->store->known || !xs_client_is_connected(s->host->store->client);
}

static bool is_news(const struct stay *s, const Gantry__DomainData *data)
{
	const Gantry__DomainGoal *goal = s->domain ? s->domain->life.goal : NULL;

	return goal && !is_late(s, goal->data) && domain_data_is_news(goal->data, data);
}

/* A token bucket: *at_ms is when the next use is allowed. */
static void spend(uint64_t *at_ms, uint64_t now, uint64_t cost_ms, uint64_t burst_ms)
{
	*at_ms = (*at_ms + burst_ms < now ? now - burst_ms : *at_ms) + cost_ms;
}

static void send_oldest(struct host *h)
{
	uint64_t now = host_now_ms(h), bytes = 0;
	struct stay *oldest = NULL;

	for (struct stay *s = h->store->stays; s; s = s->next)
		if (s->unsent_ms && !s->over_ms && now >= s->send_ms && (!oldest || s->unsent_ms < oldest->unsent_ms))
			oldest = s;
	if (!oldest || now < h->store->send_ms)
		return;
	make_report(oldest);
	host_wake(h);
	if (!is_news(oldest, oldest->latest))
		return;
	for (size_t i = 0; i < h->goals->n_domains; i++)
		bytes += domain_data_bytes(h->goals->domains[i]->data);
	spend(&oldest->send_ms, now, SEND_MS + domain_data_bytes(oldest->latest) / SEND_BYTES_PER_MS, SEND_BURST_MS);
	spend(&h->store->send_ms, now, HOST_SEND_MS + bytes / HOST_SEND_BYTES_PER_MS, HOST_SEND_BURST_MS);
}

void store__data_send(struct host *h)
{
	send_oldest(h);
	for (struct stay *s = h->store->stays; s; s = s->next) {
		/* A report becomes news if an earlier one was still on its way. */
		if (!s->report || s->report->last || s->report_goals == h->goals_count)
			continue;
		s->report_goals = h->goals_count;
		s->report_is_news = is_news(s, s->report->data);
	}
}
