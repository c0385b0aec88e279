#include "clusterctl/cmdline/completion.h"

#include <ctype.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/cmdline/candidates.h"
#include "clusterctl/cmdline/lookup.h"
#include "clusterctl/remote/remote.h"
#include "lib/base/cleanup.h"

/* For one host, unless the line has --timeout. Twice that is the limit for all, so a dead host can be skipped. */
#define COMPLETION_TIMEOUT_S 1

struct completion {
	char **argv; /* without the program; argv[argc] is the argument at the cursor */
	int argc;
	char quote;	   /* the quote or backslash that is open at the cursor, or 0 */
	const char *typed; /* the end of that argument which is completed: behind "--option=" or "a," */
	struct invocation inv;
	struct buf candidates; /* lines */
	bool described;	       /* they are our own, and may have a tab and a description */
	bool files;
};

/* Splits the line in place and removes its quotes, as a shell would, but expands nothing. */
static void split_line(struct completion *c, char *line)
{
	bool has_program = false;
	char *to = line;

	c->argv = mem_alloc((strlen(line) + 1) * sizeof(*c->argv));
	c->argv[0] = to;
	for (const char *p = line + strspn(line, " \t\n"); *p; p++) {
		if (*p == '\\' && c->quote != '\'') {
			if (!*++p) {
				c->quote = '\\';
				break;
			}
			if (*p != '\n')
				*to++ = *p;
		} else if (c->quote ? *p == c->quote : *p == '\'' || *p == '"') {
			c->quote = c->quote ? 0 : *p;
		} else if (c->quote || !isspace((unsigned char)*p)) {
			*to++ = *p;
		} else if (to > c->argv[c->argc]) {
			*to++ = '\0';
			c->argc += has_program;
			has_program = has_program || !strchr(c->argv[0], '=');
			c->argv[c->argc] = to;
		}
	}
	*to = '\0';
	c->typed = c->argv[c->argc];
}

/* Offers the verbs of a noun, or for "" the first tokens of all commands. */
static void offer_commands(struct completion *c, const char *noun)
{
	const struct command *command;

	c->described = true;
	for (size_t i = 0; (command = command_table_get_nth(i)); i++) {
		const char *rest = *noun ? lookup_verb_of(command, noun) : command->name;
		struct token first;
		if (rest && token_list_next(&rest, &first))
			buf_printf(&c->candidates, "%s%s%s\n", first.text, *rest ? "" : "\t",
				   *rest ? "" : command->summary);
	}
}

static void offer_options(struct completion *c, const struct command_option *options)
{
	c->described = true;
	for (size_t i = 0; i < COMMAND_OPTIONS_MAX && options[i].name; i++) {
		_cleanup_free_ char *name = str_printf("--%s", options[i].name);
		if (command_match_option(c->inv.command, name) == &options[i])
			buf_printf(&c->candidates, "%s\t%s\n", name, options[i].help);
	}
}

static void offer_values(struct completion *c, enum arg_kind kind, const char *placeholder)
{
	if (strchr(c->typed, ','))
		c->typed = strrchr(c->typed, ',') + 1;
	c->files = kind == ARG_FILE || kind == ARG_IMAGE || strstr(placeholder, "|FILE");
	if (!c->files || !token_list_matches("[./~]*", c->typed))
		candidates_append(&c->inv, kind, placeholder, c->typed, &c->candidates);
}

static void offer_arguments(struct completion *c)
{
	enum arg_kind kind = invocation_arg_kind(&c->inv, c->inv.n_args);
	const struct command *command = c->inv.command;
	bool several = command->names && !(command->names & (NAMES_BY_COMMA | NAMES_AFTER_FIRST));
	const char *usage = command->arguments;
	struct token placeholder = {""};
	struct invocation about = {0};

	if (kind == ARG_TOPIC && c->inv.n_args > 0) {
		lookup_command(c->inv.args, c->inv.n_args, &about, NULL);
		if (*about.noun.text)
			offer_commands(c, about.noun.text);
		return;
	}
	if (kind == ARG_TOPIC)
		offer_commands(c, "");
	for (size_t i = 0; i <= c->inv.n_args; i++)
		token_list_next(&usage, &placeholder);
	if (c->inv.n_args < command->max_args || several)
		offer_values(c, kind, placeholder.text);
	/* It may be a further name instead. All of these would hide the few values. */
	if (several && *c->typed && kind != invocation_arg_kind(&c->inv, 0) && kind != ARG_NAME)
		candidates_append(&c->inv, command->kinds[0], "", c->typed, &c->candidates);
}

static void collect_candidates(struct completion *c)
{
	const struct command *command = c->inv.command;
	const char *previous = c->argc > 0 ? c->argv[c->argc - 1] : "";
	bool lacks_value = token_list_matches("-? --*", previous) && !strchr(previous, '=');
	const struct command_option *option = lacks_value ? command_match_option(command, previous) : NULL;

	if (option && option->value) {
		offer_values(c, option->kind, option->value);
	} else if (token_list_matches("--*=*", c->typed)) {
		option = command_match_option(command, c->typed);
		c->typed = strchr(c->typed, '=') + 1;
		if (option && option->value)
			offer_values(c, option->kind, option->value);
	} else if (*c->typed == '-') {
		if (command)
			offer_options(c, command->options);
		offer_options(c, command_globals);
	} else if (*c->inv.noun.text || !c->inv.has_command_token) {
		offer_commands(c, c->inv.noun.text);
	} else if (command && c->inv.implied) {
		offer_values(c, c->inv.implied->kind, c->inv.implied->value);
	} else if (command) {
		offer_arguments(c);
	}
}

/* Other users choose names. None may act as an option, or control the terminal. */
static bool is_harmless_name(const char *name)
{
	for (const unsigned char *p = (const unsigned char *)name; *p; p++)
		if (*p < ' ' || *p == 0x7f || (*p == 0xc2 && p[1] < 0xa0))
			return false;
	return *name != '-';
}

/* bash inserts a candidate as it is, whereas zsh and fish quote it. */
static void print_for_bash(const struct completion *c, const char *rest)
{
	if (c->quote == '\\' || (c->quote && strcspn(rest, "'\"\\$`!") < strcspn(rest, "\t")))
		return;
	for (; *rest && *rest != '\t'; rest++) {
		if (!c->quote && isascii(*rest) && !isalnum(*rest) && !strchr("_.,:/@=+-", *rest))
			putchar('\\');
		putchar(*rest);
	}
	putchar('\n');
}

/* Returns whether any candidate matches. */
static bool print_candidates(struct completion *c, const char *shell)
{
	_cleanup_free_ char *lines = str_dup(buf_str(&c->candidates));
	size_t len = strlen(c->typed);
	json_t *seen = json_object();

	for (char *rest = lines, *line; (line = strsep(&rest, "\n"));) {
		/* jansson refuses a key that is not UTF-8. */
		if (!*line || strncmp(line, c->typed, len) != 0 || !(c->described || is_harmless_name(line)) ||
		    json_object_get(seen, line) || json_object_set_new(seen, line, json_true()) < 0)
			continue;
		if (strcmp(shell, "bash") == 0)
			print_for_bash(c, line + len);
		else
			printf("%s%s\n", c->argv[c->argc], line + len);
	}
	bool any = json_object_size(seen) > 0;
	json_decref(seen);
	return any;
}

static void exit_silently(int signal)
{
	_exit(0);
}

int completion_run(const char *shell, const char *line)
{
	_cleanup_free_ char *copy = str_dup(line);
	struct completion c = {0};

	if (!freopen("/dev/null", "w", stderr))
		return 0;
	split_line(&c, copy);
	/* The line is incomplete, so this usually fails; inv keeps what was understood. */
	command_parse_argv(c.argc, c.argv, &c.inv, &c.inv.err);
	c.inv.remote = c.inv.socket ? NULL : remote_select(c.inv.context, c.inv.host);
	signal(SIGALRM, exit_silently);
	c.inv.timeout_s = c.inv.timeout_s ?: COMPLETION_TIMEOUT_S;
	alarm(2 * c.inv.timeout_s);
	collect_candidates(&c);
	alarm(0);
	bool any = print_candidates(&c, shell);
	invocation_clear(&c.inv);
	buf_free(&c.candidates);
	free(c.argv);
	return !any && c.files ? COMPLETION_EXIT_FILES : 0;
}
