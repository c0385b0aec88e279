#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"
#include "hypervisor/qemu/pidfile.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_process.h"
#include "lib/base/write_all.h"
#include "lib/sandbox/log_writer.h"

#define QMP_READY_TIMEOUT_MS 30000 /* preallocation of much memory comes before the first QMP greeting */
#define QMP_TIMEOUT_MS 5000	   /* once it has started, QEMU answers at once, or is frozen */
#define QMP_RETRY_MS 1000
#define QMP_LOST_GRACE_MS 500	   /* a dying QEMU closes its sockets before its pidfd says so */
#define LOG_TAIL_BYTES (256 << 10) /* more than the longest command line */
#define OOB_FD "gantry-oob"
#define FDS_MAX 4096

static_assert(QEMU_NBD_OPEN_TIMEOUT_S * 1000 < QMP_READY_TIMEOUT_MS, "QEMU must have time to name the absent server");

enum session { SESSION_MAIN, SESSION_OOB, SESSION_COUNT };
static const char *const session_file[] = {"qmp.sock", "oob.sock"};
/* The pid file is renamed last. */
static const char *const run_files[] = {"qmp.sock",	      "oob.sock",      "console.sock", "agent.sock",
					QEMU_XENSTORE_SOCKET, QEMU_VNC_SOCKET, "pid"};

struct session_slot {
	struct qemu_process *owner;
	struct qmp *qmp; /* NULL: none, or closed */
	bool ready, had_session;
};

struct qemu_process {
	uv_loop_t *loop;
	struct qemu_process_callbacks cb; /* all NULL once freed by its owner */
	void *data;
	char *run_dir, *log_path;
	const char *prefix; /* of the names of run_files */
	off_t log_start;
	pid_t pid;
	int pidfd;
	int gate; /* the process waits for it before it executes QEMU; -1: not any more */
	bool is_child, exited, released, ready_reported, error_reported;
	bool oob_kept; /* QEMU holds a copy of our end of the out-of-band session */
	struct session_slot sessions[SESSION_COUNT];
	struct block_jobs block_jobs;
	uv_poll_t poll;
	uv_timer_t retry;
	int open_handles;	   /* poll, retry and living sessions: the last one frees */
	uint64_t patient_until_ms; /* a silent QEMU is not reported before; 0 once it has answered */
	struct err error;
};

static void qemu_process_unref(struct qemu_process *qp)
{
	if (--qp->open_handles > 0)
		return;
	if (qp->pidfd >= 0)
		close(qp->pidfd);
	if (qp->gate >= 0)
		close(qp->gate);
	free(qp->run_dir);
	free(qp->log_path);
	free(qp);
}

static void on_qemu_process_handle_closed(uv_handle_t *handle)
{
	qemu_process_unref(handle->data);
}

/* ---- QMP sessions ---- */

static void open_qmp_sessions(struct qemu_process *qp);

static void on_qmp_reconnect_timer(uv_timer_t *timer)
{
	struct qemu_process *qp = timer->data;

	if (qp->exited || qp->released)
		return;
	if (!qp->error_reported && uv_now(qp->loop) >= qp->patient_until_ms) {
		qp->error_reported = true;
		if (qp->cb.on_error)
			qp->cb.on_error(qp->data, qp, &qp->error);
		if (qp->released)
			return;
	}
	open_qmp_sessions(qp);
}

/* QEMU closes the old copy when it gets a new one with the same name. */
static void store_oob_qmp_fd_in_qemu(struct qemu_process *qp)
{
	int fd = qmp_socket_fd(qp->sessions[SESSION_OOB].qmp);

	if (!qp->oob_kept && fd >= 0)
		qp->oob_kept = qmp_send_fd(qp->sessions[SESSION_MAIN].qmp, OOB_FD, fd, NULL, NULL) == 0;
}

static void on_qmp_ready(void *data, struct qmp *qmp)
{
	struct session_slot *slot = data;
	struct qemu_process *qp = slot->owner;

	slot->ready = true;
	if (slot == &qp->sessions[SESSION_OOB])
		qp->oob_kept = false;
	else
		block_jobs_attach_qmp(&qp->block_jobs, qmp, qp->is_child && !slot->had_session);
	slot->had_session = true;
	if (!qp->sessions[SESSION_MAIN].ready || !qp->sessions[SESSION_OOB].ready)
		return;
	store_oob_qmp_fd_in_qemu(qp);
	qp->error_reported = false;
	qp->patient_until_ms = 0;
	if (qp->cb.on_ready)
		qp->cb.on_ready(qp->data, qp);
}

static void on_qmp_event(void *data, struct qmp *qmp, const char *event, json_t *event_data)
{
	struct session_slot *slot = data;
	struct qemu_process *qp = slot->owner;

	/* Both sessions get all events. Those of the in-band session are in order with its replies. */
	if (slot != &qp->sessions[SESSION_MAIN])
		return;
	block_jobs_on_event(&qp->block_jobs, event, event_data);
	if (qp->cb.on_event)
		qp->cb.on_event(qp->data, qp, event, event_data);
}

static bool must_hold_qmp_command(void *data, const char *command, const json_t *args, int fd)
{
	const struct session_slot *slot = data;
	const struct qemu_process *qp = slot->owner;

	return slot == &qp->sessions[SESSION_MAIN] && qp->cb.must_hold && qp->cb.must_hold(qp->data, command, args, fd);
}

static void on_qmp_closed(void *data, int rc, const struct err *err)
{
	struct session_slot *slot = data;
	struct qemu_process *qp = slot->owner;

	slot->qmp = NULL;
	slot->ready = false;
	if (slot == &qp->sessions[SESSION_MAIN])
		block_jobs_detach_qmp(&qp->block_jobs);
	if (!qp->released && !qp->exited) {
		if (rc < 0)
			qp->error = *err;
		uv_timer_start(&qp->retry, on_qmp_reconnect_timer,
			       qp->error_reported ? QMP_RETRY_MS : QMP_LOST_GRACE_MS, 0);
	}
	qemu_process_unref(qp);
}

/* A socket that was renamed keeps its address. data: the run directory. */
static bool is_oob_qmp_client_socket(int fd, void *data)
{
	struct sockaddr_un peer = {0};
	socklen_t len = sizeof(peer) - 1;

	return getpeername(fd, (struct sockaddr *)&peer, &len) == 0 && peer.sun_family == AF_UNIX &&
	       strncmp(peer.sun_path, data, strlen(data)) == 0 && strstr(peer.sun_path, session_file[SESSION_OOB]);
}

static void qmp_socket_path(const struct session_slot *slot, char ret[PATH_MAX])
{
	snprintf(ret, PATH_MAX, "%s/%s%s", slot->owner->run_dir, slot->owner->prefix,
		 session_file[slot - slot->owner->sessions]);
}

/* A starting QEMU keeps its first connections, however long it preallocates: see QEMU_MONITOR_SOCKET_OPTIONS. */
static bool is_qemu_starting(void *data)
{
	const struct session_slot *slot = data;

	return uv_now(slot->owner->loop) < slot->owner->patient_until_ms;
}

static int open_qmp_session(struct qemu_process *qp, enum session i, const struct qmp_callbacks *callbacks)
{
	struct session_slot *slot = &qp->sessions[i];
	char path[PATH_MAX];
	int fd = -ENOENT;

	qmp_socket_path(slot, path);
	if (i == SESSION_OOB && !qp->is_child)
		fd = qemu_process_dup_matching_socket(qp, is_oob_qmp_client_socket, qp->run_dir);
	if (fd >= 0)
		return qmp_adopt_session_fd(qp->loop, fd, path, callbacks, slot, &slot->qmp, &qp->error);
	return qmp_connect(qp->loop, path, QMP_TIMEOUT_MS, i == SESSION_OOB, callbacks, slot, &slot->qmp, &qp->error);
}

static void open_qmp_sessions(struct qemu_process *qp)
{
	static const struct qmp_callbacks callbacks = {.keep_waiting = is_qemu_starting,
						       .must_hold = must_hold_qmp_command,
						       .on_ready = on_qmp_ready,
						       .on_event = on_qmp_event,
						       .on_close = on_qmp_closed};

	for (int i = 0; i < SESSION_COUNT; i++) {
		if (qp->sessions[i].qmp)
			continue;
		if (open_qmp_session(qp, i, &callbacks) < 0)
			uv_timer_start(&qp->retry, on_qmp_reconnect_timer, QMP_RETRY_MS, 0);
		else
			qp->open_handles++;
	}
}

static void close_qmp_sessions(struct qemu_process *qp)
{
	for (int i = 0; i < SESSION_COUNT; i++)
		if (qp->sessions[i].qmp)
			qmp_close(qp->sessions[i].qmp);
}

/* ---- the end of the process ---- */

static int open_flushed_qemu_log(const struct qemu_process *qp)
{
	_cleanup_free_ char *fifo = str_printf("%s/" QEMU_LOG_FIFO, qp->run_dir);

	log_writer_flush(fifo);
	return open(qp->log_path, O_RDONLY | O_CLOEXEC);
}

void qemu_process_quote_log(const struct qemu_process *qp, bool warnings, char ret[QEMU_QUOTE_BYTES])
{
	_cleanup_close_ int fd = open_flushed_qemu_log(qp);
	_cleanup_free_ char *tail = mem_alloc(LOG_TAIL_BYTES + 1);
	off_t size = fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
	off_t start = size < qp->log_start ? 0 : qp->log_start; /* it may have been rotated */
	off_t from = size - start > LOG_TAIL_BYTES ? size - LOG_TAIL_BYTES : start;
	char *lines = tail;

	if (size > from && pread(fd, tail, LOG_TAIL_BYTES, from) > 0 && from > start)
		lines = strchrnul(tail, '\n');
	/* The log has the output of earlier QEMUs, too. */
	for (char *at = lines; !qp->is_child && (at = strstr(at, "\n" QEMU_LOG_STARTING)); at++)
		lines = at;
	qemu_log_quote(lines, warnings, ret);
}

void qemu_process_add_log_to_error(const struct qemu_process *qp, struct err *err)
{
	char errors[QEMU_QUOTE_BYTES];

	qemu_process_quote_log(qp, false, errors);
	if (*errors)
		err_set(err, EIO, "%.150s; QEMU's last output: %s", err->text, errors);
}

static int reap_qemu_process(struct qemu_process *qp)
{
	int status = -1;

	if (qp->is_child && waitpid(qp->pid, &status, WNOHANG) != qp->pid)
		status = -1;
	return status;
}

static void on_qemu_process_exit(uv_poll_t *poll, int status, int events)
{
	struct qemu_process *qp = poll->data;
	char tail[QEMU_QUOTE_BYTES];
	int exit_status;

	qp->exited = true;
	exit_status = reap_qemu_process(qp);
	uv_poll_stop(poll);
	uv_timer_stop(&qp->retry);
	close_qmp_sessions(qp);
	qemu_process_quote_log(qp, true, tail);
	if (qp->cb.on_exit)
		qp->cb.on_exit(qp->data, qp, exit_status, tail);
}

/* ---- start and adopt ---- */

static void supervise_qemu_process(struct qemu_process *qp)
{
	/* uv_poll_init fails only for bad or doubly watched descriptors: a bug. */
	int rc = uv_poll_init(qp->loop, &qp->poll, qp->pidfd);

	if (rc < 0)
		abort();
	qp->poll.data = qp;
	uv_poll_start(&qp->poll, UV_READABLE, on_qemu_process_exit);
	uv_timer_init(qp->loop, &qp->retry);
	qp->retry.data = qp;
	qp->open_handles = 2;
	open_qmp_sessions(qp);
}

static struct qemu_process *qemu_process_new(uv_loop_t *loop, const char *run_dir, const char *log_path,
					     const struct qemu_process_callbacks *cb, void *data)
{
	struct qemu_process *qp = mem_alloc(sizeof(*qp));

	qp->loop = loop;
	qp->run_dir = str_dup(run_dir);
	qp->log_path = str_dup(log_path);
	qp->prefix = "";
	qp->cb = *cb;
	qp->data = data;
	qp->pidfd = qp->gate = -1;
	for (int i = 0; i < SESSION_COUNT; i++)
		qp->sessions[i].owner = qp;
	return qp;
}

static void free_unsupervised_qemu_process(struct qemu_process *qp)
{
	qp->open_handles = 1;
	qemu_process_unref(qp);
}

/* Writes the command as one line and at once, because helpers may write to the log, too. */
static int open_qemu_log(const char *run_dir, const char *path, char *const *argv)
{
	_cleanup_free_ char *fifo = str_printf("%s/" QEMU_LOG_FIFO, run_dir);
	int fd = open(access(fifo, F_OK) == 0 ? fifo : path, O_WRONLY | O_CREAT | O_NONBLOCK | O_CLOEXEC, 0600);
	struct buf line = {0};

	if (fd < 0)
		return -errno;
	fcntl(fd, F_SETFL, O_APPEND); /* only the opening must not wait for a reader */
	for (int i = 0; argv[i]; i++)
		buf_printf(&line, "%s%s", i ? " " : QEMU_LOG_STARTING, argv[i]);
	for (uint8_t *at; (at = memchr(line.data, '\n', line.len));)
		*at = ' ';
	buf_append(&line, "\n", 1);
	(void)write_all(fd, line.data, line.len);
	buf_free(&line);
	return fd;
}

void qemu_process_remove_files(const char *run_dir, const char *prefix)
{
	char path[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(run_files); i++) {
		snprintf(path, sizeof(path), "%s/%s%s", run_dir, prefix, run_files[i]);
		unlink(path);
	}
}

static bool has_qemu_exited(pid_t pid)
{
	siginfo_t info = {0};

	return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid == pid;
}

off_t qemu_process_log_size(const char *log_path)
{
	struct stat st;

	return stat(log_path, &st) == 0 ? st.st_size : 0;
}

int qemu_process_create(uv_loop_t *loop, const struct qemu_process_options *o, const struct qemu_process_callbacks *cb,
			void *data, struct qemu_process **ret, struct err *err)
{
	_cleanup_close_ int log_fd = -1;
	struct qemu_process *qp;
	char path[PATH_MAX];
	int rc;

	log_fd = open_qemu_log(o->run_dir, o->log_path, o->argv);
	if (log_fd < 0)
		return err_set(err, -log_fd, "log %s: %s", o->log_path, strerror(-log_fd));
	qp = qemu_process_new(loop, o->run_dir, o->log_path, cb, data);
	qp->prefix = o->successor ?: "";
	qp->log_start = o->log_start;
	qp->is_child = true;
	/* We would connect to the sockets of an earlier QEMU before the new one listens. */
	qemu_process_remove_files(qp->run_dir, qp->prefix);
	/* QEMU outlives the agent. */
	const struct spawn_options options = {
		.argv = (const char *const *)o->argv,
		.fds = {SPAWN_DEV_NULL, log_fd,
			log_fd, [QEMU_TPM_FD] = SPAWN_DEV_NULL, [QEMU_MEMORY_FD] = o->memory_fd},
		.n_fds = (o->memory_fd > 0 ? QEMU_MEMORY_FD : STDERR_FILENO) + 1,
		.new_session = true,
		.ret_gate = &qp->gate};
	rc = spawn_start(&options, &qp->pid, err);
	if (rc < 0) {
		free_unsupervised_qemu_process(qp);
		return rc;
	}
	qp->pidfd = (int)syscall(SYS_pidfd_open, qp->pid, 0);
	rc = qp->pidfd < 0 ? err_set(err, errno, "pidfd of process %d: %s", (int)qp->pid, strerror(errno)) : 0;
	snprintf(path, sizeof(path), "%s/%spid", qp->run_dir, qp->prefix);
	if (rc == 0)
		rc = pidfile_write(path, qp->pid, err);
	/* Kill QEMU if it has no pid file: the next agent could not find it. If it has already exited, on_exit reports
	 * it. */
	if (rc < 0 && qp->pidfd >= 0 && has_qemu_exited(qp->pid))
		rc = 0;
	if (rc < 0) {
		kill(qp->pid, SIGKILL);
		spawn_wait(qp->pid);
		free_unsupervised_qemu_process(qp);
		return rc;
	}
	qemu_process_extend_qmp_timeout(qp, QMP_READY_TIMEOUT_MS);
	supervise_qemu_process(qp);
	*ret = qp;
	return 0;
}

void qemu_process_run(struct qemu_process *qp)
{
	if (qp->gate >= 0)
		spawn_open_gate(qp->gate);
	qp->gate = -1;
}

static void rename_successor_files(const char *run_dir, const char *prefix)
{
	for (size_t i = 0; i < ARRAY_SIZE(run_files); i++) {
		_cleanup_free_ char *from = str_printf("%s/%s%s", run_dir, prefix, run_files[i]);
		_cleanup_free_ char *to = str_printf("%s/%s", run_dir, run_files[i]);

		rename(from, to); /* not every QEMU has all of them */
	}
}

void qemu_process_swap(struct qemu_process *successor, struct qemu_process *predecessor)
{
	const struct qemu_process_callbacks callbacks = successor->cb;

	rename_successor_files(successor->run_dir, successor->prefix);
	predecessor->prefix = successor->prefix;
	successor->prefix = "";
	successor->cb = predecessor->cb;
	predecessor->cb = callbacks;
}

void qemu_process_complete_swap(const char *run_dir, const char *prefix)
{
	_cleanup_free_ char *successor = str_printf("%s/%spid", run_dir, prefix);
	_cleanup_free_ char *predecessor = str_printf("%s/pid", run_dir);
	_cleanup_close_ int pidfd = -1;
	struct err err;
	pid_t pid;

	if (access(successor, F_OK) < 0)
		return;
	if (pidfile_find_process(predecessor, &pid, &pidfd, &err) == 0)
		syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, NULL, 0);
	rename_successor_files(run_dir, prefix);
}

int qemu_process_adopt(uv_loop_t *loop, const char *run_dir, const char *log_path,
		       const struct qemu_process_callbacks *cb, void *data, struct qemu_process **ret, struct err *err)
{
	struct qemu_process *qp;
	char path[PATH_MAX];
	int pidfd, rc;
	pid_t pid;

	snprintf(path, sizeof(path), "%s/pid", run_dir);
	rc = pidfile_find_process(path, &pid, &pidfd, err);
	if (rc < 0)
		return rc;
	spawn_reset_oom_score(pid); /* if release 1.0 has started it */
	qp = qemu_process_new(loop, run_dir, log_path, cb, data);
	qp->pid = pid;
	qp->pidfd = pidfd;
	supervise_qemu_process(qp);
	*ret = qp;
	return 0;
}

void qemu_process_extend_qmp_timeout(struct qemu_process *qp, uint64_t ms)
{
	if (uv_now(qp->loop) + ms > qp->patient_until_ms)
		qp->patient_until_ms = uv_now(qp->loop) + ms;
}

struct qmp *qemu_process_qmp(struct qemu_process *qp)
{
	return qp->sessions[SESSION_MAIN].ready ? qp->sessions[SESSION_MAIN].qmp : NULL;
}

struct qmp *qemu_process_qmp_oob(struct qemu_process *qp)
{
	return qp->sessions[SESSION_OOB].ready ? qp->sessions[SESSION_OOB].qmp : NULL;
}

struct block_jobs *qemu_process_get_block_jobs(struct qemu_process *qp)
{
	return &qp->block_jobs;
}

pid_t qemu_process_pid(const struct qemu_process *qp)
{
	return qp->pid;
}

const char *qemu_process_run_dir(const struct qemu_process *qp)
{
	return qp->run_dir;
}

bool qemu_process_alive(const struct qemu_process *qp)
{
	return !qp->exited;
}

bool qemu_process_is_responsive(struct qemu_process *qp)
{
	struct qmp *qmp = qemu_process_qmp(qp);

	return qmp && poll(&(struct pollfd){.fd = qmp_socket_fd(qmp), .events = POLLRDHUP}, 1, 0) == 0;
}

/* Reads only the link in /proc: fstat() or close() of a disk on a dead NFS mount would block. */
static bool may_be_socket(int directory, const char *name)
{
	char target[sizeof("socket:")] = "";

	return readlinkat(directory, name, target, sizeof(target) - 1) < 0 ? errno == EACCES
									   : strcmp(target, "socket:") == 0;
}

int qemu_process_dup_matching_socket(const struct qemu_process *qp, bool (*is_it)(int fd, void *data), void *data)
{
	char path[64];
	struct dirent *entry;
	int found = -ENOENT;
	DIR *dir;

	snprintf(path, sizeof(path), "/proc/%d/fd", (int)qp->pid);
	if (!(dir = opendir(path)))
		return -errno;
	for (int n = 0; n < FDS_MAX && found < 0 && (entry = readdir(dir)); n++) {
		int fd;

		if (!may_be_socket(dirfd(dir), entry->d_name))
			continue;
		fd = (int)syscall(SYS_pidfd_getfd, qp->pidfd, atoi(entry->d_name), 0);
		if (fd >= 0 && is_it(fd, data))
			found = fd;
		else if (fd >= 0)
			close(fd);
		else if (errno == EPERM)
			found = -EPERM;
	}
	closedir(dir);
	return found;
}

int qemu_process_kill(struct qemu_process *qp, int signal)
{
	if (qp->exited)
		return -ESRCH;
	return syscall(SYS_pidfd_send_signal, qp->pidfd, signal, NULL, 0) < 0 ? -errno : 0;
}

void qemu_process_free(struct qemu_process *qp)
{
	if (!qp)
		return;
	qp->released = true;
	qp->cb = (struct qemu_process_callbacks){0};
	if (qp->exited)
		qemu_process_remove_files(qp->run_dir, qp->prefix);
	close_qmp_sessions(qp);
	uv_close((uv_handle_t *)&qp->poll, on_qemu_process_handle_closed);
	uv_close((uv_handle_t *)&qp->retry, on_qemu_process_handle_closed);
}
