#include "clusterctl/task_batch.h"

#include <errno.h>
#include <stdlib.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "clusterctl/task_watch.h"

static int note_refusal(struct task_batch *b, const char *text)
{
	fprintf(stderr, "clusterctl: %s\n", text);
	b->failed++;
	return 0;
}

int task_batch_add_result(struct task_batch *b, const Gantry__CommandResult *result)
{
	if (result->status != STATUS(OK))
		return note_refusal(b, result->text);
	b->ids = mem_realloc(b->ids, (b->n_ids + 1) * sizeof(*b->ids));
	b->ids[b->n_ids++] = result->task_id;
	if (*result->text && b->inv->progress != PROGRESS_NONE)
		fprintf(stderr, "%s\n", result->text);
	return b->inv->no_wait ? task_print_command_result(b->inv, result, NULL) : 0;
}

int task_batch_add(struct task_batch *b, ProtobufCMessage *body)
{
	Gantry__CommandResult *result = NULL;
	struct err err = {0};
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(b->inv, &c);

	if (rc < 0)
		return rc;
	rc = ctl_propose_command(c, body, &result, &err);
	if (rc == -EREMOTEIO && err.status != STATUS(NO_QUORUM))
		return note_refusal(b, err.text);
	if (rc < 0) {
		b->inv->err = err;
		return rc;
	}
	rc = task_batch_add_result(b, result);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static void on_batch_task_update(void *data, size_t which, const Gantry__CtlTask *news)
{
	struct task_batch *b = data;

	if (!news->ended)
		return;
	if (news->task->state == GANTRY__TASK_STATE__TASK_STATE_DONE) {
		task_print_outcome(b->inv, news, NULL);
		fflush(stdout);
		return;
	}
	fprintf(stderr, "clusterctl: %s was not %s: %s\n", news->task->domain_name, b->participle, news->task->reason);
	b->failed++;
}

int task_batch_finish(struct task_batch *b, int rc)
{
	if (rc == 0 && b->n_ids > 0 && !b->inv->no_wait)
		rc = task_watch(b->inv, b->ids, b->n_ids, on_batch_task_update, b);
	free(b->ids);
	if (rc == -EINTR || rc == -ETIMEDOUT) {
		fprintf(stderr, "clusterctl: this continues in the background; see 'clusterctl task list --running'\n");
		return rc == -EINTR ? 130 : STATUS(TIMEOUT);
	}
	return rc < 0 ? rc : b->failed > 0;
}
