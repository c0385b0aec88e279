/* Takes the place of qemu-system-x86_64 in tools/bench scale, where a hundred hosts share one machine. For a domain it
 * only answers QMP: as much as the agent needs to start, watch, pause and end one. Everything else that the agent asks
 * of QEMU, such as its version and its machines, goes to the real one. */
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define REAL_QEMU "/usr/bin/qemu-system-x86_64"
#define MONITORS 2

static const char *const monitor_ids[MONITORS] = {"socket,id=qmp,path=", "socket,id=oob,path="};
static struct pollfd fds[2 * MONITORS]; /* the listeners, then their clients */
static struct buf input[MONITORS];
static const char *status = "prelaunch";

static int listen_at(const char *option)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%.*s", (int)strcspn(option, ","), option);
	if (bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, 1) < 0) {
		perror(address.sun_path);
		_exit(1);
	}
	return fd;
}

static void send_json(size_t monitor, json_t *message)
{
	char *text = json_dumps(message, JSON_COMPACT);

	dprintf(fds[MONITORS + monitor].fd, "%s\r\n", text);
	free(text);
	json_decref(message);
}

static void change_status(const char *to, const char *event)
{
	status = to;
	send_json(0, json_pack("{s:s, s:{}}", "event", event, "data"));
}

static json_t *execute(const char *command)
{
	if (!strcmp(command, "quit") || !strcmp(command, "system_powerdown"))
		_exit(0);
	if (!strcmp(command, "cont"))
		change_status("running", "RESUME");
	if (!strcmp(command, "stop"))
		change_status("paused", "STOP");
	if (!strcmp(command, "query-status"))
		return json_pack("{s:s, s:b}", "status", status, "running", !strcmp(status, "running"));
	if (!strcmp(command, "query-cpus-fast"))
		return json_pack("[{s:i, s:i}]", "cpu-index", 0, "thread-id", getpid());
	return strncmp(command, "query-", strlen("query-")) ? json_object() : json_array();
}

static void serve(size_t monitor)
{
	struct pollfd *client = &fds[MONITORS + monitor];
	struct buf *in = &input[monitor];
	char part[4096];
	ssize_t n = read(client->fd, part, sizeof(part));
	json_error_t end;
	json_t *request;

	if (n <= 0) {
		close(client->fd);
		client->fd = -1;
		in->len = 0;
		return;
	}
	buf_append(in, part, (size_t)n);
	while ((request = json_loadb((const char *)in->data, in->len, JSON_DISABLE_EOF_CHECK, &end))) {
		json_t *command = json_object_get(request, "execute") ?: json_object_get(request, "exec-oob");

		send_json(monitor, json_pack("{s:o, s:O*}", "return", execute(json_string_value(command) ?: ""), "id",
					     json_object_get(request, "id")));
		json_decref(request);
		buf_consume(in, (size_t)end.position);
	}
}

static void greet(size_t monitor)
{
	close(fds[MONITORS + monitor].fd);
	fds[MONITORS + monitor].fd = accept(fds[monitor].fd, NULL, NULL);
	send_json(monitor, json_pack("{s:{s:{}, s:[s]}}", "QMP", "version", "capabilities", "oob"));
}

int main(int argc, char **argv)
{
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		fds[i] = (struct pollfd){.fd = -1, .events = POLLIN};
	for (int i = 1; i < argc; i++)
		for (size_t k = 0; k < MONITORS; k++)
			if (!strncmp(argv[i], monitor_ids[k], strlen(monitor_ids[k])))
				fds[k].fd = listen_at(argv[i] + strlen(monitor_ids[k]));
	if (fds[0].fd < 0) {
		argv[0] = (char *)REAL_QEMU;
		execv(REAL_QEMU, argv);
		perror(REAL_QEMU);
		return 1;
	}
	signal(SIGPIPE, SIG_IGN);
	while (poll(fds, ARRAY_SIZE(fds), -1) >= 0)
		for (size_t k = 0; k < MONITORS; k++) {
			if (fds[MONITORS + k].revents)
				serve(k);
			if (fds[k].revents)
				greet(k);
		}
	return 1;
}
