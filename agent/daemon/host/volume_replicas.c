#include "agent/daemon/host/volume_replicas.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/replica_rule.h"
#include "lib/cluster/derived.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/spawn.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "storage/replica/replica_control.h"

#define AGAIN_MS 1000
#define STARTS_MS 2000 /* until a gantry-replica that does not listen is started again */
#define CONTROL ".control"

struct volume_replica {
	struct volume_replica *next;
	struct agent *agent;
	Gantry__Volume *volume; /* the newest goal */
	char *name;		/* POOL/VOLUME */
	char *error;		/* why its gantry-replica cannot be started; NULL: it can */
	bool wanted;
	bool opens;		       /* the volume is made available, and this may not be freed */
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
	if (c->report)
		gantry__replica_report__free_unpacked(TAKE_PTR(c->report), NULL);
	if (c->ordered)
		gantry__replica_order__free_unpacked(TAKE_PTR(c->ordered), NULL);
}

static void replica_free(struct volume_replica *c)
{
	gantry__volume__free_unpacked(c->volume, NULL);
	clear_replica_report_and_command(c);
	free(c->error);
	free(c->name);
	free(c);
}

/* Returns the number of the pair of replicas; "0": there is only one. Owner: caller. */
static char *replica_pair_id(const Gantry__Volume *v)
{
	return str_printf("%" PRIu64, v->replica ? v->replica->id : 0);
}

static char *replica_control_socket_path(const struct volume_replica *c)
{
	return str_printf(PATH_REPLICAS "/%s" CONTROL, c->name);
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
static int replica_spawn_daemon(const struct volume_replica *c, const struct replica_paths *paths, struct err *err)
{
	_cleanup_free_ char *log = str_printf(PATH_LOG "/replica-%s-%s.log", c->volume->pool, c->volume->name);
	_cleanup_close_ int fd = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);

	if (fd < 0)
		return err_set(err, errno, "log %s: %s", log, strerror(errno));
	char **argv = replica_build_argv(paths);
	const struct spawn_options options = {
		.argv = (const char *const *)argv, SPAWN_FDS(SPAWN_DEV_NULL, fd, fd), .daemon = true};
	int rc = spawn_start(&options, NULL, err);

	strv_free(argv);
	return rc;
}

static Gantry__Disk disk_spec_for_replica_volume(const struct volume_replica *c)
{
	Gantry__Disk disk = GANTRY__DISK__INIT;

	disk.pool = c->volume->pool;
	disk.volume = c->volume->name;
	disk.vdev = c->name;
	disk.format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	return disk;
}

static int replica_start_daemon(const struct volume_replica *c, const char *control, struct err *err)
{
	_cleanup_free_ char *directory = str_printf(PATH_REPLICAS_STATE "/%s", c->volume->pool);
	_cleanup_free_ char *map = str_printf("%s/%s", directory, c->volume->name), *pair = replica_pair_id(c->volume);
	_cleanup_free_ char *sockets = str_printf(PATH_REPLICAS "/%s", c->volume->pool), *image = NULL;
	_cleanup_free_ char *disk = volume_replica_socket_path(c->volume->pool, c->volume->name);
	const Gantry__Disk as_disk = disk_spec_for_replica_volume(c);
	int rc = storage_disk_uri(c->agent->host.storage, &as_disk, &image, err);

	if (rc == 0)
		rc = path_make_dirs(directory, 0700, err);
	if (rc == 0)
		rc = path_make_dirs(sockets, 0711, err); /* a QEMU opens the one that belongs to it */
	return rc
		       ?: replica_spawn_daemon(c,
					       &(struct replica_paths){.image = image,
								       .map = map,
								       .volume = c->name,
								       .control = control,
								       .disk = disk,
								       .pair = pair},
					       err);
}

/* The volume is available here. */
static void replica_on_volume_active(void *data, int rc, const struct err *err)
{
	_cleanup_free_ char *control = NULL;
	struct volume_replica *c = data;
	struct err why;

	c->opens = false;
	if (!c->wanted) {
		if (!c->conn)
			replica_free(c);
		return;
	}
	control = replica_control_socket_path(c);
	if (rc == 0) {
		rc = replica_start_daemon(c, control, &why);
		err = &why;
	}
	if (rc < 0 && (!c->error || strcmp(c->error, err->text) != 0))
		log_error("volume %s: %s", c->name, err->text);
	str_set(&c->error, rc < 0 ? err->text : NULL);
	c->again_ms = host_now_ms(&c->agent->host) + (rc < 0 ? AGAIN_MS : STARTS_MS);
	host_schedule_reconcile(&c->agent->host);
}

static void connect_or_start_replica_daemon(struct volume_replica *c)
{
	static const struct rpc_callbacks callbacks = {.on_frame = replica_on_control_frame,
						       .on_close = replica_on_control_close};
	_cleanup_free_ char *control = replica_control_socket_path(c);
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__Disk disk = disk_spec_for_replica_volume(c), *disks = &disk;
	struct err err;

	if (!c->refused && access(control, F_OK) == 0 &&
	    replica_connect_control_socket(c->agent->host.loop, control, &callbacks, c, &c->conn, &err) == 0)
		return;
	c->conn = NULL;
	c->refused = false;
	if (host_now_ms(&c->agent->host) < c->again_ms)
		return;
	c->again_ms = host_now_ms(&c->agent->host) + AGAIN_MS;
	spec.disks = &disks;
	spec.n_disks = 1;
	c->opens = storage_activate_volumes(c->agent->host.storage, &spec, replica_on_volume_active, c, &err) == 0;
	if (!c->opens)
		str_set(&c->error, err.text);
}

/* ---- what it is told ---- */

/* message: the body's. */
static void replica_send_command(struct volume_replica *c, Gantry__ReplicaOrder__BodyCase body, void *message)
{
	Gantry__ReplicaOrder order = GANTRY__REPLICA_ORDER__INIT;

	order.body_case = body;
	order.end = message; /* all bodies are in one union */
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

	if (peer) {
		connect.host = peer->name;
		connect.address = peer->migration_address[0] ? peer->migration_address : peer->address;
		connect.port = replica_tcp_port(c);
		connect.generation = c->volume->replica->generation;
		connect.volume = c->name;
	}
	replica_send_command(c, GANTRY__REPLICA_ORDER__BODY_CONNECT, &connect);
}

static void switch_replica_to_secondary(struct volume_replica *c)
{
	Gantry__ReplicaServe serve = GANTRY__REPLICA_SERVE__INIT;
	const struct hostconf *conf = &c->agent->host.conf;

	serve.host = c->volume->host;
	serve.generation = c->volume->replica->generation;
	serve.address = conf->migration_address[0] ? conf->migration_address : conf->address;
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
	_cleanup_free_ char *pair = replica_pair_id(c->volume);

	c->step = (struct replica_step){0};
	if (c->ends || (c->conn && !c->report))
		return;
	if (!c->conn) {
		if (!c->opens && !is_replica_being_created(c))
			connect_or_start_replica_daemon(c);
		return;
	}
	/* What it knows about the other replica is about a former one. */
	if (strcmp(c->report->pair, pair) != 0) {
		request_replica_daemon_exit(c);
		return;
	}
	c->step = replica_choose_next_action(c->volume, c->agent->host.conf.name, c->report,
					     host_now_ms(&c->agent->host), &c->memory);
	if (c->step.order == REPLICA_GO_STANDALONE)
		switch_replica_to_standalone(c);
	else if (c->step.order == REPLICA_CONNECT)
		connect_secondary_replica(c);
	else if (c->step.order == REPLICA_SERVE)
		switch_replica_to_secondary(c);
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
	}
}

static size_t count_local_volume_replicas(const struct agent *a)
{
	size_t n = 0;

	for (const struct volume_replica *c = a->replicas; c; c = c->next)
		n++;
	return n;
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

	if (glob(PATH_REPLICAS "/*/*" CONTROL, 0, NULL, &found) != 0)
		return;
	for (size_t i = 0; i < found.gl_pathc; i++)
		if (!is_known_replica_socket(a, found.gl_pathv[i]))
			(void)replica_connect_control_socket(a->host.loop, found.gl_pathv[i], &callbacks, NULL, &conn,
							     &err);
	globfree(&found);
}

void volume_replicas_update(struct agent *a)
{
	if (!a->host.goals)
		return;
	if (a->replicas_goals != a->host.goals_count) {
		size_t before = count_local_volume_replicas(a);
		bool first = !a->replicas_goals;

		a->replicas_goals = a->host.goals_count;
		replicas_apply_goals(a);
		if (first || count_local_volume_replicas(a) < before)
			stop_orphaned_replicas(a);
	}
	for (struct volume_replica *c = a->replicas; c; c = c->next)
		replica_reconcile(c);
}

bool volume_replicas_are_ready(const struct agent *a, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const struct volume_replica *c = replica_find(a, spec->disks[i]->pool, spec->disks[i]->volume);
		if (c && !c->report)
			return false;
	}
	return true;
}

void volume_replicas_report(const struct agent *a, Gantry__AgentReport *report, bool changing)
{
	for (const struct volume_replica *c = a->replicas; c; c = c->next) {
		Gantry__SecondaryReport *r;

		if (!c->step.requests && !(changing && c->report && c->report->remaining_bytes > 0))
			continue;
		r = PB_NEW(Gantry__SecondaryReport, gantry__secondary_report__init);
		pb_set_string(&r->pool, c->volume->pool);
		pb_set_string(&r->volume, c->volume->name);
		r->state = c->step.state;
		r->stuck = c->step.stuck;
		r->index = c->step.requests ? c->volume->replica->index : 0;
		pb_set_string(&r->reason, c->report->reason);
		r->remaining_bytes = c->report->remaining_bytes;
		r->total_bytes = c->report->total_bytes;
		PB_APPEND(report, replicas, r);
	}
}
