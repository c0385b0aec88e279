/* plan start, drain; rule check: shows what the planner would do, and why. Nothing changes. */
#include "clusterctl/commands/cluster/cmd_plan.h"

#include "clusterctl/commands/cluster/cluster_state.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/domain_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define QUERY(x) GANTRY__PLAN_QUERY__PLAN_QUERY_##x

int cmd_query_placement_planner(struct invocation *inv, Gantry__CtlPlanRequest *query, Gantry__CtlPlanned **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	struct ctl_client *c;
	int rc;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_PLAN_REQUEST;
	request.plan_request = query;
	rc = invocation_get_ctl_client(inv, &c);
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_PLANNED, &reply, &inv->err);
	if (rc < 0)
		return rc;
	*ret = reply->planned;
	reply->planned = NULL;
	reply->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

int cmd_plan_query(struct invocation *inv, Gantry__CtlPlanRequest *request, Gantry__CtlPlanned **ret)
{
	const char *state = invocation_option(inv, "state");

	return state ? cluster_state_simulate_placement(state, request, ret, &inv->err)
		     : cmd_query_placement_planner(inv, request, ret);
}

/* ---- rule check */

int cmd_rule_check(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Rule", .rows = "violated rules"}, {"Moves", true}, {"Broken", false}};
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *plan = NULL;
	bool hard = false;
	int rc = cmd_plan_query(inv, &request, &plan);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < plan->n_breaches; i++) {
		const Gantry__PlanBreach *b = plan->breaches[i];
		char *const cells[] = {
			str_dup(b->rule),
			str_printf("%u", b->moves),
			str_printf("%s%s", b->why, b->soft ? " (soft)" : ""),
		};

		hard = hard || !b->soft;
		output_table_add_row(t, cells, pbjson_from_message(&b->base, true));
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc == 0 && hard ? STATUS(CONSTRAINT) : rc;
}

/* ---- plan start */

static char *placement_scores_to_string(const Gantry__PlanVerdict *v)
{
	struct buf text = {0};
	char *ret;

	for (size_t i = 0; i < v->n_parts; i++)
		buf_printf(&text, "%s%s %.2f", i ? ", " : "", v->parts[i]->name, v->parts[i]->points);
	ret = str_dup(text.len ? buf_str(&text) : "");
	buf_free(&text);
	return ret;
}

/* Plans the start of a domain, or of a domain's file. */
static int query_domain_start_placement(struct invocation *inv, Gantry__CtlPlanned **ret)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	int rc = 0;

	request.query = QUERY(START);
	if (cmd_argument_is_file(inv->args[0]))
		rc = domain_file_read(inv, inv->args[0], NULL, 0, NULL, &request.spec);
	else
		request.name = (char *)inv->args[0];
	if (rc == 0)
		rc = cmd_plan_query(inv, &request, ret);
	if (request.spec)
		gantry__domain_spec__free_unpacked(request.spec, NULL);
	return rc;
}

int cmd_plan_start(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Host", false}, {"Score", true}, {"Why", false}};
	Gantry__CtlPlanned *plan = NULL;
	int rc = query_domain_start_placement(inv, &plan);
	bool nowhere;

	if (rc < 0)
		return rc;
	nowhere = plan->host[0] == '\0';
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
		rc = output_print_object(inv->format, pbjson_from_message(&plan->base, true), &inv->err);
	} else {
		struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
		for (size_t i = 0; i < plan->n_verdicts; i++) {
			const Gantry__PlanVerdict *v = plan->verdicts[i];
			bool can = v->filter[0] == '\0';
			char *const cells[] = {
				str_dup(v->host),
				can ? str_printf("%.2f", v->score) : str_dup("-"),
				can ? placement_scores_to_string(v) : str_printf("%s: %s", v->filter, v->why),
			};

			output_table_add_row(t, cells, json_null());
		}
		rc = output_table_print_and_free(t, &inv->err);
		if (rc == 0 && inv->format == OUTPUT_TABLE)
			printf("\n%s%s\n", nowhere ? "No host is possible" : "It would run on ", plan->host);
	}
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc == 0 && nowhere ? STATUS(CONSTRAINT) : rc;
}

/* ---- plan drain */

static int print_migration_plan_steps(struct invocation *inv, const Gantry__CtlPlanned *plan)
{
	static const struct output_column columns[] = {{"Step", true},	  {"After", true}, {"Does", false},
						       {"Domain", false}, {"From", false}, {"To", false},
						       {"Why", false}};

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, pbjson_from_message(&plan->base, true), &inv->err);
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	bool stops = false; /* the steps include domains that cannot migrate, with the reason */
	for (size_t i = 0; i < plan->n_steps; i++) {
		const Gantry__PlanStep *s = plan->steps[i];
		stops = stops || strcmp(s->action, "migrate") != 0;
		char *const cells[] = {
			str_printf("%zu", i + 1),
			s->after ? str_printf("%u", s->after) : str_dup("-"),
			str_dup(s->action),
			str_dup(s->domain),
			str_dup(s->from[0] ? s->from : "-"),
			str_dup(s->to[0] ? s->to : "-"),
			str_dup(s->reason),
		};

		output_table_add_row(t, cells, json_null());
	}
	int rc = output_table_print_and_free(t, &inv->err);
	for (size_t i = 0; rc == 0 && inv->format == OUTPUT_TABLE && i < plan->n_blocked && !stops; i++)
		printf("%s%s stays: %s\n", i ? "" : "\n", plan->blocked[i]->domain, plan->blocked[i]->why);
	if (rc == 0 && inv->format == OUTPUT_TABLE && plan->waits[0] != '\0')
		printf("\nNo domain migrates now: %s\n", plan->waits);
	return rc;
}

int cmd_plan_drain(struct invocation *inv)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *plan = NULL;
	int rc;

	request.query = QUERY(DRAIN);
	request.name = (char *)inv->args[0];
	rc = cmd_plan_query(inv, &request, &plan);

	if (rc < 0)
		return rc;
	rc = print_migration_plan_steps(inv, plan);
	if (rc == 0 && plan->n_blocked)
		rc = STATUS(CONSTRAINT);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc;
}
