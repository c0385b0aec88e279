#include "clusterctl/task_wait.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/progress_line.h"
#include "clusterctl/task_watch.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

struct waiting {
	struct progress_line line;
	Gantry__CtlTask *end;
};

static void show_progress_on_task_update(void *data, size_t which, const Gantry__CtlTask *news)
{
	struct waiting *w = data;

	progress_line_show(&w->line, news);
	if (news->ended)
		w->end = pb_clone(news);
}

static int report_task_failure(struct invocation *inv, const Gantry__Task *task)
{
	bool cancelled = task->state == GANTRY__TASK_STATE__TASK_STATE_CANCELLED;
	const char *reason = cancelled && strcmp(task->reason, "it was cancelled") == 0 ? "" : task->reason;

	return err_set_status(&inv->err, EREMOTEIO, task->import ? task->import->status : STATUS(FAILED),
			      "%s: task %" PRIu64 " (%s) %s%s%s", task_target_object_name(task), task->id,
			      pbjson_enum_to_string(&gantry__task_kind__descriptor, task->kind),
			      cancelled ? "was cancelled" : "failed", reason[0] ? ": " : "", reason);
}

int task_follow(struct invocation *inv, uint64_t task_id, Gantry__CtlTask **ret)
{
	struct waiting w = {0};
	int rc;

	progress_line_begin(&w.line, inv);
	rc = task_watch(inv, &task_id, 1, show_progress_on_task_update, &w);
	progress_line_end(&w.line);
	*ret = w.end;
	return rc;
}

int task_wait(struct invocation *inv, uint64_t task_id, Gantry__CtlTask **ret)
{
	Gantry__CtlTask *end;
	int rc = task_follow(inv, task_id, &end);

	if (rc == -EINTR || rc == -ETIMEDOUT) {
		fprintf(stderr,
			"clusterctl: continues in the background as task %" PRIu64
			"; follow it with: clusterctl task watch %" PRIu64 "\n",
			task_id, task_id);
		return rc == -EINTR ? 130 : STATUS(TIMEOUT);
	}
	if (rc < 0)
		return rc == -EREMOTEIO
			       ? rc
			       : err_prefix(&inv->err, rc, "task %" PRIu64 " continues in the background", task_id);
	if (end->task->state != GANTRY__TASK_STATE__TASK_STATE_DONE) {
		rc = report_task_failure(inv, end->task);
		gantry__ctl_task__free_unpacked(end, NULL);
		return rc;
	}
	*ret = end;
	return 0;
}

/* Returns the finished task and the current state of its domain. */
static json_t *finished_task_to_json(const struct invocation *inv, const Gantry__CtlTask *end)
{
	json_t *json, *domain;

	if (inv->whole)
		return pbjson_from_message(&end->base, true);
	domain = end->domain ? view_domain_json(NULL, end->domain, false) : json_null();
	if (end->task->kind == GANTRY__TASK_KIND__TASK_KIND_SAVE && end->domain &&
	    end->domain->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED)
		json_object_set_new(domain, "state", json_string("saved"));
	json = json_object();
	json_object_set_new(json, "task", view_task_json(NULL, end->task, false));
	json_object_set_new(json, "ended", json_boolean(end->ended));
	json_object_set_new(json, "domain", domain);
	return json;
}

int task_print_outcome(struct invocation *inv, const Gantry__CtlTask *end, const char *done)
{
	/* The progress output already showed the end. */
	if (inv->progress == PROGRESS_JSON || inv->quiet)
		return 0;
	if (inv->format == OUTPUT_NAME && end->task->n_clones > 0) {
		for (size_t i = 0; i < end->task->n_clones; i++)
			puts(end->task->clones[i]->name);
	} else if (inv->format == OUTPUT_NAME) {
		puts(task_target_object_name(end->task));
	} else if (inv->format != OUTPUT_TABLE) {
		return output_print_object(inv->format, finished_task_to_json(inv, end), &inv->err);
	} else {
		_cleanup_free_ char *summary = done ? str_dup(done) : task_result_summary_text(end);
		puts(summary);
	}
	return 0;
}

static json_t *command_result_to_json(const struct invocation *inv, const Gantry__CommandResult *result)
{
	json_t *json = pbjson_from_message(&result->base, true);

	if (!inv->whole)
		json_object_del(json, "log_index");
	if (result->n_deleted_volumes == 0)
		json_object_del(json, "deleted_volumes");
	if (result->n_kept_volumes == 0)
		json_object_del(json, "kept_volumes");
	/* These are for gantry-httpd. */
	json_object_del(json, "replayed");
	json_object_del(json, "key_reused");
	return json;
}

int task_print_command_result(struct invocation *inv, const Gantry__CommandResult *result, const char *done)
{
	if (inv->quiet)
		return 0;
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, command_result_to_json(inv, result), &inv->err);
	if (result->task_id != 0)
		printf(inv->format == OUTPUT_NAME ? "%" PRIu64 "\n" : "started as task %" PRIu64 "\n", result->task_id);
	else if (inv->format == OUTPUT_TABLE)
		puts(done ? done : result->text[0] ? result->text : "done");
	return 0;
}

/* Waits for the volumes of a deleted domain, which have a task each. */
static int finish_volume_deletions(struct invocation *inv, const Gantry__CommandResult *result)
{
	Gantry__CommandResult finished = *result;
	int status = 0;

	for (size_t i = 0; i < result->n_deleted_volumes; i++) {
		Gantry__CtlTask *end = NULL;
		int rc = task_wait(inv, result->deleted_volumes[i]->task, &end);

		gantry__ctl_task__free_unpacked(end, NULL);
		if (rc != 0 && rc != -EREMOTEIO)
			return rc;
		if (rc < 0)
			fprintf(stderr, "clusterctl: %s\n", inv->err.text);
		status = status ?: rc;
	}
	if (status < 0)
		return err_set_status(
			&inv->err, EREMOTEIO, STATUS(FAILED),
			"the domain is deleted, but not all of its volumes: try again with 'clusterctl vol delete'");
	finished.task_id = 0;
	return task_print_command_result(inv, &finished, NULL);
}

int task_finish(struct invocation *inv, const Gantry__CommandResult *result, const char *done)
{
	Gantry__CtlTask *end = NULL;
	int rc;

	if (result->n_deleted_volumes > 0 && !inv->no_wait)
		return finish_volume_deletions(inv, result);
	/* The cluster's own choices, with the reasons. */
	if (result->task_id != 0 && result->text[0] != '\0' && inv->progress != PROGRESS_NONE)
		fprintf(stderr, "%s\n", result->text);
	if (result->task_id != 0 && !inv->no_wait) {
		rc = task_wait(inv, result->task_id, &end);
		if (rc == 0)
			rc = task_print_outcome(inv, end, done);
		if (end)
			gantry__ctl_task__free_unpacked(end, NULL);
	} else {
		rc = task_print_command_result(inv, result, done);
	}
	return rc;
}

int task_run(struct invocation *inv, ProtobufCMessage *body, const char *done)
{
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0 && inv->trial)
		return ctl_dry_run_command(c, body, NULL, &inv->err);
	if (rc == 0)
		rc = ctl_propose_command(c, body, &result, &inv->err);
	if (rc < 0)
		return rc;
	rc = task_finish(inv, result, done);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}
