/* The AppArmor profile for our QEMUs (hypervisor/qemu/gantry-qemu). It is applied at the start and not by the program's
 * path, so that other QEMUs on the host are not affected. */
#pragma once

#include "lib/base/err.h"

#define QEMU_PROFILE "gantry-qemu"
/* The loaded profiles, a line for each: "NAME (MODE)". */
#define QEMU_PROFILES_LOADED "/sys/kernel/security/apparmor/profiles"

/* Checks whether QEMU can be started with the profile, in enforce or complain mode. loaded: QEMU_PROFILES_LOADED, or a
 * test's file. -ENOENT: AppArmor, the profile, or the program that applies it is missing; the text says which, and the
 * remedy. */
int qemu_apparmor_profile_check(const char *loaded, struct err *err);
