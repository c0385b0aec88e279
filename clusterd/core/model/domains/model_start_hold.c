/* A host that reboots without having been fenced still owns its domains. Those with a start order are held there until
 * the leader admits them (manager_order.c), so that a cold start keeps the order as a failover does. */
#include "clusterd/core/model/domains/domains_internal.h"

int model__domain_admit(struct model_apply *a, const Gantry__CmdDomainAdmit *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);

	if (!d || !d->start_held || d->generation != c->generation)
		return model__refuse(a, STATUS(RETRY), "the start of domain '%s' is not held", c->uuid);
	d->start_held = false;
	model__index_domain_changed(a->m, d);
	return 0;
}
