#include "storage/backup/program/disk_source.h"

#include <errno.h>
#include <libnbd.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/sandbox/sandbox.h"

#define STATUS_BYTES (1u << 30) /* of a disk per question about its extents */
#define READ_BYTES (256u << 10)
#define DIRTY_BITMAP "qemu:dirty-bitmap:"

/* libnbd keeps the last error of each thread. */
static int set_nbd_error(struct err *err)
{
	return err_set(err, nbd_get_errno() ?: EIO, "cannot read the disk from QEMU: %s", nbd_get_error());
}

static void close_source_disk_nbd(struct nbd_handle **nbd)
{
	nbd_close(*nbd);
}

/* Without locks: a domain that starts must not have to wait for the end of this qemu-nbd. */
static int serve_volume(struct nbd_handle *nbd, const Gantry__RoundVolume *v)
{
	_cleanup_free_ char *parent = str_printf("--die-with-parent=%d", (int)getpid());
	struct buf options = {0};
	int rc;

	buf_printf(&options, "driver=%s,force-share=on,file.filename=",
		   v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 ? "qcow2" : "raw");
	for (const char *c = v->path; *c; c++)
		buf_printf(&options, "%c%s", *c, *c == ',' ? "," : "");
	const char *argv[] = {sandbox_program(), parent,	"--descriptors=4", "--read",	      v->path,
			      "qemu-nbd",	 "--read-only", "--image-opts",	   buf_str(&options), NULL};
	rc = nbd_connect_systemd_socket_activation(nbd, (char **)argv);
	buf_free(&options);
	return rc;
}

/* context: what block status tells; NULL: nothing */
static int connect_source_disk_nbd(const Gantry__BackupSource *source, const char *context, struct nbd_handle **ret,
				   struct err *err)
{
	__attribute__((cleanup(close_source_disk_nbd))) struct nbd_handle *nbd = nbd_create();

	if (!nbd || nbd_set_export_name(nbd, source->export) < 0 ||
	    (context && nbd_add_meta_context(nbd, context) < 0) ||
	    (source->volume ? serve_volume(nbd, source->volume) : nbd_connect_unix(nbd, source->socket)) < 0)
		return set_nbd_error(err);
	*ret = TAKE_PTR(nbd);
	return 0;
}

int disk_source_open_nbd(const Gantry__BackupSource *source, struct nbd_handle **ret, struct err *err)
{
	return connect_source_disk_nbd(source, NULL, ret, err);
}

void disk_source_close_nbd(struct nbd_handle *nbd)
{
	nbd_close(nbd);
}

int disk_source_get_nbd_size(const Gantry__BackupSource *source, uint64_t *ret, struct err *err)
{
	__attribute__((cleanup(close_source_disk_nbd))) struct nbd_handle *nbd = NULL;
	int rc = connect_source_disk_nbd(source, NULL, &nbd, err);
	int64_t size = rc ? 0 : nbd_get_size(nbd);

	if (rc || size < 0)
		return rc ?: set_nbd_error(err);
	*ret = (uint64_t)size;
	return 0;
}

int disk_source_read_nbd(struct nbd_handle *nbd, void *into, size_t len, uint64_t offset, struct err *err)
{
	uint8_t *to = into;

	for (size_t at = 0, n; at < len; at += n) {
		n = len - at < READ_BYTES ? len - at : READ_BYTES;
		if (nbd_pread(nbd, to + at, n, offset + at, 0) < 0)
			return set_nbd_error(err);
	}
	return 0;
}

struct map {
	uint8_t *chunks;
	uint32_t chunk_bytes;
	uint64_t size, at; /* at: end of what the server has described */
	uint8_t flag;	   /* CHUNK_DATA or CHUNK_DIRTY */
};

static void flag_chunks_in_nbd_extent(const struct map *m, uint64_t offset, uint64_t end)
{
	for (uint64_t c = offset / m->chunk_bytes; c * m->chunk_bytes < end; c++)
		m->chunks[c] |= m->flag;
}

/* Called for each context with pairs of a length and flags. */
static int on_nbd_block_status_extents(void *data, const char *context, uint64_t offset, uint32_t *extents, size_t n,
				       int *error)
{
	struct map *m = data;

	for (size_t i = 0; i + 1 < n && offset < m->size; i += 2) {
		uint64_t end = offset + extents[i] < m->size ? offset + extents[i] : m->size;
		bool dirty = extents[i + 1] & 1, zero = extents[i + 1] & LIBNBD_STATE_ZERO;

		if (m->flag == CHUNK_DIRTY ? dirty : !zero)
			flag_chunks_in_nbd_extent(m, offset, end);
		offset = end;
	}
	m->at = offset;
	return 0;
}

/* Asks for one context. A server that does not have it has said nothing about any chunk: all get the flag. */
static int query_nbd_block_status(const Gantry__BackupSource *source, const char *context, struct map m,
				  struct err *err)
{
	__attribute__((cleanup(close_source_disk_nbd))) struct nbd_handle *nbd = NULL;
	int rc = connect_source_disk_nbd(source, context, &nbd, err);

	if (rc)
		return rc;
	if (nbd_can_meta_context(nbd, context) <= 0)
		flag_chunks_in_nbd_extent(&m, 0, m.size);
	else
		while (m.at < m.size) {
			uint64_t from = m.at, len = m.size - from < STATUS_BYTES ? m.size - from : STATUS_BYTES;

			if (nbd_block_status(
				    nbd, len, from,
				    (nbd_extent_callback){.callback = on_nbd_block_status_extents, .user_data = &m},
				    0) < 0)
				return set_nbd_error(err);
			if (m.at <= from)
				return err_set(err, EPROTO, "QEMU does not say which parts of the disk are in use");
		}
	return 0;
}

int disk_source_map_data_and_dirty(const Gantry__BackupSource *source, uint64_t size, uint32_t chunk_bytes,
				   uint8_t *chunks, struct err *err)
{
	struct map m = {.chunks = chunks, .chunk_bytes = chunk_bytes, .size = size, .flag = CHUNK_DATA};
	int rc = query_nbd_block_status(source, LIBNBD_CONTEXT_BASE_ALLOCATION, m, err);

	m.flag = CHUNK_DIRTY;
	if (!rc && source->dirty_bitmap[0]) {
		_cleanup_free_ char *context = str_printf(DIRTY_BITMAP "%s", source->dirty_bitmap);

		rc = query_nbd_block_status(source, context, m, err);
	} else if (!rc) {
		flag_chunks_in_nbd_extent(&m, 0, size);
	}
	return rc;
}
