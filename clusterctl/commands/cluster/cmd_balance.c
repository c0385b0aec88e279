/* balance status, set, apply, history; plan balance. clusterd writes the sentences (explain_balance.c). */
#include <inttypes.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/cmd_plan.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_batch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define POLICY(x) GANTRY__BALANCE_POLICY__BALANCE_POLICY_##x

static const char *policy_name(Gantry__BalancePolicy policy)
{
	return pbjson_enum_to_string(&gantry__balance_policy__descriptor, policy);
}

static int parse_policy_option(struct invocation *inv, Gantry__BalancePolicy *ret)
{
	const char *text = invocation_option(inv, "policy");
	Gantry__Setting *s = NULL;
	int rc = text ? settings_parse_key_value("balance", text, &s, &inv->err) : 0;

	*ret = s ? (Gantry__BalancePolicy)s->number : POLICY(DEFAULT);
	gantry__setting__free_unpacked(s, NULL);
	return rc;
}

static int fetch_balance_plan(struct invocation *inv, Gantry__BalancePolicy policy, Gantry__CtlPlanned **ret)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;

	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_BALANCE;
	request.policy = policy;
	return inv->command->run == cmd_plan_balance ? cmd_plan_query(inv, &request, ret)
						     : cmd_query_placement_planner(inv, &request, ret);
}

/* ---- balance status */

static char *format_change(uint32_t now, uint32_t after, const char *unit)
{
	return now == after ? str_printf("%u%s", now, unit) : str_printf("%u -> %u%s", now, after, unit);
}

static int print_host_loads(struct invocation *inv, const Gantry__BalanceReport *r)
{
	static const struct output_column columns[] = {
		{"Host"}, {"CPU (10 min)", true}, {"Memory", true}, {"Domains", true}, {"Note"}};
	struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < r->n_hosts; i++) {
		const Gantry__BalanceHost *h = r->hosts[i];
		char *const cells[] = {str_dup(h->host), format_change(h->cpu_percent, h->cpu_percent_after, " %"),
				       format_change(h->memory_percent, h->memory_percent_after, " %"),
				       format_change(h->domains, h->domains_after, ""),
				       str_dup(*h->note ? h->note : "-")};

		output_table_add_row(t, cells, json_null());
	}
	return output_table_print_and_free(t, &inv->err);
}

static void print_next_commands(const Gantry__CtlPlanned *plan)
{
	const Gantry__BalanceReport *r = plan->balance;
	const char *planned = policy_name(r->planned_policy);
	bool preview = r->planned_policy != r->policy;

	puts("");
	if (plan->n_steps && !*r->blocker)
		printf("Apply now:         clusterctl balance apply%s%s\n", preview ? " --policy " : "",
		       preview ? planned : "");
	if (preview)
		printf("Use this policy:   clusterctl balance set %s\n", planned);
	else if (r->policy == POLICY(RULES))
		puts("Preview by load:   clusterctl balance status --policy even\n"
		     "Balance by load:   clusterctl balance set even");
	if (r->n_history)
		puts("Past moves:        clusterctl balance history");
	puts("Load over time:    clusterctl top --of-host HOST --since 1h");
}

static int print_balance_plan(struct invocation *inv, const Gantry__CtlPlanned *plan)
{
	const Gantry__BalanceReport *r = plan->balance;
	int rc;

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, pbjson_from_message(&plan->base, true), &inv->err);
	if (inv->format == OUTPUT_NAME) {
		for (size_t i = 0; i < plan->n_steps; i++)
			puts(plan->steps[i]->domain);
		return 0;
	}
	printf("Policy: %s. %s\n", policy_name(r->policy), r->status);
	if (r->planned_policy != r->policy)
		printf("This is a preview of the policy '%s'.\n", policy_name(r->planned_policy));
	puts("");
	rc = print_host_loads(inv, r);
	printf("\n%s\n", r->summary);
	for (size_t i = 0; i < plan->n_steps; i++) {
		const Gantry__PlanStep *s = plan->steps[i];

		printf("%3zu. %s from %s to %s", i + 1, s->domain, s->from, s->to);
		if (s->after)
			printf(", after move %u", s->after);
		printf(": %s\n     %s\n", s->reason, s->effect);
	}
	if (!inv->quiet)
		print_next_commands(plan);
	return rc;
}

int cmd_plan_balance(struct invocation *inv)
{
	Gantry__CtlPlanned *plan = NULL;
	Gantry__BalancePolicy policy;
	int rc = parse_policy_option(inv, &policy) ?: fetch_balance_plan(inv, policy, &plan);

	rc = rc ?: print_balance_plan(inv, plan);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc;
}

/* ---- balance set */

static int add_setting(struct invocation *inv, Gantry__CmdClusterSet *body, const char *name, const char *value)
{
	Gantry__Setting *s = NULL;
	int rc = value ? settings_parse_key_value(name, value, &s, &inv->err) : 0;

	if (s)
		PB_APPEND(body, settings, s);
	return rc;
}

int cmd_balance_set(struct invocation *inv)
{
	Gantry__CmdClusterSet *body = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	_cleanup_free_ char *done = str_printf("the balancing policy is '%s'", inv->args[0]);
	Gantry__CtlPlanned *plan = NULL;
	int rc = add_setting(inv, body, "balance", inv->args[0])
			 ?: add_setting(inv, body, "balance-mode", invocation_option(inv, "mode"))
			    ?: task_run(inv, &body->base, done);

	if (rc == 0 && inv->format == OUTPUT_TABLE && !inv->quiet && body->settings[0]->number != POLICY(OFF))
		rc = fetch_balance_plan(inv, POLICY(DEFAULT), &plan);
	if (plan)
		printf("%s\n%s\n", plan->balance->status, plan->balance->summary);
	gantry__ctl_planned__free_unpacked(plan, NULL);
	gantry__cmd_cluster_set__free_unpacked(body, NULL);
	return rc;
}

/* ---- balance apply */

static int add_started_move(struct task_batch *batch, const Gantry__PlanStep *s)
{
	_cleanup_free_ char *text = str_printf("%s moves to %s: %s", s->domain, s->to, s->reason);
	Gantry__CommandResult result = *s->result;

	if (result.status == STATUS(OK))
		result.text = text;
	return task_batch_add_result(batch, &result);
}

static int wait_for_moves(struct invocation *inv, const Gantry__CtlPlanned *plan)
{
	struct task_batch batch = {.inv = inv, .participle = "migrated"};
	int rc = 0;

	if (!plan->n_steps && inv->format == OUTPUT_TABLE && !inv->quiet)
		puts(plan->balance->summary);
	for (size_t i = 0; rc == 0 && i < plan->n_steps; i++)
		if (plan->steps[i]->result)
			rc = add_started_move(&batch, plan->steps[i]);
		else
			fprintf(stderr,
				"clusterctl: %s can only move after the others: apply again when they have ended\n",
				plan->steps[i]->domain);
	return task_batch_finish(&batch, rc);
}

int cmd_balance_apply(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlBalanceApply body = GANTRY__CTL_BALANCE_APPLY__INIT;
	struct ctl_client *c = NULL;
	int rc = parse_policy_option(inv, &body.policy) ?: invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_BALANCE_APPLY;
	request.balance_apply = &body;
	request.dry_run = invocation_option(inv, "dry-run") != NULL;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_PLANNED, &reply, &inv->err);
	if (rc == 0)
		rc = request.dry_run ? print_balance_plan(inv, reply->planned) : wait_for_moves(inv, reply->planned);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

/* ---- balance history */

static int print_past_moves(struct invocation *inv, const Gantry__BalanceReport *r)
{
	static const struct output_column columns[] = {{"Task", true, .rows = "recent moves of balancing"},
						       {"Time"},
						       {"Domain"},
						       {"From"},
						       {"To"},
						       {"Started"},
						       {"State"},
						       {"Why"}};

	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < r->n_history; i++) {
		const Gantry__BalanceMove *move = r->history[i];
		char *const cells[] = {
			str_printf("%" PRIu64, move->task),
			cmd_format_time(move->time_ms),
			str_dup(move->domain),
			str_dup(move->from),
			str_dup(move->to),
			str_dup(move->automatic ? "automatically" : "by hand"),
			str_dup(pbjson_enum_to_string(&gantry__task_state__descriptor, move->state)),
			str_printf("%s%s%s", move->reason, *move->error ? "; failed: " : "", move->error),
		};

		output_table_add_row(t, cells, pbjson_from_message(&move->base, true));
	}
	return output_table_print_and_free(t, &inv->err);
}

int cmd_balance_history(struct invocation *inv)
{
	Gantry__CtlPlanned *plan = NULL;
	int rc = fetch_balance_plan(inv, POLICY(OFF), &plan) ?: print_past_moves(inv, plan->balance);

	gantry__ctl_planned__free_unpacked(plan, NULL);
	return rc;
}
