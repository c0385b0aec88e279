#include "hypervisor/qemu/qemu_log.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/buf.h"

#define ERRORS_MAX 4
#define KVM_LINES 2 /* the error, and its kind; registers and general advice follow */
#define SEPARATOR "; "
#define ELLIPSIS "..."

struct line {
	const char *text;
	size_t len;
	size_t space; /* bytes that it gets in the quote; 0: it is left out */
	bool warning;
};

static bool has_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Each start writes these lines. */
static bool is_routine(const char *text)
{
	return has_prefix(text, QEMU_LOG_STARTING) || strstr(text, "QEMU waiting for connection on");
}

/* "RAX=...", "ES =...", "Code=...", "extra data[0]: ..." */
static bool is_register_dump(const char *text)
{
	size_t name = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 ");

	return (name >= 2 && name <= 5 && text[name] == '=') || has_prefix(text, "Code=") ||
	       has_prefix(text, "extra data[");
}

/* Returns the number of lines in `lines` that may say something. A report of KVM counts alone. */
static size_t split_qemu_log(char *log, struct buf *lines)
{
	size_t n = 0, most = SIZE_MAX;

	for (char *text; (text = strsep(&log, "\n"));) {
		struct line line = {.text = text, .len = strlen(text), .warning = strstr(text, "warning: ")};

		if (has_prefix(text, "KVM internal error") || has_prefix(text, "KVM: ") ||
		    has_prefix(text, "error: kvm run failed")) {
			n = lines->len = 0;
			most = has_prefix(text, "KVM internal error") ? KVM_LINES : 1;
		}
		if (line.len == 0 || n == most || is_routine(text) || is_register_dump(text))
			continue;
		for (char *c = text; *c; c++)
			if (iscntrl((unsigned char)*c))
				*c = ' ';
		buf_append(lines, &line, sizeof(line));
		n++;
	}
	return n;
}

/* Shares the space among the last errors, byte by byte, so that only the longest ones are shortened. Returns the rest.
 */
static size_t allot_space_to_errors(struct line *lines, size_t n, size_t space)
{
	struct line *errors[ERRORS_MAX];
	size_t n_errors = 0;

	for (size_t i = n; i-- > 0 && n_errors < ERRORS_MAX;)
		if (!lines[i].warning)
			errors[n_errors++] = &lines[i];
	space -= n_errors * strlen(SEPARATOR);
	for (size_t before = 0; space != before;) {
		before = space;
		for (size_t i = 0; i < n_errors && space > 0; i++) {
			if (errors[i]->space < errors[i]->len) {
				errors[i]->space++;
				space--;
			}
		}
	}
	return space;
}

static bool is_utf8_continuation(char c)
{
	return (c & 0xc0) == 0x80;
}

/* QEMU repeats the whole option before it gives its reason, so the end matters most. */
static char *append_quoted_line(char *to, const struct line *line)
{
	size_t head = line->space / 4, tail = line->len - (line->space - head - strlen(ELLIPSIS));

	if (line->space == line->len)
		return stpcpy(to, line->text);
	while (head > 0 && is_utf8_continuation(line->text[head]))
		head--;
	while (is_utf8_continuation(line->text[tail]))
		tail++;
	return stpcpy(stpcpy(mempcpy(to, line->text, head), ELLIPSIS), line->text + tail);
}

void qemu_log_quote(char *log, bool warnings, char ret[QEMU_QUOTE_BYTES])
{
	struct buf list = {0};
	size_t n = split_qemu_log(log, &list);
	struct line *lines = (struct line *)list.data;
	size_t space = allot_space_to_errors(lines, n, QEMU_QUOTE_BYTES - 1);
	char *to = ret;

	for (size_t i = n; warnings && i-- > 0;) {
		if (lines[i].warning && lines[i].len + strlen(SEPARATOR) <= space) {
			lines[i].space = lines[i].len;
			space -= lines[i].len + strlen(SEPARATOR);
		}
	}
	*to = '\0';
	for (size_t i = 0; i < n; i++)
		if (lines[i].space > 0)
			to = append_quoted_line(to == ret ? to : stpcpy(to, SEPARATOR), &lines[i]);
	buf_free(&list);
}
