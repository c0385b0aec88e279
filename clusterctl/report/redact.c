#include "clusterctl/report/redact.h"

#include <string.h>
#include <sys/param.h>

#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* A quote or a backslash ends a value, so that JSON stays valid. */
#define VALUE_END " \t\n\"\\"

/* The text that is being copied. */
struct cursor {
	const char *begin, *at, *end;
	bool in_url;
};

static uint32_t hash_secret_prefix(const char *text)
{
	uint64_t prefix;

	static_assert(sizeof(prefix) == REDACT_SECRET_CHARS_MIN, "each secret has a whole prefix");
	memcpy(&prefix, text, sizeof(prefix));
	return (uint32_t)(prefix >> 32) * 31 + (uint32_t)prefix;
}

void redactor_init(struct redactor *r, char *const *secrets, size_t n)
{
	*r = (struct redactor){0};
	for (size_t i = 0; i < n; i++)
		if (strlen(secrets[i]) >= REDACT_SECRET_CHARS_MIN && !strchr(secrets[i], '\n'))
			hash_table_add(&r->secrets, hash_secret_prefix(secrets[i]))->item = secrets[i];
}

void redactor_free(struct redactor *r)
{
	hash_table_free(&r->secrets);
}

static size_t known_secret_length(const struct redactor *r, const struct cursor *c)
{
	size_t longest = 0;

	if (c->end - c->at < REDACT_SECRET_CHARS_MIN)
		return 0;
	HASH_TABLE_EACH_MATCH (e, &r->secrets, hash_secret_prefix(c->at))
		if (strncmp(c->at, e->item, strlen(e->item)) == 0)
			longest = MAX(longest, strlen(e->item));
	return longest;
}

static bool follows(const struct cursor *c, const char *text)
{
	size_t len = strlen(text);

	return (size_t)(c->at - c->begin) >= len && strncasecmp(c->at - len, text, len) == 0;
}

static bool follows_secret_key(const struct cursor *c)
{
	static const char *const keys[] = {"password=", "passwd=", "passphrase=", "secret=", "token=", "key="};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (follows(c, keys[i]))
			return true;
	return false;
}

static size_t value_length(const char *value)
{
	bool escaped = value[0] == '\\' && value[1] == '"';
	const char *quote = value + escaped;

	if (*quote == '"' || *quote == '\'') {
		const char *end = quote + 1 + strcspn(quote + 1, *quote == '"' ? "\"\n" : "'\n");

		if (*end == *quote && (!escaped || end[-1] == '\\'))
			return (size_t)(end + 1 - value);
	}
	return strcspn(value, VALUE_END);
}

/* Returns the length of a secret that the text before it announces, or 0. */
static size_t announced_secret_length(const struct cursor *c)
{
	const char *end;

	switch (c->at > c->begin ? c->at[-1] : 0) {
	case '=':
		return follows_secret_key(c) ? value_length(c->at) : 0;
	case ' ':
		return follows(c, "bearer ") ? value_length(c->at) : 0;
	case '?':
		return c->in_url ? strcspn(c->at, VALUE_END) : 0;
	case '/':
		end = follows(c, "://") ? memrchr(c->at, '@', strcspn(c->at, "/" VALUE_END)) : NULL;
		return end ? (size_t)(end - c->at) : 0;
	default:
		return 0;
	}
}

/* Any guest can get the first line of a key into a log. So a key without an end does not take the rest with it. */
static size_t private_key_length(const struct cursor *c)
{
	static const char mark[] = "PRIVATE KEY-----";
	enum { LABEL_CHARS = 48, KEY_CHARS = 16384 };
	const char *end;

	if (*c->at != '-' || strncmp(c->at, "-----BEGIN ", 11) != 0)
		return 0;
	end = memmem(c->at, (size_t)MIN(c->end - c->at, LABEL_CHARS), mark, strlen(mark));
	if (end)
		end = memmem(end + 1, (size_t)MIN(c->end - end - 1, KEY_CHARS), mark, strlen(mark));
	return end ? (size_t)(end - c->at) + strlen(mark) : 0;
}

/* Owner: caller. */
static char *printable_copy(const uint8_t *data, size_t len)
{
	char *text = mem_alloc(len + 1);

	for (size_t i = 0; i < len; i++) {
		bool is_c0 = (data[i] < ' ' && data[i] != '\n' && data[i] != '\t') || data[i] == 0x7f;
		bool is_c1 = data[i] == 0xc2 && i + 1 < len && data[i + 1] < 0xa0;

		text[i] = is_c0 || is_c1 ? '?' : (char)data[i];
	}
	pb_repair_utf8(text);
	return text;
}

void redact_text(const struct redactor *r, const void *data, size_t len, struct buf *out)
{
	_cleanup_free_ char *text = printable_copy(data, len);
	const char *pending = text; /* all before it is copied or left out */

	for (struct cursor c = {.begin = text, .at = text, .end = text + len}; c.at < c.end; c.at++) {
		/* A known secret may begin inside another one, and end after it. */
		size_t n = known_secret_length(r, &c);

		if (c.at >= pending) {
			size_t by_pattern = private_key_length(&c) ?: announced_secret_length(&c);

			n = MAX(n, by_pattern);
			if (n)
				buf_printf(out, "%.*s" REDACTED, (int)(c.at - pending), pending);
		}
		if (n)
			pending = MAX(pending, c.at + n);
		if (*c.at == ':' && (follows(&c, "http") || follows(&c, "https")))
			c.in_url = true;
		else if (c.in_url && strchr(VALUE_END, *c.at))
			c.in_url = false;
	}
	buf_append(out, pending, (size_t)(text + len - pending));
}
