#include "lib/spec/backup_restore.h"

#include <errno.h>
#include <string.h>

#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/volume_name.h"
#include "lib/base/cleanup.h"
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

/* Adds the volume of a disk. It is called as it was, or if there is such a volume, NAME-VDEV. */
static int add_volume_to_restore_plan(const Gantry__ClusterModel *m, const Gantry__Backup *b, uint32_t i,
				      const struct restore_options *options, Gantry__CmdBackupRestore *c,
				      struct err *err)
{
	const Gantry__BackupDisk *from = b->disks[i];
	const char *pool = options->pool ? options->pool : from->pool;
	_cleanup_free_ char *other = str_printf("%s-%s", c->spec->name, from->vdev);
	const char *names[] = {from->volume, other}, *name = NULL;
	Gantry__Disk *disk = NULL;
	Gantry__Volume *v;

	for (size_t k = 0; k < c->spec->n_disks; k++)
		if (strcmp(c->spec->disks[k]->vdev, from->vdev) == 0)
			disk = c->spec->disks[k];
	if (!disk)
		return err_set(err, EBADMSG, "the backup has no configuration of disk %s", from->vdev);
	if (*pool == '\0')
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "disk %s was a file of a host: choose a pool for it (--pool)", from->vdev);
	/* Names of domains may have characters that those of volumes may not. */
	for (char *at = other; *at; at++)
		if (!volume_name_allows_char(*at))
			*at = '_';
	for (size_t k = 0; k < ARRAY_SIZE(names) && !name; k++)
		if (*names[k] && !volume_list_has_pool_and_name(m->volumes, m->n_volumes, pool, names[k]) &&
		    !volume_list_has_pool_and_name(c->volumes, c->n_volumes, pool, names[k]))
			name = names[k];
	if (!name)
		return err_set_status(
			err, EEXIST, STATUS(EXISTS),
			"disk %s: pool '%s' has the volumes '%s' and '%s' already: delete one of them, or "
			"choose another name for the domain (--as)",
			from->vdev, pool, from->volume, other);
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
	PB_APPEND(c, volumes, v);
	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, name);
	pb_set_string(&disk->path, NULL);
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

static int check_backed_up_domain_is_gone(const Gantry__ClusterModel *m, const Gantry__Backup *b, struct err *err)
{
	for (size_t i = 0; i < m->n_domains; i++) {
		const char *name = m->domains[i]->spec->name;

		if (strcmp(m->domains[i]->spec->uuid, b->domain_uuid) == 0)
			return err_set_status(err, EEXIST, STATUS(EXISTS),
					      "domain '%s' still exists: restore it beside the old one with --as NAME, "
					      "or undefine that first ('clusterctl undefine %s')",
					      name, name);
	}
	return 0;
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
	pb_set_string(&spec->uuid, NULL);
	spec->protected_ = false;
	for (size_t i = 0; i < spec->n_nics; i++) {
		pb_set_string(&spec->nics[i]->mac, NULL);
		pb_set_string(&spec->nics[i]->ip, NULL);
		pb_set_string(&spec->nics[i]->ifname, NULL);
	}
}

int backup_restore_build_command(const Gantry__ClusterModel *m, const Gantry__Backup *b,
				 const struct restore_options *options, const uint8_t random[64],
				 Gantry__CmdBackupRestore **ret, struct err *err)
{
	Gantry__CmdBackupRestore *c;
	int rc = options->as ? 0 : check_backed_up_domain_is_gone(m, b, err);

	if (rc == 0 && !b->spec)
		rc = err_set(err, EBADMSG, "the backup has no configuration of the domain");
	if (rc < 0)
		return rc;
	c = PB_NEW(Gantry__CmdBackupRestore, gantry__cmd_backup_restore__init);
	c->spec = pb_clone(b->spec);
	c->start = options->start;
	c->live = options->live;
	if (options->as)
		give_restored_domain_new_identity(c->spec, options->as);
	pb_set_string(&c->spec->uefi_vars_of, NULL);
	restore_ha_policy_and_labels(b, options->as != NULL, c);
	eject_missing_isos(m, c->spec);
	for (uint32_t i = 0; rc == 0 && i < b->n_disks; i++)
		rc = add_volume_to_restore_plan(m, b, i, options, c, err);
	if (rc == 0) {
		spec_fill_defaults(c->spec, random);
		rc = spec_check(c->spec, err);
	}
	if (rc < 0)
		gantry__cmd_backup_restore__free_unpacked(c, NULL);
	else
		*ret = c;
	return rc;
}
