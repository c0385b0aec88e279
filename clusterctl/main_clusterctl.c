/* clusterctl: runs one command and returns one exit status. Data go to stdout, everything else to stderr. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterctl/bulk.h"
#include "clusterctl/cmd.h"
#include "clusterctl/cmdline/completion.h"
#include "clusterctl/cmdline/help.h"
#include "clusterctl/cmdline/lookup.h"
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

/* Makes "pool list" of "list pools". Returns false for commands that change something. */
static bool swap_verb_and_noun(struct invocation *inv, const struct command *meant)
{
	if (!token_list_matches("list show", inv->command->name) || inv->n_args <= meant->min_args ||
	    (inv->n_args - 1 > meant->max_args && !meant->names))
		return false;
	memmove(inv->args, inv->args + 1, --inv->n_args * sizeof(*inv->args));
	inv->args[inv->n_args] = NULL;
	if (meant != inv->command)
		memset(inv->values, 0, sizeof(inv->values));
	inv->command = meant;
	inv->err = (struct err){0};
	return true;
}

static int run_cli_command(struct invocation *inv)
{
	const struct command *meant = inv->n_args ? lookup_verb_and_noun(inv->command->name, inv->args[0]) : NULL;
	struct selection s = {0};
	int rc = inv->command->local ? invocation_require_local(inv, inv->command->name) : 0;

	rc = rc ?: selection_resolve(inv, &s);
	if (rc == 0)
		rc = s.several ? bulk_run(inv, &s) : confirm_and_run(inv);
	/* The first argument is a noun only if there is no domain of that name. */
	bool is_noun = meant && rc < 0 && err_exit_status(&inv->err, rc) == STATUS(NO_SUCH) &&
		       (!s.several || (s.unknown && strcmp(s.unknown, inv->args[0]) == 0));
	if (is_noun && swap_verb_and_noun(inv, meant)) {
		selection_free(&s);
		return run_cli_command(inv);
	}
	/* Of several names, only the unknown one gets a hint. */
	if (s.several) {
		inv->args[s.begin] = s.unknown;
		inv->n_args = s.unknown && s.unknown[0] != '@' ? s.begin + 1 : 0;
	}
	rc = rc < 0 ? fail_command_with_name_hint(inv, rc) : rc;
	if (is_noun && meant != inv->command)
		fprintf(stderr, "clusterctl: did you mean 'clusterctl %s %s'?\n", meant->name, meant->arguments);
	selection_free(&s);
	return rc;
}

static int print_cli_help(struct invocation *inv)
{
	struct buf text = {0};
	int rc = help_write(inv, output_terminal_width(), &text);

	fputs(buf_str(&text), stdout);
	buf_free(&text);
	return rc < 0 ? print_cli_error(&inv->err, rc) : 0;
}

int main(int argc, char **argv)
{
	struct invocation inv = {.help = argc == 1};
	int status;

	signal(SIGPIPE, SIG_IGN); /* a closed connection is an error, not the end of the program */
	if (argc == 4 && strcmp(argv[1], COMPLETION_COMMAND) == 0)
		return completion_run(argv[2], argv[3]);
	int rc = command_parse_argv(argc - 1, argv + 1, &inv, &inv.err);
	if (rc < 0)
		status = print_cli_error(&inv.err, rc);
	else if (inv.version)
		status = cmd_version(&inv);
	else if (inv.help || !inv.command->run)
		status = print_cli_help(&inv) ?: argc == 1 ? STATUS(USAGE) : 0;
	else {
		inv.remote = inv.socket ? NULL : remote_select(inv.context, inv.host);
		status = run_cli_command(&inv);
	}
	invocation_clear(&inv);
	if (fflush(stdout) != 0 && status == 0)
		status = 1;
	return status;
}
