/* High availability as users configure it: policies of domains, automatic action on and off, requests to fence a host,
 * domains that their host gives up, and domains that seem to bring hosts down. */
#include <assert.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/ha_defaults.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/cluster/units.h"

/* ---- policies -------------------------------------------------------------- */

void model__set_default_ha_policy(Gantry__Domain *d)
{
	Gantry__HaPolicy *p = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);

	assert(!d->policy);
	p->priority = HA_PRIORITY_DEFAULT;
	p->ready_s = HA_READY_S_DEFAULT;
	p->restarts = HA_RESTARTS_DEFAULT;
	d->policy = p;
}

/* Hosts of release 1.0 leave a domain running only if the next owner would find locks on all disks that it writes. */
static bool are_writable_disks_leased(const Gantry__DomainSpec *spec)
{
	size_t written = 0;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (!derived_is_disk_writable(spec->disks[i]))
			continue;
		written++;
		if (model_str_empty(spec->disks[i]->pool))
			return false;
	}
	return written > 0;
}

static int check_readiness_probe(struct model_apply *a, const Gantry__Domain *d, const Gantry__HaPolicy *p)
{
	switch (p->ready_by) {
	case GANTRY__READY_BY__READY_BY_RUNNING:
	case GANTRY__READY_BY__READY_BY_AGENT:
	case GANTRY__READY_BY__READY_BY_TIME:
		return 0;
	case GANTRY__READY_BY__READY_BY_PORT:
		if (!model_str_empty(p->ready_address) && p->ready_port && p->ready_port <= 65535)
			return 0;
		return model__refuse(
			a, STATUS(BAD_DATA),
			"domain '%s': readiness by a port needs the guest's address and a port from 1 to 65535",
			d->spec->name);
	default:
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': an unknown kind of readiness (%d)",
				     d->spec->name, p->ready_by);
	}
}

static int check_ha_policy(struct model_apply *a, const Gantry__Domain *d, const Gantry__HaPolicy *p)
{
	const char *name = d->spec->name;

	if (p->priority > HA_PRIORITY_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': priority %u is not from 0 to %d", name,
				     p->priority, HA_PRIORITY_MAX);
	if (p->order > HA_ORDER_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': order %u is not from 0 to %d", name, p->order,
				     HA_ORDER_MAX);
	if (p->restarts > HA_RESTARTS_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': %u restarts in a row are more than %d", name,
				     p->restarts, HA_RESTARTS_MAX);
	if (p->delay_s > HA_SECONDS_MAX || p->ready_s > HA_SECONDS_MAX || p->hung_s > HA_SECONDS_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': delay, readiness and hung are at most %d s",
				     name, HA_SECONDS_MAX);
	if (p->hung_s && p->hung_s < HA_HUNG_S_MIN)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': a guest counts as hung after %d s at the earliest, or never (0)",
				     name, HA_HUNG_S_MIN);
	if (model_feature_level(a->m) < LEVEL_1_1 && p->isolation == GANTRY__ISOLATION__ISOLATION_LEAVE &&
	    !are_writable_disks_leased(d->spec))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' cannot be left running on a host without quorum: only a lease keeps a second "
			"instance from writing to its disks, so all writable disks must be volumes of a pool",
			name);
	return check_readiness_probe(a, d, p);
}

static void set_ha_policy(struct model_apply *a, Gantry__Domain *d, const Gantry__HaPolicy *policy)
{
	gantry__ha_policy__free_unpacked(d->policy, NULL);
	d->policy = pb_clone(policy);
	model__index_domain_changed(a->m, d);
}

static int check_ha_switch(struct model_apply *a, const Gantry__Domain *d)
{
	if (derived_is_test_domain(d))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' belongs to a test, which decides about its HA",
				     d->spec->name);
	/* Without HA it would stay down. */
	if (!model_str_empty(d->evicted))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is being restarted by the cluster: try again",
				     d->spec->name);
	return 0;
}

static void switch_ha(struct model_apply *a, Gantry__Domain *d)
{
	d->ha = !d->ha;
	model__index_domain_changed(a->m, d);
	model__log_event(a, INFO, "domain", d->spec->name, "ha-set", "%s has %s", d->spec->name,
			 d->ha ? "HA now" : "no HA any more: it stays down if its host fails");
}

int model__ha_set(struct model_apply *a, const Gantry__CmdHaSet *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	bool switches = d && c->ha_choice_case && c->enabled != d->ha;
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (!c->policy && !c->ha_choice_case)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': a policy is missing", d->spec->name);
	rc = (c->policy ? check_ha_policy(a, d, c->policy) : 0) ?: switches ? check_ha_switch(a, d) : 0;
	if (rc)
		return rc;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	if (switches)
		switch_ha(a, d);
	if (!c->policy)
		return 0;
	set_ha_policy(a, d, c->policy);
	model__log_event(a, INFO, "domain", d->spec->name, "ha-set",
			 "%s has HA priority %u, start order %u, at most %u restarts in a row%s", d->spec->name,
			 d->policy->priority, d->policy->order, d->policy->restarts,
			 d->policy->preemptible ? ", and is preemptible" : "");
	return 0;
}

int model__check_policy_and_labels(struct model_apply *a, const Gantry__DomainSpec *spec,
				   const Gantry__HaPolicy *policy, char *const *labels, size_t n_labels)
{
	int rc = model__labels_check(a, labels, n_labels);

	return rc || !policy ? rc : check_ha_policy(a, &(Gantry__Domain){.spec = (Gantry__DomainSpec *)spec}, policy);
}

void model__set_policy_and_labels(struct model_apply *a, Gantry__Domain *d, const Gantry__HaPolicy *policy,
				  char **labels, size_t n_labels)
{
	if (policy)
		set_ha_policy(a, d, policy);
	if (n_labels)
		model__set_domain_labels(a, d, labels, n_labels);
}

/* ---- on and off -------------------------------------------------------------- */

Gantry__HaState *model__ensure_ha_state(struct model_apply *a)
{
	if (!a->s->ha)
		a->s->ha = PB_NEW(Gantry__HaState, gantry__ha_state__init);
	return a->s->ha;
}

bool model_is_ha_disarmed(const struct model *m)
{
	return m->state->ha && m->state->ha->disarmed;
}

/* Says who disarmed HA, so that others know whom to contact. Owner: caller. */
static char *disarm_reason_with_user(const char *reason, const Gantry__Actor *by)
{
	if (!by || !*by->user)
		return str_dup(reason);
	return str_printf("%s%sby %s on %s", reason, *reason ? ", " : "", by->user, by->host);
}

int model__ha_arm(struct model_apply *a, const Gantry__CmdHaArm *c)
{
	_cleanup_free_ char *duration = units_format_seconds(c->for_ms / 1000);
	_cleanup_free_ char *reason = disarm_reason_with_user(c->reason, a->cmd->by);
	const char *name = a->s->cluster_name;
	Gantry__HaState *ha;

	if (!c->armed && (!c->for_ms || c->for_ms > HA_DISARM_MS_MAX))
		return model__refuse(a, STATUS(BAD_DATA),
				     "cluster '%s': disarming HA needs a duration of at most %d hours", name,
				     HA_DISARM_MS_MAX / 3600000);
	if (c->armed && !model_is_ha_disarmed(a->m))
		return 0;
	ha = model__ensure_ha_state(a);
	ha->disarmed = !c->armed;
	if (c->armed)
		ha->armed_index = a->index;
	/* Until each agent has confirmed the change. */
	for (size_t i = 0; i < a->s->n_hosts; i++)
		a->s->hosts[i]->unguarded = true;
	ha->until_ms = c->armed ? 0 : a->cmd->time_ms + c->for_ms;
	ha->for_ms = c->armed ? 0 : c->for_ms;
	pb_set_string(&ha->reason, c->armed ? "" : reason);
	if (c->armed)
		model__log_event(a, INFO, "cluster", name, "ha-armed", "HA is armed again%s%s", *c->reason ? ": " : "",
				 c->reason);
	else
		model__log_event(a, WARNING, "cluster", name, "ha-disarmed",
				 "HA is disarmed for %s: nothing is fenced, restarted or migrated automatically%s%s",
				 duration, *c->reason ? ": " : "", c->reason);
	return 0;
}

/* ---- evicting a domain from its host ---------------------------------------------- */

int model__domain_evict(struct model_apply *a, const Gantry__CmdDomainEvict *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	const Gantry__Task *task;
	const struct why *why;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'", c->uuid);
	if (!*d->host || !model_str_equal(d->host, c->host) || d->generation != c->generation ||
	    d->goal == GOAL(STOPPED))
		return model__refuse(a, STATUS(RETRY), "domain '%s': generation %llu on %s is not to be ended any more",
				     d->spec->name, (unsigned long long)c->generation, c->host);
	task = model_domain_blocking_task(a->m, d);
	if (task && task->kind == KIND(MIGRATE))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is being migrated by task %llu", d->spec->name,
				     (unsigned long long)task->id);
	if (task && task->kind != KIND(FAILOVER))
		return model__refuse(a, STATUS(RETRY), "domain '%s' is being changed by task %llu", d->spec->name,
				     (unsigned long long)task->id);
	pb_set_string(&d->stop_how, c->shutdown ? "shutdown" : "destroy");
	/* It is already being evicted; this only makes it a destroy. */
	if (!model_str_empty(d->evicted))
		return 0;
	model__task_preempt(a, d);
	why = *c->lost_pool ? WHY(a, POOL_LOST, d->host, c->lost_pool) : WHY_TEXT(a, c->reason);
	pb_set_string(&d->evicted, why->text);
	model__set_domain_state(a, d, DOM(STOPPING), d->host, d->generation, why);
	model__log_event(a, WARNING, "domain", d->spec->name, "domain-evicted", "%s on %s is being stopped: %s",
			 d->spec->name, d->host, why->text);
	return 0;
}

/* ---- fencing on request ----------------------------------------------------------- */

static size_t count_other_online_voters(const Gantry__ClusterModel *s, const Gantry__Host *h)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_hosts; i++)
		n += s->hosts[i] != h && s->hosts[i]->state == HOST(ONLINE) && model_is_voter(s, s->hosts[i]->node_id);
	return n;
}

int model__fence_run(struct model_apply *a, const Gantry__CmdFenceRun *c)
{
	Gantry__Host *h = model_host(a->m, c->host);

	if (!h)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'", c->host);
	if (h->state != HOST(ONLINE) && h->state != HOST(LOST) && h->state != HOST(FENCING))
		return model__refuse(a, STATUS(CONSTRAINT), "host '%s' is %s: there is nothing to fence", h->name,
				     model_host_state_string(h->state));
	if (!h->n_fence)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"host '%s' has no fence device: give it one with 'clusterctl fence set %s AGENT key=value...'",
			h->name, h->name);
	/* The host would fence itself, miss the result, and repeat it after each start. */
	if (model_is_only_voter(a->s, h->node_id))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"host '%s' is the only one that is left: no other host could confirm that it is off; "
			"shut it down there",
			h->name);
	if (h->state == HOST(ONLINE) && model_is_voter(a->s, h->node_id) &&
	    !model_can_commit_fence_result(a->s, count_other_online_voters(a->s, h)))
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"host '%s' cannot be fenced now: without it there is no quorum, and no domain could "
			"restart; bring the other members online first ('clusterctl cluster status')",
			h->name);
	const struct why *why = *c->reason ? WHY_TEXT(a, c->reason) : WHY(a, FENCE_REQUESTED);

	h->fence_requested = true;
	h->power_on_due = false;
	if (c->power_on)
		model__schedule_power_on(a, h);
	if (h->state != HOST(FENCING)) {
		h->state = HOST(FENCING);
		h->state_since_ms = a->cmd->time_ms;
		KEEP_HOST_WHY(h, why);
	}
	model__log_event(a, WARNING, "host", h->name, "host-fencing", "%s is being fenced: %s", h->name, why->text);
	return 0;
}

/* ---- domains that bring hosts down --------------------------------------------------- */

/* Returns true if too many hosts in a row have died while running the domain. */
bool model__count_vm_host_crash(struct model_apply *a, Gantry__Domain *d)
{
	bool new_to_it = d->state == DOM(STARTING) ||
			 a->cmd->time_ms < (d->up_since_ms ?: d->state_since_ms) + LIMIT_KILLER_RUN_MS;

	if (!new_to_it)
		model__reset_vm_host_crash_count(d);
	for (size_t i = 0; i < d->n_deaths; i++)
		if (model_str_equal(d->deaths[i], d->host))
			return false;
	pb_array_insert(&d->deaths, &d->n_deaths, d->n_deaths, str_dup(d->host));
	return d->n_deaths >= LIMIT_KILLER_HOSTS;
}
