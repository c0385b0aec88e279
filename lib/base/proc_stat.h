/* Reads the state of a process or thread from its stat file, proc(5). Called often, so it does not use stdio. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct proc_stat {
	bool busy;	 /* runs, or waits for a CPU */
	uint64_t cpu_ns; /* user and system time, in the kernel's ticks */
	unsigned cpu;	 /* CPU that it last ran on */
};

/* Reads the statistics of a thread from /proc. thread 0: the whole process. -ESRCH if it has ended or the file is
 * invalid; ret is unchanged then. */
int proc_stat_read(pid_t pid, pid_t thread, struct proc_stat *ret);
/* Parses the text of such a file. -EINVAL: the text has another format. */
int proc_stat_parse(const char *text, struct proc_stat *ret);
