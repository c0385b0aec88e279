/* Checks whether the pools have capacity for full clones: each clone may fit alone, but not all together. The free
 * space is not in the log, so it is checked here, for requests of clients, and not when the command is applied. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/daemon/api/api_internal.h"

/* Returns the largest free space that a host reports, as the hosts' local pools differ. Returns UINT64_MAX if no
 * host reports any. */
static uint64_t pool_available_bytes(const struct soft_state *soft, const Gantry__Pool *p)
{
	bool known = false;
	uint64_t most = 0;

	for (size_t i = 0; i < soft->n; i++) {
		const Gantry__PoolReport *report = derived_host_pool_report(soft->hosts[i].soft, p);

		if (!report || !report->ok)
			continue;
		known = true;
		most = report->free_bytes > most ? report->free_bytes : most;
	}
	return known ? most : UINT64_MAX;
}

/* Returns the space that a clone needs at least. Copies of qcow2 files are not counted: only their used part is
 * copied, and its size is unknown. */
static uint64_t min_clone_bytes_in_pool(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Pool *p)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		const Gantry__Volume *v = derived_is_disk_writable(disk) && strcmp(disk->pool, p->name) == 0
						  ? model_volume(m, disk->pool, disk->volume)
						  : NULL;

		if (v && (pool_kind_is_block(p) || v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW))
			bytes += v->size_bytes;
	}
	return bytes;
}

int api__check_clone_space(const struct api *api, const Gantry__CmdDomainClone *c, struct err *err)
{
	const struct model *m = api->ops.model(api->data);
	const Gantry__Domain *source = model_domain(m, c->source);

	/* The model refuses invalid commands and answers repeated ones. Linked clones need no capacity. */
	if (!source || !c->n_clones || model_domain(m, c->clones[0]->name) || (source->is_template && !c->full))
		return 0;
	for (size_t i = 0; i < m->state->n_pools; i++) {
		const Gantry__Pool *p = m->state->pools[i];
		uint64_t need = c->n_clones * min_clone_bytes_in_pool(m, source->spec, p),
			 available = need ? pool_available_bytes(api->ops.soft(api->data), p) : 0;

		if (need > available)
			return err_set_status(err, ENOSPC, STATUS(CONSTRAINT),
					      "%zu whole cop%s of '%s' need%s %" PRIu64 " MiB in pool '%s', which has "
					      "%" PRIu64
					      " MiB free: make fewer, or free some space there; a template's clones "
					      "take only what differs from it",
					      c->n_clones, c->n_clones == 1 ? "y" : "ies", source->spec->name,
					      c->n_clones == 1 ? "s" : "", need >> 20, p->name, available >> 20);
	}
	return 0;
}
