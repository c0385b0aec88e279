#include "clusterctl/cmdline/help.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/cmdline/lookup.h"
#include "clusterctl/text_wrap.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"
#include "proto/model.pb-c.h"

#define HELP_WIDTH_MAX 80

static void append_options_help(struct buf *out, const struct command_option *options, size_t max)
{
	for (size_t i = 0; i < max && options[i].name; i++) {
		const struct command_option *o = &options[i];
		struct buf left = {0};
		if (o->letter)
			buf_printf(&left, "-%c, ", o->letter);
		buf_printf(&left, "--%s%s%s", o->name, o->value ? " " : "", o->value ? o->value : "");
		buf_printf(out, "  %-26s  %s\n", buf_str(&left), o->help);
		buf_free(&left);
	}
}

void command_help_print(struct buf *text)
{
	struct buf joined = {0}, wrapped = {0};
	size_t width = output_terminal_width();

	text_unwrap_paragraphs(&joined, buf_str(text));
	/* Longer lines are hard to read; a pager gets a width that fits everywhere. */
	text_wrap(&wrapped, buf_str(&joined), width == 0 || width > HELP_WIDTH_MAX ? HELP_WIDTH_MAX : width);
	fputs(buf_str(&wrapped), stdout);
	buf_free(&joined);
	buf_free(&wrapped);
	buf_free(text);
}

void command_help_overview(struct buf *out)
{
	buf_printf(out, "clusterctl manages a cluster of hosts that run virtual machines (domains).\n\nUsage: "
			"clusterctl [OPTIONS] COMMAND [ARGUMENTS] [OPTIONS]\n\nCommands:\n");
	for (size_t i = 0; command_table_get_nth(i); i++)
		buf_printf(out, "  %-16s  %s\n", command_table_get_nth(i)->name, command_table_get_nth(i)->summary);
	buf_printf(out, "\nCommands can be abbreviated if they stay unique: 'clusterctl mig web1 hostB'.\n\nOptions of "
			"every command:\n");
	append_options_help(out, command_globals, SIZE_MAX);
	buf_printf(out, "\nFor details of a command: clusterctl help COMMAND. Manual: man clusterctl.\n");
}

void command_help_for_subcommand(const struct command *command, struct buf *out)
{
	buf_printf(out, "Usage: clusterctl %s%s%s%s\n\n%s.\n", command->name, command->arguments[0] ? " " : "",
		   command->arguments, command->options[0].name ? " [OPTIONS]" : "", command->summary);
	if (command->details)
		buf_printf(out, "\n%s\n", command->details);
	if (command->kinds[0] == ARG_SETTING) {
		_cleanup_free_ char *settings = settings_help_for_all_keys();
		buf_printf(out, "\n%s", settings);
	}
	if (command->xl)
		buf_printf(out, "\nEquivalent for Xen: xl %s\n", command->xl);
	if (command->options[0].name) {
		buf_printf(out, "\nOptions:\n");
		append_options_help(out, command->options, COMMAND_OPTIONS_MAX);
	}
	buf_printf(out, "\nOptions of every command:\n");
	append_options_help(out, command_globals, SIZE_MAX);
}

/* Lists all commands that begin with "vol". */
static bool append_command_group_help(const char *token, struct buf *text)
{
	size_t len = strlen(token);

	for (size_t i = 0; command_table_get_nth(i); i++)
		if (strncmp(command_table_get_nth(i)->name, token, len) == 0 &&
		    command_table_get_nth(i)->name[len] == ' ')
			buf_printf(text, "  %-16s  %s\n", command_table_get_nth(i)->name,
				   command_table_get_nth(i)->summary);
	return text->len > 0;
}

int cmd_help(struct invocation *inv)
{
	const struct command *command;
	struct buf text = {0};
	size_t used;

	if (inv->n_args == 0) {
		command_help_overview(&text);
		command_help_print(&text);
		return 0;
	}
	if (inv->n_args == 1 && append_command_group_help(inv->args[0], &text)) {
		command_help_print(&text);
		return 0;
	}
	int rc = command_find_by_argv(inv->args, inv->n_args, &command, &used, &inv->err);
	if (rc < 0)
		return rc;
	command_help_for_subcommand(command, &text);
	command_help_print(&text);
	return 0;
}
