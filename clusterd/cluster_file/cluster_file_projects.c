/* The section `projects`. Its keys are the options of `project set`. */
#include <string.h>

#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/project/quota.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

static int read_yaml_project_setting(struct file_reader *r, Gantry__Project *p, const yaml_node_t *key,
				     const char *name, const yaml_node_t *value)
{
	_cleanup_free_ char *text = NULL;
	unsigned setting = 0;
	struct err why = {0};
	int rc;

	while (setting < PROJECT_SETTINGS && strcmp(project_setting_key(setting), name) != 0)
		setting++;
	if (setting == PROJECT_SETTINGS)
		return yaml_tree_fail_at(&r->tree, key, r->err,
					 "project '%.60s': unknown key '%.60s'; see 'clusterctl help project create'",
					 p->name, name);
	rc = file_read_yaml_list_as_csv(r, value, &text);
	if (rc == 0 && project_setting_parse(p, setting, text, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "project '%.60s': %s", p->name, why.text);
	return rc;
}

/* Returns "pools=vms vcpus=8". Owner: caller. */
static char *describe_project(const Gantry__Project *p)
{
	struct buf text = {0};

	for (unsigned i = 0; i < PROJECT_SETTINGS; i++) {
		_cleanup_free_ char *value = project_setting_format(p, i);

		if (value)
			buf_printf(&text, "%s%s=%s", text.len ? " " : "", project_setting_key(i), value);
	}
	return text.len ? (char *)buf_str(&text) : str_dup("no settings");
}

static void plan_project(struct file_reader *r, const yaml_node_t *at, Gantry__Project *p)
{
	const Gantry__Project *was = project_by_name(r->now, p->name);
	_cleanup_free_ char *from = was ? describe_project(was) : NULL, *to = describe_project(p);
	Gantry__CmdProjectCreate body = GANTRY__CMD_PROJECT_CREATE__INIT;

	if (from && strcmp(from, to) == 0)
		return;
	body.project = p;
	body.change = was != NULL;
	cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("project %s", p->name),
				   TAKE_PTR(from), TAKE_PTR(to));
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(at), CHANGE(PROJECT_CREATE), &body);
}

static int read_yaml_project(struct file_reader *r, const yaml_node_t *at, const char *project, const yaml_node_t *node)
{
	Gantry__Project *p = PB_NEW(Gantry__Project, gantry__project__init);
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	pb_set_string(&p->name, project);
	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++)
		if ((rc = read_yaml_project_setting(r, p, key, name, value)) < 0)
			break;
	if (rc == 0)
		plan_project(r, at, p);
	gantry__project__free_unpacked(p, NULL);
	return rc;
}

int file_read_yaml_projects(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++)
		if ((rc = read_yaml_project(r, key, name, value)) < 0)
			return rc;
	for (size_t i = 0; rc == 0 && i < r->now->n_projects; i++) {
		Gantry__CmdProjectDelete body = GANTRY__CMD_PROJECT_DELETE__INIT;

		body.name = r->now->projects[i]->name;
		if (file_has_yaml_key(r, node, body.name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("project %s", body.name),
					   describe_project(r->now->projects[i]), NULL);
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(PROJECT_DELETE), &body);
	}
	return rc;
}
