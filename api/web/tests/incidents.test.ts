import assert from "node:assert/strict";
import { test } from "node:test";
import { incidents } from "../src/pages/cluster/incidents";
import type { ClusterEvent } from "../src/api/types";

let id = 0;
const event = (seconds: number, subject: string, kind: string): ClusterEvent => ({
  id: ++id,
  time_ms: seconds * 1000,
  severity: "info",
  subject,
  kind,
  text: `${subject}: ${kind}`,
  count: 1,
  first_time_ms: seconds * 1000,
  first_id: id,
});

const failover = [
  event(0, "domain web1", "domain-started"),
  event(100, "host hostB", "host-lost"),
  event(103, "host hostB", "host-dead"),
  event(103, "domain web1", "domain-lost"),
  event(103, "domain db1", "domain-lost"),
  event(104, "domain web1", "domain-edited"),
  event(108, "domain web1", "domain-started"),
  event(109, "domain db1", "domain-started"),
];

test("incident lasts from host failure to the last domain restart", () => {
  const [only, ...others] = incidents(failover);
  assert.equal(others.length, 0);
  assert.deepEqual(only?.hosts, ["hostB"]);
  assert.deepEqual(only?.restarted, ["web1", "db1"]);
  assert.equal(only?.restored_ms, 9000);
  assert.equal(only?.events.length, 6);
});

test("domains that start for other reasons do not change an incident", () => {
  const later = [event(110, "domain new1", "domain-started"), event(170, "domain web1", "domain-started")];
  assert.deepEqual(incidents([...failover, ...later]), incidents(failover));
});

test("a domain that is not restarted stays lost, also if somebody starts it later", () => {
  const [only] = incidents([
    event(0, "host hostB", "host-lost"),
    { ...event(3, "domain test1", "domain-lost"), severity: "error" },
    event(60, "domain test1", "domain-started"),
  ]);
  assert.deepEqual([only?.lost, only?.restarted], [["test1"], []]);
});

test("overlapping host failures form one incident", () => {
  const hostsOf = (events: ClusterEvent[]) => incidents(events).map((incident) => incident.hosts.join());
  assert.deepEqual(hostsOf([event(0, "host hostA", "host-lost"), event(5, "host hostB", "host-lost")]), [
    "hostA,hostB",
  ]);
  assert.deepEqual(hostsOf([event(0, "host hostA", "host-lost"), event(700, "host hostB", "host-lost")]), [
    "hostB",
    "hostA",
  ]);
  assert.deepEqual(hostsOf([...failover, event(120, "host hostA", "host-lost")]), ["hostA", "hostB"]);
});
