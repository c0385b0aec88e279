/* gantry-import: carries out one import for clusterd (docs/internals/imports.md). Its input is a frame with an
 * ImportJob, and stays open while the import is wanted; one more byte means that the user has cancelled it. It prints
 * its error, and exits with that error's status. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "clusterctl/ctl_client.h"
#include "clusterctl/import/esxi/esxi_import.h"
#include "clusterctl/import/import_files.h"
#include "clusterctl/import/program/import_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/base/write_all.h"
#include "lib/pb/pb.h"
#include "lib/rpc/frame.h"
#include "lib/sandbox/sandbox.h"

#define WATCH_MS 100
#define SCRATCH_SLACK_BYTES (64u << 20) /* that others may write to a disk that was nearly full before */
#define TIDY_UP_S 10

/* Not exit(): two threads get here, and a sandbox lacks what the handlers of libraries look for. */
[[noreturn]] static void end_importer(int rc, const struct err *err)
{
	if (rc < 0)
		write_all(STDOUT_FILENO, err->text, strlen(err->text));
	_exit(rc < 0 ? err_exit_status(err, rc) : rc);
}

static Gantry__ImportJob *read_import_job(void)
{
	Gantry__ImportJob *input = NULL;
	struct frame_parser parser;
	struct frame frame;
	int found = 0;
	char byte;

	frame_parser_init(&parser, LIMIT_FRAME_BYTES, 1u << FRAME_CTL);
	while (found == 0 && read(STDIN_FILENO, &byte, 1) == 1) {
		frame_parser_feed(&parser, &byte, 1);
		found = frame_parser_next(&parser, &frame, &(struct err){0});
	}
	if (found > 0)
		input = pb_unpack(&gantry__import_job__descriptor, frame.len, frame.payload);
	frame_parser_free(&parser);
	return input;
}

/* Copies from ESXi outlast their import, so they lie apart from what the sandboxes of other users' imports can reach.
 */
static const char *scratch_directory(const struct import_job *job)
{
	return job->request->esxi ? PATH_STATE "/esxi-imports" : PATH_STATE "/imports";
}

/* ---- the watchdog */

static uint64_t free_scratch_bytes(const struct import_job *job)
{
	struct statvfs fs;

	return statvfs(scratch_directory(job), &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize : 0;
}

/* Ends the import wherever it is: if it is not wanted, or before it fills the disk of the cluster's log. */
static void *watch_import(void *data)
{
	struct import_job *job = data;
	uint64_t at_first = free_scratch_bytes(job);
	struct err err = {0};
	char byte;

	while (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, WATCH_MS) <= 0) {
		uint64_t now = free_scratch_bytes(job);

		if (now < LIMIT_SCRATCH_FREE_BYTES && now + SCRATCH_SLACK_BYTES < at_first)
			end_importer(err_set_status(&err, ENOSPC, STATUS(CONSTRAINT),
						    "the disk of %s is nearly full: free some space there, "
						    "or use another host",
						    scratch_directory(job)),
				     &err);
	}
	job->cancelled = read(STDIN_FILENO, &byte, 1) == 1;
	/* It has a session there, and a work directory here. */
	if (job->request->esxi && raise(SIGTERM) == 0)
		sleep(TIDY_UP_S);
	end_importer(-EINTR, &err);
}

/* ---- the beginning */

static int open_import_files(struct import_job *job)
{
	const Gantry__CmdImportStart *c = job->request;

	for (size_t i = 0; i < job->input->n_upload_paths; i++) {
		int fd = open(job->input->upload_paths[i], O_RDONLY | O_CLOEXEC);

		if (fd < 0)
			return err_set(job->err, errno, "cannot open the upload %s: %s", job->input->upload_names[i],
				       strerror(errno));
		import_files_add(job->input->upload_names[i], fd);
	}
	if (*c->directory && chdir(c->directory) < 0)
		return err_set(job->err, errno, "cannot enter %s: %s", c->directory, strerror(errno));
	if (mkdir(scratch_directory(job), 0700) < 0 && errno != EEXIST)
		return err_set(job->err, errno, "cannot create %s: %s", scratch_directory(job), strerror(errno));
	return 0;
}

/* After the answer to its first request the connection has lost the rights of root. */
static int connect_as_importer(struct import_job *job)
{
	struct ctl_options options = {.credential = job->input->credential};

	return ctl_client_new(&options, &job->session.client, job->err) ?: import_job_report_plan(job, NULL, NULL);
}

/* For clusterd's children /root and /home are read-only (ProtectHome in clusterd.service). Owner: caller. */
static char *choose_temp_directory(struct import_job *job)
{
	const char *wanted = job->request->temp_directory;
	_cleanup_free_ char *real = realpath(wanted, NULL);

	if (real && access(real, W_OK) == 0)
		return TAKE_PTR(real);
	if (*wanted)
		import_job_step(job, "using %s, because clusterd cannot write to %s (TMPDIR): %s",
				scratch_directory(job), wanted, strerror(errno));
	return str_dup(scratch_directory(job));
}

static int confine_importer(struct import_job *job)
{
	_cleanup_free_ char *temp = choose_temp_directory(job);
	const struct sandbox_path paths[] = {{scratch_directory(job), true}, {temp, true}};
	const struct sandbox sandbox = {.flags = SANDBOX_LIBRARIES | (job->request->url ? SANDBOX_NETWORK : 0),
					.paths = paths,
					.n_paths = strcmp(temp, scratch_directory(job)) != 0 ? 2 : 1};
	/* When memory runs short, it must go before a guest does. */
	_cleanup_close_ int score = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	setenv("TMPDIR", temp, 1);
	write_all(score, "1000", strlen("1000"));
	/* Their user may read the files of the host. */
	if (*job->request->path || job->request->esxi)
		return 0;
	import_files_confine();
	return sandbox_enter(&sandbox, job->err);
}

int main(int argc, char **argv)
{
	struct import_job job = {.session = {.quiet = true, .progress = PROGRESS_NONE}, .err = &job.session.err};
	pthread_t watchdog;

	job.input = argc == 1 && !isatty(STDIN_FILENO) ? read_import_job() : NULL;
	if (!job.input || !job.input->request) {
		puts("gantry-import is run by clusterd; see 'clusterctl help import'");
		return STATUS(USAGE);
	}
	close_range(STDERR_FILENO + 1, ~0u, 0);
	signal(SIGPIPE, SIG_IGN);
	job.request = job.input->request;
	job.options = import_options_of_request(job.request);
	int rc = open_import_files(&job) ?: connect_as_importer(&job) ?: confine_importer(&job);
	if (rc == 0 && pthread_create(&watchdog, NULL, watch_import, &job) != 0)
		rc = err_set(job.err, EAGAIN, "gantry-import cannot start a thread");
	if (rc == 0)
		rc = job.request->esxi ? esxi_import(&job) : import_from_file(&job);
	end_importer(rc, job.err);
}
