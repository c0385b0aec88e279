#include "storage/backup/program/disk_reader.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/disk_index.h"
#include "storage/backup/name_set.h"
#include "lib/base/buf.h"

#define CACHE_BYTES (64u << 20)
#define FETCHERS 8
#define SLOTS_MIN (2 * FETCHERS)
#define SLOTS_MAX 64
/* A reader that goes forward by fewer chunks is expected to go on: it has skipped a hole. */
#define NEAR 256

enum slot_state { SLOT_FREE, SLOT_WANTED, SLOT_LOADING, SLOT_READY, SLOT_FAILED };

struct slot {
	enum slot_state state;
	uint64_t chunk;
	struct chunk_name name;
	uint64_t begun;	  /* a serial number: fetchers take the first one, and its slot is the first to be used again */
	unsigned readers; /* that copy from it, or wait for it */
	uint8_t *data;
	int rc; /* FAILED */
	struct err why;
};
struct disk_reader {
	uint64_t size, chunk_bytes;
	struct repo *repo; /* for index */
	struct disk_index *index;
	struct slot slots[SLOTS_MAX];
	unsigned n_slots;
	uint64_t begun; /* the last slot.begun */
	uint64_t last;	/* chunk that was read */
	bool closing;
	pthread_mutex_t lock;
	pthread_cond_t wanted, changed; /* for the fetchers; for readers */
	struct repo *repos[FETCHERS];
	pthread_t fetchers[FETCHERS];
	unsigned n_fetchers;
};

static size_t backup_chunk_len(const struct disk_reader *r, uint64_t chunk)
{
	uint64_t left = r->size - chunk * r->chunk_bytes;

	return left < r->chunk_bytes ? left : r->chunk_bytes;
}

/* ---- fetchers ------------------------------------------------------------------ */

static struct slot *next_chunk_slot_to_fetch(struct disk_reader *r)
{
	struct slot *first = NULL;

	for (unsigned i = 0; i < r->n_slots; i++)
		if (r->slots[i].state == SLOT_WANTED && (!first || r->slots[i].begun < first->begun))
			first = &r->slots[i];
	return first;
}

static void *chunk_fetch_thread_main(void *data)
{
	struct disk_reader *r = data;
	struct repo *repo;
	struct slot *s;

	pthread_mutex_lock(&r->lock);
	repo = r->repos[r->n_fetchers++];
	while (!r->closing) {
		s = next_chunk_slot_to_fetch(r);
		if (!s) {
			pthread_cond_wait(&r->wanted, &r->lock);
			continue;
		}
		s->state = SLOT_LOADING;
		pthread_mutex_unlock(&r->lock);
		s->rc = repo_get_chunk(repo, &s->name, s->data, backup_chunk_len(r, s->chunk), &s->why);
		pthread_mutex_lock(&r->lock);
		s->state = s->rc ? SLOT_FAILED : SLOT_READY;
		pthread_cond_broadcast(&r->changed);
	}
	pthread_mutex_unlock(&r->lock);
	return NULL;
}

/* ---- readers; all under the lock ------------------------------------------------- */

static struct slot *find_chunk_cache_slot(struct disk_reader *r, uint64_t chunk)
{
	for (unsigned i = 0; i < r->n_slots; i++)
		if (r->slots[i].state != SLOT_FREE && r->slots[i].chunk == chunk)
			return &r->slots[i];
	return NULL;
}

static void request_chunk_fetch(struct disk_reader *r, struct slot *s)
{
	s->state = SLOT_WANTED;
	s->begun = ++r->begun;
	pthread_cond_signal(&r->wanted);
}

/* begun: r->begun when the reader came. An earlier fetch that has failed is repeated, as its cause may be gone. */
static void wait_for_chunk_slot(struct disk_reader *r, struct slot *s, uint64_t begun)
{
	while (s->state != SLOT_READY && (s->state != SLOT_FAILED || s->begun <= begun)) {
		if (s->state == SLOT_FAILED)
			request_chunk_fetch(r, s);
		pthread_cond_wait(&r->changed, &r->lock);
	}
}

/* Gives the chunk a slot: that of the chunk that was read first, as a sequential reader no longer needs it. Returns
 * NULL if all are in use. */
static struct slot *assign_chunk_cache_slot(struct disk_reader *r, uint64_t chunk, const struct chunk_name *name)
{
	struct slot *oldest = NULL;

	for (unsigned i = 0; i < r->n_slots; i++) {
		struct slot *s = &r->slots[i];
		bool idle = !s->readers && s->state != SLOT_WANTED && s->state != SLOT_LOADING;

		if (idle && (!oldest || s->begun < oldest->begun))
			oldest = s;
	}
	if (!oldest)
		return NULL;
	if (!oldest->data)
		oldest->data = mem_alloc(r->chunk_bytes);
	oldest->chunk = chunk;
	oldest->name = *name;
	request_chunk_fetch(r, oldest);
	return oldest;
}

/* Begins to read the next chunks. Errors are left to whoever reads them. */
static void prefetch_backup_chunks(struct disk_reader *r, uint64_t chunk)
{
	uint64_t n = disk_index_chunk_count(r->index);
	struct chunk_name name;

	for (uint64_t c = chunk + 1, found = 0; c < n && c < chunk + NEAR && found < r->n_slots / 2; c++) {
		if (disk_index_get_chunk_name(r->index, r->repo, c, &name, NULL) != 0)
			return;
		if (chunk_name_is_zero(&name))
			continue;
		found++;
		if (!find_chunk_cache_slot(r, c) && !assign_chunk_cache_slot(r, c, &name))
			return;
	}
}

/* Copies a part of one chunk. */
static int read_from_backup_chunk(struct disk_reader *r, uint8_t *into, size_t len, uint64_t chunk, size_t from,
				  struct err *err)
{
	struct chunk_name name;
	struct slot *s;
	uint64_t begun = r->begun;
	int rc = disk_index_get_chunk_name(r->index, r->repo, chunk, &name, err);

	if (rc)
		return rc;
	if (chunk_name_is_zero(&name)) {
		memset(into, 0, len);
		return 0;
	}
	while (!(s = find_chunk_cache_slot(r, chunk)) && !(s = assign_chunk_cache_slot(r, chunk, &name)))
		pthread_cond_wait(&r->changed, &r->lock);
	s->readers++;
	if (chunk - r->last < NEAR)
		prefetch_backup_chunks(r, chunk);
	r->last = chunk;
	wait_for_chunk_slot(r, s, begun);
	if (s->state == SLOT_READY) {
		pthread_mutex_unlock(&r->lock);
		memcpy(into, s->data + from, len);
		pthread_mutex_lock(&r->lock);
	} else {
		rc = s->rc;
		if (err)
			*err = s->why;
	}
	if (--s->readers == 0)
		pthread_cond_broadcast(&r->changed);
	return rc;
}

int disk_reader_read_backup(struct disk_reader *r, void *into, size_t len, uint64_t offset, struct err *err)
{
	uint8_t *to = into;
	int rc = 0;

	assert(offset <= r->size && len <= r->size - offset);
	pthread_mutex_lock(&r->lock);
	while (len && !rc) {
		uint64_t chunk = offset / r->chunk_bytes;
		size_t from = offset % r->chunk_bytes, part = r->chunk_bytes - from;

		part = part < len ? part : len;
		rc = read_from_backup_chunk(r, to, part, chunk, from, err);
		to += part;
		offset += part;
		len -= part;
	}
	pthread_mutex_unlock(&r->lock);
	return rc;
}

int64_t disk_reader_query_zero_extent(struct disk_reader *r, uint64_t offset, bool *ret, struct err *err)
{
	uint64_t chunk = offset / r->chunk_bytes;
	struct chunk_name name;
	int rc;

	assert(offset < r->size);
	pthread_mutex_lock(&r->lock);
	rc = disk_index_get_chunk_name(r->index, r->repo, chunk, &name, err);
	pthread_mutex_unlock(&r->lock);
	if (rc)
		return rc;
	*ret = chunk_name_is_zero(&name);
	return (int64_t)(chunk * r->chunk_bytes + backup_chunk_len(r, chunk) - offset);
}

/* ---- begin and end --------------------------------------------------------------- */

int disk_reader_open_backup(struct repo *repo, const Gantry__BackupDisk *disk, struct disk_reader **ret,
			    struct err *err)
{
	struct disk_reader *r = mem_alloc(sizeof(*r));
	int rc = repo_clone_handle(repo, &r->repo, err);

	r->size = disk->size_bytes;
	r->chunk_bytes = repo_get_header(repo)->chunk_bytes;
	r->n_slots = CACHE_BYTES / r->chunk_bytes;
	r->n_slots = r->n_slots < SLOTS_MIN ? SLOTS_MIN : r->n_slots > SLOTS_MAX ? SLOTS_MAX : r->n_slots;
	pthread_mutex_init(&r->lock, NULL);
	pthread_cond_init(&r->wanted, NULL);
	pthread_cond_init(&r->changed, NULL);
	if (!rc)
		rc = disk_index_open_from_backup(r->repo, disk, &r->index, err);
	for (unsigned i = 0; i < FETCHERS && !rc; i++)
		rc = repo_clone_handle(repo, &r->repos[i], err);
	for (unsigned i = 0; i < FETCHERS && !rc; i++)
		if (pthread_create(&r->fetchers[i], NULL, chunk_fetch_thread_main, r) != 0)
			abort();
	if (rc)
		disk_reader_close_backup(r);
	else
		*ret = r;
	return rc;
}

void disk_reader_close_backup(struct disk_reader *r)
{
	if (!r)
		return;
	pthread_mutex_lock(&r->lock);
	r->closing = true;
	pthread_cond_broadcast(&r->wanted);
	pthread_mutex_unlock(&r->lock);
	/* A fetcher has any of the handles, so all must have ended before one is closed. */
	for (unsigned i = 0; i < FETCHERS && r->fetchers[i]; i++)
		pthread_join(r->fetchers[i], NULL);
	for (unsigned i = 0; i < FETCHERS; i++)
		repo_close(r->repos[i]);
	for (unsigned i = 0; i < r->n_slots; i++)
		free(r->slots[i].data);
	disk_index_free(r->index);
	if (r->repo)
		repo_close(r->repo);
	pthread_cond_destroy(&r->changed);
	pthread_cond_destroy(&r->wanted);
	pthread_mutex_destroy(&r->lock);
	free(r);
}
