/* The queue of the usage history's file (clusterd/store/usage_db.h): runs one job after the other in a thread.
 *
 * No error ends clusterd. A damaged file is renamed and begun anew; after other errors the next job opens the file
 * again. Nothing is added while the disk has less than LIMIT_USAGE_FREE_BYTES. */
#pragma once

#include <uv.h>

#include "clusterd/store/usage_db.h"

#define USAGE_STORE_COMMIT_S 60 /* a crash loses at most so much on this host */

struct usage_store;

enum usage_job_kind {
	USAGE_JOB_READ,
	USAGE_JOB_ADD,	 /* committed within USAGE_STORE_COMMIT_S */
	USAGE_JOB_MERGE, /* committed at once */
};

struct usage_job {
	enum usage_job_kind kind;
	/* Called in the thread, unless the file cannot be used. */
	int (*run)(void *data, struct usage_db *db, uint64_t now_s, struct err *err);
	/* Called once, on the loop. */
	void (*done)(void *data, int rc, const struct err *err);
	void *data;
};

/* The file is opened by the first job. free_bytes: LIMIT_USAGE_FREE_BYTES. */
struct usage_store *usage_store_new(uv_loop_t *loop, const char *path, uint64_t free_bytes);
/* Queues a job. Returns false, and calls nothing, if too many wait or the store is closing. */
bool usage_store_queue_job(struct usage_store *store, const struct usage_job *job);
/* Returns a number that grows whenever measurements were lost. */
uint64_t usage_store_data_loss_count(const struct usage_store *store);
/* Returns why the last measurements were not stored, or "". */
const char *usage_store_error(const struct usage_store *store);
/* Completes the jobs, commits, and calls on_closed once. The store may be freed after that. */
void usage_store_close(struct usage_store *store, void (*on_closed)(void *data), void *data);
void usage_store_free(struct usage_store *store);
