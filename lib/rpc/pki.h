/* The cluster's CA and its certificates (docs/internals/certificates.md). A host's certificate has CN = host name, O =
 * cluster UUID, and the host name as its first subject alternative name. Keys are EC P-256.
 *
 * All buffers have PEM, at most LIMIT_PEM_BYTES; results are appended. During a rotation ca.crt has several CAs, newest
 * first, and ca.key their keys. The signer is the first of these CAs whose key is there. */
#pragma once

#include <openssl/x509.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/pki.pb-c.h"

/* SHA-256 fingerprints are 64 hexadecimal digits; colons and upper case are accepted, too. */
#define TLS_FINGERPRINT_HEX 64

/* Returns a buffer that borrows the text. It must not be changed or freed. */
struct buf pki_borrow_text(const char *pem);
/* Overwrites and frees a buffer that may have a private key. */
void pki_wipe(struct buf *pem);

/* ---- issuing */
/* Creates the certificate and key of a cluster's CA. -EINVAL: the name is empty or too long; -EIO: OpenSSL has
 * failed. */
int pki_generate_ca(const char *cluster_name, const char *cluster_uuid, struct buf *ret_cert, struct buf *ret_key,
		    struct err *err);
/* Creates a CA with the signer's name and a new key. *ret_cross is the same CA, signed by the signer, so that whoever
 * trusts that can verify its certificates (RFC 4210, 4.4.1). -EIO: there is no signer, or OpenSSL has failed. */
int pki_generate_next_ca(const struct buf *ca_cert, const struct buf *ca_key, struct buf *ret_cert,
			 struct buf *ret_cross, struct buf *ret_key, struct err *err);
/* Creates a host's key and certificate signing request. -EINVAL: the host name is invalid; -EIO: OpenSSL has failed. */
int pki_generate_key_and_csr(const char *host, struct buf *ret_csr, struct buf *ret_key, struct err *err);
/* Signs a request for exactly this host name, IP address (NULL: none) and cluster, and ignores everything else in it.
 * Valid for two years. -EINVAL: the host name or the request is invalid; -EIO: there is no signer, or OpenSSL has
 * failed. */
int pki_sign_host_csr(const struct buf *ca_cert, const struct buf *ca_key, const struct buf *csr, const char *host,
		      const char *address, const char *cluster_uuid, struct buf *ret_cert, struct err *err);
/* The same for the key of a certificate, which the caller has verified. names: the host's name, then further DNS names
 * and IP addresses. Fails like pki_sign_host_csr(). */
int pki_renew_host_cert(const struct buf *ca_cert, const struct buf *ca_key, const struct buf *cert, char *const *names,
			size_t n_names, const char *cluster_uuid, struct buf *ret_cert, struct err *err);
/* Returns whether the keys include that of the first certificate. ret_key may be NULL. */
bool pki_find_key(const struct buf *cert, const struct buf *keys, struct buf *ret_key);
/* Removes the keys that follow that of the first certificate, and returns whether there were any. */
bool pki_drop_keys_after(const struct buf *cert, struct buf *keys);

/* ---- reading */
/* Returns all certificates, or NULL if there is none or one is damaged. Skips keys. Owner: caller (pki_free_certs()).
 */
STACK_OF(X509) * pki_read_certs(const struct buf *pem);
void pki_free_certs(STACK_OF(X509) * certs);
/* Returns the first private key, or NULL; never asks for a passphrase. Owner: caller. */
EVP_PKEY *pki_read_key(const struct buf *pem);
/* Returns what the first certificate says, with texts and names cut to their limits, or NULL. Owner: caller. */
Gantry__Certificate *pki_describe(const struct buf *pem);
/* The same for a file. */
Gantry__Certificate *pki_describe_file(const char *path);
/* Computes the SHA-256 fingerprint of the first certificate. -EINVAL: there is none. */
int pki_cert_fingerprint(const struct buf *cert, char ret_hex[TLS_FINGERPRINT_HEX + 1], struct err *err);
/* The same for the last one. Fails like pki_cert_fingerprint(). */
int pki_last_cert_fingerprint(const struct buf *certs, char ret_hex[TLS_FINGERPRINT_HEX + 1], struct err *err);
/* Computes Certificate.key_fingerprint. */
void pki_key_fingerprint(const X509 *cert, char ret_hex[TLS_FINGERPRINT_HEX + 1]);
/* Returns the text that follows the first certificate. */
const char *pki_chain_text(const char *pem);
/* Reads common name and organization of a certificate. Owner: caller (free). There has to be exactly one of each, and
 * the name must also be a subject alternative name; otherwise -EACCES. */
int pki_cert_get_host_and_cluster(X509 *cert, char **ret_host, char **ret_cluster_uuid, struct err *err);
/* Checks a host name: letters, digits, '-', '.', '_'; 1 to LIMIT_HOST_NAME_CHARS characters, beginning with a letter or
 * digit. */
bool pki_host_name_is_valid(const char *host);

/* ---- checking */
/* Returns whether the first certificate is this host's, and leads to one of the CAs through the others. Ignores all
 * dates. */
bool pki_is_host_cert_of(const struct buf *chain, const struct buf *ca_cert, const char *host);
/* Checks a certificate for an HTTPS server, followed by its chain, and its key. Each buffer may also have the other's
 * content. ret_pem gets only the chain and the key. -EINVAL with the reason and the remedy. */
int pki_check_server_cert(const struct buf *chain, const struct buf *key, struct buf *ret_pem, struct err *err);
