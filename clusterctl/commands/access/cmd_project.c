/* project: tenants and their quotas (docs/admin/projects.md). */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/project/quota.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

/* Owner of *ret: caller. */
static int fetch_project(struct invocation *inv, Gantry__Project **ret)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Project *p;
	int rc = cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(SETTINGS), .project_usage = true}, &m);

	if (rc < 0)
		return rc;
	p = project_by_name(m->model, inv->args[0]);
	if (p)
		*ret = pb_clone(p);
	else
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				    "no project '%.60s'; see 'clusterctl project list'", inv->args[0]);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* Frees p. */
static int propose_project(struct invocation *inv, Gantry__Project *p, const char *done)
{
	Gantry__CmdProjectCreate body = GANTRY__CMD_PROJECT_CREATE__INIT;
	int rc = 0;

	for (unsigned i = 0; rc == 0 && i < PROJECT_SETTINGS; i++) {
		const char *text = invocation_option(inv, project_setting_key(i));

		rc = text ? project_setting_parse(p, i, text, &inv->err) : 0;
	}
	body.project = p;
	body.change = p->id != 0;
	if (rc == 0)
		rc = task_run(inv, &body.base, done);
	gantry__project__free_unpacked(p, NULL);
	return rc;
}

int cmd_project_create(struct invocation *inv)
{
	Gantry__Project *p = PB_NEW(Gantry__Project, gantry__project__init);
	_cleanup_free_ char *done =
		str_printf("project %s is created; 'clusterctl grant USER admin --project %s' lets a user in",
			   inv->args[0], inv->args[0]);

	pb_set_string(&p->name, inv->args[0]);
	return propose_project(inv, p, done);
}

int cmd_project_set(struct invocation *inv)
{
	_cleanup_free_ char *done = str_printf("project %s is changed", inv->args[0]);
	Gantry__Project *p = NULL;
	int rc = fetch_project(inv, &p);

	if (!p)
		return rc;
	pb_set_string(&p->name, invocation_option(inv, "name") ?: inv->args[0]);
	return propose_project(inv, p, done);
}

int cmd_project_delete(struct invocation *inv)
{
	Gantry__CmdProjectDelete body = GANTRY__CMD_PROJECT_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("project %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	body.force = inv->yes;
	return task_run(inv, &body.base, done);
}

int cmd_project_assign(struct invocation *inv)
{
	const char *project = strcmp(inv->args[0], "none") == 0 ? "" : inv->args[0];
	Gantry__CmdProjectAssign body = GANTRY__CMD_PROJECT_ASSIGN__INIT;
	_cleanup_free_ char *done =
		str_printf("%s belongs to %s%s", inv->args[1], *project ? "project " : "no project", project);

	body.project = (char *)project;
	*(strchr(inv->args[1], '/') ? &body.volume : &body.domain) = (char *)inv->args[1];
	return task_run(inv, &body.base, done);
}

/* Returns "3 / 8", or "3" without a limit. Owner: caller. */
static char *format_usage(const Gantry__Project *p, enum quota_resource r)
{
	_cleanup_free_ char *used = quota_format_amount(r, r < p->n_usage ? p->usage[r]->used : 0);
	_cleanup_free_ char *limit =
		quota_limit(p, r) == QUOTA_UNLIMITED ? NULL : quota_format_amount(r, quota_limit(p, r));

	return limit ? str_printf("%s / %s", used, limit) : str_dup(used);
}

int cmd_project_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Project", .rows = "projects"},
						       {"Domains", true},
						       {"vCPUs", true},
						       {"Memory", true},
						       {"Storage", true},
						       {"Snapshots", true},
						       {"Backups", true}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(SETTINGS), .project_usage = true}, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_projects; i++) {
		const Gantry__Project *p = m->model->projects[i];
		char *const cells[] = {str_dup(p->name),
				       format_usage(p, QUOTA_DOMAINS),
				       format_usage(p, QUOTA_VCPUS),
				       format_usage(p, QUOTA_MEMORY),
				       format_usage(p, QUOTA_STORAGE),
				       format_usage(p, QUOTA_SNAPSHOTS),
				       format_usage(p, QUOTA_BACKUPS)};

		output_table_add_row(t, cells, pbjson_from_message(&p->base, true));
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return output_table_print_and_free(t, &inv->err);
}

int cmd_project_show(struct invocation *inv)
{
	Gantry__Project *p = NULL;
	int rc = fetch_project(inv, &p);
	json_t *json;

	if (!p)
		return rc;
	json = pbjson_from_message(&p->base, true);
	if (inv->format == OUTPUT_TABLE) {
		json_object_del(json, "id");
		json_object_del(json, "quotas");
		json_object_del(json, "usage");
		for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++) {
			_cleanup_free_ char *usage = format_usage(p, r);

			json_object_set_new(json, quota_resource_name(r),
					    json_sprintf("%s%s", usage, strchr(usage, '/') ? "" : " / unlimited"));
		}
	}
	gantry__project__free_unpacked(p, NULL);
	return output_print_object(inv->format, json, &inv->err);
}
