/* The YAML file of `cluster apply` and `cluster export`, which contains the configuration of the whole cluster
 * (docs/man/gantry-cluster.5.scd). Sections that are not in the file stay unchanged. Pure, except that the caller reads
 * passwords. */
#pragma once

#include <jansson.h>

#include "clusterd/cluster_file/cluster_plan.h"
#include "lib/base/err.h"
#include "lib/view/secret_source.h"

struct cluster_file {
	const char *path; /* for error messages */
	const char *text;
	size_t len;
	/* Gets a password: `how` is "ask" or "file:/PATH", `what` names it for the user. Owner of *ret: caller. */
	int (*secret)(void *data, const char *what, const char *how, struct cluster_plan_place at, char **ret,
		      struct err *err);
	void *data;
};

/* Compares the file with the cluster and returns the necessary changes. -EINVAL, status 65: the text has the line and
 * column in the file. Call cluster_plan_free_changeset() after success. */
int cluster_file_plan_changes(const struct cluster_file *file, const Gantry__ClusterModel *now,
			      struct cluster_plan *ret, struct err *err);
/* Returns the configuration of the cluster as such a file. Owner: caller. */
json_t *cluster_file_export_config(const Gantry__ClusterModel *m);
/* The same as YAML or JSON. Returns NULL if libyaml cannot write it. Owner: caller. */
char *cluster_file_export_text(const Gantry__ClusterModel *m, bool as_json);
/* Returns the i-th key with a fixed name, or NULL after the last one. Settings and HA policies have the keys of
 * `cluster set` and `ha set`. *ret_section: what it belongs to, such as "a pool". */
const char *cluster_file_nth_schema_key(size_t i, const char **ret_section);
