/* The progress of one task on stderr: a line that is updated on a terminal, otherwise one line per step. Or JSON
 * objects on stdout, one a line. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

struct progress_line {
	enum progress_form form;
	bool tty, open; /* open: the current line has no newline yet */
	int stage;
	uint32_t round;
	size_t steps;	     /* of a self-test or an import that were printed */
	char *reason, *note; /* last printed values */
	Gantry__ImportPlan *plan;
};

void progress_line_begin(struct progress_line *p, const struct invocation *inv);
void progress_line_show(struct progress_line *p, const Gantry__CtlTask *now);
/* Shows a text in the line that is updated; only on a terminal. */
void progress_line_overwrite(struct progress_line *p, const char *text);
/* Call this before any other output: it ends or clears the line that is updated. */
void progress_line_erase(struct progress_line *p);
void progress_line_end(struct progress_line *p);
/* Prints what an import leaves out or lacks. */
void progress_print_import_warnings(const Gantry__ImportPlan *plan);
