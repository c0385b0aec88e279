/* Times that several programs rely on. All of them use these values. */
#pragma once

/* How often clusterd tells its agent whether it has the quorum (agent/core/selffence.h derives times from it). */
#define DEADLINE_HEARTBEAT_MS 500
/* A member that has been silent for this long does not count for the "quorate" that the agent gets, because a hanging
 * corosync reports no loss. Members send gossip every DEADLINE_GOSSIP_MS. It must be far below the deadline of the
 * self-fence, and above the second by which a daemon can be late on a busy host. */
#define DEADLINE_HEARD_MS 5000
#define DEADLINE_GOSSIP_MS 1000
#define DEADLINE_GOSSIP_MIGRATION_MS 250
/* How often the leader checks whether domains should migrate for balancing. */
#define DEADLINE_LOADS_MS 10000
/* The longest timeout of a host's watchdog (host.yaml): from the last feeding to the reset. */
#define DEADLINE_WATCHDOG_MS 10000
/* An agent without quorum for this long fences itself, if that is needed (agent/core/selffence.h). */
#define DEADLINE_KILL_MS 20000
/* A host on which only corosync has ended (a restart or an upgrade) has this long to return, even without heartbeats.
 */
#define DEADLINE_RETURN_MS 23000
/* If half of the voters remain, they have no quorum meanwhile, and wait less. */
#define DEADLINE_RETURN_HALF_MS 10000
/* A host with a watchdog counts as dead this long after it left the membership: by then it has killed its HA domains,
 * and its watchdog has reset it. agent/core/selffence.[ch] has a diagram and assertions. */
#define DEADLINE_WATCHDOG_FENCE_MS 45000
/* An agent without quorum sends heartbeats to the voters' agents this often, and clusterd asks these as often. */
#define DEADLINE_PEER_HEARTBEAT_MS 1000

/* A worker pings its member this often, and a member tells the others of its workers (docs/internals/workers.md). */
#define DEADLINE_PING_MS 250
/* A worker looks for another member when its own has been silent for this long. */
#define DEADLINE_MEMBER_SILENT_MS 700
/* A worker's lease lasts this long from the ping that earned it. It takes the place of DEADLINE_HEARD_MS. */
#define DEADLINE_LEASE_MS DEADLINE_HEARD_MS
/* A worker that no member has heard for this long is lost. */
#define DEADLINE_WORKER_LOST_MS 5000
/* The leader asks the agent of a worker that has been silent for this long, and repeats the question as often. A worker
 * is not lost until DEADLINE_WORKER_LOST_MS after the last answer. */
#define DEADLINE_AGENT_PROBE_MS 1000
/* A new leader gives workers this long to find a member of its quorum. */
#define DEADLINE_WORKER_FINDS_MS 15000

static_assert(DEADLINE_LEASE_MS <= DEADLINE_WORKER_LOST_MS, "a worker's lease must have ended when it is lost");
static_assert(3 * DEADLINE_AGENT_PROBE_MS < DEADLINE_WORKER_LOST_MS, "one failed probe must not lose a worker");
static_assert(3 * DEADLINE_GOSSIP_MS < DEADLINE_HEARD_MS, "one lost gossip message must not look like a lost member");
