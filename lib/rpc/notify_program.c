#include "lib/rpc/notify_program.h"

#include <errno.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define PROGRAM "gantry-notify"
#define GRACE_MS 5000 /* the program gives up by itself, with a better reason */

int notify_program_spawn_sender(uv_loop_t *loop, const Gantry__NotifyJob *job, subprocess_cb cb, void *data,
				struct subprocess **ret, struct err *err)
{
	static const char *const argv[] = {PROGRAM, NULL};
	struct subprocess_options options = {
		.argv = argv, .timeout_ms = (job->test ? LIMIT_NOTIFY_TEST_MS : LIMIT_NOTIFY_SEND_MS) + GRACE_MS};
	struct buf packed = {0};
	int rc;

	pb_pack(job, &packed);
	options.stdin_text = (const char *)packed.data;
	options.stdin_bytes = packed.len;
	rc = subprocess_run(loop, &options, cb, data, ret, err);
	explicit_bzero(packed.data, packed.len);
	buf_free(&packed);
	return rc;
}

int notify_program_delivery_result(const struct subprocess_result *result, struct err *message)
{
	if (result->rc < 0 || !*result->out)
		return subprocess_check_exit(result, PROGRAM, message)
			       ?: err_set(message, EPROTO, PROGRAM " gave no result");
	err_set(message, EIO, "%.*s", (int)strcspn(result->out, "\n"), result->out);
	return result->exit_status == NOTIFY_EXIT_REFUSED ? -EBADMSG : result->exit_status ? -EIO : 0;
}
