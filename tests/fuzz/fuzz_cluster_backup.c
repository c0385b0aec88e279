/* The file of `cluster backup`. The input is tried as a file, with its checksum mended, and as the content of one. */
#include <openssl/sha.h>
#include <stdlib.h>

#include "lib/pb/pb.h"
#include "lib/rpc/cluster_backup_file.h"

#define PASSPHRASE "right horse battery"
#define COST_AT 24

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool decrypts(const struct buf *file)
{
	Gantry__ClusterBackup *backup = NULL;
	struct err err = {0};
	int rc = cluster_backup_file_decrypt(file, "x", PASSPHRASE, &backup, &err);

	if (rc < 0 ? backup || !*err.text : !backup)
		abort();
	gantry__cluster_backup__free_unpacked(backup, NULL);
	return rc == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Gantry__ClusterBackup *parsed = pb_unpack(&gantry__cluster_backup__descriptor, size, data);
	struct buf input = {.data = size ? mem_dup(data, size) : mem_alloc(1), .len = size}, file = {0};

	if (cluster_backup_file_encrypt(&input, PASSPHRASE, 1, &file, NULL) < 0 || decrypts(&file) != !!parsed)
		abort();
	cluster_backup_file_check(&input, "x", NULL);
	if (size > COST_AT + SHA256_DIGEST_LENGTH) {
		input.data[COST_AT] &= 0xe3; /* cheap, or too high */
		SHA256(input.data, size - SHA256_DIGEST_LENGTH, input.data + size - SHA256_DIGEST_LENGTH);
	}
	decrypts(&input);
	gantry__cluster_backup__free_unpacked(parsed, NULL);
	free(input.data);
	buf_free(&file);
	return 0;
}
