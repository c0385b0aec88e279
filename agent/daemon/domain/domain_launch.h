/* Starts a domain's QEMU, also for the destination of a migration: its files and volumes are checked, then (with
 * leases, which a destination QEMU gets at COMMIT) bridge, taps, directory, record and process are created. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Sets what the next QEMU is made from; a copy of spec is kept. */
void domain_launch_set_spec(struct domain *d, const Gantry__DomainSpec *spec, const Gantry__RunRecord *run);
/* Results in LIFE_CHECKED. */
void domain_launch_precheck(struct domain *d);
/* Results in LIFE_LAUNCHED. */
void domain_launch(struct domain *d);
/* Starts a second QEMU on the shared memory of the domain's, for a live update. Its taps are added to d->taps, also
 * if it fails. The callbacks get d. Owner of *ret: caller. -ENOTSUP: a NIC cannot have a second tap. Also fails like
 * shared_memory_open(), domain_tap_create(), qemu_args_build() or qemu_process_create(). */
int domain_launch_successor(struct domain *d, const struct qemu_process_callbacks *cb, struct qemu_process **ret,
			    struct err *err);
/* Called in each pass: continues a launch that has found QEMU replaced, once the new one is probed. */
void domain_launch_continue_after_probe(struct domain *d);
/* Removes what was created for a QEMU that has ended. */
void domain_launch_cleanup(struct domain *d);
/* Checks that a plain file or device can be used. -EEXIST if another domain of this host has it too and one of them
 * writes to it. Otherwise the errno of access(2). */
int domain_launch_check_disk(const struct domain *d, const Gantry__Disk *disk, struct err *err);
