/* Volumes that are on two hosts, in pools with `copies`. A domain writes the copy of Volume.host, and that host's agent
 * writes Volume.copy, on the other host, at the same time. If one of the hosts fails, the other one continues alone.
 *
 * Before a host continues alone, the log calls the other copy OLD (COPY_STATE), and no domain starts from an OLD copy.
 * So no domain ever loses a write that its guest was told is complete, whichever host fails next.
 *
 *   NEW --its host has created it--> CURRENT (the volume was never written)
 *                                    OLD <--COPY_STATE--> CURRENT
 *
 * If a domain starts on the host of the second copy, or migrates there, the two change sides (model__copies_take). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/paths.h"

#define NAMES_SAID 5
#define RACK "rack=" /* the label of hosts that fail together */

/* ---- questions --------------------------------------------------------------------- */

bool model_volume_is_on(const Gantry__Volume *v, const char *host)
{
	const Gantry__VolumeCopy *copy = v->copy;

	if (model_is(v->host, host))
		return true;
	return copy && model_is(copy->host, host) && (copy->state == COPY(CURRENT) || MUTANT(copy_old_starts));
}

const Gantry__Volume *model__copy_being_made(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks && !model__volumes_are_plain(m); i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(m, disk->pool, disk->volume) : NULL;

		if (v && v->unwritten && v->copy && v->copy->state == COPY(NEW) &&
		    model_can_work(model_host(m, v->copy->host)))
			return v;
	}
	return NULL;
}

void model__volume_say_where(const Gantry__Volume *v, const char *host, char *buf, size_t size)
{
	const Gantry__VolumeCopy *copy = v->copy;
	unsigned minutes = copy ? (unsigned)(copy->since_ms / 60000 % (24 * 60)) : 0;

	if (!copy)
		snprintf(buf, size, "its volume %s/%s is only on %s", v->pool, v->name, v->host);
	else if (!model_is(copy->host, host))
		snprintf(buf, size, "its volume %s/%s is only on %s and %s", v->pool, v->name, v->host, copy->host);
	else if (copy->state == COPY(NEW))
		snprintf(buf, size, "its copy of volume %s/%s is still being created", v->pool, v->name);
	else
		snprintf(buf, size,
			 "it has only an old copy of volume %s/%s, since %02u:%02u UTC; %s has the present one",
			 v->pool, v->name, minutes / 60, minutes % 60, v->host);
}

/* Returns the former copy of the volume that the host still has, or NULL. */
static const Gantry__LeftCopy *copy_left(const struct model *m, const char *pool, const char *name, const char *host)
{
	for (size_t i = 0; i < m->state->n_left_copies; i++) {
		const Gantry__LeftCopy *left = m->state->left_copies[i];

		if (model_is(left->pool, pool) && model_is(left->volume, name) && model_is(left->host, host))
			return left;
	}
	return NULL;
}

int model__copy_check_new(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Pool *p = model_pool(a->m, v->pool);

	if (copy_left(a->m, v->pool, v->name, v->host))
		return model__refuse(a, STATUS(RETRY),
				     "volume '%s/%s': %s is still deleting a copy of an earlier volume of that name: "
				     "try again in a moment",
				     v->pool, v->name, v->host);
	if (!pool_has_copies(p))
		return 0;
	if (v->adopt)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"volume '%s/%s': pool '%s' keeps two copies of each volume, and an adopted image is "
			"on one host: 'clusterctl vol import' makes a volume of it",
			v->pool, v->name, v->pool);
	if (v->format != GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s': pool '%s' keeps two copies of each volume, which have to be raw, "
				     "not qcow2: choose another pool",
				     v->pool, v->name, v->pool);
	return 0;
}

int model__copies_stay(struct model_apply *a, const Gantry__Volume *v, const char *to)
{
	const char *pool = pool_has_copies(model_pool(a->m, v->pool)) ? v->pool
			   : pool_has_copies(model_pool(a->m, to))    ? to
								      : NULL;

	return pool ? model__refuse(a, STATUS(CONSTRAINT),
				    "volume '%s/%s': pool '%s' keeps two copies of each volume, and no running domain "
				    "can move a disk into or out of it: stop the domain first",
				    v->pool, v->name, pool)
		    : 0;
}

/* ---- the host of the second copy ------------------------------------------------------- */

static const char *rack_of(const Gantry__Host *h)
{
	for (size_t i = 0; h && i < h->n_labels; i++)
		if (strncmp(h->labels[i], RACK, strlen(RACK)) == 0)
			return h->labels[i];
	return "";
}

static const char *copy_no_room(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h);

static bool can_have_copy(const struct model *m, const Gantry__Host *h, const Gantry__Volume *v)
{
	return model_can_work(h) && !model_is_cordoned(h) && !model_is(h->name, v->host) &&
	       !pb_string_among(h->lost_pools, h->n_lost_pools, v->pool) && !copy_no_room(m, v, h);
}

struct choice {
	const Gantry__Host *host;
	size_t beside;	 /* copies of the domain's other volumes, without which it could not start there */
	bool has_former; /* a kept copy, which only lacks what has changed */
	bool other_rack;
	uint64_t used_bytes; /* by volumes of this pool */
};

static bool is_better(const struct choice *a, const struct choice *b)
{
	if (!b->host || a->beside != b->beside)
		return !b->host || a->beside > b->beside;
	if (a->has_former != b->has_former)
		return a->has_former;
	return a->other_rack != b->other_rack ? a->other_rack : a->used_bytes < b->used_bytes;
}

/* Returns whether the two are disks of the same domain. Before a domain has them, volumes that were created on one host
 * are expected to become those of one domain. */
static bool belong_together(const Gantry__Domain *d, const Gantry__Volume *v, const Gantry__Volume *other)
{
	if (!model_is(v->host, other->host) || v == other)
		return false;
	return d ? derived_disk_of(d->spec, other) != NULL : v->unwritten && other->unwritten;
}

const char *model_copy_host(const struct model *m, const Gantry__Volume *v, const Gantry__Domain *d)
{
	const char *rack = rack_of(model_host(m, v->host));
	struct choice best = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		struct choice c = {.host = m->state->hosts[i]};

		if (!can_have_copy(m, c.host, v))
			continue;
		c.has_former = copy_left(m, v->pool, v->name, c.host->name) != NULL;
		c.other_rack = !model_is(rack_of(c.host), rack);
		for (size_t k = 0; k < m->state->n_volumes; k++) {
			const Gantry__Volume *other = m->state->volumes[k];
			bool second = other->copy && model_is(other->copy->host, c.host->name);

			if (model_is(other->pool, v->pool) && (second || model_is(other->host, c.host->name)))
				c.used_bytes += other->size_bytes;
			c.beside += second && belong_together(d, v, other);
		}
		if (is_better(&c, &best))
			best = c;
	}
	return best.host ? best.host->name : NULL;
}

/* Whether one of the hosts has another volume with this port (lib/base/paths.h). */
static bool port_taken(const struct model *m, const Gantry__Volume *v, const char *host, uint64_t id)
{
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *other = m->state->volumes[i];

		if (other != v && other->copy && other->copy->id % PORT_COPIES_N == id % PORT_COPIES_N &&
		    (model_is(other->host, host) || model_is(other->copy->host, host) ||
		     model_is(other->host, v->host) || model_is(other->copy->host, v->host)))
			return true;
	}
	return false;
}

/* From the numbers of tasks, because agents report both in the same way. */
static uint64_t new_id(struct model_apply *a, const Gantry__Volume *v, const char *host)
{
	uint64_t id = a->s->next_task_id++;

	for (unsigned tries = 0; tries < PORT_COPIES_N && port_taken(a->m, v, host, id); tries++)
		id = a->s->next_task_id++;
	return id;
}

static void copy_begin(struct model_apply *a, Gantry__Volume *v, const char *host)
{
	Gantry__VolumeCopy *copy = PB_NEW(Gantry__VolumeCopy, gantry__volume_copy__init);

	pb_set_string(&copy->host, host);
	copy->state = COPY(NEW);
	copy->partial = true;
	copy->since_ms = a->cmd->time_ms;
	copy->index = a->index;
	copy->id = new_id(a, v, host);
	v->copy = copy;
	model__touch(a);
}

void model__copy_create(struct model_apply *a, Gantry__Volume *v)
{
	const char *host;

	v->unwritten = false;
	if (v->copy)
		gantry__volume_copy__free_unpacked(v->copy, NULL);
	v->copy = NULL;
	if (!pool_has_copies(model_pool(a->m, v->pool)))
		return;
	v->unwritten = !*v->copy_of && !v->file && !v->backup && !v->move_task;
	host = model_copy_host(a->m, v, NULL);
	if (host)
		copy_begin(a, v, host);
}

static void leave(struct model_apply *a, Gantry__Volume *v, bool kept)
{
	Gantry__LeftCopy *left;

	if (!v->copy)
		return;
	left = PB_NEW(Gantry__LeftCopy, gantry__left_copy__init);
	pb_set_string(&left->pool, v->pool);
	pb_set_string(&left->volume, v->name);
	pb_set_string(&left->host, v->copy->host);
	left->id = a->s->next_task_id++;
	left->kept = kept;
	PB_APPEND(a->s, left_copies, left);
	gantry__volume_copy__free_unpacked(v->copy, NULL);
	v->copy = NULL;
	model__touch(a);
}

static void copy_keep_no_more(struct model_apply *a, const Gantry__Volume *v);

void model__copy_leave(struct model_apply *a, Gantry__Volume *v)
{
	copy_keep_no_more(a, v);
	leave(a, v, false);
}

/* Gives the second copy to another host, which is not the volume's. The former one is kept if it was ever complete. */
static void copy_replace(struct model_apply *a, Gantry__Volume *v, const char *host)
{
	bool whole = v->copy && !v->copy->partial, is_there = false;

	model__event(a, INFO, "volume", v->name, "copy-placed", "%s gets a copy of %s/%s%s%s", host, v->pool, v->name,
		     v->copy ? " instead of " : "", v->copy ? v->copy->host : "");
	for (size_t i = 0; i < a->s->n_left_copies && !is_there; i++) {
		is_there = a->s->left_copies[i] == copy_left(a->m, v->pool, v->name, host);
		if (is_there)
			PB_REMOVE(a->s, left_copies, i);
	}
	if (whole)
		copy_keep_no_more(a, v);
	leave(a, v, whole);
	copy_begin(a, v, host);
	if (!is_there)
		return;
	v->copy->state = COPY(OLD);
	v->copy->partial = false;
	pb_set_string(&v->copy->reason, "it was to be replaced");
}

int model__copy_place(struct model_apply *a, const Gantry__CmdCopyPlace *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->volume);
	const Gantry__Host *h = model_host(a->m, c->host);

	if (!v || v->state != VOL(READY) || !pool_has_copies(model_pool(a->m, c->pool)) ||
	    !model_is(v->copy ? v->copy->host : "", c->instead_of))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s' needs no other host for its copy (any more)",
				     c->pool, c->volume);
	if (!h || !can_have_copy(a->m, h, v) || model_is(h->name, c->instead_of))
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': %s cannot have a copy of it now", c->pool,
				     c->volume, c->host);
	/* The domain could not run there. */
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (model_domain_migration(a->m, a->s->domains[i]) && derived_disk_of(a->s->domains[i]->spec, v))
			return model__refuse(a, STATUS(RETRY), "volume '%s/%s': domain '%s' is being migrated", c->pool,
					     c->volume, a->s->domains[i]->spec->name);
	copy_replace(a, v, h->name);
	return 0;
}

/* ---- its state --------------------------------------------------------------------------- */

static void set_state(struct model_apply *a, Gantry__VolumeCopy *copy, Gantry__CopyState state, const char *reason)
{
	if (copy->state != state)
		copy->since_ms = a->cmd->time_ms;
	copy->state = state;
	copy->partial = copy->partial && state != COPY(CURRENT);
	copy->index = a->index;
	pb_set_string(&copy->reason, reason);
	model__touch(a);
}

/* The destination of a migration would continue the guest with an old disk. One that has not begun waits. */
static void end_migrations(struct model_apply *a, const Gantry__Volume *v)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];
		Gantry__Task *task = model_domain_migration(a->m, d);

		if (!task || task->committed || model__migration_waits(task) ||
		    !model_is(task->destination, v->copy->host) || !derived_disk_of(d->spec, v) ||
		    MUTANT(migrates_to_old_copy))
			continue;
		model__event(a, ERROR, "domain", d->spec->name, "migration-failed",
			     "task %" PRIu64 ", %s to %s: the copy of volume %s/%s there is old now", task->id,
			     task->source, task->destination, v->pool, v->name);
		model__task_end(a, task, TASK(FAILED), WHY(a, COPY_OLD, v->pool, v->name, v->copy->host));
	}
}

static void copy_changed(struct model_apply *a, const Gantry__Volume *v);
static void copy_stuck(struct model_apply *a, const Gantry__Volume *v, const char *reason);

int model__copy_state(struct model_apply *a, const Gantry__CmdCopyState *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->volume);
	Gantry__VolumeCopy *copy = v ? v->copy : NULL;
	char name[2 * LIMIT_NAME_CHARS + 2];

	/* The host knew another state: what it says may have been overtaken. */
	if (!copy || !model_is(v->host, c->host) || copy->state == COPY(NEW) || copy->index != c->index)
		return model__refuse(a, STATUS(RETRY), "volume '%s/%s': the state of its copies has changed meanwhile",
				     c->pool, c->volume);
	if (c->state != COPY(OLD) && c->state != COPY(CURRENT))
		return model__refuse(a, STATUS(BAD_DATA), "volume '%s/%s': invalid state of a copy (%d)", c->pool,
				     c->volume, c->state);
	snprintf(name, sizeof(name), "%s/%s", v->pool, v->name);
	if (c->state == COPY(OLD) && copy->state != c->state)
		model__event(a, WARNING, "volume", name, "copy-old",
			     "only %s has the present content of %s; the copy on %s is old%s%s", v->host, name,
			     copy->host, *c->reason ? ": " : "", c->reason);
	else if (copy->state != c->state)
		model__event(a, INFO, "volume", name, "copy-current", "%s is on %s and %s again", name, v->host,
			     copy->host);
	set_state(a, copy, c->state, c->state == COPY(OLD) ? c->reason : NULL);
	if (c->state == COPY(OLD))
		end_migrations(a, v);
	if (c->state == COPY(OLD) && c->stuck)
		copy_stuck(a, v, c->reason);
	else
		copy_changed(a, v);
	return 0;
}

/* ---- domains that use it -------------------------------------------------------------------- */

static Gantry__Volume *copied_disk(const struct model *m, const Gantry__Disk *disk)
{
	return *disk->volume && pool_has_copies(model_pool(m, disk->pool)) ? model_volume(m, disk->pool, disk->volume)
									   : NULL;
}

/* The first copy becomes the second one. */
static void change_sides(struct model_apply *a, Gantry__Volume *v)
{
	const Gantry__Host *was = model_host(a->m, v->host);
	bool away = !was || was->state != HOST(ONLINE);
	char *host = v->host;

	v->host = v->copy->host;
	v->copy->host = host;
	if (away || v->copy->torn)
		set_state(a, v->copy, COPY(OLD),
			  away ? "its host was not online when the domain started on the other one"
			       : "the domain did not end properly there");
	model__event(a, INFO, "volume", v->name, "copy-sides", "%s/%s is written on %s now, and copied to %s", v->pool,
		     v->name, v->host, v->copy->host);
}

void model__copies_take(struct model_apply *a, const Gantry__DomainSpec *spec, const char *host, uint64_t generation)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		Gantry__Volume *v = copied_disk(a->m, spec->disks[i]);

		if (!v)
			continue;
		v->unwritten = false;
		if (!v->copy)
			continue;
		if (!model_is(v->host, host) && model_volume_is_on(v, host) && !MUTANT(copy_sides_stay))
			change_sides(a, v);
		v->copy->torn = false;
		v->copy->generation = generation;
		v->copy->index = a->index;
		model__touch(a);
	}
}

void model__copies_release(struct model_apply *a, const Gantry__DomainSpec *spec, bool properly)
{
	for (size_t i = 0; i < spec->n_disks && !properly; i++) {
		Gantry__Volume *v = copied_disk(a->m, spec->disks[i]);

		if (!v || !v->copy)
			continue;
		v->copy->torn = true;
		model__touch(a);
	}
}

/* ---- hosts ------------------------------------------------------------------------------------ */

void model__copies_recovered(struct model_apply *a)
{
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];
		const Gantry__Host *first = v->copy ? model_host(a->m, v->host) : NULL,
				   *second = v->copy ? model_host(a->m, v->copy->host) : NULL;

		if (!v->copy || ((!first || !first->given_up) && (!second || !second->given_up)))
			continue;
		v->copy->id = new_id(a, v, v->copy->host);
		set_state(a, v->copy, v->copy->state == COPY(NEW) ? COPY(NEW) : COPY(OLD),
			  "the cluster was recovered without one of its hosts");
	}
}

void model__copies_without(struct model_apply *a, const char *host)
{
	for (size_t i = a->s->n_left_copies; i-- > 0;)
		if (model_is(a->s->left_copies[i]->host, host))
			PB_REMOVE(a->s, left_copies, i);
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];

		if (!v->copy || (!model_is(v->host, host) && !model_is(v->copy->host, host)))
			continue;
		if (model_is(v->host, host)) {
			pb_set_string(&v->host, v->copy->host);
			if (v->copy->state == COPY(OLD))
				model__event(a, WARNING, "volume", v->name, "copy-old-used",
					     "%s/%s has the old content of its copy on %s now, because %s is removed",
					     v->pool, v->name, v->host, host);
		}
		gantry__volume_copy__free_unpacked(v->copy, NULL);
		v->copy = NULL;
	}
}

size_t model_copies_with(const struct model *m, const char *host, struct buf *ret_domains)
{
	size_t domains = 0, volumes = 0;

	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *v = m->state->volumes[i];

		volumes += v->copy && (model_is(v->host, host) || model_is(v->copy->host, host));
	}
	for (size_t i = 0; volumes && i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		bool has = false;

		for (size_t k = 0; k < d->spec->n_disks; k++) {
			const Gantry__Volume *v = copied_disk(m, d->spec->disks[k]);

			has |= v && v->copy && (model_is(v->host, host) || model_is(v->copy->host, host));
		}
		if (has && domains++ < NAMES_SAID)
			buf_printf(ret_domains, "%s%s", domains > 1 ? ", " : "", d->spec->name);
	}
	if (domains > NAMES_SAID)
		buf_printf(ret_domains, " and %zu more", domains - NAMES_SAID);
	return volumes;
}

/* ---- the work of agents -------------------------------------------------------------------------- */

/* A goal and its volume, which the model does not contain. */
struct copy_goal {
	Gantry__VolumeGoal goal; /* first: model_goals_view_free() frees it */
	Gantry__Volume volume;
};

static void add_goal(Gantry__AgentGoals *goals, const char *pool, const char *name, const char *host, uint64_t id,
		     const Gantry__Volume *created)
{
	struct copy_goal *g = mem_alloc(sizeof(*g));

	gantry__volume_goal__init(&g->goal);
	gantry__volume__init(&g->volume);
	g->goal.volume = &g->volume;
	g->volume.pool = (char *)pool;
	g->volume.name = (char *)name;
	g->volume.host = (char *)host;
	g->volume.task_id = id;
	g->volume.format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	g->volume.state = created ? VOL(CREATING) : VOL(DELETING);
	g->volume.size_bytes = created ? created->size_bytes : 0;
	if (!created) {
		/* The agent repeats it until it succeeds. A domain that ran there may have left its lease: it has
		 * another copy now. */
		g->volume.unwanted = true;
		g->volume.dead_holder = (char *)host;
	}
	PB_APPEND(goals, volumes, &g->goal);
}

static void add_left_goal(Gantry__AgentGoals *goals, const Gantry__LeftCopy *left)
{
	Gantry__Volume *v;

	add_goal(goals, left->pool, left->volume, left->host, left->id, NULL);
	v = goals->volumes[goals->n_volumes - 1]->volume;
	if (left->qcow2)
		v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	v->half = left->half_of != 0;
	v->half_of = left->half_of;
}

void model__goals_of_copies(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	for (size_t i = 0; i < m->state->n_left_copies; i++) {
		const Gantry__LeftCopy *left = m->state->left_copies[i];

		if (model_is(left->host, host) && !left->kept)
			add_left_goal(goals, left);
	}
	MODEL_EACH (i, m, MODEL_SET_VOLUMES) {
		Gantry__Volume *v = m->state->volumes[i];
		const Gantry__VolumeCopy *copy = v->copy;

		if (copy && copy->state == COPY(NEW) && model_is(copy->host, host) && v->size_bytes)
			add_goal(goals, v->pool, v->name, host, copy->id, v);
		if (v->state == VOL(READY) && (model_is(v->host, host) || (copy && model_is(copy->host, host))) &&
		    pool_has_copies(model_pool(m, v->pool)))
			PB_APPEND(goals, copies, v);
	}
}

static bool is_new_copy(const Gantry__Volume *v, const char *host, uint64_t id)
{
	return v && v->copy && v->copy->id == id && v->copy->state == COPY(NEW) && model_is(v->copy->host, host);
}

bool model__copy_is_in_work(const struct model *m, const char *pool, const char *name, const char *host, uint64_t id)
{
	const Gantry__LeftCopy *left = copy_left(m, pool, name, host);

	return (left && left->id == id) || is_new_copy(model_volume(m, pool, name), host, id);
}

static void copy_made(struct model_apply *a, Gantry__Volume *v, const Gantry__CmdVolumeReport *c)
{
	if (c->ok) {
		set_state(a, v->copy, v->unwritten || MUTANT(new_copy_current) ? COPY(CURRENT) : COPY(OLD),
			  v->unwritten ? NULL : "it is new");
		copy_changed(a, v);
		return;
	}
	model__event(a, ERROR, "volume", v->name, "copy-failed", "%s could not create its copy of %s/%s: %s", c->host,
		     v->pool, v->name, c->reason);
	gantry__volume_copy__free_unpacked(v->copy, NULL);
	v->copy = NULL;
	model__touch(a);
	copy_stuck(a, v, c->reason);
}

int model__copy_report(struct model_apply *a, const Gantry__CmdVolumeReport *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (is_new_copy(v, c->host, c->task_id)) {
		copy_made(a, v, c);
		return 0;
	}
	for (size_t i = 0; i < a->s->n_left_copies && c->ok; i++) {
		if (a->s->left_copies[i]->id != c->task_id)
			continue;
		PB_REMOVE(a->s, left_copies, i);
		model__touch(a);
		break;
	}
	return 0;
}

Gantry__CmdCopyState *model__copy_asked(const struct model *m, const char *host, const Gantry__CopyReport *reported)
{
	const Gantry__Volume *v = model_volume(m, reported->pool, reported->volume);
	Gantry__CmdCopyState *c;

	if (!v || !v->copy || !model_is(v->host, host) || !reported->index || v->copy->index != reported->index ||
	    v->copy->state == COPY(NEW))
		return NULL;
	c = PB_NEW(Gantry__CmdCopyState, gantry__cmd_copy_state__init);
	pb_set_string(&c->pool, v->pool);
	pb_set_string(&c->volume, v->name);
	pb_set_string(&c->host, host);
	pb_set_string(&c->reason, reported->reason);
	c->state = reported->state;
	c->stuck = reported->stuck;
	c->index = reported->index;
	return c;
}

/* ---- The second copy of a volume goes to another host.
 *
 * A domain can only migrate to the host of its second copies. For any other host they go there first, and the migration
 * waits in the queue until they are CURRENT. It also waits for a copy that is already there, but OLD.
 *
 * Until the new copy is complete only one host has the present content. So the former one is kept (LeftCopy.kept): it
 * becomes the second copy again if the migration does not begin, and it is what remains if that host is lost for good.
 */

/* ---- the former copy ------------------------------------------------------------------------ */

static Gantry__LeftCopy *kept_copy(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_left_copies; i++) {
		Gantry__LeftCopy *left = m->state->left_copies[i];

		if (left->kept && model_is(left->pool, v->pool) && model_is(left->volume, v->name))
			return left;
	}
	return NULL;
}

/* Lets the host of the volume's former copy delete it. */
static void copy_keep_no_more(struct model_apply *a, const Gantry__Volume *v)
{
	Gantry__LeftCopy *left = kept_copy(a->m, v);

	if (!left)
		return;
	left->kept = false;
	model__touch(a);
}

/* Returns false if no former copy was kept. */
static bool take_back(struct model_apply *a, Gantry__Volume *v)
{
	const Gantry__LeftCopy *left = kept_copy(a->m, v);
	const Gantry__Host *h = left ? model_host(a->m, left->host) : NULL;

	if (h)
		copy_replace(a, v, h->name);
	return h;
}

void model__copies_fall_back(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_volumes; i++) {
		Gantry__Volume *v = a->s->volumes[i];

		if (!model_is(v->host, host))
			continue;
		if ((!v->copy || v->copy->partial) && !take_back(a, v))
			model__copy_leave(a, v);
	}
}

/* ---- may it go there? ----------------------------------------------------------------------- */

/* Returns why the host's pool cannot take a copy of the volume, or NULL. */
static const char *copy_no_room(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h)
{
	const Gantry__LeftCopy *left = copy_left(m, v->pool, v->name, h->name);

	if (left && !left->kept)
		return "its former copy is still being deleted there";
	return pb_string_among(h->full_pools, h->n_full_pools, v->pool) ? "the pool is nearly full there" : NULL;
}

static bool has_copy_on(const Gantry__Volume *v, const char *host)
{
	return v->copy && model_is(v->copy->host, host);
}

static const char *cannot_follow(const struct model *m, const Gantry__Volume *v, const Gantry__Host *h)
{
	const Gantry__Host *from = model_host(m, v->host);

	if (v->state != VOL(READY) || v->move_task)
		return "another task works on the volume";
	if (from && from->mode_until_boot)
		return "the domain's host is going down and cannot wait for it";
	return has_copy_on(v, h->name) ? NULL : copy_no_room(m, v, h);
}

/* Returns the volume of a disk if its pool is not shared, otherwise NULL. */
static Gantry__Volume *own_volume(const struct model *m, const Gantry__Disk *disk)
{
	const Gantry__Pool *p = *disk->volume ? model_pool(m, disk->pool) : NULL;

	return p && !p->shared ? model_volume(m, disk->pool, disk->volume) : NULL;
}

static Gantry__Volume *copied_volume(const struct model *m, const Gantry__Disk *disk)
{
	Gantry__Volume *v = own_volume(m, disk);

	return v && pool_has_copies(model_pool(m, v->pool)) ? v : NULL;
}

const Gantry__Volume *model__volume_stays(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
					  char *buf, size_t size)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = own_volume(m, spec->disks[i]);
		const char *why;

		if (!v || model_volume_is_on(v, h->name))
			continue;
		if (!pool_has_copies(model_pool(m, v->pool))) {
			model__volume_say_where(v, h->name, buf, size);
			return v;
		}
		why = cannot_follow(m, v, h);
		if (!why)
			continue;
		snprintf(buf, size, "it needs a current copy of volume %s/%s, but %s", v->pool, v->name, why);
		return v;
	}
	return NULL;
}

const char *model_copies_host(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = own_volume(m, spec->disks[i]);

		if (v && v->copy)
			return v->copy->host;
	}
	return NULL;
}

/* ---- the migration --------------------------------------------------------------------------- */

void model__copies_follow(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = copied_volume(a->m, d->spec->disks[i]);

		if (!v)
			continue;
		if (!has_copy_on(v, task->destination))
			copy_replace(a, v, task->destination);
		v->copy->awaited = true;
		model__touch(a);
	}
}

static bool are_current(const struct model *m, const Gantry__Domain *d, const char *host)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = copied_volume(m, d->spec->disks[i]);

		if (v && !model_volume_is_on(v, host))
			return false;
	}
	return true;
}

/* goes_back: to the former copies. */
static void await_no_more(struct model_apply *a, const Gantry__Domain *d, bool goes_back)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v = copied_volume(a->m, d->spec->disks[i]);

		if (!v || (v->copy && !v->copy->awaited) || (goes_back && take_back(a, v)) || !v->copy)
			continue;
		v->copy->awaited = false;
		copy_changed(a, v);
		model__touch(a);
	}
}

bool model__copies_have_followed(struct model_apply *a, Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);

	if (!d || are_current(a->m, d, task->destination))
		return true;
	KEEP_WHY(task, WHY(a, COPIES_AWAITED, task->destination));
	return false;
}

void model__copies_awaited_no_more(struct model_apply *a, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	const Gantry__Host *source = model_host(a->m, task->source);

	/* If the source has failed, a complete new copy may be the newest one that is left. */
	if (d)
		await_no_more(a, d,
			      source && source->state == HOST(ONLINE) && !are_current(a->m, d, task->destination));
}

/* The second copy has another state. */
static void copy_changed(struct model_apply *a, const Gantry__Volume *v)
{
	if (v->copy->awaited)
		a->migrations_changed = true;
	else if (v->copy->state == COPY(CURRENT))
		copy_keep_no_more(a, v);
}

/* The second copy will not become current: a migration that waits for it fails. */
static void copy_stuck(struct model_apply *a, const Gantry__Volume *v, const char *reason)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Task *task = model_domain_migration(a->m, a->s->domains[i]);
		const struct why *why;

		if (!task || !model__migration_waits(task) || !derived_disk_of(a->s->domains[i]->spec, v))
			continue;
		why = WHY(a, COPY_STUCK, v->pool, v->name, task->destination, *reason ? reason : "it receives nothing");
		model__event(a, ERROR, "domain", task->domain_name, "migration-failed",
			     "task %" PRIu64 ", %s to %s: %s", task->id, task->source, task->destination, why->words);
		model__task_end(a, task, TASK(FAILED), why);
	}
}
