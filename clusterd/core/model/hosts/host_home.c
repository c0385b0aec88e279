/* A domain that a drain has moved keeps its former host as its home, until it is moved back or that is called off. */
#include "clusterd/core/model/hosts/hosts_internal.h"

void model__clear_home_host(struct model_apply *a, const char *host)
{
	for (size_t i = 0; i < a->s->n_domains; i++)
		if (!model_str_empty(a->s->domains[i]->home) && model_str_equal(a->s->domains[i]->home, host))
			pb_set_string(&a->s->domains[i]->home, NULL);
}

int model__domain_cancel_return(struct model_apply *a, const Gantry__CmdDomainCancelReturn *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);

	if (!d || model_str_empty(d->home))
		return model__refuse(a, STATUS(RETRY), "domain '%s' has left no host for a time", c->uuid);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-settled",
			 "%s stays on %s, and is not moved back to %s: %s", d->spec->name, d->host, d->home, c->reason);
	pb_set_string(&d->home, NULL);
	return 0;
}
