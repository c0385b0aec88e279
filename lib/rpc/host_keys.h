/* Which keys are those of the cluster's hosts (docs/internals/certificates.md#revocation). clusterd writes them into
 * the file host-keys beside ca.crt, and every TLS connection between hosts is checked against it. Its lines:
 *
 *     host NAME FINGERPRINT      the fingerprint is "*" while the cluster's first host has not reported it
 *     revoked FINGERPRINT
 *
 * A host that has never had the cluster's state lacks the file, and relies on the CA alone. */
#pragma once

#include "lib/rpc/tls.h"
#include "proto/model.pb-c.h"

/* The key that the other side of a connection has shown. */
struct host_key;

/* Appends the file's text. */
void host_keys_render(const Gantry__ClusterModel *s, struct buf *out);
/* Returns NULL if the context has no such file, as for another cluster. Owner: caller. */
struct host_key *host_key_new(const struct tls_context *tls, const char *host, const X509 *cert);
/* Call this after the handshake, and then regularly; it reads the file only if that has changed. key may be NULL.
 * -EKEYREVOKED: the key is not this host's (any more); otherwise fails like atomic_file_read(), the first time only. */
int host_key_check(struct host_key *key, struct err *err);
/* key may be NULL. */
void host_key_free(struct host_key *key);
