/* gantry-report: reads a BugReportJob, and writes the archive of the cluster or the packed files of this host. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>

#include "clusterctl/cmd.h"
#include "clusterctl/report/report.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/write_all.h"
#include "lib/pb/pb.h"

/* Drops what the process has inherited from a daemon or a user. */
static void prepare_process(void)
{
	_cleanup_close_ int oom_score = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	(void)write_all(oom_score, "1000", 4);
	signal(SIGPIPE, SIG_IGN);
	unsetenv("NOTIFY_SOCKET");
	setenv("LC_ALL", "C.UTF-8", 1);
	setenv("TZ", "UTC", 1);
}

static int run_job(const Gantry__BugReportJob *job, struct buf *out, struct err *err)
{
	struct report_archive archive;
	struct redactor redactor;
	int rc = 0;

	redactor_init(&redactor, job->secrets, job->n_secrets);
	if (job->cluster) {
		report_archive_begin(&archive, &redactor, LIMIT_BUG_REPORT_BYTES);
		report_collect_cluster(job->cluster, &archive);
		rc = report_archive_finish(&archive, err);
		*out = archive.file;
	} else {
		Gantry__BugReportFiles *files = report_collect_host(job->host, &redactor);

		pb_pack(files, out);
		gantry__bug_report_files__free_unpacked(files, NULL);
	}
	redactor_free(&redactor);
	return rc;
}

/* Waits until the caller has read all, because it gives up the rest soon after this process has ended. */
static int write_output(const struct buf *out, struct err *err)
{
	char byte;

	if (write_all(STDOUT_FILENO, out->data, out->len) < 0)
		return err_set(err, errno, "cannot write the report: %m");
	if (shutdown(STDOUT_FILENO, SHUT_WR) == 0)
		(void)recv(STDOUT_FILENO, &byte, 1, 0);
	return 0;
}

int main(int argc, char **argv)
{
	struct buf input = {0}, out = {0};
	Gantry__BugReportJob *job = NULL;
	struct err err = {0};
	int rc;

	prepare_process();
	if (argc == 1 && !isatty(STDIN_FILENO) && cmd_read_file("-", LIMIT_CLUSTER_STATE_BYTES, &input, &err) == 0)
		job = gantry__bug_report_job__unpack(NULL, input.len, input.data);
	if (job && (job->cluster || job->host))
		rc = run_job(job, &out, &err) ?: write_output(&out, &err);
	else
		rc = err_set(&err, EINVAL, "this program is not for users: run 'clusterctl report'");
	if (rc < 0)
		fprintf(stderr, "gantry-report: %s\n", err.text);
	gantry__bug_report_job__free_unpacked(job, NULL);
	buf_free(&input);
	buf_free(&out);
	return rc < 0;
}
