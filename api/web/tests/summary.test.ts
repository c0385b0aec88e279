import assert from "node:assert/strict";
import { test } from "node:test";
import type { Domain, Volume } from "../src/api/types";
import { backupFailure, replicaSummary } from "../src/pages/domains/summary";

test("a failed backup counts only until the next good one", () => {
  const backups = [{ reason: "it is full", tried_ms: 20 }];
  assert.equal(backupFailure({ backups, last_backup_ms: 10 } as Domain), "it is full");
  assert.equal(backupFailure({ backups, last_backup_ms: 30 } as Domain), undefined);
});

test("the summary of replicas tells hidden and unreplicated disks from replicated ones", () => {
  const domain = { spec: { disks: ["a", "b"].map((volume) => ({ pool: "p", volume })) } } as Domain;
  const [a, b] = ["a", "b"].map((name) => ({ pool: "p", name, host: "hostA", conditions: [] }) as Volume);
  const replicated = { ...a, replica_host: "hostB", replica_state: "current" } as Volume;
  assert.match(replicaSummary(domain, [a]), /^unknown/);
  assert.equal(replicaSummary(domain, [a, b]), "none");
  assert.equal(replicaSummary(domain, [replicated, b]), "hostA: current, hostB: current; 1 disk without a replica");
});
