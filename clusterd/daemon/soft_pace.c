#include "clusterd/daemon/soft_pace.h"

#include "clusterd/daemon/soft_state.h"
#include "lib/base/fnv.h"
#include "lib/pb/pb.h"

#define TURNS 16

static uint64_t hash_domain_state(uint64_t hash, const Gantry__DomainReport *d)
{
	hash = fnv_add(fnv_add(hash, str_hash(d->uuid)), d->generation);
	hash = fnv_add(fnv_add(fnv_add(hash, d->state), (uint32_t)d->pid), str_hash(d->vnc));
	hash = fnv_add(fnv_add(hash, d->ready), d->still);
	for (size_t i = 0; i < d->n_guest_addresses; i++)
		hash = fnv_add(hash, str_hash(d->guest_addresses[i]));
	return hash;
}

static uint64_t hash_host_report_state(const Gantry__HostSoft *soft)
{
	uint64_t hash = fnv_add(fnv_add(1, soft->follows), soft->load != NULL);

	for (size_t i = 0; i < soft->n_domains; i++)
		hash = hash_domain_state(hash, soft->domains[i]);
	for (size_t i = 0; i < soft->n_pools; i++)
		hash = fnv_add(fnv_add(fnv_add(hash, str_hash(soft->pools[i]->name)), soft->pools[i]->checked),
			       soft->pools[i]->ok);
	for (size_t i = 0; i < soft->n_networks; i++)
		hash = fnv_add(fnv_add(hash, soft->networks[i]->number), soft->networks[i]->ok);
	return hash;
}

void soft_pace_pack_host_report_if_due(struct soft_pace *p, const Gantry__HostSoft *soft, size_t n_hosts,
				       uint64_t now_ms, struct buf *out)
{
	Gantry__HostSoft sent = GANTRY__HOST_SOFT__INIT;
	uint64_t shape = hash_host_report_state(soft);

	if (now_ms >= p->due_ms || shape != p->shape) {
		uint64_t every_ms = gantry__host_soft__get_packed_size(soft) * n_hosts * 1000 / SOFT_PACE_BYTES_PER_S;

		sent = *soft;
		sent.every_ms = (uint32_t)(every_ms < SOFT_STATE_EVERY_MAX_MS ? every_ms : SOFT_STATE_EVERY_MAX_MS);
		/* After a change that all hosts have reported at once, they take turns again. */
		p->due_ms = now_ms + sent.every_ms * (shape == p->shape ? TURNS : 1 + soft->node_id % TURNS) / TURNS;
		p->shape = shape;
		pb_pack(&sent, out);
	} else if (soft->n_progress || p->had_progress) {
		sent.node_id = soft->node_id;
		sent.progress_only = true;
		sent.progress = soft->progress;
		sent.n_progress = soft->n_progress;
		pb_pack(&sent, out);
	}
	p->had_progress = soft->n_progress > 0;
}
