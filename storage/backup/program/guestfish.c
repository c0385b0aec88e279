#include "storage/backup/program/guestfish.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/paths.h"
#include "lib/sandbox/sandbox.h"
#include "storage/backup/program/job.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"
#include "lib/base/write_all.h"

#define SILENT_S 600 /* without KVM, on a busy host, its start takes minutes */
#define APPLIANCE PATH_CACHE "/appliance"
#define APPLIANCE_RECIPE "/usr/lib/x86_64-linux-gnu/guestfs/supermin.d"
#define GUESTFISH "/usr/bin/guestfish"
#define END_S 10
#define PART_BYTES (256u << 10)

struct guestfish {
	pid_t pid;
	int in, out; /* its standard input and output */
	int errors;  /* a file with its standard error */
	off_t errors_read;
	char mark[17]; /* ends the output of each command: random, as the names of a guest's files are part of it */
};

/* ---- the process ---- */

static const char *raise_oom_score(const void *data)
{
	_cleanup_close_ int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd >= 0)
		(void)!write(fd, "500", 3);
	return NULL;
}

/* libguestfs would build the disk of its virtual machine again for each user, and so for each sandbox. This builds it
 * from the host's packages whenever they have changed, as a "fixed appliance" (guestfs-internals(1)). */
static int update_appliance(struct err *err)
{
	const struct spawn_options options = {
		.argv = (const char *[]){"supermin", "--build", "--if-newer", "--copy-kernel", "--format", "ext2",
					 "--host-cpu", "x86_64", APPLIANCE_RECIPE, "-o", APPLIANCE, NULL}};
	int rc;

	if (access(GUESTFISH, X_OK) < 0)
		return err_set(err, EIO, "cannot start guestfish: %s; install the package guestfish on this host",
			       strerror(errno));
	rc = path_make_dirs(PATH_CACHE, 0700, err);
	if (rc < 0)
		return rc;
	_cleanup_close_ int lock = open(PATH_CACHE, O_DIRECTORY | O_CLOEXEC);
	if (lock < 0 || flock(lock, LOCK_EX) < 0)
		return err_set(err, errno, "cannot lock " PATH_CACHE ": %s", strerror(errno));
	rc = spawn_run(&options, err);
	if (rc != 0)
		return rc < 0 ? rc
			      : err_set(err, EIO,
					"supermin cannot build " APPLIANCE
					": check the free space there, and run libguestfs-test-tool");
	/* The copy has the date of the original, so --if-newer would always find it outdated. */
	utimensat(AT_FDCWD, APPLIANCE "/kernel", NULL, 0);
	_cleanup_close_ int mark = open(APPLIANCE "/README.fixed", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	return mark < 0 ? err_set(err, errno, "cannot write to " APPLIANCE ": %s", strerror(errno)) : 0;
}

/* It is the first process of its namespace, so its virtual machine ends with it. */
static int spawn_guestfish(const char *directory, int in, int out, int errors, bool no_kvm, pid_t *ret)
{
	const char *const settings[] = {"LC_ALL=C",
					"HOME=" SANDBOX_TMP,
					"TMPDIR=" SANDBOX_TMP,
					"XDG_RUNTIME_DIR=" SANDBOX_TMP,
					"LIBGUESTFS_BACKEND=direct",
					"LIBGUESTFS_PATH=" APPLIANCE,
					no_kvm ? "LIBGUESTFS_BACKEND_SETTINGS=force_tcg" : NULL,
					NULL};
	_cleanup_free_ const char **env = spawn_extend_environment(settings);
	const struct spawn_options options = {
		.argv = (const char *[]){sandbox_program(), "--children", "--unix-sockets", "--read=" APPLIANCE,
					 "--write=/dev/kvm", "--write", directory, GUESTFISH, NULL},
		.env = env,
		SPAWN_FDS(in, out, errors),
		.new_session = true,
		.namespaces = CLONE_NEWPID,
		.parent_death_signal = SIGKILL,
		.setup = raise_oom_score,
	};

	return spawn_start(&options, ret, NULL);
}

int guestfish_start(const char *directory, bool no_kvm, struct guestfish **ret, struct err *err)
{
	int rc = update_appliance(err);

	if (rc < 0)
		return rc;
	int in[2] = {-1, -1}, out[2] = {-1, -1}, errors = memfd_create("errors", MFD_CLOEXEC);
	unsigned long long random;
	struct guestfish *g;
	pid_t pid = -1;

	if (errors >= 0 && pipe2(in, O_CLOEXEC) == 0 && pipe2(out, O_CLOEXEC) == 0)
		rc = spawn_guestfish(directory, in[0], out[1], errors, no_kvm, &pid);
	else
		rc = -errno;
	if (rc < 0) {
		for (int i = 0; i < 2; i++) {
			close(in[i]);
			close(out[i]);
		}
		close(errors);
		return err_set(err, EIO, "cannot start guestfish: %s", strerror(-rc));
	}
	close(in[0]);
	close(out[1]);
	g = mem_alloc(sizeof(*g));
	*g = (struct guestfish){.pid = pid, .in = in[1], .out = out[0], .errors = errors};
	if (getrandom(&random, sizeof(random), 0) != sizeof(random))
		abort();
	snprintf(g->mark, sizeof(g->mark), "%016llx", random);
	*ret = g;
	return 0;
}

void guestfish_stop(struct guestfish *g)
{
	if (!g)
		return;
	close(g->in); /* it ends the virtual machine, and then itself */
	for (int i = 0; waitpid(g->pid, NULL, WNOHANG) == 0; i++) {
		if (i == END_S * 10 || job_backup_is_cancelled())
			kill(g->pid, SIGKILL);
		nanosleep(&(struct timespec){.tv_nsec = 100000000}, NULL);
	}
	close(g->out);
	close(g->errors);
	free(g);
}

/* ---- commands ---- */

/* Quotes all but the simplest characters, so that no word can become another command. */
static void append_quoted_guestfish_arg(struct buf *line, const char *arg)
{
	buf_printf(line, " \"");
	for (const char *p = arg; *p; p++)
		if ((*p >= 'a' && *p <= 'z') || (*p >= 'A' && *p <= 'Z') || (*p >= '0' && *p <= '9') ||
		    strchr("/.-_:", *p))
			buf_printf(line, "%c", *p);
		else
			buf_printf(line, "\\x%02x", (uint8_t)*p);
	buf_printf(line, "\"");
}

static int send_guestfish_command(struct guestfish *g, const char *const *args, struct err *err)
{
	struct buf line = {0};
	int rc;

	buf_printf(&line, "-%s", args[0]); /* '-': it goes on after an error */
	for (int i = 1; args[i]; i++)
		append_quoted_guestfish_arg(&line, args[i]);
	buf_printf(&line, "\necho %s\n", g->mark);
	rc = write_all(g->in, line.data, line.len);
	buf_free(&line);
	return rc < 0 && rc != -EPIPE ? err_set(err, -rc, "guestfish: %s", strerror(-rc)) : 0;
}

/* Returns -EIO with the first error since the last call, or 0. */
static int pop_guestfish_error(struct guestfish *g, struct err *err)
{
	char text[1024], *at;
	ssize_t n = pread(g->errors, text, sizeof(text) - 1, g->errors_read);

	g->errors_read = lseek(g->errors, 0, SEEK_END);
	text[n > 0 ? n : 0] = '\0';
	at = strstr(text, "error: ");
	if (!at)
		return 0;
	at += strlen("error: ");
	at[strcspn(at, "\n")] = '\0';
	return err_set(err, EIO, "%s", at);
}

/* Reads what there is. Returns 0 at the end of the output. */
static ssize_t read_guestfish_output(int fd, struct buf *b)
{
	ssize_t n = read(fd, buf_reserve(b, PART_BYTES), PART_BYTES);

	if (n > 0)
		b->len += (size_t)n;
	return n;
}

static bool is_guestfish_output_complete(const struct guestfish *g, const struct buf *b)
{
	size_t len = strlen(g->mark);

	return b->len > len && b->data[b->len - 1] == '\n' && memcmp(b->data + b->len - 1 - len, g->mark, len) == 0;
}

/* Passes on all that is in the pipe. */
static void drain_guestfish_fifo(int fd, void (*part)(const void *data, size_t len))
{
	struct buf b = {0};

	while (read_guestfish_output(fd, &b) > 0) {
		part(b.data, b.len);
		b.len = 0;
	}
	buf_free(&b);
}

/* stream: -1: none */
static int wait_for_guestfish_output(struct guestfish *g, struct buf *out, int stream,
				     void (*part)(const void *data, size_t len), struct err *err)
{
	time_t heard = time(NULL);

	while (!is_guestfish_output_complete(g, out)) {
		struct pollfd fds[] = {{.fd = g->out, .events = POLLIN}, {.fd = stream, .events = POLLIN}};

		if (job_backup_is_cancelled())
			return err_set(err, ECANCELED, "cancelled");
		if (time(NULL) - heard > SILENT_S)
			return err_set(err, ETIMEDOUT, "guestfish did not respond for %d minutes", SILENT_S / 60);
		if (poll(fds, 2, 1000) <= 0)
			continue;
		heard = time(NULL);
		if (fds[1].revents)
			drain_guestfish_fifo(stream, part);
		if (fds[0].revents && read_guestfish_output(g->out, out) <= 0)
			return pop_guestfish_error(g, err) ?: err_set(err, EIO, "guestfish has ended");
		if (out->len > LIMIT_BACKUP_DIRECTORY_BYTES)
			return err_set(err, EFBIG, "the answer has more than %u MiB",
				       LIMIT_BACKUP_DIRECTORY_BYTES >> 20);
	}
	out->len -= strlen(g->mark) + 1;
	if (stream >= 0)
		drain_guestfish_fifo(stream, part);
	return pop_guestfish_error(g, err);
}

static int run_guestfish_command(struct guestfish *g, const char *const *args, struct buf *ret, int stream,
				 void (*part)(const void *data, size_t len), struct err *err)
{
	struct buf out = {0};
	int rc = send_guestfish_command(g, args, err);

	rc = rc ?: wait_for_guestfish_output(g, &out, stream, part, err);
	if (!rc && ret)
		buf_append(ret, out.data, out.len);
	buf_free(&out);
	return rc;
}

int guestfish_run(struct guestfish *g, const char *const *args, struct buf *ret, struct err *err)
{
	return run_guestfish_command(g, args, ret, -1, NULL, err);
}

int guestfish_run_streaming(struct guestfish *g, const char *const *args, const char *fifo,
			    void (*part)(const void *data, size_t len), struct err *err)
{
	/* Also opened for writing: then nobody waits for the other side, even if guestfish never opens it. */
	_cleanup_close_ int fd = mkfifo(fifo, 0600) < 0 ? -1 : open(fifo, O_RDWR | O_NONBLOCK | O_CLOEXEC);
	int rc = fd < 0 ? err_set(err, errno, "cannot create '%s': %s", fifo, strerror(errno))
			: run_guestfish_command(g, args, NULL, fd, part, err);

	unlink(fifo);
	return rc;
}
