/* Recovery: an administrator let the cluster continue with fewer than half of its voters (node_recover.c). This
 * determines which hosts still belong to it. The last commands of the others are unknown: they may have moved domains
 * and assigned newer generations. */
#include <inttypes.h>
#include <stdio.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volume_event.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"

#define RECOVERIES_KEPT 32
/* More than the lost hosts can have assigned. Leases refuse lower generations, so this also keeps those hosts from the
 * volumes if they ever continue by themselves. */
#define GENERATIONS_SKIPPED 1000000

static bool is_quorum_recovery_survivor(const Gantry__CmdEpochStart *c, uint32_t node_id)
{
	for (size_t i = 0; i < c->n_voters; i++)
		if (c->voters[i] == node_id)
			return true;
	for (size_t i = 0; i < c->n_synced; i++)
		if (c->synced[i] == node_id)
			return true;
	return false;
}

static void raise_min_domain_generation(Gantry__ClusterModel *s)
{
	uint64_t highest = s->generation_floor;

	for (size_t i = 0; i < s->n_domains; i++)
		if (s->domains[i]->generation > highest)
			highest = s->domains[i]->generation;
	for (size_t i = 0; i < s->n_images; i++)
		if (s->images[i]->generation > highest)
			highest = s->images[i]->generation;
	s->generation_floor = highest + GENERATIONS_SKIPPED;
}

/* ---- unfinished work. The lost hosts may have finished it, and guests may have used the result. So it is neither
 * repeated nor rolled back, and its files stay. */

static bool is_host_lost(const struct model *m, const char *name)
{
	const Gantry__Host *h = model_host(m, name);

	return !h || h->given_up;
}

static void abandon_task(struct model_apply *a, Gantry__Task *task)
{
	if (!task || task->state != TASK(RUNNING))
		return;
	for (size_t i = 0; i < task->n_clones; i++)
		if (task->clones[i]->state != GANTRY__CLONE_STATE__CLONE_STATE_DONE)
			task->clones[i]->state = GANTRY__CLONE_STATE__CLONE_STATE_FAILED;
	gantry__domain_spec__free_unpacked(TAKE_PTR(task->restores), NULL);
	model__task_end(a, task, TASK(FAILED), WHY(a, HOST_DIED));
}

/* Returns the task that creates, clones or restores the domain for which the volume is being made, or NULL. */
static Gantry__Task *clone_task_of_volume(const struct model *m, const Gantry__Volume *v)
{
	const Gantry__Task *part = model_task(m, v->task_id);
	Gantry__Task *task = part ? model_task(m, part->part_of) : NULL;

	return task && task->n_clones ? task : NULL;
}

static void abandon_volume_work(struct model_apply *a, Gantry__Volume *v)
{
	if (v->state == VOL(RESIZING) || v->state == VOL(EXPORTING)) {
		model__fail_resize_or_export(a, v, WHY(a, HOST_DIED));
		return;
	}
	/* The end of a move begins a deletion. */
	if (v->state == VOL(CREATING))
		abandon_task(a, model_task(a->m, v->task_id));
	abandon_task(a, model_task(a->m, v->task_id));
	LOG_VOLUME_EVENT(
		a, WARNING, v, "volume-forgotten",
		"%s/%s was being created, moved or deleted: if it exists, 'clusterctl vol adopt' adds it, but it "
		"may be incomplete",
		v->pool, v->name);
	model__volume_unregister(a, v);
}

static void abandon_unfinished_work(struct model_apply *a)
{
	Gantry__ClusterModel *s = a->s;

	for (size_t i = 0; i < s->n_volumes; i++) {
		Gantry__Volume *v = s->volumes[i];
		const Gantry__Task *import = model_task(a->m, v->import_task);

		if (!import || is_host_lost(a->m, import->destination))
			v->import_task = 0;
		if (model_volume_is_busy(v) && is_host_lost(a->m, v->host))
			abandon_task(a, clone_task_of_volume(a->m, v));
	}
	for (size_t i = s->n_volumes; i-- > 0;) {
		Gantry__Volume *v = s->volumes[i];
		const Gantry__Task *clone = clone_task_of_volume(a->m, v);

		if (model_volume_is_busy(v) && (v->state == VOL(DELETING) || is_host_lost(a->m, v->host) ||
						(clone && clone->state != TASK(RUNNING))))
			abandon_volume_work(a, v);
	}
	for (size_t i = 0; i < s->n_domains; i++) {
		Gantry__Task *task = model_domain_task(a->m, s->domains[i]);

		if (task && task->kind == KIND(SNAPSHOT_REVERT) && !task->disks_done && !*s->domains[i]->host)
			model__disk_task_abort(a, task, TASK(FAILED), WHY(a, HOST_DIED));
	}
	for (size_t i = s->n_images; i-- > 0;)
		if (s->images[i]->state == IMAGE(REMOVING) && !model__is_nvram_kept_for_saved_image(a->m, s->images[i]))
			model__saved_image_unregister(a, s->images[i]);
	/* One that is kept awaits no deletion, and may be the only complete replica that remains. */
	for (size_t i = s->n_former_replicas; i-- > 0;)
		if (!s->former_replicas[i]->kept || is_host_lost(a->m, s->former_replicas[i]->host))
			PB_REMOVE(s, former_replicas, i);
	model__index_invalidate(a->m);
}

/* Needs no feature level: only the survivors apply it, and a host that does not know recoveries never agrees to one
 * (clog_sync.c). */
void model__apply_quorum_recovery(struct model_apply *a, const Gantry__CmdEpochStart *c)
{
	Gantry__ClusterModel *s = a->s;

	if (s->n_recoveries_ms == RECOVERIES_KEPT)
		memmove(s->recoveries_ms, s->recoveries_ms + 1, --s->n_recoveries_ms * sizeof(*s->recoveries_ms));
	s->recoveries_ms = mem_realloc(s->recoveries_ms, (s->n_recoveries_ms + 1) * sizeof(*s->recoveries_ms));
	s->recoveries_ms[s->n_recoveries_ms++] = c->recovery_ms;
	raise_min_domain_generation(s);
	/* Perhaps only the lost hosts had the newest key. */
	if (s->corosync_key)
		s->corosync_key->activating = false;
	for (size_t i = 0; i < s->n_hosts; i++) {
		Gantry__Host *h = s->hosts[i];

		if (h->worker || is_quorum_recovery_survivor(c, h->node_id)) {
			/* The request was made while other hosts could take over its work. */
			h->fence_requested = false;
			continue;
		}
		if (h->given_up)
			continue;
		h->given_up = true;
		model__member_left(a, h);
		/* No host can wake it: it has to join again. */
		if (model_is_host_in_standby(h)) {
			h->mode = GANTRY__HOST_MODE__HOST_MODE_ACTIVE;
			h->waking = false;
		}
		model__log_event(a, ERROR, "host", h->name, "host-given-up",
				 "%s was excluded by 'clusterctl cluster recover': its last changes may be lost, and "
				 "it has to join again",
				 h->name);
		if (h->state != HOST(DEAD))
			model__host_died(a, h, REASON(HOST_GIVEN_UP), RECOVERY_CONFIRMATION);
	}
	for (size_t i = 0; i < s->n_domains; i++)
		model__raise_generation_to_floor(a, s->domains[i]);
	abandon_unfinished_work(a);
	model__replicas_on_quorum_recovery(a);
}

static bool is_known_quorum_recovery(const Gantry__ClusterModel *s, uint64_t recovery_ms)
{
	for (size_t i = 0; i < s->n_recoveries_ms; i++)
		if (s->recoveries_ms[i] == recovery_ms)
			return true;
	return !recovery_ms;
}

uint64_t model_last_quorum_recovery(const struct model *m)
{
	return m->state->n_recoveries_ms ? m->state->recoveries_ms[m->state->n_recoveries_ms - 1] : 0;
}

bool model_is_host_demoted(const struct model *m, const Gantry__CtlMembershipCheck *request)
{
	const Gantry__Host *h = model_host_by_node_id(m, request->node_id);

	return h && h->worker && model_str_equal(h->name, request->name) &&
	       m->state->applied_index >= request->commit_index;
}

bool model_has_host_left(const struct model *m, uint32_t node_id)
{
	const Gantry__Host *h = model_host_by_node_id(m, node_id);

	return h ? h->given_up : node_id <= m->state->removed_node_id;
}

bool model_is_host_expelled(const struct model *m, const Gantry__CtlMembershipCheck *request, struct buf *why)
{
	const Gantry__Host *h = model_host_by_node_id(m, request->node_id);
	bool old = request->recovery_ms != model_last_quorum_recovery(m);

	/* Ids are never reused, except those that only lost hosts knew. The name in the asking host's host.yaml may be
	 * wrong. */
	if (!m->state->n_hosts || (h && !h->given_up && (!old || model_str_equal(h->name, request->name))))
		return false;
	/* The asking host is out only if we know all that it knows. With a recovery that is unknown here it belongs to
	 * a different cluster. */
	if (old ? !is_known_quorum_recovery(m->state, request->recovery_ms)
		: m->state->applied_index < request->commit_index)
		return false;
	if (old)
		buf_printf(why, "cluster %s was recovered without host %s, whose state is outdated now",
			   m->state->cluster_name, request->name);
	else
		buf_printf(why, "host %s was removed from cluster %s", request->name, m->state->cluster_name);
	return true;
}
