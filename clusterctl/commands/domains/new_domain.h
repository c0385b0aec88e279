/* What the commands that create or edit domains share. */
#pragma once

#include <string.h>

#include "clusterctl/command.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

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
