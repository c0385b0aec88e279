/* cluster verify: prints the problems that it finds. */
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
