import assert from "node:assert/strict";
import { test } from "node:test";
import { otherConsoles } from "../src/api/otherhosts";
import type { Host } from "../src/api/types";

const hosts = [
  { name: "hostA", address: "192.0.2.1", state: "online" },
  { name: "hostB", address: "192.0.2.2", state: "dead" },
  { name: "hostC", address: "2001:db8::3", state: "online" },
] as Host[];

test("links to other hosts keep the address style and the page", () => {
  assert.deepEqual(otherConsoles("https://192.0.2.1:8443/#/timeline", "hostA", hosts), [
    { host: "hostC", url: "https://[2001:db8::3]:8443/#/timeline", alike: true },
  ]);
  assert.deepEqual(otherConsoles("https://hosta.example.com:8443/", "hostA", hosts), [
    { host: "hostC", url: "https://hostc.example.com:8443/", alike: true },
  ]);
});

test("reachability of other hosts is unknown behind a proxy", () => {
  assert.equal(otherConsoles("https://gantry.example.com/", "hostA", hosts)[0]?.alike, false);
});
