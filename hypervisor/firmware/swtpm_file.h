/* The files in which swtpm keeps a TPM, as of swtpm 0.7. A takeover reads those of another platform. Pure.
 *
 * A state file is a header and tagged values, of which one is the state as libtpms writes it. With
 * `backend-uri=file://`, which Proxmox uses, a table leads to the state files inside of one image. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

/* Appends libtpms' permanent state from a state file or an image, which is outside input; nothing if the TPM has never
 * run. -ENOTSUP: it is encrypted, no TPM 2.0, or too new for libtpms 0.9. -EBADMSG: it is no complete state of
 * swtpm. */
int swtpm_file_extract_state(const uint8_t *file, size_t len, struct buf *ret, struct err *err);
/* Appends the state file that `swtpm --key mode=aes-256-cbc` would write for this state. key: hexadecimal. -EINVAL: it
 * cannot be encrypted with this key. */
int swtpm_file_encrypt(const struct buf *state, const char *key, struct buf *ret, struct err *err);
