#include "lib/base/corosync_file.h"

#include <errno.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/run_command.h"

#define CHECK_TIMEOUT_MS 30000
#define REASON_CHARS 200

int corosync_file_read_nodes(const char *path, struct corosync_nodes *ret, struct err *err)
{
	struct buf text = {0};
	int rc = atomic_file_read(path, COROSYNC_CONF_MAX, &text, err);

	corosync_conf_parse_nodes(rc == 0 ? buf_str(&text) : "", ret);
	buf_free(&text);
	return rc;
}

struct check {
	int rc;
	struct err *err;
};

/* Corosync writes "parser error: REASON", or "TIME error [MAIN] REASON" if the file lets it log to stderr. */
static void on_corosync_check_exit(void *data, const struct subprocess_result *result)
{
	struct check *check = data;
	const char *reason = strstr(result->err_out, "error"), *text;
	size_t len;

	check->rc = subprocess_check_exit(result, "corosync -t", check->err);
	if (check->rc == 0 || result->rc < 0)
		return;
	if (!reason)
		reason = "its log has the reason";
	text = memchr(reason, ']', strcspn(reason, "\n")) ?: reason;
	text += strncmp(text, "error:", 6) == 0 ? 6 : *text == ']';
	text += strspn(text, " ");
	len = strcspn(text, "\n");
	check->rc = err_set(check->err, EINVAL, "corosync rejects it: %.*s",
			    (int)(len < REASON_CHARS ? len : REASON_CHARS), text);
}

int corosync_file_check(const char *path, struct err *err)
{
	const char *const argv[] = {"corosync", "-t", "-c", path, NULL};
	const struct subprocess_options options = {.argv = argv, .timeout_ms = CHECK_TIMEOUT_MS};
	struct check check = {.err = err};
	int rc = command_run_blocking(&options, on_corosync_check_exit, &check, err);

	return rc < 0 ? rc : check.rc;
}

int corosync_file_install(const char *path, const void *text, size_t len, struct err *err)
{
	int rc = atomic_file_write_checked(path, text, len, 0644, corosync_file_check, err);

	return rc < 0 ? err_prefix(err, rc, "the new %s is not installed", path) : 0;
}
