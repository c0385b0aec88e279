import assert from "node:assert/strict";
import { test } from "node:test";
import { freeVdev } from "../src/pages/domains/newdomain";

test("new disk gets an unused device name", () => {
  assert.equal(freeVdev([]), "xvda");
  assert.equal(freeVdev([{ vdev: "xvda1" }, { vdev: "sdb" }, { vdev: "hdc" }]), "xvdd");
});
