#include "lib/rpc/rpc_tls.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "lib/base/cleanup.h"
#include "lib/rpc/host_keys.h"
#include "lib/rpc/pki.h"

enum {
	RPC_TLS_RECORD_BYTES = 16 << 10,
	/* Only a label, because nobody searches for this BIO's type. BIO_get_new_index() would run out after 127
	   connections. */
	RPC_TLS_BIO_TYPE = BIO_TYPE_SOURCE_SINK | 100,
};

struct rpc_tls {
	SSL *ssl;
	const struct tls_context *context;
	BIO_METHOD *method;
	const uint8_t *in; /* borrowed by rpc_tls_feed_ciphertext() */
	size_t in_len;
	struct buf *out;
	char *label, *expected_name, *peer;
	struct host_key *key;
	struct websocket *websocket;
	bool server, ready, broken, revoked;
};

/* A BIO on our own buffers; OpenSSL's memory BIO would copy everything again and clear it at each reset. */
static int rpc_tls_bio_read(BIO *bio, char *data, size_t len, size_t *ret_len)
{
	struct rpc_tls *t = BIO_get_data(bio);

	BIO_clear_retry_flags(bio);
	if (!t->in_len) {
		BIO_set_retry_read(bio);
		return 0;
	}
	if (len > t->in_len)
		len = t->in_len;
	memcpy(data, t->in, len);
	t->in += len;
	t->in_len -= len;
	*ret_len = len;
	return 1;
}

static int rpc_tls_bio_write(BIO *bio, const char *data, size_t len, size_t *ret_len)
{
	struct rpc_tls *t = BIO_get_data(bio);

	BIO_clear_retry_flags(bio);
	buf_append(t->out, data, len);
	*ret_len = len;
	return 1;
}

static long rpc_tls_bio_ctrl(BIO *bio, int cmd, long num, void *ptr)
{
	return cmd == BIO_CTRL_FLUSH || cmd == BIO_CTRL_DUP;
}

static BIO *rpc_tls_bio_new(struct rpc_tls *t)
{
	BIO *bio;

	t->method = BIO_meth_new(RPC_TLS_BIO_TYPE, "gantry buffers");
	if (!t->method)
		return NULL;
	BIO_meth_set_read_ex(t->method, rpc_tls_bio_read);
	BIO_meth_set_write_ex(t->method, rpc_tls_bio_write);
	BIO_meth_set_ctrl(t->method, rpc_tls_bio_ctrl);
	bio = BIO_new(t->method);
	if (bio) {
		BIO_set_data(bio, t);
		BIO_set_init(bio, 1);
	}
	return bio;
}

/* An address is not sent as the server's name (RFC 6066, 3). */
static bool rpc_tls_expect_https_server(SSL *ssl, const char *name)
{
	SSL_set_hostflags(ssl, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
	return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) ||
	       (*name && SSL_set1_host(ssl, name) && SSL_set_tlsext_host_name(ssl, name));
}

int rpc_tls_new(struct tls_context *tls, bool server, bool cert_required, const char *expected_name, const char *label,
		struct buf *out, struct rpc_tls **ret, struct err *err)
{
	struct rpc_tls *t = mem_alloc(sizeof(*t));
	BIO *bio;

	*t = (struct rpc_tls){.context = tls,
			      .out = out,
			      .server = server,
			      .label = str_dup(label),
			      .expected_name = str_dup(expected_name)};
	tls_context_refresh(tls);
	t->ssl = SSL_new(tls->ctx);
	bio = t->ssl && (!tls->https || rpc_tls_expect_https_server(t->ssl, expected_name)) ? rpc_tls_bio_new(t) : NULL;
	if (!bio) {
		rpc_tls_free(t);
		return err_set(err, ENOMEM, "%s: cannot create a TLS session", label);
	}
	SSL_set_bio(t->ssl, bio, bio);
	if (server) {
		if (!cert_required)
			SSL_set_verify(t->ssl, SSL_VERIFY_PEER, NULL);
		SSL_set_accept_state(t->ssl);
	} else {
		SSL_set_connect_state(t->ssl);
	}
	*ret = t;
	return 0;
}

struct rpc_tls *rpc_tls_free(struct rpc_tls *t)
{
	if (!t)
		return NULL;
	SSL_free(t->ssl);
	BIO_meth_free(t->method);
	free(t->label);
	free(t->expected_name);
	free(t->peer);
	host_key_free(t->key);
	free(t);
	return NULL;
}

void rpc_tls_use_websocket(struct rpc_tls *t, struct websocket *ws)
{
	t->websocket = ws;
}

void rpc_tls_feed_ciphertext(struct rpc_tls *t, const void *data, size_t len)
{
	t->in = data;
	t->in_len = len;
}

const char *rpc_tls_peer_name(const struct rpc_tls *t)
{
	return t->peer;
}

/* Common errors get texts that say what to do. */
static int rpc_tls_explain_error(struct rpc_tls *t, struct err *err)
{
	unsigned long code = ERR_peek_error();
	const char *reason = ERR_reason_error_string(code);
	long verify = SSL_get_verify_result(t->ssl);

	switch (ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0) {
	case SSL_R_CERTIFICATE_VERIFY_FAILED:
		if (t->context->https)
			return err_set(err, EACCES, "the certificate of %s is not trusted (%s): log in with %s",
				       t->label, X509_verify_cert_error_string(verify),
				       verify == X509_V_ERR_HOSTNAME_MISMATCH ||
						       verify == X509_V_ERR_IP_ADDRESS_MISMATCH
					       ? "the host's own name, in the URL or in --server-name"
					       : "the right --ca or --fingerprint");
		if (t->context->join)
			return err_set(err, EACCES,
				       "%s: the CA of this host does not have the given fingerprint (or its "
				       "certificate is invalid: %s): check the fingerprint and the address",
				       t->label, X509_verify_cert_error_string(verify));
		return err_set(err, EACCES,
			       "%s: the certificate is not signed by our cluster's CA (%s): is that host a member of "
			       "this cluster, and is its clock right?",
			       t->label, X509_verify_cert_error_string(verify));
	case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
		return err_set(err, EACCES,
			       "%s: the peer has no certificate, but only hosts of the cluster can connect", t->label);
	case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
		return err_set(err, EACCES, "%s requires a certificate of the cluster: join this host first", t->label);
	case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
	case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
	case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
	case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
		return err_set(err, EACCES,
			       "%s does not accept our certificate (%s): are both hosts in the same cluster, and are "
			       "their clocks right?",
			       t->label, reason);
	default:
		return err_set(err, EPROTO, "%s does not support TLS 1.3 as we need it (%s): is it the right port?",
			       t->label, reason ? reason : "unreadable");
	}
}

/* The chain is verified; now checks that the names belong to the expected host of this cluster. */
static int rpc_tls_check_cert_names(struct rpc_tls *t, X509 *cert, struct err *err)
{
	const char *wanted = t->context->cluster_uuid;
	char *host = NULL, *uuid = NULL;
	int rc;

	rc = pki_cert_get_host_and_cluster(cert, &host, &uuid, err);
	if (rc < 0)
		return err_prefix(err, rc, "%s", t->label);
	if (wanted && strcmp(wanted, uuid) != 0)
		rc = err_set(err, EACCES,
			     "%s: the certificate of host '%s' belongs to cluster %s, but this is cluster %s", t->label,
			     host, uuid, wanted);
	else if (t->expected_name && strcmp(t->expected_name, host) != 0)
		rc = err_set(err, EACCES,
			     "%s is host '%s', but '%s' was expected there: check the addresses of the hosts", t->label,
			     host, t->expected_name);
	else
		t->peer = TAKE_PTR(host);
	free(host);
	free(uuid);
	return rc;
}

bool rpc_tls_has_revoked_key(const struct rpc_tls *t)
{
	return t->revoked;
}

int rpc_tls_recheck_peer_key(struct rpc_tls *t, struct err *err)
{
	return host_key_check(t->key, err);
}

static int rpc_tls_check_peer_key(struct rpc_tls *t, const X509 *cert, struct err *err)
{
	int rc;

	t->key = host_key_new(t->context, t->peer, cert);
	rc = host_key_check(t->key, err);
	if (rc == 0)
		return 0;
	free(TAKE_PTR(t->peer));
	t->revoked = rc == -EKEYREVOKED;
	return t->revoked && t->server && t->context->admits_revoked_clients ? 0 : err_prefix(err, rc, "%s", t->label);
}

static int rpc_tls_check_peer_cert(struct rpc_tls *t, struct err *err)
{
	X509 *cert = SSL_get1_peer_certificate(t->ssl);
	int rc;

	/* Without a certificate the handshake succeeds only if none is required. */
	if (!cert)
		return t->server ? 0 : err_set(err, EACCES, "%s: the server has no certificate", t->label);
	rc = rpc_tls_check_cert_names(t, cert, err) ?: rpc_tls_check_peer_key(t, cert, err);
	X509_free(cert);
	return rc;
}

/* The plaintext goes to the websocket if there is one. */
static int rpc_tls_decrypt(struct rpc_tls *t, struct frame_parser *parser, struct err *err)
{
	for (;;) {
		void *dest = t->websocket ? buf_reserve(&t->websocket->in, RPC_TLS_RECORD_BYTES)
					  : frame_parser_reserve_buffer(parser, RPC_TLS_RECORD_BYTES);
		size_t len = 0;
		int rc, why;

		ERR_clear_error();
		rc = SSL_read_ex(t->ssl, dest, RPC_TLS_RECORD_BYTES, &len);
		if (rc == 1) {
			if (t->websocket)
				t->websocket->in.len += len;
			else
				frame_parser_commit_bytes(parser, len);
			continue;
		}
		why = SSL_get_error(t->ssl, rc);
		if (why == SSL_ERROR_WANT_READ)
			return 0;
		if (why == SSL_ERROR_ZERO_RETURN)
			return 1;
		t->broken = true;
		rc = rpc_tls_explain_error(t, err);
		ERR_clear_error();
		return rc;
	}
}

static int rpc_tls_encrypt(struct rpc_tls *t, const void *data, size_t len)
{
	size_t written = 0;

	assert(t->ready);
	if (!len)
		return 0;
	ERR_clear_error();
	/* The BIO accepts all data, so a retry is never needed. */
	if (!t->broken && SSL_write_ex(t->ssl, data, len, &written) == 1 && written == len)
		return 0;
	t->broken = true;
	return -EPIPE;
}

static int rpc_tls_flush_websocket(struct rpc_tls *t)
{
	int rc = rpc_tls_encrypt(t, t->websocket->out.data, t->websocket->out.len);

	t->websocket->out.len = 0;
	return rc;
}

static int rpc_tls_open_websocket(struct rpc_tls *t, struct err *err)
{
	int rc = rpc_tls_decrypt(t, NULL, err);

	if (rc < 0)
		return rc;
	rpc_tls_flush_websocket(t);
	rc = websocket_read_upgrade(t->websocket, err);
	return rc < 0 ? err_prefix(err, rc, "%s", t->label) : rc;
}

int rpc_tls_handshake(struct rpc_tls *t, bool *ret_can_refuse, struct err *err)
{
	int rc, why;

	ERR_clear_error();
	*ret_can_refuse = false;
	rc = SSL_do_handshake(t->ssl);
	why = rc == 1 ? SSL_ERROR_NONE : SSL_get_error(t->ssl, rc);
	if (why == SSL_ERROR_WANT_READ)
		return 0;
	if (why != SSL_ERROR_NONE) {
		t->broken = true;
		rc = rpc_tls_explain_error(t, err);
		ERR_clear_error();
		return rc;
	}
	t->ready = true;
	if (t->websocket)
		return rpc_tls_open_websocket(t, err);
	rc = rpc_tls_check_peer_cert(t, err);
	*ret_can_refuse = rc < 0;
	return rc < 0 ? rc : 1;
}

int rpc_tls_read(struct rpc_tls *t, struct frame_parser *parser, struct err *err)
{
	int rc = rpc_tls_decrypt(t, parser, err);

	if (!t->websocket)
		return rc;
	rc = websocket_read(t->websocket, parser, err) ?: rc;
	rpc_tls_flush_websocket(t);
	return rc;
}

int rpc_tls_write(struct rpc_tls *t, const void *data, size_t len)
{
	if (!t->websocket)
		return rpc_tls_encrypt(t, data, len);
	websocket_write(t->websocket, data, len);
	return rpc_tls_flush_websocket(t);
}

void rpc_tls_shutdown(struct rpc_tls *t)
{
	/* OpenSSL does not allow a shutdown after a fatal error. */
	if (!t->ready || t->broken)
		return;
	ERR_clear_error();
	SSL_shutdown(t->ssl);
	ERR_clear_error();
}

int rpc_tls_export_keying_material(struct rpc_tls *t, const char *label, void *out, size_t len)
{
	return t->ready && !t->broken &&
			       SSL_export_keying_material(t->ssl, out, len, label, strlen(label), NULL, 0, 0) == 1
		       ? 0
		       : -EPROTO;
}

char *rpc_tls_peer_key_fingerprint(const struct rpc_tls *t)
{
	const X509 *cert = t->peer ? SSL_get0_peer_certificate(t->ssl) : NULL;
	char *hex = mem_alloc(TLS_FINGERPRINT_HEX + 1);

	if (cert)
		pki_key_fingerprint(cert, hex);
	return hex;
}
