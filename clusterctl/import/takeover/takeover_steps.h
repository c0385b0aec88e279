/* Takes one machine over, rehearses that, or hands it back. Each function continues where an interrupted call has
 * stopped. docs/internals/takeover.md has the order of the steps, and why no disk gets two writers. The functions
 * return 0, a negative errno with inv->err, or the exit status of a task that was left running. */
#pragma once

#include "clusterctl/command.h"
#include "clusterctl/import/takeover/source.h"
#include "proto/ctl.pb-c.h"

struct takeover {
	struct invocation *inv;
	struct source source;
	Gantry__CtlModel *model; /* as it was after the last step */
	uint32_t shutdown_s;	 /* time for a guest to shut down */
	bool verbose;		 /* print each step to stderr */
	uint64_t down_ms;	 /* of the last machine: from the request to shut down until it ran again; 0: none */
};

/* Reads the cluster's state again. Fails like ctl_call(). */
int takeover_refresh_cluster_state(struct takeover *t);
/* Asks the cluster whether it would create a planned machine, and start it if it runs. Fails like
 * ctl_dry_run_command(). */
int takeover_try_creation(struct takeover *t, const struct machine *m);
/* Takes the machine over. m has a plan or a record, and no obstacles. -EAGAIN: it was changed after the plan was made;
 * -EEXIST: an obstacle has appeared; -ETIMEDOUT: the guest does not shut down; -EBUSY: another command is moving it;
 * -EIO: the source has started it again; -ENOENT: its domain was deleted. Also fails like disk_location_move(),
 * firmware_import_run() or task_run(). */
int takeover_run(struct takeover *t, struct machine *m);
/* Adds the obstacles of a hand-back to a machine with a record. Fails like source_ssh_command(). */
int takeover_check_hand_back(struct takeover *t, struct machine *m);
/* Returns the machine to the source. Also undoes a takeover that has not ended. Does nothing to a machine that was not
 * taken over. -ETIMEDOUT: the guest does not shut down; -EIO: the source does not start it; -ENOENT: its domain was
 * deleted. Also fails like disk_location_move() or task_run(). */
int takeover_return_vm_to_source(struct takeover *t, struct machine *m);
/* Starts a copy of a planned machine without a network. Replaces an earlier one. -EEXIST: a file has the name of a
 * copied disk. Also fails like source_ssh_command(), firmware_import_run() or task_run(). */
int takeover_start_rehearsal_vm(struct takeover *t, struct machine *m);
/* Deletes that copy, if there is one. Fails like source_ssh_command() or task_run(). */
int takeover_delete_rehearsal_vm(struct takeover *t, struct machine *m);
