/* vol move, and migrate --storage: move disks to another pool. */
#include <errno.h>
#include <string.h>

#include "clusterctl/ctl_client.h"
#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/migration/cmd_migrate.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static int move_volume(struct invocation *inv, const char *pool, const char *name, const char *to)
{
	Gantry__CmdVolumeMove body = GANTRY__CMD_VOLUME_MOVE__INIT;
	const char *bandwidth = invocation_option(inv, "bandwidth");
	_cleanup_free_ char *done = str_printf("%s/%s is now in pool %s", pool, name, to);
	int rc = bandwidth ? units_parse_bytes("--bandwidth", bandwidth, 1, &body.bandwidth_bytes_per_s, &inv->err) : 0;

	if (rc < 0)
		return rc;
	body.pool = (char *)pool;
	body.name = (char *)name;
	body.to = (char *)to;
	return task_run(inv, &body.base, done);
}

int cmd_vol_move(struct invocation *inv)
{
	_cleanup_free_ char *pool = NULL, *name = NULL;
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	return rc < 0 ? rc : move_volume(inv, pool, name, inv->args[1]);
}

/* ---- together with its domain ---- */

static bool disk_needs_storage_migration(const Gantry__Disk *disk, const char *to)
{
	return disk->volume[0] != '\0' && !disk->cdrom && strcmp(disk->pool, to) != 0;
}

/* Other refusals may concern only the host that the domain is about to leave. */
static int check_right_to_move_disks(struct invocation *inv, const Gantry__DomainSpec *spec, const char *to)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		Gantry__CmdVolumeMove body = GANTRY__CMD_VOLUME_MOVE__INIT;
		struct err why = {0};

		body.pool = spec->disks[i]->pool;
		body.name = spec->disks[i]->volume;
		body.to = (char *)to;
		if (disk_needs_storage_migration(spec->disks[i], to) &&
		    ctl_dry_run_command(inv->client, &body.base, NULL, &why) < 0 && why.status == STATUS(PERMISSION))
			return err_set_status(&inv->err, EACCES, why.status,
					      "domain '%s' stays where it is, because you may not move its disks: %s",
					      spec->name, why.text);
	}
	return 0;
}

static int choose_disk_move_method(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__DomainSpec *spec,
				   const char *to, enum disks_move *ret)
{
	const Gantry__Pool *pool = view_find_pool(m, to);

	if (!pool)
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'",
				      to);
	*ret = pool->shared ? DISKS_BEFORE : DISKS_AFTER;
	for (size_t i = 0; !pool->shared && i < spec->n_disks; i++) {
		const Gantry__Pool *own =
			spec->disks[i]->volume[0] != '\0' ? view_find_pool(m, spec->disks[i]->pool) : NULL;

		if (own && !own->shared)
			*ret = DISKS_DURING;
	}
	if (*ret == DISKS_DURING && inv->n_args < 2)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "pool '%s' is on the local disks of each host: specify the host as well", to);
	if (*ret != DISKS_DURING && inv->no_wait)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--storage and --no-wait exclude each other: this migration has several steps");
	return *ret == DISKS_AFTER ? check_right_to_move_disks(inv, spec, to) : 0;
}

int migrate_choose_disk_method(struct invocation *inv, const char *to, enum disks_move *ret)
{
	const Gantry__Domain *d = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN) | NEEDS(POOL), &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0)
		rc = choose_disk_move_method(inv, m, d->spec, to, ret);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int migrate_move_disks(struct invocation *inv, const char *to)
{
	const Gantry__Domain *d = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	for (size_t i = 0; rc == 0 && i < d->spec->n_disks; i++)
		if (disk_needs_storage_migration(d->spec->disks[i], to))
			rc = move_volume(inv, d->spec->disks[i]->pool, d->spec->disks[i]->volume, to);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
