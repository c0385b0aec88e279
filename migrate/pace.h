/* How fast a migration progresses: pure. Bytes on the wire say little about that. A page of zeros, which is most of the
 * memory of a guest that has just booted, takes 9 of them, but each side has to process it. So there are two rates:
 * memory processed, which determines how long the first round takes, and data transferred, which determines how long
 * pages that the guest writes will take. Neither is measured over less than a moment: bytes that disappear into buffers
 * are no speed, and data that queue behind many pages of zeros are no slow network. */
#pragma once

#include <stdint.h>

/* Totals since the start of the migration. */
struct pace_sample {
	uint64_t elapsed_ms;
	uint32_t round; /* ram.dirty-sync-count */
	uint64_t data_bytes,
		zero_bytes;	/* memory that QEMU has processed: ram.normal-bytes; ram.duplicate * ram.page-size */
	uint64_t written_bytes; /* ram.transferred */
	uint64_t sent_bytes, busy_ns; /* what the data channels have transferred, and their busy time */
	bool by_qemu;		      /* `direct`: QEMU sends by itself, and its own rate counts */
	uint64_t qemu_rate;	      /* ram.mbps, in bytes per second */
};

/* All zero: nothing is known. Rates in bytes per second; 0: not known yet. */
struct pace {
	uint64_t data_rate;   /* how fast the other host accepts data */
	uint64_t memory_rate; /* how fast the first round processes memory, including zeros */
	/* in terms of sent_bytes: by then the last large run of zeros has left all buffers. 0: there was none, and the
	 * data were sent as fast as the connection allows. */
	uint64_t zeros_until;
	/* Private. */
	struct pace_sample data_since, memory_since[2]; /* the later sample replaces the earlier one */
	bool first_round_over;
};

void pace_update_migration_rates(struct pace *p, const struct pace_sample *s);
