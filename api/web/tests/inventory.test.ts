import assert from "node:assert/strict";
import { test } from "node:test";
import type { Domain } from "../src/api/types";
import { byPlace, foremost, isNotUp } from "../src/frame/inventory";

test("a domain that waits for a host is not hidden among the stopped ones", () => {
  const list = [
    ["running", "hostA"],
    ["waiting", ""],
    ["running", "unseen"],
    ["stopped", ""],
    ["saved", ""],
  ].map(([state, host]) => ({ state, host }) as Domain);
  const { onHost, stopped } = byPlace(list, ["hostA", "hostB"]);
  assert.deepEqual(Object.fromEntries(onHost), { hostA: [list[0]], hostB: [], "": list.slice(1, 3) });
  assert.deepEqual(stopped, list.slice(3));
});

test("the few hosts that are shown of a hundred include the visited and the failed ones", () => {
  const hosts = Array.from({ length: 100 }, (_, id) => ({ id, state: id === 70 ? "dead" : "online" }));
  const shown = (limit: number) => foremost(hosts, limit, ({ id }) => id === 99, isNotUp).map(({ id }) => id);
  assert.deepEqual(shown(4), [0, 1, 70, 99]);
  assert.deepEqual(shown(1), [99]);
});
