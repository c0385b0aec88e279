/* Certificates from outside: in a request for renewal, or for the console. The input is DER, so that mutations get past
 * the decoding of PEM. Whatever it says, the model must accept its description. */
#include <openssl/pem.h>
#include <stdlib.h>

#include "clusterd/core/model/cluster/certificates.h"
#include "lib/rpc/pki.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct buf ca, key;
	BIO *bio = BIO_new(BIO_s_mem());
	struct buf pem = {0}, out = {0};
	Gantry__Certificate *c;
	struct err err = {0};
	char *text;

	if (!ca.len && pki_generate_ca("c", "u", &ca, &key, NULL) < 0)
		abort();
	PEM_write_bio(bio, PEM_STRING_X509, "", data, (long)size);
	pem.len = (size_t)BIO_get_mem_data(bio, &text);
	pem.data = (uint8_t *)text;
	c = pki_describe(&pem);
	if ((c && !certificate_is_well_formed(c)) || pki_is_host_cert_of(&pem, &ca, "hostA") ||
	    pki_check_server_cert(&pem, &key, &out, &err) == 0 || !err.text[0])
		abort();
	gantry__certificate__free_unpacked(c, NULL);
	BIO_free(bio);
	return 0;
}
