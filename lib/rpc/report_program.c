#include "lib/rpc/report_program.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"
#include "lib/rpc/pki.h"

#define PROGRAM "gantry-report"
#define DOWNLOAD_MS 900000
#define SECRET_BYTES_MAX 1024 /* no line of a log can hold a longer one */

struct report_program {
	struct report_program_options options;
	struct subprocess *process;
	bool cancelled;
};

/* Keys are binary, and would be printed in hexadecimal digits. */
static void add_secret_to_job(const struct secret *s, void *data)
{
	Gantry__BugReportJob *job = data;
	struct buf text = {0};

	if (s->value.len > SECRET_BYTES_MAX)
		return;
	if (s->field->type == PROTOBUF_C_TYPE_STRING)
		buf_append(&text, s->value.data, s->value.len);
	for (size_t i = 0; s->field->type == PROTOBUF_C_TYPE_BYTES && i < s->value.len; i++)
		buf_printf(&text, "%02x", s->value.data[i]);
	pb_string_append(&job->secrets, &job->n_secrets, buf_str(&text));
	pki_wipe(&text);
}

static void on_report_output(void *data, const char *bytes, size_t len)
{
	Gantry__BugReportPart part = GANTRY__BUG_REPORT_PART__INIT;
	struct report_program *p = data;

	if (p->cancelled || len == 0)
		return;
	if (p->options.conn && rpc_conn_queued_bytes(p->options.conn) > LIMIT_CONSOLE_QUEUE_BYTES)
		subprocess_pause_output(p->process, true);
	part.data = (ProtobufCBinaryData){.data = (uint8_t *)bytes, .len = len};
	p->options.on_part(p->options.data, &part);
}

static void on_report_exit(void *data, const struct subprocess_result *result)
{
	Gantry__BugReportPart part = GANTRY__BUG_REPORT_PART__INIT;
	struct report_program *p = data;
	struct err err = {0};
	int rc = subprocess_check_exit(result, PROGRAM, &err);

	part.last = true;
	if (rc == 0)
		p->options.on_part(p->options.data, &part);
	p->options.on_end(p->options.data, rc < 0 ? &err : NULL);
	free(p);
}

int report_program_start(uv_loop_t *loop, const struct report_program_options *options, struct report_program **ret,
			 struct err *err)
{
	Gantry__BugReportJob *job = PB_NEW(Gantry__BugReportJob, gantry__bug_report_job__init);
	struct report_program *p = mem_alloc(sizeof(*p));
	struct buf input = {0};

	p->options = *options;
	if (options->cluster)
		job->cluster = pb_clone(options->cluster);
	else
		job->host = pb_clone(options->host);
	if (options->secrets_of)
		secrets_for_each(options->secrets_of, add_secret_to_job, job);
	pb_pack(job, &input);
	const struct subprocess_options run = {.argv = (const char *const[]){PROGRAM, NULL},
					       .stdin_text = (const char *)input.data,
					       .stdin_bytes = input.len,
					       .on_output = on_report_output,
					       .timeout_ms =
						       job->cluster ? REPORT_REPLY_MS + DOWNLOAD_MS : REPORT_HOST_MS};
	int rc = subprocess_run(loop, &run, on_report_exit, p, &p->process, err);

	pki_wipe(&input);
	gantry__bug_report_job__free_unpacked(job, NULL);
	if (rc < 0)
		free(p);
	else
		*ret = p;
	return rc;
}

void report_program_resume(struct report_program *p)
{
	subprocess_pause_output(p->process, false);
}

void report_program_cancel(struct report_program *p, void *data)
{
	p->cancelled = true;
	p->options.data = data;
	subprocess_cancel(p->process);
}
