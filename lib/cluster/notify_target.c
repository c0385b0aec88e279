#include "lib/cluster/notify_target.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define NAME_CHARSET "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define PORT_MAX 65535
#define refuse(err, ...) err_set_status(err, EINVAL, STATUS(BAD_DATA), __VA_ARGS__)

static bool has_prefix(const char *text, const char *with)
{
	return strncmp(text, with, strlen(with)) == 0;
}

static bool has_only_chars(const char *text, const char *chars)
{
	return text[strspn(text, chars)] == '\0';
}

/* Returns whether the text is one line that is not too long. */
static bool is_single_line(const char *text)
{
	for (const char *p = text; *p; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			return false;
	return strlen(text) <= LIMIT_PATH_CHARS;
}

static bool is_mail_address(const char *text)
{
	size_t local = strspn(text, NAME_CHARSET "._+-=%'");

	return local && text[local] == '@' && text[local + 1] && has_only_chars(text + local + 1, NAME_CHARSET ".-") &&
	       strlen(text) <= LIMIT_NOTIFY_ADDRESS_CHARS;
}

/* Returns the length of "SCHEME://HOST[:PORT]" or "SCHEMEs://HOST[:PORT]" at the front of the text, or 0. */
static size_t url_origin_length(const char *text, const char *scheme)
{
	const char *p;
	uint64_t port = 1;
	size_t host;

	if (!has_prefix(text, scheme))
		return 0;
	p = text + strlen(scheme);
	p += *p == 's';
	if (!has_prefix(p, "://"))
		return 0;
	p += strlen("://");
	host = *p == '[' ? strspn(p + 1, "0123456789abcdefABCDEF:.") : strspn(p, NAME_CHARSET "._-");
	if (!host || host > LIMIT_NOTIFY_ADDRESS_CHARS || (*p == '[' && p[host + 1] != ']'))
		return 0;
	p += *p == '[' ? host + 2 : host;
	if (*p == ':') {
		p++;
		if (!str_parse_number(&p, &port))
			return 0;
	}
	return port && port <= PORT_MAX ? (size_t)(p - text) : 0;
}

static int validate_mail_notify_target(const Gantry__NotifyTarget *t, struct err *err)
{
	if (*t->url || *t->signing_key || *t->header)
		return refuse(err, "only a webhook has a URL, a signing key or a header");
	if (t->n_to > LIMIT_NOTIFY_RECIPIENTS)
		return refuse(err, "it can have at most %d recipients: use a mailing list", LIMIT_NOTIFY_RECIPIENTS);
	for (size_t i = 0; i < t->n_to + (*t->from != '\0'); i++)
		if (!is_mail_address(i < t->n_to ? t->to[i] : t->from))
			return refuse(err, "%s is not a mail address such as ops@example.com",
				      i < t->n_to ? "a recipient" : "the sender");
	if (!*t->server || !is_single_line(t->server) || t->server[url_origin_length(t->server, "smtp")])
		return refuse(err, "mail needs a server: smtps://HOST[:PORT] for TLS, or smtp://HOST[:PORT] for "
				   "STARTTLS");
	if (!*t->user != !*t->password)
		return refuse(err, "a user needs a password, and a password a user");
	if (!is_single_line(t->user) || !is_single_line(t->password))
		return refuse(err, "the user and the password must be one line of at most %d characters each",
			      LIMIT_PATH_CHARS);
	if (t->no_tls && (has_prefix(t->server, "smtps") || *t->user || *t->ca))
		return refuse(err, "mail without TLS needs smtp://, and has neither a password nor a CA");
	return 0;
}

static bool is_valid_http_header(const char *text)
{
	size_t name = strspn(text, NAME_CHARSET "-");

	return name && text[name] == ':' && text[name + 1 + strspn(text + name + 1, " ")] && is_single_line(text);
}

static int validate_webhook_notify_target(const Gantry__NotifyTarget *t, struct err *err)
{
	size_t server = url_origin_length(t->url, "http");
	const char *rest = t->url + server;

	if (!server || !is_single_line(t->url) || (*rest && *rest != '/' && *rest != '?') ||
	    !has_only_chars(rest, NAME_CHARSET "-._~:/?@!$&'()*+,;=%"))
		return refuse(err,
			      "it needs mail addresses, or a URL such as https://HOST[:PORT]/PATH without a user, of "
			      "at most %d characters",
			      LIMIT_PATH_CHARS);
	if ((*t->server && (strlen(t->server) != server || !has_prefix(t->url, t->server))) || *t->from || *t->user ||
	    *t->password || t->no_tls)
		return refuse(err, "a server, a sender, a user, a password and no-tls are only for mail");
	if (!is_single_line(t->signing_key))
		return refuse(err, "the signing key must be one line of at most %d characters", LIMIT_PATH_CHARS);
	if (*t->header && !is_valid_http_header(t->header))
		return refuse(err,
			      "the header must be one line such as 'Authorization: Bearer TOKEN', of at most %d "
			      "characters",
			      LIMIT_PATH_CHARS);
	if (*t->ca && !has_prefix(t->url, "https"))
		return refuse(err, "a CA needs https://");
	return 0;
}

int notify_target_check(const Gantry__NotifyTarget *t, struct err *err)
{
	/* All who may view the cluster can read this field. */
	if (*t->ca &&
	    (strlen(t->ca) > LIMIT_NOTIFY_CA_BYTES || !strstr(t->ca, PEM_BEGIN) || strstr(t->ca, "PRIVATE KEY")))
		return refuse(err, "the CA must be certificates in PEM format, without a key, of at most %u KiB",
			      LIMIT_NOTIFY_CA_BYTES >> 10);
	return t->n_to ? validate_mail_notify_target(t, err) : validate_webhook_notify_target(t, err);
}

void notify_target_set_webhook_server(Gantry__NotifyTarget *t)
{
	_cleanup_free_ char *server = str_printf("%.*s", (int)url_origin_length(t->url, "http"), t->url);

	if (!t->n_to)
		pb_set_string(&t->server, server);
}

Gantry__NotifyTarget *notify_target_find(const Gantry__ClusterModel *s, const char *name)
{
	for (size_t i = 0; i < s->n_notify_targets; i++)
		if (strcmp(s->notify_targets[i]->name, name) == 0)
			return s->notify_targets[i];
	return NULL;
}

char *notify_target_to_string(const Gantry__NotifyTarget *t)
{
	struct buf text = {0};
	char *joined;

	for (size_t i = 0; i < t->n_to; i++)
		buf_printf(&text, "%s%s", i ? ", " : "", t->to[i]);
	buf_printf(&text, t->n_to ? " by %s" : "webhook at %s", t->server);
	joined = str_dup(buf_str(&text));
	buf_free(&text);
	return joined;
}

char *notify_target_mail_sender(const Gantry__NotifyTarget *t)
{
	if (*t->from || is_mail_address(t->user))
		return str_dup(*t->from ? t->from : t->user);
	return str_printf("gantry%s", strchr(t->to[0], '@'));
}

bool notify_target_accepts_severity(const Gantry__NotifyTarget *t, const Gantry__Notice *notice)
{
	return !t->errors_only || notice->severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR;
}

const Gantry__Notice *notify_target_unsent_notice_after(const Gantry__ClusterModel *s, const Gantry__NotifyTarget *t,
							uint64_t id)
{
	for (size_t i = 0; i < s->notify->n_outbox; i++)
		if (s->notify->outbox[i]->id > t->progress->done_id && s->notify->outbox[i]->id > id &&
		    notify_target_accepts_severity(t, s->notify->outbox[i]))
			return s->notify->outbox[i];
	return NULL;
}

const Gantry__Notice *notify_target_next_unsent_notice(const Gantry__ClusterModel *s, const Gantry__NotifyTarget *t)
{
	return notify_target_unsent_notice_after(s, t, 0);
}

size_t notify_index_of_health_finding(Gantry__Finding *const *list, size_t n, const Gantry__Finding *f)
{
	size_t at = 0;

	while (at < n && (list[at]->severity != f->severity || strcmp(list[at]->subject, f->subject) != 0 ||
			  strcmp(list[at]->kind, f->kind) != 0))
		at++;
	return at;
}
