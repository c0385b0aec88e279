#include "api/httpd/response_schemas.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static const struct shape {
	const char *name;
	const char *keys; /* "key:type", separated by spaces */
	const char *base; /* a schema whose keys it also has, or NULL */
} shapes[] = {
	{"Problem", "title:string status:integer detail:string exit_status:integer"},
	{"Result", "task:integer uuid:string text:string warnings:[string] created:[CreatedDomain] dry_run:boolean "
		   "deleted_volumes:[DeletedVolume] kept_volumes:[KeptVolume] "
		   "spec:DomainSpec"},
	{"ClusterStatus", "settings:{string}", "CtlStatus"},
	{"Finding", "severity:info|warning|error kind:string subject:string text:string remedy:string"},
	{"Findings", "findings:[Finding]"},
	{"RuleView", "kind:apart|together|hosts|not-hosts", "PlacementRule"},
	{"SnapshotView", "name:string state:string reason:string created_ms:integer memory:boolean"},
	{"DomainInFull",
	 "snapshots:[SnapshotView] spec:DomainSpec policy:HaPolicy? pending:DomainSpec firewall_sets:[string]",
	 "DomainView"},
	{"TemplateView",
	 "name:string uuid:string memory_bytes:integer vcpus:integer volumes:[string] used_by:[string]"},
	{"TemplateInFull", "snapshots:[SnapshotView] spec:DomainSpec", "TemplateView"},
	{"HostDeviceView", "host:string kind:string address:string id:string mdev_type:string instances:integer "
			   "serial:string product:string nic:string driver:string group:string obstacle:string "
			   "match:string names:[string] domains:[string]"},
	{"DeviceView", "name:string match:string availability:string attached_to:[string] devices:[HostDeviceView]"},
	{"HostDevicesView", "name:string devices:[HostDeviceView]"},
	{"ObjectiveDomain", "domain:string met:boolean breaches:[string] backup_ms:integer tested_ms:integer "
			    "took_ms:integer test_running:boolean"},
	{"ObjectiveView", "who:string rpo_s:integer rto_s:integer at:string met:boolean domains:[ObjectiveDomain]"},
	{"RepositoryView", "conditions:[ConditionView]", "Repository"},
	{"BackupView", "repository:string damage:string?", "Backup"},
	{"BackupFiles", "file_systems:[BackupFileSystem] files:[BackupFile]"},
	{"BackupFilesRequest", "path:string file_system:string"},
	{"GarbageCollection", "freed_bytes:integer"},
	{"RepositoryRecovery", "recovered:integer"},
	{"RepositoryRecoveryRequest", "time_ms:integer"},
	{"DomainConfig", "config:string"},
	{"QemuCommand", "arguments:[string]"},
	{"RollStatus", "roll:Roll?"},
	{"RepositoryBackups", "repository:string error:string backups:[BackupView]"},
};

static json_t *enum_json_schema(const char *text, size_t len)
{
	_cleanup_free_ char *values = str_printf("%.*s", (int)len, text);
	json_t *list = json_array();

	for (char *rest = values; rest;)
		json_array_append_new(list, json_string(strsep(&rest, "|")));
	return json_pack("{s:s, s:o}", "type", "string", "enum", list);
}

/* len: of the type in `text`, which goes on after it. */
static json_t *json_schema_from_type_name(const char *text, size_t len)
{
	if (text[len - 1] == '?')
		return json_pack("{s:[o, {s:s}]}", "anyOf", json_schema_from_type_name(text, len - 1), "type", "null");
	if (*text == '[')
		return json_pack("{s:s, s:o}", "type", "array", "items", json_schema_from_type_name(text + 1, len - 2));
	if (*text == '{')
		return json_pack("{s:s, s:o}", "type", "object", "additionalProperties",
				 json_schema_from_type_name(text + 1, len - 2));
	if (memchr(text, '|', len))
		return enum_json_schema(text, len);
	if (islower((unsigned char)*text))
		return json_pack("{s:s%}", "type", text, len);
	return json_pack("{s:o}", "$ref", json_sprintf("#/components/schemas/%.*s", (int)len, text));
}

json_t *response_schema_of_type(const char *type)
{
	return json_schema_from_type_name(type, strlen(type));
}

void response_schemas_add_to_openapi(json_t *schemas)
{
	for (const struct shape *s = shapes; s < shapes + ARRAY_SIZE(shapes); s++) {
		json_t *properties =
			s->base ? json_copy(json_object_get(json_object_get(schemas, s->base), "properties"))
				: json_object();

		for (const char *key = s->keys; *key != '\0'; key += strspn(key, " ")) {
			size_t key_len = strcspn(key, ":"), type_len = strcspn(key + key_len + 1, " ");

			json_object_setn_new(properties, key, key_len,
					     json_schema_from_type_name(key + key_len + 1, type_len));
			key += key_len + 1 + type_len;
		}
		json_object_set_new(schemas, s->name,
				    json_pack("{s:s, s:o}", "type", "object", "properties", properties));
	}
}
