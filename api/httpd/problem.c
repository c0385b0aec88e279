#include "api/httpd/problem.h"

#include <jansson.h>

#include "lib/base/cleanup.h"
#include "lib/base/err.h"

int problem_error_to_http_status(Gantry__Status status, bool nobody)
{
	switch (status) {
	case STATUS(USAGE):
	case STATUS(BAD_DATA):
		return 400;
	case STATUS(PERMISSION):
		return nobody ? 401 : 403;
	case STATUS(NO_SUCH):
		return 404;
	case STATUS(EXISTS):
	case STATUS(CONSTRAINT):
	case STATUS(NEEDS_FORCE):
		return 409;
	case STATUS(UNAVAILABLE):
	case STATUS(RETRY):
	case STATUS(NO_QUORUM):
		return 503;
	case STATUS(TIMEOUT):
		return 504;
	default:
		return 500;
	}
}

static const char *http_status_title(int code)
{
	switch (code) {
	case 400:
		return "bad request";
	case 401:
		return "login required";
	case 403:
		return "permission denied";
	case 404:
		return "not found";
	case 405:
		return "method not allowed";
	case 409:
		return "not possible now";
	case 412:
		return "changed in the meantime";
	case 413:
		return "too large";
	case 416:
		return "range not satisfiable";
	case 422:
		return "idempotency key reused";
	case 429:
		return "too many failures";
	case 503:
		return "the cluster does not respond";
	case 504:
		return "timeout";
	default:
		return "failed";
	}
}

void problem_write_http_error_json(int code, Gantry__Status status, const char *text, struct buf *out)
{
	json_t *json = json_pack("{s:s, s:i, s:s, s:i}", "title", http_status_title(code), "status", code, "detail",
				 text, "exit_status", (int)status);
	_cleanup_free_ char *line = json ? json_dumps(json, JSON_COMPACT) : NULL;

	json_decref(json);
	buf_printf(out, "%s\n", line ? line : "{}");
}
