/* restore --backup: restores a backup into new volumes, for a new domain or in place. */
#include <errno.h>
#include <stdio.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/backup/backup_find.h"
#include "clusterctl/commands/domains/new_domain.h"
#include "clusterctl/task_wait.h"
#include "lib/spec/backup_restore.h"

/* Labels decide who may do what, so restoring them needs more rights than the rest. */
static int run_backup_restore_task(struct invocation *inv, Gantry__CmdBackupRestore *body)
{
	size_t n = body->n_labels;
	int rc = task_run(inv, &body->base, NULL);

	if (n == 0 || invocation_option(inv, "label") || inv->err.status != GANTRY__STATUS__STATUS_PERMISSION)
		return rc;
	body->n_labels = 0;
	inv->err = (struct err){0};
	rc = task_run(inv, &body->base, NULL);
	body->n_labels = n;
	if (rc == 0)
		fprintf(stderr,
			"clusterctl: warning: %s has not got its labels again: that needs the right 'cluster'\n",
			body->spec->name);
	return rc;
}

int restore_domain_from_backup(struct invocation *inv, const char *what)
{
	struct restore_options options = {
		.as = invocation_option(inv, "as"),
		.pool = invocation_option(inv, "pool"),
		.start = invocation_option(inv, "start"),
		.live = invocation_option(inv, "live"),
		.disks = invocation_option(inv, "disk"),
		.skip_damaged = invocation_option(inv, "skip-damaged"),
		.force = inv->yes,
	};
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	Gantry__CmdBackupRestore *body = NULL;
	Gantry__BackupStep *shown = NULL;
	Gantry__CtlModel *m = NULL;
	struct found_backups found;
	int rc = backup_find_one(inv, what, &found);

	if (rc == 0)
		rc = cmd_fetch_objects(inv, NEEDS(DOMAIN) | NEEDS(VOLUME), &m);
	if (rc == 0) {
		request.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW;
		backup_set_id_in_repo_request(&found, &found.list[0], &request);
		rc = repository_send_request(inv, &request, NULL, NULL, &shown);
	}
	if (rc == 0 && !shown->backup)
		rc = err_set(&inv->err, EIO, "the repository did not show the backup");
	if (rc == 0) {
		options.repository = found.list[0].repository;
		rc = backup_restore_build_command(m->model, shown->backup, &options, NULL, &body, &inv->err);
	}
	if (rc == 0 && body->in_place && invocation_option(inv, "label"))
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--label is for a new domain: add --as NAME");
	if (rc == 0)
		new_domain_add_labels(inv, &body->labels, &body->n_labels);
	if (rc == 0)
		rc = run_backup_restore_task(inv, body);
	if (body)
		gantry__cmd_backup_restore__free_unpacked(body, NULL);
	if (shown)
		gantry__backup_step__free_unpacked(shown, NULL);
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	found_backups_free(&found);
	return rc;
}
