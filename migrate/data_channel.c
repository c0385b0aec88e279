#include "migrate/data_channel.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "migrate/compressor.h"
#include "migrate/qemu_channel.h"

#define PREFIX_BYTES 4
#define READ_BYTES (256u << 10) /* read from QEMU's stream at once: fits into the processor's cache */
#define ALLOWED_POLL_MS 1
#define DATA_AT 128 /* offset in a pump's buffer: space for the prefix and the head before the bytes */
#define BUFFER_BYTES (DATA_AT + LIMIT_MIGRATION_CHUNK_BYTES + CIPHER_TAG_BYTES)

static_assert(DATA_AT >= PREFIX_BYTES + STREAM_HEAD_MAX, "the head stands before the bytes");

enum pump_state { PUMP_RUNS, PUMP_ENDED, PUMP_FAILED, PUMP_STOPPED };

/* One direction, with one thread. `out`: from QEMU to the network; otherwise from the network to QEMU. */
struct pump {
	struct data_channel *data_channel;
	uv_thread_t thread;
	bool out, reply;
	struct cipher *cipher;
	struct compressor *compressor; /* created when it is needed */
	struct stream_sum sum;
	uint8_t *buffer, *plain;
	atomic_uint_least64_t read_bytes, bytes, wire_bytes, busy_ns; /* read: only for `out`, from QEMU */
	struct err err;						      /* written before state, read after it */
	atomic_int state;
	atomic_bool compressed;	       /* at least one chunk */
	atomic_bool held;	       /* tests */
	atomic_uint_least64_t allowed; /* only for `out`: of read_bytes */
};

struct data_channel {
	uv_async_t async;
	struct data_channel_callbacks cb;
	void *data;
	struct data_channel_options o;
	char *peer;
	int stop_fd;
	bool reported;
	struct pump out, in;
};

/* ---- sockets ---- */

/* Returns 1 if the socket is ready (or broken, which the next call reports); -ECANCELED: the data channel is being
 * freed. */
static int wait_for_data_channel_socket(const struct data_channel *l, int fd, short events)
{
	struct pollfd fds[] = {{.fd = fd, .events = events}, {.fd = l->stop_fd, .events = POLLIN}};

	while (poll(fds, 2, -1) < 0)
		if (errno != EINTR)
			return -errno;
	return fds[1].revents ? -ECANCELED : 1;
}

/* Reads some bytes; 0: the other side has closed. */
static ssize_t data_channel_read_some(const struct data_channel *l, int fd, uint8_t *bytes, size_t len)
{
	for (;;) {
		ssize_t n = recv(fd, bytes, len, MSG_DONTWAIT);
		int rc;

		if (n >= 0)
			return n;
		if (errno == EINTR)
			continue;
		if (errno != EAGAIN)
			return -errno;
		rc = wait_for_data_channel_socket(l, fd, POLLIN);
		if (rc < 0)
			return rc;
	}
}

/* Reads all of them; -ECONNRESET if the other side closed before. */
static int data_channel_read_all(const struct data_channel *l, int fd, uint8_t *bytes, size_t len)
{
	while (len) {
		ssize_t n = data_channel_read_some(l, fd, bytes, len);

		if (n <= 0)
			return n < 0 ? (int)n : -ECONNRESET;
		bytes += n;
		len -= (size_t)n;
	}
	return 0;
}

static int data_channel_send(const struct data_channel *l, int fd, const uint8_t *bytes, size_t len)
{
	while (len) {
		ssize_t n = send(fd, bytes, len, MSG_DONTWAIT | MSG_NOSIGNAL);
		int rc;

		if (n >= 0) {
			bytes += n;
			len -= (size_t)n;
		} else if (errno == EAGAIN) {
			rc = wait_for_data_channel_socket(l, fd, POLLOUT);
			if (rc < 0)
				return rc;
		} else if (errno != EINTR) {
			return -errno;
		}
	}
	return 0;
}

/* Waits until more may be sent: polls, because that is soon. */
static int wait_for_migration_send_window(struct pump *p)
{
	struct pollfd stop = {.fd = p->data_channel->stop_fd, .events = POLLIN};

	while (atomic_load_explicit(&p->read_bytes, memory_order_relaxed) >=
	       atomic_load_explicit(&p->allowed, memory_order_relaxed))
		if (poll(&stop, 1, ALLOWED_POLL_MS) > 0)
			return -ECANCELED;
	return 0;
}

/* Pauses between reading and sending, for tests. */
static int wait_while_stalled_by_test(struct pump *p)
{
	return __builtin_expect(atomic_load_explicit(&p->held, memory_order_relaxed), 0)
		       ? wait_for_data_channel_socket(p->data_channel, -1, 0)
		       : 0;
}

static int set_data_channel_lost_error(struct pump *p, int rc)
{
	if (rc == -ECANCELED)
		return rc;
	return err_set(&p->err, -rc, "lost the connection to host '%s' (channel %u): %s", p->data_channel->peer,
		       p->data_channel->o.channel, strerror(-rc));
}

/* ---- QEMU -> network ---- */

static int send_migration_chunk(struct pump *p, struct stream_chunk *chunk, uint8_t *at)
{
	uint8_t head[STREAM_HEAD_MAX], *from, *prefix;
	size_t head_len = stream_chunk_write_header(chunk, head), sealed = head_len + chunk->len;
	uint32_t total = (uint32_t)(sealed + CIPHER_TAG_BYTES);
	int rc;

	from = at - head_len;
	prefix = from - PREFIX_BYTES;
	memcpy(from, head, head_len);
	for (int i = 0; i < PREFIX_BYTES; i++)
		prefix[i] = (uint8_t)(total >> 8 * (PREFIX_BYTES - 1 - i));
	cipher_encrypt(p->cipher, from, sealed, prefix, PREFIX_BYTES, from + sealed);
	rc = wait_while_stalled_by_test(p);
	if (rc == 0)
		rc = data_channel_send(p->data_channel, p->data_channel->o.net_fd, prefix, PREFIX_BYTES + total);
	if (rc < 0)
		return set_data_channel_lost_error(p, rc);
	atomic_fetch_add_explicit(&p->wire_bytes, chunk->len, memory_order_relaxed);
	return 0;
}

/* len 0: the end. */
static int send_migration_bytes(struct pump *p, uint8_t *bytes, size_t len)
{
	struct stream_chunk chunk = {.channel = p->data_channel->o.channel,
				     .sequence = p->sum.chunks + 1,
				     .reply = p->reply,
				     .end = !len,
				     .data = bytes,
				     .len = (uint32_t)len};
	uint8_t *at = bytes;
	uint64_t began = uv_hrtime();
	size_t packed = 0;
	int rc;

	chunk.crc32c = stream_crc32c(bytes, len);
	(void)stream_digest_add(&p->sum, &chunk, NULL); /* this side's own numbers: never out of order */
	if (__builtin_expect(p->data_channel->o.test_damage_chunk == chunk.sequence && !p->reply && len, 0))
		bytes[len / 2] ^= 0x10;
	if (p->compressor && len)
		packed = compressor_compress(p->compressor, bytes, len, p->plain + DATA_AT);
	if (packed) {
		at = p->plain + DATA_AT;
		chunk.plain_len = chunk.len;
		chunk.len = (uint32_t)packed;
		atomic_store_explicit(&p->compressed, true, memory_order_relaxed);
		began = uv_hrtime();
	}
	rc = send_migration_chunk(p, &chunk, at);
	if (p->compressor && len)
		compressor_record_send_time(p->compressor, chunk.len, uv_hrtime() - began);
	atomic_fetch_add_explicit(&p->bytes, len, memory_order_relaxed);
	return rc;
}

static int pump_qemu_to_network(struct pump *p)
{
	for (;;) {
		int rc = wait_for_migration_send_window(p);
		ssize_t n = rc < 0 ? rc
				   : data_channel_read_some(p->data_channel, p->data_channel->o.qemu_fd,
							    p->buffer + DATA_AT, READ_BYTES);
		uint64_t began = uv_hrtime();

		if (n == -ECANCELED)
			return (int)n;
		if (n > 0)
			atomic_fetch_add_explicit(&p->read_bytes, (uint64_t)n, memory_order_relaxed);
		/* A reset is an end too: QEMU has exited, or was told to drop the stream. QEMU itself reports whether
		 * the stream was complete. */
		rc = send_migration_bytes(p, p->buffer + DATA_AT, n > 0 ? (size_t)n : 0);
		atomic_fetch_add_explicit(&p->busy_ns, uv_hrtime() - began, memory_order_relaxed);
		if (rc < 0 || n <= 0)
			return rc;
	}
}

/* ---- network -> QEMU ---- */

/* Reads one encrypted chunk into the buffer. */
static int receive_migration_chunk(struct pump *p, struct stream_chunk *ret)
{
	uint8_t prefix[PREFIX_BYTES];
	uint32_t total = 0;
	int rc = data_channel_read_all(p->data_channel, p->data_channel->o.net_fd, prefix, PREFIX_BYTES);

	if (rc < 0)
		return set_data_channel_lost_error(p, rc);
	for (int i = 0; i < PREFIX_BYTES; i++)
		total = total << 8 | prefix[i];
	if (total <= CIPHER_TAG_BYTES || total > STREAM_HEAD_MAX + LIMIT_MIGRATION_CHUNK_BYTES + CIPHER_TAG_BYTES)
		return err_set(&p->err, EPROTO, "host '%s' violates the protocol on channel %u: a chunk of %u bytes",
			       p->data_channel->peer, p->data_channel->o.channel, total);
	rc = data_channel_read_all(p->data_channel, p->data_channel->o.net_fd, p->buffer, total);
	if (rc < 0)
		return set_data_channel_lost_error(p, rc);
	total -= CIPHER_TAG_BYTES;
	if (cipher_decrypt(p->cipher, p->buffer, total, prefix, PREFIX_BYTES, p->buffer + total) < 0)
		return err_set(&p->err, EBADMSG,
			       "the data from host '%s' on channel %u were modified on the way: the connection was "
			       "tampered with",
			       p->data_channel->peer, p->data_channel->o.channel);
	rc = stream_chunk_parse(p->buffer, total, ret, &p->err);
	if (rc == 0 && (ret->channel != p->data_channel->o.channel || ret->reply != p->reply))
		rc = err_set(&p->err, EPROTO, "migration stream: a chunk of channel %u in the wrong place",
			     ret->channel);
	return rc;
}

static int decompress_migration_chunk(struct pump *p, const struct stream_chunk *chunk, const uint8_t **ret,
				      size_t *ret_len)
{
	*ret = chunk->data;
	*ret_len = chunk->len;
	if (!chunk->plain_len)
		return 0;
	atomic_store_explicit(&p->compressed, true, memory_order_relaxed);
	if (!p->compressor)
		p->compressor = compressor_new(false);
	if (!p->plain)
		p->plain = mem_alloc(BUFFER_BYTES);
	*ret = p->plain;
	*ret_len = chunk->plain_len;
	return compressor_decompress(p->compressor, chunk->data, chunk->len, p->plain, chunk->plain_len, &p->err);
}

static int pump_network_to_qemu(struct pump *p)
{
	for (;;) {
		struct stream_chunk chunk;
		const uint8_t *bytes = NULL;
		size_t len = 0;
		int rc = receive_migration_chunk(p, &chunk);

		if (rc == 0)
			rc = decompress_migration_chunk(p, &chunk, &bytes, &len);
		if (rc == 0 && !chunk.end)
			rc = stream_chunk_check_crc(&chunk, bytes, len, &p->err);
		if (rc == 0)
			rc = stream_digest_add(&p->sum, &chunk, &p->err);
		if (rc < 0 || chunk.end)
			return rc;
		rc = wait_while_stalled_by_test(p);
		if (rc == 0)
			rc = data_channel_send(p->data_channel, p->data_channel->o.qemu_fd, bytes, len);
		if (rc == -ECANCELED)
			return rc;
		/* A QEMU that reads no more is exiting: its own error is more useful than ours. The remaining data are
		 * dropped. */
		atomic_fetch_add_explicit(&p->bytes, len, memory_order_relaxed);
		atomic_fetch_add_explicit(&p->wire_bytes, chunk.len, memory_order_relaxed);
	}
}

/* ---- threads and the loop ---- */

static void migration_pump_thread_main(void *arg)
{
	struct pump *p = arg;
	int rc = p->out ? pump_qemu_to_network(p) : pump_network_to_qemu(p);

	atomic_store(&p->state, rc == -ECANCELED ? PUMP_STOPPED : rc < 0 ? PUMP_FAILED : PUMP_ENDED);
	if (rc != -ECANCELED)
		uv_async_send(&p->data_channel->async);
}

static struct pump *source_to_destination_pump(struct data_channel *l)
{
	return l->o.source ? &l->out : &l->in;
}

static void on_data_channel_wakeup(uv_async_t *async)
{
	struct data_channel *l = async->data;
	struct pump *guest = source_to_destination_pump(l), *reply = l->o.source ? &l->in : &l->out;
	struct pump *failed = atomic_load(&guest->state) == PUMP_FAILED	  ? guest
			      : atomic_load(&reply->state) == PUMP_FAILED ? reply
									  : NULL;

	if (l->reported)
		return;
	/* The end has priority: a reply that breaks off after the last byte does no harm. */
	if (atomic_load(&guest->state) == PUMP_ENDED) {
		l->reported = true;
		l->cb.on_end(l->data, l);
	} else if (failed) {
		l->reported = true;
		l->cb.on_fail(l->data, l, &failed->err);
	}
}

static void migration_pump_init(struct data_channel *l, struct pump *p, bool out)
{
	p->data_channel = l;
	p->out = out;
	p->reply = out != l->o.source;
	p->cipher = cipher_new(l->o.secret, p->reply);
	p->buffer = mem_alloc(BUFFER_BYTES);
	if (out && !p->reply && l->o.compression != GANTRY__COMPRESSION__COMPRESSION_OFF &&
	    l->o.compression != GANTRY__COMPRESSION__COMPRESSION_DEFAULT) {
		p->compressor = compressor_new(l->o.compression == GANTRY__COMPRESSION__COMPRESSION_AUTO);
		p->plain = mem_alloc(BUFFER_BYTES);
	}
	stream_digest_init(&p->sum);
	atomic_store(&p->allowed, UINT64_MAX);
	atomic_store(&p->state, PUMP_STOPPED);
}

static void migration_pump_free(struct pump *p)
{
	cipher_free(p->cipher);
	compressor_free(p->compressor);
	stream_digest_free(&p->sum);
	free(p->buffer);
	free(p->plain);
}

static void close_data_channel_resources(struct data_channel *l)
{
	migration_pump_free(&l->out);
	migration_pump_free(&l->in);
	close(l->o.net_fd);
	close(l->o.qemu_fd);
	close(l->stop_fd);
	free(l->peer);
}

static void on_data_channel_closed(uv_handle_t *handle)
{
	free(handle->data);
}

static int start_migration_pump_thread(struct data_channel *l, struct pump *p)
{
	int rc;

	atomic_store(&p->state, PUMP_RUNS);
	rc = uv_thread_create(&p->thread, migration_pump_thread_main, p);
	if (rc < 0)
		atomic_store(&p->state, PUMP_STOPPED);
	return rc;
}

int data_channel_open(uv_loop_t *loop, const struct data_channel_options *o, const struct data_channel_callbacks *cb,
		      void *data, struct data_channel **ret, struct err *err)
{
	struct data_channel *l = mem_alloc(sizeof(*l));
	int rc;

	l->o = *o;
	l->cb = *cb;
	l->data = data;
	l->peer = str_dup(o->peer);
	l->stop_fd = eventfd(0, EFD_CLOEXEC);
	migration_pump_init(l, &l->out, true);
	migration_pump_init(l, &l->in, false);
	l->o.secret = NULL;
	uv_async_init(loop, &l->async, on_data_channel_wakeup);
	l->async.data = l;
	rc = l->stop_fd < 0 ? -errno : start_migration_pump_thread(l, &l->out);
	if (rc == 0 && (rc = start_migration_pump_thread(l, &l->in)) < 0) {
		eventfd_write(l->stop_fd, 1);
		uv_thread_join(&l->out.thread);
	}
	if (rc < 0) {
		close_data_channel_resources(l);
		uv_close((uv_handle_t *)&l->async, on_data_channel_closed);
		return err_set(err, -rc, "no thread for a migration channel: %s", strerror(-rc));
	}
	*ret = l;
	return 0;
}

uint64_t data_channel_payload_bytes(const struct data_channel *data_channel)
{
	return atomic_load_explicit(&source_to_destination_pump((struct data_channel *)data_channel)->bytes,
				    memory_order_relaxed);
}

uint64_t data_channel_wire_bytes(const struct data_channel *data_channel)
{
	return atomic_load_explicit(&source_to_destination_pump((struct data_channel *)data_channel)->wire_bytes,
				    memory_order_relaxed);
}

bool data_channel_is_compressed(const struct data_channel *data_channel)
{
	return atomic_load_explicit(&source_to_destination_pump((struct data_channel *)data_channel)->compressed,
				    memory_order_relaxed);
}

uint64_t data_channel_return_path_bytes(const struct data_channel *data_channel)
{
	return atomic_load_explicit(&(data_channel->o.source ? &data_channel->in : &data_channel->out)->bytes,
				    memory_order_relaxed);
}

uint64_t data_channel_busy_ns(const struct data_channel *data_channel)
{
	return atomic_load_explicit(&data_channel->out.busy_ns, memory_order_relaxed);
}

uint64_t data_channel_buffered_bytes(const struct data_channel *data_channel)
{
	int unread = 0, unsent = 0;

	if (ioctl(data_channel->o.qemu_fd, FIONREAD, &unread) < 0)
		unread = 0;
	if (ioctl(data_channel->o.net_fd, TIOCOUTQ, &unsent) < 0)
		unsent = 0;
	return (uint64_t)unread + (uint64_t)unsent;
}

uint64_t data_channel_bytes_read_by_qemu(const struct data_channel *data_channel)
{
	uint64_t given = data_channel_payload_bytes(data_channel);
	int unread = 0;

	if (ioctl(data_channel->o.qemu_fd, TIOCOUTQ, &unread) <
	    0) /* including the kernel's overhead: rather too many */
		unread = 0;
	return (uint64_t)unread < given ? given - (uint64_t)unread : 0;
}

void data_channel_set_send_limit(struct data_channel *data_channel, uint64_t bytes)
{
	atomic_store_explicit(&data_channel->out.allowed, bytes, memory_order_relaxed);
}

const struct stream_sum *data_channel_digest(const struct data_channel *data_channel)
{
	return &source_to_destination_pump((struct data_channel *)data_channel)->sum;
}

void data_channel_size_send_buffers(struct data_channel *data_channel, bool much)
{
	qemu_channel_set_send_buffer(data_channel->o.qemu_fd, much);
	if (!much)
		qemu_channel_set_send_buffer(data_channel->o.net_fd, false);
}

void data_channel_stall_for_test(struct data_channel *data_channel, bool reply)
{
	atomic_store(data_channel->out.reply == reply ? &data_channel->out.held : &data_channel->in.held, true);
}

void data_channel_free(struct data_channel *data_channel)
{
	if (!data_channel)
		return;
	eventfd_write(data_channel->stop_fd, 1);
	uv_thread_join(&data_channel->out.thread);
	uv_thread_join(&data_channel->in.thread);
	close_data_channel_resources(data_channel);
	uv_close((uv_handle_t *)&data_channel->async, on_data_channel_closed);
}
