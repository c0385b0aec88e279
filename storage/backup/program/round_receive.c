/* The receiver of rounds (round.h), and the end of its work when a domain is to start from the replica. */
#include <errno.h>
#include <string.h>

#include "storage/backup/program/job.h"
#include "storage/backup/program/round_store.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/fault.h"
#include "lib/pb/pb.h"

/* Returns 1 when the round is complete. */
static int take_frame(struct round_link *l, struct round_store *store, const Gantry__RoundFrame *f, struct err *err)
{
	Gantry__RoundFrame answer = GANTRY__ROUND_FRAME__INIT;
	uint8_t hashes[ROUND_HASHES_BYTES];
	int rc;

	answer.step = f->step;
	switch (f->step) {
	case ROUND_STEP(BEGIN):
		answer.time_ms = round_store_last(store) ? round_store_last(store)->time_ms : 0;
		return round_store_begin(store, f, err) ?: round_write(l, &answer, err);
	case ROUND_STEP(HASHES):
		rc = round_store_hashes(store, f, hashes, err);
		answer.data = (ProtobufCBinaryData){.len = (size_t)rc, .data = hashes};
		return rc < 0 ? rc : round_write(l, &answer, err);
	case ROUND_STEP(DATA):
		return round_store_write(store, f, err);
	case ROUND_STEP(END):
		fault_point("round.received");
		rc = round_store_commit(store, err);
		/* The round counts, even if the sender never hears of it. */
		if (rc == 0)
			(void)round_write(l, &answer, NULL);
		return rc ?: round_store_settle(store, err) ?: 1;
	default:
		return err_set(err, EPROTO, "the round has an unknown step (%d): upgrade this host", f->step);
	}
}

/* Reads on until the sender has seen it: closing with unread data could discard the text. */
static void refuse(struct round_link *l, const struct err *why)
{
	Gantry__RoundFrame answer = GANTRY__ROUND_FRAME__INIT, *f;

	answer.error = (char *)why->text;
	if (round_write(l, &answer, NULL) == 0)
		while (round_read(l, &f, NULL) == 0)
			round_frame_free(&f);
}

static int receive_round(const Gantry__RoundJob *job, struct round_link *l, struct err *err)
{
	struct round_store *store = NULL;
	int rc = round_store_open(job, &store, err);

	while (rc == 0) {
		_cleanup_frame_ Gantry__RoundFrame *f = NULL;

		rc = round_read(l, &f, err) ?: take_frame(l, store, f, err);
	}
	round_store_close(store);
	if (rc < 0 && rc != -ETIMEDOUT && rc != -ECONNRESET)
		refuse(l, err);
	return rc < 0 ? rc : 0;
}

/* Tells the agent, which logs it. */
static void report_failure(const struct err *why)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	step.n_damage = 1;
	step.damage = &(char *){(char *)why->text};
	job_report(&step);
}

int round_receive(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	_cleanup_close_ int listener = round_listen(job->round, err);
	struct tls_context *tls;
	struct round_link link;
	int rc = listener < 0 ? listener : round_tls(job->round, &tls, err);

	if (rc < 0)
		return rc;
	while (!job_cancelled()) {
		/* A stranger gets no line in the log; the sender reports its own failures. */
		if (round_accept(job->round, tls, listener, &link, err) < 0) {
			usleep(10000);
			continue;
		}
		if (receive_round(job->round, &link, err) < 0)
			report_failure(err);
		round_close(&link);
	}
	tls_context_free(tls);
	return 0;
}

int round_finish(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	struct round_store *store;
	int rc = round_store_open(job->round, &store, err);

	if (rc < 0)
		return rc;
	if (round_store_last(store))
		last->backup = pb_clone(round_store_last(store));
	else
		rc = err_set(err, ENOENT,
			     "%s has no record of a complete round, so the volumes may be of no one moment",
			     job->round->folder);
	round_store_close(store);
	return rc;
}
