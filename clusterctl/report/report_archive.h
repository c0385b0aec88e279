/* The tar.gz file of a bug report, in memory. Everything that goes into it is redacted. */
#pragma once

#include "clusterctl/report/redact.h"
#include "lib/base/err.h"
#include "proto/bug_report.pb-c.h"

#define REPORT_DIRECTORY "gantry-report/"
#define REPORT_MISSING "missing.txt"
#define REPORT_NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

struct report_archive {
	struct archive *tar;
	const struct redactor *redactor;
	size_t max_bytes;
	struct buf file, missing;
	bool failed;
};

/* The redactor is borrowed. Call report_archive_finish(). */
void report_archive_begin(struct report_archive *a, const struct redactor *redactor, size_t max_bytes);
/* Adds a line to REPORT_MISSING. The reason is not trusted. */
void report_archive_note_missing(struct report_archive *a, const char *what, const char *reason);
/* Adds the files, which are not trusted, to a directory, and notes their problems. */
void report_archive_add_files(struct report_archive *a, const char *directory, const Gantry__BugReportFiles *files);
/* Adds REPORT_MISSING. The caller owns a->file, also after an error. -EIO: libarchive has failed. */
int report_archive_finish(struct report_archive *a, struct err *err);
/* Appends the text of an archive's REPORT_MISSING to ret. -EBADMSG: the archive is incomplete. */
int report_archive_read_missing(const struct buf *file, struct buf *ret, struct err *err);
