#include "migrate/source_recovery.h"

#include <errno.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/paths.h"
#include "lib/base/limits.h"
#include "migrate/fake_destination.h"
#include "migrate/qemu_channel.h"
#include "hypervisor/qemu/qemu_migration.h"
#include "hypervisor/qemu/thread_suspend.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/run_state.h"

#define RESCUE_TICK_MS 20
#define RESCUE_PATIENCE_MS 400 /* QMP without an answer for this long is blocked */
#define RESCUE_READ_PATIENCE_MS                                                                                        \
	3000 /* the same while the stream is read: that cannot block QMP, so the host is rather busy */
#define RESCUE_READ_BYTES 65536
#define RESCUE_READS_MAX 256 /* a tick */
#define RESCUE_HOLD_MS 5000
#define RESCUE_SWITCHOVER_MS 10000 /* then a stream that has not failed is cancelled, as a last resort */
#define RESCUE_DEADLINE_MS 30000
#define RESCUE_CUTS_MAX 2
#define RESCUE_FD "gantry-migration-again"

/* One QMP command is open at a time; its answer determines the next one. */
enum rescue_query {
	QUERY_NOTHING,
	QUERY_MIGRATION,
	QUERY_CANCEL,
	QUERY_CONTINUE,
	QUERY_STATUS,
	QUERY_CONT,
	QUERY_CLOSEFD,
	QUERY_BLOCKS,
	QUERY_TAKE,
	QUERY_RESUME,
	QUERY_PAUSE
};

struct rescue {
	uv_loop_t *loop;
	uv_timer_t tick;
	struct qemu_process *qemu; /* NULL: cancelled */
	struct rollback_facts
		facts; /* a stream in post-copy must not be cut: QEMU would wait for another one for ever */
	bool closing;
	bool no_cancel; /* QEMU refuses to cancel in post-copy, as it does since 10.0 */
	pid_t held;	/* QEMU's migration thread, while its migration is cancelled */
	enum rescue_query pending_query;
	uint64_t requested_ms, ticked_ms;
	uint64_t replying_ms, silent_ms; /* how long QEMU has been so, while this process ran */
	bool migration_over;
	unsigned copies; /* number of our ends that were closed in QEMU */
	int cuts;	 /* attempts to cut the stream: by yank, then by its socket */
	int open;	 /* open timer and QMP command */
	rescue_cb cb;
	void *data;
	char status[32];
	struct err error;
	struct fake_destination *fake_destination; /* replaces a lost destination; NULL: not needed */
};

static void migration_recovery_unref(struct rescue *r)
{
	if (--r->open > 0)
		return;
	fake_destination_free(r->fake_destination);
	free(r);
}

static void on_migration_recovery_closed(uv_handle_t *handle)
{
	migration_recovery_unref(handle->data);
}

/* Finds QEMU's migration thread, by its old name or its new one. Without it cancelling depends on luck. */
static pid_t suspend_qemu_migration_thread(pid_t qemu)
{
	pid_t held = thread_suspend(qemu, "live_migration");

	return held == -ESRCH ? thread_suspend(qemu, "mig/src/main") : held;
}

/* Releases the stopped thread, if there is one. */
static void resume_qemu_migration_thread(struct rescue *r)
{
	thread_resume(r->held);
	r->held = 0;
}

static void finish_migration_recovery(struct rescue *r, int rc, const struct err *err)
{
	rescue_cb cb = r->cb;
	struct err none = {0};

	if (r->closing)
		return;
	r->closing = true;
	resume_qemu_migration_thread(r);
	uv_close((uv_handle_t *)&r->tick, on_migration_recovery_closed);
	if (cb)
		cb(r->data, rc, err ? err : &none);
}

void source_recovery_cancel_rollback(struct rescue *r)
{
	if (!r)
		return;
	r->cb = NULL;
	r->qemu = NULL;
	finish_migration_recovery(r, 0, NULL);
}

/* ---- the stream ---- */

static bool is_migration_channel_address(const struct sockaddr_storage *address, socklen_t len)
{
	const struct sockaddr_un *local = (const struct sockaddr_un *)address;
	char text[sizeof(local->sun_path) + 1] = "";
	size_t n = len > offsetof(struct sockaddr_un, sun_path) ? len - offsetof(struct sockaddr_un, sun_path) : 0;

	if (address->ss_family == AF_INET)
		return ((const struct sockaddr_in *)address)->sin_port == htons(PORT_MIGRATION);
	if (address->ss_family == AF_INET6)
		return ((const struct sockaddr_in6 *)address)->sin6_port == htons(PORT_MIGRATION);
	if (address->ss_family != AF_UNIX || !n || n > sizeof(local->sun_path))
		return false;
	memcpy(text, local->sun_path, n);
	return strstr(text + !text[0], QEMU_CHANNEL_NAME) != NULL; /* a name in the abstract namespace begins with 0 */
}

/* Whether this is the end of a migration stream that the source QEMU writes to. */
static bool is_sending_socket(int fd)
{
	struct sockaddr_storage address = {0};
	socklen_t len = sizeof(address);

	return getpeername(fd, (struct sockaddr *)&address, &len) == 0 && is_migration_channel_address(&address, len);
}

/* Whether this is one end of a migration stream: between QEMU and its agent, or (mode `direct`) between two QEMUs. */
static bool is_migration_socket(int fd)
{
	struct sockaddr_storage address = {0};
	socklen_t len = sizeof(address);

	if (getsockname(fd, (struct sockaddr *)&address, &len) == 0 && is_migration_channel_address(&address, len))
		return true;
	return is_sending_socket(fd);
}

/* ---- reading the stream ---- */

/* If nobody reads the stream it is full, and QEMU is blocked in a write, perhaps while it holds its lock: QMP does not
 * work then. So the stream is read and discarded, through the copies of our ends that QEMU has. */
static bool drain_migration_socket(int fd, void *data)
{
	struct sockaddr_storage address = {0};
	socklen_t len = sizeof(address);
	char waste[RESCUE_READ_BYTES];

	if (getsockname(fd, (struct sockaddr *)&address, &len) < 0 || address.ss_family != AF_UNIX ||
	    !is_migration_channel_address(&address, len))
		return false;
	for (int i = 0; i < RESCUE_READS_MAX && recv(fd, waste, sizeof(waste), MSG_DONTWAIT) > 0;)
		i++;
	*(bool *)data = true;
	return false;
}

/* Whether there is a stream to read. */
static bool drain_migration_stream(struct rescue *r)
{
	bool read = false;

	if (!r->migration_over)
		(void)qemu_process_dup_matching_socket(r->qemu, drain_migration_socket, &read);
	if (r->fake_destination)
		(void)fake_destination_reply_to_qemu(r->fake_destination, &r->error);
	return read || r->fake_destination;
}

/* ---- cutting the stream ---- */

/* shutdown() works on the connection, whoever holds it: QEMU's stream ends as if the peer had gone. All of them are
 * cut. */
static bool shut_down_migration_socket(int fd, void *data)
{
	if (is_migration_socket(fd) && shutdown(fd, SHUT_RDWR) == 0)
		*(bool *)data = true;
	return false;
}

static int shut_down_qemu_migration_sockets(struct qemu_process *qemu)
{
	bool cut = false;
	int rc = qemu_process_dup_matching_socket(qemu, shut_down_migration_socket, &cut);

	return cut ? 0 : rc;
}

/* QEMU still sends everything, and then fails for lack of the destination's reply. A connection that was reset has no
 * peer's address, and fails by itself. */
static bool cut_return_path(int fd, void *data)
{
	if (is_sending_socket(fd))
		(void)shutdown(fd, SHUT_RD);
	return false;
}

static void yank_migration_stream(struct rescue *r)
{
	struct qmp *oob = qemu_process_qmp_oob(r->qemu);
	int rc = -ENOTCONN;

	r->requested_ms = uv_now(r->loop);
	if (oob && r->cuts++ == 0)
		rc = qmp_execute_oob(oob, "yank", json_pack("{s:[{s:s}]}", "instances", "type", "migration"), NULL,
				     NULL);
	if (rc < 0) {
		r->cuts = RESCUE_CUTS_MAX;
		rc = shut_down_qemu_migration_sockets(r->qemu);
	}
	if (rc < 0)
		err_set(&r->error, -rc, "the stalled migration stream of QEMU (pid %d) cannot be cut: %s",
			(int)qemu_process_pid(r->qemu), strerror(-rc));
}

/* ---- QMP ---- */

static void on_migration_recovery_qmp_reply(void *data, int rc, json_t *ret, const struct err *err);

static bool track_pending_qmp_query(struct rescue *r, enum rescue_query query, int rc)
{
	if (rc < 0)
		return false;
	r->pending_query = query;
	r->requested_ms = uv_now(r->loop);
	r->open++;
	return true;
}

static bool send_migration_recovery_qmp(struct rescue *r, enum rescue_query query, const char *command, json_t *args)
{
	struct qmp *qmp = qemu_process_qmp(r->qemu);

	if (!qmp)
		json_decref(args);
	return track_pending_qmp_query(
		r, query, qmp ? qmp_execute(qmp, command, args, on_migration_recovery_qmp_reply, r) : -ENOTCONN);
}

/* A post-copy that has lost its destination waits for another one (fake_destination.h). */
static void attach_fake_post_copy_dest(struct rescue *r, json_t *blocks)
{
	struct qmp *qmp = qemu_process_qmp(r->qemu);
	int fds[2];

	if (!qmp || !json_is_string(blocks) || qemu_channel_socketpair(NULL, fds, &r->error) < 0)
		return;
	if (track_pending_qmp_query(r, QUERY_TAKE,
				    qmp_send_fd(qmp, RESCUE_FD, fds[0], on_migration_recovery_qmp_reply, r)))
		r->fake_destination = fake_destination_new_for_post_copy(fds[1], json_string_value(blocks));
	else
		close(fds[1]);
	close(fds[0]);
}

static void recovery_handle_migration_status(struct rescue *r, json_t *ret)
{
	const char *status = json_string_value(json_object_get(ret, "status"));
	enum qemu_abort_step step = qemu_migration_abort_step(status, r->facts.continued);

	r->migration_over = step == QEMU_ABORT_DONE;
	if (r->migration_over || !strncmp(status, "postcopy-recover", strlen("postcopy-recover")))
		return;
	if (step == QEMU_ABORT_CONTINUE) {
		send_migration_recovery_qmp(r, QUERY_CONTINUE, "migrate-continue",
					    qemu_migration_continue_args(status));
		return;
	}
	if (step == QEMU_ABORT_CUT && !r->facts.post_copy && r->replying_ms < RESCUE_SWITCHOVER_MS) {
		(void)qemu_process_dup_matching_socket(r->qemu, cut_return_path, NULL);
		return;
	}
	if (!strcmp(status, "postcopy-paused")) {
		r->facts.post_copy = true;
		r->fake_destination = fake_destination_free(r->fake_destination); /* an attempt that did not help */
		send_migration_recovery_qmp(r, QUERY_BLOCKS, "human-monitor-command",
					    json_pack("{s:s}", "command-line", "info ramblock"));
		return;
	}
	if (r->fake_destination)
		return;
	/* It then waits for another destination, as if it had lost this one. */
	if (r->no_cancel) {
		send_migration_recovery_qmp(r, QUERY_PAUSE, "migrate-pause", NULL);
		return;
	}
	/* In post-copy migrate_cancel breaks the stream before it changes the state. A migration thread that notices in
	 * between waits for a new stream, for ever: on a busy host this happens in every third case. So the thread is
	 * stopped until QEMU has answered. */
	if (!strcmp(status, "postcopy-active")) {
		r->facts.post_copy = true;
		r->held = suspend_qemu_migration_thread(qemu_process_pid(r->qemu));
	}
	if (!send_migration_recovery_qmp(r, QUERY_CANCEL, "migrate_cancel", NULL))
		resume_qemu_migration_thread(r);
}

/* Ends the jobs that copy disks, and removes their nodes. Returns true if there was none left. */
static bool end_disk_mirror_jobs(struct rescue *r)
{
	struct block_jobs *jobs = qemu_process_get_block_jobs(r->qemu);
	bool none = true;

	if (!block_jobs_ensure_queried(jobs))
		return false;
	for (struct block_job *job = jobs->first, *next; job; job = next) {
		_cleanup_free_ char *node = str_dup(job->id);

		next = job->next;
		if (strncmp(job->id, ENGINE_DISK_JOB, strlen(ENGINE_DISK_JOB)) != 0)
			continue;
		none = false;
		if (job->state != BLOCK_JOB_CONCLUDED)
			block_job_pause_guest_and_cancel(jobs, job);
		else if (block_job_dismiss(jobs, job) == 0)
			qmp_execute(jobs->qmp, "blockdev-del", json_pack("{s:s}", "node-name", node), NULL, NULL);
	}
	return none;
}

/* Closes one after the other; a missing one is no failure. */
static void close_qemu_stored_fds(struct rescue *r)
{
	char name[64];

	snprintf(name, sizeof(name), ENGINE_FD_KEEP "-%u", ++r->copies);
	if (r->copies > LIMIT_MIGRATION_CHANNELS ||
	    !send_migration_recovery_qmp(r, QUERY_CLOSEFD, "closefd", json_pack("{s:s}", "fdname", name)))
		finish_migration_recovery(r, 0, NULL);
}

static void recovery_handle_qemu_run_status(struct rescue *r, json_t *ret)
{
	struct run_state state = run_state_from_status(ret);

	snprintf(r->status, sizeof(r->status), "%s", state.name);
	if (state.rule == RUN_RULE_BUSY)
		return; /* in progress: asks again */
	/* A paused guest that was running was paused by the agent or by the migration. */
	if (!r->facts.keep_paused && state.rule == RUN_RULE_PAUSED) {
		send_migration_recovery_qmp(r, QUERY_CONT, "cont", NULL);
		return;
	}
	close_qemu_stored_fds(r);
}

static void on_migration_recovery_qmp_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct rescue *r = data;
	enum rescue_query query = r->pending_query;

	r->pending_query = QUERY_NOTHING;
	resume_qemu_migration_thread(r);
	if (r->closing || !r->qemu) {
		migration_recovery_unref(r);
		return;
	}
	if (rc < 0)
		r->error = *err;
	r->no_cancel |= rc < 0 && query == QUERY_CANCEL && r->facts.post_copy;
	if (query == QUERY_CLOSEFD)
		close_qemu_stored_fds(r);
	else if (rc == 0 && query == QUERY_MIGRATION)
		recovery_handle_migration_status(r, ret);
	else if (rc == 0 && query == QUERY_STATUS && end_disk_mirror_jobs(r))
		recovery_handle_qemu_run_status(r, ret);
	else if (rc == 0 && query == QUERY_BLOCKS)
		attach_fake_post_copy_dest(r, ret);
	else if (rc == 0 && query == QUERY_TAKE)
		send_migration_recovery_qmp(r, QUERY_RESUME, "migrate",
					    json_pack("{s:s, s:b}", "uri", "fd:" RESCUE_FD, "resume", 1));
	migration_recovery_unref(r);
}

static void on_migration_recovery_tick(uv_timer_t *tick)
{
	struct rescue *r = tick->data;
	uint64_t now = uv_now(r->loop), patience_ms;
	bool silent = r->pending_query != QUERY_NOTHING || !qemu_process_qmp(r->qemu);
	struct err err = {0};
	int rc;

	*(silent ? &r->silent_ms : &r->replying_ms) += MIN(now - r->ticked_ms, RESCUE_PATIENCE_MS);
	r->ticked_ms = now;
	patience_ms =
		qemu_process_alive(r->qemu) && drain_migration_stream(r) ? RESCUE_READ_PATIENCE_MS : RESCUE_PATIENCE_MS;
	if (!qemu_process_alive(r->qemu)) {
		rc = err_set(&err, ESRCH, "QEMU of the source has ended");
		finish_migration_recovery(r, rc, &err);
	} else if (r->replying_ms >= RESCUE_DEADLINE_MS || r->silent_ms >= LIMIT_ROLLBACK_SILENT_MS) {
		rc = err_set(&err, ETIMEDOUT, "QEMU of the source did not resume within %d s (last state: %s)%s%s",
			     (int)((r->replying_ms + r->silent_ms) / 1000), *r->status ? r->status : "unknown",
			     *r->error.text ? ": " : "", r->error.text);
		finish_migration_recovery(r, rc, &err);
	} else if (silent) {
		if (now - r->requested_ms < (r->facts.post_copy ? RESCUE_HOLD_MS : patience_ms))
			return;
		resume_qemu_migration_thread(r); /* in case QEMU waits for it */
		if (!r->facts.post_copy && r->cuts < RESCUE_CUTS_MAX)
			yank_migration_stream(r);
	} else if (!r->migration_over) {
		send_migration_recovery_qmp(r, QUERY_MIGRATION, "query-migrate", NULL);
	} else {
		send_migration_recovery_qmp(r, QUERY_STATUS, "query-status", NULL);
	}
}

struct rescue *source_recovery_roll_back_migration(uv_loop_t *loop, struct qemu_process *qemu,
						   struct rollback_facts facts, rescue_cb cb, void *data)
{
	struct rescue *r = mem_alloc(sizeof(*r));

	r->loop = loop;
	r->qemu = qemu;
	r->facts = facts;
	r->cb = cb;
	r->data = data;
	uv_update_time(loop);
	r->requested_ms = r->ticked_ms = uv_now(loop);
	uv_timer_init(loop, &r->tick);
	r->tick.data = r;
	r->open = 1;
	uv_timer_start(&r->tick, on_migration_recovery_tick, 0, RESCUE_TICK_MS);
	return r;
}
