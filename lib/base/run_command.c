#include "lib/base/run_command.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/buf.h"

struct loop {
	uv_loop_t uv;
	struct loop *next;
};

/* The loops of programs that could not be killed: libuv needs them until the program has ended. */
static struct loop *left_alone;
static pthread_mutex_t left_alone_lock = PTHREAD_MUTEX_INITIALIZER;

static void ref_open_uv_handle(uv_handle_t *handle, void *data)
{
	if (!uv_is_closing(handle))
		uv_ref(handle);
}

static void free_command_event_loop(struct loop *loop)
{
	if (uv_loop_close(&loop->uv) == 0) {
		free(loop);
		return;
	}
	uv_walk(&loop->uv, ref_open_uv_handle, NULL); /* else libuv would not notice that it has ended */
	loop->next = left_alone;
	left_alone = loop;
}

static void reap_abandoned_subprocesses(void)
{
	struct loop *before;

	pthread_mutex_lock(&left_alone_lock);
	before = left_alone;
	left_alone = NULL;
	for (struct loop *loop = before, *next; loop; loop = next) {
		next = loop->next;
		uv_run(&loop->uv, UV_RUN_NOWAIT);
		free_command_event_loop(loop);
	}
	pthread_mutex_unlock(&left_alone_lock);
}

int command_run_blocking(const struct subprocess_options *options, subprocess_cb cb, void *data, struct err *err)
{
	/* Else LVM would warn of each open file of this program. */
	static const char *const env[] = {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C",
					  "LVM_SUPPRESS_FD_WARNINGS=1", NULL};
	struct subprocess_options in_english = *options;
	struct loop *loop = mem_alloc(sizeof(*loop));
	int rc = uv_loop_init(&loop->uv);

	reap_abandoned_subprocesses();
	if (rc < 0) {
		free(loop);
		return err_set(err, -rc, "%s cannot be run: %s", options->argv[0], uv_strerror(rc));
	}
	in_english.env = env;
	rc = subprocess_run(&loop->uv, &in_english, cb, data, NULL, err);
	uv_run(&loop->uv, UV_RUN_DEFAULT);
	pthread_mutex_lock(&left_alone_lock);
	free_command_event_loop(loop);
	pthread_mutex_unlock(&left_alone_lock);
	return rc;
}

struct command_output {
	int rc, exit_status;
	const char *program;
	char line[COMMAND_LINE];
	struct err *err;
};

static void capture_first_output_line(void *data, const struct subprocess_result *result)
{
	struct command_output *a = data;

	a->rc = subprocess_check_exit(result, a->program, a->err);
	a->exit_status = result->exit_status;
	snprintf(a->line, sizeof(a->line), "%.*s", (int)strcspn(result->out, "\n"), result->out);
}

int command_run_get_first_line(const char *const *argv, uint32_t timeout_ms, char line[COMMAND_LINE], int *ret_status,
			       struct err *err)
{
	const struct subprocess_options options = {.argv = argv, .timeout_ms = timeout_ms};
	struct command_output a = {.program = argv[0], .err = err};
	int rc = command_run_blocking(&options, capture_first_output_line, &a, err);

	if (rc < 0)
		return rc;
	if (a.rc == 0 && line)
		memcpy(line, a.line, COMMAND_LINE);
	if (ret_status)
		*ret_status = a.exit_status;
	return a.rc;
}

void command_retry_sleep(unsigned ms)
{
	nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = (long)(ms % 1000) * 1000000}, NULL);
}
