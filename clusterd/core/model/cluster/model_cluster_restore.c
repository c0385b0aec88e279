/* Restarts a cluster from a backup with one newly installed host after all hosts were lost. To the model this is a
 * recovery (model_recovery.c) that gives up every host: old logs are obsolete, and new generations are higher than any
 * that the old hosts may have assigned. */
#include "clusterd/core/model/cluster/certificates.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/peers.h"

#define EPOCHS_SKIPPED 1000000 /* more than the cluster had after the backup */
#define TASKS_SKIPPED 10000000 /* likewise: their IDs order the backups of domains */
#define RESTORE_REASON "the cluster was restored from a backup"

static int abort_rolling_maint_on_restore(struct model *m, uint64_t time_ms, struct err *err)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdRollControl control = GANTRY__CMD_ROLL_CONTROL__INIT;

	if (!model_rolling_maint_is_active(m))
		return 0;
	control.verb = GANTRY__ROLL_VERB__ROLL_VERB_ABORT;
	control.reason = (char *)RESTORE_REASON;
	command.time_ms = time_ms;
	command.body_case = GANTRY__COMMAND__BODY_ROLL_CONTROL;
	command.roll_control = &control;
	return model__apply_unlogged_command(m, &command, err);
}

static int abandon_hosts_on_cluster_restore(struct model *m, uint32_t first, uint64_t time_ms, struct err *err)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEpochStart start = GANTRY__CMD_EPOCH_START__INIT;

	/* Workers are given up, too, because they know none of the new members. */
	for (size_t i = 0; i < m->state->n_hosts; i++)
		m->state->hosts[i]->worker = m->state->hosts[i]->demoting = false;
	start.leader = first;
	start.voters = &first;
	start.n_voters = 1;
	start.recovery_ms = time_ms;
	command.time_ms = time_ms;
	command.body_case = GANTRY__COMMAND__BODY_EPOCH_START;
	command.epoch_start = &start;
	return model__apply_unlogged_command(m, &command, err);
}

/* A host with the name of an old one keeps its fence devices, labels and volumes, whose disks may still exist. It gets
 * a new node id, because the old one is marked as out of the cluster. */
static int add_first_restored_host(struct model *m, uint32_t node_id, const char *name, char *const *links,
				   size_t n_links, uint64_t time_ms, struct err *err)
{
	Gantry__Host *old = model_host(m, name);
	Gantry__Host *host = old ? pb_clone(old) : PB_NEW(Gantry__Host, gantry__host__init);
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostAdmit admit = GANTRY__CMD_HOST_ADMIT__INIT;
	int rc;

	for (size_t i = 0; old && i < m->state->n_hosts; i++)
		if (m->state->hosts[i] == old) {
			PB_REMOVE(m->state, hosts, i);
			break;
		}
	model__invalidate_host_allocs(m);
	model__index_invalidate(m);
	host->node_id = node_id;
	host->given_up = false;
	certificates_revoke_host_key(m->state, host);
	pb_set_string(&host->name, name);
	pb_set_string(&host->address, links[0]);
	pb_set_string(&host->previous_address, NULL);
	pb_set_string_array(&host->links, &host->n_links, links, n_links);
	admit.host = host;
	command.time_ms = time_ms;
	command.body_case = GANTRY__COMMAND__BODY_HOST_ADMIT;
	command.host_admit = &admit;
	rc = model__apply_unlogged_command(m, &command, err);
	gantry__host__free_unpacked(host, NULL);
	return rc;
}

/* The old hosts may still run domains, so none starts until an administrator requests it. */
static int stop_domain_on_cluster_restore(struct model *m, const Gantry__Domain *d, uint64_t time_ms, struct err *err)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainGoal goal = GANTRY__CMD_DOMAIN_GOAL__INIT;

	if ((!model_domain_needs_placement(d) && !d->ended_by_host && !d->task_id) ||
	    peer_migration_in_doubt(model_domain_task(m, d)))
		return 0;
	goal.domain = d->spec->uuid;
	goal.goal = GOAL(STOPPED);
	goal.how = (char *)"destroy";
	command.time_ms = time_ms;
	command.body_case = GANTRY__COMMAND__BODY_DOMAIN_GOAL;
	command.domain_goal = &goal;
	return model__apply_unlogged_command(m, &command, err);
}

int model_restore_cluster(struct model *m, const char *name, char *const *links, size_t n_links, uint64_t time_ms,
			  uint32_t *ret_node_id, struct err *err)
{
	uint32_t node_id = model_next_node_id(m);
	int rc = abort_rolling_maint_on_restore(m, time_ms, err);

	m->state->applied_epoch += EPOCHS_SKIPPED;
	m->state->next_task_id += TASKS_SKIPPED;
	m->state->restores_ms = mem_realloc(m->state->restores_ms, (m->state->n_restores_ms + 1) * sizeof(time_ms));
	m->state->restores_ms[m->state->n_restores_ms++] = time_ms;
	if (rc == 0)
		rc = abandon_hosts_on_cluster_restore(m, node_id, time_ms, err);
	if (rc == 0)
		rc = add_first_restored_host(m, node_id, name, links, n_links, time_ms, err);
	for (size_t i = 0; rc == 0 && i < m->state->n_domains; i++)
		rc = stop_domain_on_cluster_restore(m, m->state->domains[i], time_ms, err);
	/* The host begins with a new key. */
	gantry__corosync_key__free_unpacked(m->state->corosync_key, NULL);
	m->state->corosync_key = NULL;
	*ret_node_id = node_id;
	return rc;
}
