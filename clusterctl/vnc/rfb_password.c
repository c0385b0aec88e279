#include "clusterctl/vnc/rfb_password.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#define DES_KEY_BYTES 8

/* VNC reverses the bits of each byte of the key (RFC 6143 errata 4951). OpenSSL 3 has plain DES only in its legacy
 * provider; triple DES with three equal keys gives the same result. */
void rfb_password_response(const char *password, const uint8_t challenge[RFB_CHALLENGE_BYTES],
			   uint8_t ret[RFB_CHALLENGE_BYTES])
{
	EVP_CIPHER_CTX *des = EVP_CIPHER_CTX_new();
	uint8_t key[3 * DES_KEY_BYTES] = {0};
	int n = 0;

	for (size_t i = 0; i < DES_KEY_BYTES && password[i]; i++)
		for (int bit = 0; bit < 8; bit++)
			key[i] |= (uint8_t)(((uint8_t)password[i] >> bit & 1) << (7 - bit));
	memcpy(key + DES_KEY_BYTES, key, DES_KEY_BYTES);
	memcpy(key + 2 * DES_KEY_BYTES, key, DES_KEY_BYTES);
	if (!des || EVP_EncryptInit_ex(des, EVP_des_ede3_ecb(), NULL, key, NULL) != 1 ||
	    EVP_CIPHER_CTX_set_padding(des, 0) != 1 ||
	    EVP_EncryptUpdate(des, ret, &n, challenge, RFB_CHALLENGE_BYTES) != 1 || n != RFB_CHALLENGE_BYTES)
		abort();
	EVP_CIPHER_CTX_free(des);
	explicit_bzero(key, sizeof(key));
}
