/* Shared by the files of the engine. engine.c has what both sides use: states, reports, connections and QMP. The files
 * of the single stages use it, and engine_source.c and engine_destination.c use all of them. */
#pragma once

#include <sys/un.h>

#include "lib/base/limits.h"
#include "migrate/convergence.h"
#include "migrate/data_channel.h"
#include "migrate/engine.h"
#include "migrate/pace.h"
#include "migrate/source_recovery.h"
#include "migrate/stream.h"
#include "proto/migration.pb-c.h"

/* The name of the descriptor that is handed to QEMU. */
#define ENGINE_FD "gantry-migration"

enum engine_state {
	ENGINE_HANDSHAKE,    /* source: connecting, hello; destination: waiting for a connection */
	ENGINE_RESERVING,    /* the destination's agent starts QEMU */
	ENGINE_MIRRORING,    /* source: its disks are copied first */
	ENGINE_PREPARING,    /* QMP commands up to migrate / migrate-incoming */
	ENGINE_COPYING,	     /* the guest runs on the source */
	ENGINE_HANDING_OVER, /* source: paused at pre-switchover, leases change hands */
	ENGINE_SWITCHING,    /* the last bytes */
	ENGINE_VERIFYING,    /* END sent / compared, QEMU completes */
	ENGINE_COMPLETE,     /* waiting for the log's decision */
	ENGINE_POST_COPY,    /* committed in post-copy: the guest runs on the destination, its memory follows */
	ENGINE_FAILED,	     /* the migration has failed; waiting for the log's decision */
	ENGINE_SETTLING,     /* the decision is being carried out */
	ENGINE_SETTLED,
	ENGINE_STATES,
};

/* How memory is sent. Post-copy with a separate channel for the pages that the guest waits for (postcopy-preempt) is
 * not used: QEMU 7.2 hangs or crashes when it has to recover with it (in about a quarter of the tests; without it 30 of
 * 30 recovered). */
enum engine_way { MODE_PRE_COPY, MODE_POST_COPY, MODE_MULTIFD, MODE_SHARED_MEMORY };

struct engine;
typedef void (*engine_reply_cb)(struct engine *en, int rc, json_t *ret, const struct err *err);
/* A QMP command without an answer yet. It outlives its engine: QEMU may answer after engine_free_migration(). */
struct engine_call {
	struct engine_call *next, **at;
	struct engine *en; /* NULL: the engine was freed */
	engine_reply_cb fn;
};

/* A data channel, 1 to n; those of disks come after LIMIT_MIGRATION_CHANNELS. `secure`: a data channel carries it.
 * `direct`: its socket belongs to QEMU, and the destination keeps net_fd until the guest is paused. */
struct engine_channel {
	struct engine *en;
	struct rpc_conn *conn; /* source: while it is being opened */
	int net_fd;	       /* after its hello, until it is in use */
	bool open;
	unsigned drops; /* source: how often the destination has closed it before its use */
	uint8_t secret[CIPHER_SECRET_BYTES];
	struct data_channel *data_channel;
};

/* What differs between the source and the destination. */
struct engine_side {
	void (*on_open)(struct engine *en); /* the control channel; may be NULL */
	void (*on_message)(struct engine *en, const Gantry__MigrationMessage *m);
	void (*on_event)(struct engine *en, const char *event, json_t *event_data);
	void (*on_tick)(struct engine *en);
	void (*on_ended)(struct engine *en); /* a data channel has carried all of its data */
	void (*decide)(struct engine *en, bool commit);
};
extern const struct engine_side engine__source, engine__destination;

struct engine {
	const struct engine_side *side;
	uv_loop_t *loop;
	struct engine_callbacks cb;
	void *data;
	Gantry__MigrationGoal *goal;
	char *cluster_uuid, *host, *qemu_version;
	struct tls_context *tls;
	enum engine_state state;
	Gantry__MigrationReport *report;
	Gantry__MigrationProgress progress; /* report->progress points here */
	Gantry__MigrationFigures figures;   /* report->figures points here */
	struct rpc_conn *conn;
	bool conn_open;
	struct engine *local_peer;	  /* MODE_SHARED_MEMORY: the other side, in place of conn; NULL: it was freed */
	Gantry__MigrationMessage **inbox; /* from local_peer */
	size_t n_inbox;
	struct qemu_process *qemu; /* NULL: not started yet, or dead */
	struct engine_channel channels[LIMIT_MIGRATION_CHANNELS + LIMIT_MIGRATION_DISKS];
	unsigned n_channels, n_ended; /* all data of the guest have passed through the ended ones */
	unsigned n_disks;	      /* disks that migrate too, and whose channels are (to be) open */
	bool disks_alike;	      /* destination: the source has copied them */
	bool disks_end;		      /* the guest is paused, and the copies of its disks are being completed */
	bool direct;
	int listen_fd; /* source, several channels: QEMU connects here */
	char *listen_path;
	uv_poll_t *listener;
	unsigned n_plugged;
	struct engine_call *calls;
	Gantry__MigrationEnd *end;	 /* destination: the total that was sent */
	json_t *bar_commands;		 /* destination: see pci_bars.h */
	Gantry__MigrationChecked *facts; /* of the source; NULL: none */
	uint64_t qemu_bytes;		 /* source, `direct`: as counted by QEMU */
	uint64_t closed_bytes;		 /* of data channels that are closed */
	int step;			 /* progress of PREPARING */
	struct rescue *rescue;
	bool was_paused;     /* source: the guest was paused when the migration began */
	bool qemu_touched;   /* source: QEMU's migration or its jobs were started, so that an abort has to undo it */
	bool leases_gone;    /* source: from the hand-over on only a decision may resume the guest */
	bool qemu_completed; /* QEMU of the source has sent everything; in post-copy QEMU of either side is done */
	bool querying_progress;
	bool destination_waits; /* destination: QEMU has read everything, and is paused */
	bool committed;
	bool full, allocated, slow_start; /* see engine_options */
	uint64_t started_ms, state_since_ms, moved_ms, moved_bytes, requested_ms, reported_ms;
	struct convergence convergence;
	uint64_t limit_ms;	     /* the current value of QEMU's downtime-limit */
	uint64_t bitmap_bits;	     /* source: of the bitmaps that migrate too */
	bool leaves_bitmaps;	     /* source: see plan_bitmaps() */
	bool peer_expects_post_copy; /* source: both QEMUs must have the capability, even if it is not used */
	enum engine_way way;
	bool post_copy_requested; /* source */
	bool post_copy;		  /* the guest was paused before all memory was copied: QEMU reports it on both sides */
	bool linked, relinking;	  /* POST_COPY: the channels are in use; otherwise new ones are being opened */
	uint64_t relink_ms;
	unsigned relinks;    /* source: number of attempts */
	uint64_t copying_ms; /* source: since when */
	unsigned figures_requested;
	uint64_t completed_ms;				 /* destination, post-copy */
	struct pace pace;				 /* source */
	uint64_t taken_since_ms, taken_then, taken_rate; /* destination: how fast QEMU reads, in bytes per ms */
	uint64_t received_bytes;			 /* destination, `direct`: at the last look */
	uint64_t allowed_bytes;				 /* destination: the limit for the source */
	char *note;					 /* of the progress */
	uint64_t sent_ns;    /* source: when the stream ended, if it then had to wait for the leases */
	uint64_t stopped_ns; /* source: when the guest was paused; destination: when it must have been */
	uint64_t complete_ns, activating_ns; /* destination */
	uv_timer_t tick, later, poll_timer;
	int open_handles;
	struct err error; /* see engine__fail_unless_peer_does() */
	uint64_t error_ms;
	int settle_rc;
	struct err settle_err;
	/* Tests only: damages the chunk of this number after its checksum was computed, and falsifies END. */
	uint64_t test_damage_chunk;
	bool test_damage_end;
};

/* ---- engine.c ---- */
struct engine *engine__new_migration(const struct engine_side *side, uv_loop_t *loop, const struct engine_options *o,
				     const struct engine_callbacks *cb, void *data);
void engine__set_migration_state(struct engine *en, enum engine_state state);
/* Reports the migration as failed with this reason, and tells the peer; has no effect in states in which nothing can
 * fail any more. */
void engine__fail_migration(struct engine *en, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* For an error that the peer has probably caused: its own reason says more, and may still be on its way. Fails the
 * migration with err unless that arrives within PEER_REASON_WAIT_MS. */
void engine__fail_unless_peer_does(struct engine *en, const struct err *err);
/* Source: fails the migration because a storage error has paused the guest. The destination would refuse it in that
 * state, and the agent resumes it only after the decision, which must not wait for the whole copy. */
void engine__fail_for_storage_error(struct engine *en);
/* Source: sets was_paused from a reply to query-status. Returns false if that has failed the migration. */
bool engine__record_run_state(struct engine *en, const json_t *status);
/* The same with the reason "WHAT host 'PEER': WHY". The cluster may retry such a migration over another link. */
void engine__fail_connection(struct engine *en, const char *what, const char *why);
/* Sets what is done about slow progress, for people. */
void engine__set_progress_message(struct engine *en, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void engine__report_migration(struct engine *en);
/* args: stolen. fn (NULL: the answer is ignored) is called unless the engine is freed first. If QEMU cannot be asked,
 * the engine fails. */
void engine__send_qmp(struct engine *en, const char *command, json_t *args, engine_reply_cb fn);
/* Sends the command out of band, which works while QEMU is blocked: only few commands are allowed there. */
void engine__send_qmp_oob(struct engine *en, const char *command, json_t *args, engine_reply_cb fn);
void engine__pass_fd_to_qemu(struct engine *en, const char *fdname, int fd, engine_reply_cb fn);
json_t *engine__migration_capabilities(const struct engine *en);
static inline bool engine__can_post_copy(const struct engine *en)
{
	return en->way == MODE_POST_COPY;
}
void engine__send_to_peer_host(struct engine *en, Gantry__MigrationMessage__BodyCase which, void *body);
void engine__schedule_migration_end(struct engine *en, int rc, const struct err *err);
void engine__close_control_connection(struct engine *en);
bool engine__is_incoming_migration(const struct engine *en);
/* The first frame of a channel: 0, or the number of a data channel. */
void engine__send_migration_hello(struct engine *en, struct rpc_conn *conn, uint32_t channel);
/* Opens the control channel. Fails like rpc_connect_tls(). */
int engine__connect_to_destination(struct engine *en, struct err *err);
/* A channel or the connection to the peer is lost: new ones are opened. */
void engine__drop_post_copy_connections(struct engine *en, const char *why);
/* The log has decided: enters SETTLING and closes all connections. */
void engine__record_commit_or_abort(struct engine *en, bool commit);
extern const struct rpc_callbacks engine__rpc_callbacks;

/* ---- engine.c: the data channels ---- */
/* Source: opens the connections; they are complete when the destination says RESERVED. Fails like rpc_connect_tls(). */
int engine_channels__connect(struct engine *en, struct err *err);
/* Source, until RESERVED: opens those again that the destination has closed, or fails the migration. */
void engine_channels__reopen_dropped(struct engine *en);
/* Destination: adds a connection whose hello was checked. Taken over on 0. -EALREADY: the channel is not expected any
 * more. Also fails like rpc_conn_detach_socket(). */
int engine_channels__accept(struct engine *en, struct rpc_conn *conn, uint32_t number, struct err *err);
bool engine_channels__are_open(const struct engine *en);
bool engine_channels__is_valid_id(const struct engine *en, uint32_t number);
uint32_t engine_channels__channel_id(const struct engine_channel *c);
enum engine_way engine_channels__migration_mode(const struct engine *en);
/* Opens as many as en->way needs, and closes the others. */
void engine_channels__set_count_for_mode(struct engine *en);
/* Returns how much of the guest's data has passed and, as `moved`, the total of both directions. */
uint64_t engine_channels__ram_stream_bytes(const struct engine *en);
uint64_t engine_channels__total_bytes(const struct engine *en);
/* Source: the sum of their busy times. */
uint64_t engine_channels__busy_ns(const struct engine *en);
/* Returns how fast the other host accepts data, in bytes per second over the whole time; 0: QEMU sends by itself. */
uint64_t engine_channels__transfer_rate(const struct engine *en);
/* Source: bytes read from QEMU that have not reached the other host yet. */
uint64_t engine_channels__buffered_bytes(const struct engine *en);
/* ZSTD: some of the data on open channels were compressed. Otherwise OFF. */
Gantry__Compression engine_channels__compression(const struct engine *en);
/* Returns bytes, chunks and their digest. digest: STREAM_DIGEST_BYTES. Valid only after all channels have ended. */
void engine_channels__stream_sha256(const struct engine *en, Gantry__MigrationEnd *ret, uint8_t *digest);
/* Closes everything that this process has of them. The source's QEMU does not notice
 * (docs/internals/decisions/migration-keep-socket.md). */
void engine_channels__close(struct engine *en);
/* Closes the socket at which QEMU connects, if there is one. */
void engine_stream__close_listener(struct engine *en);

/* ---- engine_disks.c ---- */
/* Finds the disks that migrate with the guest; there are none once the guest runs on the destination. */
void engine_disks__count_disks_to_mirror(struct engine *en);
/* Destination: QEMU exports them, so that they can be written. fn gets the last answer. */
void engine_disks__export_over_nbd(struct engine *en, engine_reply_cb fn);
/* Destination: connects the disks' channels to QEMU, after the exports are open. Fails like
 * engine_stream__connect_to_qemu().
 */
int engine_disks__connect_nbd(struct engine *en, struct err *err);
/* Destination: the source has copied the disks, so the channels of the memory are connected to QEMU. */
void engine_disks__on_mirrors_ready(struct engine *en);
/* Source: begins to copy. */
void engine_disks__begin_mirrors(struct engine *en);
/* Source, paused: flushes and closes the copies. */
void engine_disks__end_mirrors(struct engine *en);
void engine_disks__set_mirror_speed(struct engine *en);
void engine_disks__poll_mirrors(struct engine *en);
/* Source: acts on the state of the jobs. Returns true if the step that engine_disks__begin_mirrors() or
 * engine_disks__end_mirrors() began is complete now. */
bool engine_disks__advance_mirrors(struct engine *en);

/* ---- engine_stream.c: QEMU's ends of the data channels ---- */
/* Returns the path of the socket between QEMU and the agent: name and the task's number. -ENAMETOOLONG: it is too long
 * for a socket. */
int engine_stream__socket_address(const struct engine *en, const char *name, struct sockaddr_un *ret, struct err *err);
/* Source: QEMU connects there; one socket at a time. Fails like engine_stream__socket_address(), or with the errno of
 * bind(2) or listen(2). */
int engine_stream__listen_for_qemu(struct engine *en, const char *name, uv_poll_cb on_connected, struct err *err);
/* Accepts such a connection, up to the expected number; -1: there is none, or one too many. */
int engine_stream__accept_from_qemu(const struct engine *en, unsigned wanted);
/* Starts a data channel on this socket to QEMU. Fails like data_channel_open(). */
int engine_stream__open_data_channel(struct engine_channel *c, int qemu_fd, struct err *err);
/* Prepares QEMU's side before it is told to migrate, or to wait for a migration: fn gets the answer. */
void engine_stream__prepare_qemu_socket(struct engine *en, engine_reply_cb fn);
json_t *engine_stream__migration_uri(const struct engine *en);
/* Destination: connects the data channels to the waiting QEMU. Fails like engine_stream__socket_address() or
 * data_channel_open(), or with the errno of connect(2). */
int engine_stream__connect_to_qemu(struct engine *en, struct err *err);
/* Limits how far the sender may be ahead of the receiver: much, except in post-copy, where the page that the guest
 * waits for would queue behind all of it. */
void engine_stream__set_socket_buffers(struct engine *en);

/* ---- engine_converge.c: the source's ---- */
/* The initial migration parameters of QEMU. Owner: caller. */
json_t *engine_converge__init_get_qmp_params(struct engine *en);
/* Asks QEMU for its progress, and acts on it; the tick does so from time to time. */
void engine_converge__poll_progress(struct engine *en);
/* A round has begun: asks a moment later, unless the guest is paused before that. `migrate-continue` would queue behind
 * the question. */
void engine_converge__on_precopy_round(struct engine *en);
void engine_converge__on_guest_paused(struct engine *en);
void engine_converge__tick(struct engine *en);
/* Returns how fast the other host accepts data, in bytes per second; 0: not known, because hardly any were sent, or
 * QEMU sent them by itself. */
uint64_t engine_converge__measured_bandwidth(const struct engine *en);
/* Adds the figures that are known only now; they are sent to the destination too. */
void engine_converge__query_final_stats(struct engine *en);
/* QEMU has completed a migration in post-copy. */
void engine_converge__on_qemu_completed(struct engine *en);

/* ---- engine_flow_control.c: lets the destination's QEMU keep up with the source ---- */
/* Destination: the copying begins. */
void engine_flow_control__begin(struct engine *en);
/* Destination: the guest is paused, so from now on QEMU gets each byte at once. */
void engine_flow_control__on_guest_paused(struct engine *en);
/* Source. */
void engine_flow_control__on_window_update(struct engine *en, const Gantry__MigrationAhead *ahead);
/* Source: from now on everything is sent as fast as possible. */
void engine_flow_control__end(struct engine *en);

/* ---- engine_post_copy.c ---- */
/* QEMU has paused the guest before all memory was copied. */
void engine_post_copy__on_start(struct engine *en);
/* Committed: from now on only the rest of the memory matters. */
void engine_post_copy__on_committed(struct engine *en);
void engine_post_copy__tick(struct engine *en);
/* Source. */
void engine_post_copy__on_message(struct engine *en, const Gantry__MigrationMessage *m);
/* Destination: the source has opened a new connection. -EAGAIN: post-copy cannot be resumed yet. */
int engine_post_copy__accept_reconnect(struct engine *en, struct rpc_conn *conn, struct err *err);
/* Checks whether all channels are open. */
void engine_post_copy__resume_if_connected(struct engine *en);
/* Destination: QEMU has completed the migration. */
void engine_post_copy__on_qemu_completed(struct engine *en);
