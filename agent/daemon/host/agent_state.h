/* What the agent knows beside the domains of its host (domain/domain.h): its clients, the record of the goals, the
 * self-fence, and its work for the whole host. */
#pragma once

#include <stddef.h>

#include "agent/core/heartbeat_log.h"
#include "agent/core/selffence.h"
#include "agent/daemon/domain/domain.h"
#include "agent/daemon/host/boot_id.h"
#include "lib/rpc/rpc.h"

struct replica_receiver;
struct disk_key;
struct goals_writer;
struct host_bridges;
struct host_heartbeats;
struct host_isolation;
struct host_networks;
struct link_monitor;
struct image_removal;
struct reporter;
struct usage_meter;
struct volume_replica;
struct volume_task;
struct watchdog_device;

struct host_watchdog {
	struct watchdog_device *device; /* NULL: the host has none */
	bool wanted;			/* a quorum was seen, or a previous agent armed the watchdog */
	bool armed;
	bool was_armed;	  /* so a report may have named it */
	bool withdrawing; /* host_watchdog_withdraw() */
};

struct agent {
	struct host host;
	uint64_t topology;		  /* host_links.c: hash of the host's interfaces */
	struct host_bridges *bridges;	  /* host_bridge.h */
	struct host_isolation *isolation; /* host_isolation.h; NULL: no goals yet */
	struct host_networks *networks;	  /* host_networks.h; NULL: not checked yet */
	struct {
		struct link_monitor *monitor; /* NULL: there is no choice */
		uint64_t due_ms, hash;
	} overlay; /* overlay_peers.c */
	char boot[BOOT_ID_CHARS + 1];
	uint64_t facts_reported; /* serial of the probe whose facts each connected clusterd has; 0: none */
	struct rpc_listener *local, *remote;
	uint64_t refusal_logged_ms; /* when a refusal was last logged */
	size_t n_clients;

	Gantry__AgentReport *refused; /* invalid domains and migrations of the goals; NULL: no goals yet */
	bool goals_short; /* some domains of the goals did not fit into the list: tried again in each pass */
	struct goals_writer *goals_writer; /* goals_record.h */
	char *known_cluster;		   /* the cluster whose goals were seen last, also before a restart */
	uint64_t known_epoch, known_index;
	struct selffence selffence;
	struct selffence_record selffence_record; /* as it was written last */
	Gantry__SelfFenceGoal *self_fence_goal;	  /* the newest one of this boot; NULL: none */
	bool fenced, expelled;			  /* as in struct reconcile_input */
	struct heartbeat_log heard;
	uint64_t heard_record_ms;	    /* heard.accepted_ms as it was written last */
	struct host_heartbeats *heartbeats; /* host_heartbeats.h */
	struct host_watchdog watchdog;
	struct disk_key *disk_keys; /* fence_keys.h */

	struct volume_task *volumes;
	struct volume_replica *replicas;    /* volume_replicas.h */
	uint64_t replicas_goals;	    /* host.goals_count when they were compared */
	unsigned replica_gc_runs;	    /* remaining searches for what lost replicas have left */
	uint64_t replica_gc_ms;		    /* when the next one is due */
	struct replica_receiver *receivers; /* replica_receivers.h */
	uint64_t receivers_prune_ms;	    /* monotonic: when their unneeded directories are deleted next */
	struct image_removal *removals;
	unsigned n_queries; /* image_task.h */
	struct reporter *reporter;
	struct usage_meter *usage;
	struct {
		Gantry__MaintenanceReport *report; /* NULL: nothing yet */
		uint64_t check_ms, rebooted;	   /* the goal for which the host was rebooted */
		pid_t child;			   /* runs the steps; 0: none of this agent */
	} maintenance;				   /* maintenance.c */
	struct unmanaged_qemu *unmanaged;	   /* domain_adopt.h */
	bool taps_pruned;
	uint64_t listen_due_ms; /* when `remote` is compared with the host's addresses again */
	char *listens_on;
	struct {
		uint64_t due_ms, stamp;
	} certificates; /* host_certificates.c */

	uv_idle_t wake;
	void (*pass)(struct agent *a);
	bool woken; /* something may have changed since the report was last compared */
	uv_timer_t tick;
	uint64_t started_ms;
	uint64_t stop_by_ms; /* it was asked to end, and waits until then for host_watchdog_withdraw(); 0: no */
	bool stopping;
};

static inline struct agent *agent_containing_host(struct host *h)
{
	return (struct agent *)((char *)h - offsetof(struct agent, host));
}

/* Sets the function that runs in the next iteration of the loop after host_schedule_reconcile(). */
void agent_set_reconcile_cb(struct agent *a, void (*pass)(struct agent *a));
/* Creates the domains of new goals, and links each to its goal. Must come first: the old goals are freed. */
void agent_link_goals_to_domains(struct agent *a);
/* Frees the domains that nothing refers to any more. */
void agent_free_unused_domains(struct agent *a);
