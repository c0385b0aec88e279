/* help, completion, version. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "proto/model.pb-c.h"

/* Lists all commands that begin with "vol". */
static bool help_group(const char *word, struct buf *text)
{
	size_t len = strlen(word);

	for (size_t i = 0; command_at(i); i++)
		if (strncmp(command_at(i)->name, word, len) == 0 && command_at(i)->name[len] == ' ')
			buf_printf(text, "  %-16s  %s\n", command_at(i)->name, command_at(i)->summary);
	return text->len > 0;
}

int cmd_help(struct invocation *inv)
{
	const struct command *command;
	struct buf text = {0};
	size_t used;

	if (inv->n_args == 0) {
		command_help_all(&text);
		command_help_print(&text);
		return 0;
	}
	if (inv->n_args == 1 && help_group(inv->args[0], &text)) {
		command_help_print(&text);
		return 0;
	}
	int rc = command_find(inv->args, inv->n_args, &command, &used, &inv->err);
	if (rc < 0)
		return rc;
	command_help_one(command, &text);
	command_help_print(&text);
	return 0;
}

int cmd_completion(struct invocation *inv)
{
	struct buf text = {0};

	if (strcmp(inv->args[0], "bash") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "completion is only available for bash, not for '%.40s'", inv->args[0]);
	completion_bash(&text);
	fputs(buf_str(&text), stdout);
	buf_free(&text);
	return 0;
}

int cmd_version(struct invocation *inv)
{
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_object(inv->format, json_pack("{s:s}", "version", GANTRY_VERSION), &inv->err);
	printf("clusterctl %s\n", GANTRY_VERSION);
	return 0;
}
