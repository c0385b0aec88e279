/* The commands of clusterctl. One table has their names, xl's equivalents, arguments, options and help texts; the
 * parser, the help and the completion use it. Everything here is static or belongs to the invocation. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "clusterctl/arg_kind.h"
#include "clusterctl/cmdline/token_list.h"
#include "clusterctl/output.h"
#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

#define COMMAND_OPTIONS_MAX 40

/* How to show the progress of a task: one line that is updated, one line per report, JSON on stdout, or nothing. */
enum progress_form { PROGRESS_TEXT, PROGRESS_ALL, PROGRESS_JSON, PROGRESS_NONE };

struct command_option {
	const char *name;  /* without "--" */
	char letter;	   /* 0: none */
	const char *value; /* name of the value in the help; NULL: a flag */
	const char *help;
	enum arg_kind kind; /* kind of the value */
};

/* How a command takes several objects in place of its first argument (selection.h). min_args, max_args and kinds
 * describe the command for one object. */
enum names_flags {
	NAMES_DOMAINS = 1 << 0,	  /* names, ranges and @labels of domains */
	NAMES_LISTED = 1 << 1,	  /* names and ranges of what `NOUN list` shows */
	NAMES_UNCHECKED = 1 << 2, /* names and ranges that need not be in such a list */
	NAMES_QUERY = 1 << 3,	  /* it changes nothing; the answers make one table or array */
	NAMES_TOGETHER = 1 << 4,  /* it runs once, with all names as its arguments */
	NAMES_IN_TURN = 1 << 5,	  /* it runs for one name after the other */
	/* Without one of these, the names end before the other required arguments. */
	NAMES_THEN_SETTINGS = 1 << 6,	/* they end before a KEY=VALUE */
	NAMES_THEN_FILE = 1 << 7,	/* a file may follow a single name */
	NAMES_THEN_HOST = 1 << 8,	/* a host may follow */
	NAMES_BY_COMMA = 1 << 9,	/* anything may follow, so only commas separate them */
	NAMES_AFTER_FIRST = 1 << 10,	/* they are all arguments but the first */
	NAMES_IN_START_ORDER = 1 << 11, /* it runs for the domains of one start order after the other */
};

/* What a command asks before it destroys something (confirm.h). */
struct command_confirm {
	const char *loss; /* completes "it asks before it ..."; NULL: it never asks */
	/* If set, `loss` and the arguments are the question. Otherwise the loss depends on the cluster's
	 * state, and the command refuses with STATUS_NEEDS_FORCE and a text that names it and --yes. */
	bool always;
	const char *option; /* it asks only with this option; or NULL */
};

struct invocation;

struct command {
	const char *name;      /* such as "list" or "vol create" */
	const char *xl;	       /* the equivalent command of xl or xm, or NULL */
	const char *arguments; /* as shown in the help */
	unsigned min_args, max_args;
	enum arg_kind kinds[3]; /* of the arguments; the last one also applies to all further arguments */
	const char *summary;
	const char *details;				    /* or NULL */
	struct command_option options[COMMAND_OPTIONS_MAX]; /* ends with an option without a name */
	/* Returns 0, a negative errno with inv->err, or the exit status. NULL for `help`, which main() runs. */
	int (*run)(struct invocation *inv);
	unsigned names; /* enum names_flags; 0: one object */
	struct command_confirm confirm;
	bool local; /* it works on the host where it runs, and is refused in a remote context */
};

/* The row of `NOUN show NAME` for a noun whose `list` function ends with cmd_list_or_show(). */
#define COMMAND_SHOW(name_, argument, kind, list, summary_)                                                            \
	.name = name_, .arguments = argument, .min_args = 1, .max_args = 1, .kinds = {kind}, .run = list,              \
	.names = NAMES_UNCHECKED | NAMES_QUERY, .summary = summary_

struct ctl_client;
struct remote;

struct invocation {
	const struct command *command;
	bool has_command_token;		      /* the line has more than options, even if that is no command */
	struct token noun;		      /* if no verb follows it; otherwise "" */
	const struct command_option *implied; /* the first argument is the value of this option; or NULL */
	const char **args;
	size_t n_args;
	const char *values[COMMAND_OPTIONS_MAX]; /* values of command->options; "" for a flag that is given */
	enum output_format format;
	bool format_given;
	bool whole; /* --all-fields: print objects as in the model, with unstable names */
	enum progress_form progress;
	const char *socket, *host, *project, *context;
	struct remote *remote; /* the cluster is reached over HTTPS (remote/remote.h); NULL: through this host */
	uint32_t timeout_s;    /* 0: not given */
	bool no_wait, committed, help, version;
	bool quiet;  /* print errors only */
	bool warned; /* the warning that the answering host has no quorum was printed */
	bool python; /* execute a domain's file as a Python program of xm */
	bool yes;    /* the loss is confirmed, by --yes or on the terminal */
	bool trial;  /* task_run() only checks its command */
	struct ctl_client *client;
	struct err err;
};

/* The tables end with a row without a name. */
extern const struct command commands_domain[], commands_storage[], commands_cluster[], commands_access[],
	commands_backup[], commands_cert[], commands_device[], commands_firewall[], commands_notify[], commands_peer[],
	commands_takeover[], commands_context[];
/* Returns the command with this index, or NULL after the last one. */
const struct command *command_table_get_nth(size_t i);
/* Returns the command with exactly this name, or NULL. */
const struct command *command_table_find(const char *name);
extern const struct command_option command_globals[]; /* ends with an option without a name */

/* Parses the program's arguments (without argv[0]) into inv. Errors are -EINVAL with a message and status 64.
 * inv->command may stay NULL with --help or --version. Free inv with invocation_clear(). */
int command_parse_argv(int argc, char *const *argv, struct invocation *inv, struct err *err);
void invocation_clear(struct invocation *inv);
/* Returns the kind of the argument with this index. */
enum arg_kind command_arg_kind(const struct command *command, size_t i);
/* The same for this command line, whose options and other arguments may change the kind. */
enum arg_kind invocation_arg_kind(const struct invocation *inv, size_t i);
/* Returns the own or global option that "--name[=value]" or "-x" means, or NULL. command may be NULL. */
const struct command_option *command_match_option(const struct command *command, const char *arg);
/* Returns the command's own option of this name, or NULL. */
const struct command_option *command_find_option(const struct command *command, const char *name);
/* Returns an option's value, "" for a flag, or NULL if it is not given. The name has to be in the table. */
const char *invocation_option(const struct invocation *inv, const char *name);
/* Returns whether the option is given. The command need not have it. */
bool invocation_has_option(const struct invocation *inv, const char *name);
/* Returns whether the command is a noun with this verb, for a function that serves several verbs. */
bool invocation_has_verb(const struct invocation *inv, const char *verb);

/* ---- for the commands */
/* Returns the connection to clusterd, which the first call creates. It belongs to inv. Fails like ctl_client_new(). */
int invocation_get_ctl_client(struct invocation *inv, struct ctl_client **ret);
/* Ends it; the next call of invocation_get_ctl_client() creates a new one. */
void invocation_close_ctl_client(struct invocation *inv);
/* For a command that changes the host that answers: no other one may stand in. Call it before connecting. */
void invocation_disable_fallback(struct invocation *inv);
/* Creates a further connection. Fails like ctl_client_new(). Owner of *ret: caller. */
int invocation_new_ctl_client(const struct invocation *inv, struct ctl_client **ret, struct err *err);
/* Sends a request on the invocation's connection. Fails like ctl_call(). Owner of *ret: caller. */
int invocation_call(struct invocation *inv, Gantry__CtlMessage *request, Gantry__CtlMessage__BodyCase want,
		    Gantry__CtlMessage **ret);
/* Returns whether the clusterd of this machine answers, so that both see the same files. */
bool invocation_is_on_host(const struct invocation *inv);
/* For `what`, which works on the host where it runs. -EINVAL: the context is a remote one. */
int invocation_require_local(struct invocation *inv, const char *what);
