#include "clusterd/core/model/domains/memory_demand.h"

#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/cluster/guest/domain_memory.h"
#include "lib/cluster/feature_level.h"

uint64_t memory_demand_of_guest(const struct model *m, const Gantry__DomainSpec *spec, bool ballooned)
{
	return ballooned || model_feature_level(m) < LEVEL_1_1 ? spec->memory_bytes : domain_memory_max(spec);
}

uint64_t memory_demand_overhead(const Gantry__DomainSpec *spec)
{
	return spec->huge_pages ? 0 : domain_memory_overhead(spec);
}

uint64_t memory_demand_on_host(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
			       bool ballooned)
{
	return memory_demand_of_guest(m, spec, ballooned) + (h->counts_overhead ? memory_demand_overhead(spec) : 0);
}

bool memory_demand_is_ballooned(const struct model *m, const Gantry__Domain *d, uint64_t balloon_bytes)
{
	/* Memory that is being added is counted already. */
	const Gantry__DomainSpec *goal =
		d->change && d->change->memory_bytes > d->spec->memory_bytes ? d->change : d->spec;

	if (!balloon_bytes || model_feature_level(m) < LEVEL_1_1)
		return d->ballooned;
	/* A migration or a save allocates all of a shared memory, also what is in the balloon. */
	return domain_memory_balloon_obeys(goal, balloon_bytes) && !(d->run && d->run->shared_memory);
}

bool memory_demand_can_fall_back(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);
	bool boots = !task || task->kind == GANTRY__TASK_KIND__TASK_KIND_FAILOVER || task->with_host;

	if (model_saved_image_to_restore(m, d) || model_saved_image_of_domain(m, d))
		return false;
	return d->former_size || (boots && memory_demand_of_guest(m, d->spec, false) > d->spec->memory_bytes);
}
