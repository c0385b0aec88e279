#include "lib/cluster/project/quota.h"

#include <inttypes.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"

static const struct {
	const char *name;
	bool is_bytes;
	uint64_t cluster_limit; /* 0: none */
} resources[QUOTA_RESOURCES] = {
	[QUOTA_VCPUS] = {"vcpus"},
	[QUOTA_MEMORY] = {"memory", true},
	[QUOTA_STORAGE] = {"storage", true},
	[QUOTA_DOMAINS] = {"domains", false, LIMIT_DOMAINS},
	[QUOTA_VOLUMES] = {"volumes", false, LIMIT_VOLUMES},
	[QUOTA_SNAPSHOTS] = {"snapshots", false, LIMIT_SNAPSHOTS},
	[QUOTA_BACKUPS] = {"backups"},
	[QUOTA_USER_DATA] = {"user-data", true, LIMIT_USER_DATA_BYTES},
};

static const char *const list_keys[PROJECT_LISTS] = {"pools", "networks", "repositories", "templates"};

const char *quota_resource_name(enum quota_resource resource)
{
	return resources[resource].name;
}

enum quota_resource quota_resource_by_name(const char *name)
{
	enum quota_resource r = 0;

	while (r < QUOTA_RESOURCES && strcmp(resources[r].name, name) != 0)
		r++;
	return r;
}

/* Returns n_quotas if the project has none for the resource. */
static size_t quota_position(const Gantry__Project *p, enum quota_resource resource)
{
	size_t at = 0;

	while (at < p->n_quotas && strcmp(p->quotas[at]->resource, resources[resource].name) != 0)
		at++;
	return at;
}

uint64_t quota_limit(const Gantry__Project *p, enum quota_resource resource)
{
	size_t at = quota_position(p, resource);

	if (at < p->n_quotas)
		return p->quotas[at]->limit;
	return resources[resource].cluster_limit / LIMIT_PROJECT_SHARE ?: QUOTA_UNLIMITED;
}

char *quota_format_amount(enum quota_resource resource, uint64_t amount)
{
	return resources[resource].is_bytes ? units_format_bytes(amount) : str_printf("%" PRIu64, amount);
}

Gantry__Project *project_by_id(const Gantry__ClusterModel *s, uint32_t id)
{
	for (size_t i = 0; id && i < s->n_projects; i++)
		if (s->projects[i]->id == id)
			return s->projects[i];
	return NULL;
}

Gantry__Project *project_by_name(const Gantry__ClusterModel *s, const char *name)
{
	for (size_t i = 0; i < s->n_projects; i++)
		if (strcmp(s->projects[i]->name, name) == 0)
			return s->projects[i];
	return NULL;
}

const char *project_name(const Gantry__ClusterModel *s, uint32_t id)
{
	const Gantry__Project *p = project_by_id(s, id);

	return p ? p->name : "";
}

struct project_names project_list(const Gantry__Project *p, enum project_list list)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(&gantry__project__descriptor, list_keys[list]);

	return (struct project_names){f->name, (char ***)((char *)p + f->offset),
				      (size_t *)((char *)p + f->quantifier_offset)};
}

bool project_may_use(const Gantry__Project *p, enum project_list list, const char *name)
{
	if (!p)
		return false;
	struct project_names given = project_list(p, list);

	return pb_strings_contain(*given.names, *given.n, name);
}

const char *project_setting_key(unsigned setting)
{
	return setting < PROJECT_LISTS ? list_keys[setting] : resources[setting - PROJECT_LISTS].name;
}

static int parse_quota(Gantry__Project *p, enum quota_resource r, const char *text, struct err *err)
{
	size_t at = quota_position(p, r);
	Gantry__Quota *quota;

	if (at < p->n_quotas)
		PB_REMOVE(p, quotas, at);
	if (strcmp(text, "none") == 0)
		return 0;
	quota = PB_NEW(Gantry__Quota, gantry__quota__init);
	pb_set_string(&quota->resource, resources[r].name);
	PB_INSERT(p, quotas, at, quota);
	if (resources[r].is_bytes && strcmp(text, "0") != 0)
		return units_parse_bytes(resources[r].name, text, false, &quota->limit, err);
	return units_parse_number(resources[r].name, text, 0, INT64_MAX, &quota->limit, err);
}

int project_setting_parse(Gantry__Project *p, unsigned setting, const char *text, struct err *err)
{
	if (setting >= PROJECT_LISTS)
		return parse_quota(p, setting - PROJECT_LISTS, text, err);
	struct project_names list = project_list(p, setting);
	_cleanup_free_ char *copy = str_dup(strcmp(text, "none") == 0 ? "" : text);

	pb_set_string_array(list.names, list.n, NULL, 0);
	for (char *rest = copy, *name; (name = strsep(&rest, ","));)
		if (*name)
			pb_string_append(list.names, list.n, name);
	return 0;
}

static char *format_quota(const Gantry__Project *p, enum quota_resource r)
{
	static const char *const units[] = {"", "K", "M", "G", "T"};
	uint64_t limit = quota_limit(p, r);
	size_t unit = 0;

	if (quota_position(p, r) == p->n_quotas)
		return NULL;
	for (; resources[r].is_bytes && limit && limit % 1024 == 0 && unit + 1 < ARRAY_SIZE(units); unit++)
		limit /= 1024;
	return str_printf("%" PRIu64 "%s", limit, units[unit]);
}

char *project_setting_format(const Gantry__Project *p, unsigned setting)
{
	if (setting >= PROJECT_LISTS)
		return format_quota(p, setting - PROJECT_LISTS);
	struct project_names list = project_list(p, setting);
	struct buf text = {0};

	for (size_t i = 0; i < *list.n; i++)
		buf_printf(&text, "%s%s", i ? "," : "", (*list.names)[i]);
	return text.len ? (char *)buf_str(&text) : NULL;
}
