#include "storage/backup/program/replica_store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libnbd.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>

#include "lib/sandbox/sandbox.h"
#include "storage/backup/program/disk_source.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"
#include "lib/base/write_all.h"
#include "lib/cluster/async_replica.h"
#include "lib/pb/pb.h"
#include "storage/qcow2_header.h"
#include "storage/volume.h"

#define PARTIAL_JOURNAL "part"
#define JOURNAL "journal"
#define LAST "last"
#define WITNESS "witness"
#define SAMPLES 16	       /* of the first blocks of a volume, and as many of the last */
#define SYNC_BYTES (64u << 20) /* so that the end of a round has little left to wait for */

struct replica_store {
	const Gantry__RoundJob *job;
	int directory, part; /* part: -1 unless a round goes to the journal */
	struct nbd_handle *disks[LIMIT_DOMAIN_DISKS];
	Gantry__Backup *last, *round; /* round: the one that is arriving, or is read from the journal */
	uint64_t unsynced;
	size_t volume_of[LIMIT_DOMAIN_DISKS]; /* [disk of the round]: its position in the job; n_volumes: it has none */
	Gantry__RoundWitness *witness;
	uint64_t begun_ms; /* of the arriving round, on the monotonic clock */
	uint8_t chunk[ROUND_CHUNK_BYTES];
};

static int set_replica_file_error(const struct replica_store *s, const char *name, struct err *err)
{
	return err_set(err, errno, "%s/%s: %s", s->job->directory, name, strerror(errno));
}

static int set_nbd_error(const struct replica_store *s, size_t i, struct err *err)
{
	return err_set(err, nbd_get_errno() ?: EIO, "volume %s: %s", s->job->volumes[i]->name, nbd_get_error());
}

static void replace_replica_manifest(Gantry__Backup **field, Gantry__Backup *to)
{
	gantry__backup__free_unpacked(*field, NULL);
	*field = to;
}

/* ---- the volumes ---- */

static int serve_replica_volume(struct replica_store *s, size_t i, struct err *err)
{
	const Gantry__RoundVolume *v = s->job->volumes[i];
	const char *format = volume_format_to_string(v->format);
	/* By itself it ends only after a client has completed the handshake, and keeps the image locked until then. */
	_cleanup_free_ char *parent = str_printf("--die-with-parent=%d", (int)getpid());
	const char *argv[] = {sandbox_program(), parent, "--descriptors=4", "--write", v->path, "qemu-nbd",
			      "--format",	 format, "--discard=unmap", "--",      v->path, NULL};

	s->disks[i] = nbd_create();
	if (!s->disks[i] || nbd_add_meta_context(s->disks[i], LIBNBD_CONTEXT_BASE_ALLOCATION) < 0)
		return set_nbd_error(s, i, err);
	if (nbd_connect_systemd_socket_activation(s->disks[i], (char **)argv) < 0)
		return err_set(err, EBUSY, "volume %s: qemu-nbd cannot open %s: it is missing, damaged or in use",
			       v->name, v->path);
	return 0;
}

static void close_replica_volume(struct replica_store *s, size_t i)
{
	(void)nbd_shutdown(s->disks[i], 0);
	nbd_close(TAKE_PTR(s->disks[i])); /* waits for its qemu-nbd */
}

static int set_replaced_error(const char *volume, struct err *err)
{
	return err_set(err, ENODATA, "volume %s was replaced or rolled back", volume);
}

static bool lacks_qcow2_header(const Gantry__RoundVolume *v)
{
	_cleanup_close_ int fd = open(v->path, O_RDONLY | O_CLOEXEC);
	uint8_t head[512];
	ssize_t n = fd < 0 ? -1 : read(fd, head, sizeof(head));
	uint64_t size, snapshots;

	return v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 && n >= 0 &&
	       !qcow2_parse_sizes(head, (size_t)n, &size, &snapshots);
}

static int enlarge_replica_volume(const Gantry__RoundVolume *v, struct err *err)
{
	_cleanup_free_ char *size = str_printf("%" PRIu64, v->size_bytes);
	const char *argv[] = {sandbox_program(), "--write", v->path, "qemu-img",
			      "resize",		 "-q",	    "-f",    volume_format_to_string(v->format),
			      v->path,		 size,	    NULL};
	const struct spawn_options options = {
		.argv = argv, SPAWN_FDS(SPAWN_DEV_NULL, STDERR_FILENO, STDERR_FILENO), .parent_death_signal = SIGKILL};
	pid_t pid;
	int rc = spawn_start(&options, &pid, err);

	return rc == 0 && spawn_wait(pid) != 0 ? err_set(err, ENOSPC, "volume %s cannot be enlarged", v->name) : rc;
}

static int open_replica_volume(struct replica_store *s, size_t i, struct err *err)
{
	const Gantry__RoundVolume *v = s->job->volumes[i];
	int rc = lacks_qcow2_header(v) ? set_replaced_error(v->name, err) : serve_replica_volume(s, i, err);

	if (rc < 0 || nbd_get_size(s->disks[i]) >= (int64_t)v->size_bytes)
		return rc;
	close_replica_volume(s, i);
	return enlarge_replica_volume(v, err) ?: serve_replica_volume(s, i, err);
}

/* Returns the position of a volume in the job, or their number. */
static size_t find_replica_volume(const struct replica_store *s, const char *name)
{
	size_t i = 0;

	while (i < s->job->n_volumes && strcmp(s->job->volumes[i]->name, name) != 0)
		i++;
	return i;
}

/* written: otherwise the block is only taken if the volume has few samples. */
static void add_sample(struct replica_store *s, size_t volume, const Gantry__RoundFrame *block, bool written)
{
	Gantry__RoundWitness *w = s->witness;
	Gantry__RoundSample *sample = NULL;
	size_t n = 0, oldest = 0;

	for (size_t i = 0; i < w->n_samples; i++) {
		if (strcmp(w->samples[i]->volume, s->job->volumes[volume]->name) != 0)
			continue;
		if (written && w->samples[i]->offset < block->offset + block->length &&
		    block->offset < w->samples[i]->offset + w->samples[i]->length)
			pb_set_bytes(&w->samples[i]->hash, NULL, 0);
		sample = w->samples[i]->offset == block->offset ? w->samples[i] : sample;
		oldest = n++ == SAMPLES ? i : oldest;
	}
	if (sample || (!written && n >= SAMPLES))
		return;
	if (n == 2 * SAMPLES)
		PB_REMOVE(w, samples, oldest);
	sample = PB_NEW(Gantry__RoundSample, gantry__round_sample__init);
	pb_set_string(&sample->volume, s->job->volumes[volume]->name);
	sample->offset = block->offset;
	sample->length = block->length < ROUND_BLOCK_BYTES ? block->length : ROUND_BLOCK_BYTES;
	PB_APPEND(w, samples, sample);
}

/* Compares the samples that have a hash, and computes it for the others. */
static int check_samples(struct replica_store *s, struct err *err)
{
	for (size_t k = s->witness->n_samples; k-- > 0;) {
		Gantry__RoundSample *sample = s->witness->samples[k];
		size_t i = find_replica_volume(s, sample->volume);
		uint8_t hash[ROUND_HASHES_BYTES];

		if (i == s->job->n_volumes || sample->length > ROUND_BLOCK_BYTES) {
			PB_REMOVE(s->witness, samples, k);
			continue;
		}
		if (disk_source_read_nbd(s->disks[i], s->chunk, sample->length, sample->offset, NULL))
			return set_nbd_error(s, i, err);
		replication_hash_chunk_blocks(s->chunk, sample->length, hash);
		if (sample->hash.len == ROUND_HASH_BYTES && memcmp(sample->hash.data, hash, ROUND_HASH_BYTES) != 0)
			return set_replaced_error(sample->volume, err);
		pb_set_bytes(&sample->hash, hash, ROUND_HASH_BYTES);
	}
	return 0;
}

static int flush_replica_volumes(struct replica_store *s, struct err *err)
{
	for (size_t i = 0; i < s->job->n_volumes; i++)
		if (nbd_flush(s->disks[i], 0) < 0)
			return set_nbd_error(s, i, err);
	return 0;
}

static int check_replica_block_range(const struct replica_store *s, const Gantry__RoundFrame *f, struct err *err)
{
	uint64_t size = s->round && f->disk < s->round->n_disks ? s->round->disks[f->disk]->size_bytes : 0;

	if (f->length == 0 || f->length > ROUND_CHUNK_BYTES || f->offset >= size || f->length > size - f->offset ||
	    (f->data.len != 0 && f->data.len != f->length))
		return err_set(err, EPROTO, "a block of the round is outside of its disks");
	return 0;
}

static int write_block_to_replica_volume(struct replica_store *s, const Gantry__RoundFrame *f, struct err *err)
{
	size_t i = s->volume_of[f->disk];
	int rc;

	if (i == s->job->n_volumes)
		return 0;
	add_sample(s, i, f, true);
	rc = f->data.len ? nbd_pwrite(s->disks[i], f->data.data, f->length, f->offset, 0)
			 : nbd_zero(s->disks[i], f->length, f->offset, 0);
	return rc < 0 ? set_nbd_error(s, i, err) : 0;
}

static int write_record(const struct replica_store *s, const char *name, const void *message, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/%s", s->job->directory, name);
	struct buf packed = {0};
	int rc;

	pb_pack(message, &packed);
	rc = atomic_file_write(path, packed.data, packed.len, 0600, err);
	buf_free(&packed);
	return rc;
}

/* ret: the address of a pointer, which stays as it is if there is no such file. */
static int read_record(const struct replica_store *s, const char *name, const ProtobufCMessageDescriptor *kind,
		       void *ret, struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/%s", s->job->directory, name);
	struct buf packed = {0};
	int rc = atomic_file_read(path, ROUND_FRAME_BYTES, &packed, err);

	if (rc == 0 && !(*(void **)ret = pb_unpack(kind, packed.len, packed.data)))
		rc = err_set(err, EBADMSG, "%s is damaged", path);
	buf_free(&packed);
	return rc == -ENOENT ? 0 : rc;
}

/* The volumes have all of s->round. */
static int record_replication_round_done(struct replica_store *s, const Gantry__RoundFrame *end, struct err *err)
{
	int rc;

	gantry__round_age__free_unpacked(s->witness->age, NULL);
	s->witness->age = end->age ? pb_clone(end->age) : NULL;
	rc = flush_replica_volumes(s, err) ?: check_samples(s, err);
	rc = rc ?: write_record(s, WITNESS, s->witness, err) ?: write_record(s, LAST, s->round, err);
	if (rc == 0)
		replace_replica_manifest(&s->last, TAKE_PTR(s->round));
	return rc;
}

static int read_last_replication_round(struct replica_store *s, struct err *err)
{
	int rc = read_record(s, LAST, &gantry__backup__descriptor, &s->last, err);

	if (rc == 0 && s->last)
		rc = read_record(s, WITNESS, &gantry__round_witness__descriptor, &s->witness, err);
	else if (rc == 0 && s->job->complete)
		rc = err_set(err, ENODATA, "%s has no record of its last round", s->job->directory);
	s->witness = s->witness ?: PB_NEW(Gantry__RoundWitness, gantry__round_witness__init);
	return rc;
}

/* arrives: otherwise it is in the journal, and disks may have been attached or detached since. */
static int accept_replication_manifest(struct replica_store *s, const Gantry__RoundFrame *begin, bool arrives,
				       struct err *err)
{
	const Gantry__Backup *b = begin->backup;

	if (s->round || !b || !b->time_ms || begin->id != s->job->id || b->n_disks > LIMIT_DOMAIN_DISKS ||
	    (arrives && b->n_disks != s->job->n_volumes))
		return err_set(err, ESTALE, "the round belongs to another replica than number %" PRIu64, s->job->id);
	for (size_t i = 0; i < b->n_disks; i++) {
		_cleanup_free_ char *name = str_printf("%s/%s", b->disks[i]->pool, b->disks[i]->volume);

		s->volume_of[i] = find_replica_volume(s, name);
		if (arrives && s->volume_of[i] != i)
			return err_set(err, ESTALE, "volume %s was expected, not %s", s->job->volumes[i]->name, name);
		if (arrives && nbd_get_size(s->disks[i]) < (int64_t)b->disks[i]->size_bytes)
			return err_set(err, ENOSPC, "volume %s has %" PRIu64 " bytes, but its replica only %" PRId64,
				       name, b->disks[i]->size_bytes, nbd_get_size(s->disks[i]));
	}
	s->round = pb_clone(b);
	return 0;
}

/* ---- the journal ---- */

static int sync_journal_and_check_space(struct replica_store *s, struct err *err)
{
	struct statvfs fs;

	if (fdatasync(s->part) < 0)
		return set_replica_file_error(s, PARTIAL_JOURNAL, err);
	if (fstatvfs(s->part, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize < LIMIT_SCRATCH_FREE_BYTES)
		return err_set(err, ENOSPC,
			       "less than %u MiB are free below %s, where the changes of a round wait until it is "
			       "complete; free some space there",
			       (unsigned)(LIMIT_SCRATCH_FREE_BYTES >> 20), s->job->directory);
	return 0;
}

static int append_to_replica_journal(struct replica_store *s, const Gantry__RoundFrame *f, struct err *err)
{
	struct buf out = {0};
	int rc = 0;

	replication_pack_frame(f, &out);
	if (write_all(s->part, out.data, out.len) < 0)
		rc = set_replica_file_error(s, PARTIAL_JOURNAL, err);
	buf_free(&out);
	return rc;
}

/* Returns 1 at the end of the round. */
static int replay_replica_journal_frame(struct replica_store *s, const Gantry__RoundFrame *f, struct err *err)
{
	if (f->step == ROUND_STEP(BEGIN))
		return accept_replication_manifest(s, f, false, err);
	if (f->step == ROUND_STEP(END) && s->round)
		return record_replication_round_done(s, f, err) ?: 1;
	fault_point("round.replay");
	return check_replica_block_range(s, f, err) ?: write_block_to_replica_volume(s, f, err);
}

static int replay_replica_journal(struct replica_store *s, int fd, struct err *err)
{
	struct frame_parser parser;
	int rc = 0;

	frame_parser_init(&parser, ROUND_FRAME_BYTES, 1u << FRAME_BACKUP);
	while (rc == 0) {
		_cleanup_frame_ Gantry__RoundFrame *f = NULL;
		ssize_t n;

		rc = replication_unpack_frame(&parser, &f, err);
		if (rc > 0) {
			rc = replay_replica_journal_frame(s, f, err);
		} else if (rc == 0) {
			n = read(fd, frame_parser_reserve_buffer(&parser, LIMIT_RPC_READ_BYTES), LIMIT_RPC_READ_BYTES);
			if (n > 0)
				frame_parser_commit_bytes(&parser, (size_t)n);
			else
				rc = n < 0 ? set_replica_file_error(s, JOURNAL, err)
					   : err_set(err, EBADMSG, "%s/" JOURNAL " has no end", s->job->directory);
		}
	}
	frame_parser_free(&parser);
	return rc < 0 ? rc : 0;
}

int replica_store_apply_journal(struct replica_store *s, struct err *err)
{
	_cleanup_close_ int fd = openat(s->directory, JOURNAL, O_RDONLY | O_CLOEXEC);
	int rc;

	if (fd < 0 && errno != ENOENT)
		return set_replica_file_error(s, JOURNAL, err);
	rc = fd < 0 ? check_samples(s, err) : replay_replica_journal(s, fd, err);
	/* Durably, also after a predecessor that was killed here: it must never be written over what a guest writes. */
	if (rc == 0 && ((fd >= 0 && unlinkat(s->directory, JOURNAL, 0) < 0) || fsync(s->directory) < 0))
		return set_replica_file_error(s, JOURNAL, err);
	return rc;
}

/* ---- a round ---- */

int replica_store_begin_update(struct replica_store *s, const Gantry__RoundFrame *begin, struct err *err)
{
	int rc = accept_replication_manifest(s, begin, true, err);

	s->begun_ms = clock_monotonic_ms();
	if (rc < 0 || !s->last)
		return rc;
	s->part = openat(s->directory, PARTIAL_JOURNAL, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (s->part < 0)
		return set_replica_file_error(s, PARTIAL_JOURNAL, err);
	return append_to_replica_journal(s, begin, err) ?: sync_journal_and_check_space(s, err);
}

static int on_replica_zero_extent(void *data, const char *context, uint64_t offset, uint32_t *extents, size_t n,
				  int *error)
{
	*(uint32_t *)data = n >= 2 && (extents[1] & LIBNBD_STATE_ZERO) ? extents[0] : 0;
	return 0;
}

int replica_store_hash_blocks(struct replica_store *s, const Gantry__RoundFrame *chunk,
			      uint8_t hashes[ROUND_HASHES_BYTES], struct err *err)
{
	uint32_t zeros = 0;
	int rc = check_replica_block_range(s, chunk, err);

	if (rc < 0)
		return rc;
	if (nbd_block_status(s->disks[chunk->disk], chunk->length, chunk->offset,
			     (nbd_extent_callback){.callback = on_replica_zero_extent, .user_data = &zeros},
			     LIBNBD_CMD_FLAG_REQ_ONE) < 0)
		return set_nbd_error(s, chunk->disk, err);
	if (zeros < chunk->length &&
	    disk_source_read_nbd(s->disks[chunk->disk], s->chunk, chunk->length, chunk->offset, NULL))
		return set_nbd_error(s, chunk->disk, err);
	rc = (int)replication_hash_chunk_blocks(zeros < chunk->length ? s->chunk : NULL, chunk->length, hashes);
	if (!mem_is_zero(hashes, ROUND_HASH_BYTES))
		add_sample(s, chunk->disk, chunk, false);
	return rc;
}

/* Returns whether the last round has this disk of the arriving one. One that was attached since has nothing to lose. */
static bool has_last_round(const struct replica_store *s, uint32_t disk)
{
	for (size_t i = 0; s->last && i < s->last->n_disks; i++)
		if (strcmp(s->last->disks[i]->pool, s->round->disks[disk]->pool) == 0 &&
		    strcmp(s->last->disks[i]->volume, s->round->disks[disk]->volume) == 0)
			return true;
	return false;
}

int replica_store_write_block(struct replica_store *s, const Gantry__RoundFrame *block, struct err *err)
{
	int rc = check_replica_block_range(s, block, err);

	if (rc == 0)
		rc = has_last_round(s, block->disk) ? append_to_replica_journal(s, block, err)
						    : write_block_to_replica_volume(s, block, err);
	s->unsynced += block->data.len;
	if (rc < 0 || s->unsynced < SYNC_BYTES)
		return rc;
	s->unsynced = 0;
	return flush_replica_volumes(s, err) ?: s->part >= 0 ? sync_journal_and_check_space(s, err) : 0;
}

int replica_store_commit_update(struct replica_store *s, const Gantry__RoundFrame *received, struct err *err)
{
	Gantry__RoundAge age = GANTRY__ROUND_AGE__INIT;
	Gantry__RoundFrame end = GANTRY__ROUND_FRAME__INIT;
	int rc;

	if (!s->round)
		return err_set(err, EPROTO, "a round ends that has not begun");
	age.age_ms = received->age ? received->age->age_ms : 0;
	age.at_ms = s->begun_ms;
	age.boot = s->job->boot;
	end.age = &age;
	end.step = ROUND_STEP(END);
	if (s->part < 0)
		return record_replication_round_done(s, &end, err);
	rc = flush_replica_volumes(s, err) ?: append_to_replica_journal(s, &end, err);
	if (rc == 0 && (fsync(s->part) < 0 || renameat(s->directory, PARTIAL_JOURNAL, s->directory, JOURNAL) < 0 ||
			fsync(s->directory) < 0))
		rc = set_replica_file_error(s, JOURNAL, err);
	close(TAKE_FD(s->part));
	replace_replica_manifest(&s->round, NULL);
	return rc;
}

/* ---- begin and end ---- */

const Gantry__Backup *replica_store_last_manifest(const struct replica_store *s)
{
	return s->last;
}

uint64_t replica_store_age_ms(const struct replica_store *s, uint64_t now_ms)
{
	return async_replica_round_age_ms(s->witness->age, s->job->boot, now_ms);
}

int replica_store_release(struct replica_store *s, struct err *err)
{
	if ((unlinkat(s->directory, WITNESS, 0) < 0 && errno != ENOENT) || fsync(s->directory) < 0)
		return set_replica_file_error(s, WITNESS, err);
	return 0;
}

static int open_replica_state_dir(struct replica_store *s, struct err *err)
{
	_cleanup_close_ int above = -1;
	int rc = path_make_dirs(s->job->directory, 0700, err);

	if (rc < 0)
		return rc;
	s->directory = open(s->job->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (s->directory >= 0)
		above = openat(s->directory, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return above < 0 || fsync(above) < 0 ? set_replica_file_error(s, ".", err) : 0;
}

int replica_store_open(const Gantry__RoundJob *job, struct replica_store **ret, struct err *err)
{
	struct replica_store *s = mem_alloc(sizeof(*s));
	int rc;

	s->job = job;
	s->directory = s->part = -1;
	rc = open_replica_state_dir(s, err);
	for (size_t i = 0; rc == 0 && i < job->n_volumes; i++)
		rc = open_replica_volume(s, i, err);
	if (rc == 0)
		rc = read_last_replication_round(s, err) ?: replica_store_apply_journal(s, err);
	if (rc < 0)
		replica_store_close(s);
	else
		*ret = s;
	return rc;
}

void replica_store_close(struct replica_store *s)
{
	if (!s)
		return;
	for (size_t i = 0; i < s->job->n_volumes && s->disks[i]; i++)
		close_replica_volume(s, i);
	gantry__round_witness__free_unpacked(s->witness, NULL);
	if (s->part >= 0)
		close(s->part);
	if (s->directory >= 0) {
		unlinkat(s->directory, PARTIAL_JOURNAL, 0);
		close(s->directory);
	}
	replace_replica_manifest(&s->last, NULL);
	replace_replica_manifest(&s->round, NULL);
	free(s);
}
