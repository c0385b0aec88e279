/* Writes the AppArmor profile of one QEMU, in the language of apparmor.d(5). It denies all that it does not name. */
#pragma once

#include <jansson.h>

#define PROFILE_PREFIX "gantry-" /* of its name; the domain's UUID follows */
#define PROFILE_PARSER "/sbin/apparmor_parser"
/* `gantry-apparmor UUID` reads grants (grants.h), loads or replaces the profile, and prints them resolved. */
#define PROFILE_LOADER "gantry-apparmor"

/* Replaces the value of each new grant by its rules. Follows symbolic links, because AppArmor knows files by their real
 * paths, and so blocks if their file system does. A path that does not exist stays as it is. */
void profile_resolve_grants(json_t *grants);
/* Returns the profile for resolved grants. uuid must be valid. Owner: caller. */
char *profile_format(const char *uuid, json_t *grants);
