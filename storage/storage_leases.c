/* The leases of all writable volumes of one domain: taken together, renewed while they are held. Each operation on a
 * set (a "batch") works on all its volumes at the same time, and ends when all have answered. Only a renewal goes over
 * them one by one, so that it is never long in the way. Batches run in the order in which they were asked for. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/lease.h"
#include "storage/pool_marker.h"
#include "storage/storage_internal.h"
#include "storage/volume.h"

#define LOST_AFTER_MS (6 * LEASE_RENEW_MS) /* after renewals have failed for so long the agent is informed, once */

/* An item keeps its index as long as the set exists: the thread pool may be reading the others. */
struct lease_item {
	struct pool_handle *pool;
	char *pool_name, *volume; /* NULL: the disk was removed */
	char *file;
	Gantry__Volume *known;	 /* as in struct volume_lock */
	bool beside;		 /* it is a small file beside the volumes, which QEMU writes as well */
	bool new_clients;	 /* volume_lock.new_clients, until a renewal takes it along */
	uint64_t renewals_ms[3]; /* how long the last ones took, the newest first */
	bool releasing;		 /* its disk was removed, and the release has not succeeded yet */
};

struct batch {
	struct batch *next;
	struct storage_lease_set *set;
	storage_work work;
	size_t at, end; /* the items that have not been queued yet */
	size_t pending; /* operations in the pools' queues */
	bool got_reply; /* one has ended without a timeout */
	char *next_host;
	uint64_t next_generation;
	int rc; /* of the first item that has failed, but -ESTALE takes precedence */
	size_t failed_item;
	struct err err;
	int cause_rc; /* why the acquisition that this batch undoes has failed */
	struct err cause;
	void (*done)(struct batch *s);
	storage_cb cb;
	void *data;
};

struct batch_op {
	struct batch *batch;
	size_t item;
	bool new_clients;
};

struct storage_lease_set {
	struct storage *storage;
	struct lease_item *items;
	size_t n, capacity;
	char *host, *uuid, *name;
	uint64_t generation;
	char *break_host, *break_confirmation;
	uint64_t break_generation;
	uv_timer_t renewal;
	uv_timer_t turn; /* starts or ends the next batch on the next turn of the loop */
	unsigned open_timers;
	struct batch *batches; /* the first one is running */
	bool in_step;	       /* the running one waits for its pool or for `turn` */
	bool held, given_up, loss_reported;
	bool moved; /* the domain was migrated here, or stays after a migration that failed: the other host may still
		       have the volumes open */
	uint64_t renewed_ms;
	storage_cb on_lost;
	void *on_lost_data;
};

/* ---- life ---- */

static void free_volume_lease_fields(struct lease_item *item)
{
	if (item->volume)
		storage__pool_unref(item->pool);
	free(item->pool_name);
	free(item->volume);
	free(item->file);
	gantry__volume__free_unpacked(item->known, NULL);
	*item = (struct lease_item){0};
}

static void on_lease_set_timer_closed(uv_handle_t *handle)
{
	struct storage_lease_set *ls = handle->data;

	if (--ls->open_timers > 0)
		return;
	for (size_t i = 0; i < ls->n; i++)
		free_volume_lease_fields(&ls->items[i]);
	free(ls->items);
	free(ls->host);
	free(ls->uuid);
	free(ls->name);
	free(ls->break_host);
	free(ls->break_confirmation);
	free(ls);
}

static void close_volume_lease_set(struct storage_lease_set *ls)
{
	uv_close((uv_handle_t *)&ls->renewal, on_lease_set_timer_closed);
	uv_close((uv_handle_t *)&ls->turn, on_lease_set_timer_closed);
}

/* ---- in the thread pool ---- */

#define LOCK_WORK(verb)                                                                                                \
	static int verb##_work(struct pool_fs *fs, struct storage_op *op)                                              \
	{                                                                                                              \
		return call_volume_lock_op(fs, fs->driver->locks->verb, op);                                           \
	}

static int call_volume_lock_op(struct pool_fs *fs,
			       int (*verb)(struct pool_fs *fs, const struct volume_lock *l, struct err *err),
			       struct storage_op *op)
{
	const struct batch_op *one = op->data;
	const struct batch *s = one->batch;
	const struct storage_lease_set *ls = s->set;
	const struct lease_item *item = &ls->items[one->item];
	struct lease_id id = {.volume = item->volume,
			      .host = ls->host,
			      .domain_uuid = ls->uuid,
			      .domain_name = ls->name,
			      .generation = ls->generation};
	struct lease_break brk = {
		.host = ls->break_host, .generation = ls->break_generation, .confirmation = ls->break_confirmation};

	return verb(fs,
		    &(struct volume_lock){.id = &id,
					  .file = item->file,
					  .beside = item->beside,
					  .brk = ls->break_host ? &brk : NULL,
					  .moved = ls->moved,
					  .known = item->known,
					  .next_host = s->next_host,
					  .next_generation = s->next_generation,
					  .new_clients = one->new_clients},
		    &op->err);
}

LOCK_WORK(take)
LOCK_WORK(renew)
LOCK_WORK(share)
LOCK_WORK(hand_over)
LOCK_WORK(pass_to_successor)
LOCK_WORK(release)
LOCK_WORK(drop)

/* ---- batches ---- */

static void step_volume_lease_batch(struct batch *s);

static struct batch *volume_lease_batch_new(struct storage_lease_set *ls, storage_work work,
					    void (*done)(struct batch *), storage_cb cb, void *data)
{
	struct batch *s = mem_alloc(sizeof(*s));

	s->set = ls;
	s->work = work;
	s->end = ls->n;
	s->done = done;
	s->cb = cb;
	s->data = data;
	return s;
}

/* Skips hand_over() where locks need none: the guest is paused meanwhile, and the queue of the pool may be busy, for
 * example with an lvextend. Replicated volumes have no leases: their guest outlives the failure of the pool. */
static bool lease_batch_covers_volume(const struct batch *s, const struct lease_item *item)
{
	return item->volume && !pool_is_replicated(storage__pool_spec(item->pool)) &&
	       (!item->releasing || s->work == release_work || s->work == drop_work) &&
	       (s->work != hand_over_work || storage__pool_driver(item->pool)->locks->hand_over) &&
	       (s->work != pass_to_successor_work || storage__pool_driver(item->pool)->locks->pass_to_successor);
}

/* Skips disks that were removed. */
static bool lease_batch_has_more_volumes(struct batch *s)
{
	while (s->at < s->end && !lease_batch_covers_volume(s, &s->set->items[s->at]))
		s->at++;
	return s->at < s->end;
}

static void on_lease_batch_timer(uv_timer_t *timer)
{
	struct storage_lease_set *ls = timer->data;

	ls->in_step = false;
	if (ls->batches)
		step_volume_lease_batch(ls->batches);
}

static void schedule_lease_batch_step(struct storage_lease_set *ls)
{
	ls->in_step = true;
	uv_timer_start(&ls->turn, on_lease_batch_timer, 0, 0);
}

/* Starts at once if no other batch runs, as the guest may be waiting; but never calls back before it returns. */
static void submit_volume_lease_batch(struct batch *s)
{
	struct storage_lease_set *ls = s->set;
	struct batch **end = &ls->batches;

	while (*end) {
		/* A renewal is cut short when something else is asked for. */
		if ((*end)->work == renew_work)
			(*end)->end = (*end)->at;
		end = &(*end)->next;
	}
	*end = s;
	if (ls->batches == s && !ls->in_step) {
		if (lease_batch_has_more_volumes(s))
			step_volume_lease_batch(s);
		else
			schedule_lease_batch_step(ls);
	}
}

static void finish_volume_lease_batch(struct batch *s)
{
	struct storage_lease_set *ls = s->set;

	/* It stays the first one during the callback, so that new batches come after it. done() may add batches;
	 * without any the set may be closed. */
	ls->in_step = true;
	s->done(s);
	ls->batches = s->next;
	ls->in_step = false;
	free(s->next_host);
	free(s);
	if (ls->batches)
		schedule_lease_batch_step(ls);
	else if (ls->given_up)
		close_volume_lease_set(ls);
}

/* The result does not depend on the order of the answers. */
static void record_lease_batch_failure(struct batch *s, size_t item, int rc, const struct err *err)
{
	bool stale = rc == -ESTALE, was_stale = s->rc == -ESTALE;

	if (s->rc < 0 && (stale == was_stale ? item > s->failed_item : was_stale))
		return;
	s->rc = rc;
	s->err = *err;
	s->failed_item = item;
}

static void record_renewal_time(struct lease_item *item, uint64_t took_ms)
{
	memmove(item->renewals_ms + 1, item->renewals_ms, sizeof(item->renewals_ms) - sizeof(took_ms));
	item->renewals_ms[0] = took_ms;
}

uint64_t storage_leases_latency_ms(const struct storage_lease_set *ls)
{
	uint64_t slowest_ms = 0;

	for (size_t i = 0; ls && i < ls->n; i++) {
		const uint64_t *ms = ls->items[i].renewals_ms;
		uint64_t median_ms = MAX(MIN(ms[0], ms[1]), MIN(MAX(ms[0], ms[1]), ms[2]));

		slowest_ms = MAX(slowest_ms, median_ms);
	}
	return slowest_ms;
}

static void on_lease_batch_op_done(struct storage_op *op)
{
	_cleanup_free_ struct batch_op *one = op->data;
	struct batch *s = one->batch;
	const struct pool_handle *pool = s->set->items[one->item].pool;

	if (s->work == renew_work)
		record_renewal_time(&s->set->items[one->item], op->took_ms);
	if (op->rc < 0)
		record_lease_batch_failure(s, one->item, op->rc, &op->err);
	s->set->items[one->item].new_clients |= one->new_clients && op->rc < 0;
	s->got_reply |= op->rc != -ETIMEDOUT;
	/* A pool that does not answer is asked only once. */
	while (op->rc == -ETIMEDOUT && s->at < s->end && s->set->items[s->at].pool == pool)
		s->at++;
	if (--s->pending > 0)
		return;
	s->set->in_step = false;
	step_volume_lease_batch(s);
}

static void queue_lease_batch_op(struct batch *s, size_t item)
{
	struct batch_op *one = mem_alloc(sizeof(*one));
	struct storage_op *op = storage__op_new(s->work, on_lease_batch_op_done, one);
	struct err err;
	int rc;

	*one = (struct batch_op){s, item};
	op->text = str_dup(s->set->items[item].file);
	op->concurrent = s->work != renew_work;
	op->bounded = s->pending > 0; /* a batch counts once */
	if (s->work == renew_work) {
		op->turn = TURN_CAN_WAIT;
		one->new_clients = s->set->items[item].new_clients;
		s->set->items[item].new_clients = false;
	} else if (s->work == take_work || s->work == hand_over_work || s->work == pass_to_successor_work) {
		op->turn = TURN_HURRIES;
	}
	rc = storage__enqueue_op(s->set->items[item].pool, op, &err);
	if (rc == 0) {
		s->pending++;
		return;
	}
	record_lease_batch_failure(s, item, rc, &err);
	free(one);
}

static void step_volume_lease_batch(struct batch *s)
{
	if (!lease_batch_has_more_volumes(s)) {
		finish_volume_lease_batch(s);
		return;
	}
	do
		queue_lease_batch_op(s, s->at++);
	while (s->work != renew_work && lease_batch_has_more_volumes(s));
	s->set->in_step = true;
	if (s->pending == 0)
		schedule_lease_batch_step(s->set);
}

static void invoke_lease_batch_callback(struct batch *s)
{
	if (s->cb)
		s->cb(s->data, s->rc, s->rc < 0 ? &s->err : NULL);
}

static struct batch *lease_batch_for_one_volume(struct storage_lease_set *ls, size_t i, storage_work work,
						void (*done)(struct batch *), storage_cb cb, void *data)
{
	struct batch *s = volume_lease_batch_new(ls, work, done, cb, data);

	s->at = i;
	s->end = i + 1;
	return s;
}

/* ---- the release of one lease ---- */

static void on_disk_lease_released(struct batch *s)
{
	struct lease_item *item = &s->set->items[s->end - 1];

	if (s->rc == 0 && item->releasing)
		free_volume_lease_fields(item);
	invoke_lease_batch_callback(s);
}

static int release_removed_disk_lease(struct storage_lease_set *ls, size_t i, storage_cb cb, void *data)
{
	if (i == ls->n)
		return -ENOENT;
	ls->items[i].releasing = true;
	submit_volume_lease_batch(lease_batch_for_one_volume(ls, i, release_work, on_disk_lease_released, cb, data));
	return 0;
}

/* A lock without hand_over() belongs to the host, where another domain may be using it by now. */
static void retry_failed_lease_releases(struct storage_lease_set *ls)
{
	for (size_t i = 0; i < ls->n; i++)
		if (ls->items[i].releasing && storage__pool_driver(ls->items[i].pool)->locks->hand_over)
			release_removed_disk_lease(ls, i, NULL, NULL);
}

/* ---- renewal ---- */

static void on_volume_leases_renewed(struct batch *s)
{
	struct storage_lease_set *ls = s->set;
	uint64_t now = uv_now(storage__event_loop(ls->storage));

	if (!ls->held || ls->given_up)
		return;
	retry_failed_lease_releases(ls);
	if (s->rc == 0) {
		ls->renewed_ms = now;
		ls->loss_reported = false;
		return;
	}
	if (s->rc == -ESTALE)
		ls->held = false;
	else if (now - ls->renewed_ms < LOST_AFTER_MS || ls->loss_reported)
		return;
	ls->loss_reported = true;
	if (ls->on_lost)
		ls->on_lost(ls->on_lost_data, s->rc == -ESTALE ? -ESTALE : -ETIMEDOUT, &s->err);
}

static void on_volume_lease_renewal_timer(uv_timer_t *timer)
{
	struct storage_lease_set *ls = timer->data;

	/* If the pool hangs, one renewal waits, not many. */
	if (ls->held && ls->n > 0 && !ls->batches)
		submit_volume_lease_batch(volume_lease_batch_new(ls, renew_work, on_volume_leases_renewed, NULL, NULL));
}

/* Other pools are left alone: QEMU is about to use them, and its guest waits. */
void storage_leases_on_disks_open(struct storage_lease_set *ls)
{
	bool any = false;

	for (struct lease_item *item = ls->items; item < ls->items + ls->n; item++) {
		item->new_clients = item->volume && storage__pool_driver(item->pool)->locks->notes_clients;
		any |= item->new_clients;
	}
	if (any)
		on_volume_lease_renewal_timer(&ls->renewal);
}

void storage_leases_set_lost_callback(struct storage_lease_set *ls, storage_cb cb, void *data)
{
	ls->on_lost = cb;
	ls->on_lost_data = data;
}

/* ---- taking and giving ---- */

static void mark_volume_leases_held(struct storage_lease_set *ls)
{
	ls->held = true;
	ls->loss_reported = false;
	ls->renewed_ms = uv_now(storage__event_loop(ls->storage));
}

/* The callback for an acquisition that failed, or was cancelled, comes after the leases that it had taken were
 * released: the caller may acquire again at once, and the old set must not release the new leases. */
static void on_volume_leases_rolled_back(struct batch *s)
{
	s->set->given_up = true;
	s->cb(s->data, s->cause_rc, &s->cause);
}

static void on_volume_leases_acquired(struct batch *s)
{
	struct storage_lease_set *ls = s->set;
	struct batch *undo;

	if (ls->given_up) {
		s->rc = err_set(&s->err, ECANCELED, "domain '%s': its leases are no longer needed", ls->name);
		invoke_lease_batch_callback(s);
		return;
	}
	if (s->rc == 0) {
		mark_volume_leases_held(ls);
		invoke_lease_batch_callback(s);
		return;
	}
	/* No lease was taken, and the server does not answer: to withdraw the claim would take as long again. The next
	 * acquisition replaces it, and a new owner has a confirmation. */
	if (!s->got_reply) {
		ls->given_up = true;
		invoke_lease_batch_callback(s);
		return;
	}
	undo = volume_lease_batch_new(ls, release_work, on_volume_leases_rolled_back, s->cb, s->data);
	undo->cause_rc = s->rc;
	undo->cause = s->err;
	submit_volume_lease_batch(undo);
}

bool storage_disk_needs_lease(const Gantry__Disk *disk)
{
	return *disk->pool && !disk->empty && !disk->readonly;
}

static int init_volume_lease(struct storage_lease_set *ls, size_t i, const Gantry__Disk *disk, struct err *err)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	const Gantry__Volume *known;
	struct pool_handle *pool;
	int rc = storage__pool_ref(ls->storage, disk->pool, &pool, err);

	if (rc < 0)
		return err_prefix(err, rc, "disk %s", disk->vdev);
	volume.name = disk->volume;
	volume.format = disk->format;
	ls->items[i] = (struct lease_item){pool, str_dup(disk->pool), str_dup(disk->volume), volume_file_name(&volume)};
	known = pool_find_volume_with_stale_lease(storage__cluster_info(ls->storage), disk->pool, disk->volume);
	ls->items[i].known = known ? pb_clone(known) : NULL;
	if (i == ls->n)
		ls->n++;
	return 0;
}

/* The UEFI variables are a file beside the volumes of a pool. */
static int init_uefi_vars_lease(struct storage_lease_set *ls, size_t i, const char *pool, struct err *err)
{
	struct pool_handle *handle;
	int rc = storage__pool_ref(ls->storage, pool, &handle, err);

	if (rc < 0)
		return rc;
	ls->items[i] = (struct lease_item){.pool = handle,
					   .pool_name = str_dup(pool),
					   .volume = str_dup(ls->uuid),
					   .file = str_printf("%s" FIRMWARE_STORE_END, ls->uuid),
					   .beside = true};
	if (i == ls->n)
		ls->n++;
	return 0;
}

static struct storage_lease_set *volume_lease_set_new(struct storage *st, const struct storage_lease_request *rq)
{
	struct storage_lease_set *ls = mem_alloc(sizeof(*ls));

	ls->storage = st;
	ls->host = str_dup(storage__host_name(st));
	ls->uuid = str_dup(rq->spec->uuid);
	ls->name = str_dup(rq->spec->name);
	ls->generation = rq->generation;
	ls->moved = rq->moved;
	if (rq->break_host && *rq->break_host) {
		ls->break_host = str_dup(rq->break_host);
		ls->break_confirmation = str_dup(rq->break_confirmation ? rq->break_confirmation : "");
		ls->break_generation = rq->break_generation;
	}
	ls->capacity = (rq->spec->n_disks > LIMIT_DOMAIN_DISKS ? rq->spec->n_disks : LIMIT_DOMAIN_DISKS) + 2;
	ls->items = mem_alloc(ls->capacity * sizeof(*ls->items));
	uv_timer_init(storage__event_loop(st), &ls->renewal);
	uv_timer_init(storage__event_loop(st), &ls->turn);
	ls->open_timers = 2;
	ls->renewal.data = ls;
	ls->turn.data = ls;
	uv_timer_start(&ls->renewal, on_volume_lease_renewal_timer, LEASE_RENEW_MS, LEASE_RENEW_MS);
	return ls;
}

int storage_leases_acquire(struct storage *st, const struct storage_lease_request *rq, storage_cb cb, void *data,
			   struct storage_lease_set **ret, struct err *err)
{
	struct storage_lease_set *ls = volume_lease_set_new(st, rq);
	int rc = 0;

	for (size_t i = 0; i < rq->spec->n_disks && rc == 0; i++) {
		const Gantry__Disk *disk = rq->spec->disks[i];

		if (storage_disk_needs_lease(disk))
			rc = init_volume_lease(ls, ls->n, disk, err);
	}
	if (rc == 0 && *firmware_nvram_pool_name(rq->spec))
		rc = init_uefi_vars_lease(ls, ls->n, firmware_nvram_pool_name(rq->spec), err);
	if (rc < 0) {
		close_volume_lease_set(ls);
		return rc;
	}
	*ret = ls;
	submit_volume_lease_batch(volume_lease_batch_new(ls, take_work, on_volume_leases_acquired, cb, data));
	return 0;
}

/* ---- single disks ---- */

static void on_disk_lease_rolled_back(struct batch *s)
{
	free_volume_lease_fields(&s->set->items[s->end - 1]);
	s->cb(s->data, s->cause_rc, &s->cause);
}

static void on_disk_lease_acquired(struct batch *s)
{
	struct batch *undo;

	if (s->rc == 0 || s->set->given_up) {
		invoke_lease_batch_callback(s);
		return;
	}
	undo = lease_batch_for_one_volume(s->set, s->end - 1, release_work, on_disk_lease_rolled_back, s->cb, s->data);
	undo->cause_rc = s->rc;
	undo->cause = s->err;
	submit_volume_lease_batch(undo);
}

/* The disk has come back before its lease could be released. */
static void on_disk_lease_reacquired(struct batch *s)
{
	s->set->items[s->end - 1].releasing = s->rc < 0;
	invoke_lease_batch_callback(s);
}

/* disk: NULL for the UEFI variables. Returns ls->n if the set does not have it. */
static size_t find_disk_lease_index(const struct storage_lease_set *ls, const Gantry__Disk *disk, const char *pool)
{
	const char *volume = disk ? disk->volume : ls->uuid;
	size_t i = 0;

	while (i < ls->n && (!ls->items[i].volume || ls->items[i].beside != !disk ||
			     strcmp(ls->items[i].volume, volume) || strcmp(ls->items[i].pool_name, pool)))
		i++;
	return i;
}

static int acquire_added_disk_lease(struct storage_lease_set *ls, const Gantry__Disk *disk, const char *pool,
				    storage_cb cb, void *data, struct err *err)
{
	size_t i = find_disk_lease_index(ls, disk, pool);
	int rc;

	if (i < ls->n && ls->items[i].releasing) {
		ls->items[i].releasing = false;
		submit_volume_lease_batch(
			lease_batch_for_one_volume(ls, i, take_work, on_disk_lease_reacquired, cb, data));
		return 0;
	}
	/* The guest had ejected the disk without being asked, and the disk comes back. */
	if (i < ls->n) {
		submit_volume_lease_batch(
			lease_batch_for_one_volume(ls, i, take_work, invoke_lease_batch_callback, cb, data));
		return 0;
	}
	i = 0;
	/* The place of a removed disk is free only while no batch runs. */
	while (i < ls->n && (ls->items[i].volume || ls->batches))
		i++;
	if (i == ls->capacity)
		return err_set(err, EBUSY, "domain '%s': the leases of its disks are being renewed", ls->name);
	rc = disk ? init_volume_lease(ls, i, disk, err) : init_uefi_vars_lease(ls, i, pool, err);
	if (rc == 0)
		submit_volume_lease_batch(
			lease_batch_for_one_volume(ls, i, take_work, on_disk_lease_acquired, cb, data));
	return rc;
}

int storage_leases_add_disk(struct storage_lease_set *ls, const Gantry__Disk *disk, storage_cb cb, void *data,
			    struct err *err)
{
	return acquire_added_disk_lease(ls, disk, disk->pool, cb, data, err);
}

int storage_leases_remove_disk(struct storage_lease_set *ls, const Gantry__Disk *disk, storage_cb cb, void *data)
{
	return release_removed_disk_lease(ls, find_disk_lease_index(ls, disk, disk->pool), cb, data);
}

int storage_leases_add_nvram(struct storage_lease_set *ls, const char *pool, storage_cb cb, void *data, struct err *err)
{
	return acquire_added_disk_lease(ls, NULL, pool, cb, data, err);
}

int storage_leases_remove_nvram(struct storage_lease_set *ls, const char *pool, storage_cb cb, void *data)
{
	return release_removed_disk_lease(ls, find_disk_lease_index(ls, NULL, pool), cb, data);
}

void storage_leases_share_for_migration(struct storage_lease_set *ls)
{
	ls->moved = true;
	submit_volume_lease_batch(volume_lease_batch_new(ls, share_work, invoke_lease_batch_callback, NULL, NULL));
}

int storage_leases_hand_over(struct storage_lease_set *ls, const char *next_host, uint64_t next_generation,
			     storage_cb cb, void *data)
{
	struct batch *s = volume_lease_batch_new(ls, hand_over_work, invoke_lease_batch_callback, cb, data);

	ls->held = false;
	s->next_host = str_dup(next_host);
	s->next_generation = next_generation;
	submit_volume_lease_batch(s);
	return 0;
}

int storage_leases_pass_to_successor(struct storage_lease_set *ls, storage_cb cb, void *data)
{
	_cleanup_free_ struct batch *s =
		volume_lease_batch_new(ls, pass_to_successor_work, invoke_lease_batch_callback, cb, data);

	if (!lease_batch_has_more_volumes(s))
		return -EALREADY;
	submit_volume_lease_batch(TAKE_PTR(s));
	return 0;
}

static void on_volume_leases_reclaimed(struct batch *s)
{
	if (s->rc == 0 && !s->set->given_up)
		mark_volume_leases_held(s->set);
	invoke_lease_batch_callback(s);
}

int storage_leases_reacquire(struct storage_lease_set *ls, storage_cb cb, void *data)
{
	submit_volume_lease_batch(volume_lease_batch_new(ls, take_work, on_volume_leases_reclaimed, cb, data));
	return 0;
}

static void relinquish_volume_leases(struct storage_lease_set *ls, storage_work work, storage_cb cb, void *data)
{
	if (!ls || ls->given_up)
		return;
	ls->held = false;
	submit_volume_lease_batch(volume_lease_batch_new(ls, work, invoke_lease_batch_callback, cb, data));
	ls->given_up = true; /* freed when the last batch has ended */
}

void storage_leases_release(struct storage_lease_set *ls, storage_cb cb, void *data)
{
	relinquish_volume_leases(ls, release_work, cb, data);
}

void storage_leases_abandon(struct storage_lease_set *ls)
{
	relinquish_volume_leases(ls, drop_work, NULL, NULL);
}
