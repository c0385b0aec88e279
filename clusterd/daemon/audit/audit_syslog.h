/* Sends entries of the audit log to the local syslog: facility authpriv, tag gantry-audit. */
#pragma once

#include "lib/base/buf.h"
#include "proto/audit.pb-c.h"

/* Appends the message: its priority and tag, then key=value pairs, with texts quoted as in JSON. hash: "" if the entry
 * is in no chain. */
void audit_syslog_format(const Gantry__AuditEntry *e, const char *hash, struct buf *out);
/* Sends it to a datagram socket. Blocks for at most half a second. Fails with the errno of socket(2) or sendto(2). */
int audit_syslog_send(const char *path, const Gantry__AuditEntry *e, const char *hash);
