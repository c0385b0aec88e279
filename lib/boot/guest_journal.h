/* Finds the blocks that the journal of a crashed ext3 or ext4 has newer copies of. Checksums and fast commits are
 * ignored. Pure. */
#pragma once

#include "lib/boot/boot_image.h"

struct journal_record {
	uint64_t target;      /* a block of the file system */
	uint64_t copy;	      /* a block of the journal; 0: the earlier copies are revoked */
	uint32_t transaction; /* from 0 */
	bool escaped;	      /* the copy begins with zeros in place of GUEST_JOURNAL_MAGIC */
};

#define GUEST_JOURNAL_MAGIC "\xc0\x3b\x39\x98"

struct guest_journal {
	struct journal_record *records; /* one for each target, sorted */
	size_t n;
};

/* Returns the committed copies, up to the first damage. block_size: at least 1024. The caller frees `records`. */
struct guest_journal guest_journal_read(const struct boot_image *file, size_t block_size);
/* Returns the record of a block, or NULL. */
const struct journal_record *guest_journal_find(const struct guest_journal *journal, uint64_t target);
