/* A notice as a mail, and as the body of a webhook's request (docs/admin/notifications.md). The job's target has passed
 * notify_target_check(). No I/O. */
#pragma once

#include "lib/base/buf.h"
#include "proto/ctl.pb-c.h"

/* Appends the mail with its header (RFC 5322), in lines of ASCII that end with CRLF. */
void notify_message_format_mail(const Gantry__NotifyJob *job, struct buf *out);
/* Returns the JSON object. Owner: caller. */
char *notify_message_json(const Gantry__NotifyJob *job);
/* Returns "sha256=" and the HMAC-SHA256 of the body in hexadecimal digits. Owner: caller. */
char *notify_message_signature(const char *key, const char *body);
/* Returns what a server has sent as one short line of ASCII; "" if it repeats a secret of the target. Owner: caller. */
char *notify_message_sanitize_reply(const Gantry__NotifyTarget *t, const char *reply);
/* Returns the first lines of a text that a server has refused, if it is long, and a note on the rest. Owner: caller. */
char *notify_message_shorten(const char *text);
