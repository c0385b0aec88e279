#include "agent/core/backup_pace.h"

#define IDLE_PER_S 10 /* a guest with fewer requests does not need its disks */
#define WEIGHT 0.3    /* of the newest measurement */

static void backup_pace_smooth_io_rate(double *mean, double value)
{
	*mean = *mean > 0 ? *mean + WEIGHT * (value - *mean) : value;
}

/* Solves (work * working + rest * rested) / (work + rest) = share * rested for the rest. */
static uint32_t compute_backup_pause_ms(const struct backup_pace *p)
{
	double kept = p->rested > 0 ? p->working / p->rested : 1;
	double ms = BACKUP_PACE_WORK_MS * (BACKUP_PACE_SHARE - kept) / (1 - BACKUP_PACE_SHARE);

	if (ms < BACKUP_PACE_REST_MIN_MS)
		return BACKUP_PACE_REST_MIN_MS;
	return ms > BACKUP_PACE_REST_MAX_MS ? BACKUP_PACE_REST_MAX_MS : (uint32_t)ms;
}

uint32_t backup_pace_next_pause_ms(struct backup_pace *p, uint64_t requests, uint64_t now_ms)
{
	bool known = p->seen_ms && now_ms > p->seen_ms && requests >= p->requests;
	double rate = known ? (double)(requests - p->requests) * 1000 / (double)(now_ms - p->seen_ms) : 0;

	if (known)
		backup_pace_smooth_io_rate(p->resting ? &p->rested : &p->working, rate);
	p->seen_ms = now_ms;
	p->requests = requests;
	p->resting = !p->resting && rate >= IDLE_PER_S;
	return p->resting ? compute_backup_pause_ms(p) : 0;
}
