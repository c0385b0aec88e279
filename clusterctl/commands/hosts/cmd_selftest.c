/* cluster selftest: starts the acceptance test, which the leader carries out, and prints each step when it ends. */
#include <errno.h>
#include <inttypes.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/pb/pb.h"

/* Unlike other tasks the test does not go on after Ctrl-C: it might still switch a host off. Returns the exit status.
 */
static int cancel_selftest(struct invocation *inv, uint64_t task_id)
{
	Gantry__CmdTaskCancel body = GANTRY__CMD_TASK_CANCEL__INIT;
	Gantry__CommandResult *result = NULL;

	body.task_id = task_id;
	ctl_client_resume(inv->client);
	if (ctl_propose_command(inv->client, &body.base, &result, &inv->err) < 0) {
		fprintf(stderr, "clusterctl: the self-test was not cancelled: %s\n", inv->err.text);
		return 130;
	}
	gantry__command_result__free_unpacked(result, NULL);
	fprintf(stderr,
		"clusterctl: the self-test is cancelled, and the cluster cleans up; follow it with: clusterctl task "
		"watch %" PRIu64 "\n",
		task_id);
	return 130;
}

/* Programs get the steps of a failed test, too. */
static int print_selftest_result(struct invocation *inv, const Gantry__CtlTask *end)
{
	bool passed = end->task->state == GANTRY__TASK_STATE__TASK_STATE_DONE;
	int rc = passed || inv->format != OUTPUT_TABLE ? task_print_outcome(inv, end, NULL) : 0;

	if (rc < 0 || passed)
		return rc;
	if (end->task->state == GANTRY__TASK_STATE__TASK_STATE_CANCELLED)
		return err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED), "the self-test was cancelled");
	return err_set_status(&inv->err, EREMOTEIO, STATUS(FAILED), "the self-test has failed: %s", end->task->reason);
}

static int follow_selftest(struct invocation *inv, uint64_t task_id)
{
	Gantry__CtlTask *end;
	int rc = task_follow(inv, task_id, &end);

	if (rc == -EINTR)
		return cancel_selftest(inv, task_id);
	if (rc < 0)
		return err_prefix(&inv->err, rc, "the self-test continues ('clusterctl task watch %" PRIu64 "')",
				  task_id);
	rc = print_selftest_result(inv, end);
	gantry__ctl_task__free_unpacked(end, NULL);
	return rc;
}

int cmd_cluster_selftest(struct invocation *inv)
{
	const char *host = invocation_option(inv, "fence");
	Gantry__CmdSelftestStart body = GANTRY__CMD_SELFTEST_START__INIT;
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc;

	if (host && !*host)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "--fence needs the name of a host");
	if (host && !inv->yes)
		return err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				      "this cuts the power of host '%s' without a shutdown, and switches it on again; "
				      "confirm with --yes",
				      host);
	if (host)
		body.fence_host = (char *)host;
	rc = invocation_get_ctl_client(inv, &c);
	if (rc == 0)
		rc = ctl_propose_command(c, &body.base, &result, &inv->err);
	if (rc < 0)
		return rc;
	rc = inv->no_wait ? task_print_command_result(inv, result, NULL) : follow_selftest(inv, result->task_id);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}
