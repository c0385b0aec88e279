/* Scripted scenarios. docs/internals/simulation.md describes the files. */
#pragma once

#include <stdio.h>

#include "lib/base/err.h"
#include "tests/sim/sim.h"

#define STEP_TOKENS_MAX 32

enum step_kind {
	STEP_SLEEP,
	STEP_FAULT,
	STEP_HEAL,
	STEP_DISASTER,
	STEP_PANIC,
	STEP_COMMAND,
	STEP_SUBMIT,
	STEP_AWAIT,
	STEP_EXPECT,
	STEP_KINDS
};

struct sim_step {
	enum step_kind kind;
	unsigned line;
	char *text;
	char *split, *token[STEP_TOKENS_MAX]; /* a copy of the text, and the words in it */
	size_t n_tokens;
	uint64_t us;
	unsigned host;	/* of several, the highest */
	uint64_t hosts; /* a bit a host */
	struct sim_planned_fault fault;
	Gantry__Command *command;
	char *pattern; /* for a line of the trace; NULL: the condition is about the cluster's state */
};

struct sim_scenario {
	struct sim_step options;	  /* the words are those of the command line */
	struct sim_planned_fault *faults; /* the lines with "at" */
	struct sim_step *steps;
	size_t n_faults, n_steps;
	unsigned last_host; /* the highest that it names */
};

/* The caller frees the scenario, also after an error. */
int scenario_read(const char *path, struct sim_scenario *ret, struct err *err);
void scenario_free(struct sim_scenario *sc);
void scenario_write_faults(FILE *f, const struct sim_scenario *sc);
/* Makes host1 the leader, so that a script can name it. */
void scenario_set_up(struct sim *s);
/* Runs the steps, and the world with them. A step that fails is a violation named "scenario". */
void scenario_run(struct sim *s, const struct sim_scenario *sc);
