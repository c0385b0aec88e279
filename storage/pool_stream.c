#include "storage/pool_stream.h"

#include <errno.h>
#include <stdlib.h>

#include "storage/driver.h"

/* Keeps the last sync short: the guest is paused meanwhile. */
#define SYNC_EVERY_BYTES (64u << 20)

struct pool_stream {
	struct pool_fs *fs;
	char *name;
	uint64_t offset, synced;
};

static int begin_pool_file_stream(struct pool_fs *fs, const char *name, bool create, struct pool_stream **ret,
				  struct err *err)
{
	struct pool_stream *s;
	int rc = pool_fs__check_file_name(fs, name, err);

	if (rc < 0)
		return rc;
	rc = fs->ops->stream_open(fs, name, create, err);
	if (rc < 0)
		return pool_fs__prefix_error(fs, name, rc, err);
	s = mem_alloc(sizeof(*s));
	s->fs = fs;
	s->name = str_dup(name);
	*ret = s;
	return 0;
}

int pool_stream_create_file(struct pool_fs *fs, const char *name, struct pool_stream **ret, struct err *err)
{
	return begin_pool_file_stream(fs, name, true, ret, err);
}

int pool_stream_open_file(struct pool_fs *fs, const char *name, struct pool_stream **ret, struct err *err)
{
	return begin_pool_file_stream(fs, name, false, ret, err);
}

int pool_stream_fsync(struct pool_stream *s, struct err *err)
{
	int rc = s->fs->ops->stream_sync(s->fs, err);

	s->synced = s->offset;
	return pool_fs__prefix_error(s->fs, s->name, rc, err);
}

int pool_stream_write(struct pool_stream *s, const void *data, size_t len, struct err *err)
{
	int rc = s->fs->ops->stream_write(s->fs, s->offset, data, len, err);

	if (rc < 0)
		return pool_fs__prefix_error(s->fs, s->name, rc, err);
	s->offset += len;
	return s->offset - s->synced >= SYNC_EVERY_BYTES ? pool_stream_fsync(s, err) : 0;
}

ssize_t pool_stream_read(struct pool_stream *s, void *into, size_t max, struct err *err)
{
	size_t got = 0;
	int rc = s->fs->ops->stream_read(s->fs, s->offset, into, max, &got, err);

	if (rc < 0)
		return pool_fs__prefix_error(s->fs, s->name, rc, err);
	s->offset += got;
	return (ssize_t)got;
}

void pool_stream_close(struct pool_stream *s)
{
	if (!s)
		return;
	s->fs->ops->stream_close(s->fs);
	free(s->name);
	free(s);
}
