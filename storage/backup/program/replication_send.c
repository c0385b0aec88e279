/* The sender of a round (replication.h). */
#include <errno.h>
#include <string.h>

#include "storage/backup/program/disk_source.h"
#include "storage/backup/program/replication.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/pb/pb.h"

struct sender {
	struct replication_conn link;
	struct nbd_handle *nbd; /* of the disk in hand */
	uint8_t *chunk;
	uint64_t read_bytes, sent_bytes;
};

static int exchange_replication_frames(struct sender *s, const Gantry__RoundFrame *request, uint64_t *ret_time_ms,
				       struct err *err)
{
	_cleanup_frame_ Gantry__RoundFrame *reply = NULL;
	int rc = replication_write_frame(&s->link, request, err) ?: replication_read_frame(&s->link, &reply, err);

	if (rc == 0 && reply->step != request->step)
		return err_set(err, EPROTO, "the other host answers another question");
	if (rc == 0)
		*ret_time_ms = reply->time_ms;
	return rc;
}

/* Sends the blocks of the chunk whose hashes differ. */
static int replicate_changed_blocks(struct sender *s, const Gantry__RoundFrame *chunk, const uint8_t *ours,
				    const uint8_t *theirs, struct err *err)
{
	int rc = 0;

	for (uint32_t at = 0, n = 0; rc == 0 && at < chunk->length; at += ROUND_BLOCK_BYTES, n += ROUND_HASH_BYTES) {
		Gantry__RoundFrame block = GANTRY__ROUND_FRAME__INIT;

		if (memcmp(ours + n, theirs + n, ROUND_HASH_BYTES) == 0)
			continue;
		block.step = ROUND_STEP(DATA);
		block.disk = chunk->disk;
		block.offset = chunk->offset + at;
		block.length = chunk->length - at < ROUND_BLOCK_BYTES ? chunk->length - at : ROUND_BLOCK_BYTES;
		if (!mem_is_zero(ours + n, ROUND_HASH_BYTES))
			block.data = (ProtobufCBinaryData){.len = block.length, .data = s->chunk + at};
		s->sent_bytes += block.data.len;
		rc = replication_write_frame(&s->link, &block, err);
	}
	return rc;
}

/* Both hosts read and hash the chunk at the same time. */
static int replicate_disk_chunk(struct sender *s, const Gantry__RoundFrame *chunk, bool has_data, struct err *err)
{
	_cleanup_frame_ Gantry__RoundFrame *reply = NULL;
	uint8_t ours[ROUND_HASHES_BYTES];
	size_t len;
	int rc = replication_write_frame(&s->link, chunk, err);

	if (rc == 0 && has_data)
		rc = disk_source_read_nbd(s->nbd, s->chunk, chunk->length, chunk->offset, err);
	if (rc < 0)
		return rc;
	s->read_bytes += has_data ? chunk->length : 0;
	len = replication_hash_chunk_blocks(has_data ? s->chunk : NULL, chunk->length, ours);
	rc = replication_read_frame(&s->link, &reply, err);
	if (rc == 0 && (reply->step != ROUND_STEP(HASHES) || reply->data.len != len))
		return err_set(err, EPROTO, "the other host does not answer with the hashes of a chunk");
	return rc ?: replicate_changed_blocks(s, chunk, ours, reply->data.data, err);
}

static int replicate_disk(struct sender *s, const Gantry__BackupJob *job, uint32_t i, bool since_base, struct err *err)
{
	Gantry__BackupSource source = *job->sources[i];
	uint64_t size = job->backup->disks[i]->size_bytes, n = (size + ROUND_CHUNK_BYTES - 1) / ROUND_CHUNK_BYTES;
	_cleanup_free_ uint8_t *chunks = mem_alloc(n + 1);
	int rc;

	if (!since_base)
		source.dirty_bitmap = (char *)"";
	rc = disk_source_map_data_and_dirty(&source, size, ROUND_CHUNK_BYTES, chunks, err)
		     ?: disk_source_open_nbd(&source, &s->nbd, err);
	if (rc < 0)
		return rc;
	for (uint64_t c = 0; rc == 0 && c < n; c++) {
		Gantry__RoundFrame chunk = GANTRY__ROUND_FRAME__INIT;

		chunk.step = ROUND_STEP(HASHES);
		chunk.disk = i;
		chunk.offset = c * ROUND_CHUNK_BYTES;
		chunk.length =
			size - chunk.offset < ROUND_CHUNK_BYTES ? (uint32_t)(size - chunk.offset) : ROUND_CHUNK_BYTES;
		if (chunks[c] & CHUNK_DIRTY)
			rc = replicate_disk_chunk(s, &chunk, chunks[c] & CHUNK_DATA, err);
	}
	disk_source_close_nbd(s->nbd);
	return rc;
}

static int send_replication_round(struct sender *s, const Gantry__BackupJob *job, struct err *err)
{
	Gantry__RoundFrame begin = GANTRY__ROUND_FRAME__INIT, end = GANTRY__ROUND_FRAME__INIT;
	Gantry__RoundAge age = GANTRY__ROUND_AGE__INIT;
	uint64_t has_ms = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < job->n_sources; i++)
		if (job->sources[i]->volume)
			rc = disk_source_get_nbd_size(job->sources[i], &job->backup->disks[i]->size_bytes, err);
	begin.step = ROUND_STEP(BEGIN);
	begin.id = job->round->id;
	begin.backup = job->backup;
	end.step = ROUND_STEP(END);
	end.age = &age;
	rc = rc ?: exchange_replication_frames(s, &begin, &has_ms, err);
	/* The receiver has read its clock before this reply, so no delay makes the round look newer than it is. */
	age.age_ms = clock_monotonic_ms() - job->round->moment_ms + 1;
	for (uint32_t i = 0; rc == 0 && i < job->n_sources; i++) {
		rc = replicate_disk(s, job, i, has_ms != 0 && has_ms == job->base_ms, err);
		fault_point("round.disk-sent");
	}
	return rc ?: exchange_replication_frames(s, &end, &has_ms, err);
}

int replication_send(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	_cleanup_free_ uint8_t *chunk = mem_alloc(ROUND_CHUNK_BYTES);
	struct sender s = {.chunk = chunk};
	struct tls_context *tls;
	int rc = replication_load_tls(job->round, &tls, err);

	if (rc < 0)
		return rc;
	rc = replication_connect(job->round, tls, &s.link, err);
	if (rc == 0) {
		rc = send_replication_round(&s, job, err);
		replication_close_connection(&s.link);
	}
	tls_context_free(tls);
	if (rc < 0)
		return rc;
	last->backup = pb_clone(job->backup);
	last->backup->read_bytes = s.read_bytes;
	last->backup->stored_bytes = s.sent_bytes;
	return 0;
}
