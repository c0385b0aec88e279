#include "lib/spec/xlcfg_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/spec/fields.h"

struct xlcfg_pos xlcfg__source_pos_in_string(const struct xlcfg_item *item, size_t offset)
{
	struct xlcfg_pos pos = item->pos;

	pos.column += pos.column > 0 ? (uint32_t)offset + 1 : 0;
	return pos;
}

void xlcfg__warn(struct xlcfg_reader *r, const struct xlcfg_pos *pos, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	if (!r->warnings)
		return;
	if (r->warnings->n >= LIMIT_XLCFG_WARNINGS) {
		r->warnings_dropped++;
		return;
	}
	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	_cleanup_free_ char *place = xlcfg__pos_to_string(pos);
	xlcfg_warnings_add(r->warnings, str_printf("%s: %s", place, text));
}

const struct xlcfg_setting *xlcfg__find_key(const struct xlcfg_reader *r, const char *key)
{
	return xlcfg__file_find_setting(&r->file, key);
}

static int find_xlcfg_scalar(struct xlcfg_reader *r, const char *key, const struct xlcfg_item **ret)
{
	const struct xlcfg_setting *setting = xlcfg__find_key(r, key);

	if (!setting)
		return 0;
	if (setting->is_list)
		return xlcfg__fail_at(&setting->pos, r->err, "'%s' takes one value, not a list", key);
	*ret = &setting->items[0];
	return 0;
}

int xlcfg__read_string(struct xlcfg_reader *r, const char *key, const char **ret)
{
	const struct xlcfg_item *item = NULL;
	int rc = find_xlcfg_scalar(r, key, &item);

	if (rc == 0 && item)
		*ret = item->text;
	return rc;
}

bool xlcfg__parse_integer(const char *text, int64_t *ret)
{
	char *end;

	errno = 0;
	long long value = strtoll(text, &end, 0);
	if (errno != 0 || end == text || *end != '\0')
		return false;
	*ret = value;
	return true;
}

/* xl ignores a value that is not a number; here it is an error. */
static int parse_xlcfg_number(struct xlcfg_reader *r, const char *key, const char *what,
			      const struct xlcfg_item **ret_item, int64_t *ret)
{
	int rc = find_xlcfg_scalar(r, key, ret_item);

	if (rc < 0 || !*ret_item)
		return rc;
	if (xlcfg__find_key(r, key)->joined)
		return xlcfg__fail_at(&(*ret_item)->pos, r->err,
				      "'%s' is a number, which cannot be extended with +=", key);
	if (!xlcfg__parse_integer((*ret_item)->text, ret))
		return xlcfg__fail_at(&(*ret_item)->pos, r->err, "'%s' is '%.60s', but must be %s", key,
				      (*ret_item)->text, what);
	return 0;
}

int xlcfg__read_number(struct xlcfg_reader *r, const char *key, int64_t min, int64_t max, int64_t *ret)
{
	bool is_size = strcmp(key, "memory") == 0 || strcmp(key, "maxmem") == 0;
	const struct xlcfg_item *item = NULL;
	int64_t value = 0;
	int rc = parse_xlcfg_number(r, key, is_size ? "a number of MiB, without a unit: 1024 for 1 GiB" : "a number",
				    &item, &value);

	if (rc < 0 || !item)
		return rc;
	if (value < min || value > max)
		return xlcfg__fail_at(&item->pos, r->err, "'%s' is %.60s, but must be between %" PRId64 " and %" PRId64,
				      key, item->text, min, max);
	*ret = value;
	return 0;
}

int xlcfg__read_bool(struct xlcfg_reader *r, const char *key, int64_t *ret)
{
	const struct xlcfg_item *item = NULL;
	int64_t value = 0;
	int rc = parse_xlcfg_number(r, key, "1 for yes or 0 for no", &item, &value);

	if (rc == 0 && item)
		*ret = value != 0;
	return rc;
}

int xlcfg__read_list(struct xlcfg_reader *r, const char *key, const struct xlcfg_setting **ret)
{
	const struct xlcfg_setting *setting = xlcfg__find_key(r, key);

	if (!setting)
		return 0;
	if (!setting->is_list)
		return xlcfg__fail_at(&setting->pos, r->err, "'%s' must be a list: %s = [ '...' ]", key, key);
	for (size_t i = 0; i < setting->n_items; i++)
		if (!setting->items[i].text)
			return xlcfg__fail_at(&setting->items[i].pos, r->err,
					      "item %zu of '%s' is a list; it must be a quoted text", i + 1, key);
	*ret = setting;
	return 0;
}

int xlcfg__read_choice(struct xlcfg_reader *r, const char *key, const char *const *choices, int64_t *ret)
{
	const struct xlcfg_item *item = NULL;
	int rc = find_xlcfg_scalar(r, key, &item);

	if (rc < 0 || !item)
		return rc;
	for (size_t i = 0; choices[i]; i++) {
		if (*choices[i] && strcmp(choices[i], item->text) == 0) {
			*ret = (int64_t)i;
			return 0;
		}
	}
	_cleanup_free_ char *all = spec_format_allowed_values(choices);
	return xlcfg__fail_at(&item->pos, r->err, "'%s' is '%.60s', but must be %s", key, item->text, all);
}
