#include "clusterd/daemon/api/metrics_only.h"

#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* Only these fields are sent. New fields are left out until they are added here. */
static const struct {
	const ProtobufCMessageDescriptor *kind;
	const char *fields[12];
} shown[] = {
	{&gantry__ctl_model__descriptor, {"model", "quorate", "soft", "host", "last"}},
	{&gantry__model_place__descriptor, {"kind", "id", "pool", "name"}},
	{&gantry__cluster_model__descriptor,
	 {"format", "applied_index", "cluster_name", "ha", "migrated", "hosts", "pools", "volumes", "domains", "tasks",
	  "repositories", "projects"}},
	{&gantry__project__descriptor, {"name", "usage"}},
	{&gantry__quota_usage__descriptor, {"resource", "used", "limit", "unlimited"}},
	{&gantry__repository__descriptor, {"name", "status"}},
	{&gantry__repository_status__descriptor, {"conditions"}},
	{&gantry__condition__descriptor, {"type"}},
	{&gantry__ha_state__descriptor, {"disarmed"}},
	{&gantry__migration_totals__descriptor,
	 {"done", "failed", "cancelled", "transferred_bytes", "total_ms", "downtime_ms", "predicted",
	  "predicted_total_ms", "predicted_actual_total_ms", "predicted_downtime_ms", "predicted_actual_downtime_ms"}},
	{&gantry__host__descriptor, {"node_id", "name", "state", "memory_bytes", "conditions"}},
	{&gantry__pool__descriptor, {"name"}},
	{&gantry__volume__descriptor, {"pool", "name", "size_bytes", "conditions"}},
	{&gantry__domain__descriptor,
	 {"id", "spec", "host", "generation", "state", "starts", "objective", "restore_test", "conditions"}},
	{&gantry__restore_test__descriptor, {"good_ms", "took_ms"}},
	{&gantry__domain_spec__descriptor, {"name", "uuid", "memory_bytes"}},
	{&gantry__task__descriptor, {"id", "kind", "state"}},
	{&gantry__host_soft__descriptor, {"node_id", "memory_free_bytes", "domains", "pools"}},
	{&gantry__domain_report__descriptor, {"uuid", "generation", "cpu_time_ns"}},
	{&gantry__pool_report__descriptor, {"name", "ok", "checked", "capacity_bytes", "free_bytes"}},
};

static bool is_metrics_field(const ProtobufCMessageDescriptor *kind, const char *field)
{
	for (size_t i = 0; i < ARRAY_SIZE(shown); i++)
		for (size_t k = 0; shown[i].kind == kind && k < ARRAY_SIZE(shown[i].fields); k++)
			if (shown[i].fields[k] && strcmp(shown[i].fields[k], field) == 0)
				return true;
	return false;
}

static void strip_message_for_metrics(ProtobufCMessage *m);

static void strip_submessages_for_metrics(ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	char *at = (char *)m + f->offset;
	bool many = f->label == PROTOBUF_C_LABEL_REPEATED;
	size_t n = many ? *(const size_t *)((const char *)m + f->quantifier_offset) : 1;
	ProtobufCMessage **items = many ? *(ProtobufCMessage ***)at : (ProtobufCMessage **)at;

	for (size_t i = 0; f->type == PROTOBUF_C_TYPE_MESSAGE && i < n; i++)
		if (items[i])
			strip_message_for_metrics(items[i]);
}

static void strip_message_for_metrics(ProtobufCMessage *m)
{
	ProtobufCMessage *rest = mem_alloc(m->descriptor->sizeof_message);

	protobuf_c_message_init(m->descriptor, rest);
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

		if (is_metrics_field(m->descriptor, f->name))
			strip_submessages_for_metrics(m, f);
		else
			pb_field_swap(m, rest, f);
	}
	protobuf_c_message_free_unpacked(rest, NULL);
}

void metrics_strip_unused_fields(Gantry__CtlModel *m)
{
	strip_message_for_metrics(&m->base);
}

bool metrics_uses_object_kind(Gantry__ModelKind kind)
{
	return kind != GANTRY__MODEL_KIND__MODEL_KIND_IMAGE && kind != GANTRY__MODEL_KIND__MODEL_KIND_SNAPSHOT &&
	       kind != GANTRY__MODEL_KIND__MODEL_KIND_EVENT;
}
