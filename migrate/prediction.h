/* Predicts a migration before it begins: pure. The guest is simulated round by round by its dirty curve, and
 * convergence.h decides as in the real migration. */
#pragma once

#include <stdint.h>

#include "migrate/convergence.h"
#include "migrate/dirty_curve.h"
#include "proto/model.pb-c.h"

struct prediction_input {
	uint64_t copy_bytes; /* memory that has to be copied: what the guest has touched and not returned */
	uint64_t empty_bytes,
		empty_bytes_per_s; /* the rest, which is scanned but not copied, and at what rate; 0: takes no time */
	struct dirty_curve curve;  /* how the guest writes to its memory */
	uint64_t bytes_per_s;	   /* rate at which data reach the other host */
	bool offline; /* the guest is paused meanwhile: it writes nothing, and the whole time is downtime */
	struct convergence_limits limits;
};

/* Predicts the duration and downtime of a migration. Returns NULL if the bandwidth or the size of the memory is not
 * known. Owner: caller. */
Gantry__MigrationPrediction *prediction_simulate_migration(const struct prediction_input *in);
