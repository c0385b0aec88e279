/* Does not use syslog(3), which waits for ever if the daemon hangs. */
#include "clusterd/daemon/audit/audit_syslog.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/utc.h"
#include "lib/pb/pbjson.h"

#define SEND_US 500000

static void add_syslog_text(struct buf *out, const char *key, const char *text)
{
	json_t *json = *text ? json_string(text) : NULL;
	_cleanup_free_ char *quoted = json ? json_dumps(json, JSON_ENCODE_ANY | JSON_ENSURE_ASCII) : NULL;

	if (quoted)
		buf_printf(out, " %s=%s", key, quoted);
	json_decref(json);
}

static void add_syslog_number(struct buf *out, const char *key, uint64_t number)
{
	if (number)
		buf_printf(out, " %s=%" PRIu64, key, number);
}

static void add_syslog_enum_name(struct buf *out, const char *key, const ProtobufCEnumDescriptor *d, int value)
{
	buf_printf(out, " %s=%s", key, pbjson_enum_to_string(d, value));
}

void audit_syslog_format(const Gantry__AuditEntry *e, const char *hash, struct buf *out)
{
	bool ok = e->outcome == GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_OK;
	_cleanup_free_ char *time = utc_to_string(e->time_ms);

	buf_printf(out, "<%d>gantry-audit: time=%s", LOG_AUTHPRIV | (ok ? LOG_NOTICE : LOG_WARNING), time);
	if (e->by) {
		add_syslog_text(out, "user", e->by->user);
		add_syslog_text(out, "token", e->by->token);
		add_syslog_text(out, "address", e->by->address);
		add_syslog_enum_name(out, "via", &gantry__way__descriptor, e->by->via);
		add_syslog_text(out, "host", e->by->host);
	}
	add_syslog_text(out, "action", e->action);
	add_syslog_text(out, "object", e->object);
	add_syslog_enum_name(out, "outcome", &gantry__audit_outcome__descriptor, e->outcome);
	add_syslog_text(out, "reason", e->reason);
	add_syslog_number(out, "task", e->task);
	add_syslog_number(out, "omitted", e->omitted);
	add_syslog_number(out, "log_index", e->log_index);
	add_syslog_number(out, "chain", e->chain);
	add_syslog_number(out, "number", e->number);
	add_syslog_text(out, "hash", hash);
	/* Last, because servers cut long messages off. */
	add_syslog_text(out, "details", e->details);
}

int audit_syslog_send(const char *path, const Gantry__AuditEntry *e, const char *hash)
{
	const struct timeval patience = {.tv_usec = SEND_US};
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0), rc = 0;
	struct buf line = {0};

	if (fd < 0)
		return -errno;
	snprintf(to.sun_path, sizeof(to.sun_path), "%s", path);
	audit_syslog_format(e, hash, &line);
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience)) < 0 ||
	    sendto(fd, line.data, line.len, 0, (struct sockaddr *)&to, sizeof(to)) < 0)
		rc = -errno;
	buf_free(&line);
	close(fd);
	return rc;
}
