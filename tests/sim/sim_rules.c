/* Rules that come and go, so that the leader has to move domains by itself (--balance); and the checks of
 * what it does with degraded hosts (--conditions). */
#include "lib/cluster/settings.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/cluster/condition.h"
#include "lib/pb/pb.h"
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>

/* So long a domain must have been somewhere for the leader to have known when it decided. */
#define KNOWN_US 10000000
#define CLOCK_STEP_MS 3600000 /* the fault: clocks are whole hours apart, and some seconds */

static void make_setting_command(Gantry__Command *c, const char *name, const char *value)
{
	Gantry__Setting *s = NULL;

	settings_parse_key_value(name, value, &s, NULL);
	if (!c->cluster_set)
		c->cluster_set = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	c->body_case = GANTRY__COMMAND__BODY_CLUSTER_SET;
	PB_APPEND(c->cluster_set, settings, s);
}

/* Runs are shorter than the rest that domains have. */
static void shorten_balance_cooldown(Gantry__Command *c)
{
	make_setting_command(c, "balance-rest", "60s");
}

/* Hosts may sleep, as long as there are faults; in the end all have to be woken. */
static void set_power_saving(bool on, Gantry__Command *c)
{
	shorten_balance_cooldown(c);
	make_setting_command(c, "balance-power", on ? "on" : "off");
	make_setting_command(c, "balance", "pack");
}

Gantry__Command *sim_short_grace_command(Gantry__Command *c)
{
	make_setting_command(c, "fence-grace", "3s");
	return c;
}

static void delete_rule(const char *name, Gantry__Command *c)
{
	c->body_case = GANTRY__COMMAND__BODY_RULE_DELETE;
	c->rule_delete = PB_NEW(Gantry__CmdRuleDelete, gantry__cmd_rule_delete__init);
	pb_set_string(&c->rule_delete->name, name);
}

static void add_anti_affinity_rule(const char *first, const char *second, bool soft, Gantry__Command *c)
{
	Gantry__PlacementRule *rule = PB_NEW(Gantry__PlacementRule, gantry__placement_rule__init);

	c->body_case = GANTRY__COMMAND__BODY_RULE_CREATE;
	c->rule_create = PB_NEW(Gantry__CmdRuleCreate, gantry__cmd_rule_create__init);
	c->rule_create->rule = rule;
	rule->kind = GANTRY__RULE_KIND__RULE_APART;
	rule->soft = soft;
	pb_set_string(&rule->name, "pair");
	pb_string_append(&rule->who, &rule->n_who, first);
	pb_string_append(&rule->who, &rule->n_who, second);
}

Gantry__Command *sim_random_rule_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m,
					 Gantry__Command *c)
{
	size_t first = sim_random(rng, m->n_domains), second = sim_random(rng, m->n_domains);
	bool has_rest = s->o.defaults || settings_find_in_model(m, GANTRY__SETTING_KEY__SETTING_BALANCE_REST);

	if (s->o.power && (!has_rest || SETTING(m, BALANCE_POWER) == s->quiet))
		set_power_saving(!s->quiet, c);
	else if (!has_rest)
		shorten_balance_cooldown(c);
	else if (m->n_rules && sim_chance(rng, 0.05))
		delete_rule(m->rules[0]->name, c);
	else if (!m->n_rules && first != second)
		add_anti_affinity_rule(m->domains[first]->spec->name, m->domains[second]->spec->name,
				       sim_chance(rng, 0.5), c);
	if (c->body_case != GANTRY__COMMAND__BODY__NOT_SET)
		return c;
	gantry__command__free_unpacked(c, NULL);
	return NULL;
}

/* ---- what the leader does with them ------------------------------------------------------------- */

static const Gantry__Domain *domain_named(const Gantry__ClusterModel *m, const char *name)
{
	for (size_t i = 0; i < m->n_domains; i++)
		if (strcmp(m->domains[i]->spec->name, name) == 0)
			return m->domains[i];
	return NULL;
}

bool sim_has_capacity(const Gantry__ClusterModel *model, const Gantry__Domain *d, const char *host)
{
	struct model m = {.state = (Gantry__ClusterModel *)model};
	struct buf reason = {0};
	struct placement_request request = {.host = host, .image = model_saved_image_of_domain(&m, d)};
	bool fits = placement_any_host_fits(&m, d->spec, &request, &reason);

	buf_free(&reason);
	return fits;
}

/* Returns the mandatory rule that keeps two domains apart, or NULL. Only scenarios add rules of other kinds. */
static const Gantry__PlacementRule *find_anti_affinity_rule(const Gantry__ClusterModel *m)
{
	const Gantry__PlacementRule *rule = m->n_rules ? m->rules[0] : NULL;

	return rule && !rule->soft && rule->kind == GANTRY__RULE_KIND__RULE_APART && rule->n_who == 2 ? rule : NULL;
}

bool rule_blocks_start(const Gantry__ClusterModel *m, const Gantry__Domain *d)
{
	const Gantry__PlacementRule *rule = find_anti_affinity_rule(m);
	bool first = rule && strcmp(rule->who[0], d->spec->name) == 0;
	const Gantry__Domain *other = rule ? domain_named(m, rule->who[first]) : NULL;

	if (!other || (!first && strcmp(rule->who[1], d->spec->name) != 0))
		return false;
	for (size_t i = 0; i < m->n_hosts; i++)
		if (strcmp(m->hosts[i]->name, other->host) != 0 && sim_has_capacity(m, d, m->hosts[i]->name))
			return false;
	return true;
}

/* Returns the host where the domain has its QEMU. */
static const char *domain_host(const Gantry__Domain *d)
{
	return !d || d->disks_only ? "" : d->host;
}

/* Where the leader itself puts this domain by the command; NULL: nowhere. */
static const char *placed_by_leader(const Gantry__Domain *d, const Gantry__Command *cmd)
{
	if (!cmd || *cmd->client || d->disks_only)
		return NULL;
	if (cmd->body_case == GANTRY__COMMAND__BODY_DOMAIN_PLACE && strcmp(cmd->domain_place->uuid, d->spec->uuid) == 0)
		return cmd->domain_place->host;
	if (cmd->body_case == GANTRY__COMMAND__BODY_MIGRATE_START &&
	    strcmp(cmd->migrate_start->domain, d->spec->uuid) == 0)
		return cmd->migrate_start->destination;
	return NULL;
}

/* As it is applied: what the leader knew is in the model. */
void check_host_standby(struct sim *s, const Gantry__ClusterModel *m, const char *host)
{
	size_t on = 0;

	s->r->slept++;
	for (size_t i = 0; i < m->n_domains; i++)
		if (strcmp(m->domains[i]->host, host) == 0)
			sim_violation(s, "sleep", "%s is to be switched off to save power, and has %s", host,
				      m->domains[i]->spec->name);
	for (size_t i = 0; i < m->n_hosts; i++)
		on += m->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE &&
		      !model_is_host_in_standby(m->hosts[i]) && !m->hosts[i]->worker;
	if (on < m->n_voters / 2 + 2 && !model_host(&(struct model){.state = (Gantry__ClusterModel *)m}, host)->worker)
		sim_violation(s, "sleep", "%s is to be switched off to save power: only %zu of %zu stay on", host, on,
			      m->n_voters);
}

uint64_t sim_command_age_us(const struct sim *s, const struct sim_host *h, const Gantry__Command *cmd)
{
	int64_t ms = (int64_t)(sim_wall_ms(s, h) - cmd->time_ms) % CLOCK_STEP_MS;

	if (ms < 0)
		ms += CLOCK_STEP_MS;
	return ms < CLOCK_STEP_MS / 2 ? (uint64_t)ms * 1000 : 0;
}

void check_rules(struct sim *s, const struct sim_host *h, const Gantry__ClusterModel *m, const Gantry__Command *cmd)
{
	const Gantry__PlacementRule *rule = find_anti_affinity_rule(m);
	const Gantry__Domain *d[2];

	for (int i = 0; i < 2; i++) {
		d[i] = rule ? domain_named(m, rule->who[i]) : NULL;
		if (!d[i] || strcmp(s->pair[i].host, domain_host(d[i])) != 0) {
			snprintf(s->pair[i].host, sizeof(s->pair[i].host), "%s", domain_host(d[i]));
			s->pair[i].since_us = s->now_us;
		}
	}
	for (int i = 0; i < 2 && d[0] && d[1]; i++) {
		const char *to = placed_by_leader(d[i], cmd);

		if (to && *to && strcmp(to, s->pair[!i].host) == 0 &&
		    s->now_us - s->pair[!i].since_us >= KNOWN_US + sim_command_age_us(s, h, cmd))
			sim_violation(s, "rules", "the leader puts %s on %s, where %s is: rule '%s' keeps them apart",
				      rule->who[i], to, rule->who[!i], rule->name);
	}
}

/* ---- degraded hosts ------------------------------------------------------------------------------ */

const Gantry__ConditionType sim_degrading_conditions[2] = {CONDITION(HOST_SYSTEM_DISK_FULL),
							   CONDITION(HOST_MEMORY_PRESSURE)};

Gantry__Command *sim_evacuation_setting_command(Gantry__Command *c)
{
	make_setting_command(c, "evacuate-after", "5s");
	return c;
}

static unsigned degrading_conditions_of(const Gantry__ClusterModel *m, const char *host)
{
	const Gantry__Host *h = model_host(&(struct model){.state = (Gantry__ClusterModel *)m}, host);
	unsigned set = 0;

	for (unsigned i = 0; i < 2; i++)
		set |= condition_find(h->conditions, h->n_conditions, sim_degrading_conditions[i]) ? 1u << i : 0;
	return set;
}

void check_migration_health(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Task *task, uint64_t time_ms)
{
	if (degrading_conditions_of(m, task->destination) & ~degrading_conditions_of(m, task->source))
		sim_violation(s, "degraded", "%s migrates to %s, which has a condition that %s lacks",
			      task->domain_name, task->destination, task->source);
	s->r->evacuated += task->evacuation;
	/* The leader's clock may drift. */
	if (task->evacuation &&
	    s->now_us - sim_host_by_name(s, task->source)->first_degraded_us < 500000 * SETTING(m, EVACUATE_AFTER))
		sim_violation(s, "hold-time", "%s is evacuated from %s, which has only just become degraded",
			      task->domain_name, task->source);
	for (size_t i = 0; task->evacuation && i < m->n_tasks; i++) {
		const Gantry__Task *old = m->tasks[i];

		if (old->evacuation && old->state == GANTRY__TASK_STATE__TASK_STATE_DONE &&
		    strcmp(old->domain_uuid, task->domain_uuid) == 0 && strcmp(old->source, task->destination) == 0 &&
		    time_ms >= old->ended_ms && time_ms - old->ended_ms < 10000 * SETTING(m, EVACUATE_AFTER))
			sim_violation(s, "back-and-forth", "%s is evacuated to %s, which it has just left by task %lu",
				      task->domain_name, task->destination, old->id);
	}
}

/* Over the whole of what may be set: whoever breaks the leader by a policy finds it here. */
Gantry__HaPolicy *sim_random_policy(struct sim_rng *rng, bool leased)
{
	Gantry__HaPolicy *p = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);

	p->priority = (uint32_t)sim_random(rng, 256);
	p->order = sim_chance(rng, 0.5) ? 0 : 1 + (uint32_t)sim_random(rng, 3);
	p->delay_s = (uint32_t)sim_random(rng, 4);
	p->ready_by = sim_chance(rng, 0.5) ? GANTRY__READY_BY__READY_BY_RUNNING : GANTRY__READY_BY__READY_BY_TIME;
	p->ready_s = 1 + (uint32_t)sim_random(rng, 20);
	p->restarts = 1 + (uint32_t)sim_random(rng, 4);
	p->preemptible = sim_chance(rng, 0.3);
	if (leased && sim_chance(rng, 0.2))
		p->isolation = GANTRY__ISOLATION__ISOLATION_STOP;
	return p;
}
