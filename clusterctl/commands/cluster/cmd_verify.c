/* cluster verify, pool check, net check: print the problems that are found. */
#include "clusterctl/ctl_client.h"
#include "lib/view/cluster_verify.h"
#include "clusterctl/cmd.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

void cmd_write_health_issues(FILE *out, const struct findings *found)
{
	for (size_t i = 0; i < found->n; i++) {
		const struct finding *f = &found->list[i];
		fprintf(out, "%-8s %s: %s%s%s\n",
			f->severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR ? "ERROR" : "WARNING", f->subject, f->text,
			f->remedy[0] ? ". Remedy: " : "", f->remedy);
	}
}

int cmd_print_health_report(struct invocation *inv, const struct findings *found)
{
	if (inv->format == OUTPUT_TABLE)
		cmd_write_health_issues(stdout, found);
	for (size_t i = 0; i < found->n && inv->format == OUTPUT_NAME; i++)
		puts(found->list[i].kind);
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, findings_health_report_json(found), &inv->err);
	if (inv->format == OUTPUT_TABLE && found->n == 0)
		puts("No problems found.");
	return 0;
}

int cmd_cluster_verify(struct invocation *inv)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT; /* rules */
	struct verify_input in = {0};
	struct findings found = {0};
	Gantry__CtlStatus *status = NULL;
	Gantry__CtlPlan **plans = NULL;
	Gantry__CtlModel *m = NULL;
	Gantry__CtlPlanned *rules = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0)
		rc = cmd_query_cluster_status(c, &status, &inv->err);
	if (rc == 0)
		rc = cmd_fetch_cluster_state(inv, &m);
	if (rc == 0 && m->quorate)
		rc = cmd_fetch_failover_plans(inv, m, &plans);
	if (rc == 0 && m->quorate && m->model->n_rules)
		rc = cmd_query_placement_planner(inv, &request, &rules);
	if (rc == 0) {
		in = (struct verify_input){.m = m, .status = status, .plans = plans, .rules = rules};
		cluster_verify_health(&in, &found);
		rc = cmd_print_health_report(inv, &found);
	}
	if (rc == 0 && found.n)
		rc = STATUS(FAILED);
	findings_free_health_report(&found);
	if (rules)
		gantry__ctl_planned__free_unpacked(rules, NULL);
	cmd_free_failover_plans(plans, m ? m->model->n_hosts : 0);
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	if (status)
		gantry__ctl_status__free_unpacked(status, NULL);
	return rc;
}

static int run_check(struct invocation *inv, Gantry__CtlMessage__BodyCase which)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlCheck check = GANTRY__CTL_CHECK__INIT;
	struct findings found = {0};
	struct ctl_client *c;
	int rc = cmd_client_with_pool_timeout(inv, &c);

	check.name = (char *)(inv->n_args ? inv->args[0] : "");
	request.body_case = which;
	request.check_pool = &check; /* a union: check_network has the same place */
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_FINDINGS, &reply, &inv->err);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < reply->findings->n_findings; i++) {
		const Gantry__CtlFinding *f = reply->findings->findings[i];

		findings_add_health_issue(&found, f->severity, f->kind, str_dup(f->subject), str_dup(f->remedy), "%s",
					  f->text);
	}
	rc = cmd_print_health_report(inv, &found) ?: found.n ? STATUS(FAILED) : 0;
	findings_free_health_report(&found);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

int cmd_pool_check(struct invocation *inv)
{
	return run_check(inv, GANTRY__CTL_MESSAGE__BODY_CHECK_POOL);
}

int cmd_net_check(struct invocation *inv)
{
	return run_check(inv, GANTRY__CTL_MESSAGE__BODY_CHECK_NETWORK);
}
