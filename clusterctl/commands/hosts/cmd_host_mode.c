/* host cordon, host uncordon: whether a host accepts new domains. */
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static int set_host_cordon_mode(struct invocation *inv, Gantry__HostMode mode, const char *done)
{
	Gantry__CmdHostMode body = GANTRY__CMD_HOST_MODE__INIT;
	const char *reason = invocation_option(inv, "reason");

	body.host = (char *)inv->args[0];
	body.mode = mode;
	if (reason)
		body.reason = (char *)reason;
	return task_run(inv, &body.base, done);
}

int cmd_host_cordon(struct invocation *inv)
{
	_cleanup_free_ char *done =
		str_printf("%s accepts no new domains until 'clusterctl host uncordon %s'; its running domains stay",
			   inv->args[0], inv->args[0]);

	return set_host_cordon_mode(inv, GANTRY__HOST_MODE__HOST_MODE_CORDONED, done);
}

int cmd_host_uncordon(struct invocation *inv)
{
	_cleanup_free_ char *done = str_printf("%s accepts new domains again", inv->args[0]);

	return set_host_cordon_mode(inv, GANTRY__HOST_MODE__HOST_MODE_ACTIVE, done);
}
