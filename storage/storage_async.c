#include "storage/storage_async.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/base/buf.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/pool_marker.h"
#include "storage/pool_modes.h"
#include "storage/pool_work.h"
#include "storage/storage_internal.h"

#define CHECK_EVERY_MS 10000
#define CHECK_LOST_MS 2000	 /* a pool that is unavailable: domains wait for it to come back */
#define PORTS_EVERY_MS 600000	 /* exports rarely change, and the server logs each refusal */
#define PROBED_POOL_TTL_MS 60000 /* `pool create` adds the pool that it has just tried */
#define STALLED_AFTER_MS 15000	 /* longer than any operation with a timeout takes */

/* An open pool. Freed when the goals no longer have it, it is idle, and nobody refers to it. */
struct pool_handle {
	struct pool_handle *next;
	struct storage *storage;
	Gantry__Pool *pool;
	struct pool_queue *queue;
	size_t refs;
	bool gone, checking;
	uv_work_t abort_work, repair_work; /* beside the queue; each has data and a reference while it runs */
	bool modes_repaired;
	int repair_rc;
	struct err repair_err;
	uint64_t checked_ms;	   /* when the last check began */
	uint64_t ports_checked_ms; /* 0: never */
	bool any_port;		   /* the result */
	Gantry__PoolReport *report;
	bool undo;	       /* after a failure remove the mount or disk from this host */
	uint64_t wanted_by_ms; /* a successful trial: the goals should have the pool by then; 0: no trial */
};

struct storage {
	uv_loop_t *loop;
	char *host;
	struct pool_known known;
	struct pool_handle *pools;
	uv_timer_t timer;
	Gantry__PoolReport **reports; /* borrowed from the handles */
	bool closing, timer_closed;
};

/* ---- handles ---- */

uv_loop_t *storage__event_loop(struct storage *st)
{
	return st->loop;
}

const char *storage__host_name(const struct storage *st)
{
	return st->host;
}

void storage_set_cluster_info(struct storage *st, const Gantry__AgentGoals *goals)
{
	pool_known_volumes_set(&st->known, goals);
	pool_drivers_set_dead_hosts(goals);
}

const struct pool_known *storage__cluster_info(const struct storage *st)
{
	return &st->known;
}

static void storage_free_if_idle(struct storage *st)
{
	if (!st->closing || !st->timer_closed || st->pools)
		return;
	pool_known_volumes_set(&st->known, NULL);
	free(st->reports);
	free(st->host);
	free(st);
}

static void pool_handle_free(struct pool_handle *h)
{
	struct storage *st = h->storage;
	struct pool_handle **at = &st->pools;

	while (*at != h)
		at = &(*at)->next;
	*at = h->next;
	pool_queue_free(h->queue);
	gantry__pool__free_unpacked(h->pool, NULL);
	gantry__pool_report__free_unpacked(h->report, NULL);
	free(h);
	storage_free_if_idle(st);
}

static void undo_pool_after_failure(void *data, struct pool_fs *fs)
{
	const struct pool_handle *h = data;

	if (!h->undo)
		return;
	if (fs)
		pool_fs_deactivate(fs, NULL);
	pool_fs_clean_up_host(h->pool, NULL);
}

static void pool_handle_free_if_unused(void *data)
{
	struct pool_handle *h = data;

	if (h->gone && h->refs == 0 && pool_queue_is_idle(h->queue))
		pool_handle_free(h);
}

int storage__enqueue_op(struct pool_handle *h, struct storage_op *op, struct err *err)
{
	return pool_queue_add(h->queue, op, err);
}

static struct pool_handle *find_pool_handle(const struct storage *st, const char *name)
{
	for (struct pool_handle *h = st->pools; h; h = h->next)
		if (!h->gone && strcmp(h->pool->name, name) == 0)
			return h;
	return NULL;
}

int storage__pool_ref(struct storage *st, const char *name, struct pool_handle **ret, struct err *err)
{
	struct pool_handle *h = find_pool_handle(st, name);

	if (!h)
		return err_set(err, ENOENT, "pool '%s' is not known on this host; see 'clusterctl pool list'", name);
	h->refs++;
	*ret = h;
	return 0;
}

const Gantry__Pool *storage__pool_spec(const struct pool_handle *pool)
{
	return pool->pool;
}

const struct pool_driver *storage__pool_driver(const struct pool_handle *h)
{
	return pool_driver(h->pool);
}

struct pool_handle *storage__pool_unref(struct pool_handle *h)
{
	if (h) {
		h->refs--;
		pool_handle_free_if_unused(h);
	}
	return NULL;
}

/* ---- pools ---- */

struct pool_check {
	struct pool_handle *handle;
	uint64_t total, available;
	bool ports, any_port; /* asked for; the answer */
	char *wwid;
	char **servers;
	size_t n_servers;
	bool sanlock, has_modes;
	struct pool_mark_search mark;
};

static int check_pool_health_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	struct pool_check *c = op->data;

	int rc = pool_fs_get_space(fs, &c->total, &c->available, &op->err);

	if (rc == 0)
		rc = pool_marker_read_or_create(fs, c->handle->pool, &c->mark, &op->err);
	if (rc == 0 && c->ports)
		c->any_port = pool_fs_allows_insecure_port(fs);
	if (rc == 0) {
		op->text = str_dup(fs->warning ? fs->warning : "");
		c->wwid = str_dup(fs->wwid ? fs->wwid : "");
		c->sanlock = fs->sanlock;
		pb_set_string_array(&c->servers, &c->n_servers, fs->servers, fs->n_servers);
		c->has_modes = fs->ops->clear_mode;
		pool_queue_check_connections(c->handle->queue);
	}
	return rc;
}

static void fill_pool_report(const struct storage_op *op, struct pool_check *c)
{
	Gantry__PoolReport *r = c->handle->report;

	r->ok = op->rc == 0;
	r->checked = true;
	pb_set_string(&r->reason, op->rc < 0 ? op->err.text : op->text);
	if (!r->ok)
		return;
	r->capacity_bytes = c->total;
	r->free_bytes = c->available;
	pb_set_string(&r->wwid, c->wwid);
	r->sanlock = c->sanlock;
	if (c->n_servers)
		pb_set_string_array(&r->servers, &r->n_servers, c->servers, c->n_servers);
	pb_set_string(&r->mark, c->mark.found);
}

/* For work that must not wait for the pool's queue, or hold it up. Does nothing while the same work runs. */
static void start_work_beside_queue(struct pool_handle *h, uv_work_t *request, uv_work_cb work, uv_after_work_cb after)
{
	if (request->data)
		return;
	request->data = h;
	h->refs++;
	pool_work_queue(h->storage->loop, NULL, request, work, after);
}

static void end_work_beside_queue(uv_work_t *request, int status)
{
	storage__pool_unref(TAKE_PTR(request->data));
}

static void repair_pool_modes_in_thread(uv_work_t *request)
{
	struct pool_handle *h = request->data;
	struct pool_fs *fs = NULL;

	h->repair_rc = pool_fs_open(h->pool, &fs, &h->repair_err) ?: pool_modes_repair(fs, &h->repair_err);
	pool_fs_close(fs);
}

static void on_pool_modes_repaired(uv_work_t *request, int status)
{
	struct pool_handle *h = request->data;

	h->modes_repaired = h->repair_rc != -ETIMEDOUT;
	if (h->modes_repaired && h->repair_rc < 0)
		log_warning("pool '%s' may be open to other users: %s; use 'chmod go=' as the owner", h->pool->name,
			    h->repair_err.text);
	end_work_beside_queue(request, status);
}

static void on_pool_checked(struct storage_op *op)
{
	struct pool_check *c = op->data;

	c->handle->checking = false;
	fill_pool_report(op, c);
	if (c->has_modes && !c->handle->modes_repaired && !c->handle->gone)
		start_work_beside_queue(c->handle, &c->handle->repair_work, repair_pool_modes_in_thread,
					on_pool_modes_repaired);
	if (op->rc == 0 && c->ports) {
		c->handle->any_port = c->any_port;
		c->handle->ports_checked_ms = uv_now(c->handle->storage->loop);
	}
	free(c->wwid);
	pb_set_string_array(&c->servers, &c->n_servers, NULL, 0);
	pool_marker_search_free(&c->mark);
	free(c);
}

static void start_pool_health_check(struct pool_handle *h)
{
	struct pool_check *c;
	struct storage_op *op;

	if (h->checking || h->gone)
		return;
	h->checked_ms = uv_now(h->storage->loop);
	c = mem_alloc(sizeof(*c));
	c->handle = h;
	pool_marker_search_init(&c->mark, &h->storage->known, h->pool, false);
	c->ports = h->ports_checked_ms == 0 || h->checked_ms - h->ports_checked_ms >= PORTS_EVERY_MS;
	op = storage__op_new(check_pool_health_in_thread, on_pool_checked, c);
	op->turn = TURN_CAN_WAIT;
	h->checking = true;
	if (storage__enqueue_op(h, op, NULL) == 0)
		return;
	h->checking = false;
	free(c->wwid);
	pool_marker_search_free(&c->mark);
	free(c);
}

static bool is_same_pool_location(const Gantry__Pool *a, const Gantry__Pool *b)
{
	return iscsi_lun_equal(a->lun, b->lun) || strcmp(a->target, b->target) == 0;
}

/* Whether a pool of the goals is on the same disk or mount. */
static bool is_pool_location_in_use(const struct storage *st, const Gantry__Pool *pool)
{
	for (const struct pool_handle *h = st->pools; h; h = h->next)
		if (!h->gone && is_same_pool_location(h->pool, pool))
			return true;
	return false;
}

static int deactivate_pool_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	const struct pool_handle *h = op->data;
	int rc = pool_fs_deactivate(fs, &op->err);

	return rc < 0 ? rc : pool_fs_clean_up_host(h->pool, &op->err);
}

static void on_pool_deactivated(struct storage_op *op)
{
	if (op->rc < 0)
		log_warning("a pool that was deleted is still in use on this host: %s", op->err.text);
}

/* The tried pool was not added: the cluster refused it, or the command was interrupted. */
static void expire_probed_pools(struct storage *st)
{
	struct pool_handle *next;

	for (struct pool_handle *h = st->pools; h; h = next) {
		next = h->next;
		if (h->wanted_by_ms == 0 || (uv_now(st->loop) < h->wanted_by_ms && !st->closing))
			continue;
		h->wanted_by_ms = 0;
		if (!st->closing && !is_pool_location_in_use(st, h->pool))
			storage__enqueue_op(h, storage__op_new(deactivate_pool_in_thread, on_pool_deactivated, h),
					    NULL);
		storage__pool_unref(h);
	}
}

static void on_pool_check_timer(uv_timer_t *timer)
{
	struct storage *st = timer->data;

	expire_probed_pools(st);
	for (struct pool_handle *h = st->pools; h; h = h->next)
		if (!h->report->ok || uv_now(st->loop) - h->checked_ms >= CHECK_EVERY_MS)
			start_pool_health_check(h);
}

int storage_new(uv_loop_t *loop, const char *host, struct storage **ret)
{
	struct storage *st = mem_alloc(sizeof(*st));

	st->loop = loop;
	st->host = str_dup(host);
	uv_timer_init(loop, &st->timer);
	st->timer.data = st;
	uv_timer_start(&st->timer, on_pool_check_timer, CHECK_LOST_MS, CHECK_LOST_MS);
	*ret = st;
	return 0;
}

static void on_storage_timer_closed(uv_handle_t *handle)
{
	struct storage *st = handle->data;

	st->timer_closed = true;
	storage_free_if_idle(st);
}

/* Closes every pool that is not among these. */
static void close_unconfigured_pools(struct storage *st, Gantry__Pool *const *pools, size_t n, bool leaving)
{
	struct pool_handle *next;

	for (struct pool_handle *h = st->pools; h; h = next) {
		bool wanted = false, stays = false;

		next = h->next;
		for (size_t i = 0; i < n && !wanted; i++) {
			wanted = pb_equal(h->pool, pools[i]);
			/* The same place, though other fields have changed. */
			stays |= is_same_pool_location(h->pool, pools[i]);
		}
		if (wanted || h->gone)
			continue;
		h->gone = true;
		/* When the agent stops its domains go on running, and need their disks. */
		h->undo = pool_fs_needs_host_cleanup(h->pool) && !leaving && !stays;
		if (h->undo)
			storage__enqueue_op(h, storage__op_new(deactivate_pool_in_thread, on_pool_deactivated, h),
					    NULL);
		pool_handle_free_if_unused(h);
	}
}

void storage_free(struct storage *st)
{
	if (!st)
		return;
	close_unconfigured_pools(st, NULL, 0, true);
	st->closing = true;
	expire_probed_pools(st);
	uv_close((uv_handle_t *)&st->timer, on_storage_timer_closed);
}

static struct pool_handle *pool_handle_new(struct storage *st, const Gantry__Pool *pool)
{
	struct pool_handle *h = mem_alloc(sizeof(*h));

	h->storage = st;
	h->pool = pb_clone(pool);
	h->queue = pool_queue_new(
		st->loop, &(struct pool_queue_owner){h->pool, h, undo_pool_after_failure, pool_handle_free_if_unused});
	h->report = PB_NEW(Gantry__PoolReport, gantry__pool_report__init);
	pb_set_string(&h->report->name, pool->name);
	pb_set_string(&h->report->target, pool->target);
	pb_set_string(&h->report->reason, "not checked yet");
	h->next = st->pools;
	st->pools = h;
	return h;
}

void storage_set_pools(struct storage *st, Gantry__Pool *const *pools, size_t n)
{
	close_unconfigured_pools(st, pools, n, false);
	for (size_t i = 0; i < n; i++)
		if (!find_pool_handle(st, pools[i]->name))
			start_pool_health_check(pool_handle_new(st, pools[i]));
}

struct pool_probe {
	struct pool_check check; /* has to be first: check_pool_health_in_thread() gets it */
	Gantry__PoolCheck *request;
	storage_pool_cb cb;
	void *data;
};

static int probe_new_pool_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	struct pool_probe *t = op->data;
	const Gantry__PoolCheck *c = t->request;
	int rc = c->create ? pool_fs_create_pool(fs, c->devices, c->n_devices, c->dry_run, &op->err) : 0;

	if (c->create && c->dry_run)
		return rc;
	if (rc == 0)
		rc = pool_marker_check_exclusive(fs, t->request, &t->check.mark, &op->err);
	return rc < 0 ? rc : check_pool_health_in_thread(fs, op);
}

static void on_pool_probed(struct storage_op *op)
{
	struct pool_probe *t = op->data;
	struct pool_handle *h = t->check.handle;

	fill_pool_report(op, &t->check);
	if (h->undo && op->rc == 0 && !t->request->dry_run && !h->storage->closing) {
		h->undo = false;
		h->refs++;
		h->wanted_by_ms = uv_now(h->storage->loop) + PROBED_POOL_TTL_MS;
	}
	if (op->rc == -EEXIST) {
		h->report->facts = PB_NEW(Gantry__PoolFacts, gantry__pool_facts__init);
		pb_set_string_array(&h->report->facts->clusters, &h->report->facts->n_clusters, t->check.mark.others,
				    t->check.mark.n_others);
	}
	t->cb(t->data, h->report);
	free(t->check.wwid);
	pool_marker_search_free(&t->check.mark);
	gantry__pool_check__free_unpacked(t->request, NULL);
	free(t);
}

void storage_pool_probe(struct storage *st, const Gantry__PoolCheck *check, storage_pool_cb cb, void *data)
{
	struct pool_handle *h = pool_handle_new(st, check->pool);
	struct pool_probe *t = mem_alloc(sizeof(*t));

	*t = (struct pool_probe){.check.handle = h, .request = pb_clone(check), .cb = cb, .data = data};
	pool_marker_search_init(&t->check.mark, &st->known, check->pool, !check->dry_run);
	if (check->dry_run)
		free(TAKE_PTR(t->check.mark.witness));
	/* find_pool_handle() skips it, and it is freed when it is idle again. */
	h->gone = true;
	h->undo = pool_fs_needs_host_cleanup(check->pool) && !is_pool_location_in_use(st, check->pool);
	storage__enqueue_op(h, storage__op_new(probe_new_pool_in_thread, on_pool_probed, t), NULL);
}

struct pool_inspection {
	struct pool_handle *pool;
	Gantry__PoolReport *report;
	storage_pool_cb cb;
	void *data;
};

static int inspect_pool_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	struct pool_inspection *l = op->data;
	int rc = pool_fs_get_space(fs, &l->report->capacity_bytes, &l->report->free_bytes, &op->err);

	if (rc == 0)
		rc = fs->driver->volumes->facts(fs, l->pool->pool, l->report->facts, &op->err);
	if (rc == 0 && l->pool->pool->mark[0])
		rc = pool_marker_list_other_clusters(fs, l->pool->pool->mark, &l->report->facts->clusters,
						     &l->report->facts->n_clusters, &op->err);
	if (rc == 0)
		op->text = str_dup(fs->warning ? fs->warning : "");
	return rc;
}

static void on_pool_inspected(struct storage_op *op)
{
	struct pool_inspection *l = op->data;

	l->report->checked = true;
	l->report->ok = op->rc == 0;
	pb_set_string(&l->report->reason, op->rc < 0 ? op->err.text : op->text);
	l->cb(l->data, l->report);
	gantry__pool_report__free_unpacked(l->report, NULL);
	storage__pool_unref(l->pool);
	free(l);
}

int storage_pool_inspect(struct storage *st, const char *name, storage_pool_cb cb, void *data, struct err *err)
{
	struct pool_handle *h;
	int rc = storage__pool_ref(st, name, &h, err);
	struct storage_op *op;
	struct pool_inspection *l;

	if (rc < 0)
		return rc;
	l = mem_alloc(sizeof(*l));
	*l = (struct pool_inspection){.pool = h, .cb = cb, .data = data};
	l->report = PB_NEW(Gantry__PoolReport, gantry__pool_report__init);
	l->report->facts = PB_NEW(Gantry__PoolFacts, gantry__pool_facts__init);
	pb_set_string(&l->report->name, name);
	op = storage__op_new(inspect_pool_in_thread, on_pool_inspected, l);
	op->turn = TURN_CAN_WAIT;
	rc = storage__enqueue_op(h, op, err);
	if (rc == 0)
		return 0;
	gantry__pool_report__free_unpacked(l->report, NULL);
	free(l);
	storage__pool_unref(h);
	return rc;
}

const Gantry__Pool *storage_find_pool(const struct storage *st, const char *name)
{
	const struct pool_handle *h = find_pool_handle(st, name);

	return h ? h->pool : NULL;
}

bool storage_needs_reserved_port(const struct storage *st, const char *pool)
{
	const struct pool_handle *h = find_pool_handle(st, pool);

	return h && pool_driver_is_libnfs(h->pool) && !h->any_port;
}

static void abort_pool_io_in_thread(uv_work_t *request)
{
	const struct pool_handle *h = request->data;

	pool_driver(h->pool)->abort_io(h->pool);
}

void storage_abort_io_of_lost_pools(struct storage *st)
{
	for (struct pool_handle *h = st->pools; h; h = h->next)
		if (!h->gone && h->report->checked && !h->report->ok && pool_driver(h->pool)->abort_io)
			start_work_beside_queue(h, &h->abort_work, abort_pool_io_in_thread, end_work_beside_queue);
}

/* A directory on a dead mount blocks its thread forever, so no check ever reports it. */
static void mark_pool_if_stalled(struct pool_handle *h)
{
	uint64_t since = pool_queue_busy_ms(h->queue);
	char text[80];

	if (since < STALLED_AFTER_MS)
		return;
	h->report->ok = false;
	h->report->checked = true;
	snprintf(text, sizeof(text), "it has not answered for %u s", (unsigned)(since / 1000));
	pb_set_string(&h->report->reason, text);
}

size_t storage_pool_reports(struct storage *st, Gantry__PoolReport *const **ret)
{
	size_t n = 0;

	for (struct pool_handle *h = st->pools; h; h = h->next) {
		if (h->gone)
			continue;
		mark_pool_if_stalled(h);
		st->reports = mem_realloc(st->reports, (n + 1) * sizeof(*st->reports));
		st->reports[n++] = h->report;
	}
	*ret = st->reports;
	return n;
}
