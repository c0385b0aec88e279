/* Threads that work on the chunks of a disk, each with its own handle of the repository. Meanwhile the thread that
 * started them reports the progress and renews the runs. */
#pragma once

#include <stdint.h>

#include "storage/backup/repo.h"
#include "lib/base/err.h"

/* More than processors, as they also wait for the disk and the repository. With two processors and a repository that
 * takes 50 ms longer for each write, 2, 4, 8 and 16 threads read 1 GiB in 49, 33, 24 and 28 s. */
#define CREW_HANDS 8

struct crew_hand {
	struct repo *repo;
	struct repo *other; /* of a copy: the repository that it writes; otherwise NULL */
	uint8_t *buffer;    /* of chunk_bytes, aligned for direct I/O */
	unsigned number;    /* 0 to CREW_HANDS - 1 */
};
typedef int (*crew_work)(void *data, struct crew_hand *hand, uint64_t chunk, struct err *err);

struct crew;

/* Creates the thread pool. repo and other (NULL: none) are borrowed, and their runs have begun. bandwidth: bytes per
 * second for crew_pace(); 0: no limit. Fails like repo_share(). Owner of *ret: caller. */
int crew_new(struct repo *repo, struct repo *other, uint64_t bandwidth, struct crew **ret, struct err *err);
void crew_free(struct crew *crew);
/* Makes the threads leave CPUs to other processes that need them (storage/backup/processors.h). The load is polled
 * every few seconds. */
void crew_share_processors(struct crew *crew);
/* Calls work() for the chunks 0 to n - 1, about in this order, until one fails or the job is cancelled. Returns the
 * first error of work() or repo_run_renew(), or -ECANCELED. */
int crew_run(struct crew *crew, uint64_t n, crew_work work, void *data, struct err *err);
/* Waits as long as the bandwidth limit and the agent demand before the next len bytes are read. For work(). */
void crew_pace(struct crew *crew, uint64_t len);
/* Counts for the progress; from any thread. */
void crew_expect(struct crew *crew, int64_t bytes);
void crew_done(struct crew *crew, uint64_t bytes);
