#include "hypervisor/qemu/thread_suspend.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/wait.h>

static bool thread_has_name(pid_t process, const char *thread, const char *name)
{
	char path[300], line[32] = "";
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/task/%s/comm", (int)process, thread);
	if (!(file = fopen(path, "re")))
		return false;
	if (!fgets(line, sizeof(line), file))
		line[0] = '\0';
	fclose(file);
	line[strcspn(line, "\n")] = '\0';
	return !strcmp(line, name);
}

static pid_t find_thread_by_name(pid_t process, const char *name)
{
	struct dirent *entry;
	pid_t found = -ESRCH;
	char path[64];
	DIR *threads;

	snprintf(path, sizeof(path), "/proc/%d/task", (int)process);
	if (!(threads = opendir(path)))
		return -ESRCH;
	while (found < 0 && (entry = readdir(threads)))
		if (atoi(entry->d_name) > 0 && thread_has_name(process, entry->d_name, name))
			found = atoi(entry->d_name);
	closedir(threads);
	return found;
}

pid_t thread_suspend(pid_t process, const char *name)
{
	pid_t thread = find_thread_by_name(process, name), stopped;
	int status;

	if (thread < 0)
		return thread;
	if (ptrace(PTRACE_SEIZE, thread, NULL, NULL) < 0)
		return -errno;
	ptrace(PTRACE_INTERRUPT, thread, NULL, NULL);
	do
		stopped = waitpid(thread, &status, __WALL);
	while (stopped < 0 && errno == EINTR);
	/* It may have ended in the meantime. */
	return stopped == thread && WIFSTOPPED(status) ? thread : -ESRCH;
}

void thread_resume(pid_t thread)
{
	if (thread > 0)
		ptrace(PTRACE_DETACH, thread, NULL, NULL);
}
