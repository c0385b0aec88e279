/* Further commands for pools and volumes: marks of directories (storage/pool_mark.h), void leases, and storage that is
 * permanently lost. */
#include <errno.h>

#include "lib/cluster/ceph_place.h"
#include "lib/cluster/iscsi_lun.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

#define USERS_SAID 5

static bool mark_ok(const struct model *m, const char *mark)
{
	size_t len = strlen(m->state->cluster_uuid);

	return len > 0 && strncmp(mark, m->state->cluster_uuid, len) == 0 && mark[len] == '/' &&
	       model__name_ok(mark + len + 1);
}

int model__pool_check_mark(struct model_apply *a, const Gantry__Pool *p)
{
	if (model_empty(p->mark) || mark_ok(a->m, p->mark))
		return 0;
	return model__refuse(a, STATUS(BAD_DATA), "pool '%s': '%.100s' is not a marker of this cluster", p->name,
			     p->mark);
}

int model__pool_mark(struct model_apply *a, const Gantry__CmdPoolMark *c)
{
	Gantry__Pool *p = model_pool(a->m, c->pool);

	if (!p || !model_is(p->target, c->target) || !model_empty(p->mark) || !mark_ok(a->m, c->mark))
		return model__refuse(a, STATUS(RETRY), "pool '%s': its mark is known, or it is another one by now",
				     c->pool);
	pb_set_string(&p->mark, c->mark);
	return 0;
}

Gantry__CmdPoolMark *model__pool_mark_found(const struct model *m, const Gantry__PoolReport *reported)
{
	const Gantry__Pool *p = model_pool(m, reported->name);
	Gantry__CmdPoolMark *c;

	if (!p || !reported->ok || model_level(m) < LEVEL_0_2 || !model_empty(p->mark) || !mark_ok(m, reported->mark) ||
	    !model_is(reported->target, p->target))
		return NULL;
	c = PB_NEW(Gantry__CmdPoolMark, gantry__cmd_pool_mark__init);
	pb_set_string(&c->pool, p->name);
	pb_set_string(&c->target, p->target);
	pb_set_string(&c->mark, reported->mark);
	return c;
}

static Gantry__Volume *first_ready(const struct model *m, const char *pool)
{
	Gantry__Volume **all = m->state->volumes;

	for (size_t i = model__volume_position(m, pool, ""); i < m->state->n_volumes && model_is(all[i]->pool, pool);
	     i++)
		if (all[i]->state == VOL(READY))
			return all[i];
	return NULL;
}

void model__goals_of_known_volumes(const struct model *m, Gantry__AgentGoals *goals)
{
	if (model_level(m) < LEVEL_0_2)
		return;
	MODEL_EACH (i, m, MODEL_SET_VOLUMES)
		if (m->state->volumes[i]->state == VOL(READY) && !model_empty(m->state->volumes[i]->void_uuid))
			PB_APPEND(goals, known_volumes, m->state->volumes[i]);
	for (size_t i = 0; i < m->state->n_pools; i++) {
		const Gantry__Pool *p = m->state->pools[i];
		Gantry__Volume *v = p->shared && model_empty(p->mark) ? first_ready(m, p->name) : NULL;

		if (v && model_empty(v->void_uuid))
			PB_APPEND(goals, known_volumes, v);
	}
}

/* ---- void leases */

void model__leases_void(struct model_apply *a, const Gantry__Domain *d)
{
	for (size_t i = 0; d->generation && model__speaks(a, LEVEL_0_2) && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		Gantry__Volume *v = disk->readonly || disk->cdrom ? NULL : model_volume(a->m, disk->pool, disk->volume);

		if (!v)
			continue;
		pb_set_string(&v->void_uuid, d->spec->uuid);
		v->void_generation = d->generation;
	}
}

uint64_t model__generation_of_void(const struct model *m, const Gantry__DomainSpec *spec)
{
	uint64_t last = 0;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(m, spec->disks[i]->pool, spec->disks[i]->volume);

		if (v && model_is(v->void_uuid, spec->uuid) && v->void_generation > last)
			last = v->void_generation;
	}
	return last;
}

/* ---- permanently lost storage */

static const Gantry__Domain *user_of(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		for (const Gantry__DomainSpec *s = d->spec; s; s = s == d->spec ? d->change : NULL)
			for (size_t k = 0; k < s->n_disks; k++)
				if (model_is(s->disks[k]->volume, v->name) && model_is(s->disks[k]->pool, v->pool))
					return d;
	}
	return NULL;
}

static int check_forget(struct model_apply *a, const Gantry__Volume *v)
{
	const Gantry__Domain *d = user_of(a->m, v);

	if (d)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "volume '%s/%s' is a disk of domain '%s': undefine the domain first, or take the "
				     "disk from it ('clusterctl vol detach %s/%s')",
				     v->pool, v->name, d->spec->name, v->pool, v->name);
	/* Creating or deleting it may never end. */
	return v->state == VOL(READY) || v->move_task ? model__volume_is_free(a, v) : 0;
}

/* Returns whether a copy of it is being made in another pool. */
static bool is_copied_out(const struct model *m, const Gantry__Volume *v)
{
	for (size_t i = 0; i < m->state->n_volumes; i++) {
		const Gantry__Volume *copy = m->state->volumes[i];

		if (copy->state == VOL(CREATING) && model_is(copy->copy_from, v->pool) &&
		    model_is(copy->copy_of, v->name) && !model_is(copy->pool, v->pool))
			return true;
	}
	return false;
}

static void forget(struct model_apply *a, Gantry__Volume *v)
{
	Gantry__Task *task = v->task_id ? model_task(a->m, v->task_id) : NULL;

	if (task && task->state == TASK(RUNNING))
		model__task_end(a, task, TASK(FAILED), WHY(a, VOLUME_FORGOTTEN));
	model__event(a, WARNING, "volume", v->name, "volume-forgotten",
		     "volume %s/%s is forgotten; what may be left of it was not touched", v->pool, v->name);
	if (v->copy)
		gantry__volume_copy__free_unpacked(v->copy, NULL);
	v->copy = NULL;
	for (size_t i = a->s->n_left_copies; i-- > 0;) {
		const Gantry__LeftCopy *left = a->s->left_copies[i];

		if (left->kept && model_is(left->pool, v->pool) && model_is(left->volume, v->name))
			PB_REMOVE(a->s, left_copies, i);
	}
	model__volume_remove(a, v);
}

int model__volume_forget(struct model_apply *a, const Gantry__CmdVolumeDelete *c)
{
	Gantry__Volume *v = model_volume(a->m, c->pool, c->name);

	if (!v)
		return model__refuse(a, STATUS(NO_SUCH), "no volume '%s/%s'; see 'clusterctl vol list'", c->pool,
				     c->name);
	if (check_forget(a, v))
		return (int)a->result->status;
	forget(a, v);
	return 0;
}

int model__pool_forget_all(struct model_apply *a, const Gantry__Pool *p)
{
	const Gantry__ClusterModel *s = a->s;

	if (model__host_fenced_by(a->m, p->name))
		return 0; /* the caller refuses it */
	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];

		if (model_is(v->pool, p->name) && (user_of(a->m, v) || v->move_task || is_copied_out(a->m, v)))
			return check_forget(a, v);
	}
	for (size_t i = s->n_volumes; i-- > 0;)
		if (model_is(s->volumes[i]->pool, p->name))
			forget(a, s->volumes[i]);
	for (size_t i = s->n_images; i-- > 0;)
		if (model_is(s->images[i]->pool, p->name))
			model__image_forget(a, s->images[i]);
	return 0;
}

/* Counts the volumes that use it as their backing volume. names: the first ones, by their domain or else their own
 * name. */
static size_t count_above(const struct model *m, const Gantry__Volume *v, struct buf *names)
{
	size_t n = 0;

	MODEL_EACH (i, m, MODEL_SET_LINKED) {
		const Gantry__Volume *above = m->state->volumes[i];
		const Gantry__Domain *user;

		if (!model_is(above->stands_on, v->name) || !model_is(above->pool, v->pool))
			continue;
		if (n++ >= USERS_SAID)
			continue;
		user = user_of(m, above);
		buf_printf(names, "%s%s%s%s", n > 1 ? ", " : "", user ? "" : above->pool, user ? "" : "/",
			   user ? user->spec->name : above->name);
	}
	if (n > USERS_SAID)
		buf_printf(names, " and %zu more", n - USERS_SAID);
	return n;
}

int model__volume_bears_none(struct model_apply *a, const Gantry__Volume *v)
{
	struct buf names = {0};
	int rc = count_above(a->m, v, &names)
			 ? model__refuse(a, STATUS(CONSTRAINT),
					 "volume '%s/%s' is a backing volume and cannot be changed while others depend "
					 "on it: %s; 'clusterctl vol move' to another pool makes them independent",
					 v->pool, v->name, buf_str(&names))
			 : 0;

	buf_free(&names);
	return rc;
}

int model__template_is_free(struct model_apply *a, const Gantry__Domain *d)
{
	int rc = 0;

	for (size_t i = 0; !rc && d->is_template && i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Volume *v = *disk->volume ? model_volume(a->m, disk->pool, disk->volume) : NULL;
		struct buf names = {0};

		if (v && count_above(a->m, v, &names))
			rc = model__refuse(a, STATUS(CONSTRAINT),
					   "template '%s' is in use: %s ha%s only what differs from its disk %s; "
					   "'clusterctl vol move' to another pool makes a disk whole",
					   d->spec->name, buf_str(&names), strchr(buf_str(&names), ' ') ? "ve" : "s",
					   disk->vdev);
		buf_free(&names);
	}
	return rc;
}

/* Two pools in the same place would both count its free space and use its locks. */
static int pool_check_others(struct model_apply *a, const Gantry__Pool *p)
{
	bool of_group = pool_kind_has_devices(p);

	for (size_t i = 0; i < a->s->n_pools; i++) {
		const Gantry__Pool *other = a->s->pools[i];

		if ((!model_empty(p->wwid) && model_is(other->wwid, p->wwid)) || iscsi_lun_same(other->lun, p->lun))
			return model__refuse(a, STATUS(EXISTS), "pool '%s': pool '%s' is on that disk already", p->name,
					     other->name);
		if (p->type == GANTRY__POOL_TYPE__POOL_TYPE_CEPH && ceph_place_same_pool(p->target, other->target))
			return model__refuse(a, STATUS(EXISTS), "pool '%s': pool '%s' is that pool of Ceph already",
					     p->name, other->name);
		if (of_group && model_is(other->target, p->target))
			return model__refuse(a, STATUS(EXISTS),
					     "pool '%s': pool '%s' has the volume group %s already; volume groups of "
					     "different disks need different names",
					     p->name, other->name, p->target + strlen(pool_kind(p->type)->stored));
	}
	return 0;
}

int model_check_new_pool(const struct model *m, const Gantry__Pool *p, struct err *err)
{
	const struct pool_kind *kind = p ? pool_kind(p->type) : NULL;
	bool strict = model_level(m) >= LEVEL_0_2;

	if (!p || !model__name_ok(p->name))
		return err_set(err, EINVAL,
			       "a pool needs a name of letters, digits and . _ - + : @, at most %d characters",
			       LIMIT_NAME_CHARS);
	if (!kind || model_level(m) < kind->level)
		return err_set(err, EINVAL, "pool '%s': an unknown type (%d)", p->name, p->type);
	/* Release 0.1 checked only the beginning. */
	if (strict ? !pool_kind_target_ok(kind, p->target)
		   : strncmp(p->target, kind->stored, strlen(kind->stored)) != 0)
		return err_set(err, EINVAL, "pool '%s': '%s' is no target of one like %s", p->name, p->target,
			       kind->form);
	if (strict && p->lun[0] != '\0' &&
	    (kind->volumes != POOL_OF_DEVICES_OR_SAN || iscsi_lun_parse(p->lun, &(struct iscsi_lun){0}, NULL) < 0))
		return err_set(err, EINVAL, "pool '%s': '%.200s' is no disk of a SAN", p->name, p->lun);
	if (!iscsi_account_ok(p->chap_user, p->chap_secret) ||
	    !iscsi_account_ok(p->chap_mutual_user, p->chap_mutual_secret) ||
	    (p->chap_mutual_user[0] && !p->chap_user[0]))
		return err_set(err, EINVAL,
			       "pool '%s': a CHAP account has a user and a secret, without blanks; 'clusterctl pool "
			       "add --chap-user' asks for the secret",
			       p->name);
	if (strict && !pool_kind_account_ok(p))
		return err_set(err, EINVAL,
			       "pool '%s': a pool of a Ceph cluster, and only that, has a user and its key: "
			       "'clusterctl pool add --user USER --key-file FILE'",
			       p->name);
	return pool_kind_check_copies(p, err);
}

int model__pool_add(struct model_apply *a, const Gantry__CmdPoolAdd *c)
{
	Gantry__Pool *p;
	const struct pool_kind *kind;
	struct err err;
	size_t at = 0;
	int rc;

	if (model_check_new_pool(a->m, c->pool, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	kind = pool_kind(c->pool->type);
	if (model_pool(a->m, c->pool->name))
		return model__refuse(a, STATUS(EXISTS), "pool '%s' exists already", c->pool->name);
	rc = model__speaks(a, LEVEL_0_2) ? pool_check_others(a, c->pool) : 0;
	if (rc == 0 && model__speaks(a, LEVEL_0_2))
		rc = model__pool_check_mark(a, c->pool);
	if (rc != 0)
		return rc;
	if (a->s->n_pools >= LIMIT_POOLS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "pool '%s': the cluster has %d pools already, which is the limit", c->pool->name,
				     LIMIT_POOLS);
	p = pb_clone(c->pool);
	p->sanlock = false; /* only a host can say so */
	p->shared = kind->sharing == POOL_IS_SHARED || (p->shared && kind->sharing == POOL_MAY_BE_SHARED);
	while (at < a->s->n_pools && strcmp(a->s->pools[at]->name, p->name) < 0)
		at++;
	PB_INSERT(a->s, pools, at, p);
	model__event(a, INFO, "pool", p->name, "pool-added", "pool %s is %s%s", p->name, p->target,
		     p->shared ? ", shared by all hosts" : "");
	return 0;
}
