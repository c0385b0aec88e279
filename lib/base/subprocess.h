/* Runs a program on the libuv loop with data on its stdin and a deadline, and collects its output (bounded). Takes
 * argv, never uses a shell. For fence agents, qemu-img and corosync-cfgtool, but not for QEMU itself
 * (hypervisor/qemu/qemu_process.h). */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"

struct subprocess;
struct subprocess_result {
	int rc;		 /* 0: it ended on its own; -ETIMEDOUT: killed at the deadline; other: could not be run */
	int exit_status; /* valid if rc is 0; 128 + signal if a signal killed it */
	const char *out, *err_out; /* NUL-terminated, truncated at output_bytes each, valid during the callback */
	uint32_t timeout_ms;	   /* the caller's */
};
typedef void (*subprocess_cb)(void *data, const struct subprocess_result *result);

/* Called with the output on stdout as it arrives: len bytes, and a NUL after them. */
typedef void (*subprocess_output_cb)(void *data, const char *text, size_t len);

struct subprocess_options {
	const char *const *argv;	/* argv[0] is searched in PATH */
	const char *const *env;		/* NULL: inherit */
	const char *stdin_text;		/* NULL: /dev/null */
	size_t stdin_bytes;		/* length of stdin_text; 0: it ends with its NUL */
	bool stdin_stays;		/* stdin is not closed after stdin_text, but when this process ends */
	uint32_t output_bytes;		/* 0: LIMIT_SUBPROCESS_OUTPUT_BYTES */
	subprocess_output_cb on_output; /* may be NULL */
	uint32_t timeout_ms; /* 0: none. At the deadline its process group gets SIGTERM, and SIGKILL after 1 s. */
};
/* Starts the program. Either fails at once, without a callback (the errors of spawn_start(), such as -ENOENT for a
 * missing program), or calls cb exactly once. ret may be NULL; *ret is valid until cb returns. */
int subprocess_run(uv_loop_t *loop, const struct subprocess_options *options, subprocess_cb cb, void *data,
		   struct subprocess **ret, struct err *err);
/* Describes how it ended; never empty: "did not end within 5 s", "was killed by signal 9 (Killed)", "failed with status
 * 3". buf: holds the text */
const char *subprocess_describe_exit(const struct subprocess_result *result, char *buf, size_t size);
/* Returns 0 for status 0, otherwise a negative errno (-ETIMEDOUT after its deadline, -EIO if it failed) with the
 * reason: the first line of its output, or how it ended, with the name `program`. */
int subprocess_check_exit(const struct subprocess_result *result, const char *program, struct err *err);
/* Returns its process ID. Cannot fail. */
int subprocess_pid(const struct subprocess *sp);
/* Stops reading its output, which makes it wait when the pipe is full, or goes on. For on_output(). */
void subprocess_pause_output(struct subprocess *sp, bool pause);
/* Sends one more byte to a program with stdin_stays. The byte is dropped if the program does not read its input. */
void subprocess_send_byte(struct subprocess *sp, uint8_t byte);
/* Kills it; cb is still called once (rc -ECANCELED). */
void subprocess_cancel(struct subprocess *sp);
/* The same for a program with stdin_stays, but first it gets the end of its input, and some seconds to tidy up. */
void subprocess_stop_gracefully(struct subprocess *sp);
