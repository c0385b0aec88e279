/* Directories of a test's own. However its program ends, be it by SIGKILL, a moment later nothing is left: neither of
 * these directories nor of the processes that it started, whatever sessions they made for themselves (a QEMU outlives
 * its agent, as it should). */
#pragma once

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* In the environment of what the program starts: the directory that holds all of its directories. */
#define TEMP_DIR_MARK "GANTRY_TEST_DIR"

static inline int temp_dir__remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
	return remove(path);
}

static inline void temp_dir_remove(const char *directory)
{
	nftw(directory, temp_dir__remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* False if no process has the mark. */
static inline bool temp_dir__kill_marked(const char *mark)
{
	static char environment[1 << 17];
	DIR *processes = opendir("/proc");
	struct dirent *process;
	bool found = false;

	while (processes && (process = readdir(processes))) {
		char path[300];
		int fd;

		snprintf(path, sizeof(path), "/proc/%s/environ", process->d_name);
		fd = atoi(process->d_name) > 0 ? open(path, O_RDONLY) : -1;
		if (fd < 0)
			continue;
		ssize_t n = read(fd, environment, sizeof(environment));
		if (n > 0 && memmem(environment, (size_t)n, mark, strlen(mark) + 1))
			found |= kill(atoi(process->d_name), SIGKILL) == 0;
		close(fd);
	}
	closedir(processes);
	return found;
}

/* A process that waits for the end of this one, which alone has the other end of a pipe. */
static inline void temp_dir__guard(const char *directory)
{
	char mark[100], byte;
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		abort();
	switch (fork()) {
	case -1:
		abort();
	case 0:
		break;
	default:
		close(ends[0]);
		return;
	}
	setsid();
	dup2(ends[0], STDIN_FILENO);
	close_range(STDOUT_FILENO, ~0U, 0);
	while (read(STDIN_FILENO, &byte, 1) > 0)
		;
	snprintf(mark, sizeof(mark), TEMP_DIR_MARK "=%s", directory);
	while (temp_dir__kill_marked(mark))
		usleep(1000);
	temp_dir_remove(directory);
	_exit(0);
}

static inline void temp_dir_make(char *ret, size_t size)
{
	const char *base = getenv("TMPDIR");
	char all[60];

	if (!getenv(TEMP_DIR_MARK)) {
		snprintf(all, sizeof(all), "%s/gantry-XXXXXX", base && strlen(base) < 40 ? base : "/tmp");
		if (!mkdtemp(all) || setenv(TEMP_DIR_MARK, all, 1) < 0)
			abort();
		temp_dir__guard(all);
	}
	if ((size_t)snprintf(ret, size, "%s/XXXXXX", getenv(TEMP_DIR_MARK)) >= size || !mkdtemp(ret))
		abort();
}
