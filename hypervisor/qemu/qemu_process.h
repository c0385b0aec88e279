/* A QEMU process. It is started in its own session (setsid), so that it outlives the agent, with pid file, log and
 * sockets in its run directory; it is supervised by pidfd and found again after a restart of the agent. Callbacks are
 * called from the loop only, never from within a call, and not after qemu_process_free(). */
#pragma once

#include <sys/types.h>
#include <uv.h>

#include "lib/base/err.h"
#include "hypervisor/qemu/qmp.h"
#include "hypervisor/qemu/block_job.h"
#include "hypervisor/qemu/qemu_log.h"

/* The directory in the run directory where a QEMU that is not root can create files and sockets. */
#define QEMU_OWN_DIRECTORY "own"

struct qemu_process;
struct qemu_process_callbacks {
	void (*on_ready)(void *data, struct qemu_process *qp); /* both QMP sessions are up */
	void (*on_event)(void *data, struct qemu_process *qp, const char *event, json_t *event_data);
	/* The process has ended. exit_status: as wait(2) gave it, or -1 if it was not our child (adopted). log_tail:
	 * a quote of its log, for people. qp stays valid until qemu_process_free(). */
	void (*on_exit)(void *data, struct qemu_process *qp, int exit_status, const char *log_tail);
	/* QMP failed while the process lives; it may be frozen by a stalled migration. Both sessions are retried as
	 * long as it lives, and on_ready is called when they are back. A new QEMU gets 30 s to answer or to exit. */
	void (*on_error)(void *data, struct qemu_process *qp, const struct err *err);
	/* As in struct qmp_callbacks, for the in-band session. Called from within the call that sends the command. */
	bool (*must_hold)(void *data, const char *command, const json_t *args, int fd);
};
struct qemu_process_options {
	char *const *argv;     /* from qemu_args_build() */
	const char *run_dir;   /* has to exist (0700) */
	const char *log_path;  /* is appended to, through QEMU_LOG_FIFO if run_dir has that */
	off_t log_start;       /* the log is quoted from this offset on */
	int memory_fd;	       /* becomes QEMU_MEMORY_FD if it is positive, and stays the caller's */
	const char *successor; /* static; as in struct qemu_args_host */
};
/* Creates the process, which executes QEMU after qemu_process_run(). Either fails at once, with the errno of open(2)
 * for the log or of pidfd_open(2), or with the errors of spawn_start() and pidfile_write(); or reports by callbacks. */
int qemu_process_create(uv_loop_t *loop, const struct qemu_process_options *o, const struct qemu_process_callbacks *cb,
			void *data, struct qemu_process **ret, struct err *err);
/* Gives a successor the names of the sockets and the pid file of its predecessor, which was killed, and exchanges
 * their callbacks. */
void qemu_process_swap(struct qemu_process *successor, struct qemu_process *predecessor);
/* Before qemu_process_adopt(): if the previous agent has decided for the successor with this prefix, but not swapped
 * it in, kills the predecessor and renames the files. */
void qemu_process_complete_swap(const char *run_dir, const char *prefix);
/* Removes the sockets and the pid file of a QEMU that has ended. prefix: that of a successor, or empty. */
void qemu_process_remove_files(const char *run_dir, const char *prefix);
/* Lets the process execute QEMU. May be called repeatedly. */
void qemu_process_run(struct qemu_process *qp);
/* Returns log_start for a QEMU whose helpers are started next. */
off_t qemu_process_log_size(const char *log_path);
/* Reads what this QEMU and its helpers have written; see qemu_log_quote(). Empty: nothing. */
void qemu_process_quote_log(const struct qemu_process *qp, bool warnings, char ret[QEMU_QUOTE_BYTES]);
/* Appends the errors in its log to the text, if there are any. Cannot fail. */
void qemu_process_add_log_to_error(const struct qemu_process *qp, struct err *err);
/* Finds a running QEMU by run_dir/pid; see pidfile.h. -ESRCH: there is none. Also fails like pidfile_find_process(). */
int qemu_process_adopt(uv_loop_t *loop, const char *run_dir, const char *log_path,
		       const struct qemu_process_callbacks *cb, void *data, struct qemu_process **ret, struct err *err);
/* Gives a QEMU that has just been started at least this long to answer. */
void qemu_process_extend_qmp_timeout(struct qemu_process *qp, uint64_t ms);
struct qmp *qemu_process_qmp(struct qemu_process *qp); /* NULL until ready, and while a session is lost */
/* Returns the out-of-band session, or NULL until it is up. It may work while the other one is frozen. QEMU keeps a copy
 * of our end, so that a restarted agent can continue the session: a frozen QEMU does not negotiate a new one. */
struct qmp *qemu_process_qmp_oob(struct qemu_process *qp);
/* Returns its block jobs, borrowed. They are updated before on_event is called. */
struct block_jobs *qemu_process_get_block_jobs(struct qemu_process *qp);
pid_t qemu_process_pid(const struct qemu_process *qp);
const char *qemu_process_run_dir(const struct qemu_process *qp); /* borrowed */
bool qemu_process_alive(const struct qemu_process *qp);
/* Whether its QMP session is open right now, even if the loop has not seen an end yet. */
bool qemu_process_is_responsive(struct qemu_process *qp);
/* Finds one of QEMU's sockets, such as one that it got from an earlier agent: calls is_it for a copy of each until it
 * returns true. The caller owns that copy. -ENOENT: none fits; -EPERM: no right to copy them. */
int qemu_process_dup_matching_socket(const struct qemu_process *qp, bool (*is_it)(int fd, void *data), void *data);
/* Sends a signal by pidfd, so never to another process. -ESRCH: QEMU has ended; otherwise the errno of
 * pidfd_send_signal(2). */
int qemu_process_kill(struct qemu_process *qp, int signal);
/* Releases our side only; a living QEMU keeps running. If it has ended, removes its pid file and sockets. NULL is
 * allowed. */
void qemu_process_free(struct qemu_process *qp);
