/* A migration within one host: the two sides pass their messages in memory, and the QEMUs get a socket pair. */
#include "migrate/engine_internal.h"
#include "migrate/qemu_channel.h"

static struct engine *new_local_side(const struct engine_side *side, uv_loop_t *loop, struct engine_options o,
				     const struct engine_callbacks *cb, void *data, int fd)
{
	Gantry__MigrationOptions options = GANTRY__MIGRATION_OPTIONS__INIT;
	Gantry__MigrationGoal goal = *o.goal;
	Gantry__Task task = *goal.task;
	struct engine *en;

	options.plane = GANTRY__DATA_PLANE__DATA_PLANE_DIRECT;
	task.options = &options;
	goal.task = &task;
	goal.incoming = side == &engine__destination;
	o.goal = &goal;
	en = engine__new_migration(side, loop, &o, cb, data);
	en->way = MODE_SHARED_MEMORY;
	en->channels[0].net_fd = fd;
	en->channels[0].open = true;
	return en;
}

int engine_start_local_migration(uv_loop_t *loop, const struct engine_options *o, struct qemu_process *qemu,
				 const struct engine_callbacks *cb, void *data, struct engine **ret_source,
				 struct engine **ret_destination, struct err *err)
{
	Gantry__MigrationWelcome welcome = GANTRY__MIGRATION_WELCOME__INIT;
	struct engine *source, *destination;
	int fds[2], rc = qemu_channel_socketpair("local", fds, err);

	if (rc < 0)
		return rc;
	*ret_source = source = new_local_side(&engine__source, loop, *o, cb, data, fds[0]);
	*ret_destination = destination = new_local_side(&engine__destination, loop, *o, cb, data, fds[1]);
	source->qemu = qemu;
	source->local_peer = destination;
	destination->local_peer = source;
	engine__send_to_peer_host(destination, GANTRY__MIGRATION_MESSAGE__BODY_WELCOME, &welcome);
	return 0;
}
