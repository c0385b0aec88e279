/* What the controllers of backups, syncs, restore tests and notifications have in common: a timer, and jobs of other
 * programs, which take some time to end. The first member of each of them. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"
#include "lib/rpc/backup_program.h"

struct controller {
	uv_loop_t *loop;
	struct cluster_node *node;
	uv_timer_t timer;
	unsigned jobs;		       /* that run */
	void (*on_closed)(void *data); /* not NULL: it is being closed */
	void *closed_data;
};

/* Calls look() regularly, with the controller as the timer's data. */
void controller_start_poll_timer(struct controller *k, uv_loop_t *loop, struct cluster_node *node, uint64_t every_ms,
				 uv_timer_cb on_poll);
/* Starts a job and counts it. Fails like backup_program_start(). on_end() has to call controller_job_ended() at its
 * end. */
int controller_start_backup_helper(struct controller *k, const Gantry__BackupJob *job,
				   const struct backup_program_callbacks *callbacks, void *data,
				   struct backup_program **ret, struct err *err);
void controller_job_ended(struct controller *k);
/* on_closed comes once, when the last job has ended; the caller ends them after this. The node may still answer
 * proposals, so the memory is freed when that is closed. */
void controller_close(struct controller *k, void (*on_closed)(void *data), void *data);
