/* Parts of `migrate`, in addition to migrate_precheck_and_print() and migrate_stopped_domain() of cmd.h. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* --storage: whether the domain's disks can move to this pool. DURING: from one host's local pool to another's. */
enum disks_move { DISKS_BEFORE, DISKS_DURING, DISKS_AFTER };
/* Finds when the disks move to the pool `to`. -ENOENT: there is no such domain or pool; -EINVAL: the other arguments do
 * not allow it. Also fails like ctl_call(). */
int migrate_choose_disk_method(struct invocation *inv, const char *to, enum disks_move *ret);
/* Moves the domain's volumes to the pool `to`, one by one. -ENOENT: there is no such domain; -EINVAL: an option is
 * invalid. Also fails like task_run(). */
int migrate_move_disks(struct invocation *inv, const char *to);
