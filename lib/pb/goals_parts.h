/* Splits an agent's goals, which may be larger than a frame. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/agent.pb-c.h"

/* Returns the next part of packed goals, from *at on, or false at the end. data points into `packed`. */
bool goals_parts_next_message_fragment(const struct buf *packed, size_t *at, Gantry__GoalsPart *ret);

struct goals_parts {
	struct buf bytes; /* the parts received so far */
	uint64_t whole_bytes;
};

/* Adds a part of the goals. *ret: the goals after the last part (owner: caller), otherwise NULL. If a part does not
 * continue the previous ones, it returns -EINVAL and drops all parts. */
int goals_parts_reassemble_message(struct goals_parts *parts, const Gantry__GoalsPart *part, Gantry__AgentGoals **ret,
				   struct err *err);
void goals_parts_free_reassembly_buffer(struct goals_parts *parts);
