#include "fencing/agent_text.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define QUOTE_MAX 160 /* length of quoted agent output */

/* The agents strip blanks around a line and skip one that begins with '#': " action" would be another action. */
static bool is_valid_fence_option_key(const char *key)
{
	return *key && !key[strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.")];
}

/* A line break in a value would be another option. */
int fence_format_agent_input(const char *host, const Gantry__FenceDevice *d, const char *action, struct buf *out,
			     struct err *err)
{
	bool names_plug = false;

	buf_printf(out, "action=%s\n", action);
	for (size_t i = 0; i < d->n_params; i++) {
		const Gantry__FenceParam *p = d->params[i];

		/* An invalid key is not quoted: it may be half of a torn "password=...". */
		if (!is_valid_fence_option_key(p->key))
			return err_set(
				err, EINVAL,
				"%s: the name of parameter %zu is invalid: use letters, digits, '_', '-' and '.'",
				d->agent, i + 1);
		if (strpbrk(p->value, "\n\r"))
			return err_set(err, EINVAL, "%s: the value of '%s' must not contain a line break", d->agent,
				       p->key);
		if (!strcmp(p->key, "action") || !strcmp(p->key, "option"))
			continue;
		names_plug = names_plug || !strcmp(p->key, "plug") || !strcmp(p->key, "port");
		buf_printf(out, "%s=%s\n", p->key, p->value);
	}
	if (!names_plug)
		buf_printf(out, "plug=%s\n", host);
	return 0;
}

static size_t match_fence_secret_length(const Gantry__FenceParam *p, const char *at, size_t longest)
{
	const char *value = p->value;
	size_t len = strlen(value);

	for (; len && isspace((unsigned char)*value); value++)
		len--;
	while (len && isspace((unsigned char)value[len - 1]))
		len--;
	if (len > 2 && value[0] == '"' && value[len - 1] == '"') {
		value++;
		len -= 2;
	}
	return len > longest && !strncmp(at, value, len) ? len : longest;
}

/* Returns how many bytes at `at` are a secret, in the form in which agents read it: without surrounding blanks and
 * quotes. Secrets of all devices count: two outlets of one rack often share theirs. */
static size_t secret_length_to_redact(Gantry__FenceDevice *const *devices, size_t n, const char *at)
{
	size_t longest = 0;

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < devices[i]->n_params; k++)
			if (devices[i]->params[k]->secret)
				longest = match_fence_secret_length(devices[i]->params[k], at, longest);
	return longest;
}

/* Quotes an agent's output without secrets, because agents repeat unknown options with their values. Only ASCII is
 * kept, so that the text can be cut anywhere and shown on any terminal. */
static void redact_fence_secrets(Gantry__FenceDevice *const *devices, size_t n, const char *text, struct buf *out)
{
	while (*text) {
		size_t len = secret_length_to_redact(devices, n, text);

		if (len)
			buf_printf(out, "***");
		else
			buf_printf(out, "%c", *text == '\n' || isprint((unsigned char)*text) ? *text : '?');
		text += len ? len : 1;
	}
}

/* Finds the last line with information: Debian's agents end with a hint to the manual. */
static const char *last_fence_output_line(char *text, size_t len)
{
	const char *hint = "";

	while (len) {
		char *start;

		while (len && (text[len - 1] == '\n' || text[len - 1] == ' '))
			len--;
		text[len] = '\0';
		start = strrchr(text, '\n');
		start = start ? start + 1 : text;
		if (*start && !strstr(start, "for usage"))
			return start;
		if (!*hint)
			hint = start;
		len = start - text;
	}
	return hint;
}

void fence_describe_agent_exit(Gantry__FenceDevice *const *devices, size_t n, const struct subprocess_result *result,
			       const char *action, char *out, size_t size)
{
	struct buf text = {0};
	const char *line;
	char end[128];

	redact_fence_secrets(devices, n, result->err_out ? result->err_out : "", &text);
	buf_str(&text); /* ends the run */
	line = text.len ? last_fence_output_line((char *)text.data, text.len) : "";
	snprintf(out, size, "'%s' %s%s%.*s", action, subprocess_describe_exit(result, end, sizeof(end)),
		 *line ? ": " : "", QUOTE_MAX, line);
	buf_free(&text);
}
