/* The planner's answers about running domains: destinations of migrations and the data for balancing. */
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/model_internal.h"

const Gantry__HostSoft *planner_host_load(const struct planner_loads *loads, const Gantry__Host *h)
{
	for (size_t i = 0; i < loads->n; i++)
		if (loads->hosts[i]->node_id == h->node_id)
			return loads->hosts[i];
	return NULL;
}

bool planner_has_load_data(const struct model *m, const struct planner_loads *loads)
{
	uint64_t warmup_s = SETTING(m->state, BALANCE_WARMUP);
	size_t missing = 0;

	for (size_t i = 0; i < m->state->n_hosts; i++)
		missing += m->state->hosts[i]->state == HOST(ONLINE);
	for (size_t i = 0; i < loads->n; i++) {
		const Gantry__HostSoft *soft = loads->hosts[i];
		const Gantry__Host *h = model_host_by_node_id(m, soft->node_id);

		missing -= h && h->state == HOST(ONLINE) && soft->load && soft->load->measured_s >= warmup_s;
	}
	return !missing;
}

struct sched_balance planner_balance_policy(const struct model *m)
{
	struct sched_balance how = sched_balance_default;

	how.rest_s = (uint32_t)SETTING(m->state, BALANCE_REST);
	how.parallel = (unsigned)SETTING(m->state, BALANCE_AT_ONCE);
	return how;
}

const Gantry__Host *planner_migration_destination(struct planner *p, const Gantry__Domain *d, struct buf *ret_reason)
{
	const struct planner_request request = {.live = true};

	return planner_choose_migration_host(p, d, request, ret_reason);
}

bool planner_fill_migration_target(struct planner *p, const Gantry__Domain *d, Gantry__CmdMigrateStart *c,
				   struct buf *ret_refusal)
{
	struct buf why = {0};
	const Gantry__Host *h = planner_migration_destination(p, d, &why);

	if (h) {
		pb_set_string(&c->destination, h->name);
		pb_set_string(&c->why, buf_str(&why));
	} else {
		buf_printf(ret_refusal, "no other host can run domain '%s': %s", d->spec->name, buf_str(&why));
	}
	buf_free(&why);
	return h;
}
