/* cluster export, cluster apply: the cluster's configuration as a file. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/cluster_state.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/yaml_tree.h"
#include "lib/view/secret_source.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

/* Prints everything that the planner needs. */
static int export_cluster_state(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cluster_state_fetch(inv, &m);

	if (rc < 0)
		return rc;
	rc = output_print_object(OUTPUT_JSON, pbjson_from_message(&m->base, false), &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* Warns, or fails with --committed, if the host has no quorum. */
static int check_state_is_current(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, 0, &m);

	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_cluster_export(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlClusterExport body = GANTRY__CTL_CLUSTER_EXPORT__INIT;
	int rc;

	if (invocation_option(inv, "state"))
		return export_cluster_state(inv);
	body.json = inv->format == OUTPUT_JSON;
	request.body_case = BODY(CLUSTER_EXPORT);
	request.cluster_export = &body;
	rc = check_state_is_current(inv) ?: ctl_call(inv->client, &request, BODY(CLUSTER_FILE_TEXT), &reply, &inv->err);
	if (rc == 0 && body.json)
		rc = output_print_object(OUTPUT_JSON, json_loads(reply->cluster_file_text->text, 0, NULL), &inv->err);
	else if (rc == 0 && fputs(reply->cluster_file_text->text, stdout) < 0)
		rc = err_set(&inv->err, errno, "cannot write to stdout: %s", strerror(errno));
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

/* ---- apply */

/* Replaces *diff by the answer. */
static int send_cluster_file(struct invocation *inv, Gantry__CtlMessage__BodyCase which, Gantry__CtlClusterFile *file,
			     Gantry__ClusterFileDiff **diff)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	struct ctl_client *c;
	int rc = cmd_client_with_pool_timeout(inv, &c);

	request.body_case = which;
	request.cluster_file_apply = file; /* a union: cluster_file_compare has the same place */
	request.dry_run = which == BODY(CLUSTER_FILE_APPLY) && invocation_option(inv, "dry-run");
	if (rc == 0)
		rc = ctl_call(c, &request, BODY(CLUSTER_FILE_DIFF), &reply, &inv->err);
	if (rc < 0)
		return rc;
	gantry__cluster_file_diff__free_unpacked(*diff, NULL);
	*diff = TAKE_PTR(reply->cluster_file_diff);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return 0;
}

/* The cluster must not choose which files of this machine it gets. */
static bool file_names_secret_source(const struct yaml_tree *tree, const char *source)
{
	if (strcmp(source, CLUSTER_FILE_PROMPT) != 0 &&
	    strncmp(source, CLUSTER_FILE_FILE, strlen(CLUSTER_FILE_FILE)) != 0)
		return false;
	for (const yaml_node_t *node = tree->document.nodes.start; node < tree->document.nodes.top; node++)
		if (strcmp(yaml_tree_scalar(node) ?: "", source) == 0)
			return true;
	return false;
}

static int add_missing_secret(const struct yaml_tree *tree, const Gantry__ClusterFileSecret *missing,
			      Gantry__CtlClusterFile *file, struct err *err)
{
	_cleanup_free_ char *value = NULL;
	struct err why = {0};

	if (!file_names_secret_source(tree, missing->source) || file->n_secrets >= LIMIT_CLUSTER_FILE_SECRETS)
		return err_set(err, EPROTO, "the cluster asks for a password that %s does not name", file->file);
	if (cmd_prompt_or_read_password(NULL, missing->name, missing->source, &value, &why) < 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s: %s", missing->position, why.text);
	PB_APPEND(file, secrets, pb_clone(missing));
	pb_set_string(&file->secrets[file->n_secrets - 1]->value, value);
	return 0;
}

/* Asks again until the request has all passwords. */
static int compare_cluster_file(struct invocation *inv, struct buf *text, Gantry__CtlClusterFile *file,
				Gantry__ClusterFileDiff **diff)
{
	struct yaml_tree tree;
	int rc = yaml_tree_read(&tree, file->file, buf_str(text), text->len, &inv->err);

	if (rc < 0)
		return rc;
	pb_set_string(&file->text, buf_str(text));
	do {
		rc = send_cluster_file(inv, BODY(CLUSTER_FILE_COMPARE), file, diff);
		for (size_t i = 0; rc == 0 && i < (*diff)->n_missing_secrets; i++)
			rc = add_missing_secret(&tree, (*diff)->missing_secrets[i], file, &inv->err);
	} while (rc == 0 && (*diff)->n_missing_secrets);
	yaml_tree_free(&tree);
	return rc;
}

static int print_cluster_config_diff(struct invocation *inv, const Gantry__ClusterFileDiff *diff)
{
	static const struct output_column columns[] = {
		{"Change", false}, {"What", false}, {"From", false}, {"To", false}};

	if (diff->n_changes == 0 && inv->format == OUTPUT_TABLE) {
		if (!inv->quiet)
			puts("nothing to change");
		return 0;
	}
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < diff->n_changes; i++) {
		const Gantry__ClusterFileChange *c = diff->changes[i];
		char *const cells[] = {str_dup(c->change), str_dup(c->what), str_dup(*c->from ? c->from : "-"),
				       str_dup(*c->to ? c->to : "-")};

		output_table_add_row(t, cells, pbjson_from_message(&c->base, true));
	}
	return output_table_print_and_free(t, &inv->err);
}

static int apply_shown_diff(struct invocation *inv, Gantry__CtlClusterFile *file, Gantry__ClusterFileDiff **diff)
{
	bool dry_run = invocation_option(inv, "dry-run") != NULL;
	int rc;

	pb_set_string(&file->digest, (*diff)->digest);
	file->allow_removal = dry_run || inv->yes;
	file->force = invocation_option(inv, "force") != NULL;
	rc = send_cluster_file(inv, BODY(CLUSTER_FILE_APPLY), file, diff);
	if (rc < 0 || inv->format != OUTPUT_TABLE || inv->quiet)
		return rc;
	if (dry_run) {
		puts("\nthe cluster accepts these changes; nothing was changed");
		return 0;
	}
	printf("\ndone; the cluster is at revision %" PRIu64 " now", (*diff)->revision);
	/* With the old revision the next 'apply' would be refused, as if somebody else had changed the cluster. */
	if ((*diff)->revision_line > 0)
		printf(": update line %u of %s before you change it again", (*diff)->revision_line, file->file);
	puts("");
	return 0;
}

int cmd_cluster_apply(struct invocation *inv)
{
	Gantry__CtlClusterFile *file = PB_NEW(Gantry__CtlClusterFile, gantry__ctl_cluster_file__init);
	Gantry__ClusterFileDiff *diff = NULL;
	struct buf text = {0};
	int rc = cmd_read_file(inv->args[0], LIMIT_CLUSTER_FILE_BYTES, &text, &inv->err) ?: check_state_is_current(inv);

	pb_set_string(&file->file, strcmp(inv->args[0], "-") == 0 ? "stdin" : inv->args[0]);
	if (rc == 0)
		rc = compare_cluster_file(inv, &text, file, &diff) ?: print_cluster_config_diff(inv, diff);
	if (rc == 0 && diff->n_changes > 0)
		rc = apply_shown_diff(inv, file, &diff);
	gantry__cluster_file_diff__free_unpacked(diff, NULL);
	gantry__ctl_cluster_file__free_unpacked(file, NULL);
	buf_free(&text);
	return rc;
}
