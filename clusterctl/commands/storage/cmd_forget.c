/* pool forget, vol forget: remove storage that is lost for good. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define MAX_NAMES_SHOWN 8

/* Returns "volumes a, b and 3 more, 1 saved image", or "" for nothing. */
static void describe_pool_contents(const Gantry__ClusterModel *s, const char *pool, struct buf *ret)
{
	size_t volumes = 0, images = 0;

	for (size_t i = 0; i < s->n_volumes; i++) {
		if (strcmp(s->volumes[i]->pool, pool) != 0)
			continue;
		if (volumes++ < MAX_NAMES_SHOWN)
			buf_printf(ret, "%s%s", volumes == 1 ? "the volumes " : ", ", s->volumes[i]->name);
	}
	if (volumes > MAX_NAMES_SHOWN)
		buf_printf(ret, " and %zu more", volumes - MAX_NAMES_SHOWN);
	for (size_t i = 0; i < s->n_images; i++)
		images += strcmp(s->images[i]->pool, pool) == 0;
	if (images > 0)
		buf_printf(ret, "%s%zu saved image%s", volumes ? ", " : "", images, images == 1 ? "" : "s");
}

static int require_pool_forget_confirmation(struct invocation *inv, const char *pool)
{
	Gantry__CtlModel *m = NULL;
	struct buf lost = {0};
	int rc = cmd_fetch_objects(inv, NEEDS(POOL) | NEEDS(VOLUME) | NEEDS(IMAGE), &m);

	if (rc < 0)
		return rc;
	if (!view_find_pool(m, pool))
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'",
				    pool);
	else {
		describe_pool_contents(m->model, pool, &lost);
		rc = err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				    "this removes pool '%s' with %s from the cluster; if the storage is lost for good, "
				    "confirm with --yes",
				    pool, lost.len ? buf_str(&lost) : "no volumes");
	}
	buf_free(&lost);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_pool_forget(struct invocation *inv)
{
	Gantry__CmdPoolDelete body = GANTRY__CMD_POOL_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("pool %s is removed, with everything in it", inv->args[0]);

	if (!inv->yes)
		return require_pool_forget_confirmation(inv, inv->args[0]);
	body.name = (char *)inv->args[0];
	body.forget = true;
	return task_run(inv, &body.base, done);
}

int cmd_vol_forget(struct invocation *inv)
{
	Gantry__CmdVolumeDelete body = GANTRY__CMD_VOLUME_DELETE__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL, *done = str_printf("%s is removed", inv->args[0]);
	int rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);

	if (rc == 0 && !inv->yes)
		rc = err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				    "this removes volume '%s' from the cluster, and no domain can use it any more; if "
				    "the storage is lost for good, confirm with --yes",
				    inv->args[0]);
	if (rc < 0)
		return rc;
	body.pool = pool;
	body.name = name;
	body.forget = true;
	return task_run(inv, &body.base, done);
}
