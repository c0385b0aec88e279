/* The migration engine: runs one side of one live migration through Xen's six stages, between this host's QEMU (qemu/)
 * and the other agent (proto/rpc over TLS, port PORT_MIGRATION). It never decides who runs the guest: the destination
 * says "ready to commit", the log says COMMIT or ABORT, and the agent passes that on by
 * engine_commit_or_abort_migration().
 *
 *   source:
 *     PRE_MIGRATION connect, hello -> RESERVATION -> PRE_COPY migrate (pause-before-switchover) ->
 *     at pre-switchover (paused) hand the leases over -> STOP_AND_COPY migrate-continue, last bytes, END -> COMMITMENT
 *     COMMIT: the agent kills the guest. ABORT: the guest resumes (cont, or QEMU's own resume).
 *     In post-copy COMMIT comes while memory is still here: engine_serve_post_copy_pages(), until the destination has
 * all of it. destination: hello checked against the task's token -> the agent starts QEMU with -incoming defer -> data
 * fed -> END compared
 *     -> ready_to_commit -> COMMITMENT
 *     COMMIT: the agent takes the leases and resumes the guest. ABORT: the agent kills it.
 *
 * The source QEMU's migration socket never sees an end of file before the decision, not even when the agent dies: the
 * far end of its socket pair is also handed to QEMU (getfd), so that a dead agent stalls the stream and does not make
 * QEMU resume the guest by itself (docs/internals/decisions). After a restart of the agent a source engine is gone: the
 * agent reports `failed`, and waits for the decision with the guest as it is (engine_abandon_source). */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "proto/agent.pb-c.h"
#include "proto/migration.pb-c.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"
#include "hypervisor/qemu/qemu_process.h"

struct engine;

struct engine_callbacks {
	/* Stage, progress, ready_to_commit or failed have changed. report is borrowed. Called at most every 250 ms if
	 * only the progress has changed. */
	void (*on_report)(void *data, struct engine *en, const Gantry__MigrationReport *report);
	/* Source, at pre-switchover (guest paused): hand the leases over, then call
	 * engine_on_disk_leases_handed_over(). */
	void (*on_hand_over)(void *data, struct engine *en);
	/* Destination: start QEMU (incoming) with its taps and volumes checked, then call
	 * engine_on_destination_reserved(). */
	void (*on_reserve)(void *data, struct engine *en);
	/* Destination: what the source has passed to engine_send_guest_state(); borrowed. May be NULL. */
	void (*on_guest_state)(void *data, struct engine *en, const Gantry__MigrationGuestState *state);
	/* After engine_commit_or_abort_migration(): the engine has released everything (sockets closed, QEMU's
	 * migration state is as decided). rc 0: as decided. Otherwise err says what failed (the agent then kills QEMU
	 * and restarts the domain by its policy). */
	void (*on_settled)(void *data, struct engine *en, int rc, const struct err *err);
};

struct engine_options {
	const Gantry__MigrationGoal *goal; /* copied */
	const char *cluster_uuid;
	const char *host;
	const char *qemu_version_text;
	struct tls_context *tls;
	/* The task was committed in post-copy and its previous engine is gone (the agent was restarted): the missing
	 * memory follows. */
	bool follow;
	bool full;	 /* source: the guest has touched nearly all of its memory */
	bool allocated;	 /* source: all of it is allocated on this host */
	bool slow_start; /* QEMU takes long before it sends the first page: tcg_needs_unaligned_ram() */
	const Gantry__MigrationPrediction *prediction; /* source: added to the final figures; copied; NULL: none */
	const Gantry__MigrationChecked *facts;	       /* source: for the destination to compare; copied; NULL: none */
};
/* Starts the source's side of a migration. -ENOTCONN: QEMU has no QMP session. Also fails like rpc_connect_tls(). The
 * callbacks report later failures. Owner of *ret: caller. */
int engine_source_start_migration(uv_loop_t *loop, const struct engine_options *o, struct qemu_process *qemu,
				  const struct engine_callbacks *cb, void *data, struct engine **ret, struct err *err);
/* Creates the destination's side of a migration. qemu: only with o->follow, else NULL; engine_on_destination_reserved()
 * provides it. -EINVAL: the task has no token. Owner of *ret: caller. */
int engine_destination_new(uv_loop_t *loop, const struct engine_options *o, struct qemu_process *qemu,
			   const struct engine_callbacks *cb, void *data, struct engine **ret, struct err *err);
/* Starts both sides of a migration between two QEMUs of this host that share the guest's memory: a live update. Both
 * use the same callbacks; the task needs neither options nor a token. The caller decides once the destination is ready
 * to commit, and frees both; to abort it then calls engine_roll_back_migration_source(). Fails like
 * qemu_channel_socketpair(). */
int engine_start_local_migration(uv_loop_t *loop, const struct engine_options *o, struct qemu_process *qemu,
				 const struct engine_callbacks *cb, void *data, struct engine **ret_source,
				 struct engine **ret_destination, struct err *err);
/* The agent's listener passes each new migration connection on with its hello; the engine checks token, task,
 * generation, hosts and the certificate's name. On 0 it owns conn from now on; otherwise the caller refuses the
 * connection with err->text. -EACCES: a wrong token, host or cluster; -ESTALE: another task, domain or generation;
 * -EPROTO: an unknown channel; -EALREADY: the channel is not expected any more; -EAGAIN: post-copy cannot be resumed
 * yet. Also fails like rpc_conn_detach_socket(). */
int engine_destination_accept_connection(struct engine *en, struct rpc_conn *conn, const Gantry__MigrationHello *hello,
					 struct err *err);
/* Destination, from on_reserve on: returns the facts that the source has sent, or NULL. Borrowed. */
const Gantry__MigrationChecked *engine_get_source_facts(const struct engine *en);
/* rc 0 and the started QEMU, or a failure with err. */
void engine_on_destination_reserved(struct engine *en, int rc, struct qemu_process *qemu, const struct err *err);
/* Source, between on_hand_over and engine_on_disk_leases_handed_over(): sends the state of the guest that this host
 * keeps outside QEMU. state is borrowed. */
void engine_send_guest_state(struct engine *en, const Gantry__MigrationGuestState *state);
void engine_on_disk_leases_handed_over(struct engine *en, int rc, const struct err *err);
void engine_commit_or_abort_migration(struct engine *en, bool commit);
/* Source, after a COMMIT in post-copy: its guest never runs again, and its memory is sent until the destination has all
 * of it. Broken connections are replaced. on_settled is called at the end, or after engine_commit_or_abort_migration().
 */
void engine_serve_post_copy_pages(struct engine *en);
/* Destination: COMMIT is applied, and the guest is about to resume. Only used for the figures. */
void engine_record_dest_activation_time(struct engine *en);
/* Source: the bandwidth that it may use now, 0: no limit; initially that of MigrationGoal. It changes when other
 * migrations begin or end. */
void engine_set_migration_bandwidth(struct engine *en, uint64_t bytes_per_s);
/* QEMU of this side has died: the engine reports failed. */
void engine_qemu_died(struct engine *en, const char *log_tail);
/* The agent passes on the events of the QEMU process (MIGRATION, MIGRATION_PASS, STOP, RESUME). */
void engine_on_qemu_event(struct engine *en, const char *event, json_t *event_data);
const Gantry__MigrationReport *engine_get_migration_report(const struct engine *en);
/* Whether the source has begun something in its QEMU that an abort has to undo. */
bool engine_source_needs_rollback(const struct engine *en);
void engine_free_migration(struct engine *en);

/* After a restart of the agent: returns a source QEMU, whose engine ended with the old agent, to normal operation
 * (abort): cancels or yanks the stalled migration, then resumes the guest unless keep_paused. Call it only after ABORT
 * is decided. qemu need not be ready: if its QMP is blocked by the stalled stream, that is cut at its socket. qemu must
 * live until cb, which is called once, from the loop. -ESRCH: QEMU has ended. cb gets the errors of
 * source_recovery_roll_back_migration(). */
int engine_roll_back_migration_source(uv_loop_t *loop, struct qemu_process *qemu, bool keep_paused,
				      void (*cb)(void *data, int rc, const struct err *err), void *data,
				      struct err *err);
