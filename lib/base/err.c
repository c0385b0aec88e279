#include "lib/base/err.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* The numbers of enum Status in proto/common.proto, which this directory may not include. A unit test compares them. */
enum {
	EXIT_STATUS_FAILED = 1,
	EXIT_STATUS_USAGE = 64,
	EXIT_STATUS_BAD_DATA = 65,
	EXIT_STATUS_UNAVAILABLE = 69,
	EXIT_STATUS_RETRY = 75,
	EXIT_STATUS_PERMISSION = 77,
	EXIT_STATUS_NO_SUCH = 105,
	EXIT_STATUS_EXISTS = 108,
	EXIT_STATUS_TIMEOUT = 124,
};

/* Removes empty brackets, and a colon with nothing after it. */
static void err_trim_dangling_punctuation(char *text, const char *empty, const char *instead)
{
	for (char *at = text; (at = strstr(at, empty));) {
		memcpy(at, instead, strlen(instead));
		memmove(at + strlen(instead), at + strlen(empty), strlen(at + strlen(empty)) + 1);
	}
}

/* A truncated text may end in the middle of a UTF-8 character. */
static void err_trim_partial_utf8(char *text, size_t size)
{
	size_t len = strlen(text), begin = len;

	if (len + 1 < size)
		return;
	while (begin > 0 && ((unsigned char)text[begin - 1] & 0xc0) == 0x80)
		begin--;
	if (begin > 0 && (unsigned char)text[begin - 1] >= 0xc0)
		text[begin - 1] = '\0';
}

void err_text_fix_empty_reason(char *text, size_t size)
{
	static const char none[] = "no reason was given";
	size_t len;

	err_trim_partial_utf8(text, size);
	err_trim_dangling_punctuation(text, " ()", "");
	err_trim_dangling_punctuation(text, ": ;", ";");
	len = strlen(text);
	if (len >= 2 && strcmp(text + len - 2, ": ") == 0 && len + sizeof(none) <= size)
		memcpy(text + len, none, sizeof(none));
}

static void err_vformat(struct err *err, int status, const char *fmt, va_list args)
{
	/* Uses a copy, because an argument may be the old text itself. */
	char text[ERR_TEXT_MAX];

	if (!err)
		return;
	vsnprintf(text, sizeof(text), fmt, args);
	err_text_fix_empty_reason(text, sizeof(text));
	memcpy(err->text, text, sizeof(text));
	err->status = status;
}

int err_set(struct err *err, int errnum, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	err_vformat(err, 0, fmt, args);
	va_end(args);
	return -errnum;
}

int err_set_status(struct err *err, int errnum, int status, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	err_vformat(err, status, fmt, args);
	va_end(args);
	return -errnum;
}

int err_prefix(struct err *err, int rc, const char *fmt, ...)
{
	char text[2 * ERR_TEXT_MAX + 2];
	va_list args;

	if (!err)
		return rc;
	va_start(args, fmt);
	vsnprintf(text, ERR_TEXT_MAX, fmt, args);
	va_end(args);
	strcat(text, ": ");
	strcat(text, err->text);
	text[ERR_TEXT_MAX - 1] = '\0';
	err_text_fix_empty_reason(text, ERR_TEXT_MAX);
	memcpy(err->text, text, ERR_TEXT_MAX);
	return rc;
}

int err_exit_status(const struct err *err, int rc)
{
	if (err && err->status)
		return err->status;
	switch (rc < 0 ? -rc : rc) {
	case 0:
		return 0;
	case ENOENT:
		return EXIT_STATUS_NO_SUCH;
	case EEXIST:
		return EXIT_STATUS_EXISTS;
	case EINVAL:
		return EXIT_STATUS_USAGE;
	case EBADMSG:
	case EPROTO:
	case EILSEQ:
		return EXIT_STATUS_BAD_DATA;
	case EACCES:
	case EPERM:
		return EXIT_STATUS_PERMISSION;
	case EAGAIN:
	case EBUSY:
		return EXIT_STATUS_RETRY;
	case ETIMEDOUT:
		return EXIT_STATUS_TIMEOUT;
	case ECONNREFUSED:
	case ECONNRESET:
	case EHOSTUNREACH:
	case ENETUNREACH:
	case ENOTCONN:
	case EPIPE:
		return EXIT_STATUS_UNAVAILABLE;
	default:
		return EXIT_STATUS_FAILED;
	}
}
