/* An xl.cfg file as a list of settings, with the last assignment of each key and `+=` resolved. Internal to the xl.cfg
 * reader. Pure. Limits: LIMIT_XLCFG_BYTES, LIMIT_XLCFG_SETTINGS, LIMIT_XLCFG_ITEMS, LIMIT_XLCFG_DEPTH. */
#pragma once

#include <stddef.h>

#include "lib/spec/xlcfg_lex.h"

struct xlcfg_item {
	struct xlcfg_pos pos;
	char *text; /* NULL: a list inside the list, which no key takes */
};

struct xlcfg_setting {
	char *key;
	struct xlcfg_pos pos; /* of the key */
	bool is_list;
	bool joined;		  /* by `+=`: xl does not take it as a number then */
	struct xlcfg_item *items; /* a single value has exactly one */
	size_t n_items;
};

struct xlcfg_file {
	struct xlcfg_setting *settings;
	size_t n_settings;
	char **sources; /* names that positions point to */
	size_t n_sources;
};

/* Keeps a copy of a source's name for the positions of settings. */
const char *xlcfg__file_add_source_name(struct xlcfg_file *file, const char *name);
/* Replaces the setting with the same key, or adds one. Takes the content of *fresh over and leaves it empty. -EINVAL: a
 * limit is exceeded. */
int xlcfg__file_put_setting(struct xlcfg_file *file, struct xlcfg_setting *fresh, struct err *err);
/* Appends an item. Takes text over, also on failure. -EINVAL: a limit is exceeded. */
int xlcfg__setting_append_value(struct xlcfg_setting *setting, const struct xlcfg_pos *pos, char *text,
				struct err *err);
void xlcfg__setting_clear(struct xlcfg_setting *setting);
/* Removes a setting from the file and returns it; all zero if there is none. Owner: caller. */
struct xlcfg_setting xlcfg__file_pop_setting(struct xlcfg_file *file, const char *key);
void xlcfg__file_drop_setting(struct xlcfg_file *file, const char *key);
/* Reads text and adds its settings. Copies the source's name. -EINVAL: a syntax error, or a limit is exceeded. */
int xlcfg__file_parse_text(struct xlcfg_file *file, const char *source, const char *text, size_t len, struct err *err);
/* Returns the setting with this key (borrowed), or NULL. */
const struct xlcfg_setting *xlcfg__file_find_setting(const struct xlcfg_file *file, const char *key);
void xlcfg__file_free(struct xlcfg_file *file);
