/* cluster recover: the remaining hosts continue without those that are lost for good. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"

/* Returns "hostB hostC" or "hostB, hostC" for the hosts that are missing, or for those that remain. */
static char *format_present_or_missing_hosts(const Gantry__CtlStatus *s, bool here, const char *between)
{
	struct buf text = {0};

	for (size_t i = 0; i < s->n_members; i++)
		if (s->members[i]->member == here)
			buf_printf(&text, "%s%s", text.len ? between : "", s->members[i]->name);
	char *result = str_dup(buf_str(&text));
	buf_free(&text);
	return result;
}

static int explain_quorum_recovery_risk(struct invocation *inv, const Gantry__CtlStatus *s)
{
	_cleanup_free_ char *gone = format_present_or_missing_hosts(s, false, " "),
			    *left = format_present_or_missing_hosts(s, true, ", "),
			    *until = cmd_format_time(s->current_ms);

	if (s->worker)
		return err_set_status(&inv->err, EINVAL, STATUS(CONSTRAINT),
				      "host %s is a worker: run 'clusterctl cluster recover' on a remaining member; if "
				      "there is none, see 'clusterctl help cluster restore'",
				      s->host);
	if (s->quorate || gone[0] == '\0')
		return err_set_status(&inv->err, EINVAL, STATUS(CONSTRAINT),
				      "the cluster has a quorum and needs no recovery; remove a lost host with "
				      "'clusterctl host delete'");
	printf("The quorum is lost. %s can continue without: %s. Do this only if these hosts never return as they "
	       "were:\n\n- Changes after %s may be lost, because host %s has not received any since. Domains and "
	       "volumes that were created,\n  changed, migrated or deleted later are back in their earlier state.\n- "
	       "The lost hosts must be off now. If one still runs, its domains may run twice, and only the leases of "
	       "their volumes\n  prevent damage.\n- Their HA domains restart on the remaining hosts, as far as there "
	       "is capacity.\n- Connect a lost host to the network before you switch it on again. It then learns from "
	       "the "
	       "remaining hosts that it was\n  removed, and takes no part. It can join again with 'cluster join "
	       "--replace'.\n\n",
	       left, gone, until, s->host);
	return err_set_status(
		&inv->err, EPERM, STATUS(NEEDS_FORCE),
		"nothing was changed; if these hosts are off for good: clusterctl cluster recover %s --yes", gone);
}

static int request_quorum_recovery(struct invocation *inv, struct ctl_client *c)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlRecover body = GANTRY__CTL_RECOVER__INIT;

	body.given_up = (char **)inv->args;
	body.n_given_up = inv->n_args;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_RECOVER;
	request.recover = &body;
	int rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_RESULT, &reply, &inv->err);
	if (rc < 0)
		return rc;
	const Gantry__CommandResult *result = reply->result->result;
	if (result->status != STATUS(OK))
		rc = err_set_status(&inv->err, EREMOTEIO, (int)result->status, "%s", result->text);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

int cmd_cluster_recover(struct invocation *inv)
{
	Gantry__CtlStatus *status = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0 && (!inv->yes || inv->n_args == 0)) {
		rc = cmd_query_cluster_status(c, &status, &inv->err);
		if (rc == 0)
			rc = explain_quorum_recovery_risk(inv, status);
		if (status)
			gantry__ctl_status__free_unpacked(status, NULL);
		return rc;
	}
	if (rc == 0)
		rc = request_quorum_recovery(inv, c);
	if (rc == 0 && inv->format == OUTPUT_TABLE)
		printf("The cluster is running again. Check it with 'clusterctl list' and 'clusterctl cluster verify'; "
		       "'clusterctl events' shows what happened.\nLost hosts join again with 'cluster join --replace', "
		       "or are removed with 'clusterctl host delete HOST'.\n");
	return rc;
}
