/* shutdown and destroy: stop one domain, several, or all of a host. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/view/task_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_batch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

/* Domains that stop at the same time. */
struct bulk_stop {
	struct invocation *inv;
	char **names;
	size_t n;
};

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

static int stop_domains(struct bulk_stop *s, const char *how)
{
	struct task_batch batch = {.inv = s->inv, .participle = "stopped"};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < s->n; i++) {
		Gantry__CmdDomainGoal body = build_domain_stop_command(s->names[i], how);

		rc = task_batch_add(&batch, &body.base);
	}
	return task_batch_finish(&batch, rc);
}

/* Without HOST, or with ".", the host that answers is meant, as with xl. */
static int find_domains_on_host(struct bulk_stop *s)
{
	struct invocation *inv = s->inv;
	Gantry__CtlModel *m = NULL;
	int rc = inv->n_args > 1
			 ? err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--all accepts only one host")
			 : cmd_fetch_cluster_state_subset(
				   inv, &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(DOMAIN), .brief = true}, &m);

	if (rc < 0)
		return rc;
	const char *host = inv->n_args == 0 || strcmp(inv->args[0], ".") == 0 ? m->host : inv->args[0];
	if (!view_find_host(m, host))
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
				    host);
	for (size_t i = 0; rc == 0 && i < m->model->n_domains; i++)
		if (strcmp(m->model->domains[i]->host, host) == 0)
			pb_string_append(&s->names, &s->n, m->model->domains[i]->spec->name);
	if (rc == 0 && s->n == 0 && inv->format == OUTPUT_TABLE)
		printf("no domains are running on %s\n", host);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int run_domain_stop_command(struct invocation *inv, const char *how, bool all)
{
	struct bulk_stop s = {.inv = inv};
	int rc = 0;

	if (!all && inv->n_args == 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "%s: the domain is missing: clusterctl %s DOMAIN...", inv->command->name,
				      inv->command->name);
	if (!all && inv->n_args == 1)
		return stop_domain(inv, how);
	for (size_t i = 0; !all && i < inv->n_args; i++)
		pb_string_append(&s.names, &s.n, inv->args[i]);
	if (all)
		rc = find_domains_on_host(&s);
	if (rc == 0)
		rc = stop_domains(&s, how);
	while (s.n > 0)
		free(s.names[--s.n]);
	free(s.names);
	return rc;
}

int cmd_shutdown(struct invocation *inv)
{
	return run_domain_stop_command(inv, "shutdown", invocation_option(inv, "all") != NULL);
}

int cmd_destroy(struct invocation *inv)
{
	return run_domain_stop_command(inv, "destroy", false);
}
