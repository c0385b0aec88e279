/* How large the device below a qcow2 image must be: pure. A device begins small and is extended before the guest has
 * filled it: by what the guest writes during one extension, plus one step. */
#pragma once

#include <stdint.h>

/* One disk of a running QEMU. All zero: nothing is known about it yet. */
struct disk_growth {
	uint64_t seen_ms;   /* time of the last look */
	uint64_t end_bytes; /* end of the farthest write at that time */
	uint64_t rate;	    /* how fast that end moves, in bytes per second */
	uint64_t takes_ms;  /* how long an extension takes, as measured */
};
struct disk_capacity {
	uint64_t device_bytes;
	uint64_t end_bytes; /* end of the farthest write since QEMU opened the disk; device_bytes if a write found no
			       capacity */
	bool scarce;	    /* the pool could not provide the last extension: ask for as little as possible */
};
struct disk_plan {
	uint64_t grow_to;   /* 0: the device is large enough for now */
	uint64_t report_at; /* look again when the guest writes beyond this offset */
};

struct disk_plan disk_growth_plan_extension(struct disk_growth *g, const struct disk_capacity *capacity,
					    uint64_t now_ms);
void disk_growth_record_extend_time(struct disk_growth *g, uint64_t ms);
