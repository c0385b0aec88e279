#include "lib/base/proc_stat.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

/* The fields' numbers in proc(5), from 1. */
enum { FIELD_STATE = 3, FIELD_USER = 14, FIELD_SYSTEM = 15, FIELD_PROCESSOR = 39 };

int proc_stat_parse(const char *text, struct proc_stat *ret)
{
	/* The name, field 2, can contain anything, including brackets and spaces. */
	const char *at = strrchr(text, ')');
	uint64_t ticks = 0;

	if (!at || at[1] != ' ' || at[2] == '\0')
		return -EINVAL;
	bool busy = at[2] == 'R';
	at += 3;
	for (int field = FIELD_STATE + 1; field <= FIELD_PROCESSOR; field++) {
		char *end;
		uint64_t value = strtoull(at, &end, 10);
		if (end == at)
			return -EINVAL;
		at = end;
		if (field == FIELD_USER || field == FIELD_SYSTEM)
			ticks += value;
		if (field == FIELD_PROCESSOR)
			*ret = (struct proc_stat){busy, ticks * (1000000000u / (uint64_t)sysconf(_SC_CLK_TCK)),
						  (unsigned)value};
	}
	return 0;
}

int proc_stat_read(pid_t pid, pid_t thread, struct proc_stat *ret)
{
	char path[64], text[1024];

	if (thread == 0)
		snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	else
		snprintf(path, sizeof(path), "/proc/%d/task/%d/stat", (int)pid, (int)thread);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, text, sizeof(text) - 1) : -1;
	if (n <= 0)
		return -ESRCH;
	text[n] = '\0';
	return proc_stat_parse(text, ret) < 0 ? -ESRCH : 0;
}
