import assert from "node:assert/strict";
import { test } from "node:test";
import { cloneRequest, namesOf } from "../src/pages/domains/clone";

test("clone name ranges are expanded", () => {
  assert.deepEqual(namesOf("web[9-11]b"), ["web9b", "web10b", "web11b"]);
  assert.deepEqual(namesOf("web[08-10]"), ["web08", "web09", "web10"]);
  assert.deepEqual(namesOf("web1"), ["web1"]);
});

test("clone request has only the requested settings", () => {
  assert.equal(JSON.stringify(cloneRequest("web1", { ssh_keys: [] })), '{"name":"web1"}');
  const request = cloneRequest("web1", { memory_mib: 512, disk_gib: 2, ssh_keys: ["new"] });
  assert.deepEqual([request.memory_bytes, request.disk_bytes], [2 ** 29, 2 ** 31]);
  assert.deepEqual(request.cloud_init, { ssh_keys: ["new"] });
});
