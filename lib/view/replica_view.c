#include "lib/view/replica_view.h"

#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "lib/view/view_find.h"
#include "lib/base/buf.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pbjson.h"

#define CURRENT GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT

/* Returns what is wrong with the secondary replica, or NULL. */
static const char *secondary_fault_text(const Gantry__Volume *v)
{
	if (*sync_replica_set(v)->secondary->fault)
		return "failed";
	if (v->replica->state != CURRENT)
		return pbjson_enum_to_string(&gantry__secondary_state__descriptor, v->replica->state);
	return condition_find(v->conditions, v->n_conditions, CONDITION(REPLICA_DAMAGED)) ? "differs" : NULL;
}

char *replica_view_hosts_text(const Gantry__CtlModel *m, const Gantry__Volume *v)
{
	const Gantry__Pool *pool = view_find_pool(m, v->pool);
	bool failed = *sync_replica_set(v)->primary->fault;

	if (pool && pool->shared)
		return str_dup("all");
	if (!v->replica)
		return str_printf(failed ? "(%s: failed)" : "%s", v->host);
	if (!secondary_fault_text(v))
		return failed ? str_printf("%s (%s: failed)", v->replica->host, v->host)
			      : str_printf("%s, %s", v->host, v->replica->host);
	return str_printf(failed ? "(%s: failed) (%s: %s)" : "%s (%s: %s)", v->host, v->replica->host,
			  secondary_fault_text(v));
}

const Gantry__Volume *replica_view_find_degraded_volume(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = view_find_volume(m, d->spec->disks[i]->pool, d->spec->disks[i]->volume);

		if (v && !(v->replica && v->replica->state == CURRENT) &&
		    pool_is_replicated(view_find_pool(m, v->pool)))
			return v;
	}
	return NULL;
}

char *replica_view_degraded_text(const Gantry__Volume *v)
{
	if (!v->replica)
		return str_printf("its disk '%s/%s' is on %s alone: no other host could create a replica yet", v->pool,
				  v->name, v->host);
	return str_printf("its disk '%s/%s' is current on %s alone: the replica on %s is %s%s%s", v->pool, v->name,
			  v->host, v->replica->host,
			  pbjson_enum_to_string(&gantry__secondary_state__descriptor, v->replica->state),
			  v->replica->reason[0] != '\0' ? ": " : "", v->replica->reason);
}
