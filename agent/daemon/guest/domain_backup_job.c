/* What gantry-backup is told about the backup of a domain. */
#include <inttypes.h>
#include <string.h>

#include "agent/daemon/guest/domain_backup_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

static const Gantry__Repository *backup_repository(const struct domain *d, const char *name)
{
	const Gantry__AgentGoals *goals = d->host->goals;

	for (size_t i = 0; i < goals->n_repositories; i++)
		if (strcmp(goals->repositories[i]->name, name) == 0)
			return goals->repositories[i];
	return NULL;
}

static Gantry__BackupJob *backup_job(const struct domain *d, const Gantry__DomainGoal *goal,
				     const Gantry__Repository *repository)
{
	const Gantry__AgentGoals *goals = d->host->goals;
	Gantry__BackupJob *job = PB_NEW(Gantry__BackupJob, gantry__backup_job__init);
	Gantry__Backup *backup = PB_NEW(Gantry__Backup, gantry__backup__init);
	_cleanup_free_ char *run =
		str_printf("%s task %" PRIu64 " %s", goals->cluster_uuid, goal->backup->id, d->host->conf.name);

	job->verb = GANTRY__BACKUP_VERB__BACKUP_VERB_CREATE;
	job->repository = pb_clone(repository);
	job->backup = backup;
	job->bandwidth_bytes_per_s = goal->backup->bandwidth_bytes_per_s;
	pb_set_string(&job->run, run);
	pb_set_string(&backup->domain_uuid, d->uuid);
	pb_set_string(&backup->domain_name, goal->spec->name);
	pb_set_string(&backup->cluster_uuid, goals->cluster_uuid);
	pb_set_string(&backup->cluster_name, goals->cluster_name);
	pb_set_string(&backup->host, d->host->conf.name);
	pb_set_string(&backup->plan, goal->backup->plan);
	backup->spec = pb_clone(goal->spec);
	backup->policy = goal->ha && goal->policy ? pb_clone(goal->policy) : NULL;
	pb_strings_set(&backup->labels, &backup->n_labels, goal->labels, goal->n_labels);
	return job;
}

Gantry__BackupJob *domain_backup__job(const struct domain *d, const Gantry__DomainGoal *goal)
{
	const Gantry__Repository *repository = backup_repository(d, goal->backup->repository);

	return repository ? backup_job(d, goal, repository) : NULL;
}
