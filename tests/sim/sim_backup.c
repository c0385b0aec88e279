/* Backups (--backups): the user who asks for them, and an agent that makes them. No data is copied: what counts is that
 * a backup ends whatever happens to its domain, and keeps nothing else from happening. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "tests/sim/sim_agent_internal.h"

#define REPOSITORY "nas"
#define RESTORED "spare" /* as the clones: who undefines those takes them, too */
#define RESTORED_MAX 2

/* ---- the user ---- */

/* A new domain with one disk. The agents create volumes of backups as any others. */
static void make_restore_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m, Gantry__Command *c)
{
	unsigned no = (unsigned)(s->now_us / 1000); /* only this user restores, one domain after the other */
	Gantry__CmdBackupRestore *body = PB_NEW(Gantry__CmdBackupRestore, gantry__cmd_backup_restore__init);
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	char name[32];

	snprintf(name, sizeof(name), RESTORED "%u", no);
	pb_set_string(&v->pool, m->pools[0]->name);
	pb_set_string(&v->name, name);
	pb_set_string(&v->host, s->host[1 + sim_random(rng, s->o.hosts)].name);
	v->size_bytes = 1u << 30;
	v->backup = PB_NEW(Gantry__BackupPart, gantry__backup_part__init);
	pb_set_string(&v->backup->repository, REPOSITORY);
	pb_set_string(&v->backup->domain_uuid, m->domains[0]->spec->uuid);
	pb_set_string(&disk->vdev, "xvda");
	pb_set_string(&disk->pool, v->pool);
	pb_set_string(&disk->volume, v->name);
	/* The clones have the numbers from 0 on. */
	body->spec = sim_spare_spec(name, UINT32_MAX - no);
	PB_APPEND(body->spec, disks, disk);
	PB_APPEND(body, volumes, v);
	body->start = sim_chance(rng, 0.5);
	body->live = sim_chance(rng, 0.5);
	v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	c->body_case = GANTRY__COMMAND__BODY_BACKUP_RESTORE;
	c->backup_restore = body;
}

/* Returns a stopped domain that was restored, if there are enough of them. */
static const Gantry__Domain *find_surplus_domain(const Gantry__ClusterModel *m)
{
	const Gantry__Domain *stopped = NULL;
	size_t n = 0;

	for (size_t i = 0; i < m->n_domains; i++) {
		const Gantry__Domain *d = m->domains[i];

		if (strncmp(d->spec->name, RESTORED, strlen(RESTORED)) != 0)
			continue;
		n++;
		stopped = *d->host || d->task_id ? stopped : d;
	}
	return n > RESTORED_MAX ? stopped : NULL;
}

Gantry__Command *sim_random_backup_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m)
{
	static const uint8_t key[32];
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	if (!m->n_repositories || !m->n_domains) {
		Gantry__Repository *r = PB_NEW(Gantry__Repository, gantry__repository__init);

		pb_set_string(&r->name, REPOSITORY);
		pb_set_string(&r->url, "nfs://192.0.2.254/backup");
		pb_set_bytes(&r->key, key, sizeof(key));
		c->body_case = GANTRY__COMMAND__BODY_REPOSITORY_CREATE;
		c->repository_create = PB_NEW(Gantry__CmdRepositoryCreate, gantry__cmd_repository_create__init);
		c->repository_create->repository = r;
	} else if (sim_chance(rng, 0.05)) {
		c->body_case = GANTRY__COMMAND__BODY_REPOSITORY_DELETE;
		c->repository_delete = PB_NEW(Gantry__CmdRepositoryDelete, gantry__cmd_repository_delete__init);
		pb_set_string(&c->repository_delete->name, REPOSITORY);
	} else if (find_surplus_domain(m)) {
		c->body_case = GANTRY__COMMAND__BODY_DOMAIN_UNDEFINE;
		c->domain_undefine = PB_NEW(Gantry__CmdDomainUndefine, gantry__cmd_domain_undefine__init);
		c->domain_undefine->force = true;
		pb_set_string(&c->domain_undefine->domain, find_surplus_domain(m)->spec->name);
	} else if (m->n_pools && sim_chance(rng, 0.2)) {
		make_restore_command(s, rng, m, c);
	} else {
		c->body_case = GANTRY__COMMAND__BODY_BACKUP_CREATE;
		c->backup_create = PB_NEW(Gantry__CmdBackupCreate, gantry__cmd_backup_create__init);
		pb_set_string(&c->backup_create->domain, m->domains[sim_random(rng, m->n_domains)]->spec->name);
	}
	return c;
}

/* ---- the agent ---- */

void live_restore_apply_goal(struct sim_agent *a, const Gantry__AgentGoals *goals)
{
	a->n_fills = goals->n_fills < ARRAY_SIZE(a->fills) ? goals->n_fills : ARRAY_SIZE(a->fills);
	for (size_t i = 0; i < a->n_fills; i++) {
		snprintf(a->fills[i].pool, sizeof(a->fills[i].pool), "%s", goals->fills[i]->pool);
		snprintf(a->fills[i].name, sizeof(a->fills[i].name), "%s", goals->fills[i]->name);
		a->fills[i].task = goals->fills[i]->fill_task;
	}
}

/* While its domain runs, which has the same name, the volume is complete some time. */
void live_restore_report(struct sim *s, const struct sim_agent *a, Gantry__AgentReport *report)
{
	for (size_t i = 0; i < a->n_fills; i++) {
		for (const struct sim_domain *d = a->domains; d; d = d->next) {
			Gantry__VolumeReport *r;

			if (strcmp(d->shape.name, a->fills[i].name) != 0 || !domain_vm(d) ||
			    !sim_chance(sim_rng(s, RNG_BACKUP, a->host->id), 0.1))
				continue;
			/* A script needs time to interfere. */
			if (sim_is_scripted(s) && s->now_us - domain_vm(d)->q.started_us < 5 * SECOND)
				continue;
			r = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);
			pb_set_string(&r->pool, a->fills[i].pool);
			pb_set_string(&r->name, a->fills[i].name);
			r->task_id = a->fills[i].task;
			r->ok = true;
			PB_APPEND(report, volumes, r);
			sim_trace(s, "%s: volume %s is filled", a->host->name, r->name);
		}
	}
}

static void on_backup_done(struct sim *s, struct sim_host *h, uint64_t arg, void *p)
{
	AGENT_EVENT(on_backup_done);
	for (struct sim_domain *d = h->agent->domains; d; d = d->next) {
		if (d->backup_job != arg)
			continue;
		d->backup_job = 0;
		d->life.run.jobs.active[JOB_BACKUP] = false;
		d->backup_ended |= d->backup_task == arg;
		sim_trace(s, "%s: the backup of %s ends", h->name, d->shape.name);
		domain_changed(s, d);
	}
}

void backup_apply_goal(struct sim *s, struct sim_domain *d, const Gantry__Task *task)
{
	uint64_t id = task ? task->id : 0;

	if (id == d->backup_task)
		return;
	d->backup_task = id;
	/* No agent of the simulator backs up a stopped domain: it fails at once. */
	d->backup_ended = task && task->on_disks;
	d->dirty = true;
	/* A cancelled backup keeps the slot until QEMU has removed its filters. */
	if (d->backup_job)
		agent_schedule(s, d->agent,
			       sim_random_between(sim_rng(s, RNG_BACKUP, d->agent->host->id), 10 * MS, 2 * SECOND),
			       on_backup_done, d->backup_job, NULL);
}

static bool is_ready_for(const struct sim_domain *d, enum job_kind job)
{
	return domain_life_is_ready_for_job(&d->life, job, d->qmp_ready && domain_vm(d), false);
}

void backup_pass(struct sim *s, struct sim_domain *d, const Gantry__MigrationGoal *migration)
{
	struct job_slot *slot = &d->life.run.jobs;

	if (slot->active[JOB_CLEANUP] && (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED)) {
		slot->active[JOB_CLEANUP] = false;
		if (migration)
			agent_wake(s, d->agent);
	}
	if (!d->backup_task || d->backup_ended || !is_ready_for(d, JOB_BACKUP) ||
	    job_find_blocking_job(slot, (struct job_requests){d->life.goal, migration}, JOB_BACKUP) != JOB_NONE)
		return;
	check_no_backup(s, d, JOB_BACKUP);
	slot->active[JOB_BACKUP] = true;
	d->backup_job = d->backup_task;
	sim_trace(s, "%s: the backup of %s begins", d->agent->host->name, d->shape.name);
	agent_schedule(s, d->agent,
		       sim_random_between(sim_rng(s, RNG_BACKUP, d->agent->host->id), 1 * SECOND, 30 * SECOND),
		       on_backup_done, d->backup_job, NULL);
}

void check_no_backup(struct sim *s, const struct sim_domain *d, enum job_kind begins)
{
	if (d->backup_job)
		sim_violation(s, "one-job", "%s: a %s of %s begins while QEMU still has the backup of task %llu",
			      d->agent->host->name, job_kind_name(begins), d->shape.name,
			      (unsigned long long)d->backup_job);
}

void backup_report(const struct sim *s, const struct sim_domain *d, Gantry__DomainReport *r)
{
	if (!d->backup_ended)
		return;
	r->backup_task = d->backup_task;
	/* Some repositories are full. */
	if (!domain_vm(d) || d->backup_task % 8 == 0) {
		pb_set_string(&r->backup_error, domain_vm(d) ? "the repository is full" : "QEMU has ended");
		return;
	}
	r->backup = PB_NEW(Gantry__Backup, gantry__backup__init);
	r->backup->time_ms = sim_wall_ms(s, d->agent->host);
}
