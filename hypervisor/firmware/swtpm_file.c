#include "hypervisor/firmware/swtpm_file.h"

#include <endian.h>
#include <errno.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"

#define IMAGE_MAGIC 0x737774706d6c696eull /* "swtpmlin" */
#define FILE_VERSION 2
#define ENCRYPTED 0x1 /* flags of a state file */
#define LONG_KEY 0x8
#define STATE_MAGIC 0xab364723u /* of a TPM 2.0 */
#define STATE_VERSION 3		/* of libtpms 0.9 */
#define STATE_BYTES (200u << 10)
#define KEY_BYTES FIRMWARE_TPM_KEY_BYTES /* swtpm also pads to this length, and stores an IV of it */

enum tag { TAG_PLAIN = 1, TAG_ENCRYPTED = 2, TAG_HMAC = 3, TAG_IV = 6 };

/* Little-endian. The first entry of the table is the permanent state; its offset is 0 if there is none. */
struct image_head {
	uint64_t magic;
	uint8_t version, unused;
	uint16_t head_bytes;
	uint32_t offset, len;
} __attribute__((packed));

/* The others are big-endian. */
struct file_head {
	uint8_t version, min_version;
	uint16_t head_bytes, flags;
	uint32_t len;
} __attribute__((packed));

struct value_head {
	uint16_t tag;
	uint32_t len;
} __attribute__((packed));

struct state_head {
	uint16_t version;
	uint32_t magic;
	uint16_t min_version;
} __attribute__((packed));

static int set_tpm_state_corrupt_error(struct err *err)
{
	return err_set(err, EBADMSG, "it is no complete state of swtpm");
}

static int parse_swtpm_state_file(const uint8_t *file, size_t len, struct buf *ret, struct err *err)
{
	const struct file_head *head = (const void *)file;

	if (len < sizeof(*head) || be32toh(head->len) > len || head->version < FILE_VERSION ||
	    head->min_version > FILE_VERSION)
		return set_tpm_state_corrupt_error(err);
	len = be32toh(head->len); /* qemu-img has padded the file to whole sectors */
	if (be16toh(head->flags) & ENCRYPTED)
		return err_set(err, ENOTSUP, "it is encrypted");
	size_t at = be16toh(head->head_bytes) + sizeof(struct value_head);
	if (at + sizeof(struct state_head) > len)
		return set_tpm_state_corrupt_error(err);
	const struct value_head *value = (const void *)(file + at - sizeof(*value));
	const struct state_head *state = (const void *)(file + at);
	if (be16toh(value->tag) != TAG_PLAIN || be32toh(value->len) != len - at || len - at > STATE_BYTES)
		return set_tpm_state_corrupt_error(err);
	if (be32toh(state->magic) != STATE_MAGIC)
		return err_set(err, ENOTSUP, "it is not that of a TPM 2.0");
	if (be16toh(state->version) > 1 && be16toh(state->min_version) > STATE_VERSION)
		return err_set(err, ENOTSUP, "it needs a newer libtpms than 0.9");
	buf_append(ret, state, len - at);
	return 0;
}

int swtpm_file_extract_state(const uint8_t *file, size_t len, struct buf *ret, struct err *err)
{
	const struct image_head *image = (const void *)file;

	if (len == 0 || mem_is_zero(file, len))
		return 0;
	if (len < sizeof(*image) || le64toh(image->magic) != IMAGE_MAGIC)
		return parse_swtpm_state_file(file, len, ret, err);
	uint64_t offset = le32toh(image->offset), bytes = le32toh(image->len);
	if (image->version != 1 || offset + bytes > len)
		return set_tpm_state_corrupt_error(err);
	return offset == 0 ? 0 : parse_swtpm_state_file(file + offset, bytes, ret, err);
}

static void append_swtpm_tlv(struct buf *out, enum tag tag, const void *data, size_t len)
{
	buf_append(out, &(struct value_head){htobe16(tag), htobe32((uint32_t)len)}, sizeof(struct value_head));
	buf_append(out, data, len);
}

/* In place. len is a multiple of KEY_BYTES. */
static bool encrypt_padded_tpm_state(uint8_t *data, size_t len, const uint8_t *key, const uint8_t *iv)
{
	EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
	int done = 0;
	bool ok = context && EVP_EncryptInit(context, EVP_aes_256_cbc(), key, iv) == 1 &&
		  EVP_EncryptUpdate(context, data, &done, data, (int)len) == 1;

	EVP_CIPHER_CTX_free(context);
	return ok && (size_t)done == len;
}

int swtpm_file_encrypt(const struct buf *state, const char *key, struct buf *ret, struct err *err)
{
	size_t padding = KEY_BYTES - state->len % KEY_BYTES, len = state->len + padding, key_len = 0;
	uint8_t bytes[KEY_BYTES], hmac[SHA256_DIGEST_LENGTH];
	/* The HMAC is of the encrypted state and the IV after it. */
	uint8_t *data = mem_alloc(len + KEY_BYTES), *iv = data + len;

	memcpy(data, state->data, state->len);
	memset(data + state->len, (int)padding, padding);
	bool ok = OPENSSL_hexstr2buf_ex(bytes, sizeof(bytes), &key_len, key, '\0') == 1 && key_len == KEY_BYTES &&
		  RAND_bytes(iv, KEY_BYTES) == 1 && encrypt_padded_tpm_state(data, len, bytes, iv) &&
		  HMAC(EVP_sha256(), bytes, KEY_BYTES, data, len + KEY_BYTES, hmac, NULL);
	if (ok) {
		size_t all = sizeof(struct file_head) + 3 * sizeof(struct value_head) + len + sizeof(hmac) + KEY_BYTES;
		struct file_head head = {FILE_VERSION, 1, htobe16(sizeof(head)), htobe16(ENCRYPTED | LONG_KEY),
					 htobe32((uint32_t)all)};
		buf_append(ret, &head, sizeof(head));
		append_swtpm_tlv(ret, TAG_ENCRYPTED, data, len);
		append_swtpm_tlv(ret, TAG_HMAC, hmac, sizeof(hmac));
		append_swtpm_tlv(ret, TAG_IV, iv, KEY_BYTES);
	}
	free(data);
	return ok ? 0 : err_set(err, EINVAL, "cannot encrypt the state of its TPM");
}
