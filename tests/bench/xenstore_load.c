/* A load for any XenStore server; it prints one number. Like Xen's clients, it waits for each answer.
 *
 *   xenstore_load SOCKET reads SECONDS          reads in a second
 *   xenstore_load SOCKET transactions SECONDS   transactions in a second: each reads one node and writes two
 *   xenstore_load SOCKET watch SECONDS          microseconds from a write to its event at another client (median)
 */
#include "hypervisor/xenstore/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define HOME "/local/domain/1"

struct peer {
	int fd;
	struct buf in, out;
	size_t taken;
};

static void fail(const char *what)
{
	fprintf(stderr, "xenstore_load: %s\n", what);
	exit(1);
}

static double now_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

static void peer_connect(struct peer *peer, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	peer->fd = socket(AF_UNIX, SOCK_STREAM, 0);
	if (connect(peer->fd, &address, sizeof(address)) < 0)
		fail("cannot connect");
}

/* Returns the payload of the next message, which must have this type. */
static const char *receive(struct peer *peer, uint32_t type)
{
	struct xs_message message;
	int size;

	if (peer->taken)
		buf_consume(&peer->in, peer->taken);
	while (!(size = xs_parse_message(peer->in.data, peer->in.len, &message))) {
		ssize_t got = read(peer->fd, buf_reserve(&peer->in, XS_PAYLOAD_MAX), XS_PAYLOAD_MAX);

		if (got <= 0)
			fail("the server has closed the connection");
		peer->in.len += (size_t)got;
	}
	if (size < 0 || message.header.type != type)
		fail("the server has refused a request");
	peer->taken = (size_t)size;
	return message.payload;
}

static void request(struct peer *peer, uint32_t type, uint32_t tx_id, const char *text, const char *rest)
{
	peer->out.len = 0;
	xs_append_text_message(&peer->out, (struct xs_header){.type = type, .tx_id = tx_id}, text, rest,
			       strlen(rest) + (type == XS_WATCH));
	if (write(peer->fd, peer->out.data, peer->out.len) != (ssize_t)peer->out.len)
		fail("cannot send");
}

static const char *round_trip(struct peer *peer, uint32_t type, uint32_t tx_id, const char *text, const char *rest)
{
	request(peer, type, tx_id, text, rest);
	return receive(peer, type);
}

static double rate(struct peer *peer, bool transactions, double run_us)
{
	double began = now_us(), done = 0;

	for (; now_us() - began < run_us; done++) {
		uint32_t tx_id = transactions ? (uint32_t)atol(round_trip(peer, XS_TRANSACTION_START, 0, "", "")) : 0;

		round_trip(peer, XS_READ, tx_id, HOME "/memory/target", "");
		if (!transactions)
			continue;
		round_trip(peer, XS_WRITE, tx_id, HOME "/memory/target", "1048576");
		round_trip(peer, XS_WRITE, tx_id, HOME "/data/updated", "1");
		round_trip(peer, XS_TRANSACTION_END, tx_id, "T", "");
	}
	return done * 1e6 / (now_us() - began);
}

static int by_value(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static double watch_us(struct peer *writer, struct peer *watcher, double run_us)
{
	static double times[100000];
	size_t n = 0;

	round_trip(watcher, XS_WATCH, 0, HOME "/data", "token");
	receive(watcher, XS_WATCH_EVENT);
	for (double began = now_us(), sent; n < sizeof(times) / sizeof(*times) && (sent = now_us()) - began < run_us;) {
		request(writer, XS_WRITE, 0, HOME "/data/updated", "1");
		receive(watcher, XS_WATCH_EVENT);
		times[n++] = now_us() - sent;
		receive(writer, XS_WRITE);
	}
	qsort(times, n, sizeof(*times), by_value);
	return times[n / 2];
}

int main(int argc, char **argv)
{
	static struct peer peer, watcher;

	if (argc != 4)
		fail("usage: xenstore_load SOCKET reads|transactions|watch SECONDS");
	peer_connect(&peer, argv[1]);
	peer_connect(&watcher, argv[1]);
	round_trip(&peer, XS_WRITE, 0, HOME "/memory/target", "1048576");
	printf("%.1f\n", strcmp(argv[2], "watch") ? rate(&peer, strcmp(argv[2], "reads"), atof(argv[3]) * 1e6)
						  : watch_us(&peer, &watcher, atof(argv[3]) * 1e6));
	return 0;
}
