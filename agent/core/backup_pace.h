/* When a backup rests for the sake of its guest: pure. A backup shares QEMU, the disks and the processors with the
 * guest, and only a measurement tells what that costs. So it works for a second and then rests, and the guest's disk
 * requests are counted in both. The rests are as long as the guest needs to keep BACKUP_PACE_SHARE of its rate. */
#pragma once

#include <stdint.h>

#define BACKUP_PACE_SHARE 0.92
#define BACKUP_PACE_WORK_MS 1000
#define BACKUP_PACE_REST_MIN_MS 300  /* enough to measure */
#define BACKUP_PACE_REST_MAX_MS 7000 /* so a backup takes at most eight times as long */

/* One backup. All zero: it has just begun. */
struct backup_pace {
	uint64_t seen_ms, requests; /* of the last look */
	bool resting;		    /* since then */
	double working, rested;	    /* moving averages of the guest's requests per second; 0: not known */
};

/* requests: all that the guest's disks have completed. Returns for how many milliseconds the backup has to rest; the
 * next look is due then. 0: it works, and the next look is due in BACKUP_PACE_WORK_MS. */
uint32_t backup_pace_next_pause_ms(struct backup_pace *p, uint64_t requests, uint64_t now_ms);
