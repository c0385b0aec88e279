/* gantry-xenstored: options and the socket. */
#include "hypervisor/xenstore/daemon/xenstored_server.h"
#include "hypervisor/xenstore/service.h"
#include "hypervisor/xenstore/wire.h"
#include "lib/base/cleanup.h"
#include "lib/sandbox/sandbox.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

static const char usage[] = "Usage: gantry-xenstored [--help | --version]\n"
			    "Serves this host's XenStore on $XENSTORED_PATH, or else on " XS_SOCKET ".\n"
			    "It keeps nothing on disk: gantry-agent fills it again. See gantry-xenstored(8).\n";

/* Each guest needs a descriptor. */
static void raise_open_file_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
		return;
	limit.rlim_cur = limit.rlim_max;
	setrlimit(RLIMIT_NOFILE, &limit);
}

/* It sees only the directory of its socket, into which the agent links the guests' ports. */
static bool enter_xenstored_sandbox(const char *path)
{
	_cleanup_free_ char *copy = str_dup(path);
	const struct sandbox_path directory = {dirname(copy)};
	struct err err;

	if (sandbox_enter(&(struct sandbox){SANDBOX_UNIX_SOCKETS, &directory, *path == '/'}, &err) == 0)
		return true;
	fprintf(stderr, "gantry-xenstored: %s\n", err.text);
	return false;
}

static int run_xenstored(const char *path)
{
	int signals = service_open_signalfd(), rc = service_listen_and_notify_ready("gantry-xenstored", path);

	if (rc < 0 || !enter_xenstored_sandbox(path))
		return 1;
	raise_open_file_limit();
	rc = xenstored_serve(rc, signals);
	if (rc < 0)
		fprintf(stderr, "gantry-xenstored: cannot wait for clients: %s\n", strerror(-rc));
	return rc < 0;
}

int main(int argc, char **argv)
{
	char *path;
	int status;

	if (argc == 2 && (!strcmp(argv[1], "--help") || !strcmp(argv[1], "-h")))
		return fputs(usage, stdout) < 0;
	if (argc == 2 && !strcmp(argv[1], "--version"))
		return puts("gantry-xenstored " GANTRY_VERSION) < 0;
	if (argc > 1) {
		fprintf(stderr, "gantry-xenstored: unexpected argument '%s'; try 'gantry-xenstored --help'\n", argv[1]);
		return 2;
	}
	path = service_xenstored_socket_path();
	status = run_xenstored(path);
	free(path);
	return status;
}
