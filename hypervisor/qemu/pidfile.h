/* The pid file of a QEMU: "PID STARTTIME". The start time (field 22 of /proc/PID/stat, clock ticks since boot)
 * distinguishes our process from one that got the same pid later. The binary would not do: `qemu_binary` may be a
 * script that executes QEMU. */
#pragma once

#include <sys/types.h>

#include "lib/base/err.h"

/* Writes the pid and the start time of a process. -ESRCH or -ENOENT: it has ended; -EIO: its file in /proc is invalid.
 * Also fails like atomic_file_write(). */
int pidfile_write(const char *path, pid_t pid, struct err *err);
/* Finds the process. -ESRCH: there is no file or process, or the pid belongs to another process (the text says which).
 * The pid stays valid as long as the caller keeps *ret_pidfd open, which was opened before the check. Also fails like
 * atomic_file_read(). */
int pidfile_find_process(const char *path, pid_t *ret_pid, int *ret_pidfd, struct err *err);
