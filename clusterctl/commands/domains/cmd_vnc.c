/* vnc: shows the address of a domain's display, or forwards a port of this host to it. Each viewer has its own process
 * with its own connection to clusterd, which finds the domain again after each change of its host. */
#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/spawn.h"

#define LISTEN_BACKLOG 8
#define DISPLAY_WAIT_MS 5000 /* agents report their domains every half second */
#define DISPLAY_PAUSE_MS 200

static bool has_vnc_display(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_displays; i++)
		if (spec->displays[i]->vnc)
			return true;
	return false;
}

/* The domain was just assigned to its host, which has not reported it yet. */
static bool is_vnc_display_pending(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	const Gantry__DomainReport *report = view_find_domain_status(m, d);

	return d->goal != GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED &&
	       d->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_FAILED &&
	       d->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING && has_vnc_display(d->spec) &&
	       (!report || report->vnc[0] == '\0');
}

/* Waits until the domain has a display, or will not get one, and returns the model. */
static int wait_for_vnc_display(struct invocation *inv, Gantry__CtlModel **ret)
{
	uint64_t deadline = 0;

	for (;;) {
		int rc = cmd_fetch_domain_state(inv, inv->args[0], ret);
		const Gantry__Domain *d = rc == 0 ? view_find_domain(*ret, inv->args[0]) : NULL;
		if (!d || !is_vnc_display_pending(*ret, d))
			return rc;
		deadline = deadline ? deadline : clock_monotonic_ms() + DISPLAY_WAIT_MS;
		if (clock_monotonic_ms() >= deadline)
			return 0;
		gantry__ctl_model__free_unpacked(*ret, NULL);
		*ret = NULL;
		rc = ctl_sleep(inv->client, DISPLAY_PAUSE_MS, &inv->err);
		if (rc < 0)
			return rc;
	}
}

static int find_vnc_display(struct invocation *inv, char **ret_address, char **ret_host)
{
	const Gantry__DomainReport *report;
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc = wait_for_vnc_display(inv, &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	report = rc == 0 ? view_find_domain_status(m, d) : NULL;
	if (rc == 0 && !report)
		rc = err_set_status(&inv->err, ENOENT, STATUS(CONSTRAINT), "domain '%s' is not running", d->spec->name);
	else if (rc == 0 && report->vnc[0] == '\0')
		rc = err_set_status(
			&inv->err, ENOENT, STATUS(CONSTRAINT),
			"domain '%s' has no VNC display; 'clusterctl edit %s vnc=1' adds one at its next start",
			d->spec->name, d->spec->name);
	if (rc == 0) {
		*ret_address = str_dup(report->vnc);
		*ret_host = str_dup(d->host);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int listen_for_vnc_viewers(struct invocation *inv, const char *text, int *ret_port)
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(at);
	uint64_t port = 0;
	int rc = units_parse_number("--listen", text, 0, 65535, &port, &inv->err), one = 1;

	if (rc < 0)
		return rc;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	at.sin_port = htons((uint16_t)port);
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
	if (fd < 0 || bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 || listen(fd, LISTEN_BACKLOG) < 0 ||
	    getsockname(fd, (struct sockaddr *)&at, &len) < 0) {
		rc = err_set(&inv->err, errno, "cannot listen on port %s of this host: %s", text, strerror(errno));
		if (fd >= 0)
			close(fd);
		return rc;
	}
	*ret_port = ntohs(at.sin_port);
	return fd;
}

struct viewer {
	struct invocation *inv;
	int fd;
};

static int serve_vnc_viewer(void *data)
{
	const struct viewer *viewer = data;
	int rc = cmd_serve_vnc_viewer(viewer->inv, viewer->fd);

	if (rc < 0)
		fprintf(stderr, "clusterctl: %s\n", viewer->inv->err.text);
	return rc != 0;
}

/* Returns the user who has the other end of a loopback connection, by a table of proc_net(5), or -1. prefix: what comes
 * before an IPv4 address there. Only an established socket counts: a closed one is listed as root's. */
static int64_t find_peer_uid(int fd, const char *table, const char *prefix)
{
	struct sockaddr_in own = {0}, peer = {0};
	socklen_t len = sizeof(own);
	char wanted[128], line[256];
	int64_t uid = -1;
	FILE *file;

	if (getsockname(fd, (struct sockaddr *)&own, &len) < 0 || getpeername(fd, (struct sockaddr *)&peer, &len) < 0 ||
	    !(file = fopen(table, "re")))
		return -1;
	snprintf(wanted, sizeof(wanted), ": %s%08X:%04X %s%08X:%04X 01 ", prefix, peer.sin_addr.s_addr,
		 ntohs(peer.sin_port), prefix, own.sin_addr.s_addr, ntohs(own.sin_port));
	while (uid < 0 && fgets(line, sizeof(line), file))
		if (strstr(line, wanted))
			sscanf(strstr(line, wanted) + strlen(wanted), "%*s %*s %*s %" SCNd64, &uid);
	fclose(file);
	return uid;
}

/* All users of this machine can reach the port, and a viewer acts with the rights of this command. */
static bool is_own_viewer(int fd)
{
	int64_t uid = find_peer_uid(fd, "/proc/net/tcp", "");
	const char *sudo = getenv("SUDO_UID");

	if (uid < 0)
		uid = find_peer_uid(fd, "/proc/net/tcp6", "0000000000000000FFFF0000");
	return uid == 0 || uid == getuid() || (uid > 0 && sudo && uid == atoll(sudo));
}

static int accept_vnc_viewers(struct invocation *inv, int fd)
{
	/* Their exit status does not matter. */
	signal(SIGCHLD, SIG_IGN);
	for (;;) {
		int viewer = accept4(fd, NULL, NULL, SOCK_CLOEXEC);
		if (viewer < 0 && (errno == EINTR || errno == ECONNABORTED))
			continue;
		if (viewer < 0)
			return err_set(&inv->err, errno, "no more viewers can connect: %s", strerror(errno));
		if (is_own_viewer(viewer))
			spawn_function_in_child(serve_vnc_viewer, &(struct viewer){inv, viewer});
		else
			fputs("clusterctl: a viewer of another user was refused; run both as the same user\n", stderr);
		close(viewer);
	}
}

int cmd_vnc(struct invocation *inv)
{
	const char *port_text = invocation_option(inv, "listen");
	_cleanup_free_ char *address = NULL, *host = NULL;
	int port = 0, rc = find_vnc_display(inv, &address, &host);

	if (rc < 0)
		return rc;
	if (!port_text) {
		if (inv->format == OUTPUT_TABLE || inv->format == OUTPUT_NAME) {
			printf(inv->format == OUTPUT_TABLE ? "%s on %s\n" : "%s\n", address, host);
			return 0;
		}
		return output_print_object(
			inv->format, json_pack("{s:s, s:s, s:s}", "name", inv->args[0], "vnc", address, "host", host),
			&inv->err);
	}
	_cleanup_close_ int fd = listen_for_vnc_viewers(inv, port_text, &port);
	if (fd < 0)
		return fd;
	/* Each viewer's process opens its own connection. */
	ctl_client_free(inv->client);
	inv->client = NULL;
	printf("127.0.0.1:%d shows the display of %s; press Ctrl-C to stop\n", port, inv->args[0]);
	fflush(stdout);
	return accept_vnc_viewers(inv, fd);
}
