/* gantry-guest: options, the port and the sockets. */
#include "hypervisor/xenstore/guest/guest_tools.h"
#include "hypervisor/xenstore/service.h"
#include "hypervisor/xenstore/wire.h"
#include "hypervisor/xenstore/xenstore_limits.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/clock.h"

#define PORTS "/sys/class/virtio-ports/"

enum { BACKOFF_STEP_MS = 10, BACKOFF_MAX_MS = 500, READ_BYTES = 16384, CLIENTS_MAX = 1000 };
enum { POLL_SIGNALS, POLL_LISTENER, POLL_PORT, POLL_CLIENTS };

static const char usage[] =
	"Usage: gantry-guest [OPTION]...\n"
	"Serves the host's XenStore in this guest, on $XENSTORED_PATH or else on " XS_SOCKET ".\n"
	"It also answers control/shutdown, and publishes the guest's addresses under attr/vif.\n\n"
	"  --port PATH   use this device or unix socket instead of the virtio port " XS_PORT_NAME ",\n"
	"                and only serve the store\n"
	"  --duties      with --port: answer control/shutdown and publish addresses all the same\n"
	"  --help, --version\n\n"
	"See gantry-guest(8).\n";

struct guest {
	struct relay relay;
	struct guest_tools duties;
	const char *port_path; /* NULL: find it by its name */
	int signals, listener, port;
	/* A virtio port without a host is always readable, so it is left alone for a while. */
	uint64_t rests_until_ms;
	unsigned rest_ms;
	bool missing_logged;
};

/* It asks the kernel, so it works without udev. */
static int open_xenstore_virtio_port(void)
{
	int fd = -ENOENT;
	glob_t found = {0};

	glob(PORTS "*/name", 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc && fd == -ENOENT; i++) {
		const char *device = found.gl_pathv[i] + strlen(PORTS);
		FILE *file = fopen(found.gl_pathv[i], "re");
		char text[128];

		if (!file)
			continue;
		if (fgets(text, sizeof(text), file) && !strcmp(text, XS_PORT_NAME "\n")) {
			snprintf(text, sizeof(text), "/dev/%.*s", (int)strcspn(device, "/"), device);
			fd = open(text, O_RDWR | O_NONBLOCK | O_CLOEXEC);
			fd = fd < 0 ? -errno : fd;
		}
		fclose(file);
	}
	globfree(&found);
	return fd;
}

static int open_xenstore_channel(const char *path)
{
	int fd;

	if (!path)
		return open_xenstore_virtio_port();
	fd = open(path, O_RDWR | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	return fd >= 0 ? fd : errno == ENXIO ? service_connect_unix_socket(path) : -errno;
}

static void back_off_xenstore_channel_open(struct guest *guest)
{
	guest->rest_ms += guest->rest_ms < BACKOFF_MAX_MS ? BACKOFF_STEP_MS : 0;
	guest->rests_until_ms = clock_monotonic_ms() + guest->rest_ms;
}

static void try_open_xenstore_channel(struct guest *guest)
{
	guest->port = open_xenstore_channel(guest->port_path);
	if (guest->port >= 0)
		return;
	back_off_xenstore_channel_open(guest);
	if (!guest->missing_logged)
		fprintf(stderr, "gantry-guest: cannot open the port %s: %s; waiting for it\n",
			guest->port_path ?: XS_PORT_NAME, strerror(-guest->port));
	guest->missing_logged = true;
}

/* Returns false at the end of the stream. */
static bool read_fd_into_buffer(int fd, struct buf *to)
{
	ssize_t got = read(fd, buf_reserve(to, READ_BYTES), READ_BYTES);

	to->len += got > 0 ? (size_t)got : 0;
	return got > 0 || (got < 0 && errno == EAGAIN);
}

/* What cannot be written any more is dropped; reading then finds the end. */
static void write_buffer_to_fd(int fd, struct buf *from)
{
	ssize_t sent = fd >= 0 && from->len ? write(fd, from->data, from->len) : 0;

	if (sent > 0 || (sent < 0 && errno != EAGAIN))
		buf_consume(from, sent > 0 ? (size_t)sent : from->len);
}

static void read_xenstore_channel(struct guest *guest)
{
	if (read_fd_into_buffer(guest->port, &guest->relay.from_host)) {
		guest->rest_ms = 0;
		return;
	}
	close(guest->port);
	guest->port = -1;
	relay_restart_xs_session(&guest->relay);
	back_off_xenstore_channel_open(guest);
}

/* Returns the number of entries. A client with a request that waits for a host is watched only for its end. */
static nfds_t fill_pollfds(const struct guest *guest, struct pollfd *polls)
{
	nfds_t n = POLL_CLIENTS;

	for (const struct relay_client *client = guest->relay.clients; client; client = client->next) {
		short events = (relay_should_read_xs_client(client) ? POLLIN : 0) | (client->out.len ? POLLOUT : 0);

		polls[n++] = (struct pollfd){.fd = events || !guest->relay.greeted ? client->fd : -1, .events = events};
	}
	polls[POLL_SIGNALS] = (struct pollfd){.fd = guest->signals, .events = POLLIN};
	polls[POLL_LISTENER] =
		(struct pollfd){.fd = n < POLL_CLIENTS + CLIENTS_MAX ? guest->listener : -1, .events = POLLIN};
	polls[POLL_PORT] =
		(struct pollfd){.fd = guest->port, .events = POLLIN | (guest->relay.to_host.len ? POLLOUT : 0)};
	return n;
}

static void close_xs_relay_client(struct guest *guest, struct relay_client *client)
{
	close(client->fd);
	relay_close_xs_client(&guest->relay, client);
}

static void handle_xs_relay_poll_events(struct guest *guest, const struct pollfd *polls)
{
	const struct pollfd *polled = polls + POLL_CLIENTS;
	int fd;

	for (struct relay_client *client = guest->relay.clients, *next; client; client = next, polled++) {
		next = client->next;
		if (polled->revents & POLLOUT)
			write_buffer_to_fd(client->fd, &client->out);
		if (polled->revents & ~POLLOUT &&
		    (polled->events & POLLIN ? !read_fd_into_buffer(client->fd, &client->in) : !polled->events))
			close_xs_relay_client(guest, client);
	}
	if (polls[POLL_PORT].revents & ~POLLOUT)
		read_xenstore_channel(guest);
	if (polls[POLL_LISTENER].revents &&
	    (fd = accept4(guest->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0)
		relay_add_xs_client(&guest->relay, fd);
}

/* Returns how long to wait for the descriptors. */
static int run_xs_relay_and_guest_tools(struct guest *guest)
{
	uint64_t now_ms = clock_monotonic_ms();
	int wait_ms;

	if (guest->port < 0 && now_ms >= guest->rests_until_ms)
		try_open_xenstore_channel(guest);
	do
		wait_ms = relay_process_xs_messages(&guest->relay, now_ms);
	while (guest->duties.client && guest_tools_handle_xs_messages(&guest->duties, now_ms));
	write_buffer_to_fd(guest->port, &guest->relay.to_host);
	for (struct relay_client *client = guest->relay.clients, *next; client; client = next) {
		bool full = client->out.len >= LIMIT_XS_GUEST_BACKLOG_BYTES;

		next = client->next;
		write_buffer_to_fd(client->fd, &client->out);
		if (client->broken)
			close_xs_relay_client(guest, client);
		else if (full && client->out.len < LIMIT_XS_GUEST_BACKLOG_BYTES)
			wait_ms = 0; /* its requests may go on */
	}
	return guest->port < 0 ? (int)guest->rest_ms : wait_ms;
}

static void run_guest_daemon_poll_loop(struct guest *guest)
{
	struct pollfd polls[POLL_CLIENTS + CLIENTS_MAX];

	for (;;) {
		int wait_ms = run_xs_relay_and_guest_tools(guest);

		if (poll(polls, fill_pollfds(guest, polls), wait_ms) <= 0)
			continue;
		if (polls[POLL_SIGNALS].revents)
			return;
		handle_xs_relay_poll_events(guest, polls);
	}
}

static int run_guest_daemon(const char *port_path, bool duties)
{
	struct guest guest = {.port_path = port_path, .port = -1, .signals = service_open_signalfd()};
	char *path = service_xenstored_socket_path();

	guest.listener = service_listen_and_notify_ready("gantry-guest", path);
	if (guest.listener >= 0) {
		guest.relay.session = (uint32_t)service_random_seed();
		if (duties)
			guest_tools_init(&guest.duties, &guest.relay);
		run_guest_daemon_poll_loop(&guest);
		unlink(path);
		guest_tools_free(&guest.duties);
		relay_free(&guest.relay);
	}
	free(path);
	return guest.listener < 0;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"port", required_argument, NULL, 'p'},
						{"duties", no_argument, NULL, 'd'},
						{"help", no_argument, NULL, 'h'},
						{"version", no_argument, NULL, 'V'},
						{0}};
	const char *port_path = NULL;
	bool duties = false;
	int option;

	while ((option = getopt_long(argc, argv, "h", options, NULL)) == 'p' || option == 'd') {
		port_path = option == 'p' ? optarg : port_path;
		duties |= option == 'd';
	}
	if (option == 'h' || option == 'V')
		return fputs(option == 'h' ? usage : "gantry-guest " GANTRY_VERSION "\n", stdout) < 0;
	if (option == -1 && optind == argc)
		return run_guest_daemon(port_path, duties || !port_path);
	if (option == -1)
		fprintf(stderr, "gantry-guest: unexpected argument '%s'\n", argv[optind]);
	fputs("Try 'gantry-guest --help'.\n", stderr);
	return 2;
}
