/* A pool in a volume group of LVM2. Each volume is a logical volume with its name and format ("web1.raw"). There are
 * two kinds. A group on the disks of one host: its volumes stay active, and their leases are files in a directory of
 * the host. A group that every host sees: lvmlockd protects the metadata of the group, and the lock of a volume is its
 * lease. A volume that is active exclusively cannot be opened on another host, whatever anybody believes; a migration
 * shares it between the two hosts (lvmlockd(8)). The locks of a dead host are released when its death is confirmed
 * (docs/internals/storage.md). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/drivers/device_facts.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/drivers/lvm_command.h"
#include "storage/drivers/lvm_lockspace.h"
#include "storage/drivers/san.h"
#include "storage/drivers/sanlock.h"
#include "storage/lease.h"
#include "storage/qcow2_header.h"
#include "lib/base/run_command.h"
#include "storage/volume.h"

#define DEVICES "/dev/"
#define SECTOR_BYTES 512
/* A tag: behind this many bytes the volume may have the data of another guest. */
#define GROWN_FROM "gantry_grown_from_"
/* A tag: the task that has created the volume, until the cluster knows that it exists. */
#define CREATOR_TASK_TAG "gantry_made_by_"
#define ZERO_STEP_BYTES (1ull << 30)
#define BACKING_CHAIN_MAX 64 /* the longest chain of backing volumes */
/* How long to wait until ... */
#define TRY_EVERY_MS 200
#define SHARED_WITHIN_MS 15000	    /* the source of a migration has shared its volumes */
#define FREED_WITHIN_MS 20000	    /* the locks of a dead host are free */
#define CLOSED_WITHIN_MS 3000	    /* a killed QEMU has closed its disks */
#define DEACTIVATED_WITHIN_MS 45000 /* another host has deactivated a volume that it no longer reads */
#define SHARED_FOR_MS 30000 /* a migration is over; an exclusive lock before that would lock its destination out */
#define EXCLUSIVE_RETRY_MS 5000
#define CLEANUP_TIMEOUT_MS 10000

/* A volume that is active here. */
struct active_lv {
	struct active_lv *next;
	char *name;
	bool taken;	   /* its lock was taken; else it was only activated, or found active */
	uint64_t alone_ms; /* not 0: the other host of a migration may have it active too; when to ask for an exclusive
			      lock */
	bool unused;	   /* not open at the last check */
	bool marked;	   /* it has LVM_TAG, or that was tried */
};

struct lvm {
	struct device_files files;
	char *group;
	struct lvm_scope scope;
	struct san *san; /* the SAN with the disk of the group; NULL: not on a SAN */
	Gantry__Pool *pool;
	uint64_t joined; /* as of lvm_lockspace_join(); 0: not yet */
	struct active_lv *held;
	pthread_mutex_t held_lock;    /* for the list; an entry belongs to the thread that works on its volume */
	pthread_mutex_t backing_lock; /* several volumes may have the same backing volume */
	pthread_mutex_t release_lock; /* release_dead_hosts_once() */
};

static struct lvm *as_lvm_pool(struct pool_fs *fs)
{
	return (struct lvm *)fs;
}

static char *vg_qualified_lv_name(struct pool_fs *fs, const char *name)
{
	return str_printf("%s/%s", as_lvm_pool(fs)->group, name);
}

/* ---- what is active here ---- */

static struct active_lv **find_active_lv(struct pool_fs *fs, const char *name)
{
	struct active_lv **at = &as_lvm_pool(fs)->held;

	while (*at && strcmp((*at)->name, name) != 0)
		at = &(*at)->next;
	return at;
}

/* Marks the volume as used. Another thread may free the entry of a backing volume at once. */
static struct active_lv *track_active_lv(struct pool_fs *fs, const char *name)
{
	struct active_lv **at, *h;

	pthread_mutex_lock(&as_lvm_pool(fs)->held_lock);
	at = find_active_lv(fs, name);
	h = *at;
	if (!h) {
		h = *at = mem_alloc(sizeof(*h));
		h->name = str_dup(name);
	}
	h->unused = false;
	pthread_mutex_unlock(&as_lvm_pool(fs)->held_lock);
	return h;
}

static void untrack_active_lv(struct pool_fs *fs, const char *name)
{
	struct active_lv **at, *h;

	pthread_mutex_lock(&as_lvm_pool(fs)->held_lock);
	at = find_active_lv(fs, name);
	h = *at;
	if (h) {
		*at = h->next;
		free(h->name);
		free(h);
	}
	pthread_mutex_unlock(&as_lvm_pool(fs)->held_lock);
}

/* A host that had to join again has lost its locks: lvm_lock_renew() takes them anew. */
static int join_vg_lockspace(struct pool_fs *fs, struct err *err)
{
	uint64_t before = as_lvm_pool(fs)->joined;
	int rc = lvm_lockspace_join(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, &as_lvm_pool(fs)->joined, err);

	for (struct active_lv *h = as_lvm_pool(fs)->held; h && as_lvm_pool(fs)->joined != before; h = h->next)
		if (h->taken && h->alone_ms == 0)
			h->alone_ms = clock_monotonic_ms();
	/* Until then each operation tries to join. */
	fs->concurrency = as_lvm_pool(fs)->joined ? POOL_THREAD_SAFE : POOL_SERIAL;
	return rc;
}

/* Without its lock space nothing in a shared group can be changed or activated. */
static int ensure_vg_lockspace_joined(struct pool_fs *fs, struct err *err)
{
	return as_lvm_pool(fs)->joined ? 0 : join_vg_lockspace(fs, err);
}

/* Retries while another host or a dying QEMU uses the volume. */
static int run_lvm_retrying_while_busy(struct pool_fs *fs, const char *const *argv, unsigned within_ms, struct err *err)
{
	int rc = ensure_vg_lockspace_joined(fs, err);

	if (rc == 0)
		rc = lvm_run(&as_lvm_pool(fs)->scope, argv, err);
	for (unsigned waited = 0; rc == -EBUSY && waited < within_ms; waited += TRY_EVERY_MS) {
		command_retry_sleep(TRY_EVERY_MS);
		rc = lvm_run(&as_lvm_pool(fs)->scope, argv, err);
	}
	return rc;
}

/* how: "-aey" (exclusive), "-asy" (shared), "-ay" or "-an" (off). */
static int set_lv_activation(struct pool_fs *fs, const char *name, const char *how, unsigned within_ms, struct err *err)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, name);
	const char *argv[] = {"lvchange", how, path, NULL};

	return run_lvm_retrying_while_busy(fs, argv, within_ms, err);
}

/* ---- volumes ---- */

static bool is_raw_or_qcow2_name(const char *name)
{
	return volume_file_has_format(name, "raw") || volume_file_has_format(name, "qcow2");
}

/* A guest must not read the data of another one; in a qcow2 image it cannot. Replicas have to be equal everywhere. */
static bool lv_needs_zeros(struct pool_fs *fs, const char *name)
{
	return volume_file_has_format(name, "raw") ||
	       (pool_is_replicated(as_lvm_pool(fs)->pool) && is_raw_or_qcow2_name(name));
}

static int zero_lv_from_offset(struct pool_fs *fs, const char *name, uint64_t from, struct err *err)
{
	_cleanup_free_ char *path = str_printf(DEVICES "%s/%s", as_lvm_pool(fs)->group, name);
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CLOEXEC);
	uint64_t size = 0;

	if (fd < 0 || ioctl(fd, BLKGETSIZE64, &size) < 0)
		return err_set(err, errno, "cannot open %s: %s", path, strerror(errno));
	for (uint64_t at = from; at < size; at += ZERO_STEP_BYTES) {
		uint64_t range[2] = {at, size - at < ZERO_STEP_BYTES ? size - at : ZERO_STEP_BYTES};

		if (ioctl(fd, BLKZEROOUT, range) < 0)
			return err_set(err, errno, "cannot write zeros to %s: %s", path, strerror(errno));
	}
	return 0;
}

/* Returns a size in sectors, for LVM. Owner: caller. */
static char *format_lvm_size_arg(uint64_t bytes)
{
	return str_printf("%llus", (unsigned long long)(bytes / SECTOR_BYTES + (bytes % SECTOR_BYTES != 0)));
}

/* Owner: caller. */
static char *format_lv_tag(const char *begins, uint64_t number)
{
	return str_printf("%s%" PRIu64, begins, number);
}

static int lvm_create_volume(struct pool_fs *fs, const char *name, uint64_t bytes, uint64_t task, struct err *err)
{
	_cleanup_free_ char *size = format_lvm_size_arg(bytes);
	_cleanup_free_ char *made_by = task ? format_lv_tag(CREATOR_TASK_TAG, task) : str_dup(LVM_TAG);
	const char *argv[] = {"lvcreate", as_lvm_pool(fs)->scope.shared ? "-aey" : "-ay",
			      "-y",	  "-Wy",
			      "-Zy",	  "-L",
			      size,	  "-n",
			      name,	  "--addtag",
			      LVM_TAG,	  "--addtag",
			      made_by,	  as_lvm_pool(fs)->group,
			      NULL};
	int rc = ensure_vg_lockspace_joined(fs, err);

	if (rc == 0)
		rc = lvm_run(&as_lvm_pool(fs)->scope, argv, err);
	if (rc < 0)
		return rc;
	track_active_lv(fs, name)->taken = true;
	return lv_needs_zeros(fs, name) ? zero_lv_from_offset(fs, name, 0, err) : 0;
}

static int activate_lv_nonexclusive(struct pool_fs *fs, const char *name, unsigned within_ms, struct err *err)
{
	int rc = set_lv_activation(fs, name, as_lvm_pool(fs)->scope.shared ? "-asy" : "-ay", within_ms, err);

	if (rc == 0 && as_lvm_pool(fs)->scope.shared)
		track_active_lv(fs, name);
	return rc;
}

/* A program that opens a volume also opens its backing volumes (volume.c). Nobody writes those, so all hosts may have
 * them active; deactivate_unused_lvs() notices when they are no longer needed. */
static int activate_backing_chain(struct pool_fs *fs, const char *name, struct err *err)
{
	_cleanup_free_ char *directory = str_printf(DEVICES "%s/", as_lvm_pool(fs)->group);
	_cleanup_free_ char *path = str_printf("%s%s", directory, name);

	for (int n = 0; volume_file_has_format(path, "qcow2"); n++) {
		char *below = qcow2_read_backing_file_name(path);
		int rc;

		free(path);
		path = below;
		if (!below || strncmp(below, directory, strlen(directory)) != 0)
			return 0;
		pthread_mutex_lock(&as_lvm_pool(fs)->backing_lock);
		rc = n < BACKING_CHAIN_MAX
			     ? activate_lv_nonexclusive(fs, below + strlen(directory), 0, err)
			     : err_set(err, ELOOP, "it has more than %d backing volumes", BACKING_CHAIN_MAX);
		pthread_mutex_unlock(&as_lvm_pool(fs)->backing_lock);
		if (rc < 0)
			return err_prefix(err, rc, "its backing volume %s", below);
	}
	return 0;
}

static bool is_lv_active(struct pool_fs *fs, const char *name)
{
	_cleanup_free_ char *path = str_printf(DEVICES "%s/%s", as_lvm_pool(fs)->group, name);

	return access(path, F_OK) == 0;
}

static int refresh_lv(struct pool_fs *fs, const char *name, struct err *err)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, name);
	const char *argv[] = {"lvchange", "--refresh", path, NULL};

	return lvm_run(&as_lvm_pool(fs)->scope, argv, err);
}

/* The other host may have extended the volume and written there after it was activated here: QEMU would see the old end
 * and read zeros behind it. The guest is paused meanwhile, so LVM is asked only if necessary. */
static int refresh_lv_if_extended(struct pool_fs *fs, const char *name, struct err *err)
{
	_cleanup_free_ char *path = str_printf(DEVICES "%s/%s", as_lvm_pool(fs)->group, name);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
	uint64_t size, end;

	if (!volume_file_has_format(name, "qcow2"))
		return 0;
	if (fd < 0 || ioctl(fd, BLKGETSIZE64, &size) < 0)
		return err_set(err, errno, "cannot open %s: %s", path, strerror(errno));
	return qcow2_find_end_offset(fd, &end) && end <= size ? 0 : refresh_lv(fs, name, err);
}

/* One release serves all volumes. The other threads wait for it, and do not use up their retries. */
static void release_dead_hosts_once(struct lvm *l)
{
	if (pthread_mutex_trylock(&l->release_lock) == 0)
		sanlock_release_dead_hosts(l->group);
	else
		pthread_mutex_lock(&l->release_lock);
	pthread_mutex_unlock(&l->release_lock);
}

/* After a migration the guest is paused until this is done. The volume is active here already, and lvm_lock_renew()
 * makes that exclusive later. */
static int lock_and_activate_lv(struct pool_fs *fs, const char *name, bool confirmed, bool moved, struct err *err)
{
	bool both = moved && is_lv_active(fs, name);
	struct active_lv *h;
	int rc;

	if (confirmed && !both && as_lvm_pool(fs)->scope.sanlock)
		release_dead_hosts_once(as_lvm_pool(fs));
	rc = both ? refresh_lv_if_extended(fs, name, err)
		  : set_lv_activation(fs, name, "-aey", confirmed ? FREED_WITHIN_MS : 0, err);
	if (rc == -EBUSY)
		return err_set(err, EBUSY, "a domain on another host uses it");
	if (rc < 0)
		return rc;
	h = track_active_lv(fs, name);
	h->taken = true;
	h->alone_ms = both ? clock_monotonic_ms() : 0;
	return both ? 0 : activate_backing_chain(fs, name, err);
}

static int deactivate_and_untrack_lv(struct pool_fs *fs, const char *name, struct err *err)
{
	int rc = set_lv_activation(fs, name, "-an", CLOSED_WITHIN_MS, err);

	if (rc == 0 || rc == -ENOENT)
		untrack_active_lv(fs, name);
	return rc == -ENOENT ? 0 : rc;
}

static int lvm_activate_volume(struct pool_fs *fs, const char *name, enum volume_use use, struct err *err)
{
	bool incoming = use == VOLUME_INCOMING || use == VOLUME_INCOMING_BESIDE, shared = as_lvm_pool(fs)->scope.shared;
	int rc;

	if (shared && use == VOLUME_RUN)
		return 0; /* lvm_lock_acquire() does it */
	if (shared && (use == VOLUME_CHANGE || use == VOLUME_CHANGE_DEAD))
		return lock_and_activate_lv(fs, name, use == VOLUME_CHANGE_DEAD, false, err);
	rc = activate_lv_nonexclusive(fs, name, incoming ? SHARED_WITHIN_MS : 0, err);
	return rc < 0 ? rc : activate_backing_chain(fs, name, err);
}

static int lvm_deactivate_volume(struct pool_fs *fs, const char *name, struct err *err)
{
	return as_lvm_pool(fs)->scope.shared ? deactivate_and_untrack_lv(fs, name, err) : 0;
}

/* ---- the locks of a shared group ---- */

static int lvm_lock_acquire(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	int rc = lock_and_activate_lv(fs, l->file, l->brk != NULL, l->moved, err);

	/* The file is created after this (storage_files.c). */
	if (rc == -ENOENT && l->beside)
		return 0;
	return rc < 0 ? err_prefix(err, rc, "volume '%s'", l->id->volume) : 0;
}

/* lvmlockd keeps the lock. This only makes it exclusive again, after a migration or join_vg_lockspace(). An agent that
 * has restarted does not know whether it is, and asks once. */
static int lvm_lock_renew(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	struct active_lv *h = *find_active_lv(fs, l->file);
	int rc;

	if (h && (h->alone_ms == 0 || clock_monotonic_ms() < h->alone_ms))
		return 0;
	rc = set_lv_activation(fs, l->file, "-aey", 0, err);
	if (rc < 0 && rc != -EBUSY)
		return rc;
	h = track_active_lv(fs, l->file);
	h->taken = true;
	h->alone_ms = rc == -EBUSY ? clock_monotonic_ms() + EXCLUSIVE_RETRY_MS : 0;
	return 0;
}

static int lvm_lock_share_for_migration(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	int rc = set_lv_activation(fs, l->file, "-asy", 0, err);

	if (rc == 0)
		track_active_lv(fs, l->file)->alone_ms = clock_monotonic_ms() + SHARED_FOR_MS;
	return rc;
}

static int lvm_lock_release(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return deactivate_and_untrack_lv(fs, l->file, err);
}

/* LVM itself refuses to touch a volume that another host has active. */
static int lvm_lock_noop(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	return 0;
}

const struct volume_locks lvm__locks = {
	.take = lvm_lock_acquire,
	.renew = lvm_lock_renew,
	.share = lvm_lock_share_for_migration,
	.release = lvm_lock_release,
	.drop = lvm_lock_release,
	.check_free = lvm_lock_noop,
	.remove = lvm_lock_noop,
};

/* ---- what was left active ---- */

/* Tags a volume that was created by hand and adopted. */
static void tag_adopted_lv(struct pool_fs *fs, struct active_lv *h)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, h->name);
	const char *argv[] = {"lvchange", "--addtag", LVM_TAG, path, NULL};

	if (!h->marked)
		lvm_run(&as_lvm_pool(fs)->scope, argv, NULL);
	h->marked = true;
}

/* Deactivates volumes that a killed agent or a failed migration has left active: those that nobody had open at two
 * checks in a row. Other volumes in the group, which Gantry has never used, are left alone. */
static int deactivate_unused_lvs(struct pool_fs *fs, struct err *err)
{
	struct lvm_volume *volumes;
	size_t n;
	int rc = lvm_list_volumes(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, &volumes, &n, err);

	for (size_t i = 0; rc == 0 && i < n; i++) {
		const struct lvm_volume *v = &volumes[i];
		struct active_lv *h = *find_active_lv(fs, v->name);

		if (h && h->taken && !v->ours)
			tag_adopted_lv(fs, h);
		if (!v->active || !(v->ours || h) || (h && h->taken))
			continue;
		if (v->open)
			track_active_lv(fs, v->name);
		else if (h && h->unused)
			deactivate_and_untrack_lv(fs, v->name, NULL);
		else
			track_active_lv(fs, v->name)->unused = true;
	}
	if (rc == 0)
		lvm_free_volume_list(volumes, n);
	return rc;
}

/* ---- the group ---- */

/* This is called regularly while the host has the pool, so it also starts the lock space. */
static int lvm_refresh_pool_and_get_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	struct lvm_group g;
	/* LVM would hang on a disk without a path, and could not be killed. */
	int rc = as_lvm_pool(fs)->san ? san_connect_lun(as_lvm_pool(fs)->san, err) : 0;

	if (rc == 0)
		rc = lvm_read_volume_group(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, &g, err);
	if (rc == -ENOENT && as_lvm_pool(fs)->san)
		return err_set(err, ENOENT,
			       "the disk %s (LUN %u) has no volume group '%s': --create makes one on an empty disk, "
			       "--vg NAME takes another",
			       as_lvm_pool(fs)->san->wwid, as_lvm_pool(fs)->san->lun.number, as_lvm_pool(fs)->group);

	if (rc == 0)
		rc = lvm_lockspace_check_lock_type(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, g.lock,
						   as_lvm_pool(fs)->pool->sanlock, err);
	if (rc == 0)
		rc = join_vg_lockspace(fs, err);
	if (rc < 0)
		return rc;
	fs->sanlock = as_lvm_pool(fs)->scope.sanlock;
	*ret_total = g.size_bytes;
	*ret_free = g.free_bytes;
	return as_lvm_pool(fs)->scope.shared ? deactivate_unused_lvs(fs, err) : 0;
}

static int lvm_create_volume_group(struct pool_fs *fs, char *const *devices, size_t n, bool dry_run, struct err *err)
{
	const char *argv[LIMIT_POOL_DEVICES + 5] = {"vgcreate", "-y"};
	struct lvm_scope scope = as_lvm_pool(fs)->scope;
	size_t argc = 2;
	int rc = 0;

	if (as_lvm_pool(fs)->san ? n > 0 : n == 0 || n > LIMIT_POOL_DEVICES)
		return err_set(err, EINVAL,
			       "name up to %d devices to create the group on; none if the pool is on a SAN",
			       LIMIT_POOL_DEVICES);
	if (scope.shared) {
		argv[argc++] = "--shared";
		rc = dry_run ? 0 : lvm_lockspace_prepare_vgcreate(&scope, as_lvm_pool(fs)->group, err);
	}
	argv[argc++] = as_lvm_pool(fs)->group;
	if (as_lvm_pool(fs)->san)
		argv[argc++] = as_lvm_pool(fs)->san->device;
	for (size_t i = 0; i < n; i++)
		argv[argc++] = devices[i];
	for (size_t i = argc - (n ? n : 1); rc == 0 && i < argc; i++)
		rc = device_check_disk_empty(argv[i], err);
	return rc < 0 || dry_run ? rc : lvm_run(&scope, argv, err);
}

static int lvm_read_pool_facts(struct pool_fs *fs, const Gantry__Pool *pool, Gantry__PoolFacts *facts, struct err *err)
{
	struct lvm_volume *volumes;
	size_t n;
	int rc = lvm_read_vg_uuid_and_devices(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, facts, err);

	if (rc == 0)
		rc = lvm_list_volumes(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, &volumes, &n, err);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n; i++)
		if (is_raw_or_qcow2_name(volumes[i].name) || firmware_is_store_name(volumes[i].name))
			pb_string_append(&facts->names, &facts->n_names, volumes[i].name);
	lvm_free_volume_list(volumes, n);
	for (size_t i = 0; i < facts->n_devices; i++)
		device_read_wwid_and_multipath(facts->devices[i], facts);
	if (as_lvm_pool(fs)->scope.shared)
		lvm_lockspace_read_prerequisites(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, facts);
	if (as_lvm_pool(fs)->san)
		san_read_path_facts(as_lvm_pool(fs)->san, facts);
	return 0;
}

/* Fails while somebody uses a volume. san.c removes the disk itself. */
static int lvm_deactivate_san_pool(struct pool_fs *fs, struct err *err)
{
	const char *off[] = {"lvchange", "-an", "--select", "lv_tags=" LVM_TAG, as_lvm_pool(fs)->group, NULL};
	const char *stop[] = {"vgchange", "--lock-stop", as_lvm_pool(fs)->group, NULL};
	int rc;

	if (!as_lvm_pool(fs)->san)
		return 0;
	/* LVM would wait forever for a disk that was removed before. */
	san_set_queue_if_no_path(as_lvm_pool(fs)->san, false);
	rc = lvm_run(&as_lvm_pool(fs)->scope, off, err);
	if (rc == 0 || rc == -ENOENT)
		rc = lvm_run(&as_lvm_pool(fs)->scope, stop, err);
	if (rc == 0 || rc == -ENOENT)
		return 0;
	san_set_queue_if_no_path(as_lvm_pool(fs)->san, true);
	return rc;
}

static int lvm_remove_volume(struct pool_fs *fs, const char *name, struct err *err)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, name);
	const char *argv[] = {"lvremove", "-y", path, NULL};
	int rc = run_lvm_retrying_while_busy(fs, argv, as_lvm_pool(fs)->scope.shared ? DEACTIVATED_WITHIN_MS : 0, err);

	if (rc == 0)
		untrack_active_lv(fs, name);
	return rc;
}

static int lvm_rename_volume_to_final(struct pool_fs *fs, const char *from, const char *to, uint64_t task,
				      struct err *err)
{
	const char *argv[] = {"lvrename", as_lvm_pool(fs)->group, from, to, NULL};
	int rc = lvm_run(&as_lvm_pool(fs)->scope, argv, err);

	if (rc < 0)
		return rc;
	fault_point("volume.named");
	untrack_active_lv(fs, from);
	return as_lvm_pool(fs)->scope.shared ? set_lv_activation(fs, to, "-an", CLOSED_WITHIN_MS, err) : 0;
}

static int extend_lv(struct pool_fs *fs, const char *name, uint64_t bytes, struct err *err)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, name), *size = format_lvm_size_arg(bytes);
	/* In a migration both hosts have the volume open. Its old part stays in place, so LVM needs no exclusive lock;
	 * and the other host looks for itself (refresh_lv_if_extended()), as it gets no notice from LVM. */
	const char *shared[] = {"lvextend", "--lockopt", "shupdate,norefresh", "-L", size, path, NULL};
	const char *own[] = {"lvextend", "-L", size, path, NULL};
	int rc = ensure_vg_lockspace_joined(fs, err);

	if (rc == 0)
		rc = lvm_run(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->scope.shared ? shared : own, err);
	/* Another host has extended it, and this one may not know. */
	return rc == -EALREADY ? refresh_lv(fs, name, err) : rc;
}

static int change_lv_grown_from_tag(struct pool_fs *fs, const char *name, const char *how, uint64_t from,
				    struct err *err)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, name), *tag = format_lv_tag(GROWN_FROM, from);
	const char *argv[] = {"lvchange", how, tag, path, NULL};

	return lvm_run(&as_lvm_pool(fs)->scope, argv, err);
}

/* A guest must not read the data of another one in the new part. Nobody uses that part before this is done; the tag
 * says where it begins, in case this is interrupted. */
static int extend_lv_with_zeros(struct pool_fs *fs, const char *name, uint64_t bytes, struct err *err)
{
	uint64_t from = 0, size = 0;
	int rc = lvm_read_volume_tag_number(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, name, GROWN_FROM, &from,
					    err),
	    zeroed;

	if (rc == 0)
		rc = lvm_volume_size(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, name, &size, err);
	if (rc < 0 || (from == 0 && size >= bytes))
		return rc;
	if (from == 0) {
		from = size;
		rc = ensure_vg_lockspace_joined(fs, err);
		rc = rc < 0 ? rc : change_lv_grown_from_tag(fs, name, "--addtag", from, err);
	}
	if (rc < 0)
		return rc;
	rc = extend_lv(fs, name, bytes, err);
	if (rc < 0 && rc != -ENOSPC)
		return rc;
	/* Without space the size is unchanged, or was changed by an interrupted attempt. */
	zeroed = zero_lv_from_offset(fs, name, from, rc == 0 ? err : NULL);
	if (zeroed == 0)
		zeroed = change_lv_grown_from_tag(fs, name, "--deltag", from, rc == 0 ? err : NULL);
	return rc < 0 ? rc : zeroed;
}

static int lvm_grow_volume(struct pool_fs *fs, const char *name, uint64_t bytes, struct err *err)
{
	return lv_needs_zeros(fs, name) ? extend_lv_with_zeros(fs, name, bytes, err) : extend_lv(fs, name, bytes, err);
}

static int lvm_get_creator_task(struct pool_fs *fs, const char *name, uint64_t *ret_task, struct err *err)
{
	return lvm_read_volume_tag_number(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, name, CREATOR_TASK_TAG,
					  ret_task, err);
}

/* The domain may be starting on another host at this moment. LVM would take the lock of the volume from it, which is
 * not necessary to change a tag (later releases of LVM2 do not). */
static int lvm_clear_creator_task(struct pool_fs *fs, const char *name, uint64_t task, struct err *err)
{
	_cleanup_free_ char *path = vg_qualified_lv_name(fs, name), *tag = format_lv_tag(CREATOR_TASK_TAG, task);
	const char *argv[] = {"lvchange", "--lockopt", "skiplv", "--deltag", tag, path, NULL};

	return lvm_run(&as_lvm_pool(fs)->scope, argv, err);
}

static int lvm_get_lv_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	return lvm_volume_size(&as_lvm_pool(fs)->scope, as_lvm_pool(fs)->group, name, ret, err);
}

const struct volume_ops lvm__volumes = {
	.create = lvm_create_volume,
	.publish = lvm_rename_volume_to_final,
	.maker = lvm_get_creator_task,
	.forget_maker = lvm_clear_creator_task,
	.remove = lvm_remove_volume,
	.size = lvm_get_lv_size,
	.resize = device_files__resize_volume,
	.grow = lvm_grow_volume,
	.activate = lvm_activate_volume,
	.deactivate = lvm_deactivate_volume,
	.peek = device_files__read_volume_header,
	.address = files__volume_uri,
	.facts = lvm_read_pool_facts,
	.make_pool = lvm_create_volume_group,
	.leave_pool = lvm_deactivate_san_pool,
};

static void lvm_close_pool(struct pool_fs *fs)
{
	while (as_lvm_pool(fs)->held)
		untrack_active_lv(fs, as_lvm_pool(fs)->held->name);
	free(as_lvm_pool(fs)->files.target);
	free(as_lvm_pool(fs)->group);
	free(as_lvm_pool(fs)->san);
	gantry__pool__free_unpacked(as_lvm_pool(fs)->pool, NULL);
	free(fs);
}

/* Only this host has the group, so the leases can be in one of its directories. */
static int open_local_vg_lease_dir(struct pool_fs *fs, const Gantry__Pool *pool, struct err *err)
{
	_cleanup_free_ char *directory = str_printf(PATH_POOLS "/%s", pool->name);
	const Gantry__Pool files = {.target = directory};
	int rc = path_make_dirs(directory, 0700, err);

	if (rc == 0)
		rc = dir__open_pool(&files, &fs->leases, err);
	if (rc == 0)
		fs->leases->pool_name = str_dup(pool->name);
	return rc;
}

/* The disk has to be there before anything asks for the group. */
static int connect_lvm_pool_lun(struct lvm *l, const Gantry__Pool *pool, struct err *err)
{
	int rc;

	l->san = mem_alloc(sizeof(*l->san));
	l->san->pool = l->pool;
	rc = iscsi_lun_parse(pool->lun, &l->san->lun, err);
	if (rc == 0)
		rc = san_connect_lun(l->san, err);
	l->scope.device = l->san->device;
	l->files.fs.warning = l->san->warning;
	l->files.fs.wwid = l->san->wwid;
	return rc;
}

int lvm__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	struct lvm *l = mem_alloc(sizeof(*l));
	int rc;

	device_files__init(&l->files, pool->target);
	l->files.ops.close = lvm_close_pool;
	l->files.ops.space = lvm_refresh_pool_and_get_space;
	pthread_mutex_init(&l->held_lock, NULL);
	pthread_mutex_init(&l->backing_lock, NULL);
	pthread_mutex_init(&l->release_lock, NULL);
	l->pool = pb_clone(pool);
	l->group = str_dup(pool->target + strlen(DEVICES));
	l->scope.shared = pool->type == GANTRY__POOL_TYPE__POOL_TYPE_LVM_SHARED;
	l->scope.sanlock = pool->sanlock;
	rc = pool->lun[0] ? connect_lvm_pool_lun(l, pool, err) : 0;
	if (rc == 0 && !l->scope.shared)
		rc = open_local_vg_lease_dir(&l->files.fs, pool, err);
	if (rc < 0)
		lvm_close_pool(&l->files.fs);
	else
		*ret = &l->files.fs;
	return rc;
}

int lvm__disconnect_pool_lun(const Gantry__Pool *pool, struct err *err)
{
	const char *drop[] = {"lvmlockctl", "--drop", pool->target + strlen(DEVICES), NULL};
	struct san san = {.pool = pool};
	int rc = pool->lun[0] ? iscsi_lun_parse(pool->lun, &san.lun, err) : 0;

	if (rc < 0 || !pool->lun[0])
		return rc;
	rc = san_disconnect_lun(&san, err);
	/* LVM cannot stop the lock space of a group whose disk was removed before. */
	if (rc == 0)
		command_run_get_first_line(drop, CLEANUP_TIMEOUT_MS, NULL, NULL, NULL);
	return rc;
}
