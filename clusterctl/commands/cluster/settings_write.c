#include "clusterctl/commands/cluster/settings_write.h"

#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"

#define TRIES 10 /* in case others keep changing settings */

int settings_write_with_retry(struct invocation *inv, int (*attempt)(struct invocation *inv))
{
	int rc = attempt(inv);

	for (unsigned i = 1; i < TRIES && rc < 0 && inv->client && ctl_had_edit_conflict(inv->client); i++) {
		inv->err = (struct err){0};
		rc = attempt(inv);
	}
	return rc;
}

int settings_propose_fence_devices(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CmdFenceSet *body,
				   const char *done)
{
	Gantry__CmdClusterApply apply = GANTRY__CMD_CLUSTER_APPLY__INIT;
	Gantry__ClusterChange change = GANTRY__CLUSTER_CHANGE__INIT, *changes = &change;

	change.body_case = GANTRY__CLUSTER_CHANGE__BODY_FENCE_SET;
	change.fence_set = body;
	apply.revision = m->model->revision;
	apply.changes = &changes;
	apply.n_changes = 1;
	return task_run(inv, &apply.base, done);
}
