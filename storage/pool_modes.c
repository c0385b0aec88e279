#include "storage/pool_modes.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/firmware_store.h"
#include "storage/driver.h"
#include "storage/lease.h"
#include "storage/pool_marker.h"

#define IMAGES "*@(.raw|.qcow2)"
#define OWN_FILES "@(" IMAGES "@(" VOLUME_HALF "|.made)|*" FIRMWARE_STORE_END "?(" VOLUME_HALF "|.made))"

int pool_modes_make_private(struct pool_fs *fs, const char *name, struct err *err)
{
	struct err why;
	int rc = fs->ops->clear_mode ? fs->ops->clear_mode(fs, name, S_IRWXG | S_IRWXO, &why) : 0;

	return rc == 0 || rc == -ENOENT || rc == -EROFS ? 0 : err_set(err, -rc, "'%s': %s", name, why.text);
}

void pool_modes_close_root(struct pool_fs *fs)
{
	if (fs->ops->clear_mode)
		fs->ops->clear_mode(fs, ".", S_IROTH | S_IWOTH, NULL);
}

static int collect_file_name(void *names, const char *name)
{
	buf_append(names, name, strlen(name) + 1);
	return 0;
}

/* Returns 1 if the image has had a lease, 0 if not, or a negative errno. One without may be the disk of a guest that
 * runs on another hypervisor, as before a takeover. */
static int was_image_leased(struct pool_fs *fs, const char *name, struct err *err)
{
	_cleanup_free_ char *leases = str_printf(LEASE_DIRECTORY "/%.*s", (int)(strrchr(name, '.') - name), name);
	struct buf names = {0};
	struct err why;
	int rc = fs->ops->list(fs, leases, collect_file_name, &names, &why);

	buf_free(&names);
	return rc == 0 || rc == -ENOENT ? rc == 0 : err_set(err, -rc, "'%s': %s", leases, why.text);
}

/* Returns how many levels of a top-level name are Gantry's; 0: it is somebody else's; negative: an errno. */
static int count_own_levels(struct pool_fs *fs, const char *name, struct err *err)
{
	if (fnmatch(IMAGES, name, FNM_EXTMATCH) == 0)
		return was_image_leased(fs, name, err);
	if (strcmp(name, LEASE_DIRECTORY) == 0)
		return 3;
	return strcmp(name, POOL_MARK_DIRECTORY) == 0 ? 2 : fnmatch(OWN_FILES, name, FNM_EXTMATCH) == 0;
}

/* directory: NULL for that of the pool. */
static int repair_modes_below(struct pool_fs *fs, const char *directory, int levels, struct err *err)
{
	struct buf names = {0};
	int rc = fs->ops->list(fs, directory ?: ".", collect_file_name, &names, err);

	for (size_t at = 0; rc != -ETIMEDOUT && at < names.len; at += strlen((char *)names.data + at) + 1) {
		const char *name = (char *)names.data + at;
		_cleanup_free_ char *path = directory ? str_printf("%s/%s", directory, name) : str_dup(name);
		int own = directory ? levels : count_own_levels(fs, name, err);

		if (own < 0)
			rc = own;
		if (own > 0)
			rc = pool_modes_make_private(fs, path, err) ?: rc;
		if (own > 1)
			rc = repair_modes_below(fs, path, own - 1, err) ?: rc;
	}
	buf_free(&names);
	return rc == -ENOENT || rc == -ENOTDIR ? 0 : rc;
}

int pool_modes_repair(struct pool_fs *fs, struct err *err)
{
	pool_modes_close_root(fs);
	return fs->ops->clear_mode ? repair_modes_below(fs, NULL, 0, err) : 0;
}
