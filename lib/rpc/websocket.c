#include "lib/rpc/websocket.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#define ACCEPT_GUID "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
#define ACCEPT_HEADER "\r\nSec-WebSocket-Accept:"
#define RESPONSE_BYTES 16384

enum { OP_CONTINUATION = 0, OP_BINARY = 2, OP_CLOSE = 8, OP_PING = 9, OP_PONG = 10, FINAL = 0x80 };
enum { LENGTH_16 = 126, LENGTH_64 = 127, MASKED = 0x80 };

struct websocket *websocket_new(const char *host, int port, const char *path, const char *token)
{
	struct websocket *ws = mem_alloc(sizeof(*ws));
	uint8_t nonce[16], digest[SHA_DIGEST_LENGTH];
	char key[24 + sizeof(ACCEPT_GUID)];

	arc4random_buf(nonce, sizeof(nonce));
	EVP_EncodeBlock((uint8_t *)key, nonce, sizeof(nonce));
	buf_printf(&ws->out, "GET %s HTTP/1.1\r\n", path);
	buf_printf(&ws->out, strchr(host, ':') ? "Host: [%s]:%d\r\n" : "Host: %s:%d\r\n", host, port);
	if (*token)
		buf_printf(&ws->out, "Authorization: Bearer %s\r\n", token);
	buf_printf(&ws->out, "Upgrade: websocket\r\nConnection: Upgrade\r\n");
	buf_printf(&ws->out, "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n", key);
	strcat(key, ACCEPT_GUID);
	SHA1((uint8_t *)key, strlen(key), digest);
	EVP_EncodeBlock((uint8_t *)ws->accept, digest, sizeof(digest));
	return ws;
}

void websocket_free(struct websocket *ws)
{
	if (!ws)
		return;
	buf_free(&ws->in);
	buf_free(&ws->out);
	free(ws);
}

int websocket_read_upgrade(struct websocket *ws, struct err *err)
{
	const char *text = buf_str(&ws->in), *end = strstr(text, "\r\n\r\n"), *accept = strcasestr(text, ACCEPT_HEADER);
	long status = strncmp(text, "HTTP/", 5) == 0 ? strtol(text + strcspn(text, " "), NULL, 10) : 0;

	if (!end && ws->in.len < RESPONSE_BYTES)
		return 0;
	accept = end && accept && accept < end ? accept + strlen(ACCEPT_HEADER) : "";
	if (status != 101 || strncmp(accept + strspn(accept, " \t"), ws->accept, strlen(ws->accept)) != 0)
		return err_set(err, EPROTO,
			       "the server opens no websocket (HTTP status %ld): is it a host of Gantry, and does its "
			       "proxy pass websockets on?",
			       status);
	buf_consume(&ws->in, (size_t)(end + 4 - text));
	return 1;
}

static void append_websocket_frame(struct buf *out, uint8_t opcode, const uint8_t *data, size_t len)
{
	size_t length_bytes = len < LENGTH_16 ? 0 : len <= UINT16_MAX ? 2 : 8;
	uint8_t head[10] = {FINAL | opcode, MASKED | (length_bytes == 8 ? LENGTH_64 : MIN(len, LENGTH_16))};
	uint8_t mask[4], *to;

	for (size_t i = 0; i < length_bytes; i++)
		head[1 + length_bytes - i] = (uint8_t)((uint64_t)len >> 8 * i);
	arc4random_buf(mask, sizeof(mask));
	buf_append(out, head, 2 + length_bytes);
	buf_append(out, mask, sizeof(mask));
	to = buf_reserve(out, len);
	for (size_t i = 0; i < len; i++)
		to[i] = data[i] ^ mask[i % 4];
	out->len += len;
}

void websocket_write(struct websocket *ws, const void *data, size_t len)
{
	append_websocket_frame(&ws->out, OP_BINARY, data, len);
}

/* Reads the header of a data frame, or a whole control frame. Returns its length, or 0 if it is incomplete. */
static ssize_t read_websocket_header(struct websocket *ws, const uint8_t *in, size_t len)
{
	if (len < 2)
		return 0;
	uint8_t opcode = in[0] & ~FINAL; /* with the reserved bits, which make it invalid */
	bool is_data = opcode == OP_BINARY || opcode == OP_CONTINUATION;
	size_t length_bytes = in[1] == LENGTH_64 ? 8 : in[1] == LENGTH_16 ? 2 : 0;
	size_t need = 2 + (is_data ? length_bytes : in[1]);

	if ((in[1] & MASKED) || (!is_data && (opcode < OP_CLOSE || opcode > OP_PONG || length_bytes)))
		return -EPROTO;
	if (len < need)
		return 0;
	if (opcode == OP_CLOSE)
		return -ESHUTDOWN;
	if (opcode == OP_PING)
		append_websocket_frame(&ws->out, OP_PONG, in + 2, in[1]);
	ws->payload_left = is_data && !length_bytes ? in[1] : 0;
	for (size_t i = 0; i < length_bytes; i++)
		ws->payload_left = ws->payload_left << 8 | in[2 + i];
	return (ssize_t)need;
}

int websocket_read(struct websocket *ws, struct frame_parser *parser, struct err *err)
{
	ssize_t used = 0;
	size_t at;

	for (at = 0; at < ws->in.len; at += (size_t)used) {
		used = (ssize_t)MIN(ws->payload_left, ws->in.len - at);
		ws->payload_left -= (uint64_t)used;
		if (used > 0)
			frame_parser_feed(parser, ws->in.data + at, (size_t)used);
		else if ((used = read_websocket_header(ws, ws->in.data + at, ws->in.len - at)) <= 0)
			break;
	}
	if (at > 0)
		buf_consume(&ws->in, at);
	return used == -EPROTO ? err_set(err, EPROTO, "the server has sent an invalid websocket frame") : used < 0;
}
