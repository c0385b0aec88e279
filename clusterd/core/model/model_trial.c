#include "clusterd/core/model/model_trial.h"

#include "clusterd/core/model/model_internal.h"

static Gantry__CommandResult *apply_on_trial(struct model *trial, const Gantry__Command *command)
{
	Gantry__CommandResult *result = NULL;
	struct buf packed = {0};
	struct err err = {0};

	pb_pack(command, &packed);
	if (model_apply(trial, trial->state->applied_index + 1, trial->state->applied_epoch, packed.data, packed.len,
			&result, &err) < 0) {
		result = PB_NEW(Gantry__CommandResult, gantry__command_result__init);
		result->status = STATUS(FAILED);
		pb_set_string(&result->text, err.text);
	}
	buf_free(&packed);
	return result;
}

/* Applies the request for the volume, and the report of its host. Returns the refusal, or NULL. */
static Gantry__CommandResult *create_planned_volume(struct model *trial, uint32_t project_id, Gantry__Volume *planned)
{
	Gantry__CmdVolumeCreate create = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__CmdVolumeReport report = GANTRY__CMD_VOLUME_REPORT__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CommandResult *result;

	create.volume = planned;
	command.project_id = project_id;
	command.body_case = GANTRY__COMMAND__BODY_VOLUME_CREATE;
	command.volume_create = &create;
	result = apply_on_trial(trial, &command);
	if (result->status != STATUS(OK))
		return result;
	report.pool = planned->pool;
	report.name = planned->name;
	report.host = model_volume(trial, planned->pool, planned->name)->host;
	report.task_id = result->task_id;
	report.ok = true;
	command.body_case = GANTRY__COMMAND__BODY_VOLUME_REPORT;
	command.volume_report = &report;
	gantry__command_result__free_unpacked(result, NULL);
	gantry__command_result__free_unpacked(apply_on_trial(trial, &command), NULL);
	return NULL;
}

Gantry__CommandResult *model_try_command(const struct model *m, const Gantry__Command *command)
{
	Gantry__Command own = *command;
	Gantry__CommandResult *result = NULL;
	Gantry__CmdDomainCreate create;
	const Gantry__Domain *created;
	struct model trial;

	model_copy(m, &trial);
	if (own.body_case == GANTRY__COMMAND__BODY_DOMAIN_CREATE && !own.domain_create->n_new_volumes) {
		create = *own.domain_create;
		for (size_t i = 0; !result && i < create.n_planned_volumes; i++)
			result = create_planned_volume(&trial, own.project_id, create.planned_volumes[i]);
		create.n_planned_volumes = 0;
		own.domain_create = &create;
	}
	/* The result of another request would name another domain. */
	own.client = (char *)"";
	own.idempotency = NULL;
	result = result ?: apply_on_trial(&trial, &own);
	created = result->n_created == 1 ? model_domain_by_uuid(&trial, result->created[0]->uuid) : NULL;
	result->spec = created ? pb_clone(created->spec) : NULL;
	result->dry_run = true;
	result->task_id = result->log_index = 0;
	for (size_t i = 0; i < result->n_deleted_volumes; i++)
		result->deleted_volumes[i]->task = 0;
	model_free(&trial);
	return result;
}
