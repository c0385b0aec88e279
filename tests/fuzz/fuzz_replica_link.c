/* What the other host of a replicated volume sends. Only requests within the image may reach the core. The parsers are
 * private to their file. */
#include <assert.h>

#include "storage/replica/link.c"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct image image = {.size = image_logical_size(4 * PART_BYTES)};
	const struct link link = {.image = &image, .volume = "p/v"};
	struct request *r;
	struct head head;
	struct err err;

	if (size < sizeof(head))
		return 0;
	memcpy(&head, data, sizeof(head));
	data += sizeof(head);
	size -= sizeof(head);
	assert(parse_reply_error(&head) <= 0);
	gantry__replica_hello__free_unpacked(parse_replica_hello(&link, data, size, 0, &err), NULL);
	r = parse_primary_replica_request(&link, &head, data, size);
	if (!r)
		return 0;
	assert(r->offset <= image.size && r->offset + r->len <= image.size);
	assert(r->kind != REQUEST_HELLO && r->kind != REQUEST_RESYNC);
	assert(r->kind != REQUEST_WRITE || memcmp(r->data, data, r->len) == 0);
	free(r->data);
	free(r);
	return 0;
}
