#include "lib/spec/hotplug_script.h"

#include <string.h>

#define ALNUM "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

const char *hotplug_script_name(const char *script)
{
	size_t len = strlen(HOTPLUG_SCRIPTS "/");

	return strncmp(script, HOTPLUG_SCRIPTS "/", len) == 0 ? script + len : script;
}

bool hotplug_script_is_valid(const char *script)
{
	const char *name = hotplug_script_name(script);

	return !*script || (strspn(name, ALNUM) > 0 && !name[strspn(name, ALNUM "._-")]);
}

bool hotplug_script_is_built_in(const char *script)
{
	const char *name = hotplug_script_name(script);

	return !strcmp(name, "vif-bridge") || !strcmp(name, "vif-openvswitch");
}

bool hotplug_script_disk_target_is_safe(const char *target)
{
	/* Scripts split a target at any of these. */
	for (const char *dash = strchr(target, '-'); dash; dash = strchr(dash + 1, '-'))
		if (dash == target || strchr(" :,=", dash[-1]))
			return false;
	return !target[strspn(target, ALNUM " " HOTPLUG_TARGET_PUNCTUATION)];
}
