#include "storage/replica/replica_control.h"

#include "lib/base/buf.h"
#include "lib/pb/pb.h"

char **replica_build_argv(const struct replica_paths *paths)
{
	const char *const all[] = {REPLICA_PROGRAM, "--image",	   paths->image, "--map",	 paths->map,
				   "--volume",	    paths->volume, "--control",	 paths->control, "--disk",
				   paths->disk,	    "--pair",	   paths->pair};
	size_t n = sizeof(all) / sizeof(all[0]);
	char **ret = mem_alloc((n + 1) * sizeof(*ret));

	for (size_t i = 0; i < n; i++)
		ret[i] = str_dup(all[i]);
	return ret;
}

int replica_connect_control_socket(uv_loop_t *loop, const char *control, const struct rpc_callbacks *cb, void *data,
				   struct rpc_conn **ret, struct err *err)
{
	return rpc_connect_unix(loop, control, 1u << FRAME_REPLICA, cb, data, ret, err);
}

Gantry__ReplicaReport *replica_parse_report(const struct frame *frame)
{
	return pb_unpack(&gantry__replica_report__descriptor, frame->len, frame->payload);
}
