/* A repository in a folder or on an NFS server, by the drivers of storage pools. An object is written under a temporary
 * name in the folder new/, and renamed when it is complete. */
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

#define NEW_FOLDER "new"
#define NEW_KEPT_S (24 * 3600) /* nobody takes so long to write one object */
#define PUT_TRIES 3

struct store_files {
	struct store store;
	struct pool_fs *fs;
	uint64_t writer, written; /* make temporary names unique */
};

static struct pool_fs *fs_of(struct store *s)
{
	return ((struct store_files *)s)->fs;
}

static int named(const char *name, int rc, struct err *err)
{
	return rc < 0 ? err_prefix(err, rc == -ESTALE ? -EIO : rc, "'%s'", name) : 0;
}

static void files_close(struct store *s)
{
	pool_fs_close(fs_of(s));
	free(s);
}

/* Makes the folders of a name that do not exist. */
static int make_folders(struct pool_fs *fs, const char *name, struct err *err)
{
	for (const char *slash = strchr(name, '/'); slash; slash = strchr(slash + 1, '/')) {
		_cleanup_free_ char *folder = str_printf("%.*s", (int)(slash - name), name);
		int rc = fs->ops->mkdir(fs, folder, err);

		if (rc < 0 && rc != -EEXIST)
			return rc;
	}
	return 0;
}

static int try_put(struct store_files *f, const char *name, const void *data, size_t len, struct err *err)
{
	_cleanup_free_ char *new = str_printf(NEW_FOLDER "/%" PRIu64 "-%016" PRIx64 "-%" PRIu64, (uint64_t)time(NULL),
					      f->writer, f->written++);
	struct pool_fs *fs = f->fs;
	int rc = fs->ops->create(fs, new, data, len, err);

	if (rc == 0)
		rc = fs->ops->rename(fs, new, name, err);
	if (rc == -ENOENT) {
		rc = make_folders(fs, name, err);
		if (rc == 0)
			rc = fs->ops->rename(fs, new, name, err);
	}
	if (rc < 0)
		fs->ops->remove(fs, new, NULL);
	return rc;
}

/* -ENOENT: the first object. -EEXIST: an NFS server has created the file, but its answer was lost. */
static int files_put(struct store *s, const char *name, const void *data, size_t len, struct err *err)
{
	struct store_files *f = (struct store_files *)s;
	int rc = try_put(f, name, data, len, err);

	for (int i = 1; i < PUT_TRIES && (rc == -ENOENT || rc == -EEXIST); i++) {
		rc = make_folders(f->fs, NEW_FOLDER "/", err);
		if (rc == 0)
			rc = try_put(f, name, data, len, err);
	}
	return named(name, rc, err);
}

static int files_get(struct store *s, const char *name, size_t max, struct buf *ret, struct err *err)
{
	struct pool_fs *fs = fs_of(s);
	size_t before = ret->len;
	int rc = fs->ops->read(fs, name, max + 1, ret, err);

	if (rc == 0 && ret->len - before > max)
		rc = err_set(err, EFBIG, "it is larger than %zu bytes", max);
	if (rc < 0)
		ret->len = before;
	return named(name, rc, err);
}

static int files_exists(struct store *s, const char *name, uint64_t *ret_size, struct err *err)
{
	uint64_t size = 0;
	int rc = fs_of(s)->ops->size(fs_of(s), name, &size, err);

	if (rc == 0 && ret_size)
		*ret_size = size;
	return named(name, rc, err);
}

static int files_remove(struct store *s, const char *name, struct err *err)
{
	int rc = fs_of(s)->ops->remove(fs_of(s), name, err);

	return rc == -ENOENT ? 0 : named(name, rc, err);
}

/* ---- listing ---- */

struct listing {
	const char *folder;
	int (*add)(void *data, const char *name, uint64_t size);
	void *data;
	char **folders; /* those in it */
	size_t n_folders;
	bool has_folders;
};

static int list_one(void *data, const char *name)
{
	struct listing *l = data;
	char path[LIMIT_PATH_CHARS];

	if ((size_t)snprintf(path, sizeof(path), "%s/%s", l->folder, name) >= sizeof(path))
		return 0; /* not ours */
	if (!l->has_folders)
		return l->add(l->data, path, 0);
	l->folders = mem_realloc(l->folders, mem_room(l->n_folders + 1) * sizeof(*l->folders));
	l->folders[l->n_folders++] = str_dup(path);
	return 0;
}

/* -ENOTDIR: a file of somebody else among the folders. */
static int list_folder(struct pool_fs *fs, struct listing *l, struct err *err)
{
	int rc = fs->ops->list(fs, l->folder, list_one, l, err);

	return rc == -ENOENT || rc == -ENOTDIR ? 0 : named(l->folder, rc, err);
}

static int files_list(struct store *s, const char *folder, int (*add)(void *data, const char *name, uint64_t size),
		      void *data, struct err *err)
{
	struct listing top = {.folder = folder, .add = add, .data = data};
	int rc;

	top.has_folders = strcmp(folder, "chunks") == 0 || strcmp(folder, "backups") == 0;
	rc = list_folder(fs_of(s), &top, err);
	for (size_t i = 0; i < top.n_folders && rc == 0; i++)
		rc = list_folder(fs_of(s), &(struct listing){.folder = top.folders[i], .add = add, .data = data}, err);
	pool_fs_free_list(top.folders, top.n_folders);
	return rc;
}

/* ---- opening ---- */

static const struct store_ops files_ops = {
	.close = files_close,
	.put = files_put,
	.get = files_get,
	.exists = files_exists,
	.remove = files_remove,
	.list = files_list,
};

/* Removes what writers that failed have left. */
static void tidy(struct store *s)
{
	struct pool_fs *fs = fs_of(s);
	struct listing l = {.folder = NEW_FOLDER, .has_folders = true};
	uint64_t now = (uint64_t)time(NULL), made;

	fs->ops->list(fs, NEW_FOLDER, list_one, &l, NULL);
	for (size_t i = 0; i < l.n_folders; i++) {
		const char *name = l.folders[i] + strlen(NEW_FOLDER "/");

		if (str_take_number(&name, &made) && made + NEW_KEPT_S < now)
			fs->ops->remove(fs, l.folders[i], NULL);
	}
	pool_fs_free_list(l.folders, l.n_folders);
}

int store_files_open(const Gantry__Repository *r, struct store **ret, struct err *err)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;
	bool is_folder = strncmp(r->url, "dir:", 4) == 0;
	struct store_files *f;
	struct pool_fs *fs;
	int rc;

	pool.name = r->name;
	pool.type = is_folder ? GANTRY__POOL_TYPE__POOL_TYPE_DIR : GANTRY__POOL_TYPE__POOL_TYPE_NFS;
	pool.target = is_folder ? r->url + 4 : r->url;
	rc = pool_driver(&pool)->open(&pool, &fs, err);
	if (rc < 0)
		return rc;
	f = mem_alloc(sizeof(*f));
	f->store.ops = &files_ops;
	f->fs = fs;
	if (RAND_bytes((uint8_t *)&f->writer, sizeof(f->writer)) != 1)
		abort();
	tidy(&f->store);
	*ret = &f->store;
	return 0;
}
