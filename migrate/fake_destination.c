#include "migrate/fake_destination.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

#define PAGE_BYTES 4096
#define READ_BYTES 65536
#define READS_MAX 256 /* per call */
/* Limits for what QEMU has not read yet: a bit for each page of the largest domain. Its requests and its list are not
 * trusted, because the guest may have taken QEMU over. */
#define REPLIES_MAX_BYTES (LIMIT_DOMAIN_MEMORY_BYTES / PAGE_BYTES / 8)

enum { STREAM_COMMAND = 0x08 };
enum { COMMAND_RESUME = 9, COMMAND_SEND_BITMAP = 10 };
enum { REPLY_OVER = 1, REPLY_BITMAP = 5, REPLY_RESUMED = 6 };
#define RESUMED_VALUE 1
#define BITMAP_END 0x0123456789abcdefu
#define HEAD_BYTES 5 /* STREAM_COMMAND, command, length */

struct fake_destination {
	int fd;
	char *blocks;
	struct buf in, out;
	bool resumed;
};

struct fake_destination *fake_destination_new_for_post_copy(int fd, const char *blocks)
{
	struct fake_destination *s = mem_alloc(sizeof(*s));

	s->fd = fd;
	s->blocks = str_dup(blocks);
	return s;
}

struct fake_destination *fake_destination_free(struct fake_destination *s)
{
	if (!s)
		return NULL;
	close(s->fd);
	free(s->blocks);
	buf_free(&s->in);
	buf_free(&s->out);
	free(s);
	return NULL;
}

/* Parses a line: the name, the size of its pages as "4 KiB", its offset, the used bytes, and more. 0: no block of this
 * name. */
static uint64_t parse_ramblock_size(const struct fake_destination *s, const char *name)
{
	size_t len = strlen(name);

	for (const char *line = s->blocks; line; line = strchr(line, '\n')) {
		const char *offset, *used;

		line += strspn(line, " \r\n");
		if (strncmp(line, name, len) != 0 || line[len] != ' ')
			continue;
		offset = strstr(line, " 0x");
		used = offset ? strstr(offset + 1, " 0x") : NULL;
		return used ? strtoull(used, NULL, 16) : 0;
	}
	return 0;
}

static void queue_return_path_message(struct fake_destination *s, uint16_t type, const void *data, uint16_t len)
{
	uint16_t head[] = {htobe16(type), htobe16(len)};

	buf_append(&s->out, head, sizeof(head));
	buf_append(&s->out, data, len);
}

/* One bit per page, rounded up to 64: all pages have arrived. */
static int queue_all_pages_received_bitmap(struct fake_destination *s, const uint8_t *named, uint16_t len,
					   struct err *err)
{
	char name[UINT8_MAX + 1] = "";
	uint64_t bytes, size, end = htobe64(BITMAP_END);

	if (len < 1 || len != 1 + named[0])
		return err_set(err, EPROTO, "QEMU asks for the pages of a block without a name");
	memcpy(name, named + 1, named[0]);
	bytes = (parse_ramblock_size(s, name) / PAGE_BYTES + 63) / 64 * 8;
	if (!bytes)
		return err_set(err, EPROTO, "QEMU asks for the pages of '%s', which it does not list", name);
	if (bytes > REPLIES_MAX_BYTES || s->out.len > REPLIES_MAX_BYTES - bytes)
		return err_set(err, EPROTO, "QEMU asks for more pages than any domain has, the last ones of '%s'",
			       name);
	queue_return_path_message(s, REPLY_BITMAP, named, len);
	size = htobe64(bytes);
	buf_append(&s->out, &size, sizeof(size));
	memset(buf_reserve(&s->out, bytes), 0xff, bytes);
	s->out.len += bytes;
	buf_append(&s->out, &end, sizeof(end));
	return 0;
}

static int handle_migration_stream_commands(struct fake_destination *s, struct err *err)
{
	const uint32_t resumed = htobe32(RESUMED_VALUE), well = 0;
	int rc = 0;

	while (rc == 0 && !s->resumed && s->in.len >= HEAD_BYTES) {
		const uint8_t *data = (const uint8_t *)s->in.data;
		uint16_t command = (uint16_t)(data[1] << 8 | data[2]), len = (uint16_t)(data[3] << 8 | data[4]);

		if (data[0] != STREAM_COMMAND || (command != COMMAND_RESUME && command != COMMAND_SEND_BITMAP))
			return err_set(err, EPROTO, "QEMU resumes its post-copy with an unknown command (%u, %u)",
				       data[0], command);
		if (s->in.len < (size_t)HEAD_BYTES + len)
			break;
		s->resumed = command == COMMAND_RESUME;
		if (s->resumed) {
			queue_return_path_message(s, REPLY_RESUMED, &resumed, sizeof(resumed));
			queue_return_path_message(s, REPLY_OVER, &well, sizeof(well));
		} else {
			rc = queue_all_pages_received_bitmap(s, data + HEAD_BYTES, len, err);
		}
		buf_consume(&s->in, (size_t)HEAD_BYTES + len);
	}
	return rc;
}

int fake_destination_reply_to_qemu(struct fake_destination *s, struct err *err)
{
	char piece[READ_BYTES];
	ssize_t n;
	int rc = 0;

	for (int i = 0; rc == 0 && i < READS_MAX && (n = recv(s->fd, piece, sizeof(piece), MSG_DONTWAIT)) > 0; i++) {
		if (s->resumed)
			continue;
		buf_append(&s->in, piece, (size_t)n);
		rc = handle_migration_stream_commands(s, err);
	}
	while (s->out.len && (n = send(s->fd, s->out.data, s->out.len, MSG_DONTWAIT | MSG_NOSIGNAL)) > 0)
		buf_consume(&s->out, (size_t)n);
	return rc;
}
