/* Removes secrets from the texts of a bug report. Gantry logs none, but other programs and mistakes may. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/hash_table.h"

#define REDACTED "[redacted]"
/* A shorter secret also occurs by chance, and the gaps would give it away. */
#define REDACT_SECRET_CHARS_MIN 8

struct redactor {
	struct hash_table secrets; /* by their first characters */
};

/* The secrets are borrowed. Call redactor_free(). */
void redactor_init(struct redactor *r, char *const *secrets, size_t n);
void redactor_free(struct redactor *r);
/* Appends the data as UTF-8 without control characters. REDACTED replaces the known secrets, private keys, the users
 * and queries of URLs, and the values of settings such as "password=". */
void redact_text(const struct redactor *r, const void *data, size_t len, struct buf *out);
