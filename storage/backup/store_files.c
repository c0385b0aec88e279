/* A repository in a directory or on an NFS server, by the drivers of storage pools. An object is written under a
 * temporary name in the directory new/, and renamed when it is complete. */
#include <errno.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "storage/backup/repo_store.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "storage/driver.h"
#include "storage/pool_fs.h"
#include "storage/pool_modes.h"

#define NEW_DIRECTORY "new"
#define NEW_KEPT_S (24 * 3600) /* nobody takes so long to write one object */
#define PUT_TRIES 3

struct store_files {
	struct store store;
	struct pool_fs *fs;
	uint64_t writer, written; /* make temporary names unique */
};

static struct pool_fs *file_repo_pool_fs(struct store *s)
{
	return ((struct store_files *)s)->fs;
}

static int prefix_error_with_object_name(const char *name, int rc, struct err *err)
{
	return rc < 0 ? err_prefix(err, rc == -ESTALE ? -EIO : rc, "'%s'", name) : 0;
}

static void file_repo_close(struct store *s)
{
	pool_fs_close(file_repo_pool_fs(s));
	free(s);
}

/* Makes the directories of a name that do not exist. */
static int make_repo_object_dirs(struct pool_fs *fs, const char *name, struct err *err)
{
	for (const char *slash = strchr(name, '/'); slash; slash = strchr(slash + 1, '/')) {
		_cleanup_free_ char *directory = str_printf("%.*s", (int)(slash - name), name);
		int rc = fs->ops->mkdir(fs, directory, err);

		if (rc < 0 && rc != -EEXIST)
			return rc;
	}
	return 0;
}

static int file_repo_try_put_object(struct store_files *f, const char *name, const void *data, size_t len,
				    struct err *err)
{
	_cleanup_free_ char *new = str_printf(NEW_DIRECTORY "/%" PRIu64 "-%016" PRIx64 "-%" PRIu64,
					      (uint64_t)time(NULL), f->writer, f->written++);
	struct pool_fs *fs = f->fs;
	int rc = fs->ops->create(fs, new, data, len, err);

	if (rc == 0)
		rc = fs->ops->rename(fs, new, name, err);
	if (rc == -ENOENT) {
		rc = make_repo_object_dirs(fs, name, err);
		if (rc == 0)
			rc = fs->ops->rename(fs, new, name, err);
	}
	if (rc < 0)
		fs->ops->remove(fs, new, NULL);
	return rc;
}

/* -ENOENT: the first object. -EEXIST: an NFS server has created the file, but its answer was lost. */
static int file_repo_put_object(struct store *s, const char *name, const void *data, size_t len, struct err *err)
{
	struct store_files *f = (struct store_files *)s;
	int rc = file_repo_try_put_object(f, name, data, len, err);

	for (int i = 1; i < PUT_TRIES && (rc == -ENOENT || rc == -EEXIST); i++) {
		rc = make_repo_object_dirs(f->fs, NEW_DIRECTORY "/", err);
		if (rc == 0)
			rc = file_repo_try_put_object(f, name, data, len, err);
	}
	return prefix_error_with_object_name(name, rc, err);
}

static int file_repo_get_object(struct store *s, const char *name, size_t max, struct buf *ret, struct err *err)
{
	struct pool_fs *fs = file_repo_pool_fs(s);
	size_t before = ret->len;
	int rc = fs->ops->read(fs, name, max + 1, ret, err);

	if (rc == 0 && ret->len - before > max)
		rc = err_set(err, EFBIG, "it is larger than %zu bytes", max);
	if (rc < 0)
		ret->len = before;
	return prefix_error_with_object_name(name, rc, err);
}

static int file_repo_object_exists(struct store *s, const char *name, uint64_t *ret_size, struct err *err)
{
	uint64_t size = 0;
	int rc = file_repo_pool_fs(s)->ops->size(file_repo_pool_fs(s), name, &size, err);

	if (rc == 0 && ret_size)
		*ret_size = size;
	return prefix_error_with_object_name(name, rc, err);
}

static int file_repo_remove_object(struct store *s, const char *name, struct err *err)
{
	int rc = file_repo_pool_fs(s)->ops->remove(file_repo_pool_fs(s), name, err);

	return rc == -ENOENT ? 0 : prefix_error_with_object_name(name, rc, err);
}

static int file_repo_get_space(struct store *s, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	return file_repo_pool_fs(s)->ops->space(file_repo_pool_fs(s), ret_total, ret_free, err);
}

/* ---- listing ---- */

struct listing {
	const char *directory;
	int (*add)(void *data, const char *name, uint64_t size);
	void *data;
	char **directories; /* those in it */
	size_t n_directories;
	bool has_directories;
};

static int on_repo_directory_entry(void *data, const char *name)
{
	struct listing *l = data;
	char path[LIMIT_PATH_CHARS];

	if ((size_t)snprintf(path, sizeof(path), "%s/%s", l->directory, name) >= sizeof(path))
		return 0; /* not ours */
	if (!l->has_directories)
		return l->add(l->data, path, 0);
	l->directories = mem_realloc(l->directories,
				     mem_round_up_array_capacity(l->n_directories + 1) * sizeof(*l->directories));
	l->directories[l->n_directories++] = str_dup(path);
	return 0;
}

/* -ENOTDIR: a file of somebody else among the directories. */
static int list_repo_directory(struct pool_fs *fs, struct listing *l, struct err *err)
{
	int rc = fs->ops->list(fs, l->directory, on_repo_directory_entry, l, err);

	return rc == -ENOENT || rc == -ENOTDIR ? 0 : prefix_error_with_object_name(l->directory, rc, err);
}

static int file_repo_list_objects(struct store *s, const char *directory,
				  int (*add)(void *data, const char *name, uint64_t size), void *data, struct err *err)
{
	struct listing top = {.directory = directory, .add = add, .data = data};
	int rc;

	top.has_directories = strcmp(directory, "chunks") == 0 || strcmp(directory, "backups") == 0;
	rc = list_repo_directory(file_repo_pool_fs(s), &top, err);
	for (size_t i = 0; i < top.n_directories && rc == 0; i++)
		rc = list_repo_directory(file_repo_pool_fs(s),
					 &(struct listing){.directory = top.directories[i], .add = add, .data = data},
					 err);
	pool_fs_free_list(top.directories, top.n_directories);
	return rc;
}

/* ---- opening ---- */

static const struct store_ops files_ops = {
	.close = file_repo_close,
	.put = file_repo_put_object,
	.get = file_repo_get_object,
	.exists = file_repo_object_exists,
	.remove = file_repo_remove_object,
	.list = file_repo_list_objects,
	.space = file_repo_get_space,
};

/* Removes what writers that failed have left. */
static void remove_stale_repo_temp_files(struct store *s)
{
	struct pool_fs *fs = file_repo_pool_fs(s);
	struct listing l = {.directory = NEW_DIRECTORY, .has_directories = true};
	uint64_t now = (uint64_t)time(NULL), made;

	fs->ops->list(fs, NEW_DIRECTORY, on_repo_directory_entry, &l, NULL);
	for (size_t i = 0; i < l.n_directories; i++) {
		const char *name = l.directories[i] + strlen(NEW_DIRECTORY "/");

		if (str_parse_number(&name, &made) && made + NEW_KEPT_S < now)
			fs->ops->remove(fs, l.directories[i], NULL);
	}
	pool_fs_free_list(l.directories, l.n_directories);
}

/* Closes the directories, and with them the objects, of which there may be millions. */
static void repair_repo_modes(struct pool_fs *fs)
{
	static const char *const names[] = {"gantry-repository", "chunks",     "backups", "runs", "seen", "avoid",
					    "reserve",		 NEW_DIRECTORY};

	pool_modes_close_root(fs);
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (pool_modes_make_private(fs, names[i], NULL) == -ETIMEDOUT)
			return;
}

int store_files_open_repo(const Gantry__Repository *r, struct store **ret, struct err *err)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;
	bool is_directory = strncmp(r->url, "dir:", 4) == 0;
	struct store_files *f;
	struct pool_fs *fs;
	int rc;

	pool.name = r->name;
	pool.type = is_directory ? GANTRY__POOL_TYPE__POOL_TYPE_DIR : GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	pool.target = is_directory ? r->url + 4 : r->url;
	rc = pool_driver(&pool)->open(&pool, &fs, err);
	if (rc < 0)
		return rc;
	f = mem_alloc(sizeof(*f));
	f->store.ops = &files_ops;
	f->fs = fs;
	if (RAND_bytes((uint8_t *)&f->writer, sizeof(f->writer)) != 1)
		abort();
	repair_repo_modes(fs);
	remove_stale_repo_temp_files(&f->store);
	*ret = &f->store;
	return 0;
}
