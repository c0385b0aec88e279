#include "agent/daemon/host/volume_replicas.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "agent/core/replica_rule.h"
#include "agent/daemon/guest/domain_mirror.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/cluster/derived.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/spawn.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"
#include "lib/sandbox/log_writer.h"
#include "storage/replica/replica_control.h"
#include "storage/replica_volume.h"
#include "lib/rpc/address_list.h"

#define AGAIN_MS 1000
#define STARTS_MS 2000 /* until a gantry-replica that does not listen is started again */
#define GC_RUNS 10 /* after a replica was dropped: its gantry-replica may still be starting, and takes time to end */

struct volume_replica {
	struct volume_replica *next;
	struct agent *agent;
	Gantry__Volume *volume;		  /* the newest goal */
	char *name;			  /* POOL/VOLUME */
	char *error;			  /* why its gantry-replica got no image; NULL: it got one */
	bool missing;			  /* that is the reason */
	char *peer_error;		  /* why it last lost the other replica since they were equal, or NULL */
	Gantry__CmdReplicaStatus *status; /* for the cluster; NULL: nothing is known yet */
	uint64_t reserved_bytes, reserving_bytes, reserving_task; /* capacity for which the image has space */
	uint64_t verify_began_ms;				  /* 0: no verification runs */
	bool wanted;
	bool opens;		       /* space is being reserved, and this may not be freed */
	bool refused;		       /* nobody listens on the control socket that exists */
	bool ends;		       /* its gantry-replica was told to end */
	struct rpc_conn *conn;	       /* to its gantry-replica; NULL: none */
	Gantry__ReplicaReport *report; /* NULL: nothing yet on this connection */
	Gantry__ReplicaOrder *ordered; /* the last one on this connection; NULL: none */
	struct replica_memory memory;
	struct replica_step step;
	uint64_t again_ms; /* not before this is a gantry-replica started */
};

static void clear_replica_report_and_command(struct volume_replica *c)
{
	str_set(&c->peer_error, NULL);
	if (c->report)
		gantry__replica_report__free_unpacked(TAKE_PTR(c->report), NULL);
	if (c->ordered)
		gantry__replica_order__free_unpacked(TAKE_PTR(c->ordered), NULL);
}

static void replica_free(struct volume_replica *c)
{
	gantry__volume__free_unpacked(c->volume, NULL);
	clear_replica_report_and_command(c);
	gantry__cmd_replica_status__free_unpacked(c->status, NULL);
	free(c->error);
	free(c->name);
	free(c);
}

/* A pool cannot be deleted while it has volumes. */
static const Gantry__Pool *replica_pool(const struct volume_replica *c)
{
	return storage_find_pool(c->agent->host.storage, c->volume->pool);
}

static uint64_t replica_capacity(const struct volume_replica *c)
{
	return sync_replica_capacity(replica_pool(c), c->volume);
}

static bool is_primary_replica(const struct volume_replica *c)
{
	return strcmp(c->volume->host, c->agent->host.conf.name) == 0;
}

static const Gantry__ReplicaStatus *committed_status(const struct volume_replica *c)
{
	return sync_replica_status(c->volume, c->agent->host.conf.name);
}

static bool is_diskless_primary(const struct volume_replica *c)
{
	return is_primary_replica(c) && sync_replica_set(c->volume)->diskless;
}

static char *replica_control_socket_path(const struct volume_replica *c)
{
	return replica_volume_socket(c->volume->pool, c->volume->name, "control");
}

/* The same on both hosts. */
static uint32_t replica_tcp_port(const struct volume_replica *c)
{
	return PORT_REPLICAS + (uint32_t)(c->volume->replica->id % PORT_REPLICAS_N);
}

/* ---- its gantry-replica ---- */

static const char *replica_state_text(Gantry__ReplicaState state)
{
	static const char *const texts[] = {
		[GANTRY__REPLICA_STATE__REPLICA_STATE_NEW] = "its replica here is served",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_LOST] =
			"the replica on the other host cannot be written, so writes wait",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_ALONE] = "written only here",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_CATCHING_UP] = "the replica on the other host gets what it lacks",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL] = "both replicas are equal",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_SERVING] = "the other host writes to its replica here",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_DISKLESS] = "only the replica on the other host is used",
		[GANTRY__REPLICA_STATE__REPLICA_STATE_FAILED] = "its replica here cannot be used",
	};

	return (size_t)state < ARRAY_SIZE(texts) ? texts[state] : "unknown state";
}

/* Each gantry-replica has a new socket, which belongs to the QEMU that uses the volume. */
static void chown_replica_socket_to_qemu(const struct volume_replica *c)
{
	struct err err;

	for (const struct domain *d = c->agent->host.domains; d; d = d->next) {
		const Gantry__Disk *disk = domain_has_qemu(d) ? derived_disk_of_volume(d->spec, c->volume) : NULL;
		_cleanup_free_ char *uri = NULL;

		if (disk && domain_disk_uri(d, disk, &uri, &err) < 0)
			log_warning("domain %s: %s", d->name, err.text);
	}
}

static void replica_on_control_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__ReplicaReport *report = replica_parse_report(frame);
	struct volume_replica *c = data;

	if (!report)
		return;
	if (!c->report || c->report->state != report->state)
		log_notice("volume %s: %s%s%s", c->name, replica_state_text(report->state), *report->reason ? ": " : "",
			   report->reason);
	if (!c->report)
		chown_replica_socket_to_qemu(c);
	else
		gantry__replica_report__free_unpacked(c->report, NULL);
	c->report = report;
	if (*report->reason)
		str_set(&c->peer_error, report->reason);
	else if (report->state == GANTRY__REPLICA_STATE__REPLICA_STATE_EQUAL)
		str_set(&c->peer_error, NULL);
	host_schedule_reconcile(&c->agent->host);
}

static void replica_on_control_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct volume_replica *c = data;

	c->conn = NULL;
	c->refused = rc == -ECONNREFUSED;
	c->ends = false;
	if (c->report)
		c->again_ms = 0; /* it has worked, and a guest may wait for the next one */
	clear_replica_report_and_command(c);
	if (!c->wanted && !c->opens)
		replica_free(c);
	else
		host_schedule_reconcile(&c->agent->host);
}

/* A daemon, as it outlives this agent. */
static int replica_spawn_daemon(const struct volume_replica *c, const struct replica_config *config, struct err *err)
{
	_cleanup_free_ char *log = str_printf(PATH_LOG "/replica-%s-%s.log", c->volume->pool, c->volume->name);
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return err_set(err, errno, "log %s: %s", log, strerror(errno));
	_cleanup_close_ int output = ends[0], fd = ends[1];
	char **argv = replica_build_argv(config);
	const struct spawn_options options = {
		.argv = (const char *const *)argv, SPAWN_FDS(SPAWN_DEV_NULL, fd, fd), .daemon = true};
	int rc = log_writer_start(&(struct log_stream){output, log}, 1, err) ?: spawn_start(&options, NULL, err);

	strv_free(argv);
	return rc;
}

static int replica_start_daemon(const struct volume_replica *c, struct err *err)
{
	const Gantry__Volume *v = c->volume;
	_cleanup_free_ char *directory = str_printf(PATH_REPLICAS_STATE "/%s", v->pool);
	_cleanup_free_ char *sockets = str_printf(PATH_REPLICAS "/%s", v->pool);
	_cleanup_free_ char *map = str_printf("%s/%s", directory, v->name),
			    *image = volume_image_uri(replica_pool(c), v);
	_cleanup_free_ char *control = replica_control_socket_path(c);
	_cleanup_free_ char *disk = replica_volume_socket(v->pool, v->name, "disk");
	_cleanup_free_ char *nvram = replica_volume_socket(v->pool, v->name, "nvram");
	_cleanup_free_ char *identity =
		str_printf("%s/%" PRIu64 "/%s", c->agent->host.goals->cluster_uuid, sync_replica_set(v)->id, c->name);
	const struct replica_config config = {
		.volume = c->name,
		.identity = identity,
		.image = c->error || is_diskless_primary(c) ? "" : image,
		.map = map,
		.control = control,
		.disk = disk,
		.nvram = nvram,
		.pki = PATH_CONFIG "/pki",
		.format = volume_format_to_string(v->format),
		.capacity_bytes = replica_capacity(c),
		.pair = v->replica ? v->replica->id : 0,
		.replica = committed_status(c)->id,
		.generation = committed_status(c)->generation,
	};

	/* A QEMU opens the sockets that belong to it. */
	int rc = path_make_dirs(directory, 0700, err) ?: path_make_dirs(sockets, 0711, err);
	return rc ?: replica_spawn_daemon(c, &config, err);
}

static void launch_replica_daemon(struct volume_replica *c)
{
	struct err err;

	if (replica_start_daemon(c, &err) < 0)
		log_error("volume %s: %s", c->name, err.text);
	c->again_ms = host_now_ms(&c->agent->host) + STARTS_MS;
}

/* ---- its image ---- */

static bool may_create_image(const struct volume_replica *c)
{
	return replica_may_create_image(c->volume, c->agent->host.conf.name);
}

static void reserve_replica_space(struct volume_replica *c, uint64_t capacity_bytes, volume_cb cb)
{
	c->opens = true;
	c->reserving_bytes = capacity_bytes;
	replica_volume_reserve(c->agent->host.loop, replica_pool(c), c->volume,
			       sync_replica_image_bytes(capacity_bytes), may_create_image(c), cb, c);
}

/* Returns false if the replica is no longer wanted. */
static bool end_reservation(struct volume_replica *c, int rc)
{
	c->opens = false;
	if (rc == 0)
		c->reserved_bytes = c->reserving_bytes;
	host_schedule_reconcile(&c->agent->host);
	if (c->wanted)
		return true;
	if (!c->conn)
		replica_free(c);
	return false;
}

static void on_reserved_for_start(void *data, int rc, const struct err *err)
{
	struct volume_replica *c = data;

	/* The goals may have changed meanwhile. */
	if (!end_reservation(c, rc) || c->reserving_bytes < replica_capacity(c) ||
	    (rc == -ENODATA && may_create_image(c)))
		return;
	if (rc < 0 && (!c->error || strcmp(c->error, err->text) != 0))
		log_error("volume %s: %s", c->name, err->text);
	str_set(&c->error, rc < 0 ? err->text : NULL);
	c->missing = rc == -ENODATA;
	launch_replica_daemon(c);
}

static void on_reserved_for_growth(void *data, int rc, const struct err *err)
{
	struct volume_replica *c = data;

	if (!end_reservation(c, rc))
		return;
	if (rc < 0)
		log_error("volume %s cannot grow: %s", c->name, err->text);
	c->again_ms = host_now_ms(&c->agent->host) + (rc < 0 ? REPLICA_RETRY_MS : 0);
	c->status->status->reserved_task = c->reserving_task;
	pb_set_string(&c->status->reserve_error, rc < 0 ? err->text : NULL);
}

/* The space is reserved before the cluster decides on the growth, or afterwards by a host that was not asked. */
static void reserve_for_growth(struct volume_replica *c)
{
	const Gantry__ReplicaSet *set = sync_replica_set(c->volume);
	uint64_t capacity = replica_capacity(c);

	if (c->opens || replica_has_fault(c->report))
		return;
	c->reserving_task = set->growth_task;
	if (set->growth_task && set->growth_task != c->status->status->reserved_task)
		reserve_replica_space(c, set->growth_bytes, on_reserved_for_growth);
	else if (!set->growth_task && capacity > c->report->capacity_bytes && capacity > c->reserved_bytes &&
		 host_now_ms(&c->agent->host) >= c->again_ms)
		reserve_replica_space(c, capacity, on_reserved_for_growth);
}

static void update_replica_status(struct volume_replica *c)
{
	const struct replica_facts facts = {.report = c->report,
					    .error = c->error,
					    .missing = c->missing,
					    .idle_primary = is_primary_replica(c) &&
							    !host_domains_use_volume(&c->agent->host, c->volume),
					    .now_ms = host_now_ms(&c->agent->host)};

	replica_update_status(&c->status, c->volume, &facts, &c->memory);
	c->verify_began_ms = !c->report->unverified_bytes ? 0 : c->verify_began_ms ?: facts.now_ms;
}

static void connect_or_start_replica_daemon(struct volume_replica *c)
{
	static const struct rpc_callbacks callbacks = {.on_frame = replica_on_control_frame,
						       .on_close = replica_on_control_close};
	_cleanup_free_ char *control = replica_control_socket_path(c);
	struct err err;

	if (!c->refused && access(control, F_OK) == 0 &&
	    replica_connect_control_socket(c->agent->host.loop, control, &callbacks, c, &c->conn, &err) == 0)
		return;
	c->conn = NULL;
	c->refused = false;
	if (host_now_ms(&c->agent->host) < c->again_ms)
		return;
	c->again_ms = host_now_ms(&c->agent->host) + AGAIN_MS;
	c->reserved_bytes = 0;
	if (is_diskless_primary(c))
		launch_replica_daemon(c);
	else
		reserve_replica_space(c, replica_capacity(c), on_reserved_for_start);
}

/* ---- what it is told ---- */

/* message: the body's. */
static void replica_send_command(struct volume_replica *c, Gantry__ReplicaOrder__BodyCase body, void *message)
{
	Gantry__ReplicaOrder order = GANTRY__REPLICA_ORDER__INIT;

	order.body_case = body;
	order.end = message; /* all bodies are in one union */
	if (body != GANTRY__REPLICA_ORDER__BODY_END) {
		order.capacity_bytes =
			c->step.diskless || c->reserved_bytes >= replica_capacity(c) ? replica_capacity(c) : 0;
		order.diskless = c->step.diskless;
		order.verify_task = is_primary_replica(c) ? sync_replica_set(c->volume)->verify_task : 0;
		order.repair = sync_replica_set(c->volume)->repair;
	}
	if (c->ordered && pb_equal(c->ordered, &order))
		return;
	if (c->ordered)
		gantry__replica_order__free_unpacked(c->ordered, NULL);
	c->ordered = pb_clone(&order);
	rpc_send_message(c->conn, FRAME_REPLICA, &order.base);
}

/* Returns the host of the secondary replica, or NULL if it is not online. */
static const Gantry__PeerHost *online_secondary_replica_host(const struct volume_replica *c)
{
	const Gantry__AgentGoals *goals = c->agent->host.goals;

	for (size_t i = 0; c->volume->replica && i < goals->n_peers; i++)
		if (strcmp(goals->peers[i]->name, c->volume->replica->host) == 0)
			return goals->peers[i]->away ? NULL : goals->peers[i];
	return NULL;
}

/* The cluster notices a lost host sooner than a connection does. */
static void connect_secondary_replica(struct volume_replica *c)
{
	Gantry__ReplicaConnect connect = GANTRY__REPLICA_CONNECT__INIT;
	const Gantry__PeerHost *peer = online_secondary_replica_host(c);
	_cleanup_free_ char *addresses = peer ? HOST_MIGRATION_ADDRESSES(peer) : NULL;

	if (peer) {
		connect.host = peer->name;
		connect.address = addresses;
		connect.port = replica_tcp_port(c);
		connect.generation = c->volume->replica->generation;
		connect.volume = c->name;
	}
	replica_send_command(c, GANTRY__REPLICA_ORDER__BODY_CONNECT, &connect);
}

static void switch_replica_to_secondary(struct volume_replica *c)
{
	Gantry__ReplicaServe serve = GANTRY__REPLICA_SERVE__INIT;
	_cleanup_free_ char *addresses = host_migration_addresses(&c->agent->host);

	serve.host = c->volume->host;
	serve.generation = c->volume->replica->generation;
	serve.address = addresses;
	serve.port = replica_tcp_port(c);
	replica_send_command(c, GANTRY__REPLICA_ORDER__BODY_SERVE, &serve);
}

static void switch_replica_to_standalone(struct volume_replica *c)
{
	Gantry__ReplicaAlone alone = GANTRY__REPLICA_ALONE__INIT;

	alone.round = c->report->round;
	replica_send_command(c, GANTRY__REPLICA_ORDER__BODY_ALONE, &alone);
}

static void request_replica_daemon_exit(struct volume_replica *c)
{
	Gantry__ReplicaEnd end = GANTRY__REPLICA_END__INIT;

	replica_send_command(c, GANTRY__REPLICA_ORDER__BODY_END, &end);
	c->ends = true;
}

/* ---- once per pass ---- */

static bool is_replica_being_created(const struct volume_replica *c)
{
	const Gantry__VolumeReplica *replica = c->volume->replica;

	return replica && replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_NEW &&
	       strcmp(replica->host, c->agent->host.conf.name) == 0;
}

static void replica_reconcile(struct volume_replica *c)
{
	c->step = (struct replica_step){0};
	if (c->ends || (c->conn && !c->report))
		return;
	if (!c->conn) {
		if (!c->opens && !is_replica_being_created(c))
			connect_or_start_replica_daemon(c);
		return;
	}
	c->step = replica_choose_next_action(c->volume, c->agent->host.conf.name, c->report,
					     host_now_ms(&c->agent->host), &c->memory);
	if (c->step.order == REPLICA_RESTART || !c->report->capacity_bytes) {
		c->step = (struct replica_step){0};
		request_replica_daemon_exit(c);
		return;
	}
	update_replica_status(c);
	reserve_for_growth(c);
	if (c->step.order == REPLICA_GO_STANDALONE)
		switch_replica_to_standalone(c);
	else if (c->step.order == REPLICA_CONNECT)
		connect_secondary_replica(c);
	else if (c->step.order == REPLICA_SERVE)
		switch_replica_to_secondary(c);
	else
		replica_send_command(c, GANTRY__REPLICA_ORDER__BODY__NOT_SET, NULL);
}

static struct volume_replica *replica_find(const struct agent *a, const char *pool, const char *volume)
{
	struct volume_replica *c = a->replicas;

	while (c && (strcmp(c->volume->pool, pool) != 0 || strcmp(c->volume->name, volume) != 0))
		c = c->next;
	return c;
}

/* The host has no replica of the volume any more. */
static void drop_local_volume_replica(struct volume_replica *c)
{
	if (c->conn) {
		request_replica_daemon_exit(c);
		rpc_conn_close(c->conn, NULL);
	} else if (!c->opens) {
		replica_free(c);
	}
}

static void replicas_apply_goals(struct agent *a)
{
	const Gantry__AgentGoals *goals = a->host.goals;

	for (struct volume_replica *c = a->replicas; c; c = c->next)
		c->wanted = false;
	for (size_t i = 0; i < goals->n_replicas; i++) {
		const Gantry__Volume *v = goals->replicas[i];
		struct volume_replica *c = replica_find(a, v->pool, v->name);

		if (!storage_find_pool(a->host.storage, v->pool) || !sync_replica_status(v, a->host.conf.name))
			continue;
		if (!c) {
			c = mem_alloc(sizeof(*c));
			c->agent = a;
			c->name = str_printf("%s/%s", v->pool, v->name);
			c->next = a->replicas;
			a->replicas = c;
		} else {
			gantry__volume__free_unpacked(c->volume, NULL);
		}
		c->volume = pb_clone(v);
		c->wanted = true;
	}
	for (struct volume_replica **p = &a->replicas, *c; (c = *p);) {
		if (c->wanted) {
			p = &c->next;
			continue;
		}
		*p = c->next;
		drop_local_volume_replica(c);
		a->replica_gc_runs = GC_RUNS;
	}
}

static void send_exit_to_orphaned_replica(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__ReplicaOrder order = GANTRY__REPLICA_ORDER__INIT;
	Gantry__ReplicaEnd end = GANTRY__REPLICA_END__INIT;

	order.body_case = GANTRY__REPLICA_ORDER__BODY_END;
	order.end = &end;
	rpc_send_message(conn, FRAME_REPLICA, &order.base);
}

static void on_orphan_replica_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
}

static bool is_known_replica_socket(const struct agent *a, const char *path)
{
	for (const struct volume_replica *c = a->replicas; c; c = c->next) {
		_cleanup_free_ char *control = replica_control_socket_path(c);

		if (strcmp(control, path) == 0)
			return true;
	}
	return false;
}

/* Ends the processes of replicas that the host lost while no agent ran, or none was connected to them. They would keep
 * their images open. */
static void stop_orphaned_replicas(struct agent *a)
{
	static const struct rpc_callbacks callbacks = {.on_frame = send_exit_to_orphaned_replica,
						       .on_close = on_orphan_replica_close};
	struct rpc_conn *conn;
	struct err err;
	glob_t found;

	if (glob(PATH_REPLICAS "/*/*.control", 0, NULL, &found) != 0)
		return;
	for (size_t i = 0; i < found.gl_pathc; i++)
		if (!is_known_replica_socket(a, found.gl_pathv[i]))
			(void)replica_connect_control_socket(a->host.loop, found.gl_pathv[i], &callbacks, NULL, &conn,
							     &err);
	globfree(&found);
}

/* Also removes the sockets of a gantry-replica that was killed. Returns false if that has to be tried again: one that
 * runs has the map's lock, which keeps the process of a new volume with this name waiting. */
static bool remove_map_if_orphaned(const struct agent *a, const char *map)
{
	static const char *const kinds[] = {"control", "disk", "nvram"};
	_cleanup_free_ char *pool = str_dup(map + strlen(PATH_REPLICAS_STATE "/"));
	char *volume = strchr(pool, '/');

	*volume++ = '\0';
	if (replica_find(a, pool, volume))
		return true;
	_cleanup_close_ int fd = open(map, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		_cleanup_free_ char *path = replica_volume_socket(pool, volume, kinds[i]);

		unlink(path);
	}
	return unlink(map) == 0;
}

static void remove_orphaned_maps(struct agent *a)
{
	glob_t found;

	if (glob(PATH_REPLICAS_STATE "/*/*", 0, NULL, &found) != 0)
		return;
	for (size_t i = 0; i < found.gl_pathc; i++)
		if (!remove_map_if_orphaned(a, found.gl_pathv[i]))
			a->replica_gc_runs = GC_RUNS;
	globfree(&found);
}

void volume_replicas_update(struct agent *a)
{
	if (!a->host.goals)
		return;
	if (a->replicas_goals != a->host.goals_count) {
		if (!a->replicas_goals)
			a->replica_gc_runs = GC_RUNS;
		a->replicas_goals = a->host.goals_count;
		replicas_apply_goals(a);
	}
	if (a->replica_gc_runs > 0 && host_now_ms(&a->host) >= a->replica_gc_ms) {
		a->replica_gc_runs--;
		a->replica_gc_ms = host_now_ms(&a->host) + AGAIN_MS;
		stop_orphaned_replicas(a);
		remove_orphaned_maps(a);
	}
	for (struct volume_replica *c = a->replicas; c; c = c->next)
		replica_reconcile(c);
}

static bool is_replica_settled(const struct volume_replica *c)
{
	return c->report && !c->ends &&
	       replica_is_settled(c->volume, c->agent->host.conf.name, c->report, replica_capacity(c));
}

int volume_replicas_check_primary(const struct agent *a, const char *pool, const char *volume, struct err *err)
{
	const struct volume_replica *c = replica_find(a, pool, volume);

	if (!pool_is_replicated(storage_find_pool(a->host.storage, pool)))
		return 0;
	if (!c || !is_primary_replica(c))
		return err_set(err, ESTALE, "volume '%s/%s' has its primary replica on another host now: try again",
			       pool, volume);
	return is_replica_settled(c) ? host_check_replica_usable(&a->host, c->volume, err) : -EAGAIN;
}

bool volume_replicas_block_writes(const struct agent *a, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const struct volume_replica *c = replica_find(a, spec->disks[i]->pool, spec->disks[i]->volume);
		if (c && replica_step_blocks_writes(&c->step))
			return true;
	}
	return false;
}

bool volume_replicas_are_ready(const struct agent *a, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const struct volume_replica *c = replica_find(a, spec->disks[i]->pool, spec->disks[i]->volume);
		if (c && !is_replica_settled(c))
			return false;
	}
	return true;
}

static void report_verification_progress(const struct volume_replica *c, Gantry__AgentReport *report)
{
	Gantry__VolumeReport *r = PB_NEW(Gantry__VolumeReport, gantry__volume_report__init);
	Gantry__MigrationProgress *p = r->progress =
		PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);

	p->task_id = r->task_id = c->report->verify_task;
	p->total_bytes = c->report->total_bytes;
	p->remaining_bytes = c->report->unverified_bytes;
	p->transferred_bytes = p->total_bytes - p->remaining_bytes;
	p->elapsed_ms = host_now_ms(&c->agent->host) - c->verify_began_ms;
	p->throughput_bytes_per_s = p->elapsed_ms ? p->transferred_bytes * 1000 / p->elapsed_ms : 0;
	pb_set_string(&p->note, "compared");
	PB_APPEND(report, volumes, r);
}

void volume_replicas_report(const struct agent *a, Gantry__AgentReport *report, bool changing)
{
	for (const struct volume_replica *c = a->replicas; c; c = c->next) {
		Gantry__SecondaryReport *r;

		if (c->status)
			PB_APPEND(report, replica_statuses, pb_clone(c->status));
		if (changing && c->report && c->verify_began_ms)
			report_verification_progress(c, report);
		if (!c->step.requests && !(changing && c->report && c->report->remaining_bytes > 0))
			continue;
		r = PB_NEW(Gantry__SecondaryReport, gantry__secondary_report__init);
		pb_set_string(&r->pool, c->volume->pool);
		pb_set_string(&r->volume, c->volume->name);
		r->state = c->step.state;
		r->stuck = c->step.stuck;
		r->index = c->step.requests ? c->volume->replica->index : 0;
		/* A secondary that fails again and again is connected for a part of the time. */
		pb_set_string(&r->reason, r->stuck ? c->peer_error : c->report->reason);
		r->remaining_bytes = c->report->remaining_bytes;
		r->total_bytes = c->report->total_bytes;
		PB_APPEND(report, replicas, r);
	}
}
