/* The domains of this host, and the parts of the host that they share.
 *
 * Everything runs on one loop. Callbacks only record what happened and call host_schedule_reconcile(); the pass
 * (agent_reconcile.h) then compares goals and reality. Ownership: `struct host` owns the list; a domain stays in it
 * while it has a QEMU, a pending call (domain_call.h), a goal or an end to report, so that callbacks may hold a pointer
 * to it. Limits: LIMIT_DOMAINS. Only functions that say so can fail. */
#pragma once

#include <jansson.h>
#include <stdint.h>
#include <uv.h>

#include "agent/core/domain_life.h"
#include "lib/cluster/huge_pages.h"
#include "lib/base/err.h"
#include "lib/base/hostconf.h"
#include "hypervisor/network/nft_table.h"
#include "proto/agent.pb-c.h"
#include "lib/rpc/tls.h"
#include "hypervisor/qemu/accel.h"
#include "hypervisor/qemu/qemu_process.h"
#include "hypervisor/qemu/shared_memory.h"
#include "storage/storage_async.h"

struct client;
struct console;
struct domain;
struct domain_backup;
struct domain_call;
struct domain_change;
struct domain_mirror;
struct host_devices;
struct host_firewall;
struct host_resources;
struct host_store;
struct migration;
struct restore;
struct save;

/* The parts: each looks after one side of a domain. They are called in this order. To add one, write a file with a
 * `const struct domain_part NAME_part` and add a row here. */
#define DOMAIN_PARTS(PART)                                                                                             \
	/* These come before the domain is compared with its goal, which might end or resume what they work on. */     \
	PART(domain_save)                                                                                              \
	PART(domain_restore)                                                                                           \
	PART(domain_snapshot)                                                                                          \
	PART(live_update)                                                                                              \
	PART(agent_reconcile)                                                                                          \
	/* In the order of their reasons; the first one is reported: guest, storage, QEMU, what is missing. */         \
	PART(domain_last)                                                                                              \
	PART(domain_fill) /* before domain_io, because it knows why a disk cannot be read */                           \
	PART(domain_io)                                                                                                \
	PART(domain_growth) /* after domain_io, whose error it resolves once there is capacity */                      \
	PART(guest_run_state)                                                                                          \
	PART(domain_hotplug)                                                                                           \
	PART(domain_qemu)                                                                                              \
	PART(domain_shares)                                                                                            \
	PART(guest_start)                                                                                              \
	PART(arrival_check)                                                                                            \
	PART(domain_ready)                                                                                             \
	PART(domain_resources)                                                                                         \
	PART(domain_mirror)                                                                                            \
	PART(domain_backup)                                                                                            \
	PART(domain_change)                                                                                            \
	/* These may come in any order. */                                                                             \
	PART(domain_balloon)                                                                                           \
	PART(replica_receivers)                                                                                        \
	PART(domain_devices)                                                                                           \
	PART(domain_profile)                                                                                           \
	PART(domain_round)                                                                                             \
	PART(domain_logs)                                                                                              \
	PART(core_file)                                                                                                \
	PART(domain_bootloader)                                                                                        \
	PART(hotplug_devs)                                                                                             \
	PART(domain_store)                                                                                             \
	PART(guest_agent)                                                                                              \
	PART(guest_disks)                                                                                              \
	PART(dirty_rate_measure)                                                                                       \
	PART(store_shutdown)                                                                                           \
	PART(usage_meter)                                                                                              \
	PART(reporter)

#define DOMAIN_PART_ID(name) PART_##name,
enum { DOMAIN_PARTS(DOMAIN_PART_ID) N_DOMAIN_PARTS };

/* What one part does, and keeps, for a domain. Unused members are NULL. */
struct domain_part {
	size_t size; /* of its data in each domain, which begins as zeros and is freed with the domain */
	/* Handlers of QEMU's events, by their QMP names; the last row is empty. */
	const struct qemu_event {
		const char *name;
		void (*fn)(struct domain *d, json_t *data);
	} * events;
	/* Called in each pass (host/agent_reconcile.c) once the agent has goals. */
	void (*reconcile)(struct domain *d);
	/* Returns why the domain does not match its goal, for people; NULL: this part knows no reason. */
	const char *(*reason)(const struct domain *d);
	/* Returns what kind of reason that is, if the guest stands still. Optional. */
	Gantry__StallCause (*stall_cause)(const struct domain *d);
	/* Adds to the report about a QEMU of the goal's generation. */
	void (*report)(const struct domain *d, Gantry__DomainReport *report);
	/* Called in the pause of a live update, when the guest has got another QEMU process. */
	void (*on_qemu_replaced)(struct domain *d);
	/* Called when nothing of the QEMU is left, and before the domain is freed: frees what the data refer to, which
	 * are zeroed then. */
	void (*forget)(struct domain *d);
};
#define STALL(x) GANTRY__STALL_CAUSE__STALL_CAUSE_##x
#define DOMAIN_PART_EXTERN(name) extern const struct domain_part name##_part;
DOMAIN_PARTS(DOMAIN_PART_EXTERN)
/* Defines `type *fn(d)`, which returns this part's data of a domain. */
#define DOMAIN_PART_DATA(type, fn, name)                                                                               \
	static type *fn(const struct domain *d)                                                                        \
	{                                                                                                              \
		return d->parts[PART_##name];                                                                          \
	}
void domain_reset_subsystems(struct domain *d);

struct domain {
	struct domain *next;
	struct host *host;
	char *uuid, *name;
	struct domain_life life;	       /* changed only by domain_handle_event(), domain_call.h and job_slot.h */
	struct domain_call *calls;	       /* the pending ones */
	struct domain_call *awaits_probe;      /* domain_launch.c: its QEMU starts when the host's has been probed */
	enum job_kind awaited_jobs[JOB_KINDS]; /* job_slot.c: what each job was last logged to wait for */

	/* The current QEMU, or the one that is being started. */
	Gantry__DomainSpec *spec; /* NULL before the first start */
	Gantry__RunRecord *run;	  /* likewise; domain_run.h */
	struct qemu_process *qemu;
	struct shared_memory_id memory_id; /* with run->shared_memory */
	bool instance;			   /* see QEMU_SUCCESSOR_PREFIX(); the names of its taps depend on it */
	uint64_t updated_task;		   /* the live update that has started it; 0: none */
	bool program_replaced;		   /* the file from which it was started is gone */
	uint64_t program_checked_ms;
	bool qemu_dead; /* on_exit was called; freed in the next pass */
	bool qmp_ready; /* QMP was connected once; the connection may be lost and come back */
	uint32_t uid;	/* the user of the QEMU process; 0: the agent's */
	uint64_t nodes; /* domain_resources.h: bit i: memory and vCPUs are on NUMA node i; 0: on any node */
	char **taps;	/* NULL-terminated */
	struct storage_lease_set *leases, *leases_new; /* leases_new: being acquired */
	bool reboot_requested;	      /* guest_exit.h; on record, and it follows a migration or a save */
	uint64_t leases_requested_ms; /* monotonic */
	uint64_t running_since_ms;    /* wall clock */
	uint64_t status_at_ms;	      /* monotonic: the last request for its status */
	uint64_t run_at_ms;	      /* monotonic: when a pass first saw it running; 0: not yet */

	Gantry__Condition **conditions; /* conditions.h */
	size_t n_conditions;
	char *vnc;
	struct console *console;
	/* The data of its jobs (job_slot.h); NULL: there is no such job. */
	struct save *save;	      /* domain_save.h */
	struct restore *restore;      /* domain_restore.h; NULL: the domain boots, or its restore has completed */
	struct domain_change *change; /* domain_change.h */
	struct domain_mirror *mirror; /* domain_mirror.h: moves a disk to another pool */
	struct domain_backup *backup; /* domain_backup.h */
	bool adds_nfs_disk;	      /* domain_nfs.h: the change or mirror needs a reserved port */
	uint64_t mirrored_task; /* on record: only the cluster decides which of two volumes is the disk; 0: none */
	int backup_tries;	/* domain_backup.c: backups in a row whose firmware store has changed */
	size_t cdroms_checked;	/* domain_launch.c: the first ones of the spec are checked */

	void *parts[N_DOMAIN_PARTS]; /* the data of each part: DOMAIN_PART_DATA() */
};

/* The host's size as the kernel reports it (host_info.c). It is read once a second, because a report may be due during
 * a migration's downtime. */
struct host_size {
	uint64_t memory_bytes, huge_bytes[HUGE_PAGES_KINDS];
	uint32_t cpus;
	uint64_t read_ms; /* 0: not read yet */
};

struct host {
	uv_loop_t *loop;
	/* Set by the agent: requests a pass in the next iteration of the loop. */
	void (*wake)(struct host *h);
	/* Set by the agent: performs the actions of a domain's life, and handles what QEMU reports
	 * (host/domain_actions.h, host/domain_qemu.h). */
	int (*act)(struct domain *d, enum life_action action, const struct life_event *e, struct err *err);
	const struct qemu_process_callbacks *qemu_callbacks;
	const struct domain_part *const *parts; /* set by the agent: DOMAIN_PARTS */

	struct nft_table ports, ovs_rules; /* domain_ports.h */
	struct nft_table nfs_ports;	   /* domain_nfs.h */
	uint64_t nfs_check_ms;
	bool nfs_ports_failed;
	struct ovs_ports *ovs;
	uint64_t ports_check_ms; /* when the rules are checked next */
	char *ports_error;	 /* why the nftables rules are not in force */
	uint64_t links_check_ms; /* host/host_links.h: when the interfaces are observed next */
	char **absent_bridges;	 /* host/host_bridge.h: those that are missing, and not the agent's to create */
	size_t n_absent_bridges;
	struct host_beacons *beacons; /* host_beacons.h; NULL: no goals yet */

	struct hostconf conf;
	struct host_size size;
	struct host_probe *probe;	/* host_probe.h */
	struct accel_info accel;	/* of the last probe; host_probe_refresh() says whether it is still valid */
	bool accel_known;		/* there was one */
	char *accel_error;		/* why the probes fail */
	Gantry__Condition **conditions; /* conditions.h */
	size_t n_conditions;
	uint64_t confinement_check_ms;	  /* domain_profile.h: when the host is observed next */
	struct host_resources *resources; /* domain_resources.h */
	struct host_store *store;	  /* domain_xenstore.h */
	struct host_devices *devices;	  /* domain_devices.h */
	struct host_firewall *firewall;	  /* domain_firewall.h */
	struct storage *storage;
	struct tls_context *tls; /* NULL until the host has its certificate */

	Gantry__AgentGoals *goals; /* the newest goals in force; NULL until the agent has received some */
	uint64_t goals_count;	   /* how often the goals were replaced */
	bool quorate;		   /* clusterd is connected, and its last heartbeat said so */
	struct {
		uint64_t until_ms;   /* 0: the host is not going down */
		uint32_t order;	     /* of the guests whose turn it is */
		uint32_t shutdown_s; /* as requested */
	} shutdown;		     /* host_shutdown.c */
	struct domain *domains;
	struct client *clients;
	struct migration *migrations;
	uint64_t measure_at_ms; /* dirty_rate.h: when to look for the next guest to measure */
	unsigned n_checks;	/* migration_facts.h: checks in progress */
};

static inline void host_schedule_reconcile(struct host *h)
{
	h->wake(h);
}
uint64_t host_now_ms(const struct host *h);
/* Return this host's addresses (lib/rpc/address_list.h): on the cluster links, of which it knows only the first until
 * it has goals; for migrations and replication. Owner: caller. */
char *host_link_addresses(const struct host *h);
char *host_migration_addresses(const struct host *h);

/* Returns the domain with this UUID (borrowed), or NULL. */
struct domain *host_find_domain(const struct host *h, const char *uuid);
/* The same by name or UUID. */
struct domain *host_find_domain_by_name_or_uuid(const struct host *h, const char *name_or_uuid);
/* Finds the domain, or creates it (absent). -ENOSPC at LIMIT_DOMAINS. */
int host_find_or_add_domain(struct host *h, const char *uuid, const char *name, struct domain **ret, struct err *err);
/* Whether the domain has a QEMU that is alive, as far as is known. d may be NULL. */
static inline bool domain_has_qemu(const struct domain *d)
{
	return d && d->qemu && !d->qemu_dead;
}
/* Whether it has such a QEMU, and that is not being ended. */
static inline bool domain_is_alive(const struct domain *d)
{
	return domain_has_qemu(d) && d->life.actual != ACTUAL_STOPPING;
}
/* Returns the QMP connection; NULL: there is no QEMU, or it does not answer now. */
static inline struct qmp *domain_qmp(const struct domain *d)
{
	return domain_has_qemu(d) ? qemu_process_qmp(d->qemu) : NULL;
}

/* Returns a shallow copy that describes the successor in a live update, for functions that only read a domain. */
static inline struct domain domain_successor_view(const struct domain *d)
{
	struct domain successor = *d;

	successor.instance = !d->instance;
	successor.life.run.incoming = true;
	return successor;
}

/* Whether a paused guest is still without its disks, after it arrived or was about to leave: no operation that needs
 * them may begin until DO_ACTIVATE_DISKS is done. */
static inline bool domain_has_inactive_disks(const struct domain *d)
{
	return d->life.actual == ACTUAL_PAUSED && d->life.run.disks_away;
}

/* Explains `memory_sent` to a user whose request needs the memory again. */
#define DOMAIN_MEMORY_SENT                                                                                             \
	"its memory was saved while it was paused, and QEMU sends it again only after the guest has run: unpause it "  \
	"first"

/* The goal in force for this uuid; borrowed, NULL: none. */
const Gantry__DomainGoal *host_find_domain_goal(const struct host *h, const char *uuid);
const Gantry__MigrationGoal *host_find_migration_goal(const struct host *h, const char *uuid);
/* Whether the domain is the destination of a guest that comes from another cluster. */
bool domain_is_from_peer_cluster(const struct domain *d);
/* Returns the volume of a disk that is filled from a backup while its domain runs, or NULL. */
const Gantry__Volume *host_find_live_restore_volume(const struct host *h, const Gantry__Disk *disk);

/* Returns whether a migration brings the domain to new volumes, so that it needs a new firmware store, too. */
bool domain_arrives_with_disks(const struct domain *d);
/* Checks a volume of AgentGoals.replicas. -EIO: this host's replica has failed, and no other one stands in. */
int host_check_replica_usable(const struct host *h, const Gantry__Volume *v, struct err *err);
/* Returns what the domain's QEMU opens for the disk. Fails like storage_disk_uri(), or with the errno of chown(2).
 * Owner: caller. */
int domain_disk_uri(const struct domain *d, const Gantry__Disk *disk, char **ret, struct err *err);

/* Free memory for more domains, in pages of this kind, in bytes. */
uint64_t host_free_memory_bytes(const struct host *h, Gantry__HugePages pages);
/* Returns the memory that the host keeps for itself. */
uint64_t host_reserved_memory(const struct host *h);
/* Memory for domains in ordinary pages, in bytes: free and used. */
uint64_t host_guest_memory_capacity(const struct host *h);
/* Returns the path of a domain's run directory. Owner: caller. */
char *domain_run_dir(const char *uuid);
/* Returns the name of a NIC's tap unless a script handles it. Owner: caller. */
char *domain_plain_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic);
/* Returns Domain.id, which no other domain of the cluster ever gets; 0: the goals do not have the domain. */
uint32_t domain_cluster_id(const struct domain *d);
