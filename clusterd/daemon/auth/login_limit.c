#include "clusterd/daemon/auth/login_limit.h"

#include <stdio.h>
#include <string.h>

static bool login_failure_matches(const struct login_failure *f, const char *origin, const char *user)
{
	return f->at_ms && (!origin || strncmp(f->origin, origin, LOGIN_ORIGIN_CHARS - 1) == 0) &&
	       (!user || strncmp(f->user, user, LOGIN_USER_CHARS - 1) == 0);
}

/* Counts recent failures. origin, user: NULL stands for all. */
static unsigned count_login_failures(const struct login_limit *l, const char *origin, const char *user, uint64_t now_ms)
{
	unsigned n = 0;

	for (size_t i = 0; i < LIMIT_LOGIN_RECORDS; i++)
		n += login_failure_matches(&l->list[i], origin, user) &&
		     now_ms - l->list[i].at_ms < LIMIT_LOGIN_PAUSE_MS;
	return n;
}

bool login_limit_admit_attempt(struct login_limit *l, const char *origin, const char *user, uint64_t now_ms)
{
	struct login_failure *f = &l->list[l->next];

	if (count_login_failures(l, origin, NULL, now_ms) >= LIMIT_LOGIN_FAILURES)
		return false;
	/* After failures from many origins, each of them gets fewer attempts. The user can still log in from other
	 * origins. */
	if (count_login_failures(l, NULL, user, now_ms) >= LIMIT_LOGIN_USER_FAILURES &&
	    count_login_failures(l, origin, user, now_ms))
		return false;
	snprintf(f->origin, sizeof(f->origin), "%s", origin);
	snprintf(f->user, sizeof(f->user), "%s", user);
	f->at_ms = now_ms ? now_ms : 1;
	l->next = (l->next + 1) % LIMIT_LOGIN_RECORDS;
	return true;
}

void login_limit_clear_failures(struct login_limit *l, const char *origin, const char *user)
{
	for (size_t i = 0; i < LIMIT_LOGIN_RECORDS; i++)
		if (login_failure_matches(&l->list[i], origin, user))
			l->list[i].at_ms = 0;
}
