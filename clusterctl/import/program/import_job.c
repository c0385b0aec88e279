#include "clusterctl/import/program/import_job.h"

#include <errno.h>
#include <stdarg.h>
#include <unistd.h>

#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

#define PROGRESS_MS 250

static int send_import_report(struct import_job *job, Gantry__CmdImportReport *report, struct err *err)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_IMPORT_REPORT;
	request.import_report = report;
	int rc = ctl_call(job->session.client, &request, GANTRY__CTL_MESSAGE__BODY_RESULT, &reply, err);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

void import_job_step(struct import_job *job, const char *fmt, ...)
{
	Gantry__CmdImportReport report = GANTRY__CMD_IMPORT_REPORT__INIT;
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	pb_repair_utf8(text);
	report.step = text;
	job->progress_ms = 0; /* a step ends the copy that clusterd shows */
	send_import_report(job, &report, &(struct err){0});
}

int import_job_keep_volumes(struct import_job *job)
{
	Gantry__CmdImportReport report = GANTRY__CMD_IMPORT_REPORT__INIT;

	report.keep_volumes = true;
	return send_import_report(job, &report, job->err);
}

int import_job_sleep(struct import_job *job, uint32_t ms)
{
	/* The client notices a signal only while its loop runs. */
	return ctl_sleep(job->session.client, ms + 2, job->err);
}

int import_job_progress(struct import_job *job, const char *note, uint64_t done_bytes, uint64_t total_bytes)
{
	Gantry__ImportProgress body = GANTRY__IMPORT_PROGRESS__INIT;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	uint64_t id;

	if (clock_monotonic_ms() - job->progress_ms < PROGRESS_MS)
		return 0;
	job->progress_ms = clock_monotonic_ms();
	body.note = (char *)note;
	body.done_bytes = done_bytes;
	body.total_bytes = total_bytes;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_IMPORT_PROGRESS;
	message.import_progress = &body;
	return ctl_send(job->session.client, &message, &id, job->err) ?: import_job_sleep(job, 0);
}

int import_job_report_plan(struct import_job *job, const struct import_machine *m, const Gantry__ImportPlan *plan)
{
	Gantry__CmdImportReport report = GANTRY__CMD_IMPORT_REPORT__INIT;

	report.plan = plan ? pb_clone(plan) : PB_NEW(Gantry__ImportPlan, gantry__import_plan__init);
	if (m)
		import_machine_describe(m, report.plan);
	secrets_redact(report.plan);
	int rc = send_import_report(job, &report, job->err);
	gantry__import_plan__free_unpacked(report.plan, NULL);
	return rc;
}

int import_job_run(struct import_job *job, ProtobufCMessage *body)
{
	int rc = task_run(&job->session, body, NULL);

	return rc > 0 ? -EINTR : rc;
}

int import_job_create_volume(struct import_job *job, const Gantry__Volume *volume, int fd, const char *format)
{
	_cleanup_free_ char *path = str_printf("/proc/%d/fd/%d", (int)getpid(), fd);
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__ImageFile file = GANTRY__IMAGE_FILE__INIT;
	Gantry__Volume with_file = *volume;

	file.path = path;
	file.format = (char *)(format ?: "");
	with_file.file = fd < 0 ? NULL : &file;
	body.volume = &with_file;
	return import_job_run(job, &body.base);
}
