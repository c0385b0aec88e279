#include "clusterd/daemon/jobs/restore_tester.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "lib/cluster/objective.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define POLL_MS 1000

struct restore_tester {
	struct controller controller;
	struct backup_program *program; /* NULL: none runs */
	char uuid[40];			/* of the domain whose backup is tested */
	uint64_t begun_ms;		/* the last restore test that this host has taken up */
	char repository[LIMIT_NAME_CHARS + 1];
};

static const struct model *current_cluster_model(const struct restore_tester *k)
{
	return cluster_node_model(k->controller.node);
}

static void on_restore_test_end_proposed(void *data, const Gantry__CommandResult *result)
{
	/* The restore test may have ended in another way, or under another leader. */
	if (result->status != STATUS(OK))
		log_debug("ending a restore test: %s", result->text);
}

/* again: the backup may be good. */
static void end_restore_test(struct restore_tester *k, const char *reason, bool again)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdRestoreTestEnd body = GANTRY__CMD_RESTORE_TEST_END__INIT;

	command.body_case = GANTRY__COMMAND__BODY_RESTORE_TEST_END;
	command.restore_test_end = &body;
	body.uuid = k->uuid;
	body.begun_ms = k->begun_ms;
	body.reason = (char *)reason;
	body.again = again;
	cluster_node_propose(k->controller.node, &command, on_restore_test_end_proposed, NULL);
}

/* ---- the restore ------------------------------------------------------------------- */

static void on_test_restore_proposed(void *data, const Gantry__CommandResult *result)
{
	struct restore_tester *k = data;
	/* Such as a pool that no longer exists. Other refusals come from the cluster's present state. */
	bool lost = result->status == STATUS(NO_SUCH) || result->status == STATUS(BAD_DATA);

	if (result->status != STATUS(OK) && !k->controller.on_closed)
		end_restore_test(k, result->text, !lost);
}

static void propose_test_restore(struct restore_tester *k, const Gantry__Backup *b)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	uint8_t random[64];
	struct err err = {0};

	if (!b) {
		end_restore_test(k, "the repository did not show the backup", false);
	} else if (getrandom(random, sizeof(random), 0) != sizeof(random)) {
		end_restore_test(k, "the host has no random numbers for its UUID", true);
	} else if (model_restore_test_plan(current_cluster_model(k), b, k->repository, random, &command.backup_restore,
					   &err) < 0) {
		end_restore_test(k, err.text, false);
	} else {
		command.body_case = GANTRY__COMMAND__BODY_BACKUP_RESTORE;
		/* Only the leader of this epoch may test backups. */
		command.epoch = current_cluster_model(k)->state->applied_epoch;
		cluster_node_propose(k->controller.node, &command, on_test_restore_proposed, k);
		gantry__cmd_backup_restore__free_unpacked(command.backup_restore, NULL);
	}
}

/* ---- the question -------------------------------------------------------------------- */

static void on_restore_test_query_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct restore_tester *k = data;

	k->program = NULL;
	if (!k->controller.on_closed && rc < 0)
		end_restore_test(k, err->text, false);
	else if (!k->controller.on_closed)
		propose_test_restore(k, last->backup);
	controller_job_ended(&k->controller);
}

static void query_backup_for_restore_test(struct restore_tester *k, const Gantry__BackupRecord *r)
{
	static const struct backup_program_callbacks callbacks = {.on_end = on_restore_test_query_exit};
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct err err = {0};

	snprintf(k->repository, sizeof(k->repository), "%s", r->repository);
	job.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW;
	job.repository = model_backup_repository(current_cluster_model(k), r->repository);
	job.backup = &backup;
	backup.domain_uuid = k->uuid;
	backup.time_ms = r->good_ms;
	if (!job.repository)
		end_restore_test(k, "its repository was removed", true);
	else if (controller_start_backup_helper(&k->controller, &job, &callbacks, k, &k->program, &err) < 0)
		end_restore_test(k, err.text, true);
}

static void on_restore_tester_timer(uv_timer_t *timer)
{
	struct restore_tester *k = timer->data;
	const Gantry__Domain *d = cluster_node_is_leader(k->controller.node)
					  ? model_restore_test_source_domain(current_cluster_model(k))
					  : NULL;
	const Gantry__BackupRecord *r = d ? objective_newest_backup(d) : NULL;

	if (k->program || !d || d->restore_test->begun_ms == k->begun_ms ||
	    model_restore_test_temp_domain(current_cluster_model(k)))
		return;
	snprintf(k->uuid, sizeof(k->uuid), "%s", d->spec->uuid);
	k->begun_ms = d->restore_test->begun_ms;
	if (r)
		query_backup_for_restore_test(k, r);
	else
		end_restore_test(k, "its backups were deleted", true);
}

struct restore_tester *restore_tester_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct restore_tester *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, on_restore_tester_timer);
	return k;
}

void restore_tester_close(struct restore_tester *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	if (k->program)
		backup_program_stop(k->program);
}

void restore_tester_free(struct restore_tester *k)
{
	free(k);
}
