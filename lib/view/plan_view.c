#include "lib/view/plan_view.h"

#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

const Gantry__Domain *plan_find_failover_domain(const Gantry__CtlModel *m, const Gantry__PlanMove *move)
{
	for (size_t i = 0; i < m->model->n_domains; i++)
		if (strcmp(m->model->domains[i]->spec->name, move->domain) == 0)
			return m->model->domains[i];
	return NULL;
}

bool plan_failover_lacks_capacity(const Gantry__CtlModel *m, const Gantry__PlanMove *move)
{
	bool has_no_host = move->to[0] == '\0' && move->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_NONE;
	const Gantry__Domain *d = has_no_host ? plan_find_failover_domain(m, move) : NULL;

	return d && d->ha;
}

struct plan_sum plan_count_failover_outcomes(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan)
{
	struct plan_sum sum = {0};

	for (size_t i = 0; i < plan->n_moves; i++) {
		if (plan->moves[i]->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_NO_QUORUM)
			sum.no_quorum++;
		else if (plan->moves[i]->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_BOUND)
			sum.bound++;
		else if (plan->moves[i]->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_UNFENCED)
			sum.unfenced++;
		else if (plan->moves[i]->to[0] != '\0')
			sum.starts++;
		else if (plan_failover_lacks_capacity(m, plan->moves[i]))
			sum.no_capacity++;
		else
			sum.down++;
	}
	return sum;
}

bool plan_survivors_can_start_domains(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan, const char *const *failed,
				      size_t n)
{
	size_t left = 0;

	for (size_t i = 0; i < m->model->n_voters; i++)
		for (size_t k = 0; k < m->model->n_hosts; k++) {
			const Gantry__Host *h = m->model->hosts[k];
			left += h->node_id == m->model->voters[i] &&
				h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE &&
				!pb_strings_contain((char *const *)failed, n, h->name);
		}
	return plan->quorate || derived_can_half_continue(left, m->model->n_voters);
}

json_t *plan_failover_to_json(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan, const char *const *failed,
			      size_t n)
{
	struct plan_sum sum = plan_count_failover_outcomes(m, plan);
	json_t *json = pbjson_from_message(&plan->base, true), *names = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(names, json_string(failed[i]));
	json_object_set_new(json, "failed", names);
	json_object_set_new(json, "starts", json_integer((json_int_t)sum.starts));
	json_object_set_new(json, "no_capacity", json_integer((json_int_t)sum.no_capacity));
	json_object_set_new(json, "bound", json_integer((json_int_t)sum.bound));
	json_object_set_new(json, "no_quorum", json_integer((json_int_t)sum.no_quorum));
	json_object_set_new(json, "unfenced", json_integer((json_int_t)sum.unfenced));
	json_object_set_new(json, "goes_on", json_boolean(plan_survivors_can_start_domains(m, plan, failed, n)));
	return json;
}
