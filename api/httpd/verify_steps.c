#include "api/httpd/verify_steps.h"

#include <stdlib.h>

#include "lib/view/cluster_verify.h"
#include "lib/view/host_sums.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

struct verify_steps {
	Gantry__CtlMessage **replies; /* the status; if each host of the model failed; the rules. NULL: not asked */
	size_t n;
	bool *predicted; /* host_sums_pick_failures_to_simulate() */
};

struct verify_steps *verify_steps_new_health_check(void)
{
	return mem_alloc(sizeof(struct verify_steps));
}

void verify_steps_free_health_check(struct verify_steps *v)
{
	for (size_t i = 0; v && i < v->n; i++)
		if (v->replies[i])
			gantry__ctl_message__free_unpacked(v->replies[i], NULL);
	if (v) {
		free(v->replies);
		free(v->predicted);
	}
	free(v);
}

void verify_steps_add_health_reply(struct verify_steps *v, Gantry__CtlMessage *reply)
{
	v->replies = mem_realloc(v->replies, (v->n + 1) * sizeof(*v->replies));
	v->replies[v->n++] = reply;
}

static Gantry__CtlMessage *build_failover_simulation_query(const Gantry__Host *h)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	m->body_case = BODY(WHAT_IF);
	m->what_if = PB_NEW(Gantry__CtlWhatIf, gantry__ctl_what_if__init);
	pb_string_append(&m->what_if->failed, &m->what_if->n_failed, h->name);
	return m;
}

static Gantry__CtlMessage *build_placement_rule_check_query(void)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	m->body_case = BODY(PLAN_REQUEST);
	m->plan_request = PB_NEW(Gantry__CtlPlanRequest, gantry__ctl_plan_request__init);
	return m;
}

Gantry__CtlMessage *verify_steps_next_health_query(struct verify_steps *v, const Gantry__CtlModel *m)
{
	v->predicted = v->predicted ?: host_sums_pick_failures_to_simulate(m);
	for (; m->quorate && v->n <= m->model->n_hosts; verify_steps_add_health_reply(v, NULL))
		if (v->predicted[v->n - 1])
			return build_failover_simulation_query(m->model->hosts[v->n - 1]);
	return m->quorate && m->model->n_rules > 0 && v->n == m->model->n_hosts + 1 ? build_placement_rule_check_query()
										    : NULL;
}

json_t *verify_steps_health_report_json(const struct verify_steps *v, const Gantry__CtlModel *m)
{
	size_t n_hosts = m->model->n_hosts;
	Gantry__CtlPlan **plans = mem_alloc((n_hosts + 1) * sizeof(*plans));
	struct verify_input in = {.m = m, .status = v->replies[0]->status, .plans = plans};
	struct findings found = {0};
	json_t *json;

	for (size_t i = 0; i < n_hosts && i + 1 < v->n; i++)
		plans[i] = v->replies[i + 1] ? v->replies[i + 1]->plan : NULL;
	if (v->n > n_hosts + 1)
		in.rules = v->replies[n_hosts + 1]->planned;
	cluster_verify_health(&in, &found);
	json = findings_health_report_json(&found);
	findings_free_health_report(&found);
	free(plans);
	return json;
}
