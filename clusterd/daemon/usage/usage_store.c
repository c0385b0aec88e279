#include "clusterd/daemon/usage/usage_store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"

struct queued {
	struct queued *next;
	struct usage_job job;
	int rc;
	struct err err;
	bool lost; /* more than this job: what was not committed, or the whole file */
};

struct usage_store {
	uv_loop_t *loop;
	char *path;
	uint64_t free_bytes;
	struct queued *head, **tail; /* the head runs */
	size_t n_reads, n_writes;
	uv_work_t work;
	uint64_t losses;
	struct err error;
	void (*on_closed)(void *data);
	void *closed_data;

	/* Only the thread uses these. */
	struct queued *current;
	struct usage_db *db;
	uint64_t committed_ns;
};

/* ---- in the thread */

static int open_usage_db_file(struct usage_store *store, struct err *err)
{
	/* SQLite would let everybody read it. No other descriptor of the file is open now, whose lock this would end.
	 */
	int fd = open(store->path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return err_set(err, errno, "%s", strerror(errno));
	close(fd);
	store->committed_ns = uv_hrtime();
	return usage_db_open(store->path, &store->db, err);
}

static int check_usage_db_free_space(const struct usage_store *store, struct err *err)
{
	struct statvfs fs;

	if (statvfs(store->path, &fs) < 0 || (uint64_t)fs.f_bavail * fs.f_frsize >= store->free_bytes)
		return 0;
	return err_set(err, ENOSPC, "less than %" PRIu64 " MiB are free on its disk: free some space there",
		       store->free_bytes >> 20);
}

static void quarantine_usage_db_file(const struct usage_store *store, struct err *err)
{
	_cleanup_free_ char *aside = str_printf("%s.damaged", store->path), *wal = str_printf("%s-wal", store->path);

	unlink(wal);
	if (rename(store->path, aside) == 0)
		err_prefix(err, 0, "it is damaged, and was moved to %s", aside);
}

static void run_usage_db_job(uv_work_t *w)
{
	struct usage_store *store = w->data;
	struct queued *q = store->current;
	uint64_t now_s = (uint64_t)time(NULL);

	q->rc = store->db ? 0 : open_usage_db_file(store, &q->err);
	if (q->rc == 0 && q->job.kind != USAGE_JOB_READ && (q->rc = check_usage_db_free_space(store, &q->err)) < 0)
		return;
	if (q->rc == 0)
		q->rc = q->job.run(q->job.data, store->db, now_s, &q->err);
	if (q->rc == 0 && (q->job.kind == USAGE_JOB_MERGE ||
			   (q->job.kind == USAGE_JOB_ADD &&
			    uv_hrtime() - store->committed_ns >= USAGE_STORE_COMMIT_S * 1000000000ull))) {
		q->rc = usage_db_expire_and_commit(store->db, now_s, &q->err);
		store->committed_ns = uv_hrtime();
	}
	if (q->rc == 0)
		return;
	q->lost = true;
	usage_db_close(TAKE_PTR(store->db));
	if (q->rc == -EBADMSG)
		quarantine_usage_db_file(store, &q->err);
}

static void close_usage_db_file(uv_work_t *w)
{
	struct usage_store *store = w->data;

	if (store->db)
		usage_db_expire_and_commit(store->db, (uint64_t)time(NULL), NULL);
	usage_db_close(TAKE_PTR(store->db));
}

/* ---- on the loop */

static void on_usage_db_closed(uv_work_t *w, int status)
{
	struct usage_store *store = w->data;

	store->on_closed(store->closed_data);
}

static size_t *queued_usage_job_count(struct usage_store *store, enum usage_job_kind kind)
{
	return kind == USAGE_JOB_READ ? &store->n_reads : &store->n_writes;
}

static void update_usage_db_error_state(struct usage_store *store, struct queued *q)
{
	if (q->rc < 0)
		err_prefix(&q->err, q->rc, "%s", store->path);
	if (q->job.kind == USAGE_JOB_READ && !q->lost)
		return;
	if (q->rc < 0 && strcmp(store->error.text, q->err.text) != 0)
		log_warning("usage history: %s", q->err.text);
	store->losses += q->rc < 0;
	store->error = q->err;
}

static void on_usage_db_job_done(uv_work_t *w, int status);

static void start_next_usage_db_job(struct usage_store *store)
{
	store->current = store->head;
	if (store->head)
		uv_queue_work(store->loop, &store->work, run_usage_db_job, on_usage_db_job_done);
	else if (store->on_closed)
		uv_queue_work(store->loop, &store->work, close_usage_db_file, on_usage_db_closed);
}

static void on_usage_db_job_done(uv_work_t *w, int status)
{
	struct usage_store *store = w->data;
	struct queued *q = store->head;

	store->head = q->next;
	if (!store->head)
		store->tail = &store->head;
	--*queued_usage_job_count(store, q->job.kind);
	update_usage_db_error_state(store, q);
	start_next_usage_db_job(store);
	q->job.done(q->job.data, q->rc, &q->err);
	free(q);
}

bool usage_store_queue_job(struct usage_store *store, const struct usage_job *job)
{
	bool reads = job->kind == USAGE_JOB_READ;
	struct queued *q;

	if (store->on_closed ||
	    *queued_usage_job_count(store, job->kind) == (reads ? LIMIT_USAGE_QUERIES : LIMIT_USAGE_WRITES)) {
		store->losses += !reads;
		return false;
	}
	++*queued_usage_job_count(store, job->kind);
	q = mem_alloc(sizeof(*q));
	q->job = *job;
	*store->tail = q;
	store->tail = &q->next;
	if (store->head == q)
		start_next_usage_db_job(store);
	return true;
}

uint64_t usage_store_data_loss_count(const struct usage_store *store)
{
	return store->losses;
}

const char *usage_store_error(const struct usage_store *store)
{
	return store->error.text;
}

struct usage_store *usage_store_new(uv_loop_t *loop, const char *path, uint64_t free_bytes)
{
	struct usage_store *store = mem_alloc(sizeof(*store));

	store->loop = loop;
	store->path = str_dup(path);
	store->free_bytes = free_bytes;
	store->tail = &store->head;
	store->work.data = store;
	return store;
}

void usage_store_close(struct usage_store *store, void (*on_closed)(void *data), void *data)
{
	store->on_closed = on_closed;
	store->closed_data = data;
	if (!store->head)
		start_next_usage_db_job(store);
}

void usage_store_free(struct usage_store *store)
{
	free(store->path);
	free(store);
}
