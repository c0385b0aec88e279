/* Interprets as much of GRUB 2's language as decides what boots: variables, conditions, entries and included files.
 * Functions and loops are skipped. Other commands do nothing, and fail as conditions. */
#include <string.h>

#include "lib/boot/menu_reader.h"

enum branch { BRANCH_RUNS, BRANCH_WAITS /* for a true condition */, BRANCH_SKIPS /* up to its end */ };

struct branches {
	enum branch open[LIMIT_BOOT_NESTING + 1]; /* the first one is the script itself */
	size_t innermost;
};

/* tokens: each between blanks. */
static bool is_one_of(const char *token, const char *tokens)
{
	for (const char *p = tokens; *token && (p = strstr(p + 1, token));)
		if (p[-1] == ' ' && p[strlen(token)] == ' ')
			return true;
	return false;
}

static bool evaluate_test(struct menu_reader *r, const char *const *w, size_t n)
{
	static const char *const operators[] = {"-o", "-a"};

	for (size_t k = 0; k < 2; k++)
		for (size_t i = 1; i < n; i++)
			if (strcmp(w[i], operators[k]) == 0)
				return k == 0 ? evaluate_test(r, w, i) || evaluate_test(r, w + i + 1, n - i - 1)
					      : evaluate_test(r, w, i) && evaluate_test(r, w + i + 1, n - i - 1);
	if (n > 1 && strcmp(w[0], "!") == 0)
		return !evaluate_test(r, w + 1, n - 1);
	if (n == 3)
		return is_one_of(w[1], strcmp(w[0], w[2]) == 0 ? " = == -eq " : " != -ne ");
	if (n == 2 && is_one_of(w[0], " -e -f -s "))
		return menu__read_file(r, w[1], 0);
	return n == 2 ? strcmp(w[0], *w[1] ? "-n" : "-z") == 0 : n == 1 && *w[0];
}

static enum branch evaluate_condition(struct menu_reader *r, const char *const *w, size_t n)
{
	const bool holds = n > 1 && is_one_of(w[0], " [ test ") ? evaluate_test(r, w + 1, n - 1 - (*w[0] == '['))
								: n == 1 && strcmp(w[0], "true") == 0;

	return holds ? BRANCH_RUNS : BRANCH_WAITS;
}

/* Follows the keywords at the beginning of a command, and removes them. Returns whether the rest has to run. */
static bool follow_keywords(struct menu_reader *r, struct branches *b, struct menu_command *c)
{
	while (c->n > 0 && is_one_of(c->tokens[0], " if then elif else fi for while until do done ")) {
		const char *keyword = c->tokens[0];
		enum branch *branch = &b->open[b->innermost];

		memmove(c->tokens, c->tokens + 1, --c->n * sizeof(*c->tokens));
		if (is_one_of(keyword, " if for while until ")) {
			r->exceeded |= b->innermost == LIMIT_BOOT_NESTING;
			if (!r->exceeded)
				b->open[++b->innermost] = *branch == BRANCH_RUNS && strcmp(keyword, "if") == 0
								  ? evaluate_condition(r, c->tokens, c->n)
								  : BRANCH_SKIPS;
			return false;
		}
		if (strcmp(keyword, "elif") == 0) {
			*branch = *branch == BRANCH_WAITS ? evaluate_condition(r, c->tokens, c->n) : BRANCH_SKIPS;
			return false;
		}
		if (strcmp(keyword, "else") == 0)
			*branch = *branch == BRANCH_WAITS ? BRANCH_RUNS : BRANCH_SKIPS;
		else if (is_one_of(keyword, " fi done ") && b->innermost > 0)
			b->innermost--;
	}
	return c->n > 0 && b->open[b->innermost] == BRANCH_RUNS;
}

/* next_entry is meant for a single boot, but nothing here could clear it. */
static void load_environment(struct menu_reader *r, const struct menu_command *c)
{
	const char *usual = menu__keep(r, str_printf("%s/grubenv", menu__get(r, "prefix")));
	char *text = menu__read_file(r, menu__option(c, "-f", menu__option(c, "--file", usual)), 0), *key, *value;

	while (menu__next_setting(r, &text, &key, &value))
		if (*key != '#' && strcmp(key, "next_entry") != 0)
			menu__set(r, key, value);
}

static void run_grub_command(struct menu_reader *r, const struct menu_command *c, unsigned depth)
{
	const char *name = c->tokens[0], *first = c->n > 1 ? c->tokens[1] : "";
	const char *assignment = strcmp(name, "set") == 0 ? first : name, *equals = strchr(assignment, '=');

	if (equals) {
		menu__set(r, menu__keep(r, str_printf("%.*s", (int)(equals - assignment), assignment)), equals + 1);
	} else if (strcmp(name, "unset") == 0) {
		menu__set(r, first, "");
	} else if (is_one_of(name, " linux linux16 linuxefi ")) {
		r->chosen.kernel = first;
		r->chosen.args = menu__join_tokens(r, c, 2);
	} else if (is_one_of(name, " initrd initrd16 initrdefi ")) {
		r->chosen.initrds = menu__join_tokens(r, c, 1);
	} else if (strcmp(name, "load_env") == 0) {
		load_environment(r, c);
	} else if (strcmp(name, "blscfg") == 0) {
		menu__add_bls_entries(r);
	} else if (is_one_of(name, " source . configfile ")) {
		menu__run_grub_script(r, menu__read_file(r, first, depth + 1) ?: "", depth + 1);
	}
}

static const char *title_of_entry(const struct menu_command *c)
{
	size_t i = 1;

	while (i < c->n && strncmp(c->tokens[i], "--", 2) == 0)
		i += 1 + is_one_of(c->tokens[i], " --class --users --hotkey --id ");
	return i < c->n ? c->tokens[i] : "";
}

void menu__run_grub_script(struct menu_reader *r, const char *script, unsigned depth)
{
	struct branches branches = {0};
	struct menu_command c;

	while (menu__next_command(r, &script, &c)) {
		const bool runs = follow_keywords(r, &branches, &c);

		if (runs && c.brace == '{' && is_one_of(c.tokens[0], " menuentry submenu "))
			menu__add_entry(r, title_of_entry(&c), menu__option(&c, "--id", ""))->script = script;
		else if (runs)
			run_grub_command(r, &c, depth);
		if (c.brace == '}')
			return;
		for (long open = c.brace == '{'; open > 0 && menu__next_command(r, &script, &c);)
			open += (c.brace == '{') - (c.brace == '}');
	}
}
