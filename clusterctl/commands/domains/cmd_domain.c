/* Small commands that change a domain. */
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static int set_domain_desired_state(struct invocation *inv, Gantry__DomainGoalState goal)
{
	Gantry__CmdDomainGoal body = GANTRY__CMD_DOMAIN_GOAL__INIT;

	body.domain = (char *)inv->args[0];
	body.goal = goal;
	return task_run(inv, &body.base, NULL);
}

int cmd_pause(struct invocation *inv)
{
	return set_domain_desired_state(inv, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED);
}

int cmd_unpause(struct invocation *inv)
{
	return set_domain_desired_state(inv, GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING);
}

int cmd_start(struct invocation *inv)
{
	Gantry__CmdDomainStart body = GANTRY__CMD_DOMAIN_START__INIT;
	const char *host = invocation_option(inv, "host");

	body.domain = (char *)inv->args[0];
	if (host)
		body.host = (char *)host;
	body.to_cordoned = invocation_option(inv, "force") != NULL;
	body.break_reserve = invocation_option(inv, "break-reserve") != NULL;
	body.discard = invocation_option(inv, "discard") != NULL;
	body.paused = invocation_option(inv, "paused") != NULL;
	return task_run(inv, &body.base, NULL);
}

int cmd_reset_nvram(struct invocation *inv)
{
	Gantry__CmdDomainResetNvram body = GANTRY__CMD_DOMAIN_RESET_NVRAM__INIT;
	_cleanup_free_ char *done = str_printf("%s gets a new NVRAM at its next start", inv->args[0]);

	body.domain = (char *)inv->args[0];
	body.force = inv->yes;
	return task_run(inv, &body.base, done);
}

int cmd_undefine(struct invocation *inv)
{
	Gantry__CmdDomainUndefine body = GANTRY__CMD_DOMAIN_UNDEFINE__INIT;

	body.domain = (char *)inv->args[0];
	body.force = inv->yes;
	body.volumes = invocation_option(inv, "volumes") != NULL;
	return task_run(inv, &body.base, NULL);
}
