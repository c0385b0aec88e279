/* Values that are derived from the cluster's state, in the same way by clusterd and clusterctl. Pure. */
#pragma once

#include <stddef.h>
#include <string.h>

#include "lib/cluster/settings.h"
#include "lib/base/sorted.h"
#include "proto/ctl.pb-c.h"

/* Whether the domain writes to this disk, so that nobody else may. */
static inline bool derived_is_disk_writable(const Gantry__Disk *disk)
{
	return !disk->readonly && !disk->cdrom && !disk->empty;
}

/* Whether backups have this disk, and a restore gives it a new volume. Read-only disks count, CD-ROMs do not. */
static inline bool derived_is_disk_backed_up(const Gantry__Disk *disk)
{
	return !disk->cdrom && !disk->empty && disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
}

/* Returns the first disk that the domain can write to, or NULL. */
static inline const Gantry__Disk *derived_first_writable_disk(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (derived_is_disk_writable(spec->disks[i]))
			return spec->disks[i];
	return NULL;
}

/* Returns whether exactly half of the voters can continue once the others are confirmed dead. Of six or more they
 * cannot (docs/internals/log.md). */
static inline bool derived_can_half_continue(size_t n_left, size_t n_voters)
{
	return 2 * n_left == n_voters && (n_voters == 2 || n_voters == 4);
}

/* Returns whether the cluster has created the domain for a test, and deletes it afterwards. */
static inline bool derived_is_test_domain(const Gantry__Domain *d)
{
	return *d->restore_test_of || d->selftest;
}

/* Returns the disk that is this volume, or NULL. */
static inline const Gantry__Disk *derived_disk_of_volume(const Gantry__DomainSpec *spec, const Gantry__Volume *v)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->pool, v->pool) == 0 && strcmp(spec->disks[i]->volume, v->name) == 0)
			return spec->disks[i];
	return NULL;
}

/* Whether one of the labels is KEY=VALUE, or for a mere KEY, has this key. */
static inline bool derived_has_label(const char *const *labels, size_t n, const char *wanted)
{
	size_t length = strlen(wanted);

	for (size_t i = 0; i < n; i++)
		if (!strncmp(labels[i], wanted, length) && (!labels[i][length] || labels[i][length] == '='))
			return true;
	return false;
}

/* Whether a list of names, "@LABEL" and "@all" has a domain. */
static inline bool derived_selectors_match_domain(const char *const *who, size_t n_who, const char *name,
						  const char *const *labels, size_t n_labels)
{
	for (size_t i = 0; i < n_who; i++)
		if (who[i][0] == '@' ? !strcmp(who[i], "@all") || derived_has_label(labels, n_labels, who[i] + 1)
				     : !strcmp(name, who[i]))
			return true;
	return false;
}

/* Whether the guest should run but stands still, mostly because its storage is full or does not answer (see its
 * reason). */
static inline bool derived_is_guest_stalled(const Gantry__Domain *d)
{
	if (d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING)
		return d->still;
	return d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED &&
	       d->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING && d->kept[0] == '\0' &&
	       d->reason[0] != '\0' && !d->restarting;
}

/* Returns a host's report on this pool, not on a former one of the same name. NULL: there is none. */
static inline const Gantry__PoolReport *derived_host_pool_report(const Gantry__HostSoft *soft, const Gantry__Pool *p)
{
	for (size_t i = 0; i < soft->n_pools; i++)
		if (strcmp(soft->pools[i]->name, p->name) == 0 &&
		    (soft->pools[i]->target[0] == '\0' || strcmp(soft->pools[i]->target, p->target) == 0))
			return soft->pools[i];
	return NULL;
}

/* Returns whether the host belongs into corosync.conf, and is one that workers can follow. */
static inline bool derived_is_corosync_member(const Gantry__Host *h)
{
	return !h->worker && !h->given_up;
}

static inline uint64_t derived__node_id_of_host_report(const void *list, size_t at)
{
	return ((Gantry__HostSoft *const *)list)[at]->node_id;
}

/* Returns where the host's report is in m->soft, or belongs. The list is sorted by node id. */
static inline size_t derived_host_report_index(const Gantry__CtlModel *m, uint32_t node_id)
{
	return sorted_lower_bound(m->soft, m->n_soft, derived__node_id_of_host_report, node_id);
}

/* Returns what a drain tries first with a domain of this specification: never HOST_STOP_DEFAULT. */
static inline Gantry__HostStop derived_domain_drain_action(const Gantry__ClusterModel *m,
							   const Gantry__DomainSpec *spec)
{
	return spec->on_host_stop ?: (Gantry__HostStop)SETTING(m, ON_HOST_STOP);
}

/* Returns how many hosts, from hosts[at] on, are in maintenance in this step of a roll. 0: the roll has ended. */
static inline size_t derived_maintenance_batch_size(const Gantry__Roll *roll)
{
	size_t left = roll->at < roll->n_hosts ? roll->n_hosts - roll->at : 0, n = roll->in_hand ? roll->in_hand : 1;

	return n < left ? n : left;
}

/* Returns the disk with this name in the guest, or NULL. */
static inline Gantry__Disk *derived_disk_by_vdev(const Gantry__DomainSpec *spec, const char *vdev)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->vdev, vdev) == 0)
			return spec->disks[i];
	return NULL;
}
