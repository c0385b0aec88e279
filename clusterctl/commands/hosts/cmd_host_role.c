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

#define ONLINE GANTRY__HOST_STATE__HOST_STATE_ONLINE

/* Returns why the host says that it cannot take its new role, or NULL. */
static const char *trouble_of(const Gantry__HostSoft *soft)
{
	for (size_t i = 0; soft && i < soft->n_troubles; i++)
		if (strcmp(soft->troubles[i]->kind, "role") == 0)
			return soft->troubles[i]->text;
	return NULL;
}

/* Returns what is being waited for, or NULL if the change is complete or was overtaken. */
static const char *awaited(const Gantry__CmdHostRole *wish, const Gantry__CtlModel *m, const Gantry__Host *h)
{
	const Gantry__HostSoft *soft = view_host_soft(m, h->node_id);

	if (wish->worker != (h->worker || h->demoting))
		return NULL;
	if (h->demoting && (host_view_votes(m, h) || h->state == ONLINE))
		return "waiting until the other members can do without its vote";
	if (h->state != ONLINE)
		return NULL;
	if (!wish->worker && (!host_view_votes(m, h) || !m->quorate))
		return host_view_in_group(m, h) ? "copying the log" : "starting corosync";
	if (wish->worker && (host_view_in_group(m, h) || !m->quorate || (soft && !soft->follows)))
		return "leaving corosync's ring";
	return NULL;
}

static char *progress(const void *data, const Gantry__CtlModel *m)
{
	const Gantry__CmdHostRole *wish = data;
	const Gantry__Host *h = view_host(m, wish->name);
	const char *step, *trouble;

	/* A host that answers for itself begins its new role without the cluster's state. */
	if (!h)
		return m->quorate ? NULL : str_printf("%s: receiving the cluster's state", m->host);
	step = awaited(wish, m, h);
	trouble = trouble_of(view_host_soft(m, h->node_id));
	return step ? str_printf("%s: %s", h->name, trouble ? trouble : step) : NULL;
}

static int over(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	const Gantry__CmdHostRole *wish = data;
	const Gantry__Host *h = view_host(m, wish->name);

	if (!h || wish->worker != (h->worker || h->demoting))
		return err_set_status(&inv->err, ECANCELED, STATUS(FAILED), "somebody has %s host %s in the meantime",
				      !h	     ? "removed"
				      : wish->worker ? "promoted"
						     : "demoted",
				      wish->name);
	if (!wish->worker && !host_view_votes(m, h))
		return err_set_status(
			&inv->err, EHOSTDOWN, STATUS(FAILED),
			"host %s is %s: it becomes a member when it is online, unless you run 'clusterctl "
			"host demote %s'",
			h->name, host_view_word(m, h), h->name);
	if (inv->format != OUTPUT_TABLE && inv->format != OUTPUT_NAME)
		return output_object(inv->format, view_host_json(m, h, inv->whole), &inv->err);
	if (inv->format == OUTPUT_NAME)
		puts(h->name);
	else if (!inv->quiet && h->demoting)
		printf("%s has no vote any more, and becomes a worker when it is back\n", h->name);
	else if (!inv->quiet)
		printf("%s is a %s\n", h->name, host_view_role(m, h));
	return 0;
}

static int set_role(struct invocation *inv, bool worker)
{
	Gantry__CmdHostRole wish = GANTRY__CMD_HOST_ROLE__INIT;
	const struct model_watch watch = {.data = &wish,
					  .kinds = NEEDS(HOST),
					  .progress = progress,
					  .over = over,
					  .left = "the change of the role continues; see 'clusterctl host list'"};
	_cleanup_free_ char *begun = str_printf("%s is to become a %s", inv->args[0], worker ? "worker" : "member");
	struct ctl_client *c;
	int rc = invocation_client(inv, &c);

	wish.name = (char *)inv->args[0];
	wish.worker = worker;
	if (rc == 0 && inv->no_wait)
		return task_run(inv, &wish.base, begun);
	if (rc == 0)
		rc = ctl_propose(c, &wish.base, NULL, &inv->err);
	return rc < 0 ? rc : model_watch(inv, &watch);
}

int cmd_host_promote(struct invocation *inv)
{
	return set_role(inv, false);
}

int cmd_host_demote(struct invocation *inv)
{
	return set_role(inv, true);
}
