/* Join tokens: 16 random bytes as hex, valid for JOIN_TOKEN_HOURS and for one host. Only SHA-256 hashes are stored,
 * in a file of mode 0600 with lines of the form HASH EXPIRES NAME. NAME is "-" until a host has used the token; this
 * host can use it again until it has joined, because the answer may have been lost. If there are more than
 * LIMIT_JOIN_TOKENS, the oldest is deleted. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

#define JOIN_TOKEN_BYTES 16
#define JOIN_TOKEN_HEX (2 * JOIN_TOKEN_BYTES)
#define JOIN_TOKEN_HOURS 24
#define JOIN_TOKEN_HASH_HEX 64

struct join_token {
	char hash[JOIN_TOKEN_HASH_HEX + 1];
	int64_t expires; /* unix time */
	char *name;	 /* NULL: unused */
};

struct join_tokens {
	char *path;
	struct join_token *list;
	size_t n;
};

/* Reads the tokens from their file. A missing file is not an error. Invalid lines are ignored. Also fails like
 * atomic_file_read(). */
int join_tokens_load(struct join_tokens *t, const char *path, struct err *err);
/* Creates a token and stores its hash durably. -EIO: there are no random numbers. Also fails like
 * atomic_file_write(). */
int join_tokens_make(struct join_tokens *t, int64_t now, char ret_hex[JOIN_TOKEN_HEX + 1], struct err *err);
/* Returns 0, or -EACCES with the reason: the token is unknown, has expired, or was used. is_joining: the host
 * repeats an unfinished join. */
int join_tokens_check(struct join_tokens *t, const char *hex, const char *name, bool is_joining, int64_t now,
		      struct err *err);
/* Binds the token to the host. -ENOENT: it no longer exists. Also fails like atomic_file_write(). */
int join_tokens_bind_to_host(struct join_tokens *t, const char *hex, const char *name, struct err *err);
void join_tokens_free(struct join_tokens *t);
