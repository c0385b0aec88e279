import assert from "node:assert/strict";
import { test } from "node:test";
import { configOf, freeVdev } from "../src/pages/domains/newdomain";

test("new disk gets an unused device name", () => {
  assert.equal(freeVdev([]), "xvda");
  assert.equal(freeVdev([{ vdev: "xvda1" }, { vdev: "sdb" }, { vdev: "hdc" }]), "xvdd");
});

test("domain form generates xl.cfg without line injection", () => {
  const draft = { name: "a", iso: "", os: "", memory: "512", vcpus: "2", pool: "vms", network: "-" };
  const lines = (more: object) => configOf({ ...draft, ...more }, "raw").split("\n");
  assert.ok(lines({}).includes('disk = ["vms/a-xvda,raw,xvda,rw",",,hdc,cdrom"]'));
  assert.ok(!lines({}).some((line) => /^(vif|os) /.test(line)));
  assert.ok(lines({ network: "lan" }).includes('vif = ["bridge=lan"]'));
  assert.ok(lines({ os: "windows" }).includes('os = "windows"'));
  assert.equal(lines({ name: "a\nb" }).length, lines({}).length);
});
