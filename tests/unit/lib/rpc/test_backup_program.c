/* gantry-backup as its callers see it. A script stands in for it. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <uv.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/backup_program.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"
#include "tests/unit/temp_dir.h"

struct run {
	uv_loop_t loop;
	int steps, ends, rc;
	uint64_t done_bytes, stored_bytes;
	struct err err;
};

static void on_step(void *data, const Gantry__BackupStep *step)
{
	struct run *r = data;

	r->steps++;
	r->done_bytes = step->done_bytes;
}

static void on_end(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct run *r = data;

	r->ends++;
	r->rc = rc;
	if (rc < 0)
		r->err = *err;
	else
		r->stored_bytes = last->backup ? last->backup->stored_bytes : 0;
}

static const struct backup_program_callbacks callbacks = {.on_step = on_step, .on_end = on_end};

static void add_step(struct buf *out, uint64_t done_bytes, bool ended, const char *error)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct buf payload = {0};

	backup.stored_bytes = 77;
	step.done_bytes = done_bytes;
	step.ended = ended;
	step.error = (char *)error;
	step.backup = ended ? &backup : NULL;
	pb_pack(&step, &payload);
	frame_append_to_buffer(out, FRAME_BACKUP, payload.data, payload.len);
	buf_free(&payload);
}

static void write_file(const char *path, const void *data, size_t len)
{
	FILE *f = fopen(path, "w");

	assert_non_null(f);
	assert_int_equal(fwrite(data, 1, len, f), len);
	assert_int_equal(fclose(f), 0);
}

/* The script prints `output`, and fails unless its input is the job. */
static struct run run_program(const struct buf *output, const char *script)
{
	char directory[100];
	temp_dir_make(directory, sizeof(directory));
	_cleanup_free_ char *program = str_printf("%s/gantry-backup", directory),
			    *text = str_printf("#!/bin/sh\nhead -c 4 | grep -q Gy || exit 9\ncat %s/output\n%s\n",
					       directory, script),
			    *file = str_printf("%s/output", directory), *old = str_dup(getenv("PATH")),
			    *path = str_printf("%s:%s", directory, old);
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	struct backup_program *p;
	struct run r = {0};

	write_file(file, output->data, output->len);
	write_file(program, text, strlen(text));
	assert_int_equal(chmod(program, 0755), 0);
	setenv("PATH", path, 1);
	uv_loop_init(&r.loop);
	job.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_GC;
	assert_int_equal(backup_program_start(&r.loop, &job, &callbacks, &r, &p, &r.err), 0);
	uv_run(&r.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&r.loop), 0);
	setenv("PATH", old, 1);
	assert_int_equal(r.ends, 1);
	temp_dir_remove(directory);
	return r;
}

static void test_backup_helper_reports_progress_and_result(void **state)
{
	struct buf output = {0};
	struct run r;

	add_step(&output, 10, false, "");
	add_step(&output, 20, false, "");
	add_step(&output, 30, true, "");
	r = run_program(&output, "exit 0");
	assert_int_equal(r.rc, 0);
	assert_int_equal(r.steps, 2);
	assert_int_equal(r.done_bytes, 20);
	assert_int_equal(r.stored_bytes, 77);
	buf_free(&output);
}

static void test_backup_helper_error_takes_precedence_over_stderr(void **state)
{
	struct buf output = {0};
	struct run r;

	add_step(&output, 0, true, "repository 'nas': no space left");
	r = run_program(&output, "echo something else >&2; exit 1");
	assert_int_equal(r.rc, -EIO);
	assert_string_equal(r.err.text, "repository 'nas': no space left");
	buf_free(&output);
}

static void test_backup_helper_exit_without_result_is_error(void **state)
{
	struct buf output = {0};
	struct run r;

	add_step(&output, 10, false, "");
	r = run_program(&output, "kill -9 $$");
	assert_int_equal(r.rc, -EIO);
	assert_non_null(strstr(r.err.text, "gantry-backup was killed by signal 9"));
	r = run_program(&output, "exit 0");
	assert_int_equal(r.rc, -EPROTO);
	buf_free(&output);
}

static void test_malformed_backup_helper_output_is_error(void **state)
{
	struct buf output = {0};
	struct run r;

	buf_printf(&output, "gantry-backup: cannot open shared object file");
	r = run_program(&output, "sleep 1000");
	assert_int_equal(r.rc, -EPROTO);
	buf_free(&output);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_helper_reports_progress_and_result),
		cmocka_unit_test(test_backup_helper_error_takes_precedence_over_stderr),
		cmocka_unit_test(test_backup_helper_exit_without_result_is_error),
		cmocka_unit_test(test_malformed_backup_helper_output_is_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
