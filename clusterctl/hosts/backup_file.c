#include "clusterctl/hosts/backup_file.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/credential.h"

#define MAGIC "gantry cluster backup "
#define MAGIC_CHARS (sizeof(MAGIC) - 1)
#define HEX_CHARS 64
#define LINE_CHARS (MAGIC_CHARS + HEX_CHARS + 1)

static void cluster_backup_checksum(const uint8_t *data, size_t len, char ret[HEX_CHARS + 1])
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	unsigned n = 0;

	if (EVP_Digest(data, len, digest, &n, EVP_sha256(), NULL) != 1)
		abort(); /* missing only in an OpenSSL without SHA-256 */
	credential_bytes_to_hex(digest, n, ret);
}

void backup_file_pack_cluster_state(const struct buf *packed, struct buf *out)
{
	char sum[HEX_CHARS + 1];

	cluster_backup_checksum(packed->data, packed->len, sum);
	buf_printf(out, MAGIC "%s\n", sum);
	buf_append(out, packed->data, packed->len);
}

int backup_file_parse_cluster_state(const struct buf *file, const char *name, Gantry__ClusterBackup **ret,
				    struct err *err)
{
	char sum[HEX_CHARS + 1];

	if (file->len < MAGIC_CHARS || memcmp(file->data, MAGIC, MAGIC_CHARS) != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s is not a cluster backup from 'clusterctl cluster backup'", name);
	if (file->len > LINE_CHARS)
		cluster_backup_checksum(file->data + LINE_CHARS, file->len - LINE_CHARS, sum);
	if (file->len <= LINE_CHARS || memcmp(file->data + MAGIC_CHARS, sum, HEX_CHARS) != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s is damaged or incomplete (wrong checksum): use another backup", name);
	*ret = gantry__cluster_backup__unpack(NULL, file->len - LINE_CHARS, file->data + LINE_CHARS);
	if (!*ret)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s has the right checksum but cannot be parsed",
				      name);
	return 0;
}
