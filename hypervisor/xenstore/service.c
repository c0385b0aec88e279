#include "hypervisor/xenstore/service.h"

#include "hypervisor/xenstore/wire.h"

#include <errno.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/clock.h"

char *service_xenstored_socket_path(void)
{
	const char *path = getenv("XENSTORED_PATH"), *directory = getenv("XENSTORED_RUNDIR");

	if (path)
		return str_dup(path);
	return directory ? str_printf("%s/socket", directory) : str_dup(XS_SOCKET);
}

/* Returns a socket that is bound or connected to a path. A leading @ means the abstract namespace. */
static int open_unix_socket(const char *path, int type, bool binds)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t len = strlen(path);
	socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
	int fd, rc;

	if (len >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	memcpy(address.sun_path, path, len);
	if (path[0] == '@')
		address.sun_path[0] = '\0';
	fd = socket(AF_UNIX, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (binds ? bind(fd, &address, size) == 0 && listen(fd, SOMAXCONN) == 0 : connect(fd, &address, size) == 0)
		return fd;
	rc = -errno;
	close(fd);
	return rc;
}

int service_connect_unix_socket(const char *path)
{
	return open_unix_socket(path, SOCK_STREAM, false);
}

static int listen_on_unix_socket(const char *path)
{
	char *copy = str_dup(path);
	int fd = service_connect_unix_socket(path);
	struct stat file;
	mode_t mask;

	mkdir(dirname(copy), 0755);
	free(copy);
	if (fd >= 0) {
		close(fd);
		return -EADDRINUSE;
	}
	if (fd == -ECONNREFUSED && lstat(path, &file) == 0 && S_ISSOCK(file.st_mode))
		unlink(path);
	mask = umask(0177);
	fd = open_unix_socket(path, SOCK_STREAM, true);
	umask(mask);
	return fd;
}

int service_open_signalfd(void)
{
	sigset_t set;

	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	sigprocmask(SIG_BLOCK, &set, NULL);
	return signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

static void notify_systemd_ready(void)
{
	const char *path = getenv("NOTIFY_SOCKET");
	int fd = path ? open_unix_socket(path, SOCK_DGRAM, false) : -1;

	if (fd < 0)
		return;
	send(fd, "READY=1", strlen("READY=1"), 0);
	close(fd);
}

int service_listen_and_notify_ready(const char *program, const char *path)
{
	int fd = listen_on_unix_socket(path);

	if (fd >= 0)
		notify_systemd_ready();
	else
		fprintf(stderr, "%s: cannot listen on %s: %s; %s\n", program, path, strerror(-fd),
			fd == -EADDRINUSE ? "stop the other XenStore daemon first"
					  : "run it as root, or set XENSTORED_PATH to another place");
	return fd;
}

uint64_t service_random_seed(void)
{
	uint64_t number = clock_monotonic_ms() << 22 ^ (uint64_t)getpid();

	if (getrandom(&number, sizeof(number), GRND_INSECURE) < 0)
		number *= 0x9e3779b97f4a7c15u; /* a kernel before 5.6 */
	return number;
}
