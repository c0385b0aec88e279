/* The receiver of rounds (replication.h), and the end of its work when a domain is to start from the replica. */
#include <errno.h>
#include <string.h>

#include "storage/backup/program/job.h"
#include "storage/backup/program/replica_store.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/pb/pb.h"

/* Returns 1 when the round is complete. */
static int handle_replication_frame(struct replication_conn *l, struct replica_store *store,
				    const Gantry__RoundFrame *f, struct err *err)
{
	Gantry__RoundFrame reply = GANTRY__ROUND_FRAME__INIT;
	uint8_t hashes[ROUND_HASHES_BYTES];
	int rc;

	reply.step = f->step;
	switch (f->step) {
	case ROUND_STEP(BEGIN):
		reply.time_ms = replica_store_last_manifest(store) ? replica_store_last_manifest(store)->time_ms : 0;
		return replica_store_begin_update(store, f, err) ?: replication_write_frame(l, &reply, err);
	case ROUND_STEP(HASHES):
		rc = replica_store_hash_blocks(store, f, hashes, err);
		reply.data = (ProtobufCBinaryData){.len = (size_t)rc, .data = hashes};
		return rc < 0 ? rc : replication_write_frame(l, &reply, err);
	case ROUND_STEP(DATA):
		return replica_store_write_block(store, f, err);
	case ROUND_STEP(END):
		fault_point("round.received");
		rc = replica_store_commit_update(store, f, err);
		/* The round counts, even if the sender never hears of it. */
		if (rc == 0)
			(void)replication_write_frame(l, &reply, NULL);
		return rc ?: replica_store_apply_journal(store, err) ?: 1;
	default:
		return err_set(err, EPROTO, "the round has an unknown step (%d): upgrade this host", f->step);
	}
}

/* Reads on until the sender has seen it: closing with unread data could discard the text. */
static void send_replication_refusal(struct replication_conn *l, const struct err *why)
{
	Gantry__RoundFrame reply = GANTRY__ROUND_FRAME__INIT, *f;

	reply.error = (char *)why->text;
	if (replication_write_frame(l, &reply, NULL) == 0)
		while (replication_read_frame(l, &f, NULL) == 0)
			replication_frame_free(&f);
}

static int receive_replication_round(const Gantry__RoundJob *job, struct replication_conn *l, struct err *err)
{
	struct replica_store *store = NULL;
	int rc = replica_store_open(job, &store, err);

	while (rc == 0) {
		_cleanup_frame_ Gantry__RoundFrame *f = NULL;

		rc = replication_read_frame(l, &f, err) ?: handle_replication_frame(l, store, f, err);
	}
	replica_store_close(store);
	if (rc < 0 && rc != -ETIMEDOUT && rc != -ECONNRESET)
		send_replication_refusal(l, err);
	return rc < 0 ? rc : 0;
}

/* Tells the agent, which logs it. */
static void report_replication_failure(int rc, const struct err *why)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	step.n_damage = 1;
	step.lost = rc == -ENODATA;
	step.damage = &(char *){(char *)why->text};
	job_report_backup_progress(&step);
}

/* Tells the agent that the volumes are the replica, and how old that is. */
static int check_replica(const Gantry__RoundJob *job, struct err *err)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	uint64_t now_ms = clock_monotonic_ms();
	struct replica_store *store;
	int rc = replica_store_open(job, &store, err);

	if (rc < 0) {
		report_replication_failure(rc, err);
		return rc;
	}
	step.ready = true;
	step.age_ms = replica_store_age_ms(store, now_ms);
	replica_store_close(store);
	job_report_backup_progress(&step);
	return 0;
}

int replication_receive(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	__attribute__((cleanup(replication_close_listener))) struct replication_listener listener = {0};
	struct tls_context *tls;
	struct replication_conn link;
	int rc = replication_listen(job->round, &listener, err) ?: check_replica(job->round, err);

	rc = rc ?: replication_load_tls(job->round, &tls, err);
	if (rc < 0)
		return rc;
	/* The agent finds out why a volume cannot be opened. */
	while (!job_backup_is_cancelled() && rc != -ENODATA && rc != -EBUSY) {
		/* A stranger gets no line in the log; the sender reports its own failures. */
		if (replication_accept(job->round, tls, &listener, &link, err) < 0) {
			usleep(10000);
			continue;
		}
		rc = receive_replication_round(job->round, &link, err);
		if (rc < 0)
			report_replication_failure(rc, err);
		replication_close_connection(&link);
	}
	tls_context_free(tls);
	return rc == -ENODATA || rc == -EBUSY ? rc : 0;
}

int replication_finalize_replica(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	struct replica_store *store;
	int rc = replica_store_open(job->round, &store, err);

	if (rc < 0)
		return rc;
	if (replica_store_last_manifest(store))
		last->backup = pb_clone(replica_store_last_manifest(store));
	else
		rc = err_set(err, ENOENT,
			     "%s has no record of a complete round, so the volumes may be of no one moment",
			     job->round->directory);
	rc = rc ?: replica_store_release(store, err);
	replica_store_close(store);
	return rc;
}
