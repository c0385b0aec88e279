/* Two clusters' CAs and hosts of them, for the tests of TLS and of the CA. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "lib/base/atomic_file.h"
#include "lib/rpc/tls.h"
#include "tests/unit/temp_dir.h"

#define UUID_ONE "11111111-1111-1111-1111-111111111111"
#define UUID_TWO "22222222-2222-2222-2222-222222222222"

/* Made once: keys are slow under the sanitizers. */
static struct pki {
	char dir[64];
	struct buf ca1, ca1_key, ca2, ca2_key;
	struct tls_context *a, *b;   /* hosts of cluster one */
	struct tls_context *foreign; /* host of another cluster, of another CA */
	struct tls_context *moved;   /* signed by cluster one's CA, but for another cluster */
	char fingerprint1[65], fingerprint2[65];
} pki;

static inline const char *put(const char *name, const struct buf *content)
{
	static char path[3][96];
	static int turn;
	char *p = path[turn++ % 3];

	snprintf(p, sizeof(path[0]), "%s/%s", pki.dir, name);
	assert_int_equal(atomic_file_write(p, content->data, content->len, 0600, NULL), 0);
	return p;
}

static inline struct tls_context *host_context(const struct buf *ca, const struct buf *ca_key, const char *host,
					       const char *uuid)
{
	struct buf csr = {0}, key = {0}, cert = {0};
	struct tls_context *tls = NULL;
	struct err err = {0};

	assert_int_equal(pki_generate_key_and_csr(host, &csr, &key, &err), 0);
	assert_int_equal(pki_sign_host_csr(ca, ca_key, &csr, host, NULL, uuid, &cert, &err), 0);
	if (tls_context_load(put("ca.crt", ca), put("host.crt", &cert), put("host.key", &key), &tls, &err) < 0)
		fail_msg("%s", err.text);
	assert_string_equal(tls->cluster_uuid, uuid);
	buf_free(&csr);
	buf_free(&key);
	buf_free(&cert);
	return tls;
}

static inline int pki_set_up(void **state)
{
	temp_dir_make(pki.dir, sizeof(pki.dir));
	assert_int_equal(pki_generate_ca("one", UUID_ONE, &pki.ca1, &pki.ca1_key, NULL), 0);
	assert_int_equal(pki_generate_ca("two", UUID_TWO, &pki.ca2, &pki.ca2_key, NULL), 0);
	assert_int_equal(pki_cert_fingerprint(&pki.ca1, pki.fingerprint1, NULL), 0);
	assert_int_equal(pki_cert_fingerprint(&pki.ca2, pki.fingerprint2, NULL), 0);
	pki.a = host_context(&pki.ca1, &pki.ca1_key, "hostA", UUID_ONE);
	pki.b = host_context(&pki.ca1, &pki.ca1_key, "hostB", UUID_ONE);
	pki.moved = host_context(&pki.ca1, &pki.ca1_key, "hostM", UUID_TWO);
	pki.foreign = host_context(&pki.ca2, &pki.ca2_key, "hostA", UUID_TWO);
	return 0;
}

static inline int pki_tear_down(void **state)
{
	temp_dir_remove(pki.dir);
	buf_free(&pki.ca1);
	buf_free(&pki.ca1_key);
	buf_free(&pki.ca2);
	buf_free(&pki.ca2_key);
	tls_context_free(pki.a);
	tls_context_free(pki.b);
	tls_context_free(pki.foreign);
	tls_context_free(pki.moved);
	return 0;
}
