#include "lib/cluster/pool_kind.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/paths.h"
#include "lib/cluster/ceph_location.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define TYPE(x) GANTRY__POOL_TYPE__POOL_TYPE_##x
/* Valid in the name of a volume group, see lvm(8). */
#define GROUP_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+_.-"

#define MOUNT_CHARS GROUP_CHARS "/:[]@=%~$"
#define VG_PARAMETER "?vg="

static bool accept_any_pool_target(const char *rest)
{
	return true;
}

/* The rest becomes an argument of mount.nfs, or part of a URL. */
static bool is_valid_nfs_export(const char *rest)
{
	const char *path = strchr(rest, '/');

	return path && path > rest && rest[strspn(rest, MOUNT_CHARS)] == '\0' && !strstr(rest, "/..") && *rest != '-';
}

static bool is_valid_volume_group_name(const char *rest)
{
	return *rest && *rest != '-' && *rest != '.' && rest[strspn(rest, GROUP_CHARS)] == '\0';
}

static const struct pool_kind kinds[] = {
	{TYPE(DIR), "dir:/", "/", "dir:/PATH", accept_any_pool_target, POOL_MAY_BE_SHARED, POOL_OF_FILES},
	{TYPE(NFS), "nfs://", "nfs://", "nfs://ADDRESS/EXPORT[/PATH]", is_valid_nfs_export, POOL_IS_SHARED,
	 POOL_OF_FILES},
	{TYPE(NFS4), "nfs4://", "nfs4://", "nfs4://ADDRESS/PATH", is_valid_nfs_export, POOL_IS_SHARED, POOL_OF_FILES},
	{TYPE(LVM), "lvm:", "/dev/", "lvm:VG", is_valid_volume_group_name, POOL_OF_ONE_HOST, POOL_OF_DEVICES},
	{TYPE(LVM_SHARED), "lvm-shared:", "/dev/", "lvm-shared:VG", is_valid_volume_group_name, POOL_IS_SHARED,
	 POOL_OF_DEVICES_OR_SAN},
	{TYPE(CEPH), CEPH_SCHEME, CEPH_SCHEME, CEPH_SCHEME "POOL@MONITOR[,MONITOR]", ceph_location_is_valid,
	 POOL_IS_SHARED, POOL_OF_FILES, true},
};

const char pool_kind_help[] =
	"TARGET is dir:/PATH, a directory of each host; nfs://ADDRESS/EXPORT[/PATH] or ADDRESS:/EXPORT, with NFS "
	"version 3 or else 4; nfs4://ADDRESS/PATH, only with version 4; "
	"lvm:VG, a volume group of each host's own disks; lvm-shared:VG, one that every host sees, with "
	"lvmlockd; iscsi://PORTAL[,PORTAL]/IQN, such a group on a disk of a SAN that each host logs in to; or "
	"rbd:POOL@MONITOR[,MONITOR], a pool of a Ceph cluster. The host that is asked tries it first.\n\n"
	"  clusterctl pool create vms nfs://192.0.2.9/vms";

const struct pool_kind *pool_kind(Gantry__PoolType type)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].type == type)
			return &kinds[i];
	return NULL;
}

bool pool_kind_has_shared_files(const Gantry__Pool *pool)
{
	return pool->shared && !pool_kind_is_block(pool);
}

bool pool_kind_is_block(const Gantry__Pool *pool)
{
	const struct pool_kind *kind = pool_kind(pool->type);

	return kind && kind->volumes != POOL_OF_FILES;
}

static bool pool_has_native_clones(const Gantry__Pool *pool)
{
	const struct pool_kind *kind = pool ? pool_kind(pool->type) : NULL;

	return kind && kind->has_native_clones;
}

Gantry__DiskFormat pool_kind_volume_format(const Gantry__Pool *pool, Gantry__DiskFormat wanted)
{
	return pool_has_native_clones(pool) ? GANTRY__DISK_FORMAT__DISK_FORMAT_RAW : wanted;
}

bool pool_supports(const Gantry__Pool *pool, enum pool_feature feature)
{
	if (!pool || pool_is_replicated(pool))
		return !pool;
	switch (feature) {
	case POOL_MOVES_SNAPSHOTS:
		return !pool_has_native_clones(pool);
	case POOL_LIVE_RESTORE:
		return !pool_has_native_clones(pool) && !pool_kind_is_block(pool);
	case POOL_ASYNC_REPLICAS:
		return !pool->shared;
	default:
		return true;
	}
}

bool pool_kind_has_snapshots(const Gantry__Pool *pool, Gantry__DiskFormat format)
{
	return pool_has_native_clones(pool) || format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
}

bool pool_kind_can_change_target(const Gantry__Pool *pool)
{
	return pool->lun[0] == '\0' && pool->type != TYPE(CEPH);
}

bool pool_kind_capacity_is_estimate(const Gantry__Pool *pool)
{
	return pool->type == TYPE(CEPH);
}

bool pool_kind_needs_corosync(const Gantry__Pool *pool)
{
	return pool->type == TYPE(LVM_SHARED) && !pool->sanlock;
}

bool pool_kind_ceph_account_is_valid(const Gantry__Pool *pool)
{
	return pool->type == TYPE(CEPH) ? ceph_account_is_valid(pool->ceph_user, pool->ceph_key)
					: !*pool->ceph_user && !*pool->ceph_key;
}

void pool_kind_copy_internal_fields(Gantry__Pool *pool, const Gantry__Pool *was)
{
	if (strcmp(was->lun, pool->lun) == 0) {
		pb_set_string(&pool->wwid, was->wwid);
		pb_set_string(&pool->chap_user, was->chap_user);
		pb_set_string(&pool->chap_mutual_user, was->chap_mutual_user);
	}
	if (strcmp(was->target, pool->target) == 0) {
		pb_set_string(&pool->mark, was->mark);
		pool->sanlock = was->sanlock;
		pb_set_string(&pool->ceph_user, was->ceph_user);
	}
}

int pool_kind_check_replica_count(const Gantry__Pool *pool, struct err *err)
{
	if (pool->replicas > POOL_REPLICAS_MAX)
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "pool '%s': %u replicas are too many: a volume can be on 1 or %d hosts",
				      pool->name, pool->replicas, POOL_REPLICAS_MAX);
	if (pool_is_replicated(pool) && pool->shared)
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				      "pool '%s': all hosts share it, so they cannot keep replicas of their own: use a "
				      "pool on the hosts' own disks (lvm:VG or dir:/PATH)",
				      pool->name);
	return 0;
}

int pool_kind_parse_replica_count(const char *text, Gantry__Pool *pool, struct err *err)
{
	char *end;
	unsigned long replicas = strtoul(text, &end, 10);

	if (*text < '1' || *text > '9' || *end != '\0')
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE,
				      "invalid number of replicas '%.20s': use 1 or %d", text, POOL_REPLICAS_MAX);
	/* One is what all pools had before. */
	pool->replicas = replicas == 1 ? 0 : replicas > UINT32_MAX ? UINT32_MAX : (uint32_t)replicas;
	return pool_kind_check_replica_count(pool, err);
}

bool pool_kind_target_is_valid(const struct pool_kind *kind, const char *target)
{
	size_t len = strlen(kind->stored);

	return strncmp(target, kind->stored, len) == 0 && kind->rest_ok(target + len);
}

/* Returns the absolute path without ".", ".." and empty components. Owner: caller. */
static char *normalize_path(const char *path)
{
	char *normal = str_dup(path), *end = normal;

	for (size_t len; *path; path += 1 + len) {
		len = strcspn(path + 1, "/");
		if (len > 2 || strspn(path + 1, ".") != len)
			end = mempcpy(end, path, 1 + len);
		else if (len == 2)
			end = memrchr(normal, '/', (size_t)(end - normal)) ?: normal;
	}
	*end = '\0';
	return normal;
}

/* Returns "SERVER/PATH" or "/PATH". Owner: caller. */
static char *normalize_target(const char *target)
{
	const char *scheme_end = *target == '/' ? NULL : strstr(target, "://");
	const char *server = scheme_end ? scheme_end + strlen("://") : target;
	size_t len = strcspn(server, "/");
	_cleanup_free_ char *path = normalize_path(server + len);

	return str_printf("%.*s%s", (int)len, server, path);
}

bool pool_kind_is_same_location(const Gantry__Pool *a, const Gantry__Pool *b)
{
	_cleanup_free_ char *x = normalize_target(a->target), *y = normalize_target(b->target);

	return strcmp(x, y) == 0;
}

int pool_kind_check_directory(const char *path, struct err *err)
{
	/* As in debian/gantry.postrm. */
	static const char *const reserved[] = {
		PATH_CONFIG,
		PATH_CACHE,
		PATH_LOG,
		PATH_AGENT_STATE,
		PATH_ASYNC_REPLICA,
		PATH_BOOT,
		PATH_STATE "/esxi-imports",
		PATH_STATE "/imports",
		PATH_MAINTENANCE_STATE,
		PATH_POOLS,
		PATH_REPLICAS_STATE,
		PATH_SCRATCH,
		PATH_TRANSFERS,
		PATH_UEFI,
	};
	_cleanup_free_ char *normal = normalize_path(path);

	for (size_t i = 0; i < ARRAY_SIZE(reserved); i++) {
		size_t len = strlen(reserved[i]);

		if (strncmp(normal, reserved[i], len) == 0 && (normal[len] == '/' || normal[len] == '\0'))
			return err_set_status(
				err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
				"'%.100s' cannot hold data: Gantry keeps its own files in %s, and deletes "
				"them; use another directory, such as one in /srv",
				path, reserved[i]);
	}
	return 0;
}

static int fail_unknown_pool_type(const char *text, struct err *err)
{
	struct buf forms = {0};
	int rc;

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		buf_printf(&forms, "%s, ", kinds[i].form);
	rc = err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE, "invalid pool '%.100s': use %sor %s", text,
			    buf_str(&forms), ISCSI_SCHEME "PORTAL[,PORTAL]/IQN[/LUN]");
	buf_free(&forms);
	return rc;
}

/* Reads a shared volume group on a disk of a SAN. */
static int parse_iscsi_lun_pool(const char *text, Gantry__Pool *pool, struct err *err)
{
	const char *vg = strstr(text, VG_PARAMETER), *group = vg ? vg + strlen(VG_PARAMETER) : pool->name;
	_cleanup_free_ char *where = str_printf("%.*s", vg ? (int)(vg - text) : (int)strlen(text), text);
	const struct pool_kind *kind = pool_kind(TYPE(LVM_SHARED));
	struct iscsi_lun lun;
	int rc = iscsi_lun_parse(where, &lun, err);

	if (rc < 0)
		return rc;
	if (!kind->rest_ok(group))
		return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE, "invalid volume group name '%.100s'",
				      group);
	pool->type = kind->type;
	pool->target = str_printf("%s%s", kind->stored, group);
	pool->lun = iscsi_lun_to_string(&lun);
	pool->shared = true;
	return 0;
}

char *pool_kind_nfs_source_to_url(const char *scheme, const char *text)
{
	size_t len = *text == '[' ? strcspn(text, "]") : strspn(text, GROUP_CHARS);

	len += text[len] == ']';
	if (len == 0 || strncmp(text + len, ":/", 2) != 0 || text[len + 2] == '/')
		return NULL;
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (strncmp(text, kinds[i].written, len + 1) == 0)
			return NULL;
	return str_printf("%s%.*s%s", scheme, (int)len, text, text + len + 1);
}

void pool_kind_normalize_target(Gantry__Pool *pool)
{
	/* A request without a type has that of a directory. */
	Gantry__PoolType type = pool->type == TYPE(DIR) ? TYPE(NFS) : pool->type;
	_cleanup_free_ char *url = NULL;

	if (type == TYPE(NFS) || type == TYPE(NFS4))
		url = pool_kind_nfs_source_to_url(pool_kind(type)->stored, pool->target);
	if (!url)
		return;
	pool->type = type;
	pb_set_string(&pool->target, url);
}

/* One directory for each target, so that no pool is mounted inside of another one. */
char *pool_kind_mount_point(const Gantry__Pool *pool)
{
	const char *rest = strstr(pool->target, "://");
	char *path;

	if (pool->type != TYPE(NFS) && pool->type != TYPE(NFS4))
		return NULL;
	path = str_printf(PATH_NFS_MOUNTS "/%.100s-%08x", rest ? rest + 3 : "", (unsigned)str_hash(pool->target));
	for (char *c = path + strlen(PATH_NFS_MOUNTS "/"); *c; c++)
		if (!strchr(GROUP_CHARS, *c))
			*c = '-';
	return path;
}

int pool_kind_parse(const char *written, bool shared, Gantry__Pool *pool, struct err *err)
{
	_cleanup_free_ char *url = pool_kind_nfs_source_to_url("nfs://", written);
	const char *text = url ?: written;

	if (strncmp(text, ISCSI_SCHEME, strlen(ISCSI_SCHEME)) == 0)
		return parse_iscsi_lun_pool(text, pool, err);
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		const struct pool_kind *kind = &kinds[i];
		size_t len = strlen(kind->written);

		if (strncmp(text, kind->written, len) != 0 || !kind->rest_ok(text + len))
			continue;
		if (shared && kind->sharing == POOL_OF_ONE_HOST)
			return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_USAGE,
					      "%s is on the disks of one host; for a group that every host sees "
					      "use lvm-shared:%s",
					      text, text + len);
		pool->type = kind->type;
		pool->target = str_printf("%s%s", kind->stored, text + len);
		pool->shared = kind->sharing == POOL_IS_SHARED || shared;
		return 0;
	}
	return fail_unknown_pool_type(written, err);
}

char *pool_kind_to_string(const Gantry__Pool *pool)
{
	const struct pool_kind *kind = pool_kind(pool->type);

	if (!kind || strncmp(pool->target, kind->stored, strlen(kind->stored)) != 0)
		return str_dup(pool->target);
	if (pool->lun[0] != '\0' && strcmp(pool->target + strlen(kind->stored), pool->name) == 0)
		return str_dup(pool->lun);
	if (pool->lun[0] != '\0')
		return str_printf("%s" VG_PARAMETER "%s", pool->lun, pool->target + strlen(kind->stored));
	return str_printf("%s%s", kind->written, pool->target + strlen(kind->stored));
}
