/* The file of `cluster backup`: a packed ClusterBackup (proto/ctl.proto), encrypted with a passphrase.
 *
 *   24 bytes  "gantry cluster backup 2\n"
 *    1        the cost: scrypt's N is 2 to this power, r is 8, p is 1 (RFC 7914)
 *   32        the salt; scrypt yields a key of 32 bytes and a nonce of 12
 *    n        the content, in AES-256-GCM; everything before it is authenticated, too
 *   16        the tag
 *   32        SHA-256 of everything before it, which only tells damage from a wrong passphrase
 *
 * Deriving the key takes some tenths of a second by design, so daemons do it in a thread. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

#define CLUSTER_BACKUP_COST 17 /* 128 MiB */

/* Checks a passphrase for a new file. -EINVAL with a status: it is too short or too long. */
int cluster_backup_file_check_passphrase(const char *passphrase, struct err *err);
/* Writes the file to the empty buffer `out`. -ENOMEM: scrypt has failed; -EIO: there are no random numbers; -EFBIG: the
 * file could not be restored. */
int cluster_backup_file_encrypt(const struct buf *packed, const char *passphrase, uint8_t cost, struct buf *out,
				struct err *err);
/* Checks all that needs no passphrase. name: for messages. -EINVAL with a status: it is no such file, or damaged. */
int cluster_backup_file_check(const struct buf *file, const char *name, struct err *err);
/* -EKEYREJECTED with a status: the passphrase is wrong, or the file is forged; -ENOMEM: scrypt has failed. Also fails
 * like cluster_backup_file_check(). Owner of *ret: caller. */
int cluster_backup_file_decrypt(const struct buf *file, const char *name, const char *passphrase,
				Gantry__ClusterBackup **ret, struct err *err);
