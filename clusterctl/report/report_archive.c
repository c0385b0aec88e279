#include "clusterctl/report/report_archive.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"

#define PROBLEMS_OF_DIRECTORY 32
#define RESERVED_BYTES (512u << 10) /* for what the compressor has not written yet */

static la_ssize_t append_to_file(struct archive *tar, void *file, const void *data, size_t len)
{
	buf_append(file, data, len);
	return (la_ssize_t)len;
}

void report_archive_begin(struct report_archive *a, const struct redactor *redactor, size_t max_bytes)
{
	*a = (struct report_archive){.tar = archive_write_new(), .redactor = redactor, .max_bytes = max_bytes};
	a->failed = archive_write_add_filter_gzip(a->tar) || archive_write_set_format_pax_restricted(a->tar) ||
		    archive_write_set_bytes_in_last_block(a->tar, 1) ||
		    archive_write_open(a->tar, &a->file, NULL, append_to_file, NULL);
}

static void write_member(struct report_archive *a, const char *name, struct buf *text)
{
	_cleanup_free_ char *path = str_printf(REPORT_DIRECTORY "%s", name);
	struct archive_entry *entry = archive_entry_new();

	archive_entry_set_pathname(entry, path);
	archive_entry_set_mode(entry, AE_IFREG | 0600);
	archive_entry_set_mtime(entry, time(NULL), 0);
	archive_entry_set_size(entry, (la_int64_t)text->len);
	a->failed = a->failed || archive_write_header(a->tar, entry) ||
		    archive_write_data(a->tar, buf_str(text), text->len) < 0;
	archive_entry_free(entry);
}

void report_archive_note_missing(struct report_archive *a, const char *what, const char *reason)
{
	struct buf text = {0};

	redact_text(a->redactor, reason, strcspn(reason, "\n"), &text);
	buf_printf(&a->missing, "%s: %.*s\n", what, ERR_TEXT_MAX, buf_str(&text));
	buf_free(&text);
}

static bool is_plain_file_name(const char *name)
{
	size_t len = strspn(name, REPORT_NAME_CHARACTERS);

	return len > 0 && len <= NAME_MAX && !name[len] && *name != '.' && *name != '-';
}

/* Returns the file's problem, or "". */
static const char *add_file(struct report_archive *a, const char *path, const Gantry__BugReportFile *f)
{
	const char *problem = f->problem;
	struct buf text = {0};

	redact_text(a->redactor, f->data.data, f->data.len, &text);
	if (a->file.len + a->missing.len + text.len + RESERVED_BYTES > a->max_bytes)
		problem = "the archive is full: choose fewer hosts, or a shorter time";
	else if (text.len || !*problem)
		write_member(a, path, &text);
	buf_free(&text);
	return problem;
}

void report_archive_add_files(struct report_archive *a, const char *directory, const Gantry__BugReportFiles *files)
{
	unsigned problems = 0;

	for (size_t i = 0; i < MIN(files->n_files, LIMIT_BUG_REPORT_HOST_FILES); i++) {
		const Gantry__BugReportFile *f = files->files[i];
		bool valid = is_plain_file_name(f->name);
		_cleanup_free_ char *path = str_printf("%s/%s", directory, valid ? f->name : "?");
		const char *problem = valid ? add_file(a, path, f) : "its name is invalid";

		if (*problem && ++problems <= PROBLEMS_OF_DIRECTORY)
			report_archive_note_missing(a, path, problem);
	}
	if (problems > PROBLEMS_OF_DIRECTORY || files->n_files > LIMIT_BUG_REPORT_HOST_FILES)
		report_archive_note_missing(a, directory, "further files are missing or incomplete");
}

int report_archive_finish(struct report_archive *a, struct err *err)
{
	int rc = 0;

	write_member(a, REPORT_MISSING, &a->missing);
	if (a->failed || archive_write_close(a->tar))
		rc = err_set(err, EIO, "cannot write the archive: %s", archive_error_string(a->tar) ?: "unknown error");
	archive_write_free(a->tar);
	buf_free(&a->missing);
	return rc;
}

int report_archive_read_missing(const struct buf *file, struct buf *ret, struct err *err)
{
	struct archive *tar = archive_read_new();
	struct archive_entry *entry;
	la_ssize_t n = -1;
	char part[4096];
	bool open = !archive_read_support_filter_gzip(tar) && !archive_read_support_format_tar(tar) &&
		    !archive_read_open_memory(tar, file->data, file->len);

	while (open && archive_read_next_header(tar, &entry) == ARCHIVE_OK)
		if (strcmp(archive_entry_pathname(entry) ?: "", REPORT_DIRECTORY REPORT_MISSING) == 0)
			while ((n = archive_read_data(tar, part, sizeof(part))) > 0 &&
			       ret->len < LIMIT_BUG_REPORT_BYTES)
				buf_append(ret, part, (size_t)n);
	archive_read_free(tar);
	return n == 0 ? 0 : err_set(err, EBADMSG, "the report has arrived incomplete: try again");
}
