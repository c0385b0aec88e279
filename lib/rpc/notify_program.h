/* Runs gantry-notify, which delivers one notice to one target: a NotifyJob on its standard input, and one line on its
 * standard output. It is a process of its own because name lookups and servers can hang. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "lib/base/subprocess.h"
#include "proto/ctl.pb-c.h"

/* Its exit status. */
enum notify_exit {
	NOTIFY_EXIT_SENT,
	NOTIFY_EXIT_FAILED,
	NOTIFY_EXIT_REFUSED, /* for good, also with a shortened text */
};

/* Starts the program that delivers a notification. Fails like subprocess_run(). Pass the result to
 * notify_program_delivery_result(). */
int notify_program_spawn_sender(uv_loop_t *loop, const Gantry__NotifyJob *job, subprocess_cb cb, void *data,
				struct subprocess **ret, struct err *err);
/* Returns 0 if the server has accepted the message. The text of `said` is the server's answer then, and otherwise why
 * it failed. -EBADMSG: the server has refused it for good; -EIO: the delivery has failed otherwise; -EPROTO: the
 * program printed no result. Also fails like subprocess_check_exit(). */
int notify_program_delivery_result(const struct subprocess_result *result, struct err *message);
