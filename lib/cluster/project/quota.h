/* The resources that a project's quotas limit, and the settings of a project as users write them. Pure. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

#define QUOTA_UNLIMITED UINT64_MAX

enum quota_resource {
	QUOTA_VCPUS,
	QUOTA_MEMORY,
	QUOTA_STORAGE,
	QUOTA_DOMAINS,
	QUOTA_VOLUMES,
	QUOTA_SNAPSHOTS,
	QUOTA_BACKUPS,
	QUOTA_USER_DATA,
	QUOTA_RESOURCES
};

/* The lists of what a project may use. */
enum project_list { PROJECT_POOLS, PROJECT_NETWORKS, PROJECT_REPOSITORIES, PROJECT_TEMPLATES, PROJECT_LISTS };

/* One of these lists. It points into the project. */
struct project_names {
	const char *key; /* "pools" */
	char ***names;
	size_t *n;
};

const char *quota_resource_name(enum quota_resource resource);
/* Returns QUOTA_RESOURCES if there is no such resource. */
enum quota_resource quota_resource_by_name(const char *name);
/* Returns the project's quota. Without one it is QUOTA_UNLIMITED, or a share of what the whole cluster can have. */
uint64_t quota_limit(const Gantry__Project *p, enum quota_resource resource);
/* Returns "4" or "2.0 GiB". Owner: caller. */
char *quota_format_amount(enum quota_resource resource, uint64_t amount);

/* Look-ups; borrowed, NULL if there is none. */
Gantry__Project *project_by_id(const Gantry__ClusterModel *s, uint32_t id);
Gantry__Project *project_by_name(const Gantry__ClusterModel *s, const char *name);
/* Returns "" if there is no such project. */
const char *project_name(const Gantry__ClusterModel *s, uint32_t id);
struct project_names project_list(const Gantry__Project *p, enum project_list list);
/* p may be NULL. */
bool project_may_use(const Gantry__Project *p, enum project_list list, const char *name);

/* The settings of a project are its lists, then its quotas. */
#define PROJECT_SETTINGS ((unsigned)PROJECT_LISTS + QUOTA_RESOURCES)
const char *project_setting_key(unsigned setting);
/* Sets a list from "a,b", or a quota from "8" or "64G". "none" removes either. -EINVAL: the text is no amount. */
int project_setting_parse(Gantry__Project *p, unsigned setting, const char *text, struct err *err);
/* Returns a setting as project_setting_parse() reads it, or NULL if it is not set. Owner: caller. */
char *project_setting_format(const Gantry__Project *p, unsigned setting);
