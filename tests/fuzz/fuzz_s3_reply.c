/* The replies of an S3 server: an error, a list of objects, a list of versions. The parsers are private to their
 * file. */
#include <assert.h>

#include "storage/backup/repo_internal.h"
#include "storage/backup/store_s3.c"

static int on_object(void *data, const char *name, uint64_t size)
{
	char domain[UUID_CHARS + 1];
	struct chunk_name chunk;
	uint64_t time_ms;

	assert(!strchr(name, '\n'));
	repo__parse_chunk_path(name, &chunk);
	assert(!repo__parse_backup_path(name, domain, &time_ms) || uuid_is_valid(domain));
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct store_s3 store = {.server = "server", .prefix = "p/"};
	const struct s3_request request = {.verb = "list", .what = "p/"};
	struct buf body = {.data = (uint8_t *)data, .len = size};
	_cleanup_free_ char *marker = NULL;
	struct versions versions = {0};
	xmlDoc *page = s3_parse_xml(&body, 0);
	struct err err;

	assert(s3_set_http_status_error(&store, &request, 500, &(struct s3_reply){.body = &body}, &err) < 0);
	if (!page)
		return 0;
	s3_visit_listed_objects(&store, page, &marker, on_object, NULL);
	s3_parse_object_versions(&store, page, &versions);
	s3_object_versions_free(&versions);
	xmlFreeDoc(page);
	return 0;
}
