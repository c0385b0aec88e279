/* What script= of a disk or vif may name, and what a script may be given. Scripts run as root, and are shell programs
 * that use their input unquoted. Pure. */
#pragma once

#define HOTPLUG_SCRIPTS "/etc/xen/scripts"

/* Returns whether the text names a file directly in HOTPLUG_SCRIPTS, with or without that directory, or is empty. */
bool hotplug_script_is_valid(const char *script);
/* Returns the file's name: a part of `script`. */
const char *hotplug_script_name(const char *script);
/* Returns whether a host that lacks this script of a vif does its work by itself. */
bool hotplug_script_is_built_in(const char *script);

#define HOTPLUG_TARGET_PUNCTUATION "/._-:,=@+"
/* Returns whether a disk's target has only letters, digits, spaces and those marks, and no word that is an option. */
bool hotplug_script_disk_target_is_safe(const char *target);
