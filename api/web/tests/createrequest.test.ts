import assert from "node:assert/strict";
import { test } from "node:test";
import { commandOf, requestOf } from "../src/pages/domains/createrequest";

const sent = (values: Record<string, string>) => JSON.parse(JSON.stringify(requestOf(values)[1]));

test("clone request has only the chosen settings", () => {
  const values = { template: "debian", name: "web1", memory: "", network: "=", keys: "\n", size: "2" };
  assert.deepEqual(sent(values), { clones: [{ name: "web1", disk_bytes: 2 ** 31, labels: [] }], start: false });
});

test("clones cannot share a fixed address", () => {
  const values = { template: "debian", name: "web[1-2]", address: "192.0.2.[7-8]/24" };
  assert.equal(sent(values).clones[1].cloud_init.address, "192.0.2.8/24");
  assert.throws(() => sent({ ...values, address: "192.0.2.7/24" }), /its own address/);
});

test("user-data without a first line becomes a cloud-config", () => {
  const userData = (userdata: string) => sent({ from: "pool", userdata }).spec.cloud_init.user_data;
  assert.equal(userData("packages: [a]"), "#cloud-config\npackages: [a]");
  assert.equal(userData("\n#!/bin/sh\n"), "#!/bin/sh\n");
});

test("command for a new domain shows no secrets", () => {
  const url = "https://me:hush@example.org/a.qcow2?hush";
  const line = commandOf({ source: "image", from: "url", url, name: "a", hash: "$6$hush", userdata: "hush: 1" });
  assert.match(line, /^clusterctl create a --image https:..example.org.a.qcow2 /);
  assert.doesNotMatch(line, /hush/);
});
