#include "hypervisor/xenstore/envelope.h"

#include <string.h>

enum { DIGIT_0 = ENVELOPE_MARK - 16 };

static bool is_envelope_encoded_nibble(uint8_t byte)
{
	return byte >= DIGIT_0 && byte < ENVELOPE_MARK;
}

bool envelope_is_valid_byte(uint8_t byte)
{
	return is_envelope_encoded_nibble(byte) || byte == ENVELOPE_MARK;
}

void envelope_wrap_xs_message(struct buf *out, size_t start, uint32_t session)
{
	struct envelope plain;
	size_t size = sizeof(session) + out->len - start;
	uint8_t *to;

	memcpy(plain.contents, &session, sizeof(session));
	memcpy(plain.contents + sizeof(session), out->data + start, out->len - start);
	out->len = start;
	to = buf_reserve(out, 2 * size + 2);
	*to++ = ENVELOPE_MARK;
	for (size_t i = 0; i < size; i++) {
		*to++ = DIGIT_0 + (plain.contents[i] >> 4);
		*to++ = DIGIT_0 + (plain.contents[i] & 15);
	}
	*to = ENVELOPE_MARK;
	out->len += 2 * size + 2;
}

size_t envelope_parse_xs_message(const uint8_t *data, size_t size, struct envelope *ret)
{
	size_t end = 1, len, skip = sizeof(ret->session);

	ret->session = 0;
	if (!size)
		return 0;
	while (end < size && is_envelope_encoded_nibble(data[end]))
		end++;
	len = (end - 1) / 2;
	if (data[0] != ENVELOPE_MARK || len > sizeof(ret->contents))
		return end;
	if (end == size)
		return 0;
	if (data[end] != ENVELOPE_MARK || end % 2 == 0 || len <= skip)
		return end;
	for (size_t i = 0; i < len; i++)
		ret->contents[i] = (uint8_t)((data[1 + 2 * i] - DIGIT_0) << 4 | (data[2 + 2 * i] - DIGIT_0));
	if (xs_parse_message(ret->contents + skip, len - skip, &ret->message) == (int)(len - skip))
		memcpy(&ret->session, ret->contents, skip);
	return end;
}
