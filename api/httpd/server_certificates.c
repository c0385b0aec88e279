#include "api/httpd/server_certificates.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "lib/base/atomic_file.h"
#include "lib/rpc/file_stamp.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/rpc/pki.h"

struct served_certificate {
	const char *cert_path, *key_path;
	uint64_t stamp;
	X509 *cert; /* NULL: there is none */
	STACK_OF(X509) * chain;
	EVP_PKEY *key;
};

struct server_certificates {
	struct served_certificate host, console;
};

static void clear_served_certificate(struct served_certificate *c)
{
	X509_free(c->cert);
	pki_free_certs(c->chain);
	EVP_PKEY_free(c->key);
	*c = (struct served_certificate){.cert_path = c->cert_path, .key_path = c->key_path, .stamp = c->stamp};
}

/* Returns the key in the file, or else the present one, or NULL. Owner: caller. */
static EVP_PKEY *read_or_keep_key(const struct served_certificate *c)
{
	struct buf pem = {0};
	EVP_PKEY *key = atomic_file_read(c->key_path, LIMIT_PEM_BYTES, &pem, NULL) == 0 ? pki_read_key(&pem) : NULL;

	pki_wipe(&pem);
	return key || !c->key || !EVP_PKEY_up_ref(c->key) ? key : c->key;
}

/* Files that are unusable change nothing. */
static void refresh_served_certificate(struct served_certificate *c)
{
	uint64_t stamp = file_stamp_add(file_stamp_add(FNV_BASIS, c->cert_path), c->key_path);
	STACK_OF(X509) * certs;
	struct buf pem = {0};
	struct err err = {.text = "it is damaged, or does not fit its key"};
	EVP_PKEY *key;
	int rc;

	if (stamp == c->stamp)
		return;
	rc = atomic_file_read(c->cert_path, LIMIT_PEM_BYTES, &pem, &err);
	if (rc == -EMFILE || rc == -ENFILE)
		return;
	c->stamp = stamp;
	certs = rc == 0 ? pki_read_certs(&pem) : NULL;
	key = read_or_keep_key(c);
	pki_wipe(&pem);
	if (certs && key && X509_check_private_key(sk_X509_value(certs, 0), key) == 1) {
		clear_served_certificate(c);
		c->cert = sk_X509_shift(certs);
		c->chain = certs;
		c->key = key;
		return;
	}
	if (rc == -ENOENT && c->cert_path == c->key_path)
		clear_served_certificate(c);
	else
		log_warning("the certificate in %s is not used: %s", c->cert_path, err.text);
	pki_free_certs(certs);
	EVP_PKEY_free(key);
	ERR_clear_error();
}

static bool has_ip_address(const X509 *cert)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	bool found = false;

	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
		found |= sk_GENERAL_NAME_value(names, i)->type == GEN_IPADD;
	GENERAL_NAMES_free(names);
	return found;
}

/* A client that connects to an address sends no name (RFC 6066, 3), and NAT may hide which address it was. */
static bool is_certificate_for(X509 *cert, const char *name)
{
	return cert && (name ? X509_check_host(cert, name, 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) == 1
			     : has_ip_address(cert));
}

static int choose_certificate(SSL *ssl, void *data)
{
	struct server_certificates *s = data;
	const struct served_certificate *c;

	refresh_served_certificate(&s->host);
	refresh_served_certificate(&s->console);
	c = is_certificate_for(s->console.cert, SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name)) ? &s->console
												    : &s->host;
	if (!c->cert)
		return 1;
	SSL_certs_clear(ssl);
	return SSL_use_cert_and_key(ssl, c->cert, c->key, c->chain, 1);
}

struct server_certificates *server_certificates_new(const char *cert_path, const char *key_path,
						    const char *console_path)
{
	struct server_certificates *s = mem_alloc(sizeof(*s));

	s->host = (struct served_certificate){.cert_path = cert_path, .key_path = key_path};
	s->console = (struct served_certificate){.cert_path = console_path, .key_path = console_path};
	refresh_served_certificate(&s->host);
	return s;
}

void server_certificates_attach(struct server_certificates *s, SSL_CTX *ctx)
{
	SSL_CTX_set_cert_cb(ctx, choose_certificate, s);
}

void server_certificates_free(struct server_certificates *s)
{
	clear_served_certificate(&s->host);
	clear_served_certificate(&s->console);
	free(s);
}
