/* Which requests have a dry run. It takes the path of the real one, up to where the log would get its command
 * (node_propose.c). */
#include "clusterd/daemon/api/api_internal.h"

bool api__refuse_unsupported_dry_run(struct api_client *client, const Gantry__CtlMessage *m)
{
	switch (m->body_case) {
	/* These have no effect but through api__propose(). */
	case GANTRY__CTL_MESSAGE__BODY_PROPOSE:
	case GANTRY__CTL_MESSAGE__BODY_USER_ADD:
	case GANTRY__CTL_MESSAGE__BODY_PASSWORD_SET:
	case GANTRY__CTL_MESSAGE__BODY_OWN_PASSWORD:
	case GANTRY__CTL_MESSAGE__BODY_TOKEN_MAKE:
	case GANTRY__CTL_MESSAGE__BODY_OWN_TOKEN:
	case GANTRY__CTL_MESSAGE__BODY_PEER_ALLOW_TOKEN:
	case GANTRY__CTL_MESSAGE__BODY_CLUSTER_FILE_APPLY:
	/* Their handlers stop after their checks. */
	case GANTRY__CTL_MESSAGE__BODY_HOST_LIVE_UPDATE:
	case GANTRY__CTL_MESSAGE__BODY_BALANCE_APPLY:
	case GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT:
	case GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN:
		return false;
	default:
		if (m->dry_run)
			api__send_error(client, m->id, STATUS(USAGE),
					"this request has no dry run; nothing was changed");
		return m->dry_run;
	}
}

void api__send_dry_run_passed(struct api_client *client, uint64_t id)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;

	result.dry_run = true;
	api__send_result(client, id, &result);
}
