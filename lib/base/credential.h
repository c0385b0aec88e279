/* Random secrets that replace a password. The cluster only stores their hashes; because they are long and random, a
 * fast hash is enough. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

#define CREDENTIAL_BYTES 32
#define CREDENTIAL_HEX (2 * CREDENTIAL_BYTES) /* size of the secret, and of its hash */
#define CREDENTIAL_DAYS 90		      /* the default lifetime of a token */
#define CREDENTIAL_DAY_MS (24ull * 3600 * 1000)

/* Stands in the place of a password's hash if PAM on the answering host checks the password. It cannot be a hash. */
#define CREDENTIAL_BY_PAM "pam"

/* Returns whether User.password_hash is the hash of a password. All hashes of crypt(5) that are in use begin so. */
static inline bool credential_is_password_hash(const char *password_hash)
{
	return *password_hash == '$';
}

/* Writes n bytes as hexadecimal digits. ret: 2 * n digits and the terminator */
void credential_bytes_to_hex(const uint8_t *bytes, size_t n, char *ret);
/* Calculates the SHA-256 of the text. */
void credential_hash(const char *text, char ret[CREDENTIAL_HEX + 1]);
/* The name of the token of a login session. */
#define CREDENTIAL_LOGIN_CHARS 32
void credential_login_token_name(const char *secret, char ret[CREDENTIAL_LOGIN_CHARS]);
/* Generates a random credential. -EIO: there are no random numbers. */
int credential_generate(char ret[CREDENTIAL_HEX + 1], struct err *err);
