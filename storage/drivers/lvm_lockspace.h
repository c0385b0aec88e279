/* The lock space of a shared volume group, with either lock manager: dlm or sanlock. All functions block: call them in
 * the thread pool. */
#pragma once

#include "storage/drivers/lvm_command.h"

/* Checks that the group's lock manager (lvm_group.lock) fits the pool, and sets scope->sanlock. had_sanlock:
 * Pool.sanlock. -EINVAL: it does not fit; -ENOTSUP: the cluster cannot use that lock manager. */
int lvm_lockspace_check_lock_type(struct lvm_scope *scope, const char *group, const char *manager, bool had_sanlock,
				  struct err *err);
/* Joins the lock space if this host is not in it. *joined is 0 before the first call. Success sets it to another
 * number, which changes whenever the host has lost its locks. Fails like sanlock_join_lockspace() or lvm_run(). */
int lvm_lockspace_join(const struct lvm_scope *scope, const char *group, uint64_t *joined, struct err *err);
/* Sets up the scope for creating a shared group. LVM gives it the lock manager that runs on this host. Fails like
 * sanlock_check_daemon() if sanlock runs. */
int lvm_lockspace_prepare_vgcreate(struct lvm_scope *scope, const char *group, struct err *err);
/* Finds out what this host lacks for the locks. */
void lvm_lockspace_read_prerequisites(const struct lvm_scope *scope, const char *group, Gantry__PoolFacts *facts);
