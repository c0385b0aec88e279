#include "lib/rpc/password.h"

#include <crypt.h>
#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define PASSWORD_MIN_CHARS 8
/* The prefix of yescrypt, which Debian also uses for passwords. It needs much memory and time, which slows down
 * guessing. */
#define YESCRYPT "$y$"

int password_check_length(const char *password, struct err *err)
{
	if (strlen(password) < PASSWORD_MIN_CHARS)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "the password is too short: use at least %d characters", PASSWORD_MIN_CHARS);
	if (strlen(password) > LIMIT_PASSWORD_BYTES)
		return err_set_status(err, EINVAL, STATUS(USAGE), "the password is too long: use at most %d bytes",
				      LIMIT_PASSWORD_BYTES);
	return 0;
}

/* Returns NULL and sets errno if it fails. Owner: caller. */
static char *hash_password_with_salt(const char *password, const char *setting)
{
	_cleanup_free_ struct crypt_data *scratch = mem_alloc(sizeof(*scratch));
	const char *hash = crypt_rn(password, setting, scratch, sizeof(*scratch));
	char *copy = hash ? str_dup(hash) : NULL;

	explicit_bzero(scratch, sizeof(*scratch));
	return copy;
}

int password_hash(const char *password, char **ret, struct err *err)
{
	char setting[CRYPT_GENSALT_OUTPUT_SIZE];
	int rc = password_check_length(password, err);

	if (rc < 0)
		return rc;
	*ret = crypt_gensalt_rn(YESCRYPT, 0, NULL, 0, setting, sizeof(setting))
		       ? hash_password_with_salt(password, setting)
		       : NULL;
	return *ret ? 0 : err_set(err, errno, "the password cannot be hashed: %s", strerror(errno));
}

bool password_matches_hash(const char *password, const char *hash)
{
	_cleanup_free_ char *got = hash_password_with_salt(password, hash);

	return got && strcmp(got, hash) == 0;
}
