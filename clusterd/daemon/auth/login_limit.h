/* Limits how fast passwords can be guessed (docs/admin/rights.md explains the rules for users). Pure.
 * Limits: LIMIT_LOGIN_*. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/limits.h"

#define LOGIN_ORIGIN_CHARS 64
#define LOGIN_USER_CHARS 64

/* A ring buffer of failed logins; the newest is the one before `next`. */
struct login_limit {
	struct login_failure {
		char origin[LOGIN_ORIGIN_CHARS], user[LOGIN_USER_CHARS]; /* truncated */
		uint64_t at_ms;						 /* 0: none */
	} list[LIMIT_LOGIN_RECORDS];
	size_t next;
};

/* Returns whether a login of this user from this origin may be checked now. If so, it counts as failed until
 * login_limit_clear_failures() is called, because failures are answered late, and attackers may try again without
 * waiting for the answer. now_ms: any clock that never goes back. */
bool login_limit_admit_attempt(struct login_limit *l, const char *origin, const char *user, uint64_t now_ms);
/* Removes the failures of this user from this origin, and no others. */
void login_limit_clear_failures(struct login_limit *l, const char *origin, const char *user);
