import assert from "node:assert/strict";
import { test } from "node:test";
import { lossText, replicasOf } from "../src/pages/storage/replicas";
import type { AsyncReplica, Volume } from "../src/api/types";

test("each replica of a volume shows its own fault", () => {
  const healthy = { host: "a", replica_host: "b", replica_state: "current", conditions: [] };
  const states = (change: object) => replicasOf({ ...healthy, ...change } as Volume).map(({ state }) => state);
  const conditions = [{ type: "replica-damaged" }];
  assert.deepEqual(states({}), ["current", "current"]);
  assert.deepEqual(states({ fault: "EIO" }), ["failed", "current"]);
  assert.deepEqual(states({ replica_fault: "missing", replica_state: "old" }), ["current", "failed"]);
  assert.deepEqual(states({ conditions }), ["current", "differs"]);
  assert.deepEqual(states({ conditions, replica_state: "old" }), ["current", "old"]);
  assert.deepEqual(states({ replica_host: null, replica_state: null }), ["current"]);
});

test("unknown loss of an asynchronous replica is never shown as none", () => {
  const now = 1e12;
  const loss = (time_ms: number, loss_ms: number | null, runs: boolean) =>
    lossText({ time_ms, loss_ms } as AsyncReplica, runs, now);
  assert.match(loss(0, null, true), /^everything/);
  assert.equal(loss(now - 5000, null, true), "about the last 5 s");
  assert.match(loss(now + 3_600_000, null, true), /unknown.*clocks/);
  assert.equal(loss(now, null, false), "an unknown amount of work");
  assert.equal(loss(now, 120_000, false), "at most the last 2 min");
  assert.equal(loss(now - 5000, 0, false), "nothing");
});
