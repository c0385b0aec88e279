/* Parses what QEMU sends: one JSON object on each line. Pure. A line above the limit, invalid JSON or an unknown form
 * of message ends the session. The caller owns a message until qmp_message_clear(). */
#pragma once

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

struct qmp_parser {
	struct buf in;
	size_t scanned; /* bytes of `in` without a line end */
	size_t max_line;
};

enum qmp_message_kind { QMP_MESSAGE_GREETING, QMP_MESSAGE_RETURN, QMP_MESSAGE_ERROR, QMP_MESSAGE_EVENT };

struct qmp_message {
	enum qmp_message_kind kind;
	json_t *root;	  /* owned */
	json_t *body;	  /* greeting: "QMP"; return: its value; event: "data" or NULL. Borrowed from root. */
	const char *name; /* event: its name; error: its class */
	const char *desc; /* error: QEMU's text */
	bool has_id;
	uint64_t id;
};

/* Initializes a parser. max_line 0: LIMIT_QMP_LINE_BYTES. */
void qmp_parser_init(struct qmp_parser *p, size_t max_line);
void qmp_parser_free(struct qmp_parser *p);
void qmp_parser_feed(struct qmp_parser *p, const void *data, size_t len);
/* Returns 1 with a message in *ret, 0 if more bytes are needed, or -EFBIG or -EPROTO if the session cannot continue. */
int qmp_parser_next(struct qmp_parser *p, struct qmp_message *ret, struct err *err);
void qmp_message_clear(struct qmp_message *m);
