#include "lib/spec/xlcfg_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

void xlcfg__setting_clear(struct xlcfg_setting *setting)
{
	for (size_t i = 0; i < setting->n_items; i++)
		free(setting->items[i].text);
	free(setting->items);
	free(setting->key);
	*setting = (struct xlcfg_setting){0};
}

void xlcfg__file_free(struct xlcfg_file *file)
{
	for (size_t i = 0; i < file->n_settings; i++)
		xlcfg__setting_clear(&file->settings[i]);
	for (size_t i = 0; i < file->n_sources; i++)
		free(file->sources[i]);
	free(file->settings);
	free(file->sources);
	*file = (struct xlcfg_file){0};
}

const struct xlcfg_setting *xlcfg__file_find_setting(const struct xlcfg_file *file, const char *key)
{
	for (size_t i = 0; i < file->n_settings; i++)
		if (strcmp(file->settings[i].key, key) == 0)
			return &file->settings[i];
	return NULL;
}

int xlcfg__setting_append_value(struct xlcfg_setting *setting, const struct xlcfg_pos *pos, char *text, struct err *err)
{
	if (setting->n_items >= LIMIT_XLCFG_ITEMS) {
		free(text);
		return xlcfg__fail_at(pos, err, "'%.60s' has more than %u items", setting->key, LIMIT_XLCFG_ITEMS);
	}
	if (text && strlen(text) > LIMIT_XLCFG_VALUE_BYTES) {
		free(text);
		return xlcfg__fail_at(pos, err, "a value of '%.60s' is longer than %u bytes", setting->key,
				      LIMIT_XLCFG_VALUE_BYTES);
	}
	setting->items = mem_realloc(setting->items, (setting->n_items + 1) * sizeof(*setting->items));
	setting->items[setting->n_items++] = (struct xlcfg_item){.pos = *pos, .text = text};
	return 0;
}

static const char *xlcfg_token_to_string(const struct xlcfg_lexeme *lexeme)
{
	switch (lexeme->token) {
	case XLCFG_END:
		return "the end of the file";
	case XLCFG_NEWLINE:
		return lexeme->semicolon ? "';'" : "the end of the line";
	case XLCFG_ASSIGN:
		return "'='";
	case XLCFG_ADD:
		return "'+='";
	case XLCFG_OPEN:
		return "'['";
	case XLCFG_CLOSE:
		return "']'";
	case XLCFG_COMMA:
		return "','";
	default:
		return lexeme->text;
	}
}

static int fail_xlcfg_value(const struct xlcfg_lexeme *lexeme, struct err *err)
{
	if (lexeme->token == XLCFG_IDENT)
		return xlcfg__fail_at(&lexeme->pos, err,
				      "'%.60s' is not a value: text must be quoted, true and false are 1 and 0",
				      lexeme->text);
	return xlcfg__fail_at(&lexeme->pos, err, "a value is missing before %s", xlcfg_token_to_string(lexeme));
}

/* What is expected next inside a list. */
enum list_want { WANT_VALUE_OR_CLOSE, WANT_COMMA_OR_CLOSE };

/* Reads a lexeme inside a list. Nested lists are only counted: the grammar allows them, but no key does. */
static int parse_xlcfg_list_token(struct xlcfg_setting *setting, struct xlcfg_lexeme *lexeme, unsigned *depth,
				  enum list_want *want, struct err *err)
{
	enum list_want wanted = *want;

	if (lexeme->token == XLCFG_NEWLINE && !lexeme->semicolon)
		return 0;
	if (lexeme->token == XLCFG_CLOSE) {
		(*depth)--;
		*want = WANT_COMMA_OR_CLOSE;
		return 0;
	}
	if (wanted == WANT_COMMA_OR_CLOSE) {
		if (lexeme->token != XLCFG_COMMA)
			return xlcfg__fail_at(&lexeme->pos, err, "',' or ']' is missing in the list before %.60s",
					      xlcfg_token_to_string(lexeme));
		*want = WANT_VALUE_OR_CLOSE;
		return 0;
	}
	if (lexeme->token == XLCFG_OPEN) {
		if (++*depth > LIMIT_XLCFG_DEPTH)
			return xlcfg__fail_at(&lexeme->pos, err, "lists are nested more than %u deep",
					      LIMIT_XLCFG_DEPTH);
		return *depth == 2 ? xlcfg__setting_append_value(setting, &lexeme->pos, NULL, err) : 0;
	}
	if (lexeme->token == XLCFG_IDENT)
		return xlcfg__fail_at(&lexeme->pos, err,
				      "'%.60s' is in the list that begins at line %u: is its ']' missing?",
				      lexeme->text, setting->pos.line);
	if (lexeme->token != XLCFG_STRING && lexeme->token != XLCFG_NUMBER)
		return fail_xlcfg_value(lexeme, err);
	*want = WANT_COMMA_OR_CLOSE;
	if (*depth > 1)
		return 0;
	char *text = lexeme->text;
	lexeme->text = NULL;
	return xlcfg__setting_append_value(setting, &lexeme->pos, text, err);
}

static int parse_xlcfg_list(struct xlcfg_lexer *lexer, struct xlcfg_setting *setting, const struct xlcfg_pos *open,
			    struct err *err)
{
	enum list_want want = WANT_VALUE_OR_CLOSE;
	unsigned depth = 1;

	setting->is_list = true;
	while (depth > 0) {
		struct xlcfg_lexeme lexeme;
		int rc = xlcfg__lex_next(lexer, &lexeme, err);
		if (rc == 0 && lexeme.token == XLCFG_END)
			rc = xlcfg__fail_at(open, err, "the list has no closing ']'");
		if (rc == 0)
			rc = parse_xlcfg_list_token(setting, &lexeme, &depth, &want, err);
		free(lexeme.text);
		if (rc < 0)
			return rc;
	}
	return 0;
}

/* Replaces the older setting of the same key, or joins them for `+=`. Takes *fresh over. */
static int store_xlcfg_setting(struct xlcfg_file *file, struct xlcfg_setting *fresh, bool add, struct err *err)
{
	struct xlcfg_setting *old = (struct xlcfg_setting *)xlcfg__file_find_setting(file, fresh->key);
	int rc = 0;

	fresh->joined = add;

	if (!old) {
		if (file->n_settings >= LIMIT_XLCFG_SETTINGS)
			return xlcfg__fail_at(&fresh->pos, err, "more than %u different keys", LIMIT_XLCFG_SETTINGS);
		file->settings = mem_realloc(file->settings, (file->n_settings + 1) * sizeof(*file->settings));
		file->settings[file->n_settings++] = *fresh;
		*fresh = (struct xlcfg_setting){0};
		return 0;
	}
	if (!add) {
		xlcfg__setting_clear(old);
		*old = *fresh;
		*fresh = (struct xlcfg_setting){0};
		return 0;
	}
	if (old->is_list != fresh->is_list)
		return xlcfg__fail_at(&fresh->pos, err, "'%.60s' is %s at line %u and cannot be joined with %s",
				      fresh->key, old->is_list ? "a list" : "a single value", old->pos.line,
				      fresh->is_list ? "a list" : "a single value");
	old->joined = true;
	if (!fresh->is_list) {
		char *joined = str_printf("%s%s", old->items[0].text, fresh->items[0].text);
		free(old->items[0].text);
		old->items[0].text = joined;
		if (strlen(joined) > LIMIT_XLCFG_VALUE_BYTES)
			return xlcfg__fail_at(&fresh->pos, err, "the value of '%.60s' is longer than %u bytes",
					      fresh->key, LIMIT_XLCFG_VALUE_BYTES);
	}
	for (size_t i = 0; fresh->is_list && i < fresh->n_items && rc == 0; i++) {
		char *text = fresh->items[i].text;
		fresh->items[i].text = NULL;
		rc = xlcfg__setting_append_value(old, &fresh->items[i].pos, text, err);
	}
	return rc;
}

int xlcfg__file_put_setting(struct xlcfg_file *file, struct xlcfg_setting *fresh, struct err *err)
{
	int rc = store_xlcfg_setting(file, fresh, false, err);

	xlcfg__setting_clear(fresh);
	return rc;
}

struct xlcfg_setting xlcfg__file_pop_setting(struct xlcfg_file *file, const char *key)
{
	struct xlcfg_setting *old = (struct xlcfg_setting *)xlcfg__file_find_setting(file, key), taken = {0};

	if (!old)
		return taken;
	taken = *old;
	*old = file->settings[--file->n_settings];
	return taken;
}

void xlcfg__file_drop_setting(struct xlcfg_file *file, const char *key)
{
	struct xlcfg_setting old = xlcfg__file_pop_setting(file, key);

	xlcfg__setting_clear(&old);
}

const char *xlcfg__file_add_source_name(struct xlcfg_file *file, const char *name)
{
	file->sources = mem_realloc(file->sources, (file->n_sources + 1) * sizeof(*file->sources));
	file->sources[file->n_sources] = str_dup(name);
	return file->sources[file->n_sources++];
}

static int parse_xlcfg_value(struct xlcfg_lexer *lexer, struct xlcfg_setting *setting, struct err *err)
{
	struct xlcfg_lexeme lexeme;
	int rc = xlcfg__lex_next(lexer, &lexeme, err);

	if (rc < 0)
		return rc;
	if (lexeme.token == XLCFG_OPEN)
		return parse_xlcfg_list(lexer, setting, &lexeme.pos, err);
	if (lexeme.token == XLCFG_STRING || lexeme.token == XLCFG_NUMBER)
		return xlcfg__setting_append_value(setting, &lexeme.pos, lexeme.text, err);
	rc = fail_xlcfg_value(&lexeme, err);
	free(lexeme.text);
	return rc;
}

/* Reads the rest of `KEY = VALUE` after the key. Takes key->text over. */
static int parse_xlcfg_assignment(struct xlcfg_file *file, struct xlcfg_lexer *lexer, struct xlcfg_lexeme *key,
				  struct err *err)
{
	struct xlcfg_setting fresh = {.key = key->text, .pos = key->pos};
	struct xlcfg_lexeme lexeme;
	bool add = false;
	int rc;

	key->text = NULL;
	rc = xlcfg__lex_next(lexer, &lexeme, err);
	if (rc == 0) {
		add = lexeme.token == XLCFG_ADD;
		if (lexeme.token != XLCFG_ASSIGN && !add)
			rc = xlcfg__fail_at(&lexeme.pos, err, "'=' is missing after '%.60s', before %.60s", fresh.key,
					    xlcfg_token_to_string(&lexeme));
		free(lexeme.text);
	}
	if (rc == 0)
		rc = parse_xlcfg_value(lexer, &fresh, err);
	if (rc == 0)
		rc = store_xlcfg_setting(file, &fresh, add, err);
	xlcfg__setting_clear(&fresh);
	return rc;
}

/* Reads one line, which is empty or an assignment. *ret_end: it was the last one. */
static int parse_xlcfg_line(struct xlcfg_file *file, struct xlcfg_lexer *lexer, bool *ret_end, struct err *err)
{
	struct xlcfg_lexeme lexeme;
	int rc = xlcfg__lex_next(lexer, &lexeme, err);

	if (rc < 0)
		return rc;
	if (lexeme.token == XLCFG_IDENT) {
		rc = parse_xlcfg_assignment(file, lexer, &lexeme, err);
		if (rc == 0)
			rc = xlcfg__lex_next(lexer, &lexeme, err);
		if (rc < 0)
			return rc;
		if (lexeme.token != XLCFG_NEWLINE && lexeme.token != XLCFG_END)
			rc = xlcfg__fail_at(&lexeme.pos, err, "the line should end before %.60s",
					    xlcfg_token_to_string(&lexeme));
	} else if (lexeme.token != XLCFG_NEWLINE && lexeme.token != XLCFG_END) {
		rc = xlcfg__fail_at(&lexeme.pos, err, "a line begins with a key, not with %.60s",
				    xlcfg_token_to_string(&lexeme));
	}
	*ret_end = lexeme.token == XLCFG_END;
	free(lexeme.text);
	return rc;
}

int xlcfg__file_parse_text(struct xlcfg_file *file, const char *source, const char *text, size_t len, struct err *err)
{
	struct xlcfg_lexer lexer;
	bool end = false;

	xlcfg__lex_init(&lexer, xlcfg__file_add_source_name(file, source), text, len);
	if (len > LIMIT_XLCFG_BYTES)
		return xlcfg__fail_at(&(struct xlcfg_pos){source, 1, 1}, err, "the file has %zu bytes, the limit is %u",
				      len, LIMIT_XLCFG_BYTES);
	while (!end) {
		int rc = parse_xlcfg_line(file, &lexer, &end, err);
		if (rc < 0 && xlcfg__line_resembles_python(&lexer)) {
			size_t used = err ? strlen(err->text) : 0;
			if (err)
				snprintf(err->text + used, sizeof(err->text) - used,
					 "; this is Python, as in files of xm: 'create --python' runs the file, if you "
					 "trust it");
		}
		if (rc < 0)
			return rc;
	}
	return 0;
}
