/* A host that reboots without having been fenced still owns its domains. Those with a start order are held there until
 * the leader admits them (manager_order.c), so that a cold start keeps the order as a failover does. */
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"

/* A power cut ends the domains of all hosts, but the model has each host's as running until that host reports. */
static void doubt_boots_of_predecessors(struct model_apply *a, const Gantry__Host *rebooted, uint32_t order)
{
	MODEL_EACH (i, a->m, MODEL_SET_ORDER) {
		const Gantry__Domain *d = a->s->domains[i];
		Gantry__Host *h =
			*d->host && !d->start_held && d->policy->order < order ? model_host(a->m, d->host) : NULL;

		if (h && h != rebooted && d->policy->order)
			h->boot_in_doubt = true;
	}
}

void model__hold_starts_after_reboot(struct model_apply *a, const Gantry__Host *h)
{
	uint32_t highest = 0;

	if (model_feature_level(a->m) < LEVEL_1_1)
		return;
	MODEL_EACH_ON (i, a->m, h->name) {
		Gantry__Domain *d = a->s->domains[i];

		if (!d->policy->order || d->disks_only || d->goal == GOAL(STOPPED))
			continue;
		d->start_held = true;
		d->ready = false;
		model__index_domain_changed(a->m, d);
		highest = d->policy->order > highest ? d->policy->order : highest;
	}
	if (highest)
		doubt_boots_of_predecessors(a, h, highest);
}

int model__domain_admit(struct model_apply *a, const Gantry__CmdDomainAdmit *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);

	if (!d || !d->start_held || d->generation != c->generation)
		return model__refuse(a, STATUS(RETRY), "the start of domain '%s' is not held", c->uuid);
	d->start_held = false;
	if (d->state == DOM(STARTING))
		KEEP_WHY(d, NULL);
	model__index_domain_changed(a->m, d);
	return 0;
}
