/* The Hyper-V enlightenments of a domain with viridian = 1 (QEMU, docs/system/i386/hyperv.rst). Pure.
 *
 * A set is a text: names of QEMU's CPU properties, separated by blanks. Only those are known here that survive a
 * migration between any two hosts that have them. Other words in a set are ignored, so a set needs no check. */
#pragma once

/* Returns the enlightenments for which has(data, name) is true, as far as it is also true for those that they depend
 * on. Owner: caller. */
char *hyperv_select(bool (*has)(const void *data, const char *name), const void *data);
bool hyperv_set_has(const char *set, const char *name);
/* Returns whether a host with this set is known to support Hyper-V at all. Every host has hv-spinlocks. */
bool hyperv_is_supported(const char *offered);
/* Returns an enlightenment of `set` that `offered` lacks, or NULL. An empty `offered` is unknown, and lacks none. */
const char *hyperv_find_missing(const char *set, const char *offered);
/* Returns what follows the CPU model in QEMU's -cpu: ",hv-relaxed,...", or "". Owner: caller. */
char *hyperv_qemu_flags(const char *set);
