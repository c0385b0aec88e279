/* Finds out whether a guest agent answers, whether the file systems are frozen, and the time. Pure. The guest may be
 * broken or hostile: nothing that it sends is an error, and lines are kept only up to LIMIT_QGA_LINE_BYTES. The
 * protocol: QEMU, qga/qapi-schema.json, guest-sync-delimited: the answer follows a byte 0xFF, which JSON cannot
 * contain. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/limits.h"

/* The state of the guest's file systems, as answered to QGA_FREEZE_STATUS. */
enum qga_freeze {
	QGA_FREEZE_UNKNOWN,
	QGA_FREEZE_FROZEN,
	QGA_FREEZE_THAWED,
	QGA_FREEZE_REFUSED, /* an error, to whatever was asked */
};
struct qga_parser {
	char line[LIMIT_QGA_LINE_BYTES];
	size_t len;
	bool skipping;		/* the line is too long and is dropped */
	enum qga_freeze freeze; /* the last answer; reset by the caller */
	int64_t time_ms;	/* the last answer to QGA_GET_TIME, since 1970; reset by the caller */
};
#define QGA_FREEZE "{\"execute\":\"guest-fsfreeze-freeze\"}\n"
#define QGA_THAW "{\"execute\":\"guest-fsfreeze-thaw\"}\n"
#define QGA_FREEZE_STATUS "{\"execute\":\"guest-fsfreeze-status\"}\n"
#define QGA_GET_TIME "{\"execute\":\"guest-get-time\"}\n"
#define QGA_SET_TIME_FROM_RTC "{\"execute\":\"guest-set-time\"}\n"

void qga_parser_init(struct qga_parser *p);
/* Returns whether these bytes complete an answer to one of the questions first_id to last_id. */
bool qga_parser_feed(struct qga_parser *p, const void *data, size_t len, uint32_t first_id, uint32_t last_id);
/* Writes the question, with the delimiter that makes the agent drop earlier input. Returns its length. size: at least
 * QGA_QUERY_MAX. */
#define QGA_QUERY_MAX 96
size_t qga_format_ping(char *ret, size_t size, uint32_t id);
/* Writes the command that sets the guest's clock to now_ms since 1970. size: at least QGA_QUERY_MAX. */
void qga_format_set_time(char *ret, size_t size, uint64_t now_ms);
