/* The changes of `cluster apply`: as text for users, and as a command. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "proto/command.pb-c.h"
#include "proto/model.pb-c.h"

enum cluster_plan_action { PLAN_ADD, PLAN_CHANGE, PLAN_REMOVE };

struct cluster_plan_line {
	enum cluster_plan_action action;
	char *what, *from, *to; /* "": nothing */
};

struct cluster_plan_place {
	size_t line, column; /* in the file, starting at 1 */
};

struct cluster_plan {
	struct cluster_plan_line *lines;
	size_t n_lines;
	Gantry__CmdClusterApply *command;
	struct cluster_plan_place *places; /* one for each change of the command */
	size_t revision_line;		   /* the line with the file's revision; 0: it has none */
	struct err late;		   /* set if the cluster has changed since the file was exported */
};

void cluster_plan_init_changeset(struct cluster_plan *p, uint64_t revision);
void cluster_plan_free_changeset(struct cluster_plan *p);
/* Adds a line for the user. Takes ownership of the three strings; NULL means "". */
void cluster_plan_add_diff_line(struct cluster_plan *p, enum cluster_plan_action action, char *what, char *from,
				char *to);
/* Adds a change to the command. Copies the body. */
void cluster_plan_add_config_change(struct cluster_plan *p, struct cluster_plan_place place,
				    Gantry__ClusterChange__BodyCase which, const void *body);
/* Sorts the changes so that the cluster accepts them: pools and repositories are added first and removed last, because
 * a host may be fenced by the disk of a pool, and backup plans name repositories. */
void cluster_plan_sort_changes(struct cluster_plan *p);
/* Returns "added", "changed" or "removed". */
const char *cluster_plan_action_to_string(enum cluster_plan_action action);
/* Returns the number of lines with this action. */
size_t cluster_plan_count_diff_lines(const struct cluster_plan *p, enum cluster_plan_action action);
