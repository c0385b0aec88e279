/* A disk of an iSCSI target. Each portal is a path to it, and multipath combines them into one device. Other disks of
 * the target are left alone. All functions block: call them in the thread pool. */
#pragma once

#include "lib/cluster/iscsi_lun.h"
#include "lib/base/err.h"
#include "proto/agent.pb-c.h"

struct san {
	struct iscsi_lun lun;
	const Gantry__Pool *pool; /* the pool on the disk */
	char wwid[128];		  /* the identity of the disk; "": not known yet */
	char device[160];	  /* "/dev/mapper/WWID" */
	char warning[160];	  /* which paths are unavailable; "": none */
};

/* Logs in to each portal that answers, and finds the disk. Call it regularly: it opens lost sessions again, and fails
 * with -ESTALE if the LUN has become another disk. -ETIMEDOUT: there is no path to the disk; -EACCES: the target
 * refuses the CHAP account; -ENOENT: it has no such LUN; -EINVAL: the disk has no WWID; -ENODEV: multipath creates no
 * device. Also fails like command_run_get_first_line(). */
int san_connect_lun(struct san *san, struct err *err);
/* Reports which portals are unavailable, and for how long a lost path holds requests back. */
void san_read_path_facts(const struct san *san, Gantry__PoolFacts *facts);
/* Whether requests wait or fail while there is no path to the disk. At first they wait. */
void san_set_queue_if_no_path(const struct san *san, bool wait);
/* Removes the disk from this host, and logs out if it was the last one of the target. Does nothing while the disk is in
 * use. Fails like command_run_get_first_line(). */
int san_disconnect_lun(struct san *san, struct err *err);
