/* Two real gantry-replica on this host, for tests and measurements: their directories, their agents' sides, the network
 * between them, and a guest that uses the volume by NBD. */
#pragma once

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>
#include <libnbd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/sync_replica.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"
#include "storage/replica/replica_control.h"
#include "tests/unit/pki_fixture.h"

#define VOLUME "ssd/web1"
#define GENERATION 7
#define WAIT_S 60 /* for what should take much less */

struct side {
	const char *host;
	uint64_t capacity, pair, replica, generation; /* for the command line */
	Gantry__ReplicaOrder settings;		      /* what each order has besides its body */
	char directory[64], image[96], map[96], control[96], disk[96], nvram[96], log[96];
	pid_t pid;
	int agent; /* socket */
	struct frame_parser parser;
	Gantry__ReplicaReport *report; /* the newest one */
};

static struct side a = {.host = "hostA"}, b = {.host = "hostB"};

static inline double seconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* ---- the agent ---- */

static inline void agent_connect(struct side *s)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	double until = seconds() + WAIT_S;

	strcpy(address.sun_path, s->control);
	s->agent = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	while (connect(s->agent, (struct sockaddr *)&address, sizeof(address)) < 0) {
		if (seconds() > until || waitpid(s->pid, NULL, WNOHANG) != 0)
			fail_msg("%s does not start; see its log %s", s->host, s->log);
		usleep(10000);
	}
	frame_parser_init(&s->parser, LIMIT_FRAME_BYTES, 1u << FRAME_REPLICA);
}

/* Takes the reports that have arrived, and waits at most so long for the first one. */
static inline void agent_read(struct side *s, int wait_ms)
{
	struct pollfd in = {.fd = s->agent, .events = POLLIN};
	struct frame frame;

	while (poll(&in, 1, wait_ms) > 0) {
		ssize_t n = read(s->agent, frame_parser_reserve_buffer(&s->parser, 65536), 65536);

		if (n <= 0)
			break;
		frame_parser_commit_bytes(&s->parser, (size_t)n);
		while (frame_parser_next(&s->parser, &frame, NULL) > 0) {
			if (s->report)
				gantry__replica_report__free_unpacked(s->report, NULL);
			s->report = replica_parse_report(&frame);
			assert_non_null(s->report);
		}
		wait_ms = 0;
	}
}

static inline void order(struct side *s, Gantry__ReplicaOrder__BodyCase body, void *value)
{
	Gantry__ReplicaOrder message = s->settings;
	struct buf payload = {0}, out = {0};

	message.body_case = body;
	message.alone = value;
	pb_pack(&message, &payload);
	frame_append_to_buffer(&out, FRAME_REPLICA, payload.data, payload.len);
	assert_int_equal(write(s->agent, out.data, out.len), out.len);
	buf_free(&payload);
	buf_free(&out);
}

#define STATE(x) GANTRY__REPLICA_STATE__REPLICA_STATE_##x

/* Waits until the report's reason contains these words. */
static inline void wait_reason(struct side *s, const char *expected)
{
	double until = seconds() + WAIT_S;

	while (!strstr(s->report->reason, expected)) {
		if (seconds() > until)
			fail_msg("%s never reports '%s', but '%s'", s->host, expected, s->report->reason);
		agent_read(s, 100);
	}
}

static inline void wait_state(struct side *s, Gantry__ReplicaState state)
{
	double until = seconds() + WAIT_S;

	while (!s->report || s->report->state != state) {
		if (seconds() > until)
			fail_msg("%s never reports state %d, but %d (%s); see its log %s", s->host, state,
				 s->report ? (int)s->report->state : -1, s->report ? s->report->reason : "", s->log);
		agent_read(s, 100);
	}
}

/* The log says that the other replica is old. */
static inline void permit(struct side *s)
{
	Gantry__ReplicaAlone alone = GANTRY__REPLICA_ALONE__INIT;

	agent_read(s, 0);
	alone.round = s->report->round;
	order(s, GANTRY__REPLICA_ORDER__BODY_ALONE, &alone);
}

/* ---- the network: a relay that can be cut ---- */

static struct {
	int listener, port;
	atomic_int to_port;  /* 0: cut */
	atomic_size_t bytes; /* in both directions */
	pthread_t thread;
} network;

static inline int dial(int port)
{
	struct sockaddr_in to = {
		.sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0)
		return fd;
	close(fd);
	return -1;
}

static inline bool relay_some(int from, int to)
{
	static char bytes[1 << 16];
	ssize_t n = read(from, bytes, sizeof(bytes));

	for (ssize_t at = 0; at < n;) {
		ssize_t sent = send(to, bytes + at, (size_t)(n - at), MSG_NOSIGNAL);

		if (sent <= 0)
			return false;
		at += sent;
	}
	atomic_fetch_add(&network.bytes, n > 0 ? (size_t)n : 0);
	return n > 0;
}

static inline void *relay(void *unused)
{
	for (;;) {
		int in = accept(network.listener, NULL, NULL), port = atomic_load(&network.to_port);
		int out = port ? dial(port) : -1;
		struct pollfd fds[2] = {{.fd = in, .events = POLLIN}, {.fd = out, .events = POLLIN}};
		bool alive = out >= 0;

		while (alive && atomic_load(&network.to_port) == port) {
			if (poll(fds, 2, 20) <= 0)
				continue;
			alive = (!fds[0].revents || relay_some(in, out)) && (!fds[1].revents || relay_some(out, in));
		}
		close(in);
		if (out >= 0)
			close(out);
	}
	return NULL;
}

/* Returns a socket with a free port. */
static inline int bind_any(int *ret_port)
{
	struct sockaddr_in any = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	socklen_t len = sizeof(any);

	assert_int_equal(bind(fd, (struct sockaddr *)&any, sizeof(any)), 0);
	getsockname(fd, (struct sockaddr *)&any, &len);
	*ret_port = ntohs(any.sin_port);
	return fd;
}

static inline void network_start(void)
{
	network.listener = bind_any(&network.port);
	assert_int_equal(listen(network.listener, 8), 0);
	assert_int_equal(pthread_create(&network.thread, NULL, relay, NULL), 0);
}

/* ---- the processes ---- */

static inline void side_files(struct side *s, uint64_t size)
{
	struct buf csr = {0}, key = {0}, cert = {0};
	char path[128];
	int fd;

	*s = (struct side){.host = s->host, .capacity = size, .pair = 1, .settings = GANTRY__REPLICA_ORDER__INIT};
	temp_dir_make(s->directory, sizeof(s->directory));
	snprintf(s->image, sizeof(s->image), "%s/image", s->directory);
	snprintf(s->map, sizeof(s->map), "%s/map", s->directory);
	snprintf(s->control, sizeof(s->control), "%s/control", s->directory);
	snprintf(s->disk, sizeof(s->disk), "%s/disk", s->directory);
	snprintf(s->nvram, sizeof(s->nvram), "%s/nvram", s->directory);
	snprintf(s->log, sizeof(s->log), "%s/log", s->directory);
	fd = open(s->image, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
	assert_int_equal(ftruncate(fd, (off_t)sync_replica_image_bytes(size)), 0);
	close(fd);
	assert_int_equal(pki_generate_key_and_csr(s->host, &csr, &key, NULL), 0);
	assert_int_equal(pki_sign_host_csr(&pki.ca1, &pki.ca1_key, &csr, s->host, NULL, UUID_ONE, &cert, NULL), 0);
	for (int i = 0; i < 3; i++) {
		const struct buf *content = i == 0 ? &pki.ca1 : i == 1 ? &cert : &key;

		snprintf(path, sizeof(path), "%s/%s", s->directory,
			 i == 0	  ? "ca.crt"
			 : i == 1 ? "host.crt"
				  : "host.key");
		assert_int_equal(atomic_file_write(path, content->data, content->len, 0600, NULL), 0);
	}
	buf_free(&csr);
	buf_free(&key);
	buf_free(&cert);
}

static inline void side_start(struct side *s)
{
	char **argv = replica_build_argv(&(struct replica_config){.volume = VOLUME,
								  .identity = UUID_ONE "/" VOLUME,
								  .image = s->image,
								  .map = s->map,
								  .control = s->control,
								  .disk = s->disk,
								  .nvram = s->nvram,
								  .pki = s->directory,
								  .format = "raw",
								  .capacity_bytes = s->capacity,
								  .pair = s->pair,
								  .replica = s->replica,
								  .generation = s->generation});

	s->pid = fork();
	if (s->pid == 0) {
		int fd = open(s->log, O_CREAT | O_WRONLY | O_APPEND, 0600);

		dup2(fd, STDERR_FILENO);
		execv(REPLICA, argv);
		_exit(127);
	}
	for (size_t i = 0; argv[i]; i++)
		free(argv[i]);
	free(argv);
	agent_connect(s);
	agent_read(s, WAIT_S * 1000);
}

/* signal 0: the agent's order */
static inline void side_end(struct side *s, int signal)
{
	Gantry__ReplicaEnd end = GANTRY__REPLICA_END__INIT;
	int status;

	if (!s->pid)
		return;
	if (signal)
		kill(s->pid, signal);
	else
		order(s, GANTRY__REPLICA_ORDER__BODY_END, &end);
	assert_int_equal(waitpid(s->pid, &status, 0), s->pid);
	if (signal == 0 && status != 0)
		fail_msg("%s ended with status %x; see its log %s", s->host, status, s->log);
	s->pid = 0;
	close(s->agent);
	frame_parser_free(&s->parser);
	if (s->report)
		gantry__replica_report__free_unpacked(TAKE_PTR(s->report), NULL);
}

/* The network leads to the side that serves. */
static inline void serve(struct side *s, struct side *to)
{
	Gantry__ReplicaServe serve = GANTRY__REPLICA_SERVE__INIT;
	int port;

	serve.host = (char *)to->host;
	serve.generation = GENERATION;
	serve.address = (char *)"127.0.0.1";
	close(bind_any(&port));
	serve.port = (uint32_t)port;
	order(s, GANTRY__REPLICA_ORDER__BODY_SERVE, &serve);
	for (double until = seconds() + WAIT_S; s->report->port != serve.port; agent_read(s, 100))
		if (seconds() > until)
			fail_msg("%s does not listen on port %d; see its log %s", s->host, port, s->log);
	atomic_store(&network.to_port, port);
}

static inline void lead_to(struct side *s, struct side *to, int port)
{
	Gantry__ReplicaConnect connect = GANTRY__REPLICA_CONNECT__INIT;

	connect.host = (char *)to->host;
	connect.address = (char *)"127.0.0.1";
	connect.port = (uint32_t)port;
	connect.generation = GENERATION;
	connect.volume = (char *)VOLUME;
	order(s, GANTRY__REPLICA_ORDER__BODY_CONNECT, &connect);
}

static inline void lead(struct side *s, struct side *to)
{
	lead_to(s, to, network.port);
}

/* ---- the guest ---- */

static inline struct nbd_handle *guest(const struct side *s)
{
	struct nbd_handle *nbd = nbd_create();

	if (nbd_connect_unix(nbd, s->disk) < 0)
		fail_msg("%s", nbd_get_error());
	return nbd;
}

static inline void guest_write(struct nbd_handle *nbd, char letter, size_t len, uint64_t offset)
{
	char *data = mem_alloc(len);

	memset(data, letter, len);
	if (nbd_pwrite(nbd, data, len, offset, 0) < 0)
		fail_msg("%s", nbd_get_error());
	free(data);
}

/* Begins a write; guest_waits() and guest_finish() tell how it goes. */
static inline int64_t guest_begin(struct nbd_handle *nbd, const char *data, size_t len, uint64_t offset)
{
	int64_t cookie = nbd_aio_pwrite(nbd, data, len, offset, NBD_NULL_COMPLETION, 0);

	assert_true(cookie > 0);
	return cookie;
}

static inline bool guest_waits(struct nbd_handle *nbd, int64_t cookie, double for_s)
{
	double until = seconds() + for_s;
	int done = 0;

	while (done == 0 && seconds() < until) {
		nbd_poll(nbd, 20);
		done = nbd_aio_command_completed(nbd, (uint64_t)cookie);
	}
	if (done < 0)
		fail_msg("%s", nbd_get_error());
	return done == 0;
}

static inline int run_program(const char *const *argv)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		execvp(argv[0], (char *const *)(uintptr_t)argv);
		_exit(127);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return status;
}

/* All but the superblocks, whose generations follow each other with a delay. */
static inline bool are_images_equal(void)
{
	_cleanup_free_ char *bytes =
		str_printf("%llu", (unsigned long long)sync_replica_trailer_offset(a.capacity) + REPLICA_NVRAM_BYTES);

	return run_program((const char *[]){"cmp", "-s", "-n", bytes, a.image, b.image, NULL}) == 0;
}

static inline void assert_same_images(void)
{
	assert_true(are_images_equal());
}
