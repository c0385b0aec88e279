/* TLS 1.3 contexts for the cluster's own CA (pki.h). Both sides check the host name and the cluster's UUID in the
 * other's certificate. */
#pragma once

#include <openssl/ssl.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/rpc/pki.h"

struct tls_context {
	SSL_CTX *ctx;			      /* call tls_context_refresh() before using it */
	char *ca_path, *cert_path, *key_path; /* NULL: join */
	uint64_t stamp;			      /* of these files when they were loaded */
	char *host;
	char *cluster_uuid;		  /* NULL: any (join) */
	bool join;			  /* trusts a CA by its fingerprint */
	bool https;			  /* for a client of gantry-httpd: names are checked as by a browser */
	bool short_packets;		  /* for a host that checks whether long ones are lost */
	unsigned char ca_fingerprint[32]; /* join: SHA-256 of the only trusted CA */

	char *host_keys_path; /* see host_keys.h; NULL: keys are not checked */
	/* Refuses only revoked keys. For a host that looks for the members, which may have changed while it was off. */
	bool accepts_unlisted_keys;
	/* A client whose key is refused counts as one without a certificate, so that it can be told why. */
	bool admits_revoked_clients;
};

/* Loads CA, certificate and key (paths); the cluster UUID comes from our own certificate. Errors name the file: the
 * errno of open(2); -EINVAL: its content is invalid; -EACCES: the certificate is not that of a host. -EIO: OpenSSL
 * cannot be set up. Owner of *ret: caller. */
int tls_context_load(const char *ca_path, const char *cert_path, const char *key_path, struct tls_context **ret,
		     struct err *err);
/* Loads the files again if they have changed, so that a renewal needs no restart. Sessions that exist go on. Keeps the
 * context as it is if the files are unusable, or those of another host or cluster. */
void tls_context_refresh(struct tls_context *tls);
/* Creates a context for a client without a certificate: it trusts a server only if the CA in its chain has this SHA-256
 * fingerprint (hexadecimal). -EINVAL: the fingerprint is malformed; -EIO: OpenSSL cannot be set up. Owner of *ret:
 * caller. */
int tls_context_for_cluster_join(const char *ca_fingerprint_hex, struct tls_context **ret, struct err *err);
/* The same for a host of a peer cluster. Fails like tls_context_for_cluster_join(). */
int tls_context_for_peer_cluster(const char *ca_fingerprint_hex, struct tls_context **ret, struct err *err);
enum tls_trust {
	TLS_TRUST_GIVEN,  /* only the given CAs */
	TLS_TRUST_SYSTEM, /* also those of the machine */
	TLS_TRUST_ANY,	  /* nothing is verified, so nothing secret may be sent */
};
/* Creates a context for rpc_connect_websocket(). cas: PEM, may be empty. -EINVAL: it is damaged; -EIO: OpenSSL cannot
 * be set up. Owner of *ret: caller. */
int tls_context_for_https(const char *cas, enum tls_trust trust, struct tls_context **ret, struct err *err);
void tls_context_free(struct tls_context *tls);
