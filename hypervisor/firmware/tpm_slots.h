/* The state of a TPM in a firmware store (lib/cluster/firmware_store.h). Pure.
 *
 * Two slots follow the UEFI variables. A new state replaces the older one, so that a write that is cut short leaves the
 * newer one. Each slot has a header with a checksum, and swtpm's file of the permanent state, which swtpm has
 * encrypted. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

/* The key of a state that a takeover has brought: it is libtpms' own, and not encrypted before the first start. */
#define TPM_SLOTS_NO_KEY ""

/* Appends the newest state to ret; nothing if the TPM has never written one. store: FIRMWARE_STORE_BYTES. key: as text.
 * -EKEYREJECTED: the state was encrypted with another key. -EBADMSG: it is damaged. */
int tpm_slots_read_state(const uint8_t *store, const char *key, struct buf *ret, struct err *err);
/* Puts the state into the store. *ret_at, *ret_len: what has changed, in whole pages. -EFBIG: the state does not fit
 * into a slot. */
int tpm_slots_encode_state(uint8_t *store, const char *key, const struct buf *state, size_t *ret_at, size_t *ret_len,
			   struct err *err);
