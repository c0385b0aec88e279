#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "hypervisor/qemu/qmp.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/qemu_error.h"
#include "hypervisor/qemu/qmp_parser.h"

#define QMP_CONNECT_RETRY_MS 5
#define QMP_KEEP_WAITING_MS 100
#define QMP_READ_BYTES 65536

/* A command that waits to be written, and then for its reply. */
struct qmp_command {
	struct qmp_command *next;
	uint64_t id;
	char *name;
	char *text;
	size_t len, written;
	int fd; /* sent with the first byte; -1: none */
	bool held;
	qmp_reply_cb cb;
	void *data;
};

struct qmp {
	char version[sizeof("255.255.255")];
	uv_loop_t *loop;
	struct qmp_callbacks cb;
	void *data;
	struct sockaddr_un address;
	int fd;
	bool want_oob, polling, negotiating, ready, closing;
	bool attached, heard; /* attached: continues another process's session; heard: a whole line has arrived since */
	uint64_t deadline_ms, next_id;
	uv_poll_t poll;
	int events; /* polled for */
	uv_timer_t timer;
	int open_handles;
	struct qmp_parser parser;
	struct qmp_command *commands; /* oldest first; the unwritten ones are at the end */
	size_t n_commands;
	int close_rc;
	struct err close_err;
};

static void qmp_command_free(struct qmp_command *c)
{
	if (c->fd >= 0)
		close(c->fd);
	free(c->name);
	free(c->text);
	free(c);
}

static void complete_qmp_command(struct qmp_command *c, int rc, json_t *ret, const struct err *err)
{
	if (c->cb)
		c->cb(c->data, rc, ret, err);
	qmp_command_free(c);
}

static void on_qmp_handle_closed(uv_handle_t *handle)
{
	struct qmp *qmp = handle->data;
	struct qmp_command *c;
	struct err err;

	if (--qmp->open_handles > 0)
		return;
	if (qmp->fd >= 0)
		close(qmp->fd);
	while ((c = qmp->commands)) {
		qmp->commands = c->next;
		err_set(&err, ECONNRESET, "QMP command '%s' got no answer: %s", c->name,
			qmp->close_rc ? qmp->close_err.text : "the session was closed");
		complete_qmp_command(c, -ECONNRESET, NULL, &err);
	}
	if (qmp->cb.on_close)
		qmp->cb.on_close(qmp->data, qmp->close_rc, &qmp->close_err);
	qmp_parser_free(&qmp->parser);
	free(qmp);
}

static void end_qmp_session(struct qmp *qmp, int rc, const struct err *err)
{
	if (qmp->closing)
		return;
	qmp->closing = true;
	qmp->ready = false;
	qmp->close_rc = rc;
	if (err)
		qmp->close_err = *err;
	uv_close((uv_handle_t *)&qmp->timer, on_qmp_handle_closed);
	if (qmp->polling)
		uv_close((uv_handle_t *)&qmp->poll, on_qmp_handle_closed);
}

static void fail_qmp_session(struct qmp *qmp, int errnum, const char *what)
{
	struct err err = {0};
	int rc = err_set(&err, errnum, "QMP socket %s: %s", qmp->address.sun_path, what);

	end_qmp_session(qmp, rc, &err);
}

static void on_qmp_socket_readable(struct qmp *qmp);

static bool has_qmp_command_to_send(const struct qmp *qmp)
{
	for (const struct qmp_command *c = qmp->commands; c && !c->held; c = c->next)
		if (c->written < c->len)
			return true;
	return false;
}

static ssize_t write_qmp_command(struct qmp *qmp, struct qmp_command *c)
{
	struct iovec iov = {.iov_base = c->text + c->written, .iov_len = c->len - c->written};
	union {
		char bytes[CMSG_SPACE(sizeof(int))];
		struct cmsghdr align;
	} control = {0};
	struct msghdr msg = {.msg_iov = &iov, .msg_iovlen = 1};

	if (c->fd >= 0 && c->written == 0) {
		struct cmsghdr *cmsg;

		msg.msg_control = control.bytes;
		msg.msg_controllen = sizeof(control.bytes);
		cmsg = CMSG_FIRSTHDR(&msg);
		*cmsg = (struct cmsghdr){
			.cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS, .cmsg_len = CMSG_LEN(sizeof(int))};
		memcpy(CMSG_DATA(cmsg), &c->fd, sizeof(int));
	}
	return sendmsg(qmp->fd, &msg, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static int flush_qmp_commands(struct qmp *qmp)
{
	for (struct qmp_command *c = qmp->commands; c && !c->held; c = c->next) {
		while (c->written < c->len) {
			ssize_t n = write_qmp_command(qmp, c);

			if (n < 0 && errno == EINTR)
				continue;
			if (n < 0)
				return errno == EAGAIN ? 0 : -errno;
			c->written += (size_t)n;
		}
	}
	return 0;
}

static void on_qmp_socket_event(uv_poll_t *poll, int status, int events);

static void update_qmp_poll_events(struct qmp *qmp)
{
	int events = UV_READABLE | (has_qmp_command_to_send(qmp) ? UV_WRITABLE : 0);

	if (qmp->closing || !qmp->polling || events == qmp->events)
		return;
	qmp->events = events;
	uv_poll_start(&qmp->poll, events, on_qmp_socket_event);
}

static int queue_qmp_command(struct qmp *qmp, const char *verb, const char *command, json_t *args, int fd,
			     qmp_reply_cb cb, void *data)
{
	struct qmp_command *c, **tail;
	json_t *request;

	if (qmp->n_commands >= LIMIT_QMP_PENDING) {
		json_decref(args);
		return -ENOBUFS;
	}
	c = mem_alloc(sizeof(*c));
	c->id = ++qmp->next_id;
	c->name = str_dup(command);
	c->fd = fd;
	c->held = qmp->cb.must_hold && qmp->cb.must_hold(qmp->data, command, args, fd);
	c->cb = cb;
	c->data = data;
	request = json_pack("{s:s, s:I}", verb, command, "id", (json_int_t)c->id);
	if (args)
		json_object_set_new(request, "arguments", args);
	c->text = json_dumps(request, JSON_COMPACT);
	json_decref(request);
	c->len = strlen(c->text);
	c->text[c->len++] = '\n'; /* replaces the terminator: the length is known */
	for (tail = &qmp->commands; *tail;)
		tail = &(*tail)->next;
	*tail = c;
	qmp->n_commands++;
	/* Usually it can be written at once. Failures are handled later from the loop, so that no callback is called
	 * from within the caller's call. */
	if (qmp->polling && !qmp->closing)
		(void)flush_qmp_commands(qmp);
	update_qmp_poll_events(qmp);
	return 0;
}

static int execute_qmp_command(struct qmp *qmp, const char *verb, const char *command, json_t *args, int fd,
			       qmp_reply_cb cb, void *data)
{
	if (!qmp->ready || qmp->closing) {
		json_decref(args);
		return -ENOTCONN;
	}
	return queue_qmp_command(qmp, verb, command, args, fd, cb, data);
}

int qmp_execute(struct qmp *qmp, const char *command, json_t *args, qmp_reply_cb cb, void *data)
{
	return execute_qmp_command(qmp, "execute", command, args, -1, cb, data);
}

int qmp_execute_oob(struct qmp *qmp, const char *command, json_t *args, qmp_reply_cb cb, void *data)
{
	return execute_qmp_command(qmp, "exec-oob", command, args, -1, cb, data);
}

int qmp_execute_with_fd(struct qmp *qmp, const char *command, json_t *args, int fd, qmp_reply_cb cb, void *data)
{
	int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0), rc;

	if (copy < 0) {
		json_decref(args);
		return -errno;
	}
	rc = execute_qmp_command(qmp, "execute", command, args, copy, cb, data);
	if (rc < 0)
		close(copy);
	return rc;
}

int qmp_send_fd(struct qmp *qmp, const char *fdname, int fd, qmp_reply_cb cb, void *data)
{
	return qmp_execute_with_fd(qmp, "getfd", json_pack("{s:s}", "fdname", fdname), fd, cb, data);
}

void qmp_release_held(struct qmp *qmp)
{
	for (struct qmp_command *c = qmp->commands; c; c = c->next)
		c->held = false;
	update_qmp_poll_events(qmp);
}

static void on_qmp_negotiated(void *data, int rc, json_t *ret, const struct err *err)
{
	struct qmp *qmp = data;

	if (rc == -ECONNRESET)
		return;
	if (rc < 0) {
		end_qmp_session(qmp, rc, err);
		return;
	}
	uv_timer_stop(&qmp->timer);
	qmp->ready = true;
	if (qmp->cb.on_ready)
		qmp->cb.on_ready(qmp->data, qmp);
}

static void handle_qmp_greeting(struct qmp *qmp, json_t *greeting)
{
	int major, minor, micro;

	if (qmp->negotiating) {
		fail_qmp_session(qmp, EPROTO, "QEMU sent a second greeting");
		return;
	}
	if (json_unpack(greeting, "{s:{s:{s:i, s:i, s:i}}}", "version", "qemu", "major", &major, "minor", &minor,
			"micro", &micro) == 0)
		snprintf(qmp->version, sizeof(qmp->version), "%u.%u.%u", (uint8_t)major, (uint8_t)minor,
			 (uint8_t)micro);
	qmp->negotiating = true;
	queue_qmp_command(qmp, "execute", "qmp_capabilities",
			  qmp->want_oob ? json_pack("{s:[s]}", "enable", "oob") : NULL, -1, on_qmp_negotiated, qmp);
}

static void handle_qmp_reply(struct qmp *qmp, const struct qmp_message *m)
{
	struct qmp_command **at, *c;
	struct err err = {0};
	int errnum;

	/* Out-of-band answers may come first. An answer to a command that is not completely sent is an error, as is an
	 * unknown id. */
	for (at = &qmp->commands; *at; at = &(*at)->next)
		if (m->has_id && (*at)->id == m->id && (*at)->written == (*at)->len)
			break;
	c = *at;
	if (!c && qmp->attached)
		return;
	if (!c) {
		fail_qmp_session(qmp, EPROTO,
				 m->kind == QMP_MESSAGE_ERROR ? m->desc : "QEMU answered a command that was not sent");
		return;
	}
	*at = c->next;
	qmp->n_commands--;
	if (m->kind == QMP_MESSAGE_RETURN) {
		complete_qmp_command(c, 0, m->body, &err);
		return;
	}
	errnum = strcmp(m->name, "DeviceNotFound") == 0 ? ENOENT : qemu_error_to_errno(m->desc);
	err_set(&err, errnum, "QEMU refused '%s': %s (%s)", c->name, m->desc, m->name);
	complete_qmp_command(c, -errnum, NULL, &err);
}

static void handle_qmp_message(struct qmp *qmp, const struct qmp_message *m)
{
	switch (m->kind) {
	case QMP_MESSAGE_GREETING:
		handle_qmp_greeting(qmp, m->body);
		break;
	case QMP_MESSAGE_EVENT:
		if (qmp->ready && qmp->cb.on_event)
			qmp->cb.on_event(qmp->data, qmp, m->name, m->body);
		break;
	case QMP_MESSAGE_RETURN:
	case QMP_MESSAGE_ERROR:
		handle_qmp_reply(qmp, m);
		break;
	}
}

static void on_qmp_socket_readable(struct qmp *qmp)
{
	struct qmp_message m = {0};
	struct err err = {0};
	ssize_t n;
	int rc;

	n = recv(qmp->fd, buf_reserve(&qmp->parser.in, QMP_READ_BYTES), QMP_READ_BYTES, MSG_DONTWAIT);
	if (n < 0) {
		if (errno != EAGAIN && errno != EINTR)
			fail_qmp_session(qmp, errno, strerror(errno));
		return;
	}
	if (n == 0) {
		fail_qmp_session(qmp, ECONNRESET, "QEMU closed the session");
		return;
	}
	qmp->parser.in.len += (size_t)n;
	while (!qmp->closing && (rc = qmp_parser_next(&qmp->parser, &m, &err)) != 0) {
		if (rc < 0 && qmp->attached && !qmp->heard) {
			qmp->heard = true;
			continue;
		}
		qmp->heard = true;
		if (rc < 0) {
			err_prefix(&err, rc, "QMP socket %s", qmp->address.sun_path);
			end_qmp_session(qmp, rc, &err);
			return;
		}
		handle_qmp_message(qmp, &m);
		qmp_message_clear(&m);
	}
}

static void on_qmp_socket_event(uv_poll_t *poll, int status, int events)
{
	struct qmp *qmp = poll->data;
	int rc;

	if (status < 0) {
		fail_qmp_session(qmp, -status, uv_strerror(status));
		return;
	}
	/* Read what has arrived before a failed write ends the session. */
	if (events & UV_READABLE)
		on_qmp_socket_readable(qmp);
	if (qmp->closing)
		return;
	if ((rc = flush_qmp_commands(qmp)) < 0) {
		fail_qmp_session(qmp, -rc, strerror(-rc));
		return;
	}
	update_qmp_poll_events(qmp);
}

static int start_qmp_socket_poll(struct qmp *qmp)
{
	int rc = uv_poll_init(qmp->loop, &qmp->poll, qmp->fd);

	if (rc < 0)
		return rc;
	qmp->poll.data = qmp;
	qmp->polling = true;
	qmp->open_handles++;
	update_qmp_poll_events(qmp);
	return 0;
}

/* Returns 1 if connected, 0 to try again, or a negative errno. */
static int try_connect_qmp_socket(struct qmp *qmp)
{
	int rc;

	if (qmp->fd < 0) {
		qmp->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
		if (qmp->fd < 0)
			return -errno;
	}
	if (connect(qmp->fd, (struct sockaddr *)&qmp->address, sizeof(qmp->address)) < 0)
		return errno == ENOENT || errno == ECONNREFUSED || errno == EAGAIN || errno == EINTR ? 0 : -errno;
	rc = start_qmp_socket_poll(qmp);
	return rc < 0 ? rc : 1;
}

static void on_qmp_connect_timer(uv_timer_t *timer)
{
	struct qmp *qmp = timer->data;
	uint64_t now = uv_now(qmp->loop);
	int rc;

	if (now >= qmp->deadline_ms && qmp->cb.keep_waiting && qmp->cb.keep_waiting(qmp->data))
		qmp->deadline_ms = now + QMP_KEEP_WAITING_MS;
	if (now >= qmp->deadline_ms) {
		fail_qmp_session(qmp, ETIMEDOUT,
				 qmp->polling ? "QEMU does not negotiate (it is frozen)" : "QEMU does not listen");
		return;
	}
	rc = qmp->polling ? 1 : try_connect_qmp_socket(qmp);
	if (rc < 0)
		fail_qmp_session(qmp, -rc, strerror(-rc));
	else
		uv_timer_start(timer, on_qmp_connect_timer, rc ? qmp->deadline_ms - now : QMP_CONNECT_RETRY_MS, 0);
}

static int qmp_session_new(uv_loop_t *loop, const char *path, const struct qmp_callbacks *cb, void *data,
			   struct qmp **ret, struct err *err)
{
	struct qmp *qmp;

	if (strlen(path) >= sizeof(qmp->address.sun_path))
		return err_set(err, ENAMETOOLONG, "QMP socket path is too long: %s", path);
	qmp = mem_alloc(sizeof(*qmp));
	qmp->loop = loop;
	qmp->cb = *cb;
	qmp->data = data;
	qmp->fd = -1;
	qmp->address.sun_family = AF_UNIX;
	strcpy(qmp->address.sun_path, path);
	qmp_parser_init(&qmp->parser, 0);
	uv_update_time(loop);
	uv_timer_init(loop, &qmp->timer);
	qmp->timer.data = qmp;
	qmp->open_handles = 1;
	*ret = qmp;
	return 0;
}

int qmp_connect(uv_loop_t *loop, const char *path, uint32_t timeout_ms, int oob, const struct qmp_callbacks *cb,
		void *data, struct qmp **ret, struct err *err)
{
	int rc = qmp_session_new(loop, path, cb, data, ret, err);

	if (rc < 0)
		return rc;
	(*ret)->want_oob = oob != 0;
	(*ret)->deadline_ms = uv_now(loop) + timeout_ms;
	uv_timer_start(&(*ret)->timer, on_qmp_connect_timer, 0, 0);
	return 0;
}

static void on_qmp_session_attached(uv_timer_t *timer)
{
	on_qmp_negotiated(timer->data, 0, NULL, NULL);
}

int qmp_adopt_session_fd(uv_loop_t *loop, int fd, const char *path, const struct qmp_callbacks *cb, void *data,
			 struct qmp **ret, struct err *err)
{
	int rc = qmp_session_new(loop, path, cb, data, ret, err);
	struct qmp *qmp;

	if (rc < 0) {
		close(fd);
		return rc;
	}
	qmp = *ret;
	qmp->fd = fd;
	qmp->attached = true;
	qmp->next_id = (uint64_t)getpid() << 32; /* different from the earlier process's IDs */
	rc = start_qmp_socket_poll(qmp);
	if (rc < 0)
		fail_qmp_session(qmp, -rc, uv_strerror(rc));
	else
		uv_timer_start(&qmp->timer, on_qmp_session_attached, 0, 0);
	return 0;
}

const char *qmp_qemu_version(const struct qmp *qmp)
{
	return qmp->version;
}

int qmp_socket_fd(const struct qmp *qmp)
{
	return qmp->closing ? -1 : qmp->fd;
}

void qmp_close(struct qmp *qmp)
{
	end_qmp_session(qmp, 0, NULL);
}
