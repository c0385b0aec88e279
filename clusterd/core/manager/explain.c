#include "clusterd/core/manager/explain.h"

#include <errno.h>

#include "clusterd/core/manager/explain_balance.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/manager/manager_live_update.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/sched/sched.h"
#include "lib/base/cleanup.h"

#define QUERY(x) GANTRY__PLAN_QUERY__PLAN_QUERY_##x

static const char *host_name_at_index(const struct model *m, int i)
{
	return i >= 0 ? m->state->hosts[i]->name : NULL;
}

static void add_rule_violations(const struct model *m, struct sched *s, Gantry__CtlPlanned *planned)
{
	struct sched_breach found[LIMIT_RULES];
	size_t n = sched_rule_violations(s, found, ARRAY_SIZE(found));

	for (size_t i = 0; i < n && i < ARRAY_SIZE(found); i++) {
		const Gantry__PlacementRule *rule = m->state->rules[found[i].rule];
		Gantry__PlanBreach *b = PB_NEW(Gantry__PlanBreach, gantry__plan_breach__init);

		pb_set_string(&b->rule, rule->name);
		pb_set_string(&b->why, found[i].why);
		b->soft = rule->soft;
		b->moves = found[i].moves;
		PB_APPEND(planned, breaches, b);
	}
}

static void add_host_placement_scores(const struct model *m, struct sched *s, size_t domain,
				      Gantry__CtlPlanned *planned)
{
	_cleanup_free_ struct sched_result *verdicts = mem_alloc(m->state->n_hosts * sizeof(*verdicts));

	pb_set_string(&planned->host, host_name_at_index(m, sched_place_domain(s, domain, verdicts)));
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		Gantry__PlanVerdict *v = PB_NEW(Gantry__PlanVerdict, gantry__plan_verdict__init);

		pb_set_string(&v->host, m->state->hosts[i]->name);
		pb_set_string(&v->filter, verdicts[i].filter);
		pb_set_string(&v->why, verdicts[i].why);
		v->score = verdicts[i].score;
		for (size_t k = 0; !verdicts[i].filter && sched_score_component_name(k); k++) {
			Gantry__PlanPart *part = PB_NEW(Gantry__PlanPart, gantry__plan_part__init);

			pb_set_string(&part->name, sched_score_component_name(k));
			part->points = verdicts[i].parts[k];
			PB_APPEND(v, parts, part);
		}
		PB_APPEND(planned, verdicts, v);
	}
}

static int explain_scheduler_query(const struct model *m, const struct explain_by *by,
				   const Gantry__CtlPlanRequest *request, Gantry__CtlPlanned **ret, struct err *err)
{
	bool updates = request->query >= QUERY(LIVE_UPDATE) && request->query <= QUERY(LIVE_UPDATE_ROLL);
	bool of_domain = request->query == QUERY(START) || request->query == QUERY(LIVE_UPDATE);
	bool of_host = request->query == QUERY(DRAIN) || request->query == QUERY(MODE) || (updates && !of_domain);
	const Gantry__Domain *d = of_domain ? model_domain(m, request->name) : NULL;
	Gantry__CtlPlanned *planned;
	struct planner *p;
	int rc = 0;

	if ((unsigned)request->policy > GANTRY__BALANCE_POLICY__BALANCE_POLICY_OFF)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "the balancing policy must be rules, even, pack or off");
	if (of_domain && !d)
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'",
				      request->name);
	if (of_host && !model_host(m, request->name))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no host '%s'; see 'clusterctl host list'",
				      request->name);
	p = planner_new_with_loads(m, NULL, &by->loads, by->wall_ms);
	planned = PB_NEW(Gantry__CtlPlanned, gantry__ctl_planned__init);
	if (request->query == QUERY(RULES))
		add_rule_violations(m, planner_get_scheduler(p), planned);
	else if (updates)
		manager_predict_live_updates(m, p, request, planned);
	else if (d)
		add_host_placement_scores(m, planner_get_scheduler(p), model_domain_array_index(m, d->id), planned);
	else if (request->query == QUERY(DRAIN))
		manager_drain_predict(m, p, &by->loads, model_host(m, request->name), planned);
	else if (request->query == QUERY(MODE))
		manager_predict_host_mode_change(m, p, &by->loads, model_host(m, request->name), planned);
	else
		rc = explain_balance(m, p, &by->loads, request->policy, planned);
	planner_free(p);
	if (rc < 0) {
		gantry__ctl_planned__free_unpacked(planned, NULL);
		return err_set(err, -rc, "the planner has not enough memory");
	}
	*ret = planned;
	return 0;
}

int explain_placement_query(const struct model *m, const struct explain_by *by, const Gantry__CtlPlanRequest *request,
			    Gantry__CtlPlanned **ret, struct err *err)
{
	Gantry__CmdDomainCreate create = GANTRY__CMD_DOMAIN_CREATE__INIT;
	Gantry__CmdHostMode mode = GANTRY__CMD_HOST_MODE__INIT;
	Gantry__HostDrain drain = request->drain ? *request->drain : (Gantry__HostDrain)GANTRY__HOST_DRAIN__INIT;
	Gantry__CtlPlanRequest by_name = *request;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	struct model with;
	int rc;

	if (request->query == QUERY(MODE)) {
		mode.host = request->name;
		mode.mode = request->mode;
		mode.drain = &drain;
		model_adapt_drain_to_level(m, &drain, false);
		mode.stay = request->stay;
		command.body_case = GANTRY__COMMAND__BODY_HOST_MODE;
		command.host_mode = &mode;
	} else if (request->spec && request->query == QUERY(START)) {
		create.spec = request->spec;
		by_name.name = request->spec->uuid;
		command.body_case = GANTRY__COMMAND__BODY_DOMAIN_CREATE;
		command.domain_create = &create;
	} else {
		return explain_scheduler_query(m, by, request, ret, err);
	}
	rc = model_copy_after_command(m, &command, &with, err);
	if (rc < 0)
		return rc;
	rc = explain_scheduler_query(&with, by, &by_name, ret, err);
	model_free(&with);
	return rc;
}
