/* gantry-notify: delivers one notice with libcurl (lib/rpc/notify_program.h). Prints the server's answer, or why it has
 * failed. */
#include <curl/curl.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "lib/cluster/notify_target.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "clusterd/notify/notify_message.h"
#include "lib/pb/pb.h"
#include "lib/rpc/notify_program.h"

#define JOB_BYTES (128u << 10)
#define RESPONSE_BYTES 1024
#define CONNECT_MS 15000

struct delivery {
	const Gantry__NotifyJob *job;
	CURL *curl;
	struct curl_slist *lines; /* recipients, or headers */
	struct buf message;	  /* what is left to send */
	struct buf heard;	  /* the last reply of a mail server, or the body of a webhook's answer */
};

/* ---- mail */

static size_t feed_mail_to_curl(char *into, size_t size, size_t n, void *data)
{
	struct buf *message = data;
	size_t len = size * n < message->len ? size * n : message->len;

	memcpy(into, message->data, len);
	buf_consume(message, len);
	return len;
}

/* The reply to QUIT says nothing about the mail. */
static size_t on_smtp_reply(char *line, size_t size, size_t n, void *data)
{
	struct buf *heard = data;

	if (size * n >= 3 && memcmp(line, "221", 3) != 0) {
		heard->len = 0;
		buf_append(heard, line, size * n < RESPONSE_BYTES ? size * n : RESPONSE_BYTES);
	}
	return size * n;
}

static void prepare_smtp_request(struct delivery *d)
{
	const Gantry__NotifyTarget *t = d->job->target;
	_cleanup_free_ char *sender = notify_target_mail_sender(t);

	notify_message_format_mail(d->job, &d->message);
	for (size_t i = 0; i < t->n_to; i++)
		d->lines = curl_slist_append(d->lines, t->to[i]);
	curl_easy_setopt(d->curl, CURLOPT_URL, t->server);
	curl_easy_setopt(d->curl, CURLOPT_USE_SSL, (long)(t->no_tls ? CURLUSESSL_NONE : CURLUSESSL_ALL));
	if (*t->user) {
		curl_easy_setopt(d->curl, CURLOPT_USERNAME, t->user);
		curl_easy_setopt(d->curl, CURLOPT_PASSWORD, t->password);
	}
	curl_easy_setopt(d->curl, CURLOPT_MAIL_FROM, sender);
	curl_easy_setopt(d->curl, CURLOPT_MAIL_RCPT, d->lines);
	/* One closed mailbox must not keep an alert from the others; a test reveals it. libcurl 7 spells the name so.
	 */
	curl_easy_setopt(d->curl, CURLOPT_MAIL_RCPT_ALLLOWFAILS, (long)!d->job->test);
	curl_easy_setopt(d->curl, CURLOPT_UPLOAD, 1L);
	curl_easy_setopt(d->curl, CURLOPT_READFUNCTION, feed_mail_to_curl);
	curl_easy_setopt(d->curl, CURLOPT_READDATA, &d->message);
	curl_easy_setopt(d->curl, CURLOPT_HEADERFUNCTION, on_smtp_reply);
	curl_easy_setopt(d->curl, CURLOPT_HEADERDATA, &d->heard);
}

/* ---- webhooks */

static size_t on_webhook_response_body(char *bytes, size_t size, size_t n, void *data)
{
	struct buf *heard = data;
	size_t space = RESPONSE_BYTES - heard->len;

	buf_append(heard, bytes, size * n < space ? size * n : space);
	return size * n;
}

static void add_webhook_header(struct delivery *d, const char *name, const char *value)
{
	_cleanup_free_ char *line = str_printf("%s: %s", name, value);

	d->lines = curl_slist_append(d->lines, line);
}

static void prepare_webhook(struct delivery *d)
{
	const Gantry__NotifyTarget *t = d->job->target;
	_cleanup_free_ char *body = notify_message_json(d->job);
	_cleanup_free_ char *signature = *t->signing_key ? notify_message_signature(t->signing_key, body) : NULL;

	add_webhook_header(d, "Content-Type", "application/json");
	add_webhook_header(d, "Idempotency-Key", d->job->key);
	if (signature)
		add_webhook_header(d, "X-Gantry-Signature", signature);
	if (*t->header)
		d->lines = curl_slist_append(d->lines, t->header);
	curl_easy_setopt(d->curl, CURLOPT_URL, t->url);
	curl_easy_setopt(d->curl, CURLOPT_USERAGENT, "gantry/" GANTRY_VERSION);
	curl_easy_setopt(d->curl, CURLOPT_HTTPHEADER, d->lines);
	curl_easy_setopt(d->curl, CURLOPT_COPYPOSTFIELDS, body);
	curl_easy_setopt(d->curl, CURLOPT_WRITEFUNCTION, on_webhook_response_body);
	curl_easy_setopt(d->curl, CURLOPT_WRITEDATA, &d->heard);
}

/* ---- both */

static void prepare_notification_request(struct delivery *d)
{
	const Gantry__NotifyTarget *t = d->job->target;
	struct curl_blob ca = {.data = t->ca, .len = strlen(t->ca), .flags = CURL_BLOB_COPY};

	curl_easy_setopt(d->curl, CURLOPT_PROTOCOLS_STR, t->n_to ? "smtp,smtps" : "http,https");
	curl_easy_setopt(d->curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
	curl_easy_setopt(d->curl, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS);
	curl_easy_setopt(d->curl, CURLOPT_TIMEOUT_MS,
			 (long)(d->job->test ? LIMIT_NOTIFY_TEST_MS : LIMIT_NOTIFY_SEND_MS));
	if (ca.len) {
		curl_easy_setopt(d->curl, CURLOPT_CAINFO_BLOB, &ca);
		curl_easy_setopt(d->curl, CURLOPT_CAINFO, NULL);
		curl_easy_setopt(d->curl, CURLOPT_CAPATH, NULL);
	}
	if (t->n_to)
		prepare_smtp_request(d);
	else
		prepare_webhook(d);
}

/* Prints the outcome, and returns whether the server has accepted the message. */
static bool print_notification_outcome(struct delivery *d, CURLcode code, const char *detail)
{
	const Gantry__NotifyTarget *t = d->job->target;
	_cleanup_free_ char *heard = notify_message_sanitize_reply(t, buf_str(&d->heard));
	_cleanup_free_ char *why = notify_message_sanitize_reply(t, detail);
	long status = 0;

	curl_easy_getinfo(d->curl, CURLINFO_RESPONSE_CODE, &status);
	if (code != CURLE_OK) {
		bool refused = t->n_to && (*heard == '4' || *heard == '5');

		printf("%s%s%s%s\n", *why ? why : curl_easy_strerror(code), refused ? "; the server answered: " : "",
		       refused ? heard : "",
		       code == CURLE_PEER_FAILED_VERIFICATION ? "; check the server's name, or give its CA (--ca-file)"
							      : "");
		return false;
	}
	if (t->n_to) {
		printf("%s\n", *heard ? heard : "250");
		return true;
	}
	/* All who may view the cluster can read why a delivery failed, so only a test shows the body. */
	printf("%sHTTP %ld%s%s\n", status / 100 == 2 ? "" : "the server answered: ", status,
	       d->job->test && *heard ? " " : "", d->job->test ? heard : "");
	return status / 100 == 2;
}

/* Returns whether the server has refused the request for good (RFC 5321, 4.2.1; RFC 9110, 15.5). A wrong password of a
 * mail account has nothing to do with the message, and more attempts could lock the account. */
static bool is_refused_permanently(struct delivery *d, CURLcode code)
{
	long status = 0;

	if (d->job->target->n_to)
		return code != CURLE_OK && code != CURLE_LOGIN_DENIED && *buf_str(&d->heard) == '5';
	curl_easy_getinfo(d->curl, CURLINFO_RESPONSE_CODE, &status);
	return status / 100 == 4 && status != 408 && status != 429;
}

/* last: otherwise a permanent refusal is not printed. */
static enum notify_exit deliver_mail_or_webhook(const Gantry__NotifyJob *job, bool last)
{
	struct delivery d = {.job = job, .curl = curl_easy_init()};
	char detail[CURL_ERROR_SIZE] = "";
	enum notify_exit outcome;
	CURLcode code;

	if (!d.curl) {
		puts("libcurl cannot be initialized");
		return NOTIFY_EXIT_FAILED;
	}
	prepare_notification_request(&d);
	curl_easy_setopt(d.curl, CURLOPT_ERRORBUFFER, detail);
	code = curl_easy_perform(d.curl);
	outcome = is_refused_permanently(&d, code) ? NOTIFY_EXIT_REFUSED : NOTIFY_EXIT_FAILED;
	if ((last || outcome != NOTIFY_EXIT_REFUSED) && print_notification_outcome(&d, code, detail))
		outcome = NOTIFY_EXIT_SENT;
	curl_easy_cleanup(d.curl);
	curl_slist_free_all(d.lines);
	buf_free(&d.message);
	buf_free(&d.heard);
	return outcome;
}

/* Chat servers refuse long texts, and do not say so in a common way. */
static enum notify_exit deliver_whole_or_shortened(Gantry__NotifyJob *job)
{
	enum notify_exit outcome = deliver_mail_or_webhook(job, job->test);
	_cleanup_free_ char *text = NULL;

	if (outcome != NOTIFY_EXIT_REFUSED || job->test)
		return outcome;
	text = notify_message_shorten(job->notice->text);
	pb_set_string(&job->notice->text, text);
	return deliver_mail_or_webhook(job, true);
}

/* Talking to a foreign server needs no privileges. The process ends with clusterd, whose successor sends again. */
static int drop_privileges(struct err *err)
{
	const struct passwd *nobody = geteuid() == 0 ? getpwnam("nobody") : NULL;

	if (nobody && (setgroups(0, NULL) < 0 || setgid(nobody->pw_gid) < 0 || setuid(nobody->pw_uid) < 0))
		return err_set(err, errno, "gantry-notify cannot become the user nobody: %s", strerror(errno));
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	return 0;
}

int main(int argc, char **argv)
{
	static uint8_t input[JOB_BYTES];
	size_t len = argc == 1 ? fread(input, 1, sizeof(input), stdin) : 0;
	Gantry__NotifyJob *job = pb_unpack(&gantry__notify_job__descriptor, len, input);
	struct err err = {0};
	enum notify_exit outcome = NOTIFY_EXIT_FAILED;

	if (!job || !job->target || !job->notice)
		puts("gantry-notify is run by clusterd; see 'clusterctl help notify create'");
	else if (drop_privileges(&err) < 0 || notify_target_check(job->target, &err) < 0)
		puts(err.text);
	else
		outcome = deliver_whole_or_shortened(job);
	gantry__notify_job__free_unpacked(job, NULL);
	return outcome;
}
