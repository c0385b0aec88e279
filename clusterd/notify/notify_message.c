#include "clusterd/notify/notify_message.h"

#include <jansson.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/notify_target.h"
#include "lib/base/cleanup.h"
#include "lib/base/utc.h"
#include "lib/pb/pbjson.h"

#define SHORT_TEXT_BYTES 1000 /* with the title well below the 2,000 characters of Discord */
#define QUOTED_LINE_CHARS 72  /* RFC 2045 allows 76, with the last character and the '=' of a soft break */
#define SUBJECT_CHARS 500
#define REPLY_CHARS 200
#define SECRET_PART_CHARS 8 /* so many characters of a secret in a row are no coincidence */

/* Replaces all that is not printable ASCII. */
static char *sanitize_ascii(char *text)
{
	for (char *p = text; *p; p++)
		if (*p & 0x80 || *p < ' ' || *p == 0x7f)
			*p = *p & 0x80 ? '?' : ' ';
	return text;
}

static char *format_notification_subject(const Gantry__NotifyJob *job)
{
	const Gantry__Notice *n = job->notice;
	const char *label = n->resolved						   ? "RESOLVED: "
			    : n->severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR   ? "ERROR: "
			    : n->severity == GANTRY__EVENT_SEVERITY__EVENT_WARNING ? "WARNING: "
										   : "";

	return str_printf("[%s] %s%s", job->cluster, label, n->title);
}

static void append_quoted_printable(struct buf *out, const char *text)
{
	size_t line = out->len;

	for (const unsigned char *p = (const unsigned char *)text; *p; p++) {
		bool last = p[1] == '\n' || !p[1];

		if (*p == '\n' || out->len - line >= QUOTED_LINE_CHARS) {
			buf_printf(out, *p == '\n' ? "\r\n" : "=\r\n");
			line = out->len;
		}
		if (*p != '\n')
			buf_printf(out, (*p > ' ' && *p <= '~' && *p != '=') || (*p == ' ' && !last) ? "%c" : "=%02X",
				   *p);
	}
	if (out->len > line)
		buf_printf(out, "\r\n");
}

void notify_message_format_mail(const Gantry__NotifyJob *job, struct buf *out)
{
	_cleanup_free_ char *sender = notify_target_mail_sender(job->target),
			    *subject = sanitize_ascii(format_notification_subject(job));
	time_t seconds = (time_t)(job->notice->time_ms / 1000);
	char date[64];
	struct tm tm;

	strftime(date, sizeof(date), "%a, %d %b %Y %H:%M:%S +0000", gmtime_r(&seconds, &tm));
	buf_printf(out, "Date: %s\r\nFrom: Gantry <%s>\r\nTo:", date, sender);
	for (size_t i = 0; i < job->target->n_to; i++)
		buf_printf(out, "%s %s", i ? ",\r\n" : "", job->target->to[i]);
	buf_printf(out, "\r\nSubject: %.*s\r\nMessage-ID: <%s%s>\r\n", SUBJECT_CHARS, subject, job->key,
		   strchr(sender, '@'));
	buf_printf(out,
		   "Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n"
		   "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n");
	append_quoted_printable(out, job->notice->text);
}

/* Chat servers look for mentions and links, except in code. Slack wants three characters escaped even there. */
static void append_chat_escaped_text(struct buf *out, const char *text)
{
	for (const char *p = text; *p; p++)
		if (*p == '&' || *p == '<' || *p == '>')
			buf_printf(out, "&%s;", *p == '&' ? "amp" : *p == '<' ? "lt" : "gt");
		else
			buf_append(out, *p == '`' ? "'" : p, 1);
}

char *notify_message_json(const Gantry__NotifyJob *job)
{
	const Gantry__Notice *n = job->notice;
	_cleanup_free_ char *subject = format_notification_subject(job), *time = utc_to_string(n->time_ms);
	struct buf chat = {0};
	json_t *json;
	char *body;

	buf_printf(&chat, "`");
	append_chat_escaped_text(&chat, subject);
	buf_printf(&chat, "`\n```\n");
	append_chat_escaped_text(&chat, n->text);
	buf_printf(&chat, "```");
	json = json_pack("{s:s, s:s, s:s, s:s, s:b, s:s, s:s, s:s}", "id", job->key, "cluster", job->cluster, "time",
			 time, "severity", pbjson_enum_to_string(&gantry__event_severity__descriptor, n->severity),
			 "resolved", n->resolved, "title", n->title, "body", n->text, "text", buf_str(&chat));
	body = json_dumps(json, JSON_COMPACT);
	json_decref(json);
	buf_free(&chat);
	return body;
}

char *notify_message_signature(const char *key, const char *body)
{
	unsigned char digest[EVP_MAX_MD_SIZE];
	struct buf text = {0};
	unsigned len = 0;
	char *signature;

	HMAC(EVP_sha256(), key, (int)strlen(key), (const unsigned char *)body, strlen(body), digest, &len);
	for (unsigned i = 0; i < len; i++)
		buf_printf(&text, "%02x", digest[i]);
	signature = str_printf("sha256=%s", buf_str(&text));
	buf_free(&text);
	return signature;
}

/* Also finds parts of the secret, because the answer may be cut or escaped. */
static bool reply_contains_secret(const char *reply, const char *secret)
{
	size_t len = strlen(secret), part = len < SECRET_PART_CHARS ? len : SECRET_PART_CHARS;

	for (size_t at = 0; len > 1 && at + part <= len; at++)
		if (memmem(reply, strlen(reply), secret + at, part))
			return true;
	return false;
}

char *notify_message_sanitize_reply(const Gantry__NotifyTarget *t, const char *reply)
{
	const char *path = *t->url ? t->url + strlen(t->server) : "", *value = strchr(t->header, ':');
	char *line = str_printf("%.*s", REPLY_CHARS, reply);
	size_t len;

	if (reply_contains_secret(line, path) || reply_contains_secret(line, t->password) ||
	    (value && reply_contains_secret(line, value + 1 + strspn(value + 1, " "))))
		*line = '\0';
	for (len = strlen(sanitize_ascii(line)); len && line[len - 1] == ' ';)
		line[--len] = '\0';
	return line;
}

char *notify_message_shorten(const char *text)
{
	/* A short text was refused for what it says. */
	const char *end = strlen(text) > SHORT_TEXT_BYTES ? memrchr(text, '\n', SHORT_TEXT_BYTES) : NULL;

	return str_printf("%.*s[The server has refused the whole text. See 'clusterctl events' and 'clusterctl cluster "
			  "verify'.]\n",
			  end ? (int)(end + 1 - text) : 0, text);
}
