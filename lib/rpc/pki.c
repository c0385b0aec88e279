#include "lib/rpc/pki.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

enum {
	PKI_CA_DAYS = 3650,
	PKI_HOST_DAYS = 730,	  /* with the next one at most 825, the limit of Apple's systems */
	PKI_CLOCK_SKEW_DAYS = 30, /* a new certificate is also valid for a host whose clock is behind */
	PKI_SERIAL_BYTES = 16,
	PKI_SERVER_SECURITY_LEVEL = 2, /* OpenSSL's: RSA with 2048 bits, no SHA-1 */
};

struct buf pki_borrow_text(const char *pem)
{
	return (struct buf){.data = (uint8_t *)pem, .len = strlen(pem)};
}

void pki_wipe(struct buf *pem)
{
	if (pem->data)
		explicit_bzero(pem->data, pem->cap);
	buf_free(pem);
}

static int pki_set_openssl_error(struct err *err, const char *what)
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	ERR_clear_error();
	return err_set(err, EIO, "%s: %s", what, reason ? reason : "unknown reason");
}

bool pki_host_name_is_valid(const char *host)
{
	size_t len = strlen(host);

	if (!len || len > LIMIT_HOST_NAME_CHARS || !isalnum((unsigned char)host[0]))
		return false;
	for (size_t i = 0; i < len; i++)
		if (!isalnum((unsigned char)host[i]) && !strchr("-._", host[i]))
			return false;
	return true;
}

static BIO *pki_bio_from_memory(const struct buf *pem)
{
	return pem->len && pem->len <= LIMIT_PEM_BYTES ? BIO_new_mem_buf(pem->data, (int)pem->len) : NULL;
}

/* An empty passphrase, so that OpenSSL never asks on the terminal. */
#define NO_PASSPHRASE NULL, NULL, (void *)""

static X509 *pki_read_cert(const struct buf *pem)
{
	BIO *bio = pki_bio_from_memory(pem);
	X509 *cert = bio ? PEM_read_bio_X509(bio, NO_PASSPHRASE) : NULL;

	BIO_free(bio);
	ERR_clear_error();
	return cert;
}

void pki_free_certs(STACK_OF(X509) * certs)
{
	sk_X509_pop_free(certs, X509_free);
}

STACK_OF(X509) * pki_read_certs(const struct buf *pem)
{
	STACK_OF(X509) *certs = sk_X509_new_null();
	BIO *bio = pki_bio_from_memory(pem);
	bool complete;

	ERR_clear_error();
	for (X509 *cert; bio && (cert = PEM_read_bio_X509(bio, NO_PASSPHRASE));)
		if (!sk_X509_push(certs, cert))
			abort();
	complete = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
	ERR_clear_error();
	BIO_free(bio);
	if (complete && sk_X509_num(certs) > 0)
		return certs;
	pki_free_certs(certs);
	return NULL;
}

EVP_PKEY *pki_read_key(const struct buf *pem)
{
	BIO *bio = pki_bio_from_memory(pem);
	EVP_PKEY *key = bio ? PEM_read_bio_PrivateKey(bio, NO_PASSPHRASE) : NULL;

	BIO_free(bio);
	ERR_clear_error();
	return key;
}

static X509_REQ *pki_read_csr(const struct buf *pem)
{
	BIO *bio = pki_bio_from_memory(pem);
	X509_REQ *request = bio ? PEM_read_bio_X509_REQ(bio, NO_PASSPHRASE) : NULL;

	BIO_free(bio);
	return request;
}

/* Moves the contents of the memory BIO to out and frees the BIO. */
static int pki_move_bio_to_buffer(BIO *bio, int written, struct buf *out)
{
	char *data;
	long len;

	if (bio && written > 0) {
		len = BIO_get_mem_data(bio, &data);
		buf_append(out, data, (size_t)len);
	}
	BIO_free(bio);
	return bio && written > 0 ? 0 : -EIO;
}

static int pki_write_cert(X509 *cert, struct buf *out)
{
	BIO *bio = BIO_new(BIO_s_mem());

	return pki_move_bio_to_buffer(bio, bio ? PEM_write_bio_X509(bio, cert) : 0, out);
}

static int pki_write_key(EVP_PKEY *key, struct buf *out)
{
	BIO *bio = BIO_new(BIO_s_mem());

	return pki_move_bio_to_buffer(bio, bio ? PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL) : 0,
				      out);
}

static int pki_write_csr(X509_REQ *request, struct buf *out)
{
	BIO *bio = BIO_new(BIO_s_mem());

	return pki_move_bio_to_buffer(bio, bio ? PEM_write_bio_X509_REQ(bio, request) : 0, out);
}

/* Returns the certificate's key among the keys, or NULL. ret_end, if given, gets the offset behind it. */
static EVP_PKEY *pki_pick_key(const X509 *cert, const struct buf *keys, size_t *ret_end)
{
	static const char boundary[] = "PRIVATE KEY-----\n-----BEGIN";
	size_t end = 0;

	for (size_t at = 0; cert && at < keys->len; at = end) {
		const uint8_t *next = memmem(keys->data + at, keys->len - at, boundary, strlen(boundary));
		EVP_PKEY *key;

		end = next ? (size_t)(next - keys->data) + strcspn(boundary, "\n") + 1 : keys->len;
		key = pki_read_key(&(struct buf){.data = keys->data + at, .len = end - at});
		if (key && X509_check_private_key(cert, key) == 1) {
			if (ret_end)
				*ret_end = end;
			return key;
		}
		EVP_PKEY_free(key);
		ERR_clear_error();
	}
	return NULL;
}

bool pki_find_key(const struct buf *cert, const struct buf *keys, struct buf *ret_key)
{
	X509 *x = pki_read_cert(cert);
	EVP_PKEY *key = pki_pick_key(x, keys, NULL);
	bool found = key && (!ret_key || pki_write_key(key, ret_key) == 0);

	EVP_PKEY_free(key);
	X509_free(x);
	return found;
}

bool pki_drop_keys_after(const struct buf *cert, struct buf *keys)
{
	size_t len = keys->len;
	X509 *x = pki_read_cert(cert);

	EVP_PKEY_free(pki_pick_key(x, keys, &keys->len));
	X509_free(x);
	return keys->len < len;
}

struct signer {
	X509 *cert;
	EVP_PKEY *key;
};

static int pki_signer_load(const struct buf *ca_cert, const struct buf *ca_key, struct signer *ret, struct err *err)
{
	STACK_OF(X509) *certs = pki_read_certs(ca_cert);

	*ret = (struct signer){0};
	for (int i = 0; i < sk_X509_num(certs) && !ret->key; i++)
		if ((ret->key = pki_pick_key(sk_X509_value(certs, i), ca_key, NULL)))
			ret->cert = sk_X509_delete(certs, i);
	pki_free_certs(certs);
	return ret->key ? 0 : err_set(err, EIO, "the cluster's CA certificate and key cannot be read or do not match");
}

static void pki_signer_clear(struct signer *s)
{
	X509_free(s->cert);
	EVP_PKEY_free(s->key);
}

static bool pki_add_cert_subject_field(X509_NAME *name, const char *field, const char *value)
{
	return X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8, (const unsigned char *)value, -1, -1, 0) == 1;
}

static bool pki_add_x509_extension(X509 *cert, X509 *issuer, int nid, const char *value)
{
	X509V3_CTX ctx;
	X509_EXTENSION *extension;
	bool ok;

	X509V3_set_ctx_nodb(&ctx);
	X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
	extension = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
	ok = extension && X509_add_ext(cert, extension, -1);
	X509_EXTENSION_free(extension);
	return ok;
}

/* Sets the fields that all our certificates have: version, random serial number, dates. */
static X509 *pki_cert_new(EVP_PKEY *key, int days)
{
	unsigned char serial[PKI_SERIAL_BYTES];
	X509 *cert = X509_new();
	BIGNUM *bn = NULL;
	bool ok;

	ok = cert && RAND_bytes(serial, sizeof(serial)) == 1;
	if (ok) {
		serial[0] = (serial[0] & 0x7f) | 0x40; /* positive and not 0 (RFC 5280, 4.1.2.2) */
		bn = BN_bin2bn(serial, sizeof(serial), NULL);
		ok = bn && BN_to_ASN1_INTEGER(bn, X509_get_serialNumber(cert)) &&
		     X509_set_version(cert, X509_VERSION_3) &&
		     X509_time_adj_ex(X509_getm_notBefore(cert), -PKI_CLOCK_SKEW_DAYS, 0, NULL) &&
		     X509_time_adj_ex(X509_getm_notAfter(cert), days, 0, NULL) && X509_set_pubkey(cert, key);
	}
	BN_free(bn);
	if (ok)
		return cert;
	X509_free(cert);
	return NULL;
}

/* issuer NULL: the CA signs itself. */
static X509 *pki_build_ca_cert(EVP_PKEY *key, const X509_NAME *name, const struct signer *issuer)
{
	X509 *cert = pki_cert_new(key, PKI_CA_DAYS);

	if (cert && X509_set_subject_name(cert, name) && X509_set_issuer_name(cert, name) &&
	    pki_add_x509_extension(cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
	    pki_add_x509_extension(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign") &&
	    pki_add_x509_extension(cert, cert, NID_subject_key_identifier, "hash") &&
	    (!issuer || pki_add_x509_extension(cert, issuer->cert, NID_authority_key_identifier, "keyid:always")) &&
	    X509_sign(cert, issuer ? issuer->key : key, EVP_sha256()) > 0)
		return cert;
	X509_free(cert);
	return NULL;
}

/* The name stays, because the limit on the length of a path does not count certificates whose issuer has their own name
 * (RFC 5280, 4.2.1.9). */
int pki_generate_next_ca(const struct buf *ca_cert, const struct buf *ca_key, struct buf *ret_cert,
			 struct buf *ret_cross, struct buf *ret_key, struct err *err)
{
	X509 *cert, *cross;
	struct signer s;
	EVP_PKEY *key;
	int rc = pki_signer_load(ca_cert, ca_key, &s, err);

	if (rc < 0)
		return rc;
	key = EVP_EC_gen("P-256");
	cert = key ? pki_build_ca_cert(key, X509_get_subject_name(s.cert), NULL) : NULL;
	/* Second, so that it does not end first: of two expired candidates OpenSSL takes the one that ended later. */
	cross = cert ? pki_build_ca_cert(key, X509_get_subject_name(s.cert), &s) : NULL;
	if (!cross || pki_write_key(key, ret_key) < 0 || pki_write_cert(cert, ret_cert) < 0 ||
	    pki_write_cert(cross, ret_cross) < 0)
		rc = pki_set_openssl_error(err, "cannot make a new certificate authority");
	X509_free(cross);
	X509_free(cert);
	EVP_PKEY_free(key);
	pki_signer_clear(&s);
	return rc;
}

int pki_generate_ca(const char *cluster_name, const char *cluster_uuid, struct buf *ret_cert, struct buf *ret_key,
		    struct err *err)
{
	EVP_PKEY *key;
	X509_NAME *name;
	X509 *cert = NULL;
	int rc = -EIO;

	if (!*cluster_name || strlen(cluster_name) > LIMIT_HOST_NAME_CHARS || !*cluster_uuid ||
	    strlen(cluster_uuid) > 64)
		return err_set(err, EINVAL, "cluster '%s': the name must have 1 to %d characters", cluster_name,
			       LIMIT_HOST_NAME_CHARS);
	key = EVP_EC_gen("P-256");
	name = X509_NAME_new();
	if (key && name && pki_add_cert_subject_field(name, "O", cluster_uuid) &&
	    pki_add_cert_subject_field(name, "CN", cluster_name))
		cert = pki_build_ca_cert(key, name, NULL);
	X509_NAME_free(name);
	if (cert)
		rc = pki_write_key(key, ret_key) < 0 || pki_write_cert(cert, ret_cert) < 0 ? -EIO : 0;
	if (rc < 0)
		rc = pki_set_openssl_error(err, "cannot make the cluster's certificate authority");
	X509_free(cert);
	EVP_PKEY_free(key);
	return rc;
}

int pki_generate_key_and_csr(const char *host, struct buf *ret_csr, struct buf *ret_key, struct err *err)
{
	X509_REQ *request = NULL;
	EVP_PKEY *key = NULL;
	int rc = -EIO;

	if (!pki_host_name_is_valid(host))
		return err_set(err, EINVAL, "host name '%s': use 1 to %d letters, digits, '-', '.', '_'", host,
			       LIMIT_HOST_NAME_CHARS);
	key = EVP_EC_gen("P-256");
	request = X509_REQ_new();
	if (key && request && X509_REQ_set_version(request, X509_REQ_VERSION_1) &&
	    pki_add_cert_subject_field(X509_REQ_get_subject_name(request), "CN", host) &&
	    X509_REQ_set_pubkey(request, key) && X509_REQ_sign(request, key, EVP_sha256()) > 0)
		rc = pki_write_key(key, ret_key) < 0 || pki_write_csr(request, ret_csr) < 0 ? -EIO : 0;
	if (rc < 0)
		rc = pki_set_openssl_error(err, "cannot make a certificate request");
	X509_REQ_free(request);
	EVP_PKEY_free(key);
	return rc;
}

static bool pki_is_ip_address(const char *text)
{
	struct in6_addr binary;

	return inet_pton(AF_INET, text, &binary) == 1 || inet_pton(AF_INET6, text, &binary) == 1;
}

/* The first one is a DNS name even if it looks like an address. */
static bool pki_add_alt_names(X509 *cert, char *const *names, size_t n)
{
	GENERAL_NAMES *list = GENERAL_NAMES_new();
	bool ok = list != NULL;

	for (size_t i = 0; ok && i < n; i++) {
		GENERAL_NAME *name = a2i_GENERAL_NAME(
			NULL, NULL, NULL, i && pki_is_ip_address(names[i]) ? GEN_IPADD : GEN_DNS, names[i], 0);

		ok = name && sk_GENERAL_NAME_push(list, name);
	}
	ok = ok && X509_add1_ext_i2d(cert, NID_subject_alt_name, list, 0, X509V3_ADD_DEFAULT) == 1;
	GENERAL_NAMES_free(list);
	return ok;
}

static X509 *pki_build_host_cert(const struct signer *ca, EVP_PKEY *host_key, char *const *names, size_t n_names,
				 const char *cluster_uuid)
{
	X509 *cert = pki_cert_new(host_key, PKI_HOST_DAYS);
	X509_NAME *name = cert ? X509_get_subject_name(cert) : NULL;

	if (cert && pki_add_cert_subject_field(name, "O", cluster_uuid) &&
	    pki_add_cert_subject_field(name, "CN", names[0]) &&
	    X509_set_issuer_name(cert, X509_get_subject_name(ca->cert)) &&
	    pki_add_x509_extension(cert, ca->cert, NID_basic_constraints, "critical,CA:FALSE") &&
	    pki_add_x509_extension(cert, ca->cert, NID_key_usage, "critical,digitalSignature") &&
	    pki_add_x509_extension(cert, ca->cert, NID_ext_key_usage, "serverAuth,clientAuth") &&
	    pki_add_alt_names(cert, names, n_names) &&
	    pki_add_x509_extension(cert, ca->cert, NID_authority_key_identifier, "keyid") &&
	    X509_sign(cert, ca->key, EVP_sha256()) > 0)
		return cert;
	X509_free(cert);
	return NULL;
}

/* key NULL: the request is invalid. */
static int pki_issue_host_cert(const struct buf *ca_cert, const struct buf *ca_key, EVP_PKEY *key, char *const *names,
			       size_t n_names, const char *cluster_uuid, struct buf *ret_cert, struct err *err)
{
	struct signer s = {0};
	X509 *cert = NULL;
	int rc;

	if (!pki_host_name_is_valid(names[0]))
		rc = err_set(err, EINVAL, "host name '%s': use 1 to %d letters, digits, '-', '.', '_'", names[0],
			     LIMIT_HOST_NAME_CHARS);
	else if (!key || EVP_PKEY_get_base_id(key) != EVP_PKEY_EC || EVP_PKEY_get_bits(key) != 256)
		rc = err_set(err, EINVAL, "the certificate request of host '%s' is invalid, or its key is not EC P-256",
			     names[0]);
	else
		rc = pki_signer_load(ca_cert, ca_key, &s, err);
	if (rc == 0 && (!(cert = pki_build_host_cert(&s, key, names, n_names, cluster_uuid)) ||
			pki_write_cert(cert, ret_cert) < 0))
		rc = pki_set_openssl_error(err, "cannot sign the host's certificate");
	ERR_clear_error();
	X509_free(cert);
	pki_signer_clear(&s);
	return rc;
}

int pki_sign_host_csr(const struct buf *ca_cert, const struct buf *ca_key, const struct buf *csr, const char *host,
		      const char *address, const char *cluster_uuid, struct buf *ret_cert, struct err *err)
{
	X509_REQ *request = pki_read_csr(csr);
	EVP_PKEY *key = request ? X509_REQ_get0_pubkey(request) : NULL;
	char *const names[] = {(char *)host, (char *)address};
	/* The request has to be signed with its own key. */
	int rc = pki_issue_host_cert(ca_cert, ca_key, key && X509_REQ_verify(request, key) == 1 ? key : NULL, names,
				     address && pki_is_ip_address(address) ? 2 : 1, cluster_uuid, ret_cert, err);

	X509_REQ_free(request);
	return rc;
}

int pki_renew_host_cert(const struct buf *ca_cert, const struct buf *ca_key, const struct buf *cert, char *const *names,
			size_t n_names, const char *cluster_uuid, struct buf *ret_cert, struct err *err)
{
	X509 *old = pki_read_cert(cert);
	int rc = pki_issue_host_cert(ca_cert, ca_key, old ? X509_get0_pubkey(old) : NULL, names, n_names, cluster_uuid,
				     ret_cert, err);

	X509_free(old);
	return rc;
}

/* ---- reading */

/* digest: X509_digest() or X509_pubkey_digest(). cert may be NULL. */
static int pki_hex_digest(const X509 *cert, int (*digest)(const X509 *, const EVP_MD *, unsigned char *, unsigned *),
			  char ret_hex[TLS_FINGERPRINT_HEX + 1], struct err *err)
{
	unsigned char bytes[EVP_MAX_MD_SIZE];
	unsigned len = 0;
	int ok = cert && digest(cert, EVP_sha256(), bytes, &len);

	ERR_clear_error();
	if (!ok)
		return err_set(err, EINVAL, "this is not a certificate in PEM format");
	for (unsigned i = 0; i < len; i++)
		snprintf(ret_hex + 2 * i, 3, "%02x", bytes[i]);
	return 0;
}

void pki_key_fingerprint(const X509 *cert, char ret_hex[TLS_FINGERPRINT_HEX + 1])
{
	if (pki_hex_digest(cert, X509_pubkey_digest, ret_hex, NULL) < 0)
		*ret_hex = '\0';
}

int pki_cert_fingerprint(const struct buf *cert, char ret_hex[TLS_FINGERPRINT_HEX + 1], struct err *err)
{
	X509 *x = pki_read_cert(cert);
	int rc = pki_hex_digest(x, X509_digest, ret_hex, err);

	X509_free(x);
	return rc;
}

int pki_last_cert_fingerprint(const struct buf *certs, char ret_hex[TLS_FINGERPRINT_HEX + 1], struct err *err)
{
	STACK_OF(X509) *all = pki_read_certs(certs);
	int rc = pki_hex_digest(sk_X509_value(all, sk_X509_num(all) - 1), X509_digest, ret_hex, err);

	pki_free_certs(all);
	return rc;
}

const char *pki_chain_text(const char *pem)
{
	static const char end[] = "-----END CERTIFICATE-----\n";
	const char *at = strstr(pem, end);

	return at ? at + strlen(end) : "";
}

static const char *pki_printable(const void *bytes, size_t len, char ret[LIMIT_CERTIFICATE_TEXT_CHARS + 1])
{
	const unsigned char *text = bytes;
	size_t n = 0;

	for (; n < len && n < LIMIT_CERTIFICATE_TEXT_CHARS; n++)
		ret[n] = text[n] < ' ' || text[n] > '~' ? '?' : (char)text[n];
	ret[n] = '\0';
	return ret;
}

static const char *pki_name_text(const X509_NAME *name, char ret[LIMIT_CERTIFICATE_TEXT_CHARS + 1])
{
	BIO *bio = BIO_new(BIO_s_mem());
	struct buf text = {0};

	pki_move_bio_to_buffer(bio, bio ? X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253) : 0, &text);
	pki_printable(text.data, text.len, ret);
	buf_free(&text);
	return ret;
}

/* Returns 0 for an invalid time, or one before 1970. */
static uint64_t pki_time_ms(const ASN1_TIME *time)
{
	struct tm tm;
	time_t seconds = ASN1_TIME_to_tm(time, &tm) == 1 ? timegm(&tm) : 0;

	return seconds > 0 ? (uint64_t)seconds * 1000 : 0;
}

static void pki_describe_alt_names(const X509 *cert, Gantry__Certificate *c)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	char text[LIMIT_CERTIFICATE_TEXT_CHARS + 1];

	for (int i = 0; i < sk_GENERAL_NAME_num(names) && c->n_names < LIMIT_CERTIFICATE_NAMES; i++) {
		int type;
		const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
		size_t len = type == GEN_DNS || type == GEN_IPADD ? (size_t)ASN1_STRING_length(value) : 0;

		if (type == GEN_DNS && len)
			pb_string_append(&c->names, &c->n_names,
					 pki_printable(ASN1_STRING_get0_data(value), len, text));
		else if (len == sizeof(struct in_addr) || len == sizeof(struct in6_addr))
			pb_string_append(&c->names, &c->n_names,
					 inet_ntop(len == sizeof(struct in_addr) ? AF_INET : AF_INET6,
						   ASN1_STRING_get0_data(value), text, sizeof(text)));
	}
	GENERAL_NAMES_free(names);
}

static Gantry__Certificate *pki_describe_cert(const X509 *cert)
{
	Gantry__Certificate *c = PB_NEW(Gantry__Certificate, gantry__certificate__init);
	char text[LIMIT_CERTIFICATE_TEXT_CHARS + 1];

	if (pki_hex_digest(cert, X509_digest, text, NULL) == 0)
		pb_set_string(&c->fingerprint, text);
	if (pki_hex_digest(cert, X509_pubkey_digest, text, NULL) == 0)
		pb_set_string(&c->key_fingerprint, text);
	pb_set_string(&c->subject, pki_name_text(X509_get_subject_name(cert), text));
	pb_set_string(&c->issuer, pki_name_text(X509_get_issuer_name(cert), text));
	c->not_before_ms = pki_time_ms(X509_get0_notBefore(cert));
	c->not_after_ms = pki_time_ms(X509_get0_notAfter(cert));
	pki_describe_alt_names(cert, c);
	ERR_clear_error();
	return c;
}

Gantry__Certificate *pki_describe(const struct buf *pem)
{
	X509 *cert = pki_read_cert(pem);
	Gantry__Certificate *c = cert ? pki_describe_cert(cert) : NULL;

	X509_free(cert);
	return c;
}

Gantry__Certificate *pki_describe_file(const char *path)
{
	BIO *bio = BIO_new_file(path, "re");
	X509 *cert = bio ? PEM_read_bio_X509(bio, NO_PASSPHRASE) : NULL;
	Gantry__Certificate *c = cert ? pki_describe_cert(cert) : NULL;

	X509_free(cert);
	BIO_free(bio);
	ERR_clear_error();
	return c;
}

/* Returns the only entry of this type in the subject, as a C string without embedded zeros, or NULL. */
static char *pki_get_cert_subject_field(X509 *cert, int nid)
{
	X509_NAME *name = X509_get_subject_name(cert);
	int at = X509_NAME_get_index_by_NID(name, nid, -1);
	unsigned char *utf8 = NULL;
	char *text = NULL;
	int len;

	if (at < 0 || X509_NAME_get_index_by_NID(name, nid, at) >= 0)
		return NULL;
	len = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
	if (len > 0 && strlen((char *)utf8) == (size_t)len)
		text = str_dup((char *)utf8);
	OPENSSL_free(utf8);
	return text;
}

static bool pki_cert_has_dns_name(X509 *cert, const char *host)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	size_t len = strlen(host);
	bool found = false;

	for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
		const GENERAL_NAME *n = sk_GENERAL_NAME_value(names, i);

		found = n->type == GEN_DNS && (size_t)ASN1_STRING_length(n->d.dNSName) == len &&
			memcmp(ASN1_STRING_get0_data(n->d.dNSName), host, len) == 0;
	}
	GENERAL_NAMES_free(names);
	return found;
}

int pki_cert_get_host_and_cluster(X509 *cert, char **ret_host, char **ret_cluster_uuid, struct err *err)
{
	char *host = pki_get_cert_subject_field(cert, NID_commonName);
	char *uuid = pki_get_cert_subject_field(cert, NID_organizationName);

	if (!host || !uuid || !pki_host_name_is_valid(host) || !pki_cert_has_dns_name(cert, host)) {
		free(host);
		free(uuid);
		return err_set(err, EACCES, "not a certificate of a Gantry host (host name or cluster is missing)");
	}
	*ret_host = host;
	*ret_cluster_uuid = uuid;
	return 0;
}

/* ---- checking */

bool pki_is_host_cert_of(const struct buf *chain, const struct buf *ca_cert, const char *host)
{
	STACK_OF(X509) *certs = pki_read_certs(chain), *trusted = pki_read_certs(ca_cert);
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	_cleanup_free_ char *name = NULL, *cluster = NULL;
	bool ok = certs && trusted && ctx && X509_STORE_CTX_init(ctx, NULL, sk_X509_value(certs, 0), certs);

	if (ok) {
		X509_STORE_CTX_set0_trusted_stack(ctx, trusted);
		X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_NO_CHECK_TIME);
		X509_STORE_CTX_set_depth(ctx, LIMIT_CA_GENERATIONS);
		ok = X509_verify_cert(ctx) == 1 &&
		     pki_cert_get_host_and_cluster(sk_X509_value(certs, 0), &name, &cluster, NULL) == 0 &&
		     strcmp(name, host) == 0;
	}
	X509_STORE_CTX_free(ctx);
	pki_free_certs(trusted);
	pki_free_certs(certs);
	ERR_clear_error();
	return ok;
}

static int pki_check_chain_order_and_dates(STACK_OF(X509) * certs, struct err *err)
{
	char name[LIMIT_CERTIFICATE_TEXT_CHARS + 1];

	for (int i = 0; i < sk_X509_num(certs); i++) {
		X509 *cert = sk_X509_value(certs, i), *issuer = sk_X509_value(certs, i + 1);

		pki_name_text(X509_get_subject_name(cert), name);
		if (X509_cmp_current_time(X509_get0_notAfter(cert)) <= 0)
			return err_set(err, EINVAL, "certificate %d (%s) has expired: get a new one", i + 1, name);
		if (X509_cmp_current_time(X509_get0_notBefore(cert)) >= 0)
			return err_set(err, EINVAL, "certificate %d (%s) is not valid yet: check the host's clock",
				       i + 1, name);
		if (issuer && (!X509_check_ca(issuer) || X509_check_issued(issuer, cert) != X509_V_OK ||
			       X509_verify(cert, X509_get0_pubkey(issuer)) != 1))
			return err_set(err, EINVAL,
				       "certificate %d (%s) is not signed by the next one: each certificate must be "
				       "followed by that of its issuer",
				       i + 1, name);
	}
	return 0;
}

static int pki_check_server_use(STACK_OF(X509) * certs, EVP_PKEY *key, struct err *err)
{
	X509 *cert = sk_X509_value(certs, 0);
	Gantry__Certificate *c = pki_describe_cert(cert);
	SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
	int rc = 0;

	if (!ctx)
		abort();
	SSL_CTX_set_security_level(ctx, PKI_SERVER_SECURITY_LEVEL);
	if (X509_check_private_key(cert, key) != 1)
		rc = err_set(
			err, EINVAL,
			"the key does not belong to the first certificate (%s): give the server's certificate first, "
			"and its own key",
			c->subject);
	else if (!c->n_names)
		rc = err_set(err, EINVAL,
			     "the certificate has no subject alternative name, so clients refuse it: get one with the "
			     "console's name");
	else if (X509_check_purpose(cert, X509_PURPOSE_SSL_SERVER, 0) != 1)
		rc = err_set(err, EINVAL, "the certificate is not for servers: get one with the usage serverAuth");
	else if (SSL_CTX_use_cert_and_key(ctx, cert, key, certs, 1) != 1)
		rc = err_set(err, EINVAL,
			     "a key or signature is too weak for TLS: use EC or RSA with 2048 bits, and SHA-256");
	SSL_CTX_free(ctx);
	gantry__certificate__free_unpacked(c, NULL);
	return rc;
}

int pki_check_server_cert(const struct buf *chain, const struct buf *key, struct buf *ret_pem, struct err *err)
{
	STACK_OF(X509) *certs = pki_read_certs(chain);
	EVP_PKEY *private_key = pki_read_key(key);
	int rc;

	if (!certs)
		rc = err_set(err, EINVAL, "the certificate is not in PEM format, is damaged, or has more than %u bytes",
			     LIMIT_PEM_BYTES);
	else if (!private_key)
		rc = err_set(err, EINVAL,
			     "the key is not in PEM format, or has a passphrase; 'openssl pkey' removes that");
	else
		rc = pki_check_server_use(certs, private_key, err) ?: pki_check_chain_order_and_dates(certs, err);
	for (int i = 0; rc == 0 && i < sk_X509_num(certs); i++)
		if (pki_write_cert(sk_X509_value(certs, i), ret_pem) < 0)
			abort();
	if (rc == 0 && pki_write_key(private_key, ret_pem) < 0)
		abort();
	if (rc == 0 && ret_pem->len > LIMIT_PEM_BYTES)
		rc = err_set(err, EINVAL, "certificate and key have more than %u bytes", LIMIT_PEM_BYTES);
	EVP_PKEY_free(private_key);
	pki_free_certs(certs);
	ERR_clear_error();
	return rc;
}
