/* What a compromised QEMU may send to the NBD server of gantry-replica. Only aligned requests within the volume may
 * reach the core, and the server must release the client when its input ends. */
#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "storage/replica/disk.h"
#include "storage/replica/nbd.h"

#define VOLUME_BYTES (UINT64_C(4) * PART_BYTES)
#define SECTOR_BYTES 512
#define IN_FLIGHT_MAX 32 /* REQUESTS_MAX of nbd.c */

static char directory[] = "/tmp/gantry-fuzz-XXXXXX";
static struct sockaddr_un address = {.sun_family = AF_UNIX};
static struct request *in_flight[IN_FLIGHT_MAX];
static size_t n_in_flight;
static bool connected;

static void on_request(void *data, struct request *r)
{
	assert(connected && n_in_flight < IN_FLIGHT_MAX);
	assert(r->offset <= VOLUME_BYTES && r->offset + r->len <= VOLUME_BYTES);
	assert(r->offset % SECTOR_BYTES == 0 && r->len % SECTOR_BYTES == 0);
	assert((r->len == 0) == (r->kind == REQUEST_FLUSH));
	if (r->kind == REQUEST_READ || r->kind == REQUEST_WRITE) {
		assert(r->len <= PART_BYTES);
		if (r->kind == REQUEST_READ)
			r->data = image_alloc_buffer(r->len);
		memset(r->data, 0, r->len);
	}
	in_flight[n_in_flight++] = r;
}

static void on_disconnect(void *data, const void *client)
{
	assert(connected);
	connected = false;
}

static void complete_newest_request(void)
{
	struct request *r = in_flight[--n_in_flight];

	if (connected)
		nbd_send_reply(r);
	free(r->data);
	free(r);
}

static void remove_socket(void)
{
	unlink(address.sun_path);
	rmdir(directory);
}

static void start_server_once(void)
{
	static const struct nbd_callbacks callbacks = {on_request, on_disconnect};
	static struct nbd *server;
	struct err err;

	if (server)
		return;
	signal(SIGPIPE, SIG_IGN);
	if (!mkdtemp(directory))
		abort();
	atexit(remove_socket);
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/nbd", directory);
	if (nbd_listen(uv_default_loop(), address.sun_path, VOLUME_BYTES, SECTOR_BYTES, &callbacks, NULL, &server,
		       &err) < 0)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);

	start_server_once();
	/* Input that exceeds the socket's buffer is cut off. Replies are never read, so they queue up. */
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 || write(fd, data, size) < 0)
		abort();
	shutdown(fd, SHUT_WR);
	connected = true;
	for (size_t turn = 0; connected || n_in_flight; turn++) {
		assert(turn < size + 16);
		uv_run(uv_default_loop(), UV_RUN_NOWAIT);
		if (n_in_flight)
			complete_newest_request();
	}
	close(fd);
	return 0;
}
