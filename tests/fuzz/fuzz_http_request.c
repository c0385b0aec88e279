/* "METHOD PATH\nBODY", as a client sends it: the router and what makes the message for clusterd take anything, and what
 * they let through is a message that survives being sent. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "api/httpd/byte_range.h"
#include "api/httpd/content_coding.h"
#include "api/httpd/item_filter.h"
#include "api/httpd/routes.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_message(const struct route_match *match, const char *body)
{
	json_t *json = json_loads(body, 0, NULL);
	Gantry__CtlMessage *m = NULL, *again;
	struct buf packed = {0};
	struct err err = {0};

	if (route_build_clusterd_message(match, json, &m, &err) == 0) {
		pb_pack(m, &packed);
		again = gantry__ctl_message__unpack(NULL, packed.len, packed.data);
		if (!again || !pb_equal(m, again))
			abort();
		gantry__ctl_message__free_unpacked(again, NULL);
		gantry__ctl_message__free_unpacked(m, NULL);
	} else if (!err.text[0]) {
		abort();
	}
	buf_free(&packed);
	json_decref(json);
}

static void try_filter(const struct route_match *match, const char *text)
{
	const struct item_query queries[] = {
		{text, "", "", ""}, {"", text, "", "desc"}, {"", "", text, ""}, {"", "", "", text}};
	struct item_filter f;
	struct err err = {0};

	for (size_t i = 0; i < ARRAY_SIZE(queries); i++) {
		if (item_filter_from_http_request(&f, match->collection->keys, match->names, match->n_names,
						  &queries[i], &err) == 0)
			json_decref(item_filter_apply_to_api_list(&f, json_pack("[{s:s, s:i}]", "name", "a", "id", 1),
								  &err));
		item_filter_free_api_query(&f);
	}
}

/* The body stands for the header of a transfer. */
static void try_range(const char *text)
{
	uint64_t first, end;

	if (byte_range_parse_http_range(text, &first, &end) && (first >= end || first >= INT64_MAX))
		abort();
	if (byte_range_parse_content_range(text, 10, &first) && first >= INT64_MAX - 9)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = mem_alloc(size + 1);
	struct route_match match;
	char *body, *path;

	memcpy(text, data, size);
	body = text + strcspn(text, "\n");
	if (*body)
		*body++ = '\0';
	path = text + strcspn(text, " ");
	if (*path)
		*path++ = '\0';
	if (content_coding_is_accepted(body, "gzip") && !strcasestr(body, "gzip"))
		abort();
	if (route_is_upload_or_download(text, path))
		try_range(body);
	if (route_find_by_url_path(text, path, &match) && match.route)
		try_message(&match, body);
	else if (match.collection)
		try_filter(&match, body);
	route_url_match_clear(&match);
	return 0;
}
