/* sample_tool write: completes the samples of a release, and prints the names of their formats.
 * sample_tool FORMAT: prints the content of one as JSON. */
#include "tests/compat/sample_tool.h"

#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define FILE_BYTES_MAX (64 << 20)

struct err sample_error;

int sample_require(int rc, const char *what)
{
	if (rc < 0) {
		fprintf(stderr, "%s: %s\n", what, *sample_error.text ? sample_error.text : strerror(-rc));
		exit(EXIT_FAILURE);
	}
	return rc;
}

struct buf sample_read_file(const char *path)
{
	struct buf content = {0};

	MUST(atomic_file_read, path, FILE_BYTES_MAX, &content);
	buf_str(&content);
	return content;
}

struct buf sample_pattern(size_t len)
{
	struct buf data = {0};

	for (size_t i = 0; i < len; i++)
		buf_append(&data, &(uint8_t){i % 251}, 1);
	return data;
}

json_t *sample_digest(const void *data, size_t len)
{
	uint8_t sum[SHA256_DIGEST_LENGTH];
	char digits[2 * sizeof(sum) + 1];

	credential_bytes_to_hex(SHA256(data, len, sum), sizeof(sum), digits);
	return json_string(digits);
}

json_t *sample_message(const void *message)
{
	json_t *fields = pbjson_from_message(message, false);
	struct buf packed = {0};

	pb_pack(message, &packed);
	json_object_set_new(fields, "digest of all fields", sample_digest(packed.data, packed.len));
	return fields;
}

int main(int argc, char **argv)
{
	const struct sample_format *const tables[] = {samples_cluster, samples_host, samples_storage};
	const char *wanted = argc == 2 ? argv[1] : "";
	bool writes = strcmp(wanted, "write") == 0;

	for (size_t i = 0; i < ARRAY_SIZE(tables); i++)
		for (const struct sample_format *f = tables[i]; f->name; f++) {
			if (strcmp(wanted, f->name) == 0)
				return json_dumpf(f->read(), stdout, 0) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
			if (writes && f->write)
				f->write();
			if (writes)
				puts(f->name);
		}
	if (!writes)
		fprintf(stderr, "there is no format '%s'\n", wanted);
	return writes ? EXIT_SUCCESS : EXIT_FAILURE;
}
