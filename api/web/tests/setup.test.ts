import assert from "node:assert/strict";
import { test } from "node:test";
import { commandsOf, patchOf, draftOf } from "../src/pages/cluster/setup";
import type { Spec } from "../src/api/types";

const spec = { name: "web1", memory_bytes: 2 ** 30, vcpus: 2, boot_order: "c" } as Spec;
const was = draftOf({
  name: "web1",
  spec,
  ha: true,
  policy: { priority: 100, order: 0, restarts: 3 },
  labels: ["os=a", "tier=db"],
});

test("domain edit sends only changed fields", () => {
  assert.deepEqual(patchOf(was, { ...was }), {});
  assert.deepEqual(patchOf(was, { ...was, memory: "2048", order: "1" }), {
    spec: { memory_bytes: 2 ** 31 },
    policy: { order: 1 },
  });
  assert.deepEqual(patchOf(was, { ...was, labels: "" }), { labels: [] });
});

test("domain edit shows the equivalent clusterctl commands", () => {
  assert.equal(commandsOf("web1", was, { ...was }), "");
  assert.equal(
    commandsOf("web1", was, { ...was, vcpus: "4", boot: "dc", priority: "7", labels: "tier=web, new=1" }),
    "clusterctl edit web1 vcpus=4 boot=dc && clusterctl ha set web1 --priority 7 && " +
      "clusterctl label web1 tier=web new=1 os=",
  );
});

test("domain edit switches HA off", () => {
  const draft = { ...was, ha: "no" };
  assert.deepEqual(patchOf(was, draft), { ha: false });
  assert.equal(commandsOf("web1", was, draft), "clusterctl ha set web1 --enabled no");
});

test("domain edit sets shared memory for live updates", () => {
  const draft = { ...was, liveUpdate: "on" };
  assert.deepEqual(patchOf(was, draft), { spec: { live_update: "on" } });
  assert.equal(commandsOf("web1", was, draft), "clusterctl edit web1 gantry_live_update=1");
});

test("domain edit sends only the changed parts of cloud-init, and shows no secret", () => {
  const draft = { ...was, keys: " ssh-ed25519 A\n\n", hash: "$6$hush", forget: "on" };
  const cloud_init = { ssh_keys: ["ssh-ed25519 A"], password_hash: "$6$hush", user_data: null };
  assert.deepEqual(patchOf(was, draft), { spec: { cloud_init } });
  assert.doesNotMatch(commandsOf("web1", was, draft), /hush/);
});

test("emptied maximum becomes the value itself", () => {
  assert.deepEqual(patchOf({ ...was, maxvcpus: "8" }, was), { spec: { max_vcpus: 2 } });
});
