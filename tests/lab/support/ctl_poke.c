/* ctl_poke: what a local user can send to clusterd, for tests. Reads CtlMessages as JSON, one a line, sends them all in
 * one write and prints each answer as one line of JSON, until every message with an id has one or clusterd hangs up
 * (exit status 3). In a text, the character U+0080 goes out as the bytes ff fe, which are no UTF-8. Runs as the user
 * nobody. Usage: ctl_poke [TOKEN] */
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "proto/ctl.pb-c.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define NOBODY 65534
#define REPLY_MS 30000

static void fail(const char *what, const char *why)
{
	fprintf(stderr, "ctl_poke: %s: %s\n", what, why);
	exit(1);
}

static void spoil_texts(struct buf *packed)
{
	for (size_t i = 0; i + 1 < packed->len; i++)
		if (packed->data[i] == 0xc2 && packed->data[i + 1] == 0x80)
			memcpy(packed->data + i, "\xff\xfe", 2);
}

/* One line of stdin behind the others. Returns whether it wants an answer. */
static bool add_message(const char *line, const char *token, struct buf *out)
{
	Gantry__CtlMessage *message = NULL;
	struct buf packed = {0};
	json_error_t at;
	struct err err;
	json_t *json = json_loads(line, 0, &at);

	if (!json)
		fail("stdin", at.text);
	if (pbjson_to_message(json, &gantry__ctl_message__descriptor, (ProtobufCMessage **)&message, &err) < 0)
		fail("stdin", err.text);
	if (token)
		pb_set_string(&message->credential, token);
	pb_pack(message, &packed);
	spoil_texts(&packed);
	frame_append_to_buffer(out, FRAME_CTL, packed.data, packed.len);
	bool is_request = message->id != 0;
	buf_free(&packed);
	json_decref(json);
	gantry__ctl_message__free_unpacked(message, NULL);
	return is_request;
}

/* Returns whether it is the answer to a message with an id. */
static bool print_reply(const struct frame *frame)
{
	Gantry__CtlMessage *message;
	json_t *json;

	if (frame->kind == FRAME_REFUSAL) {
		fprintf(stderr, "ctl_poke: refused: %.*s\n", (int)frame->len, (const char *)frame->payload);
		return false;
	}
	message = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);
	if (!message)
		fail("answer", "it cannot be read");
	json = pbjson_from_message(&message->base, false);
	json_dumpf(json, stdout, JSON_COMPACT);
	putchar('\n');
	bool is_reply = message->id != 0;
	json_decref(json);
	gantry__ctl_message__free_unpacked(message, NULL);
	return is_reply;
}

static int connect_as_nobody(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = PATH_CTL_SOCKET};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0 || setgid(NOBODY) < 0 || setuid(NOBODY) < 0 ||
	    connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0) {
		perror("ctl_poke: " PATH_CTL_SOCKET);
		exit(1);
	}
	return fd;
}

int main(int argc, char **argv)
{
	struct pollfd clusterd = {.fd = connect_as_nobody(), .events = POLLIN};
	struct frame_parser parser;
	struct frame frame;
	struct buf out = {0};
	struct err err;
	char *line = NULL, chunk[65536];
	size_t capacity = 0, wanted = 0;
	ssize_t n = 1;
	int rc;

	signal(SIGPIPE, SIG_IGN);
	while (getline(&line, &capacity, stdin) > 0)
		wanted += add_message(line, argc > 1 ? argv[1] : NULL, &out);
	for (size_t sent = 0; sent < out.len && n > 0; sent += (size_t)n)
		n = write(clusterd.fd, out.data + sent, out.len - sent);
	frame_parser_init(&parser, LIMIT_FRAME_BYTES, 1u << FRAME_CTL);
	while (wanted > 0 && poll(&clusterd, 1, REPLY_MS) == 1 && (n = read(clusterd.fd, chunk, sizeof(chunk))) > 0) {
		frame_parser_feed(&parser, chunk, (size_t)n);
		while ((rc = frame_parser_next(&parser, &frame, &err)) == 1)
			wanted -= print_reply(&frame);
		if (rc < 0)
			fail("answer", err.text);
	}
	frame_parser_free(&parser);
	buf_free(&out);
	free(line);
	return wanted > 0 ? 3 : 0;
}
