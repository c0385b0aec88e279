/* Derives the goals of an agent from the model. */
#include <stdlib.h>

#include "clusterd/core/model/cluster/infrastructure.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/migrations/live_update.h"
#include "lib/cluster/backup_owner.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/host_network_health.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/sync_replica.h"

/* Returns the volumes of these disks, and those below them, that have a backing volume. The caller frees the array. */
static Gantry__Volume **list_overlays(const struct model *m, const Gantry__DomainSpec *spec, size_t *ret_n)
{
	Gantry__Volume **list = NULL;

	*ret_n = 0;
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume);

		for (; v && *v->stands_on; v = model_volume(m, v->pool, v->stands_on)) {
			list = mem_realloc(list, (*ret_n + 1) * sizeof(*list));
			list[(*ret_n)++] = (Gantry__Volume *)v;
		}
	}
	return list;
}

void model__build_domain_goal(const struct model *m, const Gantry__Domain *d, Gantry__DomainGoal *g)
{
	bool awaits_space = model_find_growing_volume(m, d);

	gantry__domain_goal__init(g);
	g->nvram = d->nvram;
	g->has_tpm_state = d->has_tpm_state;
	g->run = d->run;
	g->is_template = d->is_template;
	g->spec = d->change ? d->change : d->spec;
	g->overlays = list_overlays(m, g->spec, &g->n_overlays);
	g->change_task = d->change ? d->task_id : 0;
	g->change_force = d->change && d->task_id && model_task(m, d->task_id)->force;
	g->generation = d->generation;
	g->domid = d->id;
	g->data = d->data;
	g->goal = model_str_empty(d->evicted) ? d->goal : GOAL(STOPPED);
	/* Fencing itself is an automatic action, too. */
	g->ha = d->ha && !model_is_ha_disarmed(m);
	g->policy = d->policy;
	g->start_held = d->start_held;
	g->stop_how = d->stop_how;
	g->save = awaits_space ? NULL : model__saved_image_being_written(m, d);
	g->restore = model_saved_image_to_restore(m, d);
	g->volume_move = (Gantry__Task *)model__pending_volume_move(m, d);
	g->backup = model__pending_backup_task(m, d);
	g->live_update = live_update_active_task(m, d);
	g->shared_memory = run_wants_shared_memory(m, g->spec);
	g->labels = g->backup ? d->labels : NULL;
	g->n_labels = g->backup ? d->n_labels : 0;
	g->restore_task = g->restore ? d->task_id : 0;
	g->snapshot_work = awaits_space ? WORK(NONE) : model__pending_snapshot_op(m, d, &g->snapshot_tag);
	g->snapshot_task = g->snapshot_work ? d->task_id : 0;
	/* There is a confirmation for every earlier owner (model__domain_clear_owner, COMMIT), so the agent need not
	 * wait for its lease. */
	if (!model_str_empty(d->previous_host) && !model_str_empty(d->previous_confirmation) && d->generation > 1) {
		g->lease_from = d->previous_host;
		g->lease_from_generation = d->generation - 1;
		g->lease_confirmation = d->previous_confirmation;
	}
}

static void add_domain_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	MODEL_EACH_ON (i, m, host) {
		Gantry__DomainGoal *g = mem_alloc(sizeof(*g));

		model__build_domain_goal(m, m->state->domains[i], g);
		PB_APPEND(goals, domains, g);
	}
}

static void add_migration_goal(const struct model *m, Gantry__AgentGoals *goals, const Gantry__Task *task,
			       bool incoming)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, task->domain_uuid);
	const char *peer_name = incoming ? task->source : task->destination;
	const Gantry__Host *peer = model_host(m, peer_name);
	Gantry__MigrationGoal *g;

	/* A domain in doubt may have ended. */
	if (!d || (peer_migration_in_doubt(task) && !*d->host))
		return;
	g = PB_NEW(Gantry__MigrationGoal, gantry__migration_goal__init);
	g->task = (Gantry__Task *)task;
	g->incoming = incoming;
	g->spec = d->spec;
	g->shared_memory = run_wants_shared_memory(m, d->spec);
	g->run = d->run;
	g->domid = d->id;
	g->overlays = list_overlays(m, g->spec, &g->n_overlays);
	g->peer_host = (char *)peer_name;
	g->peer_address = !peer ? (char *)"" : *peer->migration_address ? peer->migration_address : peer->address;
	g->other_address = peer && *peer->migration_address ? peer->address : (char *)"";
	g->peer_links = peer ? peer->links : NULL;
	g->n_peer_links = peer ? peer->n_links : 0;
	g->bandwidth_bytes_per_s = incoming ? 0 : model__migration_bandwidth_share(m, task);
	g->known_bandwidth_bytes_per_s = incoming ? 0 : migration_last_bandwidth(m, task->source, task->destination);
	g->source_generation = task->generation - 1;
	if (task->remote && !incoming) {
		g->peer_address = task->remote->address;
		g->n_peer_links = 0;
		g->peer_fingerprint = model_peer_cluster(m, task->remote->peer)->fingerprint;
	}
	PB_APPEND(goals, migrations, g);
}

static void add_host_migration_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		const Gantry__Task *task = m->state->tasks[i];

		/* Ended migrations are missing here; both sides notice it. */
		if (task->kind != KIND(MIGRATE) || task->state != TASK(RUNNING) || model__migration_is_queued(task))
			continue;
		if (model_str_equal(task->destination, host))
			add_migration_goal(m, goals, task, true);
		else if (model_str_equal(task->source, host))
			add_migration_goal(m, goals, task, false);
	}
}

static Gantry__VolumeGoal *new_volume_goal(const struct model *m, Gantry__Volume *v)
{
	Gantry__VolumeGoal *g = PB_NEW(Gantry__VolumeGoal, gantry__volume_goal__init);

	g->volume = v;
	if (v->state == GANTRY__VOLUME_STATE__VOLUME_STATE_CREATING)
		v = *v->copy_of ? model_volume(m, *v->copy_from ? v->copy_from : v->pool, v->copy_of) : NULL;
	for (; v && *v->stands_on && g->n_overlays < m->state->n_volumes; v = model_volume(m, v->pool, v->stands_on))
		PB_APPEND(g, overlays, v);
	return g;
}

static Gantry__ExportedDisk *new_exported_disk(const struct model *m, Gantry__Volume *v)
{
	Gantry__ExportedDisk *disk = PB_NEW(Gantry__ExportedDisk, gantry__exported_disk__init);
	Gantry__VolumeGoal *g = new_volume_goal(m, v);

	disk->volume = v;
	disk->overlays = g->overlays;
	disk->n_overlays = g->n_overlays;
	free(g);
	return disk;
}

static void add_exported_domain(const struct model *m, Gantry__VolumeGoal *g)
{
	const Gantry__Task *task = model_task(m, g->volume->task_id);

	if (!task || task->kind != KIND(EXPORT))
		return;
	g->exported = model_domain_by_uuid(m, task->domain_uuid)->spec;
	for (size_t i = 0; i < g->exported->n_disks; i++) {
		Gantry__Volume *v = model_volume(m, g->exported->disks[i]->pool, g->exported->disks[i]->volume);

		if (v && v != g->volume && v->task_id == task->id)
			PB_APPEND(g, other_disks, new_exported_disk(m, v));
	}
}

static void free_volume_goals(Gantry__VolumeGoal **goals, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		for (size_t k = 0; k < goals[i]->n_other_disks; k++) {
			free(goals[i]->other_disks[k]->overlays);
			free(goals[i]->other_disks[k]);
		}
		free(goals[i]->other_disks);
		free(goals[i]->overlays);
		free(goals[i]);
	}
	free(goals);
}

static void add_storage_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	for (size_t i = 0; i < m->state->n_pools; i++)
		PB_APPEND(goals, pools, m->state->pools[i]);
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		const Gantry__Volume *v = m->state->volumes[i];
		Gantry__VolumeGoal *g;

		if (!model_volume_is_busy(v) || !model_str_equal(v->host, host))
			continue;
		if (sync_replica_set(v)->growth_task == v->task_id || model__volume_awaits_other_disks(m, v))
			continue;
		if (v->state == VOL(EXPORTING) && !v->file) /* it is among the other disks of a goal */
			continue;
		g = new_volume_goal(m, (Gantry__Volume *)v);
		add_exported_domain(m, g);
		PB_APPEND(goals, volumes, g);
	}
	model__add_sanlock_goals(m, goals);
	model__add_replica_goals(m, goals, host);
	model__add_async_replication_goals(m, goals, host);
}

static void add_image_removal_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	for (size_t i = 0; i < m->state->n_images; i++)
		if (model__host_must_delete_saved_image(m, m->state->images[i], host))
			PB_APPEND(goals, images_to_remove, m->state->images[i]);
}

/* Returns the index that a report must have seen to count (model_report.c). */
static uint64_t min_log_index_for_agent_report(const struct model *m, const char *host)
{
	const Gantry__Host *h = model_host(m, host);
	uint64_t life = h ? h->online_index : 0, armed = m->state->ha ? m->state->ha->armed_index : 0;

	return life > armed ? life : armed;
}

/* The state of other hosts does not concern the agent. So a host that fails changes only few goals. */
static bool is_host_replication_partner(const Gantry__AgentGoals *goals, const char *peer)
{
	for (size_t i = 0; i < goals->n_replicas; i++) {
		const Gantry__Volume *v = goals->replicas[i];

		if (model_str_equal(v->host, peer) || (v->replica && model_str_equal(v->replica->host, peer)))
			return true;
	}
	return false;
}

Gantry__AgentGoals *model_borrow_agent_goals(const struct model *m, const char *host, uint64_t epoch, uint64_t index)
{
	Gantry__AgentGoals *goals = PB_NEW(Gantry__AgentGoals, gantry__agent_goals__init);

	goals->epoch = epoch;
	goals->index = index;
	goals->host = (char *)host;
	goals->life = min_log_index_for_agent_report(m, host);
	goals->disarmed = model_is_ha_disarmed(m);
	goals->self_fence = model__borrow_self_fence_goal(m, host);
	goals->beacons = model_feature_level(m) >= LEVEL_1_1;
	goals->backup_bandwidth_bytes_per_s = SETTING(m->state, BACKUP_BANDWIDTH);
	goals->cluster_name = m->state->cluster_name;
	goals->cluster_uuid = m->state->cluster_uuid;
	goals->cluster_restore_ms = backup_owner_restore_ms(m->state);
	goals->other_clusters = model_accepts_remote_migrations(m);
	add_domain_goals(m, goals, host);
	add_host_migration_goals(m, goals, host);
	add_storage_goals(m, goals, host);
	add_image_removal_goals(m, goals, host);
	model__add_live_restore_goals(m, goals);
	model__build_backup_repo_goals(m, goals);
	model__add_known_volumes_to_goals(m, goals);
	model__build_network_goals(m, goals, host);
	model__add_bridges_to_goals(m, goals, host);
	model__build_firewall_goals(m, goals);
	goals->infrastructure = infrastructure_of_model(m->state);
	model__add_disk_fence_goals(m, goals);
	goals->maintenance = model__build_host_maintenance_goal(m, host);
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		Gantry__PeerHost *peer;

		if (model_str_equal(h->name, host)) {
			goals->links = h->links;
			goals->n_links = h->n_links;
			goals->boot = h->boot;
			goals->worker = h->worker;
			continue;
		}
		peer = PB_NEW(Gantry__PeerHost, gantry__peer_host__init);
		peer->node_id = h->node_id;
		peer->name = h->name;
		peer->worker = h->worker;
		peer->address = h->address;
		peer->links = h->links;
		peer->n_links = h->n_links;
		peer->migration_address = h->migration_address;
		peer->away = h->state != HOST(ONLINE) && is_host_replication_partner(goals, h->name);
		PB_APPEND(goals, peers, peer);
	}
	return goals;
}

/* Frees a list whose items belong to the model. */
static void free_borrowed_list(void *list, size_t n)
{
	void **items = list;

	for (size_t i = 0; i < n; i++)
		free(items[i]);
	free(items);
}

void model_borrowed_goals_free(Gantry__AgentGoals *view)
{
	for (size_t i = 0; i < view->n_domains; i++)
		free(view->domains[i]->overlays);
	for (size_t i = 0; i < view->n_migrations; i++)
		free(view->migrations[i]->overlays);
	free_borrowed_list(view->domains, view->n_domains);
	free_borrowed_list(view->migrations, view->n_migrations);
	free_volume_goals(view->volumes, view->n_volumes);
	free_borrowed_list(view->peers, view->n_peers);
	free_borrowed_list(view->leases, view->n_leases);
	free_borrowed_list(view->replications, view->n_replications);
	free(view->pools);
	free(view->dead_nodes);
	free(view->repositories);
	free(view->known_volumes);
	free(view->replicas);
	free(view->fills);
	free(view->networks);
	free(view->bridges);
	model__free_firewall_goals(view->firewall);
	infrastructure_free(view->infrastructure);
	free(view->images_to_remove);
	free(view->disk_fences);
	free(view->maintenance);
	model__free_self_fence_goal(view->self_fence);
	free(view);
}

Gantry__AgentGoals *model_build_agent_goals(const struct model *m, const char *host, uint64_t epoch, uint64_t index)
{
	Gantry__AgentGoals *view = model_borrow_agent_goals(m, host, epoch, index), *goals = pb_clone(view);

	model_borrowed_goals_free(view);
	return goals;
}
