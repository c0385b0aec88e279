/* clusterctl: runs one command and returns one exit status. Data go to stdout, everything else to stderr. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterctl/bulk.h"
#include "clusterctl/cmd.h"
#include "clusterctl/cmdline/help.h"
#include "clusterctl/confirm.h"
#include "clusterctl/name_hint.h"
#include "clusterctl/remote/remote.h"
#include "lib/base/cleanup.h"

static int print_cli_error(const struct err *err, int rc)
{
	fflush(stdout);
	if (err->text[0] != '\0')
		fprintf(stderr, "clusterctl: %s\n", err->text);
	return err_exit_status(err, rc);
}

/* Gets the names of all objects, and the devices of the domain that the command is about. */
static int query_object_names(struct invocation *inv, Gantry__CtlModel **ret)
{
	struct model_needs needs = {.kinds = NEEDS(HOST) | NEEDS(POOL) | NEEDS(TASK) | NEEDS(DOMAIN) | NEEDS(IMAGE) |
					     NEEDS(SNAPSHOT) | NEEDS(VOLUME),
				    .brief = true};

	for (size_t i = 0; i < ARRAY_SIZE(inv->command->kinds); i++)
		needs.brief = needs.brief && inv->command->kinds[i] != ARG_DISK;
	return cmd_fetch_cluster_state_subset(inv, &needs, ret);
}

/* Suggests a similar name if a name is unknown. */
static int fail_command_with_name_hint(struct invocation *inv, int rc)
{
	int status = print_cli_error(&inv->err, rc);
	Gantry__CtlModel *m = NULL;

	if (status == STATUS(NO_SUCH) && (inv->client || !inv->remote) && query_object_names(inv, &m) == 0) {
		_cleanup_free_ char *hint = name_hint_for_unknown_object(inv, m->model);
		if (hint)
			fprintf(stderr, "clusterctl: %s\n", hint);
		gantry__ctl_model__free_unpacked(m, NULL);
	}
	return status;
}

static int run_cli_command(struct invocation *inv)
{
	struct selection s = {0};
	int rc = inv->command->local ? invocation_require_local(inv, inv->command->name) : 0;

	rc = rc ?: selection_resolve(inv, &s);
	if (rc == 0)
		rc = s.several ? bulk_run(inv, &s) : confirm_and_run(inv);
	/* Of several names, only the unknown one gets a hint. */
	if (s.several) {
		inv->args[s.begin] = s.unknown;
		inv->n_args = s.unknown && s.unknown[0] != '@' ? s.begin + 1 : 0;
	}
	rc = rc < 0 ? fail_command_with_name_hint(inv, rc) : rc;
	selection_free(&s);
	return rc;
}

static int print_cli_help(const struct invocation *inv)
{
	struct buf text = {0};

	if (inv->command)
		command_help_for_subcommand(inv->command, &text);
	else
		command_help_overview(&text);
	command_help_print(&text);
	return 0;
}

int main(int argc, char **argv)
{
	struct invocation inv = {0};
	int status;

	signal(SIGPIPE, SIG_IGN); /* a closed connection is an error, not the end of the program */
	int rc = command_parse_argv(argc - 1, argv + 1, &inv, &inv.err);
	if (rc < 0)
		status = print_cli_error(&inv.err, rc);
	else if (inv.version)
		status = cmd_version(&inv);
	else if (inv.help)
		status = print_cli_help(&inv);
	else if (!inv.command->run)
		status = (rc = cmd_help(&inv)) < 0 ? print_cli_error(&inv.err, rc) : 0;
	else {
		inv.remote = inv.socket ? NULL : remote_select(inv.context, inv.host);
		status = run_cli_command(&inv);
	}
	invocation_clear(&inv);
	if (fflush(stdout) != 0 && status == 0)
		status = 1;
	return status;
}
