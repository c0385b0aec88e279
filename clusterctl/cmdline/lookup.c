#include "clusterctl/cmdline/lookup.h"

#include <errno.h>
#include <string.h>

#include "clusterctl/cmdline/other_tools.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

#define USAGE_ERROR(err, ...) err_set_status(err, EINVAL, STATUS(USAGE), __VA_ARGS__)

struct synonym {
	const char *ours, *others;
};

/* Each noun also has a plural with "s". */
static const struct synonym nouns[] = {
	{NOUN_DOMAIN, "vm guest pod"},
	{"host", "node"},
	{"vol", "volume"},
	{"pool", "storage"},
	{"net", "network"},
	{"fw", "firewall"},
	{"repo", "repository repositories"},
	{"cert", "certificate"},
	{"notify", "notification"},
	{"project", "namespace"},
	{"balance", "balancing"},
	{"fence", "fencing"},
	{NULL},
};

/* The first row counts whose verb the noun has. */
static const struct synonym verbs[] = {
	{"create", "add new"},
	{"add", "create"},
	{"remove", "rm"},
	{"delete", "remove rm del undefine"},
	{"list", "ls get l li"},
	{"show", "describe inspect info get status"},
	{"status", "show describe info get"},
	{"shutdown", "stop"},
	{"reboot", "restart"},
	{"migrate", "move"},
	{"console", "con"},
	{NULL},
};

/* Pairs of tokens that stand for a command or for a noun. */
static const struct phrase {
	const char *first, *second, *ours;
	const char *option; /* takes the first argument as its value */
} phrases[] = {
	{"backup", "restore", "restore", "backup"},
	{"backup", "plan", "backup-plan", NULL},
	{"backup", "plans", "backup-plans", NULL},
	{"snapshot", "restore", "snapshot revert", NULL},
	{"snapshot", "rollback", "snapshot revert", NULL},
	{"template", "clone", "clone", NULL},
	{"cluster", "create", "cluster init", NULL},
	{"rule", "label", "label", NULL},
	{NOUN_DOMAIN, "status", "show", NULL},
	{NULL},
};

/* Commands that people try, and that have no equivalent with the same arguments. */
static const struct guess {
	const char *nouns, *verbs, *advice;
} guesses[] = {
	{"host", "create add join", "a host adds itself: 'clusterctl cluster token' prints the command to run on it"},
	{"host", "set edit config", "the settings of a host are in its /etc/gantry/host.yaml"},
	{"host fence", "on start power-on poweron wake",
	 "switch a host on with 'clusterctl host power-on HOST'; 'clusterctl host return HOST' wakes one that "
	 "balancing has put to sleep"},
	{"balance", "on enable start", "switch balancing on with 'clusterctl balance set even'"},
	{"balance", "off disable stop", "switch balancing off with 'clusterctl balance set off'"},
	{NOUN_DOMAIN, "ssh", "use ssh itself: 'clusterctl list' shows the addresses of the domains"},
	{NOUN_DOMAIN, "incident incidents",
	 "'clusterctl status' shows the last incident, and 'clusterctl events' each step"},
	{NULL},
};

static const char *find_advice(const char *noun, const char *verb)
{
	const struct guess *g = guesses;

	while (g->nouns && !(token_list_matches(g->nouns, noun) && token_list_matches(g->verbs, verb)))
		g++;
	return g->advice;
}

/* Returns whether the command can lose data, end guests without a shutdown, or lock somebody out. */
static bool is_destructive(const struct command *c)
{
	return c->confirm.loss ||
	       token_list_matches("destroy trigger sysrq revoke takeover *delete *remove *forget *detach "
				  "*revert *restore *recover *resolve *unuse *gc *rotate-*",
				  c->name);
}

const char *lookup_verb_of(const struct command *command, const char *noun)
{
	const char *rest = command->name;
	struct token first;

	token_list_next(&rest, &first);
	if (strcmp(*rest ? first.text : NOUN_DOMAIN, noun) != 0)
		return NULL;
	return *rest ? rest : command->name;
}

/* verb NULL: any */
static const struct command *find_exactly(const char *noun, const char *verb)
{
	const struct command *c;

	for (size_t i = 0; (c = command_table_get_nth(i)); i++) {
		const char *own = lookup_verb_of(c, noun);
		if (own && (!verb || strcmp(own, verb) == 0))
			break;
	}
	return c;
}

static bool resolve_singular(const char *text, struct token *ret)
{
	for (const struct synonym *s = nouns; s->ours; s++)
		if (token_list_matches(s->others, text))
			text = s->ours;
	return find_exactly(text, NULL) && token_list_next(&text, ret);
}

static bool is_plural(const char *text)
{
	return token_list_matches("*s", text);
}

static bool resolve_noun(const char *text, struct token *ret)
{
	_cleanup_free_ char *singular = str_printf("%.*s", (int)strlen(text) - is_plural(text), text);

	return resolve_singular(text, ret) || resolve_singular(singular, ret);
}

/* named: an argument follows, so `get` means one object. */
static const struct command *find_verb(const char *noun, const char *verb, bool named)
{
	const struct command *c = find_exactly(noun, named && strcmp(verb, "get") == 0 ? "show" : verb);

	for (const struct synonym *s = verbs; !c && s->ours; s++)
		if (token_list_matches(s->others, verb))
			c = find_exactly(noun, s->ours);
	return c;
}

const struct command *lookup_verb_and_noun(const char *verb, const char *noun)
{
	struct token ours;

	return resolve_noun(noun, &ours) ? find_verb(ours.text, verb, false) : NULL;
}

/* Returns the verbs of a noun (NULL: the first tokens of all commands) that begin with prefix, as "a, b". */
static char *list_by_prefix(const char *noun, const char *prefix)
{
	const struct command *c;
	struct buf list = {0};

	for (size_t i = 0; (c = command_table_get_nth(i)); i++) {
		const char *rest = noun ? lookup_verb_of(c, noun) : c->name;
		struct token t;
		if (rest && token_list_next(&rest, &t) && strncmp(t.text, prefix, strlen(prefix)) == 0 &&
		    (!*rest || find_exactly(t.text, NULL) == c))
			buf_printf(&list, "%s%s", list.len ? ", " : "", t.text);
	}
	char *text = str_dup(buf_str(&list));
	buf_free(&list);
	return text;
}

static int refuse_if_destructive(struct invocation *inv, int used, struct err *err)
{
	if (used < 0 || !is_destructive(inv->command))
		return used;
	return USAGE_ERROR(err, "'%s' can do damage, so it cannot be abbreviated: write it in full if you mean it",
			   TAKE_PTR(inv->command)->name);
}

static int refuse_verb(const char *noun, const char *verb, struct err *err)
{
	_cleanup_free_ char *all = strcmp(noun, NOUN_DOMAIN) ? list_by_prefix(noun, "")
							     : str_dup("the commands of 'clusterctl help domains'");

	if (!verb)
		return USAGE_ERROR(err, "'%s' needs one of: %s", noun, all);
	if (find_advice(noun, verb))
		return USAGE_ERROR(err, "%s", find_advice(noun, verb));
	return USAGE_ERROR(err, "unknown command '%s %.40s'; use one of: %s", noun, verb, all);
}

/* Finds the command for a noun, as it was typed, and the n tokens behind it. Returns how many of these it has used. */
static int find_after_noun(const char *typed, const char *const *tokens, size_t n, struct invocation *inv,
			   struct err *err)
{
	struct token noun;

	resolve_noun(typed, &noun);
	if (n == 0) {
		inv->noun = noun;
		inv->command = is_plural(typed) ? find_exactly(noun.text, "list") : NULL;
		return inv->command ? 0 : refuse_verb(noun.text, NULL, err);
	}
	for (const struct phrase *p = phrases; p->ours; p++) {
		if (strcmp(p->first, noun.text) != 0 || strcmp(p->second, tokens[0]) != 0)
			continue;
		inv->command = command_table_find(p->ours);
		inv->implied = p->option ? command_find_option(inv->command, p->option) : NULL;
		int used = inv->command ? 0 : find_after_noun(p->ours, tokens + 1, n - 1, inv, err);
		return used < 0 ? used : used + 1;
	}
	if ((inv->command = find_verb(noun.text, tokens[0], n > 1)))
		return 1;
	_cleanup_free_ char *full = list_by_prefix(noun.text, tokens[0]);
	if (*tokens[0] && (inv->command = find_exactly(noun.text, full)))
		return refuse_if_destructive(inv, 1, err);
	return refuse_verb(noun.text, tokens[0], err);
}

/* Finds "VERB NOUN", or returns 0. A domain may be called like a noun, so our own verbs keep their meaning: main()
 * tries the other one if there is no such domain. */
static int find_verb_first(const char *const *tokens, size_t n, struct invocation *inv, struct err *err)
{
	const struct command *c, *of_domains = find_verb(NOUN_DOMAIN, tokens[0], false);
	bool named = n > 2 && !strchr(tokens[2], '=');
	struct token noun;

	if (n < 2 || !resolve_noun(tokens[1], &noun) || !(c = find_verb(noun.text, tokens[0], named)))
		return 0;
	if (!named && (c->min_args > 0 || !token_list_matches("*list *show *status *verify", c->name)))
		return 0;
	if (of_domains && strcmp(of_domains->name, "delete") == 0 && c != of_domains)
		return USAGE_ERROR(
			err, "'%s' could be a domain: write 'clusterctl %s ...', or 'clusterctl domain %s %s ...'",
			tokens[1], c->name, tokens[0], tokens[1]);
	if (of_domains && strcmp(of_domains->name, "create") != 0 &&
	    (command_table_find(tokens[0]) || !token_list_matches("list show", of_domains->name)))
		return 0;
	inv->command = c;
	return 2;
}

static const struct command *find_verb_of_other_tool(const char *verb)
{
	for (const struct other_tool *tool = other_tools; tool->name; tool++) {
		const struct tool_verb *row = other_tool_find_verb(tool, verb);
		if (row && row->runs)
			return command_table_find(row->ours);
	}
	return NULL;
}

/* "qm destroy 100" never runs anything, because the arguments of other tools differ from ours. */
static int translate_other_tool(const struct other_tool *tool, const char *verb, struct err *err)
{
	const struct tool_verb *row = other_tool_find_verb(tool, verb), same = {.ours = verb};
	const struct command *c = command_table_find(verb);
	struct buf text = {0};

	if (row || token_list_matches(tool->same, verb) || (c && c->xl && strcmp(tool->name, "xl") == 0))
		other_tool_append_advice(&text, row ?: &same);
	else
		buf_printf(&text, "see 'clusterctl help %s'", tool->name);
	int rc = USAGE_ERROR(err, "%s%s%.40s: %s", tool->name, *verb ? " " : "", verb, buf_str(&text));
	buf_free(&text);
	return rc;
}

/* Suggests the commands that have the token as their verb, and the first tokens that are spelled similarly. */
static int refuse_unknown(const char *token, struct err *err)
{
	const struct command *c;
	struct buf text = {0};

	for (size_t i = 0; (c = command_table_get_nth(i)); i++) {
		const char *verb = c->name;
		struct token first;
		token_list_next(&verb, &first);
		bool similar = str_is_typo_of(token, first.text) && (!*verb || find_exactly(first.text, NULL) == c);
		if (similar || (*verb && strcmp(verb, token) == 0))
			buf_printf(&text, "%s'%s'", text.len ? " or " : "did you mean ",
				   similar ? first.text : c->name);
	}
	buf_printf(&text, text.len ? "?" : "see 'clusterctl help'");
	int rc = USAGE_ERROR(err, "unknown command '%.40s'; %s", token, buf_str(&text));
	buf_free(&text);
	return rc;
}

/* A verb of another tool is no abbreviation: virsh's "reset" does not mean "reset-nvram". */
static int find_abbreviation(const char *const *tokens, size_t n, struct invocation *inv, struct err *err)
{
	_cleanup_free_ char *full = list_by_prefix(NULL, tokens[0]);
	struct buf advice = {0};

	other_tools_explain_verb(&advice, tokens[0], "; ");
	int rc = advice.len ? USAGE_ERROR(err, "unknown command '%.40s':%s", tokens[0], buf_str(&advice) + 1) : 0;
	buf_free(&advice);
	if (rc < 0)
		return rc;
	if (find_advice(NOUN_DOMAIN, tokens[0]))
		return refuse_verb(NOUN_DOMAIN, tokens[0], err);
	if (!*full || !*tokens[0])
		return refuse_unknown(tokens[0], err);
	if (strchr(full, ','))
		return USAGE_ERROR(err, "'%.40s' is ambiguous: %s", tokens[0], full);
	if (!(inv->command = command_table_find(full)))
		rc = find_after_noun(full, tokens + 1, n - 1, inv, err);
	return rc < 0 ? rc : refuse_if_destructive(inv, rc + 1, err);
}

int lookup_command(const char *const *tokens, size_t n, struct invocation *inv, struct err *err)
{
	const struct other_tool *tool = other_tool_find(tokens[0]);
	struct token noun;
	int used;

	if (tool)
		return translate_other_tool(tool, n > 1 ? tokens[1] : "", err);
	if (resolve_noun(tokens[0], &noun)) {
		used = find_after_noun(tokens[0], tokens + 1, n - 1, inv, err);
		return used < 0 ? used : used + 1;
	}
	if ((used = find_verb_first(tokens, n, inv, err)) != 0)
		return used;
	/* Without a noun, "add" is more likely meant for a host or a pool. */
	if (strcmp(tokens[0], "add") != 0)
		inv->command = find_verb_of_other_tool(tokens[0]) ?: find_verb(NOUN_DOMAIN, tokens[0], n > 1);
	return inv->command ? 1 : find_abbreviation(tokens, n, inv, err);
}

const struct command_option *lookup_option_synonym(const struct command *command, const char *arg)
{
	return token_list_matches("--token --token=*", arg) ? command_find_option(command, "token-timeout") : NULL;
}

static void append_synonym_table(struct buf *out, const char *title, const struct synonym *s)
{
	for (buf_printf(out, "\n%s:\n", title); s->ours; s++)
		buf_printf(out, "  %-16s  %s\n", s->ours, s->others);
}

void lookup_append_synonyms(struct buf *out)
{
	append_synonym_table(out, "Nouns and their synonyms", nouns);
	append_synonym_table(out, "Verbs and their synonyms", verbs);
	buf_printf(out, "\nCommands and their synonyms:\n");
	for (const struct phrase *p = phrases; p->ours; p++) {
		_cleanup_free_ char *ours = str_printf("%s%s%s", p->ours, p->option ? " --" : "", p->option ?: "");
		buf_printf(out, "  %-16s  %s %s\n", ours, p->first, p->second);
	}
}
