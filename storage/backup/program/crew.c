#include "storage/backup/program/crew.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "storage/backup/processors.h"
#include "storage/backup/program/job.h"
#include "lib/base/clock.h"

#define SECOND_NS 1000000000ull
#define SHARE_S 5
#define ALIGN_BYTES 4096
#define PACE_NS 100000000ull /* longest sleep, after which a cancelled job is noticed */

struct crew {
	struct repo *repo, *other;
	struct crew_hand hands[CREW_HANDS];
	uint64_t bandwidth, free_ns; /* free_ns: when the next bytes may be read */
	atomic_uint_fast64_t done, total;
	uint64_t renewed_ns, shared_ns; /* shared_ns: 0: the crew uses all processors */

	/* The run in progress. */
	crew_work work;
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
struct crew_thread {
	struct crew *crew;
	struct crew_hand *hand;
	pthread_t id;
};

int crew_new(struct repo *repo, struct repo *other, uint64_t bandwidth, struct crew **ret, struct err *err)
{
	struct crew *crew = mem_alloc(sizeof(*crew));
	pthread_condattr_t clock;
	int rc = 0;

	crew->repo = repo;
	crew->other = other;
	crew->bandwidth = bandwidth;
	crew->renewed_ns = clock_monotonic_ns();
	pthread_mutex_init(&crew->lock, NULL);
	pthread_condattr_init(&clock);
	pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
	pthread_cond_init(&crew->idle, &clock);
	for (unsigned i = 0; i < CREW_HANDS && !rc; i++) {
		crew->hands[i].number = i;
		if (posix_memalign((void **)&crew->hands[i].buffer, ALIGN_BYTES, repo_mark(repo)->chunk_bytes) != 0)
			abort();
		rc = repo_share(repo, &crew->hands[i].repo, err);
		if (!rc && other)
			rc = repo_share(other, &crew->hands[i].other, err);
	}
	if (rc)
		crew_free(crew);
	else
		*ret = crew;
	return rc;
}

void crew_free(struct crew *crew)
{
	if (!crew)
		return;
	for (unsigned i = 0; i < CREW_HANDS; i++) {
		repo_close(crew->hands[i].repo);
		repo_close(crew->hands[i].other);
		free(crew->hands[i].buffer);
	}
	pthread_cond_destroy(&crew->idle);
	pthread_mutex_destroy(&crew->lock);
	free(crew);
}

static void fail(struct crew *crew, int rc, const struct err *why)
{
	pthread_mutex_lock(&crew->lock);
	if (!crew->rc) {
		crew->rc = rc;
		crew->why = *why;
	}
	pthread_mutex_unlock(&crew->lock);
	atomic_store(&crew->stop, true);
}

static void *hand_main(void *data)
{
	struct crew_thread *t = data;
	struct crew *crew = t->crew;
	uint64_t chunk;

	while (!atomic_load(&crew->stop) && !job_cancelled() && (chunk = atomic_fetch_add(&crew->next, 1)) < crew->n) {
		struct err err = {0};
		int rc = crew->work(crew->data, t->hand, chunk, &err);

		if (rc)
			fail(crew, rc, &err);
	}
	pthread_mutex_lock(&crew->lock);
	if (--crew->busy == 0)
		pthread_cond_signal(&crew->idle);
	pthread_mutex_unlock(&crew->lock);
	return NULL;
}

void crew_share_processors(struct crew *crew)
{
	processors_share();
	crew->shared_ns = clock_monotonic_ns();
}

/* Each second. */
static void tick(struct crew *crew)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	struct err err = {0};
	int rc;

	step.done_bytes = atomic_load(&crew->done);
	step.total_bytes = atomic_load(&crew->total);
	job_report(&step);
	if (crew->shared_ns && clock_monotonic_ns() - crew->shared_ns >= SHARE_S * SECOND_NS)
		crew_share_processors(crew);
	if (clock_monotonic_ns() - crew->renewed_ns < JOB_TICK_MS * (SECOND_NS / 1000))
		return;
	rc = repo_run_renew(crew->repo, &err);
	if (!rc && crew->other)
		rc = repo_run_renew(crew->other, &err);
	crew->renewed_ns = clock_monotonic_ns();
	if (rc)
		fail(crew, rc, &err);
}

static void wait_for_hands(struct crew *crew)
{
	pthread_mutex_lock(&crew->lock);
	while (crew->busy) {
		uint64_t until = clock_monotonic_ns() + SECOND_NS;
		struct timespec t = {(time_t)(until / SECOND_NS), (long)(until % SECOND_NS)};

		while (crew->busy && pthread_cond_timedwait(&crew->idle, &crew->lock, &t) == 0)
			;
		pthread_mutex_unlock(&crew->lock);
		tick(crew);
		pthread_mutex_lock(&crew->lock);
	}
	pthread_mutex_unlock(&crew->lock);
}

int crew_run(struct crew *crew, uint64_t n, crew_work work, void *data, struct err *err)
{
	struct crew_thread threads[CREW_HANDS];

	crew->work = work;
	crew->data = data;
	crew->n = n;
	crew->next = 0;
	crew->busy = CREW_HANDS;
	for (unsigned i = 0; i < CREW_HANDS; i++) {
		threads[i] = (struct crew_thread){.crew = crew, .hand = &crew->hands[i]};
		if (pthread_create(&threads[i].id, NULL, hand_main, &threads[i]) != 0)
			abort();
	}
	wait_for_hands(crew);
	for (unsigned i = 0; i < CREW_HANDS; i++)
		pthread_join(threads[i].id, NULL);
	if (crew->rc && err)
		*err = crew->why;
	if (!crew->rc && job_cancelled())
		return err_set(err, ECANCELED, "cancelled");
	return crew->rc;
}

/* Returns when the bandwidth limit allows len more bytes. */
static uint64_t reserve(struct crew *crew, uint64_t len)
{
	uint64_t now = clock_monotonic_ns(), start;

	pthread_mutex_lock(&crew->lock);
	start = crew->free_ns > now ? crew->free_ns : now;
	crew->free_ns = start + (uint64_t)((double)len * SECOND_NS / (double)crew->bandwidth);
	pthread_mutex_unlock(&crew->lock);
	return start;
}

void crew_pace(struct crew *crew, uint64_t len)
{
	uint64_t start = crew->bandwidth ? reserve(crew, len) : 0;

	while (!job_cancelled() && !atomic_load(&crew->stop)) {
		uint64_t now = clock_monotonic_ns(), rest = job_rests_until_ns(), until = rest > start ? rest : start;

		if (until <= now)
			return;
		nanosleep(&(struct timespec){.tv_nsec = (long)(until - now < PACE_NS ? until - now : PACE_NS)}, NULL);
	}
}

void crew_expect(struct crew *crew, int64_t bytes)
{
	atomic_fetch_add(&crew->total, (uint64_t)bytes);
}

void crew_done(struct crew *crew, uint64_t bytes)
{
	atomic_fetch_add(&crew->done, bytes);
}
