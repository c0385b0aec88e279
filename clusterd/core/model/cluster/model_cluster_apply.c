/* `cluster apply`: several changes of the configuration in one command. They are tried on a copy first, so that either
 * all of them are applied or none. */
#include <assert.h>

#include "clusterd/core/model/cluster/cluster_internal.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

static int apply_cluster_config_change(struct model_apply *a, const Gantry__ClusterChange *c)
{
	switch (c->body_case) {
	case CHANGE(CLUSTER_SET):
		return model__cluster_set(a, c->cluster_set);
	case CHANGE(POOL_CREATE):
		return model__pool_create(a, c->pool_create);
	case CHANGE(POOL_DELETE):
		return model__pool_delete(a, c->pool_delete);
	case CHANGE(NETWORK_CREATE):
		return model__network_create(a, c->network_create);
	case CHANGE(NETWORK_DELETE):
		return model__network_delete(a, c->network_delete);
	case CHANGE(FIREWALL_SET):
		return model__firewall_set(a, c->firewall_set);
	case CHANGE(FIREWALL_DELETE):
		return model__firewall_delete(a, c->firewall_delete);
	case CHANGE(DEVICE_MAPPING_CREATE):
		return model__device_mapping_create(a, c->device_mapping_create);
	case CHANGE(DEVICE_MAPPING_DELETE):
		return model__device_mapping_delete(a, c->device_mapping_delete);
	case CHANGE(NOTIFY_TARGET_CREATE):
		return model__notify_target_create(a, c->notify_target_create);
	case CHANGE(NOTIFY_TARGET_DELETE):
		return model__notify_target_delete(a, c->notify_target_delete);
	case CHANGE(PROJECT_CREATE):
		return model__project_create(a, c->project_create);
	case CHANGE(PROJECT_DELETE):
		return model__project_delete(a, c->project_delete);
	case CHANGE(LABEL_SET):
		return model__label_set(a, c->label_set);
	case CHANGE(FENCE_SET):
		return model__fence_set(a, c->fence_set);
	case CHANGE(HA_SET):
		return model__ha_set(a, c->ha_set);
	case CHANGE(REPLICATION_SET):
		return model__replication_set(a, c->replication_set);
	case CHANGE(REPLICATION_DELETE):
		return model__replication_delete(a, c->replication_delete);
	case CHANGE(RULE_CREATE):
		return model__rule_create(a, c->rule_create);
	case CHANGE(RULE_DELETE):
		return model__rule_delete(a, c->rule_delete);
	case CHANGE(REPOSITORY_CREATE):
		return model__repository_create(a, c->repository_create);
	case CHANGE(REPOSITORY_DELETE):
		return model__repository_delete(a, c->repository_delete);
	case CHANGE(BACKUP_PLAN_SET):
		return model__backup_plan_set(a, c->backup_plan_set);
	case CHANGE(BACKUP_PLAN_DELETE):
		return model__backup_plan_delete(a, c->backup_plan_delete);
	case CHANGE(OBJECTIVE_SET):
		return model__objective_set(a, c->objective_set);
	case CHANGE(OBJECTIVE_DELETE):
		return model__objective_delete(a, c->objective_delete);
	case CHANGE(REPOSITORY_SYNC_SET):
		return model__repository_sync_set(a, c->repository_sync_set);
	default:
		return model__refuse(a, STATUS(BAD_DATA), "a change of the cluster without a body");
	}
}

static int apply_cluster_config_changes(struct model_apply *a, const Gantry__CmdClusterApply *c)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < c->n_changes; i++) {
		rc = apply_cluster_config_change(a, c->changes[i]);
		if (rc)
			a->result->change = (uint32_t)i + 1;
	}
	return rc;
}

int model__cluster_apply(struct model_apply *a, const Gantry__CmdClusterApply *c)
{
	struct model copy;
	struct model_apply trial = *a;
	int rc;

	if (c->revision != a->s->revision) {
		a->result->overtaken = true;
		return model__refuse(a, STATUS(RETRY),
				     "another user has changed the cluster's settings in between (revision %llu, now "
				     "%llu): review the differences, and try again",
				     (unsigned long long)c->revision, (unsigned long long)a->s->revision);
	}
	copy = (struct model){.state = pb_clone(a->s), .max_level = a->m->max_level};
	trial.m = &copy;
	trial.s = copy.state;
	rc = apply_cluster_config_changes(&trial, c);
	model_free(&copy);
	if (rc)
		return rc;
	if (!c->check) {
		rc = apply_cluster_config_changes(a, c);
		assert(!rc); /* as on the copy */
	}
	/* Each of them has set its own text. */
	pb_set_string(&a->result->text, NULL);
	pb_set_string(&a->result->uuid, NULL);
	if (!c->check)
		model__log_event(a, INFO, "cluster", a->s->cluster_name, "cluster-applied",
				 "the cluster's configuration was applied: %zu change%s", c->n_changes,
				 c->n_changes == 1 ? "" : "s");
	return 0;
}

void model__update_config_revision(struct model_apply *a)
{
	switch (a->cmd->body_case) {
	case GANTRY__COMMAND__BODY_CLUSTER_APPLY:
		if (a->cmd->cluster_apply->check)
			return;
		break;
	case GANTRY__COMMAND__BODY_DOMAIN_EDIT:
		if (!a->cmd->domain_edit->policy && !a->cmd->domain_edit->n_labels)
			return;
		break;
	case GANTRY__COMMAND__BODY_HOST_REMOVE:
	case GANTRY__COMMAND__BODY_CLUSTER_SET:
	case GANTRY__COMMAND__BODY_POOL_CREATE:
	case GANTRY__COMMAND__BODY_POOL_DELETE:
	case GANTRY__COMMAND__BODY_NETWORK_CREATE:
	case GANTRY__COMMAND__BODY_NETWORK_DELETE:
	case GANTRY__COMMAND__BODY_FIREWALL_RULE_CREATE:
	case GANTRY__COMMAND__BODY_FIREWALL_RULE_DELETE:
	case GANTRY__COMMAND__BODY_FIREWALL_ASSIGN:
	case GANTRY__COMMAND__BODY_FIREWALL_SET:
	case GANTRY__COMMAND__BODY_FIREWALL_DELETE:
	case GANTRY__COMMAND__BODY_DEVICE_MAPPING_CREATE:
	case GANTRY__COMMAND__BODY_DEVICE_MAPPING_DELETE:
	case GANTRY__COMMAND__BODY_NOTIFY_TARGET_CREATE:
	case GANTRY__COMMAND__BODY_NOTIFY_TARGET_DELETE:
	case GANTRY__COMMAND__BODY_PROJECT_CREATE:
	case GANTRY__COMMAND__BODY_PROJECT_DELETE:
	case GANTRY__COMMAND__BODY_PROJECT_ASSIGN:
	case GANTRY__COMMAND__BODY_LABEL_SET:
	case GANTRY__COMMAND__BODY_FENCE_SET:
	case GANTRY__COMMAND__BODY_HA_SET:
	case GANTRY__COMMAND__BODY_REPLICATION_SET:
	case GANTRY__COMMAND__BODY_REPLICATION_DELETE:
	case GANTRY__COMMAND__BODY_REPLICATION_PROMOTE:
	case GANTRY__COMMAND__BODY_RULE_CREATE:
	case GANTRY__COMMAND__BODY_RULE_DELETE:
	case GANTRY__COMMAND__BODY_REPOSITORY_CREATE:
	case GANTRY__COMMAND__BODY_REPOSITORY_DELETE:
	case GANTRY__COMMAND__BODY_BACKUP_PLAN_SET:
	case GANTRY__COMMAND__BODY_BACKUP_PLAN_DELETE:
	case GANTRY__COMMAND__BODY_OBJECTIVE_SET:
	case GANTRY__COMMAND__BODY_OBJECTIVE_DELETE:
	case GANTRY__COMMAND__BODY_REPOSITORY_SYNC_SET:
		break;
	default:
		return;
	}
	model__advance_config_revision(a);
}
