#include "lib/boot/menu_reader.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/cleanup.h"

#define BUDGET_BYTES (16 * LIMIT_BOOT_TEXT_BYTES)
#define TEXT_COST 32
#define FILE_COST 4096

static void spend(struct menu_reader *r, size_t bytes)
{
	r->spent += bytes;
	r->exceeded |= r->spent > BUDGET_BYTES;
}

char *menu__keep(struct menu_reader *r, char *text)
{
	buf_append(&r->texts, &text, sizeof(text));
	spend(r, TEXT_COST + (text ? strlen(text) : 0));
	return text;
}

void menu__free(struct menu_reader *r)
{
	for (size_t i = 0; i < r->texts.len / sizeof(char *); i++)
		free(((char **)r->texts.data)[i]);
	buf_free(&r->texts);
	free(r);
}

const char *menu__join(struct menu_reader *r, const char *a, const char *b)
{
	return r->exceeded ? "" : menu__keep(r, str_printf("%s%s%s", a, *a && *b ? " " : "", b));
}

char *menu__read_file(struct menu_reader *r, const char *path, unsigned depth)
{
	spend(r, FILE_COST);
	r->exceeded |= depth > LIMIT_BOOT_NESTING;
	return r->exceeded ? NULL : menu__keep(r, r->files->read_text(r->files->data, path));
}

bool menu__next_setting(struct menu_reader *r, char **text, char **ret_key, char **ret_value)
{
	char *line = r->exceeded ? NULL : strsep(text, "\n");

	if (!line)
		return false;
	for (size_t len = strlen(line); len > 0 && strchr(MENU_BLANKS, line[len - 1]);)
		line[--len] = '\0';
	*ret_key = line + strspn(line, MENU_BLANKS);
	char *end = *ret_key + strcspn(*ret_key, MENU_BLANKS "=");
	*ret_value = end + strspn(end, MENU_BLANKS "=");
	*end = '\0';
	return true;
}

/* ---- variables ---- */

static size_t find_variable(const struct menu_reader *r, const char *name)
{
	size_t i = 0;

	while (i < r->n_variables && strcmp(r->variables[i].name, name) != 0)
		i++;
	return i;
}

const char *menu__get(const struct menu_reader *r, const char *name)
{
	const size_t i = find_variable(r, name);

	return i < r->n_variables ? r->variables[i].value : "";
}

void menu__set(struct menu_reader *r, const char *name, const char *value)
{
	const size_t i = find_variable(r, name);

	r->exceeded |= i == MENU_VARIABLES_MAX;
	if (r->exceeded)
		return;
	r->n_variables += i == r->n_variables;
	r->variables[i].name = name;
	r->variables[i].value = value;
}

/* ---- GRUB's tokens ---- */

struct lexer {
	struct menu_reader *r;
	struct menu_command *command;
	struct buf token;
	bool quoted; /* the token counts even if it is empty */
};

static void end_token(struct lexer *l)
{
	l->r->exceeded |= l->command->n == MENU_TOKENS_MAX;
	if (!l->r->exceeded && (l->token.len > 0 || l->quoted))
		l->command->tokens[l->command->n++] = menu__keep(l->r, str_dup(buf_str(&l->token)));
	l->token.len = 0;
	l->quoted = false;
}

/* p: after the dollar sign. Returns the end of the name. */
static const char *expand_variable(struct lexer *l, const char *p, bool in_quotes)
{
	const bool braces = *p == '{';
	const char *name = p + braces, *end = name;

	while (isalnum((unsigned char)*end) || *end == '_')
		end++;
	const char *value = menu__get(l->r, menu__keep(l->r, str_printf("%.*s", (int)(end - name), name)));
	spend(l->r, strlen(value));
	for (; *value; value++)
		if (!in_quotes && strchr(MENU_BLANKS, *value))
			end_token(l);
		else
			buf_append(&l->token, value, 1);
	return end + (braces && *end == '}');
}

bool menu__next_command(struct menu_reader *r, const char **text, struct menu_command *ret)
{
	struct lexer l = {.r = r, .command = ret};
	const char *p = *text, *begin = p;
	char quote = 0;

	ret->n = ret->brace = 0;
	while (*p && !r->exceeded) {
		const char c = *p++;

		if (quote ? c == quote : c == '"' || c == '\'') {
			quote = quote ? 0 : c;
			l.quoted = true;
		} else if (c == '\\' && quote != '\'' && *p && (!quote || strchr("$\"\\\n", *p))) {
			if (*p++ != '\n')
				buf_append(&l.token, p - 1, 1);
		} else if (c == '$' && quote != '\'') {
			p = expand_variable(&l, p, quote);
		} else if (!quote && c == '#' && l.token.len == 0 && !l.quoted) {
			p += strcspn(p, "\n");
		} else if (!quote && strchr("\n;{}", c)) {
			ret->brace = c == '{' || c == '}' ? c : 0;
			break;
		} else if (!quote && strchr(MENU_BLANKS, c)) {
			end_token(&l);
		} else {
			buf_append(&l.token, &c, 1);
		}
	}
	end_token(&l);
	buf_free(&l.token);
	spend(r, (size_t)(p - begin));
	*text = p;
	return p != begin && !r->exceeded;
}

const char *menu__option(const struct menu_command *c, const char *option, const char *absent)
{
	const size_t len = strlen(option);
	const char *value = absent;

	for (size_t i = 0; i < c->n; i++)
		if (strcmp(c->tokens[i], option) == 0 && i + 1 < c->n)
			value = c->tokens[++i];
		else if (strncmp(c->tokens[i], option, len) == 0 && c->tokens[i][len] == '=')
			value = c->tokens[i] + len + 1;
	return value;
}

const char *menu__join_tokens(struct menu_reader *r, const struct menu_command *c, size_t first)
{
	const char *line = "";

	for (const char *const *token = c->tokens + first; token < c->tokens + c->n; token++)
		line = menu__join(r, line, strchr(*token, ' ') ? menu__keep(r, str_printf("\"%s\"", *token)) : *token);
	return line;
}

/* ---- entries ---- */

struct menu_entry *menu__add_entry(struct menu_reader *r, const char *title, const char *id)
{
	if (r->n_entries == LIMIT_BOOT_ENTRIES)
		r->exceeded = true;
	else
		r->n_entries++;
	r->entries[r->n_entries - 1] = (struct menu_entry){title, id, "", "", ""};
	return &r->entries[r->n_entries - 1];
}

/* Red Hat's entries use variables of GRUB, such as $kernelopts. */
static const char *expand_bls_value(struct menu_reader *r, const char *value)
{
	struct menu_command c;

	return strchr(value, '$') && menu__next_command(r, &value, &c) ? menu__join_tokens(r, &c, 0) : value;
}

static void add_bls_entry(struct menu_reader *r, const char *directory, const char *id)
{
	char *text = menu__read_file(r, menu__keep(r, str_printf("%s/%s.conf", directory, id)), 0), *key, *value;
	struct menu_entry *e = menu__add_entry(r, id, id);

	while (menu__next_setting(r, &text, &key, &value))
		if (strcmp(key, "title") == 0)
			e->title = value;
		else if (strcmp(key, "linux") == 0)
			e->kernel = value;
		else if (strcmp(key, "initrd") == 0)
			e->initrds = menu__join(r, e->initrds, expand_bls_value(r, value));
		else if (strcmp(key, "options") == 0)
			e->args = menu__join(r, e->args, expand_bls_value(r, value));
	r->n_entries -= !*e->kernel;
}

/* As in RPM's versions a number is newer than a letter: 5.14.0-70.13.1.el9 follows 5.14.0-70.el9. */
static int compare_newest_first(const void *a, const void *b)
{
	const char *x = ((const struct menu_entry *)a)->id, *y = ((const struct menu_entry *)b)->id;
	size_t i = 0;

	while (x[i] && x[i] == y[i])
		i++;
	return !isdigit((unsigned char)x[i]) - !isdigit((unsigned char)y[i]) ?: strverscmp(y, x);
}

void menu__add_bls_entries(struct menu_reader *r)
{
	static const char *const directories[] = {"/boot/loader/entries", "/loader/entries"};
	const size_t first = r->n_entries;

	/* RHEL 8: its grubenv may be a link into the EFI partition. */
	if (!*menu__get(r, "kernelopts"))
		menu__set(r, "kernelopts", menu__get(r, "default_kernelopts"));
	for (size_t i = 0; i < ARRAY_SIZE(directories) && r->n_entries == first; i++) {
		char *names = menu__keep(r, r->files->list(r->files->data, directories[i])), *name;

		spend(r, FILE_COST);
		while (!r->exceeded && (name = strsep(&names, "\n"))) {
			char *dot = strrchr(name, '.');

			if (!dot || strcmp(dot, ".conf") != 0)
				continue;
			*dot = '\0';
			add_bls_entry(r, directories[i], name);
		}
	}
	if (!r->exceeded)
		qsort(r->entries + first, r->n_entries - first, sizeof(*r->entries), compare_newest_first);
}
