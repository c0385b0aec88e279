#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "hypervisor/qemu/pidfile.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define PIDFILE_BYTES_MAX 4608
#define PIDFILE_STAT_BYTES_MAX 4096

static int read_process_start_time(pid_t pid, unsigned long long *ret)
{
	char path[64], text[PIDFILE_STAT_BYTES_MAX], *at;
	unsigned long long value;
	size_t n;
	FILE *f;

	snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	if (!(f = fopen(path, "re")))
		return -errno;
	n = fread(text, 1, sizeof(text) - 1, f);
	fclose(f);
	text[n] = '\0';
	/* The second field is a name in parentheses, which may contain blanks and parentheses: proc(5). */
	if (!(at = strrchr(text, ')')))
		return -EIO;
	if (!strncmp(at, ") Z", 3)) /* a zombie */
		return -ESRCH;
	for (int field = 2; field < 22; field++)
		if (!(at = strchr(at + 1, ' ')))
			return -EIO;
	if (sscanf(at, " %llu", &value) != 1)
		return -EIO;
	*ret = value;
	return 0;
}

int pidfile_write(const char *path, pid_t pid, struct err *err)
{
	unsigned long long start_time;
	struct buf text = {0};
	int rc;

	rc = read_process_start_time(pid, &start_time);
	if (rc < 0)
		return err_set(err, -rc, "process %d: cannot be identified in /proc: %s", (int)pid, strerror(-rc));
	buf_printf(&text, "%d %llu\n", (int)pid, start_time);
	rc = atomic_file_write(path, text.data, text.len, 0600, err);
	buf_free(&text);
	return rc;
}

int pidfile_find_process(const char *path, pid_t *ret_pid, int *ret_pidfd, struct err *err)
{
	_cleanup_close_ int fd = -1;
	unsigned long long noted, actual;
	struct buf text = {0};
	int pid = 0, rc;

	rc = atomic_file_read(path, PIDFILE_BYTES_MAX, &text, err);
	if (rc == 0 && (sscanf(buf_str(&text), "%d %llu", &pid, &noted) < 2 || pid <= 0))
		rc = err_set(err, ESRCH, "%s: is not one of our pid files", path);
	else if (rc == -ENOENT)
		rc = -ESRCH;
	buf_free(&text);
	if (rc < 0)
		return rc;
	fd = (int)syscall(SYS_pidfd_open, pid, 0);
	if (fd < 0)
		return err_set(err, errno, "process %d of %s: %s", pid, path, strerror(errno));
	rc = read_process_start_time(pid, &actual);
	if (rc < 0)
		return err_set(err, ESRCH, "process %d of %s: has ended", pid, path);
	if (actual != noted)
		return err_set(err, ESRCH, "process %d of %s: another program has this pid now", pid, path);
	*ret_pid = pid;
	*ret_pidfd = TAKE_FD(fd);
	return 0;
}
