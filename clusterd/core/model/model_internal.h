/* Shared by the model's files. */
#pragma once

#include <string.h>

#include "lib/cluster/huge_pages.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/command_table.h"
#include "clusterd/core/model/model.h"
#include "lib/base/limits.h"
#include "lib/base/mutant.h"
#include "proto/agent.pb-c.h"
#include "lib/pb/pb.h"

/* Short forms of the generated names. */
#define HOST(x) GANTRY__HOST_STATE__HOST_STATE_##x
#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define GOAL(x) GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_##x
#define TASK(x) GANTRY__TASK_STATE__TASK_STATE_##x
#define KIND(x) GANTRY__TASK_KIND__TASK_KIND_##x
#define STAGE(x) GANTRY__MIGRATION_STAGE__STAGE_##x
#define IMAGE(x) GANTRY__IMAGE_STATE__IMAGE_STATE_##x
#define WORK(x) GANTRY__SNAPSHOT_WORK__SNAPSHOT_WORK_##x
#define VOL(x) GANTRY__VOLUME_STATE__VOLUME_STATE_##x
#define NVRAM(x) GANTRY__NVRAM_STATE__NVRAM_STATE_##x
#define SECONDARY(x) GANTRY__SECONDARY_STATE__SECONDARY_STATE_##x
#define REASON(x) GANTRY__REASON_CODE__REASON_##x
#define INFO GANTRY__EVENT_SEVERITY__EVENT_INFO
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR

struct model_apply;
/* What the cluster knows about the tasks of a kind (task_kinds.h). */
struct task_facts {
	const char *doing;		/* what is done to the domain, for refusals: "being started" */
	unsigned done;			/* 1 << state: the domain's states in which the task is complete */
	Gantry__SnapshotWork disk_work; /* of the domain's host */
	Gantry__ReasonCode failed;	/* a host has failed to work on the task's volume */
	bool starts;			/* ends when the domain runs, as a user requested */
	bool preemptible;		/* cancelled rather than waited for if the domain is moved, saved or evicted */
	bool reads_image;		/* may start the domain from saved memory */
};
/* The functions of a kind of task (task_kinds.h); NULL: nothing. */
struct task_kind {
	/* The task's domain was assigned to a host. */
	void (*placed)(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
	/* The task's domain has stopped, as the task required, and the task continues. */
	void (*stopped)(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
	/* The task has ended. d: its domain or NULL. Creates new tasks last, because they may remove this one from the
	 * model. */
	void (*ended)(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
	/* Returns 0 or the refusal. NULL: tasks of this kind cannot be cancelled. */
	int (*cancel)(struct model_apply *a, Gantry__Task *task);
	/* A host has died, possibly one that is not involved in the task. */
	void (*host_died)(struct model_apply *a, Gantry__Task *task, const char *host);
};

/* A command that is being applied. */
struct model_apply {
	struct model *m;
	Gantry__ClusterModel *s; /* m->state */
	const Gantry__Command *cmd;
	const struct task_kind *kinds; /* by TaskKind */
	uint64_t index, epoch;
	Gantry__CommandResult *result;
	bool migrations_changed; /* a migration or a limit has changed: others may begin */
	bool arrivals_ended;	 /* a migration from another cluster has ended */
	bool clones_changed;	 /* something that a clone or an import waits for has ended */
	bool autostarts_due;	 /* a domain with a deferred autostart may be free */
	uint32_t project_id;	 /* owns what the command creates; 0: no project */
	uint64_t done_task;	 /* the first task that this command has completed */
	struct why **whys;	 /* all reasons created for this command */
};

/* The handlers. They check everything before they change anything, so a refused command has no effect. They return 0 or
 * the status of model__refuse(): STATUS_BAD_DATA for an invalid field, STATUS_NO_SUCH for an unknown object,
 * STATUS_EXISTS for a name in use, STATUS_CONSTRAINT if the state does not allow it, STATUS_RETRY if not yet,
 * STATUS_NEEDS_FORCE if only with --force, and STATUS_PERMISSION if the proposer may not. */
#define HANDLER(BODY, field, ...)                                                                                      \
	int model__##field(struct model_apply *a, const typeof(*((Gantry__Command *)0)->field) *c);
COMMANDS(HANDLER)
#undef HANDLER

/* ---- model_apply.c */
/* Applies the command as the next one, without a log. A refusal is -EINVAL with its status. Also fails like
 * model_apply(). */
int model__apply_unlogged_command(struct model *m, const Gantry__Command *command, struct err *err);

/* ---- model.c */
/* Sets the result and returns its status. Cannot fail itself. */
int model__refuse(struct model_apply *a, Gantry__Status status, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Between these two, a refusal is not that of the command which is being applied. The first returns what the second
 * needs as `outer`. The second returns the text of the refusal, or NULL if status is 0. Owner: caller. */
Gantry__CommandResult *model__begin_nested_result(struct model_apply *a);
char *model__end_nested_result(struct model_apply *a, Gantry__CommandResult *outer, int status);
/* Returns whether the finished command may have deleted a pool, network, device or repository. What refers to one by
 * its name is pruned only then, and not by the handlers: `cluster apply` changes one by deleting and creating it. */
static inline bool model__may_have_deleted_config(const struct model_apply *a)
{
	return a->s->revision == a->index && a->cmd->body_case != GANTRY__COMMAND__BODY_HA_SET;
}
void model__log_event(struct model_apply *a, Gantry__EventSeverity severity, const char *subject_kind,
		      const char *subject_name, const char *kind, const char *fmt, ...)
	__attribute__((format(printf, 6, 7)));
/* Counts the events from this ID on that keep repeating (Event.count). Call it when their users are set. */
void model__count_repeated_events(Gantry__ClusterModel *s, uint64_t first_id);
/* Begins or updates a condition in the list of the object with this name. An empty message ends it. Its beginning and
 * its end are events. */
void model__condition_set(struct model_apply *a, const char *name, Gantry__Condition ***list, size_t *n,
			  Gantry__ConditionType type, const char *message);
bool model__name_ok(const char *name);
/* Returns whether a list of words, separated by blanks, contains the word. */
bool model__space_separated_list_has(const char *list, const char *token);
/* Refuses, with STATUS_BAD_DATA, new names of domains that look like something else: a number is an id. */
int model__refuse_id_like_domain_name(struct model_apply *a, const char *name);
const char *model_host_state_string(Gantry__HostState state);
const char *model__domain_state_string(Gantry__DomainState state);
/* Returns the self-test that runs, or NULL. */
Gantry__Task *model_selftest_task(const struct model *m);
/* Returns the task that works on the domain, or NULL. */
Gantry__Task *model_domain_task(const struct model *m, const Gantry__Domain *d);
/* The same if it is a migration; also returns one that is transferring the domain's memory in the background
 * (memory_task_id). */
Gantry__Task *model_domain_migration(const struct model *m, const Gantry__Domain *d);
/* Returns the second host on which a migration uses space: the destination before COMMIT; after it the source, while
 * memory is left there; "": none. */
const char *model_migration_reserved_host(const Gantry__Task *task);
/* Returns whether the domain should run and the leader may choose its host. */
bool model_domain_needs_placement(const Gantry__Domain *d);
/* Returns "cordoned", "being drained", "in maintenance" or "asleep". */
const char *model_host_mode_string(const Gantry__Host *h);
/* Returns whether the migration is queued; agents do not know it yet. */
bool model__migration_is_queued(const Gantry__Task *task);

static inline bool model_str_equal(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}
static inline bool model_str_empty(const char *s)
{
	return !s || !*s;
}
/* Marks all goals of this host's agent as possibly changed. */
static inline void model__mark_host_dirty(struct model_apply *a)
{
	a->m->touched = a->m->touched_more = true;
}
struct model_index *model__index_new(void);
/* Objects that somebody has to examine repeatedly; the others are skipped. docs/internals/model.md */
enum model_set {
	MODEL_SET_AGENT,      /* domains on this host, or being migrated */
	MODEL_SET_LEADER,     /* domains that want a host, free some space, or wait for their host */
	MODEL_SET_YIELDS,     /* domains that may free capacity for others, or are doing so */
	MODEL_SET_ORDER,      /* domains that have an order, so others may wait for them */
	MODEL_SET_REPLICATED, /* domains that have an asynchronous replica, or have started from one */
	/* Domains that commands have looked up since the reader of the set last called model_clear_dirty_set(). */
	MODEL_SET_NEW_TO_GOALS,
	MODEL_SET_NEW_TO_PLANNER,
	MODEL_SET_NEW_TO_CHECK,
	MODEL_SET_NEW_TO_DISKS, /* read by model__next_possible_volume_user() */
	MODEL_SET_VOLUMES,	/* volumes that are in work, being filled, or replicated */
	MODEL_SET_LINKED,	/* volumes that have a backing volume */
	MODEL_SET_RUNNING,	/* tasks that have not ended */
	MODEL_SET_MIGRATIONS,	/* the migrations among them */
	MODEL_SETS
};
void model__index_free(struct model_index *x);
/* Discards the index after hosts or domains were removed or renamed. It is rebuilt when needed. */
void model__index_invalidate(const struct model *m);
/* The last domain of the state is new. */
void model__index_domain_added(const struct model *m);
/* Updates the sets after a domain has got another host, or has changed without being looked up. Objects that no longer
 * belong to a set are removed when it is read. */
void model__index_domain_changed(const struct model *m, const Gantry__Domain *d);
void model__index_volume_changed(const struct model *m, size_t at);
/* Returns the first domain from this position on that may have a volume of this name, in its specification or in the
 * change of that; or SIZE_MAX. It skips nearly all others. */
size_t model__next_possible_volume_user(const struct model *m, const char *volume, size_t from);
/* A volume or task was inserted at this position of its list (more), or removed from there. */
void model__index_volumes_shifted(const struct model *m, size_t at, bool more);
void model__index_tasks_shifted(const struct model *m, size_t at, bool more);
void model__index_task_ended(const struct model *m, const Gantry__Task *task);
size_t model__count_running_tasks(const struct model *m);
/* Returns the position of the next object in the set, starting at `from`; SIZE_MAX: none. */
size_t model_next_index_in_subset(const struct model *m, enum model_set set, size_t from);
#define MODEL_EACH(i, m, set)                                                                                          \
	for (size_t i = model_next_index_in_subset(m, set, 0); i != SIZE_MAX;                                          \
	     i = model_next_index_in_subset(m, set, i + 1))
/* The same for the agent of one host. It returns all domains for another host than model.own_host. */
static inline size_t model__next_domain_for_agent(const struct model *m, const char *host, size_t from)
{
	return m->own_host && model_str_equal(m->own_host, host) ? model_next_index_in_subset(m, MODEL_SET_AGENT, from)
								 : from;
}
/* Empties one of the sets MODEL_SET_NEW_TO_*. */
void model_clear_dirty_set(const struct model *m, enum model_set set);
/* Starts or ends recording: each domain and volume that a command looks up counts as changed. */
void model__index_track_changes(const struct model *m, bool on);
void model__index_layout_changed(const struct model *m);
/* Returns whether the sets have all of their volumes, and exactly their tasks from this position on. */
bool model__task_index_is_valid(const struct model *m, size_t from);
bool model__volume_index_is_valid(const struct model *m);
/* Returns whether the domain at this position can be found and is in its sets. */
bool model__domain_index_is_valid(const struct model *m, size_t at);
/* Look-ups for the cluster's own commands; NULL if there is none. */
Gantry__Domain *model_domain_by_uuid(const struct model *m, const char *uuid);
Gantry__Domain *model__domain_by_name(const struct model *m, const char *name);
/* Returns whether the text is the name of a domain, or the UUID of one that does not exist. */
bool model__is_domain_reference(const struct model *m, const char *text);
/* Returns the domain's position, or n_domains if there is none. */
size_t model_domain_array_index(const struct model *m, uint32_t id);
size_t model_host_array_index(const struct model *m, const char *name);
/* Returns the position of the volume, or where it would have to be inserted. */
size_t model__volume_lower_bound(const struct model *m, const char *pool, const char *name);

/* ---- model_reason.c */
/* A reason, valid while its command is applied. docs/internals/reasons.md */
struct why {
	char *text;		/* for events and answers */
	Gantry__Reason *reason; /* for the state; NULL: the state gets the words, because a command contained them */
	struct why *next;
};
/* Returns a reason: its code and the arguments, which are strings and are copied. Example: WHY(a, CRASHED, name, host,
 * detail) */
#define WHY(a, code, ...)                                                                                              \
	model__reason_new(a, NULL, REASON(code), (const char *const[]){__VA_ARGS__ __VA_OPT__(, ) NULL})
/* Returns `first` with another reason behind it. */
#define WHY_AND(a, first, code, ...)                                                                                   \
	model__reason_new(a, first, REASON(code), (const char *const[]){__VA_ARGS__ __VA_OPT__(, ) NULL})
/* Returns a text that a command contained as a reason. */
#define WHY_TEXT(a, text) model__reason_copy(a, text, NULL)
/* Return and set the reason of a domain, task, clone, snapshot or volume. */
#define WHY_OF(a, object) model__reason_copy(a, (object)->reason, (object)->why)
#define KEEP_WHY(object, because) model__set_reason_fields(because, &(object)->reason, &(object)->why)
#define KEEP_HOST_WHY(h, because) model__set_reason_fields(because, &(h)->state_reason, &(h)->why)
/* Returns a number as an argument. */
#define NUMBER(a, n) model__number_to_reason_arg(a, n)->text
const struct why *model__number_to_reason_arg(struct model_apply *a, uint64_t n);
const struct why *model__reason_new(struct model_apply *a, const struct why *first, Gantry__ReasonCode code,
				    const char *const *args);
const struct why *model__reason_copy(struct model_apply *a, const char *text, const Gantry__Reason *reason);
void model__set_reason_fields(const struct why *why, char **text, Gantry__Reason **reason);
void model__reasons_free(struct why *whys);

/* ---- cluster/model_incident.c */
/* The host is about to get another state. */
void model__incident_host_changed(struct model_apply *a, const Gantry__Host *h, Gantry__HostState to);
/* The domain's host is confirmed dead. */
void model__incident_domain_lost(struct model_apply *a, const Gantry__Domain *d);
void model__incident_domain_recovered(struct model_apply *a, const Gantry__Domain *d);

/* ---- model_requests.c */
/* Returns the answer that this request received when it was applied; NULL: it was not, or has no id. */
const Gantry__CommandResult *model__find_cached_request(struct model *m, const Gantry__Command *c);
void model__cache_request_result(struct model *m, const Gantry__Command *c, const Gantry__CommandResult *result);
void model__request_cache_free(struct model *m); /* the index only */

/* Returns whether the host can receive work. */
static inline bool model_is_host_ready(const Gantry__Host *h)
{
	return h && h->state == HOST(ONLINE) && h->agent_connected;
}
/* The confirmation for hosts that an administrator has given up. */
#define RECOVERY_CONFIRMATION "excluded by an administrator ('cluster recover')"

/* ---- tasks.c */
/* Creates a RUNNING task and sets the result's task id. d may be NULL. */
Gantry__Task *model__task_new(struct model_apply *a, Gantry__TaskKind kind, Gantry__Domain *d);
/* Ends a RUNNING task and releases its domain. */
void model__task_end(struct model_apply *a, Gantry__Task *task, Gantry__TaskState state, const struct why *why);
/* Adds to what the user is shown with the task's result, and logs it as an event of the task's domain. */
__attribute__((format(printf, 4, 5))) void model__task_add_note(struct model_apply *a, Gantry__Task *task,
								Gantry__EventSeverity severity, const char *format,
								...);
/* Cancels the backup of a domain that is about to be moved, saved or evicted (model_task_is_preemptible()). */
void model__task_preempt(struct model_apply *a, const Gantry__Domain *d);
void model__tasks_host_died(struct model_apply *a, const char *host);
/* Returns whether the task is complete when its domain is in this state. */
bool model__domain_state_completes_task(const Gantry__Task *task, Gantry__DomainState state);
/* Refuses an unknown task with STATUS_NO_SUCH. */
int model__refuse_unknown_task(struct model_apply *a, uint64_t id);
/* Refuses to cancel the task, with STATUS_CONSTRAINT. */
int model__refuse_task_cancel(struct model_apply *a, const Gantry__Task *task);
/* Describes the task for refusals: "being started by task 3". The text is in buf. */
const char *model__describe_task(const Gantry__Task *task, char *buf, size_t size);
#define MODEL_HINT_MAX (2 * LIMIT_NAME_CHARS + 160)
/* Returns, for refusals, how an administrator can proceed while the domain's host is lost and not confirmed dead, or
 * its agent is missing; otherwise "". */
const char *model__lost_host_hint(const struct model_apply *a, const Gantry__Domain *d, char ret[MODEL_HINT_MAX]);
/* Refuses with STATUS_RETRY because another task works on the domain. */
int model__refuse_domain_busy(struct model_apply *a, const Gantry__Domain *d, const Gantry__Task *task);
/* Refuses, with STATUS_CONSTRAINT, to copy the disks of a domain that runs with I/O threads. d may be NULL. */
int model__refuse_blockcopy_if_iothreads(struct model_apply *a, const Gantry__Domain *d);

/* Returns the facts of the task's kind. NULL: no task; all facts are 0. */
const struct task_facts *model_task_traits(const Gantry__Task *task);
/* Returns whether the task ends when the domain runs (or its disks are done), as a user requested. */
static inline bool model_task_starts_domain(const Gantry__Task *task)
{
	return model_task_traits(task)->starts || (task && task->on_disks);
}

/* Returns whether the cluster cancels the task rather than wait for it before it moves, saves or evicts the domain. */
static inline bool model_task_is_preemptible(const Gantry__Task *task)
{
	return model_task_traits(task)->preemptible && !task->on_disks;
}
/* Returns the task that the cluster has to wait for before it does that, or NULL. */
static inline const Gantry__Task *model_domain_blocking_task(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_task(m, d);

	return model_task_is_preemptible(task) ? NULL : task;
}
/* Returns the task that still creates the domain's volumes from a backup, or NULL. */
const Gantry__Task *model__find_backup_restore_task(const struct model *m, const Gantry__Domain *d);

/* ---- model_goals.c */
/* Borrowed from the model, but the caller frees the array ret->overlays. */
void model__build_domain_goal(const struct model *m, const Gantry__Domain *d, Gantry__DomainGoal *ret);

/* STATUS_RETRY: corosync is loading a new key. That would fail on a host that leaves, and split the ring. */
int model__check_may_leave_corosync(struct model_apply *a, const Gantry__Host *h);
/* Call it when a host ceases to be a member: the machine still has the cluster's keys. */
void model__member_left(struct model_apply *a, const Gantry__Host *h);
