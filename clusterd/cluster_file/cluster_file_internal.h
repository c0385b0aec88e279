/* Shared by the readers of the sections. Errors of all functions: -EINVAL with status 65 if the file is invalid; the
 * text has the line and column. */
#pragma once

#include "clusterd/cluster_file/cluster_file.h"
#include "lib/base/buf.h"
#include "lib/base/hash_table.h"
#include "lib/spec/yaml_tree.h"

#define FILE_KEYS_MAX 16

struct file_reader {
	struct yaml_tree tree;
	const struct cluster_file *file;
	const Gantry__ClusterModel *now;
	struct cluster_plan *plan;
	struct err *err;
	struct hash_table domains; /* positions by name; filled at the first search */
};

/* into: the object that the section describes. */
struct file_key {
	const char *name;
	int (*read)(struct file_reader *r, void *into, const yaml_node_t *value);
};
struct file_section {
	const char *what;		     /* "a pool" */
	struct file_key keys[FILE_KEYS_MAX]; /* up to one without a name */
};
extern const struct file_section file_host, file_domain, file_device, file_repository, file_plan, file_objective,
	file_replication, file_notify, file_firewall;

/* ---- cluster_file_members.c */
int file_read_yaml_hosts(struct file_reader *r, void *into, const yaml_node_t *value);
int file_read_yaml_domains(struct file_reader *r, void *into, const yaml_node_t *value);

/* ---- cluster_file_replication.c */
int file_read_yaml_replication(struct file_reader *r, const Gantry__Domain *d, const yaml_node_t *value);

/* ---- cluster_file_devices.c */
int file_read_yaml_device_mappings(struct file_reader *r, void *into, const yaml_node_t *value);

/* ---- cluster_file_projects.c */
int file_read_yaml_projects(struct file_reader *r, void *into, const yaml_node_t *value);

/* ---- cluster_file_firewall.c */
int file_read_yaml_firewall(struct file_reader *r, void *into, const yaml_node_t *value);

/* ---- cluster_file_notify.c */
int file_read_yaml_notify_targets(struct file_reader *r, void *into, const yaml_node_t *value);

/* ---- cluster_file_backups.c */
int file_read_yaml_backup_repos(struct file_reader *r, void *into, const yaml_node_t *value);
int file_read_yaml_backup_plans(struct file_reader *r, void *into, const yaml_node_t *value);
int file_read_yaml_rpo_rto_targets(struct file_reader *r, void *into, const yaml_node_t *value);

/* ---- cluster_file_values.c */
/* Refuses lists, sections and values that are too large for any cluster. */
int file_check_yaml_sizes(struct file_reader *r);
struct cluster_plan_place file_yaml_node_position(const yaml_node_t *at);
/* Reads KEY: VALUE lines, each with the function of its key. Refuses unknown keys and suggests a known one. */
int file_read_yaml_section(struct file_reader *r, const yaml_node_t *node, const struct file_section *section,
			   void *into);
/* Returns the i-th KEY: VALUE of a section whose keys are names, or 0 after the last one. Refuses duplicates and keys
 * that are not a string. */
int file_next_yaml_key(struct file_reader *r, const yaml_node_t *node, size_t i, const char **ret_name,
		       const yaml_node_t **ret_key, const yaml_node_t **ret_value);
/* Returns whether the section has this name. */
bool file_has_yaml_key(struct file_reader *r, const yaml_node_t *node, const char *name);
int file_reject_unknown_yaml_name(struct file_reader *r, const yaml_node_t *at, const char *what, const char *name,
				  struct buf *names);
int file_read_yaml_string(struct file_reader *r, const yaml_node_t *value, const char **ret);
int file_read_yaml_bool(struct file_reader *r, const yaml_node_t *value, bool *ret);
/* Appends the strings of a list, or a single string. */
int file_read_yaml_string_list(struct file_reader *r, const yaml_node_t *value, char ***strings, size_t *n);
/* The same as one text, with commas between them. Owner of *ret: caller. */
int file_read_yaml_list_as_csv(struct file_reader *r, const yaml_node_t *value, char **ret);
/* Gets the password `key` of an object, which the file refers to with kept, ask or file:/PATH. of: "host a, fence_x".
 * now: the current one, or NULL. Owner of *ret: caller. */
int file_read_yaml_secret(struct file_reader *r, const yaml_node_t *value, const char *of, const char *key,
			  const char *now, char **ret);
/* Returns an object by its name. Refuses unknown names. */
int file_resolve_yaml_domain_name(struct file_reader *r, const yaml_node_t *at, const char *name,
				  const Gantry__Domain **ret);
int file_resolve_yaml_host_name(struct file_reader *r, const yaml_node_t *at, const char *name,
				const Gantry__Host **ret);
