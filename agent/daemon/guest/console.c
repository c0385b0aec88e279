#include "agent/daemon/guest/console.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_logs.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/sandbox/log_writer.h"

#define CONSOLE_READ_BYTES 4096
#define CONSOLE_INPUT_QUEUE_BYTES                                                                                      \
	(64u << 10) /* typed, but not yet accepted by QEMU; beyond this the writer's input is not read */

struct console {
	struct domain *domain; /* NULL after console_detach_from_qemu(); freed when the pipe is closed */
	uv_pipe_t pipe;
	uv_connect_t connect;
	bool up, writer_paused;
	struct buf history;
	char chunk[CONSOLE_READ_BYTES];
};

struct console_write {
	uv_write_t write;
	struct console *console;
	uint8_t data[];
};

static void console_send_output_to_client(struct client *c, const uint8_t *data, size_t len)
{
	Gantry__ConsoleData body = GANTRY__CONSOLE_DATA__INIT;
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	body.data.data = (uint8_t *)data;
	body.data.len = len;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA;
	message.console_data = &body;
	client_send(c, &message);
}

static void console_send_close(struct client *c, const char *why)
{
	Gantry__ConsoleClose body = GANTRY__CONSOLE_CLOSE__INIT;
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	body.reason = (char *)why;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_CLOSE;
	message.console_close = &body;
	client_send(c, &message);
}

static struct client *find_read_write_console_client(const struct console *con)
{
	for (struct client *c = con->domain->host->clients; c; c = c->next)
		if (c->console == con && c->console_writer)
			return c;
	return NULL;
}

static void console_append_history(struct console *con, const char *data, size_t len)
{
	buf_append(&con->history, data, len);
	if (con->history.len > LIMIT_CONSOLE_HISTORY_BYTES)
		buf_consume(&con->history, con->history.len - LIMIT_CONSOLE_HISTORY_BYTES);
}

static void console_on_closed(uv_handle_t *handle)
{
	struct console *con = handle->data;

	buf_free(&con->history);
	free(con);
}

static void console_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct console *con = handle->data;

	*ret = uv_buf_init(con->chunk, sizeof(con->chunk));
}

static void console_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct console *con = stream->data;

	if (!con->domain || n == 0)
		return;
	if (n < 0) {
		/* QEMU is about to end, or has closed the console; the console is connected again, or the domain
		 * ends. */
		uv_read_stop(stream);
		con->up = false;
		return;
	}
	console_append_history(con, chunk->base, (size_t)n);
	for (struct client *c = con->domain->host->clients, *next; c; c = next) {
		next = c->next;
		if (c->console == con)
			console_send_output_to_client(c, (const uint8_t *)chunk->base, (size_t)n);
	}
}

static void console_on_connected(uv_connect_t *connect, int status)
{
	struct console *con = connect->data;
	_cleanup_free_ char *fault = NULL;

	if (!con->domain)
		return;
	status = status ?: uv_read_start((uv_stream_t *)&con->pipe, console_on_alloc, console_on_read);
	con->up = status == 0;
	if (!con->up)
		fault = str_printf("its console cannot be reached: %s", uv_strerror(status));
	domain_condition_set(con->domain, CONDITION(DOMAIN_CONSOLE_UNREACHABLE), fault);
}

static void console_load_history(struct console *con, const char *ending)
{
	_cleanup_free_ char *log = domain_logs_path(con->domain, "console"), *path = str_printf("%s%s", log, ending);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	off_t size = fd >= 0 ? lseek(fd, 0, SEEK_END) : 0;
	off_t from = size > (off_t)LIMIT_CONSOLE_HISTORY_BYTES ? size - (off_t)LIMIT_CONSOLE_HISTORY_BYTES : 0;
	ssize_t n;

	while (fd >= 0 && (n = pread(fd, con->chunk, sizeof(con->chunk), from)) > 0) {
		console_append_history(con, con->chunk, (size_t)n);
		from += n;
	}
}

void console_connect_to_qemu(struct domain *d, bool from_log)
{
	_cleanup_free_ char *run_dir = NULL, *path = NULL;
	struct console *con;

	if (d->console)
		return;
	run_dir = domain_run_dir(d->uuid);
	path = str_printf("%s/console.sock", run_dir);
	con = mem_alloc(sizeof(*con));
	con->domain = d;
	uv_pipe_init(d->host->loop, &con->pipe, 0);
	con->pipe.data = con;
	con->connect.data = con;
	d->console = con;
	if (from_log) {
		console_load_history(con, LOG_WRITER_PREDECESSOR);
		console_load_history(con, "");
	}
	uv_pipe_connect(&con->connect, &con->pipe, path, console_on_connected);
}

void console_reconnect_to_qemu(struct domain *d)
{
	struct console *old = TAKE_PTR(d->console);

	console_connect_to_qemu(d, false);
	if (!old)
		return;
	d->console->history = old->history;
	old->history = (struct buf){0};
	for (struct client *c = d->host->clients; c; c = c->next) {
		bool writer = c->console_writer;

		if (c->console != old)
			continue;
		console_detach_client(c);
		c->console = d->console;
		c->console_writer = writer;
	}
	old->domain = NULL;
	uv_close((uv_handle_t *)&old->pipe, console_on_closed);
}

void console_detach_from_qemu(struct domain *d, const char *why)
{
	struct console *con = d->console;

	if (!con)
		return;
	for (struct client *c = d->host->clients, *next; c; c = next) {
		next = c->next;
		if (c->console != con)
			continue;
		console_detach_client(c);
		console_send_close(c, why);
	}
	d->console = NULL;
	con->domain = NULL;
	uv_close((uv_handle_t *)&con->pipe, console_on_closed);
}

int console_open_for_client(struct client *c, const Gantry__ConsoleOpen *open, struct err *err)
{
	struct domain *d = host_find_domain_by_name_or_uuid(c->host, open->domain);
	size_t want, have;

	if (c->console)
		return err_set(err, EBUSY, "this connection already watches the console of '%s'",
			       c->console->domain->name);
	/* The cluster sends users here from COMMIT on, and that is before the guest's arrival attaches its console. */
	if (domain_has_qemu(d) &&
	    (d->life.actual == ACTUAL_COMPLETE || (d->life.actual == ACTUAL_STARTING && d->life.run.activating)))
		console_connect_to_qemu(d, false);
	if (!d || !d->console)
		return err_set(err, ENOENT, "domain '%s' does not run on host '%s'", open->domain, c->host->conf.name);
	if (!open->read_only && find_read_write_console_client(d->console))
		return err_set_status(err, EBUSY, STATUS(EXISTS),
				      "the console of '%s' is already open for writing; open it read-only", d->name);
	c->console = d->console;
	c->console_writer = !open->read_only;
	have = d->console->history.len;
	want = open->history_bytes < have ? (size_t)open->history_bytes : have;
	/* Sends a message even if the history is empty: it tells the client that the console is open. */
	console_send_output_to_client(c, want > 0 ? d->console->history.data + have - want : NULL, want);
	return 0;
}

static void console_on_written(uv_write_t *write, int status)
{
	struct console_write *w = write->data;
	struct console *con = w->console;

	if (con->domain && con->writer_paused &&
	    uv_stream_get_write_queue_size((uv_stream_t *)&con->pipe) < CONSOLE_INPUT_QUEUE_BYTES) {
		struct client *c = find_read_write_console_client(con);
		con->writer_paused = false;
		if (c && c->conn)
			rpc_conn_pause_reading(c->conn, false);
	}
	free(w);
}

static int send_console_input_to_guest(struct console *con, const void *data, size_t len, size_t limit)
{
	struct console_write *w;
	uv_buf_t buf;
	int rc;

	/* Pausing a writer is not enough, because the queue outlives it. */
	if (uv_stream_get_write_queue_size((uv_stream_t *)&con->pipe) >= limit)
		return -ENOBUFS;
	w = mem_alloc(sizeof(*w) + len);
	w->console = con;
	w->write.data = w;
	memcpy(w->data, data, len);
	buf = uv_buf_init((char *)w->data, (unsigned)len);
	rc = uv_write(&w->write, (uv_stream_t *)&con->pipe, &buf, 1, console_on_written);
	if (rc < 0)
		free(w);
	return rc;
}

void console_send_keys(struct domain *d, const void *data, size_t len)
{
	if (d->console && d->console->up)
		send_console_input_to_guest(d->console, data, len, CONSOLE_INPUT_QUEUE_BYTES);
}

void console_handle_client_input(struct client *c, const uint8_t *data, size_t len)
{
	struct console *con = c->console;

	if (!con || !c->console_writer || !con->up || len == 0 ||
	    send_console_input_to_guest(con, data, len, LIMIT_CONSOLE_QUEUE_BYTES) < 0)
		return;
	if (uv_stream_get_write_queue_size((uv_stream_t *)&con->pipe) >= CONSOLE_INPUT_QUEUE_BYTES &&
	    !con->writer_paused) {
		con->writer_paused = true;
		rpc_conn_pause_reading(c->conn, true);
	}
}

void console_detach_client(struct client *c)
{
	if (!c->console)
		return;
	if (c->console_writer && c->console->writer_paused) {
		c->console->writer_paused = false;
		if (c->conn)
			rpc_conn_pause_reading(c->conn, false);
	}
	c->console = NULL;
	c->console_writer = false;
}
