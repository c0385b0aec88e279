/* The periodic copy of a domain whose disks are on one host (`clusterctl copy`). The domain's host sends a round now
 * and then, and reports its moment. The other host always has one complete moment, at least as new as
 * DomainCopy.time_ms.
 *
 * The volumes stay on their host until a domain is placed on the host of the copy, or an administrator says so. Both
 * need the proof that the first host is dead. Then the two hosts change sides (take_over), and what the dead one has is
 * a copy without a moment, from which nothing starts. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/periodic.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/periodic_copy.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/units.h"

#define SNAP(x) GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_##x

/* ---- the volumes ----------------------------------------------------------------- */

/* Returns the volume of a disk, or NULL with the reason why it cannot be copied. */
static Gantry__Volume *copyable(const struct model *m, const Gantry__Disk *disk, struct err *why)
{
	const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;
	Gantry__Volume *v = p ? model_volume(m, disk->pool, disk->volume) : NULL;

	if (!v)
		err_set(why, EINVAL, "its disk %s is no volume of a pool: 'clusterctl vol import' makes one of it",
			disk->vdev);
	else if (p->shared || pool_has_copies(p))
		err_set(why, EINVAL,
			"its disk %s is in pool '%s', which %s: a periodic copy needs all disks in local pools, or "
			"they "
			"would be of different moments",
			disk->vdev, p->name, p->shared ? "all hosts share" : "keeps two copies itself");
	else if (*v->stands_on)
		err_set(why, EINVAL, "its disk %s depends on the volume '%s/%s': use a clone that was made with --full",
			disk->vdev, v->pool, v->stands_on);
	else if (v->fill_task)
		err_set(why, EINVAL, "its disk %s is still being restored: wait for it", disk->vdev);
	else
		return v;
	return NULL;
}

/* Returns the host of all disks that the domain writes, or NULL with the reason why they cannot be copied. */
static const char *home_of(const struct model *m, const Gantry__DomainSpec *spec, struct err *why)
{
	const char *home = NULL;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v;

		if (!derived_is_written(spec->disks[i]))
			continue;
		v = copyable(m, spec->disks[i], why);
		if (!v)
			return NULL;
		if (home && !model_is(home, v->host)) {
			err_set(why, EINVAL, "its disks are on two hosts, %s and %s", home, v->host);
			return NULL;
		}
		home = v->host;
	}
	if (!home)
		err_set(why, EINVAL, "it writes to no disk");
	return home;
}

static bool is_copy_of(const Gantry__CopiedVolume *c, const Gantry__Volume *v)
{
	return model_is(c->pool, v->pool) && model_is(c->name, v->name) && c->format == v->format &&
	       c->size_bytes == v->size_bytes;
}

/* Returns whether the copy has exactly the volumes that the domain writes, from the host that has them now. */
static bool periodic_fits(const struct model *m, const Gantry__Domain *d)
{
	const char *home = home_of(m, d->spec, NULL);
	size_t n = 0;

	if (!home || !model_is(home, d->copy->from))
		return false;
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (derived_is_written(disk) &&
		    (n == d->copy->n_volumes || !is_copy_of(d->copy->volumes[n++], copyable(m, disk, NULL))))
			return false;
	}
	return n == d->copy->n_volumes;
}

/* Lets the host of the copy delete its volume i. */
static void leave_volume(struct model_apply *a, Gantry__DomainCopy *copy, size_t i)
{
	const Gantry__CopiedVolume *c = copy->volumes[i];

	/* If its creation has failed, a file of that name is somebody else's. */
	if (c->made || c->task_id) {
		Gantry__LeftCopy *left = PB_NEW(Gantry__LeftCopy, gantry__left_copy__init);

		pb_set_string(&left->pool, c->pool);
		pb_set_string(&left->volume, c->name);
		pb_set_string(&left->host, copy->host);
		left->qcow2 = c->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
		left->half_of = c->task_id;
		left->id = a->s->next_task_id++;
		PB_APPEND(a->s, left_copies, left);
	}
	PB_REMOVE(copy, volumes, i);
}

static void leave_volumes(struct model_apply *a, Gantry__DomainCopy *copy)
{
	while (copy->n_volumes)
		leave_volume(a, copy, copy->n_volumes - 1);
}

/* What the host has is no moment of the domain any more. */
static void begin_again(struct model_apply *a, Gantry__DomainCopy *copy)
{
	copy->id = a->s->next_task_id++;
	copy->time_ms = copy->sent_bytes = copy->read_bytes = 0;
	pb_set_string(&copy->reason, NULL);
	model__touch(a);
}

/* Takes the entry of the volume out of the list, or makes a new one. */
static Gantry__CopiedVolume *entry_for(struct model_apply *a, Gantry__DomainCopy *copy, const Gantry__Volume *v)
{
	Gantry__CopiedVolume *c;

	for (size_t i = 0; i < copy->n_volumes; i++) {
		c = copy->volumes[i];
		if (!is_copy_of(c, v))
			continue;
		pb_array_remove(&copy->volumes, &copy->n_volumes, i);
		return c;
	}
	c = PB_NEW(Gantry__CopiedVolume, gantry__copied_volume__init);
	pb_set_string(&c->pool, v->pool);
	pb_set_string(&c->name, v->name);
	c->format = v->format;
	c->size_bytes = v->size_bytes;
	c->task_id = a->s->next_task_id++;
	return c;
}

/* Gives the copy the volumes that the domain has on `home`. Those that it has already are kept. */
static void follow(struct model_apply *a, Gantry__Domain *d, const char *home)
{
	Gantry__DomainCopy *copy = d->copy, next = GANTRY__DOMAIN_COPY__INIT;

	/* The domain has migrated there with its disks. */
	if (model_is(home, copy->host)) {
		leave_volumes(a, copy);
		pb_set_string(&copy->host, copy->from);
	}
	pb_set_string(&copy->from, home);
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (derived_is_written(d->spec->disks[i]))
			PB_APPEND(&next, volumes, entry_for(a, copy, copyable(a->m, d->spec->disks[i], NULL)));
	leave_volumes(a, copy);
	free(copy->volumes);
	copy->volumes = next.volumes;
	copy->n_volumes = next.n_volumes;
	begin_again(a, copy);
}

void model__periodic_end(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->copy)
		return;
	leave_volumes(a, d->copy);
	gantry__domain_copy__free_unpacked(TAKE_PTR(d->copy), NULL);
	model__touch(a);
}

static void forget_used(struct model_apply *a, Gantry__Domain *d)
{
	if (!d->used_copy)
		return;
	gantry__domain_copy__free_unpacked(TAKE_PTR(d->used_copy), NULL);
	model__touch(a);
}

/* Returns the position of the volume in the copy, or -1. copy may be NULL. */
static int position_in(const Gantry__DomainCopy *copy, const Gantry__Volume *v)
{
	for (size_t i = 0; copy && i < copy->n_volumes; i++)
		if (model_is(copy->volumes[i]->pool, v->pool) && model_is(copy->volumes[i]->name, v->name))
			return (int)i;
	return -1;
}

void model__periodic_volume_gone(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		int k = position_in(d->copy, v);

		if (position_in(d->used_copy, v) >= 0)
			forget_used(a, d);
		if (k < 0)
			continue;
		leave_volume(a, d->copy, (size_t)k);
		begin_again(a, d->copy);
	}
}

/* ---- failover ------------------------------------------------------------------------ */

static bool is_in_state(const struct model *m, const char *host, Gantry__HostState state)
{
	const Gantry__Host *h = model_host(m, host);

	return h && h->state == state;
}

/* Returns why not even an administrator can make the copy the domain's disks, or NULL. */
static const char *unusable(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);

	if (!d->copy->time_ms)
		return "is not complete";
	if (!periodic_fits(m, d))
		return "has other disks than the domain has now";
	if (*d->host || !is_in_state(m, d->copy->from, HOST(DEAD)))
		return "is used only when the host of the disks is proven dead";
	if (model_image_saved(m, d))
		return "does not match the saved memory ('clusterctl image delete' discards that)";
	if (task && (task->on_disks || task->kind == KIND(RESTORE)))
		return "is not used while a task waits for the disks ('clusterctl task cancel' ends it)";
	for (size_t i = 0; i < d->copy->n_volumes; i++) {
		const Gantry__Volume *v = model_volume(m, d->copy->volumes[i]->pool, d->copy->volumes[i]->name);

		if (v->state != VOL(READY) || v->move_task)
			return "is not used while a task waits for the disks ('clusterctl task list')";
	}
	return NULL;
}

static const Gantry__Domain *copied_to(const struct model *m, const Gantry__DomainSpec *spec, const char *host)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, spec->uuid);

	return d && d->copy && model_is(d->copy->host, host) ? d : NULL;
}

/* Only for a domain that waits to run: a backup of a stopped one is no reason to lose anything. */
bool model__periodic_may_start(const struct model *m, const Gantry__DomainSpec *spec, const char *host)
{
	const Gantry__Domain *d = copied_to(m, spec, host);

	return d && d->goal != GOAL(STOPPED) && !unusable(m, d) && periodic_is_allowed(d, 0);
}

bool model__periodic_say_why_not(const struct model *m, const Gantry__DomainSpec *spec, const char *host, char *buf,
				 size_t size)
{
	const Gantry__Domain *d = copied_to(m, spec, host);
	_cleanup_free_ char *lacks = NULL, *limit = NULL, *rule = NULL;

	if (!d || model__periodic_may_start(m, spec, host))
		return false;
	if (unusable(m, d)) {
		snprintf(buf, size, "the disks are on %s, and its copy of them %s", d->copy->from, unusable(m, d));
		return true;
	}
	lacks = units_format_ms(periodic_lacks_ms(d, 0));
	limit = units_format_seconds(d->copy->may_lose_s);
	rule = periodic_is_allowed(d, 0) ? str_dup("")
	       : d->copy->may_lose_s	 ? str_printf(", more than --may-lose %s", limit)
					 : str_dup(", and no --may-lose allows a loss");
	snprintf(buf, size,
		 "its copy of the disks lacks the last %s%s: wait for %s, or 'clusterctl copy %s --accept-loss'", lacks,
		 rule, d->copy->from, spec->name);
	return true;
}

/* Snapshots are inside the volumes, and a copy has only their present content. */
static void lose_snapshots(struct model_apply *a, const Gantry__Domain *d)
{
	const Gantry__Disk *disk = derived_written_disk(d->spec);

	for (size_t i = 0; i < a->s->n_snapshots; i++) {
		Gantry__Snapshot *s = a->s->snapshots[i];

		if (!model_is(s->domain_uuid, d->spec->uuid) || s->state != SNAP(READY))
			continue;
		s->state = SNAP(INCOMPLETE);
		KEEP_WHY(s, WHY(a, DISK_OF_SNAPSHOT_LOST, disk->vdev, disk->pool, disk->volume, d->copy->from));
	}
}

static void take_over(struct model_apply *a, Gantry__Domain *d, const char *allowed)
{
	Gantry__DomainCopy *copy = d->copy;
	_cleanup_free_ char *lost = units_format_ms(periodic_lacks_ms(d, 0));
	unsigned second = (unsigned)(copy->time_ms / 1000 % 86400);
	char *dead = copy->from;

	model__event(a, WARNING, "domain", d->spec->name, "copy-used",
		     "%s continues from its copy on %s, of %02u:%02u:%02u UTC: what it wrote in the last %s on %s is "
		     "lost, as %s",
		     d->spec->name, copy->host, second / 3600, second / 60 % 60, second % 60, lost, dead, allowed);
	lose_snapshots(a, d);
	pb_set_string(&d->half_reverted, NULL);
	for (size_t i = 0; i < copy->n_volumes; i++)
		pb_set_string(&model_volume(a->m, copy->volumes[i]->pool, copy->volumes[i]->name)->host, copy->host);
	forget_used(a, d);
	d->used_copy = pb_clone(copy);
	copy->from = copy->host;
	copy->host = dead;
	begin_again(a, copy);
}

void model__periodic_moves(struct model_apply *a, Gantry__Domain *d, Gantry__DomainState to, const char *host)
{
	if (to == DOM(RUNNING) || to == DOM(PAUSED))
		forget_used(a, d);
	if (!d->copy || model_is(host, d->host))
		return;
	if (!*host && !d->disks_only)
		d->copy->ended_ms = a->cmd->time_ms;
	if (model__periodic_may_start(a->m, d->spec, host))
		take_over(a, d, "--may-lose allows");
	model__touch(a);
}

/* ---- commands of users ----------------------------------------------------------------- */

static int find(struct model_apply *a, const char *name, bool with_copy, Gantry__Domain **ret)
{
	*ret = model_domain(a->m, name);
	if (!*ret)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", name);
	if (with_copy && !(*ret)->copy)
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s' has no periodic copy; see 'clusterctl copy'",
				     (*ret)->spec->name);
	return 0;
}

int model__periodic_check_end(struct model_apply *a, const Gantry__Domain *d, const char *remedy)
{
	if (!d->copy || !d->copy->time_ms || is_in_state(a->m, d->copy->from, HOST(ONLINE)))
		return 0;
	return model__refuse(a, STATUS(NEEDS_FORCE),
			     "domain '%s': %s is not online, so the copy on %s may be all that is left of its disks: "
			     "'clusterctl copy %s --accept-loss' keeps it, %s",
			     d->spec->name, d->copy->from, d->copy->host, d->spec->name, remedy);
}

/* Returns a port that no other copy has, or 0. */
static uint32_t free_port(const struct model *m)
{
	bool taken[PORT_PERIODIC_N] = {0};

	for (size_t i = 0; i < m->state->n_domains; i++)
		if (m->state->domains[i]->copy)
			taken[(m->state->domains[i]->copy->port - PORT_PERIODIC) % PORT_PERIODIC_N] = true;
	for (uint32_t i = 0; i < PORT_PERIODIC_N; i++)
		if (!taken[i])
			return PORT_PERIODIC + i;
	return 0;
}

static int check_times(struct model_apply *a, const Gantry__Domain *d, const Gantry__CmdDomainCopySet *c)
{
	if (c->every_s < PERIODIC_EVERY_S_MIN || c->every_s > PERIODIC_S_MAX || c->may_lose_s > PERIODIC_S_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': the times of a copy are from %d s to %d days",
				     d->spec->name, PERIODIC_EVERY_S_MIN, PERIODIC_S_MAX / 86400);
	if (c->may_lose_s && c->may_lose_s <= c->every_s)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': --may-lose has to be longer than --every, because a copy gets older "
				     "than that before the next round is complete",
				     d->spec->name);
	return 0;
}

static int check_host(struct model_apply *a, const Gantry__Domain *d, const char *host, const char *home)
{
	const Gantry__Host *h = model_host(a->m, host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'; see 'clusterctl host list'",
				     d->spec->name, host);
	if (model_is(host, home))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has its disks on %s: choose another host",
				     d->spec->name, home);
	if (d->copy && model_is(d->copy->host, host))
		return 0;
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (derived_is_written(d->spec->disks[i]) &&
		    pb_string_among(h->lost_pools, h->n_lost_pools, d->spec->disks[i]->pool))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': %s does not have pool '%s'; see 'clusterctl pool check %s'",
					     d->spec->name, host, d->spec->disks[i]->pool, d->spec->disks[i]->pool);
	if (!d->copy && !free_port(a->m))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s': a cluster has at most %d periodic copies",
				     d->spec->name, PORT_PERIODIC_N);
	return model__periodic_check_end(a, d, "and another host would get an empty one");
}

/* A volume that could not be created gets another try. */
static void retry_volumes(struct model_apply *a, Gantry__DomainCopy *copy)
{
	for (size_t i = 0; i < copy->n_volumes; i++)
		if (!copy->volumes[i]->made && !copy->volumes[i]->task_id)
			copy->volumes[i]->task_id = a->s->next_task_id++;
}

int model__domain_copy_set(struct model_apply *a, const Gantry__CmdDomainCopySet *c)
{
	_cleanup_free_ char *every = units_format_seconds(c->every_s), *lose = units_format_seconds(c->may_lose_s);
	Gantry__Domain *d;
	const char *home;
	struct err why;
	int rc = find(a, c->domain, false, &d);

	if (rc)
		return rc;
	home = home_of(a->m, d->spec, &why);
	if (!home || d->is_template)
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' cannot be copied: %s", d->spec->name,
				     d->is_template ? "it is a template, and never runs" : why.text);
	if (d->spec->io_threads || (d->next_spec && d->next_spec->io_threads))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' cannot be copied with I/O threads: restart it with gantry_io_threads=0",
			d->spec->name);
	rc = check_times(a, d, c) ?: check_host(a, d, c->host, home);
	if (rc)
		return rc;
	if (!d->copy || !model_is(d->copy->host, c->host)) {
		uint32_t port = d->copy ? d->copy->port : free_port(a->m);

		model__periodic_end(a, d);
		d->copy = PB_NEW(Gantry__DomainCopy, gantry__domain_copy__init);
		d->copy->port = port;
		pb_set_string(&d->copy->host, c->host);
		follow(a, d, home);
	}
	d->copy->every_s = c->every_s;
	d->copy->may_lose_s = c->may_lose_s;
	retry_volumes(a, d->copy);
	model__event(a, INFO, "domain", d->spec->name, "copy-set",
		     "%s is copied to %s every %s; a failover may lose %s", d->spec->name, c->host, every,
		     c->may_lose_s ? lose : "nothing, so only an administrator uses it");
	return 0;
}

int model__domain_copy_end(struct model_apply *a, const Gantry__CmdDomainCopyEnd *c)
{
	Gantry__Domain *d;
	int rc = find(a, c->domain, true, &d);

	if (!rc && !c->force)
		rc = model__periodic_check_end(a, d, "--end --force deletes it");
	if (rc)
		return rc;
	model__event(a, INFO, "domain", d->spec->name, "copy-ended", "%s is no longer copied; %s deletes its copy",
		     d->spec->name, d->copy->host);
	model__periodic_end(a, d);
	return 0;
}

int model__domain_copy_use(struct model_apply *a, const Gantry__CmdDomainCopyUse *c)
{
	Gantry__Domain *d;
	int rc = find(a, c->domain, true, &d);

	if (rc)
		return rc;
	if (unusable(a->m, d))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' has its disks on %s, and the copy on %s %s",
				     d->spec->name, d->copy->from, d->copy->host, unusable(a->m, d));
	if (!is_in_state(a->m, d->copy->host, HOST(ONLINE)))
		return model__refuse(a, STATUS(RETRY), "domain '%s': its copy is on %s, which is not online: start it",
				     d->spec->name, d->copy->host);
	take_over(a, d, "an administrator has accepted");
	return 0;
}

/* ---- reports of the domain's host --------------------------------------------------------- */

static void disks_changed(struct model_apply *a, Gantry__Domain *d)
{
	struct err why;
	const char *home = home_of(a->m, d->spec, &why);

	if (!home) {
		model__event(a, ERROR, "domain", d->spec->name, "copy-ended", "%s is no longer copied: %s",
			     d->spec->name, why.text);
		model__periodic_end(a, d);
		return;
	}
	follow(a, d, home);
	model__event(a, WARNING, "domain", d->spec->name, "copy-renewed",
		     "the disks of %s have changed: it has no complete copy until the next round to %s has ended",
		     d->spec->name, d->copy->host);
}

static void round_failed(struct model_apply *a, Gantry__Domain *d, const char *reason)
{
	if (!*d->copy->reason)
		model__event(a, ERROR, "domain", d->spec->name, "copy-failed", "%s could not be copied to %s: %s",
			     d->spec->name, d->copy->host, reason);
	pb_set_string(&d->copy->reason, reason);
}

int model__domain_copy_report(struct model_apply *a, const Gantry__CmdDomainCopyReport *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	Gantry__DomainCopy *copy = d ? d->copy : NULL;

	if (!copy || copy->id != c->id || !*c->host || !model_is(d->host, c->host))
		return model__refuse(a, STATUS(RETRY), "domain '%s': %s does not send this copy (any more)", c->uuid,
				     c->host);
	if (!periodic_fits(a->m, d)) {
		disks_changed(a, d);
	} else if (*c->reason) {
		round_failed(a, d, c->reason);
	} else if (c->time_ms) {
		if (!copy->time_ms || *copy->reason)
			model__event(a, INFO, "domain", d->spec->name, "copy-complete", "%s has a %s copy on %s%s",
				     d->spec->name, copy->time_ms ? "new" : "complete", copy->host,
				     copy->time_ms ? " again" : "");
		copy->time_ms = c->time_ms;
		copy->sent_bytes = c->sent_bytes;
		copy->read_bytes = c->read_bytes;
		pb_set_string(&copy->reason, NULL);
	}
	return 0;
}

/* ---- hosts ------------------------------------------------------------------------------------ */

int model__periodic_check_remove(struct model_apply *a, const char *host)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < a->s->n_domains; i++)
		if (a->s->domains[i]->copy && model_is(a->s->domains[i]->copy->from, host))
			rc = model__periodic_check_end(a, a->s->domains[i], "--end --force deletes it");
	/* The force of a host's removal does not help. */
	return rc ? (int)(a->result->status = STATUS(CONSTRAINT)) : 0;
}

void model__periodic_without(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];

		if (!d->copy || (!model_is(d->copy->host, host) && !model_is(d->copy->from, host)))
			continue;
		model__event(a, WARNING, "domain", d->spec->name, "copy-ended",
			     "%s is no longer copied, because %s is removed", d->spec->name, host);
		model__periodic_end(a, d);
	}
}

/* ---- The work of agents on periodic copies: their goals, and what their reports mean. */

#define ROLE(x) GANTRY__COPY_ROLE__COPY_ROLE_##x

/* A goal and its volume, which the model does not contain. */
struct volume_goal {
	Gantry__VolumeGoal goal; /* first: model_goals_view_free() frees it */
	Gantry__Volume volume;
};

/* An earlier copy of that name has to be deleted first. */
static bool is_in_the_way(const struct model *m, const Gantry__CopiedVolume *c, const char *host)
{
	for (size_t i = 0; i < m->state->n_left_copies; i++) {
		const Gantry__LeftCopy *left = m->state->left_copies[i];

		if (model_is(left->pool, c->pool) && model_is(left->volume, c->name) && model_is(left->host, host))
			return true;
	}
	return false;
}

static void add_volume(Gantry__AgentGoals *goals, const Gantry__CopiedVolume *c, char *host)
{
	struct volume_goal *g = mem_alloc(sizeof(*g));

	gantry__volume_goal__init(&g->goal);
	gantry__volume__init(&g->volume);
	g->goal.volume = &g->volume;
	g->volume.pool = c->pool;
	g->volume.name = c->name;
	g->volume.format = c->format;
	g->volume.size_bytes = c->size_bytes;
	g->volume.task_id = c->task_id;
	g->volume.host = host;
	g->volume.state = VOL(CREATING);
	PB_APPEND(goals, volumes, &g->goal);
}

static Gantry__DomainCopyGoal *add_side(Gantry__AgentGoals *goals, const Gantry__Domain *d, Gantry__CopyRole role)
{
	const Gantry__DomainCopy *copy = role == ROLE(FINISH) ? d->used_copy : d->copy;
	Gantry__DomainCopyGoal *g = PB_NEW(Gantry__DomainCopyGoal, gantry__domain_copy_goal__init);

	g->role = role;
	g->id = copy->id;
	g->uuid = d->spec->uuid;
	g->name = d->spec->name;
	g->volumes = copy->volumes;
	g->n_volumes = copy->n_volumes;
	g->port = copy->port;
	g->peer = role == ROLE(SEND) ? copy->host : copy->from;
	PB_APPEND(goals, domain_copies, g);
	return g;
}

static void goals_of_copy(const struct model *m, Gantry__AgentGoals *goals, const Gantry__Domain *d, const char *host)
{
	const Gantry__Host *other = model_host(m, d->copy->host);
	bool receives = model_is(d->copy->host, host), made = true;

	for (size_t i = 0; i < d->copy->n_volumes; i++) {
		const Gantry__CopiedVolume *c = d->copy->volumes[i];

		made &= c->made;
		if (receives && c->task_id && !is_in_the_way(m, c, host))
			add_volume(goals, c, d->copy->host);
	}
	if (receives && made && d->copy->n_volumes)
		add_side(goals, d, ROLE(RECEIVE))->complete = d->copy->time_ms != 0;
	if (made && model_is(d->copy->from, host) && other && other->state == HOST(ONLINE))
		add_side(goals, d, ROLE(SEND))->every_s = d->copy->every_s;
}

void model__goals_of_periodic(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_COPIED) {
		const Gantry__Domain *d = m->state->domains[i];

		if (d->used_copy && model_is(d->used_copy->host, host))
			add_side(goals, d, ROLE(FINISH))->firmware_pool = (char *)firmware_store_pool(d->spec);
		if (d->copy && (model_is(d->copy->host, host) || model_is(d->copy->from, host)))
			goals_of_copy(m, goals, d, host);
	}
}

/* ---- reports ---- */

static Gantry__CopiedVolume *created_by(const Gantry__DomainCopy *copy, uint64_t task_id)
{
	for (size_t i = 0; task_id && i < copy->n_volumes; i++)
		if (copy->volumes[i]->task_id == task_id)
			return copy->volumes[i];
	return NULL;
}

Gantry__Domain *model__periodic_creating(const struct model *m, const char *host, uint64_t task_id)
{
	MODEL_EACH (i, m, MODEL_SET_COPIED) {
		Gantry__Domain *d = m->state->domains[i];

		if (d->copy && model_is(d->copy->host, host) && created_by(d->copy, task_id))
			return d;
	}
	return NULL;
}

int model__periodic_volume_report(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdVolumeReport *c)
{
	Gantry__CopiedVolume *v = created_by(d->copy, c->task_id);

	v->task_id = 0;
	v->made = c->ok;
	if (c->ok)
		return 0;
	model__event(a, ERROR, "domain", d->spec->name, "copy-failed",
		     "%s could not create its copy of %s/%s: %s; 'clusterctl copy %s --to %s' tries again", c->host,
		     v->pool, v->name, c->reason, d->spec->name, c->host);
	pb_set_string(&d->copy->reason, c->reason);
	return 0;
}

Gantry__CmdDomainCopyReport *model__periodic_asked(const struct model *m, const Gantry__Domain *d,
						   const Gantry__DomainReport *reported)
{
	const Gantry__CmdDomainCopyReport *round = reported->copy_round;
	Gantry__CmdDomainCopyReport *c;

	if (!d->copy)
		return NULL;
	if (!periodic_fits(m, d))
		c = PB_NEW(Gantry__CmdDomainCopyReport, gantry__cmd_domain_copy_report__init);
	else if (round && round->id == d->copy->id &&
		 (*round->reason ? !model_is(round->reason, d->copy->reason)
				 : round->time_ms && round->time_ms != d->copy->time_ms))
		c = pb_clone(round);
	else
		return NULL;
	c->id = d->copy->id;
	pb_set_string(&c->uuid, d->spec->uuid);
	pb_set_string(&c->host, d->host);
	return c;
}
