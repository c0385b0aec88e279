/* The record of a domain's run on this host (docs/internals/run-record.md). What concerns a QEMU that runs is read from
 * d->run, never from what the host has now. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/base/sys_usage.h"

/* Sets the record for the next QEMU of d->spec, and copies it. NULL: the goal has none, and the guest gets what this
 * host has. */
void domain_run_set(struct domain *d, const Gantry__RunRecord *run);
/* Checks that the host can start a QEMU for the record. -EAGAIN: it has not probed its QEMU yet. -ENOTSUP: it lacks
 * KVM. -EINVAL: the record is incomplete. */
int domain_run_check_host(const struct domain *d, struct err *err);
/* Records the version that the domain's QEMU states. */
void domain_run_on_qmp_ready(struct domain *d, const struct qmp *qmp);
/* Adds the accelerator and the QEMU of a running domain to its report, and what a new QEMU here would have. */
void domain_run_report(struct domain *d, Gantry__DomainReport *r);
bool domain_is_emulated(const struct domain *d);

/* Decides by the goals whether the QEMU that starts next gets shared memory, and creates that. *ret_fd: the caller's;
 * -1: the memory is private. Fails like shared_memory_create(). */
int domain_run_create_memory(struct domain *d, int *ret_fd, struct err *err);
/* Returns the memory that its QEMU has allocated; zeros without a QEMU. */
struct sys_process_memory domain_run_memory_usage(const struct domain *d);
