#include <errno.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/command.h"
#include "clusterctl/text_wrap.h"
#include "clusterctl/xl_commands.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "proto/model.pb-c.h"

/* Finds the n-th word of a command's name; returns its length, or 0 if there is none. */
static size_t nth_token_of_cli_command(const struct command *command, size_t n, const char **ret)
{
	const char *p = command->name;

	for (; n > 0 && *p != '\0'; n--) {
		p += strcspn(p, " ");
		p += strspn(p, " ");
	}
	*ret = p;
	return strcspn(p, " ");
}

enum match { MATCH_NO, MATCH_PREFIX, MATCH_EXACT };

static enum match match_cli_command_token(const struct command *command, size_t n, const char *token)
{
	const char *have;
	size_t len = nth_token_of_cli_command(command, n, &have), want = strlen(token);

	if (len < want || want == 0 || strncmp(have, token, want) != 0)
		return MATCH_NO;
	return len == want ? MATCH_EXACT : MATCH_PREFIX;
}

/* Finds the one command whose word n matches, among those that share the first n words of `like` (NULL: among all).
 * Lists candidates if there are several or none. */
static const struct command *find_cli_command_by_token(const struct command *like, size_t n, const char *token,
						       struct buf *candidates)
{
	const struct command *found = NULL, *last = NULL;
	bool several = false;
	const char *have, *first_have;

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);
		if (like) {
			size_t len = nth_token_of_cli_command(like, 0, &first_have);
			if (nth_token_of_cli_command(c, 0, &have) != len || strncmp(have, first_have, len) != 0)
				continue;
		}
		enum match match = match_cli_command_token(c, n, token);
		if (match == MATCH_EXACT)
			return c;
		size_t len = nth_token_of_cli_command(c, n, &have);
		if (len == 0 || (match == MATCH_NO && !like))
			continue;
		bool same = last && nth_token_of_cli_command(last, n, &first_have) == len &&
			    strncmp(have, first_have, len) == 0;
		if (!same)
			buf_printf(candidates, "%s%.*s", candidates->len ? ", " : "", (int)len, have);
		if (match == MATCH_PREFIX) {
			several = several || (found && !same);
			found = found ? found : c;
		}
		last = c;
	}
	return several ? NULL : found;
}

/* Common longer forms of short words, and the abbreviations that xl's users type. */
static const char *resolve_command_alias(const char *token)
{
	if (strcmp(token, "l") == 0 || strcmp(token, "li") == 0)
		return "list";
	if (strcmp(token, "con") == 0)
		return "console";
	return strcmp(token, "volume") == 0 ? "vol" : token;
}

/* Returns the verb that other tools' "add" or "remove" stands for, or NULL. */
static const char *canonical_cli_verb(const char *verb)
{
	return strcmp(verb, "add") == 0 ? "create" : strcmp(verb, "remove") == 0 ? "delete" : NULL;
}

/* Finds a command by the name that Xen's users know. */
static int find_xl_command(const char *token, const struct command **ret, struct err *err)
{
	const char *here = xl_command_equivalent(token), *hint = xl_command_hint(token);

	for (size_t i = 0; here && command_table_get_nth(i); i++)
		if (strcmp(command_table_get_nth(i)->name, here) == 0) {
			*ret = command_table_get_nth(i);
			return 0;
		}
	for (size_t i = 0; !hint && command_table_get_nth(i); i++)
		if (str_is_typo_of(token, command_table_get_nth(i)->name))
			return err_set_status(err, EINVAL, STATUS(USAGE), "unknown command '%.40s'; did you mean '%s'?",
					      token, command_table_get_nth(i)->name);
	return err_set_status(err, EINVAL, STATUS(USAGE), "unknown command '%.40s'%s%s", token,
			      hint ? ": " : "; see 'clusterctl help'", hint ? hint : "");
}

int command_find_by_argv(const char *const *tokens, size_t n, const struct command **ret, size_t *ret_used,
			 struct err *err)
{
	struct buf candidates = {0};
	const struct command *first = find_cli_command_by_token(NULL, 0, resolve_command_alias(tokens[0]), &candidates),
			     *second;
	const char *second_name;
	int rc = 0;

	if (!first) {
		rc = candidates.len ? err_set_status(err, EINVAL, STATUS(USAGE), "'%.40s' is ambiguous: %s", tokens[0],
						     buf_str(&candidates))
				    : find_xl_command(tokens[0], ret, err);
		*ret_used = rc == 0 ? 1 : *ret_used;
		buf_free(&candidates);
		return rc;
	}
	buf_free(&candidates);
	if (nth_token_of_cli_command(first, 1, &second_name) == 0) {
		*ret = first;
		*ret_used = 1;
		return 0;
	}
	const char *group;
	int group_len = (int)nth_token_of_cli_command(first, 0, &group);
	second = find_cli_command_by_token(first, 1, n > 1 ? tokens[1] : "", &candidates);
	if (!second && n > 1 && canonical_cli_verb(tokens[1])) {
		buf_free(&candidates);
		second = find_cli_command_by_token(first, 1, canonical_cli_verb(tokens[1]), &candidates);
	}
	if (!second && n > 1)
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "unknown command '%.*s %.40s'; use one of: %s",
				    group_len, group, tokens[1], buf_str(&candidates));
	else if (!second)
		rc = err_set_status(err, EINVAL, STATUS(USAGE), "'%.*s' needs one of: %s", group_len, group,
				    buf_str(&candidates));
	buf_free(&candidates);
	if (rc < 0)
		return rc;
	*ret = second;
	*ret_used = 2;
	return 0;
}

/* ---- options */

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
	const struct command_option *own = NULL, *option;

	if (command)
		own = find_cli_option(command->options, COMMAND_OPTIONS_MAX, name, len, is_long ? 0 : *name);
	option = own ? own : find_cli_option(command_globals, SIZE_MAX, name, len, is_long ? 0 : *name);
	const char *hint = command ? xl_option_hint(command->name, arg) : NULL;
	if (!option && hint)
		return err_set_status(p->err, EINVAL, STATUS(USAGE), "%s has no option '%s': %s", command->name, arg,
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
	const char *tokens[COMMAND_TOKENS_MAX];
	size_t n = 0, used;
	int rc = 0;

	for (; rc == 0 && p->at < p->argc && is_cli_option(p->argv[p->at]); p->at++)
		rc = parse_xl_flags(p) ? 0 : parse_cli_option(p);
	while (p->at + (int)n < p->argc && n < COMMAND_TOKENS_MAX && !is_cli_option(p->argv[p->at + (int)n])) {
		tokens[n] = p->argv[p->at + (int)n];
		n++;
	}
	if (rc < 0 || n == 0)
		return rc;
	rc = command_find_by_argv(tokens, n, &p->inv->command, &used, p->err);
	p->at += rc < 0 ? 0 : (int)used;
	return rc == 0 && p->dry_run ? apply_xl_dry_run_flag(p) : rc;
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
	if (inv->n_args < inv->command->min_args || inv->n_args > inv->command->max_args)
		return err_set_status(err, EINVAL, STATUS(USAGE), "%s: %s; usage: clusterctl %s %s", inv->command->name,
				      inv->n_args < inv->command->min_args ? "missing argument" : "too many arguments",
				      inv->command->name, inv->command->arguments);
	return 0;
}

/* ---- Help */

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

/* ---- Completion for bash. The script contains all words and options, and runs clusterctl for names. */

static const char *bash_completer_for_arg_kind(enum arg_kind kind)
{
	switch (kind) {
	case ARG_FILE:
		return "_clusterctl_files";
	case ARG_DOMAIN:
		return "_clusterctl_ask list";
	case ARG_HOST:
		return "_clusterctl_ask host list";
	case ARG_POOL:
		return "_clusterctl_ask pool list";
	case ARG_VOLUME:
		return "_clusterctl_ask vol list";
	case ARG_IMAGE:
		return "_clusterctl_ask image list";
	case ARG_DISK:
		return "_clusterctl_ask block-list \"$first\"";
	case ARG_NIC:
		return "_clusterctl_ask network-list \"$first\"";
	case ARG_SNAPSHOT:
		return "_clusterctl_ask snapshot list \"$first\"";
	case ARG_RULE_SET:
		return "_clusterctl_ask fw list";
	case ARG_DIRECTION:
		return "_clusterctl_words \"in out infra spoof\"";
	case ARG_CONTEXT:
		return "_clusterctl_ask context list";
	case ARG_TASK:
		return "_clusterctl_ask task list";
	case ARG_COMMAND:
		return "_clusterctl_words \"$_clusterctl_commands\"";
	case ARG_READY:
		return "_clusterctl_words \"running agent time port:\"";
	case ARG_ISOLATION:
		return "_clusterctl_words \"stop leave\"";
	case ARG_YES_NO:
		return "_clusterctl_words \"yes no\"";
	case ARG_SETTING:
		return "_clusterctl_words \"$_clusterctl_settings\"";
	case ARG_PLANE:
		return "_clusterctl_words \"secure direct\"";
	case ARG_COMPRESSION:
		return "_clusterctl_words \"off zstd auto\"";
	case ARG_PROGRESS:
		return "_clusterctl_words \"text all json none\"";
	case ARG_ON_OFF:
		return "_clusterctl_words \"on off\"";
	case ARG_TRIGGER:
		return "_clusterctl_words \"nmi reset power sleep s3resume\"";
	case ARG_VOLUME_FORMAT:
		return "_clusterctl_words \"raw qcow2\"";
	case ARG_IMAGE_FORMAT:
		return "_clusterctl_words \"qcow2 raw vmdk vhdx vdi vpc\"";
	case ARG_ACCEL:
		return "_clusterctl_words \"auto kvm tcg\"";
	case ARG_CONSOLE:
		return "_clusterctl_words \"pv serial\"";
	case ARG_DOMAIN_FORMAT:
		return "_clusterctl_words \"xl xml json ova\"";
	case ARG_FORMAT:
		return "_clusterctl_words \"table json yaml name\"";
	default:
		return "COMPREPLY=()";
	}
}

static void append_bash_completion_options(struct buf *out, const struct command_option *options, size_t max,
					   bool valued)
{
	for (size_t i = 0; i < max && options[i].name; i++)
		if (!valued || options[i].value)
			buf_printf(out, "%s--%s", out->len ? " " : "", options[i].name);
}

/* Collects the distinct first words, or the second words of a group. */
static void append_cli_subcommand_names(struct buf *out, const char *below)
{
	size_t below_len = below ? strcspn(below, " ") : 0;
	const char *last = "";
	size_t last_len = 0;

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		size_t len = strcspn(name, " ");
		if (below) {
			if (len != below_len || strncmp(name, below, len) != 0)
				continue;
			buf_printf(out, "%s%s", out->len ? " " : "", name + len + 1);
		} else if (len != last_len || strncmp(name, last, len) != 0) {
			buf_printf(out, "%s%.*s", out->len ? " " : "", (int)len, name);
			last = name;
			last_len = len;
		}
	}
}

static void append_bash_command_completion(struct buf *out, const struct command *c)
{
	struct buf names = {0};

	append_bash_completion_options(&names, c->options, COMMAND_OPTIONS_MAX, false);
	append_bash_completion_options(&names, command_globals, SIZE_MAX, false);
	buf_printf(out, "\t\"%s\")\n\t\toptions=\"%s\"\n", c->name, buf_str(&names));
	buf_free(&names);
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && c->options[i].name; i++)
		if (c->options[i].value)
			buf_printf(out, "\t\t[ \"$previous\" = --%s ] && { %s; return; }\n", c->options[i].name,
				   bash_completer_for_arg_kind(c->options[i].kind));
	buf_printf(out, "\t\tcase $n in\n");
	for (size_t i = 0; i < 3; i++)
		buf_printf(out, "\t\t%s) argument='%s' ;;\n",
			   i == 0   ? "0"
			   : i == 1 ? "1"
				    : "*",
			   bash_completer_for_arg_kind(c->kinds[i]));
	buf_printf(out, "\t\tesac ;;\n");
}

static void append_bash_subcommand_cases(struct buf *out)
{
	const char *last = "";

	buf_printf(out, "\tcase $verb in\n");
	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		size_t len = strcspn(name, " ");
		struct buf tokens = {0};
		if (name[len] == '\0' || strncmp(name, last, len + 1) == 0)
			continue;
		last = name;
		append_cli_subcommand_names(&tokens, name);
		buf_printf(out, "\t%.*s) _clusterctl_words \"%s\"; return ;;\n", (int)len, name, buf_str(&tokens));
		buf_free(&tokens);
	}
	buf_printf(out, "\tesac\n");
}

static const char helpers[] =
	"_clusterctl_words() { COMPREPLY=($(compgen -W \"$1\" -- \"$current\")); }\n"
	"_clusterctl_ask() { _clusterctl_words \"$(clusterctl \"$@\" -o name --timeout 2 2>/dev/null)\"; }\n"
	"_clusterctl_files() { compopt -o filenames 2>/dev/null; COMPREPLY=($(compgen -f -- \"$current\")); }\n";

/* The script finds the command's words, its first argument, and the number of arguments before the cursor. */
static const char scan[] =
	"_clusterctl() {\n"
	"\tlocal current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD-1]} verb= first= options= "
	"argument= n=-1 i word skip=\n"
	"\tCOMPREPLY=()\n"
	"\tfor ((i = 1; i < COMP_CWORD; i++)); do\n"
	"\t\tword=${COMP_WORDS[i]}\n"
	"\t\tif [ -n \"$skip\" ]; then skip=; continue; fi\n"
	"\t\tcase $word in\n"
	"\t\t-*=*) continue ;;\n"
	"\t\t-*) [[ \" $_clusterctl_valued \" == *\" $word \"* ]] && skip=1; continue ;;\n"
	"\t\tesac\n"
	"\t\tif [ -z \"$verb\" ]; then verb=$word; [[ \" $_clusterctl_groups \" == *\" $word \"* ]] || n=0\n"
	"\t\telif [ $n -lt 0 ]; then verb=\"$verb $word\"; n=0\n"
	"\t\telse n=$((n + 1)); first=${first:-$word}; fi\n"
	"\tdone\n";

static void append_bash_completion_lists(struct buf *out)
{
	struct buf tokens = {0}, groups = {0}, valued = {0}, settings = {0};
	const char *last = "";

	append_cli_subcommand_names(&tokens, NULL);
	append_bash_completion_options(&valued, command_globals, SIZE_MAX, true);
	buf_printf(&valued, " -o");
	for (size_t i = 0; command_table_get_nth(i); i++) {
		const char *name = command_table_get_nth(i)->name;
		size_t len = strcspn(name, " ");
		append_bash_completion_options(&valued, command_table_get_nth(i)->options, COMMAND_OPTIONS_MAX, true);
		if (name[len] != '\0' && strncmp(name, last, len + 1) != 0) {
			buf_printf(&groups, "%s%.*s", groups.len ? " " : "", (int)len, name);
			last = name;
		}
	}
	for (Gantry__SettingKey key = 1; settings_key_name(key); key++)
		buf_printf(&settings, "%s%s=", key > 1 ? " " : "", settings_key_name(key));
	buf_printf(out,
		   "_clusterctl_commands=\"%s\"\n_clusterctl_groups=\"%s\"\n_clusterctl_valued=\"%s\"\n_clusterctl_"
		   "settings=\"%s\"\n",
		   buf_str(&tokens), buf_str(&groups), buf_str(&valued), buf_str(&settings));
	buf_free(&tokens);
	buf_free(&groups);
	buf_free(&valued);
	buf_free(&settings);
}

void completion_bash_script(struct buf *out)
{
	struct buf names = {0};

	buf_printf(out, "# bash completion for clusterctl %s\n", GANTRY_VERSION);
	append_bash_completion_lists(out);
	buf_printf(out, "%s%s", helpers, scan);
	append_bash_completion_options(&names, command_globals, SIZE_MAX, false);
	buf_printf(out, "\tif [ -z \"$verb\" ]; then _clusterctl_words \"$_clusterctl_commands %s\"; return; fi\n",
		   buf_str(&names));
	buf_free(&names);
	buf_printf(out, "\tif [ $n -lt 0 ]; then\n");
	append_bash_subcommand_cases(out);
	buf_printf(out, "\tfi\n\tcase $verb in\n");
	for (size_t i = 0; command_table_get_nth(i); i++)
		append_bash_command_completion(out, command_table_get_nth(i));
	buf_printf(out, "\tesac\n\tcase $previous in\n\t--context) %s; return ;;\n",
		   bash_completer_for_arg_kind(ARG_CONTEXT));
	buf_printf(out,
		   "\t-o|--output) %s; return ;;\n\t--timeout) return ;;\n\t--socket) %s; return ;;\n\t--progress) %s; "
		   "return ;;\n",
		   bash_completer_for_arg_kind(ARG_FORMAT), bash_completer_for_arg_kind(ARG_FILE),
		   bash_completer_for_arg_kind(ARG_PROGRESS));
	buf_printf(out, "\tesac\n\tcase $current in\n\t-*) _clusterctl_words \"$options\" ;;\n"
			"\t*) [ -n \"$argument\" ] && eval \"$argument\" ;;\n\tesac\n}\n"
			"complete -F _clusterctl clusterctl\n");
}

/* ---- help, completion, version. */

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

static int cmd_help(struct invocation *inv)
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
	 .kinds = {ARG_TEXT},
	 .run = cmd_completion,
	 .summary = "Print a shell script that completes commands and names"},
	{.name = "help",
	 .xl = "help",
	 .arguments = "[COMMAND]",
	 .max_args = 2,
	 .kinds = {ARG_COMMAND, ARG_TEXT},
	 .run = cmd_help,
	 .summary = "List the commands, or explain one",
	 .options = {{"long", 0, NULL, "(xl) ignored: the help is always complete", ARG_NONE}}},
	{.name = "version", .arguments = "", .run = cmd_version, .summary = "Print the version"},
	{.name = NULL}};

/* ---- All commands, and the options that they have in common. */

const struct command_option command_globals[] = {
	{"output", 'o', "FORMAT", "table, json, yaml or name", ARG_FORMAT},
	{"all-fields", 0, NULL, "with json or yaml: print the internal objects, whose fields may change", ARG_NONE},
	{"timeout", 0, "S", "timeout in seconds; default: 30 for answers, none for tasks", ARG_TEXT},
	{"progress", 0, "FORM", "progress of a task: text, all (every report), json (one line each, on stdout) or none",
	 ARG_PROGRESS},
	{"no-wait", 0, NULL, "do not wait for the task; print its number", ARG_NONE},
	{"committed", 0, NULL,
	 "fail if the host has no quorum, instead of answering with possibly outdated information", ARG_NONE},
	{"project", 0, "PROJECT", "the project of new domains and volumes, of a list, or of a role", ARG_TEXT},
	{"context", 0, "NAME", "the cluster, from 'context list'; local: that of this host", ARG_CONTEXT},
	{"socket", 0, "PATH", "clusterd's socket on this host", ARG_FILE},
	{"host", 0, "ADDRESS", "(before the command) send it to this host of the cluster", ARG_HOST},
	{"help", 'h', NULL, "show help for the command", ARG_NONE},
	{"version", 0, NULL, "print the version", ARG_NONE},
	{NULL},
};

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
