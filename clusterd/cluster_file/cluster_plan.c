#include "clusterd/cluster_file/cluster_plan.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

void cluster_plan_init_changeset(struct cluster_plan *p, uint64_t revision)
{
	*p = (struct cluster_plan){.command = PB_NEW(Gantry__CmdClusterApply, gantry__cmd_cluster_apply__init)};
	p->command->revision = revision;
}

void cluster_plan_free_changeset(struct cluster_plan *p)
{
	for (size_t i = 0; i < p->n_lines; i++) {
		free(p->lines[i].what);
		free(p->lines[i].from);
		free(p->lines[i].to);
	}
	free(p->lines);
	free(p->places);
	if (p->command)
		gantry__cmd_cluster_apply__free_unpacked(p->command, NULL);
	*p = (struct cluster_plan){0};
}

void cluster_plan_add_diff_line(struct cluster_plan *p, enum cluster_plan_action action, char *what, char *from,
				char *to)
{
	p->lines = mem_realloc(p->lines, mem_round_up_array_capacity(p->n_lines + 1) * sizeof(*p->lines));
	p->lines[p->n_lines++] = (struct cluster_plan_line){
		.action = action, .what = what, .from = from ? from : str_dup(""), .to = to ? to : str_dup("")};
}

void cluster_plan_add_config_change(struct cluster_plan *p, struct cluster_plan_place place,
				    Gantry__ClusterChange__BodyCase which, const void *body)
{
	Gantry__ClusterChange *change = PB_NEW(Gantry__ClusterChange, gantry__cluster_change__init);

	change->body_case = which;
	change->cluster_set = pb_clone(body); /* a union: each body has this place */
	p->places = mem_realloc(p->places, mem_round_up_array_capacity(p->command->n_changes + 1) * sizeof(*p->places));
	p->places[p->command->n_changes] = place;
	PB_APPEND(p->command, changes, change);
}

/* A pool that changes is removed and added at once. */
static int config_change_apply_order(Gantry__ClusterChange *const *change, size_t left)
{
	if (change[0]->body_case == CHANGE(POOL_CREATE) || change[0]->body_case == CHANGE(REPOSITORY_CREATE))
		return 0;
	if (change[0]->body_case == CHANGE(REPOSITORY_DELETE) || change[0]->body_case == CHANGE(PROJECT_CREATE))
		return 2;
	if (change[0]->body_case != CHANGE(POOL_DELETE))
		return 1;
	return left > 1 && change[1]->body_case == CHANGE(POOL_CREATE) &&
			       strcmp(change[1]->pool_create->pool->name, change[0]->pool_delete->name) == 0
		       ? 0
		       : 2;
}

void cluster_plan_sort_changes(struct cluster_plan *p)
{
	size_t n = p->command->n_changes, at = 0;
	Gantry__ClusterChange **changes = mem_alloc(n * sizeof(*changes));
	struct cluster_plan_place *places = mem_alloc(n * sizeof(*places));

	for (int turn = 0; turn <= 2; turn++)
		for (size_t i = 0; i < n; i++)
			if (config_change_apply_order(p->command->changes + i, n - i) == turn) {
				changes[at] = p->command->changes[i];
				places[at++] = p->places[i];
			}
	free(p->command->changes);
	free(p->places);
	p->command->changes = changes;
	p->places = places;
}

const char *cluster_plan_action_to_string(enum cluster_plan_action action)
{
	static const char *const names[] = {[PLAN_ADD] = "added", [PLAN_CHANGE] = "changed", [PLAN_REMOVE] = "removed"};

	return names[action];
}

size_t cluster_plan_count_diff_lines(const struct cluster_plan *p, enum cluster_plan_action action)
{
	size_t n = 0;

	for (size_t i = 0; i < p->n_lines; i++)
		n += p->lines[i].action == action;
	return n;
}
