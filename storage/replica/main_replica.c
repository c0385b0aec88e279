/* gantry-replica keeps a volume on two hosts: the primary serves it to QEMU and writes to both, the secondary to its
 * replica. replica_control.h says how the agent uses it, core.h what the rules are. */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "storage/replica/core.h"
#include "storage/replica/disk.h"
#include "storage/replica/link.h"
#include "storage/replica/nbd.h"
#include "storage/replica/replica_control.h"

#define DISK_THREADS "16" /* requests that the disk gets at the same time */
#define AGENTS_MAX 4
#define END_TICKS 3 /* seconds to get both sides equal before the process ends */

static struct replica {
	uv_loop_t *loop;
	struct disk *disk;
	struct core *core;
	struct link *link;
	struct nbd *nbd;
	struct rpc_listener *control;
	struct rpc_conn *agents[AGENTS_MAX];
	uv_timer_t tick;
	uv_signal_t term;
	uv_prepare_t ending;
	const char *pair;
	unsigned end_ticks; /* 0: not ending */
	char disk_error[ERR_TEXT_MAX];
} replica;

/* ---- reports ---- */

static const Gantry__ReplicaState states[] = {
	[CORE_NEW] = GANTRY__REPLICA_STATE__REPLICA_STATE_NEW,
	[CORE_LOST] = GANTRY__REPLICA_STATE__REPLICA_STATE_LOST,
	[CORE_STANDALONE] = GANTRY__REPLICA_STATE__REPLICA_STATE_ALONE,
	[CORE_RESYNCING] = GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP,
	[CORE_IN_SYNC] = GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL,
	[CORE_SECONDARY] = GANTRY__REPLICA_STATE__REPLICA_STATE_SERVING,
};

static void send_replica_status_to_agent(struct rpc_conn *agent)
{
	Gantry__ReplicaReport report = GANTRY__REPLICA_REPORT__INIT;
	enum core_state state = replica_get_state(replica.core);

	report.state = states[state];
	report.reason = (char *)replica_link_down_reason(replica.link);
	report.remaining_bytes = replica_unsent_bytes(replica.core);
	report.total_bytes = disk_replica_size(replica.disk);
	report.port = (uint32_t)replica_link_listen_port(replica.link);
	report.round = replica_state_epoch(replica.core);
	report.disk_error = replica.disk_error;
	report.needs_old =
		!replica_may_run_standalone(replica.core) &&
		(state == CORE_LOST || (state == CORE_RESYNCING && replica_blocked_flush_age_ticks(replica.core) > 1));
	report.pair = (char *)replica.pair;
	rpc_send_message(agent, FRAME_REPLICA, &report.base);
}

static void broadcast_replica_status(void)
{
	for (unsigned i = 0; i < AGENTS_MAX; i++)
		if (replica.agents[i])
			send_replica_status_to_agent(replica.agents[i]);
}

/* ---- what the core wants ---- */

static void on_local_replica_io_done(void *data, struct request *r, int rc)
{
	static const char *const names[] = {"read", "write", "trim", "zero", "flush", "read"};

	if (rc < 0 && !(r->kind == REQUEST_TRIM && rc == -EOPNOTSUPP)) {
		snprintf(replica.disk_error, sizeof(replica.disk_error), "cannot %s %u bytes at %llu: %s",
			 names[r->kind], r->len, (unsigned long long)r->offset, strerror(-rc));
		log_error("%s", replica.disk_error);
		broadcast_replica_status();
	}
	replica_on_local_io_done(replica.core, r, rc);
}

static void submit_io_to_local_replica(void *data, struct request *r)
{
	disk_submit_replica_io(replica.disk, r, on_local_replica_io_done, NULL);
}

static void submit_io_to_peer_replica(void *data, struct request *r)
{
	replica_link_send_to_secondary(replica.link, r);
}

static void on_replica_bitmap_written(void *data, int rc)
{
	if (rc < 0) {
		snprintf(replica.disk_error, sizeof(replica.disk_error), "cannot write the map: %s", strerror(-rc));
		log_error("%s", replica.disk_error);
		broadcast_replica_status();
	}
	replica_on_bitmap_written(replica.core, rc);
}

static void submit_replica_bitmap_write(void *data, const uint8_t *map, size_t from, size_t len)
{
	disk_write_replica_bitmap(replica.disk, map, from, len, on_replica_bitmap_written, NULL);
}

static void reply_to_finished_replica_io(void *data, struct request *r)
{
	if (r->client && r->peer)
		replica_link_reply_to_primary(replica.link, r);
	else if (r->client)
		nbd_send_reply(r);
	free(r->data);
}

static void on_replica_state_changed(void *data)
{
	static const char *const names[] = {"new",    "lost: the guest's writes wait", "alone", "catching up", "equal",
					    "serving"};

	log_notice("the volume is %s", names[replica_get_state(replica.core)]);
	broadcast_replica_status();
}

/* ---- QEMU ---- */

static void on_replica_nbd_request(void *data, struct request *r)
{
	replica_submit_io(replica.core, r);
}

static void on_nbd_client_gone(void *data, const void *client)
{
	replica_cancel_client_io(replica.core, client);
}

/* ---- the agent ---- */

/* A guest waits for the next process. */
static void exit_replica_if_idle(uv_prepare_t *handle)
{
	if (replica_is_idle(replica.core))
		uv_stop(replica.loop);
}

static void begin_replica_shutdown(void)
{
	if (replica.end_ticks)
		return;
	replica.end_ticks = 1;
	replica_checkpoint_now(replica.core);
	uv_prepare_init(replica.loop, &replica.ending);
	uv_prepare_start(&replica.ending, exit_replica_if_idle);
}

static void handle_replica_control_command(const Gantry__ReplicaOrder *order)
{
	bool served = replica_get_state(replica.core) == CORE_SECONDARY;
	struct err err = {0};

	switch (order->body_case) {
	case GANTRY__REPLICA_ORDER__BODY_ALONE:
		if (!replica_permit_standalone(replica.core, order->alone->round))
			log_notice("the order 'alone' is outdated");
		else if (served)
			replica_link_close(replica.link); /* the former primary may only be frozen */
		break;
	case GANTRY__REPLICA_ORDER__BODY_CONNECT:
		replica_link_connect(replica.link, order->connect);
		break;
	case GANTRY__REPLICA_ORDER__BODY_SERVE:
		if (replica_link_listen(replica.link, order->serve, &err) < 0)
			log_error("%s", err.text);
		break;
	case GANTRY__REPLICA_ORDER__BODY_END:
		begin_replica_shutdown();
		break;
	default:
		log_warning("the agent sent an unknown order");
	}
	broadcast_replica_status();
}

static void on_replica_control_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__ReplicaOrder *order = pb_unpack(&gantry__replica_order__descriptor, frame->len, frame->payload);

	if (!order) {
		rpc_conn_close(conn, "the order cannot be read");
		return;
	}
	handle_replica_control_command(order);
	gantry__replica_order__free_unpacked(order, NULL);
}

static void on_replica_control_open(struct rpc_conn *conn, void *data)
{
	for (unsigned i = 0; i < AGENTS_MAX; i++)
		if (!replica.agents[i]) {
			replica.agents[i] = conn;
			send_replica_status_to_agent(conn);
			return;
		}
	rpc_conn_close(conn, "too many connections");
}

static void on_replica_control_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	for (unsigned i = 0; i < AGENTS_MAX; i++)
		if (replica.agents[i] == conn)
			replica.agents[i] = NULL;
}

static void on_replica_control_accepted(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks cb = {.on_open = on_replica_control_open,
						.on_frame = on_replica_control_frame,
						.on_close = on_replica_control_close};

	rpc_conn_set_callbacks(conn, &cb, NULL);
}

/* ---- the process ---- */

static void on_replica_daemon_tick(uv_timer_t *timer)
{
	replica_tick(replica.core);
	replica_link_tick(replica.link);
	broadcast_replica_status();
	if (replica.end_ticks && replica.end_ticks++ > END_TICKS)
		uv_stop(replica.loop);
}

static void stop_replica_on_sigterm(uv_signal_t *signal, int number)
{
	begin_replica_shutdown();
}

static int start_replica_daemon(const struct replica_paths *paths, const char *pki, struct err *err)
{
	static const struct core_io io = {submit_io_to_local_replica, submit_io_to_peer_replica,
					  submit_replica_bitmap_write, reply_to_finished_replica_io,
					  on_replica_state_changed};
	static const struct nbd_callbacks nbd = {on_replica_nbd_request, on_nbd_client_gone};
	uint64_t instance, size;
	int rc;

	rc = disk_open_replica(replica.loop, paths->image, paths->map, paths->pair, REPLICA_LOCK_S, &replica.disk, err);
	if (rc < 0)
		return rc;
	size = disk_replica_size(replica.disk);
	if (replica_bitmap_bytes(size) > LIMIT_REPLICA_MAP_BYTES)
		return err_set(err, EFBIG, "the image %s is too large: at most %llu TiB can be kept on two hosts",
			       paths->image, LIMIT_REPLICA_MAP_BYTES * 8ull * PART_BYTES >> 40);
	if (getrandom(&instance, sizeof(instance), 0) != sizeof(instance))
		return err_set(err, errno, "no random numbers: %s", strerror(errno));
	replica.core =
		replica_core_new(size, disk_replica_dirty_bitmap(replica.disk), clock_wall_ms(), instance, &io, NULL);
	replica.link = replica_link_new(replica.loop, pki, paths->volume, size, replica.core);
	rc = nbd_listen(replica.loop, paths->disk, size, disk_replica_block_bytes(replica.disk), &nbd, NULL,
			&replica.nbd, err);
	if (rc < 0)
		return rc;
	return rpc_listen_unix(replica.loop, paths->control, 1u << FRAME_REPLICA, on_replica_control_accepted, NULL,
			       &replica.control, err);
}

static bool parse_replica_command_line(int argc, char **argv, struct replica_paths *paths, const char **pki)
{
	static const struct option options[] = {
		{"image", required_argument, NULL, 'i'},  {"map", required_argument, NULL, 'm'},
		{"volume", required_argument, NULL, 'v'}, {"control", required_argument, NULL, 'c'},
		{"disk", required_argument, NULL, 'd'},	  {"pair", required_argument, NULL, 'n'},
		{"pki", required_argument, NULL, 'p'},	  {NULL, 0, NULL, 0},
	};
	int option;

	while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
		const char **into = option == 'i'   ? &paths->image
				    : option == 'm' ? &paths->map
				    : option == 'v' ? &paths->volume
				    : option == 'c' ? &paths->control
				    : option == 'd' ? &paths->disk
				    : option == 'n' ? &paths->pair
				    : option == 'p' ? pki
						    : NULL;

		if (!into)
			return false;
		*into = optarg;
	}
	return optind == argc && paths->image && paths->map && paths->volume && paths->control && paths->disk &&
	       paths->pair;
}

int main(int argc, char **argv)
{
	const char *pki = PATH_CONFIG "/pki";
	struct replica_paths paths = {0};
	struct err err = {0};

	if (!parse_replica_command_line(argc, argv, &paths, &pki)) {
		fputs("gantry-replica is started by gantry-agent; see 'clusterctl pool create --replicas'\n", stderr);
		return 64;
	}
	signal(SIGPIPE, SIG_IGN);
	setenv("UV_THREADPOOL_SIZE", DISK_THREADS, 1);
	log_open(REPLICA_PROGRAM, 0, NULL);
	replica.loop = uv_default_loop();
	replica.pair = paths.pair;
	if (start_replica_daemon(&paths, pki, &err) < 0) {
		log_error("%s", err.text);
		return 1;
	}
	uv_timer_init(replica.loop, &replica.tick);
	uv_timer_start(&replica.tick, on_replica_daemon_tick, 1000, 1000);
	uv_signal_init(replica.loop, &replica.term);
	uv_signal_start(&replica.term, stop_replica_on_sigterm, SIGTERM);
	uv_run(replica.loop, UV_RUN_DEFAULT);
	replica_link_close(replica.link);
	/* While the map is locked, they are not those of the next process. */
	unlink(paths.control);
	unlink(paths.disk);
	log_notice("ended");
	log_close();
	return 0;
}
