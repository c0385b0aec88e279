#include "clusterd/daemon/soft_state.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/base/sorted.h"
#include "lib/pb/pb.h"

static uint64_t host_report_node_id_at_index(const void *list, size_t at)
{
	return ((const struct soft_host *)list)[at].soft->node_id;
}

/* Returns where the host's report is, or belongs. */
static size_t host_report_position(const struct soft_state *s, uint32_t node_id)
{
	return sorted_lower_bound(s->hosts, s->n, host_report_node_id_at_index, node_id);
}

static struct soft_host *find_host_report(const struct soft_state *s, uint32_t node_id)
{
	size_t i = host_report_position(s, node_id);

	return i < s->n && s->hosts[i].soft->node_id == node_id ? &s->hosts[i] : NULL;
}

static struct soft_host *insert_host_report(struct soft_state *s, uint32_t node_id)
{
	size_t i = host_report_position(s, node_id);

	s->hosts = mem_realloc(s->hosts, (s->n + 1) * sizeof(*s->hosts));
	memmove(s->hosts + i + 1, s->hosts + i, (s->n++ - i) * sizeof(*s->hosts));
	s->hosts[i] = (struct soft_host){0};
	return &s->hosts[i];
}

/* One lost report of a worker is no reason to drop the one before. */
static uint64_t host_report_ttl_ms(const Gantry__HostSoft *soft)
{
	return SOFT_STATE_KEPT_MS +
	       2 * (soft->every_ms < SOFT_STATE_EVERY_MAX_MS ? soft->every_ms : SOFT_STATE_EVERY_MAX_MS);
}

bool soft_state_store_host_report(struct soft_state *s, uint32_t sender, const uint8_t *data, size_t len,
				  uint64_t now_ms, uint64_t wall_ms)
{
	Gantry__HostSoft *soft = pb_unpack_bounded(&gantry__host_soft__descriptor, len, data), *old;
	struct soft_host *h = find_host_report(s, sender);

	if (!soft || soft->node_id != sender || (!h && (soft->progress_only || s->n == LIMIT_HOSTS))) {
		gantry__host_soft__free_unpacked(soft, NULL);
		return false;
	}
	if (soft->progress_only) {
		pb_field_swap(h->soft, soft,
			      protobuf_c_message_descriptor_get_field_by_name(soft->base.descriptor, "progress"));
		old = soft;
	} else {
		h = h ?: insert_host_report(s, sender);
		old = h->soft;
		soft->heard_ms = wall_ms;
		*h = (struct soft_host){
			.soft = soft, .received_ms = now_ms, .outdated_ms = now_ms + host_report_ttl_ms(soft)};
	}
	gantry__host_soft__free_unpacked(old, NULL);
	s->changed = true;
	return true;
}

bool soft_state_expire_host_reports(struct soft_state *s, uint64_t now_ms)
{
	size_t kept = 0;
	bool changed;

	if (s->table_due_ms && now_ms >= s->table_due_ms)
		soft_state_on_all_reports_received(s);
	for (size_t i = 0; i < s->n; i++) {
		if (now_ms >= s->hosts[i].outdated_ms)
			gantry__host_soft__free_unpacked(s->hosts[i].soft, NULL);
		else
			s->hosts[kept++] = s->hosts[i];
	}
	changed = s->changed || kept < s->n;
	s->n = kept;
	s->changed = false;
	return changed;
}

void soft_state_pack_host_report(const struct soft_state *s, size_t i, uint64_t now_ms, struct buf *out)
{
	Gantry__HostSoft soft = *s->hosts[i].soft;

	/* The receiver compares this clock with its own. */
	if (soft.clock_ms)
		soft.clock_ms += now_ms - s->hosts[i].received_ms;
	pb_pack(&soft, out);
}

bool soft_state_subscribe_reports(struct soft_state *s, uint64_t now_ms, uint64_t for_ms)
{
	if (now_ms >= s->listens_until_ms)
		s->table_due_ms = now_ms + SOFT_STATE_TABLE_MS;
	s->listens_until_ms = now_ms + for_ms;
	return !s->table_due_ms;
}

void soft_state_on_all_reports_received(struct soft_state *s)
{
	s->table_due_ms = 0;
	s->changed = true;
}

const Gantry__HostSoft *soft_state_host_report(const struct soft_state *s, uint32_t node_id)
{
	const struct soft_host *h = find_host_report(s, node_id);

	return h ? h->soft : NULL;
}

Gantry__MigrationProgress *soft_state_task_progress(const struct soft_state *s, uint32_t node_id, uint64_t task_id)
{
	const Gantry__HostSoft *soft = soft_state_host_report(s, node_id);

	for (size_t i = 0; soft && i < soft->n_progress; i++)
		if (soft->progress[i]->task_id == task_id)
			return soft->progress[i];
	return NULL;
}

void soft_state_free(struct soft_state *s)
{
	for (size_t i = 0; i < s->n; i++)
		gantry__host_soft__free_unpacked(s->hosts[i].soft, NULL);
	free(s->hosts);
	*s = (struct soft_state){0};
}
