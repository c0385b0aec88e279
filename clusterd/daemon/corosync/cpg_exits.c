#include "clusterd/daemon/corosync/cpg_exits.h"

#include "lib/cluster/host/node_ids.h"

static void expire_clean_cpg_leaves(struct cpg_exits *e, uint64_t now_ms)
{
	size_t n = 0;

	for (size_t i = 0; i < e->n; i++)
		if (now_ms - e->list[i].ms < CPG_EXITS_MS)
			e->list[n++] = e->list[i];
	e->n = n;
}

void cpg_exits_record_clean_leave(struct cpg_exits *e, uint32_t node, uint64_t now_ms)
{
	expire_clean_cpg_leaves(e, now_ms);
	if (e->n == LIMIT_MEMBERS)
		return;
	e->list[e->n].node = node;
	e->list[e->n++].ms = now_ms;
}

size_t cpg_exits_find_clean_ring_leaves(struct cpg_exits *e, const uint32_t *members, size_t n, uint64_t now_ms,
					uint32_t *ret)
{
	size_t n_ret = 0, kept = 0;

	expire_clean_cpg_leaves(e, now_ms);
	for (size_t i = 0; i < e->n; i++) {
		if (node_ids_contain(members, n, e->list[i].node))
			e->list[kept++] = e->list[i];
		else if (!node_ids_contain(ret, n_ret, e->list[i].node))
			ret[n_ret++] = e->list[i].node;
	}
	e->n = kept;
	return n_ret;
}
