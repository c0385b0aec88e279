#include "hypervisor/xenstore/wire.h"

#include "lib/base/cleanup.h"

#include <errno.h>
#include <string.h>

/* Clients can translate only these. */
static const struct {
	int number;
	char name[12];
} errors[] = {
	{EINVAL, "EINVAL"},	  {EACCES, "EACCES"},	{EEXIST, "EEXIST"}, {EISDIR, "EISDIR"},
	{ENOENT, "ENOENT"},	  {ENOMEM, "ENOMEM"},	{ENOSPC, "ENOSPC"}, {EIO, "EIO"},
	{ENOTEMPTY, "ENOTEMPTY"}, {ENOSYS, "ENOSYS"},	{EROFS, "EROFS"},   {EBUSY, "EBUSY"},
	{EAGAIN, "EAGAIN"},	  {EISCONN, "EISCONN"}, {E2BIG, "E2BIG"},   {EPERM, "EPERM"},
};

int xs_parse_message(const void *data, size_t size, struct xs_message *ret)
{
	if (size < sizeof(ret->header))
		return 0;
	memcpy(&ret->header, data, sizeof(ret->header));
	if (ret->header.len > XS_PAYLOAD_MAX)
		return -E2BIG;
	if (size - sizeof(ret->header) < ret->header.len)
		return 0;
	ret->payload = (const char *)data + sizeof(ret->header);
	return (int)(sizeof(ret->header) + ret->header.len);
}

void xs_append_message(struct buf *out, struct xs_header header, const void *payload)
{
	buf_reserve(out, sizeof(header) + header.len);
	buf_append(out, &header, sizeof(header));
	buf_append(out, payload, header.len);
}

int xs_append_text_message(struct buf *out, struct xs_header header, const char *text, const void *rest,
			   size_t rest_len)
{
	size_t text_size = strlen(text) + 1;

	if (rest_len > XS_PAYLOAD_MAX || text_size > XS_PAYLOAD_MAX - rest_len)
		return -E2BIG;
	header.len = (uint32_t)(text_size + rest_len);
	buf_reserve(out, sizeof(header) + header.len);
	buf_append(out, &header, sizeof(header));
	buf_append(out, text, text_size);
	buf_append(out, rest, rest_len);
	return 0;
}

void xs_append_status_reply(struct buf *out, struct xs_header request, int rc)
{
	if (rc < 0)
		request.type = XS_ERROR;
	xs_append_text_message(out, request, rc < 0 ? xs_error_name(-rc) : "OK", NULL, 0);
}

int xs_split_strings(const struct xs_message *message, const char **ret, size_t most)
{
	size_t len = message->header.len, n = 0;

	if (len && message->payload[len - 1])
		return -EINVAL;
	for (size_t at = 0; at < len; at += strlen(message->payload + at) + 1, n++)
		if (n < most)
			ret[n] = message->payload + at;
	return (int)n;
}

const char *xs_error_name(int error)
{
	for (size_t i = 0; i < ARRAY_SIZE(errors); i++)
		if (errors[i].number == error)
			return errors[i].name;
	return "EIO";
}

int xs_message_errno(const struct xs_message *message)
{
	const char *name;

	if (message->header.type != XS_ERROR)
		return 0;
	if (xs_split_strings(message, &name, 1) == 1)
		for (size_t i = 0; i < ARRAY_SIZE(errors); i++)
			if (!strcmp(errors[i].name, name))
				return -errors[i].number;
	return -EIO;
}
