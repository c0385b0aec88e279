/* The record of a run: the virtual hardware that a guest keeps from its boot to its end, whatever its hosts have
 * meanwhile (docs/internals/run-record.md). Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

/* Converts "7.2.22" to 702; 0: unknown. */
unsigned qemu_release(const char *version);
/* Returns the accelerator with which a domain boots on a host that has host_accel. Borrowed. */
const char *run_record_accel_at_boot(const Gantry__DomainSpec *spec, const char *host_accel);
/* Returns the record of a boot with this accelerator and QEMU ("7.2.22"), with the CPU that the specification names.
 * oldest_release: of the QEMUs to which the guest may migrate, as by qemu_release(). Owner: caller. */
Gantry__RunRecord *run_record_new(const Gantry__DomainSpec *spec, const char *accel, const char *qemu_version,
				  unsigned oldest_release);
/* Returns whether the guest is emulated, with a RAM size at which a QEMU of this release loses its writes during a
 * migration (lib/cluster/guest/tcg_quirks.h). */
bool run_record_ram_is_unsafe(const Gantry__RunRecord *run, unsigned release);
/* Checks a record from outside the cluster against its specification. -EINVAL: it is malformed, or gives the guest
 * another machine or more memory than the specification. */
int run_record_check(const Gantry__RunRecord *run, const Gantry__DomainSpec *spec, struct err *err);
