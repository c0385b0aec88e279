/* How the agent starts gantry-replica, which keeps a volume on two hosts, and talks to it.
 *
 * Its command line has the fields of struct replica_config, in their order.
 *
 * Start it in its own session with log files as standard output and error, as qemu_process.c does: it outlives the
 * agent. The sockets exist when the control socket accepts a connection. The process locks the map, so a second one for
 * the same image ends with an error, unless the first one ends within REPLICA_LOCK_S. SIGTERM is the order END; SIGKILL
 * is safe, too: QEMU connects again to the next process and repeats its requests.
 *
 * Each host with a replica has one process. It answers reads of QEMU at any time, so the destination of a migration can
 * open the disk while its process still SERVES the source. Writes wait until it is a primary:
 *
 *     the log says that the other replica is   orders after the start
 *     OLD                                    ALONE with the round of the first report, then CONNECT
 *     CURRENT                                CONNECT. If that fails: OLD into the log, then ALONE
 *
 * After each report LOST the log has to say OLD once more before ALONE, even if it says so already: a command CURRENT
 * may still be on its way. A primary that fell back to ALONE by itself, because the other replica was OLD anyway, says
 * so. EQUAL and DISKLESS are the only reports after which the other replica may be called CURRENT. */
#pragma once

#include <uv.h>

#include "proto/replica.pb-c.h"
#include "lib/rpc/rpc.h"

#define REPLICA_PROGRAM "gantry-replica"
#define REPLICA_LOCK_S 10

struct replica_config {
	const char *volume;	  /* POOL/NAME */
	const char *identity;	  /* no other volume of any cluster has this text */
	const char *image;	  /* the file or device (image.h); empty: the process has none */
	const char *map;	  /* says where the replicas may differ; without it they are compared completely */
	const char *control;	  /* socket for agents: ReplicaOrders and ReplicaReports (proto/replica.proto) */
	const char *disk, *nvram; /* NBD sockets for the data area and the slots; only for their owner */
	const char *pki;	  /* directory with ca.crt, host.crt and host.key */
	const char *format;	  /* of the data area: "raw" or "qcow2" */
	uint64_t capacity_bytes;
	uint64_t pair;		      /* VolumeReplica.id; 0: there is no secondary */
	uint64_t replica, generation; /* of this side's ReplicaStatus */
};
/* Returns the arguments for the program, NULL-terminated. Owner: caller, each of them and the array (free). */
char **replica_build_argv(const struct replica_config *config);
/* The reverse; *ret borrows from argv. Returns false if the arguments are invalid. */
bool replica_parse_argv(int argc, char **argv, struct replica_config *ret);

/* Connects to a running process: reports arrive by cb->on_frame, replica_parse_report() reads them. Orders are sent
 * with rpc_send_message(conn, FRAME_REPLICA, &order->base). Fails like rpc_connect_unix(). */
int replica_connect_control_socket(uv_loop_t *loop, const char *control, const struct rpc_callbacks *cb, void *data,
				   struct rpc_conn **ret, struct err *err);
/* Returns the report in a frame; NULL: it cannot be read. Owner: caller (gantry__replica_report__free_unpacked). */
Gantry__ReplicaReport *replica_parse_report(const struct frame *frame);
