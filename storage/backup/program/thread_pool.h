/* Threads that work on the chunks of a disk, each with its own handle of the repository. Meanwhile the thread that
 * started them reports the progress and renews the runs. */
#pragma once

#include <stdint.h>

#include "storage/backup/repo.h"
#include "lib/base/err.h"

/* More than processors, as they also wait for the disk and the repository. With two processors and a repository that
 * takes 50 ms longer for each write, 2, 4, 8 and 16 threads read 1 GiB in 49, 33, 24 and 28 s. */
#define THREAD_POOL_WORKERS 8

struct pool_worker {
	struct repo *repo;
	struct repo *other; /* of a copy: the repository that it writes; otherwise NULL */
	uint8_t *buffer;    /* of chunk_bytes, aligned for direct I/O */
	unsigned number;    /* 0 to THREAD_POOL_WORKERS - 1 */
};
typedef int (*thread_pool_work)(void *data, struct pool_worker *worker, uint64_t chunk, struct err *err);

struct thread_pool;

/* Creates the thread pool. repo and other (NULL: none) are borrowed, and their runs have begun. bandwidth: bytes per
 * second for thread_pool_throttle_io(); 0: no limit. Fails like repo_clone_handle(). Owner of *ret: caller. */
int thread_pool_new(struct repo *repo, struct repo *other, uint64_t bandwidth, struct thread_pool **ret,
		    struct err *err);
void thread_pool_free(struct thread_pool *thread_pool);
/* Makes the threads leave CPUs to other processes that need them (storage/backup/cpu_throttle.h). The load is polled
 * every few seconds. */
void thread_pool_throttle_cpu(struct thread_pool *thread_pool);
/* Calls work() for the chunks 0 to n - 1, about in this order, until one fails or the job is cancelled. Returns the
 * first error of work() or repo_session_renew(), or -ECANCELED. */
int thread_pool_run_on_chunks(struct thread_pool *thread_pool, uint64_t n, thread_pool_work work, void *data,
			      struct err *err);
/* Waits as long as the bandwidth limit and the agent demand before the next len bytes are read. For work(). */
void thread_pool_throttle_io(struct thread_pool *thread_pool, uint64_t len);
/* Counts for the progress; from any thread. */
void thread_pool_add_total_bytes(struct thread_pool *thread_pool, int64_t bytes);
void thread_pool_add_done_bytes(struct thread_pool *thread_pool, uint64_t bytes);
