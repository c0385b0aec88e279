/* The file with corosync's key. Corosync uses all of its bytes. After the random ones, a rotated key says how new it is
 * and for whom it was made, so that members can agree on it without a quorum (docs/internals/corosync-key.md). */
#pragma once

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/credential.h"
#include "proto/model.pb-c.h"

#define COROSYNC_KEY_MAX 4096		 /* corosync's limit */
#define COROSYNC_KEY_NEXT_SUFFIX ".next" /* of the file with a key that corosync has not loaded yet */

/* All zeros: none. */
struct corosync_key {
	uint8_t bytes[COROSYNC_KEY_MAX];
	size_t len;
	uint64_t generation; /* 0: it is not from a rotation */
	char fingerprint[CREDENTIAL_HEX + 1];
};

/* Makes a key for the cluster's present members. -EIO: there are no random numbers. */
int corosync_key_generate(const Gantry__ClusterModel *s, uint64_t generation, struct corosync_key *ret,
			  struct err *err);
/* Returns none if corosync would refuse the length. */
void corosync_key_parse(const uint8_t *data, size_t len, struct corosync_key *ret);
/* Fails like atomic_file_read(), and then returns none. */
int corosync_key_read(const char *path, struct corosync_key *ret, struct err *err);
/* Returns whether the key was made for the member with this TLS key (Host.key_fingerprint). */
bool corosync_key_is_for(const struct corosync_key *key, const char *key_fingerprint);
/* Returns whether there is a key, and it has this fingerprint. */
bool corosync_key_is(const struct corosync_key *key, const char *fingerprint);
