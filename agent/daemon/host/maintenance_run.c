/* The process that runs the administrator's steps, one after the other, until one fails. It does not depend on the
 * agent, which may be replaced meanwhile. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/daemon/host/maintenance.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/base/spawn.h"
#include "lib/cluster/condition.h"
#include "lib/pb/pb.h"

#define LOG_TAIL_BYTES 300

/* Skips files that editors and packages leave behind. */
static int is_maintenance_hook_file(const struct dirent *e)
{
	size_t len = strlen(e->d_name);

	return e->d_name[0] != '.' && e->d_name[len - 1] != '~' && !strstr(e->d_name, ".dpkg-");
}

static bool is_executable_file(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0;
}

/* Other files, such as a README, are not meant to run. */
static bool is_script(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char start[2];

	return fd >= 0 && pread(fd, start, sizeof(start), 0) == sizeof(start) &&
	       memcmp(start, "#!", sizeof(start)) == 0;
}

void maintenance_list_steps(Gantry__Host *ret)
{
	struct dirent **files;
	int n = scandir(PATH_MAINTENANCE, &files, is_maintenance_hook_file, alphasort);

	for (int i = 0; i < n; i++) {
		_cleanup_free_ char *path = str_printf(PATH_MAINTENANCE "/%s", files[i]->d_name);
		char name[CONDITION_MESSAGE_CHARS + 1];

		condition_clean_message(files[i]->d_name, name);
		free(files[i]);
		if (ret->n_maintenance_steps + ret->n_unexecutable_steps == LIMIT_MAINTENANCE_STEPS)
			continue;
		if (is_executable_file(path))
			pb_string_append(&ret->maintenance_steps, &ret->n_maintenance_steps, name);
		else if (is_script(path))
			pb_string_append(&ret->unexecutable_steps, &ret->n_unexecutable_steps, name);
	}
	if (n >= 0)
		free(files);
}

/* Lists the steps by name, without files that are not executable. A missing directory has none. */
static int list_maintenance_hooks(struct dirent ***ret)
{
	int n = scandir(PATH_MAINTENANCE, ret, is_maintenance_hook_file, alphasort), kept = 0;

	for (int i = 0; i < n; i++) {
		_cleanup_free_ char *path = str_printf(PATH_MAINTENANCE "/%s", (*ret)[i]->d_name);

		if (is_executable_file(path))
			(*ret)[kept++] = (*ret)[i];
		else
			free((*ret)[i]);
	}
	return kept;
}

/* Returns the exit status (waitpid), or -errno. */
static int run_maintenance_hook(const char *name, int log)
{
	_cleanup_free_ char *path = str_printf(PATH_MAINTENANCE "/%s", name);
	const char *argv[] = {path, NULL};

	dprintf(log, "---- %s\n", name);
	return spawn_run(&(struct spawn_options){.argv = argv, SPAWN_FDS(SPAWN_DEV_NULL, log, log)}, NULL);
}

/* Returns the end of the log from an offset on, as one line of plain text. */
static void read_maintenance_log_tail(int log, off_t from, struct buf *ret)
{
	char text[LOG_TAIL_BYTES + 1];
	off_t end = lseek(log, 0, SEEK_END), at = end - LOG_TAIL_BYTES > from ? end - LOG_TAIL_BYTES : from;
	ssize_t n = pread(log, text, LOG_TAIL_BYTES, at);

	while (n > 0 && text[n - 1] == '\n')
		n--;
	for (ssize_t i = 0; i < n; i++)
		if (text[i] == '\n')
			buf_printf(ret, "; ");
		else
			buf_printf(ret, "%c", text[i] < ' ' || text[i] > '~' ? '?' : text[i]);
}

static bool run_all_maintenance_hooks(int log, struct buf *ret)
{
	struct dirent **steps;
	int n = list_maintenance_hooks(&steps), status = 0, i = 0;
	struct buf tail = {0};

	for (; i < n && status == 0; i++) {
		const char *name = steps[i]->d_name;
		off_t from;

		dprintf(log, "\n");
		from = lseek(log, 0, SEEK_END) + (off_t)strlen("---- \n") + (off_t)strlen(name);
		status = run_maintenance_hook(name, log);
		tail.len = 0;
		read_maintenance_log_tail(log, from, &tail);
		if (status < 0)
			buf_printf(ret, "%s could not be run: %s", name, strerror(-status));
		else if (WIFSIGNALED(status))
			buf_printf(ret, "%s was killed by signal %d", name, WTERMSIG(status));
		else if (status != 0)
			buf_printf(ret, "%s failed with status %d", name, WEXITSTATUS(status));
	}
	if (n == 0)
		buf_printf(ret, "there are no steps in " PATH_MAINTENANCE);
	else if (status == 0)
		buf_printf(ret, "%d step%s done, the last one %s", n, n == 1 ? "" : "s", steps[n - 1]->d_name);
	if (tail.len != 0)
		buf_printf(ret, ": %s", buf_str(&tail));
	buf_free(&tail);
	for (i = 0; i < n; i++)
		free(steps[i]);
	if (n > 0)
		free(steps);
	return status == 0;
}

static bool mark_maintenance_hooks_started(const char *id)
{
	struct buf begun = {0};
	bool new = atomic_file_read(PATH_MAINTENANCE_STATE "/begun", 64, &begun, NULL) < 0 ||
		   strcmp(buf_str(&begun), id) != 0;

	buf_free(&begun);
	return new &&atomic_file_write(PATH_MAINTENANCE_STATE "/begun", id, strlen(id), 0600, NULL) == 0;
}

int maintenance_hook_runner_main(const char *id)
{
	struct buf text = {0}, result = {0};
	int lock, log, rc;
	bool ok;

	if (path_make_dirs(PATH_MAINTENANCE_STATE, 0700, NULL) < 0)
		return EXIT_FAILURE;
	/* The lock is held until this process ends, and not inherited by the steps. */
	lock = open(PATH_MAINTENANCE_STATE "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (lock < 0 || flock(lock, LOCK_EX | LOCK_NB) < 0 || !mark_maintenance_hooks_started(id))
		return EXIT_FAILURE;
	log = open(PATH_MAINTENANCE_STATE "/log", O_RDWR | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
	if (log < 0)
		return EXIT_FAILURE;
	ok = run_all_maintenance_hooks(log, &text);
	buf_printf(&result, "%s %s %s", id, ok ? "ok" : "failed", buf_str(&text));
	rc = atomic_file_write(PATH_MAINTENANCE_STATE "/result", result.data, result.len, 0600, NULL);
	buf_free(&text);
	buf_free(&result);
	return rc < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
