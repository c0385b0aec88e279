/* vol resize, verify, promote, attach, detach. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

int cmd_vol_resize(struct invocation *inv)
{
	Gantry__CmdVolumeResize body = GANTRY__CMD_VOLUME_RESIZE__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL, *done = NULL;
	bool more = inv->args[1][0] == '+';
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	if (rc == 0)
		rc = cmd_parse_volume_size(inv, inv->args[1] + more, more ? &body.more_bytes : &body.size_bytes);
	if (rc < 0)
		return rc;
	done = str_printf(more ? "%s is enlarged by %s" : "%s now has %s", inv->args[0], inv->args[1] + more);
	body.pool = pool;
	body.name = name;
	return task_run(inv, &body.base, done);
}

int cmd_vol_verify(struct invocation *inv)
{
	Gantry__CmdVolumeVerify body = GANTRY__CMD_VOLUME_VERIFY__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL;
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	body.pool = pool;
	body.name = name;
	body.repair = invocation_option(inv, "repair") != NULL;
	return rc ?: task_run(inv, &body.base, NULL);
}

int cmd_vol_promote(struct invocation *inv)
{
	Gantry__CmdVolumePromote body = GANTRY__CMD_VOLUME_PROMOTE__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL,
			    *done = str_printf("%s has the content of its replica on %s now", inv->args[0],
					       inv->args[1]);
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	body.pool = pool;
	body.name = name;
	body.host = (char *)inv->args[1];
	body.force = inv->yes;
	return rc ?: task_run(inv, &body.base, done);
}

/* Runs another command with these arguments. */
static int run_cli_command_on_domain_disk(struct invocation *inv, int (*run)(struct invocation *inv),
					  const char *domain, const char *disk)
{
	const char *args[] = {domain, disk, NULL}, **given = inv->args;
	size_t n = inv->n_args;
	int rc;

	inv->args = args;
	inv->n_args = 2;
	rc = run(inv);
	inv->args = given;
	inv->n_args = n;
	return rc;
}

int cmd_vol_attach(struct invocation *inv)
{
	_cleanup_free_ char *pool = NULL, *name = NULL, *disk = NULL;
	const char *vdev = invocation_option(inv, "as");
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	if (rc < 0)
		return rc;
	disk = str_printf("%s/%s%s%s%s", pool, name, vdev ? ",vdev=" : "", vdev ? vdev : "",
			  invocation_option(inv, "read-only") ? ",access=ro" : "");
	return run_cli_command_on_domain_disk(inv, cmd_block_attach, inv->args[1], disk);
}

/* Finds the domain's disk that uses this volume; without a domain, the only disk that does. */
static int find_disk_using_volume(struct invocation *inv, const Gantry__CtlModel *m, const char *pool, const char *name,
				  const Gantry__Domain **ret, const char **ret_vdev)
{
	const Gantry__Domain *only = inv->n_args > 1 ? view_find_domain(m, inv->args[1]) : NULL;
	size_t found = 0;

	if (inv->n_args > 1 && !only)
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no domain '%.60s'; see 'clusterctl list'",
				      inv->args[1]);
	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		for (size_t k = 0; k < d->spec->n_disks && (!only || only == d); k++) {
			const Gantry__Disk *disk = d->spec->disks[k];
			if (strcmp(disk->pool, pool) != 0 || strcmp(disk->volume, name) != 0)
				continue;
			*ret = d;
			*ret_vdev = disk->vdev;
			found++;
		}
	}
	if (found == 0)
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				      "volume '%s/%s' is not a disk of %s%s; see 'clusterctl vol list'", pool, name,
				      only ? "domain " : "any domain", only ? only->spec->name : "");
	if (found > 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "volume '%s/%s' is used by %zu disks: name the domain, or use 'clusterctl "
				      "block-detach DOMAIN VDEV'",
				      pool, name, found);
	return 0;
}

int cmd_vol_detach(struct invocation *inv)
{
	_cleanup_free_ char *pool = NULL, *name = NULL, *domain = NULL, *disk = NULL;
	const Gantry__Domain *d = NULL;
	const char *vdev = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	if (rc == 0)
		rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);
	if (rc < 0)
		return rc;
	rc = find_disk_using_volume(inv, m, pool, name, &d, &vdev);
	if (rc == 0) {
		domain = str_dup(d->spec->name);
		disk = str_dup(vdev);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc < 0 ? rc : run_cli_command_on_domain_disk(inv, cmd_block_detach, domain, disk);
}
