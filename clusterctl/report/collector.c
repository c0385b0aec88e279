#include "clusterctl/report/collector.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "clusterctl/report/report_archive.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"
#include "lib/sandbox/log_writer.h"

#define SHORTENED "it is too large, and was shortened"

struct running_command {
	struct collector *collector;
	char *name;
	bool newest_first;
};

void collector_begin(struct collector *c, const struct redactor *redactor, size_t max_bytes)
{
	*c = (struct collector){.redactor = redactor, .max_bytes = max_bytes};
	c->files = PB_NEW(Gantry__BugReportFiles, gantry__bug_report_files__init);
	if (uv_loop_init(&c->loop) < 0)
		abort();
}

static void add_data(struct collector *c, const char *name, const void *data, size_t len, const char *problem)
{
	Gantry__BugReportFile *f = PB_NEW(Gantry__BugReportFile, gantry__bug_report_file__init);
	struct buf text = {0};

	pb_set_string(&f->name, name);
	for (char *at = f->name; *(at += strspn(at, REPORT_NAME_CHARACTERS));)
		*at = '_';
	pb_set_string(&f->problem, problem);
	redact_text(c->redactor, data, len, &text);
	pb_set_bytes(&f->data, text.data, text.len);
	buf_free(&text);
	PB_APPEND(c->files, files, f);
}

void collector_add_text(struct collector *c, const char *name, const char *text, const char *problem)
{
	add_data(c, name, text, strlen(text), problem);
}

/* Returns where the last whole lines of at most max_bytes begin. Half a line may have half a secret. */
static size_t offset_of_last_lines(const uint8_t *data, size_t len, size_t max_bytes)
{
	const uint8_t *newline;

	if (len <= max_bytes)
		return 0;
	newline = memchr(data + len - max_bytes - 1, '\n', max_bytes + 1);
	return newline ? (size_t)(newline + 1 - data) : len;
}

/* ---- files */

static int append_end_of_file(const char *path, size_t bytes, struct buf *out)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct stat st;
	ssize_t n = 0;

	if (fd < 0 || fstat(fd, &st) < 0)
		return -errno;
	if (!S_ISREG(st.st_mode))
		return -EINVAL;
	lseek(fd, MAX(st.st_size - (off_t)bytes, 0), SEEK_SET);
	for (; bytes && (n = read(fd, buf_reserve(out, bytes), bytes)) > 0; bytes -= (size_t)n)
		out->len += (size_t)n;
	return n < 0 ? -errno : 0;
}

void collector_add_file(struct collector *c, const char *path, size_t max_bytes)
{
	_cleanup_free_ char *target = realpath(path, NULL);
	_cleanup_free_ char *predecessor = str_printf("%s" LOG_WRITER_PREDECESSOR, target ?: path);
	struct buf text = {0};

	(void)append_end_of_file(predecessor, max_bytes + 1, &text);
	int rc = append_end_of_file(path, max_bytes + 1, &text);
	size_t from = offset_of_last_lines(text.data, text.len, max_bytes);
	const char *problem = from ? SHORTENED : NULL;

	add_data(c, basename(path), buf_str(&text) + from, text.len - from, rc < 0 ? strerror(-rc) : problem);
	buf_free(&text);
}

/* ---- commands */

/* The further lines of an entry are indented. */
static void append_entries_reversed(const char *log, size_t len, struct buf *out)
{
	for (size_t at = len, end = len; at-- > 0;)
		if (at == 0 || (log[at - 1] == '\n' && log[at] != ' ')) {
			buf_append(out, log + at, end - at);
			end = at;
		}
}

static void on_command_exit(void *data, const struct subprocess_result *result)
{
	struct running_command *command = data;
	size_t len = strlen(result->out);
	struct buf text = {0};
	struct err err = {0};

	/* Many commands print the state and then fail, because it is bad. */
	if (result->rc < 0 || len == 0)
		subprocess_check_exit(result, "the command", &err);
	else if (len >= command->collector->max_bytes)
		err_set(&err, EFBIG, SHORTENED);
	while (*err.text && len && result->out[len - 1] != '\n')
		len--;
	if (command->newest_first)
		append_entries_reversed(result->out, len, &text);
	else
		buf_append(&text, result->out, len);
	if (len)
		buf_printf(&text, "%s", result->err_out);
	add_data(command->collector, command->name, text.data, text.len, err.text);
	buf_free(&text);
	free(command->name);
	free(command);
}

void collector_add_command(struct collector *c, const char *name, const char *command, bool newest_first)
{
	/* A command that hangs must not outlive a cancelled report. */
	_cleanup_free_ char *arguments = str_printf("setpriv --pdeathsig KILL -- %s", command);
	_cleanup_free_ const char **argv = mem_alloc((strlen(arguments) + 1) * sizeof(*argv));
	const struct subprocess_options options = {
		.argv = argv, .output_bytes = (uint32_t)c->max_bytes, .timeout_ms = LIMIT_BUG_REPORT_SOURCE_MS};
	struct running_command *running = mem_alloc(sizeof(*running));
	struct err err = {0};
	size_t n = 0;

	for (char *rest = arguments; rest;)
		argv[n++] = strsep(&rest, " ");
	*running = (struct running_command){.collector = c, .name = str_dup(name), .newest_first = newest_first};
	if (subprocess_run(&c->loop, &options, on_command_exit, running, NULL, &err) < 0)
		on_command_exit(running,
				&(struct subprocess_result){.exit_status = 127, .out = "", .err_out = err.text});
}

/* ---- the result */

static int compare_file_sizes(const void *a, const void *b)
{
	size_t x = (*(Gantry__BugReportFile *const *)a)->data.len, y = (*(Gantry__BugReportFile *const *)b)->data.len;

	return (x > y) - (x < y);
}

Gantry__BugReportFiles *collector_finish(struct collector *c)
{
	size_t left = c->max_bytes;

	uv_run(&c->loop, UV_RUN_DEFAULT);
	(void)uv_loop_close(&c->loop); /* a command may be beyond SIGKILL */
	qsort(c->files->files, c->files->n_files, sizeof(*c->files->files), compare_file_sizes);
	for (size_t i = 0; i < c->files->n_files; i++) {
		Gantry__BugReportFile *f = c->files->files[i];
		size_t from = offset_of_last_lines(f->data.data, f->data.len, left / (c->files->n_files - i));

		f->data.len -= from;
		left -= f->data.len;
		if (from) {
			memmove(f->data.data, f->data.data + from, f->data.len);
			pb_set_string(&f->problem, SHORTENED);
		}
	}
	return c->files;
}
