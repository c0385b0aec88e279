/* Tasks. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "lib/view/actor_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

static int parse_task_id(struct invocation *inv, const char *text, uint64_t *ret)
{
	if (text[strspn(text, "0123456789")] != '\0')
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				      "no task '%.60s'; 'clusterctl task list' shows the task numbers", text);
	return units_parse_number("the task", text, 1, UINT64_MAX, ret, &inv->err);
}

static void add_task_row(const struct invocation *inv, struct output_table *t, const Gantry__CtlModel *m,
			 const Gantry__Task *j)
{
	bool migration = j->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	const char *state = pbjson_enum_to_string(&gantry__task_state__descriptor, j->state);
	char *const cells[] = {
		str_printf("%" PRIu64, j->id),
		str_dup(pbjson_enum_to_string(&gantry__task_kind__descriptor, j->kind)),
		str_dup(task_target_object_name(j)),
		migration && j->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING
			? str_printf("%s", task_stage_to_string(j->stage))
			: str_dup(state),
		str_dup(j->source[0] ? j->source : "-"),
		str_dup(j->destination[0] ? j->destination : "-"),
		cmd_format_time(j->created_ms),
		j->by ? actor_view_user_and_source(j->by) : str_dup("-"),
		str_dup(j->reason),
	};

	output_table_add_row(t, cells, view_task_json(m, j, inv->whole));
}

int cmd_task_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Task", true, .rows = "tasks"},
						       {"Kind", false},
						       {"Of", false},
						       {"State", false},
						       {"From", false},
						       {"To", false},
						       {"Began", false},
						       {"By", false},
						       {"Reason", false}};
	bool running = invocation_has_verb(inv, "list") && invocation_option(inv, "running");
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(TASK), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_tasks; i++)
		if (!running || m->model->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			add_task_row(inv, t, m, m->model->tasks[i]);
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_task_watch(struct invocation *inv)
{
	Gantry__CtlTask *end = NULL;
	uint64_t id;
	int rc = parse_task_id(inv, inv->args[0], &id);

	if (rc == 0)
		rc = task_wait(inv, id, &end);
	if (rc != 0)
		return rc;
	rc = task_print_outcome(inv, end, NULL);
	gantry__ctl_task__free_unpacked(end, NULL);
	return rc;
}

static int cancel_task(struct invocation *inv, const char *text)
{
	Gantry__CmdTaskCancel body = GANTRY__CMD_TASK_CANCEL__INIT;
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = parse_task_id(inv, text, &body.task_id);

	if (rc == 0)
		rc = invocation_get_ctl_client(inv, &c);
	if (rc == 0)
		rc = ctl_propose_command(c, &body.base, &result, &inv->err);
	if (rc < 0)
		return rc;
	if (inv->format == OUTPUT_TABLE || inv->format == OUTPUT_NAME)
		printf(inv->format == OUTPUT_NAME ? "%s\n" : "task %s is being cancelled\n", text);
	else
		output_print_streamed_object(inv->format, pbjson_from_message(&result->base, true));
	gantry__command_result__free_unpacked(result, NULL);
	return 0;
}

/* A task that cannot be cancelled does not affect the others. */
int cmd_task_cancel(struct invocation *inv)
{
	struct err first = {0};
	int worst = 0;

	for (size_t i = 0; i < inv->n_args; i++) {
		int rc = cancel_task(inv, inv->args[i]);
		if (rc < 0 && worst == 0) {
			worst = rc;
			first = inv->err;
		} else if (rc < 0) {
			fprintf(stderr, "clusterctl: %s\n", inv->err.text);
		}
		if (rc == -EINTR)
			break;
	}
	inv->err = first;
	return worst;
}
