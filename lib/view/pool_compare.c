#include "lib/view/pool_compare.h"

#include <string.h>

#include "lib/cluster/firmware_store.h"
#include "lib/cluster/pool_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define VOL(x) GANTRY__VOLUME_STATE__VOLUME_STATE_##x
#define add findings_add_health_issue
#define PARTIAL_COPY_SUFFIX ".copy"
/* Maximum delay of a guest's I/O when one of two paths fails. Guests report an error after 30 s. */
#define PATH_TIMEOUT_MAX_S 15

static char *pool_check_host_label(const struct pool_reply *s)
{
	return str_printf("host %s", s->host);
}

static bool host_reported_usable_pool(const struct pool_reply *s)
{
	return s->report && s->report->ok && s->report->facts;
}

/* ---- a single host */

static void check_pool_status_on_host(const Gantry__Pool *p, const struct pool_reply *s, struct findings *f)
{
	_cleanup_free_ char *place = pool_kind_to_string(p);

	if (!s->report)
		add(f, WARNING, "not-asked", pool_check_host_label(s), str_dup("see 'clusterctl cluster verify'"),
		    "it did not answer: %s", s->no_reply);
	else if (!s->report->ok)
		add(f, ERROR, "pool-lost", pool_check_host_label(s),
		    str_printf("repair the connection from %s to %s", s->host, place), "it cannot use the pool: %s",
		    s->report->reason);
	else if (s->report->reason[0] != '\0' && (!s->report->facts || s->report->facts->n_lost_portals == 0))
		add(f, WARNING, "pool-warns", pool_check_host_label(s), str_dup("see docs/admin/storage.md"), "%s",
		    s->report->reason);
}

static void check_pool_san_multipath(const struct pool_reply *s, struct findings *f)
{
	const Gantry__PoolFacts *facts = s->report->facts;

	for (size_t i = 0; i < facts->n_lost_portals; i++)
		add(f, WARNING, "path-lost", pool_check_host_label(s),
		    str_printf("repair the connection from %s to %s, or that portal", s->host, facts->lost_portals[i]),
		    "portal %s does not answer: if another path fails, its guests may lose their disks",
		    facts->lost_portals[i]);
	if (facts->path_timeout_s > PATH_TIMEOUT_MAX_S)
		add(f, WARNING, "path-timeout", pool_check_host_label(s),
		    str_dup("remove fast_io_fail_tmo from its multipath.conf, or set it to 5; then run "
			    "'multipathd reconfigure'"),
		    facts->path_timeout_s == UINT32_MAX
			    ? "requests on a failed path hang forever and are never retried on another path"
			    : "requests on a failed path hang for %u s before they are retried on another path",
		    facts->path_timeout_s);
	if (facts->fails_without_path)
		add(f, WARNING, "no-queueing", pool_check_host_label(s),
		    str_dup("set 'no_path_retry queue' for the disk in its multipath.conf; then run 'multipathd "
			    "reconfigure'"),
		    "its guests get I/O errors when all paths have failed, instead of waiting");
	for (size_t i = 0; i < facts->n_devices; i++)
		if (facts->devices[i]->single_path)
			add(f, ERROR, "single-path", pool_check_host_label(s),
			    str_printf("run 'multipath -a %s; multipathd reconfigure' there; if volumes are active, "
				       "migrate their domains away first",
				       facts->devices[i]->name),
			    "LVM uses a single path (%s) instead of the multipath device: if it fails, its guests lose "
			    "the disk",
			    facts->devices[i]->name);
}

static void check_pool_lock_manager(const Gantry__Pool *p, const struct pool_reply *s, struct findings *f)
{
	const char *missing = s->report->facts->no_locks;

	if (strcmp(missing, "lock space") == 0)
		add(f, ERROR, "no-locks", pool_check_host_label(s),
		    str_dup("run 'vgchange --lock-start' there and check its errors; 'dlm_tool ls' lists lockspaces"),
		    "the lockspace of the volume group is missing");
	else if (missing[0] != '\0')
		add(f, ERROR, "no-locks", pool_check_host_label(s),
		    str_printf("run 'systemctl enable --now %s lvmlockd'", p->sanlock ? "sanlock" : "dlm"),
		    "%s does not run, so no volume can be activated", missing);
}

static void check_pool_mount_options(const Gantry__Pool *p, const struct pool_reply *s, struct findings *f)
{
	const char *missing = s->report->facts->mount_options;

	if (missing[0] != '\0')
		add(f, ERROR, "mount-options", pool_check_host_label(s),
		    str_printf("mount %s with lookupcache=none,actimeo=0", p->target),
		    "it is mounted without the option %s, so leases of other hosts may be seen too late", missing);
}

/* ---- two hosts */

/* Finds the device by its ID: hosts may list the devices of a group in a different order. */
static const Gantry__PoolDevice *find_pool_device_by_id(const Gantry__PoolFacts *facts, const char *wwid)
{
	for (size_t i = 0; i < facts->n_devices; i++)
		if (strcmp(facts->devices[i]->wwid, wwid) == 0)
			return facts->devices[i];
	return NULL;
}

static void compare_pool_disks_on_two_hosts(const struct pool_reply *a, const struct pool_reply *b, struct findings *f)
{
	for (size_t i = 0; i < a->report->facts->n_devices; i++) {
		const Gantry__PoolDevice *one = a->report->facts->devices[i],
					 *other = find_pool_device_by_id(b->report->facts, one->wwid);
		const struct pool_reply *old = other && other->size_bytes < one->size_bytes ? b : a;

		if (one->wwid[0] == '\0')
			continue;
		if (!other)
			add(f, ERROR, "other-disk", pool_check_host_label(b),
			    str_printf("compare 'pvs -o+vg_uuid' on %s and %s: one of them has a copy, or another disk "
				       "with the same LUN",
				       a->host, b->host),
			    "it does not have the disk %s (%s on %s) in the volume group", one->wwid, one->name,
			    a->host);
		else if (one->size_bytes != other->size_bytes)
			add(f, ERROR, "old-size", pool_check_host_label(old),
			    str_printf("on %s: 'iscsiadm -m session --rescan', then 'multipathd resize map %s'",
				       old->host, old == a ? one->name : other->name),
			    "it uses an outdated size of the disk %s: %llu MiB; %s has %llu MiB", one->wwid,
			    (unsigned long long)((old == a ? one : other)->size_bytes >> 20),
			    old == a ? b->host : a->host,
			    (unsigned long long)((old == a ? other : one)->size_bytes >> 20));
	}
}

/* Compares b with a, the first host that answered. */
static void compare_pool_on_two_hosts(const struct pool_reply *a, const struct pool_reply *b, struct findings *f)
{
	const Gantry__PoolFacts *one = a->report->facts, *other = b->report->facts;

	if (strcmp(one->group_uuid, other->group_uuid) != 0)
		add(f, ERROR, "other-group", pool_check_host_label(b),
		    str_printf("compare 'vgs -o+vg_uuid' on %s and %s, and rename the wrong one (vgrename)", a->host,
			       b->host),
		    "its volume group of this name is not the one on %s", a->host);
	else
		compare_pool_disks_on_two_hosts(a, b, f);
	if (one->n_devices == 0 && a->report->capacity_bytes != b->report->capacity_bytes)
		add(f, ERROR, "other-store", pool_check_host_label(b),
		    str_printf("compare what is mounted there on %s and %s", a->host, b->host),
		    "its pool has another size than on %s: it may be a different storage", a->host);
}

/* ---- volumes */

static bool pool_has_file(const Gantry__PoolFacts *facts, const char *name)
{
	for (size_t i = 0; i < facts->n_names; i++)
		if (strcmp(facts->names[i], name) == 0)
			return true;
	return false;
}

static char *expected_volume_filename(const Gantry__Volume *v)
{
	return str_printf("%s.%s", v->name, pbjson_enum_to_string(&gantry__disk_format__descriptor, v->format));
}

enum replica_file { REPLICA_NONE, REPLICA_OPTIONAL, REPLICA_REQUIRED };

/* Returns whether the host has a replica of the volume. It is optional while it is created or awaits its deletion. */
static enum replica_file expected_replica_file(const Gantry__ClusterModel *s, const Gantry__Volume *v, const char *host)
{
	if (v->replica && strcmp(v->replica->host, host) == 0)
		return v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_NEW ? REPLICA_OPTIONAL
											 : REPLICA_REQUIRED;
	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__AsyncReplica *r = s->domains[i]->replica;

		for (size_t k = 0; r && strcmp(r->host, host) == 0 && k < r->n_volumes; k++)
			if (strcmp(r->volumes[k]->pool, v->pool) == 0 && strcmp(r->volumes[k]->name, v->name) == 0)
				return r->volumes[k]->made ? REPLICA_REQUIRED : REPLICA_OPTIONAL;
	}
	for (size_t i = 0; i < s->n_former_replicas; i++) {
		const Gantry__FormerReplica *r = s->former_replicas[i];

		if (strcmp(r->host, host) == 0 && strcmp(r->pool, v->pool) == 0 && strcmp(r->volume, v->name) == 0)
			return REPLICA_OPTIONAL;
	}
	return REPLICA_NONE;
}

static void check_pool_volume_files(const Gantry__ClusterModel *s, const Gantry__Pool *p,
				    const struct pool_reply *replies, struct findings *f)
{
	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];
		_cleanup_free_ char *file = expected_volume_filename(v);

		if (strcmp(v->pool, p->name) != 0 || v->state != VOL(READY) ||
		    pool_has_file(replies->report->facts, file))
			continue;
		if (p->shared || strcmp(v->host, replies->host) == 0)
			add(f, ERROR, "volume-lost", str_printf("volume %s/%s", p->name, v->name),
			    str_printf("restore %s from a backup, or run 'clusterctl vol delete %s/%s'", file, p->name,
				       v->name),
			    "%s does not find %s in the pool", replies->host, file);
		else if (expected_replica_file(s, v, replies->host) == REPLICA_REQUIRED)
			add(f, ERROR, "replica-lost", str_printf("volume %s/%s", p->name, v->name),
			    str_printf("check the pool's disk on %s; if the file is gone, create a new replica",
				       replies->host),
			    "%s does not find its replica %s in the pool", replies->host, file);
	}
}

/* Returns whether the domain has run with a firmware store that the host should find in the pool. */
static bool is_nvram_file_expected(const Gantry__ClusterModel *s, const Gantry__Pool *p, const Gantry__Domain *d,
				   const char *host)
{
	if (d->nvram != GANTRY__NVRAM_STATE__NVRAM_STATE_REQUIRED || pool_is_replicated(p) ||
	    strcmp(firmware_nvram_pool_name(d->spec), p->name) != 0)
		return false;
	for (size_t i = 0; !p->shared && i < s->n_volumes; i++)
		if (strcmp(s->volumes[i]->pool, p->name) == 0 &&
		    strcmp(s->volumes[i]->name, firmware_find_disk_in_nvram_pool(d->spec)->volume) == 0)
			return strcmp(s->volumes[i]->host, host) == 0;
	return p->shared;
}

static void check_pool_nvram_files(const Gantry__ClusterModel *s, const Gantry__Pool *p, const struct pool_reply *reply,
				   struct findings *f)
{
	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__DomainSpec *spec = s->domains[i]->spec;

		if (!is_nvram_file_expected(s, p, s->domains[i], reply->host))
			continue;
		_cleanup_free_ char *file = str_printf("%s" FIRMWARE_STORE_END, spec->uuid);
		if (!pool_has_file(reply->report->facts, file))
			add(f, ERROR, "nvram-lost", str_printf("domain %s", spec->name),
			    str_printf("put the file back, restore a backup, or run 'clusterctl reset-nvram %s'",
				       spec->name),
			    "%s does not find its UEFI variables%s in the pool (%s)", reply->host,
			    spec->tpm ? " and its TPM" : "", file);
	}
}

/* Returns the volume with this file, or with this temporary file while it is created. */
static const Gantry__Volume *find_volume_of_file(const Gantry__ClusterModel *s, const Gantry__Pool *p, const char *host,
						 const char *name)
{
	size_t len = strlen(name),
	       half = len > strlen(PARTIAL_COPY_SUFFIX) &&
				      strcmp(name + len - strlen(PARTIAL_COPY_SUFFIX), PARTIAL_COPY_SUFFIX) == 0
			      ? strlen(PARTIAL_COPY_SUFFIX)
			      : 0;

	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];
		_cleanup_free_ char *file = expected_volume_filename(v);

		if (strcmp(v->pool, p->name) != 0 || strlen(file) != len - half || strncmp(file, name, len - half) != 0)
			continue;
		if (p->shared || strcmp(v->host, host) == 0)
			return !half || v->state == VOL(CREATING) ? v : NULL;
		enum replica_file replica = expected_replica_file(s, v, host);
		return replica == REPLICA_OPTIONAL || (replica == REPLICA_REQUIRED && !half) ? v : NULL;
	}
	return NULL;
}

/* Reports files without a volume, unless other clusters use the pool too: they may be theirs. */
static void check_pool_orphan_files(const Gantry__ClusterModel *s, const Gantry__Pool *p,
				    const struct pool_reply *replies, struct findings *f)
{
	const Gantry__PoolFacts *facts = replies->report->facts;

	for (size_t i = 0; i < facts->n_names && facts->n_clusters == 0; i++) {
		const char *name = facts->names[i];
		size_t len = strlen(name);
		bool half = len > strlen(PARTIAL_COPY_SUFFIX) &&
			    strcmp(name + len - strlen(PARTIAL_COPY_SUFFIX), PARTIAL_COPY_SUFFIX) == 0;
		_cleanup_free_ char *remove = facts->group_uuid[0]
						      ? str_printf("lvremove %s/%s", p->target + strlen("/dev/"), name)
						      : str_printf("remove the file %s", name);

		if (firmware_is_store_name(name) || find_volume_of_file(s, p, replies->host, name))
			continue;
		if (half)
			add(f, WARNING, "half-volume", str_printf("pool %s", p->name),
			    str_printf("on %s: %s", replies->host, remove),
			    "%s is an incomplete volume that nobody uses", name);
		else
			add(f, WARNING, "stray-volume", str_printf("pool %s", p->name),
			    pool_is_replicated(p) ? str_printf("if nobody needs it, on %s: %s", replies->host, remove)
						  : str_printf("add it with 'clusterctl vol adopt %s/%s'; or, if "
							       "nobody needs it, on %s: %s",
							       p->name, name, replies->host, remove),
			    "%s is not a volume of the cluster", name);
	}
}

void pool_check_across_hosts(const Gantry__ClusterModel *s, const Gantry__Pool *pool, const struct pool_reply *replies,
			     size_t n, struct findings *out)
{
	const struct pool_reply *first = NULL;

	for (size_t i = 0; i < n; i++) {
		check_pool_status_on_host(pool, &replies[i], out);
		if (!host_reported_usable_pool(&replies[i]))
			continue;
		check_pool_san_multipath(&replies[i], out);
		check_pool_lock_manager(pool, &replies[i], out);
		check_pool_mount_options(pool, &replies[i], out);
		check_pool_volume_files(s, pool, &replies[i], out);
		check_pool_nvram_files(s, pool, &replies[i], out);
		if (first && pool->shared && !pool_kind_capacity_is_estimate(pool))
			compare_pool_on_two_hosts(first, &replies[i], out);
		if (!first || !pool->shared)
			check_pool_orphan_files(s, pool, &replies[i], out);
		if (!first)
			first = &replies[i];
	}
}
