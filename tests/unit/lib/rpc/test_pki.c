/* The CA: what it signs and refuses, and errors of TLS contexts. */
#include <errno.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "tests/unit/pki_fixture.h"

static void test_malformed_ca_fingerprint_is_rejected(void **state)
{
	struct tls_context *join = NULL;
	struct err err = {0};
	char hex[80];

	assert_int_equal(tls_context_for_cluster_join("", &join, &err), -EINVAL);
	assert_int_equal(tls_context_for_cluster_join("abc", &join, &err), -EINVAL);
	snprintf(hex, sizeof(hex), "%s0", pki.fingerprint1);
	assert_int_equal(tls_context_for_cluster_join(hex, &join, &err), -EINVAL);
	hex[10] = 'g';
	hex[64] = '\0';
	assert_int_equal(tls_context_for_cluster_join(hex, &join, &err), -EINVAL);
	assert_null(join);
}

static X509 *read_cert(const struct buf *pem)
{
	BIO *bio = BIO_new_mem_buf(pem->data, (int)pem->len);
	X509 *cert = PEM_read_bio_X509(bio, NULL, NULL, NULL);

	BIO_free(bio);
	return cert;
}

/* What the request asks for beyond its key counts for nothing. */
static void test_ca_uses_only_public_key_from_csr(void **state)
{
	struct buf csr = {0}, key = {0}, cert = {0};
	char *host = NULL, *uuid = NULL;
	X509 *x;

	assert_int_equal(pki_generate_key_and_csr("evil", &csr, &key, NULL), 0);
	assert_int_equal(pki_sign_host_csr(&pki.ca1, &pki.ca1_key, &csr, "hostD", NULL, UUID_ONE, &cert, NULL), 0);
	x = read_cert(&cert);
	assert_int_equal(pki_cert_get_host_and_cluster(x, &host, &uuid, NULL), 0);
	assert_string_equal(host, "hostD");
	assert_string_equal(uuid, UUID_ONE);
	assert_int_equal(X509_check_ca(x), 0);
	assert_int_equal(X509_check_host(x, "evil", 4, 0, NULL), 0);
	X509_free(x);
	free(host);
	free(uuid);
	buf_free(&csr);
	buf_free(&key);
	buf_free(&cert);
}

static void test_ca_rejects_invalid_csr_or_host_name(void **state)
{
	struct buf csr = {0}, key = {0}, cert = {0}, junk = {0};
	struct err err = {0};

	buf_append(&junk, "junk", 4);
	assert_int_equal(pki_generate_key_and_csr("hostD", &csr, &key, NULL), 0);
	assert_int_equal(pki_sign_host_csr(&pki.ca1, &pki.ca1_key, &junk, "hostD", NULL, UUID_ONE, &cert, &err),
			 -EINVAL);
	assert_int_equal(pki_sign_host_csr(&pki.ca1, &pki.ca2_key, &csr, "hostD", NULL, UUID_ONE, &cert, &err), -EIO);
	assert_int_equal(pki_sign_host_csr(&junk, &pki.ca1_key, &csr, "hostD", NULL, UUID_ONE, &cert, &err), -EIO);
	assert_int_equal(
		pki_sign_host_csr(&pki.ca1, &pki.ca1_key, &csr, "host D,DNS:other", NULL, UUID_ONE, &cert, &err),
		-EINVAL);
	assert_int_equal(pki_generate_key_and_csr("", &cert, &cert, &err), -EINVAL);
	assert_int_equal(cert.len, 0);
	buf_free(&csr);
	buf_free(&key);
	buf_free(&junk);
}

static void test_certificate_load_error_names_file(void **state)
{
	struct tls_context *tls = NULL;
	struct err err = {0};

	assert_int_equal(tls_context_load("/nowhere/ca.crt", "/nowhere/host.crt", "/nowhere/host.key", &tls, &err),
			 -ENOENT);
	assert_non_null(strstr(err.text, "cannot use certificate /nowhere/host.crt: No such file"));
	const char *key = put("host.key", &pki.ca1_key), *cert = put("host.crt", &pki.ca1);
	assert_true(tls_context_load(cert, key, key, &tls, &err) < 0);
	assert_non_null(strstr(err.text, "host.key"));
	/* A CA's own certificate is not that of a host. */
	assert_int_equal(tls_context_load(cert, cert, key, &tls, &err), -EACCES);
	assert_null(tls);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_malformed_ca_fingerprint_is_rejected),
		cmocka_unit_test(test_ca_uses_only_public_key_from_csr),
		cmocka_unit_test(test_ca_rejects_invalid_csr_or_host_name),
		cmocka_unit_test(test_certificate_load_error_names_file),
	};
	return cmocka_run_group_tests(tests, pki_set_up, pki_tear_down);
}
