/* Shows the progress of something that the leader carries out. Interrupting the display does not interrupt the
 * operation. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

struct model_watch {
	const void *data;
	unsigned kinds; /* NEEDS(...) of cmd.h: parts of the state to watch; 0: everything except events */
	/* Returns the progress as a line of text (owner: caller), or NULL when the operation is over. */
	char *(*progress)(const void *data, const Gantry__CtlModel *m);
	/* Called when it is over: prints the result and returns the exit status, or -errno with inv->err. */
	int (*over)(const void *data, struct invocation *inv, const Gantry__CtlModel *m);
	const char
		*left; /* printed if the user interrupts the display: what continues, and how to follow or cancel it */
};

/* Polls the cluster's state until `over` ends the wait. Returns the result of `over`, 130 for Ctrl-C, or 124 for
 * --timeout. Fails like ctl_call(). */
int model_watch_poll_until_done(struct invocation *inv, const struct model_watch *w);
