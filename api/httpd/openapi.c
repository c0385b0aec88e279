#include "api/httpd/openapi.h"

#include <stdio.h>
#include <string.h>

#include "lib/cluster/image_location.h"
#include "lib/cluster/settings.h"
#include "lib/view/usage_view.h"
#include "api/httpd/response_schemas.h"
#include "api/httpd/object_patch.h"
#include "api/httpd/routes.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/fields.h"

/* ---- types ------------------------------------------------------------------- */

static json_t *openapi_schema_from_protobuf(json_t *schemas, const ProtobufCMessageDescriptor *d);

static json_t *openapi_nullable_schema(json_t *schema)
{
	return json_pack("{s:[o, {s:s}]}", "anyOf", schema, "type", "null");
}

static json_t *openapi_enum_schema(const ProtobufCEnumDescriptor *d)
{
	json_t *names = json_array();

	for (unsigned i = 0; i < d->n_values; i++)
		json_array_append_new(names, json_string(pbjson_enum_to_string(d, d->values[i].value)));
	return json_pack("{s:s, s:o}", "type", "string", "enum", names);
}

static json_t *openapi_value_schema(json_t *schemas, const ProtobufCFieldDescriptor *f)
{
	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		return json_pack("{s:s}", "type", "string");
	case PROTOBUF_C_TYPE_BOOL:
		return json_pack("{s:s}", "type", "boolean");
	case PROTOBUF_C_TYPE_DOUBLE:
	case PROTOBUF_C_TYPE_FLOAT:
		return json_pack("{s:s}", "type", "number");
	case PROTOBUF_C_TYPE_BYTES:
		return json_pack("{s:s, s:s, s:b}", "type", "string", "description", "hexadecimal digits", "writeOnly",
				 true);
	case PROTOBUF_C_TYPE_ENUM:
		return openapi_enum_schema(f->descriptor);
	case PROTOBUF_C_TYPE_MESSAGE:
		return openapi_schema_from_protobuf(schemas, f->descriptor);
	default:
		return json_pack("{s:s}", "type", "integer");
	}
}

static json_t *openapi_field_schema(json_t *schemas, const ProtobufCMessageDescriptor *message,
				    const ProtobufCFieldDescriptor *f)
{
	const struct spec_field *field = spec_field_at_offset(message, f->offset);
	json_t *value = openapi_value_schema(schemas, f);

	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		value = json_pack("{s:s, s:o}", "type", "array", "items", value);
	else if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		value = openapi_nullable_schema(value);
	if (field && field->description)
		json_object_set_new(value, "description",
				    json_sprintf("%s (xl.cfg: %s)", field->description, field->key));
	return value;
}

/* Returns a reference to the schema of a message, and adds the schema itself once. The recursion ends because no
 * message contains itself. */
static json_t *openapi_schema_from_protobuf(json_t *schemas, const ProtobufCMessageDescriptor *d)
{
	json_t *properties;

	if (!json_object_get(schemas, d->short_name)) {
		properties = json_object();
		for (unsigned i = 0; i < d->n_fields; i++) {
			const ProtobufCFieldDescriptor *f = &d->fields[i];

			json_object_set_new(properties, f->name, openapi_field_schema(schemas, d, f));
		}
		json_object_set_new(schemas, d->short_name,
				    json_pack("{s:s, s:o, s:b}", "type", "object", "properties", properties,
					      "additionalProperties", 0));
	}
	return response_schema_of_type(d->short_name);
}

/* ---- the objects of docs/admin/json.md ------------------------------------------ */

/* The message from which each is made. */
static const struct {
	const char *name;
	const ProtobufCMessageDescriptor *message;
} views[STABLE_KINDS] = {
	[STABLE_DOMAIN] = {"DomainView", &gantry__domain__descriptor},
	[STABLE_HOST] = {"HostView", &gantry__host__descriptor},
	[STABLE_LINK] = {"LinkView", &gantry__link_address__descriptor},
	[STABLE_TASK] = {"TaskView", &gantry__task__descriptor},
	[STABLE_CLONE] = {"CloneView", &gantry__clone__descriptor},
	[STABLE_SELFTEST_STEP] = {"SelftestStepView", &gantry__selftest_step__descriptor},
	[STABLE_BACKUPS] = {"BackupsView", &gantry__backup_record__descriptor},
	[STABLE_ASYNC_REPLICA] = {"ReplicaView", &gantry__async_replica__descriptor},
	[STABLE_RUN] = {"RunView", &gantry__run_record__descriptor},
	[STABLE_CONDITION] = {"ConditionView", &gantry__condition__descriptor},
	[STABLE_PROGRESS] = {"ProgressView", &gantry__migration_progress__descriptor},
	[STABLE_FIGURES] = {"FiguresView", &gantry__migration_figures__descriptor},
	[STABLE_PREDICTION] = {"PredictionView", &gantry__migration_prediction__descriptor},
	[STABLE_EVENT] = {"EventView", &gantry__event__descriptor},
	[STABLE_ACTOR] = {"ActorView", &gantry__actor__descriptor},
	[STABLE_VOLUME] = {"VolumeView", &gantry__volume__descriptor},
	[STABLE_POOL] = {"PoolView", &gantry__pool__descriptor},
	[STABLE_POOL_HOST] = {"PoolHostView", &gantry__pool_report__descriptor},
	[STABLE_NETWORK] = {"NetworkView", &gantry__network__descriptor},
	[STABLE_NETWORK_HOST] = {"NetworkHostView", &gantry__network_report__descriptor},
	[STABLE_NETWORK_MEMBER] = {"NetworkMemberView", &gantry__nic__descriptor},
};

/* The keys that lib/view/view_json.c computes, and their types for response_schema_of_type(). */
static const struct {
	enum stable_kind kind;
	const char *key, *type;
} computed[] = {
	{STABLE_DOMAIN, "name", "string"},
	{STABLE_DOMAIN, "state", "string"},
	{STABLE_DOMAIN, "cpu_time_ns", "integer?"},
	{STABLE_DOMAIN, "vnc", "string?"},
	{STABLE_DOMAIN, "guest_addresses", "[string]?"},
	{STABLE_DOMAIN, "addresses", "[string]"},
	{STABLE_DOMAIN, "macs", "[string]"},
	{STABLE_DOMAIN, "cpu_percent", "number?"},
	{STABLE_DOMAIN, "last_backup_ms", "integer"},
	{STABLE_DOMAIN, "data", "{string}"},
	{STABLE_DOMAIN, "data_cut", "boolean"},
	{STABLE_ASYNC_REPLICA, "loss_ms", "integer?"},
	{STABLE_ASYNC_REPLICA, "promoted", "boolean"},
	{STABLE_CONDITION, "type", "string"},
	{STABLE_CONDITION, "severity", "info|warning|error"},
	{STABLE_CONDITION, "remedy", "string"},
	{STABLE_HOST, "role", "member|worker|promoting|demoting"},
	{STABLE_HOST, "leader", "boolean"},
	{STABLE_HOST, "memory_free_bytes", "integer?"},
	{STABLE_HOST, "cpus_busy", "number?"},
	{STABLE_HOST, "domains", "integer"},
	{STABLE_HOST, "links", "[LinkView]"},
	{STABLE_LINK, "link", "integer"},
	{STABLE_LINK, "state", "unknown|connecting|up|down"},
	{STABLE_LINK, "reason", "string"},
	{STABLE_TASK, "stage", "string?"},
	{STABLE_TASK, "progress", "ProgressView?"},
	{STABLE_VOLUME, "used_by", "[string]"},
	{STABLE_POOL, "provisioned_bytes", "integer"},
	{STABLE_POOL, "hosts", "[PoolHostView]"},
	{STABLE_POOL_HOST, "host", "string"},
	{STABLE_NETWORK, "kind", "string"},
	{STABLE_NETWORK, "hosts", "[NetworkHostView]"},
	{STABLE_NETWORK, "members", "[NetworkMemberView]"},
	{STABLE_NETWORK_HOST, "host", "string"},
	{STABLE_NETWORK_MEMBER, "domain", "string"},
};

static const char *openapi_computed_field_type(enum stable_kind kind, const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(computed); i++)
		if (computed[i].kind == kind && strcmp(computed[i].key, key) == 0)
			return computed[i].type;
	return NULL;
}

/* Returns the field at a path such as "spec.vcpus", or NULL. */
static const ProtobufCFieldDescriptor *find_protobuf_field_by_path(const ProtobufCMessageDescriptor *d,
								   const char *path)
{
	int len = (int)strcspn(path, ".");
	_cleanup_free_ char *name = str_printf("%.*s", len, path);
	const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(d, name);

	return f && path[len] ? find_protobuf_field_by_path(f->descriptor, path + len + 1) : f;
}

static json_t *openapi_resource_schema(json_t *schemas, enum stable_kind kind);

/* Whether the value is a message, or lies in one, that may be unset. Every domain has a spec. */
static bool is_openapi_field_nullable(const char *path, const ProtobufCFieldDescriptor *f)
{
	return (strchr(path, '.') && strncmp(path, "spec.", strlen("spec.")) != 0) ||
	       (f->type == PROTOBUF_C_TYPE_MESSAGE && f->label != PROTOBUF_C_LABEL_REPEATED);
}

/* Returns NULL if neither table has the key. */
static json_t *openapi_property_schema(json_t *schemas, enum stable_kind kind, const struct stable_key *k)
{
	const char *type = openapi_computed_field_type(kind, k->key), *path = k->from ? k->from : k->key;
	const ProtobufCFieldDescriptor *f = type ? NULL : find_protobuf_field_by_path(views[kind].message, path);
	json_t *value = k->inner != STABLE_DOMAIN ? openapi_resource_schema(schemas, k->inner) : NULL;

	if (!f) {
		json_decref(value);
		return type ? response_schema_of_type(type) : NULL;
	}
	value = value ?: openapi_value_schema(schemas, f);
	if (f->label == PROTOBUF_C_LABEL_REPEATED)
		value = json_pack("{s:s, s:o}", "type", "array", "items", value);
	return is_openapi_field_nullable(path, f) ? openapi_nullable_schema(value) : value;
}

static json_t *openapi_resource_schema(json_t *schemas, enum stable_kind kind)
{
	json_t *properties;

	if (!json_object_get(schemas, views[kind].name)) {
		properties = json_object();
		for (const struct stable_key *k = stable_objects[kind].keys; k->key; k++)
			json_object_set_new(properties, k->key, openapi_property_schema(schemas, kind, k));
		json_object_set_new(schemas, views[kind].name,
				    json_pack("{s:s, s:s, s:o}", "type", "object", "description",
					      stable_objects[kind].title, "properties", properties));
	}
	return response_schema_of_type(views[kind].name);
}

/* ---- the usage history ------------------------------------------------------- */

static json_t *openapi_array_schema(json_t *item)
{
	return json_pack("{s:s, s:o}", "type", "array", "items", item);
}

/* Adds a schema that has these properties and the figures: in a history lists of them. */
static json_t *add_openapi_usage_schema(json_t *schemas, const char *name, json_t *properties, bool lists)
{
	for (const struct usage_metric *f = usage_figures; f->key; f++) {
		json_t *value = json_pack("{s:[{s:s}, {s:s}]}", "anyOf", "type", "number", "type", "null");

		value = lists ? openapi_array_schema(value) : value;
		json_object_set_new(value, "description", json_string(f->description));
		json_object_set_new(properties, f->key, value);
	}
	json_object_set_new(schemas, name, json_pack("{s:s, s:o}", "type", "object", "properties", properties));
	return response_schema_of_type(name);
}

static json_t *openapi_resource_usage_schema(json_t *schemas, bool of_one)
{
	json_t *properties = json_pack("{s:{s:s, s:s}}", "note", "type", "string", "description",
				       "why the answering host may lack measurements; usually empty");
	json_t *totals;

	json_object_set_new(properties, of_one ? "step_s" : "since_ms", json_pack("{s:s}", "type", "integer"));
	if (of_one) {
		json_object_set_new(properties, "time_ms", openapi_array_schema(json_pack("{s:s}", "type", "integer")));
		return add_openapi_usage_schema(schemas, "UsageHistory", properties, true);
	}
	totals = openapi_array_schema(add_openapi_usage_schema(
		schemas, "UsageTotal", json_pack("{s:{s:s}}", "name", "type", "string"), false));
	json_object_set(properties, "hosts", totals);
	json_object_set_new(properties, "domains", totals);
	json_object_set_new(schemas, "UsageTotals",
			    json_pack("{s:s, s:o}", "type", "object", "properties", properties));
	return response_schema_of_type("UsageTotals");
}

/* ---- paths ------------------------------------------------------------------- */

static json_t *describe_openapi_responses(const char *status, const char *text, json_t *schema)
{
	return json_pack("{s:{s:s, s:{s:{s:o}}}, s:{s:s, s:{s:{s:{s:s}}}}}", status, "description", text, "content",
			 "application/json", "schema", schema, "default", "description", "an error and its remedy",
			 "content", "application/problem+json", "schema", "$ref", "#/components/schemas/Problem");
}

static json_t *openapi_path_parameter(const char *name)
{
	return json_pack("{s:s, s:s, s:b, s:{s:s}}", "name", name, "in", "path", "required", 1, "schema", "type",
			 "string");
}

static json_t *openapi_query_parameter(const char *name, const char *type, const char *description)
{
	return json_pack("{s:s, s:s, s:s, s:{s:s}}", "name", name, "in", "query", "description", description, "schema",
			 "type", type);
}

/* Replaces each {} in a path such as "domains/{}/start" by the next of the names, or (NULL) by one made of the word
 * before it ("{domain}"), and adds it to the parameters. Owner: caller. */
static char *expand_url_path_template(const char *pattern, const char *const *names, json_t *parameters)
{
	struct buf text = {0};
	char before[32] = "";

	for (const char *p = pattern; *p != '\0'; p += strspn(p, "/")) {
		size_t len = strcspn(p, "/");
		char name[32];

		snprintf(name, sizeof(name), "%.*s", (int)len, p);
		if (strcmp(name, "{}") == 0) {
			if (names)
				snprintf(name, sizeof(name), "%s", *names++);
			else if (strcmp(before, "volumes") == 0)
				snprintf(name, sizeof(name), "pool");
			else if (strcmp(before, "repositories") == 0)
				snprintf(name, sizeof(name), "repository");
			else if (strcmp(before, "pool") == 0)
				snprintf(name, sizeof(name), "name");
			else
				snprintf(name, sizeof(name), "%.*s", (int)strlen(before) - 1, before);
			/* Generators make a variable of it. */
			for (char *dash; (dash = strchr(name, '-'));)
				*dash = '_';
			buf_printf(&text, "/{%s}", name);
			json_array_append_new(parameters, openapi_path_parameter(name));
		} else {
			buf_printf(&text, "/%s", name);
		}
		memcpy(before, name, sizeof(before));
		p += len;
	}
	char *out = str_dup(buf_str(&text));
	buf_free(&text);
	return out;
}

/* "post" and "/domains/{domain}/next-host" give "post_domain_next_host". */
static json_t *openapi_operation_id(const char *method, const char *path)
{
	struct buf id = {0};
	json_t *json;

	buf_printf(&id, "%s", method);
	for (const char *p = path + 1; *p != '\0'; p += strspn(p, "/")) {
		size_t len = strcspn(p, "/");
		bool names_one = p[len] == '/' && p[len + 1] == '{';

		if (*p != '{' && names_one && len > 3 && strncmp(p + len - 3, "ies", 3) == 0)
			buf_printf(&id, "_%.*sy", (int)len - 3, p);
		else if (*p != '{')
			buf_printf(&id, "_%.*s", (int)len - names_one, p);
		p += len;
	}
	for (char *dash; (dash = memchr(id.data, '-', id.len));)
		*dash = '_';
	json = json_string(buf_str(&id));
	buf_free(&id);
	return json;
}

static void add_openapi_operation(json_t *paths, const char *path, const char *method, json_t *operation)
{
	char lower[8] = {0};

	for (size_t i = 0; i < sizeof(lower) - 1 && method[i] != '\0'; i++)
		lower[i] = (char)(method[i] | 0x20);
	json_object_set_new(operation, "operationId", openapi_operation_id(lower, path));
	if (!json_object_get(paths, path))
		json_object_set_new(paths, path, json_object());
	json_object_set_new(json_object_get(paths, path), lower, operation);
}

/* The schema of what PATCH can change of an object. */
static json_t *openapi_patch_schema(json_t *schemas, const struct object_patch *patch)
{
	json_t *properties = json_object();

	for (size_t i = 0; patch->fields[i]; i++) {
		const ProtobufCFieldDescriptor *f =
			patch->message
				? protobuf_c_message_descriptor_get_field_by_name(patch->message, patch->fields[i])
				: NULL;

		json_object_set_new(properties, patch->fields[i],
				    f ? openapi_field_schema(schemas, patch->message, f)
				      : json_pack("{s:s}", "type", "string"));
	}
	if (patch == &patch_domain)
		json_object_set_new(properties, "break_reserve", json_pack("{s:s}", "type", "boolean"));
	for (Gantry__SettingKey key = 1; patch == &patch_cluster && settings_key_name(key); key++) {
		_cleanup_free_ char *text = settings_help_for_key(key);
		json_object_set_new(properties, settings_key_name(key),
				    json_pack("{s:[s,s], s:s}", "type", "string", "integer", "description", text));
	}
	return json_pack("{s:s, s:o, s:b}", "type", "object", "properties", properties, "additionalProperties", 0);
}

/* Finishing an upload and restoring a backup begin with a question, and end with a command. */
static bool api_route_changes_cluster_state(const struct route *r)
{
	return !r->query || strcmp(r->path, "transfers/{}/finish") == 0 || strstr(r->path, "/restore");
}

static json_t *openapi_restore_schema(void)
{
	static const char *const fields[][3] = {
		{"as", "string", "the name of a new domain; else the old one is restored, in place if it exists"},
		{"pool", "string", "for all volumes; else they get their old pools"},
		{"disks", "string", "only these disks, separated by commas"},
		{"start", "boolean", "start it when its disks are complete"},
		{"live", "boolean", "start it at once, and restore its disks while it runs"},
		{"skip_damaged", "boolean",
		 "write zeros where the backup is damaged; the task's notes list the ranges"},
		{"force", "boolean", "in place: confirms that the domain loses its snapshots, NVRAM or replica"},
	};
	json_t *properties = json_object();

	for (size_t i = 0; i < ARRAY_SIZE(fields); i++)
		json_object_set_new(properties, fields[i][0],
				    json_pack("{s:s, s:s}", "type", fields[i][1], "description", fields[i][2]));
	json_object_set_new(properties, "labels", response_schema_of_type("[string]"));
	return json_pack("{s:s, s:o}", "type", "object", "properties", properties);
}

/* Each clone has the fields of a specification and its options (domain_config.h). */
static json_t *openapi_clone_schema(json_t *schemas)
{
	const ProtobufCMessageDescriptor *parts[] = {&gantry__domain_spec__descriptor,
						     &gantry__clone_options__descriptor};
	json_t *clone = json_object();

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		for (const ProtobufCFieldDescriptor *f = parts[i]->fields; f < parts[i]->fields + parts[i]->n_fields;
		     f++)
			json_object_set_new(clone, f->name, openapi_field_schema(schemas, parts[i], f));
	json_object_del(clone, "disks");
	json_object_del(clone, "cleared");
	json_object_set_new(schemas, "CloneRequest", json_pack("{s:s, s:o}", "type", "object", "properties", clone));
	return json_pack("{s:s, s:{s:o, s:o, s:o}}", "type", "object", "properties", "clones",
			 response_schema_of_type("[CloneRequest]"), "full", response_schema_of_type("boolean"), "start",
			 response_schema_of_type("boolean"));
}

/* The path of a DELETE says all else. */
static bool api_route_has_body(const struct route *r)
{
	if (strcmp(r->method, "DELETE") == 0)
		return protobuf_c_message_descriptor_get_field_by_name(route_protobuf_descriptor(r), "force");
	return strcmp(r->method, "GET") != 0;
}

/* A domain can also be created from an xl.cfg (domain_config.h). */
static json_t *openapi_request_body_schema(json_t *schemas, const struct route *r)
{
	json_t *message;

	if (strcmp(r->method, "DELETE") == 0)
		return json_pack("{s:s, s:{s:{s:s, s:s}}}", "type", "object", "properties", "force", "type", "boolean",
				 "description", "confirms what the request was refused for");
	if (r->patch)
		return openapi_patch_schema(schemas, r->patch);
	if (strcmp(r->target, "repository_request") == 0 && strstr(r->path, "/rotate-key"))
		return json_pack("{s:s, s:[s], s:{s:{s:s, s:s}}}", "type", "object", "required", "new_key",
				 "properties", "new_key", "type", "string", "description",
				 "32 random bytes in hexadecimal digits");
	if (strcmp(r->target, "repository_request") == 0 && (r->sends_file || strstr(r->path, "/recover")))
		return response_schema_of_type(r->sends_file ? "BackupFilesRequest" : "RepositoryRecoveryRequest");
	if (strcmp(r->target, "repository_request") == 0)
		return strstr(r->path, "/restore") ? openapi_restore_schema() : json_pack("{s:s}", "type", "object");
	if (strcmp(r->target, "transfer_request") == 0)
		return json_pack("{s:s, s:{s:{s:s, s:s}}}", "type", "object", "properties", "format", "type", "string",
				 "description", "of a disk image: " IMAGE_FILE_FORMATS "; all but raw are detected");
	if (strcmp(r->target, "domain_clone") == 0)
		return openapi_clone_schema(schemas);
	message = openapi_schema_from_protobuf(schemas, route_protobuf_descriptor(r));
	return strcmp(r->target, "domain_create") != 0
		       ? message
		       : json_pack("{s:[o, {s:s, s:[s], s:{s:{s:s, s:s}}}]}", "anyOf", message, "type", "object",
				   "required", "config", "properties", "config", "type", "string", "description",
				   "the text of an xl.cfg, in place of spec");
}

/* A command is answered with its result, or after `wait` with its task. */
static json_t *openapi_response_schema(json_t *schemas, const struct route *r)
{
	static const struct {
		const char *query;
		const ProtobufCMessageDescriptor *reply; /* NULL: a Result */
	} reply_types[] = {{"domain_act", &gantry__domain_acted__descriptor},
			   {"migrate_check", &gantry__ctl_migrate_checked__descriptor},
			   {"peer_allow_token", &gantry__ctl_token_made__descriptor},
			   {"who_am_i", &gantry__ctl_me__descriptor},
			   {"setup_request", &gantry__ctl_setup__descriptor},
			   {"user_add", NULL},
			   {"password_set", NULL},
			   {"own_password", NULL},
			   {"token_make", &gantry__ctl_token_made__descriptor},
			   {"own_token", &gantry__ctl_token_made__descriptor},
			   {"token", &gantry__ctl_token_is__descriptor},
			   {"fence_test", &gantry__fence_test_result__descriptor},
			   {"host_power_on", &gantry__fence_test_result__descriptor},
			   {"firewall_status", &gantry__ctl_firewall_sets__descriptor},
			   {"firewall_log", &gantry__ctl_firewall_flows__descriptor},
			   {"firewall_test", &gantry__ctl_firewall_tested__descriptor},
			   {"overview_request", &gantry__overview__descriptor},
			   {"audit_query", &gantry__audit_page__descriptor},
			   {"audit_verify", &gantry__audit_verified__descriptor},
			   {"cluster_export", &gantry__cluster_file_text__descriptor},
			   {"cluster_file_compare", &gantry__cluster_file_diff__descriptor},
			   {"cluster_file_apply", &gantry__cluster_file_diff__descriptor},
			   {"host_live_update", &gantry__ctl_planned__descriptor},
			   {"balance_apply", &gantry__ctl_planned__descriptor},
			   {"what_if", &gantry__ctl_plan__descriptor},
			   {"notify_test", &gantry__ctl_notify_tested__descriptor},
			   {"certificates_request", &gantry__ctl_certificates__descriptor},
			   {"console_certificate_set", NULL},
			   {"console_certificate_delete", NULL},
			   {"ca_rotate", NULL},
			   {"oidc_request", &gantry__ctl_oidc_is__descriptor},
			   {"plan_request", &gantry__ctl_planned__descriptor},
			   {"upload_begin", &gantry__transfer__descriptor},
			   {"export_begin", &gantry__transfer__descriptor},
			   {"transfer_request", &gantry__transfer__descriptor},
			   {"cpu_baseline", &gantry__ctl_cpu_baseline_is__descriptor}};

	if (r->reply)
		return response_schema_of_type(r->reply);
	if (route_find_dry_run_variant(r) && strcmp(route_find_dry_run_variant(r)->target, "firewall_try") == 0)
		return json_pack("{s:[o, o]}", "anyOf", response_schema_of_type("Result"),
				 openapi_schema_from_protobuf(schemas, &gantry__ctl_firewall_flows__descriptor));
	if (api_route_changes_cluster_state(r))
		return json_pack("{s:[o, o]}", "anyOf", response_schema_of_type("Result"),
				 openapi_resource_schema(schemas, STABLE_TASK));
	if (strcmp(r->target, "factors") == 0)
		return strstr(r->fixed, "'list'")
			       ? openapi_schema_from_protobuf(schemas, &gantry__ctl_factors_are__descriptor)
		       : strstr(r->fixed, "'offer'")
			       ? openapi_schema_from_protobuf(schemas, &gantry__ctl_factor_offer__descriptor)
			       : response_schema_of_type("Result");
	if (strcmp(r->target, "usage_request") == 0)
		return openapi_resource_usage_schema(schemas, r->names[0] != NULL);
	for (size_t i = 0; i < ARRAY_SIZE(reply_types); i++)
		if (strcmp(r->target, reply_types[i].query) == 0)
			return reply_types[i].reply ? openapi_schema_from_protobuf(schemas, reply_types[i].reply)
						    : response_schema_of_type("Result");
	return json_object();
}

static json_t *describe_openapi_file(const char *description)
{
	return json_pack("{s:s, s:{s:{s:{s:s, s:s}}}}", "description", description, "content",
			 "application/octet-stream", "schema", "type", "string", "format", "binary");
}

static void add_openapi_file_response(json_t *responses, bool or_json)
{
	json_t *file = describe_openapi_file("the file");

	if (or_json)
		json_object_update(json_object_get(file, "content"),
				   json_object_get(json_object_get(responses, "200"), "content"));
	json_object_set_new(responses, "200", file);
}

/* The data of a transfer are a file, of which a header can select a part. */
static void describe_openapi_file_transfer(json_t *operation, bool upload)
{
	json_t *file = describe_openapi_file("the file, or a part of it");
	json_t *range = upload ? openapi_query_parameter("Content-Range", "string", "bytes FIRST-LAST/SIZE")
			       : openapi_query_parameter("Range", "string", "bytes=FIRST-");

	json_object_set_new(range, "in", json_string("header"));
	json_array_append_new(json_object_get(operation, "parameters"), range);
	if (upload) {
		json_object_set_new(operation, "requestBody", file);
	} else {
		json_object_set(json_object_get(operation, "responses"), "200", file);
		json_object_set_new(json_object_get(operation, "responses"), "206", file);
	}
}

static bool api_route_creates_in_project(const struct route *r)
{
	static const char *const targets[] = {"domain_create", "domain_clone", "template_create", "volume_create",
					      "volume_adopt",  "upload_begin", "import_start"};

	for (size_t i = 0; i < ARRAY_SIZE(targets); i++)
		if (strcmp(r->target, targets[i]) == 0)
			return true;
	return strstr(r->path, "/restore");
}

static void add_openapi_change_parameters(json_t *parameters)
{
	json_t *key = openapi_query_parameter("Idempotency-Key", "string", "a repetition gets the first reply");

	json_object_set_new(key, "in", json_string("header"));
	json_array_append_new(parameters, key);
	json_array_append_new(parameters, openapi_query_parameter("dry_run", "boolean", "only check the request"));
}

static void add_openapi_route(json_t *paths, json_t *schemas, const struct route *r)
{
	json_t *parameters = json_array(), *operation;
	_cleanup_free_ char *path = expand_url_path_template(
		r->path, strcmp(r->target, "repository_request") == 0 ? r->names : NULL, parameters);

	if (api_route_changes_cluster_state(r))
		json_array_append_new(parameters, openapi_query_parameter("wait", "integer",
									  "seconds to wait for the end of the task"));
	for (unsigned i = 0; r->by_query && i < route_protobuf_descriptor(r)->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &route_protobuf_descriptor(r)->fields[i];

		if (!r->names[0] || strcmp(r->names[0], field->name) == 0)
			json_array_append_new(parameters,
					      json_pack("{s:s, s:s, s:o}", "name", field->name, "in", "query", "schema",
							openapi_value_schema(schemas, field)));
	}
	if (strcmp(r->target, "usage_request") == 0)
		json_array_append_new(parameters, openapi_query_parameter("since", "string",
									  "how far back, up to 366d; default: 1h"));
	if (api_route_creates_in_project(r))
		json_array_append_new(parameters,
				      openapi_query_parameter("project", "string", "that gets the new objects"));
	if (strcmp(r->method, "GET") != 0)
		add_openapi_change_parameters(parameters);
	operation = json_pack("{s:o, s:o}", "parameters", parameters, "responses",
			      describe_openapi_responses(api_route_changes_cluster_state(r) ? "2XX" : "200",
							 "done, or started as a task",
							 openapi_response_schema(schemas, r)));
	if (strcmp(r->path, ROUTE_SETUP) == 0)
		json_object_set_new(operation, "security", json_array());
	if (r->clusterctl)
		json_object_set_new(operation, "summary", json_sprintf("clusterctl %s", r->clusterctl));
	if (api_route_has_body(r))
		json_object_set_new(operation, "requestBody",
				    json_pack("{s:{s:{s:o}}}", "content", "application/json", "schema",
					      openapi_request_body_schema(schemas, r)));
	if (strcmp(r->path, ROUTE_DATA) == 0)
		describe_openapi_file_transfer(operation, strcmp(r->method, "PUT") == 0);
	if (r->sends_file)
		add_openapi_file_response(json_object_get(operation, "responses"), r->reply != NULL);
	if (strcmp(r->target, "repository_request") == 0 && strstr(r->path, "/verify"))
		json_object_set_new(json_object_get(operation, "responses"), "200",
				    json_pack("{s:s, s:{s:{s:o}}}", "description",
					      "events with done_bytes and total_bytes; the last one lists the damage",
					      "content", "text/event-stream", "schema",
					      response_schema_of_type("string")));
	add_openapi_operation(paths, path, r->method, operation);
}

static void add_openapi_collection(json_t *paths, json_t *schemas, const struct collection *c)
{
	json_t *of_list = json_array(), *of_one = json_array(), *item;
	_cleanup_free_ char *pattern = str_printf(strchr(c->keys[0], '/') ? "%s/{}/{}" : "%s/{}", c->name);
	_cleanup_free_ char *list = expand_url_path_template(c->name, NULL, of_list),
			    *one = expand_url_path_template(pattern, NULL, of_one);

	item = c->stable != STABLE_KINDS ? openapi_resource_schema(schemas, c->stable)
	       : c->message		 ? openapi_schema_from_protobuf(schemas, c->message)
					 : response_schema_of_type(c->reply);
	json_array_append_new(of_list, openapi_query_parameter("fields", "string", "only these, separated by commas"));
	json_array_append_new(of_list,
			      openapi_query_parameter("limit", "integer", "at most so many, sorted by name or id"));
	json_array_append_new(of_list,
			      openapi_query_parameter("after", "string", "the last name or id of the page before"));
	json_array_append_new(of_list, openapi_query_parameter("order", "string", "asc or desc"));
	if (c->kinds & (KIND(DOMAIN) | KIND(VOLUME) | KIND(TASK) | KIND(EVENT)))
		json_array_append_new(of_list, openapi_query_parameter("project", "string",
								       "only its domains, volumes, tasks and events"));
	if (c->stable == STABLE_TASK)
		json_array_append_new(of_one,
				      openapi_query_parameter("wait", "integer", "seconds to wait for its end"));
	json_array_append_new(of_one, openapi_query_parameter("fields", "string", "only these, separated by commas"));
	add_openapi_operation(
		paths, list, "GET",
		json_pack("{s:o, s:o, s:o}", "summary", json_sprintf("The %s that the client may see", c->name),
			  "parameters", of_list, "responses",
			  describe_openapi_responses("200", "all of them",
						     json_pack("{s:s, s:O}", "type", "array", "items", item))));
	if (c->clusterctl)
		json_object_set_new(json_object_get(json_object_get(paths, list), "get"), "description",
				    json_sprintf("clusterctl %s", c->clusterctl));
	if (c->reply_in_full) {
		json_decref(item);
		item = response_schema_of_type(c->reply_in_full);
	}
	add_openapi_operation(paths, one, "GET",
			      json_pack("{s:o, s:o, s:o}", "summary", json_sprintf("One of the %s", c->name),
					"parameters", of_one, "responses",
					describe_openapi_responses("200", "one", item)));
}

json_t *openapi_document(void)
{
	static const ProtobufCMessageDescriptor *const in_shapes[] = {&gantry__created_domain__descriptor,
								      &gantry__deleted_volume__descriptor,
								      &gantry__kept_volume__descriptor,
								      &gantry__ctl_status__descriptor,
								      &gantry__backup__descriptor,
								      &gantry__repository__descriptor,
								      &gantry__backup_file_system__descriptor,
								      &gantry__backup_file__descriptor,
								      &gantry__roll__descriptor,
								      &gantry__setting_description__descriptor};
	json_t *paths = json_object(), *schemas = json_object();

	for (const struct collection *c = collections; c->name; c++)
		add_openapi_collection(paths, schemas, c);
	for (const struct route *r = routes; r->method; r++)
		add_openapi_route(paths, schemas, r);
	for (size_t i = 0; i < ARRAY_SIZE(in_shapes); i++)
		json_decref(openapi_schema_from_protobuf(schemas, in_shapes[i]));
	response_schemas_add_to_openapi(schemas);
	return json_pack("{s:s, s:{s:s, s:s}, s:[{s:s}], s:[{s:[]}], s:o, s:{s:o, s:{s:{s:s, s:s}}}}", "openapi",
			 "3.1.0", "info", "title", "Gantry", "version", GANTRY_VERSION, "servers", "url", "/api/v1",
			 "security", "token", "paths", paths, "components", "schemas", schemas, "securitySchemes",
			 "token", "type", "http", "scheme", "bearer");
}
