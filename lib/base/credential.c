#include "lib/base/credential.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

void credential_bytes_to_hex(const uint8_t *bytes, size_t n, char *ret)
{
	static const char digits[] = "0123456789abcdef";

	for (size_t i = 0; i < n; i++) {
		ret[2 * i] = digits[bytes[i] >> 4];
		ret[2 * i + 1] = digits[bytes[i] & 15];
	}
	ret[2 * n] = '\0';
}

void credential_hash(const char *text, char ret[CREDENTIAL_HEX + 1])
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	unsigned len = 0;

	if (EVP_Digest(text, strlen(text), digest, &len, EVP_sha256(), NULL) != 1)
		abort(); /* OpenSSL without SHA-256 */
	credential_bytes_to_hex(digest, len, ret);
}

void credential_login_token_name(const char *secret, char ret[CREDENTIAL_LOGIN_CHARS])
{
	char hash[CREDENTIAL_HEX + 1];

	credential_hash(secret, hash);
	snprintf(ret, CREDENTIAL_LOGIN_CHARS, "login-%.16s", hash);
}

int credential_generate(char ret[CREDENTIAL_HEX + 1], struct err *err)
{
	uint8_t random[CREDENTIAL_BYTES];

	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		return err_set(err, EIO, "cannot get random numbers: %s", strerror(errno));
	credential_bytes_to_hex(random, sizeof(random), ret);
	return 0;
}
