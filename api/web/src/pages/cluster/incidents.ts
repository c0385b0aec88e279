// Finds incidents in the history: a host fails, is confirmed off, and its domains restart on other hosts.
import type { ClusterEvent } from "../../api/types";

export interface Incident {
  hosts: string[];
  events: ClusterEvent[];
  /** Names of the domains that were lost with the hosts, and of those among them that run again. */
  lost: string[];
  restarted: string[];
  /** Time from the failure until the last of them runs. */
  restored_ms: number;
}

const QUIET_MS = 10 * 60_000;
const OF_HOST = /^host-(fencing|dead|online)$|^fence-(?!set)/;
const OF_DOMAIN = /^domain-(placed|started|start-failed|waiting|restarting|quarantined|next-host)$/;

const named = (event: ClusterEvent) => event.subject.split(" ")[1] ?? "";

/** events: oldest first. Returns the newest incident first. */
export function incidents(events: ClusterEvent[]): Incident[] {
  const found: Incident[] = [];
  /** Subjects that are not decided: hosts that are neither dead nor back, domains that the cluster will restart. */
  const undecided = new Map<string, Incident>();
  for (const event of events) {
    const newest = found[0];
    const recent = newest && event.time_ms - newest.events.at(-1)!.time_ms <= QUIET_MS ? newest : undefined;
    let incident = undecided.get(event.subject);
    if (event.kind === "host-lost") {
      incident = recent && [...undecided.values()].includes(recent) ? recent : undefined;
      if (!incident) found.unshift((incident = { hosts: [], events: [], lost: [], restarted: [], restored_ms: 0 }));
      if (!incident.hosts.includes(named(event))) incident.hosts.push(named(event));
      undecided.set(event.subject, incident);
    } else if (event.kind === "domain-lost" && recent) {
      incident = recent;
      if (!incident.lost.includes(named(event))) incident.lost.push(named(event));
      incident.restarted = incident.restarted.filter((name) => name !== named(event));
      if (event.severity !== "error") undecided.set(event.subject, incident);
    } else if (event.kind === "domain-evicted" && recent && [...undecided.values()].includes(recent)) {
      incident = recent;
    } else if (!OF_HOST.test(event.kind) && !OF_DOMAIN.test(event.kind)) {
      continue;
    }
    if (!incident) continue;
    incident.events.push(event);
    if (/^host-(dead|online)$|^domain-(started|quarantined)$/.test(event.kind)) undecided.delete(event.subject);
    if (event.kind === "domain-started") {
      incident.restarted.push(named(event));
      incident.restored_ms = event.time_ms - incident.events[0]!.time_ms;
    }
  }
  return found;
}
