#include "clusterctl/import/xm_run.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"
#include "proto/model.pb-c.h"

#define XM_TIMEOUT_MS 20000
#define FIXED_ARGS 6 /* comes before the variables */

static const char xm_program[] = {
#embed "clusterctl/import/xm_program.py" suffix(, 0)
};

struct run {
	const char *path;
	struct buf *out;
	struct err *err;
	int rc;
};

/* The last line proves that the output is complete; otherwise the domain could lack a disk. */
static bool is_xm_config_output_complete(const char *out)
{
	static const char end[] = "\n# end\n";
	size_t len = strlen(out);

	return len >= strlen(end) && strcmp(out + len - strlen(end), end) == 0;
}

static void on_xm_config_process_exit(void *data, const struct subprocess_result *result)
{
	static const char error[] = "# error ";
	struct run *run = data;
	char *text;

	if (result->rc == 0)
		fputs(result->err_out, stderr);
	if (result->rc == 0 && strncmp(result->out, error, strlen(error)) == 0) {
		unsigned long line = strtoul(result->out + strlen(error), &text, 10);
		run->rc = err_set_status(run->err, EINVAL, STATUS(BAD_DATA), "%s:%lu:%.*s", run->path, line,
					 (int)strcspn(text, "\n"), text);
	} else if (result->rc < 0 || !is_xm_config_output_complete(result->out)) {
		run->rc = err_set_status(
			run->err, EINVAL, STATUS(BAD_DATA),
			"%s: the program exceeded its limits: 5 s of CPU time, 1 GiB of memory, %u bytes of output",
			run->path, LIMIT_XLCFG_BYTES);
	} else {
		buf_append(run->out, result->out, strlen(result->out));
	}
}

int xm_run_config(const char *path, const struct buf *program, const char *const *variables, size_t n, struct buf *ret,
		  struct err *err)
{
	_cleanup_free_ const char **argv = mem_alloc((FIXED_ARGS + n + 2) * sizeof(*argv));
	const char *const own[FIXED_ARGS] = {"/usr/bin/python3", "-I", "-S", "-c", xm_program, path};
	struct subprocess_options options = {
		.argv = argv, .output_bytes = LIMIT_XLCFG_BYTES, .timeout_ms = XM_TIMEOUT_MS};
	struct run run = {.path = path, .out = ret, .err = err};
	_cleanup_free_ char *text =
		str_printf("%.*s", (int)program->len, program->len > 0 ? (const char *)program->data : "");
	uv_loop_t loop;

	if (strlen(text) != program->len)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s contains a null byte, so it is not a text file", path);
	memcpy(argv, own, sizeof(own));
	for (size_t i = 0; i < n; i++)
		argv[FIXED_ARGS + i] = variables[i];
	argv[FIXED_ARGS + n] = NULL;
	options.stdin_text = text;
	int rc = uv_loop_init(&loop);
	if (rc < 0)
		return err_set(err, -rc, "cannot run python3: %s", uv_strerror(rc));
	rc = subprocess_run(&loop, &options, on_xm_config_process_exit, &run, NULL, err);
	uv_run(&loop, UV_RUN_DEFAULT);
	uv_loop_close(&loop);
	if (rc == -ENOENT)
		return err_set_status(
			err, ENOENT, STATUS(UNAVAILABLE),
			"%s: /usr/bin/python3 is missing here: install python3, or convert the file to xl.cfg syntax",
			path);
	return rc < 0 ? rc : run.rc;
}
