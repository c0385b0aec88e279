#include "lib/formats/foreign_reader.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/formats/foreign_text.h"

#define LIST_CHARS 120 /* a longer list continues in another note */
#define VALUE_CHARS 60
#define PATTERN_CHARS 1024

bool foreign__is_irrelevant(const struct irrelevant *table, const char *path, const char *value)
{
	_cleanup_free_ char *alone = str_printf("%.*s", FOREIGN_PATH_CHARS, path),
			    *both = str_printf("%s=%.*s", alone, FOREIGN_PATH_CHARS, value);
	char pattern[PATTERN_CHARS];

	/* Otherwise "*=" would also match a value that ends with '='. */
	for (char *p = both + strlen(alone) + 1; (p = strchr(p, '='));)
		*p = '?';
	for (; table->reason; table++) {
		for (const char *p = table->patterns; *p; p += strspn(p, " ")) {
			size_t len = strcspn(p, " ");

			snprintf(pattern, sizeof(pattern), "%.*s", (int)len, p);
			if (fnmatch(pattern, strchr(pattern, '=') ? both : alone, FNM_EXTMATCH | FNM_CASEFOLD) == 0)
				return true;
			p += len;
		}
	}
	return false;
}

/* Notes reach the logs of tasks, which more users may read. */
static bool may_be_secret(const char *path)
{
	static const char *const parts[] = {"passw",	 "secret",  "token", "key",
					    "guestinfo", "encrypt", "args",  "cookie"};

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		if (strcasestr(path, parts[i]))
			return true;
	return false;
}

void foreign__unread_add(struct unread *u, long line, const char *path, const char *value)
{
	if (u->list.len > LIST_CHARS || (!u->subject && line != u->line))
		foreign__unread_flush(u);
	if (u->n++ == 0)
		u->line = line;
	buf_printf(&u->list, "%s%.*s", u->n > 1 ? ", " : "", FOREIGN_PATH_CHARS, path);
	if (*value && !may_be_secret(path))
		buf_printf(&u->list, "=%.*s%s", VALUE_CHARS, value, strlen(value) > VALUE_CHARS ? "..." : "");
}

void foreign__unread_flush(struct unread *u)
{
	if (u->n > 0)
		foreign__note(u->r, u->line, "%.60s%s%s %s not imported", u->subject ?: "", u->subject ? ": " : "",
			      buf_str(&u->list), u->n > 1 ? "are" : "is");
	buf_free(&u->list);
	*u = (struct unread){u->r, u->subject};
}

/* Owner: caller. */
static char *format_at_line(const struct foreign_reader *r, long line, const char *fmt, va_list args)
{
	char text[ERR_TEXT_MAX];

	vsnprintf(text, sizeof(text), fmt, args);
	return line > 0 && !r->no_lines ? str_printf("%s:%ld: %s", r->name, line, text)
					: str_printf("%s: %s", r->name, text);
}

void foreign__note(struct foreign_reader *r, long line, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	if (r->warnings)
		xlcfg_warnings_add(r->warnings, format_at_line(r, line, fmt, args));
	va_end(args);
}

int foreign__fail(struct foreign_reader *r, long line, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	_cleanup_free_ char *text = format_at_line(r, line, fmt, args);
	va_end(args);
	return err_set_status(r->err, EINVAL, STATUS(BAD_DATA), "%s", text);
}

int foreign__check_text(const char *name, const char *text, size_t len, struct err *err)
{
	if (len > LIMIT_XLCFG_BYTES)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s: the file has %zu bytes, the limit is %u",
				      name, len, LIMIT_XLCFG_BYTES);
	size_t valid = foreign_text_utf8_length(text, len);
	if (valid < len)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s: byte %zu is %s", name, valid + 1,
				      text[valid] ? "not UTF-8; save the file as UTF-8" : "0: this is not a text file");
	return 0;
}

int foreign__return(struct foreign_reader *r, int rc, Gantry__DomainSpec **ret, struct foreign_extras *ret_extras)
{
	if (rc < 0) {
		gantry__domain_spec__free_unpacked(r->spec, NULL);
		return rc;
	}
	*ret = r->spec;
	if (ret_extras)
		*ret_extras = r->extras;
	return 0;
}
