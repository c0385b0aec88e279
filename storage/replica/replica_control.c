#include "storage/replica/replica_control.h"

#include <inttypes.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"

#define TEXT_ARGS 10 /* with the program's name */
#define NUMBER_ARGS 4

char **replica_build_argv(const struct replica_config *c)
{
	const char *const texts[TEXT_ARGS] = {REPLICA_PROGRAM, c->volume, c->identity, c->image, c->map,
					      c->control,      c->disk,	  c->nvram,    c->pki,	 c->format};
	const uint64_t numbers[NUMBER_ARGS] = {c->capacity_bytes, c->pair, c->replica, c->generation};
	char **ret = mem_alloc((TEXT_ARGS + NUMBER_ARGS + 1) * sizeof(*ret));

	for (size_t i = 0; i < TEXT_ARGS; i++)
		ret[i] = str_dup(texts[i]);
	for (size_t i = 0; i < NUMBER_ARGS; i++)
		ret[TEXT_ARGS + i] = str_printf("%" PRIu64, numbers[i]);
	return ret;
}

bool replica_parse_argv(int argc, char **argv, struct replica_config *ret)
{
	uint64_t n[NUMBER_ARGS];

	if (argc != TEXT_ARGS + NUMBER_ARGS)
		return false;
	for (size_t i = 0; i < NUMBER_ARGS; i++)
		n[i] = strtoull(argv[TEXT_ARGS + i], NULL, 10);
	*ret = (struct replica_config){argv[1], argv[2], argv[3], argv[4], argv[5], argv[6], argv[7],
				       argv[8], argv[9], n[0],	  n[1],	   n[2],    n[3]};
	return ret->capacity_bytes > 0 && ret->capacity_bytes <= REPLICA_CAPACITY_MAX;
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
