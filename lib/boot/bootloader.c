#include "lib/boot/bootloader.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/spawn.h"
#include "lib/boot/boot_search.h"
#include "lib/sandbox/sandbox.h"

#define CHUNK BOOTLOADER_CHUNK_BYTES
#define CACHED_CHUNKS 61 /* a prime, because the metadata of a file system lie at powers of two */

/* What the child sends: a request for a chunk, or its result, whose parts follow in this order. */
struct message {
	uint64_t is_result, chunk;
	uint64_t error_bytes, kernel_bytes, initrd_bytes, cmdline_bytes;
};

struct channel {
	int socket;
	uint64_t deadline_ms;
	struct boot_request request;
};

/* direction: POLLIN or POLLOUT. */
static int transfer(const struct channel *c, short direction, void *data, size_t len, struct err *err)
{
	for (size_t done = 0; done < len;) {
		const uint64_t now = clock_monotonic_ms();
		char *at = (char *)data + done;

		if (now >= c->deadline_ms)
			return err_set(err, ENOEXEC,
				       "its kernel was not read within %u s: check its storage and file system",
				       c->request.timeout_ms / 1000);
		if (poll(&(struct pollfd){c->socket, direction}, 1, (int)(c->deadline_ms - now)) <= 0)
			continue;
		ssize_t n = direction == POLLIN ? recv(c->socket, at, len - done, 0)
						: send(c->socket, at, len - done, MSG_NOSIGNAL);
		if (n == 0 || (n < 0 && errno != EAGAIN))
			return err_set(err, ENOEXEC, "the reader of its file system has crashed: run fsck on it");
		done += (size_t)MAX(n, 0);
	}
	return 0;
}

/* ---- the child ---- */

struct cache {
	const struct channel *channel;
	struct cached_chunk {
		uint64_t number;
		uint8_t *data;
	} chunks[CACHED_CHUNKS];
};

static int read_through_parent(void *data, void *buffer, size_t len, uint64_t offset, struct err *err)
{
	struct cache *cache = data;

	for (size_t done = 0, n; done < len; done += n, offset += n) {
		struct message request = {.chunk = offset / CHUNK};
		struct cached_chunk *chunk = &cache->chunks[request.chunk % CACHED_CHUNKS];

		if (!chunk->data || chunk->number != request.chunk) {
			*chunk = (struct cached_chunk){request.chunk, chunk->data ?: mem_alloc(CHUNK)};
			if (transfer(cache->channel, POLLOUT, &request, sizeof(request), err) < 0 ||
			    transfer(cache->channel, POLLIN, chunk->data, CHUNK, err) < 0)
				_exit(EXIT_FAILURE);
		}
		n = MIN(len - done, CHUNK - offset % CHUNK);
		memcpy((char *)buffer + done, chunk->data + offset % CHUNK, n);
	}
	return 0;
}

static int confine_reader(struct channel *c, struct err *err)
{
	const rlim_t cpu_s = c->request.timeout_ms / 1000 + 1;

	c->socket = dup2(c->socket, STDIN_FILENO);
	closefrom(STDIN_FILENO + 1);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	int rc = sandbox_enter(&(struct sandbox){0}, err);
	/* These fail only if a limit is lower already. */
	setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
	setrlimit(RLIMIT_CPU, &(struct rlimit){cpu_s, cpu_s});
#ifndef __SANITIZE_ADDRESS__
	setrlimit(RLIMIT_DATA, &(struct rlimit){LIMIT_BOOT_MEMORY_BYTES, LIMIT_BOOT_MEMORY_BYTES});
#endif
	return rc;
}

static int run_reader(void *data)
{
	struct channel *c = data;
	struct cache cache = {c};
	struct boot_result r = {0};
	struct err err = {0};
	int rc = confine_reader(c, &err)
			 ?: boot_search_disk(&(struct boot_image){read_through_parent, &cache}, &c->request, &r, &err);
	struct message m = rc < 0 ? (struct message){true, .error_bytes = strlen(err.text)}
				  : (struct message){true, 0, 0, r.kernel.len, r.initrd.len, r.cmdline.len};

	transfer(c, POLLOUT, &m, sizeof(m), NULL);
	transfer(c, POLLOUT, err.text, m.error_bytes, NULL);
	transfer(c, POLLOUT, r.kernel.data, m.kernel_bytes, NULL);
	transfer(c, POLLOUT, r.initrd.data, m.initrd_bytes, NULL);
	transfer(c, POLLOUT, r.cmdline.data, m.cmdline_bytes, NULL);
	_exit(EXIT_SUCCESS);
}

/* ---- the parent, which does not trust it ---- */

static int receive_part(const struct channel *c, uint64_t len, uint64_t max, struct buf *ret, struct err *err)
{
	if (len > max)
		return err_set(err, ENOEXEC, "the reader of its file system has sent too much: run fsck on it");
	int rc = transfer(c, POLLIN, buf_reserve(ret, len + 1), len, err);
	ret->len = rc == 0 ? len : 0;
	return rc;
}

static const char *make_printable(struct buf *text)
{
	for (size_t i = 0; i < text->len; i++)
		if (text->data[i] < ' ' || text->data[i] > '~')
			text->data[i] = text->data[i] == '\t' ? ' ' : '?';
	return buf_str(text);
}

static int receive_result(const struct channel *c, const struct message *m, struct boot_result *ret, struct err *err)
{
	struct buf error = {0};
	int rc = receive_part(c, m->error_bytes, ERR_TEXT_MAX, &error, err);

	if (error.len > 0)
		rc = err_set(err, ENOEXEC, "%s", make_printable(&error));
	buf_free(&error);
	rc = rc ?: receive_part(c, m->kernel_bytes, c->request.max_bytes, &ret->kernel, err);
	rc = rc ?: receive_part(c, m->initrd_bytes, c->request.max_bytes - ret->kernel.len, &ret->initrd, err);
	rc = rc ?: receive_part(c, m->cmdline_bytes, LIMIT_KERNEL_CMDLINE_CHARS, &ret->cmdline, err);
	make_printable(&ret->cmdline);
	return rc;
}

static int serve_reader(const struct channel *c, const struct boot_image *disk, struct boot_result *ret,
			struct err *err)
{
	_cleanup_free_ void *chunk = mem_alloc(CHUNK);

	for (uint64_t served = 0; served < LIMIT_BOOT_READ_BYTES; served += CHUNK) {
		struct message m;
		int rc = transfer(c, POLLIN, &m, sizeof(m), err);

		if (rc < 0 || m.is_result)
			return rc ?: receive_result(c, &m, ret, err);
		memset(chunk, 0, CHUNK);
		if (m.chunk < INT64_MAX / CHUNK)
			rc = disk->read(disk->data, chunk, CHUNK, m.chunk * CHUNK, err);
		rc = rc ?: transfer(c, POLLOUT, chunk, CHUNK, err);
		if (rc < 0)
			return rc;
	}
	return err_set(err, ENOEXEC, "no kernel found after reading %llu MiB: run fsck on it",
		       LIMIT_BOOT_READ_BYTES >> 20);
}

int bootloader_read(const struct boot_image *disk, const struct boot_request *request, struct boot_result *ret,
		    struct err *err)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) < 0)
		return err_set(err, errno, "cannot create a socket: %s", strerror(errno));
	_cleanup_close_ int own = ends[0];
	struct channel c = {ends[1], clock_monotonic_ms() + request->timeout_ms, *request};
	c.request.max_bytes = MIN(request->max_bytes, LIMIT_BOOT_FILES_BYTES);
	const pid_t reader = spawn_function_in_child(run_reader, &c);
	close(ends[1]);
	if (reader < 0)
		return err_set(err, -reader, "cannot start a process: %s", strerror(-reader));
	c.socket = own;
	int rc = serve_reader(&c, disk, ret, err);
	kill(reader, SIGKILL);
	spawn_wait(reader);
	return rc;
}

void boot_result_free(struct boot_result *result)
{
	buf_free(&result->kernel);
	buf_free(&result->initrd);
	buf_free(&result->cmdline);
}
