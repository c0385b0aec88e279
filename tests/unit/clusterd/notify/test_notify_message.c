/* Which targets are valid, and what is sent to them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/notify_target.h"
#include "lib/base/cleanup.h"
#include "clusterd/notify/notify_message.h"
#include "lib/pb/pbjson.h"

#define MAIL "'to': ['a@x.org'], 'server': 'smtp://x.org'"
#define PEM "-----BEGIN CERTIFICATE-----"

/* fields: of a JSON object, with ' for ". */
static void *message_of(const ProtobufCMessageDescriptor *descriptor, const char *fields)
{
	_cleanup_free_ char *text = str_printf("{%s}", fields);
	ProtobufCMessage *message = NULL;
	json_t *json;

	for (char *p = text; (p = strchr(p, '\''));)
		*p = '"';
	json = json_loads(text, 0, NULL);
	assert_non_null(json);
	assert_int_equal(pbjson_to_message(json, descriptor, &message, NULL), 0);
	json_decref(json);
	return message;
}

static void test_notification_targets_are_validated(void **state)
{
	static const struct {
		const char *fields, *refusal;
	} rows[] = {
		{MAIL ", 'no_tls': true"},
		{"'to': ['a+b@x.org', 'c@x'], 'server': 'smtps://[2001:db8::1]:465', 'user': 'u', 'password': 'p q'"},
		{"'url': 'https://x.org:8443/a/B?c=d&e=%20', 'header': 'X-Key: hush', 'ca': '" PEM "'"},
		{"", "needs mail addresses, or a URL"},
		{"'to': ['a@x.org']", "needs a server"},
		{"'to': ['a@x.org'], 'server': 'https://x.org'", "needs a server"},
		{"'to': ['a@x.org'], 'server': 'smtp://x.org:65536'", "needs a server"},
		{"'to': ['a@x.org'], 'server': 'smtp://u:hush@x.org'", "needs a server"},
		{"'to': ['a@x.org'], 'server': 'smtp://x.org/%0aDATA'", "needs a server"},
		{"'to': ['a@x.org>\\r\\nRCPT TO:<b@y'], 'server': 'smtp://x.org'", "a recipient is not"},
		{MAIL ", 'from': 'a@x.org\\nBcc: b@y'", "the sender is not"},
		{MAIL ", 'user': 'u'", "needs a password"},
		{MAIL ", 'user': 'u', 'password': 'hush\\nhush'", "one line"},
		{MAIL ", 'user': 'u', 'password': 'hush', 'no_tls': true", "neither a password"},
		{MAIL ", 'header': 'X: hush'", "only a webhook"},
		{MAIL ", 'ca': 'no certificate'", "PEM"},
		{MAIL ", 'ca': '" PEM " -----BEGIN PRIVATE KEY-----'", "without a key"},
		{"'url': 'file:///etc/shadow'", "a URL"},
		{"'url': 'https://u:hush@x.org/'", "a URL"},
		{"'url': 'https://hush@x.org/'", "a URL"},
		{"'url': 'https://x.org/hush hush'", "a URL"},
		{"'url': 'https://x.org/hush', 'server': 'https://y.org'", "only for mail"},
		{"'url': 'https://x.org/', 'header': 'X: hush\\r\\nHost: y'", "the header"},
		{"'url': 'https://x.org/', 'header': 'hush'", "the header"},
		{"'url': 'http://x.org/', 'ca': '" PEM "'", "needs https"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__NotifyTarget *t = message_of(&gantry__notify_target__descriptor, rows[i].fields);
		struct err err = {0};
		bool refused = notify_target_check(t, &err) < 0;

		if (refused != (rows[i].refusal != NULL) || (refused && !strstr(err.text, rows[i].refusal)) ||
		    strstr(err.text, "hush"))
			fail_msg("%s: '%s'", rows[i].fields, err.text);
		gantry__notify_target__free_unpacked(t, NULL);
	}
}

static Gantry__NotifyJob *job_of(const char *target, const char *notice)
{
	_cleanup_free_ char *fields =
		str_printf("'cluster': 'demo', 'key': '7.8.u', 'target': {%s}, 'notice': {%s}", target, notice);

	return message_of(&gantry__notify_job__descriptor, fields);
}

static void test_notification_mail_is_formatted_and_encoded(void **state)
{
	Gantry__NotifyJob *job = job_of("'to': ['a@x.org', 'b@y.org']",
					"'time_ms': 86400000, 'severity': 'error', 'title': 'lost\\r\\nBcc: c', "
					"'text': 'a=\\u00fc \\n.\\n'");
	struct buf mail = {0};

	notify_message_format_mail(job, &mail);
	assert_string_equal(buf_str(&mail), "Date: Fri, 02 Jan 1970 00:00:00 +0000\r\n"
					    "From: Gantry <gantry@x.org>\r\n"
					    "To: a@x.org,\r\n b@y.org\r\n"
					    "Subject: [demo] ERROR: lost  Bcc: c\r\n"
					    "Message-ID: <7.8.u@x.org>\r\n"
					    "Auto-Submitted: auto-generated\r\n"
					    "MIME-Version: 1.0\r\n"
					    "Content-Type: text/plain; charset=utf-8\r\n"
					    "Content-Transfer-Encoding: quoted-printable\r\n\r\n"
					    "a=3D=C3=BC=20\r\n.\r\n");
	buf_free(&mail);
	gantry__notify_job__free_unpacked(job, NULL);
}

static void test_webhook_payload_is_signed_json(void **state)
{
	Gantry__NotifyJob *job =
		job_of("'url': 'https://x.org'",
		       "'severity': 'warning', 'resolved': true, 'title': 't', 'text': '```<!all>\\n'");
	_cleanup_free_ char *body = notify_message_json(job);
	/* RFC 4231, test case 2 */
	_cleanup_free_ char *signature = notify_message_signature("Jefe", "what do ya want for nothing?");

	assert_string_equal(body,
			    "{\"id\":\"7.8.u\",\"cluster\":\"demo\",\"time\":\"1970-01-01T00:00:00Z\","
			    "\"severity\":\"warning\",\"resolved\":true,\"title\":\"t\",\"body\":\"```<!all>\\n\","
			    "\"text\":\"`[demo] RESOLVED: t`\\n```\\n'''&lt;!all&gt;\\n```\"}");
	assert_string_equal(signature, "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
	gantry__notify_job__free_unpacked(job, NULL);
}

static void test_secrets_are_redacted_from_notification_server_responses(void **state)
{
	static const char *const rows[][2] = {{"no_service\x1b[2J\xff\r\n", "no_service [2J?"},
					      {"Cannot POST %2Fhooks%2F0123456789", ""},
					      {"bad token: hush", ""}};
	Gantry__NotifyTarget *t = message_of(&gantry__notify_target__descriptor,
					     "'url': 'https://x.org/hooks/0123456789', 'header': 'X-Key: hush'");

	notify_target_set_webhook_server(t);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *shown = notify_message_sanitize_reply(t, rows[i][0]);

		assert_string_equal(shown, rows[i][1]);
	}
	gantry__notify_target__free_unpacked(t, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_notification_targets_are_validated),
		cmocka_unit_test(test_notification_mail_is_formatted_and_encoded),
		cmocka_unit_test(test_webhook_payload_is_signed_json),
		cmocka_unit_test(test_secrets_are_redacted_from_notification_server_responses)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
