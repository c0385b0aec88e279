/* Runs gantry-report for one request, and passes its output on in parts (docs/internals/bug-report.md). */
#pragma once

#include "lib/base/limits.h"
#include "lib/rpc/rpc.h"
#include "proto/bug_report.pb-c.h"

/* Until the files of one host have arrived, and until the archive of all hosts begins. */
#define REPORT_HOST_MS (2 * LIMIT_BUG_REPORT_SOURCE_MS)
#define REPORT_REPLY_MS (2 * LIMIT_BUG_REPORT_MS)

struct report_program;

struct report_program_options {
	Gantry__BugReportRequest *cluster; /* either this or `host` */
	Gantry__HostFilesRequest *host;
	const void *secrets_of; /* a message whose secrets are removed from all files; may be NULL */
	struct rpc_conn *conn;	/* the parts wait while it has a long queue; may be NULL */
	void (*on_part)(void *data, Gantry__BugReportPart *part);
	/* Called exactly once. err is NULL after the last part. The program is freed afterwards. */
	void (*on_end)(void *data, const struct err *err);
	void *data;
};

/* Starts the program. The messages are borrowed for the call. Fails like subprocess_run(), without a callback. */
int report_program_start(uv_loop_t *loop, const struct report_program_options *options, struct report_program **ret,
			 struct err *err);
/* Call it when the connection has drained. */
void report_program_resume(struct report_program *p);
/* Kills the program. Only on_end follows, with this data, so the connection and the former data may be freed. */
void report_program_cancel(struct report_program *p, void *data);
