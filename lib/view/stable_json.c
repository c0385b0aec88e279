#include "lib/view/stable_json.h"

#include <string.h>

#include "lib/pb/pbjson.h"

const struct stable_object stable_objects[STABLE_KINDS] = {
	[STABLE_DOMAIN] = {"Domains",
			   {{"name"},
			    {"id"},
			    {"uuid", "spec.uuid"},
			    {"state"},
			    {"reason"},
			    {"reason_codes", "why.codes"},
			    {"state_since_ms"},
			    {"host"},
			    {"last_host"},
			    {"ha"},
			    {"start_order", "policy.order"},
			    {"project"},
			    {"labels"},
			    {"memory_bytes", "spec.memory_bytes"},
			    {"max_memory_bytes", "spec.max_memory_bytes"},
			    {"vcpus", "spec.vcpus"},
			    {"max_vcpus", "spec.max_vcpus"},
			    {"cpu_time_ns", "report.cpu_time_ns"},
			    {"vnc", "report.vnc"},
			    {"guest_addresses", "report.guest_addresses"},
			    {"addresses"},
			    {"macs"},
			    {"cpu_percent"},
			    {"last_backup_ms"},
			    {"protected", "spec.protected"},
			    {"starts"},
			    {"created_ms"},
			    {"up_since_ms"},
			    {"task", "task_id"},
			    {"data"},
			    {"data_cut"},
			    {"backups", NULL, STABLE_BACKUPS},
			    {"replica", NULL, STABLE_ASYNC_REPLICA},
			    {"conditions", NULL, STABLE_CONDITION},
			    {"run", NULL, STABLE_RUN}}},
	[STABLE_HOST] = {"Hosts",
			 {{"name"},
			  {"node_id"},
			  {"address"},
			  {"migration_address"},
			  {"links", NULL, STABLE_LINK},
			  {"state"},
			  {"reason", "state_reason"},
			  {"reason_codes", "why.codes"},
			  {"state_since_ms"},
			  {"mode"},
			  {"mode_reason"},
			  {"role"},
			  {"leader"},
			  {"agent_connected"},
			  {"memory_bytes"},
			  {"memory_free_bytes"},
			  {"cpus"},
			  {"cpus_busy"},
			  {"domains"},
			  {"accel"},
			  {"watchdog"},
			  {"lost_pools"},
			  {"lost_networks"},
			  {"dead_uplinks"},
			  {"qemu_version"},
			  {"probing"},
			  {"missing_components"},
			  {"conditions", NULL, STABLE_CONDITION},
			  {"version", "agent_version"},
			  {"labels"}}},
	[STABLE_LINK] = {"Cluster links", {{"host"}, {"link"}, {"address"}, {"state"}, {"reason"}}},
	[STABLE_TASK] = {"Tasks",
			 {{"id"},
			  {"kind"},
			  {"state"},
			  {"stage"},
			  {"reason"},
			  {"reason_codes", "why.codes"},
			  {"notes"},
			  {"retries"},
			  {"domain", "domain_name"},
			  {"volume"},
			  {"snapshot"},
			  {"repository"},
			  {"into"},
			  {"source"},
			  {"destination"},
			  {"created_ms"},
			  {"ended_ms"},
			  {"by", NULL, STABLE_ACTOR},
			  {"old_qemu"},
			  {"new_qemu"},
			  {"domain_uuid"},
			  {"import"},
			  {"clones", NULL, STABLE_CLONE},
			  {"steps", "selftest.steps", STABLE_SELFTEST_STEP},
			  {"progress", NULL, STABLE_PROGRESS},
			  {"figures", NULL, STABLE_FIGURES}}},
	[STABLE_PROGRESS] = {"Progress of a task",
			     {{"round"},
			      {"total_bytes"},
			      {"remaining_bytes"},
			      {"transferred_bytes"},
			      {"dirty_rate_bytes_per_s"},
			      {"throughput_bytes_per_s"},
			      {"elapsed_ms"},
			      {"expected_ms"},
			      {"downtime_ms"},
			      {"post_copy"},
			      {"note"}}},
	[STABLE_CLONE] = {"Clones of a task", {{"name"}, {"uuid"}, {"state"}, {"reason"}, {"host"}}},
	[STABLE_SELFTEST_STEP] = {"Steps of a self-test",
				  {{"action"}, {"state"}, {"host"}, {"pool"}, {"text"}, {"took_ms"}, {"downtime_ms"}}},
	[STABLE_FIGURES] = {"Figures of a migration",
			    {{"total_ms"},
			     {"downtime_ms"},
			     {"rounds"},
			     {"transferred_bytes"},
			     {"throughput_bytes_per_s"},
			     {"post_copy"},
			     {"prediction", NULL, STABLE_PREDICTION}}},
	[STABLE_PREDICTION] = {"Predicted figures", {{"total_ms"}, {"downtime_ms"}, {"rounds"}}},
	[STABLE_BACKUPS] = {"Backups of a domain",
			    {{"repository"}, {"plan"}, {"good_ms"}, {"tried_ms"}, {"reason"}, {"kept"}}},
	[STABLE_ASYNC_REPLICA] =
		{"Asynchronous replica of a domain",
		 {{"host"}, {"from"}, {"every_s"}, {"rpo_s"}, {"time_ms"}, {"reason"}, {"loss_ms"}, {"promoted"}}},
	[STABLE_RUN] = {"Run of a domain",
			{{"accel"},
			 {"qemu_version"},
			 {"machine"},
			 {"ram_bytes"},
			 {"shared_memory"},
			 {"free_page_reporting"},
			 {"cpu_model", "cpu.model"},
			 {"cpu_flags", "cpu.flags"},
			 {"cpu_level", "cpu.level"}}},
	[STABLE_CONDITION] = {"Conditions", {{"type"}, {"severity"}, {"message"}, {"remedy"}, {"since_ms"}}},
	[STABLE_EVENT] = {"Events",
			  {{"id"},
			   {"time_ms"},
			   {"severity"},
			   {"subject"},
			   {"kind"},
			   {"text"},
			   {"by", NULL, STABLE_ACTOR},
			   {"count"},
			   {"first_time_ms"},
			   {"first_id"}}},
	[STABLE_ACTOR] = {"Who did it", {{"user"}, {"token"}, {"address"}, {"via"}, {"host"}}},
	[STABLE_VOLUME] = {"Volumes",
			   {{"pool"},
			    {"name"},
			    {"format"},
			    {"size_bytes"},
			    {"state"},
			    {"reason"},
			    {"reason_codes", "why.codes"},
			    {"host"},
			    {"sha256"},
			    {"sha256_bytes"},
			    {"restoring_from", "backup.repository"},
			    {"replica_host", "replica.host"},
			    {"replica_state", "replica.state"},
			    {"replica_since_ms", "replica.since_ms"},
			    {"fault", "replica_set.primary.fault"},
			    {"replica_fault", "replica_set.secondary.fault"},
			    {"verified_ms", "replica_set.verified_ms"},
			    {"conditions", NULL, STABLE_CONDITION},
			    {"project"},
			    {"used_by"}}},
	[STABLE_POOL] = {"Pools",
			 {{"name"},
			  {"type"},
			  {"target"},
			  {"shared"},
			  {"replicas"},
			  {"provisioned_bytes"},
			  {"hosts", NULL, STABLE_POOL_HOST}}},
	[STABLE_NETWORK] = {"Networks",
			    {{"name"},
			     {"kind"},
			     {"gateway"},
			     {"hosts", NULL, STABLE_NETWORK_HOST},
			     {"members", NULL, STABLE_NETWORK_MEMBER}}},
	[STABLE_NETWORK_HOST] = {"A network on a host", {{"host"}, {"ok"}, {"reason"}}},
	[STABLE_NETWORK_MEMBER] = {"A NIC in a network", {{"domain"}, {"mac"}, {"ip"}}},
	[STABLE_USER] = {"Users", {{"name"}, {"roles"}, {"pam"}}},
	[STABLE_POOL_HOST] = {"A pool on a host", {{"host"}, {"ok"}, {"reason"}, {"capacity_bytes"}, {"free_bytes"}}},
};

/* Returns a nested value such as "report.vnc", or NULL. Borrowed. */
static json_t *find_json_by_path(const json_t *object, const char *path)
{
	for (;;) {
		size_t len = strcspn(path, ".");
		json_t *at = json_object_getn(object, path, len);

		if (!at || path[len] == '\0')
			return at;
		object = at;
		path += len + 1;
	}
}

static json_t *apply_api_schema_to_nested_json(enum stable_kind kind, json_t *value)
{
	json_t *list, *item;
	size_t i;

	if (!json_is_array(value))
		return stable_json_apply_api_schema(kind, json_incref(value));
	list = json_array();
	json_array_foreach (value, i, item)
		json_array_append_new(list, stable_json_apply_api_schema(kind, json_incref(item)));
	return list;
}

json_t *stable_json_api_object_from_pb(enum stable_kind kind, json_t *computed, const ProtobufCMessage *message)
{
	json_t *shown = json_is_object(computed) ? json_object() : json_null();

	for (const struct stable_key *k = stable_objects[kind].keys; json_is_object(computed) && k->key; k++) {
		const char *path = k->from ? k->from : k->key;
		json_t *value = json_incref(find_json_by_path(computed, path));

		if (!value && message)
			value = pbjson_from_field_path(message, path);
		if (value && k->inner != STABLE_DOMAIN)
			json_object_set_new_nocheck(shown, k->key, apply_api_schema_to_nested_json(k->inner, value));
		else
			json_object_set_nocheck(shown, k->key, value ? value : json_null());
		json_decref(value);
	}
	json_decref(computed);
	return shown;
}

json_t *stable_json_apply_api_schema(enum stable_kind kind, json_t *whole)
{
	return stable_json_api_object_from_pb(kind, whole, NULL);
}
