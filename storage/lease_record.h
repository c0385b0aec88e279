/* One record of a lease: its file name and its 512 bytes. Pure. The name says which lease:
 * "lease.GENERATION.INCARNATION.UUID.HOST". Names are never used again: each acquisition has a new incarnation, a
 * number that grows with the wall clock. So a write or removal that the server carries out late only hits a record that
 * no longer counts. The content says the state: a sector of text with a checksum, so that a torn write is detected, and
 * counts as a claim. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/base/limits.h"

#define LEASE_RECORD_BYTES 512
#define LEASE_UUID_CHARS 36
#define LEASE_FILE_CHARS (6 + 20 + 1 + 20 + 1 + LEASE_UUID_CHARS + 1 + LIMIT_LEASE_HOST_CHARS)

enum lease_state {
	LEASE_CLAIM, /* not held yet, but others treat it as held */
	LEASE_HELD,
	LEASE_HANDED, /* the holder has stopped writing; only `next` may take it */
	LEASE_RELEASED,
	LEASE_WITHDRAWN, /* a claim that was never held: ignored */
};

struct lease_owner {
	char host[LIMIT_LEASE_HOST_CHARS + 1]; /* empty: none */
	uint64_t generation;
};

struct lease_record {
	/* From the name. */
	struct lease_owner owner;
	uint64_t incarnation;
	char uuid[LEASE_UUID_CHARS + 1];
	/* From the content. */
	bool readable;
	enum lease_state state;
	struct lease_owner next;   /* LEASE_HANDED */
	struct lease_owner breaks; /* the holder that its owner was allowed to break */
	char confirmation[97];
	char domain_name[49]; /* for people */
	uint64_t time_ms;     /* wall clock of the owner, for people only */
	uint64_t renewals;
};

/* Sets the first group of fields. False: not the name of a record. */
bool lease_record_parse_file_name(const char *file, struct lease_record *ret);
/* Writes at most LEASE_FILE_CHARS characters and the final NUL. */
void lease_record_file_name(const struct lease_record *r, char ret[LEASE_FILE_CHARS + 1]);
/* Sets the second group of fields. Unreadable content gives readable = false and LEASE_CLAIM. */
void lease_record_parse(const void *data, size_t len, struct lease_record *r);
void lease_record_serialize(const struct lease_record *r, char ret[LEASE_RECORD_BYTES]);
const char *lease_state_to_string(enum lease_state state);
/* Checks that a host name can be stored in a record; -EINVAL if not. */
int lease_record_check_host_name(const char *host, struct err *err);
/* Checks the form of a domain's UUID. -EINVAL: it is malformed. */
int lease_record_check_uuid(const char *uuid, struct err *err);
