#include <time.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/daemon/api/api_internal.h"

static bool refuse_if_model_stale(struct api_client *client, uint64_t id)
{
	struct api *api = client->api;

	if (api->ops.is_current(api->data))
		return false;
	api__send_error(
		client, id, STATUS(NO_QUORUM),
		"host %s has no quorum, so it cannot predict what the cluster would do: use a host that has one "
		"(clusterctl --host)",
		api->config.host);
	return true;
}

void api__on_simulate_host_failure(struct api_client *client, uint64_t id, const Gantry__CtlWhatIf *request)
{
	struct api *api = client->api;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPlan *plan = NULL;
	struct err err = {0};
	int rc;

	if (refuse_if_model_stale(client, id))
		return;
	rc = api->ops.what_if(api->data, request->failed, request->n_failed, &plan, &err);
	if (rc < 0) {
		api__send_error(client, id, err_exit_status(&err, rc), "%s", err.text);
		return;
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_PLAN;
	message.plan = plan;
	api__send(client, id, &message);
	gantry__ctl_plan__free_unpacked(plan, NULL);
}

Gantry__CtlPlanned *api__query_planner(struct api_client *client, uint64_t id, const Gantry__CtlPlanRequest *request)
{
	struct api *api = client->api;
	const struct soft_state *soft = api->ops.soft(api->data);
	const Gantry__HostSoft *hosts[LIMIT_HOSTS];
	struct explain_by by = {.loads = {.hosts = hosts}, .wall_ms = (uint64_t)time(NULL) * 1000};
	Gantry__CtlPlanned *planned = NULL;
	struct err err = {0};
	int rc;

	if (refuse_if_model_stale(client, id))
		return NULL;
	while (by.loads.n < soft->n && by.loads.n < LIMIT_HOSTS) {
		hosts[by.loads.n] = soft->hosts[by.loads.n].soft;
		by.loads.n++;
	}
	rc = explain_placement_query(api->ops.model(api->data), &by, request, &planned, &err);
	if (rc < 0) {
		api__send_error(client, id, err_exit_status(&err, rc), "%s", err.text);
		return NULL;
	}
	return planned;
}

void api__on_plan_placement_request(struct api_client *client, uint64_t id, const Gantry__CtlPlanRequest *request)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_PLANNED;
	message.planned = api__query_planner(client, id, request);
	if (message.planned)
		api__send(client, id, &message);
	gantry__ctl_planned__free_unpacked(message.planned, NULL);
}
