#include "lib/base/subprocess.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"

enum {
	SUBPROCESS_END_MS = 12000,  /* time from the end of the input to SIGTERM */
	SUBPROCESS_TERM_MS = 1000,  /* time from SIGTERM to SIGKILL */
	SUBPROCESS_STUCK_MS = 2000, /* time from SIGKILL until a process in an uninterruptible sleep is given up */
	SUBPROCESS_PIPE_MS = 500, /* time for a child process that still holds the output after the program has ended */
};

enum subprocess_stage { SP_RUNNING, SP_TERMINATED, SP_KILLED, SP_EXITED, SP_REPORTED };

struct subprocess_pipe {
	uv_pipe_t pipe;
	struct buf text;
	bool open;
	size_t unread; /* bytes that the program wrote before it ended, and that are still in the socket */
};

/* Freed when the result is reported and all handles are closed. The process handle stays until the process has ended,
 * so that no zombie remains. */
struct subprocess {
	pid_t pid;
	int pidfd;
	uv_poll_t process; /* of pidfd */
	uv_timer_t timer;
	uv_write_t write_req;
	struct subprocess_pipe in, out, err_out;
	enum subprocess_stage stage;
	int rc;
	int exit_status;
	size_t output_bytes; /* maximum for each */
	uint32_t timeout_ms;
	bool exited;
	unsigned handles_open;
	char *stdin_text;
	size_t stdin_bytes;
	bool stdin_stays;
	bool paused; /* its output is not read */
	subprocess_cb cb;
	subprocess_output_cb on_output;
	void *data;
	char discard[4096]; /* Reads and drops output beyond the limit, so that the program does not hang. */
};

static void subprocess_on_timer(uv_timer_t *timer);

static void subprocess_on_closed(uv_handle_t *handle)
{
	struct subprocess *sp = handle->data;

	if (--sp->handles_open)
		return;
	cleanup_close_fd(&sp->pidfd);
	buf_free(&sp->out.text);
	buf_free(&sp->err_out.text);
	/* The input may have contained a password. */
	if (sp->stdin_text)
		explicit_bzero(sp->stdin_text, sp->stdin_bytes);
	free(sp->stdin_text);
	free(sp);
}

static void subprocess_close_handle(uv_handle_t *handle)
{
	if (!uv_is_closing(handle))
		uv_close(handle, subprocess_on_closed);
}

static void subprocess_close_pipe(struct subprocess_pipe *p)
{
	p->open = false;
	p->unread = 0;
	subprocess_close_handle((uv_handle_t *)&p->pipe);
}

static void subprocess_kill(struct subprocess *sp, int sig)
{
	/* Signals the process group, because fence agents are scripts with child processes. Once the leader is reaped,
	 * its number could be reused, so the group is only signalled while somebody still holds its output. */
	if (!sp->exited || sp->out.open || sp->err_out.open)
		kill(-sp->pid, sig);
}

/* The only call of the callback. */
static void subprocess_report_result(struct subprocess *sp)
{
	struct subprocess_result result = {
		.rc = sp->rc,
		.exit_status = sp->exit_status,
		.out = buf_str(&sp->out.text),
		.err_out = buf_str(&sp->err_out.text),
		.timeout_ms = sp->timeout_ms,
	};

	if (sp->stage == SP_REPORTED)
		return;
	sp->stage = SP_REPORTED;
	subprocess_close_pipe(&sp->in);
	subprocess_close_pipe(&sp->out);
	subprocess_close_pipe(&sp->err_out);
	subprocess_close_handle((uv_handle_t *)&sp->timer);
	if (sp->exited)
		subprocess_close_handle((uv_handle_t *)&sp->process);
	else
		uv_unref((uv_handle_t *)&sp->process);
	sp->cb(sp->data, &result);
}

static void subprocess_report_if_done(struct subprocess *sp)
{
	if (sp->exited && !sp->out.open && !sp->err_out.open)
		subprocess_report_result(sp);
}

static void subprocess_count_unread(struct subprocess_pipe *p)
{
	int fd, bytes;

	if (p->open && uv_fileno((uv_handle_t *)&p->pipe, &fd) == 0 && ioctl(fd, FIONREAD, &bytes) == 0)
		p->unread = (size_t)bytes;
}

static void subprocess_on_exit(uv_poll_t *process, int error, int events)
{
	struct subprocess *sp = process->data;
	int status = spawn_wait(sp->pid);

	uv_poll_stop(process);
	sp->exited = true;
	if (sp->stage == SP_REPORTED) {
		subprocess_close_handle((uv_handle_t *)&sp->process);
		return;
	}
	if (status < 0)
		sp->rc = status;
	else
		sp->exit_status = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
	sp->stage = SP_EXITED;
	subprocess_count_unread(&sp->out);
	subprocess_count_unread(&sp->err_out);
	uv_timer_start(&sp->timer, subprocess_on_timer, SUBPROCESS_PIPE_MS, 0);
	subprocess_report_if_done(sp);
}

static void subprocess_on_timer(uv_timer_t *timer)
{
	struct subprocess *sp = timer->data;

	switch (sp->stage) {
	case SP_RUNNING:
		sp->rc = sp->rc < 0 ? sp->rc : -ETIMEDOUT;
		subprocess_kill(sp, SIGTERM);
		sp->stage = SP_TERMINATED;
		uv_timer_start(timer, subprocess_on_timer, SUBPROCESS_TERM_MS, 0);
		break;
	case SP_TERMINATED:
		subprocess_kill(sp, SIGKILL);
		sp->stage = SP_KILLED;
		uv_timer_start(timer, subprocess_on_timer, SUBPROCESS_STUCK_MS, 0);
		break;
	case SP_EXITED:
		/* The rest of its output is still wanted, however late the reader or the loop is. */
		if ((sp->paused || sp->out.unread || sp->err_out.unread) && sp->rc == 0) {
			uv_timer_start(timer, subprocess_on_timer, SUBPROCESS_PIPE_MS, 0);
			break;
		}
		/* After a timeout child processes are killed as well; a program that ended on its own may have started
		 * a daemon intentionally. */
		if (sp->rc < 0)
			subprocess_kill(sp, SIGKILL);
		subprocess_report_result(sp);
		break;
	case SP_KILLED:
		subprocess_report_result(sp);
		break;
	case SP_REPORTED:
		break;
	}
}

static struct subprocess_pipe *subprocess_pipe_of_handle(struct subprocess *sp, const void *handle)
{
	return handle == &sp->out.pipe ? &sp->out : &sp->err_out;
}

static void subprocess_alloc_read_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct subprocess *sp = handle->data;

	*buf = uv_buf_init(sp->discard, sizeof(sp->discard) - 1);
}

static void subprocess_on_read(uv_stream_t *stream, ssize_t nread, const uv_buf_t *buf)
{
	struct subprocess *sp = stream->data;
	struct subprocess_pipe *p = subprocess_pipe_of_handle(sp, stream);
	size_t available = sp->output_bytes - p->text.len;

	if (nread < 0) {
		subprocess_close_pipe(p);
		subprocess_report_if_done(sp);
	} else {
		p->unread -= (size_t)nread < p->unread ? (size_t)nread : p->unread;
		buf_append(&p->text, buf->base, (size_t)nread < available ? (size_t)nread : available);
		buf->base[nread] = '\0';
		if (sp->on_output && p == &sp->out)
			sp->on_output(sp->data, buf->base, (size_t)nread);
	}
}

static void subprocess_on_stdin_written(uv_write_t *req, int status)
{
	struct subprocess *sp = req->handle->data;

	/* EPIPE only means that the program did not read all of it. */
	if (!sp->stdin_stays)
		subprocess_close_pipe(&sp->in);
}

static void subprocess_pipe_init(uv_loop_t *loop, struct subprocess *sp, struct subprocess_pipe *p)
{
	uv_pipe_init(loop, &p->pipe, 0);
	p->pipe.data = sp;
	sp->handles_open++;
}

/* *ret_fd: the program's end, which the caller closes even after an error. */
static int subprocess_pipe_open(struct subprocess_pipe *p, int *ret_fd)
{
	int pair[2], rc;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	*ret_fd = pair[1];
	rc = uv_pipe_open(&p->pipe, pair[0]);
	if (rc < 0)
		close(pair[0]);
	return rc;
}

static int subprocess_spawn(uv_loop_t *loop, struct subprocess *sp, const struct subprocess_options *options,
			    struct err *err)
{
	_cleanup_close_ int in = SPAWN_DEV_NULL, out = -1, err_out = -1;
	int rc = subprocess_pipe_open(&sp->out, &out) ?: subprocess_pipe_open(&sp->err_out, &err_out);

	if (rc == 0 && options->stdin_text)
		rc = subprocess_pipe_open(&sp->in, &in);
	if (rc < 0)
		return err_set(err, -rc, "cannot run %s: %s", options->argv[0], strerror(-rc));
	/* Descriptors are inherited, because a user's argument may be /dev/fd/N. */
	const struct spawn_options spawn = {.argv = options->argv,
					    .env = options->env,
					    SPAWN_FDS(in, out, err_out),
					    .inherit_fds = true,
					    .new_session = true};
	rc = spawn_start(&spawn, &sp->pid, err);
	if (rc < 0)
		return rc;
	sp->pidfd = (int)syscall(SYS_pidfd_open, sp->pid, 0);
	rc = sp->pidfd < 0 ? -errno : uv_poll_init(loop, &sp->process, sp->pidfd);
	if (rc < 0) {
		subprocess_kill(sp, SIGKILL);
		spawn_wait(sp->pid);
		return err_set(err, -rc, "cannot watch %s: %s", options->argv[0], strerror(-rc));
	}
	sp->handles_open++;
	uv_poll_start(&sp->process, UV_READABLE, subprocess_on_exit);
	return 0;
}

static void subprocess_start_io(struct subprocess *sp, const struct subprocess_options *options)
{
	uv_buf_t text;

	sp->out.open =
		uv_read_start((uv_stream_t *)&sp->out.pipe, subprocess_alloc_read_buffer, subprocess_on_read) == 0;
	sp->err_out.open =
		uv_read_start((uv_stream_t *)&sp->err_out.pipe, subprocess_alloc_read_buffer, subprocess_on_read) == 0;
	if (options->timeout_ms) {
		/* Spawning takes time, and the loop's clock does not advance meanwhile, so the deadline starts here. */
		uv_update_time(sp->timer.loop);
		uv_timer_start(&sp->timer, subprocess_on_timer, options->timeout_ms, 0);
	}
	if (!options->stdin_text)
		return;
	sp->stdin_stays = options->stdin_stays;
	sp->stdin_bytes = options->stdin_bytes ? options->stdin_bytes : strlen(options->stdin_text);
	sp->stdin_text = mem_alloc(sp->stdin_bytes + 1);
	memcpy(sp->stdin_text, options->stdin_text, sp->stdin_bytes);
	text = uv_buf_init(sp->stdin_text, (unsigned)sp->stdin_bytes);
	if (uv_write(&sp->write_req, (uv_stream_t *)&sp->in.pipe, &text, 1, subprocess_on_stdin_written) < 0)
		subprocess_close_pipe(&sp->in);
}

int subprocess_run(uv_loop_t *loop, const struct subprocess_options *options, subprocess_cb cb, void *data,
		   struct subprocess **ret, struct err *err)
{
	struct subprocess *sp = mem_alloc(sizeof(*sp));
	int rc;

	sp->pidfd = -1;
	sp->cb = cb;
	sp->data = data;
	sp->on_output = options->on_output;
	sp->timeout_ms = options->timeout_ms;
	sp->output_bytes = options->output_bytes ? options->output_bytes : LIMIT_SUBPROCESS_OUTPUT_BYTES;
	sp->handles_open = 1;
	uv_timer_init(loop, &sp->timer);
	subprocess_pipe_init(loop, sp, &sp->in);
	subprocess_pipe_init(loop, sp, &sp->out);
	subprocess_pipe_init(loop, sp, &sp->err_out);
	sp->timer.data = sp->process.data = sp;
	rc = subprocess_spawn(loop, sp, options, err);
	if (rc < 0) {
		sp->stage = SP_REPORTED;
		subprocess_close_pipe(&sp->in);
		subprocess_close_pipe(&sp->out);
		subprocess_close_pipe(&sp->err_out);
		subprocess_close_handle((uv_handle_t *)&sp->timer);
		return rc;
	}
	subprocess_start_io(sp, options);
	if (ret)
		*ret = sp;
	return 0;
}

int subprocess_pid(const struct subprocess *sp)
{
	return sp->pid;
}

void subprocess_pause_output(struct subprocess *sp, bool pause)
{
	sp->paused = pause;
	if (sp->out.open && pause)
		uv_read_stop((uv_stream_t *)&sp->out.pipe);
	else if (sp->out.open)
		uv_read_start((uv_stream_t *)&sp->out.pipe, subprocess_alloc_read_buffer, subprocess_on_read);
}

void subprocess_cancel(struct subprocess *sp)
{
	if (sp->stage == SP_REPORTED)
		return;
	sp->rc = -ECANCELED;
	subprocess_kill(sp, SIGKILL);
	if (sp->stage == SP_EXITED)
		return; /* its timer will report the result */
	sp->stage = SP_KILLED;
	uv_timer_start(&sp->timer, subprocess_on_timer, SUBPROCESS_STUCK_MS, 0);
}

void subprocess_send_byte(struct subprocess *sp, uint8_t byte)
{
	uv_buf_t one = uv_buf_init((char *)&byte, 1);

	if (sp->stage == SP_RUNNING && !uv_is_closing((uv_handle_t *)&sp->in.pipe))
		(void)uv_try_write((uv_stream_t *)&sp->in.pipe, &one, 1);
}

void subprocess_stop_gracefully(struct subprocess *sp)
{
	if (sp->stage != SP_RUNNING || sp->rc < 0)
		return;
	sp->rc = -ECANCELED;
	subprocess_pause_output(sp, false);
	subprocess_close_pipe(&sp->in);
	uv_timer_start(&sp->timer, subprocess_on_timer, SUBPROCESS_END_MS, 0);
}

const char *subprocess_describe_exit(const struct subprocess_result *result, char *buf, size_t size)
{
	int sig = result->exit_status - 128;
	const char *name = sig > 0 ? sigdescr_np(sig) : NULL;

	if (result->rc == -ETIMEDOUT)
		snprintf(buf, size, "did not end within %u s", (result->timeout_ms + 999) / 1000);
	else if (result->rc == -ECANCELED)
		snprintf(buf, size, "was ended before it was done");
	else if (result->rc < 0)
		snprintf(buf, size, "cannot be run: %s", strerror(-result->rc));
	else if (name)
		snprintf(buf, size, "was killed by signal %d (%s)", sig, name);
	else
		snprintf(buf, size, "failed with status %d", result->exit_status);
	return buf;
}

int subprocess_check_exit(const struct subprocess_result *result, const char *program, struct err *err)
{
	const char *output = result->err_out ? result->err_out + strspn(result->err_out, " \t\r\n") : "";
	char text[128];

	if (result->rc == 0 && result->exit_status == 0)
		return 0;
	if (result->rc < 0)
		return err_set(err, -result->rc, "%s %s", program,
			       subprocess_describe_exit(result, text, sizeof(text)));
	if (*output && result->exit_status <= 128)
		return err_set(err, EIO, "%.*s", (int)strcspn(output, "\r\n"), output);
	return err_set(err, EIO, "%s %s%s%.*s", program, subprocess_describe_exit(result, text, sizeof(text)),
		       *output ? ": " : " and does not say why", (int)strcspn(output, "\r\n"), output);
}
