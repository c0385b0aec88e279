#include "lib/cluster/condition.h"

#include "lib/base/cleanup.h"
#include "lib/cluster/repository_kind.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING

static const struct condition_kind kinds[] = {
	[CONDITION(NONE)] = {"unknown-condition", "object", WARNING, "upgrade this program"},
	[CONDITION(
		REPOSITORY_UNREACHABLE)] = {"repository-unreachable", "repository", ERROR,
					    "check its server, and that all hosts reach it; the cluster keeps trying"},
	[CONDITION(REPOSITORY_NEARLY_FULL)] = {"repository-nearly-full", "repository", WARNING,
					       "enlarge it, or delete backups and run 'clusterctl repo gc'"},
	[CONDITION(REPOSITORY_DAMAGED)] = {"repository-damaged", "repository", ERROR,
					   "back these domains up again, run 'clusterctl backup verify', and delete "
					   "the backups that are still damaged"},
	[CONDITION(REPOSITORY_PRUNE_FAILING)] = {"repository-prune-failing", "repository", WARNING,
						 "check that the hosts may delete in it; the cluster keeps trying"},
	[CONDITION(REPOSITORY_GC_FAILING)] = {"repository-gc-failing", "repository", WARNING,
					      "remove the cause, and run 'clusterctl repo gc'"},
	[CONDITION(REPOSITORY_VERIFY_FAILING)] = {"repository-verify-failing", "repository", WARNING,
						  "remove the cause, and run 'clusterctl backup verify'"},
};

const struct condition_kind *condition_kind_of(Gantry__ConditionType type)
{
	return &kinds[(size_t)type < ARRAY_SIZE(kinds) ? type : CONDITION(NONE)];
}

void condition_for_each(const Gantry__ClusterModel *m,
			void (*visit)(void *data, const char *name, const Gantry__Condition *c), void *data)
{
	for (size_t i = 0; i < m->n_repositories; i++) {
		const Gantry__RepositoryStatus *status = repository_get_status(m->repositories[i]);

		for (size_t k = 0; k < status->n_conditions; k++)
			visit(data, m->repositories[i]->name, status->conditions[k]);
	}
}
