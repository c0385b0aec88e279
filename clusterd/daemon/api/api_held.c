/* A worker follows the reports of the other hosts only while its clients need them (soft_state.h). So the first such
 * request waits a moment, until the member has sent them. */
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

bool api__want_soft(struct api *api)
{
	return !api->ops.want_soft || api->ops.want_soft(api->data);
}

static bool needs_soft(const struct api_client *client, const Gantry__CtlMessage *m)
{
	/* Such a request is refused anyway. */
	if (client->stranger && !*m->credential)
		return false;
	return m->body_case == GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_PLAN_ASK;
}

bool api__hold(struct api_client *client, Gantry__CtlMessage *m)
{
	if (!needs_soft(client, m) || api__want_soft(client->api) || client->n_held == LIMIT_API_REQUESTS)
		return false;
	PB_APPEND(client, held, m);
	return true;
}

void api__held_review(struct api_client *client)
{
	if (!client->n_held || !api__want_soft(client->api))
		return;
	while (client->n_held && !client->closing) {
		Gantry__CtlMessage *m = client->held[0];

		pb_array_remove(&client->held, &client->n_held, 0);
		api__handle(client, m);
	}
}

void api__held_free(struct api_client *client)
{
	while (client->n_held)
		PB_REMOVE(client, held, client->n_held - 1);
	free(client->held);
}
