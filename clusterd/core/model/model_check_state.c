/* Invariants of the cluster's state, one row each. A violation is a bug in Gantry, never a user's error. Builds with
 * sanitizers check after each command (model.c); members in production at their start and at each snapshot, and report
 * it (node.c). */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/peers.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/sync_replica.h"

#define MAX_FAULTS_SHOWN 10
#define CHANGED_MAX 8 /* domains; if more have changed, all are checked */
#define NEWEST 32     /* more than the tasks and events that one command can append */

struct checker {
	const struct model *m;
	const Gantry__ClusterModel *s;
	const char *rule;
	size_t n;
	struct buf *out;
	bool some; /* only these domains and their objects */
	size_t changed[CHANGED_MAX], n_changed;
};

/* Records a violation. */
static void report_invariant_violation(struct checker *l, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static void report_invariant_violation(struct checker *l, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	if (l->n++ >= MAX_FAULTS_SHOWN)
		return;
	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	buf_printf(l->out, "%s%s: %s", l->out->len ? "\n" : "", l->rule, text);
}

static bool is_task_running(const struct checker *l, uint64_t task)
{
	const Gantry__Task *j = model_task(l->m, task);

	return j && j->state == TASK(RUNNING);
}

/* Returns the position of the k-th domain to check in *ret; false: no more. */
static bool nth_domain_for_invariant_check(const struct checker *l, size_t k, size_t *ret)
{
	*ret = l->some && k < l->n_changed ? l->changed[k] : k;
	return k < (l->some ? l->n_changed : l->s->n_domains);
}

#define FOR_DOMAINS(l, i) for (size_t k_ = 0, i; nth_domain_for_invariant_check(l, k_, &i); k_++)

/* Returns whether the task's domain is to be checked. */
static bool task_needs_invariant_check(const struct checker *l, const Gantry__Task *j)
{
	for (size_t k = 0; l->some && k < l->n_changed; k++)
		if (model_str_equal(l->s->domains[l->changed[k]]->spec->uuid, j->domain_uuid))
			return true;
	return !l->some;
}

/* Returns where to begin in a list that grows at its end (its first item is always checked). */
static size_t invariant_check_start_index(const struct checker *l, size_t n)
{
	return l->some && n > NEWEST ? n - NEWEST : 1;
}

/* ---- lists -------------------------------------------------------------------------- */

static void check_hosts_sorted(struct checker *l)
{
	for (size_t i = 1; i < l->s->n_hosts; i++)
		if (l->s->hosts[i - 1]->node_id >= l->s->hosts[i]->node_id)
			report_invariant_violation(l, "%s", l->s->hosts[i]->name);
	for (size_t i = 1; i < l->s->n_voters; i++)
		if (l->s->voters[i - 1] >= l->s->voters[i])
			report_invariant_violation(l, "voter %u", l->s->voters[i]);
}

static void check_domains_sorted(struct checker *l)
{
	FOR_DOMAINS(l, i)
	if (i && l->s->domains[i - 1]->id >= l->s->domains[i]->id)
		report_invariant_violation(l, "%s", l->s->domains[i]->spec->name);
}

/* If two domains had the same name or uuid, only one could be found. */
static void check_domain_index(struct checker *l)
{
	FOR_DOMAINS(l, i)
	if (!model__domain_index_is_valid(l->m, i))
		report_invariant_violation(l, "%s, uuid %s", l->s->domains[i]->spec->name,
					   l->s->domains[i]->spec->uuid);
}

static void check_task_index(struct checker *l)
{
	if (!model__task_index_is_valid(l->m, invariant_check_start_index(l, l->s->n_tasks) - 1))
		report_invariant_violation(l, "one is missing, or has ended");
}

static void check_volume_index(struct checker *l)
{
	if (!model__volume_index_is_valid(l->m))
		report_invariant_violation(l, "one is missing");
}

static void check_tasks_and_events_sorted(struct checker *l)
{
	for (size_t i = invariant_check_start_index(l, l->s->n_tasks); i < l->s->n_tasks; i++)
		if (l->s->tasks[i - 1]->id >= l->s->tasks[i]->id)
			report_invariant_violation(l, "task %llu", (unsigned long long)l->s->tasks[i]->id);
	for (size_t i = invariant_check_start_index(l, l->s->n_events); i < l->s->n_events; i++)
		if (l->s->events[i - 1]->id >= l->s->events[i]->id)
			report_invariant_violation(l, "event %llu", (unsigned long long)l->s->events[i]->id);
}

static void check_volumes_sorted(struct checker *l)
{
	for (size_t i = 1; i < l->s->n_volumes; i++) {
		const Gantry__Volume *a = l->s->volumes[i - 1], *b = l->s->volumes[i];
		int order = strcmp(a->pool, b->pool);

		if (order > 0 || (!order && strcmp(a->name, b->name) >= 0))
			report_invariant_violation(l, "%s/%s", b->pool, b->name);
	}
}

static void check_model_lists_bounded(struct checker *l)
{
	const struct {
		const char *what;
		size_t n, most;
	} lists[] = {
		{"events", l->s->n_events, LIMIT_EVENTS_KEPT},
		{"requests", l->s->n_requests, LIMIT_REQUESTS_KEPT},
		{"hosts", l->s->n_hosts, LIMIT_HOSTS},
		/* Two tasks per domain and volume may be running, and the imports of each host. */
		{"tasks", l->s->n_tasks,
		 LIMIT_TASKS_KEPT + 2 * (l->s->n_domains + l->s->n_volumes) + LIMIT_IMPORTS * l->s->n_hosts + 1},
	};

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		if (lists[i].n > lists[i].most)
			report_invariant_violation(l, "%zu %s", lists[i].n, lists[i].what);
}

/* ---- domains ---------------------------------------------------------------------------- */

static void check_domain_host_invariants(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];
		bool owned = d->state == DOM(STARTING) || d->state == DOM(RUNNING) || d->state == DOM(PAUSED) ||
			     d->state == DOM(STOPPING);

		if (owned != (*d->host != '\0'))
			report_invariant_violation(l, "%s is %s on '%s'", d->spec->name,
						   model__domain_state_string(d->state), d->host);
	}
}

static void check_no_domain_on_dead_host(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];
		const Gantry__Host *h = *d->host ? model_host(l->m, d->host) : NULL;

		if (*d->host && (!h || h->state == HOST(DEAD)))
			report_invariant_violation(l, "%s is on %s, which is %s", d->spec->name, d->host,
						   h ? "dead" : "no member");
	}
}

static void check_fence_confirmations(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];

		/* A domain that was created again from a saved image has its previous generation. */
		if (d->owned_index && !*d->host && (!*d->previous_host || !*d->previous_confirmation))
			report_invariant_violation(l, "%s, generation %llu", d->spec->name,
						   (unsigned long long)d->generation);
	}
}

static void check_snapshot_revert_invariants(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];
		const Gantry__Task *j = d->task_id ? model_task(l->m, d->task_id) : NULL;
		bool runs = d->state == DOM(RUNNING) || d->state == DOM(PAUSED);

		if (*d->half_reverted &&
		    (runs || ((d->state == DOM(STARTING) || d->state == DOM(WAITING)) &&
			      !(j && (j->kind == KIND(SNAPSHOT_REVERT) || j->kind == KIND(SNAPSHOT_DELETE))))))
			report_invariant_violation(l, "%s is %s", d->spec->name, model__domain_state_string(d->state));
		if (d->disks_only && (runs || !*d->host))
			report_invariant_violation(l, "%s is %s, for its disks only", d->spec->name,
						   model__domain_state_string(d->state));
	}
}

/* ---- tasks --------------------------------------------------------------------------------- */

static void check_domain_task_refs(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];

		if ((d->task_id && !is_task_running(l, d->task_id)) ||
		    (d->memory_task_id && !is_task_running(l, d->memory_task_id)))
			report_invariant_violation(l, "%s, task %llu", d->spec->name, (unsigned long long)d->task_id);
	}
}

/* A domain may have two tasks: it can be shut down while its memory is still being transferred. */
static void check_task_domain_refs(struct checker *l)
{
	for (size_t i = invariant_check_start_index(l, l->s->n_tasks) - 1; i < l->s->n_tasks; i++) {
		const Gantry__Task *j = l->s->tasks[i];
		const Gantry__Domain *d;

		if (j->state != TASK(RUNNING) || !*j->domain_uuid || j->import || !task_needs_invariant_check(l, j))
			continue;
		d = model_domain_by_uuid(l->m, j->domain_uuid);
		if (!d ||
		    (d->task_id != j->id && !(d->memory_task_id == j->id && j->post_copy && d->goal == GOAL(STOPPED))))
			report_invariant_violation(l, "task %llu of %s", (unsigned long long)j->id, j->domain_name);
	}
}

static void check_migration_invariants(struct checker *l)
{
	for (size_t i = invariant_check_start_index(l, l->s->n_tasks) - 1; i < l->s->n_tasks; i++) {
		const Gantry__Task *j = l->s->tasks[i];
		const Gantry__Domain *d =
			j->state == TASK(RUNNING) && j->kind == KIND(MIGRATE) && task_needs_invariant_check(l, j)
				? model_domain_by_uuid(l->m, j->domain_uuid)
				: NULL;

		/* Between clusters, a domain has no host before it arrives, and may lose it while it is in doubt. */
		if (d && !*d->host && (d->arriving || peer_migration_in_doubt(j)) && d->state == DOM(STOPPED))
			continue;
		if (d && (!model_str_equal(d->host, j->committed ? j->destination : j->source) ||
			  d->generation + !j->committed != j->generation))
			report_invariant_violation(l, "task %llu: %s has generation %llu of %s",
						   (unsigned long long)j->id, d->host,
						   (unsigned long long)d->generation, d->spec->name);
	}
}

static void check_home_host_invariants(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];

		if (*d->home && (!*d->host || !model_host(l->m, d->home) ||
				 (model_str_equal(d->home, d->host) && !d->ended_by_host)))
			report_invariant_violation(l, "%s on %s has left %s", d->spec->name, d->host, d->home);
		if (d->before_disk_task && !d->disks_only && !(d->state == DOM(WAITING) && d->task_id))
			report_invariant_violation(l, "%s has not returned to its state before a task", d->spec->name);
	}
}

static void check_ended_tasks_have_no_token(struct checker *l)
{
	for (size_t i = invariant_check_start_index(l, l->s->n_tasks) - 1; i < l->s->n_tasks; i++)
		if (l->s->tasks[i]->state != TASK(RUNNING) && l->s->tasks[i]->token.len)
			report_invariant_violation(l, "task %llu", (unsigned long long)l->s->tasks[i]->id);
}

/* ---- storage ---------------------------------------------------------------------------------- */

static bool is_volume_used_as_disk(const struct checker *l, const Gantry__Volume *v)
{
	for (size_t i = 0; i < l->s->n_domains; i++)
		if (derived_disk_of_volume(l->s->domains[i]->spec, v))
			return true;
	return false;
}

static bool is_volume_written_by_domain(const Gantry__DomainSpec *spec, const Gantry__Volume *v)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (model_str_equal(spec->disks[i]->volume, v->name) &&
		    model_str_equal(spec->disks[i]->pool, v->pool) && !spec->disks[i]->readonly &&
		    !spec->disks[i]->cdrom)
			return true;
	return false;
}

static void check_volume_invariants(struct checker *l)
{
	for (size_t i = 0; i < l->s->n_volumes; i++) {
		const Gantry__Volume *v = l->s->volumes[i];
		const Gantry__Pool *p = model_pool(l->m, v->pool);

		if (!p || (!p->shared && !model_host(l->m, v->host)))
			report_invariant_violation(l, "%s/%s on %s", v->pool, v->name, v->host);
		if (model_volume_is_busy(v) && !is_task_running(l, v->task_id))
			report_invariant_violation(l, "%s/%s has no task", v->pool, v->name);
		if (v->move_task && !is_task_running(l, v->move_task))
			report_invariant_violation(l, "%s/%s is being moved without a task", v->pool, v->name);
		if (v->fill_task && !v->backup)
			report_invariant_violation(l, "%s/%s lacks something that is nowhere", v->pool, v->name);
		/* A clone names the remains of a failed volume until its other volumes have ended, too. Whether it has
		 * ended is not checked here. */
		if (v->state == VOL(DELETING) && !(v->half && v->created_for) && is_volume_used_as_disk(l, v))
			report_invariant_violation(l, "%s/%s is being deleted, and a disk", v->pool, v->name);
	}
}

static void check_replica_invariants(struct checker *l)
{
	for (size_t i = 0; i < l->s->n_volumes; i++) {
		const Gantry__Volume *v = l->s->volumes[i];

		if (v->replica && (!pool_is_replicated(model_pool(l->m, v->pool)) ||
				   !model_host(l->m, v->replica->host) || model_str_equal(v->replica->host, v->host) ||
				   (sync_replica_set(v)->diskless && v->replica->state != SECONDARY(CURRENT))))
			report_invariant_violation(l, "%s/%s on %s and '%s'", v->pool, v->name, v->host,
						   v->replica->host);
	}
}

/* A host writes only primary replicas. */
static void check_writers_on_primary_replica(struct checker *l)
{
	FOR_DOMAINS(l, i)
	{
		const Gantry__Domain *d = l->s->domains[i];

		for (size_t k = 0; k < d->spec->n_disks && *d->host; k++) {
			const Gantry__Disk *disk = d->spec->disks[k];
			const Gantry__Volume *v = *disk->volume ? model_volume(l->m, disk->pool, disk->volume) : NULL;

			if (v && v->replica && !model_str_equal(v->host, d->host))
				report_invariant_violation(l, "%s is on %s, its volume %s/%s on %s", d->spec->name,
							   d->host, v->pool, v->name, v->host);
		}
	}
}

/* A backing volume exists and no domain writes to it. */
static void check_backing_volumes(struct checker *l)
{
	const char *last = "";

	for (size_t i = 0; i < l->s->n_volumes; i++) {
		const Gantry__Volume *v = l->s->volumes[i];
		const Gantry__Volume *below = *v->stands_on ? model_volume(l->m, v->pool, v->stands_on) : NULL;

		if (*v->stands_on &&
		    (!below || below->move_task || !pool_kind_has_snapshots(model_pool(l->m, v->pool), v->format) ||
		     (below->state != VOL(READY) && below->state != VOL(EXPORTING))))
			report_invariant_violation(l, "%s/%s on %s", v->pool, v->name, v->stands_on);
		/* Consecutive volumes often have the same backing volume. */
		if (!below || model_str_equal(last, below->name))
			continue;
		last = below->name;
		for (size_t k = 0; k < l->s->n_domains; k++)
			if (!l->s->domains[k]->is_template &&
			    is_volume_written_by_domain(l->s->domains[k]->spec, below))
				report_invariant_violation(l, "%s/%s is written by %s", below->pool, below->name,
							   l->s->domains[k]->spec->name);
	}
}

static void check_template_invariants(struct checker *l)
{
	FOR_DOMAINS(l, i)
	if (l->s->domains[i]->is_template && !l->s->domains[i]->disks_only && !l->s->domains[i]->task_id &&
	    (*l->s->domains[i]->host || model_domain_needs_placement(l->s->domains[i])))
		report_invariant_violation(l, "%s is %s", l->s->domains[i]->spec->name,
					   model__domain_state_string(l->s->domains[i]->state));
}

static void check_snapshot_invariants(struct checker *l)
{
	for (size_t i = 0; i < l->s->n_snapshots; i++) {
		const Gantry__Snapshot *s = l->s->snapshots[i];
		bool under_way = s->state == GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_CREATING ||
				 s->state == GANTRY__SNAPSHOT_STATE__SNAPSHOT_STATE_DELETING;

		if (!model_domain_by_uuid(l->m, s->domain_uuid) || (under_way && !is_task_running(l, s->task_id)))
			report_invariant_violation(l, "%s of %s", s->name, s->domain_uuid);
	}
}

/* The stored sums match a new count. */
static void check_host_allocation_totals(struct checker *l)
{
	struct model_use *fresh = model__resource_accounting_new();
	const struct model counted = {.state = l->m->state, .index = l->m->index, .use = fresh};

	for (size_t i = 0; i < l->s->n_hosts; i++) {
		const char *host = l->s->hosts[i]->name;
		uint64_t memory[2];
		uint32_t vcpus[2];

		model_host_allocation(l->m, host, &memory[0], &vcpus[0]);
		model_host_allocation(&counted, host, &memory[1], &vcpus[1]);
		if (memory[0] != memory[1] || vcpus[0] != vcpus[1])
			report_invariant_violation(l, "%s: %llu MiB, %u vCPUs, and not %llu, %u", host,
						   (unsigned long long)memory[1] >> 20, vcpus[1],
						   (unsigned long long)memory[0] >> 20, vcpus[0]);
	}
	free(fresh);
}

/* What a command can affect: the rules for other objects are skipped after it. */
enum invariant_scope { ANYTHING, VOLUMES, ALL };

static enum invariant_scope command_invariant_scope(const Gantry__Command *c)
{
	switch (c->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_CREATE:
		return c->domain_create->n_new_volumes ? ALL : ANYTHING;
	case GANTRY__COMMAND__BODY_EVENT_RECORD:
	case GANTRY__COMMAND__BODY_DOMAIN_WAIT:
	case GANTRY__COMMAND__BODY_TASK_STAGE:
	case GANTRY__COMMAND__BODY_HA_SET:
	case GANTRY__COMMAND__BODY_DOMAIN_START:
	case GANTRY__COMMAND__BODY_DOMAIN_GOAL:
	case GANTRY__COMMAND__BODY_DOMAIN_PLACE:
	case GANTRY__COMMAND__BODY_DOMAIN_REPORT:
	case GANTRY__COMMAND__BODY_MIGRATE_START:
	case GANTRY__COMMAND__BODY_MIGRATE_COMMIT:
	case GANTRY__COMMAND__BODY_MIGRATE_ABORT:
	case GANTRY__COMMAND__BODY_TASK_DONE:
		return ANYTHING;
	case GANTRY__COMMAND__BODY_VOLUME_CREATE:
	case GANTRY__COMMAND__BODY_VOLUME_REPORT:
		return VOLUMES;
	default:
		return ALL;
	}
}

static const struct {
	const char *rule;
	void (*check)(struct checker *l);
	enum invariant_scope about;
} rules[] = {
	{"hosts and voters are sorted by node id", check_hosts_sorted},
	{"domains are sorted by id", check_domains_sorted},
	{"names and uuids of domains are unique, and the index finds every domain", check_domain_index},
	{"the index has every running task", check_task_index},
	{"the index has every volume that needs attention", check_volume_index, VOLUMES},
	{"tasks and events are sorted by number", check_tasks_and_events_sorted},
	{"volumes are sorted by pool and name", check_volumes_sorted, VOLUMES},
	{"no list is longer than its limit", check_model_lists_bounded},
	{"a domain has an owner exactly while a host has it in hand", check_domain_host_invariants},
	{"no owner is dead or no member", check_no_domain_on_dead_host},
	{"a domain without an owner has the confirmation of its previous one", check_fence_confirmations},
	{"half-reverted disks are only used by a revert, and work on disks runs no guest",
	 check_snapshot_revert_invariants},
	{"a domain's task is under way", check_domain_task_refs},
	{"a task that is under way has its domain in hand", check_task_domain_refs},
	{"a migrating domain is its source's before COMMIT, its destination's after it", check_migration_invariants},
	{"a domain that was drained runs elsewhere than on the host to which it will return",
	 check_home_host_invariants},
	{"an ended task has no secret left", check_ended_tasks_have_no_token},
	{"a volume has a pool and a host, and work on it a task", check_volume_invariants, VOLUMES},
	{"the replicas of a volume are on two hosts", check_replica_invariants, VOLUMES},
	{"a domain runs where the primary replicas of its volumes are", check_writers_on_primary_replica},
	{"backing volumes exist and do not change", check_backing_volumes, VOLUMES},
	{"a template never runs", check_template_invariants},
	{"a snapshot has a domain, and work on it a task", check_snapshot_invariants, VOLUMES},
	{"what is allocated on a host is what its domains have", check_host_allocation_totals, ALL},
};

static size_t run_invariant_checks(struct checker *l, enum invariant_scope about)
{
	for (size_t i = 0; i < ARRAY_SIZE(rules); i++) {
		if (l->some && rules[i].about && rules[i].about != about)
			continue;
		l->rule = rules[i].rule;
		rules[i].check(l);
	}
	return l->n;
}

size_t model_check_invariants(const struct model *m, struct buf *out)
{
	/* Checking a state at its limits takes a few milliseconds. */
	struct model_index *own = m->index ? NULL : model__index_new();
	struct model indexed = *m;
	struct checker l = {.m = &indexed, .s = m->state, .out = out};

	if (own)
		indexed.index = own;
	run_invariant_checks(&l, ALL);
	model__index_free(own);
	return l.n;
}

size_t model_check_changed_invariants(const struct model *m, const Gantry__Command *command, struct buf *out)
{
	struct checker l = {
		.m = m, .s = m->state, .out = out, .some = m->index && command_invariant_scope(command) != ALL};

	MODEL_EACH (i, m, MODEL_SET_NEW_TO_CHECK) {
		l.some = l.some && l.n_changed < CHANGED_MAX;
		if (!l.some)
			break;
		l.changed[l.n_changed++] = i;
	}
	return l.some ? run_invariant_checks(&l, command_invariant_scope(command)) : model_check_invariants(m, out);
}
