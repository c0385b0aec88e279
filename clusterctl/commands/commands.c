/* Joins the tables of commands, and has those about clusterctl itself. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/cmdline/completion.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

static int cmd_completion(struct invocation *inv)
{
	struct buf text = {0};

	if (strcmp(inv->args[0], "bash") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "completion is only available for bash, not for '%.40s'", inv->args[0]);
	completion_bash_script(&text);
	fputs(buf_str(&text), stdout);
	buf_free(&text);
	return 0;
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
	 .arguments = "bash",
	 .min_args = 1,
	 .max_args = 1,
	 .kinds = {ARG_CHOICE},
	 .run = cmd_completion,
	 .summary = "Print a shell script that completes commands and names"},
	{.name = "help",
	 .xl = "help",
	 .arguments = "[COMMAND]",
	 .max_args = 2,
	 .kinds = {ARG_TOPIC},
	 .summary = "List the commands, or explain one",
	 .options = {{"long", 0, NULL, "(xl) ignored: the help is always complete", ARG_NONE}}},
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
