/* Shared by the files of the replicated log:
 *   clog_log.c      the entries in memory, epochs of entries, voters
 *   clog_sync.c     SYNC: statements, the decision, status
 *   clog_catchup.c    ADOPT: make the own log equal to the winner's; send entries to late members
 *   clog_normal.c   NORMAL: propose, append, ack, commit
 *   clog_round.c    begins a round
 *   clog_actions.c  the actions of a step
 *   clog.c          events in, actions out */
#pragma once

#include "lib/cluster/feature_level.h"
#include "clusterd/core/log/clog.h"
#include "lib/base/limits.h"
#include "lib/base/mutant.h"
#include "lib/pb/pb.h"

#define CLOG_PROTOCOL 1
#define CLOG_SYNC_REPEAT_MS 1000 /* repeats the own statement while nothing is decided */
#define CLOG_SYNC_STUCK_MS 6000	 /* undecided despite a quorum: a statement was lost; a new round begins */
#define CLOG_ADOPT_STUCK_MS 3000 /* no new entries from the member we asked: try another one, or a new round */
#define CLOG_WINNER_SILENT_MS                                                                                          \
	30000 /* the winner sends nothing after its statement: its process hangs. A slow disk needs less */
#define CLOG_HEARTBEAT_MS 1000	     /* repeats an ACK, so that a hung leader is detected */
#define CLOG_LEADER_SILENT_MS 5000   /* clusterd can be late by more than a second on a loaded host */
#define CLOG_WINDOW 32		     /* own PROPOSE messages in flight; commands that arrive meanwhile form one batch */
#define CLOG_RECOVERY_EPOCHS 1000000 /* skipped when an administrator has given up most hosts */
#define CLOG_CHUNK_BYTES (700u << 10)
#define CLOG_CHUNKS_PER_REQUEST 4
#define CLOG_PACED_CHUNK_BYTES (32u << 10) /* see is_catchup_throttled() in clog_catchup.c */
#define CLOG_ALONE_VOTERS_MAX 4		   /* half of the voters may decide alone if there are at most this many */
#define CLOG_ARENA_QWORDS 2048		   /* small messages are unpacked here; parts that do not fit, on the heap */
#define CLOG_TAIL_MAX 50000		   /* entries that a late member buffers while it catches up */
#define CLOG_EARLY_MAX 4096		   /* APPENDs that arrived before their predecessors */
#define CLOG_EARLY_MS 3000		   /* after which the predecessors count as lost */
#define CLOG_DIRECT_WAIT_MS 2000   /* an unacknowledged direct message is repeated in the group after this time */
#define CLOG_STREAM_MS 2	   /* commits that follow each other so closely suggest that another APPEND comes */
#define CLOG_DIRECT_AGAIN_MS 10000 /* and the group is used for this long */

struct clog_entry {
	Gantry__LogEntry *e;
	bool own;
	uint64_t cookie;
	uint32_t origin; /* the PROPOSE that contained it, to repeat it unchanged */
	uint64_t serial;
};

/* The voters from entry `index` on. */
struct clog_voters {
	uint64_t index;
	uint32_t *ids;
	size_t n;
};

struct clog_batch_note {
	uint64_t serial;
	uint64_t last_index; /* the log's end once this batch is durable */
	bool adopt;	     /* answered with ADOPTED if view and round have not changed */
	uint64_t view;
	uint32_t round;
	bool install; /* the model takes this snapshot afterwards */
	struct buf snapshot;
	uint64_t snapshot_index, snapshot_epoch;
};

struct clog_peer {
	uint32_t node;
	Gantry__ClogSync *sync; /* its statement in this view and round */
	bool adopted;
	uint64_t acked;	 /* by the group or directly */
	uint64_t common; /* by the total order, which all members know */
	uint64_t heard_ms;
	uint32_t level; /* 0: unknown in this view */
};

struct clog_proposal {
	uint8_t *data;
	size_t len;
	uint64_t cookie;
};

struct clog_sent {
	uint64_t serial;
	uint64_t *cookies;
	size_t n;
	uint64_t direct_ms; /* when it was sent directly; 0: by the group */
};

/* A snapshot that is being received. */
struct clog_incoming {
	bool wanted;
	uint64_t index, epoch, total;
	struct buf data;
	uint32_t *voters;
	size_t n_voters;
	uint64_t voters_index;
	struct clog_entry *entries; /* from index + 1 on, until all can be written in one transaction */
	size_t n_entries, cap_entries;
};

/* A snapshot that is being sent. Each chunk follows when the group has delivered the previous one. */
struct clog_outgoing {
	struct clog_outgoing *next;
	Gantry__ClogSnapshot *chunk; /* the one in flight, without its data */
	struct buf data;
};

struct clog {
	uint32_t node, level;
	clog_voters_fn voters_of;
	enum clog_phase phase;
	const char *faulty;

	/* the log after all disk batches that were issued */
	struct clog_entry *log;
	size_t n_log, cap_log;
	uint64_t first_index; /* of log[0]; of the next entry if the log is empty */
	uint64_t snapshot_index, snapshot_epoch;
	uint64_t kept;
	uint64_t accepted;
	uint64_t commit, applied;
	struct clog_voters *voters; /* ascending; [0] as of the snapshot or empty */
	size_t n_voters;

	/* the view */
	uint64_t view;
	uint32_t round;
	uint32_t *members;
	size_t n_members;
	struct clog_peer *peers; /* one per member, in the order of members */
	uint32_t *statements;	 /* nodes in the order in which their statements were delivered */
	size_t n_statements;
	uint64_t sync_sent_ms, sync_since_ms;
	uint32_t *fenced; /* dead, as reported in this view */
	size_t n_fenced;
	uint64_t recovery_ms; /* an administrator wants this view to continue without them; 0: no */

	/* the decision */
	bool decided;
	uint32_t winner;
	uint64_t epoch, base_index, base_epoch;
	uint64_t winner_first;
	bool mute;  /* clog_mute */
	bool alone; /* decided by half of the voters, who are the only voters from now on; the others are confirmed dead
		     */
	uint64_t deciding_recovery_ms; /* alone, as an administrator requested */
	uint32_t *deciding_voters;
	size_t n_deciding_voters;
	uint32_t *deciding_old; /* the previous voters, until their change is committed */
	size_t n_deciding_old;

	/* ADOPT */
	bool caught_up;	   /* the log in memory has all of the epoch: delivered entries are appended */
	bool own_durable;  /* the log on disk has it, too; ADOPTED was sent */
	uint32_t querying; /* the member that sends us missing entries; 0: none */
	uint64_t requested_ms;
	struct clog_incoming in;
	struct clog_entry *tail; /* entries of this epoch that arrived before we had caught up */
	size_t n_tail, cap_tail;
	uint64_t tail_from;
	uint32_t snapshot_for; /* the member that waits for CLOG_EVENT_SNAPSHOT */
	struct clog_outgoing *outgoing;

	/* NORMAL */
	bool established;    /* a quorum has ADOPTED our winner, which leads */
	uint64_t next_index; /* leader: the next free index; follower: the next expected one */
	uint32_t leader;
	uint32_t *synced;
	size_t n_synced;
	uint64_t durable;
	uint64_t *acked; /* of the voters, while counting */
	uint64_t common; /* committed by the ACKs of the total order, which every member knows */
	uint64_t ack_sent;
	bool ack_flying;
	uint64_t ack_ms;
	uint64_t confirmed_ms; /* when the own ACK that returned last was sent */
	struct clog_proposal *queue;
	size_t n_queue, cap_queue;
	struct clog_sent *sent;
	size_t n_sent;
	uint64_t next_serial;

	/* direct connections */
	uint32_t *links;	  /* nodes with a direct connection, members or not */
	size_t n_links, n_linked; /* n_linked: members among them */
	bool direct;		  /* APPENDs and ACKs of this epoch use them */
	uint64_t direct_not_before_ms;
	uint64_t leader_commit, commit_sent; /* according to the leader; last announced by this leader */
	uint64_t announced_ms;		     /* when this leader last sent a commit by itself */
	uint64_t waits_for, waits_since_ms;  /* an index that some member has not acked yet */
	Gantry__ClogAppend **early;	     /* arrived before their predecessors */
	size_t n_early;
	uint64_t early_ms;

	/* disk */
	struct clog_batch_note *batches;
	size_t n_batches, cap_batches;
	uint64_t next_batch;

	struct clog_arena {
		ProtobufCAllocator allocator;
		size_t used;
		uint64_t buffer[CLOG_ARENA_QWORDS];
	} arena; /* for the current message */
	uint64_t now_ms;
	struct clog_action *actions;
	size_t n_actions, cap_actions;
	void **garbage; /* freed at the next step */
	size_t n_garbage, cap_garbage;
	Gantry__LogEntry **dropped_entries; /* truncated, freed at the next step */
	size_t n_dropped, cap_dropped;
	char text[160];
};

/* ---- clog_log.c */
uint64_t clog__last_index(const struct clog *c);
uint64_t clog__last_epoch(const struct clog *c);
/* Returns the entry at this index, or NULL if the log does not have it. */
struct clog_entry *clog__entry(const struct clog *c, uint64_t index);
/* Appends to memory and takes ownership of the entry. */
void clog__log_append(struct clog *c, struct clog_entry entry);
void clog__log_truncate(struct clog *c, uint64_t from);
void clog__log_replace(struct clog *c, uint64_t snapshot_index, uint64_t snapshot_epoch, const uint32_t *voters,
		       size_t n, uint64_t voters_index);
void clog__log_compact(struct clog *c, uint64_t snapshot_index);
const struct clog_voters *clog__voters(const struct clog *c);
/* Returns the voters before the newest change, or NULL if that change is known to be committed or was made by an
 * EpochStart of half of the voters. Until it is committed, decisions and commits need a majority of both sets;
 * otherwise hosts without the change could decide without those that have it. */
const struct clog_voters *clog__voters_before_reconfig(const struct clog *c);
const struct clog_voters *clog__voters_at_index(const struct clog *c, uint64_t index);
void clog__add_voter_set(struct clog *c, uint64_t index, uint32_t *ids, size_t n);
Gantry__LogEntry *clog__entry_new(uint64_t index, uint64_t epoch, const uint8_t *command, size_t len);
void clog__entries_push(struct clog_entry **array, size_t *n, size_t *cap, struct clog_entry entry);
/* Adds a disk batch; the caller fills in its changes. */
struct clog_disk_batch *clog__queue_disk_write_batch(struct clog *c, const char *reason);
/* The same; the batch appends the log's entries [from, last]. */
struct clog_disk_batch *clog__persist_entries_from(struct clog *c, uint64_t from, const char *reason);
struct clog_batch_note *clog__last_disk_write_batch(struct clog *c); /* of the newest batch */
void clog__buffer_entry(struct clog *c, struct clog_entry entry);

/* ---- clog_sync.c */
void clog__on_membership_change(struct clog *c, uint64_t id, const uint32_t *members, size_t n);
void clog__on_peer_election_state(struct clog *c, uint32_t sender, const Gantry__ClogSync *sync);
void clog__election_tick(struct clog *c);
void clog__on_voters_fenced(struct clog *c, const uint32_t *nodes, size_t n, uint64_t recovery_ms);

/* ---- clog_catchup.c */
void clog__catchup_begin(struct clog *c);
void clog__on_catchup_durable(struct clog *c);
void clog__catchup_tick(struct clog *c);
void clog__on_catchup_request(struct clog *c, uint32_t sender, const Gantry__ClogCatchup *m);
void clog__on_catchup_entries(struct clog *c, uint32_t sender, const Gantry__ClogEntries *m);
void clog__on_snapshot_chunk(struct clog *c, uint32_t sender, const Gantry__ClogSnapshot *m);
void clog__start_snapshot_send(struct clog *c, uint64_t index, uint64_t epoch, const uint8_t *data, size_t len);

/* ---- clog_normal.c */
void clog__on_peer_adopted_log(struct clog *c, uint32_t sender, const Gantry__ClogAdopted *m);
void clog__enter_normal_phase(struct clog *c);
void clog__propose(struct clog *c, const uint8_t *command, size_t len, uint64_t cookie);
void clog__on_propose(struct clog *c, uint32_t sender, const Gantry__ClogPropose *m);
void clog__on_append(struct clog *c, uint32_t sender, const Gantry__ClogAppend *m, bool direct);
void clog__on_ack(struct clog *c, uint32_t sender, const Gantry__ClogAck *m, bool direct);
void clog__on_entries_durable(struct clog *c);
void clog__replication_tick(struct clog *c);
void clog__apply_committed(struct clog *c);
void clog__on_peer_connection_change(struct clog *c, uint32_t node, bool up);
/* Announces commits that the leader has not announced yet. */
void clog__send_commit(struct clog *c);

/* ---- clog_actions.c */
struct clog_action *clog__queue_output_action(struct clog *c, enum clog_action_type type, const char *reason);
void *clog__free_at_next_step(struct clog *c, void *p); /* frees p at the next step; returns it */
/* Sends to the group. */
void clog__multicast(struct clog *c, Gantry__ClogMessage *message, const char *reason);
/* Sends over the direct connection to one member; 0: to each. */
void clog__unicast(struct clog *c, uint32_t to, Gantry__ClogMessage *message, const char *reason);
/* Sends over the direct connection, also to a node that is not in the view. */
void clog__send_to_any_node(struct clog *c, uint32_t to, Gantry__ClogMessage *message, const char *reason);
void clog__set_phase(struct clog *c, enum clog_phase phase, const char *reason);
void clog__report_dropped_proposal(struct clog *c, uint64_t cookie, int rc, const char *reason);
/* Returns the member with this node id, or NULL. */
struct clog_peer *clog__find_peer(struct clog *c, uint32_t node);

/* ---- clog_round.c */
void clog__begin_election_round(struct clog *c, uint32_t round, const char *reason);
void clog__restart_election(struct clog *c, const char *reason);
/* Appends the first entry of a new cluster. Returns false if a member has a log already, or if the command does not
 * make this node the only voter. */
bool clog__bootstrap(struct clog *c, const uint8_t *command, size_t len, uint64_t cookie);
void clog__send_election_state(struct clog *c);
void clog__catchup_reset(struct clog *c);
void clog__end_snapshot_send(struct clog_outgoing **at);
void clog__drop_proposals(struct clog *c);
void clog__reset_unicast_state(struct clog *c); /* in a new view or round */
bool clog__has_direct_link(const struct clog *c, uint32_t node);
void clog__enter_faulty_phase(struct clog *c, const char *why);
