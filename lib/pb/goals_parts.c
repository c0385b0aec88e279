#include "lib/pb/goals_parts.h"

#include <errno.h>

#include "lib/base/limits.h"

bool goals_parts_next_message_fragment(const struct buf *packed, size_t *at, Gantry__GoalsPart *ret)
{
	size_t left = packed->len - *at;

	if (left == 0)
		return false;
	gantry__goals_part__init(ret);
	ret->at = *at;
	ret->whole_bytes = packed->len;
	ret->data.data = packed->data + *at;
	ret->data.len = left < LIMIT_GOALS_PART_BYTES ? left : LIMIT_GOALS_PART_BYTES;
	*at += ret->data.len;
	return true;
}

int goals_parts_reassemble_message(struct goals_parts *parts, const Gantry__GoalsPart *part, Gantry__AgentGoals **ret,
				   struct err *err)
{
	*ret = NULL;
	if (part->at == 0) {
		goals_parts_free_reassembly_buffer(parts);
		parts->whole_bytes = part->whole_bytes;
	}
	if (part->at != parts->bytes.len || part->whole_bytes != parts->whole_bytes ||
	    part->whole_bytes > LIMIT_GOALS_BYTES || part->data.len == 0 ||
	    part->data.len > part->whole_bytes - part->at) {
		goals_parts_free_reassembly_buffer(parts);
		return err_set(err, EINVAL, "a part of the goals does not continue the previous one");
	}
	buf_append(&parts->bytes, part->data.data, part->data.len);
	if (parts->bytes.len < parts->whole_bytes)
		return 0;
	*ret = gantry__agent_goals__unpack(NULL, parts->bytes.len, parts->bytes.data);
	goals_parts_free_reassembly_buffer(parts);
	return *ret ? 0 : err_set(err, EINVAL, "the parts of the goals are not valid goals");
}

void goals_parts_free_reassembly_buffer(struct goals_parts *parts)
{
	buf_free(&parts->bytes);
	parts->whole_bytes = 0;
}
