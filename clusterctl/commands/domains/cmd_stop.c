/* shutdown and destroy: stop one domain, or all of a host. */
#include <errno.h>
#include <string.h>

#include "lib/view/task_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_batch.h"
#include "clusterctl/task_wait.h"

static Gantry__CmdDomainGoal build_domain_stop_command(const char *name, const char *how)
{
	Gantry__CmdDomainGoal body = GANTRY__CMD_DOMAIN_GOAL__INIT;

	body.domain = (char *)name;
	body.goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;
	body.how = (char *)how;
	return body;
}

static int stop_domain(struct invocation *inv, const char *how)
{
	Gantry__CmdDomainGoal body = build_domain_stop_command(inv->args[0], how);

	return task_run(inv, &body.base, NULL);
}

/* Without HOST, or with ".", the host that answers is meant, as with xl. */
static int shut_down_domains_of_host(struct invocation *inv)
{
	struct task_batch batch = {.inv = inv, .participle = "stopped"};
	Gantry__CtlModel *m = NULL;
	bool own_host = inv->n_args == 0 || strcmp(inv->args[0], ".") == 0;

	if (own_host)
		invocation_disable_fallback(inv);
	int rc = cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(DOMAIN), .brief = true}, &m);
	if (rc < 0)
		return rc;
	const char *host = own_host ? m->host : inv->args[0];
	if (!view_find_host(m, host))
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				    host);
	for (size_t i = 0; rc == 0 && i < m->model->n_domains; i++) {
		Gantry__CmdDomainGoal body = build_domain_stop_command(m->model->domains[i]->spec->name, "shutdown");

		if (strcmp(m->model->domains[i]->host, host) == 0)
			rc = task_batch_add(&batch, &body.base);
	}
	if (rc == 0 && batch.n_ids + batch.failed == 0 && inv->format == OUTPUT_TABLE)
		printf("no domains are running on %s\n", host);
	gantry__ctl_model__free_unpacked(m, NULL);
	return task_batch_finish(&batch, rc);
}

int cmd_shutdown(struct invocation *inv)
{
	if (invocation_option(inv, "all"))
		return shut_down_domains_of_host(inv);
	if (inv->n_args == 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "shutdown: the domain is missing: clusterctl shutdown DOMAIN...");
	return stop_domain(inv, "shutdown");
}

int cmd_destroy(struct invocation *inv)
{
	return stop_domain(inv, "destroy");
}
