/* All commands, and the options that they have in common. */
#include "clusterctl/cmd.h"
#include "lib/base/cleanup.h"

const struct command_option command_globals[] = {
	{"output", 'o', "FORMAT", "table, json, yaml or name", ARG_FORMAT},
	{"timeout", 0, "S", "timeout in seconds; default: 30 for answers, none for tasks", ARG_TEXT},
	{"progress", 0, "FORM", "progress of a task: text, all (every report), json (one line each, on stdout) or none",
	 ARG_PROGRESS},
	{"no-wait", 0, NULL, "do not wait for the task; print its number", ARG_NONE},
	{"committed", 0, NULL,
	 "fail if the host has no quorum, instead of answering with possibly outdated information", ARG_NONE},
	{"socket", 0, "PATH", "clusterd's socket on this host", ARG_FILE},
	{"host", 0, "ADDRESS", "(before the command) send it to another host's clusterd, with this host's certificate",
	 ARG_HOST},
	{"help", 'h', NULL, "show help for the command", ARG_NONE},
	{"version", 0, NULL, "print the version", ARG_NONE},
	{NULL},
};

const struct command *command_at(size_t i)
{
	static const struct command *const parts[] = {
		commands_domain, commands_storage, commands_cluster,  commands_device, commands_access,
		commands_backup, commands_notify,  commands_firewall, commands_peer,   commands_takeover};

	for (size_t part = 0; part < ARRAY_SIZE(parts); part++)
		for (const struct command *c = parts[part]; c->name; c++)
			if (i-- == 0)
				return c;
	return NULL;
}
