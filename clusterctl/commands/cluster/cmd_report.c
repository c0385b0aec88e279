/* report: the logs and the state of all hosts in one archive (docs/internals/bug-report.md). */
#include <errno.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/report/report_archive.h"
#include "lib/base/atomic_file.h"
#include "lib/base/clock.h"
#include "lib/base/write_all.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"
#include "lib/rpc/report_program.h"

#define PROBE_MS 10000
#define POLL_MS 50
#define SINCE_MAX_S (365 * 86400)
#define WARNINGS_MAX 20

struct download {
	struct buf file;
	bool complete, ended;
	struct err err; /* of a program that has ended */
};

static void on_archive_part(void *data, Gantry__BugReportPart *part)
{
	struct download *d = data;

	buf_append(&d->file, part->data.data, part->data.len);
	d->complete = part->last;
}

static int fetch_from_clusterd(struct invocation *inv, Gantry__BugReportRequest *request, struct download *d)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	uint64_t id = 0, timeout_ms = inv->timeout_s * 1000 ?: REPORT_REPLY_MS;
	int rc;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_BUG_REPORT;
	message.bug_report = request;
	rc = ctl_connect(inv->client, &inv->err) ?: ctl_send(inv->client, &message, &id, &inv->err);
	while (rc == 0 && !d->complete) {
		Gantry__CtlMessage *reply = NULL;

		rc = ctl_receive(inv->client, id, clock_monotonic_ms() + timeout_ms, &reply, &inv->err);
		if (rc == 0 && reply->body_case == GANTRY__CTL_MESSAGE__BODY_BUG_REPORT_PART &&
		    d->file.len < 2 * LIMIT_BUG_REPORT_BYTES)
			on_archive_part(d, reply->bug_report_part);
		else if (rc == 0)
			rc = err_set(&inv->err, EBADMSG, "clusterd has sent something that is no report");
		gantry__ctl_message__free_unpacked(reply, NULL);
	}
	return rc;
}

static void on_program_end(void *data, const struct err *err)
{
	struct download *d = data;

	d->ended = true;
	if (err)
		d->err = *err;
}

static int collect_without_clusterd(struct invocation *inv, Gantry__BugReportRequest *request, struct download *d)
{
	const struct report_program_options options = {
		.cluster = request, .on_part = on_archive_part, .on_end = on_program_end, .data = d};
	uv_loop_t *loop = ctl_client_get_event_loop(inv->client);
	struct report_program *program;
	int rc = report_program_start(loop, &options, &program, &inv->err);

	if (rc < 0)
		return rc;
	buf_free(&d->file);
	while (rc == 0 && !d->ended)
		rc = ctl_sleep(inv->client, POLL_MS, &inv->err);
	if (!d->ended)
		report_program_cancel(program, d);
	while (!d->ended)
		uv_run(loop, UV_RUN_ONCE);
	return rc < 0 || d->complete ? rc : err_set(&inv->err, EIO, "%s", d->err.text);
}

/* A member's clusterd is preferred, because it knows the secrets that must not be in the archive. */
static int collect_archive(struct invocation *inv, Gantry__BugReportRequest *request, struct download *d)
{
	Gantry__CtlStatus *status = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc < 0 || !invocation_is_on_host(inv) || geteuid() != 0 || getenv("GANTRY_TOKEN"))
		return rc ?: fetch_from_clusterd(inv, request, d);
	ctl_client_set_timeout(c, PROBE_MS);
	rc = cmd_query_cluster_status(c, &status, &inv->err);
	bool serves = rc == 0 && !status->worker;

	gantry__ctl_status__free_unpacked(status, NULL);
	if (serves)
		rc = fetch_from_clusterd(inv, request, d);
	if (rc == -EINTR || (serves && rc != -ENOTCONN))
		return rc;
	return collect_without_clusterd(inv, request, d);
}

static int write_archive(struct invocation *inv, const struct file_target *t, const struct buf *file)
{
	if (t->final)
		return atomic_file_write(t->file, file->data, file->len, 0600, &inv->err)
			       ?: file_target_sync_and_rename(inv, t);
	return write_all(STDOUT_FILENO, file->data, file->len) < 0
		       ? file_target_set_errno_error(inv, "write", "the report")
		       : 0;
}

static int print_report_summary(struct invocation *inv, const struct file_target *t, char *missing)
{
	json_t *lines = json_array();

	pb_repair_utf8(missing);
	for (char *line; (line = strsep(&missing, "\n")) && *line;) {
		if (!inv->quiet && json_array_size(lines) <= WARNINGS_MAX)
			fprintf(stderr, "clusterctl: warning: %s\n",
				json_array_size(lines) < WARNINGS_MAX ? line : "see " REPORT_MISSING " for more");
		json_array_append_new(lines, json_string(line));
	}
	if (t->final && inv->format != OUTPUT_TABLE)
		return output_print_object(inv->format, json_pack("{s:s, s:o}", "name", t->final, "missing", lines),
					   &inv->err);
	if (t->final && !inv->quiet)
		printf("The report is in %s.\nPasswords and keys were left out, but not names and addresses: read it "
		       "before you publish it.\n",
		       t->final);
	json_decref(lines);
	return 0;
}

int cmd_report(struct invocation *inv)
{
	Gantry__BugReportRequest *request = PB_NEW(Gantry__BugReportRequest, gantry__bug_report_request__init);
	const char *since = invocation_option(inv, "since"), *only = invocation_option(inv, "only");
	struct file_target t = {.fd = -1};
	struct download d = {0};
	struct buf missing = {0};
	uint64_t since_s = 0;
	char name[64];
	int rc = since ? units_parse_seconds("--since", since, 1, SINCE_MAX_S, &since_s, &inv->err) : 0;

	request->since_s = (uint32_t)since_s;
	if (only)
		cmd_split_comma_list(only, &request->hosts, &request->n_hosts);
	strftime(name, sizeof(name), "gantry-report-%Y%m%d-%H%M%S.tar.gz", localtime(&(time_t){time(NULL)}));
	const char *path = inv->n_args ? inv->args[0] : name;

	/* A pipe gets no temporary file, because the disk may be full. */
	if (rc == 0 && (strcmp(path, "-") != 0 || isatty(STDOUT_FILENO)))
		rc = file_target_open(inv, path, invocation_option(inv, "force"), &t);
	if (rc == 0 && !inv->quiet && isatty(STDERR_FILENO))
		fprintf(stderr, "Collecting the logs. A host that is down takes half a minute.\n");
	rc = rc ?: collect_archive(inv, request, &d);
	rc = rc ?: report_archive_read_missing(&d.file, &missing, &inv->err);
	rc = rc ?: write_archive(inv, &t, &d.file);
	rc = rc ?: print_report_summary(inv, &t, (char *)buf_str(&missing));
	gantry__bug_report_request__free_unpacked(request, NULL);
	file_target_clear(&t);
	buf_free(&missing);
	buf_free(&d.file);
	return rc;
}
