// The states of synchronous and asynchronous replicas, in words.
import { duration } from "../../components/format";
import type { AsyncReplica, Volume } from "../../api/types";

export interface ReplicaState {
  host: string;
  state: "current" | "new" | "old" | "differs" | "failed";
}

/** The replicas of a volume in a replicated pool, the primary first. */
export function replicasOf(volume: Volume): ReplicaState[] {
  const primary: ReplicaState = { host: volume.host, state: volume.fault ? "failed" : "current" };
  if (!volume.replica_host) return [primary];
  const differs =
    volume.replica_state === "current" && volume.conditions.some(({ type }) => type === "replica-damaged");
  const state = volume.replica_fault ? "failed" : differs ? "differs" : (volume.replica_state as ReplicaState["state"]);
  return [primary, { host: volume.replica_host, state }];
}

/** As ASYNC_REPLICA_SKEW_MS. */
const CLOCK_SKEW_MS = 30_000;

/** What a promotion would lose now. */
export function lossText(replica: AsyncReplica, runs: boolean, now = Date.now()): string {
  if (!replica.time_ms) return "everything: the first round is not complete";
  if (replica.loss_ms !== null) return replica.loss_ms ? `at most the last ${duration(replica.loss_ms)}` : "nothing";
  if (!runs) return "an unknown amount of work";
  if (replica.time_ms > now + CLOCK_SKEW_MS) return "an unknown amount of work: check the clocks";
  return `about the last ${duration(Math.max(0, now - replica.time_ms))}`;
}
