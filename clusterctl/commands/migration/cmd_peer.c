/* peer allow, create, list, delete, resolve: the other clusters with which this one exchanges domains. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

static int cmd_peer_allow(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlPeerAllow *allow = PB_NEW(Gantry__CtlPeerAllow, gantry__ctl_peer_allow__init);
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	pb_set_string(&allow->name, inv->args[0]);
	if (invocation_option(inv, "pool"))
		cmd_split_comma_list(invocation_option(inv, "pool"), &allow->pools, &allow->n_pools);
	if (invocation_option(inv, "network"))
		cmd_split_comma_list(invocation_option(inv, "network"), &allow->networks, &allow->n_networks);
	if (invocation_option(inv, "label"))
		cmd_split_comma_list(invocation_option(inv, "label"), &allow->labels, &allow->n_labels);
	allow->change = invocation_option(inv, "change") != NULL;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_PEER_ALLOW_TOKEN;
	request.peer_allow_token = allow;
	if (rc == 0)
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_TOKEN_MADE, &reply, &inv->err);
	gantry__ctl_peer_allow__free_unpacked(allow, NULL);
	if (rc < 0)
		return rc;
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
		rc = output_print_object(inv->format, pbjson_from_message(&reply->token_made->base, true), &inv->err);
	} else {
		fprintf(stderr, "This token is shown only once. Pass it to 'clusterctl peer create' in cluster %s.\n",
			inv->args[0]);
		puts(reply->token_made->token);
	}
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

static int cmd_peer_create(struct invocation *inv)
{
	const char *file = invocation_option(inv, "token-file");
	_cleanup_free_ char *done = str_printf("peer %s is set; try it with 'clusterctl migrate DOMAIN --to-cluster %s "
					       "--dry-run'",
					       inv->args[0], inv->args[0]);
	Gantry__CmdPeerClusterCreate *body;
	struct buf token = {0};
	int rc;

	if (!file)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--token-file is missing: 'clusterctl peer allow' in the other cluster prints "
				      "the token");
	body = PB_NEW(Gantry__CmdPeerClusterCreate, gantry__cmd_peer_cluster_create__init);
	rc = cmd_read_file(file, LIMIT_PATH_CHARS, &token, &inv->err);
	token.len = strcspn(buf_str(&token), " \t\r\n");
	pb_set_string(&body->token, buf_str(&token));
	pb_set_string(&body->name, inv->args[0]);
	cmd_split_comma_list(inv->args[1], &body->addresses, &body->n_addresses);
	body->change = invocation_has_verb(inv, "set");
	if (rc == 0)
		rc = task_run(inv, &body->base, done);
	gantry__cmd_peer_cluster_create__free_unpacked(body, NULL);
	buf_free(&token);
	return rc;
}

static char *join_string_list(char *const *items, size_t n)
{
	struct buf text = {0};

	buf_printf(&text, "%s", n ? "" : "-");
	for (size_t i = 0; i < n; i++)
		buf_printf(&text, "%s%s", i ? "," : "", items[i]);
	return (char *)buf_str(&text);
}

static int cmd_peer_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Name", .rows = "peer clusters"},
						       {"Addresses", false},
						       {"May send here", false},
						       {"Pools", false},
						       {"Networks", false},
						       {"Labels", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, 0, &m);

	if (rc < 0)
		return rc;
	struct output_table *table = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_peers; i++) {
		const Gantry__Peer *p = m->model->peers[i];
		char *const cells[] = {str_dup(p->name),
				       join_string_list(p->addresses, p->n_addresses),
				       str_dup(p->allowed ? "yes" : "no"),
				       join_string_list(p->pools, p->n_pools),
				       join_string_list(p->networks, p->n_networks),
				       join_string_list(p->labels, p->n_labels)};

		output_table_add_row(table, cells, pbjson_from_message(&p->base, true));
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return cmd_list_or_show(inv, table, NULL);
}

static int cmd_peer_delete(struct invocation *inv)
{
	Gantry__CmdPeerClusterDelete body = GANTRY__CMD_PEER_CLUSTER_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("peer %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

static int cmd_peer_resolve(struct invocation *inv)
{
	Gantry__CmdPeerMigrationResolve body = GANTRY__CMD_PEER_MIGRATION_RESOLVE__INIT;
	_cleanup_free_ char *done = NULL;

	body.domain = (char *)inv->args[0];
	body.here = invocation_option(inv, "here") != NULL;
	body.there = invocation_option(inv, "there") != NULL;
	done = str_printf(body.here ? "%s stays in this cluster" : "%s is removed here; its volumes are kept",
			  inv->args[0]);
	return task_run(inv, &body.base, done);
}

const struct command commands_peer[] = {
	{.name = "peer allow",
	 .arguments = "NAME",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_PEER},
	 .run = cmd_peer_allow,
	 .summary = "Let another cluster migrate domains here, and print its token",
	 .details =
		 "The token lets its holder send running domains into these pools and networks, and nothing "
		 "else.\nA label gives a domain the rule sets, roles and plans that name it, so only the listed ones "
		 "come along.\n\n  clusterctl peer allow north --pool vms --network lan --label tier > north.token",
	 .options = {{"pool", 0, "POOL,...", "the pools in which it may create volumes and use ISO images", ARG_POOL},
		     {"network", 0, "NETWORK,...", "the networks that its domains may use", ARG_NETWORK},
		     {"label", 0, "KEY[=VALUE],...", "the labels that its domains keep; default: none", ARG_LABEL},
		     {"change", 0, NULL, "replace the pools, the networks, the labels and the token", ARG_NONE}}},
	{.name = "peer create",
	 .arguments = "NAME ADDRESS[,ADDRESS...]",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_NAME, ARG_TEXT},
	 .run = cmd_peer_create,
	 .summary = "Add a cluster to which domains can be migrated",
	 .details = "The addresses are those of some of its hosts. 'peer allow' in that cluster prints the token.\n\n"
		    "  clusterctl peer create south 10.2.0.1,10.2.0.2 --token-file north.token",
	 .options = {{"token-file", 0, "FILE", "file with the token; - for standard input", ARG_FILE}}},
	{.name = "peer set",
	 .arguments = "NAME ADDRESS[,ADDRESS...]",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_PEER, ARG_TEXT},
	 .run = cmd_peer_create,
	 .summary = "Replace the addresses and the token of a peer cluster",
	 .details = "The arguments are those of 'peer create'.",
	 .options = {{"token-file", 0, "FILE", "file with the token; - for standard input", ARG_FILE}}},
	{.name = "peer list",
	 .arguments = "",
	 .run = cmd_peer_list,
	 .summary = "List the clusters with which this one exchanges domains"},
	{COMMAND_SHOW("peer show", "NAME", ARG_PEER, cmd_peer_list, "Show another cluster, and what it may use here")},
	{.name = "peer delete",
	 .arguments = "NAME...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_LISTED,
	 .kinds = {ARG_PEER},
	 .run = cmd_peer_delete,
	 .summary = "Forget another cluster, and revoke its token",
	 .details = "Migrations from it that are not committed yet are cancelled. Domains that have arrived stay."},
	{.name = "peer resolve",
	 .arguments = "DOMAIN --here|--there",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_DOMAIN},
	 .run = cmd_peer_resolve,
	 .summary = "Decide where a domain in doubt belongs, if its peer is lost for good",
	 .details = "The clusters decide this themselves when they meet again. If you say --here although the other "
		    "cluster has taken\nthe domain, it runs twice. So look there first, or make sure that its hosts "
		    "stay off.",
	 .options = {{"here", 0, NULL, "the other cluster does not have it: the guest continues here", ARG_NONE},
		     {"there", 0, NULL, "the other cluster has it: remove it here, and keep its volumes", ARG_NONE}}},
	{NULL},
};
