/* The plan and the report of a takeover or a hand-back: a row for each machine, and the details below the table. */
#pragma once

#include "clusterctl/command.h"
#include "clusterctl/import/takeover/source.h"

struct takeover_result {
	struct machine *machine;
	const char *status;   /* "ready", "taken over" */
	bool refused;	      /* it has obstacles, or has failed */
	uint64_t ms, down_ms; /* 0: not measured */
};

/* Prints the table of the results. timed: with the columns of the times. Fails like output_table_print_and_free(). */
int takeover_print_results(struct invocation *inv, const struct source *s, const struct takeover_result *results,
			   size_t n, bool timed);
