/* live-update: replaces the QEMU of running domains by the installed one. clusterd decides how. */
#include "clusterctl/commands/migration/cmd_live_update.h"

#include <errno.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_batch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/pb/pbjson.h"

#define METHOD(x) GANTRY__UPDATE_METHOD__UPDATE_METHOD_##x
#define QUERY(x) GANTRY__PLAN_QUERY__PLAN_QUERY_##x
#define PROBE_WAIT_MS 60000
#define PROBE_POLL_MS 250

/* The command often follows the installation at once, so this waits while the host probes its new QEMU. */
static int fetch_plan(struct invocation *inv, Gantry__CtlPlanRequest *request, const char *name,
		      Gantry__CtlPlanned **ret)
{
	uint64_t deadline = clock_monotonic_ms() + (inv->timeout_s ? inv->timeout_s * 1000ull : PROBE_WAIT_MS);

	request->name = (char *)name;
	for (;;) {
		int rc = cmd_query_placement_planner(inv, request, ret);

		if (rc < 0 || !*(*ret)->waits || clock_monotonic_ms() >= deadline)
			return rc;
		gantry__ctl_planned__free_unpacked(TAKE_PTR(*ret), NULL);
		rc = ctl_sleep(inv->client, PROBE_POLL_MS, &inv->err);
		if (rc < 0)
			return rc;
	}
}

/* ---- dry runs */

static char *describe_method(const Gantry__PlanUpdate *u, bool roll)
{
	switch (u->method) {
	case METHOD(CURRENT):
		return str_dup("already current");
	case METHOD(IN_PLACE):
		return str_dup("in place");
	case METHOD(MIGRATION):
		return str_printf("migration to %s%s", u->destination, roll ? " and back" : "");
	case METHOD(BUSY):
		return str_dup("not now");
	default:
		return str_dup("impossible");
	}
}

static int print_plans(struct invocation *inv, Gantry__CtlPlanRequest *request, const char *const *names, size_t n)
{
	static const struct output_column columns[] = {
		{"Domain", .rows = "domains to update"}, {"Host"}, {"Running"}, {"Installed"}, {"Update"}, {"Reason"}};
	struct output_table *table = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	bool roll = request->query == QUERY(LIVE_UPDATE_ROLL), refused = false;

	for (size_t i = 0; i < n; i++) {
		Gantry__CtlPlanned *plan = NULL;
		int rc = fetch_plan(inv, request, names[i], &plan);

		if (rc < 0) {
			output_table_free(table);
			return rc;
		}
		for (size_t k = 0; k < plan->n_updates; k++) {
			const Gantry__PlanUpdate *u = plan->updates[k];
			char *cells[] = {str_dup(u->domain),	     str_dup(u->host),	       str_dup(u->running_qemu),
					 str_dup(u->installed_qemu), describe_method(u, roll), str_dup(u->reason)};

			output_table_add_row(table, cells, pbjson_from_message(&u->base, true));
			/* A roll waits for busy domains. */
			refused = refused || u->method == METHOD(IMPOSSIBLE) || (u->method == METHOD(BUSY) && !roll);
		}
		gantry__ctl_planned__free_unpacked(plan, NULL);
	}
	return output_table_print_and_free(table, &inv->err) ?: refused ? STATUS(CONSTRAINT) : 0;
}

int live_update_print_roll_plan(struct invocation *inv, const char *const *hosts, size_t n)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;

	request.query = QUERY(LIVE_UPDATE_ROLL);
	return print_plans(inv, &request, hosts, n);
}

/* ---- updates */

/* Asks for the plan first, because that waits until the domain's host has probed its QEMU. */
static int update_named_domain(struct invocation *inv, Gantry__CtlPlanRequest *request,
			       Gantry__CmdLiveUpdateStart *body)
{
	Gantry__CtlPlanned *plan = NULL;
	int rc = fetch_plan(inv, request, inv->args[0], &plan);

	gantry__ctl_planned__free_unpacked(plan, NULL);
	body->domain = (char *)inv->args[0];
	return rc ?: task_run(inv, &body->base, NULL);
}

static int update_host(struct invocation *inv, const char *host)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlHostLiveUpdate body = GANTRY__CTL_HOST_LIVE_UPDATE__INIT;
	struct task_batch batch = {.inv = inv, .participle = "updated"};
	bool verbose = inv->format == OUTPUT_TABLE && !inv->quiet;
	const Gantry__CtlPlanned *plan;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	body.host = (char *)host;
	body.force = invocation_option(inv, "force") != NULL;
	body.in_place = invocation_option(inv, "in-place") != NULL;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_HOST_LIVE_UPDATE;
	request.host_live_update = &body;
	if (rc == 0 && !inv->timeout_s)
		ctl_client_set_timeout(c, PROBE_WAIT_MS);
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_PLANNED, &reply, &inv->err);
	if (rc < 0)
		return rc;
	plan = reply->planned;
	if (plan->n_updates == 0 && verbose)
		printf("no domains are running on %s\n", host);
	for (size_t i = 0; rc == 0 && i < plan->n_updates; i++) {
		const Gantry__PlanUpdate *u = plan->updates[i];

		if (u->result)
			rc = task_batch_add_result(&batch, u->result);
		else if (verbose)
			printf("%s already has the installed QEMU %s; --force updates it nevertheless\n", u->domain,
			       u->running_qemu);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return task_batch_finish(&batch, rc);
}

int cmd_live_update(struct invocation *inv)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CmdLiveUpdateStart body = GANTRY__CMD_LIVE_UPDATE_START__INIT;
	const char *host = invocation_option(inv, "host");

	if (!host == !inv->n_args)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "live-update needs either domains or a host: clusterctl live-update DOMAIN..., "
				      "or clusterctl live-update --host HOST");
	request.query = host ? QUERY(LIVE_UPDATE_HOST) : QUERY(LIVE_UPDATE);
	request.force = invocation_option(inv, "force") != NULL;
	request.in_place = body.in_place = invocation_option(inv, "in-place") != NULL;
	if (invocation_option(inv, "dry-run"))
		return print_plans(inv, &request, host ? &host : inv->args, host ? 1 : inv->n_args);
	if (host)
		return update_host(inv, host);
	return update_named_domain(inv, &request, &body);
}
