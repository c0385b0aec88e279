/* Uploads and downloads of any size. Each part is an exchange of its own, and the next one begins only when clusterd
 * has written this one, or the client has read it. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "api/httpd/byte_range.h"
#include "api/httpd/problem.h"
#include "api/httpd/routes.h"
#include "api/httpd/server_internal.h"
#include "lib/base/limits.h"

/* The library may deliver some more before it stops reading. */
#define UPLOAD_PART_BYTES (LIMIT_TRANSFER_PART_BYTES / 2)

bool server__file_begin(struct http_session *s, const char *method, const char *path, unsigned long long *len)
{
	bool upload = strcmp(method, "PUT") == 0;
	enum lws_token_indexes header = upload ? WSI_TOKEN_HTTP_CONTENT_RANGE : WSI_TOKEN_HTTP_RANGE;
	char range[sizeof(s->file.range)] = "";

	if (!route_has_data(method, path))
		return true;
	if (lws_hdr_copy(s->wsi, range, sizeof(range), header) < 0)
		strcpy(range, "?");
	if (!upload) {
		s->file.way = FILE_DOWN;
		byte_range_wanted(range, &s->file.offset, &s->file.end);
		return true;
	}
	if (*len == 0 || (*range && !byte_range_sent(range, *len, &s->file.offset)))
		return false;
	s->file.way = FILE_UP;
	s->file.to_come = *len;
	*len = MIN(*len, LIMIT_TRANSFER_PART_BYTES);
	return true;
}

/* ---- uploads */

void server__file_received(struct http_session *s, size_t len)
{
	size_t part = s->in.len;

	s->file.to_come -= len;
	if (s->exchange || (part < UPLOAD_PART_BYTES && s->file.to_come > 0))
		return;
	/* If this part is refused, the rest of the body is not read. */
	s->close_after = s->file.to_come > 0;
	server__ask_part(s);
	s->file.offset += part;
}

static bool upload_answered(struct http_session *s)
{
	if (s->answer.status != 200 || (s->file.to_come == 0 && s->in.len == 0))
		return true;
	buf_free(&s->out);
	if (!visitor_body_begin(&s->server->visitors, lws_get_opaque_user_data(s->wsi), s->token,
				LIMIT_TRANSFER_PART_BYTES)) {
		s->ended = true;
		return true;
	}
	s->late_ms = uv_now(s->server->loop) + LIMIT_HTTPD_BODY_MS;
	lws_set_timeout(s->wsi, PENDING_TIMEOUT_HTTP_CONTENT, SLOW_CLIENT_S);
	lws_rx_flow_control(s->wsi, LWS_RXFLOW_REASON_APPLIES_ENABLE | LWS_RXFLOW_REASON_USER_BOOL |
					    LWS_RXFLOW_REASON_FLAG_PROCESS_NOW);
	server__file_received(s, 0);
	return false;
}

/* ---- downloads */

static void refuse_range(struct http_session *s)
{
	snprintf(s->file.range, sizeof(s->file.range), "bytes */%" PRIu64, s->answer.file_bytes);
	s->out.len = 0;
	problem_text(416, STATUS(BAD_DATA), "the range begins at or behind the end of the file", &s->out);
	s->answer.status = 416;
	s->answer.type = "application/problem+json";
}

static void download_begin(struct http_session *s)
{
	struct http_file *f = &s->file;
	uint64_t size = s->answer.file_bytes, end = f->end ? MIN(f->end, size) : size;

	f->to_fetch = end - f->offset;
	/* The name of a volume has no character that would need quoting. */
	snprintf(f->disposition, sizeof(f->disposition), "attachment; filename=\"%s\"", s->answer.file);
	if (f->end) {
		snprintf(f->range, sizeof(f->range), "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, f->offset, end - 1,
			 size);
		s->answer.status = 206;
	}
}

static void download_answered(struct http_session *s)
{
	struct http_file *f = &s->file;

	if (s->answer.status != 200 || s->out.len == 0) {
		/* Once the headers are sent, only a short body can tell the client of an error. */
		s->ended = s->headers_sent;
		if (s->answer.status == 200)
			refuse_range(s);
		return;
	}
	if (!s->headers_sent)
		download_begin(s);
	s->out.len = MIN(s->out.len, f->to_fetch);
	f->offset += s->out.len;
	f->to_fetch -= s->out.len;
	/* The headers of the request are released for a long download, so no other request can follow it. */
	s->close_after |= f->to_fetch > 0;
	lws_set_timeout(s->wsi, PENDING_TIMEOUT_HTTP_CONTENT, SLOW_CLIENT_S);
}

bool server__file_answered(struct http_session *s)
{
	if (s->file.way == FILE_DOWN)
		download_answered(s);
	return s->file.way != FILE_UP || upload_answered(s);
}
