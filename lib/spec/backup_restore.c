#include "lib/base/buf.h"
#include "lib/spec/backup_restore.h"

#include <errno.h>
#include <string.h>

#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/volume_name.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/spec/spec.h"

#define STATUS(x) GANTRY__STATUS__STATUS_##x

static bool volume_list_has_pool_and_name(Gantry__Volume *const *volumes, size_t n, const char *pool, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(volumes[i]->pool, pool) == 0 && strcmp(volumes[i]->name, name) == 0)
			return true;
	return false;
}

/* A domain still names a volume that was lost with its host. */
static bool is_volume_name_in_spec(const Gantry__ClusterModel *m, const char *pool, const char *name)
{
	const Gantry__Volume v = {.pool = (char *)pool, .name = (char *)name};

	for (size_t i = 0; i < m->n_domains; i++)
		if (derived_disk_of_volume(m->domains[i]->spec, &v))
			return true;
	return false;
}

/* Returns the first free name of: the old one, DOMAIN-VDEV, DOMAIN-VDEV-2 and so on. Owner: caller. */
static char *choose_restored_volume_name(const Gantry__ClusterModel *m, const Gantry__CmdBackupRestore *c,
					 const char *pool, const Gantry__BackupDisk *from)
{
	const int name_chars = LIMIT_NAME_CHARS - (int)strlen(from->vdev) - (int)strlen("--99999");

	for (unsigned n = *from->volume ? 0 : 1;; n++) {
		char *name = n == 0   ? str_dup(from->volume)
			     : n == 1 ? str_printf("%.*s-%s", name_chars, c->spec->name, from->vdev)
				      : str_printf("%.*s-%s-%u", name_chars, c->spec->name, from->vdev, n);

		/* Names of domains may have characters that those of volumes may not. */
		for (char *at = name; *at; at++)
			if (!volume_name_allows_char(*at))
				*at = '_';
		if (!volume_list_has_pool_and_name(m->volumes, m->n_volumes, pool, name) &&
		    !volume_list_has_pool_and_name(c->volumes, c->n_volumes, pool, name) &&
		    !is_volume_name_in_spec(m, pool, name))
			return name;
		free(name);
	}
}

/* Returns the domain that is restored in place, or NULL. With another name that is only one that runs while this backup
 * fills its volumes, and now is to skip the damage. */
static const Gantry__Domain *find_restore_target(const Gantry__ClusterModel *m, const Gantry__Backup *b,
						 const struct restore_options *options)
{
	for (size_t i = 0; i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];

		if (!options->as && strcmp(d->spec->uuid, b->domain_uuid) == 0)
			return d;
		if (!options->as || !options->skip_damaged || !*d->host || strcmp(d->spec->name, options->as) != 0)
			continue;
		for (size_t k = 0; k < m->n_volumes; k++)
			if (m->volumes[k]->fill_task && derived_disk_of_volume(d->spec, m->volumes[k]))
				return d;
	}
	return NULL;
}

/* A disk that was moved since the backup stays in its new pool. */
static const char *choose_restored_volume_pool(const Gantry__Domain *existing, const Gantry__BackupDisk *from,
					       const struct restore_options *options)
{
	const Gantry__Disk *now = existing ? derived_disk_by_vdev(existing->spec, from->vdev) : NULL;

	return options->pool ?: now && *now->pool ? now->pool : from->pool;
}

static int add_volume_to_restore_plan(const Gantry__ClusterModel *m, const Gantry__Backup *b, uint32_t i,
				      const struct restore_options *options, Gantry__CmdBackupRestore *c,
				      struct err *err)
{
	const Gantry__BackupDisk *from = b->disks[i];
	const char *pool = choose_restored_volume_pool(find_restore_target(m, b, options), from, options);
	_cleanup_free_ char *name = choose_restored_volume_name(m, c, pool, from);
	Gantry__Disk *disk = derived_disk_by_vdev(c->spec, from->vdev);
	Gantry__Volume *v;

	if (!disk)
		return err_set(err, EBADMSG, "the backup has no configuration of disk %s", from->vdev);
	if (*pool == '\0')
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "disk %s was a file of a host: choose a pool for it (--pool)", from->vdev);
	v = PB_NEW(Gantry__Volume, gantry__volume__init);
	pb_set_string(&v->pool, pool);
	pb_set_string(&v->name, name);
	v->format = from->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && !options->live
			    ? from->format
			    : GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	v->size_bytes = from->size_bytes;
	v->backup = PB_NEW(Gantry__BackupPart, gantry__backup_part__init);
	pb_set_string(&v->backup->repository, options->repository);
	pb_set_string(&v->backup->domain_uuid, b->domain_uuid);
	pb_set_string(&v->backup->domain_name, b->domain_name);
	v->backup->time_ms = b->time_ms;
	v->backup->disk = i;
	v->backup->skip_damaged = options->skip_damaged;
	PB_APPEND(c, volumes, v);
	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, name);
	pb_set_string(&disk->path, NULL);
	pb_set_string(&disk->script, NULL);
	disk->format = v->format;
	return 0;
}

/* ISO images may have been deleted since: their drives are empty. */
static void eject_missing_isos(const Gantry__ClusterModel *m, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		Gantry__Disk *disk = spec->disks[i];

		if (!disk->cdrom || !*disk->volume ||
		    volume_list_has_pool_and_name(m->volumes, m->n_volumes, disk->pool, disk->volume))
			continue;
		pb_set_string(&disk->pool, NULL);
		pb_set_string(&disk->volume, NULL);
		disk->empty = true;
	}
}

static bool is_disk_selected(const struct restore_options *options, const char *vdev)
{
	_cleanup_free_ char *list = str_printf(",%s,", options->disks ?: vdev), *item = str_printf(",%s,", vdev);

	return strstr(list, item);
}

static int check_disk_selection(const Gantry__Backup *b, const struct restore_options *options, struct err *err)
{
	struct buf all = {0};
	size_t unmatched = 1;
	int rc = 0;

	for (const char *at = options->disks; *at; at++)
		unmatched += *at == ',';
	for (size_t i = 0; i < b->n_disks; i++) {
		unmatched -= is_disk_selected(options, b->disks[i]->vdev);
		buf_printf(&all, "%s%s", i ? "," : "", b->disks[i]->vdev);
	}
	if (unmatched)
		rc = err_set_status(err, ENOENT, STATUS(NO_SUCH),
				    "cannot restore '%.60s': the disks of the backup are %s", options->disks,
				    buf_str(&all));
	buf_free(&all);
	return rc;
}

/* Rules, plans and rights by label were not meant for another domain, nor was the policy. */
static void restore_ha_policy_and_labels(const Gantry__Backup *b, bool other, Gantry__CmdBackupRestore *c)
{
	if (b->policy && other) {
		c->policy = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);
		c->policy->priority = HA_PRIORITY_DEFAULT;
		c->policy->ready_s = HA_READY_S_DEFAULT;
		c->policy->restarts = HA_RESTARTS_DEFAULT;
	} else if (b->policy) {
		c->policy = pb_clone(b->policy);
	}
	if (!other)
		pb_set_string_array(&c->labels, &c->n_labels, b->labels, b->n_labels);
}

static void give_restored_domain_new_identity(Gantry__DomainSpec *spec, const char *name)
{
	pb_set_string(&spec->name, name);
	spec->protected_ = false;
	spec_clear_identity(spec);
}

int backup_restore_build_command(const Gantry__ClusterModel *m, const Gantry__Backup *b,
				 const struct restore_options *options, const uint8_t random[64],
				 Gantry__CmdBackupRestore **ret, struct err *err)
{
	const Gantry__Domain *existing = find_restore_target(m, b, options);
	Gantry__CmdBackupRestore *c;
	int rc = options->disks ? check_disk_selection(b, options, err) : 0;

	if (rc == 0 && !b->spec)
		rc = err_set(err, EBADMSG, "the backup has no configuration of the domain");
	if (rc < 0)
		return rc;
	c = PB_NEW(Gantry__CmdBackupRestore, gantry__cmd_backup_restore__init);
	c->spec = pb_clone(b->spec);
	c->start = options->start;
	c->live = options->live;
	c->in_place = existing != NULL;
	c->force = options->force;
	if (options->as)
		give_restored_domain_new_identity(c->spec, options->as);
	pb_set_string(&c->spec->uefi_vars_of, NULL);
	if (existing) {
		pb_set_string(&c->spec->name, existing->spec->name);
		pb_set_string(&c->spec->uuid, existing->spec->uuid);
		for (size_t i = 0; i < b->spec->n_disks; i++)
			pb_string_append(&c->disk_order, &c->n_disk_order, b->spec->disks[i]->vdev);
	} else {
		restore_ha_policy_and_labels(b, options->as != NULL, c);
	}
	for (size_t i = c->spec->n_disks; i-- > 0;)
		if (derived_is_disk_backed_up(c->spec->disks[i]) && !is_disk_selected(options, c->spec->disks[i]->vdev))
			PB_REMOVE(c->spec, disks, i);
	eject_missing_isos(m, c->spec);
	for (uint32_t i = 0; rc == 0 && i < b->n_disks; i++)
		if (is_disk_selected(options, b->disks[i]->vdev))
			rc = add_volume_to_restore_plan(m, b, i, options, c, err);
	if (rc == 0 && random) {
		spec_fill_defaults(c->spec, random);
		rc = spec_check(c->spec, err);
	}
	if (rc < 0)
		gantry__cmd_backup_restore__free_unpacked(c, NULL);
	else
		*ret = c;
	return rc;
}
