/* cluster export, cluster apply: the cluster's configuration as a file. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#include "clusterd/cluster_file/cluster_file.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/view/yaml_emit.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pbjson.h"

/* Prints everything that the planner needs. */
static int export_cluster_state(struct invocation *inv)
{
	const struct model_needs needs = {.kinds = NEEDS(HOST) | NEEDS(POOL) | NEEDS(TASK) | NEEDS(DOMAIN) |
						   NEEDS(IMAGE) | NEEDS(SNAPSHOT) | NEEDS(VOLUME),
					  .host_facts = true};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_cluster_state_subset(inv, &needs, &m);

	if (rc < 0)
		return rc;
	m->saved_ms = (uint64_t)time(NULL) * 1000;
	rc = output_print_object(OUTPUT_JSON, pbjson_from_message(&m->base, false), &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_cluster_export(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc;

	if (invocation_option(inv, "state"))
		return export_cluster_state(inv);
	rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(POOL) | NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	json_t *json = cluster_file_export_config(m->model);
	gantry__ctl_model__free_unpacked(m, NULL);
	if (inv->format == OUTPUT_JSON)
		return output_print_object(OUTPUT_JSON, json, &inv->err);
	puts("# The configuration of this cluster. Edit it, then run 'clusterctl cluster apply FILE'. Reference: man "
	     "gantry-cluster");
	rc = yaml_emit(json, stdout);
	json_decref(json);
	return rc < 0 ? err_set(&inv->err, -rc, "cannot write to stdout: %s", strerror(-rc)) : 0;
}

/* ---- apply */

static int print_cluster_config_diff(struct invocation *inv, const struct cluster_plan *plan)
{
	static const struct output_column columns[] = {
		{"Change", false}, {"What", false}, {"From", false}, {"To", false}};

	if (plan->n_lines == 0 && inv->format == OUTPUT_TABLE) {
		if (!inv->quiet)
			puts("nothing to change");
		return 0;
	}
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < plan->n_lines; i++) {
		const struct cluster_plan_line *l = &plan->lines[i];
		const char *name = cluster_plan_action_to_string(l->action);
		char *const cells[] = {str_dup(name), str_dup(l->what), str_dup(l->from[0] ? l->from : "-"),
				       str_dup(l->to[0] ? l->to : "-")};
		output_table_add_row(t, cells,
				     json_pack("{s:s, s:s, s:s, s:s}", "change", name, "what", l->what, "from", l->from,
					       "to", l->to));
	}
	return output_table_print_and_free(t, &inv->err);
}

/* Prints the error, which begins with the place in the file. */
static int prefix_error_with_yaml_position(struct invocation *inv, const char *path, const struct cluster_plan *plan,
					   size_t change, int rc)
{
	const struct cluster_plan_place *place = &plan->places[change];

	return err_prefix(&inv->err, rc, "%s:%zu:%zu", path, place->line, place->column);
}

/* A new repository is created by the test, so a dry run leaves it out. */
static int probe_new_pools_and_repos(struct invocation *inv, const char *path, const struct cluster_plan *plan,
				     bool dry_run)
{
	Gantry__PoolCheck check = GANTRY__POOL_CHECK__INIT;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < plan->command->n_changes; i++) {
		const Gantry__ClusterChange *c = plan->command->changes[i];

		if (c->body_case == GANTRY__CLUSTER_CHANGE__BODY_POOL_CREATE) {
			check.pool = c->pool_create->pool;
			rc = cmd_probe_pool(inv, &check);
		} else if (c->body_case == GANTRY__CLUSTER_CHANGE__BODY_REPOSITORY_CREATE && !dry_run) {
			rc = cmd_open_or_init_repository(inv, c->repository_create->repository);
		}
		if (rc < 0)
			rc = prefix_error_with_yaml_position(inv, path, plan, i, rc);
	}
	return rc;
}

/* With an old revision in the file the next 'apply' would be refused, as if somebody else had changed the cluster. */
static void print_cluster_apply_result(const char *path, const struct cluster_plan *plan, uint64_t revision)
{
	printf("\ndone; the cluster is at revision %" PRIu64 " now", revision);
	if (plan->revision_line > 0)
		printf(": update line %zu of %s before you change it again", plan->revision_line, path);
	puts("");
}

static int propose_cluster_config_changes(struct invocation *inv, const char *path, const struct cluster_plan *plan,
					  bool dry_run)
{
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	plan->command->check = dry_run;
	if (rc < 0)
		return rc;
	rc = ctl_propose_command(c, &plan->command->base, &result, &inv->err);
	if (rc < 0 && ctl_refused_change_index(c) > 0 && ctl_refused_change_index(c) <= plan->command->n_changes)
		return prefix_error_with_yaml_position(inv, path, plan, ctl_refused_change_index(c) - 1, rc);
	if (rc < 0)
		return rc;
	if (inv->format == OUTPUT_TABLE && !inv->quiet && dry_run)
		puts("\nthe cluster accepts these changes; nothing was changed");
	else if (inv->format == OUTPUT_TABLE && !inv->quiet)
		print_cluster_apply_result(path, plan, result->log_index);
	gantry__command_result__free_unpacked(result, NULL);
	return 0;
}

static int apply_cluster_config_diff(struct invocation *inv, const char *path, const struct cluster_plan *plan)
{
	bool dry_run = invocation_option(inv, "dry-run") != NULL;
	size_t n = cluster_plan_count_diff_lines(plan, PLAN_REMOVE);
	int rc = print_cluster_config_diff(inv, plan);

	if (rc < 0 || plan->n_lines == 0)
		return rc;
	if (plan->late.text[0] != '\0') {
		inv->err = plan->late;
		return -EINVAL;
	}
	if (n > 0 && !dry_run && !invocation_option(inv, "yes"))
		return err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				      "nothing was changed: this would remove %zu of these; confirm with --yes", n);
	if (!invocation_option(inv, "force"))
		rc = probe_new_pools_and_repos(inv, path, plan, dry_run);
	return rc < 0 ? rc : propose_cluster_config_changes(inv, path, plan, dry_run);
}

int cmd_cluster_apply(struct invocation *inv)
{
	const char *path = strcmp(inv->args[0], "-") == 0 ? "stdin" : inv->args[0];
	struct cluster_file file = {.path = path, .secret = cmd_prompt_or_read_password};
	struct cluster_plan plan;
	Gantry__CtlModel *m = NULL;
	struct buf text = {0};
	int rc = cmd_read_file(inv->args[0], LIMIT_CLUSTER_FILE_BYTES, &text, &inv->err);

	if (rc == 0)
		rc = cmd_fetch_cluster_state_subset(
			inv,
			&(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(POOL) | NEEDS(DOMAIN),
					      .fence_secrets = true},
			&m);
	if (rc == 0) {
		file.text = buf_str(&text);
		file.len = text.len;
		rc = cluster_file_plan_changes(&file, m->model, &plan, &inv->err);
	}
	if (rc == 0) {
		rc = apply_cluster_config_diff(inv, path, &plan);
		cluster_plan_free_changeset(&plan);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	buf_free(&text);
	return rc;
}
