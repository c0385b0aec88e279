#include "tests/sim/mem_pool.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SPACE_BYTES (1ull << 40)

static struct mem_files *pool_files(struct pool_fs *fs)
{
	return ((struct mem_pool *)fs)->files;
}

static int set_error(struct err *err, int errnum)
{
	return err_set(err, errnum, "%s", strerror(errnum));
}

static struct mem_file *find_entry(struct mem_files *files, const char *path, size_t len)
{
	for (size_t i = 0; i < files->n; i++)
		if (!strncmp(files->list[i].path, path, len) && !files->list[i].path[len])
			return &files->list[i];
	return NULL;
}

/* A file of that name; else what a file system would say. */
static struct mem_file *lookup_file(struct pool_fs *fs, const char *name, int *ret_errnum)
{
	struct mem_file *f = find_entry(pool_files(fs), name, strlen(name));

	*ret_errnum = !f ? ENOENT : f->is_directory ? EISDIR : 0;
	return *ret_errnum ? NULL : f;
}

/* 0: the directory that would hold name is there. */
static int parent_error(struct mem_files *files, const char *name)
{
	const char *slash = strrchr(name, '/');
	const struct mem_file *parent = slash ? find_entry(files, name, (size_t)(slash - name)) : NULL;

	if (!slash)
		return 0;
	return !parent ? ENOENT : parent->is_directory ? 0 : ENOTDIR;
}

/* The last part of path if it lies directly in the directory. */
static const char *name_in_directory(const char *path, const char *directory)
{
	size_t len = strlen(directory);

	return !strncmp(path, directory, len) && path[len] == '/' && !strchr(path + len + 1, '/') ? path + len + 1
												  : NULL;
}

static int add_entry(struct mem_files *files, const char *name, bool is_directory, const void *data, size_t len,
		     struct err *err)
{
	int errnum = parent_error(files, name);
	struct mem_file *f;

	if (errnum)
		return set_error(err, errnum);
	if (find_entry(files, name, strlen(name)))
		return set_error(err, EEXIST);
	if (files->n == files->cap) {
		files->cap = files->cap ? 2 * files->cap : 4;
		files->list = mem_realloc(files->list, files->cap * sizeof(*files->list));
	}
	f = &files->list[files->n++];
	*f = (struct mem_file){.path = str_dup(name), .is_directory = is_directory};
	buf_append(&f->data, data, len);
	files->version++;
	return 0;
}

static void remove_entry(struct mem_files *files, struct mem_file *f)
{
	free(f->path);
	buf_free(&f->data);
	memmove(f, f + 1, (size_t)(files->list + files->n - f - 1) * sizeof(*f));
	files->n--;
	files->version++;
}

static void mem_close(struct pool_fs *fs)
{
	free(fs);
}

static int mem_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	int errnum;
	const struct mem_file *f = lookup_file(fs, name, &errnum);

	if (!f)
		return set_error(err, errnum);
	buf_append(ret, f->data.data, f->data.len < max ? f->data.len : max);
	return 0;
}

static int mem_create(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return add_entry(pool_files(fs), name, false, data, len, err);
}

/* In place: what lies behind it stays. */
static int mem_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	int errnum;
	struct mem_file *f = lookup_file(fs, name, &errnum);

	if (!f)
		return set_error(err, errnum);
	if (len > f->data.len) {
		f->data.len = 0;
		buf_append(&f->data, data, len);
	} else if (len) {
		memcpy(f->data.data, data, len);
	}
	pool_files(fs)->version++;
	return 0;
}

static int mem_remove(struct pool_fs *fs, const char *name, struct err *err)
{
	int errnum;
	struct mem_file *f = lookup_file(fs, name, &errnum);

	if (!f)
		return set_error(err, errnum);
	remove_entry(pool_files(fs), f);
	return 0;
}

static int mem_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	const struct mem_file *f = find_entry(pool_files(fs), name, strlen(name));

	if (!f)
		return set_error(err, ENOENT);
	*ret = f->data.len;
	return 0;
}

static int directory_error(struct mem_files *files, const char *name)
{
	const struct mem_file *f = find_entry(files, name, strlen(name));

	return !f ? ENOENT : f->is_directory ? 0 : ENOTDIR;
}

static int mem_list(struct pool_fs *fs, const char *directory, int (*add_name)(void *data, const char *name),
		    void *data, struct err *err)
{
	const struct mem_files *files = pool_files(fs);
	int errnum = directory_error(pool_files(fs), directory), rc = 0;

	if (errnum)
		return set_error(err, errnum);
	for (size_t i = 0; i < files->n && rc == 0; i++) {
		const char *name = name_in_directory(files->list[i].path, directory);

		rc = name ? add_name(data, name) : 0;
	}
	return rc;
}

static int mem_mkdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return add_entry(pool_files(fs), name, true, NULL, 0, err);
}

static int mem_rmdir(struct pool_fs *fs, const char *name, struct err *err)
{
	struct mem_files *files = pool_files(fs);
	int errnum = directory_error(files, name);

	for (size_t i = 0; !errnum && i < files->n; i++)
		errnum = name_in_directory(files->list[i].path, name) ? ENOTEMPTY : 0;
	if (errnum)
		return set_error(err, errnum);
	remove_entry(files, find_entry(files, name, strlen(name)));
	return 0;
}

static int mem_sync(struct pool_fs *fs, const char *name, struct err *err)
{
	return find_entry(pool_files(fs), name, strlen(name)) ? 0 : set_error(err, ENOENT);
}

static int mem_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	*ret_total = *ret_free = SPACE_BYTES;
	return 0;
}

static const struct pool_fs_ops mem_ops = {
	.close = mem_close,
	.read = mem_read,
	.create = mem_create,
	.overwrite = mem_overwrite,
	.remove = mem_remove,
	.size = mem_size,
	.list = mem_list,
	.mkdir = mem_mkdir,
	.rmdir = mem_rmdir,
	.sync = mem_sync,
	.space = mem_space,
};

void mem_pool_init(struct mem_pool *p, char *name, struct mem_files *files)
{
	*p = (struct mem_pool){.fs = {.ops = &mem_ops, .pool_name = name}, .files = files};
}

void mem_files_clear(struct mem_files *files)
{
	while (files->n)
		remove_entry(files, &files->list[files->n - 1]);
	free(files->list);
	*files = (struct mem_files){0};
}
