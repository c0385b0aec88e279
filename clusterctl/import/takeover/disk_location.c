#include "clusterctl/import/takeover/disk_location.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/cluster/pool_kind.h"
#include "lib/view/view_find.h"
#include "lib/base/cleanup.h"

#define CEPH "rbd:"
#define DEVICES "/dev/"
#define POOL_MARKER_NAME ".gantry-pool" /* storage/pool_marker.h */
#define RBD_ARGS_MAX 20
#define RBD_WATCH_ATTEMPTS 10
#define RBD_WATCH_RETRY_S "5"
#define POOL(x) GANTRY__POOL_TYPE__POOL_TYPE_##x

enum storage_type { STORAGE_TYPE_FILE, STORAGE_TYPE_LVM, STORAGE_TYPE_CEPH };

static enum storage_type storage_type_of_disk_path(const char *address)
{
	return source_str_has_prefix(address, CEPH)	 ? STORAGE_TYPE_CEPH
	       : source_str_has_prefix(address, DEVICES) ? STORAGE_TYPE_LVM
							 : STORAGE_TYPE_FILE;
}

static enum storage_type storage_type_of_pool(const Gantry__Pool *pool)
{
	return pool->type == POOL(CEPH)	  ? STORAGE_TYPE_CEPH
	       : pool_kind_is_block(pool) ? STORAGE_TYPE_LVM
					  : STORAGE_TYPE_FILE;
}

/* Returns the address without its beginning, as rbd and LVM name things: "POOL/IMAGE", "VG/LV". */
static const char *rbd_or_lvm_short_name(const char *address)
{
	return address + (const size_t[]){0, strlen(DEVICES), strlen(CEPH)}[storage_type_of_disk_path(address)];
}

static const char *path_basename(const char *address)
{
	const char *slash = strrchr(address, '/');

	return slash ? slash + 1 : address;
}

/* Returns all but the last part. Owner: caller. */
static char *path_dirname(const char *address)
{
	size_t len = (size_t)(path_basename(address) - address);

	return str_printf("%.*s", (int)(len > 0 ? len - 1 : 0), address);
}

/* Returns whether the path is the directory, or below it. */
static bool is_under_directory(const char *path, const char *directory)
{
	size_t len = strlen(directory);

	len -= len > 0 && directory[len - 1] == '/';
	return strncmp(path, directory, len) == 0 && (path[len] == '/' || path[len] == '\0');
}

/* Fills argv with the words and the disk's options of rbd, and returns it. */
static const char *const *build_rbd_argv(const char *argv[RBD_ARGS_MAX + 1], const json_t *disk,
					 const char *const *args)
{
	const json_t *options = json_object_get(disk, "options");
	size_t n = 0;

	for (; *args; args++)
		argv[n++] = *args;
	for (size_t i = 0; n < RBD_ARGS_MAX && json_is_string(json_array_get(options, i)); i++)
		argv[n++] = json_string_value(json_array_get(options, i));
	argv[n] = NULL;
	return argv;
}

/* Runs a command that ends with rbd's words. */
static int run_rbd(struct source *s, const json_t *disk, const char *const *args, char **ret)
{
	const char *argv[RBD_ARGS_MAX + 1];

	build_rbd_argv(argv, disk, args);
	return ret ? source_ssh_command(s, argv, ret) : source_ssh_command_with_timeout(s, argv, 0);
}

/* Runs lvs. *ret_rows is borrowed from *ret, a new reference. */
static int run_lvs(struct source *s, const char *field, const char *what, json_t **ret, const json_t **ret_rows)
{
	int rc = source_ssh_command_json(
		s, ARGV("lvm", "lvs", "--reportformat", "json", "--units", "b", "--nosuffix", "-o", field, what), ret);

	*ret_rows = json_object_get(json_array_get(json_object_get(*ret, "report"), 0), "lv");
	return rc;
}

int disk_location_exists(struct source *s, const json_t *disk, const char *key, bool *ret)
{
	const char *address = source_json_get_string(disk, key);
	_cleanup_free_ char *directory = path_dirname(rbd_or_lvm_short_name(address)), *images = NULL;
	json_auto_t *report = NULL;
	const json_t *rows = NULL;

	if (storage_type_of_disk_path(address) == STORAGE_TYPE_FILE)
		return source_has_remote_file(s, address, ret);
	int rc = storage_type_of_disk_path(address) == STORAGE_TYPE_LVM
			 ? run_lvs(s, "lv_name", directory, &report, &rows)
			 : run_rbd(s, disk, ARGV("rbd", "ls", directory), &images);
	*ret = false;
	for (size_t i = 0; i < json_array_size(rows); i++)
		*ret = *ret ||
		       strcmp(source_json_get_string(json_array_get(rows, i), "lv_name"), path_basename(address)) == 0;
	FOR_LINES (image, images) {
		*ret = *ret || strcmp(image, path_basename(address)) == 0;
	}
	return rc;
}

static int rename_source_disk(struct source *s, const json_t *disk, const char *from, const char *to)
{
	_cleanup_free_ char *group = path_dirname(rbd_or_lvm_short_name(from));

	if (storage_type_of_disk_path(from) == STORAGE_TYPE_CEPH)
		return run_rbd(s, disk, ARGV("rbd", "rename", rbd_or_lvm_short_name(from), rbd_or_lvm_short_name(to)),
			       NULL);
	if (storage_type_of_disk_path(from) == STORAGE_TYPE_LVM)
		return source_ssh_command(s, ARGV("lvm", "lvrename", group, path_basename(from), path_basename(to)),
					  NULL);
	/* Proxmox removes a machine's directory when it is empty. */
	_cleanup_free_ char *directory = path_dirname(to);
	int rc = source_ssh_command(s, ARGV("mkdir", "-p", "--", directory), NULL);
	return rc == 0 ? source_ssh_command(s, ARGV("mv", "-nT", "--", from, to), NULL) : rc;
}

/* Each client that has the image open watches it. The watch of one that was killed expires, by default after 30 s. */
static int ensure_rbd_image_unused(struct source *s, const json_t *disk, const char *address, size_t own_watchers)
{
	const char *argv[RBD_ARGS_MAX + 1];

	build_rbd_argv(argv, disk, ARGV("rbd", "status", "--format", "json", rbd_or_lvm_short_name(address)));
	for (unsigned attempt = 1;; attempt++) {
		json_auto_t *status = NULL;
		int rc = source_ssh_command_json(s, argv, &status);
		const json_t *watcher = json_array_get(json_object_get(status, "watchers"), own_watchers);

		if (rc < 0 || !watcher)
			return rc;
		if (attempt == RBD_WATCH_ATTEMPTS)
			return err_set(s->err, EBUSY, "%s is in use by %.60s: stop the machine there", address,
				       own_watchers ? "a second client (see 'rbd status')"
						    : source_json_get_string(watcher, "address"));
		rc = source_ssh_command(s, ARGV("sleep", RBD_WATCH_RETRY_S), NULL);
		if (rc < 0)
			return rc;
	}
}

int disk_location_check_locks(struct source *s, const json_t *disk, bool own_lock)
{
	/* qemu-io only takes the lock. A Xen host may not have it. */
	static const char try_lock[] = "! command -v qemu-io || qemu-io -f raw -c quit \"$1\"";
	const char *address = source_json_get_string(disk, "from");

	if (storage_type_of_disk_path(address) == STORAGE_TYPE_CEPH)
		return ensure_rbd_image_unused(s, disk, address, own_lock);
	if (own_lock || storage_type_of_disk_path(address) == STORAGE_TYPE_LVM)
		return 0;
	int rc = source_ssh_command(s, ARGV("sh", "-c", try_lock, "sh", address), NULL);
	/* -EBUSY interrupts the takeover: undoing it would start a second writer. */
	if (rc == -EIO && strstr(s->err->text, "another process"))
		return err_set(s->err, EBUSY, "%s is in use: find the host on which the machine still runs", address);
	return rc == -EIO ? err_prefix(s->err, -EBUSY, "cannot tell whether %s is in use", address) : rc;
}

/* A volume is private, but the source's QEMU may not be the file's owner. If the source may not change the mode, then
 * neither could the cluster. */
static int restore_source_file_mode(struct source *s, const json_t *disk, const char *path)
{
	const unsigned mode = (unsigned)json_integer_value(json_object_get(disk, "mode")) & ACCESSPERMS;
	_cleanup_free_ char *octal = str_printf("%o", mode);
	int rc = mode ? source_ssh_command(s, ARGV("chmod", octal, "--", path), NULL) : 0;

	return rc == -EIO ? 0 : rc;
}

int disk_location_move(struct source *s, const json_t *disk, bool back)
{
	const char *from_key = back ? "to" : "from", *to_key = back ? "from" : "to";
	const char *from = source_json_get_string(disk, from_key), *to = source_json_get_string(disk, to_key);
	bool has_from = false, has_to = false;
	int rc = disk_location_exists(s, disk, from_key, &has_from);

	if (rc == 0)
		rc = disk_location_exists(s, disk, to_key, &has_to);
	if (rc == 0 && has_from && has_to)
		return err_set(s->err, EEXIST, "the source has both %s and %s: rename the one that is not the disk",
			       from, to);
	if (rc == 0 && !has_from && !has_to)
		return err_set(s->err, EIO,
			       "the source has neither %s nor %s: check that the storage is available there", from, to);
	if (rc == 0 && has_from && !back)
		rc = storage_type_of_disk_path(from) == STORAGE_TYPE_LVM
			     ? source_ssh_command(s, ARGV("lvm", "lvchange", "-an", rbd_or_lvm_short_name(from)), NULL)
			     : disk_location_check_locks(s, disk, false);
	if (rc == 0 && has_from)
		rc = rename_source_disk(s, disk, from, to);
	if (rc == 0 && back)
		rc = restore_source_file_mode(s, disk, to);
	if (rc == 0 && back && storage_type_of_disk_path(to) == STORAGE_TYPE_LVM)
		rc = source_ssh_command(s, ARGV("lvm", "lvchange", "-ay", rbd_or_lvm_short_name(to)), NULL);
	return rc;
}

static int copy_logical_volume(struct source *s, const char *from, const char *to)
{
	json_auto_t *report = NULL;
	const json_t *rows;
	int rc = run_lvs(s, "lv_size", rbd_or_lvm_short_name(from), &report, &rows);
	_cleanup_free_ char *size = str_printf("%sb", source_json_get_string(json_array_get(rows, 0), "lv_size")),
			    *group = path_dirname(rbd_or_lvm_short_name(to)), *in = str_printf("if=%s", from),
			    *out = str_printf("of=%s", to);

	if (rc == 0)
		rc = source_ssh_command(s, ARGV("lvm", "lvchange", "-ay", rbd_or_lvm_short_name(from)), NULL);
	if (rc == 0)
		rc = source_ssh_command(s, ARGV("lvm", "lvcreate", "-y", "-L", size, "-n", path_basename(to), group),
					NULL);
	if (rc == 0)
		rc = source_ssh_command_with_timeout(
			s, ARGV("dd", in, out, "bs=4M", "iflag=direct", "conv=nocreat,fsync"), 0);
	return rc == 0 ? source_ssh_command(s, ARGV("lvm", "lvchange", "-an", rbd_or_lvm_short_name(to)), NULL) : rc;
}

int disk_location_copy(struct source *s, const json_t *disk)
{
	const char *from = source_json_get_string(disk, "from"), *to = source_json_get_string(disk, "to");

	if (storage_type_of_disk_path(from) == STORAGE_TYPE_CEPH)
		return run_rbd(
			s, disk,
			ARGV("rbd", "copy", "--no-progress", rbd_or_lvm_short_name(from), rbd_or_lvm_short_name(to)),
			NULL);
	if (storage_type_of_disk_path(from) == STORAGE_TYPE_LVM)
		return copy_logical_volume(s, from, to);
	return source_ssh_command_with_timeout(s, ARGV("cp", "--reflink=auto", "--sparse=always", "-T", "--", from, to),
					       0);
}

/* Ceph refuses to delete an image until the watch of a killed client has expired, by default after 30 s. */
static int delete_rbd_image_on_source(struct source *s, const json_t *disk, const char *image)
{
	for (unsigned attempt = 1;; attempt++) {
		int rc = run_rbd(s, disk, ARGV("rbd", "rm", "--no-progress", image), NULL);

		if (rc != -EIO || attempt == RBD_WATCH_ATTEMPTS || !strstr(s->err->text, "image is still open"))
			return rc;
		rc = source_ssh_command(s, ARGV("sleep", RBD_WATCH_RETRY_S), NULL); /* Ctrl-C ends it */
		if (rc < 0)
			return rc;
	}
}

int disk_location_delete_copy(struct source *s, const json_t *disk)
{
	const char *to = source_json_get_string(disk, "to");
	bool exists;
	int rc = disk_location_exists(s, disk, "to", &exists);

	if (rc < 0 || !exists)
		return rc;
	if (storage_type_of_disk_path(to) == STORAGE_TYPE_CEPH)
		return delete_rbd_image_on_source(s, disk, rbd_or_lvm_short_name(to));
	return source_ssh_command(s,
				  storage_type_of_disk_path(to) == STORAGE_TYPE_LVM
					  ? ARGV("lvm", "lvremove", "-y", rbd_or_lvm_short_name(to))
					  : ARGV("rm", "-f", "--", to),
				  NULL);
}

/* ---- small images ---- */

/* Both run their arguments. The first appends a file's name, and prints what an answer can hold of that file. */
#define PRINT_RESULT                                                                                                   \
	"d=$(mktemp -d) || exit; trap 'rm -rf \"$d\"' EXIT; \"$@\" \"$d/image\" >&2 && head -c 704K \"$d/image\" | "   \
	"base64 -w0"
#define DECODE_INTO "base64 -d | \"$@\""

static int decode_base64(const char *text, struct buf *ret, struct err *err)
{
	size_t len = strlen(text);
	int n = len % 4 == 0 && !strpbrk(text, " \t\r\n")
			? EVP_DecodeBlock(buf_reserve(ret, len + 1), (const uint8_t *)text, (int)len)
			: -1;

	if (n < 0)
		return err_set(err, EPROTO, "the source's answer is not base64");
	if (n > 0)
		ret->len += (size_t)n - (text[len - 1] == '=') - (text[len - 2] == '=');
	return 0;
}

int disk_location_read_image_start(struct source *s, const json_t *image, struct buf *ret)
{
	const char *from = source_json_get_string(image, "from");
	_cleanup_free_ char *text = NULL;
	bool exists = true;
	int rc = storage_type_of_disk_path(from) == STORAGE_TYPE_CEPH ? 0 : source_has_remote_file(s, from, &exists);

	if (rc == 0 && !exists && storage_type_of_disk_path(from) == STORAGE_TYPE_FILE)
		return err_set(s->err, ENOENT, "it does not exist");
	/* Proxmox deactivates the logical volumes of a machine that is stopped. */
	if (rc == 0 && !exists)
		rc = source_ssh_command(s, ARGV("lvm", "lvchange", "-ay", rbd_or_lvm_short_name(from)), NULL);
	if (rc == 0 && storage_type_of_disk_path(from) == STORAGE_TYPE_CEPH)
		rc = run_rbd(s, image,
			     ARGV("sh", "-c", PRINT_RESULT, "sh", "rbd", "export", "--no-progress",
				  rbd_or_lvm_short_name(from)),
			     &text);
	else if (rc == 0)
		rc = source_ssh_command(s,
					ARGV("sh", "-c", PRINT_RESULT, "sh", "qemu-img", "convert", "-U", "-f",
					     source_json_get_string(image, "format"), "-O", "raw", from),
					&text);
	return rc == 0 ? decode_base64(text, ret, s->err) : rc;
}

/* These print block $3, of $2 bytes, of the disk $1. Direct reads bypass what the source has cached of a device that a
 * guest writes to. The count of `qemu-img dd` includes the blocks that it skips. */
#define IN_SCRATCH(command) "d=$(mktemp -d) || exit; trap 'rm -rf \"$d\"' EXIT; " command " && base64 -w0 \"$d/block\""
#define DD_BLOCK "if=\"$1\" of=\"$d/block\" bs=$2 skip=$3"
#define READ_FILE IN_SCRATCH("dd " DD_BLOCK " count=1 iflag=fullblock")
#define READ_DEVICE IN_SCRATCH("{ dd " DD_BLOCK " count=1 iflag=direct || dd " DD_BLOCK " count=1; }")
#define READ_QCOW2 IN_SCRATCH("qemu-img dd -U -f qcow2 " DD_BLOCK " count=$(($3 + 1))")
#define READ_RBD                                                                                                       \
	"i=$1 n=$2 at=$(($2 * $3 + 1)); shift 3; rbd export \"$@\" \"$i\" - | tail -c +$at | head -c $n | base64 -w0"

int disk_location_read_block(struct source *s, const json_t *disk, void *ret, size_t size, uint64_t number)
{
	const char *from = source_json_get_string(disk, "from"), *name = rbd_or_lvm_short_name(from);
	const enum storage_type type = storage_type_of_disk_path(from);
	const bool qcow2 = strcmp(strrchr(source_json_get_string(disk, "to"), '.'), ".qcow2") == 0;
	const char *script = qcow2 ? READ_QCOW2 : type == STORAGE_TYPE_LVM ? READ_DEVICE : READ_FILE;
	_cleanup_free_ char *bytes = str_printf("%zu", size), *skip = str_printf("%" PRIu64, number), *text = NULL;
	struct buf block = {0};
	bool active = true;
	int rc = type == STORAGE_TYPE_LVM ? source_has_remote_file(s, from, &active) : 0;

	if (rc == 0 && !active)
		rc = source_ssh_command(s, ARGV("lvm", "lvchange", "-ay", name), NULL);
	if (rc == 0 && type == STORAGE_TYPE_CEPH)
		rc = run_rbd(s, disk, ARGV("sh", "-c", READ_RBD, "sh", name, bytes, skip), &text);
	else if (rc == 0)
		rc = source_ssh_command(s, ARGV("sh", "-c", script, "sh", from, bytes, skip), &text);
	if (rc == 0 && !active)
		rc = source_ssh_command(s, ARGV("lvm", "lvchange", "-an", name), NULL);
	rc = rc ?: decode_base64(text, &block, s->err);
	if (rc == 0)
		memcpy(ret, block.data, block.len < size ? block.len : size);
	buf_free(&block);
	return rc;
}

json_t *disk_location_new_in_same_pool(const json_t *disk, const char *name)
{
	_cleanup_free_ char *directory = path_dirname(source_json_get_string(disk, "to")),
			    *to = str_printf("%s/%s", directory, name);

	return json_pack("{s:s, s:O*}", "to", to, "options", json_object_get(disk, "options"));
}

bool disk_location_is_file_or_rbd(const json_t *disk)
{
	return storage_type_of_disk_path(source_json_get_string(disk, "to")) != STORAGE_TYPE_LVM;
}

int disk_location_create_image(struct source *s, const json_t *disk, const void *data, size_t len)
{
	const char *to = source_json_get_string(disk, "to"), *argv[RBD_ARGS_MAX + 1];
	_cleanup_free_ char *text = mem_alloc(len / 3 * 4 + 5), *out = str_printf("of=%s", to);

	EVP_EncodeBlock((uint8_t *)text, data, (int)len);
	if (storage_type_of_disk_path(to) == STORAGE_TYPE_FILE)
		return source_ssh_command_with_stdin(s,
						     ARGV("sh", "-c", DECODE_INTO, "sh", "dd", out, "bs=1M",
							  "iflag=fullblock", "conv=excl,fsync", "status=none"),
						     text);
	build_rbd_argv(
		argv, disk,
		ARGV("sh", "-c", DECODE_INTO, "sh", "rbd", "import", "--no-progress", "-", rbd_or_lvm_short_name(to)));
	return source_ssh_command_with_stdin(s, argv, text);
}

/* ---- which pool has it ---- */

struct search {
	struct source *s;
	const Gantry__CtlModel *model;
	const char *address;
	const json_t *options;	  /* of rbd, or NULL */
	const Gantry__Pool *pool; /* the result */
	char *root;		  /* where that pool is at the source */
	unsigned mode;		  /* of a file */
};

/* Returns whether the source sees this cluster's marker in a directory, which proves that it is a pool's. */
static int directory_has_cluster_marker(struct source *s, const Gantry__Pool *pool, const char *directory, bool *ret)
{
	_cleanup_free_ char *path =
		str_printf("%s/" POOL_MARKER_NAME "/%.*s", directory, (int)strcspn(pool->mark, "/"), pool->mark);

	return source_has_remote_file(s, path, ret);
}

static int map_source_storage_to_pool(struct search *f, char *const *pools, size_t n)
{
	const char *name = NULL;
	bool marked = true;
	int rc = 0;

	for (size_t i = 0; i < n && !name; i++) {
		_cleanup_free_ char *root = str_printf("%.*s", (int)strcspn(pools[i], "="), pools[i]);
		if (!is_under_directory(f->address, root))
			continue;
		name = pools[i] + strlen(root) + 1;
		root[strlen(root) - (root[strlen(root) - 1] == '/')] = '\0';
		f->root = TAKE_PTR(root);
	}
	if (!name)
		return 0;
	f->pool = view_find_pool(f->model, name);
	if (!f->pool || storage_type_of_pool(f->pool) != storage_type_of_disk_path(f->address) ||
	    pool_is_replicated(f->pool))
		return err_set(f->s->err, EINVAL, "--pool: there is no pool '%s' of the kind that has %s", name,
			       f->address);
	if (f->pool->mark[0] != '\0' && f->pool->type != POOL(CEPH))
		rc = directory_has_cluster_marker(f->s, f->pool, f->root, &marked);
	if (rc == 0 && !marked)
		return err_set(f->s->err, EINVAL, "--pool: %s at the source is not the pool '%s': it lacks its marker",
			       f->root, name);
	return rc;
}

/* mount: findmnt's description of the file system that has the disk. Server names may differ, so the marker decides. */
static int find_pool_of_nfs_export(struct search *f, const json_t *mount)
{
	const char *from = source_json_get_string(mount, "source"), *export = strstr(from, ":/"),
		   *target = source_json_get_string(mount, "target");
	int rc = 0;

	if (!export || !source_str_has_prefix(source_json_get_string(mount, "fstype"), "nfs"))
		return err_set(f->s->err, ENOENT,
			       "%s is not on NFS: move it to shared storage, or if a pool has that directory, name it "
			       "with --pool DIRECTORY=POOL",
			       f->address);
	export ++;
	for (size_t i = 0; rc == 0 && !f->pool && i < f->model->model->n_pools; i++) {
		const Gantry__Pool *pool = f->model->model->pools[i];
		_cleanup_free_ char *text = pool_kind_to_string(pool);
		const char *path = source_str_has_prefix(text, "nfs") ? strchr(strstr(text, "//") + 2, '/') : NULL;
		bool marked;
		if (!path || !is_under_directory(path, export) || pool->mark[0] == '\0')
			continue;
		free(f->root);
		f->root = str_printf("%s%s", target, path + strlen(export) - (export[strlen(export) - 1] == '/'));
		rc = directory_has_cluster_marker(f->s, pool, f->root, &marked);
		f->pool = marked ? pool : NULL;
	}
	if (rc < 0 || f->pool)
		return rc;
	return err_set(f->s->err, ENOENT, "no pool has %s: 'clusterctl pool create NAME nfs://%.*s%s'", from,
		       (int)(export - from - 1), from, export);
}

static int find_source_disk_mount(struct source *s, const char *path, json_t **ret)
{
	json_auto_t *reply = NULL;
	int rc = source_ssh_command_json(s, ARGV("findmnt", "--json", "-o", "TARGET,SOURCE,FSTYPE", "--target", path),
					 &reply);
	const json_t *list = json_object_get(reply, "filesystems");

	*ret = json_incref(json_array_get(list, json_array_size(list) - 1));
	return rc;
}

static int find_directory_pool(struct search *f)
{
	json_auto_t *mount = NULL, *other = NULL;
	int rc = find_source_disk_mount(f->s, f->address, &mount);

	if (rc == 0 && !f->pool)
		rc = find_pool_of_nfs_export(f, mount);
	if (rc == 0)
		rc = find_source_disk_mount(f->s, f->root, &other);
	if (rc == 0 && !json_equal(mount, other))
		return err_set(f->s->err, EXDEV, "%s is on another file system than %s, so it cannot be renamed",
			       f->address, f->root);
	return rc;
}

/* Another Ceph cluster may have a pool of the same name. */
static int check_ceph_pool_marker(struct search *f)
{
	json_auto_t *disk = json_pack("{s:O*}", "options", f->options);
	const char *name = rbd_or_lvm_short_name(f->root), *slash = strchr(name, '/');
	_cleanup_free_ char *pool = str_printf("%.*s", (int)strcspn(name, "/"), name), *value = NULL,
			    *key = str_printf("%.*s", (int)strcspn(f->pool->mark, "/"), f->pool->mark);
	int rc = run_rbd(f->s, disk,
			 ARGV("rados", "-p", pool, "-N", slash ? slash + 1 : "", "getomapval", POOL_MARKER_NAME, key),
			 &value);

	if (rc == -EIO)
		return err_prefix(f->s->err, -EINVAL,
				  "%s at the source lacks the marker of pool '%s', and may be in another Ceph cluster",
				  f->root, f->pool->name);
	return rc;
}

static int find_ceph_pool(struct search *f)
{
	_cleanup_free_ char *root = path_dirname(f->address), *begin = str_printf("%s@", root);

	for (size_t i = 0; !f->pool && i < f->model->model->n_pools; i++)
		if (source_str_has_prefix(f->model->model->pools[i]->target, begin))
			f->pool = f->model->model->pools[i];
	if (!f->pool)
		return err_set(
			f->s->err, ENOENT,
			"no pool has %s: 'clusterctl pool create NAME %sMONITOR,... --user USER --key-file FILE'",
			f->address, begin);
	return *f->pool->mark ? check_ceph_pool_marker(f) : 0;
}

/* ---- can it be a volume ---- */

static int check_source_disk_file(struct source *s, const char *path, const char *format, unsigned *ret_mode)
{
	_cleanup_free_ char *type = NULL;
	json_auto_t *info = NULL;
	int rc = source_ssh_command(s, ARGV("stat", "-c", "%F:%a %h links", "--", path), &type);

	if (rc == 0 && !source_str_has_prefix(type, "regular"))
		return err_set(s->err, EINVAL,
			       "%s is a link or a device: put the image's own path into the configuration", path);
	if (rc == 0 && strstr(type, " links") && !strstr(type, " 1 links"))
		return err_set(s->err, EINVAL,
			       "%s has a hard link, by which the source could still open it: remove that", path);
	if (rc == 0 && strchr(type, ':'))
		*ret_mode = (unsigned)strtoul(strchr(type, ':') + 1, NULL, 8);
	if (rc < 0 || strcmp(format, "qcow2") != 0)
		return rc;
	rc = source_ssh_command_json(s, ARGV("qemu-img", "info", "-U", "-f", format, "--output=json", path), &info);
	if (json_object_get(info, "backing-filename"))
		return err_set(s->err, EINVAL, "%s has a backing file: merge them first ('virsh blockpull')", path);
	if (json_array_size(json_object_get(info, "snapshots")) > 0)
		return err_set(s->err, EINVAL, "%s contains snapshots: delete them", path);
	return rc;
}

static int find_pool_of_source_disk(struct search *f, const char *format)
{
	enum storage_type place = storage_type_of_disk_path(f->address);
	_cleanup_free_ char *directory = path_dirname(f->address);
	int rc;

	if (place == STORAGE_TYPE_FILE)
		return (rc = check_source_disk_file(f->s, f->address, format, &f->mode)) < 0 ? rc
											     : find_directory_pool(f);
	str_set(&f->root, directory);
	if (place == STORAGE_TYPE_CEPH)
		return find_ceph_pool(f);
	/* Many hosts have a volume group of the same name, so the name proves nothing. */
	return f->pool ? 0
		       : err_set(f->s->err, ENOENT,
				 "%s is a device: move it to shared storage, or if a pool has its volume group, name "
				 "it with --pool /dev/VG=POOL",
				 f->address);
}

int disk_location_choose_pool(struct source *s, const struct machine *m, const Gantry__Disk *disk, const char *volume,
			      const Gantry__CtlModel *model, char *const *pools, size_t n, json_t **ret)
{
	struct search f = {
		.s = s, .model = model, .address = disk->path, .options = json_object_get(m->facts, disk->path)};
	bool qcow2 = disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2, exists = false;
	const char *format = qcow2 ? "qcow2" : "raw";

	if (disk->path[0] != '/' && storage_type_of_disk_path(disk->path) != STORAGE_TYPE_CEPH)
		return err_set(s->err, EINVAL, "disk %s is neither a file with an absolute path nor a device",
			       disk->vdev);
	if (!qcow2 && disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)
		return err_set(s->err, EINVAL, "%s is neither raw nor qcow2: copy it with 'clusterctl import'",
			       disk->path);
	int rc = map_source_storage_to_pool(&f, pools, n);
	if (rc == 0)
		rc = find_pool_of_source_disk(&f, format);
	_cleanup_free_ char *root = f.root;
	if (rc < 0)
		return rc;
	/* The disk always gets a new name, so that a copy of the old configuration does not find it. */
	_cleanup_free_ char *plain = str_printf("%s/%s.%s", root, volume, format),
			    *name = str_printf("%s%s", volume, strcmp(plain, disk->path) == 0 ? ".1" : ""),
			    *to = str_printf("%s/%s.%s", root, name, format);
	json_auto_t *planned =
		json_pack("{s:s, s:s, s:s, s:s, s:O*}", "from", disk->path, "to", to, "pool", f.pool->name, "volume",
			  name, "options", json_object_get(m->facts, disk->path));
	if (f.mode)
		json_object_set_new(planned, "mode", json_integer(f.mode));
	rc = disk_location_exists(s, planned, "from", &exists);
	if (rc == 0 && !exists)
		return err_set(s->err, ENOENT, "%s does not exist", disk->path);
	*ret = rc == 0 ? json_incref(planned) : NULL;
	return rc;
}
