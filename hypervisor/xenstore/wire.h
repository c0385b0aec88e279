/* XenStore's wire protocol: messages, their types and the names of errors. Pure; servers and clients use it. */
#pragma once

#include "lib/base/buf.h"

#define XS_SOCKET "/run/xenstored/socket"
#define XS_PORT_NAME "org.gantry.xenstore.0" /* of the guest's virtio-serial port */
#define XS_PAYLOAD_MAX 4096
#define XS_DOMID_SELF 32752
#define XS_DOMID_MAX ((1u << 30) - 1)

enum xs_type {
	XS_CONTROL = 0,
	XS_DIRECTORY = 1,
	XS_READ = 2,
	XS_GET_PERMS = 3,
	XS_WATCH = 4,
	XS_UNWATCH = 5,
	XS_TRANSACTION_START = 6,
	XS_TRANSACTION_END = 7,
	XS_INTRODUCE = 8,
	XS_RELEASE = 9,
	XS_GET_DOMAIN_PATH = 10,
	XS_WRITE = 11,
	XS_MKDIR = 12,
	XS_RM = 13,
	XS_SET_PERMS = 14,
	XS_WATCH_EVENT = 15,
	XS_ERROR = 16,
	XS_IS_DOMAIN_INTRODUCED = 17,
	XS_RESUME = 18,
	XS_SET_TARGET = 19,
	XS_RESET_WATCHES = 21,
	XS_DIRECTORY_PART = 22,
};

/* In the machine's byte order; len bytes of payload follow. */
struct xs_header {
	uint32_t type, req_id, tx_id, len;
};

/* The payload points into the bytes that were parsed. It need not end with a NUL. */
struct xs_message {
	struct xs_header header;
	const char *payload;
};

/* Parses the message at the start of data. Returns its size with the header, 0 if it is incomplete, or -E2BIG if the
 * header announces more than XS_PAYLOAD_MAX: the stream is then of no more use. */
int xs_parse_message(const void *data, size_t size, struct xs_message *ret);
/* Appends a message with header.len bytes of payload. */
void xs_append_message(struct buf *out, struct xs_header header, const void *payload);
/* Appends a message whose payload is text, a NUL, and rest_len bytes of rest (a value, or further strings with their
 * NULs). It ignores header.len. Returns 0, or -E2BIG and appends nothing. */
int xs_append_text_message(struct buf *out, struct xs_header header, const char *text, const void *rest,
			   size_t rest_len);
/* Appends the answer to a request: "OK" if rc is 0, else the error for that negative errno. */
void xs_append_status_reply(struct buf *out, struct xs_header request, int rc);
/* Stores the first `most` strings of a payload in ret. Returns how many it has in all, or -EINVAL if the last one
 * lacks its NUL. */
int xs_split_strings(const struct xs_message *message, const char **ret, size_t most);
/* Returns the protocol's name of a positive errno; "EIO" for those that clients do not know. */
const char *xs_error_name(int error);
/* Returns 0, or the negative errno of a message of the type XS_ERROR; -EIO if it names no known error. */
int xs_message_errno(const struct xs_message *message);
