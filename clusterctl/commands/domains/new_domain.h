/* What the commands that create or edit domains share. */
#pragma once

#include <string.h>

#include "clusterctl/command.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* What `clone` and `create --template` spell differently. */
struct clone_order {
	const char *source, *names, *disk_size;
	const char *pool;	     /* where the user expects the volumes, or NULL */
	const char *const *settings; /* KEY=VALUE */
	size_t n_settings;
	bool ha; /* also if the source has no HA */
	bool dry_run;
};

/* Creates the clones, with the options that both commands have. -ENOENT: there is no such source; -EINVAL: a setting is
 * invalid. Also fails like task_run(). */
int new_domain_clone(struct invocation *inv, const struct clone_order *order);
/* Parses an xl.cfg with the user's KEY=VALUE. -EINVAL: one is invalid or unknown. Owner of *ret, also then: caller. */
int new_domain_parse_settings(struct invocation *inv, const char *name, const char *text, const char *const *settings,
			      size_t n, Gantry__DomainSpec **ret);

/* Appends the labels of --label. */
static inline void new_domain_add_labels(const struct invocation *inv, char ***labels, size_t *n)
{
	_cleanup_free_ char *list = str_dup(invocation_option(inv, "label") ?: "");
	char *rest = NULL;

	for (char *label = strtok_r(list, ",", &rest); label; label = strtok_r(NULL, ",", &rest))
		pb_string_append(labels, n, label);
}

/* Returns whether one of the KEY=VALUE may remove a secret. Only then the domain's secrets need to be read: clusterd
 * keeps those that a client has not seen. */
static inline bool new_domain_settings_touch_secrets(const char *const *settings, size_t n)
{
	static const char *const keys[] = {"vncpasswd", "vfb", "gantry_cloud_init", "gantry_user_data"};

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < ARRAY_SIZE(keys); k++)
			if (strstr(settings[i], keys[k]))
				return true;
	return false;
}
