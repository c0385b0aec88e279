/* whatif: predicts what the cluster would do. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/view/host_sums.h"
#include "lib/view/plan_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

static int query_failover_plan(struct invocation *inv, const char *const *failed, size_t n, Gantry__CtlPlan **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlWhatIf body = GANTRY__CTL_WHAT_IF__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	body.failed = (char **)failed;
	body.n_failed = n;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_WHAT_IF;
	request.what_if = &body;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_PLAN, &reply, &inv->err);
	if (rc < 0)
		return rc;
	*ret = reply->plan;
	reply->plan = NULL;
	reply->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

/* ---- files outside of pools: only the hosts know where they exist */

static bool domain_has_files_outside_pools(const Gantry__Domain *d)
{
	for (size_t i = 0; d && i < d->spec->n_disks; i++)
		if (d->spec->disks[i]->pool[0] == '\0' && d->spec->disks[i]->path[0] == '/' &&
		    !d->spec->disks[i]->cdrom)
			return true;
	return false;
}

/* *ret_lacks: what the host lacks for the domain; NULL if it lacks nothing or does not answer. Owner: caller. */
static int query_host_for_missing_files(struct invocation *inv, const char *domain, const char *host, char **ret_lacks)
{
	Gantry__CtlMessage *reply = NULL;
	int rc = migrate_request_precheck(inv, domain, host, NULL, false, &reply);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < reply->migrate_checked->n_findings && !*ret_lacks; i++) {
		const Gantry__CheckFinding *f = reply->migrate_checked->findings[i];
		if (strcmp(f->check, "files") == 0 && f->result == GANTRY__CHECK_RESULT__CHECK_FAILED)
			*ret_lacks = str_dup(f->text);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

/* The cluster would try one host after another, so the first one with the files gets the domain. */
static int find_failover_host_with_files(struct invocation *inv, const Gantry__CtlModel *m, const char *const *failed,
					 size_t n, Gantry__PlanMove *move)
{
	struct buf why = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		_cleanup_free_ char *lacks = NULL;
		if (h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE ||
		    pb_strings_contain((char *const *)failed, n, h->name))
			continue;
		rc = query_host_for_missing_files(inv, move->domain, h->name, &lacks);
		if (rc == 0 && !lacks) {
			pb_set_string(&move->to, h->name);
			buf_free(&why);
			return 0;
		}
		buf_printf(&why, "%s%s", why.len ? "; " : "", lacks ? lacks : "");
	}
	if (rc == 0) {
		pb_set_string(&move->to, NULL);
		pb_set_string(&move->reason, buf_str(&why));
		move->outcome = GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_BOUND;
	}
	buf_free(&why);
	return rc;
}

static int adjust_failover_for_local_files(struct invocation *inv, const Gantry__CtlModel *m, const char *const *failed,
					   size_t n, Gantry__CtlPlan *plan)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < plan->n_moves; i++)
		if (plan->moves[i]->to[0] != '\0' &&
		    domain_has_files_outside_pools(plan_find_failover_domain(m, plan->moves[i])))
			rc = find_failover_host_with_files(inv, m, failed, n, plan->moves[i]);
	return rc;
}

int cmd_fetch_failover_plans(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CtlPlan ***ret)
{
	Gantry__CtlPlan **plans = mem_alloc((m->model->n_hosts + 1) * sizeof(Gantry__CtlPlan *));
	_cleanup_free_ bool *predicted = host_sums_pick_failures_to_simulate(m);
	size_t left_out = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->model->n_hosts; i++) {
		const char *name = m->model->hosts[i]->name;
		left_out += !predicted[i] && m->model->hosts[i]->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE;
		if (predicted[i])
			rc = query_failover_plan(inv, &name, 1, &plans[i]);
		if (rc == 0 && plans[i])
			rc = adjust_failover_for_local_files(inv, m, &name, 1, plans[i]);
	}
	if (rc < 0) {
		cmd_free_failover_plans(plans, m->model->n_hosts);
		return rc;
	}
	if (left_out)
		fprintf(stderr,
			"note: the failure of the %zu workers with the least HA memory is not predicted; see "
			"'clusterctl whatif fail HOST'\n",
			left_out);
	*ret = plans;
	return 0;
}

void cmd_free_failover_plans(Gantry__CtlPlan **plans, size_t n)
{
	for (size_t i = 0; plans && i < n; i++)
		if (plans[i])
			gantry__ctl_plan__free_unpacked(plans[i], NULL);
	free(plans);
}

/* ---- whatif fail */

static const char *domain_unplaced_reason(const Gantry__CtlModel *m, const Gantry__PlanMove *move)
{
	if (move->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_NO_QUORUM)
		return "NO QUORUM";
	if (move->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_BOUND)
		return "NO HOST";
	if (move->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_UNFENCED)
		return "NOT FENCED";
	return plan_failover_lacks_capacity(m, move) ? "NO CAPACITY" : "-";
}

static void add_domain_failover_row(struct output_table *t, const Gantry__CtlModel *m, const Gantry__PlanMove *move)
{
	const Gantry__Domain *d = plan_find_failover_domain(m, move);
	bool stays_down = move->to[0] == '\0' && d && !d->ha;
	char *const cells[] = {
		str_dup(move->domain),
		str_dup(move->from),
		str_dup(move->to[0] ? move->to : domain_unplaced_reason(m, move)),
		d && d->ha ? str_printf("%u", move->priority) : str_dup("-"),
		stays_down ? str_dup("not HA: it stays off until somebody starts it") : str_dup(move->reason),
	};

	output_table_add_row(t, cells, json_null());
}

static int print_failover_plan(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__CtlPlan *plan)
{
	static const struct output_column columns[] = {{"Domain", .rows = "affected domains"},
						       {"From", false},
						       {"To", false},
						       {"Priority", true},
						       {"Why", false}};

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, plan_failover_to_json(m, plan, inv->args, inv->n_args),
					   &inv->err);
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < plan->n_moves; i++)
		add_domain_failover_row(t, m, plan->moves[i]);
	int rc = output_table_print_and_free(t, &inv->err);
	if (rc < 0 || inv->format == OUTPUT_NAME)
		return rc;
	printf("\nQuorum: %s\n", plan->quorum_text);
	for (size_t i = 0; i < plan->n_notes; i++)
		printf("Note: %s\n", plan->notes[i]);
	return 0;
}

/* Fails, so that a script that switches hosts off stops at the first one that is still needed. */
static int check_failover_feasible(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan, const char *const *failed,
				   size_t n)
{
	struct plan_sum sum = plan_count_failover_outcomes(m, plan);

	if (sum.no_quorum != 0)
		fprintf(stderr, "clusterctl: %zu HA domain%s would be down because the quorum is lost\n", sum.no_quorum,
			sum.no_quorum == 1 ? "" : "s");
	else if (sum.unfenced != 0)
		fprintf(stderr,
			"clusterctl: %zu HA domain%s would stay down because fence devices fail; see 'clusterctl "
			"cluster verify'\n",
			sum.unfenced, sum.unfenced == 1 ? "" : "s");
	else if (sum.bound != 0)
		fprintf(stderr, "clusterctl: %zu HA domain%s cannot run on any other host\n", sum.bound,
			sum.bound == 1 ? "" : "s");
	else if (sum.no_capacity != 0)
		fprintf(stderr, "clusterctl: %zu HA domain%s would not find enough capacity\n", sum.no_capacity,
			sum.no_capacity == 1 ? "" : "s");
	else if (sum.starts != 0 && !plan_survivors_can_start_domains(m, plan, failed, n))
		fprintf(stderr, "clusterctl: %zu HA domain%s would not be restarted because the quorum is lost\n",
			sum.starts, sum.starts == 1 ? "" : "s");
	else
		return 0;
	return STATUS(CONSTRAINT);
}

int cmd_whatif_fail(struct invocation *inv)
{
	Gantry__CtlPlan *plan = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_cluster_state(inv, &m);

	if (rc == 0)
		rc = query_failover_plan(inv, inv->args, inv->n_args, &plan);
	if (rc == 0)
		rc = adjust_failover_for_local_files(inv, m, inv->args, inv->n_args, plan);
	if (rc == 0)
		rc = print_failover_plan(inv, m, plan);
	if (rc == 0)
		rc = check_failover_feasible(m, plan, inv->args, inv->n_args);
	if (plan)
		gantry__ctl_plan__free_unpacked(plan, NULL);
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
