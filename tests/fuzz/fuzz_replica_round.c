/* What the source of an asynchronous replica sends. No block may lie outside the volume, and once the volume has a
 * complete round, only the end of another one may change it. An array stands for qemu-nbd.
 *
 * The input is a series of RoundFrame messages, each after a byte with its length. */
#include <assert.h>
#include <libnbd.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/temp_dir.h"

static uint8_t volume[128u << 10];
static unsigned writes;

static uint8_t *volume_range(uint64_t offset, size_t len)
{
	assert(offset <= sizeof(volume) && len <= sizeof(volume) - offset);
	return volume + offset;
}

#define nbd_connect_systemd_socket_activation(nbd, argv) ((void)(argv), 0)
#define nbd_get_size(nbd) ((int64_t)sizeof(volume))
#define nbd_flush(nbd, flags) 0
#define nbd_block_status(nbd, len, offset, ...) (volume_range(offset, len), (void)on_replica_zero_extent, 0)
#define nbd_pwrite(nbd, data, len, offset, flags) (memcpy(volume_range(offset, len), data, len), writes++, 0)
#define nbd_zero(nbd, len, offset, flags) (memset(volume_range(offset, len), 0, len), writes++, 0)
#include "storage/backup/program/replica_store.c"

int disk_source_read_nbd(struct nbd_handle *nbd, void *into, size_t len, uint64_t offset, struct err *err)
{
	memcpy(into, volume_range(offset, len), len);
	return 0;
}

static int store_frame(struct replica_store *s, const Gantry__RoundFrame *f)
{
	const unsigned before = writes;
	uint8_t hashes[ROUND_HASHES_BYTES];
	struct err err;
	int rc;

	if (f->step == ROUND_STEP(END))
		return replica_store_commit_update(s, f, &err) ?: replica_store_apply_journal(s, &err);
	if (f->step == ROUND_STEP(BEGIN))
		rc = replica_store_begin_update(s, f, &err);
	else if (f->step == ROUND_STEP(HASHES))
		rc = replica_store_hash_blocks(s, f, hashes, &err);
	else
		rc = replica_store_write_block(s, f, &err);
	assert(writes == before || !replica_store_last_manifest(s));
	return rc;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Gantry__RoundVolume only = GANTRY__ROUND_VOLUME__INIT;
	Gantry__RoundJob job = GANTRY__ROUND_JOB__INIT;
	struct replica_store *s = NULL;
	char directory[80];
	int rc;

	temp_dir_make(directory, sizeof(directory));
	memset(volume, 0, sizeof(volume));
	only.name = (char *)"p/v";
	job.id = 1;
	job.directory = directory;
	job.volumes = &(Gantry__RoundVolume *){&only};
	job.n_volumes = 1;
	rc = replica_store_open(&job, &s, NULL);
	assert(rc == 0);
	for (size_t at = 0; rc >= 0 && at < size && data[at] < size - at; at += 1u + data[at]) {
		_cleanup_frame_ Gantry__RoundFrame *f =
			pb_unpack(&gantry__round_frame__descriptor, data[at], data + at + 1);

		rc = f ? store_frame(s, f) : -EPROTO;
	}
	replica_store_close(s);
	/* Whatever has arrived, the replica can still be opened for a failover. */
	rc = replica_store_open(&job, &s, NULL);
	assert(rc == 0);
	replica_store_close(s);
	temp_dir_remove(directory);
	return 0;
}
