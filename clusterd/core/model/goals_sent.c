#include "clusterd/core/model/goals_sent.h"

#include <stdlib.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/base/sorted.h"

void goals_sent_clear(struct goals_sent *sent)
{
	buf_free(&sent->packed);
	free(sent->parts);
	*sent = (struct goals_sent){0};
}

static uint64_t sent_goal_domid_at(const void *list, size_t at)
{
	return ((const struct goals_part *)list)[at].domain;
}

/* Returns the position of the domain, or the number of all if it was not sent. */
static size_t sent_domain_goal_index(const struct goals_sent *sent, uint32_t domain)
{
	size_t at = sorted_lower_bound(sent->parts, sent->n_parts, sent_goal_domid_at, domain);

	return at < sent->n_parts && sent->parts[at].domain == domain ? at : sent->n_parts;
}

static size_t packed_goal_offset(const struct goals_sent *sent, size_t part)
{
	return part ? sent->parts[part - 1].end : sent->domains;
}

/* Returns the view that it has packed. before (or NULL): its goals are still right for the domains that no command has
 * looked up. */
static Gantry__AgentGoals *pack_agent_goals(const struct model *m, const char *host, const struct goals_sent *before,
					    struct goals_sent *ret)
{
	Gantry__AgentGoals *goals = model_borrow_agent_goals(m, host, 0, 0);
	size_t n = goals->n_domains, at = 0;

	*ret = (struct goals_sent){.parts = mem_alloc((n + 1) * sizeof(*ret->parts)), .n_parts = n};
	if (before)
		buf_reserve(&ret->packed, before->packed.len);
	goals->n_domains = 0;
	pb_pack(goals, &ret->packed);
	goals->n_domains = n;
	ret->domains = ret->packed.len;
	for (size_t i = 0; i < n; i++, at++) {
		uint32_t id = goals->domains[i]->domid;
		size_t part = before ? sent_domain_goal_index(before, id) : 0;

		at = model_next_domain_on_host(m, host, at);
		if (before && part < before->n_parts && model_next_index_in_subset(m, MODEL_SET_NEW_TO_GOALS, at) != at)
			buf_append(&ret->packed, before->packed.data + packed_goal_offset(before, part),
				   before->parts[part].end - packed_goal_offset(before, part));
		else
			pb_pack(goals->domains[i], &ret->packed);
		ret->parts[i] = (struct goals_part){id, ret->packed.len};
	}
	return goals;
}

static bool packed_goals_equal(const struct goals_sent *a, const struct goals_sent *b)
{
	if (a->packed.len != b->packed.len || a->domains != b->domains || a->n_parts != b->n_parts ||
	    (a->packed.len && memcmp(a->packed.data, b->packed.data, a->packed.len) != 0))
		return false;
	for (size_t i = 0; i < a->n_parts; i++)
		if (a->parts[i].domain != b->parts[i].domain || a->parts[i].end != b->parts[i].end)
			return false;
	return true;
}

static bool has_domain_goal_changed(const struct goals_sent *sent, const struct model *m, const char *host,
				    const Gantry__Domain *d)
{
	size_t part = sent_domain_goal_index(sent, d->id), begin;
	bool here = model_str_equal(d->host, host), changed;
	struct buf packed = {0};
	Gantry__DomainGoal goal;

	if (!here || part == sent->n_parts)
		return here || part < sent->n_parts;
	begin = packed_goal_offset(sent, part);
	model__build_domain_goal(m, d, &goal);
	pb_pack(&goal, &packed);
	free(goal.overlays);
	changed = packed.len != sent->parts[part].end - begin ||
		  (packed.len && memcmp(packed.data, sent->packed.data + begin, packed.len) != 0);
	buf_free(&packed);
	return changed;
}

static bool agent_goals_may_have_changed(const struct goals_sent *sent, const struct model *m, const char *host)
{
	if (!sent->packed.data || m->touched_more)
		return true;
	MODEL_EACH (i, m, MODEL_SET_NEW_TO_GOALS)
		if (has_domain_goal_changed(sent, m, host, m->state->domains[i]))
			return true;
	return false;
}

Gantry__AgentGoals *goals_sent_pack_if_changed(struct goals_sent *sent, struct model *m, const char *host)
{
	Gantry__AgentGoals *goals = NULL;
	struct goals_sent now = {0};

	if (agent_goals_may_have_changed(sent, m, host))
		goals = pack_agent_goals(m, host, m->touched_more ? NULL : sent, &now);
	m->touched_more = false;
	model_clear_dirty_set(m, MODEL_SET_NEW_TO_GOALS);
	if (!goals)
		return NULL;
	if (sent->packed.data && packed_goals_equal(sent, &now)) {
		goals_sent_clear(&now);
		model_borrowed_goals_free(goals);
		return NULL;
	}
	goals_sent_clear(sent);
	*sent = now;
	goals->epoch = m->state->applied_epoch;
	goals->index = m->state->applied_index;
	return goals;
}

bool goals_sent_are_in_sync(const struct goals_sent *sent, const struct model *m, const char *host)
{
	struct goals_sent now;
	bool right;

	model_borrowed_goals_free(pack_agent_goals(m, host, NULL, &now));
	right = packed_goals_equal(sent, &now);
	goals_sent_clear(&now);
	return right;
}
