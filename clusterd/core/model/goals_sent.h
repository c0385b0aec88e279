/* The goals that the agent received last, to detect changes. Most commands change none, or those of one domain. So only
 * the goals of domains that a command has looked up are compared, unless more may have changed (model.touched_more). */
#pragma once

#include "clusterd/core/model/model.h"

struct goals_part {
	uint32_t domain; /* its id */
	size_t end;	 /* in `packed` */
};

/* {0}: nothing was sent yet. */
struct goals_sent {
	struct buf packed; /* without epoch and index: everything except the domains, followed by these */
	size_t domains;	   /* where the domains begin */
	struct goals_part *parts;
	size_t n_parts;
};

/* Returns the goals if they differ from those that were sent, and records them as sent; otherwise NULL. Clears the
 * model's marks. Owner: caller, model_borrowed_goals_free(). */
Gantry__AgentGoals *goals_sent_pack_if_changed(struct goals_sent *sent, struct model *m, const char *host);
/* Returns whether the domains' goals are those that were sent, regardless of the marks. For tests. */
bool goals_sent_are_in_sync(const struct goals_sent *sent, const struct model *m, const char *host);
void goals_sent_clear(struct goals_sent *sent);
