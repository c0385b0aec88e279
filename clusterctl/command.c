/* Parses the command line. */
#include <errno.h>
#include <string.h>

#include "clusterctl/cmdline/lookup.h"
#include "clusterctl/cmdline/other_tools.h"
#include "clusterctl/command.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/units.h"
#include "proto/model.pb-c.h"

static int parse_progress_option(const char *value, enum progress_form *ret, struct err *err)
{
	static const char *const tokens[] = {
		[PROGRESS_TEXT] = "text", [PROGRESS_ALL] = "all", [PROGRESS_JSON] = "json", [PROGRESS_NONE] = "none"};

	for (size_t i = 0; i < ARRAY_SIZE(tokens); i++)
		if (strcmp(value, tokens[i]) == 0) {
			*ret = (enum progress_form)i;
			return 0;
		}
	return err_set_status(err, EINVAL, STATUS(USAGE), "invalid --progress '%.40s': use text, all, json or none",
			      value);
}

static int set_global_cli_option(struct invocation *inv, const struct command_option *option, const char *value,
				 struct err *err)
{
	uint64_t number;
	int rc = 0;

	if (strcmp(option->name, "output") == 0) {
		rc = output_format_parse(value, &inv->format, err);
		inv->format_given = true;
	} else if (strcmp(option->name, "socket") == 0) {
		inv->socket = value;
	} else if (strcmp(option->name, "context") == 0) {
		inv->context = value;
	} else if (strcmp(option->name, "host") == 0) {
		inv->host = value;
	} else if (strcmp(option->name, "project") == 0) {
		if (!*value)
			return err_set_status(err, EINVAL, STATUS(USAGE), "--project needs the name of a project");
		inv->project = value;
	} else if (strcmp(option->name, "timeout") == 0) {
		rc = units_parse_number("--timeout", value, 1, 1000000, &number, err);
		inv->timeout_s = rc == 0 ? (uint32_t)number : 0;
	} else if (strcmp(option->name, "progress") == 0) {
		rc = parse_progress_option(value, &inv->progress, err);
	} else if (strcmp(option->name, "all-fields") == 0) {
		inv->whole = true;
	} else if (strcmp(option->name, "no-wait") == 0) {
		inv->no_wait = true;
	} else if (strcmp(option->name, "yes") == 0) {
		inv->yes = true;
	} else if (strcmp(option->name, "committed") == 0) {
		inv->committed = true;
	} else if (strcmp(option->name, "help") == 0) {
		inv->help = true;
	} else {
		inv->version = true;
	}
	return rc;
}

static const struct command_option *find_cli_option(const struct command_option *options, size_t max, const char *name,
						    size_t len, char letter)
{
	for (size_t i = 0; i < max && options[i].name; i++)
		if (letter ? options[i].letter == letter
			   : strlen(options[i].name) == len && strncmp(options[i].name, name, len) == 0)
			return &options[i];
	return NULL;
}

static const struct command_option *match_option_in(const struct command_option *options, const char *arg)
{
	return arg[1] == '-' ? find_cli_option(options, COMMAND_OPTIONS_MAX, arg + 2, strcspn(arg + 2, "="), 0)
			     : find_cli_option(options, COMMAND_OPTIONS_MAX, "", 0, arg[1]);
}

static const struct command_option *match_own_option(const struct command *command, const char *arg)
{
	return command ? match_option_in(command->options, arg) ?: lookup_option_synonym(command, arg) : NULL;
}

const struct command_option *command_match_option(const struct command *command, const char *arg)
{
	return match_own_option(command, arg) ?: match_option_in(command_globals, arg);
}

struct parse {
	int argc, at;
	char *const *argv;
	struct invocation *inv;
	struct err *err;
	bool dry_run; /* --help or --version before the command */
};

/* Parses an option: "--name", "--name=value", "-x", "-x value" or "-xvalue". */
static int parse_cli_single_option(struct parse *p, const char *arg)
{
	const char *value = NULL;
	bool is_long = arg[1] == '-';
	const char *name = is_long ? arg + 2 : arg + 1;
	size_t len = is_long ? strcspn(name, "=") : 1;
	const struct command *command = p->inv->command;
	const struct command_option *own = match_own_option(command, arg), *option = command_match_option(command, arg);
	const char *hint = command ? other_tools_option_hint(command->name, arg) : NULL;
	if (!option && hint)
		return err_set_status(p->err, EINVAL, STATUS(USAGE), "%s has no option '%.40s': %s", command->name, arg,
				      hint);
	if (!option)
		return err_set_status(p->err, EINVAL, STATUS(USAGE),
				      "%s%sunknown option '%.40s'; see 'clusterctl help%s%s'",
				      command ? command->name : "", command ? ": " : "", arg, command ? " " : "",
				      command ? command->name : "");
	if (name[len] != '\0')
		value = is_long ? name + len + 1 : name + len;
	if (!option->value && value)
		return err_set_status(p->err, EINVAL, STATUS(USAGE), "option '%.40s': --%s has no value", arg,
				      option->name);
	if (option->value && !value) {
		if (p->at + 1 >= p->argc)
			return err_set_status(p->err, EINVAL, STATUS(USAGE), "option --%s needs a value: --%s %s",
					      option->name, option->name, option->value);
		value = p->argv[++p->at];
	}
	if (own) {
		p->inv->values[own - command->options] = value ? value : "";
		return 0;
	}
	return set_global_cli_option(p->inv, option, value, p->err);
}

/* Parses argv[at], which is an option or several letters, all of which except the last are flags: -pc. */
static int parse_cli_option(struct parse *p)
{
	const struct command *command = p->inv->command;
	const char *arg = p->argv[p->at];

	for (; arg[1] != '-' && arg[1] != '\0' && arg[2] != '\0'; arg++) {
		const struct command_option *own =
			command ? find_cli_option(command->options, COMMAND_OPTIONS_MAX, "", 0, arg[1]) : NULL;
		const struct command_option *next =
			command ? find_cli_option(command->options, COMMAND_OPTIONS_MAX, "", 0, arg[2]) : NULL;
		if (!own || own->value || !next)
			break;
		p->inv->values[own - command->options] = "";
	}
	return parse_cli_single_option(p, arg);
}

static bool is_cli_option(const char *arg)
{
	return arg[0] == '-' && arg[1] != '\0';
}

/* Accepts xl's options before the command: -N, -v (may be repeated), -t, -T, -f. The last three have no effect. */
static bool parse_xl_flags(struct parse *p)
{
	const char *letters = p->argv[p->at] + 1;

	if (letters[strspn(letters, "vNtTf")] != '\0')
		return false;
	if (strchr(letters, 'v'))
		p->inv->progress = PROGRESS_ALL;
	p->dry_run |= strchr(letters, 'N') != NULL;
	return true;
}

/* Handles xl -N COMMAND like clusterctl COMMAND -N. */
static int apply_xl_dry_run_flag(struct parse *p)
{
	const struct command *command = p->inv->command;
	const struct command_option *option =
		find_cli_option(command->options, COMMAND_OPTIONS_MAX, "dry-run", strlen("dry-run"), 0);

	if (!option)
		return err_set_status(p->err, EINVAL, STATUS(USAGE), "%s has no --dry-run", command->name);
	p->inv->values[option - command->options] = "";
	return 0;
}

/* Parses the options before the command, then the command's words. */
static int parse_cli_command(struct parse *p)
{
	const char *tokens[LOOKUP_TOKENS_MAX];
	size_t n = 0;
	int rc = 0;

	for (; rc == 0 && p->at < p->argc && is_cli_option(p->argv[p->at]); p->at++)
		rc = parse_xl_flags(p) ? 0 : parse_cli_option(p);
	while (p->at + (int)n < p->argc && n < LOOKUP_TOKENS_MAX && !is_cli_option(p->argv[p->at + (int)n])) {
		tokens[n] = p->argv[p->at + (int)n];
		n++;
	}
	if (rc < 0 || n == 0)
		return rc;
	p->inv->has_command_token = true;
	int used = lookup_command(tokens, n, p->inv, p->err);
	if (used < 0) {
		p->inv->help |= token_list_matches("-h --help", p->argv[p->argc - 1]);
		return p->inv->help && *p->inv->noun.text ? 0 : used;
	}
	p->at += used;
	return p->dry_run ? apply_xl_dry_run_flag(p) : 0;
}

/* Makes "restore --backup X" of "backup restore X". */
static int apply_implied_option(struct invocation *inv, struct err *err)
{
	if (inv->n_args != 1)
		return err_set_status(err, EINVAL, STATUS(USAGE), "%s: name one %s", inv->command->name,
				      inv->implied->value);
	inv->values[inv->implied - inv->command->options] = inv->args[0];
	inv->args[--inv->n_args] = NULL;
	inv->implied = NULL;
	return 0;
}

static int refuse_argument_count(const struct invocation *inv, struct err *err)
{
	const struct command *c = inv->command;
	struct buf advice = {0};

	if (c->max_args == 0)
		other_tools_explain_verb(&advice, c->name, "\n  ");
	int rc = err_set_status(err, EINVAL, STATUS(USAGE), "%s: %s; usage: clusterctl %s %s%s", c->name,
				inv->n_args < c->min_args ? "missing argument" : "too many arguments", c->name,
				c->arguments, buf_str(&advice));
	buf_free(&advice);
	return rc;
}

int command_parse_argv(int argc, char *const *argv, struct invocation *inv, struct err *err)
{
	struct parse p = {.argc = argc, .argv = argv, .inv = inv, .err = err};
	int rc = parse_cli_command(&p);
	bool plain = false;

	if (rc < 0 || !inv->command) {
		if (rc == 0 && !inv->help && !inv->version)
			rc = err_set_status(err, EINVAL, STATUS(USAGE), "no command given; see 'clusterctl help'");
		return rc;
	}
	inv->args = mem_alloc(((size_t)argc + 1) * sizeof(*inv->args));
	for (; rc == 0 && p.at < argc; p.at++) {
		if (!plain && strcmp(argv[p.at], "--") == 0)
			plain = true;
		else if (!plain && is_cli_option(argv[p.at]))
			rc = parse_cli_option(&p);
		else
			inv->args[inv->n_args++] = argv[p.at];
	}
	if (rc < 0 || inv->help || inv->version)
		return rc;
	if (inv->n_args < inv->command->min_args ||
	    (inv->n_args > inv->command->max_args && (!inv->command->names || inv->command->names & NAMES_BY_COMMA)))
		return refuse_argument_count(inv, err);
	return inv->implied ? apply_implied_option(inv, err) : 0;
}

const struct command_option command_globals[] = {
	{"output", 'o', "FORMAT", "table, json, yaml or name", ARG_FORMAT},
	{"all-fields", 0, NULL, "with json or yaml: print the internal objects, whose fields may change", ARG_NONE},
	{"timeout", 0, "S", "timeout in seconds; default: 30 for answers, none for tasks", ARG_TEXT},
	{"progress", 0, "FORM", "progress of a task: text, all (every report), json (one line each, on stdout) or none",
	 ARG_PROGRESS},
	{"yes", 'y', NULL, "do not ask before data are destroyed", ARG_NONE},
	{"no-wait", 0, NULL, "do not wait for the task; print its number", ARG_NONE},
	{"committed", 0, NULL,
	 "fail if the host has no quorum, instead of answering with possibly outdated information", ARG_NONE},
	{"project", 0, "PROJECT", "the project of new domains and volumes, of a list, or of a role", ARG_PROJECT},
	{"context", 0, "NAME", "the cluster, from 'context list'; local: that of this host", ARG_CONTEXT},
	{"socket", 0, "PATH", "clusterd's socket on this host", ARG_FILE},
	{"host", 0, "ADDRESS", "(before the command) send it to this host of the cluster", ARG_HOST},
	{"help", 'h', NULL, "show help for the command", ARG_NONE},
	{"version", 0, NULL, "print the version", ARG_NONE},
	{NULL},
};
