/* An asynchronous QMP client on libuv: one in-band session and, if asked, a second out-of-band one
 * (negotiated with enable:["oob"]) that still works while the first is frozen. Every command calls back exactly once.
 * Owner: the creator, until the close callback that follows qmp_close(). Limits: LIMIT_QMP_LINE_BYTES,
 * LIMIT_QMP_PENDING (-ENOBUFS). */
#pragma once

#include <jansson.h>
#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"

struct qmp;
/* ret: the "return" member (borrowed) or NULL with rc<0 and err, whose text names the command. rc: -ECONNRESET when the
 * session ended before the answer; otherwise QEMU's error (lib/base/qemu_error.h), with its own words and error class.
 */
typedef void (*qmp_reply_cb)(void *data, int rc, json_t *ret, const struct err *err);
struct qmp_callbacks {
	void (*on_ready)(void *data, struct qmp *qmp); /* capabilities negotiated */
	void (*on_event)(void *data, struct qmp *qmp, const char *event,
			 json_t *event_data);			     /* event_data borrowed, may be NULL */
	void (*on_close)(void *data, int rc, const struct err *err); /* exactly once; qmp is freed after it */
	/* Asked when the timeout of qmp_connect() has passed, and then repeatedly. False or NULL: the session fails. */
	bool (*keep_waiting)(void *data);
	/* Asked for each command; args and fd (-1: none) are borrowed. True: it and all later ones are only sent after
	 * qmp_release_held(). NULL: never. */
	bool (*must_hold)(void *data, const char *command, const json_t *args, int fd);
};
/* Connects to a unix socket and negotiates the session. Retries until the socket exists; timeout_ms is the limit for
 * all of it. oob: negotiate out-of-band execution. -ENAMETOOLONG: the path is too long. on_close reports later
 * failures: -ETIMEDOUT, -ECONNRESET if QEMU ends the session, -EPROTO or -EFBIG for an invalid message, or the errno of
 * connect(2) (rc 0: closed by qmp_close()). */
int qmp_connect(uv_loop_t *loop, const char *path, uint32_t timeout_ms, int oob, const struct qmp_callbacks *cb,
		void *data, struct qmp **ret, struct err *err);
/* Continues a session that another process (an earlier agent) negotiated. Takes its socket fd over; path is only for
 * errors. Drops answers to the other process's commands, and a first line that it has partly read. Fails like
 * qmp_connect() or uv_poll_init(). */
int qmp_adopt_session_fd(uv_loop_t *loop, int fd, const char *path, const struct qmp_callbacks *cb, void *data,
			 struct qmp **ret, struct err *err);
/* Returns the version in QEMU's greeting, "7.2.22"; "" for a session of qmp_adopt_session_fd(). Borrowed. */
const char *qmp_qemu_version(const struct qmp *qmp);
/* Returns the session's socket, so that another process can continue it, or -1. Borrowed. */
int qmp_socket_fd(const struct qmp *qmp);
/* Sends a command. Takes args over (may be NULL), also on failure. cb may be NULL. Either fails at once (-ENOTCONN
 * before on_ready or when closing, -ENOBUFS), or calls back exactly once, never from within this call. */
int qmp_execute(struct qmp *qmp, const char *command, json_t *args, qmp_reply_cb cb, void *data);
int qmp_execute_oob(struct qmp *qmp, const char *command, json_t *args, qmp_reply_cb cb, void *data);
/* The same with a file descriptor for the command. fd is duplicated; the caller keeps it. Fails like qmp_execute(), or
 * with the errno of fcntl(2). */
int qmp_execute_with_fd(struct qmp *qmp, const char *command, json_t *args, int fd, qmp_reply_cb cb, void *data);
/* Passes a file descriptor to QEMU (getfd). fd is duplicated; the caller keeps it. Fails like qmp_execute_with_fd(). */
int qmp_send_fd(struct qmp *qmp, const char *fdname, int fd, qmp_reply_cb cb, void *data);
/* Sends the commands that must_hold has kept back. */
void qmp_release_held(struct qmp *qmp);
/* Ends the session. Pending commands are called back, then on_close, both from the loop. Repeated calls are harmless.
 */
void qmp_close(struct qmp *qmp);
