/* The offsets are those of Linux's Documentation/filesystems/ext4/journal.rst. */
#include "lib/boot/guest_journal.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define HEADER_BYTES 12
#define UUID_BYTES 16
#define DEFAULT_FAST_COMMIT_BLOCKS 256

enum { BLOCK_DESCRIPTOR = 1, BLOCK_COMMIT = 2, BLOCK_SUPER = 4, BLOCK_REVOKE = 5 };
enum { FEATURE_64BIT = 0x2, FEATURE_CHECKSUM_2 = 0x8, FEATURE_CHECKSUM_3 = 0x10, FEATURE_FAST_COMMIT = 0x20 };
enum { TAG_ESCAPED = 0x1, TAG_SAME_UUID = 0x2, TAG_LAST = 0x8 };

struct journal_scan {
	const struct boot_image *file;
	uint8_t *block;
	size_t block_size;
	uint32_t features, transaction;
	uint64_t first, end, position, passed; /* blocks of the ring */
	struct buf records;
};

static uint64_t journal_number(const struct journal_scan *s, size_t offset, size_t len)
{
	uint64_t value = 0;

	while (len-- > 0)
		value = value << 8 | s->block[offset++];
	return value;
}

/* Returns the type of the block, or 0. */
static uint64_t read_journal_block(struct journal_scan *s, uint64_t number)
{
	memset(s->block, 0, s->block_size);
	int rc = s->file->read(s->file->data, s->block, s->block_size, number * s->block_size, NULL);
	return rc == 0 && memcmp(s->block, GUEST_JOURNAL_MAGIC, 4) == 0 ? journal_number(s, 4, 4) : 0;
}

static uint64_t take_journal_position(struct journal_scan *s)
{
	const uint64_t position = s->position++;

	s->passed++;
	if (s->position >= s->end)
		s->position = s->first;
	return position;
}

static void add_journal_copies(struct journal_scan *s)
{
	const bool wide = s->features & FEATURE_64BIT;
	const size_t size =
		s->features & FEATURE_CHECKSUM_3 ? 16 : 8 + 4 * wide + 2 * !!(s->features & FEATURE_CHECKSUM_2);
	uint64_t flags = 0;

	for (size_t at = HEADER_BYTES; !(flags & TAG_LAST) && at + size <= s->block_size;) {
		flags = journal_number(s, at + 6, 2);
		const struct journal_record record = {journal_number(s, at + 8, 4 * wide) << 32 |
							      journal_number(s, at, 4),
						      take_journal_position(s), s->transaction, flags & TAG_ESCAPED};

		buf_append(&s->records, &record, sizeof(record));
		at += size + (flags & TAG_SAME_UUID ? 0 : UUID_BYTES);
	}
}

static void add_journal_revocations(struct journal_scan *s)
{
	const size_t size = s->features & FEATURE_64BIT ? 8 : 4, used = journal_number(s, HEADER_BYTES, 4);

	for (size_t at = HEADER_BYTES + 4; at + size <= used && used <= s->block_size; at += size) {
		const struct journal_record record = {journal_number(s, at, size), 0, s->transaction};

		buf_append(&s->records, &record, sizeof(record));
	}
}

/* Begins with the superblock in s->block. Returns how many of the records are committed. */
static size_t scan_journal(struct journal_scan *s)
{
	const uint32_t sequence = (uint32_t)journal_number(s, 24, 4);
	size_t committed = 0;

	s->end = journal_number(s, 16, 4);
	s->first = journal_number(s, 20, 4);
	s->position = journal_number(s, 28, 4); /* 0: it is empty */
	s->features = (uint32_t)journal_number(s, 40, 4);
	if (s->features & FEATURE_FAST_COMMIT)
		s->end -= journal_number(s, 84, 4) ?: DEFAULT_FAST_COMMIT_BLOCKS;
	while (s->position != 0 && s->passed < s->end && s->end <= LIMIT_BOOT_READ_BYTES / s->block_size) {
		const uint64_t type = read_journal_block(s, take_journal_position(s));

		if (type == 0 || journal_number(s, 8, 4) != sequence + s->transaction)
			break;
		if (type == BLOCK_DESCRIPTOR) {
			add_journal_copies(s);
		} else if (type == BLOCK_REVOKE) {
			add_journal_revocations(s);
		} else if (type == BLOCK_COMMIT) {
			committed = s->records.len / sizeof(struct journal_record);
			s->transaction++;
		}
	}
	return committed;
}

static int compare_journal_targets(const void *a, const void *b)
{
	const struct journal_record *x = a, *y = b;

	return (x->target > y->target) - (x->target < y->target);
}

/* A revocation also covers the copies of its own transaction. */
static int compare_journal_records(const void *a, const void *b)
{
	const struct journal_record *x = a, *y = b;

	return compare_journal_targets(a, b) ?: (int)x->transaction - (int)y->transaction ?: !x->copy - !y->copy;
}

struct guest_journal guest_journal_read(const struct boot_image *file, size_t block_size)
{
	_cleanup_free_ uint8_t *block = mem_alloc(block_size);
	struct journal_scan s = {file, block, block_size};
	const size_t n = read_journal_block(&s, 0) == BLOCK_SUPER ? scan_journal(&s) : 0;
	struct guest_journal j = {(struct journal_record *)s.records.data};

	if (n > 0)
		qsort(j.records, n, sizeof(*j.records), compare_journal_records);
	for (size_t i = 0; i < n; i++)
		if (j.records[i].copy != 0 && (i + 1 == n || j.records[i + 1].target != j.records[i].target))
			j.records[j.n++] = j.records[i];
	return j;
}

const struct journal_record *guest_journal_find(const struct guest_journal *journal, uint64_t target)
{
	const struct journal_record key = {target};

	return journal->n > 0 ? bsearch(&key, journal->records, journal->n, sizeof(key), compare_journal_targets)
			      : NULL;
}
