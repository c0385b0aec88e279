/* host promote, host demote: whether a host is a member or a worker. */
#include <errno.h>
#include <string.h>

#include "lib/view/host_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/model_watch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"

#define ONLINE GANTRY__HOST_STATE__HOST_STATE_ONLINE

/* Returns why the host says that it cannot take its new role, or NULL. */
static const char *host_role_change_error(const Gantry__Host *h)
{
	const Gantry__Condition *c =
		condition_find(h->conditions, h->n_conditions, CONDITION(HOST_ROLE_CHANGE_FAILING));

	return c ? c->message : NULL;
}

/* Returns what is being waited for, or NULL if the change is complete or was overtaken. */
static const char *host_role_change_wait_reason(const Gantry__CmdHostRole *request, const Gantry__CtlModel *m,
						const Gantry__Host *h)
{
	const Gantry__HostSoft *soft = view_find_host_status(m, h->node_id);

	if (request->worker != (h->worker || h->demoting))
		return NULL;
	if (h->demoting && (host_view_is_voter(m, h) || h->state == ONLINE))
		return "waiting until the other members can do without its vote";
	if (h->state != ONLINE)
		return NULL;
	if (!request->worker && (!host_view_is_voter(m, h) || !m->quorate))
		return host_view_is_corosync_member(m, h) ? "copying the log" : "starting corosync";
	if (request->worker && (host_view_is_corosync_member(m, h) || !m->quorate || (soft && !soft->follows)))
		return "leaving corosync's ring";
	return NULL;
}

static char *host_role_change_progress(const void *data, const Gantry__CtlModel *m)
{
	const Gantry__CmdHostRole *request = data;
	const Gantry__Host *h = view_find_host(m, request->name);
	const char *step, *error;

	/* A host that answers for itself begins its new role without the cluster's state. */
	if (!h)
		return m->quorate ? NULL : str_printf("%s: receiving the cluster's state", m->host);
	step = host_role_change_wait_reason(request, m, h);
	error = host_role_change_error(h);
	return step ? str_printf("%s: %s", h->name, error ? error : step) : NULL;
}

static int on_host_role_change_done(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	const Gantry__CmdHostRole *request = data;
	const Gantry__Host *h = view_find_host(m, request->name);

	if (!h || request->worker != (h->worker || h->demoting))
		return err_set_status(&inv->err, ECANCELED, STATUS(FAILED), "somebody has %s host %s in the meantime",
				      !h		? "removed"
				      : request->worker ? "promoted"
							: "demoted",
				      request->name);
	if (!request->worker && !host_view_is_voter(m, h))
		return err_set_status(
			&inv->err, EHOSTDOWN, STATUS(FAILED),
			"host %s is %s: it becomes a member when it is online, unless you run 'clusterctl "
			"host demote %s'",
			h->name, host_view_state_name(m, h), h->name);
	if (inv->format != OUTPUT_TABLE && inv->format != OUTPUT_NAME)
		return output_print_object(inv->format, view_host_json(m, h, inv->whole), &inv->err);
	if (inv->format == OUTPUT_NAME)
		puts(h->name);
	else if (!inv->quiet && h->demoting)
		printf("%s has no vote any more, and becomes a worker when it is back\n", h->name);
	else if (!inv->quiet)
		printf("%s is a %s\n", h->name, host_view_cluster_role_name(m, h));
	if (request->worker)
		cmd_advise_ca_rotation(inv, h->name);
	return 0;
}

static int promote_or_demote_host(struct invocation *inv, bool worker)
{
	Gantry__CmdHostRole request = GANTRY__CMD_HOST_ROLE__INIT;
	const struct model_watch watch = {.data = &request,
					  .kinds = NEEDS(HOST),
					  .progress = host_role_change_progress,
					  .over = on_host_role_change_done,
					  .left = "the change of the role continues; see 'clusterctl host list'"};
	_cleanup_free_ char *begun = str_printf("%s is to become a %s", inv->args[0], worker ? "worker" : "member");
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.name = (char *)inv->args[0];
	request.worker = worker;
	if (rc == 0 && inv->no_wait)
		return task_run(inv, &request.base, begun);
	if (rc == 0)
		rc = ctl_propose_command(c, &request.base, NULL, &inv->err);
	return rc < 0 ? rc : model_watch_poll_until_done(inv, &watch);
}

int cmd_host_promote(struct invocation *inv)
{
	return promote_or_demote_host(inv, false);
}

int cmd_host_demote(struct invocation *inv)
{
	return promote_or_demote_host(inv, true);
}
