#include "storage/replica/nbd.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "storage/replica/image.h"

#define REQUESTS_MAX 32 /* of one client, which is not read then; QEMU has at most 16 */
#define CLIENTS_MAX 8
#define DATA_BYTES PART_BYTES /* of one request */
#define OPTION_BYTES 4096

#define MAGIC_HELLO 0x4e42444d41474943ull  /* NBDMAGIC */
#define MAGIC_OPTION 0x49484156454f5054ull /* IHAVEOPT */
#define MAGIC_OPTION_REPLY 0x3e889045565a9ull
#define MAGIC_REQUEST 0x25609513u
#define MAGIC_REPLY 0x67446698u

enum { FIXED_NEWSTYLE = 1, NO_ZEROES = 2 }; /* of the handshake */
enum { OPTION_EXPORT_NAME = 1, OPTION_ABORT = 2, OPTION_INFO = 6, OPTION_GO = 7 };
enum { REPLY_ACK = 1, REPLY_INFO = 3 };
#define REPLY_UNSUPPORTED 0x80000001u
#define REPLY_INVALID 0x80000003u
enum { INFO_EXPORT = 0, INFO_BLOCK_SIZE = 3 };
/* Has flags, flush, FUA, trim, write-zeroes, several connections see each other's writes. */
#define EXPORT_FLAGS (1 << 0 | 1 << 2 | 1 << 3 | 1 << 5 | 1 << 6 | 1 << 8)
enum { COMMAND_READ, COMMAND_WRITE, COMMAND_DISCONNECT, COMMAND_FLUSH, COMMAND_TRIM, COMMAND_WRITE_ZEROES = 6 };
enum { FLAG_FUA = 1, FLAG_NO_HOLE = 2 };

struct __attribute__((packed)) option {
	uint64_t magic;
	uint32_t option, len;
};
struct __attribute__((packed)) option_reply {
	uint64_t magic;
	uint32_t option, type, len;
};
struct __attribute__((packed)) command {
	uint32_t magic;
	uint16_t flags, type;
	uint64_t tag, offset;
	uint32_t len;
};
struct __attribute__((packed)) reply {
	uint32_t magic, error;
	uint64_t tag;
};

enum stage { STAGE_FLAGS, STAGE_OPTION, STAGE_OPTION_DATA, STAGE_COMMAND, STAGE_DATA };

struct client {
	uv_pipe_t pipe;
	struct nbd *nbd;
	struct client *next;
	enum stage stage;
	uint8_t head[OPTION_BYTES]; /* what comes next, unless it is the data of a write */
	size_t want, have;
	struct option option;
	struct request *request; /* waits for its data */
	unsigned requests;
	bool paused, no_zeroes;
};
struct nbd {
	uv_pipe_t pipe;
	uint64_t size;
	uint32_t block;
	struct client *clients;
	unsigned n_clients;
	bool has_waiting_client;
	const struct nbd_callbacks *cb;
	void *data;
};

/* ---- output ---- */

struct output {
	uv_write_t write;
	uint8_t head[64];
	void *body;
};

static void on_nbd_reply_written(uv_write_t *write, int status)
{
	struct output *o = write->data;

	free(o->body);
	free(o);
}

/* Takes the body. A client that cannot be written to is found by reading. */
static void send_to_nbd_client(struct client *c, const void *head, size_t len, void *body, size_t body_len)
{
	uv_buf_t bufs[2] = {uv_buf_init((char *)(uintptr_t)head, (unsigned)len), uv_buf_init(body, (unsigned)body_len)};
	/* uv_write() costs a turn of the loop and an epoll_ctl(), even if the socket takes everything. */
	int rc = uv_try_write((uv_stream_t *)&c->pipe, bufs, 2);
	size_t sent = rc > 0 ? (size_t)rc : 0, of_head = sent < len ? sent : len, of_body = sent - of_head;
	struct output *o;

	if (sent == len + body_len) {
		free(body);
		return;
	}
	o = mem_alloc(sizeof(*o));
	memcpy(o->head, head, len);
	o->body = body;
	o->write.data = o;
	bufs[0] = uv_buf_init((char *)o->head + of_head, (unsigned)(len - of_head));
	if (body)
		bufs[1] = uv_buf_init((char *)body + of_body, (unsigned)(body_len - of_body));
	if (uv_write(&o->write, (uv_stream_t *)&c->pipe, bufs, body_len ? 2 : 1, on_nbd_reply_written) < 0)
		on_nbd_reply_written(&o->write, 0);
}

/* ---- the end of a client ---- */

static void on_nbd_client_closed(uv_handle_t *handle)
{
	free(handle->data);
}

static void drop_nbd_client(struct client *c)
{
	struct client **at = &c->nbd->clients;

	if (uv_is_closing((uv_handle_t *)&c->pipe))
		return;
	while (*at != c)
		at = &(*at)->next;
	*at = c->next;
	c->nbd->n_clients--;
	if (c->request)
		free(c->request->data);
	free(c->request);
	c->nbd->cb->on_gone(c->nbd->data, c);
	uv_close((uv_handle_t *)&c->pipe, on_nbd_client_closed);
}

/* ---- the handshake ---- */

static void expect_nbd_input(struct client *c, enum stage stage, size_t len)
{
	c->stage = stage;
	c->want = len;
	c->have = 0;
}

static void send_nbd_option_reply(struct client *c, uint32_t type, const void *data, size_t len)
{
	uint8_t out[sizeof(struct option_reply) + 16];
	struct option_reply head = {.magic = htobe64(MAGIC_OPTION_REPLY),
				    .option = htobe32(c->option.option),
				    .type = htobe32(type),
				    .len = htobe32((uint32_t)len)};

	memcpy(out, &head, sizeof(head));
	if (len)
		memcpy(out + sizeof(head), data, len);
	send_to_nbd_client(c, out, sizeof(head) + len, NULL, 0);
}

/* The data are a name and a list of wishes; every name means this volume, and everything is told. */
static void send_nbd_export_info(struct client *c)
{
	const struct nbd *n = c->nbd;
	struct __attribute__((packed)) {
		uint16_t type;
		uint64_t size;
		uint16_t flags;
	} export = {htobe16(INFO_EXPORT), htobe64(n->size), htobe16(EXPORT_FLAGS)};
	struct __attribute__((packed)) {
		uint16_t type;
		uint32_t min, preferred, max;
	} block = {htobe16(INFO_BLOCK_SIZE), htobe32(n->block), htobe32(4096), htobe32(DATA_BYTES)};

	send_nbd_option_reply(c, REPLY_INFO, &export, sizeof(export));
	send_nbd_option_reply(c, REPLY_INFO, &block, sizeof(block));
	send_nbd_option_reply(c, REPLY_ACK, NULL, 0);
}

static void handle_nbd_option(struct client *c)
{
	struct __attribute__((packed)) {
		uint64_t size;
		uint16_t flags;
	} old = {.size = htobe64(c->nbd->size), .flags = htobe16(EXPORT_FLAGS)};

	expect_nbd_input(c, STAGE_OPTION, sizeof(struct option));
	switch (c->option.option) {
	case OPTION_EXPORT_NAME:
		send_to_nbd_client(c, &old, sizeof(old), c->no_zeroes ? NULL : mem_alloc(124), c->no_zeroes ? 0 : 124);
		expect_nbd_input(c, STAGE_COMMAND, sizeof(struct command));
		break;
	case OPTION_ABORT:
		send_nbd_option_reply(c, REPLY_ACK, NULL, 0);
		drop_nbd_client(c);
		break;
	case OPTION_INFO:
	case OPTION_GO:
		send_nbd_export_info(c);
		if (c->option.option == OPTION_GO)
			expect_nbd_input(c, STAGE_COMMAND, sizeof(struct command));
		break;
	default:
		send_nbd_option_reply(c, REPLY_UNSUPPORTED, NULL, 0);
	}
}

static int handle_nbd_option_header(struct client *c)
{
	memcpy(&c->option, c->head, sizeof(c->option));
	c->option.option = be32toh(c->option.option);
	c->option.len = be32toh(c->option.len);
	if (be64toh(c->option.magic) != MAGIC_OPTION || c->option.len > OPTION_BYTES)
		return -EPROTO;
	if (c->option.len)
		expect_nbd_input(c, STAGE_OPTION_DATA, c->option.len);
	else
		handle_nbd_option(c);
	return 0;
}

/* ---- requests ---- */

static void submit_nbd_request(struct client *c, struct request *r)
{
	c->requests++;
	if (c->requests == REQUESTS_MAX) {
		uv_read_stop((uv_stream_t *)&c->pipe);
		c->paused = true;
	}
	c->nbd->cb->on_request(c->nbd->data, r);
}

static int request_kind_of_nbd_command(unsigned type)
{
	switch (type) {
	case COMMAND_READ:
		return REQUEST_READ;
	case COMMAND_WRITE:
		return REQUEST_WRITE;
	case COMMAND_FLUSH:
		return REQUEST_FLUSH;
	case COMMAND_TRIM:
		return REQUEST_TRIM;
	case COMMAND_WRITE_ZEROES:
		return REQUEST_ZERO;
	default:
		return -EINVAL;
	}
}

static bool is_valid_nbd_request(const struct nbd *n, const struct request *r)
{
	bool has_data = r->kind == REQUEST_READ || r->kind == REQUEST_WRITE;

	if (r->kind == REQUEST_FLUSH)
		return !r->offset && !r->len;
	return r->offset <= n->size && r->len <= n->size - r->offset && r->len && (!has_data || r->len <= DATA_BYTES) &&
	       r->offset % n->block == 0 && r->len % n->block == 0;
}

static int handle_nbd_command(struct client *c)
{
	struct command head;
	struct request *r;
	int kind;

	memcpy(&head, c->head, sizeof(head));
	kind = request_kind_of_nbd_command(be16toh(head.type));
	expect_nbd_input(c, STAGE_COMMAND, sizeof(head));
	if (be32toh(head.magic) != MAGIC_REQUEST || kind < 0)
		return -EPROTO; /* including COMMAND_DISCONNECT */
	r = mem_alloc(sizeof(*r));
	r->kind = (enum request_kind)kind;
	r->client = c;
	r->tag = head.tag;
	r->offset = be64toh(head.offset);
	r->len = be32toh(head.len);
	r->durable = be16toh(head.flags) & FLAG_FUA && kind != REQUEST_READ && kind != REQUEST_FLUSH;
	r->solid = be16toh(head.flags) & FLAG_NO_HOLE;
	if (kind == REQUEST_WRITE && r->len <= DATA_BYTES && r->len) {
		r->data = image_alloc_buffer(r->len);
		c->request = r;
		expect_nbd_input(c, STAGE_DATA, r->len);
		return 0;
	}
	if (is_valid_nbd_request(c->nbd, r)) {
		submit_nbd_request(c, r);
		return 0;
	}
	c->requests++;
	r->rc = -EINVAL;
	nbd_send_reply(r);
	free(r);
	/* The data of a write that is too large would be taken for commands. */
	return kind == REQUEST_WRITE ? -EPROTO : 0;
}

static void handle_nbd_write_payload(struct client *c)
{
	struct request *r = c->request;

	c->request = NULL;
	expect_nbd_input(c, STAGE_COMMAND, sizeof(struct command));
	if (is_valid_nbd_request(c->nbd, r)) {
		submit_nbd_request(c, r);
		return;
	}
	c->requests++;
	r->rc = -EINVAL;
	nbd_send_reply(r);
	free(r);
}

static void provide_nbd_read_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret);
static void on_nbd_socket_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf);

/* NBD's numbers are Linux's. */
static uint32_t to_nbd_errno(int rc)
{
	return rc == 0 ? 0 : rc == -ENOSPC || rc == -EDQUOT ? ENOSPC : rc == -EINVAL ? EINVAL : EIO;
}

void nbd_send_reply(struct request *r)
{
	struct client *c = r->client;
	struct reply head = {htobe32(MAGIC_REPLY), htobe32(to_nbd_errno(r->rc)), r->tag};
	bool has_data = r->kind == REQUEST_READ && r->rc == 0;

	if (!has_data)
		free(r->data);
	send_to_nbd_client(c, &head, sizeof(head), has_data ? r->data : NULL, has_data ? r->len : 0);
	r->data = NULL;
	c->requests--;
	if (c->paused) {
		c->paused = false;
		uv_read_start((uv_stream_t *)&c->pipe, provide_nbd_read_buffer, on_nbd_socket_read);
	}
}

/* ---- input ---- */

static int handle_nbd_input(struct client *c)
{
	uint32_t flags;

	switch (c->stage) {
	case STAGE_FLAGS:
		memcpy(&flags, c->head, sizeof(flags));
		c->no_zeroes = be32toh(flags) & NO_ZEROES;
		expect_nbd_input(c, STAGE_OPTION, sizeof(struct option));
		return be32toh(flags) & FIXED_NEWSTYLE ? 0 : -EPROTO;
	case STAGE_OPTION:
		return handle_nbd_option_header(c);
	case STAGE_OPTION_DATA:
		handle_nbd_option(c);
		return 0;
	case STAGE_COMMAND:
		return handle_nbd_command(c);
	case STAGE_DATA:
		handle_nbd_write_payload(c);
		return 0;
	}
	return -EPROTO;
}

/* Only what is expected next is read, so that data get into their place without a copy. */
static void provide_nbd_read_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct client *c = handle->data;
	uint8_t *to = c->stage == STAGE_DATA ? c->request->data : c->head;

	*ret = uv_buf_init((char *)to + c->have, (unsigned)(c->want - c->have));
}

static void on_nbd_socket_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct client *c = stream->data;

	if (n > 0)
		c->have += (size_t)n;
	if (n < 0 || (c->have == c->want && handle_nbd_input(c) < 0))
		drop_nbd_client(c);
}

static void accept_nbd_client(struct nbd *n)
{
	uv_stream_t *stream = (uv_stream_t *)&n->pipe;
	struct client *c = mem_alloc(sizeof(*c));
	struct __attribute__((packed)) {
		uint64_t magic, option;
		uint16_t flags;
	} hello = {htobe64(MAGIC_HELLO), htobe64(MAGIC_OPTION), htobe16(FIXED_NEWSTYLE | NO_ZEROES)};

	c->nbd = n;
	uv_pipe_init(stream->loop, &c->pipe, 0);
	c->pipe.data = c;
	c->next = n->clients;
	n->clients = c;
	n->n_clients++;
	if (uv_accept(stream, (uv_stream_t *)&c->pipe) < 0 || n->n_clients > CLIENTS_MAX) {
		drop_nbd_client(c);
		return;
	}
	expect_nbd_input(c, STAGE_FLAGS, sizeof(uint32_t));
	send_to_nbd_client(c, &hello, sizeof(hello), NULL, 0);
	uv_read_start((uv_stream_t *)&c->pipe, provide_nbd_read_buffer, on_nbd_socket_read);
}

void nbd_accept(struct nbd *n)
{
	if (!n->has_waiting_client)
		return;
	n->has_waiting_client = false;
	accept_nbd_client(n);
}

static void on_nbd_connection(uv_stream_t *stream, int status)
{
	struct nbd *n = stream->data;

	n->has_waiting_client = true;
	if (n->cb->on_connect)
		n->cb->on_connect(n->data);
	else
		nbd_accept(n);
}

void nbd_resize(struct nbd *n, uint64_t size)
{
	while (n->size != size && n->clients)
		drop_nbd_client(n->clients);
	n->size = size;
}

static void on_nbd_listener_closed(uv_handle_t *handle)
{
	free(handle->data);
}

int nbd_listen(uv_loop_t *loop, const char *path, uint64_t size, uint32_t block, const struct nbd_callbacks *cb,
	       void *data, struct nbd **ret, struct err *err)
{
	struct nbd *n = mem_alloc(sizeof(*n));
	int rc;

	if (strlen(path) >= sizeof(((struct sockaddr_un *)0)->sun_path)) {
		free(n);
		return err_set(err, ENAMETOOLONG, "the socket's path %s is too long", path);
	}
	n->size = size;
	n->block = block;
	n->cb = cb;
	n->data = data;
	uv_pipe_init(loop, &n->pipe, 0);
	n->pipe.data = n;
	/* The lock on the map says that no other process has it. */
	unlink(path);
	rc = uv_pipe_bind(&n->pipe, path);
	if (rc == 0 && chmod(path, 0600) < 0)
		rc = -errno;
	if (rc == 0)
		rc = uv_listen((uv_stream_t *)&n->pipe, CLIENTS_MAX, on_nbd_connection);
	if (rc < 0) {
		uv_close((uv_handle_t *)&n->pipe, on_nbd_listener_closed);
		return err_set(err, -rc, "cannot listen on %s: %s", path, uv_strerror(rc));
	}
	*ret = n;
	return 0;
}
