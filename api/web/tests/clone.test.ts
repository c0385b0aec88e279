import assert from "node:assert/strict";
import { test } from "node:test";
import { cloneSpec, namesOf } from "../src/pages/domains/clone";
import type { Spec } from "../src/api/types";

const like: Spec = {
  name: "debian",
  uuid: "0",
  memory_bytes: 2 ** 30,
  max_memory_bytes: 2 ** 31,
  vcpus: 2,
  max_vcpus: 4,
  disks: [{ vdev: "xvda", pool: "vms", volume: "debian" }],
  nics: [{ mac: "00:16:3e:00:00:01", bridge: "office", ip: "10.0.0.1" }],
  cloud_init: { hostname: "debian", ssh_keys: ["old"], address: "10.0.0.1/24" },
};

test("clone name ranges are expanded", () => {
  assert.deepEqual(namesOf("web[9-11]b"), ["web9b", "web10b", "web11b"]);
  assert.deepEqual(namesOf("web[08-10]"), ["web08", "web09", "web10"]);
  assert.deepEqual(namesOf("web1"), ["web1"]);
});

test("clone gets a new identity", () => {
  const one = cloneSpec(like, "web1", {});
  const two = cloneSpec(like, "web2", {});
  assert.notEqual(one.uuid, two.uuid);
  assert.notEqual(one.nics![0]!.mac, two.nics![0]!.mac);
  assert.match(one.nics![0]!.mac, /^00:16:3e(:[0-9a-f]{2}){3}$/);
  assert.equal(one.nics![0]!.ip, "");
  assert.deepEqual(one.disks, []);
  assert.equal(one.cloud_init!.hostname, "web1");
  assert.equal(one.cloud_init!.address, "");
  assert.deepEqual(one.cloud_init!.ssh_keys, ["old"]);
});

test("clone differs only in the requested settings", () => {
  const spec = cloneSpec(like, "web1", { memory_mib: 512, vcpus: 8, ssh_keys: ["new"] });
  assert.deepEqual([spec.memory_bytes, spec.max_memory_bytes], [2 ** 29, 2 ** 29]);
  assert.deepEqual([spec.vcpus, spec.max_vcpus], [8, 8]);
  assert.deepEqual(spec.cloud_init!.ssh_keys, ["new"]);
  assert.equal(cloneSpec(like, "web1", {}).max_memory_bytes, 2 ** 31);
});
