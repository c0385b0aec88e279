/* console: connects this terminal to a domain's serial console. Ctrl-] detaches. Without a terminal, stdin is sent to
 * the console, and its output is printed until it has been silent for a moment. The connection follows the guest to
 * other hosts. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/write_all.h"

#define ESCAPE_KEY 0x1d	  /* Ctrl-] */
#define IDLE_EXIT_MS 1000 /* silence that ends it without a terminal */
#define OPEN_MS 10000	  /* for another host to open the console */
#define READ_BYTES 4096
#define RECONNECT_TRIES 40 /* attempts to find a guest whose console was closed */
#define RECONNECT_PAUSE_MS 250
#define SETTLE_MS 200

struct console {
	struct ctl_client *client;
	uv_poll_t input;
	bool input_open, tty, input_ended, left;
	bool read_only;
	bool open;     /* the guest's host has answered, so input arrives */
	bool settling; /* reopened but not confirmed yet; input is held back */
	uint64_t history;
	/* the guest and its last host */
	uint64_t up_since_ms;
	char *host, *closed; /* closed: reason why the console was closed, or NULL */
};

static int send_input_to_guest_console(struct console *con, const uint8_t *data, size_t len)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleData body = GANTRY__CONSOLE_DATA__INIT;
	uint64_t id;

	body.data.data = (uint8_t *)data;
	body.data.len = len;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA;
	message.console_data = &body;
	return ctl_send(con->client, &message, &id, NULL);
}

/* Returns false at the end of the output. */
static bool forward_stdin_to_console(struct console *con)
{
	uint8_t data[READ_BYTES];
	ssize_t n = read(STDIN_FILENO, data, sizeof(data));

	if (n < 0)
		return errno == EINTR || errno == EAGAIN;
	uint8_t *escape = con->tty ? memchr(data, ESCAPE_KEY, (size_t)n) : NULL;
	size_t len = escape ? (size_t)(escape - data) : (size_t)n;
	if (len > 0)
		send_input_to_guest_console(con, data, len);
	con->left = con->left || escape;
	return n > 0 && !escape;
}

static void on_console_stdin_readable(uv_poll_t *handle, int status, int events)
{
	struct console *con = handle->data;

	if (status == 0 && forward_stdin_to_console(con))
		return;
	uv_poll_stop(handle);
	con->input_ended = true;
	if (con->left)
		ctl_client_interrupt(con->client);
}

/* Regular files cannot be polled; each read is at most what a console accepts at once. */
static int start_reading_console_stdin(struct console *con, struct err *err)
{
	struct stat st;

	if (fstat(STDIN_FILENO, &st) < 0 || S_ISREG(st.st_mode)) {
		while (forward_stdin_to_console(con))
			;
		con->input_ended = true;
		return 0;
	}
	int rc = uv_poll_init(ctl_client_get_event_loop(con->client), &con->input, STDIN_FILENO);
	if (rc == -EPERM) { /* /dev/null */
		con->input_ended = true;
		return 0;
	}
	if (rc < 0)
		return err_set(err, -rc, "cannot poll stdin: %s", strerror(-rc));
	con->input.data = con;
	con->input_open = true;
	uv_poll_start(&con->input, UV_READABLE, on_console_stdin_readable);
	return 0;
}

static void set_console_input_paused(struct console *con, bool hold)
{
	con->settling = hold;
	if (!con->input_open || con->input_ended)
		return;
	if (hold)
		uv_poll_stop(&con->input);
	else
		uv_poll_start(&con->input, UV_READABLE, on_console_stdin_readable);
}

/* Runs until the console is closed (con->closed has the reason), the user detaches, or, without a terminal, the output
 * ends. */
static int relay_guest_console_io(struct console *con, uint64_t id, struct err *err)
{
	for (;;) {
		Gantry__CtlMessage *message = NULL;
		uint64_t silence = con->open ? IDLE_EXIT_MS : OPEN_MS;
		uint64_t deadline = con->settling ? clock_monotonic_ms() + SETTLE_MS
				    : con->tty	  ? 0
						  : clock_monotonic_ms() + silence;
		int rc = ctl_receive(con->client, id, deadline, &message, err);

		if (con->settling && (rc == 0 || rc == -ETIMEDOUT)) {
			set_console_input_paused(con, false);
			if (rc < 0)
				continue;
		}
		if (rc == -ETIMEDOUT) {
			if (con->input_ended)
				return 0;
			continue;
		}
		if (rc == -EINTR)
			return con->left ? 0 : 130;
		if (rc < 0)
			return rc;
		con->open = true;
		if (message->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA)
			write_all(STDOUT_FILENO, message->console_data->data.data, message->console_data->data.len);
		if (message->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE)
			con->closed = str_dup(message->console_close->reason[0] ? message->console_close->reason
										: "the domain has ended");
		gantry__ctl_message__free_unpacked(message, NULL);
		if (con->closed)
			return 0;
	}
}

static int connect_to_guest_console(struct invocation *inv, struct console *con, uint64_t *ret_id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleOpen body = GANTRY__CONSOLE_OPEN__INIT;
	int rc = ctl_connect(con->client, &inv->err);

	body.domain = (char *)inv->args[0];
	body.history_bytes = con->history;
	body.read_only = con->read_only;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN;
	message.console_open = &body;
	return rc < 0 ? rc : ctl_send(con->client, &message, ret_id, &inv->err);
}

/* Finds out whether the guest still runs, here or on another host. A new host only has new output. */
static bool is_guest_still_running(struct invocation *inv, struct console *con)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d =
		cmd_fetch_domain_state(inv, inv->args[0], &m) == 0 ? view_find_domain(m, inv->args[0]) : NULL;
	bool lives =
		d && d->host[0] != '\0' && d->up_since_ms != 0 && (!con->host || d->up_since_ms == con->up_since_ms);

	if (lives && con->host)
		con->history = strcmp(d->host, con->host) == 0 ? con->history : LIMIT_CONSOLE_HISTORY_BYTES;
	if (lives) {
		con->up_since_ms = d->up_since_ms;
		free(con->host);
		con->host = str_dup(d->host);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return lives;
}

static int relay_console_with_reconnect(struct invocation *inv, struct console *con)
{
	bool known = is_guest_still_running(inv, con);
	uint64_t id;
	int rc = connect_to_guest_console(inv, con, &id);

	/* Input that is sent before the console is open would be lost. */
	if (rc == 0 && (!con->read_only || con->tty))
		rc = start_reading_console_stdin(con, &inv->err);
	if (rc == 0)
		rc = relay_guest_console_io(con, id, &inv->err);
	if (rc < 0 && con->tty && !con->read_only && inv->err.status == STATUS(EXISTS)) {
		fprintf(stderr, "somebody else is using this console: you can only watch\r\n");
		con->read_only = true;
		rc = connect_to_guest_console(inv, con, &id);
		if (rc == 0)
			rc = relay_guest_console_io(con, id, &inv->err);
	}
	/* The console is closed for a moment while the guest changes its host or the agent restarts. */
	con->history = 0;
	for (int tries = 0;
	     known && con->closed && rc <= 0 && tries < RECONNECT_TRIES && is_guest_still_running(inv, con); tries++) {
		_cleanup_free_ char *closed = TAKE_PTR(con->closed);
		struct err ignored;

		set_console_input_paused(con, true);
		rc = connect_to_guest_console(inv, con, &id);
		if (rc == 0)
			rc = relay_guest_console_io(con, id, &ignored);
		if (rc < 0 && ctl_sleep(con->client, RECONNECT_PAUSE_MS, &ignored) == 0)
			con->closed = TAKE_PTR(closed);
		else if (rc == 0)
			tries = 0;
	}
	if (con->closed)
		fprintf(stderr, "%sclusterctl: the console was closed: %s\n", con->tty ? "\r\n" : "", con->closed);
	return con->closed ? 0 : rc;
}

static int run_console_in_raw_terminal(struct invocation *inv, struct console *con)
{
	struct termios before, raw;
	int rc;

	con->tty = isatty(STDIN_FILENO) == 1 && tcgetattr(STDIN_FILENO, &before) == 0;
	if (con->tty) {
		fprintf(stderr, "connected to the console of %s; Ctrl-] detaches\n", inv->args[0]);
		raw = before;
		cfmakeraw(&raw);
		tcsetattr(STDIN_FILENO, TCSAFLUSH, &raw);
	}
	rc = relay_console_with_reconnect(inv, con);
	if (con->tty) {
		tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
		fputc('\n', stderr);
	}
	return rc;
}

static int run_guest_console_session(struct invocation *inv, struct console *con)
{
	int rc = invocation_get_ctl_client(inv, &con->client);

	if (rc < 0)
		return rc;
	rc = run_console_in_raw_terminal(inv, con);
	if (con->input_open)
		uv_close((uv_handle_t *)&con->input, NULL);
	/* The handle is on the caller's stack, so the loop has to finish with it first. */
	ctl_client_free(con->client);
	inv->client = NULL;
	free(con->host);
	free(con->closed);
	return rc;
}

int cmd_console_attach(struct invocation *inv)
{
	return run_guest_console_session(inv, &(struct console){.history = LIMIT_CONSOLE_HISTORY_BYTES});
}

int cmd_console(struct invocation *inv)
{
	struct console con = {.history = LIMIT_CONSOLE_HISTORY_BYTES,
			      .read_only = invocation_option(inv, "read-only") != NULL};
	const char *history = invocation_option(inv, "history"), *type = invocation_option(inv, "type"),
		   *number = invocation_option(inv, "num");

	if (type && strcmp(type, "pv") != 0 && strcmp(type, "serial") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid --type '%.20s': use pv or serial; for the display use 'clusterctl vnc'",
				      type);
	if (number && strcmp(number, "0") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid --num '%.20s': a domain has only console 0", number);
	int rc = history ? units_parse_bytes("--history", history, 0, &con.history, &inv->err) : 0;

	return rc < 0 ? rc : run_guest_console_session(inv, &con);
}
