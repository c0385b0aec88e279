/* TLS 1.3 contexts for the cluster's own CA, and the CA itself. A host's certificate has CN = host name, O = cluster
 * UUID, SAN dns = host name; both sides check both. Keys are EC P-256. */
#pragma once

#include <stdbool.h>
#include <openssl/ssl.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

struct tls_context {
	SSL_CTX *ctx;
	char *cluster_uuid;		  /* NULL: any (join) */
	bool join;			  /* trusts a CA by its fingerprint */
	bool short_packets;		  /* for a host that checks whether long ones are lost */
	unsigned char ca_fingerprint[32]; /* join: SHA-256 of the only trusted CA */
};

/* SHA-256 fingerprints are 64 hexadecimal digits; colons and upper case are accepted, too. */
#define TLS_FINGERPRINT_HEX 64

/* Loads CA, certificate and key (paths); the cluster UUID comes from our own certificate. Errors name the file: the
 * errno of open(2); -EINVAL: its content is invalid; -EACCES: the certificate is not that of a host. -EIO: OpenSSL
 * cannot be set up. Owner of *ret: caller. */
int tls_context_load(const char *ca_path, const char *cert_path, const char *key_path, struct tls_context **ret,
		     struct err *err);
/* Creates a context for a client without a certificate: it trusts a server only if the CA in its chain has this SHA-256
 * fingerprint (hexadecimal). -EINVAL: the fingerprint is malformed; -EIO: OpenSSL cannot be set up. Owner of *ret:
 * caller. */
int tls_context_for_cluster_join(const char *ca_fingerprint_hex, struct tls_context **ret, struct err *err);
/* The same for a host of a peer cluster. Fails like tls_context_for_cluster_join(). */
int tls_context_for_peer_cluster(const char *ca_fingerprint_hex, struct tls_context **ret, struct err *err);
void tls_context_free(struct tls_context *tls);

/* ---- the CA; all PEM ---- */
/* Creates the certificate and key of a cluster's CA. -EINVAL: the name is empty or too long; -EIO: OpenSSL has
 * failed. */
int pki_generate_ca(const char *cluster_name, const char *cluster_uuid, struct buf *ret_cert, struct buf *ret_key,
		    struct err *err);
/* Creates a host's key and certificate signing request. -EINVAL: the host name is invalid; -EIO: OpenSSL has failed. */
int pki_generate_key_and_csr(const char *host, struct buf *ret_csr, struct buf *ret_key, struct err *err);
/* Signs a request for exactly this host name and cluster, and ignores everything else in it. Valid for 10 years.
 * -EINVAL: the host name or the request is invalid; -EIO: the CA is unusable, or OpenSSL has failed. */
int pki_sign_host_csr(const struct buf *ca_cert, const struct buf *ca_key, const struct buf *csr, const char *host,
		      const char *cluster_uuid, struct buf *ret_cert, struct err *err);
/* Returns 0 if this is the key of that CA, otherwise -EBADMSG. */
int pki_check_ca_key_matches_cert(const struct buf *ca_cert, const struct buf *ca_key, struct err *err);
/* Computes the SHA-256 fingerprint of a certificate. -EINVAL: it is no certificate in PEM format. */
int pki_cert_fingerprint(const struct buf *cert, char ret_hex[65], struct err *err);
/* Reads common name and organization of a certificate. Owner: caller (free). There has to be exactly one of each, and
 * the name must also be a subject alternative name; otherwise -EACCES. For rpc_tls.c, and to show a certificate. */
int pki_cert_get_host_and_cluster(X509 *cert, char **ret_host, char **ret_cluster_uuid, struct err *err);
/* Checks a host name: letters, digits, '-', '.', '_'; 1 to LIMIT_HOST_NAME_CHARS characters, beginning with a letter or
 * digit. */
bool pki_host_name_is_valid(const char *host);
