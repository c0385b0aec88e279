/* Stops a single thread of another process, as a debugger does, while its other threads run: the only way to avoid a
 * race in QEMU (migrate/source_recovery.c). The thread continues when the process that stopped it ends. */
#pragma once

#include <sys/types.h>

/* Stops the first thread of the process with this name, and returns its id. -ESRCH: there is none; -EPERM: no right to
 * debug the process. */
pid_t thread_suspend(pid_t process, const char *name);
/* Lets the thread continue. Only the thread that called thread_suspend() can do it. An id <= 0 is ignored. */
void thread_resume(pid_t thread);
