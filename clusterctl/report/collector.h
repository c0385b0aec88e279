/* Collects the files of one directory of a bug report: the output of commands, and the ends of files. */
#pragma once

#include <uv.h>

#include "clusterctl/report/redact.h"
#include "proto/bug_report.pb-c.h"

struct collector {
	uv_loop_t loop;
	const struct redactor *redactor;
	size_t max_bytes; /* of all files */
	Gantry__BugReportFiles *files;
};

/* The redactor is borrowed. Call collector_finish(). */
void collector_begin(struct collector *c, const struct redactor *redactor, size_t max_bytes);
/* problem may be NULL. */
void collector_add_text(struct collector *c, const char *name, const char *text, const char *problem);
/* Adds the last max_bytes of a file and its predecessor (lib/sandbox/log_writer.h), under the file's name. */
void collector_add_file(struct collector *c, const char *path, size_t max_bytes);
/* Starts a command, whose arguments are separated by blanks. newest_first: it prints a log backwards. */
void collector_add_command(struct collector *c, const char *name, const char *command, bool newest_first);
/* Waits for the commands, for at most LIMIT_BUG_REPORT_SOURCE_MS. Then it takes the first lines of the largest files
 * away until all fit. Owner: caller. */
Gantry__BugReportFiles *collector_finish(struct collector *c);
