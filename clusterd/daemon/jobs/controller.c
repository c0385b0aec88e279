#include "clusterd/daemon/jobs/controller.h"

void controller_start_poll_timer(struct controller *k, uv_loop_t *loop, struct cluster_node *node, uint64_t every_ms,
				 uv_timer_cb on_poll)
{
	k->loop = loop;
	k->node = node;
	uv_timer_init(loop, &k->timer);
	k->timer.data = k;
	uv_timer_start(&k->timer, on_poll, every_ms, every_ms);
}

static void on_controller_timer_closed(uv_handle_t *handle)
{
	struct controller *k = handle->data;

	k->on_closed(k->closed_data);
}

static void close_controller_if_idle(struct controller *k)
{
	if (k->on_closed && !k->jobs)
		uv_close((uv_handle_t *)&k->timer, on_controller_timer_closed);
}

int controller_start_backup_helper(struct controller *k, const Gantry__BackupJob *job,
				   const struct backup_program_callbacks *callbacks, void *data,
				   struct backup_program **ret, struct err *err)
{
	int rc = backup_program_start(k->loop, job, callbacks, data, ret, err);

	k->jobs += rc == 0;
	return rc;
}

void controller_job_ended(struct controller *k)
{
	k->jobs--;
	close_controller_if_idle(k);
}

void controller_close(struct controller *k, void (*on_closed)(void *data), void *data)
{
	k->on_closed = on_closed;
	k->closed_data = data;
	uv_timer_stop(&k->timer);
	close_controller_if_idle(k);
}
