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

/* Reads the cluster's state again. */
int takeover_refresh(struct takeover *t);
/* m has a plan or a record, and no obstacles. */
int takeover_take(struct takeover *t, struct machine *m);
/* Adds the obstacles of a hand-back to a machine with a record. */
int takeover_check_back(struct takeover *t, struct machine *m);
/* Also undoes a takeover that has not ended. Does nothing to a machine that was not taken over. */
int takeover_hand_back(struct takeover *t, struct machine *m);
/* Starts a copy of a planned machine without a network. Replaces an earlier one. */
int takeover_rehearse(struct takeover *t, struct machine *m);
/* Deletes that copy, if there is one. */
int takeover_end_rehearsal(struct takeover *t, struct machine *m);
