/* Joins the tables of commands, and has those about clusterctl itself. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

static const char completion_bash[] = {
#embed "clusterctl/cmdline/completion_bash.bash" suffix(, 0)
};
static const char completion_zsh[] = {
#embed "clusterctl/cmdline/completion_zsh.zsh" suffix(, 0)
};
static const char completion_fish[] = {
#embed "clusterctl/cmdline/completion_fish.fish" suffix(, 0)
};

static int cmd_completion(struct invocation *inv)
{
	static const struct {
		const char *shell, *script;
	} shells[] = {{"bash", completion_bash}, {"zsh", completion_zsh}, {"fish", completion_fish}};

	for (size_t i = 0; i < ARRAY_SIZE(shells); i++)
		if (strcmp(inv->args[0], shells[i].shell) == 0) {
			fputs(shells[i].script, stdout);
			return 0;
		}
	return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
			      "there is no completion for '%.40s': use bash, zsh or fish", inv->args[0]);
}

int cmd_version(struct invocation *inv)
{
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, json_pack("{s:s}", "version", GANTRY_VERSION), &inv->err);
	printf("clusterctl %s\n", GANTRY_VERSION);
	return 0;
}

static const struct command commands_builtin[] = {
	{.name = "completion",
	 .arguments = "bash|zsh|fish",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_CHOICE},
	 .run = cmd_completion,
	 .summary = "Print a shell script that completes commands and names",
	 .details = "The package installs all three. Without it, load one in the shell's startup file:\n\n"
		    "  source <(clusterctl completion bash)\n"
		    "  source <(clusterctl completion zsh)\n"
		    "  clusterctl completion fish | source"},
	{.name = "help",
	 .xl = "help",
	 .arguments = "[SUBJECT|NOUN|COMMAND|TOOL]",
	 .max_args = 3,
	 .kinds = {ARG_TOPIC},
	 .summary = "Explain a subject or a command",
	 .options = {{"all", 'a', NULL, "list all commands, by subject", ARG_NONE},
		     {"long", 0, NULL, "(xl) the same as --all", ARG_NONE}}},
	{.name = "version", .arguments = "", .run = cmd_version, .summary = "Print the version"},
	{.name = NULL}};

const struct command *command_table_get_nth(size_t i)
{
	static const struct command *const parts[] = {
		commands_domain,   commands_storage, commands_cluster,	commands_device, commands_access,
		commands_backup,   commands_notify,  commands_firewall, commands_peer,	 commands_cert,
		commands_takeover, commands_context, commands_builtin};

	for (size_t part = 0; part < ARRAY_SIZE(parts); part++)
		for (const struct command *c = parts[part]; c->name; c++)
			if (i-- == 0)
				return c;
	return NULL;
}

const struct command *command_table_find(const char *name)
{
	const struct command *c;

	for (size_t i = 0; (c = command_table_get_nth(i)); i++)
		if (strcmp(c->name, name) == 0)
			break;
	return c;
}
