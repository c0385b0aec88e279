/* The load of `tools/bench channel`: what a data channel of a migration in the plane `secure` costs the two agents,
 * without QEMU and the cluster. A writer and a reader use their sockets as QEMU does; between them are a data channel
 * for the source and one for the destination, a process each, and TCP over the loopback. channel_load copy: the same
 * without data channels, from socket to socket: what no encryption can be cheaper than. channel_load cipher,
 * channel_load crc: these alone. Prints one JSON line: processor time, s/GiB. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "migrate/data_channel.h"
#include "migrate/qemu_channel.h"

#define PAGE 4096
#define HEAD 8				 /* before each page in QEMU's stream */
#define PAGES 32			 /* QEMU writes so many at a time, */
#define READ_BYTES 32768		 /* and reads so much */
#define FRAME_BYTES (256u << 10)	 /* as data_channel.c */
#define MEMORY_BYTES ((size_t)128 << 20) /* of each guest: more than a cache; it passes as often as it takes */
#define ROUNDS 4
#define STREAM_BYTES (ROUNDS * (MEMORY_BYTES / PAGE) * (PAGE + HEAD))
#define PER_GIB(x) ((x) / ((double)STREAM_BYTES / (1 << 30)))

[[gnu::nonstring]] static const uint8_t secret[CIPHER_SECRET_BYTES] = "thirty-two bytes of the exporter";

static void die(const char *what)
{
	perror(what);
	_exit(1);
}

/* User and system. */
static double cpu_s(void)
{
	struct rusage use;

	getrusage(RUSAGE_SELF, &use);
	return (double)(use.ru_utime.tv_sec + use.ru_stime.tv_sec) +
	       (double)(use.ru_utime.tv_usec + use.ru_stime.tv_usec) / 1e6;
}

static uint8_t *memory_new(void)
{
	uint8_t *memory =
		mmap(NULL, MEMORY_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);

	if (memory == MAP_FAILED)
		die("memory");
	return memory;
}

/* ---- as QEMU ---- */

static void write_pages(int fd)
{
	uint8_t *memory = memory_new(), heads[PAGES][HEAD] = {0};
	struct iovec parts[2 * PAGES];

	for (size_t at = 0; at < ROUNDS * MEMORY_BYTES; at += PAGES * PAGE) {
		for (size_t i = 0; i < PAGES; i++) {
			parts[2 * i] = (struct iovec){heads[i], HEAD};
			parts[2 * i + 1] = (struct iovec){memory + at % MEMORY_BYTES + i * PAGE, PAGE};
		}
		if (writev(fd, parts, 2 * PAGES) != PAGES * (PAGE + HEAD)) /* it blocks until all is taken */
			die("writer");
	}
	shutdown(fd, SHUT_WR);
}

static void read_pages(int fd)
{
	static uint8_t buffer[READ_BYTES];
	uint8_t *memory = memory_new();
	size_t at = 0;

	for (ssize_t n; at < STREAM_BYTES && (n = read(fd, buffer, sizeof(buffer))) > 0; at += (size_t)n)
		memcpy(memory + at % (MEMORY_BYTES - READ_BYTES), buffer, (size_t)n);
	if (at < STREAM_BYTES)
		die("reader");
}

/* ---- as an agent ---- */

static void copy(int from, int to)
{
	static uint8_t buffer[FRAME_BYTES];

	for (ssize_t n; (n = read(from, buffer, sizeof(buffer))) > 0;)
		for (ssize_t at = 0, put; at < n; at += put)
			if ((put = write(to, buffer + at, (size_t)(n - at))) < 0)
				die("copy");
	shutdown(to, SHUT_WR);
}

static void on_end(void *data, struct data_channel *data_channel)
{
	uv_stop(data);
}

static void on_fail(void *data, struct data_channel *data_channel, const struct err *err)
{
	fprintf(stderr, "data_channel: %s\n", err->text);
	_exit(1);
}

static void run_data_channel(int net, int qemu, bool source)
{
	static const struct data_channel_callbacks callbacks = {on_end, on_fail};
	struct data_channel_options o = {
		.net_fd = net, .qemu_fd = qemu, .secret = secret, .channel = 1, .source = source, .peer = "peer"};
	struct data_channel *data_channel;
	struct err err;
	uv_loop_t loop;

	uv_loop_init(&loop);
	if (data_channel_open(&loop, &o, &callbacks, &loop, &data_channel, &err) < 0)
		die(err.text);
	uv_run(&loop, UV_RUN_DEFAULT);
}

/* ---- the run ---- */

static void connect_net(int ret[2])
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(address);
	int listener = socket(AF_INET, SOCK_STREAM, 0);

	if (bind(listener, (struct sockaddr *)&address, len) < 0 || listen(listener, 1) < 0 ||
	    getsockname(listener, (struct sockaddr *)&address, &len) < 0)
		die("listen");
	ret[0] = socket(AF_INET, SOCK_STREAM, 0);
	(void)setsockopt(ret[0], IPPROTO_TCP, TCP_CONGESTION, "cubic",
			 strlen("cubic")); /* as the agents' own: lib/rpc/rpc_connect.c */
	if (connect(ret[0], (struct sockaddr *)&address, len) < 0 || (ret[1] = accept(listener, NULL, NULL)) < 0)
		die("connect");
	close(listener);
	qemu_channel_set_tcp_window(ret[0]);
	qemu_channel_set_tcp_window(ret[1]);
}

/* One of four processes that has only its own sockets; *ret_cpu_s is shared with it. */
static pid_t start(int part, const int fds[6], bool data_channels, double *ret_cpu_s)
{
	static const bool uses[4][6] = {{1}, {0, 1, 1}, {0, 0, 0, 1, 1}, {0, 0, 0, 0, 0, 1}};
	pid_t pid = fork();

	if (pid)
		return pid;
	for (int i = 0; i < 6; i++)
		if (!uses[part][i])
			close(fds[i]);
	if (part == 0)
		write_pages(fds[0]);
	else if (part == 3)
		read_pages(fds[5]);
	else if (data_channels)
		run_data_channel(fds[part == 1 ? 2 : 3], fds[part == 1 ? 1 : 4], part == 1);
	else
		copy(fds[part == 1 ? 1 : 3], fds[part == 1 ? 2 : 4]);
	*ret_cpu_s = cpu_s();
	pause(); /* a data channel that loses its peer would complain */
	_exit(0);
}

static void relay(bool data_channels)
{
	double *used = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int fds[6]; /* the writer's, the source's two, the destination's two, the reader's */
	struct err err;
	pid_t pids[4];

	if (used == MAP_FAILED || qemu_channel_socketpair(NULL, fds, &err) < 0 ||
	    qemu_channel_socketpair(NULL, fds + 4, &err) < 0)
		die("sockets");
	connect_net(fds + 2);
	for (int i = 0; i < 4; i++)
		pids[i] = start(i, fds, data_channels, &used[i]);
	for (int i = 0; i < 6; i++)
		close(fds[i]);
	for (int i = 0; i < 4; i++)
		while (!*(volatile double *)&used[i] && waitpid(pids[i], NULL, WNOHANG) == 0)
			usleep(1000);
	for (int i = 0; i < 4; i++)
		kill(pids[i], SIGKILL);
	if (!used[1] || !used[2] || !used[3])
		exit(1);
	printf("{\"source\": %.3f, \"destination\": %.3f}\n", PER_GIB(used[1]), PER_GIB(used[2]));
}

static void alone(bool sealed)
{
	static uint8_t frame[FRAME_BYTES], tag[CIPHER_TAG_BYTES];
	struct cipher *cipher = cipher_new(secret, false);
	double began = cpu_s();

	for (size_t at = 0; at < STREAM_BYTES; at += FRAME_BYTES)
		if (sealed)
			cipher_encrypt(cipher, frame, sizeof(frame), NULL, 0, tag);
		else
			frame[0] = (uint8_t)stream_crc32c(frame, sizeof(frame)); /* used, so that it is worked out */
	printf("{\"alone\": %.3f}\n", PER_GIB(cpu_s() - began));
	cipher_free(cipher);
}

int main(int argc, char **argv)
{
	const char *what = argc > 1 ? argv[1] : "channel";

	if (!strcmp(what, "seal") || !strcmp(what, "crc"))
		alone(!strcmp(what, "seal"));
	else
		relay(strcmp(what, "copy") != 0);
	return 0;
}
