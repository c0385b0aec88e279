#include "agent/daemon/guest/guest_thaw.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/subprocess.h"
#include "hypervisor/qemu/qga_parser.h"
#include "lib/sandbox/sandbox.h"

#define TRIES 60
#define TRY_MS 1000

struct guest_thaw {
	struct subprocess *process; /* NULL: it has ended */
	bool dismissed;
};

static void on_thaw_helper_exit(void *data, const struct subprocess_result *result)
{
	struct guest_thaw *guard = data;

	guard->process = NULL;
	if (guard->dismissed)
		free(guard);
}

int guest_thaw_arm_failsafe(uv_loop_t *loop, const char *socket, struct guest_thaw **ret, struct err *err)
{
	const char *const argv[] = {"/proc/self/exe", "--thaw", socket, NULL};
	struct guest_thaw *guard = mem_alloc(sizeof(*guard));
	int rc = subprocess_run(loop,
				&(struct subprocess_options){.argv = argv, .stdin_text = "\n", .stdin_stays = true},
				on_thaw_helper_exit, guard, &guard->process, err);

	if (rc < 0)
		free(guard);
	else
		*ret = guard;
	return rc;
}

void guest_thaw_disarm_failsafe(struct guest_thaw *guard)
{
	guard->dismissed = true;
	if (guard->process)
		subprocess_cancel(guard->process);
	else
		free(guard);
}

/* ---- the process ---- */

/* QEMU accepts the connection when that of the dead agent is closed. */
static bool try_thaw_guest_fs(int fd, struct qga_parser *replies)
{
	static const char text[] = QGA_THAW QGA_FREEZE_STATUS;
	struct pollfd wait = {.fd = fd, .events = POLLIN};
	char chunk[512];
	ssize_t n;

	if (send(fd, text, sizeof(text) - 1, MSG_NOSIGNAL | MSG_DONTWAIT) < 0) {
		poll(NULL, 0, TRY_MS);
		return false;
	}
	while (replies->freeze != QGA_FREEZE_THAWED && poll(&wait, 1, TRY_MS) > 0 &&
	       (n = read(fd, chunk, sizeof(chunk))) > 0)
		qga_parser_feed(replies, chunk, (size_t)n, 0, 0);
	return replies->freeze == QGA_FREEZE_THAWED;
}

int guest_thaw_helper_main(const char *socket_path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct qga_parser replies = {0};
	char byte;

	while (read(STDIN_FILENO, &byte, 1) > 0)
		;
	snprintf(address.sun_path, sizeof(address.sun_path), "%s", socket_path);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    sandbox_enter(&(struct sandbox){0}, NULL) < 0)
		return 1;
	for (int i = 0; i < TRIES; i++)
		if (try_thaw_guest_fs(fd, &replies))
			return 0;
	return 1;
}
