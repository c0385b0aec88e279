/* All workarounds that guests need to run correctly under TCG, QEMU's emulator. Nothing is tuned for TCG's speed, so
 * that tests without KVM exercise the I/O paths of hosts with KVM. accel is "kvm" or "tcg". */
#pragma once

#include <string.h>

#include "proto/domain.pb-c.h"

#define TCG_DIRTY_BITMAP_FIXED 9	  /* the major version of QEMU */
#define TCG_UNSAFE_RAM_ALIGN (256u << 10) /* bytes; 64 guest pages are one long of QEMU's dirty bitmap */

/* QEMU before 9.0 loses writes of a migrating guest whose RAM size is a multiple of TCG_UNSAFE_RAM_ALIGN (fixed by
 * "physmem: Fix migration dirty bitmap coherency with TCG memory access"). Such a guest gets slightly less RAM, so
 * that QEMU scans page by page. That takes a quarter of a second per GiB, and rules out huge pages and migrations to a
 * QEMU with the fix. A rare loss remains (docs/internals/run-record.md). */
static inline bool tcg_needs_unaligned_ram(const char *accel, unsigned qemu_major)
{
	return strcmp(accel, "tcg") == 0 && qemu_major < TCG_DIRTY_BITMAP_FIXED;
}

/* With a maximum of one vCPU, TCG drops barriers and locked instructions. The guest's driver and the device then
 * sometimes miss each other's notifications, and a NIC or disk hangs (findings/qemu-one-vcpu-no-barriers.sh). */
static inline bool tcg_needs_spare_vcpu(const char *accel, const Gantry__DomainSpec *spec)
{
	return strcmp(accel, "tcg") == 0 && spec->max_vcpus == 1 && spec->spare_vcpu;
}

/* Returns why the running guest cannot change to this number of vCPUs (a static string), or NULL if it can. */
static inline const char *tcg_vcpu_hotplug_blocker(const char *accel, const Gantry__DomainSpec *spec, unsigned vcpus)
{
	if (strcmp(accel, "tcg") != 0)
		return NULL;
	/* The memory code of QEMU 7.2 keeps a reference to the removed vCPU, and crashes at the next hot-plug. */
	if (vcpus < spec->vcpus)
		return "without KVM a vCPU cannot be removed from a running guest";
	/* The firmware takes part in this, in system management mode, and the guest then hangs. */
	if (vcpus > spec->vcpus && spec->secure_boot)
		return "without KVM a vCPU cannot be added to a guest with Secure Boot";
	return NULL;
}
