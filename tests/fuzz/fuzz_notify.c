/* A target and a notice, as fields with '|' between them. No target that passes its check, and no text, adds a line to
 * the header of a mail. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/notify_target.h"
#include "lib/base/cleanup.h"
#include "clusterd/notify/notify_message.h"
#include "lib/pb/pb.h"

#define HEADER_LINES 9
#define LINE_CHARS 998 /* RFC 5322 */

static void check_mail(const Gantry__NotifyJob *job)
{
	struct buf mail = {0};
	size_t lines = 0, len;
	bool in_header = true;

	notify_message_format_mail(job, &mail);
	for (const char *p = buf_str(&mail); *p; p += len + 2) {
		len = strcspn(p, "\r\n");
		if (len > LINE_CHARS || p[len] != '\r' || p[len + 1] != '\n')
			abort();
		in_header = in_header && len;
		lines += in_header;
	}
	if (lines != HEADER_LINES)
		abort();
	buf_free(&mail);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Gantry__NotifyJob job = GANTRY__NOTIFY_JOB__INIT;
	Gantry__NotifyTarget t = GANTRY__NOTIFY_TARGET__INIT, *complete;
	Gantry__Notice notice = GANTRY__NOTICE__INIT;
	_cleanup_free_ char *text = str_printf("%.*s", (int)size, size ? (const char *)data : "");
	char *to = NULL, *rest = text;
	char **fields[] = {&to,	   &t.server, &t.from,	     &t.user,	  &t.password,
			   &t.url, &t.header, &notice.title, &notice.text};

	for (size_t i = 0; rest && i < ARRAY_SIZE(fields); i++)
		*fields[i] = strsep(&rest, "|");
	t.to = &to;
	t.n_to = *to != '\0';
	job.target = &t;
	job.notice = &notice;
	if (!pb_strings_are_utf8(&job) || notify_target_check(&t, NULL) < 0)
		return 0;
	job.target = complete = pb_clone(&t);
	notify_target_set_webhook_server(complete);
	if (t.n_to)
		check_mail(&job);
	_cleanup_free_ char *body = notify_message_json(&job),
			    *reply = notify_message_sanitize_reply(complete, notice.text);
	if (!body || strpbrk(reply, "\r\n\x1b") || strpbrk(t.url, "\r\n ") || strpbrk(t.header, "\r\n"))
		abort();
	gantry__notify_target__free_unpacked(complete, NULL);
	return 0;
}
