/* The replicated model: the state that all synced hosts share. Pure. model_apply() is deterministic: the same commands
 * in the same order give the same model, results and events on every host; time comes only from the proposer
 * (command->time_ms). The state is the message ClusterModel; its packed form is the snapshot. */
#pragma once

#include <stdint.h>

#include "lib/cluster/feature_level.h"
#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/agent.pb-c.h"
#include "proto/ctl.pb-c.h"
#include "proto/model.pb-c.h"

#define MODEL_WATCHDOG_DEVICE "watchdog" /* as FenceDevice.agent: the host's own watchdog, confirmed by timeout */
#define MODEL_DISK_DEVICE "fence_pool"	 /* likewise: the disks of its pools reject the host's writes */

struct model_requests;
struct model_use;
struct model_index;

/* Only `state` is replicated. */
struct model {
	Gantry__ClusterModel *state;
	uint32_t max_level; /* the newest level that this program supports; 0: feature_level_newest_supported(). The
			    simulator also uses older ones */
	struct model_requests *requests; /* an index of state->requests (model_requests.c); NULL: built when needed */
	struct model_use *use; /* sums of allocated resources per host (host_allocation.c); NULL: counted each time */
	struct model_index *index; /* index of domains and hosts (model.c); NULL: linear search */
	const char *own_host;	   /* NULL, or the host for which `touched` is maintained */
	bool touched;		   /* a command may have changed its goals or what its agent's report requires */
	bool touched_more; /* more goals may have changed than those of the domains that were looked up (goals_sent.h)
			    */
};

void model_init(struct model *m);
void model_free(struct model *m);
/* Returns the cluster's feature level, which never falls. Commands depend on it, so that hosts of two releases apply
 * them alike. */
uint32_t model_feature_level(const struct model *m);
uint32_t model_max_feature_level(const struct model *m);
/* Applies entry (index, epoch). A refused command (failed precondition, older epoch, unknown object, name in use...)
 * changes only applied_index; the result contains the reason. A repeated (client, seq) returns the first result again.
 * -ENOTSUP: the command needs a newer level than this program supports: nothing was changed, and the caller must leave
 * the cluster. -ENOTRECOVERABLE: the command has broken an invariant of the model. The caller owns *ret
 * (gantry__command_result__free_unpacked). */
int model_apply(struct model *m, uint64_t index, uint64_t epoch, const uint8_t *command, size_t len,
		Gantry__CommandResult **ret, struct err *err);
/* The same, but refuses the command with this status unless it is STATUS_OK. A worker cannot see whether a secret is
 * valid. Fails like model_apply(). */
int model_apply_or_refuse(struct model *m, uint64_t index, uint64_t epoch, const uint8_t *command, size_t len,
			  Gantry__Status refusal, Gantry__CommandResult **ret, struct err *err);
void model_serialize(const struct model *m, struct buf *out);
/* Replaces the state by a snapshot. -EBADMSG: it cannot be decoded; -ENOTSUP: its feature level is too new for
 * this program; -ESTALE: it is below LEVEL_OLDEST. */
int model_load_snapshot(struct model *m, const uint8_t *data, size_t len, struct err *err);
/* Returns a number that stays the same as long as commands only concern the lives of domains
 * (command_keeps_model_layout()): the hosts, rules and settings, and the list of domains with their names and labels
 * have not changed. 0: the model has no index, so nobody knows. */
uint64_t model_layout_version(const struct model *m);
/* Sets the links of a host that joins: its address, and further addresses for the cluster's other links in their
 * order. */
void model_number_links_of_new_host(const struct model *m, Gantry__Host *h, char *const *further, size_t n);
/* Checks the addresses of a host that joins, ignoring a host of its name. -EINVAL: one is invalid, or they do not suit
 * the cluster's links; -EEXIST: another host has one. */
int model_check_links_of_new_host(const struct model *m, const Gantry__Host *h, struct err *err);
/* -EINVAL: the host lacks a link of the other members. */
int model_check_member_has_all_links(const struct model *m, const Gantry__Host *h, struct err *err);
/* -EBUSY: a member's corosync does not follow the model, so it would not accept a new member. */
int model_check_corosync_can_change(const struct model *m, struct err *err);
/* Checks that a new member may start its corosync (docs/internals/links.md). ring: n node IDs. -EAGAIN: one of these
 * members does not know it yet. */
int model_check_ring_has_loaded_host(const struct model *m, const uint32_t *ring, size_t n, const Gantry__Host *added,
				     struct err *err);
/* Returns whether the host has a vote in the log. One that joins or is being promoted has none yet. */
bool model_is_voter(const Gantry__ClusterModel *s, uint32_t node_id);
/* Returns whether the host alone has a vote in the log, so that nothing is committed without it. */
bool model_is_only_voter(const Gantry__ClusterModel *s, uint32_t node_id);
/* Returns whether so many voters can record that others were fenced: a majority can, and one of two (node_tiebreak.c).
 */
bool model_can_commit_fence_result(const Gantry__ClusterModel *s, size_t remaining_voters);
/* A clog_voters_fn. CLUSTER_INIT, HOST_ADD, HOST_REMOVE and HOST_DEMOTE change the voters. */
bool model_voters_after_command(const uint8_t *command, size_t len, const uint32_t *old, size_t n_old, uint32_t **ret,
				size_t *ret_n);

/* Returns when an administrator last let the cluster continue without most of its hosts (wall clock, ms; identifies
 * that recovery); 0: never. */
uint64_t model_last_quorum_recovery(const struct model *m);
/* Returns whether the asking host, which takes itself for a member, is a worker. */
bool model_is_host_demoted(const struct model *m, const Gantry__CtlMembershipCheck *request);
/* Returns whether the host with this node ID was deleted or given up. A host that is too new for the model was not.
 */
bool model_has_host_left(const struct model *m, uint32_t node_id);
/* Returns whether the asking host is no longer in the cluster, and appends the reason to why. */
bool model_is_host_expelled(const struct model *m, const Gantry__CtlMembershipCheck *request, struct buf *why);

/* Returns an id for a new host. Ids are never reused, not even those of removed hosts. */
uint32_t model_next_node_id(const struct model *m);
/* Turns this state from a backup into a cluster whose only member is the newly installed host with this name and IP
 * address, after all hosts were lost. *ret_node_id: its id. The other hosts are given up and all domains are stopped.
 * -EINVAL with text and status: for example, another host has the address. The model is unusable then. */
int model_restore_cluster(struct model *m, const char *name, char *const *links, size_t n_links, uint64_t time_ms,
			  uint32_t *ret_node_id, struct err *err);

/* Look-ups; borrowed, NULL if there is none. key: a domain's name, uuid or id. */
Gantry__Host *model_host(const struct model *m, const char *name);
Gantry__Host *model_host_by_node_id(const struct model *m, uint32_t node_id);
Gantry__Domain *model_domain(const struct model *m, const char *name_uuid_or_id);
/* Returns how many of the host's fence devices are its own watchdog. */
size_t model_count_watchdog_levels(const Gantry__Host *h);
/* Returns whether the domain's host ends it after DEADLINE_KILL_MS without a quorum. heartbeats_accepted: by half of
 * the voters. */
bool model_stops_on_quorum_loss(const struct model *m, const Gantry__Domain *d, bool heartbeats_accepted);
/* Returns whether the cluster can work while the host runs outside of corosync's ring. */
bool model_host_may_stay_away(const struct model *m, const Gantry__Host *h);
/* Returns the pool of this name, or NULL. */
Gantry__Pool *model_pool(const struct model *m, const char *name);
/* Checks the fields of a pool that a user wants to add, before the log or an agent gets it. p may be NULL. -EINVAL. */
int model_check_new_pool(const Gantry__Pool *p, struct err *err);
Gantry__Network *model_network(const struct model *m, const char *name);
/* Returns whether a NIC of the domain has the IPv4 address in this network, now or after a pending change. */
bool model_domain_has_ip_address(const Gantry__Domain *d, const char *network, uint32_t address);
Gantry__Volume *model_volume(const struct model *m, const char *pool, const char *name);
Gantry__Task *model_task(const struct model *m, uint64_t id);

/* Returns why a MODEL_DISK_DEVICE confirms nothing about a host: storage that it can still write to; NULL: it does. The
 * caller owns the text. */
char *model_find_unfenced_storage(const struct model *m, const char *host, const Gantry__FenceDevice *d);
/* Derives the goals of a host's agent. The caller owns them (gantry__agent_goals__free_unpacked). */
Gantry__AgentGoals *model_build_agent_goals(const struct model *m, const char *host, uint64_t epoch, uint64_t index);
/* The same, except that the contents are borrowed from the model and valid until the next command. Free it with
 * model_borrowed_goals_free(). */
Gantry__AgentGoals *model_borrow_agent_goals(const struct model *m, const char *host, uint64_t epoch, uint64_t index);
void model_borrowed_goals_free(Gantry__AgentGoals *view);
/* Compares an agent's report with the model and lists the commands to propose (packed Command bodies without header
 * fields), for example DOMAIN_REPORT for a new state, MIGRATE_COMMIT when the destination is ready, MIGRATE_ABORT when
 * a side failed, VOLUME_REPORT, HOST_INFO. It lists nothing if the model has the reported state already. The caller
 * owns the list. */
void model_commands_from_agent_report(const struct model *m, const char *host, const Gantry__AgentReport *report,
				      Gantry__Command ***ret, size_t *ret_n);
/* Returns the memory in bytes (without huge pages) and the vCPUs that the model has allocated on a host, to its domains
 * and to incoming migrations. */
void model_host_allocation(const struct model *m, const char *host, uint64_t *ret_memory, uint32_t *ret_vcpus);
/* Checks invariants of the state. Returns the number of faults; *out receives a line for each of the first ones. */
size_t model_check_invariants(const struct model *m, struct buf *out);
/* The same after a command, only for what it may have changed: domains that were looked up since
 * model_mark_invariants_checked(), their tasks, and the command's other objects. Checks everything if the command can
 * change more. */
size_t model_check_changed_invariants(const struct model *m, const Gantry__Command *command, struct buf *out);
/* Marks all changes so far as checked, here or on a host with the same state. */
void model_mark_invariants_checked(const struct model *m);
/* Returns whether the host has anything that no other host has, and appends it for users: "volumes local/a, local/b;
 * saved images ...". */
bool model_host_has_unique_data(const struct model *m, const char *host, struct buf *out);
/* Returns what applying the command now would return, without applying it: 0, -EINVAL with the refusal's status, or the
 * errors of model_apply(). HOST_ADD and HOST_REMOVE must be checked before they are proposed, because they change the
 * log's voters even if the model refuses them. */
int model_dry_run(const struct model *m, const Gantry__Command *command, struct err *err);
/* The caller owns the copy (model_free()). */
void model_copy(const struct model *m, struct model *ret);
/* Copies the model as it would be after the command, or fails like model_dry_run(). The caller owns the copy
 * (model_free()). */
int model_copy_after_command(const struct model *m, const Gantry__Command *command, struct model *ret, struct err *err);

/* Returns the position of the host's first domain from this one on, or SIZE_MAX. */
size_t model_next_domain_on_host(const struct model *m, const char *host, size_t from);
#define MODEL_EACH_ON(i, m, host)                                                                                      \
	for (size_t i = model_next_domain_on_host(m, host, 0); i != SIZE_MAX;                                          \
	     i = model_next_domain_on_host(m, host, i + 1))
