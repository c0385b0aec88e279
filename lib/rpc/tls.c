#include "lib/rpc/tls.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "lib/base/paths.h"
#include "lib/rpc/file_stamp.h"
#include "lib/base/limits.h"

/* Returns OpenSSL's reason for rejecting a file, without its codes. */
static int tls_pem_file_load_error(struct err *err, const char *what, const char *path)
{
	unsigned long code = ERR_peek_error();
	const char *reason = ERR_reason_error_string(code);
	int errnum = ERR_SYSTEM_ERROR(code) ? (int)ERR_GET_REASON(code) : EINVAL;

	if (ERR_SYSTEM_ERROR(code))
		reason = strerror(errnum);
	ERR_clear_error();
	return err_set(err, errnum, "cannot use %s %s: %s", what, path, reason ? reason : "not in PEM form");
}

/* The dates of a CA do not count, as RFC 5280 (6.1.1) allows: it is trusted until it is retired. Otherwise its end
 * would cut all workers off, and hosts could not fetch its successor. */
static int tls_ignore_ca_dates(int ok, X509_STORE_CTX *store_ctx)
{
	int error = X509_STORE_CTX_get_error(store_ctx);

	if (ok || X509_STORE_CTX_get_error_depth(store_ctx) == 0 ||
	    (error != X509_V_ERR_CERT_HAS_EXPIRED && error != X509_V_ERR_CERT_NOT_YET_VALID))
		return ok;
	X509_STORE_CTX_set_error(store_ctx, X509_V_OK);
	return 1;
}

static void tls_configure_context(SSL_CTX *ctx)
{
	SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION);
	SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION);
	/* No session resumption: a ticket would keep the session of a removed host valid. */
	SSL_CTX_set_num_tickets(ctx, 0);
	SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	/* AES is fast on all hosts where QEMU runs well; the other suite is for the rest. */
	SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256");
	/* The AEAD limits of RFC 8446 (5.5) are high: 2^24.5 full records are 388 GiB; OpenSSL then renews the keys. */
	SSL_CTX_set_mode(ctx, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, tls_ignore_ca_dates);
	SSL_CTX_set_verify_depth(ctx, LIMIT_CA_GENERATIONS);
}

static bool tls_chain_has(SSL_CTX *ctx, const X509 *cert)
{
	STACK_OF(X509) *chain = NULL;

	SSL_CTX_get0_chain_certs(ctx, &chain);
	for (int i = 0; i < sk_X509_num(chain); i++)
		if (X509_cmp(sk_X509_value(chain, i), cert) == 0)
			return true;
	return false;
}

/* Trusts the CAs and sends them as well, because a joining host only knows a fingerprint. */
static int tls_load_ca(SSL_CTX *ctx, const char *path, struct err *err)
{
	BIO *bio = BIO_new_file(path, "r");
	bool ok = false;

	for (X509 *ca; bio && (ca = PEM_read_bio_X509(bio, NULL, NULL, NULL)); X509_free(ca))
		ok = X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), ca) &&
		     (tls_chain_has(ctx, ca) || SSL_CTX_add1_chain_cert(ctx, ca));
	BIO_free(bio);
	if (!ok)
		return tls_pem_file_load_error(err, "CA certificate", path);
	ERR_clear_error();
	return 0;
}

static int tls_load_cert_key_and_ca(struct tls_context *tls, const char *ca_path, const char *cert_path,
				    const char *key_path, struct err *err)
{
	int rc;

	/* The certificate has to be loaded before the CA, because loading it clears the chain. */
	if (SSL_CTX_use_certificate_chain_file(tls->ctx, cert_path) != 1)
		return tls_pem_file_load_error(err, "certificate", cert_path);
	rc = tls_load_ca(tls->ctx, ca_path, err);
	if (rc < 0)
		return rc;
	if (SSL_CTX_use_PrivateKey_file(tls->ctx, key_path, SSL_FILETYPE_PEM) != 1)
		return tls_pem_file_load_error(err, "private key", key_path);
	if (SSL_CTX_check_private_key(tls->ctx) != 1)
		return tls_pem_file_load_error(err, "private key", key_path);
	rc = pki_cert_get_host_and_cluster(SSL_CTX_get0_certificate(tls->ctx), &tls->host, &tls->cluster_uuid, err);
	if (rc < 0)
		return err_prefix(err, rc, "certificate %s", cert_path);
	return 0;
}

static struct tls_context *tls_context_new(struct err *err)
{
	struct tls_context *tls = mem_alloc(sizeof(*tls));

	ERR_clear_error();
	tls->ctx = SSL_CTX_new(TLS_method());
	if (!tls->ctx) {
		err_set(err, EIO, "cannot set up OpenSSL: %s", ERR_reason_error_string(ERR_peek_error()));
		free(tls);
		return NULL;
	}
	tls_configure_context(tls->ctx);
	return tls;
}

static uint64_t tls_files_stamp(const struct tls_context *tls)
{
	return file_stamp_add(file_stamp_add(file_stamp_add(FNV_BASIS, tls->ca_path), tls->cert_path), tls->key_path);
}

int tls_context_load(const char *ca_path, const char *cert_path, const char *key_path, struct tls_context **ret,
		     struct err *err)
{
	struct tls_context *tls = tls_context_new(err);
	int rc;

	if (!tls)
		return -EIO;
	tls->ca_path = str_dup(ca_path);
	tls->cert_path = str_dup(cert_path);
	tls->key_path = str_dup(key_path);
	tls->host_keys_path =
		str_printf("%.*s%s", (int)(basename(ca_path) - ca_path), ca_path, basename(PATH_PKI_HOST_KEYS));
	tls->stamp = tls_files_stamp(tls);
	rc = tls_load_cert_key_and_ca(tls, ca_path, cert_path, key_path, err);
	if (rc < 0) {
		tls_context_free(tls);
		return rc;
	}
	*ret = tls;
	return 0;
}

void tls_context_refresh(struct tls_context *tls)
{
	struct tls_context *fresh = NULL;

	if (!tls->cert_path || tls_files_stamp(tls) == tls->stamp ||
	    tls_context_load(tls->ca_path, tls->cert_path, tls->key_path, &fresh, NULL) < 0)
		return;
	if (strcmp(fresh->host, tls->host) == 0 && strcmp(fresh->cluster_uuid, tls->cluster_uuid) == 0) {
		SSL_CTX *old = tls->ctx; /* each of its sessions holds a reference */

		tls->ctx = fresh->ctx;
		fresh->ctx = old;
	}
	tls->stamp = fresh->stamp;
	tls_context_free(fresh);
}

static int tls_fingerprint_parse(const char *hex, unsigned char out[32])
{
	unsigned digits = 0;

	for (; *hex; hex++) {
		if (*hex == ':')
			continue;
		if (!isxdigit((unsigned char)*hex) || digits == TLS_FINGERPRINT_HEX)
			return -EINVAL;
		unsigned value =
			isdigit((unsigned char)*hex) ? (unsigned)(*hex - '0') : (unsigned)((*hex | 32) - 'a' + 10);
		out[digits / 2] = (unsigned char)(digits % 2 ? out[digits / 2] | value : value << 4);
		digits++;
	}
	return digits == TLS_FINGERPRINT_HEX ? 0 : -EINVAL;
}

/* Replaces OpenSSL's verification: the chain must lead to the CA with the user's fingerprint. */
static int tls_verify_ca_fingerprint(X509_STORE_CTX *store_ctx, void *arg)
{
	const struct tls_context *tls = arg;
	STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(store_ctx);
	STACK_OF(X509) *trusted = sk_X509_new_null();
	int ok = 0;

	for (int i = 0; trusted && i < sk_X509_num(sent); i++) {
		unsigned char digest[EVP_MAX_MD_SIZE];
		unsigned len = 0;
		X509 *x = sk_X509_value(sent, i);

		if (X509_digest(x, EVP_sha256(), digest, &len) && len == sizeof(tls->ca_fingerprint) &&
		    memcmp(digest, tls->ca_fingerprint, len) == 0)
			sk_X509_push(trusted, x);
	}
	if (sk_X509_num(trusted) > 0) {
		X509_STORE_CTX_set0_trusted_stack(store_ctx, trusted);
		ok = X509_verify_cert(store_ctx);
		/* The stack is ours and freed here, so the context must not use it later. */
		X509_STORE_CTX_set0_trusted_stack(store_ctx, NULL);
	} else {
		X509_STORE_CTX_set_error(store_ctx, X509_V_ERR_CERT_UNTRUSTED);
	}
	sk_X509_free(trusted);
	return ok > 0;
}

int tls_context_for_peer_cluster(const char *ca_fingerprint_hex, struct tls_context **ret, struct err *err)
{
	struct tls_context *tls = tls_context_new(err);

	if (!tls)
		return -EIO;
	if (tls_fingerprint_parse(ca_fingerprint_hex, tls->ca_fingerprint) < 0) {
		tls_context_free(tls);
		return err_set(
			err, EINVAL,
			"invalid CA fingerprint '%s': it has %d hexadecimal digits, as printed with the join token",
			ca_fingerprint_hex, TLS_FINGERPRINT_HEX);
	}
	tls->join = true;
	SSL_CTX_set_cert_verify_callback(tls->ctx, tls_verify_ca_fingerprint, tls);
	*ret = tls;
	return 0;
}

int tls_context_for_cluster_join(const char *ca_fingerprint_hex, struct tls_context **ret, struct err *err)
{
	int rc = tls_context_for_peer_cluster(ca_fingerprint_hex, ret, err);

	if (rc == 0)
		(*ret)->short_packets = true;
	return rc;
}

/* Parsing the machine's whole bundle would take longer than most commands. Its directory is read on demand. */
static void tls_trust_system_cas(SSL_CTX *ctx)
{
	SSL_CTX_set_default_verify_dir(ctx);
	if (getenv(X509_get_default_cert_file_env()))
		SSL_CTX_set_default_verify_file(ctx);
}

int tls_context_for_https(const char *cas, enum tls_trust trust, struct tls_context **ret, struct err *err)
{
	const struct buf pem = pki_borrow_text(cas);
	STACK_OF(X509) *certs = pki_read_certs(&pem);
	struct tls_context *tls;

	if (*cas && !certs)
		return err_set(err, EINVAL, "the certificate of the trusted CA is damaged");
	tls = tls_context_new(err);
	for (int i = 0; tls && i < sk_X509_num(certs); i++)
		X509_STORE_add_cert(SSL_CTX_get_cert_store(tls->ctx), sk_X509_value(certs, i));
	pki_free_certs(certs);
	if (!tls)
		return -EIO;
	tls->https = true;
	SSL_CTX_set_verify(tls->ctx, trust == TLS_TRUST_ANY ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
	if (trust == TLS_TRUST_SYSTEM)
		tls_trust_system_cas(tls->ctx);
	*ret = tls;
	return 0;
}

void tls_context_free(struct tls_context *tls)
{
	if (!tls)
		return;
	SSL_CTX_free(tls->ctx);
	free(tls->ca_path);
	free(tls->cert_path);
	free(tls->key_path);
	free(tls->host_keys_path);
	free(tls->host);
	free(tls->cluster_uuid);
	free(tls);
}
