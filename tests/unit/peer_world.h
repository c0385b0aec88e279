/* Two clusters that know each other, as real models. Include cmocka.h before. */
#pragma once

#include "clusterd/core/model/migrations/peers.h"
#include "tests/unit/model_fixture.h"

#define WEB1 "00000000-0000-4000-8000-000000000001"
#define HEX32 "0123456789abcdef0123456789abcdef"
#define PEER_HASH "the hash of its secret"

/* Both clusters have the hosts hostA, hostB and hostC, the shared pool vms and the network lan. Each calls the other
 * one "other". */
static inline void peer_cluster_start(struct fixture *f, char uuid_digit)
{
	fixture_start(f);
	fixture_three_hosts(f);
	f->m.state->cluster_uuid[0] = uuid_digit;
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/vms', 'shared': true}}}");
	fixture_ok(f, "{'network_create': {'network': {'name': 'lan', 'type': 'bridge', 'bridge': 'br0'}}}");
	fixture_ok(f, "{'peer_cluster_allow': {'name': 'other', 'pools': ['vms'], 'networks': ['lan'], 'secret_hash': "
		      "'" PEER_HASH "'}}");
	fixture_ok(f, "{'peer_cluster_create': {'name': 'other', 'addresses': ['10.0.0.1'], 'token': '" HEX32 HEX32
		      "." HEX32 HEX32 "'}}");
}

/* web1 is assigned to hostA, which has not reported yet. */
static inline void peer_domain_create(struct fixture *f)
{
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'web1', 'size_bytes': 1048576, 'host': "
		      "'hostA'}}}");
	fixture_ok(f, "{'volume_report': {'pool': 'vms', 'name': 'web1', 'host': 'hostA', 'task_id': 1, 'ok': true}}");
	fixture_ok(f, "{'domain_create': {'start': true, 'spec': {'name': 'web1', 'uuid': '" WEB1 "', 'memory_bytes': "
		      "134217728, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web1'}], 'nics': "
		      "[{'mac': '00:16:3e:00:00:01', 'bridge': 'lan'}]}}}");
	fixture_ok(f, "{'domain_place': {'uuid': '" WEB1 "', 'host': 'hostA', 'generation': 1}}");
}

/* Does what the destination's clusterd does with a request. The caller owns the answer. */
static inline Gantry__PeerReply *peer_take(struct fixture *f, Gantry__PeerRequest *request)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerRequest body = GANTRY__CMD_PEER_REQUEST__INIT;

	body.secret_hash = (char *)PEER_HASH;
	body.request = request;
	command.body_case = GANTRY__COMMAND__BODY_PEER_REQUEST;
	command.peer_request = &body;
	if (fixture_apply(f, &command))
		return peer_build_migration_refusal(&f->m, request, f->result->text);
	return peer_build_migration_reply(&f->m, model_peer_cluster(&f->m, "other"), request->id);
}
