/* The feature levels (lib/cluster/feature_level.h) that the hosts support. Members send theirs with each message; for
 * hosts that are off the model has the last one. The host's agent must support the level, too. */
#include "clusterd/core/member/node_internal.h"

static uint32_t host_max_feature_level(const struct node *n, const Gantry__Host *h)
{
	uint32_t recorded = h->level ? h->level : model_feature_level(&n->model), here = 0;

	if (h->node_id == n->node_id)
		here = model_max_feature_level(&n->model);
	else if (n->clog)
		here = clog_member_feature_level(n->clog, h->node_id);
	return here && here < recorded ? here : recorded;
}

uint32_t node__next_feature_level(const struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	uint32_t all = model_max_feature_level(&n->model);

	for (size_t i = 0; i < s->n_hosts; i++) {
		uint32_t level = host_max_feature_level(n, s->hosts[i]);

		if (s->hosts[i]->given_up)
			continue;
		if (MUTANT(level_without_the_absent) && s->hosts[i]->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			continue;
		all = level < all ? level : all;
	}
	return s->n_hosts && all > model_feature_level(&n->model) ? all : 0;
}

const char *node_list_hosts_below_level(const struct node *n, uint32_t level, struct buf *out)
{
	const Gantry__ClusterModel *s = n->model.state;

	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];
		uint32_t max_level = host_max_feature_level(n, h);

		if (max_level >= level || h->given_up)
			continue;
		if (out->len)
			buf_printf(out, ", ");
		if (h->agent_version[0])
			buf_printf(out, "%s runs %s", h->name, feature_level_first_release(max_level));
		else
			buf_printf(out, "%s was never seen", h->name);
	}
	return buf_str(out);
}
