#include "lib/base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"

#define STDIO_FDS 3
#define EXIT_NOT_EXECUTED 127

/* The child sends one through a close-on-exec socket just before exec(), and one if it fails. The socket is also the
 * gate. */
struct report {
	pid_t pid;
	int error;
	const char *step; /* a literal, which has the same address in the parent; NULL: exec() */
};

/* ---- the child: only system calls, because another thread may have held a lock during the fork ---- */

[[noreturn]] static void child_fail(int report_fd, const char *step)
{
	const struct report report = {.error = errno ?: EIO, .step = step};

	(void)!write(report_fd, &report, sizeof(report));
	_exit(EXIT_NOT_EXECUTED);
}

/* Duplicates all descriptors to higher numbers first, because one may have the number that another one is to get. */
static int child_set_fds(const struct spawn_options *o, int *report_fd)
{
	const int n = o->n_fds > STDIO_FDS ? (int)o->n_fds : STDIO_FDS;
	int high[SPAWN_FDS_MAX], fd = fcntl(*report_fd, F_DUPFD_CLOEXEC, n + 1);

	if (fd < 0)
		return -1;
	*report_fd = fd;
	for (int i = 0; i < n; i++) {
		fd = i < (int)o->n_fds && o->fds[i] != SPAWN_DEV_NULL ? o->fds[i]
								      : open("/dev/null", O_RDWR | O_CLOEXEC);
		if (fd < 0 || (high[i] = fcntl(fd, F_DUPFD_CLOEXEC, n)) < 0)
			return -1;
	}
	for (int i = 0; i < n; i++)
		if (dup2(high[i], i) < 0)
			return -1;
	if (o->inherit_fds)
		return 0;
	if (dup3(*report_fd, n, O_CLOEXEC) < 0)
		return -1;
	*report_fd = n;
	closefrom(n + 1);
	return 0;
}

/* The wrappers of the C library would try to change the parent's threads, too. */
static int child_set_user(const struct spawn_user *user)
{
	if (syscall(SYS_setgroups, user->supplementary_gid != 0, &user->supplementary_gid) < 0 ||
	    syscall(SYS_setresgid, user->gid, user->gid, user->gid) < 0)
		return -1;
	return (int)syscall(SYS_setresuid, user->uid, user->uid, user->uid);
}

/* From glibc 2.41 on, signal() and sigaction() take a lock for SIGABRT, which a thread holds while it forks. */
static void child_reset_signals(void)
{
	static const struct sigaction by_default; /* all zeros, also in the kernel's smaller layout */
	sigset_t none;

	for (int sig = 1; sig < NSIG; sig++)
		syscall(SYS_rt_sigaction, sig, &by_default, NULL, NSIG / 8);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

static void reset_oom_score(const char *path)
{
	const int fd = open(path, O_RDWR | O_CLOEXEC);
	char sign;

	if (fd < 0)
		return;
	if (read(fd, &sign, 1) == 1 && sign == '-')
		(void)!write(fd, "0", 1);
	close(fd);
}

static void child_wait_at_gate(int report_fd)
{
	char byte;

	shutdown(report_fd, SHUT_WR);
	(void)!TEMP_FAILURE_RETRY(read(report_fd, &byte, 1));
}

/* Behind the gate the parent reads no reports. */
[[noreturn]] static void child_print_exec_error(const char *program)
{
	const char *texts[] = {"cannot run ", program, ": ", strerrordesc_np(errno) ?: "unknown error",
			       errno == ENOENT ? ": is its package installed?\n" : "\n"};
	struct iovec parts[sizeof(texts) / sizeof(texts[0])];

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		parts[i] = (struct iovec){(void *)texts[i], strlen(texts[i])};
	(void)!writev(STDERR_FILENO, parts, sizeof(parts) / sizeof(parts[0]));
	_exit(EXIT_NOT_EXECUTED);
}

[[noreturn]] static void child_run(const struct spawn_options *o, int report_fd)
{
	const pid_t grandchild = o->daemon ? _Fork() : 0;
	const struct report ready = {.pid = getpid()};
	const char *step;

	if (grandchild < 0)
		child_fail(report_fd, "fork");
	if (grandchild > 0)
		_exit(0);
	if ((o->new_session || o->daemon) && setsid() < 0)
		child_fail(report_fd, "create a session");
	reset_oom_score("/proc/self/oom_score_adj");
	if (o->setup && (step = o->setup(o->setup_data)))
		child_fail(report_fd, step);
	if (child_set_fds(o, &report_fd) < 0)
		child_fail(report_fd, "pass its file descriptors");
	if (o->user && child_set_user(o->user) < 0)
		child_fail(report_fd, "change the user");
	if (o->no_new_privileges && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
		child_fail(report_fd, "give up privileges");
	/* A change of the user clears this setting. If the parent has died before it, the write fails. */
	if (o->parent_death_signal && prctl(PR_SET_PDEATHSIG, o->parent_death_signal) < 0)
		child_fail(report_fd, "set the parent death signal");
	if (write(report_fd, &ready, sizeof(ready)) < 0)
		_exit(EXIT_NOT_EXECUTED);
	child_reset_signals();
	if (o->ret_gate)
		child_wait_at_gate(report_fd);
	if (o->env)
		environ = (char **)o->env;
	execvp(o->program ?: o->argv[0], (char *const *)o->argv);
	if (o->ret_gate)
		child_print_exec_error(o->argv[0]);
	child_fail(report_fd, NULL);
}

/* ---- the parent ---- */

/* The kernel discards the exit status of children while SIGCHLD is ignored, which a program may have inherited. */
static void stop_ignoring_sigchld(void)
{
	struct sigaction action;

	if (sigaction(SIGCHLD, NULL, &action) == 0 && action.sa_handler == SIG_IGN)
		signal(SIGCHLD, SIG_DFL);
}

/* Returns the pid or a negative errno. Signals are blocked, so that the parent's handlers never run in the child. */
static pid_t fork_child_process(const struct spawn_options *o, const int report_fds[2])
{
	sigset_t all, before;
	pid_t pid;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = o->namespaces ? (pid_t)syscall(SYS_clone, SIGCHLD | o->namespaces, 0, 0, 0, 0) : _Fork();
	if (pid == 0) {
		close(report_fds[0]);
		child_run(o, report_fds[1]);
	}
	pid = pid < 0 ? -errno : pid;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return pid;
}

static int set_spawn_error(const struct spawn_options *o, int error, const char *step, struct err *err)
{
	if (step)
		return err_set(err, error, "cannot run %s: cannot %s: %s", o->argv[0], step, strerror(error));
	return err_set(err, error, "cannot run %s: %s%s", o->argv[0], strerror(error),
		       error == ENOENT ? ": is its package installed?" : "");
}

int spawn_start(const struct spawn_options *options, pid_t *ret, struct err *err)
{
	struct report last = {.error = ESRCH, .step = "prepare its process"}; /* if it is killed before it reports */
	int report_fds[2];
	pid_t child;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, report_fds) < 0)
		return set_spawn_error(options, errno, "create a socket", err);
	stop_ignoring_sigchld();
	child = fork_child_process(options, report_fds);
	close(report_fds[1]);
	while (TEMP_FAILURE_RETRY(read(report_fds[0], &last, sizeof(last))) > 0)
		;
	if (options->ret_gate && !last.error)
		*options->ret_gate = report_fds[0];
	else
		close(report_fds[0]);
	if (child < 0)
		return set_spawn_error(options, -child, "create a process", err);
	if (options->daemon || last.error)
		spawn_wait(child);
	if (last.error)
		return set_spawn_error(options, last.error, last.step, err);
	if (ret)
		*ret = options->daemon ? last.pid : child;
	return 0;
}

void spawn_open_gate(int gate)
{
	/* Also reaches the process if another child still has a copy of the descriptor. */
	shutdown(gate, SHUT_WR);
	close(gate);
}

void spawn_reset_oom_score(pid_t pid)
{
	char path[64];

	snprintf(path, sizeof(path), "/proc/%d/oom_score_adj", (int)pid);
	reset_oom_score(path);
}

int spawn_wait(pid_t pid)
{
	int status;

	return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0 ? -errno : status;
}

int spawn_run(const struct spawn_options *options, struct err *err)
{
	pid_t pid = 0;
	int rc = spawn_start(options, &pid, err);

	if (rc < 0)
		return rc;
	rc = spawn_wait(pid);
	return rc < 0 ? set_spawn_error(options, -rc, "wait for it", err) : rc;
}

const char **spawn_extend_environment(const char *const *settings)
{
	struct buf env = {0};

	for (char **variable = environ; *variable; variable++) {
		const char *const *setting = settings;

		while (*setting && strncmp(*setting, *variable, strcspn(*setting, "=") + 1) != 0)
			setting++;
		if (!*setting)
			buf_append(&env, variable, sizeof(*variable));
	}
	do
		buf_append(&env, settings, sizeof(*settings));
	while (*settings++);
	return (const char **)env.data;
}

pid_t spawn_function_in_child(int (*function)(void *data), void *data)
{
	pid_t pid = fork();

	if (pid == 0)
		_exit(function(data));
	return pid < 0 ? -errno : pid;
}

int spawn_exec_in_place(const char *const *argv)
{
	execvp(argv[0], (char *const *)argv);
	return -errno;
}
