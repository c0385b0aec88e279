/* What a guest of the lab sends to the observer, a datagram at a time. */
#ifndef TESTS_LAB_GUEST_GUEST_TICK_H
#define TESTS_LAB_GUEST_GUEST_TICK_H

#include <stdint.h>

#define GUEST_TICK_MAGIC 0x31545747u /* "GWT1" */

/* One datagram, little endian. The observer and its reader know this layout. */
struct guest_tick {
	uint32_t magic;
	uint32_t reserved;
	uint64_t boot_id;
	uint64_t seq;
	uint64_t verify_errors;
	uint64_t disk_errors;
	uint64_t disk_records; /* records the disk has acknowledged: none of them may ever be missing */
	uint64_t monotonic_ns;
};
static_assert(sizeof(struct guest_tick) == 56, "the observer reads this layout");

#endif
