/* Resolves the names, ranges (app[01-20]) and labels (@tier=web) that a command takes in place of one name. The row of
 * the command says which of them it takes, and where they end (enum names_flags). */
#pragma once

#include "clusterctl/command.h"

struct selection {
	/* The command line has more than one plain name. The number of matches does not count, so that a script always
	 * gets the same form of output. If it is false, nothing was resolved, and there are no names. */
	bool several;
	size_t begin, end; /* the arguments that the names replace */
	char **names;	   /* in the order of the command line, each only once */
	size_t n_names;
	uint32_t *orders; /* with NAMES_IN_START_ORDER: the start order of each; otherwise NULL */
	char *unknown;	  /* the name or label that has no match */
};

/* -ENOENT: a name does not exist, or a label matches nothing; -EINVAL: a range is invalid, or the other arguments are
 * for one object only. Also fails like ctl_call(). Free *ret with selection_free(), also after an error. */
int selection_resolve(struct invocation *inv, struct selection *ret);
void selection_free(struct selection *s);
/* Runs the command for the i-th name. Returns what it does, such as -EREMOTEIO for a refusal. */
int selection_run_nth(struct invocation *inv, const struct selection *s, size_t i);
/* Runs it once, for all names. Returns what it does, such as -EREMOTEIO for a refusal. */
int selection_run_together(struct invocation *inv, const struct selection *s);
