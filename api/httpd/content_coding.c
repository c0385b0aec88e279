#include "api/httpd/content_coding.h"

#include <isa-l/igzip_lib.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"

#define GZIP_MIN_BYTES 1024
#define SPACE " \t"

/* rest: what follows the name of a coding, such as ";q=0.5, br". */
static bool has_positive_weight(const char *rest)
{
	rest += strspn(rest, SPACE ";");
	return strncasecmp(rest, "q=", 2) != 0 || strtod(rest + 2, NULL) > 0;
}

bool content_coding_is_accepted(const char *header, const char *coding)
{
	for (const char *at = header; *at; at += strcspn(at, ",")) {
		size_t len;

		at += strspn(at, SPACE ",");
		len = strcspn(at, SPACE ",;");
		if (len == strlen(coding) && strncasecmp(at, coding, len) == 0)
			return has_positive_weight(at + len);
	}
	return false;
}

/* It runs in the event loop, so speed counts for more than the ratio: hence ISA-L, at level 1. */
bool content_coding_gzip(struct buf *body)
{
	_cleanup_free_ struct isal_zstream *stream = NULL;
	_cleanup_free_ uint8_t *tables = NULL;
	struct buf packed = {0};

	if (body->len < GZIP_MIN_BYTES || body->len > UINT32_MAX)
		return false;
	stream = mem_alloc(sizeof(*stream));
	tables = mem_alloc(ISAL_DEF_LVL1_DEFAULT);
	isal_deflate_stateless_init(stream);
	stream->gzip_flag = IGZIP_GZIP;
	stream->end_of_stream = 1;
	stream->level = 1;
	stream->level_buf = tables;
	stream->level_buf_size = ISAL_DEF_LVL1_DEFAULT;
	stream->next_in = body->data;
	stream->next_out = buf_reserve(&packed, body->len);
	stream->avail_in = stream->avail_out = (uint32_t)body->len;
	if (isal_deflate_stateless(stream) != COMP_OK) {
		buf_free(&packed);
		return false;
	}
	packed.len = stream->total_out;
	buf_free(body);
	*body = packed;
	return true;
}
