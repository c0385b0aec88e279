/* backup-plan set, list, delete: backups that the cluster makes by itself. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/object_strings.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

int cmd_backup_plan_delete(struct invocation *inv)
{
	Gantry__CmdBackupPlanDelete body = GANTRY__CMD_BACKUP_PLAN_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("plan %s is deleted; its backups stay", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

static int read_backup_plan_options(struct invocation *inv, Gantry__BackupPlan *plan)
{
	const char *who = invocation_option(inv, "for"), *at = invocation_option(inv, "at"),
		   *on = invocation_option(inv, "on"), *keep = invocation_option(inv, "keep");
	int rc;

	if (!who || !at)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "a plan needs domains and a time: --for web1,@tier=db --at 02:00");
	cmd_split_comma_list(who, &plan->who, &plan->n_who);
	pb_set_string(&plan->repository, invocation_option(inv, "to"));
	rc = backup_times_parse(at, &plan->at_minutes, &plan->n_at_minutes, &inv->err);
	if (rc == 0 && on)
		rc = backup_weekdays_parse(on, &plan->weekdays, &plan->n_weekdays, &inv->err);
	if (rc == 0 && keep)
		rc = backup_retention_parse(keep, &plan->keep, &inv->err);
	return rc;
}

int cmd_backup_plan_set(struct invocation *inv)
{
	Gantry__CmdBackupPlanSet body = GANTRY__CMD_BACKUP_PLAN_SET__INIT;
	Gantry__BackupPlan *plan;
	int rc;

	plan = PB_NEW(Gantry__BackupPlan, gantry__backup_plan__init);
	pb_set_string(&plan->name, inv->args[0]);
	body.plan = plan;
	rc = read_backup_plan_options(inv, plan);
	if (rc == 0) {
		_cleanup_free_ char *when = backup_schedule_to_string(plan);
		_cleanup_free_ char *done = str_printf("plan %s runs at %s", plan->name, when);

		rc = task_run(inv, &body.base, done);
	}
	gantry__backup_plan__free_unpacked(plan, NULL);
	return rc;
}

int cmd_backup_plan_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Plan", .rows = "backup plans"},
						       {"Domains", false},
						       {"At", false},
						       {"Repository", false},
						       {"Keeps", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, 0, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_plans; i++) {
		const Gantry__BackupPlan *p = m->model->plans[i];
		char *const cells[] = {str_dup(p->name), strings_join_with_commas(p->who, p->n_who),
				       backup_schedule_to_string(p), str_dup(p->repository),
				       backup_retention_to_string(p->keep)};

		output_table_add_row(t, cells,
				     inv->format == OUTPUT_TABLE
					     ? json_pack("{s:s, s:s, s:s, s:s, s:s}", "name", cells[0], "domains",
							 cells[1], "at", cells[2], "repository", cells[3], "keeps",
							 cells[4])
					     : pbjson_from_message(&p->base, true));
	}
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
