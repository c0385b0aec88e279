#include "hypervisor/qemu/qga_parser.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define DELIMITER 0xff
#define NS_PER_MS 1000000

void qga_parser_init(struct qga_parser *p)
{
	p->len = 0;
	p->skipping = false;
}

static enum qga_freeze parse_fsfreeze_status(json_t *root)
{
	const char *text = json_string_value(json_object_get(root, "return"));

	if (json_object_get(root, "error"))
		return QGA_FREEZE_REFUSED;
	return !text			     ? QGA_FREEZE_UNKNOWN
	       : strcmp(text, "frozen") == 0 ? QGA_FREEZE_FROZEN
	       : strcmp(text, "thawed") == 0 ? QGA_FREEZE_THAWED
					     : QGA_FREEZE_UNKNOWN;
}

static bool handle_qga_reply_line(struct qga_parser *p, uint32_t first_id, uint32_t last_id)
{
	json_t *root = json_loadb(p->line, p->len, 0, NULL), *value = json_object_get(root, "return");
	enum qga_freeze freeze = parse_fsfreeze_status(root);
	json_int_t id = json_integer_value(value);
	bool matches = json_is_integer(value) && id >= (json_int_t)first_id && id <= (json_int_t)last_id;

	if (freeze != QGA_FREEZE_UNKNOWN)
		p->freeze = freeze;
	/* Nanoseconds; no other number that is asked for is that large. */
	if (id > UINT32_MAX)
		p->time_ms = id / NS_PER_MS;
	json_decref(root);
	return matches;
}

bool qga_parser_feed(struct qga_parser *p, const void *data, size_t len, uint32_t first_id, uint32_t last_id)
{
	const unsigned char *bytes = data;
	bool replied = false;

	for (size_t i = 0; i < len; i++) {
		if (bytes[i] == DELIMITER || bytes[i] == '\n') {
			if (bytes[i] == '\n' && !p->skipping && p->len > 0)
				replied |= handle_qga_reply_line(p, first_id, last_id);
			qga_parser_init(p);
		} else if (p->len == sizeof(p->line)) {
			p->skipping = true;
		} else {
			p->line[p->len++] = (char)bytes[i];
		}
	}
	return replied;
}

size_t qga_format_ping(char *ret, size_t size, uint32_t id)
{
	return (size_t)snprintf(ret, size,
				"\xff{\"execute\":\"guest-sync-delimited\",\"arguments\":{\"id\":%" PRIu32 "}}\n", id);
}

void qga_format_set_time(char *ret, size_t size, uint64_t now_ms)
{
	snprintf(ret, size, "{\"execute\":\"guest-set-time\",\"arguments\":{\"time\":%" PRIu64 "}}\n",
		 now_ms * NS_PER_MS);
}
