/* A client's command on its way through the log, and its result. */
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/idempotency.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

struct api_request *api__request_new_as_actor(struct api_client *client, uint64_t id, const Gantry__Actor *by)
{
	struct api_request *r;

	if (client->n_requests >= LIMIT_API_REQUESTS) {
		api__send_error(client, id, STATUS(RETRY),
				"%d requests of this connection are under way: wait for their answers",
				LIMIT_API_REQUESTS);
		return NULL;
	}
	r = mem_alloc(sizeof(*r));
	r->api = client->api;
	r->client = client;
	r->id = id;
	r->by = pb_clone(by);
	r->dry_run = client->message && client->message->dry_run;
	r->idempotency = api__idempotency_key(client);
	r->next = client->requests;
	client->requests = r;
	client->n_requests++;
	LIST_INSERT_HEAD(&r->api->requests, r, of_api);
	return r;
}

struct api_request *api__request_new(struct api_client *client, uint64_t id)
{
	Gantry__Actor *by = api__request_actor(client);
	struct api_request *r = api__request_new_as_actor(client, id, by);

	gantry__actor__free_unpacked(by, NULL);
	return r;
}

void api__request_free(struct api_request *r)
{
	if (r->client) {
		struct api_request **at = &r->client->requests;

		while (*at != r)
			at = &(*at)->next;
		*at = r->next;
		r->client->n_requests--;
	}
	if (r->api)
		LIST_REMOVE(r, of_api);
	if (r->free_context)
		r->free_context(r->context);
	if (r->joined)
		gantry__ctl_joined__free_unpacked(r->joined, NULL);
	free(r->user);
	gantry__actor__free_unpacked(r->by, NULL);
	gantry__idempotency_key__free_unpacked(r->idempotency, NULL);
	gantry__domain_act__free_unpacked(r->guest_command, NULL);
	buf_free(&r->command);
	for (size_t i = 0; i < r->n_pam_groups; i++)
		free(r->pam_groups[i]);
	free(r->pam_groups);
	free(r->secret);
	free(r->name);
	free(r->origin);
	gantry__host__free_unpacked(r->host, NULL);
	free(r);
}

void api__send_command_result(struct api_request *r, const Gantry__CommandResult *result)
{
	const struct model *model = r->api->ops.model(r->api->data);
	const Gantry__User *user = r->user ? access_find_user(model, r->user) : NULL;
	Gantry__CommandResult shown = *result;

	if (user)
		shown.text = access_redact_domain_names(model, user, result->text, &r->command);
	api__send_result(r->client, r->id, &shown);
	if (user)
		free(shown.text);
}

void api__on_proposal_result(void *data, const Gantry__CommandResult *result)
{
	struct api_request *r = data;
	Gantry__CommandResult *first;

	/* clusterd ends its API before it gives up the commands that wait. */
	if (!r->api) {
		api__request_free(r);
		return;
	}
	/* A probe or the planner may have refused it because a concurrent duplicate has succeeded. */
	first = result->log_index ? NULL : idempotency_replay(api__model(r->api), r->idempotency);
	if (first)
		result = first;
	else
		api__audit_unlogged_command(r, result);
	if (r->then)
		r->then(r, result);
	else if (r->client)
		api__send_command_result(r, result);
	gantry__command_result__free_unpacked(first, NULL);
	api__request_free(r);
}

void api__propose(struct api_request *r, Gantry__Command *command)
{
	/* Whatever a client has put into `by`, `object`, `dry_run` and `idempotency` is replaced. */
	Gantry__Command own = *command;
	/* Members take no other IDs from a worker. */
	_cleanup_free_ char *client_id =
		r->api->config.worker && *own.client ? str_printf("%s/%s", r->api->config.host, own.client) : NULL;

	own.client = client_id ?: own.client;
	own.dry_run = r->dry_run;
	own.idempotency = r->idempotency;
	api__set_command_actor(r, &own);
	pb_pack(&own, &r->command);
	r->api->ops.propose(r->api->data, &own, api__on_proposal_result, r);
	free(own.object);
}

void api__end_request_with_status(struct api_request *r, Gantry__Status status, const char *text)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;

	result.status = status;
	result.text = (char *)text;
	api__on_proposal_result(r, &result);
}
