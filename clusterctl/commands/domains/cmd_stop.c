/* shutdown and destroy: stop one domain, several, or all of a host. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/view/task_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "clusterctl/task_watch.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* Domains that stop at the same time, and their tasks. */
struct bulk_stop {
	struct invocation *inv;
	char **names;
	uint64_t *ids;
	size_t n, n_ids, failed;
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

static void print_domain_stop_error(struct bulk_stop *s, const char *text)
{
	fprintf(stderr, "clusterctl: %s\n", text);
	s->failed++;
}

/* Reports a domain that cannot be stopped, and stops the others anyway. */
static int begin_domain_stop(struct bulk_stop *s, const char *name, const char *how)
{
	Gantry__CmdDomainGoal body = build_domain_stop_command(name, how);
	Gantry__CommandResult *result = NULL;
	struct err err = {0};
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(s->inv, &c);

	if (rc < 0)
		return rc;
	rc = ctl_propose_command(c, &body.base, &result, &err);
	if (rc == -EREMOTEIO && err.status != STATUS(NO_QUORUM)) {
		print_domain_stop_error(s, err.text);
		return 0;
	}
	if (rc < 0) {
		s->inv->err = err;
		return rc;
	}
	s->ids[s->n_ids++] = result->task_id;
	if (s->inv->no_wait)
		rc = task_print_command_result(s->inv, result, NULL);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static void on_domain_stop_task_update(void *data, size_t which, const Gantry__CtlTask *news)
{
	struct bulk_stop *s = data;

	if (!news->ended)
		return;
	if (news->task->state == GANTRY__TASK_STATE__TASK_STATE_DONE) {
		task_print_outcome(s->inv, news, NULL);
		fflush(stdout);
		return;
	}
	_cleanup_free_ char *text = str_printf("%s was not stopped: %s", news->task->domain_name, news->task->reason);
	print_domain_stop_error(s, text);
}

static int stop_domains(struct bulk_stop *s, const char *how)
{
	int rc = 0;

	s->ids = mem_alloc((s->n + 1) * sizeof(*s->ids));
	for (size_t i = 0; rc == 0 && i < s->n; i++)
		rc = begin_domain_stop(s, s->names[i], how);
	if (rc == 0 && s->n_ids > 0 && !s->inv->no_wait)
		rc = task_watch(s->inv, s->ids, s->n_ids, on_domain_stop_task_update, s);
	if (rc == -EINTR || rc == -ETIMEDOUT) {
		fprintf(stderr, "clusterctl: this continues in the background; see 'clusterctl task list --running'\n");
		return rc == -EINTR ? 130 : STATUS(TIMEOUT);
	}
	return rc < 0 ? rc : s->failed > 0;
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
	free(s.ids);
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
