/* Creates processes. No other file calls fork() or exec(); tools/check-style enforces that. It needs only the C
 * library. lib/base/subprocess.h adds a deadline and captured output on a libuv loop. */
#pragma once

#include <stddef.h>
#include <sys/types.h>

#include "lib/base/err.h"

#define SPAWN_FDS_MAX 8
#define SPAWN_DEV_NULL (-1)
/* Initializes fds and n_fds of the options: SPAWN_FDS(SPAWN_DEV_NULL, log, log) */
#define SPAWN_FDS(...) .fds = {__VA_ARGS__}, .n_fds = sizeof((int[]){__VA_ARGS__}) / sizeof(int)
#define SPAWN_INHERIT_STDIO SPAWN_FDS(0, 1, 2)

struct spawn_user {
	uid_t uid;
	gid_t gid;
	gid_t supplementary_gid; /* 0: none */
};

/* By default a program has /dev/null as its standard streams and no other descriptor. No signal is blocked or ignored.
 * It does not inherit a daemon's protection from the OOM killer. */
struct spawn_options {
	const char *const *argv;
	const char *program;	/* NULL: argv[0]. Without a slash it is searched in the PATH of env. */
	const char *const *env; /* NULL: inherited */
	int fds[SPAWN_FDS_MAX]; /* fds[i] becomes the program's descriptor i, and stays open in the caller */
	size_t n_fds;
	bool inherit_fds;	       /* it also gets the caller's other descriptors, unless they are close-on-exec */
	bool new_session;	       /* and so a new process group, without a controlling terminal */
	bool daemon;		       /* a new session, and not a child of the caller, which must not wait for it */
	int namespaces;		       /* CLONE_NEW* flags; not CLONE_NEWPID for a daemon */
	const struct spawn_user *user; /* NULL: the caller's */
	bool no_new_privileges;	       /* setuid programs and file capabilities have no effect */
	int parent_death_signal;       /* sent to it when the calling thread ends; 0: none. Not for a daemon. */
	/* Optional. Runs in the new process and its namespaces, still with the caller's descriptors and user. It must
	 * not allocate or lock. Returns NULL, or with errno set a string literal that names the failed step: "mount
	 * /tmp". */
	const char *(*setup)(const void *data);
	const void *setup_data;
	/* Optional. Receives a descriptor, and the process waits before it executes the program, until that is passed
	 * to spawn_open_gate() or closed. So it can be put into a control group first. If the program cannot be
	 * executed, the process says why on its standard error, and exits with 127. */
	int *ret_gate;
};

/* Starts a program, and returns when it has been executed. Unless it is a daemon, the caller must reap it; for that
 * SIGCHLD is no longer ignored. ret may be NULL. Thread-safe. After an error no process remains. -ENOENT: there is no
 * such program; -EACCES: it is not executable; -EPERM: user or namespaces need privileges; -EBADF: one of fds is not
 * open; -EAGAIN, -ENOMEM, -EMFILE: out of resources; or the errno of setup(). */
int spawn_start(const struct spawn_options *options, pid_t *ret, struct err *err);
/* Lets a process with ret_gate continue, and closes the descriptor. */
void spawn_open_gate(int gate);
/* Takes that protection from a process that has inherited it. */
void spawn_reset_oom_score(pid_t pid);
/* Blocks until a child has ended, and reaps it. Returns its wait status (0: success; see waitpid(2)), or -ECHILD. */
int spawn_wait(pid_t pid);
/* Starts a program and waits for it. Returns its wait status. Fails like spawn_start() or spawn_wait(). */
int spawn_run(const struct spawn_options *options, struct err *err);
/* Returns this process's environment, with the NULL-terminated settings (NAME=VALUE) added or replaced. The caller
 * frees the array; the strings are borrowed. */
const char **spawn_extend_environment(const char *const *settings);
/* Runs a function in a child that inherits everything, and exits with the function's result. No other thread may hold a
 * lock that the function needs. Returns the pid, or -EAGAIN or -ENOMEM with errno set. */
pid_t spawn_function_in_child(int (*function)(void *data), void *data);
/* Replaces this process by a program, which is searched in PATH. Returns only on failure: -ENOENT, -EACCES. */
int spawn_exec_in_place(const char *const *argv);
