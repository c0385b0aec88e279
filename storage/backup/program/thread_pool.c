#include "storage/backup/program/thread_pool.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "storage/backup/cpu_throttle.h"
#include "storage/backup/program/job.h"
#include "lib/base/clock.h"

#define SECOND_NS 1000000000ull
#define SHARE_S 5
#define ALIGN_BYTES 4096
#define PACE_NS 100000000ull /* longest sleep, after which a cancelled job is noticed */

struct thread_pool {
	struct repo *repo, *other;
	struct pool_worker workers[THREAD_POOL_WORKERS];
	uint64_t bandwidth, free_ns; /* free_ns: when the next bytes may be read */
	atomic_uint_fast64_t done, total;
	uint64_t renewed_ns, shared_ns; /* shared_ns: 0: the thread pool uses all processors */

	/* The run in progress. */
	thread_pool_work work;
	void *data;
	uint64_t n;
	atomic_uint_fast64_t next;
	atomic_bool stop;
	unsigned busy;
	int rc;
	struct err why;
	pthread_mutex_t lock; /* of busy, rc, why, free_ns */
	pthread_cond_t idle;
};
struct thread_pool_thread {
	struct thread_pool *thread_pool;
	struct pool_worker *hand;
	pthread_t id;
};

int thread_pool_new(struct repo *repo, struct repo *other, uint64_t bandwidth, struct thread_pool **ret,
		    struct err *err)
{
	struct thread_pool *thread_pool = mem_alloc(sizeof(*thread_pool));
	pthread_condattr_t clock;
	int rc = 0;

	thread_pool->repo = repo;
	thread_pool->other = other;
	thread_pool->bandwidth = bandwidth;
	thread_pool->renewed_ns = clock_monotonic_ns();
	pthread_mutex_init(&thread_pool->lock, NULL);
	pthread_condattr_init(&clock);
	pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
	pthread_cond_init(&thread_pool->idle, &clock);
	for (unsigned i = 0; i < THREAD_POOL_WORKERS && !rc; i++) {
		thread_pool->workers[i].number = i;
		if (posix_memalign((void **)&thread_pool->workers[i].buffer, ALIGN_BYTES,
				   repo_get_header(repo)->chunk_bytes) != 0)
			abort();
		rc = repo_clone_handle(repo, &thread_pool->workers[i].repo, err);
		if (!rc && other)
			rc = repo_clone_handle(other, &thread_pool->workers[i].other, err);
	}
	if (rc)
		thread_pool_free(thread_pool);
	else
		*ret = thread_pool;
	return rc;
}

void thread_pool_free(struct thread_pool *thread_pool)
{
	if (!thread_pool)
		return;
	for (unsigned i = 0; i < THREAD_POOL_WORKERS; i++) {
		repo_close(thread_pool->workers[i].repo);
		repo_close(thread_pool->workers[i].other);
		free(thread_pool->workers[i].buffer);
	}
	pthread_cond_destroy(&thread_pool->idle);
	pthread_mutex_destroy(&thread_pool->lock);
	free(thread_pool);
}

static void record_backup_thread_error(struct thread_pool *thread_pool, int rc, const struct err *why)
{
	pthread_mutex_lock(&thread_pool->lock);
	if (!thread_pool->rc) {
		thread_pool->rc = rc;
		thread_pool->why = *why;
	}
	pthread_mutex_unlock(&thread_pool->lock);
	atomic_store(&thread_pool->stop, true);
}

static void *backup_worker_thread_main(void *data)
{
	struct thread_pool_thread *t = data;
	struct thread_pool *thread_pool = t->thread_pool;
	uint64_t chunk;

	while (!atomic_load(&thread_pool->stop) && !job_backup_is_cancelled() &&
	       (chunk = atomic_fetch_add(&thread_pool->next, 1)) < thread_pool->n) {
		struct err err = {0};
		int rc = thread_pool->work(thread_pool->data, t->hand, chunk, &err);

		if (rc)
			record_backup_thread_error(thread_pool, rc, &err);
	}
	pthread_mutex_lock(&thread_pool->lock);
	if (--thread_pool->busy == 0)
		pthread_cond_signal(&thread_pool->idle);
	pthread_mutex_unlock(&thread_pool->lock);
	return NULL;
}

void thread_pool_throttle_cpu(struct thread_pool *thread_pool)
{
	cpu_throttle_adjust_thread_limit();
	thread_pool->shared_ns = clock_monotonic_ns();
}

/* Each second. */
static void on_backup_progress_tick(struct thread_pool *thread_pool)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	struct err err = {0};
	int rc;

	step.done_bytes = atomic_load(&thread_pool->done);
	step.total_bytes = atomic_load(&thread_pool->total);
	job_report_backup_progress(&step);
	if (thread_pool->shared_ns && clock_monotonic_ns() - thread_pool->shared_ns >= SHARE_S * SECOND_NS)
		thread_pool_throttle_cpu(thread_pool);
	if (clock_monotonic_ns() - thread_pool->renewed_ns < JOB_TICK_MS * (SECOND_NS / 1000))
		return;
	rc = repo_session_renew(thread_pool->repo, &err);
	if (!rc && thread_pool->other)
		rc = repo_session_renew(thread_pool->other, &err);
	thread_pool->renewed_ns = clock_monotonic_ns();
	if (rc)
		record_backup_thread_error(thread_pool, rc, &err);
}

static void wait_for_backup_threads(struct thread_pool *thread_pool)
{
	pthread_mutex_lock(&thread_pool->lock);
	while (thread_pool->busy) {
		uint64_t until = clock_monotonic_ns() + SECOND_NS;
		struct timespec t = {(time_t)(until / SECOND_NS), (long)(until % SECOND_NS)};

		while (thread_pool->busy && pthread_cond_timedwait(&thread_pool->idle, &thread_pool->lock, &t) == 0)
			;
		pthread_mutex_unlock(&thread_pool->lock);
		on_backup_progress_tick(thread_pool);
		pthread_mutex_lock(&thread_pool->lock);
	}
	pthread_mutex_unlock(&thread_pool->lock);
}

int thread_pool_run_on_chunks(struct thread_pool *thread_pool, uint64_t n, thread_pool_work work, void *data,
			      struct err *err)
{
	struct thread_pool_thread threads[THREAD_POOL_WORKERS];

	thread_pool->work = work;
	thread_pool->data = data;
	thread_pool->n = n;
	thread_pool->next = 0;
	thread_pool->busy = THREAD_POOL_WORKERS;
	for (unsigned i = 0; i < THREAD_POOL_WORKERS; i++) {
		threads[i] = (struct thread_pool_thread){.thread_pool = thread_pool, .hand = &thread_pool->workers[i]};
		if (pthread_create(&threads[i].id, NULL, backup_worker_thread_main, &threads[i]) != 0)
			abort();
	}
	wait_for_backup_threads(thread_pool);
	for (unsigned i = 0; i < THREAD_POOL_WORKERS; i++)
		pthread_join(threads[i].id, NULL);
	if (thread_pool->rc && err)
		*err = thread_pool->why;
	if (!thread_pool->rc && job_backup_is_cancelled())
		return err_set(err, ECANCELED, "cancelled");
	return thread_pool->rc;
}

/* Returns when the bandwidth limit allows len more bytes. */
static uint64_t reserve_backup_bandwidth(struct thread_pool *thread_pool, uint64_t len)
{
	uint64_t now = clock_monotonic_ns(), start;

	pthread_mutex_lock(&thread_pool->lock);
	start = thread_pool->free_ns > now ? thread_pool->free_ns : now;
	thread_pool->free_ns = start + (uint64_t)((double)len * SECOND_NS / (double)thread_pool->bandwidth);
	pthread_mutex_unlock(&thread_pool->lock);
	return start;
}

void thread_pool_throttle_io(struct thread_pool *thread_pool, uint64_t len)
{
	uint64_t start = thread_pool->bandwidth ? reserve_backup_bandwidth(thread_pool, len) : 0;

	while (!job_backup_is_cancelled() && !atomic_load(&thread_pool->stop)) {
		uint64_t now = clock_monotonic_ns(), rest = job_backup_throttled_until_ns(),
			 until = rest > start ? rest : start;

		if (until <= now)
			return;
		nanosleep(&(struct timespec){.tv_nsec = (long)(until - now < PACE_NS ? until - now : PACE_NS)}, NULL);
	}
}

void thread_pool_add_total_bytes(struct thread_pool *thread_pool, int64_t bytes)
{
	atomic_fetch_add(&thread_pool->total, (uint64_t)bytes);
}

void thread_pool_add_done_bytes(struct thread_pool *thread_pool, uint64_t bytes)
{
	atomic_fetch_add(&thread_pool->done, bytes);
}
