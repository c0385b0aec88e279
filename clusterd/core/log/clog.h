/* The replicated log: a pure state machine over a totally ordered group (corosync CPG). Time, messages and disk
 * completions are its events; messages, disk work and commits are its actions. docs/internals/log.md describes the
 * protocol and why it is safe.
 *
 * A *view* is one configuration of the group: the members and the ring, with a 64-bit id that all its members compute
 * alike. Every SYNC message names its view, every other message its epoch. Messages of an older view are ignored.
 *
 *   IDLE      no view, or a view without a quorum of voters: no command is accepted
 *   SYNC      members state their position (accepted epoch, last epoch, last index). The first statements in the total
 *             order that form a quorum decide the winner (the most advanced log, then the lowest node id) and the epoch
 *   ADOPT     the member makes its log equal to the winner's, makes the new epoch durable and sends ADOPTED
 *   NORMAL    a quorum has ADOPTED the same winner, which leads this epoch. It receives each PROPOSE, assigns the index
 *             and multicasts APPEND. Members append, fsync and ACK. An entry is committed when a quorum of the voters
 *             has acked it in this epoch. A late member stays in ADOPT until it has caught up.
 *   FAULTY    the disk failed or the log diverged: this member takes no part
 *
 * All members decide alike because of the total order, but safety does not depend on it: when the membership changes,
 * corosync may deliver messages to some members in another order, or never. In NORMAL, PROPOSE, APPEND and ACK need no
 * order between their senders and use direct connections while the leader has one to each member (clog_normal.c).
 *
 * Ownership: actions are valid until the next clog_step(); their pointers belong to the clog unless stated otherwise.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/clog.pb-c.h"

struct clog;

enum clog_phase { CLOG_IDLE, CLOG_SYNC, CLOG_ADOPT, CLOG_NORMAL, CLOG_FAULTY };

/* What the disk contained when the process started. entries: contiguous from first_index. */
struct clog_disk_state {
	uint64_t accepted_epoch;
	uint64_t commit_index;			 /* known to be committed (may lag) */
	uint64_t snapshot_index, snapshot_epoch; /* 0: none; the model's store has the state after this entry */
	Gantry__LogEntry **entries;		 /* taken over by clog_new */
	size_t n_entries;
	uint32_t *voters;
	size_t n_voters; /* as of the snapshot; entries contain later changes */
	uint64_t voters_index;
	uint64_t kept_entries; /* kept behind a snapshot for members that were away; 0: LIMIT_CLOG_KEPT_ENTRIES */
};

/* Reads the new voters from a command; returns true if the command changes them. */
typedef bool (*clog_voters_fn)(const uint8_t *command, size_t len, const uint32_t *old, size_t n_old, uint32_t **ret,
			       size_t *ret_n);

enum clog_event_type {
	CLOG_EVENT_VIEW,      /* a new configuration */
	CLOG_EVENT_MESSAGE,   /* delivered in total order, own messages included, or by a direct connection */
	CLOG_EVENT_LINK,      /* a direct connection to a member began or ended; undelivered messages are lost */
	CLOG_EVENT_DISK_DONE, /* disk batch `serial` is durable (or rc < 0) */
	CLOG_EVENT_PROPOSE,   /* a local client's command */
	CLOG_EVENT_SNAPSHOT,  /* answer to CLOG_ACTION_NEED_SNAPSHOT */
	CLOG_EVENT_COMPACT,   /* the store has a durable snapshot at `index`: older entries can be removed */
	CLOG_EVENT_TICK,      /* at least every 100 ms */
	CLOG_EVENT_GOSSIP,    /* gossip to send */
	CLOG_EVENT_FENCED, /* these voters outside the view are confirmed dead. If they are all of the missing half, the
			      others may decide alone */
	CLOG_EVENT_DISCONNECTED, /* corosync has ended: like a view without members */
};

struct clog_event {
	enum clog_event_type type;
	uint64_t now_ms; /* monotonic */
	union {
		struct {
			uint64_t id;
			const uint32_t *members;
			size_t n_members;
		} view;
		struct {
			uint32_t sender;
			const uint8_t *data;
			size_t len;
			const Gantry__ClogMessage *read; /* the same message if the caller has unpacked it, or NULL */
			bool direct; /* by a direct connection: ordered only with other direct messages of `sender` */
		} message;
		struct {
			uint32_t node;
			bool up;
		} link;
		struct {
			uint64_t serial;
			int rc;
		} disk_done;
		struct {
			const uint8_t *command;
			size_t len;
			uint64_t cookie;
		} propose; /* returned in COMMIT or DROPPED */
		struct {
			uint64_t index, epoch;
			const uint8_t *data;
			size_t len;
		} snapshot;
		struct {
			uint64_t index;
		} compact;
		struct {
			uint32_t kind;
			const uint8_t *data;
			size_t len;
			bool direct; /* over the direct connections, because the group does not work */
			uint32_t to; /* if direct: only to this node, even outside of the view; 0: to all members */
		} soft;
		/* recovery_ms: an administrator confirmed it and wants the present hosts to continue, however few they
		 * are; 0: it is confirmed. */
		struct {
			const uint32_t *nodes;
			size_t n;
			uint64_t recovery_ms;
		} fenced;
	} u;
};

enum clog_action_type {
	CLOG_ACTION_SEND,    /* `data` to the group, or to one member by the direct connection */
	CLOG_ACTION_DISK,    /* one durable transaction, in order; answered by CLOG_EVENT_DISK_DONE with its serial */
	CLOG_ACTION_COMMIT,  /* entry `index` is committed: apply it. In order, once per process, starting after the
				snapshot */
	CLOG_ACTION_DROPPED, /* this node will not commit its proposal `cookie` now. rc -EAGAIN: it may still be
				committed; retry with the same request id */
	CLOG_ACTION_NEED_SNAPSHOT, /* a member needs the state after the last commit: answer with CLOG_EVENT_SNAPSHOT */
	CLOG_ACTION_INSTALL,	   /* replace the model by this snapshot, which is durable */
	CLOG_ACTION_PHASE,	   /* phase, leader, epoch or synced set has changed: see clog_get_status() */
	CLOG_ACTION_GOSSIP,	   /* gossip received */
};

struct clog_disk_batch {
	uint64_t serial;
	uint64_t accepted_epoch; /* always written */
	uint64_t commit_index;	 /* always written (a hint) */
	uint64_t truncate_from;	 /* 0: nothing; else delete the entries from this index on first */
	bool replace_all;	 /* with a snapshot: delete every entry first */
	bool adopted;		 /* the log is the winner's now: remove the mark of a lost log */
	const uint8_t *snapshot;
	size_t snapshot_len;
	uint64_t snapshot_index, snapshot_epoch; /* NULL: none */
	const uint32_t *snapshot_voters;
	size_t n_snapshot_voters;
	Gantry__LogEntry *const *entries;
	size_t n_entries; /* append */
};

struct clog_action {
	enum clog_action_type type;
	const char *reason; /* static, for traces */
	union {
		struct {
			const uint8_t *data;
			size_t len;
			uint32_t to;   /* by the direct connection to this node; 0: to the group */
			bool may_wait; /* about a millisecond, for the next message to that node */
		} send;
		const struct clog_disk_batch *disk;
		struct {
			uint64_t index, epoch;
			const uint8_t *command;
			size_t len;
			bool own;
			uint64_t cookie;
		} commit;
		struct {
			uint64_t cookie;
			int rc;
		} dropped;
		struct {
			uint64_t index, epoch;
			const uint8_t *data;
			size_t len;
		} install;
		struct {
			uint32_t sender, kind;
			const uint8_t *data;
			size_t len;
		} soft;
	} u;
};

struct clog_status {
	enum clog_phase phase;
	bool quorate; /* phase NORMAL reached by a quorum that includes this node */
	uint64_t view, epoch, accepted_epoch, last_index, last_epoch, commit_index;
	uint32_t leader;       /* 0: none */
	uint64_t confirmed_ms; /* when the newest own ACK that has returned in this epoch was sent; 0: none. This node
				  knows everything ordered before it */
	const uint32_t *members;
	size_t n_members; /* of the view */
	const uint32_t *synced;
	size_t n_synced; /* members that have ADOPTED in this view */
	const uint32_t *voters;
	size_t n_voters;
	size_t quorum;	  /* votes needed */
	const char *text; /* static: "normal", "no quorum: 1 of 3 voters here", ... */
};

/* Creates the log from its state on disk. node: own corosync node id. Takes ownership of disk->entries and
 * disk->voters. */
struct clog *clog_new(uint32_t node, struct clog_disk_state *disk, clog_voters_fn voters_of);
void clog_free(struct clog *clog);
/* Processes one event. The array of actions is valid until the next step. */
void clog_step(struct clog *clog, const struct clog_event *event, const struct clog_action **ret, size_t *ret_n);
void clog_get_status(const struct clog *clog, struct clog_status *ret);
/* Returns the epoch of the quorum that includes this member, or 0. */
uint64_t clog_quorate_epoch(const struct clog *clog);
/* Returns the entry, which may not be committed yet, or NULL if the log does not have it. Valid until the next step. */
const Gantry__LogEntry *clog_entry_at(const struct clog *clog, uint64_t index);
/* Returns the epoch of the entry or of the snapshot that ends with it; 0: unknown. */
uint64_t clog_epoch_at(const struct clog *clog, uint64_t index);
/* Sets the newest feature level that this program supports (lib/cluster/feature_level.h). Each message contains it. */
void clog_set_feature_level(struct clog *clog, uint32_t level);
/* Returns the level that a member last sent in this view; 0: none yet, or not a member. */
uint32_t clog_member_feature_level(struct clog *clog, uint32_t node);
/* A muted member sends no statement until it has adopted a log. After it has lost its own log, it must not outvote a
 * host that has entries which both acknowledged. */
void clog_suspend_voting(struct clog *clog, bool mute);
/* Returns whether there is no quorum, but these members could decide if all other voters were confirmed dead. */
bool clog_is_even_split(struct clog *clog);
