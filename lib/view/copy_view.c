#include "lib/view/copy_view.h"

#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "lib/view/view_find.h"
#include "lib/base/buf.h"
#include "lib/pb/pbjson.h"

#define CURRENT GANTRY__COPY_STATE__COPY_STATE_CURRENT

char *copy_view_hosts(const Gantry__CtlModel *m, const Gantry__Volume *v)
{
	const Gantry__Pool *pool = view_pool(m, v->pool);

	if (pool && pool->shared)
		return str_dup("all");
	if (!v->copy)
		return str_dup(v->host);
	if (v->copy->state == CURRENT)
		return str_printf("%s, %s", v->host, v->copy->host);
	return str_printf("%s (%s: %s)", v->host, v->copy->host,
			  pbjson_enum_word(&gantry__copy_state__descriptor, v->copy->state));
}

const Gantry__Volume *copy_view_lone(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->model->n_volumes; i++) {
		const Gantry__Volume *v = m->model->volumes[i];

		if (!(v->copy && v->copy->state == CURRENT) && derived_disk_of(d->spec, v) &&
		    pool_has_copies(view_pool(m, v->pool)))
			return v;
	}
	return NULL;
}

char *copy_view_lone_text(const Gantry__Volume *v)
{
	if (!v->copy)
		return str_printf("its disk '%s/%s' is on %s alone: no other host could create a copy yet", v->pool,
				  v->name, v->host);
	return str_printf("its disk '%s/%s' is current on %s alone: the copy on %s is %s%s%s", v->pool, v->name,
			  v->host, v->copy->host, pbjson_enum_word(&gantry__copy_state__descriptor, v->copy->state),
			  v->copy->reason[0] != '\0' ? ": " : "", v->copy->reason);
}
