#include "hypervisor/firmware/tpm_slots.h"

#include <errno.h>
#include <openssl/sha.h>
#include <string.h>

#include "lib/cluster/firmware_store.h"

#define SLOT_MAGIC "gantry-tpm-1"
#define PAGE_BYTES 4096

/* Numbers are little-endian, like all supported hosts. */
struct slot {
	uint8_t checksum[SHA256_DIGEST_LENGTH]; /* of the rest, to the end of the state */
	char mark[16];
	uint8_t key_hash[SHA256_DIGEST_LENGTH];
	uint64_t number; /* of the write, from 1 on */
	uint64_t len;
	uint8_t state[];
} __attribute__((packed));

#define STATE_BYTES (FIRMWARE_TPM_SLOT_BYTES - sizeof(struct slot))

static size_t tpm_state_slot_offset(uint64_t number)
{
	return FIRMWARE_VARS_BYTES + number % 2 * FIRMWARE_TPM_SLOT_BYTES;
}

static void tpm_state_slot_checksum(const struct slot *s, uint8_t ret[SHA256_DIGEST_LENGTH])
{
	SHA256((const uint8_t *)s + sizeof(s->checksum), sizeof(*s) - sizeof(s->checksum) + s->len, ret);
}

static bool has_tpm_state_slot_magic(const struct slot *s)
{
	return memcmp(s->mark, SLOT_MAGIC, sizeof(SLOT_MAGIC)) == 0;
}

/* Returns NULL if no slot is complete. */
static const struct slot *newest_valid_tpm_state_slot(const uint8_t *store)
{
	const struct slot *found = NULL;
	uint8_t checksum[SHA256_DIGEST_LENGTH];

	for (uint64_t i = 0; i < 2; i++) {
		const struct slot *s = (const void *)(store + tpm_state_slot_offset(i));

		if (!has_tpm_state_slot_magic(s) || s->len > STATE_BYTES)
			continue;
		tpm_state_slot_checksum(s, checksum);
		if (memcmp(checksum, s->checksum, sizeof(checksum)) == 0 && (!found || s->number > found->number))
			found = s;
	}
	return found;
}

int tpm_slots_read_state(const uint8_t *store, const char *key, struct buf *ret, struct err *err)
{
	const struct slot *s = newest_valid_tpm_state_slot(store);
	uint8_t key_hash[SHA256_DIGEST_LENGTH];

	/* Only the first write can fail without leaving a state. */
	if (!s && has_tpm_state_slot_magic((const void *)(store + tpm_state_slot_offset(2))))
		return err_set(err, EBADMSG,
			       "the state of its TPM is damaged: revert to a snapshot, restore a backup, or give it up "
			       "with 'clusterctl reset-nvram'");
	if (!s)
		return 0;
	SHA256((const uint8_t *)key, strlen(key), key_hash);
	if (memcmp(key_hash, s->key_hash, sizeof(key_hash)) != 0)
		return err_set(
			err, EKEYREJECTED,
			"the state of its TPM belongs to an earlier domain with this uuid, and the key is gone with "
			"that: restore a backup, or give it up with 'clusterctl reset-nvram'");
	buf_append(ret, s->state, s->len);
	return 0;
}

int tpm_slots_encode_state(uint8_t *store, const char *key, const struct buf *state, size_t *ret_at, size_t *ret_len,
			   struct err *err)
{
	const struct slot *last = newest_valid_tpm_state_slot(store);
	uint64_t number = last ? last->number + 1 : 1;
	struct slot *s = (void *)(store + tpm_state_slot_offset(number));

	if (state->len > STATE_BYTES)
		return err_set(err, EFBIG, "the state of the TPM has %zu bytes, the limit is %zu", state->len,
			       STATE_BYTES);
	*ret_at = tpm_state_slot_offset(number);
	*ret_len = (sizeof(*s) + state->len + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
	memset(s, 0, *ret_len);
	memcpy(s->mark, SLOT_MAGIC, sizeof(SLOT_MAGIC));
	SHA256((const uint8_t *)key, strlen(key), s->key_hash);
	s->number = number;
	s->len = state->len;
	memcpy(s->state, state->data, state->len);
	tpm_state_slot_checksum(s, s->checksum);
	return 0;
}
