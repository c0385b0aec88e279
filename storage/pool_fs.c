#include "storage/pool_fs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/limits.h"
#include "storage/driver.h"

void pool_fs_close(struct pool_fs *fs)
{
	if (!fs)
		return;
	pool_fs_close(fs->leases);
	free(fs->pool_name);
	fs->ops->close(fs); /* frees fs */
}

const char *pool_fs_pool_name(const struct pool_fs *fs)
{
	return fs->pool_name;
}

/* Names come from users: none may lead out of the pool. */
int pool_fs__check_file_name(const struct pool_fs *fs, const char *name, struct err *err)
{
	for (const char *p = name;; p++) {
		size_t len = strcspn(p, "/");

		if (len == 0 || (len == 1 && p[0] == '.') || (len == 2 && p[0] == '.' && p[1] == '.'))
			return err_set(err, EINVAL, "pool '%s': '%s' is not a name within the pool", fs->pool_name,
				       name);
		p += len;
		if (!*p)
			return 0;
	}
}

int pool_fs__prefix_error(const struct pool_fs *fs, const char *name, int rc, struct err *err)
{
	/* A stale file handle must never look like a lost lease, for which domains are killed. */
	if (rc == -ESTALE)
		rc = -EIO;
	return rc < 0 ? err_prefix(err, rc, "pool '%s': '%s'", fs->pool_name, name) : rc;
}

bool pool_fs__should_clear_mode(unsigned mode, unsigned bits)
{
	return (mode & bits) && (S_ISREG(mode) || (S_ISDIR(mode) && !(mode & S_ISVTX)));
}

/* Asks the kind of pool for one operation on the file `name`. */
#define ON_FILE(operation, ...)                                                                                        \
	({                                                                                                             \
		int rc_ = pool_fs__check_file_name(fs, name, err);                                                     \
		rc_ < 0 ? rc_ : pool_fs__prefix_error(fs, name, fs->ops->operation(fs, name, __VA_ARGS__), err);       \
	})

int pool_fs_read_head(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	return ON_FILE(read, max, ret, err);
}

int pool_fs_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	size_t before = ret->len;
	int rc = pool_fs_read_head(fs, name, max + 1, ret, err);

	if (rc == 0 && ret->len - before > max) {
		ret->len = before;
		rc = err_set(err, EFBIG, "pool '%s': '%s' is larger than %zu bytes", fs->pool_name, name, max);
	}
	return rc;
}

int pool_fs_create_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return ON_FILE(create, data, len, err);
}

int pool_fs_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return ON_FILE(overwrite, data, len, err);
}

int pool_fs_remove_file(struct pool_fs *fs, const char *name, struct err *err)
{
	return ON_FILE(remove, err);
}

int pool_fs_file_exists(struct pool_fs *fs, const char *name, uint64_t *ret_size, struct err *err)
{
	uint64_t size = 0;
	int rc = ON_FILE(size, &size, err);

	if (rc == 0 && ret_size)
		*ret_size = size;
	return rc;
}

struct listing {
	char **names;
	size_t n, cap;
};

static int add_to_pool_dir_listing(void *data, const char *name)
{
	struct listing *l = data;

	if (l->n == LIMIT_POOL_DIRECTORY_ENTRIES)
		return -E2BIG;
	if (l->n == l->cap) {
		l->cap = l->cap ? 2 * l->cap : 16;
		l->names = mem_realloc(l->names, l->cap * sizeof(*l->names));
	}
	l->names[l->n++] = str_dup(name);
	return 0;
}

int pool_fs_list(struct pool_fs *fs, const char *directory, char ***ret, size_t *ret_n, struct err *err)
{
	struct listing l = {0};
	int rc = pool_fs__check_file_name(fs, directory, err);

	if (rc < 0)
		return rc;
	rc = fs->ops->list(fs, directory, add_to_pool_dir_listing, &l, err);
	if (rc == -E2BIG)
		err_set(err, E2BIG, "more than %d names in it", LIMIT_POOL_DIRECTORY_ENTRIES);
	if (rc < 0) {
		pool_fs_free_list(l.names, l.n);
		return pool_fs__prefix_error(fs, directory, rc, err);
	}
	*ret = l.names;
	*ret_n = l.n;
	return 0;
}

void pool_fs_free_list(char **list, size_t n)
{
	for (size_t i = 0; i < n; i++)
		free(list[i]);
	free(list);
}

int pool_fs_mkdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return ON_FILE(mkdir, err);
}

int pool_fs_rmdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return ON_FILE(rmdir, err);
}

int pool_fs_fsync_file(struct pool_fs *fs, const char *name, struct err *err)
{
	return ON_FILE(sync, err);
}

int pool_fs_rename(struct pool_fs *fs, const char *from, const char *to, struct err *err)
{
	int rc = pool_fs__check_file_name(fs, from, err);

	if (rc == 0)
		rc = pool_fs__check_file_name(fs, to, err);
	return rc < 0 ? rc : pool_fs__prefix_error(fs, from, fs->ops->rename(fs, from, to, err), err);
}

int pool_fs_get_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	uint64_t total = 0, available = 0;
	int rc = fs->ops->space(fs, &total, &available, err);

	if (rc < 0)
		return err_prefix(err, rc, "pool '%s'", fs->pool_name);
	*ret_total = total;
	*ret_free = available;
	return 0;
}

int pool_fs_create_pool(struct pool_fs *fs, char *const *devices, size_t n, bool dry_run, struct err *err)
{
	int rc = fs->driver->volumes->make_pool ? fs->driver->volumes->make_pool(fs, devices, n, dry_run, err)
						: err_set(err, EINVAL, "a pool of files needs no --create");

	return rc < 0 ? err_prefix(err, rc, "pool '%s'", fs->pool_name) : 0;
}

int pool_fs_deactivate(struct pool_fs *fs, struct err *err)
{
	return fs->driver->volumes->leave_pool ? fs->driver->volumes->leave_pool(fs, err) : 0;
}

bool pool_fs_allows_insecure_port(struct pool_fs *fs)
{
	return !fs->ops->takes_any_port || fs->ops->takes_any_port(fs);
}
