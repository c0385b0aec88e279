/* The hashes of users' passwords. Both functions take some hundredths of a second by design, so daemons call them in a
 * thread. */
#pragma once

#include "lib/base/err.h"

/* Returns -EINVAL with a status if the password is too short or too long to become a user's. */
int password_check_length(const char *password, struct err *err);
/* Checks a new password, and hashes it for crypt(5) with a new salt. -EINVAL: password_check_length() refuses it;
 * otherwise the errno of crypt(3). Owner of *ret: caller. */
int password_hash(const char *password, char **ret, struct err *err);
bool password_matches_hash(const char *password, const char *hash);
