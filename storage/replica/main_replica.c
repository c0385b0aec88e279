/* gantry-replica keeps a volume on two hosts: the primary serves it to QEMU and writes to both, the secondary to its
 * replica. replica_control.h says how the agent uses it, core.h what the rules are. */
#include <errno.h>
#include <libgen.h>
#include <malloc.h>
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
#include "lib/base/log.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"
#include "lib/sandbox/sandbox.h"
#include "storage/replica/core.h"
#include "storage/replica/disk.h"
#include "storage/replica/link.h"
#include "storage/replica/nbd.h"
#include "storage/replica/replica_control.h"

#define DISK_THREADS "16"	   /* requests that the disk gets at the same time */
#define HEAP_KEPT_BYTES (32 << 20) /* while busy, so that large buffers are not faulted in for each request */
#define AGENTS_MAX 4
#define END_TICKS 3 /* seconds to get both sides equal before the process ends */

static struct replica {
	uv_loop_t *loop;
	struct replica_config config;
	struct image image;
	struct disk *disk;
	struct core *core;
	struct link *link;
	struct nbd *nbd, *nvram;
	struct rpc_listener *control;
	struct rpc_conn *agents[AGENTS_MAX];
	uv_timer_t tick;
	uv_signal_t term;
	uv_prepare_t ending;
	uint64_t verify_task;
	bool verifies;	    /* the agent has not heard of its end yet */
	bool lost;	    /* disk_error says that the image is not the replica any more */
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
	[CORE_DISKLESS] = GANTRY__REPLICA_STATE__REPLICA_STATE_DISKLESS,
	[CORE_FAILED] = GANTRY__REPLICA_STATE__REPLICA_STATE_FAILED,
};

static void send_replica_status_to_agent(struct rpc_conn *agent)
{
	Gantry__ReplicaReport report = GANTRY__REPLICA_REPORT__INIT;
	enum core_state state = replica_get_state(replica.core);

	report.state = states[state];
	report.reason = (char *)replica_link_down_reason(replica.link);
	report.remaining_bytes = replica_unsent_bytes(replica.core);
	report.total_bytes = replica.image.size;
	report.port = (uint32_t)replica_link_listen_port(replica.link);
	report.round = replica_state_epoch(replica.core);
	report.disk_error = replica.disk_error;
	report.needs_old =
		!replica_may_run_standalone(replica.core) &&
		(state == CORE_LOST || (state == CORE_RESYNCING && replica_blocked_flush_age_ticks(replica.core) > 1));
	report.pair = replica.config.pair;
	report.replica = replica.config.replica;
	report.generation = disk_generation(replica.disk);
	report.lost = replica.lost;
	report.capacity_bytes = replica.config.capacity_bytes;
	report.verify_task = replica.verify_task;
	report.unverified_bytes = replica_unverified_bytes(replica.core);
	report.differing_bytes = replica_differing_bytes(replica.core);
	rpc_send_message(agent, FRAME_REPLICA, &report.base);
}

static void broadcast_replica_status(void)
{
	for (unsigned i = 0; i < AGENTS_MAX; i++)
		if (replica.agents[i])
			send_replica_status_to_agent(replica.agents[i]);
}

/* ---- the superblock ---- */

static void record_image_fault(int rc, const struct err *err)
{
	if (strcmp(replica.disk_error, err->text) != 0)
		log_error("%s", err->text);
	snprintf(replica.disk_error, sizeof(replica.disk_error), "%s", err->text);
	replica.lost = rc == -ENODATA || rc == -ENOENT;
}

static void accept_nbd_clients(void)
{
	nbd_accept(replica.nbd);
	nbd_accept(replica.nvram);
}

/* Without an equal secondary a primary keeps an image that still has its data, even if it was deleted. For other lost
 * images the next process reports the fault, and QEMU waits for that. */
static void on_superblock_updated(int rc, const struct err *err)
{
	if (rc < 0)
		record_image_fault(rc, err);
	if (rc < 0 && !replica_detach_disk(replica.core) &&
	    (rc == -ENODATA || (rc == -ENOENT && replica_get_state(replica.core) == CORE_SECONDARY)))
		uv_stop(replica.loop);
	else
		accept_nbd_clients();
}

static bool is_image_attached(void)
{
	return replica_get_state(replica.core) != CORE_DISKLESS && replica_get_state(replica.core) != CORE_FAILED;
}

static void update_superblock(void)
{
	if (is_image_attached())
		disk_update_superblock(replica.disk, on_superblock_updated);
	else
		accept_nbd_clients();
}

/* ---- what the core wants ---- */

static void on_local_replica_io_done(void *data, struct request *r, int rc)
{
	static const char *const names[] = {"read", "write", "trim", "zero", "flush", "read"};

	if (rc < 0 && !(r->kind == REQUEST_TRIM && rc == -EOPNOTSUPP)) {
		struct err err;

		record_image_fault(
			err_set(&err, EIO, "cannot %s %s: %s", names[r->kind], replica.config.image, strerror(-rc)),
			&err);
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
	if (replica.verifies && !replica_unverified_bytes(replica.core)) {
		replica.verifies = false;
		broadcast_replica_status();
	}
}

static void on_replica_state_changed(void *data)
{
	static const char *const names[] = {"new",	"lost: the guest's writes wait",
					    "alone",	"catching up",
					    "equal",	"serving",
					    "diskless", "without a disk and without the other host"};

	/* An error while catching up costs the replica its role, which an earlier one must not. */
	if (replica_get_state(replica.core) == CORE_RESYNCING)
		replica.disk_error[0] = '\0';
	log_notice("the volume is %s", names[replica_get_state(replica.core)]);
	broadcast_replica_status();
}

/* ---- QEMU ---- */

/* NBD has no way to grow an export, and a qcow2 file has to grow. Its export is as large as it can ever become. */
static uint64_t disk_export_bytes(void)
{
	return strcmp(replica.config.format, "raw") == 0 ? replica.config.capacity_bytes : REPLICA_CAPACITY_MAX;
}

static void on_nvram_request(void *data, struct request *r)
{
	replica_submit_io(replica.core, r);
}

static void on_disk_request(void *data, struct request *r)
{
	if (r->offset + r->len > replica.config.capacity_bytes) {
		r->rc = -ENOSPC;
		nbd_send_reply(r);
		free(r);
		return;
	}
	r->offset += REPLICA_NVRAM_BYTES;
	replica_submit_io(replica.core, r);
}

/* No start, export or backup may begin with an image that was overwritten since the last tick. */
static void on_nbd_client_connecting(void *data)
{
	update_superblock();
}

static void on_nbd_client_gone(void *data, const void *client)
{
	replica_cancel_client_io(replica.core, client);
	update_superblock();
}

/* ---- the agent ---- */

/* A guest waits for the next process. */
static void exit_replica_if_idle(uv_prepare_t *handle)
{
	if (!is_image_attached() || replica_is_idle(replica.core))
		uv_stop(replica.loop);
}

static void begin_replica_shutdown(void)
{
	if (replica.end_ticks)
		return;
	replica.end_ticks = 1;
	replica.verify_task = 0;
	replica_verify(replica.core, VERIFY_OFF);
	replica_checkpoint_now(replica.core);
	uv_prepare_init(replica.loop, &replica.ending);
	uv_prepare_start(&replica.ending, exit_replica_if_idle);
}

static void apply_order_settings(const Gantry__ReplicaOrder *order)
{
	struct err err;

	if (order->diskless)
		replica_permit_diskless(replica.core);
	if (order->verify_task != replica.verify_task) {
		replica.verify_task = order->verify_task;
		replica.verifies = order->verify_task;
		replica_verify(replica.core, !order->verify_task ? VERIFY_OFF
					     : order->repair	 ? VERIFY_REPAIR
								 : VERIFY_COMPARE);
	}
	if (order->capacity_bytes <= replica.config.capacity_bytes)
		return;
	if (replica_link_grow(replica.link, image_logical_size(order->capacity_bytes), &err) < 0) {
		log_error("%s", err.text);
		return;
	}
	replica.config.capacity_bytes = order->capacity_bytes;
	nbd_resize(replica.nbd, disk_export_bytes());
}

static void handle_replica_control_command(const Gantry__ReplicaOrder *order)
{
	bool served = replica_get_state(replica.core) == CORE_SECONDARY;
	struct err err = {0};

	apply_order_settings(order);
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
		break;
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
	update_superblock();
	broadcast_replica_status();
	if (replica_is_idle(replica.core))
		malloc_trim(0);
	if (replica.end_ticks && replica.end_ticks++ > END_TICKS)
		uv_stop(replica.loop);
}

static void stop_replica_on_sigterm(uv_signal_t *signal, int number)
{
	begin_replica_shutdown();
}

static int start_replica_daemon(const struct replica_config *config, struct err *err)
{
	static const struct core_io io = {submit_io_to_local_replica, submit_io_to_peer_replica,
					  submit_replica_bitmap_write, reply_to_finished_replica_io,
					  on_replica_state_changed};
	static const struct nbd_callbacks disk = {on_disk_request, on_nbd_client_gone, on_nbd_client_connecting},
					  nvram = {on_nvram_request, on_nbd_client_gone, on_nbd_client_connecting};
	struct image *image = &replica.image;
	uint64_t instance;
	int rc = image_lock(image, config, err);

	if (rc < 0)
		return rc;
	if (getrandom(&instance, sizeof(instance), 0) != sizeof(instance))
		return err_set(err, errno, "no random numbers: %s", strerror(errno));
	if (*config->image && (rc = image_attach(image, err)) < 0)
		record_image_fault(rc, err);
	replica.disk = disk_new(replica.loop, image);
	replica.core = replica_core_new(image->size, image->bits, clock_wall_ms(), instance, &io, NULL);
	if (image->fd < 0)
		replica_start_without_disk(replica.core);
	replica.link = replica_link_new(replica.loop, image, replica.disk, replica.core);
	rc = nbd_listen(replica.loop, config->disk, disk_export_bytes(), image->block, &disk, NULL, &replica.nbd, err);
	if (rc == 0)
		rc = nbd_listen(replica.loop, config->nvram, REPLICA_NVRAM_BYTES, image->block, &nvram, NULL,
				&replica.nvram, err);
	if (rc < 0)
		return rc;
	return rpc_listen_unix(replica.loop, config->control, 1u << FRAME_REPLICA, on_replica_control_accepted, NULL,
			       &replica.control, err);
}

/* Its image and its map are open. It still loads renewed certificates, and removes its sockets. */
static int enter_replica_sandbox(const struct replica_config *config, struct err *err)
{
	_cleanup_free_ char *socket = str_dup(config->control);
	const struct sandbox_path paths[] = {{config->pki}, {dirname(socket), true}};

	return sandbox_enter(&(struct sandbox){SANDBOX_LANDLOCK | SANDBOX_NETWORK, paths, ARRAY_SIZE(paths)}, err);
}

int main(int argc, char **argv)
{
	struct err err = {0};

	if (!replica_parse_argv(argc, argv, &replica.config)) {
		fputs("gantry-replica is started by gantry-agent; see 'clusterctl pool create --replicas'\n", stderr);
		return 64;
	}
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN);
	mallopt(M_ARENA_MAX, 1);
	mallopt(M_MMAP_THRESHOLD, 2 * PART_BYTES);
	mallopt(M_TRIM_THRESHOLD, HEAP_KEPT_BYTES);
	setenv("UV_THREADPOOL_SIZE", DISK_THREADS, 1);
	log_open(REPLICA_PROGRAM, 0, NULL);
	replica.loop = uv_default_loop();
	if (start_replica_daemon(&replica.config, &err) < 0 || enter_replica_sandbox(&replica.config, &err) < 0) {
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
	unlink(replica.config.control);
	unlink(replica.config.disk);
	unlink(replica.config.nvram);
	log_notice("ended");
	log_close();
	return 0;
}
