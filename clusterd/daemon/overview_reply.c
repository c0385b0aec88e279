#include "clusterd/daemon/overview_reply.h"

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/whatif.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/reason.h"
#include "lib/pb/pb.h"
#include "lib/view/host_sums.h"
#include "lib/view/overview.h"

/* The state as a client would get it. It borrows from the model, except for its allocations. */
struct view {
	Gantry__CtlModel reply;
	Gantry__ClusterModel state;
	void **allocations;
	size_t n_allocations;
};

static void *view_keep(struct view *v, void *allocation)
{
	PB_APPEND(v, allocations, allocation);
	return allocation;
}

static void *view_new_array(struct view *v, size_t n)
{
	return view_keep(v, mem_alloc((n + 1) * sizeof(void *)));
}

/* The model has reasons as codes. Objects that have one are replaced by shallow copies with its words. */
static void view_render_reasons(struct view *v, const Gantry__ClusterModel *s)
{
	v->state.hosts = view_new_array(v, s->n_hosts);
	for (size_t i = 0; i < s->n_hosts; i++) {
		Gantry__Host *h = s->hosts[i];

		if (h->why) {
			h = view_keep(v, mem_dup(h, sizeof(*h)));
			h->state_reason = view_keep(v, reason_codes_to_message(h->why));
		}
		v->state.hosts[i] = h;
	}
	v->state.domains = view_new_array(v, s->n_domains);
	for (size_t i = 0; i < s->n_domains; i++) {
		Gantry__Domain *d = s->domains[i];

		if (d->why) {
			d = view_keep(v, mem_dup(d, sizeof(*d)));
			d->reason = view_keep(v, reason_codes_to_message(d->why));
		}
		v->state.domains[i] = d;
	}
}

static Gantry__Overview *build_for_cluster(const struct model *m, struct view *v, const Gantry__CtlStatus *status,
					   uint64_t wall_ms)
{
	_cleanup_free_ bool *predicted = host_sums_pick_worst_failures(&v->reply);
	Gantry__CtlPlan **plans = status->quorate ? view_new_array(v, v->state.n_hosts) : NULL;
	Gantry__CtlPlanRequest check_rules = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *rules = NULL;
	struct err ignored = {0};

	/* Both fail only for names that the model lacks. */
	for (size_t i = 0; plans && i < v->state.n_hosts; i++)
		if (predicted[i])
			whatif_fail_hosts_at_time(m, wall_ms, &v->state.hosts[i]->name, 1, &plans[i], &ignored);
	if (plans && v->state.n_rules)
		explain_placement_query(m, &(struct explain_by){.wall_ms = wall_ms}, &check_rules, &rules, &ignored);

	struct verify_input in = {.m = &v->reply, .status = status, .plans = plans, .rules = rules};
	Gantry__Overview *overview = overview_build(&in, &v->reply);
	for (size_t i = 0; plans && i < v->state.n_hosts; i++)
		gantry__ctl_plan__free_unpacked(plans[i], NULL);
	gantry__ctl_planned__free_unpacked(rules, NULL);
	return overview;
}

/* Begins with an empty cluster, so that no finding can tell of anything but the user's domains. */
static Gantry__Overview *build_for_tenant(const struct model *m, struct view *v, const Gantry__User *user)
{
	Gantry__ClusterModel own = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__CtlModel reply = GANTRY__CTL_MODEL__INIT;
	Gantry__CtlStatus status = GANTRY__CTL_STATUS__INIT;

	own.cluster_name = v->state.cluster_name;
	own.domains = view_new_array(v, v->state.n_domains);
	for (size_t i = 0; i < v->state.n_domains; i++)
		if (access_user_sees_object(m, user, m->state->domains[i]))
			own.domains[own.n_domains++] = v->state.domains[i];
	own.tasks = view_new_array(v, v->state.n_tasks);
	for (size_t i = 0; i < v->state.n_tasks; i++)
		if (access_user_sees_object(m, user, v->state.tasks[i]))
			own.tasks[own.n_tasks++] = v->state.tasks[i];
	reply.model = &own;
	/* Findings take the time from the hosts' reports. */
	reply.soft = v->reply.soft;
	reply.n_soft = v->reply.n_soft;
	status.quorate = true;

	Gantry__Overview *overview = overview_build(&(struct verify_input){.m = &reply, .status = &status}, &v->reply);
	/* A reason may name a domain of somebody else. */
	access_redact_reasons(m, user, &overview->base);
	return overview;
}

Gantry__Overview *overview_reply_build(const struct model *m, const struct soft_state *soft,
				       const Gantry__CtlStatus *status, const Gantry__User *user, uint64_t wall_ms)
{
	struct view v = {.reply = GANTRY__CTL_MODEL__INIT, .state = *m->state};
	Gantry__Overview *overview;

	v.reply.model = &v.state;
	v.reply.quorate = status->quorate;
	v.reply.members = view_keep(&v, mem_alloc((status->n_members + 1) * sizeof(*v.reply.members)));
	for (size_t i = 0; i < status->n_members; i++)
		if (status->members[i]->member)
			v.reply.members[v.reply.n_members++] = status->members[i]->node_id;
	v.reply.soft = view_new_array(&v, soft->n);
	for (size_t i = 0; i < soft->n; i++)
		v.reply.soft[v.reply.n_soft++] = soft->hosts[i].soft;
	view_render_reasons(&v, m->state);
	overview = access_user_sees_all_objects(m, user) ? build_for_cluster(m, &v, status, wall_ms)
							 : build_for_tenant(m, &v, user);
	for (size_t i = 0; i < v.n_allocations; i++)
		free(v.allocations[i]);
	free(v.allocations);
	return overview;
}
