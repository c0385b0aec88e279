/* Runs another program and waits for its end. Blocks: call it in the thread pool. */
#pragma once

#include "lib/base/subprocess.h"

/* As subprocess_run(), but calls cb before it returns, unless it fails. The program gets an English locale, and no
 * environment from options->env. Fails like subprocess_run() or uv_loop_init(). */
int command_run_blocking(const struct subprocess_options *options, subprocess_cb cb, void *data, struct err *err);
#define COMMAND_LINE 256
/* Runs a program with a timeout. line: the first line of its output. ret_status: its exit status, valid with -EIO. Both
 * may be NULL. Fails like subprocess_run() or subprocess_check_exit(). */
int command_run_get_first_line(const char *const *argv, uint32_t timeout_ms, char line[COMMAND_LINE], int *ret_status,
			       struct err *err);
/* Sleeps before the next try. */
void command_retry_sleep(unsigned ms);
